/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_CORE_FAILURE_DETECTOR_H
#define ZN_MESH_CORE_FAILURE_DETECTOR_H

#include <stdint.h>

/* Tracks how long the remote side of one connection has been silent. */
struct zn_failure_detector {
    uint64_t quiet_us;   /* when the current silence started */
    uint64_t pinged_us;  /* when the last ping was sent */
    uint32_t unanswered; /* the number of pings sent since anything was received */
};

enum zn_verdict {
    ZN_VERDICT_NONE,
    ZN_VERDICT_PING,    /* send a ping */
    ZN_VERDICT_SUSPECT, /* send a ping; there was no answer for a second */
    ZN_VERDICT_DOWN,    /* there was no answer for two seconds */
};

/* Starts the detector for a new connection. `asked` means that a HELLO or request is outstanding,
 * which counts as the first ping. */
void zn_failure_detector_start(struct zn_failure_detector *d, uint64_t now_us, bool asked);

/* Records that something was received. */
static inline void zn_failure_detector_heard(struct zn_failure_detector *d, uint64_t now_us)
{
    d->quiet_us = now_us;
    d->unanswered = 0;
}

/* Records that a request was sent while none was outstanding. */
static inline void zn_failure_detector_asked(struct zn_failure_detector *d, uint64_t now_us)
{
    if (d->unanswered == 0)
        d->quiet_us = now_us;
}

/* Records a ping that was sent although zn_failure_detector_check() did not ask for it. */
static inline void zn_failure_detector_pinged(struct zn_failure_detector *d, uint64_t now_us)
{
    if (d->unanswered > 0)
        return;
    d->pinged_us = now_us;
    d->unanswered = 1;
}

/* Returns when to call zn_failure_detector_check() next: after ZN_PING_US of silence if an answer
 * is due, and otherwise `idle_us` after the last ping. */
uint64_t zn_failure_detector_next_us(const struct zn_failure_detector *d, bool answer_due,
                                     uint64_t idle_us);

/* Returns the verdict on the connection. If the verdict asks for a ping, counts that ping as
 * sent. */
enum zn_verdict zn_failure_detector_check(struct zn_failure_detector *d, uint64_t now_us,
                                          bool answer_due, uint64_t idle_us);

#endif
