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

/* These check the number of shards of any log. They return 0, or ZMQNET_ECONFIG if the log store's
 * metadata or the peers file has a different number of shards than the log. A plain log has 0
 * shards. */
int zn_shards_check_metadata(const struct zn_log *log, const struct zn_logstore *store,
                             struct zmqnet_diag *diag);
int zn_shards_check_count(const struct zn_log *log, const zmqnet_peers *file,
                          struct zmqnet_diag *diag);

/* Locks the data directory, and recovers its WAL. Blocks. Returns 0, or the code of `diag`. */
int zn_shards_open_files(struct zn_shards *shards, bool restores, const struct zn_logstores *others,
                         struct zmqnet_diag *diag);
/* Opens the shards that the data directory contains, and the shards for which `restore` has a
 * backup. Call it once the log has been added to its node. Blocks. Returns 0, or the code of
 * `diag`. After an error, close the log. */
int zn_shards_open_groups(struct zn_shards *shards, const char *restore, struct zmqnet_diag *diag);

#endif
