/* SPDX-License-Identifier: MIT */
/* The records that a restore of a backup file would produce. */
#ifndef ZN_TOOLS_EXPORT_BACKUP_H
#define ZN_TOOLS_EXPORT_BACKUP_H

#include "disk/files/snapshot_file.h"
#include "records/scan.h"

struct zn_backup_records {
    struct zn_snapshot_reader file;
    struct zn_scan scan;
};

/* Opens the backup of a transactional log, and verifies the whole file. Returns 0 or the code of
 * *fault. `path` is not copied, and the struct must not move. Call zn_backup_records_close() even
 * after an error. */
int zn_backup_records_open(struct zn_backup_records *backup, const char *path,
                           struct zn_fault *fault);
void zn_backup_records_close(struct zn_backup_records *backup);

#endif
