/* SPDX-License-Identifier: MIT */
/*
 * The names that are ours, in a data directory and in the subdirectory of a log. No name is used in
 * both, so a name tells where its file is. Storage touches no file of another name.
 */
#ifndef ZN_DISK_FILES_NAMES_H
#define ZN_DISK_FILES_NAMES_H

#include "base/limits.h"
#include "disk/files/fault.h"

/* In the data directory. A `.new` is unfinished; the first one is made before the directory is
 * known to be ours. */
#define ZN_MANIFEST_NAME "MANIFEST"
#define ZN_LOCK_NAME "lock"
#define ZN_NEW_MANIFEST_NAME "MANIFEST.zmqnet-new"
#define ZN_NEW_SEGMENT_NAME "wal.new"

/* In a subdirectory. */
#define ZN_METADATA_NAME "METADATA"
#define ZN_NEW_METADATA_NAME "METADATA.new"
#define ZN_NEW_MOVED_NAME "moved.new"
#define ZN_NEW_SNAPSHOT_NAME "snapshot.new"
#define ZN_INCOMING_NAME "incoming.new"

/* In a directory of backups, behind the name of each log's subdirectory. */
#define ZN_BACKUP_SUFFIX ".backup"

#define ZN_DATAFILE_NAME_MAX 80

/* The first six in the order of a scrub. */
enum zn_datafile_kind {
    ZN_DATAFILE_MANIFEST,
    ZN_DATAFILE_SEGMENT, /* wal-NUMBER */
    ZN_DATAFILE_METADATA,
    ZN_DATAFILE_SNAPSHOT,     /* snapshot-INDEX */
    ZN_DATAFILE_MOVED,        /* moved-NUMBER: records that were moved out of the WAL */
    ZN_DATAFILE_SUBDIRECTORY, /* raft-NAME; raft, for the log without a name */
    ZN_DATAFILE_DELETED,      /* deleted-SUBDIRECTORY: the tombstone of a shard that has left */
    ZN_DATAFILE_UNFINISHED,
    ZN_DATAFILE_QUARANTINED, /* quarantine-LOSS-NAME, of a file with a number */
    ZN_DATAFILE_FORMER,      /* owner, log-NUMBER and snapshot-INDEX, where 0.2.0 had them */
};

enum zn_location { ZN_IN_DATADIR, ZN_IN_SUBDIRECTORY };

struct zn_datafile {
    enum zn_datafile_kind kind;
    uint64_t number; /* the first one in the name; else 0 */
    char name[ZN_DATAFILE_NAME_MAX];
};

struct zn_datafile zn_datafile_segment(uint64_t number);
struct zn_datafile zn_datafile_snapshot(uint64_t index);
struct zn_datafile zn_datafile_moved(uint64_t number);
/* The prefix makes any valid name of a log safe, such as "..". */
struct zn_datafile zn_datafile_subdirectory(const char *log);
struct zn_datafile zn_datafile_deleted(const char *log);
struct zn_datafile zn_datafile_quarantined(const struct zn_datafile *file, uint64_t loss_epoch);
/* Of a subdirectory, or a deleted one: the name of its log. */
const char *zn_datafile_log(const struct zn_datafile *file);
/* False: the name is not ours there, or is that of the lock. */
bool zn_datafile_parse(const char *name, enum zn_location location, struct zn_datafile *file);

/* removed-ID-SUBDIRECTORY. This name is not ours, so nothing reads or deletes what has it. */
struct zn_aside_name {
    char text[ZN_DATAFILE_NAME_MAX + 32];
};
struct zn_aside_name zn_aside_name(const char *log, uint64_t id);

/* For messages: the command that removes this log from this data directory, in backticks. If `path`
 * is NULL, long, or in need of quotes, the command has a placeholder instead. */
struct zn_remove_command {
    char text[2 * ZN_NAME_MAX + 32];
};
struct zn_remove_command zn_remove_command(const char *path, const char *log);

/* Our files in a directory, by kind and then by number. */
struct zn_listing {
    enum zn_location location;
    struct zn_datafile *files;
    size_t n, max;
    bool is_incomplete; /* out of memory */
};

/* After an error the listing is empty. */
int zn_listing_read(struct zn_listing *listing, int dir, enum zn_location location,
                    struct zn_fault *fault);
/* The first one of this kind; or NULL. */
const struct zn_datafile *zn_listing_find(const struct zn_listing *listing,
                                          enum zn_datafile_kind kind);
void zn_listing_free(struct zn_listing *listing);

#endif
