/* SPDX-License-Identifier: MIT */
/*
 * The record store: the state of a transactional log. The library applies entries to it, saves it,
 * loads it and computes its digest, without calling the program. This layer is pure.
 *
 * The writes of a large transaction arrive in several entries. They go into a clone of the tree,
 * which replaces the tree with the last entry. So nobody sees a part of them, and the last entry
 * takes no longer than the others. A snapshot has the tree and the writes of the staged entries,
 * and loading it stages them again.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   records.c   applies entries; saves and loads snapshots
 *   txn.c       the functions of zmqnet_txn.h: reads, writes and the undo log
 *   quota.c     the size limit
 *   read_set.c  what a blocking query has read
 *   effects.c   the encoding of writes and entries
 *   tree.c      the copy-on-write B+ tree
 */
#ifndef ZN_RECORDS_RECORDS_H
#define ZN_RECORDS_RECORDS_H

#include <stdio.h>

#include "records/txn.h"

/* What a snapshot contains. All zero is empty. */
struct zn_records_image {
    struct zn_tree published;
    struct zn_tree staged_entries; /* their writes, with their numbers as keys */
};

/* One thread at a time may use it. It must not move. */
struct zn_records {
    struct zn_records_image now;
    struct zn_tree staged;  /* the published records plus the staged writes; or empty */
    struct zmqnet_txn view; /* reads the published records */
    size_t entry_bytes_max; /* for zn_effects_take_entry() */
    struct zn_quota_share share;
};

/* `records` must be zeroed. The quota must outlive it. */
void zn_records_open(struct zn_records *records, struct zn_records_quota *quota,
                     size_t entry_bytes_max);
/* Leaves an empty store. Does nothing to a store that was never opened. */
void zn_records_clear(struct zn_records *records);

/* Applies an entry other than a retry. Returns 0, or:
 *   ZMQNET_EPROTO  it continues a transaction that has not begun; the store is unchanged
 *   ZMQNET_ENOMEM  the store must not be used any more */
int zn_records_apply(struct zn_records *records, const struct zn_effects *effects);
/* For the first entry of a term. Its leader will not complete a transaction of an earlier term, so
 * this discards the staged writes, and releases the space that such transactions have claimed. */
void zn_records_begin_term(struct zn_records *records);

/* Equal records have equal digests, in whatever order they were written. */
static inline uint64_t zn_records_digest(const struct zn_records *records)
{
    return records->now.published.summary.hash;
}

/* ---- snapshots ---- */

/* Takes constant time, and cannot fail. Another thread may save and free the image. */
struct zn_records_image zn_records_capture(const struct zn_records *records);
void zn_records_image_free(struct zn_records_image *image);
/* Returns 0, ZMQNET_ESYSTEM (the stream has failed), or ZMQNET_EDIVERGED (a record has changed in
 * memory, and must not replace its intact copy on disk). */
int zn_records_save(const struct zn_records_image *image, FILE *to);
/* Replaces everything. Returns 0, ZMQNET_ENOMEM, or ZMQNET_EINVAL (the stream has failed, or has
 * other bytes than zn_records_save() writes). After an error the store is empty. */
int zn_records_load(struct zn_records *records, FILE *from);

#endif
