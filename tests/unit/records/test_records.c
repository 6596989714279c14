/* SPDX-License-Identifier: MIT */
/* The limits and the failures of the record store. fuzz_records.c compares the rest with a
 * model. */
#include "unit.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "allocs.h"
#include "base/limits.h"
#include "log/apply/limits.h"
#include "records/limits.h"
#include "records/records.h"
#include "zmqnet_raft.h"

#define RECORD_BYTES (ZN_RECORD_OVERHEAD_BYTES + 8 + 100) /* of put_number() */

static struct zn_records_quota quota;
static struct zn_records records;
static struct zmqnet_txn txn;
static const char zeros[ZMQNET_RECORD_VALUE_MAX + 1];

static int open_store(void **state)
{
    (void)state;
    quota.bytes_max = UINT64_C(1) << 40;
    zn_records_open(&records, &quota, ZN_STAGED_ENTRY_BYTES);
    txn = (struct zmqnet_txn){.tree = &records.now.published};
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    (void)zn_txn_undo_all(&txn);
    zn_txn_shrink(&txn);
    zn_records_clear(&records);
    return 0;
}

#define CASE(name) TEST_WITH(name, open_store, close_store)

static void begin(void) { zn_txn_begin(&txn, &records.share); }

static int put_number(uint64_t number)
{
    uint64_t key = __builtin_bswap64(number);
    return zmqnet_txn_put(&txn, &key, sizeof key, zeros, 100);
}

static int delete_number(uint64_t number)
{
    uint64_t key = __builtin_bswap64(number);
    return zmqnet_txn_delete(&txn, &key, sizeof key);
}

/* Ends the transaction and its round, and applies it. Returns the code of its outcome. */
static int end_with(int code)
{
    const struct zn_effects effects = zn_txn_end(&txn, code, NULL, 0);
    assert_true(zn_txn_undo_all(&txn));
    assert_int_equal(zn_records_apply(&records, &effects), 0);
    return effects.outcome.code;
}

static void fill(uint64_t n)
{
    begin();
    for (uint64_t i = 0; i < n; i++)
        assert_int_equal(put_number(i), 0);
    assert_int_equal(end_with(0), 0);
}

/* ---- transactions ---- */

static int put_text(const char *key) { return zmqnet_txn_put(&txn, key, strlen(key), NULL, 0); }

/* Checks the count and the scans in both directions. `last_bytes` has the last byte of each key. */
static void assert_visible(struct zmqnet_key_range range, const char *last_bytes)
{
    size_t n = strlen(last_bytes);
    assert_int_equal(zmqnet_txn_count(&txn, &range), n);
    for (int reverse = 0; reverse < 2; reverse++) {
        struct zmqnet_record record = {0};
        range.reverse = reverse;
        for (size_t i = 0; i < n; i++) {
            assert_true(zmqnet_txn_next(&txn, &range, &record));
            assert_int_equal(((const char *)record.key)[record.key_bytes - 1],
                             last_bytes[reverse ? n - 1 - i : i]);
        }
        assert_false(zmqnet_txn_next(&txn, &range, &record));
    }
}

static struct zmqnet_key_range with_prefix(const char *prefix)
{
    return (struct zmqnet_key_range){.prefix = prefix, .prefix_bytes = strlen(prefix)};
}

/* Otherwise a client that chooses its keys could stop every replica. */
CASE(a_program_without_the_core_cannot_write_the_version)
{
    begin();
    txn.lacks_core = true;
    assert_int_equal(put_text(ZN_VERSION_KEY "x"), 0);
    assert_int_equal(put_text(ZN_VERSION_KEY), ZMQNET_EINVAL);
    assert_int_equal(end_with(0), ZMQNET_EABORTED);
}

CASE(reserved_keys_can_be_hidden_from_every_read)
{
    static const char *const keys[] = {
        "a", "\xffzmqne", ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX "1", "\xffzmqneu", "\xff\xffz"};
    struct zmqnet_record record;
    begin();
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        assert_int_equal(put_text(keys[i]), 0);
    assert_int_equal(end_with(0), 0);
    assert_visible(with_prefix(""), "aet1uz");

    txn.hides_reserved = true;
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        assert_int_equal(zmqnet_txn_get(&txn, keys[i], strlen(keys[i]), &record), i != 2 && i != 3);
    assert_visible(with_prefix(""), "aeuz");
    assert_visible(with_prefix("a"), "a");
    assert_visible(with_prefix("\xffzmq"), "eu");
    assert_visible(with_prefix(ZN_RESERVED_PREFIX), "");
    assert_visible(with_prefix(ZN_RESERVED_PREFIX "1"), "");
    assert_visible(with_prefix("\xff\xff"), "z");
}

CASE(a_hidden_key_cannot_be_written)
{
    txn.hides_reserved = true;
    begin();
    assert_int_equal(put_text(ZN_RESERVED_PREFIX "1"), ZMQNET_EINVAL);
    assert_int_equal(end_with(0), ZMQNET_EABORTED);
    assert_non_null(strstr(txn.problem, "reserved"));
    begin();
    assert_int_equal(zmqnet_txn_delete(&txn, ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX_BYTES),
                     ZMQNET_EINVAL);
    assert_int_equal(end_with(0), ZMQNET_EABORTED);
}

CASE(one_transaction_can_ignore_the_size_limit)
{
    quota.bytes_max = RECORD_BYTES;
    begin();
    txn.ignores_limit = true;
    for (uint64_t i = 0; i < 4; i++)
        assert_int_equal(put_number(i), 0);
    assert_int_equal(zn_txn_excess_bytes(&txn), 3 * RECORD_BYTES);
    assert_int_equal(end_with(0), 0);

    begin();
    assert_int_equal(put_number(4), 0);
    assert_int_equal(end_with(0), ZMQNET_ENOSPACE);
    assert_int_equal(quota.n, 4);
}

/* Returns the flags of the transaction's entry, as a follower decodes them. */
static unsigned flags_after(int code)
{
    uint8_t body[64];
    struct zn_effects rest = zn_txn_end(&txn, code, NULL, 0);
    struct zn_effects entry = zn_effects_take_entry(&rest, ZN_STAGED_ENTRY_BYTES);
    zn_effects_encode(&entry, body);
    assert_true(zn_effects_decode(body, zn_effects_bytes(&entry), &entry));
    return entry.flags;
}

CASE(only_a_whole_transaction_that_commits_resets_the_time)
{
    const unsigned whole = ZN_EFFECTS_FIRST | ZN_EFFECTS_LAST;
    txn.clock_us = 1;
    begin();
    txn.resets_time = true;
    assert_int_equal(flags_after(1), whole);
    begin();
    txn.resets_time = true;
    assert_int_equal(flags_after(0), whole | ZN_EFFECTS_RESETS_TIME);
    begin();
    assert_int_equal(flags_after(0), whole);

    for (unsigned flags = ZN_EFFECTS_RESETS_TIME; flags <= UINT8_MAX; flags++) {
        const uint8_t body[9] = {(uint8_t)flags};
        assert_int_equal(zn_effects_decode(body, sizeof body, &(struct zn_effects){0}),
                         flags == (whole | ZN_EFFECTS_RESETS_TIME));
    }
}

CASE(a_failed_write_cannot_be_overlooked)
{
    begin();
    assert_int_equal(put_number(1), 0);
    assert_int_equal(zmqnet_txn_put(&txn, zeros, ZMQNET_RECORD_KEY_MAX + 1, NULL, 0),
                     ZMQNET_ETOOBIG);
    assert_int_equal(put_number(2), ZMQNET_ETOOBIG);
    assert_int_equal(zmqnet_txn_rollback(&txn, zmqnet_txn_savepoint(&txn)), 0);
    assert_int_equal(end_with(0), ZMQNET_EABORTED);
    assert_string_equal(txn.problem,
                        "a key is 4097 bytes, but the limit is 4096 bytes. Use a shorter key");
    assert_int_equal(quota.n, 0);
}

CASE(a_program_may_handle_a_failed_write)
{
    begin();
    assert_int_equal(zmqnet_txn_put(&txn, "a", 1, zeros, sizeof zeros), ZMQNET_ETOOBIG);
    assert_int_equal(end_with(5), 5);

    begin();
    assert_int_equal(put_number(1), 0);
    uint64_t savepoint = zmqnet_txn_savepoint(&txn);
    assert_int_equal(zmqnet_txn_put(&txn, "a", 1, zeros, sizeof zeros), ZMQNET_ETOOBIG);
    assert_int_equal(zmqnet_txn_rollback(&txn, savepoint + 2), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_txn_rollback(&txn, savepoint), 0);
    zmqnet_txn_commit_on_refusal(&txn);
    assert_int_equal(end_with(5), 5);
    assert_int_equal(quota.n, 1);
}

CASE(a_savepoint_that_was_rolled_back_stays_invalid)
{
    begin();
    uint64_t first = zmqnet_txn_savepoint(&txn);
    assert_int_equal(put_number(1), 0);
    uint64_t second = zmqnet_txn_savepoint(&txn);
    assert_int_equal(zmqnet_txn_rollback(&txn, first), 0);
    assert_int_equal(put_number(2), 0);
    assert_int_equal(put_number(3), 0);
    assert_int_equal(zmqnet_txn_rollback(&txn, second), ZMQNET_EINVAL);
    assert_int_equal(end_with(0), ZMQNET_EABORTED);
    assert_int_equal(quota.n, 0);
}

CASE(a_negative_code_never_commits_and_is_explained)
{
    begin();
    assert_int_equal(put_number(1), 0);
    zmqnet_txn_commit_on_refusal(&txn);
    assert_int_equal(end_with(-1), ZMQNET_EABORTED);
    assert_string_equal(txn.problem, "`execute` returned the error -1");
    assert_int_equal(quota.n, 0);

    begin();
    assert_int_equal(end_with(zmqnet_txn_put(&txn, zeros, 5000, NULL, 0)), ZMQNET_EABORTED);
    assert_string_equal(txn.problem,
                        "a key is 5000 bytes, but the limit is 4096 bytes. Use a shorter key");

    begin();
    assert_int_equal(put_number(1), 0);
    const struct zn_effects effects = zn_txn_end(&txn, -1, "why", 3);
    assert_int_equal(effects.outcome.code, ZMQNET_EABORTED);
    assert_memory_equal(effects.outcome.reply, "why", 3);
    assert_int_equal(zn_reader_left(&effects.writes), 0);
}

CASE(a_reply_that_is_too_long_aborts_the_transaction)
{
    begin();
    assert_int_equal(put_number(1), 0);
    const struct zn_effects effects = zn_txn_end(&txn, 0, zeros, ZMQNET_ENTRY_MAX + 1);
    assert_int_equal(effects.outcome.code, ZMQNET_EABORTED);
    assert_int_equal(zn_reader_left(&effects.writes), 0);
}

/* A sanitizer notices if they do not. */
CASE(records_outlive_their_deletion_and_a_refusal)
{
    struct zmqnet_record old, new;
    fill(1);
    begin();
    assert_true(zmqnet_txn_get(&txn, zeros, 8, &old));
    assert_int_equal(zmqnet_txn_put(&txn, zeros, 8, "new", 3), 0);
    assert_true(zmqnet_txn_get(&txn, zeros, 8, &new));
    assert_int_equal(delete_number(0), 0);
    const struct zn_effects effects = zn_txn_end(&txn, 1, new.value, new.value_bytes);
    assert_memory_equal(old.value, zeros, 100);
    assert_memory_equal(effects.outcome.reply, "new", 3);
}

CASE(the_longest_write_and_the_longest_reply_fit_into_entries)
{
    begin();
    assert_int_equal(
        zmqnet_txn_put(&txn, zeros, ZMQNET_RECORD_KEY_MAX, zeros, ZMQNET_RECORD_VALUE_MAX), 0);
    struct zn_effects rest = zn_txn_end(&txn, 0, zeros, ZMQNET_ENTRY_MAX);
    const struct zn_effects first = zn_effects_take_entry(&rest, ZN_STAGED_ENTRY_BYTES);
    const struct zn_effects last = zn_effects_take_entry(&rest, ZN_STAGED_ENTRY_BYTES);
    assert_true(first.flags == ZN_EFFECTS_FIRST && last.flags == ZN_EFFECTS_LAST);
    assert_true(zn_effects_bytes(&first) <= ZN_RAFT_ENTRY_BYTES_MAX);
    assert_true(zn_effects_bytes(&last) <= ZN_RAFT_ENTRY_BYTES_MAX);
    assert_true(zn_txn_undo_all(&txn));
    assert_int_equal(zn_records_apply(&records, &last), ZMQNET_EPROTO);
}

/* ---- the size limit ---- */

CASE(the_size_limit_judges_the_growth_of_the_whole_transaction)
{
    quota.bytes_max = 10 * RECORD_BYTES;
    fill(10);
    begin();
    assert_int_equal(put_number(10), 0);
    assert_int_equal(end_with(0), ZMQNET_ENOSPACE);

    quota.bytes_max = 5 * RECORD_BYTES; /* the store is above it */
    begin();
    assert_true(put_number(10) == 0 && delete_number(0) == 0);
    assert_int_equal(end_with(0), 0);
    begin();
    assert_int_equal(delete_number(1), 0);
    assert_int_equal(end_with(0), 0);
    assert_int_equal(quota.bytes, 9 * RECORD_BYTES);
}

CASE(the_size_limit_counts_earlier_requests_of_the_round_and_other_shards)
{
    quota.bytes_max = 10 * RECORD_BYTES;
    struct zn_quota_share other = {.quota = &quota};
    zn_quota_set_applied(&other, 9, 9 * RECORD_BYTES);
    for (uint64_t i = 0; i < 2; i++) {
        begin();
        assert_int_equal(put_number(i), 0);
        assert_int_equal(zn_txn_end(&txn, 0, NULL, 0).outcome.code, i == 0 ? 0 : ZMQNET_ENOSPACE);
    }
    zn_quota_set_applied(&other, 0, 0);
}

CASE(an_executed_transaction_claims_its_space_until_its_term_ends)
{
    struct zn_quota_share other = {.quota = &quota};
    quota.bytes_max = 10 * RECORD_BYTES;
    begin();
    assert_int_equal(put_number(1), 0);
    assert_int_equal(zn_txn_end(&txn, 0, NULL, 0).outcome.code, 0);
    assert_true(zn_txn_undo_all(&txn));
    assert_false(zn_quota_try_growth(&other, 10 * RECORD_BYTES));

    zn_records_begin_term(&records);
    assert_true(zn_quota_try_growth(&other, 10 * RECORD_BYTES));
    zn_quota_set_executed(&other, 0);
}

/* ---- memory ---- */

CASE(a_failed_allocation_leaves_the_tree_and_its_clone_as_they_were)
{
    fill(2000);
    for (size_t n = 0;; n++) {
        struct zn_records_image clone = zn_records_capture(&records);
        begin();
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        for (uint64_t i = 0; i < 40; i++) {
            (void)put_number(2000 + i);
            (void)delete_number(500 + i);
        }
        bool has_failed = allocs_end();
        zn_tree_assert_invariants(txn.tree);
        assert_int_equal(zn_txn_end(&txn, 0, NULL, 0).outcome.code,
                         has_failed ? ZMQNET_EABORTED : 0);
        assert_true(zn_txn_undo_all(&txn));
        zn_tree_assert_invariants(&clone.published);
        assert_int_equal(zn_records_digest(&records), clone.published.summary.hash);
        zn_records_image_free(&clone);
        if (!has_failed)
            break;
    }
}

CASE(a_rollback_without_memory_is_reported)
{
    fill(100);
    begin();
    for (uint64_t i = 0; i < 100; i++)
        assert_int_equal(delete_number(i), 0);
    allocs_fail_all();
    int rc = zmqnet_txn_rollback(&txn, 0);
    assert_true(allocs_end());
    assert_int_equal(rc, ZMQNET_ENOMEM);
    (void)zn_txn_end(&txn, 1, NULL, 0);
    assert_false(zn_txn_undo_all(&txn));
}

/* ---- snapshots ---- */

struct saving {
    struct zn_records_image image;
    char *data;
    size_t bytes;
    int rc;
};

static void *save(void *arg)
{
    struct saving *saving = arg;
    FILE *to = open_memstream(&saving->data, &saving->bytes);
    saving->rc = zn_records_save(&saving->image, to);
    fclose(to);
    zn_records_image_free(&saving->image);
    return NULL;
}

static int load(char *data, size_t bytes)
{
    FILE *from = fmemopen(data, bytes, "r");
    int rc = zn_records_load(&records, from);
    fclose(from);
    return rc;
}

CASE(another_thread_saves_and_frees_a_clone_while_the_store_changes)
{
    fill(20000);
    uint64_t digest = zn_records_digest(&records);
    struct saving saving = {.image = zn_records_capture(&records)};
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, save, &saving), 0);
    for (uint64_t i = 0; i < 20000; i += 3) {
        begin();
        assert_int_equal(delete_number(i), 0);
        assert_int_equal(end_with(0), 0);
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(saving.rc, 0);
    assert_int_equal(load(saving.data, saving.bytes), 0);
    assert_true(zn_records_digest(&records) == digest && quota.n == 20000);
    free(saving.data);
}

CASE(a_changed_record_is_neither_saved_nor_loaded)
{
    fill(3);
    struct saving saving = {.image = zn_records_capture(&records)};
    save(&saving);
    struct zmqnet_record record;
    assert_true(zmqnet_txn_get(&records.view, zeros, 8, &record));
    *(char *)(uintptr_t)record.value ^= 1;
    struct saving again = {.image = zn_records_capture(&records)};
    save(&again);
    assert_int_equal(again.rc, ZMQNET_EDIVERGED);
    free(again.data);

    assert_int_equal(load(saving.data, saving.bytes - 1), ZMQNET_EINVAL);
    saving.data[saving.bytes / 2] ^= 1;
    assert_int_equal(load(saving.data, saving.bytes), ZMQNET_EINVAL);
    assert_int_equal(quota.n, 0);
    free(saving.data);
}

/* ---- read sets ---- */

CASE(a_read_set_covers_long_keys_and_many_ranges)
{
    struct zn_read_set reads = {0};
    char long_key[200];
    memset(long_key, 'k', sizeof long_key);
    fill(1000);
    records.view.reads = &reads;
    assert_false(zmqnet_txn_get(&records.view, long_key, sizeof long_key, NULL));
    for (uint64_t i = 0; i < 1000; i += 10)
        assert_true(zmqnet_txn_get(&records.view, &(uint64_t){__builtin_bswap64(i)}, 8, NULL));
    records.view.reads = NULL;
    assert_int_equal(reads.n, ZN_READ_SET_RANGES_MAX);
    zn_read_set_seal(&reads, txn.tree);

    begin();
    assert_int_equal(zmqnet_txn_put(&txn, "other", 5, NULL, 0), 0);
    assert_true(zn_read_set_is_current(&reads, txn.tree));
    for (uint64_t i = 0; i <= 1000; i += 10) {
        assert_int_equal(i < 1000 ? delete_number(i)
                                  : zmqnet_txn_put(&txn, long_key, sizeof long_key, NULL, 0),
                         0);
        assert_false(zn_read_set_is_current(&reads, txn.tree));
        assert_int_equal(zmqnet_txn_rollback(&txn, 0), 0);
    }
    (void)zn_txn_end(&txn, 1, NULL, 0);
    zn_read_set_free(&reads);
}

/* ---- drafts ---- */

static struct zn_tree copy;
static struct zn_draft draft;
static const struct zmqnet_key_range everything;

/* Makes `txn` a draft on a copy of 100 records. */
static void begin_draft(uint64_t bytes_max)
{
    fill(100);
    zn_txn_shrink(&txn);
    txn = (struct zmqnet_txn){0};
    copy = zn_tree_clone(&records.now.published);
    draft = (struct zn_draft){.bytes_max = bytes_max};
    zn_txn_begin_draft(&txn, &copy, &draft);
}

static void end_draft(void)
{
    zn_txn_release_replaced(&txn);
    zn_tree_assert_invariants(&copy);
    zn_tree_free(&copy);
    assert_int_equal(records.now.published.bytes, 100 * RECORD_BYTES);
}

CASE(a_draft_counts_its_work_and_keeps_no_copy_of_its_writes)
{
    begin_draft(UINT64_MAX);
    quota.bytes_max = 1;
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(&txn, &everything, &record);)
        assert_int_equal(zmqnet_txn_put(&txn, record.key, record.key_bytes, zeros, 200), 0);
    assert_int_equal(delete_number(1000), 0);
    assert_int_equal(copy.bytes, 100 * (RECORD_BYTES + 100));
    assert_int_equal(txn.undo_n + txn.writes.n, 0);
    assert_true(draft.visited_n == 100 && draft.written_n >= 100 && draft.touches_n >= 200);
    end_draft();
}

CASE(a_draft_keeps_the_records_that_it_replaces_until_they_are_released)
{
    struct zmqnet_record record;
    begin_draft(UINT64_MAX);
    assert_int_equal(zmqnet_txn_put(&txn, "key", 3, "first", 5), 0);
    assert_true(zmqnet_txn_get(&txn, "key", 3, &record));
    assert_int_equal(zmqnet_txn_put(&txn, "key", 3, "other", 5), 0);
    zmqnet_txn_delete(&txn, "key", 3);
    assert_memory_equal(record.value, "first", 5);
    assert_int_equal(txn.undo_n, 2);
    zn_txn_release_replaced(&txn);
    assert_int_equal(txn.undo_n, 0);
    end_draft();
}

CASE(a_cancelled_draft_ends_its_scans_and_fails)
{
    struct zmqnet_record record = {0};
    begin_draft(UINT64_MAX);
    assert_true(zmqnet_txn_next(&txn, &everything, &record));
    draft.is_cancelled = true;
    assert_false(zmqnet_txn_next(&txn, &everything, &record));
    assert_int_equal(txn.error, ZMQNET_ECLOSED);
    assert_int_equal(put_number(1000), ZMQNET_ECLOSED);
    end_draft();
}

CASE(a_runaway_draft_fails)
{
    uint64_t n = 100;
    begin_draft(200 * RECORD_BYTES);
    while (put_number(n) == 0)
        assert_true(n++ <= 200);
    assert_int_equal(txn.error, ZMQNET_ENOSPACE);
    end_draft();
}

CASE(a_draft_cannot_roll_back)
{
    begin_draft(UINT64_MAX);
    uint64_t savepoint = zmqnet_txn_savepoint(&txn);
    assert_int_equal(put_number(1000), 0);
    assert_int_equal(zmqnet_txn_rollback(&txn, savepoint), ZMQNET_ESTATE);
    assert_int_equal(txn.error, ZMQNET_ESTATE);
    end_draft();
}
