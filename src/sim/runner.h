/* SPDX-License-Identifier: MIT */
/* Runs each plan in a child process, so that runs share no state, and a crash is an outcome like
 * any other. */
#ifndef ZN_SIM_RUNNER_H
#define ZN_SIM_RUNNER_H

#include <sys/types.h>

#include "sim/run.h"

struct sim_child {
    pid_t pid;
    struct sim_outcome *shared;
};

struct sim_child sim_runner_start(const struct sim_plan *plan,
                                  const struct sim_run_options *options);
/* Waits until any child has exited, and returns its pid. The caller must still call
 * sim_runner_finish() for that child. */
pid_t sim_runner_wait_any(void);
struct sim_outcome sim_runner_finish(struct sim_child child);

static inline struct sim_outcome sim_runner_run(const struct sim_plan *plan,
                                                const struct sim_run_options *options)
{
    return sim_runner_finish(sim_runner_start(plan, options));
}

#endif
