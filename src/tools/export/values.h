/* SPDX-License-Identifier: MIT */
/*
 * What stored JSON means. For example, the JSON "1.50" is a string or a decimal number, depending
 * on the type in the schema. Node.js has no types, and writes tags instead, as in {"$bigint": "1"}.
 * JSON that does not fit its type is taken as plain JSON.
 */
#ifndef ZN_TOOLS_EXPORT_VALUES_H
#define ZN_TOOLS_EXPORT_VALUES_H

#include "tools/export/export.h"
#include "tools/export/span.h"

enum zn_kind {
    ZN_KIND_NULL,
    ZN_KIND_BOOLEAN,
    ZN_KIND_INTEGER,
    ZN_KIND_FLOAT,
    /* A JSON string has the first of the next six kinds that occurs in its type. */
    ZN_KIND_STRING,
    ZN_KIND_DECIMAL,
    ZN_KIND_BYTES,
    ZN_KIND_TIME,
    ZN_KIND_TIME_OF_DAY,
    ZN_KIND_DURATION,
    ZN_KIND_LIST,   /* also a set or a tuple */
    ZN_KIND_RECORD, /* also any plain object */
    ZN_KIND_MAP,    /* a dict in Python, which is stored as an object */
    ZN_KIND_PAIRS,  /* a Map in Node.js, which is stored as an array of pairs */
    ZN_KIND_OTHER,  /* only for a branch: its values are plain JSON */
};

/* The storage classes of SQLite other than NULL, as bits. */
enum zn_class {
    ZN_CLASS_INTEGER = 1,
    ZN_CLASS_WIDE = 2, /* an integer that a double may not represent */
    ZN_CLASS_REAL = 4,
    ZN_CLASS_TEXT = 8,
    ZN_CLASS_BLOB = 16,
    ZN_CLASS_LONG = 32, /* a long number (numbers.h), which is stored as text */
};

/* A type has one branch for each member of a union. All zero means plain JSON. */
struct zn_type {
    struct zn_branch *branches;
    size_t branches_n;
    unsigned classes; /* that its values may have in SQLite */
};

struct zn_branch {
    enum zn_kind kind;
    struct zn_type key, item; /* of a table or a map. A list has only `item` */
    struct zn_field {         /* of a record. A tuple has fields without names */
        struct zn_span name;  /* as in the JSON, without the quotes */
        struct zn_type type;
        struct zn_span fallback; /* the JSON of its default, if it has one */
        struct zn_span tag;      /* the JSON of its only possible value, if it has only one */
    } * fields;
    size_t fields_n;
};

/* Reads a type from the schema. The result points into the JSON. */
struct zn_type zn_type_read(struct zn_export *x, struct zn_span json);

struct zn_value {
    enum zn_kind kind;
    struct zn_span json; /* exactly as it is stored */
    /* A number, or the inside of a string, an array or an object. It does not include a tag. */
    struct zn_span text;
    const struct zn_branch *branch; /* of a list, a record or a map; never NULL */
    bool is_tagged;                 /* tags have a meaning in this value */
};

/* `json` must be valid. */
struct zn_value zn_value_of(struct zn_span json, const struct zn_type *type, bool is_tagged);

/* Visits the contents of a list, a record, a map or a list of pairs. */
struct zn_walk {
    struct zn_value parent; /* its `text` is what remains */
    size_t position;        /* the field that is expected next */
    size_t found_n;         /* the number of the record's fields that were present */
    bool has_members_ended;
    /* The current item. The key is a string for a record, and is not set for a list. */
    struct zn_value key, item;
};

static inline struct zn_walk zn_walk_begin(struct zn_value parent)
{
    return (struct zn_walk){.parent = parent};
}

/* Returns false at the end. After the members of a record, it returns the defaults of the absent
 * fields. */
bool zn_walk_next(struct zn_walk *walk);

#endif
