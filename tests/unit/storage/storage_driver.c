/* SPDX-License-Identifier: MIT */
#include "unit/storage/storage_driver.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/compaction.h"
#include "storage/header.h"
#include "unit/files.h"
#include "zmqnet_raft.h"

char directory[64];
size_t state_bytes;

int directory_make_in(const char *parent)
{
    state_bytes = 8;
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
    return files_remove_folder(directory);
}

/* ---- contents ---- */

struct zn_raft_command *one_member(void)
{
    const struct zn_raft_configuration list = {
        .n = 1, .members = {{7, ZMQNET_ROLE_MEMBER, 5, "alpha"}}, .program = {"kv", 2}};
    struct zn_raft_command *members = zn_raft_configuration_encode(&list);
    assert_non_null(members);
    return members;
}

void record_of(struct zn_record *record, const struct store *store, uint64_t index,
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
        .state = {.term = index, .voted_for = 2, .member_id = store->dir.manifest.storage_id},
        .first_index = index,
        .prev_term = index - 1,
        .entries = &entry,
        .entries_n = 1};
    assert_int_equal(zn_record_encode(record, &save), 0);
    zn_raft_command_drop(&entry.command);
}

static int check_record(const struct zn_raft_record *save, void *arg)
{
    struct store *store = arg;
    char body[32];
    snprintf(body, sizeof body, "entry %" PRIu64, save->first_index);
    assert_int_equal(save->entries_n, 1);
    const struct zn_raft_command *command = save->entries[0].command;
    assert_true(store->last == 0 || save->first_index == store->last + 1);
    assert_int_equal(save->prev_term, save->first_index - 1);
    assert_int_equal(save->entries[0].term, save->first_index);
    assert_int_equal(save->state.term, save->first_index);
    assert_int_equal(save->state.voted_for, 2);
    assert_int_equal(save->state.member_id, store->dir.manifest.storage_id);
    if (save->first_index == 1) {
        struct zn_raft_configuration conf;
        assert_true(zn_raft_configuration_decode(command, &conf));
        assert_string_equal(conf.members[0].context, body);
    } else {
        assert_string_equal((const char *)command->body, body);
        assert_int_equal(command->id.seq, save->first_index);
        assert_int_equal(command->since, 3);
    }
    if (store->first == 0)
        store->first = save->first_index;
    store->last = save->first_index;
    store->state = save->state;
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

static int check_snapshot(struct store *store)
{
    struct zn_snapshot_reader reader;
    size_t at = 0;
    int rc = zn_snapshot_recover(&reader, store->dir.fd, &store->dir.manifest, &store->fault);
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
        assert_true(zn_program_has_name(&conf.program, "kv") && conf.program.version == 2);
        if (reader.header.of.index == store->dir.manifest.origin.backup_index)
            assert_int_equal(conf.n, 0); /* a restore drops the members */
        else
            assert_true(zn_raft_configuration_has(reader.members, 7));
        store->snapshot = reader.header.of;
    }
    zn_snapshot_close(&reader);
    return rc;
}

/* ---- startup and shutdown ---- */

int store_recover(struct store *store)
{
    const struct zn_replay replay = {check_record, store};
    store->first = store->last = 0;
    store->snapshot = (struct zn_raft_snapshot){0};
    int rc = store->dir.manifest.snapshot_index > 0 ? check_snapshot(store) : 0;
    if (rc == 0)
        rc = zn_wal_recover(&store->wal, &store->dir, &replay, &store->fault);
    if (rc == 0)
        zn_compact_leftovers(&store->dir);
    return rc;
}

int store_try_open(struct store *store, const char *replica)
{
    *store = (struct store){.wal = ZN_WAL_CLOSED};
    int rc = zn_datadir_open(&store->dir, directory, replica, "", &store->fault);
    return rc != 0 ? rc : store_recover(store);
}

void store_open(struct store *store)
{
    if (store_try_open(store, "alpha") != 0)
        fail_msg("%s: %s", store->fault.file, store->fault.what);
}

void store_crash(struct store *store)
{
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
    zn_datadir_explain(&store->dir, &store->fault, NULL, &diag);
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

/* As the loop and its workers do: the next segment is made while the record is written. */
int store_write(struct store *store, struct zn_record *record)
{
    struct zn_wal_write write;
    struct zn_preallocation plan;
    while (!zn_wal_place(&store->wal, record, &write)) {
        assert_true(zn_wal_plan_segment(&store->wal, record->bytes.n, &plan));
        if (store_preallocate(store, &plan) != 0)
            return store->fault.code;
    }
    bool is_planned = zn_wal_plan_segment(&store->wal, record->bytes.n, &plan);
    if (zn_io_write(write.fd, write.data, write.bytes, write.offset) != 0)
        return zn_fault_io(&store->fault, "log", errno);
    zn_wal_written(&store->wal, record);
    if (is_planned)
        (void)store_preallocate(store, &plan); /* or with the next record */
    return 0;
}

int store_append(struct store *store, uint64_t index, uint32_t padding_bytes)
{
    struct zn_record record = {0};
    record_of(&record, store, index, padding_bytes);
    int rc = store_write(store, &record);
    zn_bytes_free(&record.bytes);
    return rc;
}

int store_snapshot(struct store *store, struct zn_raft_snapshot *snapshot)
{
    struct zn_snapshot_writer writer;
    if (zn_snapshot_writer_open(&writer, store->dir.fd, &store->fault) != 0)
        return store->fault.code;
    struct zn_raft_command *members = one_member();
    const struct zn_snapshot_contents contents = {.index = snapshot->index,
                                                  .term = snapshot->term,
                                                  .log_id = LOG_ID,
                                                  .members = members,
                                                  .save = save_state,
                                                  .arg = &snapshot->index};
    /* The result is lost, as that of a child in a program that ignores SIGCHLD. */
    (void)zn_snapshot_write(&writer, &contents);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    return zn_snapshot_publish(&store->dir, ZN_SNAPSHOT_FOR_COMPACTION, 0, snapshot, &store->fault);
}

int store_compact(struct store *store, uint64_t snapshot_index)
{
    struct zn_compaction compaction = {.snapshot_index = snapshot_index};
    compaction.oldest_segment = zn_wal_compact(&store->wal, snapshot_index, 0);
    compaction.checkpoint = zn_wal_checkpoint(&store->wal);
    return zn_compact(&store->dir, &compaction, &store->fault);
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
    snprintf(path, sizeof path, "%s/%s", directory, name);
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

uint64_t directory_hash(void)
{
    uint64_t hash = 0;
    DIR *stream = opendir(directory);
    for (const struct dirent *e; (e = readdir(stream)) != NULL;) {
        if (e->d_name[0] == '.')
            continue;
        struct zn_bytes bytes = get_file(e->d_name);
        hash += zn_checksum(bytes.data, bytes.n, zn_checksum(e->d_name, strlen(e->d_name), 0));
        zn_bytes_free(&bytes);
    }
    closedir(stream);
    return hash;
}
