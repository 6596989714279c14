/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_THREAD_H
#define ZN_OS_THREAD_H

#include <pthread.h>
#include <stdbool.h>

/* Starts a thread that blocks every signal, because the program's own threads get the signals. Returns false if no
 * thread can be made. */
bool zn_thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

#endif
