/* SPDX-License-Identifier: MIT */
/* The parts of the keys of tables and indexes. service/layout.js uses this. */
#include <stdlib.h>

#include "addon.h"
#include "records/key_part.h"

/* Returns a string with one character for each byte, or undefined for a number that is out of
 * range. */
napi_value addon_key_part(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_key_part part = {
        .kind = (enum zn_key_kind)js_to_uint32(env, arguments.at[0]),
        .is_descending = js_to_bool(env, arguments.at[2]),
    };
    void *data = NULL;
    napi_value encoded = NULL;
    bool is_copied = js_copy_bytes(env, arguments.at[1], &data, &part.bytes);
    uint8_t *to = is_copied ? malloc(ZN_KEY_PART_SPACE(part.bytes)) : NULL;
    part.data = data;
    size_t bytes = to ? zn_key_part_encode(&part, to) : 0;
    if (bytes > 0)
        napi_create_string_latin1(env, (const char *)to, bytes, &encoded);
    else if (!to)
        js_check(env, ZMQNET_ENOMEM, NULL);
    free(data);
    free(to);
    return encoded;
}
