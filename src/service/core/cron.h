/* SPDX-License-Identifier: MIT */
/*
 * Cron expressions, with the meaning that they have for Debian's cron: see its crontab(5) and
 * cron(8). docs/reference/cron.md states the syntax and the rules.
 *
 * The packages call this module, and contribute only the offsets of a time zone.
 */
#ifndef ZN_SERVICE_CORE_CRON_H
#define ZN_SERVICE_CORE_CRON_H

#include "service/core/slice.h"
#include "zmqnet.h"

struct zn_cron_zone {
    /* Sets *offset_s to the seconds by which the zone's clocks are ahead of UTC, at `time_s` since
     * 1970. Returns false on failure. The offset must not change twice within 24 hours. */
    bool (*offset_at)(int64_t time_s, int32_t *offset_s, void *arg);
    void *arg;
};

/* Checks that the expression is valid, and matches some time after `now_us`. `zone` is nullptr if
 * the package knows no zone named `zone_name`. Returns 0, or else ZMQNET_EINVAL with a text for the
 * programmer. */
[[nodiscard]] int zn_cron_check(struct zn_slice expression, struct zn_slice zone_name,
                                const struct zn_cron_zone *zone, uint64_t now_us,
                                struct zmqnet_diag *diag);

/* Returns the time of the first run after `after_us`, or ZN_WORK_TIME_MAX_US if there is none
 * before that time. Returns 0 if the expression is malformed, or if `offset_at` has failed. It
 * calls `offset_at` about once for each day until the run. */
[[nodiscard]] uint64_t zn_cron_next_us(struct zn_slice expression, const struct zn_cron_zone *zone,
                                       uint64_t after_us);

#endif
