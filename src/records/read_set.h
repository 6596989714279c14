/* SPDX-License-Identifier: MIT */
/*
 * The ranges of keys that one run of a query has read. A blocking query runs again only if the
 * records in these ranges have changed. A change is detected by comparing the digest of the ranges,
 * so a write does no work for waiting queries, and loading a snapshot is no special case.
 *
 * A range includes the gaps between its records, because a query also depends on the keys that it
 * has not found. To bound its memory, a set may cover more than was read: it cuts long keys short,
 * and merges ranges when it has too many. At worst, that makes the query run again needlessly.
 */
#ifndef ZN_RECORDS_READ_SET_H
#define ZN_RECORDS_READ_SET_H

#include "records/tree.h"

/* A zeroed read set is valid and empty. zn_read_set_is_current() returns false for a set until
 * zn_read_set_seal() has been called. */
struct zn_read_set {
    struct zn_read_range *ranges;
    uint32_t n, max;
    bool is_incomplete; /* a range is missing, because memory was short */
    bool is_sealed;
    /* The count and the hash of the records in the ranges, as zn_read_set_seal() found them. */
    struct zn_summary summary;
};

/* Forgets all ranges, and keeps the memory. */
void zn_read_set_clear(struct zn_read_set *set);
void zn_read_set_free(struct zn_read_set *set);

/* Adds a range to the set. The bounds are copied. */
void zn_read_set_add(struct zn_read_set *set, struct zn_bound lower, struct zn_bound upper);
/* Records a summary of the tree's records in the ranges. Call it after the last read. */
void zn_read_set_seal(struct zn_read_set *set, const struct zn_tree *tree);
/* Whether the set was sealed, and the records in its ranges have not changed since. */
bool zn_read_set_is_current(const struct zn_read_set *set, const struct zn_tree *tree);

#endif
