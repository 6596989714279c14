/* SPDX-License-Identifier: MIT */
#ifndef ZN_RAFT_LOG_H
#define ZN_RAFT_LOG_H

#include "raft/configuration.h"

struct zn_raft_log_cell {
    struct zn_raft_entry entry;
    uint64_t total_bytes; /* the total size of all commands up to and including this one */
};

/*
 * The tail of the log, in memory: the entries base + 1 .. last.
 *
 *     base <= persisted < unstable <= last + 1
 *
 * Entries up to `persisted` are durable, those from `unstable` on have not been handed to the WAL,
 * and those in between are being written.
 */
struct zn_raft_log {
    /* A ring of allocated + 1 cells. The cell for `base` stores the term of that entry, and its
     * command is the configuration as of that index (5.1). */
    struct zn_raft_log_cell *ring;
    /* The number of entries for which memory is allocated, and the number to which the log may
     * grow. Only the no-ops of new leaders may exceed the capacity (capacity.c). */
    uint32_t allocated, capacity;
    uint32_t base_cell; /* where `base` is in the ring; saves a division for each access */
    uint64_t base;
    uint64_t last;
    uint64_t persisted;
    uint64_t unstable;
    /* Up to this index, the WAL may contain entries that are not part of this log and must not be
     * sent. That happens if a leader's snapshot replaced them, if a local snapshot overtook the
     * WAL, or if a witness wrote there. */
    uint64_t wal_base;
    struct zn_raft_command *configuration; /* the latest configuration; NULL: none */
    /* The index of the configuration's entry, or of a snapshot that contains it. */
    uint64_t configuration_index;
};

/* Initializes an empty log that may grow to `capacity` entries. Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_log_init(struct zn_raft_log *l, uint32_t capacity);
void zn_raft_log_free(struct zn_raft_log *l);

/* zn_raft_log_entry() and zn_raft_log_term() return the entry at `index` and its term. They require
 * base <= index <= last. */
struct zn_raft_entry zn_raft_log_entry(const struct zn_raft_log *l, uint64_t index);
uint64_t zn_raft_log_term(const struct zn_raft_log *l, uint64_t index);
uint64_t zn_raft_log_last_term(const struct zn_raft_log *l);
/* Whether the entry at `index` is known to have this term. Any index is allowed. */
bool zn_raft_log_has(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* Returns the last index up to `index` whose term is at most `term`, or whose term is unknown
 * because it precedes `base`. Another log that has `term` at `index` cannot match this log beyond
 * the result. */
uint64_t zn_raft_log_find_conflict(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* Returns the total size of the commands at the indexes from + 1 .. to. */
uint64_t zn_raft_log_bytes(const struct zn_raft_log *l, uint64_t from, uint64_t to);

/* Returns how many more entries fit before the log reaches its capacity. */
static inline uint64_t zn_raft_log_available(const struct zn_raft_log *l)
{
    uint64_t n = l->last - l->base;
    return n < l->capacity ? l->capacity - n : 0;
}

/* Whether memory is already allocated for one more entry. */
static inline bool zn_raft_log_has_cell(const struct zn_raft_log *l)
{
    return l->last - l->base < l->allocated;
}

/* Resizes the ring to `allocated` entries, which must be between the current number of entries and
 * ZN_RAFT_LOG_CELLS_MAX. Returns false, and changes nothing, if memory is short. */
bool zn_raft_log_resize(struct zn_raft_log *l, uint32_t allocated);

/* Appends an entry, and takes a reference to its command. zn_raft_log_has_cell() must be true. */
void zn_raft_log_append(struct zn_raft_log *l, struct zn_raft_entry entry);
/* Deletes the entries from `index` on. If that deletes a configuration, the previous configuration
 * takes effect (4.1). */
void zn_raft_log_truncate(struct zn_raft_log *l, uint64_t index);
/* Marks the entries up to `index` as persisted, because a durable snapshot covers them. */
void zn_raft_log_cover(struct zn_raft_log *l, uint64_t index);
/* Drops the entries up to `index`, which must be persisted. */
void zn_raft_log_compact(struct zn_raft_log *l, uint64_t index);
/* Restarts the log from a snapshot. Later entries are kept if the log contains the snapshot's last
 * entry (figure 5.3). */
void zn_raft_log_restore(struct zn_raft_log *l, uint64_t index, uint64_t term,
                         struct zn_raft_command *configuration);
/* Deletes all entries, so that the log continues after `index`. `index` may be lower than
 * `base`. */
void zn_raft_log_reset(struct zn_raft_log *l, uint64_t index, uint64_t term,
                       struct zn_raft_command *configuration);
/* Deletes all entries, and sets the configuration as of `base`. */
void zn_raft_log_clear(struct zn_raft_log *l, struct zn_raft_command *configuration);

#endif
