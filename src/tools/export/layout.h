/* SPDX-License-Identifier: MIT */
/*
 * Reads the records of a service in Python or Node.js, which docs/reference/service-protocol.md
 * specifies. A malformed record fails the export, so all JSON that this module returns is valid.
 */
#ifndef ZN_TOOLS_EXPORT_LAYOUT_H
#define ZN_TOOLS_EXPORT_LAYOUT_H

#include "service/core/keys.h"
#include "tools/export/export.h"
#include "tools/export/span.h"

/* An ordinary field or a table, as the schema describes it. */
struct zn_stored {
    struct zn_span name_json, name;
    struct zn_span type;     /* JSON, for zn_type_read() */
    struct zn_span fallback; /* the JSON of its default, if it has one */
    bool is_table;
    bool is_tagged;     /* Node.js has created it, so its JSON may contain tags such as $date */
    struct zn_span key; /* the key of a field's record, or the prefix of a table's records */
};

struct zn_layout {
    struct zn_span format, version, fields; /* the JSON of these members of the schema */
    struct zn_span declared;                /* likewise, if the schema has that member */
    struct zn_stored *stored;
    size_t stored_n;
    size_t last; /* the index in `stored` of the previous record's field or table */
};

/* Reads the schema. Returns false if the export has failed, or if there is no schema, as in a
 * service in C. */
bool zn_layout_open(struct zn_export *x, struct zn_layout *layout);

/* The first bytes of the keys of the records that contain data. All others are derived. */
#define ZN_LAYOUT_FIELDS "f"
#define ZN_LAYOUT_ROWS "t"
#define ZN_LAYOUT_WORK "w"
#define ZN_LAYOUT_OUTCOMES "k"
#define ZN_LAYOUT_HOLDS "h"
#define ZN_LAYOUT_DATA ZN_LAYOUT_FIELDS ZN_LAYOUT_ROWS ZN_LAYOUT_WORK ZN_LAYOUT_OUTCOMES

/* Selects the records of one of these kinds, for the matching function below. Those functions
 * return false at the end or after a failure. Their spans are valid until the next call. */
static inline void zn_layout_seek(struct zn_export *x, const char *kind)
{
    zn_export_seek(x, (uint8_t)*kind, (uint8_t)*kind);
}

/* A row, or an ordinary field that has been written. */
struct zn_row {
    size_t stored;             /* an index in zn_layout.stored */
    struct zn_span key, value; /* JSON; a field has no key */
};

bool zn_layout_next_field(struct zn_export *x, struct zn_layout *layout, struct zn_row *field);
bool zn_layout_next_row(struct zn_export *x, struct zn_layout *layout, struct zn_row *row);

/* A timer, a periodic command or a task. */
struct zn_work_row {
    struct zn_span id, kind, function;
    struct zn_span key; /* of a timer that has one */
    bool is_periodic, is_suspended;
    const char *state; /* "pending", "running" or "suspended" */
    int64_t due_us, serial, failures;
    struct zn_span error; /* a JSON string that says why the last attempt failed, if it did */
    struct zn_span call;  /* a JSON object with at least the member "call" */
};

bool zn_layout_next_work(struct zn_export *x, struct zn_work_row *work);

/* The outcome of the call with an idempotency key. */
struct zn_call_outcome {
    struct zn_span key;
    int64_t time_us, code;
    uint32_t version;                           /* as in struct zn_key_outcome */
    struct zn_span hashes[ZN_FINGERPRINTS_MAX]; /* in `digits`; the second may be absent */
    struct zn_span reply;                       /* any bytes */
    char digits[ZN_FINGERPRINTS_MAX][ZN_FINGERPRINT_DIGITS];
};

/* A task's hold on an idempotency key. */
[[nodiscard]] bool zn_layout_next_hold(struct zn_export *x, struct zn_key_hold *hold);

bool zn_layout_next_outcome(struct zn_export *x, struct zn_call_outcome *outcome);

#endif
