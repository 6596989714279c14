/* SPDX-License-Identifier: MIT */
/* The startup of a sharded log: what its data directory must have, and which shards are opened. */
#ifndef ZN_LOG_HOST_SHARDS_STARTUP_H
#define ZN_LOG_HOST_SHARDS_STARTUP_H

#include "zmqnet_raft.h"

struct zn_log;
struct zn_shards;
struct zn_logstore;
struct zn_logstores;

#define ZN_SHARDS_FIXED_TEXT "The number of shards cannot be changed"

/* For any log: both return 0, or ZMQNET_ECONFIG if the metadata of this store, or the peers file,
 * has another number of shards than the log. A plain log has 0. */
int zn_shards_check_metadata(const struct zn_log *log, const struct zn_logstore *store,
                             struct zmqnet_diag *diag);
int zn_shards_check_count(const struct zn_log *log, const zmqnet_peers *file,
                          struct zmqnet_diag *diag);

/* Locks the data directory, and recovers its WAL. Blocks. Returns 0, or the code of `diag`. */
int zn_shards_open_files(struct zn_shards *shards, bool restores, const struct zn_logstores *others,
                         struct zmqnet_diag *diag);
/* Once the log is among those of its node: opens the shards that the directory has, and those that
 * `restore` has a backup for. Blocks. Returns 0, or the code of `diag`; then close the log. */
int zn_shards_open_groups(struct zn_shards *shards, const char *restore, struct zmqnet_diag *diag);

#endif
