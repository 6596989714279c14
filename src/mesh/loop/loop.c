/* SPDX-License-Identifier: MIT */
/*
 * A turn of the loop has a fixed order: wait, read the clock, read connections, run commands, run
 * due timers, run the replicated log, send, give its writes to the disk, end. Only the wait blocks.
 *
 * The loop reads the clock before the connections, and runs the timers afterwards, with the same
 * time. So a delay of the loop never looks like a silent peer: the peer's answer is read before the
 * verdict.
 *
 * Invariant before sleeping: no command waits, and timer_fd will be readable when the mesh, the
 * transport or the replicated log is due.
 */
#include "mesh/loop/node.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "mesh/loop/limits.h"
#include "os/clock.h"
#include "os/fork.h"
#include "os/memory.h"
#include "os/poller.h"
#include "os/thread.h"

#define EVENTS_MAX 1024     /* so that many clients cannot starve a replica */
#define COMMANDS_AT_ONCE 16 /* between two readings of the clock */

static void transition(zmqnet_node *node, enum zn_node_state to)
{
    assert(to == node->state + 1);
    node->state = to;
    if (to == ZN_NODE_ENDED)
        for (int i = 0; i < ZN_QUEUES; i++)
            zn_queue_end(&node->queues[i]);
}

bool zn_node_in_callback(const zmqnet_node *node)
{
    for (const zmqnet_node *running = zn_this_thread.node; running; running = running->outer)
        if (running == node)
            return true;
    return false;
}

/* ---- sending ---- */

static void flush(zmqnet_node *node)
{
    const struct zn_event event = {.type = ZN_EV_FLUSH};
    int more = 1;
    while (node->flush_due && more) {
        more = zn_mesh_step(node->mesh, node->now_us, &event, &node->out);
        zn_node_execute_actions(node);
    }
    node->flush_due = false;
    zn_transport_flush(node->transport);
}

/* ---- commands ---- */

/* The timeout runs from the user's call, not from the turn that takes the command. */
static void deduct_queueing_time(const zmqnet_node *node, struct zn_pending *p)
{
    /* For a call made during this turn, time starts with the turn, as for its deliveries. */
    if (p->asked_us > node->now_us)
        p->asked_us = node->now_us;
    uint64_t waited_us = node->now_us - p->asked_us;
    p->call.timeout_us -= waited_us < p->call.timeout_us ? waited_us : p->call.timeout_us;
}

/* The peers file may have changed since the call. */
static void call(zmqnet_node *node, struct zn_pending *p)
{
    const struct zn_event event = {.type = ZN_EV_CALL, .call = &p->call};
    p->call.target = -1;
    if (*p->target)
        p->call.target = zmqnet_peers_find(node->peers, p->target);
    /* Only unlisted members may be left to serve a shard. */
    bool is_unlisted = p->call.target >= 0 && p->call.target != node->self &&
                       p->call.channel != ZMQNET_CHANNEL_LOG &&
                       zn_set_has(&node->peers->unlisted, p->call.target);
    if (*p->target && (p->call.target < 0 || is_unlisted)) {
        zn_node_done(node, p, &(struct zn_action){.done = {.status = ZMQNET_ENOPEER, .via = ""}});
        return;
    }
    deduct_queueing_time(node, p);
    if (!p->is_append) {
        zn_node_step(node, &event);
        return;
    }
    uint64_t seq_before = zn_mesh_last_seq(node->mesh);
    uint64_t shard_key = p->shard_key; /* the step may free the call */
    p->previous_seq = zn_node_last_append_seq(node, shard_key);
    zn_node_step(node, &event);
    if (zn_mesh_last_seq(node->mesh) != seq_before) /* else it was refused without an id */
        zn_node_set_last_append_seq(node, shard_key, zn_mesh_last_seq(node->mesh));
}

static void command_run(zmqnet_node *node, struct zn_command *c)
{
    node->burst.period_bytes += zn_blob_bytes(c->body);
    switch (c->type) {
    case ZN_CMD_CALL: call(node, c->pending); break;
    case ZN_CMD_ANSWER:
        zn_node_step(
            node, &(struct zn_event){
                      .type = ZN_EV_ANSWER, .token = c->token, .code = c->code, .body = c->body});
        break;
    case ZN_CMD_INTERIM:
        zn_node_step(node,
                     &(struct zn_event){.type = ZN_EV_INTERIM, .token = c->token, .body = c->body});
        break;
    case ZN_CMD_STATUS: zn_node_report_status(node, c->pending); break;
    case ZN_CMD_RELOAD: zn_node_reload(node, c); break;
    case ZN_CMD_TASK: c->task->run(c->task); break;
    }
    zn_blob_drop(&c->body);
}

/* Runs at most a full ring of commands, and for about `budget_us`. So neither slow handlers nor
 * callbacks that make new calls keep the loop here. */
static void commands_run_for(zmqnet_node *node, uint64_t budget_us)
{
    struct zn_command commands[COMMANDS_AT_ONCE];
    size_t n;
    if (!zn_commands_waiting(&node->commands))
        return;
    uint64_t start_us = zn_clock_us();
    for (size_t ran = 0; ran < ZN_RING_MAX; ran += n) {
        /* The first handler may be slow already. */
        n = zn_commands_take(&node->commands, commands, ran == 0 ? 1 : COMMANDS_AT_ONCE);
        for (size_t i = 0; i < n; i++)
            command_run(node, &commands[i]);
        if (n == 0 || zn_clock_us() - start_us >= budget_us)
            return;
    }
}

static void run_delayed_tasks(zmqnet_node *node, uint64_t due_us)
{
    while (node->first_delayed && node->first_delayed->due_us <= due_us) {
        struct zn_task *task = &node->first_delayed->task;
        node->first_delayed = node->first_delayed->next;
        task->run(task);
    }
}

/* The user has stopped the node. Commands queued before the stop still run. */
static void drain_if_asked(zmqnet_node *node)
{
    const struct zn_event drain = {.type = ZN_EV_DRAIN};
    if (node->state != ZN_NODE_RUNNING || !zn_commands_stopping(&node->commands))
        return;
    commands_run_for(node, UINT64_MAX);
    transition(node, ZN_NODE_DRAINING);
    node->until_us = node->now_us + node->commands.grace_ms * ZN_MS;
    zn_node_step(node, &drain);
    if (node->module)
        node->module->begin_stop(node->module->arg);
}

/* ---- memory ---- */

static void shrink_if_idle(zmqnet_node *node)
{
    node->burst.period_bytes += zn_transport_take_load(node->transport);
    if (!zn_burst_tick(&node->burst, node->now_us) || node->state != ZN_NODE_RUNNING)
        return;
    zn_mesh_shrink(node->mesh, node->now_us);
    uint64_t freed_bytes = node->module ? node->module->shrink(node->module->arg) : 0;
    if (zn_burst_should_trim(&node->burst, freed_bytes))
        zn_memory_trim();
}

/* ---- time ---- */

static void timer_arm(zmqnet_node *node)
{
    uint64_t next_us = zn_mesh_next_us(node->mesh);
    uint64_t transport_us = zn_transport_next_us(node->transport);
    if (transport_us < next_us)
        next_us = transport_us;
    uint64_t burst_us = zn_burst_next_us(&node->burst);
    if (burst_us < next_us)
        next_us = burst_us;
    uint64_t polls_us = zn_heap_next_us(&node->long_polls.timers);
    if (polls_us < next_us)
        next_us = polls_us;
    if (node->first_delayed && node->first_delayed->due_us < next_us)
        next_us = node->first_delayed->due_us;
    if (zn_follow_next_us(node) < next_us)
        next_us = zn_follow_next_us(node);
    if (node->module_us < next_us)
        next_us = node->module_us;
    if (node->state != ZN_NODE_RUNNING && node->until_us < next_us)
        next_us = node->until_us;
    if (node->armed_us <= node->now_us)
        node->armed_us = UINT64_MAX; /* the timer has fired */
    /* A timer that fires early costs an idle turn; setting the timer in each turn would cost
     * more. */
    if (next_us >= node->armed_us)
        return;
    if (next_us == 0)
        next_us = 1; /* zero disarms */
    int rc = zn_timerfd_set(node->timer_fd, next_us);
    assert(rc == 0);
    node->armed_us = next_us;
}

/* ---- shutdown ---- */

/* Settles all open calls, sends the last receipts and BYE. The connections stay open a moment
 * longer: if a connection closes with unread input, the kernel discards the last answers. */
static void begin_linger(zmqnet_node *node)
{
    const struct zn_event settle = {.type = ZN_EV_CLOSE};
    const struct zn_event bye = {.type = ZN_EV_BYE};
    if (node->module) {
        commands_run_for(node, UINT64_MAX); /* perhaps the node has never run */
        node->module->end(node->module->arg);
    }
    node->module_us = UINT64_MAX;
    zn_commands_shut(&node->commands);
    commands_run_for(node, UINT64_MAX);
    run_delayed_tasks(node, UINT64_MAX);
    zn_long_polls_turn(node);
    zn_node_step(node, &settle);
    flush(node);
    zn_node_step(node, &bye);
    zn_transport_flush(node->transport);
    transition(node, ZN_NODE_LINGERING);
    node->until_us = node->now_us + (node->self < 0 ? 0 : ZN_LINGER_US);
}

static void advance_shutdown(zmqnet_node *node)
{
    if (node->state == ZN_NODE_DRAINING &&
        (node->now_us >= node->until_us ||
         (zn_mesh_open_count(node->mesh) == 0 && !zn_transport_is_sending(node->transport)))) {
        transition(node, ZN_NODE_STOPPING);
        node->until_us = UINT64_MAX;
    }
    if (node->state == ZN_NODE_STOPPING && (!node->module || node->module->stop(node->module->arg)))
        begin_linger(node);
    if (node->state == ZN_NODE_LINGERING && node->now_us >= node->until_us)
        transition(node, ZN_NODE_ENDED);
}

/* ---- the turn ---- */

static void turn(zmqnet_node *node, const struct epoll_event *events, int events_n)
{
    const struct zn_event tick = {.type = ZN_EV_TICK};
    zn_transport_turn(node->transport, node->now_us, events, events_n);
    if (node->follow.is_on)
        zn_follow_turn(node);
    run_delayed_tasks(node, node->now_us);
    commands_run_for(node, ZN_TURN_COMMANDS_US);
    drain_if_asked(node);
    if (zn_mesh_next_us(node->mesh) <= node->now_us)
        zn_node_step(node, &tick);
    zn_long_polls_turn(node);
    if (node->module && node->state < ZN_NODE_LINGERING)
        node->module_us = node->module->turn(node->module->arg, node->now_us);
    if (node->pinned_due)
        zn_node_apply_pinned(node);
    flush(node);
    if (node->module && node->state < ZN_NODE_LINGERING)
        node->module->after_flush(node->module->arg);
    shrink_if_idle(node);
    advance_shutdown(node);
}

/* Asserts that a single thread drives the node, and no callback. */
int zn_node_turn(zmqnet_node *node, bool wait)
{
    struct epoll_event events[EVENTS_MAX];
    if (node->state == ZN_NODE_ENDED)
        return ZMQNET_ECLOSED;
    bool busy = atomic_exchange(&node->in_turn, true);
    assert(!busy);
    wait = wait && !zn_commands_waiting(&node->commands);
    int n = 1;
    if (wait || !zn_transport_expect(node->transport, events))
        n = zn_poller_wait(node->epoll_fd, events, EVENTS_MAX, wait ? -1 : 0);
    /* A signal handler may have taken long. What has arrived meanwhile comes before the timers. */
    if (n < 0 && errno == EINTR)
        n = zn_poller_wait(node->epoll_fd, events, EVENTS_MAX, 0);
    assert(n >= 0 || errno == EINTR);
    node->now_us = zn_clock_us();
    node->outer = zn_this_thread.node;
    zn_this_thread.node = node;
    turn(node, events, n);
    zn_this_thread.node = node->outer;
    atomic_store(&node->in_turn, false);
    if (node->state == ZN_NODE_ENDED)
        return ZMQNET_ECLOSED;
    timer_arm(node);
    /* The descriptor of zmqnet_fd() stays readable while work is left. */
    if (!atomic_load(&node->threaded) && zn_commands_waiting(&node->commands))
        zn_node_wake(node);
    return 0;
}

bool zn_node_runs(zmqnet_node *node) { return atomic_load(&node->owner) != 0; }

bool zn_node_is_inherited(zmqnet_node *node)
{
    unsigned home = node->self < 0 ? atomic_load(&node->opened) : atomic_load(&node->owner);
    return home != 0 && home != zn_fork_generation();
}

bool zn_node_has_thread(const zmqnet_node *node) { return atomic_load(&node->threaded); }

/* Completes all calls of a node that has never run. */
static void end_unused(zmqnet_node *node)
{
    node->outer = zn_this_thread.node;
    zn_this_thread.node = node;
    node->now_us = zn_clock_us();
    transition(node, ZN_NODE_DRAINING);
    transition(node, ZN_NODE_STOPPING);
    begin_linger(node);
    transition(node, ZN_NODE_ENDED);
    zn_this_thread.node = node->outer;
}

static void drain_module(zmqnet_node *node)
{
    if (node->module)
        node->module->drain(node->module->arg);
}

void zn_node_finish(zmqnet_node *node)
{
    if (!zn_node_runs(node) && node->state == ZN_NODE_RUNNING)
        end_unused(node);
    if (atomic_load(&node->threaded)) {
        zn_latch_wait(&node->drained);
        return;
    }
    while (zn_node_turn(node, true) == 0) {
    }
    drain_module(node);
}

/* ---- the thread ---- */

static void *run(void *arg)
{
    zmqnet_node *node = arg;
    zn_signals_set_mask(&node->signal_mask);
    while (zn_node_turn(node, true) == 0) {
    }
    zn_latch_open(&node->left);
    drain_module(node);
    zn_latch_open(&node->drained);
    return NULL;
}

int zn_node_start(zmqnet_node *node)
{
    zn_signals_get_mask(&node->signal_mask);
    atomic_store(&node->threaded, true);
    bool started = zn_thread_start(&node->thread, ZN_STACK_LARGE, run, node);
    atomic_store(&node->threaded, started);
    return started ? 0 : ZMQNET_ESYSTEM;
}

/* ---- for the replicated log ---- */

void zn_node_wake(zmqnet_node *node) { zn_commands_wake(node->commands.wake_fd); }

void zn_node_add_load(zmqnet_node *node, size_t bytes) { node->burst.period_bytes += bytes; }

int zn_node_may_block(const zmqnet_node *node)
{
    if (zn_node_in_callback(node))
        return ZMQNET_EDEADLK;
    return atomic_load(&node->threaded) ? 0 : ZMQNET_ESTATE;
}

int zn_node_call(zmqnet_node *node, struct zn_command command, const struct zn_pending *call,
                 const char *target, const void *body, size_t body_bytes)
{
    struct zn_pending *p = malloc(sizeof *p + body_bytes);
    if (!p)
        return ZMQNET_ENOMEM;
    *p = *call;
    if (body_bytes > 0)
        memcpy(p + 1, body, body_bytes);
    p->body = (struct zn_blob){
        .refs = 1, .bytes = body_bytes, .data = body_bytes > 0 ? (uint8_t *)(p + 1) : NULL};
    p->call.body = &p->body;
    p->call.tag = (uint64_t)(uintptr_t)p;
    assert(!target || strlen(target) < sizeof p->target);
    stpcpy(p->target, target ? target : "");
    command.pending = p;
    command.body = &p->body;
    if (p->asked_us != 0) {
        assert(zn_this_thread.node == node);
        command_run(node, &command);
        return 0;
    }
    p->asked_us = zn_clock_us();
    int rc = zn_commands_push(&node->commands, &command, zn_node_in_callback(node));
    if (rc != 0)
        free(p);
    return rc;
}

int zn_node_run(zmqnet_node *node, struct zn_task *task)
{
    const struct zn_command command = {.type = ZN_CMD_TASK, .task = task};
    if (zn_node_is_inherited(node))
        return ZMQNET_ESTATE; /* the number of the eventfd may be that of another file */
    return zn_commands_push(&node->commands, &command, zn_node_in_callback(node));
}

void zn_node_run_later(zmqnet_node *node, struct zn_delayed_task *task)
{
    assert(zn_this_thread.node == node && node->state < ZN_NODE_LINGERING);
    task->due_us = node->now_us + ZN_TASK_DELAY_US;
    task->next = NULL;
    if (node->first_delayed)
        node->last_delayed->next = task;
    else
        node->first_delayed = task;
    node->last_delayed = task;
}

bool zn_node_join(zmqnet_node *node, uint64_t join_key,
                  bool (*join)(struct zn_task *, const void *), const void *arg)
{
    return zn_commands_join(&node->commands, join_key, join, arg);
}

void zn_node_send_interim(zmqnet_node *node, uint64_t token, const void *reply, size_t bytes)
{
    struct zn_command command = {.type = ZN_CMD_INTERIM, .token = token};
    if (zn_node_is_inherited(node) || zn_blob_copy(reply, bytes, &command.body) != 0)
        return;
    if (zn_commands_push(&node->commands, &command, zn_node_in_callback(node)) != 0)
        zn_blob_drop(&command.body);
}

void zn_node_request_reload(zmqnet_node *node)
{
    const struct zn_command command = {.type = ZN_CMD_RELOAD};
    (void)!zn_commands_push(&node->commands, &command, zn_node_in_callback(node));
}

int zn_node_run_and_wait(zmqnet_node *node, struct zn_task *task, struct zn_latch *latch)
{
    int rc;
    while ((rc = zn_node_run(node, task)) == ZMQNET_EFULL) {
        if (atomic_load(&node->threaded))
            zn_thread_yield();
        else
            (void)zn_node_turn(node, false);
    }
    while (rc == 0 && !atomic_load(&node->threaded) && !latch->open)
        (void)zn_node_turn(node, true);
    if (rc == 0)
        zn_latch_wait(latch);
    return rc;
}
