/* SPDX-License-Identifier: MIT */
#include "rsm/reads.h"

#include <assert.h>
#include <stdlib.h>

#include "os/clock.h"
#include "rsm/group.h"

#define UNCONFIRMED UINT64_MAX

struct zn_read {
    struct zn_task task; /* first */
    struct zmqnet_raft *group;
    struct zn_read *next;
    uint64_t read_id;    /* 0: it began without a Raft instance, and any later id will do */
    uint64_t read_index; /* or UNCONFIRMED */
    uint64_t deadline_us;
    struct zn_charge charge;
    zmqnet_raft_reader *callback;
    void *arg;
    int status; /* when it has ended */
};

static void open_read(struct zn_task *task)
{
    struct zn_read *read = (struct zn_read *)task;
    struct zmqnet_raft *group = read->group;
    read->next = group->reads.open;
    group->reads.open = read;
    group->next_turn_us = 0;
    if (zn_group_is_running(group))
        read->read_id = zn_raft_read_index(group->raft, group->now_us);
}

int zn_reads_start(struct zmqnet_raft *group, uint32_t timeout_ms, zmqnet_raft_reader *callback,
                   void *arg, struct zn_charge charge)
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
        .charge = charge,
        .callback = callback,
        .arg = arg,
    };
    int rc = zn_requests_admit(group);
    if (rc != 0) {
        free(read);
        return rc;
    }
    rc = zn_node_run(group->node, &read->task);
    if (rc != 0) {
        zn_requests_release(group);
        free(read);
        return rc;
    }
    if (charge.bytes > 0)
        zn_quota_charge(&group->client_quotas, charge.bucket, charge.bytes);
    return 0;
}

void zn_reads_restart(struct zmqnet_raft *group)
{
    (void)zn_raft_read_index(group->raft, group->now_us);
}

void zn_reads_confirm(struct zn_reads *reads, uint64_t read_id, uint64_t read_index)
{
    for (struct zn_read *read = reads->open; read; read = read->next)
        if (read->read_id <= read_id && read->read_index == UNCONFIRMED)
            read->read_index = read_index;
}

uint64_t zn_reads_next_us(const struct zn_reads *reads)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct zn_read *read = reads->open; read; read = read->next)
        next_us = zn_earlier(next_us, read->deadline_us);
    return next_us;
}

/* If so, sets its status. */
static bool has_ended(const struct zmqnet_raft *group, struct zn_read *read, uint64_t applied_index)
{
    if (zn_group_is_stopped(group))
        read->status = ZMQNET_ECLOSED;
    else if (zn_group_state_error(group) != 0)
        read->status = zn_group_state_error(group);
    else if (read->read_index <= applied_index)
        read->status = 0;
    else if (read->deadline_us <= group->now_us)
        read->status = ZMQNET_ENOLEADER;
    else
        return false;
    return true;
}

struct zn_read *zn_reads_take_ended(struct zmqnet_raft *group)
{
    uint64_t applied_index = zn_group_applied_index(group);
    struct zn_read *ended = NULL;
    struct zn_read **link = &group->reads.open;
    while (*link) {
        struct zn_read *read = *link;
        if (!has_ended(group, read, applied_index)) {
            link = &read->next;
            continue;
        }
        zn_quota_release(&group->client_quotas, read->charge.bucket, read->charge.bytes);
        *link = read->next;
        read->next = ended;
        ended = read;
    }
    return ended;
}

void zn_reads_complete_first(struct zn_read **ended)
{
    struct zn_read *read = *ended;
    *ended = read->next;
    zn_requests_release(read->group); /* first: the callback may read again */
    read->callback(read->status, read->arg);
    free(read);
}
