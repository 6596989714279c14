/* SPDX-License-Identifier: MIT */
/*
 * Startup: from the data directory to a Raft instance, by loading the snapshot's header and
 * replaying the WAL (storage/wal.h). What becomes of a file that is
 *
 *   corrupt      It is quarantined at once, and the replica takes a new member id. Without another
 *                member to send the rest, the log does not open and nothing changes.
 *   unreadable   It may be sound. The group stays STARTING, and tries again each second. Only a
 *                leader that has a majority without this replica lets it quarantine the file.
 *   quarantined  It is deleted when the replica is a caught-up member again. If the disk is full,
 *                or the replica is to keep no log, also when a leader says that a majority of full
 *                members has all that is committed.
 */
#ifndef ZN_RSM_RECOVER_H
#define ZN_RSM_RECOVER_H

#include "cluster/contact.h"
#include "cluster/message.h"
#include "cluster/replay_check.h"
#include "raft/raft.h"
#include "rsm/worker.h"
#include "storage/manifest.h"

struct zmqnet_raft;

struct zn_recover {
    struct zn_job job;
    bool is_busy; /* the job runs */
    uint64_t next_us;
    bool has_other_members;     /* which can send what a quarantine takes away */
    struct zn_fault unreadable; /* why there is no Raft instance; code 0: not for this reason */
    unsigned failures_n;        /* of that file, in a row */
    bool is_dispensable;        /* a leader has just had a majority without this replica */

    /* While this job or that of discovery.h runs, the rest belongs to the file worker. */
    struct zn_origin origin;          /* as in the manifest, or about to be */
    struct zn_raft *raft;             /* until zn_recover_start_raft() */
    struct zn_recorded recorded;      /* likewise */
    struct zn_raft_snapshot snapshot; /* with which that instance begins */
    struct zn_program snapshot_program;
    bool is_snapshot_full;
    struct zn_fault quarantine_cause; /* until it is reported; code 0: there is none */
    bool has_quarantine;
    size_t released_n; /* files that the last release has deleted */
};

/* Finds the replica in the last configuration in its data directory. Returns false if the log
 * cannot need its vote. Blocks, and changes nothing. */
bool zn_recover_find_contact(const char *path, const char *name, struct zn_contact *contact);

/* Opens the data directory, and blocks. The group stays STARTING if that belongs to no log yet, or
 * has an unreadable file. */
int zn_recover_open(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Gives the directory of a sole member this replica's name, if it has another. Comes after all that
 * may refuse the start, and blocks. The leader then changes the configuration. */
int zn_recover_rename(struct zmqnet_raft *group, struct zmqnet_diag *diag);
/* Warns that options.restore has no effect. */
void zn_recover_report_leftover_restore(struct zmqnet_raft *group);
/* After the end of the loop and of the workers. */
void zn_recover_close(struct zmqnet_raft *group);

/* In the file worker: one attempt to make `raft`. Then, in the loop, hands it to the group. */
int zn_recover_load_raft(struct zmqnet_raft *group, struct zn_fault *fault);
void zn_recover_start_raft(struct zmqnet_raft *group);

void zn_recover_tick(struct zmqnet_raft *group);
void zn_recover_receive(struct zmqnet_raft *group, int from,
                        const struct zn_quorum_request *request);
void zn_recover_receive_response(struct zmqnet_raft *group,
                                 const struct zn_quorum_response *response);

/* For an unreadable file. Until then the replica does not even know its member id. */
static inline bool zn_recover_is_waiting(const struct zn_recover *recover)
{
    return recover->unreadable.code != 0;
}

#endif
