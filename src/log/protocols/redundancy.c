/* SPDX-License-Identifier: MIT */
#include "log/protocols/redundancy.h"

#include "base/simulation.h"
#include "log/protocols/contact.h"
#include "raft/limits.h"

bool zn_redundancy_respond(const struct zn_roster *roster, const struct zn_raft_status *raft,
                           const struct zn_raft_member_status *progress, int from,
                           const struct zn_quorum_request *request,
                           struct zn_quorum_response *response)
{
    bool is_leader = raft->leader_id != 0 && raft->leader_id == raft->member_id;
    if (!is_leader || raft->catch_up_index != raft->commit_index)
        return false;
    int voters_n = 0;
    int heard_n = 0;
    int complete_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (!zn_raft_is_voter(replica->member.role))
            continue;
        voters_n++;
        bool is_heard = slot == roster->self || (progress[slot].is_active && replica->is_up);
        if (slot == from || !is_heard)
            continue;
        heard_n++;
        if (replica->member.role == ZMQNET_ROLE_MEMBER &&
            progress[slot].match_index >= raft->commit_index)
            complete_n++;
    }
    *response = (struct zn_quorum_response){
        .sent_us = request->sent_us,
        .has_majority = heard_n > voters_n / 2,
        .has_copies = complete_n > voters_n / 2,
    };
    return true;
}

bool zn_redundancy_is_fresh(const struct zn_quorum_response *response, uint64_t now_us)
{
    return now_us - response->sent_us <= ZN_RAFT_ELECTION_US;
}

bool zn_redundancy_is_removed(const struct zn_raft_status *raft, uint64_t group_id,
                              const char *replica, const struct zn_removal *theirs)
{
    struct zn_raft_configuration conf;
    if (raft->leader_id == 0 || raft->leader_id != raft->member_id)
        return false;
    if (theirs->group_id != 0 && theirs->group_id != group_id)
        return false;
    bool is_deposed = raft->term < theirs->term && raft->commit_index < theirs->last_index;
    ZN_SOMETIMES(is_deposed, "a deposed leader is asked to confirm a removal");
    if (is_deposed)
        return false;
    /* Until a leader has committed an entry, the configuration of an earlier one may come back. */
    if (raft->catch_up_index > raft->commit_index || raft->configuration_index > raft->commit_index)
        return false;
    zn_raft_configuration_decode(raft->configuration, &conf);
    return zn_contact_find(&conf, replica) < 0;
}
