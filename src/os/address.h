/* SPDX-License-Identifier: MIT */
/* TCP addresses, and the look-up of names. */
#ifndef ZN_OS_ADDRESS_H
#define ZN_OS_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define ZN_ADDRESS_TEXT_MAX 80 /* "[v6%scope]:65535" */
#define ZN_ADDRESSES_MAX 8     /* of a name; further addresses are not tried */

union zn_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

socklen_t zn_address_bytes(const union zn_address *a);
/* Whom the address belongs to, as a number; of IPv6 the network, because a machine can choose among
 * many addresses in it. The highest bit is set for addresses that other machines have too:
 * loopback, link-local and unique local ones. */
uint64_t zn_address_owner(const union zn_address *a);
/* The addresses of a host, the best first. Returns the number, at most ZN_ADDRESSES_MAX. `numeric`:
 * looks up no name. Otherwise the call may block for long. */
int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out);
/* The same for "ADDRESS" or "ADDRESS:PORT", numeric or localhost; an IPv6 address is in brackets if
 * a port follows. `port`: if the text has none; 0: the text needs one. */
int zn_address_parse(const char *text, uint16_t port, union zn_address *out);
/* Returns `text`, a buffer of ZN_ADDRESS_TEXT_MAX bytes. */
const char *zn_address_text(const union zn_address *a, char *text);

/* Looks a name up in a thread, because name servers may be slow. Returns a descriptor, which is
 * readable when the look-up is done, and may be closed before; -1: no memory, no descriptor or no
 * thread is left. */
int zn_lookup_begin(const char *host, uint16_t port);
/* What zn_address_find() returns; -1: not done. */
int zn_lookup_result(int fd, union zn_address *out);

#endif
