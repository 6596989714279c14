/* SPDX-License-Identifier: MIT */
#include "records/read_set.h"

#include <stdlib.h>

#include "base/array.h"
#include "records/limits.h"

struct stored_bound {
    uint8_t key[ZN_READ_SET_KEY_BYTES];
    uint8_t bytes;
    uint8_t side;
};

struct zn_read_range {
    struct stored_bound lower, upper;
};

/* A key that is too long is cut short, and the bound moves outwards to `outer_side` of the rest. */
static struct stored_bound store(struct zn_bound bound, enum zn_side outer_side)
{
    struct stored_bound stored = {0};
    bool is_cut = bound.bytes > sizeof stored.key;
    stored.bytes = (uint8_t)(is_cut ? sizeof stored.key : bound.bytes);
    stored.side = (uint8_t)(is_cut ? outer_side : bound.side);
    if (stored.bytes > 0)
        memcpy(stored.key, bound.key, stored.bytes);
    return stored;
}

static struct zn_bound bound_of(const struct stored_bound *stored)
{
    return (struct zn_bound){stored->key, stored->bytes, stored->side};
}

void zn_read_set_clear(struct zn_read_set *set)
{
    *set = (struct zn_read_set){.ranges = set->ranges, .max = set->max};
}

void zn_read_set_free(struct zn_read_set *set)
{
    free(set->ranges);
    *set = (struct zn_read_set){0};
}

/* The steps of a scan touch each other, and so become one range. */
static struct zn_read_range *find_touching(const struct zn_read_set *set, struct zn_bound lower,
                                           struct zn_bound upper)
{
    for (uint32_t i = 0; i < set->n; i++) {
        struct zn_read_range *range = &set->ranges[i];
        if (zn_bound_compare(lower, bound_of(&range->upper)) <= 0 &&
            zn_bound_compare(bound_of(&range->lower), upper) <= 0)
            return range;
    }
    return NULL;
}

/* The range that has the longest prefix in common with the bound. Programs give a prefix to each
 * kind of record, so merging with this range rarely draws in records of another kind. */
static struct zn_read_range *find_nearest(const struct zn_read_set *set, struct zn_bound bound)
{
    struct zn_read_range *nearest = &set->ranges[0];
    size_t longest_bytes = 0;
    for (uint32_t i = 0; i < set->n; i++) {
        const struct stored_bound *other = &set->ranges[i].lower;
        size_t bytes = 0;
        while (bytes < other->bytes && bytes < bound.bytes &&
               other->key[bytes] == ((const uint8_t *)bound.key)[bytes])
            bytes++;
        if (bytes > longest_bytes) {
            longest_bytes = bytes;
            nearest = &set->ranges[i];
        }
    }
    return nearest;
}

/* NULL: memory is short. */
static struct zn_read_range *add_range(struct zn_read_set *set)
{
    if (set->n == set->max) {
        uint32_t max = set->max == 0 ? 1 : 2 * set->max;
        if (!ZN_ARRAY_RESIZE(set->ranges, set->max, max))
            return NULL;
        set->max = max;
    }
    return &set->ranges[set->n++];
}

void zn_read_set_add(struct zn_read_set *set, struct zn_bound lower, struct zn_bound upper)
{
    if (zn_bound_compare(lower, upper) >= 0)
        return;
    struct zn_read_range *range = find_touching(set, lower, upper);
    if (!range && set->n == ZN_READ_SET_RANGES_MAX)
        range = find_nearest(set, lower);
    if (range) {
        lower = zn_bound_min(lower, bound_of(&range->lower));
        upper = zn_bound_max(upper, bound_of(&range->upper));
    } else {
        range = add_range(set);
    }
    if (range)
        *range = (struct zn_read_range){store(lower, ZN_BEFORE_KEY), store(upper, ZN_AFTER_PREFIX)};
    else
        set->is_incomplete = true;
}

static struct zn_summary summarize(const struct zn_read_set *set, const struct zn_tree *tree)
{
    struct zn_summary sum = {0};
    for (uint32_t i = 0; i < set->n; i++) {
        const struct zn_read_range *range = &set->ranges[i];
        const struct zn_summary part =
            zn_tree_summarize(tree, bound_of(&range->lower), bound_of(&range->upper));
        sum.n += part.n;
        sum.hash += part.hash;
    }
    return sum;
}

void zn_read_set_seal(struct zn_read_set *set, const struct zn_tree *tree)
{
    set->summary = summarize(set, tree);
    set->is_sealed = !set->is_incomplete;
}

bool zn_read_set_is_current(const struct zn_read_set *set, const struct zn_tree *tree)
{
    if (!set->is_sealed)
        return false;
    const struct zn_summary now = summarize(set, tree);
    return now.n == set->summary.n && now.hash == set->summary.hash;
}
