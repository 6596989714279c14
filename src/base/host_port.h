/* SPDX-License-Identifier: MIT */
/* The spelling of a TCP address. No name is looked up. No state; any thread. */
#ifndef ZN_BASE_HOST_PORT_H
#define ZN_BASE_HOST_PORT_H

#include <stdint.h>

#include "base/limits.h"
#include "zmqnet.h"

struct zn_host_port {
    char host[ZN_HOST_MAX + 1]; /* without brackets */
    uint16_t port;              /* 0: the text has no port */
};

enum zn_host_use {
    /* Others connect to the address, so it must name one machine. */
    ZN_HOST_DIALLED,
    /* The same, but a replica has stored or sent the address. The host is taken as it is, because
     * an earlier release may have admitted a machine under a spelling that is now refused. */
    ZN_HOST_STORED,
    /* The host must be numeric or localhost. "*" and an omitted host become 0.0.0.0. */
    ZN_HOST_LISTEN,
    /* The same, but the port is required, and the text may begin with "http://". */
    ZN_HOST_HTTP,
};

/* Reads "HOST", "HOST:PORT" or "[IPV6]:PORT". Unless the address is stored, the text may have
 * surrounding white space and "tcp://", and "localhost" may be in any letter case. Returns nullptr,
 * or the problem and its remedy as a sentence whose subject, the text, is left out. */
[[nodiscard]] const char *zn_host_port_read(const char *text, enum zn_host_use use,
                                            struct zn_host_port *out);
/* Like zn_host_port_read(), for the value of an option. Returns 0 or ZMQNET_EINVAL. */
[[nodiscard]] int zn_host_port_read_option(const char *option, const char *text,
                                           enum zn_host_use use, struct zn_host_port *out,
                                           struct zmqnet_diag *diag);
/* Reads a stored address. If `port` is not 0, the text may omit the port. Returns false, and leaves
 * *out unchanged, if the address is invalid. */
bool zn_host_port_parse(const char *text, uint16_t port, struct zn_host_port *out);
/* Writes the form in which an address is stored. A port of 0 is left out. */
void zn_host_port_write(const struct zn_host_port *address, char text[ZN_ENDPOINT_MAX + 1]);

/* Returns whether a stored `host` is a host name, an IPv4 address, or an IPv6 address with or
 * without a zone. A text that contains colons is treated as IPv6. */
bool zn_host_valid(const char *host);

#endif
