/* SPDX-License-Identifier: MIT */
/*
 * A replica of a transactional log with many records: log_records PEERS NAME DATA_DIR RECORDS
 *
 * The leader imports the records in one transaction. Then it keeps some appends in flight, each of
 * which replaces a record. After a while it takes a snapshot. It prints a line of JSON with the
 * time of the import, and with the longest append before and during the snapshot.
 */
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "log.h"
#include "zmqnet_raft.h"

#include "base/units.h"

#define VALUE_BYTES 200
#define IN_FLIGHT_N 8
#define SETTLE_US (10 * ZN_SECOND) /* for the snapshots that the import causes */
#define CONTROL_US (2 * ZN_SECOND)
#define CLEANUP_US (500 * ZN_MS) /* after a snapshot, its clone and the old files are freed */

static const struct zmqnet_raft_call call = {.timeout_ms = 120000};
static zmqnet_raft *raft;
static uint64_t records_n;
static atomic_ullong longest_us;

static void put(zmqnet_txn *txn, uint64_t number)
{
    static const char value[VALUE_BYTES];
    zmqnet_txn_put(txn, &number, sizeof number, value, sizeof value);
}

/* An empty request is the import. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    if (request->body_bytes > 0)
        put(txn, request->index * 2654435761u % records_n);
    for (uint64_t i = 0; i < records_n && request->body_bytes == 0; i++)
        put(txn, i);
    return 0;
}

static void append(void);

static void done(const zmqnet_result *result, void *begun_us)
{
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    uint64_t took_us = zn_clock_us() - (uintptr_t)begun_us;
    if (took_us > longest_us)
        longest_us = took_us;
    append();
}

static void append(void)
{
    int rc = zmqnet_raft_append_async(raft, "x", 1, &call, done, (void *)(uintptr_t)zn_clock_us());
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

static struct zmqnet_raft_status status(void)
{
    struct zmqnet_raft_status now;
    zmqnet_raft_status_get(raft, &now, sizeof now);
    return now;
}

static void measure(void)
{
    zmqnet_result *result = NULL;
    uint64_t begin_us = zn_clock_us();
    int rc = zmqnet_raft_append(raft, NULL, 0, &call, &result);
    if (rc != 0)
        log_fail("the import", zmqnet_error_text(rc));
    uint64_t import_us = zn_clock_us() - begin_us;
    usleep(SETTLE_US);

    for (int i = 0; i < IN_FLIGHT_N; i++)
        append();
    usleep(CONTROL_US);
    uint64_t before_us = atomic_exchange(&longest_us, 0);

    uint64_t index = status().applied_index;
    begin_us = zn_clock_us();
    zmqnet_raft_snapshot(raft);
    while (status().snapshot_index < index)
        usleep(10000);
    uint64_t snapshot_us = zn_clock_us() - begin_us;
    usleep(CLEANUP_US);
    printf("{\"import_us\":%" PRIu64 ",\"snapshot_us\":%" PRIu64 ",\"before_us\":%" PRIu64
           ",\"during_us\":%llu}\n",
           import_us, snapshot_us, before_us, atomic_load(&longest_us));
    fflush(stdout);
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    zmqnet_node *node;
    if (argc != 5)
        return 2;
    records_n = log_number(argv[4]);
    const struct zmqnet_options options = {.name = argv[2]};
    const struct zmqnet_raft_options log = {.data_dir = argv[3], .execute = execute};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        log_fail(argv[2], diag.text);
    while (strcmp(status().leader, argv[2]) != 0 || status().commit_index == 0)
        usleep(10000);
    measure();
    _Exit(0);
}
