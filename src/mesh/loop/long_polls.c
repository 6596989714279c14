/* SPDX-License-Identifier: MIT */
#include "mesh/loop/long_polls.h"

#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/crashes.h"
#include "mesh/core/limits.h"
#include "mesh/core/tries.h"
#include "mesh/loop/limits.h"
#include "mesh/loop/node.h"
#include "mesh/transport/limits.h"
#include "mesh/wire/limits.h"
#include "os/clock.h"
#include "os/thread.h"

#define SEQ_SLOTS (2 * ZN_HELD_QUERIES_MAX) /* so that a free one is soon found */
#define CANCEL_ID_BITS 12
#define NOWHERE (-1)

/* After a crash. An election, and the retries of the other calls, usually take less. */
constexpr uint64_t PAUSE_MIN_US = 250 * ZN_MS;
constexpr uint64_t PAUSE_MAX_US = 750 * ZN_MS;

/* Asks the loop to begin a poll, or to cancel one. Many share a slot of the command ring, and leave
 * the other slots to appends. */
struct command {
    struct zn_task task; /* first */
    struct command *next_in_task;
    zmqnet_node *node;
    struct zn_long_poll *poll; /* the poll to begin, which contains this command; or NULL */
    uint64_t cancel_id;        /* otherwise the poll to cancel */
};

struct zn_long_poll {
    struct zn_timer timer; /* first. The deadline; while it is NOWHERE, the next try */
    struct command command;
    /* Its chain in `by_cancel_id`. `link` is the pointer to this poll, or NULL if it is in none. */
    struct zn_long_poll *next_in_chain, **link;
    zmqnet_node *node;
    struct zn_long_poll_spec spec;
    uint64_t deadline_us;
    uint32_t charged_bytes;

    /* The present try. */
    int replica;              /* or NOWHERE */
    zn_connection connection; /* 0: this replica asks itself */
    uint64_t seq;
    bool is_held;

    /* Since a replica has last held it. */
    uint64_t unheld_us;
    struct zn_set asked; /* in this round */
    uint64_t backoff_us;
    int failure; /* the last refusal */
    /* The replicas that have refused because they have diverged, are fenced, or lack the log. */
    struct zn_set unfit;
    bool is_fenced; /* that is the reason for `failure` */
    struct zn_exposure exposure;
    uint64_t paused_until_us; /* 0: it has not paused for a crash */

    uint8_t body[];
};

static void schedule(struct zn_long_poll *poll, uint64_t at_us)
{
    zn_timer_set(&poll->node->long_polls.timers, &poll->timer,
                 at_us < poll->deadline_us ? at_us : poll->deadline_us);
}

static void leave_replica(struct zn_long_poll *poll)
{
    if (poll->replica != NOWHERE)
        poll->node->long_polls.by_seq[poll->seq % SEQ_SLOTS] = NULL;
    poll->replica = NOWHERE;
}

static void free_poll(struct zn_long_poll *poll)
{
    struct zn_long_polls *polls = &poll->node->long_polls;
    leave_replica(poll);
    if (poll->link)
        *poll->link = poll->next_in_chain;
    if (poll->next_in_chain)
        poll->next_in_chain->link = poll->link;
    if (zn_timer_is_set(&poll->timer))
        zn_timer_clear(&polls->timers, &poll->timer);
    atomic_fetch_sub(&polls->charged_bytes, poll->charged_bytes);
    free(poll);
}

static void end(struct zn_long_poll *poll, const struct zn_log_response *response,
                enum zmqnet_cause cause)
{
    zn_long_poll_done *done = poll->spec.done;
    void *arg = poll->spec.arg;
    struct zn_log_response told = *response;
    bool is_answered = zn_log_is_done(told.status) || told.status == ZMQNET_EUNCHANGED;
    bool is_settled = is_answered || cause == ZMQNET_CAUSE_CRASHED;
    if (!is_answered)
        told.crashed = zn_crashes_among(poll->node->mesh, &poll->exposure);
    /* A poll that no replica has received must not prolong the exposure that has held it back. */
    if (cause != ZMQNET_CAUSE_INTERRUPTED && told.status != ZMQNET_ENEVERSENT)
        zn_crashes_remember(poll->node->mesh, poll->spec.repeat_key,
                            is_settled ? (struct zn_exposure){} : poll->exposure);
    free_poll(poll); /* first: the callback may ask again */
    done(&told, cause, arg);
}

static void end_with(struct zn_long_poll *poll, int status, enum zmqnet_cause cause)
{
    if (status == ZMQNET_ENEVERSENT && cause == ZMQNET_CAUSE_NONE)
        cause = ZMQNET_CAUSE_NO_REPLICA;
    end(poll, &(struct zn_log_response){.operation = ZN_LOG_QUERY, .status = status}, cause);
}

static bool is_meant(const struct zn_long_poll *poll, int replica)
{
    const zmqnet_node *node = poll->node;
    if (!zn_set_is_empty(&poll->spec.replicas))
        return zn_set_has(&poll->spec.replicas, replica);
    if (node->self >= 0)
        return replica == node->self;
    return node->via < 0 || replica == node->via;
}

static bool may_ask(const struct zn_long_poll *poll, int replica)
{
    const zmqnet_node *node = poll->node;
    bool is_local = replica == node->self && zn_set_is_empty(&poll->spec.replicas);
    return is_meant(poll, replica) && (is_local || node->long_polls.connections[replica] != 0);
}

static bool has_alternative(const struct zn_long_poll *poll)
{
    for (int replica = 0; replica < (int)poll->node->peers->n; replica++)
        if (replica != poll->replica && may_ask(poll, replica) &&
            !zn_set_has(&poll->unfit, replica))
            return true;
    return false;
}

/* Rule 1. */
static void move_on(struct zn_long_poll *poll, int failure)
{
    if (failure == ZMQNET_EDIVERGED)
        zn_set_add(&poll->unfit, poll->replica);
    poll->is_fenced = false;
    leave_replica(poll);
    if (poll->is_held) {
        poll->is_held = false;
        poll->unheld_us = poll->node->now_us;
        poll->asked = (struct zn_set){0};
        poll->unfit = (struct zn_set){0};
        poll->backoff_us = ZN_BACKOFF_FIRST_US;
    }
    /* A replica without any log says the least. */
    if (failure != ZMQNET_ENOLOG || poll->failure == ZMQNET_ENEVERSENT)
        poll->failure = failure;
    schedule(poll, 0);
}

/* ---- replies ---- */

static void receive(struct zn_long_poll *poll, const struct zn_msg *msg)
{
    struct zn_long_polls *polls = &poll->node->long_polls;
    if (msg->interim) {
        poll->is_held = true;
        poll->exposure = (struct zn_exposure){};
        zn_crashes_expose(poll->node->mesh, &poll->exposure, poll->replica);
        poll->paused_until_us = 0;
        polls->preferred = (uint32_t)poll->replica + 1;
        if (poll->spec.held)
            poll->spec.held(poll->spec.arg);
        return;
    }
    if (msg->code == ZMQNET_ESECURITY) {
        end_with(poll, msg->code, ZMQNET_CAUSE_NO_RIGHT);
        return;
    }
    struct zn_log_response response;
    bool has_response = msg->code >= 0 && msg->body &&
                        zn_log_response_decode(msg->body->data, msg->body->bytes, &response);
    if (msg->code != 0)
        zn_crashes_answered(poll->node->mesh, &poll->exposure, poll->replica,
                            has_response ? &response : nullptr);
    if (!has_response) {
        move_on(poll, msg->code == ZMQNET_CODE_MAX ? ZMQNET_ENOLOG : ZMQNET_ENOLEADER);
    } else if (msg->code == ZMQNET_CODE_TRY_ANOTHER && !zn_log_is_done(response.status)) {
        if (response.is_fenced)
            zn_set_add(&poll->unfit, poll->replica);
        move_on(poll, response.status);
        poll->is_fenced = response.is_fenced;
    } else if (response.status == ZMQNET_ENOLOG && has_alternative(poll)) {
        zn_set_add(&poll->unfit, poll->replica);
        move_on(poll, response.status);
    } else if (response.status == 0 && response.hash == 0) {
        end_with(poll, ZMQNET_EPROTO, ZMQNET_CAUSE_NONE);
    } else {
        polls->preferred = (uint32_t)poll->replica + 1;
        end(poll, &response, ZMQNET_CAUSE_NONE);
    }
}

bool zn_long_polls_receive(zmqnet_node *node, zn_connection from, const struct zn_msg *msg)
{
    const struct zn_long_polls *polls = &node->long_polls;
    uint64_t seq = msg->id.seq;
    if (msg->kind != ZN_REPLY || msg->id.origin != 0 || seq == 0 || seq > polls->last_seq)
        return false;
    struct zn_long_poll *poll = polls->by_seq[seq % SEQ_SLOTS];
    if (poll && poll->seq == seq && poll->connection == from)
        receive(poll, msg);
    return true;
}

void zn_long_polls_lose_message(zmqnet_node *node, zn_connection from)
{
    struct zn_long_polls *polls = &node->long_polls;
    for (size_t peer = 0; peer < polls->connections_n; peer++)
        if (polls->connections[peer] == from)
            zn_set_add(&polls->lossy, (int)peer);
}

/* ---- for the replica that is asked ---- */

void zn_node_answer_poller(zmqnet_node *node, struct zn_poller to, int code,
                           struct zn_blob *response)
{
    const struct zn_msg msg = {
        .kind = ZN_REPLY,
        .id.seq = to.seq,
        .interim = code == ZMQNET_LATER,
        .code = code == ZMQNET_LATER ? 0 : code,
        .body = response,
    };
    if (to.address == 0)
        (void)zn_long_polls_receive(node, 0, &msg);
    else if (!zn_transport_send(node->transport, to.address, &msg))
        zn_mesh_answer_lost(node->mesh);
}

bool zn_node_is_poller_gone(const zmqnet_node *node, struct zn_poller poller)
{
    return poller.address != 0 &&
           !zn_transport_is_open(node->transport, zn_return_connection(poller.address));
}

bool zn_node_is_poller_slow(const zmqnet_node *node, struct zn_poller poller)
{
    zn_connection connection = zn_return_connection(poller.address);
    return connection != 0 &&
           zn_transport_unsent_bytes(node->transport, connection) > ZN_UNREAD_BYTES_MAX;
}

static void serve(zmqnet_node *node, const struct zn_long_poll_message *m)
{
    if (node->module)
        node->module->long_poll(node, m, node->module->arg);
    else if (m->body)
        zn_node_answer_poller(node, m->from, ZMQNET_CODE_MAX, NULL);
}

void zn_long_polls_serve(zmqnet_node *node, const struct zn_action *action)
{
    const struct zn_long_poll_message m = {
        .from = {action->to, action->long_poll.seq},
        .is_of_replica = action->peer >= 0,
        .caller = action->long_poll.caller,
        .body = action->long_poll.body,
    };
    serve(node, &m);
}

/* ---- tries ---- */

/* The poll may have ended when this returns. A message that cannot be sent ends its connection. */
static void transmit(const struct zn_long_poll *poll, struct zn_blob *body)
{
    if (poll->connection == 0) {
        const struct zn_long_poll_message m = {
            .from.seq = poll->seq, .is_of_replica = true, .body = body};
        serve(poll->node, &m);
        return;
    }
    const struct zn_msg msg = {.kind = ZN_LONG_POLL, .id.seq = poll->seq, .body = body};
    (void)!zn_transport_send(poll->node->transport, poll->connection, &msg);
}

static void ask(struct zn_long_poll *poll, int replica)
{
    zmqnet_node *node = poll->node;
    struct zn_long_polls *polls = &node->long_polls;
    struct zn_log_request request = poll->spec.request;
    request.timeout_ms = (uint32_t)((poll->deadline_us - node->now_us + ZN_MS - 1) / ZN_MS);
    if (request.timeout_ms > poll->spec.request.timeout_ms) /* it was made during this turn */
        request.timeout_ms = poll->spec.request.timeout_ms;
    request.leader_wait_ms = 0;
    request.wants_interim = true;

    zn_set_add(&poll->asked, replica);
    poll->connection = polls->connections[replica];
    bool has_room =
        replica == node->self || zn_transport_unsent_bytes(node->transport, poll->connection) <=
                                     zn_scaled_bytes(node->scale, ZN_SIZE_PEER_QUEUE);
    struct zn_blob *body;
    if (!has_room || zn_blob_make(zn_log_request_bytes_max(&request), &body) != 0) {
        move_on(poll, ZMQNET_EFULL);
        return;
    }
    body->bytes = zn_log_request_encode(&request, body->data);
    do
        poll->seq = ++polls->last_seq;
    while (polls->by_seq[poll->seq % SEQ_SLOTS]);
    polls->by_seq[poll->seq % SEQ_SLOTS] = poll;
    poll->replica = replica;
    schedule(poll, poll->deadline_us);
    if (replica != node->self) {
        zn_crashes_expose(node->mesh, &poll->exposure, replica);
        zn_mesh_await_answer(node->mesh, replica, poll->deadline_us);
    }
    transmit(poll, body);
    zn_blob_drop(&body);
}

/* A replica's own poll shares its key with the poll that forwards it, and only that one exposes
 * other processes. */
static bool is_admitted(const struct zn_long_poll *poll, int replica)
{
    const zmqnet_node *node = poll->node;
    return replica == node->self || zn_crashes_admit(node->mesh, poll->exposure, replica);
}

static bool are_all_unfit(const struct zn_long_poll *poll)
{
    for (int replica = 0; replica < (int)poll->node->peers->n; replica++)
        if (is_meant(poll, replica) && !zn_set_has(&poll->unfit, replica))
            return false;
    return !zn_set_is_empty(&poll->unfit);
}

/* Rule 4. Returns whether the poll is pausing. */
static bool pause_after_crash(struct zn_long_poll *poll)
{
    const zmqnet_node *node = poll->node;
    for (uint32_t i = 0; i < ZN_CRASHES_MAX && poll->paused_until_us == 0; i++) {
        if (!zn_crashes_is_presumed(node->mesh, poll->exposure.processes[i]))
            continue;
        uint64_t random = poll->spec.repeat_key ^ node->incarnation;
        uint64_t pause_us = PAUSE_MIN_US + random % (PAUSE_MAX_US - PAUSE_MIN_US);
        uint64_t spare_us = (poll->deadline_us - node->now_us) / 4;
        poll->paused_until_us = node->now_us + (pause_us < spare_us ? pause_us : spare_us);
    }
    if (node->now_us >= poll->paused_until_us)
        return false;
    schedule(poll, poll->paused_until_us);
    return true;
}

static void try_next(struct zn_long_poll *poll)
{
    zmqnet_node *node = poll->node;
    if (zn_crashes_count(node->mesh, &poll->exposure) >= ZN_CRASHES_MAX) {
        end_with(poll, ZMQNET_EUNKNOWN, ZMQNET_CAUSE_CRASHED);
        return;
    }
    /* Callers spread over the replicas, and each stays at one, where its equal queries meet. */
    uint32_t preferred = node->long_polls.preferred;
    uint64_t first = preferred != 0 ? preferred - 1 : node->incarnation >> 16;
    struct zn_set candidates = {0};
    for (int replica = 0; replica < (int)node->peers->n; replica++)
        if (may_ask(poll, replica) && is_admitted(poll, replica))
            zn_set_add(&candidates, replica);
    int replica = zn_tries_next_replica(candidates, poll->asked, (int)(first % node->peers->n));
    if (replica >= 0) {
        if (!pause_after_crash(poll))
            ask(poll, replica);
        return;
    }

    /* Rule 2. */
    enum zmqnet_cause rejection = zn_mesh_rejection(node->mesh);
    if (rejection != ZMQNET_CAUSE_NONE) {
        end_with(poll, ZMQNET_ENEVERSENT, rejection);
    } else if (node->now_us >= poll->unheld_us + poll->spec.request.leader_wait_ms * ZN_MS ||
               are_all_unfit(poll)) {
        end_with(poll, poll->failure, poll->is_fenced ? ZMQNET_CAUSE_REMOVED : ZMQNET_CAUSE_NONE);
    } else {
        poll->asked = (struct zn_set){0};
        schedule(poll, node->now_us + poll->backoff_us);
        if (2 * poll->backoff_us <= ZN_RETRY_BACKOFF_MAX_US)
            poll->backoff_us *= 2;
    }
}

/* Rule 3. The replica has the same deadline, and needs no word. */
static void expire(struct zn_long_poll *poll)
{
    int status = poll->is_held ? ZMQNET_EUNCHANGED : poll->failure;
    if (status == ZMQNET_ENEVERSENT && poll->replica != NOWHERE)
        status = ZMQNET_ENOLEADER;
    end_with(poll, status, ZMQNET_CAUSE_NONE);
}

static void follow_connections(zmqnet_node *node)
{
    struct zn_long_polls *polls = &node->long_polls;
    struct zn_set changed = polls->lossy;
    polls->lossy = (struct zn_set){0};
    if (polls->connections_n < node->peers->n)
        polls->connections_n = node->peers->n;
    for (int peer = 0; peer < (int)polls->connections_n; peer++) {
        bool is_up = zn_mesh_is_up(node->mesh, peer);
        zn_connection connection = is_up ? zn_mesh_peer_connection(node->mesh, peer) : 0;
        if (connection != polls->connections[peer])
            zn_set_add(&changed, peer);
        polls->connections[peer] = connection;
    }
    if (zn_set_is_empty(&changed))
        return;

    /* A timer that becomes earlier only changes places with those that were visited. */
    for (uint32_t i = 0; i < polls->timers.n; i++) {
        struct zn_long_poll *poll = (struct zn_long_poll *)polls->timers.slots[i];
        if (poll->replica == NOWHERE)
            schedule(poll, 0);
        else if (zn_set_has(&changed, poll->replica))
            move_on(poll, ZMQNET_ENEVERSENT);
    }
}

void zn_long_polls_turn(zmqnet_node *node)
{
    struct zn_heap *timers = &node->long_polls.timers;
    if (timers->n == 0)
        return;
    follow_connections(node);
    bool is_closed = node->state != ZN_NODE_RUNNING;
    struct zn_timer *due;
    while ((due = zn_heap_pop_due(timers, is_closed ? UINT64_MAX : node->now_us)) != NULL) {
        struct zn_long_poll *poll = (struct zn_long_poll *)due;
        if (is_closed)
            end_with(poll, ZMQNET_ECLOSED, ZMQNET_CAUSE_INTERRUPTED);
        else if (node->now_us >= poll->deadline_us)
            expire(poll);
        else
            try_next(poll);
    }
}

/* ---- beginning and cancelling ---- */

static int new_poll(zmqnet_node *node, const struct zn_long_poll_spec *spec,
                    struct zn_long_poll **out)
{
    const struct zn_log_request *request = &spec->request;
    struct zn_long_poll *poll = malloc(sizeof *poll + request->body_bytes);
    if (!poll)
        return ZMQNET_ENOMEM;
    *poll = (struct zn_long_poll){
        .node = node,
        .spec = *spec,
        .deadline_us = zn_clock_us() + request->timeout_ms * ZN_MS,
        .replica = NOWHERE,
        .backoff_us = ZN_BACKOFF_FIRST_US,
        .failure = ZMQNET_ENEVERSENT,
        .charged_bytes = zn_log_held_bytes(request, node->scale),
    };
    zn_timer_init(&poll->timer, 0);
    if (request->body_bytes > 0)
        poll->spec.request.body = memcpy(poll->body, request->body, request->body_bytes);
    if (atomic_fetch_add(&node->long_polls.charged_bytes, poll->charged_bytes) >=
        zn_scaled_bytes(node->scale, ZN_SIZE_HELD_QUERIES)) {
        free_poll(poll);
        return ZMQNET_EFULL;
    }
    *out = poll;
    return 0;
}

/* Fibonacci hashing, because the ids may be counters or addresses. Our own program chooses them. */
static struct zn_long_poll **chain_of(const struct zn_long_polls *polls, uint64_t cancel_id)
{
    return &polls->by_cancel_id[cancel_id * UINT64_C(0x9e3779b97f4a7c15) >> (64 - CANCEL_ID_BITS)];
}

/* Returns false if there is no memory. */
static bool begin(struct zn_long_poll *poll)
{
    struct zn_long_polls *polls = &poll->node->long_polls;
    if (!polls->by_seq)
        polls->by_seq = calloc(SEQ_SLOTS, sizeof *polls->by_seq);
    if (!polls->by_cancel_id)
        polls->by_cancel_id = calloc(1u << CANCEL_ID_BITS, sizeof *polls->by_cancel_id);
    if (!polls->by_seq || !polls->by_cancel_id)
        return false;
    if (!polls->timers.slots && zn_heap_init(&polls->timers, ZN_HELD_QUERIES_MAX) != 0)
        return false;
    if (poll->spec.cancel_id != 0) {
        poll->link = chain_of(polls, poll->spec.cancel_id);
        poll->next_in_chain = *poll->link;
        if (poll->next_in_chain)
            poll->next_in_chain->link = &poll->next_in_chain;
        *poll->link = poll;
    }
    poll->unheld_us = poll->node->now_us;
    poll->exposure = zn_crashes_recall(poll->node->mesh, poll->spec.repeat_key);
    schedule(poll, 0);
    return true;
}

static void interrupt(zmqnet_node *node, uint64_t cancel_id)
{
    if (!node->long_polls.by_cancel_id)
        return;
    struct zn_long_poll *poll = *chain_of(&node->long_polls, cancel_id);
    while (poll && poll->spec.cancel_id != cancel_id)
        poll = poll->next_in_chain;
    if (!poll)
        return;
    if (poll->replica != NOWHERE)
        transmit(poll, NULL);
    end_with(poll, ZMQNET_ECLOSED, ZMQNET_CAUSE_INTERRUPTED);
}

/* Cancellations run last, because they may refer to polls that begin in the same task. */
static void run_commands(struct zn_task *task)
{
    struct command *cancellations = NULL, *next;
    for (struct command *command = (struct command *)task; command; command = next) {
        next = command->next_in_task;
        if (!command->poll) {
            command->next_in_task = cancellations;
            cancellations = command;
        } else if (!begin(command->poll)) {
            end_with(command->poll, ZMQNET_EFULL, ZMQNET_CAUSE_NONE);
        }
    }
    for (struct command *command = cancellations; command; command = next) {
        next = command->next_in_task;
        interrupt(command->node, command->cancel_id);
        free(command);
    }
}

/* The newest task is offered first, so a cancellation never overtakes its poll. */
static bool join(struct zn_task *task, const void *arg)
{
    if (task->run != run_commands)
        return false;
    struct command *first = (struct command *)task, *command = *(struct command *const *)arg;
    command->next_in_task = first->next_in_task;
    first->next_in_task = command;
    return true;
}

static int submit(zmqnet_node *node, struct command *command)
{
    command->task.run = run_commands;
    command->node = node;
    if (zn_commands_join(&node->commands, 0, join, &command))
        return 0;
    const struct zn_command slot = {.type = ZN_CMD_TASK, .task = &command->task};
    return zn_commands_push(&node->commands, &slot, zn_this_thread.node == node);
}

int zn_node_long_poll(zmqnet_node *node, const struct zn_long_poll_spec *spec)
{
    struct zn_long_poll *poll;
    int rc = new_poll(node, spec, &poll);
    if (rc != 0)
        return rc;
    poll->command.poll = poll;
    rc = submit(node, &poll->command);
    if (rc != 0)
        free_poll(poll);
    return rc;
}

int zn_node_interrupt_long_poll(zmqnet_node *node, uint64_t cancel_id)
{
    struct command *command = malloc(sizeof *command);
    if (!command)
        return ZMQNET_ENOMEM;
    *command = (struct command){.cancel_id = cancel_id};
    int rc = submit(node, command);
    if (rc != 0)
        free(command);
    return rc;
}

struct zn_long_poll *zn_node_begin_long_poll(zmqnet_node *node,
                                             const struct zn_long_poll_spec *spec)
{
    struct zn_long_poll *poll;
    if (new_poll(node, spec, &poll) != 0)
        return NULL;
    if (begin(poll))
        return poll;
    free_poll(poll);
    return NULL;
}

void zn_node_cancel_long_poll(struct zn_long_poll *poll)
{
    if (poll->replica != NOWHERE)
        transmit(poll, NULL);
    free_poll(poll);
}

void zn_long_polls_close(struct zn_long_polls *polls)
{
    assert(polls->timers.n == 0);
    zn_heap_free(&polls->timers);
    free(polls->by_seq);
    free(polls->by_cancel_id);
    polls->by_seq = NULL;
    polls->by_cancel_id = NULL;
}
