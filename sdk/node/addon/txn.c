/* SPDX-License-Identifier: MIT */
/*
 * The transaction of the `execute`, `query` or `rollout` that JavaScript is running. The library's
 * thread waits for that handler, so the two threads never use the transaction at once.
 *
 * Keys are strings with one character for each byte, because they are much cheaper to make than
 * Buffers, and a Map can compare them. Values are UTF-8, unless the caller says that they are
 * binary like keys.
 */
#include <stdlib.h>

#include "addon.h"
#include "handle.h"
#include "records/txn.h"
#include "sandbox.h"
#include "service/core/core.h"
#include "watchdog.h"

/* The bits of the `mode` of txnNext(), as in service/store.js. */
#define REVERSE 1
#define BINARY 2

/* A value that may be longer reaches txnPut() as a Buffer. As in service/store.js. */
#define TEXT_BYTES_MAX 4096

/* Longer strings are cut to a length that no key has, which changes no comparison with a key. */
struct key {
    size_t bytes;
    char data[ZMQNET_RECORD_KEY_MAX + 2];
};

/* Returns false if the value is not a string. */
static bool read_key(napi_env env, napi_value value, struct key *key)
{
    key->bytes = 0;
    return napi_get_value_string_latin1(env, value, key->data, sizeof key->data, &key->bytes) ==
           napi_ok;
}

static napi_value make_string(napi_env env, const void *data, size_t bytes, bool is_binary)
{
    napi_value value = NULL;
    if (is_binary)
        napi_create_string_latin1(env, data, bytes, &value);
    else
        napi_create_string_utf8(env, data, bytes, &value);
    return value;
}

/* The first two arguments name a log or a world. A negative number names the log's rollout. Throws
 * and returns NULL without a transaction. */
static zmqnet_txn *txn_of(napi_env env, const struct js_arguments *arguments)
{
    int32_t number;
    if (napi_get_value_int32(env, arguments->at[1], &number) != napi_ok)
        return NULL;
    if (number == 0)
        return sandbox_txn(env, arguments->at[0]);
    const struct handle *handle = handle_of(env, arguments->at[0]);
    if (!handle)
        return NULL;
    for (const struct log *log = handle->logs; log; log = log->next) {
        if (log->number != (uint64_t)labs(number))
            continue;
        zmqnet_txn *txn = number < 0 ? log->rollout_txn : log->txn;
        if (txn)
            return txn;
    }
    js_check(env, ZMQNET_ESTATE,
             "the state can be used only while a command or a query is running");
    return NULL;
}

napi_value addon_txn_get(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key key;
    struct zmqnet_record record;
    if (!txn || !read_key(env, arguments.at[2], &key) ||
        !zmqnet_txn_get(txn, key.data, key.bytes, &record))
        return NULL;
    return make_string(env, record.value, record.value_bytes, false);
}

static struct zmqnet_key_range read_range(napi_env env, const struct js_arguments *arguments,
                                          struct key *low, struct key *high)
{
    read_key(env, arguments->at[2], low);
    read_key(env, arguments->at[3], high);
    return (struct zmqnet_key_range){
        .from = low->data, .from_bytes = low->bytes, .to = high->data, .to_bytes = high->bytes};
}

napi_value addon_txn_next(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    if (!txn)
        return NULL;
    struct key low, high, after;
    struct zmqnet_key_range range = read_range(env, &arguments, &low, &high);
    struct zmqnet_record record = {0};
    uint32_t mode = js_to_uint32(env, arguments.at[5]);
    range.reverse = mode & REVERSE;
    if (read_key(env, arguments.at[4], &after))
        record = (struct zmqnet_record){.key = after.data, .key_bytes = after.bytes};
    if (!zmqnet_txn_next(txn, &range, &record))
        return NULL;
    napi_value pair = js_array(env);
    js_set_at(env, pair, 0, make_string(env, record.key, record.key_bytes, true));
    js_set_at(env, pair, 1, make_string(env, record.value, record.value_bytes, mode & BINARY));
    return pair;
}

napi_value addon_txn_count(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    if (!txn)
        return NULL;
    struct key low, high;
    const struct zmqnet_key_range range = read_range(env, &arguments, &low, &high);
    return js_count(env, zmqnet_txn_count(txn, &range));
}

napi_value addon_txn_put(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key key;
    if (!txn || !read_key(env, arguments.at[2], &key))
        return NULL;
    struct js_span value = js_to_span(env, arguments.at[3]);
    char text[TEXT_BYTES_MAX + 1];
    if (napi_get_value_string_utf8(env, arguments.at[3], text, sizeof text, &value.bytes) ==
        napi_ok)
        value.data = text;
    return js_number(env, zmqnet_txn_put(txn, key.data, key.bytes, value.data, value.bytes));
}

napi_value addon_txn_delete(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key key;
    if (!txn || !read_key(env, arguments.at[2], &key))
        return NULL;
    return js_number(env, zmqnet_txn_delete(txn, key.data, key.bytes));
}

/* ---- the service core. Its keys and bodies are UTF-8 ---- */

/* Returns false after an exception. Otherwise the caller frees *data. */
static bool copy_text(napi_env env, napi_value value, void **data, size_t *bytes)
{
    if (js_copy_bytes(env, value, data, bytes))
        return true;
    js_check(env, ZMQNET_ENOMEM, NULL);
    return false;
}

/* Returns a slice without an address if the value is not a string. */
static struct zn_slice read_text(napi_env env, napi_value value, struct key *to)
{
    bool is_text =
        napi_get_value_string_utf8(env, value, to->data, sizeof to->data, &to->bytes) == napi_ok;
    return is_text ? (struct zn_slice){to->data, to->bytes} : (struct zn_slice){0};
}

napi_value addon_txn_enter(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key name;
    if (!txn || !read_text(env, arguments.at[2], &name).at)
        return NULL;
    uint32_t version = js_to_uint32(env, arguments.at[3]);
    uint32_t since = js_to_uint32(env, arguments.at[4]);
    return js_number(env, zmqnet_txn_enter_versioned(txn, name.data, version, since));
}

napi_value addon_txn_is_repeat(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key key, task;
    void *spelling = NULL;
    size_t bytes = 0;
    if (!txn || !copy_text(env, arguments.at[4], &spelling, &bytes))
        return NULL;
    bool is_repeat = zn_core_is_repeat(
        txn, read_text(env, arguments.at[2], &key), read_text(env, arguments.at[3], &task),
        (struct zn_slice){spelling, bytes}, js_to_bool(env, arguments.at[5]));
    free(spelling);
    return js_bool(env, is_repeat);
}

napi_value addon_txn_set_timer(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key key_text, command;
    void *body = NULL;
    size_t body_bytes = 0;
    if (!txn || !copy_text(env, arguments.at[4], &body, &body_bytes))
        return NULL;
    const struct zn_slice key = read_text(env, arguments.at[2], &key_text);
    const struct zmqnet_timer timer = {
        .key = key.at,
        .key_bytes = key.n,
        .delay_us = js_to_count(env, arguments.at[5]),
        .time_us = js_to_count(env, arguments.at[6]),
        .command = read_text(env, arguments.at[3], &command).at,
        .body = body,
        .body_bytes = body_bytes,
    };
    int rc = zmqnet_timer_set(txn, &timer);
    free(body);
    return js_number(env, rc);
}

napi_value addon_txn_cancel_timer(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key text;
    const struct zn_slice key = read_text(env, arguments.at[2], &text);
    return txn ? js_bool(env, zmqnet_timer_cancel(txn, key.at, key.n)) : NULL;
}

/* Returns the id, or the status of a failure. */
napi_value addon_txn_enqueue(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key task;
    char id[ZMQNET_TASK_ID_BYTES];
    void *body = NULL;
    size_t bytes = 0;
    if (!txn || !copy_text(env, arguments.at[3], &body, &bytes))
        return NULL;
    int rc = zmqnet_task_enqueue(txn, read_text(env, arguments.at[2], &task).at, body, bytes, id);
    free(body);
    return rc == 0 ? js_text(env, id) : js_number(env, rc);
}

/* Returns { code, reply }. */
napi_value addon_txn_request(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    void *request = NULL;
    size_t bytes = 0;
    if (txn && !txn->core)
        return js_check(env, ZMQNET_ESTATE, "a request to the service core needs a call");
    if (!txn || !copy_text(env, arguments.at[2], &request, &bytes))
        return NULL;
    struct zn_slice reply;
    int code = zn_core_request(txn, (struct zn_slice){request, bytes}, &reply);
    free(request);
    napi_value value = js_object(env);
    js_set(env, value, "code", js_number(env, code));
    js_set(env, value, "reply", make_string(env, reply.at ? reply.at : "", reply.n, false));
    return value;
}

/* ---- in a callback of the rollout ---- */

struct conversion {
    napi_env env;
    napi_value convert;
    bool has_failed; /* an exception is pending, so the remaining items stay as they are */
    struct key function;
    void *body;
};

static bool convert_item(struct zmqnet_stored_work *work, void *arg)
{
    struct conversion *c = arg;
    napi_env env = c->env;
    napi_handle_scope scope;
    if (c->has_failed || napi_open_handle_scope(env, &scope) != napi_ok)
        return true;
    const napi_value given[] = {make_string(env, work->id, work->id_bytes, false),
                                make_string(env, work->body, work->body_bytes, false)};
    napi_value result = NULL, function = NULL, body = NULL;
    bool is_kept = true;
    c->has_failed =
        napi_call_function(env, js_undefined(env), c->convert, 2, given, &result) != napi_ok ||
        napi_is_array(env, result, &is_kept) != napi_ok;
    if (!c->has_failed && is_kept) {
        size_t bytes = 0;
        free(c->body);
        c->body = NULL;
        napi_get_element(env, result, 0, &function);
        napi_get_element(env, result, 1, &body);
        napi_has_element(env, result, 2, &work->is_unconverted);
        c->has_failed =
            !read_text(env, function, &c->function).at || !copy_text(env, body, &c->body, &bytes);
        if (!c->has_failed) {
            work->function = c->function.data;
            work->body = c->body;
            work->body_bytes = bytes;
        }
    }
    napi_close_handle_scope(env, scope);
    return is_kept;
}

napi_value addon_txn_migrate_work(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    struct key name;
    if (!txn || !read_text(env, arguments.at[2], &name).at)
        return NULL;
    struct conversion conversion = {.env = env, .convert = arguments.at[3]};
    int rc = zmqnet_migrate_work(txn, name.data, convert_item, &conversion);
    free(conversion.body);
    return conversion.has_failed ? NULL : js_number(env, rc);
}

napi_value addon_txn_release_replaced(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    if (txn)
        zn_core_release_replaced(txn);
    return NULL;
}

napi_value addon_txn_run_until_cancelled(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    zmqnet_txn *txn = txn_of(env, &arguments);
    if (!txn)
        return NULL;
    return watchdog_run_until(env, arguments.at[2], arguments.at[3],
                              txn->draft ? &txn->draft->is_cancelled : NULL);
}
