/* SPDX-License-Identifier: MIT */
/*
 * A latch: threads wait until another thread opens the latch. The latch works once, and mostly
 * belongs to a single waiter. The waiters see all writes that came before the opening.
 */
#ifndef ZN_OS_LATCH_H
#define ZN_OS_LATCH_H

#include <pthread.h>

#include "os/clock.h"
#include "os/thread.h"

struct zn_latch {
    pthread_mutex_t lock;
    pthread_cond_t opened;
    bool open;
};

#define ZN_LATCH_INITIALIZER                                                                       \
    {                                                                                              \
        PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, false                                 \
    }

/* Opens the latch. A waiter may have freed the latch by the time this function returns. */
static inline void zn_latch_open(struct zn_latch *l)
{
    zn_mutex_lock(&l->lock);
    l->open = true;
    zn_cond_broadcast(&l->opened);
    zn_mutex_unlock(&l->lock);
}

static inline void zn_latch_wait(struct zn_latch *l)
{
    zn_mutex_lock(&l->lock);
    while (!l->open)
        zn_cond_wait(&l->opened, &l->lock);
    zn_mutex_unlock(&l->lock);
}

/* Waits until the latch opens or `until_us` passes, and returns whether it is open. `opened` must
 * have been initialized with zn_cond_init(). */
static inline bool zn_latch_wait_until(struct zn_latch *l, uint64_t until_us)
{
    zn_mutex_lock(&l->lock);
    for (uint64_t now_us = zn_clock_us(); !l->open && now_us < until_us; now_us = zn_clock_us())
        zn_cond_wait_for(&l->opened, &l->lock, until_us - now_us);
    bool is_open = l->open;
    zn_mutex_unlock(&l->lock);
    return is_open;
}

/* Turns an asynchronous call into a blocking one. The caller waits for `latch`, and the completion
 * callback stores the result with zn_waiter_end(), which opens the latch. */
struct zn_waiter {
    struct zn_latch latch;
    int rc;
    void *result;
};

#define ZN_WAITER_INITIALIZER                                                                      \
    {                                                                                              \
        ZN_LATCH_INITIALIZER, 0, NULL                                                              \
    }

static inline void zn_waiter_end(struct zn_waiter *w, int rc, void *result)
{
    w->rc = rc;
    w->result = result;
    zn_latch_open(&w->latch);
}

#endif
