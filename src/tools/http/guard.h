/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_GUARD_H
#define ZN_TOOLS_HTTP_GUARD_H

#include <stdbool.h>
#include <stddef.h>

/* Whether a web page of another site may have made this request. Browsers name the page in the
 * headers Host, Origin and Sec-Fetch-Site (`site`); NULL: missing. `names` are the names under
 * which this server is known, besides "localhost" and every numeric address; NULL ends the list.
 * Returns the reason to refuse the request, or NULL if it is allowed. */
const char *zn_http_check_origin(const char *host, const char *origin, const char *site,
                                 const char *const names[]);

/* Whether these n bytes are the token, by a constant-time comparison. */
bool zn_http_is_token(const char *given, size_t n, const char *token);

#endif
