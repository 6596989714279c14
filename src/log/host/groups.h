/* SPDX-License-Identifier: MIT */
/* What is done to a whole log: to each of its groups, and to the actor of its shards if it has
 * one. */
#ifndef ZN_LOG_HOST_GROUPS_H
#define ZN_LOG_HOST_GROUPS_H

#include "zmqnet_raft.h"

struct zn_log;

/* In the loop. Transfers the leadership of all groups that the handle stands for. Returns whether
 * any transfer has begun. */
bool zn_groups_transfer_leadership(zmqnet_raft *handle);
/* Whether those transfers are complete. */
bool zn_groups_have_transferred(const zmqnet_raft *handle);

/* In the loop: begins a clean stop of all groups. */
void zn_groups_close(struct zn_log *log);
/* After that, at the end of a turn of the log's actor: if all calls and jobs have ended, the loop
 * lets go of the log. Returns whether it has. */
bool zn_groups_try_detach(struct zn_log *log);

/* When the loop has let go of the log, or has ended: joins its threads, and closes its files. Any
 * thread. Blocks. Idempotent. */
void zn_groups_release(struct zn_log *log);
/* After that: frees the groups and the log. */
void zn_groups_free(struct zn_log *log);

#endif
