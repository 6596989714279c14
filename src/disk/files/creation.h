/* SPDX-License-Identifier: MIT */
/*
 * What the disk says about creating a log: whether a directory already has one, and whether the
 * operator has asked for one.
 *
 * The request is the empty file ZN_CREATE_NAME. `dir` is the directory that the operator has named,
 * which is either a data directory, or the directory of a service or a machine above it.
 *
 * No request is missed, because each side writes before it reads. zmqnet_cluster_create() stores
 * the request, and then asks at the local socket. A replica listens at that socket, and then looks
 * for the request. The replica deletes the request once none of its logs waits to be started.
 *
 * The functions block. Those that return an int return 0 or an errno.
 */
#ifndef ZN_DISK_FILES_CREATION_H
#define ZN_DISK_FILES_CREATION_H

#include "zmqnet.h"

/* Stores the request durably, and creates `dir` and its parents. If root creates a directory, it
 * gets the owner of its parent, because the replica probably runs as that user. */
[[nodiscard]] int zn_creation_request(const char *dir);
[[nodiscard]] bool zn_creation_is_requested(const char *dir);
/* Deletes the request durably. Succeeds if there is none. */
int zn_creation_withdraw(const char *dir);

/* Returns whether a log other than `except` has been bootstrapped or joined in the data directory.
 * `except` may be nullptr. A log whose metadata cannot be read counts only if `counts_unreadable`
 * is set. */
[[nodiscard]] bool zn_creation_finds_log(const char *data_dir, const char *except,
                                         bool counts_unreadable);

/* Fails if `dir` is absolute and its parent is missing, which suggests a disk that is not mounted.
 * Call it before a directory is made without a request or a join. Returns 0, or the code of
 * `diag`. */
[[nodiscard]] int zn_creation_check_parent(const char *dir, struct zmqnet_diag *diag);

#endif
