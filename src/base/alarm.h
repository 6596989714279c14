/* SPDX-License-Identifier: MIT */
/* A replica's verdict on its state: cluster/divergence.h makes it, and the manifest keeps it. */
#ifndef ZN_BASE_ALARM_H
#define ZN_BASE_ALARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

/* All zero: there is none. */
struct zn_alarm {
    uint64_t index;   /* the first entry that is known to have diverged */
    bool is_diverged; /* a majority contradicts this replica */
    /* Otherwise these members do, and nobody knows who is right. */
    uint32_t opponents_n;
    uint64_t opponents[ZN_RAFT_MEMBERS_MAX];
};

#endif
