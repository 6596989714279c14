/* SPDX-License-Identifier: MIT */
/* Weak references that do not wait for the event loop. See service/reachable.js. */
#include <stdlib.h>

#include "addon.h"

/* Returns NULL if Node-API fails. The scope ends the handle, which would keep the item alive. */
static napi_ref weaken(napi_env env, napi_value array, uint32_t i)
{
    napi_handle_scope scope;
    if (napi_open_handle_scope(env, &scope) != napi_ok)
        return NULL;
    napi_value item;
    napi_ref reference = NULL;
    if (napi_get_element(env, array, i, &item) == napi_ok)
        napi_create_reference(env, item, 0, &reference);
    napi_close_handle_scope(env, scope);
    return reference;
}

/* Empties an array of objects, calls the garbage collector, and puts back the objects that have
 * survived. If memory is short, the array stays as it is. */
napi_value addon_keep_reachable(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    napi_value array = arguments.at[0];
    uint32_t length = 0;
    napi_get_array_length(env, array, &length);
    napi_ref *references = calloc(length, sizeof(napi_ref));
    if (!references)
        return NULL;

    uint32_t weak_n = 0;
    while (weak_n < length && (references[weak_n] = weaken(env, array, weak_n)))
        weak_n++;
    bool is_emptied = weak_n == length;
    if (is_emptied) {
        js_set(env, array, "length", js_count(env, 0));
        napi_call_function(env, js_undefined(env), arguments.at[1], 0, NULL, NULL);
    }

    size_t kept_n = 0;
    for (uint32_t i = 0; i < weak_n; i++) {
        napi_value item = NULL;
        napi_get_reference_value(env, references[i], &item);
        if (item && is_emptied)
            js_set_at(env, array, kept_n++, item);
        napi_delete_reference(env, references[i]);
    }
    free(references);
    return NULL;
}
