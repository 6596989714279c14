/* SPDX-License-Identifier: MIT */
/*
 * The host (host.h) of a worker in Python or Node.js, and its part in the election of the one
 * worker that runs the replica of a directory.
 *
 * The kernel is the arbiter: each fact is a lock on one byte of a file, and ends with its process.
 *
 * One replica    The replica runs in the worker that holds its lock. The others keep trying.
 * One program    The directory belongs to the program that has found it unused. Only a worker with
 *                that program's name, or a dedicated process, is admitted. Any other worker is a
 *                guest, because a script from a newer checkout would otherwise migrate the data.
 * Stand-in       A guest runs the replica only while no admitted worker is left, and only if its
 *                code is the code that ran last. So a guest never deploys anything. After a minute,
 *                the program is not just restarting, and the directory passes to the guest's.
 * Return         A script may find the directory unused while its server restarts. So a guest of
 *                the former program is admitted when the directory has been unused for 10 seconds.
 * Heir           A worker of 0.5.0 publishes no name. A guest of such workers is admitted when the
 *                last of them has left, because that guest may be their replacement.
 * Latest code    Only the code that was loaded last is eligible. When its last worker has left, the
 *                remaining workers bid again, so the latest of them takes the replica back.
 * Children first A worker is not eligible while a child of it is, nor for a while afterwards. So
 *                the master of a server, and the parent of a reloader, leave the replica alone.
 * Threads last   A worker thread of Node.js is not eligible while a main thread is, because pools
 *                end their threads at any time. This takes precedence over the latest code, because
 *                a bundler may give one release different files for the two kinds of thread.
 * Dedicated      While a dedicated process is there, only that process is eligible.
 * Deleted file   No worker wins on a deleted lock file. The worker with the replica moves its locks
 *                to a new file once the directory exists again, and the other workers follow.
 *
 * Workers of 0.5.0 use the same bytes and files. No file is needed after a loss of power.
 *
 *     workers.lock   the locks
 *     claim.json     the program, its latest code, and the replica and services that it has opened
 *     replica.json   the program, the code and the schemas of the replica when it was last ready
 *     machine.json   the name under which the replica was last started
 *
 * The functions use these files, but wait for no other process. One thread at a time may call them.
 */
#ifndef ZN_SERVICE_ELECTION_H
#define ZN_SERVICE_ELECTION_H

#include "service/directory.h"
#include "service/host.h"

struct zn_candidate {
    char dir[PATH_MAX];
    char replica[ZN_NAME_MAX + 1]; /* the option `name`, or "" */
    struct zn_service_names services;
    char code[65];      /* a hash of the services' source, in hexadecimal */
    uint64_t loaded_ns; /* when that source was loaded, by CLOCK_MONOTONIC */
    bool is_thread;     /* it runs in a worker thread of Node.js */
    /* String literals, for messages: how the package spells the option of the data directory, and
     * a call that opens several services. */
    const char *data_option, *open_all;
};

/* What only the package knows. A text may be null. */
struct zn_worker_facts {
    int error; /* as in struct zn_host_facts */
    /* The name of the process's main script or module, without its directory, because each deploy
     * may have another one. It must not change. */
    const char *program;
    bool is_superseded; /* a later handle of this process takes precedence */
    bool supersedes;    /* such an earlier handle is still running the replica */
    bool is_served;     /* for a worker that is no candidate: the service answers its calls */

    /* The replica, if it is open in this worker. */
    bool is_open, is_ready, is_unfit, is_fatal;
    const char *state;   /* a text of ZMQNET_CLUSTER_STATES */
    const char *name;    /* under which it runs */
    const char *schemas; /* a JSON object with the schema of each service that it executes */
};

enum zn_worker_admission : uint8_t { ZN_OUTSIDE, ZN_GUEST, ZN_HEIR, ZN_ADMITTED };

/* It owns no memory, so a child of fork() can use its copy, whatever the parent was doing. */
struct zn_election {
    /* The results of the last step, for the package. */
    struct zn_host host;
    struct zmqnet_diag error; /* a failure of the election itself, or code 0 */
    char why_not[768];        /* why this worker is not eligible, or "" */
    bool must_warn;           /* the package logs `why_not`, which nobody may expect */
    bool is_starting;         /* a worker is about to start the replica, or is starting it */

    struct zn_candidate candidate;
    char program[256];
    int fd; /* of the locks, or -1 if this worker is no candidate */
    enum zn_worker_admission admission;
    uint64_t own_byte, parent_byte; /* the latter may be 0 */
    uint64_t children_until_us, settled_us, won_us, used_us;
    bool has_won, has_started;
    uint64_t schemas_hash; /* of those in replica.json while this worker is ready, or 0 */
};

/* The worker is only a client until zn_election_stand(). */
void zn_election_init(struct zn_election *election, struct zn_host_options options,
                      uint64_t now_us);

/* Makes the worker a candidate, and creates the directory. It enters the election with its next
 * step. `parent_pid` is 0 unless the parent may be the master of this worker.
 * Returns 0, or the code of `diag`. */
[[nodiscard]] int zn_election_stand(struct zn_election *election,
                                    const struct zn_candidate *candidate, int pid, int parent_pid,
                                    struct zmqnet_diag *diag);

/* Call it first in a child of fork(). The child has the code, and so the claim, of its parent. It
 * is only a client if the parent is dedicated, or if this function fails. */
[[nodiscard]] int zn_election_after_fork(struct zn_election *election, int pid, int parent_pid,
                                         struct zmqnet_diag *diag);

/* Returns whether a worker with other code is left, and wrote the schemas in replica.json. */
[[nodiscard]] bool zn_election_has_predecessor(struct zn_election *election);

/* As zn_host_step(). Call it often, because nothing announces a change of the locks. If the action
 * is RETRY or FAIL and `election->error` has a code, that is the failure. */
[[nodiscard]] enum zn_host_action zn_election_step(struct zn_election *election,
                                                   const struct zn_worker_facts *worker,
                                                   uint64_t now_us);

/* Tells the other workers that the replica is about to stop, when no step has asked for that. */
void zn_election_withdraw(struct zn_election *election);

/* Makes the worker a client. Its replica must be closed. May be repeated. */
void zn_election_leave(struct zn_election *election);

#endif
