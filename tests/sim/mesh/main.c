/* SPDX-License-Identifier: MIT */
#include "sim.h"
#include "unit/allocs.h"

int main(int argc, char **argv)
{
    play_with = &sim_simulator;
    sim_allocations = allocs_calls;
    return play_main(argc, argv);
}
