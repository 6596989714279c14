/* SPDX-License-Identifier: MIT */
/*
 * The history of a log: where its records are, in the order in which they were written. This is an
 * index in memory, so that one log is read without the records of the others.
 *
 *     | moved-3 | moved-4 | wal-17 | wal-18 | wal-21 |     a run for each file that has any
 *     0         covered_n
 *
 * A record replaces the log from its first index on, and has term and vote. So the newest run that
 * reaches back to the snapshot makes all before it obsolete; these are covered, and only kept for
 * lagging followers. Runs go from the front alone: without a run in between, entries that it has
 * replaced would be back.
 *
 * Only the functions that take a struct zn_logdir block.
 */
#ifndef ZN_DISK_FILES_HISTORY_H
#define ZN_DISK_FILES_HISTORY_H

#include "disk/files/logdir.h"
#include "disk/files/segment.h"

/* The records of one log in one file. */
struct zn_run {
    enum zn_datafile_kind kind; /* MOVED or SEGMENT */
    uint64_t number;            /* of the file */
    uint64_t first, end;        /* the lowest and the highest of its records' */
    uint64_t bytes;             /* charged */
    struct zn_extent *records;
    uint32_t records_n, records_max;
};

/* All zero is empty. */
struct zn_history {
    struct zn_run *runs;
    size_t n, max;
    size_t covered_n;
    struct zn_extent *spare; /* the memory of the next run's records; or NULL */
};

struct zn_datafile zn_run_file(const struct zn_run *run);

/* Memory for one zn_history_add(). */
bool zn_history_reserve(struct zn_history *history);
/* A later record than all others. */
void zn_history_add(struct zn_history *history, enum zn_datafile_kind kind, uint64_t number,
                    const struct zn_record *record);
/* Appends copies of the runs from `begin` up to `end`. Returns false if memory is short. */
bool zn_history_copy(struct zn_history *to, const struct zn_history *from, size_t begin,
                     size_t end);
void zn_history_drop_oldest(struct zn_history *history, size_t n);
void zn_history_free(struct zn_history *history);

/* The runs of moved records, and those in the WAL before this segment. */
size_t zn_history_count_before(const struct zn_history *history, uint64_t segment);
/* The records of the entries up to this index, and of those behind it. Both are estimates, which
 * assume that all entries of a run are equally long. */
uint64_t zn_run_bytes_up_to(const struct zn_run *run, uint64_t index);
uint64_t zn_history_bytes_after(const struct zn_history *history, uint64_t index);
/* The runs that a snapshot with this index covers. */
size_t zn_history_count_covered(const struct zn_history *history, uint64_t snapshot_index);
/* The lowest index that the runs from this position on replace; UINT64_MAX: there is none. */
uint64_t zn_history_first_index(const struct zn_history *history, size_t position);

/* Whether the runs lead on from the snapshot without a gap. Otherwise one of them is corrupt. */
int zn_history_check(const struct zn_history *history, uint64_t snapshot_index,
                     struct zn_fault *fault);

/* The snapshot with this index is durable. Of the runs that it covers, up to kept_bytes stay; but
 * none of the first `bad_n`. */
void zn_history_compact(struct zn_history *history, uint64_t snapshot_index, uint64_t kept_bytes,
                        size_t damaged_n);
/* The records before this segment have left the WAL. `moved` has those that were live, in one run
 * that it gives up, or has none. */
void zn_history_moved(struct zn_history *history, uint64_t wal_first, struct zn_history *moved,
                      uint64_t snapshot_index);

/* ---- reading ---- */

/* Verifies the records of a run from the position *at on, and moves that past each one. Stops when
 * *is_done, unless that is NULL. */
int zn_run_read(const struct zn_logdir *log, const struct zn_run *run,
                const struct zn_record_visitor *visitor, uint32_t *at, const bool *is_done,
                struct zn_fault *fault);

/* Recovery of a log, whose metadata says which records count. `history` comes with the runs of the
 * WAL; afterwards it has all live runs, and these are replayed. Writes nothing. */
int zn_history_recover(struct zn_history *history, const struct zn_logdir *log,
                       const struct zn_replay *replay, struct zn_fault *fault);

/* No record of the file before this position matters for the entries from this index on. */
struct zn_wal_cursor {
    enum zn_datafile_kind kind;
    uint64_t number; /* 0: nothing is known */
    uint32_t position;
    uint64_t index;
};

/* Entries from the index `first` on. */
struct zn_wal_entries {
    uint64_t first, before_term;
    uint64_t bytes_max; /* the read ends with the record that reaches this size; 0: no limit */
    struct zn_entries entries;
    struct zn_wal_cursor cursor; /* which a read that ends amid its run leaves for the next */
};

/* The position of the run with the newest version of the entry `index`. *end is behind its entries
 * up to `last` that no later run replaces. False: there is none. */
bool zn_history_find(const struct zn_history *history, uint64_t index, uint64_t last,
                     size_t *position, uint64_t *end);
/* Reads and verifies the entries of a run from read->first up to `end`, ZN_WAL_READ_ENTRIES_MAX at
 * most; none after an error. */
int zn_run_read_entries(const struct zn_logdir *log, const struct zn_run *run, uint64_t end,
                        struct zn_wal_entries *read, struct zn_fault *fault);

#endif
