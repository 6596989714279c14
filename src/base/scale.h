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

#include "base/limits.h"

/* The buffers have their full size with the first amount of memory, and their smallest size with
 * the second. */
#define ZN_FULL_SCALE_BYTES (UINT64_C(4) << 30)
#define ZN_SMALLEST_SCALE_BYTES (UINT64_C(256) << 20)

/* X(name, full size, how often it may be halved). The charge for a call is halved as often as the
 * buffer that it is charged to, so a small machine takes as many short calls as a large one. */
#define ZN_SCALED_SIZES(X)                                                                         \
    X(ENTRIES, ZN_RAFT_LOG_BYTES_MAX, 4)                                                           \
    X(APPENDS, ZN_RAFT_APPEND_BYTES_MAX, 4)                                                        \
    X(ADMISSION, ZN_ADMISSION_BYTES_MAX, 4)                                                        \
    X(CLIENT_CALLS, ZN_RAFT_CLIENT_BYTES_MAX, 2)                                                   \
    X(CLIENT_QUERIES, ZN_QUERY_BYTES_MAX, 2)                                                       \
    X(CLIENT_CALL_CHARGE, ZN_RAFT_CLIENT_APPEND_BYTES, 2)                                          \
    X(HELD_QUERIES, ZN_HELD_BYTES_MAX, 3)                                                          \
    X(HELD_QUERY_CHARGE, ZN_HELD_BYTES_MAX / ZN_HELD_QUERIES_MAX, 3)                               \
    X(FORWARDED, ZN_FORWARDED_BYTES_MAX, 2)                                                        \
    X(UNWRITTEN_CHUNKS, ZN_UNWRITTEN_BYTES_MAX, 4)                                                 \
    X(WAL_RECORD, 2 * ZN_WAL_BATCH_BYTES, 3)                                                       \
    X(REQUEST_TABLE, ZN_CALL_BYTES_MAX, 4)                                                         \
    X(DEDUP_TABLE, ZN_SERVED_BYTES_MAX, 3)                                                         \
    X(PEER_QUEUE, ZN_QUEUE_BYTES_MAX, 2)                                                           \
    X(UNSENT, ZN_UNSENT_BYTES_MAX, 2)                                                              \
    X(CLIENT_BUFFERS, ZN_CLIENT_BYTES_MAX, 3)                                                      \
    X(CLIENT_ALLOWANCES, (ZN_CLIENTS_MAX * ZN_CLIENT_QUOTA_BYTES), 4)                              \
    X(COMMANDS, ZN_COMMAND_BYTES_MAX, 3)                                                           \
    X(QUEUED_MESSAGES, ZN_QUEUED_BYTES_MAX, 4)                                                     \
    X(HTTP_BODIES, ZN_HTTP_BODIES_MAX, 2)

enum zn_scaled_size {
#define X(name, bytes, halvings_max) ZN_SIZE_##name,
    ZN_SCALED_SIZES(X)
#undef X
};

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

static inline uint32_t zn_scaled_bytes(struct zn_scale scale, enum zn_scaled_size size)
{
    static const struct {
        uint32_t bytes;
        uint8_t halvings_max;
    } sizes[] = {
#define X(name, bytes, halvings_max) {bytes, halvings_max},
        ZN_SCALED_SIZES(X)
#undef X
    };
    uint8_t max = sizes[size].halvings_max;
    return sizes[size].bytes >> (scale.halvings_n < max ? scale.halvings_n : max);
}

#endif
