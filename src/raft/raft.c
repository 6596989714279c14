/* SPDX-License-Identifier: MIT */
#include "raft/raft.h"

#include <assert.h>
#include <stdlib.h>

#include "raft/internal.h"

/* ---- start and end ---- */

int zn_raft_open(struct zn_raft **out, const struct zn_raft_options *o)
{
    assert(o->state.number != 0 && (o->snapshot.index == 0) == !o->members);
    struct zn_raft *r = calloc(1, sizeof *r);
    if (!r)
        return ZMQNET_ENOMEM;
    struct zn_raft_limits *l = &r->limits;
    *l = o->limits;
    l->log_entries = l->log_entries ? l->log_entries : ZN_RAFT_LOG_ENTRIES_MAX;
    l->log_bytes = l->log_bytes ? l->log_bytes : ZN_RAFT_LOG_BYTES_MAX;
    l->message_entries = l->message_entries ? l->message_entries : ZN_RAFT_MESSAGE_ENTRIES_MAX;
    l->message_bytes = l->message_bytes ? l->message_bytes : ZN_RAFT_MESSAGE_BYTES_MAX;
    r->entries = calloc(l->log_entries, sizeof *r->entries);
    if (!r->entries || zn_raft_log_init(&r->log, l->log_entries) != 0) {
        zn_raft_close(&r);
        return ZMQNET_ENOMEM;
    }
    r->n = 1;
    r->promises[ZN_RAFT_SELF].number = o->state.number;
    r->now_us = o->now_us;
    r->unix_us = o->unix_us - o->now_us;
    r->leases = o->leases;
    zn_rand_seed(&r->rand, o->seed);
    /* Random, so that answers from before the start do not match. */
    r->ticket = r->ticket_done = zn_rand_u64(&r->rand) >> 1 | 1;
    r->state = o->state;
    r->state_changed = true;
    r->snapshot = o->snapshot;
    r->incoming = o->begun.of;
    r->incoming_bytes = o->begun.bytes;
    r->incoming_is_old = true;
    r->commit = r->applied = o->snapshot.index;
    zn_raft_log_rebase(&r->log, o->snapshot.index, o->snapshot.term, o->members);
    r->recalled = zn_raft_bit(ZN_RAFT_SELF);
    r->leader = r->elected = r->transfer = -1;
    zn_raft_use_log(r);
    zn_raft_take_part(r);
    *out = r;
    return 0;
}

/* The first promise is the own place. */
static void recover_state(struct zn_raft *r, const struct zn_raft_record *save)
{
    r->state = save->state;
    r->state_changed = false;
    for (uint32_t i = 1; i < save->promises_n; i++)
        if (save->promises[i].number)
            r->promises[zn_raft_meet(r, save->promises[i].number)] = save->promises[i];
    if (r->promises[ZN_RAFT_SELF].number != save->state.number) {
        r->promises[ZN_RAFT_SELF].number = save->state.number;
        zn_raft_use_list(r, r->list, r->list_index);
    }
}

/* A save replaces the log from `first` on. Entries up to the snapshot are only compared with the snapshot. Entries that do
 * not fit the one before belong to another log: a leader's snapshot came between, and may have been lost since. */
static int recover_log(struct zn_raft *r, const struct zn_raft_record *save)
{
    struct zn_raft_log *l = &r->log;
    const struct zn_raft_entry *entries = save->entries;
    uint64_t base = l->base, first = save->first, end = first + save->entries_n;
    if (first > l->last + 1)
        return 0;
    zn_raft_log_truncate(l, first > base ? first : base + 1);
    if (end <= base)
        return 0;
    uint64_t term = first > base ? save->before_term : entries[base - first].term;
    if (term != zn_raft_log_term(l, l->last))
        return 0;
    if (first == base && end == base + 1 && zn_raft_is_configuration(entries[0].command))
        zn_raft_log_clear(l, entries[0].command);
    for (uint64_t i = first > base ? first : base + 1; i < end; i++) {
        if (zn_raft_log_room(l) <= l->max / ZN_RAFT_LOG_PARTS && zn_raft_log_grow(l) != 0)
            return ZMQNET_ENOMEM;
        zn_raft_log_append(l, entries[i - first]);
    }
    l->synced = l->last;
    l->unsaved = l->last + 1;
    return 0;
}

int zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *save)
{
    recover_state(r, save);
    r->recall = zn_rand_u64(&r->rand) | 1;
    int rc = recover_log(r, save);
    uint64_t last_term = zn_raft_log_term(&r->log, r->log.last);
    /* A snapshot was on the disk before the next save. */
    if (r->state.term < last_term) {
        r->state.term = last_term;
        r->state.vote = 0;
        r->state_changed = true;
    }
    zn_raft_use_log(r);
    return rc;
}

void zn_raft_bootstrap(struct zn_raft *r, struct zn_raft_command *members)
{
    assert(r->log.last == r->snapshot.index);
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, members});
    zn_raft_use_log(r);
}

void zn_raft_close(struct zn_raft **r)
{
    if (*r) {
        zn_raft_log_free(&(*r)->log);
        zn_raft_command_drop(&(*r)->list);
        free((*r)->entries);
    }
    free(*r);
    *r = NULL;
}

/* ---- events ---- */

void zn_raft_tick(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    if (r->recall) {
        zn_raft_recall(r);
        return;
    }
    if (r->role == ZN_RAFT_ROLE_LEADER) {
        if (now_us >= r->beat_us)
            zn_raft_beat(r);
    } else if (now_us >= r->election_us) {
        zn_raft_ask_first(r);
    }
}

uint64_t zn_raft_next_us(const struct zn_raft *r)
{
    if (r->recall)
        return r->recall_us;
    uint64_t next_us = r->role == ZN_RAFT_ROLE_LEADER ? r->beat_us : r->election_us;
    return r->ticket_sent && r->ticket_us < next_us ? r->ticket_us : next_us;
}

/* The leader has committed up to m->index, and the follower may already have these entries. */
static void read_from(struct zn_raft *r, const struct zn_raft_message *m)
{
    if (m->ticket == 0 || m->ticket != r->ticket_sent)
        return;
    r->ticket_done = m->ticket;
    r->ticket_index = m->index;
    r->ticket_due = true;
    r->ticket_sent = 0;
    uint64_t commit = m->index < r->matched ? m->index : r->matched;
    if (r->commit < commit && r->install == ZN_RAFT_INSTALL_NOT)
        r->commit = commit;
}

/* How long to wait for the VOTE of another candidate. It has heard of the end at most half a round trip later, and asks
 * for consent before it asks for votes. */
static uint64_t turn_us(const struct zn_raft *r, int candidate)
{
    return ZN_RAFT_STAGGER_US + 2 * r->peers[candidate].rtt_us;
}

bool zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m)
{
    r->now_us = now_us;
    if (m->to != r->state.number || m->from == 0) {
        zn_raft_misaddressed(r, m);
        return false;
    }
    int from = zn_raft_meet(r, m->from);
    enum zn_raft_refusal why = zn_raft_validate(r, from, m);
    if (why != ZN_RAFT_REFUSED_NOT) {
        r->refusals = (struct zn_raft_refused){r->refusals.count + 1, m->from, why};
        return false;
    }
    r->peers[from].gone = false;
    if (r->recall && !zn_raft_has(r->called, from))
        r->recall_ask |= zn_raft_bit(from); /* which may be a later member */
    r->called |= zn_raft_bit(from);
    switch (m->kind) {
    case ZN_RAFT_MSG_RECOVERY: r->peers[from].recall_ticket = m->ticket; return false;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE: zn_raft_recalled(r, from, m); return false;
    case ZN_RAFT_MSG_PRE_VOTE: zn_raft_prevote(r, from, m); return false;
    default: break;
    }
    if (r->recall)
        return false;
    if (m->kind == ZN_RAFT_MSG_PRE_VOTE_RESPONSE && !m->refused) {
        if (r->role == ZN_RAFT_ROLE_PRECANDIDATE && m->term == r->state.term + 1) {
            r->consents |= zn_raft_bit(from);
            zn_raft_count_votes(r);
        }
        return false;
    }
    if (m->kind == ZN_RAFT_MSG_PRE_VOTE_RESPONSE && m->index > 0)
        r->missing = m->index;
    if (m->term < r->state.term) {
        /* The sender gives up only after it has heard of the later term. */
        if ((m->kind == ZN_RAFT_MSG_REQUEST_VOTE || zn_raft_is_from_leader(m)) && !r->peers[from].voted_due)
            r->peers[from].voted_due = r->peers[from].vote_refused = true;
        return false;
    }
    if (m->term > r->state.term) {
        zn_raft_follow(r, m->term, -1);
        if (m->kind == ZN_RAFT_MSG_PRE_VOTE_RESPONSE) /* only the term was too low */
            r->election_us = now_us + zn_rand_below(&r->rand, turn_us(r, from));
    }
    if (zn_raft_is_from_leader(m)) {
        zn_raft_follow(r, m->term, from);
        r->peers[from].heard_us = now_us;
        r->removed = r->is_needed = false;
        r->missing = 0;
        zn_raft_defer_election(r);
        /* On the disk with the entries: the answer does not wait for it. */
        r->state.leases = m->leases;
    }
    bool leads = r->role == ZN_RAFT_ROLE_LEADER, is_part = false;
    if (leads && zn_raft_is_to_leader(m))
        zn_raft_answered(r, from, m);
    switch (m->kind) {
    case ZN_RAFT_MSG_REQUEST_VOTE: zn_raft_vote(r, from, m); break;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE: zn_raft_voted(r, from, m); break;
    case ZN_RAFT_MSG_APPEND_ENTRIES: zn_raft_take_entries(r, m); break;
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT: is_part = zn_raft_take_snapshot(r, m); break;
    case ZN_RAFT_MSG_WITNESS: zn_raft_witness(r, m); break;
    case ZN_RAFT_MSG_READ_INDEX:
        if (leads)
            zn_raft_read_for(r, from, m->ticket);
        break;
    case ZN_RAFT_MSG_READ_INDEX_RESPONSE: read_from(r, m); break;
    case ZN_RAFT_MSG_TIMEOUT_NOW:
        zn_raft_campaign(r);
        r->lease_given_up = !m->leases;
        break;
    default: break;
    }
    zn_raft_note_promise(r, from, m);
    return is_part;
}

bool zn_raft_refused(struct zn_raft *r, struct zn_raft_refused *refused)
{
    if (r->refusals.count == 0 || r->now_us < r->refusals_us + ZN_SECOND)
        return false;
    *refused = r->refusals;
    r->refusals.count = 0;
    r->refusals_us = r->now_us;
    return true;
}

void zn_raft_connected(struct zn_raft *r, uint64_t now_us, uint64_t number)
{
    int peer = zn_raft_find(r, number);
    r->now_us = now_us;
    if (peer < 0)
        return;
    r->peers[peer].gone = false;
    if (r->recall)
        r->recall_us = now_us; /* ask at once */
    if (r->role == ZN_RAFT_ROLE_LEADER)
        zn_raft_rewind(r, peer);
}

void zn_raft_set_backpressure(struct zn_raft *r, uint64_t now_us, uint64_t number, bool busy)
{
    int peer = zn_raft_find(r, number);
    if (peer < 0)
        return;
    struct zn_raft_peer *p = &r->peers[peer];
    if (p->busy)
        p->moved_us = now_us;
    p->busy = busy;
}

void zn_raft_set_rtt(struct zn_raft *r, uint64_t number, uint64_t rtt_us)
{
    int peer = zn_raft_find(r, number);
    if (peer >= 0)
        r->peers[peer].rtt_us = rtt_us < ZN_RAFT_ELECTION_US ? rtt_us : ZN_RAFT_ELECTION_US;
}

/* How far a member stands behind the former leader in the list. */
static int turn(const struct zn_raft *r, int i, int leader)
{
    int n = ZN_RAFT_MEMBERS_MAX;
    return (r->peers[i].rank - r->peers[leader].rank + n) % n;
}

/* After the loss of a leader the replicas become candidates one after the other, so that the first candidate
 * is not disturbed. */
void zn_raft_disconnected(struct zn_raft *r, uint64_t now_us, uint64_t number)
{
    int peer = zn_raft_find(r, number);
    r->now_us = now_us;
    if (peer < 0)
        return;
    r->peers[peer].gone = true;
    if (r->role == ZN_RAFT_ROLE_LEADER && r->witnesses)
        zn_raft_beat(r); /* and perhaps calls on them */
    if (r->leader != peer)
        return;
    zn_raft_doubt_leader(r);
    r->leader = -1;
    r->ticket_sent = 0;
    r->election_us = now_us;
    for (int i = 1; i < r->n; i++)
        if (zn_raft_has(r->voters & ~r->witnesses, i) && !r->peers[i].gone &&
            turn(r, i, peer) < turn(r, ZN_RAFT_SELF, peer))
            r->election_us += turn_us(r, i);
}

void zn_raft_persisted(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    r->saving = r->state_saving = false;
    r->log.synced = r->log.unsaved - 1; /* without those that were replaced meanwhile */
    if (r->witness == ZN_RAFT_WITNESS_SAVING) {
        r->witness = ZN_RAFT_WITNESS_SAVED;
        r->witness_due = true;
    }
    zn_raft_advance(r);
    zn_raft_count_votes(r);
}

void zn_raft_force_record(struct zn_raft *r) { r->remember_us = r->now_us; }

void zn_raft_applied(struct zn_raft *r)
{
    r->applied += r->applying;
    r->applying = 0;
}

void zn_raft_snapshot_taken(struct zn_raft *r, const struct zn_raft_snapshot *saved)
{
    struct zn_raft_log *l = &r->log;
    uint64_t index = saved->index, late = l->base;
    r->snapshot_asked = false;
    /* The driver may have kept a first part back until this state was saved. A later snapshot would need that again. */
    for (int i = 0; i < r->n; i++)
        if (index > 0 && r->peers[i].flow == ZN_RAFT_FLOW_SNAPSHOT && r->peers[i].offset == 0)
            r->peers[i].sent = 0;
    if (index == r->snapshot.index)
        r->snapshot.bytes = saved->bytes; /* anew */
    if (index <= r->snapshot.index)
        return; /* none, or the leader has sent a newer snapshot */
    assert(index <= r->applied && saved->bytes > 0);
    r->snapshot = *saved;
    while (late < index &&
           (index - late > l->max / ZN_RAFT_LOG_PARTS ||
            zn_raft_log_bytes(l, late, index) > r->limits.log_bytes / ZN_RAFT_LOG_PARTS))
        late++;
    zn_raft_log_cover(l, index);
    zn_raft_log_compact(l, late);
    zn_raft_advance(r);
}

/* ---- requests ---- */

int zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command)
{
    assert(!zn_raft_is_configuration(command));
    if (r->role != ZN_RAFT_ROLE_LEADER || r->transfer >= 0)
        return ZMQNET_ESTATE;
    if (!zn_raft_has_room(r))
        return ZMQNET_EFULL;
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, command});
    return 0;
}

uint64_t zn_raft_read_index(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    return ++r->ticket;
}

/* ---- actions ---- */

bool zn_raft_next_record(struct zn_raft *r, struct zn_raft_record *save)
{
    uint64_t first = r->log.unsaved, n = r->log.last + 1 - first;
    bool remembers = r->remember_us && r->now_us >= r->remember_us;
    if (r->saving || r->recall ||
        (!r->state_changed && !remembers && n == 0 && r->witness != ZN_RAFT_WITNESS_NEW))
        return false;
    n = n < r->limits.log_entries ? n : r->limits.log_entries; /* more only after a start */
    r->log.unsaved += n;
    r->remember_us = 0;
    r->saving = true;
    r->state_saving = r->state_changed;
    r->state_changed = false;
    if (r->witness == ZN_RAFT_WITNESS_NEW)
        r->witness = ZN_RAFT_WITNESS_SAVING;
    *save = (struct zn_raft_record){
        .state = r->state,
        .promises = r->promises,
        .promises_n = (uint32_t)r->n,
        .first = first,
        .before_term = zn_raft_log_term(&r->log, first - 1),
        .entries = zn_raft_copy(r, first, n),
        .entries_n = (uint32_t)n,
    };
    if (zn_raft_is_empty_witness(r)) {
        r->entries[0] = (struct zn_raft_entry){r->snapshot.term, r->log.members};
        save->first = r->log.whole = r->snapshot.index;
        save->before_term = UINT64_MAX; /* if the snapshot is lost, this passes for no entry */
        save->entries_n = 1;
    }
    return true;
}

static bool next_apply(struct zn_raft *r, struct zn_raft_action *a)
{
    if (r->applying > 0 || r->install == ZN_RAFT_INSTALL_RUNS || r->applied == r->commit)
        return false;
    uint64_t n = r->commit - r->applied;
    n = n < r->limits.message_entries ? n : r->limits.message_entries;
    a->type = ZN_RAFT_ACT_APPLY;
    a->index = r->applied + 1;
    a->entries = zn_raft_copy(r, a->index, n);
    a->entries_n = (uint32_t)n;
    r->applying = n;
    return true;
}

/* Replicas take turns: each one saves at its own place in every quarter of the log, so that the disks of a majority are
 * free for entries. */
bool zn_raft_is_snapshot_due(const struct zn_raft *r, uint64_t from)
{
    const struct zn_raft_log *l = &r->log;
    uint64_t quarter = r->limits.log_entries / ZN_RAFT_LOG_PARTS,
             n = (uint64_t)__builtin_popcountll(r->members | 1),
             own = quarter * (uint64_t)r->peers[ZN_RAFT_SELF].rank / n;
    return (r->applied + own) / quarter > (from + own) / quarter ||
           zn_raft_log_bytes(l, from > l->base ? from : l->base, r->applied) >=
               r->limits.log_bytes / ZN_RAFT_LOG_PARTS;
}

static bool next_snapshot(struct zn_raft *r, struct zn_raft_action *a)
{
    if (r->install == ZN_RAFT_INSTALL_DUE && r->incoming.index <= r->commit) {
        r->install = ZN_RAFT_INSTALL_NOT; /* the leader has sent the entries instead */
        r->incoming = (struct zn_raft_snapshot){0};
    }
    if (r->install == ZN_RAFT_INSTALL_DUE) {
        r->install = ZN_RAFT_INSTALL_RUNS;
        a->type = ZN_RAFT_ACT_INSTALL_SNAPSHOT;
        a->snapshot = r->incoming;
        return true;
    }
    if (r->snapshot_asked || r->install != ZN_RAFT_INSTALL_NOT ||
        !zn_raft_is_snapshot_due(r, r->snapshot.index))
        return false;
    r->snapshot_asked = true;
    a->type = ZN_RAFT_ACT_TAKE_SNAPSHOT;
    a->index = r->applied;
    return true;
}

/* READ of a follower, or of the leader itself. */
static bool next_read(struct zn_raft *r, struct zn_raft_action *a)
{
    if (r->ticket_due) {
        r->ticket_due = false;
        a->type = ZN_RAFT_ACT_READ;
        a->ticket = r->ticket_done;
        a->index = r->ticket_index;
        return true;
    }
    if (r->leader < 0 || (r->ticket_sent ? r->now_us < r->ticket_us : r->ticket_done == r->ticket))
        return false;
    /* A repeat asks for the same ticket. A later one would begin a new round each time, and none would ever end. */
    r->ticket_sent = r->ticket_sent ? r->ticket_sent : r->ticket;
    r->ticket_us = r->now_us + ZN_RAFT_HEARTBEAT_US + 4 * r->peers[r->leader].rtt_us;
    a->type = ZN_RAFT_ACT_SEND;
    a->message = (struct zn_raft_message){.kind = ZN_RAFT_MSG_READ_INDEX, .ticket = r->ticket_sent};
    a->message.to = r->promises[r->leader].number;
    return true;
}

static bool next_message(struct zn_raft *r, struct zn_raft_action *a)
{
    for (int i = 0; i < r->n; i++) {
        bool found = i != ZN_RAFT_SELF && zn_raft_next_recall(r, i, &a->message);
        if (!found && r->recall)
            continue;
        if (!found && i != ZN_RAFT_SELF)
            found = zn_raft_next_vote(r, i, &a->message);
        if (!found && r->role == ZN_RAFT_ROLE_LEADER)
            found = zn_raft_next_leading(r, i, &a->message);
        else if (!found && i == r->leader)
            found = zn_raft_next_answer(r, &a->message);
        if (found) {
            bool old = a->message.kind == ZN_RAFT_MSG_APPEND_ENTRIES && a->message.index < r->log.base;
            a->type = old ? ZN_RAFT_ACT_SEND_FROM_WAL : ZN_RAFT_ACT_SEND;
            a->message.to = r->promises[i].number;
            return true;
        }
    }
    return false;
}

bool zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *a)
{
    *a = (struct zn_raft_action){0};
    r->now_us = now_us;
    if (r->commits_us == UINT64_MAX)
        r->commits_us = now_us + ZN_RAFT_ELECTION_US;
    for (;;) {
        /* A replica that starts does nothing but ask and answer. */
        bool found = (!r->recall && (next_apply(r, a) || next_snapshot(r, a) || next_read(r, a))) ||
                     next_message(r, a);
        if (!found || (a->type != ZN_RAFT_ACT_SEND && a->type != ZN_RAFT_ACT_SEND_FROM_WAL))
            return found;
        if (a->message.term == 0)
            a->message.term = r->state.term;
        a->message.from = r->state.number;
        /* A leader that hands over has no lease any more, nor has the one before. */
        a->message.leases = r->state.leases &&
                            !(a->message.kind == ZN_RAFT_MSG_TIMEOUT_NOW && now_us >= r->commits_us);
        if (a->message.to != r->state.number)
            return true;
        /* The leader asks itself for a read. */
        zn_raft_receive(r, r->now_us, &a->message);
    }
}

/* ---- status ---- */

void zn_raft_status(const struct zn_raft *r, struct zn_raft_status *status)
{
    bool is_member = zn_raft_has(r->members, ZN_RAFT_SELF),
         follows = r->role == ZN_RAFT_ROLE_FOLLOWER && r->leader_commit > r->commit,
         is_sure = zn_raft_log_term(&r->log, r->commit) == r->state.term;
    *status = (struct zn_raft_status){
        .number = r->state.number,
        .leader = r->leader < 0 ? 0 : r->promises[r->leader].number,
        .term = r->state.term,
        .last = r->log.last,
        .committed = r->commit,
        .needed = (follows ? r->leader_commit : r->commit) + !is_sure,
        .snapshot = r->snapshot.index,
        .missing = r->missing > r->log.last ? r->missing : 0,
        .role = is_member ? r->peers[ZN_RAFT_SELF].role : ZMQNET_ROLE_NONE,
        .members = r->list,
        .members_index = r->list_index,
    };
}

struct zn_raft_command *zn_raft_next_command(const struct zn_raft *r, uint64_t *index)
{
    for (*index = *index > r->log.base ? *index : r->log.base + 1; *index <= r->log.last;
         ++*index) {
        struct zn_raft_command *c = zn_raft_log_entry(&r->log, *index).command;
        if (c && !zn_raft_is_configuration(c))
            return c;
    }
    return NULL;
}

void zn_raft_snapshots_in_use(const struct zn_raft *r, uint64_t used[ZN_RAFT_PEERS_MAX])
{
    for (int i = 0; i < ZN_RAFT_PEERS_MAX; i++) {
        bool sends = r->role == ZN_RAFT_ROLE_LEADER && zn_raft_has(r->members, i) &&
                     r->peers[i].flow == ZN_RAFT_FLOW_SNAPSHOT;
        used[i] = sends ? r->peers[i].snapshot.index : r->snapshot.index;
    }
}
