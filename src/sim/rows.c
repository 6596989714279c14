/* SPDX-License-Identifier: MIT */
#include "sim/rows.h"

#include <inttypes.h>
#include <stdlib.h>

#include "service/core/core.h"
#include "sim/verdict.h"

#define SUMMARY_KEY "us"
#define TAGS 200 /* so that the rows have a duplicate about half of the time */
#define FAIL_INDEX "{\"admin\":\"fail_index\",\"id\":%u,\"error\":\"two rows have one tag\"}"

struct row {
    uint32_t version;
    uint32_t amount; /* multiplied by the version */
    uint32_t serial, tag;
};

struct row_key {
    uint8_t at[4];
};

/* ---- rows ---- */

static struct row_key key_of(uint32_t version, uint8_t slot)
{
    return (struct row_key){{'u', 'r', (uint8_t)sim_since_of(version), slot}};
}

static bool get(zmqnet_txn *txn, const void *key, size_t key_bytes, void *value, size_t bytes)
{
    struct zmqnet_record record;
    memset(value, 0, bytes);
    if (!zmqnet_txn_get(txn, key, key_bytes, &record))
        return false;
    memcpy(value, record.value, bytes);
    return true;
}

static bool get_row(zmqnet_txn *txn, uint32_t version, uint8_t slot, struct row *row)
{
    return get(txn, key_of(version, slot).at, sizeof(struct row_key), row, sizeof *row);
}

/* Without a row, it deletes the record. */
static void put_row(zmqnet_txn *txn, uint32_t version, uint8_t slot, const struct row *row)
{
    const struct row_key key = key_of(version, slot);
    if (row)
        zmqnet_txn_put(txn, &key, sizeof key, row, sizeof *row);
    else
        zmqnet_txn_delete(txn, &key, sizeof key);
}

struct sim_summary sim_rows_summary(zmqnet_txn *txn)
{
    struct sim_summary summary;
    (void)get(txn, SUMMARY_KEY, strlen(SUMMARY_KEY), &summary, sizeof summary);
    return summary;
}

static void put_summary(zmqnet_txn *txn, const struct sim_summary *summary)
{
    zmqnet_txn_put(txn, SUMMARY_KEY, strlen(SUMMARY_KEY), summary, sizeof *summary);
}

/* The tags become unique, so that the same release can add any index. */
void sim_rows_migrate_row(zmqnet_txn *txn, uint32_t version, uint8_t slot)
{
    struct row row;
    if (!get_row(txn, version - 1, slot, &row))
        return;
    row = (struct row){version, row.amount / (version - 1) * version, row.serial, slot};
    put_row(txn, version - 1, slot, NULL);
    put_row(txn, version, slot, &row);
}

void sim_rows_migrate_summary(zmqnet_txn *txn, uint32_t version, const struct sim_release *release)
{
    struct sim_summary summary = sim_rows_summary(txn);
    summary.version = version;
    summary.migrated_by = release->number;
    put_summary(txn, &summary);
}

void sim_rows_check(const struct sim_host_log *log, zmqnet_txn *txn, uint64_t appends_n)
{
    const struct sim_summary summary = sim_rows_summary(txn);
    if (summary.appends_n != appends_n)
        SIM_FAIL(UPGRADE, log->host, "log %u: the rows reflect %" PRIu64 " of %" PRIu64 " appends",
                 log->number, summary.appends_n, appends_n);
    uint64_t amounts = 0;
    const struct zmqnet_key_range rows = {.prefix = "ur", .prefix_bytes = 2};
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(txn, &rows, &record);) {
        struct row row;
        memcpy(&row, record.value, sizeof row);
        if (row.version != summary.version)
            SIM_FAIL(UPGRADE, log->host, "log %u: data of version %u has a row of version %u",
                     log->number, summary.version, row.version);
        amounts += row.amount / row.version;
    }
    if (amounts != summary.amounts)
        SIM_FAIL(UPGRADE, log->host, "log %u: the rows add up to %" PRIu64 " instead of %" PRIu64,
                 log->number, amounts, summary.amounts);
}

/* ---- indexes ---- */

struct zn_slice sim_rows_declaration(unsigned release)
{
    static char declarations[SIM_RELEASES_MAX][16];
    snprintf(declarations[release], sizeof *declarations, "%02u", release);
    return zn_slice_of(declarations[release]);
}

unsigned sim_rows_index_number(struct zn_slice declaration)
{
    return (unsigned)(10 * (declaration.at[0] - '0') + declaration.at[1] - '0');
}

static enum sim_index_kind kind_of(const struct zn_stored_index *index)
{
    return sim_release_of(sim_rows_index_number(index->declaration))->own_index;
}

static struct zn_store store_of(zmqnet_txn *txn) { return (struct zn_store){txn, true, NULL}; }

static struct zn_store_key prefix_of(const struct zn_store *store, uint32_t id)
{
    const char big_endian[] = {(char)(id >> 24), (char)(id >> 16), (char)(id >> 8), (char)id};
    struct zn_store_key key;
    zn_store_key(store, &key, ZN_RECORD_INDEX);
    zn_store_key_add(&key, (struct zn_slice){big_endian, sizeof big_endian});
    return key;
}

/* The value of an entry is the row's slot. In an index that is not unique, so is its key's end. */
static struct zn_store_key entry_of(const struct zn_store *store,
                                    const struct zn_stored_index *index, uint8_t slot,
                                    const struct row *row)
{
    enum sim_index_kind kind = kind_of(index);
    struct zn_store_key key = prefix_of(store, index->id);
    zn_store_key_add_number(&key, kind == SIM_INDEX_UNIQUE_SERIAL ? row->serial : row->tag);
    if (kind == SIM_INDEX_TAG)
        zn_store_key_add(&key, (struct zn_slice){(char *)&slot, 1});
    return key;
}

/* Returns the slot of the row that has this row's entry, or -1. */
static int find_entry(zmqnet_txn *txn, const struct zn_stored_index *index, uint8_t slot,
                      const struct row *row)
{
    const struct zn_store store = store_of(txn);
    const struct zn_store_key key = entry_of(&store, index, slot, row);
    struct zn_slice value;
    return zn_store_get(&store, &key, &value) ? value.at[0] : -1;
}

static bool fits(zmqnet_txn *txn, const struct zn_stored_index *index, uint8_t slot,
                 const struct row *row)
{
    int owner = find_entry(txn, index, slot, row);
    return owner < 0 || owner == slot;
}

static void add_entry(zmqnet_txn *txn, const struct zn_stored_index *index, uint8_t slot,
                      const struct row *row)
{
    const struct zn_store store = store_of(txn);
    const struct zn_store_key key = entry_of(&store, index, slot, row);
    zn_store_put(&store, &key, (struct zn_slice){(char *)&slot, 1});
}

/* While an index is being built, the entry may be missing, or belong to a duplicate. */
static void remove_entry(zmqnet_txn *txn, const struct zn_stored_index *index, uint8_t slot,
                         const struct row *row)
{
    const struct zn_store store = store_of(txn);
    const struct zn_store_key key = entry_of(&store, index, slot, row);
    if (find_entry(txn, index, slot, row) == slot)
        zn_store_delete(&store, key.at, key.n);
}

static void fail_index(zmqnet_txn *txn, uint32_t id)
{
    char request[sizeof FAIL_INDEX + 16];
    struct zn_slice reply;
    snprintf(request, sizeof request, FAIL_INDEX, id);
    if (zn_core_request(txn, zn_slice_of(request), &reply) != 0 && txn->error == 0)
        zn_txn_fail_for_memory(txn);
}

static bool is_allowed(zmqnet_txn *txn, const struct zn_core_manifest *manifest, uint8_t slot,
                       const struct row *row)
{
    for (uint32_t i = 0; i < manifest->indexes_n; i++) {
        const struct zn_stored_index *index = &manifest->indexes[i];
        if (index->state == ZN_INDEX_IN_USE && !fits(txn, index, slot, row))
            return false;
    }
    return true;
}

/* `old` or `row` may be NULL. */
static void maintain_indexes(zmqnet_txn *txn, const struct zn_core_manifest *manifest, uint8_t slot,
                             const struct row *old, const struct row *row)
{
    for (uint32_t i = 0; i < manifest->indexes_n; i++) {
        const struct zn_stored_index *index = &manifest->indexes[i];
        if (index->state == ZN_INDEX_FAILED)
            continue;
        if (old)
            remove_entry(txn, index, slot, old);
        if (row && fits(txn, index, slot, row))
            add_entry(txn, index, slot, row);
        else if (row)
            fail_index(txn, index->id);
    }
}

void sim_rows_write(const struct sim_host_log *log, zmqnet_txn *txn)
{
    static struct zn_core_manifest manifest;
    const struct zn_store store = store_of(txn);
    zn_core_manifest_read(&manifest, &store);
    struct sim_summary summary = sim_rows_summary(txn);
    summary.version = sim_release_at(log)->version;
    summary.appends_n++;

    uint8_t slot = (uint8_t)sim_random_below(SIM_ROWS);
    struct row old;
    bool has_old = get_row(txn, summary.version, slot, &old);
    uint32_t amount = sim_one_in(8) ? 0 : 1 + sim_random_below(1000); /* 0 deletes the row */
    const struct row row = {summary.version, amount * summary.version, (uint32_t)summary.appends_n,
                            sim_random_below(TAGS)};
    if (amount == 0 || is_allowed(txn, &manifest, slot, &row)) {
        maintain_indexes(txn, &manifest, slot, has_old ? &old : NULL, amount ? &row : NULL);
        put_row(txn, summary.version, slot, amount ? &row : NULL);
        summary.amounts = summary.amounts + amount - old.amount / summary.version;
    }
    put_summary(txn, &summary);
}

int sim_rows_build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                         struct zn_slice cursor, struct zn_slice *out)
{
    static const char cursors[SIM_ROWS + 1] = "abcdefghijklmnop";
    const struct zn_stored_index index = {.id = id, .declaration = declaration};
    uint32_t version = sim_rows_summary(txn).version;
    uint8_t slot = cursor.n > 0 ? (uint8_t)(cursor.at[0] - 'a') : 0;
    for (uint32_t n = 1 + sim_random_below(3); n > 0 && slot < SIM_ROWS; n--, slot++) {
        struct row row;
        if (!get_row(txn, version, slot, &row))
            continue;
        if (!fits(txn, &index, slot, &row)) {
            *out = zn_slice_of("two rows have one tag");
            return 1;
        }
        add_entry(txn, &index, slot, &row);
    }
    *out = (struct zn_slice){cursors + slot, slot < SIM_ROWS};
    return 0;
}

static void check_index(const struct sim_host_log *log, zmqnet_txn *txn,
                        const struct zn_stored_index *index, uint64_t entries_n)
{
    uint32_t version = sim_rows_summary(txn).version;
    unsigned number = sim_rows_index_number(index->declaration);
    for (uint8_t slot = 0; slot < SIM_ROWS; slot++) {
        struct row row;
        if (!get_row(txn, version, slot, &row))
            continue;
        if (find_entry(txn, index, slot, &row) != slot)
            SIM_FAIL(UPGRADE, log->host, "log %u: index %u lacks row %u", log->number, number,
                     slot);
        entries_n--;
    }
    if (entries_n != 0)
        SIM_FAIL(UPGRADE, log->host, "log %u: index %u has entries without a row", log->number,
                 number);
}

uint64_t sim_rows_check_indexes(const struct sim_host_log *log, zmqnet_txn *txn,
                                const struct zn_core_manifest *manifest)
{
    const struct zn_store store = store_of(txn);
    uint64_t orphans_n = zn_store_count_kind(&store, ZN_RECORD_INDEX);
    for (uint32_t i = 0; i < manifest->indexes_n; i++) {
        const struct zn_stored_index *index = &manifest->indexes[i];
        const struct zn_store_key prefix = prefix_of(&store, index->id);
        const struct zmqnet_key_range range = zn_store_range(&prefix);
        uint64_t entries_n = zn_store_count(&store, &range);
        orphans_n -= entries_n;
        if (index->state == ZN_INDEX_BUILT || index->state == ZN_INDEX_IN_USE)
            check_index(log, txn, index, entries_n);
    }
    return orphans_n;
}
