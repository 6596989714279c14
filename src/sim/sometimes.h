/* SPDX-License-Identifier: MIT */
/* Which of the rare states that ZN_SOMETIMES() marks (base/simulation.h) the runs have reached. */
#ifndef ZN_SIM_SOMETIMES_H
#define ZN_SIM_SOMETIMES_H

#include <stdbool.h>
#include <stdint.h>

#define SIM_SOMETIMES_MAX 256

/* For each state, the number of runs. */
struct sim_sometimes {
    uint32_t runs[SIM_SOMETIMES_MAX];
};

/* This run counts here. */
void sim_sometimes_open(struct sim_sometimes *of_run);
/* At the console: waits until any process reaches the state with this text, or until that time. */
void sim_sometimes_await(const char *text, uint64_t until_us);
void sim_sometimes_add(struct sim_sometimes *sum, const struct sim_sometimes *of_run);
/* The position of the state with this text; -1: there is none. */
int sim_sometimes_find(const char *text);
const char *sim_sometimes_text(int position);
/* The most common first, so that those which no run has reached end the list. */
void sim_sometimes_print(const struct sim_sometimes *sum);

#endif
