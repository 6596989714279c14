/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_CONNECTIVITY_H
#define ZN_TOOLS_TEXT_CONNECTIVITY_H

#include <stdbool.h>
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
    const char *endpoint;    /* the first replica's address for the second; "": not known */
    bool absent;             /* the second replica is not in the peers file of the first */
    bool differs;            /* the second replica has a different peers file than the first */
};

/* The connectivity matrix: one row per replica of the peers file. A replica reaches itself. */
struct zn_connectivity {
    const zmqnet_peers *peers;
    int n;
    const char *names[ZN_REPLICAS_MAX];
    struct zn_set answered; /* replicas whose row is their own answer */
    struct zn_set known;    /* the replicas in `answered`, plus those whose row is gossip */
    /* Replicas that timed out; gossip about their links is ignored. Set before the first
     * zn_connectivity_add(). */
    struct zn_set silent;
    uint64_t age_us[ZN_REPLICAS_MAX];
    bool has_log; /* replicas keep a replicated log */
    struct zn_link_report cells[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX]; /* [from][to] */

    /* Results of zn_connectivity_analyze(). */
    /* the peers that each replica is connected to both ways */
    struct zn_set mutual[ZN_REPLICAS_MAX];
    struct zn_set lost;      /* the replicas that no other replica is known to reach */
    struct zn_set majority;  /* replicas with connections to more than half of all */
    struct zn_set connected; /* the maximum clique */
    bool exact;              /* false: the search gave up; a larger clique may exist */
    int fix_from, fix_to;    /* the link to fix first; both are equal if there is none */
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
