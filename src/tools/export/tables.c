/* SPDX-License-Identifier: MIT */
#include "tools/export/tables.h"

#include <assert.h>
#include <stdio.h>
#include <strings.h>

#include "base/parse.h"
#include "tools/export/limits.h"

#define RESERVED_PREFIX "sqlite_" /* for the names of tables */

static const struct zn_branch *branch_of(const struct zn_table *table)
{
    static const struct zn_branch untyped = {0};
    for (size_t i = 0; i < table->type.branches_n; i++)
        if (table->type.branches[i].kind == ZN_KIND_MAP)
            return &table->type.branches[i];
    return &untyped;
}

/* ---- columns ---- */

static struct zn_column *add_column(struct zn_export *x, struct zn_table *table,
                                    struct zn_source source)
{
    if (table->columns_n == table->columns_max) {
        size_t max = 2 * table->columns_max + 8;
        struct zn_column *columns = zn_export_alloc(x, max, sizeof *columns);
        if (!columns)
            return NULL;
        if (table->columns_n > 0)
            memcpy(columns, table->columns, table->columns_n * sizeof *columns);
        table->columns = columns;
        table->columns_max = max;
    }
    source.member.at = zn_export_copy(x, source.member.at, source.member.n);
    if (!source.member.at)
        return NULL;
    table->columns[table->columns_n] = (struct zn_column){.source = source};
    return &table->columns[table->columns_n++];
}

/* Adds the column if the table is open. Returns NULL if the table has no such column. */
static struct zn_column *find_column(struct zn_export *x, struct zn_table *table,
                                     struct zn_source source)
{
    for (size_t tries_n = 0; tries_n < table->columns_n; tries_n++) {
        if (table->position >= table->columns_n)
            table->position = 0;
        struct zn_column *column = &table->columns[table->position++];
        if (column->source.role == source.role && column->source.part == source.part &&
            zn_span_equals(column->source.member, source.member))
            return column;
    }
    if (table->is_open && table->columns_n < ZN_EXPORT_COLUMNS_MAX &&
        source.member.n <= ZN_EXPORT_NAME_MAX)
        return add_column(x, table, source);
    table->has_omitted = true;
    return NULL;
}

static void declare(struct zn_export *x, struct zn_table *table, struct zn_source source,
                    unsigned classes)
{
    struct zn_column *column = find_column(x, table, source);
    if (column)
        column->classes |= classes;
}

static void declare_keys(struct zn_export *x, struct zn_table *table)
{
    const struct zn_type *key = &branch_of(table)->key;
    bool is_tuple = key->branches_n == 1 && key->branches[0].kind == ZN_KIND_LIST;
    for (size_t i = 0; is_tuple && i < key->branches[0].fields_n; i++)
        declare(x, table, (struct zn_source){ZN_SOURCE_KEY, .part = i + 1},
                key->branches[0].fields[i].type.classes);
    if (!is_tuple && (key->classes != 0 || table->columns_n == 0))
        declare(x, table, (struct zn_source){.role = ZN_SOURCE_KEY}, key->classes);
}

static void declare_values(struct zn_export *x, struct zn_table *table)
{
    const struct zn_type *row = &branch_of(table)->item;
    for (size_t i = 0; i < row->branches_n; i++) {
        const struct zn_branch *branch = &row->branches[i];
        for (size_t k = 0; branch->kind == ZN_KIND_RECORD && k < branch->fields_n; k++)
            declare(x, table,
                    (struct zn_source){ZN_SOURCE_MEMBER, .member = branch->fields[k].name},
                    branch->fields[k].type.classes);
        if (branch->kind != ZN_KIND_RECORD && branch->kind != ZN_KIND_NULL)
            declare(x, table, (struct zn_source){.role = ZN_SOURCE_VALUE}, row->classes);
    }
}

/* ---- rows ---- */

struct pass {
    struct zn_export *x;
    struct zn_tables *tables;
    const struct zn_tables_visitor *visitor; /* NULL while the columns are being inferred */
    bool *has_changed;                       /* a column has turned out to have long numbers */
};

static void visit_cell(const struct pass *pass, struct zn_table *table, struct zn_source source,
                       const struct zn_value *value)
{
    struct zn_column *column = find_column(pass->x, table, source);
    if (!column)
        return;
    const struct zn_cell cell = zn_cell_of(value, &pass->tables->buffer);
    if (!pass->visitor) {
        column->classes |= cell.class;
        return;
    }
    if (cell.class == ZN_CLASS_LONG && !(column->classes & ZN_CLASS_LONG)) {
        column->classes |= ZN_CLASS_LONG;
        *pass->has_changed = true;
    }
    column->has_long_inside |= cell.has_long_inside;
    pass->tables->long_members |= cell.long_members;
    column->inexact_n += cell.is_inexact;
    pass->visitor->cell(table, (size_t)(column - table->columns), &cell, pass->visitor->arg);
}

static void visit_row(const struct pass *pass, struct zn_table *table, struct zn_value key,
                      struct zn_value row)
{
    struct zn_walk walk = zn_walk_begin(key);
    if (key.kind != ZN_KIND_LIST)
        visit_cell(pass, table, (struct zn_source){.role = ZN_SOURCE_KEY}, &key);
    for (size_t part = 1; key.kind == ZN_KIND_LIST && zn_walk_next(&walk); part++)
        visit_cell(pass, table, (struct zn_source){ZN_SOURCE_KEY, .part = part}, &walk.item);

    /* An object under the type Any is a single value, since the schema has no columns for it. */
    bool has_members =
        row.kind == ZN_KIND_RECORD && (row.branch->kind == ZN_KIND_RECORD || row.is_tagged);
    walk = zn_walk_begin(row);
    while (has_members && zn_walk_next(&walk))
        visit_cell(pass, table, (struct zn_source){ZN_SOURCE_MEMBER, .member = walk.key.text},
                   &walk.item);
    if (!has_members && row.kind != ZN_KIND_NULL)
        visit_cell(pass, table, (struct zn_source){.role = ZN_SOURCE_VALUE}, &row);

    if (zn_export_check(pass->x, &pass->tables->buffer) && pass->visitor)
        pass->visitor->row(table, key.json, row.json, pass->visitor->arg);
}

static bool is_map(struct zn_value value)
{
    return value.kind == ZN_KIND_MAP || value.kind == ZN_KIND_PAIRS;
}

static void visit_field(const struct pass *pass, struct zn_table *field, struct zn_span json)
{
    const struct zn_value value = zn_value_of(json, &field->type, field->stored->is_tagged);
    if (pass->visitor) {
        const struct zn_cell cell = zn_cell_of(&value, &pass->tables->buffer);
        field->is_inexact = cell.is_inexact;
        pass->tables->has_long_field |= cell.class == ZN_CLASS_LONG || cell.has_long_inside;
        pass->tables->long_members |= cell.long_members;
        if (zn_export_check(pass->x, &pass->tables->buffer))
            pass->visitor->field(field, json, &cell, pass->visitor->arg);
    } else if (field->stored->is_tagged) {
        field->exists |= is_map(value);
    }
    if (!field->exists || !is_map(value) || (!pass->visitor && !field->stored->is_tagged))
        return;
    for (struct zn_walk walk = zn_walk_begin(value); !pass->x->has_failed && zn_walk_next(&walk);)
        visit_row(pass, field, walk.key, walk.item);
}

static void visit_fields(const struct pass *pass)
{
    struct zn_layout *layout = &pass->tables->layout;
    struct zn_table *tables = pass->tables->at;
    struct zn_row field;
    zn_layout_seek(pass->x, ZN_LAYOUT_FIELDS);
    while (zn_layout_next_field(pass->x, layout, &field)) {
        tables[field.stored].is_written = true;
        pass->x->counts.fields_n += pass->visitor != NULL;
        visit_field(pass, &tables[field.stored], field.value);
    }
    for (size_t i = 0; i < layout->stored_n && !pass->x->has_failed; i++) {
        const struct zn_stored *stored = &layout->stored[i];
        if (!stored->is_table && !tables[i].is_written && stored->fallback.at)
            visit_field(pass, &tables[i], stored->fallback);
    }
}

static void visit_rows(const struct pass *pass)
{
    struct zn_row row;
    zn_layout_seek(pass->x, ZN_LAYOUT_ROWS);
    while (zn_layout_next_row(pass->x, &pass->tables->layout, &row)) {
        struct zn_table *table = &pass->tables->at[row.stored];
        const struct zn_branch *branch = branch_of(table);
        bool is_tagged = table->stored->is_tagged;
        pass->x->counts.rows_n += pass->visitor != NULL;
        if (pass->visitor || is_tagged)
            visit_row(pass, table, zn_value_of(row.key, &branch->key, is_tagged),
                      zn_value_of(row.value, &branch->item, is_tagged));
    }
}

static void warn_about_values(struct zn_export *x, const struct zn_table *table)
{
    if (table->is_inexact && !table->exists)
        zn_export_warn(x,
                       "the value of %s in " ZN_TABLE_FIELDS " is rounded, because SQLite cannot "
                       "store it. The column " ZN_COLUMN_JSON " has the exact value",
                       table->stored->name.at);
    if (table->has_omitted)
        zn_export_warn(x,
                       "some fields of %s have no column, because a table gets at most %d columns, "
                       "with names of at most %d bytes. The column " ZN_COLUMN_JSON
                       " has all fields",
                       table->name, ZN_EXPORT_COLUMNS_MAX, ZN_EXPORT_NAME_MAX);
    for (const struct zn_column *c = table->columns; c < table->columns + table->columns_n; c++)
        if (c->inexact_n > 0)
            zn_export_warn(x,
                           "%s.%s is rounded in %ju row%s, because SQLite cannot store the value. "
                           "The column %s has the exact value",
                           table->name, c->name, (uintmax_t)c->inexact_n, zn_text_s(c->inexact_n),
                           c->source.role == ZN_SOURCE_KEY ? ZN_COLUMN_KEY_JSON : ZN_COLUMN_JSON);
}

bool zn_tables_visit(struct zn_export *x, struct zn_tables *tables,
                     const struct zn_tables_visitor *visitor)
{
    bool has_changed = false;
    const struct pass pass = {x, tables, visitor, &has_changed};
    x->counts.fields_n = x->counts.rows_n = 0;
    for (size_t i = 0; i < tables->layout.stored_n && !x->has_failed; i++)
        for (size_t k = 0; k < tables->at[i].columns_n; k++)
            tables->at[i].columns[k].inexact_n = 0;
    visit_fields(&pass);
    visit_rows(&pass);
    for (size_t i = 0; i < tables->layout.stored_n && !x->has_failed && !has_changed; i++)
        warn_about_values(x, &tables->at[i]);
    return !has_changed;
}

/* ---- names ---- */

static bool is_among(const char *name, const char **names, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (strcasecmp(name, names[i]) == 0)
            return true;
    return false;
}

void zn_names_make_unique(struct zn_export *x, const char **names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!is_among(names[i], names, i))
            continue;
        size_t bytes_max = strlen(names[i]) + sizeof "_4294967295";
        char *name = zn_export_alloc(x, bytes_max, 1);
        if (!name)
            return;
        /* Avoid the later names too, so that a name without a conflict never changes. */
        unsigned number = 2;
        do
            snprintf(name, bytes_max, "%s_%u", names[i], number++);
        while (is_among(name, names, n));
        names[i] = name;
    }
}

/* Returns the name with "?" in place of control characters, which include NUL. */
static const char *printable(struct zn_export *x, const char *prefix, struct zn_span name)
{
    char *text = zn_export_alloc(x, strlen(prefix) + name.n + 1, 1);
    if (!text)
        return "";
    char *end = stpcpy(text, prefix);
    for (size_t i = 0; i < name.n; i++)
        end[i] = name.at[i] != '\0' ? name.at[i] : '?';
    zn_make_printable(text);
    return text;
}

static const char *name_of_source(struct zn_export *x, struct zn_source source)
{
    struct zn_text text = {0};
    if (source.role == ZN_SOURCE_MEMBER)
        zn_span_unescape(source.member, &text);
    else if (source.part > 0)
        zn_text_printf(&text, "_key%zu", source.part);
    else
        zn_text_add(&text, source.role == ZN_SOURCE_KEY ? "_key" : "_value");
    zn_export_check(x, &text);
    const char *name = printable(x, "", (struct zn_span){text.bytes, text.n});
    zn_text_free(&text);
    return name;
}

static void name_columns(struct zn_export *x, struct zn_table *table)
{
    const char *names[2 + ZN_EXPORT_COLUMNS_MAX] = {ZN_COLUMN_KEY_JSON, ZN_COLUMN_JSON};
    struct zn_column *columns[2 + ZN_EXPORT_COLUMNS_MAX];
    size_t n = 2;
    /* The members come last, so that a member called _key is the column that is renamed. */
    for (int are_members = 0; are_members <= 1; are_members++) {
        for (size_t i = 0; i < table->columns_n; i++) {
            struct zn_column *column = &table->columns[i];
            if ((column->source.role == ZN_SOURCE_MEMBER) != are_members)
                continue;
            column->name = name_of_source(x, column->source);
            names[n] = column->name;
            columns[n++] = column;
        }
    }
    zn_names_make_unique(x, names, n);
    for (size_t i = 2; i < n; i++) {
        if (names[i] != columns[i]->name)
            zn_export_warn(x,
                           "the field %s of %s is the column %s, because SQL cannot tell its name "
                           "from that of another column",
                           columns[i]->name, table->name, names[i]);
        columns[i]->name = names[i];
    }
}

static void name_tables(struct zn_export *x, struct zn_tables *tables)
{
    static const char *const built_in[] = {ZN_TABLE_FIELDS, ZN_TABLE_WORK, ZN_TABLE_OUTCOMES};
    const size_t built_in_n = sizeof built_in / sizeof *built_in;
    const char **names = zn_export_alloc(x, built_in_n + tables->layout.stored_n, sizeof *names);
    if (!names)
        return;
    memcpy(names, built_in, sizeof built_in);
    size_t n = built_in_n;
    for (size_t i = 0; i < tables->layout.stored_n; i++) {
        const struct zn_span name = tables->layout.stored[i].name;
        bool is_reserved = strncasecmp(name.at, RESERVED_PREFIX, strlen(RESERVED_PREFIX)) == 0;
        if (tables->at[i].exists)
            names[n++] = printable(x, is_reserved ? "_" : "", name);
    }
    zn_names_make_unique(x, names, n);
    n = built_in_n;
    for (size_t i = 0; i < tables->layout.stored_n; i++) {
        struct zn_table *table = &tables->at[i];
        if (!table->exists)
            continue;
        table->name = names[n++];
        if (!zn_span_is(table->stored->name, table->name))
            zn_export_warn(x, "%s is the table %s, because SQL cannot use its name",
                           printable(x, "", table->stored->name), table->name);
        name_columns(x, table);
    }
}

/* ---- the plan ---- */

void zn_tables_plan(struct zn_export *x, struct zn_tables *tables)
{
    const struct zn_layout *layout = &tables->layout;
    bool has_tags = false;
    tables->at = zn_export_alloc(x, layout->stored_n, sizeof *tables->at);
    for (size_t i = 0; i < layout->stored_n && !x->has_failed; i++) {
        struct zn_table *table = &tables->at[i];
        table->stored = &layout->stored[i];
        table->type = zn_type_read(x, table->stored->type);
        table->exists = branch_of(table)->kind == ZN_KIND_MAP;
        table->is_open = true;
        has_tags |= table->stored->is_tagged;
    }
    if (has_tags && !x->has_failed) {
        const struct pass pass = {x, tables, NULL, NULL};
        zn_export_begin_pass(x, "examined", ZN_LAYOUT_FIELDS ZN_LAYOUT_ROWS);
        visit_fields(&pass);
        visit_rows(&pass);
    }
    for (size_t i = 0; i < layout->stored_n && !x->has_failed; i++) {
        struct zn_table *table = &tables->at[i];
        assert(table->exists || !table->stored->is_table);
        if (table->exists) {
            declare_keys(x, table);
            declare_values(x, table);
        }
        table->is_open = false;
    }
    if (!x->has_failed)
        name_tables(x, tables);
}
