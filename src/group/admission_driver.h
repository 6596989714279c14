/* SPDX-License-Identifier: MIT */
/* Admission control at the leader: runs cluster/admission.h and cluster/throttle.h. */
#ifndef ZN_GROUP_ADMISSION_DRIVER_H
#define ZN_GROUP_ADMISSION_DRIVER_H

#include "cluster/admission.h"
#include "cluster/message.h"
#include "cluster/throttle.h"

struct zmqnet_raft;

struct zn_admission_driver {
    struct zn_admission_queue queue;
    struct zn_throttle throttle;
    uint64_t scan_us;           /* no command that waits has an earlier deadline */
    uint64_t one_disk_since_us; /* acknowledged entries are on this disk alone; 0: they are not */
};

/* Queues a command that this replica proposes. Returns false if it is refused. */
bool zn_admission_driver_offer(struct zmqnet_raft *group, struct zn_raft_command *command,
                               struct zn_caller caller, uint64_t deadline_us);
/* Queues a command that a follower proposes, or sends the follower a refusal. */
void zn_admission_driver_receive(struct zmqnet_raft *group, int from,
                                 const struct zn_propose *propose);

/* Called when a command of this replica is refused. It must not offer a command. */
typedef void zn_refused_fn(struct zmqnet_raft *group, const struct zn_propose_refused *refusal);

/* Appends as many queued commands as the log has room for, and refuses the overdue ones. */
void zn_admission_driver_run(struct zmqnet_raft *group, zn_refused_fn *refused);
/* After a reload of the peers file: refuses the queued commands whose caller's key is revoked. */
void zn_admission_driver_drop_revoked(struct zmqnet_raft *group, zn_refused_fn *refused);
/* In each turn: samples the followers' progress for the throttle, if a sample is due. */
void zn_admission_driver_tick(struct zmqnet_raft *group);
/* When the throttle lets the next command in, or one is overdue; UINT64_MAX: nothing waits. */
uint64_t zn_admission_driver_next_us(const struct zmqnet_raft *group);

/* Whether acknowledged entries have been on this disk alone for a second or longer. */
static inline bool zn_admission_driver_is_on_one_disk(const struct zn_admission_driver *driver)
{
    uint64_t since_us = driver->one_disk_since_us;
    return since_us != 0 && driver->throttle.sampled_us > since_us;
}

#endif
