/* SPDX-License-Identifier: MIT */
#include "disk/files/creation.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "base/shard_name.h"
#include "disk/files/metadata.h"
#include "disk/files/names.h"
#include "os/file.h"
#include "os/fs.h"
#include "os/volume.h"

/* ---- the request ---- */

/* Makes `path`, which is the entry `name` of the directory `parent`. Returns 0 or an errno. */
static int make_directory(int parent, const char *name, const char *path)
{
    struct stat above = {};
    if (zn_volume_mkdir(path) != 0)
        return errno == EEXIST ? 0 : errno;
    int fd = zn_fs_open(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    int error = fd < 0 || zn_fs_fstat(parent, &above) != 0 ? errno : 0;
    if (error == 0 && zn_fs_user() == 0 && !zn_file_is_of_root(&above))
        error = zn_fs_fchown(fd, above.st_uid, above.st_gid) == 0 ? 0 : errno;
    zn_fs_close(&fd);
    if (error != 0)
        return error;
    /* A user may be allowed to add to a directory, but not to read it. */
    fd = zn_fs_open(parent, ".", O_RDONLY | O_DIRECTORY);
    error = fd >= 0 && zn_fs_fsync(fd) != 0 ? errno : 0;
    zn_fs_close(&fd);
    return error;
}

/* Makes the missing directories of an absolute path, from the top. Returns 0 or an errno. */
static int make_directories(char path[PATH_MAX])
{
    int parent = zn_fs_open(AT_FDCWD, "/", O_PATH | O_DIRECTORY);
    int error = parent < 0 ? errno : 0;
    for (char *name = path + strspn(path, "/"); error == 0 && *name; name += strspn(name, "/")) {
        char *end = name + strcspn(name, "/");
        const char separator = *end;
        *end = '\0';
        if (zn_fs_access(path) != 0)
            error = make_directory(parent, name, path);
        zn_fs_close(&parent);
        if (error == 0) {
            parent = zn_fs_open(AT_FDCWD, path, O_PATH | O_DIRECTORY);
            error = parent < 0 ? errno : 0;
        }
        *end = separator;
        name = end;
    }
    zn_fs_close(&parent);
    return error;
}

/* Only the name of the file matters, so a replica can use a request that root has stored. */
int zn_creation_request(const char *dir)
{
    char path[PATH_MAX];
    int error = zn_file_absolute(dir, path) == 0 ? make_directories(path) : errno;
    if (error != 0)
        return error;
    int dir_fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    if (dir_fd < 0)
        return errno;
    int fd = zn_fs_open(dir_fd, ZN_CREATE_NAME, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0 ? errno != EEXIST : zn_fs_fsync(fd) != 0)
        error = errno;
    if (error == 0 && zn_fs_fsync(dir_fd) != 0)
        error = errno;
    zn_fs_close(&fd);
    zn_fs_close(&dir_fd);
    return error;
}

/* In a directory such as /tmp, the file of another user proves nothing. */
bool zn_creation_is_requested(const char *dir)
{
    struct stat directory;
    struct stat file;
    int fd = zn_fs_open(AT_FDCWD, dir, O_PATH | O_DIRECTORY);
    bool is_found = fd >= 0 && zn_fs_fstat(fd, &directory) == 0 &&
                    zn_fs_lstat(fd, ZN_CREATE_NAME, &file) == 0 && S_ISREG(file.st_mode);
    zn_fs_close(&fd);
    return is_found && (!(directory.st_mode & S_IWOTH) || file.st_uid == zn_fs_user() ||
                        zn_file_is_of_root(&file));
}

int zn_creation_withdraw(const char *dir)
{
    if (!zn_creation_is_requested(dir))
        return 0;
    int fd = zn_fs_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
    int error = fd < 0 || zn_fs_unlink(fd, ZN_CREATE_NAME) != 0 || zn_fs_fsync(fd) != 0 ? errno : 0;
    zn_fs_close(&fd);
    return error == ENOENT ? 0 : error;
}

/* ---- what a directory has ---- */

struct search {
    int fd;
    const char *except;
    bool counts_unreadable;
    bool is_found;
};

/* Each attempt to open a log leaves a subdirectory, so only the metadata tells. A shard may have
 * been prepared for a bootstrap that was aborted, so only its log counts. */
static void examine_entry(const char *entry, void *arg)
{
    struct search *search = arg;
    struct zn_datafile file;
    struct zn_shard_name shard;
    if (search->is_found || !zn_datafile_parse(entry, ZN_IN_DATADIR, &file) ||
        file.kind != ZN_DATAFILE_SUBDIRECTORY)
        return;
    const char *log = zn_datafile_log(&file);
    if (zn_shard_name_parse(log, &shard) || (search->except && strcmp(log, search->except) == 0))
        return;
    struct zn_metadata metadata = {};
    struct zn_mirror mirror;
    struct zn_fault fault;
    struct stat attributes;
    int fd = zn_fs_open(search->fd, entry, O_RDONLY | O_DIRECTORY);
    if (fd >= 0 && zn_metadata_read(fd, &mirror, &metadata, &fault) == 0)
        search->is_found = metadata.bootstrap.identity.log_id != 0 || metadata.origin.group_id != 0;
    else if (fd < 0 || zn_fs_lstat(fd, ZN_METADATA_NAME, &attributes) == 0 || errno != ENOENT)
        search->is_found = search->counts_unreadable;
    zn_metadata_free(&metadata);
    zn_fs_close(&fd);
}

bool zn_creation_finds_log(const char *data_dir, const char *except, bool counts_unreadable)
{
    struct search search = {
        .fd = zn_fs_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY),
        .except = except,
        .counts_unreadable = counts_unreadable,
    };
    if (search.fd < 0 || zn_fs_list(search.fd, examine_entry, &search) != 0)
        search.is_found |= counts_unreadable && errno != ENOENT && errno != ENOTDIR;
    zn_fs_close(&search.fd);
    return search.is_found;
}

int zn_creation_check_parent(const char *dir, struct zmqnet_diag *diag)
{
    char parent[PATH_MAX];
    size_t n = strlen(dir);
    while (n > 0 && dir[n - 1] == '/')
        n--;
    while (n > 0 && dir[n - 1] != '/')
        n--;
    snprintf(parent, sizeof parent, "%.*s", (int)n, dir);
    if (dir[0] != '/' || n == 0 || zn_fs_access(parent) == 0 || errno != ENOENT)
        return 0;
    return zn_error_set_for_path(diag, ZMQNET_ECONFIG, dir,
                                 ": the parent directory is missing, so the disk with the data may "
                                 "not be mounted. Nothing was created. Mount the disk, or create "
                                 "the parent directory. For a new installation, run `zmqnet "
                                 "cluster create --data DIR` first");
}
