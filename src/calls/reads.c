/* SPDX-License-Identifier: MIT */
#include "calls/reads.h"

#include <assert.h>
#include <stdlib.h>

#include "os/clock.h"
#include "group/internal.h"

#define UNCONFIRMED UINT64_MAX

struct zn_read {
    struct zn_task task; /* first */
    struct zmqnet_raft *group;
    struct zn_fair_item in_queue;
    struct zn_read *next_in_run;
    atomic_bool is_claimed; /* by the loop or by the applier, whichever calls back */
    bool is_revoked;
    enum zn_completion_kind kind;
    uint64_t read_id;    /* 0: it began without a Raft instance, and any later id will do */
    uint64_t read_index; /* or UNCONFIRMED */
    uint64_t deadline_us;
    struct zn_charge charge;
    zmqnet_raft_reader *callback;
    void *arg;
    int status; /* for the run */
};

static struct zn_read *read_of(struct zn_fair_item *item)
{
    return item ? (void *)((char *)item - offsetof(struct zn_read, in_queue)) : NULL;
}

static struct zn_read *first_of(const struct zn_reads *reads) { return read_of(reads->open.head); }

static struct zn_read *next_of(const struct zn_read *read) { return read_of(read->in_queue.next); }

static void open_read(struct zn_task *task)
{
    struct zn_read *read = (struct zn_read *)task;
    struct zmqnet_raft *group = read->group;
    assert(zn_group_is_in_loop(group));
    zn_fair_queue_push(&group->reads.open, &read->in_queue, read->charge.caller.owner, 0);
    read->is_revoked = zn_node_is_revoked(group->node, read->charge.caller);
    zn_schedule_turn(group);
    if (zn_group_is_running(group))
        read->read_id = zn_raft_read_index(group->raft, group->now_us);
}

int zn_reads_start(struct zmqnet_raft *group, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, enum zn_completion_kind kind, struct zn_charge charge)
{
    assert(0 < timeout_ms && timeout_ms <= ZMQNET_TIMEOUT_MAX_MS);
    struct zn_read *read = malloc(sizeof *read);
    if (!read)
        return ZMQNET_ENOMEM;
    *read = (struct zn_read){
        .task.run = open_read,
        .group = group,
        .read_index = UNCONFIRMED,
        .deadline_us = zn_clock_us() + timeout_ms * ZN_MS,
        .kind = kind,
        .charge = charge,
        .callback = callback,
        .arg = arg,
    };
    int rc = zn_requests_admit(group, 0, charge);
    if (rc != 0) {
        free(read);
        return rc;
    }
    rc = zn_node_run(group->node, &read->task);
    if (rc != 0) {
        zn_requests_release(group, 0);
        free(read);
        return rc;
    }
    if (charge.bytes > 0)
        zn_requests_charge(group, charge);
    return 0;
}

void zn_reads_restart(struct zmqnet_raft *group)
{
    (void)zn_raft_read_index(group->raft, group->now_us);
}

void zn_reads_confirm(struct zn_reads *reads, uint64_t read_id, uint64_t read_index)
{
    for (struct zn_read *read = first_of(reads); read; read = next_of(read))
        if (read->read_id <= read_id && read->read_index == UNCONFIRMED)
            read->read_index = read_index;
}

uint64_t zn_reads_next_us(const struct zn_reads *reads, uint64_t now_us)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct zn_read *read = first_of(reads); read; read = next_of(read))
        if (read->deadline_us > now_us)
            next_us = zn_earlier(next_us, read->deadline_us);
    return next_us;
}

static void complete(struct zn_read *read, int status)
{
    if (atomic_exchange(&read->is_claimed, true))
        return;
    zn_requests_release(read->group, 0); /* first: the callback may read again */
    read->callback(status, read->arg);
}

/* Why a read cannot succeed; 0: it still may. */
static int failure_of(const struct zmqnet_raft *group, const struct zn_read *read)
{
    if (zn_group_is_stopped(group))
        return ZMQNET_ECLOSED;
    if (read->is_revoked)
        return ZMQNET_ESECURITY;
    if (zn_group_state_error(group) != 0)
        return zn_group_state_error(group);
    if (read->deadline_us > group->now_us)
        return 0;
    /* With a read index, it has waited for this replica's own callbacks. */
    return read->read_index == UNCONFIRMED ? ZMQNET_ENOLEADER : ZMQNET_EFULL;
}

void zn_reads_expire(struct zmqnet_raft *group)
{
    /* A client's query should go to another replica. */
    bool is_stuck = zn_group_stuck_us(group) != 0;
    for (struct zn_read *read = first_of(&group->reads); read; read = next_of(read)) {
        int status = failure_of(group, read);
        if (status == 0 && is_stuck && read->charge.bytes > 0)
            status = ZMQNET_EFULL;
        if (status != 0 && read->kind == ZN_COMPLETION_DIRECT)
            complete(read, status);
    }
}

void zn_reads_drop_revoked(struct zmqnet_raft *group)
{
    for (struct zn_read *read = first_of(&group->reads); read; read = next_of(read))
        read->is_revoked = zn_node_is_revoked(group->node, read->charge.caller);
    zn_reads_expire(group);
}

static void free_claimed(struct zmqnet_raft *group)
{
    struct zn_read *next = first_of(&group->reads);
    while (next) {
        struct zn_read *read = next;
        next = next_of(read);
        if (!atomic_load(&read->is_claimed))
            continue;
        zn_requests_discharge(group, read->charge);
        zn_fair_queue_remove(&group->reads.open, &read->in_queue);
        free(read);
    }
}

/* Failures come first: they take no time, and are due already. */
struct zn_read *zn_reads_gather(struct zmqnet_raft *group, bool is_state_whole)
{
    uint64_t applied_index = zn_group_applied_index(group);
    struct zn_read *failed = NULL;
    struct zn_read *ready = NULL;
    struct zn_read **failed_end = &failed;
    struct zn_read **ready_end = &ready;
    free_claimed(group);
    for (struct zn_read *read = first_of(&group->reads); read; read = next_of(read)) {
        read->status = failure_of(group, read);
        if (read->status != 0) {
            *failed_end = read;
            failed_end = &read->next_in_run;
        } else if (is_state_whole && read->read_index <= applied_index) {
            *ready_end = read;
            ready_end = &read->next_in_run;
        }
    }
    *ready_end = NULL;
    *failed_end = ready;
    return failed;
}

bool zn_reads_is_success(const struct zn_read *first) { return first->status == 0; }

void zn_reads_complete_first(struct zn_read **chain)
{
    struct zn_read *read = *chain;
    *chain = read->next_in_run;
    complete(read, read->status);
}
