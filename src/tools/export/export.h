/* SPDX-License-Identifier: MIT */
/*
 * Converts the records of a backup to JSON Lines or to SQLite, without the program's code
 * (docs/guides/sql.md). Only the command contains this layer. It holds one record at a time.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   query.c      runs a read-only query on a temporary database, and prints the result
 *   uses.c       finds where a query would compare long numbers as text
 *   sums.c       sum() and decimal_sum(), which add in decimal
 *   database.c   creates and fills the tables of SQLite
 *   jsonl.c      writes JSON Lines
 *   tables.c     which tables and columns a service gets, and their names
 *   cells.c      the value that SQLite stores for a stored value
 *   numbers.c    numbers as text, and which of them are too long for SQLite
 *   values.c     the stored types, and what stored JSON means under its type
 *   layout.c     the records of a service in Python or Node.js. No other file knows their format
 *   times.c      times and durations
 *   span.c       reads JSON in place
 *   export.c     failures, warnings, progress and memory
 *   backup.c     opens the records of a backup file
 *
 * The first four files need SQLite. Without SQLite, tools/cli/sqlite_absent.c replaces them.
 */
#ifndef ZN_TOOLS_EXPORT_EXPORT_H
#define ZN_TOOLS_EXPORT_EXPORT_H

#include "records/scan.h"
#include "tools/export/span.h"
#include "tools/text/problem.h"

/* The caller sets the first four fields, and zeroes all others. */
struct zn_export {
    struct zn_scan *records;
    const char *name;      /* of the source, for messages */
    const char *directory; /* for temporary files, which are unlinked as soon as they are created */
    /* Called after each ZN_EXPORT_PROGRESS_BYTES of records. May be NULL. */
    void (*on_progress)(const char *activity, uint64_t records_n, unsigned percent);

    /* The first failure. Loops end after a failure, so most functions need not return it. */
    bool has_failed;
    struct zn_problem problem;
    struct zn_text warnings; /* one on each line */
    unsigned warnings_n;
    /* What was exported. Each record of a service in C counts as a row. */
    struct zn_export_counts {
        uint64_t rows_n, fields_n, work_n, outcomes_n;
    } counts;

    struct zn_export_pass {
        const char *activity;
        uint64_t records_n, bytes, all_bytes;
    } pass;
    struct zn_export_block *blocks;
};

#define ZN_EXPORT_PROGRESS_BYTES (16u << 20)

/* Writes the text, and frees it. Returns false if nothing more should be written. */
typedef bool zn_export_write_fn(struct zn_text *text);

/* ---- for the command. Each function may be called once, and sets `has_failed` if it fails ---- */

void zn_export_jsonl(struct zn_export *x, zn_export_write_fn *write);

/* Fails if the command was built without SQLite. */
void zn_export_require_sqlite(struct zn_export *x);
/* Whether the SQLite database at the absolute `path` is an export, to which nobody has added a
 * table. Changes and creates no file. */
[[nodiscard]] bool zn_export_is_own_database(const char *path);
/* Fills the empty file at the absolute `path`, but does not sync it. Messages call it `shown`. */
void zn_export_sqlite(struct zn_export *x, const char *path, const char *shown);

struct zn_query {
    const char *sql;
    const struct zn_span *values; /* of its parameters: JSON, or else plain text */
    int values_n;
    bool json;
    zn_export_write_fn *write;
};

/* Returns the number of rows in the result. */
uint64_t zn_export_query(struct zn_export *x, const struct zn_query *query);

void zn_export_free(struct zn_export *x);

/* ---- for the files of this layer ---- */

/* Takes the arguments of zn_problem_set(). Only the first failure is kept. Returns false. */
bool zn_export_fail(struct zn_export *x, enum zn_problem_kind kind, const char *hint,
                    const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Fails if the text has run out of memory. Returns whether the export can continue. */
bool zn_export_check(struct zn_export *x, const struct zn_text *text);
void zn_export_warn(struct zn_export *x, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns a zeroed array that lives until zn_export_free(). Fails and returns NULL if memory is
 * short. */
void *zn_export_alloc(struct zn_export *x, size_t n, size_t item_bytes);
/* Like zn_export_alloc(), but copies the bytes, and appends a NUL. */
char *zn_export_copy(struct zn_export *x, const void *bytes, size_t n);

/* Starts counting the progress of a pass over the records whose keys start with one of these bytes,
 * or over all records if `first_bytes` is NULL. */
void zn_export_begin_pass(struct zn_export *x, const char *activity, const char *first_bytes);
/* Like zn_scan_seek() and zn_scan_next(). zn_export_next() returns false at the end, and after any
 * failure of the export. */
void zn_export_seek(struct zn_export *x, uint8_t first, uint8_t last);
bool zn_export_next(struct zn_export *x, struct zmqnet_record *record);

#endif
