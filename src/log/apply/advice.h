/* SPDX-License-Identifier: MIT */
/*
 * The advice in error messages that depends on who keeps the state. The advice differs because the
 * program of a transactional log has no `apply`, `save` or `load`, and only a hand-written state
 * machine in C forks.
 *
 * Each function returns whole sentences, without the last full stop.
 */
#ifndef ZN_LOG_APPLY_ADVICE_H
#define ZN_LOG_APPLY_ADVICE_H

#include "zmqnet_raft.h"

const char *zn_advice_slow_snapshot(const struct zmqnet_raft_options *options);
const char *zn_advice_failed_load(const struct zmqnet_raft_options *options);
const char *zn_advice_divergence(const struct zmqnet_raft_options *options);

/* Returns the advice for a replay whose results differ from the recorded results. `can_replay` says
 * that a restart would apply the same entries again. */
const char *zn_advice_replay(const struct zmqnet_raft_options *options, bool can_replay);

#endif
