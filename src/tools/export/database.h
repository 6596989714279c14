/* SPDX-License-Identifier: MIT */
/* A SQLite database with the records of a backup. Its functions do nothing after a failure. */
#ifndef ZN_TOOLS_EXPORT_DATABASE_H
#define ZN_TOOLS_EXPORT_DATABASE_H

#include <sqlite3.h>

#include "tools/export/tables.h"

/* The declared type of a column of long numbers, which gives it TEXT affinity, and its collation.
 * Only the temporary database of a query has such columns, because other programs lack the
 * collation, and could not even VACUUM the file. In a file, only the long numbers are text. */
#define ZN_LONG_TYPE "NUMBER TEXT"
#define ZN_LONG_COLLATION "zmqnet_number"

struct zn_database {
    struct zn_export *x;
    sqlite3 *sqlite;
    const char *shown; /* its name in messages, or NULL if it is temporary */
    bool has_schema;   /* false for a service in C */
    struct zn_tables tables;
    sqlite3_stmt *insert;            /* for the rows of `inserted` */
    const struct zn_table *inserted; /* NULL before the first row */
    sqlite3_stmt *insert_field;
};

/* Opens an empty file, and creates the tables. If `path` is NULL, SQLite creates a file that has no
 * name. Call zn_database_close() even after a failure. */
void zn_database_open(struct zn_database *db, struct zn_export *x, const char *path,
                      const char *shown);
void zn_database_fill(struct zn_database *db);
void zn_database_close(struct zn_database *db);

/* Fails the export unless SQLite's result code reports success. Returns whether to continue. */
bool zn_database_check(struct zn_database *db, int rc);
/* Sets a parameter of the statement, counted from 1, and returns SQLite's code. Bytes that are not
 * in the cell's buffer must stay valid until the statement has run. */
int zn_database_bind(sqlite3_stmt *statement, int parameter, const struct zn_cell *cell);

#endif
