/* SPDX-License-Identifier: MIT */
/* The replicated state of a replica: that of the program, the client sessions, and the members. */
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

/* 0: nobody has saved that state, as after forged messages, or it is saved later. */
static uint64_t digest(const struct sim_bytes *b)
{
    if (!b || play_program->log.save_begin)
        return 0;
    uint64_t sum = b->n + 1ull;
    for (uint32_t i = 0; i < b->n; i += (uint32_t)sizeof sum) {
        uint64_t word = 0;
        memcpy(&word, b->data + i, b->n - i < sizeof word ? b->n - i : sizeof word);
        sum = (sum ^ word) * 0x9e3779b97f4a7c15u;
        sum ^= sum >> 32;
    }
    return sum;
}

/* What the program saves may be long, and stays where check.c keeps it. Only its digest travels. */
struct sim_bytes *sim_save(const struct sim *s, int node)
{
    const struct sim_state *state = &s->nodes[node].state;
    const uint64_t program = digest(sim_state_at(s, state->applied));
    struct stream to = {0};
    for (int pass = 0; pass < 2; pass++) { /* the first one counts the bytes */
        if (pass)
            to = (struct stream){.bytes = sim_bytes_new(NULL, to.at)};
        write_bytes(&state->members->bytes, sizeof state->members->bytes, &to);
        write_bytes(state->members->body, state->members->bytes, &to);
        write_bytes(&program, sizeof program, &to);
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
    uint64_t expected;
    zn_raft_command_drop(&state->members);
    state->members = read_members(&bytes);
    int rc = read_bytes(&expected, sizeof expected, &bytes);
    rc = rc ? rc : zn_sessions_load(state->sessions, read_bytes, &bytes);
    state->applied = from->at.index;
    if (play_program->log.sync && state->on_disk >= zn_sessions_last_index(state->sessions))
        return;
    sim_program_save(s, node, false);
    const struct sim_bytes *program = sim_state_at(s, from->at.index);
    if (!program && play_program->log.sync)
        log_fail(s, "%s starts with entry %lu on its own disk, but sync has returned a later one",
                 sim_names[node], (unsigned long)state->on_disk);
    if (rc != 0 || bytes.at != from->bytes->n || !program || digest(program) != expected) {
        log_fail(s, "%s cannot read its snapshot", sim_names[node]);
        return;
    }
    state->loaded = from->at.index;
    sim_program_load(s, node, program);
    sim_program_sync(s, node);
    sim_program_check(s, node, true);
}

/* The client of this write hears the answer of the replica that it asked. */
static void answer(struct sim *s, int node, struct sim_write *w, const struct zn_session_result *a,
                   bool is_new)
{
    sim_check_answer(s, node, w, a, is_new);
    if (w->at != node || w->done)
        return;
    w->done = true;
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
    if (is_new && index <= state->on_disk) {
        a = (struct zn_session_result){.index = index, .is_lost = true};
        seen = ZN_SESSION_EXPIRED;
    } else if (is_new) {
        if (w->index && w->index != index)
            log_fail(s, "%s applies write %lu twice, as entries %lu and %lu", sim_names[node],
                     (unsigned long)number, (unsigned long)w->index, (unsigned long)index);
        w->index = index;
        a = sim_program_apply(s, node, index, c);
    }
    int rc = is_new ? zn_sessions_add(state->sessions, c->id, &a) : 0;
    assert(rc == 0);
    if (seen != ZN_SESSION_EXPIRED)
        answer(s, node, w, &a, is_new);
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
    sim_program_check(s, node, false);
}
