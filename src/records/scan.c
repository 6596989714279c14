/* SPDX-License-Identifier: MIT */
#include "records/scan.h"

#include <assert.h>

#include "base/limits.h"

static uint8_t first_byte(const void *key, size_t key_bytes)
{
    return key_bytes > 0 ? *(const uint8_t *)key : 0;
}

static int seek(struct zn_scan *scan, uint64_t offset)
{
    scan->at = offset;
    return fseeko(scan->from, (off_t)offset, SEEK_SET) == 0 ? 0 : ZMQNET_EINVAL;
}

static int read_saved(struct zn_scan *scan, uint32_t value_bytes_max)
{
    int rc = zn_records_read_one(scan->from, value_bytes_max, &scan->buffer, &scan->saved);
    if (rc == 0)
        scan->at += zn_write_bytes(&scan->saved);
    return rc;
}

static int compare_with_saved(const struct zn_scan *scan, const struct zn_kv *record)
{
    const struct zn_bound saved = {scan->saved.key, scan->saved.key_bytes, ZN_AT_KEY};
    return zn_bound_compare(zn_kv_bound(record, ZN_AT_KEY), saved);
}

/* ---- verifying ---- */

/* Verifies the tree at the position of the stream, and calls `visit` while each of its records is
 * in scan->saved. */
static int read_tree(struct zn_scan *scan, uint32_t value_bytes_max, int (*visit)(struct zn_scan *))
{
    const struct zn_write *saved = &scan->saved;
    struct zn_summary summary = {0};
    struct zn_kv *previous = NULL;
    uint64_t hash = 0;
    int rc = zn_records_read_summary(scan->from, &summary);
    scan->at += ZN_SAVED_SUMMARY_BYTES;
    for (uint64_t i = 0; i < summary.n && rc == 0; i++) {
        rc = read_saved(scan, value_bytes_max);
        if (rc == 0 && previous && compare_with_saved(scan, previous) >= 0)
            rc = ZMQNET_EINVAL;
        if (rc != 0)
            break;
        zn_kv_drop(&previous);
        previous = zn_kv_new(saved->key, saved->key_bytes, saved->value, saved->value_bytes);
        hash += previous ? previous->hash : 0;
        rc = previous ? visit(scan) : ZMQNET_ENOMEM;
    }
    zn_kv_drop(&previous);
    return rc == 0 && hash != summary.hash ? ZMQNET_EINVAL : rc;
}

static void note_start(struct zn_scan *scan, int byte, uint64_t offset)
{
    for (; byte >= 0 && scan->starts[byte] == 0; byte--)
        scan->starts[byte] = offset;
}

static int note_published(struct zn_scan *scan)
{
    const struct zn_write *saved = &scan->saved;
    note_start(scan, first_byte(saved->key, saved->key_bytes), scan->at - zn_write_bytes(saved));
    return 0;
}

static int note_staged(struct zn_scan *scan)
{
    scan->staging = ZN_STAGING_SAVED;
    return 0;
}

int zn_scan_open(struct zn_scan *scan, FILE *from)
{
    *scan = (struct zn_scan){.from = from};
    int rc = read_tree(scan, ZMQNET_RECORD_VALUE_MAX, note_published);
    note_start(scan, UINT8_MAX + 1, scan->at);
    if (rc == 0)
        rc = read_tree(scan, ZN_RAFT_ENTRY_BYTES_MAX, note_staged);
    if (rc == 0 && (fgetc(from) != EOF || ferror(from)))
        rc = ZMQNET_EINVAL;
    return rc;
}

void zn_scan_close(struct zn_scan *scan)
{
    zn_tree_free(&scan->changes);
    zn_tree_free(&scan->staged);
    zn_bytes_free(&scan->buffer);
}

/* ---- entries ---- */

static int stage_write(struct zn_scan *scan, const struct zn_write *write, struct zn_bytes *buffer)
{
    buffer->n = 0;
    uint8_t *value = zn_bytes_add(buffer, 1 + (size_t)write->value_bytes);
    if (!value)
        return ZMQNET_ENOMEM;
    value[0] = write->is_delete;
    memcpy(value + 1, write->value, write->value_bytes);
    struct zn_kv *change = zn_kv_new(write->key, write->key_bytes, value, 1 + write->value_bytes);
    struct zn_kv *old = NULL;
    if (!change || !zn_tree_put(&scan->staged, change, &old)) {
        zn_kv_drop(&change);
        return ZMQNET_ENOMEM;
    }
    zn_kv_drop(&old);
    return 0;
}

static int stage(struct zn_scan *scan, struct zn_reader writes)
{
    struct zn_bytes buffer = {0};
    struct zn_write write;
    int rc = 0;
    while (rc == 0 && zn_write_take(&writes, &write))
        rc = stage_write(scan, &write, &buffer);
    zn_bytes_free(&buffer);
    return rc;
}

static int stage_saved(struct zn_scan *scan)
{
    const uint8_t *writes = scan->saved.value;
    return stage(scan, (struct zn_reader){writes, writes + scan->saved.value_bytes});
}

int zn_scan_apply(struct zn_scan *scan, const struct zn_effects *effects)
{
    int rc = 0;
    if (effects->flags & ZN_EFFECTS_FIRST) {
        zn_tree_free(&scan->staged);
        scan->staged = zn_tree_clone(&scan->changes);
    } else if (scan->staging == ZN_STAGING_NONE) {
        return ZMQNET_EPROTO;
    } else if (scan->staging == ZN_STAGING_SAVED) {
        assert(scan->changes.summary.n == 0); /* this is the first entry */
        rc = seek(scan, scan->starts[UINT8_MAX + 1]);
        if (rc == 0)
            rc = read_tree(scan, ZN_RAFT_ENTRY_BYTES_MAX, stage_saved);
    }
    scan->staging = ZN_STAGING_LOADED;
    if (rc == 0)
        rc = stage(scan, effects->writes);
    if (rc == 0 && (effects->flags & ZN_EFFECTS_LAST)) {
        zn_tree_free(&scan->changes);
        scan->changes = scan->staged;
        scan->staged = (struct zn_tree){0};
        scan->staging = ZN_STAGING_NONE;
    }
    return rc;
}

/* ---- the cursor ---- */

static void find_change(struct zn_scan *scan, struct zn_bound after)
{
    const struct zn_kv *next = zn_tree_first_after(&scan->changes, after);
    bool is_selected = next && first_byte(next->data, next->key_bytes) <= scan->last_byte;
    scan->change = is_selected ? next : NULL;
}

int zn_scan_seek(struct zn_scan *scan, uint8_t first, uint8_t last)
{
    assert(first <= last);
    scan->end = scan->starts[last + 1];
    scan->last_byte = last;
    scan->saved.key = NULL;
    find_change(scan, (struct zn_bound){&first, first > 0, ZN_BEFORE_KEY});
    return seek(scan, scan->starts[first]);
}

int zn_scan_next(struct zn_scan *scan, struct zmqnet_record *record)
{
    struct zn_write *saved = &scan->saved;
    for (;;) {
        int rc =
            !saved->key && scan->at < scan->end ? read_saved(scan, ZMQNET_RECORD_VALUE_MAX) : 0;
        const struct zn_kv *change = scan->change;
        if (rc != 0 || (!saved->key && !change))
            return rc;

        int order = saved->key ? 1 : -1;
        if (saved->key && change)
            order = compare_with_saved(scan, change);
        if (order > 0) {
            *record = (struct zmqnet_record){saved->key, saved->key_bytes, saved->value,
                                             saved->value_bytes};
            saved->key = NULL;
            return 1;
        }
        if (order == 0)
            saved->key = NULL;
        find_change(scan, zn_kv_bound(change, ZN_AFTER_KEY));
        const uint8_t *value = zn_kv_value(change);
        bool is_delete = value[0];
        *record = (struct zmqnet_record){change->data, change->key_bytes, value + 1,
                                         change->value_bytes - 1};
        if (!is_delete)
            return 1;
    }
}
