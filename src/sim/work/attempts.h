/* SPDX-License-Identifier: MIT */
/*
 * The model of a replica's scheduler. rules.h checks what the core makes of each step, and this
 * model checks that the steps tell the truth, and are sent in time. It follows each attempt from
 * its grant until its outcome is stored, and needs only what happens in its own process.
 */
#ifndef ZN_SIM_WORK_ATTEMPTS_H
#define ZN_SIM_WORK_ATTEMPTS_H

#include "service/core/scheduler.h"
#include "sim/work/items.h"

/* Forgets the attempts of the replica's previous scheduler. */
void sim_attempts_reset(const struct sim_host_log *log);

/* ---- for whitebox/, around the scheduler's functions of the same names ---- */

/* Before and after a turn. */
void sim_attempts_begin_turn(const struct zn_scheduler *s);
void sim_attempts_end_turn(const struct zn_scheduler *s);
/* Afterwards. `step` is NULL if there was none. */
void sim_attempts_take_step(const struct zn_scheduler *s, const struct zn_writer *step,
                            const struct zn_attempt *timer);
void sim_attempts_take_order(const struct zn_scheduler *s, uint64_t now_us,
                             const struct zn_order *order);
/* Beforehand. */
void sim_attempts_step_ended(const struct zn_scheduler *s, const struct zn_attempt *timer,
                             const zmqnet_result *result);
void sim_attempts_finish(const struct zn_scheduler *s, uint64_t number);

/* ---- for the function of a task ---- */

/* Checks the function's arguments, and returns the number of its attempt. */
uint64_t sim_attempts_enter(const struct sim_host_log *log, enum sim_function function,
                            const zmqnet_task *task);
/* The function is about to return this code. */
void sim_attempts_leave(const struct sim_host_log *log, uint64_t number, zmqnet_task *task,
                        int code);

#endif
