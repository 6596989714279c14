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
    uint32_t since; /* the version in which its meaning last changed, or 0 */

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

/*
 * What a release says about its data. zn_release_describe() copies it.
 *
 * Each callback returns 0, or else sets *out to the reason for its failure. *out must stay valid
 * until the same thread calls the next callback. `build_index` runs either like the program's
 * `execute`, or in a migration. The others run in the thread of the rollout's jobs (migration.h).
 */
struct zn_release_options {
    uint32_t version;        /* the number of the last migration, or 1 */
    uint32_t oldest_version; /* the release has all migrations from this version to `version` */
    /* UTF-8 that differs between releases whose code or types differ, of at most 255 bytes. A
     * release that a member has already announced under the same id is not compared again. */
    struct zn_slice id;
    struct zn_slice info; /* UTF-8 that the announcement carries for the packages */
    /* The declarations of the indexes, in UTF-8. A declaration must contain all that any release
     * needs to compute the entries, because the schema is stored only after the index is built. */
    const struct zn_slice *indexes;
    uint32_t indexes_n;
    bool skips_backup;        /* before a migration */
    uint64_t key_lifetime_ms; /* of an idempotency key, or 0 for the default */

    /* Runs the migration to `version`. Required if there are migrations. */
    int (*migrate)(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg);
    /* Checks the migrated data against the release's types, without writing. The stored schema is
     * still the old one. Sets *out to the new schema. May be NULL. */
    int (*validate)(zmqnet_txn *txn, struct zn_slice *out, void *arg);
    /* Compares the release's types with the stored schema, if there is one, in a read-only
     * transaction on data of the same version. Sets *out to the schema with the release's
     * additions. May return ZMQNET_CODE_NOT_YET to be called again. May be NULL. */
    int (*compare)(zmqnet_txn *txn, struct zn_slice *out, void *arg);
    /* Adds the entries of one short batch of rows to any release's index, from `cursor` on. The
     * first cursor is empty. Sets *out to the next cursor, which is empty at the end. May return
     * ZMQNET_CODE_NOT_YET to be called again. Required if any release of the service has
     * indexes. */
    int (*build_index)(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                       struct zn_slice cursor, struct zn_slice *out, void *arg);
    void *arg;
};

/* What the other replicas learn of a release. It is stored in the manifest. */
struct zn_announcement {
    uint64_t version;
    struct zn_slice id, info;
    struct zn_slice indexes;  /* the hashes of their declarations, as words */
    struct zn_slice periodic; /* the names of the periodic commands, each followed by a space */
};

/* Returns false if the input is malformed. */
bool zn_announcement_decode(struct zn_announcement *announcement, struct zn_slice in);

struct zn_release {
    struct zn_function *functions; /* in the order of their declaration, which gives their number */
    uint32_t functions_n;
    struct zn_function **by_name;
    bool has_internal; /* a command is internal or periodic */

    /* The service is written in Python or Node.js. Its keys have no prefix (store.h), the body of a
     * periodic command is a call in JSON, and the program logs its own failures. */
    bool is_of_package;
    /* For ZN_INTERVAL_OF_PACKAGE. Returns the first time of the function's schedule after
     * `after_us`, or 0 on failure. It is called like the program's `execute`. */
    uint64_t (*next_time)(uint32_t function, uint64_t after_us, void *arg);
    void *arg;

    struct zn_release_options options; /* its slices point into `copies` */
    struct zn_writer copies;
    struct zn_slice *indexes;
    struct zn_writer announcement; /* encoded */
    uint64_t records_bytes_max;    /* the option of this replica's log */

    struct zn_core_limits limits;
};

/* Checks and copies the functions, and sets the default limits. Returns 0, ZMQNET_EINVAL or
 * ZMQNET_ENOMEM. The release may be closed in any case. */
int zn_release_open(struct zn_release *release, const struct zmqnet_function *functions, size_t n,
                    struct zmqnet_diag *diag);
/* Call it at most once, before the release is used. Without it, the release has the version 1, and
 * no indexes. Returns the same codes as zn_release_open(). */
int zn_release_describe(struct zn_release *release, const struct zn_release_options *options,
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

/* Identifies the release in the manifest's record of attempts. Raising the size limit, or skipping
 * the backup, may cure a failure. So either change makes it another release. */
static inline uint64_t zn_release_hash(const struct zn_release *release)
{
    const struct zn_release_options *options = &release->options;
    uint64_t settings = 2 * release->records_bytes_max + options->skips_backup;
    return zn_slice_hash(options->id) + options->version + settings * UINT64_C(0x9e3779b97f4a7c15);
}

/* Returns whether the text may be the name of a function. */
bool zn_function_is_name(const char *name);

/* Returns whether the result of a callback means that it has failed, as opposed to refused. */
static inline bool zn_code_is_failure(int code) { return code < 0 || code >= ZMQNET_CODE_FAILED; }

/* Counts a run that has ended with this code. A run that waits for a release is not counted. */
void zn_function_count(struct zn_function *function, int code, uint64_t duration_us);

#endif
