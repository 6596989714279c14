/* SPDX-License-Identifier: MIT */
#include "records/records.h"

#include <stdlib.h>

#include "base/hook.h"
#include "base/le64.h"
#include "base/limits.h"
#include "base/simulation.h"

ZN_HOOKED(zn_records_open);

void zn_records_open(struct zn_records *records, struct zn_records_quota *quota,
                     size_t entry_bytes_max)
{
    records->view.tree = &records->now.published;
    records->entry_bytes_max = entry_bytes_max;
    records->share.quota = quota;
}

static void update_quota(struct zn_records *records)
{
    const struct zn_tree *tree = &records->now.published;
    zn_quota_set_applied(&records->share, tree->summary.n, tree->bytes);
}

/* ---- entries ---- */

static bool apply_write(struct zn_tree *tree, const struct zn_write *write)
{
    struct zn_kv *old = NULL;
    bool is_done;
    if (write->is_delete) {
        is_done = zn_tree_delete(tree, write->key, write->key_bytes, &old);
    } else {
        struct zn_kv *record =
            zn_kv_new(write->key, write->key_bytes, write->value, write->value_bytes);
        is_done = record && zn_tree_put(tree, record, &old);
        if (!is_done)
            zn_kv_drop(&record);
    }
    zn_kv_drop(&old);
    return is_done;
}

static int apply_writes(struct zn_tree *tree, struct zn_reader writes)
{
    struct zn_write write;
    while (zn_write_take(&writes, &write))
        if (!apply_write(tree, &write))
            return ZMQNET_ENOMEM;
    return 0;
}

static bool is_staging(const struct zn_records *records)
{
    return records->now.staged_entries.summary.n > 0;
}

static void discard_staged(struct zn_records *records)
{
    ZN_SOMETIMES(is_staging(records), "the staged writes of a transaction are discarded");
    zn_tree_free(&records->now.staged_entries);
    zn_tree_free(&records->staged);
}

void zn_records_begin_term(struct zn_records *records)
{
    discard_staged(records);
    if (records->share.quota)
        zn_quota_set_executed(&records->share, 0);
}

static int stage(struct zn_records *records, struct zn_reader writes)
{
    struct zn_tree *entries = &records->now.staged_entries;
    if (!is_staging(records))
        records->staged = zn_tree_clone(&records->now.published);
    uint8_t number[8]; /* big-endian, so that the keys are in the order of the entries */
    zn_le64_put(number, __builtin_bswap64(entries->summary.n));
    const struct zn_write kept = {number, writes.at, (uint32_t)zn_reader_left(&writes),
                                  sizeof number, .is_delete = false};
    return apply_write(entries, &kept) ? apply_writes(&records->staged, writes) : ZMQNET_ENOMEM;
}

static void publish_staged(struct zn_records *records)
{
    ZN_SOMETIMES(true, "the last entry of a large transaction publishes it");
    zn_tree_free(&records->now.published);
    zn_tree_free(&records->now.staged_entries);
    records->now.published = records->staged;
    records->staged = (struct zn_tree){0};
}

int zn_records_apply(struct zn_records *records, const struct zn_effects *effects)
{
    if (effects->flags & ZN_EFFECTS_FIRST)
        discard_staged(records);
    else if (!is_staging(records))
        return ZMQNET_EPROTO;
    if (!(effects->flags & ZN_EFFECTS_LAST))
        return stage(records, effects->writes);
    if (is_staging(records))
        publish_staged(records);
    int rc = apply_writes(&records->now.published, effects->writes);
    update_quota(records);
    return rc;
}

static bool is_later_version(const void *revision, size_t bytes)
{
    return bytes >= 2 && memcmp(revision, "1 ", 2) != 0;
}

static bool is_migrated(const struct zn_tree *tree)
{
    const struct zn_kv *revision = zn_tree_get(tree, ZN_VERSION_KEY, sizeof ZN_VERSION_KEY - 1);
    return revision && is_later_version(zn_kv_value(revision), revision->value_bytes);
}

bool zn_records_are_migrated(const struct zn_records *records)
{
    return is_migrated(&records->now.published);
}

bool zn_records_would_migrate(const struct zn_records *records, const struct zn_effects *effects)
{
    if (!(effects->flags & ZN_EFFECTS_LAST))
        return false;
    struct zn_reader writes = effects->writes;
    for (struct zn_write write; zn_write_take(&writes, &write);)
        if (zn_is_version_key(write.key, write.key_bytes) &&
            is_later_version(write.value, write.value_bytes))
            return true;
    return !(effects->flags & ZN_EFFECTS_FIRST) && is_migrated(&records->staged);
}

void zn_records_clear(struct zn_records *records)
{
    zn_records_image_free(&records->now);
    zn_tree_free(&records->staged);
    if (!records->share.quota)
        return;
    zn_quota_set_executed(&records->share, 0);
    update_quota(records);
}

/* ---- saving ---- */

struct zn_records_image zn_records_capture(const struct zn_records *records)
{
    ZN_SOMETIMES(is_staging(records), "a snapshot has staged writes");
    return (struct zn_records_image){zn_tree_clone(&records->now.published),
                                     zn_tree_clone(&records->now.staged_entries)};
}

void zn_records_image_free(struct zn_records_image *image)
{
    zn_tree_free(&image->published);
    zn_tree_free(&image->staged_entries);
}

static int save_record(const struct zn_kv *record, void *to)
{
    if (!zn_kv_is_intact(record))
        return ZMQNET_EDIVERGED;
    uint8_t header[ZN_WRITE_HEADER_BYTES];
    zn_write_encode_header(
        &(struct zn_write){.key_bytes = record->key_bytes, .value_bytes = record->value_bytes},
        header);
    size_t bytes = (size_t)record->key_bytes + record->value_bytes;
    bool is_written =
        fwrite(header, sizeof header, 1, to) == 1 && fwrite(record->data, 1, bytes, to) == bytes;
    return is_written ? 0 : ZMQNET_ESYSTEM;
}

static int save_tree(const struct zn_tree *tree, FILE *to)
{
    uint8_t header[ZN_SAVED_SUMMARY_BYTES];
    zn_le64_put(header, tree->summary.n);
    zn_le64_put(header + 8, tree->summary.hash);
    if (fwrite(header, sizeof header, 1, to) != 1)
        return ZMQNET_ESYSTEM;
    return zn_tree_visit(tree, save_record, to);
}

int zn_records_save(const struct zn_records_image *image, FILE *to)
{
    int rc = save_tree(&image->published, to);
    return rc != 0 ? rc : save_tree(&image->staged_entries, to);
}

/* ---- loading ---- */

int zn_records_read_summary(FILE *from, struct zn_summary *saved)
{
    uint8_t header[ZN_SAVED_SUMMARY_BYTES];
    if (fread(header, sizeof header, 1, from) != 1)
        return ZMQNET_EINVAL;
    *saved = (struct zn_summary){zn_le64_get(header), zn_le64_get(header + 8)};
    return 0;
}

int zn_records_read_one(FILE *from, uint32_t value_bytes_max, struct zn_bytes *buffer,
                        struct zn_write *record)
{
    uint8_t header[ZN_WRITE_HEADER_BYTES];
    if (fread(header, sizeof header, 1, from) != 1)
        return ZMQNET_EINVAL;
    *record = zn_write_decode_header(header);
    if (record->is_delete || record->key_bytes > ZMQNET_RECORD_KEY_MAX ||
        record->value_bytes > value_bytes_max)
        return ZMQNET_EINVAL;
    size_t bytes = (size_t)record->key_bytes + record->value_bytes;
    buffer->n = 0;
    uint8_t *data = zn_bytes_add(buffer, bytes + 1);
    if (!data)
        return ZMQNET_ENOMEM;
    if (fread(data, 1, bytes, from) != bytes)
        return ZMQNET_EINVAL;
    record->key = data;
    record->value = data + record->key_bytes;
    return 0;
}

static int load_tree(struct zn_tree *tree, uint32_t value_bytes_max, FILE *from)
{
    struct zn_summary saved = {0};
    struct zn_bytes buffer = {0};
    int rc = zn_records_read_summary(from, &saved);
    for (uint64_t i = 0; i < saved.n && rc == 0; i++) {
        struct zn_write record;
        rc = zn_records_read_one(from, value_bytes_max, &buffer, &record);
        if (rc == 0 && !apply_write(tree, &record))
            rc = ZMQNET_ENOMEM;
    }
    zn_bytes_free(&buffer);
    if (rc == 0 && (tree->summary.n != saved.n || tree->summary.hash != saved.hash))
        return ZMQNET_EINVAL;
    return rc;
}

static int stage_again(const struct zn_kv *entry, void *records)
{
    ZN_SOMETIMES(true, "staged writes are loaded from a snapshot");
    const uint8_t *writes = zn_kv_value(entry);
    return stage(records, (struct zn_reader){writes, writes + entry->value_bytes});
}

int zn_records_load(struct zn_records *records, FILE *from)
{
    struct zn_tree entries = {0};
    zn_records_clear(records);
    int rc = load_tree(&records->now.published, ZMQNET_RECORD_VALUE_MAX, from);
    if (rc == 0)
        rc = load_tree(&entries, ZN_RAFT_ENTRY_BYTES_MAX, from);
    if (rc == 0 && (fgetc(from) != EOF || ferror(from)))
        rc = ZMQNET_EINVAL;
    if (rc == 0)
        rc = zn_tree_visit(&entries, stage_again, records);
    zn_tree_free(&entries);
    if (rc != 0)
        zn_records_clear(records);
    update_quota(records);
    return rc;
}
