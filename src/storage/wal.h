/* SPDX-License-Identifier: MIT */
/*
 * The write-ahead log: a sequence of segments, numbered without a gap.
 *
 *     | recyclable | kept for lagging followers | live ... | current | next |
 *     0            recyclable_n                 covered_n  closed_n
 *
 * The snapshot covers the first two groups, and recovery reads only the others.
 *
 * An append is one write into space that was preallocated: blocks that exist need no change of the
 * file system's metadata, and a full disk shows before the space is needed. Each start begins
 * another segment, since a write of the last process may still be in flight to the one before.
 *
 * Appends wait behind the zeros that fill a new segment. So these are paced: they are written in
 * short steps, in proportion to the records that go into the segment before it.
 *
 * A struct zn_wal belongs to the event loop. Functions that take no directory never block.
 */
#ifndef ZN_STORAGE_WAL_H
#define ZN_STORAGE_WAL_H

#include "storage/datadir.h"
#include "storage/segment.h"

struct zn_open_segment {
    struct zn_segment segment;
    int fd;         /* with O_DSYNC; -1: the segment takes no records */
    bool is_direct; /* and with O_DIRECT */
    ino_t inode;    /* of `fd` */
};

struct zn_wal {
    uint64_t storage_id;
    struct zn_segment *closed; /* each has records */
    size_t closed_n, closed_max;
    size_t recyclable_n, covered_n;
    struct zn_open_segment current; /* capacity 0: the WAL is empty, and begins after its number */
    struct zn_open_segment next;    /* fd -1: there is none */
    uint64_t zeroed_bytes;          /* of the unfinished file that will be `next` */
    uint64_t retired;               /* the segments up to this number: zn_wal_retire() */
    uint64_t free_bytes;            /* of the disk, at the last preallocation or compaction */
    uint64_t torn;                  /* recovery has left out a torn record of this segment; or 0 */
};

#define ZN_WAL_CLOSED ((struct zn_wal){.current.fd = -1, .next.fd = -1})

/* ---- startup and shutdown ---- */

/* WAL recovery: verifies and replays the segments, replacing whatever `wal` had. Unless all of it
 * could be read and is sound, nothing is written. */
int zn_wal_recover(struct zn_wal *wal, struct zn_datadir *dir, const struct zn_replay *replay,
                   struct zn_fault *fault);
/* At a clean stop: notes in the manifest where the WAL ends, so that the next start takes no
 * corrupt record for a torn one. No append may follow. */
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

/* Completes the record, and says where it goes. False: it has to wait for another segment. */
bool zn_wal_place(struct zn_wal *wal, struct zn_record *record, struct zn_wal_write *write);
/* The write has succeeded. After a failure, place and write the same record again. */
void zn_wal_written(struct zn_wal *wal, const struct zn_record *record);
/* What is durable by now, for the manifest. */
struct zn_checkpoint zn_wal_checkpoint(const struct zn_wal *wal);

/* ---- preallocation ---- */

/* A step towards the next segment. */
struct zn_preallocation {
    struct zn_open_segment made; /* by the last step; until then its fd is -1 */
    uint64_t from, to;           /* offsets of the zeros; the last step reaches the capacity */
    uint64_t recycled; /* the number of an obsolete segment that can take its place; or 0 */
    struct zn_checkpoint checkpoint;
    size_t zeros_bytes;  /* in one write */
    uint64_t free_bytes; /* afterwards */
};

/* Whether another step is due, now that a record of this length waits or was placed. If so, the
 * other two functions follow before this one is called again; the third only after a success. */
bool zn_wal_plan_segment(struct zn_wal *wal, size_t record_bytes, struct zn_preallocation *plan);
int zn_wal_preallocate(struct zn_datadir *dir, struct zn_preallocation *plan,
                       struct zn_fault *fault);
void zn_wal_preallocated(struct zn_wal *wal, const struct zn_preallocation *plan);

/* ---- compaction ---- */

/* What a snapshot at `index` would save, compared with the latest one. */
struct zn_wal_saving {
    uint64_t bytes; /* of the records between the two; within a segment, by the share of entries */
    uint64_t segments_n, segments_bytes; /* that would become obsolete; the length of their files */
};
struct zn_wal_saving zn_wal_saving(const struct zn_wal *wal, uint64_t latest_index, uint64_t index);
/* The snapshot with this index is durable. Of the segments that it covers, up to kept_bytes stay
 * for lagging followers, and for recycling what the WAL will need before the next snapshot.
 * Returns the number of the oldest that stays. */
uint64_t zn_wal_compact(struct zn_wal *wal, uint64_t snapshot_index, uint64_t kept_bytes);
/* The recyclable segments that another such call would drop, since the disk has less room now. */
size_t zn_wal_count_surplus(const struct zn_wal *wal, uint64_t kept_bytes);

/* A segment is corrupt or unreadable. It takes no more records, and it and all before it are
 * dropped as soon as a snapshot covers them. */
void zn_wal_retire(struct zn_wal *wal, uint64_t number);
/* The index that a snapshot needs for that. UINT64_MAX: first another record has to be written. */
uint64_t zn_wal_index_to_retire(const struct zn_wal *wal);

/* ---- reading ---- */

/* The first segment from this number on, as far as it is durable. False: there is none. */
bool zn_wal_segment_from(const struct zn_wal *wal, uint64_t number, struct zn_segment *found);
/* The segment with the newest version of the entry `index`. found->end is clamped to the entries up
 * to `last` that no later segment replaces. False: there is none. */
bool zn_wal_find(const struct zn_wal *wal, uint64_t index, uint64_t last, struct zn_segment *found);

/* No record of the segment before this offset matters for the entries from this index on. */
struct zn_wal_cursor {
    uint64_t segment; /* 0: nothing is known */
    uint64_t offset, index;
};

/* Entries from the index `first` on. */
struct zn_wal_entries {
    uint64_t first, before_term;
    struct zn_entries entries;
    struct zn_wal_cursor cursor; /* which a read that ends amid its segment leaves for the next */
};

/* Reads and verifies the entries of a segment from read->first on, ZN_WAL_READ_ENTRIES_MAX at most;
 * none after an error. */
int zn_wal_read(const struct zn_datadir *dir, const struct zn_segment *segment,
                struct zn_wal_entries *read, struct zn_fault *fault);

#endif
