/* SPDX-License-Identifier: MIT */
/*
 * Drives the service core (core/core.h) of one log. The scheduler runs in the node's loop, so the
 * core needs no thread. The driver's owner runs the tasks: pool.c for a service in C, and otherwise
 * the package. The owner calls these functions in this order:
 *
 *     open  zmqnet_raft_open()  attach  ...  start_work  ...  begin_stop  await_stop  detach
 *     zmqnet_raft_close()  close
 *
 * Any thread may call the functions between attaching and closing.
 */
#ifndef ZN_SERVICE_DRIVER_H
#define ZN_SERVICE_DRIVER_H

#include "log/actor/runner.h"
#include "service/core/rollout.h"
#include "service/core/scheduler.h"

struct zn_service_driver;

/* Returns 0, or the code of `diag`. After an error, *driver is NULL. */
int zn_service_driver_open(struct zn_service_driver **driver,
                           const struct zmqnet_function *functions, size_t functions_n,
                           struct zmqnet_diag *diag);
/* Before attaching, the owner calls zn_release_describe(). A package also sets `is_of_package` and
 * `next_time` in the release, and the simulator lowers its limits. */
struct zn_release *zn_service_driver_release(struct zn_service_driver *driver);

struct zn_service_owner {
    /* Called in the loop while there are orders to take, and once when the stop is complete. It
     * must not block, and may call the functions below. May be NULL. */
    void (*wake)(void *arg);
    void *arg;
    bool is_paused; /* zn_service_driver_start_work() then does nothing */
    /* Called once in the loop, when the rollout's report becomes fatal. It must not block. May be
     * NULL. */
    void (*fail)(const char *why, void *arg);
    /* If set, each job of the rollout that calls the release's callbacks is handed to this runner.
     * Otherwise the callbacks run in a thread of the driver. */
    struct zn_runner_hook runner;
    /* The driver of any service that has already been attached on the same node, or NULL. The
     * services that are linked in this way migrate together (rule 7 of core/rollout.h). */
    struct zn_service_driver *sibling;
};

/* Makes the core run the log's `execute` and `query`. Call it before the node runs. Returns 0, or
 * ZMQNET_ECONFIG if the log is sharded or not transactional. */
int zn_service_driver_attach(struct zn_service_driver *driver, zmqnet_raft *raft,
                             struct zn_service_owner owner, struct zmqnet_diag *diag);
/* No timer and no task runs at this replica until the program is ready for them. Idempotent. */
void zn_service_driver_start_work(struct zn_service_driver *driver);

/* Describes the rollout of the release, as of the loop's last turn. */
void zn_service_driver_report(struct zn_service_driver *driver, struct zn_rollout_report *report);

/* Takes the next order for the tasks. With `waits`, the function blocks until there is an order.
 * Returns false if there is none, which a waiting call does only after the driver is detached. */
bool zn_service_driver_take_order(struct zn_service_driver *driver, bool waits,
                                  struct zn_order *order);
/* Reports that the function of an attempt has returned. This frees the order's id and body. */
void zn_service_driver_finish(struct zn_service_driver *driver, uint64_t number,
                              const struct zn_attempt_outcome *outcome);

/* Begins the last drain (core/scheduler.h). The replica keeps serving meanwhile. Idempotent. */
void zn_service_driver_begin_stop(struct zn_service_driver *driver);
/* Returns whether the drain is over. With `waits`, blocks until then, for at most 10 s. */
bool zn_service_driver_await_stop(struct zn_service_driver *driver, bool waits);
/* Afterwards the functions above no longer use the node. `wake` may run until the log is closed.
 * The owner must cancel the attempts that are still running. The scheduler appends no more steps,
 * so without a drain those attempts count as lost, as if the process had died. A job of the
 * rollout is cancelled: its writes fail, and its scans end. The function waits until that job's
 * callback has returned, so the caller must not hold anything that the callback needs.
 * Idempotent. */
void zn_service_driver_detach(struct zn_service_driver *driver);
/* Call it after the log is closed, when no thread uses the driver. Sets *driver to NULL. */
void zn_service_driver_close(struct zn_service_driver **driver);

#endif
