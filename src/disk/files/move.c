/* SPDX-License-Identifier: MIT */
#include "disk/files/move.h"

#include <assert.h>
#include <errno.h>

#include "base/simulation.h"
#include "disk/files/limits.h"

#define BATCH_BYTES (256u << 10) /* a step of the scrubber reads whole batches */

bool zn_move_plan(struct zn_move *move, const struct zn_history *history, uint64_t storage_id,
                  uint64_t wal_first, uint64_t bytes)
{
    size_t begin = zn_history_count_before(history, 0);
    size_t all_n = zn_history_count_before(history, wal_first);
    size_t end = begin;
    assert(begin < all_n);
    uint64_t sum = history->runs[end++].bytes;
    while (end < all_n && sum + history->runs[end].bytes <= bytes)
        sum += history->runs[end++].bytes;
    *move = (struct zn_move){
        .storage_id = storage_id,
        .wal_first = history->runs[end - 1].number + 1,
        .later_index = zn_history_first_index(history, end),
        .snapshot_index = UINT64_MAX,
    };
    return zn_history_copy(&move->runs, history, begin, end);
}

void zn_move_free(struct zn_move *move)
{
    zn_history_free(&move->runs);
    zn_history_free(&move->moved);
}

/* ---- the file ---- */

struct writer {
    struct zn_move *move;
    int fd;
    struct zn_segment file; /* as far as it is written */
    struct zn_batch batch;
    int error; /* the errno that has ended the writing; or 0 */
    bool has_failed;
};

static int index_record(const struct zn_record *record, void *arg)
{
    const struct writer *writer = arg;
    if (!zn_history_reserve(&writer->move->moved))
        return ZMQNET_ENOMEM;
    zn_history_add(&writer->move->moved, ZN_DATAFILE_MOVED, writer->file.number, record);
    return 0;
}

static void flush(struct writer *writer)
{
    struct zn_batch *batch = &writer->batch;
    if (batch->records_n == 0 || writer->has_failed)
        return;
    zn_batch_seal(batch, &writer->file, 0);
    if (zn_io_write(writer->fd, batch->bytes.data, (size_t)zn_whole_blocks(batch->bytes.n),
                    writer->file.bytes) != 0)
        writer->error = errno;
    else if (zn_batch_written(batch, &writer->file,
                              &(struct zn_record_visitor){index_record, writer}) != 0)
        writer->error = ENOMEM;
    writer->has_failed = writer->error != 0;
}

static int copy_record(const struct zn_record *record, void *arg)
{
    struct writer *writer = arg;
    /* As among runs: one that reaches back to the snapshot makes all before it obsolete. */
    if (record->first <= writer->move->snapshot_index + 1) {
        writer->batch =
            (struct zn_batch){{writer->batch.bytes.data, 0, writer->batch.bytes.max}, 0};
        writer->file.bytes = ZN_SEGMENT_HEADER_BYTES;
        zn_history_drop_oldest(&writer->move->moved, writer->move->moved.n);
    }
    int rc = zn_batch_add_copy(&writer->batch, record);
    if (writer->batch.bytes.n >= BATCH_BYTES)
        flush(writer);
    return rc;
}

/* Returns 0, or -1 with errno. */
static int finish(struct writer *writer, int dir, const char *name)
{
    uint8_t header[ZN_SEGMENT_HEADER_BYTES];
    flush(writer);
    errno = writer->error;
    if (writer->has_failed)
        return -1;
    writer->file.capacity = writer->file.bytes;
    zn_segment_encode_header(&writer->file, header);
    if (zn_io_write(writer->fd, header, sizeof header, 0) != 0 ||
        zn_fs_ftruncate(writer->fd, writer->file.capacity) != 0 || zn_fs_fdatasync(writer->fd) != 0)
        return -1;
    return zn_io_publish(dir, ZN_NEW_MOVED_NAME, name);
}

static int write_file(const struct zn_logdir *log, struct zn_move *move, struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    const struct zn_datafile file = zn_datafile_moved(metadata->moved_end);
    if (metadata->moved_end - metadata->moved_first == ZN_WAL_SEGMENTS_MAX)
        return zn_fault_io(fault, file.name, ENOSPC);
    struct writer writer = {
        .move = move,
        .fd = zn_io_create(log->fd, ZN_NEW_MOVED_NAME),
        .file = zn_segment_empty(metadata->storage_id, file.number, 0),
    };
    const struct zn_record_visitor visitor = {copy_record, &writer};
    int rc = writer.fd >= 0 ? 0 : zn_fault_io(fault, file.name, errno);
    for (size_t i = 0; rc == 0 && i < move->runs.n; i++)
        rc = zn_run_read(log, &move->runs.runs[i], &visitor, &(uint32_t){0}, &writer.has_failed,
                         fault);
    if (rc == 0 && finish(&writer, log->fd, file.name) != 0)
        rc = zn_fault_io(fault, file.name, errno);
    zn_fs_close(&writer.fd);
    zn_bytes_free(&writer.batch.bytes);
    if (rc != 0)
        zn_fs_unlink(log->fd, ZN_NEW_MOVED_NAME);
    return rc;
}

/* ---- the move ---- */

static int check_subdirectory(const struct zn_logdir *log, const struct zn_move *move,
                              struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    if (log->metadata.storage_id != move->storage_id)
        return zn_fault_corrupt(fault, log->file.name, "it is missing, empty or replaced");
    zn_mutex_lock(&dir->mutex);
    uint64_t wal_first = zn_manifest_entries_find(&dir->entries, log->metadata.log)->wal_first;
    zn_mutex_unlock(&dir->mutex);
    if (log->metadata.wal_first < wal_first)
        return zn_fault_corrupt(fault, log->file.name, "it is older than the WAL");
    return 0;
}

/* It is durable with the checkpoint that lets the segments go. */
static void tell_manifest(const struct zn_logdir *log, uint64_t wal_first)
{
    struct zn_datadir *dir = log->parent;
    zn_mutex_lock(&dir->mutex);
    zn_manifest_entries_find(&dir->entries, log->metadata.log)->wal_first = wal_first;
    dir->mirror.is_unsure = true;
    zn_mutex_unlock(&dir->mutex);
}

int zn_move_run(struct zn_logdir *log, struct zn_move *move, struct zn_fault *fault)
{
    struct zn_history *runs = &move->runs;
    /* After an update that has failed, the disk may name the file that is about to be replaced. */
    if (check_subdirectory(log, move, fault) != 0 || zn_logdir_sync(log, fault) != 0)
        return fault->code;
    struct zn_metadata next = log->metadata;
    if (move->snapshot_index > next.snapshot_index)
        move->snapshot_index = next.snapshot_index;

    /* Of a log that is not open, the history may have more than counts. */
    zn_history_drop_oldest(runs, zn_history_count_before(runs, next.wal_first));
    zn_history_compact(runs, move->snapshot_index, 0, 0);
    bool has_live = runs->n > 0 && move->later_index > move->snapshot_index + 1;
    ZN_SOMETIMES(has_live, "records move out of the WAL");
    ZN_SOMETIMES(!has_live, "a move finds no live record");
    if (has_live && write_file(log, move, fault) != 0)
        return fault->code;

    next.moved_end += has_live;
    if (next.wal_first < move->wal_first) {
        next.wal_first = move->wal_first;
        if (zn_logdir_update(log, next, fault) != 0)
            return fault->code;
    }
    tell_manifest(log, move->wal_first);
    return 0;
}
