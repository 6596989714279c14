/* SPDX-License-Identifier: MIT */
/*
 * The host decides when a process opens its replica, when it opens the replica again, when it
 * explains a wait, and what each failure leads to. zmqnet_service_run(), `zmqnet serve` and both
 * packages run the same loop:
 *
 *     zn_host_init(&host, options, now_us);
 *     for (;;) {
 *         facts = what the caller knows now;
 *         switch (zn_host_step(&host, &facts, now_us)) { carry out the action }
 *     }
 *
 * The host is pure: it calls nothing, owns nothing, and belongs to one thread at a time. If several
 * workers share the directory, election.h supplies the facts about the other workers. A program in
 * C leaves those facts zero, because it is the only candidate for its replica.
 */
#ifndef ZN_SERVICE_HOST_H
#define ZN_SERVICE_HOST_H

#include <stdint.h>

#include "zmqnet_cluster.h"

struct zn_host_options {
    /* The process exists to run the replica, so a supervisor restarts it after a failure. */
    bool is_dedicated;
    /* The program waits until the replica is ready, and so sees a failure of the start. A dedicated
     * process always does. */
    bool waits;
    /* A release that cannot run never ends the process, so that the health report can show the
     * problem, and a recovery can cure it. */
    bool keeps_unfit_release;
    bool has_token; /* the replica is opened with the option `join` */
};

/* Whether the releases of the replica's services can run on their data (core/rollout.h). */
enum zn_host_release : uint8_t {
    ZN_HOST_RELEASE_FIT,   /* or that is not known yet */
    ZN_HOST_RELEASE_UNFIT, /* one is refused or outdated, or its migration has failed */
    ZN_HOST_RELEASE_FATAL, /* and no other replica needs the vote of this replica */
};

struct zn_host_facts {
    bool is_open; /* the replica is open in this process */
    /* 0, or a failure that no earlier step was told. Unless `is_open`, the opening has failed.
     * Otherwise it is the result of zmqnet_cluster_check(), ZMQNET_ECLASH from the node's event, or
     * any other code if a fatal event has stopped a log. The caller keeps the failure's text. */
    int error;

    /* These count only if `is_open`. */
    enum zmqnet_cluster_state state;
    enum zn_host_release release;
    bool is_ready; /* the replica takes calls */

    /* About the other workers. */
    bool must_yield;    /* this process must not run the replica now */
    bool is_served;     /* another process runs the replica, and is ready for this one's calls */
    bool has_successor; /* a worker with other code would take the replica if this one left */
};

/* What the caller does next, as X(name). It steps again at once, except after WAIT and FAIL.
 * WAIT     Nothing. Step again when a fact changes, or at `next_us` at the latest.
 * EXPLAIN  Log the summary and the remedies of the health report, unless the report is healthy.
 * OPEN     Open and start the replica. If that fails, close it, and give the next step the error.
 * REOPEN   Close the replica, discard its state, and continue as for OPEN.
 * RESIGN   Close the replica, because another worker is about to run it.
 * RETRY    Log the failure, and close the replica if it is open. OPEN follows after a pause.
 * FAIL     Close the replica if it is open, and report the failure. The failure is `error`, or else
 *          the reason why the release cannot run. This host opens no replica again. */
#define ZN_HOST_ACTIONS(X) X(WAIT) X(EXPLAIN) X(OPEN) X(REOPEN) X(RESIGN) X(RETRY) X(FAIL)

enum zn_host_action : uint8_t {
#define ZN_HOST_ACTION_ENUM(name) ZN_HOST_##name,
    ZN_HOST_ACTIONS(ZN_HOST_ACTION_ENUM)
#undef ZN_HOST_ACTION_ENUM
};

/* The caller may read all members, and changes none. */
struct zn_host {
    struct zn_host_options options;
    /* The program's wait for the service has ended. Once true, it stays true. A fenced machine
     * counts as ready, because its program must be able to show the problem, and to join again. */
    bool is_ready;
    bool has_failed; /* a step has returned FAIL */
    bool uses_token; /* OPEN and REOPEN pass the option `join` only while this is true */
    /* A managed machine is opened with the option `name` only while this is true, because a join
     * may rename the machine. */
    bool uses_name;
    uint64_t next_us; /* when time alone makes an action due, or UINT64_MAX */

    uint64_t retry_us;   /* no OPEN comes before this time */
    uint64_t explain_us; /* of the next EXPLAIN, or UINT64_MAX */
    uint64_t explain_interval_us;
};

/* The replica may already be open. All times are monotonic. */
void zn_host_init(struct zn_host *host, struct zn_host_options options, uint64_t now_us);

/* Returns the next action. The caller must finish that action before the next step. */
[[nodiscard]] enum zn_host_action zn_host_step(struct zn_host *host,
                                               const struct zn_host_facts *facts, uint64_t now_us);

/* Returns whether the host would open the replica now, if no other worker were in the way. */
[[nodiscard]] bool zn_host_may_open(const struct zn_host *host, uint64_t now_us);

#endif
