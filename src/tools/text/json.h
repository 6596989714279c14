/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_JSON_H
#define ZN_TOOLS_TEXT_JSON_H

#include <stddef.h>

#include "tools/text/text.h"

/* Adds a piece of JSON. The format is the JSON itself, with ' for ", and with conversions of printf
 * for values: %s is a string, %hhd a bool, %.1f a decimal, null if it is not finite. A comma comes
 * first where one is due:
 *
 *     zn_json_add(&out, "{'v':1,'ok':%hhd,'peers':[", ok);
 *     for (...)
 *         zn_json_add(&out, "{'name':%s,'rtt_us':%ju}", name, rtt_us);
 *     zn_json_add(&out, "]}\n"); */
void zn_json_add(struct zn_text *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Adds a member with these bytes. UTF-8 text is stored under `key`, and other data as base64 under
 * `key`_base64. */
void zn_json_body(struct zn_text *out, const char *key, const void *bytes, size_t n);

#endif
