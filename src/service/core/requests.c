/* SPDX-License-Identifier: MIT */
#include "service/core/requests.h"

#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/parse.h"
#include "service/core/census.h"
#include "service/core/keys.h"

#define MALFORMED 400
#define NOT_FOUND 404
#define CONFLICT 409
#define SHOWN_BYTES 80

/* The id with which an operator ends the back-off of a migration. */
#define MIGRATION_ID "migration"

struct request {
    const struct zn_deploy *deploy; /* its manifest has not been read */
    struct zn_work *work;
    const struct zn_store *store;
    const json_t *json;
    int code; /* of the first refusal, or 0 */
    char why[400];
};

/* Returns NULL, which a handler may return. */
__attribute__((format(printf, 3, 4))) static json_t *refuse(struct request *r, int code,
                                                            const char *format, ...)
{
    if (r->code != 0)
        return NULL;
    va_list args;
    va_start(args, format);
    vsnprintf(r->why, sizeof r->why, format, args);
    va_end(args);
    zn_make_printable(r->why);
    r->code = code;
    return NULL;
}

static int shown_bytes(struct zn_slice text)
{
    return text.n < SHOWN_BYTES ? (int)text.n : SHOWN_BYTES;
}

/* ---- JSON ---- */

static struct zn_slice slice_of(const json_t *string)
{
    return (struct zn_slice){json_string_value(string), json_string_length(string)};
}

/* Returns NULL if the member is absent or null, or if it is refused because of its type. */
static const json_t *member(struct request *r, const char *name, json_type type, const char *noun)
{
    const json_t *value = json_object_get(r->json, name);
    if (!value || json_is_null(value))
        return NULL;
    return json_typeof(value) == type ? value
                                      : refuse(r, MALFORMED, "\"%s\" must be %s", name, noun);
}

static struct zn_slice text_member(struct request *r, const char *name)
{
    return slice_of(member(r, name, JSON_STRING, "a string"));
}

static uint64_t number_member(struct request *r, const char *name, uint64_t max)
{
    json_int_t value = json_integer_value(member(r, name, JSON_INTEGER, "an integer"));
    if (value >= 0 && (uint64_t)value <= max)
        return (uint64_t)value;
    refuse(r, MALFORMED, "\"%s\" must be from 0 to %" PRIu64, name, max);
    return 0;
}

static json_t *number(uint64_t value) { return json_integer((json_int_t)value); }

/* Takes over `value`. After a lack of memory, *object is NULL. */
static void set(json_t **object, const char *name, json_t *value)
{
    if (json_object_set_new(*object, name, value) == 0)
        return;
    json_decref(*object);
    *object = NULL;
}

static void append(json_t **array, json_t *value)
{
    if (json_array_append_new(*array, value) == 0)
        return;
    json_decref(*array);
    *array = NULL;
}

static json_t *hex(struct zn_slice bytes)
{
    char *digits = malloc(2 * bytes.n + 1);
    if (digits)
        sodium_bin2hex(digits, 2 * bytes.n + 1, (const unsigned char *)bytes.at, bytes.n);
    json_t *string = json_string(digits);
    free(digits);
    return string;
}

/* Bytes that are not UTF-8 become the member NAME_hex instead. */
static void set_bytes(json_t **object, const char *name, struct zn_slice bytes)
{
    char hex_name[32];
    snprintf(hex_name, sizeof hex_name, "%s_hex", name);
    if (zn_utf8_valid(bytes.at, bytes.n))
        set(object, name, json_stringn(bytes.n > 0 ? bytes.at : "", bytes.n));
    else
        set(object, hex_name, hex(bytes));
}

/* The member "after" is the cursor from the previous reply. It is empty at the start. */
static struct zn_slice cursor_member(struct request *r, struct zn_store_key *to)
{
    const struct zn_slice digits = text_member(r, "after");
    to->n = 0;
    if (digits.n > 0 && sodium_hex2bin((unsigned char *)to->at, sizeof to->at, digits.at, digits.n,
                                       NULL, &to->n, NULL) != 0)
        refuse(r, MALFORMED, "\"after\" must be from the previous reply");
    return (struct zn_slice){to->at, to->n};
}

/* An empty cursor marks the last page. */
static json_t *page(const char *name, json_t *value, struct zn_slice cursor)
{
    json_t *reply = json_object();
    set(&reply, name, value);
    set(&reply, "after", cursor.n > 0 ? hex(cursor) : json_null());
    return reply;
}

/* ---- selecting items ---- */

static bool is_failing_or_suspended(const struct zn_item *item, uint64_t now_us)
{
    (void)now_us;
    return item->state == ZN_ITEM_SUSPENDED || zn_item_is_failing(item);
}

static bool is_from_future(const struct zn_item *item, uint64_t now_us)
{
    return zn_item_is_absolute(item) && item->set_us > now_us;
}

/* The values of the member "state". */
static const struct filter {
    const char *name;
    const char *states; /* in the order of their queues */
    bool (*accepts)(const struct zn_item *item, uint64_t now_us);
} filters[] = {
    {"any", ZN_ITEM_STATES, NULL},
    {"pending", "fpqw", NULL},
    {"running", "r", NULL},
    {"suspended", "s", NULL},
    {"failing", "fqrs", is_failing_or_suspended},
    {"future", "p", is_from_future},
};

struct selection {
    const struct filter *filter;
    struct zn_slice function; /* empty: all functions */
};

static bool take_selection(struct request *r, struct selection *selection)
{
    const struct zn_slice state = text_member(r, "state");
    *selection = (struct selection){.function = text_member(r, "call")};
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++)
        if (zn_slice_is(state, filters[i].name))
            selection->filter = &filters[i];
    if (!selection->filter)
        refuse(r, MALFORMED,
               "\"state\" must be any, pending, running, suspended, failing or future");
    return selection->filter && r->code == 0;
}

static bool has_function(const struct selection *selection, struct zn_slice function)
{
    return selection->function.n == 0 || zn_slice_equals(selection->function, function);
}

static bool is_selected(const struct request *r, const struct selection *selection,
                        const struct zn_item *item)
{
    const struct filter *filter = selection->filter;
    return has_function(selection, item->function) && strchr(filter->states, (int)item->state) &&
           (!filter->accepts || filter->accepts(item, r->work->now_us));
}

static bool find_item(struct request *r, struct zn_slice id, struct zn_item *item)
{
    if (zn_item_find(r->store, id, item))
        return true;
    refuse(r, NOT_FOUND, "there is no timer or task with the id \"%.*s\"", shown_bytes(id),
           id.n > 0 ? id.at : "");
    return false;
}

/* ---- queries ---- */

static json_t *describe_row(const struct zn_census_row *row, bool is_tentative)
{
    json_t *json = json_object();
    set(&json, "kind", json_string(zn_work_kind_name(row->kind)));
    set_bytes(&json, "call", zn_slice_of(row->function));
    set(&json, "pending", number(row->counts.pending));
    set(&json, "due", number(row->counts.due));
    set(&json, "running", number(row->counts.running));
    set(&json, "failing", number(row->counts.failing));
    set(&json, "waiting", number(row->counts.waiting));
    set(&json, "suspended", number(row->counts.suspended));
    set(&json, "late_us", number(row->counts.late_us));
    set(&json, "is_missing", json_boolean(row->is_missing));
    if (is_tentative)
        set(&json, "is_tentative", json_true());
    return json;
}

/* Returns whether another member may run other functions than this replica. */
static bool may_releases_differ(const struct request *r)
{
    const struct zn_writer *own = &r->work->release->announcement;
    struct zn_core_manifest *manifest = malloc(sizeof *manifest);
    if (!manifest)
        return true;
    zn_core_manifest_read(manifest, r->store);
    bool differ = false;
    for (uint32_t i = 0; i < manifest->members_n; i++)
        differ |= !zn_slice_equals(manifest->members[i].announcement, zn_writer_slice(own));
    free(manifest);
    return differ;
}

/* Only the leader's release runs the work. So the rows of a query are tentative while the releases
 * differ, and the caller then repeats the request as an append, which the leader executes. */
static json_t *backlog(struct request *r)
{
    const bool is_tentative = !r->store->txn->may_write && may_releases_differ(r);
    struct zn_census census = {0};
    bool is_taken = zn_census_take(&census, r->store, r->work->release, r->work->now_us);
    json_t *rows = is_taken ? json_array() : NULL;
    for (uint32_t i = 0; i < census.n; i++)
        append(&rows, describe_row(&census.rows[i], is_tentative));
    zn_census_free(&census);
    return rows;
}

static json_t *describe_item(const struct request *r, const struct zn_item *item)
{
    const struct zn_slice why = zn_item_why(item);
    json_t *error = json_loadb(why.at, why.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    json_t *json = json_object();
    set_bytes(&json, "id", item->id);
    set(&json, "kind", json_string(zn_work_kind_name(item->kind)));
    set_bytes(&json, "call", item->function);
    set_bytes(&json, "body", item->body);
    set(&json, "state", json_string(zn_item_state_name(item->state)));
    set(&json, "due_us", number(item->due_us));
    set(&json, "serial", number(item->serial));
    set(&json, "failures", number(item->failures));
    set(&json, "error", error ? error : json_string("the text of the error cannot be read"));
    set(&json, "is_failing", json_boolean(zn_item_is_failing(item)));
    set(&json, "is_waiting", json_boolean(item->state == ZN_ITEM_WAITING));
    set(&json, "is_from_future", json_boolean(is_from_future(item, r->work->now_us)));
    return json;
}

/* Walks the queues, so the items of one function and state come in the order of their times. The
 * cursor is the key of the last entry that was examined. */
static json_t *list_selected(struct request *r, const struct selection *selection)
{
    const struct zn_core_limits *limits = &r->work->release->limits;
    struct zn_store_key cursor;
    cursor_member(r, &cursor);
    json_t *items = json_array();
    uint32_t examined_n = 0;
    size_t bytes = 0;
    for (const char *state = selection->filter->states; *state && r->code == 0; state++) {
        struct zn_queue_entry entry = {.state = (enum zn_item_state)(*state)};
        entry.record = (struct zmqnet_record){.key = cursor.at, .key_bytes = cursor.n};
        bool is_found = zn_queue_next(r->store, &entry);
        while (is_found) {
            struct zn_item item;
            if (!has_function(selection, entry.function)) {
                is_found = zn_queue_next_queue(r->store, &entry);
                continue;
            }
            if (zn_queue_item(r->store, &entry, &item) && is_selected(r, selection, &item)) {
                append(&items, describe_item(r, &item));
                bytes += item.id.n + item.body.n + item.error_json.n;
            }
            if (++examined_n >= limits->scan_max || json_array_size(items) >= limits->batch_max ||
                bytes > ZN_BATCH_BODY_BYTES)
                return page("items", items,
                            (struct zn_slice){entry.record.key, entry.record.key_bytes});
            is_found = zn_queue_next(r->store, &entry);
        }
    }
    return page("items", items, (struct zn_slice){0});
}

static json_t *list(struct request *r)
{
    const json_t *id = member(r, "id", JSON_STRING, "a string");
    struct selection selection;
    struct zn_item item;
    if (!id)
        return take_selection(r, &selection) ? list_selected(r, &selection) : NULL;
    if (!find_item(r, slice_of(id), &item))
        return NULL;
    json_t *items = json_array();
    append(&items, describe_item(r, &item));
    return page("items", items, (struct zn_slice){0});
}

static json_t *describe_key(const struct zn_key_outcome *outcome)
{
    json_t *hashes = json_array();
    for (uint32_t i = 0; i < outcome->fingerprints.n; i++)
        append(&hashes, json_stringn(outcome->fingerprints.at[i], ZN_FINGERPRINT_DIGITS));
    json_t *json = json_object();
    set_bytes(&json, "key", outcome->key);
    set(&json, "time_us", number(outcome->time_us));
    set(&json, "code", number((uint64_t)outcome->code));
    if (outcome->version != 0)
        set(&json, "version", number(outcome->version));
    set(&json, "hashes", hashes);
    set_bytes(&json, "reply", outcome->reply);
    return json;
}

/* The cursor is the time and the key of the last outcome. */
static json_t *list_keys(struct request *r)
{
    struct zn_store_key cursor;
    const struct zn_slice after = cursor_member(r, &cursor);
    struct zn_key_outcome last = {0}, next;
    if (8 < after.n && after.n <= 8 + ZN_WORK_KEY_MAX) {
        last.time_us = zn_store_key_number(after.at);
        last.key = zn_slice_after(after, 8);
    }
    json_t *keys = json_array();
    size_t bytes = 0;
    for (uint32_t n = 0; n < r->work->release->limits.batch_max && bytes < ZN_BATCH_BODY_BYTES;
         n++) {
        if (!zn_keys_next(r->store, &last, &next))
            return page("keys", keys, (struct zn_slice){0});
        append(&keys, describe_key(&next));
        bytes += next.key.n + next.reply.n;
        last = next;
    }
    cursor.n = 0;
    zn_store_key_add_number(&cursor, last.time_us);
    zn_store_key_add(&cursor, last.key);
    return page("keys", keys, (struct zn_slice){cursor.at, cursor.n});
}

/* The cursor is the key of the last record. */
static json_t *list_holds(struct request *r)
{
    struct zn_store_key cursor;
    cursor_member(r, &cursor);
    struct zmqnet_record record = {.key = cursor.at, .key_bytes = cursor.n};
    json_t *holds = json_array();
    for (uint32_t n = 0; n < r->work->release->limits.batch_max; n++) {
        struct zn_key_hold hold;
        if (!zn_hold_next(r->store, (struct zn_slice){}, &record, &hold))
            return page("holds", holds, (struct zn_slice){});
        json_t *json = json_object();
        set_bytes(&json, "key", hold.key);
        set_bytes(&json, "task", hold.task);
        set(&json, "until_us", number(hold.until_us));
        append(&holds, json);
    }
    return page("holds", holds, (struct zn_slice){record.key, record.key_bytes});
}

static const struct zn_deploy *read_manifest(const struct request *r)
{
    zn_core_manifest_read(r->deploy->manifest, r->store);
    return r->deploy;
}

static json_t *describe_index(const struct zn_stored_index *index)
{
#define TEXT(name, text) text,
    static const char *const states[] = {ZN_INDEX_STATES(TEXT)};
#undef TEXT
    json_t *json = json_object();
    set(&json, "id", number(index->id));
    set(&json, "state", json_string(states[index->state]));
    set_bytes(&json, "declaration", index->declaration);
    set_bytes(&json, "error", index->error);
    return json;
}

static json_t *describe_manifest(struct request *r)
{
    const struct zn_core_manifest *manifest = read_manifest(r)->manifest;
    json_t *indexes = json_array(), *members = json_object();
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        append(&indexes, describe_index(&manifest->indexes[i]));
    for (uint32_t i = 0; i < manifest->members_n; i++) {
        const struct zn_stored_member *member = &manifest->members[i];
        struct zn_announcement announcement;
        char name[ZN_NAME_MAX + 1];
        if (member->name.n == 0 || !zn_announcement_decode(&announcement, member->announcement))
            continue;
        snprintf(name, sizeof name, "%.*s", ZN_SLICE_SHOWN(member->name));
        zn_make_printable(name);
        json_t *json = json_object();
        set(&json, "version", number(announcement.version));
        set_bytes(&json, "release", announcement.id);
        set_bytes(&json, "info", announcement.info);
        set(&members, name, json);
    }
    json_t *reply = json_object();
    set(&reply, "version", number(manifest->version));
    set(&reply, "indexes", indexes);
    set(&reply, "members", members);
    return reply;
}

/* ---- changes by an operator ---- */

/* An item that has not failed is not retried, because a timer must not fire early. */
static bool may_retry(const struct zn_item *item)
{
    if (item->state == ZN_ITEM_SUSPENDED || item->state == ZN_ITEM_WAITING)
        return true;
    return item->state != ZN_ITEM_RUNNING && (item->failures > 0 || item->losses > 0);
}

struct change {
    bool is_retry;
    uint32_t n;
    size_t bytes;
    struct zn_item first;
};

static void change_item(struct request *r, struct change *change, struct zn_item *item)
{
    if (change->n++ == 0)
        change->first = *item;
    if (change->is_retry) {
        change->bytes += item->body.n;
        zn_work_retry(r->work, item);
    } else {
        zn_item_delete(r->store, item);
    }
}

static void change_by_ids(struct request *r, struct change *change, const json_t *ids)
{
    struct zn_item item;
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const struct zn_slice id = slice_of(json_array_get(ids, i));
        if (find_item(r, id, &item) && change->is_retry && !may_retry(&item))
            refuse(r, CONFLICT,
                   "%.*s is %s. Only a timer or a task that has failed, and is not running, can be "
                   "retried",
                   shown_bytes(id), id.at, zn_item_state_name(item.state));
    }
    /* An id may be given twice, so each item is checked again. */
    for (size_t i = 0; i < json_array_size(ids) && r->code == 0; i++)
        if (zn_item_find(r->store, slice_of(json_array_get(ids, i)), &item) &&
            (!change->is_retry || may_retry(&item)))
            change_item(r, change, &item);
}

/* Walks the ids, because an item keeps its id while it moves between the queues. Returns the next
 * cursor. */
static struct zn_slice change_selected(struct request *r, struct change *change,
                                       const struct selection *selection, struct zn_slice after)
{
    const struct zn_core_limits *limits = &r->work->release->limits;
    for (uint32_t n = 0; n < limits->scan_max && change->bytes < ZN_BATCH_BODY_BYTES; n++) {
        struct zn_item item;
        if (!zn_item_next(r->store, "", after, &item))
            return (struct zn_slice){0};
        after = item.id;
        if (is_selected(r, selection, &item) && (!change->is_retry || may_retry(&item)))
            change_item(r, change, &item);
    }
    return after;
}

static json_t *change_items(struct request *r, bool is_retry)
{
    const json_t *ids = member(r, "ids", JSON_ARRAY, "an array");
    struct change change = {.is_retry = is_retry};
    struct selection selection;
    struct zn_store_key cursor;
    struct zn_slice after = cursor_member(r, &cursor);
    r->store->txn->ignores_limit = true;
    if (ids)
        change_by_ids(r, &change, ids);
    else if (take_selection(r, &selection))
        after = change_selected(r, &change, &selection, after);
    if (change.n > 0)
        zn_work_note(r->work, ZMQNET_LEVEL_WARN, is_retry ? "work.retried" : "work.discarded",
                     "an operator has %s %" PRIu32 " item%s of work, beginning with the %s %.*s "
                     "(%.*s)",
                     is_retry ? "retried" : "discarded", change.n, change.n == 1 ? "" : "s",
                     zn_work_kind_noun(change.first.kind), ZN_SLICE_SHOWN(change.first.function),
                     shown_bytes(change.first.id), change.first.id.at);
    return page("changed", number(change.n), ids ? (struct zn_slice){0} : after);
}

static json_t *retry(struct request *r)
{
    const json_t *ids = json_object_get(r->json, "ids");
    if (json_array_size(ids) != 1 || !zn_slice_is(slice_of(json_array_get(ids, 0)), MIGRATION_ID))
        return change_items(r, true);
    if (!zn_deploy_end_backoffs(read_manifest(r)))
        return refuse(r, CONFLICT, "no failed migration is waiting for its next attempt");
    return page("changed", number(1), (struct zn_slice){0});
}

static json_t *discard(struct request *r) { return change_items(r, false); }

static json_t *reset_clock(struct request *r)
{
    zmqnet_txn *txn = r->store->txn;
    uint64_t from_us = r->work->now_us;
    if (txn->clock_us == 0)
        return refuse(r, ZMQNET_CODE_NOT_YET,
                      "the leader does not know the clocks of a majority yet. Try again");
    txn->resets_time = txn->clock_us < from_us;
    if (txn->resets_time)
        zn_work_note(r->work, ZMQNET_LEVEL_WARN, "clock.reset",
                     "an operator has set the log's time back by %" PRIu64 " s. Timers that have "
                     "fired and idempotency keys that have expired are not restored",
                     (uint64_t)((from_us - txn->clock_us) / ZN_SECOND));
    json_t *reply = json_object();
    set(&reply, "from_us", number(from_us));
    set(&reply, "to_us", number(txn->resets_time ? txn->clock_us : from_us));
    return reply;
}

static json_t *resume(struct request *r)
{
    const bool was_paused = zn_work_is_paused(r->work);
    if (was_paused) {
        r->store->txn->ignores_limit = true;
        zn_work_resume(r->work);
        zn_work_note(r->work, ZMQNET_LEVEL_WARN, "work.resumed",
                     "an operator has resumed the timers and tasks of this copy");
    }
    return json_pack("{sb}", "was_paused", was_paused);
}

static json_t *shorten_keys(struct request *r)
{
    const struct zn_key_table keys = zn_work_keys(r->work);
    struct zn_key_lifetimes lifetimes = zn_keys_lifetimes(&keys);
    const uint64_t longest_us = zn_later(lifetimes.declared_us, lifetimes.earlier_us);
    const json_t *given = member(r, "lifetime_us", JSON_INTEGER, "an integer");
    const uint64_t lifetime_us = (uint64_t)json_integer_value(given);
    if (r->code != 0 ||
        (given && (lifetime_us < ZN_KEY_LIFETIME_MIN_US || lifetime_us > longest_us)))
        return refuse(r, MALFORMED,
                      "the lifetime must be from 1 s to the declared %" PRIu64 " s. For a longer "
                      "lifetime, declare it in the service",
                      (uint64_t)(longest_us / ZN_SECOND));
    r->store->txn->ignores_limit = true;
    zn_keys_shorten(&keys, lifetime_us);
    lifetimes.shortened_us = lifetime_us;
    const uint64_t new_us = zn_keys_lifetime_us(&lifetimes, UINT64_MAX);
    zn_work_note(r->work, ZMQNET_LEVEL_WARN, "keys.lifetime",
                 "an operator has %s the lifetime of idempotency keys to %" PRIu64 " s",
                 given ? "shortened" : "restored",
                 (uint64_t)((given ? lifetime_us : new_us) / ZN_SECOND));
    json_t *reply = json_object();
    set(&reply, "lifetime_us", number(new_us));
    return reply;
}

/* ---- the requests of the packages ---- */

static json_t *count(struct request *r)
{
    struct zn_store_key prefix;
    zn_store_key(r->store, &prefix, ZN_RECORD_ITEM);
    zn_store_key_add(&prefix, zn_slice_of(ZN_PERIODIC_ID_PREFIX));
    const struct zmqnet_key_range periodic = zn_store_range(&prefix);
    json_t *reply = json_object();
    set(&reply, "items", number(zn_store_count_kind(r->store, ZN_RECORD_ITEM)));
    set(&reply, "periodic", number(zn_store_count(r->store, &periodic)));
    set(&reply, "keys", number(zn_store_count_kind(r->store, ZN_RECORD_OUTCOME)));
    set(&reply, "holds", number(zn_store_count_kind(r->store, ZN_RECORD_HOLD)));
    return reply;
}

static json_t *clear(struct request *r)
{
    static const enum zn_record_kind kinds[] = {ZN_RECORD_QUEUE,   ZN_RECORD_ITEM,
                                                ZN_RECORD_HOLD,    ZN_RECORD_OUTCOME_BY_TIME,
                                                ZN_RECORD_OUTCOME, ZN_RECORD_OUTCOME_BYTES};
    uint32_t deleted_n = 0;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        struct zn_store_key prefix;
        zn_store_key(r->store, &prefix, kinds[i]);
        const struct zmqnet_key_range range = zn_store_range(&prefix);
        for (struct zmqnet_record record = {0}; zn_store_next(r->store, &range, &record);) {
            if (deleted_n++ == r->work->release->limits.scan_max)
                return json_false();
            zn_store_delete(r->store, record.key, record.key_bytes);
        }
    }
    return json_true();
}

static json_t *hold(struct request *r)
{
    zn_work_set_held(r->work, json_is_true(json_object_get(r->json, "held")));
    return json_null();
}

static json_t *set_schema(struct request *r)
{
    const struct zn_slice schema = text_member(r, "schema");
    uint64_t version = number_member(r, "version", ZN_DATA_VERSION_MAX);
    if (r->code != 0 || version == 0 || r->store->txn->draft)
        return refuse(r, MALFORMED, "the schema needs a version, and a migration cannot set it");
    zn_deploy_replace_schema(read_manifest(r), (uint32_t)version, schema);
    return json_null();
}

static json_t *fail_index(struct request *r)
{
    uint64_t id = number_member(r, "id", UINT32_MAX);
    zn_deploy_fail_index(read_manifest(r), (uint32_t)id, text_member(r, "error"));
    return json_null();
}

static bool is_function_name(struct zn_slice name)
{
    for (size_t i = 0; i < name.n; i++)
        if ((unsigned char)name.at[i] <= ' ')
            return false;
    return 0 < name.n && name.n <= ZN_FUNCTION_NAME_MAX;
}

static json_t *put_item(struct request *r)
{
    struct zn_item_error error;
    struct zn_item old;
    struct zn_item item = {
        .id = text_member(r, "id"),
        .function = text_member(r, "call"),
        .due_us = number_member(r, "due_us", ZN_WORK_TIME_MAX_US),
        .failures = number_member(r, "failures", ZN_WORK_ATTEMPTS_MAX),
        .error_json = zn_item_error(&error, text_member(r, "error")),
        .body = text_member(r, "body"),
    };
    if (!zn_work_kind_parse(text_member(r, "kind"), &item.kind) || item.id.n == 0 ||
        item.id.n > ZN_ITEM_ID_MAX || !is_function_name(item.function))
        return refuse(r, MALFORMED, "the kind, the id or the function is not valid");
    if (item.body.n > ZN_WORK_BODY_MAX)
        return refuse(r, MALFORMED, "the call has %zu bytes, but the limit is 256 KiB",
                      item.body.n);
    if (r->code != 0 || zn_item_find(r->store, item.id, &old))
        return refuse(r, CONFLICT, "the id exists");
    bool is_suspended = json_is_true(json_object_get(r->json, "suspended"));
    item.state = is_suspended ? ZN_ITEM_SUSPENDED : ZN_ITEM_PENDING;
    if (item.kind == ZN_WORK_PERIODIC || (item.kind == ZN_WORK_TIMER && item.failures == 0))
        item.planned_us = item.due_us;
    zn_work_add(r->work, &item);
    return json_null();
}

static json_t *put_key(struct request *r)
{
    const json_t *hashes = member(r, "hashes", JSON_ARRAY, "an array");
    struct zn_key_outcome old;
    struct zn_key_outcome outcome = {
        .key = text_member(r, "key"),
        .time_us = number_member(r, "time_us", ZN_WORK_TIME_MAX_US),
        .code = (int)number_member(r, "code", ZMQNET_CODE_FAILED - 1),
        .version = (uint32_t)number_member(r, "version", ZN_DATA_VERSION_MAX),
        .reply = text_member(r, "reply"),
    };
    struct zn_fingerprints *fingerprints = &outcome.fingerprints;
    for (size_t i = 0; i < json_array_size(hashes) && i < ZN_FINGERPRINTS_MAX; i++) {
        const struct zn_slice digits = slice_of(json_array_get(hashes, i));
        if (digits.n == ZN_FINGERPRINT_DIGITS && strspn(digits.at, "0123456789abcdef") == digits.n)
            memcpy(fingerprints->at[fingerprints->n++], digits.at, digits.n);
    }
    if (fingerprints->n == 0 || fingerprints->n != json_array_size(hashes) || outcome.key.n == 0 ||
        outcome.key.n > ZN_WORK_KEY_MAX || outcome.reply.n > ZN_KEY_REPLY_BYTES_MAX)
        return refuse(r, MALFORMED, "the key, the hashes or the reply is not valid");
    if (r->code != 0 || zn_keys_find(r->store, outcome.key, &old))
        return refuse(r, CONFLICT, "the key exists");
    const struct zn_key_table keys = zn_work_keys(r->work);
    zn_keys_import(&keys, &outcome);
    return json_null();
}

static json_t *put_hold(struct request *r)
{
    const struct zn_key_hold hold = {text_member(r, "key"), text_member(r, "task"),
                                     number_member(r, "until_us", ZN_WORK_TIME_MAX_US)};
    struct zn_key_outcome outcome;
    if (r->code != 0 || hold.task.n == 0 || hold.task.n > ZN_ITEM_ID_MAX ||
        !zn_keys_find(r->store, hold.key, &outcome))
        return refuse(r, MALFORMED, "the task is not valid, or no earlier line has the key");
    const struct zn_key_table keys = zn_work_keys(r->work);
    zn_keys_import_hold(&keys, &hold);
    return json_null();
}

/* ---- all requests ---- */

static const struct handler {
    const char *name;
    json_t *(*run)(struct request *r);
    bool writes, is_of_package;
} handlers[] = {
    {"backlog", backlog, false, false},
    {"list", list, false, false},
    {"list_keys", list_keys, false, false},
    {"retry", retry, true, false},
    {"discard", discard, true, false},
    {"reset_clock", reset_clock, true, false},
    {"resume", resume, true, false},
    {"shorten_keys", shorten_keys, true, false},
    {"list_holds", list_holds, false, false},
    {"count", count, false, true},
    {"clear", clear, true, true},
    {"hold", hold, true, true},
    {"set_schema", set_schema, true, true},
    {"fail_index", fail_index, true, true},
    {"manifest", describe_manifest, false, false},
    {"put_item", put_item, true, true},
    {"put_key", put_key, true, true},
    {"put_hold", put_hold, true, true},
};

static json_t *run(struct request *r, bool is_of_package)
{
    const struct zn_slice name = slice_of(json_object_get(r->json, "admin"));
    for (size_t i = 0; i < sizeof handlers / sizeof *handlers; i++) {
        const struct handler *handler = &handlers[i];
        if (!zn_slice_is(name, handler->name) || (handler->is_of_package && !is_of_package))
            continue;
        if (!handler->writes)
            return handler->run(r);
        if (!r->store->txn->may_write)
            return refuse(r, MALFORMED, "%s must be sent as an append", handler->name);
        zn_work_begin(r->work);
        json_t *reply = handler->run(r);
        zn_work_end(r->work);
        r->work->first_due_us = 0; /* any change may need a dispatch */
        return reply;
    }
    return refuse(r, ZN_REQUEST_UNKNOWN,
                  "the body must be a JSON object whose member \"admin\" names a request");
}

static int write_part(const char *part, size_t bytes, void *writer)
{
    zn_writer_add(writer, (struct zn_slice){part, bytes});
    return 0;
}

int zn_request_answer(const struct zn_deploy *deploy, struct zn_slice body, bool is_of_package,
                      struct zn_writer *reply)
{
    json_t *json = json_loadb(body.n > 0 ? body.at : "", body.n, JSON_ALLOW_NUL, NULL);
    struct request r = {
        .deploy = deploy, .work = deploy->work, .store = &deploy->work->store, .json = json};
    json_t *result = run(&r, is_of_package);
    zn_writer_reset(reply);
    if (r.code != 0)
        zn_writer_add(reply, zn_slice_of(r.why));
    else if (!result ||
             json_dump_callback(result, write_part, reply, JSON_COMPACT | JSON_ENCODE_ANY) != 0)
        reply->has_failed = true;
    json_decref(result);
    json_decref(json);
    if (!reply->has_failed)
        return r.code;
    zn_writer_reset(reply);
    return ZMQNET_ENOMEM;
}
