/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_APPLY_LIMITS_H
#define ZN_LOG_APPLY_LIMITS_H

#include "base/units.h"

/* A run of the applier is batched only if it has at least this many entries. With fewer entries,
 * the batch's timer would cost more than batching saves. */
#define ZN_APPLIER_BATCH_ENTRIES_MIN 8
/* A round starts no further request once its entries have reached this total size. */
#define ZN_ROUND_BYTES (4u << 20)
/* The size of the writes that go into one entry of a large, staged transaction. */
#define ZN_STAGED_ENTRY_BYTES (1u << 20)
/* How long a shard waits for other shards to share a fork(), or for its turn in the child. */
#define ZN_FORK_PATIENCE_US (250 * ZN_MS)

#endif
