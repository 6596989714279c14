/* SPDX-License-Identifier: MIT */
/*
 * Makes one replica reload its peers file, for the operator, and checks the replica's keys
 * afterwards. A successful reload is not enough, because a replica with an old copy of the file
 * would continue to accept a key that the operator has just revoked.
 */
#ifndef ZN_LOG_ADMIN_RELOAD_H
#define ZN_LOG_ADMIN_RELOAD_H

#include "zmqnet.h"

struct zn_reload_result {
    int code; /* `code`, `cause` and `diag` are as from zmqnet_reload() */
    enum zmqnet_cause cause;
    struct zmqnet_diag diag;
    /* The replica's keys differ from the keys in the client's peers file. `code` is then
     * ZMQNET_ECONFIG. */
    bool has_other_keys;
    zmqnet_status *status; /* the caller frees it; NULL unless the code is 0 */
};

/* Reloads the named replica. Blocks for a few seconds at most. */
struct zn_reload_result zn_reload_replica(zmqnet_node *client, const char *name, bool force);

#endif
