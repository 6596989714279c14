/* SPDX-License-Identifier: MIT */
/* Counts the runs that reach each rare state that ZN_SOMETIMES() marks (base/simulation.h). */
#ifndef ZN_SIM_SOMETIMES_H
#define ZN_SIM_SOMETIMES_H

#include <stdint.h>

#define SIM_SOMETIMES_MAX 384

/* For each state, the number of runs that have reached it. */
struct sim_sometimes {
    uint32_t runs[SIM_SOMETIMES_MAX];
};

/* Makes the current run record the states that it reaches in `of_run`. */
void sim_sometimes_open(struct sim_sometimes *of_run);
/* Waits until any process reaches the state with this text, or until `until_us`. Runs at the
 * console. */
void sim_sometimes_await(const char *text, uint64_t until_us);
void sim_sometimes_add(struct sim_sometimes *sum, const struct sim_sometimes *of_run);
/* Returns the position of the state with this text, or -1 if there is no such state. */
int sim_sometimes_find(const char *text);
const char *sim_sometimes_text(int position);
/* Prints the states with the most common first, so that states which no run has reached are
 * last. */
void sim_sometimes_print(const struct sim_sometimes *sum);

#endif
