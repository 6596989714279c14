/* SPDX-License-Identifier: MIT */
#include "sim/transactions.h"

#include <inttypes.h>
#include <string.h>

#include "records/limits.h"
#include "records/txn.h"
#include "sim/availability.h"
#include "sim/kernel/memory.h"
#include "sim/leadership.h"
#include "sim/model.h"
#include "sim/program.h"
#include "sim/rollouts.h"
#include "sim/rows.h"
#include "sim/verdict.h"
#include "sim/work.h"

#define STATE_KEY "state"
#define SPOILED_KEY "spoiled" /* only a replica that has diverged has it */
#define BODY_KEY "body"       /* exists only inside a transaction */
#define PADDING_KEY "zeros"   /* fills the store, until the next transaction deletes it */
#define BALLAST_PREFIX 'b'
#define GROWTH_PREFIX 'g'

#define BALLAST_BYTES 4000
#define GROWTH_BYTES_MIN 256    /* of a record, so that its overhead at most doubles its size */
#define SPARE_BYTES (16u << 10) /* of the size limit, for each log */
#define OUTGROWN_BYTES_MAX (256u << 10)

/* The value of STATE_KEY. */
struct stored {
    struct sim_state state;
    uint64_t body_id, term, time_us;
    uint64_t before_hash; /* of the list before this append */
    uint64_t records_n;   /* count_records() */
};

static struct sim_query_run last_query;
static uint8_t zeros[ZMQNET_ENTRY_MAX + 1];

/* ---- reading ---- */

static void read_value(zmqnet_txn *txn, const char *key, void *value, size_t bytes)
{
    struct zmqnet_record record;
    memset(value, 0, bytes);
    if (zmqnet_txn_get(txn, key, strlen(key), &record))
        memcpy(value, record.value, (size_t)sim_min(bytes, record.value_bytes));
}

static struct stored read_stored(zmqnet_txn *txn)
{
    struct stored stored;
    read_value(txn, STATE_KEY, &stored, sizeof stored);
    return stored;
}

/* Those of the model, and the ballast. */
static uint64_t count_records(zmqnet_txn *txn)
{
    return zmqnet_txn_count(txn, &(struct zmqnet_key_range){.to = "s", .to_bytes = 1});
}

/* Compares the other records with STATE_KEY, and returns its value. */
static struct stored check_records(const struct sim_host_log *log, zmqnet_txn *txn,
                                   const char *when)
{
    const struct stored stored = read_stored(txn);
    if (count_records(txn) != stored.records_n)
        SIM_FAIL(TRANSACTION, log->host,
                 "log %u: %s, the store has %" PRIu64 " records instead of %" PRIu64, log->number,
                 when, count_records(txn), stored.records_n);
    sim_model_check_some(txn, stored.state.model, when);
    return stored;
}

static bool is_same_list(const struct sim_state *a, const struct sim_state *b)
{
    return a->length == b->length && a->hash == b->hash;
}

/* ---- execute: it ignores failed writes, because the library has to notice them ---- */

/* The first transaction writes all of it, and so must fit into the WAL of a small disk. */
static uint32_t ballast_bytes(void)
{
    return (uint32_t)sim_min(sim_world.plan->state_bytes, (uint64_t)sim_world.plan->disk_mib << 15);
}

static void write_ballast(zmqnet_txn *txn, uint64_t bytes)
{
    static const uint8_t value[BALLAST_BYTES];
    for (uint32_t i = 0; (uint64_t)i * BALLAST_BYTES < bytes; i++) {
        const uint8_t key[] = {BALLAST_PREFIX, (uint8_t)(i >> 8), (uint8_t)i};
        zmqnet_txn_put(txn, key, sizeof key, value, (size_t)sim_min(sizeof value, bytes));
    }
}

/* No ordinary transaction reaches it. */
static uint64_t size_limit(void)
{
    uint64_t groups_n = sim_is_sharded() ? sim_world.plan->logs : 1;
    return groups_n * (2 * (uint64_t)ballast_bytes() + sim_model_bytes_max() + SPARE_BYTES) +
           sim_world.plan->body_bytes + 2 * (uint64_t)sim_world.plan->growth_bytes +
           (sim_uses_core() ? SIM_WORK_BYTES_MAX + SIM_ROWS_BYTES_MAX : 0);
}

static void exceed_limit(zmqnet_txn *txn)
{
    if (size_limit() <= OUTGROWN_BYTES_MAX && sim_one_in(2))
        write_ballast(txn, size_limit() + (sim_one_in(2) ? 0 : size_limit()));
    else
        sim_model_fail_write(txn);
}

/* Shards share their limit, so a shard cannot know how much of it is free. Nor can a program
 * that uses the core, whose records it does not see. */
static bool may_fill(void)
{
    return sim_world.plan->fills_records && !sim_is_sharded() && !sim_uses_core() &&
           size_limit() <= OUTGROWN_BYTES_MAX;
}

/* Makes the store exactly this large. */
static void fill_to(zmqnet_txn *txn, uint64_t bytes)
{
    uint64_t used_bytes = strlen(PADDING_KEY) + ZN_RECORD_OVERHEAD_BYTES;
    const struct zmqnet_key_range all = {0};
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(txn, &all, &record);)
        used_bytes += record.key_bytes + record.value_bytes + ZN_RECORD_OVERHEAD_BYTES;
    if (used_bytes <= bytes) /* a failed delete may have left more */
        zmqnet_txn_put(txn, PADDING_KEY, strlen(PADDING_KEY), zeros, (size_t)(bytes - used_bytes));
}

/* Does something for which the library must abort the transaction. Returns the code. */
static int provoke_abort(zmqnet_txn *txn, bool was_full, const void **reply, size_t *reply_bytes)
{
    if (sim_one_in(4))
        zmqnet_txn_commit_on_refusal(txn);
    switch (sim_random_below(6)) {
    case 0: *reply_bytes = 0; return ZMQNET_EINVAL;
    case 1: return ZMQNET_EINVAL;
    case 2:
        *reply = zeros;
        *reply_bytes = sizeof zeros;
        return 0;
    default:
        if (may_fill() && !was_full && sim_one_in(2))
            fill_to(txn, size_limit() + 1);
        else
            exceed_limit(txn);
        return 0;
    }
}

/* Makes the entry about as long as the request. Returns how many bytes stay in the store. */
static size_t write_body(zmqnet_txn *txn, const struct zmqnet_request *request,
                         const struct sim_state *state, const struct sim_body *body)
{
    size_t kept_bytes = sim_program_growth(state, body);
    if (kept_bytes < GROWTH_BYTES_MIN) {
        zmqnet_txn_put(txn, BODY_KEY, strlen(BODY_KEY), request->body, request->body_bytes);
        zmqnet_txn_delete(txn, BODY_KEY, strlen(BODY_KEY));
        return 0;
    }
    uint8_t key[1 + sizeof state->length] = {GROWTH_PREFIX};
    memcpy(key + 1, &state->length, sizeof state->length);
    zmqnet_txn_put(txn, key, sizeof key, request->body, kept_bytes);
    return kept_bytes;
}

static struct sim_state append_to_list(zmqnet_txn *txn, const struct zmqnet_request *request,
                                       const struct sim_body *body, struct stored stored)
{
    if (stored.state.length == 0)
        write_ballast(txn, ballast_bytes());
    size_t kept_bytes = write_body(txn, request, &stored.state, body);
    stored.body_id = body->id;
    stored.term = request->term;
    stored.time_us = request->time_us;
    stored.before_hash = stored.state.hash;
    stored.records_n = count_records(txn);
    stored.state = (struct sim_state){
        .length = stored.state.length + 1,
        .hash = (stored.state.hash + body->id + sim_random_below(UINT32_MAX)) * SIM_ODD,
        .index = request->index,
        .version = request->version,
        .model = stored.state.model,
        .grown_bytes = stored.state.grown_bytes + kept_bytes,
    };
    zmqnet_txn_put(txn, STATE_KEY, strlen(STATE_KEY), &stored, sizeof stored);
    return stored.state;
}

static int transact(struct sim_host_log *log, const struct zmqnet_request *request,
                    struct sim_body *body, zmqnet_txn *txn, const void **reply, size_t *reply_bytes)
{
    struct stored stored = check_records(log, txn, "before an execution");
    log->reply = stored.state;
    *reply = &log->reply;
    *reply_bytes = SIM_REPLY_BYTES;
    bool was_full = zmqnet_txn_get(txn, PADDING_KEY, strlen(PADDING_KEY), NULL);
    zmqnet_txn_delete(txn, PADDING_KEY, strlen(PADDING_KEY));
    stored.state.model = sim_model_write(txn, stored.state.model);
    sim_work_add_some(log);
    int code = 0;
    switch (body->has_any_ending ? sim_random_below(16) : UINT32_MAX) {
    case 0: return SIM_REFUSED_CODE;
    case 1: exceed_limit(txn); return SIM_REFUSED_CODE;
    case 2: body->may_be_aborted = true; return provoke_abort(txn, was_full, reply, reply_bytes);
    case 3: {
        uint64_t savepoint = zmqnet_txn_savepoint(txn);
        exceed_limit(txn);
        zmqnet_txn_rollback(txn, savepoint);
        zmqnet_txn_commit_on_refusal(txn);
        body->was_changed = true;
        code = SIM_CHANGED_CODE;
        break;
    }
    default: break;
    }
    if (sim_uses_core())
        sim_rows_write(log, txn);
    log->reply = append_to_list(txn, request, body, stored);
    if (may_fill() && sim_one_in(32))
        fill_to(txn, size_limit());
    return code;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    struct sim_host_log *log = arg;
    sim_program_enter(log, "execute");
    sim_program_check_no_alarm(log, "executes a request");
    sim_program_check_state(log, "executes a request");
    sim_program_check_version(log, request->version);
    sim_rollouts_check_code(log, txn, "executes a command");
    if (log->raft && zmqnet_raft_txn(log->raft))
        SIM_FAIL(CALLBACK, log->host, "can read the records beside its transaction");
    int code;
    if (sim_work_execute(log, request, txn, reply, reply_bytes, &code))
        return code;
    if (zmqnet_txn_enter(txn, "undeclared") != 0)
        SIM_FAIL(CALLBACK, log->host, "is refused a command that it has not declared");
    struct sim_body *body = sim_program_receive(log->host, request->body, request->body_bytes);
    sim_note(SIM_DETAIL, log->host->name, "log %u: executes call %" PRIu64 " as entry %" PRIu64,
             log->number, body->id, request->index);
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    sim_program_work_on(body);

    /* Memory runs out either from the first write on, or only when the library encodes the entries.
     * whitebox/transaction_hooks.c ends the shortage. */
    body->may_be_aborted |= sim_model_is_memory_short();
    bool is_scarce_early = sim_one_in(3);
    sim_memory_set_scarce(is_scarce_early);
    code = transact(log, request, body, txn, reply, reply_bytes);
    if (!is_scarce_early)
        sim_memory_set_scarce(true);
    return code;
}

/* ---- queries and reads ---- */

void sim_transactions_check_reader(const struct sim_host_log *log, zmqnet_txn *txn)
{
    if (!txn)
        SIM_FAIL(CALLBACK, log->host, "log %u: a reader cannot read the records", log->number);
    if (zmqnet_txn_put(txn, NULL, 0, NULL, 0) != ZMQNET_ESTATE ||
        zmqnet_txn_delete(txn, NULL, 0) != ZMQNET_ESTATE ||
        zmqnet_txn_rollback(txn, zmqnet_txn_savepoint(txn)) != ZMQNET_ESTATE)
        SIM_FAIL(TRANSACTION, log->host, "log %u: a reader can write", log->number);
    sim_rollouts_check_code(log, txn, "reads");
    const struct stored stored = check_records(log, txn, "in a read");
    if (!is_same_list(&stored.state, &log->state))
        SIM_FAIL(LINEARIZABLE, log->host, "log %u: a reader sees records that are not applied",
                 log->number);
}

/* A view must not read STATE_KEY, because every append would then wake its watchers. */
static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct sim_host_log *log = arg;
    const struct sim_body *body = sim_program_receive(log->host, asked->body, asked->body_bytes);
    sim_rollouts_check_code(log, asked->txn, "answers a query");
    int code = sim_program_answer(asked, reply, reply_bytes, log);
    if (body->view) {
        sim_history_state(log, &log->state);
        sim_view_check(body->view, asked->txn, log->state.model);
        log->reply = (struct sim_state){.hash = sim_view_answer(body->view, log->state.model)};
    } else {
        sim_transactions_check_reader(log, asked->txn);
    }
    last_query = (struct sim_query_run){log, body->view, log->reply.hash};
    return code;
}

struct sim_query_run sim_transactions_last_query(void) { return last_query; }

/* ---- the status ---- */

/* The status of a sharded log counts the records of all its shards at this replica. */
static bool has_right_status(const struct sim_host_log *at)
{
    uint64_t records_n = at->now.records_n;
    for (unsigned shard = 0; sim_is_sharded() && shard < sim_world.plan->logs; shard++)
        if (at->host->logs[shard].raft)
            records_n += at->host->logs[shard].now.records_n;
    return at->now.reported_records_n == records_n;
}

void sim_transactions_check_status(void)
{
    if (!sim_is_transactional())
        return;
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    SIM_EACH_REPLICA (host) {
        struct sim_wait wait = sim_wait_for(host);
        struct sim_host_log *at = &host->logs[sim_is_sharded() ? sim_world.plan->logs : 0];
        while (sim_host_has_state(host) && !has_right_status(at))
            sim_keep_waiting(&wait, "its status has the wrong number of records");
    }
}

/* ---- what the library does to the store ---- */

static bool before_entry(struct sim_host_log *log, const struct sim_effects *effects,
                         zmqnet_txn *txn)
{
    uint64_t index = effects->entry.index;
    if (!sim_world.plan->apply_in_loop && effects->is_last)
        sim_program_take_time(log);
    sim_program_check_state(log, "applies an entry");
    sim_leadership_applying(log, &effects->entry);
    if (sim_now_us() < log->host->refuses_until_us) {
        log->now.refused_index = index;
        return false;
    }
    /* A staged transaction would replace the spoiled tree when it is published. */
    if (log->spoils_next && effects->is_first && effects->is_last) {
        log->spoils_next = false;
        log->spoils_index = index;
    }
    if (log->spoils_index == index) {
        log->state.spoiled_index = index;
        sim_records_spoil(txn, SPOILED_KEY, index);
    }
    return true;
}

/* The reply to an append ends with the high byte of an index. The other replies in a log with the
 * core are texts, or have another size. */
static bool is_of_append(const struct sim_effects *effects)
{
    return !sim_uses_core() || (effects->reply_bytes == SIM_REPLY_BYTES &&
                                ((const char *)effects->reply)[SIM_REPLY_BYTES - 1] == 0);
}

/* Unlike sim_history_time(), this also sees the entries that are not appends. */
static void check_time(struct sim_host_log *log, const struct sim_effects *effects)
{
    const struct zmqnet_entry *entry = &effects->entry;
    if (entry->log_id == log->now.entry_log_id && entry->time_us < log->now.entry_time_us &&
        !effects->resets_time)
        SIM_FAIL(TIME, log->host, "log %u: the time goes back at entry %" PRIu64, log->number,
                 entry->index);
    log->now.entry_log_id = entry->log_id;
    log->now.entry_time_us = entry->time_us;
    if (effects->resets_time && !sim_is_excused(SIM_CLAUSE_APPLIED_TIME, log->host, sim_now_us()))
        sim_history_reset_time(log, entry);
}

/* As the status counts them, with the records of the core. */
static uint64_t count_all_records(const zmqnet_txn *txn)
{
    return zmqnet_txn_count(&(zmqnet_txn){.tree = txn->tree}, &(struct zmqnet_key_range){0});
}

static void check_unchanged(struct sim_host_log *log, const struct sim_effects *effects)
{
    if (!effects->is_last || effects->code < 0 || !is_of_append(effects))
        return;
    if (effects->code != SIM_REFUSED_CODE)
        SIM_FAIL(TRANSACTION, log->host, "log %u: the writes of entry %" PRIu64 " are missing",
                 log->number, effects->entry.index);
    struct sim_state read = {0};
    memcpy(&read, effects->reply, (size_t)sim_min(effects->reply_bytes, SIM_REPLY_BYTES));
    if (!is_same_list(&read, &log->state))
        SIM_FAIL(TRANSACTION, log->host,
                 "log %u: the refusal in entry %" PRIu64 " was decided on another state",
                 log->number, effects->entry.index);
}

static void check_effects(const struct sim_host_log *log, const struct zmqnet_entry *entry,
                          const struct stored *stored)
{
    if (stored->before_hash != log->state.hash)
        SIM_FAIL(TRANSACTION, log->host,
                 "log %u: applies entry %" PRIu64 " to another state than it was executed on",
                 log->number, entry->index);
    if (entry->index == 0)
        return;
    bool has_token = stored->term == entry->term && log->state.index < stored->state.index &&
                     stored->state.index <= entry->index;
    if (!has_token || stored->time_us != entry->time_us || stored->state.version != entry->version)
        SIM_FAIL(
            TRANSACTION, log->host,
            "log %u: `execute` was told another term, index, time or version than entry %" PRIu64
            " has",
            log->number, entry->index);
}

static void after_entry(struct sim_host_log *log, const struct sim_effects *effects,
                        zmqnet_txn *txn)
{
    const struct zmqnet_entry *entry = &effects->entry;
    const struct stored stored = check_records(log, txn, "after an entry");
    log->now.records_n = count_all_records(txn);
    sim_work_check_records(log, txn);
    sim_rollouts_check_records(log, txn, entry->index, stored.state.length);
    if (effects->is_staged)
        sim_rollouts_note_staged(log);
    check_time(log, effects);
    if (is_same_list(&stored.state, &log->state)) {
        check_unchanged(log, effects);
        return;
    }
    bool is_of_backup = entry->index == 0;
    struct sim_body *body = sim_body_of(stored.body_id);
    sim_note(SIM_DETAIL, log->host->name, "log %u: applies entry %" PRIu64 ", call %" PRIu64,
             log->number, entry->index, body->id);
    check_effects(log, entry, &stored);
    if (!is_of_backup && (!effects->is_last || effects->code < 0))
        SIM_FAIL(TRANSACTION, log->host, "log %u: entry %" PRIu64 " shows uncommitted writes",
                 log->number, entry->index);
    /* A survivor's backup may have an entry that never committed, and whose request ran again. */
    if (body->was_refused && !is_of_backup)
        SIM_FAIL(NEVER, log->host, "applies call %" PRIu64 " after its refusal", body->id);
    sim_history_state(log, &log->state);
    uint64_t spoiled_index = log->state.spoiled_index;
    log->state = stored.state;
    log->state.spoiled_index = spoiled_index;
    log->state.log_id = entry->log_id;
    sim_history_applied(log, &body->append);
    if (is_of_backup)
        return;
    body->entry_id = entry->id;
    body->entry_index = entry->index;
    if (!sim_is_excused(SIM_CLAUSE_APPLIED_TIME, log->host, sim_now_us()))
        sim_history_time(log, entry);
}

static void after_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                       zmqnet_txn *txn)
{
    log->host->now.loaded_us = sim_now_us();
    if (!txn)
        return;
    struct stored stored = check_records(log, txn, "after a load");
    sim_model_check_all(txn, stored.state.model, "after a load");
    read_value(txn, SPOILED_KEY, &stored.state.spoiled_index, sizeof stored.state.spoiled_index);
    log->now.records_n = count_all_records(txn);
    log->now.entry_time_us = 0;
    sim_work_check_records(log, txn);
    sim_rollouts_check_records(log, txn, snapshot->index, stored.state.length);
    sim_program_end_load(log, snapshot, stored.state);
}

const struct sim_record_observer sim_transactions_observer = {
    .before_entry = before_entry,
    .after_entry = after_entry,
    .before_load = sim_program_begin_load,
    .after_load = after_load,
};

/* ---- the options ---- */

struct zmqnet_raft_options sim_transactions_open(struct sim_host_log *log)
{
    struct zmqnet_raft_options options = sim_program_open(log);
    /* At every second host, the operator's wrong program has the right name, but the other kind. */
    bool is_other_kind = log->host->now.is_other_program && log->host->number % 2 == 1;
    if (is_other_kind && sim_is_transactional())
        options.program = SIM_PROGRAM_NAME;
    if (is_other_kind || !sim_is_transactional())
        return options;
    options.apply = NULL;
    options.digest = NULL;
    options.save_begin = NULL;
    options.save = NULL;
    options.load = NULL;
    options.execute = execute;
    options.query = query;
    options.records_bytes_max = size_limit();
    return options;
}
