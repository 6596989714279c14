/* SPDX-License-Identifier: MIT */
/*
 * Whether a log that no replica has may start. An empty data directory looks the same at a first
 * start as after a boot without the disk, and a log that starts again from nothing repeats its
 * results. So a replica that other machines can reach waits for an explicit request.
 *
 * Each replica takes a stance when it opens the log. bootstrap.h combines the stances of the
 * participants: a log starts if one of them has a request, or if one is willing and none objects.
 */
#ifndef ZN_LOG_PROTOCOLS_CREATION_H
#define ZN_LOG_PROTOCOLS_CREATION_H

#include "base/log_past.h"

/* The values are part of the wire format. A replica of 0.5.0 is always willing. */
enum zn_stance {
    ZN_STANCE_WILLING = 0,   /* the log may start by itself */
    ZN_STANCE_PASSIVE = 1,   /* this replica cannot tell, and follows the other participants */
    ZN_STANCE_OBJECTS = 2,   /* only a request may start the log */
    ZN_STANCE_REQUESTED = 3, /* the operator has asked for the log at this replica */
};

struct zn_creation_facts {
    bool is_requested;  /* by the option `create`, or by zmqnet_cluster_create() */
    bool is_reachable;  /* the replica, or its peers file, has an address other than loopback */
    bool restores;      /* the option `restore` is set */
    bool has_backups;   /* the directory of the scheduled backups has a backup of this log */
    bool has_other_log; /* the data directory has another log, so its disk is mounted */
    enum zn_log_past past;
};

[[nodiscard]] enum zn_stance zn_creation_stance(const struct zn_creation_facts *facts);

#endif
