/* SPDX-License-Identifier: MIT */
#include "storage/wal.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "os/fork.h"
#include "storage/header.h"

/* After a start each segment is twice as long as the one before, up to a fraction of the disk. Only
 * a segment for one long record is longer. */
#define CAPACITY_MIN (256u << 10)
#define CAPACITY_MAX (16u << 20)
#define SEGMENTS_PER_DISK 16
#define STAGGER_UNIT_BYTES (256u << 10)
/* One write of zeros. A short one holds up the records least. */
#define ZEROS_BYTES_MIN (256u << 10)
#define ZEROS_BYTES_MAX (4u << 20)
#define SMALL_DISK_RECYCLABLE_MAX 4

/* ---- the sequence of segments ---- */

/* The current one has the position closed_n. */
static const struct zn_segment *segment_at(const struct zn_wal *wal, size_t i)
{
    assert(i <= wal->closed_n);
    return i < wal->closed_n ? &wal->closed[i] : &wal->current.segment;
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
    struct zn_segment *closed = realloc(wal->closed, max * sizeof *closed);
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
        wal->closed[wal->closed_n++] = wal->current.segment;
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
        bytes += wal->closed[i].capacity;
    return bytes;
}

/* The lowest index that a record replaces in the segments after this number. */
static uint64_t first_index_after(const struct zn_wal *wal, uint64_t number)
{
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i <= wal->closed_n; i++) {
        const struct zn_segment *segment = segment_at(wal, i);
        if (segment->number > number && segment->first < first)
            first = segment->first;
    }
    return first;
}

struct zn_checkpoint zn_wal_checkpoint(const struct zn_wal *wal)
{
    struct zn_checkpoint checkpoint = {.first = number_at(wal, wal->covered_n)};
    const struct zn_segment *last = &wal->current.segment;
    if (!zn_segment_has_records(last) && wal->closed_n > 0)
        last = &wal->closed[wal->closed_n - 1];
    if (zn_segment_has_records(last)) {
        checkpoint.segment = last->number;
        checkpoint.bytes = last->bytes;
    }
    return checkpoint;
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
        return zn_fault_corrupt(fault, expected.name, "its records are gone");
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
    int rc = zn_listing_read(&listing, dir->fd, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->number > number && zn_segment_is_ours(dir->fd, dir->manifest.storage_id, file))
            rc = zn_fault_corrupt(fault, zn_datafile_segment(number).name,
                                  "it is missing or has no valid header, though %s is there",
                                  file->name);
    }
    zn_listing_free(&listing);
    return rc;
}

/* Sets *last_offset to where the last record begins. */
static int replay_segments(struct zn_wal *wal, const struct zn_datadir *dir,
                           const struct zn_replay *replay, uint64_t *last_offset,
                           struct zn_fault *fault)
{
    const struct zn_manifest *manifest = &dir->manifest;
    int rc = 0;
    for (uint64_t number = manifest->checkpoint.first; rc == 0; number++) {
        struct zn_segment_reader reader;
        ZN_SOMETIMES(number > manifest->last_segment + 1,
                     "a start finds a segment that the manifest does not name");
        rc = zn_segment_open(&reader, dir->fd, wal->storage_id, number, ZN_IO_CACHED, fault);
        /* The manifest says what must exist. Segments of ours that follow count, too. */
        if (rc == ZMQNET_EPROTO && number > manifest->last_segment) {
            zn_segment_close(&reader);
            return check_end(dir, number, fault);
        }
        if (rc == 0)
            rc = zn_segment_read_all(&reader, dir->fd, &manifest->checkpoint, replay, fault);
        if (rc == 0)
            rc = add_recovered(wal, &reader, fault);
        if (zn_segment_has_records(&reader.segment))
            *last_offset = reader.last_offset;
        zn_segment_close(&reader);
    }
    return rc;
}

/* The last process may have been killed before its last record was durable, or that write may
 * have failed. A sync would not do: after a failure Linux takes the pages for clean. */
static int rewrite_last_record(const struct zn_datadir *dir, const struct zn_segment *segment,
                               uint64_t offset, struct zn_fault *fault)
{
    struct zn_segment_reader reader;
    const uint8_t *record;
    size_t bytes = (size_t)(segment->bytes - offset);
    int rc = zn_segment_open(&reader, dir->fd, segment->storage_id, segment->number, ZN_IO_CACHED,
                             fault);
    if (rc == 0)
        rc = zn_input_read(&reader.input, offset, bytes, &record, fault);
    if (rc == 0) { /* verifies the window, which has the whole record and so stays in place */
        reader.segment.bytes = offset;
        rc = zn_segment_read_known(&reader, segment->bytes, segment->bytes, NULL, fault);
    }
    if (rc == 0) {
        int fd = zn_fs_open(dir->fd, reader.file.name, O_WRONLY | O_NOFOLLOW);
        if (fd < 0 || zn_io_write(fd, record, bytes, offset) != 0 || zn_fs_fdatasync(fd) != 0)
            rc = zn_fault_io(fault, reader.file.name, errno);
        zn_fs_close(&fd);
    }
    zn_segment_close(&reader);
    return rc;
}

int zn_wal_recover(struct zn_wal *wal, struct zn_datadir *dir, const struct zn_replay *replay,
                   struct zn_fault *fault)
{
    const struct zn_checkpoint known = dir->manifest.checkpoint;
    zn_wal_close(wal);
    wal->storage_id = dir->manifest.storage_id;
    wal->current.segment = zn_segment_empty(wal->storage_id, known.first - 1, 0);
    wal->free_bytes = zn_datadir_free_bytes(dir);

    uint64_t last_offset = 0;
    int rc = replay_segments(wal, dir, replay, &last_offset, fault);
    if (rc != 0)
        return rc;
    uint64_t first_index = first_index_after(wal, 0);
    if (first_index != UINT64_MAX && first_index > dir->manifest.snapshot_index + 1)
        return zn_fault_corrupt(fault, zn_datafile_segment(known.first).name,
                                "no snapshot has the entries before %" PRIu64, first_index);

    const struct zn_checkpoint found = zn_wal_checkpoint(wal);
    if (found.segment != 0 && (found.segment != known.segment || found.bytes != known.bytes))
        rc = rewrite_last_record(dir, &wal->current.segment, last_offset, fault);
    if (rc != 0)
        return rc;
    /* What the last process has preallocated is neither used nor scrubbed, so it need not last. */
    struct zn_manifest next = dir->manifest;
    next.checkpoint = found;
    next.last_segment = wal->current.segment.number;
    if (next.last_segment < dir->manifest.last_segment)
        return zn_datadir_update(dir, next, fault);
    return zn_datadir_checkpoint(dir, &found, fault);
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
    /* Even a retired one takes a first record: recovery allows no empty segment in between. */
    if (segment->number <= wal->retired && zn_segment_has_records(segment))
        return false;
    return open->fd >= 0 && segment->bytes + bytes <= segment->capacity;
}

bool zn_wal_place(struct zn_wal *wal, struct zn_record *record, struct zn_wal_write *write)
{
    size_t bytes = (size_t)zn_whole_blocks(record->bytes.n);
    if (!accepts(wal, &wal->current, bytes)) {
        if (!accepts(wal, &wal->next, bytes))
            return false;
        advance(wal, wal->next);
        wal->next.fd = -1;
    }
    ZN_SOMETIMES(wal->retired != 0 && wal->current.segment.number == wal->retired + 1,
                 "a record goes behind a bad segment");
    uint64_t previous_bytes = wal->closed_n > 0 ? wal->closed[wal->closed_n - 1].bytes : 0;
    assert(wal->current.segment.bytes % ZN_BLOCK_BYTES == 0);
    zn_record_seal(record, &wal->current.segment, previous_bytes);
    *write = (struct zn_wal_write){.fd = wal->current.fd,
                                   .is_direct = wal->current.is_direct,
                                   .data = record->bytes.data,
                                   .bytes = bytes,
                                   .offset = wal->current.segment.bytes};
    return true;
}

void zn_wal_written(struct zn_wal *wal, const struct zn_record *record)
{
    zn_segment_add(&wal->current.segment, record);
}

/* ---- preallocation ---- */

static uint64_t capacity_max(const struct zn_wal *wal)
{
    if (wal->free_bytes / SEGMENTS_PER_DISK >= CAPACITY_MAX)
        return CAPACITY_MAX; /* spares most records the sum below */
    uint64_t disk_bytes = wal->free_bytes + capacity_from(wal, 0);
    uint64_t max = CAPACITY_MAX;
    while (max > CAPACITY_MIN && max > disk_bytes / SEGMENTS_PER_DISK)
        max /= 2;
    return max;
}

static uint64_t next_capacity(const struct zn_wal *wal, uint64_t record_bytes)
{
    uint64_t capacity = wal->current.fd < 0 ? CAPACITY_MIN : 2 * wal->current.segment.capacity;
    uint64_t max = capacity_max(wal);
    if (capacity > max)
        capacity = max;
    if (capacity < ZN_SEGMENT_HEADER_BYTES + record_bytes)
        capacity = ZN_SEGMENT_HEADER_BYTES + record_bytes;
    return capacity;
}

/* The offset in this segment at which the next one is due: between a half and three quarters. The
 * WALs of a log grow alike, so each takes another one, or a majority would be busy at once. */
static uint64_t due_offset(const struct zn_segment *segment)
{
    uint64_t random = zn_checksum(&segment->number, sizeof segment->number, segment->storage_id);
    uint64_t stagger = random % (segment->capacity / 4);
    return segment->capacity / 2 + stagger - stagger % STAGGER_UNIT_BYTES;
}

/* How much of a next segment with this capacity should exist once the record is written. */
static uint64_t bytes_due(const struct zn_wal *wal, uint64_t record_bytes, uint64_t capacity)
{
    if (!accepts(wal, &wal->current, 2 * record_bytes))
        return capacity;
    uint64_t offset = wal->current.segment.bytes + record_bytes;
    uint64_t due = capacity * offset / due_offset(&wal->current.segment);
    return due < capacity ? due - due % ZEROS_BYTES_MIN : capacity;
}

bool zn_wal_plan_segment(struct zn_wal *wal, size_t record_bytes, struct zn_preallocation *plan)
{
    uint64_t bytes = zn_whole_blocks(record_bytes);
    if (accepts(wal, &wal->next, bytes))
        return false;
    uint64_t capacity = next_capacity(wal, bytes);
    /* One that is replaced stays in the manifest, and nobody scrubs it: that must not last. */
    uint64_t to = wal->next.fd >= 0 ? capacity : bytes_due(wal, bytes, capacity);
    bool recycles =
        wal->zeroed_bytes == 0 && wal->recyclable_n > 0 && wal->closed[0].capacity == capacity;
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
        .made = {zn_segment_empty(wal->storage_id, number, capacity), .fd = -1},
        .from = wal->zeroed_bytes <= to ? wal->zeroed_bytes : 0,
        .to = to,
        .checkpoint = zn_wal_checkpoint(wal),
        .zeros_bytes = ZEROS_BYTES_MIN,
    };
    /* Long records may saturate the disk. To keep ahead, the zeros then need the longer writes. */
    while (plan->zeros_bytes < 2 * bytes && plan->zeros_bytes < ZEROS_BYTES_MAX)
        plan->zeros_bytes *= 2;
    wal->zeroed_bytes = 0; /* unless the step succeeds */
    ZN_SOMETIMES(wal->next.fd >= 0, "a record is too long for the next segment");
    zn_fs_close(&wal->next.fd); /* too short for this record, and replaced under the same name */
    if (recycles) {
        ZN_SOMETIMES(true, "a segment is recycled");
        plan->recycled = wal->closed[0].number;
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
    if (plan->recycled == 0 || plan->recycled >= dir->manifest.checkpoint.first)
        return false;
    return is_reusable(dir, old.name, plan->made.segment.capacity) &&
           zn_fs_rename(dir->fd, old.name, ZN_NEW_SEGMENT_NAME) == 0;
}

/* Writes zeros from this offset on; the last step adds the header. Returns 0, or -1 with errno. */
static int format_segment(int fd, const struct zn_preallocation *plan, uint64_t from)
{
    /* Not const, so that it takes no space in the library's file. */
    static _Alignas(ZN_BLOCK_BYTES) uint8_t zeros[ZEROS_BYTES_MAX];
    assert(0 < plan->zeros_bytes && plan->zeros_bytes <= sizeof zeros);
    for (uint64_t at = from; at < plan->to; at += plan->zeros_bytes) {
        size_t n = plan->to - at < plan->zeros_bytes ? (size_t)(plan->to - at) : plan->zeros_bytes;
        if (zn_io_write(fd, zeros, n, at) != 0)
            return -1;
    }
    if (!is_last_step(plan))
        return 0;
    _Alignas(ZN_BLOCK_BYTES) uint8_t header[ZN_SEGMENT_HEADER_BYTES];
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

int zn_wal_preallocate(struct zn_datadir *dir, struct zn_preallocation *plan,
                       struct zn_fault *fault)
{
    struct zn_open_segment *made = &plan->made;
    const struct zn_datafile file = zn_datafile_segment(made->segment.number);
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

/* ---- compaction ---- */

/* A record replaces the log from its first index on, and has term and vote. So the newest segment
 * that reaches back to the snapshot makes all older ones obsolete. */
static size_t count_covered(const struct zn_wal *wal, uint64_t snapshot_index)
{
    assert(wal->covered_n <= wal->closed_n);
    size_t n = wal->closed_n;
    while (n > wal->covered_n && segment_at(wal, n)->first > snapshot_index + 1)
        n--;
    return n;
}

/* As if all entries of the segment were equally long. */
static uint64_t bytes_up_to(const struct zn_segment *segment, uint64_t index)
{
    if (index < segment->first)
        return 0;
    if (index + 1 >= segment->end)
        return segment->bytes;
    return segment->bytes / (segment->end - segment->first) * (index + 1 - segment->first);
}

struct zn_wal_saving zn_wal_saving(const struct zn_wal *wal, uint64_t latest_index, uint64_t index)
{
    assert(latest_index <= index);
    size_t covered_n = count_covered(wal, index);
    struct zn_wal_saving saving = {.segments_n = covered_n - wal->covered_n};
    for (size_t i = wal->covered_n; i <= covered_n; i++) {
        const struct zn_segment *segment = segment_at(wal, i);
        saving.bytes += bytes_up_to(segment, index) - bytes_up_to(segment, latest_index);
        if (i < covered_n)
            saving.segments_bytes += segment->capacity;
    }
    return saving;
}

/* A new segment is written twice, first with zeros. So a disk with room keeps as many as the WAL
 * can need before the next snapshot, which staggering delays by less than a factor of 2. */
static size_t recyclable_max(const struct zn_wal *wal, uint64_t snapshot_bytes)
{
    uint64_t bytes = 2 * ZN_SNAPSHOT_FACTOR * snapshot_bytes;
    if (bytes < 2 * ZN_SNAPSHOT_WAL_BYTES)
        bytes = 2 * ZN_SNAPSHOT_WAL_BYTES;
    return bytes <= wal->free_bytes ? (size_t)(bytes / CAPACITY_MAX) : SMALL_DISK_RECYCLABLE_MAX;
}

size_t zn_wal_count_surplus(const struct zn_wal *wal, uint64_t kept_bytes)
{
    size_t max = recyclable_max(wal, kept_bytes);
    size_t n = wal->recyclable_n > max ? wal->recyclable_n - max : 0;
    while (n < wal->recyclable_n &&
           (wal->closed[n].capacity != capacity_max(wal) || wal->closed[n].number <= wal->retired))
        n++;
    return n;
}

uint64_t zn_wal_compact(struct zn_wal *wal, uint64_t snapshot_index, uint64_t kept_bytes)
{
    size_t n = count_covered(wal, snapshot_index);
    wal->covered_n = n;

    for (uint64_t bytes = 0; n > 0 && wal->closed[n - 1].number > wal->retired; n--) {
        bytes += wal->closed[n - 1].bytes;
        if (bytes > kept_bytes)
            break;
    }
    wal->recyclable_n = n;
    drop_oldest(wal, zn_wal_count_surplus(wal, kept_bytes));
    return number_at(wal, 0);
}

void zn_wal_retire(struct zn_wal *wal, uint64_t number)
{
    if (wal->retired < number)
        wal->retired = number;
    if (wal->next.segment.number == number)
        zn_fs_close(&wal->next.fd);
}

uint64_t zn_wal_index_to_retire(const struct zn_wal *wal)
{
    uint64_t first = first_index_after(wal, wal->retired);
    if (first == UINT64_MAX || first == 0)
        return first;
    return first - 1;
}

/* ---- reading ---- */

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

bool zn_wal_find(const struct zn_wal *wal, uint64_t index, uint64_t last, struct zn_segment *found)
{
    uint64_t end = last + 1;
    for (size_t i = wal->closed_n + 1; i > wal->recyclable_n; i--) {
        *found = *segment_at(wal, i - 1);
        ZN_SOMETIMES(found->end > end && end <= last && found->first <= index,
                     "a follower is served from a segment whose end a later one replaces");
        if (found->end > end)
            found->end = end;
        if (found->first <= index && index < found->end)
            return true;
        if (end > found->first)
            end = found->first;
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
    struct zn_segment_reader reader;
    uint64_t last_offset; /* of the record that has the last entry */
    bool is_final;        /* all are there, and committed: no later record replaces one */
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
        c->last_offset = c->reader.segment.bytes;
    }
    c->is_final = entries->n == c->wanted_n && read->first + entries->n - 1 <= record->commit_index;
    return 0;
}

int zn_wal_read(const struct zn_datadir *dir, const struct zn_segment *segment,
                struct zn_wal_entries *read, struct zn_fault *fault)
{
    assert(read->first < segment->end);
    struct collection c = {.read = read, .wanted_n = ZN_WAL_READ_ENTRIES_MAX};
    if (ZN_BUGGIFY(SMALLEST_BATCH))
        c.wanted_n = 2;
    if (c.wanted_n > segment->end - read->first)
        c.wanted_n = (uint32_t)(segment->end - read->first);
    read->entries.at = calloc(c.wanted_n, sizeof *read->entries.at);
    int rc = zn_segment_open(&c.reader, dir->fd, segment->storage_id, segment->number, ZN_IO_CACHED,
                             fault);
    if (rc == 0 && !read->entries.at)
        rc = zn_fault_io(fault, c.reader.file.name, ENOMEM);

    uint64_t *offset = &c.reader.segment.bytes;
    if (read->cursor.segment == segment->number && read->cursor.index <= read->first) {
        ZN_SOMETIMES(true, "a read of the WAL goes on amid a segment");
        *offset = read->cursor.offset;
    }
    const struct zn_replay replay = {collect_entries, &c};
    while (rc == 0 && !c.is_final && *offset < segment->bytes)
        rc = zn_segment_read_known(&c.reader, *offset + 1, segment->bytes, &replay, fault);
    zn_segment_close(&c.reader);
    if (rc != 0)
        truncate_entries(read, 0);

    uint64_t end = read->first + read->entries.n;
    read->cursor = (struct zn_wal_cursor){0};
    if (read->entries.n == c.wanted_n && end < segment->end)
        read->cursor = (struct zn_wal_cursor){segment->number, c.last_offset, end};
    return rc;
}
