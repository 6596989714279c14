/* SPDX-License-Identifier: MIT */
#include "rsm/repair.h"

#include <assert.h>
#include <errno.h>

#include "rsm/group.h"
#include "rsm/groups.h"

/* ---- scrubbing and checkpoints ---- */

static void scrub(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    job->rc = zn_scrub_step(&group->repair.scrub, &group->dir, &job->fault);
}

/* Then there is no WAL, and only the manifest knows whether there is the copy of a backup. */
static void scrub_without_log(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    job->rc = 0;
    if (zn_scrub_plan(&group->repair.scrub, &ZN_WAL_CLOSED, group->dir.manifest.snapshot_index))
        scrub(job);
}

static void scrubbed(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_repair *repair = &group->repair;
    repair->is_busy = false;
    /* The groups of a node share a disk, and so the rate. */
    repair->schedule.next_step_us = group->now_us + ZN_SCRUB_STEP_US * (unsigned)group->groups->n;
    if (job->rc == 0 || zn_group_is_stopped(group))
        return;
    ZN_SOMETIMES(job->fault.error == 0, "a pass of the scrubber finds a corrupt file");
    bool is_given_up = zn_bad_files_read_failed(group, &job->fault);
    if (is_given_up || !job->fault.is_unreadable)
        zn_scrub_skip(&repair->scrub);
    else
        repair->schedule.next_step_us = group->now_us + ZN_RAFT_RETRY_US;
}

static void end_pass(struct zmqnet_raft *group)
{
    struct zn_repair *repair = &group->repair;
    repair->schedule.next_step_us = group->now_us + ZN_SCRUB_PAUSE_US;
    zn_records_scrubbed(group, group->now_us - repair->schedule.begun_us, !repair->has_scrubbed);
    repair->has_scrubbed = true;
}

static void scrubbed_without_log(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_repair *repair = &group->repair;
    /* The copy was never loaded, so memory cannot repair it, and a restart loses nothing. */
    if (job->rc != 0 && repair->scrub.kind == ZN_DATAFILE_SNAPSHOT) {
        bool is_bad = job->fault.error == 0 || job->fault.is_unreadable;
        if (is_bad && !group->raft && !repair->has_bad_backup)
            zn_events_report_fault(group, ZN_CONTINUE, &job->fault,
                                   "this copy of the backup is not in use: check the disk, and "
                                   "start the replica again, with the option `restore` if it "
                                   "keeps the log");
        repair->has_bad_backup |= is_bad;
        if (!is_bad)
            zn_scrub_request(&repair->schedule);
        zn_scrub_skip(&repair->scrub);
        job->rc = 0;
    }
    scrubbed(job);
    if (job->rc == 0 && repair->scrub.kind == ZN_DATAFILE_MANIFEST)
        end_pass(group);
}

static void start_scrub_step(struct zmqnet_raft *group)
{
    struct zn_repair *repair = &group->repair;
    if (!group->raft) {
        repair->is_busy = true;
        zn_worker_submit(&group->file_worker, &repair->job, scrub_without_log,
                         scrubbed_without_log);
    } else if (zn_scrub_plan(&repair->scrub, &group->wal, group->snapshots.latest_index)) {
        repair->is_busy = true;
        zn_worker_submit(&group->file_worker, &repair->job, scrub, scrubbed);
    } else {
        end_pass(group);
    }
}

static void scrub_lightly(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    job->rc = zn_light_scrub_run(&group->repair.light_scrub, &group->dir, &job->fault);
}

static void scrubbed_lightly(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_repair *repair = &group->repair;
    repair->is_busy = false;
    repair->next_light_scrub_us = group->now_us + ZN_SCRUB_PAUSE_US;
    if (repair->light_scrub.is_lock_touched)
        zn_scrub_request(&repair->schedule);
    ZN_SOMETIMES(job->rc != 0, "a light scrub finds a bad file");
    if (job->rc != 0 && !zn_group_is_stopped(group))
        zn_bad_files_read_failed(group, &job->fault);
}

static void write_checkpoint(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    if (group->repair.rewrites_manifest)
        group->dir.is_unsure = true;
    if (group->repair.checkpoint.first == 0)
        group->repair.checkpoint = group->dir.manifest.checkpoint;
    job->rc = zn_datadir_checkpoint(&group->dir, &group->repair.checkpoint, &job->fault);
}

static void checkpoint_written(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_repair *repair = &group->repair;
    repair->is_busy = false;
    repair->next_checkpoint_us = group->now_us + ZN_CHECKPOINT_US;
    if (job->rc != 0 && job->fault.error == ENOENT) /* the directory may be back any moment */
        repair->next_checkpoint_us = group->now_us + ZN_RAFT_RETRY_US;
    if (job->rc == 0 && repair->rewrites_manifest)
        zn_bad_files_manifest_written(group);
    zn_events_track(group, ZN_TROUBLE_MANIFEST, job->rc == 0 ? NULL : &job->fault);
    repair->has_checkpoint_failed = job->rc != 0;
}

static void start_job(struct zmqnet_raft *group)
{
    struct zn_repair *repair = &group->repair;
    assert(!repair->is_busy);
    if (repair->next_light_scrub_us == 0) { /* recovery has just read everything */
        repair->next_light_scrub_us = group->now_us + ZN_SCRUB_PAUSE_US;
        repair->schedule.next_step_us = group->now_us + ZN_SCRUB_PAUSE_US;
        repair->next_checkpoint_us = group->now_us + ZN_CHECKPOINT_US;
    }
    bool is_urgent = group->bad_files.manifest && !repair->has_checkpoint_failed;
    if (is_urgent || group->now_us >= repair->next_checkpoint_us) {
        repair->checkpoint =
            group->raft ? zn_wal_checkpoint(&group->wal) : (struct zn_checkpoint){0};
        repair->rewrites_manifest = group->bad_files.manifest;
        repair->is_busy = true;
        zn_worker_submit(&group->file_worker, &repair->job, write_checkpoint, checkpoint_written);
    } else if (group->now_us >= repair->next_light_scrub_us) {
        if (group->raft)
            zn_light_scrub_plan(&repair->light_scrub, &group->wal, group->snapshots.latest_index);
        else
            zn_light_scrub_plan(&repair->light_scrub, &ZN_WAL_CLOSED, 0);
        repair->is_busy = true;
        zn_worker_submit(&group->file_worker, &repair->job, scrub_lightly, scrubbed_lightly);
    } else if (zn_scrub_take_turn(&repair->schedule, &repair->scrub, group->now_us)) {
        start_scrub_step(group);
    }
}

/* ---- repairs ---- */

static void repair_wal(struct zmqnet_raft *group)
{
    uint64_t index = zn_wal_index_to_retire(&group->wal);
    bool keeps_log = zn_roster_self(&group->roster)->wanted != ZMQNET_ROLE_NONE;
    if (index == UINT64_MAX)
        zn_raft_force_record(group->raft);
    else if (!keeps_log && index > zn_group_raft_status(group).commit_index)
        zn_raft_rewrite_uncommitted(group->raft);
    else if (index > group->snapshots.latest_index)
        zn_snapshot_take_for_repair(group, index);
    else
        zn_snapshots_compact(group);
}

void zn_repair_tick(struct zmqnet_raft *group)
{
    struct zn_repair *repair = &group->repair;
    const struct zn_bad_files *bad = &group->bad_files;
    zn_bad_files_check_directory(group);
    if (!repair->is_busy)
        start_job(group);
    if (bad->snapshot_index != 0)
        zn_snapshot_take_for_repair(group, bad->snapshot_index);
    if (bad->segment != 0 && group->snapshots.compactions_n == 0 &&
        group->now_us >= repair->next_wal_repair_us) {
        repair->next_wal_repair_us = group->now_us + ZN_RAFT_RETRY_US;
        repair_wal(group);
    }
}
