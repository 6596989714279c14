/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_STATUS_H
#define ZN_TOOLS_TEXT_STATUS_H

#include "mesh/wire/status_fields.h"
#include "tools/text/text.h"
#include "zmqnet_health.h"

/* Returns the replica's first replicated log that is not ready, or NULL if all are ready. */
const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status);
/* Adds a replica's status to an open JSON object. */
void zn_status_json(const zmqnet_status *status, struct zn_text *out);
/* Adds a health report to an open JSON object. */
void zn_health_json(const zmqnet_health *health, struct zn_text *out);
/* Adds to an open JSON object the services of each replica that answered the report. */
void zn_services_json(const zmqnet_health *health, struct zn_text *out);

#endif
