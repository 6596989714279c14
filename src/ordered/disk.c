/* SPDX-License-Identifier: MIT */
/* Opens the folder: the lock, the owner, and how the log was formed. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/errors.h"
#include "ordered/folder.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/poller.h"

#define OWNER_MAX (64u << 10) /* with the longest list of members */

/* ---- the file owner ---- */

static int owner_lost(struct zn_disk *d, struct zmqnet_diag *diag)
{
    return zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                        "the file owner is missing, damaged, or of a different version: give the "
                        "replica an empty folder, and the others send the log");
}

/* The old file or the new one is there after a crash, never a half. */
static int owner_write(struct zn_disk *d, struct zmqnet_diag *diag)
{
    const struct zn_disk_formed *f = &d->found.formed;
    uint32_t list_bytes = f->members ? f->members->bytes : 0;
    char text[OWNER_MAX];
    int n =
        snprintf(text, sizeof text,
                 "zmqnet ordered log, version 1\nreplica %s\nfolder %" PRIu64 "\nhealing %" PRIu64
                 "\nlog %" PRIu64 " copy %" PRIu64 " behind %" PRIu64 "\nmembers %" PRIu32 "\n",
                 d->name, d->folder, d->found.healing, f->log_id, f->copy, f->behind, list_bytes);
    assert(list_bytes < sizeof text - (size_t)n);
    if (list_bytes > 0)
        memcpy(text + n, f->members->body, list_bytes);
    int fd = zn_fs_open(d->folder_fd, "owner.new", O_CREAT | O_TRUNC | O_WRONLY);
    bool ok = fd >= 0 && zn_write_all(fd, text, (size_t)n + list_bytes, 0) == 0 &&
              zn_fs_fdatasync(fd) == 0 && zn_fs_rename(d->folder_fd, "owner.new", "owner") == 0 &&
              zn_fs_fsync(d->folder_fd) == 0;
    int rc = ok ? 0 : zn_disk_fail_errno(d, diag, "owner");
    zn_fs_close(&fd);
    return rc;
}

/* n bytes, and a NUL. A new folder has only the first lines. */
static int owner_parse(struct zn_disk *d, const char *text, size_t n, struct zmqnet_diag *diag)
{
    struct zn_disk_formed *f = &d->found.formed;
    struct zn_raft_members members;
    char name[ZN_NAME_MAX + 1];
    uint32_t list_bytes = 0;
    int end = 0;
    if (sscanf(text,
               "zmqnet ordered log, version 1 replica %64s folder %" SCNu64 " healing %" SCNu64
               " log %" SCNu64 " copy %" SCNu64 " behind %" SCNu64 " members %" SCNu32 "%n",
               name, &d->folder, &d->found.healing, &f->log_id, &f->copy, &f->behind, &list_bytes,
               &end) < 2 ||
        d->folder == 0)
        return owner_lost(d, diag);
    if (strcmp(name, d->name) != 0)
        return zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                            "the folder belongs to the replica %s: give %s a folder of its own",
                            name, d->name);
    if (list_bytes == 0)
        return 0;
    if (n != (size_t)end + 1 + list_bytes)
        return owner_lost(d, diag);
    f->members = zn_raft_command_new((struct zmqnet_id){0, 0}, 0, text + end + 1, list_bytes);
    if (!f->members)
        return zn_disk_fail(d, diag, ZMQNET_ENOMEM, "out of memory");
    return zn_raft_members_unpack(f->members, &members) ? 0 : owner_lost(d, diag);
}

/* Returns 0, ZMQNET_ENOPEER (there is no such file), or an error. */
static int owner_read(struct zn_disk *d, struct zmqnet_diag *diag)
{
    char text[OWNER_MAX];
    int fd = zn_fs_open(d->folder_fd, "owner", O_RDONLY);
    if (fd < 0 && errno == ENOENT)
        return ZMQNET_ENOPEER;
    ssize_t n = fd < 0 ? -1 : zn_fs_pread(fd, text, sizeof text - 1, 0);
    int rc = n < 0 ? zn_disk_fail_errno(d, diag, "owner") : 0;
    text[n < 0 ? 0 : n] = '\0';
    zn_fs_close(&fd);
    return rc == 0 ? owner_parse(d, text, (size_t)n, diag) : rc;
}

/* Later folders have higher numbers, unless the clock was set back. */
static uint64_t new_number(uint64_t above)
{
    uint64_t ms = zn_clock_read_us(CLOCK_REALTIME) / ZN_MS;
    uint64_t random = zn_rand_incarnation();
    uint64_t number = ms << 22 | random >> 42;
    return number > above ? number : above + 1 + (random >> 42);
}

/* The folder itself may be new. If this user cannot read the folder above, another user has made both. */
static int owner_make(struct zn_disk *d, struct zmqnet_diag *diag)
{
    int fd = zn_fs_open(d->folder_fd, "..", O_RDONLY | O_DIRECTORY);
    bool ok = fd < 0 ? errno == EACCES : zn_fs_fsync(fd) == 0;
    int rc = ok ? 0 : zn_disk_fail_errno(d, diag, "..");
    zn_fs_close(&fd);
    d->folder = new_number(0);
    return rc == 0 ? owner_write(d, diag) : rc;
}

/* Files are damaged, as diag says. Notes that before the caller removes them: the folder has lost promises. Returns
 * ZMQNET_EPROTO, or another error: the folder stays as it is. */
static int note_damage(struct zn_disk *d, struct zmqnet_diag *diag)
{
    struct zmqnet_diag failure;
    uint64_t before = d->found.healing;
    size_t n = strlen(diag->text);
    const char *then = d->alone ? "there is no other replica to get the rest from: restore a backup"
                                : "the other replicas send what is missing";
    snprintf(diag->text + n, sizeof diag->text - n, ": %s", then);
    diag->code = ZMQNET_ECONFIG;
    if (d->alone)
        return diag->code;
    d->found.healing = new_number(before > d->folder ? before : d->folder);
    int rc = owner_write(d, &failure);
    if (rc == 0)
        return ZMQNET_EPROTO;
    d->found.healing = before;
    *diag = failure;
    return rc;
}

int zn_disk_form(struct zn_disk *d, const struct zn_disk_formed *formed, struct zmqnet_diag *diag)
{
    struct zn_disk_formed before = d->found.formed;
    d->found.formed = *formed;
    int rc = owner_write(d, diag);
    if (rc == 0)
        zn_raft_command_ref(formed->members);
    else
        d->found.formed = before;
    return rc;
}

int zn_disk_repair(struct zn_disk *d, struct zmqnet_diag *diag)
{
    int rc = note_damage(d, diag);
    if (rc != ZMQNET_EPROTO)
        return rc;
    zn_disk_remove(d, d->damaged, d->damaged_n);
    return zn_fs_fsync(d->folder_fd) == 0 ? rc : zn_disk_fail_errno(d, diag, "");
}

/* ---- open and close ---- */

/* Perhaps the other process is right, and the path is not. */
static int in_use(struct zn_disk *d, struct zmqnet_diag *diag)
{
    if (owner_read(d, diag) == ZMQNET_ECONFIG)
        return diag->code;
    return zn_disk_fail(d, diag, ZMQNET_ECONFIG,
                        "another process uses the folder: stop that process first");
}

static int folder_open(struct zn_disk *d, struct zmqnet_diag *diag)
{
    if (zn_fs_mkdir(d->path) != 0 && errno != EEXIST)
        return zn_disk_fail_errno(d, diag, "");
    d->folder_fd = zn_fs_open(AT_FDCWD, d->path, O_RDONLY | O_DIRECTORY);
    if (d->folder_fd < 0)
        return zn_disk_fail_errno(d, diag, "");
    struct stat folder;
    char fault[ZN_FILE_FAULT_MAX];
    if (zn_fs_fstat(d->folder_fd, &folder) != 0)
        return zn_disk_fail_errno(d, diag, "");
    if (zn_file_fault(&folder, d->path, ZN_FILE_FOLDER, fault))
        return zn_disk_fail(d, diag, ZMQNET_ECONFIG, "%s", fault);
    d->lock_fd = zn_fs_open(d->folder_fd, "lock", O_CREAT | O_RDWR);
    if (d->lock_fd < 0)
        return zn_disk_fail_errno(d, diag, "lock");
    if (zn_fs_lock(d->lock_fd) == 0)
        return 0;
    return errno == EWOULDBLOCK ? in_use(d, diag) : zn_disk_fail_errno(d, diag, "lock");
}

/* Each copy gives the folder a new number, so that nobody takes it for the copy of an earlier start. */
static int restore(struct zn_disk *d, const struct zn_disk_options *o, struct zmqnet_diag *diag)
{
    if (d->segments_n > 0 || d->found.formed.log_id != 0)
        return zn_disk_fail(
            d, diag, ZMQNET_ECONFIG,
            "the folder has a log already, which has not begun with this copy: start "
            "the replica without --restore, or with an empty folder");
    int rc = owner_make(d, diag);
    return rc != 0 ? rc : zn_snapshot_restore(d, o->restore, diag);
}

static int folder_read(struct zn_disk *d, const struct zn_disk_options *o, struct zmqnet_diag *diag)
{
    int files = zn_files_find(d, diag);
    if (files != 0 && files != ZMQNET_EPROTO)
        return files;
    struct zmqnet_diag damage = *diag;
    int rc = owner_read(d, diag);
    if (rc == ZMQNET_ENOPEER)
        rc = d->segments_n == 0 && d->found.latest.index == 0 ? owner_make(d, diag)
                                                              : owner_lost(d, diag);
    /* A service starts with the same options again, when its log has begun with that copy. */
    uint64_t copy = d->found.formed.copy;
    if (rc == 0 && o->restore && (copy == 0 || copy != zn_snapshot_hash(AT_FDCWD, o->restore)))
        return restore(d, o, diag);
    if (rc == 0 && files == ZMQNET_EPROTO) {
        *diag = damage;
        rc = note_damage(d, diag);
        if (rc == ZMQNET_EPROTO)
            zn_snapshot_remove(d, d->found.latest.index);
    } else if (rc == 0 && d->found.formed.log_id != 0 && d->segments_n == 0) {
        zn_disk_fail(d, diag, ZMQNET_ECONFIG, "the files of the log are missing");
        rc = note_damage(d, diag);
        rc = rc == ZMQNET_EPROTO ? 0 : rc; /* there is nothing to remove */
    }
    return rc;
}

int zn_disk_open(struct zn_disk **out, const struct zn_disk_options *o, struct zn_disk_found *found,
                 struct zmqnet_diag *diag)
{
    struct zn_disk *d = calloc(1, sizeof *d);
    *found = (struct zn_disk_found){0};
    *out = NULL;
    if (!d || !(d->path = strdup(o->folder))) {
        free(d);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    *out = d;
    d->folder_fd = d->lock_fd = d->current.fd = d->next.fd = -1;
    d->name = o->name;
    d->alone = o->alone;
    int rc = folder_open(d, diag);
    if (rc == 0)
        rc = folder_read(d, o, diag);
    uint64_t latest = d->found.latest.index;
    FILE *state = rc == 0 && latest > 0 ? zn_snapshot_load(d, latest, &d->found.members) : NULL;
    if (state)
        fclose(state);
    else if (rc == 0 && latest > 0)
        rc = zn_disk_fail(d, diag, ZMQNET_ENOMEM, "out of memory");
    if (rc == 0)
        zn_snapshot_find_beginning(d);
    d->found.state = (struct zn_raft_state){.term = d->found.latest.term, .number = d->folder};
    *found = d->found;
    if (found->formed.log_id == 0 && latest > 0) {
        char name[ZN_FILE_NAME_MAX];
        snprintf(name, sizeof name, "snapshot-%" PRIu64, latest);
        found->formed.copy = zn_snapshot_hash(d->folder_fd, name);
        found->formed.behind = latest;
    }
    if (rc != 0)
        zn_disk_close(out);
    return rc;
}

void zn_disk_forget(struct zn_disk *d)
{
    zn_fs_close(&d->current.fd);
    zn_fs_close(&d->next.fd);
    zn_fs_close(&d->lock_fd);
    zn_fs_close(&d->folder_fd);
}

void zn_disk_close(struct zn_disk **disk)
{
    struct zn_disk *d = *disk;
    if (!d)
        return;
    zn_disk_forget(d);
    zn_raft_command_drop(&d->found.formed.members);
    zn_raft_command_drop(&d->found.members);
    free(d->segments);
    free(d->path);
    free(d);
    *disk = NULL;
}
