/* SPDX-License-Identifier: MIT */
/* The part of the diagnosis that examines the timers, tasks and idempotency keys of a service. */
#ifndef ZN_LOG_ADMIN_BACKLOG_H
#define ZN_LOG_ADMIN_BACKLOG_H

#include "log/admin/findings.h"
#include "log/admin/survey.h"

/* Reports failing and waiting work once for the log, and overdue attempts once for each machine. */
void zn_backlog_examine(struct zn_findings *f, const struct zn_survey_log *r);

#endif
