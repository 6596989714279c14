/* SPDX-License-Identifier: MIT */
#include "base/host_port.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/errors.h"
#include "base/parse.h"

#define DIGITS "0123456789"
#define HEX_DIGITS DIGITS "abcdefABCDEF"
#define HOST_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz._-" DIGITS

static const char not_an_address[] =
    "is not an address. Use \"host:port\", or \"[::1]:3264\" for IPv6";
static const char not_a_host[] = "does not contain a valid host. Use a host name or an IP address";
static const char too_long[] = "contains a host name longer than 253 bytes. Use a shorter name";

/* ---- the host ---- */

/* Four numbers up to 255, of at most three digits each. */
static bool is_dotted_quad(const char *host)
{
    for (int i = 0; i < 4; i++) {
        const size_t n = strspn(host, DIGITS);
        if (n == 0 || n > 3 || host[n] != (i < 3 ? '.' : '\0') || strtoul(host, nullptr, 10) > 255)
            return false;
        host += n + 1;
    }
    return true;
}

bool zn_host_valid(const char *host)
{
    if (host[strspn(host, DIGITS ".")] == '\0')
        return is_dotted_quad(host);
    const char *allowed = strchr(host, ':') ? HOST_CHARACTERS ":%" : HOST_CHARACTERS;
    return host[strspn(host, allowed)] == '\0';
}

/* For a host that has passed the checks below. */
static bool is_ip_address(const char *host)
{
    return strchr(host, ':') || host[strspn(host, DIGITS ".")] == '\0';
}

/* Tells IPv6 from a mistake such as "host:1:2". The resolver checks the details. */
static bool resembles_ipv6(const char *host)
{
    const size_t n = strcspn(host, "%");
    size_t colons_n = 0;
    for (size_t i = 0; i < n; i++)
        colons_n += host[i] == ':';
    return strspn(host, HEX_DIGITS ":.") == n && (strstr(host, "::") || colons_n >= 6);
}

/* getaddrinfo() accepts every form of inet_aton(3), so it would read 010.0.0.1 as 8.0.0.1, and
 * 10.1 as 10.0.0.1. */
static const char *check_typed_host(const char *host)
{
    if (strchr(host, ':'))
        return resembles_ipv6(host) ? nullptr : not_an_address;
    size_t numbers_n = 0;
    bool has_hex = false;
    bool has_octal = false;
    const char *at = host;
    do {
        const bool is_hex = strncasecmp(at, "0x", 2) == 0;
        const size_t n = is_hex ? 2 + strspn(at + 2, HEX_DIGITS) : strspn(at, DIGITS);
        if (n == 0 || (at[n] != '.' && at[n] != '\0'))
            return nullptr; /* a name */
        has_hex = has_hex || is_hex;
        has_octal = has_octal || (!is_hex && at[0] == '0' && n > 1);
        numbers_n++;
        at += n;
    } while (*at++ == '.');
    if (has_octal)
        return "contains a number with a leading zero, which the system would read as octal. "
               "Remove the leading zeros";
    if (has_hex || numbers_n < 4)
        return "contains a shortened or hexadecimal IPv4 address, which may mean another machine "
               "than you expect. Write four decimal numbers, such as 127.0.0.1";
    return nullptr;
}

static const char *check_host(const char *host, enum zn_host_use use)
{
    const bool listens = use == ZN_HOST_LISTEN || use == ZN_HOST_HTTP;
    const char *problem = use != ZN_HOST_STORED ? check_typed_host(host) : nullptr;
    if (problem)
        return problem;
    if (!zn_host_valid(host))
        return not_a_host;
    if (listens && !is_ip_address(host) && strcmp(host, "localhost") != 0)
        return "is not a numeric address. Use localhost, an IP address of this machine, or 0.0.0.0 "
               "for all interfaces";
    if (!listens && host[strspn(host, "0.:")] == '\0')
        return "cannot be reached from other machines. Use the machine's own address here. To "
               "listen on all interfaces, start the replica with the option `listen` set to "
               "0.0.0.0";
    return nullptr;
}

/* ---- the whole text ---- */

static bool begins_with(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* Copies what a person has typed to `bare`, without white space and without the parts of a URL. */
static const char *unwrap(const char *text, enum zn_host_use use, char bare[ZN_ENDPOINT_MAX + 1])
{
    static const char white_space[] = " \t\r\n";
    static const char *const quotes[] = {"\"", "'", "\u2018", "\u2019", "\u201c", "\u201d"};
    for (size_t i = 0; i < sizeof quotes / sizeof quotes[0]; i++)
        if (strstr(text, quotes[i]))
            return "contains quotes. Remove them from the value";
    text += strspn(text, white_space);
    size_t n = strlen(text);
    while (n > 0 && strchr(white_space, text[n - 1]))
        n--;
    const char *scheme_end = strstr(text, "://");
    if (scheme_end) {
        if (use != ZN_HOST_HTTP && !begins_with(text, "tcp://"))
            return "names a protocol that replicas do not use. Use \"host:port\" or "
                   "\"tcp://host:port\"";
        if (!begins_with(text, "tcp://") && !begins_with(text, "http://"))
            return "names a protocol that the server does not use. Use http://, and a proxy for "
                   "TLS";
        n -= (size_t)(scheme_end + 3 - text);
        text = scheme_end + 3;
        if (n > 0 && text[n - 1] == '/')
            n--;
        if (memchr(text, '/', n))
            return "contains a path. Remove everything after the port";
    }
    if (n > ZN_ENDPOINT_MAX)
        return too_long;
    if (n > 0 && n <= 5 && strspn(text, DIGITS) == n)
        return "is only a port. Put a host and a colon before it, as in localhost:3264";
    memcpy(bare, text, n);
    bare[n] = '\0';
    return nullptr;
}

/* Several colons without brackets are an IPv6 address without a port. */
static const char *split(const char *text, struct zn_host_port *out)
{
    const char *host = text;
    const char *rest = strchr(text, ':');
    if (!rest || rest != strrchr(text, ':'))
        rest = text + strlen(text);
    size_t host_bytes = (size_t)(rest - text);
    if (text[0] == '[') {
        host = text + 1;
        host_bytes = strcspn(host, "]");
        if (host[host_bytes] != ']')
            return not_an_address;
        if (host_bytes == 0)
            return not_a_host;
        rest = host + host_bytes + 1;
    }
    uint64_t port = 0;
    if (text[0] == '\0' || (rest[0] != '\0' && rest[0] != ':'))
        return not_an_address;
    if (rest[0] == ':' && zn_parse_u64(rest + 1, 1, UINT16_MAX, &port) != 0)
        return "does not contain a valid port. Put a number from 1 to 65535 after the colon";
    if (host_bytes > ZN_HOST_MAX)
        return too_long;
    *out = (struct zn_host_port){.port = (uint16_t)port};
    memcpy(out->host, host, host_bytes);
    return nullptr;
}

const char *zn_host_port_read(const char *text, enum zn_host_use use, struct zn_host_port *out)
{
    char bare[ZN_ENDPOINT_MAX + 1];
    const bool is_typed = use != ZN_HOST_STORED;
    const char *problem = is_typed ? unwrap(text, use, bare) : nullptr;
    if (!problem)
        problem = split(is_typed ? bare : text, out);
    if (problem)
        return problem;
    if (out->host[0] == '\0' || strcmp(out->host, "*") == 0)
        stpcpy(out->host, "0.0.0.0");
    /* Other names keep their case, because the hash of a peers file covers them as written. */
    if (is_typed &&
        (strcasecmp(out->host, "localhost") == 0 || strcasecmp(out->host, "localhost.") == 0))
        stpcpy(out->host, "localhost");
    problem = check_host(out->host, use);
    if (!problem && use == ZN_HOST_HTTP && out->port == 0)
        return "has no port. Add a colon and a port";
    return problem;
}

int zn_host_port_read_option(const char *option, const char *text, enum zn_host_use use,
                             struct zn_host_port *out, struct zmqnet_diag *diag)
{
    const char *problem = zn_host_port_read(text, use, out);
    if (!problem)
        return 0;
    return zn_error_set(diag, ZMQNET_EINVAL, "%.80s: the option `%s` %s", text[0] ? text : "\"\"",
                        option, problem);
}

bool zn_host_port_parse(const char *text, uint16_t port, struct zn_host_port *out)
{
    struct zn_host_port address;
    if (zn_host_port_read(text, ZN_HOST_STORED, &address) || (address.port == 0 && port == 0))
        return false;
    if (address.port == 0)
        address.port = port;
    *out = address;
    return true;
}

void zn_host_port_write(const struct zn_host_port *address, char text[ZN_ENDPOINT_MAX + 1])
{
    int n = snprintf(text, ZN_ENDPOINT_MAX + 1, strchr(address->host, ':') ? "[%s]" : "%s",
                     address->host);
    if (address->port != 0)
        snprintf(text + n, ZN_ENDPOINT_MAX + 1 - (size_t)n, ":%u", (unsigned)address->port);
}
