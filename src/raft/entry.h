/* SPDX-License-Identifier: MIT */
/* Log entries and their commands. All functions may be called from any thread. */
#ifndef ZN_RAFT_ENTRY_H
#define ZN_RAFT_ENTRY_H

#include <stdint.h>

#include "base/ranges.h"
#include "zmqnet.h"

/* A client's command, or an encoded configuration. Immutable and reference-counted: the in-memory
 * log, the WAL writer, the network and the state machine share it. */
struct zn_raft_command {
    uint32_t offset; /* in its block of memory, which counts the references to all its commands */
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
    /* The majority clock (clock.h) when a client's command was appended; otherwise 0. It may go
     * back: the state machine makes it monotonic. No rule of Raft reads it. */
    uint64_t time_us;
};

/* Copies the body, or leaves it uninitialized if that is NULL. Returns one reference, or NULL if
 * out of memory. */
struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes);
/* Adds a reference; returns its argument, which may be NULL. */
struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c);
/* Drops the reference in *c and leaves NULL. *c may be NULL. */
void zn_raft_command_drop(struct zn_raft_command **c);

/* The same for the commands of entries, with one atomic operation for neighbours in a block. */
void zn_raft_entries_ref(const struct zn_raft_entry *entries, uint32_t n);
void zn_raft_entries_drop(const struct zn_raft_entry *entries, uint32_t n);

/* A bump allocator for commands that arrive together, and so will leave the log together. A block
 * is freed with the last of its commands. Starts zeroed; for one thread at a time. */
struct zn_raft_arena {
    struct zn_raft_block *block; /* that is being filled; or NULL */
    uint32_t used_bytes, block_bytes;
    uint32_t spare_refs; /* counted in the block ahead of time, for the commands to come */
};

/* As zn_raft_command_new(). `expected_n`: how many commands may come, this one included. */
struct zn_raft_command *zn_raft_arena_command(struct zn_raft_arena *arena, uint32_t expected_n,
                                              struct zmqnet_id id, uint64_t since, const void *body,
                                              uint32_t bytes);
/* Its commands stay valid. */
void zn_raft_arena_close(struct zn_raft_arena *arena);

static inline uint32_t zn_raft_entry_bytes(const struct zn_raft_entry *entry)
{
    return entry->command ? entry->command->bytes : 0;
}

#endif
