/* SPDX-License-Identifier: MIT */
/*
 * What the groups of one data directory know together about the disks of the other replicas.
 * log/group/room.h has the rules. All zero: nothing is known, and nothing has been told.
 */
#ifndef ZN_DISK_DRIVER_ROOM_LEDGER_H
#define ZN_DISK_DRIVER_ROOM_LEDGER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

struct zn_room_report {
    uint64_t bytes; /* that the disk can still take of entries */
    bool is_short;  /* compaction has failed to make room for some seconds */
};

struct zn_room_ledger {
    uint64_t uncommitted_bytes; /* of the entries in all groups that this replica leads */
    struct zn_peer_room {
        uint64_t reported_us;         /* 0: never */
        struct zn_room_report report; /* of the peer's disk */
        uint64_t told_bytes;          /* what this replica has last reported to the peer */
        uint64_t repeat_us;           /* when it repeats that report */
    } peers[ZN_REPLICAS_MAX];         /* by their indexes in the node */
};

#endif
