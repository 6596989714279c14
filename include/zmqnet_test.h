/* SPDX-License-Identifier: MIT */
/*
 * Test a program on the replicated log, or one with a handler for messages: its replicas run in one
 * process, on a virtual clock, through random schedules of crashes, restarts, slow replicas, lost
 * connections and changes of leaders.
 *
 *     static const struct zmqnet_test test = {
 *         .log = {.apply = apply, .save = save, .load = load},         as for zmqnet_raft_open()
 *         .open = open_table, .close = close_table, .entry = random_entry};
 *     int main(int argc, char **argv) { return zmqnet_test_main(argc, argv, &test); }
 *
 * On the log, the replicas must give the same reply to the same entry, and save the same state
 * after it. A program with a handler gives `.handler` instead of `.log`, and says with `.check`
 * what its state should be. docs/testing.md has an example of each, and the usual causes of
 * failures.
 *
 * This is a library of its own, `pkg-config --libs zmqnet-test`. It replaces the clocks of libc:
 * while a callback runs, each replica has another time of day.
 */
#ifndef ZMQNET_TEST_H
#define ZMQNET_TEST_H

#include "zmqnet_raft.h"

#ifdef __cplusplus
extern "C" {
#endif

/* A message that the handler of a replica has got, and what the sender knows. */
struct zmqnet_test_message {
    const void *body; /* NULL if body_bytes is 0 */
    size_t body_bytes;
    /* At this replica, as the receipt of the sender says:
     * ACKED    also of the replica that has sent the message itself
     * REFUSED  the handler has refused
     * UNKNOWN  there is no receipt, or not yet, or it cannot tell: perhaps acked, perhaps
     *          refused */
    enum zmqnet_outcome outcome;
};

struct zmqnet_test {
    /* The callbacks, as the program gives them to zmqnet_raft_open(). Of the rest nothing is
     * used. */
    struct zmqnet_raft_options log;
    /* The state of a replica that starts, before the first entry or message. It becomes `arg` of
     * the callbacks, so they must not use global variables: all replicas are in one process. */
    void *(*open)(void);
    /* Free a state: the process of its replica has exited or crashed. */
    void (*close)(void *state);
    /* Generate an entry or a message of at most `room` bytes in body, with zmqnet_test_random().
     * Returns its size. Entries that often touch the same keys or rows find the most bugs. */
    size_t (*entry)(char *body, size_t room);

    /* ---- a program without a log ---- */

    /* As in struct zmqnet_options. Of the functions of zmqnet.h that take a node, it can call
     * zmqnet_answer() and zmqnet_node_name(). NULL: the program is on the log. */
    zmqnet_handler handler;
    /* The program sends its messages with call.idempotent: they may run again after a restart. */
    bool idempotent;
    /* Is this the right state after these messages? Runs after each start, message and receipt of a
     * replica. NULL: only a crash of the program is a failure.
     * messages   in the order in which they came first, each once, however often it was sent or has
     *            run; owned by the caller. Those before the last start of the replica are missing,
     *            since a crash forgets them, unless the program has used zmqnet_test_folder().
     * Returns NULL, or what is wrong, as text that stays valid until the next call. */
    const char *(*check)(void *state, const struct zmqnet_test_message *messages, size_t n);
};

/* For a program whose state is on disk (on the log: with `sync`): a directory of the replica whose
 * callback runs, which survives restarts. Valid until the next call. */
ZMQNET_API const char *zmqnet_test_folder(void);

/* A random number below n, which is not 0. The same schedule gets the same numbers. */
ZMQNET_API uint32_t zmqnet_test_random(uint32_t n);

/* Run random schedules.
 * argc, argv   those of the program. Without arguments: 1000 schedules, or up to the first that
 *              fails. docs/testing.md has the others.
 * Returns the exit code of the program: 0, 1 (a schedule failed), 2 (wrong arguments). Prints for
 * each failure the seed, a shortened schedule that fails, and the first entry at which two replicas
 * differ, or the first message after which `check` found something. Blocks, and starts processes;
 * the callbacks run there, in one thread. */
ZMQNET_API int zmqnet_test_main(int argc, char **argv, const struct zmqnet_test *test);

#ifdef __cplusplus
}
#endif
#endif
