/* SPDX-License-Identifier: MIT */
/* Arrays on the heap that grow with use. A node may have a thousand logs, most of them idle. */
#ifndef ZN_BASE_ARRAY_H
#define ZN_BASE_ARRAY_H

#include <stddef.h>
#include <stdint.h>

#define ZN_ARRAY_FIRST_N 8

/* Returns the new capacity for an array of capacity `n` that must hold `needed` items. The capacity
 * doubles until it is large enough, but never exceeds `max`. */
static inline uint32_t zn_array_capacity(uint32_t n, uint32_t needed, uint32_t max)
{
    uint64_t capacity = n < ZN_ARRAY_FIRST_N ? ZN_ARRAY_FIRST_N : n;
    while (capacity < needed)
        capacity *= 2;
    return capacity < max ? (uint32_t)capacity : max;
}

/* Changes the length of `array`, a pointer that may be NULL, from n items to new_n > 0. New items
 * are zeroed. Returns false, and changes nothing, if out of memory. Shrinking never fails. */
#define ZN_ARRAY_RESIZE(array, n, new_n) zn_array_resize(&(array), sizeof *(array), n, new_n)
bool zn_array_resize(void *pointer, size_t item_bytes, size_t n, size_t new_n);

#endif
