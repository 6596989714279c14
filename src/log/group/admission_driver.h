/* SPDX-License-Identifier: MIT */
/* Admission control at the leader: runs log/protocols/admission.h and log/protocols/throttle.h. */
#ifndef ZN_LOG_GROUP_ADMISSION_DRIVER_H
#define ZN_LOG_GROUP_ADMISSION_DRIVER_H

#include "log/calls/calls.h"
#include "log/protocols/message.h"

struct zn_group;
struct zn_raft_status;

/* Queues a command that this replica proposes. Returns false if it is refused. */
bool zn_admission_driver_offer(struct zn_group *group, struct zn_raft_command *command,
                               struct zn_caller caller, uint64_t deadline_us);
/* Queues a command that a follower proposes, or sends the follower a refusal. */
void zn_admission_driver_receive(struct zn_group *group, int from,
                                 const struct zn_propose *propose);

/* Appends as many queued commands as the log has room for, unless the log is transactional. Refuses
 * the overdue ones. */
void zn_admission_driver_run(struct zn_group *group);
/* Returns true if zn_admission_driver_run() would do nothing, because this replica does not lead
 * and no command is left to refuse. */
bool zn_admission_driver_is_idle(const struct zn_group *group, const struct zn_raft_status *raft);
/* These two functions are for round_driver.h. zn_admission_driver_fill_round() offers the first
 * commands of the queue to the idle round, and refuses the commands that are too late. The offered
 * commands stay in the queue until zn_admission_driver_cut_round() ends the offer. From then on,
 * the commands whose execution has begun count as being in the log. zn_admission_driver_cut_round()
 * does nothing unless a round is executing and has not been cut. */
void zn_admission_driver_fill_round(struct zn_group *group);
void zn_admission_driver_cut_round(struct zn_group *group);
/* After a reload of the peers file: refuses the queued commands whose caller's key is revoked. */
void zn_admission_driver_drop_revoked(struct zn_group *group);
/* Housekeeping: samples the followers' progress for the throttle, if a sample is due. */
void zn_admission_driver_tick(struct zn_group *group);
/* Returns the time at which the throttle admits the next command, or at which a command becomes
 * overdue. Returns UINT64_MAX if no command is waiting. */
uint64_t zn_admission_driver_next_us(const struct zn_group *group);

#endif
