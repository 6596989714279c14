/* SPDX-License-Identifier: MIT */
/*
 * The write-ahead log: a sequence of segments, numbered without a gap. All logs of a data directory
 * share it, as in ra and in TiKV's raft-engine.
 *
 *     | recyclable | kept for lagging followers | live ... | current | next |
 *     0            recyclable_n                 covered_n  closed_n
 *
 * No log has a live record in the first two groups, and recovery does not read those groups.
 *
 * An append is one write into space that was preallocated: blocks that exist need no change of the
 * file system's metadata, and a full disk is noticed before the space is needed. Each startup
 * begins a new segment, because a write of the previous process to the previous segment may still
 * be in flight.
 *
 * Filling a new segment with zeros delays appends. So the zeros are written in short steps, in
 * proportion to the records that are appended to the current segment.
 *
 * A struct zn_wal belongs to the event loop. Functions that take no directory never block.
 */
#ifndef ZN_DISK_FILES_WAL_H
#define ZN_DISK_FILES_WAL_H

#include "disk/files/history.h"

struct zn_open_segment {
    struct zn_segment segment;
    int fd;         /* opened with O_DSYNC; -1: the segment accepts no records */
    bool is_direct; /* `fd` was opened with O_DIRECT */
    ino_t inode;    /* the inode that `fd` refers to */
};

struct zn_closed_segment {
    struct zn_segment segment;
    /* The following fields are computed by a tally, which is a pass over all logs that determines
     * which segments they still need (zn_wal_begin_tally()). */
    uint64_t needed_bytes; /* the size of the records that are in some log's history */
    /* The part of needed_bytes that belongs to running logs, which may still take a snapshot. */
    uint64_t running_bytes;
    bool is_live;   /* at least one needed record is not covered by a snapshot */
    bool is_needed; /* the segment contains needed records, or is being read */
};

struct zn_wal {
    uint64_t id;
    struct zn_closed_segment *closed; /* every closed segment contains records */
    size_t closed_n, closed_max;
    size_t recyclable_n, covered_n;
    /* The segment that receives new records. If its capacity is 0, the WAL is empty, and the first
     * segment will get the number after current.segment.number. */
    struct zn_open_segment current;
    struct zn_open_segment next; /* the preallocated segment; fd -1: there is none */
    uint64_t first_new;          /* the number of the first segment of this process */
    /* How much of the segment that is being preallocated has been filled with zeros. */
    uint64_t zeroed_bytes;
    uint64_t retired;    /* segments up to this number were retired by zn_wal_retire() */
    uint64_t free_bytes; /* the free space of the disk when it was last measured */
    /* The last attempt to preallocate a segment found no room for it. */
    bool is_full;
    /* The number of logs that share the WAL, as counted by zn_wal_tally_history(). With more than
     * one log, disk space is reserved for moving records out of the WAL. */
    size_t logs_n;
    uint64_t torn;        /* the segment whose torn batch recovery has dropped, or 0 */
    uint64_t last_offset; /* the offset of the last batch that recovery has read */

    /* The owner of the WAL sets the next two fields, to keep disk space free for snapshots. */
    uint64_t used_bytes_max;          /* limits the segments that are not recyclable; 0: no limit */
    uint64_t snapshots_reserve_bytes; /* with less free space, no segment is kept for recycling */
};

#define ZN_WAL_CLOSED ((struct zn_wal){.current.fd = -1, .next.fd = -1})

/* ---- startup and shutdown ---- */

/* The records in the WAL of each log that the manifest names. A zeroed struct is an empty index. */
struct zn_wal_index {
    struct zn_indexed_log {
        uint64_t storage_id, wal_first;
        struct zn_history history;
    } * logs; /* sorted by storage id */
    size_t n;
};

/* Returns the log with this storage id, or NULL if the manifest has no such log. */
struct zn_indexed_log *zn_wal_index_find(const struct zn_wal_index *index, uint64_t storage_id);
void zn_wal_index_free(struct zn_wal_index *index);

/* WAL recovery has two steps. zn_wal_scan() verifies the segments, replaces the contents of `wal`
 * and `index`, and writes nothing. zn_wal_settle() makes the records that were found durable. Until
 * then, the caller must neither rely on a record nor append one. */
int zn_wal_scan(struct zn_wal *wal, struct zn_wal_index *index, const struct zn_datadir *dir,
                struct zn_fault *fault);
int zn_wal_settle(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault);
/* Records in the manifest where the WAL ends, so that the next startup cannot mistake a corrupt
 * batch for a torn one. Call it at a clean shutdown. No append may follow. */
int zn_wal_finish(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault);
void zn_wal_close(struct zn_wal *wal);
/* Sets whether a child of fork() closes the descriptors that are open now, which is the default. */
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

/* Returns the length at which a batch accepts no further record. The limit is lower on a small
 * disk, because a batch can be written only if the disk has room for all of it. */
size_t zn_wal_batch_bytes_max(const struct zn_wal *wal);
/* Returns the limit on the total length of the entries in one record, which is also lower on a
 * small disk. */
size_t zn_wal_record_bytes_max(const struct zn_wal *wal);
/* Completes the batch, and describes its write in *write. Returns false if the batch must wait for
 * another segment. */
bool zn_wal_place(struct zn_wal *wal, struct zn_batch *batch, struct zn_wal_write *write);
/* Call this after a successful write. It works like zn_batch_written(), but the visitor must not
 * fail. After a failed write, place and write the same batch again instead. */
void zn_wal_written(struct zn_wal *wal, struct zn_batch *batch,
                    const struct zn_record_visitor *visitor);
/* Returns a checkpoint for the manifest that describes what is durable now. */
struct zn_checkpoint zn_wal_checkpoint(const struct zn_wal *wal);

/* ---- preallocation ---- */

/* One step in the preallocation of the next segment. */
struct zn_preallocation {
    struct zn_open_segment made; /* The new segment. Its fd is -1 until the last step. */
    /* The range to fill with zeros. In the last step, `to` is the segment's capacity. */
    uint64_t from, to;
    uint64_t recycled; /* the number of an obsolete segment that can be reused, or 0 */
    struct zn_checkpoint checkpoint;
    size_t zeros_bytes;     /* the length of one write of zeros */
    uint64_t reserve_bytes; /* this much of the disk must stay free */
    bool exceeds_limit;     /* the segment would take the WAL beyond `used_bytes_max` */
    uint64_t free_bytes;    /* result: the free space of the disk after the step */
    bool is_at_reserve;     /* result: the step was refused, because it would take the reserve */
};

/* Returns whether another preallocation step is due, given that a batch of `batch_bytes` is waiting
 * or was placed. If so, call zn_wal_preallocate(), and on success zn_wal_preallocated(), before
 * calling this function again. */
bool zn_wal_plan_segment(struct zn_wal *wal, size_t batch_bytes, struct zn_preallocation *plan);
int zn_wal_preallocate(struct zn_datadir *dir, struct zn_preallocation *plan,
                       struct zn_fault *fault);
void zn_wal_preallocated(struct zn_wal *wal, const struct zn_preallocation *plan);

/* ---- the space that the WAL takes ---- */

struct zn_wal_usage {
    uint64_t used_bytes;       /* the closed segments that are needed, and the current one */
    uint64_t closed_bytes;     /* the closed segments that are needed */
    uint64_t recyclable_bytes; /* the closed segments that are not needed */
    uint64_t next_bytes;       /* the next segment, as far as it is preallocated */
    uint64_t segment_bytes;    /* the length of a full-grown segment on this disk */
    /* The disk space that is reserved for moving records out of the WAL (move.h). */
    uint64_t move_reserve_bytes;
    bool is_full; /* as in struct zn_wal */
};

struct zn_wal_usage zn_wal_usage(const struct zn_wal *wal);
/* Returns the full length of a segment. `disk_bytes` is the size of the WAL plus the free space. */
uint64_t zn_wal_segment_bytes(uint64_t disk_bytes);
/* Measures the free space of the disk, and the size of the WAL's files, including the unfinished
 * segment. */
int zn_wal_measure(const struct zn_datadir *dir, uint64_t *free_bytes, uint64_t *wal_bytes,
                   struct zn_fault *fault);

/* ---- compaction ---- */

/* What a snapshot of one log at `index` would save, compared with the log's latest snapshot. */
struct zn_wal_saving {
    /* The size of the records between the two snapshots. Within a file, it is estimated from the
     * share of entries. */
    uint64_t bytes;
    /* The number of files that the log would no longer need. A segment that is shared with other
     * logs counts only by this log's share. */
    uint64_t segments_n;
};
struct zn_wal_saving zn_wal_saving(const struct zn_wal *wal, const struct zn_history *history,
                                   uint64_t latest_index, uint64_t index);

/* A tally determines which segments are still needed. zn_wal_begin_tally() marks all closed
 * segments as unneeded. Then call zn_wal_tally_history() for each log, where `runs` says whether
 * the log is running, and zn_wal_tally_reader() for each segment that a job is reading. */
void zn_wal_begin_tally(struct zn_wal *wal);
void zn_wal_tally_history(struct zn_wal *wal, const struct zn_history *history, bool runs);
void zn_wal_tally_reader(struct zn_wal *wal, uint64_t segment);

/* Drops the segments that no log needs, according to the last tally (zn_wal_begin_tally()). Keeps
 * as many of them for recycling as the WAL will fill before the next snapshots, whose total size is
 * `snapshots_bytes`. Returns the number of the oldest segment that is kept. */
uint64_t zn_wal_compact(struct zn_wal *wal, uint64_t snapshots_bytes);
/* Returns how many recyclable segments another zn_wal_compact() would drop, because the disk now
 * has less room. */
size_t zn_wal_count_surplus(const struct zn_wal *wal, uint64_t snapshots_bytes);
/* Returns the segment before which records should be moved out of the WAL, or 0 if no move is
 * needed. Records should move if they keep much more space in use than their own size. At most
 * `garbage_bytes_max` may be wasted in segments with few needed records. Call this after
 * zn_wal_compact(). */
uint64_t zn_wal_plan_move(const struct zn_wal *wal, uint64_t garbage_bytes_max);

/* Retires a corrupt or unreadable segment. The segment accepts no more records. It and all earlier
 * segments are dropped as soon as no log needs them. */
void zn_wal_retire(struct zn_wal *wal, uint64_t number);

/* Sets *found to the durable part of the first segment whose number is at least `number`. Returns
 * false if there is no such segment. */
bool zn_wal_segment_from(const struct zn_wal *wal, uint64_t number, struct zn_segment *found);

#endif
