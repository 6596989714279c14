/* SPDX-License-Identifier: MIT */
#include "disk/files/inspect.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/names.h"
#include "disk/files/header.h"
#include "disk/files/limits.h"
#include "disk/files/snapshots.h"

/* ---- verdicts ---- */

#define FILE_NAME_BYTES sizeof((struct zn_inspected_file){0}.name)

static void name_file(const struct zn_inspection *x, const struct zn_inspected_log *log,
                      const char *name, char path[FILE_NAME_BYTES])
{
    struct zn_datafile file;
    if (log && x->kind == ZN_INSPECTED_DATADIR &&
        zn_datafile_parse(name, ZN_IN_SUBDIRECTORY, &file))
        snprintf(path, FILE_NAME_BYTES, "%s/%s", zn_datafile_subdirectory(log->name).name,
                 file.name);
    else
        snprintf(path, FILE_NAME_BYTES, "%s", name);
}

/* NULL: it has no verdict yet. */
static struct zn_inspected_file *find_file(const struct zn_inspection *x,
                                           const struct zn_inspected_log *log, const char *name)
{
    char path[FILE_NAME_BYTES];
    name_file(x, log, name, path);
    for (size_t i = x->files_n; i > 0; i--)
        if (strcmp(x->files[i - 1].name, path) == 0)
            return &x->files[i - 1];
    return NULL;
}

/* `log`: in whose subdirectory the file is, or which it is all about; else NULL. */
__attribute__((format(printf, 5, 6))) static void judge(struct zn_inspection *x,
                                                        struct zn_inspected_log *log,
                                                        const char *name, enum zn_integrity verdict,
                                                        const char *format, ...)
{
    static const bool is_healthy[] = {
#define IS_HEALTHY(name, word, is_healthy) is_healthy,
        ZN_INTEGRITIES(IS_HEALTHY)
#undef IS_HEALTHY
    };
    x->is_valid &= is_healthy[verdict];
    for (size_t i = 0; i < x->logs_n; i++)
        if (!is_healthy[verdict] && verdict != ZN_INTEGRITY_QUARANTINED &&
            (!log || log == &x->logs[i]))
            x->logs[i].is_whole = false;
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
    name_file(x, log, name, file->name);
    va_list args;
    va_start(args, format);
    vsnprintf(file->detail, sizeof file->detail, format, args);
    va_end(args);
}

static enum zn_integrity verdict_of(const struct zn_fault *fault)
{
    if (fault->error != 0)
        return ZN_INTEGRITY_UNREADABLE;
    return fault->code == ZMQNET_EPROTO ? ZN_INTEGRITY_CORRUPT : ZN_INTEGRITY_REFUSED;
}

static void judge_fault(struct zn_inspection *x, struct zn_inspected_log *log,
                        const struct zn_fault *fault)
{
    judge(x, log, fault->file, verdict_of(fault), "%s", fault->what);
}

/* Files that are valid one by one also have to fit together. */
static void overrule(struct zn_inspection *x, struct zn_inspected_log *log, const char *name,
                     const char *why)
{
    struct zn_inspected_file *file = find_file(x, log, name);
    x->is_valid = false;
    if (!file)
        return;
    file->verdict = ZN_INTEGRITY_CORRUPT;
    snprintf(file->detail, sizeof file->detail, "%s", why);
}

/* rc and fault: of zn_mirror_read(). */
static void judge_mirror(struct zn_inspection *x, struct zn_inspected_log *log, const char *name,
                         int rc, const struct zn_fault *fault)
{
    if (rc != 0)
        judge_fault(x, log, fault);
    else if (fault->code != 0)
        judge(x, log, name, verdict_of(fault),
              "one of its two copies is damaged, and the replica will repair it: %s", fault->what);
    else
        judge(x, log, name, ZN_INTEGRITY_VALID, log ? "the log's metadata" : "the manifest");
}

/* NULL: out of memory. Moves the others. */
static struct zn_inspected_log *add_log(struct zn_inspection *x)
{
    struct zn_inspected_log *logs = NULL;
    if (x->logs_n < 2 * ZN_DATADIR_LOGS_MAX)
        logs = realloc(x->logs, (x->logs_n + 1) * sizeof *logs);
    if (!logs) {
        x->is_incomplete = true;
        return NULL;
    }
    x->logs = logs;
    logs[x->logs_n] = (struct zn_inspected_log){.is_whole = true};
    return &logs[x->logs_n++];
}

/* ---- entries ---- */

static void set_configuration(struct zn_inspected_log *log, struct zn_raft_command *members)
{
    zn_raft_command_drop(&log->members);
    log->members = zn_raft_command_ref(members);
}

static void truncate_entries(struct zn_inspected_log *log, uint64_t first)
{
    while (log->entries_n > 0 && log->entries[log->entries_n - 1].index >= first)
        zn_raft_command_drop(&log->entries[--log->entries_n].command);
    if (log->entries_n > 0 && log->entries[log->entries_n - 1].last_index >= first)
        log->entries[log->entries_n - 1].last_index = first - 1;
}

static bool is_wanted(const struct zn_inspection *x, uint64_t index)
{
    return index >= x->wanted_first && index <= x->wanted_last;
}

static bool continues_run(const struct zn_inspection *x, const struct zn_inspected_log *log,
                          const struct zn_inspected_entry *entry)
{
    if (log->entries_n == 0 || entry->command || is_wanted(x, entry->index))
        return false;
    const struct zn_inspected_entry *run = &log->entries[log->entries_n - 1];
    return !run->command && !is_wanted(x, run->index) && run->term == entry->term &&
           run->last_index + 1 == entry->index;
}

static int add_entries(const struct zn_inspection *x, struct zn_inspected_log *log,
                       const struct zn_raft_record *record)
{
    if (log->entries_max - log->entries_n < record->entries_n) {
        size_t max = 2 * log->entries_max + record->entries_n;
        struct zn_inspected_entry *entries = realloc(log->entries, max * sizeof *entries);
        if (!entries)
            return ZMQNET_ENOMEM;
        log->entries = entries;
        log->entries_max = max;
    }
    for (uint32_t i = 0; i < record->entries_n; i++) {
        uint64_t index = record->first_index + i;
        struct zn_inspected_entry entry = {index, index, record->entries[i].term, NULL};
        if (is_wanted(x, index) || zn_raft_is_configuration(record->entries[i].command))
            entry.command = zn_raft_command_ref(record->entries[i].command);
        if (continues_run(x, log, &entry))
            log->entries[log->entries_n - 1].last_index = index;
        else
            log->entries[log->entries_n++] = entry;
    }
    return 0;
}

static bool has_entry(const struct zn_inspected_log *log, uint64_t index, uint64_t term)
{
    for (size_t i = log->entries_n; i > 0 && log->entries[i - 1].last_index >= index; i--)
        if (log->entries[i - 1].index <= index)
            return log->entries[i - 1].term == term;
    return false;
}

/* A file of records. */
struct reading {
    struct zn_inspection *x;
    struct zn_datafile file;      /* all zero: it is inspected alone */
    bool is_needed;               /* by a recovery */
    struct zn_inspected_log *log; /* of the last record that has counted */
    size_t logs_n;                /* that have such a record here */
    uint64_t first, end;          /* the lowest and the highest of these records' */
};

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    const struct reading *reading = arg;
    struct zn_inspected_log *log = reading->log;
    if (log->term < record->state.term)
        log->term = record->state.term;
    log->member_id = record->state.member_id;
    bool is_from_witness = record->prev_term == UINT64_MAX;
    if (is_from_witness) {
        truncate_entries(log, 0);
        if (record->first_index >= log->snapshot.index)
            set_configuration(log, record->entries[0].command);
        return 0;
    }
    truncate_entries(log, record->first_index);
    /* A snapshot of the leader has come between, and has replaced the log. */
    if (log->is_whole && !has_entry(log, record->first_index - 1, record->prev_term))
        truncate_entries(log, 0);
    return add_entries(reading->x, log, record);
}

/* After the last record. */
static void settle_entries(struct zn_inspected_log *log)
{
    const struct zn_raft_snapshot *snapshot = &log->snapshot;
    bool overlaps = log->entries_n > 0 && log->entries[0].index <= snapshot->index;
    if (log->is_whole && overlaps && !has_entry(log, snapshot->index, snapshot->term))
        truncate_entries(log, 0);
    for (size_t i = 0; i < log->entries_n; i++)
        if (log->entries[i].index > snapshot->index &&
            zn_raft_is_configuration(log->entries[i].command))
            set_configuration(log, log->entries[i].command);
}

/* NULL: the record does not count. */
static struct zn_inspected_log *find_log(const struct reading *reading, uint64_t storage_id)
{
    struct zn_inspection *x = reading->x;
    for (size_t i = 0; i < x->logs_n; i++) {
        struct zn_inspected_log *log = &x->logs[i];
        if (log->storage_id != storage_id)
            continue;
        bool has_left =
            reading->file.kind == ZN_DATAFILE_SEGMENT && reading->file.number < log->wal_first;
        return has_left ? NULL : log;
    }
    struct zn_inspected_log *log = x->kind == ZN_INSPECTED_SEGMENT ? add_log(x) : NULL;
    if (log)
        log->storage_id = storage_id;
    return log;
}

static int take_record(const struct zn_record *record, void *arg)
{
    struct reading *reading = arg;
    struct zn_inspected_log *log = find_log(reading, record->storage_id);
    if (reading->file.kind == ZN_DATAFILE_MOVED && log != reading->log)
        return ZMQNET_EPROTO;
    if (!log)
        return zn_record_replay(record, NULL);
    reading->log = log;
    int rc = zn_record_replay(record, &(struct zn_replay){replay_record, reading});
    if (rc != 0)
        return rc;
    if (reading->logs_n == 0 || reading->first > record->first)
        reading->first = record->first;
    if (reading->end < record->end)
        reading->end = record->end;
    reading->logs_n += log->last_file != reading->x->files_n + 1;
    log->last_file = reading->x->files_n + 1;
    if (!reading->is_needed)
        return 0;
    if (!zn_history_reserve(&log->history))
        return ZMQNET_ENOMEM;
    zn_history_add(&log->history, reading->file.kind, reading->file.number, record);
    return 0;
}

/* ---- single files ---- */

static void judge_records(const struct reading *reading, const struct zn_segment_reader *reader)
{
    struct zn_inspection *x = reading->x;
    const char *name = reader->input.name;
    const char *torn =
        reader->is_torn ? ". Its last record is torn, which is normal after a power loss" : "";
    if (reading->logs_n > 1)
        judge(x, NULL, name, ZN_INTEGRITY_VALID, "records of %zu logs%s", reading->logs_n, torn);
    else if (reading->first >= reading->end || reading->log->entries_n == 0)
        judge(x, reading->log, name, ZN_INTEGRITY_VALID, "no entries%s", torn);
    else
        judge(x, reading->log, name, ZN_INTEGRITY_VALID, "entries %" PRIu64 "..%" PRIu64 "%s%s%s",
              reading->first, reading->end - 1, x->logs_n > 1 && *reading->log->name ? " of " : "",
              x->logs_n > 1 ? reading->log->name : "", torn);
}

static void judge_snapshot(struct zn_inspection *x, struct zn_inspected_log *log,
                           const struct zn_snapshot_reader *reader)
{
    log->snapshot = reader->header.of;
    log->term = log->snapshot.term;
    set_configuration(log, reader->members);
    judge(x, log, reader->input.name, ZN_INTEGRITY_VALID, "%" PRIu64 " bytes", log->snapshot.bytes);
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
            rc = add_entries(x, &x->logs[0], &record);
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
    struct zn_inspected_log *log = add_log(x);
    x->kind = ZN_INSPECTED_BACKUP;
    if (!log)
        return;
    if (zn_snapshot_open_backup(&reader, path, &fault) == 0 &&
        zn_snapshot_verify(&reader, &fault) == 0 && zn_snapshot_validate(&reader, &fault) == 0 &&
        add_unapplied(x, &reader, &fault) == 0) {
        log->names_log = true;
        memcpy(log->name, reader.label.log, sizeof log->name);
        judge_snapshot(x, log, &reader);
    } else {
        judge_fault(x, log, &fault);
    }
    log->identity = reader.label.identity;
    if (log->identity.log_id == 0)
        log->identity.log_id = reader.header.group_id;
    zn_snapshot_close(&reader);
}

int zn_inspect_label(const char *path, uint64_t *backup_id, struct zn_snapshot_label *label,
                     struct zn_fault *fault)
{
    struct zn_snapshot_reader reader;
    int rc = zn_snapshot_open_backup(&reader, path, fault);
    if (rc == 0)
        rc = zn_snapshot_begin_payload(&reader, fault);
    *backup_id = reader.id;
    *label = reader.label;
    zn_snapshot_close(&reader);
    return rc;
}

/* For one in quarantine, say. */
static void inspect_lone_segment(struct zn_inspection *x, const char *path)
{
    struct reading reading = {.x = x};
    const struct zn_record_visitor visitor = {take_record, &reading};
    struct zn_segment_reader reader;
    struct zn_fault fault;
    x->kind = ZN_INSPECTED_SEGMENT;
    if (zn_segment_open_path(&reader, path, &fault) != 0 ||
        zn_segment_read_tail(&reader, &visitor, &fault) != 0)
        judge_fault(x, NULL, &fault);
    else if (reader.is_torn) /* without the manifest, nobody knows that it was never durable */
        judge(x, NULL, path, ZN_INTEGRITY_CORRUPT, "its last record is torn or corrupt");
    else
        judge_records(&reading, &reader);
    zn_segment_salvage(&reader, &visitor);
    zn_segment_close(&reader);
    for (size_t i = 0; i < x->logs_n; i++)
        settle_entries(&x->logs[i]);
}

/* ---- any directory ---- */

/* Also the files that are obsolete, as far as they lead up to `first`. */
static uint64_t oldest_number(const struct zn_listing *listing, enum zn_datafile_kind kind,
                              uint64_t first)
{
    for (size_t i = listing->n; i > 0 && first > 1; i--)
        if (listing->files[i - 1].kind == kind && listing->files[i - 1].number == first - 1)
            first--;
    return first;
}

static void judge_obsolete(struct zn_inspection *x, struct zn_inspected_log *log, const char *name,
                           const struct zn_fault *fault)
{
    judge(x, log, name, ZN_INTEGRITY_UNUSED, "obsolete, so this error is harmless: %s: %s",
          fault->file, fault->what);
}

/* `mirror`: the file that should name them, as a phrase; has_mirror: it could be read. */
static void judge_others(struct zn_inspection *x, struct zn_inspected_log *log,
                         const struct zn_listing *listing, const char *mirror, bool has_mirror)
{
    for (size_t i = 0; i < listing->n; i++) {
        const struct zn_datafile *file = &listing->files[i];
        const char *name = file->name;
        if (file->kind == ZN_DATAFILE_SUBDIRECTORY || find_file(x, log, name))
            continue;
        if (file->kind == ZN_DATAFILE_QUARANTINED)
            judge(x, log, name, ZN_INTEGRITY_QUARANTINED, "kept until the replica has caught up");
        else if (file->kind == ZN_DATAFILE_UNFINISHED)
            judge(x, log, name, ZN_INTEGRITY_UNUSED, "unfinished");
        else if (file->kind == ZN_DATAFILE_DELETED)
            judge(x, log, name, ZN_INTEGRITY_UNUSED,
                  "being deleted, because its shard has left this replica");
        else if (!has_mirror)
            judge(x, log, name, ZN_INTEGRITY_UNCHECKED,
                  "%s is missing or unreadable. Inspect this file separately", mirror);
        else
            judge(x, log, name, ZN_INTEGRITY_UNUSED, "%s does not refer to it", mirror);
    }
}

/* ---- a subdirectory ---- */

static void inspect_snapshot(struct zn_inspection *x, struct zn_inspected_log *log, int dir)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    if (zn_snapshot_recover(&reader, dir, &log->metadata, &fault) == 0)
        judge_snapshot(x, log, &reader);
    else
        judge_fault(x, log, &fault);
    zn_snapshot_close(&reader);
}

static void inspect_moved(struct zn_inspection *x, struct zn_inspected_log *log, int dir,
                          uint64_t number)
{
    struct reading reading = {x, zn_datafile_moved(number), number >= log->metadata.moved_first,
                              .log = log};
    const struct zn_record_visitor visitor = {take_record, &reading};
    struct zn_segment_reader reader;
    struct zn_fault fault;
    int rc = zn_segment_open(&reader, dir, reading.file, log->storage_id, ZN_IO_CACHED, &fault);
    uint64_t end = rc == 0 ? reader.segment.capacity : 0;
    if (rc == 0)
        rc = zn_segment_read_known(&reader, end, end, &visitor, &fault);
    if (rc == 0)
        judge_records(&reading, &reader);
    else if (reading.is_needed)
        judge_fault(x, log, &fault);
    else
        judge_obsolete(x, log, reading.file.name, &fault);
    if (end != 0 && rc == ZMQNET_EPROTO)
        zn_segment_salvage(&reader, &visitor);
    zn_segment_close(&reader);
}

static void inspect_subdirectory(struct zn_inspection *x, struct zn_inspected_log *log, int dir,
                                 const struct zn_listing *listing)
{
    struct zn_metadata *metadata = &log->metadata;
    struct zn_mirror mirror = {0};
    struct zn_fault fault;
    int rc = zn_metadata_read(dir, &mirror, metadata, &fault);
    x->updates_n += mirror.sequence;
    judge_mirror(x, log, ZN_METADATA_NAME, rc, &fault);
    if (rc == 0) {
        if (strcmp(metadata->log, log->name) != 0)
            judge(x, log, zn_datafile_subdirectory(log->name).name, ZN_INTEGRITY_REFUSED,
                  "it belongs to %s", zn_name_phrase("log", metadata->log).text);
        log->identity = metadata->bootstrap.identity;
        log->member_id = log->storage_id = metadata->storage_id;
        log->wal_first = metadata->wal_first;
        set_configuration(log, metadata->origin.members);
        if (metadata->snapshot_index > 0)
            inspect_snapshot(x, log, dir);
        for (uint64_t n = oldest_number(listing, ZN_DATAFILE_MOVED, metadata->moved_first);
             n < metadata->moved_end; n++)
            inspect_moved(x, log, dir, n);
    }
    judge_others(x, log, listing, "the metadata", rc == 0);
}

/* dir -1: the subdirectory could not be opened, for this errno. entry: NULL if there is none. */
static void inspect_log(struct zn_inspection *x, const char *name, int dir, int error,
                        const struct zn_manifest_entry *manifest_entry)
{
    const struct zn_datafile subdirectory = zn_datafile_subdirectory(name);
    struct zn_listing listing = {0};
    struct zn_fault fault;
    if (dir >= 0)
        error = zn_listing_read(&listing, dir, ZN_IN_SUBDIRECTORY, &fault) == 0 ? 0 : fault.error;
    bool is_empty = listing.n == 0 ||
                    (listing.n == 1 && strcmp(listing.files[0].name, ZN_NEW_METADATA_NAME) == 0);
    struct zn_inspected_log *log = error == 0 && is_empty && !manifest_entry ? NULL : add_log(x);
    if (!log) {
        judge(x, NULL, subdirectory.name, ZN_INTEGRITY_UNUSED, "empty");
        zn_listing_free(&listing);
        return;
    }
    log->names_log = true;
    snprintf(log->name, sizeof log->name, "%s", name);
    if (manifest_entry)
        log->storage_id = manifest_entry->storage_id;
    if (error == ENOENT || (error == 0 && is_empty))
        judge(x, log, subdirectory.name, ZN_INTEGRITY_CORRUPT,
              "it is missing or empty. Other members can send the log again. To remove the log "
              "instead, run %s",
              zn_remove_command(NULL, name).text);
    else if (error != 0)
        judge(x, log, subdirectory.name, ZN_INTEGRITY_UNREADABLE, "%s", strerror(error));
    else
        inspect_subdirectory(x, log, dir, &listing);
    if (manifest_entry && log->wal_first < manifest_entry->wal_first)
        log->wal_first = manifest_entry->wal_first;
    if (!manifest_entry || manifest_entry->storage_id != log->storage_id)
        log->wal_first = UINT64_MAX;
    zn_listing_free(&listing);
}

/* ---- a data directory ---- */

struct directory {
    int fd;
    struct zn_listing listing;
    struct zn_manifest manifest; /* all zero: there is none */
    struct zn_manifest_entries entries;
    /* Of the segments with records that a recovery would read: the first one that is not among
     * them, and whether a later one is. */
    uint64_t next_segment;
    bool has_gap;
};

static void inspect_named_log(struct zn_inspection *x, const struct directory *dir,
                              const char *name)
{
    struct stat deleted;
    int fd = zn_fs_open(dir->fd, zn_datafile_subdirectory(name).name, O_RDONLY | O_DIRECTORY);
    int error = errno;
    if (fd < 0 && error == ENOENT &&
        zn_fs_lstat(dir->fd, zn_datafile_deleted(name).name, &deleted) == 0)
        return;
    inspect_log(x, name, fd, error, zn_manifest_entries_find(&dir->entries, name));
    zn_fs_close(&fd);
}

static void inspect_all_logs(struct zn_inspection *x, const struct directory *dir)
{
    for (size_t i = 0; i < dir->entries.n; i++)
        inspect_named_log(x, dir, dir->entries.at[i].log);
    for (size_t i = 0; i < dir->listing.n; i++) {
        const struct zn_datafile *file = &dir->listing.files[i];
        if (file->kind == ZN_DATAFILE_SUBDIRECTORY &&
            !zn_manifest_entries_find(&dir->entries, zn_datafile_log(file)))
            inspect_named_log(x, dir, zn_datafile_log(file));
    }
}

/* Returns whether another segment may follow. */
static bool inspect_segment(struct zn_inspection *x, struct directory *dir, uint64_t number)
{
    const struct zn_manifest *manifest = &dir->manifest;
    struct reading reading = {x, zn_datafile_segment(number), .log = NULL,
                              .is_needed = number >= manifest->checkpoint.first};
    const struct zn_record_visitor visitor = {take_record, &reading};
    const char *name = reading.file.name;
    struct zn_segment_reader reader;
    struct zn_fault fault;
    int rc =
        zn_segment_open(&reader, dir->fd, reading.file, manifest->wal_id, ZN_IO_CACHED, &fault);
    bool is_open = rc == 0;
    bool is_required = rc != ZMQNET_EPROTO || number <= manifest->last_segment;
    bool is_last = rc != 0 && number > manifest->last_segment;
    if (rc == 0)
        rc = zn_segment_read_all(&reader, dir->fd, &manifest->checkpoint, &visitor, &fault);
    if (rc == 0)
        judge_records(&reading, &reader);
    else if (!reading.is_needed)
        judge_obsolete(x, NULL, name, &fault);
    else if (strcmp(fault.file, name) != 0)
        judge(x, NULL, name, ZN_INTEGRITY_UNCHECKED, "because of %s: %s", fault.file, fault.what);
    else if (is_required)
        judge_fault(x, NULL, &fault);
    if (is_open && rc == ZMQNET_EPROTO)
        zn_segment_salvage(&reader, &visitor);
    if (reading.is_needed && zn_segment_has_records(&reader.segment)) {
        dir->has_gap |= number > dir->next_segment;
        dir->next_segment += number == dir->next_segment;
    }
    zn_segment_close(&reader);
    return !is_last;
}

static void inspect_wal(struct zn_inspection *x, struct directory *dir)
{
    const struct zn_manifest *manifest = &dir->manifest;
    uint64_t number = oldest_number(&dir->listing, ZN_DATAFILE_SEGMENT, manifest->checkpoint.first);
    dir->next_segment = manifest->checkpoint.first;
    while (inspect_segment(x, dir, number))
        number++;
    const struct zn_datafile next = zn_datafile_segment(dir->next_segment);
    const struct zn_inspected_file *judged = find_file(x, NULL, next.name);
    if (dir->has_gap && judged && judged->verdict == ZN_INTEGRITY_VALID)
        overrule(x, NULL, next.name, "its records are missing");
    for (size_t i = 0; i < dir->listing.n; i++) {
        const struct zn_datafile *file = &dir->listing.files[i];
        if (file->number > manifest->last_segment && !find_file(x, NULL, file->name) &&
            zn_segment_is_ours(dir->fd, manifest->wal_id, file))
            judge(x, NULL, file->name, ZN_INTEGRITY_CORRUPT, "a segment before it is missing");
    }
}

/* As zn_logdir_admit() and zn_history_recover(). */
static void judge_fit(struct zn_inspection *x, struct zn_inspected_log *log,
                      const struct directory *dir)
{
    const struct zn_metadata *metadata = &log->metadata;
    struct zn_fault fault;
    if (!log->is_whole || metadata->storage_id == 0)
        return;
    const char *why = zn_metadata_find_loss(
        metadata, zn_manifest_entries_find(&dir->entries, log->name), dir->next_segment);
    zn_history_compact(&log->history, metadata->snapshot_index, 0, 0);
    if (why && metadata->origin.group_id != 0)
        judge(x, log, zn_datafile_subdirectory(log->name).name, ZN_INTEGRITY_CORRUPT, "%s", why);
    else if (zn_history_check(&log->history, metadata->snapshot_index, &fault) != 0)
        overrule(x, log, fault.file, fault.what);
}

/* As from `zmqnet backup --all`, whose names look like those of subdirectories. */
static bool has_only_backups(const struct zn_listing *listing)
{
    for (size_t i = 0; i < listing->n; i++) {
        const char *suffix = strrchr(listing->files[i].name, '.');
        if (!suffix || strcmp(suffix, ZN_BACKUP_SUFFIX) != 0)
            return false;
    }
    return true;
}

/* `only`: the name of the log to look at, whose subdirectory is open as `only_fd`; NULL: all. */
static int inspect_datadir(struct zn_inspection *x, struct directory *dir, const char *only,
                           int only_fd, struct zn_fault *fault)
{
    struct zn_mirror mirror = {0};
    struct zn_fault found;
    if (zn_listing_read(&dir->listing, dir->fd, ZN_IN_DATADIR, fault) != 0)
        return fault->code;
    if (dir->listing.n == 0 && !only)
        return zn_fault_refused(
            fault, "", "it is not a data directory, because it contains no files of a log");
    if (has_only_backups(&dir->listing) && !only)
        return zn_fault_refused(
            fault, "", "it is a directory of backups. Inspect each file separately, such as %s",
            dir->listing.files[0].name);
    if (zn_datadir_refuse_former(&dir->listing, &found) != 0) {
        judge_fault(x, NULL, &found);
        return 0;
    }
    int rc = zn_manifest_read(dir->fd, &mirror, &dir->manifest, &dir->entries, &found);
    x->updates_n += mirror.sequence;
    judge_mirror(x, NULL, ZN_MANIFEST_NAME, rc, &found);
    if (only)
        inspect_log(x, only, only_fd, 0, zn_manifest_entries_find(&dir->entries, only));
    else
        inspect_all_logs(x, dir);
    if (rc == 0)
        inspect_wal(x, dir);
    for (size_t i = 0; i < x->logs_n; i++) {
        x->logs[i].is_whole &= rc == 0;
        judge_fit(x, &x->logs[i], dir);
        settle_entries(&x->logs[i]);
    }
    judge_others(x, NULL, &dir->listing, "the manifest", rc == 0);
    return 0;
}

static bool is_in_its_place(int fd, int parent, const char *log)
{
    struct stat own, named;
    return zn_fs_fstat(fd, &own) == 0 &&
           zn_fs_lstat(parent, zn_datafile_subdirectory(log).name, &named) == 0 &&
           own.st_dev == named.st_dev && own.st_ino == named.st_ino;
}

/* One with metadata is the subdirectory of a log, and its WAL is above it. */
static int inspect_directory(struct zn_inspection *x, int fd, struct zn_fault *fault)
{
    struct zn_metadata metadata;
    struct zn_mirror mirror;
    bool is_of_log = zn_metadata_read(fd, &mirror, &metadata, fault) == 0;
    zn_metadata_free(&metadata);
    struct directory dir = {.fd = zn_fs_open(fd, is_of_log ? ".." : ".", O_RDONLY | O_DIRECTORY)};
    if (dir.fd < 0)
        return zn_fault_io(fault, "", errno);
    int rc;
    if (is_of_log && !is_in_its_place(fd, dir.fd, metadata.log))
        rc = zn_fault_refused(fault, "",
                              "it is a removed or copied subdirectory of %s, whose files can only "
                              "be inspected one by one",
                              zn_name_phrase("log", metadata.log).text);
    else
        rc = inspect_datadir(x, &dir, is_of_log ? metadata.log : NULL, fd, fault);
    zn_manifest_entries_free(&dir.entries);
    zn_listing_free(&dir.listing);
    zn_fs_close(&dir.fd);
    return rc;
}

/* ---- any path ---- */

static int inspect_open_path(struct zn_inspection *x, int fd, const char *path,
                             struct zn_fault *fault)
{
    struct stat attributes;
    if (zn_fs_fstat(fd, &attributes) != 0)
        return zn_fault_io(fault, path, errno);
    if (S_ISDIR(attributes.st_mode))
        return inspect_directory(x, fd, fault);
    if (!S_ISREG(attributes.st_mode))
        return zn_fault_refused(fault, path, "it is neither a directory nor a regular file");
    char magic[ZN_MAGIC_BYTES] = {0};
    if (zn_fs_pread(fd, magic, sizeof magic, 0) < 0)
        return zn_fault_read(fault, path, errno);
    if (memcmp(magic, ZN_MAGIC_MANIFEST, sizeof magic) == 0)
        return zn_fault_refused(fault, path, "it is the manifest of a data directory");
    if (memcmp(magic, ZN_MAGIC_METADATA, sizeof magic) == 0)
        return zn_fault_refused(fault, path, "it is the metadata of a log in a data directory");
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
    x->is_valid = true;
    int rc = inspect_open_path(x, fd, path, fault);
    zn_fs_close(&fd);
    if (rc == 0 && x->is_incomplete)
        return zn_fault_io(fault, path, ENOMEM);
    return rc;
}

void zn_inspection_free(struct zn_inspection *x)
{
    for (size_t i = 0; i < x->logs_n; i++) {
        struct zn_inspected_log *log = &x->logs[i];
        truncate_entries(log, 0);
        free(log->entries);
        zn_history_free(&log->history);
        zn_raft_command_drop(&log->members);
        zn_metadata_free(&log->metadata);
    }
    free(x->logs);
    free(x->files);
    *x = (struct zn_inspection){0};
}
