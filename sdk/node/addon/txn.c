/* SPDX-License-Identifier: MIT */
/*
 * The transaction of the `execute` or `query` that JavaScript is running. The log's thread waits
 * for that handler, so the two threads never use the transaction at the same time.
 *
 * Keys are strings with one character for each byte, because they are much cheaper to make than
 * Buffers, and a Map can compare them. Values are UTF-8, unless the caller says that they are
 * binary like keys.
 */
#include "addon.h"
#include "handle.h"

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

/* The first two arguments name the log. Throws and returns NULL if it has no transaction. */
static const struct log *log_of(napi_env env, const struct js_arguments *arguments)
{
    const struct handle *handle = handle_of(env, arguments->at[0]);
    if (!handle)
        return NULL;
    uint64_t number = js_to_count(env, arguments->at[1]);
    for (const struct log *log = handle->logs; log; log = log->next)
        if (log->number == number && log->txn)
            return log;
    js_check(env, ZMQNET_ESTATE,
             "the state can be used only while a command or a query is running");
    return NULL;
}

napi_value addon_txn_get(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct log *log = log_of(env, &arguments);
    struct key key;
    struct zmqnet_record record;
    if (!log || !read_key(env, arguments.at[2], &key) ||
        !zmqnet_txn_get(log->txn, key.data, key.bytes, &record))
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
    const struct log *log = log_of(env, &arguments);
    if (!log)
        return NULL;
    struct key low, high, after;
    struct zmqnet_key_range range = read_range(env, &arguments, &low, &high);
    struct zmqnet_record record = {0};
    uint32_t mode = js_to_uint32(env, arguments.at[5]);
    range.reverse = mode & REVERSE;
    if (read_key(env, arguments.at[4], &after))
        record = (struct zmqnet_record){.key = after.data, .key_bytes = after.bytes};
    if (!zmqnet_txn_next(log->txn, &range, &record))
        return NULL;
    napi_value pair = js_array(env);
    js_set_at(env, pair, 0, make_string(env, record.key, record.key_bytes, true));
    js_set_at(env, pair, 1, make_string(env, record.value, record.value_bytes, mode & BINARY));
    return pair;
}

napi_value addon_txn_count(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct log *log = log_of(env, &arguments);
    if (!log)
        return NULL;
    struct key low, high;
    const struct zmqnet_key_range range = read_range(env, &arguments, &low, &high);
    return js_count(env, zmqnet_txn_count(log->txn, &range));
}

napi_value addon_txn_put(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct log *log = log_of(env, &arguments);
    struct key key;
    if (!log || !read_key(env, arguments.at[2], &key))
        return NULL;
    struct js_span value = js_to_span(env, arguments.at[3]);
    char text[TEXT_BYTES_MAX + 1];
    if (napi_get_value_string_utf8(env, arguments.at[3], text, sizeof text, &value.bytes) ==
        napi_ok)
        value.data = text;
    return js_number(env, zmqnet_txn_put(log->txn, key.data, key.bytes, value.data, value.bytes));
}

napi_value addon_txn_delete(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct log *log = log_of(env, &arguments);
    struct key key;
    if (!log || !read_key(env, arguments.at[2], &key))
        return NULL;
    return js_number(env, zmqnet_txn_delete(log->txn, key.data, key.bytes));
}

napi_value addon_txn_refuse_but_commit(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct log *log = log_of(env, &arguments);
    if (!log)
        return NULL;
    int rc = zmqnet_txn_rollback(log->txn, log->savepoint);
    if (rc == 0)
        zmqnet_txn_commit_on_refusal(log->txn);
    return js_number(env, rc);
}
