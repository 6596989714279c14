/* SPDX-License-Identifier: MIT */
/*
 * Posted messages, which have no answer. The body has the number of the message, so that the
 * receiver's handler proves which message has come.
 *
 *   - only the handler of the addressed replica runs, and at most once
 *   - a message that was sent comes soon if both replicas and their connection are well
 *
 * A network that duplicates messages, as no TCP does, excuses a second run.
 */
#include "sim.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"

#define POSTS_MIN 64

static const char prefix[] = "post ";

void sim_post(struct sim *s, int node, int to)
{
    char body[32];
    if (!sim_has_mesh(s, node))
        return;
    if ((s->posts_n & (s->posts_n - 1)) == 0) {
        size_t max = s->posts_n < POSTS_MIN ? POSTS_MIN : 2 * s->posts_n;
        s->posts = realloc(s->posts, max * sizeof *s->posts);
        assert(s->posts);
    }
    s->posts[s->posts_n] = (struct sim_post){.from = node, .to = to};
    struct sim_item *item = sim_inbox_add(s, node, ZN_EV_CALL);
    item->post = true;
    item->call.target = to;
    int n = snprintf(body, sizeof body, "%s%zu", prefix, s->posts_n++);
    int rc = zn_blob_copy(body, (size_t)n, &item->call.body);
    assert(rc == 0);
}

/* NULL: no posted message. */
static struct sim_post *post_of(const struct sim *s, const void *body, size_t n)
{
    char text[32] = "";
    if (n >= sizeof text || n < sizeof prefix || memcmp(body, prefix, sizeof prefix - 1) != 0)
        return NULL;
    memcpy(text, body, n);
    size_t i = strtoul(text + sizeof prefix - 1, NULL, 10);
    return i < s->posts_n ? &s->posts[i] : NULL;
}

void sim_post_leaves(struct sim *s, int node, const struct zn_call_spec *call)
{
    struct sim_post *p = post_of(s, call->body->data, call->body->bytes);
    struct sim_node *n = &s->nodes[node];
    const struct zn_call_spec spec = {
        .ask = ZN_ASK_ONE, .target = p->to, .timeout_us = ZN_SECOND, .attempts = 1};
    struct zn_action a = {.type = ZN_ACT_SEND, .to = zn_mesh_post_to(n->mesh, call->target)};
    p->at_us = s->now_us;
    p->faults = s->faults;
    if (a.to == 0)
        return;
    a.msg = (struct zn_msg){.type = ZN_BOUNCE,
                            .kind = ZN_REQUEST,
                            .sender = n->name,
                            .id.origin = n->incarnation,
                            .body = call->body,
                            .target = ""};
    if (sim_carry_send(s, node, &a) && sim_calm(s, node, &spec))
        sim_at(s, s->now_us + sim_calm_us(s) + 1,
               &(struct sim_due){.what = SIM_POSTED, .token = (uint64_t)(p - s->posts)});
}

void sim_post_soon(struct sim *s, uint64_t number)
{
    const struct sim_post *p = &s->posts[number];
    if (p->runs == 0 && p->faults == s->faults)
        sim_fail(s, "posted message %" PRIu64 " of %s has not come to %s, and both are well",
                 number, s->nodes[p->from].name, s->nodes[p->to].name);
}

void sim_post_ran(struct sim *s, int node, const struct zmqnet_message *message)
{
    struct sim_post *p = post_of(s, message->body, message->body_bytes);
    if (!p)
        return;
    bool repeated =
        !sim_is_whole(s) || s->network_us > p->at_us || s->lost_us[p->from][p->to] >= p->at_us;
    p->runs++;
    if (s->nodes[node].self != p->to)
        sim_fail(s, "%s runs a message that was posted to %s", s->nodes[node].name,
                 s->nodes[p->to].name);
    else if (p->runs > 1 && !repeated)
        sim_fail(s, "%s runs a posted message %" PRIu32 " times", s->nodes[node].name, p->runs);
}
