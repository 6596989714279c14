/* SPDX-License-Identifier: MIT */
#include "sim/work/keys.h"

#include <inttypes.h>
#include <stdio.h>

#include "records/limits.h"
#include "service/core/steps.h"
#include "sim/kernel/memory.h"
#include "sim/releases.h"
#include "sim/verdict.h"

/* Ordinary calls share these keys. The last one contains the id of another service's task. */
static constexpr unsigned KEYS = 7;
static constexpr unsigned FOREIGN_SLOT = KEYS - 1;
static const struct zn_function FOREIGN_TASK = {.attempts = 1, .timeout_us = ZN_SECOND};
static constexpr uint64_t FOREIGN_PERIOD_US = ZN_SECOND + SIM_BACKOFF_MAX_US;

struct name {
    char text[64];
};

/* The first call with a key. It is the value of a record SIM_KEY. */
struct first_call {
    uint64_t reply;
    int32_t code;
    uint16_t number, version; /* of its ticket, and of the release that has run it */
};

/* The present execution at a replica. The slices point into the replaced records, which stay until
 * the transaction has ended. */
static struct keys {
    struct zn_key_outcome *outcomes; /* before the execution */
    size_t outcomes_n, outcomes_capacity;
    struct zn_key_hold *holds;
    size_t holds_n, holds_capacity;
    uint64_t shortened_us;

    struct call {
        struct name key; /* empty if the execution has used none */
        unsigned slot;   /* KEYS for the call of a task */
        bool has_run;
        struct first_call first; /* itself if it has run */
    } call;
} replicas[SIM_REPLICAS_MAX][SIM_PLAIN_LOGS_MAX];

static struct keys *keys_of(const struct sim_execution *x)
{
    return &replicas[x->log->host->number][x->log->number];
}

static struct name name_of(unsigned slot)
{
    if (slot != FOREIGN_SLOT)
        return (struct name){{(char)('a' + slot)}};
    struct name name = {"00000000-0000-4000-8000-000000000000"};
    const struct zn_core_limits limits = {.backoff_max_us = SIM_BACKOFF_MAX_US};
    zn_task_id_mark(name.text, &limits, &FOREIGN_TASK);
    return name;
}

static bool find(zmqnet_txn *txn, struct zn_slice key, struct zn_key_outcome *outcome)
{
    const struct zn_store store = sim_work_store(txn);
    return zn_keys_find(&store, key, outcome);
}

static uint64_t shortened_us(const struct sim_execution *x)
{
    const struct zn_store store = sim_work_store(x->txn);
    return zn_keys_lifetimes(&(struct zn_key_table){&store, &ZN_CORE_LIMITS, x->request.time_us})
        .shortened_us;
}

/* Finds the record of this kind after *record. */
static bool next(const struct zn_store *store, enum zn_record_kind kind,
                 struct zmqnet_record *record)
{
    struct zn_store_key prefix;
    zn_store_key(store, &prefix, kind);
    const struct zmqnet_key_range range = zn_store_range(&prefix);
    return zn_store_next(store, &range, record);
}

void sim_keys_begin(const struct sim_execution *x)
{
    struct keys *keys = keys_of(x);
    const struct zn_store store = sim_work_store(x->txn);
    keys->outcomes_n = keys->holds_n = 0;
    keys->shortened_us = shortened_us(x);
    keys->call = (struct call){};
    for (struct zmqnet_record record = {}; next(&store, ZN_RECORD_OUTCOME, &record);) {
        keys->outcomes = sim_grow(keys->outcomes, &keys->outcomes_capacity, keys->outcomes_n + 1,
                                  sizeof *keys->outcomes);
        if (!zn_keys_parse(&keys->outcomes[keys->outcomes_n++], zn_store_key_of(&store, &record),
                           zn_store_value_of(&record)))
            SIM_WORK_FAIL(x->log, "the record of a key is garbled");
    }
    struct zn_key_hold hold;
    for (struct zmqnet_record record = {};
         zn_hold_next(&store, (struct zn_slice){}, &record, &hold);) {
        keys->holds =
            sim_grow(keys->holds, &keys->holds_capacity, keys->holds_n + 1, sizeof *keys->holds);
        keys->holds[keys->holds_n++] = hold;
    }
}

/* ---- lifetimes ---- */

/* Returns the last time at which the key is valid without a hold. */
static uint64_t end_us(const struct sim_execution *x, const struct zn_key_outcome *outcome)
{
    const uint64_t shortened_us = keys_of(x)->shortened_us;
    return outcome->time_us + (shortened_us != 0 ? shortened_us : SIM_KEY_LIFETIME_US);
}

static bool is_in_force(struct sim_execution *x, const struct zn_key_hold *hold)
{
    return hold->until_us != 0 ? hold->until_us >= x->request.time_us
                               : sim_items_find(&x->actual, hold->task) != nullptr;
}

static bool is_held(struct sim_execution *x, struct zn_slice key)
{
    const struct keys *keys = keys_of(x);
    for (size_t i = 0; i < keys->holds_n; i++)
        if (zn_slice_equals(keys->holds[i].key, key) && is_in_force(x, &keys->holds[i]))
            return true;
    SIM_EACH_ITEM (item, &x->actual)
        if (sim_function_is_task(item->function) &&
            memmem(key.at, key.n, item->id, strlen(item->id)))
            return true;
    return false;
}

static bool must_be_kept(struct sim_execution *x, const struct zn_key_outcome *outcome)
{
    return end_us(x, outcome) >= x->request.time_us || is_held(x, outcome->key);
}

/* ---- the share ---- */

/* Measures the records, instead of trusting the core's total. Tasks may use an eighth more. */
static bool has_room(const struct sim_execution *x)
{
    const struct zn_store store = sim_work_store(x->txn);
    uint64_t bytes = 0;
    for (const char *kind = "ehk"; *kind; kind++)
        for (struct zmqnet_record record = {}; next(&store, (enum zn_record_kind)(*kind), &record);)
            bytes += record.key_bytes + record.value_bytes + ZN_RECORD_OVERHEAD_BYTES;
    uint64_t share_bytes = x->txn->share->quota->bytes_max / 2;
    if (sim_world.plan->keys_max != 0)
        share_bytes = sim_min(share_bytes, sim_world.plan->keys_max * SIM_KEY_BYTES);
    const bool is_of_task = x->request.authority == ZMQNET_AUTHORITY_TASK;
    return bytes < share_bytes + (is_of_task ? share_bytes / 8 : 0);
}

/* ---- the commands ---- */

struct sim_ticket sim_keys_draw_call(const struct sim_host_log *log)
{
    const unsigned slot = sim_random_below(sim_world.plan->task_keys ? KEYS : FOREIGN_SLOT);
    return sim_ticket_of(log, SIM_TICKET_OF_KEY, slot, sim_one_in(8));
}

/* Returns whether the call runs. A ticket's version is no part of the call. */
static bool use_key(const struct sim_execution *x, struct name key, unsigned slot)
{
    struct zmqnet_request request = x->request;
    request.body_bytes = offsetof(struct sim_ticket, version);
    const bool runs = !zmqnet_txn_is_repeat(x->txn, &request, key.text, strlen(key.text));
    if (x->txn->error != 0)
        return false;
    keys_of(x)->call = (struct call){key, slot, runs, {}};
    if (runs && !has_room(x))
        SIM_WORK_FAIL(x->log, "accepts a key, although there is no room");
    return runs;
}

int sim_keys_call(struct sim_execution *x, int code, const void **reply, size_t *reply_bytes)
{
    const struct sim_ticket *ticket = x->request.body;
    const int refusal =
        zmqnet_txn_enter_versioned(x->txn, "keyed", ticket->version, sim_since_of(ticket->version));
    if (refusal != 0)
        return refusal;
    sim_ticket_check_version(x->log, ticket);
    if (!use_key(x, name_of(ticket->slot), ticket->slot))
        return 0;
    struct first_call *first = &keys_of(x)->call.first;
    *first = (struct first_call){
        .reply = (uint64_t)sim_random_below(UINT32_MAX) + 1,
        .code = code,
        .number = (uint16_t)sim_ticket_number(ticket),
        .version = (uint16_t)sim_release_at(x->log)->version,
    };
    sim_work_record_put(x->txn, SIM_LAST_REPLY, 0, &first->reply, sizeof first->reply);
    *reply = &first->reply;
    *reply_bytes = sizeof first->reply;
    return code;
}

/* Half of the tasks derive their key from their id. The core can attribute the other keys only to
 * a task that is running. */
int sim_keys_call_of_task(struct sim_execution *x)
{
    const struct sim_ticket *ticket = x->request.body;
    const bool has_id = sim_ticket_number(ticket) % 2 == 0;
    struct sim_booking task;
    if (!sim_booking_get(x->txn, ticket->slot, &task) || task.number != sim_ticket_number(ticket) ||
        (!has_id && x->before.at[ticket->slot].state != ZN_ITEM_RUNNING))
        return 0;
    struct name key;
    snprintf(key.text, sizeof key.text, "%s:%u", has_id ? task.id : "", task.number);
    if (!use_key(x, key, KEYS))
        return 0;
    if (task.has_used_key)
        SIM_WORK_FAIL(x->log, "task %u runs its command twice, in spite of its key", task.number);
    task.has_used_key = true;
    sim_booking_put(x->txn, ticket->slot, &task);
    return 0;
}

/* ---- the model of a call ---- */

static bool is_key_of_call(const struct sim_execution *x, struct zn_slice key)
{
    return zn_slice_is(key, keys_of(x)->call.key.text);
}

/* A failure must run again, and so must a call that needs another release. */
static bool is_stored(int code)
{
    return 0 <= code && code < ZMQNET_CODE_FAILED && code != ZMQNET_CODE_NOT_YET;
}

/* The lifetime of a key starts again at each use by a task. */
static void check_use_by_task(const struct sim_execution *x, const struct zn_key_outcome *outcome)
{
    const struct call *call = &keys_of(x)->call;
    const struct zn_store store = sim_work_store(x->txn);
    struct zn_key_hold hold;
    if (call->slot >= FOREIGN_SLOT && outcome->time_us < x->request.time_us)
        SIM_WORK_FAIL(x->log, "a task uses the key %s, but does not renew it", call->key.text);
    if (call->slot == FOREIGN_SLOT && (!zn_hold_find(&store, outcome->key, outcome->key, &hold) ||
                                       hold.until_us < x->request.time_us + FOREIGN_PERIOD_US))
        SIM_WORK_FAIL(x->log, "the key of another service's task does not outlast its retries");
}

static void check_first_call(const struct sim_execution *x)
{
    const struct call *call = &keys_of(x)->call;
    const struct zn_slice reply = {(const char *)&call->first.reply,
                                   call->slot < KEYS ? sizeof call->first.reply : 0};
    struct zn_key_outcome outcome;
    if (!find(x->txn, zn_slice_of(call->key.text), &outcome) ||
        outcome.time_us != x->request.time_us || x->code != call->first.code ||
        outcome.code != x->code || !zn_slice_equals(outcome.reply, reply) ||
        !zn_slice_equals(x->reply, reply))
        SIM_WORK_FAIL(x->log, "the key %s does not get the outcome of its call", call->key.text);
    check_use_by_task(x, &outcome);
    if (call->slot == KEYS)
        return;
    uint64_t written;
    sim_work_record_get(x->txn, SIM_LAST_REPLY, 0, &written, sizeof written);
    if ((written == call->first.reply) != (x->code == 0 || x->command.commits_on_refusal))
        SIM_WORK_FAIL(x->log, "a call with a key returns %d, but its writes %s", x->code,
                      written == call->first.reply ? "commit" : "are lost");
    sim_work_record_put(x->txn, SIM_KEY, call->slot, &call->first, sizeof call->first);
}

static void check_repeat(const struct sim_execution *x)
{
    const struct call *call = &keys_of(x)->call;
    struct first_call first = {};
    struct zn_slice reply = {};
    if (call->slot < KEYS) {
        sim_work_record_get(x->txn, SIM_KEY, call->slot, &first, sizeof first);
        reply = (struct zn_slice){(const char *)&first.reply, sizeof first.reply};
        if (first.code == 0 && first.version < sim_since_of(sim_release_at(x->log)->version))
            first.code = ZMQNET_CODE_RESULT_GONE;
        else if (first.number != sim_ticket_number(x->request.body))
            first.code = ZMQNET_CODE_KEY_REUSED;
    }
    ZN_SOMETIMES(first.code == ZMQNET_CODE_RESULT_GONE,
                 "the result of an idempotency key is from before a migration");
    const bool needs_reply =
        first.code != ZMQNET_CODE_KEY_REUSED && first.code != ZMQNET_CODE_RESULT_GONE;
    if (x->code != first.code || (needs_reply && !zn_slice_equals(x->reply, reply)))
        SIM_WORK_FAIL(x->log, "a repeat gets another outcome than the first call");
    struct zn_key_outcome outcome;
    if (find(x->txn, zn_slice_of(call->key.text), &outcome))
        check_use_by_task(x, &outcome);
}

static void check_call(struct sim_execution *x)
{
    const struct keys *keys = keys_of(x);
    const struct zn_key_outcome *old = nullptr;
    for (size_t i = 0; i < keys->outcomes_n; i++)
        if (is_key_of_call(x, keys->outcomes[i].key))
            old = &keys->outcomes[i];
    const bool is_repeat = old && must_be_kept(x, old);
    ZN_SOMETIMES(old && !is_repeat, "an idempotency key is used again after it has expired");
    if (is_repeat && keys->call.has_run)
        SIM_WORK_FAIL(x->log, "the key %s has lost its outcome", keys->call.key.text);
    if (is_repeat)
        check_repeat(x);
    else if (keys->call.has_run && is_stored(keys->call.first.code))
        check_first_call(x);
    else if (keys->call.has_run)
        SIM_WORK_FAIL(x->log, "a call with a key commits, although it has failed");
    else if (x->code != ZMQNET_CODE_KEYS_FULL)
        SIM_WORK_FAIL(x->log, "a key is new or has expired, but has an outcome");
    else if (has_room(x))
        SIM_WORK_FAIL(x->log, "refuses a key, although there is room");
}

/* ---- the model of the other keys ---- */

/* Returns the time by which the scheduler will dispatch again, or 0 if the execution has no say. */
static uint64_t next_dispatch_us(const struct sim_execution *x)
{
    struct zn_slice step = {x->request.body, x->request.body_bytes};
    struct zn_slice reply = x->reply;
    struct zn_step_head head;
    uint64_t next_us = 0;
    if (x->request.authority == ZMQNET_AUTHORITY_TIMER && zn_step_take_head(&step, &head) &&
        head.kind == ZN_STEP_DISPATCH)
        zn_slice_take_words(&reply, &next_us, 1);
    return next_us;
}

/* Returns whether the key is still stored. */
static bool check_old_key(struct sim_execution *x, const struct zn_key_outcome *old)
{
    const struct call *call = &keys_of(x)->call;
    const uint64_t now_us = x->request.time_us;
    struct zn_key_outcome outcome;
    if (!find(x->txn, old->key, &outcome)) {
        if (must_be_kept(x, old))
            SIM_WORK_FAIL(x->log, "deletes the key %.*s, which %s", ZN_SLICE_SHOWN(old->key),
                          is_held(x, old->key) ? "a task holds" : "has not expired");
        for (unsigned slot = 0; slot < KEYS; slot++)
            if (zn_slice_is(old->key, name_of(slot).text))
                sim_work_record_put(x->txn, SIM_KEY, slot, nullptr, 0);
        return false;
    }
    const bool may_renew = old->time_us > now_us ||
                           (end_us(x, old) < now_us && is_held(x, old->key)) ||
                           (is_key_of_call(x, old->key) && call->slot >= FOREIGN_SLOT);
    if (outcome.code != old->code || outcome.version != old->version ||
        !zn_slice_equals(outcome.reply, old->reply) ||
        (outcome.time_us != old->time_us && !(may_renew && outcome.time_us == now_us)))
        SIM_WORK_FAIL(x->log, "changes the key %.*s", ZN_SLICE_SHOWN(old->key));
    if (x->code == ZMQNET_CODE_KEYS_FULL && !must_be_kept(x, &outcome))
        SIM_WORK_FAIL(x->log, "has no room, but keeps the expired key %.*s",
                      ZN_SLICE_SHOWN(old->key));
    const uint64_t tend_us =
        outcome.time_us > now_us ? now_us : sim_max(end_us(x, &outcome), now_us) + SIM_KEY_SWEEP_US;
    if (next_dispatch_us(x) > tend_us)
        SIM_WORK_FAIL(x->log, "a dispatch overlooks the key %.*s", ZN_SLICE_SHOWN(old->key));
    return true;
}

/* After the time has gone back, a hold shrinks to one period of retries. */
static void check_old_hold(struct sim_execution *x, const struct zn_key_hold *old)
{
    const struct zn_store store = sim_work_store(x->txn);
    struct zn_key_hold hold;
    if (is_in_force(x, old) &&
        (!zn_hold_find(&store, old->key, old->task, &hold) ||
         hold.until_us < sim_min(old->until_us, x->request.time_us + FOREIGN_PERIOD_US)))
        SIM_WORK_FAIL(x->log, "ends the hold of %.*s on the key %.*s", ZN_SLICE_SHOWN(old->task),
                      ZN_SLICE_SHOWN(old->key));
}

static void check_lifetime(const struct sim_execution *x)
{
    const struct zn_slice body = {x->request.body, x->request.body_bytes};
    uint64_t expected_us = keys_of(x)->shortened_us;
    if (zn_slice_is(body, SIM_SHORTEN_KEYS))
        expected_us = ZN_SECOND;
    else if (zn_slice_is(body, SIM_RESTORE_KEYS))
        expected_us = 0;
    if (shortened_us(x) != expected_us)
        SIM_WORK_FAIL(x->log, "limits the lifetime of keys to %" PRIu64 " us, not to %" PRIu64,
                      shortened_us(x), expected_us);
}

void sim_keys_check(struct sim_execution *x)
{
    const struct keys *keys = keys_of(x);
    const struct zn_store store = sim_work_store(x->txn);
    if (keys->call.key.text[0] != '\0')
        check_call(x);
    uint64_t keys_n = keys->call.has_run;
    for (size_t i = 0; i < keys->outcomes_n; i++)
        if (!keys->call.has_run || !is_key_of_call(x, keys->outcomes[i].key))
            keys_n += check_old_key(x, &keys->outcomes[i]);
    for (size_t i = 0; i < keys->holds_n; i++)
        check_old_hold(x, &keys->holds[i]);
    if (zn_store_count_kind(&store, ZN_RECORD_OUTCOME) != keys_n ||
        zn_store_count_kind(&store, ZN_RECORD_OUTCOME_BY_TIME) != keys_n)
        SIM_WORK_FAIL(x->log, "must have %" PRIu64 " keys, and as many entries in their index",
                      keys_n);
    if (keys_n == 0 && zn_store_count_kind(&store, ZN_RECORD_HOLD) > 0)
        SIM_WORK_FAIL(x->log, "keeps the hold of a deleted key");
    check_lifetime(x);
}

void sim_keys_check_records(const struct sim_host_log *log, zmqnet_txn *txn)
{
    for (unsigned slot = 0; slot < KEYS; slot++) {
        const struct name key = name_of(slot);
        struct first_call first;
        struct zn_key_outcome outcome;
        const bool is_known = sim_work_record_get(txn, SIM_KEY, slot, &first, sizeof first);
        if (find(txn, zn_slice_of(key.text), &outcome) != is_known)
            SIM_WORK_FAIL(log, "%s the key %s", is_known ? "has lost" : "has revived", key.text);
    }
}
