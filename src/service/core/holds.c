/* SPDX-License-Identifier: MIT */
#include "service/core/holds.h"

static constexpr size_t UUID_BYTES = ZMQNET_TASK_ID_BYTES - 1;
static constexpr size_t CHECKSUM_DIGITS = 4;
/* This digit is an exponent. The period of retries is the longest pause times 2 to that power. */
static constexpr size_t PERIOD_AT = UUID_BYTES - CHECKSUM_DIGITS - 1;
static constexpr char DIGITS[] = "0123456789abcdef";

/* ---- the ids of tasks ---- */

static unsigned period_exponent(const struct zn_core_limits *limits, const struct zn_function *task)
{
    const uint64_t attempts = task ? task->attempts : ZN_WORK_ATTEMPTS;
    const uint64_t timeout_us = task ? task->timeout_us : ZN_TASK_TIMEOUT_US;
    const uint64_t period_us = attempts * (timeout_us + limits->backoff_max_us);
    unsigned exponent = 0;
    while (exponent < 15 && limits->backoff_max_us << exponent < period_us)
        exponent++;
    return exponent;
}

static void write_checksum(char to[CHECKSUM_DIGITS], const char *id)
{
    const uint64_t hash = zn_slice_hash((struct zn_slice){id, PERIOD_AT + 1});
    for (size_t i = 0; i < CHECKSUM_DIGITS; i++)
        to[i] = DIGITS[(hash >> (32 + 4 * i)) & 15];
}

void zn_task_id_mark(char id[ZMQNET_TASK_ID_BYTES], const struct zn_core_limits *limits,
                     const struct zn_function *task)
{
    id[PERIOD_AT] = DIGITS[period_exponent(limits, task)];
    write_checksum(id + PERIOD_AT + 1, id);
}

static bool is_digit(char c) { return ('0' <= c && c <= '9') || ('a' <= c && c <= 'f'); }

bool zn_task_id_is_marked(struct zn_slice id)
{
    char checksum[CHECKSUM_DIGITS];
    if (id.n != UUID_BYTES || !is_digit(id.at[PERIOD_AT]))
        return false;
    write_checksum(checksum, id.at);
    return memcmp(checksum, id.at + PERIOD_AT + 1, sizeof checksum) == 0;
}

uint64_t zn_task_id_period_us(struct zn_slice id, const struct zn_core_limits *limits)
{
    if (!zn_task_id_is_marked(id))
        return limits->backoff_max_us << period_exponent(limits, nullptr);
    return limits->backoff_max_us << (strchr(DIGITS, id.at[PERIOD_AT]) - DIGITS);
}

static bool is_uuid(const char *at)
{
    if (at[8] != '-' || at[13] != '-' || at[18] != '-' || at[23] != '-')
        return false;
    size_t digits_n = 0;
    for (size_t i = 0; i < UUID_BYTES; i++)
        digits_n += is_digit(at[i]);
    return digits_n == UUID_BYTES - 4;
}

bool zn_task_id_take(struct zn_slice *text, struct zn_slice *id)
{
    for (; text->n >= UUID_BYTES; *text = zn_slice_after(*text, 1)) {
        if (is_uuid(text->at)) {
            *id = (struct zn_slice){text->at, UUID_BYTES};
            *text = zn_slice_after(*text, UUID_BYTES);
            return true;
        }
    }
    return false;
}

bool zn_task_exists(const struct zn_store *store, struct zn_slice id)
{
    struct zn_item item;
    return zn_item_find(store, id, &item) && item.kind == ZN_WORK_TASK;
}

/* ---- records ---- */

/* The length comes first, so that this prefix selects the holds of no longer key. */
static void prefix_of(const struct zn_store *store, struct zn_store_key *to, struct zn_slice key)
{
    zn_store_key(store, to, ZN_RECORD_HOLD);
    if (key.n > 0)
        zn_store_key_add_number(to, key.n);
    zn_store_key_add(to, key);
}

static void record_key(const struct zn_store *store, struct zn_store_key *to, struct zn_slice key,
                       struct zn_slice task)
{
    prefix_of(store, to, key);
    zn_store_key_add_number(to, zn_slice_hash(task));
}

bool zn_hold_parse(struct zn_key_hold *hold, struct zn_slice name, struct zn_slice value)
{
    if (name.n <= 16 || name.n - 16 > ZN_WORK_KEY_MAX ||
        !zn_slice_take_field(&value, &hold->until_us))
        return false;
    hold->key = (struct zn_slice){name.at + 8, name.n - 16};
    hold->task = value;
    return true;
}

bool zn_hold_find(const struct zn_store *store, struct zn_slice key, struct zn_slice task,
                  struct zn_key_hold *hold)
{
    struct zn_store_key name;
    struct zn_slice value;
    record_key(store, &name, key, task);
    *hold = (struct zn_key_hold){key, task, 0};
    return zn_store_get(store, &name, &value) && zn_slice_take_field(&value, &hold->until_us);
}

bool zn_hold_next(const struct zn_store *store, struct zn_slice key, struct zmqnet_record *record,
                  struct zn_key_hold *hold)
{
    struct zn_store_key prefix;
    prefix_of(store, &prefix, key);
    const struct zmqnet_key_range range = zn_store_range(&prefix);
    while (zn_store_next(store, &range, record))
        if (zn_hold_parse(hold, zn_store_key_of(store, record), zn_store_value_of(record)))
            return true;
    return false;
}

void zn_hold_write(const struct zn_store *store, const struct zn_key_hold *hold)
{
    struct zn_store_key name;
    record_key(store, &name, hold->key, hold->task);
    zn_writer_reset(store->scratch);
    zn_writer_add_field(store->scratch, hold->until_us, 1, ' ');
    zn_writer_add(store->scratch, hold->task);
    zn_store_put_scratch(store, &name);
}
