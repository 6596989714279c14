/* SPDX-License-Identifier: MIT */
#include "sim/neighbours.h"

#include <assert.h>
#include <inttypes.h>

#include "base/units.h"
#include "log/calls/limits.h"
#include "mesh/core/limits.h"
#include "mesh/loop/node.h" /* to send what the library would not */
#include "mesh/wire/log_protocol.h"
#include "sim/deployment.h"
#include "sim/kernel/memory.h"
#include "sim/program.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define PLAIN_MS 700 /* for a plain client to connect, and for each of its appends */
#define SLOW_QUERY_MS 1200
#define FLOOD_CALLS 1000
#define FLOOD_COST_MS 25
#define OVERLOAD_TIMEOUT_MS 5000
#define LONE_CLIENTS 4
#define LONG_POLLS (ZN_CALLS_MAX / 2 + 100)
#define LONG_POLL_MS 8000
#define SLOW_TRANSACTION_MS 30000
#define STREAM_TIMEOUT_MS 500
#define IMPATIENT_TIMEOUT_MS 15
#define STREAM_INTERVAL_US (4 * ZN_MS)
#define SETTLE_US (3 * ZN_SECOND)

/* via NULL: any replica. */
static zmqnet_node *client_open(const char *owner, const struct sim_host *via)
{
    const struct sim_path key = sim_path_of_key(owner);
    const struct zmqnet_options options = {
        .via = via ? via->name : NULL,
        .key = sim_world.plan->keys ? key.text : NULL,
    };
    zmqnet_peers *peers = sim_deploy_load_peers();
    zmqnet_node *node;
    int rc = zmqnet_open(&node, peers, &options, NULL);
    assert(rc == 0);
    rc = zmqnet_start(node);
    assert(rc == 0);
    zmqnet_peers_free(&peers);
    return node;
}

/* ---- clients without ids ---- */

/* The library gives each call an id, so this one bypasses the mesh. Nobody reads its receipt. */
struct plain_submit {
    struct zn_task task; /* first */
    struct zn_latch done;
    zmqnet_node *node;
    struct zn_msg message;
};

static void send_plain(struct zn_task *task)
{
    struct plain_submit *submit = (struct plain_submit *)task;
    zmqnet_node *node = submit->node;
    zn_connection to = zn_mesh_post_to(node->mesh, zn_node_find(node, node->via_name));
    if (to != 0)
        (void)!zn_transport_send(node->transport, to, &submit->message);
    zn_latch_open(&submit->done);
}

/* Each on a connection of its own. */
static const struct sim_body *append_plain(const struct sim_host *via, uint64_t seq)
{
    zmqnet_node *node = client_open("operator", via);
    sim_sleep(PLAIN_MS * ZN_MS);
    struct sim_body *body = sim_body_new(0);
    void *data = sim_body_encode(body);
    struct zn_log_request request = {
        .operation = ZN_LOG_APPEND,
        .timeout_ms = PLAIN_MS,
        .since = 1,
        .id.seq = seq,
        .body = data,
        .body_bytes = body->bytes,
    };
    zn_log_request_set_name(&request, sim_log_name(0));
    struct zn_blob blob = {.refs = 1, .data = sim_alloc(zn_log_request_bytes_max(&request))};
    blob.bytes = zn_log_request_encode(&request, blob.data);
    struct plain_submit submit = {
        .task.run = send_plain,
        .done = ZN_LATCH_INITIALIZER,
        .node = node,
        .message.type = ZN_SINGLE,
        .message.kind = ZN_SUBMIT,
        .message.sender = "",
        .message.target = sim_host_of_target(SIM_TARGET_ALL)->name,
        .message.channel = ZMQNET_CHANNEL_LOG,
        .message.body = &blob,
    };
    int rc = zn_node_run_and_wait(node, &submit.task, &submit.done);
    assert(rc == 0);
    sim_sleep(PLAIN_MS * ZN_MS);
    zmqnet_close(&node);
    sim_free(blob.data);
    sim_free(data);
    return body;
}

void sim_neighbours_claim_id(const struct sim_host *via)
{
    struct zmqnet_id next = append_plain(via, 0)->entry_id;
    if (next.origin == 0)
        return;    /* a fault was in the way */
    next.seq += 2; /* one is lent to the claim itself */
    const struct sim_body *claim = append_plain(via, next.seq);
    const struct sim_body *honest = append_plain(via, 0);
    ZN_SOMETIMES(honest->entry_id.seq == next.seq,
                 "a client is lent an id that another has claimed");
    if (claim->entry_id.origin == next.origin && claim->entry_id.seq == next.seq)
        SIM_FAIL(SESSION, via, "call %" PRIu64 " has taken the id of call %" PRIu64, claim->id,
                 honest->id);
}

/* ---- a request that outlives its key ---- */

static void ignore_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    (void)receipt;
    (void)arg;
}

zmqnet_node *sim_neighbours_doomed_request(const struct sim_host *via, const struct sim_host *to)
{
    static const struct sim_host batch = {.name = "batch"};
    const struct zmqnet_call call = {.timeout_ms = ZMQNET_TIMEOUT_MAX_MS, .idempotent = true};
    zmqnet_node *client = client_open(batch.name, via);
    struct sim_body *body = sim_body_new(0);
    body->stolen_from = &batch;
    void *data = sim_body_encode(body);
    int rc = zmqnet_request_async(client, to->name, data, body->bytes, &call, ignore_receipt, NULL);
    assert(rc == 0);
    sim_free(data);
    return client;
}

/* ---- floods ---- */

static struct flood {
    zmqnet_node *client;
    const struct sim_host *via;
    struct flood_call {
        struct sim_body *body;
        int status;
    } calls[FLOOD_CALLS];
    unsigned calls_n, ended_n;
} flood;

static void call_until_done(const struct sim_host *via, bool is_query, uint32_t cost_ms)
{
    zmqnet_node *client = client_open("operator", via);
    struct sim_wait wait = sim_wait_for(via);
    for (;;) {
        struct sim_body *body = sim_body_new(0);
        void *data = sim_body_encode(body);
        body->cost_ms = cost_ms;
        int rc = is_query
                     ? zmqnet_raft_query(client, sim_log_name(0), data, body->bytes, NULL, NULL)
                     : zmqnet_raft_submit(client, sim_log_name(0), data, body->bytes, NULL, NULL);
        sim_free(data);
        if (rc == 0 || (!is_query && body->has_run))
            break;
        sim_keep_waiting(&wait, "a call that takes %u ms ends as %s", cost_ms,
                         zmqnet_error_name(rc));
    }
    zmqnet_close(&client);
}

void sim_neighbours_slow_query(const struct sim_host *via)
{
    sim_world.has_costs = true;
    call_until_done(via, true, SLOW_QUERY_MS);
    sim_world.has_costs = false;
}

static void flood_open(const char *owner, const struct sim_host *via)
{
    flood = (struct flood){.client = client_open(owner, via), .via = via};
    sim_world.has_costs = true;
    sim_world.flood_until_us = SIM_NEVER;
}

static void flood_close(void)
{
    sim_world.has_costs = false;
    struct sim_wait wait = sim_wait_for(flood.via);
    while (!sim_world.plan->keys && flood.ended_n < flood.calls_n)
        sim_keep_waiting(&wait, "a flood does not end");
    sim_sleep(SETTLE_US);
    zmqnet_close(&flood.client);
    sim_world.flood_until_us = sim_now_us();
}

static void on_result(const zmqnet_result *result, void *arg)
{
    struct flood_call *call = arg;
    call->status = result->status;
    flood.ended_n++;
    if (result->status == ZMQNET_EFULL)
        sim_history_never(&flood.via->logs[0], &call->body->append);
}

static void flood_call(zmqnet_node *client, bool is_query, uint32_t timeout_ms)
{
    const struct zmqnet_raft_call options = {.timeout_ms = timeout_ms};
    struct flood_call *call = &flood.calls[flood.calls_n++];
    call->body = sim_body_new(0);
    call->body->cost_ms = FLOOD_COST_MS;
    sim_world.flood_appends_n += !is_query;
    void *data = sim_body_encode(call->body);
    size_t bytes = call->body->bytes;
    int rc = is_query ? zmqnet_raft_query_async(client, sim_log_name(0), data, bytes, &options,
                                                on_result, call)
                      : zmqnet_raft_submit_async(client, sim_log_name(0), data, bytes, &options,
                                                 on_result, call);
    assert(rc == 0);
    sim_free(data);
}

static unsigned count_run(void)
{
    unsigned n = 0;
    for (unsigned i = 0; i < flood.calls_n; i++)
        n += flood.calls[i].body->has_run;
    return n;
}

/* Returns a kind of call that has yet to succeed at this host, for any log; or NULL. */
static const char *find_unproved(const struct sim_host *host)
{
    const char *kind = NULL;
    for (unsigned log = 0; !kind && log < sim_world.plan->logs; log++)
        kind = sim_workload_unproved(&host->logs[log]);
    return kind;
}

void sim_neighbours_begin_flood(const struct sim_host *via, bool has_queries)
{
    flood_open("batch", via);
    while (flood.calls_n < FLOOD_CALLS)
        flood_call(flood.client, has_queries, ZMQNET_TIMEOUT_MAX_MS);
    sim_sleep(ZN_SECOND);
    sim_workload_probe();
    /* Under a light load, a host could otherwise pause until half of the flood has run. */
    SIM_EACH_HOST (host)
        if (sim_process_runs(host->now.process))
            sim_wake(host->now.process, host);
    SIM_EACH_HOST (host) {
        struct sim_wait wait = sim_wait_for(host);
        const char *kind;
        while (host->listing.listed && (kind = find_unproved(host)) != NULL) {
            if (count_run() > FLOOD_CALLS / 2)
                SIM_FAIL(OVERLOAD, host, "no %s succeeds while %u calls of a flood through %s do",
                         kind, count_run(), via->name);
            sim_keep_waiting(&wait, "no %s succeeds beside a flood", kind);
        }
    }
}

void sim_neighbours_end_flood(void)
{
    call_until_done(NULL, false, 0); /* behind all that the log has already */
    unsigned run_n = count_run();
    flood_close();
    if (!sim_world.plan->keys)
        return;
    ZN_SOMETIMES(run_n < FLOOD_CALLS, "a key is revoked while its calls wait");
    if (count_run() > run_n)
        SIM_FAIL(REVOKED_KEY, flood.via, "%u calls have waited, and run after their key is revoked",
                 count_run() - run_n);
}

void sim_neighbours_overload(const struct sim_host *via)
{
    uint64_t term = sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term;
    flood_open("operator", via);
    while (flood.calls_n < FLOOD_CALLS - LONE_CLIENTS)
        flood_call(flood.client, false, OVERLOAD_TIMEOUT_MS);
    /* A client that has no other call answered goes from replica to replica. */
    zmqnet_node *lone[LONE_CLIENTS];
    for (int i = 0; i < LONE_CLIENTS; i++) {
        sim_sleep(100 * ZN_MS);
        lone[i] = client_open("operator", NULL);
        flood_call(lone[i], false, OVERLOAD_TIMEOUT_MS / 2);
    }
    struct sim_wait wait = sim_wait_for(via);
    while (flood.ended_n < flood.calls_n)
        sim_keep_waiting(&wait, "a flood does not end");
    for (int i = 0; i < LONE_CLIENTS; i++)
        zmqnet_close(&lone[i]);
    flood_close();

    /* A refusal comes in time only from the same leader, with a like clock, and over a link that
     * has room. And an entry whose session has expired is in the log without having run. */
    if (sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term != term ||
        sim_is_excused(SIM_CLAUSE_SHEDDING, via, sim_now_us()))
        return;
    for (unsigned i = 0; i < flood.calls_n; i++) {
        const struct flood_call *call = &flood.calls[i];
        ZN_SOMETIMES(call->status == ZMQNET_EFULL, "an overloaded log sheds an append");
        if (!call->body->has_run && call->status != ZMQNET_EFULL)
            SIM_FAIL(OVERLOAD, via, "append %u of a flood is shed, and ends as %s", i,
                     zmqnet_error_name(call->status));
    }
}

void sim_neighbours_overload_one_log(const struct sim_host *via)
{
    static_assert(FLOOD_CALLS * 3 / 4 > ZN_FORWARDED_MAX / 2, "a quarter waits at a forwarder");
    flood_open("operator", via);
    while (flood.calls_n < FLOOD_CALLS)
        flood_call(flood.client, false, ZMQNET_TIMEOUT_MAX_MS);
    sim_sleep(ZN_SECOND);
    const struct sim_body *body = sim_body_new(0);
    void *data = sim_body_encode(body);
    int rc = zmqnet_raft_submit(flood.client, sim_log_name(1), data, body->bytes, NULL, NULL);
    sim_free(data);
    if (rc != 0 || count_run() > FLOOD_CALLS / 4)
        SIM_FAIL(OVERLOAD, via, "an append to an idle log ends as %s, behind %u of a flood",
                 zmqnet_error_name(rc), count_run());
    flood_close();
}

/* ---- a slow transaction ---- */

static bool has_other_member(void) { return sim_count_log_members() > 1; }

void sim_neighbours_slow_transaction(const struct sim_host *via)
{
    const struct sim_host_log *leader = &sim_host_of_target(SIM_TARGET_LEADER)->logs[0];
    uint64_t term = leader->leads_term;
    /* With a preferred leader, or with clocks that drift, the leader may rightly change. */
    bool must_stay = term != 0 && !sim_is_excused(SIM_CLAUSE_STEADY_LEADER, via, sim_now_us());
    flood_open("operator", via);
    flood_call(flood.client, false, SLOW_TRANSACTION_MS + SLOW_TRANSACTION_MS / 20);
    const struct flood_call *slow = &flood.calls[0];
    slow->body->cost_ms = SLOW_TRANSACTION_MS;
    sim_sleep(2 * SETTLE_US);
    if (must_stay) { /* a change of the configuration becomes due, and must wait */
        leader->host->buggify[ZN_BUGGIFY_NEEDLESS_CHANGE].until_us = sim_now_us() + SETTLE_US;
        leader->host->buggify[ZN_BUGGIFY_NEEDLESS_CHANGE].one_in = 1;
    }
    if (has_other_member())
        call_until_done(NULL, true, 0);
    if (must_stay && has_other_member() && slow->body->append.position != 0)
        SIM_FAIL(OVERLOAD, via, "no query is answered during a slow transaction");
    for (unsigned s = 0; s < SLOW_TRANSACTION_MS / 1000 && slow->body->append.position == 0; s++) {
        if (must_stay && (!leader->now.is_ready || leader->leads_term != term))
            SIM_FAIL(LEADERSHIP, leader->host,
                     "does not stay a ready leader during a slow transaction");
        sim_sleep(ZN_SECOND);
    }
    ZN_SOMETIMES(slow->body->append.position != 0, "a slow transaction commits");
    if (must_stay && slow->body->append.position == 0)
        SIM_FAIL(LIVENESS, leader->host, "does not commit a slow transaction");
    flood_close();
}

void sim_neighbours_stream_after_stall(const struct sim_host *via)
{
    uint64_t term = sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term;
    flood_open("operator", via);
    flood_call(flood.client, false, OVERLOAD_TIMEOUT_MS);
    flood.calls[0].body->cost_ms = 2 * STREAM_TIMEOUT_MS;
    while (flood.calls_n < FLOOD_CALLS) {
        sim_sleep(STREAM_INTERVAL_US);
        /* Some callers are so impatient that their calls expire during one wait for the runner. */
        bool is_impatient = flood.calls_n % 3 == 0;
        flood_call(flood.client, false, is_impatient ? IMPATIENT_TIMEOUT_MS : STREAM_TIMEOUT_MS);
        flood.calls[flood.calls_n - 1].body->cost_ms = 0;
    }
    /* Once the stream has ended, even a leader that was starved catches up. */
    unsigned run_n = count_run();
    flood_close();

    /* The timeout is long enough only for the same leader, with fast links and disks. */
    if (sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term != term ||
        sim_is_excused(SIM_CLAUSE_STREAM, via, sim_now_us()))
        return;
    ZN_SOMETIMES(true, "a stream of transactions follows a stall");
    if (run_n < FLOOD_CALLS / 4)
        SIM_FAIL(OVERLOAD, via, "only %u of %u cheap transactions run after a stall", run_n,
                 FLOOD_CALLS);
}

/* ---- queries that wait ---- */

static void count_end(const zmqnet_result *result, void *ended_n)
{
    (void)result;
    ++*(unsigned *)ended_n;
}

void sim_neighbours_long_polls(const struct sim_host *via)
{
    /* On a slow link, the append would wait for their bytes. */
    if (sim_is_excused(SIM_CLAUSE_LONG_POLLS, via, sim_now_us()))
        return;
    uint64_t term = sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term;
    flood_open("operator", via);
    struct sim_body *poll = sim_body_new(0);
    poll->is_long_poll = true;
    void *data = sim_body_encode(poll);
    const struct zmqnet_raft_call options = {.timeout_ms = LONG_POLL_MS};
    unsigned ended_n = 0;
    for (unsigned i = 0; i < LONG_POLLS; i++) {
        int rc = zmqnet_raft_query_async(flood.client, sim_log_name(0), data, poll->bytes, &options,
                                         count_end, &ended_n);
        assert(rc == 0);
    }
    sim_free(data);
    sim_sleep(ZN_SECOND);
    flood_call(flood.client, false, LONG_POLL_MS / 2);
    struct sim_wait wait = sim_wait_for(via);
    while (flood.ended_n == 0 || ended_n < LONG_POLLS)
        sim_keep_waiting(&wait, "long polls do not end");
    flood_close();

    const struct flood_call *append = &flood.calls[0];
    if (!poll->has_run || sim_host_of_target(SIM_TARGET_LEADER)->logs[0].leads_term != term)
        return;
    ZN_SOMETIMES(append->status == 0, "an append overtakes long polls");
    if (append->status == ZMQNET_EFULL || append->status == ZMQNET_ENEVERSENT)
        SIM_FAIL(OVERLOAD, via, "an append behind long polls ends as %s",
                 zmqnet_error_name(append->status));
}
