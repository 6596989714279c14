/* SPDX-License-Identifier: MIT */
/* os/clock.h and os/entropy.h. */
#include "os/clock.h"

#include <assert.h>

#include "os/entropy.h"
#include "sim/kernel/process.h"

uint64_t zn_clock_read_us(clockid_t clock)
{
    const struct sim_machine *machine = sim_this_machine();
    uint64_t elapsed_us = sim_machine_to_local_us(machine, sim_now_us());
    uint64_t gained_us = sim_machine_gained_us(machine);
    if (clock == CLOCK_REALTIME)
        return SIM_EPOCH_US + (uint64_t)machine->realtime_error_us + elapsed_us + gained_us;
    assert(clock == CLOCK_BOOTTIME || clock == CLOCK_MONOTONIC);
    if (clock == CLOCK_MONOTONIC)
        elapsed_us = sim_machine_to_local_us(machine, sim_machine_awake_us(machine));
    return machine->monotonic_offset_us + elapsed_us + gained_us;
}

uint64_t zn_clock_us(void) { return zn_clock_read_us(ZN_CLOCK); }

void zn_entropy(void *out, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)out)[i] = (uint8_t)sim_random_u64();
}
