/* SPDX-License-Identifier: MIT */
#include "log/calls/calls_driver.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "unit.h"

#include "log/calls/reads.h"
#include "log/calls/watches.h"
#include "os/clock.h"

#define DEADLINE_S 60 /* of real time, so that a broken test ends */

struct owner owner;
static atomic_ullong now_us;
static sem_t wakes;

/* ---- the node and the clock ---- */

#define FAKE(function, ...)                                                                        \
    typeof(function) __wrap_##function;                                                            \
    __VA_ARGS__ __wrap_##function

#pragma GCC diagnostic ignored "-Wunused-parameter"

/* clang-format off */
FAKE(zn_clock_us, uint64_t)(void) { return now_us; }
FAKE(zn_node_now_us, uint64_t)(const zmqnet_node *node) { return now_us; }
FAKE(zn_node_wake, void)(zmqnet_node *node) { sem_post(&wakes); }
FAKE(zn_node_is_stopping, bool)(zmqnet_node *node) { return false; }
FAKE(zn_node_is_inherited, bool)(zmqnet_node *node) { return false; }
FAKE(zn_node_rtt_us, uint32_t)(const zmqnet_node *node, int peer) { return 0; }
FAKE(zn_node_process_of, uint64_t)(const zmqnet_node *node, int peer) { return 0; }
FAKE(zn_node_presumes_crash, bool)(const zmqnet_node *node, uint64_t process) { return false; }
FAKE(zn_node_recall_exposure, struct zn_exposure)
(const zmqnet_node *node, uint64_t key) { return (struct zn_exposure){}; }
FAKE(zn_node_message_max, size_t)(const zmqnet_node *node) { return ZMQNET_ENTRY_MAX; }
FAKE(zn_node_signal_mask, const sigset_t *)(const zmqnet_node *node) { return NULL; }
FAKE(zn_node_owner_bucket, uint32_t)(const zmqnet_node *node, uint64_t of) { return (uint32_t)of; }
FAKE(zn_node_is_poller_gone, bool)(const zmqnet_node *node, struct zn_poller at) { return false; }
/* clang-format on */

FAKE(zn_node_is_revoked, bool)
(const zmqnet_node *node, struct zn_caller caller, enum zmqnet_right needed)
{
    (void)needed;
    return caller.owner != 0 && caller.owner == owner.revoked_owner;
}

/* Only the test's thread makes calls outside of a batch, so the task can run at once. */
FAKE(zn_node_run, int)(zmqnet_node *node, struct zn_task *task)
{
    task->run(task);
    return 0;
}

FAKE(zn_node_answer_poller, void)
(zmqnet_node *node, struct zn_poller to, int code, struct zn_blob *blob)
{
    struct zn_log_response response;
    assert_true(zn_log_response_decode(blob->data, blob->bytes, &response));
    owner.polls_answered_n++;
    owner.poll_status = response.status;
}

void pass_time(uint64_t duration_us)
{
    now_us += duration_us;
    owner.actor.now_us = now_us;
}

void await_post(sem_t *semaphore)
{
    struct timespec deadline;
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += DEADLINE_S;
    while (sem_timedwait(semaphore, &deadline) != 0)
        assert_int_equal(errno, EINTR);
}

void await_wake(void)
{
    await_post(&wakes);
    (void)zn_schedule_take_due(&owner.runtime.schedule, now_us);
}

/* ---- the owner ---- */

static enum zn_propose_outcome propose(void *arg, const struct zn_proposal *proposal,
                                       uint64_t budget_us)
{
    zn_raft_command_drop(&owner.proposed);
    owner.proposed = zn_raft_command_ref(proposal->command);
    owner.proposed_n++;
    owner.budget_us = budget_us;
    return owner.propose_outcome;
}

static uint64_t read_index(void *arg) { return ++owner.read_id; }

static void identify(void *arg, struct zn_log_request *request)
{
    (void)arg;
    request->log_id = 1;
}

static bool is_current(void *arg) { return owner.is_current; }

void take_turn(void)
{
    bool sends_all = zn_proposals_follow_leader(&owner.calls, &owner.facts);
    (void)zn_proposals_turn(&owner.calls, sends_all, owner.facts.is_serving);
}

int open_owner(void **state)
{
    memset(&owner, 0, sizeof owner);
    sem_init(&wakes, 0, 0);
    owner.options = (struct zmqnet_raft_options){.name = "", .program = "", .version = 1};
    owner.roster = (struct zn_roster){.self = SELF, .n = REPLICAS, .replicas = owner.replicas};
    owner.actor.node = (zmqnet_node *)&owner; /* only its address is used */
    owner.actor.options = &owner.options;
    owner.actor.roster = &owner.roster;
    static const struct zn_worker no_worker;
    owner.actor.worker = &no_worker;
    zn_this_thread.node = owner.actor.node;
    pass_time(ZN_SECOND);

    owner.runtime.groups_max = 1;
    assert_int_equal(zn_schedule_open(&owner.runtime.schedule), 0);
    zn_schedule_add(&owner.actor, &owner.runtime);
    assert_int_equal(zn_shared_calls_open(&owner.shared), 0);
    const struct zn_calls_options options = {
        .held_queries_max = 2,
        .identify = identify,
        .propose = propose,
        .read_index = read_index,
        .is_current = is_current,
    };
    assert_int_equal(zn_calls_open(&owner.calls, &owner.actor, &options), 0);
    owner.calls.shared = &owner.shared;
    owner.calls.view = (struct zn_calls_view){.keeps_state = true, .committed_index = 1};
    owner.facts = (struct zn_leader_facts){.leader = BRAVO, .term = 1, .is_serving = true};
    owner.is_current = true;
    take_turn();
    return 0;
}

/* Also checks that every call has given back what it was charged. */
int close_owner(void **state)
{
    struct zn_calls *calls = &owner.calls;
    zn_calls_stop(calls);
    for (struct zn_proposal *ended = zn_proposals_take_ended(calls); ended;)
        zn_proposals_complete_first(&ended);
    for (struct zn_read *reads; (reads = zn_reads_gather(calls, 0, false));)
        zn_reads_complete_first(&reads);
    zn_watches_turn(calls);
    assert_true(zn_calls_is_idle(calls));
    assert_int_equal(calls->client_bytes, 0);
    assert_int_equal(owner.shared.call_bytes, 0);

    zn_raft_command_drop(&owner.proposed);
    zn_calls_close(calls);
    zn_shared_calls_close(&owner.shared);
    zn_schedule_close(&owner.runtime.schedule);
    sem_destroy(&wakes);
    return 0;
}

/* ---- calls ---- */

void note_result(const zmqnet_result *result, void *arg)
{
    struct outcome *outcome = arg;
    *outcome = (struct outcome){outcome->n + 1, result->status, result->code, result->index,
                                result->retry_token};
}

void append(const char *body, enum zn_completion_kind kind, struct outcome *outcome)
{
    const struct zn_own_append call = {
        .body = body,
        .body_bytes = (uint32_t)strlen(body),
        .timeout_us = TIMEOUT_US,
        .done = note_result,
        .kind = kind,
        .arg = outcome,
    };
    assert_int_equal(zn_proposal_start_own(&owner.calls, &call), 0);
}

static void note_read(int status, void *arg)
{
    struct outcome *outcome = arg;
    outcome->n++;
    outcome->status = status;
}

void read_state(enum zn_completion_kind kind, struct outcome *outcome)
{
    assert_int_equal(
        zn_reads_start(&owner.calls, TIMEOUT_US / ZN_MS, note_read, outcome, kind, ZN_NO_CHARGE),
        0);
}
