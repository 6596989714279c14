/* SPDX-License-Identifier: MIT */
/* The part of the diagnosis that concerns no log: connections, peers files, keys, and what the
 * machines of a managed cluster say about their membership. */
#ifndef ZN_LOG_ADMIN_MACHINES_H
#define ZN_LOG_ADMIN_MACHINES_H

#include "log/admin/findings.h"
#include "log/admin/survey.h"

/* A machine that belongs to no cluster lists only itself, and its logs say nothing useful. Returns
 * whether the survey is about such a machine, and then reports that writes fail. */
[[nodiscard]] bool zn_machines_check_outsider(struct zn_findings *f,
                                              const struct zn_survey *survey);
/* Call this after the logs have been examined, because some remedies depend on the verdict. */
void zn_machines_examine(struct zn_findings *f, const struct zn_survey *survey);

#endif
