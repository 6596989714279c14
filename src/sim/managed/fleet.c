/* SPDX-License-Identifier: MIT */
#include "sim/managed/fleet.h"

#include <assert.h>

#include "sim/kernel/memory.h"

struct sim_fleet sim_fleet;

struct sim_credential *sim_credential_new(const char *owner)
{
    struct sim_credential *credential = sim_alloc(sizeof *credential);
    credential->owner = owner;
    return credential;
}

void sim_credential_revoke(struct sim_credential *credential)
{
    if (credential->revoked_us == 0)
        credential->revoked_us = sim_now_us();
}

unsigned sim_fleet_count_served_logs(const struct sim_host *host)
{
    bool is_omitted = host->omits_log;
    SIM_EACH_REPLICA (other)
        is_omitted |= other->listing.listed && other->omits_log;
    return sim_world.plan->logs - is_omitted;
}

unsigned sim_fleet_count_machines(void)
{
    unsigned n = 0;
    SIM_EACH_REPLICA (host)
        n += host->listing.listed;
    return n;
}

unsigned sim_fleet_count_voters(void)
{
    return sim_count_role(ZMQNET_ROLE_MEMBER) + sim_count_role(ZMQNET_ROLE_WITNESS);
}

static struct sim_host *choose(const struct sim_host *except, bool must_be_member)
{
    struct sim_host *candidates[SIM_REPLICAS_MAX];
    size_t n = 0;
    SIM_EACH_REPLICA (host) {
        bool has_role = !must_be_member || host->listing.role == ZMQNET_ROLE_MEMBER;
        if (host->listing.listed && host->enabled && host != except && has_role)
            candidates[n++] = host;
    }
    assert(n > 0);
    return candidates[sim_random_below(n)];
}

struct sim_host *sim_fleet_any(const struct sim_host *except) { return choose(except, false); }

struct sim_host *sim_fleet_any_member(const struct sim_host *except)
{
    return choose(except, true);
}
