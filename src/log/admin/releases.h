/* SPDX-License-Identifier: MIT */
/* The part of the diagnosis that examines how the releases of a service stand to its data. */
#ifndef ZN_LOG_ADMIN_RELEASES_H
#define ZN_LOG_ADMIN_RELEASES_H

#include "log/admin/findings.h"
#include "log/admin/survey.h"

/* For a log that has a leader. Returns whether it has reported that writes wait for a migration,
 * for an import, or for a release that can execute them. */
bool zn_releases_check_writes(struct zn_findings *f, const struct zn_survey_log *r);
/* Reports each machine whose release does not execute, or has not been upgraded yet. */
void zn_releases_examine(struct zn_findings *f, const struct zn_survey_log *r);

#endif
