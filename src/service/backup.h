/* SPDX-License-Identifier: MIT */
/* The steps that all readers of a service's backup share. */
#ifndef ZN_SERVICE_BACKUP_H
#define ZN_SERVICE_BACKUP_H

#include "disk/files/snapshot_file.h"
#include "records/records.h"

/* Opens a backup, and reads up to the start of its saved state. Returns 0 or the code of `fault`.
 * Call zn_snapshot_close() even after an error. */
int zn_backup_begin(struct zn_snapshot_reader *reader, const char *path, struct zn_fault *fault);

/* A backup that was taken without a leader ends with entries that were not applied yet. Calls
 * `apply` with the effects of each entry that a restore would apply. Call this after the saved
 * state has been read. Returns 0, or the first error. */
int zn_backup_apply_tail(const struct zn_snapshot_reader *reader,
                         int (*apply)(void *store, const struct zn_effects *effects), void *store);

#endif
