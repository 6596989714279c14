/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_GUARD_H
#define ZN_TOOLS_HTTP_GUARD_H

#include <stddef.h>

/* Checks whether a web page of another site may have made this request. Browsers identify the page
 * in the headers Host, Origin and Sec-Fetch-Site (`site`). Pass NULL for a missing header. `names`
 * is a NULL-terminated list of this server's names, besides "localhost" and all numeric addresses.
 * Returns the reason to refuse the request, or NULL if it is allowed. */
const char *zn_http_check_origin(const char *host, const char *origin, const char *site,
                                 const char *const names[]);

/* Whether these n bytes are the token, by a constant-time comparison. */
bool zn_http_is_token(const char *given, size_t n, const char *token);

#endif
