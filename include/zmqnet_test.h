/* SPDX-License-Identifier: MIT */
/*
 * Deterministic simulation testing for your own program. Its replicas and some clients run in one
 * process, on the very code of libzmqnet, with a simulated network, disks and clocks. Each seed
 * draws crashes, partitions, slow replicas and lost disks.
 *
 *     static const struct zmqnet_raft_options log = {.apply = apply, .save = save, .load = load};
 *     static const struct zmqnet_test test = {
 *         .log = &log, .open = open_table, .close = close_table, .entry = random_entry};
 *     int main(int argc, char **argv) { return zmqnet_test_main(argc, argv, &test); }
 *
 * After the same entry, all replicas must have given the same reply, have the same state, and
 * answer a query alike: also after `save` and `load`, and after a restart. docs/guides/testing.md
 * has examples, and the usual causes of failures.
 *
 * A transactional program need not be deterministic, and its test needs only `log` and `entry`. The
 * test checks its records with `check_records`, and its replicas must answer a query alike. That
 * finds a query that reads state from outside of the records.
 *
 * Link with `pkg-config --libs zmqnet-test` INSTEAD OF zmqnet. This library has all functions of
 * zmqnet.h and zmqnet_raft.h, which work only inside the callbacks. It also replaces
 * clock_gettime(), gettimeofday(), time(), getpid(), gethostname() and uname(): each replica has
 * its own virtual clocks, pid and host name, and its own TZ, LANG, HOME, USER and HOSTNAME.
 *
 * All callbacks run in one real thread, on stacks of 8 MiB. They must start no threads, and hold no
 * lock during a call of zmqnet that blocks. Each run is a new process, so a test may keep what it
 * observes in global variables. The program under test may not: all replicas would share them.
 */
#ifndef ZMQNET_TEST_H
#define ZMQNET_TEST_H

#include "zmqnet_raft.h"

#ifdef __cplusplus
extern "C" {
#endif

/* A message that the handler of a replica has got, and what the sender knows. Never grows. */
struct zmqnet_test_message {
    const void *body; /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* The outcome at this replica, according to the sender's receipt:
     * ACKED    also of the replica that has sent the message itself
     * REFUSED  the handler has refused
     * UNKNOWN  there is no receipt, or not yet, or it cannot tell: perhaps acked, perhaps
     *          refused */
    enum zmqnet_outcome outcome;
};

/* Write a random body of at most `capacity` bytes, with zmqnet_test_random(), and return its size.
 * Bodies that often touch the same keys or rows find the most bugs. */
typedef size_t zmqnet_test_generator(char *body, size_t capacity);

/* A test needs either `log` and `entry`, or `handler` and `message`, or both. It also needs `open`
 * and `close`. A transactional log may omit both, and then all replicas share the `arg` of `log`.
 * A check returns NULL, or what is wrong, as text that stays valid until the next callback. */
struct zmqnet_test {
    size_t size; /* 0, or sizeof this struct */

    /* ---- the process of a replica ---- */

    /* Create the state of a replica that starts. It becomes `arg` of the callbacks. */
    void *(*open)(void);
    /* The node and its log are open, and have yet to start. `raft` is NULL without `log`. */
    void (*start)(void *state, zmqnet_node *node, zmqnet_raft *raft);
    /* Runs about every 100 ms, beside the other callbacks, as the program's main thread would. */
    void (*tick)(void *state);
    /* Free a state: its process has exited or crashed. The node and the log are gone. */
    void (*close)(void *state);
    /* Is this state right? Runs after each entry, `load`, change of leadership and tick. */
    const char *(*invariant)(void *state);

    /* ---- a program on the log ---- */

    /* As for zmqnet_raft_open(). The test uses `program`, `version`, `apply_in_loop`, `leases`,
     * `records_bytes_max`, and the callbacks except `on_event`. States are compared by `digest`;
     * without one by what `save` writes, unless the state is on disk. `save` never runs in a child:
     * it must change nothing. */
    const struct zmqnet_raft_options *log;
    zmqnet_test_generator *entry;
    /* Makes queries whose answer depends on the state alone. NULL: queries are empty, or are made
     * by `entry`. */
    zmqnet_test_generator *query;
    /* Is this the right result for the client of that entry or query? It may have any status. */
    const char *(*check_result)(const void *body, size_t body_bytes, const zmqnet_result *result);
    /* The release before this one. The replicas begin with it, and get a rolling upgrade, in which
     * some are rolled back before the new version is in effect. The test uses its `log`, its
     * `handler`, and the callbacks for the process of a replica. */
    const struct zmqnet_test *previous;

    /* ---- a program with a handler ---- */

    zmqnet_handler handler; /* as in struct zmqnet_options */
    zmqnet_test_generator *message;
    /* The program sends its messages with call.idempotent: they may run again after a restart. */
    bool idempotent;
    /* Is this the right state after these messages? Runs after each start, message and receipt of a
     * replica.
     * messages   in the order in which they came first, each once, however often it was sent or has
     *            run; owned by the caller. Those before the last start of the replica are missing,
     *            since a crash forgets them, unless the program has used zmqnet_test_data_dir(). */
    const char *(*check)(void *state, const struct zmqnet_test_message *messages, size_t n);

    /* ---- a transactional log ---- */

    /* Are these records right? Runs at each replica after each transaction, and after each snapshot
     * that it loads. The transaction may only read. May be NULL. */
    const char *(*check_records)(zmqnet_txn *txn);
};

/* For a program whose state is on disk: a real directory of the replica whose callback runs. It
 * survives restarts, and is new after the loss of a disk. Valid until the next call. */
ZMQNET_API const char *zmqnet_test_data_dir(void);

/* A random number below n, which is not 0. The same run gets the same numbers. Only in
 * callbacks. */
ZMQNET_API uint32_t zmqnet_test_random(uint32_t n);

/* The time since the run began, which no replica knows: for checks that compare replicas. */
ZMQNET_API uint64_t zmqnet_test_now_us(void);

/* Run the test.
 * argc, argv   those of the program. Without arguments: 30 seeds, or up to the first that fails.
 *              --help lists the others.
 * Returns the exit code of the program: 0, 1 (a seed has failed), 2 (wrong arguments, or a wrong
 * `test`). For a failure it prints the seed, the entry or message and the likely cause, and a
 * shrunk plan that fails, too. Blocks, and forks a process for each run. */
ZMQNET_API int zmqnet_test_main(int argc, char **argv, const struct zmqnet_test *test);

#ifdef __cplusplus
}
#endif
#endif
