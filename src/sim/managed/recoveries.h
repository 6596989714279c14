/* SPDX-License-Identifier: MIT */
/*
 * Backups and recoveries, for the recipes that end with a recovery. Each recovery is checked:
 *
 *   - The recovered log contains what the terms require. Without a backup, it also contains every
 *     acknowledged append if the cluster had two voters, or if the report says so.
 *   - After a recovery from a backup, the log contains no later append, and the report admits that.
 *   - From a directory, the recovery takes the newest backup that is not corrupt.
 *   - The report counts the dropped machines. Each of them is fenced, and then refuses to recover.
 */
#ifndef ZN_SIM_MANAGED_RECOVERIES_H
#define ZN_SIM_MANAGED_RECOVERIES_H

#include "sim/managed/fleet.h"

/* The lists are links of ledger.h, in the first log. */
struct sim_backup {
    char path[32];  /* on the machine that has taken the backup */
    uint64_t floor; /* a list that the backup contains */
    uint64_t later; /* a list whose last append the backup lacks */
};

struct sim_recovery_terms {
    struct sim_host *survivor;
    const struct sim_backup *backup; /* or nullptr */
    uint64_t floor;                  /* a list that the recovered log must contain, or 0 */
    bool is_reverted;                /* the survivor has lost appends, and cannot know that */
    bool is_certain_loss; /* no machine has the last appends, and the report must say so */
};

/* Backs up all logs into a directory, or only the first log into a file. */
[[nodiscard]] struct sim_backup sim_managed_back_up(struct sim_host *host, bool is_of_all_logs);
/* Recovers at the survivor. Afterwards, each other machine is fenced or empty. */
void sim_managed_recover_on(struct sim_recovery_terms terms);

#endif
