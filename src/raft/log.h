/* SPDX-License-Identifier: MIT */
#ifndef ZN_RAFT_LOG_H
#define ZN_RAFT_LOG_H

#include <stdbool.h>

#include "raft/configuration.h"

struct zn_raft_slot {
    struct zn_raft_entry entry;
    uint64_t bytes; /* of all entries that were ever appended, up to this one */
};

/*
 * The end of the log, in memory: entries base + 1 .. last. The disk has those behind `whole`, or a snapshot that covers
 * them. Up to `whole` it may have others in their places: a snapshot of a leader has replaced the log, the own one came
 * before the entries were saved, or the replica has saved its list of members there, as a witness.
 *
 *     base <= synced < unsaved <= last + 1
 *
 * Entries up to `synced` are on disk for certain, those from `unsaved` on were not given to the disk
 * yet, and those between are being written.
 */
struct zn_raft_log {
    /* A ring: index i is in slot i % (max + 1). That of `base` has the list of members in effect there, instead of its entry. */
    struct zn_raft_slot *slots;
    uint32_t max;
    uint64_t base;
    uint64_t whole;
    uint64_t last;
    uint64_t synced, unsaved;
    struct zn_raft_command *members; /* the last list; NULL: none */
    uint64_t members_index;          /* its entry, or `base` */
};

/* Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_log_init(struct zn_raft_log *l, uint32_t max);
void zn_raft_log_free(struct zn_raft_log *l);

/* index: base .. last. */
uint64_t zn_raft_log_term(const struct zn_raft_log *l, uint64_t index);
/* The same; at `base` with the list of members. */
struct zn_raft_entry zn_raft_log_entry(const struct zn_raft_log *l, uint64_t index);
/* Whether the log has an entry of this term at this index, as far as it is still known. */
bool zn_raft_log_has(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* The last index up to `index` whose term is not above `term`. Terms before `base` are not known: an index
 * there may be above. */
uint64_t zn_raft_log_not_above(const struct zn_raft_log *l, uint64_t index, uint64_t term);
/* Of the entries from + 1 .. to. */
uint64_t zn_raft_log_bytes(const struct zn_raft_log *l, uint64_t from, uint64_t to);
static inline uint64_t zn_raft_log_room(const struct zn_raft_log *l)
{
    return l->max - (l->last - l->base);
}

/* Twice the room. Returns 0 or ZMQNET_ENOMEM. */
int zn_raft_log_grow(struct zn_raft_log *l);
/* Takes a reference to the command. There must be room. */
void zn_raft_log_append(struct zn_raft_log *l, struct zn_raft_entry entry);
/* Removes the entries from `index` on. */
void zn_raft_log_truncate(struct zn_raft_log *l, uint64_t index);
/* A snapshot on disk covers the entries up to `index`: the disk needs them no more. */
void zn_raft_log_cover(struct zn_raft_log *l, uint64_t index);
/* Forgets the entries up to `index`, which are on disk. */
void zn_raft_log_compact(struct zn_raft_log *l, uint64_t index);
/* A snapshot with this list of members takes the place of everything up to its index. Entries behind it stay if the log
 * agrees with the snapshot there. */
void zn_raft_log_rebase(struct zn_raft_log *l, uint64_t index, uint64_t term,
                        struct zn_raft_command *members);
/* Forgets the entries behind `base`. This list of members is in effect there. */
void zn_raft_log_clear(struct zn_raft_log *l, struct zn_raft_command *members);

#endif
