/* SPDX-License-Identifier: MIT */
/*
 * Sends messages to other replicas. They are encoded directly into the connection's buffer. Any
 * message may be lost.
 *
 * Backpressure: Raft sends a peer no entries or chunks while its link is not IDLE.
 */
#ifndef ZN_LOG_GROUP_OUTBOX_H
#define ZN_LOG_GROUP_OUTBOX_H

#include "log/protocols/message.h"
#include "raft/message.h"

struct zn_group;

/* Sends a message. Returns false if the message has certainly not been sent. */
bool zn_outbox_send(struct zn_group *group, int to, const struct zn_protocol_message *m);
/* Sends a Raft message. `chunk` is the data of an InstallSnapshot. */
void zn_outbox_send_raft(struct zn_group *group, const struct zn_raft_message *m,
                         const void *chunk);

/* These pause and resume the entries and chunks for a peer. They are paused while the log store
 * reads the next ones from the disk. */
void zn_outbox_pause_for_disk(struct zn_group *group, int to);
void zn_outbox_resume(struct zn_group *group, int to);

bool zn_outbox_has_backlog(const struct zn_group *group, int slot);
/* Returns whether messages to this peer have been queued since the last call. */
bool zn_outbox_take_had_backlog(struct zn_group *group, int slot);

#endif
