/* SPDX-License-Identifier: MIT */
/*
 * The driver of Raft (raft/raft.h): it feeds in messages and time, and carries out the actions.
 *
 * Messages and calls only change state. Then comes the group's turn: the store's completions,
 * timers, Raft's actions, and the program's callbacks, which may append more. The WAL write
 * follows when the loop has flushed the messages (groups.c).
 */
#ifndef ZN_GROUP_DRIVER_H
#define ZN_GROUP_DRIVER_H

#include "cluster/message.h"

struct zmqnet_raft;

/* `peer` is the sender's index in the node. */
void zn_driver_receive(struct zmqnet_raft *group, int peer, uint64_t incarnation,
                       const struct zn_cluster_header *header, struct zn_reader body);
void zn_driver_report_malformed(struct zmqnet_raft *group, int from,
                                enum zn_cluster_message_type type);
void zn_driver_peer_changed(struct zmqnet_raft *group, const struct zmqnet_event *event);

/* Handles the store's completions, and returns whether there were any. Called in each turn, and
 * while the group is opened or closed, when it gets no turns. */
bool zn_driver_complete(struct zmqnet_raft *group);

void zn_driver_turn(struct zmqnet_raft *group);
/* Frees the memory that a running group needs only while it is busy, but keeps `kept_bytes` of
 * cached entries. Returns the bytes of the entries that it has freed. */
uint64_t zn_driver_shrink(struct zmqnet_raft *group, uint64_t kept_bytes);

/* Stops the group and ends its open calls when the loop ends. No turn follows. */
void zn_driver_end(struct zmqnet_raft *group);

#endif
