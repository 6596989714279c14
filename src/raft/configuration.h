/* SPDX-License-Identifier: MIT */
/*
 * The cluster configuration (4.1): stored as a log entry, and in every snapshot.
 *
 * A member id is never reused, and a replica's later ids are higher. A name would not do: a new
 * machine under an old name has none of its predecessor's persistent state, and a delayed vote for
 * one must not count for the other.
 */
#ifndef ZN_RAFT_CONFIGURATION_H
#define ZN_RAFT_CONFIGURATION_H

#include <stdbool.h>

#include "base/limits.h"
#include "raft/entry.h"
#include "raft/program.h"

struct zn_raft_member {
    uint64_t id;           /* not 0 */
    enum zmqnet_role role; /* not NONE */
    uint32_t context_bytes;
    const void *context; /* the driver's: name, address, keys. No rule of Raft reads it */
};

struct zn_raft_configuration {
    int n;
    struct zn_raft_member members[ZN_RAFT_MEMBERS_MAX];
    struct zn_program program; /* the driver's. No rule of Raft reads it */
};

/* The command of a configuration entry; NULL: out of memory. Any thread. */
struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *conf);

/* Contexts point into the command. NULL decodes as empty. Returns false if it is malformed. */
bool zn_raft_configuration_decode(const struct zn_raft_command *c,
                                  struct zn_raft_configuration *conf);

/* Of a valid configuration, or of NULL. */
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

/* Only client commands have an id. */
static inline bool zn_raft_is_configuration(const struct zn_raft_command *c)
{
    return c && c->id.origin == 0;
}

#endif
