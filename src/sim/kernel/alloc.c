/* SPDX-License-Identifier: MIT */
/* The simulator's own memory, which bypasses the wrappers of memory.c. */
#include <assert.h>
#include <string.h>

#include "sim/kernel/event.h"
#include "sim/kernel/memory.h"

void *__real_malloc(size_t bytes);
void *__real_realloc(void *address, size_t bytes);
void __real_free(void *address);

void *sim_alloc(size_t bytes)
{
    void *block = __real_malloc(bytes);
    assert(block);
    return memset(block, 0, bytes);
}

void sim_free(void *block) { __real_free(block); }

void *sim_grow(void *array, size_t *capacity, size_t n, size_t element_bytes)
{
    if (n <= *capacity)
        return array;
    size_t wanted = (size_t)sim_max(n, 2 * *capacity);
    char *grown = __real_realloc(array, wanted * element_bytes);
    assert(grown);
    memset(grown + *capacity * element_bytes, 0, (wanted - *capacity) * element_bytes);
    *capacity = wanted;
    return grown;
}
