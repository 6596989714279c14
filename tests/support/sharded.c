/* SPDX-License-Identifier: MIT */
/*
 * A replica of the sharded log "kv" that takes its snapshots with fork(), and counts what it costs.
 *
 * use: sharded PEERS NAME FOLDER
 *
 * Prints "syncs N" when the log is open, "ready NAME", "fork" for each fork(), and a line for each
 * event. SIGUSR1 asks for a snapshot of all shards. SIGTERM stops the replica. SIGUSR2 appends
 * $ROUNDS entries to each shard, with $REPLY_BYTES in each reply, and then prints "appended".
 * With $PLAIN_LOGS, the replica also opens so many plain logs, and SIGUSR1 saves those too.
 *
 * After the entry "fail", "crash" or "hang", the shard's `save` does that. The `apply` of the entry
 * "block" asks for the shard's snapshot, prints "blocked" and never returns.
 */
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "zmqnet_raft.h"

#define IN_FLIGHT 64
#define PLAIN_LOGS_MAX 32

struct state {
    char last[8];     /* the beginning of the last entry */
    bool is_applying; /* `save` must never see this */
    zmqnet_raft *shard;
};

static atomic_long syncs_n;
static size_t padding_bytes;
static sem_t room;

int fsync(int fd)
{
    syncs_n++;
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    syncs_n++;
    return (int)syscall(SYS_fdatasync, fd);
}

static unsigned setting(const char *name, unsigned otherwise)
{
    return getenv(name) ? (unsigned)strtoul(getenv(name), NULL, 10) : otherwise;
}

static void note_fork(void) { (void)!write(STDOUT_FILENO, "fork\n", 5); }

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    static char padding[ZMQNET_ENTRY_MAX];
    struct state *state = arg;
    state->is_applying = true;
    snprintf(state->last, sizeof state->last, "%.*s", (int)entry->body_bytes,
             (const char *)entry->body);
    if (strcmp(state->last, "block") == 0) {
        zmqnet_raft_snapshot(state->shard);
        puts("blocked");
        for (;;)
            pause();
    }
    *reply = padding;
    *reply_bytes = padding_bytes;
    state->is_applying = false;
    return 0;
}

static int save(FILE *to, void *arg)
{
    const struct state *state = arg;
    if (state->is_applying || strcmp(state->last, "crash") == 0)
        raise(SIGKILL);
    while (strcmp(state->last, "hang") == 0)
        pause();
    return strcmp(state->last, "fail") != 0 && fputs(state->last, to) >= 0 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static int create_shard(const struct zmqnet_shard *shard, void **out, void *arg)
{
    (void)arg;
    struct state *state = calloc(1, sizeof *state);
    if (!state)
        return -1;
    state->shard = shard->raft;
    *out = state;
    return 0;
}

static void drop_shard(const struct zmqnet_shard *shard, void *state, void *arg)
{
    (void)shard, (void)arg;
    free(state);
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    printf("event %s: %s\n", event->log, event->text);
}

static void appended(const zmqnet_result *result, void *arg)
{
    (void)arg;
    if (result->status != 0 || result->reply_bytes != padding_bytes)
        printf("failed %s\n", zmqnet_error_name(result->status));
    sem_post(&room);
}

static void append_to_all(zmqnet_node *node, uint32_t shards_n)
{
    sem_init(&room, 0, IN_FLIGHT);
    for (uint32_t i = 0; i < setting("ROUNDS", 1) * shards_n; i++) {
        const struct zmqnet_raft_call call = {.timeout_ms = 60000};
        char name[64];
        snprintf(name, sizeof name, "kv.%u-of-%u", i % shards_n, shards_n);
        while (sem_wait(&room) != 0) {
        }
        if (zmqnet_raft_submit_async(node, name, "entry", 5, &call, appended, NULL) != 0)
            abort();
    }
    for (int i = 0; i < IN_FLIGHT; i++)
        while (sem_wait(&room) != 0) {
        }
    puts("appended");
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {.text = ""};
    zmqnet_peers *peers;
    zmqnet_node *node;
    zmqnet_raft *raft;
    if (argc != 4)
        return 2;
    const struct zmqnet_options options = {.name = argv[2], .stop_snapshot_ms = 60000};
    const struct zmqnet_raft_options log = {
        .name = "kv",
        .data_dir = argv[3],
        .clients = true,
        .apply = apply,
        .save = save,
        .load = load,
        .on_event = on_event,
        .create_shard = create_shard,
        .drop_shard = drop_shard,
    };
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    pthread_atfork(NULL, note_fork, NULL);
    setvbuf(stdout, NULL, _IOLBF, 0);
    padding_bytes = setting("REPLY_BYTES", 0);
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0)
        return fprintf(stderr, "%s\n", diag.text), 1;
    static struct state states[PLAIN_LOGS_MAX];
    zmqnet_raft *plain[PLAIN_LOGS_MAX];
    int plain_n = (int)setting("PLAIN_LOGS", 0);
    for (int i = 0; i < plain_n; i++) {
        char name[32];
        snprintf(name, sizeof name, "plain%d", i);
        struct zmqnet_raft_options each = log;
        each.name = name;
        each.arg = &states[i];
        each.create_shard = NULL;
        each.drop_shard = NULL;
        if (zmqnet_raft_open(&plain[i], node, &each, &diag) != 0)
            return fprintf(stderr, "%s\n", diag.text), 1;
    }
    printf("syncs %ld\n", (long)syncs_n);
    if (zmqnet_start(node) != 0)
        return 1;
    printf("ready %s\n", argv[2]);
    for (int got; sigwait(&signals, &got) == 0 && got != SIGTERM;) {
        for (int i = 0; i < plain_n && got == SIGUSR1; i++)
            zmqnet_raft_snapshot(plain[i]);
        if (got == SIGUSR1)
            zmqnet_raft_snapshot(raft);
        else
            append_to_all(node, zmqnet_peers_shards(peers, "kv"));
    }
    zmqnet_raft_close(&raft);
    for (int i = 0; i < plain_n; i++)
        zmqnet_raft_close(&plain[i]);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return 0;
}
