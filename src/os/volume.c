/* SPDX-License-Identifier: MIT */
#include "os/volume.h"

#include <assert.h>
#include <limits.h>
#include <string.h>

#include "os/file.h"
#include "os/fs.h"

#define MEMBER_MARK (S_ISUID | S_ISGID)

enum volume {
    NO_VOLUME,
    GROUP_ONLY,
    WORLD_WRITABLE, /* its root is */
};

static bool is_mounted_by_root(const struct stat *directory, const struct stat *parent)
{
    /* The device alone proves nothing: any user can make a subvolume of Btrfs in /tmp. */
    return directory->st_dev != parent->st_dev && zn_file_is_of_root(parent) &&
           !(parent->st_mode & (S_IWGRP | S_IWOTH));
}

/* Walks up from `dir`, whose attributes are `at`. By name, since descriptors may have run out. */
static enum volume find_root(int dir, struct stat at)
{
    const gid_t group = at.st_gid;
    char up[PATH_MAX];
    for (char *end = up; end + sizeof "../" <= up + sizeof up;) {
        struct stat parent;
        end = stpcpy(end, "../");
        if (!(at.st_mode & S_ISGID) || at.st_gid != group || zn_fs_lstat(dir, up, &parent) != 0)
            return NO_VOLUME;
        bool group_may_write = at.st_mode & S_IWGRP;
        if (group_may_write && is_mounted_by_root(&at, &parent))
            return at.st_mode & S_IWOTH ? WORLD_WRITABLE : GROUP_ONLY;
        if (at.st_mode & S_IWOTH)
            return NO_VOLUME;
        if (group_may_write && zn_file_is_of_root(&at))
            return GROUP_ONLY;
        at = parent;
    }
    return NO_VOLUME;
}

static enum volume examine(int dir, int fd, struct stat *directory, struct stat *file)
{
    enum volume volume = zn_fs_fstat(dir, directory) == 0 ? find_root(dir, *directory) : NO_VOLUME;
    if (volume == NO_VOLUME || zn_fs_fstat(fd, file) != 0 || file->st_gid != directory->st_gid)
        return NO_VOLUME;
    /* With an ACL, the group's bits are a mask that holds for other users, too. */
    if (!zn_fs_is_in_group(file->st_gid) || (file->st_mode & S_IWOTH) || zn_fs_has_acl(fd))
        return NO_VOLUME;
    return volume;
}

static bool is_of_member(int dir, int fd, struct stat *file)
{
    struct stat directory;
    enum volume volume = examine(dir, fd, &directory, file);
    if (volume != WORLD_WRITABLE)
        return volume == GROUP_ONLY;
    bool is_marked = fd == dir && (file->st_mode & MEMBER_MARK) == MEMBER_MARK;
    return is_marked || file->st_uid == zn_fs_user() || zn_file_is_of_root(file);
}

bool zn_volume_has(int dir, int fd)
{
    struct stat file;
    return is_of_member(dir, fd, &file);
}

bool zn_volume_has_path(const char *path, int fd)
{
    char resolved[PATH_MAX];
    char *slash = zn_fs_realpath(path, resolved) ? strrchr(resolved, '/') : NULL;
    if (!slash)
        return false;
    *slash = '\0';
    int dir = zn_fs_open(AT_FDCWD, resolved, O_PATH | O_DIRECTORY);
    struct stat file, named;
    bool is_found =
        dir >= 0 && is_of_member(dir, fd, &file) && zn_fs_lstat(dir, slash + 1, &named) == 0;
    zn_fs_close(&dir);
    /* The path may lead elsewhere than when the file was opened. */
    return is_found && named.st_dev == file.st_dev && named.st_ino == file.st_ino;
}

void zn_volume_share(int dir, int fd, mode_t rights)
{
    struct stat directory, file;
    assert((rights & S_IRWXG) == rights);
    enum volume volume = examine(dir, fd, &directory, &file);
    if (volume == WORLD_WRITABLE && fd == dir && file.st_uid == zn_fs_user())
        rights |= MEMBER_MARK;
    if (volume != NO_VOLUME && (fd == dir || (directory.st_mode & S_IWGRP)))
        (void)zn_fs_fchmod(fd, (file.st_mode & 07777) | rights);
}

void zn_volume_share_subdirectory(int dir, int fd)
{
    struct stat directory;
    if (zn_fs_fstat(dir, &directory) == 0 && (directory.st_mode & S_IWGRP))
        zn_volume_share(fd, fd, S_IRWXG);
}

void zn_volume_adopt(int fd)
{
    struct stat directory;
    if (zn_fs_fstat(fd, &directory) == 0 && (directory.st_mode & S_IXGRP))
        zn_volume_share(fd, fd, S_IRWXG);
}

int zn_volume_mkdir(const char *path)
{
    if (zn_fs_mkdir(AT_FDCWD, path) != 0)
        return -1;
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd >= 0)
        zn_volume_share(fd, fd, S_IRWXG);
    zn_fs_close(&fd);
    return 0;
}
