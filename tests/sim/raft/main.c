/* SPDX-License-Identifier: MIT */
/* zmqnet-raft-sim: the proof of src/raft. */
#include "sim/harness/play.h"

int main(int argc, char **argv)
{
    play_with = &log_simulator;
    return play_main(argc, argv);
}
