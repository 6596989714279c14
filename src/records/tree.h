/* SPDX-License-Identifier: MIT */
/*
 * An ordered map in memory: a counted, copy-on-write B+ tree (Rodeh, "B-trees, Shadowing, and
 * Clones", 2008).
 *
 * Copy-on-write: a clone shares all nodes with its original, and takes constant time. Nodes and
 * records count their references. A change first copies the shared nodes on its path, so a tree
 * without clones is changed in place.
 *
 * Counted: an inner node stores the number of records below each child, and the sum of their
 * hashes. So the size and the digest of any range of keys take O(log n) steps.
 *
 * One thread at a time may use a tree. A tree and its clones may be in different threads.
 */
#ifndef ZN_RECORDS_TREE_H
#define ZN_RECORDS_TREE_H

#include <stdatomic.h>
#include <stdint.h>

#include "records/bound.h"

/* ---- records ---- */

/* One record: a key and its value. (A struct zn_record is a record of the WAL.) It is immutable,
 * apart from `refs`. */
struct zn_kv {
    uint64_t hash; /* the hash of the key and the value; the same on all machines */
    atomic_uint refs;
    uint32_t value_bytes;
    uint16_t key_bytes;
    uint8_t data[]; /* the key, and then the value */
};

/* Copies the key and the value. Returns one reference, or NULL if memory is short. */
struct zn_kv *zn_kv_new(const void *key, uint16_t key_bytes, const void *value,
                        uint32_t value_bytes);
/* Drops the reference in *record, and sets *record to NULL. *record may be NULL. */
void zn_kv_drop(struct zn_kv **record);
/* Whether the record still has the bytes from which its hash was computed. */
bool zn_kv_is_intact(const struct zn_kv *record);

static inline const uint8_t *zn_kv_value(const struct zn_kv *record)
{
    return record->data + record->key_bytes;
}

static inline struct zn_bound zn_kv_bound(const struct zn_kv *record, enum zn_side side)
{
    return (struct zn_bound){record->data, record->key_bytes, side};
}

/* ---- trees ---- */

struct zn_summary {
    uint64_t n;    /* the number of records */
    uint64_t hash; /* the sum of their hashes */
};

/* All zero is an empty tree. */
struct zn_tree {
    struct zn_tree_node *root;
    struct zn_summary summary;
    /* The size of all keys and values, plus ZN_RECORD_OVERHEAD_BYTES for each record. */
    uint64_t bytes;
};

struct zn_tree zn_tree_clone(const struct zn_tree *tree);
/* Frees the tree, and leaves it empty. The time is proportional to the part of the tree that no
 * clone shares. */
void zn_tree_free(struct zn_tree *tree);

/* The next three functions look up one record, and return NULL if there is no such record. A
 * returned record stays valid while it is in the tree. */
const struct zn_kv *zn_tree_get(const struct zn_tree *tree, const void *key, size_t key_bytes);
const struct zn_kv *zn_tree_first_after(const struct zn_tree *tree, struct zn_bound bound);
const struct zn_kv *zn_tree_last_before(const struct zn_tree *tree, struct zn_bound bound);

/* Returns the summary of the records between two bounds. It is all zero unless `lower` is below
 * `upper`. */
struct zn_summary zn_tree_summarize(const struct zn_tree *tree, struct zn_bound lower,
                                    struct zn_bound upper);

/* Calls `visit` for each record in order, until it returns something other than 0. Returns that
 * value, or 0. */
int zn_tree_visit(const struct zn_tree *tree, int (*visit)(const struct zn_kv *, void *arg),
                  void *arg);

/* zn_tree_put() and zn_tree_delete() set *old to the record that had the key, or to NULL, and pass
 * its reference to the caller. zn_tree_put() takes over the caller's reference to `record`. Both
 * return false if memory is short. In that case the tree's records are unchanged, and the caller
 * keeps its reference. */
bool zn_tree_put(struct zn_tree *tree, struct zn_kv *record, struct zn_kv **old);
bool zn_tree_delete(struct zn_tree *tree, const void *key, size_t key_bytes, struct zn_kv **old);

/* Asserts the invariants of every node. For tests. */
void zn_tree_assert_invariants(const struct zn_tree *tree);

#endif
