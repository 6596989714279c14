/* SPDX-License-Identifier: MIT */
#include "service/core/deploy.h"

#include <inttypes.h>

#include "base/simulation.h"

#define ID_BYTES 4
#define NOT_YET ZMQNET_CODE_NOT_YET

/* Removes an element from an array of the manifest, and keeps the order of the others. */
#define REMOVE(array, n, element)                                                                  \
    memmove(element, (element) + 1, (size_t)((array) + --(n) - (element)) * sizeof *(array))

static struct zn_slice shortened(struct zn_slice text)
{
    if (text.n < ZN_ROLLOUT_TEXT_BYTES)
        return text;
    text.n = ZN_ROLLOUT_TEXT_BYTES - 1;
    while (text.n > 0 && ((unsigned char)text.at[text.n] & 0xc0) == 0x80)
        text.n--;
    return text;
}

/* ---- the entries of indexes ---- */

static void index_prefix(const struct zn_store *store, struct zn_store_key *key, uint32_t id)
{
    const char bytes[ID_BYTES] = {(char)(id >> 24), (char)(id >> 16), (char)(id >> 8), (char)id};
    zn_store_key(store, key, ZN_RECORD_INDEX);
    zn_store_key_add(key, (struct zn_slice){bytes, sizeof bytes});
}

/* Returns 0, which no index has, for a key that is too short. */
static uint32_t id_of_entry(const struct zn_store *store, const struct zmqnet_record *entry)
{
    const struct zn_slice key = zn_store_key_of(store, entry);
    uint32_t id = 0;
    for (size_t i = 0; i < ID_BYTES && key.n >= ID_BYTES; i++)
        id = id << 8 | (uint8_t)key.at[i];
    return id;
}

static struct zn_stored_index *find_id(struct zn_core_manifest *manifest, uint64_t id)
{
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        if (manifest->indexes[i].id == id)
            return &manifest->indexes[i];
    return NULL;
}

uint32_t zn_deploy_last_index_id(const struct zn_deploy *deploy)
{
    const struct zn_store *store = &deploy->work->store;
    struct zn_store_key prefix;
    zn_store_key(store, &prefix, ZN_RECORD_INDEX);
    struct zmqnet_key_range range = zn_store_range(&prefix);
    range.reverse = true;
    struct zmqnet_record last = {0};
    uint32_t id = zn_store_next(store, &range, &last) ? id_of_entry(store, &last) : 0;
    for (uint32_t i = 0; i < deploy->manifest->indexes_n; i++)
        if (deploy->manifest->indexes[i].id > id)
            id = deploy->manifest->indexes[i].id;
    return id;
}

/* Deletes one batch of orphaned entries. Returns whether more remain. */
static bool sweep(const struct zn_deploy *deploy)
{
    const struct zn_store *store = &deploy->work->store;
    struct zn_store_key all, next;
    zn_store_key(store, &all, ZN_RECORD_INDEX);
    struct zmqnet_key_range range = zn_store_range(&all);
    uint32_t deleted_n = 0;
    for (struct zmqnet_record entry = {0}; zn_store_next(store, &range, &entry);) {
        const struct zn_stored_index *index = find_id(deploy->manifest, id_of_entry(store, &entry));
        if (index && index->state != ZN_INDEX_FAILED) {
            index_prefix(store, &next, index->id + 1);
            range.from = next.at;
            range.from_bytes = next.n;
        } else if (deleted_n++ == deploy->work->release->limits.scan_max) {
            return true;
        } else {
            zn_store_delete(store, entry.key, entry.key_bytes);
        }
    }
    return false;
}

/* Only one index is built at a time. Its cursor is not in the manifest, so that a batch does not
 * change the revision. Returns the id of that index, or 0. */
static uint64_t read_cursor(const struct zn_store *store, struct zn_slice *cursor)
{
    struct zn_store_key key;
    uint64_t id;
    zn_store_key(store, &key, ZN_RECORD_CURSOR);
    return zn_store_get(store, &key, cursor) && zn_slice_take_words(cursor, &id, 1) ? id : 0;
}

static void write_cursor(const struct zn_store *store, uint32_t id, struct zn_slice cursor)
{
    struct zn_store_key key;
    zn_store_key(store, &key, ZN_RECORD_CURSOR);
    zn_writer_reset(store->scratch);
    zn_writer_add_word(store->scratch, id);
    zn_writer_add(store->scratch, cursor);
    zn_store_put_scratch(store, &key);
}

static void delete_unused_cursor(const struct zn_deploy *deploy)
{
    const struct zn_store *store = &deploy->work->store;
    struct zn_slice cursor;
    const struct zn_stored_index *index = find_id(deploy->manifest, read_cursor(store, &cursor));
    struct zn_store_key key;
    zn_store_key(store, &key, ZN_RECORD_CURSOR);
    if (!index || index->state != ZN_INDEX_BUILDING)
        zn_store_delete(store, key.at, key.n);
}

static void fail_index(struct zn_core_manifest *manifest, struct zn_stored_index *index,
                       struct zn_slice error)
{
    index->state = ZN_INDEX_FAILED;
    index->error = shortened(error);
    manifest->has_orphans = true;
}

static struct zn_stored_index *index_to_build(const struct zn_deploy *deploy,
                                              struct zn_slice *cursor)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    struct zn_stored_index *index = find_id(manifest, read_cursor(&deploy->work->store, cursor));
    if (index && index->state == ZN_INDEX_BUILDING)
        return index;
    *cursor = (struct zn_slice){0};
    for (uint32_t i = 0; i < manifest->indexes_n; i++)
        if (manifest->indexes[i].state == ZN_INDEX_BUILDING)
            return &manifest->indexes[i];
    return NULL;
}

/* A release may need a new index to purge a full store, so a build may exceed the size limit. */
static int build(const struct zn_deploy *deploy)
{
    const struct zn_release_options *options = &deploy->work->release->options;
    zmqnet_txn *txn = deploy->work->store.txn;
    struct zn_slice cursor, out = {0};
    struct zn_stored_index *index = index_to_build(deploy, &cursor);
    if (!index || !zn_deploy_can_build(deploy->manifest, deploy->work->release))
        return 0;
    int code = options->build_index(txn, index->id, index->declaration, cursor, &out, options->arg);
    if (code == NOT_YET || txn->error != 0)
        return NOT_YET;
    ZN_SOMETIMES(code != 0, "the build of an index fails");
    if (code != 0)
        fail_index(deploy->manifest, index, out);
    else if (zn_txn_excess_bytes(txn) > txn->share->quota->bytes_max)
        fail_index(deploy->manifest, index,
                   zn_slice_of("the store would grow to more than twice its size limit. Delete "
                               "records, or raise the limit"));
    else if (out.n == 0)
        index->state = ZN_INDEX_BUILT;
    else
        write_cursor(&deploy->work->store, index->id, out);
    return 0;
}

/* ---- what the members list ---- */

static bool has_name(struct zn_slice names, struct zn_slice wanted)
{
    while (names.n > 0)
        if (zn_slice_equals(zn_slice_take_until(&names, ' '), wanted))
            return true;
    return false;
}

/* An outdated release runs no code, so it needs no index and no periodic command. */
static struct zn_announcement announcement_of(const struct zn_core_manifest *manifest, uint32_t i)
{
    struct zn_announcement announcement;
    if (!zn_announcement_decode(&announcement, manifest->members[i].announcement) ||
        announcement.version != manifest->version)
        return (struct zn_announcement){0};
    return announcement;
}

static void follow_indexes(struct zn_core_manifest *manifest)
{
    for (uint32_t i = manifest->indexes_n; i-- > 0;) {
        struct zn_stored_index *index = &manifest->indexes[i];
        uint64_t hash = zn_slice_hash(index->declaration);
        bool is_announced = false, is_proposed = false;
        for (uint32_t m = 0; m < manifest->members_n; m++) {
            is_announced |= zn_slice_has_word(announcement_of(manifest, m).indexes, hash);
            is_proposed |= zn_slice_has_word(manifest->members[m].proposal, hash);
        }
        if (!is_announced && !is_proposed) {
            ZN_SOMETIMES(true, "an index is dropped");
            REMOVE(manifest->indexes, manifest->indexes_n, index);
            manifest->has_orphans = true;
        } else if (index->state == ZN_INDEX_BUILT || index->state == ZN_INDEX_IN_USE) {
            index->state = is_announced ? ZN_INDEX_IN_USE : ZN_INDEX_BUILT;
        }
    }
}

/* The leader may run its periodic commands before it has announced them. */
static void follow_periodic(const struct zn_deploy *deploy)
{
    struct zn_work *work = deploy->work;
    const struct zn_core_manifest *manifest = deploy->manifest;
    struct zn_item item = {0};
    while (zn_item_next(&work->store, ZN_PERIODIC_ID_PREFIX, item.id, &item)) {
        bool is_listed = zn_release_find_runnable(work->release, ZN_WORK_PERIODIC, item.function);
        for (uint32_t i = 0; i < manifest->members_n && !is_listed; i++)
            is_listed = has_name(announcement_of(manifest, i).periodic, item.function);
        if (!is_listed)
            zn_item_delete(&work->store, &item);
    }
}

/* Derives the indexes from the members, and writes the manifest. */
static void store(const struct zn_deploy *deploy)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    if (manifest->version == 0)
        manifest->version = deploy->work->release->options.version;
    for (uint32_t i = manifest->members_n; i-- > 0;)
        if (manifest->members[i].announcement.n == 0 && manifest->members[i].proposal.n == 0)
            REMOVE(manifest->members, manifest->members_n, &manifest->members[i]);
    follow_indexes(manifest);
    delete_unused_cursor(deploy);
    zn_core_manifest_write(manifest, &deploy->work->store);
}

/* Returns NULL if the manifest is full. Former members are forgotten soon. */
static struct zn_stored_member *add_member(struct zn_core_manifest *manifest, struct zn_slice name)
{
    struct zn_stored_member *member = zn_core_manifest_member(manifest, name);
    if (member || manifest->members_n == ZN_REPLICAS_MAX)
        return member;
    member = &manifest->members[manifest->members_n++];
    *member = (struct zn_stored_member){.name = name};
    return member;
}

/* ---- attempts ---- */

uint64_t zn_deploy_backoff_us(const struct zn_attempts *attempts,
                              const struct zn_core_limits *limits)
{
    uint64_t n = attempts->failures_n;
    if (attempts->losses_n >= ZN_LOSSES_OF_BACKOFF)
        n += attempts->losses_n - ZN_LOSSES_OF_BACKOFF + 1;
    uint64_t pause_us = limits->migration_backoff_us;
    for (; n > 1 && 0 < pause_us && pause_us < limits->backoff_max_us; n--)
        pause_us = 2 * pause_us < limits->backoff_max_us ? 2 * pause_us : limits->backoff_max_us;
    return pause_us;
}

/* The log's time may stand still for years after a wrong clock, so a back-off uses the clocks. */
static void end_attempt(const struct zn_work *work, struct zn_attempts *attempts)
{
    uint64_t clock_us = work->store.txn->clock_us;
    attempts->term = 0;
    attempts->ended_us = clock_us != 0 ? clock_us : work->now_us;
}

static void count_loss(const struct zn_work *work, struct zn_attempts *attempts)
{
    ZN_SOMETIMES(true, "an attempt to migrate is lost");
    end_attempt(work, attempts);
    attempts->error = (struct zn_slice){0};
    attempts->is_backing_off = ++attempts->losses_n >= ZN_LOSSES_OF_BACKOFF;
}

static void count_failure(const struct zn_work *work, struct zn_attempts *attempts,
                          struct zn_slice error)
{
    ZN_SOMETIMES(true, "an attempt to migrate fails");
    end_attempt(work, attempts);
    attempts->error = shortened(error);
    attempts->failures_n++;
    attempts->is_backing_off = true;
}

/* ---- the steps ---- */

static int tend(const struct zn_deploy *deploy, uint64_t flags, struct zn_slice in)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    for (uint32_t i = 0; i < manifest->attempts_n; i++)
        if (flags >> i & 1)
            manifest->attempts[i].is_backing_off = false;
    uint64_t former_n;
    if (!zn_slice_take_words(&in, &former_n, 1))
        return ZN_STEP_MALFORMED;
    for (uint64_t i = 0; i < former_n; i++) {
        struct zn_slice name;
        if (!zn_slice_take_sized(&in, &name))
            return ZN_STEP_MALFORMED;
        struct zn_stored_member *member = zn_core_manifest_member(manifest, name);
        ZN_SOMETIMES(member != NULL, "the announcement of a former member is pruned");
        if (member)
            REMOVE(manifest->members, manifest->members_n, member);
    }
    if (former_n > 0)
        follow_periodic(deploy);
    else if (!manifest->has_orphans)
        return build(deploy);
    else if (manifest->is_stored)
        manifest->has_orphans = sweep(deploy);
    return 0;
}

static int propose(const struct zn_deploy *deploy, struct zn_slice in)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    struct zn_slice name, declaration;
    uint64_t words[2]; /* the version, and the number of indexes */
    if (!zn_slice_take_sized(&in, &name) || !zn_slice_take_words(&in, words, 2))
        return ZN_STEP_MALFORMED;
    struct zn_stored_member *member = add_member(manifest, name);
    if (!member || words[0] != manifest->version)
        return NOT_YET;
    uint32_t id = zn_deploy_last_index_id(deploy);
    zn_writer_reset(deploy->text);
    for (uint64_t i = 0; i < words[1]; i++) {
        if (!zn_slice_take_sized(&in, &declaration))
            return ZN_STEP_MALFORMED;
        zn_writer_add_word(deploy->text, zn_slice_hash(declaration));
        struct zn_stored_index *index = zn_core_manifest_index(manifest, declaration);
        if (index && index->state != ZN_INDEX_FAILED)
            continue;
        if ((!index && manifest->indexes_n == ZN_INDEXES_MAX) || id >= UINT32_MAX - 1)
            return NOT_YET;
        /* A failed index gets a new id, because its entries may not have been deleted yet. */
        if (!index)
            index = &manifest->indexes[manifest->indexes_n++];
        *index = (struct zn_stored_index){.id = ++id, .declaration = declaration};
    }
    member->proposal = zn_writer_slice(deploy->text);
    return deploy->text->has_failed ? NOT_YET : 0;
}

static bool are_built(const struct zn_core_manifest *manifest, struct zn_slice hashes)
{
    size_t built_n = 0;
    for (uint32_t i = 0; i < manifest->indexes_n; i++) {
        const struct zn_stored_index *index = &manifest->indexes[i];
        built_n += (index->state == ZN_INDEX_BUILT || index->state == ZN_INDEX_IN_USE) &&
                   zn_slice_has_word(hashes, zn_slice_hash(index->declaration));
    }
    return built_n == hashes.n / 8;
}

static int announce(const struct zn_deploy *deploy, struct zn_slice in)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    struct zn_slice name, encoded, schema;
    struct zn_announcement announcement;
    uint64_t schema_hash;
    if (!zn_slice_take_sized(&in, &name) || !zn_slice_take_words(&in, &schema_hash, 1) ||
        !zn_slice_take_sized(&in, &encoded) || !zn_slice_take_sized(&in, &schema) ||
        !zn_announcement_decode(&announcement, encoded))
        return ZN_STEP_MALFORMED;
    struct zn_stored_member *member = add_member(manifest, name);
    if (!member || announcement.version != manifest->version ||
        (schema.n > 0 && schema_hash != manifest->schema_hash) ||
        !are_built(manifest, announcement.indexes))
        return NOT_YET;
    *member = (struct zn_stored_member){.name = name, .announcement = encoded};
    if (schema.n > 0)
        zn_core_manifest_set_schema(manifest, &deploy->work->store, schema);
    follow_periodic(deploy);
    return 0;
}

static void begin(const struct zn_deploy *deploy)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    const struct zn_release *release = deploy->work->release;
    struct zn_attempts *attempts = zn_core_manifest_attempts_of(manifest, release);
    if (manifest->version < release->options.oldest_version ||
        manifest->version >= release->options.version || (attempts && attempts->is_backing_off))
        return;
    if (!attempts && manifest->attempts_n == ZN_FAILED_RELEASES_MAX)
        REMOVE(manifest->attempts, manifest->attempts_n, &manifest->attempts[0]);
    if (!attempts) {
        attempts = &manifest->attempts[manifest->attempts_n++];
        *attempts = (struct zn_attempts){.release = zn_release_hash(release)};
    }
    attempts->term = deploy->work->term;
    attempts->log_id = deploy->log_id;
}

/* An attempt that ends without an error does not count. */
static int end(const struct zn_deploy *deploy, struct zn_attempts *running, struct zn_slice in)
{
    struct zn_slice error;
    if (!zn_slice_take_sized(&in, &error))
        return ZN_STEP_MALFORMED;
    if (error.n > 0)
        count_failure(deploy->work, running, error);
    running->term = 0;
    return 0;
}

/* Returns whether the transaction now publishes the result. */
static bool publish(const struct zn_deploy *deploy, struct zn_attempts *running)
{
    zmqnet_txn *txn = deploy->work->store.txn;
    const struct zn_tree_diff *diff = *deploy->publication;
    const struct zn_summary now = txn->tree->summary;
    if (diff && diff->from.summary.n == now.n && diff->from.summary.hash == now.hash) {
        ZN_SOMETIMES(true, "a migration is published");
        zn_txn_publish(txn, deploy->publication);
        return true;
    }
    count_failure(deploy->work, running,
                  zn_slice_of("its result was lost before it could be published"));
    return false;
}

/* The steps that may run during an attempt. */
static int continue_attempt(const struct zn_deploy *deploy, struct zn_attempts *running,
                            struct zn_step_head head, struct zn_slice in)
{
    if (head.term != running->term || (head.kind != ZN_STEP_END && head.kind != ZN_STEP_PUBLISH))
        return NOT_YET;
    if (head.kind == ZN_STEP_PUBLISH && publish(deploy, running))
        return 0;
    int code = head.kind == ZN_STEP_END ? end(deploy, running, in) : 0;
    store(deploy);
    return code;
}

int zn_deploy_execute(const struct zn_deploy *deploy, struct zn_step_head head, struct zn_slice in)
{
    struct zn_work *work = deploy->work;
    struct zn_attempts *running = zn_core_manifest_running_attempt(deploy->manifest);
    work->store.txn->ignores_limit = true;
    /* The backup before a migration contains that running attempt, which was not lost. */
    if (running && running->log_id != deploy->log_id) {
        deploy->manifest->attempts_n = 0;
        running = NULL;
    }
    if (running && running->term == work->term)
        return continue_attempt(deploy, running, head, in);
    if (running)
        count_loss(work, running);
    int code = 0;
    if (head.kind == ZN_STEP_PROPOSE)
        code = propose(deploy, in);
    else if (head.kind == ZN_STEP_ANNOUNCE)
        code = announce(deploy, in);
    else if (head.kind == ZN_STEP_TEND && head.term == work->term)
        code = tend(deploy, head.flags, in);
    else if (head.kind == ZN_STEP_BEGIN && head.term == work->term)
        begin(deploy);
    if (code == 0)
        store(deploy);
    return code;
}

/* ---- for the other files ---- */

void zn_deploy_create(const struct zn_deploy *deploy) { store(deploy); }

bool zn_deploy_end_backoffs(const struct zn_deploy *deploy)
{
    bool has_any = false;
    for (uint32_t i = 0; i < deploy->manifest->attempts_n; i++) {
        has_any |= deploy->manifest->attempts[i].is_backing_off;
        deploy->manifest->attempts[i].is_backing_off = false;
    }
    if (has_any)
        store(deploy);
    return has_any;
}

void zn_deploy_fail_index(const struct zn_deploy *deploy, uint32_t id, struct zn_slice error)
{
    struct zn_stored_index *index = find_id(deploy->manifest, id);
    if (!index || index->state == ZN_INDEX_IN_USE || index->state == ZN_INDEX_FAILED)
        return;
    ZN_SOMETIMES(true, "a command makes a new index fail");
    fail_index(deploy->manifest, index, error);
    store(deploy);
}

void zn_deploy_replace_schema(const struct zn_deploy *deploy, uint32_t version,
                              struct zn_slice schema)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    const struct zn_slice own = zn_writer_slice(&deploy->work->release->announcement);
    for (uint32_t i = manifest->members_n; i-- > 0;)
        if (version != manifest->version ||
            !zn_slice_equals(manifest->members[i].announcement, own))
            REMOVE(manifest->members, manifest->members_n, &manifest->members[i]);
    manifest->version = version;
    manifest->attempts_n = 0;
    zn_core_manifest_set_schema(manifest, &deploy->work->store, schema);
    store(deploy);
}

void zn_deploy_finish_migration(const struct zn_deploy *deploy, struct zn_slice member)
{
    struct zn_core_manifest *manifest = deploy->manifest;
    const struct zn_release *release = deploy->work->release;
    manifest->version = release->options.version;
    manifest->has_orphans = false;
    manifest->attempts_n = 0;
    /* The other announcements stay, because they say which services each member opens. */
    for (uint32_t i = 0; i < manifest->members_n; i++)
        manifest->members[i].proposal = (struct zn_slice){0};
    struct zn_stored_member *own = add_member(manifest, member);
    if (!own) /* a member that is overwritten announces itself again when it is upgraded */
        own = &manifest->members[0];
    *own = (struct zn_stored_member){.name = member,
                                     .announcement = zn_writer_slice(&release->announcement)};
    follow_periodic(deploy);
    store(deploy);
}
