/* SPDX-License-Identifier: MIT */
/* Random schedules for the replicas of this database: docs/testing.md. */
#include <string.h>

#include <zmqnet_test.h>

#include "database.h"

static void *open_database(void) { return database_open(zmqnet_test_folder()); }

/* The changes say little about the state, so that the test replies with all of it. */
static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    static char rows[1 << 16];
    const struct database *d = arg;
    sqlite3_stmt *select = NULL;
    int code = database_apply(entry, reply, reply_bytes, arg);
    if (sqlite3_prepare_v2(d->db, "SELECT group_concat(id || '=' || word) FROM t", -1, &select,
                           NULL) == SQLITE_OK &&
        sqlite3_step(select) == SQLITE_ROW && sqlite3_column_text(select, 0)) {
        *reply_bytes = (size_t)snprintf(rows, sizeof rows, "%s", sqlite3_column_text(select, 0));
        *reply = rows;
    }
    sqlite3_finalize(select);
    return code;
}

static size_t random_entry(char *body, size_t capacity)
{
    unsigned id = zmqnet_test_random(8);
    switch (zmqnet_test_random(6)) {
    case 0:
        return (size_t)snprintf(body, capacity, "CREATE TABLE t (id INTEGER PRIMARY KEY, word)");
    case 1: return (size_t)snprintf(body, capacity, "DELETE FROM t WHERE id = %u", id);
    case 2:
        return (size_t)snprintf(body, capacity, "UPDATE t SET word = word || 'x' WHERE id > %u",
                                id);
    case 3: return (size_t)snprintf(body, capacity, "INSERT INTO t VALUES (%u, random())", id);
    default: return (size_t)snprintf(body, capacity, "INSERT INTO t VALUES (%u, 'a')", id);
    }
}

int main(int argc, char **argv)
{
    static const struct zmqnet_test test = {.log = {.apply = apply,
                                                    .sync = database_sync,
                                                    .save_begin = database_save_begin,
                                                    .save = database_save,
                                                    .load = database_load},
                                            .open = open_database,
                                            .close = database_close,
                                            .entry = random_entry};
    return zmqnet_test_main(argc, argv, &test);
}
