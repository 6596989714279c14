/* SPDX-License-Identifier: MIT */
#include "tools/export/layout.h"

#include "base/parse.h"
#include "records/key_part.h"
#include "service/core/item.h"

#define SCHEMA_KEY "s"
#define FORMAT "1"

static struct zn_span key_of(const struct zmqnet_record *record)
{
    return (struct zn_span){record->key, record->key_bytes};
}

static struct zn_span value_of(const struct zmqnet_record *record)
{
    return (struct zn_span){record->value, record->value_bytes};
}

static bool has_prefix(struct zn_span span, struct zn_span prefix)
{
    return span.n >= prefix.n && zn_span_equals((struct zn_span){span.at, prefix.n}, prefix);
}

/* Takes the text before the next separator, or all of the text if it contains no separator. */
static struct zn_span take_until(struct zn_span *in, char separator)
{
    const char *found = memchr(in->at, separator, in->n);
    const struct zn_span part = {in->at, found ? (size_t)(found - in->at) : in->n};
    *in = zn_span_after(*in, part.n + (found != NULL));
    return part;
}

static struct zn_slice slice_of(struct zn_span span) { return (struct zn_slice){span.at, span.n}; }

static struct zn_span span_of(struct zn_slice slice) { return (struct zn_span){slice.at, slice.n}; }

static bool refuse(struct zn_export *x, struct zn_span key)
{
    struct zn_text shown = {0};
    zn_text_escaped(&shown, key.at, key.n < 200 ? key.n : 200);
    zn_export_fail(x, ZN_PROBLEM_FAILED,
                   "use the zmqnet command of the service's own release. To see the raw records of "
                   "a backup, run: zmqnet inspect --records FILE",
                   "%s: the record %s does not have the format of a service", x->name,
                   zn_text_string(&shown));
    zn_text_free(&shown);
    return false;
}

/* ---- the schema ---- */

static struct zn_span first_branch(struct zn_span type)
{
    struct zn_span branch = {0};
    if (zn_span_starts(type, '[')) {
        struct zn_span branches = zn_span_inside(type);
        zn_span_take(&branches, &branch);
    }
    return branch;
}

static bool is_kind(struct zn_span type, const char *kind_json)
{
    return zn_span_is(zn_span_member(first_branch(type), "kind"), kind_json);
}

static void read_stored(struct zn_export *x, struct zn_span name_json, struct zn_span json,
                        struct zn_stored *stored)
{
    const struct zn_span type = zn_span_member(json, "type");
    *stored = (struct zn_stored){
        .name_json = name_json,
        .type = type,
        .fallback = zn_span_member(json, "default"),
        .is_table = is_kind(type, "\"table\""),
        .is_tagged = zn_span_is(zn_span_member(json, "origin"), "\"node\"") ||
                     is_kind(type, "\"unknown\"") ||
                     is_kind(zn_span_member(first_branch(type), "key"), "\"unknown\""),
    };
    struct zn_text name = {0};
    zn_span_unescape(zn_span_inside(name_json), &name);
    stored->name = (struct zn_span){zn_export_copy(x, name.bytes, name.n), name.n};
    char *key = zn_export_alloc(x, 1 + ZN_KEY_PART_SPACE(name.n), 1);
    if (zn_export_check(x, &name)) {
        const struct zn_key_part part = {ZN_KEY_PART_STRING, name.bytes, name.n, false};
        size_t n = name.n;
        key[0] = stored->is_table ? *ZN_LAYOUT_ROWS : *ZN_LAYOUT_FIELDS;
        if (stored->is_table)
            n = zn_key_part_encode(&part, (uint8_t *)key + 1);
        else
            memcpy(key + 1, name.bytes, n);
        stored->key = (struct zn_span){key, 1 + n};
    }
    zn_text_free(&name);
}

static bool read_all_stored(struct zn_export *x, struct zn_layout *layout)
{
    struct zn_span rest = zn_span_inside(layout->fields);
    struct zn_span name, json;
    size_t n = 0;
    while (zn_span_take(&rest, &name) && zn_span_take(&rest, &json))
        n++;
    layout->stored = zn_export_alloc(x, n, sizeof *layout->stored);
    rest = zn_span_inside(layout->fields);
    while (!x->has_failed && zn_span_take(&rest, &name) && zn_span_take(&rest, &json))
        read_stored(x, name, json, &layout->stored[layout->stored_n++]);
    return !x->has_failed;
}

/* A service in C may use the same key for anything, so only the contents identify a schema. */
static bool is_schema(struct zn_span text)
{
    return zn_span_is_json(text) && zn_span_member(text, "format").at &&
           zn_span_member(text, "version").at && zn_span_member(text, "fields").at;
}

bool zn_layout_open(struct zn_export *x, struct zn_layout *layout)
{
    struct zmqnet_record record;
    *layout = (struct zn_layout){0};
    zn_layout_seek(x, SCHEMA_KEY);
    if (!zn_export_next(x, &record) || !zn_span_is(key_of(&record), SCHEMA_KEY) ||
        !is_schema(value_of(&record)))
        return false;
    const struct zn_span schema = {zn_export_copy(x, record.value, record.value_bytes),
                                   record.value_bytes};
    if (x->has_failed)
        return false;
    layout->format = zn_span_member(schema, "format");
    layout->version = zn_span_member(schema, "version");
    layout->fields = zn_span_member(schema, "fields");
    layout->declared = zn_span_member(schema, "declared");
    if (!zn_span_is(layout->format, FORMAT) || !zn_span_is_number(layout->version) ||
        !zn_span_starts(layout->fields, '{'))
        return refuse(x, key_of(&record));
    if (zn_span_member(schema, "import").at)
        return zn_export_fail(x, ZN_PROBLEM_FAILED, "finish or repeat the import first",
                              "%s: the data is incomplete, because an import had not finished",
                              x->name);
    return read_all_stored(x, layout);
}

/* ---- fields and rows ---- */

static bool find_stored(struct zn_layout *layout, struct zn_span key, size_t *index)
{
    for (size_t i = 0; i < layout->stored_n; i++) {
        *index = (layout->last + i) % layout->stored_n;
        const struct zn_stored *stored = &layout->stored[*index];
        if (stored->is_table ? has_prefix(key, stored->key) : zn_span_equals(key, stored->key)) {
            layout->last = *index;
            return true;
        }
    }
    return false;
}

bool zn_layout_next_field(struct zn_export *x, struct zn_layout *layout, struct zn_row *field)
{
    struct zmqnet_record record;
    if (!zn_export_next(x, &record))
        return false;
    *field = (struct zn_row){.value = value_of(&record)};
    if (!find_stored(layout, key_of(&record), &field->stored) || !zn_span_is_json(field->value))
        return refuse(x, key_of(&record));
    return true;
}

bool zn_layout_next_row(struct zn_export *x, struct zn_layout *layout, struct zn_row *row)
{
    struct zmqnet_record record;
    if (!zn_export_next(x, &record))
        return false;
    row->value = value_of(&record);
    row->key = take_until(&row->value, '\n');
    if (!find_stored(layout, key_of(&record), &row->stored) || !zn_span_is_json(row->key) ||
        !zn_span_is_json(row->value))
        return refuse(x, key_of(&record));
    return true;
}

/* ---- timers and tasks ---- */

static bool parse_work(struct zn_span id, struct zn_span value, struct zn_work_row *work)
{
    struct zn_item item;
    if (!zn_item_parse(&item, slice_of(id), slice_of(value)))
        return false;
    const struct zn_span why = span_of(zn_item_why(&item));
    *work = (struct zn_work_row){
        .id = id,
        .kind = zn_span_of(zn_work_kind_name(item.kind)),
        .function = span_of(item.function),
        .is_periodic = item.kind == ZN_WORK_PERIODIC,
        .is_suspended = item.state == ZN_ITEM_SUSPENDED,
        .state = zn_item_state_name(item.state),
        .due_us = (int64_t)item.due_us,
        .serial = (int64_t)item.serial,
        .failures = (int64_t)item.failures,
        .error = zn_span_is(why, "\"\"") ? (struct zn_span){0} : why,
        .call = span_of(item.body),
    };
    if (has_prefix(id, zn_span_of(ZN_TIMER_ID_PREFIX)))
        work->key = zn_span_after(id, strlen(ZN_TIMER_ID_PREFIX));
    return zn_utf8_valid(id.at, id.n) && zn_span_is_json(why) && zn_span_starts(why, '"') &&
           zn_span_is_json(work->call) && zn_span_member(work->call, "call").at;
}

bool zn_layout_next_work(struct zn_export *x, struct zn_work_row *work)
{
    struct zmqnet_record record;
    if (!zn_export_next(x, &record))
        return false;
    if (!parse_work(zn_span_after(key_of(&record), 1), value_of(&record), work))
        return refuse(x, key_of(&record));
    return true;
}

/* ---- idempotency keys ---- */

bool zn_layout_next_outcome(struct zn_export *x, struct zn_call_outcome *outcome)
{
    struct zmqnet_record record;
    if (!zn_export_next(x, &record))
        return false;
    const struct zn_span key = zn_span_after(key_of(&record), 1);
    struct zn_key_outcome stored;
    if (!zn_keys_parse(&stored, slice_of(key), slice_of(value_of(&record))) ||
        !zn_utf8_valid(key.at, key.n))
        return refuse(x, key_of(&record));
    *outcome = (struct zn_call_outcome){
        .key = key,
        .time_us = (int64_t)stored.time_us,
        .code = stored.code,
        .version = stored.version,
        .reply = span_of(stored.reply),
    };
    memcpy(outcome->digits, stored.fingerprints.at, sizeof outcome->digits);
    for (uint32_t i = 0; i < stored.fingerprints.n; i++)
        outcome->hashes[i] = (struct zn_span){outcome->digits[i], ZN_FINGERPRINT_DIGITS};
    return true;
}

bool zn_layout_next_hold(struct zn_export *x, struct zn_key_hold *hold)
{
    struct zmqnet_record record;
    if (!zn_export_next(x, &record))
        return false;
    const struct zn_span name = zn_span_after(key_of(&record), 1);
    if (!zn_hold_parse(hold, slice_of(name), slice_of(value_of(&record))) ||
        !zn_utf8_valid(hold->key.at, hold->key.n) || !zn_utf8_valid(hold->task.at, hold->task.n))
        return refuse(x, key_of(&record));
    return true;
}
