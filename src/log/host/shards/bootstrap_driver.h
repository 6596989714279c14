/* SPDX-License-Identifier: MIT */
/*
 * Runs bootstrap.h, join.h and identity.h of src/log/protocols for a sharded log as a whole. The
 * reports of those protocols travel in the ShardReport message. No shard runs until the log id is
 * durable at this replica.
 *
 * For an empty log, a replica prepares its shards before it votes: it stores their initial
 * configurations. So the shards start with the members on which all replicas have agreed, whatever
 * happens to the peers file afterwards. If the attempt is aborted, the prepared shards are deleted.
 *
 * For a restore, the replicas agree only on the log id. Each shard then bootstraps its own group
 * from its backup, when shard_map.h allows that.
 */
#ifndef ZN_LOG_HOST_SHARDS_BOOTSTRAP_DRIVER_H
#define ZN_LOG_HOST_SHARDS_BOOTSTRAP_DRIVER_H

#include "disk/driver/logstore.h"
#include "log/protocols/message.h"

struct zn_shards;

/* Initializes the bootstrap protocol from the stored record, and lets the shards run if the log id
 * is already durable. Call it when the shards of the data directory are open. `backup_id` and
 * `source` are as in struct zn_bootstrap_options, and are zero unless the option `restore` has a
 * backup of every shard. */
void zn_log_bootstrap_init(struct zn_shards *shards, uint64_t backup_id,
                           const struct zn_identity *source);
/* Advances the bootstrap, compares this log's identity with the peers' logs, and writes the
 * bootstrap record if that is due. Call it in each turn. */
void zn_log_bootstrap_turn(struct zn_shards *shards);
/* Reports a blocked bootstrap and the state of a restore, and records when every shard has had a
 * leader. Call it every ZN_RAFT_HEARTBEAT_US. */
void zn_log_bootstrap_tick(struct zn_shards *shards);
/* Handles the bootstrap report of a replica that the peers file lists. */
void zn_log_bootstrap_receive(struct zn_shards *shards, int from,
                              const struct zn_bootstrap_report *report);
/* Handles the log store's completion ZN_LOGSTORE_BOOTSTRAP_SAVED. */
void zn_log_bootstrap_saved(struct zn_shards *shards, const struct zn_logstore_completion *saved);

#endif
