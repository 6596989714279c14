/* SPDX-License-Identifier: MIT */
/*
 * What follows the decision of bootstrap.h: the initial configuration of each Raft group, and how
 * the other replicas join the log.
 *
 * A replica joins a Raft group, whether it is that of a plain log or of a shard, by these rules:
 *
 *   1. It joins at once if the initial configuration contains its storage id. That id survives
 *      restarts, so a bootstrap may be interrupted at any point.
 *   2. Otherwise it joins when a majority of the voters has the same log, or when a peer still
 *      reports a leader after two election timeouts. By then CheckQuorum has deposed any leader
 *      whose followers have lost their disks.
 *   3. A replica without a role joins only by rule 1, because the log may then need its vote.
 *
 * A replica joins a sharded log as a whole by this rule:
 *
 *   4. It adopts the identity that a peer reports. Its shards then join only groups that carry this
 *      identity.
 *
 * No replica joins a copy that is held back. If the peers have different logs, rule 5 of identity.h
 * also applies, except to a replica that has taken part in the bootstrap of the log.
 */
#ifndef ZN_LOG_PROTOCOLS_JOIN_H
#define ZN_LOG_PROTOCOLS_JOIN_H

#include "log/protocols/bootstrap.h"
#include "raft/raft.h"

/* ---- a Raft group ---- */

/* Returns the initial configuration of a group whose bootstrap this replica has just committed, or
 * NULL if memory is short. `backup_program` has the version 0 if there is no backup. */
struct zn_raft_command *zn_join_initial_configuration(const struct zn_bootstrap *bootstrap,
                                                      const struct zn_roster *roster,
                                                      const struct zn_program *backup_program);

/* Returns how the replica with this member id could join the group. `backup_index` is the last
 * entry of the backup from which the group started, or 0. */
enum zn_join zn_join_offer(const struct zn_raft_status *raft, uint64_t backup_index,
                           uint64_t member_id);

/* Applies rules 1 to 3 to an offer of the peer, whose report has just been received. Returns
 * whether this replica has adopted the peer's log. */
bool zn_join_group(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                   enum zn_join offer, uint64_t now_us);

/* ---- a sharded log ---- */

/* Applies rule 4, and takes over what the peers know about the log. Call after each report. */
void zn_join_sharded_log(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                         uint64_t now_us);

/* These return the ids for a new shard. The ids derive from the attempt, so all participants
 * compute the same ids. Such a member id is lower than any id that a replica takes later. */
uint64_t zn_join_shard_group_id(uint64_t attempt, const char *shard);
uint64_t zn_join_shard_member_id(uint64_t attempt, const char *shard, const char *replica);
/* Returns the initial configuration of a shard for the attempt in bootstrap->wanted.vote, or NULL
 * if memory is short. */
struct zn_raft_command *zn_join_shard_configuration(const struct zn_bootstrap *bootstrap,
                                                    const zmqnet_peers *file, const char *shard);

#endif
