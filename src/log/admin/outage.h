/* SPDX-License-Identifier: MIT */
/*
 * The part of the diagnosis that decides whether writes have stopped, and how far they are from
 * stopping. It reports at most one problem for a log. diagnosis.c reports the causes.
 */
#ifndef ZN_LOG_ADMIN_OUTAGE_H
#define ZN_LOG_ADMIN_OUTAGE_H

#include "log/admin/findings.h"
#include "log/admin/survey.h"

/* Returns whether the log accepts writes, and otherwise reports why not. Sets *spare_n to the
 * number of further machines that may fail. */
bool zn_outage_check_log(struct zn_findings *f, const struct zn_survey_log *r, size_t *spare_n);
/* Returns whether the only machine of a managed cluster has lost data of this log. */
bool zn_outage_has_lost_only_copy(const struct zn_survey_log *r);
/* Reports a mesh without a log in which no replica reaches a majority. Returns how many more
 * machines may fail. */
size_t zn_outage_check_mesh(struct zn_findings *f, const struct zn_survey *survey);
/* Reports that only `working_n` of `of_n` voters are working. `has_data` says whether any replica
 * that answers has the log, from which a recovery could continue. */
void zn_outage_no_majority(struct zn_findings *f, size_t working_n, size_t of_n, bool has_data);

#endif
