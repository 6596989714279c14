/* SPDX-License-Identifier: MIT */
/* TCP addresses, and the look-up of names. */
#ifndef ZN_OS_ADDRESS_H
#define ZN_OS_ADDRESS_H

#include <netinet/in.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>

#include "os/limits.h"

#define ZN_ADDRESS_TEXT_MAX 80 /* buffer size for the longest form, "[v6%scope]:65535" */

union zn_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Returns whether this is an end of a Unix socket (os/local_socket.h). Only the family of such an
 * address has a meaning. */
static inline bool zn_address_is_local(const union zn_address *a)
{
    return a->any.sa_family == AF_UNIX;
}

/* Returns the host of a TCP address in the form of IPv6, in which an IPv4 address is mapped. */
static inline struct in6_addr zn_address_host(const union zn_address *a)
{
    struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};
    if (a->any.sa_family == AF_INET6)
        return a->v6.sin6_addr;
    memcpy(&mapped.s6_addr[12], &a->v4.sin_addr, sizeof a->v4.sin_addr);
    return mapped;
}

/* Returns whether two TCP addresses differ only in their ports. */
static inline bool zn_address_same_host(const union zn_address *a, const union zn_address *b)
{
    const struct in6_addr first = zn_address_host(a), second = zn_address_host(b);
    return memcmp(&first, &second, sizeof first) == 0 &&
           (!IN6_IS_ADDR_LINKLOCAL(&first) || a->v6.sin6_scope_id == b->v6.sin6_scope_id);
}

static inline bool zn_address_is_loopback(const union zn_address *a)
{
    const struct in6_addr host = zn_address_host(a);
    return IN6_IS_ADDR_LOOPBACK(&host) ||
           (IN6_IS_ADDR_V4MAPPED(&host) && host.s6_addr[12] == IN_LOOPBACKNET);
}

socklen_t zn_address_bytes(const union zn_address *a);
/* Returns a number that identifies the owner of the address. For IPv6 the owner is the network,
 * because a machine can choose among many addresses in it. The highest bit is set for addresses
 * that are not globally unique: Unix sockets, and loopback, link-local and unique local
 * addresses. */
uint64_t zn_address_owner(const union zn_address *a);
/* Resolves a host into `out`, best address first. Returns the number of addresses, at most
 * ZN_ADDRESSES_MAX. If `numeric` is set, no name is looked up. Otherwise the call may block for a
 * long time. "localhost", in any letter case and with or without a final dot, needs no lookup: it
 * is always ::1 and 127.0.0.1 (RFC 6761, section 6.3). */
int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out);
/* Lists the addresses of this machine's interfaces that are up, except loopback and link-local
 * addresses. Returns their number, at most ZN_ADDRESSES_MAX. IPv4 comes first. */
int zn_address_list_own(union zn_address *out);
/* Returns whether an interface of this machine has this address. */
[[nodiscard]] bool zn_address_is_own(const union zn_address *a);
/* Formats the address into `text`, a buffer of ZN_ADDRESS_TEXT_MAX bytes, and returns `text`. */
const char *zn_address_text(const union zn_address *a, char *text);

/* Looks up a name in a thread, because name servers may be slow. Returns a descriptor that becomes
 * readable when the lookup is done, and that may be closed earlier. Returns -1 if memory,
 * descriptors or threads are exhausted. */
int zn_lookup_begin(const char *host, uint16_t port);
/* Returns the result of a lookup, as zn_address_find() does, or -1 if the lookup is not done
 * yet. */
int zn_lookup_result(int fd, union zn_address *out);

#endif
