/* SPDX-License-Identifier: MIT */
/* Runs SQL from anybody, so that it has the same result at every replica, and ends soon. */
#ifndef SQLITE_SANDBOX_H
#define SQLITE_SANDBOX_H

#include <sqlite3.h>
#include <stddef.h>

enum sandbox_verdict {
    SANDBOX_DONE,
    SANDBOX_REFUSED, /* at every replica, for the same reason */
    SANDBOX_FAILED,  /* here: for lack of memory, or by an error of the disk */
};

/* Once for a connection. Returns a code of SQLite. */
int sandbox_prepare(sqlite3 *db);
/* Within a transaction, which the caller has to roll back unless the verdict is SANDBOX_DONE. Then
 * `why` says why. */
enum sandbox_verdict sandbox_run(sqlite3 *db, const void *sql, size_t sql_bytes, char *why,
                                 size_t why_capacity);

#endif
