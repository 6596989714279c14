/* SPDX-License-Identifier: MIT */
/* What the program that runs at this replica has declared: its functions, and their policies. */
#ifndef ZN_SERVICE_CORE_RELEASE_H
#define ZN_SERVICE_CORE_RELEASE_H

#include <stdatomic.h>

#include "service/core/item.h"
#include "zmqnet_service.h"

/* Only one thread counts the runs of a function. Any thread may read the counters. */
struct zn_function_counters {
    atomic_ullong calls, refusals, failures, duration_us;
};

struct zn_function {
    enum zmqnet_function_kind kind;
    char name[ZN_FUNCTION_NAME_MAX + 1];
    bool is_internal;
    uint32_t attempts;

    /* For a periodic command. Without an interval, the release's `next_time` has the schedule. */
    bool is_periodic;
    uint64_t interval_us;

    /* For a task. */
    uint64_t timeout_us;
    uint32_t concurrency;
    uint64_t spacing_us; /* between the starts of two attempts; 0: there is no rate limit */

    struct zn_function_counters counters;
};

/* The interval of a periodic command whose times the package computes, as for a cron expression. */
#define ZN_INTERVAL_OF_PACKAGE UINT64_MAX

struct zn_release {
    struct zn_function *functions; /* in the order of their declaration, which gives their number */
    uint32_t functions_n;
    struct zn_function **by_name;

    /* The service is written in Python or Node.js. Its keys have no prefix (store.h), the body of a
     * periodic command is a call in JSON, and the program logs its own failures. */
    bool is_of_package;
    /* For ZN_INTERVAL_OF_PACKAGE. Returns the first time of the function's schedule after
     * `after_us`, or 0 on failure. It is called like the program's `execute`. */
    uint64_t (*next_time)(uint32_t function, uint64_t after_us, void *arg);
    void *arg;

    struct zn_core_limits limits;
};

/* Checks and copies the functions, and sets the default limits. Returns 0, ZMQNET_EINVAL or
 * ZMQNET_ENOMEM. The release may be closed in any case. */
int zn_release_open(struct zn_release *release, const struct zmqnet_function *functions, size_t n,
                    struct zmqnet_diag *diag);
void zn_release_close(struct zn_release *release);

/* Returns NULL if the release has no function of this name. */
struct zn_function *zn_release_find(const struct zn_release *release, struct zn_slice name);
/* Returns NULL unless the release can run work of this kind for the function. */
struct zn_function *zn_release_find_runnable(const struct zn_release *release,
                                             enum zn_work_kind kind, struct zn_slice name);

static inline uint32_t zn_release_number(const struct zn_release *release,
                                         const struct zn_function *function)
{
    return (uint32_t)(function - release->functions);
}

/* Returns whether the result of a callback means that it has failed, as opposed to refused. */
static inline bool zn_code_is_failure(int code) { return code < 0 || code >= ZMQNET_CODE_FAILED; }

/* Counts a run that has ended with this code. A run that waits for a release is not counted. */
void zn_function_count(struct zn_function *function, int code, uint64_t duration_us);

#endif
