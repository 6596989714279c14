/* SPDX-License-Identifier: MIT */
#include "tools/export/backup.h"

#include <stdio_ext.h>

#include "service/backup.h"

static int apply_to_scan(void *scan, const struct zn_effects *effects)
{
    return zn_scan_apply(scan, effects);
}

int zn_backup_records_open(struct zn_backup_records *backup, const char *path,
                           struct zn_fault *fault)
{
    struct zn_snapshot_reader *file = &backup->file;
    backup->scan = (struct zn_scan){0};
    if (zn_backup_begin(file, path, fault) != 0)
        return fault->code;
    if (!file->needed.is_transactional)
        return zn_fault_refused(
            fault, path,
            "the log is not transactional, so only its own program can read its state");

    __fsetlocking(file->stream, FSETLOCKING_BYCALLER); /* only this thread reads it */
    int rc = zn_scan_open(&backup->scan, file->stream);
    if (rc == 0)
        rc = zn_backup_apply_tail(file, apply_to_scan, &backup->scan);
    zn_bytes_free(&file->unapplied);
    if (file->failed.code != 0) {
        *fault = file->failed;
        return fault->code;
    }
    if (rc == ZMQNET_ENOMEM)
        return zn_fault_io(fault, path, ENOMEM);
    return rc == 0 ? 0 : zn_fault_invalid(fault, path, "records");
}

void zn_backup_records_close(struct zn_backup_records *backup)
{
    zn_scan_close(&backup->scan);
    zn_snapshot_close(&backup->file);
}
