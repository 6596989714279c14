/* SPDX-License-Identifier: MIT */
/*
 * What a commit costs with a state of some size: log_growth PEERS NAME DATA_DIR MIB MS
 *
 * The leader keeps 4000 appends open, each of which changes a page of the state. A replica measures
 * from one of its snapshots to a later one, for MS at least, prints a line of JSON, and exits.
 */
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "log.h"
#include "zmqnet_raft.h"

#include "base/units.h"

#define PAGE_BYTES 4096
#define OPEN 4000
/* The first one tells the size of the state. By the second, the WAL has grown to its length. */
#define WARMUP_SNAPSHOTS 2
#define SNAPSHOTS_MIN 2

static zmqnet_raft *raft;
static uint8_t *state;
static size_t pages_n;
static unsigned open_n, open_max; /* used by callbacks only */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    state[entry->index * 2654435761u % pages_n * PAGE_BYTES]++;
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    return fwrite(state, PAGE_BYTES, pages_n, to) == pages_n ? 0 : -1;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot, (void)arg;
    return fread(state, PAGE_BYTES, pages_n, from) == pages_n ? 0 : -1;
}

static zmqnet_raft_done done;

static void append(void)
{
    static const char body[LOG_ENTRY_BYTES];
    static const struct zmqnet_raft_call call = {.timeout_ms = 10000};
    for (; open_n < open_max; open_n++) {
        int rc = zmqnet_raft_append_async(raft, body, sizeof body, &call, done, NULL);
        if (rc != 0)
            log_fail("an append", zmqnet_error_text(rc));
    }
}

static void done(const zmqnet_result *result, void *arg)
{
    (void)result, (void)arg; /* only applied entries count */
    open_n--;
    append();
}

static void on_leadership(uint64_t term, void *arg)
{
    (void)arg;
    open_max = term != 0 ? OPEN : 0;
    append();
}

struct sample {
    uint64_t at_us, applied, written_bytes;
};

static uint64_t written_bytes(int who)
{
    struct rusage usage;
    getrusage(who, &usage);
    return 512 * (uint64_t)usage.ru_oublock;
}

static struct sample await_snapshots(int n)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    while (n > 0) {
        uint64_t before = status.snapshot_index;
        usleep(10000);
        zmqnet_raft_status_get(raft, &status, sizeof status);
        if (status.snapshot_failures > 0)
            log_fail("a snapshot", "has failed");
        n -= status.snapshot_index != before;
    }
    return (struct sample){zn_clock_us(), status.applied_index,
                           written_bytes(RUSAGE_SELF) + written_bytes(RUSAGE_CHILDREN)};
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    zmqnet_node *node;
    if (argc != 6 || log_number(argv[4]) == 0)
        return 2;
    pages_n = ((size_t)log_number(argv[4]) << 20) / PAGE_BYTES;
    state = malloc(pages_n * PAGE_BYTES);
    if (!state)
        log_fail(argv[2], "out of memory");
    memset(state, 1, pages_n * PAGE_BYTES);
    const struct zmqnet_options options = {.name = argv[2]};
    const struct zmqnet_raft_options log = {.data_dir = argv[3],
                                            .apply = apply,
                                            .save = save,
                                            .load = restore,
                                            .on_leadership = on_leadership,
                                            .apply_in_loop = true};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        log_fail(argv[2], diag.text);

    const struct sample first = await_snapshots(WARMUP_SNAPSHOTS);
    struct sample last = await_snapshots(SNAPSHOTS_MIN);
    while (last.at_us < first.at_us + log_number(argv[5]) * ZN_MS)
        last = await_snapshots(1);
    double commits = (double)(last.applied - first.applied);
    printf("{\"rate\":%.1f,\"disk_bytes\":%.1f}\n",
           commits * 1e6 / (double)(last.at_us - first.at_us),
           (double)(last.written_bytes - first.written_bytes) / commits);
    fflush(stdout);
    _Exit(0);
}
