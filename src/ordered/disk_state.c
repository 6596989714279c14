/* SPDX-License-Identifier: MIT */
/*
 * The files snapshot-I. A snapshot has a head with a checksum of all that follows, and travels to other replicas
 * unchanged. The file gets its name when all of it is synced.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le64.h"
#include "ordered/folder.h"
#include "os/file.h"
#include "os/poller.h"
#include "zmqnet_raft.h"

#define HEAD_BYTES (4 * 8) /* index, term, bytes of the whole file, checksum of what follows */
#define READ_BYTES (64u << 10)
#define SYNC_BYTES (1u << 20) /* else the log would have to wait for the sync of a large state */
#define FREE_BYTES (8u << 20) /* and, with `mount -o discard`, for the disk to free one */
#define OWN "snapshot.new"
#define INCOMING "incoming.new"

static void file_name(char *name, uint64_t index)
{
    snprintf(name, ZN_FILE_NAME_MAX, "snapshot-%" PRIu64, index);
}

static off_t length_of(int fd)
{
    struct stat st;
    return zn_fs_fstat(fd, &st) == 0 ? st.st_size : 0;
}

static int checksum(int fd, uint64_t bytes, uint64_t *sum)
{
    uint8_t buffer[READ_BYTES];
    XXH3_state_t state;
    XXH3_64bits_reset(&state);
    for (uint64_t at = HEAD_BYTES; at < bytes;) {
        size_t n = bytes - at < sizeof buffer ? (size_t)(bytes - at) : sizeof buffer;
        if (zn_read_all(fd, buffer, n, at) != 0)
            return ZMQNET_ESYSTEM;
        XXH3_64bits_update(&state, buffer, n);
        at += n;
    }
    *sum = XXH3_64bits_digest(&state);
    return 0;
}

/* Both return 0, ZMQNET_EPROTO (the file is not whole), ZMQNET_ESYSTEM. */
static int read_head(int fd, struct zn_raft_snapshot *s, uint64_t *sum)
{
    uint8_t head[HEAD_BYTES];
    uint64_t n[4];
    struct stat st;
    if (zn_fs_fstat(fd, &st) != 0)
        return ZMQNET_ESYSTEM;
    if (st.st_size <= HEAD_BYTES)
        return ZMQNET_EPROTO;
    if (zn_read_all(fd, head, sizeof head, 0) != 0)
        return ZMQNET_ESYSTEM;
    struct zn_reader r = {head, head + sizeof head};
    (void)zn_get_all(&r, n, 4);
    *s = (struct zn_raft_snapshot){n[0], n[1], n[2]};
    *sum = n[3];
    return s->bytes == (uint64_t)st.st_size ? 0 : ZMQNET_EPROTO;
}

static int check(int fd, struct zn_raft_snapshot *s)
{
    uint64_t wanted, sum;
    int rc = read_head(fd, s, &wanted);
    if (rc == 0)
        rc = checksum(fd, s->bytes, &sum);
    return rc == 0 && sum != wanted ? ZMQNET_EPROTO : rc;
}

/* Checks and syncs the file, and gives it its name, snapshot-0 for a copy. s: what it has to be, or index 0: any snapshot;
 * and what it is. */
static int publish(struct zn_disk *d, const char *file, bool is_copy, struct zn_raft_snapshot *s,
                   const char *not_whole, struct zmqnet_diag *diag)
{
    struct zn_raft_snapshot found = {0};
    char name[ZN_FILE_NAME_MAX];
    uint64_t sum;
    int fd = zn_fs_open(d->folder_fd, file, O_RDWR), rc = ZMQNET_ESYSTEM;
    if (fd >= 0) /* a whole head proves that the own file is whole */
        rc = strcmp(file, OWN) == 0 ? read_head(fd, &found, &sum) : check(fd, &found);
    if (rc == 0 && s->index != 0 && (found.index != s->index || found.term != s->term))
        rc = ZMQNET_EPROTO;
    file_name(name, is_copy ? 0 : found.index);
    if (rc == 0 && (zn_fs_fdatasync(fd) != 0 || zn_fs_rename(d->folder_fd, file, name) != 0 ||
                    zn_fs_fsync(d->folder_fd) != 0))
        rc = ZMQNET_ESYSTEM;
    if (rc == ZMQNET_EPROTO)
        zn_disk_fail(d, diag, rc, "%s", not_whole);
    else if (rc != 0)
        zn_disk_fail_errno(d, diag, file);
    else
        *s = found;
    zn_fs_close(&fd);
    return rc;
}

/* ---- the own state ---- */

static ssize_t write_in_steps(void *arg, const char *data, size_t bytes)
{
    struct zn_saving *s = arg;
    for (size_t at = 0, n; at < bytes; at += n) {
        size_t step = SYNC_BYTES - s->bytes % SYNC_BYTES;
        n = bytes - at < step ? bytes - at : step;
        if (zn_write_all(s->fd, data + at, n, s->bytes) != 0)
            return 0;
        s->bytes += n;
        if (n == step && zn_fs_fdatasync(s->fd) != 0)
            return 0;
    }
    return (ssize_t)bytes;
}

static int close_saving(void *arg)
{
    int fd = ((struct zn_saving *)arg)->fd;
    zn_fs_close(&fd);
    return 0;
}

int zn_snapshot_create(struct zn_disk *d, FILE **to, struct zmqnet_diag *diag)
{
    static const uint8_t head[HEAD_BYTES];
    const cookie_io_functions_t io = {.write = write_in_steps, .close = close_saving};
    int fd = zn_fs_open(d->folder_fd, OWN, O_CREAT | O_TRUNC | O_RDWR);
    d->saving = (struct zn_saving){.fd = fd};
    *to = fd < 0 ? NULL : fopencookie(&d->saving, "w", io);
    if (*to && fwrite(head, sizeof head, 1, *to) == 1 && fflush(*to) == 0)
        return 0;
    int rc = zn_disk_fail_errno(d, diag, OWN);
    if (*to)
        fclose(*to);
    else
        zn_fs_close(&fd);
    return rc;
}

/* The head is written last, and proves that the file is whole. */
int zn_snapshot_write(const struct zn_disk *d, FILE *file, const struct zn_raft_snapshot *s,
                      const struct zn_raft_command *members, int (*save)(FILE *to, void *arg),
                      void *arg)
{
    const struct zn_saving *to = &d->saving;
    uint8_t head[HEAD_BYTES], *at = head, length[8];
    uint64_t sum;
    zn_le64_put(length, members->bytes);
    bool saved = fwrite(length, sizeof length, 1, file) == 1 &&
                 fwrite(members->body, members->bytes, 1, file) == 1 && save(file, arg) == 0;
    errno = 0;
    bool ok = fflush(file) == 0 && !ferror(file);
    if (ok && !saved)
        return 0;
    if (ok && checksum(to->fd, to->bytes, &sum) == 0) {
        zn_put_all(&at, (uint64_t[]){s->index, s->term, to->bytes, sum}, 4);
        if (zn_write_all(to->fd, head, sizeof head, 0) == 0 && zn_fs_fdatasync(to->fd) == 0)
            return 0;
    }
    return errno ? errno : EIO;
}

int zn_snapshot_publish(struct zn_disk *d, bool is_copy, int error, struct zn_raft_snapshot *s,
                        struct zmqnet_diag *diag)
{
    errno = error;
    int rc = error != 0 ? zn_disk_fail_errno(d, diag, OWN)
                        : publish(d, OWN, is_copy, s,
                                  "the state is not saved: `save` has failed, or was killed", diag);
    if (rc != 0)
        zn_fs_unlink(d->folder_fd, OWN);
    return rc;
}

/* ---- a snapshot of another replica ---- */

void zn_snapshot_take_part(struct zn_disk *d, uint64_t offset, const void *part, size_t bytes)
{
    int flags = O_CREAT | O_WRONLY | (offset == 0 ? O_TRUNC : 0);
    int fd = zn_fs_open(d->folder_fd, INCOMING, flags);
    if (fd < 0)
        return;
    if (zn_write_all(fd, part, bytes, offset) == 0 &&
        (offset + bytes) / SYNC_BYTES > offset / SYNC_BYTES)
        (void)!zn_fs_fdatasync(fd);
    zn_fs_close(&fd);
}

int zn_snapshot_install(struct zn_disk *d, struct zn_raft_snapshot *s, struct zmqnet_diag *diag)
{
    return publish(
        d, INCOMING, false, s,
        "the snapshot from the leader did not arrive whole, and comes again: check the room on the "
        "disk",
        diag);
}

void zn_snapshot_find_beginning(struct zn_disk *d)
{
    struct zn_raft_beginning *begun = &d->found.begun;
    uint64_t sum;
    int fd = zn_fs_open(d->folder_fd, INCOMING, O_RDONLY);
    if (fd < 0)
        return;
    if (read_head(fd, &begun->of, &sum) == ZMQNET_EPROTO && begun->of.index > d->found.latest.index)
        begun->bytes = (uint64_t)length_of(fd);
    else
        zn_fs_unlink(d->folder_fd, INCOMING);
    zn_fs_close(&fd);
}

/* ---- a backup ---- */

int zn_snapshot_restore(struct zn_disk *d, const char *file, struct zmqnet_diag *diag)
{
    struct zn_raft_snapshot copy = {0}, *latest = &d->found.latest;
    struct stat st;
    off_t at = 0;
    int from = zn_fs_open(AT_FDCWD, file, O_RDONLY);
    if (from < 0)
        return zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                            "%.200s: %s: restore a file that `zmqnet backup` has made", file,
                            strerror(errno));
    int to = zn_fs_open(d->folder_fd, INCOMING, O_CREAT | O_TRUNC | O_WRONLY);
    bool ok = to >= 0 && zn_fs_fstat(from, &st) == 0;
    while (ok && at < st.st_size) {
        uint8_t chunk[ZN_BLOCK_BYTES];
        ssize_t n = zn_fs_pread(from, chunk, sizeof chunk, (uint64_t)at);
        ok = n > 0 && zn_write_all(to, chunk, (size_t)n, (uint64_t)at) == 0;
        at += n;
    }
    int rc = ok ? 0 : zn_disk_fail_errno(d, diag, file);
    zn_fs_close(&to);
    zn_fs_close(&from);
    if (rc == 0 && publish(d, INCOMING, false, &copy, "", diag) == ZMQNET_EPROTO)
        zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                     "%.200s is no whole copy of `zmqnet backup`: use another one", file);
    if (copy.index == 0) {
        zn_fs_unlink(d->folder_fd, INCOMING);
        return diag->code;
    }
    if (latest->index != 0 && latest->index != copy.index)
        zn_snapshot_remove(d, latest->index);
    *latest = copy;
    return 0;
}

uint64_t zn_snapshot_hash(int folder_fd, const char *name)
{
    uint8_t head[HEAD_BYTES];
    int fd = zn_fs_open(folder_fd, name, O_RDONLY);
    ssize_t n = fd < 0 ? -1 : zn_fs_pread(fd, head, sizeof head, 0);
    zn_fs_close(&fd);
    return n == sizeof head ? XXH3_64bits(head, sizeof head) : 0;
}

/* ---- reading ---- */

static int open_snapshot(struct zn_disk *d, uint64_t index)
{
    char name[ZN_FILE_NAME_MAX];
    file_name(name, index);
    return zn_fs_open(d->folder_fd, name, O_RDONLY);
}

ssize_t zn_snapshot_read_part(struct zn_disk *d, uint64_t index, uint64_t offset, void *part,
                              size_t bytes)
{
    int fd = open_snapshot(d, index);
    ssize_t n = fd < 0 ? -1 : zn_fs_pread(fd, part, bytes, offset);
    zn_fs_close(&fd);
    return n;
}

struct stream {
    int fd;
    off_t at;
};

static ssize_t stream_read(void *arg, char *data, size_t bytes)
{
    struct stream *s = arg;
    ssize_t n = zn_fs_pread(s->fd, data, bytes, (uint64_t)s->at);
    if (n > 0)
        s->at += n;
    return n;
}

static int stream_seek(void *arg, off_t *offset, int whence)
{
    struct stream *s = arg;
    if (whence == SEEK_CUR)
        *offset += s->at;
    if (whence == SEEK_END)
        *offset += length_of(s->fd);
    s->at = *offset;
    return 0;
}

static int stream_close(void *arg)
{
    struct stream *s = arg;
    zn_fs_close(&s->fd);
    free(s);
    return 0;
}

static FILE *stream_open(int fd)
{
    const cookie_io_functions_t io = {
        .read = stream_read, .seek = stream_seek, .close = stream_close};
    struct stream *s = calloc(1, sizeof *s);
    FILE *file = s ? fopencookie(s, "r", io) : NULL;
    if (file)
        s->fd = fd;
    else
        free(s);
    return file;
}

FILE *zn_snapshot_load(struct zn_disk *d, uint64_t index, struct zn_raft_command **list)
{
    struct zn_raft_members members;
    uint8_t length[8];
    int fd = open_snapshot(d, index);
    FILE *file = fd < 0 ? NULL : stream_open(fd);
    *list = NULL;
    if (!file) {
        zn_fs_close(&fd);
        return NULL;
    }
    if (fseek(file, HEAD_BYTES, SEEK_SET) == 0 && fread(length, sizeof length, 1, file) == 1 &&
        zn_le64_get(length) <= ZMQNET_ENTRY_MAX)
        *list =
            zn_raft_command_new((struct zmqnet_id){0, 0}, 0, NULL, (uint32_t)zn_le64_get(length));
    if (*list && fread((*list)->body, 1, (*list)->bytes, file) == (*list)->bytes &&
        zn_raft_members_unpack(*list, &members))
        return file;
    zn_raft_command_drop(list);
    fclose(file);
    return NULL;
}

/* ---- the files of the folder ---- */

static void add_name(const char *name, void *stream) { fwrite(name, strlen(name) + 1, 1, stream); }

/* Each name with its NUL, then an empty one; to be freed. NULL: see errno. */
static char *open_files(const struct zn_disk *d)
{
    char *names = NULL;
    size_t bytes;
    FILE *stream = open_memstream(&names, &bytes);
    if (!stream)
        return NULL;
    int rc = zn_fs_list(d->folder_fd, add_name, stream);
    if (fclose(stream) == 0 && rc == 0)
        return names;
    free(names);
    return NULL;
}

uint64_t zn_disk_bytes(struct zn_disk *d)
{
    uint64_t sum = 0;
    struct stat st;
    char *files = open_files(d);
    for (const char *e = files; files && *e; e += strlen(e) + 1)
        if (zn_fs_lstat(d->folder_fd, e, &st) == 0 && S_ISREG(st.st_mode))
            sum += (uint64_t)st.st_blocks * 512;
    if (files)
        free(files);
    return sum;
}

static int by_number(const void *a, const void *b)
{
    const struct zn_segment *x = a, *y = b;
    return x->number < y->number ? -1 : x->number > y->number;
}

int zn_files_find(struct zn_disk *d, struct zmqnet_diag *diag)
{
    struct zn_raft_snapshot *latest = &d->found.latest;
    uint64_t newest = 0, number;
    bool ok = true;
    char *files = open_files(d);
    if (!files)
        return zn_disk_fail_errno(d, diag, "");
    for (const char *e = files; ok && *e; e += strlen(e) + 1) {
        const char *end = strrchr(e, '.');
        if (end && strcmp(end, ".new") == 0 && strcmp(e, INCOMING) != 0)
            zn_fs_unlink(d->folder_fd, e);
        else if (zn_file_number(e, "snapshot-", &number))
            newest = number > newest ? number : newest;
        else if (zn_file_number(e, "log-", &number) && (ok = zn_disk_reserve_segment(d)))
            d->segments[d->segments_n++] =
                (struct zn_segment){.number = number, .first = UINT64_MAX, .fd = -1};
    }
    free(files);
    if (!ok)
        return zn_disk_fail(d, diag, ZMQNET_ENOMEM, "out of memory");
    if (d->segments_n > 1)
        qsort(d->segments, d->segments_n, sizeof *d->segments, by_number);
    zn_snapshot_remove(d, 0);
    if (newest == 0)
        return 0;
    char name[ZN_FILE_NAME_MAX];
    file_name(name, newest);
    int fd = open_snapshot(d, newest);
    int rc = fd < 0 ? ZMQNET_ESYSTEM : check(fd, latest);
    if (rc == 0 ? latest->index != newest : errno == EIO) /* other bytes, or none */
        rc = ZMQNET_EPROTO;
    if (rc == ZMQNET_ESYSTEM)
        zn_disk_fail_errno(d, diag, name);
    zn_fs_close(&fd);
    while (rc == 0 && zn_snapshot_remove_older(d, &newest, 1))
        ;
    if (rc != ZMQNET_EPROTO)
        return rc;
    latest->index = newest; /* the head may have another one */
    return zn_disk_fail(d, diag, rc, "%s is damaged", name);
}

/* Returns whether something is left. */
static bool remove_end(const struct zn_disk *d, const char *name)
{
    int fd = zn_fs_open(d->folder_fd, name, O_WRONLY);
    off_t bytes = fd < 0 ? 0 : length_of(fd) - FREE_BYTES;
    bool more = bytes > 0 && zn_fs_ftruncate(fd, (uint64_t)bytes) == 0 && zn_fs_fdatasync(fd) == 0;
    if (!more)
        zn_fs_unlink(d->folder_fd, name);
    zn_fs_close(&fd);
    return more;
}

bool zn_snapshot_remove_older(struct zn_disk *d, const uint64_t *kept, int kept_n)
{
    bool more = false;
    uint64_t number;
    char *files = open_files(d);
    for (const char *e = files; files && *e; e += strlen(e) + 1) {
        bool goes = zn_file_number(e, "snapshot-", &number) && number < kept[0];
        for (int i = 1; i < kept_n; i++)
            goes = goes && number != kept[i];
        more |= goes && remove_end(d, e);
    }
    if (files)
        free(files);
    return more;
}

void zn_snapshot_remove(struct zn_disk *d, uint64_t index)
{
    char name[ZN_FILE_NAME_MAX];
    file_name(name, index);
    zn_fs_unlink(d->folder_fd, name);
}
