/* SPDX-License-Identifier: MIT */
/*
 * The directory of the services that a process opens together. Its subdirectory `log` is the data
 * directory of their logs. Without a peers file, it is also the directory of a machine in a managed
 * cluster (cluster/directory.h).
 *
 * The packages add the files with which they elect a worker. The functions block, and return 0 or
 * the code of `diag`.
 */
#ifndef ZN_SERVICE_DIRECTORY_H
#define ZN_SERVICE_DIRECTORY_H

#include <limits.h>

#include "base/limits.h"
#include "zmqnet.h"

/* The names of some services, which are also the names of their logs. */
struct zn_service_names {
    size_t n;
    char at[ZN_RAFT_LOGS_MAX][ZN_NAME_MAX + 1];
};

/* Adds a name. Fails if the name is invalid, or if there are too many. */
int zn_service_names_add(struct zn_service_names *names, const char *name,
                         struct zmqnet_diag *diag);

/* Writes the path of a file in a directory. */
int zn_service_path(char path[PATH_MAX], const char *dir, const char *name,
                    struct zmqnet_diag *diag);

/* Lists the services of which the directory has data. */
void zn_service_list_stored(const char *dir, struct zn_service_names *stored);

/* Finds the default directory, in the working directory. A new one is named after the first
 * service. An existing one may be named after any service that it stores, because reordering,
 * adding or removing a service must not leave the data behind. */
int zn_service_find_directory(char dir[PATH_MAX], const struct zn_service_names *services,
                              struct zmqnet_diag *diag);

/* Fails if the directory contains the data of another service, or of a log that was not opened as a
 * service. Otherwise a second, empty log would start beside that data. */
int zn_service_check_directory(const char *dir, const struct zn_service_names *services,
                               struct zmqnet_diag *diag);

/* ---- the files of the packages ---- */

/* Opens ZN_WORKERS_LOCK. Creates that file and the directory, unless they exist. */
[[nodiscard]] int zn_service_open_locks(const char *dir, int *fd, struct zmqnet_diag *diag);

/* Replaces a file in the directory. A reader sees the old text or the new one, but the file is not
 * synced. On a full disk, the file is overwritten in place, and padded with spaces. A replica must
 * start even then, because only a running replica reports the disk. */
[[nodiscard]] int zn_service_write_file(const char *dir, const char *name, const char *text,
                                        size_t bytes, struct zmqnet_diag *diag);

/* ---- the directory of another user ---- */

/* Returns whether a replica runs in the directory, and admits this user to its socket. */
[[nodiscard]] bool zn_service_is_running(const char *dir);

/* Returns whether a client must leave its calls to the replica in the directory. That is so if the
 * replica runs the mesh of the file `peers`, and the client cannot trust that file or `key`,
 * because it belongs to the replica's user. */
[[nodiscard]] bool zn_service_needs_relay(const char *dir, const char *peers, const char *key);

#endif
