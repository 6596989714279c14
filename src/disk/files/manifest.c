/* SPDX-License-Identifier: MIT */
#include "disk/files/manifest.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/names.h"
#include "disk/files/header.h"
#include "disk/files/io.h"
#include "disk/files/limits.h"
#include "disk/files/names.h"
#include "raft/limits.h"

#define FIELDS_BYTES (7 * 8)
#define ENTRY_BYTES (3 * 8 + ZN_NAME_MAX)

static_assert(ZN_MIRROR_OVERHEAD_BYTES + FIELDS_BYTES + ZN_DATADIR_LOGS_MAX * ENTRY_BYTES <=
                  ZN_MANIFEST_SLOT_BYTES,
              "the longest manifest fits");

static const struct zn_mirror_format format = {
    .name = ZN_MANIFEST_NAME,
    .new_name = ZN_NEW_MANIFEST_NAME,
    .magic = ZN_MAGIC_MANIFEST,
    .slot_bytes = ZN_MANIFEST_SLOT_BYTES,
};

/* ---- in memory ---- */

struct zn_manifest_entry *zn_manifest_entries_find(const struct zn_manifest_entries *entries,
                                                   const char *log)
{
    for (size_t i = 0; i < entries->n; i++)
        if (strcmp(entries->at[i].log, log) == 0)
            return &entries->at[i];
    return NULL;
}

bool zn_manifest_entries_put(struct zn_manifest_entries *entries, const char *log,
                             uint64_t storage_id)
{
    struct zn_manifest_entry *entry = zn_manifest_entries_find(entries, log);
    if (!entry) {
        assert(entries->n < ZN_DATADIR_LOGS_MAX);
        struct zn_manifest_entry *at = realloc(entries->at, (entries->n + 1) * sizeof *at);
        if (!at)
            return false;
        entries->at = at;
        entry = &at[entries->n++];
    }
    *entry = (struct zn_manifest_entry){.storage_id = storage_id};
    snprintf(entry->log, sizeof entry->log, "%s", log);
    return true;
}

void zn_manifest_entries_remove(struct zn_manifest_entries *entries,
                                struct zn_manifest_entry *entry)
{
    entries->n--;
    memmove(entry, entry + 1, (size_t)(entries->at + entries->n - entry) * sizeof *entry);
}

void zn_manifest_entries_free(struct zn_manifest_entries *entries)
{
    free(entries->at);
    *entries = (struct zn_manifest_entries){0};
}

void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint)
{
    assert(checkpoint->first >= manifest->checkpoint.first);
    manifest->checkpoint = *checkpoint;
    if (manifest->last_segment < checkpoint->segment)
        manifest->last_segment = checkpoint->segment;
}

/* ---- the fields ---- */

static bool is_consistent(const struct zn_manifest *m)
{
    const struct zn_checkpoint *c = &m->checkpoint;
    return m->wal_id != 0 && c->first != 0 && c->first - 1 <= m->last_segment &&
           m->last_segment - (c->first - 1) <= ZN_WAL_SEGMENTS_MAX && c->segment <= m->last_segment;
}

static bool encode(const struct zn_manifest *m, const struct zn_manifest_entries *entries,
                   struct zn_bytes *fields)
{
    assert(is_consistent(m));
    uint8_t *at = zn_bytes_add(fields, FIELDS_BYTES + entries->n * ENTRY_BYTES);
    if (!at)
        return false;
    zn_field_put(&at, m->wal_id);
    zn_field_put(&at, m->checkpoint.first);
    zn_field_put(&at, m->checkpoint.segment);
    zn_field_put(&at, m->checkpoint.bytes);
    zn_field_put(&at, m->last_segment);
    zn_field_put(&at, m->loss_epoch);
    zn_field_put(&at, m->held_segment);
    for (size_t i = 0; i < entries->n; i++) {
        const struct zn_manifest_entry *entry = &entries->at[i];
        zn_field_put(&at, entry->storage_id);
        zn_field_put(&at, entry->wal_first);
        zn_field_put(&at, entry->loss_epoch);
        zn_field_put_name(&at, entry->log);
    }
    assert(at == fields->data + fields->n);
    return true;
}

/* Of the last one. Every number that grows has room to. */
static bool is_entry_valid(const struct zn_manifest_entries *entries)
{
    const struct zn_manifest_entry *entry = &entries->at[entries->n - 1];
    for (const struct zn_manifest_entry *other = entries->at; other < entry; other++)
        if (other->storage_id == entry->storage_id || strcmp(other->log, entry->log) == 0)
            return false;
    return entry->storage_id != 0 && entry->storage_id <= ZN_RAFT_MEMBER_ID_MAX &&
           entry->loss_epoch <= ZN_RAFT_MEMBER_ID_MAX && entry->wal_first <= ZN_FILE_NUMBER_MAX &&
           zn_name_is_valid(entry->log);
}

static int decode(const struct zn_bytes *fields, struct zn_manifest *m,
                  struct zn_manifest_entries *entries, struct zn_fault *fault)
{
    if (fields->n < FIELDS_BYTES || (fields->n - FIELDS_BYTES) % ENTRY_BYTES != 0)
        return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "length");
    size_t entries_n = (fields->n - FIELDS_BYTES) / ENTRY_BYTES;
    const uint8_t *at = fields->data;
    m->wal_id = zn_field_get(&at);
    m->checkpoint.first = zn_field_get(&at);
    m->checkpoint.segment = zn_field_get(&at);
    m->checkpoint.bytes = zn_field_get(&at);
    m->last_segment = zn_field_get(&at);
    m->loss_epoch = zn_field_get(&at);
    m->held_segment = zn_field_get(&at);
    if (!is_consistent(m))
        return zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "its fields contradict each other");
    if (m->wal_id > ZN_RAFT_MEMBER_ID_MAX || m->loss_epoch > ZN_RAFT_MEMBER_ID_MAX ||
        m->last_segment >= ZN_FILE_NUMBER_MAX || entries_n > ZN_DATADIR_LOGS_MAX)
        return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "fields");

    entries->at = calloc(entries_n + 1, sizeof *entries->at);
    if (!entries->at)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    while (entries->n < entries_n) {
        struct zn_manifest_entry *entry = &entries->at[entries->n++];
        entry->storage_id = zn_field_get(&at);
        entry->wal_first = zn_field_get(&at);
        entry->loss_epoch = zn_field_get(&at);
        zn_field_get_name(&at, entry->log);
        if (!is_entry_valid(entries))
            return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "table of logs");
    }
    return 0;
}

/* ---- the file ---- */

int zn_manifest_read(int dir, struct zn_mirror *mirror, struct zn_manifest *manifest,
                     struct zn_manifest_entries *entries, struct zn_fault *fault)
{
    struct zn_bytes fields;
    *entries = (struct zn_manifest_entries){0};
    int rc = zn_mirror_read(dir, &format, mirror, &fields, fault);
    if (rc == 0)
        rc = decode(&fields, manifest, entries, fault);
    zn_bytes_free(&fields);
    if (rc != 0) {
        *manifest = (struct zn_manifest){0};
        zn_manifest_entries_free(entries);
    }
    return rc;
}

int zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                      const struct zn_manifest_entries *entries, struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(manifest, entries, &fields))
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = zn_mirror_write(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}

int zn_manifest_verify(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                       const struct zn_manifest_entries *entries, struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(manifest, entries, &fields))
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = zn_mirror_verify(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}
