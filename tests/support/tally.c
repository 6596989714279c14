/* SPDX-License-Identifier: MIT */
/*
 * A replica that counts entries: tally PEERS NAME DATA_DIR
 *
 * The environment has its options: PROGRAM, VERSION, RESTORE, KEY, NO_CLIENTS, LOG and
 * SECOND_LOG (their names), FULL (it cannot apply "grow"), TIMES (it prints those of entries).
 * With SHARED, both logs name DATA_DIR; SECOND_RESTORE is RESTORE for the second one alone.
 * With QUERIES, the code of every query is the count.
 * `apply` waits while there is a file DATA_DIR.apply, and `save` while there is DATA_DIR.save.
 * The entry "snapshot" asks for one. `save` is killed if there is a file DATA_DIR.oom.
 * Prints "ready NAME", each entry and snapshot with its version, and on stderr each event.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "zmqnet_raft.h"

#define LOGS_MAX 2

static struct tally {
    const char *name;
    zmqnet_raft *raft;
    unsigned count;
} tallies[LOGS_MAX];

static const char *first_data_dir;

static bool has_file(const char *suffix)
{
    char path[4096];
    snprintf(path, sizeof path, "%s.%s", first_data_dir, suffix);
    return access(path, F_OK) == 0;
}

static void wait_while_held(const char *callback)
{
    while (has_file(callback))
        usleep(20000);
}

static bool is_entry(const struct zmqnet_entry *entry, const char *text)
{
    return entry->body_bytes == strlen(text) && memcmp(entry->body, text, strlen(text)) == 0;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct tally *tally = arg;
    (void)reply, (void)reply_bytes;
    wait_while_held("apply");
    if (getenv("FULL") && is_entry(entry, "grow"))
        return ZMQNET_CANNOT_APPLY;
    if (is_entry(entry, "snapshot"))
        zmqnet_raft_snapshot(tally->raft);
    if (getenv("TIMES"))
        printf("time %llu %llu\n", (unsigned long long)entry->index,
               (unsigned long long)entry->time_us);
    printf("apply %u version=%u term=%llu\n", ++tally->count, entry->version,
           (unsigned long long)entry->term);
    return 0;
}

static int query(const struct zmqnet_query *q, const void **reply, size_t *reply_bytes, void *arg)
{
    const struct tally *tally = arg;
    (void)q, (void)reply, (void)reply_bytes;
    return (int)tally->count;
}

static int save(FILE *to, void *arg)
{
    const struct tally *tally = arg;
    wait_while_held("save");
    if (has_file("oom"))
        raise(SIGKILL);
    return fprintf(to, "%u entries of <%s>", tally->count, tally->name) < 0 ? -1 : 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct tally *tally = arg;
    if (fscanf(from, "%u", &tally->count) != 1)
        return -1;
    printf("load %u version=%u\n", tally->count, snapshot->version);
    return 0;
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    fprintf(stderr, "%s: %s\n", zmqnet_raft_event_name(event->kind), event->text);
}

static const char *env_or(const char *name, const char *otherwise)
{
    return getenv(name) ? getenv(name) : otherwise;
}

static int open_log(zmqnet_node *node, struct tally *tally, const char *data_dir,
                    struct zmqnet_diag *diag)
{
    char path[4096];
    snprintf(path, sizeof path, "%s%s", data_dir, getenv("SHARED") ? "" : tally->name);
    const struct zmqnet_raft_options options = {
        .data_dir = path,
        .name = tally->name,
        .program = env_or("PROGRAM", "tally"),
        .version = (uint32_t)strtoul(env_or("VERSION", "1"), NULL, 10),
        .restore = env_or(tally == tallies ? "RESTORE" : "SECOND_RESTORE", getenv("RESTORE")),
        .apply = apply,
        .query = getenv("QUERIES") ? query : NULL,
        .save = save,
        .load = load,
        .on_event = on_event,
        .arg = tally,
        .clients = !getenv("NO_CLIENTS"),
    };
    return zmqnet_raft_open(&tally->raft, node, &options, diag);
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {.text = ""};
    zmqnet_peers *peers = NULL;
    zmqnet_node *node = NULL;
    if (argc != 4)
        return 2;
    sigset_t end;
    sigemptyset(&end);
    sigaddset(&end, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &end, NULL);
    setvbuf(stdout, NULL, _IOLBF, 0);

    first_data_dir = argv[3];
    tallies[0].name = env_or("LOG", "");
    tallies[1].name = getenv("SECOND_LOG");
    const struct zmqnet_options options = {.name = argv[2],
                                           .key = getenv("KEY"),
                                           .on_reload = zmqnet_reload_file,
                                           .reload_arg = argv[1]};
    int rc = zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_open(&node, peers, &options, &diag);
    for (int i = 0; rc == 0 && i < LOGS_MAX && tallies[i].name; i++)
        rc = open_log(node, &tallies[i], argv[3], &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    if (rc == 0) {
        printf("ready %s\n", argv[2]);
        sigwait(&end, &(int){0});
    } else {
        fprintf(stderr, "%s\n", diag.text);
    }
    for (int i = 0; i < LOGS_MAX; i++)
        zmqnet_raft_close(&tallies[i].raft);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return rc == 0 ? 0 : 1;
}
