/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_RECORDS_LIMITS_H
#define ZN_RECORDS_LIMITS_H

/* The size that is charged for each record in addition to its key and value. It covers the record's
 * header, the allocator's header, and a share of the tree's nodes. */
#define ZN_RECORD_OVERHEAD_BYTES 64
/* The maximum number of key ranges that a blocking query remembers, which must be a power of two,
 * and the number of key bytes that are kept for each bound. */
#define ZN_READ_SET_RANGES_MAX 32
#define ZN_READ_SET_KEY_BYTES 62

#endif
