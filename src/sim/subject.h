/* SPDX-License-Identifier: MIT */
/*
 * A subject is what the hosts run: a program, the calls that are made to it, and the checks of
 * both. There are three subjects. The built-in subject (main.c) tests zmqnet with a peers file. The
 * subject in managed/ tests managed clusters, and the subject in user/ tests the program of a user.
 */
#ifndef ZN_SIM_SUBJECT_H
#define ZN_SIM_SUBJECT_H

#include "sim/plan.h"
#include "zmqnet_raft.h"

struct sim_host;
struct sim_host_log;
struct sim_record_observer;

struct sim_subject {
    const char *name; /* prefix of the file names of shrunk plans */
    const char *usage;
    /* True if the subject is the simulator's own program, and not a user's. The bounds on entries
     * and on memory are checked only then, because these checks must know every call that is
     * made. */
    bool is_built_in;
    void (*draw)(struct sim_plan *plan, uint32_t seed);

    /* The subject that runs instead of this one if the plan sets `managed`, or NULL. */
    const struct sim_subject *managed;
    /* Only that subject sets these three functions. They replace operator.c and the process of
     * service.c, so of the members below it needs only `records`. */
    void (*fit)(struct sim_plan *plan); /* resets the settings that the subject does not support */
    void *(*console_main)(void *unused);
    void *(*host_main)(void *host);

    /* The number of releases of the program. The operator installs them in the order 1, 2, ... */
    uint32_t releases;
    uint32_t (*version_of)(uint32_t release);

    /* These functions run in the process of a host, in this order. A function that is marked with ?
     * may be NULL. */
    void (*begin)(struct sim_host *host);                             /* ? */
    struct zmqnet_raft_options (*open_log)(struct sim_host_log *log); /* ? `arg` is `log` */
    void (*opened)(struct sim_host *host);                            /* ? */
    zmqnet_handler handle;                                            /* `arg` is the host */
    void *(*work)(void *host); /* runs as a thread until the process is told to terminate */
    void (*closed)(struct sim_host *host);

    const struct sim_record_observer *records; /* checks the record store of a transactional log */

    /* Runs at the console, once the cluster has recovered from the last fault. May be NULL. */
    void (*check_recovery)(void);
    /* Runs at the console, after all hosts have stopped. May be NULL. */
    void (*clean_up)(void);
};

#endif
