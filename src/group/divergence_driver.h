/* SPDX-License-Identifier: MIT */
/* Runs cluster/divergence.h: its messages, its disk write, its events. */
#ifndef ZN_GROUP_DIVERGENCE_DRIVER_H
#define ZN_GROUP_DIVERGENCE_DRIVER_H

#include "cluster/divergence.h"
#include "store/store.h"

struct zmqnet_raft;

struct zn_divergence_driver {
    bool is_saving; /* the store is writing `to_save` */
    struct zn_alarm to_save;
    bool is_unsaved;                   /* `divergence.saved` has yet to reach the disk */
    uint64_t alarm_index;              /* as of the last turn */
    enum zn_divergence_state reported; /* to the operator */
    uint64_t report_us;                /* delays the report while a majority may end the alarm */
    uint64_t accept_token;             /* of a client that waits for the disk; 0: none does */
    uint64_t next_transfer_us;         /* see zn_divergence_driver_withheld() */
};

/* After zn_startup_open(), when the state on disk is known. */
void zn_divergence_driver_init(struct zmqnet_raft *group);
/* In each turn: sends the checksum messages that are due, and saves and reports the alarm. */
void zn_divergence_driver_tick(struct zmqnet_raft *group);
/* For ZN_STORE_ALARM_SAVED. */
void zn_divergence_driver_saved(struct zmqnet_raft *group, const struct zn_store_completion *saved);

/* For `zmqnet diff --accept`: ends an alarm at an entry of first..last, and answers the message
 * when that is durable. Returns the code for the message's handler. */
int zn_divergence_driver_accept(struct zmqnet_raft *group, uint64_t token, uint64_t first,
                                uint64_t last);
/* At the leader: a member needs a snapshot, but rule 6 of cluster/divergence.h forbids sending it.
 * May transfer leadership. */
void zn_divergence_driver_withheld(struct zmqnet_raft *group, uint64_t member_id);

#endif
