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
    uint64_t
        bundled_to; /* the connection of the message that was last begun; 0: it is not bundled */
    /* The threads of groups that are too many to have threads of their own. */
    struct zn_pool callback_pool, file_pool;
    /* How many groups the node may have. They divide its limits among themselves. Constant while
     * the node runs. */
    unsigned groups_max;
    struct zn_scale scale;     /* likewise constant */
    struct zn_scale log_scale; /* for what each log has of its own */
    uint64_t waiting_bytes; /* of commands that wait for admission, as of each group's last turn */
    uint64_t entry_bytes;   /* of entries in memory, as of each group's last turn */
    uint64_t unwritten_bytes; /* of received snapshot chunks that wait for the disk */
    uint64_t stop_left_us; /* of the time for snapshots at a clean stop, for all groups together */
    bool must_pin;         /* the set of replicas that the actors need connections to has changed */
};

#endif
