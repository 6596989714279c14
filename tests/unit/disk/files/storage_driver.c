/* SPDX-License-Identifier: MIT */
#include "unit/disk/files/storage_driver.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "disk/driver/limits.h"
#include "disk/files/compaction.h"
#include "disk/files/header.h"
#include "disk/files/quarantine.h"
#include "unit/files.h"
#include "zmqnet_raft.h"

char directory[64];
size_t state_bytes;
bool has_other_log;

int directory_make_in(const char *parent)
{
    state_bytes = 8;
    has_other_log = false;
    snprintf(directory, sizeof directory, "%s/zmqnet-storage-XXXXXX", parent);
    return mkdtemp(directory) ? 0 : -1;
}

int directory_make(void **state)
{
    (void)state;
    return directory_make_in("/tmp");
}

int directory_remove(void **state)
{
    (void)state;
    files_end();
    return files_remove_directory(directory);
}

/* ---- contents ---- */

struct zn_raft_command *one_member(void)
{
    const struct zn_raft_configuration list = {.n = 1,
                                               .members = {{7, ZMQNET_ROLE_MEMBER, 5, "alpha"}},
                                               .program = {.name = "kv", .version = 2}};
    struct zn_raft_command *members = zn_raft_configuration_encode(&list);
    assert_non_null(members);
    return members;
}

void add_record(struct zn_batch *batch, const struct log *log, uint64_t index,
                uint32_t padding_bytes)
{
    static char body[ZMQNET_ENTRY_MAX];
    snprintf(body, sizeof body, "entry %" PRIu64, index);
    struct zn_raft_entry entry = {
        index, zn_raft_command_new((struct zmqnet_id){7, index}, 3, body, 32 + padding_bytes), 0};
    if (index == 1) { /* every log starts with a configuration; this one is as long */
        const struct zn_raft_configuration conf = {
            .n = 1, .members = {{7, ZMQNET_ROLE_MEMBER, 8 + padding_bytes, body}}};
        zn_raft_command_drop(&entry.command);
        entry.command = zn_raft_configuration_encode(&conf);
    }
    const struct zn_raft_record save = {
        .state = {.term = index, .voted_for = 2, .member_id = log->files.metadata.storage_id},
        .first_index = index,
        .prev_term = index - 1,
        .entries = &entry,
        .entries_n = 1};
    assert_int_equal(zn_batch_add(batch, log->files.metadata.storage_id, &save), 0);
    zn_raft_command_drop(&entry.command);
}

static int check_record(const struct zn_raft_record *save, void *arg)
{
    struct log *log = arg;
    char body[32];
    snprintf(body, sizeof body, "entry %" PRIu64, save->first_index);
    assert_int_equal(save->entries_n, 1);
    const struct zn_raft_command *command = save->entries[0].command;
    assert_true(log->last == 0 || save->first_index == log->last + 1);
    assert_int_equal(save->prev_term, save->first_index - 1);
    assert_int_equal(save->entries[0].term, save->first_index);
    assert_int_equal(save->state.term, save->first_index);
    assert_int_equal(save->state.voted_for, 2);
    assert_int_equal(save->state.member_id, log->files.metadata.storage_id);
    if (save->first_index == 1) {
        struct zn_raft_configuration conf;
        assert_true(zn_raft_configuration_decode(command, &conf));
        assert_string_equal(conf.members[0].context, body);
    } else {
        assert_string_equal((const char *)command->body, body);
        assert_int_equal(command->id.seq, save->first_index);
        assert_int_equal(command->since, 3);
    }
    if (log->first == 0)
        log->first = save->first_index;
    log->last = save->first_index;
    log->state = save->state;
    return 0;
}

uint8_t state_byte(uint64_t index, size_t at) { return (uint8_t)((index + at) % 127); }

static int save_state(FILE *to, void *index)
{
    static const uint8_t no_sessions[NO_SESSIONS_BYTES];
    fwrite(no_sessions, sizeof no_sessions, 1, to);
    for (size_t at = 0; at < state_bytes; at++)
        fputc(state_byte(*(uint64_t *)index, at), to);
    return 0; /* as a careless program: the library has to notice a failed write */
}

static int check_snapshot(struct store *store, struct log *log)
{
    struct zn_snapshot_reader reader;
    size_t at = 0;
    int rc = zn_snapshot_recover(&reader, log->files.fd, &log->files.metadata, &store->fault);
    if (rc == 0)
        (void)fseek(reader.stream, NO_SESSIONS_BYTES, SEEK_CUR); /* reader.failed tells */
    for (int byte; rc == 0 && (byte = fgetc(reader.stream)) != EOF; at++)
        if (byte != state_byte(reader.header.of.index, at))
            fail_msg("another byte at %zu of the state", at);
    if (reader.failed.code != 0) {
        store->fault = reader.failed;
        rc = reader.failed.code;
    }
    if (rc == 0) {
        assert_int_equal(at, state_bytes);
        struct zn_raft_configuration conf;
        assert_true(zn_raft_configuration_decode(reader.members, &conf));
        assert_true(strcmp(conf.program.name, "kv") == 0 && conf.program.version == 2);
        if (reader.header.of.index == log->files.metadata.origin.backup_index)
            assert_int_equal(conf.n, 0); /* a restore drops the members */
        else
            assert_true(zn_raft_configuration_has(reader.members, 7));
        log->snapshot = reader.header.of;
    }
    zn_snapshot_close(&reader);
    return rc;
}

/* ---- startup and shutdown ---- */

static int recover_log(struct store *store, struct log *log, struct zn_wal_index *index)
{
    const struct zn_replay replay = {check_record, log};
    struct zn_indexed_log *indexed = zn_wal_index_find(index, log->files.metadata.storage_id);
    store->failed = log;
    log->first = log->last = 0;
    log->snapshot = (struct zn_raft_snapshot){0};
    zn_history_free(&log->history);
    if (indexed) {
        log->history = indexed->history;
        indexed->history = (struct zn_history){0};
    }
    int rc = zn_logdir_admit(&log->files, store->wal.first_new, true, &store->fault);
    if (rc == 0 && log->files.metadata.snapshot_index > 0)
        rc = check_snapshot(store, log);
    return rc != 0 ? rc : zn_history_recover(&log->history, &log->files, &replay, &store->fault);
}

/* Unlike a replica, it has read both logs before it writes for either. */
int store_recover(struct store *store)
{
    struct log *logs[] = {&store->log, &store->other};
    size_t logs_n = has_other_log ? 2 : 1;
    struct zn_wal_index index = {0};
    store->failed = NULL;
    int rc = zn_wal_scan(&store->wal, &index, &store->dir, &store->fault);
    for (size_t i = 0; rc == 0 && i < logs_n; i++)
        rc = recover_log(store, logs[i], &index);
    zn_wal_index_free(&index);
    for (size_t i = 0; rc == 0 && i < logs_n; i++) {
        rc = zn_logdir_sync(&logs[i]->files, &store->fault);
        if (rc == 0)
            zn_compact_leftovers(&logs[i]->files);
    }
    if (rc == 0)
        rc = zn_wal_settle(&store->wal, &store->dir, &store->fault);
    const struct zn_checkpoint *checkpoint = &store->dir.manifest.checkpoint;
    if (rc == 0)
        (void)zn_compact_wal(&store->dir, checkpoint, checkpoint->first, &(struct zn_fault){0});
    return rc;
}

int store_quarantine(struct store *store)
{
    const struct zn_fault cause = store->fault;
    if (!store->failed)
        return zn_quarantine_wal(&store->dir, &cause, &store->fault);
    return zn_quarantine_log(&store->failed->files, cause.file, store->wal.first_new,
                             &store->fault);
}

int store_set_origin(struct store *store, struct log *log, const struct zn_log_origin *origin)
{
    struct zn_metadata next = log->files.metadata;
    next.origin = *origin;
    next.bootstrap.identity.log_id = origin->group_id;
    return zn_logdir_update(&log->files, next, &store->fault);
}

static int read_log(struct store *store, struct log *log, const char *name, const char *replica)
{
    int rc = zn_logdir_read(&log->files, &store->dir, name, &store->fault);
    return rc != 0 ? rc : zn_logdir_check_replica(&log->files, replica, &store->fault);
}

int store_try_open(struct store *store, const char *replica)
{
    const struct zn_claim claim = {.replica = replica};
    *store = (struct store){
        .wal = ZN_WAL_CLOSED, .log.files = ZN_LOGDIR_CLOSED, .other.files = ZN_LOGDIR_CLOSED};
    int rc = zn_datadir_open(&store->dir, directory, &store->fault);
    if (rc == 0)
        rc = zn_datadir_lock(&store->dir, &store->fault);
    if (rc == 0)
        rc = zn_logdir_finish_deletions(&store->dir, &store->fault);
    if (rc == 0)
        rc = read_log(store, &store->log, "", replica);
    if (rc == 0 && has_other_log)
        rc = read_log(store, &store->other, OTHER, replica);
    if (rc == 0)
        rc = zn_logdir_claim(&store->log.files, &claim, &store->fault);
    if (rc == 0 && has_other_log)
        rc = zn_logdir_claim(&store->other.files, &claim, &store->fault);
    return rc != 0 ? rc : store_recover(store);
}

void store_open(struct store *store)
{
    if (store_try_open(store, "alpha") != 0)
        fail_msg("%s: %s", store->fault.file, store->fault.what);
}

void store_crash(struct store *store)
{
    zn_history_free(&store->log.history);
    zn_history_free(&store->other.history);
    zn_logdir_close(&store->log.files);
    zn_logdir_close(&store->other.files);
    zn_wal_close(&store->wal);
    zn_datadir_close(&store->dir);
}

void store_close(struct store *store)
{
    (void)zn_wal_finish(&store->wal, &store->dir, &store->fault);
    store_crash(store);
}

void assert_says(const struct store *store, const char *part)
{
    struct zmqnet_diag diag;
    zn_fault_explain(&store->fault, directory, "", NULL, &diag);
    if (!strstr(diag.text, part))
        fail_msg("no \"%s\" in: %s", part, diag.text);
}

/* ---- writing ---- */

int store_preallocate(struct store *store, struct zn_preallocation *plan)
{
    int rc = zn_wal_preallocate(&store->dir, plan, &store->fault);
    if (rc == 0)
        zn_wal_preallocated(&store->wal, plan);
    return rc;
}

static int add_to_history(const struct zn_record *record, void *arg)
{
    struct store *store = arg;
    bool is_other = record->storage_id != store->log.files.metadata.storage_id;
    struct zn_history *history = is_other ? &store->other.history : &store->log.history;
    assert_true(zn_history_reserve(history));
    zn_history_add(history, ZN_DATAFILE_SEGMENT, store->wal.current.segment.number, record);
    return 0;
}

/* As the loop and its workers do: the next segment is made while the batch is written. */
int store_write(struct store *store, struct zn_batch *batch)
{
    struct zn_wal_write write;
    struct zn_preallocation plan;
    while (!zn_wal_place(&store->wal, batch, &write)) {
        assert_true(zn_wal_plan_segment(&store->wal, batch->bytes.n, &plan));
        if (store_preallocate(store, &plan) != 0)
            return store->fault.code;
    }
    bool is_planned = zn_wal_plan_segment(&store->wal, batch->bytes.n, &plan);
    if (zn_io_write(write.fd, write.data, write.bytes, write.offset) != 0)
        return zn_fault_io(&store->fault, "wal", errno);
    zn_wal_written(&store->wal, batch, &(struct zn_record_visitor){add_to_history, store});
    if (is_planned)
        (void)store_preallocate(store, &plan); /* or with the next batch */
    return 0;
}

int store_append(struct store *store, uint64_t index, uint32_t padding_bytes)
{
    struct zn_batch batch = {0};
    add_record(&batch, &store->log, index, padding_bytes);
    if (has_other_log)
        add_record(&batch, &store->other, index, padding_bytes);
    int rc = store_write(store, &batch);
    zn_bytes_free(&batch.bytes);
    return rc;
}

int store_snapshot(struct store *store, struct zn_raft_snapshot *snapshot)
{
    struct zn_snapshot_writer writer;
    if (zn_snapshot_writer_open(&writer, store->log.files.fd, &store->fault) != 0)
        return store->fault.code;
    struct zn_raft_command *members = one_member();
    const struct zn_snapshot_contents contents = {.index = snapshot->index,
                                                  .term = snapshot->term,
                                                  .group_id = LOG_ID,
                                                  .members = members,
                                                  .save = save_state,
                                                  .arg = &snapshot->index};
    /* The result is lost, as that of a child in a program that ignores SIGCHLD. */
    (void)zn_snapshot_write(&writer, &contents);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    return zn_snapshot_publish(&store->log.files, ZN_SNAPSHOT_FOR_COMPACTION, 0, snapshot,
                               &store->fault);
}

int store_compact(struct store *store, uint64_t snapshot_index)
{
    struct zn_history *history = &store->log.history;
    zn_history_compact(history, snapshot_index, 0, 0);
    uint64_t moved_first = store->log.files.metadata.moved_end;
    if (zn_history_count_before(history, 0) > 0)
        moved_first = history->runs[0].number;
    struct zn_compaction compaction = {moved_first, moved_first, .snapshot_index = snapshot_index};
    if (zn_compact(&store->log.files, &compaction, &store->fault) != 0)
        return store->fault.code;

    zn_wal_begin_tally(&store->wal);
    zn_wal_tally_history(&store->wal, history, true);
    zn_wal_tally_history(&store->wal, &store->other.history, true);
    uint64_t oldest_segment = zn_wal_compact(&store->wal, 0);
    const struct zn_checkpoint checkpoint = zn_wal_checkpoint(&store->wal);
    return zn_compact_wal(&store->dir, &checkpoint, oldest_segment, &store->fault);
}

int store_move(struct store *store, struct log *log)
{
    struct zn_move move;
    assert_true(zn_move_plan(&move, &log->history, log->files.metadata.storage_id,
                             store->wal.current.segment.number, ZN_MOVE_BYTES));
    int rc = zn_move_run(&log->files, &move, &store->fault);
    if (rc == 0)
        zn_history_moved(&log->history, move.wal_first, &move.moved, move.snapshot_index);
    zn_move_free(&move);
    return rc;
}

static void write_and(void (*end)(struct store *store), uint64_t first, uint64_t last)
{
    struct store store;
    store_open(&store);
    for (uint64_t i = first; i <= last; i++)
        assert_int_equal(store_append(&store, i, 0), 0);
    end(&store);
}

void write_and_close(uint64_t first, uint64_t last) { write_and(store_close, first, last); }

void write_and_crash(uint64_t first, uint64_t last) { write_and(store_crash, first, last); }

/* ---- files ---- */

const char *path_of(const char *name)
{
    static char path[512];
    struct zn_datafile file;
    bool is_of_log = zn_datafile_parse(name, ZN_IN_SUBDIRECTORY, &file);
    snprintf(path, sizeof path, "%s/%s%s", directory, is_of_log ? "raft/" : "", name);
    return path;
}

off_t size_of(const char *name)
{
    struct stat attributes;
    return stat(path_of(name), &attributes) == 0 ? attributes.st_size : -1;
}

void flip(const char *name, off_t offset)
{
    uint8_t byte;
    int fd = open(path_of(name), O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= (uint8_t)(1 << (offset + offset / 8) % 8);
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    close(fd);
}

void cut(const char *name, off_t bytes) { assert_int_equal(truncate(path_of(name), bytes), 0); }

void zero(const char *name, off_t from)
{
    off_t bytes = size_of(name);
    cut(name, from);
    cut(name, bytes);
}

void put_file(const char *name, const void *data, size_t bytes)
{
    int fd = open(path_of(name), O_CREAT | O_WRONLY, 0600);
    assert_int_equal(write(fd, data, bytes), bytes);
    close(fd);
    cut(name, (off_t)bytes);
}

struct zn_bytes get_file(const char *name)
{
    struct zn_bytes bytes = {0};
    assert_non_null(zn_bytes_add(&bytes, (size_t)size_of(name) + 1));
    bytes.n--;
    int fd = open(path_of(name), O_RDONLY);
    assert_int_equal(read(fd, bytes.data, bytes.n), bytes.n);
    close(fd);
    return bytes;
}

/* `prefix`: of the names in it. */
static uint64_t hash_below(const char *prefix)
{
    uint64_t hash = 0;
    DIR *stream = opendir(path_of(prefix));
    for (const struct dirent *e; (e = readdir(stream)) != NULL;) {
        char name[400];
        struct stat attributes;
        snprintf(name, sizeof name, "%.100s/%s", prefix, e->d_name);
        if (e->d_name[0] == '.' || stat(path_of(name), &attributes) != 0)
            continue;
        uint64_t seed = zn_checksum(name, strlen(name), 0);
        if (S_ISDIR(attributes.st_mode)) {
            hash += seed + hash_below(name);
            continue;
        }
        struct zn_bytes bytes = get_file(name);
        hash += zn_checksum(bytes.data, bytes.n, seed);
        zn_bytes_free(&bytes);
    }
    closedir(stream);
    return hash;
}

uint64_t directory_hash(void) { return hash_below("."); }
