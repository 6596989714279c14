/* SPDX-License-Identifier: MIT */
#ifndef ZN_CLI_VIEWS_LOG_H
#define ZN_CLI_VIEWS_LOG_H

#include "format/text.h"
#include "service/survey.h"

/* Each replicated log, with a row for each member; nothing if no answering replica keeps a log. */
void zn_log_text(const struct zn_survey *survey, struct zn_text *out);

#endif
