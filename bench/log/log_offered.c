/* SPDX-License-Identifier: MIT */
/*
 * One client offers a log a load, which may be more than the log can take:
 *
 *     log_offered serve PEERS NAME DATA_DIR APPLY_US
 *     log_offered rate PEERS PER_SECOND MS BYTES
 *     log_offered open PEERS OPEN MS BYTES
 *
 * `serve` is a replica whose `apply` waits for APPLY_US. `rate` is an open loop: appends begin on a
 * fixed schedule, whatever has become of earlier ones, and latency counts from the scheduled time,
 * which avoids coordinated omission. `open` is a closed loop, which keeps OPEN appends open.
 * In a mesh with keys, the variable KEY_FILE names the key of the process.
 *
 * A client prints "loading" when the load begins, and after MS a line of JSON: appends a second that
 * have succeeded, were refused, and have ended otherwise; and the latency of the first kind.
 * If the variable SLOW_US is set, a line "slow DUE END" for each append that took longer precedes
 * the JSON. These times and `start_us` in the JSON are microseconds of the monotonic clock.
 */
#include <pthread.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/histogram.h"
#include "base/units.h"
#include "log.h"
#include "zmqnet_raft.h"

#define SLOW_MAX 100000

static zmqnet_node *node;

/* ---- a replica ---- */

static unsigned apply_us;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry, (void)reply, (void)reply_bytes, (void)arg;
    if (apply_us > 0)
        usleep(apply_us);
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static void open_log(const char *data_dir)
{
    const struct zmqnet_raft_options log = {
        .data_dir = data_dir, .apply = apply, .save = save, .load = restore, .clients = true};
    struct zmqnet_diag diag;
    zmqnet_raft *raft;
    if (zmqnet_raft_open(&raft, node, &log, &diag) != 0)
        log_fail(data_dir, diag.text);
}

/* ---- the client ---- */

static const struct zmqnet_raft_call call = {.timeout_ms = 1000};
static size_t entry_bytes;
static bool is_closed_loop;
static uint64_t start_us; /* of the warm-up */
static uint64_t slow_us = UINT64_MAX;

/* Of the appends that have ended after the warm-up. */
static struct {
    struct zn_histogram latency_us;
    uint64_t refused, failed;
    struct {
        uint64_t due_us, end_us;
    } slow[SLOW_MAX];
    unsigned slow_n;
} ended;
static pthread_mutex_t ended_lock = PTHREAD_MUTEX_INITIALIZER;

static uint64_t elapsed_us(void) { return zn_clock_us() - start_us; }

static void sleep_until(uint64_t due_us)
{
    const struct timespec due = zn_timespec(start_us + due_us);
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
}

static void count(int status, uint64_t due_us)
{
    uint64_t now_us = elapsed_us();
    if (now_us < LOG_WARMUP_US)
        return;
    pthread_mutex_lock(&ended_lock);
    if (status == 0)
        zn_histogram_record(&ended.latency_us, now_us - due_us);
    else if (status == ZMQNET_EFULL)
        ended.refused++;
    else
        ended.failed++;
    if (now_us - due_us > slow_us && ended.slow_n < SLOW_MAX) {
        ended.slow[ended.slow_n].due_us = start_us + due_us;
        ended.slow[ended.slow_n++].end_us = start_us + now_us;
    }
    pthread_mutex_unlock(&ended_lock);
}

static void append(uint64_t due_us);

static void done(const zmqnet_result *result, void *due_us)
{
    count(result->status, (uintptr_t)due_us);
    if (is_closed_loop)
        append(elapsed_us());
}

static void append(uint64_t due_us)
{
    static char body[ZMQNET_ENTRY_MAX];
    void *arg = (void *)(uintptr_t)due_us;
    int rc = zmqnet_raft_submit_async(node, NULL, body, entry_bytes, &call, done, arg);
    if (rc != 0)
        count(rc, due_us);
}

static void offer(unsigned per_second, uint64_t end_us)
{
    prctl(PR_SET_TIMERSLACK, 1); /* the default would add 50 us to each latency */
    for (uint64_t i = 0, now_us; (now_us = elapsed_us()) < end_us; i++) {
        uint64_t due_us = i * ZN_SECOND / per_second;
        if (due_us > now_us)
            sleep_until(due_us);
        append(due_us);
    }
}

static void print_result(void)
{
    pthread_mutex_lock(&ended_lock);
    double seconds = (double)(elapsed_us() - LOG_WARMUP_US) / 1e6;
    for (unsigned i = 0; i < ended.slow_n; i++)
        printf("slow %" PRIu64 " %" PRIu64 "\n", ended.slow[i].due_us, ended.slow[i].end_us);
    printf("{\"rate\":%.1f,\"refused\":%.1f,\"failed\":%.1f,\"p50_us\":%" PRIu64
           ",\"p99_us\":%" PRIu64 ",\"start_us\":%" PRIu64 "}\n",
           (double)ended.latency_us.count / seconds, (double)ended.refused / seconds,
           (double)ended.failed / seconds, zn_histogram_quantile(&ended.latency_us, 500000),
           zn_histogram_quantile(&ended.latency_us, 990000), start_us);
    pthread_mutex_unlock(&ended_lock);
}

static void run_client(unsigned load, unsigned ms)
{
    while (zmqnet_raft_submit(node, NULL, NULL, 0, &call, NULL) != 0)
        usleep(10000);
    puts("loading");
    start_us = zn_clock_us();
    uint64_t end_us = LOG_WARMUP_US + ms * ZN_MS;
    if (is_closed_loop) {
        for (unsigned i = 0; i < load; i++)
            append(0);
        sleep_until(end_us);
    } else {
        offer(load, end_us);
    }
    print_result();
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    if (argc != 6)
        return 2;
    bool serves = strcmp(argv[1], "serve") == 0;
    const struct zmqnet_options options = {.name = serves ? argv[3] : NULL,
                                           .key = getenv("KEY_FILE")};
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (zmqnet_peers_load(argv[2], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0)
        log_fail(argv[2], diag.text);
    if (serves) {
        apply_us = log_number(argv[5]);
        open_log(argv[4]);
    }
    if (zmqnet_start(node) != 0)
        log_fail(argv[2], "zmqnet_start");
    while (serves)
        pause();

    is_closed_loop = strcmp(argv[1], "open") == 0;
    entry_bytes = log_number(argv[5]);
    const char *slow = getenv("SLOW_US");
    if (slow)
        slow_us = log_number(slow);
    unsigned load = log_number(argv[3]);
    if (load == 0 || entry_bytes > ZMQNET_ENTRY_MAX)
        return 2;
    run_client(load, log_number(argv[4]));
    _Exit(0);
}
