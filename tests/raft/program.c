/* SPDX-License-Identifier: MIT */
/* The callbacks of the program on the log, each as play/program.c wants it. */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>

#include "base/limits.h"

static void enter(const struct sim *s, int node)
{
    play_enter(sim_names[node], s->now_us + s->nodes[node].state.began_us);
}

void sim_program_open(struct sim *s, int node)
{
    s->nodes[node].state.began_us = zmqnet_test_random(UINT32_MAX) * ZN_SECOND;
    enter(s, node);
    s->nodes[node].state.program = play_program->open();
    play_leave();
}

void sim_program_close(struct sim *s, int node)
{
    enter(s, node);
    play_program->close(s->nodes[node].state.program);
    play_leave();
}

/* The reply is read as late as a program has to expect it. */
struct zn_session_result sim_program_apply(struct sim *s, int node, uint64_t index,
                                           const struct zn_raft_command *c)
{
    const size_t number = sizeof(uint64_t), bytes = c->bytes - number;
    size_t reply_bytes = 0;
    const void *reply = NULL;
    enter(s, node);
    const struct zmqnet_entry entry = {index, c->id,
                                       play_give("entry", index, c->body + number, bytes), bytes};
    int code = play_program->log.apply(&entry, &reply, &reply_bytes, s->nodes[node].state.program);
    play_leave();
    if (code < 0 || code > ZMQNET_CODE_MAX)
        code = 1;
    if (reply_bytes > ZMQNET_ENTRY_MAX)
        log_fail(s, "the reply to entry %lu has more than ZMQNET_ENTRY_MAX bytes",
                 (unsigned long)index);
    return (struct zn_session_result){
        .index = index, .code = code, .reply = reply, .bytes = (uint32_t)reply_bytes};
}

uint64_t sim_program_digest(struct sim *s, int node)
{
    if (!play_program->log.digest)
        return 0;
    enter(s, node);
    uint64_t digest = play_program->log.digest(s->nodes[node].state.program);
    play_leave();
    return digest;
}

void sim_program_save_begin(struct sim *s, int node)
{
    struct sim_state *state = &s->nodes[node].state;
    sim_program_save(s, node, false);
    enter(s, node);
    int rc = play_program->log.save_begin ? play_program->log.save_begin(state->program) : 0;
    play_leave();
    if (rc != 0)
        log_fail(s, "save_begin of %s fails", sim_names[node]);
    state->held = state->applied;
}

void sim_program_save(struct sim *s, int node, bool loaded)
{
    struct sim_state *state = &s->nodes[node].state;
    char *text = NULL;
    size_t bytes = 0;
    if (state->held == 0)
        return;
    FILE *to = open_memstream(&text, &bytes);
    assert(to);
    enter(s, node);
    int rc = play_program->log.save(to, state->program);
    play_leave();
    fclose(to);
    if (rc != 0)
        log_fail(s, "%s cannot save its state", sim_names[node]);
    struct sim_bytes *saved = sim_bytes_new(text, (uint32_t)bytes);
    sim_check_state(s, node, loaded, saved);
    sim_bytes_drop(&saved);
    free(text);
    state->held = 0;
}

void sim_program_check(struct sim *s, int node, bool loaded)
{
    if (s->nodes[node].state.held > 0 || play_program->log.sync)
        return;
    sim_program_save_begin(s, node);
    sim_program_save(s, node, loaded);
}

void sim_program_load(struct sim *s, int node, const struct sim_bytes *from)
{
    FILE *file = fmemopen((void *)(uintptr_t)from->data, from->n, "r");
    assert(file);
    enter(s, node);
    int rc =
        play_program->log.load(file, &(struct zmqnet_snapshot){0}, s->nodes[node].state.program);
    play_leave();
    fclose(file);
    if (rc != 0)
        log_fail(s, "%s cannot load a state that was saved", sim_names[node]);
}

void sim_program_sync(struct sim *s, int node)
{
    struct sim_state *state = &s->nodes[node].state;
    uint64_t last = zn_sessions_last_index(state->sessions);
    if (!play_program->log.sync)
        return;
    enter(s, node);
    int rc = play_program->log.sync(&state->on_disk, state->program);
    play_leave();
    if (rc != 0 || state->on_disk < last)
        log_fail(s, "%s has applied entry %lu, and sync returns %d with entry %lu", sim_names[node],
                 (unsigned long)last, rc, (unsigned long)state->on_disk);
}
