/* SPDX-License-Identifier: MIT */
/*
 * The work of a rollout that may take long, and therefore runs on a private clone of the records,
 * outside of any transaction. The owner runs it in a thread of its own.
 *
 * One attempt to migrate does the following. If any part fails, the clone is dropped.
 *
 *   1. It deletes the index entries, so that no migration must maintain them.
 *   2. It runs all pending migrations, one after the other. There is no undo log.
 *   3. It checks the stored timers and tasks. Work for a function with `since` must have passed
 *      through zmqnet_migrate_work(), and no work may name a function that the release lacks.
 *   4. It lets the release validate the data, and builds the release's indexes.
 *   5. It checks the final size, which must fit the limit, or be no larger than before.
 *   6. It writes the schema and the manifest of the new version.
 */
#ifndef ZN_SERVICE_CORE_MIGRATION_H
#define ZN_SERVICE_CORE_MIGRATION_H

#include "records/diff.h"
#include "service/core/core.h"

/* What an attempt is doing, as X(name, text). The last two phases are not part of this file. */
#define ZN_MIGRATION_PHASES(X)                                                                     \
    X(MIGRATING, "migrating")                                                                      \
    X(VALIDATING, "validating")                                                                    \
    X(INDEXING, "indexing")                                                                        \
    X(BACKING_UP, "backing_up")                                                                    \
    X(PUBLISHING, "publishing")

enum zn_migration_phase {
#define ZN_MIGRATION_PHASE_ENUM(name, text) ZN_MIGRATION_##name,
    ZN_MIGRATION_PHASES(ZN_MIGRATION_PHASE_ENUM)
#undef ZN_MIGRATION_PHASE_ENUM
};

const char *zn_migration_phase_name(enum zn_migration_phase phase);

/* The owner zeroes it, and sets the first group of members. */
struct zn_migration {
    const struct zn_core *core; /* only its release and its secret are read */
    const char *member;         /* the name of this replica */
    uint64_t time_us;           /* the log's time, for the timers that a migration sets */
    uint64_t bytes_max;         /* the size limit of the store */

    /* Any thread may read the progress, and may set draft.is_cancelled. */
    struct zn_draft draft;
    atomic_uint phase, version; /* `version` is the number of the migration that is running */
    atomic_ullong records_n;    /* before the migration */

    uint64_t difference_bytes; /* of the result */
};

/* Runs an attempt on a clone of `records`, and frees `records`. Returns the difference to publish.
 * Returns NULL after a failure, and writes the reason to `why`. */
struct zn_tree_diff *zn_migration_run(struct zn_migration *migration, struct zn_tree records,
                                      struct zn_writer *why);

/* What the owner has seen of an attempt's progress. The owner zeroes it for each attempt. */
struct zn_migration_watch {
    uint64_t running_us, stalled_us, touches_n;
};

/* Counts `elapsed_us` for an attempt that another thread runs on data of `old_version`. If the
 * attempt has stalled, or has run for too long, writes the reason to `error`. The time until the
 * thread starts the attempt does not count. */
void zn_migration_watch(const struct zn_migration *migration, struct zn_migration_watch *watch,
                        uint32_t old_version, uint64_t elapsed_us,
                        char error[ZN_ROLLOUT_TEXT_BYTES]);

/* The result of comparing a release with the stored schema. */
struct zn_comparison {
    int code;              /* 0, ZMQNET_CODE_NOT_YET to try again, or else the release is refused */
    uint64_t schema_hash;  /* of the schema that was compared */
    struct zn_writer text; /* the schema to store, or the reason for the refusal */
};

/* Calls the release's `compare`, and frees `records`. */
void zn_migration_compare(const struct zn_release *release, struct zn_tree records,
                          struct zn_comparison *result);

#endif
