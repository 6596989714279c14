/* SPDX-License-Identifier: MIT */
/*
 * A replicated log, whose callbacks run in JavaScript while the log's thread waits. If JavaScript
 * gives no answer, they report a failure of this replica, never a result.
 *
 * The log's runner moves each series of `apply`, `execute` and `query` to the JavaScript thread. So
 * any callback in this file may find itself in either thread, and mailbox_ask() works in both.
 */
#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "addon.h"
#include "core.h"
#include "driver.h"
#include "log/host/log.h"
#include "structs.h"

/* ---- entries and queries ---- */

static napi_value entry_to_js(napi_env env, const void *entry) { return js_entry(env, entry); }

static napi_value query_to_js(napi_env env, const void *query) { return js_query(env, query); }

static void forget(struct answer *answer)
{
    free(answer->reply);
    *answer = (struct answer){0};
}

static int on_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    static const char no_answer[] = "the replica's JavaScript thread has ended or is out of memory";
    struct log *log = arg;
    forget(&log->last);
    if (!mailbox_ask(log->mailbox, "apply", log->number, entry_to_js, entry, &log->last)) {
        log->is_torn = true;
        *reply = no_answer;
        *reply_bytes = strlen(no_answer);
        return ZMQNET_CANNOT_APPLY;
    }
    log->is_torn = log->last.code == ZMQNET_CANNOT_APPLY;
    *reply = log->last.reply;
    *reply_bytes = log->last.reply_bytes;
    return log->last.code;
}

/* It came with the answer of `apply`, which saves a round trip for each entry. */
static uint64_t on_digest(void *arg)
{
    const struct log *log = arg;
    return log->last.digest;
}

static int on_query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    struct log *log = arg;
    if (log->avoids_javascript)
        return ZMQNET_CANNOT_APPLY;
    forget(&log->last);
    log->txn = query->txn;
    bool is_answered =
        mailbox_ask(log->mailbox, "query", log->number, query_to_js, query, &log->last);
    log->txn = NULL;
    if (!is_answered)
        return ZMQNET_CANNOT_APPLY;
    *reply = log->last.reply;
    *reply_bytes = log->last.reply_bytes;
    return log->last.code;
}

static napi_value request_to_js(napi_env env, const void *data) { return core_request(env, data); }

/* Without an answer, the caller is told to try again, as after any other loss of the leader. */
static int on_execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                      size_t *reply_bytes, void *arg)
{
    static const char no_answer[] = "the leader's JavaScript thread has ended or is out of memory";
    static const char migrating[] = "the leader is migrating the data";
    struct log *log = arg;
    if (log->avoids_javascript) {
        *reply = migrating;
        *reply_bytes = strlen(migrating);
        return ZMQNET_CODE_NOT_YET;
    }
    forget(&log->last);
    log->txn = txn;
    bool is_answered =
        mailbox_ask(log->mailbox, "execute", log->number, request_to_js, request, &log->last);
    log->txn = NULL;
    if (!is_answered) {
        *reply = no_answer;
        *reply_bytes = strlen(no_answer);
        return ZMQNET_CODE_NOT_YET;
    }
    *reply = log->last.reply;
    *reply_bytes = log->last.reply_bytes;
    return log->last.code;
}

/* ---- snapshots ---- */

static napi_value version_to_js(napi_env env, const void *version)
{
    return js_number(env, *(const uint32_t *)version);
}

/* V8 does not survive fork(), so JavaScript serializes the state, and a thread writes that. */
static int on_save_begin(void *arg)
{
    struct log *log = arg;
    if (log->is_torn)
        return -1;
    forget(&log->saved);
    uint32_t version = zmqnet_raft_save_version();
    bool is_answered =
        mailbox_ask(log->mailbox, "save", log->number, version_to_js, &version, &log->saved);
    return is_answered && log->saved.code != -1 ? 0 : -1;
}

static int on_save(FILE *to, void *arg)
{
    struct log *log = arg;
    size_t bytes = log->saved.reply_bytes;
    bool is_written = bytes == 0 || fwrite(log->saved.reply, bytes, 1, to) == 1;
    forget(&log->saved);
    return is_written ? 0 : -1;
}

struct loaded {
    const struct zmqnet_snapshot *snapshot;
    char *state;
    size_t state_bytes;
};

static napi_value loaded_to_js(napi_env env, const void *data)
{
    const struct loaded *loaded = data;
    napi_value value = js_snapshot(env, loaded->snapshot);
    js_set(env, value, "saved", js_bytes(env, loaded->state, loaded->state_bytes));
    return value;
}

/* The caller frees loaded->state, also after a failure. */
static bool read_state(FILE *from, struct loaded *loaded)
{
    char chunk[16 << 10];
    FILE *to = open_memstream(&loaded->state, &loaded->state_bytes);
    if (!to)
        return false;
    size_t n;
    do {
        n = fread(chunk, 1, sizeof chunk, from);
    } while (n > 0 && fwrite(chunk, 1, n, to) == n);
    bool is_whole = n == 0 && !ferror(from);
    return fclose(to) == 0 && is_whole && loaded->state;
}

static int on_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct log *log = arg;
    struct loaded loaded = {.snapshot = snapshot};
    struct answer answer;
    bool is_answered = read_state(from, &loaded) && mailbox_ask(log->mailbox, "load", log->number,
                                                                loaded_to_js, &loaded, &answer);
    free(loaded.state);
    return is_answered ? answer.code : -1;
}

static int on_sync(struct zmqnet_position *position, void *arg)
{
    struct log *log = arg;
    struct answer answer;
    if (log->is_torn || !mailbox_ask(log->mailbox, "sync", log->number, NULL, NULL, &answer))
        return -1;
    *position = answer.position;
    return answer.code;
}

/* ---- events: these wait too, so that none is dropped, and they cannot pile up ---- */

static napi_value term_to_js(napi_env env, const void *term)
{
    return js_count(env, *(const uint64_t *)term);
}

static void on_leadership(uint64_t term, void *arg)
{
    struct log *log = arg;
    struct answer unused;
    mailbox_ask(log->mailbox, "leadership", log->number, term_to_js, &term, &unused);
}

static napi_value event_to_js(napi_env env, const void *event) { return js_log_event(env, event); }

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct log *log = arg;
    struct answer unused;
    mailbox_ask(log->mailbox, "logEvent", log->number, event_to_js, event, &unused);
}

/* ---- shards ---- */

static napi_value shard_to_js(napi_env env, const void *shard) { return js_shard(env, shard); }

static void free_shard(struct log *sharded, uint32_t number)
{
    struct log *log = sharded->shards[number];
    sharded->shards[number] = NULL;
    forget(&log->last);
    forget(&log->saved);
    free(log);
}

static int on_create_shard(const struct zmqnet_shard *shard, void **state, void *arg)
{
    struct log *sharded = arg;
    struct log *log = malloc(sizeof *log);
    struct answer answer;
    if (!log)
        return -1;
    *log = (struct log){.mailbox = sharded->mailbox,
                        .number = sharded->number * SHARD_NUMBERS + shard->number,
                        .raft = shard->raft};
    sharded->shards[shard->number] = log;
    *state = log;
    if (mailbox_ask(log->mailbox, "createShard", sharded->number, shard_to_js, shard, &answer) &&
        answer.code == 0)
        return 0;
    free_shard(sharded, shard->number);
    return -1;
}

/* JavaScript has to hear of it, even if memory is short: it would go on using the handle. */
static void on_drop_shard(const struct zmqnet_shard *shard, void *state, void *arg)
{
    struct log *log = state;
    struct answer unused;
    while (!mailbox_ask(log->mailbox, "dropShard", log->number, shard_to_js, shard, &unused) &&
           !mailbox_is_shut(log->mailbox))
        sched_yield();
    free_shard(arg, shard->number);
}

/* ---- for JavaScript ---- */

napi_value addon_shard_of(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct js_span key = js_to_span(env, arguments.at[0]);
    return js_number(env, zmqnet_shard_of(key.data, key.bytes, js_to_uint32(env, arguments.at[1])));
}

napi_value addon_open_log(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    struct log *log = malloc(sizeof *log);
    if (!log)
        return js_check(env, ZMQNET_ENOMEM, NULL);
    *log = (struct log){.mailbox = &handle->mailbox, .number = js_to_count(env, arguments.at[1])};

    napi_value given = arguments.at[2];
    bool is_sharded = js_to_bool(env, js_get(env, given, "isSharded"));
    log->shards = is_sharded ? calloc(SHARD_NUMBERS, sizeof *log->shards) : NULL;
    if (is_sharded && !log->shards) {
        free(log);
        return js_check(env, ZMQNET_ENOMEM, NULL);
    }
    struct zmqnet_raft_options options = {
        .data_dir = JS_TO_TEXT(env, js_get(env, given, "dataDir")),
        .name = JS_TO_TEXT(env, js_get(env, given, "log")),
        .program = JS_TO_TEXT(env, js_get(env, given, "program")),
        .version = js_to_uint32(env, js_get(env, given, "version")),
        .announced_version = js_to_uint32(env, js_get(env, given, "announcedVersion")),
        .create = js_to_bool(env, js_get(env, given, "create")),
        .replace = js_to_bool(env, js_get(env, given, "replace")),
        .restore = JS_TO_TEXT(env, js_get(env, given, "restore")),
        .restore_as_copy = js_to_bool(env, js_get(env, given, "restoreAsCopy")),
        .restore_other_log = js_to_bool(env, js_get(env, given, "restoreOtherLog")),
        .backups.dir = JS_TO_TEXT(env, js_get(env, given, "backupDir")),
        .backups.interval_s = js_to_uint32(env, js_get(env, given, "backupSeconds")),
        .backups.keep = js_to_uint32(env, js_get(env, given, "backupsKept")),
        .query = js_to_bool(env, js_get(env, given, "hasQuery")) ? on_query : NULL,
        .sync = js_to_bool(env, js_get(env, given, "hasSync")) ? on_sync : NULL,
        .on_leadership = on_leadership,
        .on_event = on_event,
        .arg = log,
        .clients = js_to_bool(env, js_get(env, given, "clients")),
        .leases = js_to_bool(env, js_get(env, given, "leases")),
        .stop_on_divergence = js_to_bool(env, js_get(env, given, "stopOnDivergence")),
        .create_shard = is_sharded ? on_create_shard : NULL,
        .drop_shard = is_sharded ? on_drop_shard : NULL,
    };
    if (js_to_bool(env, js_get(env, given, "isTransactional"))) {
        options.execute = on_execute;
        options.records_bytes_max = js_to_count(env, js_get(env, given, "recordsBytesMax"));
    } else {
        options.apply = on_apply;
        options.save = on_save;
        options.save_begin = on_save_begin;
        options.load = on_load;
        options.digest = on_digest;
    }
    struct zmqnet_diag diag;
    int rc = zmqnet_raft_open(&log->raft, handle->node, &options, &diag);
    if (rc != 0) {
        free(log->shards);
        free(log);
        return js_check(env, rc, diag.text);
    }
    zn_log_set_runner(log->raft, mailbox_run, log->mailbox);
    log->next = handle->logs;
    handle->logs = log;
    if (options.execute)
        driver_attach(env, handle, log, given);
    return NULL;
}

napi_value addon_answer_query(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    zmqnet_raft *raft = handle_find_log(handle, arguments.at[1]);
    uint64_t token = js_to_uint64(env, arguments.at[2]);
    int code = js_to_int(env, arguments.at[3]);
    struct js_span reply = js_to_span(env, arguments.at[4]);
    return js_check(env, zmqnet_raft_answer(raft, token, code, reply.data, reply.bytes), NULL);
}

napi_value addon_snapshot(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (handle)
        zmqnet_raft_snapshot(handle_find_log(handle, arguments.at[1]));
    return NULL;
}

napi_value addon_set_problem(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    char text[PATH_MAX];
    const uint32_t kind = js_to_uint32(env, arguments.at[3]); /* PROBLEM_* in service/replica.js */
    if (handle && kind == 0)
        zmqnet_raft_set_problem(handle_find_log(handle, arguments.at[1]),
                                js_to_text(env, arguments.at[2], text));
    else if (handle)
        zn_log_set_problem(handle_find_log(handle, arguments.at[1]),
                           kind == 1 ? ZN_CONDITION_IMPORTING : ZN_CONDITION_QUERY_SUSPENDED,
                           js_to_text(env, arguments.at[2], text));
    return NULL;
}

napi_value addon_log_status(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(handle_find_log(handle, arguments.at[1]), &status, sizeof status);
    return js_log_status(env, &status);
}

napi_value addon_timings(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    struct zmqnet_raft_timings timings;
    const char *name = JS_TO_TEXT(env, arguments.at[1]);
    int rc = zmqnet_raft_timings_get(handle->node, name, &timings, sizeof timings);
    return rc == 0 ? js_timings(env, &timings) : js_check(env, rc, NULL);
}
