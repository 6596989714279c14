/* SPDX-License-Identifier: MIT */
/* Transports in the test's own thread, which turns them all until a condition holds and counts what
 * they report. */
#ifndef ZN_TESTS_TRANSPORT_DRIVER_H
#define ZN_TESTS_TRANSPORT_DRIVER_H

#include <stdint.h>

#include "base/limits.h"
#include "mesh/transport/transport.h"
#include "mesh/wire/codec.h"

#define HOSTS_MAX 4

/* One replica, or a client. Whoever says "replica" is proved to be one. */
struct host {
    struct zn_transport *t;
    int epoll_fd;
    bool echo;  /* answers every message with itself */
    bool picky; /* takes no message for valid */
    int dialled, dial_failed, closed, moved, messages;
    int other_after;   /* messages before the first one that says "other" */
    int awaited;       /* requests about messages that had moved */
    uint64_t given_up; /* nobody waits for this one */
    bool commits;      /* as the mesh's actions do, which a request would change */
    int refused[ZN_REFUSALS_N];
    enum zmqnet_cause cause; /* of the last dial that failed */
    char address[ZN_HOST_MAX + 8];
    zn_connection last; /* that was dialled or has sent a message */
    zn_return_address from;
    size_t bytes; /* of the last message, and its start */
    char text[64];
    struct zn_decoder *decoder; /* not NULL: messages are read, and their chunks joined */
    int joined, too_long, strays;
};

extern struct host hosts[HOSTS_MAX];
extern zmqnet_peers peers;
extern uint32_t clients_max;
extern const char *listen_at;
extern const struct zn_key_pair *own_keys; /* of the next host; NULL: none */
extern uint64_t later_us;                  /* how far the transports' clock is ahead */

/* Replicas at free ports of 127.0.0.1. */
void peers_make(unsigned n);
/* self -1: a client. */
struct host *host_open(int self);
int teardown(void **state);

/* One turn of every host. */
void turn_all(void);
/* Turns until the condition holds; fails the test after a long time. */
#define UNTIL(condition)                                                                           \
    for (uint64_t until_us = deadline(); !(condition);)                                            \
    turn_or_fail(until_us, #condition)
uint64_t deadline(void);
void turn_or_fail(uint64_t until_us, const char *condition);

/* Sends a text as one message. Returns what zn_transport_reserve() does. */
bool say(struct host *h, zn_return_address to, const char *text);
/* Sends n times the same byte. */
bool say_bytes(struct host *h, zn_return_address to, char byte, size_t n);

/* ---- connections without a transport, which never block ---- */

extern uint32_t plain_source; /* of the next connections */
int plain(int replica);
void plain_write(int fd, const void *bytes, size_t n);
/* What a DEALER says before its first message, and a connection that has said that. */
extern const char dealer_greets[];
extern const size_t dealer_greets_bytes;
int plain_dealer(int replica);
/* The other side has closed it. Drops what can be read. */
bool plain_closed(int fd);

/* Descriptors that this process has open. */
int files_open(void);

#endif
