/* SPDX-License-Identifier: MIT */
/*
 * A replica of zmqnet's replicated log under load:
 *
 *     log_zmqnet PEERS NAME DATA_DIR OPEN MS loop|thread load|large|transactions
 *
 * The replica that is the leader keeps OPEN appends open for MS, counts the commits, and prints a line of JSON. `apply`
 * runs in the node's loop, or in a thread of its own. `large` entries have 64 KiB.
 * With `transactions`, each append is a transaction that reads and writes one of COUNTERS_N small records.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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

static bool leads(const char *name)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    return strcmp(status.leader, name) == 0 && status.commit_index > 0;
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    zmqnet_node *node;
    if (argc != 8)
        return 2;
    unsigned open = log_number(argv[4]), ms = log_number(argv[5]);
    if (strcmp(argv[7], "large") == 0)
        entry_bytes = LOG_LARGE_BYTES;
    const struct zmqnet_options options = {.name = argv[2]};
    struct zmqnet_raft_options log = {.data_dir = argv[3],
                                      .apply = apply,
                                      .save = save,
                                      .load = restore,
                                      .apply_in_loop = strcmp(argv[6], "loop") == 0};
    if (strcmp(argv[7], "transactions") == 0)
        log = (struct zmqnet_raft_options){
            .data_dir = log.data_dir, .execute = execute, .apply_in_loop = log.apply_in_loop};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        log_fail(argv[2], diag.text);
    while (!leads(argv[2]))
        usleep(10000);
    log_begin(&load, ms);
    for (; open > 0; open--)
        append();
    pause();
    return 0;
}
