/* SPDX-License-Identifier: MIT */
/* Log entries and their commands. All functions may be called from any thread. */
#ifndef ZN_RAFT_ENTRY_H
#define ZN_RAFT_ENTRY_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/ranges.h"
#include "zmqnet.h"

/* A client's command, or an encoded configuration. Immutable and reference-counted: the in-memory
 * log, the WAL writer, the network and the state machine share it. */
struct zn_raft_command {
    atomic_uint refs;
    uint32_t bytes;
    struct zmqnet_id id; /* client and sequence number (6.3); a retry has the same */
    uint64_t since;      /* an index that was committed before its first try */
    /* Sequence numbers that its client will never try again. Empty, unless its maker sets it. */
    struct zn_range confirmed;
    uint8_t body[];
};

struct zn_raft_entry {
    uint64_t term;
    struct zn_raft_command *command; /* NULL: the no-op with which a leader starts its term */
};

/* Copies the body, or leaves it uninitialized if that is NULL. Returns one reference, or NULL if
 * out of memory. */
struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes);
/* Adds a reference; returns its argument, which may be NULL. */
struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c);
/* Drops the reference in *c and leaves NULL. *c may be NULL. */
void zn_raft_command_drop(struct zn_raft_command **c);

static inline uint32_t zn_raft_entry_bytes(const struct zn_raft_entry *entry)
{
    return entry->command ? entry->command->bytes : 0;
}

#endif
