/* SPDX-License-Identifier: MIT */
/* Operations on a whole log. They act on each of its groups, and on the actor of a sharded log. */
#ifndef ZN_LOG_HOST_GROUPS_H
#define ZN_LOG_HOST_GROUPS_H

#include "zmqnet_raft.h"

struct zn_log;

/* In the loop. Transfers the leadership of all groups that the handle stands for. Returns whether
 * any transfer has begun. */
bool zn_groups_transfer_leadership(zmqnet_raft *handle);
/* Returns whether the transfers that zn_groups_transfer_leadership() began are complete. */
bool zn_groups_have_transferred(const zmqnet_raft *handle);

/* In the loop: begins a clean stop of all groups. */
void zn_groups_close(struct zn_log *log);
/* Detaches the log from the loop if all its calls and jobs have ended, and returns whether it did.
 * Call it after zn_groups_close(), at the end of a turn of the log's actor. */
bool zn_groups_try_detach(struct zn_log *log);

/* Joins the log's threads, and closes its files. Call it when the loop has detached the log, or has
 * ended. Any thread may call it. It blocks, and is idempotent. */
void zn_groups_release(struct zn_log *log);
/* Frees the groups and the log. Call it after zn_groups_release(). */
void zn_groups_free(struct zn_log *log);

#endif
