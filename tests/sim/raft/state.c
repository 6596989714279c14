/* SPDX-License-Identifier: MIT */
/* The replicated state of a replica: a hash of all writes, the client sessions, and the members. */
#include "sim.h"

#include <assert.h>
#include <string.h>

struct stream {
    struct sim_bytes *bytes;
    uint32_t at;
};

static int write_bytes(const void *data, size_t n, void *arg)
{
    struct stream *to = arg;
    if (to->bytes)
        memcpy(to->bytes->data + to->at, data, n);
    to->at += (uint32_t)n;
    return 0;
}

static int read_bytes(void *data, size_t n, void *arg)
{
    struct stream *from = arg;
    if (n > from->bytes->n - from->at)
        return ZMQNET_EINVAL;
    memcpy(data, from->bytes->data + from->at, n);
    from->at += (uint32_t)n;
    return 0;
}

struct sim_bytes *sim_save(const struct sim *s, int node)
{
    const struct sim_state *state = &s->nodes[node].state;
    struct stream to = {0};
    for (int pass = 0; pass < 2; pass++) { /* the first one counts the bytes */
        if (pass)
            to = (struct stream){.bytes = sim_bytes_new(NULL, to.at)};
        write_bytes(&state->members->bytes, sizeof state->members->bytes, &to);
        write_bytes(state->members->body, state->members->bytes, &to);
        write_bytes(&state->hash, sizeof state->hash, &to);
        int rc = zn_sessions_save(state->sessions, write_bytes, &to);
        assert(rc == 0);
    }
    return to.bytes;
}

/* NULL: a Byzantine replica has sent something else. */
static struct zn_raft_command *read_members(struct stream *from)
{
    uint32_t n;
    struct zn_raft_configuration conf;
    if (read_bytes(&n, sizeof n, from) != 0 || n > from->bytes->n - from->at)
        return NULL;
    struct zn_raft_command *c =
        zn_raft_command_new((struct zmqnet_id){0, 0}, 0, from->bytes->data + from->at, n);
    from->at += n;
    if (!zn_raft_configuration_decode(c, &conf))
        zn_raft_command_drop(&c);
    return c;
}

struct zn_raft_command *sim_configuration_of(struct sim_bytes *saved)
{
    return saved ? read_members(&(struct stream){.bytes = saved}) : NULL;
}

void sim_load(struct sim *s, int node, const struct sim_stored *from)
{
    struct sim_state *state = &s->nodes[node].state;
    struct stream bytes = {.bytes = from->bytes};
    zn_raft_command_drop(&state->members);
    state->members = read_members(&bytes);
    int rc = read_bytes(&state->hash, sizeof state->hash, &bytes);
    rc = rc ? rc : zn_sessions_load(state->sessions, read_bytes, &bytes);
    state->applied = from->at.index;
    if (rc != 0 || bytes.at != from->bytes->n)
        log_fail(s, "%s cannot read its snapshot", sim_names[node]);
    else
        sim_check_state(s, node, true);
}

/* The client of this write hears the answer of the replica that it asked. */
static void answer(struct sim *s, int node, struct sim_write *w, const struct zn_session_result *a)
{
    sim_check_answer(s, node, w, a);
    if (w->at != node || w->done)
        return;
    w->done = true;
    s->checked_acks_n += !s->betrayed;
    s->acked = w->index > s->acked ? w->index : s->acked;
    sim_acknowledge(s, node, w->index);
}

static void apply(struct sim *s, int node, uint64_t index, const struct zn_raft_command *c)
{
    struct sim_state *state = &s->nodes[node].state;
    struct zn_session_result a = {0};
    uint64_t number;
    memcpy(&number, c->body, sizeof number);
    struct sim_write *w = &s->writes[number];
    enum zn_session_verdict seen = zn_sessions_find(state->sessions, c->id, c->since, &a);
    bool is_new = seen == ZN_SESSION_NEW;
    if (is_new) {
        if (w->index && w->index != index)
            log_fail(s, "%s applies write %lu twice, as entries %lu and %lu", sim_names[node],
                     (unsigned long)number, (unsigned long)w->index, (unsigned long)index);
        w->index = index;
        state->hash = (state->hash ^ c->id.seq) * 0x9e3779b97f4a7c15u;
        a = (struct zn_session_result){
            .index = index, .reply = &state->hash, .bytes = sizeof state->hash};
    }
    int rc = is_new ? zn_sessions_add(state->sessions, c->id, &a) : 0;
    assert(rc == 0);
    if (seen != ZN_SESSION_EXPIRED)
        answer(s, node, w, &a);
    else if (w->at == node)
        w->done = true; /* the client hears that its write may have been applied */
}

void sim_apply(struct sim *s, int node, uint64_t index, struct zn_raft_command *c)
{
    struct sim_state *state = &s->nodes[node].state;
    if (index != state->applied + 1)
        log_fail(s, "%s applies entry %lu after %lu", sim_names[node], (unsigned long)index,
                 (unsigned long)state->applied);
    state->applied = index;
    if (zn_raft_is_configuration(c)) {
        zn_raft_command_ref(c);
        zn_raft_command_drop(&state->members);
        state->members = c;
    } else if (c) {
        apply(s, node, index, c);
    }
    sim_check_state(s, node, false);
}
