/* SPDX-License-Identifier: MIT */
/* A recovery in progress, as recover.c and sources.c share it. It belongs to the thread. */
#ifndef ZN_CLUSTER_RECOVERY_H
#define ZN_CLUSTER_RECOVERY_H

#include "cluster/internal.h"

struct zn_recovery {
    struct zn_cluster *cluster;
    const char *backup; /* a file, a directory, or nullptr */
    bool sets_aside;    /* the backup of another installation may replace the machine's data */
    uint64_t until_us;
    struct zmqnet_diag *diag;

    struct zmqnet_recovery report;
    bool makes_copy;
};

enum zn_readers : uint8_t {
    ZN_TO_USERS = 1,    /* `text` of the report */
    ZN_TO_OPERATOR = 2, /* `details` */
    ZN_TO_ALL = ZN_TO_USERS | ZN_TO_OPERATOR,
};

/* Adds sentences to the report. */
[[gnu::format(printf, 3, 4)]] void zn_recovery_say(struct zn_recovery *r, enum zn_readers readers,
                                                   const char *format, ...);
[[nodiscard]] bool zn_recovery_is_cancelled(void *recovery);
/* Returns whether the log has existed, but runs at no machine that has answered. */
[[nodiscard]] bool zn_recovery_misses_log(const struct zn_recovery *r,
                                          const struct zn_catalog_row *row);

/* Puts a verified backup of each open log into ZN_RECOVERY_DIR, unless nothing is left of that log.
 * The machine becomes RECOVERING before it asks the survivors. Returns 0, or the code of `diag`. */
[[nodiscard]] int zn_recovery_collect(struct zn_recovery *r);

#endif
