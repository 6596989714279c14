/* SPDX-License-Identifier: MIT */
/*
 * Quiescence: an idle group gets no turns and sends no messages. One Heartbeat for each peer covers
 * all groups of a log that its sender leads and has quiesced. The rules are ours; raft/quiesce.c
 * says why only liveness depends on them.
 *
 *   1. A leader quiesces when it has been idle for ZN_QUIESCE_US, and every member that is up has
 *      all entries. It sends them Quiesce, and each that is idle as well follows.
 *   2. A Heartbeat names the groups that it covers. A follower resumes any other one, so a leader
 *      that has stepped down or stopped holds up no election.
 *   3. The response names those that the follower does not have quiesced, and the leader resumes
 *      them. So a lost Quiesce costs no election.
 *   4. Either side resumes all after ZN_RESUME_US of silence, and Raft's timers then run from when
 *      the peer was last heard. So CheckQuorum and elections take as long as ever.
 *   5. A call, a message, a new peers file, or a change of a member's connection resumes a group.
 *      So does a change of a member's wall clock.
 *
 * This module has rules 1 and 5. The owner of struct zn_heartbeats has the others.
 */
#ifndef ZN_LOG_GROUP_QUIESCENCE_H
#define ZN_LOG_GROUP_QUIESCENCE_H

#include "log/protocols/message.h"
#include "raft/message.h"

struct zn_group;

/* Whether the message only answers a heartbeat from before quiescing, and so may be dropped. */
bool zn_quiescence_is_echo(const struct zn_group *group, const struct zn_raft_message *m);
void zn_quiescence_receive(struct zn_group *group, int from, const struct zn_quiesce *quiesce);

/* Whether nothing at this replica calls for a turn. */
bool zn_quiescence_is_idle(const struct zn_group *group);
/* At the end of a turn: quiesces the group if rule 1 allows. Returns whether it has. */
bool zn_quiescence_try(struct zn_group *group);

#endif
