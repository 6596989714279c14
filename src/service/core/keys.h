/* SPDX-License-Identifier: MIT */
/*
 * Idempotency keys, as in the IETF's draft of the Idempotency-Key header. Each key has a record
 * with the outcome of its call, which is written in the same transaction as the call's changes. An
 * index by time finds the oldest keys, which later calls evict.
 */
#ifndef ZN_SERVICE_CORE_KEYS_H
#define ZN_SERVICE_CORE_KEYS_H

#include "service/core/store.h"

#define ZN_FINGERPRINT_DIGITS 24
#define ZN_FINGERPRINTS_MAX 2

/* What identifies a call. A call may have two spellings, such as with and without the arguments
 * that have their defaults. Two calls are the same if they share a fingerprint. */
struct zn_fingerprints {
    uint32_t n;
    char at[ZN_FINGERPRINTS_MAX][ZN_FINGERPRINT_DIGITS];
};

/* Adds the fingerprint of a spelling, unless the set already has it, or is full. */
void zn_fingerprints_add(struct zn_fingerprints *fingerprints, struct zn_slice spelling);
bool zn_fingerprints_match(const struct zn_fingerprints *a, const struct zn_fingerprints *b);

struct zn_key_outcome {
    struct zn_slice key;
    uint64_t time_us;
    int code;
    /* The version of the data when the call ran. It is 0 if no function has changed its meaning
     * since then, so a call never needs to store it. */
    uint32_t version;
    struct zn_fingerprints fingerprints;
    struct zn_slice reply;
};

/* The longest reply that can be stored. */
#define ZN_KEY_REPLY_BYTES_MAX (ZMQNET_RECORD_VALUE_MAX - 100)

/* Returns false if the record is malformed. The outcome points into the arguments. */
bool zn_keys_parse(struct zn_key_outcome *outcome, struct zn_slice key, struct zn_slice value);
/* Also finds a key that has expired, but has not been evicted yet. */
bool zn_keys_find(const struct zn_store *store, struct zn_slice key,
                  struct zn_key_outcome *outcome);
/* Finds the outcome after `after` in the order of time. If after->key is empty, finds the first. */
bool zn_keys_next(const struct zn_store *store, const struct zn_key_outcome *after,
                  struct zn_key_outcome *outcome);

static inline bool zn_keys_has_expired(const struct zn_core_limits *limits, uint64_t time_us,
                                       uint64_t now_us)
{
    return time_us + limits->key_age_us < now_us;
}

/* Stores an outcome, and replaces any outcome of the same key. Also evicts a few keys that have
 * expired by `now_us`, and the oldest keys if a limit is exceeded. */
void zn_keys_add(const struct zn_store *store, const struct zn_core_limits *limits,
                 const struct zn_key_outcome *outcome, uint64_t now_us);
/* For a migration that changes the meaning of a function. Gives this version to each outcome that
 * has none. */
void zn_keys_stamp(const struct zn_store *store, uint32_t version);
/* Gives the present time to at most `n` keys from the future. Returns whether more remain. */
bool zn_keys_sweep(const struct zn_store *store, uint64_t now_us, uint32_t n);

#endif
