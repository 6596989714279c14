/* SPDX-License-Identifier: MIT */
/*
 * Every kind of caller confirms its results, and no unknown outcome: so it can still retry that one
 * after more appends than the client sessions hold. alpha and bravo are members; charlie forwards.
 */
#include <stdio.h>
#include <stdlib.h>

#include "log/group/internal.h"
#include "log/host/log.h" /* before the globals of the driver, which it would shadow */

#include "files.h"
#include "mesh/api/api_driver.h"
#include "raft/limits.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define OK(call) assert_int_equal(call, 0)
#define LONG_MS ZMQNET_TIMEOUT_MAX_MS
#define OPEN_N 1024

static char dirs[SEATS][64];
static zmqnet_raft *rafts[SEATS];
static bool is_held;         /* `apply` does not return from an entry with a body */
static int applied_n[SEATS]; /* such entries */
static int ended_n;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    *reply = entry->body;
    *reply_bytes = entry->body_bytes;
    if (entry->body_bytes == 0)
        return 0;
    enter();
    while (is_held && wait_change()) {
    }
    ++*(int *)arg;
    leave();
    return 0;
}

static int save(FILE *to, void *arg) { return fwrite(arg, sizeof(int), 1, to) == 1 ? 0 : -1; }

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    return fread(arg, sizeof(int), 1, from) == 1 ? 0 : -1;
}

static void hold(bool holds)
{
    enter();
    is_held = holds;
    leave();
}

static int with_log(void **state)
{
    char text[512];
    OK(with_peers(state));
    int bytes =
        snprintf(text, sizeof text,
                 "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.1:%u\"},"
                 "{\"name\": \"bravo\", \"address\": \"127.0.0.1:%u\"},"
                 "{\"name\": \"charlie\", \"address\": \"127.0.0.1:%u\", \"log\": \"none\"}]}",
                 ports[ALPHA], ports[BRAVO], ports[CHARLIE]);
    zmqnet_peers_free(&peers);
    OK(zmqnet_peers_parse(text, (size_t)bytes, &peers, NULL, 0, &(size_t){0}));
    for (int i = 0; i < SEATS; i++) {
        snprintf(dirs[i], sizeof dirs[i], "/tmp/zmqnet-retries-XXXXXX");
        const struct zmqnet_raft_options options = {
            .data_dir = mkdtemp(dirs[i]),
            .apply = apply,
            .save = save,
            .load = load,
            .arg = &applied_n[i],
            .clients = true,
        };
        applied_n[i] = 0;
        seat_open(i);
        OK(zmqnet_raft_open(&rafts[i], seats[i].node, &options, NULL));
        OK(zmqnet_start(seats[i].node));
    }
    for (int i = 0; i < SEATS; i++)
        OK(zmqnet_raft_append(rafts[i], NULL, 0, &(struct zmqnet_raft_call){.timeout_ms = LONG_MS},
                              NULL));
    return 0;
}

static int end_all(void **state)
{
    hold(false);
    for (int i = 0; i < SEATS; i++)
        zmqnet_raft_close(&rafts[i]);
    int rc = close_all(state);
    for (int i = 0; i < SEATS; i++)
        files_remove_directory(dirs[i]);
    return rc;
}

/* One of the two. */
struct caller {
    zmqnet_raft *raft;
    zmqnet_node *client;
};

static int append(struct caller caller, struct zmqnet_raft_call call, zmqnet_result **result)
{
    zmqnet_result_free(result);
    if (caller.raft)
        return zmqnet_raft_append(caller.raft, "once", 4, &call, result);
    return zmqnet_raft_submit(caller.client, NULL, "once", 4, &call, result);
}

static void count_end(const zmqnet_result *result, void *arg)
{
    (void)result;
    (void)arg;
    enter();
    ended_n++;
    leave();
}

static void flood(struct caller caller)
{
    const struct zmqnet_raft_call call = {.timeout_ms = LONG_MS};
    for (int round = 0; round <= ZN_RAFT_ANSWERS_MAX / OPEN_N; round++) {
        ended_n = 0;
        for (int i = 0; i < OPEN_N; i++) {
            if (caller.raft)
                OK(zmqnet_raft_append_async(caller.raft, NULL, 0, &call, count_end, NULL));
            else
                OK(zmqnet_raft_submit_async(caller.client, NULL, NULL, 0, &call, count_end, NULL));
        }
        AWAIT(ended_n == OPEN_N);
        /* Other messages take sequence numbers, too. */
        if (caller.client)
            OK(zmqnet_request_async(caller.client, "alpha", NULL, 0, NULL, collect, &done));
    }
}

static void retry_after_flood(struct caller caller)
{
    zmqnet_result *result = NULL;
    hold(true);
    /* On a slow machine, the first ones are not even sent. */
    struct zmqnet_raft_call call = {.timeout_ms = 50};
    while (append(caller, call, &result) != ZMQNET_EUNKNOWN) {
        call.timeout_ms *= 2;
        assert_true(call.timeout_ms < DEADLINE_S * 1000);
    }
    hold(false);
    flood(caller);
    call = (struct zmqnet_raft_call){.timeout_ms = LONG_MS, .retry = result->retry_token};
    OK(append(caller, call, &result));
    assert_int_equal(result->reply_bytes, 4);
    zmqnet_result_free(&result);
    OK(zmqnet_raft_read(rafts[ALPHA], &(struct zmqnet_raft_call){.timeout_ms = LONG_MS}, NULL,
                        NULL));
    assert_int_equal(applied_n[ALPHA], 1);
}

#define CASE(name) TEST_WITH(name, with_log, end_all)

static zmqnet_raft *member(bool leads)
{
    return rafts[(atomic_load(&rafts[ALPHA]->group->applier.leader_term) != 0) == leads ? ALPHA
                                                                                        : BRAVO];
}

CASE(the_leader_can_retry_after_a_flood)
{
    retry_after_flood((struct caller){.raft = member(true)});
}

CASE(a_follower_can_retry_after_a_flood)
{
    retry_after_flood((struct caller){.raft = member(false)});
}

CASE(a_replica_that_forwards_can_retry_after_a_flood)
{
    retry_after_flood((struct caller){.raft = rafts[CHARLIE]});
}

CASE(a_replica_as_a_client_can_retry_after_a_flood)
{
    retry_after_flood((struct caller){.client = seats[BRAVO].node});
}

CASE(a_client_can_retry_after_a_flood)
{
    client_start(NULL);
    retry_after_flood((struct caller){.client = outsider.node});
}

CASE(a_client_that_is_forwarded)
{
    client_start("charlie");
    retry_after_flood((struct caller){.client = outsider.node});
}
