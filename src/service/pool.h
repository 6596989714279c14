/* SPDX-License-Identifier: MIT */
/* The owner of the driver (driver.h) for a service in C. It runs the tasks in threads, which start
 * on demand and are reused. */
#ifndef ZN_SERVICE_POOL_H
#define ZN_SERVICE_POOL_H

#include "service/driver.h"

struct zn_task_pool;

typedef int zn_task_function(zmqnet_task *task, void *arg);
/* Must call `run`, and return its result. `arg` is the log's. */
typedef int zn_task_caller(zn_task_function *run, zmqnet_task *task, void *arg);

/* Checks the options, and opens the driver. Returns 0, or the code of `diag`. The pool must be
 * closed in either case. */
int zn_task_pool_open(struct zn_task_pool **pool, const struct zmqnet_core_options *options,
                      struct zmqnet_diag *diag);
/* For the simulator. It ignores the options' migrations, and the caller describes the release. */
int zn_task_pool_open_undescribed(struct zn_task_pool **pool,
                                  const struct zmqnet_core_options *options,
                                  struct zmqnet_diag *diag);
struct zn_service_driver *zn_task_pool_driver(struct zn_task_pool *pool);
/* Lets the simulator surround each attempt. Call it before attaching. */
void zn_task_pool_set_caller(struct zn_task_pool *pool, zn_task_caller *caller);
/* Makes the service migrate together with an attached one. Call it before attaching. */
void zn_task_pool_set_sibling(struct zn_task_pool *pool, struct zn_task_pool *sibling);
/* Attaches the driver, and starts its work. Returns as zn_service_driver_attach() does. */
int zn_task_pool_attach(struct zn_task_pool *pool, zmqnet_raft *raft, bool is_paused,
                        struct zmqnet_diag *diag);
/* Drains the tasks, cancels the remaining ones, and waits for their functions. Call it before the
 * log is closed. Blocks. */
void zn_task_pool_stop(struct zn_task_pool *pool);
/* Call it after the log is closed. Does nothing if *pool is NULL. */
void zn_task_pool_close(struct zn_task_pool **pool);

/* Sets the `fail` of struct zn_service_owner. Call it before the node runs. */
void zn_task_pool_on_failure(struct zn_task_pool *pool, void (*on_failure)(const char *, void *),
                             void *arg);

#endif
