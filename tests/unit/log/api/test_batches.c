/* SPDX-License-Identifier: MIT */
/*
 * Batched runs of the applier (log/apply/applier.h), in a log of one member whose `done` appends again.
 * The library's clock stands still, so entries count as quick on any machine.
 */
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "allocs.h"
#include "base/units.h"
#include "files.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/host/log.h"
#include "log/protocols/limits.h"
#include "os/clock.h"
#include "ports.h"
#include "unit.h"

#define OK(call) assert_int_equal(call, 0)
#define OPEN_N 500
#define TIMEOUT_MS 60000

static char data_dir[64];
static zmqnet_node *node;
static zmqnet_raft *raft;

static struct program {
    atomic_ullong frozen_us; /* 0: the clock runs */
    atomic_uint readings_n;
    atomic_uint started_n, ended_n;
    atomic_bool must_hang, hangs;
} program;

/* Takes the place of the function of libc. */
int clock_gettime(clockid_t clock, struct timespec *now)
{
    uint64_t frozen_us = program.frozen_us;
    if (clock != ZN_CLOCK || frozen_us == 0)
        return (int)syscall(SYS_clock_gettime, clock, now);
    program.readings_n++;
    *now = zn_timespec(frozen_us);
    return 0;
}

/* ---- the program ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry, (void)reply, (void)reply_bytes, (void)arg;
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static void append(zmqnet_raft *log, zmqnet_raft_done *done)
{
    const struct zmqnet_raft_call call = {.timeout_ms = TIMEOUT_MS};
    if (zmqnet_raft_append_async(log, "x", 1, &call, done, log) == 0 && done)
        program.started_n++;
}

static void append_again(const zmqnet_result *result, void *arg)
{
    zmqnet_raft *log = arg;
    (void)result;
    program.ended_n++;
    append(log, append_again);
    if (!program.must_hang || log->group->applier.batch_end_us == 0)
        return;
    append(log, NULL); /* for zmqnet_take() */
    program.hangs = true;
    while (program.must_hang)
        poll(NULL, 0, 1);
}

/* ---- its replica, which the test drives ---- */

static void turn(void)
{
    if (poll(&(struct pollfd){.fd = zmqnet_fd(node), .events = POLLIN}, 1, 1) == 1)
        OK(zmqnet_process(node));
}

static void commit(unsigned n)
{
    for (unsigned until_n = program.ended_n + n; program.ended_n < until_n;)
        turn();
}

static void pass_time(uint64_t duration_us)
{
    program.frozen_us += duration_us;
    OK(zmqnet_process(node));
}

static struct zmqnet_raft_status status(void)
{
    struct zmqnet_raft_status now;
    zmqnet_raft_status_get(raft, &now, sizeof now);
    return now;
}

static void start(bool apply_in_loop)
{
    alarm(120); /* the deadline of every wait */
    program = (struct program){0};
    snprintf(data_dir, sizeof data_dir, "/tmp/zmqnet-log-XXXXXX");
    assert_non_null(mkdtemp(data_dir));
    char text[128];
    zmqnet_peers *file;
    snprintf(text, sizeof text,
             "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.1:%u\"}]}",
             ports_take());
    OK(zmqnet_peers_parse(text, strlen(text), &file, NULL, 0, NULL));
    const struct zmqnet_options own = {
        .name = "alpha", .queued = true, .stop_snapshot_ms = ZMQNET_NO_SNAPSHOT};
    OK(zmqnet_open(&node, file, &own, NULL));
    zmqnet_peers_free(&file);
    const struct zmqnet_raft_options options = {
        .data_dir = data_dir,
        .apply = apply,
        .save = save,
        .load = load,
        .apply_in_loop = apply_in_loop,
    };
    OK(zmqnet_raft_open(&raft, node, &options, NULL));
    while (!status().ready)
        turn();
    program.frozen_us = zn_clock_us();
    for (int i = 0; i < OPEN_N; i++)
        append(raft, append_again);
    do {
        commit(4 * OPEN_N); /* past the slow start, and the pace of the first entries */
    } while (raft->group->admission_driver.queue.apply_ns > ZN_APPLIER_BATCH_ENTRY_NS_MAX);
}

static void stop(void)
{
    OK(zmqnet_stop(node, 0));
    while (zmqnet_process(node) == 0)
        program.frozen_us += ZN_MS;
}

static void finish(void)
{
    program.must_hang = false;
    stop();
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    files_remove_directory(data_dir);
    assert_int_equal(program.ended_n, program.started_n);
}

/* ---- costs ---- */

static void count_costs(bool apply_in_loop)
{
    enum { COMMITS_N = 20 * OPEN_N };
    start(apply_in_loop);
    size_t allocs_before = allocs_calls();
    program.readings_n = 0;
    commit(COMMITS_N);
    size_t allocs_n = allocs_calls() - allocs_before;
    unsigned readings_n = program.readings_n;
    finish();
    assert_in_range(allocs_n, 1, COMMITS_N / 4);
    assert_in_range(readings_n, 1, COMMITS_N / 2);
}

TEST(entries_share_allocations_and_clock_readings_in_the_loop) { count_costs(true); }

TEST(entries_share_allocations_and_clock_readings_in_the_thread) { count_costs(false); }

/* ---- a callback that hangs after it has appended ---- */

static void hang_in_batch(void)
{
    start(false);
    program.must_hang = true;
    while (!program.hangs)
        turn();
}

/* Of that append; 1: it is still open. */
static int take_status(void)
{
    struct zmqnet_item item;
    if (zmqnet_take(node, ZMQNET_QUEUE_RESULTS, &item, 1, 0) != 1)
        return 1;
    zmqnet_result *result = item.data;
    zmqnet_result_free(&result);
    return item.status;
}

TEST(the_loop_keeps_the_time_of_a_batch)
{
    hang_in_batch();
    pass_time(ZN_APPLIER_SLICE_US);
    pass_time(TIMEOUT_MS * ZN_MS - ZN_APPLIER_SLICE_US - 1);
    assert_string_equal(status().stuck, "done");
    assert_int_equal(take_status(), 1);
    pass_time(ZN_APPLIER_SLICE_US + 1);
    assert_true(take_status() < 0);

    program.must_hang = false;
    commit(2 * OPEN_N);
    assert_string_equal(status().stuck, "");
    finish();
}

TEST(a_stop_ends_the_appends_of_a_batch)
{
    hang_in_batch();
    stop();
    assert_int_equal(take_status(), ZMQNET_ECLOSED);
    finish();
}
