/* SPDX-License-Identifier: MIT */
/* Counts the stored items of each function, for the status and for the tools. */
#ifndef ZN_SERVICE_CORE_CENSUS_H
#define ZN_SERVICE_CORE_CENSUS_H

#include "service/core/release.h"

struct zn_census_row {
    enum zn_work_kind kind;
    char function[ZN_FUNCTION_NAME_MAX + 1];
    bool is_missing; /* the release cannot run these items */
    /* Only the counts of items are set. The strings are NULL. */
    struct zmqnet_function_status counts;
};

/* All zero is an empty census. */
struct zn_census {
    struct zn_census_row *rows; /* sorted by kind, and then by function */
    uint32_t n, max;
};

/* Replaces the rows. The time depends on the number of queues and of running items, and not on the
 * length of the backlog. Returns false if memory is short. */
bool zn_census_take(struct zn_census *census, const struct zn_store *store,
                    const struct zn_release *release, uint64_t now_us);
void zn_census_free(struct zn_census *census);

/* Returns whether the program has stored a record, a timer or a task. A new service has only the
 * core's own records, and the timers of its periodic commands. */
bool zn_census_finds_data(const struct zn_store *store);

#endif
