/* SPDX-License-Identifier: MIT */
#include "os/memory.h"

#include <malloc.h>

#include "os/thread.h"

#ifdef __GLIBC__
static void *trim(void *arg)
{
    malloc_trim(0);
    return arg;
}

void zn_memory_trim(void)
{
    pthread_t thread;
    if (zn_thread_start(&thread, trim, NULL))
        zn_thread_detach(thread);
}
#else
void zn_memory_trim(void) {}
#endif
