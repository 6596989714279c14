/* SPDX-License-Identifier: MIT */
#include "storage/inspect.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "storage/header.h"
#include "storage/segment.h"
#include "storage/snapshots.h"

/* ---- verdicts ---- */

__attribute__((format(printf, 4, 5))) static void
judge(struct zn_inspection *x, const char *name, enum zn_verdict verdict, const char *format, ...)
{
    static const bool is_healthy[] = {
#define IS_HEALTHY(name, word, is_healthy) is_healthy,
        ZN_VERDICTS(IS_HEALTHY)
#undef IS_HEALTHY
    };
    if (!is_healthy[verdict])
        x->is_sound = false;
    if (x->files_n == x->files_max) {
        size_t max = 2 * x->files_max + 16;
        struct zn_inspected_file *files = realloc(x->files, max * sizeof *files);
        if (!files) {
            x->is_incomplete = true;
            return;
        }
        x->files = files;
        x->files_max = max;
    }
    struct zn_inspected_file *file = &x->files[x->files_n++];
    file->verdict = verdict;
    snprintf(file->name, sizeof file->name, "%s", name);
    va_list args;
    va_start(args, format);
    vsnprintf(file->detail, sizeof file->detail, format, args);
    va_end(args);
}

static enum zn_verdict verdict_of(const struct zn_fault *fault)
{
    if (fault->error != 0)
        return ZN_VERDICT_UNREADABLE;
    return fault->code == ZMQNET_EPROTO ? ZN_VERDICT_CORRUPT : ZN_VERDICT_REFUSED;
}

static void judge_fault(struct zn_inspection *x, const struct zn_fault *fault)
{
    judge(x, fault->file, verdict_of(fault), "%s", fault->what);
}

/* ---- entries ---- */

static void set_configuration(struct zn_inspection *x, struct zn_raft_command *members)
{
    zn_raft_command_drop(&x->members);
    x->members = zn_raft_command_ref(members);
}

static void truncate_entries(struct zn_inspection *x, uint64_t first)
{
    while (x->entries_n > 0 && x->entries[x->entries_n - 1].index >= first)
        zn_raft_command_drop(&x->entries[--x->entries_n].command);
    if (x->entries_n > 0 && x->entries[x->entries_n - 1].last_index >= first)
        x->entries[x->entries_n - 1].last_index = first - 1;
}

static bool is_wanted(const struct zn_inspection *x, uint64_t index)
{
    return index >= x->wanted_first && index <= x->wanted_last;
}

static bool continues_run(const struct zn_inspection *x, const struct zn_inspected_entry *entry)
{
    if (x->entries_n == 0 || entry->command || is_wanted(x, entry->index))
        return false;
    const struct zn_inspected_entry *run = &x->entries[x->entries_n - 1];
    return !run->command && !is_wanted(x, run->index) && run->term == entry->term &&
           run->last_index + 1 == entry->index;
}

static int add_entries(struct zn_inspection *x, const struct zn_raft_record *record)
{
    if (x->entries_max - x->entries_n < record->entries_n) {
        size_t max = 2 * x->entries_max + record->entries_n;
        struct zn_inspected_entry *entries = realloc(x->entries, max * sizeof *entries);
        if (!entries)
            return ZMQNET_ENOMEM;
        x->entries = entries;
        x->entries_max = max;
    }
    for (uint32_t i = 0; i < record->entries_n; i++) {
        uint64_t index = record->first_index + i;
        struct zn_inspected_entry entry = {index, index, record->entries[i].term, NULL};
        if (is_wanted(x, index) || zn_raft_is_configuration(record->entries[i].command))
            entry.command = zn_raft_command_ref(record->entries[i].command);
        if (continues_run(x, &entry))
            x->entries[x->entries_n - 1].last_index = index;
        else
            x->entries[x->entries_n++] = entry;
    }
    return 0;
}

static bool has_entry(const struct zn_inspection *x, uint64_t index, uint64_t term)
{
    for (size_t i = x->entries_n; i > 0 && x->entries[i - 1].last_index >= index; i--)
        if (x->entries[i - 1].index <= index)
            return x->entries[i - 1].term == term;
    return false;
}

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    struct zn_inspection *x = arg;
    if (x->term < record->state.term)
        x->term = record->state.term;
    x->member_id = record->state.member_id;
    bool is_from_witness = record->prev_term == UINT64_MAX;
    if (is_from_witness) {
        truncate_entries(x, 0);
        if (record->first_index >= x->snapshot.index)
            set_configuration(x, record->entries[0].command);
        return 0;
    }
    truncate_entries(x, record->first_index);
    /* A snapshot of the leader has come between, and has replaced the log. */
    if (x->is_sound && !has_entry(x, record->first_index - 1, record->prev_term))
        truncate_entries(x, 0);
    return add_entries(x, record);
}

/* After the last record. */
static void settle_entries(struct zn_inspection *x)
{
    const struct zn_raft_snapshot *snapshot = &x->snapshot;
    bool overlaps = x->entries_n > 0 && x->entries[0].index <= snapshot->index;
    if (x->is_sound && overlaps && !has_entry(x, snapshot->index, snapshot->term))
        truncate_entries(x, 0);
    for (size_t i = 0; i < x->entries_n; i++)
        if (x->entries[i].index > snapshot->index &&
            zn_raft_is_configuration(x->entries[i].command))
            set_configuration(x, x->entries[i].command);
}

/* ---- single files ---- */

static void judge_segment(struct zn_inspection *x, const struct zn_segment_reader *reader)
{
    const struct zn_segment *segment = &reader->segment;
    const char *name = reader->input.name;
    const char *torn = reader->is_torn ? "; its last record is torn, as after a power loss" : "";
    if (segment->first < segment->end && x->entries_n > 0)
        judge(x, name, ZN_VERDICT_SOUND, "entries %" PRIu64 "..%" PRIu64 "%s", segment->first,
              segment->end - 1, torn);
    else
        judge(x, name, ZN_VERDICT_SOUND, "no entries%s", torn);
}

static void judge_snapshot(struct zn_inspection *x, const struct zn_snapshot_reader *reader)
{
    x->snapshot = reader->header.of;
    x->term = x->snapshot.term;
    x->names_log = reader->names_log;
    memcpy(x->log, reader->label.log, sizeof x->log);
    set_configuration(x, reader->members);
    judge(x, reader->input.name, ZN_VERDICT_SOUND, "%" PRIu64 " bytes%s", x->snapshot.bytes,
          reader->is_format_1 ? "; of zmqnet 0.1.0, so its index and term are unchecked" : "");
}

static int add_unapplied(struct zn_inspection *x, const struct zn_snapshot_reader *reader,
                         struct zn_fault *fault)
{
    if (reader->unapplied.n == 0)
        return 0;
    struct zn_reader in = {reader->unapplied.data, reader->unapplied.data + reader->unapplied.n};
    int rc = 0;
    while (rc == 0 && zn_reader_left(&in) > 0) {
        struct zn_raft_record record;
        struct zn_entries entries = {0};
        struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
        rc = zn_raft_record_decode(&in, &record, &entries, promises);
        if (rc == 0)
            rc = add_entries(x, &record);
        zn_entries_free(&entries);
    }
    if (rc == ZMQNET_ENOMEM)
        return zn_fault_io(fault, reader->input.name, ENOMEM);
    return rc == 0 ? 0 : zn_fault_corrupt(fault, reader->input.name, "its entries are malformed");
}

static void inspect_backup(struct zn_inspection *x, const char *path)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    x->kind = ZN_INSPECTED_BACKUP;
    if (zn_snapshot_open_backup(&reader, path, &fault) == 0 &&
        zn_snapshot_verify(&reader, &fault) == 0 && zn_snapshot_validate(&reader, &fault) == 0 &&
        add_unapplied(x, &reader, &fault) == 0)
        judge_snapshot(x, &reader);
    else
        judge_fault(x, &fault);
    x->log_id = reader.header.log_id;
    zn_snapshot_close(&reader);
}

/* For one in quarantine, say. */
static void inspect_lone_segment(struct zn_inspection *x, const char *path)
{
    const struct zn_replay replay = {replay_record, x};
    struct zn_segment_reader reader;
    struct zn_fault fault;
    x->kind = ZN_INSPECTED_SEGMENT;
    if (zn_segment_open_path(&reader, path, &fault) != 0 ||
        zn_segment_read_tail(&reader, &replay, &fault) != 0)
        judge_fault(x, &fault);
    else if (reader.is_torn) /* without the manifest, nobody knows that it was never durable */
        judge(x, path, ZN_VERDICT_CORRUPT, "its last record is torn or corrupt");
    else
        judge_segment(x, &reader);
    zn_segment_salvage(&reader, &replay);
    zn_segment_close(&reader);
    settle_entries(x);
}

/* ---- a data directory ---- */

static void inspect_snapshot(struct zn_inspection *x, int dir)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    if (zn_snapshot_recover(&reader, dir, &x->manifest, &fault) == 0)
        judge_snapshot(x, &reader);
    else
        judge_fault(x, &fault);
    zn_snapshot_close(&reader);
}

/* Of the segments with records that a recovery would read. */
struct wal_extent {
    uint64_t next_segment; /* the first one that is not among them */
    bool has_gap;          /* a later one is */
    uint64_t first_index;  /* as in struct zn_segment */
};

static void extend(struct wal_extent *extent, const struct zn_segment *segment)
{
    if (segment->number < extent->next_segment || !zn_segment_has_records(segment))
        return;
    if (segment->number == extent->next_segment)
        extent->next_segment++;
    else
        extent->has_gap = true;
    if (extent->first_index > segment->first)
        extent->first_index = segment->first;
}

static void overrule(struct zn_inspection *x, uint64_t segment, const char *why)
{
    x->is_sound = false;
    for (size_t i = 0; i < x->files_n; i++) {
        struct zn_inspected_file *file = &x->files[i];
        if (strcmp(file->name, zn_datafile_segment(segment).name) == 0) {
            file->verdict = ZN_VERDICT_CORRUPT;
            snprintf(file->detail, sizeof file->detail, "%s", why);
        }
    }
}

/* As zn_wal_recover(): files that are sound one by one also have to fit together. */
static void judge_extent(struct zn_inspection *x, const struct wal_extent *extent)
{
    if (extent->has_gap)
        overrule(x, extent->next_segment, "its records are gone");
    else if (extent->first_index != UINT64_MAX &&
             extent->first_index > x->manifest.snapshot_index + 1)
        overrule(x, x->manifest.checkpoint.first, "no snapshot has the entries before it");
}

/* Returns whether another segment may follow. */
static bool inspect_segment(struct zn_inspection *x, int dir, uint64_t number,
                            struct wal_extent *extent)
{
    const struct zn_manifest *manifest = &x->manifest;
    const struct zn_replay replay = {replay_record, x};
    struct zn_segment_reader reader;
    struct zn_fault fault;
    int rc = zn_segment_open(&reader, dir, manifest->storage_id, number, ZN_IO_CACHED, &fault);
    bool is_open = rc == 0;
    bool is_required = rc != ZMQNET_EPROTO || number <= manifest->last_segment;
    bool is_last = rc != 0 && number > manifest->last_segment;
    if (rc == 0)
        rc = zn_segment_read_all(&reader, dir, &manifest->checkpoint, &replay, &fault);
    if (rc == 0)
        judge_segment(x, &reader);
    else if (number < manifest->checkpoint.first) /* recovery never reads it */
        judge(x, reader.file.name, ZN_VERDICT_UNUSED, "obsolete, so this does no harm: %s: %s",
              fault.file, fault.what);
    else if (strcmp(fault.file, reader.file.name) != 0)
        judge(x, reader.file.name, ZN_VERDICT_UNCHECKED, "because of %s: %s", fault.file,
              fault.what);
    else if (is_required)
        judge_fault(x, &fault);
    if (is_open && rc == ZMQNET_EPROTO)
        zn_segment_salvage(&reader, &replay);
    extend(extent, &reader.segment);
    zn_segment_close(&reader);
    return !is_last;
}

static void inspect_wal(struct zn_inspection *x, int dir, const struct zn_listing *listing)
{
    /* Also the segments that the snapshot covers, as far as they lead up to the others. */
    uint64_t number = x->manifest.checkpoint.first;
    for (size_t i = listing->n; i > 0 && number > 1; i--) {
        const struct zn_datafile *file = &listing->files[i - 1];
        if (file->kind == ZN_DATAFILE_SEGMENT && file->number == number - 1)
            number--;
    }
    struct wal_extent extent = {.next_segment = x->manifest.checkpoint.first,
                                .first_index = UINT64_MAX};
    while (inspect_segment(x, dir, number, &extent))
        number++;
    if (x->is_sound)
        judge_extent(x, &extent);
    settle_entries(x);
}

static bool is_judged(const struct zn_inspection *x, const char *name)
{
    for (size_t i = 0; i < x->files_n; i++)
        if (strcmp(x->files[i].name, name) == 0)
            return true;
    return false;
}

static void inspect_datadir(struct zn_inspection *x, int dir, const struct zn_listing *listing)
{
    struct zn_fault fault;
    int other;
    bool has_manifest = zn_manifest_read(dir, &x->manifest, &other, &fault) == 0;
    if (!has_manifest)
        judge_fault(x, &fault);
    else if (fault.code != 0)
        judge(x, ZN_MANIFEST_NAME, verdict_of(&fault),
              "one of its two copies, which the replica repairs: %s", fault.what);
    else
        judge(x, ZN_MANIFEST_NAME, ZN_VERDICT_SOUND, "the manifest");
    x->log_id = x->manifest.origin.log_id;
    x->member_id = x->manifest.storage_id;
    set_configuration(x, x->manifest.origin.members);
    if (x->manifest.snapshot_index > 0)
        inspect_snapshot(x, dir);
    x->names_log = has_manifest;
    memcpy(x->log, x->manifest.log, sizeof x->log);
    if (has_manifest)
        inspect_wal(x, dir, listing);

    for (size_t i = 0; i < listing->n; i++) {
        const struct zn_datafile *file = &listing->files[i];
        if (is_judged(x, file->name))
            continue;
        if (file->kind == ZN_DATAFILE_QUARANTINED)
            judge(x, file->name, ZN_VERDICT_QUARANTINED, "kept until the replica has caught up");
        else if (!has_manifest)
            judge(x, file->name, ZN_VERDICT_UNCHECKED, "for lack of a manifest: inspect it alone");
        else if (file->kind == ZN_DATAFILE_UNFINISHED)
            judge(x, file->name, ZN_VERDICT_UNUSED, "unfinished");
        else if (file->number > x->manifest.last_segment &&
                 zn_segment_is_ours(dir, x->manifest.storage_id, file))
            judge(x, file->name, ZN_VERDICT_CORRUPT, "a segment before it is missing");
        else
            judge(x, file->name, ZN_VERDICT_UNUSED, "the manifest does not name it");
    }
}

/* ---- any path ---- */

static int inspect_open_path(struct zn_inspection *x, int fd, const char *path,
                             struct zn_fault *fault)
{
    struct stat attributes;
    if (zn_fs_fstat(fd, &attributes) != 0)
        return zn_fault_io(fault, path, errno);
    if (S_ISDIR(attributes.st_mode)) {
        struct zn_listing listing;
        int rc = zn_listing_read(&listing, fd, fault);
        if (rc == 0 && listing.n == 0)
            rc = zn_fault_refused(fault, path, "it is no data directory: it has no file of a log");
        if (rc == 0)
            inspect_datadir(x, fd, &listing);
        zn_listing_free(&listing);
        return rc;
    }
    if (!S_ISREG(attributes.st_mode))
        return zn_fault_refused(fault, path, "it is neither a directory nor a regular file");
    char magic[ZN_MAGIC_BYTES] = {0};
    if (zn_fs_pread(fd, magic, sizeof magic, 0) < 0)
        return zn_fault_read(fault, path, errno);
    if (memcmp(magic, ZN_MAGIC_MANIFEST, sizeof magic) == 0)
        return zn_fault_refused(fault, path, "it is the manifest of a data directory");
    if (memcmp(magic, ZN_MAGIC_SEGMENT, sizeof magic) == 0)
        inspect_lone_segment(x, path);
    else
        inspect_backup(x, path);
    return 0;
}

int zn_inspect(struct zn_inspection *x, const char *path, struct zn_fault *fault)
{
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_NONBLOCK);
    if (fd < 0)
        return zn_fault_io(fault, path, errno);
    x->is_sound = true;
    int rc = inspect_open_path(x, fd, path, fault);
    zn_fs_close(&fd);
    if (rc == 0 && x->is_incomplete)
        return zn_fault_io(fault, path, ENOMEM);
    return rc;
}

void zn_inspection_free(struct zn_inspection *x)
{
    truncate_entries(x, 0);
    free(x->entries);
    free(x->files);
    zn_raft_command_drop(&x->members);
    zn_raft_command_drop(&x->manifest.origin.members);
    *x = (struct zn_inspection){0};
}
