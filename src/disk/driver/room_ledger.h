/* SPDX-License-Identifier: MIT */
/*
 * The shared knowledge of all groups in one data directory about the free disk space of the other
 * replicas. log/group/room.h describes the rules. In a zeroed ledger, no report has been received
 * or sent.
 */
#ifndef ZN_DISK_DRIVER_ROOM_LEDGER_H
#define ZN_DISK_DRIVER_ROOM_LEDGER_H

#include <stdint.h>

#include "base/limits.h"

struct zn_room_report {
    uint64_t bytes; /* how many bytes of entries the disk can still store */
    bool is_short;  /* compaction has failed to make room for some seconds */
};

struct zn_room_ledger {
    /* The size of the uncommitted entries in all groups that this replica leads. */
    uint64_t uncommitted_bytes;
    struct zn_peer_room {
        uint64_t reported_us;         /* when the peer last reported; 0: never */
        struct zn_room_report report; /* the peer's last report about its disk */
        uint64_t told_bytes;          /* what this replica has last reported to the peer */
        uint64_t repeat_us;           /* when this replica will repeat its report to the peer */
    } peers[ZN_REPLICAS_MAX];         /* indexed by the peer's index in the node */
};

#endif
