/* SPDX-License-Identifier: MIT */
/*
 * A replica with a large state in memory: log_large PEERS NAME DATA_DIR MIB RATE
 *
 * Prints "ready" when the replica has caught up, and "saved" for each snapshot of its state. With a RATE, it appends so many
 * entries a second, each of which changes a page of the state, and prints a line of JSON each second: how many were
 * applied, how many took 10 ms more than the disk, and the longest time in which none was applied. What
 * the disk takes at this moment is the sync of a thread with a file of its own, twice: an entry waits for the sync that goes
 * on, and for its own.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "log.h"
#include "zmqnet_raft.h"

#include "base/units.h"

#define PAGE_BYTES 4096
#define LATE_US (10 * ZN_MS)
#define SYNCS_MAX 1024
#define SNAPSHOT_ENTRIES 65536 /* far more often than the log would, to see the pauses */

static const struct zmqnet_raft_call call = {.timeout_ms = 10000};
static zmqnet_raft *raft;
static uint8_t *state;
static size_t state_bytes;
static uint64_t snapshot_phase; /* by the first letter of the name */
static struct {                 /* of a second; used by callbacks only */
    uint64_t begin_us, last_us, pause_us;
    unsigned writes, late;
} seen;
static struct {                        /* the last syncs, one each millisecond or so */
    _Atomic uint64_t begin_us, end_us; /* end_us 0: it goes on */
} syncs[SYNCS_MAX];

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    size_t page = entry->index * 2654435761u % (state_bytes / PAGE_BYTES);
    memcpy(state + page * PAGE_BYTES, &entry->index, sizeof entry->index);
    if ((entry->index + snapshot_phase) % SNAPSHOT_ENTRIES == 0)
        zmqnet_raft_snapshot(raft);
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    int rc = fwrite(state, state_bytes, 1, to) == 1 ? 0 : -1;
    dprintf(STDOUT_FILENO, "saved\n");
    return rc;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    (void)arg;
    return fread(state, state_bytes, 1, from) == 1 ? 0 : -1;
}

static void *sync_on(void *path)
{
    static const alignas(PAGE_BYTES) uint8_t page[PAGE_BYTES];
    int fd = open(path, O_CREAT | O_WRONLY | O_DIRECT | O_DSYNC, 0600);
    for (unsigned i = 0;; i = (i + 1) % SYNCS_MAX) {
        syncs[i].begin_us = zn_clock_us();
        syncs[i].end_us = 0;
        if (pwrite(fd, page, sizeof page, 0) != sizeof page)
            log_fail(path, "cannot be written");
        syncs[i].end_us = zn_clock_us();
        usleep(1000);
    }
}

/* The longest sync since then. */
static uint64_t sync_us(uint64_t since_us, uint64_t now_us)
{
    uint64_t longest = 0;
    for (unsigned i = 0; i < SYNCS_MAX; i++) {
        uint64_t begin = syncs[i].begin_us, end = syncs[i].end_us;
        end = end == 0 ? now_us : end;
        if (begin > 0 && end > since_us && end > begin && end - begin > longest)
            longest = end - begin;
    }
    return longest;
}

static void done(const zmqnet_result *result, void *begun_us)
{
    struct zmqnet_raft_status status;
    uint64_t now_us = zn_clock_us(), took_us = now_us - (uintptr_t)begun_us;
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    seen.writes++;
    seen.late += took_us > LATE_US && took_us > LATE_US + 2 * sync_us((uintptr_t)begun_us, now_us);
    if (seen.last_us != 0 && now_us - seen.last_us > seen.pause_us)
        seen.pause_us = now_us - seen.last_us;
    seen.last_us = now_us;
    if (now_us < seen.begin_us + ZN_SECOND)
        return;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    printf("{\"writes\":%u,\"late\":%u,\"pause_us\":%" PRIu64 ",\"leader\":\"%s\"}\n", seen.writes,
           seen.late, seen.pause_us, status.leader);
    seen.begin_us = now_us;
    seen.pause_us = seen.writes = seen.late = 0;
}

/* Each entry has its time. One that meets backpressure waits, and is late. */
[[noreturn]] static void append(unsigned rate)
{
    static const char body[LOG_ENTRY_BYTES];
    uint64_t due_us = zn_clock_us();
    for (;; usleep(1000)) {
        int rc = 0;
        for (; rc == 0 && due_us <= zn_clock_us(); due_us += rc == 0 ? ZN_SECOND / rate : 0)
            rc = zmqnet_raft_append_async(raft, body, sizeof body, &call, done,
                                          (void *)(uintptr_t)due_us);
        if (rc != 0 && rc != ZMQNET_EFULL)
            log_fail("an append", zmqnet_error_text(rc));
    }
}

static bool is_ready(void)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    return status.ready;
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    zmqnet_node *node;
    if (argc != 6)
        return 2;
    unsigned rate = log_number(argv[5]);
    state_bytes = (size_t)log_number(argv[4]) << 20;
    snapshot_phase = (uint64_t)argv[2][0] * SNAPSHOT_ENTRIES / 3;
    state = malloc(state_bytes);
    if (!state)
        log_fail(argv[2], "out of memory");
    memset(state, 1, state_bytes);
    setvbuf(stdout, NULL, _IOLBF, 0);
    const struct zmqnet_options options = {.name = argv[2],
                                           .key = getenv("KEY"),
                                           .on_reload = zmqnet_reload_file,
                                           .reload_arg = argv[1]};
    const struct zmqnet_raft_options log = {
        .data_dir = argv[3], .apply = apply, .save = save, .load = restore, .clients = true};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        log_fail(argv[2], diag.text);
    while (!is_ready())
        usleep(10000);
    printf("ready\n");
    char path[PATH_MAX];
    pthread_t syncing;
    snprintf(path, sizeof path, "%s.sync", argv[3]);
    if (rate > 0 && pthread_create(&syncing, NULL, sync_on, path) == 0)
        append(rate);
    pause();
    return 0;
}
