/* SPDX-License-Identifier: MIT */
/* The functions of os/address.h that ask the system. */
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "os/address.h"

int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    char service[8];
    int n = 0;
    if (strcasecmp(host, "localhost") == 0 || strcasecmp(host, "localhost.") == 0) {
        n = zn_address_find("::1", port, true, out);
        return n + zn_address_find("127.0.0.1", port, true, out + n);
    }
    hints.ai_flags = AI_NUMERICSERV | (numeric ? AI_NUMERICHOST : 0);
    snprintf(service, sizeof service, "%u", (unsigned)port);
    if (getaddrinfo(host, service, &hints, &list) != 0)
        return 0;
    for (const struct addrinfo *a = list; a && n < ZN_ADDRESSES_MAX; a = a->ai_next)
        if (a->ai_family == AF_INET || a->ai_family == AF_INET6)
            memcpy(&out[n++], a->ai_addr, a->ai_addrlen);
    freeaddrinfo(list);
    return n;
}

static bool is_reachable(const struct ifaddrs *at, int family)
{
    const union zn_address *address = (const union zn_address *)(const void *)at->ifa_addr;
    if (!address || address->any.sa_family != family)
        return false;
    if (!(at->ifa_flags & IFF_UP) || (at->ifa_flags & IFF_LOOPBACK))
        return false;
    return family == AF_INET || !IN6_IS_ADDR_LINKLOCAL(&address->v6.sin6_addr);
}

int zn_address_list_own(union zn_address *out)
{
    static const struct {
        int family;
        size_t bytes;
    } families[] = {{AF_INET, sizeof out->v4}, {AF_INET6, sizeof out->v6}};
    struct ifaddrs *list = NULL;
    int n = 0;
    if (getifaddrs(&list) != 0)
        return 0;
    for (size_t i = 0; i < 2; i++)
        for (const struct ifaddrs *at = list; at && n < ZN_ADDRESSES_MAX; at = at->ifa_next)
            if (is_reachable(at, families[i].family))
                memcpy(&out[n++], at->ifa_addr, families[i].bytes);
    freeifaddrs(list);
    return n;
}

bool zn_address_is_own(const union zn_address *a)
{
    struct ifaddrs *list = nullptr;
    bool is_own = false;
    if (getifaddrs(&list) != 0)
        return false;
    for (const struct ifaddrs *at = list; at && !is_own; at = at->ifa_next) {
        const union zn_address *own = (const union zn_address *)(const void *)at->ifa_addr;
        if (own && (own->any.sa_family == AF_INET || own->any.sa_family == AF_INET6))
            is_own = zn_address_same_host(own, a);
    }
    freeifaddrs(list);
    return is_own;
}
