/* SPDX-License-Identifier: MIT */
#include "os/address.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "os/poller.h"
#include "os/thread.h"

socklen_t zn_address_bytes(const union zn_address *a)
{
    return a->any.sa_family == AF_INET6 ? sizeof a->v6 : sizeof a->v4;
}

uint64_t zn_address_owner(const union zn_address *a)
{
    const uint8_t *b = a->v6.sin6_addr.s6_addr;
    uint32_t v4 = ntohl(a->v4.sin_addr.s_addr);
    uint64_t network = 0;
    if (zn_address_is_local(a))
        return 1ull << 63;
    if (a->any.sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr))
        v4 = INADDR_LOOPBACK; /* localhost may mean either */
    else if (a->any.sa_family == AF_INET6)
        for (int i = 0; i < 8; i++)
            network = network << 8 | b[i];
    if (network != 0)
        return network;
    return v4 >> 24 == IN_LOOPBACKNET ? v4 | 1ull << 63 : v4;
}

const char *zn_address_text(const union zn_address *a, char *text)
{
    char host[64], service[8];
    if (zn_address_is_local(a))
        return memcpy(text, "local", sizeof "local");
    if (getnameinfo(&a->any, zn_address_bytes(a), host, sizeof host, service, sizeof service,
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0)
        host[0] = service[0] = '\0';
    snprintf(text, ZN_ADDRESS_TEXT_MAX, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, service);
    return text;
}

/* ---- look-ups ---- */

struct lookup {
    int fd; /* the end to write to */
    uint16_t port;
    char host[ZN_HOST_MAX + 1];
};

struct found {
    int n;
    union zn_address at[ZN_ADDRESSES_MAX];
};

/* The reader may have closed the pipe. SIGPIPE is blocked in this thread. */
static void *lookup_main(void *arg)
{
    struct lookup *l = arg;
    struct found found = {0};
    found.n = zn_address_find(l->host, l->port, false, found.at);
    (void)zn_pipe_write(l->fd, &found, sizeof found);
    zn_fd_close(&l->fd);
    free(l);
    return NULL;
}

int zn_lookup_begin(const char *host, uint16_t port)
{
    struct lookup *l = calloc(1, sizeof *l);
    int fds[2];
    pthread_t thread;
    if (!l || zn_pipe_open(fds) != 0) {
        free(l);
        return -1;
    }
    l->fd = fds[1];
    l->port = port;
    snprintf(l->host, sizeof l->host, "%s", host);
    /* getaddrinfo() runs the modules that nsswitch.conf names, whose needs we do not know. */
    if (zn_thread_start(&thread, ZN_STACK_LARGE, lookup_main, l)) {
        zn_thread_detach(thread);
        return fds[0];
    }
    zn_fd_close(&fds[0]);
    zn_fd_close(&fds[1]);
    free(l);
    return -1;
}

int zn_lookup_result(int fd, union zn_address *out)
{
    struct found found;
    if (zn_pipe_read(fd, &found, sizeof found) != sizeof found)
        return -1;
    memcpy(out, found.at, sizeof found.at);
    return found.n;
}
