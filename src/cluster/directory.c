/* SPDX-License-Identifier: MIT */
#include "cluster/directory.h"

#include <errno.h>

#include "base/errors.h"
#include "cluster/state.h"
#include "disk/files/inspect.h"
#include "disk/files/names.h"
#include "os/fs.h"
#include "raft/configuration.h"

#define DELETED_DIR "deleted"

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

/* ---- deleting and renaming ---- */

static void keep_name(const char *name, void *kept) { snprintf(kept, NAME_MAX + 1, "%s", name); }

/* A directory must not change while it is being listed, so each listing yields one name. These
 * directories have few entries. */
static int delete_entry(int dir, const char *name)
{
    struct stat attributes;
    if (zn_fs_lstat(dir, name, &attributes) != 0)
        return errno == ENOENT ? 0 : errno;
    if (!S_ISDIR(attributes.st_mode))
        return zn_fs_unlink(dir, name) == 0 ? 0 : errno;
    int fd = zn_fs_open(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    int error = fd < 0 ? errno : 0;
    while (error == 0) {
        char entry[NAME_MAX + 1] = "";
        if (zn_fs_list(fd, keep_name, entry) != 0)
            error = errno;
        else if (!entry[0])
            break;
        else
            error = delete_entry(fd, entry);
    }
    zn_fs_close(&fd);
    return error == 0 && zn_fs_rmdir(dir, name) != 0 ? errno : error;
}

/* Renames the tree first, because a half-deleted data directory would look like a damaged one. */
int zn_machine_delete_tree(int dir, const char *name)
{
    int error = delete_entry(dir, DELETED_DIR);
    if (error != 0)
        return error;
    if (zn_fs_rename(dir, name, DELETED_DIR) != 0 && errno != ENOENT)
        return errno;
    return zn_fs_fsync(dir) == 0 ? delete_entry(dir, DELETED_DIR) : errno;
}

int zn_machine_set_logs_aside(int dir, uint64_t aside_id)
{
    char name[32];
    snprintf(name, sizeof name, ZN_ASIDE_FORMAT, (unsigned)aside_id);
    if (zn_fs_rename(dir, ZN_MACHINE_LOGS, name) != 0 && errno != ENOENT)
        return errno;
    return zn_fs_fsync(dir) == 0 ? 0 : errno;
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
    zn_inspection_free(&inspection);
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
        zn_machine_delete_tree(fd, ZN_MACHINE_SYSTEM_LOG) == 0 &&
        zn_machine_delete_tree(fd, ZN_MACHINE_FILE_COPY) == 0)
        (void)zn_machine_delete_tree(fd, ZN_MACHINE_FILE);
    zn_fs_close(&fd);
}

static void add_if_log(const char *entry, void *arg)
{
    struct zn_log_names *names = arg;
    struct zn_datafile file;
    if (zn_datafile_parse(entry, ZN_IN_DATADIR, &file) && file.kind == ZN_DATAFILE_SUBDIRECTORY &&
        names->n < ZN_RAFT_LOGS_MAX)
        snprintf(names->at[names->n++], sizeof *names->at, "%s", zn_datafile_log(&file));
}

int zn_machine_list_logs(const char *log_dir, struct zn_log_names *names, struct zmqnet_diag *diag)
{
    int fd = zn_fs_open(AT_FDCWD, log_dir, O_RDONLY | O_DIRECTORY);
    names->n = 0;
    int error = fd < 0 || zn_fs_list(fd, add_if_log, names) != 0 ? errno : 0;
    zn_fs_close(&fd);
    if (error == 0 || error == ENOENT)
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, log_dir, ": %s", strerror(error));
}

void zn_log_names_erase(struct zn_log_names *names, const char *name)
{
    for (size_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            memmove(names->at[i], names->at[--names->n], sizeof *names->at);
}
