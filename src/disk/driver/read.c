/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <string.h>

#include "disk/driver/internal.h"

/* ---- entries ---- */

bool zn_logstore_has_entry(const struct zn_logstore *store, uint64_t index, uint64_t last)
{
    size_t position;
    uint64_t end;
    return zn_history_find(&store->slot->history, index, last, &position, &end);
}

static int read_entries(struct zn_logdir *files, struct zn_file_job *job)
{
    struct zn_entries_read *read = (struct zn_entries_read *)job;
    const struct zn_run *run = &read->run.runs[0];
    int rc = zn_run_read_entries(files, run, read->end, &read->wal, &job->fault);
    if (rc == 0 && read->is_replay && read->wal.entries.n == 0)
        return zn_fault_corrupt(&job->fault, zn_run_file(run).name,
                                "it has changed since the replica started");
    return rc;
}

static void entries_read(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_entries_read *read = (struct zn_entries_read *)job;
    if (store->slot && read->run.runs[0].kind == ZN_DATAFILE_SEGMENT)
        zn_compactor_unpin(store->dir, store->slot, &read->pin);
    zn_history_free(&read->run);
    read->is_given_up = job->rc != 0 && zn_logstore_judge_read(store, &job->fault);
    if (job->rc != 0 && read->is_replay)
        zn_backoff_begin(&store->backoffs[ZN_WORK_REPLAY], store->now_us);
    zn_jobs_complete(store, ZN_LOGSTORE_ENTRIES_READ, job)->entries = read;
}

bool zn_logstore_read_entries(struct zn_logstore *store, struct zn_entries_read *read,
                              uint64_t last)
{
    const struct zn_history *history = &store->slot->history;
    size_t position;
    bool is_found = zn_history_find(history, read->wal.first, last, &position, &read->end);
    assert(is_found);
    read->run = (struct zn_history){0};
    if (!zn_history_copy(&read->run, history, position, position + 1)) {
        zn_history_free(&read->run);
        return false;
    }
    if (history->runs[position].kind == ZN_DATAFILE_SEGMENT)
        zn_compactor_pin(store->slot, &read->pin, history->runs[position].number);
    zn_jobs_submit(store, &read->job, read_entries, entries_read);
    return true;
}

/* ---- chunks of a snapshot ---- */

static int read_chunk(struct zn_logdir *files, struct zn_file_job *job)
{
    struct zn_chunk_read *read = (struct zn_chunk_read *)job;
    struct zn_snapshot_reader reader;
    const uint8_t *chunk;
    int rc = zn_snapshot_open(&reader, files->fd, zn_datafile_snapshot(read->index), ZN_IO_CACHED,
                              &job->fault);
    if (rc == 0)
        rc = zn_snapshot_read_chunk(&reader, read->offset, &read->bytes, &chunk, &job->fault);
    if (rc != 0)
        read->bytes = 0;
    read->has_more = read->bytes > 0 && read->offset + read->bytes < reader.header.of.bytes;
    if (read->bytes > 0)
        memcpy(read->data, chunk, read->bytes);
    zn_snapshot_close(&reader);
    return rc;
}

static void chunk_read(struct zn_logstore *store, struct zn_file_job *job)
{
    zn_jobs_complete(store, ZN_LOGSTORE_CHUNK_READ, job)->chunk = (struct zn_chunk_read *)job;
}

void zn_logstore_read_chunk(struct zn_logstore *store, struct zn_chunk_read *read)
{
    zn_jobs_submit(store, &read->job, read_chunk, chunk_read);
}
