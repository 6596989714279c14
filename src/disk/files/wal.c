/* SPDX-License-Identifier: MIT */
#include "disk/files/wal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/files/header.h"
#include "disk/files/limits.h"
#include "os/fork.h"

/* After startup each segment is twice as long as the one before, up to a fraction of the disk. Only
 * a segment for one long batch is longer. */
#define CAPACITY_MIN (256u << 10)
#define CAPACITY_MAX (16u << 20)
#define SEGMENTS_PER_DISK 16
#define STAGGER_UNIT_BYTES (256u << 10)
/* One write of zeros. A short one holds up the records least. */
#define ZEROS_BYTES_MIN (256u << 10)
#define ZEROS_BYTES_MAX (4u << 20)
#define SMALL_DISK_RECYCLABLE_MAX 4
/* A move has to free so many times what it writes for logs that run. Less would move the records of
 * a busy log just before its snapshot covers them. */
#define MOVE_FACTOR 2
/* What a WAL of several logs leaves free: a segment goes only after their records have moved. */
#define RESERVE_SEGMENTS 2
#define SHARE_UNIT 1024 /* a whole segment */

/* ---- the sequence of segments ---- */

/* The current one has the position closed_n. */
static const struct zn_segment *segment_at(const struct zn_wal *wal, size_t i)
{
    assert(i <= wal->closed_n);
    return i < wal->closed_n ? &wal->closed[i].segment : &wal->current.segment;
}

/* The number that the segment at this position has, or will have in an empty WAL. */
static uint64_t number_at(const struct zn_wal *wal, size_t i)
{
    const struct zn_segment *segment = segment_at(wal, i);
    return segment->capacity > 0 ? segment->number : segment->number + 1;
}

/* Memory for advance(). */
static bool reserve(struct zn_wal *wal)
{
    if (wal->closed_n + 2 > ZN_WAL_SEGMENTS_MAX)
        return false;
    if (wal->closed_n < wal->closed_max)
        return true;
    size_t max = 2 * wal->closed_max + 16;
    struct zn_closed_segment *closed = realloc(wal->closed, max * sizeof *closed);
    if (!closed)
        return false;
    wal->closed = closed;
    wal->closed_max = max;
    return true;
}

static void advance(struct zn_wal *wal, struct zn_open_segment next)
{
    assert(next.segment.number == wal->current.segment.number + 1);
    zn_fs_close(&wal->current.fd);
    if (wal->current.segment.capacity > 0) {
        assert(zn_segment_has_records(&wal->current.segment));
        assert(wal->closed_n < wal->closed_max);
        wal->closed[wal->closed_n++] = (struct zn_closed_segment){.segment = wal->current.segment};
    }
    wal->current = next;
}

static void drop_oldest(struct zn_wal *wal, size_t n)
{
    assert(n <= wal->recyclable_n && wal->recyclable_n <= wal->covered_n);
    if (n == 0)
        return;
    wal->recyclable_n -= n;
    wal->covered_n -= n;
    wal->closed_n -= n;
    memmove(wal->closed, wal->closed + n, wal->closed_n * sizeof *wal->closed);
}

/* Of the closed segments from this position on. */
static uint64_t capacity_from(const struct zn_wal *wal, size_t first)
{
    uint64_t bytes = 0;
    for (size_t i = first; i < wal->closed_n; i++)
        bytes += wal->closed[i].segment.capacity;
    return bytes;
}

/* NULL: it is the current one. */
static struct zn_closed_segment *find_closed(const struct zn_wal *wal, uint64_t number)
{
    uint64_t oldest = number_at(wal, 0);
    assert(oldest + wal->recyclable_n <= number && number <= wal->current.segment.number);
    return number - oldest < wal->closed_n ? &wal->closed[number - oldest] : NULL;
}

struct zn_checkpoint zn_wal_checkpoint(const struct zn_wal *wal)
{
    struct zn_checkpoint checkpoint = {.first = number_at(wal, wal->covered_n)};
    const struct zn_segment *last = &wal->current.segment;
    if (!zn_segment_has_records(last) && wal->closed_n > 0)
        last = segment_at(wal, wal->closed_n - 1);
    if (zn_segment_has_records(last)) {
        checkpoint.segment = last->number;
        checkpoint.bytes = last->bytes;
    }
    return checkpoint;
}

/* ---- the index ---- */

static int compare_logs(const void *left, const void *right)
{
    const struct zn_indexed_log *a = left, *b = right;
    return (a->storage_id > b->storage_id) - (a->storage_id < b->storage_id);
}

struct zn_indexed_log *zn_wal_index_find(const struct zn_wal_index *index, uint64_t storage_id)
{
    const struct zn_indexed_log key = {.storage_id = storage_id};
    return index->n > 0 ? bsearch(&key, index->logs, index->n, sizeof key, compare_logs) : NULL;
}

void zn_wal_index_free(struct zn_wal_index *index)
{
    for (size_t i = 0; i < index->n; i++)
        zn_history_free(&index->logs[i].history);
    free(index->logs);
    *index = (struct zn_wal_index){0};
}

static bool begin_index(struct zn_wal_index *index, const struct zn_manifest_entries *entries)
{
    zn_wal_index_free(index);
    index->logs = calloc(entries->n + 1, sizeof *index->logs);
    if (!index->logs)
        return false;
    for (; index->n < entries->n; index->n++) {
        index->logs[index->n].storage_id = entries->at[index->n].storage_id;
        index->logs[index->n].wal_first = entries->at[index->n].wal_first;
    }
    qsort(index->logs, index->n, sizeof *index->logs, compare_logs);
    return true;
}

struct indexing {
    struct zn_wal_index *index;
    uint64_t segment;
};

/* A log that is restored or begun anew has another storage id, so its old records end here. */
static int index_record(const struct zn_record *record, void *arg)
{
    const struct indexing *indexing = arg;
    struct zn_indexed_log *log = zn_wal_index_find(indexing->index, record->storage_id);
    ZN_SOMETIMES(!log, "a start finds a record of a former log");
    if (!log || indexing->segment < log->wal_first)
        return 0;
    if (!zn_history_reserve(&log->history))
        return ZMQNET_ENOMEM;
    zn_history_add(&log->history, ZN_DATAFILE_SEGMENT, indexing->segment, record);
    return 0;
}

/* ---- WAL recovery ---- */

/* Segments without records are the preallocated ones at the end, and are recreated. */
static int add_recovered(struct zn_wal *wal, const struct zn_segment_reader *reader,
                         struct zn_fault *fault)
{
    ZN_SOMETIMES(reader->is_torn, "a start finds a torn record");
    if (reader->is_torn)
        wal->torn = reader->segment.number;
    if (!zn_segment_has_records(&reader->segment))
        return 0;
    const struct zn_datafile expected = zn_datafile_segment(wal->current.segment.number + 1);
    if (reader->segment.number != expected.number)
        return zn_fault_corrupt(fault, expected.name, "its records are missing");
    if (!reserve(wal))
        return zn_fault_io(fault, reader->file.name, ENOMEM);
    advance(wal, (struct zn_open_segment){.segment = reader->segment, .fd = -1});
    return 0;
}

/* The WAL seems to end before this number. A later segment proves that it does not, and would
 * rejoin the WAL when that has grown up to it. */
static int check_end(const struct zn_datadir *dir, uint64_t number, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->number > number && zn_segment_is_ours(dir->fd, dir->wal_id, file))
            rc = zn_fault_corrupt(fault, zn_datafile_segment(number).name,
                                  "it is missing or has no valid header, although %s exists",
                                  file->name);
    }
    zn_listing_free(&listing);
    return rc;
}

int zn_wal_scan(struct zn_wal *wal, struct zn_wal_index *index, const struct zn_datadir *dir,
                struct zn_fault *fault)
{
    const struct zn_manifest *manifest = &dir->manifest;
    zn_wal_close(wal);
    wal->id = dir->wal_id;
    wal->current.segment = zn_segment_empty(wal->id, manifest->checkpoint.first - 1, 0);
    wal->free_bytes = zn_datadir_free_bytes(dir);
    if (!begin_index(index, &dir->entries))
        return zn_fault_io(fault, "", ENOMEM);

    int rc = 0;
    for (uint64_t number = manifest->checkpoint.first; rc == 0; number++) {
        struct zn_segment_reader reader;
        ZN_SOMETIMES(number > manifest->last_segment + 1,
                     "a start finds a segment that the manifest does not name");
        rc = zn_segment_open(&reader, dir->fd, zn_datafile_segment(number), wal->id, ZN_IO_CACHED,
                             fault);
        /* The manifest says what must exist. Segments of ours that follow count, too. */
        if (rc == ZMQNET_EPROTO && number > manifest->last_segment) {
            zn_segment_close(&reader);
            wal->first_new = wal->current.segment.number + 1;
            return check_end(dir, number, fault);
        }
        const struct zn_record_visitor visitor = {index_record, &(struct indexing){index, number}};
        if (rc == 0)
            rc = zn_segment_read_all(&reader, dir->fd, &manifest->checkpoint, &visitor, fault);
        if (rc == 0)
            rc = add_recovered(wal, &reader, fault);
        if (zn_segment_has_records(&reader.segment))
            wal->last_offset = reader.last_offset;
        zn_segment_close(&reader);
    }
    return rc;
}

/* The last process may have been killed before its last batch was durable, or that write may have
 * failed. A sync would not do: after a failure Linux takes the pages for clean. */
static int rewrite_last_batch(const struct zn_datadir *dir, const struct zn_segment *segment,
                              uint64_t offset, struct zn_fault *fault)
{
    struct zn_segment_reader reader;
    const uint8_t *batch;
    size_t bytes = (size_t)(segment->bytes - offset);
    int rc = zn_segment_open(&reader, dir->fd, zn_datafile_segment(segment->number),
                             segment->owner_id, ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = zn_input_read(&reader.input, offset, bytes, &batch, fault);
    if (rc == 0) { /* verifies the window, which has the whole batch and so stays in place */
        reader.segment.bytes = offset;
        rc = zn_segment_read_known(&reader, segment->bytes, segment->bytes, NULL, fault);
    }
    if (rc == 0) {
        int fd = zn_fs_open(dir->fd, reader.file.name, O_WRONLY | O_NOFOLLOW);
        if (fd < 0 || zn_io_write(fd, batch, bytes, offset) != 0 || zn_fs_fdatasync(fd) != 0)
            rc = zn_fault_io(fault, reader.file.name, errno);
        zn_fs_close(&fd);
    }
    zn_segment_close(&reader);
    return rc;
}

int zn_wal_settle(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault)
{
    const struct zn_checkpoint known = dir->manifest.checkpoint;
    const struct zn_checkpoint found = zn_wal_checkpoint(wal);
    assert(wal->current.fd < 0 && wal->first_new != 0);
    if (zn_logdir_note_newer(dir, wal->first_new, fault) != 0)
        return fault->code;
    if (found.segment != 0 && (found.segment != known.segment || found.bytes != known.bytes) &&
        rewrite_last_batch(dir, &wal->current.segment, wal->last_offset, fault) != 0)
        return fault->code;

    /* What the last process has preallocated is neither used nor scrubbed, so it need not last. */
    struct zn_manifest next = dir->manifest;
    next.checkpoint = found;
    next.last_segment = wal->current.segment.number;
    /* After a quarantine, numbers are used again. Nothing said of them is about the new ones. */
    if (next.held_segment > next.last_segment)
        next.held_segment = next.last_segment;
    for (size_t i = 0; i < dir->entries.n; i++)
        if (dir->entries.at[i].wal_first > wal->first_new)
            dir->entries.at[i].wal_first = wal->first_new;
    int rc = zn_datadir_update(dir, next, fault);
    if (rc == 0) {
        zn_fs_unlink(dir->fd, ZN_NEW_SEGMENT_NAME);
        zn_fs_unlink(dir->fd, ZN_NEW_MANIFEST_NAME);
    }
    return rc;
}

int zn_wal_finish(const struct zn_wal *wal, struct zn_datadir *dir, struct zn_fault *fault)
{
    /* This process has written nothing, and may be the parent of a daemon that does. */
    if (wal->current.fd < 0)
        return 0;
    struct zn_manifest next = dir->manifest;
    next.checkpoint = zn_wal_checkpoint(wal);
    next.last_segment = wal->current.segment.number;
    int rc = zn_datadir_update(dir, next, fault);
    if (rc == 0 && wal->next.fd >= 0)
        zn_fs_unlink(dir->fd, zn_datafile_segment(wal->next.segment.number).name);
    if (rc == 0 && wal->zeroed_bytes > 0)
        zn_fs_unlink(dir->fd, ZN_NEW_SEGMENT_NAME);
    return rc;
}

void zn_wal_set_clofork(const struct zn_wal *wal, bool clofork)
{
    zn_fd_set_clofork(wal->current.fd, clofork);
    zn_fd_set_clofork(wal->next.fd, clofork);
}

void zn_wal_close(struct zn_wal *wal)
{
    zn_fs_close(&wal->current.fd);
    zn_fs_close(&wal->next.fd);
    free(wal->closed);
    *wal = ZN_WAL_CLOSED;
}

/* ---- appending ---- */

static bool accepts(const struct zn_wal *wal, const struct zn_open_segment *open, uint64_t bytes)
{
    const struct zn_segment *segment = &open->segment;
    /* Even a retired one takes a first batch: recovery allows no empty segment in between. */
    if (segment->number <= wal->retired && zn_segment_has_records(segment))
        return false;
    return open->fd >= 0 && segment->bytes + bytes <= segment->capacity;
}

bool zn_wal_place(struct zn_wal *wal, struct zn_batch *batch, struct zn_wal_write *write)
{
    size_t bytes = (size_t)zn_whole_blocks(batch->bytes.n);
    if (!accepts(wal, &wal->current, bytes)) {
        if (!accepts(wal, &wal->next, bytes))
            return false;
        advance(wal, wal->next);
        wal->next.fd = -1;
    }
    ZN_SOMETIMES(wal->retired != 0 && wal->current.segment.number == wal->retired + 1,
                 "a record goes behind a bad segment");
    uint64_t previous_bytes = wal->closed_n > 0 ? segment_at(wal, wal->closed_n - 1)->bytes : 0;
    assert(wal->current.segment.bytes % ZN_BLOCK_BYTES == 0);
    zn_batch_seal(batch, &wal->current.segment, previous_bytes);
    *write = (struct zn_wal_write){.fd = wal->current.fd,
                                   .is_direct = wal->current.is_direct,
                                   .data = batch->bytes.data,
                                   .bytes = bytes,
                                   .offset = wal->current.segment.bytes};
    return true;
}

void zn_wal_written(struct zn_wal *wal, struct zn_batch *batch,
                    const struct zn_record_visitor *visitor)
{
    int rc = zn_batch_written(batch, &wal->current.segment, visitor);
    assert(rc == 0);
    assert(wal->current.segment.bytes <= wal->current.segment.capacity);
}

/* ---- preallocation ---- */

uint64_t zn_wal_segment_bytes(uint64_t disk_bytes)
{
    uint64_t max = CAPACITY_MAX;
    while (max > CAPACITY_MIN && max > disk_bytes / SEGMENTS_PER_DISK)
        max /= 2;
    return max;
}

static uint64_t capacity_max(const struct zn_wal *wal)
{
    if (wal->free_bytes / SEGMENTS_PER_DISK >= CAPACITY_MAX)
        return CAPACITY_MAX; /* spares most batches the sum below */
    return zn_wal_segment_bytes(wal->free_bytes + capacity_from(wal, 0));
}

/* A batch just below its limit takes one more record, and both should fit into one segment. */
size_t zn_wal_record_bytes_max(const struct zn_wal *wal) { return (size_t)capacity_max(wal) / 2; }

size_t zn_wal_batch_bytes_max(const struct zn_wal *wal)
{
    size_t max = zn_wal_record_bytes_max(wal);
    return max < ZN_WAL_BATCH_BYTES ? max : ZN_WAL_BATCH_BYTES;
}

static uint64_t reserve_bytes(const struct zn_wal *wal)
{
    return wal->logs_n > 1 ? RESERVE_SEGMENTS * capacity_max(wal) : 0;
}

/* Whether the next segment has to leave the reserve free. Without a first segment, no log could
 * apply an entry and take a snapshot. Without a closed segment, compaction has nothing left to
 * free, so the WAL would wait for ever. */
static bool keeps_reserve(const struct zn_wal *wal)
{
    return wal->current.fd >= 0 && wal->closed_n > 0;
}

static bool exceeds_limit(const struct zn_wal *wal, uint64_t capacity)
{
    const struct zn_wal_usage usage = zn_wal_usage(wal);
    return wal->used_bytes_max != 0 && usage.closed_bytes > 0 &&
           usage.used_bytes + capacity > wal->used_bytes_max;
}

static uint64_t next_capacity(const struct zn_wal *wal, uint64_t batch_bytes)
{
    uint64_t capacity = wal->current.fd < 0 ? CAPACITY_MIN : 2 * wal->current.segment.capacity;
    uint64_t max = capacity_max(wal);
    if (capacity > max)
        capacity = max;
    if (capacity < ZN_SEGMENT_HEADER_BYTES + batch_bytes)
        capacity = ZN_SEGMENT_HEADER_BYTES + batch_bytes;
    return capacity;
}

/* The offset in this segment at which the next one is due: between a half and three quarters. The
 * WALs of a log grow alike, so each takes another one, or a majority would be busy at once. */
static uint64_t due_offset(const struct zn_segment *segment)
{
    uint64_t random = zn_checksum(&segment->number, sizeof segment->number, segment->owner_id);
    uint64_t stagger = random % (segment->capacity / 4);
    return segment->capacity / 2 + stagger - stagger % STAGGER_UNIT_BYTES;
}

/* How much of a next segment with this capacity should exist once the batch is written. */
static uint64_t bytes_due(const struct zn_wal *wal, uint64_t batch_bytes, uint64_t capacity)
{
    if (!accepts(wal, &wal->current, 2 * batch_bytes))
        return capacity;
    uint64_t offset = wal->current.segment.bytes + batch_bytes;
    uint64_t due = capacity * offset / due_offset(&wal->current.segment);
    return due < capacity ? due - due % ZEROS_BYTES_MIN : capacity;
}

bool zn_wal_plan_segment(struct zn_wal *wal, size_t batch_bytes, struct zn_preallocation *plan)
{
    uint64_t bytes = zn_whole_blocks(batch_bytes);
    if (accepts(wal, &wal->next, bytes))
        return false;
    uint64_t capacity = next_capacity(wal, bytes);
    /* One that is replaced stays in the manifest, and nobody scrubs it: that must not last. */
    uint64_t to = wal->next.fd >= 0 ? capacity : bytes_due(wal, bytes, capacity);
    bool recycles =
        wal->zeroed_bytes == 0 && wal->recyclable_n > 0 && segment_at(wal, 0)->capacity == capacity;
    if (recycles) /* there is nothing to pace, so it can be ready early */
        to = to < capacity / 2 ? 0 : capacity;
    if ((to < capacity && to <= wal->zeroed_bytes) || !reserve(wal))
        return false;
    if (bytes < 8 * ZN_BLOCK_BYTES && ZN_BUGGIFY(SHORT_SEGMENT)) {
        to = capacity = 8 * ZN_BLOCK_BYTES;
        recycles = false;
    }

    uint64_t number = wal->current.segment.number + 1;
    *plan = (struct zn_preallocation){
        .made = {zn_segment_empty(wal->id, number, capacity), .fd = -1},
        .from = wal->zeroed_bytes <= to ? wal->zeroed_bytes : 0,
        .to = to,
        .checkpoint = zn_wal_checkpoint(wal),
        .zeros_bytes = ZEROS_BYTES_MIN,
        .reserve_bytes = keeps_reserve(wal) ? reserve_bytes(wal) : 0,
        .exceeds_limit = keeps_reserve(wal) && exceeds_limit(wal, capacity),
    };
    /* Long records may saturate the disk. To keep ahead, the zeros then need the longer writes. */
    while (plan->zeros_bytes < 2 * bytes && plan->zeros_bytes < ZEROS_BYTES_MAX)
        plan->zeros_bytes *= 2;
    wal->zeroed_bytes = 0; /* unless the step succeeds */
    ZN_SOMETIMES(wal->next.fd >= 0, "a record is too long for the next segment");
    zn_fs_close(&wal->next.fd); /* too short for this batch, and replaced under the same name */
    if (recycles && !plan->exceeds_limit) {
        ZN_SOMETIMES(true, "a segment is recycled");
        plan->recycled = segment_at(wal, 0)->number;
        drop_oldest(wal, 1);
    }
    return true;
}

static bool is_last_step(const struct zn_preallocation *plan)
{
    return plan->to == plan->made.segment.capacity;
}

/* A second link is somebody's copy of the directory. */
static bool is_reusable(const struct zn_datadir *dir, const char *name, uint64_t bytes)
{
    struct stat attributes;
    return zn_fs_lstat(dir->fd, name, &attributes) == 0 && attributes.st_nlink == 1 &&
           (uint64_t)attributes.st_size == bytes;
}

/* Turns an obsolete segment into the unfinished one. If not, the next compaction deletes it. */
static bool recycle(const struct zn_datadir *dir, const struct zn_preallocation *plan)
{
    const struct zn_datafile old = zn_datafile_segment(plan->recycled);
    if (plan->recycled <= dir->manifest.held_segment ||
        plan->recycled >= dir->manifest.checkpoint.first)
        return false;
    return is_reusable(dir, old.name, plan->made.segment.capacity) &&
           zn_fs_rename(dir->fd, old.name, ZN_NEW_SEGMENT_NAME) == 0;
}

/* Writes zeros from this offset on; the last step adds the header. Returns 0, or -1 with errno. */
static int format_segment(int fd, const struct zn_preallocation *plan, uint64_t from)
{
    /* Not const, so that it takes no space in the library's file. */
    static alignas(ZN_BLOCK_BYTES) uint8_t zeros[ZEROS_BYTES_MAX];
    assert(0 < plan->zeros_bytes && plan->zeros_bytes <= sizeof zeros);
    for (uint64_t at = from; at < plan->to; at += plan->zeros_bytes) {
        size_t n = plan->to - at < plan->zeros_bytes ? (size_t)(plan->to - at) : plan->zeros_bytes;
        if (zn_io_write(fd, zeros, n, at) != 0)
            return -1;
    }
    if (!is_last_step(plan))
        return 0;
    alignas(ZN_BLOCK_BYTES) uint8_t header[ZN_SEGMENT_HEADER_BYTES];
    zn_segment_encode_header(&plan->made.segment, header);
    return zn_io_write(fd, header, sizeof header, 0);
}

/* Days may pass between two steps, and nothing guards the unfinished file meanwhile. So it is begun
 * again unless it has the expected length. Returns 0, or -1 with errno. */
static int extend_unfinished(const struct zn_datadir *dir, const struct zn_preallocation *plan)
{
    uint64_t from = plan->from;
    if (recycle(dir, plan)) {
        from = plan->to;
    } else if (from == 0 || !is_reusable(dir, ZN_NEW_SEGMENT_NAME, from)) {
        int created = zn_io_create(dir->fd, ZN_NEW_SEGMENT_NAME);
        if (created < 0)
            return -1;
        zn_fs_close(&created);
        from = 0;
    }
    bool is_direct;
    int fd = zn_io_open_direct(dir->fd, ZN_NEW_SEGMENT_NAME, O_WRONLY | O_NOFOLLOW, &is_direct);
    if (fd < 0)
        return -1;
    int rc = format_segment(fd, plan, from);
    /* The page cache would save up the zeros of all steps for the last one. */
    if (rc == 0 && (is_last_step(plan) || !is_direct))
        rc = zn_fs_fdatasync(fd);
    zn_fs_close(&fd);
    return rc;
}

static bool would_take_reserve(const struct zn_datadir *dir, const struct zn_preallocation *plan)
{
    return plan->recycled == 0 && plan->reserve_bytes > 0 &&
           zn_datadir_free_bytes(dir) < plan->to - plan->from + plan->reserve_bytes;
}

int zn_wal_preallocate(struct zn_datadir *dir, struct zn_preallocation *plan,
                       struct zn_fault *fault)
{
    struct zn_open_segment *made = &plan->made;
    const struct zn_datafile file = zn_datafile_segment(made->segment.number);
    plan->is_at_reserve = plan->exceeds_limit || would_take_reserve(dir, plan);
    if (plan->is_at_reserve) {
        ZN_SOMETIMES(plan->exceeds_limit, "the WAL leaves room for snapshots");
        ZN_SOMETIMES(!plan->exceeds_limit, "the WAL leaves room for moves");
        zn_fault_io(fault, file.name, ENOSPC);
        size_t n = strlen(fault->what);
        snprintf(fault->what + n, sizeof fault->what - n,
                 ", apart from the space reserved for compaction");
        return fault->code;
    }
    if (extend_unfinished(dir, plan) != 0)
        return zn_fault_io(fault, file.name, errno);
    if (!is_last_step(plan))
        return 0;
    if (zn_io_publish(dir->fd, ZN_NEW_SEGMENT_NAME, file.name) != 0)
        return zn_fault_io(fault, file.name, errno);

    /* Before it takes a record: then its loss cannot go unnoticed. */
    struct zn_manifest next = dir->manifest;
    next.checkpoint = plan->checkpoint;
    next.last_segment = file.number;
    int rc = zn_datadir_update(dir, next, fault);
    if (rc != 0)
        return rc;

    made->fd =
        zn_io_open_direct(dir->fd, file.name, O_WRONLY | O_DSYNC | O_NOFOLLOW, &made->is_direct);
    struct stat attributes;
    if (made->fd < 0 || zn_fs_fstat(made->fd, &attributes) != 0) {
        zn_fs_close(&made->fd);
        return zn_fault_io(fault, file.name, errno);
    }
    made->inode = attributes.st_ino;
    plan->free_bytes = zn_datadir_free_bytes(dir);
    return 0;
}

void zn_wal_preallocated(struct zn_wal *wal, const struct zn_preallocation *plan)
{
    assert(wal->next.fd < 0);
    if (!is_last_step(plan)) {
        wal->zeroed_bytes = plan->to;
        return;
    }
    assert(plan->made.fd >= 0);
    wal->next = plan->made;
    wal->free_bytes = plan->free_bytes;
}

/* ---- the space that the WAL takes ---- */

struct zn_wal_usage zn_wal_usage(const struct zn_wal *wal)
{
    uint64_t closed_bytes = capacity_from(wal, wal->recyclable_n);
    return (struct zn_wal_usage){
        .used_bytes = closed_bytes + wal->current.segment.capacity,
        .closed_bytes = closed_bytes,
        .recyclable_bytes = capacity_from(wal, 0) - closed_bytes,
        .next_bytes = wal->next.fd >= 0 ? wal->next.segment.capacity : wal->zeroed_bytes,
        .segment_bytes = capacity_max(wal),
        .move_reserve_bytes = reserve_bytes(wal),
        .is_full = wal->is_full,
    };
}

int zn_wal_measure(const struct zn_datadir *dir, uint64_t *free_bytes, uint64_t *wal_bytes,
                   struct zn_fault *fault)
{
    struct zn_listing listing;
    struct stat attributes;
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    *wal_bytes = 0;
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->kind != ZN_DATAFILE_SEGMENT && file->kind != ZN_DATAFILE_UNFINISHED)
            continue;
        if (zn_fs_lstat(dir->fd, file->name, &attributes) == 0)
            *wal_bytes += (uint64_t)attributes.st_size;
        else
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    *free_bytes = zn_datadir_free_bytes(dir);
    return rc;
}

/* ---- compaction ---- */

struct zn_wal_saving zn_wal_saving(const struct zn_wal *wal, const struct zn_history *history,
                                   uint64_t latest_index, uint64_t index)
{
    assert(latest_index <= index);
    struct zn_wal_saving saving = {0};
    size_t covered_n = zn_history_count_covered(history, index);
    uint64_t shares = 0;
    for (size_t i = history->covered_n; i <= covered_n && i < history->n; i++) {
        const struct zn_run *run = &history->runs[i];
        saving.bytes += zn_run_bytes_up_to(run, index) - zn_run_bytes_up_to(run, latest_index);
        if (i == covered_n)
            break;
        uint64_t share = SHARE_UNIT;
        if (run->kind == ZN_DATAFILE_SEGMENT) {
            const struct zn_segment *segment = &find_closed(wal, run->number)->segment;
            share = SHARE_UNIT * run->bytes / (segment->bytes - ZN_SEGMENT_HEADER_BYTES);
        }
        shares += share;
    }
    saving.segments_n = shares / SHARE_UNIT;
    return saving;
}

void zn_wal_begin_tally(struct zn_wal *wal)
{
    wal->logs_n = 0;
    for (size_t i = 0; i < wal->closed_n; i++)
        wal->closed[i] = (struct zn_closed_segment){.segment = wal->closed[i].segment};
}

void zn_wal_tally_history(struct zn_wal *wal, const struct zn_history *history, bool runs)
{
    wal->logs_n++;
    for (size_t i = zn_history_count_before(history, 0); i < history->n; i++) {
        struct zn_closed_segment *closed = find_closed(wal, history->runs[i].number);
        if (!closed)
            return;
        closed->needed_bytes += history->runs[i].bytes;
        closed->running_bytes += runs ? history->runs[i].bytes : 0;
        closed->is_needed = true;
        closed->is_live |= i >= history->covered_n;
        assert(!closed->is_live || closed >= wal->closed + wal->covered_n);
    }
}

void zn_wal_tally_reader(struct zn_wal *wal, uint64_t segment)
{
    struct zn_closed_segment *closed = find_closed(wal, segment);
    if (closed)
        closed->is_needed = true;
}

/* A new segment is written twice, first with zeros. So a disk with room keeps as many as the WAL
 * can need before the next snapshot, which staggering delays by less than a factor of 2. */
static size_t recyclable_max(const struct zn_wal *wal, uint64_t snapshot_bytes)
{
    if (wal->free_bytes < reserve_bytes(wal)) /* or appends would take what a move has freed */
        return 0;
    if (wal->free_bytes < wal->snapshots_reserve_bytes)
        return 0;
    if (wal->is_full) /* the next segment has another length, and needs their room */
        return 0;
    uint64_t bytes = 2 * ZN_SNAPSHOT_FACTOR * snapshot_bytes;
    if (bytes < 2 * ZN_SNAPSHOT_WAL_BYTES)
        bytes = 2 * ZN_SNAPSHOT_WAL_BYTES;
    return bytes <= wal->free_bytes ? (size_t)(bytes / CAPACITY_MAX) : SMALL_DISK_RECYCLABLE_MAX;
}

size_t zn_wal_count_surplus(const struct zn_wal *wal, uint64_t snapshots_bytes)
{
    size_t max = recyclable_max(wal, snapshots_bytes);
    size_t n = wal->recyclable_n > max ? wal->recyclable_n - max : 0;
    while (n < wal->recyclable_n && (segment_at(wal, n)->capacity != capacity_max(wal) ||
                                     segment_at(wal, n)->number <= wal->retired))
        n++;
    return n;
}

uint64_t zn_wal_compact(struct zn_wal *wal, uint64_t snapshots_bytes)
{
    while (wal->covered_n < wal->closed_n && !wal->closed[wal->covered_n].is_live)
        wal->covered_n++;
    while (wal->recyclable_n < wal->covered_n && !wal->closed[wal->recyclable_n].is_needed)
        wal->recyclable_n++;
    drop_oldest(wal, zn_wal_count_surplus(wal, snapshots_bytes));
    return number_at(wal, 0);
}

/* The longest beginning of the WAL for which it pays, or which the disk cannot afford. A log that
 * is alone never gets here by its appends: what it does not need lies before all that it does. */
uint64_t zn_wal_plan_move(const struct zn_wal *wal, uint64_t garbage_bytes_max)
{
    if (wal->recyclable_n < wal->closed_n && ZN_BUGGIFY(NEEDLESS_MOVE))
        return number_at(wal, wal->closed_n);
    if (wal->recyclable_n == wal->closed_n ||
        wal->closed[wal->recyclable_n].needed_bytes >= wal->free_bytes)
        return 0;
    uint64_t wal_first = 0, running_bytes = 0, unneeded_bytes = 0;
    uint64_t sparse_bytes = 0; /* unneeded, in segments that have little else */
    for (size_t i = wal->recyclable_n; i < wal->closed_n; i++) {
        const struct zn_closed_segment *closed = &wal->closed[i];
        uint64_t bytes = closed->segment.capacity - closed->needed_bytes;
        running_bytes += closed->running_bytes;
        unneeded_bytes += bytes;
        if (bytes < MOVE_FACTOR * closed->needed_bytes)
            continue;
        sparse_bytes += bytes;
        bool pays = unneeded_bytes >= ZN_SNAPSHOT_WAL_BYTES &&
                    unneeded_bytes >= MOVE_FACTOR * running_bytes;
        if (pays || sparse_bytes > garbage_bytes_max)
            wal_first = closed->segment.number + 1;
    }
    return wal_first;
}

void zn_wal_retire(struct zn_wal *wal, uint64_t number)
{
    if (wal->retired < number)
        wal->retired = number;
    if (wal->next.segment.number == number)
        zn_fs_close(&wal->next.fd);
}

bool zn_wal_segment_from(const struct zn_wal *wal, uint64_t number, struct zn_segment *found)
{
    for (size_t i = wal->recyclable_n; i <= wal->closed_n; i++) {
        *found = *segment_at(wal, i);
        if (found->number >= number && found->capacity > 0)
            return true;
    }
    *found = wal->next.segment;
    return wal->next.fd >= 0 && found->number >= number;
}
