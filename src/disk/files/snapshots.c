/* SPDX-License-Identifier: MIT */
#include "disk/files/snapshots.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/names.h"
#include "base/simulation.h"
#include "os/file.h"
#include "os/volume.h"

static const struct zn_datafile own = {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_SNAPSHOT_NAME};
static const struct zn_datafile incoming = {ZN_DATAFILE_UNFINISHED, 0, ZN_INCOMING_NAME};

int zn_snapshot_check_log(const struct zn_snapshot_reader *reader,
                          const struct zn_metadata *metadata, struct zn_fault *fault)
{
    uint64_t group_id = reader->header.group_id;
    if (group_id == metadata->origin.group_id || group_id == metadata->snapshot_group_id)
        return 0;
    return zn_fault_corrupt(fault, reader->file.name, "it belongs to the log %016" PRIx64,
                            group_id);
}

int zn_snapshot_recover(struct zn_snapshot_reader *reader, int dir,
                        const struct zn_metadata *metadata, struct zn_fault *fault)
{
    assert(metadata->snapshot_index > 0);
    const struct zn_datafile file = zn_datafile_snapshot(metadata->snapshot_index);
    int rc = zn_snapshot_open(reader, dir, file, ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = zn_snapshot_check_log(reader, metadata, fault);
    if (rc == 0)
        rc = zn_snapshot_verify(reader, fault);
    if (rc == 0)
        rc = zn_snapshot_validate(reader, fault);
    return rc;
}

/* ---- from an unfinished file to the metadata ---- */

/* Makes an unfinished file durable, if it is this snapshot, and reads its header. */
static int sync_unfinished(const struct zn_logdir *log, const struct zn_datafile *file,
                           const struct zn_raft_snapshot *expected,
                           struct zn_snapshot_header *header, struct zn_fault *fault)
{
    struct zn_snapshot_reader reader;
    int rc = zn_snapshot_open(&reader, log->fd, *file, ZN_IO_CACHED, fault);
    *header = reader.header;
    zn_snapshot_close(&reader);
    if (rc != 0)
        return rc;
    if (header->of.index != expected->index || header->of.term != expected->term)
        return zn_fault_corrupt(fault, file->name, "its header belongs to another snapshot");

    /* Written again: a failure of the first write may have been reported to a child that is
     * gone. */
    uint8_t data[ZN_SNAPSHOT_HEADER_BYTES];
    zn_snapshot_header_encode(header, data);
    int fd = zn_fs_open(log->fd, file->name, O_WRONLY | O_NOFOLLOW);
    if (fd < 0 || zn_io_write(fd, data, sizeof data, 0) != 0 || zn_fs_fdatasync(fd) != 0)
        rc = zn_fault_io(fault, file->name, errno);
    zn_fs_close(&fd);
    return rc;
}

/* Only the copy of a backup has the id of another log, and that has no members: write_copy(). */
static bool is_of_this_log(const struct zn_logdir *log, const struct zn_snapshot_reader *reader)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(reader->members, &conf);
    return reader->header.group_id == log->metadata.origin.group_id || conf.n == 0;
}

/* Verifies what the disk has of a file that is synced, and not what the page cache has. Sets
 * *configuration to a reference, unless that is NULL. */
static int read_back(const struct zn_logdir *log, const struct zn_datafile *file,
                     struct zn_raft_command **configuration, struct zn_fault *fault)
{
    struct zn_snapshot_reader reader;
    int rc = zn_snapshot_open(&reader, log->fd, *file, ZN_IO_DIRECT, fault);
    reader.input.ahead_bytes = ZN_SNAPSHOT_SYNC_BYTES;
    if (rc == 0)
        rc = zn_snapshot_verify(&reader, fault);
    if (rc == 0)
        rc = zn_snapshot_validate(&reader, fault);
    if (rc == 0 && !is_of_this_log(log, &reader))
        rc = zn_fault_invalid(fault, file->name, "log id");
    if (rc == 0 && configuration)
        *configuration = zn_raft_command_ref(reader.members);
    zn_snapshot_close(&reader);
    return rc;
}

static int rename_to(const struct zn_logdir *log, const struct zn_datafile *file, uint64_t index,
                     struct zn_fault *fault)
{
    const struct zn_datafile target = zn_datafile_snapshot(index);
    if (zn_io_publish(log->fd, file->name, target.name) != 0)
        return zn_fault_io(fault, target.name, errno);
    return 0;
}

/* The failed update may have reached the disk, so the metadata is written again first. After an
 * error, the next call tries again. */
void zn_snapshot_delete_failed(struct zn_logdir *log)
{
    struct zn_fault fault;
    if (log->failed_snapshot <= log->metadata.snapshot_index || zn_logdir_sync(log, &fault) != 0)
        return;
    const struct zn_datafile file = zn_datafile_snapshot(log->failed_snapshot);
    if (zn_fs_unlink(log->fd, file.name) == 0 || errno == ENOENT)
        log->failed_snapshot = 0;
}

/* Gives the file its name, and updates the metadata to `next` with this snapshot. */
static int commit(struct zn_logdir *log, const struct zn_datafile *file,
                  const struct zn_snapshot_header *header, struct zn_metadata next,
                  struct zn_fault *fault)
{
    /* The metadata may name this file already. If the process is killed before the rename is
     * synced, the next startup must not take the new file for durable. */
    bool is_replacement = header->of.index == log->metadata.snapshot_index;
    int rc = is_replacement ? zn_metadata_erase_mark(log->fd, fault) : 0;
    if (rc == 0)
        rc = rename_to(log, file, header->of.index, fault);
    ZN_SOMETIMES(header->of.index < next.snapshot_index,
                 "a leader's snapshot overtakes the replica's own");
    /* A later snapshot of the leader may have overtaken the replica's own. */
    if (rc == 0 && header->of.index >= next.snapshot_index) {
        log->trusted_snapshot = header->last_checksum;
        next.snapshot_index = header->of.index;
        next.snapshot_group_id = header->group_id;
        rc = zn_logdir_update(log, next, fault);
    }
    if (rc != 0) {
        log->failed_snapshot = header->of.index;
        zn_snapshot_delete_failed(log);
    }
    return rc;
}

/* ---- the replica's own ---- */

static int publish(struct zn_logdir *log, enum zn_snapshot_purpose purpose,
                   struct zn_raft_snapshot *snapshot, struct zn_fault *fault)
{
    struct zn_snapshot_header header;
    int rc = sync_unfinished(log, &own, snapshot, &header, fault);
    if (rc == ZMQNET_EPROTO)
        return zn_fault_refused(
            fault, "",
            "the state is not saved, because the snapshot was not written completely. If the state "
            "machine is hand-written, check why its code for saving the state failed");
    if (rc == 0 && purpose == ZN_SNAPSHOT_FOR_REPAIR)
        rc = read_back(log, &own, NULL, fault);
    if (rc != 0)
        return rc;
    *snapshot = header.of;
    if (purpose == ZN_SNAPSHOT_FOR_BACKUP)
        return rename_to(log, &own, 0, fault);
    return commit(log, &own, &header, log->metadata, fault);
}

int zn_snapshot_publish(struct zn_logdir *log, enum zn_snapshot_purpose purpose, int error,
                        struct zn_raft_snapshot *snapshot, struct zn_fault *fault)
{
    int rc;
    if (error != 0)
        rc = zn_fault_io(fault, own.name, error);
    else
        rc = publish(log, purpose, snapshot, fault);
    if (rc != 0)
        zn_fs_unlink(log->fd, own.name);
    return rc;
}

int zn_snapshot_discard(struct zn_logdir *log, struct zn_fault *fault)
{
    struct zn_metadata next = log->metadata;
    const struct zn_datafile file = zn_datafile_snapshot(next.snapshot_index);
    next.snapshot_index = 0;
    int rc = zn_logdir_update(log, next, fault);
    if (rc == 0)
        zn_fs_unlink(log->fd, file.name);
    return rc;
}

/* ---- from the leader ---- */

void zn_snapshot_receive(struct zn_logdir *log, uint64_t offset, const void *chunk, size_t bytes)
{
    if (offset == 0)
        zn_snapshot_delete_failed(log);
    else if (log->incoming_error != 0)
        return;
    int fd = offset == 0 ? zn_io_create(log->fd, incoming.name)
                         : zn_fs_open(log->fd, incoming.name, O_WRONLY | O_NOFOLLOW);
    bool syncs = (offset + bytes) / ZN_SNAPSHOT_SYNC_BYTES > offset / ZN_SNAPSHOT_SYNC_BYTES;
    log->incoming_error = 0;
    if (fd < 0 || zn_io_write(fd, chunk, bytes, offset) != 0 ||
        (syncs && zn_fs_fdatasync(fd) != 0)) {
        log->incoming_error = errno;
        zn_fs_unlink(log->fd, incoming.name);
    }
    zn_fs_close(&fd);
}

void zn_snapshot_delete_incoming(struct zn_logdir *log) { zn_fs_unlink(log->fd, incoming.name); }

int zn_snapshot_install(struct zn_logdir *log, const struct zn_raft_snapshot *snapshot,
                        struct zn_raft_command **configuration, struct zn_fault *fault)
{
    struct zn_snapshot_header header;
    if (log->incoming_error != 0)
        return zn_fault_io(fault, incoming.name, log->incoming_error);
    int rc = sync_unfinished(log, &incoming, snapshot, &header, fault);
    if (rc == 0)
        rc = read_back(log, &incoming, configuration, fault);
    if (rc == 0)
        rc = commit(log, &incoming, &header, log->metadata, fault);
    if (rc != 0)
        zn_fs_unlink(log->fd, incoming.name);
    return rc;
}

struct zn_raft_partial_snapshot zn_snapshot_resume(struct zn_logdir *log)
{
    struct zn_raft_partial_snapshot partial = {0};
    struct zn_snapshot_header header = {0};
    struct zn_input input;
    struct zn_fault fault;
    const uint8_t *data;
    int rc = zn_input_open(&input, log->fd, incoming.name, ZN_IO_CACHED, &fault);
    if (rc == 0)
        rc = zn_input_read(&input, 0, ZN_SNAPSHOT_HEADER_BYTES, &data, &fault);
    if (rc == 0)
        rc = zn_snapshot_header_decode(data, ZN_SNAPSHOT_HEADER_BYTES, &header, incoming.name,
                                       &fault);
    if (rc == 0 && header.of.index > log->metadata.snapshot_index && input.bytes < header.of.bytes)
        partial = (struct zn_raft_partial_snapshot){header.of, input.bytes};
    else if (input.fd >= 0 && (rc == 0 || rc == ZMQNET_EPROTO))
        zn_fs_unlink(log->fd, incoming.name);
    zn_input_close(&input);
    ZN_SOMETIMES(partial.received_bytes > 0, "a start finds a part of a snapshot");
    return partial;
}

/* ---- from a backup ---- */

static int copy_stream(FILE *to, void *from)
{
    char buffer[ZN_BLOCK_BYTES];
    for (size_t n; (n = fread(buffer, 1, sizeof buffer, from)) > 0;)
        if (fwrite(buffer, n, 1, to) != 1)
            return -1;
    return ferror(from);
}

/* Writes the contents of the backup as the unfinished snapshot, in the present format, and with an
 * configuration that has only the program: the members of the former log, their ids and their keys
 * have no say in the new one. */
static int write_copy(const struct zn_logdir *log, struct zn_snapshot_reader *backup,
                      const struct zn_raft_command *no_members, struct zn_fault *fault)
{
    struct zn_snapshot_writer writer;
    int rc = zn_snapshot_writer_open(&writer, log->fd, fault);
    if (rc != 0)
        return rc;
    const struct zn_snapshot_contents contents = {.index = backup->header.of.index,
                                                  .term = backup->header.of.term,
                                                  .group_id = backup->header.group_id,
                                                  .members = no_members,
                                                  .label = backup->label,
                                                  .unapplied = &backup->unapplied,
                                                  .save = copy_stream,
                                                  .arg = backup->stream};
    int error = zn_snapshot_write(&writer, &contents);
    zn_snapshot_writer_close(&writer);
    if (backup->failed.code != 0) {
        *fault = backup->failed;
        return fault->code;
    }
    return error == 0 ? 0 : zn_fault_io(fault, own.name, error);
}

static int copy_backup(const struct zn_logdir *log, struct zn_snapshot_reader *backup,
                       struct zn_fault *fault)
{
    const struct zn_raft_configuration conf = {
        .program = backup->needed,
    };
    struct zn_raft_command *no_members = zn_raft_configuration_encode(&conf);
    if (!no_members)
        return zn_fault_io(fault, own.name, ENOMEM);
    int rc = write_copy(log, backup, no_members, fault);
    zn_raft_command_drop(&no_members);
    return rc;
}

static const char *kind_of(const struct zn_program *program)
{
    return program->is_transactional ? "a service" : "a hand-written state machine";
}

/* Services in Python and Node.js do not have the option `restore_other_log`. */
static const char *rename_advice(const struct zn_program *loader)
{
    if (loader && loader->is_transactional)
        return "If the service was renamed, open it under its old name instead";
    return "To rename the backed-up log instead, set the option `restore_other_log`";
}

static int check_backup(struct zn_snapshot_reader *backup, const char *path,
                        const struct zn_restorer *restorer, struct zn_fault *fault)
{
    int rc = zn_snapshot_verify(backup, fault);
    if (rc == 0)
        rc = zn_snapshot_validate(backup, fault);
    if (rc != 0)
        return rc;
    const struct zn_program *loader = restorer->program;
    bool is_other_log = strcmp(backup->label.log, restorer->log) != 0;
    if (is_other_log && !restorer->takes_other_log)
        return zn_fault_refused(
            fault, path, "it is a backup of %s, but this is %s. Restore a backup of this log. %s",
            zn_name_phrase("log", backup->label.log).text,
            zn_name_phrase("log", restorer->log).text, rename_advice(loader));
    if (!loader)
        return 0;
    const struct zn_program program = backup->needed;
    if (program.version != 0 && program.is_transactional != loader->is_transactional)
        return zn_fault_refused(fault, path,
                                "it is a backup of %s, but this program is %s. Restore it with the "
                                "program that made it",
                                kind_of(&program), kind_of(loader));
    if (zn_program_is_other(&program, loader))
        return zn_fault_refused(
            fault, path,
            "it is a backup of %s, but this is %s. Restore it with the program that made it",
            zn_name_phrase("program", program.name).text,
            zn_name_phrase("program", loader->name).text);
    if (program.version > loader->version)
        return zn_fault_refused(fault, path,
                                "it was written by version %u of your program, but this is version "
                                "%u. Restore it with version %u or later",
                                program.version, loader->version, program.version);
    return 0;
}

int zn_snapshot_undo_restore(struct zn_logdir *log, struct zn_fault *fault)
{
    struct zn_metadata next = log->metadata;
    assert(next.origin.group_id == 0);
    if (next.snapshot_index == 0)
        return 0;
    const struct zn_datafile file = zn_datafile_snapshot(next.snapshot_index);
    next.origin = (struct zn_log_origin){0};
    next.snapshot_index = 0;
    next.snapshot_group_id = 0;
    int rc = zn_logdir_update(log, next, fault);
    if (rc == 0)
        zn_fs_unlink(log->fd, file.name);
    return rc;
}

/* The storage id stays: the first configuration may have it from an earlier startup. */
static int restore(struct zn_logdir *log, struct zn_snapshot_reader *backup, const char *path,
                   const struct zn_restorer *restorer, struct zn_fault *fault)
{
    struct zn_snapshot_header header;
    /* First, so that what an interruption leaves does not pass for a new directory. */
    struct zn_metadata next = log->metadata;
    next.bootstrap.log_exists = true;
    int rc = zn_logdir_update(log, next, fault);
    if (rc == 0)
        rc = check_backup(backup, path, restorer, fault);
    snprintf(backup->label.log, sizeof backup->label.log, "%s", restorer->log); /* of the copy */
    if (rc == 0)
        rc = copy_backup(log, backup, fault);
    if (rc == 0)
        rc = sync_unfinished(log, &own, &backup->header.of, &header, fault);
    /* The backup of an earlier startup leaves the metadata first: its file may have the same
     * name. */
    if (rc == 0 && log->metadata.origin.backup_id != backup->id)
        rc = zn_snapshot_undo_restore(log, fault);

    next = log->metadata;
    next.origin.backup_id = backup->id;
    next.origin.backup_index = backup->header.of.index;
    if (rc == 0)
        rc = commit(log, &own, &header, next, fault);
    if (rc != 0)
        zn_fs_unlink(log->fd, own.name);
    return rc;
}

int zn_snapshot_restore(struct zn_logdir *log, const char *path, const struct zn_restorer *restorer,
                        struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    struct zn_snapshot_reader backup;
    char distrust[ZN_FILE_FAULT_MAX];
    int rc = zn_snapshot_open_backup(&backup, path, fault);
    if (rc == 0 && zn_file_fault(&backup.input.attributes, path, ZN_FILE_SETTINGS, distrust) &&
        !zn_volume_has_path(path, backup.input.fd))
        rc = zn_fault_refused(fault, path, "%s", distrust);
    if (rc == 0 && metadata->origin.group_id == 0) {
        rc = restore(log, &backup, path, restorer, fault);
    } else if (rc == 0 && metadata->origin.backup_id != backup.id) {
        rc =
            zn_fault_refused(fault, "",
                             "the directory already contains a log that was not restored from this "
                             "backup. To keep that log, start without the option `restore`. To "
                             "replace it, keep a copy of the directory and remove the log with %s",
                             zn_remove_command(log->parent->path, metadata->log).text);
    }
    zn_snapshot_close(&backup);
    return rc;
}
