/* SPDX-License-Identifier: MIT */
/*
 * A sharded log reports its shards in the same fields of the status as a plain log reports its one
 * group. So the command, the page, the metrics and the alerts need no second set of rules. Where
 * shards differ, the fields are those of the worst shard, and the status names that shard.
 *
 * This covers the shards at this replica. shard_map.h has what is known of all shards.
 */
#ifndef ZN_LOG_HOST_SHARDS_SUMMARY_H
#define ZN_LOG_HOST_SHARDS_SUMMARY_H

#include "zmqnet_raft.h"

struct zn_shards;

/* Adds faults and warnings. It visits only the shards that have any, so it can run in each turn. */
void zn_summary_add_faults(struct zn_shards *shards, struct zmqnet_raft_status *status);
/* For a status request: adds the sums, and what the shards know about their members. The status
 * stays valid until the next call, and no longer than `peers`. */
void zn_summary_add_details(struct zn_shards *shards, struct zmqnet_raft_status *status,
                            const struct zmqnet_peer_status *peers, size_t peers_n);
/* Logs a change in the number of shards that need attention, at most once a second. This line
 * replaces those of the shards about their leaders and their readiness. */
void zn_summary_log(struct zn_shards *shards, const struct zmqnet_raft_status *status);

#endif
