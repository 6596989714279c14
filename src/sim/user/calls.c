/* SPDX-License-Identifier: MIT */
#include "sim/user/calls.h"

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/user/handler.h"
#include "sim/user/tasks.h"

#define TICK_US (100 * ZN_MS)
#define TIMEOUT_MS 3000

struct call {
    const struct sim_host *host;
    struct sim_bytes body;
};

static void call_free(struct call *call)
{
    sim_bytes_free(&call->body);
    sim_free(call);
}

static void on_result(const zmqnet_result *result, void *arg)
{
    struct call *call = arg;
    const char *wrong = NULL;
    sim_verdict_blame("`check_result` was running");
    sim_user.has_run.check_result = true;
    if (sim_user.test->check_result)
        wrong = sim_user.test->check_result(call->body.data, call->body.n, result);
    if (wrong)
        SIM_FAIL(INVARIANT, call->host, "`check_result` rejected the result of %s: %s",
                 sim_quote(call->body, 0).text, wrong);
    call_free(call);
}

static void call_log(const struct sim_host *host, bool is_query)
{
    const struct zmqnet_test *test = sim_user.test;
    const struct zmqnet_raft_call options = {.timeout_ms = TIMEOUT_MS};
    struct call *call = sim_alloc(sizeof *call);
    call->host = host;
    call->body = sim_bytes_generate(is_query && test->query ? test->query : test->entry);
    const void *body = call->body.data;
    size_t n = call->body.n;
    int rc;
    if (is_query)
        rc = zmqnet_raft_query_async(host->now.node, NULL, body, n, &options, on_result, call);
    else if (host->is_replica)
        rc = zmqnet_raft_append_async(host->logs[0].raft, body, n, &options, on_result, call);
    else
        rc = zmqnet_raft_submit_async(host->now.node, NULL, body, n, &options, on_result, call);
    if (rc != 0)
        call_free(call);
}

static void broadcast(const struct sim_host *host)
{
    const struct zmqnet_call options = {
        .timeout_ms = TIMEOUT_MS,
        .idempotent = sim_user.test->idempotent,
        .quorum = sim_one_in(4) ? ZMQNET_QUORUM_MAJORITY : ZMQNET_QUORUM_ALL,
    };
    struct sim_bytes body = sim_bytes_generate(sim_user.test->message);
    /* A call that is not accepted reaches no handler, so there is nothing to check. */
    (void)!zmqnet_broadcast_async(host->now.node, body.data, body.n, &options, sim_user_on_receipt,
                                  NULL);
    sim_bytes_free(&body);
}

static void make_call(const struct sim_host *host)
{
    const struct zmqnet_test *test = sim_user.test;
    sim_verdict_blame("a generator was running");
    if (test->handler && (!test->log || sim_one_in(3)))
        broadcast(host);
    else
        call_log(host, test->log->query && sim_one_in(4));
}

static void tick(struct sim_replica *replica)
{
    sim_user_handler_check_receipts(replica);
    if (!replica->release->test.tick)
        return;
    sim_replica_enter(replica, "was running `tick`");
    replica->release->test.tick(replica->state);
    sim_replica_check_invariant(replica, "`tick`");
}

void *sim_user_calls_main(void *arg)
{
    struct sim_host *host = arg;
    const struct sim_plan *plan = sim_world.plan;
    size_t mean_us = (size_t)((plan->members + plan->clients) * ZN_SECOND / plan->calls_per_s);
    uint64_t call_us = sim_now_us();
    uint64_t tick_us = host->is_replica ? sim_now_us() : SIM_NEVER;
    while (!host->now.terminate) {
        for (; host->now.burst > 0; host->now.burst--)
            make_call(host);
        if (sim_now_us() >= call_us) {
            make_call(host);
            call_us = sim_now_us() + 1 + sim_random_below(2 * mean_us);
        }
        if (sim_now_us() >= tick_us) {
            tick(sim_replica_of(host));
            tick_us = sim_now_us() + TICK_US;
        }
        if (!host->now.terminate)
            sim_wait(host, sim_min(call_us, tick_us));
    }
    if (host->is_replica)
        sim_user_tasks_stop(sim_replica_of(host));
    return NULL;
}
