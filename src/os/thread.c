/* SPDX-License-Identifier: MIT */
#include "os/thread.h"

#include <assert.h>
#include <sched.h>
#include <time.h>

#include "os/clock.h"
#include "os/signals.h"

_Thread_local struct zn_thread_locals zn_this_thread;

bool zn_thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    pthread_attr_t attributes;
    size_t stack_bytes = 0;
    if (pthread_attr_init(&attributes) != 0)
        return false;
    pthread_attr_getstacksize(&attributes, &stack_bytes);
    if (stack_bytes < ZN_THREAD_STACK_BYTES)
        pthread_attr_setstacksize(&attributes, ZN_THREAD_STACK_BYTES);

    sigset_t before;
    zn_signals_block_all(&before);
    int rc = pthread_create(thread, &attributes, run, arg);
    zn_signals_set_mask(&before);
    pthread_attr_destroy(&attributes);
    return rc == 0;
}

void zn_thread_join(pthread_t thread)
{
    int rc = pthread_join(thread, NULL);
    assert(rc == 0);
}

void zn_thread_detach(pthread_t thread) { pthread_detach(thread); }

void zn_thread_yield(void) { sched_yield(); }

void zn_mutex_lock(pthread_mutex_t *mutex) { pthread_mutex_lock(mutex); }

void zn_mutex_unlock(pthread_mutex_t *mutex) { pthread_mutex_unlock(mutex); }

void zn_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

void zn_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex) { pthread_cond_wait(cond, mutex); }

void zn_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t duration_us)
{
    const struct timespec until = zn_cond_deadline(duration_us);
    pthread_cond_timedwait(cond, mutex, &until);
}

void zn_cond_signal(pthread_cond_t *cond) { pthread_cond_signal(cond); }

void zn_cond_broadcast(pthread_cond_t *cond) { pthread_cond_broadcast(cond); }
