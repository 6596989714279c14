/* SPDX-License-Identifier: MIT */
/*
 * Tracks who needs which snapshot, and so what log compaction (Raft dissertation, 5.1) may delete.
 *
 * If the program keeps its state on disk (options.sync), an ordinary snapshot contains only the
 * client sessions. A snapshot that also contains the program's state is called full, and is taken
 * when a follower or a backup needs it. A leaderless backup is a full snapshot followed by the rest
 * of the log, committed or not.
 */
#ifndef ZN_LOG_GROUP_SNAPSHOTS_H
#define ZN_LOG_GROUP_SNAPSHOTS_H

#include "disk/driver/logstore.h"
#include "log/group/pins.h"
#include "raft/raft.h"

struct zn_group;
struct zn_snapshots;

/* Stands for the leaderless backup wherever an index names a snapshot's file. */
#define ZN_LEADERLESS_BACKUP_INDEX 0

void zn_snapshots_request_load(struct zn_snapshots *snapshots,
                               const struct zn_raft_snapshot *which);
struct zn_raft_snapshot zn_snapshots_take_due_load(struct zn_snapshots *snapshots);
/* Call when the file of the snapshot that was being loaded is closed. Compaction may then delete
 * it. */
void zn_snapshots_end_load(struct zn_group *group);

/* Records a new durable snapshot, and compacts the log. Raft must already know this snapshot, or a
 * later one from the leader. */
void zn_snapshots_add(struct zn_group *group, const struct zn_raft_snapshot *latest);
/* Deletes the WAL segments and the snapshots that nobody needs any more. */
void zn_snapshots_compact(struct zn_group *group);
/* Compacts once a backup has released an old snapshot, because the next snapshot may need the
 * space. */
void zn_snapshots_tick(struct zn_group *group);

/* Notes whether a snapshot that was just taken or received has the program's state. */
void zn_snapshots_set_full(struct zn_group *group, const struct zn_raft_snapshot *taken,
                           bool is_full);
/* Returns the index of the latest full snapshot while its file is certain to exist, and otherwise
 * 0. */
uint64_t zn_snapshots_recent_full(const struct zn_snapshots *snapshots, uint64_t now_us);
/* Pins a snapshot that a client reads as a backup, so that compaction keeps it for a while. */
void zn_snapshots_hold_for_backup(struct zn_snapshots *snapshots, struct zn_pin_holder holder,
                                  uint64_t index, uint64_t now_us);
/* After a reload of the peers file: releases the pins whose holder's key is revoked. */
void zn_snapshots_drop_revoked(struct zn_group *group);

void zn_snapshots_set_leaderless_backup(struct zn_snapshots *snapshots,
                                        const struct zn_raft_snapshot *taken, uint64_t now_us);

void zn_snapshots_forget_leaderless_backup(struct zn_snapshots *snapshots);

/* A chunk that is read for a follower, or for a backup. */
struct zn_snapshot_chunk {
    /* The request for zn_logstore_read_chunk(). It must be the first member. */
    struct zn_chunk_read read;
    /* Called when the read has ended. `fault` is NULL if the read succeeded. */
    void (*done)(struct zn_group *group, struct zn_snapshot_chunk *chunk,
                 const struct zn_fault *fault);
};

/* Handles the log store's completion ZN_LOGSTORE_CHUNK_READ by calling the chunk's `done`
 * callback. */
void zn_snapshots_chunk_read(struct zn_group *group, const struct zn_logstore_completion *read);

#endif
