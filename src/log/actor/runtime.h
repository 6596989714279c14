/* SPDX-License-Identifier: MIT */
/* What all actors of one node share. */
#ifndef ZN_LOG_ACTOR_RUNTIME_H
#define ZN_LOG_ACTOR_RUNTIME_H

#include "base/scale.h"
#include "disk/driver/logstore.h"
#include "log/actor/bundles.h"
#include "log/actor/schedule.h"

struct zn_runtime {
    struct zn_schedule schedule;
    struct zn_logstores stores;
    struct zn_bundles bundles;
    /* The connection of the message that was begun last, or 0 if that message is not bundled. */
    uint64_t bundled_to;
    /* Shared threads, for groups that are too numerous to have their own threads. */
    struct zn_pool callback_pool, file_pool;
    /* How many groups the node may have. They divide its limits among themselves. Constant while
     * the node runs. */
    unsigned groups_max;
    struct zn_scale scale;     /* the node's memory scale; constant while the node runs */
    struct zn_scale log_scale; /* the scale for the buffers that each log has to itself */
    /* The total size of the commands that wait for admission, as of each group's last turn. */
    uint64_t waiting_bytes;
    /* The total size of the entries in memory, as of each group's last turn. */
    uint64_t entry_bytes;
    /* The total size of the received snapshot chunks that wait for the disk. */
    uint64_t unwritten_bytes;
    /* The time that is left for snapshots at a clean stop, for all groups together. */
    uint64_t stop_left_us;
    bool must_pin; /* the set of replicas that the actors need connections to has changed */
};

#endif
