/* SPDX-License-Identifier: MIT */
/* os/process.h and os/fork.h. Simulated processes share one address space, so none can fork: a
 * simulated program saves its state with `save_begin`. */
#include <assert.h>
#include <errno.h>
#include <stddef.h>

#include "os/fork.h"
#include "os/process.h"

int zn_process_start(struct zn_process **process, int (*run)(void *arg), void *arg, int keep_fd)
{
    (void)run;
    (void)arg;
    (void)keep_fd;
    *process = NULL;
    return ENOSYS;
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

void zn_process_close(struct zn_process **process) { assert(!*process); }

unsigned zn_fork_generation(void) { return 1; }

void zn_fd_set_clofork(int fd, bool clofork)
{
    (void)fd;
    (void)clofork;
}
