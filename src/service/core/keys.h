/* SPDX-License-Identifier: MIT */
/*
 * Idempotency keys, as in the IETF's draft of the Idempotency-Key header. Each key has a record
 * with the outcome of its call, which is written in the same transaction as the call's changes. An
 * index by time finds the keys that expire next.
 *
 *   - A key is deleted only when its lifetime has ended, and no task holds it (holds.h). A key that
 *     is still held then gets the present time instead, so its lifetime starts again.
 *   - Keys may take half of the store's limit. While that share is full, no new key is accepted.
 *   - Each call that adds a key, each refused call and each dispatch deletes some expired keys.
 *
 * A leader of 0.5.0 knows only the outcomes, their index, and the first field of the totals. It
 * drops the second field, which tells the next leader to count again.
 */
#ifndef ZN_SERVICE_CORE_KEYS_H
#define ZN_SERVICE_CORE_KEYS_H

#include "service/core/holds.h"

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
    uint64_t time_us; /* at which its lifetime has started */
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
/* Also finds a key that has expired, but has not been deleted yet. */
bool zn_keys_find(const struct zn_store *store, struct zn_slice key,
                  struct zn_key_outcome *outcome);
/* Finds the outcome after `after` in the order of time. If after->key is empty, finds the first. */
bool zn_keys_next(const struct zn_store *store, const struct zn_key_outcome *after,
                  struct zn_key_outcome *outcome);

/* The keys of a service, during one transaction. */
struct zn_key_table {
    const struct zn_store *store;
    const struct zn_core_limits *limits;
    uint64_t now_us;
};

/* ---- lifetimes ---- */

struct zn_key_lifetimes {
    uint64_t declared_us;
    /* An operator's limit on the lifetime of every key, or 0. */
    uint64_t shortened_us;
    /* If not 0: an earlier release has declared this longer lifetime, and the keys with a time up
     * to `earlier_until_us` keep it. */
    uint64_t earlier_us, earlier_until_us;
};

[[nodiscard]] struct zn_key_lifetimes zn_keys_lifetimes(const struct zn_key_table *table);
/* Returns the lifetime of a key that has this time. */
[[nodiscard]] uint64_t zn_keys_lifetime_us(const struct zn_key_lifetimes *lifetimes,
                                           uint64_t time_us);
/* Sets `shortened_us`. */
void zn_keys_shorten(const struct zn_key_table *table, uint64_t lifetime_us);

/* ---- calls ---- */

/* What is known about the caller that uses a key. */
struct zn_key_user {
    struct zn_slice task; /* the id of the task that the call names, or empty */
    bool is_own_task;     /* the call has the authority of a task */
};

/* Finds a key that has not expired. */
[[nodiscard]] bool zn_keys_look_up(const struct zn_key_table *table, struct zn_slice key,
                                   struct zn_key_outcome *outcome);
/* Returns whether a new key is accepted. If the share is full, deletes expired keys first. */
bool zn_keys_make_room(const struct zn_key_table *table, const struct zn_key_user *user);
/* Stores an outcome, and replaces any outcome of the same key. Returns the time at which
 * zn_keys_tend() must run at the latest. */
[[nodiscard]] uint64_t zn_keys_add(const struct zn_key_table *table,
                                   const struct zn_key_outcome *outcome,
                                   const struct zn_key_user *user);
/* For a repeat. If the caller is a task, that task now holds the key too. This may exceed the size
 * limit of the store, because a repeat must be answered even in a full store. */
void zn_keys_repeat(const struct zn_key_table *table, struct zn_slice key,
                    const struct zn_key_user *user);

/* ---- maintenance ---- */

/* For a dispatch. Deletes a batch of expired keys, and gives the present time to a batch of keys
 * from the future. Returns the time of the next such work, or UINT64_MAX. */
[[nodiscard]] uint64_t zn_keys_tend(const struct zn_key_table *table);
/* For a migration that changes the meaning of a function. Gives this version to each outcome that
 * has none. */
void zn_keys_stamp(const struct zn_key_table *table, uint32_t version);
/* For an import, which is not subject to the share. */
void zn_keys_import(const struct zn_key_table *table, const struct zn_key_outcome *outcome);
void zn_keys_import_hold(const struct zn_key_table *table, const struct zn_key_hold *hold);

struct zn_key_usage {
    uint64_t bytes;       /* as the size limit of the store counts them */
    uint64_t lifetime_us; /* of a new key */
    /* 0 while there is enough room. Otherwise the lifetime with which the keys would take half of
     * their share, at the recent rate of calls. */
    uint64_t fitting_us;
};

/* Takes logarithmic time, and works in a read-only transaction. */
[[nodiscard]] struct zn_key_usage zn_keys_usage(const struct zn_key_table *table,
                                                uint64_t records_bytes_max);

#endif
