/* SPDX-License-Identifier: MIT */
#include "sim/workload.h"
#include "os/limits.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/units.h"
#include "sim/availability.h"
#include "sim/kernel/memory.h"
#include "sim/program.h"
#include "sim/transactions.h"
#include "sim/verdict.h"
#include "sim/watchers.h"
#include "zmqnet_service.h"

#define SLACK_US (150 * ZN_MS) /* beyond a deadline: for threads to wake, and a sync */
#define PROBE_US (300 * ZN_MS)
#define RETRIES_MAX 2
#define BATCH_CALLS 5
#define BURST_TIMEOUT_MS 15000
#define CALM_BURST_CALLS 24        /* enough for the applier to run a batch */
#define RECENT_US (30 * ZN_SECOND) /* longer than a timeout, or than TCP holds a message up */
#define WINDOW_US (10 * ZN_SECOND)
#define DEADLY_FROM_US (3 * ZN_SECOND)
#define DEADLY_EVERY_US (8 * ZN_SECOND)
#define OWN_ENTRIES_MAX 16 /* in a window: the first one of a term, and configurations */

enum kind { APPEND, READ, SUBMIT, QUERY, BROADCAST, REQUEST, KINDS };

static const char *const kind_names[] = {"append", "read",      "submit",
                                         "query",  "broadcast", "request"};

/* Stays valid, so that a second completion is noticed. */
struct call {
    struct call *next; /* of all, the newest first */
    struct call *next_of_host;
    enum kind kind;
    struct sim_host_log *at;
    const struct sim_process *process;
    zmqnet_raft *raft; /* of APPEND and READ; valid only while it is held, or calls back */
    struct sim_body *body;
    uint64_t floor; /* of the log, when it began */
    uint32_t timeout_ms;
    unsigned retries;
    bool is_blocking; /* in its first try */
    bool open, acked;
    bool is_bystander; /* its client makes it together with a deadly call */
    bool was_ready;    /* sim_availability_is_ready(), when the last try began */
    uint64_t made_us;
    uint64_t begun_us, ended_us; /* of the last try */
};

/* A stretch of time within one term. */
struct window {
    uint64_t term, begun_us, last_index;
    uint64_t forced_n; /* entries that BUGGIFY, or large transactions, had asked for before it */
};

static struct call *calls, *calls_of_host[SIM_HOSTS_MAX];
/* A ring of the appends that stay unknown. */
static struct abandoned {
    unsigned log;
    struct zmqnet_id id;
} abandoned[64];
static size_t abandoned_n;
static struct window windows[SIM_REPLICAS_MAX][SIM_LOGS_MAX];
static uint32_t deadly_n;
static enum { ORDINARY, BYSTANDERS, DEADLY } making; /* what make_call() makes */
static uint64_t probe_since_us = SIM_NEVER;
static bool proved[SIM_HOSTS_MAX][SIM_LOGS_MAX][KINDS];

/* ---- once, and in time ---- */

static void call_begin(struct call *call)
{
    call->open = true;
    call->begun_us = sim_now_us();
    call->was_ready = sim_availability_is_ready(call->at);
    sim_note(SIM_DETAIL, call->at->host->name, "call %" PRIu64 ": %s, log %u, %zu bytes, %u ms",
             call->body->id, kind_names[call->kind], call->at->number, call->body->bytes,
             call->timeout_ms);
}

/* docs/reference/messages.md, and the comments of zmqnet_raft.h. */
static bool is_late(const struct call *call)
{
    const struct sim_host *host = call->at->host;
    const struct sim_faults *faults = &host->machine->faults;
    enum sim_clause clause = SIM_CLAUSE_CALL_TIME;
    uint64_t from_us = call->begun_us;
    uint64_t timeout_us = sim_machine_to_virtual_us(host->machine, call->timeout_ms * ZN_MS);
    bool is_waited_for = call->is_blocking && call->retries == 0 && !sim_world.plan->apply_in_loop;
    if ((call->kind == APPEND || call->kind == READ) && !is_waited_for) {
        /* These end in the thread of the callbacks, once that exists and is not in one. */
        clause = SIM_CLAUSE_CALLBACK_TIME;
        from_us = sim_max(from_us, faults->earlier_slow_callbacks_until_us);
        from_us = sim_max(from_us, host->now.loaded_us);
        timeout_us += (faults->amount[SIM_FAULT_SLOW_CALLBACKS] + host->now.cost_max_ms) * ZN_MS;
        /* Shards share a pool, which starts further threads only as its threads become blocked.
         * A slow runner occupies those threads just as a slow callback does. */
        bool is_slow = faults->amount[SIM_FAULT_SLOW_CALLBACKS] > 0 ||
                       sim_world.plan->runner_ms * ZN_MS >= ZN_POOL_BLOCKED_US;
        if (sim_is_sharded() && is_slow)
            timeout_us += sim_world.plan->logs / ZN_POOL_THREADS * ZN_POOL_BLOCKED_US;
    }
    timeout_us += SLACK_US;
    uint64_t since_us = sim_now_us() - sim_min(timeout_us, sim_now_us());
    return !sim_is_excused(clause, host, since_us) && from_us < since_us;
}

static void check_deadline(const struct call *call)
{
    if (is_late(call))
        SIM_FAIL(DEADLINE, call->at->host,
                 "call %" PRIu64 " (%s) has a timeout of %u ms, and has taken %llu ms",
                 call->body->id, kind_names[call->kind], call->timeout_ms,
                 (sim_now_us() - call->begun_us) / ZN_MS);
}

/* The exemptions that availability.h lists. */
static bool may_fail(const struct call *call, int status, enum zmqnet_cause cause)
{
    const struct sim_host *host = call->at->host;
    bool is_retry_excused = sim_is_excused(SIM_CLAUSE_RETRIES, host, call->begun_us);
    if (call->kind == READ)
        return !sim_log_is_kept(call->at);
    if (call->retries > 0)
        return is_retry_excused && status == ZMQNET_EUNKNOWN;
    return sim_is_excused(SIM_CLAUSE_FIRST_TRIES, host, call->begun_us) &&
           cause == ZMQNET_CAUSE_TOO_OLD;
}

static void check_availability(const struct call *call, int status, enum zmqnet_cause cause)
{
    if (sim_is_excused(SIM_CLAUSE_CALLS, call->at->host, call->begun_us) || !call->was_ready ||
        !sim_availability_suffices(call->timeout_ms) || may_fail(call, status, cause))
        return;
    if (status != 0)
        SIM_FAIL(
            AVAILABILITY, call->at->host,
            "log %u: call %" PRIu64 " (%s) ends as %s after %llu of its %u ms, without a fault",
            call->at->number, call->body->id, kind_names[call->kind], zmqnet_error_name(status),
            (sim_now_us() - call->begun_us) / ZN_MS, call->timeout_ms);
    sim_verdict_count(SIM_PROGRESS_AVAILABLE_CALLS);
}

static void call_end(struct call *call, int status, enum zmqnet_cause cause)
{
    const struct sim_host *host = call->at->host;
    uint64_t id = call->body->id;
    sim_note(SIM_DETAIL, host->name, "call %" PRIu64 " ends: %s", id, zmqnet_error_name(status));
    if (!call->open)
        SIM_FAIL(AT_MOST_ONCE, host, "call %" PRIu64 " ends twice", id);
    call->open = false;
    call->ended_us = sim_now_us();
    check_deadline(call);
    /* The nemesis's burst is an overload. If each of its transactions takes many entries, that
     * overload may last for longer than the calm after a fault. */
    if (sim_world.plan->staged_bytes != 0 && status == 0 && call->timeout_ms == BURST_TIMEOUT_MS &&
        call->made_us <= sim_world.faults_until_us)
        sim_excuse(SIM_REASON_BURST, nullptr, sim_now_us());
    if (call->is_bystander && status != 0)
        SIM_FAIL(AVAILABILITY, host, "call %" PRIu64 " fails together with a deadly call", id);
    check_availability(call, status, cause);
    if (status == 0 && call->begun_us >= probe_since_us)
        proved[host->number][call->at->number][call->kind] = true;
}

void sim_workload_check_open(const struct sim_host *host)
{
    for (const struct call *call = calls_of_host[host->number];
         call && call->made_us + RECENT_US > sim_now_us(); call = call->next_of_host)
        if (call->open && call->process == host->now.process)
            check_deadline(call);
}

void sim_workload_check_closed(const struct sim_host *host)
{
    for (const struct call *call = calls_of_host[host->number]; call; call = call->next_of_host)
        if (call->open && call->process == host->now.process)
            SIM_FAIL(DEADLINE, host, "call %" PRIu64 " (%s) never ends", call->body->id,
                     kind_names[call->kind]);
}

/* ---- about one entry for each append ---- */

static uint64_t count_forced(void)
{
    return sim_world.buggified_n[ZN_BUGGIFY_NEEDLESS_RETRY] +
           sim_world.buggified_n[ZN_BUGGIFY_NEEDLESS_CHANGE] + sim_world.staged_n +
           sim_world.core_calls_n;
}

void sim_workload_begin_window(const struct sim_host_log *at, uint64_t term, uint64_t last_index)
{
    windows[at->host->number][at->number] =
        (struct window){term, sim_now_us(), last_index, count_forced()};
}

void sim_workload_check_amplification(const struct sim_host_log *at,
                                      const struct zmqnet_raft_status *status)
{
    const struct window *window = &windows[at->host->number][at->number];
    if (status->term != window->term || status->last_index < window->last_index ||
        sim_now_us() > window->begun_us + WINDOW_US)
        sim_workload_begin_window(at, status->term, status->last_index);
    uint64_t entries = status->last_index - window->last_index;
    /* An edit may replace every member of a shard, with three entries each, and be taken back. */
    uint64_t own_max = OWN_ENTRIES_MAX + 2 * 3 * (uint64_t)sim_world.plan->shard_replicas;
    if (entries <= own_max)
        return;

    /* The tries that may have reached this leader in the window. One that has timed out may have
     * been held up on its way. */
    uint64_t tries = count_forced() - window->forced_n;
    if (sim_world.flood_until_us > window->begun_us)
        tries += sim_world.flood_appends_n;
    for (const struct call *call = calls; call; call = call->next) {
        if ((call->kind != APPEND && call->kind != SUBMIT) || call->at->number != at->number)
            continue;
        uint64_t ended_us = call->open ? sim_now_us() : call->ended_us;
        if (ended_us + (call->acked ? 0 : RECENT_US) < window->begun_us)
            continue;
        tries += 1 + call->retries;
    }
    if (entries > 2 * tries + own_max)
        SIM_FAIL(AMPLIFICATION, at->host,
                 "log %u: %" PRIu64 " appends become %" PRIu64 " entries in one term", at->number,
                 tries, entries);
}

/* ---- results ---- */

static struct sim_state state_in(const struct call *call, const zmqnet_result *result)
{
    struct sim_state state = {0};
    bool is_changed = call->body->was_changed && result->code == SIM_CHANGED_CODE;
    bool is_refused = call->body->was_refused && result->code == SIM_REFUSED_CODE;
    if ((result->code != 0 && !is_changed && !is_refused) || result->reply_bytes != SIM_REPLY_BYTES)
        SIM_FAIL(INTEGRITY, call->at->host,
                 "call %" PRIu64 " (%s) succeeds with the code %d and %zu bytes, which no replica "
                 "has replied",
                 call->body->id, kind_names[call->kind], result->code, result->reply_bytes);
    memcpy(&state, result->reply, SIM_REPLY_BYTES);
    return state;
}

void sim_workload_check_confirmed(unsigned log, uint64_t origin, struct zn_range confirmed)
{
    for (size_t i = 0; i < sim_min(abandoned_n, SIM_COUNT(abandoned)); i++) {
        const struct zmqnet_id id = abandoned[i].id;
        if (sim_is_sharded() && abandoned[i].log != log)
            continue; /* a client confirms to each shard only what concerns that shard */
        if (id.origin == origin && confirmed.first <= id.seq && id.seq <= confirmed.last)
            SIM_FAIL(SESSION, sim_this_host(),
                     "a caller confirms its append %" PRIu64 ", whose outcome is unknown", id.seq);
    }
}

static int append_async(struct call *call, const zmqnet_result *unknown, const void *data);

static void retry(struct call *call, const zmqnet_result *unknown)
{
    void *data = sim_body_encode(call->body);
    call->retries++;
    call_begin(call);
    int rc = append_async(call, unknown, data);
    if (rc != 0)
        call_end(call, rc, ZMQNET_CAUSE_NONE);
    sim_free(data);
}

static void make_call(struct sim_host_log *at, enum kind kind, uint32_t timeout_ms, bool blocking);

/* As a program that keeps many appends open does. */
static void append_from_done(const struct call *call)
{
    bool is_of_burst = call->kind == APPEND && call->timeout_ms == BURST_TIMEOUT_MS;
    if (is_of_burst && sim_world.load == SIM_LOAD_FULL && !call->at->host->now.terminate &&
        sim_one_in(8))
        make_call(call->at, APPEND, BURST_TIMEOUT_MS, false);
}

/* A transaction that changes nothing has a definite outcome, too. Returns false for other
 * results. */
static bool take_refusal(struct call *call, const zmqnet_result *result)
{
    struct sim_body *body = call->body;
    bool is_refusal =
        body->has_any_ending && result->status == 0 && result->code == SIM_REFUSED_CODE;
    bool is_abort = zn_error_is_abort(result->status);
    if (!is_refusal && !is_abort)
        return false;
    if (is_abort && (!body->may_be_aborted || result->reply_bytes == 0))
        SIM_FAIL(TRANSACTION, call->at->host, "call %" PRIu64 " is aborted without a reason",
                 body->id);
    if (body->append.position != 0)
        SIM_FAIL(NEVER, call->at->host, "call %" PRIu64 " is refused, but was applied", body->id);
    call_end(call, 0, ZMQNET_CAUSE_NONE);
    call->acked = true;
    body->was_refused = true;
    if (is_refusal) {
        const struct sim_state state = state_in(call, result);
        sim_history_read(call->at, call->floor, &state);
    }
    return true;
}

/* The leader's release cannot run on the data. That is definite, but counts as a failure. */
static bool is_postponed(const zmqnet_result *result)
{
    return sim_uses_core() && result->status == 0 && result->code == ZMQNET_CODE_NOT_YET;
}

bool sim_workload_try_append(zmqnet_node *client, unsigned log, uint32_t timeout_ms)
{
    const struct zmqnet_raft_call options = {.timeout_ms = timeout_ms};
    struct sim_body *body = sim_body_new(0);
    body->append.floor = sim_history_floor(log);
    void *data = sim_body_encode(body);
    zmqnet_result *result = nullptr;
    int rc = zmqnet_raft_submit(client, sim_log_name(log), data, body->bytes, &options, &result);
    const bool succeeds = rc == 0 && !is_postponed(result);
    sim_note(SIM_DETAIL, "OPERATOR", "log %u: an append ends: %s", log, zmqnet_error_name(rc));
    zmqnet_result_free(&result);
    sim_free(data);
    return succeeds;
}

static void appended(const zmqnet_result *result, void *arg)
{
    struct call *call = arg;
    int status = is_postponed(result) ? ZMQNET_EAPPLY : result->status;
    if (call->kind == APPEND && !call->is_blocking)
        sim_program_enter(call->at, "done");
    if (take_refusal(call, result))
        return;
    call_end(call, status, result->cause);
    if (status == 0) {
        const struct sim_state state = state_in(call, result);
        if (call->kind == APPEND && !call->is_blocking)
            sim_program_check_no_alarm(call->at, "answers an append");
        if (result->index != call->body->entry_index)
            SIM_FAIL(INTEGRITY, call->at->host, "entry %" PRIu64 " is acknowledged as %" PRIu64,
                     call->body->entry_index, result->index);
        sim_history_acked(call->at, &call->body->append, &state);
        sim_verdict_count(SIM_PROGRESS_APPENDS);
        call->acked = true;
        append_from_done(call);
    } else if (is_postponed(result)) {
        if (call->body->append.position != 0)
            SIM_FAIL(NEVER, call->at->host, "call %" PRIu64 " must wait, but was applied",
                     call->body->id);
        call->body->was_refused = true;
    } else if (status != ZMQNET_EUNKNOWN && status != ZMQNET_EREPLY) {
        if (call->retries > 0)
            SIM_FAIL(NEVER, call->at->host, "a retry ends as %s", zmqnet_error_name(status));
        sim_history_never(call->at, &call->body->append);
    } else if (status == ZMQNET_EUNKNOWN && call->retries < RETRIES_MAX &&
               !call->at->host->now.terminate && sim_one_in(2)) {
        retry(call, result);
    } else if (status == ZMQNET_EUNKNOWN) {
        abandoned[abandoned_n++ % SIM_COUNT(abandoned)] =
            (struct abandoned){call->at->number, result->retry_token.id};
    }
}

static void queried(const zmqnet_result *result, void *arg)
{
    struct call *call = arg;
    call_end(call, result->status, result->cause);
    if (result->status == 0) {
        const struct sim_state state = state_in(call, result);
        sim_history_read(call->at, call->floor, &state);
        sim_verdict_count(SIM_PROGRESS_READS);
    }
}

static void on_read(int status, void *arg)
{
    struct call *call = arg;
    if (!call->is_blocking)
        sim_program_enter(call->at, "reader");
    call_end(call, status, ZMQNET_CAUSE_NONE);
    if (status != 0)
        return;
    if (call->at->is_diverged)
        SIM_FAIL(DIVERGENCE, call->at->host, "reads from a state that has diverged");
    sim_program_check_no_alarm(call->at, "reads");
    sim_program_check_state(call->at, "reads");
    if (sim_is_transactional())
        sim_transactions_check_reader(call->at, zmqnet_raft_txn(call->raft));
    sim_history_read(call->at, call->floor, &call->at->state);
    sim_verdict_count(SIM_PROGRESS_READS);
}

static void delivered(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct call *call = arg;
    (void)node;
    call_end(call, receipt->status, ZMQNET_CAUSE_NONE);
    sim_receipts_check(call->at->host, &call->body->message, receipt);
    sim_verdict_count(SIM_PROGRESS_RECEIPTS);
}

/* ---- calls: each of these returns 0 if the call has had its completion, or will ---- */

/* Sets the key of a shard, or names it. */
static const char *name_for(const struct sim_host_log *at, struct zmqnet_raft_call *options)
{
    static uint32_t keys[SIM_LOGS_MAX];
    uint32_t logs_n = sim_world.plan->logs;
    if (!sim_is_sharded())
        return logs_n == 1 && sim_one_in(2) ? NULL : sim_log_name(at->number);
    if (sim_one_in(4))
        return sim_log_name(at->number);
    uint32_t *key = &keys[at->number];
    while (zmqnet_shard_of(key, sizeof *key, logs_n) != at->number)
        *key += 1;
    options->key = key;
    options->key_bytes = sizeof *key;
    return sim_one_in(2) ? NULL : sim_log_name(logs_n);
}

static int append_async(struct call *call, const zmqnet_result *unknown, const void *data)
{
    const struct sim_host_log *at = call->at;
    size_t bytes = call->body->bytes;
    struct zmqnet_raft_call options = {.timeout_ms = call->timeout_ms};
    if (unknown)
        options.retry = unknown->retry_token;
    if (call->kind == SUBMIT)
        return zmqnet_raft_submit_async(at->host->now.node, name_for(at, &options), data, bytes,
                                        &options, appended, call);
    return zmqnet_raft_append_async(call->raft, data, bytes, &options, appended, call);
}

static int call_log_async(struct call *call, const void *data)
{
    const struct sim_host_log *at = call->at;
    struct zmqnet_raft_call options = {.timeout_ms = call->timeout_ms};
    if (call->kind == READ)
        return zmqnet_raft_read_async(call->raft, &options, on_read, call);
    if (call->kind == QUERY)
        return zmqnet_raft_query_async(at->host->now.node, name_for(at, &options), data,
                                       call->body->bytes, &options, queried, call);
    int rc = append_async(call, NULL, data);
    if (rc != 0)
        sim_history_never(at, &call->body->append);
    return rc;
}

static int call_log_and_wait(struct call *call, const void *data)
{
    zmqnet_node *node = call->at->host->now.node;
    struct zmqnet_raft_call options = {.timeout_ms = call->timeout_ms};
    const char *log = call->raft ? NULL : name_for(call->at, &options);
    size_t bytes = call->body->bytes;
    zmqnet_result *result = NULL;
    int rc;
    if (call->kind == READ)
        rc = zmqnet_raft_read(call->raft, &options, on_read, call);
    else if (call->kind == QUERY)
        rc = zmqnet_raft_query(node, log, data, bytes, &options, &result);
    else if (call->kind == SUBMIT)
        rc = zmqnet_raft_submit(node, log, data, bytes, &options, &result);
    else
        rc = zmqnet_raft_append(call->raft, data, bytes, &options, &result);
    if (!result)
        return rc;
    if (call->kind == QUERY)
        queried(result, call);
    else
        appended(result, call);
    zmqnet_result_free(&result);
    return 0;
}

static int call_mesh(struct call *call, const void *data)
{
    const struct sim_host *host = call->at->host;
    struct sim_body *body = call->body;
    body->message.idempotent = sim_one_in(2);
    body->message.by_majority = sim_one_in(2);
    const struct zmqnet_call options = {
        .timeout_ms = call->timeout_ms,
        .idempotent = body->message.idempotent,
        .quorum = body->message.by_majority ? ZMQNET_QUORUM_MAJORITY : ZMQNET_QUORUM_ALL,
    };
    int rc;
    if (call->kind == BROADCAST)
        rc = zmqnet_broadcast_async(host->now.node, data, body->bytes, &options, delivered, call);
    else
        rc = zmqnet_request_async(host->now.node, sim_host_of_target(SIM_TARGET_ALL)->name, data,
                                  body->bytes, &options, delivered, call);
    if (rc != 0)
        sim_receipts_never_sent(host, &body->message);
    return rc;
}

static void make_call(struct sim_host_log *at, enum kind kind, uint32_t timeout_ms, bool blocking)
{
    uint32_t bytes_max = sim_world.plan->body_bytes;
    if (!sim_one_in(8))
        bytes_max /= 64;
    bool is_local = kind == APPEND || kind == READ;
    zmqnet_raft *raft = is_local ? sim_log_hold(at) : NULL;
    if (is_local && !raft)
        kind = kind == APPEND ? SUBMIT : QUERY;
    struct call *call = sim_alloc(sizeof *call);
    *call = (struct call){
        .next = calls,
        .next_of_host = calls_of_host[at->host->number],
        .kind = kind,
        .at = at,
        .process = at->host->now.process,
        .raft = raft,
        .body = sim_body_new(sim_random_below(bytes_max + 1)),
        .floor = sim_history_floor(at->number),
        .timeout_ms = timeout_ms,
        .is_blocking = blocking,
        .is_bystander = making == BYSTANDERS,
        .made_us = sim_now_us(),
    };
    calls = call;
    calls_of_host[at->host->number] = call;
    call->body->append.floor = call->floor;
    call->body->has_any_ending = sim_is_transactional();
    call->body->is_deadly = making == DEADLY;
    making = ORDINARY;

    void *data = sim_body_encode(call->body);
    int rc;
    call_begin(call);
    if (kind == BROADCAST || kind == REQUEST)
        rc = call_mesh(call, data);
    else if (blocking)
        rc = call_log_and_wait(call, data);
    else
        rc = call_log_async(call, data);
    if (rc != 0)
        call_end(call, rc, ZMQNET_CAUSE_NONE);
    sim_free(data);
    if (raft)
        sim_log_let_go(at);
}

/* ---- the thread ---- */

static void make_bystanders(struct sim_host_log *at, enum kind kind)
{
    for (int i = 0; i < BATCH_CALLS && !at->host->is_replica; i++) {
        making = BYSTANDERS;
        make_call(at, kind, BURST_TIMEOUT_MS, false);
    }
}

/* Two in three come from a client, and the others from the program of a replica. */
static void make_deadly_call_if_due(struct sim_host *host)
{
    if (deadly_n == sim_world.plan->deadly_calls || host->is_replica != (deadly_n % 3 == 2) ||
        sim_now_us() < DEADLY_FROM_US + deadly_n * DEADLY_EVERY_US)
        return;
    enum kind kind = deadly_n++ % 4 == 1 || !sim_is_transactional() ? QUERY : SUBMIT;
    make_bystanders(&host->logs[0], kind);
    making = DEADLY;
    make_call(&host->logs[0], kind, BURST_TIMEOUT_MS, false);
    make_bystanders(&host->logs[0], kind);
}

static void make_random_call(struct sim_host *host)
{
    static const enum kind of_replica[] = {APPEND, APPEND, APPEND, APPEND,    APPEND, READ,
                                           READ,   SUBMIT, QUERY,  BROADCAST, REQUEST};
    static const enum kind of_client[] = {SUBMIT, SUBMIT, SUBMIT, QUERY, QUERY, BROADCAST, REQUEST};
    static const uint32_t timeouts_ms[] = {20, 300, 1500, 1500, 5000};
    make_deadly_call_if_due(host);
    enum kind kind = host->is_replica ? of_replica[sim_random_below(SIM_COUNT(of_replica))]
                                      : of_client[sim_random_below(SIM_COUNT(of_client))];
    if (sim_world.plan->checks_costs && !host->is_replica)
        kind = SUBMIT; /* so that the client has no other reason to ask a follower */
    bool is_append = kind == APPEND || kind == SUBMIT;
    if (sim_world.load == SIM_LOAD_NO_CALLS || (sim_world.load == SIM_LOAD_NO_APPENDS && is_append))
        return;
    uint32_t timeout_ms = timeouts_ms[sim_random_below(SIM_COUNT(timeouts_ms))];
    /* A call that is about to time out rightly tries a follower. */
    if (sim_world.plan->checks_costs)
        timeout_ms = ZMQNET_TIMEOUT_MS;
    bool blocking = timeout_ms <= 300 && sim_one_in(4);
    struct sim_host_log *at = &host->logs[sim_random_below(host->now.logs_n)];
    bool is_batch = kind == SUBMIT && !host->is_replica && !blocking && sim_one_in(8);
    for (int n = is_batch ? BATCH_CALLS : 1; n > 0; n--)
        make_call(at, kind, timeout_ms, blocking);
}

void sim_workload_end_probes(void) { probe_since_us = SIM_NEVER; }

void sim_workload_probe(void)
{
    probe_since_us = sim_now_us();
    memset(proved, 0, sizeof proved);
}

static bool is_unproved(const struct sim_host_log *at, enum kind kind)
{
    bool is_on_its_way = !at->raft && at->host->logs[sim_world.plan->logs].now.awaiting_space_n > 0;
    if (is_on_its_way && (kind == APPEND || kind == READ))
        return false;
    bool can_append = sim_is_sharded() ? at->is_placed : at->host->is_replica;
    if ((kind == APPEND && !can_append) || (kind == READ && !sim_log_is_kept(at)))
        return false;
    return probe_since_us != SIM_NEVER && !proved[at->host->number][at->number][kind];
}

const char *sim_workload_unproved(const struct sim_host_log *at)
{
    for (enum kind kind = 0; kind < KINDS; kind++)
        if (is_unproved(at, kind))
            return kind_names[kind];
    return NULL;
}

void sim_workload_await_probes(void)
{
    SIM_EACH_HOST (host) {
        struct sim_wait wait = sim_wait_for(host);
        for (unsigned log = 0; host->listing.listed && log < sim_world.plan->logs; log++)
            for (const char *kind; (kind = sim_workload_unproved(&host->logs[log])) != NULL;)
                sim_keep_waiting(&wait, "log %u: no %s succeeds here", log, kind);
    }
}

static bool has_open_burst(const struct sim_host *host)
{
    for (const struct call *call = calls_of_host[host->number];
         call && call->made_us + RECENT_US > sim_now_us(); call = call->next_of_host)
        if (call->open && call->process == host->now.process &&
            call->timeout_ms == BURST_TIMEOUT_MS)
            return true;
    return host->now.burst > 0;
}

void sim_workload_burst_when_calm(void)
{
    sim_availability_await_calm();
    SIM_EACH_HOST (host) {
        if (!host->listing.listed)
            continue;
        struct sim_wait wait = sim_wait_for(host);
        host->now.burst_log = sim_random_below(sim_world.plan->logs);
        host->now.burst += CALM_BURST_CALLS;
        sim_wake(host->now.process, host);
        while (has_open_burst(host))
            sim_keep_waiting(&wait, "a burst of appends does not end");
    }
}

void *sim_workload_main(void *arg)
{
    struct sim_host *host = arg;
    const struct sim_plan *plan = sim_world.plan;
    enum kind append = host->is_replica ? APPEND : SUBMIT;
    size_t mean_us = (size_t)((plan->members + plan->clients) * ZN_SECOND / plan->calls_per_s);
    while (!host->now.terminate) {
        make_random_call(host);
        for (; host->now.burst > 0; host->now.burst--)
            make_call(&host->logs[host->now.burst_log], append, BURST_TIMEOUT_MS, false);
        uint64_t pause_us = 1 + sim_random_below(2 * mean_us);
        for (unsigned log = 0; log < host->now.logs_n; log++) {
            for (enum kind kind = 0; kind < KINDS; kind++) {
                if (!is_unproved(&host->logs[log], kind))
                    continue;
                make_call(&host->logs[log], kind, ZMQNET_TIMEOUT_MS, false);
                pause_us = PROBE_US;
            }
        }
        if (!host->now.terminate)
            sim_watchers_run(host, sim_now_us() + pause_us);
    }
    return NULL;
}
