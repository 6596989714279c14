/* SPDX-License-Identifier: MIT */
/*
 * Plain values, from C to JavaScript and back.
 *
 * No function here reports failure. Node-API fails if an exception is pending or the thread is
 * being terminated. Both last until we return to Node.js, and make every later call fail too, so
 * no JavaScript sees a value that is half made. The types of arguments are checked in JavaScript.
 */
#ifndef ZN_ADDON_VALUES_H
#define ZN_ADDON_VALUES_H

#define NAPI_VERSION 8 /* the addon uses nothing newer */
#include <limits.h>
#include <node_api.h>
#include <zmqnet_raft.h>

napi_value js_undefined(napi_env env);
napi_value js_object(napi_env env);
napi_value js_array(napi_env env);
napi_value js_bool(napi_env env, bool value);
napi_value js_number(napi_env env, double value);
/* Exact up to 2^53, which indexes, terms and counters do not reach. */
napi_value js_count(napi_env env, uint64_t value);
napi_value js_bigint(napi_env env, uint64_t value);
/* For hashes and random ids: 16 digits, as the commands print them. */
napi_value js_hex(napi_env env, uint64_t value);
/* Writes those digits, without a NUL. snprintf() is too slow for a value of every entry. */
#define JS_HEX_DIGITS 16
void js_write_hex(char text[JS_HEX_DIGITS], uint64_t value);
/* NULL gives "". */
napi_value js_text(napi_env env, const char *text);
/* A Buffer with a copy. */
napi_value js_bytes(napi_env env, const void *data, size_t bytes);

void js_set(napi_env env, napi_value object, const char *name, napi_value value);
void js_set_at(napi_env env, napi_value array, size_t i, napi_value value);
napi_value js_get(napi_env env, napi_value object, const char *name);

struct js_span {
    const void *data;
    size_t bytes;
};

/* A value of another type, such as undefined, gives zero: the library's "default". */
bool js_to_bool(napi_env env, napi_value value);
int js_to_int(napi_env env, napi_value value);
uint32_t js_to_uint32(napi_env env, napi_value value);
uint64_t js_to_count(napi_env env, napi_value value);
uint64_t js_to_uint64(napi_env env, napi_value bigint);
/* Valid until we return to Node.js. `data` is NULL only if the value is not a Buffer. */
struct js_span js_to_span(napi_env env, napi_value buffer);
/* Copies a Buffer, or a string as UTF-8. The caller frees *data, which is NULL if there are no
 * bytes. Returns false if memory is short. */
bool js_copy_bytes(napi_env env, napi_value value, void **data, size_t *bytes);
const char *js_to_text(napi_env env, napi_value value, char text[PATH_MAX]);

/* Valid until the end of the enclosing block. */
#define JS_TO_TEXT(env, value) js_to_text(env, value, (char[PATH_MAX]){0})

/* The arguments of a function; missing ones are undefined. */
struct js_arguments {
    napi_value at[9];
};
struct js_arguments js_arguments(napi_env env, napi_callback_info info);

/* The JavaScript functions that create objects for the addon, in errors.js and structs.js. */
#define JS_FACTORIES(X)                                                                            \
    X(ERROR, error) X(ENTRY, entry) X(ORDER, order) X(REQUEST, request) X(RESULT, result)

enum js_factory {
#define JS_FACTORY_ENUM(name, js_name) JS_##name,
    JS_FACTORIES(JS_FACTORY_ENUM)
#undef JS_FACTORY_ENUM
};

/* setFactories({ name: factory, ... }) leaves the other factories as they are. */
napi_value js_set_factories(napi_env env, napi_callback_info info);

napi_value js_create(napi_env env, enum js_factory factory, const napi_value *arguments, size_t n);
/* It evaluates each argument once. */
#define JS_CREATE(env, factory, ...)                                                               \
    js_create(env, factory, (napi_value[]){__VA_ARGS__},                                           \
              sizeof(napi_value[]){__VA_ARGS__} / sizeof(napi_value))

/* Throws the error of a ZMQNET_E... code, unless it is 0. `text` may be NULL or "". Returns NULL,
 * which a function of the addon returns for "undefined". */
napi_value js_check(napi_env env, int status, const char *text);
/* As js_check(), with a text of at most 255 bytes that is formatted only after a failure. */
napi_value js_checkf(napi_env env, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
