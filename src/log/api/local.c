/* SPDX-License-Identifier: MIT */
/* Appends and reads of a replica's own program. */
#include <stdlib.h>

#include "base/units.h"
#include "log/api/result.h"
#include "log/calls/proposals.h"
#include "log/calls/reads.h"
#include "log/group/group.h"
#include "log/host/log.h"

/* ---- appends ---- */

int zmqnet_raft_append_async(zmqnet_raft *raft, const void *body, size_t body_bytes,
                             const struct zmqnet_raft_call *call, zmqnet_raft_done *done, void *arg)
{
    if (!raft->group)
        return atomic_load(&raft->calls->is_closed)
                   ? ZMQNET_ECLOSED
                   : zmqnet_raft_submit_async(raft->actor->node, raft->actor->options->name, body,
                                              body_bytes, call, done, arg);
    bool is_direct = !done || done == zn_result_wake;
    struct zmqnet_raft_call own;
    int rc = zn_call_check(body, body_bytes, call, &own);
    if (rc != 0)
        return rc;
    if (own.known_hash != 0 || own.key)
        return ZMQNET_EINVAL;
    if (own.retry.id.origin != 0 && own.retry.id.origin != raft->calls->proposals.origin)
        return ZMQNET_EINVAL;
    if (own.authority != ZMQNET_AUTHORITY_ORDINARY && !raft->actor->extension)
        return ZMQNET_ENOLOG;

    struct zn_completion *completion = NULL;
    if (!done)
        rc = zn_node_reserve_completion(raft->actor->node, arg, &completion);
    if (rc != 0)
        return rc;
    const struct zn_own_append append = {
        .body = body,
        .body_bytes = (uint32_t)body_bytes,
        .authority = own.authority,
        .retry = own.retry,
        .timeout_us = own.timeout_ms * ZN_MS,
        .done = done ? done : zn_result_post,
        .kind = is_direct ? ZN_COMPLETION_DIRECT : ZN_COMPLETION_CALLBACK,
        .arg = done ? arg : completion,
    };
    rc = zn_proposal_start_own(raft->calls, &append);
    if (rc != 0)
        free(completion);
    return rc;
}

int zmqnet_raft_append(zmqnet_raft *raft, const void *body, size_t body_bytes,
                       const struct zmqnet_raft_call *call, zmqnet_result **result)
{
    if (!raft->group && !atomic_load(&raft->calls->is_closed))
        return zmqnet_raft_submit(raft->actor->node, raft->actor->options->name, body, body_bytes,
                                  call, result);
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    int rc = zn_actor_may_block(raft->actor->node, raft->actor->options->name);
    if (rc == 0)
        rc = zn_result_prepare(&waiter);
    if (rc == 0)
        rc = zmqnet_raft_append_async(raft, body, body_bytes, call, zn_result_wake, &waiter);
    return zn_result_wait(&waiter, rc, call, result);
}

/* ---- reads ---- */

/* A read of a service that uses the core. It fails if the release cannot run on the records. */
struct guarded_read {
    zmqnet_raft *raft;
    zmqnet_raft_reader *reader;
    void *arg;
};

static void on_guarded_read(int status, void *arg)
{
    const struct guarded_read read = *(struct guarded_read *)arg;
    free(arg);
    read.reader(status == 0 && !zmqnet_raft_txn(read.raft) ? ZMQNET_EAPPLY : status, read.arg);
}

static int start_read(zmqnet_raft *raft, const struct zmqnet_raft_call *call,
                      zmqnet_raft_reader *reader, void *arg, enum zn_completion_kind kind)
{
    struct zmqnet_raft_call own;
    int rc = reader ? zn_call_check(NULL, 0, call, &own) : ZMQNET_EINVAL;
    if (rc != 0)
        return rc;
    if (own.known_hash != 0 || own.key || !raft->group)
        return ZMQNET_EINVAL;
    if (!raft->actor->extension)
        return zn_reads_start(raft->calls, own.timeout_ms, reader, arg, kind, ZN_NO_CHARGE);
    struct guarded_read *read = malloc(sizeof *read);
    if (!read)
        return ZMQNET_ENOMEM;
    *read = (struct guarded_read){raft, reader, arg};
    rc = zn_reads_start(raft->calls, own.timeout_ms, on_guarded_read, read, kind, ZN_NO_CHARGE);
    if (rc != 0)
        free(read);
    return rc;
}

int zmqnet_raft_read_async(zmqnet_raft *raft, const struct zmqnet_raft_call *call,
                           zmqnet_raft_reader *reader, void *arg)
{
    return start_read(raft, call, reader, arg, ZN_COMPLETION_CALLBACK);
}

zmqnet_txn *zmqnet_raft_txn(zmqnet_raft *raft)
{
    const struct zn_extension *extension = raft->actor->extension;
    zmqnet_txn *txn = zn_log_txn(raft);
    return txn && extension && !extension->admits(txn, extension->arg) ? NULL : txn;
}

struct blocking_read {
    struct zn_waiter waiter;
    zmqnet_raft_reader *reader;
    void *arg;
};

static void read_and_wake(int status, void *arg)
{
    struct blocking_read *read = arg;
    if (status == 0 && read->reader)
        read->reader(0, read->arg);
    zn_waiter_end(&read->waiter, status, NULL);
}

int zmqnet_raft_read(zmqnet_raft *raft, const struct zmqnet_raft_call *call,
                     zmqnet_raft_reader *reader, void *arg)
{
    struct blocking_read read = {.waiter = ZN_WAITER_INITIALIZER, .reader = reader, .arg = arg};
    int rc = zn_actor_may_block(raft->actor->node, raft->actor->options->name);
    if (rc == 0)
        rc = start_read(raft, call, read_and_wake, &read, ZN_COMPLETION_DIRECT);
    if (rc != 0)
        return rc;
    zn_latch_wait(&read.waiter.latch);
    return read.waiter.rc;
}
