/* SPDX-License-Identifier: MIT */
/*
 * Status queries: the loop reports the status of this node, or asks a replica for its own.
 */
#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "base/limits.h"
#include "base/units.h"
#include "mesh/loop/node.h"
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

/* ---- reloading ---- */

/* While on_reload waits for its files, the loop times nothing out. So the caller does, and may be
 * gone before the answer. */
struct own_reload {
    struct zn_waiter waiter;
    struct zmqnet_diag diag;
    atomic_int owners_n; /* the caller and the loop */
};

static void own_reload_drop(struct own_reload *reload)
{
    if (atomic_fetch_sub(&reload->owners_n, 1) > 1)
        return;
    free(reload->waiter.result);
    free(reload);
}

static void reloaded(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                     void *arg)
{
    struct own_reload *reload = arg;
    (void)node;
    (void)cause;
    zn_waiter_end(&reload->waiter, rc, status);
    own_reload_drop(reload);
}

static int reload_self(zmqnet_node *node, uint32_t timeout_ms, struct zn_pending p,
                       zmqnet_status **status)
{
    struct zmqnet_diag *diag = p.diag;
    if (!status)
        return ZMQNET_EINVAL;
    *status = NULL;
    struct own_reload *reload = malloc(sizeof *reload);
    if (!reload)
        return ZMQNET_ENOMEM;
    *reload = (struct own_reload){.waiter = ZN_WAITER_INITIALIZER, .owners_n = 2};
    zn_cond_init(&reload->waiter.latch.opened);
    p.got_status = reloaded;
    p.arg = reload;
    p.diag = &reload->diag;
    int rc = zn_node_may_block(node);
    if (rc == 0)
        rc = begin_request(node, NULL, timeout_ms, (struct zmqnet_id){0}, &p);
    if (rc != 0) {
        free(reload);
        return rc;
    }
    rc = ZMQNET_EUNKNOWN;
    if (zn_latch_wait_until(&reload->waiter.latch, zn_clock_us() + p.call.timeout_us)) {
        rc = reload->waiter.rc;
        *status = reload->waiter.result;
        reload->waiter.result = NULL;
        if (diag)
            *diag = reload->diag;
    }
    own_reload_drop(reload);
    return rc;
}

int zmqnet_reload(zmqnet_node *node, const char *peer, bool force, uint32_t timeout_ms,
                  zmqnet_status **status, enum zmqnet_cause *cause, struct zmqnet_diag *diag)
{
    const struct zn_pending p = {.call.reload = force ? ZN_RELOAD_FORCED : ZN_RELOAD_CHECKED,
                                 .diag = diag};
    if (diag)
        *diag = (struct zmqnet_diag){0};
    if (peer)
        return request_and_wait(node, peer, timeout_ms, p, status, cause);
    int rc = reload_self(node, timeout_ms, p, status);
    if (cause)
        *cause = rc == ZMQNET_EUNKNOWN ? ZMQNET_CAUSE_NO_ANSWER : ZMQNET_CAUSE_NONE;
    return rc;
}
