/* SPDX-License-Identifier: MIT */
#include "service/core/keys.h"

#include <sodium.h>

#include "base/simulation.h"
#include "records/limits.h"
#include "zmqnet_service.h"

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
        if (key.n > 8 && key.n - 8 <= ZN_WORK_KEY_MAX) {
            entry->time_us = zn_store_key_number(key.at);
            entry->key = zn_slice_after(key, 8);
            return true;
        }
    }
    return false;
}

static bool first_entry_after(const struct zn_store *store, uint64_t time_us, struct entry *entry)
{
    struct zn_store_key bound;
    time_key(store, &bound, &(struct zn_key_outcome){.time_us = time_us + 1});
    *entry = (struct entry){.record = {.key = bound.at, .key_bytes = bound.n}};
    return next_entry(store, false, entry);
}

static uint64_t count_entries_since(const struct zn_store *store, uint64_t time_us)
{
    struct zn_store_key prefix, from;
    zn_store_key(store, &prefix, ZN_RECORD_OUTCOME_BY_TIME);
    time_key(store, &from, &(struct zn_key_outcome){.time_us = time_us});
    struct zmqnet_key_range range = zn_store_range(&prefix);
    range.from = from.at;
    range.from_bytes = from.n;
    return zn_store_count(store, &range);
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

/* ---- records that consist of numbers ---- */

/* Returns how many of the `n` numbers the record has. The others stay as they are. */
static size_t read_numbers(const struct zn_store *store, enum zn_record_kind kind,
                           uint64_t *numbers, size_t n)
{
    struct zn_store_key key;
    struct zn_slice value;
    size_t found_n = 0;
    zn_store_key(store, &key, kind);
    if (zn_store_get(store, &key, &value))
        for (uint64_t number; found_n < n && zn_slice_take_field(&value, &number);)
            numbers[found_n++] = number;
    return found_n;
}

static void write_numbers(const struct zn_store *store, enum zn_record_kind kind,
                          const uint64_t *numbers, size_t n)
{
    struct zn_store_key key;
    zn_store_key(store, &key, kind);
    zn_writer_reset(store->scratch);
    for (size_t i = 0; i < n; i++)
        zn_writer_add_field(store->scratch, numbers[i], 1, i + 1 < n ? ' ' : '\0');
    zn_store_put_scratch(store, &key);
}

/* ---- lifetimes ---- */

static struct zn_key_lifetimes stored_lifetimes(const struct zn_store *store)
{
    uint64_t numbers[4] = {ZN_KEY_LIFETIME_US};
    read_numbers(store, ZN_RECORD_LIFETIMES, numbers, 4);
    return (struct zn_key_lifetimes){numbers[0], numbers[1], numbers[2], numbers[3]};
}

/* Applies the declaration of this release. */
static struct zn_key_lifetimes redeclare(const struct zn_key_table *table,
                                         struct zn_key_lifetimes stored)
{
    struct zn_key_lifetimes now = {table->limits->key_lifetime_us, stored.shortened_us, 0, 0};
    if (stored.declared_us > now.declared_us) {
        stored.earlier_us = zn_later(stored.earlier_us, stored.declared_us);
        stored.earlier_until_us = UINT64_MAX;
    }
    struct entry oldest = {}, newest = {};
    if (stored.earlier_us > now.declared_us && next_entry(table->store, false, &oldest) &&
        oldest.time_us <= stored.earlier_until_us && next_entry(table->store, true, &newest)) {
        now.earlier_us = stored.earlier_us;
        now.earlier_until_us = zn_earlier(stored.earlier_until_us, newest.time_us);
    }
    return now;
}

struct zn_key_lifetimes zn_keys_lifetimes(const struct zn_key_table *table)
{
    return redeclare(table, stored_lifetimes(table->store));
}

uint64_t zn_keys_lifetime_us(const struct zn_key_lifetimes *lifetimes, uint64_t time_us)
{
    const bool is_earlier = lifetimes->earlier_us != 0 && time_us <= lifetimes->earlier_until_us;
    const uint64_t declared_us = is_earlier ? lifetimes->earlier_us : lifetimes->declared_us;
    return lifetimes->shortened_us != 0 ? zn_earlier(declared_us, lifetimes->shortened_us)
                                        : declared_us;
}

/* Returns the last time at which a key with this time is valid. */
static uint64_t end_of(const struct zn_key_lifetimes *lifetimes, uint64_t time_us)
{
    return time_us + zn_keys_lifetime_us(lifetimes, time_us);
}

/* Finds the key whose lifetime ends first. */
static bool first_to_end(const struct zn_store *store, const struct zn_key_lifetimes *lifetimes,
                         struct entry *first)
{
    struct entry later;
    *first = (struct entry){};
    if (!next_entry(store, false, first))
        return false;
    if (lifetimes->earlier_us != 0 &&
        first_entry_after(store, lifetimes->earlier_until_us, &later) &&
        end_of(lifetimes, later.time_us) < end_of(lifetimes, first->time_us))
        *first = later;
    return true;
}

/* ---- edits ---- */

/* Every change of the keys is made between begin_edit() and end_edit(). Nothing else may write
 * meanwhile, so the growth of the store is that of the keys. */
struct edit {
    const struct zn_key_table *table;
    const struct zn_store *store;
    struct zn_key_lifetimes stored, lifetimes;
    uint64_t outcome_bytes; /* of the values of all outcomes */
    /* The size of all keys, and of the whole store, at the beginning. */
    uint64_t begin_bytes, begin_store_bytes;
    bool has_changed;
};

static uint64_t minus(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }

static uint64_t used_bytes(const struct edit *edit)
{
    return minus(edit->begin_bytes + edit->store->txn->tree->bytes, edit->begin_store_bytes);
}

static uint64_t share_bytes(const struct zn_core_limits *limits, uint64_t records_bytes_max)
{
    return zn_earlier(records_bytes_max / 2, limits->keys_bytes_max);
}

/* The service's own tasks have a reserve, so that work that has been accepted can finish. */
static bool has_room(const struct edit *edit, bool may_use_reserve)
{
    const uint64_t share =
        share_bytes(edit->table->limits, edit->store->txn->share->quota->bytes_max);
    return used_bytes(edit) < share + (may_use_reserve ? share / ZN_KEY_RESERVE_DIVISOR : 0);
}

/* After a leader of 0.5.0, which keeps at most 100,000 keys, and leaves their holds behind. */
static uint64_t count_again(const struct zn_store *store)
{
    struct zn_key_outcome outcome;
    struct zn_key_hold hold;
    for (struct zmqnet_record record = {};
         zn_hold_next(store, (struct zn_slice){}, &record, &hold);)
        if (!zn_keys_find(store, hold.key, &outcome))
            zn_store_delete(store, record.key, record.key_bytes);

    static constexpr enum zn_record_kind KINDS[] = {ZN_RECORD_OUTCOME, ZN_RECORD_OUTCOME_BY_TIME,
                                                    ZN_RECORD_HOLD};
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof KINDS / sizeof *KINDS; i++) {
        struct zn_store_key prefix;
        zn_store_key(store, &prefix, KINDS[i]);
        const struct zmqnet_key_range range = zn_store_range(&prefix);
        for (struct zmqnet_record record = {}; zn_store_next(store, &range, &record);)
            bytes += record.key_bytes + record.value_bytes + ZN_RECORD_OVERHEAD_BYTES;
    }
    return bytes;
}

static struct edit begin_edit(const struct zn_key_table *table)
{
    const struct zn_store *store = table->store;
    uint64_t totals[2] = {};
    const bool is_outdated = read_numbers(store, ZN_RECORD_OUTCOME_BYTES, totals, 2) == 1;
    if (is_outdated)
        totals[1] = count_again(store);
    const struct zn_key_lifetimes stored = stored_lifetimes(store);
    return (struct edit){
        .table = table,
        .store = store,
        .stored = stored,
        .lifetimes = redeclare(table, stored),
        .outcome_bytes = totals[0],
        .begin_bytes = totals[1],
        .begin_store_bytes = store->txn->tree->bytes,
        .has_changed = is_outdated,
    };
}

static void end_edit(const struct edit *edit)
{
    const struct zn_key_lifetimes *now = &edit->lifetimes;
    const uint64_t totals[] = {edit->outcome_bytes, used_bytes(edit)};
    const uint64_t lifetimes[] = {now->declared_us, now->shortened_us, now->earlier_us,
                                  now->earlier_until_us};
    if (edit->has_changed || totals[1] != edit->begin_bytes)
        write_numbers(edit->store, ZN_RECORD_OUTCOME_BYTES, totals, 2);
    if (memcmp(now, &edit->stored, sizeof *now) != 0)
        write_numbers(edit->store, ZN_RECORD_LIFETIMES, lifetimes, 4);
}

/* Replaces any outcome of the same key. The holds of the key stay. */
static void write_outcome(struct edit *edit, const struct zn_key_outcome *outcome)
{
    const struct zn_store *store = edit->store;
    struct zn_key_outcome old;
    struct zn_store_key key;
    const uint64_t old_bytes = find(store, outcome->key, &old);
    if (old_bytes > 0 && old.time_us != outcome->time_us) {
        time_key(store, &key, &old);
        zn_store_delete(store, key.at, key.n);
    }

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

    outcome_key(store, &key, outcome->key);
    zn_store_put_scratch(store, &key);
    time_key(store, &key, outcome);
    zn_store_put(store, &key, (struct zn_slice){0});
    edit->outcome_bytes = minus(edit->outcome_bytes, old_bytes) + out->bytes.n;
    edit->has_changed = true;
}

/* Starts the lifetime of a key again. */
static void renew(struct edit *edit, struct zn_key_outcome outcome)
{
    outcome.time_us = edit->table->now_us;
    write_outcome(edit, &outcome);
}

/* Returns the size of the entry's outcome. An entry without an outcome is deleted, because it would
 * otherwise be the first one for ever. */
static uint64_t read_entry(struct edit *edit, const struct entry *entry,
                           struct zn_key_outcome *outcome)
{
    const uint64_t bytes = find(edit->store, entry->key, outcome);
    if (bytes > 0 && outcome->time_us == entry->time_us)
        return bytes;
    zn_store_delete(edit->store, entry->record.key, entry->record.key_bytes);
    return 0;
}

/* ---- holds ---- */

static bool is_in_force(const struct zn_key_table *table, const struct zn_key_hold *hold)
{
    return hold->until_us != 0 ? hold->until_us >= table->now_us
                               : zn_task_exists(table->store, hold->task);
}

/* A key that contains the id of a task of this service is held without a record. */
static bool names_own_task(const struct zn_store *store, struct zn_slice key)
{
    for (struct zn_slice id; zn_task_id_take(&key, &id);)
        if (zn_task_exists(store, id))
            return true;
    return false;
}

static bool is_held(const struct zn_key_table *table, struct zn_slice key)
{
    struct zn_key_hold hold;
    for (struct zmqnet_record record = {}; zn_hold_next(table->store, key, &record, &hold);)
        if (is_in_force(table, &hold))
            return true;
    return names_own_task(table->store, key);
}

static uint64_t end_of_retries_us(const struct zn_key_table *table, struct zn_slice task)
{
    return zn_earlier(table->now_us + zn_task_id_period_us(task, table->limits),
                      ZN_WORK_TIME_MAX_US);
}

/* Like is_held(), but deletes the holds that have ended on the way. */
static bool review_holds(const struct zn_key_table *table, struct zn_slice key)
{
    struct zn_key_hold hold;
    for (struct zmqnet_record record = {}; zn_hold_next(table->store, key, &record, &hold);) {
        if (hold.until_us > end_of_retries_us(table, hold.task)) { /* the time has gone back */
            hold.until_us = end_of_retries_us(table, hold.task);
            zn_hold_write(table->store, &hold);
        }
        if (is_in_force(table, &hold))
            return true;
        zn_store_delete(table->store, record.key, record.key_bytes);
    }
    return names_own_task(table->store, key);
}

/* Returns whether the task now holds the key. Any client can name a task of another service, so
 * such a task adds a record only if `may_add` is set. */
static bool hold_for(const struct zn_key_table *table, struct zn_slice key, struct zn_slice task,
                     bool may_add)
{
    struct zn_key_hold hold;
    const bool has_record = zn_hold_find(table->store, key, task, &hold);
    if (zn_task_exists(table->store, task)) {
        hold.until_us = 0;
    } else if (has_record ? hold.until_us != 0 : may_add) {
        hold.until_us = end_of_retries_us(table, task);
    } else {
        return false; /* its record says that the task was ours, or there is no room */
    }
    zn_hold_write(table->store, &hold);
    return true;
}

/* A call of a service in C does not say which task has made it. So each task that is running holds
 * the key. If that does not narrow it down, the key lasts as for a task of another service. */
static void hold_for_running_tasks(const struct zn_key_table *table, struct zn_slice key)
{
    uint32_t n = 0;
    for (struct zn_queue_entry entry = {.state = ZN_ITEM_RUNNING};
         n <= ZN_KEY_CANDIDATES_MAX && zn_queue_next(table->store, &entry);)
        if (entry.kind == ZN_WORK_TASK && n++ < ZN_KEY_CANDIDATES_MAX)
            hold_for(table, key, zn_store_value_of(&entry.record), false);
    if (n == 0 || n > ZN_KEY_CANDIDATES_MAX)
        hold_for(table, key, zn_slice_of("unknown"), true);
}

/* Returns whether a task uses the key. */
static bool hold_for_user(const struct zn_key_table *table, struct zn_slice key,
                          const struct zn_key_user *user, bool may_add)
{
    bool is_of_task = user->task.n > 0 && hold_for(table, key, user->task, may_add);
    for (struct zn_slice rest = key, id; zn_task_id_take(&rest, &id);)
        if (zn_task_id_is_marked(id) && !zn_slice_equals(id, user->task))
            is_of_task |= hold_for(table, key, id, may_add);
    if (user->is_own_task && user->task.n == 0 && !names_own_task(table->store, key))
        hold_for_running_tasks(table, key);
    return is_of_task || user->is_own_task;
}

static bool may_be_of_task(struct zn_slice key, const struct zn_key_user *user)
{
    for (struct zn_slice id; zn_task_id_take(&key, &id);)
        if (zn_task_id_is_marked(id))
            return true;
    return user->is_own_task || user->task.n > 0;
}

/* ---- expiry ---- */

/* Examines at most `n` keys whose lifetime has ended. Returns how many of them it has deleted. */
static uint32_t expire(struct edit *edit, uint32_t n)
{
    const struct zn_store *store = edit->store;
    uint32_t deleted_n = 0;
    uint64_t renewed_bytes = 0;
    struct entry entry;
    for (; n > 0 && renewed_bytes < ZN_BATCH_BODY_BYTES; n--) {
        if (!first_to_end(store, &edit->lifetimes, &entry) ||
            end_of(&edit->lifetimes, entry.time_us) >= edit->table->now_us)
            break;
        struct zn_key_outcome outcome;
        const uint64_t bytes = read_entry(edit, &entry, &outcome);
        if (bytes == 0)
            continue;
        if (review_holds(edit->table, entry.key)) {
            ZN_SOMETIMES(true, "a task holds an idempotency key beyond its lifetime");
            renew(edit, outcome);
            renewed_bytes += bytes;
            continue;
        }
        struct zn_store_key key;
        outcome_key(store, &key, entry.key);
        zn_store_delete(store, key.at, key.n);
        zn_store_delete(store, entry.record.key, entry.record.key_bytes);
        edit->outcome_bytes = minus(edit->outcome_bytes, bytes);
        deleted_n++;
    }
    return deleted_n;
}

/* Gives the present time to at most `n` keys from the future. Returns whether more remain. */
static bool sweep(struct edit *edit, uint32_t n)
{
    struct entry newest = {};
    while (next_entry(edit->store, true, &newest) && newest.time_us > edit->table->now_us) {
        if (n-- == 0)
            return true;
        ZN_SOMETIMES(true, "an idempotency key from the future gets the present time");
        struct zn_key_outcome outcome;
        if (read_entry(edit, &newest, &outcome) > 0)
            renew(edit, outcome);
    }
    return false;
}

uint64_t zn_keys_tend(const struct zn_key_table *table)
{
    const struct zn_core_limits *limits = table->limits;
    struct entry first = {};
    if (!next_entry(table->store, false, &first))
        return UINT64_MAX;
    struct edit edit = begin_edit(table);
    const bool has_more_to_sweep = sweep(&edit, limits->batch_max);
    const uint32_t deleted_n = expire(&edit, limits->scan_max);
    end_edit(&edit);
    if (!first_to_end(table->store, &edit.lifetimes, &first))
        return UINT64_MAX;
    /* Renewals alone do not continue at once. With a short lifetime, they might never end. */
    const uint64_t end_us = end_of(&edit.lifetimes, first.time_us);
    if (has_more_to_sweep || (end_us < table->now_us && deleted_n > 0))
        return table->now_us;
    return zn_later(end_us, table->now_us) + limits->key_sweep_us;
}

/* ---- calls ---- */

bool zn_keys_look_up(const struct zn_key_table *table, struct zn_slice key,
                     struct zn_key_outcome *outcome)
{
    if (!zn_keys_find(table->store, key, outcome))
        return false;
    const struct zn_key_lifetimes lifetimes = zn_keys_lifetimes(table);
    return end_of(&lifetimes, outcome->time_us) >= table->now_us || is_held(table, key);
}

bool zn_keys_make_room(const struct zn_key_table *table, const struct zn_key_user *user)
{
    struct edit edit = begin_edit(table);
    if (!has_room(&edit, user->is_own_task))
        expire(&edit, ZN_KEY_ROOM_BATCH);
    const bool is_accepted = has_room(&edit, user->is_own_task);
    end_edit(&edit);
    return is_accepted;
}

uint64_t zn_keys_add(const struct zn_key_table *table, const struct zn_key_outcome *outcome,
                     const struct zn_key_user *user)
{
    struct edit edit = begin_edit(table);
    expire(&edit, ZN_KEY_CHORES);
    write_outcome(&edit, outcome);
    hold_for_user(table, outcome->key, user, true);
    end_edit(&edit);
    return end_of(&edit.lifetimes, outcome->time_us) + table->limits->key_sweep_us;
}

void zn_keys_repeat(const struct zn_key_table *table, struct zn_slice key,
                    const struct zn_key_user *user)
{
    struct zn_key_outcome outcome;
    if (!may_be_of_task(key, user) || !zn_keys_find(table->store, key, &outcome))
        return;
    table->store->txn->ignores_limit = true;
    struct edit edit = begin_edit(table);
    /* An attempt that has timed out may still make its call after another attempt has finished the
     * task. So the key also lasts for a whole lifetime after its last use. */
    if (hold_for_user(table, key, user, has_room(&edit, true)) &&
        end_of(&edit.lifetimes, table->now_us) > end_of(&edit.lifetimes, outcome.time_us))
        renew(&edit, outcome);
    end_edit(&edit);
}

/* ---- for operators, migrations and imports ---- */

void zn_keys_shorten(const struct zn_key_table *table, uint64_t lifetime_us)
{
    struct edit edit = begin_edit(table);
    edit.lifetimes.shortened_us = lifetime_us;
    end_edit(&edit);
}

void zn_keys_stamp(const struct zn_key_table *table, uint32_t version)
{
    struct edit edit = begin_edit(table);
    for (struct entry entry = {}; next_entry(table->store, false, &entry);) {
        struct zn_key_outcome outcome;
        if (read_entry(&edit, &entry, &outcome) == 0 || outcome.version != 0)
            continue;
        outcome.version = version;
        write_outcome(&edit, &outcome);
    }
    end_edit(&edit);
}

void zn_keys_import(const struct zn_key_table *table, const struct zn_key_outcome *outcome)
{
    struct edit edit = begin_edit(table);
    write_outcome(&edit, outcome);
    end_edit(&edit);
}

void zn_keys_import_hold(const struct zn_key_table *table, const struct zn_key_hold *hold)
{
    struct edit edit = begin_edit(table);
    zn_hold_write(table->store, hold);
    end_edit(&edit);
}

/* ---- the status ---- */

/* Returns the latest time since which at least `n` keys were stored. */
static uint64_t time_of_newest_us(const struct zn_store *store, uint64_t n, uint64_t low_us,
                                  uint64_t high_us)
{
    while (low_us < high_us) {
        const uint64_t middle_us = high_us - (high_us - low_us) / 2;
        if (count_entries_since(store, middle_us) >= n)
            low_us = middle_us;
        else
            high_us = middle_us - 1;
    }
    return low_us;
}

struct zn_key_usage zn_keys_usage(const struct zn_key_table *table, uint64_t records_bytes_max)
{
    const struct zn_store *store = table->store;
    const struct zn_key_lifetimes lifetimes = zn_keys_lifetimes(table);
    uint64_t totals[2] = {};
    read_numbers(store, ZN_RECORD_OUTCOME_BYTES, totals, 2);
    struct zn_key_usage usage = {.bytes = zn_later(totals[0], totals[1]),
                                 .lifetime_us = zn_keys_lifetime_us(&lifetimes, UINT64_MAX)};
    const double used = (double)usage.bytes / (double)share_bytes(table->limits, records_bytes_max);
    struct entry oldest = {}, newest = {};
    if (!(used >= 0.5) || !next_entry(store, false, &oldest) || !next_entry(store, true, &newest))
        return usage;

    /* The keys keep growing until the oldest ones reach the end of their lifetime. */
    const double age_us = (double)minus(table->now_us, oldest.time_us);
    if (used < 0.8 && used * (double)usage.lifetime_us < age_us)
        return usage;
    const double fitting_n = (double)count_entries_since(store, 0) * 0.5 / used;
    const uint64_t since_us =
        time_of_newest_us(store, (uint64_t)fitting_n, oldest.time_us, newest.time_us);
    usage.fitting_us = zn_later(newest.time_us - since_us, ZN_KEY_LIFETIME_MIN_US);
    return usage;
}
