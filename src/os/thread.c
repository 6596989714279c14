/* SPDX-License-Identifier: MIT */
#include "os/thread.h"

#include <assert.h>
#include <sched.h>
#include <signal.h>

_Thread_local struct zn_thread_locals zn_this_thread;

bool zn_thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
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

void zn_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex) { pthread_cond_wait(cond, mutex); }

void zn_cond_signal(pthread_cond_t *cond) { pthread_cond_signal(cond); }

void zn_cond_broadcast(pthread_cond_t *cond) { pthread_cond_broadcast(cond); }
