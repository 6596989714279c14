/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VIEWS_VIEWS_H
#define ZN_TOOLS_CLI_VIEWS_VIEWS_H

#include "base/limits.h"
#include "log/admin/survey.h"
#include "os/latch.h"
#include "tools/cli/command.h"

/* The view of one replica. */
struct zn_view {
    const struct zmqnet_replica *replica;
    zmqnet_status *status; /* the last answer; NULL: none */
    /* "up": it answered; "down"; "unknown": it has neither answered nor failed. */
    const char *state;
    /* Replicas that it sees up, including itself; 0 without an answer. Suspect replicas do not
     * count. */
    size_t up;
    bool sees_all; /* it sees every replica of its peers file up, and the file has all of ours */
    bool differs;  /* the peers file of the replica is not ours */
    int code;      /* the error of the last query; 0: none */
    enum zmqnet_cause cause; /* of the error, if there is more to say than the code does */
    const char *why;         /* the text of the cause, or of the error */
    struct zmqnet_id trace;  /* the message to ask about; {0}: none */
    uint64_t answered_us;    /* when the answer came */
    bool asked;              /* in this round: answered, being asked, or known to be down */
    struct zn_latch settled; /* opened when the answer came, or cannot come */
};

/* Why there is no answer, with the address of the replica if the address helps. */
#define ZN_VIEW_CAUSE(view)                                                                        \
    ((view)->cause != ZMQNET_CAUSE_NONE ? ZN_CAUSE((view)->replica->endpoint, (view)->cause)       \
                                        : (view)->why)

struct zn_views {
    const struct zn_options *o;
    zmqnet_peers *peers;
    zmqnet_node *node;   /* the client of the command, connected to every replica */
    uint64_t network_us; /* the network delay of connecting to and querying the farthest replica */
    struct zn_view views[ZN_REPLICAS_MAX]; /* of the replicas that are asked, first options->name */
    size_t n, all;                         /* asked; all of the peers file */
    size_t answered;                       /* of those that were asked last */
    struct zn_survey survey;               /* their answers */
};

/* Load the peers file and open the client. Each replica is asked, or options->name only, until the
 * caller sets n to all. Blocks SIGINT and SIGTERM. The views belong to the process, like the
 * client. */
struct zn_views *zn_views_open(const struct zn_options *o);
/* Ask all replicas. Returns when each replica has answered or is known to be down, after a signal,
 * or at end_us. A replica has timeout_ms to answer, plus its network delay. Exits if nobody answers
 * and one refuses our key. */
void zn_views_query(struct zn_views *v, uint32_t timeout_ms, uint64_t end_us);

/* Report why a replica has not answered, and the remedy. Returns the exit code. */
int zn_view_report(const struct zn_views *v, const struct zn_view *view);

#endif
