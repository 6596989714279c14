/* SPDX-License-Identifier: MIT */
#include "tools/export/values.h"

#define INTEGERS (ZN_CLASS_INTEGER | ZN_CLASS_WIDE)
#define ALL_CLASSES (INTEGERS | ZN_CLASS_REAL | ZN_CLASS_TEXT | ZN_CLASS_BLOB)
/* A double represents every integer with at most this many digits. */
#define SAFE_DIGITS 15

static const struct zn_type untyped;
static const struct zn_branch no_branch = {.kind = ZN_KIND_OTHER};

/* ---- types ---- */

/* Values of any other kind are plain JSON. That includes "recursion", because the schema does not
 * record enough to find the type that it refers to. */
static const struct {
    const char *json;
    enum zn_kind kind;
    unsigned classes;
} kinds[] = {
    {"\"null\"", ZN_KIND_NULL, 0},
    {"\"boolean\"", ZN_KIND_BOOLEAN, ZN_CLASS_INTEGER},
    {"\"integer\"", ZN_KIND_INTEGER, INTEGERS},
    {"\"flags\"", ZN_KIND_INTEGER, INTEGERS},
    {"\"number\"", ZN_KIND_FLOAT, ZN_CLASS_REAL},
    {"\"string\"", ZN_KIND_STRING, ZN_CLASS_TEXT},
    {"\"date\"", ZN_KIND_OTHER, ZN_CLASS_TEXT},
    {"\"uuid\"", ZN_KIND_OTHER, ZN_CLASS_TEXT},
    {"\"decimal\"", ZN_KIND_DECIMAL, ZN_CLASS_REAL},
    {"\"bytes\"", ZN_KIND_BYTES, ZN_CLASS_BLOB},
    {"\"date-time\"", ZN_KIND_TIME, ZN_CLASS_TEXT},
    {"\"time\"", ZN_KIND_TIME_OF_DAY, ZN_CLASS_TEXT},
    {"\"duration\"", ZN_KIND_DURATION, ZN_CLASS_REAL},
    {"\"list\"", ZN_KIND_LIST, ZN_CLASS_TEXT},
    {"\"set\"", ZN_KIND_LIST, ZN_CLASS_TEXT},
    {"\"tuple\"", ZN_KIND_LIST, ZN_CLASS_TEXT},
    {"\"record\"", ZN_KIND_RECORD, ZN_CLASS_TEXT},
    {"\"map\"", ZN_KIND_MAP, ZN_CLASS_TEXT},
    {"\"table\"", ZN_KIND_MAP, 0},
    /* From Node.js. Its fields are those that have defaults, and only the rows show its classes. */
    {"\"unknown\"", ZN_KIND_RECORD, 0},
};

static struct zn_span inside_of(struct zn_span json, char bracket)
{
    return zn_span_starts(json, bracket) ? zn_span_inside(json) : (struct zn_span){0};
}

static size_t count_items(struct zn_span inside)
{
    struct zn_span item;
    size_t n = 0;
    while (zn_span_take(&inside, &item))
        n++;
    return n;
}

/* Returns the value of an enum that has a single member, as Literal["card"] has. */
static struct zn_span tag_of(struct zn_span type)
{
    struct zn_span branches = inside_of(type, '[');
    struct zn_span branch = {0};
    struct zn_span member;
    zn_span_take(&branches, &branch);
    struct zn_span members = inside_of(zn_span_member(branch, "members"), '[');
    if (!zn_span_is(zn_span_member(branch, "kind"), "\"enum\"") || count_items(members) != 1 ||
        !zn_span_take(&members, &member))
        return (struct zn_span){0};
    return zn_span_member(member, "value");
}

static unsigned classes_of_enum(struct zn_span branch)
{
    struct zn_span members = inside_of(zn_span_member(branch, "members"), '[');
    struct zn_span member;
    unsigned classes = 0;
    while (zn_span_take(&members, &member)) {
        const struct zn_span json = zn_span_member(member, "value");
        enum zn_kind kind = json.at ? zn_value_of(json, &untyped, false).kind : ZN_KIND_NULL;
        if (kind == ZN_KIND_INTEGER || kind == ZN_KIND_BOOLEAN)
            classes |= INTEGERS;
        else if (kind != ZN_KIND_NULL)
            classes |= kind == ZN_KIND_FLOAT ? ZN_CLASS_REAL : ZN_CLASS_TEXT;
    }
    return classes;
}

static void read_fields(struct zn_export *x, struct zn_span json, struct zn_branch *branch)
{
    struct zn_span named = inside_of(zn_span_member(json, "fields"), '{');
    struct zn_span unnamed = inside_of(zn_span_member(json, "items"), '[');
    struct zn_span name, described;
    size_t n = branch->kind == ZN_KIND_RECORD ? count_items(named) / 2 : count_items(unnamed);
    branch->fields = n > 0 ? zn_export_alloc(x, n, sizeof *branch->fields) : NULL;
    while (branch->fields && branch->fields_n < n) {
        struct zn_field *field = &branch->fields[branch->fields_n++];
        struct zn_span type = {0};
        if (branch->kind != ZN_KIND_RECORD) {
            zn_span_take(&unnamed, &type);
        } else if (zn_span_take(&named, &name) && zn_span_take(&named, &described)) {
            type = zn_span_member(described, "type");
            field->name = zn_span_inside(name);
            field->fallback = zn_span_member(described, "default");
            field->tag = tag_of(type);
        }
        field->type = zn_type_read(x, type);
    }
}

/* Returns its classes. */
static unsigned read_branch(struct zn_export *x, struct zn_span json, struct zn_branch *branch)
{
    const struct zn_span kind = zn_span_member(json, "kind");
    unsigned classes = zn_span_is(kind, "\"enum\"") ? classes_of_enum(json) : ALL_CLASSES;
    branch->kind = ZN_KIND_OTHER;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (zn_span_is(kind, kinds[i].json)) {
            branch->kind = kinds[i].kind;
            classes = kinds[i].classes;
        }
    }
    branch->key = zn_type_read(x, zn_span_member(json, "key"));
    branch->item = zn_type_read(x, zn_span_member(json, "item"));
    read_fields(x, json, branch);
    return classes;
}

struct zn_type zn_type_read(struct zn_export *x, struct zn_span json)
{
    struct zn_span rest = inside_of(json, '[');
    struct zn_span branch;
    size_t n = count_items(rest);
    struct zn_type type = {.branches = n > 0 ? zn_export_alloc(x, n, sizeof *type.branches) : NULL};
    while (type.branches && zn_span_take(&rest, &branch))
        type.classes |= read_branch(x, branch, &type.branches[type.branches_n++]);
    return type;
}

/* ---- the branch of a value ---- */

static const struct zn_branch *find_branch(const struct zn_type *type, enum zn_kind first,
                                           enum zn_kind last)
{
    for (size_t i = 0; i < type->branches_n; i++)
        if (first <= type->branches[i].kind && type->branches[i].kind <= last)
            return &type->branches[i];
    return &no_branch;
}

/* The records of a union differ in their tags, or else in their fields. Higher is better. */
static size_t rate_record(const struct zn_branch *record, struct zn_span json)
{
    size_t present_n = 0;
    bool has_tag = false;
    for (size_t i = 0; i < record->fields_n; i++) {
        const struct zn_field *field = &record->fields[i];
        const struct zn_span member = zn_span_find(json, field->name);
        if (member.at && field->tag.at && !zn_span_equals(member, field->tag))
            return 0;
        has_tag |= member.at && field->tag.at;
        present_n += member.at != NULL;
    }
    return has_tag ? SIZE_MAX : 1 + present_n;
}

static const struct zn_branch *branch_of_object(const struct zn_type *type, struct zn_span json)
{
    const struct zn_branch *best = find_branch(type, ZN_KIND_RECORD, ZN_KIND_MAP);
    for (size_t i = 0; i < type->branches_n; i++) {
        const struct zn_branch *other = &type->branches[i];
        if (other != best && other->kind == ZN_KIND_RECORD &&
            (best->kind == ZN_KIND_MAP ? rate_record(other, json) == SIZE_MAX
                                       : rate_record(other, json) > rate_record(best, json)))
            best = other;
    }
    return best;
}

static bool is_not_finite(struct zn_span text)
{
    return zn_span_is(text, "Infinity") || zn_span_is(text, "-Infinity") || zn_span_is(text, "NaN");
}

static enum zn_kind kind_of_string(const struct zn_type *type, struct zn_span text)
{
    const struct zn_branch *branch = find_branch(type, ZN_KIND_STRING, ZN_KIND_DURATION);
    if (branch != &no_branch)
        return branch->kind;
    bool is_float =
        is_not_finite(text) && find_branch(type, ZN_KIND_FLOAT, ZN_KIND_FLOAT) != &no_branch;
    return is_float ? ZN_KIND_FLOAT : ZN_KIND_STRING;
}

static enum zn_kind kind_of_number(struct zn_span text, bool is_tagged)
{
    for (size_t i = 0; i < text.n; i++)
        if (text.at[i] == '.' || text.at[i] == 'e' || text.at[i] == 'E')
            return ZN_KIND_FLOAT;
    if (!is_tagged || text.n <= SAFE_DIGITS)
        return ZN_KIND_INTEGER;
    /* Node.js writes 2^60 as 1152921504606847000, so only safe integers are what they seem. */
    static const char unsafe[] = "9007199254740992";
    const struct zn_span digits = zn_span_after(text, zn_span_starts(text, '-'));
    bool is_safe = digits.n < strlen(unsafe) ||
                   (digits.n == strlen(unsafe) && memcmp(digits.at, unsafe, digits.n) < 0);
    return is_safe ? ZN_KIND_INTEGER : ZN_KIND_FLOAT;
}

/* ---- the tags of Node.js ---- */

static const struct tag {
    const char *name;
    char first; /* of the JSON of its contents */
    enum zn_kind kind;
} tags[] = {
    {"date", '"', ZN_KIND_TIME},      {"bigint", '"', ZN_KIND_INTEGER},
    {"bytes", '"', ZN_KIND_BYTES},    {"number", '"', ZN_KIND_FLOAT},
    {"set", '[', ZN_KIND_LIST},       {"map", '[', ZN_KIND_PAIRS},
    {"undefined", 'n', ZN_KIND_NULL},
};

/* If the object has a single member whose name is one or more "$" and then a tag, returns that tag.
 * More than one "$" is the escape of an ordinary object. */
static const struct tag *find_tag(struct zn_span inside, size_t *dollars_n,
                                  struct zn_span *contents)
{
    struct zn_span name, more;
    if (!zn_span_take(&inside, &name) || name.at[1] != '$' || !zn_span_take(&inside, contents) ||
        zn_span_take(&inside, &more))
        return NULL;
    name = zn_span_inside(name);
    for (*dollars_n = 0; zn_span_starts(name, '$'); ++*dollars_n)
        name = zn_span_after(name, 1);
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++)
        if (zn_span_is(name, tags[i].name))
            return &tags[i];
    return NULL;
}

/* Returns false if the object is no tagged value. */
static bool resolve_tag(struct zn_value *value)
{
    struct zn_span contents;
    size_t dollars_n;
    const struct tag *tag = find_tag(value->text, &dollars_n, &contents);
    if (!tag || dollars_n > 1 || !zn_span_starts(contents, tag->first))
        return false;
    value->kind = tag->kind;
    value->text = zn_span_inside(contents);
    return true;
}

/* ---- values ---- */

/* Writes in place, because copying the result is a noticeable part of the time for a field. */
static void read_value(struct zn_value *value, struct zn_span json, const struct zn_type *type,
                       bool is_tagged)
{
    *value = (struct zn_value){ZN_KIND_NULL, json, json, &no_branch, is_tagged};
    switch (json.at[0]) {
    case 'n': break;
    case 't':
    case 'f': value->kind = ZN_KIND_BOOLEAN; break;
    case '"':
        value->text = zn_span_inside(json);
        value->kind = kind_of_string(type, value->text);
        break;
    case '[':
        value->text = zn_span_inside(json);
        value->kind = ZN_KIND_LIST;
        value->branch = find_branch(type, ZN_KIND_LIST, ZN_KIND_LIST);
        break;
    case '{':
        value->text = zn_span_inside(json);
        if (is_tagged && resolve_tag(value))
            break;
        value->branch = branch_of_object(type, json);
        value->kind = value->branch->kind == ZN_KIND_MAP ? ZN_KIND_MAP : ZN_KIND_RECORD;
        break;
    default: value->kind = kind_of_number(json, is_tagged);
    }
}

struct zn_value zn_value_of(struct zn_span json, const struct zn_type *type, bool is_tagged)
{
    struct zn_value value;
    read_value(&value, json, type, is_tagged);
    return value;
}

/* ---- walks ---- */

static struct zn_value string_of(struct zn_span text)
{
    return (struct zn_value){.kind = ZN_KIND_STRING, .text = text, .branch = &no_branch};
}

static bool next_of_list(struct zn_walk *walk)
{
    const struct zn_branch *list = walk->parent.branch;
    struct zn_span json;
    if (!zn_span_take(&walk->parent.text, &json))
        return false;
    size_t i = walk->position++;
    const struct zn_type *type = i < list->fields_n ? &list->fields[i].type : &list->item;
    read_value(&walk->item, json, type, walk->parent.is_tagged);
    return true;
}

static bool next_of_pairs(struct zn_walk *walk)
{
    struct zn_span pair, key, item;
    while (zn_span_take(&walk->parent.text, &pair)) {
        pair = inside_of(pair, '[');
        if (zn_span_take(&pair, &key) && zn_span_take(&pair, &item)) {
            read_value(&walk->key, key, &untyped, true);
            read_value(&walk->item, item, &untyped, true);
            return true;
        }
    }
    return false;
}

static bool next_of_map(struct zn_walk *walk)
{
    const struct zn_branch *map = walk->parent.branch;
    struct zn_span key, item;
    if (!zn_span_take(&walk->parent.text, &key) || !zn_span_take(&walk->parent.text, &item))
        return false;
    /* Python writes the key 1 of a dict as "1". */
    bool may_be_string = map->key.classes & (ZN_CLASS_TEXT | ZN_CLASS_BLOB) ||
                         find_branch(&map->key, ZN_KIND_DECIMAL, ZN_KIND_DECIMAL) != &no_branch;
    if (!may_be_string && zn_span_is_json(zn_span_inside(key)))
        key = zn_span_inside(key);
    read_value(&walk->key, key, &map->key, false);
    read_value(&walk->item, item, &map->item, walk->parent.is_tagged);
    return true;
}

static const struct zn_type *type_of_member(struct zn_walk *walk, struct zn_span name)
{
    const struct zn_branch *record = walk->parent.branch;
    for (size_t tries_n = 0; tries_n < record->fields_n; tries_n++) {
        if (walk->position == record->fields_n)
            walk->position = 0;
        const struct zn_field *field = &record->fields[walk->position++];
        if (zn_span_equals(field->name, name)) {
            walk->found_n++;
            return &field->type;
        }
    }
    return &untyped;
}

static bool next_member(struct zn_walk *walk)
{
    struct zn_value *parent = &walk->parent;
    struct zn_span name, json;
    size_t dollars_n;
    if (!zn_span_take(&parent->text, &name) || !zn_span_take(&parent->text, &json))
        return false;
    name = zn_span_inside(name);
    if (parent->is_tagged && zn_span_starts(name, '$') &&
        find_tag(zn_span_inside(parent->json), &dollars_n, &(struct zn_span){0}) && dollars_n > 1)
        name = zn_span_after(name, 1);
    walk->key = string_of(name);
    read_value(&walk->item, json, type_of_member(walk, name), parent->is_tagged);
    return true;
}

static bool next_of_record(struct zn_walk *walk)
{
    const struct zn_branch *record = walk->parent.branch;
    if (!walk->has_members_ended) {
        if (next_member(walk))
            return true;
        walk->has_members_ended = true;
        walk->position = 0;
    }
    while (walk->found_n < record->fields_n && walk->position < record->fields_n) {
        const struct zn_field *field = &record->fields[walk->position++];
        if (field->fallback.at && !zn_span_find(walk->parent.json, field->name).at) {
            walk->key = string_of(field->name);
            read_value(&walk->item, field->fallback, &field->type, walk->parent.is_tagged);
            return true;
        }
    }
    return false;
}

bool zn_walk_next(struct zn_walk *walk)
{
    switch (walk->parent.kind) {
    case ZN_KIND_LIST: return next_of_list(walk);
    case ZN_KIND_RECORD: return next_of_record(walk);
    case ZN_KIND_MAP: return next_of_map(walk);
    case ZN_KIND_PAIRS: return next_of_pairs(walk);
    default: return false;
    }
}
