/* SPDX-License-Identifier: MIT */
#include "service/core/core.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/le64.h"
#include "base/simulation.h"
#include "service/core/requests.h"
#include "service/core/steps.h"

#define MALFORMED 400
#define KEY_REUSED_TEXT "this key was used for another command or other arguments"
#define RESULT_GONE_TEXT                                                                           \
    "the call with this key was already applied, but its result is unavailable, because the "      \
    "command has changed since then"
#define KEYS_FULL_TEXT                                                                             \
    "the call was not run, because the service has no room for another idempotency key. "          \
    "Try again later. If this lasts, the health report names a lifetime of keys that would fit"
#define SCHEMA_QUERY "{\"schema\""
#define CHAIN_TEXT "it has set its next timer, and has then refused: "

int zn_core_open(struct zn_core *core, const struct zmqnet_function *functions, size_t functions_n,
                 struct zmqnet_diag *diag)
{
    *core = (struct zn_core){0};
    return zn_release_open(&core->release, functions, functions_n, diag);
}

void zn_core_close(struct zn_core *core)
{
    zn_release_close(&core->release);
    zn_bytes_free(&core->scratch.bytes);
    zn_bytes_free(&core->reply.bytes);
    zn_bytes_free(&core->converted.bytes);
}

struct zn_store zn_core_store(struct zn_core *core, zmqnet_txn *txn)
{
    return (struct zn_store){txn, !core->release.is_of_package, &core->scratch};
}

/* ---- what the program calls ---- */

/* Returns NULL unless the transaction belongs to a command of a service that uses the core. A
 * failed write keeps a command from committing without the work that it has asked for. */
static struct zn_core *writing_core(zmqnet_txn *txn)
{
    if (txn->may_write && !txn->core && txn->error == 0)
        zn_txn_fail(txn, ZMQNET_ESTATE,
                    "timers, tasks and idempotency keys need the service core. Set the option "
                    "`core` of zmqnet_service_open()");
    return txn->may_write && txn->error == 0 ? txn->core : NULL;
}

static int write_error(const zmqnet_txn *txn)
{
    return txn->may_write ? txn->error : ZMQNET_ESTATE;
}

/* A UUID of version 4. A counter would start again from its old value after a restore. */
static void make_id(struct zn_core *core, char id[ZMQNET_TASK_ID_BYTES])
{
    unsigned char input[16], bits[crypto_shorthash_siphashx24_BYTES];
    zn_le64_put(input, ++core->ids_n);
    zn_le64_put(input + 8, core->call.work.now_us);
    crypto_shorthash_siphashx24(bits, input, sizeof input, core->secret);
    bits[6] = (bits[6] & 0x0f) | 0x40;
    bits[8] = (bits[8] & 0x3f) | 0x80;
    for (size_t i = 0; i < sizeof bits; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *id++ = '-';
        *id++ = "0123456789abcdef"[bits[i] >> 4];
        *id++ = "0123456789abcdef"[bits[i] & 0x0f];
    }
    *id = '\0';
}

static bool check_key(zmqnet_txn *txn, struct zn_slice key, const char *noun)
{
    if (key.n > 0 && key.n <= ZN_WORK_KEY_MAX)
        return true;
    zn_txn_fail(txn, ZMQNET_EINVAL, "%s has %zu bytes, but it must have 1 to %d bytes", noun, key.n,
                ZN_WORK_KEY_MAX);
    return false;
}

static struct zn_slice timer_id(char id[ZN_ITEM_ID_MAX], struct zn_slice key)
{
    char *end = stpcpy(id, ZN_TIMER_ID_PREFIX);
    memcpy(end, key.at, key.n);
    return (struct zn_slice){id, (size_t)(end - id) + key.n};
}

/* A migration may name a function of an earlier release, which a later migration then converts. */
bool zn_core_check_work(zmqnet_txn *txn, enum zn_work_kind kind, const char *function,
                        size_t body_bytes)
{
    const char *noun = zn_work_kind_noun(kind);
    const char *name = function ? function : "";
    if (txn->draft ? !zn_function_is_name(name)
                   : !zn_release_find_runnable(&txn->core->release, kind, zn_slice_of(name)))
        zn_txn_fail(txn, ZMQNET_EINVAL, "a %s names \"%.80s\", which is not a declared %s", noun,
                    name, kind == ZN_WORK_TASK ? noun : "command");
    else if (body_bytes > ZN_WORK_BODY_MAX)
        zn_txn_fail(txn, ZMQNET_ETOOBIG,
                    "the %s %.80s has %zu bytes of arguments, but the limit is 256 KiB. "
                    "Store the data in a table, and pass its key",
                    noun, name, body_bytes);
    return txn->error == 0;
}

/* The item needs its id, kind, times and body. */
static int add_item(struct zn_core *core, const char *name, struct zn_item *item)
{
    struct zn_core_call *call = &core->call;
    zmqnet_txn *txn = call->work.store.txn;
    const char *noun = zn_work_kind_noun(item->kind);
    if (!zn_core_check_work(txn, item->kind, name, item->body.n))
        return txn->error;
    item->function = zn_slice_of(name);
    item->state = ZN_ITEM_PENDING;
    if (item->due_us > ZN_WORK_TIME_MAX_US)
        return zn_txn_fail(txn, ZMQNET_EINVAL, "the %s %.80s must be due before the year 2255",
                           noun, name);
    call->continues_chain |= call->authority == ZMQNET_AUTHORITY_TIMER && call->function &&
                             zn_slice_is(item->function, call->function->name);
    zn_work_begin(&call->work);
    zn_work_add(&call->work, item);
    zn_work_end(&call->work);
    return txn->error;
}

int zmqnet_timer_set(zmqnet_txn *txn, const struct zmqnet_timer *timer)
{
    struct zn_core *core = writing_core(txn);
    const struct zn_slice key = {timer->key, timer->key_bytes};
    if (!core || (timer->key && !check_key(txn, key, "the key of a timer")))
        return write_error(txn);
    char id[ZN_ITEM_ID_MAX];
    if (!timer->key)
        make_id(core, id);
    bool is_too_far = timer->delay_us > ZN_WORK_TIME_MAX_US;
    struct zn_item item = {
        .id = timer->key ? timer_id(id, key) : zn_slice_of(id),
        .kind = ZN_WORK_TIMER,
        .due_us = is_too_far ? UINT64_MAX : core->call.work.now_us + timer->delay_us,
        .body = {timer->body, timer->body_bytes},
    };
    if (timer->time_us != 0)
        item.due_us = item.planned_us = timer->time_us;
    return add_item(core, timer->command, &item);
}

bool zmqnet_timer_cancel(zmqnet_txn *txn, const void *key, size_t key_bytes)
{
    struct zn_core *core = writing_core(txn);
    const struct zn_slice given = {key, key_bytes};
    char id[ZN_ITEM_ID_MAX];
    struct zn_item item;
    if (!core || !check_key(txn, given, "the key of a timer") ||
        !zn_item_find(&core->call.work.store, timer_id(id, given), &item))
        return false;
    zn_item_delete(&core->call.work.store, &item);
    return true;
}

int zmqnet_task_enqueue(zmqnet_txn *txn, const char *task, const void *body, size_t body_bytes,
                        char id[ZMQNET_TASK_ID_BYTES])
{
    struct zn_core *core = writing_core(txn);
    char unread[ZMQNET_TASK_ID_BYTES];
    if (!id)
        id = unread;
    id[0] = '\0';
    if (!core)
        return write_error(txn);
    make_id(core, id);
    zn_task_id_mark(
        id, &core->release.limits,
        zn_release_find_runnable(&core->release, ZN_WORK_TASK, zn_slice_of(task ? task : "")));
    struct zn_item item = {
        .id = zn_slice_of(id),
        .kind = ZN_WORK_TASK,
        .due_us = core->call.work.now_us,
        .body = {body, body_bytes},
    };
    return add_item(core, task, &item);
}

static int enter(struct zn_core *core, const char *name, uint32_t version, uint32_t since)
{
    struct zn_function *function = zn_release_find(&core->release, zn_slice_of(name));
    if (!function || function->kind == ZMQNET_FUNCTION_TASK)
        return 0;
    const zmqnet_txn *txn = core->call.work.store.txn;
    if (core->call.authority != ZMQNET_AUTHORITY_TIMER)
        core->call.function = function;
    if (core->call.authority != ZMQNET_AUTHORITY_TIMER && !txn->draft)
        zn_running_begin(core->running, txn->may_write ? ZN_RUNNING_COMMAND : ZN_RUNNING_QUERY,
                         function->name);
    bool is_ordinary = core->call.authority == ZMQNET_AUTHORITY_ORDINARY;
    /* Only the packages have an option that opens a periodic command to clients. */
    bool is_internal =
        function->is_internal || (function->is_periodic && !core->release.is_of_package);
    if (is_internal && is_ordinary)
        return ZMQNET_CODE_INTERNAL;
    bool is_older = function->since > 1 && version < function->since;
    bool is_newer = since > core->release.options.version;
    bool is_misread = (is_older || is_newer) && core->call.authority != ZMQNET_AUTHORITY_TIMER;
    ZN_SOMETIMES(is_misread, "a call is refused because its function has changed");
    return is_misread ? ZMQNET_CODE_NOT_YET : 0;
}

int zmqnet_txn_enter_versioned(zmqnet_txn *txn, const char *name, uint32_t version, uint32_t since)
{
    struct zn_core *core = txn->core;
    if (!core)
        return 0;
    const int refusal = enter(core, name, version, since);
    core->call.has_entered = true;
    if (refusal != 0)
        core->call.refusal = refusal;
    return refusal;
}

int zmqnet_txn_enter(zmqnet_txn *txn, const char *name)
{
    return zmqnet_txn_enter_versioned(txn, name, 0, 0);
}

static struct zn_key_user key_user(const struct zn_core *core)
{
    return (struct zn_key_user){{core->task, core->call.task_bytes},
                                core->call.authority == ZMQNET_AUTHORITY_TASK};
}

bool zn_core_is_repeat(zmqnet_txn *txn, struct zn_slice key, struct zn_slice task,
                       struct zn_slice spelling, bool is_final)
{
    struct zn_core *core = writing_core(txn);
    if (!core || !check_key(txn, key, "an idempotency key") ||
        (task.n > 0 && !check_key(txn, task, "the id of a task")))
        return true;
    struct zn_core_call *call = &core->call;
    if (call->authority == ZMQNET_AUTHORITY_TIMER)
        return false; /* a timer commits only once anyway */
    if (spelling.n > 0 || call->fingerprints.n == 0)
        zn_fingerprints_add(&call->fingerprints, spelling);
    call->key_bytes = key.n;
    call->task_bytes = task.n;
    memcpy(core->key, key.at, key.n);
    if (task.n > 0)
        memcpy(core->task, task.at, task.n);
    const struct zn_key_table keys = zn_work_keys(&call->work);
    const struct zn_key_user user = key_user(core);
    bool is_known = zn_keys_look_up(&keys, key, &call->first);
    /* The arguments may have changed too, so the fingerprints say nothing about an older call. */
    if (is_known && call->first.code == 0 && call->first.version != 0 && call->function &&
        call->first.version < call->function->since) {
        call->first.code = ZMQNET_CODE_RESULT_GONE;
        call->first.reply = zn_slice_of(RESULT_GONE_TEXT);
        call->key_state = ZN_KEY_REPEAT;
    } else if (is_known && zn_fingerprints_match(&call->fingerprints, &call->first.fingerprints)) {
        ZN_SOMETIMES(true, "a call gets the outcome of its idempotency key");
        call->key_state = ZN_KEY_REPEAT;
    } else if (is_known && is_final) {
        call->first.code = ZMQNET_CODE_KEY_REUSED;
        call->first.reply = zn_slice_of(KEY_REUSED_TEXT);
        call->key_state = ZN_KEY_REPEAT;
    } else if (is_final) {
        call->key_state = zn_keys_make_room(&keys, &user) ? ZN_KEY_NEW : ZN_KEY_NO_ROOM;
    }
    return call->key_state == ZN_KEY_REPEAT || call->key_state == ZN_KEY_NO_ROOM;
}

bool zmqnet_txn_is_repeat(zmqnet_txn *txn, const struct zmqnet_request *request, const void *key,
                          size_t key_bytes)
{
    return zn_core_is_repeat(txn, (struct zn_slice){key, key_bytes}, (struct zn_slice){},
                             (struct zn_slice){request->body, request->body_bytes}, true);
}

void zn_core_release_replaced(zmqnet_txn *txn) { zn_txn_release_replaced(txn); }

struct zn_deploy zn_core_deploy(struct zn_core *core)
{
    return (struct zn_deploy){&core->call.work, &core->manifest, &core->publication, &core->reply,
                              0};
}

int zn_core_request(zmqnet_txn *txn, struct zn_slice request, struct zn_slice *reply)
{
    struct zn_core *core = txn->core;
    /* The step that builds an index is still using the manifest. */
    struct zn_core_manifest *manifest = malloc(sizeof *manifest);
    struct zn_deploy deploy = zn_core_deploy(core);
    deploy.manifest = manifest;
    *reply = (struct zn_slice){0};
    if (!manifest)
        return ZMQNET_ENOMEM;
    int code = zn_request_answer(&deploy, request, true, &core->reply);
    free(manifest);
    *reply = zn_writer_slice(&core->reply);
    return code == ZN_REQUEST_UNKNOWN ? MALFORMED : code;
}

/* ---- calls ---- */

struct result {
    int code;
    struct zn_slice reply;
};

void zn_core_begin_call(struct zn_core *core, zmqnet_txn *txn, enum zmqnet_authority authority,
                        uint64_t now_us, uint64_t term)
{
    core->call = (struct zn_core_call){
        .authority = authority,
        .savepoint = zmqnet_txn_savepoint(txn),
        .work.store = zn_core_store(core, txn),
        .work.release = &core->release,
        .work.notes = &core->notes,
        .work.now_us = now_us,
        .work.term = term,
        .work.copy_id = core->copy_id,
        .work.first_due_us = UINT64_MAX,
    };
    txn->core = core;
}

static uint64_t read_clock_us(const struct zn_core *core)
{
    return core->clock_us ? core->clock_us() : 0;
}

static void count(const struct zn_core *core, int code, uint64_t since_us)
{
    if (core->call.function)
        zn_function_count(core->call.function, code, read_clock_us(core) - since_us);
}

static bool is_refusal(int code)
{
    return code > 0 && !zn_code_is_failure(code) && code != ZMQNET_CODE_NOT_YET;
}

/* Undoes the program's writes. Its reply may point into them, so the reply is copied first. */
static void roll_back(struct zn_core *core, struct result *result)
{
    zmqnet_txn *txn = core->call.work.store.txn;
    zn_writer_reset(&core->reply);
    zn_writer_add(&core->reply, result->reply);
    result->reply = zn_writer_slice(&core->reply);
    if (zmqnet_txn_rollback(txn, core->call.savepoint) == 0 && core->reply.has_failed)
        zn_txn_fail_for_memory(txn);
}

/* A failure is not stored, so that a retry runs the command again. */
static void store_outcome(struct zn_core *core, struct result *result)
{
    struct zn_core_call *call = &core->call;
    zmqnet_txn *txn = call->work.store.txn;
    if (result->code != 0 && !is_refusal(result->code))
        return;
    if (result->code != 0 && !txn->commits_on_refusal)
        roll_back(core, result);
    zmqnet_txn_commit_on_refusal(txn);
    if (txn->error == 0 && result->reply.n > ZN_KEY_REPLY_BYTES_MAX)
        zn_txn_fail(txn, ZMQNET_ETOOBIG,
                    "the result has %zu bytes, which is too much to store with a key",
                    result->reply.n);
    const struct zn_key_outcome outcome = {
        .key = {core->key, call->key_bytes},
        .time_us = call->work.now_us,
        .code = result->code,
        .fingerprints = call->fingerprints,
        .reply = result->reply,
    };
    if (txn->error != 0)
        return;
    const struct zn_key_table keys = zn_work_keys(&call->work);
    const struct zn_key_user user = key_user(core);
    call->work.first_due_us =
        zn_earlier(call->work.first_due_us, zn_keys_add(&keys, &outcome, &user));
}

/* For a call that has not run because of its key. Only the core's own writes commit, whatever the
 * code is. So a task holds a key even if its result is gone, and refused calls make room. */
static struct result answer_for_key(struct zn_core *core)
{
    struct zn_core_call *call = &core->call;
    const struct zn_key_table keys = zn_work_keys(&call->work);
    const struct zn_key_user user = key_user(core);
    struct result result = {ZMQNET_CODE_KEYS_FULL, zn_slice_of(KEYS_FULL_TEXT)};
    if (call->key_state == ZN_KEY_REPEAT)
        result = (struct result){call->first.code, call->first.reply};
    roll_back(core, &result);
    zmqnet_txn_commit_on_refusal(keys.store->txn);
    ZN_SOMETIMES(call->key_state == ZN_KEY_NO_ROOM, "a call is refused because the keys are full");
    if (call->key_state == ZN_KEY_REPEAT)
        zn_keys_repeat(&keys, (struct zn_slice){core->key, call->key_bytes}, &user);
    else
        zn_keys_make_room(&keys, &user);
    return result;
}

/* Only zmqnet_txn_enter() can tell an internal command from the others. So a call commits only if
 * that function has admitted it. A refusal needs no admission, as the body may be malformed. */
static void enforce_admission(struct zn_core *core, struct result *result)
{
    const struct zn_core_call *call = &core->call;
    zmqnet_txn *txn = call->work.store.txn;
    if (result->code < 0 || (result->code > 0 && !txn->commits_on_refusal))
        return;
    if (call->refusal != 0) {
        *result = (struct result){.code = call->refusal};
        roll_back(core, result);
    } else if (!call->has_entered && call->authority == ZMQNET_AUTHORITY_ORDINARY &&
               core->release.has_internal && !core->release.is_of_package) {
        *result = (struct result){
            .code = zn_txn_fail(txn, ZMQNET_EABORTED,
                                "the service has an internal or periodic command, so `execute` "
                                "must call zmqnet_txn_enter() for each request"),
        };
    }
}

static struct result run_command(struct zn_core *core, const struct zmqnet_request *request)
{
    struct zn_core_call *call = &core->call;
    zmqnet_txn *txn = call->work.store.txn;
    uint64_t since_us = read_clock_us(core);
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = core->execute(request, txn, &reply, &reply_bytes, core->release.arg);
    zn_running_end(core->running);
    struct result result = {code > ZMQNET_CODE_MAX ? 1 : code, {reply, reply ? reply_bytes : 0}};
    if (call->key_state == ZN_KEY_REPEAT || call->key_state == ZN_KEY_NO_ROOM) {
        result = answer_for_key(core);
    } else {
        if (result.reply.n > 0 && zn_core_is_local(core, __builtin_frame_address(0), reply))
            result = (struct result){.code = zn_txn_fail_for_local_reply(txn)};
        enforce_admission(core, &result);
        if (call->key_state == ZN_KEY_NEW && call->refusal == 0)
            store_outcome(core, &result);
    }
    count(core, result.code == 0 ? txn->error : result.code, since_us);
    return result;
}

/* ---- timers ---- */

static struct result reply_to_fire(struct zn_core *core, enum zn_attempt_result outcome,
                                   const char *prefix, struct zn_slice why)
{
    /* `why` may point into core->reply. */
    struct zn_writer *out = &core->scratch;
    zn_writer_reset(out);
    zn_writer_add_word(out, outcome);
    zn_writer_add(out, zn_slice_of(prefix));
    why.n = why.n < 4 * ZN_WORK_ERROR_MAX ? why.n : 4 * ZN_WORK_ERROR_MAX;
    zn_writer_add(out, why);
    return (struct result){out->has_failed ? ZMQNET_ENOMEM : 0, zn_writer_slice(out)};
}

static void finish_timer(struct zn_work *work, const struct zn_item *item)
{
    zn_work_begin(work);
    zn_work_finish(work, item);
    zn_work_end(work);
}

/* A refusal is the command's decision, and ends the timer. But if the refusal would undo the next
 * timer of a chain, a schedule would end unnoticed. So that refusal counts as a failure. */
static struct result end_unsuccessful_timer(struct zn_core *core, const struct zn_item *item,
                                            struct result result)
{
    struct zn_work *work = &core->call.work;
    bool keeps_writes = is_refusal(result.code) && work->store.txn->commits_on_refusal;
    if (!keeps_writes)
        roll_back(core, &result);
    if (result.code == ZMQNET_CODE_NOT_YET)
        return reply_to_fire(core, ZN_ATTEMPT_POSTPONED, "", result.reply);
    if (!is_refusal(result.code)) {
        char text[48] = "";
        if (result.reply.n == 0)
            snprintf(text, sizeof text, "`execute` returned the error %d", result.code);
        return reply_to_fire(core, ZN_ATTEMPT_FAILED, text, result.reply);
    }
    if (!keeps_writes && core->call.continues_chain && item->kind == ZN_WORK_TIMER)
        return reply_to_fire(core, ZN_ATTEMPT_FAILED, CHAIN_TEXT, result.reply);
    if (!keeps_writes)
        finish_timer(work, item);
    zn_work_note(work, ZMQNET_LEVEL_WARN, "work.refused",
                 "%.*s has refused its timer (%.*s) with the code %d%s%.*s",
                 ZN_SLICE_SHOWN(item->function), ZN_SLICE_SHOWN(item->id), result.code,
                 result.reply.n > 0 ? ": " : "", (int)result.reply.n,
                 result.reply.n > 0 ? result.reply.at : "");
    return reply_to_fire(core, ZN_ATTEMPT_DONE, "", (struct zn_slice){0});
}

static struct result fire(struct zn_core *core, const struct zmqnet_request *step,
                          const struct zn_item_claim *claim)
{
    struct zn_core_call *call = &core->call;
    zmqnet_txn *txn = call->work.store.txn;
    struct zn_item item;
    /* A command may have cancelled or replaced the timer since it was claimed. */
    bool is_current = zn_item_find(&call->work.store, claim->id, &item) &&
                      item.serial == claim->serial && item.state == ZN_ITEM_RUNNING;
    ZN_SOMETIMES(!is_current, "a timer is cancelled or replaced after it was claimed");
    if (is_current && item.kind != ZN_WORK_TASK && !core->declines_timers)
        call->function = zn_release_find_runnable(&core->release, item.kind, item.function);
    /* The clock may have been reset. And if the step has waited for slow timers, the commands of
     * the clients go first. */
    if (!call->function || claim->term != step->term || item.due_us > step->time_us ||
        step->timeout_ms * ZN_MS < ZN_TIMER_US)
        return reply_to_fire(core, ZN_ATTEMPT_CANCELLED, "", (struct zn_slice){0});

    finish_timer(&call->work, &item); /* first, so that the command can reuse the key */
    struct zmqnet_request request = *step;
    request.body = item.body.n > 0 ? item.body.at : NULL;
    request.body_bytes = item.body.n;
    zn_running_begin(core->running, ZN_RUNNING_TIMER, call->function->name);
    struct result result = run_command(core, &request);
    if (txn->error != 0 && result.code <= 0) /* the log tells the scheduler why */
        return (struct result){txn->error, {0}};
    if (result.code != 0)
        return end_unsuccessful_timer(core, &item, result);
    return reply_to_fire(core, ZN_ATTEMPT_DONE, "", (struct zn_slice){0});
}

/* ---- the gate: code runs only on data of its own version ---- */

/* Returns whether the release may run. Reads the manifest only if it has changed. */
static bool check_gate(struct zn_core *core, const struct zn_store *store)
{
    struct zn_core_gate *gate = &core->gate;
    const struct zn_slice revision = zn_core_manifest_revision(store);
    if (revision.n > 0 &&
        zn_slice_equals(revision, (struct zn_slice){gate->revision, gate->revision_bytes}))
        return gate->is_open;
    zn_core_manifest_read(&core->manifest, store);
    const struct zn_attempts *running = zn_core_manifest_running_attempt(&core->manifest);
    *gate = (struct zn_core_gate){
        .revision_bytes = revision.n,
        .version = core->manifest.version,
        .is_open = zn_core_manifest_admits(&core->manifest, &core->release),
        .frozen_term = running ? running->term : 0,
    };
    if (revision.n > 0)
        memcpy(gate->revision, revision.at, revision.n);
    return gate->is_open;
}

bool zn_core_admits(struct zn_core *core, zmqnet_txn *txn)
{
    const struct zn_store store = zn_core_store(core, txn);
    return check_gate(core, &store);
}

static bool is_frozen(const struct zn_core *core)
{
    return core->gate.frozen_term != 0 && core->gate.frozen_term == core->call.work.term;
}

static struct result refuse_at_gate(struct zn_core *core)
{
    uint32_t version = core->release.options.version;
    char text[160] = "the leader's release is starting. Try again later";
    ZN_SOMETIMES(true, "a call is refused because the leader cannot execute");
    if (is_frozen(core))
        snprintf(text, sizeof text,
                 "the data is being migrated to version %" PRIu32 ". Try again later", version);
    else if (core->gate.version != 0 && core->gate.version != version)
        snprintf(text, sizeof text,
                 "the data has version %" PRIu32 ", but the leader runs a release for version "
                 "%" PRIu32 ". If this lasts, the health report says why",
                 core->gate.version, version);
    zn_writer_reset(&core->reply);
    zn_writer_add(&core->reply, zn_slice_of(text));
    return (struct result){ZMQNET_CODE_NOT_YET, zn_writer_slice(&core->reply)};
}

/* Records without a manifest have the version 1. So a later release must write the manifest
 * together with its first record. */
static void claim_empty_store(struct zn_core *core)
{
    if (core->gate.version != 0 || core->release.options.version == 1)
        return;
    const struct zn_deploy deploy = zn_core_deploy(core);
    zn_core_manifest_read(deploy.manifest, &deploy.work->store);
    zn_deploy_create(&deploy);
    core->call.savepoint = zmqnet_txn_savepoint(deploy.work->store.txn);
}

/* ---- steps ---- */

static struct result run_rollout_step(struct zn_core *core, uint64_t log_id,
                                      struct zn_step_head head, struct zn_slice in)
{
    struct zn_deploy deploy = zn_core_deploy(core);
    deploy.log_id = log_id;
    zn_core_manifest_read(deploy.manifest, &deploy.work->store);
    return (struct result){zn_deploy_execute(&deploy, head, in), {0}};
}

static struct result run_step(struct zn_core *core, const struct zmqnet_request *request)
{
    struct zn_slice in = {request->body, request->body_bytes};
    struct zn_step_head head;
    struct zn_item_claim claim;
    zn_writer_reset(&core->reply);
    bool is_valid = zn_step_take_head(&in, &head);
    if (is_valid && zn_step_is_of_rollout(head.kind))
        return run_rollout_step(core, request->log_id, head, in);
    if (!core->gate.is_open)
        return refuse_at_gate(core);
    claim_empty_store(core);
    if (is_valid && head.kind == ZN_STEP_FIRE && zn_step_take_claim(&in, &claim))
        return fire(core, request, &claim);
    if (!is_valid || head.kind == ZN_STEP_FIRE ||
        !zn_step_execute(&core->call.work, head, in, &core->reply))
        return (struct result){MALFORMED, zn_slice_of("the step is malformed")};
    if (core->reply.has_failed)
        return (struct result){ZMQNET_ENOMEM, {0}};
    return (struct result){0, zn_writer_slice(&core->reply)};
}

/* ---- the log's callbacks ---- */

/* Returns false if the program must answer. The packages have further requests, for imports. */
static bool answer_operator(struct zn_core *core, struct zn_slice body, struct result *result)
{
    const struct zn_deploy deploy = zn_core_deploy(core);
    result->code = zn_request_answer(&deploy, body, false, &core->reply);
    result->reply = zn_writer_slice(&core->reply);
    if (result->code != ZN_REQUEST_UNKNOWN)
        return true;
    result->code = MALFORMED;
    return !core->release.is_of_package;
}

int zn_core_execute(struct zn_core *core, const struct zmqnet_request *request, zmqnet_txn *txn,
                    const void **reply, size_t *reply_bytes)
{
    const struct zn_slice body = {request->body, request->body_bytes};
    struct result result;
    zn_core_begin_call(core, txn, request->authority, request->time_us, request->term);
    bool is_open = check_gate(core, &core->call.work.store);
    /* An operator may have to discard the work that makes a migration fail. */
    bool is_operator = request->authority == ZMQNET_AUTHORITY_OPERATOR;
    if (request->authority == ZMQNET_AUTHORITY_TIMER) {
        result = run_step(core, request);
    } else if (is_operator ? is_frozen(core) : !is_open) {
        result = refuse_at_gate(core);
    } else if (!is_operator || !answer_operator(core, body, &result)) {
        claim_empty_store(core);
        result = run_command(core, request);
    }
    txn->core = NULL;
    *reply = result.reply.at;
    *reply_bytes = result.reply.n;
    return result.code;
}

/* A package answers these queries without the program's code. */
static bool is_for_package(const struct zn_core *core, struct zn_slice body)
{
    const struct zn_slice start = zn_slice_of(SCHEMA_QUERY);
    return core->release.is_of_package &&
           (core->call.authority == ZMQNET_AUTHORITY_OPERATOR ||
            (body.n > start.n && memcmp(body.at, start.at, start.n) == 0));
}

int zn_core_query(struct zn_core *core, const struct zmqnet_query *query, uint64_t now_us,
                  const void **reply, size_t *reply_bytes)
{
    const struct zn_slice body = {query->body, query->body_bytes};
    struct result result;
    zn_core_begin_call(core, query->txn, query->authority, now_us, 0);
    if (query->authority == ZMQNET_AUTHORITY_OPERATOR && answer_operator(core, body, &result)) {
        *reply = result.reply.at;
        *reply_bytes = result.reply.n;
        result.code = result.code == ZMQNET_ENOMEM ? ZMQNET_CANNOT_APPLY : result.code;
    } else if (!core->query) {
        result.code = MALFORMED;
    } else if (!check_gate(core, &core->call.work.store) && !is_for_package(core, body)) {
        result.code = ZMQNET_CANNOT_APPLY; /* so the client asks another replica */
    } else {
        uint64_t since_us = read_clock_us(core);
        result.code = core->query(query, reply, reply_bytes, core->release.arg);
        zn_running_end(core->running);
        if (core->call.refusal != 0 && result.code == 0) { /* the program has ignored it */
            result.code = core->call.refusal;
            *reply_bytes = 0;
        }
        count(core, result.code, since_us);
    }
    query->txn->core = NULL;
    return result.code;
}
