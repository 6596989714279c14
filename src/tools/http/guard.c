/* SPDX-License-Identifier: MIT */
/*
 * Decides what a request may do: by its token, and by its origin, which protects against cross-site
 * request forgery (CSRF) and DNS rebinding. Pure.
 *
 * Any web page can make its visitor's browser send requests to this server. Origin and
 * Sec-Fetch-Site reveal such requests. After DNS rebinding the browser considers them same-origin,
 * but Host still carries the attacker's name. So only names that an attacker cannot rebind are
 * accepted: numeric addresses, localhost, and the server's own.
 */
#include "tools/http/guard.h"

#include <arpa/inet.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "base/limits.h"

/* "[::1]:80" -> "::1", "localhost:80" -> "localhost". False: too long, or malformed. */
static bool without_port(const char *host, char name[ZN_HOST_MAX + 1])
{
    bool v6 = host[0] == '[';
    const char *start = v6 ? host + 1 : host;
    size_t n = strcspn(start, v6 ? "]" : ":");
    if (n > ZN_HOST_MAX || (v6 && start[n] != ']'))
        return false;
    memcpy(name, start, n);
    name[n] = '\0';
    return true;
}

static bool is_ours(const char *host, const char *const names[])
{
    char name[ZN_HOST_MAX + 1];
    unsigned char address[sizeof(struct in6_addr)];
    if (!without_port(host, name))
        return false;
    if (inet_pton(AF_INET, name, address) == 1 || inet_pton(AF_INET6, name, address) == 1 ||
        strcasecmp(name, "localhost") == 0)
        return true;
    for (size_t i = 0; names[i] != NULL; i++)
        if (strcasecmp(name, names[i]) == 0)
            return true;
    return false;
}

const char *zn_http_check_origin(const char *host, const char *origin, const char *site,
                                 const char *const names[])
{
    if (host != NULL && !is_ours(host, names))
        return "the Host header does not name this replica. Use the replica's IP address in the "
               "URL";
    if (origin != NULL) {
        const char *scheme_end = strstr(origin, "://");
        if (scheme_end == NULL || host == NULL || strcasecmp(scheme_end + 3, host) != 0)
            return "requests from a page of another origin are not allowed";
    }
    if (site != NULL && strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0)
        return "requests from a page of another site are not allowed. Enter the URL in the "
               "browser's address bar";
    return NULL;
}

const char *zn_http_token_in(const char *text, size_t *n)
{
    static const char white_space[] = " \t\r\n";
    if (strncmp(text, "\xef\xbb\xbf", 3) == 0)
        text += 3;
    text += strspn(text, white_space);
    *n = strcspn(text, white_space);
    return text;
}

static bool is_token(const char *given, size_t n, const char *token)
{
    return n > 0 && n == strlen(token) && sodium_memcmp(given, token, n) == 0;
}

enum zn_http_right zn_http_right_of(const struct zn_http_tokens *tokens, const char *credentials,
                                    bool is_trusted)
{
    if (tokens->read[0] == '\0' && tokens->write[0] == '\0')
        return is_trusted ? ZN_HTTP_WRITE : ZN_HTTP_HEALTH;
    size_t n;
    const char *given = zn_http_token_in(credentials, &n);
    if (is_token(given, n, tokens->write))
        return ZN_HTTP_WRITE;
    return is_token(given, n, tokens->read) ? ZN_HTTP_READ : ZN_HTTP_HEALTH;
}
