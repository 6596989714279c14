/* SPDX-License-Identifier: MIT */
#include "log/admin/reload.h"

#include "base/errors.h"

#define TIMEOUT_MS 5000

struct zn_reload_result zn_reload_replica(zmqnet_node *client, const char *name, bool force)
{
    struct zn_reload_result r = {0};
    r.code = zmqnet_reload(client, name, force, TIMEOUT_MS, &r.status, &r.cause, &r.diag);
    if (r.code != 0)
        return r;
    zmqnet_peers *peers = zmqnet_node_peers(client);
    r.has_other_keys = r.status->keys_hash != zmqnet_peers_keys_hash(peers);
    zmqnet_peers_free(&peers);
    if (r.has_other_keys) {
        r.code = zn_error_set(&r.diag, ZMQNET_ECONFIG,
                              "the replica's peers file contains different keys");
        zmqnet_status_free(&r.status);
    }
    return r;
}
