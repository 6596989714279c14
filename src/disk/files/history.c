/* SPDX-License-Identifier: MIT */
#include "disk/files/history.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/files/limits.h"

#define SPARE_RECORDS 8

/* ---- the runs ---- */

struct zn_datafile zn_run_file(const struct zn_run *run)
{
    return run->kind == ZN_DATAFILE_MOVED ? zn_datafile_moved(run->number)
                                          : zn_datafile_segment(run->number);
}

static bool reserve_run(struct zn_history *history)
{
    if (history->n < history->max)
        return true;
    size_t max = 2 * history->max + 2;
    struct zn_run *runs = realloc(history->runs, max * sizeof *runs);
    if (!runs)
        return false;
    history->runs = runs;
    history->max = max;
    return true;
}

static bool reserve_record(struct zn_run *run)
{
    if (run->records_n < run->records_max)
        return true;
    struct zn_extent *records = realloc(run->records, sizeof *records * 2 * run->records_max);
    if (!records)
        return false;
    run->records = records;
    run->records_max *= 2;
    return true;
}

/* Nobody knows yet whether the record will begin another run. */
bool zn_history_reserve(struct zn_history *history)
{
    if (!history->spare)
        history->spare = malloc(SPARE_RECORDS * sizeof *history->spare);
    return history->spare && reserve_run(history) &&
           (history->n == 0 || reserve_record(&history->runs[history->n - 1]));
}

void zn_history_add(struct zn_history *history, enum zn_datafile_kind kind, uint64_t number,
                    const struct zn_record *record)
{
    struct zn_run *run = history->n > 0 ? &history->runs[history->n - 1] : NULL;
    if (!run || run->kind != kind || run->number != number) {
        assert(history->spare && history->n < history->max);
        run = &history->runs[history->n++];
        *run = (struct zn_run){.kind = kind,
                               .number = number,
                               .first = UINT64_MAX,
                               .records = history->spare,
                               .records_max = SPARE_RECORDS};
        history->spare = NULL;
    }
    assert(run->records_n < run->records_max);
    run->records[run->records_n++] = record->extent;
    run->bytes += record->charged_bytes;
    if (run->first > record->first)
        run->first = record->first;
    if (run->end < record->end)
        run->end = record->end;
}

bool zn_history_copy(struct zn_history *to, const struct zn_history *from, size_t begin, size_t end)
{
    assert(begin <= end && end <= from->n);
    for (size_t i = begin; i < end; i++) {
        struct zn_run run = from->runs[i];
        run.records_max = run.records_n;
        run.records = reserve_run(to) ? malloc(run.records_n * sizeof *run.records) : NULL;
        if (!run.records)
            return false;
        memcpy(run.records, from->runs[i].records, run.records_n * sizeof *run.records);
        to->runs[to->n++] = run;
    }
    return true;
}

static void remove_runs(struct zn_history *history, size_t begin, size_t end)
{
    assert(begin <= end && end <= history->n);
    if (begin == end)
        return;
    for (size_t i = begin; i < end; i++)
        free(history->runs[i].records);
    memmove(history->runs + begin, history->runs + end, (history->n - end) * sizeof *history->runs);
    history->n -= end - begin;
}

void zn_history_drop_oldest(struct zn_history *history, size_t n)
{
    remove_runs(history, 0, n);
    history->covered_n -= n < history->covered_n ? n : history->covered_n;
}

void zn_history_free(struct zn_history *history)
{
    remove_runs(history, 0, history->n);
    free(history->runs);
    free(history->spare);
    *history = (struct zn_history){0};
}

/* ---- compaction ---- */

size_t zn_history_count_before(const struct zn_history *history, uint64_t segment)
{
    size_t n = 0;
    while (n < history->n &&
           (history->runs[n].kind == ZN_DATAFILE_MOVED || history->runs[n].number < segment))
        n++;
    return n;
}

uint64_t zn_run_bytes_up_to(const struct zn_run *run, uint64_t index)
{
    if (index < run->first)
        return 0;
    if (index + 1 >= run->end)
        return run->bytes;
    return run->bytes / (run->end - run->first) * (index + 1 - run->first);
}

uint64_t zn_history_bytes_after(const struct zn_history *history, uint64_t index)
{
    uint64_t bytes = 0;
    for (size_t i = history->covered_n; i < history->n; i++)
        if (history->runs[i].end > index + 1)
            bytes += history->runs[i].bytes - zn_run_bytes_up_to(&history->runs[i], index);
    return bytes;
}

size_t zn_history_count_covered(const struct zn_history *history, uint64_t snapshot_index)
{
    for (size_t n = history->n; n > history->covered_n; n--)
        if (history->runs[n - 1].first <= snapshot_index + 1)
            return n - 1;
    return history->covered_n;
}

uint64_t zn_history_first_index(const struct zn_history *history, size_t position)
{
    uint64_t first = UINT64_MAX;
    for (size_t i = position; i < history->n; i++)
        if (first > history->runs[i].first)
            first = history->runs[i].first;
    return first;
}

int zn_history_check(const struct zn_history *history, uint64_t snapshot_index,
                     struct zn_fault *fault)
{
    uint64_t end = snapshot_index + 1;
    for (size_t i = 0; i < history->n; i++) {
        const struct zn_run *run = &history->runs[i];
        if (run->first > end)
            return zn_fault_corrupt(fault, zn_run_file(run).name,
                                    "no snapshot covers the entries before %" PRIu64, run->first);
        if (end < run->end)
            end = run->end;
    }
    return 0;
}

void zn_history_compact(struct zn_history *history, uint64_t snapshot_index, uint64_t kept_bytes,
                        size_t damaged_n)
{
    size_t n = history->covered_n = zn_history_count_covered(history, snapshot_index);
    for (uint64_t bytes = 0; n > damaged_n; n--) {
        bytes += history->runs[n - 1].bytes;
        if (bytes > kept_bytes)
            break;
    }
    zn_history_drop_oldest(history, n);
}

void zn_history_moved(struct zn_history *history, uint64_t wal_first, struct zn_history *moved,
                      uint64_t snapshot_index)
{
    assert(moved->n <= 1);
    size_t begin = zn_history_count_before(history, 0);
    size_t end = zn_history_count_before(history, wal_first);
    /* Either nothing was live, or a snapshot has covered it meanwhile. */
    if (moved->n == 0 || end <= history->covered_n || end == begin) {
        zn_history_drop_oldest(history, end);
        return;
    }
    const struct zn_run run = moved->runs[--moved->n];
    remove_runs(history, begin + 1, end);
    free(history->runs[begin].records);
    history->runs[begin] = run;
    if (history->covered_n > begin)
        history->covered_n = begin;
    /* Then the move may have left out records before it. */
    if (run.first <= snapshot_index + 1)
        zn_history_drop_oldest(history, begin);
}

/* ---- reading ---- */

static int open_file(struct zn_segment_reader *reader, const struct zn_logdir *log,
                     struct zn_datafile file, struct zn_fault *fault)
{
    if (file.kind == ZN_DATAFILE_MOVED)
        return zn_segment_open(reader, log->fd, file, log->metadata.storage_id, ZN_IO_CACHED,
                               fault);
    return zn_segment_open(reader, log->parent->fd, file, log->parent->wal_id, ZN_IO_CACHED, fault);
}

int zn_run_read(const struct zn_logdir *log, const struct zn_run *run,
                const struct zn_record_visitor *visitor, uint32_t *at, const bool *is_done,
                struct zn_fault *fault)
{
    struct zn_segment_reader reader;
    int rc = open_file(&reader, log, zn_run_file(run), fault);
    for (; rc == 0 && *at < run->records_n && !(is_done && *is_done); ++*at)
        rc = zn_segment_read_record(&reader, run->records + *at, run->records_n - *at, visitor,
                                    fault);
    zn_segment_close(&reader);
    return rc;
}

/* ---- recovery ---- */

struct indexing {
    struct zn_history *history;
    uint64_t storage_id, number;
};

static int index_moved_record(const struct zn_record *record, void *arg)
{
    const struct indexing *indexing = arg;
    if (record->storage_id != indexing->storage_id)
        return ZMQNET_EPROTO;
    if (!zn_history_reserve(indexing->history))
        return ZMQNET_ENOMEM;
    zn_history_add(indexing->history, ZN_DATAFILE_MOVED, indexing->number, record);
    return 0;
}

static int index_moved_file(struct zn_history *history, const struct zn_logdir *log,
                            uint64_t number, struct zn_fault *fault)
{
    struct indexing indexing = {history, log->metadata.storage_id, number};
    struct zn_segment_reader reader;
    int rc = open_file(&reader, log, zn_datafile_moved(number), fault);
    uint64_t end = reader.segment.capacity;
    if (rc == 0)
        rc = zn_segment_read_known(
            &reader, end, end, &(struct zn_record_visitor){index_moved_record, &indexing}, fault);
    zn_segment_close(&reader);
    return rc;
}

/* Puts the moved records before those of the WAL. */
static int prepend_moved(struct zn_history *history, const struct zn_logdir *log,
                         struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    struct zn_history all = {0};
    int rc = 0;
    for (uint64_t n = metadata->moved_first; rc == 0 && n < metadata->moved_end; n++)
        rc = index_moved_file(&all, log, n, fault);
    if (rc == 0 && !zn_history_copy(&all, history, 0, history->n))
        rc = zn_fault_io(fault, "", ENOMEM);
    zn_history_free(rc == 0 ? history : &all);
    if (rc == 0)
        *history = all;
    return rc;
}

int zn_history_recover(struct zn_history *history, const struct zn_logdir *log,
                       const struct zn_replay *replay, struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    const struct zn_record_visitor visitor = {zn_record_replay, (void *)replay};
    assert(history->covered_n == 0);
    zn_history_drop_oldest(history, zn_history_count_before(history, metadata->wal_first));
    int rc = 0;
    if (zn_history_first_index(history, 0) > metadata->snapshot_index + 1)
        rc = prepend_moved(history, log, fault);
    if (rc != 0)
        return rc;
    zn_history_compact(history, metadata->snapshot_index, 0, 0);
    ZN_SOMETIMES(zn_history_count_before(history, 0) > 0, "a start replays moved records");
    rc = zn_history_check(history, metadata->snapshot_index, fault);
    for (size_t i = 0; rc == 0 && i < history->n; i++)
        rc = zn_run_read(log, &history->runs[i], &visitor, &(uint32_t){0}, NULL, fault);
    return rc;
}

/* ---- entries ---- */

bool zn_history_find(const struct zn_history *history, uint64_t index, uint64_t last,
                     size_t *position, uint64_t *end)
{
    uint64_t limit = last + 1;
    for (size_t i = history->n; i > 0; i--) {
        const struct zn_run *run = &history->runs[i - 1];
        ZN_SOMETIMES(run->end > limit && limit <= last && run->first <= index,
                     "a follower is served from a segment whose end a later one replaces");
        *position = i - 1;
        *end = run->end < limit ? run->end : limit;
        if (run->first <= index && index < *end)
            return true;
        if (limit > run->first)
            limit = run->first;
    }
    return false;
}

static void truncate_entries(struct zn_wal_entries *read, uint64_t end)
{
    struct zn_entries *entries = &read->entries;
    ZN_SOMETIMES(end > 0 && entries->n > 0 && read->first + entries->n > end,
                 "a follower is served from a segment with replaced entries");
    while (entries->n > 0 && read->first + entries->n > end)
        zn_raft_command_drop(&entries->at[--entries->n].command);
}

struct collection {
    struct zn_wal_entries *read;
    uint32_t wanted_n;
    uint64_t bytes;         /* of all entries that were collected, also of replaced ones */
    uint32_t position;      /* of the record that is being read */
    uint32_t last_position; /* of the one that has the last entry */
    bool is_final;          /* all are there, and committed: no later record replaces one */
};

static int collect_entries(const struct zn_raft_record *record, void *arg)
{
    struct collection *c = arg;
    struct zn_wal_entries *read = c->read;
    struct zn_entries *entries = &read->entries;
    truncate_entries(read, record->first_index);
    for (uint32_t i = 0; i < record->entries_n && entries->n < c->wanted_n; i++) {
        if (record->first_index + i != read->first + entries->n)
            continue;
        if (entries->n == 0)
            read->before_term = i > 0 ? record->entries[i - 1].term : record->prev_term;
        entries->at[entries->n++] = record->entries[i];
        zn_raft_command_ref(record->entries[i].command);
        c->last_position = c->position;
        c->bytes += sizeof(struct zn_raft_command) + zn_raft_entry_bytes(&record->entries[i]);
    }
    if (read->bytes_max != 0 && c->bytes >= read->bytes_max && entries->n > 0)
        c->wanted_n = entries->n;
    c->is_final = entries->n == c->wanted_n && read->first + entries->n - 1 <= record->commit_index;
    return 0;
}

int zn_run_read_entries(const struct zn_logdir *log, const struct zn_run *run, uint64_t end,
                        struct zn_wal_entries *read, struct zn_fault *fault)
{
    assert(read->first < end && end <= run->end);
    struct collection c = {.read = read, .wanted_n = ZN_WAL_READ_ENTRIES_MAX};
    if (ZN_BUGGIFY(SMALLEST_BATCH))
        c.wanted_n = 2;
    if (c.wanted_n > end - read->first)
        c.wanted_n = (uint32_t)(end - read->first);
    const struct zn_wal_cursor cursor = read->cursor;
    read->cursor = (struct zn_wal_cursor){0};
    read->entries.at = calloc(c.wanted_n, sizeof *read->entries.at);
    if (!read->entries.at)
        return zn_fault_io(fault, zn_run_file(run).name, ENOMEM);

    if (cursor.kind == run->kind && cursor.number == run->number && cursor.index <= read->first) {
        ZN_SOMETIMES(true, "a read of the WAL goes on amid a segment");
        c.position = cursor.position;
    }
    ZN_SOMETIMES(run->kind == ZN_DATAFILE_MOVED, "entries are read from moved records");
    struct zn_replay replay = {collect_entries, &c};
    int rc = zn_run_read(log, run, &(struct zn_record_visitor){zn_record_replay, &replay},
                         &c.position, &c.is_final, fault);
    if (rc != 0)
        truncate_entries(read, 0);

    uint64_t next = read->first + read->entries.n;
    if (read->entries.n == c.wanted_n && next < end)
        read->cursor = (struct zn_wal_cursor){run->kind, run->number, c.last_position, next};
    return rc;
}
