/* SPDX-License-Identifier: MIT */
/*
 * Status queries: the loop reports the status of this node, or asks a replica for its own.
 */
#include <string.h>

#include "base/id.h"
#include "node/node.h"
#include "os/latch.h"

/* `p` says what is wanted beside the status. peer NULL: of this node. */
static int begin_request(zmqnet_node *node, const char *peer, uint32_t timeout_ms,
                         struct zmqnet_id traced, struct zn_pending *p)
{
    struct zn_command command = {.type = ZN_CMD_STATUS,
                                 .force = p->call.reload == ZN_RELOAD_FORCED};
    if (peer)
        command.type = ZN_CMD_CALL;
    else if (p->call.reload)
        command.type = ZN_CMD_RELOAD;
    char text[ZN_ID_TEXT_MAX] = "";
    if (!p->got_status || timeout_ms > ZMQNET_TIMEOUT_MAX_MS)
        return ZMQNET_EINVAL;
    int rc = zn_node_enter(node);
    if (rc != 0)
        return rc;
    if (peer && (!*peer || strlen(peer) > ZN_NAME_MAX))
        return ZMQNET_ENOPEER;
    bool is_client = node->self < 0;
    if (peer && !is_client)
        return ZMQNET_EINVAL;
    if (command.type == ZN_CMD_RELOAD && is_client)
        return ZMQNET_EINVAL;
    if (traced.origin != 0)
        zn_id_format(traced, text);
    p->call.ask = ZN_ASK_STATUS;
    p->call.timeout_us = (timeout_ms ? timeout_ms : ZMQNET_TIMEOUT_MS) * ZN_MS;
    p->call.attempts = ZMQNET_ATTEMPTS;
    return zn_node_call(node, command, p, peer, text, strlen(text));
}

int zmqnet_status_async(zmqnet_node *node, const char *peer, uint32_t timeout_ms,
                        zmqnet_got_status got, void *arg)
{
    struct zn_pending p = {.got_status = got, .arg = arg};
    return begin_request(node, peer, timeout_ms, (struct zmqnet_id){0}, &p);
}

int zmqnet_trace_async(zmqnet_node *node, const char *peer, struct zmqnet_id id,
                       uint32_t timeout_ms, zmqnet_got_status got, void *arg)
{
    struct zn_pending p = {.got_status = got, .arg = arg};
    if (!peer || id.origin == 0)
        return ZMQNET_EINVAL;
    return begin_request(node, peer, timeout_ms, id, &p);
}

/* ---- waiting ---- */

struct answer {
    struct zn_waiter waiter;
    enum zmqnet_cause cause;
};

static void wake(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                 void *arg)
{
    struct answer *a = arg;
    (void)node;
    a->cause = cause;
    zn_waiter_end(&a->waiter, rc, status);
}

static int request_and_wait(zmqnet_node *node, const char *peer, uint32_t timeout_ms,
                            struct zn_pending p, zmqnet_status **status, enum zmqnet_cause *cause)
{
    struct answer a = {.waiter = ZN_WAITER_INITIALIZER};
    if (!status)
        return ZMQNET_EINVAL;
    p.got_status = wake;
    p.arg = &a;
    int rc = zn_node_may_block(node);
    if (rc == 0)
        rc = begin_request(node, peer, timeout_ms, (struct zmqnet_id){0}, &p);
    if (rc == 0)
        zn_latch_wait(&a.waiter.latch);
    *status = a.waiter.result;
    if (cause)
        *cause = a.cause;
    return rc == 0 ? a.waiter.rc : rc;
}

int zmqnet_status_get(zmqnet_node *node, const char *peer, uint32_t timeout_ms,
                      zmqnet_status **status, enum zmqnet_cause *cause)
{
    return request_and_wait(node, peer, timeout_ms, (struct zn_pending){0}, status, cause);
}

int zmqnet_reload(zmqnet_node *node, const char *peer, bool force, uint32_t timeout_ms,
                  zmqnet_status **status, enum zmqnet_cause *cause, struct zmqnet_diag *diag)
{
    const struct zn_pending p = {.call.reload = force ? ZN_RELOAD_FORCED : ZN_RELOAD_CHECKED,
                                 .diag = diag};
    if (diag)
        *diag = (struct zmqnet_diag){0};
    return request_and_wait(node, peer, timeout_ms, p, status, cause);
}
