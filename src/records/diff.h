/* SPDX-License-Identifier: MIT */
/*
 * The difference between two trees, as the entries of one large transaction (effects.h). A
 * migration changes a clone of the record store, and the leader then replicates the difference.
 *
 * The entries are encoded one at a time, when the log has room for them, so the whole difference is
 * never in memory. Each record that has been encoded is also deleted from `to`. So that tree
 * shrinks while the leader's staged copy of the same records grows.
 */
#ifndef ZN_RECORDS_DIFF_H
#define ZN_RECORDS_DIFF_H

#include "records/effects.h"
#include "records/tree.h"

/* The owner zeroes it, and sets the two trees, which then belong to the diff. */
struct zn_tree_diff {
    struct zn_tree from, to;
    bool has_begun;
    struct zn_bytes cursor; /* the last key that was compared */
    struct zn_bytes writes; /* of the last entry */
};

/* Returns the size of all writes. It visits every record, so it may take seconds. Call it before
 * the first entry is taken. */
uint64_t zn_tree_diff_bytes(const struct zn_tree_diff *diff);
/* Sets *entry to the next entry, which is valid until the next call. An entry has at most
 * `bytes_max` of writes, unless a single write is longer. Only the LAST entry has an outcome, with
 * the code 0, and that entry has no writes. Each call compares a bounded number of records. Returns
 * false if memory is short, and the diff must then be freed. */
bool zn_tree_diff_take_entry(struct zn_tree_diff *diff, size_t bytes_max, struct zn_effects *entry);
/* Frees a diff from calloc(), and sets *diff to NULL. *diff may be NULL. */
void zn_tree_diff_free(struct zn_tree_diff **diff);

#endif
