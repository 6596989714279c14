/* SPDX-License-Identifier: MIT */
/*
 * The write-ahead log: a sequence of segments, numbered without a gap. All logs of a data directory
 * share it, as in ra and in TiKV's raft-engine.
 *
 *     | recyclable | kept for lagging followers | live ... | current | next |
 *     0            recyclable_n                 covered_n  closed_n
 *
 * No log has a live record in the first two groups, and recovery reads only the others.
 *
 * An append is one write into space that was preallocated: blocks that exist need no change of the
 * file system's metadata, and a full disk shows before the space is needed. Each startup begins
 * another segment, since a write of the last process may still be in flight to the one before.
 *
 * Appends wait behind the zeros that fill a new segment. So these are paced: they are written in
 * short steps, in proportion to the records that go into the segment before it.
 *
 * A struct zn_wal belongs to the event loop. Functions that take no directory never block.
 */
#ifndef ZN_DISK_FILES_WAL_H
#define ZN_DISK_FILES_WAL_H

#include "disk/files/history.h"

struct zn_open_segment {
    struct zn_segment segment;
    int fd;         /* with O_DSYNC; -1: the segment takes no records */
    bool is_direct; /* and with O_DIRECT */
    ino_t inode;    /* of `fd` */
};

struct zn_closed_segment {
    struct zn_segment segment;
    /* As of the last tally. */
    uint64_t needed_bytes;  /* of the records that are in a history */
    uint64_t running_bytes; /* those of logs that run, and may yet take a snapshot */
    bool is_live;           /* no snapshot covers one of them */
    bool is_needed;         /* there are some, or a reader is at work */
};

struct zn_wal {
    uint64_t id;
    struct zn_closed_segment *closed; /* each has records */
    size_t closed_n, closed_max;
    size_t recyclable_n, covered_n;
    struct zn_open_segment current; /* capacity 0: the WAL is empty, and begins after its number */
    struct zn_open_segment next;    /* fd -1: there is none */
    uint64_t first_new;             /* the number of the first segment of this process */
    uint64_t zeroed_bytes;          /* of the unfinished file that will be `next` */
    uint64_t retired;               /* the segments up to this number: zn_wal_retire() */
    uint64_t free_bytes;            /* of the disk, when it was last measured */
    bool is_full;                   /* the last preallocation found no room */
    size_t logs_n;                  /* in the last tally */
    uint64_t torn;                  /* recovery has left out a torn batch of this segment; or 0 */
    uint64_t last_offset;           /* of the last batch that recovery has read */

    /* The owner sets these, to keep space for snapshots. */
    uint64_t used_bytes_max;          /* of the segments that are not recyclable; 0: no limit */
    uint64_t snapshots_reserve_bytes; /* with less free space, no segment is kept for recycling */
};

#define ZN_WAL_CLOSED ((struct zn_wal){.current.fd = -1, .next.fd = -1})

/* ---- startup and shutdown ---- */

/* What the WAL has of each log in the manifest. All zero is empty. */
struct zn_wal_index {
    struct zn_indexed_log {
        uint64_t storage_id, wal_first;
        struct zn_history history;
    } * logs; /* by storage id */
    size_t n;
};

/* NULL: the manifest has no such log. */
struct zn_indexed_log *zn_wal_index_find(const struct zn_wal_index *index, uint64_t storage_id);
void zn_wal_index_free(struct zn_wal_index *index);

/* WAL recovery, in two steps. The first one verifies the segments, replaces whatever `wal` and
 * `index` had, and writes nothing. Nobody may rely on a record, or append one, before the second
 * has made durable what was found. */
int zn_wal_scan(struct zn_wal *wal, struct zn_wal_index *index, const struct zn_datadir *dir,
                struct zn_fault *fault);
int zn_wal_settle(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault);
/* At a clean stop: notes in the manifest where the WAL ends, so that the next startup takes no
 * corrupt batch for a torn one. No append may follow. */
int zn_wal_finish(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault);
void zn_wal_close(struct zn_wal *wal);
/* Whether a child of fork() closes the descriptors that are open now, as by default. */
void zn_wal_set_clofork(const struct zn_wal *wal, bool clofork);

/* ---- appending ---- */

/* One write of whole blocks, which is durable when it returns. */
struct zn_wal_write {
    int fd;
    bool is_direct;
    const void *data;
    size_t bytes;
    uint64_t offset;
};

/* A batch that has reached this length takes no further record. The limit is lower on a small disk,
 * because a batch can be written only if the disk has room for all of it. */
size_t zn_wal_batch_bytes_max(const struct zn_wal *wal);
/* The same limit for the entries of one record. */
size_t zn_wal_record_bytes_max(const struct zn_wal *wal);
/* Completes the batch, and says where it goes. False: it has to wait for another segment. */
bool zn_wal_place(struct zn_wal *wal, struct zn_batch *batch, struct zn_wal_write *write);
/* The write has succeeded: as zn_batch_written(), with a visitor that cannot fail. After a failure,
 * place and write the same batch again. */
void zn_wal_written(struct zn_wal *wal, struct zn_batch *batch,
                    const struct zn_record_visitor *visitor);
/* What is durable by now, for the manifest. */
struct zn_checkpoint zn_wal_checkpoint(const struct zn_wal *wal);

/* ---- preallocation ---- */

/* A step towards the next segment. */
struct zn_preallocation {
    struct zn_open_segment made; /* by the last step; until then its fd is -1 */
    uint64_t from, to;           /* offsets of the zeros; the last step reaches the capacity */
    uint64_t recycled; /* the number of an obsolete segment that can take its place; or 0 */
    struct zn_checkpoint checkpoint;
    size_t zeros_bytes;     /* in one write */
    uint64_t reserve_bytes; /* of the disk have to stay free */
    bool exceeds_limit;     /* the segment would take the WAL beyond `used_bytes_max` */
    uint64_t free_bytes;    /* afterwards */
};

/* Whether another step is due, now that a batch of this length waits or was placed. If so, the
 * other two functions follow before this one is called again; the third only after a success. */
bool zn_wal_plan_segment(struct zn_wal *wal, size_t batch_bytes, struct zn_preallocation *plan);
int zn_wal_preallocate(struct zn_datadir *dir, struct zn_preallocation *plan,
                       struct zn_fault *fault);
void zn_wal_preallocated(struct zn_wal *wal, const struct zn_preallocation *plan);

/* ---- the space that the WAL takes ---- */

struct zn_wal_usage {
    uint64_t used_bytes;         /* the closed segments that are needed, and the current one */
    uint64_t closed_bytes;       /* the same without the current one */
    uint64_t recyclable_bytes;   /* the other closed segments */
    uint64_t next_bytes;         /* the next segment, as far as it is preallocated */
    uint64_t segment_bytes;      /* the length of a full-grown segment on this disk */
    uint64_t move_reserve_bytes; /* what moving records out of the WAL needs */
    bool is_full;                /* as in struct zn_wal */
};

struct zn_wal_usage zn_wal_usage(const struct zn_wal *wal);
/* The length of a full-grown segment, if the WAL and the free space have so many bytes. */
uint64_t zn_wal_segment_bytes(uint64_t disk_bytes);
/* Measures the free space of the disk, and the files of the WAL with the unfinished segment. */
int zn_wal_measure(const struct zn_datadir *dir, uint64_t *free_bytes, uint64_t *wal_bytes,
                   struct zn_fault *fault);

/* ---- compaction ---- */

/* What a snapshot of one log at `index` would save, compared with its latest one. */
struct zn_wal_saving {
    uint64_t bytes; /* of the records between the two; within a file, by the share of entries */
    /* The files that it would no longer need. Of a segment that has records of other logs, only its
     * share counts. */
    uint64_t segments_n;
};
struct zn_wal_saving zn_wal_saving(const struct zn_wal *wal, const struct zn_history *history,
                                   uint64_t latest_index, uint64_t index);

/* A tally of who needs which segment: the beginning, then each history and each reader. */
void zn_wal_begin_tally(struct zn_wal *wal);
void zn_wal_tally_history(struct zn_wal *wal, const struct zn_history *history, bool runs);
void zn_wal_tally_reader(struct zn_wal *wal, uint64_t segment);

/* After a tally. Of the segments that nobody needs, as many stay for recycling as the WAL will fill
 * before the next snapshots, which have so many bytes. Returns the number of the oldest one that
 * stays. */
uint64_t zn_wal_compact(struct zn_wal *wal, uint64_t snapshots_bytes);
/* The recyclable segments that another such call would drop, since the disk has less room now. */
size_t zn_wal_count_surplus(const struct zn_wal *wal, uint64_t snapshots_bytes);
/* After that: the records before this segment keep much more from being deleted than they are
 * long, and should move out of the WAL. 0: none should. The disk can afford to waste at most
 * `garbage_bytes_max` in segments that have few needed records. */
uint64_t zn_wal_plan_move(const struct zn_wal *wal, uint64_t garbage_bytes_max);

/* A segment is corrupt or unreadable. It takes no more records, and it and all before it are
 * dropped as soon as no log needs them. */
void zn_wal_retire(struct zn_wal *wal, uint64_t number);

/* The first segment from this number on, as far as it is durable. False: there is none. */
bool zn_wal_segment_from(const struct zn_wal *wal, uint64_t number, struct zn_segment *found);

#endif
