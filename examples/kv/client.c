/* SPDX-License-Identifier: MIT */
/*
 * A client of the key-value store: kv-client PEERS [NAME]
 *
 * Runs the commands from its input, one line each, at the replica NAME, or at any:
 *
 *     put NAME VALUE          ok
 *     swap NAME OLD NEW       ok, or refused if the value is not OLD
 *     delete NAME             ok
 *     get NAME                the value, or (none)
 *     watch NAME              the value, and each new value
 *
 * "not done" is certain. "unknown" means that a change may have happened, or may still happen.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <zmqnet_raft.h>

#define WORD_MAX 32
#define TIMEOUT_MS 5000
#define WATCH_MS 60000 /* then the client asks again */

static void change(zmqnet_node *node, const char *line)
{
    zmqnet_result *applied = NULL;
    int rc = zmqnet_raft_submit(node, NULL, line, strlen(line),
                                &(struct zmqnet_raft_call){.timeout_ms = TIMEOUT_MS}, &applied);
    if (rc == 0)
        puts(applied->code == 0 ? "ok" : "refused");
    else
        puts(rc == ZMQNET_ENOLEADER || rc == ZMQNET_ENEVERSENT ? "not done" : "unknown");
    zmqnet_result_free(&applied);
}

static bool ask(zmqnet_node *node, const char *query, uint32_t timeout_ms, char value[WORD_MAX])
{
    zmqnet_result *applied = NULL;
    int rc = zmqnet_raft_query(node, NULL, query, strlen(query),
                               &(struct zmqnet_raft_call){.timeout_ms = timeout_ms}, &applied);
    bool answered = rc == 0 && applied->code == 0;
    if (answered)
        snprintf(value, WORD_MAX, "%.*s", (int)applied->reply_bytes,
                 applied->reply_bytes > 0 ? (const char *)applied->reply : "");
    zmqnet_result_free(&applied);
    return answered;
}

static void show(const char *value)
{
    puts(value[0] != '\0' ? value : "(none)");
    fflush(stdout);
}

static void get(zmqnet_node *node, const char *line)
{
    char value[WORD_MAX];
    if (ask(node, line, TIMEOUT_MS, value))
        show(value);
    else
        puts("not done");
}

static void watch(zmqnet_node *node, const char *name)
{
    char query[80];
    char known[WORD_MAX] = "";
    char value[WORD_MAX];
    for (;;) {
        snprintf(query, sizeof query, "watch %s %s", name, known);
        if (!ask(node, query, WATCH_MS, value) || strcmp(value, known) == 0)
            continue;
        show(value);
        snprintf(known, sizeof known, "%s", value);
    }
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    zmqnet_node *node = NULL;
    if (argc != 2 && argc != 3) {
        fprintf(stderr, "use: kv-client PEERS [NAME]\n");
        return 2;
    }
    const struct zmqnet_options options = {.via = argv[2]};
    int rc = zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_open(&node, peers, &options, &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    if (rc != 0)
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);

    char line[128], name[WORD_MAX];
    while (rc == 0 && fgets(line, sizeof line, stdin)) {
        line[strcspn(line, "\n")] = '\0';
        if (sscanf(line, "watch %31s", name) == 1)
            watch(node, name);
        else if (strncmp(line, "get ", 4) == 0)
            get(node, line);
        else if (strncmp(line, "put ", 4) == 0 || strncmp(line, "swap ", 5) == 0 ||
                 strncmp(line, "delete ", 7) == 0)
            change(node, line);
        else
            puts("use: put NAME VALUE, swap NAME OLD NEW, delete NAME, get NAME, or watch NAME");
        fflush(stdout);
    }
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return rc == 0 ? 0 : 1;
}
