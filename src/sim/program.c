/* SPDX-License-Identifier: MIT */
#include "sim/program.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "log/calls/limits.h"
#include "os/thread.h"
#include "sim/kernel/memory.h"
#include "sim/leadership.h"
#include "sim/verdict.h"

#define CHUNK_BYTES 4096
#define CALL_BYTES 256
#define SYNC_US_MAX 10000 /* typical; the deadlines in workload.c leave room for one `sync` */

static struct sim_body **bodies; /* by id */
static size_t bodies_n, bodies_capacity;
static uint64_t bodies_bytes;

/* ---- bodies ---- */

/* Words that differ from each other, of which the first is `word`. */
static void fill(uint8_t *data, size_t bytes, uint64_t word)
{
    size_t at = 0;
    for (; at + sizeof word <= bytes; at += sizeof word) {
        memcpy(data + at, &word, sizeof word);
        word += SIM_ODD;
    }
    memcpy(data + at, &word, bytes - at);
}

struct sim_body *sim_body_new(size_t bytes)
{
    struct sim_body *body = sim_alloc(sizeof *body);
    body->id = bodies_n;
    body->append.id = body->id;
    body->message.id = body->id;
    body->bytes = (size_t)sim_max(bytes, sizeof body->id);
    bodies = sim_grow(bodies, &bodies_capacity, bodies_n + 1, sizeof *bodies);
    bodies[bodies_n++] = body;
    bodies_bytes += body->bytes;
    return body;
}

struct sim_body *sim_body_of(uint64_t id) { return bodies[id]; }

uint64_t sim_bodies_bytes(void) { return bodies_bytes + bodies_n * CALL_BYTES; }

void *sim_body_encode(const struct sim_body *body)
{
    uint8_t *data = sim_alloc(body->bytes);
    fill(data, body->bytes, body->id);
    return data;
}

struct sim_body *sim_program_receive(const struct sim_host *host, const void *data, size_t bytes)
{
    uint64_t id = UINT64_MAX;
    if (bytes >= sizeof id)
        memcpy(&id, data, sizeof id);
    if (id >= bodies_n || bodies[id]->bytes != bytes)
        SIM_FAIL(INTEGRITY, host, "gets %zu bytes that nobody has sent", bytes);
    struct sim_body *body = bodies[id];
    void *sent = sim_body_encode(body);
    if (memcmp(data, sent, bytes) != 0)
        SIM_FAIL(INTEGRITY, host, "gets other bytes than call %" PRIu64 " has sent", id);
    sim_free(sent);
    if (body->stolen_from)
        SIM_FAIL(REVOKED_KEY, host, "honours the revoked key of %s", body->stolen_from->name);
    if (body->is_from_stranger)
        SIM_FAIL(STRANGER, host, "serves a host that is not in the peers file");
    return body;
}

int sim_program_handle(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    const struct sim_host *host = arg;
    struct sim_body *body = sim_program_receive(host, message->body, message->body_bytes);
    (void)node;
    sim_note(SIM_DETAIL, host->name, "handles call %" PRIu64, body->id);
    sim_receipts_handled(host, &body->message);
    return 0;
}

/* ---- entries and queries ---- */

void sim_program_take_time(const struct sim_host_log *log)
{
    if (sim_world.spares_last_log && log->number == sim_world.plan->logs - 1)
        return;
    const struct sim_machine *machine = sim_this_machine();
    if (sim_machine_has(machine, SIM_FAULT_SLOW_CALLBACKS))
        sim_sleep(machine->faults.amount[SIM_FAULT_SLOW_CALLBACKS] * ZN_MS);
    sim_hang(SIM_FAULT_HUNG_CALLBACKS);
}

void sim_program_work_on(struct sim_body *body)
{
    body->has_run = true;
    if (body->is_deadly) {
        if (++body->deaths_n > 2)
            SIM_FAIL(AMPLIFICATION, sim_this_host(), "call %" PRIu64 " ends a third process",
                     body->id);
        sim_aim_kill(sim_this_host());
        sim_sleep(1);
    }
    if (body->cost_ms == 0 || !sim_world.has_costs)
        return;
    struct sim_incarnation *now = &sim_this_host()->now;
    now->cost_max_ms = (uint32_t)sim_max(now->cost_max_ms, body->cost_ms);
    sim_sleep(body->cost_ms * ZN_MS);
}

static void check_fit(const struct sim_host_log *log, const char *use)
{
    if (log->now.refused_index != 0 || log->now.has_stopped)
        SIM_FAIL(UNFIT, log->host, "log %u: %s after it has stopped", log->number, use);
    if (log->host->now.is_other_program)
        SIM_FAIL(UNFIT, log->host, "log %u: %s as another program", log->number, use);
}

void sim_program_check_state(const struct sim_host_log *log, const char *use)
{
    check_fit(log, use);
    if (log->is_foreign)
        SIM_FAIL(UNFIT, log->host, "log %u: %s with the state of another log", log->number, use);
}

void sim_program_check_no_alarm(const struct sim_host_log *log, const char *use)
{
    if (!log->now.knows_alarm || !log->raft)
        return;
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(log->raft, &status, sizeof status);
    if (status.diverged_index != 0)
        SIM_FAIL(DIVERGENCE, log->host, "log %u: %s during an alarm", log->number, use);
}

void sim_program_enter(struct sim_host_log *log, const char *callback)
{
    bool is_in_loop = !zn_this_thread.worker;
    if (!sim_is_excused(SIM_CLAUSE_THREADS, log->host, sim_now_us()) &&
        is_in_loop != (sim_world.plan->apply_in_loop != 0))
        SIM_FAIL(CALLBACK, log->host, "runs `%s` in the wrong thread", callback);
    log->reply = (struct sim_state){0};
}

/* A shard goes by its own members. */
static bool do_members_announce(unsigned log, uint32_t version)
{
    bool do_all = sim_is_sharded();
    SIM_EACH_REPLICA (host)
        do_all = do_all && (!host->logs[log].is_placed || host->announced_version >= version);
    return do_all || version <= sim_world.version_max;
}

void sim_program_check_version(const struct sim_host_log *log, uint32_t version)
{
    if (version == 0 || version > log->host->now.version)
        SIM_FAIL(UNFIT, log->host, "gets version %u, and has %u", version, log->host->now.version);
    if (!do_members_announce(log->number, version))
        SIM_FAIL(UNFIT, log->host, "gets version %u before all members announce it", version);
}

size_t sim_program_growth(const struct sim_state *state, const struct sim_body *body)
{
    const struct sim_plan *plan = sim_world.plan;
    return (size_t)sim_min(body->bytes, plan->growth_bytes / plan->logs - state->grown_bytes);
}

/* One that no caller may get is not linearizable. */
static struct sim_state reply_of(const struct sim_host_log *log)
{
    struct sim_state reply = log->state;
    if (log->change.is_forbidden && reply.changed_index == log->change.index)
        reply.hash++;
    return reply;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct sim_host_log *log = arg;
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    struct sim_body *body = sim_program_receive(log->host, entry->body, entry->body_bytes);
    sim_program_work_on(body);
    sim_note(SIM_DETAIL, log->host->name, "log %u: applies entry %" PRIu64 ", call %" PRIu64,
             log->number, entry->index, body->id);
    if (entry->index <= log->state.index)
        SIM_FAIL(AT_MOST_ONCE, log->host, "applies entry %" PRIu64 " after entry %" PRIu64,
                 entry->index, log->state.index);
    sim_program_check_state(log, "applies an entry");
    sim_program_check_version(log, entry->version);
    sim_leadership_applying(log, entry);
    bool is_of_backup = entry->index <= log->loaded_index;
    if (!is_of_backup)
        sim_program_enter(log, "apply");
    if (sim_now_us() < log->host->refuses_until_us && !is_of_backup) {
        log->now.refused_index = entry->index;
        return ZMQNET_CANNOT_APPLY;
    }
    sim_history_state(log, &log->state);
    log->state.length++;
    log->state.grown_bytes += sim_program_growth(&log->state, body);
    /* So all replicas have to agree on the term, the version and the time, also on replay. */
    log->state.hash += entry->time_us * SIM_ODD;
    log->state.hash = (log->state.hash + body->id + (entry->term << 32) + entry->version) * SIM_ODD;
    log->state.log_id = entry->log_id;
    log->state.index = entry->index;
    log->state.version = entry->version;
    if (log->spoils_next)
        log->spoils_index = entry->index;
    if (log->spoils_index == entry->index)
        log->state.spoiled_index = entry->index;
    log->spoils_next = false;
    if (log->change.index == SIM_NEXT_ENTRY)
        log->change.index = entry->index;
    bool is_changed = log->change.index == entry->index;
    body->was_changed |= is_changed;
    if (is_changed)
        log->state.changed_index = entry->index;
    body->entry_id = entry->id;
    body->entry_index = entry->index;
    sim_history_applied(log, &body->append);
    if (!is_of_backup && !sim_is_excused(SIM_CLAUSE_APPLIED_TIME, log->host, sim_now_us()))
        sim_history_time(log, entry);
    log->reply = reply_of(log);
    *reply = &log->reply;
    *reply_bytes = SIM_REPLY_BYTES;
    return is_changed && log->change.is_of_code ? SIM_CHANGED_CODE : 0;
}

struct sim_open_query {
    struct sim_open_query *next;
    uint64_t token;
    struct sim_state state;
};

void sim_program_answer_later(struct sim_host_log *log)
{
    zmqnet_raft *raft = sim_log_hold(log);
    while (log->now.open_queries) {
        struct sim_open_query *query = log->now.open_queries;
        log->now.open_queries = query->next;
        if (raft)
            zmqnet_raft_answer(raft, query->token, 0, &query->state, SIM_REPLY_BYTES);
        sim_free(query);
    }
    if (raft)
        sim_log_let_go(log);
}

/* Only for plans without faults, in which such a query comes to one replica, once. */
static int answer_constant(struct sim_host_log *log, struct sim_body *body)
{
    uint64_t cost_us = sim_world.plan->rerun_ms * ZN_MS;
    uint64_t share_us = (sim_now_us() - log->host->now.started_us) / ZN_RERUN_SHARE;
    if (log->now.reruns_us > share_us + ZN_RERUN_BURST_US + cost_us)
        SIM_FAIL(WATCH, log->host, "reruns have taken %llu ms, and their share is %llu ms",
                 log->now.reruns_us / ZN_MS, share_us / ZN_MS);
    if (body->has_run)
        log->now.reruns_us += cost_us;
    body->has_run = true;
    sim_sleep(cost_us);
    return 0;
}

int sim_program_answer(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                       void *arg)
{
    struct sim_host_log *log = arg;
    sim_program_enter(log, "query");
    sim_program_check_no_alarm(log, "answers a query");
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    if (log->is_diverged)
        SIM_FAIL(DIVERGENCE, log->host, "answers a query from a state that has diverged");
    sim_program_check_state(log, "answers a query");
    sim_program_check_version(log, query->version);
    struct sim_body *body = sim_program_receive(log->host, query->body, query->body_bytes);
    if (body->is_constant)
        return answer_constant(log, body);
    sim_program_work_on(body);
    if (body->is_long_poll)
        return ZMQNET_LATER;
    if (body->is_answered_later) {
        struct sim_open_query *open = sim_alloc(sizeof *open);
        *open = (struct sim_open_query){log->now.open_queries, query->token, reply_of(log)};
        log->now.open_queries = open;
        return ZMQNET_LATER;
    }
    log->reply = reply_of(log);
    *reply = &log->reply;
    *reply_bytes = SIM_REPLY_BYTES;
    return 0;
}

static uint64_t digest(void *arg)
{
    struct sim_host_log *log = arg;
    log->reply = (struct sim_state){0};
    const struct sim_state *state = &log->state;
    bool shows = state->spoiled_index == state->index || state->spoiled_index % 2 == 1;
    /* Each version has another digest, which must raise no alarm. */
    return state->hash * log->host->now.version + (shows ? state->spoiled_index : 0) +
           (state->changed_index == state->index);
}

static void on_leadership(uint64_t term, void *log)
{
    sim_program_enter(log, "on_leadership");
    sim_leadership_told(log, term);
}

/* ---- snapshots: the state, and ballast that follows from it ---- */

static uint64_t ballast_bytes(const struct sim_state *state)
{
    return sim_world.plan->state_bytes + state->grown_bytes;
}

static size_t ballast(const struct sim_state *state, size_t offset, uint8_t chunk[CHUNK_BYTES])
{
    size_t bytes = (size_t)sim_min(ballast_bytes(state) - offset, CHUNK_BYTES);
    fill(chunk, bytes, state->hash + offset);
    return bytes;
}

static int save_begin(void *arg)
{
    struct sim_host_log *log = arg;
    uint32_t version = zmqnet_raft_save_version();
    sim_program_check_version(log, version);
    /* The library cannot know the version of entries that its WAL has lost. */
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(log->raft, &status, sizeof status);
    if (version < log->state.version && status.last_index >= log->state.index)
        SIM_FAIL(INTEGRITY, log->host, "is to save a later state as version %u", version);
    if (log->now.is_held)
        SIM_FAIL(CALLBACK, log->host, "no `save` has followed the last `save_begin`");
    log->now.is_held = true;
    log->held = log->state;
    log->held.version = version;
    return 0;
}

static int save(FILE *to, void *arg)
{
    struct sim_host_log *log = arg;
    uint8_t chunk[CHUNK_BYTES];
    sim_program_take_time(log);
    sim_hang(SIM_FAULT_HUNG_SAVES);
    if (zmqnet_raft_save_version() != log->held.version)
        SIM_FAIL(INTEGRITY, log->host, "`save` is told another version than `save_begin`");
    bool written = fwrite(&log->held, sizeof log->held, 1, to) == 1;
    for (size_t at = 0; written && at < ballast_bytes(&log->held); at += CHUNK_BYTES)
        written = fwrite(chunk, ballast(&log->held, at, chunk), 1, to) == 1;
    log->now.is_held = false;
    return written ? 0 : -1;
}

void sim_program_begin_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot)
{
    check_fit(log, "loads a snapshot");
    if (log->now.is_held)
        SIM_FAIL(CALLBACK, log->host, "runs `load` beside `save`");
    if (!log->host->was_given_state)
        SIM_FAIL(UNFIT, log->host, "log %u: loads a snapshot in a role without a state",
                 log->number);
    sim_program_check_version(log, snapshot->version);
    log->loaded_index = snapshot->index;
    log->now.has_loaded = true;
    log->host->now.loaded_us = SIM_NEVER / 2;
    sim_program_take_time(log);
}

void sim_program_end_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                          struct sim_state state)
{
    sim_note(SIM_STORY, log->host->name, "log %u: loads the state after entry %" PRIu64,
             log->number, state.index);
    state.version = 0; /* it may have come in effect after the last append */
    sim_history_loaded(log, snapshot->index, &state);
    bool is_banned = state.spoiled_index != 0 && state.spoiled_index == sim_world.banned_index;
    if (log->number == 0 && is_banned && log->host->number != sim_world.recipe.target)
        SIM_FAIL(DIVERGENCE, log->host, "loads the state of a replica that has diverged");
    if (!is_banned)
        log->is_diverged = false; /* it may be that of another replica */
    log->state = state;
    log->state.log_id = snapshot->log_id;
    log->is_foreign = false;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct sim_host_log *log = arg;
    struct sim_state state;
    uint8_t chunk[CHUNK_BYTES], saved[CHUNK_BYTES];
    if (ftell(from) != 0)
        SIM_FAIL(CALLBACK, log->host, "the stream of `load` does not begin with the state");
    sim_program_begin_load(log, snapshot);
    bool read = fread(&state, sizeof state, 1, from) == 1;
    for (size_t at = 0; read && at < ballast_bytes(&state); at += CHUNK_BYTES) {
        size_t bytes = ballast(&state, at, saved);
        read = fread(chunk, bytes, 1, from) == 1;
        if (read && memcmp(chunk, saved, bytes) != 0)
            SIM_FAIL(INTEGRITY, log->host, "loads other bytes than were saved");
    }
    log->host->now.loaded_us = sim_now_us();
    if (!read)
        return -1;
    if (snapshot->version != state.version)
        SIM_FAIL(INTEGRITY, log->host, "`load` is told another version than `save` was");
    sim_program_end_load(log, snapshot, state);
    return 0;
}

static int sync_state(struct zmqnet_position *position, void *arg)
{
    struct sim_host_log *log = arg;
    sim_sleep(sim_latency_us(sim_min(sim_world.plan->sync_us, SYNC_US_MAX)));
    log->durable = log->state;
    *position = (struct zmqnet_position){log->state.log_id, log->state.index};
    return 0;
}

struct zmqnet_raft_options sim_program_open(struct sim_host_log *log)
{
    const struct sim_plan *plan = sim_world.plan;
    /* A database may keep more than it has synced. */
    if (!plan->state_on_disk || sim_one_in(2))
        log->state = log->durable;
    return (struct zmqnet_raft_options){
        .program = log->host->now.is_other_program ? "other" : SIM_PROGRAM_NAME,
        .version = log->host->now.version,
        .announced_version = log->host->announced_version,
        .apply = apply,
        .query = sim_program_answer,
        .on_leadership = on_leadership,
        .digest = digest,
        .save_begin = save_begin,
        .save = save,
        .load = load,
        .sync = plan->state_on_disk ? sync_state : NULL,
        .arg = log,
        .apply_in_loop = plan->apply_in_loop,
        .leases = plan->leases,
        .clients = true,
    };
}
