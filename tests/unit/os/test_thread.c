/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <errno.h>

#include "os/clock.h"
#include "os/thread.h"

static void *measure_stack(void *bytes)
{
    pthread_attr_t attributes;
    pthread_getattr_np(pthread_self(), &attributes);
    pthread_attr_getstacksize(&attributes, bytes);
    pthread_attr_destroy(&attributes);
    return NULL;
}

static size_t size_of_stack(enum zn_stack stack, size_t default_bytes)
{
    pthread_attr_t defaults;
    pthread_attr_init(&defaults);
    pthread_attr_setstacksize(&defaults, default_bytes);
    assert_int_equal(pthread_setattr_default_np(&defaults), 0);
    pthread_attr_destroy(&defaults);

    pthread_t thread;
    size_t bytes = 0;
    assert_true(zn_thread_start(&thread, stack, measure_stack, &bytes));
    zn_thread_join(thread);
    return bytes;
}

TEST(the_stack_is_large_where_the_default_is_that_of_musl)
{
    assert_true(size_of_stack(ZN_STACK_LARGE, 128 << 10) >= 8 << 20);
}

TEST(a_small_stack_is_small_where_the_default_is_that_of_glibc)
{
    assert_in_range(size_of_stack(ZN_STACK_SMALL, 8 << 20), 1 << 20, 4 << 20);
}

/* As a time of day, the deadline would have passed long ago. */
TEST(a_timed_wait_takes_monotonic_time)
{
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t never;
    zn_cond_init(&never);
    uint64_t until_us = zn_clock_us() + 20000;
    const struct timespec until = zn_cond_deadline(20000);
    pthread_mutex_lock(&lock);
    while (pthread_cond_timedwait(&never, &lock, &until) != ETIMEDOUT) {
    }
    pthread_mutex_unlock(&lock);
    assert_true(zn_clock_us() >= until_us);
}
