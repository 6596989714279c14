/* SPDX-License-Identifier: MIT */
/* The value that SQLite stores for a stored value. docs/guides/sql.md lists the conversions. */
#ifndef ZN_TOOLS_EXPORT_CELLS_H
#define ZN_TOOLS_EXPORT_CELLS_H

#include "tools/export/values.h"

/* A double preserves every decimal number with at most this many significant digits. */
#define ZN_DOUBLE_DIGITS 15

struct zn_cell {
    unsigned class; /* one bit of enum zn_class, or 0 for NULL */
    int64_t integer;
    double real;
    struct zn_span bytes; /* of a text or a blob */
    bool is_in_buffer;    /* otherwise `bytes` points into the stored value */
    /* The value, or a value nested in it, differs from the stored value. For example, a number has
     * too many digits. */
    bool is_inexact;
};

/* Replaces the contents of `buffer`. The caller must check whether it has run out of memory. */
struct zn_cell zn_cell_of(const struct zn_value *value, struct zn_text *buffer);

#endif
