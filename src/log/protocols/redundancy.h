/* SPDX-License-Identifier: MIT */
/*
 * Redundancy: can the log continue without one replica's files? A replica asks this with a Quorum
 * message before it abandons a file that it cannot read, or deletes quarantined files. The rules
 * are ours.
 *
 *   1. Only a leader responds, and only once it knows what is committed (Raft dissertation, 6.4).
 *   2. The leader counts neither the asking replica, nor a voter that it does not hear from.
 *   3. A response is valid for one election timeout after the request.
 */
#ifndef ZN_LOG_PROTOCOLS_REDUNDANCY_H
#define ZN_LOG_PROTOCOLS_REDUNDANCY_H

#include "log/protocols/message.h"
#include "log/protocols/roster.h"
#include "raft/raft.h"

/* Fills in the response to a Quorum request. `progress` is indexed by slot, and comes from this
 * replica's Raft. Returns false if no response is to be sent. */
bool zn_redundancy_respond(const struct zn_roster *roster, const struct zn_raft_status *raft,
                           const struct zn_raft_member_status *progress, int from,
                           const struct zn_quorum_request *request,
                           struct zn_quorum_response *response);

bool zn_redundancy_is_fresh(const struct zn_quorum_response *response, uint64_t now_us);

/* Returns whether `replica` may delete its copy of a shard, which `theirs` describes. It may if we
 * lead, its removal is committed, and our log is not behind its log. The last condition guards
 * against a deposed leader, which might not know that the replica was added again. */
bool zn_redundancy_is_removed(const struct zn_raft_status *raft, uint64_t group_id,
                              const char *replica, const struct zn_removal *theirs);

#endif
