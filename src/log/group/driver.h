/* SPDX-License-Identifier: MIT */
/*
 * The driver of Raft (raft/raft.h): it feeds in messages and time, and carries out the actions.
 *
 * Messages and calls only change the state in memory. The group's turn follows, and handles the log
 * store's completions, the timers, Raft's actions, and the program's callbacks, which may append
 * more entries. The WAL is written after the loop has flushed the outgoing messages
 * (log/host/logs.c). Most turns skip the housekeeping (housekeeping.h).
 */
#ifndef ZN_LOG_GROUP_DRIVER_H
#define ZN_LOG_GROUP_DRIVER_H

#include "log/group/group.h"

/* Handles a message from another replica. `peer` is the sender's index in the node. */
void zn_driver_receive(struct zn_group *group, int peer, uint64_t incarnation,
                       const struct zn_protocol_header *header, struct zn_reader body);

/* Handles the log store's completions, and returns whether there were any. It is called in each
 * turn. It is also called while the group is being opened or closed, because the group gets no
 * turns then. */
bool zn_driver_complete(struct zn_group *group);

enum zn_turn_kind zn_driver_turn(struct zn_group *group);
/* Frees the memory that a running group needs only while it is busy, but keeps `kept_bytes` of
 * cached entries. Returns the bytes of the entries that it has freed. */
uint64_t zn_driver_shrink(struct zn_group *group, uint64_t kept_bytes);

#endif
