/* SPDX-License-Identifier: MIT */
/*
 * A sharded log with small shards:
 *
 *     log_shards PEERS NAME DATA_DIR
 *     log_shards PEERS
 *
 * A replica; and a client. For each line of its input, that appends to every shard at once, and prints
 * a line of JSON with the time until all have committed. If the line is a process id, it first kills that.
 */
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

#include "log_shards.h"

static zmqnet_node *node;
static sem_t committed;

static void append(void *shard);

static void done(const zmqnet_result *result, void *shard)
{
    if (result->status == 0)
        sem_post(&committed);
    else
        append(shard);
}

static void append(void *shard)
{
    static const char body[LOG_ENTRY_BYTES];
    int rc = zmqnet_raft_submit_async(node, shard, body, sizeof body, NULL, done, shard);
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

static void append_to_all(uint32_t shards, pid_t victim)
{
    static char names[ZN_SHARDS_MAX][32];
    uint64_t begun_us = zn_clock_us();
    if (victim > 0)
        kill(victim, SIGKILL);
    for (uint32_t i = 0; i < shards; i++) {
        snprintf(names[i], sizeof names[i], SHARDED_LOG ".%u-of-%u", i, shards);
        append(names[i]);
    }
    for (uint32_t i = 0; i < shards; i++)
        sem_wait(&committed);
    printf("{\"seconds\":%.3f}\n", (double)(zn_clock_us() - begun_us) / 1e6);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    static struct shard_counts counts;
    char line[32];
    if (argc != 2 && argc != 4)
        return 2;
    node = shards_start(argv[1], argv[2], argc == 4 ? argv[3] : NULL, &counts);
    while (argc == 4)
        pause();
    zmqnet_peers *peers = zmqnet_node_peers(node);
    sem_init(&committed, 0, 0);
    while (fgets(line, sizeof line, stdin))
        append_to_all(zmqnet_peers_shards(peers, SHARDED_LOG), (pid_t)strtol(line, NULL, 10));
    _Exit(0);
}
