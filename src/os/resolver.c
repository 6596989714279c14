/* SPDX-License-Identifier: MIT */
/* The one function of os/address.h that asks the system. */
#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "os/address.h"

int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    char service[8];
    int n = 0;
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
