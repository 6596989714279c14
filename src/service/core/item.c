/* SPDX-License-Identifier: MIT */
#include "service/core/item.h"

#include <stdio.h>

#include "base/parse.h"

#define PLACE_BYTES 16 /* the due time and the serial number, at the end of an entry's key */
#define NO_ERROR "\"\""

const char *zn_work_kind_name(enum zn_work_kind kind)
{
#define TEXT(name, text, noun) text,
    static const char *const texts[] = {ZN_WORK_KINDS(TEXT)};
#undef TEXT
    return texts[kind];
}

const char *zn_work_kind_noun(enum zn_work_kind kind)
{
#define NOUN(name, text, noun) noun,
    static const char *const nouns[] = {ZN_WORK_KINDS(NOUN)};
#undef NOUN
    return nouns[kind];
}

bool zn_work_kind_parse(struct zn_slice text, enum zn_work_kind *kind)
{
    for (*kind = 0; *kind < ZN_WORK_KINDS_N; (*kind)++)
        if (zn_slice_is(text, zn_work_kind_name(*kind)))
            return true;
    return false;
}

const char *zn_item_state_name(enum zn_item_state state)
{
    if (state == ZN_ITEM_SUSPENDED)
        return "suspended";
    return state == ZN_ITEM_RUNNING ? "running" : "pending";
}

/* ---- errors ---- */

struct zn_slice zn_item_why(const struct zn_item *item)
{
    bool has_text = item->error_json.n > 0;
    if (item->losses >= ZN_LOSSES_OF_CULPRIT || (item->losses > 0 && !has_text))
        return zn_slice_of(
            "\"its process has died, or has lost the leadership, during the attempt\"");
    if (item->failures > 0 && !has_text)
        return zn_slice_of("\"it has failed while the store was full, so only the log of the "
                           "replica says why\"");
    return has_text ? item->error_json : zn_slice_of(NO_ERROR);
}

/* Returns the length of the first character, or 0 if that is not valid UTF-8. */
static size_t character_bytes(struct zn_slice text)
{
    for (size_t n = 1; n <= 4 && n <= text.n; n++)
        if (zn_utf8_valid(text.at, n))
            return n;
    return 0;
}

struct zn_slice zn_item_error(struct zn_item_error *error, struct zn_slice text)
{
    if (text.n == 0)
        return text;
    char *to = error->json;
    *to++ = '"';
    for (int i = 0; i < ZN_WORK_ERROR_MAX && text.n > 0; i++) {
        size_t n = character_bytes(text);
        unsigned char first = (unsigned char)text.at[0];
        if (n == 0) {
            *to++ = '?';
        } else if (first < ' ') {
            to += snprintf(to, sizeof "\\u0000", "\\u%04x", first);
        } else {
            if (first == '"' || first == '\\')
                *to++ = '\\';
            memcpy(to, text.at, n);
            to += n;
        }
        text = zn_slice_after(text, n > 0 ? n : 1);
    }
    *to++ = '"';
    return (struct zn_slice){error->json, (size_t)(to - error->json)};
}

/* ---- records ---- */

static bool is_function(struct zn_slice name)
{
    return 0 < name.n && name.n <= ZN_FUNCTION_NAME_MAX && !memchr(name.at, '\0', name.n);
}

/* Release 0.4 did not store these fields. Its timers count as absolute. */
static bool parse_later_fields(struct zn_item *item, struct zn_slice rest)
{
    if (rest.n > 0)
        return zn_slice_take_field(&rest, &item->set_us) &&
               zn_slice_take_field(&rest, &item->planned_us) &&
               zn_slice_take_field(&rest, &item->named_retries) &&
               item->named_retries <= item->failures && rest.n == 0;
    bool is_retry = item->failures > 0 || item->losses > 0;
    if (item->kind == ZN_WORK_PERIODIC || (item->kind == ZN_WORK_TIMER && !is_retry))
        item->planned_us = item->due_us;
    return true;
}

bool zn_item_parse(struct zn_item *item, struct zn_slice id, struct zn_slice value)
{
    struct zn_slice header = zn_slice_take_until(&value, '\n');
    const struct zn_slice error_json = zn_slice_take_until(&value, '\n');
    const struct zn_slice kind = zn_slice_take_until(&header, ' ');
    const struct zn_slice function = zn_slice_take_until(&header, ' ');
    const struct zn_slice state = zn_slice_take_until(&header, ' ');
    if (id.n > ZN_ITEM_ID_MAX || !is_function(function) || value.n > ZN_WORK_BODY_MAX)
        return false;
    if (state.n != 1 || !memchr(ZN_ITEM_STATES, state.at[0], sizeof ZN_ITEM_STATES - 1))
        return false;
    if (error_json.n < 2 || error_json.n > sizeof(struct zn_item_error))
        return false;
    *item = (struct zn_item){
        .id = id,
        .function = function,
        .state = (enum zn_item_state)state.at[0],
        .error_json = zn_slice_is(error_json, NO_ERROR) ? (struct zn_slice){0} : error_json,
        .body = value,
    };
    return zn_work_kind_parse(kind, &item->kind) && zn_slice_take_field(&header, &item->due_us) &&
           zn_slice_take_field(&header, &item->serial) &&
           zn_slice_take_field(&header, &item->term) &&
           zn_slice_take_field(&header, &item->failures) &&
           zn_slice_take_field(&header, &item->losses) && parse_later_fields(item, header);
}

static void record_key(const struct zn_store *store, struct zn_store_key *key, struct zn_slice id)
{
    zn_store_key(store, key, ZN_RECORD_ITEM);
    zn_store_key_add(key, id);
}

static void state_key(const struct zn_store *store, struct zn_store_key *key,
                      enum zn_item_state state)
{
    const char letter = (char)state;
    zn_store_key(store, key, ZN_RECORD_QUEUE);
    zn_store_key_add(key, (struct zn_slice){&letter, 1});
}

static void entry_key(const struct zn_store *store, struct zn_store_key *key,
                      const struct zn_item *item)
{
    state_key(store, key, item->state);
    zn_store_key_add(key, zn_slice_of(zn_work_kind_name(item->kind)));
    zn_store_key_add(key, zn_slice_of(" "));
    zn_store_key_add(key, item->function);
    zn_store_key_add(key, (struct zn_slice){"", 1});
    zn_store_key_add_number(key, item->due_us);
    zn_store_key_add_number(key, item->serial);
}

bool zn_item_find(const struct zn_store *store, struct zn_slice id, struct zn_item *item)
{
    struct zn_store_key key;
    struct zn_slice value;
    if (id.n > ZN_ITEM_ID_MAX)
        return false;
    record_key(store, &key, id);
    return zn_store_get(store, &key, &value) && zn_item_parse(item, id, value);
}

/* The numbers have fixed widths, so that a change of state needs no space in a full store. */
void zn_item_write(const struct zn_store *store, const struct zn_item *item)
{
    struct zn_writer *out = store->scratch;
    const char state[] = {' ', (char)item->state, ' '};
    zn_writer_reset(out);
    zn_writer_add(out, zn_slice_of(zn_work_kind_name(item->kind)));
    zn_writer_add(out, zn_slice_of(" "));
    zn_writer_add(out, item->function);
    zn_writer_add(out, (struct zn_slice){state, sizeof state});
    zn_writer_add_field(out, item->due_us, 16, ' ');
    zn_writer_add_field(out, item->serial, 16, ' ');
    zn_writer_add_field(out, item->term, 16, ' ');
    zn_writer_add_field(out, item->failures, 4, ' ');
    zn_writer_add_field(out, item->losses, 1, ' ');
    zn_writer_add_field(out, item->set_us, 16, ' ');
    zn_writer_add_field(out, item->planned_us, 16, ' ');
    zn_writer_add_field(out, item->named_retries, 4, '\n');
    zn_writer_add(out, item->error_json.n > 0 ? item->error_json : zn_slice_of(NO_ERROR));
    zn_writer_add(out, zn_slice_of("\n"));
    zn_writer_add(out, item->body);

    struct zn_store_key key;
    record_key(store, &key, item->id);
    zn_store_put_scratch(store, &key);
    entry_key(store, &key, item);
    zn_store_put(store, &key, item->id);
}

void zn_item_unqueue(const struct zn_store *store, const struct zn_item *item)
{
    struct zn_store_key key;
    entry_key(store, &key, item);
    zn_store_delete(store, key.at, key.n);
}

void zn_item_delete(const struct zn_store *store, const struct zn_item *item)
{
    struct zn_store_key key;
    record_key(store, &key, item->id);
    zn_store_delete(store, key.at, key.n);
    zn_item_unqueue(store, item);
}

bool zn_item_next(const struct zn_store *store, const char *prefix, struct zn_slice after,
                  struct zn_item *item)
{
    struct zn_store_key first, last;
    if (after.n > ZN_ITEM_ID_MAX)
        return false;
    record_key(store, &first, zn_slice_of(prefix));
    record_key(store, &last, after);
    const struct zmqnet_key_range range = zn_store_range(&first);
    struct zmqnet_record record = {.key = last.at, .key_bytes = last.n};
    while (zn_store_next(store, &range, &record))
        if (zn_item_parse(item, zn_store_key_of(store, &record), zn_store_value_of(&record)))
            return true;
    return false;
}

/* ---- queues ---- */

static bool parse_entry(const struct zn_store *store, struct zn_queue_entry *entry)
{
    struct zn_slice key = zn_slice_after(zn_store_key_of(store, &entry->record), 1);
    const struct zn_slice kind = zn_slice_take_until(&key, ' ');
    entry->function = zn_slice_take_until(&key, '\0');
    if (key.n != PLACE_BYTES || !is_function(entry->function))
        return false;
    entry->due_us = zn_store_key_number(key.at);
    entry->serial = zn_store_key_number(key.at + 8);
    return zn_work_kind_parse(kind, &entry->kind);
}

static bool next_entry(const struct zn_store *store, const struct zmqnet_key_range *range,
                       struct zn_queue_entry *entry)
{
    while (zn_store_next(store, range, &entry->record))
        if (parse_entry(store, entry))
            return true;
    return false;
}

static struct zn_slice queue_prefix(const struct zn_queue_entry *entry)
{
    return (struct zn_slice){entry->record.key, entry->record.key_bytes - PLACE_BYTES};
}

bool zn_queue_next(const struct zn_store *store, struct zn_queue_entry *entry)
{
    struct zn_store_key prefix;
    state_key(store, &prefix, entry->state);
    const struct zmqnet_key_range range = zn_store_range(&prefix);
    return next_entry(store, &range, entry);
}

bool zn_queue_next_in(const struct zn_store *store, struct zn_queue_entry *entry)
{
    const struct zn_slice prefix = queue_prefix(entry);
    const struct zmqnet_key_range range = {.prefix = prefix.at, .prefix_bytes = prefix.n};
    return next_entry(store, &range, entry);
}

bool zn_queue_next_queue(const struct zn_store *store, struct zn_queue_entry *entry)
{
    struct zn_store_key prefix, end;
    state_key(store, &prefix, entry->state);
    struct zmqnet_key_range range = zn_store_range(&prefix);
    if (entry->record.key) {
        end.n = 0;
        zn_store_key_add(&end, queue_prefix(entry));
        end.at[end.n - 1]++; /* the NUL after the function */
        range.from = end.at;
        range.from_bytes = end.n;
    }
    return next_entry(store, &range, entry);
}

bool zn_queue_item(const struct zn_store *store, const struct zn_queue_entry *entry,
                   struct zn_item *item)
{
    if (!zn_item_find(store, zn_store_value_of(&entry->record), item))
        return false;
    return item->state == entry->state && item->due_us == entry->due_us &&
           item->serial == entry->serial && item->kind == entry->kind &&
           zn_slice_equals(item->function, entry->function);
}

uint64_t zn_queue_count(const struct zn_store *store, const struct zn_queue_entry *entry,
                        uint64_t time_us)
{
    const struct zn_slice prefix = queue_prefix(entry);
    struct zn_store_key end;
    end.n = 0;
    zn_store_key_add(&end, prefix);
    zn_store_key_add_number(&end, time_us + 1);
    const struct zmqnet_key_range range = {
        .prefix = prefix.at, .prefix_bytes = prefix.n, .to = end.at, .to_bytes = end.n};
    return zn_store_count(store, &range);
}
