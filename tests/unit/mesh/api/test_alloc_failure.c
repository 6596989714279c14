/* SPDX-License-Identifier: MIT */
/*
 * Out of memory, at every single allocation: each function of include/zmqnet.h is called again and
 * again, with its first allocation failing, then its second, until none is left. Each call must
 * return the error that it documents, change and leak nothing (a sanitizer says), and work the next
 * time.
 *
 * Only allocations of our own code fail: jansson 2.14 calls most failures of its own a syntax error, and at one goes on with a character less. Nodes
 * are driven by hand, in this thread, so that what fails is the same each time; only the blocking
 * calls need nodes with a thread.
 */
#include "unit.h"

#include <jansson.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "allocs.h"
#include "ports.h"
#include "zmqnet.h"

#define DEADLINE_MS 20000u
#define POLL_MS 20
#define BODY_BYTES 20000u /* more than the transport copies, more than the decoder's arena takes */
#define REPLY_BYTES 3000u
#define NO_REPLY 9 /* the handler refuses with it if it cannot answer */

enum { ALPHA, BRAVO, CLIENT, FIRST_PAIR };

#define HELLO_ALLOCS 4 /* of two nodes that make connections to each other; more do not fail */
#define SEATS (FIRST_PAIR + 2 * HELLO_ALLOCS)

struct seat {
    zmqnet_node *node;
    unsigned up;            /* peers that it sees up */
    unsigned ran;           /* messages that its handler got */
    unsigned lasted;        /* calls of it that are complete */
    zmqnet_receipt receipt; /* of the last one; without texts and replies */
    struct zmqnet_delivery deliveries[2];
};

static struct seat seats[SEATS];
static zmqnet_peers *peers;
static char body[BODY_BYTES], reply[REPLY_BYTES];

static const struct zmqnet_call long_call = {.timeout_ms = 10000, .attempts = 100};
/* Whatever was lost for want of memory is asked for again soon. */
static const struct zmqnet_call hasty = {.timeout_ms = 200, .attempts = 4};

/* ---- the mesh: two replicas, and a client of the first ---- */

static size_t peers_text(char *text, size_t max)
{
    size_t n = (size_t)snprintf(text, max, "{\"replicas\": [");
    for (int i = 0; i < 2; i++)
        n += (size_t)snprintf(text + n, max - n,
                              "%s{\"name\": \"%s\", \"address\": \"127.0.0.1:%u\", \"pid\": %d}",
                              i ? "," : "", i ? "bravo" : "alpha", ports_take(), i);
    return n + (size_t)snprintf(text + n, max - n, "]}");
}

static int peers_make(void)
{
    char text[1024];
    return zmqnet_peers_parse(text, peers_text(text, sizeof text), &peers, NULL, 0, NULL);
}

static int with_peers(void **state)
{
    (void)state;
    memset(body, 'b', sizeof body);
    memset(reply, 'r', sizeof reply);
    return peers_make();
}

static void see_event(zmqnet_node *node, const struct zmqnet_event *event, void *arg)
{
    struct seat *s = arg;
    int peer = zmqnet_peers_find(peers, event->peer);
    (void)node;
    if (peer < 0) /* an update has added the replica */
        return;
    unsigned bit = 1u << peer;
    s->up = event->state == ZMQNET_STATE_UP ? s->up | bit : s->up & ~bit;
}

/* It answers by itself, which takes memory. */
static int handle(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    ((struct seat *)arg)->ran++;
    int rc = zmqnet_answer(node, message->token, 0, reply, sizeof reply);
    return rc == 0 ? ZMQNET_LATER : NO_REPLY;
}

/* The seats of a pair are an alpha and a bravo. */
static struct zmqnet_options options_of(int seat)
{
    static const char *const names[] = {"alpha", "bravo", NULL};
    int role = seat < FIRST_PAIR ? seat : (seat - FIRST_PAIR) % 2;
    return (struct zmqnet_options){
        .name = names[role],
        .via = seat == CLIENT ? "alpha" : NULL,
        .handler = handle,
        .handler_arg = &seats[seat],
        .on_event = see_event,
        .event_arg = &seats[seat],
    };
}

static void seat_open(int seat)
{
    struct zmqnet_options o = options_of(seat);
    struct zmqnet_diag diag;
    if (zmqnet_open(&seats[seat].node, peers, &o, &diag) != 0)
        fail_msg("%s", diag.text);
}

static void *close_seat(void *arg)
{
    zmqnet_close(&((struct seat *)arg)->node);
    return NULL;
}

/* Each node takes its time to end, so they do it side by side. */
static void close_nodes(void)
{
    pthread_t threads[SEATS];
    size_t n = 0;
    for (int i = 0; i < SEATS; i++)
        if (seats[i].node)
            assert_int_equal(pthread_create(&threads[n++], NULL, close_seat, &seats[i]), 0);
    while (n > 0)
        pthread_join(threads[--n], NULL);
}

static int end(void **state)
{
    (void)state;
    allocs_end();
    close_nodes();
    memset(seats, 0, sizeof seats);
    zmqnet_peers_free(&peers);
    return 0;
}

#define CASE(name) TEST_WITH(name, with_peers, end)

static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* One turn of each node that has something to do. */
static void turn(void)
{
    struct pollfd fds[SEATS];
    for (int i = 0; i < SEATS; i++)
        fds[i] = (struct pollfd){seats[i].node ? zmqnet_fd(seats[i].node) : -1, POLLIN, 0};
    poll(fds, SEATS, POLL_MS);
    for (int i = 0; i < SEATS; i++)
        if (fds[i].revents)
            assert_int_equal(zmqnet_process(seats[i].node), 0);
}

#define DRIVE_UNTIL(condition)                                                                     \
    for (uint64_t until_ms = now_ms() + DEADLINE_MS; !(condition);) {                              \
        turn();                                                                                    \
        if (now_ms() > until_ms)                                                                   \
            fail_msg("in vain: %s", #condition);                                                   \
    }

static void mesh_open(void)
{
    for (int i = 0; i < FIRST_PAIR; i++)
        seat_open(i);
    DRIVE_UNTIL(seats[ALPHA].up == 2 && seats[BRAVO].up == 1 && seats[CLIENT].up & 1);
}

/* ---- calls ---- */

static void complete(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct seat *s = arg;
    (void)node;
    s->lasted++;
    s->receipt = *receipt;
    s->receipt.deliveries = memcpy(s->deliveries, receipt->deliveries,
                                   receipt->deliveries_n * sizeof *receipt->deliveries);
}

static int begin(struct seat *s, const struct zmqnet_call *call)
{
    return zmqnet_broadcast_async(s->node, body, sizeof body, call, complete, s);
}

/* Everything is as if nothing had ever failed. */
static void broadcast_works(struct seat *s)
{
    unsigned before = s->lasted;
    assert_int_equal(begin(s, &long_call), 0);
    DRIVE_UNTIL(s->lasted > before);
    assert_int_equal(s->lasted, before + 1);
    if (s->receipt.status != 0)
        fail_msg("%s: %s, %s", zmqnet_error_name(s->receipt.status),
                 zmqnet_cause_text(s->receipt.cause),
                 zmqnet_cause_text(s->receipt.deliveries_n > 1 ? s->receipt.deliveries[1].cause
                                                               : ZMQNET_CAUSE_NONE));
    assert_int_equal(s->receipt.have, 2);
    assert_int_equal(s->receipt.deliveries[BRAVO].reply_bytes, sizeof reply);
}

/* ---- what allocates nothing ---- */

CASE(looking_up_allocates_nothing)
{
    size_t before = allocs_calls();
    assert_non_null(zmqnet_error_name(ZMQNET_ENOMEM));
    assert_non_null(zmqnet_error_text(ZMQNET_ENOMEM));
    assert_string_equal(zmqnet_version(), ZMQNET_VERSION);
    assert_non_null(zmqnet_outcome_name(ZMQNET_OUTCOME_SELF));
    assert_non_null(zmqnet_state_name(ZMQNET_STATE_UP));
    assert_int_equal(zmqnet_peers_count(peers), 2);
    assert_string_equal(zmqnet_peers_get(peers, 1)->name, "bravo");
    assert_int_equal(zmqnet_peers_find(peers, "bravo"), 1);
    assert_int_equal(allocs_calls(), before);
}

/* ---- the peers file ---- */

/* Reads the text with each allocation failing in turn; at last it gives `wanted`. Returns how
 * many. */
static size_t reading_fails_cleanly(const char *text, int wanted)
{
    struct zmqnet_diag diags[4];
    size_t diags_n, n = 0;
    for (bool failed = true; failed; n++) {
        zmqnet_peers *read = peers;
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int rc = zmqnet_peers_parse(text, strlen(text), &read, diags, 4, &diags_n);
        failed = allocs_end();
        assert_int_equal(rc, failed ? ZMQNET_ENOMEM : wanted);
        assert_true((rc == 0) == (read != NULL));
        zmqnet_peers_free(&read);
    }
    return n - 1;
}

CASE(peers_text_is_read_or_enomem)
{
    static const char repeated[] = "{\"replicas\": [{\"name\": \"a\", \"name\": \"b\"}]}";
    char text[1024];
    size_t n = peers_text(text, sizeof text);
    assert_true(n < sizeof text);
    assert_int_equal(reading_fails_cleanly(text, 0), 1);
    assert_int_equal(reading_fails_cleanly(repeated, ZMQNET_ECONFIG), 1);
    assert_int_equal(reading_fails_cleanly("[\"unfinished", ZMQNET_ECONFIG), 1);
}

/* Of jansson's own allocations, the first ones: it fails at some of them without a word. */
CASE(no_memory_for_json_is_no_syntax_error)
{
    json_malloc_t make;
    json_free_t give_back;
    json_get_alloc_funcs(&make, &give_back);
    for (size_t n = 1; n <= 3; n++) {
        zmqnet_peers *read;
        json_set_alloc_funcs(malloc, free); /* those of this program */
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int rc = zmqnet_peers_parse("{\"a\": 1}", 8, &read, NULL, 0, NULL);
        bool failed = allocs_end();
        json_set_alloc_funcs(make, give_back);
        assert_true(failed);
        assert_int_equal(rc, ZMQNET_ENOMEM);
    }
}

CASE(peers_file_is_read_or_enomem)
{
    char path[] = "/tmp/zmqnet-alloc-XXXXXX", text[1024];
    int fd = mkstemp(path);
    size_t n = peers_text(text, sizeof text), turns = 0;
    assert_true(fd >= 0 && write(fd, text, n) == (ssize_t)n);
    close(fd);
    for (bool failed = true; failed; turns++) {
        zmqnet_peers *read;
        allocs_fail(turns, ALLOCS_OF_THIS_THREAD);
        int rc = zmqnet_peers_load(path, &read, NULL, 0, NULL);
        failed = allocs_end();
        assert_int_equal(rc, failed ? ZMQNET_ENOMEM : 0);
        assert_int_equal(read == NULL, failed);
        zmqnet_peers_free(&read);
    }
    unlink(path);
    assert_true(turns > 2);
}

/* ---- opening ---- */

/* A replica's ports are free again after each failure: or else the next try would say so. */
static void opening_fails_cleanly(int seat)
{
    struct zmqnet_options o = options_of(seat);
    struct zmqnet_diag diag;
    size_t n = 0;
    for (bool failed = true; failed; n++) {
        zmqnet_node *node = NULL;
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int rc = zmqnet_open(&node, peers, &o, &diag);
        failed = allocs_end();
        if (rc != (failed ? ZMQNET_ENOMEM : 0))
            fail_msg("allocation %zu: %s, %s", n, zmqnet_error_name(rc), diag.text);
        assert_int_equal(node == NULL, failed);
        assert_int_equal(diag.code, rc);
        assert_int_equal(diag.text[0] != '\0', failed);
        zmqnet_close(&node);
    }
    assert_true(n > 10);
}

CASE(open_is_done_or_enomem)
{
    opening_fails_cleanly(CLIENT);
    opening_fails_cleanly(ALPHA);
}

/* ---- what returns at once ---- */

static int by_request(void)
{
    return zmqnet_request_async(seats[ALPHA].node, "bravo", body, sizeof body, &long_call, complete,
                                &seats[ALPHA]);
}

static int by_broadcast(void) { return begin(&seats[ALPHA], &long_call); }

static int by_client(void) { return begin(&seats[CLIENT], &long_call); }

/* The token is none, which is found out later. */
static int by_answer(void) { return zmqnet_answer(seats[ALPHA].node, 1, 0, reply, sizeof reply); }

/* What is not accepted completes nothing and runs nowhere. */
CASE(calls_are_accepted_or_enomem)
{
    static int (*const calls[])(void) = {by_request, by_broadcast, by_client, by_answer};
    mesh_open();
    broadcast_works(&seats[ALPHA]);
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        unsigned lasted = seats[ALPHA].lasted + seats[CLIENT].lasted, ran = seats[BRAVO].ran;
        size_t n = 0;
        for (bool failed = true; failed; n++) {
            allocs_fail(n, ALLOCS_OF_THIS_THREAD);
            int rc = calls[i]();
            failed = allocs_end();
            assert_int_equal(rc, failed ? ZMQNET_ENOMEM : 0);
        }
        assert_true(n > 1);
        if (calls[i] != by_answer) {
            DRIVE_UNTIL(seats[ALPHA].lasted + seats[CLIENT].lasted > lasted);
            assert_int_equal(seats[ALPHA].lasted + seats[CLIENT].lasted, lasted + 1);
            assert_int_equal(seats[BRAVO].ran, ran + 1);
        }
        broadcast_works(&seats[ALPHA]);
    }
}

/* A third replica makes the mesh allocate longer tables. */
CASE(update_is_done_or_enomem)
{
    char text[512];
    zmqnet_peers *more;
    int bytes = snprintf(text, sizeof text,
                         "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.1:%u\"},"
                         "{\"name\": \"bravo\", \"address\": \"127.0.0.1:%u\"},"
                         "{\"name\": \"charlie\", \"address\": \"127.0.0.1:1\"}]}",
                         (unsigned)zmqnet_peers_get(peers, ALPHA)->port,
                         (unsigned)zmqnet_peers_get(peers, BRAVO)->port);
    assert_int_equal(zmqnet_peers_parse(text, (size_t)bytes, &more, NULL, 0, NULL), 0);
    mesh_open();
    size_t n = 0, reported = 0;
    for (bool failed = true; failed; n++) {
        broadcast_works(&seats[ALPHA]);
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int rc = zmqnet_peers_update(seats[ALPHA].node, more, NULL, false, NULL);
        failed = allocs_end();
        reported += rc == ZMQNET_ENOMEM;
        if (rc == 0) /* perhaps only a message had no memory, which leaves later */
            assert_int_equal(zmqnet_peers_update(seats[ALPHA].node, peers, NULL, false, NULL), 0);
        else
            assert_int_equal(rc, ZMQNET_ENOMEM);
    }
    assert_true(reported >= 3);
    zmqnet_peers_free(&more);
}

/* ---- the loop ---- */

/* Whatever failed, the receipt tells the truth about bravo. */
static void receipt_is_true(const zmqnet_receipt *r, unsigned ran)
{
    assert_true(ran <= 1);
    const struct zmqnet_delivery *delivery = &r->deliveries[BRAVO];
    assert_int_equal(r->deliveries_n, 2);
    assert_int_equal(r->status == 0, r->have == 2);
    assert_true(delivery->outcome != ZMQNET_OUTCOME_ACKED || ran == 1);
    assert_true(delivery->outcome != ZMQNET_OUTCOME_NEVER_SENT || ran == 0);
    assert_true(delivery->outcome != ZMQNET_OUTCOME_REFUSED || delivery->code == NO_REPLY);
}

/* A broadcast with each allocation failing that its call, its loops and its handlers make: it
 * completes once, and the next one is none the worse for it. */
static void broadcast_survives(int from)
{
    struct seat *s = &seats[from];
    size_t n = 0, reported = 0;
    mesh_open();
    broadcast_works(s);
    for (bool failed = true; failed; n++) {
        unsigned lasted = s->lasted, ran = seats[BRAVO].ran;
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int rc = begin(s, &hasty);
        if (rc == 0)
            DRIVE_UNTIL(s->lasted > lasted);
        failed = allocs_end();
        if (rc == 0)
            receipt_is_true(&s->receipt, seats[BRAVO].ran - ran);
        else
            assert_int_equal(rc, ZMQNET_ENOMEM);
        reported += rc != 0;
        broadcast_works(s);
        assert_int_equal(s->lasted, lasted + (rc == 0) + 1);
    }
    assert_true(n > 5);
    assert_int_equal(reported, 1);
}

CASE(a_replica_loses_nothing) { broadcast_survives(ALPHA); }

CASE(a_client_loses_nothing) { broadcast_survives(CLIENT); }

static bool is_connected(int alpha) { return seats[alpha].up == 2 && seats[alpha + 1].up == 1; }

static bool are_connected(int first)
{
    for (int i = first; i < SEATS; i += 2)
        if (!is_connected(i))
            return false;
    return true;
}

/* Two nodes make connections to each other while one allocation fails: each pair is there in the
 * end, with a hello that was lost said again after a while, for which all wait together. */
CASE(connections_are_made_in_the_end)
{
    for (int pair = 0; pair < HELLO_ALLOCS; pair++) {
        int alpha = FIRST_PAIR + 2 * pair;
        zmqnet_peers_free(&peers);
        assert_int_equal(peers_make(), 0);
        seat_open(alpha);
        seat_open(alpha + 1);
        allocs_fail((size_t)pair, ALLOCS_OF_THIS_THREAD);
        DRIVE_UNTIL(is_connected(alpha) || allocs_failed());
        assert_true(allocs_end());
    }
    DRIVE_UNTIL(are_connected(FIRST_PAIR));
}

/* Without any memory a connection is lost, and the request waits for another one, which is not tried as fast as it
 * fails. */
CASE(a_request_waits_for_memory)
{
    struct seat *s = &seats[ALPHA];
    mesh_open();
    broadcast_works(s);
    unsigned lasted = s->lasted;
    assert_int_equal(by_request(), 0);
    size_t before = allocs_calls();
    uint64_t begin_ms = now_ms();
    allocs_fail_all();
    DRIVE_UNTIL(allocs_calls() - before > 20);
    assert_true(allocs_end());
    assert_true(now_ms() - begin_ms > 100);
    assert_int_equal(s->lasted, lasted);
    DRIVE_UNTIL(s->lasted > lasted);
    assert_int_equal(s->receipt.status, 0);
    broadcast_works(s);
}

/* A node ends, and completes what is open, without any memory for saying so. */
CASE(ending_needs_no_memory)
{
    for (size_t n = 0; n < 6; n++) {
        unsigned lasted = seats[ALPHA].lasted;
        mesh_open();
        assert_int_equal(begin(&seats[ALPHA], &long_call), 0);
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        assert_int_equal(zmqnet_stop(seats[ALPHA].node, 0), 0);
        zmqnet_close(&seats[ALPHA].node);
        assert_true(allocs_end() || n > 0);
        assert_int_equal(seats[ALPHA].lasted, lasted + 1);
        close_nodes();
        for (int i = 0; i < FIRST_PAIR; i++)
            seats[i].up = 0;
    }
}

/* ---- what blocks ---- */

static int block_broadcast(void)
{
    zmqnet_receipt *receipt = NULL;
    int rc = zmqnet_broadcast(seats[ALPHA].node, body, sizeof body, &hasty, &receipt);
    assert_true(rc == ZMQNET_ENOMEM || receipt);
    zmqnet_receipt_free(&receipt);
    return rc;
}

static int block_request(void)
{
    zmqnet_receipt *receipt = NULL;
    int rc = zmqnet_request(seats[CLIENT].node, "bravo", body, sizeof body, &hasty, &receipt);
    assert_true(rc == ZMQNET_ENOMEM || receipt);
    zmqnet_receipt_free(&receipt);
    return rc;
}

static int block_status(const struct seat *s, const char *peer)
{
    zmqnet_status *status;
    int rc = zmqnet_status_get(s->node, peer, 400, &status, NULL);
    assert_true((rc == 0) == (status != NULL));
    zmqnet_status_free(&status);
    return rc;
}

static int block_own_status(void) { return block_status(&seats[ALPHA], NULL); }

static int block_status_of_bravo(void) { return block_status(&seats[CLIENT], "bravo"); }

static const struct blocking {
    int (*call)(void);
    int lost; /* what it may return too if the loops lose a message of it */
} blocking[] = {
    {block_broadcast, ZMQNET_ENOQUORUM},
    {block_request, ZMQNET_EUNKNOWN},
    {block_own_status, 0},
    {block_status_of_bravo, ZMQNET_EUNKNOWN},
};

/* Those of the loops are in no fixed order: they are tried as often as there are some at all. */
static void blocking_fails_cleanly(const struct blocking *b, enum allocs_thread whose)
{
    int rc = 0;
    size_t n = 0;
    for (bool failed = true; failed && n < 40; n++) {
        allocs_fail(n, whose);
        rc = b->call();
        failed = allocs_end();
        if (failed && whose == ALLOCS_OF_THIS_THREAD)
            assert_int_equal(rc, ZMQNET_ENOMEM);
        else if (rc != 0 && rc != ZMQNET_ENOMEM && rc != ZMQNET_EREFUSED &&
                 rc != ZMQNET_ENEVERSENT && rc != b->lost)
            fail_msg("allocation %zu of the loops: %s", n, zmqnet_error_name(rc));
    }
    while (rc == ZMQNET_ENEVERSENT || (rc != 0 && rc == b->lost)) /* until the connection is back */
        rc = b->call();
    assert_int_equal(rc, 0);
}

CASE(blocking_calls_return_or_enomem)
{
    mesh_open();
    for (int i = 0; i < FIRST_PAIR; i++) {
        allocs_fail(0, ALLOCS_OF_THIS_THREAD);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
        assert_false(allocs_end()); /* it asks for none */
    }
    for (size_t i = 0; i < sizeof blocking / sizeof blocking[0]; i++) {
        blocking_fails_cleanly(&blocking[i], ALLOCS_OF_THIS_THREAD);
        blocking_fails_cleanly(&blocking[i], ALLOCS_OF_THE_OTHERS);
        /* A connection that was closed for want of memory may have taken a message with it. */
        for (int tries = 1; block_broadcast() != 0; tries++)
            assert_true(tries < 20);
    }
}
