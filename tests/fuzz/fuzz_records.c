/* SPDX-License-Identifier: MIT */
/*
 * The record store against a simple model: an array with a value for each of the possible keys. The
 * input is a list of operations. It executes rounds of transactions with savepoints, applies their
 * entries, publishes the difference to a changed clone, keeps clones, saves and loads, and checks
 * blocking queries' read sets. Other operations feed arbitrary bytes to the decoders. This target's
 * tree has small nodes, so that it grows tall.
 */
#include "fuzz.h"

#include "log/apply/limits.h"
#include "records/diff.h"
#include "records/limits.h"
#include "records/records.h"

/* A key is a string of up to KEY_BYTES_MAX letters of three, so that many are prefixes of
 * others. */
#define KEY_BYTES_MAX 5
#define KEYS_N 364
#define SAVEPOINTS_MAX 4
#define ROUND_MAX 8

struct key {
    uint8_t data[KEY_BYTES_MAX];
    size_t bytes;
};

/* By the position of the key in `keys`. A value of n is n - 1 bytes of n; 0: there is no record. */
struct model {
    uint8_t values[KEYS_N];
};

static struct key keys[KEYS_N]; /* in ascending order */

static struct run {
    struct fuzz_in in;
    struct zn_records_quota quota;
    struct zn_records records;
    struct model applied;
    struct zn_records_image image; /* a clone, and what it had when it was made */
    struct model of_image;
    struct zn_read_set reads; /* and which keys it must cover */
    struct model of_reads;
    bool was_read[KEYS_N];
} run;

static size_t list_keys(struct key key, size_t n)
{
    keys[n++] = key;
    if (key.bytes++ == KEY_BYTES_MAX)
        return n;
    for (int i = 0; i < 3; i++) {
        key.data[key.bytes - 1] = (const uint8_t[]){0, 'a', 255}[i];
        n = list_keys(key, n);
    }
    return n;
}

static size_t draw_key(void) { return (fuzz_u8(&run.in) + 256u * (fuzz_u8(&run.in) & 1)) % KEYS_N; }

/* ---- reads ---- */

static void check_record(const struct zmqnet_record *record, size_t k, const struct model *model)
{
    assert(model->values[k] != 0 && record->value_bytes == model->values[k] - 1u);
    assert(record->key_bytes == keys[k].bytes);
    assert(memcmp(record->key, keys[k].data, keys[k].bytes) == 0);
    for (size_t i = 0; i < record->value_bytes; i++)
        assert(((const uint8_t *)record->value)[i] == model->values[k]);
}

static void check_all(struct zn_tree *tree, const struct model *model)
{
    struct zmqnet_txn txn = {.tree = tree};
    struct zmqnet_record record = {0};
    zn_tree_assert_invariants(tree);
    for (size_t k = 0; k < KEYS_N; k++) {
        if (model->values[k] == 0)
            continue;
        assert(zmqnet_txn_next(&txn, &(struct zmqnet_key_range){0}, &record));
        check_record(&record, k, model);
    }
    assert(!zmqnet_txn_next(&txn, &(struct zmqnet_key_range){0}, &record));
}

static void check_get(zmqnet_txn *txn, const struct model *model)
{
    size_t k = draw_key();
    struct zmqnet_record record;
    if (zmqnet_txn_get(txn, keys[k].data, keys[k].bytes, &record))
        check_record(&record, k, model);
    else
        assert(model->values[k] == 0);
    run.was_read[k] |= txn->reads != NULL;
}

static void check_range(zmqnet_txn *txn, const struct model *model)
{
    unsigned flags = fuzz_u8(&run.in);
    const struct key *prefix = &keys[flags & 1 ? draw_key() : 0];
    size_t from = flags & 2 ? draw_key() : 0;
    size_t to = flags & 4 ? draw_key() : KEYS_N;
    const struct zmqnet_key_range range = {prefix->data,
                                           prefix->bytes > 0 ? 1 + prefix->bytes / 2 : 0,
                                           keys[from].data,
                                           keys[from].bytes,
                                           to < KEYS_N ? keys[to].data : NULL,
                                           to < KEYS_N ? keys[to].bytes : 0,
                                           .reverse = flags & 8};
    bool counts = flags & 16;
    unsigned steps_n = counts ? KEYS_N : flags >> 5;
    struct zmqnet_record record = {0};
    uint64_t n = 0;
    for (size_t i = 0; i < KEYS_N && n < steps_n; i++) {
        size_t k = range.reverse ? KEYS_N - 1 - i : i;
        if (k < from || k >= to || keys[k].bytes < range.prefix_bytes ||
            memcmp(keys[k].data, range.prefix, range.prefix_bytes) != 0)
            continue;
        run.was_read[k] |= txn->reads != NULL;
        n += model->values[k] != 0;
        if (counts || model->values[k] == 0)
            continue;
        assert(zmqnet_txn_next(txn, &range, &record));
        check_record(&record, k, model);
    }
    if (counts)
        assert(zmqnet_txn_count(txn, &range) == n);
    else if (n < steps_n)
        assert(!zmqnet_txn_next(txn, &range, &record));
}

/* A set that has all its ranges is exact, because these keys are too short to be cut. */
static void check_read_set(void)
{
    bool has_changed = false;
    for (size_t k = 0; k < KEYS_N; k++)
        has_changed |= run.was_read[k] && run.applied.values[k] != run.of_reads.values[k];
    bool is_current = zn_read_set_is_current(&run.reads, &run.records.now.published);
    assert(!is_current || !has_changed);
    assert(is_current || has_changed || !run.reads.is_sealed ||
           run.reads.n == ZN_READ_SET_RANGES_MAX);
}

static void query(void)
{
    zmqnet_txn *txn = &run.records.view;
    zn_read_set_clear(&run.reads);
    memset(run.was_read, 0, sizeof run.was_read);
    txn->reads = &run.reads;
    for (unsigned n = fuzz_u8(&run.in) % 64; n > 0; n--)
        (fuzz_u8(&run.in) & 1 ? check_range : check_get)(txn, &run.applied);
    txn->reads = NULL;
    assert(zmqnet_txn_put(txn, "a", 1, NULL, 0) == ZMQNET_ESTATE);
    zn_read_set_seal(&run.reads, txn->tree);
    run.of_reads = run.applied;
}

/* ---- snapshots ---- */

/* The image replaces the store, so a staged transaction must survive that. */
static void save_and_load(void)
{
    char *data;
    size_t bytes;
    uint64_t digest = zn_records_digest(&run.records);
    uint64_t staged_n = run.records.now.staged_entries.summary.n;
    struct zn_records_image image = zn_records_capture(&run.records);
    FILE *to = open_memstream(&data, &bytes);
    assert(to && zn_records_save(&image, to) == 0 && fclose(to) == 0);
    zn_records_image_free(&image);
    FILE *from = fmemopen(data, bytes, "r");
    assert(from && zn_records_load(&run.records, from) == 0);
    fclose(from);
    free(data);
    assert(zn_records_digest(&run.records) == digest);
    assert(run.records.now.staged_entries.summary.n == staged_n);
}

static void renew_clone(void)
{
    check_all(&run.image.published, &run.of_image);
    zn_records_image_free(&run.image);
    run.image = zn_records_capture(&run.records);
    run.of_image = run.applied;
}

/* ---- rounds ---- */

/* Up to 64 neighbouring keys at once, so that a short input fills and empties the tree. */
static void write_keys(zmqnet_txn *txn, struct model *model, unsigned n)
{
    uint8_t value[256];
    uint8_t chosen = fuzz_u8(&run.in);
    chosen = chosen & 1 ? chosen % 16 : 0;
    memset(value, chosen, sizeof value);
    for (size_t k = draw_key(); n > 0 && k < KEYS_N; k++, n--) {
        model->values[k] = chosen;
        assert((chosen == 0
                    ? zmqnet_txn_delete(txn, keys[k].data, keys[k].bytes)
                    : zmqnet_txn_put(txn, keys[k].data, keys[k].bytes, value, chosen - 1u)) == 0);
    }
}

/* Returns the code. */
static int execute(zmqnet_txn *txn, struct model *model)
{
    struct {
        uint64_t savepoint;
        struct model model;
    } saved[SAVEPOINTS_MAX];
    unsigned saved_n = 0;
    for (;;) {
        unsigned op = fuzz_u8(&run.in);
        switch (op % 8) {
        case 0: return op / 8 % 4 == 3;
        case 1: write_keys(txn, model, 1); break;
        case 2: write_keys(txn, model, 2 + op / 4); break;
        case 3: check_get(txn, model); break;
        case 4: check_range(txn, model); break;
        case 5:
            saved_n -= saved_n == SAVEPOINTS_MAX;
            saved[saved_n].savepoint = zmqnet_txn_savepoint(txn);
            saved[saved_n++].model = *model;
            break;
        case 6:
            if (saved_n == 0)
                break;
            saved_n = 1 + op / 8 % saved_n;
            assert(zmqnet_txn_rollback(txn, saved[saved_n - 1].savepoint) == 0);
            *model = saved[saved_n - 1].model;
            break;
        default: zmqnet_txn_commit_on_refusal(txn); break;
        }
    }
}

struct executed {
    uint8_t *body; /* the whole transaction, encoded */
    size_t bytes;
    struct model after;
};

/* Returns false if the input has stopped the transaction before its last entry. */
static bool apply(const struct executed *executed)
{
    struct zn_effects rest;
    assert(zn_effects_decode(executed->body, executed->bytes, &rest));
    unsigned op = fuzz_u8(&run.in);
    for (unsigned entries_n = 1;; entries_n++) {
        const struct zn_effects entry = zn_effects_take_entry(&rest, op & 1 ? 100 : SIZE_MAX);
        assert(zn_records_apply(&run.records, &entry) == 0);
        if (entry.flags & ZN_EFFECTS_LAST)
            break;
        if (entries_n != 1 + op / 8 % 4)
            continue;
        check_all(&run.records.now.published, &run.applied);
        if (op & 2)
            save_and_load();
        if (op & 4)
            return false;
    }
    run.applied = executed->after;
    return true;
}

static void run_round(unsigned n)
{
    struct executed round[ROUND_MAX];
    struct zmqnet_txn txn = {.tree = &run.records.now.published};
    struct model model = run.applied;
    for (unsigned i = 0; i < n; i++) {
        struct model written = model;
        zn_txn_begin(&txn, &run.records.share);
        int code = execute(&txn, &written);
        struct zn_effects effects = zn_txn_end(&txn, code, "reply", 5);
        assert(effects.outcome.code == code);
        if (fuzz_left(&run.in) % 16 == 15)
            effects = zn_txn_abort_for_memory(&txn);
        else if (code == 0 || txn.commits_on_refusal)
            model = written;
        round[i] = (struct executed){malloc(zn_effects_bytes(&effects)), zn_effects_bytes(&effects),
                                     model};
        assert(round[i].body);
        zn_effects_encode(&effects, round[i].body);
    }
    assert(zn_txn_undo_all(&txn));
    zn_txn_shrink(&txn);
    check_all(txn.tree, &run.applied);

    bool is_leader = true;
    for (unsigned i = 0; i < n; i++) {
        is_leader = is_leader && apply(&round[i]);
        free(round[i].body);
    }
    check_all(txn.tree, &run.applied);
    assert(run.quota.bytes == txn.tree->bytes && run.quota.n == txn.tree->summary.n);
    check_read_set();
}

/* ---- differences ---- */

static void change_clone(struct zn_tree *tree, struct model *model)
{
    uint8_t value[256];
    uint8_t chosen = fuzz_u8(&run.in) % 16;
    unsigned n = 1 + fuzz_u8(&run.in);
    memset(value, chosen, sizeof value);
    for (size_t k = draw_key(); n > 0 && k < KEYS_N; k++, n--) {
        struct zn_kv *old = NULL;
        model->values[k] = chosen;
        if (chosen == 0) {
            assert(zn_tree_delete(tree, keys[k].data, keys[k].bytes, &old));
        } else {
            struct zn_kv *record =
                zn_kv_new(keys[k].data, (uint16_t)keys[k].bytes, value, chosen - 1u);
            assert(record && zn_tree_put(tree, record, &old));
        }
        zn_kv_drop(&old);
    }
}

/* Returns the number of writes. */
static size_t check_entry(const struct zn_effects *entry, size_t bytes_max, bool is_first)
{
    struct zn_reader writes = entry->writes;
    size_t n = 0, bytes = 0;
    for (struct zn_write write; zn_write_take(&writes, &write); n++)
        bytes += zn_write_bytes(&write);
    assert(((entry->flags & ZN_EFFECTS_FIRST) != 0) == is_first);
    assert(bytes <= bytes_max || n == 1);
    assert(!(entry->flags & ZN_EFFECTS_LAST) || (n == 0 && entry->outcome.code == 0));
    return n;
}

/* The difference has one write for each changed record, and shows nothing until its last entry. */
static void publish_difference(void)
{
    struct model model = run.applied;
    struct zn_tree_diff *diff = calloc(1, sizeof *diff);
    assert(diff);
    diff->from = zn_tree_clone(&run.records.now.published);
    diff->to = zn_tree_clone(&diff->from);
    for (unsigned n = fuzz_u8(&run.in) % 8; n > 0; n--)
        change_clone(&diff->to, &model);
    size_t changed_n = 0;
    for (size_t k = 0; k < KEYS_N; k++)
        changed_n += model.values[k] != run.applied.values[k];

    size_t bytes_max = 1 + 4u * fuzz_u8(&run.in);
    unsigned op = fuzz_u8(&run.in);
    for (unsigned entries_n = 1;; entries_n++) {
        struct zn_effects entry;
        assert(zn_tree_diff_take_entry(diff, bytes_max, &entry));
        changed_n -= check_entry(&entry, bytes_max, entries_n == 1);
        assert(zn_records_apply(&run.records, &entry) == 0);
        if (entry.flags & ZN_EFFECTS_LAST) {
            assert(changed_n == 0);
            run.applied = model;
            break;
        }
        if (entries_n != 1 + op / 4 % 8)
            continue;
        check_all(&run.records.now.published, &run.applied);
        if (op & 1)
            save_and_load();
        if (op & 2)
            break; /* the leader is deposed */
    }
    zn_tree_diff_free(&diff);
    check_all(&run.records.now.published, &run.applied);
    check_read_set();
}

/* ---- bytes from outside ---- */

static void decode_anything(void)
{
    struct zn_records_quota quota = {0};
    struct zn_records records = {0};
    struct zn_effects effects;
    uint8_t *data;
    size_t bytes = fuzz_bytes(&run.in, 4096, &data);
    zn_records_open(&records, &quota, ZN_STAGED_ENTRY_BYTES);
    FILE *from = fmemopen(data, bytes + 1, "r");
    assert(from);
    assert(zn_records_load(&records, from) == 0 || quota.n == 0);
    fclose(from);
    if (zn_effects_decode(data, bytes, &effects) && effects.flags != ZN_EFFECTS_RETRY) {
        assert(zn_effects_bytes(&effects) == bytes);
        assert(zn_records_apply(&records, &effects) != ZMQNET_ENOMEM);
    }
    zn_tree_assert_invariants(&records.now.published);
    zn_records_clear(&records);
    free(data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    assert(list_keys((struct key){0}, 0) == KEYS_N);
    memset(&run, 0, sizeof run);
    run.in = (struct fuzz_in){data, data + n};
    run.quota.bytes_max = UINT64_MAX;
    zn_records_open(&run.records, &run.quota, ZN_STAGED_ENTRY_BYTES);
    while (fuzz_left(&run.in) > 0) {
        unsigned op = fuzz_u8(&run.in);
        switch (op % 8) {
        case 0: (op & 8 ? publish_difference : renew_clone)(); break;
        case 1: save_and_load(); break;
        case 2: query(); break;
        case 3: decode_anything(); break;
        default: run_round(1 + op / 8 % ROUND_MAX); break;
        }
    }
    check_all(&run.image.published, &run.of_image);
    zn_records_image_free(&run.image);
    zn_read_set_free(&run.reads);
    zn_records_clear(&run.records);
    assert(run.quota.bytes == 0 && run.quota.n == 0 && run.quota.claimed_bytes == 0);
    return 0;
}
