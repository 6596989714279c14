/* SPDX-License-Identifier: MIT */
/* A service with an HTTP server, and without a message handler: greeter HTTP_ADDRESS */
#define _GNU_SOURCE
#include <string.h>
#include <unistd.h>

#include <zmqnet_http.h>

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)txn, (void)arg;
    bool is_greeting = request->body && memmem(request->body, request->body_bytes, "greet", 5);
    *reply = is_greeting ? "\"hello\"" : "go away";
    *reply_bytes = strlen(*reply);
    return is_greeting ? 0 : 403;
}

int main(int argc, char **argv)
{
    const struct zmqnet_options options = {.name = "alpha"};
    const struct zmqnet_raft_options log = {
        .data_dir = "alpha", .execute = execute, .clients = true};
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    zmqnet_node *node = NULL;
    zmqnet_raft *raft = NULL;
    zmqnet_http *http = NULL;
    if (argc != 2)
        return 2;
    int rc = zmqnet_peers_load("peers.json", &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_raft_open_node(&node, peers, &options, log.data_dir, &diag);
    if (rc == 0)
        rc = zmqnet_raft_open(&raft, node, &log, &diag);
    if (rc == 0)
        rc = zmqnet_http_open(&http, node, raft, argv[1], NULL, &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    while (rc == 0)
        pause();
    fprintf(stderr, "%s\n", diag.text);
    return 1;
}
