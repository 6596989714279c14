/* SPDX-License-Identifier: MIT */
#include "database.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS 5000

/* ---- SQL ---- */

/* Other replicas may succeed with the same entry, so this one has to exit. The next start tries
 * again. */
static void die(const struct database *d, const char *what)
{
    fprintf(stderr, "%s: %s\n", what, sqlite3_errmsg(d->db));
    exit(1);
}

static void run(const struct database *d, const char *sql)
{
    if (sqlite3_exec(d->db, sql, NULL, NULL, NULL) != SQLITE_OK)
        die(d, sql);
}

/* The result would not be the same at every replica. */
static void refuse(sqlite3_context *call, int n, sqlite3_value **values)
{
    (void)n;
    (void)values;
    sqlite3_result_error(call, "no random numbers, no time, no history: write the value", -1);
}

/* Changes of tables, except that of the log. */
static int allow(void *arg, int action, const char *a, const char *b, const char *c, const char *d)
{
    bool of_log = (a && strcmp(a, "log") == 0) || (b && strcmp(b, "log") == 0);
    (void)arg;
    (void)c;
    (void)d;
    if (of_log || action == SQLITE_TRANSACTION || action == SQLITE_SAVEPOINT ||
        action == SQLITE_PRAGMA || action == SQLITE_ATTACH || action == SQLITE_DETACH)
        return SQLITE_DENY;
    return SQLITE_OK;
}

struct database *database_open(const char *data_dir)
{
    static const char *const refused[] = {"random",        "randomblob",        "date",
                                          "time",          "datetime",          "julianday",
                                          "unixepoch",     "strftime",          "current_date",
                                          "current_time",  "current_timestamp", "changes",
                                          "total_changes", "last_insert_rowid"};
    struct database *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    snprintf(d->path, sizeof d->path, "%s/state.db", data_dir);
    snprintf(d->copy_path, sizeof d->copy_path, "%s.copy", d->path);
    if (sqlite3_open(d->path, &d->db) != SQLITE_OK)
        die(d, d->path);
    sqlite3_busy_timeout(d->db, TIMEOUT_MS);
    run(d, "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;" /* sync() does the rest */
           "CREATE TABLE IF NOT EXISTS log (last INTEGER, syncs INTEGER);"
           "INSERT INTO log SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM log)");
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        sqlite3_create_function(d->db, refused[i], -1, SQLITE_UTF8, NULL, refuse, NULL, NULL);
    return d;
}

void database_close(void *database)
{
    struct database *d = database;
    sqlite3_close(d->held);
    sqlite3_close(d->db);
    free(d);
}

/* ---- the callbacks of the log ---- */

/* The whole line, or nothing; and the number of the entry in the same transaction. 1: refused. */
int database_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                   void *database)
{
    struct database *d = database;
    static char why[256];
    char *sql = sqlite3_mprintf("%.*s", (int)entry->body_bytes, entry->body ? entry->body : "");
    char *note = sqlite3_mprintf("UPDATE log SET last = %lld", (long long)entry->index);
    if (!sql || !note)
        die(d, "apply");
    run(d, "BEGIN IMMEDIATE");
    sqlite3_set_authorizer(d->db, allow, NULL);
    int rc = sqlite3_exec(d->db, sql, NULL, NULL, NULL);
    sqlite3_set_authorizer(d->db, NULL, NULL);
    if (rc != SQLITE_OK) {
        if (rc != SQLITE_ERROR && rc != SQLITE_CONSTRAINT && rc != SQLITE_MISMATCH &&
            rc != SQLITE_AUTH && rc != SQLITE_TOOBIG)
            die(d, sql);
        *reply_bytes = (size_t)snprintf(why, sizeof why, "%.200s", sqlite3_errmsg(d->db));
        *reply = why;
        if (!sqlite3_get_autocommit(d->db)) /* INSERT OR ROLLBACK has ended the transaction */
            run(d, "ROLLBACK");
        run(d, "BEGIN IMMEDIATE");
    }
    run(d, note);
    run(d, "COMMIT");
    sqlite3_free(sql);
    sqlite3_free(note);
    return rc == SQLITE_OK ? 0 : 1;
}

static int take_number(void *index, int n, char **values, char **names)
{
    (void)n;
    (void)names;
    *(uint64_t *)index = strtoull(values[0], NULL, 10);
    return 0;
}

/* A commit with synchronous = FULL makes all earlier ones durable. */
int database_sync(struct zmqnet_position *position, void *database)
{
    struct database *d = database;
    run(d,
        "PRAGMA synchronous = FULL; UPDATE log SET syncs = syncs + 1; PRAGMA synchronous = NORMAL");
    int rc = sqlite3_exec(d->db, "SELECT last FROM log", take_number, &position->index, NULL);
    return rc == SQLITE_OK ? 0 : -1;
}

/* Copies a database in one transaction of both. */
static int copy_database(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *backup = sqlite3_backup_init(to, "main", from, "main");
    if (!backup || sqlite3_backup_step(backup, -1) != SQLITE_DONE)
        return -1;
    return sqlite3_backup_finish(backup) == SQLITE_OK ? 0 : -1;
}

static int copy_file(FILE *from, FILE *to)
{
    char bytes[1 << 16];
    for (size_t n; (n = fread(bytes, 1, sizeof bytes, from)) > 0;)
        if (fwrite(bytes, 1, n, to) != n)
            return -1;
    return ferror(from) ? -1 : 0;
}

/* Pins the current state with a read transaction on a second connection. A snapshot is only needed
 * for a follower that lags far behind or has lost its data directory. */
int database_save_begin(void *database)
{
    struct database *d = database;
    sqlite3_close(d->held);
    if (sqlite3_open(d->path, &d->held) != SQLITE_OK ||
        sqlite3_exec(d->held, "BEGIN; SELECT * FROM log", NULL, NULL, NULL) != SQLITE_OK)
        return -1;
    return 0;
}

int database_save(FILE *to, void *database)
{
    struct database *d = database;
    sqlite3 *copy = NULL;
    remove(d->copy_path);
    int rc = sqlite3_open(d->copy_path, &copy) == SQLITE_OK ? copy_database(copy, d->held) : -1;
    sqlite3_close(copy);
    sqlite3_close(d->held);
    d->held = NULL;
    FILE *file = rc == 0 ? fopen(d->copy_path, "r") : NULL;
    rc = file ? copy_file(file, to) : -1;
    if (file)
        fclose(file);
    remove(d->copy_path);
    return rc;
}

int database_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *database)
{
    (void)snapshot;
    struct database *d = database;
    sqlite3 *copy = NULL;
    FILE *file = fopen(d->copy_path, "w");
    int rc = file ? copy_file(from, file) : -1;
    if (file && fclose(file) != 0)
        rc = -1;
    if (rc == 0)
        rc = sqlite3_open(d->copy_path, &copy) == SQLITE_OK ? copy_database(d->db, copy) : -1;
    sqlite3_close(copy);
    remove(d->copy_path);
    return rc;
}
