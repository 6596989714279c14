/* SPDX-License-Identifier: MIT */
/*
 * The failure detector: silence is measured in unanswered pings, with ZN_PING_US for each answer.
 *
 * So a loop delay, however long, counts as a single ping. The driver reads the clock first, then
 * the sockets, then asks for a verdict: answers waiting in a socket are heard in time.
 */
#include "mesh/core/failure_detector.h"

#include "mesh/core/limits.h"

#define SUSPECT_PINGS (ZN_SUSPECT_US / ZN_PING_US)
#define DOWN_PINGS (ZN_DOWN_US / ZN_PING_US)

void zn_failure_detector_start(struct zn_failure_detector *d, uint64_t now_us, bool asked)
{
    *d = (struct zn_failure_detector){.quiet_us = now_us, .pinged_us = now_us, .unanswered = asked};
}

uint64_t zn_failure_detector_next_us(const struct zn_failure_detector *d, bool answer_due,
                                     uint64_t idle_us)
{
    if (d->unanswered > 0)
        return d->pinged_us + ZN_PING_US;
    uint64_t idle_at_us = d->pinged_us + idle_us;
    uint64_t quiet_at_us = d->quiet_us + ZN_PING_US;
    return answer_due && quiet_at_us < idle_at_us ? quiet_at_us : idle_at_us;
}

enum zn_verdict zn_failure_detector_check(struct zn_failure_detector *d, uint64_t now_us,
                                          bool answer_due, uint64_t idle_us)
{
    if (now_us < zn_failure_detector_next_us(d, answer_due, idle_us))
        return ZN_VERDICT_NONE;
    if (d->unanswered >= DOWN_PINGS)
        return ZN_VERDICT_DOWN;
    d->pinged_us = now_us;
    d->unanswered++;
    return d->unanswered > SUSPECT_PINGS ? ZN_VERDICT_SUSPECT : ZN_VERDICT_PING;
}
