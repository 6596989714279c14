/* SPDX-License-Identifier: MIT */
/* The program's tasks. A task may be short or long, and some of its runs may fail or hang. */
#ifndef ZN_SIM_WORK_TASKS_H
#define ZN_SIM_WORK_TASKS_H

#include "sim/work/items.h"

/* Returns the number for the ticket of a new task. One in `bad_one_in` tasks has bad runs. */
uint32_t sim_tasks_draw(uint32_t bad_one_in);
/* The core has given an id to that task. Fails the run if any other task has ever had the id. */
void sim_tasks_check_id(const struct sim_host_log *log, uint32_t number, const char *id);

int sim_tasks_run_short(zmqnet_task *task, void *log);
int sim_tasks_run_long(zmqnet_task *task, void *log);

/* Appends a call whose caller does not wait. The model checks the call where it is executed. */
void sim_work_append(const struct sim_host_log *log, enum zmqnet_authority authority,
                     const void *body, size_t bytes);

#endif
