/* SPDX-License-Identifier: MIT */
/*
 * Finds the places where a query would compare a long number (numbers.h) as text.
 *
 * A column of long numbers has TEXT affinity and a numeric collation, so SQLite compares and sorts
 * the column correctly. But the result of max(), coalesce() or CASE has neither of the two
 * (sqlite.org/datatype3.html, sections 3.2 and 7.1). `max(price) > 5` would always be true, because
 * all text sorts after all numbers. SQLite has no hook for comparisons, and exposes no syntax tree.
 * So this module follows each such value outwards through the tokens of the query.
 *
 * It knows columns only by their names. So it may refuse a query that compares a column of the same
 * name in another table.
 */
#ifndef ZN_TOOLS_EXPORT_USES_H
#define ZN_TOOLS_EXPORT_USES_H

#include <sqlite3.h>

#include "tools/export/export.h"

/* How an expression holds its numbers. Each form allows fewer uses than the one before it. */
enum zn_form {
    ZN_FORM_UNKNOWN,  /* it has no long numbers */
    ZN_FORM_INTEGER,  /* as the next form, for a column that has only integers */
    ZN_FORM_NUMERIC,  /* a column of numbers, which converts any text that it is compared with */
    ZN_FORM_COLLATED, /* a column of long numbers */
    ZN_FORM_MIXED,    /* only its long numbers are text, so a test for equality is right */
    ZN_FORM_TEXT,     /* all of its numbers are text */
};

struct zn_uses {
    struct zn_export *x;
    struct zn_token *tokens;
    size_t tokens_n;
    uint64_t long_members; /* as in struct zn_cell, for all columns */
    bool reads_long;       /* a column with long numbers */
    bool reads_mixed;      /* a column of the form ZN_FORM_MIXED */
    /* The query reads stored JSON, whose long integers json_extract() would round. */
    bool reads_raw_json;
    bool has_text_table; /* a subquery in FROM or WITH returns long numbers without the collation */
    bool has_marked;     /* another name has got a form */
};

/* SQLite must have accepted `sql`. */
void zn_uses_open(struct zn_uses *uses, struct zn_export *x, const char *sql);
/* Call this for each column that the query reads, before the functions below. */
void zn_uses_add_column(struct zn_uses *uses, const char *name, enum zn_form form);

/* Fails the export if the query would compare a long number as text, and returns false. */
[[nodiscard]] bool zn_uses_check(struct zn_uses *uses);

/* How to bind the value of a parameter. */
struct zn_long_value {
    /* It is a whole decimal that fits into 64 bits. The result: bind it as an integer. */
    bool is_integer;
    bool exists;   /* it has too many digits for a decimal in a REAL */
    bool is_float; /* a REAL preserves it nevertheless */
    bool is_text;  /* the result: bind it as text, and not as a REAL */
};

/* `values` has an element for each parameter of the statement. */
void zn_uses_choose_parameters(struct zn_uses *uses, sqlite3_stmt *statement,
                               struct zn_long_value *values);

/* Whether sum() may return a long number as text. Call this last. */
bool zn_uses_allow_long_sums(struct zn_uses *uses);

#endif
