/* SPDX-License-Identifier: MIT */
/*
 * The WAL is recovered once, with the first log that opens it. A quarantine costs every log its
 * member id. So an unreadable segment goes only when each log that waits for it can do without.
 */
#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/quarantine.h"

/* ---- what it has in common with the recovery of a log ---- */

bool zn_may_quarantine(const struct zn_fault *fault, bool may_lose,
                       const struct zn_fault *quarantinable, const struct zn_fault *cause)
{
    if (fault->code == ZMQNET_EPROTO)
        return may_lose;
    bool is_first = cause->code == 0; /* a leader's permission is for one file */
    return is_first && fault->is_unreadable && quarantinable->code != 0 &&
           strcmp(fault->file, quarantinable->file) == 0;
}

void zn_mention_quarantine(struct zn_fault *fault, const char *when, const struct zn_fault *cause)
{
    size_t n = strlen(fault->what);
    snprintf(fault->what + n, sizeof fault->what - n, ", %s %s was quarantined (%s)", when,
             cause->file, cause->what);
}

bool zn_wait_note_failure(struct zn_wait *wait, struct zn_backoff *backoff,
                          const struct zn_fault *fault)
{
    if (fault->error != wait->unreadable.error || strcmp(fault->file, wait->unreadable.file) != 0) {
        wait->failures_n = 0;
        *backoff = (struct zn_backoff){0}; /* so that this one is reported */
    }
    wait->unreadable = *fault;
    wait->failures_n++;
    /* If it has failed even with a leader's permission, asking again at once would spin. */
    bool had_permission = wait->quarantinable.code != 0;
    wait->quarantinable.code = 0;
    return wait->failures_n >= ZN_UNREADABLE_TRIES && !had_permission;
}

/* ---- at startup, or in the worker ---- */

/* Ends, since each quarantine leaves less to read. */
static int scan_or_quarantine(struct zn_datadir *files, struct zn_scan_job *job)
{
    struct zn_fault *fault = &job->job.fault;
    job->quarantine_cause.code = 0;
    while (zn_wal_scan(&job->wal, &job->index, files, fault) != 0) {
        if (!zn_may_quarantine(fault, job->may_lose, &job->quarantinable, &job->quarantine_cause))
            return fault->code;
        const struct zn_fault cause = *fault;
        if (zn_quarantine_wal(files, &cause, fault) != 0) {
            zn_mention_quarantine(fault, "while", &cause);
            return fault->code;
        }
        if (job->quarantine_cause.code == 0)
            job->quarantine_cause = cause;
    }
    return 0;
}

static int settle(const struct zn_wal *wal, struct zn_datadir *files, struct zn_fault *fault)
{
    int rc = zn_wal_settle(wal, files, fault);
    if (rc == 0)
        zn_datadir_measure(files);
    return rc;
}

static int recover(struct zn_datadir *files, struct zn_wal_job *wal_job)
{
    struct zn_scan_job *job = (struct zn_scan_job *)wal_job;
    int rc = scan_or_quarantine(files, job);
    return rc != 0 ? rc : settle(&job->wal, files, &wal_job->fault);
}

/* ---- the result ---- */

static void adopt_wal(struct zn_directory *dir)
{
    struct zn_scan_job *job = &dir->recovery.job;
    assert(!dir->has_wal);
    dir->has_wal = true;
    dir->wal = job->wal;
    job->wal = ZN_WAL_CLOSED;
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        struct zn_indexed_log *log = zn_wal_index_find(&job->index, slot->storage_id);
        zn_history_free(&slot->history);
        if (log) {
            slot->history = log->history;
            log->history = (struct zn_history){0};
        }
    }
    zn_wal_index_free(&job->index);
    dir->compactor.is_due = true;
    zn_space_open(dir);
    if (dir->wal.torn != 0)
        zn_jobs_broadcast(dir, &(struct zn_logstore_completion){
                                   ZN_LOGSTORE_TORN, .file = zn_datafile_segment(dir->wal.torn)});
}

static void note_quarantine(struct zn_directory *dir)
{
    const struct zn_fault *cause = &dir->recovery.job.quarantine_cause;
    if (cause->code == 0)
        return;
    zn_jobs_broadcast(dir,
                      &(struct zn_logstore_completion){ZN_LOGSTORE_QUARANTINED, .fault = *cause});
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (slot->store)
            slot->store->opener.has_told_loss = true;
}

static bool awaits_wal(const struct zn_log_slot *slot)
{
    return zn_log_slot_runs(slot) && slot->store->opener.awaits_wal;
}

static void wait_for_file(struct zn_directory *dir, const struct zn_fault *fault)
{
    bool must_ask =
        zn_wait_note_failure(&dir->recovery.wait, &dir->backoffs[ZN_WORK_RECOVERY], fault);
    zn_jobs_track_wal(dir, ZN_WORK_RECOVERY, fault->code, fault);
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        if (!awaits_wal(slot))
            continue;
        slot->store->opener.can_do_without = false;
        if (must_ask)
            zn_jobs_notice(slot->store, ZN_LOGSTORE_UNREADABLE, NULL);
    }
}

/* ---- at startup ---- */

static int wait_or_fail(struct zn_directory *dir, const struct zn_fault *fault)
{
    if (!fault->is_unreadable || !dir->recovery.job.may_lose)
        return fault->code;
    wait_for_file(dir, fault);
    return 0;
}

int zn_wal_recovery_scan(struct zn_directory *dir, bool may_lose, struct zn_fault *fault)
{
    struct zn_scan_job *job = &dir->recovery.job;
    if (dir->has_wal || dir->recovery.wait.unreadable.code != 0)
        return 0;
    job->may_lose = may_lose;
    int rc = scan_or_quarantine(&dir->files, job);
    *fault = job->job.fault;
    note_quarantine(dir);
    if (rc != 0)
        return wait_or_fail(dir, fault);
    adopt_wal(dir);
    return 0;
}

int zn_wal_recovery_settle(struct zn_directory *dir, struct zn_fault *fault)
{
    if (!dir->has_wal || dir->recovery.is_settled)
        return 0;
    if (settle(&dir->wal, &dir->files, fault) == 0) {
        dir->recovery.is_settled = true;
        return 0;
    }
    dir->has_wal = false;
    zn_wal_close(&dir->wal);
    return wait_or_fail(dir, fault);
}

/* ---- an unreadable segment ---- */

/* No further try would help. */
static void fail_all_logs(struct zn_directory *dir, const struct zn_wal_job *job)
{
    zn_backoff_begin(&dir->backoffs[ZN_WORK_RECOVERY], dir->now_us);
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (zn_log_slot_runs(slot))
            zn_jobs_notice(slot->store, ZN_LOGSTORE_RECOVERED, &job->fault)->rc = job->rc;
}

static void retried(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_wal_recovery *recovery = &dir->recovery;
    recovery->is_busy = false;
    note_quarantine(dir);
    if (job->rc != 0 && job->fault.error != 0) {
        wait_for_file(dir, &job->fault);
    } else if (job->rc != 0) {
        fail_all_logs(dir, job);
    } else {
        recovery->wait = (struct zn_wait){0};
        recovery->is_settled = true;
        adopt_wal(dir);
        for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
            if (slot->store && !slot->store->opener.awaits_wal)
                slot->store->opener.must_check_wal = true;
        if (recovery->job.quarantine_cause.code != 0) /* then the file has not become readable */
            dir->backoffs[ZN_WORK_RECOVERY] = (struct zn_backoff){0};
        zn_jobs_track_wal(dir, ZN_WORK_RECOVERY, 0, NULL);
    }
}

static void retry(struct zn_directory *dir)
{
    struct zn_wal_recovery *recovery = &dir->recovery;
    assert(!dir->has_wal && !recovery->is_busy);
    recovery->is_busy = true;
    recovery->job.quarantinable = recovery->wait.quarantinable;
    zn_jobs_submit_wal(dir, &recovery->job.job, recover, retried);
}

/* As at a replica that no shard is placed on. No leader would ever be asked. */
static bool serves_no_log(const struct zn_directory *dir)
{
    for (const struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (slot->store ? awaits_wal(slot) : slot->storage_id != 0)
            return false;
    return true;
}

void zn_wal_recovery_retry_if_due(struct zn_directory *dir)
{
    if (serves_no_log(dir) && !zn_directory_backs_off(dir, ZN_WORK_RECOVERY))
        zn_wal_recovery_give_up_if_agreed(dir);
    if (!dir->recovery.is_busy && !zn_directory_backs_off(dir, ZN_WORK_RECOVERY))
        retry(dir);
}

void zn_wal_recovery_give_up_if_agreed(struct zn_directory *dir)
{
    struct zn_wal_recovery *recovery = &dir->recovery;
    if (recovery->is_busy || recovery->wait.failures_n < ZN_UNREADABLE_TRIES)
        return;
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next)
        if (awaits_wal(slot) && !slot->store->opener.can_do_without)
            return;
    ZN_SOMETIMES(true, "the leaders let a replica give up an unreadable segment");
    recovery->wait.quarantinable = recovery->wait.unreadable;
    retry(dir);
}
