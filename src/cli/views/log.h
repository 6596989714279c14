/* SPDX-License-Identifier: MIT */
#ifndef ZN_CLI_VIEWS_LOG_H
#define ZN_CLI_VIEWS_LOG_H

#include "cli/views/views.h"

/* Each replicated log, with a row for each member; nothing if no answering replica keeps a log. */
void zn_log_text(const struct zn_views *views, struct zn_text *out);
/* Whether every log survives the failure of any one replica. Also true without a log, and for fewer
 * than three members that are all ready. If not, sets *ready to the number of ready members
 * of the first log that does not. */
bool zn_log_tolerates_failure(const struct zn_views *views, size_t *ready);
/* Whether every log has followed our peers file, and is up to date everywhere. If
 * not, `why` gets the reason. */
bool zn_log_is_complete(const struct zn_views *views, struct zn_text *why);

#endif
