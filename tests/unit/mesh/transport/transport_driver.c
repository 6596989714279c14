/* SPDX-License-Identifier: MIT */
#include "transport_driver.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/units.h"
#include "mesh/transport/limits.h"
#include "os/clock.h"
#include "ports.h"
#include "unit.h"

#define DEADLINE_US (20 * ZN_SECOND)

struct host hosts[HOSTS_MAX];
zmqnet_peers peers;
uint32_t clients_max;
const char *listen_at;
const struct zn_key_pair *own_keys;
uint64_t later_us;

/* ---- the sink ---- */

static void on_event(void *arg, const struct zn_event *event)
{
    struct host *h = arg;
    switch (event->type) {
    case ZN_EV_DIALLED:
        h->dialled++;
        h->last = event->connection;
        return;
    case ZN_EV_DIAL_FAILED:
        h->dial_failed++;
        h->cause = event->cause;
        snprintf(h->address, sizeof h->address, "%s", event->address);
        return;
    case ZN_EV_COUNT:
        assert_non_null(strchr(event->address, ':'));
        h->refused[event->counter + 1]++; /* the reverse of zn_counter_of() */
        return;
    case ZN_EV_CLOSED: h->closed++; return;
    case ZN_EV_PROGRESS: h->moved++; return;
    default: assert_int_equal(event->type, ZN_EV_REACHED);
    }
}

static bool on_awaited(void *arg, zn_connection c, struct zmqnet_id id, bool moved)
{
    struct host *h = arg;
    (void)c;
    assert_false(h->commits);
    h->awaited += moved;
    return id.seq != h->given_up;
}

/* Returns false if the bytes are no message of a replica. */
static bool read_part(struct host *h, zn_connection c, const uint8_t *bytes, size_t n)
{
    struct zn_msg msg;
    if (!h->decoder || zn_wire_read(h->decoder, bytes, n, &msg) != ZN_REFUSED_NOT)
        return false;
    int rc = zn_transport_reassemble(h->t, c, &msg, 8 << 20);
    h->too_long += rc == ZMQNET_ETOOBIG;
    h->strays += rc == ZMQNET_EPROTO;
    h->joined += rc == 0;
    if (rc == 0) {
        h->bytes = msg.body->bytes;
        h->text[0] = (char)msg.body->data[h->bytes - 1];
    }
    zn_blob_drop(&msg.body);
    return true;
}

static bool on_message(void *arg, zn_return_address from, const uint8_t *bytes, size_t n)
{
    struct host *h = arg;
    zn_connection c = zn_return_connection(from);
    uint8_t *out;
    h->last = c;
    if (read_part(h, c, bytes, n))
        return true;
    h->messages++;
    h->from = from;
    h->bytes = n;
    snprintf(h->text, sizeof h->text, "%.*s", (int)(n < 63 ? n : 63), (const char *)bytes);
    if (strcmp(h->text, "other") == 0 && h->other_after == 0)
        h->other_after = h->messages;
    if (strcmp(h->text, "replica") == 0)
        zn_transport_prove(h->t, 0, c, 0);
    if (h->echo && zn_transport_reserve(h->t, from, n, &out)) {
        memcpy(out, bytes, n);
        h->commits = true;
        zn_transport_commit(h->t, n);
        h->commits = false;
    }
    return !h->picky;
}

/* ---- hosts ---- */

void peers_make(unsigned n)
{
    memset(&peers, 0, sizeof peers);
    for (; peers.n < n; peers.n++) {
        struct zmqnet_replica *r = &peers.replicas[peers.n].shown;
        *r = (struct zmqnet_replica){.name = "replica", .host = "127.0.0.1", .endpoint = "here"};
        r->port = ports_take();
    }
}

struct host *host_open(int self)
{
    struct zmqnet_diag diag;
    struct host *h = hosts;
    while (h->t)
        h++;
    memset(h, 0, sizeof *h);
    h->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    struct zn_transport_config config = {
        .peers = &peers,
        .keys = own_keys,
        .self = self,
        .listen = listen_at,
        .frame_max = 8u << 20,
        .clients_max = clients_max ? clients_max : 100,
        .unauthenticated_max = ZN_UNAUTHENTICATED_MAX,
        .sink = {h, on_event, on_awaited, on_message},
    };
    if (zn_transport_open(&config, &h->t, &diag) != 0)
        fail_msg("%s", diag.text);
    assert_int_equal(zn_transport_begin(h->t, h->epoll_fd), 0);
    return h;
}

int teardown(void **state)
{
    (void)state;
    for (struct host *h = hosts; h < hosts + HOSTS_MAX; h++) {
        bool open = h->t != NULL;
        zn_transport_close(&h->t);
        if (open)
            close(h->epoll_fd);
    }
    clients_max = 0;
    later_us = 0;
    listen_at = NULL;
    return 0;
}

static void turn(struct host *h, int wait_ms)
{
    struct epoll_event events[64];
    int n = epoll_wait(h->epoll_fd, events, 64, wait_ms);
    zn_transport_turn(h->t, zn_clock_us() + later_us, events, n);
    zn_transport_flush(h->t);
}

void turn_all(void)
{
    for (struct host *h = hosts; h < hosts + HOSTS_MAX; h++)
        if (h->t)
            turn(h, 1);
}

uint64_t deadline(void) { return zn_clock_us() + DEADLINE_US; }

void turn_or_fail(uint64_t until_us, const char *condition)
{
    turn_all();
    if (zn_clock_us() > until_us)
        fail_msg("this did not happen: %s", condition);
}

bool say(struct host *h, zn_return_address to, const char *text)
{
    uint8_t *out;
    if (!zn_transport_reserve(h->t, to, 1000, &out))
        return false;
    memcpy(out, text, strlen(text));
    zn_transport_commit(h->t, strlen(text));
    return true;
}

bool say_bytes(struct host *h, zn_return_address to, char byte, size_t n)
{
    uint8_t *out;
    if (!zn_transport_reserve(h->t, to, n, &out))
        return false;
    memset(out, byte, n);
    zn_transport_commit(h->t, n);
    return true;
}

/* ---- unauthenticated connections ---- */

uint32_t plain_source = INADDR_LOOPBACK;

int plain(int replica)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_port = htons(peers.replicas[replica].shown.port)};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    struct sockaddr_in source = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(plain_source)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fd, (void *)&source, sizeof source), 0);
    assert_int_equal(connect(fd, (void *)&at, sizeof at), 0);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    return fd;
}

void plain_write(int fd, const void *bytes, size_t n)
{
    while (n > 0) {
        ssize_t sent = send(fd, bytes, n, MSG_NOSIGNAL);
        if (sent > 0) {
            bytes = (const char *)bytes + sent;
            n -= (size_t)sent;
        } else {
            assert_int_equal(errno, EAGAIN);
        }
        turn_all();
    }
}

#define ZEROS_16 "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
const char dealer_greets[] = "\377\0\0\0\0\0\0\0\0\177\3\0NULL" ZEROS_16 ZEROS_16 ZEROS_16
                             "\4\34\5READY\13Socket-Type\0\0\0\6DEALER";
const size_t dealer_greets_bytes = sizeof dealer_greets - 1;

int plain_dealer(int replica)
{
    int fd = plain(replica);
    plain_write(fd, dealer_greets, dealer_greets_bytes);
    return fd;
}

bool plain_closed(int fd)
{
    char bytes[4096];
    ssize_t n;
    while ((n = recv(fd, bytes, sizeof bytes, 0)) > 0)
        ;
    return n == 0 || errno != EAGAIN;
}

int files_open(void)
{
    DIR *dir = opendir("/proc/self/fd");
    int n = 0;
    while (readdir(dir))
        n++;
    closedir(dir);
    return n;
}
