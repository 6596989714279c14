/* SPDX-License-Identifier: MIT */
/*
 * The metadata of a log, in its subdirectory: whose it is, which log it belongs to, which files it
 * must have, and from where on its records are in the WAL.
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
    uint64_t backup_id;              /* of the backup from which the group starts; 0: none */
    uint64_t backup_index;           /* the last entry of that backup */
    struct zn_raft_command *members; /* the initial configuration, if this replica made it */
};

struct zn_metadata {
    char replica[ZN_NAME_MAX + 1];
    char log[ZN_NAME_MAX + 1]; /* its name; "": it has none */
    uint64_t storage_id;       /* in each of its records; also the replica's first member id */
    /* Identifies the last time that the log may have lost records, for zn_raft_data_lost(). It is 0
     * if that never happened. */
    uint64_t loss_epoch;
    uint64_t wal_loss_epoch; /* the manifest's last epoch that `loss_epoch` covers */
    struct zn_bootstrap_record bootstrap;
    uint64_t shards_n; /* not 0: `bootstrap` is about a sharded log with this many shards */
    /* The highest known generation of each of those shards, as little-endian words; or NULL. */
    struct zn_blob *generations;
    struct zn_log_origin origin;
    uint64_t snapshot_index;    /* 0: there is no snapshot */
    uint64_t snapshot_group_id; /* in its header: after a restore, that of the former log */
    /* Its records are those of the files moved-N in this range, and then those of the WAL from the
     * segment `wal_first` on. */
    uint64_t moved_first, moved_end;
    uint64_t wal_first;
    uint64_t wal_end; /* all segments before this one had records when it was last updated */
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

/* As their namesakes in disk/files/mirror.h. The caller frees the metadata that was read. */
int zn_metadata_read(int dir, struct zn_mirror *mirror, struct zn_metadata *metadata,
                     struct zn_fault *fault);
int zn_metadata_write(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                      struct zn_fault *fault);
int zn_metadata_erase_mark(int dir, struct zn_fault *fault);
int zn_metadata_verify(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                       struct zn_fault *fault);

/* `first_new`: the number behind the last segment. */
bool zn_metadata_is_newer(const struct zn_metadata *metadata, uint64_t first_new);
/* Why the WAL may lack records that the metadata expects there; or NULL. `entry`: what the
 * manifest has under the log's name, or NULL. */
const char *zn_metadata_find_loss(const struct zn_metadata *metadata,
                                  const struct zn_manifest_entry *entry, uint64_t first_new);
/* The fault for a replica that is not the one in the metadata. */
int zn_metadata_refuse_replica(const struct zn_metadata *metadata, const char *replica,
                               struct zn_fault *fault);

#endif
