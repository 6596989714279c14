/* SPDX-License-Identifier: MIT */
/*
 * The transactions of zmqnet_txn.h.
 *
 * A transaction writes into the tree itself, and keeps an undo log. So reading its own writes, or
 * those of earlier transactions in its round, costs nothing extra. The writes are also encoded as
 * they are made (effects.h). When the round ends, zn_txn_undo_all() rolls back the writes of all
 * its transactions, and the tree changes permanently only when their entries are applied. Nobody
 * else can see the tree in between, because a round has the state to itself, and a snapshot has a
 * clone.
 *
 *     zn_txn_begin()  the callback  zn_txn_end()  zn_txn_begin()  ...  zn_txn_undo_all()
 *
 * A separate overlay would need no undo log. But it would have to keep a tombstone for each deleted
 * record, and a scan would have to skip them. For a queue, from which each request takes the first
 * record, that makes the cost of a round quadratic.
 */
#ifndef ZN_RECORDS_TXN_H
#define ZN_RECORDS_TXN_H

#include <string.h>

#include "records/diff.h"
#include "records/effects.h"
#include "records/quota.h"
#include "records/read_set.h"
#include "zmqnet_txn.h"

/* The keys that the service core uses in a service written in C. */
#define ZN_RESERVED_PREFIX "\xffzmqnet"
#define ZN_RESERVED_PREFIX_BYTES (sizeof ZN_RESERVED_PREFIX - 1)
/* The core's revision (service/core/manifest.h), which begins with the version of the data and a
 * space. A release that does not use the core has the version 1, and must also respect that
 * record. */
#define ZN_VERSION_KEY ZN_RESERVED_PREFIX "r"

static inline bool zn_is_version_key(const void *key, size_t key_bytes)
{
    return key_bytes == sizeof ZN_VERSION_KEY - 1 && memcmp(key, ZN_VERSION_KEY, key_bytes) == 0;
}

struct zn_core;

/* A draft is a transaction on a private clone of the tree, for a migration. A failure drops the
 * whole clone, so a draft has no undo log, and does not encode its writes. Another thread may read
 * the counters, and may set `is_cancelled`. Writes then fail, and scans end. */
struct zn_draft {
    uint64_t bytes_max; /* of the clone, to stop a runaway migration */
    atomic_bool is_cancelled;
    atomic_ullong touches_n; /* all reads and writes */
    atomic_ullong visited_n, written_n;
};

/* The handle through which a callback reads and writes records. A struct in which only `tree` is
 * set is a valid read-only transaction. */
struct zmqnet_txn {
    struct zn_tree *tree;
    struct zn_read_set *reads; /* collects the ranges that are read; may be NULL */
    /* The service core, while it runs a call in this transaction. Otherwise NULL. */
    struct zn_core *core;
    /* Keys with ZN_RESERVED_PREFIX can be neither read nor written. */
    bool hides_reserved;
    bool lacks_core;   /* so ZN_VERSION_KEY cannot be written */
    uint64_t clock_us; /* the time to which `resets_time` sets the log, or 0 if it is unknown */

    struct zn_draft *draft; /* NULL unless the transaction is a draft */
    /* If set, this difference takes the place of the transaction's writes. Whoever ends the
     * transaction must take it. */
    struct zn_tree_diff *publication;

    /* The undo log of all transactions since the last zn_txn_undo_all(). */
    struct zn_undo *undo;
    size_t undo_n, undo_max;
    bool is_damaged; /* a rollback has failed, so the tree must not be used any more */

    /* The state of the current transaction. */
    bool may_write;
    bool commits_on_refusal;
    bool ignores_limit; /* the transaction may grow the store beyond its size limit */
    bool resets_time;   /* as ZN_EFFECTS_RESETS_TIME; the transaction must not write */
    /* The transaction has committed, and its writes stay in the tree for the rest of the round. */
    bool commits;
    /* The position in `undo` at which the writes of the current transaction start. */
    size_t first_undo;
    /* The number of writes that the current transaction has made. A savepoint refers to a write by
     * its number, so a rollback does not lower this counter, and no number is used twice. */
    uint64_t writes_n;
    struct zn_bytes writes;
    uint64_t begin_bytes; /* the size of the tree when the transaction began */
    struct zn_quota_share *share;
    int error;         /* the error of a failed write, or 0 */
    char problem[256]; /* the text that tells the caller why the transaction was aborted */
};

/* Begins a transaction that may write. */
void zn_txn_begin(struct zmqnet_txn *txn, struct zn_quota_share *share);

/* Begins a draft. `txn` must be zeroed. End it with zn_txn_release_replaced() and
 * zn_txn_shrink(). */
void zn_txn_begin_draft(struct zmqnet_txn *txn, struct zn_tree *clone, struct zn_draft *draft);
/* A draft keeps the records that it replaces or deletes, because its callback may still point into
 * them. This function frees them. It does nothing for other transactions. */
void zn_txn_release_replaced(struct zmqnet_txn *txn);
/* Makes a transaction without writes publish a difference from the present records. Takes *diff,
 * and sets it to NULL. The transaction must then commit. */
void zn_txn_publish(struct zmqnet_txn *txn, struct zn_tree_diff **diff);

/* Fails the transaction as a failed write does, with an explanation for the caller. Returns
 * `error`. */
int zn_txn_fail(struct zmqnet_txn *txn, int error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int zn_txn_fail_for_memory(struct zmqnet_txn *txn);
/* Returns by how much the store exceeds its size limit, with the writes so far. */
uint64_t zn_txn_excess_bytes(const struct zmqnet_txn *txn);

/* Ends the transaction, and decides its outcome from what the callback has returned. `code` is at
 * most ZMQNET_CODE_MAX. The returned effects are a whole transaction, without writes if it does not
 * commit. They point into the transaction and to the reply, and are valid until the next function
 * of this header is called. */
struct zn_effects zn_txn_end(struct zmqnet_txn *txn, int code, const void *reply,
                             size_t reply_bytes);

/* Fails a transaction whose reply points into the stack of `execute`. Returns the error. */
int zn_txn_fail_for_local_reply(struct zmqnet_txn *txn);

/* Aborts a transaction that zn_txn_end() has already ended, and frees its memory. Call it if there
 * is no memory for the transaction's entries. Returns effects that replace the result of
 * zn_txn_end(). */
struct zn_effects zn_txn_abort_for_memory(struct zmqnet_txn *txn);

/* Rolls back the writes of all transactions. Returns false if this or any earlier rollback ran out
 * of memory. In that case the tree contains wrong records. */
bool zn_txn_undo_all(struct zmqnet_txn *txn);
/* Frees the buffers. Call it after zn_txn_undo_all(). The struct may be used again. */
void zn_txn_shrink(struct zmqnet_txn *txn);

#endif
