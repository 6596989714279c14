/* SPDX-License-Identifier: MIT */
/*
 * Redundancy: can the log do without one replica's files? A replica asks with Quorum before it
 * gives up a file that it cannot read, or deletes what it has quarantined. The rules are ours.
 *
 *   1. Only a leader responds, and only once it knows what is committed (Raft dissertation, 6.4).
 *   2. It counts neither the asker, nor a voter that it does not hear.
 *   3. A response holds for an election timeout from the request.
 */
#ifndef ZN_LOG_PROTOCOLS_REDUNDANCY_H
#define ZN_LOG_PROTOCOLS_REDUNDANCY_H

#include "log/protocols/message.h"
#include "log/protocols/roster.h"
#include "raft/raft.h"

/* progress: by slot, as this replica's Raft knows it. Returns false if there is no response. */
bool zn_redundancy_respond(const struct zn_roster *roster, const struct zn_raft_status *raft,
                           const struct zn_raft_member_status *progress, int from,
                           const struct zn_quorum_request *request,
                           struct zn_quorum_response *response);

bool zn_redundancy_is_fresh(const struct zn_quorum_response *response, uint64_t now_us);

/* Whether `replica`, whose copy of a shard `theirs` describes, may delete that copy: we lead, its
 * removal is committed, and we are not behind it. The last condition guards against a deposed
 * leader, which might not know that the replica was added again. */
bool zn_redundancy_is_removed(const struct zn_raft_status *raft, uint64_t group_id,
                              const char *replica, const struct zn_removal *theirs);

#endif
