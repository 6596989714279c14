/* SPDX-License-Identifier: MIT */
/* os/process.h and os/fork.h. Simulated processes share one address space, so none can fork: a
 * simulated program saves its state with `save_begin`. */
#include <assert.h>
#include <errno.h>
#include <stddef.h>

#include "os/fork.h"
#include "os/process.h"

int zn_process_start(struct zn_process **process, const struct zn_process_options *options)
{
    (void)options;
    *process = NULL;
    return ENOSYS;
}

void *zn_process_shared(const struct zn_process *process)
{
    assert(process);
    return NULL;
}

int zn_process_fd(const struct zn_process *process)
{
    assert(process);
    return -1;
}

bool zn_process_has_exited(const struct zn_process *process, int *status)
{
    assert(process);
    *status = -1;
    return true;
}

void zn_process_kill(const struct zn_process *process) { assert(process); }

void zn_process_close(struct zn_process **process) { assert(!*process); }

unsigned zn_fork_generation(void) { return 1; }

void zn_fd_set_clofork(int fd, bool clofork)
{
    (void)fd;
    (void)clofork;
}
