/* SPDX-License-Identifier: MIT */
/*
 * The legacy program, as a process that only answers. The program knows the first three fields of a
 * message, so a HELLO looks like a request, and takes a single message at a time, in the order of
 * arrival. The answer is "ACK", or an ERROR with a text if the handler refuses, without a kind or
 * an id. A request is a BOUNCE, and so is the answer.
 *
 * Messages harmful to the real program break the run here: SINGLE, which the program would bounce;
 * PING and BYE, which the program would take for requests; bytes other than text, which end the
 * program; and the same request twice, unless the request is idempotent, since there is no dedup.
 */
#include "sim.h"

#include <assert.h>
#include <string.h>

#include "base/parse.h"

/* Can the program take this message? */
static bool is_bearable(const struct zn_msg *msg, enum zn_refusal error)
{
    return error == ZN_REFUSED_NOT && msg->type == ZN_BOUNCE &&
           (msg->kind == ZN_HELLO || msg->kind == ZN_REQUEST) &&
           zn_utf8_valid(zn_blob_data(msg->body), zn_blob_bytes(msg->body));
}

static void answer(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    const struct sim_handler *h = &n->handler;
    bool hello = n->work.id.origin == 0, refused = !hello && h->code != 0;
    const char *text = refused ? h->text : "ACK";
    struct zn_blob *body;
    int rc = zn_blob_copy(text, strlen(text), &body);
    assert(rc == 0);
    struct zn_msg msg = {.type = refused ? ZN_ERROR : ZN_BOUNCE,
                         .kind = ZN_LEGACY,
                         .sender = n->name,
                         .body = body,
                         .target = ""};
    struct zn_blob *frame = sim_pack(&msg);
    int to = sim_return_node(s, n->work.from);
    if (to >= 0 && (!hello || s->show_hellos))
        sim_say_msg(s, n->name, s->nodes[to].name, &msg, "");
    if (!hello)
        sim_ghost_answered(s, node, n->work.id, refused ? 1 : 0);
    n->work.busy = false;
    (void)sim_send(s, n->work.from, frame, 0); /* the asker may be gone */
    zn_blob_drop(&frame);
    zn_blob_drop(&body);
}

static void take(struct sim *s, int node, const struct zn_msg *msg, zn_return_address from)
{
    struct sim_node *n = &s->nodes[node];
    int sender = sim_return_node(s, from);
    const char *name = sender < 0 ? "?" : s->nodes[sender].name;
    char id[128];
    bool hello = msg->kind == ZN_HELLO;
    n->work = (struct sim_work){.busy = true, .n = n->work.n + 1, .from = from};
    if (!hello) {
        n->work.id = msg->id;
        sim_say(s, "%s runs %s from %s, %s", n->name, sim_id_text(s, msg->id, id, sizeof id), name,
                sim_handler_does[n->handler.kind]);
        sim_ghost_ran(s, node, msg->id);
    } else if (s->show_hellos) {
        sim_say(s, "%s runs the hello of %s, %s", n->name, name, sim_handler_does[n->handler.kind]);
    }
    if (n->handler.kind == SIM_HANDLER_LATER)
        sim_at(s, s->now_us + n->handler.delay_us,
               &(struct sim_due){
                   .what = SIM_ANSWER, .node = node, .mark = n->incarnation_n, .token = n->work.n});
    else
        n->work.done = n->handler.kind != SIM_HANDLER_NEVER;
}

static void read_frame(struct sim *s, int node, struct sim_frame *f)
{
    struct zn_msg msg;
    if (!f->has_envelope)
        return;
    enum zn_refusal error = zn_wire_read(s->decoder, f->bytes->data, f->bytes->bytes, &msg);
    if (is_bearable(&msg, error))
        take(s, node, &msg, f->connection);
    else
        sim_fail(s, "%s, the legacy program, cannot bear what %s sends", s->nodes[node].name,
                 s->nodes[f->from].name);
    zn_blob_drop(&msg.body);
}

void sim_legacy_turn(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    do {
        if (n->work.busy && n->work.done)
            answer(s, node);
        struct sim_frame *f = n->work.busy ? NULL : sim_inbox_frame(s, node);
        if (!f)
            return;
        read_frame(s, node, f);
        sim_frame_free(f);
    } while (!s->failed);
}

/* The handler is ready. The answer leaves in the next turn, which a stopped process has later. */
void sim_legacy_due(struct sim *s, const struct sim_due *due)
{
    struct sim_node *n = &s->nodes[due->node];
    if (n->incarnation_n != due->mark || n->work.n != due->token)
        return;
    n->work.done = true;
    sim_turn_soon(s, due->node);
}
