/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_RECORDS_LIMITS_H
#define ZN_RECORDS_LIMITS_H

/* What a record counts for beside its key and its value: its header, the allocator's header, and
 * its share of the tree's nodes. */
#define ZN_RECORD_OVERHEAD_BYTES 64
/* The ranges of keys that a blocking query remembers, a power of two; and the bytes of each
 * bound. */
#define ZN_READ_SET_RANGES_MAX 32
#define ZN_READ_SET_KEY_BYTES 62

#endif
