/* SPDX-License-Identifier: MIT */
/*
 * A replica of zmqnet's replicated log under load:
 *
 *     log_zmqnet PEERS NAME DATA_DIR OPEN MS loop|thread load|large|broadcasts|reads|hashes|transactions
 *
 * The replica that is the leader keeps OPEN appends open for MS, counts the commits, and prints a line of JSON. `apply`
 * runs in the node's loop, or in a thread of its own. `large` entries have 64 KiB. With `broadcasts`, the leader also
 * broadcasts, and prints how long that takes. With `reads`, it has a lease, and reads its state instead. With `hashes`, each
 * entry costs LOG_HASHES times more of the hash with which replicas compare their states. With
 * `transactions`, each append is a transaction that reads and writes one of COUNTERS_N small
 * records.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/histogram.h"
#include "base/units.h"
#include "log.h"
#include "zmqnet_raft.h"

#define COUNTERS_N 1000

static const struct zmqnet_raft_call call = {.timeout_ms = 10000};
static zmqnet_raft *raft;
static struct log_load load;
static size_t entry_bytes = LOG_ENTRY_BYTES;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry, (void)reply, (void)reply_bytes, (void)arg;
    return 0;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    uint64_t key = request->id.seq % COUNTERS_N, count = 0;
    struct zmqnet_record record;
    if (zmqnet_txn_get(txn, &key, sizeof key, &record))
        memcpy(&count, record.value, sizeof count);
    count++;
    return zmqnet_txn_put(txn, &key, sizeof key, &count, sizeof count);
}

static int save(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    (void)from, (void)arg;
    return 0;
}

static uint64_t hash_often(void *arg)
{
    static const char body[LOG_ENTRY_BYTES];
    uint64_t sum = 0;
    (void)arg;
    for (int i = 0; i < LOG_HASHES; i++)
        sum = XXH3_64bits_withSeed(body, sizeof body, sum);
    return sum;
}

static void append(void);

static void done(const zmqnet_result *result, void *arg)
{
    (void)arg;
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    log_committed(&load);
    append();
}

static void append(void)
{
    static const char body[LOG_LARGE_BYTES];
    int rc = zmqnet_raft_append_async(raft, body, entry_bytes, &call, done, NULL);
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

static void ask(void);

static void answered(int status, void *arg)
{
    (void)arg;
    if (status != 0)
        log_fail("a read", zmqnet_error_text(status));
    log_committed(&load);
    ask();
}

static void ask(void)
{
    int rc = zmqnet_raft_read_async(raft, &call, answered, NULL);
    if (rc != 0)
        log_fail("a read", zmqnet_error_text(rc));
}

/* The leader broadcasts, one message after the other, beside the appends. */
static void broadcast(zmqnet_node *node, unsigned ms)
{
    static const struct zmqnet_call majority = {.quorum = ZMQNET_QUORUM_MAJORITY};
    static struct zn_histogram times_us;
    uint64_t begin_us = zn_clock_us() + LOG_WARMUP_US, end_us = begin_us + ms * ZN_MS;
    for (uint64_t now_us = 0; now_us < end_us;) {
        zmqnet_receipt *receipt;
        int rc = zmqnet_broadcast(node, "x", 1, &majority, &receipt);
        if (rc != 0)
            log_fail("a broadcast", zmqnet_error_text(rc));
        now_us = zn_clock_us();
        if (now_us >= begin_us)
            zn_histogram_record(&times_us, receipt->elapsed_us);
        zmqnet_receipt_free(&receipt);
    }
    printf("{\"rate\":%.1f,\"broadcast_us\":%" PRIu64 "}\n", (double)load.commits * 1e3 / ms,
           zn_histogram_quantile(&times_us, 500000));
    fflush(stdout);
    _Exit(0);
}

static bool leads(const char *name)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    return strcmp(status.leader, name) == 0 && status.commit_index > 0;
}

static int acknowledge(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)node, (void)message, (void)arg;
    return 0;
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    zmqnet_node *node;
    if (argc != 8)
        return 2;
    unsigned open = log_number(argv[4]), ms = log_number(argv[5]);
    bool broadcasts = strcmp(argv[7], "broadcasts") == 0, reads = strcmp(argv[7], "reads") == 0;
    if (strcmp(argv[7], "large") == 0)
        entry_bytes = LOG_LARGE_BYTES;
    const struct zmqnet_options options = {.name = argv[2], .handler = acknowledge};
    struct zmqnet_raft_options log = {.data_dir = argv[3],
                                      .apply = apply,
                                      .save = save,
                                      .load = restore,
                                      .apply_in_loop = strcmp(argv[6], "loop") == 0,
                                      .digest = strcmp(argv[7], "hashes") == 0 ? hash_often : NULL,
                                      .leases = reads};
    if (strcmp(argv[7], "transactions") == 0)
        log = (struct zmqnet_raft_options){
            .data_dir = log.data_dir, .execute = execute, .apply_in_loop = log.apply_in_loop};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        log_fail(argv[2], diag.text);
    while (!leads(argv[2]))
        usleep(10000);
    log_begin(&load, broadcasts ? 10 * ms : ms);
    for (; open > 0; open--)
        reads ? ask() : append();
    if (broadcasts)
        broadcast(node, ms);
    pause();
    return 0;
}
