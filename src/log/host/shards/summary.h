/* SPDX-License-Identifier: MIT */
/*
 * A sharded log reports its shards in the same fields of the status in which a plain log reports
 * its one group. So the `zmqnet` command, the status page, the metrics and the alerts need no
 * second set of rules. Where shards differ, the fields describe the worst shard, and the status
 * names that shard.
 *
 * This module covers the shards at this replica. shard_map.h covers what is known about all shards.
 */
#ifndef ZN_LOG_HOST_SHARDS_SUMMARY_H
#define ZN_LOG_HOST_SHARDS_SUMMARY_H

#include "zmqnet_raft.h"

struct zn_shards;

/* Adds the shards' faults and warnings to the status. It visits only the shards that have any, so
 * it is cheap enough for each turn. */
void zn_summary_add_faults(struct zn_shards *shards, struct zmqnet_raft_status *status);
/* For a status request: adds the sums, and what the shards know about their members. The status
 * stays valid until the next call, and no longer than `peers`. */
void zn_summary_add_details(struct zn_shards *shards, struct zmqnet_raft_status *status,
                            const struct zmqnet_peer_status *peers, size_t peers_n);
/* Logs a change in the number of shards that need attention, at most once a second. This log line
 * replaces the lines that each shard would write about its leader and its readiness. */
void zn_summary_log(struct zn_shards *shards, const struct zmqnet_raft_status *status);

#endif
