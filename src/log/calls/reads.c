/* SPDX-License-Identifier: MIT */
#include "log/calls/reads.h"

#include <assert.h>
#include <stdlib.h>

#include "base/units.h"
#include "log/actor/schedule.h"
#include "log/calls/quotas.h"
#include "os/clock.h"

#define UNCONFIRMED UINT64_MAX

enum purpose { FOR_READER, FOR_QUERY, FOR_BACKUP };

struct zn_read {
    struct zn_task task; /* first */
    struct zn_calls *calls;
    struct zn_fair_item in_queue;
    struct zn_read *next_in_run;
    atomic_bool is_claimed; /* by the loop or by the applier, whichever calls back */
    bool is_revoked;
    enum purpose purpose;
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

static struct zn_read *first_of(const struct zn_calls *calls) { return read_of(calls->reads.head); }

static struct zn_read *next_of(const struct zn_read *read) { return read_of(read->in_queue.next); }

static bool is_revoked(const struct zn_read *read)
{
    return zn_node_is_revoked(read->calls->actor->node, read->charge.caller, read->charge.needed);
}

static void open_read(struct zn_task *task)
{
    struct zn_read *read = (struct zn_read *)task;
    struct zn_calls *calls = read->calls;
    assert(zn_actor_is_in_loop(calls->actor));
    zn_fair_queue_push(&calls->reads, &read->in_queue, read->charge.caller.owner, 0);
    read->is_revoked = is_revoked(read);
    zn_schedule_turn(calls->actor);
    read->read_id = calls->options.read_index(calls->options.arg);
}

static int start(struct zn_calls *calls, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                 void *arg, enum zn_completion_kind kind, struct zn_charge charge,
                 enum purpose purpose)
{
    assert(0 < timeout_ms && timeout_ms <= ZMQNET_TIMEOUT_MAX_MS);
    struct zn_read *read = malloc(sizeof *read);
    if (!read)
        return ZMQNET_ENOMEM;
    *read = (struct zn_read){
        .task.run = open_read,
        .calls = calls,
        .read_index = UNCONFIRMED,
        .deadline_us = zn_clock_us() + timeout_ms * ZN_MS,
        .purpose = purpose,
        .kind = kind,
        .charge = charge,
        .callback = callback,
        .arg = arg,
    };
    int rc = zn_calls_admit(calls, 0, charge);
    if (rc != 0) {
        free(read);
        return rc;
    }
    rc = zn_node_run(calls->actor->node, &read->task);
    if (rc != 0) {
        zn_calls_release(calls, 0);
        free(read);
        return rc;
    }
    if (charge.bytes > 0)
        zn_calls_charge(calls, charge);
    return 0;
}

int zn_reads_start(struct zn_calls *calls, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, enum zn_completion_kind kind, struct zn_charge charge)
{
    return start(calls, timeout_ms, callback, arg, kind, charge, FOR_READER);
}

int zn_reads_start_query(struct zn_calls *calls, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                         void *arg, struct zn_charge charge)
{
    return start(calls, timeout_ms, callback, arg, ZN_COMPLETION_DIRECT, charge, FOR_QUERY);
}

int zn_reads_start_for_backup(struct zn_calls *calls, uint32_t timeout_ms,
                              zmqnet_raft_reader *callback, void *arg, struct zn_charge charge)
{
    return start(calls, timeout_ms, callback, arg, ZN_COMPLETION_DIRECT, charge, FOR_BACKUP);
}

void zn_reads_confirm(struct zn_calls *calls, uint64_t read_id, uint64_t read_index)
{
    for (struct zn_read *read = first_of(calls); read; read = next_of(read))
        if (read->read_id <= read_id && read->read_index == UNCONFIRMED)
            read->read_index = read_index;
}

uint64_t zn_reads_next_us(const struct zn_calls *calls)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct zn_read *read = first_of(calls); read; read = next_of(read))
        if (read->deadline_us > calls->actor->now_us)
            next_us = zn_earlier(next_us, read->deadline_us);
    return next_us;
}

static void complete(struct zn_read *read, int status)
{
    if (atomic_exchange(&read->is_claimed, true))
        return;
    zn_calls_release(read->calls, 0); /* first: the callback may read again */
    read->callback(status, read->arg);
}

/* Why a read cannot succeed; 0: it still may. */
static int failure_of(const struct zn_calls *calls, const struct zn_read *read)
{
    if (calls->view.is_stopped)
        return ZMQNET_ECLOSED;
    if (read->is_revoked)
        return ZMQNET_ESECURITY;
    int error = read->purpose == FOR_BACKUP ? calls->view.backup_error : calls->view.state_error;
    if (error != 0)
        return error;
    if (read->deadline_us > calls->actor->now_us)
        return 0;
    /* With a read index, it has waited for this replica's own callbacks. */
    return read->read_index == UNCONFIRMED ? ZMQNET_ENOLEADER : ZMQNET_EFULL;
}

void zn_reads_expire(struct zn_calls *calls, bool is_stuck)
{
    for (struct zn_read *read = first_of(calls); read; read = next_of(read)) {
        int status = failure_of(calls, read);
        if (status == 0 && is_stuck && read->charge.bytes > 0)
            status = ZMQNET_EFULL;
        if (status != 0 && read->kind == ZN_COMPLETION_DIRECT)
            complete(read, status);
    }
}

void zn_reads_drop_revoked(struct zn_calls *calls)
{
    for (struct zn_read *read = first_of(calls); read; read = next_of(read))
        read->is_revoked = is_revoked(read);
    zn_reads_expire(calls, false);
}

static void free_claimed(struct zn_calls *calls)
{
    struct zn_read *next = first_of(calls);
    while (next) {
        struct zn_read *read = next;
        next = next_of(read);
        if (!atomic_load(&read->is_claimed))
            continue;
        zn_calls_discharge(calls, read->charge);
        zn_fair_queue_remove(&calls->reads, &read->in_queue);
        free(read);
    }
}

/* Failures come first: they take no time, and are due already. */
struct zn_read *zn_reads_gather(struct zn_calls *calls, uint64_t applied_index, bool is_state_whole)
{
    struct zn_read *failed = NULL;
    struct zn_read *ready = NULL;
    struct zn_read **failed_end = &failed;
    struct zn_read **ready_end = &ready;
    free_claimed(calls);
    for (struct zn_read *read = first_of(calls); read; read = next_of(read)) {
        read->status = failure_of(calls, read);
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

bool zn_reads_calls_query(const struct zn_read *first)
{
    return first->purpose == FOR_QUERY && !atomic_load(&first->is_claimed);
}

void zn_reads_complete_first(struct zn_read **chain)
{
    struct zn_read *read = *chain;
    *chain = read->next_in_run;
    complete(read, read->status);
}
