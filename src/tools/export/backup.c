/* SPDX-License-Identifier: MIT */
#include "tools/export/backup.h"

#include <stdio_ext.h>

#include "os/entropy.h"
#include "raft/limits.h"
#include "zmqnet_raft.h"

static int skip_sessions(struct zn_snapshot_reader *file, struct zn_fault *fault)
{
    struct zn_sessions *sessions;
    if (zn_sessions_open(&sessions, ZN_RAFT_ANSWERS_MAX, ZMQNET_ENTRY_MAX, zn_rand_incarnation()))
        return zn_fault_io(fault, file->input.name, ENOMEM);
    int rc = zn_snapshot_load_sessions(file, sessions, fault);
    zn_sessions_close(&sessions);
    return rc;
}

/* A backup that was taken without a leader ends with entries, which a restore would apply. */
static int apply_tail(const struct zn_bytes *tail, struct zn_scan *scan)
{
    if (tail->n == 0)
        return 0;
    struct zn_reader in = {tail->data, tail->data + tail->n};
    int rc = 0;
    while (rc == 0 && zn_reader_left(&in) > 0) {
        struct zn_entries entries = {0};
        struct zn_effects effects;
        uint64_t index;
        rc = zn_snapshot_take_unapplied(&in, &index, &entries);
        const struct zn_raft_command *command = rc == 0 ? entries.at[0].command : NULL;
        if (command && !zn_raft_is_configuration(command)) {
            if (!zn_effects_decode(command->body, command->bytes, &effects))
                rc = ZMQNET_EPROTO;
            else if (effects.flags != ZN_EFFECTS_RETRY)
                rc = zn_scan_apply(scan, &effects);
        }
        zn_entries_free(&entries);
    }
    return rc;
}

int zn_backup_records_open(struct zn_backup_records *backup, const char *path,
                           struct zn_fault *fault)
{
    struct zn_snapshot_reader *file = &backup->file;
    backup->scan = (struct zn_scan){0};
    if (zn_snapshot_open_backup(file, path, fault) != 0 ||
        zn_snapshot_begin_payload(file, fault) != 0 || skip_sessions(file, fault) != 0)
        return fault->code;
    if (!file->needed.is_transactional)
        return zn_fault_refused(
            fault, path,
            "the log is not transactional, so only its own program can read its state");

    __fsetlocking(file->stream, FSETLOCKING_BYCALLER); /* only this thread reads it */
    int rc = zn_scan_open(&backup->scan, file->stream);
    if (rc == 0)
        rc = apply_tail(&file->unapplied, &backup->scan);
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
