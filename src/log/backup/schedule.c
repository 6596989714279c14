/* SPDX-License-Identifier: MIT */
#include "log/backup/schedule.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/parse.h"
#include "log/backup/client.h"
#include "log/backup/limits.h"
#include "log/backup/rotation.h"
#include "mesh/loop/module.h"
#include "os/file.h"
#include "os/worker.h"

#define INTERVAL_S (24 * 3600)
#define KEEP 7
/* Two directories count as being on one disk if their free space differs by no more than this. */
#define SAME_DISK_BYTES (16u << 20)

/* One run of the worker. The loop does not touch it while the job is submitted. */
struct attempt {
    struct zn_job job;
    uint64_t log_id, applied_index;
    /* No backup has been taken since the start, so only the wall clock knows whether one is due. */
    bool is_first;

    struct zmqnet_diag diag; /* why the attempt has failed; code 0: it has not */
    uint64_t index;          /* the last entry of the newest backup, or 0 if that is unknown */
    uint64_t age_s;          /* the age of that backup */
    char name[NAME_MAX + 1]; /* the new file, or "" if none was written */
};

struct zn_backup_schedule {
    /* Constant. The paths are absolute, because the program may change its working directory. */
    zmqnet_node *node;
    char log[ZN_NAME_MAX + 1];
    char dir[PATH_MAX], data_dir[PATH_MAX];
    uint32_t interval_s, keep;

    /* Used only by the loop. */
    struct zn_worker worker;
    struct attempt attempt;
    uint64_t due_us; /* when the next backup is due; 0 until this replica keeps the state */
    uint64_t retry_us;
    unsigned failures_n;
    char error[ZN_NAME_LIST_MAX + 1];

    /* Shared with other threads. */
    _Atomic uint64_t needed_bytes, index;
    atomic_bool is_overdue, is_cancelled;
};

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* ---- in the worker ---- */

struct transfer {
    struct zn_backup_schedule *schedule;
    struct zn_rotation rotation;
    struct zn_backup backup;
    int data_fd; /* the data directory if the backups share its disk, and otherwise -1 */
    /* What the disk lacks for both the rest of the backup and the log. */
    uint64_t missing_bytes;
};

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
    return transfer->missing_bytes > 0 || transfer->schedule->is_cancelled;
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
        .arg = transfer,
    };
    int rc = zn_backup_choose(backup);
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
    if (backup->label.identity.log_id != transfer->rotation.log_id)
        return zn_error_set(diag, ZMQNET_ESTATE, "the log was replaced during the backup");
    return 0;
}

/* The temporary file has the same name in each attempt, so that crashes leave at most one. */
static int write_backup(struct transfer *transfer, struct zn_rotated_file *file)
{
    struct zn_backup_schedule *schedule = transfer->schedule;
    const struct zn_rotation *rotation = &transfer->rotation;
    struct zn_destination to;
    char temporary[NAME_MAX + 1];
    snprintf(temporary, sizeof temporary, ".%s-%016" PRIx64 ".unfinished", rotation->replica,
             rotation->log_id);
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

static void rotate(struct zn_backup_schedule *schedule, const struct zn_rotation *rotation)
{
    struct attempt *attempt = &schedule->attempt;
    struct zn_rotated_file added;
    struct transfer transfer = {.schedule = schedule, .rotation = *rotation};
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

static void run_attempt(void *arg)
{
    struct zn_backup_schedule *schedule = arg;
    struct attempt *attempt = &schedule->attempt;
    struct zn_rotation rotation = {
        .log = schedule->log,
        .replica = zmqnet_node_name(schedule->node),
        .log_id = attempt->log_id,
        .interval_s = schedule->interval_s,
        .keep = schedule->keep,
    };
    if (zn_destination_make_directory(schedule->dir) != 0) {
        fail_to_access(schedule, "create the directory");
        return;
    }
    rotation.directory_fd = zn_fs_open(AT_FDCWD, schedule->dir, O_RDONLY | O_DIRECTORY);
    if (rotation.directory_fd < 0)
        fail_to_access(schedule, "open the directory");
    else if (!attempt->is_first || !has_recent_backup(attempt, &rotation))
        rotate(schedule, &rotation);
    zn_fs_close(&rotation.directory_fd);
}

int zn_backup_schedule_take(struct zn_backup_schedule *schedule,
                            const struct zn_backup_facts *facts, struct zmqnet_diag *diag)
{
    struct attempt *attempt = &schedule->attempt;
    schedule->needed_bytes = facts->needed_bytes;
    *attempt = (struct attempt){.log_id = facts->log_id, .applied_index = facts->applied_index};
    run_attempt(schedule);
    *diag = attempt->name[0] ? (struct zmqnet_diag){0} : attempt->diag;
    return diag->code;
}

/* ---- in the loop ---- */

static void note_failure(struct zn_backup_schedule *schedule, const char *text, uint64_t now_us)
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
    uint64_t pause_us = ZN_BACKUP_RETRY_US << smaller(schedule->failures_n++, 16);
    schedule->retry_us = now_us + smaller(smaller(pause_us, ZN_BACKUP_RETRY_US_MAX),
                                          schedule->interval_s * ZN_SECOND);
}

/* If only the pruning has failed, the next backup is not due before its time. Otherwise the retries
 * would fill the disk with backups that cannot be removed. */
static void end_attempt(struct zn_backup_schedule *schedule, uint64_t now_us)
{
    struct attempt *attempt = &schedule->attempt;
    if (attempt->index != 0)
        schedule->index = attempt->index;
    if (attempt->name[0])
        zn_logger_write(zn_node_logger(schedule->node), ZMQNET_LEVEL_INFO, "backup.written",
                        "log=%s index=%" PRIu64 " file=%s", schedule->log, attempt->index,
                        attempt->name);
    if (attempt->diag.code != 0)
        note_failure(schedule, attempt->diag.text, now_us);
    else
        schedule->error[0] = '\0';
    /* A process may be replaced before it has failed often enough. So after a start, a directory
     * that cannot take the backup counts at once. */
    bool is_directory_bad =
        attempt->diag.code == ZMQNET_ESYSTEM || attempt->diag.code == ZMQNET_ENOSPACE;
    if (attempt->is_first && is_directory_bad)
        schedule->failures_n = (unsigned)larger(schedule->failures_n, ZN_BACKUP_FAILURES_MAX);
    if (attempt->diag.code != 0 && !attempt->name[0])
        return;
    attempt->is_first = false;
    schedule->failures_n = 0;
    schedule->due_us = now_us + (schedule->interval_s - attempt->age_s) * ZN_SECOND;
}

void zn_backup_schedule_tick(struct zn_backup_schedule *schedule,
                             const struct zn_backup_facts *facts)
{
    struct attempt *attempt = &schedule->attempt;
    uint64_t now_us = facts->now_us;
    schedule->needed_bytes = ZN_BACKUP_HEADROOM_FACTOR * facts->needed_bytes;
    if (zn_worker_take(&schedule->worker))
        end_attempt(schedule, now_us);
    if (!facts->keeps_state || facts->log_id == 0) {
        schedule->due_us = 0;
        schedule->is_overdue = false;
        return;
    }
    bool is_idle = zn_worker_is_idle(&schedule->worker);
    if (schedule->due_us == 0 && !is_idle)
        return;
    if (schedule->due_us == 0) {
        schedule->due_us = now_us;
        attempt->is_first = true;
    }
    uint64_t late_us = larger(smaller(schedule->interval_s * ZN_SECOND, ZN_BACKUP_LATE_US_MAX),
                              ZN_BACKUP_LATE_US_MIN);
    schedule->is_overdue =
        schedule->failures_n >= ZN_BACKUP_FAILURES_MAX || now_us > schedule->due_us + late_us;
    if (!is_idle || !facts->is_ready || now_us < larger(schedule->due_us, schedule->retry_us))
        return;
    *attempt = (struct attempt){
        .log_id = facts->log_id,
        .applied_index = facts->applied_index,
        .is_first = attempt->is_first,
    };
    zn_worker_submit(&schedule->worker, &attempt->job, run_attempt, schedule);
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

static bool parse_setting(const char *setting, struct zmqnet_backup_schedule *schedule)
{
    const char *value = strchr(setting, '=') + 1;
    uint64_t n;
    if (strncmp(setting, "keep=", 5) == 0 && zn_parse_u64(value, 1, UINT32_MAX, &n) == 0)
        schedule->keep = (uint32_t)n;
    else if (strncmp(setting, "every=", 6) == 0 && zn_parse_duration_us(value, &n) == 0 && n > 0 &&
             n % ZN_SECOND == 0)
        schedule->interval_s = (uint32_t)smaller(n / ZN_SECOND, UINT32_MAX);
    else
        return false;
    return true;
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
        if (!strchr(comma + 1, '=') || !parse_setting(comma + 1, schedule))
            return zn_error_set(diag, ZMQNET_EINVAL,
                                "\"%.80s\" is not a valid setting of scheduled backups. Write a "
                                "directory, an interval with a unit (d, h, m or s), and a number "
                                "above 0, as in "
                                "/var/backups/shop,every=6h,keep=28",
                                comma + 1);
    }
    return 0;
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

/* The next tick takes the job, so the loop need not be woken. */
static void ignore_wake(void *arg) { (void)arg; }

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
    schedule->interval_s = wanted->interval_s != 0 ? wanted->interval_s : INTERVAL_S;
    schedule->keep = wanted->keep != 0 ? wanted->keep : KEEP;
    zn_worker_open(&schedule->worker, NULL, ignore_wake, NULL);
    *opened = schedule;
    return 0;
}

void zn_backup_schedule_stop(struct zn_backup_schedule *schedule)
{
    schedule->is_cancelled = true;
    zn_worker_join(&schedule->worker);
    (void)zn_worker_take(&schedule->worker);
}

void zn_backup_schedule_free(struct zn_backup_schedule *schedule)
{
    zn_worker_close(&schedule->worker);
    free(schedule);
}
