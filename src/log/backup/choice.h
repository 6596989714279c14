/* SPDX-License-Identifier: MIT */
/*
 * Chooses the backup of one log in a directory, which may contain anything else. Only the labels in
 * the files decide, because names can be changed and clocks can be wrong.
 *
 *   1. A backup of another installation qualifies only if the caller allows that.
 *   2. A backup is in the history of the present log if it is of that log, or of an ancestor up to
 *      the entry at which the present log was restored. If such a backup exists, no backup of
 *      another branch qualifies, because a restore has abandoned that branch.
 *   3. A restored log is newer than its ancestors. Within one log, the term and then the index of
 *      the last entry decide (log/protocols/survivors.h).
 *   4. Nothing is chosen if these rules cannot order the backups that qualify, because only a
 *      person knows which of two unrelated logs has the right data.
 *   5. A backup that is damaged, or that the caller rejects, is skipped for the next older one. A
 *      backup that cannot be read is not skipped, because the error may pass.
 */
#ifndef ZN_LOG_BACKUP_CHOICE_H
#define ZN_LOG_BACKUP_CHOICE_H

#include <limits.h>

#include "disk/files/snapshot_file.h"

/* Follows the path of a backup, and takes the cause. */
#define ZN_UNREADABLE_BACKUP_FORMAT                                                                \
    " cannot be read: %s. Nothing was changed. Remove that cause, or pass another backup file"

struct zn_choice_options {
    const char *dir;
    const char *log;
    struct zn_identity present; /* all zero if the replica has lost the log, or never had it */
    uint64_t restored_index;    /* the last entry of the backup from which `present` began, or 0 */
    bool takes_other_installation;
    /* Tries to use a backup. Returns 0 to choose it, or the code of `why`. ZMQNET_ECONFIG skips the
     * backup, and any other error ends the search. */
    int (*use)(const char *path, struct zmqnet_diag *why, void *arg);
    /* Receives each backup that is skipped, because the texts below have room for only a few. */
    void (*on_skip)(const char *name, const char *why, void *arg);
    void *arg;
};

struct zn_choice {
    char name[NAME_MAX + 1]; /* of the chosen file; "": the directory has no backup of the log */
    struct zn_identity identity;
    /* The skipped backups that are or may be newer than the chosen one, with the reasons; or "". */
    char skipped[330];
};

/* Returns whether both logs are known, and belong to different installations. */
[[nodiscard]] bool zn_choice_is_foreign(const struct zn_identity *a, const struct zn_identity *b);

/* Blocks. Returns 0, or the code of `diag`, which lists the candidates if none could be chosen. The
 * code is ZMQNET_EHASDATA if rule 1 has excluded all of them. */
[[nodiscard]] int zn_choice_make(struct zn_choice *choice, const struct zn_choice_options *options,
                                 struct zmqnet_diag *diag);

#endif
