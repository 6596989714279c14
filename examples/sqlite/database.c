/* SPDX-License-Identifier: MIT */
#include "database.h"

#include <stdlib.h>
#include <string.h>

#include "sandbox.h"

#define BUSY_TIMEOUT_MS 5000

static bool run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK;
}

struct database *database_open(const char *data_dir)
{
    struct database *d = calloc(1, sizeof *d);
    if (!d) {
        perror(data_dir);
        return NULL;
    }
    snprintf(d->path, sizeof d->path, "%s/state.db", data_dir);
    snprintf(d->copy_path, sizeof d->copy_path, "%s.copy", d->path);
    if (sqlite3_open(d->path, &d->db) == SQLITE_OK &&
        sqlite3_busy_timeout(d->db, BUSY_TIMEOUT_MS) == SQLITE_OK &&
        run(d->db,
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;" /* see sync_state() */
            "CREATE TABLE IF NOT EXISTS log (last INTEGER, syncs INTEGER, log_id INTEGER);"
            "INSERT INTO log (last, syncs) SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM log)") &&
        sandbox_prepare(d->db) == SQLITE_OK)
        return d;
    fprintf(stderr, "%s: %s\n", d->path, sqlite3_errmsg(d->db));
    database_close(d);
    return NULL;
}

void database_close(void *database)
{
    struct database *d = database;
    sqlite3_close(d->held);
    sqlite3_close(d->db);
    free(d);
}

/* ---- entries ---- */

/* Begins a transaction that has the entry's position. That also loads the schema, whose steps must
 * not count for the entry: only some replicas have to take them. */
static bool begin(struct database *d, const struct zmqnet_entry *entry)
{
    char sql[128];
    snprintf(sql, sizeof sql, "BEGIN IMMEDIATE; UPDATE log SET last = %lld, log_id = %lld",
             (long long)entry->index, (long long)entry->log_id);
    return run(d->db, sql);
}

/* Some failures have ended the transaction already. */
static bool roll_back(struct database *d)
{
    return sqlite3_get_autocommit(d->db) || run(d->db, "ROLLBACK");
}

/* Returns the code of the entry. Unless that is 0, d->reply says why. */
static int run_entry(struct database *d, const struct zmqnet_entry *entry)
{
    if (begin(d, entry)) {
        enum sandbox_verdict verdict =
            sandbox_run(d->db, entry->body, entry->body_bytes, d->reply, sizeof d->reply);
        if (verdict == SANDBOX_FAILED)
            return ZMQNET_CANNOT_APPLY;
        if (verdict == SANDBOX_DONE && run(d->db, "COMMIT"))
            return 0;
        if (verdict == SANDBOX_REFUSED && roll_back(d) && begin(d, entry) && run(d->db, "COMMIT"))
            return 1;
    }
    snprintf(d->reply, sizeof d->reply, "%s", sqlite3_errmsg(d->db));
    return ZMQNET_CANNOT_APPLY;
}

/* All statements of the entry, or none. */
static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *database)
{
    struct database *d = database;
    int code = run_entry(d, entry);
    if (code == ZMQNET_CANNOT_APPLY)
        roll_back(d); /* if this fails, too, closing the connection does it */
    *reply = d->reply;
    *reply_bytes = code == 0 ? 0 : strlen(d->reply);
    return code;
}

/* A commit with synchronous = FULL makes all earlier ones durable. */
static int sync_state(struct zmqnet_position *position, void *database)
{
    struct database *d = database;
    sqlite3_stmt *select = NULL;
    bool is_durable = run(d->db, "PRAGMA synchronous = FULL; UPDATE log SET syncs = syncs + 1");
    bool has_row =
        run(d->db, "PRAGMA synchronous = NORMAL") &&
        sqlite3_prepare_v2(d->db, "SELECT log_id, last FROM log", -1, &select, NULL) == SQLITE_OK &&
        sqlite3_step(select) == SQLITE_ROW;
    if (has_row) {
        position->log_id = (uint64_t)sqlite3_column_int64(select, 0);
        position->index = (uint64_t)sqlite3_column_int64(select, 1);
    }
    sqlite3_finalize(select);
    return is_durable && has_row ? 0 : -1;
}

/* ---- snapshots: only for a follower that lags far behind, or has lost its data directory ---- */

/* In one transaction of both. */
static bool copy_database(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *backup = sqlite3_backup_init(to, "main", from, "main");
    bool is_done = backup && sqlite3_backup_step(backup, -1) == SQLITE_DONE;
    return sqlite3_backup_finish(backup) == SQLITE_OK && is_done;
}

static bool copy_file(FILE *to, FILE *from)
{
    char bytes[1 << 16];
    for (size_t n; (n = fread(bytes, 1, sizeof bytes, from)) > 0;)
        if (fwrite(bytes, 1, n, to) != n)
            return false;
    return !ferror(from);
}

/* With the journals that a crash may have left, which SQLite would apply to the next copy. */
static void remove_copy(const struct database *d)
{
    static const char *const suffixes[] = {"-wal", "-shm", "-journal", ""};
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        char path[sizeof d->copy_path + 16];
        snprintf(path, sizeof path, "%s%s", d->copy_path, suffixes[i]);
        remove(path);
    }
}

/* Pins the current state with a read transaction on a second connection. */
static int save_begin(void *database)
{
    struct database *d = database;
    sqlite3_close(d->held);
    bool is_held =
        sqlite3_open(d->path, &d->held) == SQLITE_OK && run(d->held, "BEGIN; SELECT * FROM log");
    return is_held ? 0 : -1;
}

static int save(FILE *to, void *database)
{
    struct database *d = database;
    sqlite3 *copy = NULL;
    remove_copy(d);
    bool ok = sqlite3_open(d->copy_path, &copy) == SQLITE_OK && copy_database(copy, d->held);
    sqlite3_close(copy);
    sqlite3_close(d->held);
    d->held = NULL;

    FILE *file = ok ? fopen(d->copy_path, "r") : NULL;
    ok = file && copy_file(to, file);
    if (file)
        fclose(file);
    remove_copy(d);
    return ok ? 0 : -1;
}

/* The copy gets the id of this log first, so that one transaction replaces both state and id. */
static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *database)
{
    struct database *d = database;
    sqlite3 *copy = NULL;
    char set_log_id[80];
    snprintf(set_log_id, sizeof set_log_id, "UPDATE log SET log_id = %lld WHERE last > 0",
             (long long)snapshot->log_id);
    remove_copy(d);
    FILE *file = fopen(d->copy_path, "w");
    bool ok = file && copy_file(file, from);
    if (file && fclose(file) != 0)
        ok = false;
    ok = ok && sqlite3_open(d->copy_path, &copy) == SQLITE_OK && run(copy, set_log_id) &&
         copy_database(d->db, copy);
    sqlite3_close(copy);
    remove_copy(d);
    return ok ? 0 : -1;
}

const struct zmqnet_raft_options database_callbacks = {
    .program = "sqlite",
    .apply = apply,
    .sync = sync_state,
    .save_begin = save_begin,
    .save = save,
    .load = load,
};
