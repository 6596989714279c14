/* SPDX-License-Identifier: MIT */
/*
 * The library changes a record store without calling the program. So that a subject can still check
 * every state of a transactional log, base/hook.h sends the applier's calls through
 * whitebox/record_hooks.c, which tells the subject. Both kinds of subject use these hooks.
 */
#ifndef ZN_SIM_RECORD_HOOKS_H
#define ZN_SIM_RECORD_HOOKS_H

#include "sim/world.h"

/* An entry of a transactional log, other than a configuration or a no-op. */
struct sim_effects {
    struct zmqnet_entry entry; /* without a body; all zero for an entry from a backup's tail */
    /* Whether this is the first or the last entry of its transaction. A retry is neither. */
    bool is_first, is_last;
    bool is_staged;   /* it has writes, and is not the last one */
    bool resets_time; /* ZN_EFFECTS_RESETS_TIME */
    int code;         /* `code`, `reply` and `reply_bytes` are valid only if `is_last` */
    const void *reply;
    size_t reply_bytes;
};

/* The callbacks through which a subject sees a record store before and after each entry and each
 * load of a snapshot. They run in the thread of the log's callbacks. */
struct sim_record_observer {
    /* Returns false to stop the replica before the entry, as ZMQNET_CANNOT_APPLY does. */
    bool (*before_entry)(struct sim_host_log *log, const struct sim_effects *effects,
                         zmqnet_txn *txn);
    void (*after_entry)(struct sim_host_log *log, const struct sim_effects *effects,
                        zmqnet_txn *txn);
    /* May be NULL. */
    void (*before_load)(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot);
    /* `txn` is NULL if loading has failed. */
    void (*after_load)(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                       zmqnet_txn *txn);
};

/* Adds a record at this replica alone, as a stray write of the program might. */
void sim_records_spoil(zmqnet_txn *txn, const char *key, uint64_t value);

#endif
