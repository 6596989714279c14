/* SPDX-License-Identifier: MIT */
/*
 * Turns the findings of log/protocols/bootstrap.h and log/protocols/identity.h into events for the
 * operator. Plain and sharded logs report the same events.
 */
#ifndef ZN_LOG_ACTOR_BOOTSTRAP_EVENTS_H
#define ZN_LOG_ACTOR_BOOTSTRAP_EVENTS_H

#include "log/actor/actor.h"
#include "log/protocols/identity.h"

/* Reports why the replica has no log yet, unless that reason has already been reported. */
void zn_bootstrap_report_blocked(struct zn_actor *actor, struct zn_bootstrap *bootstrap);
/* Stops the actor, because the log of this peer conflicts with the restore. */
void zn_bootstrap_report_stopped_restore(struct zn_actor *actor, int slot);

/* Reports why this copy of the log is held back, unless that reason has already been reported.
 * `hold` is the result of zn_identity_update_hold(). */
void zn_bootstrap_report_hold(struct zn_actor *actor, struct zn_bootstrap *bootstrap,
                              struct zn_blocked hold);
/* Names each peer that has another log, once. */
void zn_bootstrap_report_foreign(struct zn_actor *actor, struct zn_bootstrap *bootstrap);
/* Reports that a conflict with an unrelated log has started or ended. */
void zn_bootstrap_report_conflict(struct zn_actor *actor, const struct zn_bootstrap *bootstrap);
/* Stops the actor, because its copy has yielded. */
void zn_bootstrap_report_yield(struct zn_actor *actor, const struct zn_bootstrap *bootstrap);

#endif
