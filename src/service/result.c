/* SPDX-License-Identifier: MIT */
#include "service/result.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "node/module.h"
#include "rsm/requests.h"

void zn_result_answer(zmqnet_node *node, uint64_t token, int code, const char *head,
                      const void *rest, size_t rest_bytes)
{
    struct zn_bytes buffer = {0};
    size_t head_bytes = strlen(head);
    uint8_t *reply = zn_bytes_add(&buffer, head_bytes + rest_bytes + 1);
    int rc = ZMQNET_ENOMEM;
    if (reply) {
        memcpy(reply, head, head_bytes);
        if (rest_bytes > 0)
            memcpy(reply + head_bytes, rest, rest_bytes);
        rc = zmqnet_answer(node, token, code, reply, head_bytes + rest_bytes);
    }
    if (rc != 0) /* an answer without a reply always fits */
        (void)!zmqnet_answer(node, token, ZMQNET_RAFT_UNKNOWN, NULL, 0);
    zn_bytes_free(&buffer);
}

void zn_result_wake(const struct zmqnet_applied *applied, void *waiter)
{
    struct zmqnet_applied *copy = zn_applied_copy(applied);
    zn_waiter_end(waiter, copy ? applied->status : ZMQNET_ENOMEM, copy);
}

void zn_result_post(const struct zmqnet_applied *applied, void *completion)
{
    struct zmqnet_applied *copy = zn_applied_copy(applied);
    int status = copy ? applied->status : ZMQNET_ENOMEM;
    zn_completion_post(completion, ZMQNET_ITEM_APPLIED, status, copy);
}

int zn_result_wait(struct zn_waiter *waiter, struct zmqnet_applied **applied)
{
    zn_latch_wait(&waiter->latch); /* from here on, the log may be closed already */
    if (applied)
        *applied = waiter->result;
    else
        free(waiter->result);
    return waiter->rc;
}
