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
bool zn_function_is_name(const char *name)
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
    if (!zn_function_is_name(given->name))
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
    function->since = given->since;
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

/* An announcement is its version, and then its four texts. */
static bool write_announcement(struct zn_release *release)
{
    const struct zn_release_options *options = &release->options;
    struct zn_writer *out = &release->announcement;
    zn_writer_reset(out);
    zn_writer_add_word(out, options->version);
    zn_writer_add_sized(out, options->id);
    zn_writer_add_sized(out, options->info);
    zn_writer_add_word(out, 8 * (uint64_t)options->indexes_n);
    for (uint32_t i = 0; i < options->indexes_n; i++)
        zn_writer_add_word(out, zn_slice_hash(options->indexes[i]));
    for (uint32_t i = 0; i < release->functions_n; i++) {
        if (release->by_name[i]->is_periodic) {
            zn_writer_add(out, zn_slice_of(release->by_name[i]->name));
            zn_writer_add(out, zn_slice_of(" "));
        }
    }
    return !out->has_failed;
}

bool zn_announcement_decode(struct zn_announcement *announcement, struct zn_slice in)
{
    bool is_valid = zn_slice_take_words(&in, &announcement->version, 1) &&
                    zn_slice_take_sized(&in, &announcement->id) &&
                    zn_slice_take_sized(&in, &announcement->info) &&
                    zn_slice_take_sized(&in, &announcement->indexes);
    announcement->periodic = in;
    return is_valid;
}

int zn_release_open(struct zn_release *release, const struct zmqnet_function *functions, size_t n,
                    struct zmqnet_diag *diag)
{
    *release = (struct zn_release){
        .options.version = 1, .options.oldest_version = 1, .limits = ZN_CORE_LIMITS};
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
        release->has_internal |= functions[i].is_internal || functions[i].interval_ms != 0;
    }
    release->functions_n = (uint32_t)n;
    qsort(release->by_name, n, sizeof(struct zn_function *), compare_names);
    for (size_t i = 1; i < n; i++)
        if (compare_names(&release->by_name[i - 1], &release->by_name[i]) == 0)
            return zn_error_set(diag, ZMQNET_EINVAL, "two functions are both named \"%.80s\"",
                                release->by_name[i]->name);
    return write_announcement(release) ? 0 : zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
}

static int check_options(const struct zn_release *release, const struct zn_release_options *options,
                         struct zmqnet_diag *diag)
{
    if (options->oldest_version < 1 || options->oldest_version > options->version ||
        options->version > ZN_DATA_VERSION_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL, "the number of a migration must be from 2 to %d",
                            ZN_DATA_VERSION_MAX);
    if (options->id.n > ZN_RELEASE_ID_MAX || !zn_utf8_valid(options->id.at, options->id.n))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the name of a release must have at most %d bytes of UTF-8",
                            ZN_RELEASE_ID_MAX);
    if (options->key_lifetime_ms != 0 &&
        (options->key_lifetime_ms < ZN_KEY_LIFETIME_MIN_US / ZN_MS ||
         options->key_lifetime_ms > ZN_KEY_LIFETIME_MAX_US / ZN_MS))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the lifetime of idempotency keys must be from 1 s to 10 years");
    if (options->indexes_n > ZN_RELEASE_INDEXES_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL, "a service can have at most %d indexes",
                            ZN_RELEASE_INDEXES_MAX);
    for (uint32_t i = 0; i < release->functions_n; i++)
        if (release->functions[i].since > options->version)
            return zn_error_set(diag, ZMQNET_EINVAL,
                                "the `since` of \"%.80s\" is %u, but this release has the version "
                                "%u. Add a migration with that number",
                                release->functions[i].name, release->functions[i].since,
                                options->version);
    return 0;
}

static bool is_repeated(const struct zn_slice *indexes, uint32_t i)
{
    for (uint32_t earlier = 0; earlier < i; earlier++)
        if (zn_slice_equals(indexes[earlier], indexes[i]))
            return true;
    return false;
}

int zn_release_describe(struct zn_release *release, const struct zn_release_options *options,
                        struct zmqnet_diag *diag)
{
    int rc = check_options(release, options, diag);
    if (rc != 0)
        return rc;
    if (options->key_lifetime_ms != 0)
        release->limits.key_lifetime_us = options->key_lifetime_ms * ZN_MS;
    struct zn_writer *copies = &release->copies;
    zn_writer_add_sized(copies, options->id);
    zn_writer_add_sized(copies, options->info);
    for (uint32_t i = 0; i < options->indexes_n; i++)
        if (!is_repeated(options->indexes, i))
            zn_writer_add_sized(copies, options->indexes[i]);
    release->indexes = calloc(options->indexes_n + 1, sizeof *release->indexes);
    if (copies->has_failed || !release->indexes)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");

    struct zn_release_options *own = &release->options;
    struct zn_slice in = zn_writer_slice(copies);
    *own = *options;
    own->indexes = release->indexes;
    own->indexes_n = 0;
    (void)zn_slice_take_sized(&in, &own->id);
    (void)zn_slice_take_sized(&in, &own->info);
    while (zn_slice_take_sized(&in, &release->indexes[own->indexes_n]))
        own->indexes_n++;
    return write_announcement(release) ? 0 : zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
}

void zn_release_close(struct zn_release *release)
{
    zn_bytes_free(&release->copies.bytes);
    zn_bytes_free(&release->announcement.bytes);
    free(release->indexes);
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
