/* SPDX-License-Identifier: MIT */
#include "sim/watchers.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "log/calls/limits.h"
#include "sim/availability.h"
#include "sim/kernel/memory.h"
#include "sim/model.h"
#include "sim/program.h"
#include "sim/verdict.h"

#define TICK_US (200 * ZN_MS)  /* at most */
#define SLACK_US (150 * ZN_MS) /* beyond a deadline */
/* Enough for a replica, and a forwarder, to see that they are cut off. */
#define MISSED_US (12 * ZN_SECOND)
#define CONSTANTS 20
#define VIEWS 24 /* few enough that watchers often share one */
#define LAST_TRANSACTIONS 3
#define CANCELLED_ONE_IN 16
#define HASH_OF_NOTHING UINT64_C(0x2d06800538d394c2)

struct watcher {
    struct sim_host_log *at;
    const struct sim_process *process;
    const struct sim_body *body;
    uint64_t hash, length; /* of the answer that it has */
    /* A view gives the same answer for many lists, so `length` is that of the longest one. */
    uint64_t view_answer;
    uint64_t next_length; /* of the first list that has not been compared with that answer */

    /* The last call. */
    bool is_open;
    uint64_t cancel_id;
    bool is_to_be_cancelled;
    uint64_t floor;
    uint32_t timeout_ms;
    uint64_t begun_us;
    uint64_t outdated_us; /* when somebody was seen to know a later state; or SIM_NEVER */
};

static struct watcher watchers[SIM_HOSTS_MAX][2 * SIM_LOGS_MAX * SIM_WATCHERS_MAX];
static uint64_t last_cancel_id;

static unsigned list_watchers_n(void) { return sim_world.plan->logs * sim_world.plan->watchers; }

static unsigned watchers_n(void) { return (sim_is_transactional() ? 2 : 1) * list_watchers_n(); }

/* Compares the answer of a view with the lists that have been applied since the last comparison.
 * Returns whether one of them gives that answer. */
static bool follow_history(struct watcher *watcher)
{
    unsigned log = watcher->at->number;
    if (!watcher->body->view || watcher->hash == 0)
        return false;
    bool is_found = false;
    for (; watcher->next_length <= sim_history_length(log); watcher->next_length++) {
        uint64_t model = sim_history_model(log, watcher->next_length);
        if (sim_view_answer(watcher->body->view, model) != watcher->view_answer)
            continue;
        is_found = true;
        watcher->length = watcher->next_length;
        watcher->outdated_us = SIM_NEVER;
    }
    return is_found;
}

/* Returns whether the watcher's host has run for `duration_us` on end since `from_us`. */
static bool has_waited(const struct watcher *watcher, uint64_t from_us, uint64_t duration_us)
{
    return sim_now_us() > from_us + duration_us &&
           !sim_is_excused(SIM_CLAUSE_CALL_TIME, watcher->at->host, sim_now_us() - duration_us);
}

static void check_deadline(const struct watcher *watcher)
{
    const struct sim_host *host = watcher->at->host;
    uint64_t timeout_us = sim_machine_to_virtual_us(host->machine, watcher->timeout_ms * ZN_MS);
    if (has_waited(watcher, watcher->begun_us, timeout_us + SLACK_US))
        SIM_FAIL(DEADLINE, host, "a blocking query outlasts its timeout of %u ms",
                 watcher->timeout_ms);
}

/* Reruns get only a share of the callbacks' time (rule 3 of log/calls/watches.h). Each slow
 * rerun therefore delays the next rerun by ZN_RERUN_SHARE times its own duration. A watch may wait
 * for one such delay for each watcher that this host has in the log. */
static uint64_t pacing_us(const struct watcher *watcher)
{
    uint64_t longest_us = 0;
    SIM_EACH_REPLICA (replica) {
        const struct sim_faults *faults = &replica->machine->faults;
        uint64_t wait_us = faults->amount[SIM_FAULT_SLOW_CALLBACKS] * ZN_MS * ZN_RERUN_SHARE *
                           (watchers_n() / sim_world.plan->logs);
        if (faults->until_us[SIM_FAULT_SLOW_CALLBACKS] > watcher->outdated_us)
            longest_us = sim_max(longest_us, wait_us);
    }
    return longest_us;
}

static void check_unchanged(const struct watcher *watcher)
{
    const struct sim_host_log *at = watcher->at;
    if (watcher->length < watcher->floor)
        SIM_FAIL(WATCH, at->host,
                 "log %u: %" PRIu64 " appends are \"unchanged\", but %" PRIu64
                 " were acknowledged before the call began",
                 at->number, watcher->length, watcher->floor);
    /* Any append wakes a watcher of the list. The change of a view may be far back in the backlog
     * of a slow replica. */
    if (watcher->body->view && (sim_is_excused(SIM_CLAUSE_VIEWS, at->host, watcher->outdated_us) ||
                                !sim_availability_suffices(MISSED_US / ZN_MS)))
        return;
    if (watcher->outdated_us == SIM_NEVER)
        return;
    if (has_waited(watcher, watcher->outdated_us, MISSED_US + pacing_us(watcher)))
        SIM_FAIL(WATCH, at->host, "log %u: is told \"unchanged\" %llu ms after a change",
                 at->number, (sim_now_us() - watcher->outdated_us) / ZN_MS);
}

static void take_view_answer(struct watcher *watcher, uint64_t hash, uint64_t answer)
{
    const struct sim_host_log *at = watcher->at;
    ZN_SOMETIMES(watcher->hash != 0, "a change in a range of records wakes its watcher");
    if (watcher->hash != 0 && answer == watcher->view_answer)
        SIM_FAIL(WATCH, at->host, "log %u: a watcher gets the answer that it knows", at->number);
    watcher->hash = hash;
    watcher->view_answer = answer;
    watcher->next_length = watcher->floor;
    if (!follow_history(watcher))
        SIM_FAIL(LINEARIZABLE, at->host,
                 "log %u: the answer of a range query was not true at any time during the call",
                 at->number);
}

static void take_answer(struct watcher *watcher, const zmqnet_result *result)
{
    const struct sim_host_log *at = watcher->at;
    struct sim_state state = {0};
    if (result->code != 0 || result->reply_bytes != SIM_REPLY_BYTES || result->hash == 0)
        SIM_FAIL(INTEGRITY, at->host, "a watcher gets an answer that no replica has given");
    memcpy(&state, result->reply, SIM_REPLY_BYTES);
    if (watcher->body->view) {
        take_view_answer(watcher, result->hash, state.hash);
        return;
    }
    sim_history_read(at, watcher->floor, &state);
    if (watcher->hash != 0 && state.length <= watcher->length)
        SIM_FAIL(WATCH, at->host, "log %u: a watcher sees %" PRIu64 " appends after %" PRIu64,
                 at->number, state.length, watcher->length);
    watcher->hash = result->hash;
    watcher->length = state.length;
}

static void ask(struct watcher *watcher);

static void on_result(const zmqnet_result *result, void *arg)
{
    struct watcher *watcher = arg;
    const struct sim_host *host = watcher->at->host;
    sim_note(SIM_DETAIL, host->name, "watcher %td: %s", watcher - watchers[host->number],
             zmqnet_error_name(result->status));
    if (!watcher->is_open)
        SIM_FAIL(AT_MOST_ONCE, host, "a blocking query ends twice");
    watcher->is_open = false;
    check_deadline(watcher);
    (void)follow_history(watcher);
    if (result->status == ZMQNET_EUNCHANGED)
        check_unchanged(watcher);
    if (result->status == 0)
        take_answer(watcher, result);
    if (sim_one_in(2))
        ask(watcher);
}

static void ask(struct watcher *watcher)
{
    static const uint32_t timeouts_ms[] = {30, 500, 3000, 15000, ZMQNET_TIMEOUT_MAX_MS};
    const struct sim_host_log *at = watcher->at;
    if (at->host->now.terminate || sim_world.load == SIM_LOAD_NO_CALLS)
        return;
    watcher->is_open = true;
    watcher->floor = sim_history_floor(at->number);
    watcher->timeout_ms = timeouts_ms[sim_random_below(SIM_COUNT(timeouts_ms))];
    if (watcher->hash == 0)
        watcher->timeout_ms = ZMQNET_TIMEOUT_MS;
    watcher->begun_us = sim_now_us();
    watcher->outdated_us = SIM_NEVER;
    watcher->cancel_id = ++last_cancel_id;
    watcher->is_to_be_cancelled = false;
    const struct zmqnet_raft_call call = {.timeout_ms = watcher->timeout_ms,
                                          .known_hash = watcher->hash,
                                          .cancel_id = watcher->cancel_id};
    void *data = sim_body_encode(watcher->body);
    if (zmqnet_raft_query_async(at->host->now.node, sim_log_name(at->number), data,
                                watcher->body->bytes, &call, on_result, watcher) != 0)
        watcher->is_open = false;
    else if (watcher->cancel_id == call.cancel_id && call.known_hash != 0)
        watcher->is_to_be_cancelled = call.cancel_id % CANCELLED_ONE_IN == 1;
    sim_free(data);
}

static const struct sim_body *shared_body(bool is_answered_later)
{
    static struct sim_body *bodies[2];
    if (!bodies[is_answered_later]) {
        bodies[is_answered_later] = sim_body_new(0);
        bodies[is_answered_later]->is_answered_later = is_answered_later;
    }
    return bodies[is_answered_later];
}

static const struct sim_body *draw_view_body(void)
{
    static struct sim_body *bodies[VIEWS];
    struct sim_body **body = &bodies[sim_random_below(VIEWS)];
    if (!*body) {
        *body = sim_body_new(0);
        (*body)->view = sim_view_draw();
    }
    return *body;
}

/* A cancelled query must end as if its timeout had passed at this moment. */
static void cancel(struct watcher *watcher)
{
    uint64_t cancel_id = watcher->cancel_id;
    if (zmqnet_raft_cancel_query(watcher->at->host->now.node, cancel_id) != 0)
        return;
    if (watcher->cancel_id != cancel_id) /* the node's thread has run, and has asked again */
        return;
    watcher->is_to_be_cancelled = false;
    watcher->begun_us = sim_now_us();
    watcher->timeout_ms = 0;
}

static void tick(struct sim_host *host)
{
    unsigned logs_n = sim_world.plan->logs;
    for (unsigned log = 0; log < logs_n; log++)
        sim_program_answer_later(&host->logs[log]);
    for (unsigned i = 0; i < watchers_n(); i++) {
        struct watcher *watcher = &watchers[host->number][i];
        bool has_view = i >= list_watchers_n();
        bool changes_view = has_view && !watcher->is_open && sim_one_in(4);
        if (watcher->process != host->now.process || changes_view)
            *watcher = (struct watcher){
                .at = &host->logs[i % logs_n],
                .process = host->now.process,
                .body = has_view ? draw_view_body() : shared_body(i / logs_n % 2 == 1),
            };
        if (watcher->at->number >= host->now.logs_n)
            continue;
        (void)follow_history(watcher);
        if (!watcher->is_open)
            ask(watcher);
        else if (watcher->is_to_be_cancelled)
            cancel(watcher);
        else if (watcher->length < sim_history_floor(watcher->at->number))
            watcher->outdated_us = sim_min(watcher->outdated_us, sim_now_us());
    }
}

static void on_constant_result(const zmqnet_result *result, void *host)
{
    if (result->status == 0)
        SIM_FAIL(WATCH, host, "is told of a change of a constant");
}

static void watch_constants(struct sim_host *host)
{
    static bool has_begun[SIM_HOSTS_MAX];
    if (sim_world.plan->rerun_ms == 0 || host->is_replica || has_begun[host->number])
        return;
    has_begun[host->number] = true;
    const struct zmqnet_raft_call call = {.timeout_ms = ZMQNET_TIMEOUT_MAX_MS,
                                          .known_hash = HASH_OF_NOTHING};
    for (int i = 0; i < CONSTANTS; i++) {
        struct sim_body *body = sim_body_new(0);
        body->is_constant = true;
        void *data = sim_body_encode(body);
        (void)!zmqnet_raft_query_async(host->now.node, "", data, body->bytes, &call,
                                       on_constant_result, host);
        sim_free(data);
    }
}

void sim_watchers_run(struct sim_host *host, uint64_t until_us)
{
    watch_constants(host);
    while (watchers_n() > 0) {
        tick(host);
        uint64_t next_us = sim_now_us() + 1 + sim_random_below(TICK_US);
        if (host->now.terminate || host->now.burst > 0 || sim_now_us() >= until_us)
            return;
        if (next_us >= until_us)
            break;
        sim_wait(host, next_us);
    }
    sim_wait(host, until_us);
}

/* A held query can miss a single entry most easily. */
static void append_and_await_watchers(void)
{
    struct sim_host *writer = sim_host_of_target(SIM_TARGET_ALL);
    writer->now.burst = 1;
    sim_wake(writer->now.process, writer);
    sim_sleep(ZN_SECOND);
    SIM_EACH_HOST (host) {
        struct sim_wait wait = sim_wait_for(host);
        for (unsigned i = 0; host->listing.listed && i < watchers_n(); i++)
            while (watchers[host->number][i].length < sim_history_floor(i % sim_world.plan->logs))
                sim_keep_waiting(&wait, "watcher %u misses the last value", i);
    }
}

void sim_watchers_await_last_value(void)
{
    if (watchers_n() == 0)
        return;
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    sim_sleep(ZN_SECOND);
    /* One transaction changes only a few of the views. */
    for (int n = sim_is_transactional() ? LAST_TRANSACTIONS : 1; n > 0; n--)
        append_and_await_watchers();
}

void sim_watchers_check_closed(const struct sim_host *host)
{
    for (unsigned i = 0; i < watchers_n(); i++) {
        const struct watcher *watcher = &watchers[host->number][i];
        if (watcher->is_open && watcher->process == host->now.process)
            SIM_FAIL(DEADLINE, host, "a blocking query never ends");
    }
}
