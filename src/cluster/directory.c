/* SPDX-License-Identifier: MIT */
#include "cluster/directory.h"

#include <errno.h>

#include "base/errors.h"
#include "base/shard_name.h"
#include "cluster/state.h"
#include "disk/files/datadir.h"
#include "disk/files/inspect.h"
#include "disk/files/manifest.h"
#include "disk/files/names.h"
#include "os/file.h"
#include "os/fork.h"
#include "os/fs.h"
#include "os/volume.h"
#include "raft/configuration.h"

struct zn_path zn_path_in(const char *dir, const char *name)
{
    struct zn_path path;
    snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
    return path;
}

struct zn_path zn_recovery_path(const char *dir, const char *log)
{
    struct zn_path path;
    snprintf(path.text, sizeof path.text, "%s/" ZN_RECOVERY_DIR "/%s" ZN_BACKUP_SUFFIX, dir,
             zn_datafile_subdirectory(log).name);
    return path;
}

/* ---- the owner ---- */

/* Returns false if the owner is unknown. */
static bool find_owner(const char *path, uid_t *owner, bool *is_shared)
{
    struct stat directory;
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    if (fd < 0 && errno == EACCES)
        fd = zn_fs_open(AT_FDCWD, path, O_PATH | O_DIRECTORY);
    bool is_found = fd >= 0 && zn_fs_fstat(fd, &directory) == 0;
    if (is_found) {
        *owner = zn_file_is_of_root(&directory) ? 0 : directory.st_uid;
        *is_shared = (directory.st_mode & S_IWGRP) && zn_volume_has(fd, fd);
    }
    zn_fs_close(&fd);
    return is_found;
}

/* The logs tell who runs the machine, because root may run one in any user's directory, such as a
 * bind mount. If this user cannot even look for the logs, the directory tells. */
bool zn_machine_is_foreign(const char *dir, uid_t *owner)
{
    bool is_shared;
    if (!find_owner(zn_path_in(dir, ZN_MACHINE_LOGS).text, owner, &is_shared) &&
        (errno != EACCES || !find_owner(dir, owner, &is_shared)))
        return false;
    return *owner != 0 && *owner != zn_fs_user() && !is_shared;
}

int zn_machine_check_owner(const char *dir, struct zmqnet_diag *diag)
{
    uid_t owner;
    if (!zn_machine_is_foreign(dir, &owner))
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                 " belongs to another user (uid %u), who could not use the files "
                                 "of a replica that this user runs. Nothing was changed. Start the "
                                 "replica as that user, or choose another directory",
                                 owner);
}

int zn_machine_make_directory(const char *dir)
{
    if (zn_datadir_make(dir) != 0)
        return -1;
    if (zn_fs_access(zn_path_in(dir, ZN_MACHINE_LOGS).text) == 0)
        return 0;
    int fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    if (fd >= 0)
        zn_volume_adopt(fd);
    zn_fs_close(&fd);
    return 0;
}

/* ---- after a deletion ---- */

/* The number of the descriptor stays, because other threads use it. */
static int adopt_new_directory(int dir_fd, const char *dir)
{
    int fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    const int error = fd < 0 || zn_fs_lock(fd) != 0 || zn_fs_dup(fd, dir_fd) < 0 ? errno : 0;
    zn_fs_close(&fd);
    if (error != 0)
        return error;
    zn_fd_set_clofork(dir_fd, true);
    zn_volume_adopt(dir_fd);
    /* The operator's `mkdir` has not synced the name. The parent may be unreadable. */
    fd = zn_fs_open(dir_fd, "..", O_RDONLY | O_DIRECTORY);
    if (fd >= 0)
        (void)zn_fs_fsync(fd);
    zn_fs_close(&fd);
    return 0;
}

int zn_machine_restore(int dir_fd, const char *dir, const char *name)
{
    struct stat attributes;
    /* The log itself reports any other error. */
    if (zn_fs_lstat(dir_fd, name, &attributes) == 0 || errno != ENOENT)
        return 0;
    /* The log also makes the name durable, when it moves in. */
    if (zn_fs_mkdir(dir_fd, name) == 0 || errno != ENOENT)
        return 0;
    const int error = adopt_new_directory(dir_fd, dir);
    if (error == 0)
        (void)zn_fs_mkdir(dir_fd, name);
    return error;
}

/* ---- before a join or a recovery ---- */

int zn_machine_check_switch(int dir_fd, const char *dir, struct zmqnet_diag *diag)
{
    static const char *const names[] = {ZN_MACHINE_LOGS, ZN_MACHINE_SYSTEM_LOG, ZN_STAND_IN_DIR};
    struct zn_fault fault;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (zn_aside_check(dir_fd, names[i], &fault) != 0)
            return zn_error_set_for_path(
                diag, zn_fault_is_full_disk(&fault) ? ZMQNET_ENOSPACE : ZMQNET_ESYSTEM, dir,
                "/%s cannot be set aside: %s. Nothing was changed. First %s", fault.file,
                fault.what, zn_fault_remedy(fault.error));
    return 0;
}

/* ---- what a directory contains ---- */

static enum zn_logs_found judge_log(const struct zn_inspected_log *log)
{
    struct zn_raft_configuration conf;
    if (!log->members)
        return log->is_whole && log->snapshot.index == 0 ? ZN_FOUND_NO_LOG : ZN_FOUND_UNREADABLE;
    zn_raft_configuration_decode(log->members, &conf);
    return conf.n == 1 && (log->member_id == 0 || conf.members[0].id == log->member_id)
               ? ZN_FOUND_SOLE_LOGS
               : ZN_FOUND_SHARED_LOGS;
}

int zn_machine_find_logs(const char *dir, enum zn_logs_found *found, struct zmqnet_diag *diag)
{
    const struct zn_path path = zn_path_in(dir, ZN_MACHINE_LOGS);
    struct zn_inspection inspection = {0};
    struct zn_fault fault = {0};
    *found = ZN_FOUND_NO_LOG;
    if (zn_fs_access(path.text) != 0 && errno == ENOENT)
        return 0;
    int rc = zn_inspect(&inspection, path.text, &fault);
    for (size_t i = 0; rc == 0 && i < inspection.logs_n; i++)
        if (judge_log(&inspection.logs[i]) > *found)
            *found = judge_log(&inspection.logs[i]);
    if (inspection.is_incomplete)
        rc = zn_fault_io(&fault, "", ENOMEM);
    /* The logs of another storage format are not listed, but they exist. */
    bool is_refused = rc == 0 && inspection.logs_n == 0 && inspection.files_n > 0 &&
                      inspection.files[0].verdict == ZN_INTEGRITY_REFUSED;
    if (is_refused)
        zn_error_set_for_path(diag, ZMQNET_ECONFIG, path.text, "/%s: %s", inspection.files[0].name,
                              inspection.files[0].detail);
    zn_inspection_free(&inspection);
    if (is_refused)
        return diag->code;
    /* Without an errno, the directory is no data directory yet, or opening it will be refused. */
    if (rc == 0 || fault.error == 0)
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, path.text, ": %s", fault.what);
}

bool zn_machine_is_bound(const char *dir)
{
    struct zmqnet_diag unread;
    struct zn_machine_state *state = calloc(1, sizeof *state);
    if (!state)
        return false;
    bool is_bound = zn_state_load(state, dir, &unread) == 0 &&
                    (state->standing > ZN_JOINED || state->document.machines_n > 1 ||
                     state->document.clients_n > 0 || state->dropped_n > 0 ||
                     state->aside_id != 0 || state->restores);
    zn_state_clear(state);
    free(state);
    return is_bound;
}

void zn_machine_dissolve(const char *dir)
{
    int fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    bool has_machine = zn_fs_access(zn_path_in(dir, ZN_MACHINE_FILE).text) == 0;
    /* The file goes last, so the next start repeats all of this after a crash. */
    if (fd >= 0 && has_machine && zn_fs_lock(fd) == 0 && !zn_machine_is_bound(dir) &&
        zn_aside_delete(fd, ZN_MACHINE_SYSTEM_LOG) == 0 &&
        zn_aside_delete(fd, ZN_MACHINE_FILE_COPY) == 0)
        (void)zn_aside_delete(fd, ZN_MACHINE_FILE);
    zn_fs_close(&fd);
}

/* A missing directory counts as empty. */
static int list_entries(const char *path, void (*visit)(const char *entry, void *arg), void *arg,
                        struct zmqnet_diag *diag)
{
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    int error = fd < 0 || zn_fs_list(fd, visit, arg) != 0 ? errno : 0;
    zn_fs_close(&fd);
    if (error == 0 || error == ENOENT)
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, path, ": %s", strerror(error));
}

int zn_machine_fail_for_logs(const char *dir, struct zmqnet_diag *diag)
{
    return zn_error_set_for_path(diag, ZMQNET_EFULL, dir,
                                 " has more than %d logs. Remove the logs that are no longer "
                                 "needed, with `zmqnet remove`",
                                 ZN_CATALOG_MAX);
}

struct scan {
    const char *dir;
    struct zn_catalog *catalog;
    bool is_full;
};

static struct zn_catalog_row *add_row(struct scan *scan, const char *log)
{
    struct zn_shard_name shard;
    auto row = zn_catalog_add(scan->catalog, zn_shard_name_parse(log, &shard) ? shard.log : log);
    scan->is_full |= !row;
    return row;
}

/* Returns nullptr unless the name is that of a log's subdirectory. */
static struct zn_catalog_row *add_row_for(struct scan *scan, const char *subdirectory)
{
    struct zn_datafile file;
    if (!zn_datafile_parse(subdirectory, ZN_IN_DATADIR, &file) ||
        file.kind != ZN_DATAFILE_SUBDIRECTORY)
        return nullptr;
    return add_row(scan, zn_datafile_log(&file));
}

/* Each attempt to open a log leaves a subdirectory, even if the attempt fails. */
static bool may_have_begun(const char *subdirectory)
{
    struct zn_metadata metadata = {0};
    struct zn_mirror mirror;
    struct zn_fault fault;
    int fd = zn_fs_open(AT_FDCWD, subdirectory, O_RDONLY | O_DIRECTORY);
    bool may_have = true;
    if (fd >= 0 && zn_metadata_read(fd, &mirror, &metadata, &fault) == 0)
        may_have = metadata.origin.group_id != 0 || metadata.bootstrap.identity.log_id != 0;
    else if (fd >= 0)
        may_have =
            zn_fs_access(zn_path_in(subdirectory, ZN_METADATA_NAME).text) == 0 || errno != ENOENT;
    zn_metadata_free(&metadata);
    zn_fs_close(&fd);
    return may_have;
}

static void add_if_log(const char *entry, void *arg)
{
    struct scan *scan = arg;
    auto row = add_row_for(scan, entry);
    if (row && row->data == ZN_DATA_NONE && may_have_begun(zn_path_in(scan->dir, entry).text))
        row->data = ZN_DATA_STORED;
}

/* A log whose subdirectory is gone is still in the manifest. */
static void add_logs_of_manifest(struct scan *scan)
{
    struct zn_manifest_entries entries = {};
    struct zn_manifest manifest;
    struct zn_mirror mirror;
    struct zn_fault fault;
    int fd = zn_fs_open(AT_FDCWD, scan->dir, O_RDONLY | O_DIRECTORY);
    if (fd >= 0 && zn_manifest_read(fd, &mirror, &manifest, &entries, &fault) == 0)
        for (size_t i = 0; i < entries.n; i++)
            (void)add_row(scan, entries.at[i].log);
    zn_manifest_entries_free(&entries);
    zn_fs_close(&fd);
}

int zn_machine_list_logs(const char *log_dir, struct zn_catalog *catalog, struct zmqnet_diag *diag)
{
    struct scan scan = {log_dir, catalog, false};
    int rc = list_entries(log_dir, add_if_log, &scan, diag);
    add_logs_of_manifest(&scan);
    return rc == 0 && scan.is_full ? zn_machine_fail_for_logs(log_dir, diag) : rc;
}

static void add_if_backup(const char *entry, void *scan)
{
    char subdirectory[NAME_MAX + 1];
    const char *suffix = strrchr(entry, '.');
    if (!suffix || strcmp(suffix, ZN_BACKUP_SUFFIX) != 0)
        return;
    snprintf(subdirectory, sizeof subdirectory, "%.*s", (int)(suffix - entry), entry);
    auto row = add_row_for(scan, subdirectory);
    if (row)
        row->has_backup = true;
}

int zn_machine_list_backups(const char *recovery_dir, struct zn_catalog *catalog,
                            struct zmqnet_diag *diag)
{
    struct scan scan = {recovery_dir, catalog, false};
    int rc = list_entries(recovery_dir, add_if_backup, &scan, diag);
    return rc == 0 && scan.is_full ? zn_machine_fail_for_logs(recovery_dir, diag) : rc;
}

bool zn_machine_is_set_up(const char *dir, bool if_unreadable)
{
    struct zmqnet_diag unread;
    struct zn_machine_state *state = calloc(1, sizeof *state);
    if (!state)
        return if_unreadable;
    const int rc = zn_state_load(state, dir, &unread);
    const bool is_set_up = rc == 0 && state->standing != ZN_UNJOINED && !state->awaits_set_up;
    zn_state_clear(state);
    free(state);
    return rc < 0 ? if_unreadable : is_set_up;
}

/* Files that cannot be read count as data. Opening the machine then reports them. */
static bool has_data(const char *dir)
{
    struct zmqnet_diag unread;
    struct zn_catalog logs = {};
    return zn_machine_is_set_up(dir, true) ||
           zn_fs_access(zn_path_in(dir, ZN_MANIFEST_NAME).text) == 0 ||
           zn_machine_list_logs(zn_path_in(dir, ZN_MACHINE_LOGS).text, &logs, &unread) != 0 ||
           zn_catalog_has(&logs, ZN_DATA_STORED);
}

int zn_machine_check_without_token(const char *dir, const char *absence, struct zmqnet_diag *diag)
{
    if (has_data(dir))
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                 " has no data, and %s. To join a cluster, put a token from "
                                 "`zmqnet cluster invite` into ZMQNET_JOIN, or into the file in "
                                 "ZMQNET_JOIN_FILE. To start a new cluster, run "
                                 "`zmqnet cluster create` first",
                                 absence);
}
