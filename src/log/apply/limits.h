/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_APPLY_LIMITS_H
#define ZN_LOG_APPLY_LIMITS_H

#include "base/units.h"

/* A run of the applier is batched if it has so many entries, and recent ones took at most so long
 * each. With fewer its timer would not pay; slower ones should overlap with replication. */
#define ZN_APPLIER_BATCH_ENTRIES_MIN 8
/* A round whose entries are this long begins no further request. */
#define ZN_ROUND_BYTES (4u << 20)
/* The writes in one entry of a large transaction, and how many such entries may be uncommitted. */
#define ZN_STAGED_ENTRY_BYTES (1u << 20)
/* How long a shard waits for other shards to share a fork(), or for its turn in the child. */
#define ZN_FORK_PATIENCE_US (250 * ZN_MS)

#endif
