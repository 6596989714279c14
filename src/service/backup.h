/* SPDX-License-Identifier: MIT */
/* The steps that all readers of a service's backup share. */
#ifndef ZN_SERVICE_BACKUP_H
#define ZN_SERVICE_BACKUP_H

#include "disk/files/snapshot_file.h"
#include "records/records.h"
#include "zmqnet_service.h"

/* Opens a backup, and reads up to the start of its saved state. Returns 0 or the code of `fault`.
 * Call zn_snapshot_close() even after an error. */
int zn_backup_begin(struct zn_snapshot_reader *reader, const char *path, struct zn_fault *fault);

/* A backup that was taken without a leader ends with entries that were not applied yet. Calls
 * `apply` with the effects of each entry that a restore would apply. Call this after the saved
 * state has been read. Returns 0, or the first error. */
int zn_backup_apply_tail(const struct zn_snapshot_reader *reader,
                         int (*apply)(void *store, const struct zn_effects *effects), void *store);

/* Like zmqnet_backup_open(), but the path may also be the subdirectory of a log whose replica is
 * not running. The result then has the log's snapshot and all later entries, even uncommitted ones,
 * because the replica may commit those when it starts. Changes no file. */
int zn_backup_open_any(zmqnet_backup **backup, const char *path, struct zmqnet_diag *diag);

#endif
