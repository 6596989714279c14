/* SPDX-License-Identifier: MIT */
/*
 * What watchers cost a service, and how soon they see a change.
 *
 *     log_watch serve PEERS NAME DATA_DIR OPEN    the leader keeps OPEN appends open, to one key
 *     log_watch watch PEERS WATCHERS MS           prints a line of JSON
 *
 * Each watcher has a key of its own, and all are at the leader. Their client changes one of these
 * keys every 10 ms. A delay is from the beginning of that append until its watcher has the value.
 */
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "log.h"
#include "zmqnet_raft.h"

#include "base/units.h"

#define KEYS 16384
#define CHANGES_MAX 100000

struct put {
    uint64_t key, value;
    uint8_t padding[LOG_ENTRY_BYTES - 16];
};

static const struct zmqnet_raft_call long_call = {.timeout_ms = 20000};
static zmqnet_peers *peers;
static zmqnet_node *node;

static void check(int rc, const char *what)
{
    if (rc != 0)
        log_fail(what, zmqnet_error_text(rc));
}

/* ---- the service ---- */

static zmqnet_raft *raft;
static uint64_t values[KEYS];
static unsigned open_n, open_max; /* used by callbacks only */
static bool leads;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *bytes, void *arg)
{
    struct put put;
    (void)reply, (void)bytes, (void)arg;
    memcpy(&put, entry->body, sizeof put);
    values[put.key] = put.value;
    return 0;
}

/* Without a key: who leads. */
static int query(const struct zmqnet_query *q, const void **reply, size_t *bytes, void *arg)
{
    (void)arg;
    if (q->body_bytes == 0) {
        struct zmqnet_raft_status status;
        zmqnet_raft_status_get(raft, &status, sizeof status);
        *reply = status.leader;
        *bytes = strlen(status.leader) + 1;
        return 0;
    }
    uint64_t key;
    memcpy(&key, q->body, sizeof key);
    *reply = &values[key];
    *bytes = sizeof *values;
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    return fwrite(values, sizeof values, 1, to) == 1 ? 0 : -1;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot, (void)arg;
    return fread(values, sizeof values, 1, from) == 1 ? 0 : -1;
}

static zmqnet_raft_done appended;

static void append(void)
{
    static const struct put put = {.key = KEYS - 1};
    for (; leads && open_n < open_max; open_n++)
        check(zmqnet_raft_append_async(raft, &put, sizeof put, &long_call, appended, NULL),
              "append");
}

static void appended(const zmqnet_result *result, void *arg)
{
    (void)result, (void)arg;
    open_n--;
    append();
}

static void on_leadership(uint64_t term, void *arg)
{
    (void)arg;
    leads = term != 0;
    append();
}

static _Noreturn void serve(const char *name, const char *data_dir)
{
    const struct zmqnet_raft_options log = {.data_dir = data_dir,
                                            .apply = apply,
                                            .query = query,
                                            .save = save,
                                            .load = restore,
                                            .on_leadership = on_leadership,
                                            .clients = true};
    check(zmqnet_open(&node, peers, &(struct zmqnet_options){.name = name}, NULL), name);
    check(zmqnet_raft_open(&raft, node, &log, NULL), data_dir);
    check(zmqnet_start(node), name);
    for (;;)
        pause();
}

/* ---- the watchers ---- */

static uint64_t hashes[KEYS];
static uint64_t delays_us[CHANGES_MAX];
static atomic_uint delays_n, ready_n;

static zmqnet_raft_done seen;

static void ask(uint64_t key)
{
    const struct zmqnet_raft_call call = {.timeout_ms = 60000, .known_hash = hashes[key]};
    check(zmqnet_raft_query_async(node, NULL, &key, sizeof key, &call, seen, &hashes[key]), "ask");
}

static void seen(const zmqnet_result *result, void *arg)
{
    uint64_t *hash = arg, put_us;
    if (result->status != ZMQNET_EUNCHANGED) {
        check(result->status, "a watcher");
        memcpy(&put_us, result->reply, sizeof put_us);
        if (*hash == 1) {
            ready_n++;
        } else if (delays_n < CHANGES_MAX) {
            delays_us[delays_n] = zn_clock_us() - put_us;
            delays_n++;
        }
        *hash = result->hash;
    }
    ask((uint64_t)(hash - hashes));
}

/* Returns the index of the entry. */
static uint64_t change(uint64_t key)
{
    const struct put put = {.key = key, .value = zn_clock_us()};
    zmqnet_result *result;
    check(zmqnet_raft_submit(node, NULL, &put, sizeof put, &long_call, &result), "a change");
    uint64_t index = result->index;
    zmqnet_result_free(&result);
    return index;
}

static void connect_to(const char *via)
{
    zmqnet_close(&node);
    check(zmqnet_open(&node, peers, &(struct zmqnet_options){.via = via}, NULL), "the client");
    check(zmqnet_start(node), "the client");
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static void watch(unsigned watchers_n, unsigned ms)
{
    zmqnet_result *leader;
    connect_to(NULL);
    check(zmqnet_raft_query(node, NULL, NULL, 0, &long_call, &leader), "the leader");
    connect_to(leader->reply);
    for (unsigned key = 0; key < watchers_n; key++) {
        hashes[key] = 1; /* of no answer */
        ask(key);
    }
    do
        usleep(LOG_WARMUP_US);
    while (ready_n < watchers_n);

    uint64_t first_index = change(0), last_index = first_index, begin_us = zn_clock_us();
    for (unsigned i = 1; zn_clock_us() < begin_us + ms * ZN_MS; i++) {
        usleep(10000);
        last_index = change(watchers_n > 0 ? i * 7919 % watchers_n : 0);
    }
    double rate = (double)(last_index - first_index) * 1e6 / (double)(zn_clock_us() - begin_us);
    usleep(LOG_WARMUP_US); /* for the last changes */
    unsigned n = delays_n;
    qsort(delays_us, n, sizeof *delays_us, compare);
    printf("{\"rate\":%.1f,\"p50_us\":%" PRIu64 ",\"p99_us\":%" PRIu64 "}\n", rate,
           delays_us[n / 2], delays_us[n * 99 / 100]);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    if (argc < 5)
        return 2;
    check(zmqnet_peers_load(argv[2], &peers, NULL, 0, NULL), argv[2]);
    if (argc == 6 && strcmp(argv[1], "serve") == 0) {
        open_max = log_number(argv[5]);
        serve(argv[3], argv[4]);
    }
    if (strcmp(argv[1], "watch") != 0 || log_number(argv[3]) >= KEYS)
        return 2;
    watch(log_number(argv[3]), log_number(argv[4]));
    _Exit(0);
}
