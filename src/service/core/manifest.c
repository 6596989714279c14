/* SPDX-License-Identifier: MIT */
/*
 * The manifest is a series of words and texts, like a step (steps.h):
 *
 *   manifest  version  schema_hash  is_stored  has_orphans
 *             n  index...  n  member...  n  attempts...
 *   index     id  state  declaration  error
 *   member    name  announcement  proposal
 *   attempts  release  term  log_id  failures_n  losses_n  is_backing_off  ended_us  error
 *
 * The revision is the version in decimal digits, a space, and a hash in 16 hexadecimal digits.
 */
#include "service/core/manifest.h"

#include <inttypes.h>
#include <stdio.h>

#define OLD_VERSION_MEMBER "\"version\":"

static struct zn_slice get(const struct zn_store *store, enum zn_record_kind kind)
{
    struct zn_store_key key;
    struct zn_slice value;
    zn_store_key(store, &key, kind);
    (void)zn_store_get(store, &key, &value);
    return value;
}

static void put(const struct zn_store *store, enum zn_record_kind kind, struct zn_slice value)
{
    struct zn_store_key key;
    zn_store_key(store, &key, kind);
    if (!zn_slice_equals(get(store, kind), value))
        zn_store_put(store, &key, value);
}

/* ---- the encoding ---- */

void zn_core_manifest_encode(const struct zn_core_manifest *manifest, struct zn_writer *out)
{
    zn_writer_reset(out);
    zn_writer_add_word(out, manifest->version);
    zn_writer_add_word(out, manifest->schema_hash);
    zn_writer_add_word(out, manifest->is_stored);
    zn_writer_add_word(out, manifest->has_orphans);
    zn_writer_add_word(out, manifest->indexes_n);
    for (uint32_t i = 0; i < manifest->indexes_n; i++) {
        const struct zn_stored_index *index = &manifest->indexes[i];
        zn_writer_add_word(out, index->id);
        zn_writer_add_word(out, index->state);
        zn_writer_add_sized(out, index->declaration);
        zn_writer_add_sized(out, index->error);
    }
    zn_writer_add_word(out, manifest->members_n);
    for (uint32_t i = 0; i < manifest->members_n; i++) {
        const struct zn_stored_member *member = &manifest->members[i];
        zn_writer_add_sized(out, member->name);
        zn_writer_add_sized(out, member->announcement);
        zn_writer_add_sized(out, member->proposal);
    }
    zn_writer_add_word(out, manifest->attempts_n);
    for (uint32_t i = 0; i < manifest->attempts_n; i++) {
        const struct zn_attempts *attempts = &manifest->attempts[i];
        zn_writer_add_word(out, attempts->release);
        zn_writer_add_word(out, attempts->term);
        zn_writer_add_word(out, attempts->log_id);
        zn_writer_add_word(out, attempts->failures_n);
        zn_writer_add_word(out, attempts->losses_n);
        zn_writer_add_word(out, attempts->is_backing_off);
        zn_writer_add_word(out, attempts->ended_us);
        zn_writer_add_sized(out, attempts->error);
    }
}

static bool take_count(struct zn_slice *in, uint32_t max, uint32_t *n)
{
    uint64_t word;
    *n = zn_slice_take_words(in, &word, 1) && word <= max ? (uint32_t)word : UINT32_MAX;
    return *n <= max;
}

static bool take_index(struct zn_slice *in, struct zn_stored_index *index)
{
    uint64_t words[2];
    if (!zn_slice_take_words(in, words, 2) || words[0] >= UINT32_MAX || words[1] > ZN_INDEX_FAILED)
        return false;
    index->id = (uint32_t)words[0];
    index->state = (enum zn_index_state)words[1];
    return zn_slice_take_sized(in, &index->declaration) && zn_slice_take_sized(in, &index->error);
}

static bool take_member(struct zn_slice *in, struct zn_stored_member *member)
{
    return zn_slice_take_sized(in, &member->name) &&
           zn_slice_take_sized(in, &member->announcement) &&
           zn_slice_take_sized(in, &member->proposal);
}

static bool take_attempts(struct zn_slice *in, struct zn_attempts *attempts)
{
    uint64_t words[7];
    if (!zn_slice_take_words(in, words, 7))
        return false;
    *attempts = (struct zn_attempts){
        .release = words[0],
        .term = words[1],
        .log_id = words[2],
        .failures_n = words[3],
        .losses_n = words[4],
        .is_backing_off = words[5] != 0,
        .ended_us = words[6],
    };
    return zn_slice_take_sized(in, &attempts->error);
}

static void clear(struct zn_core_manifest *manifest)
{
    manifest->is_stored = manifest->has_orphans = false;
    manifest->version = manifest->indexes_n = manifest->members_n = manifest->attempts_n = 0;
    manifest->schema_hash = 0;
}

bool zn_core_manifest_decode(struct zn_core_manifest *manifest, struct zn_slice in)
{
    uint64_t words[3];
    bool is_valid = take_count(&in, ZN_DATA_VERSION_MAX, &manifest->version) &&
                    zn_slice_take_words(&in, words, 3) &&
                    take_count(&in, ZN_INDEXES_MAX, &manifest->indexes_n);
    for (uint32_t i = 0; is_valid && i < manifest->indexes_n; i++)
        is_valid = take_index(&in, &manifest->indexes[i]);
    is_valid = is_valid && take_count(&in, ZN_REPLICAS_MAX, &manifest->members_n);
    for (uint32_t i = 0; is_valid && i < manifest->members_n; i++)
        is_valid = take_member(&in, &manifest->members[i]);
    is_valid = is_valid && take_count(&in, ZN_FAILED_RELEASES_MAX, &manifest->attempts_n);
    for (uint32_t i = 0; is_valid && i < manifest->attempts_n; i++)
        is_valid = take_attempts(&in, &manifest->attempts[i]);
    if (!is_valid || in.n > 0) {
        clear(manifest);
        return false;
    }
    manifest->schema_hash = words[0];
    manifest->is_stored = words[1] != 0;
    manifest->has_orphans = words[2] != 0;
    return true;
}

/* ---- the records ---- */

/* Release 0.4 stored a revision without a version, and so without a space. */
struct zn_slice zn_core_manifest_revision(const struct zn_store *store)
{
    const struct zn_slice revision = get(store, ZN_RECORD_REVISION);
    bool is_valid = 0 < revision.n && revision.n <= ZN_REVISION_BYTES_MAX &&
                    memchr(revision.at, ' ', revision.n);
    return is_valid ? revision : (struct zn_slice){0};
}

static uint32_t parse_version(struct zn_slice digits)
{
    uint64_t version;
    bool is_valid = zn_slice_take_field(&digits, &version) && version <= ZN_DATA_VERSION_MAX;
    return is_valid && version > 0 ? (uint32_t)version : 1;
}

/* The packages of release 0.4 stored the version in the schema, before any text of the program. */
static uint32_t find_old_version(struct zn_slice schema)
{
    const struct zn_slice name = zn_slice_of(OLD_VERSION_MEMBER);
    while (schema.n > 0) {
        const struct zn_slice member = zn_slice_take_until(&schema, ',');
        if (member.n > name.n && memcmp(member.at, name.at, name.n) == 0)
            return parse_version(zn_slice_after(member, name.n));
    }
    return 1;
}

uint32_t zn_core_manifest_version(const struct zn_store *store)
{
    const struct zn_slice revision = zn_core_manifest_revision(store);
    if (revision.n > 0)
        return parse_version(revision);
    return store->txn->tree->summary.n == 0 ? 0 : find_old_version(get(store, ZN_RECORD_SCHEMA));
}

void zn_core_manifest_read(struct zn_core_manifest *manifest, const struct zn_store *store)
{
    uint32_t version = zn_core_manifest_version(store);
    if (zn_core_manifest_decode(manifest, get(store, ZN_RECORD_MANIFEST)) && manifest->is_stored &&
        manifest->version == version && zn_core_manifest_revision(store).n > 0)
        return;
    clear(manifest);
    manifest->version = version;
    manifest->schema_hash = zn_slice_hash(get(store, ZN_RECORD_SCHEMA));
    manifest->has_orphans = zn_store_count_kind(store, ZN_RECORD_INDEX) > 0;
}

void zn_core_manifest_write(struct zn_core_manifest *manifest, const struct zn_store *store)
{
    manifest->is_stored = true;
    zn_core_manifest_encode(manifest, store->scratch);
    if (store->scratch->has_failed) {
        zn_txn_fail_for_memory(store->txn);
        return;
    }
    const struct zn_slice encoded = zn_writer_slice(store->scratch);
    char revision[ZN_REVISION_BYTES_MAX + 1];
    snprintf(revision, sizeof revision, "%" PRIu32 " %016" PRIx64, manifest->version,
             zn_slice_hash(encoded));
    put(store, ZN_RECORD_MANIFEST, encoded);
    put(store, ZN_RECORD_REVISION, zn_slice_of(revision));
}

void zn_core_manifest_set_schema(struct zn_core_manifest *manifest, const struct zn_store *store,
                                 struct zn_slice schema)
{
    manifest->schema_hash = zn_slice_hash(schema);
    put(store, ZN_RECORD_SCHEMA, schema);
}

/* ---- searching ---- */

struct zn_stored_index *zn_core_manifest_index(struct zn_core_manifest *manifest,
                                               struct zn_slice declaration)
{
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        if (zn_slice_equals(manifest->indexes[i].declaration, declaration))
            return &manifest->indexes[i];
    return NULL;
}

struct zn_stored_member *zn_core_manifest_member(struct zn_core_manifest *manifest,
                                                 struct zn_slice name)
{
    for (uint32_t i = 0; i < manifest->members_n; i++)
        if (zn_slice_equals(manifest->members[i].name, name))
            return &manifest->members[i];
    return NULL;
}

struct zn_attempts *zn_core_manifest_attempts_of(struct zn_core_manifest *manifest,
                                                 const struct zn_release *release)
{
    for (uint32_t i = 0; i < manifest->attempts_n; i++)
        if (manifest->attempts[i].release == zn_release_hash(release))
            return &manifest->attempts[i];
    return NULL;
}

struct zn_attempts *zn_core_manifest_running_attempt(struct zn_core_manifest *manifest)
{
    for (uint32_t i = 0; i < manifest->attempts_n; i++)
        if (manifest->attempts[i].term != 0)
            return &manifest->attempts[i];
    return NULL;
}

bool zn_core_manifest_admits(struct zn_core_manifest *manifest, const struct zn_release *release)
{
    const struct zn_release_options *options = &release->options;
    if (manifest->version != 0 && manifest->version != options->version)
        return false;
    for (uint32_t i = 0; i < options->indexes_n; i++) {
        const struct zn_stored_index *index = zn_core_manifest_index(manifest, options->indexes[i]);
        if (!index || index->state != ZN_INDEX_IN_USE)
            return false;
    }
    return true;
}
