/* SPDX-License-Identifier: MIT */
#include "sim.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"

#define RETRY_US (300 * ZN_MS)

#define NOTICE_US (2 * ZN_MS) /* until the others know that a process has exited */

const char *const sim_names[SIM_REPLICAS_MAX] = {"alpha", "bravo",   "charlie", "delta",
                                                 "echo",  "foxtrot", "golf"};

void sim_acknowledge(struct sim *s, int node, uint64_t index)
{
    struct sim_acks *a = &s->acks;
    if (a->node != node)
        sim_say_acks(s);
    *a = (struct sim_acks){node, a->n + 1, index, s->now_us};
}

void sim_say_acks(struct sim *s)
{
    const struct sim_acks *a = &s->acks;
    if (s->out && a->n > 0) {
        fprintf(s->out, "%10.3fms %s acknowledges entry %lu", (double)a->last_us / 1000,
                sim_names[a->node], (unsigned long)a->index);
        if (a->n > 1)
            fprintf(s->out, ", and %lu before it", (unsigned long)a->n - 1);
        fputc('\n', s->out);
    }
    s->acks.n = 0;
}

void sim_trace(struct sim *s, const char *format, ...)
{
    if (!s->out)
        return;
    va_list args;
    va_start(args, format);
    sim_say_acks(s);
    fprintf(s->out, "%10.3fms ", (double)s->now_us / 1000);
    vfprintf(s->out, format, args);
    fputc('\n', s->out);
    va_end(args);
}

struct sim_bytes *sim_bytes_new(const void *data, uint32_t n)
{
    struct sim_bytes *b = calloc(1, sizeof *b + n);
    assert(b);
    b->refs = 1;
    b->n = n;
    if (data)
        memcpy(b->data, data, n);
    return b;
}

void sim_bytes_drop(struct sim_bytes **b)
{
    if (*b && --(*b)->refs == 0)
        free(*b);
    *b = NULL;
}

uint64_t sim_jitter(struct sim *s, uint64_t most_us)
{
    return zn_rand_below(&s->rand, 1 + zn_rand_below(&s->rand, most_us + 1));
}

void sim_later(struct sim *s, uint64_t delay_us, struct sim_event event)
{
    struct sim_event *copy = malloc(sizeof *copy);
    assert(copy);
    *copy = event;
    play_queue_put(&s->queue, s->now_us + delay_us, copy);
}

static void event_free(struct sim_event *e)
{
    for (uint32_t i = 0; i < e->entries_n; i++)
        zn_raft_command_drop(&e->entries[i].command);
    free(e->entries);
    sim_bytes_drop(&e->bytes);
    free(e);
}

/* ---- the network ---- */

static void show_message(struct sim *s, int from, int to, const struct zn_raft_message *m)
{
    static const char *const kinds[] = {
#define KIND_TEXT(name, text) text,
        ZN_RAFT_MESSAGE_TYPES(KIND_TEXT)
#undef KIND_TEXT
    };
    char text[512] = "";
    size_t n = 0;
    for (const struct zn_raft_field *field = zn_raft_fields(m->type); field->name; field++) {
        const char *dot = strrchr(field->name, '.'); /* the clock has none, and is left out */
        uint64_t value = zn_raft_field_get(m, field);
        if (dot && (value != 0 || field->is_flag))
            n += (size_t)snprintf(text + n, sizeof text - n, " %s=%lu", dot + 1,
                                  (unsigned long)value);
    }
    const struct zn_raft_entry *entries;
    uint32_t entries_n = zn_raft_message_entries(m, &entries);
    if (entries_n > 0)
        snprintf(text + n, sizeof text - n, " entries=%u", entries_n);
    sim_trace(s, "%s -> %s %s term=%lu%s", sim_names[from], sim_names[to], kinds[m->type],
              (unsigned long)m->term, text);
}

/* Gives the event what the wire carries of a message, and no more. */
static void copy_message(struct sim_event *e, const struct zn_raft_message *m)
{
    memset(&e->message, 0, sizeof e->message);
    e->message.type = m->type;
    e->message.from = m->from;
    e->message.to = m->to;
    e->message.term = m->term;
    e->message.leases = m->leases;
    for (const struct zn_raft_field *field = zn_raft_fields(m->type); field->name; field++)
        zn_raft_field_set(&e->message, field, zn_raft_field_get(m, field));
    const struct zn_raft_entry *entries;
    e->entries_n = zn_raft_message_entries(m, &entries);
    if (e->entries_n == 0)
        return;
    e->entries = calloc(e->entries_n, sizeof *e->entries);
    assert(e->entries);
    memcpy(e->entries, entries, e->entries_n * sizeof *entries);
    zn_raft_entries_ref(e->entries, e->entries_n);
    zn_raft_message_set_entries(&e->message, e->entries, e->entries_n);
}

/* Entries and snapshot chunks fill a slow link, one after the other. All other messages pass them,
 * as they do in the transport. Returns how long this message waits and travels. */
static uint64_t occupy_link(struct sim *s, int from, int to, const struct zn_raft_message *m)
{
    uint64_t bytes = m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT ? m->install_snapshot.chunk_bytes : 0,
             *link_us = &s->link_us[from][to];
    const struct zn_raft_entry *entries;
    uint32_t entries_n = zn_raft_message_entries(m, &entries);
    for (uint32_t i = 0; i < entries_n; i++)
        bytes += 8 + zn_raft_entry_bytes(&entries[i]);
    if (bytes == 0 || s->link_bytes == 0)
        return 0;
    *link_us = (*link_us > s->now_us ? *link_us : s->now_us) + bytes * ZN_SECOND / s->link_bytes;
    zn_raft_set_backpressure(s->nodes[from].raft, log_clock(s, from), s->nodes[to].member_id, true);
    sim_later(s, *link_us - s->now_us,
              (struct sim_event){.what = SIM_LINK_IDLE,
                                 .node = from,
                                 .incarnation = s->nodes[from].incarnation,
                                 .number = (uint64_t)to});
    return *link_us - s->now_us;
}

void log_send(struct sim *s, int from, int to, const struct zn_raft_message *m,
              struct sim_bytes *chunk)
{
    if (to < 0)
        return; /* a Byzantine replica has made up a member */
    uint64_t link_us = s->nodes[from].up ? occupy_link(s, from, to, m) : 0;
    if (s->show_messages || link_us > 0)
        show_message(s, from, to, m);
    bool twice = zn_rand_below(&s->rand, 1000000) < s->dup_ppm;
    for (int copy = 0; copy <= twice; copy++) {
        if (s->partitioned[from][to] || zn_rand_below(&s->rand, 1000000) < s->loss_ppm)
            continue;
        struct sim_event e = {.what = SIM_MESSAGE,
                              .node = to,
                              .from = from,
                              .from_incarnation = s->nodes[from].incarnation};
        copy_message(&e, m);
        if (chunk) {
            chunk->refs++;
            e.bytes = chunk;
        }
        uint64_t at_us =
            s->now_us + 100 + s->far_us + (link_us ? link_us : sim_jitter(s, s->delay_us));
        if (!s->reorder && at_us < s->last_us[from][to])
            at_us = s->last_us[from][to];
        if (copy == 0 && link_us == 0)
            s->last_us[from][to] = at_us;
        sim_later(s, at_us - s->now_us, e);
    }
}

void sim_notify_peers(struct sim *s, int node, enum sim_what what)
{
    for (int i = 0; i < s->n; i++)
        if (i != node && !s->partitioned[node][i] && !s->partitioned[i][node])
            sim_later(
                s, NOTICE_US + s->far_us + sim_jitter(s, 10 * NOTICE_US),
                (struct sim_event){
                    .what = what, .node = i, .from = node, .incarnation = s->nodes[i].incarnation});
}

void log_kill(struct sim *s, int node)
{
    if (!s->nodes[node].up)
        return;
    sim_trace(s, "%s is killed", sim_names[node]);
    sim_crash(s, node);
    sim_notify_peers(s, node, SIM_DISCONNECTED);
}

/* ---- clients ---- */

struct zn_raft_command *sim_command(const struct sim *s, uint64_t write)
{
    const struct sim_write *w = &s->writes[write];
    struct zn_raft_command *c = zn_raft_command_new(w->id, w->since, &write, sizeof write);
    assert(c);
    return c;
}

void sim_write(struct sim *s, int at)
{
    uint64_t n = ++s->writes_n;
    s->writes = play_grow(s->writes, (size_t)n, sizeof *s->writes);
    s->writes[n] = (struct sim_write){
        .id = {1 + zn_rand_below(&s->rand, SIM_ORIGINS), n}, .at = at, .once = at >= 0};
    sim_try(s, n);
}

/* A client asks the replica that it takes for the leader, or any other one. */
static int choose(struct sim *s)
{
    struct zn_raft_status status;
    int node = (int)zn_rand_below(&s->rand, (uint64_t)s->n);
    if (!s->nodes[node].up)
        return node;
    zn_raft_status(s->nodes[node].raft, &status);
    return status.leader_id && zn_rand_below(&s->rand, 8) ? log_find(s, status.leader_id) : node;
}

void sim_try(struct sim *s, uint64_t write)
{
    struct sim_write *w = &s->writes[write];
    if (w->done)
        return;
    if (!w->once)
        w->at = choose(s);
    struct sim_node *node = &s->nodes[w->at];
    int rc = ZMQNET_ESTATE;
    if (node->up && node->paused_us <= s->now_us) {
        if (!w->since) {
            struct zn_raft_status status;
            zn_raft_status(node->raft, &status);
            w->since = status.commit_index ? status.commit_index : 1;
        }
        struct zn_raft_command *c = sim_command(s, write);
        rc = zn_raft_propose(node->raft, c);
        zn_raft_command_drop(&c);
    }
    if (!w->once)
        sim_later(s, (rc ? 10 * ZN_MS : 0) + sim_jitter(s, RETRY_US),
                  (struct sim_event){.what = SIM_RETRY, .number = write});
    if (rc == 0)
        sim_act(s, w->at);
}

/* ---- time ---- */

static void timers(struct sim *s)
{
    for (int i = 0; i < s->n && !s->failed; i++) {
        struct sim_node *node = &s->nodes[i];
        if (node->up && node->paused_us <= s->now_us &&
            zn_raft_next_us(node->raft) <= log_clock(s, i)) {
            zn_raft_tick(node->raft, sim_turn_us(s, i));
            sim_act(s, i);
        }
    }
}

static uint64_t next_us(const struct sim *s)
{
    uint64_t next = s->queue.n ? s->queue.at[0].at_us : UINT64_MAX;
    for (int i = 0; i < s->n; i++) {
        const struct sim_node *node = &s->nodes[i];
        if (!node->up)
            continue;
        uint64_t at_us = sim_when(s, i, zn_raft_next_us(node->raft));
        at_us = at_us > node->paused_us ? at_us : node->paused_us;
        next = at_us < next ? at_us : next;
    }
    return next;
}

/* A new connection ends the last one, so nothing comes from an earlier incarnation of its
 * sender. */
static bool arrives(struct sim *s, const struct sim_event *e)
{
    uint32_t *heard = &s->nodes[e->node].heard[e->from];
    if (s->partitioned[e->from][e->node] || e->from_incarnation < *heard)
        return false;
    *heard = e->from_incarnation;
    return true;
}

static void happen(struct sim *s, struct sim_event *e)
{
    struct sim_node *node = &s->nodes[e->node];
    if (e->what == SIM_RETRY) {
        sim_try(s, e->number);
    } else if (node->up && node->paused_us > s->now_us) {
        play_queue_put(&s->queue, node->paused_us, e);
        return;
    } else if (node->up && (e->incarnation == 0 || e->incarnation == node->incarnation) &&
               !(e->what == SIM_MESSAGE && !arrives(s, e))) {
        sim_happen(s, e);
        /* What has come while a process was paused is one turn. */
        if (!s->failed && e->what != SIM_TURN &&
            (node->cached_us || zn_rand_below(&s->rand, 4) == 0))
            sim_later(s, sim_jitter(s, ZN_MS),
                      (struct sim_event){
                          .what = SIM_TURN, .node = e->node, .incarnation = node->incarnation});
        else if (!s->failed)
            sim_act(s, e->node);
    }
    event_free(e);
}

void sim_step(struct sim *s, uint64_t until_us)
{
    uint64_t at_us = next_us(s);
    if (at_us > until_us) {
        s->now_us = until_us;
        return;
    }
    s->now_us = at_us > s->now_us ? at_us : s->now_us;
    if (s->queue.n && s->queue.at[0].at_us <= s->now_us)
        happen(s, play_queue_take(&s->queue));
    else
        timers(s);
}

void log_run(struct sim *s, uint64_t until_us)
{
    while (!s->failed && (s->now_us < until_us || next_us(s) <= until_us))
        sim_step(s, until_us);
}

void log_open(struct sim *s, int n, uint64_t founders, uint64_t witnesses, uint64_t seed)
{
    s->n = n;
    s->founders = s->voters = founders;
    s->witnesses = witnesses;
    s->now_us = 1;
    s->delay_us = ZN_MS;
    zn_rand_seed(&s->rand, seed);
    for (int i = 0; i < n; i++) {
        s->nodes[i].kept = (struct zn_raft_hard_state){
            .member_id = 1 + (unsigned)i + 8 * zn_rand_below(&s->rand, 1u << 19)};
        sim_note_member_id(s, i, s->nodes[i].kept.member_id);
        s->nodes[i].sync_us = ZN_MS;
        s->nodes[i].speed = s->leases ? 1u << zn_rand_below(&s->rand, 3) : 2;
    }
    s->first = sim_make_configuration(s, founders);
    s->members = zn_raft_command_ref(s->first);
    for (int i = 0; i < n; i++)
        log_start(s, i);
}

static struct sim *new_sim(FILE *trace)
{
    struct sim *s = calloc(1, sizeof *s);
    assert(s);
    s->out = trace;
    s->checker.reallocate = realloc;
    return s;
}

static const char *failure(const struct sim *s) { return s->failed ? s->failure : NULL; }

static void free_sim(struct sim *s)
{
    s->out = NULL;
    for (int i = 0; i < s->n; i++) {
        if (s->nodes[i].up)
            sim_crash(s, i);
        sim_disk_free(&s->nodes[i]);
        sim_disk_free(&s->copies[i]);
    }
    zn_raft_command_drop(&s->first);
    zn_raft_command_drop(&s->members);
    while (s->queue.n)
        event_free(play_queue_take(&s->queue));
    free(s->queue.at);
    free(s->writes);
    free(s->truth);
    sim_raft_checker_close(&s->checker);
    free(s->member_ids);
    free(s);
}

/* After a betrayal the rules are off, so only the writes before it count. */
static const char *lack_of_progress(const struct sim *s)
{
    if (s->checked_acks_n < SIM_ACKS_MIN)
        return "too little progress: hardly any writes were acknowledged and checked";
    return NULL;
}

const struct play_simulator log_simulator = {
    .open = new_sim,
    .close = free_sim,
    .obey = log_obey,
    .failure = failure,
    .lack_of_progress = lack_of_progress,
    .schedule = log_schedule,
    .has_hours = false,
};
