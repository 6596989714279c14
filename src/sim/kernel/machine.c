/* SPDX-License-Identifier: MIT */
#include "sim/kernel/machine.h"

#include <assert.h>

#include "sim/kernel/disk.h"

static struct sim_machine machines[SIM_MACHINES_MAX];
static unsigned machines_n;

struct sim_machine *sim_machine_new(const char *name, const struct sim_hardware *hardware)
{
    assert(machines_n < SIM_MACHINES_MAX);
    struct sim_machine *machine = &machines[machines_n];
    *machine = (struct sim_machine){
        .name = name,
        .number = machines_n++,
        .hardware = *hardware,
        .disk = sim_disk_new(),
        .monotonic_offset_us = (10 + sim_random_below(1000000)) * ZN_SECOND,
    };
    return machine;
}

struct sim_machine *sim_machine_at(unsigned number)
{
    return number < machines_n ? &machines[number] : NULL;
}

uint64_t sim_machine_to_virtual_us(const struct sim_machine *machine, uint64_t local_us)
{
    uint32_t permille = machine->hardware.clock_permille;
    return (local_us * 1000 + permille - 1) / permille;
}

uint64_t sim_machine_to_local_us(const struct sim_machine *machine, uint64_t virtual_us)
{
    return virtual_us * machine->hardware.clock_permille / 1000;
}
