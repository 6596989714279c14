/* SPDX-License-Identifier: MIT */
#ifndef ZN_RAFT_ENTRY_H
#define ZN_RAFT_ENTRY_H

#include <stdatomic.h>
#include <stdint.h>

#include "zmqnet.h"

/* A user's command in the log: immutable, and shared by a count of references between the log in
 * memory, the disk, the network and the replicated state. */
struct zn_raft_command {
    atomic_uint refs;
    uint32_t bytes;
    struct zmqnet_id id; /* a retry has the same */
    uint64_t since;      /* an index that was committed when the call began; 0: not known */
    uint8_t body[];
};

/* With a copy of the body, or, if that is NULL, room for it; and one reference. NULL: out of memory. Any thread, as all
 * functions here. */
struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes);
/* One more reference; returns its argument, which may be NULL. */
struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c);
/* Drops the reference in *c and leaves NULL. *c may be NULL. */
void zn_raft_command_drop(struct zn_raft_command **c);

/* One place of the log. */
struct zn_raft_entry {
    uint64_t term;
    struct zn_raft_command *command; /* NULL: the first entry of a leader, which changes nothing */
};

#endif
