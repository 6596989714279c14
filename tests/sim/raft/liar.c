/* SPDX-License-Identifier: MIT */
/*
 * A Byzantine replica: an attacker who has the key of a member, or a member with a fault. Its
 * messages are random, but close to what the receiver expects, and arrive at once. The replica in
 * whose name they come goes on working.
 */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

#define ENTRIES 4
#define CHUNK_BYTES 32
/* Even a message that is believed must leave the log its indexes. */
#define INDEXES_PER_LIE_MAX (ZN_RAFT_INDEX_MAX / 1024)

/* Mostly the number itself or a neighbour, sometimes any number. */
static uint64_t near(struct sim *s, uint64_t number)
{
    switch (zn_rand_below(&s->rand, 12)) {
    case 0: return zn_rand_u64(&s->rand);
    case 1: return UINT64_MAX - zn_rand_below(&s->rand, 3);
    case 2: return number + (1ull << zn_rand_below(&s->rand, 64));
    case 3: return 0;
    case 4: return number - 1;
    case 5:
    case 6: return number + 1 + zn_rand_below(&s->rand, 4);
    default: return number;
    }
}

static uint64_t term_at(struct sim *s, const struct zn_raft *r, uint64_t index)
{
    bool known = index >= r->log.base && index <= r->log.last;
    return near(s, known ? zn_raft_log_term(&r->log, index) : r->state.term);
}

/* The sender may have no slot yet. */
static int slot_of(const struct sim *s, const struct zn_raft *r, int node)
{
    int slot = zn_raft_find(r, s->nodes[node].member_id);
    return slot < 0 ? ZN_RAFT_PEERS_MAX - 1 : slot;
}

static struct zn_raft_message make(struct sim *s, const struct zn_raft *r, int from,
                                   enum zn_raft_message_type kind)
{
    const struct zn_raft_peer *p = &r->tracker.peers[slot_of(s, r, from)];
    const uint64_t indexes[] = {r->log.last,
                                r->commit_index,
                                r->follower.match_index,
                                r->log.base,
                                p->progress.match_index,
                                r->incoming.snapshot.index,
                                p->progress.snapshot.index};
    struct zn_raft_message m;
    memset(&m, 0, sizeof m);
    bool agrees = zn_rand_below(&s->rand, 2) == 0;
    m.type = kind;
    m.from = s->nodes[from].member_id;
    m.to = r->state.member_id;
    m.term = near(s, r->state.term);
    uint64_t last = near(s, r->log.last);
    uint64_t commit = near(s, r->log.last);
    uint64_t round = near(s, r->elected_slot == ZN_RAFT_SELF ? r->leader.round : r->follower.round);
    uint64_t id = near(s, r->reads.requested_id);
    uint64_t index = 0, term = 0; /* a log position */
    if (kind != ZN_RAFT_MSG_REQUEST_VOTE || zn_rand_below(&s->rand, 2)) {
        index = near(s, indexes[zn_rand_below(&s->rand, sizeof indexes / sizeof indexes[0])]);
        term = term_at(s, r, index);
    }
    for (const struct zn_raft_field *field = zn_raft_fields(kind); field->name; field++)
        if (strcmp(field->name, "unix_us") == 0)
            m.unix_us = id; /* as wrong a time as any */
    switch (kind) {
    case ZN_RAFT_MSG_PRE_VOTE: m.pre_vote = (struct zn_raft_request_vote){index, term}; break;
    case ZN_RAFT_MSG_PRE_VOTE_RESPONSE:
        m.pre_vote_response = (struct zn_raft_pre_vote_response){agrees, index};
        break;
    case ZN_RAFT_MSG_REQUEST_VOTE:
        m.request_vote = (struct zn_raft_request_vote){index, term};
        break;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE:
        m.request_vote_response = (struct zn_raft_request_vote_response){agrees, {index, term}};
        break;
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        m.append_entries =
            (struct zn_raft_append_entries){index, term, NULL, 0, commit, last, round};
        break;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE:
        m.append_entries_response =
            (struct zn_raft_append_entries_response){.success = agrees, .round = round};
        if (agrees)
            m.append_entries_response.match_index = index;
        else
            m.append_entries_response.rejection =
                (struct zn_raft_rejection){index, last, term, commit};
        break;
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT:
        m.install_snapshot = (struct zn_raft_install_snapshot){
            .last_index = index, .last_term = term, .round = round};
        break;
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE:
        m.install_snapshot_response = (struct zn_raft_install_snapshot_response){
            index, near(s, p->progress.snapshot.bytes), round};
        break;
    case ZN_RAFT_MSG_READ_INDEX: m.read_index = (struct zn_raft_read_index){id}; break;
    case ZN_RAFT_MSG_READ_INDEX_RESPONSE:
        m.read_index_response = (struct zn_raft_read_index_response){id, index};
        break;
    case ZN_RAFT_MSG_RECOVERY: m.recovery = (struct zn_raft_recovery){id}; break;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
        m.recovery_response =
            (struct zn_raft_recovery_response){id, round, last, index, term, commit, 0, 0, NULL};
        break;
    case ZN_RAFT_MSG_WITNESS: m.witness = (struct zn_raft_witness){index, NULL, round}; break;
    case ZN_RAFT_MSG_WITNESS_RESPONSE:
        m.witness_response = (struct zn_raft_witness_response){index, round};
        break;
    case ZN_RAFT_MSG_TIMEOUT_NOW:
    case ZN_RAFT_MSG_CLOCK: break;
    }
    return m;
}

static void add_entries(struct sim *s, const struct zn_raft *r, struct zn_raft_message *m,
                        struct zn_raft_entry *entries)
{
    struct zn_raft_append_entries *append = &m->append_entries;
    append->entries = entries;
    append->entries_n = (uint32_t)zn_rand_below(&s->rand, ENTRIES + 1);
    for (uint32_t i = 0; i < append->entries_n; i++) {
        uint64_t write = 1 + zn_rand_below(&s->rand, s->writes_n + 1);
        entries[i].term =
            zn_rand_below(&s->rand, 2) ? m->term : term_at(s, r, append->prev_log_index + 1 + i);
        if (write <= s->writes_n)
            entries[i].command = sim_command(s, write);
    }
}

/* A chunk of random bytes, or a whole snapshot of another replica with a changed byte. */
static struct sim_bytes *add_chunk(struct sim *s, const struct zn_raft *r,
                                   struct zn_raft_install_snapshot *m)
{
    const struct sim_bytes *real =
        s->nodes[zn_rand_below(&s->rand, (uint64_t)s->n)].snapshots[0].bytes;
    bool whole = real && zn_rand_below(&s->rand, 2);
    struct sim_bytes *chunk =
        whole ? sim_bytes_new(real->data, real->n)
              : sim_bytes_new(NULL, (uint32_t)zn_rand_below(&s->rand, CHUNK_BYTES));
    if (chunk->n)
        chunk->data[zn_rand_below(&s->rand, chunk->n)] = (uint8_t)zn_rand_u64(&s->rand);
    if (r->incoming.snapshot.index && zn_rand_below(&s->rand, 2)) { /* its next chunk */
        m->last_index = r->incoming.snapshot.index;
        m->last_term = r->incoming.snapshot.term;
    }
    m->chunk_bytes = chunk->n;
    m->offset = whole ? 0 : near(s, r->incoming.received_bytes);
    m->total_bytes = whole ? chunk->n : zn_rand_below(&s->rand, 4 * CHUNK_BYTES);
    return chunk;
}

/* Whether the message differs from what the receiver knows to be committed. */
static bool takes_back(const struct zn_raft *r, const struct zn_raft_append_entries *m)
{
    for (uint32_t i = 0; i <= m->entries_n; i++) {
        uint64_t index = m->prev_log_index + i,
                 term = i ? m->entries[i - 1].term : m->prev_log_term;
        if (index >= r->log.base && index <= r->commit_index &&
            zn_raft_log_term(&r->log, index) != term)
            return true;
    }
    return false;
}

static bool may_have_sent(const struct zn_raft *r, uint64_t index, uint64_t round)
{
    return r->role == ZN_RAFT_ROLE_LEADER && index <= r->log.last && round <= r->leader.round;
}

/* Raft has to believe a member that has won an election, has entries, has heard the leader, or
 * votes, unless the receiver knows better. */
static bool is_believed(const struct zn_raft *r, const struct zn_raft_message *m)
{
    if (m->term < r->state.term)
        return false;
    switch (m->type) {
    case ZN_RAFT_MSG_REQUEST_VOTE:
        return m->request_vote.last_log_index > 0 || m->request_vote.last_log_term > 0;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE: return m->request_vote_response.vote_granted;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE: {
        const struct zn_raft_append_entries_response *response = &m->append_entries_response;
        uint64_t index =
            response->success ? response->match_index : response->rejection.prev_log_index;
        return may_have_sent(r, index, response->round);
    }
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE:
        return may_have_sent(r, m->install_snapshot_response.last_index,
                             m->install_snapshot_response.round);
    case ZN_RAFT_MSG_WITNESS_RESPONSE:
        return may_have_sent(r, m->witness_response.match_index, m->witness_response.round);
    case ZN_RAFT_MSG_APPEND_ENTRIES:
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT:
    case ZN_RAFT_MSG_READ_INDEX_RESPONSE:
    case ZN_RAFT_MSG_WITNESS:
    case ZN_RAFT_MSG_TIMEOUT_NOW:
        if (m->term == r->state.term && r->elected_slot >= 0 &&
            r->elected_slot != zn_raft_find(r, m->from))
            return false;
        return m->type != ZN_RAFT_MSG_APPEND_ENTRIES || !takes_back(r, &m->append_entries);
    default: return false;
    }
}

/* Terms may grow with the time, so a replica with a fast clock takes one that others refuse for
 * ever. Real clocks agree again after a while, those of the simulator do not. */
static bool needs_fast_clock(const struct sim *s, int to, const struct zn_raft_message *m)
{
    bool refused = false;
    for (int i = 0; i < s->n; i++)
        if (s->nodes[i].up && s->nodes[i].speed < s->nodes[to].speed)
            refused |= zn_raft_validate(s->nodes[i].raft, 0, m) == ZN_RAFT_REFUSED_TERM;
    return refused && zn_raft_validate(s->nodes[to].raft, 0, m) != ZN_RAFT_REFUSED_TERM;
}

static void lie(struct sim *s, int from, enum zn_raft_message_type kind, bool betray)
{
    int to = (int)zn_rand_below(&s->rand, (uint64_t)s->n);
    struct sim_node *node = &s->nodes[to];
    log_run(s, s->now_us + sim_jitter(s, zn_rand_below(&s->rand, 8) ? ZN_MS : ZN_SECOND));
    if (to == from || !s->nodes[from].member_id || !node->up || node->paused_us > s->now_us ||
        s->failed)
        return;
    struct zn_raft_entry entries[ENTRIES] = {0};
    struct sim_bytes *chunk = NULL;
    struct zn_raft_message m = make(s, node->raft, from, kind);
    if (m.type == ZN_RAFT_MSG_APPEND_ENTRIES)
        add_entries(s, node->raft, &m, entries);
    if (m.type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        chunk = add_chunk(s, node->raft, &m.install_snapshot);
    bool believed = is_believed(node->raft, &m) || needs_fast_clock(s, to, &m);
    if (betray || !believed) {
        s->liars |= 1ull << from;
        s->checker.has_forgeries = true;
        s->betrayed = s->betrayed || believed;
        sim_receive(s, to, log_clock(s, to), &m, chunk);
        assert(node->raft->incoming.snapshot.index <= node->raft->log.last + INDEXES_PER_LIE_MAX);
        if (zn_rand_below(&s->rand, 4)) /* else with the next event */
            sim_act(s, to);
    }
    for (uint32_t i = 0; i < ENTRIES; i++)
        zn_raft_command_drop(&entries[i].command);
    sim_bytes_drop(&chunk);
}

/* Often all messages are of one kind: others would end the leader's term before that kind does
 * harm. */
void log_lie(struct sim *s, int from, uint64_t messages, bool betray)
{
    const uint64_t kinds = ZN_RAFT_MSG_TIMEOUT_NOW + 1;
    uint64_t kind = zn_rand_below(&s->rand, kinds);
    bool mixed = zn_rand_below(&s->rand, 2);
    for (; messages > 0; messages--)
        lie(s, from, (enum zn_raft_message_type)(mixed ? zn_rand_below(&s->rand, kinds) : kind),
            betray);
}
