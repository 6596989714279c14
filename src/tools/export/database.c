/* SPDX-License-Identifier: MIT */
#include "tools/export/database.h"

#include <stdio.h>

#include "base/parse.h"
#include "tools/export/times.h"

#define VFS_NAME "zmqnet"
#define PAGE_BYTES "32768"
#define CREATE_RECORDS "CREATE TABLE records (key, value)"

/* An unfinished file is discarded, so it needs no journal. The caller syncs the finished file. */
static const char setup[] =
    "PRAGMA page_size = " PAGE_BYTES "; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;"
    "PRAGMA locking_mode = EXCLUSIVE; PRAGMA temp_store = FILE;"
    "PRAGMA cache_size = -2048; PRAGMA secure_delete = OFF;";

static const char create_built_in[] =
    "CREATE TABLE " ZN_TABLE_FIELDS " (name TEXT, value, " ZN_COLUMN_JSON " TEXT);"
    "CREATE TABLE " ZN_TABLE_WORK " (id TEXT, kind TEXT, call TEXT, args TEXT, state TEXT,"
    " due TEXT, failures INTEGER, error TEXT);"
    "CREATE TABLE " ZN_TABLE_OUTCOMES " (key TEXT, time TEXT, code INTEGER, reply)";

void zn_export_require_sqlite(struct zn_export *x) { (void)x; }

bool zn_database_check(struct zn_database *db, int rc)
{
    struct zn_export *x = db->x;
    if (rc == SQLITE_OK || rc == SQLITE_ROW || rc == SQLITE_DONE)
        return !x->has_failed;
    int error = rc == SQLITE_IOERR || rc == SQLITE_CANTOPEN ? sqlite3_system_errno(db->sqlite) : 0;
    if (rc == SQLITE_IOERR && error == 0) /* as after a failed COMMIT */
        sqlite3_file_control(db->sqlite, "main", SQLITE_FCNTL_LAST_ERRNO, &error);
    const char *why = error != 0 ? strerror(error) : sqlite3_errmsg(db->sqlite);
    if (db->shown)
        return zn_export_fail(x, ZN_PROBLEM_FAILED, "", "%s cannot be written: %s", db->shown, why);
    return zn_export_fail(x, ZN_PROBLEM_FAILED,
                          "set TMPDIR to a writable directory with more free space",
                          "a temporary file in %s cannot be written: %s", x->directory, why);
}

static void execute(struct zn_database *db, const char *sql)
{
    if (!db->x->has_failed)
        zn_database_check(db, sqlite3_exec(db->sqlite, sql, NULL, NULL, NULL));
}

/* Returns NULL after a failure. */
static sqlite3_stmt *prepare(struct zn_database *db, const char *sql)
{
    sqlite3_stmt *statement = NULL;
    if (!db->x->has_failed)
        zn_database_check(db, sqlite3_prepare_v2(db->sqlite, sql, -1, &statement, NULL));
    return statement;
}

/* Runs an INSERT, and resets its parameters to NULL. */
static void insert(struct zn_database *db, sqlite3_stmt *statement)
{
    if (db->x->has_failed)
        return;
    zn_database_check(db, sqlite3_step(statement));
    sqlite3_reset(statement);
    sqlite3_clear_bindings(statement);
}

/* ---- parameters ---- */

int zn_database_bind(sqlite3_stmt *statement, int parameter, const struct zn_cell *cell)
{
    const struct zn_span bytes = cell->bytes;
    const sqlite3_destructor_type lifetime = cell->is_in_buffer ? SQLITE_TRANSIENT : SQLITE_STATIC;
    switch (cell->class) {
    case ZN_CLASS_INTEGER:
    case ZN_CLASS_WIDE: return sqlite3_bind_int64(statement, parameter, cell->integer);
    case ZN_CLASS_REAL: return sqlite3_bind_double(statement, parameter, cell->real);
    case ZN_CLASS_LONG:
    case ZN_CLASS_TEXT:
        return sqlite3_bind_text64(statement, parameter, bytes.at, bytes.n, lifetime, SQLITE_UTF8);
    case ZN_CLASS_BLOB:
        return sqlite3_bind_blob64(statement, parameter, bytes.at, bytes.n, lifetime);
    default: return sqlite3_bind_null(statement, parameter);
    }
}

static void bind_cell(struct zn_database *db, sqlite3_stmt *statement, size_t column,
                      const struct zn_cell *cell)
{
    int rc = db->x->has_failed ? SQLITE_OK : zn_database_bind(statement, (int)column + 1, cell);
    if (rc != SQLITE_OK)
        zn_database_check(db, rc);
}

static struct zn_cell text_cell(struct zn_span text)
{
    return (struct zn_cell){text.at ? ZN_CLASS_TEXT : 0, .bytes = text};
}

static struct zn_cell integer_cell(int64_t integer)
{
    return (struct zn_cell){ZN_CLASS_INTEGER, .integer = integer};
}

/* Bytes become text if they can, because no blob equals a literal such as 'colour'. */
static struct zn_cell bytes_cell(struct zn_span bytes)
{
    bool is_text = !memchr(bytes.at, '\0', bytes.n) && zn_utf8_valid(bytes.at, bytes.n);
    return (struct zn_cell){is_text ? ZN_CLASS_TEXT : ZN_CLASS_BLOB, .bytes = bytes};
}

static struct zn_cell time_cell(struct zn_export *x, int64_t time_us, struct zn_text *buffer)
{
    buffer->n = 0;
    zn_time_put(time_us, ' ', buffer);
    zn_export_check(x, buffer);
    return text_cell((struct zn_span){buffer->bytes, buffer->n});
}

static void insert_cells(struct zn_database *db, sqlite3_stmt *statement,
                         const struct zn_cell *cells, size_t n)
{
    for (size_t i = 0; i < n; i++)
        bind_cell(db, statement, i, &cells[i]);
    insert(db, statement);
}

/* ---- creating the tables ---- */

static void put_identifier(struct zn_text *sql, const char *name)
{
    zn_text_bytes(sql, "\"", 1);
    for (; *name != '\0'; name++)
        zn_text_bytes(sql, (char[]){*name, *name}, *name == '"' ? 2 : 1);
    zn_text_bytes(sql, "\"", 1);
}

/* All numbers of such a column are text, because a collation orders only text. */
static bool is_collated(const struct zn_database *db, const struct zn_column *column)
{
    return !db->shown && zn_column_is_long(column);
}

/* SQLite converts values to the declared type, so a column with mixed values gets no type. Integers
 * among floats become floats, because SQLite would otherwise divide them as integers. */
static const char *declared_type(const struct zn_database *db, const struct zn_column *column)
{
    const unsigned classes = column->classes;
    const unsigned integers = ZN_CLASS_INTEGER | ZN_CLASS_WIDE;
    if (is_collated(db, column))
        return " " ZN_LONG_TYPE " COLLATE " ZN_LONG_COLLATION;
    if (classes == ZN_CLASS_TEXT)
        return " TEXT";
    if (classes == ZN_CLASS_BLOB)
        return " BLOB";
    if (classes != 0 && (classes & ~integers) == 0)
        return " INTEGER";
    return classes == ZN_CLASS_REAL || classes == (ZN_CLASS_REAL | ZN_CLASS_INTEGER) ? " REAL" : "";
}

static void create_table(struct zn_database *db, const struct zn_table *table)
{
    struct zn_text sql = {0};
    zn_text_add(&sql, "DROP TABLE IF EXISTS ");
    put_identifier(&sql, table->name);
    zn_text_add(&sql, "; CREATE TABLE ");
    put_identifier(&sql, table->name);
    zn_text_add(&sql, " (");
    for (size_t i = 0; i < table->columns_n; i++) {
        put_identifier(&sql, table->columns[i].name);
        zn_text_printf(&sql, "%s, ", declared_type(db, &table->columns[i]));
    }
    zn_text_add(&sql, ZN_COLUMN_KEY_JSON " TEXT, " ZN_COLUMN_JSON " TEXT)");
    if (zn_export_check(db->x, &sql))
        execute(db, sql.bytes);
    zn_text_free(&sql);
}

/* Replaces the tables if they exist. */
static void create_tables(struct zn_database *db)
{
    for (size_t i = 0; i < db->tables.layout.stored_n && !db->x->has_failed; i++)
        if (db->tables.at[i].exists)
            create_table(db, &db->tables.at[i]);
}

static int collate_numbers(void *, int a_bytes, const void *a, int b_bytes, const void *b)
{
    return zn_number_compare((struct zn_span){a, (size_t)a_bytes},
                             (struct zn_span){b, (size_t)b_bytes});
}

/* SQLite would resolve a path in /proc/self/fd by itself. It would then refuse a result of more
 * than 512 bytes, and could reach another directory than the one that the caller has opened. */
static int keep_path(sqlite3_vfs *vfs, const char *path, int bytes_max, char *full_path)
{
    (void)vfs;
    return snprintf(full_path, (size_t)bytes_max, "%s", path) < bytes_max ? SQLITE_OK
                                                                          : SQLITE_CANTOPEN;
}

static int set_up_sqlite(void)
{
    static sqlite3_vfs vfs;
    if (vfs.zName)
        return SQLITE_OK;
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0); /* saves a mutex for each allocation */
    const sqlite3_vfs *standard = sqlite3_vfs_find(NULL);
    if (!standard)
        return SQLITE_NOMEM;
    vfs = *standard;
    vfs.zName = VFS_NAME;
    vfs.xFullPathname = keep_path;
    return sqlite3_vfs_register(&vfs, false);
}

void zn_database_open(struct zn_database *db, struct zn_export *x, const char *path,
                      const char *shown)
{
    *db = (struct zn_database){.x = x, .shown = shown};
    db->has_schema = zn_layout_open(x, &db->tables.layout);
    if (db->has_schema)
        zn_tables_plan(x, &db->tables);
    if (!zn_database_check(db, set_up_sqlite()))
        return;
    sqlite3_free(sqlite3_temp_directory);
    sqlite3_temp_directory = sqlite3_mprintf("%s", x->directory);
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX;
    zn_database_check(db, sqlite3_open_v2(path ? path : "", &db->sqlite, flags, VFS_NAME));
    if (!x->has_failed)
        zn_database_check(db, sqlite3_create_collation(db->sqlite, ZN_LONG_COLLATION, SQLITE_UTF8,
                                                       nullptr, collate_numbers));
    execute(db, setup);
    execute(db, "BEGIN");
    execute(db, db->has_schema ? create_built_in : CREATE_RECORDS);
    create_tables(db);
}

void zn_database_close(struct zn_database *db)
{
    zn_text_free(&db->tables.buffer);
    sqlite3_close(db->sqlite);
}

/* ---- filling the tables ---- */

/* The rows of a table are contiguous, so one statement at a time is enough. */
static void select_table(struct zn_database *db, const struct zn_table *table)
{
    struct zn_text sql = {0};
    zn_text_add(&sql, "INSERT INTO ");
    put_identifier(&sql, table->name);
    zn_text_add(&sql, " VALUES (");
    for (size_t i = 0; i < table->columns_n; i++)
        zn_text_add(&sql, "?, ");
    zn_text_add(&sql, "?, ?)");
    zn_export_check(db->x, &sql);
    sqlite3_finalize(db->insert);
    db->insert = prepare(db, sql.bytes);
    db->inserted = table;
    zn_text_free(&sql);
}

static void on_cell(const struct zn_table *table, size_t column, const struct zn_cell *cell,
                    void *arg)
{
    struct zn_database *db = arg;
    if (db->inserted != table)
        select_table(db, table);
    /* SQLite would convert a REAL to text with only 15 digits. */
    if (cell->class == ZN_CLASS_REAL && is_collated(db, &table->columns[column]))
        bind_cell(db, db->insert, column,
                  &(struct zn_cell){ZN_CLASS_LONG, .bytes = cell->bytes, .is_in_buffer = true});
    else
        bind_cell(db, db->insert, column, cell);
}

static void on_row(const struct zn_table *table, struct zn_span key, struct zn_span json, void *arg)
{
    struct zn_database *db = arg;
    const struct zn_cell exact[] = {text_cell(key), text_cell(json)};
    on_cell(table, table->columns_n, &exact[0], db);
    on_cell(table, table->columns_n + 1, &exact[1], db);
    insert(db, db->insert);
}

static void on_field(const struct zn_table *field, struct zn_span json, const struct zn_cell *cell,
                     void *arg)
{
    struct zn_database *db = arg;
    const struct zn_cell cells[] = {text_cell(field->stored->name), *cell, text_cell(json)};
    insert_cells(db, db->insert_field, cells, sizeof cells / sizeof *cells);
}

static void begin_pass(struct zn_database *db)
{
    zn_export_begin_pass(db->x, db->shown ? "exported" : "copied",
                         db->has_schema ? ZN_LAYOUT_DATA : NULL);
}

static void fill_tables(struct zn_database *db)
{
    const struct zn_tables_visitor visitor = {on_field, on_cell, on_row, db};
    db->insert_field = prepare(db, "INSERT INTO " ZN_TABLE_FIELDS " VALUES (?, ?, ?)");
    while (!zn_tables_visit(db->x, &db->tables, &visitor)) {
        db->inserted = nullptr;
        execute(db, "DELETE FROM " ZN_TABLE_FIELDS);
        create_tables(db);
        begin_pass(db);
    }
    sqlite3_finalize(db->insert);
    sqlite3_finalize(db->insert_field);
}

static void fill_work(struct zn_database *db)
{
    sqlite3_stmt *statement =
        prepare(db, "INSERT INTO " ZN_TABLE_WORK " VALUES (?, ?, ?, ?, ?, ?, ?, ?)");
    const struct zn_type plain = {0};
    struct zn_text due = {0};
    struct zn_text error = {0};
    struct zn_work_row work;
    zn_layout_seek(db->x, ZN_LAYOUT_WORK);
    while (zn_layout_next_work(db->x, &work)) {
        const struct zn_value why =
            zn_value_of(work.error.at ? work.error : zn_span_of("null"), &plain, false);
        const struct zn_cell cells[] = {
            text_cell(work.id),
            text_cell(work.kind),
            bytes_cell(work.function),
            text_cell(zn_span_member(work.call, "args")),
            text_cell(zn_span_of(work.state)),
            time_cell(db->x, work.due_us, &due),
            integer_cell(work.failures),
            zn_cell_of(&why, &error),
        };
        zn_export_check(db->x, &error);
        insert_cells(db, statement, cells, sizeof cells / sizeof *cells);
        db->x->counts.work_n++;
    }
    zn_text_free(&error);
    zn_text_free(&due);
    sqlite3_finalize(statement);
}

static void fill_outcomes(struct zn_database *db)
{
    sqlite3_stmt *statement = prepare(db, "INSERT INTO " ZN_TABLE_OUTCOMES " VALUES (?, ?, ?, ?)");
    struct zn_text time = {0};
    struct zn_call_outcome outcome;
    zn_layout_seek(db->x, ZN_LAYOUT_OUTCOMES);
    while (zn_layout_next_outcome(db->x, &outcome)) {
        const struct zn_cell cells[] = {
            text_cell(outcome.key),
            time_cell(db->x, outcome.time_us, &time),
            integer_cell(outcome.code),
            bytes_cell(outcome.reply),
        };
        insert_cells(db, statement, cells, sizeof cells / sizeof *cells);
        db->x->counts.outcomes_n++;
    }
    zn_text_free(&time);
    sqlite3_finalize(statement);
}

static void fill_records(struct zn_database *db)
{
    sqlite3_stmt *statement = prepare(db, "INSERT INTO records VALUES (?, ?)");
    struct zmqnet_record record;
    zn_export_seek(db->x, 0, UINT8_MAX);
    while (zn_export_next(db->x, &record)) {
        const struct zn_cell cells[] = {
            bytes_cell((struct zn_span){record.key, record.key_bytes}),
            bytes_cell((struct zn_span){record.value, record.value_bytes}),
        };
        insert_cells(db, statement, cells, sizeof cells / sizeof *cells);
        db->x->counts.rows_n++;
    }
    sqlite3_finalize(statement);
}

void zn_database_fill(struct zn_database *db)
{
    if (db->x->has_failed)
        return;
    begin_pass(db);
    if (db->has_schema) {
        fill_tables(db);
        fill_work(db);
        fill_outcomes(db);
    } else {
        fill_records(db);
    }
    execute(db, "COMMIT");
}

static void warn_about_long_numbers(struct zn_export *x, const struct zn_table *table)
{
    for (size_t i = 0; i < table->columns_n; i++)
        if (table->columns[i].classes & ZN_CLASS_LONG)
            zn_export_warn(x,
                           "%s.%s has numbers with more than %d digits, which are stored as text. "
                           "To compare or sort the column in the file, add 0 to it",
                           table->name, table->columns[i].name, ZN_DOUBLE_DIGITS);
}

void zn_export_sqlite(struct zn_export *x, const char *path, const char *shown)
{
    struct zn_database db;
    zn_database_open(&db, x, path, shown);
    zn_database_fill(&db);
    for (size_t i = 0; i < db.tables.layout.stored_n && !x->has_failed; i++)
        warn_about_long_numbers(x, &db.tables.at[i]);
    zn_database_close(&db);
}

/* ---- recognising an export ---- */

/* Indexes and views contain no data of their own, so they do not matter. */
static const char is_export[] =
    "SELECT (SELECT page_size FROM pragma_page_size) = " PAGE_BYTES " AND min("
    "  sql = '" CREATE_RECORDS "' OR name GLOB 'sqlite_stat*'"
    "  OR name IN ('" ZN_TABLE_FIELDS "', '" ZN_TABLE_WORK "', '" ZN_TABLE_OUTCOMES "')"
    "  OR sql GLOB '*" ZN_COLUMN_KEY_JSON " TEXT, " ZN_COLUMN_JSON " TEXT)')"
    " FROM sqlite_master WHERE type = 'table'";

bool zn_export_is_own_database(const char *path)
{
    /* Without `immutable`, even a reader may create or recover the files beside a database. */
    struct zn_text uri = {0};
    zn_text_add(&uri, "file:");
    for (; *path != '\0'; path++)
        zn_text_printf(&uri, "%%%02x", (unsigned char)*path);
    zn_text_add(&uri, "?immutable=1");

    const int flags = SQLITE_OPEN_READONLY | SQLITE_OPEN_URI;
    sqlite3 *sqlite = nullptr;
    sqlite3_stmt *statement = nullptr;
    bool is_own = !uri.failed && set_up_sqlite() == SQLITE_OK &&
                  sqlite3_open_v2(uri.bytes, &sqlite, flags, VFS_NAME) == SQLITE_OK &&
                  sqlite3_prepare_v2(sqlite, is_export, -1, &statement, nullptr) == SQLITE_OK &&
                  sqlite3_step(statement) == SQLITE_ROW && sqlite3_column_int(statement, 0) == 1;
    sqlite3_finalize(statement);
    sqlite3_close(sqlite);
    zn_text_free(&uri);
    return is_own;
}
