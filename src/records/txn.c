/* SPDX-License-Identifier: MIT */
#include "records/txn.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/simulation.h"
#include "zmqnet_raft.h"

/* How to take back one write. */
struct zn_undo {
    /* A reference to the record that the write has replaced or deleted. Or, if `was_added`, the new
     * record, which the tree or a later element of the undo log keeps alive. */
    struct zn_kv *record;
    uint64_t number;       /* see `writes_n` */
    uint32_t writes_bytes; /* the length of the encoded writes before this one */
    bool was_added;
};

/* ---- reading ---- */

/* Only the draft's own thread writes the counter, so it needs no locked instruction. */
static void count(atomic_ullong *counter)
{
    uint64_t before = atomic_load_explicit(counter, memory_order_relaxed);
    atomic_store_explicit(counter, before + 1, memory_order_relaxed);
}

static bool is_cancelled(zmqnet_txn *txn)
{
    if (!txn->draft || !atomic_load_explicit(&txn->draft->is_cancelled, memory_order_relaxed))
        return false;
    zn_txn_fail(txn, ZMQNET_ECLOSED, "the attempt was cancelled");
    return true;
}

static void note_read(const zmqnet_txn *txn, struct zn_bound lower, struct zn_bound upper)
{
    if (txn->draft)
        count(&txn->draft->touches_n);
    if (txn->reads)
        zn_read_set_add(txn->reads, lower, upper);
}

static const struct zn_bound before_reserved = {ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX_BYTES,
                                                ZN_BEFORE_KEY};
static const struct zn_bound after_reserved = {ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX_BYTES,
                                               ZN_AFTER_PREFIX};

static bool is_hidden(const zmqnet_txn *txn, const void *key, size_t key_bytes)
{
    return txn->hides_reserved && key_bytes >= ZN_RESERVED_PREFIX_BYTES &&
           memcmp(key, ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX_BYTES) == 0;
}

static struct zmqnet_record show(const struct zn_kv *record)
{
    return (struct zmqnet_record){record->data, record->key_bytes, zn_kv_value(record),
                                  record->value_bytes};
}

bool zmqnet_txn_get(zmqnet_txn *txn, const void *key, size_t key_bytes,
                    struct zmqnet_record *record)
{
    if (is_hidden(txn, key, key_bytes))
        return false;
    note_read(txn, (struct zn_bound){key, key_bytes, ZN_BEFORE_KEY},
              (struct zn_bound){key, key_bytes, ZN_AFTER_KEY});
    const struct zn_kv *found = zn_tree_get(txn->tree, key, key_bytes);
    if (found && record)
        *record = show(found);
    return found != NULL;
}

static struct zn_bound lower_bound_of(const struct zmqnet_key_range *range)
{
    return zn_bound_max((struct zn_bound){range->prefix, range->prefix_bytes, ZN_BEFORE_KEY},
                        (struct zn_bound){range->from, range->from_bytes, ZN_BEFORE_KEY});
}

static struct zn_bound upper_bound_of(const struct zmqnet_key_range *range)
{
    const struct zn_bound prefix = {range->prefix, range->prefix_bytes, ZN_AFTER_PREFIX};
    const struct zn_bound to = {range->to, range->to_bytes, ZN_BEFORE_KEY};
    return range->to ? zn_bound_min(prefix, to) : prefix;
}

/* A step depends only on the keys up to the one that it finds. */
static const struct zn_kv *step_up(zmqnet_txn *txn, struct zn_bound lower, struct zn_bound upper)
{
    const struct zn_kv *found = zn_tree_first_after(txn->tree, lower);
    if (found && zn_bound_compare(zn_kv_bound(found, ZN_AT_KEY), upper) > 0)
        found = NULL;
    note_read(txn, lower, found ? zn_kv_bound(found, ZN_AFTER_KEY) : upper);
    return found;
}

static const struct zn_kv *step_down(zmqnet_txn *txn, struct zn_bound lower, struct zn_bound upper)
{
    const struct zn_kv *found = zn_tree_last_before(txn->tree, upper);
    if (found && zn_bound_compare(zn_kv_bound(found, ZN_AT_KEY), lower) < 0)
        found = NULL;
    note_read(txn, found ? zn_kv_bound(found, ZN_BEFORE_KEY) : lower, upper);
    return found;
}

bool zmqnet_txn_next(zmqnet_txn *txn, const struct zmqnet_key_range *range,
                     struct zmqnet_record *record)
{
    if (is_cancelled(txn))
        return false;
    struct zn_bound lower = lower_bound_of(range);
    struct zn_bound upper = upper_bound_of(range);
    if (record->key && range->reverse)
        upper =
            zn_bound_min(upper, (struct zn_bound){record->key, record->key_bytes, ZN_BEFORE_KEY});
    else if (record->key)
        lower =
            zn_bound_max(lower, (struct zn_bound){record->key, record->key_bytes, ZN_AFTER_KEY});
    const struct zn_kv *found =
        range->reverse ? step_down(txn, lower, upper) : step_up(txn, lower, upper);
    if (found && is_hidden(txn, found->data, found->key_bytes))
        found = range->reverse ? step_down(txn, lower, before_reserved)
                               : step_up(txn, after_reserved, upper);
    if (found)
        *record = show(found);
    if (found && txn->draft)
        count(&txn->draft->visited_n);
    return found != NULL;
}

uint64_t zmqnet_txn_count(zmqnet_txn *txn, const struct zmqnet_key_range *range)
{
    const struct zn_bound lower = lower_bound_of(range);
    const struct zn_bound upper = upper_bound_of(range);
    note_read(txn, lower, upper);
    uint64_t n = zn_tree_summarize(txn->tree, lower, upper).n;
    if (txn->hides_reserved && zn_bound_compare(upper, before_reserved) > 0)
        n -= zn_tree_summarize(txn->tree, zn_bound_max(lower, before_reserved),
                               zn_bound_min(upper, after_reserved))
                 .n;
    return n;
}

/* ---- failures ---- */

int zn_txn_fail(zmqnet_txn *txn, int error, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(txn->problem, sizeof txn->problem, format, args);
    va_end(args);
    txn->error = error;
    return error;
}

int zn_txn_fail_for_memory(zmqnet_txn *txn)
{
    return zn_txn_fail(txn, ZMQNET_ENOMEM, "the leader ran out of memory during the transaction");
}

int zn_txn_fail_for_local_reply(zmqnet_txn *txn)
{
    return zn_txn_fail(txn, ZMQNET_EABORTED,
                       "the reply of `execute` points to a local variable, which no longer exists. "
                       "Set the reply with zmqnet_raft_copy_reply()");
}

static int fail_for_space(zmqnet_txn *txn)
{
    ZN_SOMETIMES(true, "a transaction is refused because the record store is full");
    uint64_t other_bytes = zn_quota_other_bytes(txn->share);
    return zn_txn_fail(txn, ZMQNET_ENOSPACE,
                       "the record store would grow from %" PRIu64 " to %" PRIu64
                       " bytes, but its limit is %" PRIu64
                       " bytes. Delete records, or raise the option `records_bytes_max` "
                       "(`recordsBytesMax` in Node.js)",
                       other_bytes + txn->begin_bytes, other_bytes + txn->tree->bytes,
                       txn->share->quota->bytes_max);
}

uint64_t zn_txn_excess_bytes(const struct zmqnet_txn *txn)
{
    if (txn->draft)
        return 0;
    uint64_t bytes = zn_quota_other_bytes(txn->share) + txn->tree->bytes;
    uint64_t bytes_max = txn->share->quota->bytes_max;
    return bytes > bytes_max ? bytes - bytes_max : 0;
}

/* ---- writing ---- */

static int check_write(zmqnet_txn *txn, const void *key, size_t key_bytes, size_t value_bytes)
{
    if (!txn->may_write)
        return ZMQNET_ESTATE;
    if (txn->error != 0 || is_cancelled(txn))
        return txn->error;
    if (is_hidden(txn, key, key_bytes))
        return zn_txn_fail(txn, ZMQNET_EINVAL,
                           "keys that begin with \"\\xffzmqnet\" are reserved for timers, tasks "
                           "and idempotency keys. Use another key");
    if (txn->lacks_core && zn_is_version_key(key, key_bytes))
        return zn_txn_fail(txn, ZMQNET_EINVAL,
                           "the key \"\\xffzmqnetr\" is reserved for the version of the data. Use "
                           "another key");
    if (key_bytes > ZMQNET_RECORD_KEY_MAX)
        return zn_txn_fail(txn, ZMQNET_ETOOBIG,
                           "a key is %zu bytes, but the limit is %u bytes. Use a shorter key",
                           key_bytes, ZMQNET_RECORD_KEY_MAX);
    if (value_bytes > ZMQNET_RECORD_VALUE_MAX)
        return zn_txn_fail(
            txn, ZMQNET_ETOOBIG,
            "a value is %zu bytes, but the limit is %u bytes. Split it into several records",
            value_bytes, ZMQNET_RECORD_VALUE_MAX);
    if (txn->writes.n + ZN_WRITE_HEADER_BYTES + key_bytes + value_bytes > ZMQNET_TXN_MAX)
        return zn_txn_fail(
            txn, ZMQNET_ETOOBIG,
            "the transaction writes more than %u MiB. Split it into several transactions",
            ZMQNET_TXN_MAX >> 20);
    return 0;
}

static bool reserve_undo(zmqnet_txn *txn)
{
    if (txn->undo_n < txn->undo_max)
        return true;
    size_t max = 2 * txn->undo_max + ZN_ARRAY_FIRST_N;
    if (!ZN_ARRAY_RESIZE(txn->undo, txn->undo_max, max))
        return false;
    txn->undo_max = max;
    return true;
}

/* Sets *old as zn_tree_put() does, and *added to the new record. Returns false if memory is
 * short. */
static bool change_tree(struct zn_tree *tree, const struct zn_write *write, struct zn_kv **added,
                        struct zn_kv **old)
{
    if (write->is_delete)
        return zn_tree_delete(tree, write->key, write->key_bytes, old);
    *added = zn_kv_new(write->key, write->key_bytes, write->value, write->value_bytes);
    if (*added && zn_tree_put(tree, *added, old))
        return true;
    zn_kv_drop(added);
    return false;
}

/* In a draft, the undo log only keeps the replaced records alive. A record with further references
 * belongs to the original tree, which outlives the draft. */
static int write_to_draft(zmqnet_txn *txn, const struct zn_write *write)
{
    struct zn_kv *added = NULL;
    struct zn_kv *old = NULL;
    if (!write->is_delete && txn->tree->bytes > txn->draft->bytes_max)
        return zn_txn_fail(txn, ZMQNET_ENOSPACE,
                           "the records have grown to %" PRIu64 " bytes, which is far more than "
                           "their limit. Delete records, or raise the limit",
                           txn->tree->bytes);
    if (!reserve_undo(txn) || !change_tree(txn->tree, write, &added, &old))
        return zn_txn_fail_for_memory(txn);
    if (old && atomic_load(&old->refs) == 1)
        txn->undo[txn->undo_n++] = (struct zn_undo){.record = old};
    else
        zn_kv_drop(&old);
    count(&txn->draft->touches_n);
    count(&txn->draft->written_n);
    return 0;
}

/* Encodes the write first, because nothing can fail once the tree has changed. */
static int make_write(zmqnet_txn *txn, const struct zn_write *write)
{
    if (txn->draft)
        return write_to_draft(txn, write);
    size_t writes_bytes = txn->writes.n;
    uint8_t *to = reserve_undo(txn) ? zn_bytes_add(&txn->writes, zn_write_bytes(write)) : NULL;
    if (!to)
        return zn_txn_fail_for_memory(txn);
    zn_write_encode(write, to);

    struct zn_kv *added = NULL;
    struct zn_kv *old = NULL;
    bool is_done = change_tree(txn->tree, write, &added, &old);
    if (is_done && (old || added)) {
        txn->undo[txn->undo_n++] = (struct zn_undo){old ? old : added, ++txn->writes_n,
                                                    (uint32_t)writes_bytes, .was_added = !old};
        return 0;
    }
    txn->writes.n = writes_bytes;
    return is_done ? 0 : zn_txn_fail_for_memory(txn);
}

int zmqnet_txn_put(zmqnet_txn *txn, const void *key, size_t key_bytes, const void *value,
                   size_t value_bytes)
{
    int rc = check_write(txn, key, key_bytes, value_bytes);
    if (rc != 0)
        return rc;
    /* The size limit is judged at the end, because the transaction may yet delete something. This
     * check only keeps a runaway transaction from using up the leader's memory. */
    uint64_t bytes = txn->tree->bytes;
    if (!txn->ignores_limit && bytes > txn->begin_bytes &&
        bytes - txn->begin_bytes > txn->share->quota->bytes_max)
        return fail_for_space(txn);
    return make_write(txn, &(struct zn_write){key, value, (uint32_t)value_bytes,
                                              (uint16_t)key_bytes, .is_delete = false});
}

int zmqnet_txn_delete(zmqnet_txn *txn, const void *key, size_t key_bytes)
{
    int rc = check_write(txn, key, key_bytes, 0);
    if (rc != 0)
        return rc;
    return make_write(
        txn, &(struct zn_write){.key = key, .key_bytes = (uint16_t)key_bytes, .is_delete = true});
}

void zmqnet_txn_commit_on_refusal(zmqnet_txn *txn) { txn->commits_on_refusal = true; }

/* ---- taking writes back ---- */

static bool take_back(struct zn_tree *tree, const struct zn_undo *undo)
{
    struct zn_kv *record = undo->record;
    struct zn_kv *written = NULL;
    bool is_done = undo->was_added ? zn_tree_delete(tree, record->data, record->key_bytes, &written)
                                   : zn_tree_put(tree, record, &written);
    zn_kv_drop(&written);
    return is_done;
}

/* Shortens the undo log to n elements. After a failure, it only drops their references. */
static void undo_to(zmqnet_txn *txn, size_t n)
{
    while (txn->undo_n > n) {
        struct zn_undo *undo = &txn->undo[--txn->undo_n];
        txn->is_damaged = txn->is_damaged || !take_back(txn->tree, undo);
        if (txn->is_damaged && !undo->was_added)
            zn_kv_drop(&undo->record);
    }
}

/* The number of this transaction's last write among the first n elements of the undo log; or 0. */
static uint64_t last_number(const zmqnet_txn *txn, size_t n)
{
    return n > txn->first_undo ? txn->undo[n - 1].number : 0;
}

/* A savepoint contains the number of the last write. Its lowest bit says whether a write has failed
 * since then, because a rollback to such a savepoint must not clear that failure. */
uint64_t zmqnet_txn_savepoint(const zmqnet_txn *txn)
{
    return 2 * last_number(txn, txn->undo_n) + (txn->error != 0);
}

int zmqnet_txn_rollback(zmqnet_txn *txn, uint64_t savepoint)
{
    if (!txn->may_write)
        return ZMQNET_ESTATE;
    if (txn->draft)
        return zn_txn_fail(txn, ZMQNET_ESTATE, "a migration cannot roll back to a savepoint");
    size_t n = txn->undo_n;
    while (last_number(txn, n) > savepoint / 2)
        n--;
    if (last_number(txn, n) != savepoint / 2)
        return zn_txn_fail(txn, ZMQNET_EINVAL,
                           "the transaction rolled back to a savepoint that is no longer valid");
    if (n < txn->undo_n)
        txn->writes.n = txn->undo[n].writes_bytes;
    undo_to(txn, n);
    if (savepoint % 2 == 0)
        txn->error = 0;
    return txn->is_damaged ? zn_txn_fail_for_memory(txn) : 0;
}

bool zn_txn_undo_all(struct zmqnet_txn *txn)
{
    undo_to(txn, 0);
    txn->first_undo = 0;
    return !txn->is_damaged;
}

void zn_txn_shrink(struct zmqnet_txn *txn)
{
    assert(txn->undo_n == 0);
    free(txn->undo);
    txn->undo = NULL;
    txn->undo_max = 0;
    zn_bytes_free(&txn->writes);
}

/* ---- the beginning and the end ---- */

void zn_txn_begin(struct zmqnet_txn *txn, struct zn_quota_share *share)
{
    assert(!txn->may_write);
    if (!txn->commits)
        undo_to(txn, txn->first_undo);
    txn->first_undo = txn->undo_n;
    txn->commits = false;
    txn->may_write = true;
    txn->commits_on_refusal = false;
    txn->ignores_limit = false;
    txn->resets_time = false;
    txn->writes_n = 0;
    txn->writes.n = 0;
    txn->begin_bytes = txn->tree->bytes;
    txn->share = share;
    txn->error = 0;
}

void zn_txn_begin_draft(struct zmqnet_txn *txn, struct zn_tree *clone, struct zn_draft *draft)
{
    txn->tree = clone;
    txn->draft = draft;
    txn->may_write = txn->ignores_limit = true;
}

void zn_txn_release_replaced(struct zmqnet_txn *txn)
{
    while (txn->draft && txn->undo_n > 0)
        zn_kv_drop(&txn->undo[--txn->undo_n].record);
}

void zn_txn_publish(struct zmqnet_txn *txn, struct zn_tree_diff **diff)
{
    assert(txn->may_write && txn->writes.n == 0 && txn->error == 0 && !txn->publication);
    txn->publication = *diff;
    *diff = NULL;
}

/* Returns false if the transaction would grow the store beyond its limit. */
static bool claim_space(zmqnet_txn *txn)
{
    if (txn->tree->bytes > txn->begin_bytes && !txn->ignores_limit)
        return zn_quota_try_growth(txn->share, txn->tree->bytes);
    const struct zn_tree *result = txn->publication ? &txn->publication->to : txn->tree;
    zn_quota_set_executed(txn->share, result->bytes);
    return true;
}

static struct zn_effects effects_of_failure(const zmqnet_txn *txn)
{
    return (struct zn_effects){
        .flags = ZN_EFFECTS_FIRST | ZN_EFFECTS_LAST,
        .outcome = {txn->error == ZMQNET_ENOSPACE ? ZMQNET_ENOSPACE : ZMQNET_EABORTED, txn->problem,
                    (uint32_t)strlen(txn->problem)},
    };
}

/* Writes that do not commit are taken back later, because the reply may point into one of them. */
struct zn_effects zn_txn_end(struct zmqnet_txn *txn, int code, const void *reply,
                             size_t reply_bytes)
{
    assert(txn->may_write);
    txn->may_write = false;
    bool wants_commit = code == 0 || (code > 0 && txn->commits_on_refusal);
    if (code > 0 && !wants_commit) /* the program has refused, perhaps because a write has failed */
        txn->error = 0;
    if (txn->error == 0 && code < 0 && reply_bytes == 0)
        zn_txn_fail(txn, ZMQNET_EABORTED, "`execute` returned the error %d", code);
    if (txn->error == 0 && reply_bytes > ZMQNET_ENTRY_MAX)
        zn_txn_fail(
            txn, ZMQNET_ETOOBIG,
            "the reply is %zu bytes, but the limit is %u bytes. Return less data from each call",
            reply_bytes, ZMQNET_ENTRY_MAX);
    if (txn->error == 0 && wants_commit && !claim_space(txn))
        fail_for_space(txn);
    if (txn->error != 0)
        return effects_of_failure(txn);

    struct zn_effects effects = {
        .flags = ZN_EFFECTS_FIRST | ZN_EFFECTS_LAST,
        .outcome = {code < 0 ? ZMQNET_EABORTED : code, reply, (uint32_t)reply_bytes},
    };
    txn->commits = wants_commit;
    if (txn->commits && txn->resets_time) {
        assert(txn->writes.n == 0 && txn->clock_us != 0);
        effects.flags |= ZN_EFFECTS_RESETS_TIME;
    }
    if (txn->commits && txn->writes.n > 0)
        effects.writes = (struct zn_reader){txn->writes.data, txn->writes.data + txn->writes.n};
    return effects;
}

struct zn_effects zn_txn_abort_for_memory(struct zmqnet_txn *txn)
{
    assert(!txn->may_write);
    txn->commits = false;
    zn_bytes_free(&txn->writes);
    undo_to(txn, txn->first_undo);
    zn_quota_set_executed(txn->share, txn->begin_bytes);
    zn_txn_fail_for_memory(txn);
    return effects_of_failure(txn);
}
