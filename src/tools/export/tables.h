/* SPDX-License-Identifier: MIT */
/*
 * The tables and columns that a service gets in SQLite. This file does not use SQLite itself.
 *
 * Every table of the service gets a table. So does every ordinary field that is a dict or a Map,
 * because it is used in the same way. The columns follow from the schema. For data from Node.js,
 * they are inferred in a separate pass over the rows.
 */
#ifndef ZN_TOOLS_EXPORT_TABLES_H
#define ZN_TOOLS_EXPORT_TABLES_H

#include "tools/export/cells.h"
#include "tools/export/layout.h"

/* The tables that every service gets, and the last two columns of every other table. */
#define ZN_TABLE_FIELDS "_fields"
#define ZN_TABLE_WORK "_work"
#define ZN_TABLE_OUTCOMES "_idempotency_keys"
#define ZN_COLUMN_KEY_JSON "_key_json"
#define ZN_COLUMN_JSON "_json"

/* What a column contains. */
struct zn_source {
    enum { ZN_SOURCE_KEY, ZN_SOURCE_MEMBER, ZN_SOURCE_VALUE } role;
    size_t part;           /* of a key that is a tuple, counted from 1; otherwise 0 */
    struct zn_span member; /* the name of a member, as in the JSON */
};

struct zn_column {
    struct zn_source source;
    const char *name;
    unsigned classes;   /* of its values */
    uint64_t inexact_n; /* the number of its cells that are inexact */
    bool has_long_inside;
};

/* Whether the column has long numbers, and otherwise only numbers. */
static inline bool zn_column_is_long(const struct zn_column *column)
{
    return (column->classes & (ZN_CLASS_LONG | ZN_CLASS_TEXT | ZN_CLASS_BLOB)) == ZN_CLASS_LONG;
}

/* There is one for each element of zn_layout.stored. */
struct zn_table {
    const struct zn_stored *stored;
    struct zn_type type;
    bool exists;      /* false for an ordinary field that gets no table */
    bool is_written;  /* an ordinary field has a record */
    bool is_open;     /* columns may still be added */
    bool has_omitted; /* a member has no column */
    bool is_inexact;  /* the value of an ordinary field */
    const char *name;
    struct zn_column *columns;
    size_t columns_n, columns_max;
    size_t position; /* the column that is expected next */
};

struct zn_tables {
    struct zn_layout layout;
    struct zn_table *at; /* layout.stored_n elements */
    struct zn_text buffer;
    uint64_t long_members; /* of all cells */
    bool has_long_field;   /* an ordinary field is a long number, or contains one */
};

/* Decides the tables, the columns and their names. `tables` must be zeroed, except for its open
 * layout. Free `buffer` afterwards. */
void zn_tables_plan(struct zn_export *x, struct zn_tables *tables);

struct zn_tables_visitor {
    /* Called for each ordinary field, with its default if it has no record. */
    void (*field)(const struct zn_table *field, struct zn_span json, const struct zn_cell *cell,
                  void *arg);
    /* Called for each cell of a row that has a value, and then for the row. */
    void (*cell)(const struct zn_table *table, size_t column, const struct zn_cell *cell,
                 void *arg);
    void (*row)(const struct zn_table *table, struct zn_span key, struct zn_span json, void *arg);
    void *arg;
};

/* Visits all fields and rows, and then warns about inexact and omitted values.
 *
 * A schema does not say which columns have long numbers, and a further pass would slow down every
 * export. So a visit returns false if it has found such a column. The caller must then create the
 * tables again, and repeat the visit. */
[[nodiscard]] bool zn_tables_visit(struct zn_export *x, struct zn_tables *tables,
                                   const struct zn_tables_visitor *visitor);

/* Makes the names differ in more than the case of ASCII letters, as SQLite requires. The first of
 * several equal names is kept, and the others get a suffix such as _2. */
void zn_names_make_unique(struct zn_export *x, const char **names, size_t n);

#endif
