/* SPDX-License-Identifier: MIT */
/*
 * The database of a replica, and its callbacks for the replicated log, whose `arg` is the database.
 *
 * The database has the number of the last entry, so the log applies none twice, and needs no
 * snapshot of the database.
 */
#ifndef SQLITE_DATABASE_H
#define SQLITE_DATABASE_H

#include <sqlite3.h>
#include <stdio.h>

#include <zmqnet_raft.h>

struct database {
    char path[4096], copy_path[4096 + 8]; /* of the database, and of a copy on its way */
    sqlite3 *db, *held;                   /* for apply, and for save */
};

/* `data_dir` must exist. Returns NULL if out of memory, and exits on any other failure. */
struct database *database_open(const char *data_dir);
void database_close(void *database);

int database_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                   void *database);
int database_sync(struct zmqnet_position *position, void *database);
int database_save_begin(void *database);
int database_save(FILE *to, void *database);
int database_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *database);

#endif
