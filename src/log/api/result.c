/* SPDX-License-Identifier: MIT */
#include "log/api/result.h"

#include <stdlib.h>

#include "base/abi.h"
#include "log/calls/result.h"
#include "mesh/loop/module.h"

int zn_call_check(const void *body, size_t body_bytes, const struct zmqnet_raft_call *call,
                  struct zmqnet_raft_call *own)
{
    if (zn_abi_copy_in(own, sizeof *own, call) != 0)
        return ZMQNET_EINVAL;
    if (own->timeout_ms == 0)
        own->timeout_ms = ZMQNET_TIMEOUT_MS;
    if (own->timeout_ms > ZMQNET_TIMEOUT_MAX_MS || (body_bytes > 0 && !body))
        return ZMQNET_EINVAL;
    if (own->key_bytes > 0 && !own->key)
        return ZMQNET_EINVAL;
    if ((unsigned)own->authority > ZMQNET_AUTHORITY_OPERATOR)
        return ZMQNET_EINVAL;
    if (own->authority != ZMQNET_AUTHORITY_ORDINARY && own->known_hash != 0)
        return ZMQNET_EINVAL;
    const struct zmqnet_retry_token *retry = &own->retry;
    bool is_empty = retry->id.origin == 0 && retry->id.seq == 0 && retry->since == 0;
    bool is_whole = retry->id.origin != 0 && retry->id.seq != 0 && retry->since != 0;
    if (!is_empty && !is_whole)
        return ZMQNET_EINVAL;
    return body_bytes > ZMQNET_ENTRY_MAX ? ZMQNET_ETOOBIG : 0;
}

/* What a caller gets if there is no memory for the reply. */
static zmqnet_result without_reply(const zmqnet_result *result)
{
    zmqnet_result bare = *result;
    if (bare.reply_bytes > 0)
        bare = (zmqnet_result){.status = ZMQNET_EREPLY, .id = bare.id, .index = bare.index};
    return bare;
}

void zn_result_post(const zmqnet_result *result, void *completion)
{
    zmqnet_result *copy = zmqnet_result_copy(result);
    int status = result->status;
    if (!copy && status == 0)
        status = ZMQNET_EREPLY;
    zn_completion_post(completion, ZMQNET_ITEM_RESULT, status, copy);
}

int zn_result_prepare(struct zn_waiter *waiter)
{
    waiter->result = zmqnet_result_copy(&(zmqnet_result){0});
    return waiter->result ? 0 : ZMQNET_ENOMEM;
}

void zn_result_wake(const zmqnet_result *result, void *arg)
{
    struct zn_waiter *waiter = arg;
    zmqnet_result *own = result->reply_bytes > 0 ? zmqnet_result_copy(result) : NULL;
    if (own) {
        free(waiter->result);
    } else {
        own = waiter->result;
        *own = without_reply(result);
    }
    zn_waiter_end(waiter, own->status, own);
}

int zn_result_wait(struct zn_waiter *waiter, int rc, const struct zmqnet_raft_call *call,
                   zmqnet_result **result)
{
    /* These would say "never applied", although an earlier try may be. */
    bool is_turned_down = rc == ZMQNET_EFULL || rc == ZMQNET_ECLOSED || rc == ZMQNET_ENOMEM;
    if (is_turned_down && waiter->result && call && call->retry.since != 0) {
        const zmqnet_result unknown = zn_result_failure(call->retry, ZMQNET_EUNKNOWN);
        zn_result_wake(&unknown, waiter);
        rc = 0;
    }
    if (rc == 0)
        zn_latch_wait(&waiter->latch); /* from here on, the log may be closed already */
    zmqnet_result *own = waiter->result;
    if (rc != 0 || !result)
        zmqnet_result_free(&own);
    if (result)
        *result = own;
    return rc != 0 ? rc : waiter->rc;
}
