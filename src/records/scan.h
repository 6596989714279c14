/* SPDX-License-Identifier: MIT */
/*
 * Reads a saved record store in the order of its keys, without loading it.
 *
 * A backup that was taken without a leader ends with entries that its saved state does not include.
 * Only the writes of those entries are kept in memory, and they are merged with the saved records.
 *
 * The functions return the codes of zn_records_load(), unless their comments say otherwise.
 */
#ifndef ZN_RECORDS_SCAN_H
#define ZN_RECORDS_SCAN_H

#include "records/records.h"

struct zn_scan {
    FILE *from;
    /* For each byte, the offset of the first saved record whose key starts with that byte or with a
     * higher byte. The last element is the offset at which the published records end. */
    uint64_t starts[UINT8_MAX + 2];

    /* The writes of the applied entries. The first byte of each value is 1 for a delete, and 0 for
     * a put. The value of a put follows that byte. */
    struct zn_tree changes;
    struct zn_tree staged; /* `changes`, plus the writes of an unfinished large transaction */
    enum zn_staging {
        ZN_STAGING_NONE,
        ZN_STAGING_SAVED, /* the staged writes are in the stream, and have not been read */
        ZN_STAGING_LOADED,
    } staging;

    /* The cursor. */
    uint64_t at, end;       /* the offsets of the saved records that have not been read */
    struct zn_bytes buffer; /* contains `saved` */
    struct zn_write saved;  /* has been read, but not returned. Its key is NULL if there is none */
    const struct zn_kv *change; /* the next change, or NULL */
    uint8_t last_byte;
};

/* Reads and verifies the whole image, which starts at the offset 0 of a seekable stream. The stream
 * must outlive the scan. Call zn_scan_close() even after an error. */
int zn_scan_open(struct zn_scan *scan, FILE *from);
/* Does nothing if the scan is all zero. */
void zn_scan_close(struct zn_scan *scan);

/* Like zn_records_apply(). Call zn_scan_seek() afterwards. */
int zn_scan_apply(struct zn_scan *scan, const struct zn_effects *effects);

/* Selects the records whose key starts with a byte from `first` to `last`. The empty key is treated
 * as if it started with 0. */
int zn_scan_seek(struct zn_scan *scan, uint8_t first, uint8_t last);
/* Returns 1 and sets *record to the next selected record, which is valid until the next call.
 * Returns 0 at the end. */
int zn_scan_next(struct zn_scan *scan, struct zmqnet_record *record);

#endif
