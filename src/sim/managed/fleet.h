/* SPDX-License-Identifier: MIT */
/*
 * What the operator knows about the machines. A host's `listing` says whether the host belongs to
 * the operator's cluster, and in which role. The library never sees that listing.
 */
#ifndef ZN_SIM_MANAGED_FLEET_H
#define ZN_SIM_MANAGED_FLEET_H

#include "sim/world.h"
#include "zmqnet_cluster.h"

#define SIM_GRANT_PATH "/data/grant.json" /* at a client */
#define SIM_MANAGED_MACHINES_MAX 6        /* in the cluster at once */

/* The right to make calls: a machine's membership, or a client's grant. It is never freed. */
struct sim_credential {
    const char *owner;
    /* No later call with this credential may reach the cluster. 0 means that it is valid. */
    uint64_t revoked_us;
};

struct sim_last_append {
    uint64_t begun_us, log_id, link;
};

struct sim_site {
    /* How the host's next process opens its node. */
    bool creates, sets_aside;
    char token[ZMQNET_TOKEN_MAX];
    const char *restore;         /* the option of the second log, or NULL */
    bool omits_log_after_reopen; /* the next ZMQNET_EREOPEN sets the host's `omits_log` */

    bool makes_calls;
    bool is_probed; /* the host makes calls even while the plan's load pauses */
    struct sim_credential *credential;

    struct sim_host *original; /* the machine of which this host runs a clone, or NULL */
    bool is_joining;
    bool has_closed_data; /* in its own cluster, so that a join needs consent */
    bool may_be_fenced;   /* the operator has started to remove the machine, or to drop it */
    uint64_t fenced_us;   /* when the machine first reported that it is fenced, or 0 */
    bool has_stored_fence;
    /* Why the option `join` was last refused for good. The code is 0 if it was not. */
    struct zmqnet_diag refusal;
    enum zmqnet_cluster_state state; /* at the last poll */
    uint64_t polled_us;

    /* The last append to each log and the last broadcast of this host that have succeeded. */
    struct sim_last_append appends[SIM_MANAGED_LOGS_MAX];
    struct {
        uint64_t begun_us;
        uint32_t acks_needed;
    } broadcast;
};

struct sim_fleet {
    struct sim_site sites[SIM_HOSTS_MAX];
    uint64_t log_id; /* of the operator's cluster; 0 if it is not known yet */
    /* The second log. A recovery may give it another id, which must then contain `promised`. */
    struct {
        uint64_t log_id, promised;
        bool may_be_recovered;
    } second;
    uint32_t faults_aimed; /* of the plan's `operation_faults` */
    bool is_formed;        /* the first cluster is complete, and the plan's steps have begun */
};

extern struct sim_fleet sim_fleet;

static inline struct sim_site *sim_site_of(const struct sim_host *host)
{
    return &sim_fleet.sites[host->number];
}

/* Returns the host whose name and key the machine at `host` has. */
static inline const struct sim_host *sim_fleet_identity(const struct sim_host *host)
{
    return sim_site_of(host)->original ? sim_site_of(host)->original : host;
}

static inline bool sim_fleet_has_log(void) { return sim_world.plan->logs > 0; }

static inline bool sim_fleet_votes(const struct sim_host *host)
{
    enum zmqnet_role role = host->listing.role;
    return host->listing.listed && (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS);
}

struct sim_credential *sim_credential_new(const char *owner);
void sim_credential_revoke(struct sim_credential *credential);

/* Returns how many of the first logs must serve the host. A log that any machine of the cluster has
 * not opened need not serve. */
unsigned sim_fleet_count_served_logs(const struct sim_host *host);

unsigned sim_fleet_count_machines(void);
unsigned sim_fleet_count_voters(void);
/* Returns a random enabled machine of the cluster other than `except`, which may be NULL. */
struct sim_host *sim_fleet_any(const struct sim_host *except);
/* The same, for a machine with the role "member". */
struct sim_host *sim_fleet_any_member(const struct sim_host *except);

#endif
