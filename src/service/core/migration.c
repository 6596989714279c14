/* SPDX-License-Identifier: MIT */
#include "service/core/migration.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/simulation.h"
#include "service/core/deploy.h"

const char *zn_migration_phase_name(enum zn_migration_phase phase)
{
#define TEXT(name, text) text,
    static const char *const texts[] = {ZN_MIGRATION_PHASES(TEXT)};
#undef TEXT
    return texts[phase];
}

/* A job has a core of its own, because the replica's core keeps answering meanwhile. The two cores
 * share the release, which this one must not close. */
static struct zn_core *open_core(const struct zn_release *release, zmqnet_txn *txn,
                                 uint64_t time_us)
{
    struct zn_core *core = calloc(1, sizeof *core);
    if (!core)
        return NULL;
    core->release = *release;
    txn->hides_reserved = true;
    zn_core_begin_call(core, txn, ZMQNET_AUTHORITY_TIMER, time_us, 0);
    return core;
}

static void close_core(struct zn_core *core)
{
    if (!core)
        return;
    core->release = (struct zn_release){0};
    zn_core_close(core);
    free(core);
}

/* ---- comparing ---- */

void zn_migration_compare(const struct zn_release *release, struct zn_tree records,
                          struct zn_comparison *result)
{
    struct zmqnet_txn txn = {.tree = &records};
    struct zn_core *core = open_core(release, &txn, 0);
    struct zn_slice out = {0};
    result->code = ZMQNET_CODE_NOT_YET;
    if (core) {
        zn_core_manifest_read(&core->manifest, &core->call.work.store);
        result->schema_hash = core->manifest.schema_hash;
    }
    if (core && core->manifest.version == release->options.version)
        result->code = release->options.compare(&txn, &out, release->options.arg);
    zn_writer_reset(&result->text);
    zn_writer_add(&result->text, out);
    if (result->text.has_failed)
        result->code = ZMQNET_CODE_NOT_YET;
    close_core(core);
    zn_tree_free(&records);
}

/* ---- stored work ---- */

/* Returns NULL if the release does not declare the function. */
static bool *old_work_flag(struct zn_core *core, struct zn_slice name)
{
    const struct zn_function *function = zn_release_find(&core->release, name);
    return function ? &core->has_old_work[zn_release_number(&core->release, function)] : NULL;
}

static bool is_converted(const struct zn_core *core, struct zn_slice name)
{
    return zn_slice_has_word(zn_writer_slice(&core->converted), zn_slice_hash(name));
}

/* Work that is only renamed keeps its old meaning, although its new name may have another one. */
static void note_work(struct zn_core *core, struct zn_slice name, bool is_old, bool was_converted)
{
    const struct zn_function *function = zn_release_find(&core->release, name);
    if (function && (is_old || (!was_converted && function->since == core->migration)))
        *old_work_flag(core, name) = true;
    if (was_converted && !is_converted(core, name))
        zn_writer_add_word(&core->converted, zn_slice_hash(name));
}

/* It needs a frame of its own, because a converter may use the variables of the migration. */
[[gnu::noinline]] int zmqnet_migrate_work(zmqnet_txn *txn, const char *function,
                                          zmqnet_work_converter *convert, void *arg)
{
    if (!txn->draft || !txn->may_write)
        return ZMQNET_ESTATE;
    const struct zn_store *store = &txn->core->call.work.store;
    const struct zn_slice name = zn_slice_of(function);
    bool *flag = old_work_flag(txn->core, name);
    bool is_old = flag && *flag;
    bool was_converted = is_converted(txn->core, name);
    if (flag)
        *flag = false;
    const void *frame = __builtin_frame_address(0);
    struct zn_item item = {0};
    while (txn->error == 0 && zn_item_next(store, "", item.id, &item)) {
        if (item.kind == ZN_WORK_PERIODIC || !zn_slice_equals(item.function, name))
            continue;
        struct zmqnet_stored_work work = {item.id.at,   item.id.n,   function,
                                          item.body.at, item.body.n, .is_unconverted = false};
        if (!convert(&work, arg)) {
            zn_item_delete(store, &item);
        } else if (zn_core_is_local(txn->core, frame, work.function) ||
                   (work.body_bytes > 0 && zn_core_is_local(txn->core, frame, work.body))) {
            zn_txn_fail(txn, ZMQNET_EINVAL,
                        "the converter of %.80s has left a pointer to a local variable in the "
                        "work. Use a buffer of the migration, and pass it as `arg`",
                        function);
        } else if (zn_core_check_work(txn, item.kind, work.function, work.body_bytes)) {
            zn_item_unqueue(store, &item);
            item.function = zn_slice_of(work.function);
            item.body = (struct zn_slice){work.body, work.body_bytes};
            zn_item_write(store, &item);
            /* Work that keeps its name is judged by its own flag. */
            bool is_renamed = !zn_slice_equals(item.function, name);
            if (is_renamed || is_old || !work.is_unconverted)
                note_work(txn->core, item.function, is_old && work.is_unconverted,
                          was_converted || !work.is_unconverted);
        }
    }
    return txn->error;
}

/* Finds the next queue of timers or tasks, in any state. To begin, zero *head. */
static bool next_queue(const struct zn_store *store, struct zn_queue_entry *head)
{
    const char *state = head->state ? strchr(ZN_ITEM_STATES, (int)head->state) : ZN_ITEM_STATES;
    for (; *state; state++) {
        if (head->state != (enum zn_item_state)(*state))
            *head = (struct zn_queue_entry){.state = (enum zn_item_state)(*state)};
        while (zn_queue_next_queue(store, head))
            if (head->kind != ZN_WORK_PERIODIC)
                return true;
    }
    return false;
}

/* ---- an attempt ---- */

struct run {
    struct zn_migration *migration;
    const struct zn_release_options *options;
    struct zn_core *core;
    struct zn_deploy deploy;
    const struct zn_store *store;
    struct zmqnet_txn txn;
    struct zn_writer schema, cursor;
    struct zn_writer *why;
};

/* Returns false. A failed write is the cause of whatever else has gone wrong, so it comes first. */
__attribute__((format(printf, 3, 4))) static bool fail(struct run *run, struct zn_slice detail,
                                                       const char *format, ...)
{
    char text[ZN_ROLLOUT_TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    zn_writer_add(run->why, zn_slice_of(text));
    zn_writer_add(run->why, run->txn.error != 0 ? zn_slice_of(run->txn.problem) : detail);
    return false;
}

static void begin_phase(struct run *run, enum zn_migration_phase phase)
{
    zn_txn_release_replaced(&run->txn);
    run->migration->phase = phase;
    run->migration->draft.visited_n = run->migration->draft.written_n = 0;
}

static void delete_index_entries(struct run *run)
{
    struct zn_store_key prefix;
    zn_store_key(run->store, &prefix, ZN_RECORD_INDEX);
    const struct zmqnet_key_range range = zn_store_range(&prefix);
    for (struct zmqnet_record entry = {0}; zn_store_next(run->store, &range, &entry);)
        zn_store_delete(run->store, entry.key, entry.key_bytes);
}

/* Stored work does not record its version. It was valid before this migration, so it becomes
 * outdated exactly when the migration of its function's `since` runs. */
static void mark_old_work(struct run *run, uint32_t version)
{
    const struct zn_release *release = &run->core->release;
    for (struct zn_queue_entry head = {0}; next_queue(run->store, &head);) {
        const struct zn_function *function = zn_release_find(release, head.function);
        if (function && function->since == version)
            *old_work_flag(run->core, head.function) = true;
    }
}

static bool migrate(struct run *run, uint32_t version)
{
    struct zn_slice out = {0};
    mark_old_work(run, version);
    run->core->migration = version;
    zn_writer_reset(&run->core->converted);
    begin_phase(run, ZN_MIGRATION_MIGRATING);
    run->migration->version = version;
    int code = run->options->migrate(&run->txn, version, &out, run->options->arg);
    return (code == 0 && run->txn.error == 0) ||
           fail(run, out, "migration %" PRIu32 " has failed: ", version);
}

static bool check_work(struct run *run)
{
    const struct zn_release *release = &run->core->release;
    for (struct zn_queue_entry head = {0}; next_queue(run->store, &head);) {
        const char *noun = zn_work_kind_noun(head.kind);
        const struct zn_function *function =
            zn_release_find_runnable(release, head.kind, head.function);
        if (!function)
            return fail(run, (struct zn_slice){0},
                        "a stored %s names %.*s, which this release does not have. Rename or "
                        "discard that work in a migration",
                        noun, ZN_SLICE_SHOWN(head.function));
        bool is_old = run->core->has_old_work[zn_release_number(release, function)];
        ZN_SOMETIMES(is_old, "a migration has not converted the stored work");
        if (is_old)
            return fail(run, (struct zn_slice){0},
                        "%s has changed in version %" PRIu32 ", but a stored %s for it is older. "
                        "Convert or discard that work in migration %" PRIu32,
                        function->name, function->since, noun, function->since);
    }
    return true;
}

static bool validate(struct run *run)
{
    struct zn_slice out = {0};
    if (!run->options->validate)
        return true;
    begin_phase(run, ZN_MIGRATION_VALIDATING);
    run->txn.may_write = false;
    int code = run->options->validate(&run->txn, &out, run->options->arg);
    run->txn.may_write = true;
    if (code != 0)
        return fail(run, out, "the migrated data does not fit this release: ");
    zn_writer_add(&run->schema, out);
    return true;
}

static bool build_index(struct run *run, const struct zn_stored_index *index)
{
    zn_writer_reset(&run->cursor);
    do {
        struct zn_slice out = {0};
        int code =
            run->options->build_index(&run->txn, index->id, index->declaration,
                                      zn_writer_slice(&run->cursor), &out, run->options->arg);
        if (code != 0 || run->txn.error != 0)
            return fail(run, out, "an index cannot be built on the migrated data: ");
        zn_writer_reset(&run->cursor);
        zn_writer_add(&run->cursor, out);
    } while (run->cursor.bytes.n > 0);
    return true;
}

/* An index keeps its id, so that its unchanged entries are not part of the difference. */
static bool build_indexes(struct run *run)
{
    struct zn_core_manifest *manifest = run->deploy.manifest;
    uint32_t ids[ZN_RELEASE_INDEXES_MAX];
    uint32_t last_id = zn_deploy_last_index_id(&run->deploy);
    uint32_t n = run->options->indexes_n;
    for (uint32_t i = 0; i < n; i++) {
        const struct zn_stored_index *old =
            zn_core_manifest_index(manifest, run->options->indexes[i]);
        ids[i] = old ? old->id : ++last_id;
    }
    if (n > 0)
        begin_phase(run, ZN_MIGRATION_INDEXING);
    manifest->indexes_n = n;
    for (uint32_t i = 0; i < n; i++) {
        manifest->indexes[i] =
            (struct zn_stored_index){ids[i], ZN_INDEX_IN_USE, run->options->indexes[i], {0}};
        if (!build_index(run, &manifest->indexes[i]))
            return false;
    }
    return true;
}

static bool check_size(struct run *run, uint64_t old_bytes)
{
    uint64_t bytes = run->txn.tree->bytes;
    uint64_t bytes_max = run->migration->bytes_max;
    return bytes <= old_bytes || bytes <= bytes_max ||
           fail(run, (struct zn_slice){0},
                "the record store would grow from %" PRIu64 " to %" PRIu64
                " bytes, but its limit is %" PRIu64 " bytes. Delete records, or raise the limit",
                old_bytes, bytes, bytes_max);
}

static bool has_changed_function(const struct zn_release *release, uint32_t old_version)
{
    for (uint32_t i = 0; i < release->functions_n; i++)
        if (release->functions[i].since > old_version)
            return true;
    return false;
}

static bool run_attempt(struct run *run, uint64_t old_bytes)
{
    struct zn_core_manifest *manifest = run->deploy.manifest;
    zn_core_manifest_read(manifest, run->store);
    uint32_t old_version = manifest->version;
    if (old_version < run->options->oldest_version || old_version >= run->options->version)
        return fail(run, (struct zn_slice){0}, "the data has the version %" PRIu32, old_version);
    run->migration->version = old_version + 1;
    delete_index_entries(run);
    for (uint32_t version = old_version + 1; version <= run->options->version; version++)
        if (!migrate(run, version))
            return false;
    if (!check_work(run) || !validate(run) || !build_indexes(run) || !check_size(run, old_bytes))
        return false;

    run->migration->draft.bytes_max = UINT64_MAX; /* the rest are the core's own records */
    const struct zn_key_table keys = zn_work_keys(run->deploy.work);
    if (has_changed_function(&run->core->release, old_version))
        zn_keys_stamp(&keys, old_version);
    if (run->options->validate)
        zn_core_manifest_set_schema(manifest, run->store, zn_writer_slice(&run->schema));
    zn_deploy_finish_migration(&run->deploy, zn_slice_of(run->migration->member));
    if (run->schema.has_failed || run->cursor.has_failed)
        zn_txn_fail_for_memory(&run->txn);
    return run->txn.error == 0 || fail(run, (struct zn_slice){0}, "the attempt has failed: ");
}

struct zn_tree_diff *zn_migration_run(struct zn_migration *migration, struct zn_tree records,
                                      struct zn_writer *why)
{
    const struct zn_release *release = &migration->core->release;
    uint64_t larger = records.bytes > migration->bytes_max ? records.bytes : migration->bytes_max;
    migration->draft.bytes_max = larger < UINT64_MAX / ZN_MIGRATION_GROWTH_FACTOR
                                     ? ZN_MIGRATION_GROWTH_FACTOR * larger
                                     : UINT64_MAX;
    migration->records_n = records.summary.n;
    zn_writer_reset(why);

    struct zn_tree clone = zn_tree_clone(&records);
    struct run run = {.migration = migration, .options = &release->options, .why = why};
    zn_txn_begin_draft(&run.txn, &clone, &migration->draft);
    run.core = open_core(release, &run.txn, migration->time_us);
    struct zn_tree_diff *diff = calloc(1, sizeof *diff);
    bool is_done = false;
    if (run.core && diff) {
        /* The ids must differ from those that the replica's core has made at the same time. */
        memcpy(run.core->secret, migration->core->secret, sizeof run.core->secret);
        run.core->stack_has_below = migration->core->stack_has_below;
        run.core->ids_n = UINT64_MAX / 2;
        run.deploy = zn_core_deploy(run.core);
        run.store = &run.core->call.work.store;
        is_done = run_attempt(&run, records.bytes);
    } else {
        zn_writer_add(why, zn_slice_of("the leader ran out of memory"));
    }
    zn_txn_release_replaced(&run.txn);
    zn_txn_shrink(&run.txn);
    close_core(run.core);
    zn_bytes_free(&run.schema.bytes);
    zn_bytes_free(&run.cursor.bytes);
    if (is_done) {
        *diff = (struct zn_tree_diff){.from = records, .to = clone};
        migration->difference_bytes = zn_tree_diff_bytes(diff);
        return diff;
    }
    free(diff);
    zn_tree_free(&clone);
    zn_tree_free(&records);
    return NULL;
}

void zn_migration_watch(const struct zn_migration *migration, struct zn_migration_watch *watch,
                        uint32_t old_version, uint64_t elapsed_us,
                        char error[ZN_ROLLOUT_TEXT_BYTES])
{
    uint32_t version = migration->version;
    if (version == 0)
        return;
    uint64_t touches_n = migration->draft.touches_n;
    watch->running_us += elapsed_us;
    watch->stalled_us = touches_n == watch->touches_n ? watch->stalled_us + elapsed_us : 0;
    watch->touches_n = touches_n;

    const struct zn_release *release = &migration->core->release;
    uint64_t stall_us = release->limits.migration_stall_us;
    uint64_t passes_n = release->options.version - old_version + 1 + release->options.indexes_n;
    uint64_t running_max_us =
        2 * stall_us + ZN_MIGRATION_RECORD_US * passes_n * migration->records_n;
    if (watch->stalled_us > stall_us)
        snprintf(error, ZN_ROLLOUT_TEXT_BYTES,
                 "migration %" PRIu32 " has failed: it has touched no record for %" PRIu64 " s",
                 version, (uint64_t)(stall_us / ZN_SECOND));
    else if (watch->running_us > running_max_us)
        snprintf(error, ZN_ROLLOUT_TEXT_BYTES,
                 "migration %" PRIu32 " has failed: it has not ended after %" PRIu64 " s", version,
                 (uint64_t)(running_max_us / ZN_SECOND));
}
