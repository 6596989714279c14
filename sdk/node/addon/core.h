/* SPDX-License-Identifier: MIT */
/* The values that a replica and a sandbox both exchange with the service core. */
#ifndef ZN_ADDON_CORE_H
#define ZN_ADDON_CORE_H

#include "mailbox.h"
#include "service/core/rollout.h"
#include "service/core/scheduler.h"

/* Converts the `functions` of a Definition. The caller frees the result, which includes the names.
 * Throws and returns NULL if memory is short. */
struct zmqnet_function *core_to_functions(napi_env env, napi_value array, size_t *n);

napi_value core_request(napi_env env, const struct zmqnet_request *request);
napi_value core_order(napi_env env, const struct zn_order *order);
/* The outcome's text is stored in `error`. */
struct zn_attempt_outcome core_to_outcome(napi_env env, napi_value outcome, char error[PATH_MAX]);

/* A callback of the rollout (service/core/release.h), for the handler `rollout`. */
struct core_job {
    const char *name;
    zmqnet_txn *txn;
    uint32_t number; /* of the migration, or the id of the index */
    struct zn_slice declaration, cursor;
};
napi_value core_job(napi_env env, const struct core_job *job);

/* How a release reaches that handler. The owner zeroes it, and sets the first two members. */
struct core_rollout {
    bool (*ask)(const struct core_job *job, struct answer *answer, void *arg);
    void *arg;
    /* The core may still use these replies. A step and a job may run in two threads. */
    struct answer of_step, of_job;
};

/* `options` are those of a Release. Returns the result of zn_release_describe(). */
int core_describe(napi_env env, napi_value options, struct zn_release *release,
                  struct core_rollout *rollout, struct zmqnet_diag *diag);
void core_rollout_close(struct core_rollout *rollout);
napi_value core_report(napi_env env, const struct zn_rollout_report *report);

/* The handler `nextTime` gets this question, and replies with the time in 8 bytes. */
struct core_schedule {
    uint32_t function;
    uint64_t after_us;
};
napi_value core_schedule(napi_env env, const void *schedule);
/* Frees the reply. Returns 0 if the handler has failed. */
uint64_t core_take_time(struct answer *answer);

#endif
