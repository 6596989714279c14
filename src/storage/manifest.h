/* SPDX-License-Identifier: MIT */
/*
 * The manifest, in the file `owner`: whose data directory this is, and which files it must have.
 * Without it, a file that is gone would look like one that never was.
 *
 * The file has two copies, which are overwritten one after the other, each with a sync. So an
 * update needs no free space, a crash tears one copy at most, and one corrupt copy costs nothing.
 * Nobody acts on an update before both copies have it; so either copy is safe to go on with.
 */
#ifndef ZN_STORAGE_MANIFEST_H
#define ZN_STORAGE_MANIFEST_H

#include "base/alarm.h"
#include "base/limits.h"
#include "base/pledge.h"
#include "raft/entry.h"
#include "storage/fault.h"

#define ZN_MANIFEST_COPY_BYTES (32u << 10) /* holds the longest configuration */

/* Which log a data directory belongs to, and how that log began. */
struct zn_origin {
    uint64_t log_id;                 /* random; 0: of no log yet */
    uint64_t backup_id;              /* of the backup with which the log begins; 0: with none */
    uint64_t backup_index;           /* the last entry of that backup */
    struct zn_raft_command *members; /* the first configuration, at the founder; else NULL */
};

/* How far the WAL is known to reach. It may reach further: an append writes no manifest. */
struct zn_checkpoint {
    uint64_t first;   /* recovery begins with this segment; the snapshot covers those before */
    uint64_t segment; /* the last one that is known to have records; 0: none is */
    uint64_t bytes;   /* where the known records of `segment` end */
};

struct zn_manifest {
    uint64_t sequence; /* counts updates */
    char replica[ZN_NAME_MAX + 1];
    char log[ZN_NAME_MAX + 1]; /* its name; "": it has none */
    uint64_t storage_id;       /* in every WAL record; also the replica's first member id */
    uint64_t loss;     /* names the last quarantine, for zn_raft_data_lost(); 0: there was none */
    bool knows_of_log; /* from a peer, or by a backup: cluster/bootstrap.h, rule 5 */
    struct zn_pledge pledge; /* rule 8 there */
    struct zn_origin origin;
    uint64_t snapshot_index;  /* 0: there is no snapshot */
    uint64_t snapshot_log_id; /* in its header: after a restore, that of the former log */
    struct zn_checkpoint checkpoint;
    uint64_t last_segment; /* those from checkpoint.first up to here exist */
    struct zn_alarm alarm;
};

/* Reads the newest sound copy, bypassing the page cache; the caller drops origin.members. On
 * success *other is the other copy, 0 or 1, and `fault` is what is wrong with that one, or has code
 * 0. */
int zn_manifest_read(int dir, struct zn_manifest *manifest, int *other, struct zn_fault *fault);

/* In memory. `first` never goes back. */
void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint);

/* The fault for a replica that is not the one in the manifest. */
int zn_manifest_refuse_replica(const struct zn_manifest *manifest, const char *replica,
                               struct zn_fault *fault);

/* Recreates the file, atomically. */
int zn_manifest_create(int dir, const struct zn_manifest *manifest, struct zn_fault *fault);

/* Overwrites both copies. *other is the copy that may be torn or old, and so is written first;
 * it is kept up to date. After an error the disk has the old manifest or the new one. */
int zn_manifest_write(int dir, const struct zn_manifest *manifest, int *other,
                      struct zn_fault *fault);

#endif
