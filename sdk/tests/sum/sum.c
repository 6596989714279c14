/* SPDX-License-Identifier: MIT */
/* The service of test_scenarios.py, which describes it, in C. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <zmqnet_raft.h>

static zmqnet_node *node;
static zmqnet_raft *raft;
static int64_t sum;

static int number_of(const char *variable)
{
    const char *text = getenv(variable);
    return text ? (int)strtol(text, NULL, 10) : 0;
}

static bool is(const void *body, size_t bytes, const char *text)
{
    return bytes == strlen(text) && memcmp(body, text, bytes) == 0;
}

static int give(int code, const char *text, const void **reply, size_t *reply_bytes)
{
    *reply = text;
    *reply_bytes = strlen(text);
    return code;
}

/* ---- the state ---- */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)arg;
    if (is(entry->body, entry->body_bytes, "increment")) {
        if (number_of("FAILS"))
            return give(ZMQNET_CANNOT_APPLY, "the disk is full", reply, reply_bytes);
        if (number_of("REFUSES"))
            return give(403, "no more", reply, reply_bytes);
        sum += 1 + number_of("SKEW");
    } else if (is(entry->body, entry->body_bytes, "double") && entry->version >= 2) {
        sum *= 2;
    } else {
        return give(404, "no such entry", reply, reply_bytes);
    }
    return give(0, "done", reply, reply_bytes);
}

static int query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    static char text[32];
    (void)arg;
    snprintf(text, sizeof text, "%" PRId64, sum);
    if (!is(query->body, query->body_bytes, "later"))
        return give(0, text, reply, reply_bytes);
    zmqnet_raft_answer(raft, query->token, 0, text, strlen(text));
    return ZMQNET_LATER;
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    return fprintf(to, "%" PRId64, sum) > 0 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    (void)arg;
    return fscanf(from, "%" SCNd64, &sum) == 1 ? 0 : -1;
}

static uint64_t digest(void *arg)
{
    (void)arg;
    return (uint64_t)sum;
}

/* ---- messages and events ---- */

static int handle(zmqnet_node *own, const struct zmqnet_message *message, void *arg)
{
    (void)arg;
    bool refuses = is(message->body, message->body_bytes, "refuse");
    const char *reply = refuses ? "no thanks" : zmqnet_node_name(own);
    int rc = zmqnet_answer(own, message->token, refuses ? 42 : 0, reply, strlen(reply));
    return rc == 0 ? ZMQNET_LATER : 1;
}

static void on_peer(zmqnet_node *own, const struct zmqnet_event *event, void *arg)
{
    (void)own;
    (void)arg;
    printf("peer %s %s\n", event->peer, zmqnet_state_name(event->state));
}

static void on_leadership(uint64_t term, void *arg)
{
    (void)arg;
    printf("leads %" PRIu64 "\n", term);
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    printf("event %s %s\n", zmqnet_raft_event_name(event->kind), event->text);
}

static int on_reload(zmqnet_node *own, bool force, struct zmqnet_diag *diag, void *arg)
{
    (void)arg;
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load("peers.json", &peers, diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_peers_update(own, peers, getenv("KEY"), force, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

/* ---- commands ---- */

static void print_reply(int code, const void *reply, size_t reply_bytes)
{
    printf("= %d %.*s\n", code, (int)reply_bytes, reply ? (const char *)reply : "");
}

static void print_result(int rc, zmqnet_result *result)
{
    if (rc == 0)
        print_reply(result->code, result->reply, result->reply_bytes);
    else
        printf("= %s\n", zmqnet_error_name(rc));
    zmqnet_result_free(&result);
}

static void print_receipt(int rc, zmqnet_receipt *receipt)
{
    const struct zmqnet_delivery *first = receipt ? zmqnet_receipt_delivery(receipt, 0) : NULL;
    if (rc == 0 && receipt->of > 1)
        printf("= %u of %u\n", receipt->have, receipt->of);
    else if (rc == 0 || rc == ZMQNET_EREFUSED)
        print_reply(first->code, first->reply, first->reply_bytes);
    else
        printf("= %s\n", zmqnet_error_name(rc));
    zmqnet_receipt_free(&receipt);
}

static void run(const char *line)
{
    char verb[16] = "";
    char body[64] = "";
    char peer[80] = "";
    sscanf(line, "%15s %63s %79s", verb, body, peer);
    zmqnet_result *result = NULL;
    zmqnet_receipt *receipt = NULL;
    if (strcmp(verb, "append") == 0) {
        const struct zmqnet_raft_call call = {.timeout_ms = 60000};
        int rc = zmqnet_raft_append(raft, body, strlen(body), &call, &result);
        print_result(rc, result);
    } else if (strcmp(verb, "read") == 0) {
        int rc = zmqnet_raft_query(node, NULL, body, strlen(body), NULL, &result);
        print_result(rc, result);
    } else if (strcmp(verb, "send") == 0) {
        int rc = zmqnet_broadcast(node, body, strlen(body), NULL, &receipt);
        print_receipt(rc, receipt);
    } else if (strcmp(verb, "ask") == 0) {
        int rc = zmqnet_request(node, peer, body, strlen(body), NULL, &receipt);
        print_receipt(rc, receipt);
    } else {
        struct zmqnet_raft_status status;
        zmqnet_raft_status_get(raft, &status, sizeof status);
        printf("= version %u stopped %d diverged %d\n", status.version, status.stopped_index != 0,
               status.diverged);
    }
}

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    const struct zmqnet_options options = {
        .name = argv[1],
        .key = getenv("KEY"),
        .handler = handle,
        .on_event = on_peer,
        .on_reload = on_reload,
        .stop_snapshot_ms = number_of("NO_SNAPSHOT") ? ZMQNET_NO_SNAPSHOT : 0,
    };
    const struct zmqnet_raft_options log = {
        .data_dir = argv[2],
        .program = "sum",
        .version = (uint32_t)number_of("VERSION"),
        .announced_version = (uint32_t)number_of("ANNOUNCED"),
        .replace = number_of("REPLACE"),
        .restore = getenv("RESTORE"),
        .apply = apply,
        .query = query,
        .save = save,
        .load = load,
        .digest = digest,
        .on_leadership = on_leadership,
        .on_event = on_event,
        .clients = true,
    };
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (zmqnet_peers_load("peers.json", &peers, &diag, 1, NULL) != 0 ||
        zmqnet_raft_open_node(&node, peers, &options, log.data_dir, &diag) != 0 ||
        zmqnet_raft_open(&raft, node, &log, &diag) != 0 || zmqnet_start(node) != 0) {
        fprintf(stderr, "%s\n", diag.text);
        return 1;
    }
    printf("ready %s\n", options.name);
    char line[256];
    while (fgets(line, sizeof line, stdin))
        run(line);
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return 0;
}
