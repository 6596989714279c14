/* SPDX-License-Identifier: MIT */
/*
 * Transactions on the record store of a service, which is a program that sets `execute` in
 * zmqnet_raft.h. Hand-written state machines do not use this header.
 *
 * The store is an ordered map from keys to values, which the library keeps in memory at every
 * replica. Keys and values are arbitrary bytes. Keys are sorted as by memcmp(), and a key comes
 * before all longer keys that begin with it.
 *
 * A program never creates a transaction. It receives one in these ways:
 *
 *     in `execute`                  read and write
 *     in `query`, as query->txn     read only
 *     from zmqnet_raft_txn()        read only
 *
 * Threads. A transaction may be used only by the callback that received it, and only until that
 * callback returns. The callback may lend the transaction to one other thread, provided that it
 * waits for that thread. No function in this header blocks. Unless its comment says otherwise, a
 * function takes O(log n) steps in a store of n records.
 *
 * Memory. The functions copy the keys and values that they are given. The keys and values that they
 * return belong to the store, are not aligned, and must not be changed. They stay valid until the
 * callback returns, even if the record is replaced or deleted in the meantime, and they may serve
 * as the callback's reply. The only exception is that zmqnet_txn_rollback() frees the records whose
 * writes it undoes.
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
/* The number of bytes that one transaction may write. Each put or delete counts as its key plus its
 * value plus 6 bytes, even if the transaction has written the same key before. */
#define ZMQNET_TXN_MAX (512u << 20)

/* A key and its value. */
struct zmqnet_record {
    const void *key; /* never NULL in a record that the library returns */
    size_t key_bytes;
    const void *value; /* likewise */
    size_t value_bytes;
};

/* Selects the keys that meet all of the following conditions. A zeroed struct selects every key. */
struct zmqnet_key_range {
    const void *prefix; /* the key begins with these bytes */
    size_t prefix_bytes;
    const void *from; /* the inclusive lower bound */
    size_t from_bytes;
    const void *to; /* the exclusive upper bound, or NULL for none */
    size_t to_bytes;
    bool reverse; /* zmqnet_txn_next() begins with the highest key */
};

/* ---- reading -------------------------------------------------------------------------------- */

/* Look up a key. A transaction sees its own writes.
 * record     receives the record if the key exists. May be NULL.
 * Returns whether the key exists. */
ZMQNET_API bool zmqnet_txn_get(zmqnet_txn *txn, const void *key, size_t key_bytes,
                               struct zmqnet_record *record);

/* Get the next record of a range scan. A complete scan looks like this:
 *
 *     struct zmqnet_record record = {0};
 *     while (zmqnet_txn_next(txn, &range, &record))
 *         ...
 *
 * If record->key is NULL, *record receives the first record of the range. Otherwise it receives the
 * record of the range with the next higher key, or with the next lower key if range->reverse is
 * set. Because the given key need not exist, a scan may put and delete records as it goes, and can
 * resume from a key that a client supplies.
 * Returns false, and leaves *record unchanged, if there is no such record. */
ZMQNET_API bool zmqnet_txn_next(zmqnet_txn *txn, const struct zmqnet_key_range *range,
                                struct zmqnet_record *record);

/* Count the records in a range, without visiting them. */
ZMQNET_API uint64_t zmqnet_txn_count(zmqnet_txn *txn, const struct zmqnet_key_range *range);

/* ---- writing -------------------------------------------------------------------------------- */

/* Add a record, or replace its value.
 * Returns 0, or:
 * ZMQNET_ETOOBIG   the key, the value or the transaction exceeds its limit
 * ZMQNET_ENOSPACE  the earlier writes of this transaction alone exceed the size limit of the store.
 *                  Apart from this case, the limit is checked only when `execute` returns
 * ZMQNET_EINVAL    the key is "\xffzmqnetr", or is reserved by the service core (zmqnet_service.h)
 * ZMQNET_ENOMEM    the leader is out of memory
 * ZMQNET_ESTATE    the transaction is read-only
 * The transaction remembers a failed write, so `execute` need not check each result. All later
 * writes fail in the same way, and the transaction cannot commit. If `execute` then returns 0 or
 * the write's error, nothing is changed, and the caller gets ZMQNET_ENOSPACE or ZMQNET_EABORTED
 * with an explanation. To continue after a failed write, roll back to a savepoint from before that
 * write. */
ZMQNET_API int zmqnet_txn_put(zmqnet_txn *txn, const void *key, size_t key_bytes, const void *value,
                              size_t value_bytes);

/* Delete a record. It is not an error if the key does not exist.
 * Returns the same values as zmqnet_txn_put(), but ZMQNET_ENOSPACE only if an earlier write has
 * failed with that error. */
ZMQNET_API int zmqnet_txn_delete(zmqnet_txn *txn, const void *key, size_t key_bytes);

/* Create a savepoint, which marks the writes that the transaction has made so far. A savepoint uses
 * no memory and need not be released.
 * Returns the savepoint, for zmqnet_txn_rollback(). */
ZMQNET_API uint64_t zmqnet_txn_savepoint(const zmqnet_txn *txn);

/* Undo all writes since a savepoint of this transaction. This takes O(log n) steps for each write.
 * The savepoint stays valid, but all later savepoints become invalid.
 * Returns 0, or:
 * ZMQNET_EINVAL  the savepoint is invalid. This counts as a failed write
 * ZMQNET_ESTATE  the transaction is read-only
 * ZMQNET_ENOMEM  memory ran out. The log stops at this replica when `execute` returns */
ZMQNET_API int zmqnet_txn_rollback(zmqnet_txn *txn, uint64_t savepoint);

/* Commit the writes even if `execute` refuses the request with a positive code. For example, a
 * service can roll back the work of a request, record the refusal under the request's idempotency
 * key, and then refuse the request. Does nothing if the transaction is read-only. */
ZMQNET_API void zmqnet_txn_commit_on_refusal(zmqnet_txn *txn);

#ifdef __cplusplus
}
#endif
#endif
