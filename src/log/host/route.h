/* SPDX-License-Identifier: MIT */
/* Which handle serves a request from the channel ZMQNET_CHANNEL_LOG. All of this runs in the
 * loop. */
#ifndef ZN_LOG_HOST_ROUTE_H
#define ZN_LOG_HOST_ROUTE_H

#include "log/host/log.h"
#include "mesh/wire/log_protocol.h"

struct zn_logs;

/* Returns the handle of the group that the request names. If that is a shard which this replica
 * cannot serve, returns the handle of the shard's log, which forwards the request. Returns NULL if
 * no open log has this name, or if the request has a log id and this replica has no matching
 * group. */
zmqnet_raft *zn_route(const struct zn_logs *logs, const struct zn_log_request *request,
                      bool was_forwarded);
/* After zn_route() has returned NULL, writes to `why` what is wrong with the requested name.
 * Returns false if the name is right, and the log is only closed or missing at this replica. */
bool zn_route_explain(const struct zn_logs *logs, const struct zn_log_request *request,
                      char why[ZN_LOG_TEXT_MAX]);
/* Drops the blocking query of this caller, whichever log holds it. */
void zn_route_cancel(const struct zn_logs *logs, struct zn_poller from);

#endif
