/* SPDX-License-Identifier: MIT */
/*
 * A replica of a key-value store: kv-replica PEERS NAME DATA_DIR [BACKUP]
 *
 * Clients send two kinds of lines:
 *
 *     changes      put NAME VALUE     swap NAME OLD NEW     delete NAME
 *     queries      get NAME           watch NAME KNOWN      answered when the value is not KNOWN
 *
 * Every replica applies the same changes in the same order. A replica answers a query when its
 * table has every change that was acknowledged before. The callbacks run one at a time, so the
 * table needs no lock.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "store.h"

#define WATCHERS_MAX 256

static zmqnet_node *node;
static zmqnet_raft *raft;
static struct store *store;

static struct watcher {
    uint64_t token; /* for the answer; 0: no watcher */
    char name[WORD_MAX], known[WORD_MAX];
} watchers[WATCHERS_MAX];
static unsigned next_watcher;

/* ---- watchers ---- */

static void notify(struct watcher *w)
{
    const char *value = store_value(store, w->name);
    /* Without memory for the value, the refusal lets the watcher ask again. */
    if (w->token != 0 && zmqnet_raft_answer(raft, w->token, 0, value, strlen(value)) != 0 &&
        zmqnet_raft_answer(raft, w->token, 1, NULL, 0) != 0)
        fprintf(stderr, "a watcher of %s gets no answer: this replica is stopping\n", w->name);
    w->token = 0;
}

static void notify_watchers(void)
{
    for (int i = 0; i < WATCHERS_MAX; i++)
        if (watchers[i].token != 0 &&
            strcmp(store_value(store, watchers[i].name), watchers[i].known) != 0)
            notify(&watchers[i]);
}

/* ---- the callbacks of the log ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    int code = store_apply(entry, reply, reply_bytes, arg);
    notify_watchers();
    return code;
}

static int answer(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                  void *arg)
{
    char line[128] = "";
    char verb[8] = "";
    struct watcher w = {.token = query->token};
    (void)arg;
    if (query->body_bytes == 0 || query->body_bytes >= sizeof line)
        return 1;
    memcpy(line, query->body, query->body_bytes);
    if (sscanf(line, "%7s %31s %31s", verb, w.name, w.known) < 2)
        return 1;
    const char *value = store_value(store, w.name);
    if (strcmp(verb, "watch") == 0 && strcmp(value, w.known) == 0) {
        struct watcher *slot = &watchers[next_watcher++ % WATCHERS_MAX];
        notify(slot); /* evicts the oldest watcher, whose client asks again */
        *slot = w;
        return ZMQNET_LATER;
    }
    *reply = value;
    *reply_bytes = strlen(value);
    return 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    int rc = store_load(from, snapshot, arg);
    notify_watchers();
    return rc;
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    fprintf(stderr, "%s\n", event->text);
    if (event->fatal)
        exit(1);
}

/* ---- the program ---- */

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    sigset_t stop_signals;
    int number;
    if (argc != 4 && argc != 5) {
        fprintf(stderr, "use: kv-replica PEERS NAME DATA_DIR [BACKUP]\n");
        return 2;
    }
    store = store_new();
    /* After `zmqnet reload` the replica reads the peers file again, and the members of the log
     * follow it. */
    const struct zmqnet_options options = {
        .name = argv[2], .on_reload = zmqnet_reload_file, .reload_arg = argv[1]};
    const struct zmqnet_raft_options log = {.data_dir = argv[3],
                                            .restore = argv[4], /* NULL: no new log begins */
                                            .apply = apply,
                                            .save = store_save, /* in a child process */
                                            .load = load,
                                            .on_event = on_event,
                                            .arg = store,
                                            .clients = true,
                                            .query = answer};
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGINT);
    sigaddset(&stop_signals, SIGTERM);
    /* Before there are threads; sigwait() takes them. */
    sigprocmask(SIG_BLOCK, &stop_signals, NULL);
    int rc = store ? 0 : ZMQNET_ENOMEM;
    if (rc == 0)
        rc = zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_raft_open_node(&node, peers, &options, log.data_dir, &diag);
    if (rc == 0)
        rc = zmqnet_raft_open(&raft, node, &log, &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    if (rc == 0) {
        printf("ready %s\n", argv[2]);
        fflush(stdout);
        sigwait(&stop_signals, &number);
    } else {
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);
    }
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    free(store);
    return rc == 0 ? 0 : 1;
}
