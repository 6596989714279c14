/* SPDX-License-Identifier: MIT */
/*
 * The limits on calls in flight. The limits in bytes hold for all groups of a node together. But
 * each group is guaranteed a small share, so that a stuck group cannot lock the others out.
 */
#ifndef ZN_LOG_CALLS_QUOTAS_H
#define ZN_LOG_CALLS_QUOTAS_H

#include "log/calls/calls.h"

/* Returns `size` scaled for this node's memory (base/scale.h). Any thread may call it. */
uint32_t zn_calls_scaled_bytes(const struct zn_calls *calls, struct zn_scaled_size size);

/* In the loop: returns whether the quota of this bucket admits another call. */
bool zn_calls_has_quota(const struct zn_calls *calls, uint32_t bucket);
/* In the loop: add a call's bytes to its caller's quota, and take them off again. */
void zn_calls_charge(struct zn_calls *calls, struct zn_charge charge);
void zn_calls_discharge(struct zn_calls *calls, struct zn_charge charge);

/* Any thread. Counts a call in flight, until zn_calls_release(). Returns 0, ZMQNET_ECLOSED,
 * ZMQNET_EFULL. */
int zn_calls_admit(struct zn_calls *calls, uint32_t body_bytes, struct zn_charge charge);
void zn_calls_release(struct zn_calls *calls, uint32_t body_bytes);

#endif
