/* SPDX-License-Identifier: MIT */
/* Runs log/protocols/divergence.h: its messages, its disk write, its events. */
#ifndef ZN_LOG_GROUP_DIVERGENCE_DRIVER_H
#define ZN_LOG_GROUP_DIVERGENCE_DRIVER_H

#include "disk/driver/logstore.h"

struct zn_group;

/* After zn_startup_open(), when the state on disk is known. */
void zn_divergence_driver_init(struct zn_group *group);
/* Housekeeping: sends the checksum messages that are due, and saves and reports the alarm. */
void zn_divergence_driver_tick(struct zn_group *group);
/* For ZN_LOGSTORE_ALARM_SAVED. */
void zn_divergence_driver_saved(struct zn_group *group, const struct zn_logstore_completion *saved);

/* For `zmqnet diff --accept`: ends an alarm at an entry of first..last, and answers the message
 * when that is durable. Returns the code for the message's handler. */
int zn_divergence_driver_accept(struct zn_group *group, uint64_t token, uint64_t first,
                                uint64_t last);
/* At the leader: a member needs a snapshot, but rule 6 of log/protocols/divergence.h forbids sending it.
 * May transfer leadership. */
void zn_divergence_driver_withheld(struct zn_group *group, uint64_t member_id);

#endif
