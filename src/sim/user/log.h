/* SPDX-License-Identifier: MIT */
/* The callbacks that the simulator passes to the log. Each calls the corresponding callback of the
 * user's program, and checks what that callback has done. */
#ifndef ZN_SIM_USER_LOG_H
#define ZN_SIM_USER_LOG_H

#include "sim/record_hooks.h"

struct zmqnet_raft_options sim_user_log_open(struct sim_host_log *log);
uint32_t sim_user_version_of(uint32_t release);

extern const struct sim_record_observer sim_user_records_observer;

#endif
