/* SPDX-License-Identifier: MIT */
/* Which handle serves a request from the channel ZMQNET_CHANNEL_LOG. All of this runs in the
 * loop. */
#ifndef ZN_LOG_HOST_ROUTE_H
#define ZN_LOG_HOST_ROUTE_H

#include "log/host/log.h"
#include "mesh/wire/log_protocol.h"

struct zn_logs;

/* The handle of the group that the request names. If that is a shard which this replica cannot
 * serve, the result is its log, which forwards the request. NULL: no open log has this name, or
 * the request has a log id and this replica has no matching group. */
zmqnet_raft *zn_route(const struct zn_logs *logs, const struct zn_log_request *request,
                      bool was_forwarded);
/* After NULL: tells the caller what is wrong with the name. Returns false if the name is right, and
 * the log is only closed or missing at this replica. */
bool zn_route_explain(const struct zn_logs *logs, const struct zn_log_request *request,
                      char why[ZN_LOG_TEXT_MAX]);
/* Drops the blocking query of this caller, whichever log holds it. */
void zn_route_cancel(const struct zn_logs *logs, struct zn_poller from);

#endif
