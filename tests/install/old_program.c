/* SPDX-License-Identifier: MIT */
/*
 * For test_abi.py: two replicas with two logs each, and a client. Each struct that the library gets
 * ends at a guard page, so a library that takes it for a larger one crashes.
 */
#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zmqnet_raft.h>

#define GUARDED(type, ...) ((type *)guarded(&(type){__VA_ARGS__}, sizeof(type)))
#define OK(call) assert((call) == 0)
#define CHANNEL 7
#define TIMEOUT_MS 60000

static const char *const names[] = {"alpha", "bravo"};
static const char *const log_names[] = {"first", "second"};
static zmqnet_node *nodes[2], *client;
static zmqnet_raft *logs[2][2];
static atomic_int closed_n;

static void *guarded(const void *from, size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert(pages != MAP_FAILED);
    OK(mprotect(pages + page, page, PROT_NONE));
    return memcpy(pages + page - size, from, size);
}

/* ---- callbacks ---- */

static int say_name(zmqnet_node *node, const struct zmqnet_message *message, void *name)
{
    OK(zmqnet_answer(node, message->token, 0, name, strlen(name)));
    return ZMQNET_LATER;
}

static void on_close(void *count) { ++*(atomic_int *)count; }

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    assert(entry->body_bytes == 1 && entry->log_id != 0);
    *reply = arg;
    *reply_bytes = strlen(arg);
    return 42;
}

static int save(FILE *to, void *arg) { return fputs(arg, to) < 0 ? -1 : 0; }

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from;
    (void)snapshot;
    (void)arg;
    return 0;
}

/* ---- steps ---- */

static void start_replica(const zmqnet_peers *peers, int i)
{
    OK(zmqnet_raft_open_node(&nodes[i], peers, GUARDED(struct zmqnet_options, .name = names[i]),
                             NULL, NULL));
    OK(zmqnet_open_channel(
        nodes[i], CHANNEL,
        GUARDED(struct zmqnet_channel_options, .handler = say_name, .arg = (void *)names[i])));
    OK(zmqnet_observe(nodes[i],
                      GUARDED(struct zmqnet_callbacks, .on_close = on_close, .arg = &closed_n)));
    for (int k = 0; k < 2; k++) {
        char data_dir[32];
        snprintf(data_dir, sizeof data_dir, "%s-%s", names[i], log_names[k]);
        const struct zmqnet_raft_options *options =
            GUARDED(struct zmqnet_raft_options, .data_dir = data_dir, .name = log_names[k],
                    .version = 3, .apply = apply, .save = save, .load = load,
                    .arg = (void *)log_names[k], .clients = true);
        OK(zmqnet_raft_open(&logs[i][k], nodes[i], options, NULL));
    }
    OK(zmqnet_start(nodes[i]));
}

static bool equals(const void *bytes, size_t n, const char *text)
{
    return n == strlen(text) && memcmp(bytes, text, n) == 0;
}

static void append(int k)
{
    /* With its size, as a binding gives it. */
    const struct zmqnet_raft_call *call =
        GUARDED(struct zmqnet_raft_call, .size = sizeof *call, .timeout_ms = TIMEOUT_MS);
    zmqnet_result *result;
    OK(zmqnet_raft_append(logs[0][k], "x", 1, call, &result));
    assert(result->code == 42 && equals(result->reply, result->reply_bytes, log_names[k]));
    zmqnet_result_free(&result);

    call = GUARDED(struct zmqnet_raft_call, .timeout_ms = TIMEOUT_MS);
    OK(zmqnet_raft_submit(client, log_names[k], "y", 1, call, &result));
    assert(result->code == 42 && equals(result->reply, result->reply_bytes, log_names[k]));
    zmqnet_result_free(&result);
}

static void broadcast(void)
{
    const struct zmqnet_call *call =
        GUARDED(struct zmqnet_call, .channel = CHANNEL, .timeout_ms = TIMEOUT_MS);
    zmqnet_receipt *receipt;
    OK(zmqnet_broadcast(client, "who?", 4, call, &receipt));
    assert(receipt->deliveries_n == 2 && zmqnet_receipt_delivery(receipt, 2) == NULL);
    for (size_t i = 0; i < 2; i++) {
        const struct zmqnet_delivery *delivery = zmqnet_receipt_delivery(receipt, i);
        assert(strcmp(delivery->name, names[i]) == 0);
        assert(equals(delivery->reply, delivery->reply_bytes, names[i]));
    }
    const char *first = (const char *)zmqnet_receipt_delivery(receipt, 0);
    const char *second = (const char *)zmqnet_receipt_delivery(receipt, 1);
    printf("a delivery has grown by %zu bytes\n",
           (size_t)(second - first) - sizeof(struct zmqnet_delivery));
    zmqnet_receipt_free(&receipt);
}

static void check_status(void)
{
    zmqnet_status *status;
    OK(zmqnet_status_get(client, "alpha", TIMEOUT_MS, &status, NULL));
    for (size_t i = 0; i < 2; i++) {
        const struct zmqnet_raft_status *log = zmqnet_status_log(status, i);
        assert(strcmp(zmqnet_status_peer(status, i)->name, names[i]) == 0);
        assert(strcmp(log->name, log_names[i]) == 0 && log->applied_index > 0);
        assert(log->members_n == 2 && zmqnet_raft_status_member(log, 2) == NULL);
        const struct zmqnet_raft_member *member = zmqnet_raft_status_member(log, 1);
        assert(strcmp(member->name, "bravo") == 0 && member->role == ZMQNET_ROLE_MEMBER);
    }
    for (size_t i = 0; i < status->counters_n; i++)
        assert(zmqnet_counter_text(zmqnet_status_counter(status, i)->name)[0] != '\0');
    for (size_t i = 0; i < status->heard_n; i++)
        assert(strcmp(zmqnet_status_heard(status, i)->name, "bravo") == 0);
    assert(zmqnet_status_peer(status, 2) == NULL && zmqnet_status_log(status, 2) == NULL);
    assert(zmqnet_status_counter(status, status->counters_n) == NULL);
    assert(zmqnet_status_heard(status, status->heard_n) == NULL);
    assert(zmqnet_status_step(status, 0) == NULL);
    zmqnet_status_free(&status);
}

static void check_filled_structs(const zmqnet_peers *peers)
{
    struct zmqnet_raft_status *log = GUARDED(struct zmqnet_raft_status, 0);
    zmqnet_raft_status_get(logs[0][1], log, sizeof *log);
    assert(strcmp(log->name, "second") == 0 && log->announced_version == 3);

    struct zmqnet_raft_timings *timings = GUARDED(struct zmqnet_raft_timings, 0);
    OK(zmqnet_raft_timings_get(nodes[0], "second", timings, sizeof *timings));
    uint64_t syncs_n = 0;
    for (int i = 0; i < ZMQNET_TIMING_BUCKETS; i++)
        syncs_n += timings->fsync.counts[i];
    assert(syncs_n > 0);

    struct zmqnet_key_owner *owner = GUARDED(struct zmqnet_key_owner, 0);
    assert(zmqnet_peers_owner(peers, 1, owner, sizeof *owner) && strcmp(owner->name, "bravo") == 0);
    assert(strcmp(zmqnet_peers_get(peers, 1)->name, "bravo") == 0);
}

/* A binding that is newer than the library, even the grown one, and that uses what is new. */
static void check_later_member_is_refused(const zmqnet_peers *peers)
{
    struct {
        struct zmqnet_options known;
        uint64_t later[4];
    } options = {.known.size = sizeof options, .later[3] = 1};
    zmqnet_node *node;
    assert(zmqnet_open(&node, peers, &options.known, NULL) == ZMQNET_EINVAL);
    options.later[3] = 0;
    OK(zmqnet_open(&node, peers, &options.known, NULL));
    zmqnet_close(&node);
}

int main(void)
{
    zmqnet_peers *peers;
    OK(zmqnet_peers_load("peers.json", &peers, NULL, 0, NULL));
    start_replica(peers, 0);
    start_replica(peers, 1);
    OK(zmqnet_open(&client, peers, GUARDED(struct zmqnet_options, .via = "alpha"), NULL));
    OK(zmqnet_start(client));

    append(0);
    append(1);
    broadcast();
    check_status();
    check_filled_structs(peers);
    check_later_member_is_refused(peers);

    zmqnet_close(&client);
    for (int i = 0; i < 2; i++) {
        zmqnet_raft_close(&logs[i][0]);
        zmqnet_raft_close(&logs[i][1]);
        zmqnet_close(&nodes[i]);
    }
    assert(closed_n == 2);
    zmqnet_peers_free(&peers);
    return 0;
}
