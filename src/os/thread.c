/* SPDX-License-Identifier: MIT */
#include "os/thread.h"

#include <assert.h>
#include <errno.h>
#include <sched.h>
#include <time.h>

#include "os/clock.h"
#include "os/signals.h"

thread_local struct zn_thread_locals zn_this_thread;

static int create(pthread_t *thread, enum zn_stack stack, void *(*run)(void *arg), void *arg)
{
    pthread_attr_t attributes;
    size_t default_bytes = 0;
    int rc = pthread_attr_init(&attributes);
    if (rc != 0)
        return rc;
    pthread_attr_getstacksize(&attributes, &default_bytes);
    if (stack == ZN_STACK_SMALL || default_bytes < stack)
        pthread_attr_setstacksize(&attributes, stack);

    sigset_t before;
    zn_signals_block_all(&before);
    rc = pthread_create(thread, &attributes, run, arg);
    zn_signals_set_mask(&before);
    pthread_attr_destroy(&attributes);
    return rc;
}

bool zn_thread_start(pthread_t *thread, enum zn_stack stack, void *(*run)(void *arg), void *arg)
{
    int rc = create(thread, stack, run, arg);
    /* glibc puts the program's thread-local variables on the stack, and they may not fit. */
    if (rc == EINVAL && stack == ZN_STACK_SMALL)
        rc = create(thread, ZN_STACK_LARGE, run, arg);
    return rc == 0;
}

void zn_thread_join(pthread_t thread)
{
    int rc = pthread_join(thread, NULL);
    assert(rc == 0);
}

void zn_thread_detach(pthread_t thread) { pthread_detach(thread); }

void zn_thread_yield(void) { sched_yield(); }

/* Under `ulimit -s unlimited`, glibc counts all free addresses below the main thread's stack as
 * part of it, although the heap may grow there. The kernel keeps at least this much free. */
constexpr size_t STACK_DEPTH_MAX = 128 << 20;

/* If they cannot be found, the bounds are empty. */
static struct zn_stack_bounds find_stack_bounds()
{
    pthread_attr_t attributes;
    void *low = nullptr;
    size_t bytes = 0;
    if (pthread_getattr_np(pthread_self(), &attributes) == 0) {
        pthread_attr_getstack(&attributes, &low, &bytes);
        pthread_attr_destroy(&attributes);
    }
    return (struct zn_stack_bounds){true, (uintptr_t)low, (uintptr_t)low + bytes};
}

bool zn_stack_has_below(const void *frame, const void *data)
{
    const uintptr_t top = (uintptr_t)frame, at = (uintptr_t)data;
    if (at >= top || top - at > STACK_DEPTH_MAX)
        return false;
    struct zn_stack_bounds *stack = &zn_this_thread.stack;
    if (!stack->is_known)
        *stack = find_stack_bounds();
    return stack->low <= at && top <= stack->high;
}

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
