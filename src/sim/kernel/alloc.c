/* SPDX-License-Identifier: MIT */
/* The simulator's own memory, which bypasses the accounting of memory.c. */
#include <assert.h>
#include <dlfcn.h>
#include <string.h>

#include "sim/kernel/event.h"
#include "sim/kernel/memory.h"

/* dlsym() does not see the hidden definitions of memory.c. It finds the allocator that libc itself
 * uses, which may be that of a sanitizer or of the program. */
const struct sim_heap *sim_real_heap(void)
{
    static struct sim_heap heap;
    if (!heap.malloc) {
        heap = (struct sim_heap){
            .malloc = dlsym(RTLD_DEFAULT, "malloc"),
            .calloc = dlsym(RTLD_DEFAULT, "calloc"),
            .realloc = dlsym(RTLD_DEFAULT, "realloc"),
            .aligned_alloc = dlsym(RTLD_DEFAULT, "aligned_alloc"),
            .free = dlsym(RTLD_DEFAULT, "free"),
        };
        assert(heap.malloc && heap.calloc && heap.realloc && heap.aligned_alloc && heap.free);
    }
    return &heap;
}

void *sim_alloc(size_t bytes)
{
    void *block = sim_real_heap()->malloc(bytes);
    assert(block);
    return memset(block, 0, bytes);
}

void sim_free(void *block) { sim_real_heap()->free(block); }

void *sim_grow(void *array, size_t *capacity, size_t n, size_t element_bytes)
{
    if (n <= *capacity)
        return array;
    size_t wanted = (size_t)sim_max(n, 2 * *capacity);
    char *grown = sim_real_heap()->realloc(array, wanted * element_bytes);
    assert(grown);
    memset(grown + *capacity * element_bytes, 0, (wanted - *capacity) * element_bytes);
    *capacity = wanted;
    return grown;
}
