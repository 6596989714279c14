/* SPDX-License-Identifier: MIT */
/* Runs log/protocols/divergence.h: sends its messages, saves its alarm, and reports its events. */
#ifndef ZN_LOG_GROUP_DIVERGENCE_DRIVER_H
#define ZN_LOG_GROUP_DIVERGENCE_DRIVER_H

#include "disk/driver/logstore.h"

struct zn_group;

/* Initializes the driver. Call it after zn_startup_open(), when the state on disk is known. */
void zn_divergence_driver_init(struct zn_group *group);
/* Housekeeping: sends the checksum messages that are due, and saves and reports the alarm. */
void zn_divergence_driver_tick(struct zn_group *group);
/* Learns which entries the leader has overruled. Call it after each message and snapshot. */
void zn_divergence_driver_follow_raft(struct zn_group *group);
/* Handles the log store's completion ZN_LOGSTORE_ALARM_SAVED. */
void zn_divergence_driver_saved(struct zn_group *group, const struct zn_logstore_completion *saved);

/* Serves `zmqnet diff --accept`: ends an alarm about an entry in first..last, and responds when the
 * end of the alarm is durable. Returns the value that the message handler must return. */
int zn_divergence_driver_accept(struct zn_group *group, uint64_t token, uint64_t first,
                                uint64_t last);
/* The leader calls this when a member needs a snapshot, but the leader must not send its state
 * because that state is in doubt (rule 6 of log/protocols/divergence.h). It may transfer
 * leadership. */
void zn_divergence_driver_withheld(struct zn_group *group, uint64_t member_id);

#endif
