/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_GUARD_H
#define ZN_TOOLS_HTTP_GUARD_H

#include <stddef.h>

#include "tools/http/limits.h"

/* Checks whether a web page of another site may have made this request. Browsers identify the page
 * in the headers Host, Origin and Sec-Fetch-Site (`site`). Pass NULL for a missing header. `names`
 * is a NULL-terminated list of this server's names, besides "localhost" and all numeric addresses.
 * Returns the reason to refuse the request, or NULL if it is allowed. */
const char *zn_http_check_origin(const char *host, const char *origin, const char *site,
                                 const char *const names[]);

/* What a request may do. Each right includes the rights before it. */
enum zn_http_right { ZN_HTTP_HEALTH, ZN_HTTP_READ, ZN_HTTP_WRITE };

/* "": that token is not set. The two tokens differ. */
struct zn_http_tokens {
    char read[ZN_HTTP_TOKEN_MAX + 1];
    char write[ZN_HTTP_TOKEN_MAX + 1];
};

/* Returns the start of the token in `text`, and its length in *n. The token is the first word after
 * an optional byte order mark. This holds for a request too, because clients copy a token file into
 * the header as it is. */
const char *zn_http_token_in(const char *text, size_t *n);

/* Returns the right of a request that presents `credentials`, which is "" if it presents none.
 * `is_trusted` says that the request could also use the mesh directly, without any secret. Such a
 * request needs no token, unless a token is set. Tokens are compared in constant time. */
[[nodiscard]] enum zn_http_right zn_http_right_of(const struct zn_http_tokens *tokens,
                                                  const char *credentials, bool is_trusted);

#endif
