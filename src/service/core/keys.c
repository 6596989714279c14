/* SPDX-License-Identifier: MIT */
#include "service/core/keys.h"

#include <sodium.h>

#include "base/simulation.h"
#include "zmqnet_service.h"

/* The keys that one call evicts or sweeps beyond those that it must. So the first call after a
 * quiet day is not slow. */
#define CHORES_MAX 8

/* ---- fingerprints ---- */

static bool has_fingerprint(const struct zn_fingerprints *fingerprints, const char *digits)
{
    for (uint32_t i = 0; i < fingerprints->n; i++)
        if (memcmp(fingerprints->at[i], digits, ZN_FINGERPRINT_DIGITS) == 0)
            return true;
    return false;
}

void zn_fingerprints_add(struct zn_fingerprints *fingerprints, struct zn_slice spelling)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char digits[ZN_FINGERPRINT_DIGITS + 1];
    crypto_hash_sha256(hash, (const unsigned char *)(spelling.n > 0 ? spelling.at : ""),
                       spelling.n);
    sodium_bin2hex(digits, sizeof digits, hash, ZN_FINGERPRINT_DIGITS / 2);
    if (fingerprints->n < ZN_FINGERPRINTS_MAX && !has_fingerprint(fingerprints, digits))
        memcpy(fingerprints->at[fingerprints->n++], digits, ZN_FINGERPRINT_DIGITS);
}

bool zn_fingerprints_match(const struct zn_fingerprints *a, const struct zn_fingerprints *b)
{
    for (uint32_t i = 0; i < a->n; i++)
        if (has_fingerprint(b, a->at[i]))
            return true;
    return false;
}

/* ---- records ---- */

static void outcome_key(const struct zn_store *store, struct zn_store_key *to, struct zn_slice key)
{
    zn_store_key(store, to, ZN_RECORD_OUTCOME);
    zn_store_key_add(to, key);
}

static void time_key(const struct zn_store *store, struct zn_store_key *to,
                     const struct zn_key_outcome *outcome)
{
    zn_store_key(store, to, ZN_RECORD_OUTCOME_BY_TIME);
    zn_store_key_add_number(to, outcome->time_us);
    zn_store_key_add(to, outcome->key);
}

bool zn_keys_parse(struct zn_key_outcome *outcome, struct zn_slice key, struct zn_slice value)
{
    struct zn_slice header = zn_slice_take_until(&value, '\n');
    struct zn_fingerprints *fingerprints = &outcome->fingerprints;
    uint64_t code;
    *outcome = (struct zn_key_outcome){.key = key, .reply = value};
    if (!zn_slice_take_field(&header, &outcome->time_us) || !zn_slice_take_field(&header, &code) ||
        code >= ZMQNET_CODE_FAILED)
        return false;
    outcome->code = (int)code;
    if (header.n > 0 && header.at[0] == 'v') {
        uint64_t version;
        header = zn_slice_after(header, 1);
        if (!zn_slice_take_field(&header, &version) || version > ZN_DATA_VERSION_MAX)
            return false;
        outcome->version = (uint32_t)version;
    }
    while (header.n > 0) {
        const struct zn_slice digits = zn_slice_take_until(&header, ' ');
        if (digits.n != ZN_FINGERPRINT_DIGITS || fingerprints->n == ZN_FINGERPRINTS_MAX)
            return false;
        memcpy(fingerprints->at[fingerprints->n++], digits.at, digits.n);
    }
    return fingerprints->n > 0;
}

/* Returns the size of the record, or 0 if there is no valid record. */
static uint64_t find(const struct zn_store *store, struct zn_slice key,
                     struct zn_key_outcome *outcome)
{
    struct zn_store_key record_key;
    struct zn_slice value;
    if (key.n > ZN_WORK_KEY_MAX)
        return 0;
    outcome_key(store, &record_key, key);
    bool is_found = zn_store_get(store, &record_key, &value) && zn_keys_parse(outcome, key, value);
    return is_found ? value.n : 0;
}

bool zn_keys_find(const struct zn_store *store, struct zn_slice key, struct zn_key_outcome *outcome)
{
    return find(store, key, outcome) > 0;
}

/* Returns the size of the record. */
static uint64_t write_outcome(const struct zn_store *store, const struct zn_key_outcome *outcome)
{
    struct zn_writer *out = store->scratch;
    zn_writer_reset(out);
    zn_writer_add_field(out, outcome->time_us, 1, ' ');
    zn_writer_add_field(out, (uint64_t)outcome->code, 1, '\0');
    if (outcome->version != 0) {
        zn_writer_add(out, zn_slice_of(" v"));
        zn_writer_add_field(out, outcome->version, 1, '\0');
    }
    for (uint32_t i = 0; i < outcome->fingerprints.n; i++) {
        zn_writer_add(out, zn_slice_of(" "));
        zn_writer_add(out, (struct zn_slice){outcome->fingerprints.at[i], ZN_FINGERPRINT_DIGITS});
    }
    zn_writer_add(out, zn_slice_of("\n"));
    zn_writer_add(out, outcome->reply);

    struct zn_store_key key;
    outcome_key(store, &key, outcome->key);
    zn_store_put_scratch(store, &key);
    time_key(store, &key, outcome);
    zn_store_put(store, &key, (struct zn_slice){0});
    return out->bytes.n;
}

/* Returns the size of the deleted record, or 0 if there was none. */
static uint64_t delete_outcome(const struct zn_store *store, struct zn_slice key)
{
    struct zn_key_outcome outcome;
    struct zn_store_key record_key;
    uint64_t bytes = find(store, key, &outcome);
    if (bytes == 0)
        return 0;
    outcome_key(store, &record_key, key);
    zn_store_delete(store, record_key.at, record_key.n);
    time_key(store, &record_key, &outcome);
    zn_store_delete(store, record_key.at, record_key.n);
    return bytes;
}

static uint64_t read_total(const struct zn_store *store)
{
    struct zn_store_key key;
    struct zn_slice value;
    uint64_t bytes;
    zn_store_key(store, &key, ZN_RECORD_OUTCOME_BYTES);
    return zn_store_get(store, &key, &value) && zn_slice_take_field(&value, &bytes) ? bytes : 0;
}

static void write_total(const struct zn_store *store, uint64_t bytes)
{
    struct zn_store_key key;
    zn_store_key(store, &key, ZN_RECORD_OUTCOME_BYTES);
    zn_writer_reset(store->scratch);
    zn_writer_add_field(store->scratch, bytes, 1, '\0');
    zn_store_put_scratch(store, &key);
}

static uint64_t minus(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }

/* ---- the index by time ---- */

struct entry {
    struct zmqnet_record record;
    uint64_t time_us;
    struct zn_slice key;
};

static bool next_entry(const struct zn_store *store, bool is_reverse, struct entry *entry)
{
    struct zn_store_key prefix;
    zn_store_key(store, &prefix, ZN_RECORD_OUTCOME_BY_TIME);
    struct zmqnet_key_range range = zn_store_range(&prefix);
    range.reverse = is_reverse;
    while (zn_store_next(store, &range, &entry->record)) {
        const struct zn_slice key = zn_store_key_of(store, &entry->record);
        if (key.n > 8) {
            entry->time_us = zn_store_key_number(key.at);
            entry->key = zn_slice_after(key, 8);
            return true;
        }
    }
    return false;
}

bool zn_keys_next(const struct zn_store *store, const struct zn_key_outcome *after,
                  struct zn_key_outcome *outcome)
{
    struct zn_store_key last;
    time_key(store, &last, after);
    struct entry entry = {.record = {.key = last.at, .key_bytes = last.n}};
    while (next_entry(store, false, &entry))
        if (zn_keys_find(store, entry.key, outcome))
            return true;
    return false;
}

void zn_keys_stamp(const struct zn_store *store, uint32_t version)
{
    const uint64_t old_total = read_total(store);
    uint64_t total = old_total;
    for (struct entry entry = {0}; next_entry(store, false, &entry);) {
        struct zn_key_outcome outcome;
        uint64_t bytes = find(store, entry.key, &outcome);
        if (bytes == 0 || outcome.version != 0)
            continue;
        outcome.version = version;
        total = minus(total, bytes) + write_outcome(store, &outcome);
    }
    if (total != old_total)
        write_total(store, total);
}

bool zn_keys_sweep(const struct zn_store *store, uint64_t now_us, uint32_t n)
{
    struct entry newest = {0};
    while (next_entry(store, true, &newest) && newest.time_us > now_us) {
        if (n-- == 0)
            return true;
        ZN_SOMETIMES(true, "an idempotency key from the future gets the present time");
        struct zn_key_outcome outcome;
        uint64_t bytes = find(store, newest.key, &outcome);
        zn_store_delete(store, newest.record.key, newest.record.key_bytes);
        outcome.time_us = now_us;
        if (bytes > 0)
            write_total(store, minus(read_total(store), bytes) + write_outcome(store, &outcome));
    }
    return false;
}

void zn_keys_add(const struct zn_store *store, const struct zn_core_limits *limits,
                 const struct zn_key_outcome *outcome, uint64_t now_us)
{
    /* While keys from the future remain, the newest keys look like the oldest ones. */
    bool may_evict = now_us == 0 || !zn_keys_sweep(store, now_us, CHORES_MAX);
    uint64_t total = minus(read_total(store), delete_outcome(store, outcome->key));
    uint64_t n = zn_store_count_kind(store, ZN_RECORD_OUTCOME_BY_TIME);
    struct entry oldest = {0};
    for (uint32_t evicted_n = 0; may_evict && next_entry(store, false, &oldest); evicted_n++) {
        bool is_needed =
            n - evicted_n >= limits->keys_max || total + outcome->reply.n > limits->keys_bytes_max;
        bool has_expired = zn_keys_has_expired(limits, oldest.time_us, now_us);
        if (!is_needed && !(has_expired && evicted_n < CHORES_MAX))
            break;
        ZN_SOMETIMES(!has_expired, "an idempotency key is evicted before it has expired");
        total = minus(total, delete_outcome(store, oldest.key));
    }
    write_total(store, total + write_outcome(store, outcome));
}
