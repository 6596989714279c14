/* SPDX-License-Identifier: MIT */
#include "sim/model.h"

#include <assert.h>
#include <string.h>

#include "records/limits.h"
#include "sim/kernel/memory.h"
#include "sim/program.h"
#include "sim/verdict.h"

#define KEY_PARTS_MAX 6
#define LONG_PART_BYTES (ZN_READ_SET_KEY_BYTES / 2) /* a read set cuts a key with two of them */
#define KEY_BYTES_MAX (1 + KEY_PARTS_MAX * LONG_PART_BYTES)
#define VALUE_BYTES_MAX 100
#define SAMPLE_KEYS 48
#define VIEW_READS_MAX (2 * ZN_READ_SET_RANGES_MAX) /* so that a read set must merge ranges */
#define SAVEPOINTS_MAX 3

struct key {
    uint8_t data[KEY_BYTES_MAX];
    size_t bytes;
};

/* A model has one tag for each key. The tag 0 means that there is no record. Any other tag decides
 * the length of the value, and is each of its bytes. */
static uint8_t **models;
static size_t models_n, models_capacity;
static struct key keys[SIM_RECORD_KEYS_MAX]; /* in ascending order */
static uint32_t keys_n;

struct read {
    enum { GET, COUNT, SCAN } kind;
    struct zmqnet_key_range range;
    const struct key *resume_key; /* after which a scan begins; or NULL */
    uint32_t records_max;         /* after which a scan stops */
    uint32_t first, end;          /* the positions of the keys that the read selects */
};

struct sim_view {
    uint32_t reads_n;
    struct read reads[VIEW_READS_MAX];
};

/* ---- keys and models ---- */

/* Many keys are prefixes of others, and many end with the lowest or the highest byte. */
static void add_keys(const struct key *key, unsigned parts_n)
{
    static const struct {
        uint8_t byte, bytes;
    } parts[] = {{0, 1}, {'m', LONG_PART_BYTES}, {UINT8_MAX, 1}};
    if (keys_n == sim_world.plan->record_keys)
        return;
    keys[keys_n++] = *key;
    for (size_t i = 0; parts_n < KEY_PARTS_MAX && i < SIM_COUNT(parts); i++) {
        struct key longer = *key;
        memset(longer.data + longer.bytes, parts[i].byte, parts[i].bytes);
        longer.bytes += parts[i].bytes;
        add_keys(&longer, parts_n + 1);
    }
}

static uint64_t add_model(void)
{
    models = sim_grow(models, &models_capacity, models_n + 1, sizeof *models);
    models[models_n] = sim_alloc(keys_n);
    return models_n++;
}

static void open_once(void)
{
    if (keys_n > 0)
        return;
    keys_n = 1; /* the empty key */
    add_keys(&(struct key){"a", 1}, 0);
    assert(keys_n == sim_world.plan->record_keys);
    add_model();
}

static uint8_t *tags_of(uint64_t model)
{
    open_once();
    assert(model < models_n);
    return models[model];
}

static size_t value_bytes_of(uint8_t tag) { return tag % VALUE_BYTES_MAX; }

uint64_t sim_model_bytes_max(void)
{
    open_once();
    uint64_t bytes = 0;
    for (uint32_t k = 0; k < keys_n; k++)
        bytes += keys[k].bytes + VALUE_BYTES_MAX + ZN_RECORD_OVERHEAD_BYTES;
    return bytes;
}

/* ---- drawing reads ---- */

static struct read scan_of(uint32_t first, uint32_t end)
{
    struct read read = {
        .kind = SCAN,
        .range = {.to = SIM_MODEL_END, .to_bytes = strlen(SIM_MODEL_END), .reverse = sim_one_in(2)},
        .records_max = UINT32_MAX,
        .first = first,
        .end = (uint32_t)sim_min(end, keys_n),
    };
    if (first > 0) {
        read.range.from = keys[first].data;
        read.range.from_bytes = keys[first].bytes;
    }
    if (end < keys_n) {
        read.range.to = keys[end].data;
        read.range.to_bytes = keys[end].bytes;
    }
    return read;
}

static bool has_prefix(uint32_t k, const struct key *prefix)
{
    return keys[k].bytes >= prefix->bytes && memcmp(keys[k].data, prefix->data, prefix->bytes) == 0;
}

static void set_prefix(struct read *read, uint32_t k)
{
    uint32_t end = k;
    while (end < keys_n && has_prefix(end, &keys[k]))
        end++;
    read->range.prefix = keys[k].data;
    read->range.prefix_bytes = keys[k].bytes;
    if (read->end == keys_n && keys[k].bytes > 0) {
        read->range.to = NULL;
        read->range.to_bytes = 0;
    }
    read->first = (uint32_t)sim_max(read->first, k);
    read->end = (uint32_t)sim_min(read->end, end);
}

static void set_resume_key(struct read *read, uint32_t k)
{
    read->resume_key = &keys[k];
    if (read->range.reverse)
        read->end = (uint32_t)sim_min(read->end, k);
    else
        read->first = (uint32_t)sim_max(read->first, k + 1);
}

/* Mostly a key shortly after this one, because a short range often stays unchanged or empty. */
static uint32_t draw_key_near(uint32_t k)
{
    return (k + sim_random_below(sim_one_in(6) ? keys_n : 12)) % keys_n;
}

/* The bounds may contradict each other. */
static struct read draw_range(void)
{
    uint32_t k = sim_random_below(keys_n);
    bool is_prefixed = sim_one_in(3);
    uint32_t unbounded_one_in = is_prefixed ? 2 : 8;
    uint32_t first = sim_one_in(unbounded_one_in) ? 0 : k;
    uint32_t end = sim_one_in(unbounded_one_in) ? keys_n : draw_key_near(k);
    struct read read = scan_of(first, end);
    if (is_prefixed)
        set_prefix(&read, k - sim_random_below((size_t)sim_min(k, 4) + 1));
    return read;
}

static struct read draw_get(void)
{
    uint32_t k = sim_random_below(keys_n);
    return (struct read){.kind = GET, .records_max = 1, .first = k, .end = k + 1};
}

static struct read draw_read(void)
{
    if (sim_one_in(6))
        return draw_get();
    struct read read = draw_range();
    if (sim_one_in(4)) {
        read.kind = COUNT;
        return read;
    }
    if (sim_one_in(4))
        set_resume_key(&read, draw_key_near(read.first));
    if (sim_one_in(3))
        read.records_max = 1 + sim_random_below(3);
    return read;
}

/* ---- checking reads ---- */

/* Lists the keys that the read must find, in its order. Returns their number. */
static uint32_t select_keys(const struct read *read, const uint8_t *tags,
                            uint16_t found[SIM_RECORD_KEYS_MAX])
{
    uint32_t n = 0;
    for (uint32_t i = 0; read->first + i < read->end && n < read->records_max; i++) {
        uint32_t k = read->range.reverse ? read->end - 1 - i : read->first + i;
        if (tags[k] != 0)
            found[n++] = (uint16_t)k;
    }
    return n;
}

static bool is_record(const struct zmqnet_record *record, uint32_t k, uint8_t tag)
{
    uint8_t value[VALUE_BYTES_MAX];
    memset(value, tag, sizeof value);
    return record->key_bytes == keys[k].bytes && record->value_bytes == value_bytes_of(tag) &&
           memcmp(record->key, keys[k].data, record->key_bytes) == 0 &&
           memcmp(record->value, value, record->value_bytes) == 0;
}

static bool agrees(const struct read *read, zmqnet_txn *txn, const uint8_t *tags)
{
    uint16_t found[SIM_RECORD_KEYS_MAX];
    uint32_t n = select_keys(read, tags, found);
    if (read->kind == COUNT)
        return zmqnet_txn_count(txn, &read->range) == n;
    struct zmqnet_record record = {0};
    if (read->kind == GET) {
        uint32_t k = read->first;
        if (!zmqnet_txn_get(txn, keys[k].data, keys[k].bytes, &record))
            return n == 0;
        return n == 1 && is_record(&record, k, tags[k]);
    }
    if (read->resume_key) {
        record.key = read->resume_key->data;
        record.key_bytes = read->resume_key->bytes;
    }
    for (uint32_t i = 0; i < n; i++)
        if (!zmqnet_txn_next(txn, &read->range, &record) ||
            !is_record(&record, found[i], tags[found[i]]))
            return false;
    return n == read->records_max || !zmqnet_txn_next(txn, &read->range, &record);
}

static void check_read(struct read read, zmqnet_txn *txn, const uint8_t *tags, const char *when)
{
    static const char *const names[] = {[GET] = "lookup", [COUNT] = "count", [SCAN] = "scan"};
    if (!agrees(&read, txn, tags))
        SIM_FAIL(TRANSACTION, sim_this_host(),
                 "%s, a %s%s of the keys [%u, %u) differs from the model", when,
                 read.range.reverse ? "reverse " : "", names[read.kind], read.first, read.end);
}

void sim_model_check_all(zmqnet_txn *txn, uint64_t model, const char *when)
{
    const uint8_t *tags = tags_of(model);
    check_read(scan_of(0, keys_n), txn, tags, when);
}

void sim_model_check_some(zmqnet_txn *txn, uint64_t model, const char *when)
{
    const uint8_t *tags = tags_of(model);
    uint32_t first = sim_random_below(keys_n) / SAMPLE_KEYS * SAMPLE_KEYS;
    check_read(scan_of(first, first + SAMPLE_KEYS), txn, tags, when);
    check_read(draw_read(), txn, tags, when);
}

/* ---- writing ---- */

struct writer {
    zmqnet_txn *txn;
    uint8_t *tags;
    bool is_damaged; /* a rollback has run out of memory, so the store may contain anything */
};

bool sim_model_is_memory_short(void)
{
    const struct sim_machine *machine = sim_this_machine();
    return sim_machine_has(machine, SIM_FAULT_NO_MEMORY) ||
           sim_machine_has(machine, SIM_FAULT_SCARCE_MEMORY);
}

static void check_result(int rc, int expected, const char *what)
{
    if (rc != expected && !(rc == ZMQNET_ENOMEM && sim_model_is_memory_short()))
        SIM_FAIL(TRANSACTION, sim_this_host(), "%s returns %s instead of %s", what,
                 zmqnet_error_name(rc), zmqnet_error_name(expected));
}

static void write_key(struct writer *writer, uint32_t k, uint8_t tag)
{
    uint8_t value[VALUE_BYTES_MAX];
    memset(value, tag, sizeof value);
    const struct key *key = &keys[k];
    int rc = tag == 0
                 ? zmqnet_txn_delete(writer->txn, key->data, key->bytes)
                 : zmqnet_txn_put(writer->txn, key->data, key->bytes, value, value_bytes_of(tag));
    check_result(rc, 0, "a write");
    if (rc == 0)
        writer->tags[k] = tag;
}

/* Half of the tags have the same length, so that many puts change nothing but the value's bytes. */
static uint8_t draw_tag(void)
{
    if (sim_one_in(2))
        return (uint8_t)(8 + VALUE_BYTES_MAX * sim_random_below(3));
    return (uint8_t)(1 + sim_random_below(VALUE_BYTES_MAX));
}

static void fill_range(struct writer *writer)
{
    const struct read read = draw_range();
    for (uint32_t k = read.first; k < read.end; k++)
        write_key(writer, k, draw_tag());
}

/* Each step of the scan continues from a deleted record, whose memory must stay valid. */
static void delete_range(struct writer *writer)
{
    const struct read read = draw_range();
    uint16_t found[SIM_RECORD_KEYS_MAX];
    uint32_t n = select_keys(&read, writer->tags, found);
    struct zmqnet_record record = {0};
    for (uint32_t i = 0; i < n; i++) {
        uint8_t tag = writer->tags[found[i]];
        bool is_found = zmqnet_txn_next(writer->txn, &read.range, &record);
        write_key(writer, found[i], 0);
        if (!is_found || !is_record(&record, found[i], tag))
            SIM_FAIL(TRANSACTION, sim_this_host(),
                     "a scan that deletes its records differs from the model at key %u", found[i]);
    }
}

/* Returns the result of a rollback to a savepoint that an earlier rollback has made invalid. */
static int use_invalid_savepoint(zmqnet_txn *txn)
{
    uint64_t valid = zmqnet_txn_savepoint(txn);
    int rc = zmqnet_txn_put(txn, NULL, 0, "undone", 6);
    uint64_t invalid = zmqnet_txn_savepoint(txn);
    if (rc == 0)
        rc = zmqnet_txn_rollback(txn, valid);
    if (rc == 0)
        rc = zmqnet_txn_put(txn, NULL, 0, "failed", 6);
    return rc == 0 ? zmqnet_txn_rollback(txn, invalid) : rc;
}

void sim_model_fail_write(zmqnet_txn *txn)
{
    static uint8_t excess[ZMQNET_RECORD_VALUE_MAX + 1];
    int expected = ZMQNET_ETOOBIG;
    int rc;
    switch (sim_random_below(4)) {
    case 0: rc = zmqnet_txn_put(txn, excess, ZMQNET_RECORD_KEY_MAX + 1, NULL, 0); break;
    case 1: rc = zmqnet_txn_put(txn, NULL, 0, excess, sizeof excess); break;
    case 2: rc = zmqnet_txn_delete(txn, excess, ZMQNET_RECORD_KEY_MAX + 1); break;
    default:
        expected = ZMQNET_EINVAL;
        rc = use_invalid_savepoint(txn);
        break;
    }
    check_result(rc, expected, "an invalid write");
    /* Only a savepoint from before the failure may clear it. */
    if (sim_one_in(2))
        check_result(zmqnet_txn_rollback(txn, zmqnet_txn_savepoint(txn)), 0, "a rollback");
    check_result(zmqnet_txn_delete(txn, NULL, 0), rc, "a write after a failed write");
}

static void take_steps(struct writer *writer, unsigned savepoints_n);

static void write_and_roll_back(struct writer *writer, unsigned savepoints_n)
{
    uint8_t saved[SIM_RECORD_KEYS_MAX];
    memcpy(saved, writer->tags, keys_n);
    uint64_t savepoint = zmqnet_txn_savepoint(writer->txn);
    do {
        take_steps(writer, savepoints_n + 1);
        if (sim_one_in(4))
            sim_model_fail_write(writer->txn);
        int rc = zmqnet_txn_rollback(writer->txn, savepoint);
        check_result(rc, 0, "a rollback");
        writer->is_damaged |= rc != 0;
        memcpy(writer->tags, saved, keys_n);
    } while (sim_one_in(4));
}

static void take_steps(struct writer *writer, unsigned savepoints_n)
{
    for (uint32_t n = sim_random_below(sim_one_in(8) ? 16 : 4); n > 0 && !writer->is_damaged; n--) {
        uint32_t k = sim_random_below(keys_n);
        uint32_t percent = sim_random_below(100);
        if (percent < 45)
            write_key(writer, k, draw_tag());
        else if (percent < 70)
            write_key(writer, k, 0);
        else if (percent < 75)
            fill_range(writer);
        else if (percent < 80)
            delete_range(writer);
        else if (percent < 88 && savepoints_n < SAVEPOINTS_MAX)
            write_and_roll_back(writer, savepoints_n);
        else
            check_read(draw_read(), writer->txn, writer->tags, "between writes");
    }
}

uint64_t sim_model_write(zmqnet_txn *txn, uint64_t model)
{
    const uint8_t *before = tags_of(model);
    uint64_t result = add_model();
    struct writer writer = {.txn = txn, .tags = tags_of(result)};
    memcpy(writer.tags, before, keys_n);
    take_steps(&writer, 0);
    return result;
}

/* ---- views ---- */

const struct sim_view *sim_view_draw(void)
{
    open_once();
    struct sim_view *view = sim_alloc(sizeof *view);
    bool is_scattered = sim_one_in(6);
    view->reads_n = is_scattered ? VIEW_READS_MAX : 1 + sim_random_below(3);
    for (uint32_t i = 0; i < view->reads_n; i++)
        view->reads[i] = is_scattered ? draw_get() : draw_read();
    return view;
}

static uint64_t mix(uint64_t hash, uint64_t word)
{
    hash = (hash + word + 1) * SIM_ODD;
    return hash ^ hash >> 32;
}

uint64_t sim_view_answer(const struct sim_view *view, uint64_t model)
{
    const uint8_t *tags = tags_of(model);
    uint64_t hash = 0;
    for (const struct read *read = view->reads; read < view->reads + view->reads_n; read++) {
        uint16_t found[SIM_RECORD_KEYS_MAX];
        uint32_t n = select_keys(read, tags, found);
        hash = mix(hash, n);
        for (uint32_t i = 0; i < n && read->kind != COUNT; i++)
            hash = mix(mix(hash, found[i]), tags[found[i]]);
    }
    return hash;
}

void sim_view_check(const struct sim_view *view, zmqnet_txn *txn, uint64_t model)
{
    for (uint32_t i = 0; i < view->reads_n; i++)
        check_read(view->reads[i], txn, tags_of(model), "in a query");
}
