/* SPDX-License-Identifier: MIT */
/*
 * Two sweeps over a small data directory with two logs that was closed cleanly, and over a backup:
 *
 *   corruption    whatever happens to a file, the result is the right contents, or reported
 *                 corruption, and `inspect` agrees.
 *   failed calls  whichever call fails, that is not taken for corruption, and the next start has
 *                 everything.
 *
 * storage_driver.c compares each record and each byte of a state that is read.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <unistd.h>

#include "base/le64.h"
#include "disk/files/header.h"
#include "disk/files/inspect.h"
#include "disk/files/quarantine.h"
#include "raft/limits.h"
#include "unit/disk/files/storage_driver.h"
#include "unit/files.h"

#define OK(call) assert_int_equal(call, 0)

#define SNAPSHOT 3
#define LAST 6
#define LEADERS_SNAPSHOT 9
#define SAMPLE_BYTES 4099 /* a prime, so samples fall on other places of each block */
#define FIELDS_BYTES 440  /* of a batch with its two records; more than most headers have */

static struct store s;
static char situation[128];

static const char *const names[] = {
    "MANIFEST",          "snapshot-3", "wal-2", "wal-3", "METADATA", "raft-other/METADATA",
    "raft-other/moved-1"};
#define FILES_N (sizeof names / sizeof *names)
static struct zn_bytes pristine[FILES_N], leaders_snapshot;

#define CHECK(condition)                                                                           \
    do {                                                                                           \
        if (!(condition))                                                                          \
            fail_msg("%s: not %s (%s: %s)", situation, #condition, s.fault.file, s.fault.what);    \
    } while (0)

static void reset_to_empty(void)
{
    OK(files_remove_directory(directory));
    OK(mkdir(directory, 0700));
}

static void reset_to_log(void)
{
    reset_to_empty();
    OK(mkdir(path_of("raft"), 0700));
    OK(mkdir(path_of("raft-" OTHER), 0700));
    for (size_t i = 0; i < FILES_N; i++)
        put_file(names[i], pristine[i].data, pristine[i].n);
}

static void reset_to_backup(void)
{
    reset_to_empty();
    put_file("backup", leaders_snapshot.data, leaders_snapshot.n);
}

static int make_samples(void **state)
{
    (void)state;
    /* In memory if possible: there are thousands of starts, and no power fails. */
    assert_true(directory_make_in("/dev/shm") == 0 || directory_make_in("/tmp") == 0);
    state_bytes = ZN_SNAPSHOT_BLOCK_BYTES + 1000;
    has_other_log = true;
    write_and_close(1, 2);
    write_and_close(3, 4);
    store_open(&s);
    struct zn_log_origin origin = {.group_id = LOG_ID, .members = one_member()};
    OK(store_set_origin(&s, &s.log, &origin));
    OK(store_set_origin(&s, &s.other, &origin));
    zn_raft_command_drop(&origin.members);
    OK(store_move(&s, &s.other));
    OK(store_snapshot(&s, &(struct zn_raft_snapshot){SNAPSHOT, SNAPSHOT, 0}));
    OK(store_compact(&s, SNAPSHOT));
    store_close(&s);
    write_and_close(5, LAST);
    for (size_t i = 0; i < FILES_N; i++)
        pristine[i] = get_file(names[i]);
    store_open(&s);
    OK(store_snapshot(&s, &(struct zn_raft_snapshot){LEADERS_SNAPSHOT, LEADERS_SNAPSHOT, 0}));
    store_close(&s);
    leaders_snapshot = get_file("snapshot-9");
    return 0;
}

static int free_samples(void **state)
{
    for (size_t i = 0; i < FILES_N; i++)
        zn_bytes_free(&pristine[i]);
    zn_bytes_free(&leaders_snapshot);
    return directory_remove(state);
}

#define SWEEP(name) TEST_WITH(name, make_samples, free_samples)

static void check_contents(uint64_t snapshot, uint64_t last)
{
    CHECK(s.log.snapshot.index >= snapshot && s.log.snapshot.term == s.log.snapshot.index);
    CHECK(s.log.first <= s.log.snapshot.index + 1 && s.log.last >= last);
    CHECK(s.other.first == 1 && s.other.last >= last);
    CHECK(s.log.files.metadata.origin.group_id == LOG_ID && s.dir.manifest.loss_epoch == 0);
    CHECK(s.log.files.metadata.loss_epoch == 0 && s.other.files.metadata.loss_epoch == 0);
    CHECK(zn_raft_configuration_has(s.log.files.metadata.origin.members, 7));
}

static int restore(void)
{
    int rc = store_try_open(&s, "alpha");
    if (rc == 0)
        rc = zn_snapshot_restore(&s.log.files, path_of("backup"), &(struct zn_restorer){.log = ""},
                                 &s.fault);
    return rc;
}

/* ---- corruption ---- */

static bool inspects_as_sound(const char *path)
{
    struct zn_inspection inspection = {0};
    bool is_valid = zn_inspect(&inspection, path, &s.fault) == 0 && inspection.is_valid;
    zn_inspection_free(&inspection);
    return is_valid;
}

static const char *base_name(const char *name)
{
    return strchr(name, '/') ? strchr(name, '/') + 1 : name;
}

static bool is_mirror(const char *name)
{
    return strcmp(name, "MANIFEST") == 0 || strcmp(base_name(name), "METADATA") == 0;
}

/* Both return whether the change was noticed. */
static bool judge_log(const char *name)
{
    uint64_t before = directory_hash();
    bool is_valid = inspects_as_sound(directory);
    int rc = store_try_open(&s, "alpha");
    if (rc == 0) {
        check_contents(SNAPSHOT, LAST);
        CHECK(s.log.snapshot.index == SNAPSHOT && s.log.last == LAST);
        CHECK(is_valid || is_mirror(name)); /* which has a second copy */
    } else {
        CHECK(rc == ZMQNET_EPROTO && strcmp(s.fault.file, base_name(name)) == 0 && !is_valid);
        unlink(path_of(ZN_LOCK_NAME));
        CHECK(directory_hash() == before);
    }
    store_close(&s);
    return !is_valid;
}

static bool judge_backup(const char *name)
{
    CHECK(!inspects_as_sound(path_of(name)));
    CHECK(restore() == (size_of(name) < 0 ? ZMQNET_ESYSTEM : ZMQNET_EPROTO));
    CHECK(s.log.files.metadata.snapshot_index == 0);
    store_close(&s);
    return true;
}

struct target {
    const char *name;
    void (*reset)(void);
    bool (*judge)(const char *name);
    off_t unit_bytes, units_n; /* a header or a record begins at so many multiples of this */
};

static bool change(const struct target *t, void (*how)(const char *name, off_t at),
                   const char *verb, off_t at)
{
    snprintf(situation, sizeof situation, "%s %s at %jd", t->name, verb, (intmax_t)at);
    t->reset();
    how(t->name, at);
    return t->judge(t->name);
}

static void remove_file(const char *name, off_t at)
{
    (void)at;
    OK(unlink(path_of(name)));
}

/* Of the unit at this offset. No checksum covers what is behind a batch, or behind a copy. */
static off_t covered_bytes(const char *name, off_t begin)
{
    enum { LENGTH_AT = 24 }; /* in the header of either */
    bool is_batch = begin > 0 && (strstr(name, "wal-") || strstr(name, "moved-"));
    if (!is_batch && !is_mirror(name))
        return FIELDS_BYTES;
    size_t i = 0;
    while (strcmp(names[i], name) != 0)
        i++;
    uint64_t bytes = zn_le64_get(pristine[i].data + begin + LENGTH_AT);
    if (is_batch)
        assert_in_range(bytes, 1, FIELDS_BYTES - ZN_BATCH_HEADER_BYTES);
    return (off_t)(bytes + (is_batch ? ZN_BATCH_HEADER_BYTES : 0));
}

static void sweep_file(const struct target *t)
{
    t->reset();
    off_t bytes = size_of(t->name);
    for (off_t unit = 0; unit < t->units_n; unit++) {
        off_t begin = unit * t->unit_bytes;
        for (off_t at = begin; at < begin + FIELDS_BYTES; at++)
            CHECK(change(t, flip, "flipped", at) || at >= begin + covered_bytes(t->name, begin));
        for (off_t at = begin - 8; at > 0 && at < begin; at++)
            change(t, flip, "flipped", at);
        for (off_t at = begin; at < begin + 100; at += 11) {
            CHECK(change(t, zero, "zeroed", at));
            CHECK(change(t, cut, "cut", at));
        }
    }
    for (off_t at = bytes - 8; at < bytes; at++)
        change(t, flip, "flipped", at);
    for (off_t at = SAMPLE_BYTES; at < bytes; at += SAMPLE_BYTES) {
        change(t, flip, "flipped", at);
        change(t, zero, "zeroed", at);
        CHECK(change(t, cut, "cut", at));
    }
    CHECK(change(t, cut, "cut", bytes - 1));
    change(t, cut, "extended", bytes + 1);
    CHECK(change(t, remove_file, "removed", 0));
}

SWEEP(the_samples_are_sound)
{
    reset_to_log();
    CHECK(!judge_log(""));
    reset_to_backup();
    CHECK(inspects_as_sound(path_of("backup")));
}

SWEEP(corruption_of_a_data_directory)
{
    sweep_file(&(struct target){"MANIFEST", reset_to_log, judge_log, ZN_MANIFEST_SLOT_BYTES, 2});
    sweep_file(&(struct target){"snapshot-3", reset_to_log, judge_log, ZN_SNAPSHOT_BLOCK_BYTES, 2});
    sweep_file(&(struct target){"wal-2", reset_to_log, judge_log, RECORD, 3});
    sweep_file(&(struct target){"wal-3", reset_to_log, judge_log, RECORD, 3});
}

SWEEP(corruption_of_a_subdirectory)
{
    sweep_file(&(struct target){"raft-other/METADATA", reset_to_log, judge_log,
                                ZN_METADATA_SLOT_BYTES, 2});
    sweep_file(&(struct target){"raft-other/moved-1", reset_to_log, judge_log, RECORD, 2});
}

SWEEP(corruption_of_a_backup)
{
    sweep_file(
        &(struct target){"backup", reset_to_backup, judge_backup, ZN_SNAPSHOT_BLOCK_BYTES, 2});
}

static void flip_each_byte(uint8_t *header, size_t bytes, const char *magic)
{
    for (size_t at = 0; at < bytes; at++) {
        header[at] ^= 1;
        assert_int_equal(zn_header_check(header, bytes, magic, "", &s.fault), ZMQNET_EPROTO);
        header[at] ^= 1;
    }
    OK(zn_header_check(header, bytes, magic, "", &s.fault));
}

/* The sweep on disk takes only samples of the zeros that fill these headers. */
SWEEP(corruption_of_the_long_headers)
{
    flip_each_byte(pristine[4].data, (size_t)covered_bytes("METADATA", 0), ZN_MAGIC_METADATA);
    flip_each_byte(pristine[2].data, ZN_SEGMENT_HEADER_BYTES, ZN_MAGIC_SEGMENT);
}

/* ---- failed calls ---- */

static struct failure {
    int n, times, error;
    bool has_struck;
} failure;

static void begin_failing(void) { files_fail(failure.n, failure.times, failure.error); }

static void end_failing(int rc)
{
    failure.has_struck = files_end();
    CHECK(rc == 0 || failure.has_struck);
    CHECK(rc != ZMQNET_EPROTO);
    CHECK(rc != ZMQNET_ESYSTEM || s.fault.error == failure.error);
    store_crash(&s);
}

static void check_next_start(uint64_t snapshot, uint64_t last)
{
    CHECK(store_try_open(&s, "alpha") == 0);
    check_contents(snapshot, last);
    store_close(&s);
    CHECK(inspects_as_sound(directory));
}

/* Once; so often that retries do not help, but what comes then works; and for good. */
static void sweep_calls(void (*reset)(void), void (*operation)(void), int calls_least)
{
    static const struct failure kinds[] = {{.times = 1, .error = EIO},
                                           {.times = 1, .error = ENOSPC},
                                           {.times = 3, .error = EIO},
                                           {.times = 3, .error = EMFILE},
                                           {.times = INT_MAX, .error = EIO}};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        failure = kinds[i];
        do {
            snprintf(situation, sizeof situation, "from call %d on, %d times %s", failure.n,
                     failure.times, strerror(failure.error));
            reset();
            operation();
            failure.n++;
        } while (failure.has_struck);
        CHECK(failure.n > calls_least);
    }
}

static void try_open(void)
{
    begin_failing();
    end_failing(store_try_open(&s, "alpha"));
    check_next_start(SNAPSHOT, LAST);
}

SWEEP(failed_calls_of_open) { sweep_calls(reset_to_log, try_open, 40); }

static void try_snapshot(void)
{
    store_open(&s);
    begin_failing();
    int appended = store_append(&s, LAST + 1, 0);
    int taken = store_snapshot(&s, &(struct zn_raft_snapshot){LAST, LAST, 0});
    int rc = store_compact(&s, taken == 0 ? LAST : SNAPSHOT);
    if (rc == 0)
        rc = zn_wal_finish(&s.wal, &s.dir, &s.fault);
    end_failing(rc);
    check_next_start(taken == 0 ? LAST : SNAPSHOT, appended == 0 ? LAST + 1 : LAST);
}

SWEEP(failed_calls_of_append_snapshot_compaction_and_close)
{
    sweep_calls(reset_to_log, try_snapshot, 50);
}

static void try_move(void)
{
    store_open(&s);
    OK(store_append(&s, LAST + 1, 0));
    begin_failing();
    int rc = store_move(&s, &s.other);
    if (rc != 0) /* as the replica does; the first try may have reached the disk */
        rc = store_move(&s, &s.other);
    if (rc == 0)
        rc = store_move(&s, &s.log);
    end_failing(rc == 0 ? store_compact(&s, SNAPSHOT) : rc);
    check_next_start(SNAPSHOT, LAST + 1);
}

SWEEP(failed_calls_of_a_move) { sweep_calls(reset_to_log, try_move, 50); }

static void try_removal(void)
{
    begin_failing();
    int rc = zn_remove_log(&(struct zn_log_removal){.path = directory, .log = OTHER}, &s.fault);
    end_failing(rc);
    if (rc != 0)
        OK(zn_remove_log(&(struct zn_log_removal){.path = directory, .log = OTHER}, &s.fault));
    for (int i = 0; i < 2; i++) {
        CHECK(store_try_open(&s, "alpha") == 0);
        CHECK(s.log.last == LAST && s.other.last == 0 &&
              !s.other.files.metadata.bootstrap.log_exists);
        store_close(&s);
    }
}

SWEEP(failed_calls_of_a_removal) { sweep_calls(reset_to_log, try_removal, 15); }

static void try_install(void)
{
    const struct zn_bytes *file = &leaders_snapshot;
    const struct zn_raft_snapshot snapshot = {LEADERS_SNAPSHOT, LEADERS_SNAPSHOT, file->n};
    store_open(&s);
    begin_failing();
    zn_snapshot_receive(&s.log.files, 0, file->data, 1000);
    zn_snapshot_receive(&s.log.files, 1000, file->data + 1000, file->n - 1000);
    int rc = zn_snapshot_install(&s.log.files, &snapshot, NULL, &s.fault);
    end_failing(rc == 0 ? store_compact(&s, LEADERS_SNAPSHOT) : rc);
    check_next_start(rc == 0 ? LEADERS_SNAPSHOT : SNAPSHOT, LAST);
}

SWEEP(failed_calls_of_install) { sweep_calls(reset_to_log, try_install, 30); }

/* The replica's part. tests/process/backup/test_backup.py has that of the command. */
static void try_backup(void)
{
    struct zn_snapshot_reader reader;
    size_t bytes = ZN_RAFT_MESSAGE_BYTES_MAX;
    const uint8_t *chunk = NULL;
    store_open(&s);
    begin_failing();
    int rc = zn_snapshot_open(&reader, s.log.files.fd, zn_datafile_snapshot(SNAPSHOT), ZN_IO_CACHED,
                              &s.fault);
    if (rc == 0)
        rc = zn_snapshot_read_chunk(&reader, 0, &bytes, &chunk, &s.fault);
    CHECK(rc != 0 || (bytes == pristine[1].n && memcmp(chunk, pristine[1].data, bytes) == 0));
    zn_snapshot_close(&reader);
    end_failing(rc);
    check_next_start(SNAPSHOT, LAST);
}

SWEEP(failed_calls_of_backup) { sweep_calls(reset_to_log, try_backup, 3); }

static void try_restore(void)
{
    begin_failing();
    int rc = restore();
    end_failing(rc);
    if (rc != 0) {
        CHECK(restore() == 0);
        store_close(&s);
    }
    CHECK(store_try_open(&s, "alpha") == 0);
    CHECK(s.log.snapshot.index == LEADERS_SNAPSHOT && s.log.snapshot.term == LEADERS_SNAPSHOT);
    store_close(&s);
}

SWEEP(failed_calls_of_restore) { sweep_calls(reset_to_backup, try_restore, 40); }

static void try_quarantine(void)
{
    size_t files_n = 0;
    flip("wal-2", RECORD);
    CHECK(store_try_open(&s, "alpha") == ZMQNET_EPROTO);
    begin_failing();
    end_failing(store_quarantine(&s));
    int rc = store_try_open(&s, "alpha");
    CHECK(s.dir.manifest.loss_epoch != 0 || (size_of("wal-2") > 0 && size_of("wal-3") > 0));
    if (rc == ZMQNET_EPROTO)
        OK(store_quarantine(&s));
    CHECK(store_recover(&s) == 0 && s.log.snapshot.index == SNAPSHOT);
    CHECK(s.log.files.metadata.loss_epoch != 0 && s.other.files.metadata.loss_epoch != 0);
    OK(zn_quarantine_release(&s.log.files, &files_n, &s.fault));
    CHECK(files_n == 0);
    OK(zn_quarantine_release(&s.other.files, &files_n, &s.fault));
    CHECK(files_n == 2);
    store_close(&s);
}

SWEEP(failed_calls_of_quarantine) { sweep_calls(reset_to_log, try_quarantine, 10); }

static void try_keeping_intact_start(void)
{
    flip("wal-3", 2 * RECORD);
    CHECK(store_try_open(&s, "alpha") == ZMQNET_EPROTO);
    begin_failing();
    end_failing(store_quarantine(&s));
    int rc = store_try_open(&s, "alpha");
    for (; rc == ZMQNET_EPROTO; rc = store_recover(&s))
        OK(store_quarantine(&s));
    CHECK(rc == 0 && s.log.files.metadata.loss_epoch != 0);
    CHECK(s.log.last == LAST - 1 || (failure.error == ENOSPC && s.log.last == LAST - 2));
    store_close(&s);
}

SWEEP(failed_calls_keep_the_intact_start)
{
    sweep_calls(reset_to_log, try_keeping_intact_start, 20);
}
