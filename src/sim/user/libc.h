/* SPDX-License-Identifier: MIT */
/* Replaces what libc tells a program about its machine. The values differ between any two replicas,
 * so a state that depends on them differs too. */
#ifndef ZN_SIM_USER_LIBC_H
#define ZN_SIM_USER_LIBC_H

#include "sim/world.h"

/* Draws a new pid and time of day for the process that is starting. */
void sim_libc_begin_process(const struct sim_host *host);
void sim_libc_set_environment(const struct sim_host *host);

#endif
