/* SPDX-License-Identifier: MIT */
/* Lists the backups of a service, and loads the records of a backup as a restore would. */
#include "service/backup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/units.h"
#include "disk/files/inspect.h"
#include "disk/files/names.h"
#include "log/apply/limits.h"
#include "os/entropy.h"
#include "os/fs.h"
#include "raft/limits.h"
#include "service/core/manifest.h"
#include "service/directory.h"

struct loaded_backup {
    zmqnet_backup shown; /* must be the first member */
    struct zn_program program;
    struct zn_records_quota quota;
    struct zn_records records;
};

int zn_backup_begin(struct zn_snapshot_reader *reader, const char *path, struct zn_fault *fault)
{
    struct zn_sessions *sessions;
    if (zn_snapshot_open_backup(reader, path, fault) != 0 ||
        zn_snapshot_begin_payload(reader, fault) != 0)
        return fault->code;
    if (zn_sessions_open(&sessions, ZN_RAFT_ANSWERS_MAX, ZMQNET_ENTRY_MAX, zn_rand_incarnation()))
        return zn_fault_io(fault, path, ENOMEM);
    int rc = zn_snapshot_load_sessions(reader, sessions, fault);
    zn_sessions_close(&sessions);
    return rc;
}

/* `command` is NULL for the first entry of a term. */
static int apply_entry(const struct zn_raft_command *command,
                       int (*apply)(void *store, const struct zn_effects *effects), void *store)
{
    struct zn_effects effects;
    if (!command || zn_raft_is_configuration(command))
        return 0;
    if (!zn_effects_decode(command->body, command->bytes, &effects))
        return ZMQNET_EPROTO;
    return effects.flags != ZN_EFFECTS_RETRY ? apply(store, &effects) : 0;
}

int zn_backup_apply_tail(const struct zn_snapshot_reader *reader,
                         int (*apply)(void *store, const struct zn_effects *effects), void *store)
{
    const struct zn_bytes *tail = &reader->unapplied;
    if (tail->n == 0)
        return 0;
    struct zn_reader in = {tail->data, tail->data + tail->n};
    int rc = 0;
    while (rc == 0 && zn_reader_left(&in) > 0) {
        struct zn_entries entries = {0};
        uint64_t index;
        rc = zn_snapshot_take_unapplied(&in, &index, &entries);
        if (rc == 0)
            rc = apply_entry(entries.at[0].command, apply, store);
        zn_entries_free(&entries);
    }
    return rc;
}

static int apply_to_records(void *records, const struct zn_effects *effects)
{
    return zn_records_apply(records, effects);
}

static int load_records(struct zn_snapshot_reader *reader, struct zn_records *records,
                        struct zn_fault *fault)
{
    int rc = zn_records_load(records, reader->stream);
    if (reader->failed.code != 0)
        *fault = reader->failed;
    return rc != 0 ? rc : zn_backup_apply_tail(reader, apply_to_records, records);
}

static int load(struct loaded_backup *backup, const char *path, struct zmqnet_diag *diag)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault = {.what = "its records are malformed"};
    int rc = zn_backup_begin(&reader, path, &fault);
    backup->program = reader.needed;
    backup->shown.index = reader.header.of.index;
    if (rc == 0 && backup->program.is_transactional)
        rc = load_records(&reader, &backup->records, &fault);
    zn_snapshot_close(&reader);
    if (rc == ZMQNET_ENOMEM)
        return zn_error_set_for_path(diag, rc, path, ": its records do not fit into memory");
    if (rc != 0)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, path, " cannot be read as a backup: %s",
                                     fault.what);
    if (!backup->program.is_transactional)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, path,
                                     " is not the backup of a service, so only its own program "
                                     "can read its state");
    return 0;
}

/* Applies the entries that follow the loaded snapshot. */
static int replay(struct loaded_backup *backup, const struct zn_inspected_log *log)
{
    int rc = 0;
    for (size_t i = 0; i < log->entries_n && rc == 0; i++) {
        const struct zn_inspected_entry *entry = &log->entries[i];
        if (entry->index <= backup->shown.index)
            continue;
        if (entry->index != ++backup->shown.index)
            return ZMQNET_EPROTO;
        rc = apply_entry(entry->command, apply_to_records, &backup->records);
    }
    return rc;
}

static int load_inspected(struct loaded_backup *backup, const struct zn_inspected_log *log,
                          const char *dir, struct zmqnet_diag *diag)
{
    char path[PATH_MAX];
    int rc = 0;
    backup->program = zn_raft_configuration_program(log->members);
    if (log->snapshot.index != 0) {
        rc = zn_service_path(path, dir, zn_datafile_snapshot(log->snapshot.index).name, diag);
        if (rc == 0)
            rc = load(backup, path, diag);
    }
    if (rc != 0)
        return rc;
    rc = replay(backup, log);
    if (rc == ZMQNET_ENOMEM)
        return zn_error_set_for_path(diag, rc, dir, ": its records do not fit into memory");
    if (rc != 0)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                     " does not have all records of a service. Name a backup");
    return 0;
}

static int load_any(struct loaded_backup *backup, const char *path, struct zmqnet_diag *diag)
{
    int dir = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    if (dir < 0)
        return load(backup, path, diag);
    zn_fs_close(&dir);
    struct zn_inspection found = {.wanted_first = 1, .wanted_last = UINT64_MAX};
    struct zn_fault fault;
    int rc = zn_inspect(&found, path, &fault);
    if (rc != 0)
        rc = zn_error_set_for_path(diag, ZMQNET_ECONFIG, path, " cannot be read: %s", fault.what);
    else if (found.logs_n != 1 || !found.logs[0].is_whole || !found.logs[0].members)
        rc = zn_error_set_for_path(diag, ZMQNET_ECONFIG, path,
                                   " is damaged, or has no data yet. Start the installed release, "
                                   "or name a backup");
    else
        rc = load_inspected(backup, &found.logs[0], path, diag);
    zn_inspection_free(&found);
    return rc;
}

static int open_with(int (*loader)(struct loaded_backup *, const char *, struct zmqnet_diag *),
                     zmqnet_backup **opened, const char *path, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    *opened = NULL;
    if (!path)
        return zn_error_set(diag, ZMQNET_ECONFIG, "zmqnet_backup_open: path must not be NULL");
    struct loaded_backup *backup = calloc(1, sizeof *backup);
    if (!backup)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    zn_records_open(&backup->records, &backup->quota, ZN_STAGED_ENTRY_BYTES);
    int rc = loader(backup, path, diag);
    backup->shown.program = backup->program.name;
    backup->shown.version = backup->program.version;
    backup->shown.txn = &backup->records.view;
    uint32_t version = zn_core_manifest_version(&(struct zn_store){backup->shown.txn, true, NULL});
    backup->shown.data_version = version != 0 ? version : 1;
    *opened = &backup->shown;
    if (rc != 0)
        zmqnet_backup_close(opened);
    return rc;
}

int zmqnet_backup_open(zmqnet_backup **backup, const char *path, struct zmqnet_diag *diag)
{
    return open_with(load, backup, path, diag);
}

int zn_backup_open_any(zmqnet_backup **backup, const char *path, struct zmqnet_diag *diag)
{
    return open_with(load_any, backup, path, diag);
}

void zmqnet_backup_close(zmqnet_backup **shown)
{
    struct loaded_backup *backup = (struct loaded_backup *)*shown;
    if (backup)
        zn_records_clear(&backup->records);
    free(backup);
    *shown = NULL;
}

/* ---- listing ---- */

struct listing {
    int dir;
    const char *log;
    struct zn_identity present; /* all zero if it is unknown */
    void (*visit)(const struct zmqnet_backup_file *file, void *arg);
    void *arg;
};

static void list_if_backup(const char *name, void *arg)
{
    const struct listing *listing = arg;
    const char *suffix = strrchr(name, '.');
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    if (!suffix || strcmp(suffix, ZN_BACKUP_SUFFIX) != 0)
        return;
    bool is_listed = zn_snapshot_open_named(&reader, listing->dir, name, &fault) == 0 &&
                     zn_snapshot_begin_payload(&reader, &fault) == 0 &&
                     strcmp(reader.label.log, listing->log) == 0;
    struct zmqnet_backup_file file = {
        .name = name,
        .bytes = reader.header.of.bytes,
        .time_us = reader.label.time_us,
        .index = reader.header.of.index,
        .is_foreign = listing->present.log_id != 0 && reader.label.identity.log_id != 0 &&
                      !zn_identity_shares_history(&listing->present, &reader.label.identity),
    };
    if (file.time_us == 0) /* a restored log has no time until its first write */
        file.time_us = (uint64_t)reader.input.attributes.st_mtime * ZN_SECOND;
    zn_snapshot_close(&reader);
    if (is_listed)
        listing->visit(&file, listing->arg);
}

/* Reads the files, because backups are needed most while the log has no majority, or cannot run. */
static struct zn_identity read_identity(const char *service_dir, const char *log)
{
    struct zn_identity identity = {};
    struct zn_metadata metadata = {};
    struct zn_mirror mirror;
    struct zn_fault fault;
    struct zmqnet_diag unread;
    char logs[PATH_MAX];
    char path[PATH_MAX];
    if (!service_dir || zn_service_path(logs, service_dir, "log", &unread) != 0 ||
        zn_service_path(path, logs, zn_datafile_subdirectory(log).name, &unread) != 0)
        return identity;
    int dir = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    if (dir >= 0 && zn_metadata_read(dir, &mirror, &metadata, &fault) == 0)
        identity = metadata.bootstrap.identity;
    zn_metadata_free(&metadata);
    zn_fs_close(&dir);
    return identity;
}

int zmqnet_backup_list(const char *dir, const char *log,
                       void (*visit)(const struct zmqnet_backup_file *file, void *arg), void *arg,
                       struct zmqnet_diag *diag)
{
    return zmqnet_backup_list_with(dir, log, nullptr, visit, arg, diag);
}

int zmqnet_backup_list_with(const char *dir, const char *log, const char *service_dir,
                            void (*visit)(const struct zmqnet_backup_file *file, void *arg),
                            void *arg, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (!dir || !log || !visit)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "zmqnet_backup_list: dir, log and visit must not be NULL");
    struct listing listing = {
        .log = log, .present = read_identity(service_dir, log), .visit = visit, .arg = arg};
    listing.dir = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    if (listing.dir < 0 && errno == ENOENT)
        return 0;
    if (listing.dir < 0 || zn_fs_list(listing.dir, list_if_backup, &listing) != 0)
        zn_error_set_for_path(diag, ZMQNET_ESYSTEM, dir, " cannot be read: %s", strerror(errno));
    zn_fs_close(&listing.dir);
    return diag->code;
}
