/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_THREAD_H
#define ZN_OS_THREAD_H

#include <pthread.h>
#include <stdint.h>

#include "os/seat.h"

/* The sizes of stacks. We choose them, because the default is 128 KiB with musl, and depends on
 * `ulimit -s` with glibc. */
enum zn_stack {
    /* For a thread that runs only our own code. The size matters although few pages are touched,
     * because `ulimit -d` and strict overcommit count the whole stack. */
    ZN_STACK_SMALL = 1280 << 10,
    /* For a thread that runs the program's callbacks: at least what a main thread usually has. */
    ZN_STACK_LARGE = 8 << 20,
};

/* Starts a thread that blocks all signals except crash signals. A thread that runs the program's
 * callbacks then sets its own mask. Returns false if no thread can be made. */
bool zn_thread_start(pthread_t *thread, enum zn_stack stack, void *(*run)(void *arg), void *arg);
void zn_thread_join(pthread_t thread);
void zn_thread_detach(pthread_t thread);
void zn_thread_yield(void);
/* Returns whether the process certainly has no thread besides the caller and the threads from
 * zn_thread_start(). Blocks for about a second before it returns false, because a thread that is
 * just starting or ending looks like one of the program. */
[[nodiscard]] bool zn_thread_is_only_one_of_program();

/* Returns whether `data` points into the part of this thread's stack that lies below `frame`. If a
 * function passes its __builtin_frame_address(0), that part contains the local variables of the
 * callbacks that have returned to it. Returns false on a stack that the program has made itself. */
[[nodiscard]] bool zn_stack_has_below(const void *frame, const void *data);

/* A condition variable whose pthread_cond_timedwait() takes a zn_cond_deadline(). */
void zn_cond_init(pthread_cond_t *cond);

/* Wrappers for the functions of pthread.h with similar names. Every wait of one thread for another
 * goes through them. */
void zn_mutex_lock(pthread_mutex_t *mutex);
void zn_mutex_unlock(pthread_mutex_t *mutex);
void zn_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex);
/* Waits for at most `duration_us`. `cond` must have been initialized with zn_cond_init(). */
void zn_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t duration_us);
void zn_cond_signal(pthread_cond_t *cond);
void zn_cond_broadcast(pthread_cond_t *cond);

/* All thread-local variables of the library, so that the simulator can switch them. */
struct zn_thread_locals {
    const void *node;      /* the node whose turn this thread is running, including its callbacks */
    const void *log;       /* the innermost struct zn_callback_frame (log/actor/actor.h) */
    const void *worker;    /* the worker whose jobs this thread is running */
    uint32_t save_version; /* the version of the state that this thread is saving; 0: none */
    struct zn_stack_bounds {
        bool is_known;
        uintptr_t low, high;
    } stack;
    struct zn_seat node_seat, log_seat; /* for a replica that this thread is reopening */
};
extern thread_local struct zn_thread_locals zn_this_thread;

#endif
