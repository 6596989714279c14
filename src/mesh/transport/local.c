/* SPDX-License-Identifier: MIT */
#include "mesh/transport/local.h"

#include <errno.h>
#include <string.h>

#include "base/errors.h"
#include "mesh/transport/exchange.h"
#include "mesh/transport/limits.h"
#include "os/clock.h"
#include "os/fs.h"

int zn_local_explain(const char *data_dir, int error, struct zmqnet_diag *diag)
{
    if (error == ENOTDIR || (error == ENOENT && zn_fs_access(data_dir) != 0))
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, data_dir,
            ": there is no such directory. Give the data directory of a running replica");
    switch (error) {
    case ENOMEM: return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    case ENOENT:
    case ECONNREFUSED:
        return zn_error_set_for_path(diag, ZMQNET_ENEVERSENT, data_dir,
                                     ": no replica is running in this directory. Start the "
                                     "replica, or use a peers file to reach the other replicas");
    case EACCES:
    case EPERM:
        return zn_error_set_for_path(
            diag, ZMQNET_ESECURITY, data_dir,
            ": permission denied, because only users who may write to this directory can connect "
            "to its replica. Run as the replica's user, or use a peers file");
    default:
        return zn_error_set_for_path(
            diag, ZMQNET_ENEVERSENT, data_dir,
            ": the replica in this directory did not answer (%s). Check whether its process is "
            "suspended, or use a peers file to reach the other replicas",
            strerror(error));
    }
}

int zn_local_ask(const char *data_dir, struct zn_local_replica *replica, struct zmqnet_diag *diag)
{
    const struct zn_msg hello = {
        .kind = ZN_HELLO, .version = ZN_PROTOCOL_VERSION, .abilities = ZN_ABILITY_ASKS_PEERS};
    const struct zn_exchange_options options = {.message = &hello,
                                                .until_us = zn_clock_us() + ZN_LOCAL_ASK_US};
    struct zn_exchange exchange = {.data_dir = data_dir};
    *replica = (struct zn_local_replica){0};
    zn_exchange_run(&exchange, 1, &options);
    if (exchange.error != 0)
        return zn_local_explain(data_dir, exchange.error, diag);
    stpcpy(replica->name, exchange.sender);
    int rc = zmqnet_peers_parse((const char *)exchange.answer->data, exchange.answer->bytes,
                                &replica->peers, NULL, 0, NULL);
    zn_blob_drop(&exchange.answer);
    if (rc == 0)
        return 0;
    return zn_local_explain(data_dir, rc == ZMQNET_ENOMEM ? ENOMEM : EPROTO, diag);
}
