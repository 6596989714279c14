/* SPDX-License-Identifier: MIT */
#ifndef ZN_SERVICE_CORE_LIMITS_H
#define ZN_SERVICE_CORE_LIMITS_H

#include <stdint.h>

#include "base/units.h"

#define ZN_MINUTE (60 * ZN_SECOND)
#define ZN_HOUR (60 * ZN_MINUTE)

/* ---- functions and items ---- */

#define ZN_FUNCTION_NAME_MAX 255
/* The packages allow 255 characters in the key of a timer, and in an idempotency key. */
#define ZN_WORK_KEY_MAX 1020
#define ZN_WORK_BODY_MAX (256u << 10)
#define ZN_WORK_ERROR_MAX 400 /* characters */
/* In the year 2255. Node.js cannot represent a later time exactly. */
#define ZN_WORK_TIME_MAX_US ((UINT64_C(1) << 53) - 1)

#define ZN_TASK_TIMEOUT_US ZN_MINUTE
#define ZN_TASK_CONCURRENCY 10
#define ZN_TASK_CONCURRENCY_MAX 1000
/* The attempts of all tasks together. A dispatch lists them, so they must fit into an entry. */
#define ZN_TASKS_RUNNING_MAX 16384

/* ---- retries ---- */

/* The pauses between 110 attempts add up to about three days. */
#define ZN_WORK_ATTEMPTS 110
#define ZN_WORK_ATTEMPTS_MAX 1000
#define ZN_FAILURES_OF_FAILING 5 /* from then on, an item is a health problem */
#define ZN_LOSSES_OF_SUSPECT 2
#define ZN_LOSSES_OF_CULPRIT 5

/* The texts of errors may grow the store this far beyond its size limit. */
#define ZN_CORE_RESERVE_BYTES (256u << 10)

/* ---- idempotency keys ---- */

constexpr uint64_t ZN_KEY_LIFETIME_US = 24 * ZN_HOUR;
constexpr uint64_t ZN_KEY_LIFETIME_MIN_US = ZN_SECOND;
constexpr uint64_t ZN_KEY_LIFETIME_MAX_US = 3660 * 24 * ZN_HOUR;
/* The service's own tasks may exceed the share of the keys by this part of it. */
constexpr uint64_t ZN_KEY_RESERVE_DIVISOR = 8;
/* The expired keys that a call examines when it adds a key, and when it finds the share full. */
constexpr uint32_t ZN_KEY_CHORES = 8;
constexpr uint32_t ZN_KEY_ROOM_BATCH = 256;
/* The running tasks that hold a key if it is unknown which of them has used the key. */
constexpr uint32_t ZN_KEY_CANDIDATES_MAX = 32;

/* ---- rollouts ---- */

#define ZN_DATA_VERSION_MAX 1000000000
#define ZN_RELEASE_ID_MAX 255
#define ZN_RELEASE_INDEXES_MAX 128
#define ZN_INDEXES_MAX (2 * ZN_RELEASE_INDEXES_MAX) /* of all announced releases together */
#define ZN_ROLLOUT_TEXT_BYTES 768                   /* of the reason for a failure or a refusal */
/* The releases whose failed migrations are remembered. */
#define ZN_FAILED_RELEASES_MAX 8
#define ZN_LOSSES_OF_BACKOFF 2
/* An attempt that keeps making progress may take this long for each record of the store and each
 * pending migration, in addition to twice the time for which it may stall. */
#define ZN_MIGRATION_RECORD_US (10 * ZN_MS)
/* While the migrations run, the clone may grow to this multiple of the size limit. */
#define ZN_MIGRATION_GROWTH_FACTOR 3
/* For how long the result of a migration waits until compaction has made room for it. */
#define ZN_MIGRATION_ROOM_WAIT_US (5 * ZN_SECOND)

/* ---- transactions ---- */

/* The time for the command of one timer. It is half of the default timeout of the calls that wait
 * meanwhile. */
#define ZN_TIMER_US (5 * ZN_SECOND)
#define ZN_BATCH_BODY_BYTES (256u << 10) /* a batch of items ends with the one that exceeds this */

/* The limits that the simulator and the sandboxes lower. */
struct zn_core_limits {
    uint32_t batch_max;       /* the items that one transaction claims, settles or lists */
    uint32_t scan_max;        /* the items that one transaction examines */
    uint64_t backoff_max_us;  /* the longest pause after a failure */
    uint64_t postponement_us; /* the pause of an item that needs another release */
    uint64_t key_lifetime_us; /* of an idempotency key, as the release declares it */
    uint64_t key_sweep_us;    /* for how long an expired key may wait for a dispatch */
    uint64_t keys_bytes_max;  /* lowers the share of the keys */
    /* The first pause after a failed migration. It doubles up to backoff_max_us. */
    uint64_t migration_backoff_us;
    uint64_t migration_stall_us; /* for how long an attempt may touch no record */
};

#define ZN_CORE_LIMITS                                                                             \
    ((struct zn_core_limits){                                                                      \
        .batch_max = 256,                                                                          \
        .scan_max = 4096,                                                                          \
        .backoff_max_us = ZN_HOUR,                                                                 \
        .postponement_us = 10 * ZN_SECOND,                                                         \
        .key_lifetime_us = ZN_KEY_LIFETIME_US,                                                     \
        .key_sweep_us = 10 * ZN_SECOND,                                                            \
        .keys_bytes_max = UINT64_MAX,                                                              \
        .migration_backoff_us = ZN_MINUTE,                                                         \
        .migration_stall_us = 2 * ZN_MINUTE,                                                       \
    })

/* How long a replica names the function that was running when its previous process ended. */
constexpr uint64_t ZN_SUSPICION_US = 24 * ZN_HOUR;

#endif
