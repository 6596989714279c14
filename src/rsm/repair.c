/* SPDX-License-Identifier: MIT */
/*
 * Finds and repairs bad files while the replica runs.
 *
 * Its memory still has all that the files should have. So it needs no other replica and keeps its
 * member id: it writes the contents anew, and the bad file stays until they are durable.
 *
 *   manifest   is written again.
 *   snapshot   is replaced by another one of the state.
 *   segment    takes no more records. A record in a later one has term and vote, and a snapshot
 *              has the entries before that record, once they are committed.
 */
#include "rsm/group.h"

/* ---- scrubbing and checkpoints ---- */

static void scrub(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_scrub_step(&r->repair.scrub, &r->dir, &job->fault);
}

static void scrubbed(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_repair *repair = &r->repair;
    repair->is_busy = false;
    /* The logs of a node share a disk, and so the rate. */
    repair->scrub_us = r->now_us + ZN_SCRUB_STEP_US * (unsigned)r->logs->n;
    if (job->rc == 0 || r->stopped)
        return;
    if (zn_bad_file_note(r, &job->fault) || !job->fault.is_unreadable)
        zn_scrub_skip(&repair->scrub);
    else
        repair->scrub_us = r->now_us + ZN_RAFT_RETRY_US;
}

static void write_checkpoint(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    if (r->bad.manifest)
        r->dir.is_unsure = true;
    job->rc = zn_datadir_checkpoint(&r->dir, &r->repair.checkpoint, &job->fault);
}

static void checkpoint_written(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_repair *repair = &r->repair;
    repair->is_busy = false;
    repair->checkpoint_us = r->now_us + ZN_CHECKPOINT_US;
    if (job->rc != 0 && !repair->checkpoint_fails)
        zn_ordered_fault(r, ZN_GOES_ON, &job->fault, NULL);
    repair->checkpoint_fails = job->rc != 0;
    if (job->rc == 0 && r->bad.manifest) {
        r->bad.manifest = false;
        zn_ordered_say(r, ZN_GOES_ON, 0, "%s is repaired", ZN_MANIFEST_NAME);
    }
}

static void start_job(struct zmqnet_raft *r)
{
    struct zn_repair *repair = &r->repair;
    if (repair->scrub_us == 0) { /* recovery has just read everything */
        repair->scrub_us = r->now_us + ZN_SCRUB_PAUSE_US;
        repair->checkpoint_us = r->now_us + ZN_CHECKPOINT_US;
    }
    if (r->now_us >= repair->checkpoint_us || (r->bad.manifest && !repair->checkpoint_fails)) {
        repair->checkpoint = zn_wal_checkpoint(&r->wal);
        repair->is_busy = true;
        zn_worker_put(&r->files, &repair->job, r, write_checkpoint, checkpoint_written);
    } else if (r->now_us >= repair->scrub_us) {
        repair->is_busy = zn_scrub_plan(&repair->scrub, &r->wal, r->latest);
        if (repair->is_busy)
            zn_worker_put(&r->files, &repair->job, r, scrub, scrubbed);
        else
            repair->scrub_us = r->now_us + ZN_SCRUB_PAUSE_US;
    }
}

/* ---- repairs ---- */

static void take_snapshot(struct zmqnet_raft *r, uint64_t index)
{
    if (r->save.state != ZN_SAVE_NOT || r->save_retry_us != UINT64_MAX ||
        atomic_load(&r->applied) < index)
        return;
    if (index == r->whole.index)
        r->save.whole = true; /* of a state on disk, which a follower may be waiting for */
    zn_save_prepare(r, index);
}

static void repair_wal(struct zmqnet_raft *r)
{
    uint64_t index = zn_wal_index_to_retire(&r->wal);
    if (index == UINT64_MAX)
        zn_raft_force_record(r->core);
    else if (index > r->latest)
        take_snapshot(r, index);
    else
        zn_snapshots_prune(r, &(struct zn_raft_snapshot){.index = r->latest});
}

void zn_repair_tick(struct zmqnet_raft *r)
{
    struct zn_repair *repair = &r->repair;
    if (!repair->is_busy)
        start_job(r);
    if (r->bad.snapshot != 0)
        take_snapshot(r, r->bad.snapshot);
    if (r->bad.segment != 0 && r->compactions_n == 0 && r->now_us >= repair->wal_us) {
        repair->wal_us = r->now_us + ZN_RAFT_RETRY_US;
        repair_wal(r);
    }
}
