/* SPDX-License-Identifier: MIT */
#include "service/core/store.h"

#include <assert.h>

static size_t prefix_bytes(const struct zn_store *store)
{
    return store->has_prefix ? ZN_RESERVED_PREFIX_BYTES : 0;
}

void zn_store_key(const struct zn_store *store, struct zn_store_key *key, enum zn_record_kind kind)
{
    key->n = prefix_bytes(store);
    memcpy(key->at, ZN_RESERVED_PREFIX, ZN_RESERVED_PREFIX_BYTES);
    key->at[key->n++] = (char)kind;
}

void zn_store_key_add(struct zn_store_key *key, struct zn_slice part)
{
    assert(part.n <= sizeof key->at - key->n);
    if (part.n > 0)
        memcpy(key->at + key->n, part.at, part.n);
    key->n += part.n;
}

void zn_store_key_add_number(struct zn_store_key *key, uint64_t number)
{
    char bytes[8];
    for (int i = 0; i < 8; i++)
        bytes[i] = (char)(number >> (56 - 8 * i));
    zn_store_key_add(key, (struct zn_slice){bytes, sizeof bytes});
}

uint64_t zn_store_key_number(const char bytes[8])
{
    uint64_t number = 0;
    for (int i = 0; i < 8; i++)
        number = number << 8 | (uint8_t)bytes[i];
    return number;
}

struct zn_slice zn_store_key_of(const struct zn_store *store, const struct zmqnet_record *record)
{
    const struct zn_slice key = {record->key, record->key_bytes};
    return zn_slice_after(key, prefix_bytes(store) + 1);
}

/* The program runs in the same transaction, so the reserved keys are visible only during each
 * access of the core. */
#define REVEALED(txn, statement)                                                                   \
    do {                                                                                           \
        bool did_hide = (txn)->hides_reserved;                                                     \
        (txn)->hides_reserved = false;                                                             \
        statement;                                                                                 \
        (txn)->hides_reserved = did_hide;                                                          \
    } while (0)

bool zn_store_get(const struct zn_store *store, const struct zn_store_key *key,
                  struct zn_slice *value)
{
    struct zmqnet_record record = {0};
    REVEALED(store->txn, (void)zmqnet_txn_get(store->txn, key->at, key->n, &record));
    *value = zn_store_value_of(&record);
    return record.key != NULL;
}

bool zn_store_next(const struct zn_store *store, const struct zmqnet_key_range *range,
                   struct zmqnet_record *record)
{
    bool is_found;
    REVEALED(store->txn, is_found = zmqnet_txn_next(store->txn, range, record));
    return is_found;
}

uint64_t zn_store_count(const struct zn_store *store, const struct zmqnet_key_range *range)
{
    uint64_t n;
    REVEALED(store->txn, n = zmqnet_txn_count(store->txn, range));
    return n;
}

void zn_store_put(const struct zn_store *store, const struct zn_store_key *key,
                  struct zn_slice value)
{
    REVEALED(store->txn, (void)zmqnet_txn_put(store->txn, key->at, key->n, value.at, value.n));
}

void zn_store_delete(const struct zn_store *store, const void *key, size_t key_bytes)
{
    REVEALED(store->txn, (void)zmqnet_txn_delete(store->txn, key, key_bytes));
}

void zn_store_put_scratch(const struct zn_store *store, const struct zn_store_key *key)
{
    if (store->scratch->has_failed)
        zn_txn_fail_for_memory(store->txn);
    else
        zn_store_put(store, key, zn_writer_slice(store->scratch));
}

uint64_t zn_store_count_kind(const struct zn_store *store, enum zn_record_kind kind)
{
    struct zn_store_key prefix;
    zn_store_key(store, &prefix, kind);
    const struct zmqnet_key_range range = zn_store_range(&prefix);
    return zn_store_count(store, &range);
}
