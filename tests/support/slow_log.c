/* SPDX-License-Identifier: MIT */
/*
 * A replica with a replicated log, whose `apply` takes a second for the entry "slow". Its
 * snapshots take several chunks, and each has another length.
 *
 * use: slow_log PEERS NAME FOLDER Prints "ready NAME", and a line for each entry. Exits with 0 on
 * SIGTERM. Clients may append.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "zmqnet_raft.h"

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    if (entry->body_bytes == 4 && memcmp(entry->body, "slow", 4) == 0)
        poll(NULL, 0, 1000); /* the work of a second */
    printf("apply %.*s\n", (int)entry->body_bytes, (const char *)entry->body);
    return 0;
}

static int save(FILE *to, void *arg)
{
    static char zeros[1 << 20];
    (void)arg;
    return fwrite(zeros, sizeof zeros - (size_t)getpid() % 65536, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static int acknowledge(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)node, (void)message, (void)arg;
    return 0;
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {.text = ""};
    zmqnet_peers *peers;
    zmqnet_node *node;
    zmqnet_raft *raft;
    if (argc != 4)
        return 2;
    const struct zmqnet_options options = {.name = argv[2], .handler = acknowledge};
    const struct zmqnet_raft_options log = {
        .data_dir = argv[3], .apply = apply, .save = save, .load = load, .clients = true};
    sigset_t end;
    sigemptyset(&end);
    sigaddset(&end, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &end, NULL);
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0)
        return fprintf(stderr, "%s\n", diag.text), 1;
    printf("ready %s\n", argv[2]);
    sigwait(&end, &(int){0});
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return 0;
}
