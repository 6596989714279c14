/* SPDX-License-Identifier: MIT */
/*
 * The directory of a machine:
 *
 *     cluster.json   the machine's key and its copy of the document (state.h), beside a copy
 *     log/           the data directory of the program's logs
 *     cluster/       the data directory of the system log
 *     recovery/      during a recovery: the backups from which the logs continue
 *     joining/       during a first join: empty logs, which stand in for those of another cluster
 *     aside-ID/      what `log` contained before a join, a recovery or damage (aside.h)
 *
 * The functions block.
 */
#ifndef ZN_CLUSTER_DIRECTORY_H
#define ZN_CLUSTER_DIRECTORY_H

#include <limits.h>
#include <stdint.h>

#include "base/limits.h"
#include "cluster/core/catalog.h"
#include "disk/files/aside.h"
#include "os/fs.h"
#include "zmqnet.h"

#define ZN_RECOVERY_DIR "recovery"
#define ZN_STAND_IN_DIR "joining"

struct zn_path {
    char text[PATH_MAX + 128];
};

struct zn_path zn_path_in(const char *dir, const char *name);
/* Returns the path of a log's backup in ZN_RECOVERY_DIR. */
struct zn_path zn_recovery_path(const char *dir, const char *log);

/* Returns whether the machine is that of another user, and then sets *owner. This process must
 * create no file there, because the owner could not read it. All users of a group's volume count as
 * one user. */
[[nodiscard]] bool zn_machine_is_foreign(const char *dir, uid_t *owner);
/* Fails if the machine is foreign. Returns 0, or the code of `diag`. */
[[nodiscard]] int zn_machine_check_owner(const char *dir, struct zmqnet_diag *diag);
/* Creates the directory and its parents, unless they exist. Returns 0, or -1 with errno. */
[[nodiscard]] int zn_machine_make_directory(const char *dir);

/* Creates the subdirectory `name` of a running machine again, unless it exists. If the machine's
 * directory was removed, this first locks the new directory at `dir`, to which `dir_fd` then
 * refers. Creating that directory is left to the operator, because the removal may be meant.
 * Returns 0 or an errno, which is ENOENT while there is no new directory. */
[[nodiscard]] int zn_machine_restore(int dir_fd, const char *dir, const char *name);

/* Fails if the next open could not set the logs aside, and delete the system log. Call it before a
 * join or a recovery commits. Returns 0, or the code of `diag`. */
[[nodiscard]] int zn_machine_check_switch(int dir_fd, const char *dir, struct zmqnet_diag *diag);

/* What the directory of the program's logs contains. */
enum zn_logs_found {
    ZN_FOUND_NO_LOG,      /* no log has been bootstrapped or joined there */
    ZN_FOUND_UNREADABLE,  /* a log is damaged, or cannot be read at the moment */
    ZN_FOUND_SOLE_LOGS,   /* this replica is the only member of each log */
    ZN_FOUND_SHARED_LOGS, /* a log has other members */
};

/* Returns 0, or the code of `diag`. Changes nothing. */
int zn_machine_find_logs(const char *dir, enum zn_logs_found *found, struct zmqnet_diag *diag);

/* The next three functions return 0, or the code of `diag`. A missing directory counts as empty. */

/* Gives each log in a data directory a row, and marks it as stored if it has begun there. The
 * shards of a log share its row. A lost log stays lost. */
[[nodiscard]] int zn_machine_list_logs(const char *log_dir, struct zn_catalog *catalog,
                                       struct zmqnet_diag *diag);
/* Marks the logs that have a backup in `recovery_dir`. */
[[nodiscard]] int zn_machine_list_backups(const char *recovery_dir, struct zn_catalog *catalog,
                                          struct zmqnet_diag *diag);
/* Explains that the catalog is full. */
int zn_machine_fail_for_logs(const char *dir, struct zmqnet_diag *diag);

/* Returns whether the directory has a machine that was created, has joined or has recovered. */
[[nodiscard]] bool zn_machine_is_set_up(const char *dir, bool if_unreadable);
/* Fails if the directory has no data, because the machine was meant to join a cluster, and would
 * create one instead. `absence` says why there is no token. Changes nothing. */
int zn_machine_check_without_token(const char *dir, const char *absence, struct zmqnet_diag *diag);

/* Returns whether the directory has a machine that cannot continue under a peers file, because it
 * has other machines or clients, or must still tell other machines of its recovery. */
bool zn_machine_is_bound(const char *dir);
/* Deletes the cluster of a machine that continues under a peers file, and keeps the program's logs.
 * Does nothing if the machine is bound or running. */
void zn_machine_dissolve(const char *dir);

#endif
