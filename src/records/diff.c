/* SPDX-License-Identifier: MIT */
#include "records/diff.h"

#include <stdlib.h>
#include <string.h>

/* The leader's loop encodes the entries, so one entry must take only a few milliseconds. */
#define COMPARISONS_MAX 4096

static bool is_same(const struct zn_kv *a, const struct zn_kv *b)
{
    return a == b || (a->hash == b->hash && a->value_bytes == b->value_bytes &&
                      memcmp(zn_kv_value(a), zn_kv_value(b), a->value_bytes) == 0);
}

/* One key after the cursor, and its record in each tree. At the end, both are NULL. */
struct pair {
    const struct zn_kv *from, *to;
};

static struct pair next_pair(const struct zn_tree_diff *diff, struct zn_bound after)
{
    struct pair pair = {zn_tree_first_after(&diff->from, after),
                        zn_tree_first_after(&diff->to, after)};
    if (!pair.from || !pair.to || pair.from == pair.to)
        return pair;
    int order =
        zn_bound_compare(zn_kv_bound(pair.from, ZN_AT_KEY), zn_kv_bound(pair.to, ZN_AT_KEY));
    return (struct pair){order <= 0 ? pair.from : NULL, order >= 0 ? pair.to : NULL};
}

static bool differs(struct pair pair)
{
    return !pair.from || !pair.to || !is_same(pair.from, pair.to);
}

static struct zn_write write_of(struct pair pair)
{
    if (!pair.to)
        return (struct zn_write){
            .key = pair.from->data, .key_bytes = pair.from->key_bytes, .is_delete = true};
    return (struct zn_write){pair.to->data, zn_kv_value(pair.to), pair.to->value_bytes,
                             pair.to->key_bytes, .is_delete = false};
}

uint64_t zn_tree_diff_bytes(const struct zn_tree_diff *diff)
{
    uint64_t bytes = 0;
    struct pair pair = next_pair(diff, (struct zn_bound){NULL, 0, ZN_BEFORE_KEY});
    while (pair.from || pair.to) {
        const struct zn_write write = write_of(pair);
        bytes += differs(pair) ? zn_write_bytes(&write) : 0;
        pair = next_pair(diff, (struct zn_bound){write.key, write.key_bytes, ZN_AFTER_KEY});
    }
    return bytes;
}

static bool move_cursor(struct zn_tree_diff *diff, const struct zn_write *write)
{
    diff->cursor.n = 0;
    uint8_t *key = zn_bytes_add(&diff->cursor, write->key_bytes + 1u);
    if (!key)
        return false;
    memcpy(key, write->key, write->key_bytes);
    diff->cursor.n = write->key_bytes;
    return true;
}

/* The cursor must be at the key of the write. */
static bool add_write(struct zn_tree_diff *diff, const struct zn_write *write)
{
    uint8_t *to = zn_bytes_add(&diff->writes, zn_write_bytes(write));
    if (!to)
        return false;
    zn_write_encode(write, to);
    /* The deletion only saves memory, so it may fail. */
    struct zn_kv *encoded = NULL;
    if (!write->is_delete)
        (void)zn_tree_delete(&diff->to, diff->cursor.data, diff->cursor.n, &encoded);
    zn_kv_drop(&encoded);
    return true;
}

bool zn_tree_diff_take_entry(struct zn_tree_diff *diff, size_t bytes_max, struct zn_effects *entry)
{
    *entry = (struct zn_effects){.flags = diff->has_begun ? 0 : ZN_EFFECTS_FIRST};
    diff->writes.n = 0;
    for (unsigned compared_n = 0; compared_n < COMPARISONS_MAX; compared_n++) {
        const struct zn_bound after = {diff->cursor.data, diff->cursor.n,
                                       diff->has_begun ? ZN_AFTER_KEY : ZN_BEFORE_KEY};
        const struct pair pair = next_pair(diff, after);
        if (!pair.from && !pair.to) {
            entry->flags |= diff->writes.n == 0 ? ZN_EFFECTS_LAST : 0;
            break;
        }
        const struct zn_write write = write_of(pair);
        bool is_needed = differs(pair);
        if (is_needed && diff->writes.n > 0 && diff->writes.n + zn_write_bytes(&write) > bytes_max)
            break;
        diff->has_begun = true;
        if (!move_cursor(diff, &write) || (is_needed && !add_write(diff, &write)))
            return false;
    }
    if (diff->writes.n > 0)
        entry->writes = (struct zn_reader){diff->writes.data, diff->writes.data + diff->writes.n};
    return true;
}

void zn_tree_diff_free(struct zn_tree_diff **diff)
{
    if (!*diff)
        return;
    zn_tree_free(&(*diff)->from);
    zn_tree_free(&(*diff)->to);
    zn_bytes_free(&(*diff)->cursor);
    zn_bytes_free(&(*diff)->writes);
    free(*diff);
    *diff = NULL;
}
