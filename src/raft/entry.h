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
    /* The command's offset in its block of memory. The block has one reference count for all its
     * commands. */
    uint32_t offset : 30;
    /* The enum zmqnet_authority of a request that waits to be executed. Its creator sets it. It is
     * never stored, because the entry of a transaction contains only the effects. */
    uint32_t authority : 2;
    uint32_t bytes;
    struct zmqnet_id id; /* the client and its sequence number (6.3); a retry has the same id */
    uint64_t since;      /* an index that was committed before the client first sent the command */
    /* The sequence numbers that the client will never retry. Empty, unless the creator of the
     * command sets it. */
    struct zn_range confirmed;
    uint8_t body[];
};

struct zn_raft_entry {
    uint64_t term;
    struct zn_raft_command *command; /* NULL: the no-op with which a leader starts its term */
    /* The majority clock (clock.h) when a client's command was appended, or 0 for other entries.
     * The time may go backwards, so the state machine makes it monotonic. Raft does not interpret
     * it. */
    uint64_t time_us;
};

/* Creates a command with a copy of `body`. If `body` is NULL, the command's body is uninitialized.
 * Returns one reference, or NULL if memory is short. */
struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes);
/* Adds a reference; returns its argument, which may be NULL. */
struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c);
/* Drops the reference in *c and sets *c to NULL. *c may be NULL. */
void zn_raft_command_drop(struct zn_raft_command **c);

/* These functions add or drop a reference to the command of each entry. Adjacent commands in the
 * same block need only one atomic operation. */
void zn_raft_entries_ref(const struct zn_raft_entry *entries, uint32_t n);
void zn_raft_entries_drop(const struct zn_raft_entry *entries, uint32_t n);

/* A bump allocator for commands that arrive together, and so will leave the log together. A block
 * is freed with the last of its commands. An arena starts zeroed, and only one thread at a time may
 * use it. */
struct zn_raft_arena {
    struct zn_raft_block *block; /* the block that is being filled, or NULL */
    uint32_t used_bytes, block_bytes;
    uint32_t spare_refs; /* references added to the block in advance, for future commands */
};

/* Like zn_raft_command_new(), but allocates from the arena. `expected_n` is the number of commands
 * that may still come, including this one. */
struct zn_raft_command *zn_raft_arena_command(struct zn_raft_arena *arena, uint32_t expected_n,
                                              struct zmqnet_id id, uint64_t since, const void *body,
                                              uint32_t bytes);
/* Closes the arena. The commands that were allocated from it stay valid. */
void zn_raft_arena_close(struct zn_raft_arena *arena);

static inline uint32_t zn_raft_entry_bytes(const struct zn_raft_entry *entry)
{
    return entry->command ? entry->command->bytes : 0;
}

#endif
