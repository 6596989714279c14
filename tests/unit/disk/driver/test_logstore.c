/* SPDX-License-Identifier: MIT */
/*
 * The store alone, with its real threads and a real directory. The test is the loop, and owns the
 * clock. It names every completion that it expects, in order, so any other one fails it.
 */
#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/units.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"
#include "raft/limits.h"
#include "unit/disk/files/storage_driver.h"
#include "unit/files.h"

#define FOREVER 1000000 /* calls that fail */
#define NONE (-1)       /* no completion */

struct replica {
    struct zn_logstore *store;
    char path[80];
    const char *log;
    bool has_record;     /* for the next batch */
    uint32_t body_bytes; /* of its entries; 0: they are configurations */
    uint64_t term;
    unsigned seen_n[ZN_LOGSTORE_ABANDONED + 1]; /* by run_for() */
    struct zn_recovered found;
    struct zn_fault fault; /* of the start */
    uint64_t replayed_n;   /* records, by the last recovery */
    uint64_t last_index;
};

/* Bravo has a directory of its own, and `beside` is another log in that of alpha. */
static struct replica alpha, bravo, beside;
static struct zn_logstores stores;
static sem_t woken;
static _Atomic uint64_t now_us;
static struct zn_logstore_completion last; /* that was taken */

uint64_t __wrap_zn_clock_us(void);
uint64_t __wrap_zn_clock_us(void) { return now_us; }

/* ---- the loop ---- */

static void wake(void *arg)
{
    (void)arg;
    sem_post(&woken);
}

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

/* Entry 1 has to be a configuration. */
static void gather(void *arg)
{
    static const char body[1 << 20];
    struct replica *replica = arg;
    if (!replica->has_record)
        return;
    uint64_t index = ++replica->last_index;
    struct zn_raft_entry entry = {1, NULL, 0};
    if (replica->body_bytes > 0 && index > 1)
        entry.command =
            zn_raft_command_new((struct zmqnet_id){7, index}, 1, body, replica->body_bytes);
    else
        entry.command = one_member();
    const struct zn_raft_record record = {
        .state = {.term = ++replica->term, .member_id = 7},
        .first_index = index,
        .prev_term = index > 1,
        .commit_index = index,
        .entries = &entry,
        .entries_n = 1,
    };
    replica->has_record = false;
    assert_int_equal(zn_logstore_append(replica->store, &record), 0);
    zn_raft_command_drop(&entry.command);
}

static int take(struct replica *replica)
{
    const struct zn_logstore_completion *completion = zn_logstore_next(replica->store, now_us);
    zn_logstore_assert_invariants(replica->store);
    if (!completion)
        return NONE;
    last = *completion;
    return (int)completion->type;
}

/* Whether nothing is at work for it, or for its directory. */
static bool is_quiet(const struct replica *replica)
{
    const struct zn_directory *dir = replica->store->dir;
    return zn_logstore_is_idle(replica->store) && dir->appender.state == ZN_APPENDER_IDLE &&
           zn_worker_is_idle(&dir->worker) && zn_worker_is_idle(&dir->unopened_worker);
}

/* Turns until there is a completion, or nothing is left to do at this time. */
static int next(struct replica *replica)
{
    for (int quiet_n = 0; quiet_n < 2;) {
        bool is_due = zn_logstores_turn(&stores, now_us) <= now_us;
        int type = take(replica);
        if (type != NONE)
            return type;
        zn_logstores_write(&stores, gather);
        quiet_n = is_quiet(replica) ? quiet_n + 1 : 0;
        if (quiet_n == 0 && !is_due)
            sem_wait(&woken);
    }
    return NONE;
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
        EXPECT(ZN_LOGSTORE_FAILING);                                                               \
        assert_int_equal(last.work, failing_work);                                                 \
        assert_int_equal(last.fault.error, errno_value);                                           \
    } while (0)

#define EXPECT_WORKING(working_work)                                                               \
    do {                                                                                           \
        EXPECT(ZN_LOGSTORE_WORKING);                                                               \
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
    zn_logstore_tick(alpha.store, now_us);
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

static int begin_replay(const struct zn_metadata *metadata,
                        const struct zn_snapshot_reader *snapshot,
                        const struct zn_raft_partial_snapshot *incoming, void *arg)
{
    struct replica *replica = arg;
    (void)metadata;
    (void)incoming;
    replica->replayed_n = 0;
    replica->last_index = snapshot->header.of.index;
    return 0;
}

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    struct replica *replica = arg;
    replica->replayed_n++;
    replica->term = record->state.term;
    replica->last_index = record->first_index + record->entries_n - 1;
    return 0;
}

static int try_lock(struct replica *replica, bool has_other_members)
{
    const struct zn_claim claim = {"alpha", has_other_members, .keeps_log = true};
    replica->store = zn_logstore_open(
        &(struct zn_logstore_options){replica->path, replica->log, wake, .arg = replica});
    assert_non_null(replica->store);
    memset(replica->seen_n, 0, sizeof replica->seen_n);
    replica->term = 0;
    return zn_logstore_lock(replica->store, &stores, &claim, &replica->fault);
}

static void lock(struct replica *replica) { assert_int_equal(try_lock(replica, true), 0); }

static int recover(struct replica *replica, bool has_other_members)
{
    const struct zn_recovery_reader reader = {begin_replay, {replay_record, replica}};
    int rc = zn_logstore_recover(replica->store, &reader, has_other_members, &replica->found,
                                 &replica->fault);
    if (rc == 0)
        zn_logstore_attach(replica->store, &stores);
    return rc;
}

static int start(struct replica *replica, bool has_other_members)
{
    lock(replica);
    return recover(replica, has_other_members);
}

static void stop(struct replica *replica)
{
    zn_logstore_stop(replica->store);
    zn_logstore_drain(replica->store);
    while (zn_logstore_next(replica->store, now_us))
        continue;
    zn_logstore_finish(replica->store);
    zn_logstore_close(&replica->store);
}

static void restart(void)
{
    stop(&alpha);
    assert_int_equal(start(&alpha, true), 0);
}

static void start_log(struct replica *replica)
{
    assert_int_equal(start(replica, true), 0);
    zn_logstore_begin_log(replica->store, &(struct zn_log_origin){.group_id = LOG_ID},
                          &(struct zn_bootstrap_record){.identity.log_id = LOG_ID});
    EXPECT_AT(replica, ZN_LOGSTORE_LOG_BEGUN);
    assert_int_equal(last.rc, 0);
    EXPECT_AT(replica, NONE); /* so that the WAL's first job does not meet the test's fault */
}

static int set_up(void **state)
{
    int rc = directory_make(state);
    alpha = bravo = (struct replica){.log = ""};
    beside = (struct replica){.log = OTHER};
    snprintf(beside.path, sizeof beside.path, "%s/.", directory); /* any path that leads there */
    snprintf(alpha.path, sizeof alpha.path, "%s", directory);
    snprintf(bravo.path, sizeof bravo.path, "%s-bravo", directory);
    zn_logstores_init(&stores, (struct zn_ring_loop){has_thread, cannot_watch, wake, NULL});
    uses_ring = false;
    now_us = 1000 * ZN_SECOND;
    return rc != 0 ? rc : sem_init(&woken, 0, 0);
}

static int tear_down(void **state)
{
    files_end();
    zn_logstores_drain(&stores);
    if (beside.store)
        stop(&beside);
    if (alpha.store)
        stop(&alpha);
    if (bravo.store)
        stop(&bravo);
    sem_destroy(&woken);
    files_remove_directory(bravo.path);
    return directory_remove(state);
}

#define STORE(name) TEST_WITH(name, set_up, tear_down)

/* ---- contents ---- */

static void give_record(struct replica *replica)
{
    replica->has_record = true;
    if (replica->store)
        zn_logstore_ask_to_append(replica->store);
}

static void begin_append(struct replica *replica)
{
    give_record(replica);
    zn_logstores_write(&stores, gather);
}

static void append(int records_n)
{
    for (int i = 0; i < records_n; i++) {
        begin_append(&alpha);
        EXPECT(ZN_LOGSTORE_APPENDED);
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
    zn_logstore_create_snapshot(alpha.store, &writer);
    EXPECT_OK(ZN_LOGSTORE_SNAPSHOT_CREATED);
    struct zn_raft_command *members = one_member();
    const struct zn_raft_snapshot snapshot = {.index = alpha.last_index, .term = 1};
    const struct zn_snapshot_contents contents = {
        .index = snapshot.index, .term = 1, .group_id = LOG_ID, .members = members, .save = save};
    int error = zn_snapshot_write(&writer, &contents);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    zn_logstore_publish_snapshot(alpha.store, &snapshot, is_backup, error);
}

static struct zn_raft_snapshot take_snapshot(enum zn_snapshot_purpose expected)
{
    write_snapshot(false);
    EXPECT_OK(ZN_LOGSTORE_SNAPSHOT_PUBLISHED);
    assert_int_equal(last.published.purpose, expected);
    const struct zn_raft_snapshot snapshot = last.published.snapshot;
    zn_logstore_adopt_snapshot(alpha.store, &snapshot);
    return snapshot;
}

static void compact(void) { assert_true(zn_logstore_compact(alpha.store, 0, NULL, 0)); }

static struct zn_damaged_files damaged_files(void)
{
    return zn_logstore_damaged_files(alpha.store);
}

static const struct zn_datadir *datadir(void)
{
    assert_true(is_quiet(&alpha));
    return &alpha.store->dir->files;
}

/* ---- a longer time, with all logs of the directory ---- */

/* Counts the completions, until nothing is left to do at this time. */
static void settle(void)
{
    struct replica *const all[] = {&alpha, &beside};
    for (int quiet_n = 0; quiet_n < 2;) {
        bool is_due = zn_logstores_turn(&stores, now_us) <= now_us;
        bool are_quiet = true;
        for (size_t i = 0; i < 2; i++)
            for (int type; all[i]->store && (type = take(all[i])) != NONE;)
                all[i]->seen_n[type]++;
        zn_logstores_write(&stores, gather);
        for (size_t i = 0; i < 2; i++)
            are_quiet &= !all[i]->store || is_quiet(all[i]);
        quiet_n = are_quiet ? quiet_n + 1 : 0;
        if (quiet_n == 0 && !is_due)
            sem_wait(&woken);
    }
}

static void run_for(uint64_t duration_us)
{
    for (uint64_t end_us = now_us + duration_us; now_us < end_us; settle()) {
        now_us += ZN_RAFT_HEARTBEAT_US;
        if (alpha.store)
            zn_logstore_tick(alpha.store, now_us);
        if (beside.store)
            zn_logstore_tick(beside.store, now_us);
    }
}

static void snapshot_and_compact(void)
{
    settle();
    write_snapshot(false);
    EXPECT_OK(ZN_LOGSTORE_SNAPSHOT_PUBLISHED);
    zn_logstore_adopt_snapshot(alpha.store, &last.published.snapshot);
    compact();
    settle();
}

/* At alpha, as src/log/group/repair.c does. */
static void repair_all(void)
{
    for (int i = 0; zn_damaged_files_any(damaged_files()); i++) {
        uint64_t index = 0;
        assert_in_range(i, 0, 20);
        run_for(ZN_RAFT_RETRY_US);
        bool must_step = zn_logstore_take_wal_repair(alpha.store, &index);
        if (index == UINT64_MAX)
            give_record(&alpha);
        else if ((must_step || damaged_files().snapshot_index != 0) && !damaged_files().mirror)
            snapshot_and_compact();
    }
    run_for(ZN_RAFT_HEARTBEAT_US);
}

/* ---- appending ---- */

STORE(records_outlast_a_restart)
{
    start_log(&alpha);
    begin_append(&alpha);
    assert_true(zn_logstore_status(alpha.store).is_appending);
    now_us += 300;
    EXPECT(ZN_LOGSTORE_APPENDED);
    assert_int_equal(last.appended.took_us, 300);
    assert_in_range(last.appended.bytes, ZN_RECORD_HEADER_BYTES + 1, ZN_BLOCK_BYTES);
    assert_false(zn_logstore_status(alpha.store).is_appending);

    append(200); /* several segments */
    assert_true(size_of("wal-3") > 0);
    assert_true(zn_logstore_status(alpha.store).used_bytes > 200 * RECORD);
    restart();
    assert_int_equal(alpha.replayed_n, 201);
    assert_int_equal(zn_logstore_metadata(alpha.store)->origin.group_id, LOG_ID);
    EXPECT(NONE);
}

STORE(a_log_that_has_failed_to_begin_can_begin_again)
{
    assert_int_equal(start(&alpha, true), 0);
    EXPECT(NONE);
    struct zn_log_origin origin = {.group_id = LOG_ID, .members = one_member()};
    files_fail(0, FOREVER, ENOSPC);
    zn_logstore_begin_log(alpha.store, &origin,
                          &(struct zn_bootstrap_record){.identity.log_id = LOG_ID});
    EXPECT(ZN_LOGSTORE_LOG_BEGUN);
    assert_int_equal(last.fault.error, ENOSPC);
    files_end();
    assert_int_equal(zn_logstore_metadata(alpha.store)->origin.group_id, 0);

    zn_logstore_begin_log(alpha.store, &origin,
                          &(struct zn_bootstrap_record){.identity.log_id = LOG_ID});
    zn_raft_command_drop(&origin.members); /* the job has a reference of its own */
    EXPECT_OK(ZN_LOGSTORE_LOG_BEGUN);
    append(1);
    restart();
    assert_true(zn_raft_configuration_has(zn_logstore_metadata(alpha.store)->origin.members, 7));
}

STORE(a_failed_write_backs_off_and_is_reported_once_for_each_errno)
{
    start_log(&alpha);
    append(1);
    files_fail(0, FOREVER, EIO);
    begin_append(&alpha);
    EXPECT_FAILING(ZN_WORK_APPEND, EIO);
    assert_string_equal(last.fault.file, "wal-1");

    int calls_n = files_calls();
    now_us += ZN_RAFT_RETRY_US - 1;
    EXPECT(NONE);
    assert_int_equal(files_calls(), calls_n);
    now_us += 1;
    EXPECT(NONE);
    assert_int_equal(files_calls(), calls_n + 1);
    assert_int_equal(zn_logstore_error(alpha.store, now_us), EIO);

    files_fail(0, FOREVER, ENOSPC);
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_FAILING(ZN_WORK_APPEND, ENOSPC);

    files_end();
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_LOGSTORE_APPENDED);
    assert_int_equal(zn_logstore_error(alpha.store, now_us), 0);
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
    assert_int_equal(size_of("wal-1"), -1);
    now_us += ZN_RAFT_RETRY_US;
    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_LOGSTORE_APPENDED);
}

/* Where io_uring is refused, only the first round goes through the ring's thread. */
STORE(a_hanging_write_is_reported_and_holds_up_the_other_directories_of_its_ring)
{
    start_log(&alpha);
    start_log(&bravo);
    append(1);
    zn_wal_ring_drain(&stores.ring);
    stores.ring.is_refused = false;
    uses_ring = true;

    begin_append(&alpha); /* and nobody polls the ring */
    if (stores.ring.writes_n == 0) {
        print_message("the file system has no direct I/O\n");
        skip();
    }
    assert_false(zn_logstore_is_idle(alpha.store));
    assert_int_equal(zn_logstore_error(bravo.store, now_us), 0);
    now_us += ZN_SLOW_WRITE_US;
    alpha.store->dir->now_us = now_us;
    zn_appender_poll(alpha.store->dir);
    assert_int_equal(zn_logstore_next(alpha.store, now_us)->type, ZN_LOGSTORE_SLOW);
    assert_null(zn_logstore_next(alpha.store, now_us));
    assert_int_equal(zn_logstore_error(alpha.store, now_us), ETIMEDOUT);
    assert_int_equal(zn_logstore_error(bravo.store, now_us), ETIMEDOUT);

    EXPECT_WORKING(ZN_WORK_APPEND);
    EXPECT(ZN_LOGSTORE_APPENDED);
    assert_int_equal(zn_logstore_error(bravo.store, now_us), 0);
}

STORE(only_an_empty_buffer_shrinks)
{
    start_log(&alpha);
    begin_append(&alpha);
    assert_int_equal(zn_logstores_shrink(&stores, 0), 0);
    EXPECT(ZN_LOGSTORE_APPENDED);
    assert_int_equal(zn_logstores_shrink(&stores, 1 << 20), 0);
    assert_true(zn_logstores_shrink(&stores, 0) >= ZN_BLOCK_BYTES);
    append(1);
}

/* ---- the metadata, and checkpoints ---- */

static const struct zn_bootstrap_record bootstrap_record = {
    .identity.log_id = LOG_ID, .log_exists = true, .vote = {11, 12}, .has_yielded = true};
static const struct zn_alarm alarm_at_5 = {.index = 5, .is_diverged = true};

static void assert_both_saved(void)
{
    const struct zn_metadata *metadata = zn_logstore_metadata(alpha.store);
    assert_true(metadata->bootstrap.log_exists);
    assert_int_equal(metadata->bootstrap.vote.attempt, bootstrap_record.vote.attempt);
    assert_true(metadata->bootstrap.has_yielded);
    assert_int_equal(metadata->alarm.index, 5);
}

STORE(what_is_wanted_behind_a_job_shares_the_next_update)
{
    start_log(&alpha);
    uint64_t sequence = alpha.store->files.mirror.sequence;
    zn_metadata_writer_rewrite(alpha.store);
    zn_logstore_save_bootstrap(alpha.store, &bootstrap_record, 0, NULL);
    zn_logstore_save_alarm(alpha.store, &alarm_at_5);
    EXPECT_OK(ZN_LOGSTORE_BOOTSTRAP_SAVED);
    EXPECT_OK(ZN_LOGSTORE_ALARM_SAVED);
    assert_int_equal(alpha.store->files.mirror.sequence, sequence + 2);
    restart();
    assert_both_saved();
}

STORE(a_failed_checkpoint_fails_no_alarm)
{
    start_log(&alpha);
    append(1);
    assert_int_equal(unlink(path_of(ZN_MANIFEST_NAME)), 0);
    assert_int_equal(mkdir(path_of(ZN_MANIFEST_NAME), 0700), 0);
    tick_after(ZN_CHECKPOINT_US);
    EXPECT_FAILING(ZN_WORK_MANIFEST, EISDIR);
    zn_logstore_save_alarm(alpha.store, &alarm_at_5);
    EXPECT_OK(ZN_LOGSTORE_ALARM_SAVED);
}

STORE(what_is_wanted_at_a_stop_is_still_written)
{
    start_log(&alpha);
    zn_logstore_save_bootstrap(alpha.store, &bootstrap_record, 0, NULL);
    zn_logstore_save_alarm(alpha.store, &alarm_at_5);
    restart();
    assert_both_saved();
}

STORE(a_failed_update_is_the_callers_to_repeat)
{
    start_log(&alpha);
    files_fail(0, FOREVER, EIO);
    zn_logstore_save_alarm(alpha.store, &alarm_at_5);
    EXPECT_FAILING(ZN_WORK_METADATA, EIO);
    EXPECT(ZN_LOGSTORE_ALARM_SAVED);
    assert_int_equal(last.rc, ZMQNET_ESYSTEM);
    assert_true(
        zn_logstore_backs_off(alpha.store, ZN_WORK_METADATA, now_us + ZN_RAFT_RETRY_US - 1));
    assert_false(zn_logstore_backs_off(alpha.store, ZN_WORK_METADATA, now_us + ZN_RAFT_RETRY_US));
    assert_false(zn_logstore_backs_off(alpha.store, ZN_WORK_APPEND, now_us));

    files_end();
    zn_logstore_save_bootstrap(alpha.store, &bootstrap_record, 0, NULL);
    EXPECT_WORKING(ZN_WORK_METADATA);
    EXPECT_OK(ZN_LOGSTORE_BOOTSTRAP_SAVED);
    assert_int_equal(zn_logstore_metadata(alpha.store)->alarm.index, 0);
}

STORE(a_checkpoint_follows_the_wal)
{
    start_log(&alpha);
    tick_after(0);
    append(3);
    assert_int_equal(tick_for(ZN_CHECKPOINT_US - ZN_RAFT_HEARTBEAT_US), NONE);
    assert_int_equal(datadir()->manifest.checkpoint.segment, 0);
    assert_int_equal(tick_for(ZN_RAFT_HEARTBEAT_US), NONE);
    assert_int_equal(datadir()->manifest.checkpoint.bytes, 4 * RECORD);
}

STORE(a_checkpoint_that_has_waited_does_not_undo_a_compaction)
{
    start_log(&alpha);
    tick_after(0);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    zn_logstore_save_alarm(alpha.store, &alarm_at_5);
    tick_after(ZN_CHECKPOINT_US);
    compact();
    EXPECT_OK(ZN_LOGSTORE_ALARM_SAVED);
    EXPECT(NONE);
    assert_int_equal(datadir()->manifest.checkpoint.first, 2);
}

/* ---- snapshots ---- */

STORE(compaction_keeps_the_latest_snapshot_and_those_in_use)
{
    start_log(&alpha);
    for (int i = 0; i < 3; i++) {
        append(40);
        take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    }
    assert_int_equal(zn_logstore_snapshot_index(alpha.store), 120);
    assert_int_equal(zn_logstore_status(alpha.store).snapshot_bytes, size_of("snapshot-120"));
    assert_int_equal(zn_logstore_saving(alpha.store, 120).segments_n, 1);

    assert_true(zn_logstore_compact(alpha.store, 0, (uint64_t[]){40}, 1));
    assert_true(zn_logstore_status(alpha.store).is_compacting);
    EXPECT(NONE);
    assert_false(zn_logstore_status(alpha.store).is_compacting);
    assert_true(size_of("snapshot-40") > 0 && size_of("snapshot-120") > 0);
    assert_true(size_of("snapshot-80") == -1 && size_of("wal-1") == -1);
    restart();
    assert_int_equal(alpha.found.snapshot.index, 120);
    assert_int_equal(zn_logstore_snapshot_index(alpha.store), 120);
}

STORE(a_failed_compaction_is_reported_until_another_succeeds)
{
    start_log(&alpha);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    files_fail(0, FOREVER, EROFS);
    compact();
    compact();
    EXPECT_FAILING(ZN_WORK_COMPACTION, EROFS); /* of the subdirectory, and of the WAL */
    EXPECT_FAILING(ZN_WORK_COMPACTION, EROFS);
    EXPECT(NONE);
    files_end();
    compact();
    EXPECT_WORKING(ZN_WORK_COMPACTION);
    assert_int_equal(tick_for(ZN_RAFT_RETRY_US), ZN_LOGSTORE_WORKING);
    assert_int_equal(size_of("wal-1"), -1);
}

STORE(a_backup_is_not_what_recovery_loads)
{
    start_log(&alpha);
    append(2);
    write_snapshot(true);
    EXPECT_OK(ZN_LOGSTORE_SNAPSHOT_PUBLISHED);
    assert_int_equal(last.published.purpose, ZN_SNAPSHOT_FOR_BACKUP);
    assert_true(size_of("snapshot-0") > 0);
    assert_int_equal(zn_logstore_metadata(alpha.store)->snapshot_index, 0);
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
    zn_logstore_open_snapshot(alpha.store, 2, &reader, read_nothing, &(int){0});
    EXPECT_OK(ZN_LOGSTORE_SNAPSHOT_OPENED);
    assert_true(zn_raft_configuration_has(reader.members, 7));
    zn_snapshot_close(&reader);

    zn_logstore_open_snapshot(alpha.store, 2, &reader, read_nothing, &(int){ZMQNET_EAPPLY});
    EXPECT(ZN_LOGSTORE_SNAPSHOT_OPENED);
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
    zn_logstore_read_chunk(alpha.store, &before);
    compact();
    zn_logstore_read_chunk(alpha.store, &after);
    EXPECT_OK(ZN_LOGSTORE_CHUNK_READ);
    assert_true(last.chunk == &before && before.bytes == old.bytes && !before.has_more);
    EXPECT(ZN_LOGSTORE_CHUNK_READ);
    assert_true(last.chunk == &after && last.rc != 0 && after.bytes == 0);
    EXPECT(NONE); /* only the caller knows whether that is a fault */
}

static void send_to_bravo(const struct zn_raft_snapshot *snapshot, const struct zn_bytes *file,
                          size_t bytes)
{
    assert_true(zn_logstore_write_chunk(bravo.store, snapshot->index, 0, file->data, bytes));
    zn_logstore_install_snapshot(bravo.store, snapshot);
    EXPECT_AT(&bravo, ZN_LOGSTORE_CHUNK_WRITTEN);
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
    EXPECT_AT(&bravo, ZN_LOGSTORE_SNAPSHOT_INSTALLED); /* and the disk is not blamed */
    assert_true(last.rc == ZMQNET_EPROTO && !last.configuration);
    assert_true(zn_logstore_backs_off(bravo.store, ZN_WORK_INSTALL, now_us));

    files_fail(0, FOREVER, ENOSPC);
    send_to_bravo(&snapshot, &file, file.n);
    EXPECT_AT(&bravo, ZN_LOGSTORE_FAILING);
    EXPECT_AT(&bravo, ZN_LOGSTORE_SNAPSHOT_INSTALLED);
    assert_int_equal(last.fault.error, ENOSPC);
    files_end();

    send_to_bravo(&snapshot, &file, file.n);
    EXPECT_AT(&bravo, ZN_LOGSTORE_WORKING);
    EXPECT_AT(&bravo, ZN_LOGSTORE_SNAPSHOT_INSTALLED);
    assert_true(last.rc == 0 && zn_raft_configuration_has(last.configuration, 7));
    assert_int_equal(zn_logstore_metadata(bravo.store)->snapshot_index, 2);
    assert_int_equal(zn_logstore_snapshot_index(bravo.store), 0); /* until it is adopted */
    zn_raft_command_drop(&last.configuration);
    zn_bytes_free(&file);
}

STORE(an_obsolete_part_of_a_snapshot_is_deleted_although_a_later_transfer_has_reserved_space)
{
    char path[sizeof bravo.path + 32];
    start_log(&bravo);
    snprintf(path, sizeof path, "%s/raft/" ZN_INCOMING_NAME, bravo.path);
    assert_true(zn_logstore_reserve_incoming(bravo.store, 5, 100));
    assert_true(zn_logstore_write_chunk(bravo.store, 5, 0, "part", 4));
    EXPECT_AT(&bravo, ZN_LOGSTORE_CHUNK_WRITTEN);
    assert_true(zn_logstore_reserve_incoming(bravo.store, 9, 100));

    zn_logstore_delete_obsolete_incoming(bravo.store, 4);
    EXPECT_AT(&bravo, NONE);
    assert_int_equal(access(path, F_OK), 0);
    zn_logstore_delete_obsolete_incoming(bravo.store, 5);
    EXPECT_AT(&bravo, NONE);
    assert_int_equal(access(path, F_OK), -1);
}

/* ---- reading the WAL ---- */

static void read_entries(struct zn_entries_read *read, uint64_t first, bool is_replay)
{
    zn_entries_free(&read->wal.entries);
    *read = (struct zn_entries_read){.wal.first = first, .is_replay = is_replay};
    assert_true(zn_logstore_has_entry(alpha.store, first, alpha.last_index));
    assert_true(zn_logstore_read_entries(alpha.store, read, alpha.last_index));
}

STORE(an_unreadable_segment_is_given_up_only_if_that_lasts)
{
    struct zn_entries_read read = {0};
    start_log(&alpha);
    append(5);
    read_entries(&read, 3, false);
    EXPECT_OK(ZN_LOGSTORE_ENTRIES_READ);
    assert_true(last.entries == &read && read.wal.entries.n == 3);

    files_make_unreadable(path_of("wal-1"));
    read_entries(&read, 3, false);
    EXPECT(ZN_LOGSTORE_READ_FAILING);
    EXPECT(ZN_LOGSTORE_ENTRIES_READ);
    assert_false(zn_logstore_backs_off(alpha.store, ZN_WORK_REPLAY, now_us));
    for (int i = 0; i < 4 * (ZN_UNREADABLE_TRIES - 1); i++) { /* only one in a second counts */
        read_entries(&read, 3, true);
        EXPECT(ZN_LOGSTORE_ENTRIES_READ);
        assert_true(last.rc != 0 && !read.is_given_up);
        assert_true(zn_logstore_backs_off(alpha.store, ZN_WORK_REPLAY, now_us));
        now_us += ZN_RAFT_RETRY_US / 4;
    }
    read_entries(&read, 3, true);
    EXPECT_FILE(ZN_LOGSTORE_DAMAGED_FILE, "wal-1");
    EXPECT(ZN_LOGSTORE_ENTRIES_READ);
    assert_true(read.is_given_up);
    zn_entries_free(&read.wal.entries);
}

STORE(a_stopped_store_gives_up_no_file)
{
    struct zn_entries_read read = {0};
    start_log(&alpha);
    append(2);
    flip("wal-1", RECORD + 70);
    read_entries(&read, 1, false);
    zn_logstore_stop(alpha.store);
    EXPECT(ZN_LOGSTORE_ENTRIES_READ);
    assert_int_equal(last.rc, ZMQNET_EPROTO);
    assert_false(zn_damaged_files_any(damaged_files()));
    zn_entries_free(&read.wal.entries);
}

/* ---- scrubbing and repairs ---- */

STORE(sound_files_are_scrubbed_once)
{
    start_log(&alpha);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    assert_int_equal(tick_for(ZN_SCRUB_PAUSE_US), NONE);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_SCRUBBED);
    assert_true(last.scrubbed.is_first && last.scrubbed.took_us >= 4 * ZN_SCRUB_STEP_US);
    assert_int_equal(tick_for(PASS_US), NONE);
}

STORE(a_corrupt_mirror_is_written_again_even_without_a_log)
{
    assert_int_equal(start(&alpha, true), 0);
    assert_int_equal(tick_for(ZN_SCRUB_PAUSE_US), NONE);
    flip(ZN_MANIFEST_NAME, 100);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_DAMAGED_FILE);
    assert_true(damaged_files().mirror);
    EXPECT_FILE(ZN_LOGSTORE_REPAIRED, ZN_MANIFEST_NAME);
    flip(ZN_METADATA_NAME, 100);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_DAMAGED_FILE);
    assert_true(damaged_files().mirror);
    tick_after(0);
    EXPECT_FILE(ZN_LOGSTORE_REPAIRED, ZN_METADATA_NAME);
    assert_false(zn_damaged_files_any(damaged_files()));
}

STORE(a_corrupt_snapshot_stays_until_another_is_adopted)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    flip("snapshot-2", 30); /* in its header, which no longer shows that it is ours */
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_DAMAGED_FILE);
    assert_int_equal(damaged_files().snapshot_index, 2);

    append(1);
    compact();
    EXPECT(NONE);
    assert_true(size_of("snapshot-2") > 0);
    take_snapshot(ZN_SNAPSHOT_FOR_REPAIR);
    EXPECT_FILE(ZN_LOGSTORE_REPAIRED, "snapshot-2");
    compact();
    EXPECT(NONE);
    assert_int_equal(size_of("snapshot-2"), -1);
}

STORE(a_corrupt_segment_stays_until_other_files_have_its_contents)
{
    uint64_t index;
    start_log(&alpha);
    append(3);
    assert_false(zn_logstore_take_wal_repair(alpha.store, &index));
    flip("wal-1", RECORD + 70);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_DAMAGED_FILE);
    assert_true(damaged_files().segment && damaged_files().records);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_SCRUBBED); /* the pass goes on behind it */
    assert_true(zn_logstore_take_wal_repair(alpha.store, &index) && index == UINT64_MAX);
    assert_false(zn_logstore_take_wal_repair(alpha.store, &index));

    append(1);
    compact();
    now_us += ZN_RAFT_RETRY_US;
    EXPECT(NONE);
    assert_true(size_of("wal-1") > 0);
    assert_true(zn_logstore_take_wal_repair(alpha.store, &index) && index == 3);

    take_snapshot(ZN_SNAPSHOT_FOR_REPAIR);
    compact();
    EXPECT_FILE(ZN_LOGSTORE_REPAIRED, "wal-1");
    assert_int_equal(size_of("wal-1"), -1);
    restart();
    EXPECT(NONE);
    assert_int_equal(alpha.last_index, 4);
}

STORE(a_removed_directory_loses_all_files_at_once)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    assert_int_equal(files_remove_directory(directory), 0);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_FAILING);
    assert_int_equal(last.fault.error, ENOENT);
    assert_int_equal(tick_for(ZN_RAFT_RETRY_US), ZN_LOGSTORE_FAILING); /* the metadata */
    tick_after(0);
    assert_true(damaged_files().mirror && damaged_files().snapshot_index == 2 &&
                damaged_files().records);
    assert_int_equal(zn_logstore_error(alpha.store, now_us), ENOENT);

    assert_int_equal(mkdir(directory, 0700), 0);
    repair_all();
    assert_int_equal(zn_logstore_error(alpha.store, now_us), 0);
    restart();
    EXPECT(NONE);
    assert_true(alpha.found.loss_epoch == 0 && alpha.last_index >= 3);
}

STORE(a_removed_subdirectory_is_made_again)
{
    start_log(&alpha);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    assert_int_equal(files_remove_directory(path_of("raft")), 0);
    assert_int_equal(tick_for(PASS_US), ZN_LOGSTORE_DAMAGED_FILE);
    repair_all();
    restart();
    EXPECT(NONE);
    assert_true(alpha.found.loss_epoch == 0 && alpha.found.snapshot.index == 2);
}

STORE(a_log_that_begins_in_a_replaced_directory_needs_no_repair)
{
    assert_int_equal(start(&alpha, true), 0);
    assert_int_equal(files_remove_directory(directory), 0);
    assert_int_equal(mkdir(directory, 0700), 0);
    run_for(PASS_US);
    zn_logstore_begin_log(alpha.store, &(struct zn_log_origin){.group_id = LOG_ID},
                          &(struct zn_bootstrap_record){.identity.log_id = LOG_ID});
    EXPECT_OK(ZN_LOGSTORE_LOG_BEGUN);
    tick_after(0);
    assert_false(zn_damaged_files_any(damaged_files()));
}

/* ---- bad files at a start ---- */

static void write_log_and_stop(void)
{
    start_log(&alpha);
    append(3);
    stop(&alpha);
}

STORE(without_other_members_a_damaged_file_changes_nothing)
{
    write_log_and_stop();
    files_make_unreadable(path_of("wal-1"));
    assert_int_equal(start(&alpha, false), ZMQNET_ESYSTEM);
    stop(&alpha);
    files_end();

    flip("wal-1", RECORD + 70);
    uint64_t before = directory_hash();
    assert_int_equal(start(&alpha, false), ZMQNET_EPROTO);
    assert_string_equal(alpha.fault.file, "wal-1");
    assert_null(zn_logstore_next(alpha.store, now_us));
    stop(&alpha);
    assert_int_equal(directory_hash(), before);
}

STORE(a_corrupt_file_stays_in_quarantine_until_it_is_released)
{
    write_log_and_stop();
    flip("wal-1", RECORD + 70);
    assert_int_equal(start(&alpha, true), 0);
    EXPECT(ZN_LOGSTORE_QUARANTINED);
    assert_string_equal(last.fault.file, "wal-1");
    assert_true(alpha.found.loss_epoch != 0 && alpha.replayed_n == 0);
    const struct zn_datafile segment = zn_datafile_segment(1);
    const struct zn_datafile aside =
        zn_datafile_quarantined(&segment, alpha.store->dir->files.manifest.loss_epoch);

    restart();
    EXPECT(NONE); /* so that no other job meets the fault */
    assert_true(zn_logstore_status(alpha.store).has_quarantine);
    files_fail(0, FOREVER, EROFS);
    zn_logstore_release_quarantine(alpha.store);
    EXPECT_FAILING(ZN_WORK_RELEASE, EROFS);
    files_end();
    zn_logstore_release_quarantine(alpha.store);
    EXPECT(NONE);
    assert_true(size_of(aside.name) > 0);

    tick_after(ZN_RAFT_RETRY_US);
    zn_logstore_release_quarantine(alpha.store);
    EXPECT(ZN_LOGSTORE_RELEASED);
    assert_false(zn_logstore_status(alpha.store).has_quarantine);
    assert_int_equal(size_of(aside.name), -1);
}

/* The next start finds nothing wrong, so nobody else can tell. */
STORE(a_start_that_fails_tells_of_its_quarantine)
{
    int told_n = 0;
    for (int calls_n = 0, rc = -1; rc != 0; calls_n++) {
        write_log_and_stop();
        flip("wal-1", RECORD + 70);
        lock(&alpha);
        files_fail(calls_n, FOREVER, EMFILE);
        rc = recover(&alpha, true);
        files_end();
        if (rc != 0 && size_of("wal-1") == -1) {
            assert_non_null(strstr(alpha.fault.what, "wal-1 was quarantined"));
            told_n++;
        }
        stop(&alpha);
        assert_int_equal(files_remove_directory(directory), 0);
        assert_int_equal(mkdir(directory, 0700), 0);
    }
    assert_true(told_n > 0);
}

static void start_with_unreadable_segment(void)
{
    write_log_and_stop();
    files_make_unreadable(path_of("wal-1"));
    assert_int_equal(start(&alpha, true), 0);
    assert_true(zn_logstore_awaits_file(alpha.store));
    assert_int_equal(zn_logstore_error(alpha.store, now_us), EIO);
    EXPECT_FAILING(ZN_WORK_RECOVERY, EIO);
}

STORE(a_start_waits_for_an_unreadable_file)
{
    start_with_unreadable_segment();
    zn_logstore_give_up_file(alpha.store); /* too early */
    EXPECT(NONE);
    assert_int_equal(tick_for(ZN_RAFT_RETRY_US), NONE);
    files_end();
    assert_int_equal(tick_for(2 * ZN_RAFT_RETRY_US), ZN_LOGSTORE_WORKING);
    tick_after(0);
    EXPECT_OK(ZN_LOGSTORE_RECOVERED);
    assert_true(last.recovered.loss_epoch == 0 && alpha.replayed_n == 3);
    assert_false(zn_logstore_awaits_file(alpha.store));
    append(1);
}

STORE(an_unreadable_file_is_quarantined_only_with_permission)
{
    start_with_unreadable_segment();
    assert_int_equal(tick_for((ZN_UNREADABLE_TRIES - 2) * ZN_RAFT_RETRY_US), NONE);
    for (int i = 0; i < 3; i++)
        assert_int_equal(tick_for(ZN_RAFT_RETRY_US), ZN_LOGSTORE_UNREADABLE);
    assert_true(size_of("wal-1") > 0);

    zn_logstore_give_up_file(alpha.store);
    EXPECT(ZN_LOGSTORE_QUARANTINED);
    tick_after(0);
    EXPECT_OK(ZN_LOGSTORE_RECOVERED); /* and nothing says that the disk works again */
    assert_true(last.recovered.loss_epoch != 0 && size_of("wal-1") == -1);
}

STORE(a_start_waits_for_an_unreadable_snapshot)
{
    start_log(&alpha);
    append(3);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    stop(&alpha);
    files_make_unreadable(path_of("snapshot-3"));
    assert_int_equal(start(&alpha, true), 0);
    EXPECT_FAILING(ZN_WORK_RECOVERY, EIO);
    assert_int_equal(tick_for(2 * ZN_UNREADABLE_TRIES * ZN_RAFT_RETRY_US), ZN_LOGSTORE_UNREADABLE);
    zn_logstore_give_up_file(alpha.store);
    EXPECT(ZN_LOGSTORE_QUARANTINED);
    EXPECT_OK(ZN_LOGSTORE_RECOVERED);
    assert_true(last.recovered.loss_epoch != 0 && alpha.replayed_n == 3);
}

/* ---- two logs in one directory ---- */

static void append_to_both(int records_n)
{
    for (int i = 0; i < records_n; i++) {
        give_record(&alpha);
        give_record(&beside);
        settle();
    }
}

static void start_both_logs(void)
{
    start_log(&alpha);
    start_log(&beside);
    append_to_both(3);
}

static void stop_both(void)
{
    stop(&alpha);
    stop(&beside);
}

/* So much that a move is due, with snapshots. */
static void keep_alpha_busy(void)
{
    alpha.body_bytes = 1 << 20;
    for (int i = 1; i <= 100; i++) {
        give_record(&alpha);
        settle();
        if (i % 20 == 0)
            snapshot_and_compact();
    }
}

static void assert_beside_is_whole(uint64_t last_index)
{
    assert_int_equal(start(&beside, false), 0);
    assert_int_equal(beside.replayed_n, last_index);
    assert_int_equal(beside.term, last_index);
    assert_int_equal(beside.found.loss_epoch, 0);
}

STORE(one_write_serves_both_logs)
{
    start_both_logs();
    int calls_n = files_calls();
    append_to_both(1);
    assert_int_equal(files_calls(), calls_n + 1);
    assert_true(alpha.seen_n[ZN_LOGSTORE_APPENDED] == 4 &&
                beside.seen_n[ZN_LOGSTORE_APPENDED] == 4);
    assert_true(last.appended.batch_bytes > 2 * last.appended.bytes);

    files_fail(0, 1, EIO);
    append_to_both(1);
    run_for(ZN_RAFT_RETRY_US);
    assert_true(alpha.seen_n[ZN_LOGSTORE_FAILING] == 1 && beside.seen_n[ZN_LOGSTORE_FAILING] == 1);
    assert_true(alpha.seen_n[ZN_LOGSTORE_APPENDED] == 5 &&
                beside.seen_n[ZN_LOGSTORE_APPENDED] == 5);
    stop_both();
    assert_beside_is_whole(5);
}

STORE(a_log_is_opened_once)
{
    start_log(&alpha);
    beside.log = "";
    assert_int_equal(try_lock(&beside, true), ZMQNET_ESTATE);
    stop(&beside);
    append(1);
}

STORE(another_replica_is_told_whose_directory_it_is)
{
    const struct zn_claim claim = {.replica = "bravo"};
    start_log(&alpha);
    bravo.store =
        zn_logstore_open(&(struct zn_logstore_options){alpha.path, "", wake, .arg = &bravo});
    assert_int_equal(zn_logstore_lock(bravo.store, NULL, &claim, &bravo.fault), ZMQNET_ECONFIG);
    assert_non_null(strstr(bravo.fault.what, "belongs to the replica alpha"));
}

STORE(the_last_log_to_close_frees_the_directory)
{
    struct zn_datadir other;
    struct zn_fault fault;
    start_both_logs();
    give_record(&alpha);
    begin_append(&beside);
    stop(&alpha); /* with its record on the way */
    settle();
    append_to_both(1);
    assert_int_equal(zn_datadir_open(&other, directory, &fault), 0);
    assert_int_equal(zn_datadir_lock(&other, &fault), ZMQNET_ECONFIG);
    zn_datadir_close(&other);
    stop(&beside);
    alpha.has_record = false;
    assert_int_equal(start(&alpha, false), 0);
    assert_int_equal(alpha.replayed_n, 4);
    assert_beside_is_whole(5);
}

static void *stop_in_thread(void *replica)
{
    stop(replica);
    return NULL;
}

STORE(logs_whose_loop_has_never_run_can_be_closed_at_once)
{
    start_both_logs();
    stop_both();
    for (int i = 0; i < 20; i++) {
        pthread_t thread;
        assert_true(start(&alpha, false) == 0 && start(&beside, false) == 0);
        assert_int_equal(pthread_create(&thread, NULL, stop_in_thread, &beside), 0);
        stop(&alpha);
        assert_int_equal(pthread_join(thread, NULL), 0);
    }
}

static void assert_beside_holds_up_nothing(void)
{
    keep_alpha_busy();
    assert_true(size_of("wal-1") == -1 && size_of("raft-other/moved-1") > 0);
    assert_int_equal(size_of("raft-other/moved-2"), -1);
    assert_int_equal(size_of("moved-1"), -1); /* its snapshots do that */
    if (beside.store)
        stop(&beside);
    stop(&alpha);
    assert_beside_is_whole(3);
}

STORE(an_idle_log_holds_up_no_compaction)
{
    start_both_logs();
    assert_beside_holds_up_nothing();
}

STORE(nor_does_a_stopped_one)
{
    start_both_logs();
    zn_logstore_stop(beside.store);
    assert_beside_holds_up_nothing();
}

STORE(nor_a_closed_one)
{
    start_both_logs();
    stop(&beside);
    assert_beside_holds_up_nothing();
}

STORE(nor_one_that_the_program_does_not_open)
{
    start_both_logs();
    stop_both();
    assert_int_equal(start(&alpha, false), 0);
    EXPECT(ZN_LOGSTORE_UNOPENED);
    assert_string_equal(last.fault.file, "raft-other");
    assert_beside_holds_up_nothing();
}

STORE(moved_records_serve_a_follower_and_go_with_a_snapshot)
{
    struct zn_entries_read read = {0};
    start_both_logs();
    beside.body_bytes = 1 << 20;
    for (int i = 0; i < 100; i++) {
        give_record(&beside);
        settle();
    }
    assert_int_equal(size_of("moved-1"), -1); /* the other one needs all segments */
    zn_logstore_adopt_snapshot(beside.store, &(struct zn_raft_snapshot){beside.last_index, 1, 1});
    zn_snapshot_files_compact_records(beside.store);
    settle();
    assert_true(size_of("moved-1") > 0 && size_of("wal-1") == -1);

    read_entries(&read, 2, false);
    EXPECT_OK(ZN_LOGSTORE_ENTRIES_READ);
    assert_int_equal(read.wal.entries.n, 2);
    zn_entries_free(&read.wal.entries);
    snapshot_and_compact();
    assert_true(size_of("moved-1") > 0); /* it has the vote */
    append(1);
    snapshot_and_compact();
    assert_int_equal(size_of("moved-1"), -1);
}

STORE(a_segment_stays_while_it_is_read)
{
    struct zn_entries_read read = {0};
    start_log(&alpha);
    append(100);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    read_entries(&read, 1, false);
    compact();
    while (zn_logstores_turn(&stores, now_us) <= now_us || alpha.store->dir->compactor.is_deleting)
        if (alpha.store->dir->compactor.is_deleting)
            sem_wait(&woken);
    assert_true(size_of("wal-1") > 0);
    EXPECT_OK(ZN_LOGSTORE_ENTRIES_READ);
    EXPECT(NONE);
    assert_int_equal(size_of("wal-1"), -1);
    zn_entries_free(&read.wal.entries);
}

STORE(corrupt_moved_records_are_repaired_from_memory)
{
    start_both_logs();
    stop(&alpha);
    append_to_both(70); /* closes the segment */
    stop(&beside);
    alpha.has_record = false;
    assert_int_equal(start(&alpha, false), 0);
    settle();
    alpha.store->dir->compactor.wal_first = 2;
    settle();
    flip("moved-1", RECORD + 100);
    run_for(PASS_US);
    assert_true(damaged_files().records && !damaged_files().segment);
    repair_all();
    assert_int_equal(size_of("moved-1"), -1);
    stop(&alpha);
    assert_int_equal(start(&alpha, false), 0);
}

/* Alpha runs alone, and the first segment goes bad in the record of one of the logs. */
static void corrupt_beside_unopened_log(off_t offset)
{
    start_both_logs();
    stop_both();
    assert_int_equal(start(&alpha, true), 0);
    flip("wal-1", RECORD + offset);
    run_for(PASS_US);
    assert_int_equal(alpha.seen_n[ZN_LOGSTORE_DAMAGED_FILE], 1);
    repair_all();
    assert_int_equal(size_of("wal-1"), -1);
}

STORE(a_log_that_is_not_open_is_saved_from_a_damaged_segment)
{
    corrupt_beside_unopened_log(100);
    stop(&alpha);
    assert_beside_is_whole(3);
}

STORE(if_its_own_records_are_damaged_it_alone_has_a_loss)
{
    corrupt_beside_unopened_log(350);
    assert_int_equal(alpha.seen_n[ZN_LOGSTORE_ABANDONED], 1);
    const struct zn_datafile segment = zn_datafile_segment(1);
    const struct zn_datafile aside =
        zn_datafile_quarantined(&segment, datadir()->manifest.loss_epoch);
    restart();
    assert_true(alpha.found.loss_epoch == 0 && size_of(aside.name) > 0);
    assert_int_equal(start(&beside, false), ZMQNET_EPROTO);
    stop(&beside);
    assert_int_equal(start(&beside, true), 0);
    EXPECT_AT(&beside, ZN_LOGSTORE_LOSS);
    assert_true(beside.found.loss_epoch != 0);
    zn_logstore_release_quarantine(beside.store);
    EXPECT_AT(&beside, ZN_LOGSTORE_RELEASED);
    assert_int_equal(size_of(aside.name), -1);
}

STORE(a_missing_subdirectory_holds_up_compaction_for_a_minute)
{
    start_both_logs();
    stop(&beside);
    assert_int_equal(files_remove_directory(path_of("raft-other")), 0);
    keep_alpha_busy();
    run_for(ZN_ABANDON_TRIES / 2 * ZN_RAFT_RETRY_US);
    now_us += 3600 * ZN_SECOND; /* failures of long ago do not count */
    run_for((ZN_ABANDON_TRIES - 2) * ZN_RAFT_RETRY_US);
    assert_true(size_of("wal-1") > 0 && alpha.seen_n[ZN_LOGSTORE_FAILING] == 1);
    assert_true(alpha.seen_n[ZN_LOGSTORE_UNOPENED_IS_DAMAGED] > 0);
    run_for(2 * ZN_RAFT_RETRY_US);
    assert_true(size_of("wal-1") == -1 && alpha.seen_n[ZN_LOGSTORE_ABANDONED] == 1);
}

/* A log that has no other member would stay closed for good. */
STORE(an_io_error_costs_a_log_that_is_not_open_nothing)
{
    start_both_logs();
    stop(&beside);
    files_make_unreadable(path_of("raft-other/METADATA"));
    keep_alpha_busy();
    run_for(2 * ZN_ABANDON_TRIES * ZN_RAFT_RETRY_US);
    assert_true(size_of("wal-1") > 0 && alpha.seen_n[ZN_LOGSTORE_FAILING] == 1);
    files_end();
    run_for(2 * ZN_RAFT_RETRY_US);
    assert_int_equal(size_of("wal-1"), -1);
    assert_beside_is_whole(3);
}

/* Not even after another log has let the WAL grow as far as it had been. */
STORE(an_older_wal_is_never_taken_for_the_right_one)
{
    start_both_logs();
    stop_both();
    struct zn_bytes manifest = get_file("MANIFEST");
    assert_int_equal(start(&alpha, true), 0);
    EXPECT(ZN_LOGSTORE_UNOPENED);
    append(2);
    take_snapshot(ZN_SNAPSHOT_FOR_COMPACTION);
    append(1);
    stop(&alpha);
    put_file("MANIFEST", manifest.data, manifest.n);
    zn_bytes_free(&manifest);
    assert_int_equal(unlink(path_of("wal-2")), 0);
    for (uint64_t i = 0; i < 3; i++) {
        assert_int_equal(start(&alpha, false), ZMQNET_EPROTO);
        stop(&alpha);
        assert_beside_is_whole(3 + i);
        give_record(&beside);
        settle();
        stop(&beside);
    }
    assert_int_equal(start(&alpha, true), 0);
    assert_true(alpha.found.loss_epoch != 0);
}

/* It would take its first member id again, without the vote that it has given. */
STORE(metadata_from_before_the_log_began_is_refused)
{
    start_log(&alpha);
    assert_int_equal(start(&beside, true), 0);
    struct zn_bytes early = get_file("raft-other/METADATA");
    stop(&beside);
    start_log(&beside);
    append_to_both(3);
    for (int has_moved = 0; has_moved < 2; has_moved++) {
        if (has_moved)
            keep_alpha_busy();
        stop(&beside);
        struct zn_bytes latest = get_file("raft-other/METADATA");
        put_file("raft-other/METADATA", early.data, early.n);
        assert_int_equal(start(&beside, true), ZMQNET_EPROTO);
        assert_string_equal(beside.fault.what, "it is older than the WAL");
        stop(&beside);
        put_file("raft-other/METADATA", latest.data, latest.n);
        zn_bytes_free(&latest);
        assert_beside_is_whole(3);
    }
    zn_bytes_free(&early);
}

STORE(a_log_without_its_subdirectory_only_joins)
{
    start_both_logs();
    stop_both();
    assert_int_equal(files_remove_directory(path_of("raft-other")), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(try_lock(&beside, false), ZMQNET_EPROTO);
        stop(&beside);
    }
    /* However its first start is cut short. */
    for (int calls_n = 0, rc = -1; rc != 0; calls_n++) {
        files_remove_directory(path_of("raft-other"));
        files_fail(calls_n, FOREVER, EMFILE);
        rc = try_lock(&beside, true);
        files_end();
        assert_true(rc != 0 || zn_logstore_next(beside.store, now_us)->type == ZN_LOGSTORE_LOSS);
        stop(&beside);
        assert_int_equal(start(&beside, true), 0);
        assert_true(zn_logstore_metadata(beside.store)->bootstrap.log_exists);
        assert_true(beside.store->opener.job.has_quarantine); /* of its former records */
        stop(&beside);
    }
    assert_int_equal(start(&beside, true), 0);
    const struct zn_metadata *metadata = zn_logstore_metadata(beside.store);
    assert_true(metadata->bootstrap.log_exists && metadata->origin.group_id == 0 &&
                beside.replayed_n == 0);
    assert_int_equal(start(&alpha, false), 0);
    assert_int_equal(alpha.replayed_n, 3);
}

STORE(an_unreadable_segment_goes_only_if_each_log_can_do_without)
{
    start_both_logs();
    stop_both();
    files_make_unreadable(path_of("wal-1"));
    assert_int_equal(start(&alpha, true), 0);
    assert_int_equal(start(&beside, false), ZMQNET_ESYSTEM);
    stop(&beside);
    assert_int_equal(start(&beside, true), 0);
    for (int i = 0; i < 2 * ZN_UNREADABLE_TRIES; i++) {
        run_for(ZN_RAFT_RETRY_US);
        zn_logstore_give_up_file(i % 2 == 0 ? alpha.store : beside.store); /* in different rounds */
    }
    assert_true(beside.seen_n[ZN_LOGSTORE_FAILING] == 1 &&
                beside.seen_n[ZN_LOGSTORE_UNREADABLE] > 0);
    settle();
    assert_true(size_of("wal-1") > 0);

    zn_logstore_give_up_file(alpha.store);
    run_for(ZN_RAFT_RETRY_US);
    assert_int_equal(size_of("wal-1"), -1);
    assert_true(alpha.seen_n[ZN_LOGSTORE_RECOVERED] == 1 &&
                beside.seen_n[ZN_LOGSTORE_RECOVERED] == 1);
    assert_true(zn_logstore_metadata(alpha.store)->loss_epoch != 0);
    assert_true(zn_logstore_metadata(beside.store)->loss_epoch != 0);
}

static bool is_quarantined(uint64_t number)
{
    const struct zn_datafile segment = zn_datafile_segment(number);
    uint64_t loss_epoch = beside.store->dir->files.manifest.loss_epoch;
    return size_of(zn_datafile_quarantined(&segment, loss_epoch).name) > 0;
}

/* Alpha has a log, and `beside` has only a subdirectory. Alpha gives up the first segment. */
static void recover_late_beside_empty_subdirectory(void)
{
    start_log(&alpha);
    append(3);
    assert_int_equal(start(&beside, true), 0);
    stop_both();
    files_make_unreadable(path_of("wal-1"));
    assert_int_equal(start(&beside, true), 0);
    assert_int_equal(start(&alpha, true), 0);
    run_for(2 * ZN_UNREADABLE_TRIES * ZN_RAFT_RETRY_US);
    zn_logstore_give_up_file(alpha.store);
    run_for(2 * ZN_CHECKPOINT_US);
    assert_true(alpha.seen_n[ZN_LOGSTORE_RECOVERED] == 1 &&
                beside.seen_n[ZN_LOGSTORE_RECOVERED] == 0);
    assert_true(is_quarantined(1));
}

STORE(a_subdirectory_without_a_log_keeps_no_late_quarantine)
{
    recover_late_beside_empty_subdirectory();
    zn_logstore_release_quarantine(alpha.store);
    settle();
    assert_false(is_quarantined(1));
}

STORE(a_quarantine_goes_with_the_last_log_that_needs_it)
{
    recover_late_beside_empty_subdirectory();
    zn_logstore_stop(alpha.store);
    zn_logstore_delete(alpha.store);
    EXPECT_OK(ZN_LOGSTORE_DELETED);
    run_for(2 * ZN_CHECKPOINT_US);
    assert_false(is_quarantined(1));
    assert_int_equal(beside.seen_n[ZN_LOGSTORE_RELEASED], 1);
}

STORE(a_late_recovery_refuses_metadata_from_before_the_log)
{
    start_log(&alpha);
    assert_int_equal(start(&beside, true), 0);
    struct zn_bytes early = get_file("raft-other/METADATA");
    stop(&beside);
    start_log(&beside);
    append_to_both(3);
    stop_both();
    put_file("raft-other/METADATA", early.data, early.n);
    zn_bytes_free(&early);
    files_make_unreadable(path_of("wal-1"));
    assert_true(start(&alpha, true) == 0 && start(&beside, true) == 0);
    files_end();
    run_for(2 * ZN_RAFT_RETRY_US);
    assert_int_equal(beside.seen_n[ZN_LOGSTORE_RECOVERED], 1); /* which reports only failures */
}

STORE(a_log_with_an_unreadable_snapshot_waits_alone)
{
    start_both_logs();
    snapshot_and_compact();
    stop_both();
    files_make_unreadable(path_of("snapshot-3"));
    assert_int_equal(start(&alpha, true), 0);
    assert_beside_is_whole(3);
    append_to_both(1);
    assert_int_equal(beside.seen_n[ZN_LOGSTORE_APPENDED], 1);
    assert_true(zn_logstore_awaits_file(alpha.store) &&
                zn_logstore_error(beside.store, now_us) == 0);
    files_end();
    run_for(2 * ZN_RAFT_RETRY_US);
    assert_int_equal(alpha.seen_n[ZN_LOGSTORE_RECOVERED], 1);
}

STORE(a_log_whose_records_move_while_it_waits_loses_nothing)
{
    start_both_logs();
    snapshot_and_compact();
    append_to_both(2);
    stop_both();
    alpha.log = OTHER; /* the helpers keep only alpha busy */
    beside.log = "";
    files_make_unreadable(path_of("snapshot-3"));
    assert_int_equal(start(&beside, true), 0);
    assert_int_equal(start(&alpha, true), 0);
    keep_alpha_busy();
    assert_true(size_of("raft/moved-1") > 0 && zn_logstore_awaits_file(beside.store));
    files_end();
    run_for(2 * ZN_RAFT_RETRY_US);
    assert_true(beside.seen_n[ZN_LOGSTORE_RECOVERED] == 1 && beside.last_index == 5);
    assert_int_equal(zn_logstore_metadata(beside.store)->loss_epoch, 0);
}
