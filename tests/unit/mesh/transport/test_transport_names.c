/* SPDX-License-Identifier: MIT */
/* Dialling while the name service fails, hangs or errs. This file replaces os/resolver.c. */
#include "unit.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "mesh/transport/internal.h"
#include "transport_driver.h"

#define CASE(name) TEST_WITH(name, NULL, teardown)
#define RIGHT "127.0.0.1"
#define WRONG "127.0.0.2"
#define FAILS ""

static const char *_Atomic answer; /* for every name */
static pthread_mutex_t hang = PTHREAD_MUTEX_INITIALIZER;

int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out)
{
    if (!numeric) {
        pthread_mutex_lock(&hang);
        pthread_mutex_unlock(&hang);
    }
    out->v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
    return inet_pton(AF_INET, numeric ? host : answer, &out->v4.sin_addr);
}

bool zn_address_is_own(const union zn_address *) { return false; }

/* Three replicas. Returns the first, which knows the second by a name. */
static struct host *open_hosts(void)
{
    peers_make(3);
    peers.replicas[1].shown.host = "second";
    listen_at = RIGHT;
    for (int i = 0; i < 3; i++)
        host_open(i);
    answer = RIGHT;
    return hosts;
}

static void await_lookup(struct host *a) { UNTIL(a->t->dialers[1].lookup_fd < 0); }

static void dial_succeeds(struct host *a)
{
    a->dialled = 0;
    zn_transport_dial(a->t, 1, true);
    UNTIL(a->dialled == 1);
}

static void dial_fails(struct host *a, enum zmqnet_cause cause)
{
    a->cause = ZMQNET_CAUSE_NONE;
    zn_transport_dial(a->t, 1, true);
    UNTIL(a->cause == cause);
    zn_transport_undial(a->t, 1);
    await_lookup(a);
}

static void relocate(struct host *a, const char *host, uint16_t port)
{
    static zmqnet_peers next;
    next = peers;
    next.replicas[1].shown.host = host;
    next.replicas[1].shown.port = port;
    snprintf(next.replicas[1].endpoint, sizeof next.replicas[1].endpoint, "elsewhere");
    zn_transport_update(a->t, &next, NULL);
}

CASE(test_late_answer_replaces_stale_addresses)
{
    struct host *a = open_hosts();
    answer = WRONG;
    dial_fails(a, ZMQNET_CAUSE_REFUSED);
    pthread_mutex_lock(&hang);
    a->cause = ZMQNET_CAUSE_NONE;
    zn_transport_dial(a->t, 1, true);
    UNTIL(a->cause == ZMQNET_CAUSE_REFUSED);
    answer = RIGHT;
    pthread_mutex_unlock(&hang);
    UNTIL(a->dialled == 1);
}

CASE(test_wrong_answer_before_the_outage)
{
    struct host *a = open_hosts();
    dial_succeeds(a);
    answer = WRONG;
    zn_dialer_prefetch(a->t, 1);
    await_lookup(a);
    answer = FAILS;
    dial_succeeds(a);
}

CASE(test_new_port_keeps_the_addresses)
{
    struct host *a = open_hosts();
    dial_succeeds(a);
    answer = FAILS;
    relocate(a, "second", peers.replicas[2].shown.port);
    dial_succeeds(a);
    assert_true(say(a, a->last, "hello"));
    UNTIL(hosts[2].messages == 1);
}

CASE(test_new_host_forgets_them)
{
    struct host *a = open_hosts();
    dial_succeeds(a);
    answer = FAILS;
    relocate(a, "other", peers.replicas[1].shown.port);
    dial_fails(a, ZMQNET_CAUSE_UNRESOLVED);
}

CASE(test_new_host_is_looked_up_at_once)
{
    struct host *a = open_hosts();
    relocate(a, "other", peers.replicas[1].shown.port);
    await_lookup(a);
    answer = FAILS;
    dial_succeeds(a);
}

CASE(test_peer_that_has_dialled_us_is_looked_up)
{
    struct host *a = open_hosts(), *b = a + 1;
    zn_transport_dial(b->t, 0, false);
    UNTIL(b->dialled == 1);
    assert_true(say(b, b->last, "hello"));
    UNTIL(a->messages == 1);
    zn_transport_prove(a->t, 1, a->last, 0);
    await_lookup(a);
    answer = FAILS;
    dial_succeeds(a);
}
