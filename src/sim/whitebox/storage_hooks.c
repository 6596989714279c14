/* SPDX-License-Identifier: MIT */
/*
 * The three rules of order in docs/internals/storage.md, held against the simulated device at the
 * moment when storage relies on them. So a missing sync fails without a power loss. And the
 * cost of scrubbing.
 */
#include <assert.h>
#include <string.h>

#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "storage/quarantine.h"
#include "storage/scrub.h"
#include "storage/wal.h"

#define WHOLE UINT64_MAX

/* What was last written to a data directory. */
static struct written {
    const struct sim_process *process; /* that wrote the manifest */
    struct zn_manifest manifest;
    bool gives_up_file; /* a sound one that it could not read; until recovery has succeeded */
    struct written_record {
        const struct sim_inode *directory; /* NULL: there was none since the last start */
        uint64_t loss, segment, offset;
    } record;
} all_written[SIM_REPLICAS_MAX][SIM_LOGS_MAX];

static unsigned log_of(const struct sim_inode *directory)
{
    unsigned log = 0;
    while (sim_disk_find(sim_this_machine()->disk, sim_path_of_data(log).text) != directory) {
        log++;
        assert(log < SIM_LOGS_MAX);
    }
    return log;
}

/* A quarantine renames files first, and then takes them out of the manifest. */
static bool is_given_up(const struct sim_inode *directory, const char *name)
{
    struct zn_datafile file, aside;
    if (!all_written[sim_this_host()->number][log_of(directory)].gives_up_file ||
        !zn_datafile_parse(name, &file))
        return false;
    for (size_t i = 0; i < directory->links.n; i++)
        if (zn_datafile_parse(directory->links.at[i].name, &aside) &&
            aside.kind == ZN_DATAFILE_QUARANTINED &&
            strcmp(aside.name, zn_datafile_quarantined(&file, aside.number).name) == 0)
            return true;
    return false;
}

static void check_file(struct sim_inode *directory, const char *name, uint64_t from, uint64_t to,
                       const char *when)
{
    const struct sim_inode *file = sim_directory_find(directory, name);
    const char *problem = NULL;
    if (!file && (sim_this_host()->has_lost_files || is_given_up(directory, name)))
        return;
    if (!file)
        problem = "is missing";
    else if (!sim_inode_has_durable_path(file))
        problem = "has no durable name";
    else if (!sim_file_is_durable(file, from, to))
        problem = "has bytes that the device lacks";
    if (problem)
        SIM_FAIL(DURABILITY, sim_this_host(), "log %u: %s %s when %s", log_of(directory), name,
                 problem, when);
}

static void check_named_files(struct sim_inode *directory, const struct zn_manifest *manifest,
                              const char *when)
{
    const struct zn_checkpoint *checkpoint = &manifest->checkpoint;
    if (manifest->snapshot_index != 0)
        check_file(directory, zn_datafile_snapshot(manifest->snapshot_index).name, 0, WHOLE, when);
    for (uint64_t number = checkpoint->first; number <= manifest->last_segment; number++) {
        uint64_t bytes =
            number == checkpoint->segment ? checkpoint->bytes : ZN_SEGMENT_HEADER_BYTES;
        check_file(directory, zn_datafile_segment(number).name, 0, bytes, when);
    }
}

/* Rules 1 and 3. */
SIM_WRAP(zn_manifest_write);
int __wrap_zn_manifest_write(int dir, const struct zn_manifest *manifest, int *other,
                             struct zn_fault *fault)
{
    struct sim_inode *directory = sim_fs_inode(dir);
    struct written *written = &all_written[sim_this_host()->number][log_of(directory)];
    check_named_files(directory, manifest, "the manifest comes to name it");
    if (written->process == sim_this_process())
        check_named_files(directory, &written->manifest, "the manifest still names it");
    int rc = __real_zn_manifest_write(dir, manifest, other, fault);
    if (rc == 0) {
        check_file(directory, ZN_MANIFEST_NAME, 0, WHOLE, "its update has succeeded");
        written->process = sim_this_process();
        written->manifest = *manifest;
    }
    return rc;
}

/* A quarantine needs a cause. The WAL may follow its snapshot there without one of its own. */
SIM_WRAP(zn_quarantine);
int __wrap_zn_quarantine(struct zn_datadir *dir, const char *name, struct zn_fault *fault)
{
    const struct sim_host *host = sim_this_host();
    struct sim_inode *directory = sim_fs_inode(dir->fd);
    struct written *written = &all_written[host->number][log_of(directory)];
    const struct sim_inode *file = sim_directory_find(directory, name);
    if (file && file->read_errors_n >= ZN_UNREADABLE_TRIES)
        written->gives_up_file = true;
    if (!written->gives_up_file && !host->has_lost_files)
        SIM_FAIL(DURABILITY, host, "log %u: %s is quarantined without a cause", log_of(directory),
                 name);
    return __real_zn_quarantine(dir, name, fault);
}

static bool file_has(const struct sim_inode *file, const struct zn_bytes *bytes, uint64_t offset)
{
    void *found = sim_alloc(bytes->n);
    bool is_equal = sim_file_read(file, found, bytes->n, offset) == bytes->n &&
                    memcmp(found, bytes->data, bytes->n) == 0;
    sim_free(found);
    return is_equal;
}

/* Rule 2. */
SIM_WRAP(zn_wal_written);
void __wrap_zn_wal_written(struct zn_wal *wal, const struct zn_record *record)
{
    const struct zn_segment *segment = &wal->current.segment;
    const struct zn_datafile file = zn_datafile_segment(segment->number);
    struct sim_inode *directory = sim_fs_inode(wal->current.fd)->parent;
    const struct sim_host *host = sim_this_host();
    unsigned log = log_of(directory);
    check_file(directory, file.name, segment->bytes, segment->bytes + record->bytes.n,
               "a record counts as written");
    if (!host->has_lost_files &&
        !file_has(sim_fs_inode(wal->current.fd), &record->bytes, segment->bytes))
        SIM_FAIL(DURABILITY, host, "log %u: %s lacks a part of a record that counts as written",
                 log, file.name);
    struct written *written = &all_written[host->number][log];
    if (written->manifest.last_segment < segment->number)
        SIM_FAIL(DURABILITY, host, "log %u: %s takes a record before the manifest names it", log,
                 file.name);
    written->record =
        (struct written_record){directory, written->manifest.loss, segment->number, segment->bytes};
    __real_zn_wal_written(wal, record);
}

/* No run lasts a day, and before the first step of the plan there is no cause for a second pass. */
SIM_WRAP(zn_scrub_step);
int __wrap_zn_scrub_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault)
{
    static const struct sim_process *scrubbed_by[SIM_REPLICAS_MAX][SIM_LOGS_MAX];
    const struct sim_plan *plan = sim_world.plan;
    bool is_undisturbed = plan->steps_n == 0 || sim_now_us() < plan->steps[0].at_ms * ZN_MS;
    if (is_undisturbed && scrub->kind == ZN_DATAFILE_MANIFEST) {
        const struct sim_host *host = sim_this_host();
        unsigned log = log_of(sim_fs_inode(dir->fd));
        if (scrubbed_by[host->number][log] == sim_this_process())
            SIM_FAIL(RESOURCES, host, "log %u: is scrubbed again without a cause", log);
        scrubbed_by[host->number][log] = sim_this_process();
    }
    return __real_zn_scrub_step(scrub, dir, fault);
}

/* Only a quarantine may take records away. But a corrupt last one looks torn. */
static void check_end_of_wal(const struct zn_wal *wal, const struct zn_datadir *dir)
{
    const struct sim_host *host = sim_this_host();
    const struct sim_inode *directory = sim_fs_inode(dir->fd);
    struct written *written = &all_written[host->number][log_of(directory)];
    const struct written_record last = written->record;
    written->record.directory = NULL;
    written->gives_up_file = false;
    if (last.directory != directory || last.loss != dir->manifest.loss)
        return;
    const struct zn_segment *found = &wal->current.segment;
    uint64_t end = found->number == last.segment ? found->bytes : ZN_SEGMENT_HEADER_BYTES;
    bool has_last = found->number > last.segment || end > last.offset;
    if (!has_last && !(host->has_lost_files && end == last.offset))
        SIM_FAIL(DURABILITY, host, "log %u: a start drops written records of %s", log_of(directory),
                 zn_datafile_segment(last.segment).name);
}

/* The page cache outlives a process. */
SIM_WRAP(zn_wal_recover);
int __wrap_zn_wal_recover(struct zn_wal *wal, struct zn_datadir *dir,
                          const struct zn_replay *replay, struct zn_fault *fault)
{
    int rc = __real_zn_wal_recover(wal, dir, replay, fault);
    if (rc == 0)
        check_end_of_wal(wal, dir);
    struct zn_segment segment = {0};
    while (rc == 0 && zn_wal_segment_from(wal, segment.number + 1, &segment))
        check_file(sim_fs_inode(dir->fd), zn_datafile_segment(segment.number).name, 0,
                   segment.bytes, "a start has replayed it");
    return rc;
}
