/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VIEWS_VIEWS_H
#define ZN_TOOLS_CLI_VIEWS_VIEWS_H

#include "base/limits.h"
#include "log/admin/survey.h"
#include "os/latch.h"
#include "tools/cli/command.h"

/* What one replica has reported about itself and the mesh. */
struct zn_view {
    const struct zmqnet_replica *replica;
    zmqnet_status *status; /* the replica's last answer, or NULL if there is none */
    /* "up" if the replica answered, "down" if it failed, and "unknown" if it has done neither. */
    const char *state;
    bool is_undecided; /* `state` is "unknown" */
    /* The number of replicas that this replica sees as up, including itself, or 0 without an
     * answer. Suspect replicas do not count. */
    size_t up;
    bool differs;            /* the peers file of the replica is not ours */
    int code;                /* the error of the last query; 0: none */
    enum zmqnet_cause cause; /* the cause of the error, if it adds anything to `code` */
    const char *why;         /* the text of the cause, or of the error */
    /* The id of the message whose trace the query requests, or all zero for no trace. */
    struct zmqnet_id trace;
    uint64_t answered_us; /* when the answer came */
    /* Whether the current zn_views_query() has sent its query to this replica, or has found the
     * replica down. Either way, the replica is not queried again in that call. */
    bool asked;
    /* The latch on which zn_views_query() waits. It opens when the replica's answer has arrived, or
     * the query has failed. */
    struct zn_latch settled;
};

/* Why there is no answer, with the address of the replica if the address helps. */
#define ZN_VIEW_CAUSE(view)                                                                        \
    ((view)->cause != ZMQNET_CAUSE_NONE ? ZN_CAUSE((view)->replica->endpoint, (view)->cause)       \
                                        : (view)->why)

struct zn_views {
    const struct zn_options *o;
    zmqnet_peers *peers;
    zmqnet_node *node; /* the client of the command, connected to every replica */
    /* The time that the round trips for connecting to and querying the farthest replica take.
     * Timeouts are extended to allow for it. */
    uint64_t network_us;
    /* The views of the replicas that are asked. The view of options->name comes first. */
    struct zn_view views[ZN_REPLICAS_MAX];
    size_t n, all;   /* the number of replicas that are asked, and the number in the peers file */
    size_t answered; /* how many replicas answered the last query */
    struct zn_survey survey; /* the collected answers */
};

/* Loads the peers file, opens the client, and blocks SIGINT and SIGTERM. Queries go to all
 * replicas. If options->name is set, they go only to that replica, until the caller sets `n` to
 * `all`. Like the client, the views live until the next call, or until the process exits. */
struct zn_views *zn_views_open(const struct zn_options *o);
/* Ask all replicas. Returns when each replica has answered or is known to be down, after a signal,
 * or at end_us. A replica has timeout_ms to answer, plus its network delay. Exits if no replica
 * answers and at least one refuses our key. */
void zn_views_query(struct zn_views *v, uint32_t timeout_ms, uint64_t end_us);

/* Report why a replica has not answered, and the remedy. Returns the exit code. */
int zn_view_report(const struct zn_views *v, const struct zn_view *view);

#endif
