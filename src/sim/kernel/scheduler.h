/* SPDX-License-Identifier: MIT */
/* The scheduler for the threads of process.h. It is separate from process.c because it lies below
 * the descriptors and the heap, which process.c releases when a process ends. */
#ifndef ZN_SIM_KERNEL_SCHEDULER_H
#define ZN_SIM_KERNEL_SCHEDULER_H

#include "sim/kernel/process.h"

/* Starts the main thread of the process, which calls `run`. */
void sim_scheduler_add(struct sim_process *process, void *(*run)(void *), void *arg);
/* Discards all threads of the process without unwinding their stacks. */
void sim_scheduler_remove(struct sim_process *process);

#endif
