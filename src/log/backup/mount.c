/* SPDX-License-Identifier: MIT */
#include "log/backup/mount.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "disk/files/names.h"
#include "log/backup/destination.h"
#include "os/file.h"

constexpr size_t RECORD_BYTES_MAX = 2 * PATH_MAX + 1;

/* Unlike stat(), opening a directory triggers an automounter (open(2), O_PATH). */
static int find_device(const char *path, dev_t *device)
{
    struct stat directory;
    int fd = zn_fs_open(AT_FDCWD, path[0] ? path : "/", O_PATH | O_DIRECTORY);
    int rc = fd < 0 ? -1 : zn_fs_fstat(fd, &directory);
    zn_fs_close(&fd);
    if (rc == 0)
        *device = directory.st_dev;
    return rc;
}

int zn_mount_find(const char *path, struct zn_mount *mount)
{
    char ancestor[PATH_MAX];
    assert(path[0] == '/');
    snprintf(ancestor, sizeof ancestor, "%s", path);
    while (find_device(ancestor, &mount->device) != 0) {
        if (errno != ENOENT || !ancestor[0])
            return -1;
        *strrchr(ancestor, '/') = '\0';
    }
    if (!zn_fs_realpath(ancestor[0] ? ancestor : "/", mount->point))
        return -1;
    for (char *slash; (slash = strrchr(mount->point, '/'));) {
        dev_t parent;
        *slash = '\0';
        if (find_device(mount->point, &parent) != 0)
            return -1;
        if (parent != mount->device) {
            *slash = '/';
            break;
        }
    }
    /* After a mount or an unmount during the search, any directory may look like a mount point. */
    dev_t device;
    if (find_device(ancestor, &device) != 0)
        return -1;
    errno = EAGAIN;
    return device == mount->device ? 0 : -1;
}

/* ---- the record ---- */

static void name_record(const struct zn_mount_record *record, char name[NAME_MAX + 1])
{
    snprintf(name, NAME_MAX + 1, ZN_BACKUP_DISK_PREFIX "%s%s", record->log[0] ? "-" : "",
             record->log);
}

/* Skips the slashes and the "." components at the start of a path. */
static const char *skip_separators(const char *path)
{
    while (path[0] == '/' || (path[0] == '.' && (path[1] == '/' || path[1] == '\0')))
        path++;
    return path;
}

/* Returns what follows `parent` in `path`, or nullptr if `path` does not begin with `parent`. It
 * compares components, so "/mnt/./disk/" is the same as "/mnt/disk". */
static const char *find_rest(const char *path, const char *parent)
{
    for (;;) {
        path = skip_separators(path);
        parent = skip_separators(parent);
        const size_t n = strcspn(parent, "/");
        if (n == 0)
            return path;
        if (strcspn(path, "/") != n || memcmp(path, parent, n) != 0)
            return nullptr;
        path += n;
        parent += n;
    }
}

int zn_mount_record_read(struct zn_mount_record *record)
{
    char name[NAME_MAX + 1], path[PATH_MAX + sizeof name], text[RECORD_BYTES_MAX];
    size_t bytes;
    struct stat file;
    record->point[0] = '\0';
    record->is_of_dir = false;
    if (find_device(record->home, &record->home_device) != 0)
        return -1;
    name_record(record, name);
    snprintf(path, sizeof path, "%s/%s", record->home, name);
    errno = zn_file_read(path, 0, text, sizeof text, &bytes, &file);
    if (errno != 0)
        return errno == ENOENT || errno == EFBIG ? 0 : -1;
    if (bytes == 0 || text[bytes - 1] != '\n')
        return 0;
    text[bytes - 1] = '\0';
    char *point = strrchr(text, '\n');
    if (!point)
        return 0;
    *point++ = '\0';
    const char *rest = find_rest(record->dir, text);
    record->is_of_dir = rest && !rest[0];
    if (record->is_of_dir || find_rest(record->dir, point))
        snprintf(record->point, sizeof record->point, "%s", point);
    return 0;
}

bool zn_mount_is_missing(const struct zn_mount_record *record, const struct zn_mount *found)
{
    size_t n = strlen(found->point);
    bool is_further_up = strncmp(record->point, found->point, n) == 0 && record->point[n] == '/';
    return record->point[0] &&
           (is_further_up || (record->is_of_dir && found->device == record->home_device));
}

static int write_record(const struct zn_mount_record *record, int home_fd, const char *point)
{
    char text[RECORD_BYTES_MAX], temporary[NAME_MAX + 1];
    struct zn_destination to;
    size_t bytes = (size_t)snprintf(text, sizeof text, "%s\n%s\n", record->dir, point);
    snprintf(temporary, sizeof temporary, ".backup-disk-%s.new", record->log);
    int rc = zn_destination_open_in(&to, home_fd, temporary);
    name_record(record, to.name);
    if (rc == 0)
        rc = zn_destination_write(&to, text, bytes, 0);
    if (rc == 0)
        rc = zn_destination_sync(&to);
    if (rc == 0)
        rc = zn_destination_publish(&to);
    zn_destination_close(&to);
    return rc;
}

/* The disk of the data cannot be missing while the replica runs, so it is not recorded. The record
 * of an unrelated directory may stay, because it does not apply. */
int zn_mount_record_update(const struct zn_mount_record *record, const struct zn_mount *found)
{
    const char *point = found->device == record->home_device ? "" : found->point;
    if (strcmp(point, record->point) == 0 && (record->is_of_dir || !point[0]))
        return 0;
    int home_fd = zn_fs_open(AT_FDCWD, record->home, O_PATH | O_DIRECTORY);
    int rc = home_fd < 0 ? -1 : write_record(record, home_fd, point);
    zn_fs_close(&home_fd);
    return rc;
}
