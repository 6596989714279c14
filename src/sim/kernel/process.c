/* SPDX-License-Identifier: MIT */
#include "sim/kernel/process.h"

#include <assert.h>

#include "sim/kernel/descriptor.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/scheduler.h"

static struct sim_process *processes;

struct sim_process *sim_process_start(struct sim_machine *machine, void *(*run)(void *), void *arg)
{
    assert(!sim_machine_has(machine, SIM_FAULT_POWER_OFF));
    struct sim_process *process = sim_alloc(sizeof *process);
    process->next = processes;
    process->machine = machine;
    process->alive = true;
    process->on_exit = sim_process_kill;
    processes = process;
    sim_scheduler_add(process, run, arg);
    return process;
}

void sim_process_kill(struct sim_process *process)
{
    if (!sim_process_runs(process))
        return;
    assert(process != sim_this_process());
    process->alive = false;
    sim_scheduler_remove(process);
    for (int fd = 0; fd < SIM_DESCRIPTORS_MAX; fd++)
        if (process->descriptors[fd])
            sim_descriptor_close(process->descriptors[fd]);
    sim_memory_release(process);
}

/* A second signal ends the delay. */
void sim_process_send_sigterm(struct sim_process *process, struct sim_event *delivery)
{
    bool is_held = process->sigterm_holds_n > 0 && !process->held_sigterm;
    process->held_sigterm = is_held ? delivery : NULL;
    if (!is_held)
        sim_event_set(delivery, sim_now_us());
}

/* In this order, so that closing the descriptors reaches neither the disk nor the network. */
void sim_power_off(struct sim_machine *machine, uint64_t until_us)
{
    assert(until_us > sim_now_us());
    machine->faults.until_us[SIM_FAULT_POWER_OFF] =
        sim_max(machine->faults.until_us[SIM_FAULT_POWER_OFF], until_us);
    sim_disk_lose_power(machine->disk);
    for (struct sim_process *process = processes; process; process = process->next)
        if (process->machine == machine)
            sim_process_kill(process);
}
