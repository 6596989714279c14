/* SPDX-License-Identifier: MIT */
/*
 * The cluster configuration (4.1): stored as a log entry, and in every snapshot.
 *
 * A member id is never reused, and a replica's later ids are higher. Names cannot identify members,
 * because a new machine with an old name lacks its predecessor's persistent state, and a delayed
 * vote for one machine must not count for the other.
 */
#ifndef ZN_RAFT_CONFIGURATION_H
#define ZN_RAFT_CONFIGURATION_H

#include "base/limits.h"
#include "raft/entry.h"
#include "raft/program.h"

struct zn_raft_member {
    uint64_t id;           /* not 0 */
    enum zmqnet_role role; /* not NONE */
    uint32_t context_bytes;
    /* The driver's data about the member: name, address and keys. Raft does not interpret it. */
    const void *context;
};

struct zn_raft_configuration {
    int n;
    struct zn_raft_member members[ZN_RAFT_MEMBERS_MAX];
    struct zn_program program; /* belongs to the driver; Raft does not interpret it */
};

/* Returns the command for a configuration entry, or NULL if memory is short. Any thread may call
 * it. */
struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *conf);

/* Decodes a configuration, whose contexts then point into the command. A NULL command decodes as an
 * empty configuration. Returns false if the command is malformed. */
bool zn_raft_configuration_decode(const struct zn_raft_command *c,
                                  struct zn_raft_configuration *conf);

/* Returns the program that a configuration names. `c` must be a valid configuration, or NULL. */
struct zn_program zn_raft_configuration_program(const struct zn_raft_command *c);

bool zn_raft_configuration_is_valid(const struct zn_raft_command *c);
bool zn_raft_configuration_has(const struct zn_raft_command *c, uint64_t member_id);

static inline bool zn_raft_is_voter(enum zmqnet_role role)
{
    return role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS;
}

/* Whether the configuration has this voter and nobody else, not even a learner or an observer. */
static inline bool zn_raft_is_sole_member(const struct zn_raft_configuration *conf,
                                          uint64_t member_id)
{
    return conf->n == 1 && conf->members[0].id == member_id &&
           conf->members[0].role == ZMQNET_ROLE_MEMBER;
}

/* Whether a command is a configuration. Only client commands have an id. */
static inline bool zn_raft_is_configuration(const struct zn_raft_command *c)
{
    return c && c->id.origin == 0;
}

#endif
