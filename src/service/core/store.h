/* SPDX-License-Identifier: MIT */
/*
 * The core's part of the record store. docs/reference/service-protocol.md specifies the records.
 *
 * In a service written in C, every key of the core begins with ZN_RESERVED_PREFIX. The packages
 * choose all keys of their services, so they reserve the letters below, without a prefix. The
 * functions of this header add and remove the prefix, so no other file knows of it.
 */
#ifndef ZN_SERVICE_CORE_STORE_H
#define ZN_SERVICE_CORE_STORE_H

#include "records/txn.h"
#include "service/core/limits.h"
#include "service/core/slice.h"

/* The first byte of each key, after the prefix. */
enum zn_record_kind {
    ZN_RECORD_OUTCOME_BYTES = 'b',   /* the size of the idempotency keys */
    ZN_RECORD_CURSOR = 'c',          /* of the index that is being built */
    ZN_RECORD_OUTCOME_BY_TIME = 'e', /* an index of the outcomes */
    ZN_RECORD_HOLD = 'h',            /* holds.h */
    ZN_RECORD_INDEX = 'i',           /* the entries of the release's indexes */
    ZN_RECORD_OUTCOME = 'k',         /* by idempotency key */
    ZN_RECORD_LIFETIMES = 'l',       /* struct zn_key_lifetimes */
    ZN_RECORD_MANIFEST = 'm',        /* manifest.h */
    ZN_RECORD_LEDGER = 'n',          /* struct zn_ledger */
    ZN_RECORD_QUEUE = 'q',           /* an index of the items */
    ZN_RECORD_REVISION = 'r',        /* manifest.h */
    ZN_RECORD_SCHEMA = 's',          /* manifest.h */
    ZN_RECORD_ITEM = 'w',            /* by id */
};

struct zn_store {
    zmqnet_txn *txn;
    bool has_prefix;
    struct zn_writer *scratch; /* for the value that is being written */
};

/* A key or a bound. Each part is bounded by the limits of its own kind, so the parts always fit. */
struct zn_store_key {
    size_t n;
    char at[ZN_RESERVED_PREFIX_BYTES + ZN_WORK_KEY_MAX + 64];
};

/* Begins a key. */
void zn_store_key(const struct zn_store *store, struct zn_store_key *key, enum zn_record_kind kind);
void zn_store_key_add(struct zn_store_key *key, struct zn_slice part);
/* Adds 8 bytes that sort as the number does. */
void zn_store_key_add_number(struct zn_store_key *key, uint64_t number);
uint64_t zn_store_key_number(const char bytes[8]);

/* Returns the keys that begin with `prefix`. The range points into it. */
static inline struct zmqnet_key_range zn_store_range(const struct zn_store_key *prefix)
{
    return (struct zmqnet_key_range){.prefix = prefix->at, .prefix_bytes = prefix->n};
}

/* Returns a record's key without the prefix and the kind. */
struct zn_slice zn_store_key_of(const struct zn_store *store, const struct zmqnet_record *record);

static inline struct zn_slice zn_store_value_of(const struct zmqnet_record *record)
{
    return (struct zn_slice){record->value, record->value_bytes};
}

/* These are the functions of zmqnet_txn.h. The transaction remembers a failed write. */
bool zn_store_get(const struct zn_store *store, const struct zn_store_key *key,
                  struct zn_slice *value);
bool zn_store_next(const struct zn_store *store, const struct zmqnet_key_range *range,
                   struct zmqnet_record *record);
uint64_t zn_store_count(const struct zn_store *store, const struct zmqnet_key_range *range);
void zn_store_put(const struct zn_store *store, const struct zn_store_key *key,
                  struct zn_slice value);
void zn_store_delete(const struct zn_store *store, const void *key, size_t key_bytes);

/* Puts the contents of store->scratch. */
void zn_store_put_scratch(const struct zn_store *store, const struct zn_store_key *key);
uint64_t zn_store_count_kind(const struct zn_store *store, enum zn_record_kind kind);

#endif
