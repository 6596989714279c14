/* SPDX-License-Identifier: MIT */
/* A change of any rule or limit here changes what entries do: it needs a new program version. */
#include "sandbox.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define TEXT_BYTES_MAX 8192 /* of an entry, a value and a row */
#define PATTERN_BYTES_MAX 32
#define STEPS_MAX 200000 /* instructions of SQLite's virtual machine, for an entry */
#define STEPS_PER_CALL 100
/* After the highest possible row id, SQLite draws the next one by chance. */
#define ROW_ID_MAX (1LL << 62)

struct run {
    int steps;
    const char *violation;
};

/* ---- functions ---- */

/* Each depends on its arguments alone, and takes about linear time. */
static bool is_allowed_function(const char *name)
{
    static const char *const allowed[] = {
        "abs",    "avg",    "char",  "coalesce", "count",   "group_concat", "hex",      "ifnull",
        "iif",    "length", "like",  "lower",    "max",     "min",          "nullif",   "quote",
        "substr", "sum",    "total", "typeof",   "unicode", "upper",        "zeroblob",
    };
    for (size_t i = 0; i < sizeof allowed / sizeof *allowed; i++)
        if (sqlite3_stricmp(name, allowed[i]) == 0)
            return true;
    return false;
}

static void refuse_call(sqlite3_context *call, int n, sqlite3_value **values)
{
    (void)n;
    (void)values;
    sqlite3_result_error(call, "a default value uses a function that is not allowed", -1);
}

/* The authorizer does not see the functions in DEFAULT clauses, such as CURRENT_TIMESTAMP. */
static int replace_other_functions(sqlite3 *db)
{
    char **names;
    int n;
    int rc = sqlite3_get_table(db, "SELECT DISTINCT name FROM pragma_function_list", &names, &n,
                               NULL, NULL);
    for (int i = 1; rc == SQLITE_OK && i <= n; i++)
        if (!is_allowed_function(names[i]))
            rc = sqlite3_create_function(db, names[i], -1, SQLITE_UTF8, NULL, refuse_call, NULL,
                                         NULL);
    sqlite3_free_table(names);
    return rc;
}

int sandbox_prepare(sqlite3 *db)
{
    /* With these, nothing is written before COMMIT. So SQLITE_FULL from a statement is never about
     * the disk of this replica. */
    int rc = sqlite3_exec(db,
                          "PRAGMA cache_spill = OFF; PRAGMA temp_store = MEMORY;"
                          "PRAGMA foreign_keys = OFF",
                          NULL, NULL, NULL);
    if (rc == SQLITE_OK)
        rc = replace_other_functions(db);
    if (rc == SQLITE_OK)
        rc = sqlite3_drop_modules(db, NULL); /* virtual tables, such as dbstat */
    sqlite3_limit(db, SQLITE_LIMIT_LENGTH, TEXT_BYTES_MAX);
    sqlite3_limit(db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, PATTERN_BYTES_MAX);
    return rc;
}

/* ---- statements ---- */

static bool begins_with(const char *text, const char *start)
{
    return sqlite3_strnicmp(text, start, (int)strlen(start)) == 0;
}

/* Nested queries can take exponential time and memory to compile, before the first step counts.
 * Returns what is wrong, or NULL. Comments and parameters are refused because they can hide a quote
 * from this scan. */
static const char *check_nesting(const char *sql)
{
    int selects = 0;
    for (const char *at = sql; *at != '\0'; at++) {
        if (strchr("'\"`[", *at)) {
            at = strchr(at + 1, *at == '[' ? ']' : *at);
            if (!at)
                return "a quote does not end";
        } else if (strchr("$@:#?", *at) || begins_with(at, "--") || begins_with(at, "/*")) {
            return "comments and parameters are not allowed";
        } else if (begins_with(at, "with") && !begins_with(at, "without")) {
            return "WITH is not allowed; quote a name that contains it";
        } else if (begins_with(at, "select") && ++selects > 1) {
            return "a statement may have one SELECT; quote a name that contains it";
        } else if (*at == ';') {
            selects = 0;
        }
    }
    return NULL;
}

static bool is_open_table(const char *table, const char *database)
{
    return (!database || strcmp(database, "main") == 0) && sqlite3_stricmp(table, "log") != 0 &&
           !begins_with(table, "pragma_");
}

/* The allow-list. https://sqlite.org/c3ref/c_alter_table.html says what `a` and `b` are. */
static int authorize(void *arg, int action, const char *a, const char *b, const char *database,
                     const char *trigger)
{
    bool is_allowed = false;
    (void)arg;
    (void)trigger;
    switch (action) {
    case SQLITE_SELECT:
    case SQLITE_REINDEX: is_allowed = true; break; /* CREATE INDEX asks for it */
    case SQLITE_FUNCTION: is_allowed = is_allowed_function(b); break;
    case SQLITE_READ:
        if (begins_with(a, "sqlite_") && sqlite3_stricmp(b, "rootpage") == 0)
            return SQLITE_IGNORE; /* as NULL: the file's layout is no part of the state */
        is_allowed = is_open_table(a, database);
        break;
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
    case SQLITE_DELETE:
    case SQLITE_CREATE_TABLE:
    case SQLITE_DROP_TABLE: is_allowed = is_open_table(a, database); break;
    case SQLITE_CREATE_INDEX:
    case SQLITE_DROP_INDEX: is_allowed = is_open_table(b, database); break;
    default: break;
    }
    return is_allowed ? SQLITE_OK : SQLITE_DENY;
}

/* Steps, and not time: every replica has to give up at the same point. */
static int count_steps(void *arg)
{
    struct run *run = arg;
    run->steps += STEPS_PER_CALL;
    if (run->steps > STEPS_MAX && !run->violation)
        run->violation = "the entry takes too many steps";
    return run->violation != NULL;
}

static void check_row_id(void *arg, int action, const char *database, const char *table,
                         sqlite3_int64 row_id)
{
    struct run *run = arg;
    (void)database;
    (void)table;
    if (action != SQLITE_DELETE && row_id > ROW_ID_MAX && !run->violation)
        run->violation = "a row id is above 2^62";
}

static bool is_same_everywhere(int rc)
{
    return rc == SQLITE_ERROR || rc == SQLITE_AUTH || rc == SQLITE_CONSTRAINT ||
           rc == SQLITE_MISMATCH || rc == SQLITE_TOOBIG || rc == SQLITE_FULL;
}

enum sandbox_verdict sandbox_run(sqlite3 *db, const void *sql, size_t sql_bytes, char *why,
                                 size_t why_capacity)
{
    char text[TEXT_BYTES_MAX + 1] = "";
    struct run run = {0};
    int rc = SQLITE_OK;
    if (sql_bytes > TEXT_BYTES_MAX)
        run.violation = "the entry is too long";
    else if (sql_bytes > 0)
        run.violation = check_nesting(memcpy(text, sql, sql_bytes));

    if (!run.violation) {
        sqlite3_set_authorizer(db, authorize, NULL);
        sqlite3_progress_handler(db, STEPS_PER_CALL, count_steps, &run);
        sqlite3_update_hook(db, check_row_id, &run);
        rc = sqlite3_exec(db, text, NULL, NULL, NULL);
    }
    snprintf(why, why_capacity, "%s", run.violation ? run.violation : sqlite3_errmsg(db));
    sqlite3_update_hook(db, NULL, NULL);
    sqlite3_progress_handler(db, 0, NULL, NULL);
    sqlite3_set_authorizer(db, NULL, NULL);

    if (run.violation || is_same_everywhere(rc))
        return SANDBOX_REFUSED;
    return rc == SQLITE_OK ? SANDBOX_DONE : SANDBOX_FAILED;
}
