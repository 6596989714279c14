/* SPDX-License-Identifier: MIT */
/* For the files that read and write the folder of a log. */
#ifndef ZN_ORDERED_FOLDER_H
#define ZN_ORDERED_FOLDER_H

#include "ordered/disk.h"
#include "os/fs.h"

#define ZN_FILE_NAME_MAX 40

struct zn_disk {
    /* Constant after the start. */
    char *path;       /* for messages */
    const char *name; /* of the replica */
    int folder_fd, lock_fd;
    bool alone;      /* there is no other replica */
    uint64_t folder; /* the random number */
    uint64_t damaged,
        damaged_n; /* the first segment that is, and how many there are from there on */
    struct zn_disk_found found;

    /* Of the loop. */
    struct zn_segment *segments; /* before `current`, in the order of their numbers, without a gap */
    size_t segments_n, segments_max;
    size_t covered_n; /* the first of these, which the snapshot covers */
    size_t free_n; /* the first of those, which no late replica needs: they can be written again */
    struct zn_segment current; /* the last one; after a start, another one takes the next batch */
    struct zn_segment next;    /* fd -1: there is none */
    uint64_t free_bytes;       /* on the disk, when the last segment was made */

    struct zn_saving {
        int fd;
        uint64_t bytes; /* written so far */
    } saving;           /* of the thread, or the child, that saves the state */
};

/* Entries from the index `first` on. */
struct zn_old_entries {
    uint64_t first, before_term;
    struct zn_entries entries;
    uint32_t max;
};

/* Memory for another one of d->segments. */
bool zn_disk_reserve_segment(struct zn_disk *d);

/* The file that has the newest version of the entry `index`, with its entries up to `last`. False: there is none. */
bool zn_disk_find(const struct zn_disk *d, uint64_t index, uint64_t last, struct zn_segment *found);
/* In any thread: reads the entries of this file from old->first on; none if that fails. */
void zn_disk_read_old(struct zn_disk *d, struct zn_segment s, struct zn_old_entries *old);

/* Both fill in the sentence "FOLDER: ..." and return the code. The second one adds errno and the remedy. */
int zn_disk_fail(const struct zn_disk *d, struct zmqnet_diag *diag, int code, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));
int zn_disk_fail_errno(const struct zn_disk *d, struct zmqnet_diag *diag, const char *file);

/* All bytes, or an error with errno. */
int zn_write_all(int fd, const void *data, size_t bytes, uint64_t offset);
int zn_read_all(int fd, void *data, size_t bytes, uint64_t offset);

/* disk_state.c: lists the files of the log, checks the latest snapshot, and removes unfinished files. Returns
 * ZMQNET_EPROTO if that snapshot is damaged. */
int zn_files_find(struct zn_disk *d, struct zmqnet_diag *diag);
/* disk_state.c: makes the copy in `file` the only snapshot of a folder whose log is not formed yet. */
int zn_snapshot_restore(struct zn_disk *d, const char *file, struct zmqnet_diag *diag);
/* disk_state.c: what has come of a snapshot newer than the latest one. The parts were written in order. If the power has failed,
 * some may be missing in between, and the checksum will tell. */
void zn_snapshot_find_beginning(struct zn_disk *d);
/* disk_state.c: a hash of the head, which has the checksum of all else; 0: there is no such file. */
uint64_t zn_snapshot_hash(int folder_fd, const char *name);

/* The number in a name like "log-12"; false: another name. */
bool zn_file_number(const char *name, const char *prefix, uint64_t *number);

#endif
