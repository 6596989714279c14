/* SPDX-License-Identifier: MIT */
/*
 * The folder of one replica of an ordered log.
 *
 *   owner         whose folder this is, its random number, that of the last loss of promises, which log this is, and its
 *                 first members
 *   lock          locked while a process uses the folder
 *   log-N         a segment of the log: batches, each durable before the next one is written
 *   snapshot-I    the replicated state after entry I
 *   snapshot-0    a copy for a client, which may have more than was acknowledged, and is never loaded here
 *   incoming.new  the beginning of a snapshot that another replica was sending
 *   *.new         others are unfinished, too, and are removed at the next start
 *
 * The loop writes only into room that another thread has made before: blocks that exist already need no change of the
 * file system's own data, which makes a durable write faster, and a full disk shows only while room is made.
 *
 * A batch that cannot be read at the end of the log was never durable, and is left out. Anywhere else the folder is
 * damaged, and so is a file that has become shorter. Then the folder gets a new number, which says that promises are lost
 * (docs/raft.md), and keeps the files before the damage. The other replicas send the rest.
 */
#ifndef ZN_ORDERED_DISK_H
#define ZN_ORDERED_DISK_H

#include <stdio.h>

#include "raft/codec.h"

struct zn_disk;

struct zn_disk_options {
    const char *folder;  /* made if missing, in an existing folder */
    const char *name;    /* of this replica; valid until zn_disk_close() */
    bool alone;          /* there is no other replica */
    const char *restore; /* a snapshot with which a new log begins; NULL: none */
};

/* Which log a folder belongs to. */
struct zn_disk_formed {
    uint64_t log_id; /* a random number; 0: of none yet */
    uint64_t copy;   /* a hash of the snapshot with which the log has begun; 0: of none */
    uint64_t behind; /* the last entry of that snapshot */
    struct zn_raft_command
        *members; /* the first list, at the replica that has formed the log; NULL at the others */
};

/* The contents of the folder, without the log. The lists are valid until zn_disk_close(). */
struct zn_disk_found {
    struct zn_disk_formed formed;
    struct zn_raft_state state;      /* before the first save */
    struct zn_raft_snapshot latest;  /* index 0: none */
    struct zn_raft_beginning begun;  /* of a snapshot from another replica */
    struct zn_raft_command *members; /* the list in the snapshot; NULL: there is none */
    uint64_t healing;                /* the last loss, for zn_raft_heal(); 0: there was none */
};

/* Functions that return an int return 0 or an error code; diag has the sentence. ZMQNET_ECONFIG: this folder cannot
 * be used. ZMQNET_ESYSTEM: the disk is full, or fails. */
/* ZMQNET_EPROTO: the snapshot was damaged, and is removed: open the folder again. Returns 0 with a sentence if the files of
 * the log are missing. */
int zn_disk_open(struct zn_disk **disk, const struct zn_disk_options *options,
                 struct zn_disk_found *found, struct zmqnet_diag *diag);
void zn_disk_close(struct zn_disk **disk);
/* For a child of fork(): closes the descriptors, of which one holds the lock. The files belong to the parent. */
void zn_disk_forget(struct zn_disk *d);

/* Notes which log this is. Takes a reference to the list. */
int zn_disk_form(struct zn_disk *d, const struct zn_disk_formed *formed, struct zmqnet_diag *diag);

/* ---- the log: read at the start ---- */

/* Call once, before any function below. Reads and checks the log behind the snapshot, and calls `take` for each save
 * until an error, which is returned. ZMQNET_EPROTO: a file is damaged, and zn_disk_repair() has to follow. */
int zn_disk_replay(struct zn_disk *d, int (*take)(const struct zn_raft_save *save, void *arg),
                   void *arg, struct zmqnet_diag *diag);

/* Notes that promises are lost, and removes the damaged file and all later ones. Returns ZMQNET_EPROTO: open the folder
 * again. Any other error: the folder is as it was. */
int zn_disk_repair(struct zn_disk *d, struct zmqnet_diag *diag);

/* ---- the log: written by the loop; these functions use no file ---- */

/* A save as it is written. All zero: none. */
struct zn_batch {
    struct zn_bytes bytes;
    uint64_t first, end; /* of its entries: the first index, and the one behind the last */
};

/* Uses the memory of the last one. Returns 0 or ZMQNET_ENOMEM. */
int zn_batch_make(struct zn_batch *batch, const struct zn_raft_save *save);

/* One write of whole blocks, which has to be durable when it is done. */
struct zn_disk_write {
    int fd;      /* opened with O_DSYNC */
    bool direct; /* and with O_DIRECT */
    const void *data;
    size_t bytes;
    uint64_t offset;
};

/* Completes the batch, and says where it goes. False: there is no room yet. */
bool zn_disk_place(struct zn_disk *d, struct zn_batch *batch, struct zn_disk_write *write);
/* The write is durable. After a failure, place the same batch again before any other. */
void zn_disk_written(struct zn_disk *d, const struct zn_batch *batch);

/* ---- room for the log: made by another thread ---- */

/* A file of the log. */
struct zn_segment {
    uint64_t number;
    uint64_t first,
        end;        /* as in struct zn_batch, of all batches; UINT64_MAX and 0: there are none */
    uint64_t bytes; /* of all batches */
    uint64_t room;  /* the length of the file */
    int fd;         /* -1, or as in struct zn_disk_write */
    bool direct;
};

struct zn_room {
    struct zn_segment segment; /* another one */
    uint64_t recycled;         /* the number of an old segment that takes this place; 0: none */
    uint64_t free_bytes;       /* then left on the disk */
};

/* Whether there should be another segment, now that a batch of n bytes waits or was placed. *room then describes the
 * segment, and the caller does not ask again before zn_disk_add_room(). */
bool zn_disk_wants_room(struct zn_disk *d, size_t n, struct zn_room *room);
/* In any thread. After an error, begin again with zn_disk_wants_room(). */
int zn_room_make(struct zn_disk *d, struct zn_room *room, struct zmqnet_diag *diag);
void zn_disk_add_room(struct zn_disk *d, const struct zn_room *room);

/* Whether a snapshot has to replace a log that core takes for short: it has more files, since each start begins another
 * one, or takes half as much of the disk as is free. */
bool zn_disk_wants_snapshot(const struct zn_disk *d, size_t files_max);

/* Removes the segments that the snapshot covers from the log. Some stay to be written again, and others for late replicas,
 * as long as they have no more than old_bytes. Returns how many files are to be removed, from the number *first on. */
uint64_t zn_disk_prune(struct zn_disk *d, uint64_t snapshot, uint64_t old_bytes, uint64_t *first);
/* In any thread. */
void zn_disk_remove(struct zn_disk *d, uint64_t first, uint64_t n);

/* How much the files of the folder take. In any thread. */
uint64_t zn_disk_bytes(struct zn_disk *d);

/* ---- snapshots ---- */

/* The own state is saved in three steps, each in any thread, and the second one also in a child of fork(). */
int zn_snapshot_create(struct zn_disk *d, FILE **to, struct zmqnet_diag *diag);
/* Writes and syncs the members and what `save` writes, and allocates nothing: after fork() not every allocator can. Returns
 * 0, even if `save` fails, or the errno of the file. */
int zn_snapshot_write(const struct zn_disk *d, FILE *to, const struct zn_raft_snapshot *snapshot,
                      const struct zn_raft_command *members, int (*save)(FILE *to, void *arg),
                      void *arg);
/* Gives the file its name if it is whole, and else removes it. is_copy: the name is snapshot-0. error: of
 * zn_snapshot_write(), or 0. Sets the length. */
int zn_snapshot_publish(struct zn_disk *d, bool is_copy, int error,
                        struct zn_raft_snapshot *snapshot, struct zmqnet_diag *diag);

/* A snapshot of another replica comes in parts. If one is lost, or cannot be written, zn_snapshot_install() finds that. */
void zn_snapshot_take_part(struct zn_disk *d, uint64_t offset, const void *part, size_t bytes);
int zn_snapshot_install(struct zn_disk *d, struct zn_raft_snapshot *snapshot,
                        struct zmqnet_diag *diag);

/* Returns how many bytes there were, fewer only at the end; or -1. */
ssize_t zn_snapshot_read_part(struct zn_disk *d, uint64_t index, uint64_t offset, void *part,
                              size_t bytes);
/* The replicated state, and the list of members in front of it. NULL: cannot be read. Any thread, as the next function. */
FILE *zn_snapshot_load(struct zn_disk *d, uint64_t index, struct zn_raft_command **list);
void zn_snapshot_remove(struct zn_disk *d, uint64_t index);
/* A part of those before kept[0], except the others of `kept`. Returns whether there is more to remove. */
bool zn_snapshot_remove_older(struct zn_disk *d, const uint64_t *kept, int kept_n);

#endif
