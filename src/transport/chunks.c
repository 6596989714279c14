/* SPDX-License-Identifier: MIT */
/*
 * Long messages between replicas. They wait in a queue of their connection while short messages pass, and
 * leave in parts, each as a message of its own. flow.c decides when. The receiving side puts the parts together in
 * one block of memory. docs/wire.md has the bytes: section 4, "Long messages".
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include "os/socket.h"
#include "transport/flow.h"
#include "transport/internal.h"
#include "wire/codec.h"

#define LAST_LOOK_US (5 * ZN_MS) /* between looks whether the other side has everything */

struct outgoing {
    struct outgoing *next;
    struct zmqnet_id id;
    bool request;         /* its caller may give up */
    struct zn_blob *body; /* NULL: all of the message is in `head` */
    size_t sent;          /* bytes of the body */
    size_t head_bytes;
    uint8_t head[]; /* the message without its body; after the first part the beginning of a PART */
};

struct zn_chunks {
    struct zn_flow flow;
    struct outgoing *first, **end;
    size_t n;            /* messages in this queue */
    size_t posted_bytes; /* bodies of messages without an answer */
    uint64_t left_us;    /* when the last part left */
    bool paused;         /* until the timer of the connection */

    /* The message that is arriving. */
    struct zn_msg msg; /* without a body: refused, and the other parts are skipped */
    uint64_t missing;
};

struct zn_chunks *zn_parts_of(struct zn_conn *c)
{
    if (!c->chunks && (c->chunks = calloc(1, sizeof *c->chunks)))
        c->chunks->end = &c->chunks->first;
    return c->chunks;
}

/* ---- sending ---- */

static bool is_posted(const struct outgoing *o) { return o->request && o->id.seq == 0; }

static void out_remove(struct zn_chunks *p, struct outgoing **at)
{
    struct outgoing *o = *at;
    p->posted_bytes -= is_posted(o) ? zn_blob_bytes(o->body) : 0;
    p->n--;
    *at = o->next;
    if (!o->next)
        p->end = at;
    zn_blob_drop(&o->body);
    free(o);
}

void zn_parts_free(struct zn_conn *c)
{
    while (c->chunks && c->chunks->first)
        out_remove(c->chunks, &c->chunks->first);
    if (c->chunks)
        zn_blob_drop(&c->chunks->msg.body);
    free(c->chunks);
    c->chunks = NULL;
}

bool zn_parts_queue(struct zn_transport *t, struct zn_conn *c, const struct zn_msg *msg)
{
    struct zn_chunks *p = zn_parts_of(c);
    struct zn_msg head = *msg;
    if (zn_blob_bytes(msg->body) > ZN_LONG_BYTES) {
        head.body = NULL;
        head.body_bytes = msg->body->bytes;
    }
    bool fits = p && c->output.memory + p->n * ZN_MESSAGE_HEAD_MAX <= ZN_UNSENT_BYTES_MAX;
    struct outgoing *o = fits ? malloc(sizeof *o + zn_wire_size_max(&head)) : NULL;
    if (!o) {
        zn_conn_abort(c);
        return false;
    }
    *o = (struct outgoing){.id = msg->id, .request = msg->kind == ZN_REQUEST};
    o->head_bytes = zn_wire_write(&head, o->head);
    o->body = head.body ? NULL : zn_blob_ref(msg->body);
    p->posted_bytes += is_posted(o) ? zn_blob_bytes(o->body) : 0;
    p->n++;
    *p->end = o;
    p->end = &o->next;
    zn_conn_dirty(t, c);
    return true;
}

/* Reads TCP_INFO, and forgets requests whose callers have given up, unless a part has left. */
static void look(struct zn_transport *t, struct zn_conn *c, struct zn_chunks *p)
{
    const struct zn_tcp_info info = zn_socket_info(c->fd);
    const struct zn_flow_sample sample = {
        .acked_bytes = info.acked_bytes,
        .queued_bytes = (uint64_t)info.unacked_segments * info.segment_bytes + info.unsent_bytes,
        .rtt_us = info.rtt_us,
        .min_rtt_us = info.min_rtt_us,
    };
    bool emit_progress = sample.acked_bytes > p->flow.sample.acked_bytes;
    size_t unsent_max = p->flow.chunk_bytes;
    zn_flow_update(&p->flow, t->now_us, &sample);
    if (unsent_max != p->flow.chunk_bytes)
        zn_socket_option(c->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, (int)p->flow.chunk_bytes);
    for (struct outgoing **at = &p->first; *at;) {
        const struct outgoing *o = *at;
        bool asked = o->request && !is_posted(o);
        if (asked && !t->config.sink.awaited(t->config.sink.arg, c->number, o->id, emit_progress) &&
            o->sent == 0)
            out_remove(p, at);
        else
            at = &(*at)->next;
    }
}

/* Adds the next part to the output. Returns its length; 0: out of memory. */
static size_t put(struct zn_conn *c, struct zn_chunks *p)
{
    struct outgoing *o = p->first;
    bool refers = c->zmtp.clear;
    size_t left = zn_blob_bytes(o->body) - o->sent, n = p->flow.chunk_bytes;
    if (!refers && n > ZN_SEALED_BYTES)
        n = ZN_SEALED_BYTES;
    n = left < n ? left : n;
    size_t head = o->head_bytes + (n > 0 ? zn_wire_begin_body(n, o->head + o->head_bytes) : 0);
    size_t frame = zn_zmtp_frame_bytes(&c->zmtp, head + n), copied = refers ? frame - n : frame;
    uint8_t *out = zn_output_reserve(&c->output, copied);
    if (!out)
        return 0;
    memcpy(out + frame - n - head, o->head, head);
    if (!refers && n > 0)
        memcpy(out + frame - n, o->body->data + o->sent, n);
    zn_zmtp_frame_write(&c->zmtp, out, head + n, 0);
    zn_output_add(&c->output, copied);
    if (refers && n > 0)
        zn_output_refer(&c->output, o->body, o->sent, n);
    o->sent += n;
    if (n == left)
        out_remove(p, &p->first);
    else
        o->head_bytes =
            zn_wire_write(&(struct zn_msg){.type = ZN_BOUNCE, .kind = ZN_PART}, o->head);
    return head + n;
}

/* Adds the parts that may leave now. Returns false if the connection is broken. */
static bool put_all(struct zn_transport *t, struct zn_conn *c, struct zn_chunks *p)
{
    size_t sent = 0, n = 1;
    while (p->first && sent < p->flow.chunk_bytes && (n = put(c, p)) > 0) {
        sent += n;
        /* The other side can open this part while we seal the next. */
        if (!c->zmtp.clear && !zn_output_send(&c->output, c->fd))
            return false;
    }
    if (n == 0)
        zn_conn_abort(c);
    p->flow.sample.queued_bytes += sent;
    p->left_us = t->now_us;
    return zn_output_send(&c->output, c->fd);
}

bool zn_parts_send(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_chunks *p = c->chunks;
    bool whole = !c->is_link &&
                 c->output.waiting > ZN_LONG_BYTES; /* of a client or to one, in a single frame */
    if ((p->first || whole) && t->now_us - p->flow.sampled_us >= ZN_MS)
        look(t, c, p);
    uint64_t wait_us = p->first || whole ? zn_flow_wait_us(&p->flow, t->now_us) : 0;
    p->paused = wait_us > 0;
    if (p->paused)
        zn_timer_set(&t->timers, &c->timer, t->now_us + wait_us);
    if (whole && p->paused)
        return true;
    if (!zn_output_send(&c->output, c->fd))
        return false;
    /* Short messages that fill the line leave some of it to the others. */
    bool turn = c->output.waiting == 0 || t->now_us - p->left_us >= ZN_CHUNK_INTERVAL_US;
    return !p->first || p->paused || !turn || put_all(t, c, p);
}

bool zn_parts_want_room(const struct zn_conn *c)
{
    const struct zn_chunks *p = c->chunks;
    if (p->paused)
        return c->is_link && c->output.waiting > 0; /* short messages */
    return c->output.waiting > 0 || p->first;
}

bool zn_transport_can_post(const struct zn_transport *t, zn_connection to)
{
    const struct zn_conn *c = zn_conn_find(t, to);
    size_t posted_bytes = c && c->chunks ? c->chunks->posted_bytes : 0;
    return c && c->output.waiting + posted_bytes <= ZN_QUEUE_BYTES_MAX;
}

bool zn_transport_is_backlogged(const struct zn_transport *t, zn_connection to)
{
    const struct zn_conn *c = zn_conn_find(t, to);
    return c && (c->output.waiting > ZN_LONG_BYTES || (c->chunks && c->chunks->posted_bytes > 0));
}

bool zn_transport_is_sending(struct zn_transport *t)
{
    bool sending = false;
    for (uint32_t i = 0; i < t->slots_used; i++) {
        struct zn_conn *c = &t->conns[i];
        if (c->state != ZN_CONN_OPEN || !c->is_link || !c->chunks ||
            (!c->chunks->first && zn_socket_unacked_bytes(c->fd) == 0))
            continue;
        if (!c->chunks->first) /* otherwise the timer may belong to the next part */
            zn_timer_set(&t->timers, &c->timer, t->now_us + LAST_LOOK_US);
        sending = true;
    }
    return sending;
}

/* ---- receiving ---- */

/* A message whose body is longer than the part that came with it. */
static int begin(struct zn_chunks *p, struct zn_msg *msg, size_t body_max)
{
    size_t n = zn_blob_bytes(msg->body);
    zn_blob_drop(&p->msg.body); /* the rest of the last message never came */
    p->missing = msg->body_bytes - n;
    p->msg = *msg;
    p->msg.body = NULL;
    /* These point into the decoder, and say nothing that matters between replicas. */
    p->msg.sender = p->msg.target = "";
    p->msg.deliveries_n = p->msg.connections_n = 0;
    p->msg.status = NULL;
    if (msg->body_bytes > body_max)
        return ZMQNET_ETOOBIG;
    if (zn_blob_make((size_t)msg->body_bytes, &p->msg.body) != 0)
        return ZMQNET_EFULL;
    memcpy(p->msg.body->data, zn_blob_data(msg->body), n);
    return 1;
}

static int go_on(struct zn_chunks *p, struct zn_msg *msg)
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

int zn_transport_reassemble(struct zn_transport *t, zn_connection from, struct zn_msg *msg,
                      size_t body_max)
{
    struct zn_conn *c = zn_conn_find(t, from);
    size_t n = zn_blob_bytes(msg->body);
    if (c && c->is_link && (msg->kind == ZN_PART || msg->body_bytes > n)) {
        zn_conn_report_progress(t, c);
        struct zn_chunks *p = zn_parts_of(c);
        return !p ? ZMQNET_EFULL : msg->kind == ZN_PART ? go_on(p, msg) : begin(p, msg, body_max);
    }
    return n > body_max ? ZMQNET_ETOOBIG : 0;
}
