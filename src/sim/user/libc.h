/* SPDX-License-Identifier: MIT */
/* What libc tells a program about its machine. It differs between any two replicas, so a state
 * that depends on it does, too. */
#ifndef ZN_SIM_USER_LIBC_H
#define ZN_SIM_USER_LIBC_H

#include "sim/world.h"

/* Draws another pid and time of day. */
void sim_libc_begin_process(const struct sim_host *host);
void sim_libc_set_environment(const struct sim_host *host);

#endif
