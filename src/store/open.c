/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/simulation.h"
#include "storage/compaction.h"
#include "storage/quarantine.h"
#include "store/internal.h"

/* ---- the directory ---- */

int zn_store_lock(struct zn_store *store, const char *replica, struct zn_fault *fault)
{
    assert(!store->ring);
    zn_datadir_close(&store->dir);
    return zn_datadir_open(&store->dir, store->options.path, replica, store->options.log, fault);
}

const struct zn_manifest *zn_store_manifest(const struct zn_store *store)
{
    assert(zn_worker_is_idle(&store->worker));
    return &store->dir.manifest;
}

int zn_store_rename(struct zn_store *store, const char *replica, struct zn_fault *fault)
{
    assert(!store->ring);
    struct zn_manifest next = store->dir.manifest;
    snprintf(next.replica, sizeof next.replica, "%s", replica);
    return zn_datadir_update(&store->dir, next, fault);
}

int zn_store_restore(struct zn_store *store, const char *path, const struct zn_restorer *restorer,
                     bool *is_format_1, struct zn_fault *fault)
{
    assert(!store->ring);
    return zn_snapshot_restore(&store->dir, path, restorer, is_format_1, fault);
}

int zn_store_drop_bad_backup(struct zn_store *store, struct zn_fault *fault)
{
    assert(!store->ring);
    struct zn_snapshot_reader copy = {.input.fd = -1};
    int rc = zn_snapshot_recover(&copy, store->dir.fd, &store->dir.manifest, fault);
    zn_snapshot_close(&copy);
    if (rc == 0)
        fault->code = 0;
    if (rc == 0 || (rc != ZMQNET_EPROTO && !fault->is_unreadable))
        return rc;
    ZN_SOMETIMES(true, "a replica without a log drops a bad copy of the backup");
    const struct zn_fault cause = *fault;
    rc = zn_snapshot_undo_restore(&store->dir, fault);
    if (rc == 0)
        *fault = cause;
    return rc;
}

/* ---- recovery: in zn_store_recover(), or in the file worker ---- */

/* One attempt. */
static int load(struct zn_datadir *dir, struct zn_recovery_job *job)
{
    struct zn_fault *fault = &job->job.fault;
    const struct zn_recovery_reader *reader = &job->reader;
    struct zn_snapshot_reader snapshot = {.input.fd = -1};
    int rc = 0;
    if (dir->manifest.snapshot_index > 0)
        rc = zn_snapshot_recover(&snapshot, dir->fd, &dir->manifest, fault);
    if (rc == 0) {
        job->recovered = (struct zn_recovered){
            .snapshot = snapshot.header.of,
            .snapshot_program = zn_raft_configuration_program(snapshot.members),
            .is_snapshot_full = snapshot.has_program_state,
            .loss = dir->manifest.loss,
        };
        const struct zn_raft_partial_snapshot incoming = zn_snapshot_resume(dir);
        if (reader->begin(&dir->manifest, &snapshot, &incoming, reader->records.arg) != 0)
            rc = zn_fault_io(fault, "", ENOMEM);
    }
    if (rc == 0)
        rc = zn_wal_recover(&job->wal, dir, &reader->records, fault);
    zn_snapshot_close(&snapshot);
    return rc;
}

/* Each start writes a segment of its own, and without new entries no snapshot would come. */
static void compact_at_startup(struct zn_datadir *dir, struct zn_recovery_job *job)
{
    struct zn_compaction compaction = {0};
    struct zn_fault fault;
    job->has_quarantine = zn_compact_leftovers(dir);
    compaction.oldest_segment = zn_wal_compact(&job->wal, job->recovered.snapshot.index, 0);
    compaction.checkpoint = zn_wal_checkpoint(&job->wal);
    (void)zn_compact(dir, &compaction, &fault); /* or with the next snapshot */
    zn_datadir_measure(dir);
}

static bool may_quarantine(const struct zn_recovery_job *job, const struct zn_fault *fault)
{
    if (fault->code == ZMQNET_EPROTO)
        return job->has_other_members;
    bool is_first = job->quarantine_cause.code == 0; /* a leader's permission is for one file */
    return is_first && fault->is_unreadable && job->dispensable.code != 0 &&
           strcmp(fault->file, job->dispensable.file) == 0;
}

/* `when`: "while" or "after". */
static void mention_quarantine(struct zn_fault *fault, const char *when,
                               const struct zn_fault *cause)
{
    size_t n = strlen(fault->what);
    snprintf(fault->what + n, sizeof fault->what - n, ", %s %s was quarantined (%s)", when,
             cause->file, cause->what);
}

/* Ends, since each quarantine leaves fewer files to read. */
static int load_or_quarantine(struct zn_datadir *dir, struct zn_file_job *file_job)
{
    struct zn_recovery_job *job = (struct zn_recovery_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    job->quarantine_cause.code = 0;
    while (load(dir, job) != 0) {
        if (!may_quarantine(job, fault))
            return fault->code;
        const struct zn_fault cause = *fault;
        int rc = zn_quarantine(dir, cause.file, fault);
        if (rc != 0) {
            mention_quarantine(fault, "while", &cause);
            return rc;
        }
        if (job->quarantine_cause.code == 0)
            job->quarantine_cause = cause;
    }
    compact_at_startup(dir, job);
    return 0;
}

/* ---- its result ---- */

/* From here on the store takes records. */
static void adopt_wal(struct zn_store *store)
{
    struct zn_recovery_job *job = &store->opener.job;
    assert(!store->has_wal);
    store->has_wal = true;
    store->wal = job->wal;
    job->wal = ZN_WAL_CLOSED;
    zn_store_adopt_snapshot(store, &job->recovered.snapshot);
    if (store->wal.torn != 0)
        zn_jobs_notice(store, ZN_STORE_TORN, NULL)->file = zn_datafile_segment(store->wal.torn);
}

static void note_quarantine(struct zn_store *store)
{
    const struct zn_recovery_job *job = &store->opener.job;
    store->opener.has_quarantine = job->has_quarantine;
    if (job->quarantine_cause.code != 0)
        zn_jobs_notice(store, ZN_STORE_QUARANTINED, &job->quarantine_cause);
}

static void wait_for_file(struct zn_store *store, const struct zn_fault *fault)
{
    struct zn_opener *opener = &store->opener;
    if (fault->error != opener->unreadable.error ||
        strcmp(fault->file, opener->unreadable.file) != 0) {
        opener->failures_n = 0;
        zn_jobs_forget_failure(store, ZN_WORK_RECOVERY); /* so that this one is reported */
    }
    zn_jobs_failed(store, ZN_WORK_RECOVERY, fault);
    opener->unreadable = *fault;
    opener->failures_n++;
    /* If it has failed even with a leader's permission, asking again at once would spin. */
    if (opener->failures_n >= ZN_UNREADABLE_TRIES && opener->job.dispensable.code == 0)
        zn_jobs_notice(store, ZN_STORE_UNREADABLE, NULL);
    opener->job.dispensable.code = 0;
}

int zn_store_recover(struct zn_store *store, const struct zn_recovery_reader *reader,
                     bool has_other_members, struct zn_recovered *recovered, struct zn_fault *fault)
{
    assert(!store->ring);
    struct zn_recovery_job *job = &store->opener.job;
    job->reader = *reader;
    job->has_other_members = has_other_members;
    int rc = load_or_quarantine(&store->dir, &job->job);
    *recovered = job->recovered;
    *fault = job->job.fault;
    note_quarantine(store);
    if (rc != 0 && fault->is_unreadable && has_other_members) {
        wait_for_file(store, fault);
        return 0;
    }
    if (rc != 0 && job->quarantine_cause.code != 0) /* this error is all that the operator gets */
        mention_quarantine(fault, "after", &job->quarantine_cause);
    if (rc == 0 && store->dir.manifest.origin.log_id != 0)
        adopt_wal(store);
    return rc;
}

/* ---- an unreadable file ---- */

static void start(struct zn_store *store,
                  int (*run)(struct zn_datadir *dir, struct zn_file_job *job),
                  void (*end)(struct zn_store *store, struct zn_file_job *job))
{
    assert(!store->opener.is_busy);
    store->opener.is_busy = true;
    zn_jobs_submit(store, &store->opener.job.job, run, end);
}

bool zn_store_awaits_file(const struct zn_store *store)
{
    return store->opener.unreadable.code != 0;
}

static void retried(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    if (zn_store_is_stopped(store))
        return;
    note_quarantine(store);
    if (job->rc != 0 && job->fault.error != 0) {
        wait_for_file(store, &job->fault);
        return;
    }
    if (job->rc == 0) {
        opener->unreadable = (struct zn_fault){0};
        adopt_wal(store);
        if (opener->job.quarantine_cause.code != 0) /* then the file has not become readable */
            zn_jobs_forget_failure(store, ZN_WORK_RECOVERY);
        zn_jobs_track(store, ZN_WORK_RECOVERY, job);
    }
    zn_jobs_complete(store, ZN_STORE_RECOVERED, job)->recovered = opener->job.recovered;
}

void zn_opener_retry_if_due(struct zn_store *store)
{
    if (!store->opener.is_busy && !zn_store_backs_off(store, ZN_WORK_RECOVERY, store->now_us))
        start(store, load_or_quarantine, retried);
}

void zn_store_give_up_file(struct zn_store *store)
{
    struct zn_opener *opener = &store->opener;
    if (opener->is_busy || !zn_store_awaits_file(store) || opener->failures_n < ZN_UNREADABLE_TRIES)
        return;
    ZN_SOMETIMES(true, "a leader lets a replica give up an unreadable file");
    opener->job.dispensable = opener->unreadable;
    start(store, load_or_quarantine, retried);
}

/* ---- a new log ---- */

static int begin_log(struct zn_datadir *dir, struct zn_file_job *file_job)
{
    struct zn_recovery_job *job = (struct zn_recovery_job *)file_job;
    int rc = 0;
    atomic_store(&dir->was_removed, false); /* what that has cost, this recovery finds */
    if (dir->manifest.origin.backup_id != job->origin.backup_id)
        rc = zn_snapshot_undo_restore(dir, &file_job->fault);
    if (rc == 0)
        rc = load(dir, job);
    if (rc == 0)
        rc = zn_datadir_set_origin(dir, &job->origin, &file_job->fault);
    return rc;
}

static void log_begun(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    zn_raft_command_drop(&opener->job.origin.members);
    if (job->rc == 0)
        adopt_wal(store);
    zn_jobs_complete(store, ZN_STORE_LOG_BEGUN, job)->recovered = opener->job.recovered;
}

void zn_store_begin_log(struct zn_store *store, const struct zn_origin *origin)
{
    assert(!store->has_wal && !zn_store_awaits_file(store));
    store->opener.job.origin = *origin;
    zn_raft_command_ref(origin->members);
    start(store, begin_log, log_begun);
}

/* ---- the end of a quarantine ---- */

static int release(struct zn_datadir *dir, struct zn_file_job *job)
{
    int rc = zn_quarantine_release(dir, &((struct zn_recovery_job *)job)->released_n, &job->fault);
    zn_datadir_measure(dir);
    return rc;
}

static void released(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    opener->has_quarantine = job->rc != 0;
    if (job->rc != 0)
        zn_jobs_failed(store, ZN_WORK_RELEASE, &job->fault);
    else if (opener->job.released_n > 0)
        zn_jobs_notice(store, ZN_STORE_RELEASED, NULL);
}

void zn_store_release_quarantine(struct zn_store *store)
{
    const struct zn_opener *opener = &store->opener;
    assert(store->has_wal);
    if (opener->has_quarantine && !opener->is_busy &&
        !zn_store_backs_off(store, ZN_WORK_RELEASE, store->now_us))
        start(store, release, released);
}
