/* SPDX-License-Identifier: MIT */
/* os/program.h. A simulated process has no standard error. */
#include "os/program.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "os/poller.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/process.h"

void sim_set_variable(const char *name, const char *value)
{
    if (!value)
        return;
    char **slot = sim_this_process()->environment;
    while (*slot)
        slot++;
    assert(slot < sim_this_process()->environment + SIM_VARIABLES_MAX);
    const size_t bytes = strlen(name) + strlen(value) + sizeof "=";
    *slot = sim_alloc(bytes);
    snprintf(*slot, bytes, "%s=%s", name, value);
}

char *const *zn_program_environment(void) { return sim_this_process()->environment; }

void zn_program_host_name(char *name, size_t size)
{
    snprintf(name, size, "%s", sim_this_machine()->name);
}

void zn_program_print(const char *line) { (void)line; }

bool zn_program_catch_signals(int pipe_fd)
{
    struct sim_process *process = sim_this_process();
    if (process->catches_signals)
        return false;
    process->catches_signals = true;
    process->signal_fd = pipe_fd;
    return true;
}

void zn_program_release_signals(void) { sim_this_process()->catches_signals = false; }

void sim_raise(unsigned char signal)
{
    const struct sim_process *process = sim_this_process();
    if (process->catches_signals)
        (void)zn_pipe_write(process->signal_fd, &signal, 1);
}
