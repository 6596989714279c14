/* SPDX-License-Identifier: MIT */
/*
 * Structs that the caller allocates. Their size is the same in all releases of one soversion. The
 * caller states the size only so that a binding with a wrong idea of a struct gets an error.
 */
#ifndef ZN_BASE_ABI_H
#define ZN_BASE_ABI_H

#include <string.h>

#include "zmqnet.h"

/* The text of the diagnostic for an invalid struct. It follows the name of the function. */
#define ZN_ABI_PROBLEM "options.size is wrong. Set it to 0, and compile with this library's headers"

/* Copies the caller's struct, which begins with its size. If `theirs` is NULL, all members are
 * zero. Returns 0, or ZMQNET_EINVAL if the size is neither 0 nor `our_size`. The function is
 * inline, so that the copy has a constant length. */
static inline int zn_abi_copy_in(void *ours, size_t our_size, const void *theirs)
{
    size_t size = 0;
    if (theirs)
        memcpy(&size, theirs, sizeof size);
    bool is_valid = size == 0 || size == our_size;
    if (theirs && is_valid)
        memcpy(ours, theirs, our_size);
    else
        memset(ours, 0, our_size);
    return is_valid ? 0 : ZMQNET_EINVAL;
}

/* Copies our struct to the caller's. Members that we lack are zero. */
static inline void zn_abi_copy_out(void *theirs, size_t their_size, const void *ours,
                                   size_t our_size)
{
    memset(theirs, 0, their_size);
    memcpy(theirs, ours, their_size < our_size ? their_size : our_size);
}

#endif
