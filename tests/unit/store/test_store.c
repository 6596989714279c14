/* SPDX-License-Identifier: MIT */
/*
 * The store alone, with its real threads and a real directory. The test is the loop, and owns the
 * clock. It names every completion that it expects, in order, so any other one fails it.
 */
#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/store.h"
#include "store/wal_ring.h"
#include "unit/files.h"
#include "unit/storage/storage_driver.h"

#define FOREVER 1000000 /* calls that fail */
#define NONE (-1)       /* no completion */

struct replica {
    struct zn_store *store;
    char path[80];
    struct zn_recovered found;
    struct zn_fault fault; /* of the start */
    uint64_t replayed_n;   /* records, by the last recovery */
    uint64_t last_index;
};

static struct replica alpha, bravo;
static struct zn_wal_ring ring;
static sem_t woken;
static _Atomic uint64_t now_us;
static struct zn_store_completion last; /* that was taken */

uint64_t __wrap_zn_clock_us(void);
uint64_t __wrap_zn_clock_us(void) { return now_us; }

/* ---- the loop ---- */

static void wake(void *arg) { sem_post(arg); }

/* A loop with a thread of its own that cannot watch the ring writes with pwrite(), which
 * unit/files.h can make fail. */
static bool uses_ring;

static bool has_thread(void *arg)
{
    (void)arg;
    return !uses_ring;
}

static int cannot_watch(void *arg, int fd)
{
    (void)arg;
    (void)fd;
    return ZMQNET_ESYSTEM;
}

/* Without a new write. */
static int poll_once(struct replica *replica)
{
    zn_store_poll_ring(&ring);
    const struct zn_store_completion *completion = zn_store_next(replica->store, now_us);
    zn_store_assert_invariants(replica->store);
    if (!completion)
        return NONE;
    last = *completion;
    return (int)completion->type;
}

/* Turns until there is a completion, or nothing is left to do at this time. */
static int next(struct replica *replica)
{
    for (;;) {
        int type = poll_once(replica);
        if (type != NONE)
            return type;
        if (ring.writes_n == 0) {
            zn_store_start_write(replica->store, now_us);
            zn_wal_ring_end_batch(&ring);
        }
        if (zn_store_is_idle(replica->store))
            return NONE;
        sem_wait(&woken);
    }
}

#define EXPECT_AT(replica, type) assert_int_equal(next(replica), type)
#define EXPECT(type) EXPECT_AT(&alpha, type)

#define EXPECT_OK(type)                                                                            \
    do {                                                                                           \
        EXPECT(type);                                                                              \
        assert_int_equal(last.rc, 0);                                                              \
    } while (0)

#define EXPECT_FAILING(failing_work, errno_value)                                                  \
    do {                                                                                           \
        EXPECT(ZN_STORE_FAILING);                                                                  \
        assert_int_equal(last.work, failing_work);                                                 \
        assert_int_equal(last.fault.error, errno_value);                                           \
    } while (0)

#define EXPECT_WORKING(working_work)                                                               \
    do {                                                                                           \
        EXPECT(ZN_STORE_WORKING);                                                                  \
        assert_int_equal(last.work, working_work);                                                 \
    } while (0)

#define EXPECT_FILE(type, file_name)                                                               \
    do {                                                                                           \
        EXPECT(type);                                                                              \
        assert_string_equal(last.file.name, file_name);                                            \
    } while (0)

static void tick_after(uint64_t duration_us)
{
    now_us += duration_us;
    zn_store_tick(alpha.store, now_us);
}

/* Ticks as a replica does, until there is a completion. Returns NONE if there is none so long. */
static int tick_for(uint64_t duration_us)
{
    for (uint64_t end_us = now_us + duration_us; now_us < end_us;) {
        tick_after(ZN_RAFT_HEARTBEAT_US);
        int type = next(&alpha);
        if (type != NONE)
            return type;
    }
    return NONE;
}

#define PASS_US (3 * ZN_SCRUB_PAUSE_US) /* enough for the first pass of the scrubber */

/* ---- starting and stopping ---- */

static int begin_replay(const struct zn_manifest *manifest,
                        const struct zn_snapshot_reader *snapshot,
                        const struct zn_raft_partial_snapshot *incoming, void *arg)
{
    struct replica *replica = arg;
    (void)manifest;
    (void)incoming;
    replica->replayed_n = 0;
    replica->last_index = snapshot->header.of.index;
    return 0;
}

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    struct replica *replica = arg;
    replica->replayed_n++;
    replica->last_index = record->first_index + record->entries_n - 1;
    return 0;
}

static void lock(struct replica *replica)
{
    replica->store = zn_store_open(&(struct zn_store_options){replica->path, "", wake, &woken});
    assert_non_null(replica->store);
    assert_int_equal(zn_store_lock(replica->store, "alpha", &replica->fault), 0);
}

static int recover(struct replica *replica, bool has_other_members)
{
    const struct zn_recovery_reader reader = {begin_replay, {replay_record, replica}};
    int rc = zn_store_recover(replica->store, &reader, has_other_members, &replica->found,
                              &replica->fault);
    zn_store_attach(replica->store, &ring);
    return rc;
}

static int start(struct replica *replica, bool has_other_members)
{
    lock(replica);
    return recover(replica, has_other_members);
}

static void stop(struct replica *replica)
{
    zn_store_stop(replica->store);
    zn_store_drain(replica->store);
    while (zn_store_next(replica->store, now_us))
        continue;
    zn_store_finish(replica->store);
    zn_store_close(&replica->store);
    ring.stores_n--;
}

static void restart(void)
{
    stop(&alpha);
    assert_int_equal(start(&alpha, true), 0);
}

static void start_log(struct replica *replica)
{
    assert_int_equal(start(replica, true), 0);
    zn_store_begin_log(replica->store, &(struct zn_origin){.log_id = LOG_ID});
    EXPECT_AT(replica, ZN_STORE_LOG_BEGUN);
    assert_int_equal(last.rc, 0);
}

static int set_up(void **state)
{
    int rc = directory_make(state);
    alpha = bravo = (struct replica){0};
    snprintf(alpha.path, sizeof alpha.path, "%s", directory);
    snprintf(bravo.path, sizeof bravo.path, "%s-bravo", directory);
    ring = (struct zn_wal_ring){.loop = {has_thread, cannot_watch, wake, &woken}};
    uses_ring = false;
    now_us = 1000 * ZN_SECOND;
    return rc != 0 ? rc : sem_init(&woken, 0, 0);
}

static int tear_down(void **state)
{
    files_end();
    zn_wal_ring_drain(&ring);
    if (alpha.store)
        stop(&alpha);
    if (bravo.store)
        stop(&bravo);
    sem_destroy(&woken);
    files_remove_folder(bravo.path);
    return directory_remove(state);
}

#define STORE(name) TEST_WITH(name, set_up, tear_down)

/* ---- contents ---- */

/* Entry 1 has to be a configuration, so all are. */
static void begin_append(struct replica *replica)
{
    struct zn_raft_entry entry = {1, one_member(), 0};
    uint64_t index = ++replica->last_index;
    const struct zn_raft_record record = {
        .state = {.term = 1, .member_id = 7},
        .first_index = index,
        .prev_term = index > 1,
        .commit_index = index,
        .entries = &entry,
        .entries_n = 1,
    };
    assert_int_equal(zn_store_append(replica->store, &record), 0);
    zn_raft_command_drop(&entry.command);
}

static void append(int records_n)
{
    for (int i = 0; i < records_n; i++) {
        begin_append(&alpha);
        EXPECT(ZN_STORE_APPENDED);
    }
    EXPECT(NONE);
}

static int save(FILE *to, void *arg)
{
    static const uint8_t no_sessions[NO_SESSIONS_BYTES];
    (void)arg;
    return fwrite(no_sessions, sizeof no_sessions, 1, to) == 1 && fputs("state", to) >= 0 ? 0 : -1;
}

/* Up to the request to publish it. */
static void write_snapshot(bool is_backup)
{
    struct zn_snapshot_writer writer;
    zn_store_create_snapshot(alpha.store, &writer);
    EXPECT_OK(ZN_STORE_SNAPSHOT_CREATED);
    struct zn_raft_command *members = one_member();
    const struct zn_raft_snapshot snapshot = {.index = alpha.last_index, .term = 1};
    const struct zn_snapshot_contents contents = {
        .index = snapshot.index, .term = 1, .log_id = LOG_ID, .members = members, .save = save};
    int error = zn_snapshot_write(&writer, &contents);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    zn_store_publish_snapshot(alpha.store, &snapshot, is_backup, error);
}

static struct zn_raft_snapshot take_snapshot(enum zn_snapshot_purpose expected)
{
    write_snapshot(false);
    EXPECT_OK(ZN_STORE_SNAPSHOT_PUBLISHED);
    assert_int_equal(last.published.purpose, expected);
    const struct zn_raft_snapshot snapshot = last.published.snapshot;
    zn_store_adopt_snapshot(alpha.store, &snapshot);
    return snapshot;
}

static void compact(void) { assert_true(zn_store_compact(alpha.store, 0, NULL, 0)); }

static const struct zn_bad_files *bad_files(void) { return zn_store_bad_files(alpha.store); }

/* ---- appending ---- */

STORE(records_outlast_a_restart)
{
    start_log(&alpha);
    begin_append(&alpha);
    assert_true(zn_store_status(alpha.store).is_appending);
    now_us += 300;
    EXPECT(ZN_STORE_APPENDED);
    assert_int_equal(last.appended.took_us, 300);
    assert_in_range(last.appended.bytes, ZN_RECORD_HEADER_BYTES + 1, ZN_BLOCK_BYTES);
    assert_false(zn_store_status(alpha.store).is_appending);

    append(200); /* several segments */
    assert_true(size_of("log-3") > 0);
    assert_true(zn_store_status(alpha.store).used_bytes > 200 * RECORD);
    restart();
    assert_int_equal(alpha.replayed_n, 201);
    assert_int_equal(zn_store_manifest(alpha.store)->origin.log_id, LOG_ID);
    EXPECT(NONE);
}

STORE(a_log_that_has_failed_to_begin_can_begin_again)
{
    assert_int_equal(start(&alpha, true), 0);
    struct zn_origin origin = {.log_id = LOG_ID, .members = one_member()};
    files_fail(0, FOREVER, ENOSPC);
    zn_store_begin_log(alpha.store, &origin);
    EXPECT(ZN_STORE_LOG_BEGUN);
    assert_int_equal(last.fault.error, ENOSPC);
    files_end();
    assert_int_equal(zn_store_manifest(alpha.store)->origin.log_id, 0);

    zn_store_begin_log(alpha.store, &origin);
    zn_raft_command_drop(&origin.members); /* the job has a reference of its own */
    EXPECT_OK(ZN_STORE_LOG_BEGUN);
    append(1);
    restart();
    assert_true(zn_raft_configuration_has(zn_store_manifest(alpha.store)->origin.members, 7));
}

STORE(a_failed_write_backs_off_and_is_reported_once_for_each_errno)
{
    start_log(&alpha);
    append(1);
    files_fail(0, FOREVER, EIO);
    begin_append(&alpha);
    EXPECT_FAILING(ZN_WORK_APPEND, EIO);
    assert_string_equal(last.fault.file, "log-1");

    int calls_n = files_calls();
    now_us += ZN_RAFT_RETRY_US - 1;
    EXPECT(NONE);
    assert_int_equal(files_calls(), calls_n);
    now_us += 1;
    EXPECT(NONE);
    assert_int_equal(files_calls(), calls_n + 1);
    assert_int_equal(zn_store_error(alpha.store, now_us), EIO);

    files_fail(0, FOREVER, ENOSPC);
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_FAILING(ZN_WORK_APPEND, ENOSPC);

    files_end();
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_STORE_APPENDED);
    assert_int_equal(zn_store_error(alpha.store, now_us), 0);
    append(1);
    restart();
    assert_int_equal(alpha.replayed_n, 3);
}

STORE(a_record_waits_for_a_segment_on_a_full_disk)
{
    start_log(&alpha);
    files_fail(0, FOREVER, ENOSPC);
    begin_append(&alpha);
    EXPECT_FAILING(ZN_WORK_PREALLOCATION, ENOSPC);
    files_end();
    EXPECT(NONE);
    assert_int_equal(size_of("log-1"), -1);
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_STORE_APPENDED);
}

/* Where io_uring is refused, only the first batch goes through the ring's thread. */
STORE(a_hanging_write_is_reported_and_holds_up_the_other_stores_of_its_ring)
{
    start_log(&alpha);
    start_log(&bravo);
    append(1);
    zn_wal_ring_drain(&ring);
    ring.is_refused = false;
    uses_ring = true;

    begin_append(&alpha);
    zn_store_start_write(alpha.store, now_us); /* and the batch does not end */
    if (ring.writes_n == 0) {
        print_message("the file system has no direct I/O\n");
        skip();
    }
    assert_false(zn_store_is_idle(alpha.store));
    assert_int_equal(zn_store_error(bravo.store, now_us), 0);
    now_us += ZN_SLOW_WRITE_US;
    assert_int_equal(zn_store_next(alpha.store, now_us)->type, ZN_STORE_SLOW);
    assert_null(zn_store_next(alpha.store, now_us));
    assert_int_equal(zn_store_error(alpha.store, now_us), ETIMEDOUT);
    assert_int_equal(zn_store_error(bravo.store, now_us), ETIMEDOUT);

    zn_wal_ring_end_batch(&ring);
    for (zn_store_poll_ring(&ring); !zn_store_is_due(alpha.store); zn_store_poll_ring(&ring))
        sem_wait(&woken);
    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_STORE_APPENDED);
    assert_int_equal(zn_store_error(bravo.store, now_us), 0);
}

STORE(only_an_empty_buffer_shrinks)
{
    start_log(&alpha);
    begin_append(&alpha);
    assert_int_equal(zn_store_shrink(alpha.store, 0), 0);
    EXPECT(ZN_STORE_APPENDED);
    assert_int_equal(zn_store_shrink(alpha.store, 1 << 20), 0);
    assert_true(zn_store_shrink(alpha.store, 0) >= ZN_BLOCK_BYTES);
    append(1);
}

/* ---- the manifest ---- */

static const struct zn_pledge pledge = {11, 12};
static const struct zn_alarm alarm_at_5 = {.index = 5, .is_diverged = true};

static void assert_both_saved(void)
{
    const struct zn_manifest *manifest = zn_store_manifest(alpha.store);
    assert_true(manifest->knows_of_log);
    assert_int_equal(manifest->pledge.attempt, pledge.attempt);
    assert_int_equal(manifest->alarm.index, 5);
}

STORE(what_is_wanted_behind_a_job_shares_the_next_update)
{
    start_log(&alpha);
    tick_after(0);
    uint64_t sequence = zn_store_manifest(alpha.store)->sequence;
    tick_after(ZN_CHECKPOINT_US); /* which has not moved, and so writes nothing */
    assert_false(zn_store_is_idle(alpha.store));
    zn_store_save_bootstrap(alpha.store, true, pledge);
    zn_store_save_alarm(alpha.store, &alarm_at_5);
    EXPECT_OK(ZN_STORE_BOOTSTRAP_SAVED);
    EXPECT_OK(ZN_STORE_ALARM_SAVED);
    assert_int_equal(zn_store_manifest(alpha.store)->sequence, sequence + 1);
    restart();
    assert_both_saved();
}

/* Or a checkpoint could fail for an alarm that is durable. */
STORE(a_checkpoint_shares_the_write_of_an_alarm)
{
    start_log(&alpha);
    tick_after(0);
    append(1);
    uint64_t sequence = zn_store_manifest(alpha.store)->sequence;
    zn_store_save_bootstrap(alpha.store, true, pledge);
    zn_store_save_alarm(alpha.store, &alarm_at_5);
    tick_after(ZN_CHECKPOINT_US);
    EXPECT_OK(ZN_STORE_BOOTSTRAP_SAVED);
    EXPECT_OK(ZN_STORE_ALARM_SAVED);
    assert_both_saved();
    assert_int_equal(zn_store_manifest(alpha.store)->checkpoint.bytes, 2 * RECORD);
    assert_int_equal(zn_store_manifest(alpha.store)->sequence, sequence + 2);
}

STORE(what_is_wanted_at_a_stop_is_still_written)
{
    start_log(&alpha);
    zn_store_save_bootstrap(alpha.store, true, pledge);
    zn_store_save_alarm(alpha.store, &alarm_at_5);
    restart();
    assert_both_saved();
}

STORE(a_failed_update_is_the_callers_to_repeat)
{
    start_log(&alpha);
    files_fail(0, FOREVER, EIO);
    zn_store_save_alarm(alpha.store, &alarm_at_5);
    EXPECT_FAILING(ZN_WORK_MANIFEST, EIO);
    EXPECT(ZN_STORE_ALARM_SAVED);
    assert_int_equal(last.rc, ZMQNET_ESYSTEM);
    assert_true(zn_store_backs_off(alpha.store, ZN_WORK_MANIFEST, now_us + ZN_RAFT_RETRY_US - 1));
    assert_false(zn_store_backs_off(alpha.store, ZN_WORK_MANIFEST, now_us + ZN_RAFT_RETRY_US));
    assert_false(zn_store_backs_off(alpha.store, ZN_WORK_APPEND, now_us));

    files_end();
    zn_store_save_bootstrap(alpha.store, true, pledge);
    EXPECT_WORKING(ZN_WORK_MANIFEST);
    EXPECT_OK(ZN_STORE_BOOTSTRAP_SAVED);
    assert_int_equal(zn_store_manifest(alpha.store)->alarm.index, 0);
}

STORE(a_checkpoint_follows_the_wal)
{
    start_log(&alpha);
    tick_after(0);
    append(3);
    assert_int_equal(tick_for(ZN_CHECKPOINT_US - ZN_RAFT_HEARTBEAT_US), NONE);
    assert_int_equal(zn_store_manifest(alpha.store)->checkpoint.segment, 0);
    assert_int_equal(tick_for(ZN_RAFT_HEARTBEAT_US), NONE);
    assert_int_equal(zn_store_manifest(alpha.store)->checkpoint.bytes, 4 * RECORD);
}

STORE(a_checkpoint_that_has_waited_does_not_undo_a_compaction)
{
    start_log(&alpha);
    tick_after(0);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    zn_store_save_alarm(alpha.store, &alarm_at_5);
    tick_after(ZN_CHECKPOINT_US);
    compact();
    EXPECT_OK(ZN_STORE_ALARM_SAVED);
    EXPECT(NONE);
    assert_int_equal(zn_store_manifest(alpha.store)->checkpoint.first, 2);
}

/* ---- snapshots ---- */

STORE(compaction_keeps_the_latest_snapshot_and_those_in_use)
{
    start_log(&alpha);
    for (int i = 0; i < 3; i++) {
        append(40);
        take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    }
    assert_int_equal(zn_store_snapshot_index(alpha.store), 120);
    assert_int_equal(zn_store_status(alpha.store).snapshot_bytes, size_of("snapshot-120"));
    assert_int_equal(zn_store_saving(alpha.store, 120).segments_n, 1);

    assert_true(zn_store_compact(alpha.store, 0, (uint64_t[]){40}, 1));
    assert_true(zn_store_status(alpha.store).is_compacting);
    EXPECT(NONE);
    assert_false(zn_store_status(alpha.store).is_compacting);
    assert_true(size_of("snapshot-40") > 0 && size_of("snapshot-120") > 0);
    assert_true(size_of("snapshot-80") == -1 && size_of("log-1") == -1);
    restart();
    assert_int_equal(alpha.found.snapshot.index, 120);
    assert_int_equal(zn_store_snapshot_index(alpha.store), 120);
}

STORE(a_failed_compaction_is_reported_until_another_succeeds)
{
    start_log(&alpha);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    files_fail(0, FOREVER, EROFS);
    compact();
    compact();
    EXPECT_FAILING(ZN_WORK_COMPACTION, EROFS);
    EXPECT(NONE);
    files_end();
    compact();
    EXPECT_WORKING(ZN_WORK_COMPACTION);
    assert_int_equal(size_of("log-1"), -1);
}

STORE(a_backup_is_not_what_recovery_loads)
{
    start_log(&alpha);
    append(2);
    write_snapshot(true);
    EXPECT_OK(ZN_STORE_SNAPSHOT_PUBLISHED);
    assert_int_equal(last.published.purpose, ZN_SNAPSHOT_FOR_BACKUP);
    assert_true(size_of("snapshot-0") > 0);
    assert_int_equal(zn_store_manifest(alpha.store)->snapshot_index, 0);
}

static int read_nothing(void *result, struct zn_fault *fault)
{
    (void)fault;
    return *(int *)result;
}

STORE(a_snapshot_stays_open_only_if_its_reader_agrees)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    struct zn_snapshot_reader reader;
    zn_store_open_snapshot(alpha.store, 2, &reader, read_nothing, &(int){0});
    EXPECT_OK(ZN_STORE_SNAPSHOT_OPENED);
    assert_true(zn_raft_configuration_has(reader.members, 7));
    zn_snapshot_close(&reader);

    zn_store_open_snapshot(alpha.store, 2, &reader, read_nothing, &(int){ZMQNET_EAPPLY});
    EXPECT(ZN_STORE_SNAPSHOT_OPENED);
    assert_int_equal(last.rc, ZMQNET_EAPPLY);
    assert_int_equal(reader.input.fd, -1);
}

STORE(a_read_comes_before_a_compaction_that_is_requested_after_it)
{
    static uint8_t data[ZN_SNAPSHOT_BLOCK_BYTES];
    start_log(&alpha);
    append(1);
    const struct zn_raft_snapshot old = take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    append(1);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);

    struct zn_chunk_read before = {.index = 1, .data = data, .bytes = sizeof data}, after = before;
    zn_store_read_chunk(alpha.store, &before);
    compact();
    zn_store_read_chunk(alpha.store, &after);
    EXPECT_OK(ZN_STORE_CHUNK_READ);
    assert_true(last.chunk == &before && before.bytes == old.bytes && !before.has_more);
    EXPECT(ZN_STORE_CHUNK_READ);
    assert_true(last.chunk == &after && last.rc != 0 && after.bytes == 0);
    EXPECT(NONE); /* only the caller knows whether that is a fault */
}

static void send_to_bravo(const struct zn_raft_snapshot *snapshot, const struct zn_bytes *file,
                          size_t bytes)
{
    assert_true(zn_store_write_chunk(bravo.store, 0, file->data, bytes));
    zn_store_install_snapshot(bravo.store, snapshot);
    EXPECT_AT(&bravo, ZN_STORE_CHUNK_WRITTEN);
    assert_int_equal(last.chunk_bytes, bytes);
}

STORE(a_snapshot_from_the_leader_is_installed_only_if_it_is_whole)
{
    start_log(&alpha);
    start_log(&bravo);
    append(2);
    const struct zn_raft_snapshot snapshot = take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    struct zn_bytes file = get_file("snapshot-2");

    send_to_bravo(&snapshot, &file, file.n - 1);
    EXPECT_AT(&bravo, ZN_STORE_SNAPSHOT_INSTALLED); /* and the disk is not blamed */
    assert_true(last.rc == ZMQNET_EPROTO && !last.configuration);
    assert_true(zn_store_backs_off(bravo.store, ZN_WORK_INSTALL, now_us));

    files_fail(0, FOREVER, ENOSPC);
    send_to_bravo(&snapshot, &file, file.n);
    EXPECT_AT(&bravo, ZN_STORE_FAILING);
    EXPECT_AT(&bravo, ZN_STORE_SNAPSHOT_INSTALLED);
    assert_int_equal(last.fault.error, ENOSPC);
    files_end();

    send_to_bravo(&snapshot, &file, file.n);
    EXPECT_AT(&bravo, ZN_STORE_WORKING);
    EXPECT_AT(&bravo, ZN_STORE_SNAPSHOT_INSTALLED);
    assert_true(last.rc == 0 && zn_raft_configuration_has(last.configuration, 7));
    assert_int_equal(zn_store_manifest(bravo.store)->snapshot_index, 2);
    assert_int_equal(zn_store_snapshot_index(bravo.store), 0); /* until it is adopted */
    zn_raft_command_drop(&last.configuration);
    zn_bytes_free(&file);
}

/* ---- reading the WAL ---- */

static void read_entries(struct zn_entries_read *read, uint64_t first, bool is_replay)
{
    zn_entries_free(&read->wal.entries);
    *read = (struct zn_entries_read){.wal.first = first, .is_replay = is_replay};
    assert_true(zn_store_find_entries(alpha.store, first, alpha.last_index, &read->segment));
    zn_store_read_entries(alpha.store, read);
}

STORE(an_unreadable_segment_is_given_up_only_if_that_lasts)
{
    struct zn_entries_read read = {0};
    start_log(&alpha);
    append(5);
    read_entries(&read, 3, false);
    EXPECT_OK(ZN_STORE_ENTRIES_READ);
    assert_true(last.entries == &read && read.wal.entries.n == 3);

    files_make_unreadable(path_of("log-1"));
    read_entries(&read, 3, false);
    EXPECT(ZN_STORE_READ_FAILING);
    EXPECT(ZN_STORE_ENTRIES_READ);
    assert_false(zn_store_backs_off(alpha.store, ZN_WORK_REPLAY, now_us));
    for (int i = 0; i < 4 * (ZN_UNREADABLE_TRIES - 1); i++) { /* only one in a second counts */
        read_entries(&read, 3, true);
        EXPECT(ZN_STORE_ENTRIES_READ);
        assert_true(last.rc != 0 && !read.is_given_up);
        assert_true(zn_store_backs_off(alpha.store, ZN_WORK_REPLAY, now_us));
        now_us += ZN_RAFT_RETRY_US / 4;
    }
    read_entries(&read, 3, true);
    EXPECT_FILE(ZN_STORE_BAD_FILE, "log-1");
    EXPECT(ZN_STORE_ENTRIES_READ);
    assert_true(read.is_given_up);
    zn_entries_free(&read.wal.entries);
}

STORE(a_stopped_store_gives_up_no_file)
{
    struct zn_entries_read read = {0};
    start_log(&alpha);
    append(2);
    flip("log-1", RECORD + 70);
    read_entries(&read, 1, false);
    zn_store_stop(alpha.store);
    EXPECT(ZN_STORE_ENTRIES_READ);
    assert_int_equal(last.rc, ZMQNET_EPROTO);
    assert_false(zn_bad_files_any(bad_files()));
    zn_entries_free(&read.wal.entries);
}

/* ---- scrubbing and repairs ---- */

STORE(sound_files_are_scrubbed_once)
{
    start_log(&alpha);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    assert_int_equal(tick_for(ZN_SCRUB_PAUSE_US), NONE);
    assert_int_equal(tick_for(PASS_US), ZN_STORE_SCRUBBED);
    assert_true(last.scrubbed.is_first && last.scrubbed.took_us >= 4 * ZN_SCRUB_STEP_US);
    assert_int_equal(tick_for(PASS_US), NONE);
}

STORE(a_corrupt_manifest_is_written_again_even_without_a_log)
{
    assert_int_equal(start(&alpha, true), 0);
    assert_int_equal(tick_for(ZN_SCRUB_PAUSE_US), NONE);
    flip(ZN_MANIFEST_NAME, 100);
    assert_int_equal(tick_for(PASS_US), ZN_STORE_BAD_FILE);
    assert_true(bad_files()->manifest);
    tick_after(0);
    EXPECT_FILE(ZN_STORE_REPAIRED, ZN_MANIFEST_NAME);
    assert_false(zn_bad_files_any(bad_files()));
}

STORE(a_corrupt_snapshot_stays_until_another_is_adopted)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    flip("snapshot-2", 30); /* in its header, which no longer shows that it is ours */
    assert_int_equal(tick_for(PASS_US), ZN_STORE_BAD_FILE);
    assert_int_equal(bad_files()->snapshot_index, 2);

    append(1);
    compact();
    EXPECT(NONE);
    assert_true(size_of("snapshot-2") > 0);
    take_snapshot(ZN_SNAPSHOT_FOR_REPAIR);
    EXPECT_FILE(ZN_STORE_REPAIRED, "snapshot-2");
    compact();
    EXPECT(NONE);
    assert_int_equal(size_of("snapshot-2"), -1);
}

STORE(a_corrupt_segment_stays_until_other_files_have_its_contents)
{
    uint64_t index;
    start_log(&alpha);
    append(3);
    assert_false(zn_store_take_wal_repair(alpha.store, &index));
    flip("log-1", RECORD + 70);
    assert_int_equal(tick_for(PASS_US), ZN_STORE_BAD_FILE);
    assert_int_equal(bad_files()->segment, 1);
    assert_int_equal(tick_for(PASS_US), ZN_STORE_SCRUBBED); /* the pass goes on behind it */
    assert_true(zn_store_take_wal_repair(alpha.store, &index) && index == UINT64_MAX);
    assert_false(zn_store_take_wal_repair(alpha.store, &index));

    append(1);
    compact();
    now_us += ZN_RAFT_RETRY_US;
    EXPECT(NONE);
    assert_true(size_of("log-1") > 0);
    assert_true(zn_store_take_wal_repair(alpha.store, &index) && index == 3);

    take_snapshot(ZN_SNAPSHOT_FOR_REPAIR);
    compact();
    EXPECT_FILE(ZN_STORE_REPAIRED, "log-1");
    assert_int_equal(size_of("log-1"), -1);
    restart();
    EXPECT(NONE);
    assert_int_equal(alpha.last_index, 4);
}

STORE(a_removed_directory_loses_all_files_at_once)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    assert_int_equal(files_remove_folder(directory), 0);
    assert_int_equal(tick_for(PASS_US), ZN_STORE_FAILING);
    assert_int_equal(last.fault.error, ENOENT);
    tick_after(0);
    assert_true(bad_files()->directory && bad_files()->manifest);
    assert_true(bad_files()->snapshot_index == 2 && bad_files()->segment == 1);
    assert_int_equal(zn_store_error(alpha.store, now_us), ENOENT);

    assert_int_equal(mkdir(directory, 0700), 0);
    assert_int_equal(tick_for(ZN_RAFT_RETRY_US), ZN_STORE_REPAIRED);
    EXPECT_WORKING(ZN_WORK_MANIFEST);
}

STORE(a_log_that_begins_in_a_replaced_directory_needs_no_repair)
{
    assert_int_equal(start(&alpha, true), 0);
    assert_int_equal(files_remove_folder(directory), 0);
    assert_int_equal(mkdir(directory, 0700), 0);
    zn_store_save_bootstrap(alpha.store, true, pledge);
    EXPECT_OK(ZN_STORE_BOOTSTRAP_SAVED);
    zn_store_begin_log(alpha.store, &(struct zn_origin){.log_id = LOG_ID});
    EXPECT_OK(ZN_STORE_LOG_BEGUN);
    tick_after(0);
    assert_false(zn_bad_files_any(bad_files()));
}

/* ---- bad files at a start ---- */

static void write_log_and_stop(void)
{
    start_log(&alpha);
    append(3);
    stop(&alpha);
}

STORE(without_other_members_a_bad_file_changes_nothing)
{
    write_log_and_stop();
    files_make_unreadable(path_of("log-1"));
    assert_int_equal(start(&alpha, false), ZMQNET_ESYSTEM);
    stop(&alpha);
    files_end();

    flip("log-1", RECORD + 70);
    uint64_t before = directory_hash();
    assert_int_equal(start(&alpha, false), ZMQNET_EPROTO);
    assert_string_equal(alpha.fault.file, "log-1");
    EXPECT(NONE);
    stop(&alpha);
    assert_int_equal(directory_hash(), before);
}

STORE(a_corrupt_file_stays_in_quarantine_until_it_is_released)
{
    write_log_and_stop();
    flip("log-1", RECORD + 70);
    assert_int_equal(start(&alpha, true), 0);
    EXPECT(ZN_STORE_QUARANTINED);
    assert_string_equal(last.fault.file, "log-1");
    assert_true(alpha.found.loss != 0 && alpha.replayed_n == 0);
    const struct zn_datafile segment = zn_datafile_segment(1);
    const struct zn_datafile aside = zn_datafile_quarantined(&segment, alpha.found.loss);

    restart();
    assert_true(zn_store_status(alpha.store).has_quarantine);
    files_fail(0, FOREVER, EROFS);
    zn_store_release_quarantine(alpha.store);
    EXPECT_FAILING(ZN_WORK_RELEASE, EROFS);
    files_end();
    zn_store_release_quarantine(alpha.store);
    EXPECT(NONE);
    assert_true(size_of(aside.name) > 0);

    tick_after(ZN_RAFT_RETRY_US);
    zn_store_release_quarantine(alpha.store);
    EXPECT(ZN_STORE_RELEASED);
    assert_false(zn_store_status(alpha.store).has_quarantine);
    assert_int_equal(size_of(aside.name), -1);
}

/* The next start finds nothing wrong, so nobody else can tell. */
STORE(a_start_that_fails_tells_of_its_quarantine)
{
    int told_n = 0;
    for (int calls_n = 0, rc = -1; rc != 0; calls_n++) {
        write_log_and_stop();
        flip("log-1", RECORD + 70);
        lock(&alpha);
        files_fail(calls_n, FOREVER, EMFILE);
        rc = recover(&alpha, true);
        files_end();
        if (rc != 0 && size_of("log-1") == -1) {
            assert_non_null(strstr(alpha.fault.what, "log-1 was quarantined"));
            told_n++;
        }
        stop(&alpha);
        assert_int_equal(files_remove_folder(directory), 0);
        assert_int_equal(mkdir(directory, 0700), 0);
    }
    assert_true(told_n > 0);
}

static void start_with_unreadable_segment(void)
{
    write_log_and_stop();
    files_make_unreadable(path_of("log-1"));
    assert_int_equal(start(&alpha, true), 0);
    assert_true(zn_store_awaits_file(alpha.store));
    assert_int_equal(zn_store_error(alpha.store, now_us), EIO);
    EXPECT_FAILING(ZN_WORK_RECOVERY, EIO);
}

STORE(a_start_waits_for_an_unreadable_file)
{
    start_with_unreadable_segment();
    zn_store_give_up_file(alpha.store); /* too early */
    EXPECT(NONE);
    assert_int_equal(tick_for(ZN_RAFT_RETRY_US), NONE);
    files_end();
    assert_int_equal(tick_for(2 * ZN_RAFT_RETRY_US), ZN_STORE_WORKING);
    EXPECT_OK(ZN_STORE_RECOVERED);
    assert_true(last.recovered.loss == 0 && alpha.replayed_n == 3);
    assert_false(zn_store_awaits_file(alpha.store));
    append(1);
}

STORE(an_unreadable_file_is_quarantined_only_with_permission)
{
    start_with_unreadable_segment();
    assert_int_equal(tick_for((ZN_UNREADABLE_TRIES - 2) * ZN_RAFT_RETRY_US), NONE);
    for (int i = 0; i < 3; i++)
        assert_int_equal(tick_for(ZN_RAFT_RETRY_US), ZN_STORE_UNREADABLE);
    assert_true(size_of("log-1") > 0);

    zn_store_give_up_file(alpha.store);
    EXPECT(ZN_STORE_QUARANTINED);
    EXPECT_OK(ZN_STORE_RECOVERED); /* and nothing says that the disk works again */
    assert_true(last.recovered.loss != 0 && size_of("log-1") == -1);
}
