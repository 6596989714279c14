/* SPDX-License-Identifier: MIT */
/*
 * The heap. memory.c defines malloc() and its kin for the library, so that each block belongs to a
 * simulated process: it counts for that process, may be refused, and is gone when the process is.
 * What libc, jansson and the ciphers allocate for themselves is not seen.
 */
#ifndef ZN_SIM_KERNEL_MEMORY_H
#define ZN_SIM_KERNEL_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

struct sim_process;

/* The simulator's own memory: zeroed, never refused, and of no process. */
void *sim_alloc(size_t bytes);
void sim_free(void *block);
/* Returns the array with at least `n` elements, of which the new ones are zero. */
void *sim_grow(void *array, size_t *capacity, size_t n, size_t element_bytes);

/* Between these two calls, malloc() also returns the simulator's own memory. This lets a check use
 * a data structure of the library without changing the run. The thread must not wait meanwhile. */
void sim_memory_begin_own(void);
void sim_memory_end_own(void);

/* Exposes the following allocations to SIM_FAULT_SCARCE_MEMORY, until one of them has failed. The
 * thread must not wait before it has turned this off again. */
void sim_memory_set_scarce(bool scarce);

void sim_memory_open(void);
void sim_memory_release(struct sim_process *process);

/* The allocator of the real process. */
struct sim_heap {
    void *(*malloc)(size_t bytes);
    void *(*calloc)(size_t n, size_t bytes);
    void *(*realloc)(void *address, size_t bytes);
    void *(*aligned_alloc)(size_t alignment, size_t bytes);
    void (*free)(void *address);
};

const struct sim_heap *sim_real_heap(void);

#endif
