/* SPDX-License-Identifier: MIT */
/*
 * The segments of the log, files log-1, log-2, ...: batches, each with a save in blocks of its own.
 *
 * The head of a batch names the folder, the segment and the offset of the batch, so no old or copied bytes pass for a
 * batch, and an old segment can be written again from its beginning. Since each batch is durable before the next one is
 * written, only the last one can be torn.
 *
 * Each start begins another segment. A write of the process before may still be on its way to the last one; the first
 * batch of the next segment says where the last one ends.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "ordered/folder.h"
#include "os/poller.h"

/* After a start each segment is twice as long as the one before, up to a part of the disk. Only a segment with a single
 * batch is longer. */
#define SEGMENT_MIN (256u << 10)
#define SEGMENT_MAX (16u << 20)
#define SEGMENTS_OF_DISK 16
#define KEPT_MAX 4 /* old segments that wait to be written again */

struct head { /* in the byte order of the machine: a folder does not move to another kind */
    uint64_t folder, segment, offset;
    uint64_t room;   /* the length of the file */
    uint64_t bytes;  /* of the saves */
    uint64_t before; /* first batch: where the segment before ends; 0: there is none */
    uint64_t sum;
};

static uint64_t sum_of(const struct head *head, const void *saves)
{
    struct head h = *head;
    h.sum = 0;
    return XXH3_64bits_withSeed(saves, h.bytes, XXH3_64bits(&h, sizeof h));
}

static uint64_t whole_blocks(uint64_t bytes)
{
    return (bytes + ZN_BLOCK_BYTES - 1) / ZN_BLOCK_BYTES * ZN_BLOCK_BYTES;
}

static void file_name(char *name, uint64_t number)
{
    snprintf(name, ZN_FILE_NAME_MAX, "log-%" PRIu64, number);
}

/* ---- writing ---- */

int zn_batch_make(struct zn_batch *b, const struct zn_raft_save *save)
{
    b->bytes.n = 0;
    b->first = save->first;
    b->end = save->first + save->entries_n;
    return zn_bytes_add(&b->bytes, sizeof(struct head)) ? zn_save_write(&b->bytes, save)
                                                        : ZMQNET_ENOMEM;
}

static bool takes(const struct zn_segment *s, size_t bytes)
{
    return s->fd >= 0 && s->bytes + bytes <= s->room;
}

bool zn_disk_place(struct zn_disk *d, struct zn_batch *b, struct zn_disk_write *w)
{
    size_t bytes = whole_blocks(b->bytes.n);
    if (!takes(&d->current, bytes) && takes(&d->next, bytes)) {
        zn_fs_close(&d->current.fd);
        if (d->current.number > 0) /* zn_disk_wants_room() has made the entry */
            d->segments[d->segments_n++] = d->current;
        d->current = d->next;
        d->next.fd = -1;
    }
    if (!takes(&d->current, bytes))
        return false;
    struct head head = {.folder = d->folder,
                        .segment = d->current.number,
                        .room = d->current.room,
                        .offset = d->current.bytes,
                        .bytes = b->bytes.n - sizeof head};
    if (head.offset == 0 && d->segments_n > 0)
        head.before = d->segments[d->segments_n - 1].bytes;
    head.sum = sum_of(&head, b->bytes.data + sizeof head);
    memcpy(b->bytes.data, &head, sizeof head);
    /* The buffer has room for whole blocks, too. */
    memset(b->bytes.data + b->bytes.n, 0, bytes - b->bytes.n);
    *w =
        (struct zn_disk_write){d->current.fd, d->current.direct, b->bytes.data, bytes, head.offset};
    return true;
}

static void add_entries(struct zn_segment *s, uint64_t first, uint64_t end)
{
    s->first = first < s->first ? first : s->first;
    s->end = end > s->end ? end : s->end;
}

void zn_disk_written(struct zn_disk *d, const struct zn_batch *b)
{
    d->current.bytes += whole_blocks(b->bytes.n);
    add_entries(&d->current, b->first, b->end);
}

/* ---- room ---- */

/* Of the segments from this one on, without the last one. */
static uint64_t log_bytes(const struct zn_disk *d, size_t first)
{
    uint64_t bytes = 0;
    for (size_t i = first; i < d->segments_n; i++)
        bytes += d->segments[i].room;
    return bytes;
}

static uint64_t segment_max(const struct zn_disk *d)
{
    uint64_t max = SEGMENT_MAX, disk = d->free_bytes + log_bytes(d, 0);
    while (max > SEGMENT_MIN && max > disk / SEGMENTS_OF_DISK)
        max /= 2;
    return max;
}

/* Some file systems do not know. */
static uint64_t free_bytes(const struct zn_disk *d)
{
    uint64_t bytes;
    return zn_fs_free_bytes(d->folder_fd, &bytes) == 0 ? bytes : UINT64_MAX / 2;
}

bool zn_disk_wants_room(struct zn_disk *d, size_t n, struct zn_room *room)
{
    const struct zn_segment *c = &d->current;
    uint64_t bytes = whole_blocks(n), twice = c->fd < 0 ? SEGMENT_MIN : 2 * c->room,
             max = segment_max(d), length = twice < max ? twice : max;
    bool is_half_full = c->fd < 0 || c->bytes + bytes > c->room / 2;
    if (!is_half_full || takes(&d->next, bytes) || !zn_disk_reserve_segment(d))
        return false;
    length = bytes > length ? bytes : length;
    *room = (struct zn_room){
        .segment = {.number = c->number + 1, .first = UINT64_MAX, .room = length, .fd = -1}};
    zn_fs_close(&d->next.fd); /* too short for this batch, and replaced by a file of the same name */
    if (d->free_n > 0 && d->segments[0].room == length) {
        room->recycled = d->segments[0].number;
        memmove(d->segments, d->segments + 1, --d->segments_n * sizeof *d->segments);
        d->covered_n--;
        d->free_n--;
    }
    return true;
}

/* Some file systems know no direct writes. */
static int open_direct(const struct zn_disk *d, const char *name, int flags, bool *direct)
{
    flags |= O_WRONLY;
    int fd = zn_fs_open(d->folder_fd, name, flags | O_DIRECT);
    *direct = fd >= 0 || errno != EINVAL;
    return *direct ? fd : zn_fs_open(d->folder_fd, name, flags);
}

static bool write_zeros(int fd, uint64_t bytes)
{
    static const _Alignas(ZN_BLOCK_BYTES) uint8_t zeros[SEGMENT_MIN];
    for (uint64_t at = 0; at < bytes; at += sizeof zeros) {
        size_t n = bytes - at < sizeof zeros ? (size_t)(bytes - at) : sizeof zeros;
        if (zn_write_all(fd, zeros, n, at) != 0)
            return false;
    }
    return zn_fs_fsync(fd) == 0;
}

int zn_room_make(struct zn_disk *d, struct zn_room *room, struct zmqnet_diag *diag)
{
    char name[ZN_FILE_NAME_MAX], from[ZN_FILE_NAME_MAX] = "log.new";
    struct zn_segment *s = &room->segment;
    bool ok = true;
    file_name(name, s->number);
    if (room->recycled != 0) {
        file_name(from, room->recycled);
    } else {
        int fd = open_direct(d, from, O_CREAT | O_TRUNC, &s->direct);
        ok = fd >= 0 && write_zeros(fd, s->room);
        zn_fs_close(&fd);
    }
    if (ok && zn_fs_rename(d->folder_fd, from, name) == 0 && zn_fs_fsync(d->folder_fd) == 0)
        s->fd = open_direct(d, name, O_DSYNC, &s->direct);
    if (s->fd < 0)
        return zn_disk_fail_errno(d, diag, name);
    room->free_bytes = free_bytes(d);
    return 0;
}

void zn_disk_add_room(struct zn_disk *d, const struct zn_room *room)
{
    d->next = room->segment;
    d->free_bytes = room->free_bytes;
}

/* ---- reading ---- */

struct log_bytes {
    uint8_t *data;
    uint64_t n;
};

static bool batch_at(const struct zn_disk *d, uint64_t segment, const struct log_bytes *log,
                     uint64_t offset, struct head *head)
{
    if (log->n < offset + sizeof *head)
        return false;
    memcpy(head, log->data + offset, sizeof *head);
    return head->folder == d->folder && head->segment == segment && head->offset == offset &&
           head->bytes > 0 && head->bytes <= log->n - offset - sizeof *head &&
           head->sum == sum_of(head, log->data + offset + sizeof *head);
}

/* From `offset` on. */
static bool has_batch(const struct zn_disk *d, uint64_t segment, const struct log_bytes *log,
                      uint64_t offset)
{
    struct head head;
    while (offset < log->n && !batch_at(d, segment, log, offset, &head))
        offset += ZN_BLOCK_BYTES;
    return offset < log->n;
}

static int lost_end(struct zn_disk *d, uint64_t number, struct zmqnet_diag *diag)
{
    d->damaged = number;
    return zn_disk_fail(d, diag, ZMQNET_EPROTO, "log-%" PRIu64 " has lost its end", number);
}

static int damaged(struct zn_disk *d, uint64_t number, uint64_t offset, struct zmqnet_diag *diag)
{
    d->damaged = number;
    return zn_disk_fail(d, diag, ZMQNET_EPROTO, "log-%" PRIu64 " is damaged at byte %" PRIu64,
                        number, offset);
}

static int file_read(struct zn_disk *d, uint64_t number, struct log_bytes *log,
                     struct zmqnet_diag *diag)
{
    char name[ZN_FILE_NAME_MAX];
    struct stat st;
    file_name(name, number);
    int fd = zn_fs_open(d->folder_fd, name, O_RDONLY), rc = 0;
    if (fd < 0 || zn_fs_fstat(fd, &st) != 0)
        rc = zn_disk_fail_errno(d, diag, name);
    else if (st.st_size < SEGMENT_MIN)
        rc = lost_end(d, number, diag);
    if (rc == 0) {
        log->n = (uint64_t)st.st_size;
        log->data = malloc(log->n);
        if (!log->data)
            rc = zn_disk_fail(d, diag, ZMQNET_ENOMEM, "%s: out of memory", name);
        else if (zn_read_all(fd, log->data, log->n, 0) != 0)
            rc = errno == EIO ? damaged(d, number, 0, diag) : zn_disk_fail_errno(d, diag, name);
    }
    zn_fs_close(&fd);
    return rc;
}

typedef int (*take_save)(const struct zn_raft_save *save, void *arg);

static int batch_read(const struct log_bytes *log, uint64_t offset, const struct head *head,
                      struct zn_segment *file, take_save take, void *arg)
{
    struct zn_reader r = {log->data + offset + sizeof *head, NULL};
    r.end = r.at + head->bytes;
    int rc = 0;
    while (rc == 0 && r.at < r.end) {
        struct zn_raft_save save;
        struct zn_entries entries = {0};
        struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
        rc = zn_save_read(&r, &save, &entries, promises);
        if (rc == 0) {
            add_entries(file, save.first, save.first + save.entries_n);
            rc = take(&save, arg);
        }
        zn_entries_free(&entries);
    }
    return rc;
}

/* Reads the batches up to `end`; 0: up to the end of the log. Sets *last to the beginning of the last batch. */
static int file_replay(struct zn_disk *d, struct zn_segment *file, const struct log_bytes *log,
                       uint64_t end, uint64_t *last, take_save take, void *arg,
                       struct zmqnet_diag *diag)
{
    struct head head;
    int rc = 0;
    while (rc == 0 && (end == 0 || file->bytes < end) &&
           batch_at(d, file->number, log, file->bytes, &head)) {
        if (head.room != log->n)
            return lost_end(d, file->number, diag);
        file->room = head.room;
        rc = batch_read(log, file->bytes, &head, file, take, arg);
        if (rc == 0) {
            *last = file->bytes;
            file->bytes += whole_blocks(sizeof head + head.bytes);
        }
    }
    if (rc != 0 && rc != ZMQNET_EPROTO)
        return zn_disk_fail(d, diag, rc, "log-%" PRIu64 ": %s", file->number,
                            zmqnet_error_text(rc));
    if (rc == 0 && (end != 0 ? file->bytes == end : !has_batch(d, file->number, log, file->bytes)))
        return 0;
    return damaged(d, file->number, file->bytes, diag);
}

/* Writes the last batch again: an earlier process may have ended before the batch was durable. */
static int repeat_last(struct zn_disk *d, const struct zn_segment *file,
                       const struct log_bytes *log, uint64_t last, struct zmqnet_diag *diag)
{
    char name[ZN_FILE_NAME_MAX];
    file_name(name, file->number);
    int fd = zn_fs_open(d->folder_fd, name, O_WRONLY);
    bool ok = fd >= 0 && zn_write_all(fd, log->data + last, file->bytes - last, last) == 0 &&
              zn_fs_fdatasync(fd) == 0;
    int rc = ok ? 0 : zn_disk_fail_errno(d, diag, name);
    zn_fs_close(&fd);
    return rc;
}

/* Only the last files without a gap belong to the log: some old ones may be left over. */
static void forget_left_over(struct zn_disk *d)
{
    size_t first = d->segments_n;
    while (first > 1 && d->segments[first - 2].number + 1 == d->segments[first - 1].number)
        first--;
    if (first <= 1)
        return;
    first--;
    d->segments_n -= first;
    memmove(d->segments, d->segments + first, d->segments_n * sizeof *d->segments);
}

/* Files behind the end of the log have no batch, and are replaced by new ones. If one has a batch, those of the first
 * file behind the end were destroyed. */
static int check_end(struct zn_disk *d, uint64_t first, uint64_t end, struct zmqnet_diag *diag)
{
    int rc = 0;
    for (uint64_t number = first + 1; rc == 0 && number < end; number++) {
        struct log_bytes log = {0};
        rc = file_read(d, number, &log, diag);
        if (rc == 0 && has_batch(d, number, &log, 0))
            rc = damaged(d, first, 0, diag);
        free(log.data);
    }
    return rc;
}

static int check_begin(struct zn_disk *d, uint64_t number, struct zmqnet_diag *diag)
{
    if (d->segments_n > 0 ? d->segments[0].first <= d->found.latest.index + 1 : number <= 1)
        return 0;
    d->damaged = number;
    return zn_disk_fail(d, diag, ZMQNET_EPROTO, "files before log-%" PRIu64 " are missing", number);
}

int zn_disk_replay(struct zn_disk *d, take_save take, void *arg, struct zmqnet_diag *diag)
{
    struct log_bytes log = {0}, next = {0};
    uint64_t last = 0;
    d->free_bytes = free_bytes(d);
    forget_left_over(d);
    size_t n = d->segments_n;
    uint64_t first = n > 0 ? d->segments[0].number : 0;
    int rc = n > 0 ? file_read(d, first, &next, diag) : 0;
    bool more = rc == 0 && n > 0 && has_batch(d, first, &next, 0);
    for (d->segments_n = 0; rc == 0 && more; d->segments_n++) {
        struct zn_segment *file = &d->segments[d->segments_n];
        struct head head = {0};
        free(log.data);
        log = next;
        next = (struct log_bytes){0};
        if (d->segments_n + 1 < n)
            rc = file_read(d, file->number + 1, &next, diag);
        more = rc == 0 && has_batch(d, file->number + 1, &next, 0);
        if (more && !batch_at(d, file->number + 1, &next, 0, &head))
            head.before = 0; /* the next file is damaged */
        if (rc == 0)
            rc = file_replay(d, file, &log, head.before, &last, take, arg, diag);
    }
    if (rc == 0)
        rc = check_end(d, first + d->segments_n, first + n, diag);
    if (rc == 0)
        rc = check_begin(d, first, diag);
    if (rc == 0 && d->segments_n > 0) {
        d->current = d->segments[--d->segments_n];
        rc = repeat_last(d, &d->current, &log, last, diag);
    }
    free(log.data);
    free(next.data);
    d->damaged_n = first + n - d->damaged;
    return rc;
}

/* ---- entries for late replicas ---- */

bool zn_disk_find(const struct zn_disk *d, uint64_t index, uint64_t last, struct zn_segment *found)
{
    uint64_t end = last + 1; /* or where later files have the rest anew */
    for (size_t i = d->segments_n + 1; i > d->free_n; i--) {
        *found = i > d->segments_n ? d->current : d->segments[i - 1];
        found->end = found->end < end ? found->end : end;
        if (found->first <= index && index < found->end)
            return true;
        end = found->first < end ? found->first : end;
    }
    return false;
}

static void cut_old(struct zn_old_entries *old, uint64_t end)
{
    struct zn_entries *e = &old->entries;
    while (e->n > 0 && old->first + e->n > end)
        zn_raft_command_drop(&e->at[--e->n].command);
}

/* A save replaces what came before, from its first entry on. */
static int take_old(const struct zn_raft_save *save, void *arg)
{
    struct zn_old_entries *old = arg;
    struct zn_entries *e = &old->entries;
    cut_old(old, save->first);
    for (uint32_t i = 0; i < save->entries_n; i++) {
        if (save->first + i != old->first + e->n || e->n == old->max)
            continue;
        if (e->n == 0)
            old->before_term = i > 0 ? save->entries[i - 1].term : save->before_term;
        e->at[e->n++] = (struct zn_raft_entry){save->entries[i].term,
                                               zn_raft_command_ref(save->entries[i].command)};
    }
    return 0;
}

void zn_disk_read_old(struct zn_disk *d, struct zn_segment s, struct zn_old_entries *old)
{
    struct zn_segment file = {.number = s.number, .first = UINT64_MAX};
    struct log_bytes log = {0};
    struct zmqnet_diag diag;
    uint64_t last;
    old->max = (uint32_t)(s.end - old->first);
    old->entries.at = calloc(old->max, sizeof *old->entries.at);
    if (!old->entries.at || file_read(d, s.number, &log, &diag) != 0 ||
        file_replay(d, &file, &log, s.bytes, &last, take_old, old, &diag) != 0)
        cut_old(old, 0);
    free(log.data);
}

/* ---- old files ---- */

bool zn_disk_wants_snapshot(const struct zn_disk *d, size_t files_max)
{
    return d->segments_n - d->covered_n >= files_max ||
           log_bytes(d, d->covered_n) > d->free_bytes / 2;
}

uint64_t zn_disk_prune(struct zn_disk *d, uint64_t snapshot, uint64_t old_bytes, uint64_t *first)
{
    const struct zn_segment *s = d->segments;
    uint64_t max = segment_max(d);
    size_t n = d->segments_n;
    /* A save replaces what came before, from its first entry on. So the newest file that reaches the snapshot covers all older ones. */
    while (n > 0 && (n < d->segments_n ? s[n] : d->current).first > snapshot + 1)
        n--;
    d->covered_n = n;
    for (uint64_t bytes = 0; n > 0 && (bytes += s[n - 1].bytes) <= old_bytes;)
        n--;
    size_t removed = n > KEPT_MAX ? n - KEPT_MAX : 0;
    while (removed < n && s[removed].room != max) /* too short to be written again */
        removed++;
    *first = d->segments_n > 0 ? s[0].number : 0;
    d->free_n = n - removed;
    d->covered_n -= removed;
    d->segments_n -= removed;
    if (removed > 0)
        memmove(d->segments, d->segments + removed, d->segments_n * sizeof *s);
    return removed;
}

void zn_disk_remove(struct zn_disk *d, uint64_t first, uint64_t n)
{
    char name[ZN_FILE_NAME_MAX];
    for (uint64_t i = 0; i < n; i++) {
        file_name(name, first + i);
        zn_fs_unlink(d->folder_fd, name);
    }
}
