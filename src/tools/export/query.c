/* SPDX-License-Identifier: MIT */
#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "tools/export/database.h"
#include "tools/export/sums.h"
#include "tools/export/uses.h"

#define CHUNK_BYTES (64u << 10) /* the first chunk of a table decides the widths of its columns */
#define PADDED_WIDTH_MAX 60     /* a longer cell does not widen its column */
#define LIST_HINT                                                                                  \
    "to list the tables and their columns, run the query: SELECT sql FROM sqlite_master"

/* What the query does with long numbers. */
struct analysis {
    const struct zn_tables *tables;
    struct zn_uses uses;
};

/* ---- the columns that the query reads ---- */

static enum zn_form form_of(const struct zn_column *column)
{
    if (zn_column_is_long(column))
        return ZN_FORM_COLLATED;
    if (column->has_long_inside || (column->classes & ZN_CLASS_LONG))
        return ZN_FORM_MIXED;
    bool is_integer = (column->classes & ~(unsigned)(ZN_CLASS_INTEGER | ZN_CLASS_WIDE)) == 0;
    bool is_real = (column->classes & ~(unsigned)(ZN_CLASS_INTEGER | ZN_CLASS_REAL)) == 0;
    if (is_integer)
        return ZN_FORM_INTEGER;
    return is_real ? ZN_FORM_NUMERIC : ZN_FORM_UNKNOWN;
}

static void note_read(struct analysis *analysis, const char *table_name, const char *name)
{
    const struct zn_tables *tables = analysis->tables;
    struct zn_uses *uses = &analysis->uses;
    bool is_raw = strcmp(name, ZN_COLUMN_JSON) == 0 || strcmp(name, ZN_COLUMN_KEY_JSON) == 0;
    if (strcmp(table_name, ZN_TABLE_WORK) == 0 || strcmp(table_name, ZN_TABLE_OUTCOMES) == 0)
        uses->reads_raw_json |= strcmp(name, "args") == 0 || strcmp(name, "reply") == 0;
    if (strcmp(table_name, ZN_TABLE_FIELDS) == 0 && tables->has_long_field) {
        uses->reads_raw_json |= is_raw;
        if (strcmp(name, "value") == 0)
            zn_uses_add_column(uses, name, ZN_FORM_MIXED);
    }
    for (size_t i = 0; i < tables->layout.stored_n; i++) {
        const struct zn_table *table = &tables->at[i];
        if (!table->exists || strcmp(table->name, table_name) != 0)
            continue;
        for (size_t k = 0; k < table->columns_n; k++) {
            enum zn_form form = form_of(&table->columns[k]);
            uses->reads_raw_json |= is_raw && form >= ZN_FORM_COLLATED && !table->stored->is_tagged;
            if (strcmp(table->columns[k].name, name) == 0)
                zn_uses_add_column(uses, name, form);
        }
    }
}

/* ---- only reading is allowed ---- */

static bool is_one_of(const char *name, const char *one, const char *other)
{
    return name && (strcasecmp(name, one) == 0 || strcasecmp(name, other) == 0);
}

static int authorize(void *arg, int action, const char *first, const char *second,
                     const char *database, const char *trigger)
{
    (void)database;
    (void)trigger;
    if (arg && action == SQLITE_READ && first && second)
        note_read(arg, first, second);
    bool is_allowed =
        action == SQLITE_SELECT || action == SQLITE_READ || action == SQLITE_RECURSIVE;
    if (action == SQLITE_FUNCTION)
        is_allowed = !is_one_of(second, "load_extension", "fts3_tokenizer");
    if (action == SQLITE_PRAGMA)
        is_allowed = is_one_of(first, "table_info", "table_list");
    /* SQLite asks for this when it first uses json_each(), but changes nothing. A real UPDATE is
     * refused in prepare(). */
    if (action == SQLITE_UPDATE)
        is_allowed = is_one_of(first, "sqlite_master", "sqlite_schema");
    return is_allowed ? SQLITE_OK : SQLITE_DENY;
}

static void refuse_write(struct zn_export *x)
{
    zn_export_fail(x, ZN_PROBLEM_USAGE,
                   "use a SELECT. For a file that you can change, run: zmqnet export FILE",
                   "the query was not run, because it may only read the copy of the data");
}

static bool check_query(struct zn_database *db, int rc)
{
    const char *why = sqlite3_errmsg(db->sqlite);
    if (rc == SQLITE_AUTH)
        refuse_write(db->x);
    else if (rc == SQLITE_ERROR || rc == SQLITE_MISMATCH || rc == SQLITE_TOOBIG)
        zn_export_fail(db->x, ZN_PROBLEM_USAGE, "", "the query has failed: %s", why);
    else if (rc == SQLITE_NOMEM)
        zn_export_fail(db->x, ZN_PROBLEM_FAILED, "", "the query has failed: %s", why);
    return zn_database_check(db, rc);
}

static void check_values_n(struct zn_export *x, sqlite3_stmt *statement,
                           const struct zn_query *query)
{
    int wanted_n = sqlite3_bind_parameter_count(statement);
    if (wanted_n != query->values_n)
        zn_export_fail(x, ZN_PROBLEM_USAGE, "give one value for each ?, and quote the query",
                       "the query has %d parameter%s, but the number of values is %d", wanted_n,
                       zn_text_s((uint64_t)wanted_n), query->values_n);
}

/* Leaves the authorizer in place. The caller finalizes the result, which may be NULL. `analysis`
 * may be null. */
static sqlite3_stmt *prepare(struct zn_database *db, const struct zn_query *query,
                             struct analysis *analysis)
{
    struct zn_export *x = db->x;
    sqlite3_stmt *statement = NULL;
    sqlite3_stmt *second = NULL;
    const char *rest;
    if (x->has_failed)
        return NULL;
    sqlite3_set_authorizer(db->sqlite, authorize, analysis);
    int rc = sqlite3_prepare_v2(db->sqlite, query->sql, -1, &statement, &rest);
    if (rc == SQLITE_ERROR)
        zn_export_fail(x, ZN_PROBLEM_USAGE, LIST_HINT, "the query is invalid: %s",
                       sqlite3_errmsg(db->sqlite));
    if (!check_query(db, rc))
        return statement;

    if (!statement || sqlite3_prepare_v2(db->sqlite, rest, -1, &second, NULL) != SQLITE_OK ||
        second)
        zn_export_fail(x, ZN_PROBLEM_USAGE, "", "the query must be exactly one SQL statement");
    else if (!sqlite3_stmt_readonly(statement))
        refuse_write(x);
    else
        check_values_n(x, statement, query);
    sqlite3_finalize(second);
    return statement;
}

/* ---- parameters ---- */

/* `is_whole` says whether it is a decimal that equals the cell's `integer`. */
static struct zn_cell cell_of_parameter(struct zn_span text, struct zn_text *buffer, bool *is_whole)
{
    static const struct zn_type plain = {};
    *is_whole = false;
    if (!zn_span_is_json(text))
        return (struct zn_cell){ZN_CLASS_TEXT, .bytes = text};
    bool is_number = zn_span_is_number(text);
    struct zn_value value = zn_value_of(text, &plain, !is_number);
    const struct zn_span decimal = zn_span_member(text, "$decimal");
    if (zn_span_starts(decimal, '"')) {
        value.kind = ZN_KIND_DECIMAL;
        value.text = zn_span_inside(decimal);
    } else if (is_number && value.kind == ZN_KIND_FLOAT &&
               zn_number_digits(text) > ZN_DOUBLE_DIGITS_MAX) {
        value.kind = ZN_KIND_DECIMAL;
    }
    struct zn_cell cell = zn_cell_of(&value, buffer);
    *is_whole = value.kind == ZN_KIND_DECIMAL && zn_span_is_number(value.text) &&
                zn_number_to_integer(value.text, &cell.integer);
    return cell;
}

static bool bind_values(struct zn_database *db, sqlite3_stmt *statement,
                        const struct zn_query *query, struct zn_uses *uses)
{
    struct zn_export *x = db->x;
    struct zn_text buffer = {};
    struct zn_long_value *longs = zn_export_alloc(x, (size_t)query->values_n, sizeof *longs);
    for (int i = 0; i < query->values_n && zn_export_check(x, &buffer); i++) {
        const struct zn_cell cell =
            cell_of_parameter(query->values[i], &buffer, &longs[i].is_integer);
        longs[i].is_float = cell.class == ZN_CLASS_REAL && !zn_number_fits_double(cell.bytes);
        longs[i].exists = longs[i].is_float || cell.class == ZN_CLASS_LONG;
    }
    if (!x->has_failed)
        zn_uses_choose_parameters(uses, statement, longs);
    for (int i = 0; i < query->values_n && !x->has_failed; i++) {
        bool is_whole;
        struct zn_cell cell = cell_of_parameter(query->values[i], &buffer, &is_whole);
        if (is_whole && longs[i].is_integer)
            cell.class = ZN_CLASS_WIDE;
        else if (longs[i].exists)
            cell.class = longs[i].is_text ? ZN_CLASS_LONG : ZN_CLASS_REAL;
        if (zn_export_check(x, &buffer))
            check_query(db, zn_database_bind(statement, i + 1, &cell));
    }
    zn_text_free(&buffer);
    return !x->has_failed;
}

/* ---- values ---- */

/* A table shows the digits that decimals preserve, and JSON shows as many as identify the double.
 * The text always differs from that of an integer. */
static void put_real(double real, bool json, struct zn_text *out)
{
    char text[32];
    if (isinf(real)) {
        zn_text_printf(out, "%s%s", real < 0 ? "-" : "", json ? ZN_INFINITY : "Infinity");
        return;
    }
    int digits = ZN_DOUBLE_DIGITS;
    do
        snprintf(text, sizeof text, "%.*g", digits++, real);
    while (json && digits <= ZN_DOUBLE_DIGITS_MAX && strtod(text, NULL) != real);
    zn_text_add(out, text);
    zn_text_add(out, strpbrk(text, ".e") ? "" : ".0");
}

static void put_blob(const unsigned char *bytes, size_t n, bool json, struct zn_text *out)
{
    enum { PART_BYTES = 3072 }; /* a multiple of 3, so only the last part of base64 is padded */
    char text[2 * PART_BYTES + 1];
    zn_text_add(out, json ? "{\"$bytes\":\"" : "x'");
    for (size_t done = 0; done < n; done += PART_BYTES) {
        size_t part_bytes = n - done < PART_BYTES ? n - done : PART_BYTES;
        if (json)
            sodium_bin2base64(text, sizeof text, bytes + done, part_bytes,
                              sodium_base64_VARIANT_ORIGINAL);
        else
            sodium_bin2hex(text, sizeof text, bytes + done, part_bytes);
        zn_text_add(out, text);
    }
    zn_text_add(out, json ? "\"}" : "'");
}

/* For text in a column of long numbers. Prints an integer, or a decimal that a double preserves, as
 * any other column would. Returns false for all other text. */
static bool put_long_column(struct zn_span text, bool json, struct zn_text *out)
{
    if (!zn_span_is_number(text))
        return false;
    if (!strpbrk(text.at, ".eE"))
        zn_text_bytes(out, text.at, text.n);
    else if (zn_number_fits_double(text))
        put_real(strtod(text.at, nullptr), json, out);
    else
        return false;
    return true;
}

/* The text contains no tab and no newline. */
static void put_value(sqlite3_stmt *statement, int column, bool json, struct zn_text *out)
{
    int type = sqlite3_column_type(statement, column);
    if (type == SQLITE_NULL) {
        zn_text_add(out, json ? "null" : "NULL");
        return;
    }
    if (type == SQLITE_FLOAT) {
        put_real(sqlite3_column_double(statement, column), json, out);
        return;
    }
    const void *bytes = type == SQLITE_BLOB ? sqlite3_column_blob(statement, column)
                                            : sqlite3_column_text(statement, column);
    size_t n = (size_t)sqlite3_column_bytes(statement, column);
    const char *declared = sqlite3_column_decltype(statement, column);
    bool is_long = type == SQLITE_TEXT && declared && strcmp(declared, ZN_LONG_TYPE) == 0;
    if (is_long && bytes && put_long_column((struct zn_span){bytes, n}, json, out))
        return;
    if (type == SQLITE_BLOB)
        put_blob(bytes, n, json, out);
    else if (!bytes)
        out->failed = true;
    else if (type == SQLITE_TEXT && json)
        zn_text_quoted(out, bytes, n);
    else
        zn_text_escaped(out, bytes, n);
}

/* ---- the result ---- */

struct result {
    const struct zn_query *query;
    const char **names;
    size_t columns_n;
    size_t *widths; /* of a table */
    bool has_widths;
    struct zn_text lines; /* not written yet. In a table, a tab ends every cell but the last */
};

/* Returns the length in characters of the first cell in the text, and its length in bytes. */
static size_t measure(const char *cell, size_t *bytes)
{
    size_t width = 0;
    *bytes = strcspn(cell, "\t\n");
    for (size_t i = 0; i < *bytes; i++)
        width += (cell[i] & 0xc0) != 0x80;
    return width;
}

/* Unlike zn_text_columns(), this supports any number of columns, and keeps their widths for the
 * next chunk. */
static struct zn_text align(struct result *result)
{
    const char *lines = zn_text_string(&result->lines);
    struct zn_text out = {.failed = result->lines.failed};
    size_t bytes;
    size_t i = 0;
    for (const char *cell = lines; *cell != '\0' && !result->has_widths; cell += bytes + 1) {
        size_t width = measure(cell, &bytes);
        size_t *column_width = &result->widths[i++ % result->columns_n];
        if (width > *column_width && width <= PADDED_WIDTH_MAX)
            *column_width = width;
    }
    result->has_widths = true;
    i = 0;
    for (const char *cell = lines; *cell != '\0'; cell += bytes + 1) {
        size_t width = measure(cell, &bytes);
        size_t column_width = result->widths[i++ % result->columns_n];
        zn_text_bytes(&out, cell, bytes);
        for (; cell[bytes] == '\t' && width < column_width; width++)
            zn_text_bytes(&out, " ", 1);
        zn_text_add(&out, cell[bytes] == '\t' ? "  " : "\n");
    }
    zn_text_free(&result->lines);
    return out;
}

static bool flush(struct result *result)
{
    if (!result->query->json)
        result->lines = align(result);
    return result->query->write(&result->lines);
}

static void put_header(struct result *result)
{
    for (size_t i = 0; i < result->columns_n; i++) {
        zn_text_escaped(&result->lines, result->names[i], strlen(result->names[i]));
        zn_text_add(&result->lines, i + 1 < result->columns_n ? "\t" : "\n");
    }
}

static void put_row(struct result *result, sqlite3_stmt *statement)
{
    struct zn_text *out = &result->lines;
    bool json = result->query->json;
    zn_text_add(out, json ? "{\"v\":1,\"row\":{" : "");
    for (size_t i = 0; i < result->columns_n; i++) {
        if (i > 0)
            zn_text_add(out, json ? "," : "\t");
        if (json) {
            zn_text_quoted(out, result->names[i], strlen(result->names[i]));
            zn_text_add(out, ":");
        }
        put_value(statement, (int)i, json, out);
    }
    zn_text_add(out, json ? "}}\n" : "\n");
}

/* SQLite reads an integer of more than 64 bits in JSON as a REAL, and stored JSON has those. */
static bool check_not_rounded(struct zn_export *x, sqlite3_stmt *statement)
{
    for (int i = 0; i < sqlite3_column_count(statement); i++) {
        if (sqlite3_column_type(statement, i) != SQLITE_FLOAT ||
            sqlite3_column_decltype(statement, i))
            continue;
        double real = sqlite3_column_double(statement, i);
        if (fabs(real) >= 0x1p63)
            return zn_export_fail(x, ZN_PROBLEM_USAGE,
                                  "select the value's own column, or the whole JSON",
                                  "%s may be an integer with more than %d digits, which SQLite has "
                                  "rounded while reading the stored JSON",
                                  sqlite3_column_name(statement, i), ZN_DOUBLE_DIGITS);
    }
    return true;
}

static uint64_t print_result(struct zn_database *db, sqlite3_stmt *statement,
                             const struct zn_query *query, bool reads_raw_json)
{
    struct zn_export *x = db->x;
    struct result result = {query, .columns_n = (size_t)sqlite3_column_count(statement)};
    result.names = zn_export_alloc(x, result.columns_n, sizeof *result.names);
    result.widths = zn_export_alloc(x, result.columns_n, sizeof *result.widths);
    for (size_t i = 0; i < result.columns_n && !x->has_failed; i++) {
        const char *name = sqlite3_column_name(statement, (int)i);
        if (check_query(db, name ? SQLITE_OK : SQLITE_NOMEM))
            result.names[i] = zn_export_copy(x, name, strlen(name));
    }
    if (x->has_failed)
        return 0;
    zn_names_make_unique(x, result.names, result.columns_n);
    if (!query->json)
        put_header(&result);

    uint64_t rows_n = 0;
    bool is_wanted = true;
    while (is_wanted) {
        int rc = sqlite3_step(statement);
        if (!check_query(db, rc) || rc != SQLITE_ROW)
            break;
        if (reads_raw_json && !check_not_rounded(x, statement))
            break;
        put_row(&result, statement);
        rows_n++;
        if (zn_export_check(x, &result.lines) && result.lines.n >= CHUNK_BYTES)
            is_wanted = flush(&result);
    }
    if (zn_export_check(x, &result.lines) && is_wanted)
        flush(&result);
    zn_text_free(&result.lines);
    return rows_n;
}

uint64_t zn_export_query(struct zn_export *x, const struct zn_query *query)
{
    struct zn_database db;
    bool may_sum_be_text = false;
    zn_database_open(&db, x, NULL, NULL);
    if (!x->has_failed) {
        /* VACUUM INTO attaches its file too. */
        sqlite3_limit(db.sqlite, SQLITE_LIMIT_ATTACHED, 0);
        sqlite3_db_config(db.sqlite, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
        /* Otherwise a misspelt "name" would silently be a string. */
        sqlite3_db_config(db.sqlite, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
        zn_database_check(&db, zn_sums_register(db.sqlite, &may_sum_be_text));
        /* Report a mistake in the query before copying the rows, which takes much longer. */
        sqlite3_finalize(prepare(&db, query, nullptr));
        sqlite3_set_authorizer(db.sqlite, NULL, NULL);
    }
    zn_database_fill(&db);
    struct analysis analysis = {.tables = &db.tables};
    struct zn_uses *uses = &analysis.uses;
    if (!x->has_failed)
        zn_uses_open(uses, x, query->sql);
    uses->long_members = db.tables.long_members;
    sqlite3_stmt *statement = prepare(&db, query, &analysis);
    uint64_t rows_n = 0;
    if (!x->has_failed && zn_uses_check(uses) && bind_values(&db, statement, query, uses)) {
        may_sum_be_text = zn_uses_allow_long_sums(uses);
        rows_n = print_result(&db, statement, query, uses->reads_raw_json);
    }
    sqlite3_finalize(statement);
    zn_database_close(&db);
    return rows_n;
}
