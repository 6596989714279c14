/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <stdlib.h>

#include "allocs.h"
#include "base/rand.h"
#include "records/diff.h"
#include "records/records.h"

static struct zn_records_quota quota = {.bytes_max = UINT64_C(1) << 40};
static struct zn_records follower;
static const char zeros[5000];

static void put(struct zn_tree *tree, uint32_t number, uint32_t value_bytes)
{
    uint32_t key = __builtin_bswap32(number);
    struct zn_kv *old;
    assert_true(zn_tree_put(tree, zn_kv_new(&key, sizeof key, zeros, value_bytes), &old));
    zn_kv_drop(&old);
}

static void erase(struct zn_tree *tree, uint32_t number)
{
    uint32_t key = __builtin_bswap32(number);
    struct zn_kv *old;
    assert_true(zn_tree_delete(tree, &key, sizeof key, &old));
    zn_kv_drop(&old);
}

/* Gives the follower `n` records, and returns a diff in which nothing differs yet. */
static struct zn_tree_diff *begin(uint32_t n)
{
    zn_records_clear(&follower);
    follower = (struct zn_records){0};
    zn_records_open(&follower, &quota, ZMQNET_TXN_MAX);
    for (uint32_t i = 0; i < n; i++)
        put(&follower.now.published, 2 * i, 10);
    struct zn_tree_diff *diff = calloc(1, sizeof *diff);
    diff->from = zn_tree_clone(&follower.now.published);
    diff->to = zn_tree_clone(&follower.now.published);
    return diff;
}

struct counts {
    uint64_t entries_n, writes_n;
};

static void apply_encoded(const struct zn_effects *entry)
{
    size_t bytes = zn_effects_bytes(entry);
    uint8_t *body = malloc(bytes);
    struct zn_effects decoded;
    zn_effects_encode(entry, body);
    assert_true(zn_effects_decode(body, bytes, &decoded));
    assert_int_equal(zn_records_apply(&follower, &decoded), 0);
    free(body);
}

/* Applies all entries to the follower, and frees the diff. */
static struct counts replicate(struct zn_tree_diff *diff, size_t bytes_max)
{
    const struct zn_summary before = diff->from.summary, after = diff->to.summary;
    uint64_t left_bytes = zn_tree_diff_bytes(diff);
    struct counts counts = {0};
    struct zn_effects entry;
    do {
        assert_int_equal(zn_records_digest(&follower), before.hash);
        assert_true(zn_tree_diff_take_entry(diff, bytes_max, &entry));
        assert_int_equal((entry.flags & ZN_EFFECTS_FIRST) != 0, counts.entries_n++ == 0);
        size_t bytes = 0, n = 0;
        struct zn_write write;
        for (struct zn_reader writes = entry.writes; zn_write_take(&writes, &write); n++)
            bytes += zn_write_bytes(&write);
        assert_true(bytes <= bytes_max || n == 1);
        left_bytes -= bytes;
        assert_true(n == 0 || !(entry.flags & ZN_EFFECTS_LAST));
        counts.writes_n += n;
        apply_encoded(&entry);
    } while (!(entry.flags & ZN_EFFECTS_LAST));
    assert_int_equal(entry.outcome.code, 0);
    assert_int_equal(left_bytes, 0);
    assert_int_equal(follower.now.published.summary.n, after.n);
    assert_int_equal(zn_records_digest(&follower), after.hash);
    zn_tree_diff_free(&diff);
    assert_null(diff);
    zn_records_clear(&follower);
    return counts;
}

TEST(equal_trees_need_no_writes)
{
    assert_int_equal(replicate(begin(0), 100).writes_n, 0);
    struct zn_tree_diff *diff = begin(100);
    put(&diff->to, 4, 10); /* another record with the same bytes */
    assert_int_equal(replicate(diff, 100).writes_n, 0);
}

TEST(only_the_changed_records_are_written)
{
    struct zn_tree_diff *diff = begin(1000);
    erase(&diff->to, 0);
    put(&diff->to, 500, 0);
    put(&diff->to, 501, sizeof zeros); /* longer than an entry */
    erase(&diff->to, 1998);
    put(&diff->to, 5000, 1);
    assert_int_equal(replicate(diff, 100).writes_n, 5);
}

TEST(either_tree_may_be_empty)
{
    struct zn_tree_diff *diff = begin(100);
    zn_tree_free(&diff->to);
    assert_int_equal(replicate(diff, 100).writes_n, 100);
    diff = begin(0);
    for (uint32_t i = 0; i < 100; i++)
        put(&diff->to, i, i);
    assert_int_equal(replicate(diff, 100).writes_n, 100);
}

TEST(random_changes_arrive_at_once_with_the_last_entry)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct zn_rand rand;
        zn_rand_seed(&rand, seed);
        uint32_t n = (uint32_t)zn_rand_below(&rand, 300);
        struct zn_tree_diff *diff = begin(n);
        for (uint64_t i = zn_rand_below(&rand, 400); i > 0; i--) {
            uint32_t number = (uint32_t)zn_rand_below(&rand, 2 * n + 10);
            if (zn_rand_below(&rand, 2) == 0)
                erase(&diff->to, number);
            else
                put(&diff->to, number, (uint32_t)zn_rand_below(&rand, 40));
        }
        replicate(diff, 1 + zn_rand_below(&rand, 300));
    }
}

TEST(the_new_tree_shrinks_while_it_is_encoded)
{
    struct zn_tree_diff *diff = begin(0);
    struct zn_effects entry;
    for (uint32_t i = 0; i < 100; i++)
        put(&diff->to, i, 90);
    for (uint64_t left = 90; left > 0; left -= 10) {
        assert_true(zn_tree_diff_take_entry(diff, 1000, &entry));
        assert_int_equal(diff->to.summary.n, left);
    }
    zn_tree_diff_free(&diff);
}

TEST(a_lack_of_memory_is_reported_and_harms_no_other_tree)
{
    for (size_t fails = 0;; fails++) {
        struct zn_tree_diff *diff = begin(200);
        uint64_t digest = zn_records_digest(&follower);
        for (uint32_t i = 0; i < 400; i += 7)
            put(&diff->to, i, 20);
        struct zn_effects entry = {0};
        bool is_taken = true;
        allocs_fail(fails, ALLOCS_OF_THIS_THREAD);
        while (is_taken && !(entry.flags & ZN_EFFECTS_LAST))
            is_taken = zn_tree_diff_take_entry(diff, 200, &entry);
        bool has_failed = allocs_end();
        assert_int_equal(is_taken, !has_failed);
        zn_tree_diff_free(&diff);
        zn_tree_assert_invariants(&follower.now.published);
        assert_int_equal(zn_records_digest(&follower), digest);
        if (!has_failed)
            break;
    }
    zn_records_clear(&follower);
}
