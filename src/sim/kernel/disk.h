/* SPDX-License-Identifier: MIT */
/*
 * A file system in memory that keeps no more than POSIX promises (Pillai et al., "All File Systems
 * Are Not Created Equal", OSDI 2014).
 *
 * Everything exists twice: as programs see it, and as it is durable. Syncing a file makes its bytes
 * and its size durable, but not its name; that takes a sync of the directory. When power is lost,
 * each sector, size and change of a name that was not synced survives or not, whatever their order.
 * Only a sector and a rename are atomic.
 *
 * No function here takes time or fails; fs.c adds that.
 */
#ifndef ZN_SIM_KERNEL_DISK_H
#define ZN_SIM_KERNEL_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SIM_SECTOR_BYTES 512
#define SIM_BLOCK_BYTES 4096
#define SIM_FILE_NAME_MAX 95

struct sim_link {
    char name[SIM_FILE_NAME_MAX + 1];
    struct sim_inode *inode;
};

struct sim_links {
    struct sim_link *at;
    size_t n, capacity;
};

/* Stays valid when it has lost its name. */
struct sim_inode {
    struct sim_inode *next; /* of its disk */
    struct sim_inode *parent;
    uint32_t number;
    bool is_directory;
    bool is_reliable; /* /etc and all below it: always durable, and spared by faults */
    const void *lock; /* who holds flock(), or NULL */

    /* A file. */
    bool is_unreadable;     /* for good: EIO */
    unsigned read_errors_n; /* transient ones, also of open() and stat() */
    uint64_t bytes, durable_bytes;
    uint64_t appended_us, appended_offset; /* of the last write with O_DSYNC; 0: none */
    unsigned touches_n;                    /* by touch(1); stands in for its mtime */
    struct sim_sector *sectors;
    size_t sectors_n;

    /* A directory. `links` is `durable_links` after all `changes`, each of which is the new name of
     * an inode; "": it has none any more. */
    struct sim_links links, durable_links, changes;
};

struct sim_disk {
    struct sim_inode *root, *inodes;
};

/* With the directories /etc and /data. */
struct sim_disk *sim_disk_new(void);
void sim_disk_lose_power(struct sim_disk *disk);
/* The directory of the path's last component, which *name then points to; NULL: there is none. */
struct sim_inode *sim_disk_walk(struct sim_disk *disk, struct sim_inode *from, const char *path,
                                const char **name);
/* NULL: there is no such file. */
struct sim_inode *sim_disk_find(struct sim_disk *disk, const char *path);
/* A new, empty file or directory in the place of whatever has this path; its name is durable. */
struct sim_inode *sim_disk_replace(struct sim_disk *disk, const char *path, bool is_directory);

/* Also knows "." and "..". NULL: there is no such name. */
struct sim_inode *sim_directory_find(struct sim_inode *directory, const char *name);
struct sim_inode *sim_directory_create(struct sim_disk *disk, struct sim_inode *directory,
                                       const char *name, bool is_directory);
/* `from` exists. `to` "": unlinks it. */
void sim_directory_rename(struct sim_inode *directory, const char *from, const char *to);
void sim_directory_sync(struct sim_inode *directory);
/* Whether a power loss would leave its name as it is, and those of the directories above. */
bool sim_inode_has_durable_path(const struct sim_inode *inode);
/* Whether a power loss would leave a whole file under this name: the one of the last sync,
 * or one that has been renamed over it since. */
bool sim_directory_keeps_name(const struct sim_inode *directory, const char *name);
/* All that is in and below `from`, at one moment; the copy is durable. `to` is on `disk`. */
void sim_directory_copy(struct sim_disk *disk, const struct sim_inode *from, struct sim_inode *to);
/* Of all files in and below it. */
uint64_t sim_directory_bytes(const struct sim_inode *directory);

size_t sim_file_read(const struct sim_inode *file, void *data, size_t bytes, uint64_t offset);
void sim_file_write(struct sim_inode *file, const void *data, size_t bytes, uint64_t offset);
void sim_file_truncate(struct sim_inode *file, uint64_t bytes);
/* Makes the size durable, and the bytes in [from, to). */
void sim_file_sync(struct sim_inode *file, uint64_t from, uint64_t to);
/* A sync that fails: some sectors do not reach the device, and no later sync writes them unless
 * they are written again. The page cache may go on showing them, also to the next process (Rebello
 * et al., "Can Applications Recover from fsync Failures?", ATC 2020). */
void sim_file_fail_sync(struct sim_inode *file, uint64_t from, uint64_t to);
/* Such sectors leave the cache, and show what is durable. */
void sim_file_evict(struct sim_inode *file, uint64_t from, uint64_t to);
/* Whether a power loss would leave these bytes as they are. */
bool sim_file_is_durable(const struct sim_inode *file, uint64_t from, uint64_t to);
/* Flips a bit of a file that is not empty: mostly near its beginning, near that of the last few
 * appends, or in a sector that is not all zero. Returns the offset. */
uint64_t sim_file_flip_bit(struct sim_inode *file);

#endif
