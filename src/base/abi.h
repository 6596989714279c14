/* SPDX-License-Identifier: MIT */
/*
 * Structs that the caller allocates, and that may be smaller or larger than this library's. The
 * rules are those of openat2(2), "Extensibility". CONTRIBUTING.md says how a struct grows.
 */
#ifndef ZN_BASE_ABI_H
#define ZN_BASE_ABI_H

#include <string.h>

#include "base/limits.h"
#include "zmqnet.h"

/* The size of a struct as of the release in which `member` was its last. */
#define ZN_SIZE_THROUGH(type, member)                                                              \
    ((offsetof(type, member) + sizeof((type *)0)->member + alignof(size_t) - 1) &                  \
     ~(alignof(size_t) - 1))

/* The size of each public struct in release 0.5. The functions of the symbol version ZMQNET_0.5
 * assume this size if the caller leaves the struct's `size` member 0. */
#define ZN_OPTIONS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_options, local_replica)
#define ZN_CHANNEL_OPTIONS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_channel_options, arg)
#define ZN_CALLBACKS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_callbacks, arg)
#define ZN_CALL_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_call, follow_up)
#define ZN_RAFT_OPTIONS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_raft_options, backups)
#define ZN_RAFT_CALL_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_raft_call, authority)
#define ZN_SERVICE_OPTIONS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_service_options, set_aside)
#define ZN_CLUSTER_OPTIONS_SIZE_0_5 ZN_SIZE_THROUGH(struct zmqnet_cluster_options, arg)

/* The text of the diagnostic for an invalid struct. It follows the name of the function. */
#define ZN_ABI_PROBLEM "options.size is wrong, or an option requires a newer version of the library"

/* Copies the caller's struct, which begins with its size, to the library's struct. Members that the
 * caller's struct lacks are set to zero; if `theirs` is NULL, all members are. A size of 0 stands
 * for `least_size`. Returns 0, or ZMQNET_EINVAL if the size is impossible or a member unknown to
 * this library is set. The function is inline, so that the usual case is a copy of constant
 * length. */
static inline int zn_abi_copy_in(void *ours, size_t our_size, const void *theirs, size_t least_size)
{
    memset(ours, 0, our_size);
    if (!theirs)
        return 0;
    size_t size;
    memcpy(&size, theirs, sizeof size);
    if (size == 0) {
        memcpy(ours, theirs, least_size);
        return 0;
    }
    if (size < least_size || size > ZN_STRUCT_BYTES_MAX)
        return ZMQNET_EINVAL;
    for (size_t i = our_size; i < size; i++)
        if (((const unsigned char *)theirs)[i] != 0)
            return ZMQNET_EINVAL;
    memcpy(ours, theirs, size < our_size ? size : our_size);
    memcpy(ours, &our_size, sizeof our_size); /* the copy may be passed on */
    return 0;
}

/* Copies our struct to the caller's. Members that we lack are zero. */
static inline void zn_abi_copy_out(void *theirs, size_t their_size, const void *ours,
                                   size_t our_size)
{
    memset(theirs, 0, their_size);
    memcpy(theirs, ours, their_size < our_size ? their_size : our_size);
}

#endif
