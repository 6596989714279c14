/* SPDX-License-Identifier: MIT */
/* The note of the function that a core is running. Its owner keeps the note in a mapped file, so
 * that the next process can tell which function was running when this process ended. */
#ifndef ZN_SERVICE_CORE_RUNNING_H
#define ZN_SERVICE_CORE_RUNNING_H

#include <stdatomic.h>
#include <string.h>

#include "service/core/limits.h"

/* These values are stored. */
enum zn_running_kind : unsigned char {
    ZN_RUNNING_NOTHING = 0,
    ZN_RUNNING_COMMAND = 'c',
    ZN_RUNNING_QUERY = 'q',
    ZN_RUNNING_TIMER = 't',
};

struct zn_running {
    atomic_uchar kind; /* it is set last, because the process may end between any two stores */
    char name[ZN_FUNCTION_NAME_MAX + 1];
};

/* Both do nothing for nullptr. */
static inline void zn_running_begin(struct zn_running *running, enum zn_running_kind kind,
                                    const char *name)
{
    if (!running)
        return;
    memcpy(running->name, name, strlen(name) + 1);
    atomic_store_explicit(&running->kind, kind, memory_order_release);
}

static inline void zn_running_end(struct zn_running *running)
{
    if (running)
        atomic_store_explicit(&running->kind, ZN_RUNNING_NOTHING, memory_order_relaxed);
}

#endif
