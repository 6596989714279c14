/* SPDX-License-Identifier: MIT */
/* Loads the records of a service's backup, as a restore would. */
#include "service/backup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "log/apply/limits.h"
#include "os/entropy.h"
#include "raft/limits.h"
#include "service/core/manifest.h"
#include "zmqnet_service.h"

struct loaded_backup {
    zmqnet_backup shown; /* must be the first member */
    struct zn_program program;
    struct zn_records_quota quota;
    struct zn_records records;
};

int zn_backup_begin(struct zn_snapshot_reader *reader, const char *path, struct zn_fault *fault)
{
    struct zn_sessions *sessions;
    if (zn_snapshot_open_backup(reader, path, fault) != 0 ||
        zn_snapshot_begin_payload(reader, fault) != 0)
        return fault->code;
    if (zn_sessions_open(&sessions, ZN_RAFT_ANSWERS_MAX, ZMQNET_ENTRY_MAX, zn_rand_incarnation()))
        return zn_fault_io(fault, path, ENOMEM);
    int rc = zn_snapshot_load_sessions(reader, sessions, fault);
    zn_sessions_close(&sessions);
    return rc;
}

int zn_backup_apply_tail(const struct zn_snapshot_reader *reader,
                         int (*apply)(void *store, const struct zn_effects *effects), void *store)
{
    const struct zn_bytes *tail = &reader->unapplied;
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
                rc = apply(store, &effects);
        }
        zn_entries_free(&entries);
    }
    return rc;
}

static int apply_to_records(void *records, const struct zn_effects *effects)
{
    return zn_records_apply(records, effects);
}

static int load_records(struct zn_snapshot_reader *reader, struct zn_records *records,
                        struct zn_fault *fault)
{
    int rc = zn_records_load(records, reader->stream);
    if (reader->failed.code != 0)
        *fault = reader->failed;
    return rc != 0 ? rc : zn_backup_apply_tail(reader, apply_to_records, records);
}

static int load(struct loaded_backup *backup, const char *path, struct zmqnet_diag *diag)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault = {.what = "its records are malformed"};
    int rc = zn_backup_begin(&reader, path, &fault);
    backup->program = reader.needed;
    backup->shown.index = reader.header.of.index;
    if (rc == 0 && backup->program.is_transactional)
        rc = load_records(&reader, &backup->records, &fault);
    zn_snapshot_close(&reader);
    if (rc == ZMQNET_ENOMEM)
        return zn_error_set_for_path(diag, rc, path, ": its records do not fit into memory");
    if (rc != 0)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, path, " cannot be read as a backup: %s",
                                     fault.what);
    if (!backup->program.is_transactional)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, path,
                                     " is not the backup of a service, so only its own program "
                                     "can read its state");
    return 0;
}

int zmqnet_backup_open(zmqnet_backup **opened, const char *path, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    *opened = NULL;
    if (!path)
        return zn_error_set(diag, ZMQNET_ECONFIG, "zmqnet_backup_open: path must not be NULL");
    struct loaded_backup *backup = calloc(1, sizeof *backup);
    if (!backup)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    zn_records_open(&backup->records, &backup->quota, ZN_STAGED_ENTRY_BYTES);
    int rc = load(backup, path, diag);
    backup->shown.program = backup->program.name;
    backup->shown.version = backup->program.version;
    backup->shown.txn = &backup->records.view;
    uint32_t version = zn_core_manifest_version(&(struct zn_store){backup->shown.txn, true, NULL});
    backup->shown.data_version = version != 0 ? version : 1;
    *opened = &backup->shown;
    if (rc != 0)
        zmqnet_backup_close(opened);
    return rc;
}

void zmqnet_backup_close(zmqnet_backup **shown)
{
    struct loaded_backup *backup = (struct loaded_backup *)*shown;
    if (backup)
        zn_records_clear(&backup->records);
    free(backup);
    *shown = NULL;
}
