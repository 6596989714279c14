/* SPDX-License-Identifier: MIT */
/*
 * The sizes of the large buffers, which follow the memory of the node (docs/reference/limits.md).
 *
 * Replicas may differ in their memory. So a limit belongs here only if it affects neither what a
 * replica applies, nor which uncommitted entries a follower accepts.
 */
#ifndef ZN_BASE_SCALE_H
#define ZN_BASE_SCALE_H

#include <stdint.h>

/* The buffers have their full size if the node has ZN_FULL_SCALE_BYTES of memory, and their
 * smallest size if it has ZN_SMALLEST_SCALE_BYTES. */
#define ZN_FULL_SCALE_BYTES (UINT64_C(4) << 30)
#define ZN_SMALLEST_SCALE_BYTES (UINT64_C(256) << 20)

/* The size of one buffer. The limits.h of the buffer's layer defines it, as ZN_SIZE_NAME.
 *
 * The charge for a call is halved as often as the buffer that it is charged to, so a small machine
 * accepts as many short calls as a large machine. */
struct zn_scaled_size {
    uint32_t full_bytes;
    uint8_t halvings_max;
};
#define ZN_SCALED(full_bytes, halvings_max) ((struct zn_scaled_size){full_bytes, halvings_max})

/* A zeroed scale gives the full sizes. */
struct zn_scale {
    uint8_t halvings_n;
};

static inline struct zn_scale zn_scale_for(uint64_t memory_bytes)
{
    struct zn_scale scale = {0};
    while (ZN_FULL_SCALE_BYTES >> scale.halvings_n > memory_bytes)
        scale.halvings_n++;
    return scale;
}

static inline uint32_t zn_scaled_bytes(struct zn_scale scale, struct zn_scaled_size size)
{
    uint8_t max = size.halvings_max;
    return size.full_bytes >> (scale.halvings_n < max ? scale.halvings_n : max);
}

#endif
