/* SPDX-License-Identifier: MIT */
/*
 * os/fs.h on disk.h. Each call takes time, in which other threads run and the process may die, and
 * may then fail.
 */
#include "os/fs.h"

#include <assert.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/simulation.h"
#include "base/units.h"
#include "os/thread.h"
#include "sim/kernel/descriptor.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/trace.h"

#define USER 1000
#define CALL_US 30
#define SLOW_CALLS_PER_SYNC 16 /* on a slow disk, so many other calls take as long as a sync */
#define LATE_US (100 * ZN_MS)  /* about the time of a restart */

struct open_file {
    struct sim_descriptor descriptor;
    struct sim_inode *inode;
    char name[SIM_FILE_NAME_MAX + 1]; /* for the timeline */
    int flags;
    uint64_t position;
    unsigned syncing; /* writes with O_DSYNC that are under way */
};

/* ---- time and faults ---- */

enum access { READS, CHANGES, ALLOCATES, SYNCS };

/* Counts a call. Returns whether that has set off a crash, within this time. */
static bool trips(enum sim_tripwire_kind kind, uint32_t within_us)
{
    struct sim_tripwire *wire = &sim_this_machine()->faults.tripwire;
    if (wire->kind != kind || wire->calls_left == 0 || --wire->calls_left > 0)
        return false;
    sim_event_set(wire->crash, sim_now_us() + sim_random_below(within_us + 1));
    return true;
}

/* Whether the inode is the directory at this path, or is in that directory. */
static bool is_in(const struct sim_inode *inode, const char *path)
{
    const struct sim_inode *directory = sim_disk_find(sim_this_machine()->disk, path);
    return directory && (inode == directory || inode->parent == directory);
}

static bool is_behind_tripwire(const struct sim_inode *inode)
{
    const struct sim_tripwire *wire = &sim_this_machine()->faults.tripwire;
    return wire->kind == SIM_TRIP_DIRECTORY && wire->calls_left > 0 &&
           is_in(inode, wire->directory);
}

/* Returns false, with errno set, if the call fails. */
static bool access_disk(const struct sim_inode *inode, enum access access)
{
    struct sim_machine *machine = sim_this_machine();
    if (inode->is_reliable)
        return true;
    if (access == READS && zn_this_thread.node && sim_this_process()->loop_reads_from_cache)
        return true;
    assert(!zn_this_thread.node && "the loop of a node never waits for a disk");
    if (access != READS && is_behind_tripwire(inode))
        (void)trips(SIM_TRIP_DIRECTORY, 0);
    uint64_t typical_us = access == SYNCS ? machine->hardware.sync_us : CALL_US;
    bool is_slow = sim_machine_has(machine, SIM_FAULT_SLOW_DISK);
    if (is_slow) {
        uint64_t sync_us = machine->faults.amount[SIM_FAULT_SLOW_DISK] * ZN_MS;
        typical_us += access == SYNCS ? sync_us : sync_us / SLOW_CALLS_PER_SYNC;
    }
    uint64_t latency_us = sim_latency_us(typical_us);
    if (is_slow)
        sim_machine_note_delay(machine, sim_now_us() + latency_us);
    sim_sleep(latency_us);
    sim_hang(SIM_FAULT_HUNG_DISK);
    if (sim_machine_has(machine, SIM_FAULT_HUNG_SHARE) && is_in(inode, machine->faults.share))
        sim_hang(SIM_FAULT_HUNG_SHARE);
    if (access == ALLOCATES && sim_inject(SIM_FAULT_FULL_DISK, ENOSPC))
        return false;
    return !sim_inject(access == READS ? SIM_FAULT_READ_ERRORS : SIM_FAULT_WRITE_ERRORS, EIO);
}

static void name_changed(const char *how, const char *name, const char *new_name)
{
    const struct sim_machine *machine = sim_this_machine();
    sim_note(SIM_DETAIL, machine->name, "disk: %s %s %s", how, name, new_name);
    (void)trips(SIM_TRIP_NAME, 4 * machine->hardware.sync_us);
}

/* ---- names ---- */

static void file_close(void *object)
{
    struct open_file *file = object;
    if (file->syncing > 0 && sim_one_in(2)) /* the kernel may finish that of a killed process */
        sim_file_sync(file->inode, 0, UINT64_MAX);
    if (file->inode->lock == file)
        file->inode->lock = NULL;
    sim_free(file);
}

static const struct sim_descriptor_type file_type = {.close = file_close};

static struct open_file *file_of(int fd) { return sim_descriptor_get(fd, &file_type); }

struct sim_inode *sim_fs_inode(int fd) { return file_of(fd)->inode; }

/* A directory that could not be opened (disk/files/logdir.h). Any other bad descriptor is a bug. */
static bool is_missing(int dir)
{
    if (dir == -1)
        errno = EBADF;
    return dir == -1;
}

struct lookup {
    struct sim_inode *directory;
    const char *name;
    struct sim_inode *inode; /* NULL: the directory has no such name */
};

/* Returns false, with errno set, if there is no such directory or the access fails. */
static bool look_up(int dir, const char *path, enum access access, struct lookup *found)
{
    struct sim_disk *disk = sim_this_machine()->disk;
    if (is_missing(dir))
        return false;
    struct sim_inode *from = dir == AT_FDCWD ? disk->root : file_of(dir)->inode;
    found->directory = sim_disk_walk(disk, from, path, &found->name);
    if (!found->directory) {
        errno = ENOENT;
        return false;
    }
    if (access == ALLOCATES && sim_directory_find(found->directory, found->name))
        access = READS;
    bool works = access_disk(found->directory, access);
    found->inode = sim_directory_find(found->directory, found->name);
    if (works && !found->inode && found->directory->is_deleted) {
        errno = ENOENT;
        return false;
    }
    if (!works && access == READS && found->inode)
        found->inode->read_errors_n++;
    else if (!works && access == READS)
        found->directory->hidden_misses_n++;
    return works;
}

static void create(struct lookup *at, bool is_directory)
{
    at->inode =
        sim_directory_create(sim_this_machine()->disk, at->directory, at->name, is_directory);
    name_changed("create", at->name, "");
}

int zn_fs_open(int dir, const char *name, int flags)
{
    struct lookup found;
    if (!look_up(dir, name, flags & O_CREAT ? ALLOCATES : READS, &found))
        return -1;
    if (!sim_descriptor_available())
        return -1;
    if (found.inode && (flags & O_CREAT) && (flags & O_EXCL))
        return sim_errno(EEXIST);
    if (!found.inode && !(flags & O_CREAT))
        return sim_errno(ENOENT);
    if (!found.inode)
        create(&found, false);
    if ((flags & O_DIRECTORY) && !found.inode->is_directory)
        return sim_errno(ENOTDIR);
    /* As in Linux, the file has been created by now. */
    if ((flags & O_DIRECT) && !sim_this_machine()->hardware.direct_io)
        return sim_errno(EINVAL);
    if (flags & O_TRUNC)
        sim_file_truncate(found.inode, 0);

    struct open_file *file = sim_alloc(sizeof *file);
    file->inode = found.inode;
    file->flags = flags;
    snprintf(file->name, sizeof file->name, "%s", found.name);
    return sim_descriptor_install(&file->descriptor, &file_type);
}

void zn_fs_close(int *fd)
{
    if (*fd >= 0)
        sim_descriptor_close(&file_of(*fd)->descriptor);
    *fd = -1;
}

/* Only needed for a directory that is removed while it is open, and for its lock. The caller closes
 * `fd` next, so the two descriptors can be independent, and the lock can move to `to`. */
int zn_fs_dup(int fd, int to)
{
    const struct open_file *from = file_of(fd);
    struct open_file *file = file_of(to);
    if (file->inode->lock == file)
        file->inode->lock = NULL;
    file->inode = from->inode;
    if (file->inode->lock == from)
        file->inode->lock = file;
    return to;
}

int zn_fs_mkdir(int dir, const char *name)
{
    struct lookup found;
    if (!look_up(dir, name, ALLOCATES, &found))
        return -1;
    if (found.inode)
        return sim_errno(EEXIST);
    create(&found, true);
    return 0;
}

static bool is_mount_point(const struct sim_inode *inode)
{
    const struct sim_machine *machine = sim_this_machine();
    return machine->hardware.mount_point &&
           inode == sim_disk_find(machine->disk, machine->hardware.mount_point);
}

int zn_fs_rename(int dir, const char *from, const char *to)
{
    struct lookup source, target;
    if (!look_up(dir, to, CHANGES, &target) || !look_up(dir, from, CHANGES, &source))
        return -1;
    if (!source.inode)
        return sim_errno(ENOENT);
    if (is_mount_point(source.inode))
        return sim_errno(EBUSY);
    if (source.inode->is_directory && sim_this_machine()->hardware.is_overlay)
        return sim_errno(EXDEV);
    if (target.inode && target.inode->links.n > 0)
        return sim_errno(ENOTEMPTY);
    if (source.directory == target.directory)
        sim_directory_rename(source.directory, source.name, target.name);
    else
        sim_directory_move(source.directory, source.name, target.directory, target.name);
    name_changed("rename", from, to);
    return 0;
}

int zn_fs_unlink(int dir, const char *name)
{
    struct lookup found;
    if (!look_up(dir, name, CHANGES, &found))
        return -1;
    if (!found.inode)
        return sim_errno(ENOENT);
    sim_directory_rename(found.directory, found.name, "");
    name_changed("unlink", name, "");
    return 0;
}

int zn_fs_rmdir(int dir, const char *name)
{
    struct lookup found;
    if (!look_up(dir, name, CHANGES, &found))
        return -1;
    if (!found.inode)
        return sim_errno(ENOENT);
    if (!found.inode->is_directory)
        return sim_errno(ENOTDIR);
    if (is_mount_point(found.inode))
        return sim_errno(EBUSY);
    if (found.inode->links.n > 0)
        return sim_errno(ENOTEMPTY);
    sim_directory_rename(found.directory, found.name, "");
    name_changed("rmdir", name, "");
    return 0;
}

/* From a copy, since `visit` may wait for the disk while other threads change names. */
int zn_fs_list(int dir, void (*visit)(const char *name, void *arg), void *arg)
{
    if (is_missing(dir))
        return -1;
    const struct sim_inode *directory = file_of(dir)->inode;
    if (!access_disk(directory, READS) || !sim_descriptor_available())
        return -1;
    size_t n = directory->links.n;
    struct sim_link *shuffled = sim_alloc((n + 1) * sizeof *shuffled);
    for (size_t i = 0; i < n; i++) {
        uint32_t slot = sim_random_below(i + 1);
        shuffled[i] = shuffled[slot];
        shuffled[slot] = directory->links.at[i];
    }
    for (size_t i = 0; i < n; i++)
        visit(shuffled[i].name, arg);
    sim_free(shuffled);
    return 0;
}

/* ---- contents ---- */

static bool is_aligned(const struct open_file *file, const void *data, size_t bytes,
                       uint64_t offset)
{
    return !(file->flags & O_DIRECT) || ((uintptr_t)data | bytes | offset) % SIM_SECTOR_BYTES == 0;
}

static bool refuses_direct(const struct open_file *file)
{
    return (file->flags & O_DIRECT) && sim_this_machine()->hardware.direct_io_fails;
}

int zn_fs_clear_direct(int fd)
{
    struct open_file *file = file_of(fd);
    if (!(file->flags & O_DIRECT))
        return sim_errno(EINVAL);
    file->flags &= ~O_DIRECT;
    return 0;
}

/* The descriptor of a call that has waited must not have been closed meanwhile. */
static bool access_file(int fd, enum access access)
{
    struct sim_inode *inode = file_of(fd)->inode;
    bool works = access_disk(inode, access);
    assert(file_of(fd)->inode == inode);
    if (!works && access == READS)
        inode->read_errors_n++;
    return works;
}

ssize_t zn_fs_pread(int fd, void *data, size_t bytes, uint64_t offset)
{
    const struct open_file *file = file_of(fd);
    assert((file->flags & O_ACCMODE) != O_WRONLY);
    assert(is_aligned(file, data, bytes, offset));
    if (refuses_direct(file))
        return sim_errno(EINVAL);
    if (!access_file(fd, READS))
        return -1;
    if (file->inode->is_unreadable)
        return sim_errno(EIO);
    if (file->flags & O_DIRECT)
        sim_file_evict(file->inode, offset, offset + bytes);
    return (ssize_t)sim_file_read(file->inode, data, bytes, offset);
}

ssize_t zn_fs_read(int fd, void *data, size_t bytes)
{
    struct open_file *file = file_of(fd);
    ssize_t n = zn_fs_pread(fd, data, bytes, file->position);
    if (n > 0)
        file->position += (size_t)n;
    return n;
}

static int sync_range(int fd, uint64_t from, uint64_t to)
{
    const struct open_file *file = file_of(fd);
    bool works = access_file(fd, SYNCS);
    if (works && trips(SIM_TRIP_SYNC, 4 * sim_this_machine()->hardware.sync_us)) {
        sim_note_injected_error();
        errno = EIO;
        works = false;
    }
    if (!works) {
        if (!file->inode->is_directory)
            sim_file_fail_sync(file->inode, from, to);
        return -1;
    }
    if (file->inode->is_directory)
        sim_directory_sync(file->inode);
    else
        sim_file_sync(file->inode, from, to);
    sim_note(SIM_DETAIL, sim_this_machine()->name, "disk: synced %s", file->name);
    return 0;
}

/* A write of io_uring that has outlived its process. */
struct late_write {
    struct sim_event event;
    struct sim_inode *inode;
    uint64_t offset;
    size_t bytes;
    uint8_t data[];
};

static void land(void *arg)
{
    struct late_write *write = arg;
    const struct sim_links *files = &write->inode->parent->links;
    for (size_t i = 0; i < files->n; i++)
        ZN_SOMETIMES(files->at[i].inode->lock != NULL, "a killed write lands after the next start");
    sim_file_write(write->inode, write->data, write->bytes, write->offset);
    sim_file_sync(write->inode, write->offset, write->offset + write->bytes);
    sim_free(write);
}

/* All of the bytes, or their first sectors; mostly few, since what follows may be only padding. */
static size_t some_sectors(size_t bytes)
{
    while (bytes > SIM_SECTOR_BYTES && !sim_one_in(4))
        bytes = SIM_SECTOR_BYTES * (1 + sim_random_below((bytes - 1) / SIM_SECTOR_BYTES));
    return bytes;
}

/* What a crash leaves of a write: its first sectors, or all of it, not synced; or nothing yet. */
static void interrupt_write(const struct open_file *file, const void *data, size_t bytes,
                            uint64_t offset)
{
    bool is_in_ring =
        sim_this_machine()->hardware.uring && (file->flags & O_DIRECT) && (file->flags & O_DSYNC);
    if (is_in_ring && sim_one_in(2)) {
        struct late_write *write = sim_alloc(sizeof *write + bytes);
        *write = (struct late_write){.inode = file->inode, .offset = offset, .bytes = bytes};
        memcpy(write->data, data, bytes);
        sim_event_init(&write->event, land, write);
        sim_event_set(&write->event, sim_now_us() + sim_random_below(LATE_US));
        return;
    }
    sim_file_write(file->inode, data, some_sectors(bytes), offset);
}

static uint64_t free_bytes(const struct sim_machine *machine)
{
    uint64_t capacity = machine->hardware.disk_bytes;
    uint64_t used_max = machine->hardware.disk_fills ? capacity : capacity / 4 * 3;
    return capacity - sim_min(sim_directory_bytes(machine->disk->root), used_max);
}

static bool fits(const struct sim_inode *inode, uint64_t end)
{
    const struct sim_machine *machine = sim_this_machine();
    return !machine->hardware.disk_fills || inode->is_reliable || end <= inode->bytes ||
           end - inode->bytes <= free_bytes(machine);
}

ssize_t zn_fs_pwrite(int fd, const void *data, size_t bytes, uint64_t offset)
{
    struct open_file *file = file_of(fd);
    assert((file->flags & O_ACCMODE) != O_RDONLY);
    assert(is_aligned(file, data, bytes, offset));
    if (refuses_direct(file))
        return sim_errno(EINVAL);
    if (!access_file(fd, ALLOCATES)) {
        /* The error may strike midway: then the write is short. */
        bytes = sim_random_below(bytes + 1) / SIM_BLOCK_BYTES * SIM_BLOCK_BYTES;
        if (bytes == 0)
            return -1;
    } else if (sim_inject(SIM_FAULT_SHORT_WRITES, ENOSPC)) {
        bytes = some_sectors(bytes);
    }
    if (!fits(file->inode, offset + bytes)) {
        sim_this_machine()->has_filled_disk = true;
        return sim_errno(ENOSPC);
    }
    sim_note(SIM_DETAIL, sim_this_machine()->name, "disk: write %s, %zu bytes at %" PRIu64,
             file->name, bytes, offset);
    sim_trace_add(data, bytes);
    sim_this_machine()->written_bytes += bytes;
    if (trips(SIM_TRIP_WRITE, 0)) {
        interrupt_write(file, data, bytes, offset);
        sim_sleep(1); /* the crash comes now */
    }
    sim_file_write(file->inode, data, bytes, offset);
    if (!(file->flags & O_DSYNC))
        return (ssize_t)bytes;
    file->inode->appended_us = sim_now_us();
    file->inode->appended_offset = offset;
    file->syncing++;
    int rc = sync_range(fd, offset, offset + bytes);
    file->syncing--;
    return rc == 0 ? (ssize_t)bytes : -1;
}

int zn_fs_fsync(int fd) { return is_missing(fd) ? -1 : sync_range(fd, 0, UINT64_MAX); }

int zn_fs_fdatasync(int fd) { return sync_range(fd, 0, UINT64_MAX); }

int zn_fs_ftruncate(int fd, uint64_t bytes)
{
    if (!access_file(fd, CHANGES))
        return -1;
    sim_file_truncate(file_of(fd)->inode, bytes);
    return 0;
}

/* A flipped bit is in the cache at once. */
void zn_fs_drop_cache(int fd) { sim_file_evict(file_of(fd)->inode, 0, UINT64_MAX); }

/* ---- attributes: one user owns everything, and there are no symbolic links ---- */

static int describe(const struct sim_inode *inode, struct stat *attributes)
{
    if (!inode)
        return sim_errno(ENOENT);
    *attributes = (struct stat){
        .st_ino = inode->number,
        .st_mode = inode->is_directory ? S_IFDIR | 0700 : S_IFREG | 0600,
        .st_nlink = 1,
        .st_uid = USER,
        .st_size = (off_t)inode->bytes,
        .st_mtim.tv_sec = (time_t)inode->touches_n,
        .st_blksize = SIM_BLOCK_BYTES,
        .st_blocks = (blkcnt_t)((inode->bytes + 511) / 512),
    };
    return 0;
}

int zn_fs_fstat(int fd, struct stat *attributes)
{
    if (fd < 0)
        return sim_errno(EBADF);
    return access_file(fd, READS) ? describe(file_of(fd)->inode, attributes) : -1;
}

int zn_fs_lstat(int dir, const char *name, struct stat *attributes)
{
    struct lookup found;
    return look_up(dir, name, READS, &found) ? describe(found.inode, attributes) : -1;
}

ssize_t zn_fs_readlink(int fd, char *target, size_t bytes)
{
    (void)file_of(fd);
    (void)target;
    (void)bytes;
    return sim_errno(EINVAL);
}

/* Only needed for a directory that its user may not read. */
int zn_fs_syncfs(int fd)
{
    (void)file_of(fd);
    return sim_errno(ENOSYS);
}

int zn_fs_access(const char *path)
{
    struct stat attributes;
    return zn_fs_lstat(AT_FDCWD, path, &attributes);
}

char *zn_fs_realpath(const char *path, char *resolved)
{
    snprintf(resolved, PATH_MAX, "%s", path);
    return zn_fs_access(path) == 0 ? resolved : NULL;
}

int zn_fs_lock(int fd)
{
    const struct open_file *file = file_of(fd);
    if (file->inode->lock && file->inode->lock != file)
        return sim_errno(EWOULDBLOCK);
    file->inode->lock = file;
    return 0;
}

/* This file system has no locks on bytes. Only the workers of the packages use them. */
int zn_fs_lock_byte(int, uint64_t, short) { return sim_errno(ENOLCK); }

int zn_fs_is_locked(int, uint64_t, uint64_t) { return sim_errno(ENOLCK); }

int zn_fs_free_bytes(int dir, uint64_t *bytes)
{
    if (is_missing(dir))
        return -1;
    const struct sim_machine *machine = sim_this_machine();
    (void)file_of(dir);
    *bytes = free_bytes(machine);
    if (sim_machine_has(machine, SIM_FAULT_FULL_DISK))
        *bytes = 0;
    return 0;
}

uid_t zn_fs_user(void) { return USER; }

bool zn_fs_is_in_group(gid_t group)
{
    (void)group;
    return false;
}

bool zn_fs_has_acl(int fd)
{
    (void)file_of(fd);
    return false;
}

int zn_fs_fchown(int fd, uid_t owner, gid_t group)
{
    (void)file_of(fd);
    (void)group;
    return owner == USER ? 0 : sim_errno(EPERM);
}

int zn_fs_fchmod(int fd, mode_t mode)
{
    (void)file_of(fd);
    return mode == 0600 ? 0 : sim_errno(EPERM);
}
