/* SPDX-License-Identifier: MIT */
/*
 * Quiescence: an idle group gets no turns and sends no messages. One Heartbeat for each peer covers
 * all groups of a log that its sender leads and has quiesced. The rules are ours; raft/quiesce.c
 * says why only liveness depends on them.
 *
 *   1. A leader quiesces when it has been idle for ZN_QUIESCE_US, and every member that is up has
 *      all entries. It sends Quiesce to the members, and each idle member quiesces too.
 *   2. A Heartbeat names the groups that it covers. A follower resumes any group that is not named,
 *      so a leader that has stepped down or stopped does not delay an election.
 *   3. The response names the groups that are not quiesced at the follower, and the leader resumes
 *      those groups. So a lost Quiesce message causes no election.
 *   4. Either side resumes all groups after ZN_RESUME_US of silence. Raft's timers then count from
 *      when the peer was last heard, so CheckQuorum and elections take no longer than usual.
 *   5. A call, a message, a new peers file, or a change of a member's connection resumes a group.
 *      So does a change of a member's wall clock.
 *
 * This module implements rules 1 and 5. The owner of struct zn_heartbeats implements rules 2 to 4.
 */
#ifndef ZN_LOG_GROUP_QUIESCENCE_H
#define ZN_LOG_GROUP_QUIESCENCE_H

#include "log/protocols/message.h"
#include "raft/message.h"

struct zn_group;

/* Returns whether the message only answers a heartbeat from before quiescing, and so may be
 * dropped. */
bool zn_quiescence_is_echo(const struct zn_group *group, const struct zn_raft_message *m);
void zn_quiescence_receive(struct zn_group *group, int from, const struct zn_quiesce *quiesce);

/* Returns true if the group has no work at this replica that needs a turn. */
bool zn_quiescence_is_idle(const struct zn_group *group);
/* At the end of a turn: quiesces the group if rule 1 allows. Returns whether it has. */
bool zn_quiescence_try(struct zn_group *group);

#endif
