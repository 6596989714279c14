/* SPDX-License-Identifier: MIT */
/* Storage: all that was synced comes back, corruption is noticed, and nothing is destroyed. */
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/units.h"
#include "disk/files/compaction.h"
#include "disk/files/header.h"
#include "disk/files/inspect.h"
#include "disk/files/limits.h"
#include "disk/files/quarantine.h"
#include "disk/files/scrub.h"
#include "unit/disk/files/storage_driver.h"
#include "unit/files.h"

#define OK(call) assert_int_equal(call, 0)

static struct store s;

static ino_t watched;     /* a directory */
static bool watched_sync; /* the directory was synced */

/* Takes the place of the function of libc. */
int fsync(int fd)
{
    struct stat st;
    watched_sync = watched_sync || (fstat(fd, &st) == 0 && st.st_ino == watched);
    return (int)syscall(SYS_fsync, fd);
}

/* And changes nothing. */
static void assert_open_fails(const char *replica, int code, const char *sentence)
{
    struct store other;
    uint64_t before = directory_hash();
    assert_int_equal(store_try_open(&other, replica), code);
    assert_says(&other, sentence);
    store_crash(&other);
    assert_int_equal(directory_hash(), before);
}

/* Of the WAL, or of the log's own files. */
static uint64_t last_loss(void)
{
    uint64_t own = s.log.files.metadata.loss_epoch;
    return own > s.dir.manifest.loss_epoch ? own : s.dir.manifest.loss_epoch;
}

/* The sentence names the corruption. A quarantine leaves the entries up to `last`, and a loss. */
static void assert_heals(const char *sentence, uint64_t last)
{
    assert_open_fails("alpha", ZMQNET_EPROTO, sentence);
    int rc = store_try_open(&s, "alpha");
    uint64_t loss_epoch = last_loss();
    for (; rc == ZMQNET_EPROTO; rc = store_recover(&s))
        OK(store_quarantine(&s));
    OK(rc);
    assert_int_equal(s.log.last, last);
    /* With an earlier number, a message about the last loss would end this one. */
    assert_true(last_loss() > loss_epoch);
    store_close(&s);
}

static void assert_last_entry(uint64_t last)
{
    store_open(&s);
    assert_int_equal(s.log.last, last);
    assert_int_equal(s.log.state.term, last);
    store_close(&s);
}

static void take_snapshot(uint64_t index)
{
    OK(store_snapshot(&s, &(struct zn_raft_snapshot){.index = index, .term = index}));
}

static void preallocate(void)
{
    struct zn_preallocation plan;
    assert_true(zn_wal_plan_segment(&s.wal, 1, &plan));
    OK(store_preallocate(&s, &plan));
}

/* ---- preallocation ---- */

#define SEGMENT_BYTES (16u << 20)

/* Fills a segment with such records, without a disk. Returns the longest step of zeros, and sets
 * *ready to the offset at which the next segment was complete. */
static uint64_t longest_step(uint64_t storage_id, size_t record_bytes, uint64_t *ready)
{
    struct zn_wal wal = ZN_WAL_CLOSED;
    struct zn_segment *current = &wal.current.segment;
    uint64_t longest = 0, zeroed = 0;
    wal.free_bytes = UINT64_C(1) << 40;
    wal.current.fd = dup(STDERR_FILENO);
    *current = zn_segment_empty(storage_id, 1, SEGMENT_BYTES);
    for (; zeroed < SEGMENT_BYTES; current->bytes += record_bytes) {
        struct zn_preallocation plan;
        *ready = current->bytes;
        if (!zn_wal_plan_segment(&wal, record_bytes, &plan))
            continue;
        assert_int_equal(plan.from, zeroed);
        /* Otherwise a saturated disk stands still after each segment, until the next is ready. */
        assert_true(plan.zeros_bytes >= 2 * record_bytes);
        zeroed = plan.to;
        if (longest < plan.to - plan.from)
            longest = plan.to - plan.from;
        if (zeroed < SEGMENT_BYTES)
            zn_wal_preallocated(&wal, &plan);
    }
    zn_wal_close(&wal);
    return longest;
}

TEST(zeros_keep_pace_with_records)
{
    for (size_t record_bytes = RECORD; record_bytes <= 2u << 20; record_bytes *= 2) {
        uint64_t ready = 0;
        assert_true(longest_step(1, record_bytes, &ready) <= 2 * record_bytes + (256u << 10));
        assert_true(ready <= SEGMENT_BYTES / 4 * 3);
    }
}

TEST(replicas_finish_their_segments_at_different_times)
{
    uint64_t ready[32] = {0};
    int equal_n = 0;
    for (uint64_t id = 0; id < 32; id++) {
        longest_step(id, RECORD, &ready[id]);
        equal_n += id > 0 && ready[id] == ready[id - 1];
    }
    assert_true(equal_n < 8);
}

/* Returns the last entry. */
static uint64_t append_until_unfinished(void)
{
    store_open(&s);
    uint64_t last = s.log.last;
    while (size_of(ZN_NEW_SEGMENT_NAME) < 0 && s.wal.current.segment.capacity < SEGMENT_BYTES)
        OK(store_append(&s, ++last, 20000));
    assert_true(size_of(ZN_NEW_SEGMENT_NAME) > 0);
    return last;
}

CASE(damage_to_an_unfinished_segment_does_no_harm)
{
    for (int damage = 0; damage < 4; damage++) {
        uint64_t last = append_until_unfinished();
        switch (damage) {
        case 0: flip(ZN_NEW_SEGMENT_NAME, 30); break;
        case 1: cut(ZN_NEW_SEGMENT_NAME, 100); break;
        case 2: cut(ZN_NEW_SEGMENT_NAME, SEGMENT_BYTES); break;
        default: OK(unlink(path_of(ZN_NEW_SEGMENT_NAME)));
        }
        OK(store_append(&s, ++last, 300000)); /* needs that segment */
        store_close(&s);
        assert_last_entry(last);
    }
}

CASE(a_clean_stop_leaves_no_unfinished_segment)
{
    append_until_unfinished();
    store_close(&s);
    assert_int_equal(size_of(ZN_NEW_SEGMENT_NAME), -1);
}

/* ---- the directory ---- */

CASE(records_come_back)
{
    store_open(&s);
    assert_int_equal(s.log.files.metadata.origin.group_id, 0);
    uint64_t storage_id = s.log.files.metadata.storage_id;
    store_close(&s);
    write_and_close(1, 5);
    assert_last_entry(5);
    assert_int_equal(s.log.state.member_id, storage_id);
}

CASE(the_origin_is_remembered)
{
    struct zn_raft_command *members = one_member();
    const struct zn_log_origin origin = {UINT64_MAX, 2, 3, members};
    store_open(&s);
    OK(store_set_origin(&s, &s.log, &origin));
    store_close(&s);
    store_open(&s);
    const struct zn_log_origin *found = &s.log.files.metadata.origin;
    assert_memory_equal(found, &origin, offsetof(struct zn_log_origin, members));
    assert_int_equal(found->members->bytes, members->bytes);
    assert_memory_equal(found->members->body, members->body, members->bytes);
    store_close(&s);
    zn_raft_command_drop(&members);
}

CASE(a_directory_of_others_is_refused)
{
    store_open(&s);
    assert_open_fails("alpha", ZMQNET_ECONFIG, "another process is using the directory");
    store_close(&s);
    assert_open_fails("bravo", ZMQNET_ECONFIG, "replica alpha. Give bravo its own data directory");
}

/* A service has no callback to change, and permissions do not help on a read-only file system. */
CASE(a_remedy_suits_every_program)
{
    assert_string_equal(zn_fault_remedy(ENOMEM), "free some memory");
    assert_non_null(strstr(zn_fault_remedy(EAGAIN), "limit on processes"));
    assert_non_null(strstr(zn_fault_remedy(EROFS), "mount it read-write"));
}

CASE(a_long_path_does_not_cut_off_the_advice)
{
    char path[256];
    char advice[400];
    snprintf(path, sizeof path, "/%0200d/shop.data/log", 0);
    snprintf(advice, sizeof advice, "%0350d and restart", 0);
    struct zn_fault fault;
    struct zmqnet_diag diag;
    zn_fault_corrupt(&fault, "MANIFEST", "it is empty");
    zn_fault_explain(&fault, path, "", advice, &diag);
    assert_ptr_equal(strstr(diag.text, ".../shop.data/log: MANIFEST is corrupt"), diag.text);
    assert_non_null(strstr(diag.text, advice));
}

CASE(a_directory_that_cannot_be_written_is_refused)
{
    bool failed = true;
    for (int n = 0; failed; n++) {
        files_fail(n, 1, EACCES);
        int rc = store_try_open(&s, "alpha");
        failed = files_end();
        if (rc != 0)
            assert_says(&s, "Permission denied. Give this user read and write access");
        store_close(&s);
    }
}

/* Else the directory might be gone after the loss of power, with all that was synced there. */
CASE(a_new_directory_is_synced_in_its_parent)
{
    struct stat parent;
    OK(stat(directory, &parent));
    watched = parent.st_ino;
    watched_sync = false;
    OK(zn_datadir_open(&s.dir, path_of("data"), &s.fault));
    OK(zn_datadir_lock(&s.dir, &s.fault));
    zn_datadir_close(&s.dir);
    assert_true(watched_sync);
    files_remove_directory(path_of("data"));
}

/* In the later rounds "a" is there, as after a start that was killed before its syncs. */
CASE(parents_are_made_and_synced)
{
    static const char *const synced[] = {".", ".", "a"};
    for (size_t i = 0; i < sizeof synced / sizeof *synced; i++) {
        struct stat ancestor;
        OK(stat(path_of(synced[i]), &ancestor));
        watched = ancestor.st_ino;
        watched_sync = false;
        OK(zn_datadir_open(&s.dir, path_of("a//b/data/"), &s.fault));
        OK(zn_datadir_lock(&s.dir, &s.fault));
        zn_datadir_close(&s.dir);
        assert_true(watched_sync);
        files_remove_directory(path_of("a/b/data"));
        OK(rmdir(path_of("a/b")));
    }
    OK(rmdir(path_of("a")));
}

CASE(files_of_the_user_stay)
{
    static const char *const names[] = {
        "peers.json.new", "MANIFEST.new", "wal-007",           "wal-1.txt", "quarantine-1-cat",
        "wal-20270101",   "snapshot-1",   "snapshot-20270101", "owner",     "log-1",
        "./snapshot-2",   "raft/wal-1",   "moved-20270101"};
    put_file("wal-1", "mine", 4);
    assert_open_fails("alpha", ZMQNET_EPROTO, "the file is missing, although wal-1 exists");
    OK(unlink(path_of("wal-1")));
    write_and_close(1, 2);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        put_file(names[i], "mine", 4);
    write_and_close(3, 3);
    store_open(&s);
    take_snapshot(3);
    OK(store_compact(&s, 3));
    store_close(&s);
    flip("snapshot-3", 0);
    assert_heals("snapshot-3 is corrupt", 0);
    store_open(&s);
    OK(store_append(&s, 1, 0));
    OK(store_compact(&s, 0));
    size_t released_n = 0;
    OK(zn_quarantine_release(&s.log.files, &released_n, &s.fault));
    assert_int_equal(released_n, 2); /* the snapshot, and the segment without one */
    store_close(&s);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        assert_int_equal(size_of(names[i]), 4);
}

static void put_stamp(const char *name, const char *magic, uint64_t format)
{
    uint8_t stamp[ZN_STAMP_BYTES]; /* all that a later version has to keep */
    memcpy(stamp, magic, 8);
    zn_le64_put(stamp + 8, format);
    zn_le64_put(stamp + 16, zn_checksum(stamp, 16, 0));
    put_file(name, stamp, sizeof stamp);
}

static void assert_inspect_refuses(void)
{
    struct zn_inspection inspection = {0};
    OK(zn_inspect(&inspection, directory, &s.fault));
    assert_true(!inspection.is_valid && inspection.files[0].verdict == ZN_INTEGRITY_REFUSED);
    zn_inspection_free(&inspection);
}

/* Its files have other names, so it must not pass for an empty one. */
CASE(a_directory_of_an_earlier_version_is_refused_untouched)
{
    static const char *const remains[] = {"owner", "log-7", "./snapshot-3"};
    for (size_t i = 0; i < sizeof remains / sizeof *remains; i++) {
        put_file(remains[i], "corrupt", 7);
        assert_open_fails("alpha", ZMQNET_ECONFIG, "an earlier storage format");
        assert_inspect_refuses();
        assert_true(size_of(remains[i]) == 7 && size_of("MANIFEST") == -1);
        OK(unlink(path_of(remains[i])));
    }

    store_open(&s);
    store_close(&s);
}

CASE(other_formats_are_refused_by_name)
{
    static const char *const names[] = {"MANIFEST", "METADATA", "snapshot-1", "wal-1"};
    write_and_close(1, 2);
    store_open(&s);
    take_snapshot(1);
    store_close(&s);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct zn_bytes sound = get_file(names[i]);
        put_stamp(names[i], (const char *)sound.data, 9);
        assert_open_fails("alpha", ZMQNET_ECONFIG, "storage format 9");
        put_stamp(names[i], (const char *)sound.data, 7);
        assert_open_fails("alpha", ZMQNET_ECONFIG, "storage format 7");
        put_stamp(names[i], (const char *)sound.data, 5);
        assert_open_fails("alpha", ZMQNET_ECONFIG, "storage format 5");
        put_stamp(names[i], (const char *)sound.data, 2);
        assert_open_fails("alpha", ZMQNET_ECONFIG, "storage format 2");
        put_file(names[i], sound.data, sound.n);
        zn_bytes_free(&sound);
    }
}

CASE(one_copy_of_the_manifest_is_enough)
{
    write_and_close(1, 3);
    for (off_t copy = 0; copy < 2; copy++) { /* each start repairs it */
        flip("MANIFEST", copy * ZN_MANIFEST_SLOT_BYTES + 40);
        OK(zn_datadir_open(&s.dir, directory, &s.fault));
        OK(zn_datadir_lock(&s.dir, &s.fault));
        assert_says(&s, "MANIFEST is corrupt");
        zn_datadir_close(&s.dir);
        assert_last_entry(3);
    }
    zero("MANIFEST", 40);
    assert_open_fails("alpha", ZMQNET_EPROTO, "MANIFEST is corrupt");
    OK(unlink(path_of("MANIFEST")));
    assert_open_fails("alpha", ZMQNET_EPROTO, "the file is missing");
}

CASE(one_copy_of_the_metadata_is_enough)
{
    write_and_close(1, 3);
    for (off_t copy = 0; copy < 2; copy++) {
        flip("METADATA", copy * ZN_METADATA_SLOT_BYTES + 40);
        OK(zn_datadir_open(&s.dir, directory, &s.fault));
        OK(zn_logdir_read(&s.log.files, &s.dir, "", &s.fault));
        assert_says(&s, "raft/METADATA is corrupt");
        zn_logdir_close(&s.log.files);
        zn_datadir_close(&s.dir);
        assert_last_entry(3);
    }
    cut("METADATA", ZN_METADATA_SLOT_BYTES + 2 * RECORD); /* behind the second copy */
    assert_last_entry(3);
    assert_int_equal(size_of("METADATA"), 2 * ZN_METADATA_SLOT_BYTES);
    zero("METADATA", 40);
    assert_open_fails("alpha", ZMQNET_EPROTO, "METADATA is corrupt");
}

/* Whether a startup would have to sync the metadata, and write it again. */
static bool is_metadata_unsure(void)
{
    OK(zn_datadir_open(&s.dir, directory, &s.fault));
    OK(zn_logdir_read(&s.log.files, &s.dir, "", &s.fault));
    bool is_unsure = s.log.files.mirror.is_unsure;
    zn_logdir_close(&s.log.files);
    zn_datadir_close(&s.dir);
    return is_unsure;
}

CASE(a_startup_relies_only_on_metadata_with_its_completion_mark)
{
    const size_t mark = 2 * ZN_METADATA_SLOT_BYTES - ZN_BLOCK_BYTES;
    write_and_crash(1, 3);
    assert_false(is_metadata_unsure());

    /* A process is killed during the last sync of an update, so the mark is the previous one. */
    struct zn_bytes before = get_file("METADATA");
    store_open(&s);
    OK(zn_logdir_update(&s.log.files, s.log.files.metadata, &s.fault));
    store_crash(&s);
    struct zn_bytes after = get_file("METADATA");
    memcpy(after.data + mark, before.data + mark, ZN_BLOCK_BYTES);
    put_file("METADATA", after.data, after.n);
    assert_true(is_metadata_unsure());
    assert_last_entry(3);
    assert_false(is_metadata_unsure());
    zn_bytes_free(&after);
    zn_bytes_free(&before);

    /* A process is killed while it replaces the snapshot that the metadata names. */
    store_open(&s);
    OK(zn_metadata_erase_mark(s.log.files.fd, &s.fault));
    store_crash(&s);
    assert_true(is_metadata_unsure());
    assert_last_entry(3);
    assert_false(is_metadata_unsure());
}

TEST(each_name_of_a_log_has_a_subdirectory_of_its_own)
{
    static const char *const logs[][2] = {{"", "raft"},
                                          {".", "raft-."},
                                          {"..", "raft-.."},
                                          {"-", "raft--"},
                                          {"new", "raft-new"},
                                          {"1", "raft-1"},
                                          {"MANIFEST", "raft-MANIFEST"}};
    struct zn_datafile file;
    for (size_t i = 0; i < sizeof logs / sizeof *logs; i++) {
        assert_string_equal(zn_datafile_subdirectory(logs[i][0]).name, logs[i][1]);
        assert_true(zn_datafile_parse(logs[i][1], ZN_IN_DATADIR, &file));
        assert_string_equal(zn_datafile_log(&file), logs[i][0]);
    }
    char longest[ZN_NAME_MAX + 1] = {0};
    memset(longest, 'x', ZN_NAME_MAX);
    file = zn_datafile_subdirectory(longest);
    assert_string_equal(zn_datafile_log(&file), longest);
    assert_false(zn_datafile_parse("raft-", ZN_IN_DATADIR, &file));
    assert_false(zn_datafile_parse("raft.new", ZN_IN_DATADIR, &file));
    assert_true(zn_datafile_parse(zn_datafile_deleted(longest).name, ZN_IN_DATADIR, &file));
    assert_string_equal(zn_datafile_log(&file), longest);
}

/* ---- the WAL ---- */

CASE(an_append_is_one_call)
{
    store_open(&s);
    OK(store_append(&s, 1, 0));
    int before = files_calls();
    OK(store_append(&s, 2, 0));
    assert_int_equal(files_calls() - before, 1);
    store_close(&s);
}

CASE(a_torn_end_is_left_out)
{
    write_and_crash(1, 3);
    for (off_t at = 3 * RECORD; at < 3 * RECORD + 100; at += 7) {
        flip("wal-1", at);
        assert_last_entry(2);
        flip("wal-1", at);
    }
    assert_last_entry(3);
    flip("wal-1", 3 * RECORD + 100); /* now it is known to have been whole */
    assert_heals("wal-1 is corrupt: no valid record at byte 12288", 2);
}

/* A write of the last process may still be on its way: the next one writes to another file. */
CASE(a_late_write_harms_nothing)
{
    write_and_crash(1, 3);
    flip("wal-1", 3 * RECORD);
    write_and_crash(3, 4);
    flip("wal-1", 3 * RECORD);
    assert_last_entry(4);
}

CASE(a_shortened_zeroed_or_missing_segment_is_noticed_after_a_crash)
{
    write_and_close(1, 3);
    write_and_crash(4, 5);
    cut("wal-2", 2 * RECORD - 1);
    assert_heals("wal-2 is corrupt: its size is 8191 bytes instead of 262144", 3);
    write_and_crash(4, 5);
    zero("wal-2", 0);
    assert_heals("wal-2 is corrupt", 3);
    write_and_crash(4, 5);
    OK(unlink(path_of("wal-2")));
    assert_heals("wal-2 is corrupt: the file is missing", 3);
    write_and_crash(4, 5);
    assert_last_entry(5);
    OK(unlink(path_of("wal-1")));
    assert_heals("wal-1 is corrupt: the file is missing", 0);
    write_and_crash(1, 2);
    cut("wal-1", 0);
    assert_heals("wal-1 is corrupt: it is truncated to 0 bytes", 0);
}

/* Each process has written a segment, with a single record. */
CASE(what_is_before_the_corruption_stays_and_the_rest_is_renamed)
{
    for (uint64_t i = 1; i <= 4; i++)
        write_and_crash(i, i);
    flip("wal-3", RECORD + 10);
    assert_heals("wal-3 is corrupt", 2);
    write_and_crash(3, 3);
    assert_last_entry(3);
    for (uint64_t i = 3; i <= 4; i++) {
        const struct zn_datafile file = zn_datafile_segment(i);
        assert_true(size_of(zn_datafile_quarantined(&file, s.dir.manifest.loss_epoch).name) > 0);
    }
}

CASE(the_batches_before_the_first_damage_of_a_segment_stay)
{
    write_and_close(1, 9);
    flip("wal-1", 8 * RECORD + 70);
    assert_heals("wal-1 is corrupt", 7);
    write_and_close(8, 8);
    flip("wal-1", 4 * RECORD + 70);
    flip("wal-1", 6 * RECORD + 70);
    assert_heals("wal-1 is corrupt", 3);
    write_and_crash(4, 7);
    cut("wal-2", 3 * RECORD + 10);
    assert_heals("wal-2 is corrupt", 5);
    flip("wal-2", 30); /* in the header */
    assert_heals("wal-2 is corrupt", 5);
    write_and_close(6, 6);
    assert_last_entry(6);
}

/* With a manifest that is older than the other files, as in a copy that was not atomic. A user
 * would have seen: the WAL grows up to that segment, and the next start rolls back to it. */
CASE(a_segment_behind_a_gap_never_rejoins_the_wal)
{
    write_and_close(1, 1);
    struct zn_bytes manifest = get_file("MANIFEST");
    write_and_close(2, 2);
    write_and_close(3, 3);
    struct zn_bytes stray = get_file("wal-3");
    put_file("MANIFEST", manifest.data, manifest.n);
    assert_last_entry(3);
    put_file("MANIFEST", manifest.data, manifest.n);
    OK(unlink(path_of("wal-2")));
    assert_heals("wal-2 is corrupt", 1);
    write_and_close(2, 9);
    assert_last_entry(9);
    put_file("wal-3", stray.data, stray.n);
    assert_heals("wal-3 is corrupt", 9);
    zn_bytes_free(&manifest);
    zn_bytes_free(&stray);
}

CASE(a_clean_stop_leaves_no_preallocated_segment)
{
    store_open(&s);
    OK(store_append(&s, 1, 200000));
    assert_true(size_of("wal-2") > 0);
    store_close(&s);
    assert_int_equal(size_of("wal-2"), -1); /* or its bad sector could prevent a start */
    assert_last_entry(1);
}

CASE(corruption_before_the_end_is_noticed_after_a_crash)
{
    for (off_t record = RECORD; record <= 2 * RECORD; record += RECORD) {
        for (off_t at = 0; at <= 100; at += 5) {
            write_and_crash(1, 3);
            flip("wal-1", record + at);
            assert_heals("wal-1 is corrupt", record == RECORD ? 0 : 1);
            OK(files_remove_directory(directory));
            OK(mkdir(directory, 0700));
        }
    }
}

/* 40 closed segments of 16 MiB, and the current one. In each, one log has 1024 entries. */
static struct zn_history long_history;
static bool is_other_running;

static struct zn_wal long_wal(uint64_t free_bytes)
{
    static struct zn_closed_segment segments[41];
    static struct zn_run runs[41];
    for (uint64_t i = 0; i <= 40; i++) {
        segments[i].segment = (struct zn_segment){1, i + 1, SEGMENT_BYTES, SEGMENT_BYTES};
        runs[i] = (struct zn_run){ZN_DATAFILE_SEGMENT, i + 1, 1024 * i + 1, 1024 * i + 1025,
                                  .bytes = SEGMENT_BYTES - RECORD};
    }
    is_other_running = true;
    long_history = (struct zn_history){runs, .n = 41};
    return (struct zn_wal){.closed = segments,
                           .closed_n = 40,
                           .current.segment = segments[40].segment,
                           .free_bytes = free_bytes};
}

/* For a snapshot of 100 MiB at this index. `other` may be NULL. */
static void compact_long_wal(struct zn_wal *wal, uint64_t index, const struct zn_history *other)
{
    zn_history_compact(&long_history, index, 100 << 20, 0);
    zn_wal_begin_tally(wal);
    zn_wal_tally_history(wal, &long_history, true);
    if (other)
        zn_wal_tally_history(wal, other, is_other_running);
    zn_wal_compact(wal, 100 << 20);
}

/* Otherwise a replica with much to apply would take one snapshot after the other. */
TEST(a_snapshot_saves_only_what_it_covers)
{
    struct zn_wal wal = long_wal(0);
    struct zn_wal_saving saving = zn_wal_saving(&wal, &long_history, 512, 2048 + 256);
    assert_int_equal(saving.bytes, (SEGMENT_BYTES - RECORD) / 4 * 7);
    assert_int_equal(saving.segments_n, 2);

    for (size_t i = 0; i < long_history.n; i++) /* it shares the WAL with three others */
        long_history.runs[i].bytes /= 4;
    saving = zn_wal_saving(&wal, &long_history, 0, 8 * 1024);
    assert_int_equal(saving.segments_n, 2);
}

TEST(a_long_wal_is_recycled_if_the_disk_has_room)
{
    struct zn_wal wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 40 * 1024, NULL);
    assert_int_equal(wal.recyclable_n, 34);
    wal = long_wal(300 << 20);
    compact_long_wal(&wal, 40 * 1024, NULL);
    assert_int_equal(wal.recyclable_n, 4);
}

TEST(a_disk_that_fills_up_gets_the_recyclable_segments_back)
{
    struct zn_wal wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 40 * 1024, NULL);
    assert_int_equal(zn_wal_count_surplus(&wal, 100 << 20), 0);
    wal.free_bytes = 300 << 20;
    assert_int_equal(zn_wal_count_surplus(&wal, 100 << 20), 30);
    compact_long_wal(&wal, 40 * 1024, NULL);
    assert_int_equal(zn_wal_count_surplus(&wal, 100 << 20), 0);
}

TEST(records_move_only_if_that_frees_much_more_than_it_writes)
{
    struct zn_run run = {ZN_DATAFILE_SEGMENT, 1, 1, 2, .bytes = 200};
    const struct zn_history idle = {&run, .n = 1};
    for (uint64_t index = 0; index <= 40 * 1024; index += 1024) {
        struct zn_wal wal = long_wal(index % 2048 == 0 ? 1000 << 20 : 1 << 20);
        compact_long_wal(&wal, index, NULL);
        assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 0); /* a log that is alone */
    }

    struct zn_wal wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 9 * 1024, &idle); /* three segments wait for it */
    assert_true(wal.covered_n == 0 && zn_wal_plan_move(&wal, wal.free_bytes / 2) == 0);
    wal.free_bytes = 50 << 20;
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 4);
    wal.free_bytes = 100; /* not even for its record */
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 0);
    wal.free_bytes = 1000 << 20;
    compact_long_wal(&wal, 11 * 1024, &idle);
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 6);
}

/* Another log has filled the first ten segments, and the next five are of no use to anybody. */
TEST(many_records_move_if_their_log_does_not_run_or_the_disk_is_short)
{
    struct zn_run runs[10];
    for (uint64_t i = 0; i < 10; i++)
        runs[i] =
            (struct zn_run){ZN_DATAFILE_SEGMENT, i + 1, 2, 3, .bytes = SEGMENT_BYTES - RECORD};
    const struct zn_history dense = {runs, .n = 10};
    struct zn_wal wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 21 * 1024, &dense);
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 0);
    wal.free_bytes = 100 << 20; /* less than they take */
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 16);
    wal.free_bytes = 1000 << 20;
    is_other_running = false;
    compact_long_wal(&wal, 21 * 1024, &dense);
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 16);
}

TEST(a_shared_wal_leaves_room_for_moves)
{
    const struct zn_history idle = {0};
    for (int is_shared = 0; is_shared < 2; is_shared++) {
        struct zn_preallocation plan;
        struct zn_wal wal = long_wal(SEGMENT_BYTES);
        wal.closed_max = 41;
        wal.current.fd = STDIN_FILENO; /* any: it is not used */
        wal.next.fd = -1;
        compact_long_wal(&wal, 21 * 1024, is_shared ? &idle : NULL);
        assert_int_equal(wal.recyclable_n == 0, is_shared);
        assert_true(zn_wal_plan_segment(&wal, 100, &plan));
        assert_int_equal(plan.reserve_bytes, is_shared ? 2 * SEGMENT_BYTES : 0);
    }
}

TEST(a_full_wal_frees_all_that_it_can)
{
    struct zn_run run = {ZN_DATAFILE_SEGMENT, 1, 1, 2, .bytes = 200};
    const struct zn_history idle = {&run, .n = 1};
    struct zn_wal wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 9 * 1024, &idle);
    assert_int_equal(zn_wal_plan_move(&wal, wal.free_bytes / 2), 0);
    assert_int_equal(zn_wal_plan_move(&wal, 0), 4);

    wal = long_wal(1000 << 20);
    compact_long_wal(&wal, 40 * 1024, NULL);
    wal.is_full = true;
    assert_int_equal(zn_wal_count_surplus(&wal, 100 << 20), wal.recyclable_n);
    assert_int_equal(zn_wal_plan_move(&wal, 0), 0); /* a log that is alone */
}

TEST(the_wal_stops_at_its_limit_while_compaction_can_free_a_segment)
{
    struct zn_preallocation plan;
    struct zn_wal wal = long_wal(1000 << 20);
    wal.closed_max = 41;
    wal.current.fd = STDIN_FILENO; /* any: it is not used */
    wal.next.fd = -1;
    wal.used_bytes_max = 42ull * SEGMENT_BYTES;
    assert_true(zn_wal_plan_segment(&wal, 100, &plan) && !plan.exceeds_limit);
    wal.used_bytes_max--;
    assert_true(zn_wal_plan_segment(&wal, 100, &plan) && plan.exceeds_limit);
    wal.closed_n = 0;
    wal.used_bytes_max = 1;
    assert_true(zn_wal_plan_segment(&wal, 100, &plan) && !plan.exceeds_limit);
}

TEST(a_shared_wal_takes_its_reserve_if_nothing_is_left_to_move)
{
    struct zn_preallocation plan;
    struct zn_wal wal = long_wal(SEGMENT_BYTES);
    wal.closed_n = 0;
    wal.closed_max = 41;
    wal.logs_n = 2;
    wal.current.fd = STDIN_FILENO; /* any: it is not used */
    wal.next.fd = -1;
    assert_true(zn_wal_plan_segment(&wal, 2 * SEGMENT_BYTES, &plan));
    assert_int_equal(plan.reserve_bytes, 0);
}

TEST(batches_are_shorter_on_a_small_disk)
{
    assert_int_equal(zn_wal_batch_bytes_max(&(struct zn_wal){.free_bytes = 1000 << 20}), 4 << 20);
    assert_int_equal(zn_wal_batch_bytes_max(&(struct zn_wal){.free_bytes = 16 << 20}), 512 << 10);
}

/* A long log goes on in other segments, and writes old ones again. */
CASE(segments_are_recycled)
{
    const struct zn_segment *current = &s.wal.current.segment;
    uint64_t n = 0;
    store_open(&s);
    for (uint64_t number = 1; number <= 16; number++) {
        while (current->number < number || current->bytes + (2u << 20) < current->capacity)
            OK(store_append(&s, ++n, 1000000));
        take_snapshot(n);
        OK(store_compact(&s, n));
    }
    assert_true(size_of("wal-1") < 0 && size_of("wal-2") < 0);
    struct zn_bytes next = get_file("wal-17");
    assert_int_equal(zn_le64_get(next.data + RECORD), s.wal.id); /* a stale batch */
    zn_bytes_free(&next);
    OK(store_append(&s, n + 1, 0));
    store_crash(&s);
    assert_last_entry(n + 1);
}

/* Up to `last`. */
static int read_entries(const struct log *log, struct zn_wal_entries *read, uint64_t last)
{
    size_t position;
    uint64_t end;
    assert_true(zn_history_find(&log->history, read->first, last, &position, &end));
    return zn_run_read_entries(&log->files, &log->history.runs[position], end, read, &s.fault);
}

/* A lagging follower would have applied entries that a later leader has replaced. */
CASE(entries_for_a_follower_are_committed_and_verified)
{
    struct zn_wal_entries read = {.first = 2};
    write_and_close(1, 5);
    store_open(&s);
    OK(read_entries(&s.log, &read, 3));
    assert_int_equal(read.entries.n, 2);
    zn_entries_free(&read.entries);
    flip("wal-1", 3 * RECORD + 160);
    assert_int_equal(read_entries(&s.log, &read, 3), ZMQNET_EPROTO);
    assert_int_equal(read.entries.n, 0);
    zn_entries_free(&read.entries);
    store_close(&s);
}

/* Entries without a command, which take one byte each. */
static void write_no_ops(uint64_t first, uint32_t n, uint64_t term, uint64_t commit_index)
{
    static struct zn_raft_entry entries[ZN_WAL_READ_ENTRIES_MAX + 10];
    for (uint32_t i = 0; i < n; i++)
        entries[i].term = term;
    const struct zn_raft_record contents = {.state = {.term = term, .member_id = 1},
                                            .first_index = first,
                                            .prev_term = 1,
                                            .entries = entries,
                                            .entries_n = n,
                                            .commit_index = commit_index};
    struct zn_batch batch = {0};
    OK(zn_batch_add(&batch, s.log.files.metadata.storage_id, &contents));
    OK(store_write(&s, &batch));
    zn_bytes_free(&batch.bytes);
}

CASE(a_segment_with_many_entries_is_read_in_parts)
{
    enum { N = ZN_WAL_READ_ENTRIES_MAX };
    struct zn_wal_entries read = {.first = 1};
    store_open(&s);
    OK(store_append(&s, 1, 0));
    write_no_ops(2, N + 10, 1, 1);
    write_no_ops(N, 100, 2, N + 50); /* replaces the end of the first part */
    OK(read_entries(&s.log, &read, N + 50));
    assert_int_equal(read.entries.n, N);
    assert_int_equal(read.entries.at[N - 1].term, 2);
    zn_entries_free(&read.entries);

    flip("wal-1", RECORD + 100); /* the next part does not begin there again */
    read.first = N + 1;
    OK(read_entries(&s.log, &read, N + 50));
    assert_int_equal(read.entries.n, 50);
    assert_int_equal(read.before_term, 2);
    zn_entries_free(&read.entries);
    store_close(&s);
}

/* They fill a segment at once or in part, in several processes. */
CASE(records_have_any_length)
{
    uint64_t n = 0;
    for (unsigned starts = 0; starts < 4; starts++) {
        store_open(&s);
        assert_int_equal(s.log.last, n);
        for (unsigned i = 0; i < 12; i++)
            OK(store_append(&s, ++n, (i + starts) * 7 % 12 * 40000));
        store_crash(&s);
    }
    assert_last_entry(n);
}

/* A worker is making a longer file of the same name. */
CASE(a_segment_that_is_replaced_takes_no_record)
{
    struct zn_preallocation plan;
    struct zn_wal_write write;
    struct zn_batch batch = {0};
    store_open(&s);
    preallocate();
    assert_true(zn_wal_plan_segment(&s.wal, 1u << 20, &plan));
    assert_int_equal(plan.made.segment.number, s.wal.next.segment.number);
    add_record(&batch, &s.log, 1, 0);
    assert_false(zn_wal_place(&s.wal, &batch, &write));
    zn_bytes_free(&batch.bytes);
    store_close(&s);
}

CASE(a_write_that_failed_is_repeated)
{
    uint64_t index = 0;
    for (bool failed = true; failed;) {
        store_open(&s);
        assert_int_equal(s.log.last, index);
        files_fail((int)index++, 1, ENOSPC);
        int rc = store_append(&s, index, 0);
        failed = files_end();
        if (rc != 0) {
            assert_says(&s, "No space left on device. Free some disk space");
            OK(store_append(&s, index, 0));
        }
        store_crash(&s);
    }
    assert_true(index > 10);
    assert_last_entry(index);
}

/* ---- snapshots ---- */

CASE(a_state_has_any_length_and_can_be_sought)
{
    const size_t fills_a_block =
        ZN_SNAPSHOT_BLOCK_BYTES - ZN_SNAPSHOT_HEADER_BYTES - 8 - 8 - 55 - NO_SESSIONS_BYTES;
    const size_t lengths[] = {0, fills_a_block - 1, fills_a_block, fills_a_block + 1, 2200000};
    struct zn_snapshot_reader reader;
    store_open(&s);
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        state_bytes = lengths[i];
        take_snapshot(9);
        OK(store_recover(&s));
        assert_int_equal(s.log.snapshot.bytes == ZN_SNAPSHOT_BLOCK_BYTES,
                         state_bytes == fills_a_block);
    }
    OK(zn_snapshot_recover(&reader, s.log.files.fd, &s.log.files.metadata, &s.fault));
    long begin = ftell(reader.stream) + NO_SESSIONS_BYTES;
    OK(fseek(reader.stream, 0, SEEK_END));
    assert_int_equal(ftell(reader.stream) - begin, state_bytes);
    OK(fseek(reader.stream, begin + 200000, SEEK_SET));
    assert_int_equal(fgetc(reader.stream), state_byte(9, 200000));

    flip("snapshot-9", 1000000); /* after it was verified */
    while (fgetc(reader.stream) != EOF) {
    }
    assert_true(ferror(reader.stream) && reader.position < 1000000);
    assert_int_equal(reader.failed.code, ZMQNET_EPROTO);
    zn_snapshot_close(&reader);
    store_close(&s);
}

CASE(a_snapshot_travels_in_chunks)
{
    struct zn_raft_snapshot snapshot = {.index = 9, .term = 4};
    struct zn_snapshot_reader reader;
    state_bytes = 200000;
    store_open(&s);
    OK(store_set_origin(&s, &s.log, &(struct zn_log_origin){.group_id = LOG_ID}));
    OK(store_snapshot(&s, &snapshot));
    OK(zn_snapshot_open(&reader, s.log.files.fd, zn_datafile_snapshot(9), ZN_IO_CACHED, &s.fault));
    for (int is_corrupt = 1; is_corrupt >= 0; is_corrupt--) {
        size_t bytes = 30001;
        for (uint64_t at = 0; at < snapshot.bytes; at += bytes) {
            const uint8_t *chunk;
            OK(zn_snapshot_read_chunk(&reader, at, &bytes, &chunk, &s.fault));
            zn_snapshot_receive(&s.log.files, at, chunk, bytes);
        }
        if (is_corrupt)
            flip(ZN_INCOMING_NAME, 150000);
        assert_int_equal(zn_snapshot_install(&s.log.files, &snapshot, NULL, &s.fault),
                         is_corrupt ? ZMQNET_EPROTO : 0);
    }
    zn_snapshot_close(&reader);
    OK(store_recover(&s));
    assert_memory_equal(&s.log.snapshot, &snapshot, sizeof snapshot);
    store_close(&s);
    flip("snapshot-9", 35);
    assert_heals("snapshot-9 is corrupt", 0);
}

/* A user would have seen: the snapshot is reported missing, is put back, and is deleted. */
CASE(only_a_newer_snapshot_deletes_one)
{
    store_open(&s);
    take_snapshot(6);
    store_close(&s);
    struct zn_bytes file = get_file("snapshot-6");
    OK(unlink(path_of("snapshot-6")));
    assert_heals("snapshot-6 is corrupt: the file is missing", 0);
    put_file("snapshot-6", file.data, file.n);
    store_open(&s);
    assert_int_equal(size_of("snapshot-6"), file.n);
    take_snapshot(7);
    OK(store_compact(&s, 7));
    assert_int_equal(size_of("snapshot-6"), -1);
    store_close(&s);
    zn_bytes_free(&file);
}

/* A user would have seen: after a crash, the next snapshot does not fit on a small disk. */
CASE(a_snapshot_that_never_entered_the_metadata_is_deleted)
{
    store_open(&s);
    take_snapshot(6);
    struct zn_bytes metadata = get_file(ZN_METADATA_NAME);
    take_snapshot(7);
    store_close(&s);
    put_file(ZN_METADATA_NAME, metadata.data, metadata.n);
    store_open(&s);
    assert_int_equal(s.log.snapshot.index, 6);
    assert_int_equal(size_of("snapshot-7"), -1);
    store_close(&s);
    zn_bytes_free(&metadata);
}

CASE(a_snapshot_that_failed_is_deleted)
{
    store_open(&s);
    bool failed = true;
    for (uint64_t n = 0; failed; n++) {
        char name[32];
        snprintf(name, sizeof name, "snapshot-%u", (unsigned)n + 1);
        files_fail((int)n, 1, EIO);
        int rc = store_snapshot(&s, &(struct zn_raft_snapshot){.index = n + 1, .term = 1});
        failed = files_end();
        assert_int_equal(size_of(name) > 0, rc == 0);
    }
    store_close(&s);
}

/* The disk would take 100 ms and more for all of it, and the log would have to wait. */
CASE(a_large_snapshot_goes_in_steps)
{
    store_open(&s);
    take_snapshot(1);
    take_snapshot(2);
    cut("snapshot-1", 20 << 20); /* makes it longer */
    struct zn_compaction compaction = {.snapshot_index = 2, .in_use = {1}, .in_use_n = 1};
    OK(zn_compact(&s.log.files, &compaction, &s.fault));
    assert_int_equal(size_of("snapshot-1"), 20 << 20);
    compaction.in_use_n = 0;
    for (int step = 1; step <= 3; step++) {
        OK(zn_compact(&s.log.files, &compaction, &s.fault));
        assert_int_equal(compaction.has_more, step < 3);
    }
    assert_int_equal(size_of("snapshot-1"), -1);
    OK(store_recover(&s));
    assert_int_equal(s.log.snapshot.index, 2);
    store_close(&s);
}

/* ---- scrubbing ---- */

static int scrub_log(struct log *log)
{
    struct zn_scrub scrub = ZN_SCRUB_OF_LOG;
    int rc = 0;
    while (rc == 0 && scrub.kind != ZN_DATAFILE_SUBDIRECTORY)
        rc = zn_scrub_log_step(&scrub, &log->files, &s.fault);
    return rc;
}

static int scrub_pass(void)
{
    struct zn_scrub scrub = {0};
    int rc = 0;
    while (rc == 0 && zn_scrub_plan_wal(&scrub, &s.wal))
        rc = zn_scrub_wal_step(&scrub, &s.dir, &s.fault);
    if (rc == 0)
        rc = scrub_log(&s.log);
    return rc == 0 && has_other_log ? scrub_log(&s.other) : rc;
}

CASE(a_pass_reads_all_that_is_durable_and_no_more)
{
    static const struct {
        const char *name;
        off_t offset;
    } places[] = {{"MANIFEST", 50},       {"MANIFEST", ZN_MANIFEST_SLOT_BYTES + 50},
                  {"METADATA", 50},       {"snapshot-1", 30},
                  {"snapshot-1", 599000}, {"wal-1", 100},
                  {"wal-1", 150000},      {"wal-2", 400000},
                  {"wal-3", 30}};
    state_bytes = 600000;
    store_open(&s);
    for (uint64_t i = 1; i <= 6; i++)
        OK(store_append(&s, i, 100000));
    take_snapshot(1);
    flip("wal-2", (off_t)s.wal.current.segment.bytes); /* a write on its way */
    OK(scrub_pass());
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        flip(places[i].name, places[i].offset);
        assert_int_equal(scrub_pass(), ZMQNET_EPROTO);
        assert_string_equal(s.fault.file, places[i].name);
        flip(places[i].name, places[i].offset);
    }
    store_close(&s);
}

/* Runs the scrubber as a replica does, from one second to another. Returns the passes that end. */
static int passes_between(struct zn_scrub_schedule *schedule, struct zn_scrub *scrub,
                          uint64_t from_s, uint64_t to_s)
{
    int passes_n = 0;
    for (uint64_t now_s = from_s; now_s < to_s; now_s++) {
        if (!zn_scrub_take_turn(schedule, scrub, now_s * ZN_SECOND))
            continue;
        if (zn_scrub_plan_wal(scrub, &s.wal)) {
            OK(zn_scrub_wal_step(scrub, &s.dir, &s.fault));
        } else {
            *scrub = (struct zn_scrub){0};
            passes_n++;
        }
    }
    return passes_n;
}

CASE(there_is_a_pass_a_day_and_one_on_request)
{
    const uint64_t day_s = 24 * 3600;
    struct zn_scrub_schedule schedule = {0};
    struct zn_scrub scrub = {0};
    write_and_close(1, 2);
    store_open(&s);
    assert_int_equal(passes_between(&schedule, &scrub, 0, 60), 1);
    assert_int_equal(passes_between(&schedule, &scrub, 60, day_s), 0);
    assert_int_equal(passes_between(&schedule, &scrub, day_s, 3 * day_s + 1), 2);
    zn_scrub_request(&schedule); /* the pass that has just begun may be past the fault */
    assert_int_equal(passes_between(&schedule, &scrub, 3 * day_s + 1, 4 * day_s), 2);
    store_close(&s);
}

static int scrub_lightly(struct zn_quick_check *light)
{
    zn_quick_check_plan(light, &s.wal);
    int rc = zn_quick_check_wal(light, &s.dir, &s.fault);
    return rc != 0 ? rc : zn_quick_check_log(&s.log.files, 0, &s.fault);
}

static void assert_light_scrub_finds(const char *name, const char *sentence)
{
    assert_int_equal(scrub_lightly(&(struct zn_quick_check){0}), ZMQNET_EPROTO);
    assert_string_equal(s.fault.file, name);
    assert_says(&s, sentence);
}

static void lose_and_put_back(const char *name, bool takes_records)
{
    struct zn_bytes contents = get_file(name);
    OK(renameat(AT_FDCWD, path_of(name), s.dir.fd, "aside"));
    assert_light_scrub_finds(name, "missing");
    put_file(name, contents.data, contents.n);
    if (takes_records)
        assert_light_scrub_finds(name, "another file");
    else
        OK(scrub_lightly(&(struct zn_quick_check){0}));
    OK(renameat(s.dir.fd, "aside", AT_FDCWD, path_of(name)));
    cut(name, 0);
    assert_light_scrub_finds(name, "truncated");
    put_file(name, contents.data, contents.n);
    zn_bytes_free(&contents);
}

CASE(a_light_scrub_finds_lost_files)
{
    write_and_close(1, 2);
    write_and_close(3, 4);
    store_open(&s);
    lose_and_put_back("wal-2", false);
    OK(store_append(&s, 5, 200000));
    take_snapshot(1);
    lose_and_put_back("MANIFEST", false);
    lose_and_put_back("METADATA", false);
    lose_and_put_back("wal-1", false);
    lose_and_put_back("wal-2", false);
    lose_and_put_back("wal-3", true);
    lose_and_put_back("wal-4", true);
    OK(store_move(&s, &s.log));
    lose_and_put_back("moved-1", false);
    OK(unlink(path_of("wal-1")));
    OK(unlink(path_of("wal-3")));
    assert_light_scrub_finds("wal-3", "missing");
    zn_wal_retire(&s.wal, 3); /* what is known hides nothing else */
    lose_and_put_back("snapshot-1", false);
    store_close(&s);
}

CASE(a_light_scrub_reads_nothing_and_sees_each_request_once)
{
    struct zn_quick_check light = {0};
    store_open(&s);
    OK(store_append(&s, 1, 0));
    take_snapshot(1);
    files_make_unreadable(path_of("MANIFEST"));
    files_make_unreadable(path_of("snapshot-1"));
    files_make_unreadable(path_of("wal-1"));
    int reads_n = files_unreadable_reads();
    OK(scrub_lightly(&light));
    OK(utimensat(s.dir.fd, "lock", (struct timespec[2]){{.tv_sec = 1}, {.tv_sec = 1}}, 0));
    for (int i = 0; i < 2; i++) {
        OK(scrub_lightly(&light));
        assert_int_equal(light.is_lock_touched, i == 0);
    }
    assert_int_equal(files_unreadable_reads(), reads_n);
    files_end();
    store_close(&s);
}

static bool inspects_as_sound(void)
{
    struct zn_inspection inspection = {0};
    OK(zn_inspect(&inspection, directory, &s.fault));
    bool is_valid = inspection.is_valid;
    zn_inspection_free(&inspection);
    return is_valid;
}

CASE(inspect_needs_no_memory_for_entries_that_it_does_not_show)
{
    struct zn_raft_entry entries[100];
    struct zn_batch batch = {0};
    write_and_close(1, 1);
    store_open(&s);
    /* Entries 2..101 of term 1, and then 52..151 of term 2. */
    for (uint64_t term = 1; term <= 2; term++) {
        for (int i = 0; i < 100; i++)
            entries[i] = (struct zn_raft_entry){.term = term};
        const struct zn_raft_record contents = {.state = {.term = term, .member_id = 1},
                                                .first_index = term == 1 ? 2 : 52,
                                                .prev_term = 1,
                                                .entries = entries,
                                                .entries_n = 100};
        OK(zn_batch_add(&batch, s.log.files.metadata.storage_id, &contents));
        OK(store_write(&s, &batch));
    }
    zn_bytes_free(&batch.bytes);
    store_close(&s);

    const uint64_t runs[][2] = {{1, 1}, {2, 51}, {52, 69}, {70, 70}, {71, 71}, {72, 151}};
    struct zn_inspection inspection = {.wanted_first = 70, .wanted_last = 71};
    OK(zn_inspect(&inspection, directory, &s.fault));
    assert_int_equal(inspection.logs[0].entries_n, sizeof runs / sizeof *runs);
    for (size_t i = 0; i < inspection.logs[0].entries_n; i++) {
        assert_int_equal(inspection.logs[0].entries[i].index, runs[i][0]);
        assert_int_equal(inspection.logs[0].entries[i].last_index, runs[i][1]);
    }
    zn_inspection_free(&inspection);
}

/* Damages each file of a directory in several ways. Returns how many of the files matter. */
static int compare_in(int dir, enum zn_location location, const char *prefix)
{
    struct zn_listing listing;
    int needed_n = 0;
    OK(zn_listing_read(&listing, dir, location, &s.fault));
    for (size_t i = 0; i < listing.n; i++) {
        char name[200];
        snprintf(name, sizeof name, "%s/%s", prefix, listing.files[i].name);
        if (listing.files[i].kind == ZN_DATAFILE_SUBDIRECTORY)
            continue;
        struct zn_bytes before = get_file(name);
        off_t bytes = (off_t)before.n;
        bool is_needed = false;
        for (int damage = 0; damage < 7; damage++) {
            switch (damage) {
            case 0: flip(name, 30); break;
            case 1: flip(name, (RECORD + 60) % bytes); break;
            case 2: flip(name, bytes - 1); break;
            case 3: zero(name, 0); break;
            case 4: cut(name, bytes / 2); break;
            case 5: cut(name, bytes + 1); break;
            default: OK(unlink(path_of(name)));
            }
            bool is_noticed = scrub_pass() != 0;
            if (inspects_as_sound() == is_noticed)
                fail_msg("%s, damage %d: only %s notices it", name, damage,
                         is_noticed ? "the scrubber" : "inspect");
            is_needed |= is_noticed;
            put_file(name, before.data, before.n);
        }
        needed_n += is_needed;
        zn_bytes_free(&before);
    }
    zn_listing_free(&listing);
    return needed_n;
}

static int compare_inspect_with_scrubber(void)
{
    int needed_n = compare_in(s.dir.fd, ZN_IN_DATADIR, ".");
    needed_n += compare_in(s.log.files.fd, ZN_IN_SUBDIRECTORY, "raft");
    if (has_other_log)
        needed_n += compare_in(s.other.files.fd, ZN_IN_SUBDIRECTORY, "raft-" OTHER);
    return needed_n;
}

CASE(inspect_and_the_scrubber_agree_about_every_file)
{
    static const char *const unfinished[] = {
        ZN_NEW_MANIFEST_NAME, ZN_NEW_SEGMENT_NAME,  ZN_NEW_SNAPSHOT_NAME, ZN_INCOMING_NAME,
        "snapshot-0",         ZN_NEW_METADATA_NAME, ZN_NEW_MOVED_NAME};
    has_other_log = true;
    write_and_close(1, 2);
    write_and_close(3, 4);
    store_open(&s);
    OK(store_append(&s, 5, 100000));
    take_snapshot(2);
    OK(store_move(&s, &s.other));
    s.wal.free_bytes = 1 << 20; /* then short segments are recycled */
    OK(store_compact(&s, 2));
    take_snapshot(3);
    assert_true(s.wal.recyclable_n == 1 && s.wal.next.fd >= 0 && size_of("snapshot-2") > 0);
    for (size_t i = 0; i < sizeof unfinished / sizeof *unfinished; i++)
        put_file(unfinished[i], (char[100]){1}, 100);
    /* MANIFEST, wal-2 to wal-4; METADATA, snapshot-3; METADATA, moved-1 */
    assert_int_equal(compare_inspect_with_scrubber(), 8);
    store_close(&s);
}

CASE(what_a_crashed_process_has_preallocated_is_unused)
{
    store_open(&s);
    OK(store_append(&s, 1, 200000));
    assert_true(size_of("wal-2") > 0);
    store_crash(&s);
    store_open(&s);
    assert_int_equal(compare_inspect_with_scrubber(), 3); /* MANIFEST, wal-1, METADATA */
    store_crash(&s);
    flip("wal-2", 30);
    assert_last_entry(1);
}

CASE(the_scrubber_notices_the_snapshot_of_another_log)
{
    store_open(&s);
    take_snapshot(1);
    struct zn_metadata next = s.log.files.metadata;
    next.snapshot_group_id++;
    OK(zn_logdir_update(&s.log.files, next, &s.fault));
    assert_false(inspects_as_sound());
    assert_int_equal(scrub_pass(), ZMQNET_EPROTO);
    store_close(&s);
}

CASE(only_an_empty_directory_replaces_a_removed_one)
{
    store_open(&s);
    OK(files_remove_directory(directory));
    assert_int_equal(zn_datadir_update(&s.dir, s.dir.manifest, &s.fault), ZMQNET_ESYSTEM);
    assert_int_equal(s.fault.error, ENOENT);
    assert_int_equal(zn_logdir_update(&s.log.files, s.log.files.metadata, &s.fault),
                     ZMQNET_ESYSTEM);
    assert_true(s.dir.was_removed && s.log.files.was_removed);

    OK(mkdir(directory, 0700));
    put_file("wal-1", "stale", 5);
    uint64_t before = directory_hash();
    assert_int_equal(zn_datadir_update(&s.dir, s.dir.manifest, &s.fault), ZMQNET_ECONFIG);
    assert_int_equal(directory_hash(), before);

    OK(unlink(path_of("wal-1")));
    OK(zn_datadir_update(&s.dir, s.dir.manifest, &s.fault));
    OK(zn_logdir_sync(&s.log.files, &s.fault));
    assert_open_fails("alpha", ZMQNET_ECONFIG, "another process is using the directory");
    OK(store_append(&s, 1, 0));
    store_close(&s);
    assert_last_entry(1);
}

CASE(a_retired_segment_stays_until_others_have_its_contents)
{
    store_open(&s);
    OK(store_append(&s, 1, 0));
    OK(store_append(&s, 2, 0));
    flip("wal-1", RECORD);
    zn_wal_retire(&s.wal, 1);
    take_snapshot(2);
    OK(store_compact(&s, 2));
    assert_true(size_of("wal-1") > 0); /* it has the vote */
    assert_int_equal(zn_history_first_index(&s.log.history, 1), UINT64_MAX);
    OK(store_append(&s, 3, 0));
    assert_int_equal(zn_history_first_index(&s.log.history, 1), 3);
    OK(store_compact(&s, 2));
    assert_int_equal(size_of("wal-1"), -1);
    store_crash(&s);
    assert_last_entry(3);
}

/* ---- several logs ---- */

/* Both belong to a log, and have the entries 1 to 6, two in each segment. */
static void write_two_logs(void)
{
    has_other_log = true;
    store_open(&s);
    OK(store_set_origin(&s, &s.log, &(struct zn_log_origin){.group_id = LOG_ID}));
    OK(store_set_origin(&s, &s.other, &(struct zn_log_origin){.group_id = LOG_ID + 1}));
    store_close(&s);
    for (uint64_t i = 1; i <= 5; i += 2)
        write_and_close(i, i + 1);
}

static void assert_has(const struct log *log, uint64_t first, uint64_t last, bool has_loss)
{
    assert_int_equal(log->first, first);
    assert_int_equal(log->last, last);
    assert_int_equal(log->files.metadata.loss_epoch != 0, has_loss);
}

CASE(one_write_has_the_records_of_two_logs)
{
    write_two_logs();
    store_open(&s);
    OK(store_append(&s, 7, 0));
    int before = files_calls();
    OK(store_append(&s, 8, 0));
    assert_int_equal(files_calls() - before, 1);
    assert_int_equal(s.wal.current.segment.bytes, 3 * RECORD);
    store_crash(&s);

    flip("wal-4", 2 * RECORD + 300); /* in the second record, which tears the first one, too */
    store_open(&s);
    assert_has(&s.log, 1, 7, false);
    assert_has(&s.other, 1, 7, false);
    store_close(&s);
}

CASE(a_log_is_read_without_the_records_of_the_other)
{
    struct zn_wal_entries read = {.first = 1};
    struct zn_batch batch = {0};
    has_other_log = true;
    store_open(&s);
    for (uint64_t i = 1; i <= 4; i++) {
        add_record(&batch, &s.log, i, 0);
        add_record(&batch, &s.other, i, i == 1 ? 0 : 60000);
        OK(store_write(&s, &batch));
    }
    zn_bytes_free(&batch.bytes);
    flip("wal-1", 2 * RECORD + 300); /* in the same block */
    uint64_t before = files_read_bytes();
    OK(read_entries(&s.log, &read, 4));
    assert_int_equal(read.entries.n, 4);
    assert_in_range(files_read_bytes() - before, 1, 5 * RECORD);
    zn_entries_free(&read.entries);
    assert_int_equal(read_entries(&s.other, &read, 4), ZMQNET_EPROTO);
    zn_entries_free(&read.entries);
    store_close(&s);
}

CASE(moved_records_come_before_those_that_stay)
{
    struct zn_wal_entries read = {.first = 2};
    write_two_logs();
    store_open(&s);
    take_snapshot(6);
    OK(store_compact(&s, 6));
    assert_true(size_of("wal-1") > 0);
    OK(store_move(&s, &s.other));
    OK(store_compact(&s, 6));
    assert_true(size_of("wal-1") == -1 && size_of("wal-2") == -1);
    OK(read_entries(&s.other, &read, 6));
    assert_int_equal(read.entries.n, 3);
    zn_entries_free(&read.entries);

    OK(store_append(&s, 7, 0));
    struct zn_bytes first = get_file("raft-other/moved-1");
    OK(store_move(&s, &s.other));
    struct zn_bytes again = get_file("raft-other/moved-1");
    assert_true(again.n == first.n && memcmp(again.data, first.data, first.n) == 0); /* once */
    zn_bytes_free(&first);
    zn_bytes_free(&again);
    store_crash(&s); /* before wal-3 is deleted: the driver would notice a record twice */
    store_open(&s);
    assert_has(&s.other, 1, 7, false);
    assert_true(inspects_as_sound());
    store_close(&s);
}

CASE(a_move_leaves_out_what_the_snapshot_covers)
{
    write_two_logs();
    store_open(&s);
    take_snapshot(3);
    OK(store_move(&s, &s.log));
    assert_true(s.log.history.runs[0].first == 4 && s.log.history.runs[0].records_n == 1);
    OK(store_append(&s, 7, 0));
    take_snapshot(6);
    OK(store_move(&s, &s.log)); /* entry 7 has term and vote */
    assert_int_equal(size_of("moved-2"), -1);
    OK(store_compact(&s, 6));
    assert_int_equal(size_of("moved-1"), -1);
    store_crash(&s);
    assert_last_entry(7);
}

CASE(a_corrupt_segment_is_a_loss_for_each_log_when_it_is_next_opened)
{
    size_t released_n = 0;
    write_two_logs();
    flip("wal-2", RECORD + 100);
    has_other_log = false;
    assert_heals("wal-2 is corrupt", 2);
    write_and_close(3, 9);
    store_open(&s);
    assert_has(&s.log, 1, 9, true);
    uint64_t loss_epoch = s.log.files.metadata.loss_epoch;
    OK(zn_quarantine_release(&s.log.files, &released_n, &s.fault));
    assert_int_equal(released_n, 0);

    OK(zn_logdir_read(&s.other.files, &s.dir, OTHER, &s.fault));
    assert_int_equal(zn_logdir_admit(&s.other.files, s.wal.first_new, false, &s.fault),
                     ZMQNET_EPROTO);
    assert_says(&s, "raft-other: the WAL has lost records");
    store_close(&s);

    has_other_log = true;
    store_open(&s);
    assert_has(&s.other, 1, 2, true);
    assert_int_equal(s.log.files.metadata.loss_epoch, loss_epoch);
    assert_true(zn_quarantine_exists(&s.other.files) && !zn_quarantine_exists(&s.log.files));
    OK(zn_quarantine_release(&s.other.files, &released_n, &s.fault));
    assert_int_equal(released_n, 2);
    store_close(&s);
}

/* The numbers of the segments that it has moved out of are used again. */
CASE(records_count_again_after_a_quarantine_behind_a_move)
{
    write_two_logs();
    store_open(&s);
    OK(store_move(&s, &s.other));
    store_close(&s);
    flip("wal-1", RECORD + 100);
    assert_heals("wal-1 is corrupt", 0);
    store_open(&s);
    assert_has(&s.other, 1, 4, true);
    struct zn_batch batch = {0};
    add_record(&batch, &s.other, 5, 0);
    OK(store_write(&s, &batch));
    zn_bytes_free(&batch.bytes);
    store_crash(&s);
    store_open(&s);
    assert_has(&s.other, 1, 5, true);
    store_close(&s);
}

static int count_quarantined(void)
{
    struct zn_listing listing;
    int n = 0;
    OK(zn_listing_read(&listing, s.dir.fd, ZN_IN_DATADIR, &s.fault));
    for (size_t i = 0; i < listing.n; i++)
        n += listing.files[i].kind == ZN_DATAFILE_QUARANTINED;
    zn_listing_free(&listing);
    return n;
}

CASE(a_corrupt_snapshot_affects_one_log)
{
    write_two_logs();
    store_open(&s);
    take_snapshot(3);
    OK(store_move(&s, &s.other));
    OK(store_compact(&s, 3));
    store_close(&s);
    flip("snapshot-3", 100);
    assert_heals("snapshot-3 is corrupt", 0);
    store_open(&s);
    assert_has(&s.log, 0, 0, true);
    assert_has(&s.other, 1, 6, false);
    OK(store_compact(&s, 0));
    assert_int_equal(count_quarantined(), 1); /* wal-2, which the other no longer needs */
    store_close(&s);
}

CASE(corrupt_moved_records_affect_one_log)
{
    write_two_logs();
    store_open(&s);
    OK(store_move(&s, &s.log));
    OK(store_append(&s, 7, 0));
    OK(store_move(&s, &s.log));
    store_close(&s);
    flip("moved-2", RECORD + 100);
    assert_heals("moved-2 is corrupt", 4);
    store_open(&s);
    assert_has(&s.log, 1, 4, true);
    assert_has(&s.other, 1, 7, false);
    store_close(&s);
}

CASE(the_records_of_a_removed_log_never_come_back)
{
    char aside[100];
    snprintf(aside, sizeof aside, "%s/aside", directory);
    write_two_logs();
    OK(rename(path_of("raft"), aside));
    assert_false(inspects_as_sound());
    assert_open_fails("alpha", ZMQNET_EPROTO, "raft: it is missing");
    OK(mkdir(path_of("raft"), 0700));
    assert_false(inspects_as_sound());
    assert_open_fails("alpha", ZMQNET_EPROTO, "raft: it is missing or empty");
    OK(zn_remove_log(&(struct zn_log_removal){.path = directory, .log = ""}, &s.fault));
    assert_true(inspects_as_sound());
    store_open(&s);
    assert_has(&s.log, 0, 0, false);
    assert_false(s.log.files.metadata.bootstrap.log_exists);
    assert_has(&s.other, 1, 6, false);
    store_close(&s);

    /* Not even with its subdirectory. */
    OK(files_remove_directory(path_of("raft")));
    OK(rename(aside, path_of("raft")));
    for (int i = 0; i < 2; i++) {
        store_open(&s);
        assert_has(&s.log, 0, 0, true);
        store_close(&s);
    }
}

CASE(a_subdirectory_without_its_wal_is_a_loss)
{
    write_two_logs();
    store_open(&s);
    OK(store_move(&s, &s.other));
    store_close(&s);
    static const char *const names[] = {"MANIFEST", "wal-1", "wal-2", "wal-3"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        OK(unlink(path_of(names[i])));
    assert_false(inspects_as_sound());
    store_open(&s);
    assert_has(&s.log, 0, 0, true);
    assert_has(&s.other, 1, 4, true);
    store_close(&s);
}

CASE(two_logs_cannot_have_one_storage_id)
{
    write_two_logs();
    store_open(&s);
    s.other.files.metadata.storage_id = s.log.files.metadata.storage_id;
    OK(zn_logdir_update(&s.other.files, s.other.files.metadata, &s.fault));
    store_close(&s);
    assert_open_fails("alpha", ZMQNET_ECONFIG, "raft-other: it has the same storage id as");
    has_other_log = false;
    assert_last_entry(6);
}

CASE(a_stale_subdirectory_is_a_loss)
{
    write_two_logs();
    struct zn_bytes stale = get_file("METADATA");
    store_open(&s);
    OK(store_append(&s, 7, 0));
    OK(store_move(&s, &s.log));
    OK(store_move(&s, &s.other));
    OK(store_compact(&s, 0));
    store_close(&s);
    put_file("METADATA", stale.data, stale.n);
    zn_bytes_free(&stale);
    assert_false(inspects_as_sound());
    assert_int_equal(store_try_open(&s, "alpha"), ZMQNET_EPROTO);
    assert_says(&s, "no snapshot covers the entries before 7");
    assert_true(s.log.files.metadata.loss_epoch != 0);
    store_crash(&s);
}

/* ---- a crash, at any moment ---- */

struct shared { /* with the process that ends */
    uint64_t acknowledged, snapshot;
};

static void live(struct shared *shared, int calls)
{
    files_exit(calls);
    if (store_try_open(&s, "alpha") != 0)
        _exit(1);
    for (uint64_t i = 1; i <= 6; i++) {
        if (store_append(&s, i, 100000) != 0)
            _exit(1);
        shared->acknowledged = i;
        if (i % 3 == 0 && store_snapshot(&s, &(struct zn_raft_snapshot){i, i, 0}) == 0) {
            shared->snapshot = i;
            store_move(&s, &s.other);
            store_compact(&s, i);
        }
    }
    store_close(&s);
    _exit(2);
}

CASE(nothing_is_lost_when_the_process_ends)
{
    struct shared *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int status = 0, calls = 0;
    for (; !WIFEXITED(status) || WEXITSTATUS(status) != 2; calls++) {
        *shared = (struct shared){0};
        has_other_log = true;
        pid_t child = fork();
        if (child == 0)
            live(shared, calls);
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFEXITED(status) && WEXITSTATUS(status) != 1);
        store_open(&s);
        assert_true(s.log.last >= shared->acknowledged);
        assert_true(s.other.first <= 1 && s.other.last >= shared->acknowledged);
        assert_true(s.log.snapshot.index >= shared->snapshot);
        store_close(&s);
        directory_remove(state);
        directory_make(state);
    }
    assert_true(calls > 30);
    munmap(shared, sizeof *shared);
}

/* ---- what later versions have to understand ---- */

/* Long runs of zeros stand as their length. */
static void print_bytes(FILE *to, const char *name, const uint8_t *bytes, size_t n)
{
    fprintf(to, "%s ", name);
    for (size_t at = 0; at < n;) {
        size_t zeros = 0;
        while (at + zeros < n && bytes[at + zeros] == 0)
            zeros++;
        if (zeros > 64) {
            fprintf(to, "(%zu)", zeros);
            at += zeros;
        } else {
            fprintf(to, "%02x", bytes[at++]);
        }
    }
    fputc('\n', to);
}

static void print_file(FILE *to, const char *name)
{
    struct zn_bytes file = get_file(name);
    print_bytes(to, name, file.data, file.n);
    zn_bytes_free(&file);
}

/* A replica goes on with the files of an earlier version, or of a machine with the other byte
 * order, and talks to replicas of that version. Each number is another one. */
CASE(bytes_are_those_recorded)
{
    struct zn_raft_command *members = one_member();
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){1, 2}, 3, "body", 4);
    const struct zn_raft_entry entries[] = {{5, NULL, 0}, {6, c, 37}};
    const struct zn_raft_promise promise = {7, 8, 9, 10, 11};
    const struct zn_raft_record save = {{13, 14, 15, true, 16, 17, 18},
                                        &promise,
                                        1,
                                        19,
                                        20,
                                        entries,
                                        2,
                                        12,
                                        {10, 12, 3, 1, (const uint8_t *)"checksum"}};
    const struct zn_log_origin origin = {LOG_ID, 22, 23, members};
    const struct zn_raft_message m = {
        .type = ZN_RAFT_MSG_APPEND_ENTRIES,
        .from = 26,
        .to = 27,
        .term = 28,
        .leases = true,
        .unix_us = 34,
        .append_entries = {29, 30, entries, 2, 31, 32, 33},
    };
    uint8_t message[512];
    struct zn_batch batch = {0};
    store_open(&s);
    s.dir.manifest.wal_id = s.dir.wal_id = s.wal.id = 76;
    s.dir.entries.at[0].storage_id = s.log.files.metadata.storage_id = 77;
    s.log.files.metadata.loss_epoch = 78;
    s.log.files.metadata.wal_loss_epoch = s.dir.entries.at[0].loss_epoch =
        s.dir.manifest.loss_epoch = 79;
    OK(zn_batch_add(&batch, s.log.files.metadata.storage_id, &save));
    OK(store_write(&s, &batch));
    OK(store_set_origin(&s, &s.log, &origin));
    s.wal.current.segment.number++; /* as if it were closed */
    OK(store_move(&s, &s.log));
    s.wal.current.segment.number--;
    OK(store_snapshot(&s, &(struct zn_raft_snapshot){.index = 24, .term = 25}));
    zn_raft_message_encode(message, &m, NULL);
    store_close(&s);

    char *made, recorded[8192] = "";
    size_t made_n;
    FILE *file = open_memstream(&made, &made_n);
    print_file(file, "MANIFEST");
    print_file(file, "wal-1");
    print_file(file, "METADATA");
    print_file(file, "moved-1");
    print_file(file, "snapshot-24");
    print_bytes(file, "message", message, zn_raft_message_bytes(&m));
    fclose(file);
    bool records = getenv("ZN_RECORD") != NULL;
    file = fopen("tests/recorded/log.txt", records ? "w" : "r");
    assert_non_null(file);
    if (records)
        fputs(made, file);
    else if (fread(recorded, 1, sizeof recorded - 1, file) != made_n || strcmp(made, recorded) != 0)
        fail_msg("CONTRIBUTING.md, \"What a release promises\", says what to do; now it is\n%s",
                 made);
    fclose(file);
    free(made);
    zn_bytes_free(&batch.bytes);
    zn_raft_command_drop(&c);
    zn_raft_command_drop(&members);
}
