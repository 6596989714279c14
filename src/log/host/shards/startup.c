/* SPDX-License-Identifier: MIT */
#include "log/host/shards/startup.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "disk/files/inspect.h"
#include "log/actor/datadir.h"
#include "log/host/internal.h"
#include "log/host/shards/bootstrap_driver.h"
#include "log/host/shards/shard.h"
#include "mesh/peers/placement.h"

/* ---- the number of shards ---- */

static uint32_t count_shards(const struct zn_log *log) { return log->shards ? log->groups_n : 0; }

int zn_shards_check_metadata(const struct zn_log *log, const struct zn_logstore *store,
                             struct zmqnet_diag *diag)
{
    const struct zn_metadata *metadata = zn_logstore_metadata(store);
    const char *path = log->options.data_dir;
    const char *name = log->options.name;
    uint32_t n = count_shards(log);
    if (metadata->shards_n != 0 && metadata->shards_n != n)
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, path,
            ": the log %s has %" PRIu64
            " shards, but the peers file specifies %u. " ZN_SHARDS_FIXED_TEXT
            ". In the peers file, set \"shards\": %" PRIu64,
            name, metadata->shards_n, n, metadata->shards_n);
    if (n != 0 && (metadata->origin.group_id != 0 || metadata->snapshot_index != 0))
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, path,
            ": the log %s was created without shards. " ZN_SHARDS_FIXED_TEXT
            ". Remove \"shards\" from the peers file, or use a log with a different name",
            name);
    return 0;
}

int zn_shards_check_count(const struct zn_log *log, const zmqnet_peers *file,
                          struct zmqnet_diag *diag)
{
    const char *name = log->options.name;
    uint32_t n = count_shards(log);
    if (zmqnet_peers_shards(file, name) != n)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the new peers file splits the log %s into %u shards, but the log has "
                            "%u. " ZN_SHARDS_FIXED_TEXT
                            ". To use a different number, create a log with a different name",
                            name, zmqnet_peers_shards(file, name), n);
    return 0;
}

/* ---- the data directory ---- */

static int ignore_snapshot(const struct zn_metadata *metadata,
                           const struct zn_snapshot_reader *snapshot,
                           const struct zn_raft_partial_snapshot *incoming, void *arg)
{
    (void)metadata;
    (void)snapshot;
    (void)incoming;
    (void)arg;
    return 0;
}

static int ignore_record(const struct zn_raft_record *record, void *arg)
{
    (void)record;
    (void)arg;
    return 0;
}

/* Returns whether the peers file places every shard on some other replica. If each shard has only
 * one copy, that is true only for a replica that keeps no shard. */
static bool is_kept_elsewhere(const struct zn_shards *shards)
{
    char first[ZN_NAME_MAX + 1];
    zn_shard_name_write(first, shards->log->options.name, 0, shards->log->groups_n);
    int copies_n = zn_placement_of(shards->roster.file, first).n;
    const struct zn_bitmap own = zn_placement_shards_at(
        shards->roster.file, shards->log->options.name, zn_roster_self(&shards->roster)->name);
    return copies_n > (zn_bitmap_is_empty(&own) ? 0 : 1);
}

/* This store is the first to open the WAL of all shards. So it decides for them whether a corrupt
 * segment may be quarantined. */
int zn_shards_open_files(struct zn_shards *shards, bool restores, const struct zn_logstores *others,
                         struct zmqnet_diag *diag)
{
    bool has_other_members = is_kept_elsewhere(shards);
    struct zn_claim claim = zn_actor_claim(&shards->actor, has_other_members);
    claim.keeps_log = false; /* only the shards have records, and can release a quarantine */
    struct zn_fault fault;
    if (zn_logstore_lock(shards->store, others, &claim, &fault) != 0)
        return zn_actor_refuse_corrupt(&shards->actor, &fault, has_other_members, diag);
    int rc = zn_shards_check_metadata(shards->log, shards->store, diag);
    if (rc != 0)
        return rc;
    const struct zn_recovery_reader reader = {ignore_snapshot, {ignore_record, NULL}};
    struct zn_recovered recovered;
    if (zn_logstore_recover(shards->store, &reader, has_other_members, &recovered, &fault) != 0)
        return zn_actor_refuse_corrupt(&shards->actor, &fault, has_other_members, diag);
    /* This comes before any shard is copied, so that an interrupted restore does not look like a
     * new directory. It also keeps the backup of a single shard from starting an empty log. */
    if (restores && zn_logstore_note_log(shards->store, &fault) != 0)
        return zn_logstore_explain(shards->store, &fault, NULL, diag);
    return 0;
}

/* ---- the shards ---- */

struct found_shards {
    struct zn_shards *shards;
    struct zn_bitmap numbers;
    uint32_t other_count; /* a shard count in a name that differs from ours; or 0 */
};

static void note_log(const char *name, void *arg)
{
    struct found_shards *found = arg;
    struct zn_shard_name shard;
    if (!zn_shard_name_parse(name, &shard) ||
        strcmp(shard.log, found->shards->log->options.name) != 0)
        return;
    if (shard.count == found->shards->log->groups_n)
        zn_bitmap_put(&found->numbers, (int)shard.number, true);
    else
        found->other_count = shard.count;
}

/* Reads the log's name from the backup file `restore`. Returns 0, or the code of `diag`. */
static int name_backup(const char *restore, char log[ZN_NAME_MAX + 1], struct zmqnet_diag *diag)
{
    struct zn_inspection found = {0};
    struct zn_fault fault;
    bool is_backup = zn_inspect(&found, restore, &fault) == 0 &&
                     found.kind == ZN_INSPECTED_BACKUP && found.logs_n == 1 && found.is_valid;
    if (is_backup)
        memcpy(log, found.logs[0].name, ZN_NAME_MAX + 1);
    zn_inspection_free(&found);
    if (is_backup)
        return 0;
    return zn_error_set_for_path(
        diag, ZMQNET_ECONFIG, restore,
        " is not a valid backup, or this user cannot read it. Restore a file that `zmqnet "
        "inspect` reports as valid, or a directory from `zmqnet backup --all`");
}

/* The shards that `restore` has a backup for. */
static int find_backups(struct found_shards *found, const char *restore, struct zmqnet_diag *diag)
{
    struct zn_shards *shards = found->shards;
    char log[ZN_NAME_MAX + 1];
    if (zn_restore_is_directory(restore)) {
        found->numbers = shards->numbers;
        shards->bootstrap.restores_all = true;
        return 0;
    }
    if (shards->log->options.restore_as_copy)
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, restore,
            " is not a directory, but the option `restore_as_copy` needs a backup of all shards. "
            "Restore a directory from `zmqnet backup --all`, or remove that option");
    int rc = name_backup(restore, log, diag);
    if (rc == 0)
        note_log(log, found);
    if (rc == 0 && zn_bitmap_is_empty(&found->numbers))
        rc = zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, restore,
            " is a backup of the log %s, which is not one of the %u shards of %s. Restore "
            "the backup of one of those shards, or a directory from `zmqnet backup --all`",
            *log ? log : "without a name", shards->log->groups_n, shards->log->options.name);
    return rc;
}

/* What the replicas of a restore must agree on. */
struct backup_summary {
    uint64_t backup_id; /* a hash of the ids of all files */
    struct zn_identity source;
};

/* A directory may contain backups of several logs, because a shard that could not be backed up
 * keeps its previous file. The source is then the log that descends from the other logs. Between
 * unrelated logs, it is the log of the file with the latest entry. */
static int summarize_backups(const struct found_shards *backups, const char *restore,
                             struct backup_summary *summary, struct zmqnet_diag *diag)
{
    const struct zn_log *log = backups->shards->log;
    uint64_t latest_us = 0;
    ZN_BITMAP_EACH (number, &backups->numbers) {
        char name[ZN_NAME_MAX + 1];
        char path[PATH_MAX];
        uint64_t backup_id;
        struct zn_snapshot_label label;
        struct zn_fault fault;
        zn_shard_name_write(name, log->options.name, (uint32_t)number, log->groups_n);
        zn_restore_path(restore, name, path);
        if (zn_inspect_label(path, &backup_id, &label, &fault) != 0)
            return zn_error_set_for_path(diag, ZMQNET_ECONFIG, path,
                                         " cannot be restored: %s. Every replica needs a complete "
                                         "copy of the directory from `zmqnet backup --all`",
                                         fault.what);
        summary->backup_id = zn_name_hash(name, summary->backup_id ^ backup_id) | 1;
        if (zn_identity_descends_from(&summary->source, &label.identity))
            continue;
        if (zn_identity_descends_from(&label.identity, &summary->source) ||
            label.time_us >= latest_us) {
            latest_us = label.time_us;
            summary->source = label.identity;
        }
    }
    return 0;
}

/* A state is kept if its shard has files again. It is also kept if the log has no id yet, because
 * the deleted shard was then only prepared, and never owned that state. */
static int finish_deletions(const struct found_shards *stored, struct zmqnet_diag *diag)
{
    struct zn_shards *shards = stored->shards;
    struct found_shards deleted = {.shards = shards};
    struct zn_fault fault;
    bool has_id = zn_logstore_metadata(shards->store)->bootstrap.identity.log_id != 0;
    if (zn_logstore_list_tombstones(shards->store, note_log, &deleted, &fault) != 0)
        return zn_logstore_explain(shards->store, &fault, NULL, diag);
    ZN_BITMAP_EACH (number, &deleted.numbers) {
        if (has_id && !zn_bitmap_has(&stored->numbers, number)) {
            int rc = zn_shard_drop_leftover_state(shards, (uint32_t)number, diag);
            if (rc != 0)
                return rc;
        }
        char name[ZN_NAME_MAX + 1];
        zn_shard_name_write(name, shards->log->options.name, (uint32_t)number,
                            shards->log->groups_n);
        if (zn_logstore_remove_tombstone_of(shards->store, name, &fault) != 0)
            return zn_logstore_explain(shards->store, &fault, NULL, diag);
    }
    return 0;
}

int zn_shards_open_groups(struct zn_shards *shards, const char *restore, struct zmqnet_diag *diag)
{
    struct found_shards stored = {.shards = shards};
    struct found_shards backups = {.shards = shards};
    struct zn_fault fault;
    if (zn_logstore_list_logs(shards->store, note_log, &stored, &fault) != 0)
        return zn_logstore_explain(shards->store, &fault, NULL, diag);
    if (stored.other_count != 0)
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, shards->log->options.data_dir,
            ": the stored shards of the log %s belong to a log with %u "
            "shards, but the peers file specifies %u. " ZN_SHARDS_FIXED_TEXT
            ". In the peers file, set \"shards\": %u",
            shards->log->options.name, stored.other_count, shards->log->groups_n,
            stored.other_count);
    int rc = restore ? find_backups(&backups, restore, diag) : 0;
    if (rc == 0)
        rc = finish_deletions(&stored, diag);
    for (int number = 0; rc == 0 && number < (int)shards->log->groups_n; number++) {
        bool restores =
            zn_bitmap_has(&backups.numbers, number) && zn_bitmap_has(&shards->moves.placed, number);
        if (!restores && !zn_bitmap_has(&stored.numbers, number))
            continue;
        rc = zn_shard_open(shards, (uint32_t)number, restores ? restore : NULL, diag);
    }
    struct backup_summary summary = {0};
    if (rc == 0 && zn_bitmap_count(&backups.numbers) == shards->log->groups_n)
        rc = summarize_backups(&backups, restore, &summary, diag);
    if (rc != 0)
        return rc;
    zn_log_bootstrap_init(shards, summary.backup_id, &summary.source);
    return 0;
}
