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
    machine->address = SIM_FIRST_ADDRESS + machine->number;
    return machine;
}

struct sim_machine *sim_machine_at(unsigned number)
{
    return number < machines_n ? &machines[number] : NULL;
}

void sim_machine_set_clock(struct sim_machine *machine, int64_t error_us)
{
    machine->realtime_error_us = error_us;
    machine->realtime_set_us = sim_now_us();
    if (error_us < machine->realtime_error_min_us)
        machine->realtime_error_min_us = error_us;
    if (error_us > machine->realtime_error_max_us)
        machine->realtime_error_max_us = error_us;
}

void sim_machine_race_clocks(struct sim_machine *machine, uint64_t gain_us, uint64_t until_us)
{
    machine->race =
        (struct sim_clock_race){sim_now_us(), until_us, gain_us, sim_machine_gained_us(machine)};
}

uint64_t sim_machine_gained_us(const struct sim_machine *machine)
{
    const struct sim_clock_race *race = &machine->race;
    if (sim_now_us() >= race->until_us)
        return race->earlier_gains_us + race->gain_us;
    uint64_t ppm = (sim_now_us() - race->from_us) * 1000000 / (race->until_us - race->from_us);
    return race->earlier_gains_us + race->gain_us / 1000000 * ppm;
}

void sim_machine_suspend(struct sim_machine *machine, uint64_t until_us)
{
    struct sim_faults *f = &machine->faults;
    f->earlier_suspends_us = sim_now_us() - sim_machine_awake_us(machine);
    f->suspended_at_us = sim_now_us();
    f->until_us[SIM_FAULT_SUSPENDED] = sim_max(f->until_us[SIM_FAULT_SUSPENDED], until_us);
    f->until_us[SIM_FAULT_PAUSED] = sim_max(f->until_us[SIM_FAULT_PAUSED], until_us);
}

uint64_t sim_machine_awake_us(const struct sim_machine *machine)
{
    const struct sim_faults *f = &machine->faults;
    uint64_t last_us = sim_min(sim_now_us(), f->until_us[SIM_FAULT_SUSPENDED]) - f->suspended_at_us;
    return sim_now_us() - f->earlier_suspends_us - last_us;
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

void sim_machine_note_delay(struct sim_machine *machine, uint64_t until_us)
{
    if (until_us <= machine->faults.delays_until_us)
        return;
    machine->faults.delays_until_us = until_us;
    if (machine->on_fault_effect)
        machine->on_fault_effect(machine);
}
