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
    uint64_t id = zn_rand_incarnation();
    int error = zn_machine_set_aside(dir, name, id);
    if (error != 0)
        return zn_error_set_for_path(
            diag, ZMQNET_ESYSTEM, cluster->dir,
            ": %s is damaged, and cannot be set aside: %s. Repair the disk", name, strerror(error));
    zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.damaged",
                   "%s is missing or corrupt, so %s was renamed to " ZN_ASIDE_FORMAT
                   ". Check the disk",
                   why, name, (unsigned)id);
    return 0;
}

static bool lacks_manifest(const struct zn_datadir *dir, const struct zn_listing *listing)
{
    struct zn_manifest_entries entries = {0};
    struct zn_manifest manifest;
    struct zn_mirror mirror;
    struct zn_fault fault;
    bool lacks = !zn_listing_find(listing, ZN_DATAFILE_MANIFEST) ||
                 zn_manifest_read(dir->fd, &mirror, &manifest, &entries, &fault) == ZMQNET_EPROTO;
    zn_manifest_entries_free(&entries);
    return lacks;
}

/* The loss is stored before a log creates the next manifest, which would hide the loss. */
static int lose_all_logs(struct zn_cluster *cluster, bool has_files, struct zmqnet_diag *diag)
{
    if (has_files && set_aside(cluster, cluster->dir_fd, ZN_MACHINE_LOGS, ZN_MANIFEST_NAME, diag))
        return diag->code;
    cluster->state.logs = ZN_LOGS_LOST;
    return zn_cluster_commit(cluster, diag);
}

static int check_log(struct zn_cluster *cluster, struct zn_datadir *dir,
                     const struct zn_datafile *subdirectory, struct zmqnet_diag *diag)
{
    struct zn_logdir log;
    struct zn_fault fault;
    int rc = zn_logdir_read(&log, dir, zn_datafile_log(subdirectory), &fault);
    bool has_begun = rc == 0 && log.metadata.origin.group_id != 0;
    zn_logdir_close(&log);
    /* A subdirectory alone does not end the loss, because each attempt to open a log leaves one. */
    if (has_begun && cluster->state.logs == ZN_LOGS_LOST) {
        cluster->state.logs = ZN_LOGS_OPENED;
        cluster->is_stored = false;
    }
    /* The manifest still lists the log, so the log counts as lost, and does not begin again. */
    return rc == ZMQNET_EPROTO
               ? set_aside(cluster, dir->fd, subdirectory->name, "the metadata of a log", diag)
               : 0;
}

static int check_logs(struct zn_cluster *cluster, struct zn_datadir *dir,
                      const struct zn_listing *listing, struct zmqnet_diag *diag)
{
    for (const struct zn_datafile *file = listing->files; file < listing->files + listing->n;
         file++)
        if (file->kind == ZN_DATAFILE_SUBDIRECTORY && check_log(cluster, dir, file, diag) != 0)
            return diag->code;
    return 0;
}

int zn_damage_set_aside(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_datadir dir;
    struct zn_listing listing = {0};
    struct zn_fault fault;
    int rc = 0;
    if (cluster->state.logs == ZN_LOGS_NEW)
        return 0;
    /* If the directory cannot be read, opening a log explains that. */
    bool is_readable = zn_datadir_open(&dir, cluster->log_dir.text, &fault) == 0 &&
                       zn_listing_read(&listing, dir.fd, ZN_IN_DATADIR, &fault) == 0;
    if (is_readable && lacks_manifest(&dir, &listing))
        rc = lose_all_logs(cluster, listing.n > 0, diag);
    else if (is_readable)
        rc = check_logs(cluster, &dir, &listing, diag);
    zn_listing_free(&listing);
    zn_datadir_close(&dir);
    return rc;
}
