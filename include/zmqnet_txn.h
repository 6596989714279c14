/* SPDX-License-Identifier: MIT */
/*
 * Transactions on the record store of a replicated log. The store is an ordered map from keys to
 * values, which the library keeps in memory at every replica. Keys and values are any bytes. Keys
 * are sorted as by memcmp(), and a key comes before all longer keys that begin with it.
 *
 * A program never creates a transaction. It gets one in these ways (zmqnet_raft.h):
 *
 *     in `execute`                  may read and write
 *     in `query`, as query->txn     may only read
 *     from zmqnet_raft_txn()        may only read
 *
 * Threads. A transaction may be used only by the callback that got it, and only until that callback
 * returns. The callback may lend it to one other thread, if it waits for that thread meanwhile. No
 * function of this header blocks. Unless a function says otherwise, it takes O(log n) steps
 * in a store of n records.
 *
 * Memory. The functions copy the keys and values that they are given. The keys and values that they
 * return belong to the store, are not aligned, and must not be changed. They stay valid until the
 * callback returns, even if the record is replaced or deleted meanwhile, and they may serve as the
 * callback's reply. The only exception is that zmqnet_txn_rollback() frees the records that it
 * takes back.
 */
#ifndef ZMQNET_TXN_H
#define ZMQNET_TXN_H

#include <zmqnet.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct zmqnet_txn zmqnet_txn;

#define ZMQNET_RECORD_KEY_MAX 4096u        /* bytes; a key may be empty */
#define ZMQNET_RECORD_VALUE_MAX (1u << 20) /* bytes; a value may be empty */
/* The bytes that one transaction may write. Each put and each delete counts with its key, its value
 * and 6 further bytes, even if the transaction has written the same key before. */
#define ZMQNET_TXN_MAX (512u << 20)

/* Never grows. */
struct zmqnet_record {
    const void *key; /* never NULL in a record that the library returns */
    size_t key_bytes;
    const void *value; /* likewise */
    size_t value_bytes;
};

/* The keys that meet all of these conditions. All zero selects every key. Never grows. */
struct zmqnet_key_range {
    const void *prefix; /* the keys begin with these bytes */
    size_t prefix_bytes;
    const void *from; /* the keys are this one or higher */
    size_t from_bytes;
    const void *to; /* the keys are lower than this one; NULL: there is no upper bound */
    size_t to_bytes;
    bool reverse; /* zmqnet_txn_next() begins with the highest key */
};

/* ---- reading -------------------------------------------------------------------------------- */

/* Look up a key. A transaction sees its own writes.
 * record     set if the key exists; may be NULL.
 * Returns whether the key exists. */
ZMQNET_API bool zmqnet_txn_get(zmqnet_txn *txn, const void *key, size_t key_bytes,
                               struct zmqnet_record *record);

/* Take one step of a range scan:
 *
 *     struct zmqnet_record record = {0};
 *     while (zmqnet_txn_next(txn, &range, &record))
 *         ...
 *
 * record     If record->key is NULL, it is set to the first record of the range. Otherwise it is
 *            set to the nearest record of the range with a higher key, or with a lower key if the
 *            range has `reverse`. The given key need not exist. So a scan may put and delete
 *            records as it goes, and can resume from a client's key.
 * Returns false, and leaves *record unchanged, if there is no such record. */
ZMQNET_API bool zmqnet_txn_next(zmqnet_txn *txn, const struct zmqnet_key_range *range,
                                struct zmqnet_record *record);

/* Returns the number of records in a range, without visiting them. */
ZMQNET_API uint64_t zmqnet_txn_count(zmqnet_txn *txn, const struct zmqnet_key_range *range);

/* ---- writing -------------------------------------------------------------------------------- */

/* Add a record, or replace its value.
 * Returns 0, or:
 *   ZMQNET_ETOOBIG   the key, the value or the transaction is above its limit
 *   ZMQNET_ENOSPACE  the earlier writes of this transaction alone exceed the size limit of the
 *                    store. Apart from that, the limit is checked only when `execute` returns
 *   ZMQNET_ENOMEM    the leader is out of memory
 *   ZMQNET_ESTATE    the transaction may only read
 * A failed write is never overlooked, so `execute` need not check each result. All later writes
 * fail in the same way, and the transaction cannot commit. If `execute` then returns 0 or this
 * error, nothing is changed, and the caller gets ZMQNET_ENOSPACE or ZMQNET_EABORTED with an
 * explanation. To continue after a failed write, roll back to a savepoint from before it. */
ZMQNET_API int zmqnet_txn_put(zmqnet_txn *txn, const void *key, size_t key_bytes, const void *value,
                              size_t value_bytes);

/* Delete a record. It is no error if the key does not exist. Returns as zmqnet_txn_put(), but never
 * ZMQNET_ENOSPACE. */
ZMQNET_API int zmqnet_txn_delete(zmqnet_txn *txn, const void *key, size_t key_bytes);

/* Returns a savepoint, which marks the writes that the transaction has made so far. It needs no
 * memory, and is never released. */
ZMQNET_API uint64_t zmqnet_txn_savepoint(const zmqnet_txn *txn);

/* Take back all writes since a savepoint of this transaction, in O(log n) steps for each write. The
 * savepoint stays valid, and all later ones become invalid.
 * Returns 0, ZMQNET_EINVAL (the savepoint is invalid; this counts as a failed write), ZMQNET_ESTATE
 * (it may only read), or ZMQNET_ENOMEM (the log stops at this replica when `execute` returns). */
ZMQNET_API int zmqnet_txn_rollback(zmqnet_txn *txn, uint64_t savepoint);

/* Commit the writes even if `execute` refuses with a positive code. For example, a program can
 * roll back the work of a request, record under the request's idempotency key that it was refused,
 * and then refuse it. Does nothing if the transaction may only read. */
ZMQNET_API void zmqnet_txn_commit_on_refusal(zmqnet_txn *txn);

#ifdef __cplusplus
}
#endif
#endif
