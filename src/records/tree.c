/* SPDX-License-Identifier: MIT */
/*
 * A change restructures the tree on its way down: a put splits each full node that it meets, and a
 * delete refills each minimal one. Every such step leaves a valid tree with the same records, and
 * the change of the leaf needs no memory. So a failed allocation has nothing to undo.
 */
#include "records/tree.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "records/limits.h"

/* The fuzz target sets a lower number, so that a few records make a tall tree. */
#ifndef ZN_TREE_SLOTS_MAX
#define ZN_TREE_SLOTS_MAX 32
#endif
/* Two minimal nodes make less than a full one. Otherwise a put and a delete of the same key could
 * split and merge a node every time. */
#define SLOTS_MIN (ZN_TREE_SLOTS_MAX / 3)
#define HEIGHT_MAX 64

static_assert(SLOTS_MIN >= 2, "the height is logarithmic");

struct branch {
    struct zn_tree_node *child; /* a reference */
    struct zn_summary summary;  /* of all records below the child */
};

struct zn_tree_node {
    atomic_uint refs;
    uint16_t n;      /* slots in use */
    uint16_t height; /* 0: a leaf */
    /* In a leaf, these are references to its records. In an inner node, each one is the lowest
     * record below that branch, and is no reference, because the branch keeps it alive. */
    struct zn_kv *records[ZN_TREE_SLOTS_MAX];
    struct branch branches[]; /* only an inner node has these, one for each slot */
};

/* The inner nodes from the root down to a leaf, and the slot that was taken in each. */
struct path {
    struct step {
        struct zn_tree_node *node;
        unsigned slot;
    } steps[HEIGHT_MAX];
    unsigned n;
};

/* ---- references ---- */

static void add_ref(atomic_uint *refs) { atomic_fetch_add_explicit(refs, 1, memory_order_relaxed); }

static bool is_shared(const atomic_uint *refs)
{
    return atomic_load_explicit(refs, memory_order_acquire) > 1;
}

/* Returns whether that was the last reference. Usually it is the only one, and then no other thread
 * can add one, so the locked instruction is not needed. */
static bool remove_ref(atomic_uint *refs)
{
    return !is_shared(refs) || atomic_fetch_sub_explicit(refs, 1, memory_order_acq_rel) == 1;
}

/* ---- records ---- */

static uint64_t hash_of(const struct zn_kv *record)
{
    /* The second step covers where the key ends, and spreads the bits of a sum of hashes. */
    uint64_t hash = XXH3_64bits(record->data, (size_t)record->key_bytes + record->value_bytes);
    return XXH3_64bits_withSeed(NULL, 0, hash + record->key_bytes);
}

struct zn_kv *zn_kv_new(const void *key, uint16_t key_bytes, const void *value,
                        uint32_t value_bytes)
{
    struct zn_kv *record = malloc(sizeof *record + key_bytes + (size_t)value_bytes);
    if (!record)
        return NULL;
    atomic_init(&record->refs, 1);
    record->key_bytes = key_bytes;
    record->value_bytes = value_bytes;
    if (key_bytes > 0)
        memcpy(record->data, key, key_bytes);
    if (value_bytes > 0)
        memcpy(record->data + key_bytes, value, value_bytes);
    record->hash = hash_of(record);
    return record;
}

void zn_kv_drop(struct zn_kv **record)
{
    if (*record && remove_ref(&(*record)->refs))
        free(*record);
    *record = NULL;
}

bool zn_kv_is_intact(const struct zn_kv *record) { return record->hash == hash_of(record); }

static uint64_t size_of(const struct zn_kv *record)
{
    if (!record)
        return 0;
    return ZN_RECORD_OVERHEAD_BYTES + (uint64_t)record->key_bytes + record->value_bytes;
}

/* ---- summaries ---- */

static struct zn_summary plus(struct zn_summary a, struct zn_summary b)
{
    return (struct zn_summary){a.n + b.n, a.hash + b.hash};
}

/* The result may wrap around, and is still right when it is added to another summary. */
static struct zn_summary minus(struct zn_summary a, struct zn_summary b)
{
    return (struct zn_summary){a.n - b.n, a.hash - b.hash};
}

static struct zn_summary summary_of(const struct zn_kv *record)
{
    return record ? (struct zn_summary){1, record->hash} : (struct zn_summary){0};
}

/* Of the first n slots. */
static struct zn_summary summarize_slots(const struct zn_tree_node *node, unsigned n)
{
    struct zn_summary sum = {0};
    for (unsigned i = 0; i < n; i++)
        sum =
            plus(sum, node->height > 0 ? node->branches[i].summary : summary_of(node->records[i]));
    return sum;
}

/* ---- nodes ---- */

static struct zn_tree_node *new_node(uint16_t height)
{
    assert(height < HEIGHT_MAX);
    size_t branches_bytes = height > 0 ? ZN_TREE_SLOTS_MAX * sizeof(struct branch) : 0;
    struct zn_tree_node *node = malloc(sizeof *node + branches_bytes);
    if (!node)
        return NULL;
    atomic_init(&node->refs, 1);
    node->n = 0;
    node->height = height;
    return node;
}

static void drop_node(struct zn_tree_node *node)
{
    if (!remove_ref(&node->refs))
        return;
    for (unsigned i = 0; i < node->n; i++) {
        if (node->height > 0)
            drop_node(node->branches[i].child);
        else
            zn_kv_drop(&node->records[i]);
    }
    free(node);
}

/* The two nodes may be the same one. No reference is added or removed. */
static void copy_slots(struct zn_tree_node *to, unsigned to_slot, const struct zn_tree_node *from,
                       unsigned from_slot, unsigned n)
{
    assert(to->height == from->height && to_slot + n <= ZN_TREE_SLOTS_MAX);
    memmove(to->records + to_slot, from->records + from_slot, n * sizeof *to->records);
    if (to->height > 0)
        memmove(to->branches + to_slot, from->branches + from_slot, n * sizeof *to->branches);
}

static void open_slots(struct zn_tree_node *node, unsigned slot, unsigned n)
{
    copy_slots(node, slot + n, node, slot, node->n - slot);
    node->n = (uint16_t)(node->n + n);
}

static void close_slots(struct zn_tree_node *node, unsigned slot, unsigned n)
{
    copy_slots(node, slot, node, slot + n, node->n - slot - n);
    node->n = (uint16_t)(node->n - n);
}

/* Replaces a shared node by a copy, which may then be changed. The node that holds `link` must not
 * be shared. Returns false if memory is short. */
static bool unshare_node(struct zn_tree_node **link)
{
    struct zn_tree_node *shared = *link;
    if (!is_shared(&shared->refs))
        return true;
    struct zn_tree_node *copy = new_node(shared->height);
    if (!copy)
        return false;
    copy_slots(copy, 0, shared, 0, shared->n);
    copy->n = shared->n;
    for (unsigned i = 0; i < copy->n; i++)
        add_ref(copy->height > 0 ? &copy->branches[i].child->refs : &copy->records[i]->refs);
    drop_node(shared);
    *link = copy;
    return true;
}

struct zn_tree zn_tree_clone(const struct zn_tree *tree)
{
    if (tree->root)
        add_ref(&tree->root->refs);
    return *tree;
}

void zn_tree_free(struct zn_tree *tree)
{
    if (tree->root)
        drop_node(tree->root);
    *tree = (struct zn_tree){0};
}

/* ---- searching ---- */

/* The number of slots whose record comes before the bound. */
static unsigned count_before(const struct zn_tree_node *node, struct zn_bound bound)
{
    unsigned low = 0;
    unsigned high = node->n;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (zn_bound_compare(zn_kv_bound(node->records[middle], ZN_AT_KEY), bound) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The branch that has the last record before the bound; or else the first branch. */
static unsigned choose_branch(const struct zn_tree_node *node, struct zn_bound bound)
{
    unsigned n = count_before(node, bound);
    return n > 0 ? n - 1 : 0;
}

static bool has_key(const struct zn_kv *record, struct zn_bound bound)
{
    return record->key_bytes == bound.bytes &&
           (bound.bytes == 0 || memcmp(record->data, bound.key, bound.bytes) == 0);
}

const struct zn_kv *zn_tree_last_before(const struct zn_tree *tree, struct zn_bound bound)
{
    const struct zn_tree_node *node = tree->root;
    if (!node)
        return NULL;
    while (node->height > 0)
        node = node->branches[choose_branch(node, bound)].child;
    unsigned n = count_before(node, bound);
    return n > 0 ? node->records[n - 1] : NULL;
}

const struct zn_kv *zn_tree_first_after(const struct zn_tree *tree, struct zn_bound bound)
{
    const struct zn_kv *found = NULL;
    for (const struct zn_tree_node *node = tree->root; node;) {
        unsigned n = count_before(node, bound);
        if (n < node->n)
            found = node->records[n];
        node = node->height > 0 && n > 0 ? node->branches[n - 1].child : NULL;
    }
    return found;
}

const struct zn_kv *zn_tree_get(const struct zn_tree *tree, const void *key, size_t key_bytes)
{
    const struct zn_bound after = {key, key_bytes, ZN_AFTER_KEY};
    const struct zn_kv *record = zn_tree_last_before(tree, after);
    return record && has_key(record, after) ? record : NULL;
}

static struct zn_summary summarize_before(const struct zn_tree_node *node, struct zn_bound bound)
{
    struct zn_summary sum = {0};
    while (node->height > 0) {
        unsigned slot = choose_branch(node, bound);
        sum = plus(sum, summarize_slots(node, slot));
        node = node->branches[slot].child;
    }
    return plus(sum, summarize_slots(node, count_before(node, bound)));
}

struct zn_summary zn_tree_summarize(const struct zn_tree *tree, struct zn_bound lower,
                                    struct zn_bound upper)
{
    if (!tree->root || zn_bound_compare(lower, upper) >= 0)
        return (struct zn_summary){0};
    return minus(summarize_before(tree->root, upper), summarize_before(tree->root, lower));
}

static int visit_node(const struct zn_tree_node *node,
                      int (*visit)(const struct zn_kv *, void *arg), void *arg)
{
    int rc = 0;
    for (unsigned i = 0; i < node->n && rc == 0; i++)
        rc = node->height > 0 ? visit_node(node->branches[i].child, visit, arg)
                              : visit(node->records[i], arg);
    return rc;
}

int zn_tree_visit(const struct zn_tree *tree, int (*visit)(const struct zn_kv *, void *arg),
                  void *arg)
{
    return tree->root ? visit_node(tree->root, visit, arg) : 0;
}

/* ---- restructuring: `parent` is never shared ---- */

static void set_branch(struct zn_tree_node *parent, unsigned slot, struct zn_tree_node *child)
{
    parent->records[slot] = child->records[0];
    parent->branches[slot] = (struct branch){child, summarize_slots(child, child->n)};
}

/* Moves slots between two neighbours, neither of them shared, until the left one has `left_n`. */
static void redistribute(struct zn_tree_node *left, struct zn_tree_node *right, unsigned left_n)
{
    if (left->n > left_n) {
        open_slots(right, 0, left->n - left_n);
        copy_slots(right, 0, left, left_n, left->n - left_n);
    } else {
        copy_slots(left, left->n, right, 0, left_n - left->n);
        close_slots(right, 0, left_n - left->n);
    }
    left->n = (uint16_t)left_n;
}

/* Splits a full child. Returns false if memory is short. */
static bool split(struct zn_tree_node *parent, unsigned slot)
{
    if (!unshare_node(&parent->branches[slot].child))
        return false;
    struct zn_tree_node *left = parent->branches[slot].child;
    struct zn_tree_node *right = new_node(left->height);
    if (!right)
        return false;
    redistribute(left, right, ZN_TREE_SLOTS_MAX / 2);
    open_slots(parent, slot + 1, 1);
    set_branch(parent, slot, left);
    set_branch(parent, slot + 1, right);
    return true;
}

/* Merges a minimal child with a neighbour, or else evens the two out. Afterwards they have more
 * than the minimum. Returns false if memory is short. */
static bool refill(struct zn_tree_node *parent, unsigned slot)
{
    unsigned left_slot = slot > 0 ? slot - 1 : 0;
    struct branch *pair = &parent->branches[left_slot];
    if (!unshare_node(&pair[0].child) || !unshare_node(&pair[1].child))
        return false;
    struct zn_tree_node *left = pair[0].child;
    struct zn_tree_node *right = pair[1].child;
    unsigned n = (unsigned)left->n + right->n;
    redistribute(left, right, n / 2 > SLOTS_MIN ? n / 2 : n);
    set_branch(parent, left_slot, left);
    if (right->n > 0) {
        set_branch(parent, left_slot + 1, right);
    } else {
        drop_node(right);
        close_slots(parent, left_slot + 1, 1);
    }
    return true;
}

/* Makes sure that the root exists, is not shared, and is not full. */
static bool prepare_root_for_put(struct zn_tree *tree)
{
    if (!tree->root) {
        tree->root = new_node(0);
        return tree->root != NULL;
    }
    if (tree->root->n < ZN_TREE_SLOTS_MAX)
        return unshare_node(&tree->root);
    struct zn_tree_node *root = new_node((uint16_t)(tree->root->height + 1));
    if (!root)
        return false;
    root->n = 1;
    set_branch(root, 0, tree->root);
    if (!split(root, 0)) {
        tree->root = root->branches[0].child;
        free(root);
        return false;
    }
    tree->root = root;
    return true;
}

/* Removes a root that has a single child, or that is an empty leaf. */
static void trim_root(struct zn_tree *tree)
{
    struct zn_tree_node *root = tree->root;
    if (root->n > (root->height > 0 ? 1 : 0))
        return;
    assert(!is_shared(&root->refs));
    tree->root = root->height > 0 ? root->branches[0].child : NULL;
    free(root);
}

/* Goes from the root, which is not shared, to the leaf for a key. A child with `critical_n` slots
 * is given to `restructure` first. Returns the leaf, or NULL if memory is short. */
static struct zn_tree_node *descend(struct zn_tree *tree, struct zn_bound after_key,
                                    unsigned critical_n,
                                    bool (*restructure)(struct zn_tree_node *, unsigned slot),
                                    struct path *path)
{
    struct zn_tree_node *node = tree->root;
    path->n = 0;
    while (node->height > 0) {
        unsigned slot = choose_branch(node, after_key);
        if (node->branches[slot].child->n == critical_n) {
            if (!restructure(node, slot))
                return NULL;
            slot = choose_branch(node, after_key);
        }
        if (!unshare_node(&node->branches[slot].child))
            return NULL;
        path->steps[path->n++] = (struct step){node, slot};
        node = node->branches[slot].child;
    }
    return node;
}

/* The leaf at the end of the path has lost one record, or gained one, or both. */
static void account(struct zn_tree *tree, const struct path *path, const struct zn_kv *lost,
                    const struct zn_kv *gained)
{
    const struct zn_summary change = minus(summary_of(gained), summary_of(lost));
    for (unsigned i = path->n; i-- > 0;) {
        const struct step step = path->steps[i];
        struct branch *branch = &step.node->branches[step.slot];
        branch->summary = plus(branch->summary, change);
        step.node->records[step.slot] = branch->child->records[0];
    }
    tree->summary = plus(tree->summary, change);
    tree->bytes += size_of(gained) - size_of(lost);
}

/* ---- changing ---- */

bool zn_tree_put(struct zn_tree *tree, struct zn_kv *record, struct zn_kv **old)
{
    const struct zn_bound after_key = zn_kv_bound(record, ZN_AFTER_KEY);
    struct path path;
    *old = NULL;
    if (!prepare_root_for_put(tree))
        return false;
    struct zn_tree_node *leaf = descend(tree, after_key, ZN_TREE_SLOTS_MAX, split, &path);
    if (!leaf)
        return false;
    unsigned slot = count_before(leaf, after_key);
    if (slot > 0 && has_key(leaf->records[slot - 1], after_key))
        *old = leaf->records[--slot];
    else
        open_slots(leaf, slot, 1);
    leaf->records[slot] = record;
    account(tree, &path, *old, record);
    return true;
}

bool zn_tree_delete(struct zn_tree *tree, const void *key, size_t key_bytes, struct zn_kv **old)
{
    const struct zn_bound after_key = {key, key_bytes, ZN_AFTER_KEY};
    struct path path;
    *old = NULL;
    if (!tree->root)
        return true;
    if (!unshare_node(&tree->root))
        return false;
    struct zn_tree_node *leaf = descend(tree, after_key, SLOTS_MIN, refill, &path);
    unsigned n = leaf ? count_before(leaf, after_key) : 0;
    if (n > 0 && has_key(leaf->records[n - 1], after_key)) {
        *old = leaf->records[n - 1];
        close_slots(leaf, n - 1, 1);
        account(tree, &path, *old, NULL);
    }
    bool has_succeeded = leaf != NULL;
    trim_root(tree);
    return has_succeeded;
}

/* ---- invariants ---- */

struct walk {
    const struct zn_kv *last;
    uint64_t bytes;
};

static void assert_node(const struct zn_tree_node *node, struct walk *walk)
{
    assert(0 < node->n && node->n <= ZN_TREE_SLOTS_MAX);
    for (unsigned i = 0; i < node->n && node->height == 0; i++) {
        const struct zn_kv *record = node->records[i];
        assert(zn_kv_is_intact(record));
        assert(!walk->last || zn_bound_compare(zn_kv_bound(walk->last, ZN_AT_KEY),
                                               zn_kv_bound(record, ZN_AT_KEY)) < 0);
        walk->last = record;
        walk->bytes += size_of(record);
    }
    for (unsigned i = 0; i < node->n && node->height > 0; i++) {
        const struct branch *branch = &node->branches[i];
        const struct zn_summary summary = summarize_slots(branch->child, branch->child->n);
        assert(branch->child->height == node->height - 1 && branch->child->n >= SLOTS_MIN);
        assert(node->records[i] == branch->child->records[0]);
        assert(summary.n == branch->summary.n && summary.hash == branch->summary.hash);
        assert_node(branch->child, walk);
    }
}

void zn_tree_assert_invariants(const struct zn_tree *tree)
{
    struct walk walk = {0};
    struct zn_summary summary = {0};
    if (tree->root) {
        assert(tree->root->height == 0 || tree->root->n > 1);
        assert_node(tree->root, &walk);
        summary = summarize_slots(tree->root, tree->root->n);
    }
    assert(summary.n == tree->summary.n && summary.hash == tree->summary.hash);
    assert(walk.bytes == tree->bytes);
}
