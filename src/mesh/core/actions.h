/* SPDX-License-Identifier: MIT */
/* Actions, notifications and counters. */
#ifndef ZN_MESH_CORE_ACTIONS_H
#define ZN_MESH_CORE_ACTIONS_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* A fixed-window rate limit: the number of events in the second that began at since_us. */
struct zn_rate_limit {
    uint64_t since_us;
    uint32_t n;
};

/* The time and cause of the last notification about a HELLO. Any remote host can send HELLOs, so
 * this record is kept to limit the rate of such notifications. */
struct zn_last_notification {
    uint64_t at_us;
    enum zmqnet_cause cause;
};

struct zn_counts {
    uint64_t at[ZN_COUNTERS_N];
    /* The value of each counter when it was last logged. The next notification reports the increase
     * since then. */
    uint64_t noted[ZN_COUNTERS_N];
    struct zn_rate_limit notifications[ZN_COUNTERS_N];
};

/* Emits a DELIVER action, which passes a message to this replica's handler. */
struct zn_action *zn_actions_deliver(struct zn_mesh *m, uint64_t token, const char *from,
                                     enum zmqnet_sender sender, struct zmqnet_id id,
                                     uint32_t channel, struct zn_blob *body);
/* Emits a SEND; the caller fills in the rest of the message. */
struct zn_action *zn_actions_send(struct zn_mesh *m, zn_return_address to, enum zn_type type,
                                  enum zn_kind kind);

/* Counts an event against a rate limit. Returns false if `max` events have already been counted in
 * the current second. */
bool zn_rate_limit_allow(const struct zn_mesh *m, struct zn_rate_limit *s, uint32_t max);
/* Counts bad input, with a notification at most once a second. */
void zn_count_bad(struct zn_mesh *m, enum zn_counter c, int peer);
struct zn_notification *zn_actions_notify_peer(struct zn_mesh *m, enum zn_notification_id id,
                                               int peer, enum zmqnet_cause cause);
/* Emits a notification that the call's delivery to `peer` was not acked. Beyond
 * ZN_FAILED_NOTIFICATIONS per second, failures are only counted. */
void zn_actions_notify_failed(struct zn_mesh *m, const struct zn_call *c, int peer);
/* Emits a notification about a HELLO. Anybody can send HELLOs, so the limit is one notification per
 * peer and second, and one per minute for the same cause. */
void zn_actions_notify_hello(struct zn_mesh *m, enum zn_notification_id id, int peer,
                             enum zmqnet_cause cause);

#endif
