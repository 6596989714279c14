/* SPDX-License-Identifier: MIT */
/*
 * The leader of a transactional log: executes the requests that admission control has queued, and
 * appends their effects. It works in rounds (log/apply/round.h), one at a time. The rules are ours.
 *
 *     IDLE --> EXECUTING --> APPENDING --> IDLE
 *
 *   1. The leader turns every request into entries. So a client can never append raw writes.
 *   2. A round begins only when the leader has applied its whole log, including the no-op of its
 *      own term. So a request is executed on the state to which its entries will be applied.
 *   3. Deadlines and revoked keys act only before a request is executed. Afterwards, the request
 *      counts as being in the log: a retry joins it, and a timeout makes its outcome unknown.
 *   4. The client sessions decide before the execution whether a request is new. That decision is
 *      binding: every replica applies the entry, even if its session has expired since. Otherwise
 *      later entries of the round would depend on writes that were skipped.
 *   5. A request sees the writes of the earlier requests of its round. Queries and snapshots see
 *      only what is applied.
 *   6. Every outcome is an entry, also a refusal, and the caller gets it only when that entry is
 *      applied. An earlier answer could reveal writes of the round that never commit, or the state
 *      of a leader that has been deposed.
 *   7. An entry is appended only if the leader is still in the term in which the round began, and
 *      has appended nothing else since. Otherwise the rest of the round is dropped, and the next
 *      leader executes those requests again. Every prefix of a round is valid by itself.
 *   8. Changes of the configuration wait for the end of a round. By rule 7, they would otherwise
 *      undo the work of a slow transaction. For the same reason, the leader does not resign for a
 *      slow disk during a round.
 *   9. The entries of a migration are encoded one at a time, while they are appended. If the log
 *      has no room for them for a long time, as on full disks, the leader steps down. Only a new
 *      term can end a round early, and it lets the previous release serve again.
 */
#ifndef ZN_LOG_GROUP_ROUND_DRIVER_H
#define ZN_LOG_GROUP_ROUND_DRIVER_H

#include "log/apply/applier.h"

struct zn_group;

/* Fills the next round and returns it, if a round is due. Otherwise returns NULL. The state must be
 * fully loaded, and able to apply entries and to answer callers. */
struct zn_round *zn_round_driver_begin(struct zn_group *group);
/* Moves the round from EXECUTING to APPENDING. Call it when the applier has executed the round.
 * Stops the group if the run has run out of memory. */
void zn_round_driver_executed(struct zn_group *group, const struct zn_applier_run *run);
/* In each turn: appends as many entries of the round as the log has room for. */
void zn_round_driver_append(struct zn_group *group);
/* Returns the time at which the throttle admits the next entry, or UINT64_MAX. */
uint64_t zn_round_driver_next_us(const struct zn_group *group);

/* Frees the memory of an idle driver. */
void zn_round_driver_shrink(struct zn_group *group);
/* Frees the round. Call it after the applier has ended. */
void zn_round_driver_close(struct zn_group *group);

#endif
