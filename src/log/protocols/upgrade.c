/* SPDX-License-Identifier: MIT */
#include "log/protocols/upgrade.h"

#include "base/names.h"
#include "base/simulation.h"

static bool has_say(const struct zn_replica *replica)
{
    enum zmqnet_role role = replica->member.role;
    return role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_LEARNER;
}

/* 0: the replica has announced nothing, or another program. */
static uint32_t announced_version(const struct zn_roster *roster, const struct zn_replica *replica)
{
    const struct zn_program *announced = &replica->announced;
    return zn_program_is_same(announced, &roster->program) ? announced->version : 0;
}

bool zn_upgrade_must_ask(const struct zn_roster *roster, int slot)
{
    const struct zn_replica *replica = &roster->replicas[slot];
    ZN_SOMETIMES(has_say(replica) && !replica->is_up && slot != roster->self &&
                     announced_version(roster, zn_roster_self(roster)) > roster->program.version,
                 "a version waits for a member that is down");
    return has_say(replica) && replica->is_listed && replica->is_up &&
           replica->announced.version == 0;
}

uint32_t zn_upgrade_next_version(const struct zn_roster *roster)
{
    uint32_t lowest = announced_version(roster, zn_roster_self(roster));
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (has_say(replica) && announced_version(roster, replica) < lowest)
            lowest = announced_version(roster, replica);
    }
    return lowest > roster->program.version ? lowest : 0;
}

struct zn_raft_command *zn_upgrade_next_configuration(const struct zn_roster *roster)
{
    uint32_t version = zn_upgrade_next_version(roster);
    if (version == 0)
        return NULL;
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(roster->configuration, &conf);
    conf.program.version = version;
    return zn_raft_configuration_encode(&conf);
}

void zn_upgrade_list_outdated(const struct zn_roster *roster, char names[ZN_NAME_LIST_MAX + 1])
{
    uint32_t highest = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (has_say(replica) && announced_version(roster, replica) > highest)
            highest = announced_version(roster, replica);
    }
    names[0] = '\0';
    for (int slot = 0; slot < roster->n && highest > roster->program.version; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (has_say(replica) && announced_version(roster, replica) < highest)
            zn_names_add(names, replica->name);
    }
}
