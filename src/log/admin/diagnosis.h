/* SPDX-License-Identifier: MIT */
/*
 * The diagnosis: the one place that decides what the statuses of the replicas mean. The command,
 * the status page, the metrics and the packages only display its report.
 *
 * To add a problem:
 * 1. Add a row to ZMQNET_PROBLEMS in include/zmqnet_health.h, with the next unused value.
 * 2. If a replica can find the problem by itself, add a cause to mesh/wire/condition.h, and its
 *    remedy to replicas.c. Otherwise report the problem with an action: outage.c finds why writes
 *    have stopped, machines.c examines connections, backlog.c timers and tasks, and releases.c the
 *    rollout of a service. A new action also needs a case in the simulator's operator.
 * 3. Add an entry to "Problem codes" in docs/guides/runbook.md.
 * 4. Provoke the problem in a test with real processes, and wait for it with `mesh.reports(CODE)`.
 * tests/process/docs/test_problem_codes.py fails until steps 3 and 4 are done.
 */
#ifndef ZN_LOG_ADMIN_DIAGNOSIS_H
#define ZN_LOG_ADMIN_DIAGNOSIS_H

#include "log/admin/survey.h"

/* Writes the health report for a survey. A replica that was not asked counts as working if a
 * replica that has answered reaches it. `log` is the only log to examine, or NULL for all logs. The
 * report does not point into the survey. Does no I/O, and reads no clock. Returns 0 or
 * ZMQNET_ENOMEM. */
int zn_diagnose(const struct zn_survey *survey, const char *log, zmqnet_health **health);

#endif
