/* SPDX-License-Identifier: MIT */
/*
 * The public interface: opening and starting, arguments and states that it refuses, what must not
 * be called where, and limits of size. Calls, clients and ending have programs of their own.
 */
#include "mesh/curve/pair.h"
#include "unit.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api_driver.h"

/* What every blocking function returns here. */
struct blocking {
    int broadcast, request, status, stop;
    unsigned times;
};

static struct blocking blocked;

/* ---- opening ---- */

ALONE(test_open_from_memory_and_file)
{
    char text[1024], path[] = "/tmp/zmqnet-test-XXXXXX";
    zmqnet_peers *from_file = NULL, *from_memory = NULL;
    zmqnet_node *node = NULL;
    const struct zmqnet_options o = {.name = "bravo"};
    size_t n = peers_text(text, sizeof text), diags_n = 7;
    int fd = mkstemp(path);
    assert_true(fd >= 0 && write(fd, text, n) == (ssize_t)n);
    close(fd);
    int rc = zmqnet_peers_load(path, &from_file, NULL, 0, &diags_n);
    unlink(path);
    assert_int_equal(rc, 0);
    assert_int_equal(zmqnet_peers_parse(text, n, &from_memory, NULL, 0, NULL), 0);
    memset(text, 'x', n);
    assert_int_equal(zmqnet_peers_count(from_file), SEATS);
    assert_int_equal(zmqnet_peers_get(from_memory, CHARLIE)->port, ports[CHARLIE]);
    assert_int_equal(zmqnet_open(&node, from_file, &o, NULL), 0);
    zmqnet_peers_free(&from_file); /* the node has a reference of its own */
    assert_null(from_file);
    zmqnet_close(&node);
    assert_null(node);
    assert_int_equal(zmqnet_open(&node, from_memory, NULL, NULL), 0);
    zmqnet_peers_free(&from_memory);
    zmqnet_close(&node);
    zmqnet_close(&node);
}

/* thing: what the sentence names. */
static void open_fails(const zmqnet_peers *with, struct zmqnet_options o, int code,
                       const char *thing)
{
    struct zmqnet_diag diag = {.code = 1};
    zmqnet_node *node = NULL;
    assert_int_equal(zmqnet_open(&node, with, &o, &diag), code);
    assert_null(node);
    assert_int_equal(diag.code, code);
    assert_non_null(strstr(diag.text, thing));
    assert_int_equal(zmqnet_open(&node, with, &o, NULL), code);
}

ALONE(test_open_explains_each_error)
{
    zmqnet_node *node = NULL;
    assert_int_equal(zmqnet_open(NULL, peers, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_open(&node, NULL, NULL, NULL), ZMQNET_EINVAL);
    open_fails(NULL, (struct zmqnet_options){.name = "alpha"}, ZMQNET_EINVAL,
               "peers must not be NULL");
    open_fails(NULL, (struct zmqnet_options){.data_dir = "/nowhere"}, ZMQNET_ECONFIG,
               "/nowhere: there is no such directory");
    open_fails(NULL, (struct zmqnet_options){.data_dir = "/"}, ZMQNET_ENEVERSENT,
               "no replica is running");
    open_fails(peers, (struct zmqnet_options){.name = "alpha", .data_dir = "/"}, ZMQNET_EINVAL,
               "only for clients");
    open_fails(peers, (struct zmqnet_options){.local_replica = "alpha"}, ZMQNET_EINVAL,
               "requires the path of a data directory");
    open_fails(peers, (struct zmqnet_options){.name = "nobody"}, ZMQNET_ENOPEER,
               "the peers file has no replica \"nobody\". Set the option `name`");
    open_fails(peers, (struct zmqnet_options){.via = "nobody"}, ZMQNET_ENOPEER, "option `via`");
    open_fails(peers, (struct zmqnet_options){.name = "alpha", .via = "bravo"}, ZMQNET_EINVAL,
               "option `via`");
    open_fails(peers, (struct zmqnet_options){.name = "alpha", .listen = "somewhere"},
               ZMQNET_EINVAL, "somewhere: ");
    open_fails(peers, (struct zmqnet_options){.message_max = (1u << 30) + 1u}, ZMQNET_EINVAL,
               "the option `message_max` is ");
    seat_open(ALPHA);
    open_fails(peers, (struct zmqnet_options){.name = "alpha"}, ZMQNET_EADDRINUSE,
               zmqnet_peers_get(peers, ALPHA)->endpoint + strlen("tcp://"));
}

/* In a child, since a hard limit cannot be raised again by everybody. */
static int start_with_few_files(int files)
{
    int status = 0;
    pid_t child = fork();
    if (child == 0) {
        const struct zmqnet_options o = {.name = "alpha"};
        zmqnet_node *node = NULL;
        int limit = 100, rc = setrlimit(RLIMIT_NOFILE, &(struct rlimit){100, 100});
        while (dup(0) >= 0)
            ;
        while (files-- > 0)
            close(--limit);
        rc = rc == 0 ? zmqnet_open(&node, peers, &o, NULL) : -99;
        rc = rc == 0 ? zmqnet_start(node) : rc;
        _exit(-rc);
    }
    assert_true(child > 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return -WEXITSTATUS(status);
}

ALONE(test_start_fails_with_too_few_descriptors)
{
    for (int files = 0; files < 4; files++)
        assert_int_equal(start_with_few_files(files), ZMQNET_ENOFILE);
    assert_int_equal(start_with_few_files(4), 0);
}

/* The limit is the program's: select() cannot use a descriptor above 1023, and children inherit
 * it. */
ALONE(test_open_leaves_the_descriptor_limit)
{
    struct rlimit before, few, after;
    zmqnet_node *client = NULL;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    few = (struct rlimit){.rlim_cur = 1000, .rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    assert_int_equal(zmqnet_open(&client, peers, NULL, NULL), 0);
    zmqnet_close(&client);
    seat_open(ALPHA);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &after), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(after.rlim_cur, 1000);
}

TEST(a_lack_of_descriptors_is_not_blamed_on_the_file)
{
    struct rlimit before;
    struct zmqnet_diag of_peers, of_key;
    struct zn_key_pair keys;
    zmqnet_peers *loaded;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    int peers_rc = zmqnet_peers_load("/dev/null", &loaded, &of_peers, 1, NULL);
    int key_rc = zn_key_file_read("/dev/null", &keys, &of_key);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(peers_rc, ZMQNET_ECONFIG);
    assert_int_equal(key_rc, ZMQNET_ESECURITY);
    assert_non_null(strstr(of_peers.text, "ulimit -n"));
    assert_non_null(strstr(of_key.text, "ulimit -n"));
}

ALONE(test_close_right_after_open)
{
    for (int i = 0; i < 3; i++) {
        seat_open(ALPHA);
        zmqnet_close(&seats[ALPHA].node);
        seat_start(ALPHA);
        zmqnet_close(&seats[ALPHA].node);
        client_start(NULL);
        zmqnet_close(&outsider.node);
    }
}

ALONE(test_a_node_starts_only_once)
{
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    assert_true(zmqnet_fd(node) >= 0);
    assert_int_equal(zmqnet_start(node), 0);
    assert_int_equal(zmqnet_start(node), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_fd(node), -1);
    assert_int_equal(zmqnet_process(node), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_stop(node, 60001), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_stop(node, 0), 0);
    assert_int_equal(zmqnet_start(node), ZMQNET_ESTATE);
}

ALONE(test_a_stopped_node_cannot_start)
{
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_stop(node, 0), 0);
    assert_int_equal(zmqnet_start(node), ZMQNET_ESTATE);
    while (zmqnet_process(node) == 0) {
    }
    assert_int_equal(zmqnet_start(node), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_process(node), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_stop(node, 0), 0);
}

static void *drive_to_up(void *arg)
{
    const struct timespec until = deadline();
    struct pollfd fd = {.fd = zmqnet_fd(seats[ALPHA].node), .events = POLLIN};
    struct timespec now = {0};
    bool up = false;
    while (!up && now.tv_sec < until.tv_sec && poll(&fd, 1, 1000) >= 0) {
        if (zmqnet_process(seats[ALPHA].node) != 0)
            break;
        clock_gettime(CLOCK_MONOTONIC, &now);
        enter();
        up = seats[ALPHA].states[BRAVO] == ZMQNET_STATE_UP;
        leave();
    }
    return up ? arg : NULL;
}

/* Opened here, driven there, and closed here when the driving thread has ended. */
ALONE(test_close_from_another_thread)
{
    pthread_t driver;
    void *up = NULL;
    seat_open(ALPHA);
    seat_start(BRAVO);
    assert_int_equal(pthread_create(&driver, NULL, drive_to_up, state), 0);
    pthread_join(driver, &up);
    assert_non_null(up);
    zmqnet_close(&seats[ALPHA].node);
}

/* ---- bad arguments and states of calls ---- */

static void broadcast_fails(zmqnet_node *node, const struct zmqnet_call *call, int code)
{
    zmqnet_receipt *receipt = (zmqnet_receipt *)(uintptr_t)1;
    assert_int_equal(zmqnet_broadcast(node, "x", 1, call, &receipt), code);
    assert_null(receipt);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, call, collect, &none), code);
}

ALONE(test_invalid_arguments_of_a_call_are_refused)
{
    seat_start(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    broadcast_fails(node, &(struct zmqnet_call){.timeout_ms = 300001}, ZMQNET_EINVAL);
    broadcast_fails(node, &(struct zmqnet_call){.attempts = 101}, ZMQNET_EINVAL);
    broadcast_fails(node, &(struct zmqnet_call){.quorum = -2}, ZMQNET_EINVAL);
    assert_int_equal(zmqnet_broadcast(node, NULL, 1, NULL, &r), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_broadcast(node, "x", 1, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, NULL, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_request(node, NULL, "x", 1, NULL, &r), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_request(node, "alpha", NULL, 1, NULL, &r), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_request(node, "alpha", "x", 1, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, NULL, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_status_get(node, NULL, 0, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_status_get(node, NULL, 300001, &s, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_status_get(node, "bravo", 0, &s, NULL), ZMQNET_EINVAL);
    assert_null(r);
    assert_null(s);
    assert_int_equal(none.times, 0);
}

/* The peers file may change until the loop takes the call, so the loop judges these. */
ALONE(test_names_and_quorums_of_the_peers_file)
{
    seat_start(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    const struct zmqnet_call call = {.quorum = SEATS + 1};
    zmqnet_receipt *r = NULL;
    assert_int_equal(zmqnet_broadcast(node, "x", 1, &call, &r), ZMQNET_EINVAL);
    assert_int_equal(r->deliveries_n, 0);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(node, "nobody", "x", 1, NULL, &r), ZMQNET_ENOPEER);
    assert_int_equal(r->deliveries_n, 0);
    zmqnet_receipt_free(&r);
}

ALONE(test_request_ignores_quorum)
{
    seat_start(ALPHA);
    zmqnet_receipt *r = NULL;
    const struct zmqnet_call call = {.quorum = SEATS + 1};
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "alpha", "x", 1, &call, &r), 0);
    zmqnet_receipt_free(&r);
}

ALONE(test_invalid_arguments_of_an_answer_are_refused)
{
    struct zmqnet_options o = {.name = "alpha", .message_max = 100};
    char big[101] = {0};
    assert_int_equal(zmqnet_open(&seats[ALPHA].node, peers, &o, NULL), 0);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_start(node), 0);
    assert_int_equal(zmqnet_answer(node, 1, -1, NULL, 0), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_answer(node, 1, ZMQNET_CODE_MAX + 1, NULL, 0), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_answer(node, 1, 0, NULL, 1), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_answer(node, 1, 0, big, sizeof big), ZMQNET_ETOOBIG);
    assert_int_equal(zmqnet_answer(node, 1, 0, big, 100), 0);
    assert_int_equal(zmqnet_answer(node, UINT64_MAX, ZMQNET_CODE_MAX, NULL, 0), 0);
    assert_int_equal(counter(node, "answer_unasked"), 2);
}

ALONE(test_blocking_needs_a_thread)
{
    zmqnet_status *s = NULL;
    zmqnet_receipt *r = NULL;
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_broadcast(node, "x", 1, NULL, &r), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_request(node, "bravo", "x", 1, NULL, &r), ZMQNET_ESTATE);
    assert_int_equal(zmqnet_status_get(node, NULL, 0, &s, NULL), ZMQNET_ESTATE);
    assert_null(r);
    assert_null(s);
}

static void take_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                        void *arg)
{
    (void)node, (void)rc, (void)cause;
    *(zmqnet_status **)arg = status;
}

ALONE(test_status_without_a_thread)
{
    zmqnet_status *s = NULL;
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_status_async(node, NULL, 0, NULL, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_status_async(node, "nobody", 0, take_status, &s), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_trace_async(node, NULL, (struct zmqnet_id){1, 1}, 0, take_status, &s),
                     ZMQNET_EINVAL);
    assert_int_equal(zmqnet_status_async(node, NULL, 0, take_status, &s), 0);
    assert_null(s);
    while (s == NULL)
        assert_int_equal(zmqnet_process(node), 0);
    assert_string_equal(s->name, "alpha");
    assert_string_equal(zmqnet_counter_text("retries"), "requests sent again to a replica");
    assert_string_equal(zmqnet_counter_text("nothing"), "");
    zmqnet_status_free(&s);
}

static void try_blocking(zmqnet_node *node)
{
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    struct blocking b;
    b.broadcast = zmqnet_broadcast(node, "x", 1, NULL, &r);
    b.request = zmqnet_request(node, "alpha", "x", 1, NULL, &r);
    b.status = zmqnet_status_get(node, NULL, 0, &s, NULL);
    b.stop = zmqnet_stop(node, 0);
    enter();
    b.times = blocked.times + 1;
    blocked = b;
    leave();
}

static int block_in_handler(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)message, (void)arg;
    try_blocking(node);
    return 0;
}

static void block_in_done(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)receipt, (void)arg;
    try_blocking(node);
}

static void block_in_progress(zmqnet_node *node, struct zmqnet_id id,
                              const struct zmqnet_delivery *delivery, void *arg)
{
    (void)id, (void)delivery, (void)arg;
    try_blocking(node);
}

static void assert_blocked(unsigned times)
{
    AWAIT(blocked.times >= times);
    enter(); /* the next callback may be on its way */
    struct blocking b = blocked;
    leave();
    assert_int_equal(b.broadcast, ZMQNET_EDEADLK);
    assert_int_equal(b.request, ZMQNET_EDEADLK);
    assert_int_equal(b.status, ZMQNET_EDEADLK);
    assert_int_equal(b.stop, ZMQNET_EDEADLK);
}

ALONE(test_blocking_calls_fail_in_callbacks)
{
    const struct zmqnet_call watched = {.progress = block_in_progress, .quorum = 1};
    seat_start(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    on_message(ALPHA, block_in_handler);
    assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, NULL, collect, &done), 0);
    assert_blocked(1);
    AWAIT(done.times == 1);
    on_message(ALPHA, NULL);
    assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, NULL, block_in_done, NULL), 0);
    assert_blocked(2);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, &watched, collect, &done), 0);
    assert_blocked(3);
    AWAIT(done.times == 2);
}

static void assert_closed(zmqnet_node *node)
{
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    assert_int_equal(zmqnet_broadcast(node, "x", 1, NULL, &r), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_request(node, "bravo", "x", 1, NULL, &r), ZMQNET_ECLOSED);
    assert_null(r);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, NULL, collect, &none), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_request_async(node, "bravo", "x", 1, NULL, collect, &none),
                     ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_status_get(node, NULL, 0, &s, NULL), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_answer(node, 1, 0, NULL, 0), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_stop(node, 0), 0);
    assert_null(s);
    assert_int_equal(none.times, 0);
}

MESH(test_calls_fail_after_stop)
{
    assert_int_equal(zmqnet_stop(seats[BRAVO].node, 1000), 0);
    assert_closed(seats[BRAVO].node);
    client_start(NULL);
    assert_int_equal(zmqnet_stop(outsider.node, 0), 0);
    assert_closed(outsider.node);
}

/* The calls made "from now on" are those after zmqnet_stop(), not those after its end. */
ALONE(test_calls_fail_while_the_node_stops)
{
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    on_message(ALPHA, never_answer);
    assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, NULL, collect, &done), 0);
    assert_int_equal(zmqnet_process(node), 0);
    assert_int_equal(zmqnet_stop(node, 1000), 0);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, NULL, collect, &none), ZMQNET_ECLOSED);
    assert_int_equal(zmqnet_process(node), 0);
    assert_int_equal(zmqnet_broadcast_async(node, "x", 1, NULL, collect, &none), ZMQNET_ECLOSED);
    assert_int_equal(done.times, 0);
    assert_int_equal(zmqnet_answer(node, seats[ALPHA].token, 0, NULL, 0), 0);
    while (zmqnet_process(node) == 0) {
    }
    assert_int_equal(done.times, 1);
    assert_int_equal(done.statuses[0], 0);
    assert_int_equal(none.times, 0);
}

/* Nobody takes from the queue of a node that is not driven. */
ALONE(test_a_full_queue_refuses_calls_and_completes_the_accepted_ones)
{
    unsigned accepted = 0;
    int rc;
    client_start(NULL);
    zmqnet_close(&outsider.node);
    assert_int_equal(zmqnet_open(&outsider.node, peers, NULL, NULL), 0);
    while ((rc = zmqnet_broadcast_async(outsider.node, "x", 1, NULL, collect, &done)) == 0)
        accepted++;
    assert_int_equal(rc, ZMQNET_EFULL);
    assert_in_range(accepted, 1000, 100000);
    assert_int_equal(zmqnet_answer(outsider.node, 1, 0, NULL, 0), 0);
    assert_int_equal(zmqnet_stop(outsider.node, 0), 0);
    zmqnet_close(&outsider.node);
    assert_int_equal(done.times, accepted);
}

/* The bytes of waiting calls leave no capacity for a reply, but the program can still end the message. */
ALONE(test_an_answer_without_a_reply_always_fits)
{
    static const char body[ZMQNET_MESSAGE_MAX];
    const struct zmqnet_call long_call = {.timeout_ms = 60000, .attempts = 1};
    int rc;
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    on_message(ALPHA, never_answer);
    assert_int_equal(zmqnet_request_async(node, "alpha", "x", 1, &long_call, collect, &done), 0);
    assert_int_equal(zmqnet_process(node), 0);
    while ((rc = zmqnet_request_async(node, "nobody", body, sizeof body, NULL, collect, &none)) ==
           0) {
    }
    assert_int_equal(rc, ZMQNET_EFULL);
    assert_int_equal(zmqnet_answer(node, seats[ALPHA].token, 0, "reply", 5), ZMQNET_EFULL);
    assert_int_equal(zmqnet_answer(node, seats[ALPHA].token, 7, NULL, 0), 0);
    while (done.times == 0)
        assert_int_equal(zmqnet_process(node), 0);
    assert_int_equal(done.statuses[0], ZMQNET_EREFUSED);
}

/* The ring takes more answers than calls. */
ALONE(test_close_with_many_answers)
{
    seat_open(ALPHA);
    for (int i = 0; i < 20000; i++)
        assert_int_equal(zmqnet_answer(seats[ALPHA].node, 1, 0, "reply", 5), 0);
    zmqnet_close(&seats[ALPHA].node);
}

MESH(test_messages_may_be_empty_but_not_above_the_limit)
{
    zmqnet_receipt *r = NULL;
    size_t max = ZMQNET_MESSAGE_MAX;
    char *big = calloc(1, max + 1);
    assert_non_null(big);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_broadcast(node, big, max + 1, NULL, &r), ZMQNET_ETOOBIG);
    assert_int_equal(zmqnet_request(node, "bravo", big, max + 1, NULL, &r), ZMQNET_ETOOBIG);
    assert_int_equal(zmqnet_broadcast_async(node, big, max + 1, NULL, collect, &none),
                     ZMQNET_ETOOBIG);
    assert_null(r);
    const struct zmqnet_call long_call = {.timeout_ms = 15000, .attempts = 1};
    assert_int_equal(zmqnet_broadcast(node, big, max, &long_call, &r), 0);
    assert_int_equal(r->have, SEATS);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_broadcast(node, NULL, 0, NULL, &r), 0);
    assert_int_equal(r->have, SEATS);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(node, "charlie", "", 0, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    free(big);
}

static void ask_often(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    static char body[1000];
    const struct zmqnet_call long_call = {.timeout_ms = 15000, .attempts = 1};
    (void)receipt, (void)arg;
    for (int i = 0; i < 1000; i++) {
        int rc = zmqnet_request_async(node, "bravo", body, sizeof body, &long_call, collect,
                                      &burst.done);
        enter();
        burst.rc = burst.rc ? burst.rc : rc;
        leave();
    }
}

/* Many messages of the largest size, requests and answers, that leave in one turn: however they are
 * put together, the other side takes the frames. */
ALONE(test_full_batches_of_a_small_limit)
{
    message_max = 1000;
    for (int i = 0; i < SEATS; i++)
        seat_start(i);
    AWAIT(all_up());
    on_message(BRAVO, echo);
    assert_int_equal(
        zmqnet_request_async(seats[ALPHA].node, "alpha", "x", 1, NULL, ask_often, NULL), 0);
    AWAIT(burst.rc != 0 || burst.done.times == 1000);
    assert_int_equal(burst.rc, 0);
    assert_int_equal(burst.done.failed, 0);
    assert_int_equal(counter(seats[BRAVO].node, "oversize"), 0);
    assert_int_equal(counter(seats[ALPHA].node, "oversize"), 0);
}

/* Answers that leave in one turn stay within what the other side takes as one frame. */
MESH(test_large_replies_of_one_turn_all_arrive)
{
    const struct zmqnet_call long_call = {.timeout_ms = 15000, .attempts = 1};
    on_message(BRAVO, answer_large);
    for (int i = 0; i < 4; i++)
        assert_int_equal(
            zmqnet_request_async(seats[ALPHA].node, "bravo", "x", 1, &long_call, collect, &done),
            0);
    AWAIT(done.times == 4);
    for (int i = 0; i < 4; i++)
        assert_int_equal(done.statuses[i], 0);
    assert_int_equal(done.receipt->deliveries[0].reply_bytes, 10u << 20);
}
