/* SPDX-License-Identifier: MIT */
/*
 * The members of a log: a list, which is an entry of the log like any other, and a part of each snapshot.
 *
 * A member is known by a number that is never used again; later ones are higher. Its name is not enough: a new machine under an
 * old name knows nothing of the promises of the old one, and a late vote for one must not count for the other.
 */
#ifndef ZN_RAFT_CONFIGURATION_H
#define ZN_RAFT_CONFIGURATION_H

#include <stdbool.h>

#include "base/limits.h"
#include "raft/entry.h"

struct zn_raft_member {
    uint64_t number;       /* not 0 */
    enum zmqnet_role role; /* not NONE */
    uint32_t text_bytes;
    const void *text; /* of the driver, as a name and an address: core does not look at it */
};

struct zn_raft_configuration {
    int n;
    struct zn_raft_member at[ZN_RAFT_MEMBERS_MAX];
};

/* The command of an entry with this list; NULL: out of memory. Any thread. */
struct zn_raft_command *zn_raft_configuration_encode(const struct zn_raft_configuration *members);
/* The texts stay in the command. NULL is an empty list. Returns false for bytes that zn_raft_configuration_encode() never makes. */
bool zn_raft_configuration_decode(const struct zn_raft_command *c, struct zn_raft_configuration *members);

/* The name with which the text of a member begins, as {"name":"alpha"; "" if it has none. */
void zn_raft_member_name(const struct zn_raft_member *m, char name[ZN_NAME_MAX + 1]);

/* Whether the list has this member. */
bool zn_raft_configuration_has(const struct zn_raft_command *c, uint64_t number);

static inline bool zn_raft_is_voter(enum zmqnet_role role)
{
    return role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS;
}

/* Commands of users have an id. */
static inline bool zn_raft_is_configuration(const struct zn_raft_command *c)
{
    return c && c->id.origin == 0;
}

#endif
