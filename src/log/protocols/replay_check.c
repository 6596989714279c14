/* SPDX-License-Identifier: MIT */
#include "log/protocols/replay_check.h"

#include <stdlib.h>

#include "base/simulation.h"
#include "log/protocols/limits.h"
#include "zmqnet.h"

/* ---- reading the WAL ---- */

/* Returns false if there is a gap between the two. */
static bool merge(struct zn_recorded_range *range, const struct zn_recorded_range *next)
{
    if (range->last_index + 1 != next->first_index)
        return false;
    range->last_index = next->last_index;
    range->sum += next->sum;
    if (range->version != next->version)
        range->version = 0;
    return true;
}

/* Merges the ranges in pairs. If a pair has a gap, its first range is dropped: gaps occur only
 * among entries that a state on disk already has, and those are not replayed. */
static void halve(struct zn_recorded *recorded)
{
    static_assert(ZN_REPLAY_CHECKSUMS_MAX % 2 == 0, "pairs");
    struct zn_recorded_range *ranges = recorded->ranges;
    recorded->n /= 2;
    for (size_t i = 0; i < recorded->n; i++) {
        ranges[i] = ranges[2 * i];
        if (!merge(&ranges[i], &ranges[2 * i + 1]))
            ranges[i] = ranges[2 * i + 1];
    }
    if (recorded->halvings_n < 63)
        recorded->halvings_n++;
}

static int append(struct zn_recorded *recorded, const struct zn_recorded_range *range)
{
    if (recorded->n > 0) {
        struct zn_recorded_range *last = &recorded->ranges[recorded->n - 1];
        bool is_short = (last->last_index - last->first_index + 1) >> recorded->halvings_n == 0;
        if (is_short && merge(last, range))
            return 0;
    }
    if (recorded->n == ZN_REPLAY_CHECKSUMS_MAX)
        halve(recorded);
    if (recorded->n == recorded->capacity) {
        size_t capacity = recorded->capacity > 0 ? 2 * recorded->capacity : ZN_RECORD_CHECKSUMS_MAX;
        struct zn_recorded_range *ranges = realloc(recorded->ranges, capacity * sizeof *ranges);
        if (!ranges)
            return ZMQNET_ENOMEM;
        recorded->ranges = ranges;
        recorded->capacity = capacity;
    }
    recorded->ranges[recorded->n++] = *range;
    return 0;
}

void zn_recorded_truncate(struct zn_recorded *recorded, uint64_t index)
{
    while (recorded->n > 0 && zn_recorded_last_index(recorded) >= index)
        recorded->n--;
}

int zn_recorded_add(struct zn_recorded *recorded, const struct zn_checksum_list *list,
                    uint64_t snapshot_index, uint64_t cleared_index)
{
    if (list->n == 0)
        return 0;
    zn_recorded_truncate(recorded, list->first_index);
    struct zn_recorded_range range = {.first_index = list->first_index, .version = list->version};
    for (uint32_t i = 0; i < list->n; i++) {
        range.last_index = list->last_index - (list->n - 1 - i);
        range.sum = zn_checksum_list_at(list, i);
        bool is_of_use = range.last_index > snapshot_index && range.first_index > cleared_index;
        if (is_of_use && append(recorded, &range) != 0)
            return ZMQNET_ENOMEM;
        range.first_index = range.last_index + 1;
    }
    return 0;
}

void zn_recorded_free(struct zn_recorded *recorded)
{
    free(recorded->ranges);
    *recorded = (struct zn_recorded){0};
}

/* ---- the replay ---- */

void zn_replay_check_begin(struct zn_replay_check *check, struct zn_checksum_chain *chain,
                           uint64_t start_index)
{
    assert(start_index >= chain->last_index);
    uint64_t end_index = zn_recorded_last_index(&check->recorded);
    if (end_index < start_index || end_index == chain->last_index) {
        zn_recorded_free(&check->recorded);
        end_index = start_index;
        if (start_index > chain->last_index)
            zn_chain_forget(chain, start_index);
    }
    *check = (struct zn_replay_check){
        .recorded = check->recorded,
        .start = {start_index, chain->sum},
        .end = {end_index, chain->sum},
    };
}

/* The range of the next entry; NULL: it has none. */
static const struct zn_recorded_range *enter_range(struct zn_replay_check *check,
                                                   const struct zn_checksum_chain *chain)
{
    const struct zn_recorded *recorded = &check->recorded;
    uint64_t index = chain->last_index + 1;
    while (check->next < recorded->n && recorded->ranges[check->next].last_index < index) {
        check->next++;
        check->has_sum_before = false;
    }
    if (check->next == recorded->n || recorded->ranges[check->next].first_index > index)
        return NULL;
    /* If the snapshot lies within the range, it has brought the checksums of the first part. */
    const struct zn_recorded_range *range = &recorded->ranges[check->next];
    if (index > check->start.index && zn_chain_covers(chain, range->first_index - 1)) {
        check->has_sum_before = true;
        check->sum_before = zn_chain_sum_at(chain, range->first_index - 1);
    }
    return range;
}

/* Rule 3. */
static void add_skipped(struct zn_checksum_chain *chain, const struct zn_recorded_range *range)
{
    bool is_recorded = range && range->first_index == range->last_index;
    ZN_SOMETIMES(is_recorded, "a state on disk gets its checksums back from the WAL");
    zn_chain_add(chain, is_recorded ? range->sum : 0);
    if (!is_recorded)
        zn_chain_forget(chain, chain->last_index);
    else if (range->version != chain->version)
        chain->version_index = chain->last_index;
}

struct zn_mismatch zn_replay_check_step(struct zn_replay_check *check,
                                        struct zn_checksum_chain *chain, uint64_t checksum)
{
    assert(chain->last_index < check->end.index);
    const struct zn_recorded_range *range = enter_range(check, chain);
    if (chain->last_index < check->start.index) {
        add_skipped(chain, range);
        check->start.sum = chain->sum;
    } else {
        zn_chain_add(chain, checksum);
    }
    check->end.sum = chain->sum;

    struct zn_mismatch found = {0};
    if (range && range->last_index == chain->last_index && check->has_sum_before)
        found = (struct zn_mismatch){
            .member_id = ZN_OWN_RECORD,
            .first_index = range->first_index,
            .last_index = range->last_index,
            .own_sum = chain->sum - check->sum_before,
            .their_sum = range->sum,
            .codes_only =
                range->version != chain->version || range->first_index <= chain->version_index,
        };
    if (found.member_id != 0 && found.first_index <= check->start.index) {
        /* Only the part that was replayed can differ, and can be replayed once more. */
        uint64_t unreplayed_sum = check->start.sum - check->sum_before;
        found.first_index = check->start.index + 1;
        found.own_sum -= unreplayed_sum;
        found.their_sum -= unreplayed_sum;
    }
    if (chain->last_index == check->end.index)
        zn_recorded_free(&check->recorded);
    return zn_mismatch_is_valid(&found) ? found : (struct zn_mismatch){0};
}

void zn_replay_check_truncate(struct zn_replay_check *check, const struct zn_checksum_chain *chain,
                              uint64_t index)
{
    if (zn_recorded_last_index(&check->recorded) < index)
        return;
    ZN_SOMETIMES(true, "a leader overwrites entries whose results are recorded");
    zn_recorded_truncate(&check->recorded, index);
    uint64_t end_index = zn_recorded_last_index(&check->recorded);
    check->end.index = end_index > check->start.index ? end_index : check->start.index;
    if (check->end.index > chain->last_index)
        return;
    check->end.index = chain->last_index;
    zn_recorded_free(&check->recorded);
}

/* ---- writing the WAL ---- */

struct zn_checksum_list zn_replay_check_record(struct zn_replay_check *check,
                                               const struct zn_checksum_chain *chain,
                                               uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX])
{
    assert(zn_replay_check_has_unrecorded(check, chain));
    uint64_t n = chain->last_index - check->end.index;
    if (n > ZN_RECORD_CHECKSUMS_MAX)
        n = ZN_RECORD_CHECKSUMS_MAX;
    struct zn_checksum_list list = zn_chain_list(chain, (uint32_t)n, words);
    zn_le64_put(words, zn_chain_sum_at(chain, list.first_index) - check->end.sum);
    list.first_index = check->end.index + 1;
    check->end = (struct zn_chain_point){chain->last_index, chain->sum};
    return list;
}
