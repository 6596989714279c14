/* SPDX-License-Identifier: MIT */
#include "tools/export/cells.h"

#include <sodium.h>
#include <stdlib.h>

#include "tools/export/limits.h"
#include "tools/export/times.h"

#define SAFE_INTEGER_MAX ((INT64_C(1) << 53) - 1)

static void put(struct zn_text *out, struct zn_span span) { zn_text_bytes(out, span.at, span.n); }

static struct zn_span text_from(const struct zn_text *text, size_t start)
{
    return text->failed ? zn_span_of("") : (struct zn_span){text->bytes + start, text->n - start};
}

/* ---- numbers ---- */

/* Appends a numeric value as a JSON number. Returns false, and appends nothing, if it is no number.
 * That includes NaN, which SQLite would store as NULL. */
static bool put_number(struct zn_value value, struct zn_text *out)
{
    if (value.kind == ZN_KIND_DURATION)
        return zn_time_put_duration(value.text, out);
    if (zn_span_is_number(value.text))
        put(out, value.text);
    else if (zn_span_is(value.text, "Infinity"))
        put(out, zn_span_of(ZN_INFINITY));
    else if (zn_span_is(value.text, "-Infinity"))
        put(out, zn_span_of("-" ZN_INFINITY));
    else
        return false;
    return true;
}

/* As put_number(). A whole decimal gets a fraction, because SQLite would otherwise divide its text
 * as an integer. */
static bool put_digits(struct zn_value value, struct zn_text *out)
{
    size_t start = out->n;
    if (!put_number(value, out))
        return false;
    const struct zn_span number = text_from(out, start);
    if (value.kind != ZN_KIND_INTEGER && !strpbrk(number.at, ".eE") &&
        (zn_number_fits_integer(number) || zn_number_fits_double(number)))
        put(out, zn_span_of(".0"));
    return true;
}

/* `number` is from put_digits(), and ends with a NUL. */
static struct zn_cell cell_of_number(enum zn_kind kind, struct zn_span number)
{
    if (kind == ZN_KIND_INTEGER && zn_number_fits_integer(number)) {
        int64_t integer = strtoll(number.at, NULL, 10);
        bool is_safe = -SAFE_INTEGER_MAX <= integer && integer <= SAFE_INTEGER_MAX;
        return (struct zn_cell){is_safe ? ZN_CLASS_INTEGER : ZN_CLASS_WIDE, .integer = integer};
    }
    bool is_real =
        kind == ZN_KIND_FLOAT || (kind != ZN_KIND_INTEGER && zn_number_fits_double(number));
    return (struct zn_cell){is_real ? ZN_CLASS_REAL : ZN_CLASS_LONG,
                            .real = strtod(number.at, NULL), .bytes = number, .is_in_buffer = true};
}

/* A fast path for the most common numbers. */
static bool parse_small_integer(struct zn_span text, int64_t *integer)
{
    if (text.n == 0 || text.n > ZN_DOUBLE_DIGITS)
        return false;
    for (size_t i = 0; i < text.n; i++) {
        if (text.at[i] < '0' || text.at[i] > '9')
            return false;
        *integer = 10 * *integer + (text.at[i] - '0');
    }
    return true;
}

static bool is_numeric(enum zn_kind kind)
{
    return kind == ZN_KIND_INTEGER || kind == ZN_KIND_FLOAT || kind == ZN_KIND_DECIMAL ||
           kind == ZN_KIND_DURATION;
}

/* ---- times and bytes. The functions return false, and append nothing, for other text ---- */

/* Uses the format of SQLite's datetime(), so that the two can be compared. */
static bool put_time(struct zn_value value, struct zn_text *out, bool *is_inexact)
{
    int64_t time_us;
    bool is_exact = true;
    if (value.kind == ZN_KIND_TIME && zn_time_parse(value.text, &time_us, &is_exact))
        zn_time_put(time_us, ' ', out);
    else if (value.kind == ZN_KIND_TIME_OF_DAY && zn_time_parse_of_day(value.text, &time_us))
        zn_time_put_of_day(time_us, out);
    else
        return false;
    *is_inexact |= !is_exact;
    return true;
}

/* Python uses the URL-safe alphabet, and Node.js the original one. */
static bool put_bytes(struct zn_value value, struct zn_text *out)
{
    static const int variants[] = {sodium_base64_VARIANT_URLSAFE, sodium_base64_VARIANT_ORIGINAL};
    size_t start = out->n;
    put(out, value.text); /* makes room for the result, which is shorter */
    for (size_t i = 0; i < sizeof variants / sizeof *variants && !out->failed; i++) {
        size_t n;
        if (sodium_base642bin((unsigned char *)out->bytes + start, value.text.n, value.text.at,
                              value.text.n, NULL, &n, NULL, variants[i]) == 0) {
            out->n = start + n;
            return true;
        }
    }
    out->n = start;
    return false;
}

/* ---- nested values, as plain JSON for the JSON functions of SQLite ---- */

uint64_t zn_cell_member_bits(struct zn_span name)
{
    uint32_t hash = 2166136261; /* FNV-1a */
    for (size_t i = 0; i < name.n; i++)
        hash = (hash ^ (uint8_t)name.at[i]) * 16777619;
    /* A path may spell a name with an escape in another way, so such a name matches every path. */
    if (memchr(name.at, '\\', name.n))
        return UINT64_MAX;
    return UINT64_C(1) << (hash % 64) | UINT64_C(1) << (hash >> 26);
}

static void put_json(struct zn_value value, struct zn_text *out, struct zn_cell *cell);

static void put_quoted(struct zn_value value, struct zn_text *out, bool *is_inexact)
{
    zn_text_bytes(out, "\"", 1);
    if (!put_time(value, out, is_inexact))
        put(out, value.text);
    zn_text_bytes(out, "\"", 1);
}

/* The name of a member must be a string. */
static void put_name(struct zn_value key, struct zn_text *out, bool *is_inexact)
{
    if (key.kind >= ZN_KIND_LIST) /* which the packages refuse as a key */
        zn_text_quoted(out, key.json.at, key.json.n);
    else if (key.kind == ZN_KIND_NULL)
        put(out, zn_span_of("\"null\""));
    else
        put_quoted(key, out, is_inexact);
}

static void put_container(struct zn_value value, struct zn_text *out, struct zn_cell *cell)
{
    bool is_list = value.kind == ZN_KIND_LIST;
    struct zn_walk walk = zn_walk_begin(value);
    zn_text_bytes(out, is_list ? "[" : "{", 1);
    for (size_t i = 0; !out->failed && zn_walk_next(&walk); i++) {
        zn_text_bytes(out, ",", i > 0);
        if (!is_list) {
            put_name(walk.key, out, &cell->is_inexact);
            zn_text_bytes(out, ":", 1);
        }
        bool had_long = cell->has_long_inside;
        cell->has_long_inside = false;
        put_json(walk.item, out, cell);
        if (cell->has_long_inside && !is_list)
            cell->long_members |= zn_cell_member_bits(walk.key.text);
        cell->has_long_inside |= had_long;
        out->failed |= out->n > ZN_EXPORT_NESTED_MAX;
    }
    zn_text_bytes(out, is_list ? "]" : "}", 1);
}

/* A long number becomes a string, because json_extract() would round it. */
static bool put_json_number(struct zn_value value, struct zn_text *out, struct zn_cell *cell)
{
    size_t start = out->n;
    if (!put_digits(value, out))
        return false;
    if (cell_of_number(value.kind, text_from(out, start)).class != ZN_CLASS_LONG)
        return true;
    cell->has_long_inside = true;
    out->n = start;
    zn_text_bytes(out, "\"", 1);
    put_digits(value, out);
    zn_text_bytes(out, "\"", 1);
    return true;
}

static void put_json(struct zn_value value, struct zn_text *out, struct zn_cell *cell)
{
    if (value.kind >= ZN_KIND_LIST)
        put_container(value, out, cell);
    else if (value.kind == ZN_KIND_NULL)
        put(out, zn_span_of("null"));
    else if (value.kind == ZN_KIND_BOOLEAN)
        put(out, value.text);
    else if (!is_numeric(value.kind) || !put_json_number(value, out, cell))
        put_quoted(value, out, &cell->is_inexact);
}

/* ---- cells ---- */

struct zn_cell zn_cell_of(const struct zn_value *value, struct zn_text *buffer)
{
    struct zn_cell cell = {.class = ZN_CLASS_TEXT, .is_in_buffer = true};
    buffer->n = 0;
    if (value->kind == ZN_KIND_NULL)
        return (struct zn_cell){0};
    if (value->kind == ZN_KIND_BOOLEAN)
        return (struct zn_cell){ZN_CLASS_INTEGER, .integer = zn_span_is(value->text, "true")};
    if (value->kind == ZN_KIND_INTEGER && parse_small_integer(value->text, &cell.integer))
        return (struct zn_cell){ZN_CLASS_INTEGER, .integer = cell.integer};
    if (value->kind == ZN_KIND_STRING && !memchr(value->text.at, '\\', value->text.n))
        return (struct zn_cell){ZN_CLASS_TEXT, .bytes = value->text};
    if (is_numeric(value->kind) && put_digits(*value, buffer))
        return cell_of_number(value->kind, text_from(buffer, 0));

    if (value->kind >= ZN_KIND_LIST)
        put_container(*value, buffer, &cell);
    else if (value->kind == ZN_KIND_BYTES && put_bytes(*value, buffer))
        cell.class = ZN_CLASS_BLOB;
    else if (!put_time(*value, buffer, &cell.is_inexact))
        cell.is_inexact = !zn_span_unescape(value->text, buffer);
    cell.bytes = text_from(buffer, 0);
    return cell;
}
