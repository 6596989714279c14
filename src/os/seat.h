/* SPDX-License-Identifier: MIT */
/*
 * A seat keeps the address of a handle while one thread closes the handle and opens its successor.
 * A pointer that the program has saved then refers to the successor, instead of dangling.
 */
#ifndef ZN_OS_SEAT_H
#define ZN_OS_SEAT_H

#include <stdlib.h>
#include <string.h>

/* All zero: no address is kept, and the functions below are calloc() and free(). */
struct zn_seat {
    void *at;
    bool is_vacant;
};

/* All handles that take the same seat must have the same size. */
[[nodiscard]] static inline void *zn_seat_take(struct zn_seat *seat, size_t bytes)
{
    if (!seat->is_vacant)
        return calloc(1, bytes);
    seat->is_vacant = false;
    return memset(seat->at, 0, bytes);
}

static inline void zn_seat_leave(struct zn_seat *seat, void *handle)
{
    if (handle && handle == seat->at)
        seat->is_vacant = true;
    else
        free(handle);
}

/* Stops keeping the address, and frees the memory unless a handle has taken it. */
static inline void zn_seat_remove(struct zn_seat *seat)
{
    if (seat->is_vacant)
        free(seat->at);
    *seat = (struct zn_seat){};
}

#endif
