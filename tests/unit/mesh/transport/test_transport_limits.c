/* SPDX-License-Identifier: MIT */
/* What unauthenticated connections can do to a replica: each limit, and that others are served
 * meanwhile. */
#include "unit.h"

#include <netinet/in.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "allocs.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "transport_driver.h"

static struct host *server;

static int setup(void **state)
{
    (void)state;
    peers_make(2);
    server = host_open(0);
    server->echo = true;
    return 0;
}

#define CASE(name) TEST_WITH(name, setup, teardown)

/* Another replica can still connect, ask and hear the answer. */
static void assert_serves(void)
{
    struct host *other = host_open(1);
    zn_transport_dial(other->t, 0, false);
    UNTIL(other->dialled == 1);
    say(other, other->last, "replica");
    UNTIL(other->messages == 1);
}

static int refusals(void)
{
    int n = 0;
    for (int i = 0; i < ZN_REFUSALS_N; i++)
        n += server->refused[i];
    return n;
}

/* ---- before the first message ---- */

/* A port is probed by programs that connect and go. */
CASE(test_a_port_probe_is_not_counted_as_a_refusal)
{
    int before = files_open();
    for (int i = 0; i < 10; i++)
        close(plain(0));
    UNTIL(files_open() == before);
    assert_int_equal(refusals() + server->closed, 0);
}

CASE(test_another_protocol_is_refused_and_closed_later)
{
    int fd = plain(0);
    plain_write(fd, "GET / HTTP/1.1\r\n\r\n", 18);
    UNTIL(server->refused[ZN_REFUSED_not_zmtp] == 1);
    /* libzmq connects again after silence and a plain close, and after nothing else. */
    for (int i = 0; i < 20; i++)
        turn_all();
    assert_false(plain_closed(fd));
    later_us = ZN_CONN_LINGER_US;
    UNTIL(plain_closed(fd));
    close(fd);
}

CASE(test_a_slow_handshake_is_closed)
{
    int fd = plain(0);
    plain_write(fd, "\377", 1);
    later_us = ZN_HANDSHAKE_US;
    UNTIL(plain_closed(fd));
    assert_int_equal(server->refused[ZN_REFUSED_slow_handshake], 1);
    close(fd);
}

/* The handshake may come in pieces of any size. */
CASE(test_the_handshake_may_arrive_byte_by_byte)
{
    int whole = plain_dealer(0), fd = plain(0);
    for (size_t i = 0; i < dealer_greets_bytes; i++)
        plain_write(fd, dealer_greets + i, 1);
    for (size_t i = 0; i < 7; i++)
        plain_write(fd, &"\1\0\0\3abc"[i], 1);
    UNTIL(server->messages == 1);
    assert_string_equal(server->text, "abc");
    assert_int_equal(refusals(), 0);
    close(whole);
    close(fd);
}

/* A connection that is reset in the middle of a message leaves nothing behind. */
CASE(test_a_reset_connection_leaves_nothing_behind)
{
    struct linger reset = {1, 0};
    int before = files_open(), fd = plain_dealer(0);
    plain_write(fd, "\0\1x\1\1a\2\0\0\0\0\0\1\0\0some", 19);
    UNTIL(server->messages == 1);
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    close(fd);
    UNTIL(server->closed == 1);
    assert_int_equal(files_open(), before);
}

/* Those who say nothing are closed first, and the address that has most of them pays. */
CASE(test_silent_connections_are_closed_first)
{
    struct rlimit files = {4096, 4096};
    if (setrlimit(RLIMIT_NOFILE, &files) != 0) {
        print_message("no 4096 open files here\n");
        skip();
    }
    static int fds[ZN_UNAUTHENTICATED_MAX + 20];
    int client = plain_dealer(0);
    plain_write(client, "\0\1x", 3);
    UNTIL(server->messages == 1);
    for (int i = 0; i < ZN_UNAUTHENTICATED_MAX + 20; i++) {
        fds[i] = plain(0);
        turn_all();
    }
    UNTIL(server->refused[ZN_REFUSED_unauthenticated_full] == 20);
    for (int i = 0; i < ZN_UNAUTHENTICATED_MAX + 20; i++) {
        assert_int_equal(plain_closed(fds[i]), i < 20);
        close(fds[i]);
    }
    plain_write(client, "\0\1y", 3);
    UNTIL(server->messages == 2);
    close(client);
    assert_serves();
}

/* ---- clients ---- */

CASE(test_clients_beyond_the_limit_are_refused)
{
    teardown(NULL);
    clients_max = 3;
    setup(NULL);
    int fds[4];
    for (int i = 0; i < 4; i++) {
        fds[i] = plain_dealer(0);
        plain_write(fds[i], "\0\1x", 3);
        UNTIL(server->messages == i + 1);
    }
    UNTIL(server->refused[ZN_REFUSED_clients_full] == 1);
    assert_serves();
    close(fds[0]);
    UNTIL(server->closed == 2); /* the refused one and this one */
    fds[0] = plain_dealer(0);
    int before = server->messages;
    plain_write(fds[0], "\0\1x\0\1x", 6);
    UNTIL(server->messages == before + 2);
    assert_int_equal(server->refused[ZN_REFUSED_clients_full], 1);
    for (int i = 0; i < 4; i++)
        close(fds[i]);
}

/* The owner with the most connections makes space for another one. */
CASE(test_clients_of_two_owners)
{
    teardown(NULL);
    clients_max = 3;
    setup(NULL);
    int fds[5];
    for (int i = 0; i < 5; i++) {
        plain_source = i < 3 ? INADDR_LOOPBACK : INADDR_LOOPBACK + 1;
        fds[i] = plain_dealer(0);
        plain_write(fds[i], "\0\1x", 3);
        UNTIL(server->messages == i + 1);
    }
    plain_source = INADDR_LOOPBACK;
    UNTIL(server->refused[ZN_REFUSED_clients_full] == 2);
    assert_true(plain_closed(fds[0]));
    assert_false(plain_closed(fds[1]) || plain_closed(fds[2]) || plain_closed(fds[3]));
    UNTIL(plain_closed(fds[4])); /* would have as many as the first owner */
    for (int i = 0; i < 5; i++)
        close(fds[i]);
}

/* Many connections have much to say, and one of another owner a word: it waits for one of them, not
 * for all. */
CASE(test_owners_take_turns)
{
    enum { CROWD = 40, EACH = 300 };
    int fds[CROWD + 1];
    char much[3 * EACH];
    for (int i = 0; i < EACH; i++)
        memcpy(much + 3 * i, "\0\1x", 3);
    for (int i = 0; i <= CROWD; i++) {
        plain_source = i < CROWD ? INADDR_LOOPBACK : INADDR_LOOPBACK + 1;
        fds[i] = plain_dealer(0);
    }
    plain_source = INADDR_LOOPBACK;
    for (int i = 0; i < CROWD; i++)
        assert_int_equal(send(fds[i], much, sizeof much, 0), sizeof much);
    assert_int_equal(send(fds[CROWD], "\0\5other", 7, 0), 7);
    UNTIL(server->messages == CROWD * EACH + 1);
    assert_in_range(server->other_after, 1, 2 * EACH);
    for (int i = 0; i <= CROWD; i++)
        close(fds[i]);
}

CASE(test_a_bad_envelope_is_refused)
{
    static const struct {
        struct {
            const char *bytes;
            size_t n;
        } said;
        enum zn_refusal why;
    } cases[] = {
#define SAID(literal) {literal, sizeof literal - 1}
        {SAID("\0\0"), ZN_REFUSED_empty_message},
        {SAID("\1\0\0\0"), ZN_REFUSED_empty_message},
        {SAID("\1\1a\0\0"), ZN_REFUSED_empty_message},
        {SAID("\1\1a\0\1b"), ZN_REFUSED_extra_frames},
        {SAID("\1\0\1\1a\0\1b"), ZN_REFUSED_extra_frames},
        {SAID("\1\1a\1\1a\1\1a\1\1a\1\1a\1\1a\1\1a\1\1a\1\0\0\1b"), ZN_REFUSED_bad_envelope},
    };
    int fd = plain_dealer(0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int before = server->refused[cases[i].why];
        plain_write(fd, cases[i].said.bytes, cases[i].said.n);
        UNTIL(server->refused[cases[i].why] == before + 1);
    }
    assert_int_equal(server->messages, 0);
    /* The connection continues, and seven frames are not too many. */
    plain_write(fd, "\1\1a\1\1a\1\1a\1\1a\1\1a\1\1a\1\1a\1\0\0\1b", 26);
    UNTIL(server->messages == 1);
    assert_string_equal(server->text, "b");
    close(fd);
}

/* A message that never ends takes no memory. */
CASE(test_an_endless_message_is_refused)
{
    static char frames[2 * 30000];
    int fd = plain_dealer(0);
    for (size_t i = 0; i < sizeof frames; i += 2)
        memcpy(frames + i, "\1\0", 2);
    for (int i = 0; i < 20; i++)
        plain_write(fd, frames, sizeof frames);
    plain_write(fd, "\0\1x", 3);
    UNTIL(server->refused[ZN_REFUSED_extra_frames] == 1);
    assert_int_equal(server->messages, 0);
    close(fd);
}

/* Unfinished messages of all clients together are bounded: the client with most is closed, and the
 * others are served. */
CASE(test_the_client_with_the_most_unfinished_bytes_is_closed)
{
    enum { EACH = 7 << 20, N = ZN_CLIENT_BYTES_MAX / EACH + 2 };
    static const char part[1 << 20], head[] = "\2\0\0\0\0\0\177\0\0";
    int fds[N];
    for (int i = 0; i < N; i++) {
        fds[i] = plain_dealer(0);
        plain_write(fds[i], head, 9);
        for (int sent = 0; sent < EACH && !server->refused[ZN_REFUSED_memory_full]; sent += 1 << 20)
            plain_write(fds[i], part, sizeof part);
    }
    assert_in_range(server->refused[ZN_REFUSED_memory_full], 1, 2);
    int client = plain_dealer(0), before = server->messages;
    plain_write(client, "\0\1x", 3);
    UNTIL(server->messages == before + 1);
    plain_write(client, "\2\0\0\0\0\0\20\0\0", 9);
    plain_write(client, part, sizeof part);
    UNTIL(server->messages == before + 2);
    assert_serves();
    for (int i = 0; i < N; i++)
        close(fds[i]);
    close(client);
}

/* A client that leaves its answers unread is not read until it takes them. */
CASE(test_a_client_is_not_read_while_its_answers_are_unread)
{
    enum { BODY = 60000, FRAME = BODY + 9 };
    static char frame[FRAME] = "\2\0\0\0\0\0\0\352\140";
    int fd = plain_dealer(0), size = 65536;
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
    size_t asked = 0, at = 0;
    /* Until nothing moves: neither does the kernel take more, nor does the server read. */
    for (int still = 0; still < 200;) {
        int messages = server->messages;
        ssize_t n = send(fd, frame + at, FRAME - at, MSG_NOSIGNAL);
        at = n > 0 ? at + (size_t)n : at;
        asked += at == FRAME;
        at = at == FRAME ? 0 : at;
        turn_all();
        still = n > 0 || server->messages != messages ? 0 : still + 1;
    }
    int stopped = server->messages;
    assert_in_range(stopped, ZN_UNREAD_BYTES_MAX / BODY, asked);
    assert_true((size_t)stopped < asked);
    assert_serves();
    int before = server->messages;
    UNTIL((plain_closed(fd), server->messages >= before + (int)asked - stopped));
    close(fd);
}

/* A user would have seen: unread answers to STATUS, which need less than they reserve, take six
 * times the limit. */
CASE(test_reservation_is_charged)
{
    uint8_t *out;
    int fd = plain_dealer(0);
    plain_write(fd, "\0\1x", 3);
    UNTIL(server->messages == 1);
    for (unsigned mib = 0; zn_transport_reserve(server->t, server->from, 1 << 20, &out); mib++) {
        assert_true(mib <= ZN_CLIENT_BYTES_MAX >> 20);
        zn_transport_commit(server->t, 1000);
        assert_true(server->t->client_bytes > (size_t)mib << 20);
    }
    close(fd);
    /* The limit for replicas is that of the output itself, so that PINGs of ZMTP do not pass it. */
    assert_null(zn_output_reserve(&(struct zn_output){.capacity = 2, .memory = SIZE_MAX}, 1));
}

/* ---- descriptors ---- */

CASE(test_connections_are_accepted_after_a_lack_of_descriptors)
{
    struct rlimit before, files;
    int waiting = plain(0), fds[3];
    getrlimit(RLIMIT_NOFILE, &before);
    files = before;
    files.rlim_cur = (rlim_t)files_open();
    turn_all();
    for (int i = 0; i < 3; i++)
        fds[i] = plain(0);
    files.rlim_cur = 3;
    setrlimit(RLIMIT_NOFILE, &files);
    for (int i = 0; i < 10; i++)
        turn_all();
    /* The loop does not spin: epoll has nothing to report. */
    struct epoll_event event;
    assert_int_equal(epoll_wait(server->epoll_fd, &event, 1, 0), 0);
    setrlimit(RLIMIT_NOFILE, &before);
    for (int i = 0; i < 3; i++)
        plain_write(fds[i], "?", 1);
    UNTIL(server->refused[ZN_REFUSED_not_zmtp] == 3);
    for (int i = 0; i < 3; i++)
        close(fds[i]);
    close(waiting);
}

/* ---- without memory ---- */

/* The next frame and a reference fit without another allocation. */
CASE(test_reservation_holds)
{
    struct zn_blob *blob;
    assert_int_equal(zn_blob_copy("long", 4, &blob), 0);
    for (int messages = 0; messages < 10; messages++) {
        struct zn_output o = {0};
        for (int i = 0; i < messages; i++) {
            assert_non_null(zn_output_reserve(&o, 1));
            zn_output_add(&o, 1);
            zn_output_refer(&o, blob, 0, 4);
        }
        assert_non_null(zn_output_reserve(&o, 100));
        allocs_fail_all();
        assert_non_null(zn_output_reserve(&o, 50));
        zn_output_add(&o, 50);
        assert_non_null(zn_output_reserve(&o, 50));
        assert_false(allocs_end());
        zn_output_add(&o, 50);
        zn_output_refer(&o, blob, 0, 4);
        assert_true(o.n <= o.capacity);
        zn_output_clear(&o);
    }
    zn_blob_drop(&blob);
}

/* The other side would wait in vain for a lost part of the handshake. */
CASE(test_no_memory_for_the_greeting)
{
    int fd = plain(0);
    allocs_fail(0, ALLOCS_OF_THIS_THREAD);
    UNTIL(plain_closed(fd));
    assert_true(allocs_end());
    assert_int_equal(server->refused[ZN_REFUSED_slow_handshake], 0);
    close(fd);
}
