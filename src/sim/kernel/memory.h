/* SPDX-License-Identifier: MIT */
/*
 * The heap. memory.c defines malloc() and the related functions for the library, so that each block
 * belongs to a simulated process. A block counts towards the heap of that process, and is freed
 * when the process ends. An allocation may be refused. The simulator does not see what libc,
 * jansson and the ciphers allocate for themselves.
 */
#ifndef ZN_SIM_KERNEL_MEMORY_H
#define ZN_SIM_KERNEL_MEMORY_H

#include <stddef.h>

struct sim_process;

/* Allocates memory for the simulator itself. The memory is zeroed and belongs to no process, and
 * the allocation is never refused. */
void *sim_alloc(size_t bytes);
void sim_free(void *block);
/* Grows the array to at least `n` elements, and returns it. New elements are zero. */
void *sim_grow(void *array, size_t *capacity, size_t n, size_t element_bytes);

/* Between sim_memory_begin_own() and sim_memory_end_own(), malloc() behaves like sim_alloc(): the
 * memory belongs to no simulated process, and is never refused. This lets a check use a data
 * structure of the library without changing the run. The thread must not wait meanwhile. */
void sim_memory_begin_own(void);
void sim_memory_end_own(void);

/* While `scarce` is on, SIM_FAULT_SCARCE_MEMORY may make an allocation fail, but only one. The
 * thread must not wait before it has turned `scarce` off again. */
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
