/* SPDX-License-Identifier: MIT */
#ifndef ZN_RAFT_LOG_H
#define ZN_RAFT_LOG_H

#include <stdbool.h>

#include "raft/configuration.h"

struct zn_raft_log_cell {
    struct zn_raft_entry entry;
    uint64_t total_bytes; /* a running sum over the commands, up to and including this one */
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
    /* allocated + 1 cells. That of `base` keeps the term of its entry, and as its command the
     * configuration as of that index (5.1). */
    struct zn_raft_log_cell *ring;
    uint32_t allocated, capacity; /* entries: for which it has memory; that it may grow to */
    uint32_t base_cell; /* where `base` is in the ring; saves a division for each access */
    uint64_t base;
    uint64_t last;
    uint64_t persisted;
    uint64_t unstable;
    /* Up to here the WAL may hold entries that are not this log's, and must not be sent: a leader's
     * snapshot replaced them, a local one overtook the WAL, or a witness wrote there. */
    uint64_t wal_base;
    struct zn_raft_command *configuration; /* the latest; NULL: none */
    uint64_t configuration_index;          /* of its entry, or of a snapshot that has it */
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_log_init(struct zn_raft_log *l, uint32_t capacity);
void zn_raft_log_free(struct zn_raft_log *l);

/* index: base .. last. */
struct zn_raft_entry zn_raft_log_entry(const struct zn_raft_log *l, uint64_t index);
uint64_t zn_raft_log_term(const struct zn_raft_log *l, uint64_t index);
uint64_t zn_raft_log_last_term(const struct zn_raft_log *l);
/* Whether the entry at any index is known to have this term. */
bool zn_raft_log_has(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* The last index up to `index` whose term is at most `term`, or unknown because it lies before
 * `base`. A log that has `term` at `index` cannot match this one beyond that. */
uint64_t zn_raft_log_find_conflict(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* Of the commands from + 1 .. to. */
uint64_t zn_raft_log_bytes(const struct zn_raft_log *l, uint64_t from, uint64_t to);

/* How many more entries fit. */
static inline uint64_t zn_raft_log_available(const struct zn_raft_log *l)
{
    return l->capacity - (l->last - l->base);
}

/* Whether the next one fits, and has memory. */
static inline bool zn_raft_log_has_cell(const struct zn_raft_log *l)
{
    return l->last - l->base < l->allocated;
}

/* Memory for so many entries, from those that it has up to its capacity. Returns false, and changes
 * nothing, if memory is short. */
bool zn_raft_log_resize(struct zn_raft_log *l, uint32_t allocated);

/* Takes a reference to the command. The entry must have a cell. */
void zn_raft_log_append(struct zn_raft_log *l, struct zn_raft_entry entry);
/* Deletes the entries from `index` on. The configuration falls back to the one before (4.1). */
void zn_raft_log_truncate(struct zn_raft_log *l, uint64_t index);
/* A durable snapshot covers the entries up to `index`, so they count as persisted. */
void zn_raft_log_cover(struct zn_raft_log *l, uint64_t index);
/* Drops the entries up to `index`, which must be persisted. */
void zn_raft_log_compact(struct zn_raft_log *l, uint64_t index);
/* Continues from a snapshot. Later entries stay if the log has its last entry (figure 5.3). */
void zn_raft_log_restore(struct zn_raft_log *l, uint64_t index, uint64_t term,
                         struct zn_raft_command *configuration);
/* Deletes all entries, and continues behind this index, which may lie before `base`. */
void zn_raft_log_reset(struct zn_raft_log *l, uint64_t index, uint64_t term,
                       struct zn_raft_command *configuration);
/* Deletes all entries, and sets the configuration as of `base`. */
void zn_raft_log_clear(struct zn_raft_log *l, struct zn_raft_command *configuration);

#endif
