/* SPDX-License-Identifier: MIT */
/*
 * The parts of messages that depend on who keeps the state. The program of a transactional log has
 * no `apply`, `save` or `load`, and only a hand-written state machine in C forks.
 *
 * Each function returns whole sentences, without the last full stop.
 */
#ifndef ZN_LOG_APPLY_ADVICE_H
#define ZN_LOG_APPLY_ADVICE_H

#include <stdbool.h>

#include "zmqnet_raft.h"

const char *zn_advice_slow_snapshot(const struct zmqnet_raft_options *options);
const char *zn_advice_failed_load(const struct zmqnet_raft_options *options);
const char *zn_advice_divergence(const struct zmqnet_raft_options *options);

/* For a replay whose results differ. `can_replay` says that a restart would apply the same entries
 * again. */
const char *zn_advice_replay(const struct zmqnet_raft_options *options, bool can_replay);

#endif
