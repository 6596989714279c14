/* SPDX-License-Identifier: MIT */
#include "sim/transactions.h"

#include <inttypes.h>
#include <string.h>

#include "sim/kernel/memory.h"
#include "sim/leadership.h"
#include "sim/program.h"
#include "sim/verdict.h"

#define STATE_KEY "state"
#define SPOILED_KEY "spoiled" /* only a replica that has diverged has it */
#define BODY_KEY "body"       /* exists only inside a transaction */
#define SMALL_PREFIX 'a'
#define BALLAST_PREFIX 'b'

#define SMALL_KEYS 48
#define SMALL_BYTES_MAX 120
#define BALLAST_BYTES 4000
#define SPARE_BYTES (32u << 10) /* of the size limit, for the small records of one log */
#define OUTGROWN_BYTES_MAX (256u << 10)

/* The value of STATE_KEY. */
struct stored {
    struct sim_state state;
    uint64_t body_id, term, time_us;
    uint64_t before_hash;           /* of the list before this append */
    uint64_t before_sum, after_sum; /* sum_records() */
};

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

static uint64_t mix(uint64_t sum, const void *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        sum = (sum + ((const uint8_t *)data)[i]) * SIM_ODD;
    return sum + bytes;
}

/* Of the keys and values of the small records, and of the number of all others but two. */
static uint64_t sum_records(zmqnet_txn *txn)
{
    const struct zmqnet_key_range small = {.prefix = &(char){SMALL_PREFIX}, .prefix_bytes = 1};
    uint64_t sum = zmqnet_txn_count(txn, &(struct zmqnet_key_range){.to = "s", .to_bytes = 1});
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(txn, &small, &record);)
        sum = mix(mix(sum, record.key, record.key_bytes), record.value, record.value_bytes);
    return sum;
}

static bool is_same_list(const struct sim_state *a, const struct sim_state *b)
{
    return a->length == b->length && a->hash == b->hash;
}

/* ---- execute: no result of a write is checked, because the library has to notice failures ---- */

static void write_at_random(zmqnet_txn *txn)
{
    uint8_t value[SMALL_BYTES_MAX];
    for (uint32_t n = sim_random_below(sim_one_in(8) ? 24 : 3); n > 0; n--) {
        const uint8_t key[] = {SMALL_PREFIX, (uint8_t)sim_random_below(SMALL_KEYS)};
        memset(value, (int)sim_random_below(256), sizeof value);
        if (sim_one_in(3))
            zmqnet_txn_delete(txn, key, sizeof key);
        else
            zmqnet_txn_put(txn, key, sizeof key, value, sim_random_below(sizeof value));
    }
}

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
    return groups_n * (2 * (uint64_t)ballast_bytes() + SPARE_BYTES) + sim_world.plan->body_bytes;
}

static void exceed_limit(zmqnet_txn *txn)
{
    static const char long_key[ZMQNET_RECORD_KEY_MAX + 1];
    if (size_limit() <= OUTGROWN_BYTES_MAX && sim_one_in(2))
        write_ballast(txn, size_limit() + (sim_one_in(2) ? 0 : size_limit()));
    else
        zmqnet_txn_put(txn, long_key, sizeof long_key, NULL, 0);
}

static struct sim_state append_to_list(zmqnet_txn *txn, const struct zmqnet_request *request,
                                       const struct sim_body *body, struct stored stored)
{
    if (stored.state.length == 0)
        write_ballast(txn, ballast_bytes());
    /* So that the entry is about as long as the request, without a store that grows. */
    zmqnet_txn_put(txn, BODY_KEY, strlen(BODY_KEY), request->body, request->body_bytes);
    zmqnet_txn_delete(txn, BODY_KEY, strlen(BODY_KEY));
    stored.body_id = body->id;
    stored.term = request->term;
    stored.time_us = request->time_us;
    stored.before_hash = stored.state.hash;
    stored.after_sum = sum_records(txn);
    stored.state = (struct sim_state){
        .length = stored.state.length + 1,
        .hash = (stored.state.hash + body->id + sim_random_below(UINT32_MAX)) * SIM_ODD,
        .index = request->index,
        .version = request->version,
    };
    zmqnet_txn_put(txn, STATE_KEY, strlen(STATE_KEY), &stored, sizeof stored);
    return stored.state;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    struct sim_host_log *log = arg;
    sim_program_enter(log, "execute");
    sim_program_check_state(log, "executes a request");
    sim_program_check_version(log, request->version);
    if (log->raft && zmqnet_raft_txn(log->raft))
        SIM_FAIL(CALLBACK, log->host, "can read the records beside its transaction");
    struct sim_body *body = sim_program_receive(log->host, request->body, request->body_bytes);
    sim_note(SIM_DETAIL, log->host->name, "log %u: executes call %" PRIu64 " as entry %" PRIu64,
             log->number, body->id, request->index);
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    sim_program_work_on(body);

    struct stored stored = read_stored(txn);
    stored.before_sum = sum_records(txn);
    log->reply = stored.state;
    *reply = &log->reply;
    *reply_bytes = SIM_REPLY_BYTES;
    body->may_be_aborted |= sim_machine_has(log->host->machine, SIM_FAULT_NO_MEMORY);
    write_at_random(txn);
    int code = 0;
    switch (body->has_any_ending ? sim_random_below(16) : UINT32_MAX) {
    case 0:
    case 1: return SIM_REFUSED_CODE;
    case 2:
        body->may_be_aborted = true;
        exceed_limit(txn);
        return 0;
    case 3: {
        uint64_t savepoint = zmqnet_txn_savepoint(txn);
        write_at_random(txn);
        if (sim_one_in(2))
            exceed_limit(txn);
        zmqnet_txn_rollback(txn, savepoint);
        zmqnet_txn_commit_on_refusal(txn);
        body->was_changed = true;
        code = SIM_CHANGED_CODE;
        break;
    }
    default: break;
    }
    log->reply = append_to_list(txn, request, body, stored);
    return code;
}

/* The answer comes from the store as well, so that a blocking query depends on that record. */
static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct sim_host_log *log = arg;
    const struct stored stored = read_stored(asked->txn);
    if (!is_same_list(&stored.state, &log->state))
        SIM_FAIL(LINEARIZABLE, log->host, "log %u: a query sees records that are not applied",
                 log->number);
    return sim_program_answer(asked, reply, reply_bytes, log);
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

static void check_unchanged(struct sim_host_log *log, const struct sim_effects *effects,
                            zmqnet_txn *txn)
{
    if (sum_records(txn) != log->now.records_sum)
        SIM_FAIL(TRANSACTION, log->host, "log %u: entry %" PRIu64 " shows a part of a transaction",
                 log->number, effects->entry.index);
    if (!effects->is_last || effects->code < 0)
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
                          const struct stored *stored, zmqnet_txn *txn)
{
    if (stored->before_hash != log->state.hash || stored->before_sum != log->now.records_sum)
        SIM_FAIL(TRANSACTION, log->host,
                 "log %u: applies entry %" PRIu64 " to another state than it was executed on",
                 log->number, entry->index);
    if (stored->after_sum != sum_records(txn))
        SIM_FAIL(TRANSACTION, log->host,
                 "log %u: entry %" PRIu64 " has other effects than its execution had", log->number,
                 entry->index);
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
    const struct stored stored = read_stored(txn);
    if (is_same_list(&stored.state, &log->state)) {
        check_unchanged(log, effects, txn);
        return;
    }
    bool is_of_backup = entry->index == 0;
    struct sim_body *body = sim_body_of(stored.body_id);
    sim_note(SIM_DETAIL, log->host->name, "log %u: applies entry %" PRIu64 ", call %" PRIu64,
             log->number, entry->index, body->id);
    check_effects(log, entry, &stored, txn);
    /* A survivor's backup may have an entry that never committed, and whose request ran again. */
    if (body->was_refused && !is_of_backup)
        SIM_FAIL(NEVER, log->host, "applies call %" PRIu64 " after its refusal", body->id);
    sim_history_state(log, &log->state);
    uint64_t spoiled_index = log->state.spoiled_index;
    log->state = stored.state;
    log->state.spoiled_index = spoiled_index;
    log->state.log_id = entry->log_id;
    log->now.records_sum = stored.after_sum;
    sim_history_applied(log, &body->append);
    if (is_of_backup)
        return;
    body->entry_id = entry->id;
    body->entry_index = entry->index;
    if (!log->host->has_old_log)
        sim_history_time(log, entry);
}

static void after_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                       zmqnet_txn *txn)
{
    log->host->now.loaded_us = sim_now_us();
    if (!txn)
        return;
    struct stored stored = read_stored(txn);
    if (stored.after_sum != sum_records(txn))
        SIM_FAIL(TRANSACTION, log->host, "log %u: loads a part of a transaction", log->number);
    read_value(txn, SPOILED_KEY, &stored.state.spoiled_index, sizeof stored.state.spoiled_index);
    log->now.records_sum = stored.after_sum;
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
