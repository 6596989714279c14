/* SPDX-License-Identifier: MIT */
/*
 * A replica of a transactional log: records PEERS NAME DATA_DIR [BACKUP]
 *
 * It understands the lines of examples/kv, apart from `watch`, so that kv-client can be its client.
 * It is not deterministic, because each write also stores a random number. Further lines are:
 *
 *     appends    fill PREFIX N BYTES   puts N records with values of that length
 *                clear PREFIX          deletes all records with this prefix
 *                sleep MS              takes so long, and then puts the record "slept"
 *                fail NAME             puts that record, and then refuses with the code 9
 *                problem [TEXT]        reports this problem at the replica that executes it
 *                read NAME             makes the leader print the value from a local read
 *     queries    count PREFIX          replies the number of records with this prefix
 *
 * It prints "runs LINE" whenever it runs one of these, or a query for a name that begins with "w".
 * "get NAME" also works as an append. A long line is cut off, so a test can pad it.
 * $RECORDS_BYTES_MAX is the size limit, and $IN_LOOP sets apply_in_loop.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <threads.h>

#include <zmqnet_raft.h>

#define WORD_MAX 64
#define SHARDED_LOG "kv"

enum { REFUSED = 1, FAILED = 9 };

static zmqnet_raft *raft;

struct line {
    char text[256];
    char verb[WORD_MAX], name[WORD_MAX], a[WORD_MAX], b[WORD_MAX];
};

static struct line parse(const void *body, size_t bytes)
{
    struct line line = {"", "", "", "", ""};
    if (bytes > 0)
        memcpy(line.text, body, bytes < sizeof line.text ? bytes : sizeof line.text - 1);
    sscanf(line.text, "%63s %63s %63s %63s", line.verb, line.name, line.a, line.b);
    return line;
}

static bool is(const struct line *line, const char *verb) { return strcmp(line->verb, verb) == 0; }

static void announce(const struct line *line)
{
    printf("runs %s\n", line->text);
    fflush(stdout);
}

static void put(zmqnet_txn *txn, const char *name, const char *value)
{
    uint64_t noise = 0;
    (void)!getrandom(&noise, sizeof noise, 0);
    zmqnet_txn_put(txn, "~noise", 6, &noise, sizeof noise);
    zmqnet_txn_put(txn, name, strlen(name), value, strlen(value));
}

static bool has_value(zmqnet_txn *txn, const char *name, const char *value)
{
    struct zmqnet_record record;
    return zmqnet_txn_get(txn, name, strlen(name), &record) &&
           record.value_bytes == strlen(value) &&
           memcmp(record.value, value, record.value_bytes) == 0;
}

static void fill(zmqnet_txn *txn, const char *prefix, unsigned long n, size_t value_bytes)
{
    static const char value[ZMQNET_RECORD_VALUE_MAX + 1];
    for (unsigned long i = 0; i < n && value_bytes <= sizeof value; i++) {
        char key[2 * WORD_MAX];
        int key_bytes = snprintf(key, sizeof key, "%s%08lu", prefix, i);
        if (zmqnet_txn_put(txn, key, (size_t)key_bytes, value, value_bytes) != 0)
            return;
    }
}

static void clear(zmqnet_txn *txn, const char *prefix)
{
    const struct zmqnet_key_range range = {.prefix = prefix, .prefix_bytes = strlen(prefix)};
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(txn, &range, &record);)
        zmqnet_txn_delete(txn, record.key, record.key_bytes);
}

static void print_value(int status, void *name)
{
    struct zmqnet_record record = {.value = ""};
    if (status == 0)
        zmqnet_txn_get(zmqnet_raft_txn(raft), name, strlen(name), &record);
    printf("read %d %.*s\n", status, (int)record.value_bytes, (const char *)record.value);
    fflush(stdout);
    free(name);
}

static int execute_for_tests(const struct line *line, zmqnet_txn *txn)
{
    unsigned long ms = strtoul(line->name, NULL, 10);
    announce(line);
    if (is(line, "fill")) {
        fill(txn, line->name, strtoul(line->a, NULL, 10), strtoul(line->b, NULL, 10));
    } else if (is(line, "clear")) {
        clear(txn, line->name);
    } else if (is(line, "sleep")) {
        thrd_sleep(&(struct timespec){(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}, NULL);
        put(txn, "slept", line->name);
    } else if (is(line, "problem")) {
        zmqnet_raft_set_problem(raft, *line->name ? line->text + strlen("problem ") : NULL);
    } else if (is(line, "read")) {
        return zmqnet_raft_read_async(raft, NULL, print_value, strdup(line->name)) == 0 ? 0
                                                                                        : FAILED;
    } else {
        put(txn, line->name, "half done");
        return FAILED;
    }
    return 0;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)arg;
    const struct line line = parse(request->body, request->body_bytes);
    if (is(&line, "put")) {
        put(txn, line.name, line.a);
    } else if (is(&line, "swap")) {
        bool matches = has_value(txn, line.name, line.a);
        put(txn, line.name, line.b); /* a refusal has to take this back */
        return matches ? 0 : REFUSED;
    } else if (is(&line, "get")) {
        struct zmqnet_record record = {0};
        zmqnet_txn_get(txn, line.name, strlen(line.name), &record);
        *reply = record.value;
        *reply_bytes = record.value_bytes;
    } else if (is(&line, "delete")) {
        zmqnet_txn_delete(txn, line.name, strlen(line.name));
    } else {
        return execute_for_tests(&line, txn);
    }
    return 0;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    static thread_local char number[24];
    const struct line line = parse(asked->body, asked->body_bytes);
    struct zmqnet_record record = {0};
    (void)arg;
    if (line.name[0] == 'w')
        announce(&line);
    if (is(&line, "count")) {
        const struct zmqnet_key_range range = {.prefix = line.name,
                                               .prefix_bytes = strlen(line.name)};
        record.value = number;
        record.value_bytes = (size_t)snprintf(number, sizeof number, "%" PRIu64,
                                              zmqnet_txn_count(asked->txn, &range));
    } else {
        zmqnet_txn_get(asked->txn, line.name, strlen(line.name), &record);
    }
    *reply = record.value;
    *reply_bytes = record.value_bytes;
    return 0;
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    fprintf(stderr, "%s: %s\n", zmqnet_raft_event_name(event->kind), event->text);
    if (event->fatal)
        _Exit(1);
}

int main(int argc, char **argv)
{
    if (argc != 4 && argc != 5)
        return 2;
    const char *bytes_max = getenv("RECORDS_BYTES_MAX");
    const struct zmqnet_options options = {
        .name = argv[2], .on_reload = zmqnet_reload_file, .reload_arg = argv[1]};
    struct zmqnet_raft_options log = {
        .data_dir = argv[3],
        .restore = argv[4],
        .program = "kv",
        .execute = execute,
        .query = query,
        .on_event = on_event,
        .clients = true,
        .apply_in_loop = getenv("IN_LOOP") != NULL,
        .records_bytes_max = bytes_max ? strtoull(bytes_max, NULL, 10) : 0,
    };
    sigset_t stop_signals;
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop_signals, NULL);

    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    zmqnet_node *node = NULL;
    int rc = zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL);
    if (rc == 0 && zmqnet_peers_shards(peers, SHARDED_LOG) > 0)
        log.name = SHARDED_LOG;
    if (rc == 0)
        rc = zmqnet_raft_open_node(&node, peers, &options, log.data_dir, &diag);
    if (rc == 0)
        rc = zmqnet_raft_open(&raft, node, &log, &diag);
    if (rc == 0)
        rc = zmqnet_start(node);
    if (rc == 0) {
        printf("ready %s\n", argv[2]);
        fflush(stdout);
        sigwait(&stop_signals, &(int){0});
    } else {
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);
    }
    zmqnet_raft_close(&raft);
    zmqnet_close(&node);
    zmqnet_peers_free(&peers);
    return rc == 0 ? 0 : 1;
}
