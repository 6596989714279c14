/* SPDX-License-Identifier: MIT */
#include "mesh/transport/chunks.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/transport/limits.h"
#include "mesh/transport/output.h"
#include "mesh/wire/codec.h"
#include "mesh/wire/limits.h"

struct zn_chunks *zn_chunks_new(void)
{
    struct zn_chunks *p = calloc(1, sizeof *p);
    if (p)
        p->end = &p->first;
    return p;
}

void zn_chunks_free(struct zn_chunks **chunks)
{
    struct zn_chunks *p = *chunks;
    if (!p)
        return;
    while (p->first)
        zn_chunks_remove(p, &p->first);
    assert(p->posted_bytes == 0);
    zn_blob_drop(&p->msg.body);
    free(p);
    *chunks = NULL;
}

/* ---- sending ---- */

void zn_chunks_remove(struct zn_chunks *p, struct zn_outgoing **at)
{
    struct zn_outgoing *o = *at;
    assert(p->n > 0);
    if (zn_outgoing_is_posted(o))
        p->posted_bytes -= zn_blob_bytes(o->body);
    p->body_bytes -= zn_blob_bytes(o->body);
    p->n--;
    *at = o->next;
    if (!o->next)
        p->end = at;
    zn_blob_drop(&o->body);
    free(o);
}

bool zn_chunks_enqueue(struct zn_chunks *p, const struct zn_msg *msg)
{
    struct zn_msg head = *msg;
    if (zn_blob_bytes(msg->body) > ZN_LONG_BYTES) {
        head.body = NULL;
        head.body_bytes = msg->body->bytes;
    }
    struct zn_outgoing *o = malloc(sizeof *o + zn_wire_size_max(&head));
    if (!o)
        return false;
    *o = (struct zn_outgoing){.id = msg->id, .request = msg->kind == ZN_REQUEST};
    o->head_bytes = zn_wire_write(&head, o->head);
    if (!head.body)
        o->body = zn_blob_ref(msg->body);
    if (zn_outgoing_is_posted(o))
        p->posted_bytes += zn_blob_bytes(o->body);
    p->body_bytes += zn_blob_bytes(o->body);
    p->n++;
    *p->end = o;
    p->end = &o->next;
    return true;
}

size_t zn_chunks_write(struct zn_chunks *p, struct zn_zmtp *zmtp, struct zn_output *output)
{
    struct zn_outgoing *o = p->first;
    assert(o);
    bool zero_copy = zmtp->clear; /* encryption works in place, and so needs a copy */
    size_t left = zn_blob_bytes(o->body) - o->sent;
    size_t n = p->flow.chunk_bytes;
    if (!zero_copy && n > ZN_SEALED_BYTES)
        n = ZN_SEALED_BYTES;
    if (n > left)
        n = left;

    size_t head = o->head_bytes;
    if (n > 0)
        head += zn_wire_begin_body(n, o->head + o->head_bytes);
    size_t frame = zn_zmtp_frame_bytes(zmtp, head + n);
    size_t copied = zero_copy ? frame - n : frame;
    uint8_t *out = zn_output_reserve(output, copied);
    if (!out)
        return 0;
    memcpy(out + frame - n - head, o->head, head);
    if (!zero_copy && n > 0)
        memcpy(out + frame - n, o->body->data + o->sent, n);
    zn_zmtp_frame_write(zmtp, out, head + n, 0);
    zn_output_add(output, copied);
    if (zero_copy && n > 0)
        zn_output_refer(output, o->body, o->sent, n);

    o->sent += n;
    if (n == left)
        zn_chunks_remove(p, &p->first);
    else
        o->head_bytes =
            zn_wire_write(&(struct zn_msg){.type = ZN_BOUNCE, .kind = ZN_PART}, o->head);
    return head + n;
}

/* ---- receiving ---- */

/* A message whose body is longer than the chunk that came with it. */
static int first_chunk(struct zn_chunks *p, struct zn_msg *msg, size_t body_max)
{
    size_t n = zn_blob_bytes(msg->body);
    assert(msg->body_bytes > n); /* checked by the caller */
    zn_blob_drop(&p->msg.body);  /* the rest of the last message never came */
    p->missing = msg->body_bytes - n;
    p->msg = *msg;
    p->msg.body = NULL;
    /* These point into the decoder, and say nothing that matters between replicas. */
    p->msg.sender = "";
    p->msg.target = "";
    p->msg.deliveries_n = 0;
    p->msg.connections_n = 0;
    p->msg.status = NULL;
    if (msg->body_bytes > body_max)
        return ZMQNET_ETOOBIG;
    if (zn_blob_make((size_t)msg->body_bytes, &p->msg.body) != 0)
        return ZMQNET_EFULL;
    memcpy(p->msg.body->data, zn_blob_data(msg->body), n);
    return 1;
}

static int next_chunk(struct zn_chunks *p, struct zn_msg *msg)
{
    size_t n = zn_blob_bytes(msg->body);
    if (n == 0 || n > p->missing)
        return ZMQNET_EPROTO;
    if (p->msg.body)
        memcpy(p->msg.body->data + p->msg.body->bytes - p->missing, msg->body->data, n);
    p->missing -= n;
    msg->id = p->msg.id;
    if (p->missing > 0 || !p->msg.body)
        return 1;
    zn_blob_drop(&msg->body);
    *msg = p->msg;
    p->msg.body = NULL;
    return 0;
}

int zn_chunks_reassemble(struct zn_chunks *p, struct zn_msg *msg, size_t body_max)
{
    if (msg->kind == ZN_PART)
        return next_chunk(p, msg);
    return first_chunk(p, msg, body_max);
}
