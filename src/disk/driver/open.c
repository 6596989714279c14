/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/names.h"
#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/compaction.h"
#include "disk/files/quarantine.h"

/* ---- the subdirectory ---- */

static int read_subdirectory(struct zn_logstore *store, const char *replica, struct zn_fault *fault)
{
    zn_logdir_close(&store->files);
    if (zn_logdir_read(&store->files, &store->dir->files, store->options.log, fault) != 0)
        return fault->code;
    return zn_logdir_check_replica(&store->files, replica, fault);
}

static int move_in(struct zn_logstore *store, const struct zn_claim *claim, struct zn_fault *fault)
{
    struct zn_log_slot *slot = zn_directory_slot(store->dir, store->options.log);
    if (!slot)
        return zn_fault_io(fault, "", ENOMEM);
    if (slot->store) {
        zn_fault_refused(fault, "",
                         "this replica has already opened %s. Give each log a different name",
                         zn_name_phrase("log", store->options.log).text);
        fault->code = ZMQNET_ESTATE;
        return fault->code;
    }
    bool is_new = store->files.metadata.storage_id == 0;
    if (zn_logdir_claim(&store->files, claim, fault) != 0)
        return fault->code;
    if (is_new) {
        slot->storage_id = store->files.metadata.storage_id;
        zn_history_free(&slot->history);
    }
    slot->store = store;
    slot->was_opened = true;
    store->slot = slot;
    if (fault->code != 0)
        zn_jobs_notice(store, ZN_LOGSTORE_LOSS, fault);
    return 0;
}

int zn_logstore_lock(struct zn_logstore *store, const struct zn_logstores *others,
                     const struct zn_claim *claim, struct zn_fault *fault)
{
    struct zn_fault of_manifest = {0};
    assert(!store->stores && !store->slot);
    zn_directory_release(&store->dir);
    int rc = zn_directory_acquire(&store->dir, others, store->options.path, fault);
    if (rc == 0 && !store->dir->is_locked) {
        rc = zn_directory_lock(store->dir, fault);
        of_manifest = *fault;
        /* If that is the process of another replica, stopping it is not the remedy. */
        struct zn_fault why;
        if (rc == ZMQNET_ECONFIG && read_subdirectory(store, claim->replica, &why) == rc)
            *fault = why;
    }
    if (rc == 0)
        rc = read_subdirectory(store, claim->replica, fault);
    const struct zn_fault of_metadata = *fault;
    if (rc == 0)
        rc = move_in(store, claim, fault);
    if (rc == 0 && of_manifest.code != 0)
        zn_jobs_notice(store, ZN_LOGSTORE_DAMAGED_COPY, &of_manifest);
    if (rc == 0 && of_metadata.code != 0)
        zn_jobs_notice(store, ZN_LOGSTORE_DAMAGED_COPY, &of_metadata);
    return rc;
}

uint64_t zn_logstore_wal_id(const struct zn_logstore *store) { return store->dir->files.wal_id; }

const struct zn_metadata *zn_logstore_metadata(const struct zn_logstore *store)
{
    assert(zn_worker_is_idle(&store->worker));
    return &store->files.metadata;
}

static int list(const struct zn_logstore *store, enum zn_datafile_kind kind,
                void (*visit)(const char *log, void *arg), void *arg, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, store->dir->files.fd, ZN_IN_DATADIR, fault);
    for (size_t i = 0; i < listing.n; i++)
        if (listing.files[i].kind == kind)
            visit(zn_datafile_log(&listing.files[i]), arg);
    zn_listing_free(&listing);
    return rc;
}

int zn_logstore_list_logs(const struct zn_logstore *store,
                          void (*visit)(const char *log, void *arg), void *arg,
                          struct zn_fault *fault)
{
    int rc = list(store, ZN_DATAFILE_SUBDIRECTORY, visit, arg, fault);
    for (const struct zn_log_slot *r = store->dir->slots; r; r = r->next)
        if (r->storage_id != 0)
            visit(r->name, arg);
    return rc;
}

int zn_logstore_list_tombstones(const struct zn_logstore *store,
                                void (*visit)(const char *log, void *arg), void *arg,
                                struct zn_fault *fault)
{
    return list(store, ZN_DATAFILE_DELETED, visit, arg, fault);
}

int zn_logstore_remove_tombstone_of(struct zn_logstore *store, const char *log,
                                    struct zn_fault *fault)
{
    return zn_logdir_remove_tombstone(&store->dir->files, log, fault);
}

bool zn_logstore_has_data(const struct zn_logstore *store)
{
    return store->slot->history.n > 0 || zn_logstore_metadata(store)->snapshot_index > 0 ||
           zn_logstore_is_waiting(store);
}

int zn_logstore_note_log(struct zn_logstore *store, struct zn_fault *fault)
{
    assert(!store->stores);
    struct zn_metadata next = store->files.metadata;
    if (next.bootstrap.log_exists || next.bootstrap.identity.log_id != 0)
        return 0;
    next.bootstrap.log_exists = true;
    return zn_logdir_update(&store->files, next, fault);
}

int zn_logstore_rename(struct zn_logstore *store, const char *replica, struct zn_fault *fault)
{
    assert(!store->stores);
    struct zn_metadata next = store->files.metadata;
    snprintf(next.replica, sizeof next.replica, "%s", replica);
    return zn_logdir_update(&store->files, next, fault);
}

int zn_logstore_restore(struct zn_logstore *store, const char *path,
                        const struct zn_restorer *restorer, struct zn_fault *fault)
{
    assert(!store->stores);
    return zn_snapshot_restore(&store->files, path, restorer, fault);
}

int zn_logstore_drop_damaged_backup(struct zn_logstore *store, struct zn_fault *fault)
{
    assert(!store->stores);
    struct zn_snapshot_reader copy = {.input.fd = -1};
    int rc = zn_snapshot_recover(&copy, store->files.fd, &store->files.metadata, fault);
    zn_snapshot_close(&copy);
    if (rc == 0)
        fault->code = 0;
    if (rc == 0 || (rc != ZMQNET_EPROTO && !fault->is_unreadable))
        return rc;
    ZN_SOMETIMES(true, "a replica without a log drops a bad copy of the backup");
    const struct zn_fault cause = *fault;
    rc = zn_snapshot_undo_restore(&store->files, fault);
    if (rc == 0)
        *fault = cause;
    return rc;
}

/* ---- recovery: in zn_logstore_recover(), or in the file worker ---- */

static int admit(struct zn_logdir *files, struct zn_recovery_job *job)
{
    struct zn_fault *fault = &job->job.fault;
    int rc = zn_logdir_admit(files, job->first_new, job->may_lose, fault);
    if (rc == 0 && fault->code != 0 && job->loss_cause.code == 0)
        job->loss_cause = *fault;
    return rc;
}

static int replay(struct zn_logdir *files, struct zn_recovery_job *job)
{
    zn_history_free(&job->history);
    if (!zn_history_copy(&job->history, &job->in_wal, 0, job->in_wal.n))
        return zn_fault_io(&job->job.fault, "", ENOMEM);
    return zn_history_recover(&job->history, files, &job->reader.records, &job->job.fault);
}

/* One attempt. Without a WAL, only for a subdirectory that belongs to no log. */
static int load(struct zn_logdir *files, struct zn_recovery_job *job)
{
    const struct zn_metadata *metadata = &files->metadata;
    struct zn_fault *fault = &job->job.fault;
    const struct zn_recovery_reader *reader = &job->reader;
    struct zn_snapshot_reader snapshot = {.input.fd = -1};
    int rc = job->first_new != 0 ? admit(files, job) : 0;
    if (rc == 0 && metadata->snapshot_index > 0)
        rc = zn_snapshot_recover(&snapshot, files->fd, metadata, fault);
    if (rc == 0) {
        job->recovered = (struct zn_recovered){
            .snapshot = snapshot.header.of,
            .snapshot_program = zn_raft_configuration_program(snapshot.members),
            .snapshot_identity = snapshot.label.identity,
            .is_snapshot_full = snapshot.has_program_state,
            .loss_epoch = metadata->loss_epoch,
        };
        const struct zn_raft_partial_snapshot incoming = zn_snapshot_resume(files);
        job->recovered.incoming_index = incoming.snapshot.index;
        if (reader->begin(metadata, &snapshot, &incoming, reader->records.arg) != 0)
            rc = zn_fault_io(fault, "", ENOMEM);
    }
    zn_snapshot_close(&snapshot);
    if (rc == 0)
        rc = replay(files, job);
    if (rc == 0 && metadata->origin.group_id == 0 && job->history.n > 0)
        rc = zn_fault_corrupt(fault, files->file.name, "it is older than the WAL");
    /* The compaction of the WAL is going to rely on it. */
    if (rc == 0)
        rc = zn_logdir_sync(files, fault);
    if (rc != 0)
        return rc;

    job->storage_id = metadata->storage_id;
    job->moved_first = metadata->moved_first;
    job->moved_end = metadata->moved_end;
    job->has_quarantine = job->first_new != 0 && zn_quarantine_exists(files);
    zn_compact_leftovers(files);
    zn_logdir_measure(files);
    return 0;
}

/* Ends, since each quarantine leaves fewer files to read. */
static int load_or_quarantine(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_recovery_job *job = (struct zn_recovery_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    job->quarantine_cause.code = 0;
    job->loss_cause.code = 0;
    while (load(files, job) != 0) {
        if (!zn_may_quarantine(fault, job->may_lose, &job->quarantinable, &job->quarantine_cause))
            return fault->code;
        const struct zn_fault cause = *fault;
        if (zn_quarantine_log(files, cause.file, job->first_new, fault) != 0) {
            zn_mention_quarantine(fault, "while", &cause);
            return fault->code;
        }
        if (job->quarantine_cause.code == 0)
            job->quarantine_cause = cause;
    }
    return 0;
}

/* ---- before and after it ---- */

/* A log that is opened again, while others have kept the WAL open, has written to new segments. */
static uint64_t first_new_segment(const struct zn_directory *dir)
{
    if (!dir->has_wal)
        return 0;
    uint64_t current = dir->wal.current.segment.number;
    return current > dir->wal.first_new ? current : dir->wal.first_new;
}

/* Returns false if memory is short. */
static bool prepare(struct zn_logstore *store)
{
    struct zn_recovery_job *job = &store->opener.job;
    const struct zn_log_slot *slot = store->slot;
    job->quarantinable = store->opener.wait.quarantinable;
    job->first_new = first_new_segment(store->dir);
    zn_history_free(&job->in_wal);
    /* Otherwise these are the records of another log with this name. */
    bool has_runs = store->dir->has_wal && slot->storage_id == job->storage_id;
    return zn_history_copy(&job->in_wal, &slot->history, 0, has_runs ? slot->history.n : 0);
}

/* From here on the store takes records. */
static void adopt_log(struct zn_logstore *store)
{
    struct zn_recovery_job *job = &store->opener.job;
    struct zn_log_slot *slot = store->slot;
    assert(!store->has_log);
    store->has_log = true;
    store->opener.must_check_wal = false;
    store->moved_end = job->moved_end;
    store->snapshots.oldest_moved = job->moved_first;
    store->opener.has_quarantine = job->has_quarantine;
    zn_logstore_adopt_snapshot(store, &job->recovered.snapshot);
    store->snapshots.written_index = job->recovered.incoming_index;
    zn_history_free(&job->in_wal);
    if (!slot)
        return;
    zn_history_free(&slot->history);
    slot->history = job->history;
    slot->storage_id = job->storage_id;
    job->history = (struct zn_history){0};
    store->dir->compactor.is_due = true;
}

/* The subdirectory belongs to no log. Any records under its name are those of another one. */
static void adopt_empty_subdirectory(struct zn_logstore *store)
{
    if (!store->slot)
        return;
    store->slot->storage_id = store->opener.job.storage_id;
    zn_history_free(&store->slot->history);
}

static void report_loss(struct zn_logstore *store)
{
    struct zn_opener *opener = &store->opener;
    const struct zn_recovery_job *job = &opener->job;
    if (job->quarantine_cause.code != 0)
        zn_jobs_notice(store, ZN_LOGSTORE_QUARANTINED, &job->quarantine_cause);
    else if (job->loss_cause.code != 0 && !opener->has_told_loss)
        zn_jobs_notice(store, ZN_LOGSTORE_LOSS, &job->loss_cause);
    opener->has_told_loss |= job->quarantine_cause.code != 0 || job->loss_cause.code != 0;
}

static void wait_for_file(struct zn_logstore *store, const struct zn_fault *fault)
{
    bool must_ask =
        zn_wait_note_failure(&store->opener.wait, &store->backoffs[ZN_WORK_RECOVERY], fault);
    zn_jobs_failed(store, ZN_WORK_RECOVERY, fault);
    if (must_ask)
        zn_jobs_notice(store, ZN_LOGSTORE_UNREADABLE, NULL);
}

/* ---- at startup ---- */

/* The WAL is settled only after the log is read, so a startup that fails has written nothing. */
static int recover(struct zn_logstore *store, bool has_log, struct zn_fault *fault)
{
    struct zn_directory *dir = store->dir;
    struct zn_recovery_job *job = &store->opener.job;
    if (dir->has_wal || !has_log) {
        if (!prepare(store))
            return zn_fault_io(fault, "", ENOMEM);
        int rc = load_or_quarantine(&store->files, &job->job);
        *fault = job->job.fault;
        report_loss(store);
        if (rc != 0 && !(fault->is_unreadable && job->may_lose))
            return rc;
        if (rc != 0)
            wait_for_file(store, fault);
    }
    if (zn_wal_recovery_settle(dir, fault) != 0)
        return fault->code;
    if (!has_log) {
        adopt_empty_subdirectory(store);
        return 0;
    }
    store->opener.awaits_wal = !dir->has_wal;
    if (!dir->has_wal && !job->may_lose) {
        *fault = dir->recovery.wait.unreadable;
        return fault->code;
    }
    if (!zn_logstore_is_waiting(store))
        adopt_log(store);
    return 0;
}

int zn_logstore_recover(struct zn_logstore *store, const struct zn_recovery_reader *reader,
                        bool may_lose, struct zn_recovered *recovered, struct zn_fault *fault)
{
    assert(!store->stores);
    struct zn_directory *dir = store->dir;
    struct zn_recovery_job *job = &store->opener.job;
    bool has_log = store->files.metadata.origin.group_id != 0;
    job->reader = *reader;
    job->may_lose = may_lose && has_log;
    job->storage_id = store->files.metadata.storage_id;
    if (dir->recovery.wait.unreadable.code != 0) /* the other logs have been told */
        zn_jobs_notice(store, ZN_LOGSTORE_FAILING, &dir->recovery.wait.unreadable)->work =
            ZN_WORK_RECOVERY;

    const struct zn_fault *cause = &dir->recovery.job.quarantine_cause;
    bool is_first = !dir->has_wal && dir->recovery.wait.unreadable.code == 0;
    int rc = zn_wal_recovery_scan(dir, may_lose, fault);
    if (rc == 0)
        rc = recover(store, has_log, fault);
    *recovered = job->recovered;
    if (!is_first || cause->code == 0)
        cause = &job->quarantine_cause;
    if (rc != 0 && cause->code != 0) /* this error is all that the operator gets */
        zn_mention_quarantine(fault, "after", cause);
    return rc;
}

/* ---- an unreadable file ---- */

/* Of a recovery. Memory that is short ends it at once. */
static void start(struct zn_logstore *store,
                  int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                  void (*end)(struct zn_logstore *store, struct zn_file_job *job))
{
    struct zn_recovery_job *job = &store->opener.job;
    assert(!store->opener.is_busy);
    store->opener.is_busy = true;
    job->quarantine_cause.code = 0;
    job->loss_cause.code = 0;
    if (prepare(store)) {
        zn_jobs_submit(store, &job->job, run, end);
        return;
    }
    job->job.rc = zn_fault_io(&job->job.fault, "", ENOMEM);
    end(store, &job->job);
}

bool zn_logstore_awaits_file(const struct zn_logstore *store)
{
    return zn_logstore_is_waiting(store);
}

static void retried(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    if (store->is_stopped)
        return;
    report_loss(store);
    if (job->rc != 0 && job->fault.error != 0) {
        opener->awaits_wal = false;
        wait_for_file(store, &job->fault);
        return;
    }
    if (job->rc == 0) {
        opener->awaits_wal = false;
        opener->wait = (struct zn_wait){0};
        adopt_log(store);
        if (opener->job.quarantine_cause.code != 0) /* then the file has not become readable */
            store->backoffs[ZN_WORK_RECOVERY] = (struct zn_backoff){0};
        zn_jobs_track(store, ZN_WORK_RECOVERY, job);
    }
    zn_jobs_complete(store, ZN_LOGSTORE_RECOVERED, job)->recovered = opener->job.recovered;
}

static void checked_wal(struct zn_logstore *store, struct zn_file_job *job)
{
    store->opener.is_busy = false;
    if (store->is_stopped)
        return;
    ZN_SOMETIMES(job->rc == 0, "a subdirectory without a log is recovered late");
    report_loss(store);
    if (job->rc == 0)
        adopt_empty_subdirectory(store);
    store->opener.must_check_wal = job->rc != 0 && job->fault.error != 0;
    if (job->rc == 0 || store->opener.must_check_wal)
        zn_jobs_track(store, ZN_WORK_RECOVERY, job);
    else
        zn_jobs_complete(store, ZN_LOGSTORE_RECOVERED, job);
}

/* Nothing else may change the history while a recovery has its copy. */
static bool can_retry(const struct zn_logstore *store)
{
    return store->dir->has_wal && !store->opener.is_busy &&
           store->dir->compactor.moving != store->slot;
}

void zn_opener_retry_if_due(struct zn_logstore *store)
{
    bool is_waiting = zn_logstore_is_waiting(store);
    if (!is_waiting && !store->opener.must_check_wal)
        return;
    if (can_retry(store) && !zn_logstore_backs_off(store, ZN_WORK_RECOVERY, store->now_us))
        start(store, load_or_quarantine, is_waiting ? retried : checked_wal);
}

void zn_logstore_give_up_file(struct zn_logstore *store)
{
    struct zn_opener *opener = &store->opener;
    if (store->is_stopped || !zn_logstore_is_waiting(store))
        return;
    if (!store->dir->has_wal) {
        opener->can_do_without = true;
        zn_wal_recovery_give_up_if_agreed(store->dir);
    } else if (can_retry(store) && opener->wait.failures_n >= ZN_UNREADABLE_TRIES) {
        ZN_SOMETIMES(true, "a leader lets a replica give up an unreadable file");
        opener->wait.quarantinable = opener->wait.unreadable;
        start(store, load_or_quarantine, retried);
    }
}

/* ---- a log that comes and goes ---- */

/* An earlier try may have got anywhere, and a directory that is not that one's stays untouched. */
static int create(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_recovery_job *job = (struct zn_recovery_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    struct zn_datadir *parent = files->parent;
    zn_logdir_close(files);
    if (zn_logdir_read(files, parent, job->log, fault) != 0 ||
        zn_logdir_check_replica(files, job->claim.replica, fault) != 0)
        return fault->code;
    if (files->metadata.origin.group_id != 0 || files->metadata.snapshot_index != 0)
        return zn_fault_refused(
            fault, files->file.name,
            "this subdirectory appeared while the replica was running. Restart the replica");
    if (zn_logdir_claim(files, &job->claim, fault) != 0)
        return fault->code;
    job->storage_id = files->metadata.storage_id;
    return 0;
}

static void created(struct zn_logstore *store, struct zn_file_job *job)
{
    store->opener.is_busy = false;
    if (job->rc == 0 && store->slot)
        store->slot->storage_id = store->opener.job.storage_id;
    if (store->slot)
        zn_space_changed(store->dir);
    zn_jobs_complete(store, ZN_LOGSTORE_CREATED, job);
}

void zn_logstore_create(struct zn_logstore *store, const struct zn_logstore *neighbour,
                        const struct zn_claim *claim, const struct zn_recovery_reader *reader)
{
    struct zn_recovery_job *job = &store->opener.job;
    if (!store->slot) {
        struct zn_log_slot *slot = zn_directory_slot(neighbour->dir, store->options.log);
        if (!slot) {
            job->job.rc = zn_fault_io(&job->job.fault, "", ENOMEM);
            zn_jobs_complete(store, ZN_LOGSTORE_CREATED, &job->job);
            return;
        }
        assert(!slot->store && slot->history.n == 0);
        slot->store = store;
        slot->was_opened = true;
        store->slot = slot;
        store->dir = neighbour->dir;
        store->files.parent = &store->dir->files;
        store->files.file = zn_datafile_subdirectory(store->options.log);
        atomic_fetch_add(&store->dir->owners_n, 1);
        store->stores = neighbour->stores;
    }
    job->reader = *reader;
    job->claim = *claim;
    job->log = store->options.log;
    store->opener.is_busy = true;
    zn_jobs_submit(store, &job->job, create, created);
}

static int delete (struct zn_logdir *files, struct zn_file_job *job)
{
    return zn_logdir_delete(files, &job->fault);
}

/* Only now may its records go: a log that came back without some would break its promises. */
static void deleted(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_log_slot *slot = store->slot;
    if (job->rc == 0 && slot) {
        zn_history_free(&slot->history);
        slot->storage_id = 0;
        slot->is_deleting = false;
        zn_space_changed(store->dir);
    }
    zn_jobs_complete(store, ZN_LOGSTORE_DELETED, job);
}

void zn_logstore_delete(struct zn_logstore *store)
{
    assert(store->is_stopped && zn_worker_is_idle(&store->worker));
    if (!store->slot) { /* it has never had any */
        zn_jobs_notice(store, ZN_LOGSTORE_DELETED, NULL);
        return;
    }
    assert(!store->slot->is_in_batch);
    store->slot->is_deleting = true;
    zn_jobs_submit(store, &store->opener.job.job, delete, deleted);
}

static int remove_tombstone(struct zn_logdir *files, struct zn_file_job *job)
{
    return zn_logdir_remove_tombstone(files->parent, zn_datafile_log(&files->file), &job->fault);
}

void zn_logstore_remove_tombstone(struct zn_logstore *store)
{
    if (store->slot)
        zn_jobs_submit(store, &store->opener.job.job, remove_tombstone, deleted);
    else
        zn_jobs_notice(store, ZN_LOGSTORE_DELETED, NULL);
}

/* ---- a new log ---- */

static int begin_log(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_recovery_job *job = (struct zn_recovery_job *)file_job;
    assert(files->metadata.origin.group_id == 0 && job->origin.group_id != 0);
    atomic_store(&files->was_removed, false); /* what that has cost, this recovery finds */
    if (files->metadata.origin.backup_id != job->origin.backup_id &&
        zn_snapshot_undo_restore(files, &file_job->fault) != 0)
        return file_job->fault.code;
    if (load(files, job) != 0)
        return file_job->fault.code;
    struct zn_metadata next = files->metadata;
    next.origin = job->origin;
    next.bootstrap = job->bootstrap;
    return zn_logdir_update(files, next, &file_job->fault);
}

static void log_begun(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    zn_raft_command_drop(&opener->job.origin.members);
    if (job->rc == 0)
        adopt_log(store);
    zn_jobs_complete(store, ZN_LOGSTORE_LOG_BEGUN, job)->recovered = opener->job.recovered;
}

void zn_logstore_begin_log(struct zn_logstore *store, const struct zn_log_origin *origin,
                           const struct zn_bootstrap_record *record)
{
    const struct zn_directory *dir = store->dir;
    assert(!store->has_log && !zn_logstore_is_waiting(store));
    if (!dir->has_wal || store->opener.is_busy) { /* the caller tries again */
        struct zn_fault fault = dir->recovery.wait.unreadable;
        if (dir->has_wal)
            zn_fault_io(&fault, "", EAGAIN);
        zn_jobs_notice(store, ZN_LOGSTORE_LOG_BEGUN, &fault)->rc = ZMQNET_ESYSTEM;
        return;
    }
    store->opener.job.origin = *origin;
    store->opener.job.bootstrap = *record;
    zn_raft_command_ref(origin->members);
    start(store, begin_log, log_begun);
}

/* ---- the end of a quarantine ---- */

static int release(struct zn_logdir *files, struct zn_file_job *job)
{
    int rc =
        zn_quarantine_release(files, &((struct zn_recovery_job *)job)->released_n, &job->fault);
    zn_logdir_measure(files);
    return rc;
}

static void released(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_opener *opener = &store->opener;
    opener->is_busy = false;
    opener->has_quarantine = job->rc != 0;
    if (job->rc != 0)
        zn_jobs_failed(store, ZN_WORK_RELEASE, &job->fault);
    else if (opener->job.released_n > 0)
        zn_jobs_notice(store, ZN_LOGSTORE_RELEASED, NULL);
}

void zn_logstore_release_quarantine(struct zn_logstore *store)
{
    struct zn_opener *opener = &store->opener;
    assert(store->has_log);
    if (!opener->has_quarantine || opener->is_busy ||
        zn_logstore_backs_off(store, ZN_WORK_RELEASE, store->now_us))
        return;
    opener->is_busy = true;
    zn_jobs_submit(store, &opener->job.job, release, released);
}
