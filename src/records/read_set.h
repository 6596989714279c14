/* SPDX-License-Identifier: MIT */
/*
 * The ranges of keys that one run of a query has read. A blocking query runs again only if the
 * records in these ranges have changed. Their digest shows that, so a write has no work to do for
 * the queries that wait, and loading a snapshot is no special case.
 *
 * A range includes the gaps between its records, because a query also depends on the keys that it
 * has not found. To bound its memory, a set may cover more than was read: it cuts long keys short,
 * and merges ranges when it has too many. That costs only a needless run.
 */
#ifndef ZN_RECORDS_READ_SET_H
#define ZN_RECORDS_READ_SET_H

#include "records/tree.h"

/* All zero: nothing is known, so the set is not current. */
struct zn_read_set {
    struct zn_read_range *ranges;
    uint32_t n, max;
    bool is_incomplete; /* a range is missing, because memory was short */
    bool is_sealed;
    struct zn_summary summary; /* of the ranges, when the set was sealed */
};

/* Forgets all ranges, and keeps the memory. */
void zn_read_set_clear(struct zn_read_set *set);
void zn_read_set_free(struct zn_read_set *set);

/* Copies the bounds. */
void zn_read_set_add(struct zn_read_set *set, struct zn_bound lower, struct zn_bound upper);
/* After the last read: notes what the tree has in the ranges. */
void zn_read_set_seal(struct zn_read_set *set, const struct zn_tree *tree);
/* Whether the set was sealed, and the tree has the same records in its ranges as then. */
bool zn_read_set_is_current(const struct zn_read_set *set, const struct zn_tree *tree);

#endif
