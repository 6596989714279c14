/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a backup or an export may replace the file at a path that the user has named. It
 * may replace only a file of its own kind, because any other file suggests a mistake in the path.
 */
#ifndef ZN_LOG_BACKUP_OVERWRITE_H
#define ZN_LOG_BACKUP_OVERWRITE_H

#include "zmqnet.h"

enum zn_output_kind {
    ZN_OUTPUT_BACKUP,
    ZN_OUTPUT_JSONL,
    /* Only SQLite can tell an export from another database: see zn_export_is_own_database(). */
    ZN_OUTPUT_SQLITE,
};

/* Returns 0 if the file is missing, empty, a pipe or a character device, or if it starts like a
 * file of this kind, which may be truncated. Otherwise returns ZMQNET_ESTATE, or ZMQNET_ESYSTEM if
 * the file cannot be read. `why` then receives a clause such as "it is not a backup". The name must
 * not be that of a symbolic link. */
[[nodiscard]] int zn_overwrite_check(int dir, const char *name, enum zn_output_kind kind,
                                     struct zmqnet_diag *why);

/* For Sandbox.save() in the packages. `diag` receives a whole message, with the path. */
[[nodiscard]] int zn_overwrite_check_jsonl(const char *path, struct zmqnet_diag *diag);

#endif
