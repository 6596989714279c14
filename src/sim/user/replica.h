/* SPDX-License-Identifier: MIT */
/*
 * libzmqnet-test: the program of a user as the subject of the simulator (sim/subject.h).
 *
 *   test.c      zmqnet_test_main(), and the subject
 *   calls.c     the thread of a host: entries, queries, messages and ticks
 *   log.c       the callbacks of the log
 *   handler.c   the handler, and what the senders of its messages know
 *   compare.c   what the first replica showed after each entry, and whether the others agree
 *   replica.c   the process of a replica, and what surrounds each callback
 *   libc.c      its clocks, pid, host name and environment
 */
#ifndef ZN_SIM_USER_REPLICA_H
#define ZN_SIM_USER_REPLICA_H

#include "sim/verdict.h"
#include "zmqnet_test.h"

#define SIM_RELEASES_MAX 2
#define SIM_QUOTE_MAX 72

/* A release of the program, with the members that an older header lacks as zero. */
struct sim_release {
    struct zmqnet_test test;
    struct zmqnet_raft_options log;
};

struct sim_user {
    struct sim_release releases[SIM_RELEASES_MAX]; /* the oldest first */
    uint32_t releases_n;
    const struct zmqnet_test *test; /* of the newest one */
    const char *home;               /* of the data directories of all runs */
    bool uses_data_dir;
    /* In this run, at any replica and in either release. */
    struct {
        bool comparison, invariant, check_result, handler, check, check_records;
    } has_run;
};

extern struct sim_user sim_user;

/* A copy, in the simulator's memory. All zero: none. */
struct sim_bytes {
    void *data;
    size_t n;
};

/* The running process of a replica, or its last one. */
struct sim_replica {
    struct sim_host *host;
    const struct sim_release *release;
    void *state;     /* the program's; NULL: it is closed, or has none */
    zmqnet_txn *txn; /* reads the records of a transactional log, while they are checked */

    uint64_t index;        /* of the last entry in the state */
    uint64_t loaded_index; /* the state after this entry came from `load` or from the disk; or 0 */
    bool was_on_disk;      /* which of the two */
    bool has_synced;
    bool is_saving; /* between save_begin and save */
    uint64_t saving_index;
    struct sim_bytes snapshot; /* taken at save_begin, for a program that has none */
    struct sim_bytes reply;    /* the last one */
};

struct sim_replica *sim_replica_of(const struct sim_host *host);
void sim_replica_open(struct sim_host *host);
void sim_replica_close(struct sim_replica *replica);
void sim_replica_check_invariant(struct sim_replica *replica, const char *after);
/* Removes the data directories of this run, or, outside a run, of all runs. */
void sim_replica_remove_data_dirs(void);

/* Before each callback. The text says what the replica does, in case the process dies of it. */
void sim_replica_enter(const struct sim_replica *replica, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* After it. Overwrites what the callback must not point to any more: its stack, and the copy of a
 * body that it was given, which may be NULL. */
void sim_replica_leave(struct sim_bytes *given);

struct sim_bytes sim_bytes_copy(const void *data, size_t n);
void sim_bytes_free(struct sim_bytes *bytes);
struct sim_bytes sim_bytes_generate(zmqnet_test_generator *generator);

struct sim_quote {
    char text[SIM_QUOTE_MAX];
};

/* In quotes, as much as fits, and so that the byte at `offset` shows. */
struct sim_quote sim_quote(struct sim_bytes bytes, size_t offset);

#endif
