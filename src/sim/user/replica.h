/* SPDX-License-Identifier: MIT */
/*
 * libzmqnet-test: the program of a user as the subject of the simulator (sim/subject.h).
 *
 *   test.c      zmqnet_test_main(), and the subject
 *   calls.c     the thread of a host: entries, queries, messages and ticks
 *   log.c       the callbacks of the log
 *   tasks.c     timers and tasks
 *   handler.c   the handler, and what the senders of its messages know
 *   compare.c   what the first replica showed after each entry, and whether the others agree
 *   replica.c   the process of a replica, and what surrounds each callback
 *   libc.c      a replica's clocks, pid, host name and environment
 */
#ifndef ZN_SIM_USER_REPLICA_H
#define ZN_SIM_USER_REPLICA_H

#include "sim/verdict.h"
#include "zmqnet_test.h"

#define SIM_RELEASES_MAX 2
#define SIM_QUOTE_MAX 72

/* A release of the program. Struct members that an older header lacks are zero. */
struct sim_release {
    struct zmqnet_test test;
    struct zmqnet_raft_options log;
};

struct sim_user {
    struct sim_release releases[SIM_RELEASES_MAX]; /* the oldest first */
    uint32_t releases_n;
    const struct zmqnet_test *test; /* the test of the newest release */
    const char *home;               /* the parent of the data directories of all runs */
    bool uses_data_dir;
    /* Which checks and callbacks have run in this run, at any replica and in either release. */
    struct {
        bool comparison, invariant, check_result, handler, check, check_records;
    } has_run;
};

extern struct sim_user sim_user;

/* A copy of some bytes, in the simulator's memory. All zero means that there is no copy. */
struct sim_bytes {
    void *data;
    size_t n;
};

/* The running process of a replica, or its last process if none is running. */
struct sim_replica {
    struct sim_host *host;
    const struct sim_release *release;
    void *state;     /* the program's state, or NULL if the program is closed or has no state */
    zmqnet_txn *txn; /* reads the records of a transactional log, while they are checked */

    struct zn_task_pool *pool; /* NULL unless the test sets `core` */

    uint64_t index; /* index of the last entry in the state */
    /* The index of the entry at which the state was last loaded from a snapshot or found on disk,
     * or 0. A failure message uses it to name the likely cause of a difference. */
    uint64_t loaded_index;
    bool was_on_disk; /* the state at loaded_index came from the disk, and not from `load` */
    bool has_synced;
    bool is_saving; /* `save_begin` has been called, and `save` has not followed yet */
    uint64_t saving_index;
    /* The serialized state. If the user's program has no `save_begin`, the simulator saves the
     * state into this buffer when the library calls `save_begin`. */
    struct sim_bytes snapshot;
    struct sim_bytes reply; /* the last reply */
};

struct sim_replica *sim_replica_of(const struct sim_host *host);
void sim_replica_open(struct sim_host *host);
void sim_replica_close(struct sim_replica *replica);
void sim_replica_check_invariant(struct sim_replica *replica, const char *after);
/* Removes the data directories of this run, or, outside a run, of all runs. */
void sim_replica_remove_data_dirs(void);

/* Call this before each callback. The text describes what the replica is doing, and is reported if
 * the process dies in the callback. */
void sim_replica_enter(const struct sim_replica *replica, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Call this after each callback. It overwrites the memory that the program must no longer point to:
 * the callback's stack, and `given`, which is the copy of the body that the callback received.
 * `given` may be NULL. */
void sim_replica_leave(struct sim_bytes *given);

struct sim_bytes sim_bytes_copy(const void *data, size_t n);
void sim_bytes_free(struct sim_bytes *bytes);
struct sim_bytes sim_bytes_generate(zmqnet_test_generator *generator);

struct sim_quote {
    char text[SIM_QUOTE_MAX];
};

/* Returns as many of the bytes as fit, in quotes. The excerpt includes the byte at `offset`. */
struct sim_quote sim_quote(struct sim_bytes bytes, size_t offset);

#endif
