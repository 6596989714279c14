/* SPDX-License-Identifier: MIT */
#include "disk/files/aside.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/units.h"
#include "os/fs.h"
#include "os/local_socket.h"
#include "os/volume.h"

#define ASIDE_PREFIX "aside-"
#define REMOVED_PREFIX "removed-"
/* The manifest or the metadata, while the files around it are being moved or deleted. */
#define MOVING_NAME "zmqnet-moving"
#define DELETING_NAME "zmqnet-deleting"
/* Release 0.5.0 renamed a directory to this name before it deleted the directory. */
#define DELETED_NAME "deleted"

/* Copies contain older copies, but zmqnet never nests directories this deeply. */
constexpr unsigned DEPTH_MAX = 8;

/* ---- names ---- */

struct zn_aside_name zn_aside_name(uint64_t id)
{
    struct zn_aside_name name;
    snprintf(name.text, sizeof name.text, ASIDE_PREFIX "%08" PRIx32, (uint32_t)id);
    return name;
}

struct zn_aside_name zn_aside_removed_name(const char *log, uint64_t id)
{
    struct zn_aside_name name;
    snprintf(name.text, sizeof name.text, REMOVED_PREFIX "%" PRIu64 "-%s", id,
             zn_datafile_subdirectory(log).name);
    return name;
}

static const char *after(const char *prefix, const char *name)
{
    return strncmp(name, prefix, strlen(prefix)) == 0 ? name + strlen(prefix) : nullptr;
}

static bool is_subdirectory_name(const char *name)
{
    struct zn_datafile file;
    return zn_datafile_parse(name, ZN_IN_DATADIR, &file) && file.kind == ZN_DATAFILE_SUBDIRECTORY;
}

/* Only a name that we would have written just so: "aside-old" is the user's. */
static bool is_copy_name(const char *name)
{
    const char *id = after(ASIDE_PREFIX, name);
    if (id)
        return strcmp(name, zn_aside_name(strtoull(id, nullptr, 16)).text) == 0;
    id = after(REMOVED_PREFIX, name);
    const size_t digits_n = id ? strspn(id, "0123456789") : 0;
    return digits_n > 0 && id[digits_n] == '-' && is_subdirectory_name(id + digits_n + 1);
}

static bool is_backup_name(const char *name)
{
    char stem[NAME_MAX + 1];
    const char *suffix = strrchr(name, '.');
    if (!suffix || strcmp(suffix, ZN_BACKUP_SUFFIX) != 0)
        return after(ZN_NEW_BACKUP_PREFIX, name) != nullptr;
    snprintf(stem, sizeof stem, "%.*s", (int)(suffix - name), name);
    return is_subdirectory_name(stem);
}

static enum zn_location location_in(const char *name)
{
    return is_subdirectory_name(name) ? ZN_IN_SUBDIRECTORY : ZN_IN_DATADIR;
}

/* Without this file, no replica takes the other files for valid data. */
static const char *key_of(enum zn_location location)
{
    return location == ZN_IN_DATADIR ? ZN_MANIFEST_NAME : ZN_METADATA_NAME;
}

/* ---- system calls that return an errno ---- */

struct path {
    char text[PATH_MAX];
};

/* A path that is too long becomes "", which names no file. */
static struct path join(const char *directory, const char *name)
{
    struct path path;
    if (snprintf(path.text, sizeof path.text, "%s/%s", directory, name) >= PATH_MAX)
        path.text[0] = '\0';
    return path;
}

static int error_of(int rc) { return rc < 0 ? errno : 0; }

static int unless_missing(int error) { return error == ENOENT ? 0 : error; }

static int sync_directory(int dir, const char *path)
{
    int fd = zn_fs_open(dir, path, O_RDONLY | O_DIRECTORY);
    const int error = error_of(fd < 0 ? fd : zn_fs_fsync(fd));
    zn_fs_close(&fd);
    return error;
}

static int list_files(int dir, const char *path, enum zn_location location,
                      struct zn_listing *listing)
{
    struct zn_fault fault;
    *listing = (struct zn_listing){};
    int fd = zn_fs_open(dir, path, O_RDONLY | O_DIRECTORY);
    int error = error_of(fd);
    if (error == 0 && zn_listing_read(listing, fd, location, &fault) != 0)
        error = fault.error;
    zn_fs_close(&fd);
    return error;
}

struct names {
    struct zn_bytes bytes; /* each name, followed by NUL */
    bool is_incomplete;
};

static void add_name(const char *name, void *arg)
{
    struct names *names = arg;
    uint8_t *at = zn_bytes_add(&names->bytes, strlen(name) + 1);
    if (at)
        memcpy(at, name, strlen(name) + 1);
    names->is_incomplete |= !at;
}

/* Unlike zn_fs_list(), lets `visit` change the directory, and stops at the first errno. */
static int each_name(int dir, int (*visit)(int dir, const char *name, void *arg), void *arg)
{
    struct names names = {};
    int error = error_of(zn_fs_list(dir, add_name, &names));
    if (error == 0 && names.is_incomplete)
        error = ENOMEM;
    for (size_t at = 0; error == 0 && at < names.bytes.n;) {
        const char *name = (const char *)names.bytes.data + at;
        at += strlen(name) + 1;
        error = visit(dir, name, arg);
    }
    zn_bytes_free(&names.bytes);
    return error;
}

/* Removes the directory if nothing keeps it, such as a foreign file or a mount. */
static int prune(int dir, const char *path)
{
    const int error = unless_missing(error_of(zn_fs_rmdir(dir, path)));
    return error == ENOTEMPTY || error == EEXIST || error == EBUSY || error == ENOTDIR ? 0 : error;
}

/* Removes the directory if it is empty. st_dev would not reveal a bind mount, but rmdir() does. */
static bool is_mount_point(int dir, const char *path)
{
    return zn_fs_rmdir(dir, path) != 0 && errno == EBUSY;
}

/* ---- checking ---- */

/* Any other error may pass, and must not keep a recovery from replacing damaged files. */
static bool is_obstacle(int error)
{
    return error == EACCES || error == EPERM || error == EROFS || error == ENOSPC ||
           error == EDQUOT;
}

/* What a crash leaves of the probe is an empty copy. */
static int check_writable(int dir, const char *path, struct zn_fault *fault)
{
    const struct path probe = join(path, zn_aside_name(0).text);
    const int error = error_of(zn_fs_mkdir(dir, probe.text));
    (void)zn_fs_rmdir(dir, probe.text);
    return is_obstacle(error) ? zn_fault_io(fault, path, error) : 0;
}

/* To rename a file of a lower layer, overlayfs first copies it, which needs space. Opening the file
 * for writing makes that copy now. The file's own mode does not matter to a rename. */
static int check_file(int dir, const char *path, struct zn_fault *fault)
{
    int fd = zn_fs_open(dir, path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    const int error = error_of(fd);
    zn_fs_close(&fd);
    return is_obstacle(error) && error != EACCES ? zn_fault_io(fault, path, error) : 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): a subdirectory has no subdirectories. */
static int check_directory(int dir, const char *path, enum zn_location location,
                           struct zn_fault *fault)
{
    struct zn_listing listing;
    const int error = list_files(dir, path, location, &listing);
    if (error != 0)
        return is_obstacle(error) ? zn_fault_io(fault, path, error) : 0;
    int rc = check_writable(dir, path, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct path file = join(path, listing.files[i].name);
        rc = listing.files[i].kind == ZN_DATAFILE_SUBDIRECTORY
                 ? check_directory(dir, file.text, ZN_IN_SUBDIRECTORY, fault)
                 : check_file(dir, file.text, fault);
    }
    zn_listing_free(&listing);
    return rc;
}

int zn_aside_check(int dir, const char *name, struct zn_fault *fault)
{
    const int rc = check_writable(dir, ".", fault);
    return rc != 0 ? rc : check_directory(dir, name, location_in(name), fault);
}

/* ---- moving ---- */

/* The paths are relative to `dir`. */
struct move {
    int dir;
    const char *from, *to;
    enum zn_location location; /* of the files in `from` */
    const char *copy;          /* the name of the copy that `to` belongs to */
    bool is_nested;            /* `to` is in a data directory whose manifest is withheld */
};

static int move_directory(const struct move *move);

static int move_file(const struct move *move, const char *name, const char *new_name)
{
    return unless_missing(error_of(
        zn_fs_rename(move->dir, join(move->from, name).text, join(move->to, new_name).text)));
}

static int sync_both(const struct move *move)
{
    const int error = sync_directory(move->dir, move->to);
    return error != 0 ? error : sync_directory(move->dir, move->from);
}

/* The subdirectories go before the WAL, which shows that a directory without a manifest is not a
 * new one. */
/* NOLINTNEXTLINE(misc-no-recursion): a subdirectory has no subdirectories. */
static int move_listed(const struct move *move, const struct zn_listing *listing,
                       bool moves_directories)
{
    int error = 0;
    for (size_t i = 0; error == 0 && i < listing->n; i++) {
        const struct zn_datafile *file = &listing->files[i];
        if (moves_directories !=
            (file->kind == ZN_DATAFILE_SUBDIRECTORY || file->kind == ZN_DATAFILE_DELETED))
            continue;
        const struct path from = join(move->from, file->name), to = join(move->to, file->name);
        const struct move inner = {move->dir,          from.text,  to.text,
                                   ZN_IN_SUBDIRECTORY, move->copy, true};
        error =
            moves_directories ? move_directory(&inner) : move_file(move, file->name, file->name);
    }
    return error != 0 ? error : sync_both(move);
}

/* Creates the target, unless it exists, and locks it against zn_aside_delete_copy(). */
static int open_target(const struct move *move, int *fd)
{
    if (zn_fs_mkdir(move->dir, move->to) != 0 && errno != EEXIST)
        return errno;
    *fd = zn_fs_open(move->dir, move->to, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (*fd < 0 || (zn_fs_lock(*fd) != 0 && errno == EWOULDBLOCK))
        return errno;
    int parent = zn_fs_open(*fd, "..", O_RDONLY | O_DIRECTORY);
    if (parent < 0)
        return errno;
    zn_volume_share_subdirectory(parent, *fd);
    const int error = error_of(zn_fs_fsync(parent));
    zn_fs_close(&parent);
    return error;
}

static int restore_key(const struct move *move)
{
    const struct path moving = join(move->to, MOVING_NAME);
    if (zn_fs_rename(move->dir, moving.text, join(move->to, key_of(move->location)).text) != 0)
        return unless_missing(errno);
    return sync_directory(move->dir, move->to);
}

/* NOLINTNEXTLINE(misc-no-recursion): a subdirectory has no subdirectories. */
static int move_files(const struct move *move)
{
    struct zn_listing listing;
    int target = -1;
    int error = list_files(move->dir, move->from, move->location, &listing);
    if (error == 0)
        error = open_target(move, &target);
    if (error == 0 && !move->is_nested)
        error = move_file(move, key_of(move->location), MOVING_NAME);
    if (error == 0)
        error = sync_both(move);
    if (error == 0)
        error = move_listed(move, &listing, true);
    if (error == 0)
        error = move_listed(move, &listing, false);
    if (error == 0 && !move->is_nested)
        error = restore_key(move);
    if (error == 0)
        error = prune(move->dir, move->from);
    zn_fs_close(&target);
    zn_listing_free(&listing);
    return error;
}

/* NOLINTNEXTLINE(misc-no-recursion): a subdirectory has no subdirectories. */
static int rename_directory(const struct move *move)
{
    if (zn_fs_rename(move->dir, move->from, move->to) == 0)
        return 0;
    return errno == EXDEV ? move_files(move) : unless_missing(errno);
}

/* A link to a missing data directory counts, because its disk may not be mounted. A link to a
 * missing subdirectory does not, because the log must remain removable. */
static int find_link(int dir, const char *path, enum zn_location location, bool *is_link)
{
    struct stat attributes;
    *is_link = false;
    if (zn_fs_lstat(dir, path, &attributes) != 0)
        return unless_missing(errno);
    if (S_ISLNK(attributes.st_mode) && location == ZN_IN_SUBDIRECTORY &&
        zn_fs_lstat(dir, join(path, ".").text, &(struct stat){}) != 0)
        return errno == ENOTDIR ? 0 : unless_missing(errno);
    *is_link = S_ISLNK(attributes.st_mode);
    return 0;
}

/* Whether renaming the data directory would take a link or a mount point along. A directory that
 * cannot be read is better renamed than kept. */
static bool has_fixed_subdirectory(const struct move *move)
{
    struct zn_listing listing;
    bool is_fixed = false;
    (void)list_files(move->dir, move->from, ZN_IN_DATADIR, &listing);
    for (size_t i = 0; !is_fixed && i < listing.n; i++) {
        const struct path path = join(move->from, listing.files[i].name);
        if (listing.files[i].kind == ZN_DATAFILE_SUBDIRECTORY &&
            find_link(move->dir, path.text, ZN_IN_SUBDIRECTORY, &is_fixed) == 0)
            is_fixed = is_fixed || is_mount_point(move->dir, path.text);
    }
    zn_listing_free(&listing);
    return is_fixed;
}

/* NOLINTNEXTLINE(misc-no-recursion): a subdirectory has no subdirectories. */
static int move_directory(const struct move *move)
{
    bool is_link;
    int error = find_link(move->dir, move->from, move->location, &is_link);
    if (error != 0)
        return error;
    if (!is_link && !(move->location == ZN_IN_DATADIR && has_fixed_subdirectory(move))) {
        error = rename_directory(move);
        /* The target exists if the directory was created again before a step was repeated. */
        if (error != EBUSY && error != ENOTEMPTY && error != EEXIST)
            return error;
    }
    const struct path inside = join(move->from, move->copy);
    return move_files(
        &(struct move){move->dir, move->from, inside.text, move->location, move->copy, false});
}

int zn_aside_move(int dir, const char *name, const char *copy)
{
    const int error =
        move_directory(&(struct move){dir, name, copy, location_in(name), copy, false});
    return error != 0 ? error : error_of(zn_fs_fsync(dir));
}

int zn_aside_rename(int dir, const char *from, const char *to)
{
    return rename_directory(&(struct move){dir, from, to, ZN_IN_SUBDIRECTORY, to, false});
}

int zn_aside_resume_rename(int dir, const char *from, const char *to)
{
    struct stat attributes;
    if (zn_fs_lstat(dir, join(to, MOVING_NAME).text, &attributes) == 0)
        return zn_aside_rename(dir, from, to);
    return errno == ENOENT || errno == ENOTDIR ? prune(dir, from) : errno;
}

/* ---- deleting ---- */

/* A walk over our files in a tree. */
struct sweep {
    bool deletes; /* otherwise the sweep only counts */
    /* Older copies in the tree belong to it, but the targets of links and mounts do not. */
    bool is_copy;
    bool has_backups;

    unsigned depth;
    uint64_t files_n, bytes;
    bool has_foreign;
};

static bool is_our_file(const struct sweep *sweep, const char *name)
{
    struct zn_datafile file;
    if ((sweep->has_backups && is_backup_name(name)) ||
        (sweep->is_copy && after(ZN_BACKUP_DISK_PREFIX, name)))
        return true;
    if (zn_datafile_parse(name, ZN_IN_SUBDIRECTORY, &file) ||
        zn_datafile_parse(name, ZN_IN_DATADIR, &file))
        return file.kind != ZN_DATAFILE_SUBDIRECTORY && file.kind != ZN_DATAFILE_DELETED &&
               file.kind != ZN_DATAFILE_FORMER;
    return strcmp(name, ZN_LOCK_NAME) == 0 || strcmp(name, ZN_LOCAL_SOCKET_NAME) == 0 ||
           strcmp(name, MOVING_NAME) == 0;
}

static bool is_our_directory(const struct sweep *sweep, const char *name)
{
    struct zn_datafile file;
    if (zn_datafile_parse(name, ZN_IN_DATADIR, &file))
        return file.kind == ZN_DATAFILE_SUBDIRECTORY || file.kind == ZN_DATAFILE_DELETED;
    return sweep->is_copy && is_copy_name(name);
}

static int sweep_directory(int dir, const char *name, struct sweep *sweep);

static int sweep_entry(int dir, const char *name, void *arg)
{
    struct sweep *sweep = arg;
    struct stat entry;
    if (zn_fs_lstat(dir, name, &entry) != 0)
        return unless_missing(errno);
    const bool is_directory = S_ISDIR(entry.st_mode) || (S_ISLNK(entry.st_mode) && !sweep->is_copy);
    if (is_directory && is_our_directory(sweep, name) && sweep->depth < DEPTH_MAX)
        return sweep_directory(dir, name, sweep);
    if (S_ISDIR(entry.st_mode) || !is_our_file(sweep, name)) {
        sweep->has_foreign = true;
        return 0;
    }
    sweep->files_n++;
    sweep->bytes += (uint64_t)entry.st_blocks * 512;
    return sweep->deletes ? unless_missing(error_of(zn_fs_unlink(dir, name))) : 0;
}

static int delete_durably(int dir, const char *name)
{
    return zn_fs_unlink(dir, name) == 0 ? error_of(zn_fs_fsync(dir)) : unless_missing(errno);
}

static int delete_entries(int dir, struct sweep *sweep)
{
    int error = delete_durably(dir, ZN_MANIFEST_NAME);
    if (error == 0)
        error = delete_durably(dir, ZN_METADATA_NAME);
    if (error == 0)
        error = each_name(dir, sweep_entry, sweep);
    if (error == 0)
        error = error_of(zn_fs_fsync(dir));
    return error != 0 ? error : delete_durably(dir, DELETING_NAME);
}

/* The caller syncs `dir`. */
static int sweep_directory(int dir, const char *name, struct sweep *sweep)
{
    if (sweep->deletes && sweep->is_copy && is_mount_point(dir, name))
        return 0;
    int fd = zn_fs_open(dir, name, O_RDONLY | O_DIRECTORY | (sweep->is_copy ? O_NOFOLLOW : 0));
    if (fd < 0)
        return errno == ENOTDIR ? 0 : unless_missing(errno);
    sweep->depth++;
    const int error =
        sweep->deletes ? delete_entries(fd, sweep) : each_name(fd, sweep_entry, sweep);
    sweep->depth--;
    zn_fs_close(&fd);
    return error == 0 && sweep->deletes ? prune(dir, name) : error;
}

static int delete_tree(int dir, const char *name, struct sweep sweep)
{
    sweep.deletes = true;
    const int error = sweep_directory(dir, name, &sweep);
    return error != 0 ? error : error_of(zn_fs_fsync(dir));
}

int zn_aside_delete(int dir, const char *name)
{
    int error = unless_missing(error_of(
        zn_fs_rename(dir, join(name, ZN_MANIFEST_NAME).text, join(name, DELETING_NAME).text)));
    if (error == 0)
        error = unless_missing(sync_directory(dir, name));
    if (error == ENOTDIR)
        return delete_durably(dir, name);
    return error != 0 ? error : delete_tree(dir, name, (struct sweep){});
}

int zn_aside_delete_backups(int dir, const char *name)
{
    return delete_tree(dir, name, (struct sweep){.has_backups = true});
}

int zn_aside_resume_delete(int dir, const char *name)
{
    struct stat entry;
    /* Nothing reads these remains, so they may wait for a later call. */
    if (zn_fs_lstat(dir, DELETED_NAME, &entry) == 0)
        (void)(S_ISDIR(entry.st_mode)
                   ? delete_tree(dir, DELETED_NAME,
                                 (struct sweep){.is_copy = true, .has_backups = true})
                   : delete_durably(dir, DELETED_NAME));
    if (zn_fs_lstat(dir, join(name, DELETING_NAME).text, &entry) != 0)
        return errno == ENOTDIR ? 0 : unless_missing(errno);
    /* A manifest shows that the directory has been used again since. */
    if (zn_fs_lstat(dir, join(name, ZN_MANIFEST_NAME).text, &entry) == 0)
        return error_of(zn_fs_unlink(dir, join(name, DELETING_NAME).text));
    return errno == ENOENT ? zn_aside_delete(dir, name) : errno;
}

/* ---- old copies ---- */

struct search {
    const char *path;
    enum zn_location location;
    int (*visit)(const struct zn_old_copy *copy, void *arg);
    void *arg;
};

static int search_directory(struct search search);

static int search_entry(int dir, const char *name, void *arg)
{
    const struct search *search = arg;
    const struct path path = join(search->path, name);
    struct sweep sweep = {.is_copy = true};
    struct stat entry;
    if (search->location == ZN_IN_DATADIR && is_subdirectory_name(name))
        return search_directory(
            (struct search){path.text, ZN_IN_SUBDIRECTORY, search->visit, search->arg});
    if (!is_copy_name(name))
        return 0;
    if (zn_fs_lstat(dir, name, &entry) != 0)
        return unless_missing(errno);
    if (!S_ISDIR(entry.st_mode))
        return 0;
    const int error = sweep_directory(dir, name, &sweep);
    /* Only the user's files are left of a deleted copy. */
    if (error != 0 || (sweep.files_n == 0 && sweep.has_foreign))
        return error;
    const struct zn_old_copy copy = {
        .dir = dir,
        .name = name,
        .path = path.text,
        .bytes = sweep.bytes,
        .time_us = (uint64_t)entry.st_ctim.tv_sec * ZN_SECOND,
    };
    return search->visit(&copy, search->arg);
}

static int search_directory(struct search search)
{
    int fd = zn_fs_open(AT_FDCWD, search.path, O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return errno == ENOTDIR ? 0 : unless_missing(errno);
    const int error = each_name(fd, search_entry, &search);
    zn_fs_close(&fd);
    return error;
}

int zn_aside_each_copy(const char *path, int (*visit)(const struct zn_old_copy *copy, void *arg),
                       void *arg)
{
    return search_directory((struct search){path, ZN_IN_DATADIR, visit, arg});
}

int zn_aside_delete_copy(const struct zn_old_copy *copy)
{
    int fd = zn_fs_open(copy->dir, copy->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd < 0)
        return unless_missing(errno);
    /* A replica may run in the copy, through a link. NFS cannot lock a directory. */
    int lock_fd = zn_fs_open(fd, ZN_LOCK_NAME, O_RDWR | O_NOFOLLOW);
    int error = is_mount_point(copy->dir, copy->name) ? EBUSY : 0;
    if ((zn_fs_lock(fd) != 0 && errno == EWOULDBLOCK) ||
        (lock_fd >= 0 && zn_fs_lock(lock_fd) != 0 && errno == EWOULDBLOCK))
        error = EWOULDBLOCK;
    if (error == 0)
        error = delete_tree(copy->dir, copy->name, (struct sweep){.is_copy = true});
    zn_fs_close(&lock_fd);
    zn_fs_close(&fd);
    return error;
}
