/* SPDX-License-Identifier: MIT */
/*
 * Startup: from the data directory to a Raft instance, into which the store replays the snapshot's
 * header and the WAL. What becomes of a file that is
 *
 *   corrupt      It is quarantined at once, and the replica takes a new member id. Without another
 *                member to send the rest, the log does not open and nothing changes.
 *   unreadable   It may be sound. The group stays STARTING, and tries again each second. Only a
 *                leader that has a majority without this replica lets it quarantine the file.
 *   quarantined  It is deleted when the replica is a caught-up member again. If the disk is full,
 *                or the replica is to keep no log, also when a leader says that a majority of full
 *                members has all that is committed.
 */
#ifndef ZN_GROUP_STARTUP_H
#define ZN_GROUP_STARTUP_H

#include "cluster/contact.h"
#include "cluster/message.h"
#include "cluster/replay_check.h"
#include "raft/raft.h"
#include "store/store.h"

struct zmqnet_raft;

/* Builds a Raft instance from what the store recovers. The store owns it during a recovery. */
struct zn_raft_loader {
    bool leases;
    uint32_t replay_entries;                /* as in struct zn_raft_limits */
    uint64_t snapshot_index, cleared_index; /* checksums up to either index are ignored */
    struct zn_raft *raft;                   /* until zn_startup_start_raft() */
    struct zn_recorded recorded;            /* the WAL's checksums; handed over with `raft` */
};

struct zn_startup {
    struct zn_raft_loader loader;
    struct zn_log_origin origin; /* as in the metadata, or about to be */
    struct zn_recovered found;   /* by the last recovery */
    uint64_t next_quarantine_us; /* when to check whether quarantined files can be deleted */
};

/* Finds the replica in the last configuration of a log in its data directory. Returns false if
 * none can need its vote. Blocks, and changes nothing. */
bool zn_startup_find_contact(const char *path, const char *name, struct zn_contact *contact);

/* Whether options.restore names a directory. Blocks. */
bool zn_startup_is_directory(const char *restore);
/* Reads the log's name from the backup file `restore`. Blocks. Returns 0, or the code of `diag`. */
int zn_startup_name_backup(const char *restore, char log[ZN_NAME_MAX + 1],
                           struct zmqnet_diag *diag);

/* Opens the data directory, and blocks. The group stays STARTING if that belongs to no log yet, or
 * has an unreadable file. `others`: as for zn_store_lock(). */
int zn_startup_open(struct zmqnet_raft *group, const struct zn_stores *others,
                    struct zmqnet_diag *diag);
/* Replaces zn_startup_open() for a shard that is added while the loop runs. The parameters are
 * those of zn_store_create(). */
void zn_startup_create(struct zmqnet_raft *group, const struct zn_store *neighbour,
                       uint64_t storage_id);
/* Gives the directory of a sole member this replica's name, if it has another. Comes after all that
 * may refuse the start, and blocks. The leader then changes the configuration. */
int zn_startup_rename(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Warns that options.restore has no effect. */
void zn_startup_report_leftover_restore(struct zmqnet_raft *group);
/* After zn_store_drain(). */
void zn_startup_close(struct zn_startup *startup);

/* A recovery has succeeded: gives its Raft instance to the group. */
void zn_startup_start_raft(struct zmqnet_raft *group, const struct zn_recovered *found);
/* For ZN_STORE_RECOVERED. */
void zn_startup_resume(struct zmqnet_raft *group, const struct zn_store_completion *recovered);
/* Turns a notice of the store into an event: about damage found at the start, a quarantine, or
 * another log in the data directory. */
void zn_startup_report(struct zmqnet_raft *group, const struct zn_store_completion *notice);

/* Asks whether the log can do without this replica's files. */
void zn_startup_ask_for_quorum(struct zmqnet_raft *group);
void zn_startup_tick(struct zmqnet_raft *group);
void zn_startup_receive(struct zmqnet_raft *group, int from,
                        const struct zn_quorum_request *request);
void zn_startup_receive_response(struct zmqnet_raft *group,
                                 const struct zn_quorum_response *response);

#endif
