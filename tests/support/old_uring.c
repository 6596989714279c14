/* SPDX-License-Identifier: MIT */
/* For LD_PRELOAD: io_uring as in Linux 5.6, which knows none of our setup flags; or with
 * WITHOUT_WRITE in the environment as in Linux 5.4, which can neither be probed nor write. */
#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>

#define NEXT(function) ((typeof(&function))dlsym(RTLD_NEXT, #function))

int io_uring_queue_init(unsigned entries, void *ring, unsigned flags)
{
    return flags != 0 ? -EINVAL : NEXT(io_uring_queue_init)(entries, ring, flags);
}

void *io_uring_get_probe_ring(void *ring)
{
    return getenv("WITHOUT_WRITE") ? NULL : NEXT(io_uring_get_probe_ring)(ring);
}

int io_uring_submit(void *ring)
{
    assert(!getenv("WITHOUT_WRITE"));
    return NEXT(io_uring_submit)(ring);
}
