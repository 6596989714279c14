/* SPDX-License-Identifier: MIT */
/* The value that SQLite stores for a stored value. docs/guides/sql.md lists the conversions. */
#ifndef ZN_TOOLS_EXPORT_CELLS_H
#define ZN_TOOLS_EXPORT_CELLS_H

#include "tools/export/numbers.h"
#include "tools/export/values.h"

struct zn_cell {
    unsigned class; /* one bit of enum zn_class, or 0 for NULL */
    int64_t integer;
    double real;
    struct zn_span bytes; /* of a text or a blob, or the digits of a REAL or a long number */
    bool is_in_buffer;    /* otherwise `bytes` points into the stored value */
    /* The value, or a value nested in it, differs from the stored value. For example, a time is
     * after the year 9999. */
    bool is_inexact;
    bool has_long_inside;  /* JSON has a long number, as a string */
    uint64_t long_members; /* a Bloom filter of the names of the members that lead to those */
};

/* Replaces the contents of `buffer`. The caller must check whether it has run out of memory. */
struct zn_cell zn_cell_of(const struct zn_value *value, struct zn_text *buffer);
/* The bits of a name in `long_members`. */
uint64_t zn_cell_member_bits(struct zn_span name);

#endif
