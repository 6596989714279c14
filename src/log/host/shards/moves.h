/* SPDX-License-Identifier: MIT */
/*
 * Which shards come to this replica, and which leave it.
 *
 *   1. The replica asks to join each shard that its peers file places here, once the shard has a
 *      leader. It joins ZN_SHARD_JOINS_MAX shards at a time, and degraded shards first. The leader
 *      then changes the members as for any log (log/protocols/membership.h). The replica asks only
 *      for a shard that fits on its disk, beside the shards that it is still receiving. Leaders
 *      report the sizes of their shards for this purpose.
 *   2. The replica deletes a shard when its peers file places the shard elsewhere, and the leader
 *      says that a configuration without the replica is committed. That leader must be as up to
 *      date as this replica, because an earlier leader might not know that the replica has
 *      rejoined.
 *   3. A new peers file may drop all members of a shard, and a new machine would not know those
 *      members. So the replicas that know the dropped members advertise them, while one of their
 *      shards is moving or has no other holder. A new file must therefore keep a machine that has
 *      heard of the log.
 */
#ifndef ZN_LOG_HOST_SHARDS_MOVES_H
#define ZN_LOG_HOST_SHARDS_MOVES_H

#include "log/protocols/message.h"

struct zn_shards;

/* Works out which shards the roster's peers file places where, if that file is new. */
void zn_moves_follow_file(struct zn_shards *shards);
/* Returns 0, or ZMQNET_ECONFIG if this peers file would break rule 3. */
int zn_moves_check_file(const struct zn_shards *shards, const zmqnet_peers *file,
                        struct zmqnet_diag *diag);

/* These encode and handle the field `sizes` of a ShardReport (rule 1). The buffer must have room
 * for one word for each shard. */
struct zn_reader zn_moves_encode_sizes(const struct zn_shards *shards, uint8_t *buffer);
void zn_moves_hear_of_sizes(struct zn_shards *shards, const struct zn_shard_report *report);

/* Every ZN_RAFT_HEARTBEAT_US, once the shards may run: starts joins, and asks for removals. */
void zn_moves_tick(struct zn_shards *shards);
void zn_moves_receive_removal(struct zn_shards *shards, int from, const struct zn_removal *removal);
void zn_moves_receive_removal_response(struct zn_shards *shards, int from,
                                       const struct zn_removal *echoed);

/* Rule 3, in each turn: decides which dropped replicas to advertise, and forgets the others. */
void zn_moves_advertise_unlisted(struct zn_shards *shards);
/* Records the dropped replicas that a peer has advertised in its report. */
void zn_moves_hear_of_unlisted(struct zn_shards *shards, struct zn_reader in);

#endif
