/* SPDX-License-Identifier: MIT */
#include "storage/manifest.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/names.h"
#include "storage/header.h"
#include "storage/io.h"
#include "storage/names.h"

#define FIELDS_BYTES (7 * 8)
#define TENANT_BYTES (3 * 8 + ZN_NAME_MAX)

static_assert(ZN_MIRROR_OVERHEAD_BYTES + FIELDS_BYTES + ZN_DATADIR_LOGS_MAX * TENANT_BYTES <=
                  ZN_MANIFEST_SLOT_BYTES,
              "the longest manifest fits");

static const struct zn_mirror_format format = {ZN_MANIFEST_NAME, ZN_NEW_MANIFEST_NAME,
                                               ZN_MAGIC_MANIFEST, ZN_MANIFEST_SLOT_BYTES};

/* ---- in memory ---- */

struct zn_tenant *zn_tenants_find(const struct zn_tenants *tenants, const char *log)
{
    for (size_t i = 0; i < tenants->n; i++)
        if (strcmp(tenants->at[i].log, log) == 0)
            return &tenants->at[i];
    return NULL;
}

bool zn_tenants_put(struct zn_tenants *tenants, const char *log, uint64_t storage_id)
{
    struct zn_tenant *tenant = zn_tenants_find(tenants, log);
    if (!tenant) {
        assert(tenants->n < ZN_DATADIR_LOGS_MAX);
        struct zn_tenant *at = realloc(tenants->at, (tenants->n + 1) * sizeof *at);
        if (!at)
            return false;
        tenants->at = at;
        tenant = &at[tenants->n++];
    }
    *tenant = (struct zn_tenant){.storage_id = storage_id};
    snprintf(tenant->log, sizeof tenant->log, "%s", log);
    return true;
}

void zn_tenants_remove(struct zn_tenants *tenants, struct zn_tenant *tenant)
{
    tenants->n--;
    memmove(tenant, tenant + 1, (size_t)(tenants->at + tenants->n - tenant) * sizeof *tenant);
}

void zn_tenants_free(struct zn_tenants *tenants)
{
    free(tenants->at);
    *tenants = (struct zn_tenants){0};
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

static bool encode(const struct zn_manifest *m, const struct zn_tenants *tenants,
                   struct zn_bytes *fields)
{
    assert(is_consistent(m));
    uint8_t *at = zn_bytes_add(fields, FIELDS_BYTES + tenants->n * TENANT_BYTES);
    if (!at)
        return false;
    zn_field_put(&at, m->wal_id);
    zn_field_put(&at, m->checkpoint.first);
    zn_field_put(&at, m->checkpoint.segment);
    zn_field_put(&at, m->checkpoint.bytes);
    zn_field_put(&at, m->last_segment);
    zn_field_put(&at, m->loss);
    zn_field_put(&at, m->held_segment);
    for (size_t i = 0; i < tenants->n; i++) {
        const struct zn_tenant *tenant = &tenants->at[i];
        zn_field_put(&at, tenant->storage_id);
        zn_field_put(&at, tenant->wal_first);
        zn_field_put(&at, tenant->loss);
        zn_field_put_name(&at, tenant->log);
    }
    assert(at == fields->data + fields->n);
    return true;
}

/* Of the last one. Every number that grows has room to. */
static bool is_tenant_valid(const struct zn_tenants *tenants)
{
    const struct zn_tenant *tenant = &tenants->at[tenants->n - 1];
    for (const struct zn_tenant *other = tenants->at; other < tenant; other++)
        if (other->storage_id == tenant->storage_id || strcmp(other->log, tenant->log) == 0)
            return false;
    return tenant->storage_id != 0 && tenant->storage_id <= ZN_RAFT_MEMBER_ID_MAX &&
           tenant->loss <= ZN_RAFT_MEMBER_ID_MAX && tenant->wal_first <= ZN_FILE_NUMBER_MAX &&
           zn_name_is_valid(tenant->log);
}

static int decode(const struct zn_bytes *fields, struct zn_manifest *m, struct zn_tenants *tenants,
                  struct zn_fault *fault)
{
    if (fields->n < FIELDS_BYTES || (fields->n - FIELDS_BYTES) % TENANT_BYTES != 0)
        return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "length");
    size_t tenants_n = (fields->n - FIELDS_BYTES) / TENANT_BYTES;
    const uint8_t *at = fields->data;
    m->wal_id = zn_field_get(&at);
    m->checkpoint.first = zn_field_get(&at);
    m->checkpoint.segment = zn_field_get(&at);
    m->checkpoint.bytes = zn_field_get(&at);
    m->last_segment = zn_field_get(&at);
    m->loss = zn_field_get(&at);
    m->held_segment = zn_field_get(&at);
    if (!is_consistent(m))
        return zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "its fields contradict each other");
    if (m->wal_id > ZN_RAFT_MEMBER_ID_MAX || m->loss > ZN_RAFT_MEMBER_ID_MAX ||
        m->last_segment >= ZN_FILE_NUMBER_MAX || tenants_n > ZN_DATADIR_LOGS_MAX)
        return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "fields");

    tenants->at = calloc(tenants_n + 1, sizeof *tenants->at);
    if (!tenants->at)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    while (tenants->n < tenants_n) {
        struct zn_tenant *tenant = &tenants->at[tenants->n++];
        tenant->storage_id = zn_field_get(&at);
        tenant->wal_first = zn_field_get(&at);
        tenant->loss = zn_field_get(&at);
        zn_field_get_name(&at, tenant->log);
        if (!is_tenant_valid(tenants))
            return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "table of logs");
    }
    return 0;
}

/* ---- the file ---- */

int zn_manifest_read(int dir, struct zn_mirror *mirror, struct zn_manifest *manifest,
                     struct zn_tenants *tenants, struct zn_fault *fault)
{
    struct zn_bytes fields;
    *tenants = (struct zn_tenants){0};
    int rc = zn_mirror_read(dir, &format, mirror, &fields, fault);
    if (rc == 0)
        rc = decode(&fields, manifest, tenants, fault);
    zn_bytes_free(&fields);
    if (rc != 0) {
        *manifest = (struct zn_manifest){0};
        zn_tenants_free(tenants);
    }
    return rc;
}

int zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                      const struct zn_tenants *tenants, struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(manifest, tenants, &fields))
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = zn_mirror_write(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}

int zn_manifest_verify(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                       const struct zn_tenants *tenants, struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(manifest, tenants, &fields))
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = zn_mirror_verify(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}
