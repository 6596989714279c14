/* SPDX-License-Identifier: MIT */
/*
 * An operator's reload of one replica. That the replica has read its file is not enough: if that is
 * an old copy, it goes on accepting a key that the operator has just revoked.
 */
#ifndef ZN_LOG_ADMIN_RELOAD_H
#define ZN_LOG_ADMIN_RELOAD_H

#include "zmqnet.h"

struct zn_reload_result {
    int code; /* this, `cause` and `diag` as from zmqnet_reload() */
    enum zmqnet_cause cause;
    struct zmqnet_diag diag;
    bool has_other_keys;   /* than the client's peers file; the code is ZMQNET_ECONFIG */
    zmqnet_status *status; /* the caller frees it; NULL unless the code is 0 */
};

/* Blocks for a few seconds at most. */
struct zn_reload_result zn_reload_replica(zmqnet_node *client, const char *name, bool force);

#endif
