/* SPDX-License-Identifier: MIT */
#include "service/directory.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "cluster/directory.h"
#include "disk/files/io.h"
#include "disk/files/names.h"
#include "mesh/peers/load.h"
#include "mesh/peers/peers.h"
#include "mesh/transport/local.h"
#include "os/file.h"
#include "os/fs.h"

#define DIRECTORY_NAME_MAX (ZN_NAME_MAX + sizeof ".data")

int zn_service_path(char path[PATH_MAX], const char *dir, const char *name,
                    struct zmqnet_diag *diag)
{
    if (snprintf(path, PATH_MAX, "%s/%s", dir, name) < PATH_MAX)
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir, ": the path is too long");
}

/* ---- names ---- */

int zn_service_names_add(struct zn_service_names *names, const char *name, struct zmqnet_diag *diag)
{
    if (!zn_name_is_valid(name))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the name of a service must be 1 to %d of A-Za-z0-9._-, not \"%.80s\"",
                            ZN_NAME_MAX, name);
    if (names->n == ZN_RAFT_LOGS_MAX)
        return zn_error_set(diag, ZMQNET_EFULL, "a replica can open at most %d logs",
                            ZN_RAFT_LOGS_MAX);
    stpcpy(names->at[names->n++], name);
    return 0;
}

static bool has_name(const struct zn_service_names *names, const char *name)
{
    for (size_t i = 0; i < names->n; i++)
        if (strcmp(names->at[i], name) == 0)
            return true;
    return false;
}

/* Lists the logs of a data directory. A directory that cannot be read has none, because it may
 * belong to another user. If it is the service's own directory, opening the log reports that. */
static void list_logs(const char *dir, const char *subdirectory, struct zn_catalog *stored)
{
    struct zmqnet_diag unread;
    stored->n = 0;
    (void)zn_machine_list_logs(zn_path_in(dir, subdirectory).text, stored, &unread);
}

void zn_service_list_stored(const char *dir, struct zn_service_names *stored)
{
    struct zn_catalog catalog;
    list_logs(dir, "log", &catalog);
    stored->n = 0;
    ZN_EACH_LOG (row, &catalog)
        if (stored->n < ZN_RAFT_LOGS_MAX)
            stpcpy(stored->at[stored->n++], row->name);
}

/* ---- the default directory ---- */

static void name_directory(char name[DIRECTORY_NAME_MAX], const char *service)
{
    for (; *service; service++)
        *name++ = (char)(*service >= 'A' && *service <= 'Z' ? *service - 'A' + 'a' : *service);
    stpcpy(name, ".data");
}

static bool is_named_after(const char *entry, const struct zn_catalog *stored)
{
    char name[DIRECTORY_NAME_MAX];
    ZN_EACH_LOG (row, stored) {
        name_directory(name, row->name);
        if (strcmp(name, entry) == 0)
            return true;
    }
    return false;
}

struct search {
    const struct zn_service_names *services;
    char found[2][DIRECTORY_NAME_MAX];
    size_t found_n;
};

static void note_found(struct search *search, const char *entry)
{
    if (search->found_n == 0 || (search->found_n == 1 && strcmp(search->found[0], entry) != 0))
        stpcpy(search->found[search->found_n++], entry);
}

static void consider_entry(const char *entry, void *arg)
{
    struct search *search = arg;
    struct zn_catalog stored;
    const char *extension = strrchr(entry, '.');
    if (!extension || strcmp(extension, ".data") != 0)
        return;
    list_logs(entry, "log", &stored);
    ZN_EACH_LOG (row, &stored)
        if (has_name(search->services, row->name) && is_named_after(entry, &stored))
            note_found(search, entry);
}

int zn_service_find_directory(char dir[PATH_MAX], const struct zn_service_names *services,
                              struct zmqnet_diag *diag)
{
    struct search search = {.services = services};
    char name[DIRECTORY_NAME_MAX], other[PATH_MAX];
    for (size_t i = 0; i < services->n; i++) {
        name_directory(name, services->at[i]);
        if (zn_service_path(other, name, "log", diag) == 0 && zn_fs_access(other) == 0)
            note_found(&search, name);
    }
    int fd = zn_fs_open(AT_FDCWD, ".", O_RDONLY | O_DIRECTORY);
    if (fd >= 0)
        (void)zn_fs_list(fd, consider_entry, &search);
    zn_fs_close(&fd);
    if (search.found_n == 0)
        name_directory(search.found[0], services->at[0]);
    if (zn_file_absolute(search.found[0], dir) != 0 ||
        (search.found_n > 1 && zn_file_absolute(search.found[1], other) != 0))
        return zn_error_set(diag, ZMQNET_ECONFIG, "the working directory cannot be used: %s",
                            strerror(errno));
    if (search.found_n < 2)
        return 0;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "both %s and %s have data, but services opened together share one "
                        "directory. Choose it with an option or with ZMQNET_DATA, and move the "
                        "other service there with a backup and `restore`",
                        dir, other);
}

int zn_service_check_directory(const char *dir, const struct zn_service_names *services,
                               struct zmqnet_diag *diag)
{
    struct zn_catalog stored;
    list_logs(dir, ".", &stored);
    if (stored.n > 0)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                     " is the data directory of a log, but a service keeps that in "
                                     "the subdirectory `log`. Nothing was changed. Use the parent "
                                     "directory, or move the files into that subdirectory");
    list_logs(dir, "log", &stored);
    if (zn_catalog_find(&stored, "") && !has_name(services, ""))
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                     " contains an unnamed log, which a service cannot read. "
                                     "Nothing was changed. Use another data directory");
    const char *unopened = nullptr, *added = nullptr;
    ZN_EACH_LOG (row, &stored)
        if (!unopened && !has_name(services, row->name))
            unopened = row->name;
    for (size_t i = 0; i < services->n && !added; i++)
        if (!zn_catalog_find(&stored, services->at[i]))
            added = services->at[i];
    /* Without a manifest, the logs are damaged, or a crash has interrupted setting them aside. */
    if (!unopened || !added || zn_fs_access(zn_path_in(dir, "log/" ZN_MANIFEST_NAME).text) != 0)
        return 0;
    return zn_error_set_for_path(
        diag, ZMQNET_ECONFIG, dir,
        " has the data of the service %s, and not of %s. If you have renamed the service, set its "
        "option `program` to \"%s\". To run both services, open them in one call. If %s is no "
        "longer needed, run `zmqnet remove --log-name %s` for the subdirectory `log`",
        unopened, added, unopened, unopened, unopened);
}

/* ---- the files of the packages ---- */

static int fail_at_file(const char *dir, const char *name, int error, struct zmqnet_diag *diag)
{
    return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, dir, "%s%s: %s. To continue, %s",
                                 name[0] ? "/" : "", name, strerror(error), zn_fault_remedy(error));
}

int zn_service_open_locks(const char *dir, int *fd, struct zmqnet_diag *diag)
{
    int dir_fd = -1;
    if (zn_machine_make_directory(dir) == 0)
        dir_fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    if (dir_fd < 0)
        return fail_at_file(dir, "", errno, diag);
    *fd = zn_io_open_lock(dir_fd, ZN_WORKERS_LOCK);
    int rc = *fd < 0 ? fail_at_file(dir, ZN_WORKERS_LOCK, errno, diag) : 0;
    zn_fs_close(&dir_fd);
    return rc;
}

/* This function and the next return 0, or -1 with errno. */
static int replace_file(int dir, const char *name, const char *text, size_t bytes)
{
    char draft[NAME_MAX + 1];
    snprintf(draft, sizeof draft, "%s.new", name);
    int fd = zn_io_create(dir, draft);
    int rc = fd < 0 ? -1 : zn_io_write(fd, text, bytes, 0);
    zn_fs_close(&fd);
    return rc == 0 ? zn_fs_rename(dir, draft, name) : -1;
}

static int overwrite_file(int dir, const char *name, const char *text, size_t bytes)
{
    struct stat file;
    int fd = zn_fs_open(dir, name, O_WRONLY | O_NOFOLLOW);
    int rc = fd < 0 || zn_fs_fstat(fd, &file) != 0 ? -1 : zn_io_write(fd, text, bytes, 0);
    for (size_t at = bytes; rc == 0 && at < (size_t)file.st_size; at++)
        rc = zn_io_write(fd, " ", 1, at);
    zn_fs_close(&fd);
    return rc;
}

int zn_service_write_file(const char *dir, const char *name, const char *text, size_t bytes,
                          struct zmqnet_diag *diag)
{
    int fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    int error = fd < 0 || replace_file(fd, name, text, bytes) != 0 ? errno : 0;
    if ((error == ENOSPC || error == EDQUOT) && overwrite_file(fd, name, text, bytes) == 0)
        error = 0;
    zn_fs_close(&fd);
    return error == 0 ? 0 : fail_at_file(dir, name, error, diag);
}

/* ---- the directory of another user ---- */

bool zn_service_is_running(const char *dir)
{
    struct zn_local_replica replica;
    struct zmqnet_diag unread;
    int rc = zn_local_ask(dir, &replica, &unread);
    zmqnet_peers_free(&replica.peers);
    return rc == 0;
}

bool zn_service_needs_relay(const char *dir, const char *peers, const char *key)
{
    struct zn_diagnostics unread_diags = {0};
    struct zn_local_replica replica = {0};
    struct zmqnet_diag unread;
    struct stat peers_file, key_file;
    zmqnet_peers *named = nullptr;
    char *text = nullptr;
    size_t bytes;
    uid_t owner;
    bool needs_relay = zn_machine_is_foreign(dir, &owner) &&
                       zn_peers_text(peers, &text, &bytes, &peers_file, &unread_diags) == 0 &&
                       (peers_file.st_uid == owner ||
                        (zn_fs_lstat(AT_FDCWD, key, &key_file) == 0 && key_file.st_uid == owner)) &&
                       zmqnet_peers_parse(text, bytes, &named, nullptr, 0, nullptr) == 0 &&
                       named->security != ZMQNET_SECURITY_NONE &&
                       zn_local_ask(dir, &replica, &unread) == 0 &&
                       replica.peers->hash == named->hash;
    zmqnet_peers_free(&replica.peers);
    zmqnet_peers_free(&named);
    free(text);
    return needs_relay;
}
