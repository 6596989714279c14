/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_MEMORY_H
#define ZN_OS_MEMORY_H

#include <stdint.h>

/* The memory that this process may use: the least of the machine's memory, the limits of its
 * control group and of that group's ancestors, RLIMIT_AS and RLIMIT_DATA. Reads a few small
 * files. */
uint64_t zn_memory_limit_bytes(void);

/* malloc_trim(): returns the free pages of the process's heap to the system, and changes no setting
 * of the allocator. It runs in a separate thread, because trimming a large heap takes a long time.
 * It is only a hint, and is needed only with glibc: musl returns pages in free(). */
void zn_memory_trim(void);

#endif
