/* SPDX-License-Identifier: MIT */
#include "service/core/release.h"

#include <stdlib.h>

#include "base/errors.h"
#include "base/parse.h"

#define INTERVAL_MIN_MS 10
#define INTERVAL_MAX_MS (3660ull * 24 * 3600 * 1000)
#define TIMEOUT_MAX_MS (24 * 3600 * 1000)
#define RATE_MIN (1.0 / (24 * 3600))
#define RATE_MAX 1e6

/* A name is a field of a record's header, and a label of a metric. */
static bool is_name(const char *name)
{
    size_t n = name ? strlen(name) : 0;
    for (size_t i = 0; i < n; i++)
        if ((unsigned char)name[i] <= ' ' || name[i] == '"' || name[i] == '\\')
            return false;
    return 0 < n && n <= ZN_FUNCTION_NAME_MAX && zn_utf8_valid(name, n);
}

/* Returns what is wrong with the function, or NULL. */
static const char *check(const struct zmqnet_function *given)
{
    bool is_task = given->kind == ZMQNET_FUNCTION_TASK;
    if (!is_name(given->name))
        return "its name must have 1 to 255 bytes of UTF-8, without spaces, quotes or backslashes";
    if ((unsigned)given->kind > ZMQNET_FUNCTION_TASK)
        return "its kind is unknown";
    if (given->kind != ZMQNET_FUNCTION_COMMAND && (given->interval_ms != 0 || given->is_internal))
        return "only a command can be periodic or internal";
    if (!is_task && (given->run || given->timeout_ms || given->concurrency || given->rate != 0))
        return "only a task has `run`, a timeout, a concurrency or a rate";
    if (given->interval_ms != 0 && given->interval_ms != ZN_INTERVAL_OF_PACKAGE &&
        (given->interval_ms < INTERVAL_MIN_MS || given->interval_ms > INTERVAL_MAX_MS))
        return "its interval must be from 10 ms to 10 years";
    if (given->timeout_ms > TIMEOUT_MAX_MS)
        return "its timeout must be at most one day";
    if (given->concurrency > ZN_TASK_CONCURRENCY_MAX || given->attempts > ZN_WORK_ATTEMPTS_MAX)
        return "its concurrency and its attempts must be at most 1000";
    if (given->rate != 0 && !(RATE_MIN <= given->rate && given->rate <= RATE_MAX))
        return "its rate must be from one attempt a day to a million attempts a second";
    return NULL;
}

static void copy(struct zn_function *function, const struct zmqnet_function *given)
{
    function->kind = given->kind;
    stpcpy(function->name, given->name);
    function->is_internal = given->is_internal;
    function->attempts = given->attempts > 0 ? given->attempts : ZN_WORK_ATTEMPTS;
    function->is_periodic = given->interval_ms != 0;
    if (given->interval_ms != ZN_INTERVAL_OF_PACKAGE)
        function->interval_us = given->interval_ms * ZN_MS;
    function->timeout_us = given->timeout_ms > 0 ? given->timeout_ms * ZN_MS : ZN_TASK_TIMEOUT_US;
    function->concurrency = given->concurrency > 0 ? given->concurrency : ZN_TASK_CONCURRENCY;
    if (given->rate > 0)
        function->spacing_us = (uint64_t)((double)ZN_SECOND / given->rate);
}

static int compare_names(const void *a, const void *b)
{
    const struct zn_function *const *first = a, *const *second = b;
    return strcmp((*first)->name, (*second)->name);
}

int zn_release_open(struct zn_release *release, const struct zmqnet_function *functions, size_t n,
                    struct zmqnet_diag *diag)
{
    *release = (struct zn_release){.limits = ZN_CORE_LIMITS};
    if (n > ZMQNET_FUNCTIONS_MAX || (n > 0 && !functions))
        return zn_error_set(diag, ZMQNET_EINVAL, "a service can have at most %d functions",
                            ZMQNET_FUNCTIONS_MAX);
    release->functions = calloc(n + 1, sizeof *release->functions);
    release->by_name = calloc(n + 1, sizeof(struct zn_function *));
    if (!release->functions || !release->by_name)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    for (size_t i = 0; i < n; i++) {
        const char *problem = check(&functions[i]);
        if (problem)
            return zn_error_set(diag, ZMQNET_EINVAL, "the function \"%.80s\" is not valid: %s",
                                functions[i].name ? functions[i].name : "", problem);
        copy(&release->functions[i], &functions[i]);
        release->by_name[i] = &release->functions[i];
    }
    release->functions_n = (uint32_t)n;
    qsort(release->by_name, n, sizeof(struct zn_function *), compare_names);
    for (size_t i = 1; i < n; i++)
        if (compare_names(&release->by_name[i - 1], &release->by_name[i]) == 0)
            return zn_error_set(diag, ZMQNET_EINVAL, "two functions are both named \"%.80s\"",
                                release->by_name[i]->name);
    return 0;
}

void zn_release_close(struct zn_release *release)
{
    free(release->functions);
    free(release->by_name);
    *release = (struct zn_release){0};
}

struct zn_function *zn_release_find(const struct zn_release *release, struct zn_slice name)
{
    if (name.n == 0 || name.n > ZN_FUNCTION_NAME_MAX || memchr(name.at, '\0', name.n))
        return NULL;
    uint32_t low = 0, high = release->functions_n;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        struct zn_function *function = release->by_name[middle];
        int order = memcmp(function->name, name.at, name.n);
        if (order == 0 && function->name[name.n] == '\0')
            return function;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

struct zn_function *zn_release_find_runnable(const struct zn_release *release,
                                             enum zn_work_kind kind, struct zn_slice name)
{
    struct zn_function *function = zn_release_find(release, name);
    enum zmqnet_function_kind needed =
        kind == ZN_WORK_TASK ? ZMQNET_FUNCTION_TASK : ZMQNET_FUNCTION_COMMAND;
    if (!function || function->kind != needed)
        return NULL;
    return kind != ZN_WORK_PERIODIC || function->is_periodic ? function : NULL;
}

static void add(atomic_ullong *counter, uint64_t n)
{
    uint64_t before = atomic_load_explicit(counter, memory_order_relaxed);
    atomic_store_explicit(counter, before + n, memory_order_relaxed);
}

void zn_function_count(struct zn_function *function, int code, uint64_t duration_us)
{
    if (code == ZMQNET_CODE_NOT_YET || code == ZMQNET_CANNOT_APPLY)
        return;
    bool has_failed = code != ZMQNET_LATER && zn_code_is_failure(code);
    add(&function->counters.calls, 1);
    add(&function->counters.failures, has_failed);
    add(&function->counters.refusals, code > 0 && !has_failed);
    add(&function->counters.duration_us, duration_us);
}
