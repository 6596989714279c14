/* SPDX-License-Identifier: MIT */
/*
 * The actor of a sharded log. It has no Raft instance and no state. It bootstraps the shards
 * together, once (bootstrap_driver.h), moves them as the peers file asks (moves.h), and exchanges
 * reports about them with all other replicas (shard_map.h). It also forwards the calls for shards
 * that are elsewhere, and passes the events of all shards to the program.
 *
 * Functions without a comment are like their namesakes in log/group/group.h.
 */
#ifndef ZN_LOG_HOST_SHARDS_SHARDS_H
#define ZN_LOG_HOST_SHARDS_SHARDS_H

#include "log/protocols/message.h"
#include "zmqnet_raft.h"

struct zn_log;
struct zn_shards;
struct zn_logstores;

/* Allocates log->shards, and locks the data directory. `others` are the node's log stores, or NULL.
 * Blocks. Returns 0, or the code of `diag`. After an error, release and free the log. */
int zn_shards_open(struct zn_log *log, zmqnet_node *node, bool restores,
                   const struct zn_logstores *others, struct zmqnet_diag *diag);

void zn_shards_receive(struct zn_shards *shards, int peer, uint64_t incarnation,
                       const struct zn_protocol_header *header, struct zn_reader body);
void zn_shards_peer_changed(struct zn_shards *shards, const struct zmqnet_event *event);
void zn_shards_file_changed(struct zn_shards *shards);
void zn_shards_turn(struct zn_shards *shards);

void zn_shards_stop(struct zn_shards *shards);
/* Returns whether the actor has stopped, no shard is left, and all calls, callbacks and jobs have
 * ended. */
bool zn_shards_has_ended(const struct zn_shards *shards);
void zn_shards_release(struct zn_shards *shards);
void zn_shards_free(struct zn_shards *shards);

#endif
