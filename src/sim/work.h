/* SPDX-License-Identifier: MIT */
/*
 * Timers, tasks, a periodic command and idempotency keys, for plans with `core`. The program then
 * uses the service core, and some of its transactions also add or cancel work. Three models, which
 * are built from the documented rules, check each execution by the core and each step of a
 * scheduler. They are in work/, where each file calls only files further down:
 *
 *   work/commands.c  the commands that set timers and add tasks
 *   work/callers.c   the calls of clients and of an operator, and the check of liveness
 *   work/tasks.c     the functions of the tasks
 *   work/attempts.c  the model of a scheduler
 *   work/keys.c      calls with idempotency keys, and the model of those keys
 *   work/requests.c  an operator's requests, and what they must change
 *   work/rules.c     the model of timers and tasks
 *   work/stops.c     a stop loses no attempt
 *   work/items.c     the data that all of these share
 */
#ifndef ZN_SIM_WORK_H
#define ZN_SIM_WORK_H

#include "service/core/core.h"
#include "sim/world.h"

#define SIM_WORK_BYTES_MAX (32u << 10) /* of all records of this file and of the core */

/* ---- in a replica's process ---- */

/* Resets what is known of the replica, and returns the options that declare the program's
 * functions. They stay valid until the next call for the same replica. */
struct zmqnet_core_options sim_work_begin(struct sim_host_log *log);
/* Lowers the core's limits, so that a short run reaches them. Call it before the pool is
 * attached. */
void sim_work_shrink_limits(struct zn_task_pool *pool);

/* A thread: makes calls with idempotency keys, and an operator's requests, until the process is
 * told to terminate. */
void *sim_work_main(void *host);

/* Sometimes sets or cancels timers, or enqueues tasks, in the log's present execution. */
void sim_work_add_some(const struct sim_host_log *log);
/* Executes a timer or a call of work/, and sets *code. Returns false for any other request. */
bool sim_work_execute(struct sim_host_log *log, const struct zmqnet_request *request,
                      zmqnet_txn *txn, const void **reply, size_t *reply_bytes, int *code);
/* Compares the core's items with the program's records. Call this after each change of a store. */
void sim_work_check_records(const struct sim_host_log *log, zmqnet_txn *txn);

/* ---- for whitebox/ ---- */

/* These two surround each execution by the core, including those that the program does not see. */
void sim_work_before_execution(const struct zn_core *core, const struct zmqnet_request *request,
                               zmqnet_txn *txn);
void sim_work_after_execution(const struct sim_host_log *log, int code, struct zn_slice reply);
/* The core has refused a request for now, perhaps without calling the program. Memory can still
 * run out for the entry of that refusal, which aborts the request. */
void sim_work_postponed(const struct sim_host_log *log, const struct zmqnet_request *request);

/* ---- anywhere ---- */

/* The host's process is asked to stop. Unless a fault interferes, it must lose no attempt. */
void sim_work_note_stop(const struct sim_host *host);

/* Say that the logs are about to be restored as copies, which must run no work; and later, that the
 * operator may resume them. */
void sim_work_expect_copies(void);
void sim_work_let_resume(void);

/* Asks for `zmqnet reset-clock` in each log. */
void sim_work_reset_clocks(void);
/* Asks for `zmqnet resume` in each log. */
void sim_work_resume(void);

/* At the console, after the last fault: stops all calls, and waits until each timer has fired, each
 * task is done, and the periodic command has run again. Then resumes the calls. */
void sim_work_await_all(void);

#endif
