/* SPDX-License-Identifier: MIT */
/* The leader's intake of commands: runs cluster/admission.h and cluster/throttle.h. */
#ifndef ZN_RSM_ADMISSION_DRIVER_H
#define ZN_RSM_ADMISSION_DRIVER_H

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

/* A command of this replica. Returns false if it is refused. */
bool zn_admission_driver_offer(struct zmqnet_raft *group, struct zn_raft_command *command,
                               struct zn_caller caller, uint64_t deadline_us);
/* A follower's. */
void zn_admission_driver_receive(struct zmqnet_raft *group, int from,
                                 const struct zn_propose *propose);

/* Gets the refusals that are for this replica. It offers nothing. */
typedef void zn_refused_fn(struct zmqnet_raft *group, const struct zn_propose_refused *refusal);

/* Appends what there is room for, and refuses what is late. */
void zn_admission_driver_run(struct zmqnet_raft *group, zn_refused_fn *refused);
/* After a reload. */
void zn_admission_driver_drop_revoked(struct zmqnet_raft *group, zn_refused_fn *refused);
/* In each turn. */
void zn_admission_driver_tick(struct zmqnet_raft *group);
/* When the throttle lets the next command in, or one is overdue; UINT64_MAX: nothing waits. */
uint64_t zn_admission_driver_next_us(const struct zmqnet_raft *group);

/* For a second or longer. */
static inline bool zn_admission_driver_is_on_one_disk(const struct zn_admission_driver *driver)
{
    uint64_t since_us = driver->one_disk_since_us;
    return since_us != 0 && driver->throttle.sampled_us > since_us;
}

#endif
