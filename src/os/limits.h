/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_OS_LIMITS_H
#define ZN_OS_LIMITS_H

#include "base/units.h"

/* A pool runs up to ZN_POOL_THREADS threads, not counting blocked threads. A thread counts as
 * blocked once its job has run for ZN_POOL_BLOCKED_US. */
#define ZN_POOL_THREADS 4
#define ZN_POOL_BLOCKED_US (10 * ZN_MS)
/* How long a single thread of a pool works on a batch of jobs before the other threads help. */
#define ZN_POOL_HELP_US ZN_MS
/* Close-on-fork flags are kept for descriptors below this number, which is 16 times Linux's default
 * for fs.nr_open. */
#define ZN_FDS_MAX (1 << 24)
/* How long fork() waits for another thread to open or close a file. */
#define ZN_FORK_WAIT_MS 1000
/* The most addresses of one host name. Further addresses are ignored. */
#define ZN_ADDRESSES_MAX 8

/* The files that one process has mapped (mapping.h), one for each open service. */
constexpr unsigned ZN_MAPPINGS_MAX = 1024;

#endif
