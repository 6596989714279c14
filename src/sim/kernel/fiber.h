/* SPDX-License-Identifier: MIT */
/* Coroutines with a stack each, so that code which blocks runs unchanged in one real thread. */
#ifndef ZN_SIM_KERNEL_FIBER_H
#define ZN_SIM_KERNEL_FIBER_H

#include <stdbool.h>
#include <stddef.h>

struct sim_fiber;

/* The first sim_fiber_resume() calls `run`. */
struct sim_fiber *sim_fiber_new(void (*run)(void));
/* From outside any fiber: runs this one until it suspends itself (true) or returns (false). */
bool sim_fiber_resume(struct sim_fiber *fiber);
void sim_fiber_suspend(void);
/* Nothing on the stack of a suspended fiber is unwound, as after SIGKILL. */
void sim_fiber_free(struct sim_fiber *fiber);

/* Before the first fiber. Otherwise a stack has 1 MiB. */
void sim_fiber_set_stack_bytes(size_t bytes);

#endif
