/* SPDX-License-Identifier: MIT */
/*
 * The record store: the state of a transactional log. The library applies entries to it, saves it,
 * loads it and computes its digest, without calling the program. This layer is pure.
 *
 * The writes of a large transaction arrive in several entries. They go into a clone of the tree,
 * which replaces the tree when the last entry is applied. So nobody sees a partial transaction, and
 * the last entry takes no longer than the others. A snapshot contains the tree and the writes of
 * the staged entries, and loading it stages them again.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   scan.c      reads a saved record store in order, without loading it
 *   records.c   applies entries; saves and loads snapshots
 *   txn.c       the functions of zmqnet_txn.h: reads, writes and the undo log
 *   diff.c      the difference between two trees, as entries
 *   quota.c     the size limit
 *   read_set.c  what a blocking query has read
 *   effects.c   the encoding of writes and entries
 *   tree.c      the copy-on-write B+ tree
 *   key_part.c  how the packages encode the keys of tables, so that they sort in the tree
 */
#ifndef ZN_RECORDS_RECORDS_H
#define ZN_RECORDS_RECORDS_H

#include <stdio.h>

#include "records/txn.h"

/* The part of a record store that a snapshot contains. A zeroed image is empty. */
struct zn_records_image {
    struct zn_tree published;
    /* The writes of the entries that an unfinished large transaction has applied so far. Each
     * record contains the writes of one entry, and its key is the number of that entry. */
    struct zn_tree staged_entries;
};

/* A record store. Only one thread at a time may use it, and the struct must not move in memory. */
struct zn_records {
    struct zn_records_image now;
    /* The published records plus the writes of a large transaction whose last entry has not been
     * applied yet. Empty if there is no such transaction. */
    struct zn_tree staged;
    struct zmqnet_txn view; /* a read-only transaction on the published records */
    /* The size at which a transaction is split into several entries (zn_effects_take_entry()). */
    size_t entry_bytes_max;
    struct zn_quota_share share;
};

/* Initializes a record store. `records` must be zeroed, and the quota must outlive the record
 * store. */
void zn_records_open(struct zn_records *records, struct zn_records_quota *quota,
                     size_t entry_bytes_max);
/* Empties the record store. Does nothing if the record store was never opened. */
void zn_records_clear(struct zn_records *records);

/* Applies an entry other than a retry. Returns 0, or:
 *   ZMQNET_EPROTO  it continues a transaction that has not begun; the store is unchanged
 *   ZMQNET_ENOMEM  the store must not be used any more */
int zn_records_apply(struct zn_records *records, const struct zn_effects *effects);
/* These return whether the records have a later version than 1 (ZN_VERSION_KEY), or would get one
 * from this entry. */
bool zn_records_are_migrated(const struct zn_records *records);
bool zn_records_would_migrate(const struct zn_records *records, const struct zn_effects *effects);
/* Discards the staged writes, and releases the space that unfinished transactions have claimed.
 * Call it for the first entry of a term, because the new leader will not complete a transaction of
 * an earlier term. */
void zn_records_begin_term(struct zn_records *records);

/* Returns the digest of the published records. It does not depend on the order in which they were
 * written. */
static inline uint64_t zn_records_digest(const struct zn_records *records)
{
    return records->now.published.summary.hash;
}

/* ---- snapshots ---- */

/* Returns an image of the record store for a snapshot. Takes constant time, and cannot fail.
 * Another thread may save and free the image. */
struct zn_records_image zn_records_capture(const struct zn_records *records);
void zn_records_image_free(struct zn_records_image *image);
/* Writes the image to a stream. Returns 0, ZMQNET_ESYSTEM (the stream has failed), or
 * ZMQNET_EDIVERGED (a record has changed in memory, and must not replace its intact copy on
 * disk). */
int zn_records_save(const struct zn_records_image *image, FILE *to);
/* Replaces the contents of the record store with a saved image. Returns 0, ZMQNET_ENOMEM, or
 * ZMQNET_EINVAL if the stream has failed or its data is invalid. After an error the record store is
 * empty. */
int zn_records_load(struct zn_records *records, FILE *from);

/* A saved image consists of its two trees. A saved tree consists of its summary, and a put for each
 * record (effects.h). The next two functions read these parts, and return the same codes as
 * zn_records_load(). *record points into `buffer`, whose contents are replaced. */
#define ZN_SAVED_SUMMARY_BYTES 16
int zn_records_read_summary(FILE *from, struct zn_summary *saved);
int zn_records_read_one(FILE *from, uint32_t value_bytes_max, struct zn_bytes *buffer,
                        struct zn_write *record);

#endif
