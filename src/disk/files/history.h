/* SPDX-License-Identifier: MIT */
/*
 * The history of a log: where its records are, in the order in which they were written. This is an
 * index in memory, so that one log is read without the records of the others.
 *
 *     | moved-3 | moved-4 | wal-17 | wal-18 | wal-21 |     one run per file with records
 *     0         covered_n
 *
 * A record replaces the log from its first index on, and contains the term and the vote. So the
 * newest run that reaches back to the snapshot makes all earlier runs obsolete. The obsolete runs
 * are called covered, and are kept only for lagging followers. Runs are dropped only from the
 * front, because dropping a run in the middle would bring back the entries that it replaced.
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
    uint64_t number;            /* the number in the file's name */
    uint64_t first, end;        /* the lowest `first` and the highest `end` of the run's records */
    uint64_t bytes;             /* the sum of the records' charged_bytes */
    struct zn_extent *records;
    uint32_t records_n, records_max;
};

/* A zeroed struct is an empty history. */
struct zn_history {
    struct zn_run *runs;
    size_t n, max;
    size_t covered_n;
    struct zn_extent *spare; /* memory reserved for the records of the next run, or NULL */
};

struct zn_datafile zn_run_file(const struct zn_run *run);

/* Reserves the memory for one zn_history_add(). Returns false if memory is short. */
bool zn_history_reserve(struct zn_history *history);
/* Adds a record, which must be later than all records in the history. */
void zn_history_add(struct zn_history *history, enum zn_datafile_kind kind, uint64_t number,
                    const struct zn_record *record);
/* Appends copies of the runs from `begin` up to `end`. Returns false if memory is short. */
bool zn_history_copy(struct zn_history *to, const struct zn_history *from, size_t begin,
                     size_t end);
void zn_history_drop_oldest(struct zn_history *history, size_t n);
void zn_history_free(struct zn_history *history);

/* Returns the number of runs that are in files of moved records, or in WAL segments before
 * `segment`. */
size_t zn_history_count_before(const struct zn_history *history, uint64_t segment);
/* zn_run_bytes_up_to() returns the size of a run's records for the entries up to `index`.
 * zn_history_bytes_after() returns the size of a history's records for the entries after `index`.
 * Both are estimates, which assume that all entries of a run are equally long. */
uint64_t zn_run_bytes_up_to(const struct zn_run *run, uint64_t index);
uint64_t zn_history_bytes_after(const struct zn_history *history, uint64_t index);
/* Returns the number of runs that a snapshot at this index covers. */
size_t zn_history_count_covered(const struct zn_history *history, uint64_t snapshot_index);
/* Returns the lowest index that the runs from `position` on replace, or UINT64_MAX if there is
 * none. */
uint64_t zn_history_first_index(const struct zn_history *history, size_t position);

/* Checks that the runs continue from the snapshot without a gap. A gap is reported as
 * corruption. */
int zn_history_check(const struct zn_history *history, uint64_t snapshot_index,
                     struct zn_fault *fault);

/* Drops runs that are covered by the durable snapshot at this index. Keeps up to `kept_bytes` of
 * covered runs, but none of the first `damaged_n` runs. */
void zn_history_compact(struct zn_history *history, uint64_t snapshot_index, uint64_t kept_bytes,
                        size_t damaged_n);
/* Updates the history after the records before the segment `wal_first` were moved out of the WAL.
 * `moved` contains one run with the records that were live, or no run. The history takes over that
 * run. */
void zn_history_moved(struct zn_history *history, uint64_t wal_first, struct zn_history *moved,
                      uint64_t snapshot_index);

/* ---- reading ---- */

/* Verifies and visits the records of a run from position *at on, and advances *at past each record.
 * Stops when *is_done becomes true. `is_done` may be NULL. */
int zn_run_read(const struct zn_logdir *log, const struct zn_run *run,
                const struct zn_record_visitor *visitor, uint32_t *at, const bool *is_done,
                struct zn_fault *fault);

/* Recovers a log by replaying its live runs. The metadata determines which records count. On entry,
 * `history` contains the log's runs in the WAL. On return, it contains all live runs. Writes
 * nothing. */
int zn_history_recover(struct zn_history *history, const struct zn_logdir *log,
                       const struct zn_replay *replay, struct zn_fault *fault);

/* Where a read can resume. The records of the file before `position` do not affect the entries from
 * `index` on. */
struct zn_wal_cursor {
    enum zn_datafile_kind kind;
    uint64_t number; /* the number of the file; 0: the cursor is not set */
    uint32_t position;
    uint64_t index;
};

/* A read of the entries from the index `first` on, and its result. The read sets `entries`, and
 * sets before_term to the term of the entry at first - 1. */
struct zn_wal_entries {
    uint64_t first, before_term;
    uint64_t bytes_max; /* the read ends with the record that reaches this size; 0: no limit */
    struct zn_entries entries;
    /* A read that ends in the middle of a run sets this cursor for the next read. */
    struct zn_wal_cursor cursor;
};

/* Sets *position to the run that contains the newest version of the entry `index`. Sets *end to the
 * index after the run's last entry that is at most `last` and that no later run replaces. Returns
 * false if no run contains the entry. */
bool zn_history_find(const struct zn_history *history, uint64_t index, uint64_t last,
                     size_t *position, uint64_t *end);
/* Reads and verifies the entries of a run from read->first up to `end`, but at most
 * ZN_WAL_READ_ENTRIES_MAX. After an error, `read` contains no entries. */
int zn_run_read_entries(const struct zn_logdir *log, const struct zn_run *run, uint64_t end,
                        struct zn_wal_entries *read, struct zn_fault *fault);

#endif
