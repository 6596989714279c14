/* SPDX-License-Identifier: MIT */
#include "log/backup/schedule.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/parse.h"
#include "log/backup/client.h"
#include "log/backup/limits.h"
#include "log/backup/mount.h"
#include "log/backup/rotation.h"
#include "mesh/loop/manager.h"
#include "mesh/loop/module.h"
#include "os/file.h"
#include "os/thread.h"

#define INTERVAL_S (24 * 3600)
#define KEEP 7
/* Two directories count as being on one disk if their free space differs by no more than this. */
#define SAME_DISK_BYTES (16u << 20)

/* One attempt to take a backup. While its thread runs, the loop reads only `is_check`. */
struct attempt {
    bool is_check; /* no backup is due, so the attempt only checks that the disk is mounted */
    uint64_t applied_index;
    /* No backup has been taken since the start, or since a check has failed. So only the directory
     * and the wall clock know whether one is due. */
    bool is_first;

    struct zmqnet_diag diag; /* why the attempt has failed; code 0: it has not */
    bool has_own_disk;       /* the directory is on a disk that could be unmounted */
    bool lacks_disk;         /* it has failed because the disk is not mounted */
    uint64_t index;          /* the last entry of the newest backup, or 0 if that is unknown */
    uint64_t age_s;          /* the age of that backup */
    char name[NAME_MAX + 1]; /* the new file, or "" if none was written */
};

struct zn_backup_schedule {
    /* Constant. The paths are absolute, because the program may change its working directory. */
    zmqnet_node *node; /* the thread may use it only while it holds the replica */
    char log[ZN_NAME_MAX + 1], replica[ZN_NAME_MAX + 1];
    char dir[PATH_MAX], data_dir[PATH_MAX];
    char home[PATH_MAX]; /* as in struct zn_mount_record */

    /* Each attempt sets `log_id` and `directory_fd`. Any thread may set `is_cancelled`, which
     * cancels the whole schedule. */
    struct zn_rotation rotation;
    struct attempt attempt;

    /* Used only by the loop. */
    bool has_attempt; /* an attempt has begun, and the loop has not yet seen its end */
    uint64_t due_us;  /* when the next backup is due; 0 if that is unknown */
    uint64_t retry_us;
    uint64_t check_us; /* when the mount is checked next; UINT64_MAX if there is none to check */
    unsigned failures_n;
    char error[ZN_NAME_LIST_MAX + 1];

    /* Shared with other threads. */
    _Atomic uint64_t needed_bytes, index;
    atomic_bool is_overdue;

    pthread_mutex_t lock; /* protects the remaining members, and is never held during I/O */
    pthread_cond_t changed;
    bool has_thread;
    bool is_held;           /* the thread holds the replica */
    bool is_orphaned;       /* the thread must free the schedule */
    uint64_t progress_us;   /* when the attempt began, or last released the replica */
    uint64_t written_bytes; /* the size of the unfinished file at that time */
};

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static void destroy(struct zn_backup_schedule *schedule)
{
    pthread_cond_destroy(&schedule->changed);
    pthread_mutex_destroy(&schedule->lock);
    free(schedule);
}

/* ---- in the backup's thread ---- */

/* Returns false if the schedule has been stopped. */
[[nodiscard]] static bool hold_replica(struct zn_backup_schedule *schedule)
{
    zn_mutex_lock(&schedule->lock);
    assert(!schedule->is_held);
    bool may_hold = !schedule->rotation.is_cancelled;
    schedule->is_held = may_hold;
    zn_mutex_unlock(&schedule->lock);
    return may_hold;
}

static void release_replica(struct zn_backup_schedule *schedule, uint64_t written_bytes)
{
    zn_mutex_lock(&schedule->lock);
    assert(schedule->is_held);
    schedule->is_held = false;
    schedule->progress_us = zn_clock_us();
    schedule->written_bytes = written_bytes;
    zn_cond_broadcast(&schedule->changed);
    zn_mutex_unlock(&schedule->lock);
}

struct transfer {
    struct zn_backup_schedule *schedule;
    struct zn_backup backup;
    int data_fd; /* the data directory if the backups share its disk, and otherwise -1 */
    /* What the disk lacks for both the rest of the backup and the log. */
    uint64_t missing_bytes;
};

static bool hold_node(void *arg)
{
    const struct transfer *transfer = arg;
    return hold_replica(transfer->schedule);
}

static void release_node(void *arg)
{
    const struct transfer *transfer = arg;
    release_replica(transfer->schedule, transfer->backup.check.offset);
}

static int fail_as_cancelled(struct zn_backup_schedule *schedule)
{
    return zn_error_set(&schedule->attempt.diag, ZMQNET_ECLOSED, "the log is being closed");
}

static int fail_to_access(struct zn_backup_schedule *schedule, const char *action)
{
    return zn_error_set_for_path(&schedule->attempt.diag, ZMQNET_ESYSTEM, schedule->dir,
                                 ": cannot %s: %s", action, strerror(errno));
}

/* The subvolumes of btrfs, and a container's overlay, share a disk although their device numbers
 * differ. In doubt the disk counts as shared, because that only makes the backups more careful. */
static bool is_same_disk(int a, int b)
{
    struct stat a_file, b_file;
    uint64_t a_bytes, b_bytes;
    if (zn_fs_fstat(a, &a_file) != 0 || zn_fs_fstat(b, &b_file) != 0 ||
        zn_fs_free_bytes(a, &a_bytes) != 0 || zn_fs_free_bytes(b, &b_bytes) != 0)
        return true;
    return a_file.st_dev == b_file.st_dev ||
           larger(a_bytes, b_bytes) - smaller(a_bytes, b_bytes) <= SAME_DISK_BYTES;
}

/* Runs before each chunk is written, because other programs may fill the disk meanwhile. */
static bool must_stop(void *arg)
{
    struct transfer *transfer = arg;
    const struct zn_snapshot_check *check = &transfer->backup.check;
    uint64_t free_bytes;
    if (transfer->data_fd >= 0 && zn_fs_free_bytes(transfer->data_fd, &free_bytes) == 0) {
        uint64_t bytes = transfer->schedule->needed_bytes + check->header.of.bytes - check->offset;
        transfer->missing_bytes =
            larger(transfer->missing_bytes, bytes - smaller(bytes, free_bytes));
    }
    return transfer->missing_bytes > 0 || transfer->schedule->rotation.is_cancelled;
}

static int fetch(struct transfer *transfer, struct zn_destination *to)
{
    struct zn_backup_schedule *schedule = transfer->schedule;
    struct zmqnet_diag *diag = &schedule->attempt.diag;
    struct zn_backup *backup = &transfer->backup;
    backup->options = (struct zn_backup_options){
        .node = schedule->node,
        .log = schedule->log,
        .syncs_each_chunk = transfer->data_fd >= 0,
        .is_cancelled = must_stop,
        .hold_node = hold_node,
        .release_node = release_node,
        .arg = transfer,
    };
    if (!hold_node(transfer))
        return fail_as_cancelled(schedule);
    int rc = zn_backup_choose(backup);
    release_node(transfer);
    if (rc == 0)
        rc = zn_backup_fetch(backup, to);
    zn_backup_close(backup);
    if (transfer->missing_bytes > 0)
        return zn_error_set_for_path(diag, ZMQNET_ENOSPACE, schedule->dir,
                                     ": the backup would take disk space that the log needs. At "
                                     "least %" PRIu64 " MiB more must be free",
                                     (transfer->missing_bytes >> 20) + 1);
    if (rc != 0)
        return zn_error_set_for_path(diag, rc, schedule->dir, ": %s", backup->diag.text);
    if (backup->label.identity.log_id != schedule->rotation.log_id)
        return zn_error_set(diag, ZMQNET_ESTATE, "the log was replaced during the backup");
    return schedule->rotation.is_cancelled ? fail_as_cancelled(schedule) : 0;
}

static int write_backup(struct transfer *transfer, struct zn_rotated_file *file)
{
    struct zn_backup_schedule *schedule = transfer->schedule;
    const struct zn_rotation *rotation = &schedule->rotation;
    struct zn_destination to;
    char temporary[NAME_MAX + 1];
    if (zn_rotation_begin(rotation, temporary) != 0)
        return fail_to_access(schedule, "look for an unfinished backup, and remove it");
    if (rotation->is_cancelled)
        return fail_as_cancelled(schedule);
    int rc = zn_destination_open_in(&to, rotation->directory_fd, temporary) == 0
                 ? fetch(transfer, &to)
                 : fail_to_access(schedule, "create a file");
    if (rc == 0) {
        const struct zn_raft_snapshot *last = &transfer->backup.check.header.of;
        *file = (struct zn_rotated_file){last->index, last->term,
                                         zn_clock_read_us(CLOCK_REALTIME) / ZN_SECOND};
        zn_rotation_name(rotation, *file, to.name);
        if (zn_destination_publish(&to) != 0)
            rc = fail_to_access(schedule, "give the new backup its name");
    }
    zn_destination_close(&to);
    return rc;
}

/* Returns whether the newest backup is recent enough, so that a restart takes no backup. */
static bool has_recent_backup(struct attempt *attempt, const struct zn_rotation *rotation)
{
    struct zn_rotated_file newest;
    uint64_t now_s = zn_clock_read_us(CLOCK_REALTIME) / ZN_SECOND;
    if (zn_rotation_find_newest(rotation, attempt->applied_index, &newest) != 0)
        return false;
    attempt->index = newest.index;
    if (newest.index == 0 || now_s < newest.time_s || now_s - newest.time_s >= rotation->interval_s)
        return false;
    attempt->age_s = now_s - newest.time_s;
    return true;
}

static void rotate(struct zn_backup_schedule *schedule)
{
    const struct zn_rotation *rotation = &schedule->rotation;
    struct attempt *attempt = &schedule->attempt;
    struct zn_rotated_file added;
    struct transfer transfer = {.schedule = schedule};
    transfer.data_fd = zn_fs_open(AT_FDCWD, schedule->data_dir, O_RDONLY | O_DIRECTORY);
    if (transfer.data_fd < 0 && errno != ENOENT) {
        fail_to_access(schedule, "measure the disk of the data directory");
        return;
    }
    if (transfer.data_fd >= 0 && !is_same_disk(transfer.data_fd, rotation->directory_fd))
        zn_fs_close(&transfer.data_fd);
    int rc = write_backup(&transfer, &added);
    zn_fs_close(&transfer.data_fd);
    if (rc != 0)
        return;
    attempt->index = added.index;
    zn_rotation_name(rotation, added, attempt->name);
    if (zn_rotation_prune(rotation, added, attempt->is_first) != 0)
        fail_to_access(schedule, "remove an old backup");
}

/* Finds the file system of the directory, which must not be what a missing disk has uncovered. */
static int find_disk(struct zn_backup_schedule *schedule, struct zn_mount *found)
{
    struct attempt *attempt = &schedule->attempt;
    struct zn_mount_record record = {
        .home = schedule->home, .log = schedule->log, .dir = schedule->dir};
    if (zn_mount_find(schedule->dir, found) != 0)
        return fail_to_access(schedule, "examine the directory");
    if (!hold_replica(schedule))
        return fail_as_cancelled(schedule);
    int rc = 0;
    if (zn_mount_record_read(&record) != 0 && errno != ENOENT) {
        rc = fail_to_access(schedule, "read from the data directory which disk it belongs on");
    } else if (zn_mount_is_missing(&record, found)) {
        attempt->lacks_disk = true;
        rc = zn_error_set_for_path(&attempt->diag, ZMQNET_ESYSTEM, record.point,
                                   ": the disk of the backups is not mounted. Mount it there, or "
                                   "mount another disk. To do without that disk, choose a "
                                   "directory on another disk");
    } else {
        attempt->has_own_disk = found->point[0] && found->device != record.home_device;
        /* A failing data disk is no reason to take no backup. The next attempt tries again. */
        (void)zn_mount_record_update(&record, found);
    }
    release_replica(schedule, 0);
    return rc;
}

static int open_directory(struct zn_backup_schedule *schedule)
{
    if (zn_destination_make_directory(schedule->dir) != 0)
        return fail_to_access(schedule, "create the directory");
    schedule->rotation.directory_fd = zn_fs_open(AT_FDCWD, schedule->dir, O_RDONLY | O_DIRECTORY);
    return schedule->rotation.directory_fd < 0 ? fail_to_access(schedule, "open the directory") : 0;
}

/* The descriptor stays on its file system, so an unmount after this check redirects nothing. */
static int open_directory_on_its_disk(struct zn_backup_schedule *schedule)
{
    struct zn_mount mount;
    struct stat directory;
    int rc = find_disk(schedule, &mount);
    if (rc == 0)
        rc = open_directory(schedule);
    if (rc != 0)
        return rc;
    if (zn_fs_fstat(schedule->rotation.directory_fd, &directory) != 0)
        return fail_to_access(schedule, "examine the directory");
    if (directory.st_dev != mount.device)
        return zn_error_set_for_path(&schedule->attempt.diag, ZMQNET_ESTATE, schedule->dir,
                                     ": a disk was mounted or unmounted during the backup");
    return 0;
}

static void *run_attempt(void *arg)
{
    struct zn_backup_schedule *schedule = arg;
    struct attempt *attempt = &schedule->attempt;
    struct zn_mount mount;
    if (attempt->is_check)
        find_disk(schedule, &mount);
    else if (open_directory_on_its_disk(schedule) == 0 &&
             (!attempt->is_first || !has_recent_backup(attempt, &schedule->rotation)))
        rotate(schedule);
    zn_fs_close(&schedule->rotation.directory_fd);

    zn_mutex_lock(&schedule->lock);
    schedule->has_thread = false;
    bool is_orphaned = schedule->is_orphaned;
    zn_cond_broadcast(&schedule->changed);
    zn_mutex_unlock(&schedule->lock);
    if (is_orphaned)
        destroy(schedule);
    return nullptr;
}

int zn_backup_schedule_take(struct zn_backup_schedule *schedule,
                            const struct zn_backup_facts *facts, struct zmqnet_diag *diag)
{
    struct attempt *attempt = &schedule->attempt;
    schedule->needed_bytes = facts->needed_bytes;
    schedule->rotation.log_id = facts->log_id;
    *attempt = (struct attempt){.applied_index = facts->applied_index};
    if (open_directory(schedule) == 0)
        rotate(schedule);
    zn_fs_close(&schedule->rotation.directory_fd);
    *diag = attempt->name[0] ? (struct zmqnet_diag){0} : attempt->diag;
    return diag->code;
}

/* ---- in the loop ---- */

static void report_error(struct zn_backup_schedule *schedule, const char *text)
{
    char error[sizeof schedule->error];
    size_t n = strlen(text);
    /* The end of the text has the reason, so a long path loses its beginning. */
    snprintf(error, sizeof error, "%s", text + n - smaller(n, sizeof error - 1));
    zn_make_printable(error);
    if (strcmp(error, schedule->error) != 0)
        zn_logger_write(zn_node_logger(schedule->node), ZMQNET_LEVEL_WARN, "backup.failed",
                        "log=%s why=\"%s\"", schedule->log, error);
    memcpy(schedule->error, error, sizeof error);
}

/* The pause does not grow while the disk is missing, because looking for the disk costs nothing. */
static void note_failure(struct zn_backup_schedule *schedule, uint64_t now_us)
{
    const struct attempt *attempt = &schedule->attempt;
    report_error(schedule, attempt->diag.text);
    uint64_t pause_us = ZN_BACKUP_RETRY_US;
    if (!attempt->lacks_disk)
        pause_us <<= smaller(schedule->failures_n++, 16);
    schedule->retry_us = now_us + smaller(smaller(pause_us, ZN_BACKUP_RETRY_US_MAX),
                                          schedule->rotation.interval_s * ZN_SECOND);
}

/* After a failed check, the schedule continues as after a start. So the attempts that follow report
 * the problem, and take a backup at once if the disk returns without a recent one. */
static void forget_due_time(struct zn_backup_schedule *schedule) { schedule->due_us = 0; }

/* If only the pruning has failed, the next backup is not due before its time. Otherwise the retries
 * would fill the disk with backups that cannot be removed. */
static void end_attempt(struct zn_backup_schedule *schedule, uint64_t now_us)
{
    struct attempt *attempt = &schedule->attempt;
    schedule->check_us = attempt->has_own_disk ? now_us + ZN_BACKUP_MOUNT_CHECK_US : UINT64_MAX;
    if (attempt->is_check) {
        if (attempt->diag.code != 0)
            forget_due_time(schedule);
        return;
    }
    if (attempt->index != 0)
        schedule->index = attempt->index;
    if (attempt->name[0])
        zn_logger_write(zn_node_logger(schedule->node), ZMQNET_LEVEL_INFO, "backup.written",
                        "log=%s index=%" PRIu64 " file=%s", schedule->log, attempt->index,
                        attempt->name);
    if (attempt->diag.code != 0)
        note_failure(schedule, now_us);
    else
        schedule->error[0] = '\0';
    /* A process may be replaced before it has failed often enough. So after a start, a directory
     * that cannot take the backup counts at once. A missing disk always does. */
    bool is_directory_bad =
        attempt->diag.code == ZMQNET_ESYSTEM || attempt->diag.code == ZMQNET_ENOSPACE;
    if (attempt->lacks_disk || (attempt->is_first && is_directory_bad))
        schedule->failures_n = (unsigned)larger(schedule->failures_n, ZN_BACKUP_FAILURES_MAX);
    if (attempt->diag.code != 0 && !attempt->name[0])
        return;
    attempt->is_first = false;
    schedule->failures_n = 0;
    schedule->due_us = now_us + (schedule->rotation.interval_s - attempt->age_s) * ZN_SECOND;
}

/* If no thread can be started, the next tick tries again. */
static void begin_attempt(struct zn_backup_schedule *schedule, const struct zn_backup_facts *facts)
{
    struct attempt *attempt = &schedule->attempt;
    pthread_t thread;
    assert(!schedule->has_attempt);
    *attempt = (struct attempt){
        .is_check = facts->now_us < schedule->due_us,
        .applied_index = facts->applied_index,
        .is_first = attempt->is_first,
    };
    schedule->rotation.log_id = facts->log_id;
    zn_mutex_lock(&schedule->lock);
    schedule->progress_us = facts->now_us;
    schedule->written_bytes = 0;
    schedule->has_attempt = zn_thread_start(&thread, ZN_STACK_SMALL, run_attempt, schedule);
    schedule->has_thread = schedule->has_attempt;
    zn_mutex_unlock(&schedule->lock);
    if (schedule->has_attempt)
        zn_thread_detach(thread);
}

/* Ends the attempt if its thread has ended. Returns whether the thread is stuck instead. */
static bool watch_attempt(struct zn_backup_schedule *schedule, uint64_t now_us)
{
    zn_mutex_lock(&schedule->lock);
    schedule->has_attempt = schedule->has_thread;
    uint64_t patience_us = ZN_BACKUP_SILENCE_US + (schedule->written_bytes >> 20) * ZN_SECOND;
    bool is_stuck =
        schedule->has_thread && !schedule->is_held && now_us > schedule->progress_us + patience_us;
    zn_mutex_unlock(&schedule->lock);
    if (!schedule->has_attempt)
        end_attempt(schedule, now_us);
    if (is_stuck) {
        struct zmqnet_diag diag;
        zn_error_set_for_path(&diag, ZMQNET_ESYSTEM, schedule->dir,
                              ": the backups are stuck, because the directory does not respond. "
                              "Check its disk or its file server");
        report_error(schedule, diag.text);
        if (schedule->attempt.is_check)
            forget_due_time(schedule);
    }
    return is_stuck;
}

void zn_backup_schedule_tick(struct zn_backup_schedule *schedule,
                             const struct zn_backup_facts *facts)
{
    uint64_t now_us = facts->now_us;
    schedule->needed_bytes = ZN_BACKUP_HEADROOM_FACTOR * facts->needed_bytes;
    bool is_stuck = schedule->has_attempt && watch_attempt(schedule, now_us);
    if (!facts->keeps_state || facts->log_id == 0) {
        schedule->due_us = 0;
        schedule->is_overdue = false;
        return;
    }
    if (schedule->due_us == 0 && !schedule->has_attempt) {
        schedule->due_us = now_us;
        schedule->attempt.is_first = true;
    }
    uint64_t late_us =
        larger(smaller(schedule->rotation.interval_s * ZN_SECOND, ZN_BACKUP_LATE_US_MAX),
               ZN_BACKUP_LATE_US_MIN);
    bool is_late = schedule->due_us != 0 && now_us > schedule->due_us + late_us;
    schedule->is_overdue = is_stuck || is_late || schedule->failures_n >= ZN_BACKUP_FAILURES_MAX;
    uint64_t next_us = now_us < schedule->due_us ? schedule->check_us : schedule->retry_us;
    if (!schedule->has_attempt && facts->is_ready && now_us >= next_us)
        begin_attempt(schedule, facts);
}

void zn_backup_schedule_describe(const struct zn_backup_schedule *schedule,
                                 struct zmqnet_raft_status *status)
{
    status->backup_index = schedule->index;
    status->backup_overdue = schedule->is_overdue;
}

const char *zn_backup_schedule_error(const struct zn_backup_schedule *schedule)
{
    return schedule->error;
}

/* ---- opening and closing ---- */

/* Removes the white space around the text, in place. */
static char *trim(char *text)
{
    static const char spaces[] = " \t\r\n";
    size_t start = strspn(text, spaces);
    size_t end = strlen(text);
    while (end > start && strchr(spaces, text[end - 1]))
        end--;
    text[end] = '\0';
    return memmove(text, text + start, end - start + 1);
}

static bool parse_setting(const char *setting, struct zmqnet_backup_schedule *schedule)
{
    char name[64];
    if (snprintf(name, sizeof name, "%s", setting) >= (int)sizeof name)
        return false;
    char *value = strchr(name, '=');
    if (!value)
        return false;
    *value++ = '\0';
    trim(name);
    trim(value);
    uint64_t n;
    if (strcasecmp(name, "keep") == 0 && zn_parse_u64(value, 1, UINT32_MAX, &n) == 0)
        schedule->keep = (uint32_t)n;
    else if (strcasecmp(name, "every") == 0 && zn_parse_duration_us(value, &n) == 0 && n > 0 &&
             n % ZN_SECOND == 0)
        schedule->interval_s = (uint32_t)smaller(n / ZN_SECOND, UINT32_MAX);
    else
        return false;
    return true;
}

/* Whether a setting lacks its comma, as in "/backups every=6h" or "/backups;keep=3". */
static bool has_stray_setting(const char *dir)
{
    struct zmqnet_backup_schedule unused;
    for (const char *at = dir; *at; at++)
        if ((at == dir || strchr(" \t;:", at[-1])) && parse_setting(at, &unused))
            return true;
    return false;
}

static int refuse_setting(const char *setting, struct zmqnet_diag *diag)
{
    return zn_error_set(
        diag, ZMQNET_EINVAL,
        "\"%.80s\" is not a valid setting of scheduled backups. Write a directory, "
        "a duration in whole seconds with its unit, and a number above 0, with commas "
        "between them, as in /var/backups/shop,every=6h,keep=28",
        setting);
}

/* Everything after a comma must be a setting. Otherwise "backups,6h" would name a directory. */
int zn_backup_schedule_parse(const char *text, char dir[PATH_MAX],
                             struct zmqnet_backup_schedule *schedule, struct zmqnet_diag *diag)
{
    *schedule = (struct zmqnet_backup_schedule){.dir = dir};
    if (snprintf(dir, PATH_MAX, "%s", text) >= PATH_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL, "the path of the backup directory is too long");
    for (char *comma; (comma = strrchr(dir, ','));) {
        *comma = '\0';
        if (!parse_setting(trim(comma + 1), schedule))
            return refuse_setting(comma + 1, diag);
    }
    return has_stray_setting(trim(dir)) ? refuse_setting(dir, diag) : 0;
}

static int check_options(const struct zmqnet_backup_schedule *wanted, struct zmqnet_diag *diag)
{
    if (!wanted->dir || !wanted->dir[0])
        return zn_error_set(diag, ZMQNET_EINVAL, "scheduled backups need a directory");
    if (wanted->interval_s > ZN_BACKUPS_INTERVAL_S_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the interval of the backups is %" PRIu32 " s, but the limit is a year",
                            wanted->interval_s);
    if (wanted->keep > ZN_BACKUPS_KEEP_MAX)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%" PRIu32 " backups are to be kept, but the limit is %d", wanted->keep,
                            ZN_BACKUPS_KEEP_MAX);
    return 0;
}

int zn_backup_schedule_open(struct zn_backup_schedule **opened, zmqnet_node *node,
                            const struct zmqnet_raft_options *options, struct zmqnet_diag *diag)
{
    const struct zmqnet_backup_schedule *wanted = &options->backups;
    int rc = check_options(wanted, diag);
    if (rc != 0)
        return rc;
    struct zn_backup_schedule *schedule = calloc(1, sizeof *schedule);
    if (!schedule)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    if (zn_file_absolute(wanted->dir, schedule->dir) != 0 ||
        zn_file_absolute(options->data_dir, schedule->data_dir) != 0) {
        rc = zn_error_set_for_path(diag, ZMQNET_ESYSTEM, wanted->dir, ": %s", strerror(errno));
        free(schedule);
        return rc;
    }
    schedule->node = node;
    stpcpy(schedule->log, options->name ? options->name : "");
    stpcpy(schedule->replica, zmqnet_node_name(node));
    /* A join or a recovery sets the data directory of a machine aside, but not its parent. */
    stpcpy(schedule->home, schedule->data_dir);
    if (zn_node_manager(node))
        strrchr(schedule->home, '/')[1] = '\0';
    schedule->rotation = (struct zn_rotation){
        .directory_fd = -1,
        .log = schedule->log,
        .replica = schedule->replica,
        .interval_s = wanted->interval_s != 0 ? wanted->interval_s : INTERVAL_S,
        .keep = wanted->keep != 0 ? wanted->keep : KEEP,
    };
    pthread_mutex_init(&schedule->lock, nullptr);
    zn_cond_init(&schedule->changed);
    *opened = schedule;
    return 0;
}

void zn_backup_schedule_stop(struct zn_backup_schedule *schedule)
{
    zn_mutex_lock(&schedule->lock);
    schedule->rotation.is_cancelled = true;
    while (schedule->is_held)
        zn_cond_wait(&schedule->changed, &schedule->lock);
    uint64_t until_us = schedule->progress_us + ZN_BACKUP_CLEANUP_US;
    for (uint64_t now_us; schedule->has_thread && (now_us = zn_clock_us()) < until_us;)
        zn_cond_wait_for(&schedule->changed, &schedule->lock, until_us - now_us);
    zn_mutex_unlock(&schedule->lock);
}

void zn_backup_schedule_free(struct zn_backup_schedule *schedule)
{
    zn_mutex_lock(&schedule->lock);
    bool has_thread = schedule->has_thread;
    assert(!has_thread || schedule->rotation.is_cancelled);
    schedule->is_orphaned = true;
    zn_mutex_unlock(&schedule->lock);
    if (!has_thread)
        destroy(schedule);
}
