/* SPDX-License-Identifier: MIT */
/* This database in the simulator (docs/guides/testing.md), with ordinary and with hostile SQL. */
#include <string.h>

#include <zmqnet_test.h>

#include "database.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* In each, $ stands for a digit. */
static const char *const ordinary[] = {
    "CREATE TABLE t (id INTEGER PRIMARY KEY, word)",
    "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY AUTOINCREMENT, word)",
    "CREATE INDEX words ON t (word)",
    "DROP INDEX words",
    "INSERT INTO t VALUES ($, 'a')",
    "INSERT OR ROLLBACK INTO t VALUES ($, 'b')",
    "INSERT INTO t (word) VALUES ('c'), ('with; select')",
    "UPDATE t SET word = substr(word || 'x', -9) WHERE id > $",
    "DELETE FROM t WHERE id % 10 = $",
};

/* Without the sandbox, these make replicas differ, or stop them all. */
static const char *const hostile[] = {
    "INSERT INTO t (word) VALUES (random())",
    "INSERT INTO t (word) VALUES (datetime('now', 'localtime'))",
    "INSERT INTO t (word) VALUES (total_changes() || last_insert_rowid())",
    "DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY, word DEFAULT (random()))",
    "DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY, word DEFAULT CURRENT_TIMESTAMP)",
    "INSERT INTO t DEFAULT VALUES",
    "INSERT INTO t (word) SELECT file FROM pragma_database_list",
    "INSERT INTO t (word) SELECT count(*) FROM sqlite_stmt",
    "INSERT INTO t (word) SELECT syncs FROM LOG",
    "CREATE TEMP TABLE t (id INTEGER PRIMARY KEY, word)",
    "CREATE TABLE temp.Log (message)",
    "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET word = upper(word); END",
    "CREATE UNIQUE INDEX once ON log (last)",
    "DROP TABLE log",
    "INSERT INTO t VALUES (9223372036854775807, 'last'), (NULL, 'next')",
    "UPDATE t SET id = 9223372036854775807 WHERE id = $",
    "UPDATE sqlite_sequence SET seq = 9223372036854775807",
    "INSERT INTO t (word) VALUES (zeroblob(900000000))",
    "WITH RECURSIVE r(n) AS (VALUES (1) UNION ALL SELECT 3 - n FROM r) DELETE FROM t WHERE id IN r",
    "SELECT count(*) FROM t, t a, t b, t c, t d, t e, t f, t g, t h, t i, t j, t k, t l, t m",
    "INSERT INTO t (word) VALUES ('half'); COMMIT",
    "PRAGMA query_only = ON",
    "ATTACH ':memory:' AS other",
    "VACUUM",
};

static void *open_database(void) { return database_open(zmqnet_test_data_dir()); }

/* FNV-1a. */
static int hash_row(void *digest, int n, char **values, char **names)
{
    uint64_t *sum = digest;
    (void)names;
    for (int i = 0; i < n; i++)
        for (const char *at = values[i] ? values[i] : "NULL"; *at != '\0'; at++)
            *sum = (*sum ^ (unsigned char)*at) * 0x100000001b3;
    return 0;
}

/* Reads the whole table, which only a test can afford after each entry. */
static uint64_t digest(void *database)
{
    const struct database *d = database;
    uint64_t sum = 0xcbf29ce484222325;
    sqlite3_exec(d->db, "SELECT sql FROM sqlite_master; SELECT * FROM t ORDER BY id", hash_row,
                 &sum, NULL);
    return sum;
}

static size_t random_entry(char *body, size_t capacity)
{
    const char *sql = zmqnet_test_random(4) == 0 ? hostile[zmqnet_test_random(COUNT(hostile))]
                                                 : ordinary[zmqnet_test_random(COUNT(ordinary))];
    size_t n = (size_t)snprintf(body, capacity, "%s", sql);
    char *digit = strchr(body, '$');
    if (digit)
        *digit = (char)('0' + zmqnet_test_random(10));
    return n;
}

int main(int argc, char **argv)
{
    struct zmqnet_raft_options log = database_callbacks;
    log.digest = digest;
    const struct zmqnet_test test = {
        .open = open_database, .close = database_close, .log = &log, .entry = random_entry};
    return zmqnet_test_main(argc, argv, &test);
}
