/* SPDX-License-Identifier: MIT */
#include "service/core/steps.h"

#include <stdlib.h>

#include "base/le64.h"
#include "base/simulation.h"

/* A periodic command of a release that nobody runs any more is deleted after this time. */
#define ORPHAN_US (24 * ZN_HOUR)

/* ---- the encoding ---- */

void zn_step_add_head(struct zn_writer *out, struct zn_step_head head)
{
    zn_writer_add_word(out, head.kind);
    zn_writer_add_word(out, head.term);
    zn_writer_add_word(out, head.flags);
}

bool zn_step_take_head(struct zn_slice *in, struct zn_step_head *head)
{
    uint64_t words[3];
    if (!zn_slice_take_words(in, words, 3))
        return false;
    *head = (struct zn_step_head){words[0], words[1], words[2]};
    return ZN_STEP_REPORT <= head->kind && head->kind <= ZN_STEP_PUBLISH;
}

void zn_step_add_claim(struct zn_writer *out, const struct zn_item_claim *claim)
{
    zn_writer_add_sized(out, claim->id);
    zn_writer_add_word(out, claim->serial);
    zn_writer_add_word(out, claim->term);
    zn_writer_add_word(out, claim->failures);
}

bool zn_step_take_claim(struct zn_slice *in, struct zn_item_claim *claim)
{
    struct zn_slice id;
    uint64_t words[3];
    if (!zn_slice_take_sized(in, &id) || !zn_slice_take_words(in, words, 3))
        return false;
    *claim = (struct zn_item_claim){id, words[0], words[1], words[2]};
    return true;
}

void zn_step_add_outcome(struct zn_writer *out, const struct zn_item_claim *claim,
                         const struct zn_attempt_outcome *outcome)
{
    zn_step_add_claim(out, claim);
    zn_writer_add_word(out, outcome->result);
    zn_writer_add_word(out, outcome->retry_delay_us);
    zn_writer_add_word(out, outcome->retry_at_us);
    zn_writer_add_sized(out, outcome->error);
}

static bool take_outcome(struct zn_slice *in, struct zn_item_claim *claim,
                         struct zn_attempt_outcome *outcome)
{
    uint64_t words[3];
    if (!zn_step_take_claim(in, claim) || !zn_slice_take_words(in, words, 3) ||
        words[0] > ZN_ATTEMPT_CANCELLED)
        return false;
    *outcome = (struct zn_attempt_outcome){
        .result = (enum zn_attempt_result)words[0],
        .retry_delay_us = words[1],
        .retry_at_us = words[2],
    };
    return zn_slice_take_sized(in, &outcome->error);
}

static void add_grant(struct zn_writer *out, const struct zn_grant *grant)
{
    zn_step_add_claim(out, &grant->claim);
    zn_writer_add_word(out, grant->function);
    zn_writer_add_word(out, grant->is_suspect);
    zn_writer_add_sized(out, grant->body);
}

bool zn_step_take_grant(struct zn_slice *in, struct zn_grant *grant)
{
    uint64_t words[2];
    if (!zn_step_take_claim(in, &grant->claim) || !zn_slice_take_words(in, words, 2))
        return false;
    grant->function = (uint32_t)words[0];
    grant->is_suspect = words[1] != 0;
    return zn_slice_take_sized(in, &grant->body);
}

/* ---- outcomes, and items that nobody runs ---- */

static bool settle_all(struct zn_work *work, struct zn_slice *in)
{
    uint64_t n;
    if (!zn_slice_take_words(in, &n, 1))
        return false;
    for (; n > 0; n--) {
        struct zn_item_claim claim;
        struct zn_attempt_outcome outcome;
        if (!take_outcome(in, &claim, &outcome))
            return false;
        zn_work_settle(work, &claim, &outcome);
    }
    return true;
}

static bool is_held(struct zn_slice serials, uint64_t serial)
{
    size_t low = 0, high = serials.n / 8;
    while (low < high) {
        size_t middle = (low + high) / 2;
        uint64_t found = zn_le64_get((const uint8_t *)serials.at + 8 * middle);
        if (found == serial)
            return true;
        if (found < serial)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

/* An entry without an item would be due for ever, so it is deleted. */
static bool read_item(struct zn_work *work, const struct zn_queue_entry *entry,
                      struct zn_item *item)
{
    if (zn_queue_item(&work->store, entry, item))
        return true;
    zn_store_delete(&work->store, entry->record.key, entry->record.key_bytes);
    return false;
}

static void recover_all(struct zn_work *work, struct zn_slice held)
{
    struct zn_queue_entry entry = {.state = ZN_ITEM_RUNNING};
    struct zn_item item;
    while (zn_queue_next(&work->store, &entry))
        if (!is_held(held, entry.serial) && read_item(work, &entry, &item))
            zn_work_recover(work, &item);
}

/* ---- claiming ---- */

/* The queues from which a dispatch may claim. */
struct sources {
    struct source {
        struct zn_queue_entry head;
        const struct zn_function *function;
    } * at;
    uint32_t n;
    uint64_t *slots; /* by function: how many more of its items may be claimed */
};

static bool take_slots(const struct zn_release *release, struct zn_slice in, uint64_t flags,
                       uint64_t *slots)
{
    for (uint32_t i = 0; i < release->functions_n; i++) {
        slots[i] = flags & ZN_STEP_TAKES_TIMERS ? UINT64_MAX : 0;
        if (release->functions[i].kind == ZMQNET_FUNCTION_TASK &&
            !zn_slice_take_words(&in, &slots[i], 1))
            return false;
    }
    return in.n == 0;
}

static void add_sources(struct zn_work *work, struct sources *sources, enum zn_item_state state)
{
    struct zn_queue_entry head = {.state = state};
    while (zn_queue_next_queue(&work->store, &head)) {
        const struct zn_function *function =
            zn_release_find_runnable(work->release, head.kind, head.function);
        struct zn_item item;
        if (function)
            sources->at[sources->n++] = (struct source){head, function};
        else if (head.kind == ZN_WORK_PERIODIC && head.due_us + ORPHAN_US < work->now_us &&
                 read_item(work, &head, &item))
            zn_item_delete(&work->store, &item);
    }
}

/* Returns the source with the earliest item among those that have a slot, or NULL. */
static struct source *earliest(const struct zn_release *release, const struct sources *sources,
                               bool takes_suspect, bool takes_timers)
{
    struct source *best = NULL;
    for (struct source *source = sources->at; source < sources->at + sources->n; source++) {
        const struct zn_queue_entry *head = &source->head;
        if (sources->slots[zn_release_number(release, source->function)] == 0 ||
            (head->state == ZN_ITEM_SUSPECT && !takes_suspect) ||
            (head->kind != ZN_WORK_TASK && !takes_timers))
            continue;
        if (!best || head->due_us < best->head.due_us ||
            (head->due_us == best->head.due_us && head->serial < best->head.serial))
            best = source;
    }
    return best;
}

static void claim(struct zn_work *work, const struct source *source, struct zn_item *item,
                  struct zn_writer *reply)
{
    const struct zn_grant grant = {
        .claim = {item->id, item->serial, work->term, item->failures},
        .function = zn_release_number(work->release, source->function),
        .is_suspect = item->state == ZN_ITEM_SUSPECT,
        .body = item->kind == ZN_WORK_TASK ? item->body : (struct zn_slice){0},
    };
    add_grant(reply, &grant);
    zn_work_claim(work, item);
}

/* Claims one batch, the earliest item first. In its second half, due tasks go first, so that they
 * do not wait for a backlog of timers. A suspect is a batch by itself, so that its crash does not
 * also lose the timers behind it. Returns the due time of the next item. */
static uint64_t claim_batch(struct zn_work *work, struct sources *sources, bool takes_suspect,
                            struct zn_writer *reply)
{
    uint32_t room_n = work->release->limits.batch_max;
    size_t bytes = 0;
    for (bool is_first = true;; is_first = false) {
        bool prefers_tasks = room_n <= work->release->limits.batch_max / 2;
        struct source *source =
            prefers_tasks ? earliest(work->release, sources, false, false) : NULL;
        if (!source || source->head.due_us > work->now_us)
            source = earliest(work->release, sources, takes_suspect, true);
        if (!source)
            return UINT64_MAX;
        bool is_suspect = source->head.state == ZN_ITEM_SUSPECT;
        if (source->head.due_us > work->now_us || room_n == 0 || (is_suspect && !is_first))
            return source->head.due_us;
        struct zn_item item;
        room_n--;
        if (read_item(work, &source->head, &item)) {
            ZN_SOMETIMES(is_suspect, "a suspect is claimed");
            sources->slots[zn_release_number(work->release, source->function)]--;
            claim(work, source, &item, reply);
            bytes += item.id.n + item.body.n;
            takes_suspect &= !is_suspect;
        }
        if (is_suspect || bytes > ZN_BATCH_BODY_BYTES)
            room_n = 0;
        if (!zn_queue_next_in(&work->store, &source->head))
            *source = sources->at[--sources->n];
    }
}

/* Adds the grants to the reply, and sets *next_us. */
static bool claim_due(struct zn_work *work, uint64_t flags, struct zn_slice in,
                      struct zn_writer *reply, uint64_t *next_us)
{
    static const enum zn_item_state states[] = {ZN_ITEM_PENDING, ZN_ITEM_FAILING, ZN_ITEM_WAITING,
                                                ZN_ITEM_SUSPECT};
    const size_t states_n = sizeof states / sizeof *states;
    size_t functions_n = work->release->functions_n + 1;
    /* In each state, a command can have a queue of timers and a queue for its periodic run. */
    struct sources sources = {
        .at = malloc(2 * states_n * functions_n * sizeof *sources.at),
        .slots = malloc(functions_n * sizeof *sources.slots),
    };
    bool is_valid = true;
    if (!sources.at || !sources.slots) {
        zn_txn_fail_for_memory(work->store.txn);
    } else if ((is_valid = take_slots(work->release, in, flags, sources.slots))) {
        for (size_t i = 0; i < states_n; i++)
            add_sources(work, &sources, states[i]);
        *next_us = claim_batch(work, &sources, flags & ZN_STEP_TAKES_SUSPECT, reply);
    }
    free(sources.at);
    free(sources.slots);
    return is_valid;
}

/* ---- steps ---- */

static bool dispatch(struct zn_work *work, uint64_t flags, struct zn_slice in,
                     struct zn_writer *reply)
{
    uint64_t held_n;
    if (!zn_slice_take_words(&in, &held_n, 1) || held_n > in.n / 8)
        return false;
    uint64_t next_us = UINT64_MAX;
    zn_writer_add_word(reply, next_us);
    if (work->ledger.is_held)
        return true;
    /* The excuse of the previous leader must be used before ours replaces it. */
    recover_all(work, (struct zn_slice){in.at, 8 * (size_t)held_n});
    if (flags & ZN_STEP_EXCUSES)
        zn_work_excuse(work);
    bool has_items_to_sweep = zn_work_sweep(work);
    const struct zn_key_table keys = zn_work_keys(work);
    const uint64_t keys_due_us = zn_keys_tend(&keys);
    zn_work_declare(work, flags & ZN_STEP_CHECKS_SCHEDULES);
    const bool is_paused = zn_work_is_paused(work);
    if (is_paused && flags & ZN_STEP_CHECKS_SCHEDULES)
        zn_work_note(work, ZMQNET_LEVEL_WARN, "work.paused",
                     "this service was restored as a copy, so it runs no timers and no tasks. To "
                     "let it run them, run: zmqnet resume");
    if (!is_paused &&
        !claim_due(work, flags, zn_slice_after(in, 8 * (size_t)held_n), reply, &next_us))
        return false;
    next_us = has_items_to_sweep ? work->now_us : zn_earlier(next_us, keys_due_us);
    if (!reply->has_failed)
        zn_le64_put(reply->bytes.data, next_us);
    work->first_due_us = UINT64_MAX; /* the reply says when to ask again */
    return true;
}

bool zn_step_execute(struct zn_work *work, struct zn_step_head head, struct zn_slice in,
                     struct zn_writer *reply)
{
    work->store.txn->ignores_limit = true; /* rule 5 of work.h */
    zn_work_begin(work);
    bool is_valid = settle_all(work, &in);
    ZN_SOMETIMES(head.kind == ZN_STEP_DISPATCH && head.term != work->term,
                 "a dispatch reaches a later leader");
    if (is_valid && head.kind == ZN_STEP_DISPATCH && head.term == work->term)
        is_valid = dispatch(work, head.flags, in, reply);
    zn_work_end(work);
    return is_valid;
}
