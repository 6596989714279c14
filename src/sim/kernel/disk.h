/* SPDX-License-Identifier: MIT */
/*
 * A file system in memory that guarantees no more than POSIX promises (Pillai et al., "All File
 * Systems Are Not Created Equal", OSDI 2014).
 *
 * Everything exists in two versions: the version that programs see, and the durable version.
 * Syncing a file makes its bytes and its size durable. Its name becomes durable only by a sync of
 * the directory. When power is lost, each unsynced sector, size and change of a name may or may not
 * survive, regardless of their order. Only the write of a sector and a rename are atomic.
 *
 * No function here takes time or fails. fs.c adds delays and failures.
 */
#ifndef ZN_SIM_KERNEL_DISK_H
#define ZN_SIM_KERNEL_DISK_H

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

/* A file or a directory. An inode stays valid after it has been unlinked. */
struct sim_inode {
    struct sim_inode *next; /* the next inode of the same disk */
    struct sim_inode *parent;
    uint32_t number;
    bool is_directory;
    /* True for /etc and everything below it, which is always durable and has no faults. */
    bool is_reliable;
    bool is_deleted;  /* by sim_disk_delete(); no name can be created in such a directory */
    const void *lock; /* who holds flock(), or NULL */

    /* The fields of a file. */
    bool is_unreadable; /* reads of the file fail permanently with EIO */
    /* How many injected read errors the file has had, including errors of open() and stat(). A
     * check uses this count to decide whether the library had a reason to quarantine the file. */
    unsigned read_errors_n;
    /* For a directory: how many such errors have hidden the fact that a name does not exist. */
    unsigned hidden_misses_n;
    uint64_t bytes, durable_bytes;
    /* Time and offset of the last write with O_DSYNC, or 0. */
    uint64_t appended_us, appended_offset;
    /* How often the operator has run touch(1) on the file. stat() reports this count as the
     * mtime. */
    unsigned touches_n;
    struct sim_sector *sectors;
    size_t sectors_n;

    /* The fields of a directory. Applying all `changes` to `durable_links` gives `links`. Each
     * change contains the new name of an inode, or "" if the inode was unlinked. */
    struct sim_links links, durable_links, changes;
};

struct sim_disk {
    struct sim_inode *root, *inodes;
};

/* Creates a disk with the directories /etc and /data. */
struct sim_disk *sim_disk_new(void);
void sim_disk_lose_power(struct sim_disk *disk);
/* Returns the directory that contains the path's last component, and points *name to that
 * component. Returns NULL if the directory does not exist. */
struct sim_inode *sim_disk_walk(struct sim_disk *disk, struct sim_inode *from, const char *path,
                                const char **name);
/* Returns the inode at this path, or NULL if there is none. */
struct sim_inode *sim_disk_find(struct sim_disk *disk, const char *path);
/* Creates an empty file or directory that replaces whatever is at this path. The new name is
 * durable. */
struct sim_inode *sim_disk_replace(struct sim_disk *disk, const char *path, bool is_directory);
/* Durably deletes a directory and everything below it, like `rm -r`. */
void sim_disk_delete(struct sim_disk *disk, const char *path);

/* Returns the inode with this name, which may be "." or "..". Returns NULL if the directory has no
 * such name. */
struct sim_inode *sim_directory_find(struct sim_inode *directory, const char *name);
struct sim_inode *sim_directory_create(struct sim_disk *disk, struct sim_inode *directory,
                                       const char *name, bool is_directory);
/* Renames `from`, which must exist. If `to` is "", unlinks `from` instead. */
void sim_directory_rename(struct sim_inode *directory, const char *from, const char *to);
/* Renames a file into another directory. Both directories become durable, because the rename must
 * be atomic. */
void sim_directory_move(struct sim_inode *source, const char *from, struct sim_inode *target,
                        const char *to);
void sim_directory_sync(struct sim_inode *directory);
/* Returns whether the inode's name, and the names of all directories above it, would survive a
 * power loss. */
bool sim_inode_has_durable_path(const struct sim_inode *inode);
/* Returns whether a power loss would leave a complete file under this name. That may be the file as
 * of the last sync, or a file that has been renamed over it since. */
bool sim_directory_keeps_name(const struct sim_inode *directory, const char *name);
/* Atomically copies everything in and below `from` into `to`, which is on `disk`. The copy is
 * durable. */
void sim_directory_copy(struct sim_disk *disk, const struct sim_inode *from, struct sim_inode *to);
/* Returns the total size of all files in and below the directory. */
uint64_t sim_directory_bytes(const struct sim_inode *directory);

size_t sim_file_read(const struct sim_inode *file, void *data, size_t bytes, uint64_t offset);
void sim_file_write(struct sim_inode *file, const void *data, size_t bytes, uint64_t offset);
void sim_file_truncate(struct sim_inode *file, uint64_t bytes);
/* Makes the file's size and the bytes in [from, to) durable. */
void sim_file_sync(struct sim_inode *file, uint64_t from, uint64_t to);
/* Simulates a failed sync. Some sectors do not reach the device, and no later sync writes them
 * unless they are written again. The page cache may still show those sectors, even to the next
 * process (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). */
void sim_file_fail_sync(struct sim_inode *file, uint64_t from, uint64_t to);
/* Evicts the sectors that a failed sync has dropped from the page cache, so that reads return their
 * durable contents. */
void sim_file_evict(struct sim_inode *file, uint64_t from, uint64_t to);
/* Returns whether the bytes in [from, to) would survive a power loss unchanged. */
bool sim_file_is_durable(const struct sim_inode *file, uint64_t from, uint64_t to);
/* Flips a bit of a file that is not empty, and returns the offset. The bit is usually near the
 * start of the file, near the start of one of the last few appends, or in a sector that is not all
 * zero. */
uint64_t sim_file_flip_bit(struct sim_inode *file);

#endif
