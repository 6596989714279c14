/* SPDX-License-Identifier: MIT */
#include <string.h>

#include "store/internal.h"

/* ---- entries ---- */

bool zn_store_find_entries(const struct zn_store *store, uint64_t index, uint64_t last,
                           struct zn_segment *segment)
{
    return zn_wal_find(&store->wal, index, last, segment);
}

static int read_entries(struct zn_datadir *dir, struct zn_file_job *job)
{
    struct zn_entries_read *read = (struct zn_entries_read *)job;
    int rc = zn_wal_read(dir, &read->segment, &read->wal, &job->fault);
    if (rc == 0 && read->is_replay && read->wal.entries.n == 0)
        return zn_fault_corrupt(&job->fault, zn_datafile_segment(read->segment.number).name,
                                "it has changed since the start");
    return rc;
}

static void entries_read(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_entries_read *read = (struct zn_entries_read *)job;
    read->is_given_up = job->rc != 0 && zn_store_judge_read(store, &job->fault);
    if (job->rc != 0 && read->is_replay)
        zn_jobs_back_off(store, ZN_WORK_REPLAY);
    zn_jobs_complete(store, ZN_STORE_ENTRIES_READ, job)->entries = read;
}

void zn_store_read_entries(struct zn_store *store, struct zn_entries_read *read)
{
    zn_jobs_submit(store, &read->job, read_entries, entries_read);
}

/* ---- chunks of a snapshot ---- */

static int read_chunk(struct zn_datadir *dir, struct zn_file_job *job)
{
    struct zn_chunk_read *read = (struct zn_chunk_read *)job;
    struct zn_snapshot_reader reader;
    const uint8_t *chunk;
    int rc = zn_snapshot_open(&reader, dir->fd, zn_datafile_snapshot(read->index), ZN_IO_CACHED,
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

static void chunk_read(struct zn_store *store, struct zn_file_job *job)
{
    zn_jobs_complete(store, ZN_STORE_CHUNK_READ, job)->chunk = (struct zn_chunk_read *)job;
}

void zn_store_read_chunk(struct zn_store *store, struct zn_chunk_read *read)
{
    zn_jobs_submit(store, &read->job, read_chunk, chunk_read);
}
