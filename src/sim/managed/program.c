/* SPDX-License-Identifier: MIT */
#include "sim/managed/program.h"

#include <inttypes.h>
#include <string.h>

#include "sim/program.h"
#include "sim/verdict.h"
#include "sim/work.h"
#include "zmqnet_service.h"

#define KEY "list"
#define TIMEOUT_MS 3000

struct reply {
    uint64_t log_id, link;
};

static struct state {
    uint64_t link, held_link;
    struct reply reply;
} states[SIM_REPLICAS_MAX][SIM_MANAGED_LOGS_MAX];

static struct state *state_of(const struct sim_host_log *log)
{
    return &states[log->host->number][log->number];
}

static bool is_after_fence(const struct sim_host *host, const struct sim_call *call)
{
    uint64_t fenced_us = sim_site_of(host)->fenced_us;
    return fenced_us != 0 && call->begun_us > fenced_us;
}

/* A machine outside of the operator's cluster need not know of a revocation. */
static struct sim_call *admit(const struct sim_host *host, const void *body, size_t bytes,
                              const char *where)
{
    struct sim_call *call = sim_ledger_call_of(body, bytes);
    uint64_t revoked_us = call->credential->revoked_us;
    if (host->listing.listed && revoked_us != 0 && call->begun_us > revoked_us)
        SIM_FAIL(REVOKED_KEY, host, "%s gets call %" PRIu64 ", made with the revoked key of %s",
                 where, call->id, call->credential->owner);
    if (is_after_fence(host, call))
        SIM_FAIL(CLUSTER, host, "is fenced, but %s gets call %" PRIu64, where, call->id);
    return call;
}

int sim_managed_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host)
{
    (void)node;
    admit(host, message->body, message->body_bytes, "its handler");
    return 0;
}

/* ---- the log ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    const struct sim_host_log *log = arg;
    struct state *state = state_of(log);
    struct sim_call *append = admit(log->host, entry->body, entry->body_bytes, "its log");
    state->link = sim_ledger_extend(state->link, append);
    state->reply = (struct reply){entry->log_id, state->link};
    *reply = &state->reply;
    *reply_bytes = sizeof state->reply;
    return 0;
}

static int save_begin(void *arg)
{
    const struct sim_host_log *log = arg;
    state_of(log)->held_link = state_of(log)->link;
    return 0;
}

static int save(FILE *to, void *arg)
{
    const struct sim_host_log *log = arg;
    return fwrite(&state_of(log)->held_link, sizeof(uint64_t), 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    const struct sim_host_log *log = arg;
    (void)snapshot;
    return fread(&state_of(log)->link, sizeof(uint64_t), 1, from) == 1 ? 0 : -1;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    struct sim_host_log *log = arg;
    struct state *state = state_of(log);
    int code;
    if (sim_work_execute(log, request, txn, reply, reply_bytes, &code))
        return code;
    if (zmqnet_txn_enter(txn, "append") != 0)
        SIM_FAIL(CALLBACK, log->host, "is refused a command that it has not declared");
    struct sim_call *append = admit(log->host, request->body, request->body_bytes, "its log");
    sim_work_add_some(log);
    struct zmqnet_record record;
    uint64_t link = 0;
    if (zmqnet_txn_get(txn, KEY, strlen(KEY), &record))
        memcpy(&link, record.value, sizeof link);
    link = sim_ledger_extend(link, append);
    state->reply = (struct reply){request->log_id, link};
    *reply = &state->reply;
    *reply_bytes = sizeof state->reply;
    return zmqnet_txn_put(txn, KEY, strlen(KEY), &link, sizeof link);
}

struct zmqnet_raft_options sim_managed_log_options(struct sim_host_log *log)
{
    const struct sim_plan *plan = sim_world.plan;
    struct zmqnet_raft_options options = {
        .name = sim_log_name(log->number),
        .program = SIM_PROGRAM_NAME,
        .arg = log,
        .clients = true,
        .apply_in_loop = plan->apply_in_loop,
        .leases = plan->leases,
    };
    *state_of(log) = (struct state){0};
    if (sim_is_transactional()) {
        options.execute = execute;
    } else {
        options.apply = apply;
        options.save_begin = save_begin;
        options.save = save;
        options.load = load;
    }
    return options;
}

/* The callers check the list, so the hooks of record_hooks.h check only the work. */

static bool before_entry(struct sim_host_log *log, const struct sim_effects *effects,
                         zmqnet_txn *txn)
{
    (void)log;
    (void)effects;
    (void)txn;
    return true;
}

static void after_entry(struct sim_host_log *log, const struct sim_effects *effects,
                        zmqnet_txn *txn)
{
    (void)effects;
    sim_work_check_records(log, txn);
}

static void after_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                       zmqnet_txn *txn)
{
    (void)snapshot;
    if (txn)
        sim_work_check_records(log, txn);
}

const struct sim_record_observer sim_managed_observer = {
    .before_entry = before_entry, .after_entry = after_entry, .after_load = after_load};

/* ---- calls ---- */

static void note_end(const struct sim_call *call, const char *kind, int status)
{
    sim_note(SIM_DETAIL, call->caller->name, "%s %" PRIu64 ": %s", kind, call->id,
             zmqnet_error_name(status));
    if (status == 0 && is_after_fence(call->caller, call))
        SIM_FAIL(CLUSTER, call->caller, "is fenced, but acknowledges the %s %" PRIu64, kind,
                 call->id);
}

void sim_managed_check_result(const zmqnet_result *result, void *arg)
{
    struct sim_call *call = arg;
    struct sim_last_append *last = &sim_site_of(call->caller)->appends[call->log];
    struct reply reply;
    note_end(call, "append", result->status);
    if (!sim_is_excused(SIM_CLAUSE_CALLS, call->caller, call->begun_us) && call->was_ready &&
        result->status != 0)
        SIM_FAIL(AVAILABILITY, call->caller, "log %u: call %" PRIu64 " ends as %s, without a fault",
                 call->log, call->id, zmqnet_error_name(result->status));
    if (result->status == ZMQNET_EUNKNOWN || result->status == ZMQNET_EREPLY)
        return;
    if (result->status != 0 || result->code == ZMQNET_CODE_NOT_YET) {
        sim_ledger_never_applied(call);
        return;
    }
    if (result->reply_bytes != sizeof reply)
        SIM_FAIL(INTEGRITY, call->caller, "gets a reply of %zu bytes", result->reply_bytes);
    memcpy(&reply, result->reply, sizeof reply);
    sim_ledger_acknowledge(call, reply.log_id, reply.link);
    if (call->begun_us >= last->begun_us)
        *last = (struct sim_last_append){call->begun_us, reply.log_id, reply.link};
}

static void check_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    const struct sim_call *call = arg;
    struct sim_site *site = sim_site_of(call->caller);
    (void)node;
    note_end(call, "broadcast", receipt->status);
    if (receipt->status != 0 || call->begun_us < site->broadcast.begun_us)
        return;
    site->broadcast.begun_us = call->begun_us;
    site->broadcast.acks_needed = receipt->need;
}

void sim_managed_call(struct sim_host *host)
{
    static const struct zmqnet_call to_all = {.timeout_ms = TIMEOUT_MS};
    static const struct zmqnet_raft_call append = {.timeout_ms = TIMEOUT_MS};
    struct sim_call *call = sim_ledger_call_new(host, sim_site_of(host)->credential);
    zmqnet_node *node = host->now.node;
    const unsigned logs_n = host->now.logs_n;
    const bool is_broadcast = logs_n == 0 || sim_one_in(3);
    call->log = is_broadcast ? 0 : sim_random_below(logs_n);
    call->was_ready = host->listing.listed && host->logs[call->log].now.is_ready;
    int rc;
    if (is_broadcast)
        rc = zmqnet_broadcast_async(node, &call->id, sizeof call->id, &to_all, check_receipt, call);
    else if (host->is_replica)
        rc = zmqnet_raft_append_async(host->logs[call->log].raft, &call->id, sizeof call->id,
                                      &append, sim_managed_check_result, call);
    else
        rc = zmqnet_raft_submit_async(node, sim_log_name(call->log), &call->id, sizeof call->id,
                                      &append, sim_managed_check_result, call);
    if (rc != 0)
        sim_ledger_never_applied(call);
}
