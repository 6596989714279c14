/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VIEWS_LOG_H
#define ZN_TOOLS_CLI_VIEWS_LOG_H

#include "log/admin/survey.h"
#include "tools/text/text.h"

/* Appends a table for each replicated log, with a row for each member. Appends nothing if none of
 * the replicas that answered keeps a log. */
void zn_log_text(const struct zn_survey *survey, struct zn_text *out);

#endif
