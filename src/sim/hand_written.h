/* SPDX-License-Identifier: MIT */
/* The plans of tests/sim/system. scripts/generate/embed-plans compiles them into the simulator, so
 * that a seed gives the same run in any working directory. */
#ifndef ZN_SIM_HAND_WRITTEN_H
#define ZN_SIM_HAND_WRITTEN_H

#include <stddef.h>

struct sim_hand_written {
    const char *name, *text;
};

extern const struct sim_hand_written sim_hand_written[];
extern const size_t sim_hand_written_n;

#endif
