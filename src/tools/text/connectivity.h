/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_CONNECTIVITY_H
#define ZN_TOOLS_TEXT_CONNECTIVITY_H

#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/set.h"
#include "tools/text/json.h"
#include "zmqnet.h"

/* How one replica sees its connection to another replica. */
struct zn_link_report {
    enum zmqnet_state state; /* 0: not known */
    enum zmqnet_cause cause; /* why the connection is in this state */
    /* The address at which the reporting replica connects to the other replica, or "" if
     * unknown. */
    const char *endpoint;
    bool absent;  /* the other replica is not in the reporting replica's peers file */
    bool differs; /* the two replicas have different peers files */
};

/* The connectivity matrix: one row per replica of the peers file. A replica reaches itself. */
struct zn_connectivity {
    const zmqnet_peers *peers;
    bool is_managed; /* the remedies are those for a managed cluster. The caller sets it */
    int n;
    const char *names[ZN_REPLICAS_MAX];
    struct zn_set answered; /* the replicas that have answered the status query themselves */
    /* The replicas whose row of `cells` is filled in, either from their own answer or from what
     * another replica has heard from them (gossip). */
    struct zn_set known;
    /* Replicas that timed out; gossip about their links is ignored. Set before the first
     * zn_connectivity_add(). */
    struct zn_set silent;
    /* The age of the information in each row of `cells`. Newer gossip replaces older gossip. */
    uint64_t age_us[ZN_REPLICAS_MAX];
    bool has_log; /* replicas keep a replicated log */
    struct zn_link_report cells[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX]; /* [from][to] */

    /* Results of zn_connectivity_analyze(). */
    /* For each replica, the peers to which it is connected in both directions. */
    struct zn_set mutual[ZN_REPLICAS_MAX];
    struct zn_set lost;     /* the replicas that no other replica is known to reach */
    struct zn_set majority; /* the replicas that reach more than half of all replicas */
    /* The largest set of replicas that are all connected to each other (a maximum clique). */
    struct zn_set connected;
    /* False if the search for `connected` was cut short, so that a larger set may exist. */
    bool exact;
    /* The broken link that the operator should repair first, as two replica indexes. The indexes
     * are equal if there is no such link. */
    int fix_from, fix_to;
};

void zn_connectivity_init(struct zn_connectivity *m, const zmqnet_peers *peers);
/* Add the answer of replica `at`, which must outlive the matrix. */
void zn_connectivity_add(struct zn_connectivity *m, int at, const zmqnet_status *status);
/* Call after the last answer. */
void zn_connectivity_analyze(struct zn_connectivity *m);

struct zn_set zn_connectivity_all(const struct zn_connectivity *m);
/* Whether `from` is known not to reach `to`. */
bool zn_connectivity_is_down(const struct zn_connectivity *m, int from, int to);
/* Whether all replicas have answered, and all reach all. */
bool zn_connectivity_is_full(const struct zn_connectivity *m);

/* Appends the analysis as text. Call zn_connectivity_analyze() first. */
void zn_connectivity_text(const struct zn_connectivity *m, struct zn_text *out);
/* Appends the analysis as members of an open JSON object. Call zn_connectivity_analyze() first. */
void zn_connectivity_json(const struct zn_connectivity *m, struct zn_text *out);

#endif
