/* SPDX-License-Identifier: MIT */
/*
 * Results for the user. The receipt that a callback gets points into the mesh's tables and into the
 * received message, so that nothing is copied or allocated. The copy of a receipt, or a status, is
 * a single block of memory, strings included, so a single free() suffices.
 */
#include "mesh/loop/node.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "mesh/wire/condition.h"
#include "os/clock.h"

/* ---- receipts ---- */

static void done_receipt(zmqnet_node *node, const struct zn_pending *p, zmqnet_receipt *r)
{
    struct zmqnet_delivery named[ZN_REPLICAS_MAX];
    if (r->deliveries_n > r->of) {
        size_t n = 0;
        for (size_t i = 0; i < r->deliveries_n; i++)
            if (r->deliveries[i].name)
                named[n++] = r->deliveries[i];
        r->deliveries = named;
        r->deliveries_n = n;
    }
    r->elapsed_us = zn_clock_us() - p->asked_us;
    /* The other calls between two appends must leave no gap. Confirmed any earlier, they would be
     * a range of their own for each append that is open. */
    if (p->is_append && r->id.seq != 0)
        zn_node_confirm(node, p->shard_key, (struct zn_range){p->previous_seq + 1, r->id.seq - 1});
    p->done(node, r, p->arg);
}

static void done_status(zmqnet_node *node, const struct zn_pending *p, const struct zn_action *a)
{
    zmqnet_status *copy = a->status_view ? zn_status_copy(a->status_view) : NULL;
    if (copy)
        zn_condition_derive(copy);
    int rc = a->done.status;
    if (rc == 0 && !a->status_view)
        rc = ZMQNET_EPROTO;
    if (rc == 0 && !copy)
        rc = ZMQNET_ENOMEM;
    if (p->diag && a->text)
        snprintf(p->diag->text, sizeof p->diag->text, "%.*s", (int)a->text->bytes,
                 (const char *)a->text->data);
    p->got_status(node, rc, copy, a->done.cause, p->arg);
}

void zn_node_done(zmqnet_node *node, struct zn_pending *p, struct zn_action *a)
{
    if (p->got_status)
        done_status(node, p, a);
    else
        done_receipt(node, p, &a->done);
}

static size_t receipt_bytes(const zmqnet_receipt *r)
{
    size_t bytes = sizeof *r + strlen(r->via) + 1;
    for (size_t i = 0; i < r->deliveries_n; i++)
        bytes += sizeof *r->deliveries + strlen(r->deliveries[i].name) + 1 +
                 r->deliveries[i].reply_bytes;
    return bytes;
}

zmqnet_receipt *zmqnet_receipt_copy(const zmqnet_receipt *from)
{
    zmqnet_receipt *r = malloc(receipt_bytes(from));
    if (!r)
        return NULL;
    struct zmqnet_delivery *deliveries = (struct zmqnet_delivery *)(r + 1);
    char *at = (char *)(deliveries + from->deliveries_n);
    *r = *from;
    r->via = at;
    r->deliveries = deliveries;
    at = stpcpy(at, from->via) + 1;
    for (size_t i = 0; i < from->deliveries_n; i++) {
        struct zmqnet_delivery *d = &deliveries[i];
        *d = from->deliveries[i];
        d->name = at;
        at = stpcpy(at, from->deliveries[i].name) + 1;
        if (d->reply_bytes > 0)
            d->reply = memcpy(at, d->reply, d->reply_bytes);
        at += d->reply_bytes;
    }
    return r;
}

/* ---- status ---- */

/* The mesh knows nothing of a replicated log. */
const zmqnet_status *zn_node_status(zmqnet_node *node, const zmqnet_status *of_mesh)
{
    node->view.status = *of_mesh;
    if (node->manager)
        node->manager->describe(node->manager->arg, &node->view.status);
    if (!node->module)
        return &node->view.status;
    node->view.status.logs_n =
        node->module->status(node->module->arg, node->view.logs, of_mesh->peers, of_mesh->peers_n);
    node->view.status.logs = node->view.logs;
    return &node->view.status;
}

const zmqnet_status *zn_node_own_status(zmqnet_node *node)
{
    return zn_node_status(node, zn_mesh_status(node->mesh, node->now_us));
}

void zn_node_report_status(zmqnet_node *node, struct zn_pending *p)
{
    zmqnet_status *copy = zn_status_copy(zn_node_own_status(node));
    p->got_status(node, copy ? 0 : ZMQNET_ENOMEM, copy, ZMQNET_CAUSE_NONE, p->arg);
}

/* ---- freeing: public ---- */

void zmqnet_receipt_free(zmqnet_receipt **receipt)
{
    free(*receipt);
    *receipt = NULL;
}

void zmqnet_status_free(zmqnet_status **status)
{
    free(*status);
    *status = NULL;
}
