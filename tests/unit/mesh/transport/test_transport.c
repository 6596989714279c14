/* SPDX-License-Identifier: MIT */
/* Transports with each other: dialling, messages of every length, and the end of connections. */
#include "unit.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/units.h"
#include "mesh/core/limits.h"
#include "mesh/transport/limits.h"
#include "os/clock.h"
#include "transport_driver.h"

#define CASE(name) TEST_WITH(name, NULL, teardown)

/* Two replicas, the first of which has dialled the second. */
static struct host *pair(void)
{
    peers_make(2);
    struct host *a = host_open(0);
    host_open(1);
    zn_transport_dial(a->t, 1, false);
    UNTIL(a->dialled == 1);
    return a;
}

CASE(test_messages_travel_in_both_directions)
{
    struct host *a = pair(), *b = a + 1;
    b->echo = true;
    assert_true(say(a, a->last, "one"));
    assert_true(say(a, a->last, "two"));
    UNTIL(a->messages == 2);
    assert_string_equal(a->text, "two");
    /* Either side may begin. */
    assert_true(say(b, b->last, "three"));
    UNTIL(a->messages == 3);
    assert_string_equal(a->text, "three");
}

CASE(test_messages_of_every_length_keep_the_framing)
{
    static const size_t lengths[] = {1,     255,     256,     16383,       16384,           65536,
                                     70000, 1000000, 1 << 20, 5 << 20 | 1, (8u << 20) - 300};
    struct host *a = pair(), *b = a + 1;
    b->echo = true;
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        int before = a->messages;
        assert_true(say_bytes(a, a->last, 'a', lengths[i]));
        assert_true(say(a, a->last, "next"));
        UNTIL(a->messages == before + 2);
        assert_string_equal(a->text, "next");
    }
}

/* A connection that is not read takes everything, but says that it has no capacity for messages
 * without an answer. */
CASE(test_an_unread_connection_reports_that_it_is_full)
{
    struct host *a = pair();
    struct zn_transport *b = hosts[1].t;
    int sent = 1;
    say(a, a->last, "replica");
    UNTIL(hosts[1].messages == sent);
    hosts[1].t = NULL; /* is not turned */
    while (zn_transport_can_post(a->t, a->last)) {
        assert_true(say_bytes(a, a->last, 'x', 1 << 20));
        sent++;
        turn_all();
    }
    assert_in_range(sent, ZN_QUEUE_BYTES_MAX >> 20, 200);
    hosts[1].t = b;
    int moved = a->moved;
    UNTIL(hosts[1].messages == sent);
    assert_true(zn_transport_can_post(a->t, a->last));
    assert_true(a->moved > moved && hosts[1].moved > 0);
    /* A user would have seen: unread PONGs to a replica that says it is closing use up the
     * memory. */
    const struct zn_msg pong = {.type = ZN_BOUNCE, .kind = ZN_PONG, .closing = true};
    for (int n = 0; zn_transport_send(b, hosts[1].last, &pong); n++)
        assert_true(n < 1000000);
}

/* A replica that asks and never reads would otherwise use up the memory. */
CASE(test_a_connection_that_is_never_read_is_closed)
{
    struct host *a = pair();
    struct zn_transport *b = hosts[1].t;
    int sent = 0;
    hosts[1].t = NULL; /* is not turned */
    for (; say_bytes(a, a->last, 'x', 1 << 20); sent++)
        turn_all();
    assert_in_range(sent, (ZN_UNSENT_BYTES_MAX >> 20) - 1, 400);
    UNTIL(a->closed == 1);
    hosts[1].t = b;
}

static bool queue(struct host *h, uint64_t seq, size_t n)
{
    struct zn_msg msg = {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {1, seq}};
    assert_int_equal(zn_blob_make(n, &msg.body), 0);
    memset(msg.body->data, (int)seq, n);
    bool taken = zn_transport_send(h->t, h->last, &msg);
    zn_blob_drop(&msg.body);
    return taken;
}

/* As only a faulty replica would: the queue sends a long body with `body_bytes`. */
static void say_chunk(struct host *h, enum zn_kind kind, uint64_t body_bytes)
{
    struct zn_blob body = {.refs = 1, .bytes = 5, .data = (uint8_t *)"bytes"};
    const struct zn_msg msg = {.kind = kind, .id = {1, 1}, .body = &body, .body_bytes = body_bytes};
    uint8_t *out;
    assert_true(zn_transport_reserve(h->t, h->last, zn_wire_size_max(&msg), &out));
    zn_transport_commit(h->t, zn_wire_write(&msg, out));
}

/* Chunks that belong to nothing, or are longer than announced, do no harm. */
CASE(test_stray_chunks_do_no_harm)
{
    struct host *a = pair(), *b = a + 1;
    say(a, a->last, "replica");
    UNTIL(b->messages == 1);
    assert_int_equal(zn_decoder_new(100, &b->decoder), 0);
    say_chunk(a, ZN_PART, 0);
    UNTIL(b->strays == 1);
    say_chunk(a, ZN_REQUEST, 9); /* four bytes are missing */
    say_chunk(a, ZN_PART, 0);
    UNTIL(b->strays == 2);
    say_chunk(a, ZN_REQUEST, 10);
    say_chunk(a, ZN_REPLY, 15); /* the last message never ends */
    say_chunk(a, ZN_PART, 0);
    say_chunk(a, ZN_PART, 0);
    UNTIL(b->joined == 1);
    assert_int_equal(b->bytes, 15);
    say_chunk(a, ZN_REQUEST, UINT64_MAX);
    UNTIL(b->too_long == 1);
    say_chunk(a, ZN_REQUEST, 3);
    UNTIL(b->joined == 2);
    free(b->decoder);
}

/* Long messages let short ones pass, and arrive whole, unless nobody waits for them. */
CASE(test_long_messages_arrive_whole_and_let_short_ones_pass)
{
    enum { LONG = 8 << 20 };
    struct host *a = pair(), *b = a + 1;
    say(a, a->last, "replica");
    UNTIL(b->messages == 1);
    zn_transport_prove(a->t, 1, a->last, 0);
    assert_int_equal(zn_decoder_new(LONG, &b->decoder), 0);
    a->given_up = 2;
    for (uint64_t seq = 1; seq <= 3; seq++)
        assert_true(queue(a, seq, LONG - seq));
    assert_true(zn_transport_is_sending(a->t));
    turn_all();
    assert_true(say(a, a->last, "short"));
    UNTIL(strcmp(b->text, "short") == 0);
    assert_int_equal(b->joined, 0);
    UNTIL(b->joined == 2);
    assert_int_equal(b->bytes, LONG - 3);
    assert_int_equal(b->text[0], 3);
    assert_true(a->awaited > 0 && b->moved > 0);
    UNTIL(!zn_transport_is_sending(a->t));

    /* The receiver skips what is too long, and a lost connection takes the queue along. */
    assert_true(queue(a, 4, LONG + 1));
    assert_true(queue(a, 5, LONG));
    UNTIL(b->joined == 3);
    assert_int_equal(b->text[0], 5);
    assert_int_equal(b->too_long, 1);
    assert_true(queue(a, 6, LONG));
    zn_transport_drop(a->t, a->last);
    assert_false(queue(a, 7, LONG));
    UNTIL(b->closed == 1);
    assert_int_equal(b->joined, 3);
    free(b->decoder);
}

/* A client in a loop of its own reads the connection of the last answer without asking epoll, but
 * soon asks again: other events may be waiting. */
CASE(test_a_client_skips_epoll_only_while_answers_come)
{
    struct epoll_event event;
    peers_make(1);
    struct host *replica = host_open(0), *client = host_open(-1);
    replica->echo = true;
    zn_transport_dial(client->t, 0, false);
    UNTIL(client->dialled == 1);
    say(client, client->last, "echo");
    UNTIL(client->messages == 1);
    assert_false(zn_transport_expect(replica->t, &event));
    int expected = 0;
    for (; zn_transport_expect(client->t, &event); expected++) {
        say(client, client->last, "again");
        UNTIL(client->messages == 2 + expected);
    }
    assert_int_equal(expected, ZN_EXPECTED_MAX);

    assert_true(zn_transport_expect(client->t, &event));
    zn_transport_turn(client->t, zn_clock_us(), &event, 1);
    assert_false(zn_transport_expect(client->t, &event)); /* no answer had come */
}

static const char ping[] = "\4\7\4PING\0";

CASE(test_a_ping_is_progress)
{
    peers_make(1);
    struct host *h = host_open(0);
    int fd = plain_dealer(0);
    plain_write(fd, "\0\7replica", 9);
    UNTIL(h->messages == 1);
    int moved = h->moved;
    plain_write(fd, ping, sizeof ping);
    UNTIL(h->moved > moved);
    close(fd);
}

/* Announces a version of ZMTP, and sends an incomplete frame until the host has seen progress. */
static bool gets_ping(struct host *h, char major, char minor)
{
    enum { VERSION_AT = 10, VERSION_END = 12 };
    static const char head[] = "\2\0\0\0\0\0\x10\0\0";
    int fd = plain(0);
    int messages = h->messages;
    plain_write(fd, dealer_greets, VERSION_AT);
    plain_write(fd, (char[]){major, minor}, 2);
    plain_write(fd, dealer_greets + VERSION_END, dealer_greets_bytes - VERSION_END);
    plain_write(fd, "\0\7replica", 9);
    UNTIL(h->messages > messages);

    int moved = h->moved;
    plain_write(fd, head, sizeof head - 1);
    for (uint64_t until_us = deadline(); h->moved == moved;) {
        plain_write(fd, "x", 1);
        turn_or_fail(until_us, "the host sees progress");
    }

    char heard[4096] = {0};
    size_t n = 0;
    say(h, h->from, "the end");
    for (uint64_t until_us = deadline(); !memmem(heard, n, "the end", 7);) {
        turn_or_fail(until_us, "the last message arrives");
        ssize_t got = recv(fd, heard + n, sizeof heard - n, 0);
        n += got > 0 ? (size_t)got : 0;
    }
    close(fd);
    return memmem(heard, n, ping, sizeof ping) != NULL;
}

CASE(test_only_a_version_with_ping_is_told_of_progress)
{
    peers_make(1);
    struct host *h = host_open(0);
    assert_false(gets_ping(h, 3, 0));
    assert_true(gets_ping(h, 3, 1));
    assert_true(gets_ping(h, 4, 0));
}

CASE(test_a_closed_connection_takes_no_more_messages)
{
    struct host *a = pair(), *b = a + 1;
    zn_connection c = a->last;
    say(a, c, "hello");
    UNTIL(b->messages == 1);
    zn_return_address old = b->from;

    /* What was sent before arrives, and who drops is not told. */
    say(b, b->from, "bye");
    zn_transport_drop(b->t, b->last);
    UNTIL(a->closed == 1);
    assert_string_equal(a->text, "bye");
    assert_int_equal(b->closed, 0);
    assert_false(say(a, c, "late"));
    assert_false(say(b, old, "late"));

    /* The next connection takes the slot, and is not the old one. */
    zn_transport_dial(a->t, 1, false);
    UNTIL(a->dialled == 2);
    assert_int_not_equal(a->last, c);
    assert_false(say(a, c, "late"));
    assert_false(say(b, old, "late"));
    assert_true(say(a, a->last, "again"));
    UNTIL(b->messages == 2);
}

/* ---- dialling ---- */

CASE(test_a_refused_connection_is_dialled_again)
{
    peers_make(2);
    struct host *a = host_open(0);
    char address[40];
    snprintf(address, sizeof address, "127.0.0.1:%u", peers.replicas[1].shown.port);
    zn_transport_dial(a->t, 1, false);
    UNTIL(a->dial_failed == 3);
    assert_int_equal(a->cause, ZMQNET_CAUSE_REFUSED);
    assert_string_equal(a->address, address);
    host_open(1);
    UNTIL(a->dialled == 1);
}

/* The machine stands still while a replica dials. The peer gets its time again, but no more. */
CASE(test_a_stall_extends_the_time_to_connect_once)
{
    peers_make(2);
    struct host *a = host_open(0);
    host_open(1);
    uint64_t now_us = zn_clock_us();
    zn_transport_dial(a->t, 1, false);
    zn_transport_turn(a->t, now_us, NULL, 0);
    zn_transport_turn(a->t, now_us + 3 * ZN_CONNECT_US, NULL, 0);
    assert_int_equal(a->dial_failed, 0);
    zn_transport_turn(a->t, now_us + 4 * ZN_CONNECT_US, NULL, 0);
    assert_int_equal(a->dial_failed, 1);
}

/* The kernel drops each SYN to a listener whose queue is full, as if there were a partition. It may
 * heal at any time, so the next try is never far. */
CASE(test_a_silent_address_times_out_and_is_dialled_again)
{
    peers_make(2);
    struct host *a = host_open(0);
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_port = htons(peers.replicas[1].shown.port)};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int full = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(full, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert_int_equal(bind(full, (void *)&at, sizeof at), 0);
    assert_int_equal(listen(full, 0), 0);
    int first = plain(1);
    zn_transport_dial(a->t, 1, false);
    for (uint64_t step_us = 100 * ZN_MS; later_us < 9 * ZN_SECOND; later_us += step_us) {
        turn_all();
        assert_in_range(zn_transport_next_us(a->t), 1, zn_clock_us() + later_us + 500 * ZN_MS);
    }
    assert_int_equal(a->cause, ZMQNET_CAUSE_TIMEOUT);
    assert_in_range(a->dial_failed, 2, 4);
    close(first);
    close(full);
    host_open(1);
    UNTIL(a->dialled == 1);
}

/* A peer that has started again and answered may end soon, and its end has to be noticed soon. */
CASE(test_backoff_starts_again)
{
    peers_make(2);
    struct host *a = host_open(0);
    zn_transport_dial(a->t, 1, false);
    for (int i = 0; i < 8; i++, later_us += ZN_BACKOFF_LAST_US)
        UNTIL(a->dial_failed > i);
    host_open(1);
    UNTIL(a->dialled == 1);
    zn_transport_prove(a->t, 1, a->last, 0);
    zn_transport_drop(a->t, a->last);
    zn_transport_dial(a->t, 1, false);
    uint64_t now_us = zn_clock_us() + later_us;
    assert_in_range(zn_transport_next_us(a->t), 1, now_us + 2 * ZN_BACKOFF_FIRST_US);
}

/* A replica that has crashed ten times in ten seconds: a client still hears of the next end in time
 * to ask another replica. */
CASE(test_backoff_of_short_connections)
{
    peers_make(2);
    struct host *a = host_open(0);
    host_open(1);
    for (int i = 0; i < 10; i++, later_us += 500 * ZN_MS) {
        zn_transport_dial(a->t, 1, false);
        UNTIL(a->dialled == i + 1);
        zn_transport_prove(a->t, 1, a->last, 0);
        zn_transport_drop(a->t, a->last);
    }
    zn_transport_dial(a->t, 1, false);
    uint64_t now_us = zn_clock_us() + later_us;
    assert_in_range(zn_transport_next_us(a->t), 1, now_us + 250 * ZN_MS);
}

/* localhost has an address in each family, and the second replica listens at one of them. No name
 * server is asked for a name with an empty label. */
CASE(test_names_are_resolved_or_reported_as_unresolved)
{
    peers_make(3);
    listen_at = "127.0.0.1";
    peers.replicas[1].shown.host = "localhost";
    peers.replicas[2].shown.host = "no-such-host..invalid";
    struct host *a = host_open(0);
    host_open(1);
    zn_transport_dial(a->t, 1, false);
    zn_transport_dial(a->t, 2, false);
    UNTIL(a->dialled == 1 && a->dial_failed > 0);
    assert_int_equal(a->cause, ZMQNET_CAUSE_UNRESOLVED);
    assert_non_null(strstr(a->address, "no-such-host..invalid:"));
}

CASE(test_a_removed_peer_is_no_longer_dialled)
{
    static zmqnet_peers fewer;
    peers_make(2);
    fewer = peers;
    fewer.n = 1;
    fewer.replicas[1] = (struct zn_peers_replica){0};
    memcpy(peers.replicas[1].endpoint, "tcp://", sizeof "tcp://");
    struct host *a = host_open(0);
    zn_transport_dial(a->t, 1, false);
    UNTIL(a->dial_failed == 1);
    zn_transport_update(a->t, &fewer, NULL);
    assert_true(zn_transport_next_us(a->t) == UINT64_MAX);
}

CASE(test_undial_cancels_an_attempt)
{
    peers_make(2);
    struct host *a = host_open(0), *b = host_open(1);
    zn_transport_dial(a->t, 1, false);
    turn_all();
    zn_transport_undial(a->t, 1);
    zn_transport_dial(b->t, 0, false);
    UNTIL(b->dialled == 1);
    assert_int_equal(a->dialled + a->dial_failed, 0);
}

/* ---- where to listen ---- */

static bool listens(const char *address)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET,
                             .sin_port = htons(peers.replicas[0].shown.port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = v4.sin_port};
    bool is_v6 = inet_pton(AF_INET, address, &v4.sin_addr) != 1;
    if (is_v6)
        assert_int_equal(inet_pton(AF_INET6, address, &v6.sin6_addr), 1);
    int fd = socket(is_v6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int rc = is_v6 ? connect(fd, (void *)&v6, sizeof v6) : connect(fd, (void *)&v4, sizeof v4);
    close(fd);
    return rc == 0;
}

static bool has_ipv6(void)
{
    struct sockaddr_in6 loopback = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has = bind(fd, (void *)&loopback, sizeof loopback) == 0;
    close(fd);
    return has;
}

CASE(test_a_replica_listens_only_at_its_address)
{
    static const struct {
        const char *host, *listen, *at, *not_at;
    } cases[] = {
        {"127.0.0.1", NULL, "127.0.0.1", "127.0.0.2"},
        {"::1", NULL, "::1", "127.0.0.1"},
        {"localhost", NULL, "127.0.0.1", "127.0.0.2"},
        {"box-a", NULL, "127.0.0.2", NULL}, /* whatever the name means here */
        {"box-a", "127.0.0.3", "127.0.0.3", "127.0.0.1"},
        {"192.0.2.1", "localhost", "127.0.0.1", "127.0.0.2"},
        {"192.0.2.1", "[::1]", "::1", "127.0.0.1"},
        {"192.0.2.1", "::1", "::1", "127.0.0.1"},
    };
    bool skips_ipv6 = !has_ipv6();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (skips_ipv6 && strcmp(cases[i].at, "::1") == 0)
            continue;
        peers_make(1);
        peers.replicas[0].shown.host = cases[i].host;
        listen_at = cases[i].listen;
        host_open(0);
        assert_true(listens(cases[i].at));
        assert_false(cases[i].not_at && listens(cases[i].not_at));
        teardown(NULL);
    }
    if (skips_ipv6) {
        print_message("no IPv6 here\n");
        skip();
    }
}

CASE(test_the_listen_option_may_name_another_port)
{
    char at[40];
    peers_make(2);
    snprintf(at, sizeof at, "127.0.0.1:%u", peers.replicas[0].shown.port);
    listen_at = at;
    struct host *h = host_open(1);
    assert_true(listens("127.0.0.1"));
    /* A user would have seen: a reload that moves the replica reads options.listen, which is
     * freed. */
    at[0] = '?';
    peers.replicas[0].shown.endpoint = "tcp://elsewhere";
    assert_int_equal(zn_transport_rebind(h->t, &peers.replicas[0].shown, &(struct zmqnet_diag){0}),
                     0);
    zn_transport_cancel_rebind(h->t);
}

CASE(test_a_failure_to_listen_is_explained)
{
    static const struct {
        const char *host, *listen;
        int code;
        const char *text;
    } cases[] = {
        {"127.0.0.1", NULL, ZMQNET_EADDRINUSE, "replica alpha is already running"},
        {"192.0.2.1", NULL, ZMQNET_EADDR, "the option `listen`"},
        {"127.0.0.1", "192.0.2.1:80", ZMQNET_EADDR, "192.0.2.1:80: "},
        {"127.0.0.1", "somewhere", ZMQNET_EINVAL, "somewhere: "},
        {"127.0.0.1", "127.0.0.1:0", ZMQNET_EINVAL, "127.0.0.1:0: "},
        {"127.0.0.1", "[::1", ZMQNET_EINVAL, "[::1: "},
        {"127.0.0.1", "", ZMQNET_EINVAL, ": "},
    };
    peers_make(1);
    host_open(0);
    peers.replicas[0].shown.name = "alpha";
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct zmqnet_diag diag;
        struct zn_transport *t;
        struct zn_transport_config config = {
            .peers = &peers, .frame_max = 1000, .clients_max = 1, .unauthenticated_max = 1};
        config.listen = cases[i].listen;
        peers.replicas[0].shown.host = cases[i].host;
        assert_int_equal(zn_transport_open(&config, &t, &diag), cases[i].code);
        assert_int_equal(diag.code, cases[i].code);
        assert_non_null(strstr(diag.text, cases[i].text));
        assert_null(t);
    }
}

/* ---- the process ---- */

/* A child, in which fork() closes the connections, does the parent no harm. */
CASE(test_a_forked_child_does_not_harm_the_connections)
{
    struct host *a = pair(), *b = a + 1;
    int status;
    pid_t pid = fork();
    if (pid == 0)
        _exit(0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    say(a, a->last, "still here");
    UNTIL(b->messages == 1);
    zn_transport_dial(b->t, 0, false);
    UNTIL(b->dialled == 1);
    assert_int_equal(a->closed + b->closed, 0);
}

CASE(test_no_descriptor_is_leaked)
{
    int before = files_open();
    struct host *a = pair();
    for (int i = 1; i < 20; i++) {
        zn_transport_drop(a->t, a->last);
        zn_transport_dial(a->t, 1, false);
        UNTIL(a->dialled == i + 1);
    }
    teardown(NULL);
    assert_int_equal(files_open(), before + 2); /* ports_take() keeps a socket for each port */
}
