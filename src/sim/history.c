/* SPDX-License-Identifier: MIT */
#include "sim/history.h"

#include <assert.h>
#include <inttypes.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"

struct position {
    struct sim_append *append;
    struct sim_state after;
    const struct sim_host *applied_by; /* first */
    uint64_t applied_us;
    uint64_t time_us;  /* of its entry; 0 if that was last applied from a backup */
    uint64_t reset_us; /* the earliest time to which the log was reset before the next append */
};

struct history {
    struct position *list; /* list[0] is position 1 */
    size_t length, capacity;
    uint64_t floor;
    uint64_t answers_n;
    bool rewinding;
    struct sim_state restored; /* that the last backup must lead to */
};

static struct history histories[SIM_LOGS_MAX];

uint64_t sim_history_floor(unsigned log) { return histories[log].floor; }

uint64_t sim_history_length(unsigned log) { return histories[log].length; }

uint64_t sim_history_answers_n(unsigned log) { return histories[log].answers_n; }

uint64_t sim_history_model(unsigned log, uint64_t length)
{
    assert(length <= histories[log].length);
    return length > 0 ? histories[log].list[length - 1].after.model : 0;
}

void sim_history_rewind(unsigned log, uint64_t floor)
{
    histories[log].floor = floor;
    histories[log].rewinding = true;
    histories[log].restored =
        floor > 0 ? histories[log].list[floor - 1].after : (struct sim_state){0};
}

void sim_history_revert(unsigned log, uint64_t length)
{
    struct history *history = &histories[log];
    while (history->length > length) {
        struct sim_append *append = history->list[--history->length].append;
        append->position = 0;
        append->is_lost = true;
    }
    history->floor = sim_min(history->floor, length);
}

static bool is_prefix(const struct history *history, const struct sim_state *state)
{
    if (state->length == 0)
        return state->hash == 0;
    if (state->length > history->length)
        return false;
    const struct sim_state *right = &history->list[state->length - 1].after;
    return state->hash == right->hash && state->index == right->index;
}

static void check_prefix(const struct sim_host_log *at, const struct sim_state *state)
{
    struct history *history = &histories[at->number];
    if (!is_prefix(history, state))
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: its %" PRIu64 " appends, up to entry %" PRIu64
                 ", are not the first of the %zu that were applied",
                 at->number, state->length, state->index, history->length);
    if (!history->rewinding)
        return;
    /* A backup without a leader may have more entries behind its state. */
    while (history->length > state->length)
        history->list[--history->length].append->position = 0;
    history->rewinding = false;
}

void sim_history_state(const struct sim_host_log *at, const struct sim_state *state)
{
    bool has_lost = !is_prefix(&histories[at->number], state) &&
                    sim_is_excused(SIM_CLAUSE_HISTORY, at->host, sim_now_us());
    at->host->logs[at->number].has_lost_appends = has_lost;
    if (!has_lost)
        check_prefix(at, state);
}

void sim_history_loaded(const struct sim_host_log *at, uint64_t index,
                        const struct sim_state *state)
{
    /* The restored log would give its new entries numbers that the state seems to have already. */
    if (histories[at->number].rewinding && state->index > index)
        SIM_FAIL(DURABILITY, at->host,
                 "log %u: a backup of entry %" PRIu64 " has the state after entry %" PRIu64,
                 at->number, index, state->index);
    sim_history_state(at, state);
}

void sim_history_applied(const struct sim_host_log *at, struct sim_append *append)
{
    struct history *history = &histories[at->number];
    uint64_t position = at->state.length;
    at->host->logs[at->number].has_lost_appends |=
        append->is_lost && sim_is_excused(SIM_CLAUSE_HISTORY, at->host, sim_now_us());
    if (at->has_lost_appends)
        return;
    if (append->never)
        SIM_FAIL(NEVER, at->host, "applies call %" PRIu64 " after \"never applied\"", append->id);
    if (append->position != 0 && append->position < position) {
        const struct position *earlier = &history->list[append->position - 1];
        SIM_FAIL(AT_MOST_ONCE, at->host,
                 "log %u: applies call %" PRIu64 " again, as entry %" PRIu64
                 "; %s applied it as entry %" PRIu64 ", at %.6f",
                 at->number, append->id, at->state.index, earlier->applied_by->name,
                 earlier->after.index, (double)earlier->applied_us / ZN_SECOND);
    }
    if (position == history->restored.length && at->state.hash != history->restored.hash)
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: the backup lacks some of the %" PRIu64 " appends that were acknowledged",
                 at->number, position);
    if (position > history->length) {
        history->list =
            sim_grow(history->list, &history->capacity, history->length + 1, sizeof *history->list);
        history->list[history->length++] =
            (struct position){append, at->state, at->host, sim_now_us(), 0, UINT64_MAX};
        append->position = position;
    }
    const struct position *first = &history->list[position - 1];
    if (first->append == append && first->after.hash != at->state.hash)
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: applies entry %" PRIu64 " with another term, version or time than before",
                 at->number, at->state.index);
    if (first->append != append || first->after.index != at->state.index)
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: applies call %" PRIu64 " (entry %" PRIu64 ") where call %" PRIu64
                 " (entry %" PRIu64 ") was applied%s",
                 at->number, append->id, at->state.index, first->append->id, first->after.index,
                 position <= history->floor ? " and acknowledged" : "");
}

void sim_history_time(const struct sim_host_log *at, const struct zmqnet_entry *entry)
{
    struct position *list = histories[at->number].list;
    uint64_t i = at->state.length - 1;
    if (at->has_lost_appends)
        return;
    list[i].time_us = entry->time_us;
    if (i > 0 && list[i - 1].after.log_id == entry->log_id &&
        entry->time_us < sim_min(list[i - 1].time_us, list[i - 1].reset_us))
        SIM_FAIL(TIME, at->host, "log %u: the time goes back at entry %" PRIu64, at->number,
                 entry->index);
    if (entry->time_us > sim_world.highest_times_us[at->number])
        SIM_FAIL(TIME, at->host, "log %u: entry %" PRIu64 " has a time that no leader has given",
                 at->number, entry->index);
}

void sim_history_reset_time(const struct sim_host_log *at, const struct zmqnet_entry *entry)
{
    if (at->state.length == 0)
        return;
    struct position *last = &histories[at->number].list[at->state.length - 1];
    last->reset_us = sim_min(last->reset_us, entry->time_us);
}

void sim_history_read(const struct sim_host_log *at, uint64_t floor, const struct sim_state *result)
{
    struct history *history = &histories[at->number];
    check_prefix(at, result);
    history->answers_n++;
    if (result->length < floor)
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: a call sees %" PRIu64 " appends, but %" PRIu64
                 " were acknowledged before it began",
                 at->number, result->length, floor);
    history->floor = sim_max(history->floor, result->length);
}

void sim_history_acked(const struct sim_host_log *at, const struct sim_append *append,
                       const struct sim_state *result)
{
    if (append->position == 0 || append->position != result->length)
        SIM_FAIL(LINEARIZABLE, at->host, "call %" PRIu64 " gets the result of another append",
                 append->id);
    sim_history_read(at, append->floor + 1, result);
}

void sim_history_backup(const struct sim_host_log *at, uint64_t floor, uint64_t index)
{
    uint64_t needed = floor > 0 ? histories[at->number].list[floor - 1].after.index : 0;
    if (index < needed)
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: its backup ends at entry %" PRIu64 ", before %" PRIu64, at->number, index,
                 needed);
}

void sim_history_never(const struct sim_host_log *at, struct sim_append *append)
{
    if (append->position != 0)
        SIM_FAIL(NEVER, at->host, "call %" PRIu64 " ends as \"never applied\", but was applied",
                 append->id);
    append->never = true;
}
