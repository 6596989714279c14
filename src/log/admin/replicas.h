/* SPDX-License-Identifier: MIT */
/* The part of the diagnosis that gives each cause in the condition of a replica its remedy. */
#ifndef ZN_LOG_ADMIN_REPLICAS_H
#define ZN_LOG_ADMIN_REPLICAS_H

#include "log/admin/findings.h"
#include "log/admin/survey.h"

/* Reports the faults and the warnings of a replica. `own` is its status of the log. */
void zn_replicas_examine(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                         const struct zmqnet_raft_status *own);
/* Reports why a replica without a fault does not follow the log. Call it only for a log that
 * accepts writes, because no replica can follow a log that has stopped. */
void zn_replicas_examine_progress(struct zn_findings *f, const struct zn_survey_log *r,
                                  const char *name, const struct zmqnet_raft_status *own);

#endif
