/* SPDX-License-Identifier: MIT */
/*
 * A machine starts even if the directory of its logs is damaged, because both cures need a running
 * machine: the other machines resend the data, or the program recovers from a backup.
 *
 * A log quarantines a corrupt segment or snapshot by itself. It cannot start without the manifest
 * or without its metadata, so the machine sets the files that depend on those aside. An I/O error
 * does not count as damage, because it may pass.
 */
#include "base/errors.h"
#include "cluster/internal.h"
#include "disk/files/logdir.h"
#include "os/entropy.h"

/* `dir` is the machine's directory, or the directory of its logs. */
static int set_aside(struct zn_cluster *cluster, int dir, const char *name, const char *why,
                     struct zmqnet_diag *diag)
{
    const struct zn_aside_name copy = zn_aside_name(zn_rand_incarnation());
    int error = zn_aside_move(dir, name, copy.text);
    if (error != 0)
        return zn_error_set_for_path(
            diag, ZMQNET_ESYSTEM, cluster->dir,
            ": %s is damaged, and cannot be set aside: %s. Repair the disk", name, strerror(error));
    zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.damaged",
                   "%s is missing or corrupt, so %s was moved to %s. Check the disk", why, name,
                   copy.text);
    return 0;
}

static bool knows_logs(const struct zn_catalog *catalog)
{
    ZN_EACH_LOG (row, catalog)
        if (row->is_known)
            return true;
    return false;
}

static void lose_known_logs(struct zn_cluster *cluster)
{
    ZN_EACH_LOG (row, &cluster->state.catalog) {
        if (row->is_known)
            row->data = ZN_DATA_LOST;
        row->is_known = false;
    }
    cluster->is_stored = false;
}

/* The loss is stored before a log creates the next manifest, which would hide the loss. */
static int lose_all_logs(struct zn_cluster *cluster, bool has_files, struct zmqnet_diag *diag)
{
    if (has_files && set_aside(cluster, cluster->dir_fd, ZN_MACHINE_LOGS, ZN_MANIFEST_NAME, diag))
        return diag->code;
    lose_known_logs(cluster);
    return zn_cluster_commit(cluster, diag);
}

/* For a log that the manifest lists. */
static int check_log(struct zn_cluster *cluster, struct zn_datadir *dir, const char *name,
                     struct zmqnet_diag *diag)
{
    auto row = zn_catalog_add(&cluster->state.catalog, name);
    if (!row)
        return zn_machine_fail_for_logs(cluster->dir, diag);
    const enum zn_log_data before = row->data;
    struct zn_logdir log;
    struct zn_fault fault;
    int rc = zn_logdir_read(&log, dir, name, &fault);
    if (rc == ZMQNET_EPROTO || (rc == 0 && log.metadata.storage_id == 0))
        row->data = ZN_DATA_LOST;
    else if (rc == 0 && log.metadata.origin.group_id != 0) /* lost data may be back */
        row->data = ZN_DATA_STORED;
    cluster->is_stored &= (row->data == ZN_DATA_LOST) == (before == ZN_DATA_LOST);
    zn_logdir_close(&log);
    if (rc != ZMQNET_EPROTO)
        return 0;
    return set_aside(cluster, dir->fd, zn_datafile_subdirectory(name).name, "the metadata of a log",
                     diag);
}

static int check_logs(struct zn_cluster *cluster, struct zn_datadir *dir,
                      const struct zn_manifest_entries *entries, struct zmqnet_diag *diag)
{
    for (size_t i = 0; i < entries->n; i++)
        if (check_log(cluster, dir, entries->at[i].log, diag) != 0)
            return diag->code;
    /* Only `zmqnet remove` takes a log out of the manifest. Such a log may begin again. */
    ZN_EACH_LOG (row, &cluster->state.catalog) {
        if (!row->is_known || zn_manifest_entries_find(entries, row->name))
            continue;
        row->is_known = false;
        row->data = ZN_DATA_NONE;
        cluster->is_stored = false;
    }
    return 0;
}

static int check_directory(struct zn_cluster *cluster, struct zn_datadir *dir,
                           const struct zn_listing *listing, struct zmqnet_diag *diag)
{
    struct zn_manifest_entries entries = {0};
    struct zn_manifest manifest;
    struct zn_mirror mirror;
    struct zn_fault fault;
    int verdict = ZMQNET_EPROTO, rc = 0;
    if (zn_listing_find(listing, ZN_DATAFILE_MANIFEST))
        verdict = zn_manifest_read(dir->fd, &mirror, &manifest, &entries, &fault);
    /* For example, an earlier start has left empty logs under a mount point. */
    if (verdict == 0 && manifest.wal_id != cluster->state.wal_id)
        lose_known_logs(cluster);
    if (verdict == ZMQNET_EPROTO)
        rc = lose_all_logs(cluster, listing->n > 0, diag);
    else if (verdict == 0)
        rc = check_logs(cluster, dir, &entries, diag);
    zn_manifest_entries_free(&entries);
    return rc;
}

int zn_damage_set_aside(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_datadir dir;
    struct zn_listing listing = {0};
    struct zn_fault fault;
    int rc = 0;
    if (!knows_logs(&cluster->state.catalog))
        return 0;
    if (zn_datadir_open(&dir, cluster->log_dir.text, &fault) == 0 &&
        zn_listing_read(&listing, dir.fd, ZN_IN_DATADIR, &fault) == 0)
        rc = check_directory(cluster, &dir, &listing, diag);
    else
        rc = zn_error_set_for_path(diag, fault.code, cluster->log_dir.text, ": %s", fault.what);
    zn_listing_free(&listing);
    zn_datadir_close(&dir);
    return rc;
}

void zn_damage_note_logs(struct zn_cluster *cluster)
{
    struct zn_machine_state *state = &cluster->state;
    if (!knows_logs(&state->catalog))
        state->wal_id = cluster->open_wal_id;
    ZN_EACH_LOG (row, &state->catalog) {
        cluster->is_stored &= row->is_known || !row->open;
        row->is_known |= row->open != nullptr;
    }
}
