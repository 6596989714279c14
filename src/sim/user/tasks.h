/* SPDX-License-Identifier: MIT */
/* Gives the user's service the service core, as zmqnet_service_open() does. The functions do
 * nothing unless the test sets `core`. */
#ifndef ZN_SIM_USER_TASKS_H
#define ZN_SIM_USER_TASKS_H

#include "sim/user/replica.h"

/* Call it after the log is opened, and before the node starts. */
void sim_user_tasks_open(struct sim_replica *replica);
/* Call it before the log is closed. Blocks until the tasks have returned. */
void sim_user_tasks_stop(struct sim_replica *replica);
/* Call it after the log is closed. */
void sim_user_tasks_close(struct sim_replica *replica);

#endif
