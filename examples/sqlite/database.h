/* SPDX-License-Identifier: MIT */
/*
 * The database of a replica, and its callbacks for the replicated log.
 *
 * The database has the id of the log and the index of the last entry. So the log applies none
 * twice, needs no snapshot of the database, and never serves the database of another log.
 */
#ifndef SQLITE_DATABASE_H
#define SQLITE_DATABASE_H

#include <sqlite3.h>

#include <zmqnet_raft.h>

struct database {
    char path[4096], copy_path[4096 + 8]; /* of the database, and of a copy on its way */
    sqlite3 *db, *held;                   /* for apply, and for save */
    char reply[256];
};

/* Their `arg` is the database. */
extern const struct zmqnet_raft_options database_callbacks;

/* `data_dir` must exist. NULL: it has failed, and says why on stderr. */
struct database *database_open(const char *data_dir);
void database_close(void *database);

#endif
