/* SPDX-License-Identifier: MIT */
/*
 * The metadata of a log, stored in its subdirectory. It records which replica and which log the
 * subdirectory belongs to, which files must exist, and where the log's records start in the WAL.
 */
#ifndef ZN_DISK_FILES_METADATA_H
#define ZN_DISK_FILES_METADATA_H

#include "base/blob.h"
#include "base/limits.h"
#include "disk/files/alarm.h"
#include "disk/files/bootstrap_record.h"
#include "disk/files/manifest.h"
#include "raft/entry.h"

#define ZN_METADATA_SLOT_BYTES (32u << 10) /* holds the longest configuration */

/* Which Raft group a subdirectory belongs to, and how that group started. */
struct zn_log_origin {
    /* Messages and snapshots carry this id, so that the entries of two groups never mix. For a
     * plain log it equals the log id. Each shard has its own, and gets a new one with each restore.
     * 0: the subdirectory belongs to no group yet. */
    uint64_t group_id;
    uint64_t backup_id;              /* the id of the backup from which the group starts; 0: none */
    uint64_t backup_index;           /* the last entry of that backup */
    struct zn_raft_command *members; /* the initial configuration, if this replica made it */
};

struct zn_metadata {
    char replica[ZN_NAME_MAX + 1];
    char log[ZN_NAME_MAX + 1]; /* the name of the log; "": the log is unnamed */
    /* Stored in each record of the log. It is also the replica's first member id. */
    uint64_t storage_id;
    /* Identifies the last time that the log may have lost records, for zn_raft_data_lost(). It is 0
     * if that never happened. */
    uint64_t loss_epoch;
    /* The last loss_epoch of the log's manifest entry that `loss_epoch` already accounts for.
     * Another nonzero epoch in that entry means that the WAL has lost records since. */
    uint64_t wal_loss_epoch;
    struct zn_bootstrap_record bootstrap;
    /* The number of shards if `bootstrap` describes a sharded log, and otherwise 0. */
    uint64_t shards_n;
    /* The highest known generation of each shard, as little-endian words; or NULL. */
    struct zn_blob *generations;
    struct zn_log_origin origin;
    uint64_t snapshot_index; /* 0: there is no snapshot */
    /* The group id in the snapshot's header. After a restore, it is the id of the former log. */
    uint64_t snapshot_group_id;
    /* The log's records are in the files moved-N of this range, followed by the WAL from the
     * segment `wal_first` on. */
    uint64_t moved_first, moved_end;
    uint64_t wal_first;
    /* All segments before this number contained records when the metadata was last updated. If the
     * WAL ends earlier, it is older than the metadata, and records were lost. */
    uint64_t wal_end;
    struct zn_alarm alarm;
};

/* Whether `zmqnet remove --restart-empty` has left this subdirectory, and its shard has yet to
 * start. The request ends when the subdirectory gets a group, so it cannot take effect twice. */
static inline bool zn_metadata_restarts_empty(const struct zn_metadata *metadata)
{
    return metadata->origin.group_id == 0 && metadata->origin.backup_id == ZN_EMPTY_BACKUP_ID;
}

/* Drops the references in origin.members and `generations`. */
void zn_metadata_free(struct zn_metadata *metadata);

/* These work like the zn_mirror_*() functions of the same names (disk/files/mirror.h). The caller
 * frees the metadata that was read. */
int zn_metadata_read(int dir, struct zn_mirror *mirror, struct zn_metadata *metadata,
                     struct zn_fault *fault);
int zn_metadata_write(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                      struct zn_fault *fault);
int zn_metadata_erase_mark(int dir, struct zn_fault *fault);
int zn_metadata_verify(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                       struct zn_fault *fault);

/* Whether the metadata is newer than the WAL. `first_new` is the number after the WAL's last
 * segment. */
bool zn_metadata_is_newer(const struct zn_metadata *metadata, uint64_t first_new);
/* Returns the reason why the WAL may lack records that the metadata expects, or NULL if nothing is
 * missing. `entry` is the log's entry in the manifest, or NULL if there is none. */
const char *zn_metadata_find_loss(const struct zn_metadata *metadata,
                                  const struct zn_manifest_entry *entry, uint64_t first_new);
/* Fills in the fault for a replica whose name differs from the name in the metadata. */
int zn_metadata_refuse_replica(const struct zn_metadata *metadata, const char *replica,
                               struct zn_fault *fault);

#endif
