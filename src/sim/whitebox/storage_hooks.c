/* SPDX-License-Identifier: MIT */
/*
 * The three rules of order in docs/internals/storage.md, held against the simulated device at the
 * moment when storage relies on them. So a missing sync fails without a power loss. Each start of a
 * log has to end with the last record that it wrote, wherever that has moved, unless it knows of a
 * loss. And the cost of scrubbing.
 */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/le64.h"
#include "base/units.h"
#include "cluster/directory.h"
#include "disk/driver/limits.h"
#include "disk/files/aside.h"
#include "disk/files/header.h"
#include "disk/files/quarantine.h"
#include "disk/files/scrub.h"
#include "disk/files/wal.h"
#include "mesh/peers/managed.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "zmqnet_cluster.h"

#define WHOLE UINT64_MAX
#define UNSURE_MAX 16
/* Of the metadata: all but the block of its completion mark, which is never synced. */
#define METADATA_COPIES_BYTES (2 * ZN_METADATA_SLOT_BYTES - ZN_BLOCK_BYTES)

/* What was last written to a data directory, by the number of its first log. */
static struct written_wal {
    const struct sim_process *process; /* that wrote the manifest */
    struct zn_manifest manifest;
    bool gives_up_file; /* a sound one that it could not read; until recovery has succeeded */
    struct written_batch {
        const struct sim_inode *directory; /* NULL: there was none since the last start */
        uint64_t loss_epoch, segment, offset;
    } batch;
} all_wals[SIM_REPLICAS_MAX][SIM_LOGS_MAX];

/* And to the subdirectory of a log. */
static struct written_log {
    const struct sim_process *process; /* that wrote the metadata */
    struct zn_metadata metadata;
    bool gives_up_file;
    /* Digests of its records. */
    const struct sim_inode *directory; /* NULL: none is known */
    uint64_t loss_epoch;
    uint64_t durable;            /* of the last one; 0: it has none */
    uint64_t unsure[UNSURE_MAX]; /* a ring of those that were begun since */
    size_t unsure_n;
} all_logs[SIM_REPLICAS_MAX][SIM_LOGS_MAX];

static const struct sim_process *scrubbed_by[SIM_REPLICAS_MAX][SIM_LOGS_MAX];

/* A process that reopens its machine starts from the disk, like a new process. */
SIM_WRAP(zmqnet_cluster_open);
int __wrap_zmqnet_cluster_open(zmqnet_node **node, const struct zmqnet_cluster_options *cluster,
                               const struct zmqnet_options *options, struct zmqnet_diag *diag)
{
    const unsigned host = sim_this_host()->number;
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
        all_wals[host][log].process = all_logs[host][log].process = scrubbed_by[host][log] = NULL;
    return __real_zmqnet_cluster_open(node, cluster, options, diag);
}

/* During a first join, the logs of a managed machine may run in another directory. */
static struct sim_inode *find(struct sim_path path)
{
    static const char logs[] = SIM_MACHINE_DIR "/" ZN_MACHINE_LOGS;
    struct sim_disk *disk = sim_this_machine()->disk;
    struct sim_inode *stand_in = sim_disk_find(disk, SIM_MACHINE_DIR "/" ZN_STAND_IN_DIR);
    if (!stand_in || strncmp(path.text, logs, strlen(logs)) != 0)
        return sim_disk_find(disk, path.text);
    const char *rest = path.text + strlen(logs);
    return *rest ? sim_directory_find(stand_in, rest + 1) : stand_in;
}

static struct written_wal *wal_in(const struct sim_inode *directory)
{
    unsigned log = 0;
    while (find(sim_path_of_data(log)) != directory) {
        log++;
        assert(log < SIM_LOGS_MAX);
    }
    return &all_wals[sim_this_host()->number][log];
}

static struct written_log *log_named(const char *name)
{
    return &all_logs[sim_this_host()->number][sim_log_named(name)];
}

/* Returns NULL if the subdirectory does not exist. A job of a shard runs without a descriptor if
 * the job could not open the subdirectory. */
static struct sim_inode *subdirectory_of(const struct zn_logdir *files)
{
    if (files->fd >= 0)
        return sim_fs_inode(files->fd);
    return sim_directory_find(sim_fs_inode(files->parent->fd), files->file.name);
}

/* It is open, so it has written its metadata, or has found that durable. */
static struct written_log *log_with(uint64_t storage_id)
{
    struct written_log *logs = all_logs[sim_this_host()->number];
    struct written_log *log = logs;
    while (log->metadata.storage_id != storage_id || log->process != sim_this_process()) {
        log++;
        assert(log < logs + SIM_LOGS_MAX);
    }
    return log;
}

/* ---- rules 1 and 3 ---- */

/* A quarantine renames files first, and then takes them out of the manifest or the metadata. */
static bool is_in_quarantine(const struct sim_inode *directory, const char *name)
{
    for (size_t i = 0; i < directory->links.n; i++) {
        const char *link = directory->links.at[i].name;
        const char *loss_epoch = strchr(link, '-');
        const char *rest = loss_epoch ? strchr(loss_epoch + 1, '-') : NULL;
        if (rest && strstr(link, "quarantine-") == link && strcmp(rest + 1, name) == 0)
            return true;
    }
    return false;
}

struct place {
    struct sim_inode *directory;
    bool gives_up_file;
    const char *when;
};

static void check_file(struct place place, const char *name, uint64_t from, uint64_t to)
{
    const struct sim_inode *file = sim_directory_find(place.directory, name);
    const char *problem = NULL;
    if (!file && (sim_is_excused(SIM_CLAUSE_FILES, sim_this_host(), sim_now_us()) ||
                  (place.gives_up_file && is_in_quarantine(place.directory, name))))
        return;
    if (!file)
        problem = "is missing";
    else if (!sim_inode_has_durable_path(file))
        problem = "has no durable name";
    else if (!sim_file_is_durable(file, from, to))
        problem = "has bytes that the device lacks";
    if (problem)
        SIM_FAIL(DURABILITY, sim_this_host(), "%s %s when %s", name, problem, place.when);
}

/* The preallocated segment is replaced under its name if it is too short. If the sync of the
 * directory fails then, a power loss leaves either file, and neither has a record. */
static bool is_replaced_while_empty(struct sim_inode *directory, uint64_t number)
{
    const struct written_wal *wal = wal_in(directory);
    if (wal->process != sim_this_process() || number != wal->manifest.last_segment)
        return false;
    if (number <= wal->manifest.checkpoint.segment ||
        (wal->batch.directory == directory && number <= wal->batch.segment))
        return false;
    const struct zn_datafile file = zn_datafile_segment(number);
    return sim_directory_keeps_name(directory, file.name) &&
           !sim_inode_has_durable_path(sim_directory_find(directory, file.name));
}

static void check_segments(struct place place, const struct zn_manifest *manifest)
{
    const struct zn_checkpoint *checkpoint = &manifest->checkpoint;
    for (uint64_t number = checkpoint->first; number <= manifest->last_segment; number++) {
        if (is_replaced_while_empty(place.directory, number)) {
            ZN_SOMETIMES(true, "the manifest names a segment whose replacement is not durable");
            continue;
        }
        uint64_t bytes =
            number == checkpoint->segment ? checkpoint->bytes : ZN_SEGMENT_HEADER_BYTES;
        check_file(place, zn_datafile_segment(number).name, 0, bytes);
    }
}

/* A manifest shrinks when a log is removed. A failed update may have left bytes behind the present
 * copies, which no later update writes again, and which nobody reads. */
static void check_manifest_copies(struct place place)
{
    const struct sim_inode *file = sim_directory_find(place.directory, ZN_MANIFEST_NAME);
    uint8_t length[8] = {0};
    if (file)
        (void)sim_file_read(file, length, sizeof length, ZN_STAMP_BYTES);
    uint64_t bytes = zn_le64_get(length);
    assert(!file || bytes > ZN_MIRROR_OVERHEAD_BYTES);
    check_file(place, ZN_MANIFEST_NAME, 0, bytes);
    check_file(place, ZN_MANIFEST_NAME, ZN_MANIFEST_SLOT_BYTES, ZN_MANIFEST_SLOT_BYTES + bytes);
}

SIM_WRAP(zn_manifest_write);
int __wrap_zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                             const struct zn_manifest_entries *entries, struct zn_fault *fault)
{
    if (sim_fs_inode(dir)->is_deleted)
        return __real_zn_manifest_write(dir, mirror, manifest, entries, fault);
    struct written_wal *wal = wal_in(sim_fs_inode(dir));
    struct place place = {sim_fs_inode(dir), wal->gives_up_file, "the manifest comes to name it"};
    check_segments(place, manifest);
    place.when = "the manifest still names it";
    if (wal->process == sim_this_process())
        check_segments(place, &wal->manifest);
    int rc = __real_zn_manifest_write(dir, mirror, manifest, entries, fault);
    if (rc == 0) {
        place.when = "its update has succeeded";
        check_manifest_copies(place);
        wal->process = sim_this_process();
        wal->manifest = *manifest;
        sim_verdict_count(SIM_PROGRESS_MANIFESTS);
    }
    return rc;
}

static void check_files_of_log(struct place place, const struct zn_metadata *metadata)
{
    if (metadata->snapshot_index != 0)
        check_file(place, zn_datafile_snapshot(metadata->snapshot_index).name, 0, WHOLE);
    for (uint64_t number = metadata->moved_first; number < metadata->moved_end; number++)
        check_file(place, zn_datafile_moved(number).name, 0, WHOLE);
}

/* Raft may have dropped all entries that a snapshot covers, so an older snapshot must not replace
 * it. Index 0 means that a corrupt snapshot was quarantined, or that a restore was undone. */
static void check_snapshot_advances(const struct zn_metadata *before,
                                    const struct zn_metadata *after)
{
    if (after->snapshot_index != 0 && after->snapshot_index < before->snapshot_index)
        SIM_FAIL(DURABILITY, sim_this_host(),
                 "log %u: replaces its snapshot of entry %" PRIu64 " with one of entry %" PRIu64,
                 sim_log_named(after->log), before->snapshot_index, after->snapshot_index);
}

SIM_WRAP(zn_metadata_write);
int __wrap_zn_metadata_write(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                             struct zn_fault *fault)
{
    if (dir < 0 || sim_fs_inode(dir)->is_deleted)
        return __real_zn_metadata_write(dir, mirror, metadata, fault);
    struct written_log *log = log_named(metadata->log);
    struct place place = {sim_fs_inode(dir), log->gives_up_file, "the metadata comes to name it"};
    check_files_of_log(place, metadata);
    if (mirror->sequence == 0)
        *log = (struct written_log){.directory = place.directory};
    place.when = "the metadata still names it";
    if (log->process == sim_this_process()) {
        check_files_of_log(place, &log->metadata);
        check_snapshot_advances(&log->metadata, metadata);
    }
    int rc = __real_zn_metadata_write(dir, mirror, metadata, fault);
    if (rc != 0)
        return rc;
    place.when = "its update has succeeded";
    check_file(place, ZN_METADATA_NAME, 0, METADATA_COPIES_BYTES);
    log->process = sim_this_process();
    log->metadata = *metadata;
    sim_verdict_count(SIM_PROGRESS_METADATA);
    return 0;
}

/* A startup does not write the metadata again if its completion mark says that it is durable. */
SIM_WRAP(zn_logdir_sync);
int __wrap_zn_logdir_sync(struct zn_logdir *files, struct zn_fault *fault)
{
    struct written_log *log = log_named(zn_datafile_log(&files->file));
    if (!files->mirror.is_unsure && log->process != sim_this_process()) {
        const struct place place = {subdirectory_of(files), log->gives_up_file,
                                    "a start relies on it without a sync"};
        ZN_SOMETIMES(files->fd < 0, "a log is recovered while its subdirectory cannot be opened");
        assert(place.directory || sim_is_excused(SIM_CLAUSE_FILES, sim_this_host(), sim_now_us()));
        if (place.directory) {
            check_file(place, ZN_METADATA_NAME, 0, METADATA_COPIES_BYTES);
            check_files_of_log(place, &files->metadata);
        }
        log->process = sim_this_process();
        log->metadata = files->metadata;
    }
    return __real_zn_logdir_sync(files, fault);
}

/* ---- a quarantine needs a cause ---- */

static void check_cause(const struct sim_inode *file, const char *name, bool *gives_up_file)
{
    const struct sim_host *host = sim_this_host();
    if (file && file->read_errors_n >= ZN_UNREADABLE_TRIES)
        *gives_up_file = true;
    if (!*gives_up_file && !sim_is_excused(SIM_CLAUSE_FILES, host, sim_now_us()))
        SIM_FAIL(DURABILITY, host, "%s is quarantined without a cause", name);
}

SIM_WRAP(zn_quarantine_wal);
int __wrap_zn_quarantine_wal(struct zn_datadir *dir, const struct zn_fault *cause,
                             struct zn_fault *fault)
{
    const char *name = cause->file;
    struct sim_inode *directory = sim_fs_inode(dir->fd);
    const struct sim_inode *file = sim_directory_find(directory, name);
    /* While every open() fails, a segment that was never created looks like an unreadable one. */
    bool was_never_created = !file && dir->manifest.last_segment == 0;
    if (!directory->is_deleted &&
        (!was_never_created || directory->hidden_misses_n < ZN_UNREADABLE_TRIES))
        check_cause(file, name, &wal_in(directory)->gives_up_file);
    return __real_zn_quarantine_wal(dir, cause, fault);
}

/* Its records may follow its snapshot there without a cause of their own. */
SIM_WRAP(zn_quarantine_log);
int __wrap_zn_quarantine_log(struct zn_logdir *log, const char *name, uint64_t first_new,
                             struct zn_fault *fault)
{
    const struct sim_inode *file =
        log->fd < 0 ? NULL : sim_directory_find(sim_fs_inode(log->fd), name);
    if (!file)
        file = sim_directory_find(sim_fs_inode(log->parent->fd), name);
    check_cause(file, name, &log_named(log->metadata.log)->gives_up_file);
    return __real_zn_quarantine_log(log, name, first_new, fault);
}

SIM_WRAP(zn_logdir_abandon_wal);
int __wrap_zn_logdir_abandon_wal(struct zn_logdir *log, uint64_t wal_first, struct zn_fault *fault)
{
    check_cause(NULL, "the WAL of a log", &log_named(zn_datafile_log(&log->file))->gives_up_file);
    return __real_zn_logdir_abandon_wal(log, wal_first, fault);
}

/* ---- rule 2 ---- */

static uint64_t digest(const struct zn_raft_record *record)
{
    const uint64_t position[] = {record->first_index, record->prev_term, record->entries_n,
                                 record->commit_index};
    return 1 | zn_checksum(position, sizeof position,
                           zn_checksum(&record->state, sizeof record->state, 0));
}

SIM_WRAP(zn_batch_add);
int __wrap_zn_batch_add(struct zn_batch *batch, uint64_t storage_id,
                        const struct zn_raft_record *record)
{
    struct written_log *log = log_with(storage_id);
    log->unsure[log->unsure_n++ % UNSURE_MAX] = digest(record);
    return __real_zn_batch_add(batch, storage_id, record);
}

static bool file_has(const struct sim_inode *file, const struct zn_bytes *bytes, uint64_t offset)
{
    void *found = sim_alloc(bytes->n);
    bool is_equal = sim_file_read(file, found, bytes->n, offset) == bytes->n &&
                    memcmp(found, bytes->data, bytes->n) == 0;
    sim_free(found);
    return is_equal;
}

static int note_durable(const struct zn_record *record, void *arg)
{
    const struct zn_record_visitor *visitor = arg;
    struct written_log *log = log_with(record->storage_id);
    log->directory = find(sim_path_of_subdirectory(sim_log_named(log->metadata.log)));
    log->loss_epoch = log->metadata.loss_epoch;
    log->durable = log->unsure[(log->unsure_n - 1) % UNSURE_MAX];
    log->unsure_n = 0;
    return visitor->take(record, visitor->arg);
}

SIM_WRAP(zn_wal_written);
void __wrap_zn_wal_written(struct zn_wal *wal, struct zn_batch *batch,
                           const struct zn_record_visitor *visitor)
{
    const struct zn_segment *segment = &wal->current.segment;
    const struct zn_datafile file = zn_datafile_segment(segment->number);
    struct sim_inode *directory = sim_fs_inode(wal->current.fd)->parent;
    const struct sim_host *host = sim_this_host();
    if (directory->is_deleted) { /* the replica has yet to notice that */
        __real_zn_wal_written(wal, batch, visitor);
        return;
    }
    check_file((struct place){directory, false, "a batch counts as written"}, file.name,
               segment->bytes, segment->bytes + batch->bytes.n);
    if (!file_has(sim_fs_inode(wal->current.fd), &batch->bytes, segment->bytes) &&
        !sim_is_excused(SIM_CLAUSE_FILES, host, sim_now_us()))
        SIM_FAIL(DURABILITY, host, "%s lacks a part of a batch that counts as written", file.name);
    struct written_wal *written = wal_in(directory);
    if (written->manifest.last_segment < segment->number)
        SIM_FAIL(DURABILITY, host, "%s takes a batch before the manifest names it", file.name);
    written->batch = (struct written_batch){directory, written->manifest.loss_epoch,
                                            segment->number, segment->bytes};
    sim_verdict_count(SIM_PROGRESS_WAL_BATCHES);
    __real_zn_wal_written(wal, batch, &(struct zn_record_visitor){note_durable, (void *)visitor});
}

/* ---- a directory that is emptied in its place ---- */

/* The hooks know a WAL by its directory, which will now get another WAL. */
static void forget_wal(int dir, const char *name)
{
    const struct sim_inode *directory = sim_directory_find(sim_fs_inode(dir), name);
    struct written_wal *wals = all_wals[sim_this_host()->number];
    for (struct written_wal *wal = wals; wal < wals + SIM_LOGS_MAX; wal++)
        if (wal->batch.directory == directory)
            wal->batch.directory = nullptr;
}

SIM_WRAP(zn_aside_move);
int __wrap_zn_aside_move(int dir, const char *name, const char *copy)
{
    forget_wal(dir, name);
    return __real_zn_aside_move(dir, name, copy);
}

SIM_WRAP(zn_aside_delete);
int __wrap_zn_aside_delete(int dir, const char *name)
{
    forget_wal(dir, name);
    return __real_zn_aside_delete(dir, name);
}

/* ---- a start ---- */

/* Only compaction or a quarantine may take batches away. But a corrupt last one looks torn. */
static void check_end_of_wal(const struct zn_wal *wal, const struct zn_datadir *dir)
{
    const struct sim_host *host = sim_this_host();
    const struct sim_inode *directory = sim_fs_inode(dir->fd);
    struct written_wal *written = wal_in(directory);
    const struct written_batch last = written->batch;
    written->batch.directory = NULL;
    written->gives_up_file = false;
    if (last.directory != directory || last.loss_epoch != dir->manifest.loss_epoch)
        return;
    /* Compaction may pass the last batch while the first write to the next segment fails. That no
     * log needed it shows in its replay. */
    if (last.segment < dir->manifest.checkpoint.first) {
        ZN_SOMETIMES(true, "a start finds the last written segment compacted");
        return;
    }
    const struct zn_segment *found = &wal->current.segment;
    uint64_t end = found->number == last.segment ? found->bytes : ZN_SEGMENT_HEADER_BYTES;
    if (found->number > last.segment || end > last.offset)
        return;
    if (!sim_is_excused(SIM_CLAUSE_FILES, host, sim_now_us()) || end != last.offset)
        SIM_FAIL(DURABILITY, host, "a start drops written records of %s",
                 zn_datafile_segment(last.segment).name);
    unsigned logs_n = sim_is_managed() ? SIM_SYSTEM_LOG + 1 : sim_world.plan->logs;
    for (unsigned log = 0; log < logs_n; log++)
        if (find(sim_path_of_data(log)) == directory)
            all_logs[host->number][log].directory = NULL;
}

SIM_WRAP(zn_wal_scan);
int __wrap_zn_wal_scan(struct zn_wal *wal, struct zn_wal_index *index, const struct zn_datadir *dir,
                       struct zn_fault *fault)
{
    int rc = __real_zn_wal_scan(wal, index, dir, fault);
    if (rc == 0)
        check_end_of_wal(wal, dir);
    return rc;
}

/* The page cache outlives a process. */
SIM_WRAP(zn_wal_settle);
int __wrap_zn_wal_settle(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault)
{
    int rc = __real_zn_wal_settle(wal, dir, fault);
    const struct place place = {sim_fs_inode(dir->fd), false, "a start has replayed it"};
    struct zn_segment segment = {0};
    while (rc == 0 && zn_wal_segment_from(wal, segment.number + 1, &segment))
        check_file(place, zn_datafile_segment(segment.number).name, 0, segment.bytes);
    return rc;
}

struct watched_replay {
    const struct zn_replay *replay;
    uint64_t last; /* a digest; 0: there was no record */
};

static int watch_record(const struct zn_raft_record *record, void *arg)
{
    struct watched_replay *watched = arg;
    watched->last = digest(record);
    return watched->replay->take(record, watched->replay->arg);
}

static bool may_end_with(const struct written_log *log, uint64_t last)
{
    for (size_t i = 0; i < sim_min(log->unsure_n, UNSURE_MAX); i++)
        if (log->unsure[i] == last)
            return true;
    return last == log->durable;
}

SIM_WRAP(zn_history_recover);
int __wrap_zn_history_recover(struct zn_history *history, const struct zn_logdir *files,
                              const struct zn_replay *replay, struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &files->metadata;
    struct written_log *log = log_named(metadata->log);
    struct watched_replay watched = {replay, 0};
    int rc = __real_zn_history_recover(history, files, &(struct zn_replay){watch_record, &watched},
                                       fault);
    if (rc != 0)
        return rc;
    log->gives_up_file = false;
    if (log->directory && log->directory == subdirectory_of(files) &&
        log->loss_epoch == metadata->loss_epoch && !may_end_with(log, watched.last))
        SIM_FAIL(DURABILITY, sim_this_host(), "log %u: a start %s", sim_log_named(metadata->log),
                 log->durable != 0 ? "lacks its last record, and knows of no loss"
                                   : "replays records that it has never written");
    return 0;
}

/* ---- scrubbing ---- */

/* No run lasts a day, and before the first step of the plan there is no cause for a second pass. */
SIM_WRAP(zn_scrub_wal_step);
int __wrap_zn_scrub_wal_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault)
{
    if (scrub->kind == ZN_DATAFILE_MANIFEST &&
        !sim_is_excused(SIM_CLAUSE_SCRUBS, nullptr, sim_now_us())) {
        const struct sim_host *host = sim_this_host();
        ptrdiff_t log = wal_in(sim_fs_inode(dir->fd)) - all_wals[host->number];
        if (scrubbed_by[host->number][log] == sim_this_process())
            SIM_FAIL(RESOURCES, host, "log %td: is scrubbed again without a cause", log);
        scrubbed_by[host->number][log] = sim_this_process();
    }
    return __real_zn_scrub_wal_step(scrub, dir, fault);
}
