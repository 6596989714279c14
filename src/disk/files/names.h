/* SPDX-License-Identifier: MIT */
/*
 * The file names that zmqnet uses in a data directory and in the subdirectory of a log. A file with
 * such a name is called "ours". No name is used in both places, so the name shows where a file is.
 * This layer never touches a file with any other name.
 */
#ifndef ZN_DISK_FILES_NAMES_H
#define ZN_DISK_FILES_NAMES_H

#include "base/limits.h"
#include "disk/files/fault.h"

/* Names in the data directory. A name that ends in "new" is an unfinished file. The unfinished
 * manifest has a more distinctive name, because it is created before the directory is known to be
 * ours. */
#define ZN_MANIFEST_NAME "MANIFEST"
#define ZN_LOCK_NAME "lock"
#define ZN_NEW_MANIFEST_NAME "MANIFEST.zmqnet-new"
#define ZN_NEW_SEGMENT_NAME "wal.new"

/* Names in the subdirectory of a log. */
#define ZN_METADATA_NAME "METADATA"
#define ZN_NEW_METADATA_NAME "METADATA.new"
#define ZN_NEW_MOVED_NAME "moved.new"
#define ZN_NEW_SNAPSHOT_NAME "snapshot.new"
#define ZN_INCOMING_NAME "incoming.new"

/* In or beside the data directory: the record of the disk of a log's scheduled backups. */
#define ZN_BACKUP_DISK_PREFIX "backup-disk"

/* Beside the data directory of a service, for the election of a worker. */
#define ZN_WORKERS_LOCK "workers.lock"

/* In a data directory, or beside it: the request to start new logs (creation.h). */
#define ZN_CREATE_NAME "zmqnet.create"

/* In a directory of backups, each file is named after its log's subdirectory, plus this suffix. */
#define ZN_BACKUP_SUFFIX ".backup"
/* The name of a backup that is still being written starts with this prefix. */
#define ZN_NEW_BACKUP_PREFIX ".zmqnet-backup-"

#define ZN_DATAFILE_NAME_MAX 80

/* The first six kinds are in the order in which the scrubber visits them. */
enum zn_datafile_kind {
    ZN_DATAFILE_MANIFEST,
    ZN_DATAFILE_SEGMENT, /* wal-NUMBER */
    ZN_DATAFILE_METADATA,
    ZN_DATAFILE_SNAPSHOT,     /* snapshot-INDEX */
    ZN_DATAFILE_MOVED,        /* moved-NUMBER: records that were moved out of the WAL */
    ZN_DATAFILE_SUBDIRECTORY, /* raft-NAME; raft, for the log without a name */
    ZN_DATAFILE_DELETED,      /* deleted-SUBDIRECTORY: the tombstone of a shard that has left */
    ZN_DATAFILE_UNFINISHED,
    ZN_DATAFILE_QUARANTINED, /* quarantine-LOSS-NAME, where NAME is a numbered file */
    ZN_DATAFILE_FORMER,      /* owner, log-NUMBER and snapshot-INDEX, where 0.2.0 had them */
};

enum zn_location { ZN_IN_DATADIR, ZN_IN_SUBDIRECTORY };

struct zn_datafile {
    enum zn_datafile_kind kind;
    uint64_t number; /* the first number in the name, or 0 if there is none */
    char name[ZN_DATAFILE_NAME_MAX];
};

struct zn_datafile zn_datafile_segment(uint64_t number);
struct zn_datafile zn_datafile_snapshot(uint64_t index);
struct zn_datafile zn_datafile_moved(uint64_t number);
/* Returns the subdirectory of a log. Its prefix makes any valid log name safe to use, even "..". */
struct zn_datafile zn_datafile_subdirectory(const char *log);
struct zn_datafile zn_datafile_deleted(const char *log);
struct zn_datafile zn_datafile_quarantined(const struct zn_datafile *file, uint64_t loss_epoch);
/* Returns the name of the log that a subdirectory or a tombstone belongs to. */
const char *zn_datafile_log(const struct zn_datafile *file);
/* Parses a file name. Returns false if the name is not ours in this location, or is the lock
 * file. */
bool zn_datafile_parse(const char *name, enum zn_location location, struct zn_datafile *file);

/* For messages: the command that removes this log from this data directory, in backticks. If `path`
 * is NULL or long, the command has a placeholder instead. */
struct zn_remove_command {
    char text[2 * ZN_NAME_MAX + 32];
};
struct zn_remove_command zn_remove_command(const char *path, const char *log);

/* Our files in a directory, sorted by kind and then by number. */
struct zn_listing {
    enum zn_location location;
    struct zn_datafile *files;
    size_t n, max;
    bool is_incomplete; /* files are missing, because memory was short */
};

/* Lists our files in a directory. After an error the listing is empty. */
int zn_listing_read(struct zn_listing *listing, int dir, enum zn_location location,
                    struct zn_fault *fault);
/* Returns the first file of this kind, or NULL if there is none. */
const struct zn_datafile *zn_listing_find(const struct zn_listing *listing,
                                          enum zn_datafile_kind kind);
void zn_listing_free(struct zn_listing *listing);

#endif
