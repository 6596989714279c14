/* SPDX-License-Identifier: MIT */
/* Coroutines with a stack each, so that code which blocks runs unchanged in one real thread. */
#ifndef ZN_SIM_KERNEL_FIBER_H
#define ZN_SIM_KERNEL_FIBER_H

#include <stddef.h>

struct sim_fiber;

/* Creates a fiber. The first sim_fiber_resume() calls `run`. */
struct sim_fiber *sim_fiber_new(void (*run)(void));
/* Runs the fiber. Returns true when the fiber suspends itself, and false when its function returns.
 * Must be called from outside any fiber. */
bool sim_fiber_resume(struct sim_fiber *fiber);
void sim_fiber_suspend(void);
/* Frees the fiber. The stack of a suspended fiber is not unwound, as after SIGKILL. */
void sim_fiber_free(struct sim_fiber *fiber);

/* Returns whether a fiber is running, and `data` points into its stack. */
bool sim_fiber_stack_contains(const void *data);

/* Sets the size of each fiber's stack, which is 1 MiB by default. Must be called before the first
 * fiber is created. */
void sim_fiber_set_stack_bytes(size_t bytes);

#endif
