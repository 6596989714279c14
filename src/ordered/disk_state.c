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

#include "base/file.h"
#include "base/le64.h"
#include "ordered/folder.h"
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
    if (fstat(fd, &st) != 0)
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
    int fd = openat(d->folder_fd, file, O_RDWR | O_CLOEXEC), rc = ZMQNET_ESYSTEM;
    if (fd >= 0) /* a whole head proves that the own file is whole */
        rc = strcmp(file, OWN) == 0 ? read_head(fd, &found, &sum) : check(fd, &found);
    if (rc == 0 && s->index != 0 && (found.index != s->index || found.term != s->term))
        rc = ZMQNET_EPROTO;
    file_name(name, is_copy ? 0 : found.index);
    if (rc == 0 && (fdatasync(fd) != 0 || renameat(d->folder_fd, file, d->folder_fd, name) != 0 ||
                    fsync(d->folder_fd) != 0))
        rc = ZMQNET_ESYSTEM;
    if (rc == ZMQNET_EPROTO)
        zn_disk_fail(d, diag, rc, "%s", not_whole);
    else if (rc != 0)
        zn_disk_fail_errno(d, diag, file);
    else
        *s = found;
    zn_fd_close(&fd);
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
        if (n == step && fdatasync(s->fd) != 0)
            return 0;
    }
    return (ssize_t)bytes;
}

static int close_saving(void *arg) { return close(((struct zn_saving *)arg)->fd); }

int zn_snapshot_create(struct zn_disk *d, FILE **to, struct zmqnet_diag *diag)
{
    static const uint8_t head[HEAD_BYTES];
    const cookie_io_functions_t io = {.write = write_in_steps, .close = close_saving};
    int fd = openat(d->folder_fd, OWN, O_CREAT | O_TRUNC | O_RDWR | O_CLOEXEC, 0600);
    d->saving = (struct zn_saving){.fd = fd};
    *to = fd < 0 ? NULL : fopencookie(&d->saving, "w", io);
    if (*to && fwrite(head, sizeof head, 1, *to) == 1 && fflush(*to) == 0)
        return 0;
    int rc = zn_disk_fail_errno(d, diag, OWN);
    if (*to)
        fclose(*to);
    else
        zn_fd_close(&fd);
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
        if (zn_write_all(to->fd, head, sizeof head, 0) == 0 && fdatasync(to->fd) == 0)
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
        unlinkat(d->folder_fd, OWN, 0);
    return rc;
}

/* ---- a snapshot of another replica ---- */

void zn_snapshot_take_part(struct zn_disk *d, uint64_t offset, const void *part, size_t bytes)
{
    int flags = O_CREAT | O_WRONLY | O_CLOEXEC | (offset == 0 ? O_TRUNC : 0);
    int fd = openat(d->folder_fd, INCOMING, flags, 0600);
    if (fd < 0)
        return;
    if (zn_write_all(fd, part, bytes, offset) == 0 &&
        (offset + bytes) / SYNC_BYTES > offset / SYNC_BYTES)
        (void)!fdatasync(fd);
    close(fd);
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
    int fd = openat(d->folder_fd, INCOMING, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (read_head(fd, &begun->of, &sum) == ZMQNET_EPROTO && begun->of.index > d->found.latest.index)
        begun->bytes = (uint64_t)lseek(fd, 0, SEEK_END);
    else
        unlinkat(d->folder_fd, INCOMING, 0);
    close(fd);
}

/* ---- a backup ---- */

int zn_snapshot_restore(struct zn_disk *d, const char *file, struct zmqnet_diag *diag)
{
    struct zn_raft_snapshot copy = {0}, *latest = &d->found.latest;
    struct stat st;
    off_t at = 0;
    int from = open(file, O_RDONLY | O_CLOEXEC);
    if (from < 0)
        return zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                            "%.200s: %s: restore a file that `zmqnet backup` has made", file,
                            strerror(errno));
    int to = openat(d->folder_fd, INCOMING, O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC, 0600);
    bool ok = to >= 0 && fstat(from, &st) == 0;
    while (ok && at < st.st_size)
        ok = sendfile(to, from, &at, (size_t)(st.st_size - at)) > 0;
    int rc = ok ? 0 : zn_disk_fail_errno(d, diag, file);
    zn_fd_close(&to);
    close(from);
    if (rc == 0 && publish(d, INCOMING, false, &copy, "", diag) == ZMQNET_EPROTO)
        zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                     "%.200s is no whole copy of `zmqnet backup`: use another one", file);
    if (copy.index == 0) {
        unlinkat(d->folder_fd, INCOMING, 0);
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
    int fd = openat(folder_fd, name, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : pread(fd, head, sizeof head, 0);
    zn_fd_close(&fd);
    return n == sizeof head ? XXH3_64bits(head, sizeof head) : 0;
}

/* ---- reading ---- */

static int open_snapshot(struct zn_disk *d, uint64_t index)
{
    char name[ZN_FILE_NAME_MAX];
    file_name(name, index);
    return openat(d->folder_fd, name, O_RDONLY | O_CLOEXEC);
}

ssize_t zn_snapshot_read_part(struct zn_disk *d, uint64_t index, uint64_t offset, void *part,
                              size_t bytes)
{
    int fd = open_snapshot(d, index);
    ssize_t n = fd < 0 ? -1 : pread(fd, part, bytes, (off_t)offset);
    zn_fd_close(&fd);
    return n;
}

FILE *zn_snapshot_load(struct zn_disk *d, uint64_t index, struct zn_raft_command **list)
{
    struct zn_raft_members members;
    uint8_t length[8];
    int fd = open_snapshot(d, index);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    *list = NULL;
    if (!file) {
        zn_fd_close(&fd);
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

static DIR *open_files(const struct zn_disk *d)
{
    int fd = openat(d->folder_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *files = fd < 0 ? NULL : fdopendir(fd);
    if (!files && fd >= 0)
        close(fd);
    return files;
}

uint64_t zn_disk_bytes(struct zn_disk *d)
{
    uint64_t sum = 0;
    struct stat st;
    DIR *files = open_files(d);
    for (struct dirent *e; files && (e = readdir(files)) != NULL;)
        if (fstatat(d->folder_fd, e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode))
            sum += (uint64_t)st.st_blocks * 512;
    if (files)
        closedir(files);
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
    DIR *files = open_files(d);
    if (!files)
        return zn_disk_fail_errno(d, diag, "");
    for (struct dirent *e; ok && (e = readdir(files)) != NULL;) {
        const char *end = strrchr(e->d_name, '.');
        if (end && strcmp(end, ".new") == 0 && strcmp(e->d_name, INCOMING) != 0)
            unlinkat(d->folder_fd, e->d_name, 0);
        else if (zn_file_number(e->d_name, "snapshot-", &number))
            newest = number > newest ? number : newest;
        else if (zn_file_number(e->d_name, "log-", &number) && (ok = zn_disk_reserve_segment(d)))
            d->segments[d->segments_n++] =
                (struct zn_segment){.number = number, .first = UINT64_MAX, .fd = -1};
    }
    closedir(files);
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
    zn_fd_close(&fd);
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
    int fd = openat(d->folder_fd, name, O_WRONLY | O_CLOEXEC);
    off_t bytes = fd < 0 ? 0 : lseek(fd, 0, SEEK_END) - FREE_BYTES;
    bool more = bytes > 0 && ftruncate(fd, bytes) == 0 && fdatasync(fd) == 0;
    if (!more)
        unlinkat(d->folder_fd, name, 0);
    zn_fd_close(&fd);
    return more;
}

bool zn_snapshot_remove_older(struct zn_disk *d, const uint64_t *kept, int kept_n)
{
    bool more = false;
    uint64_t number;
    DIR *files = open_files(d);
    for (struct dirent *e; files && (e = readdir(files)) != NULL;) {
        bool goes = zn_file_number(e->d_name, "snapshot-", &number) && number < kept[0];
        for (int i = 1; i < kept_n; i++)
            goes = goes && number != kept[i];
        more |= goes && remove_end(d, e->d_name);
    }
    if (files)
        closedir(files);
    return more;
}

void zn_snapshot_remove(struct zn_disk *d, uint64_t index)
{
    char name[ZN_FILE_NAME_MAX];
    file_name(name, index);
    unlinkat(d->folder_fd, name, 0);
}
