/* SPDX-License-Identifier: MIT */
/* The names in a data directory that are ours. Storage touches no file of another name. */
#ifndef ZN_STORAGE_NAMES_H
#define ZN_STORAGE_NAMES_H

#include "storage/fault.h"

#define ZN_MANIFEST_NAME "owner"
#define ZN_LOCK_NAME "lock"
/* Unfinished files. The first one is made before the directory is known to be ours. */
#define ZN_NEW_MANIFEST_NAME "owner.zmqnet-new"
#define ZN_NEW_SEGMENT_NAME "log.new"
#define ZN_NEW_SNAPSHOT_NAME "snapshot.new"
#define ZN_INCOMING_NAME "incoming.new"

#define ZN_DATAFILE_NAME_MAX 64

enum zn_datafile_kind {
    ZN_DATAFILE_MANIFEST,
    ZN_DATAFILE_SNAPSHOT, /* snapshot-INDEX */
    ZN_DATAFILE_SEGMENT,  /* log-NUMBER */
    ZN_DATAFILE_UNFINISHED,
    ZN_DATAFILE_QUARANTINED, /* quarantine-LOSS-NAME, of a snapshot or a segment */
};

struct zn_datafile {
    enum zn_datafile_kind kind;
    uint64_t number; /* the first one in the name; else 0 */
    char name[ZN_DATAFILE_NAME_MAX];
};

struct zn_datafile zn_datafile_segment(uint64_t number);
struct zn_datafile zn_datafile_snapshot(uint64_t index);
struct zn_datafile zn_datafile_quarantined(const struct zn_datafile *file, uint64_t loss);
/* False: the name is not ours, or is that of the lock. */
bool zn_datafile_parse(const char *name, struct zn_datafile *file);

/* Our files in a directory, by kind and then by number. */
struct zn_listing {
    struct zn_datafile *files;
    size_t n, max;
    bool is_incomplete; /* out of memory */
};

/* After an error the listing is empty. */
int zn_listing_read(struct zn_listing *listing, int dir, struct zn_fault *fault);
void zn_listing_free(struct zn_listing *listing);

#endif
