/* SPDX-License-Identifier: MIT */
/*
 * Deterministic simulation testing for your own service, hand-written state machine or message
 * handler. The program's replicas and some clients run in one process, on the real code of
 * libzmqnet, with a simulated network, disks and clocks. Each seed generates a schedule of crashes,
 * partitions, slow replicas and lost disks. docs/guides/testing.md gives examples, and explains the
 * usual causes of failures.
 *
 * A service need not be deterministic, and its test requires only `log` and `entry`. The test
 * checks the records with `check_records`. It also checks that all replicas give the same answer to
 * a query, which exposes queries that read state from outside the records.
 *
 * The test of a hand-written state machine looks like this:
 *
 *     static const struct zmqnet_raft_options log = {.apply = apply, .save = save, .load = load};
 *     static const struct zmqnet_test test = {
 *         .log = &log, .open = open_table, .close = close_table, .entry = random_entry};
 *     int main(int argc, char **argv) { return zmqnet_test_main(argc, argv, &test); }
 *
 * After applying the same entry, all replicas must have given the same reply, hold the same state,
 * and give the same answer to a query. This must remain true after `save` and `load`, and after a
 * restart.
 *
 * Link with `pkg-config --libs zmqnet-test` INSTEAD OF zmqnet. The test library provides all
 * functions of zmqnet.h, zmqnet_raft.h and zmqnet_txn.h, and those of zmqnet_service.h for timers
 * and tasks, but they work only inside the callbacks.
 * It also replaces clock_gettime(), gettimeofday(), time(), getpid(), gethostname() and uname().
 * Each replica has its own virtual clocks, pid and host name, and its own values of TZ, LANG, HOME,
 * USER and HOSTNAME.
 *
 * Threads. All callbacks run in one real thread, on stacks of 8 MiB. They must not start threads,
 * and must not hold a lock during a blocking zmqnet call.
 *
 * Each run is a new process, so a test may keep its observations in global variables. The program
 * under test must not keep its state in global variables, because all replicas would share them.
 */
#ifndef ZMQNET_TEST_H
#define ZMQNET_TEST_H

#include "zmqnet_service.h"

#ifdef __cplusplus
extern "C" {
#endif

/* A message that a replica's handler has received, with the outcome that the sender knows. */
struct zmqnet_test_message {
    const void *body; /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* The outcome at this replica, according to the sender's receipt:
     * ACKED      the handler returned success. Also used, instead of SELF, at the sending replica
     * REFUSED    the handler refused the message
     * UNKNOWN    the receipt is missing, has not arrived yet, or is inconclusive. The handler may
     *            have accepted or refused the message */
    enum zmqnet_outcome outcome;
};

/* A callback that writes a random body of at most `capacity` bytes and returns its size. Use
 * zmqnet_test_random() for the random choices. Bodies that often touch the same keys or rows find
 * the most bugs. */
typedef size_t zmqnet_test_generator(char *body, size_t capacity);

/* The definition of a test. To test a log, set `log` and `entry`. To test a message handler, set
 * `handler` and `message`. A test may do both. `open` and `close` are required, except that a
 * service may omit both, in which case all replicas share log->arg.
 *
 * Each checking callback returns NULL if the check passes. Otherwise it returns a description of
 * the problem, which must stay valid until the next callback. */
struct zmqnet_test {
    size_t size; /* 0, or sizeof this struct */

    /* ---- the process of a replica ---- */

    /* Create the state of a replica at startup. The result becomes the `arg` of the replica's
     * callbacks. */
    void *(*open)(void);
    /* Runs after the node and its log have been opened, and before they start. `raft` is NULL if
     * `log` is not set. */
    void (*start)(void *state, zmqnet_node *node, zmqnet_raft *raft);
    /* Runs about every 100 ms, alongside the other callbacks, as the program's main thread
     * would. */
    void (*tick)(void *state);
    /* Free the state of a replica that has exited or crashed. Its node and log no longer exist. */
    void (*close)(void *state);
    /* Check a replica's state. Runs after each entry, `load`, change of leadership and tick. */
    const char *(*invariant)(void *state);

    /* ---- for services and hand-written state machines ---- */

    /* The options of the log, as for zmqnet_raft_open(). The test uses `program`, `version`,
     * `apply_in_loop`, `leases`, `records_bytes_max`, and all callbacks except `on_event`.
     *
     * The states of a hand-written state machine are compared by `digest`. Without `digest`, they
     * are compared by the output of `save`, unless the state is on disk. `save` must not change
     * anything, because the test never runs it in a child process. */
    const struct zmqnet_raft_options *log;
    /* Generates the bodies of appends. */
    zmqnet_test_generator *entry;
    /* Generates queries, whose answers must depend only on the state. If NULL, queries are either
     * empty or generated by `entry`. */
    zmqnet_test_generator *query;
    /* Check the result that a client received for the append or query `body`. The result may have
     * any status. */
    const char *(*check_result)(const void *body, size_t body_bytes, const zmqnet_result *result);
    /* The test of the program's previous release, or NULL. The replicas start with that release and
     * go through a rolling upgrade, during which some are rolled back before the new version takes
     * effect. From `previous`, the test uses `log`, `core`, `handler`, and the callbacks from
     * `open` to `invariant`. */
    const struct zmqnet_test *previous;

    /* ---- for programs that handle messages ---- */

    zmqnet_handler handler; /* as in struct zmqnet_options */
    /* Generates the bodies of messages. */
    zmqnet_test_generator *message;
    /* Set this if the program sends its messages with call.idempotent. A message may then be
     * handled again after a restart. */
    bool idempotent;
    /* Check a replica's state against the messages that it has received. Runs after each startup,
     * message and receipt at the replica.
     *
     * `messages` belongs to the test library. It lists the messages in order of first arrival, and
     * lists each message once, however often it was sent or handled. Messages from before the
     * replica's latest startup are omitted, because a crash loses their effects. They are included
     * only if the program has used zmqnet_test_data_dir(). */
    const char *(*check)(void *state, const struct zmqnet_test_message *messages, size_t n);

    /* ---- only for services ---- */

    /* Check the records, through a read-only transaction. Runs at each replica after each
     * transaction, and after each snapshot that the replica loads. May be NULL. */
    const char *(*check_records)(zmqnet_txn *txn);
    /* As in struct zmqnet_service_options, or NULL. The replicas then run timers, periodic commands
     * and tasks. A task may block only in zmqnet functions, such as zmqnet_task_wait(). A crash can
     * end a task there, and `close` then runs although the task has not returned. */
    const struct zmqnet_core_options *core;
};

/* Get a directory for the on-disk state of the replica whose callback is running. This is a real
 * directory. It survives restarts, and is replaced by a new directory after a simulated disk loss.
 * Returns the path, which is valid until the next call. */
ZMQNET_API const char *zmqnet_test_data_dir(void);

/* Get a random number below n. `n` must not be 0. Repeating a run produces the same numbers. Call
 * this function only from callbacks. */
ZMQNET_API uint32_t zmqnet_test_random(uint32_t n);

/* Get the simulated time since the run started. No replica knows this time. It is meant for checks
 * that compare replicas. */
ZMQNET_API uint64_t zmqnet_test_now_us(void);

/* Run a test. If a seed fails, the function prints the seed, the entry or message involved, the
 * likely cause, and a reduced fault plan that also fails.
 * argc, argv  the arguments of main(). Without arguments, the test runs 30 seeds and stops at the
 *             first failure. --help lists the options.
 * Returns the exit code for the program: 0 on success, 1 if a seed failed, or 2 if the arguments or
 * `test` are invalid.
 * Blocks until the test ends, and forks a process for each run. */
ZMQNET_API int zmqnet_test_main(int argc, char **argv, const struct zmqnet_test *test);

#ifdef __cplusplus
}
#endif
#endif
