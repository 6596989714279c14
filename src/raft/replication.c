/* SPDX-License-Identifier: MIT */
/*
 * A leader sends entries and snapshots to each peer, commits, and confirms reads.
 *
 * The entries match + 1 .. next - 1 are in flight to a peer, so the window needs no list. An entry counts for
 * the leader itself when its own disk has synced the entry, as for every replica.
 */
#include "raft/internal.h"

#define WINDOW_MESSAGES 32 /* full messages in flight to a peer */

/* A leader resigns if its disk takes SLOWER times as long as those of the others, and SLOW_US at least. With HANGS_US it
 * resigns anyway: the others may have been slow only because they were cut off. */
#define SLOWER 4
#define SLOW_US (ZN_RAFT_ELECTION_US / 2)
#define HANGS_US (8 * ZN_RAFT_ELECTION_US)
#define RESIGN_US (10 * ZN_SECOND) /* between such attempts, which stop appends for a moment */

/* A voter that has not answered for so long, and four round trips, is missed. Then the leader calls on a witness. */
#define MISSED_US (5 * ZN_RAFT_HEARTBEAT_US / 2)

void zn_raft_begin_peer(struct zn_raft *r, int peer)
{
    struct zn_raft_peer *p = &r->peers[peer];
    bool is_witness = zn_raft_has(r->witnesses, peer);
    p->heard_us = p->moved_us = r->now_us;
    p->match = p->told = p->round = p->read_ticket = p->goal = 0;
    p->lag_us = UINT64_MAX;
    p->flow = is_witness ? ZN_RAFT_FLOW_STREAM : ZN_RAFT_FLOW_PROBE;
    p->next = is_witness ? 1 : r->log.last + 1;
    p->waiting = p->take_over_due = false;
}

void zn_raft_rewind(struct zn_raft *r, int peer)
{
    struct zn_raft_peer *p = &r->peers[peer];
    p->waiting = p->flow == ZN_RAFT_FLOW_SNAPSHOT;
    p->beat_due |= p->waiting; /* asks how much the peer has */
    p->moved_us = r->now_us;
    if (p->flow == ZN_RAFT_FLOW_STREAM && !zn_raft_has(r->witnesses, peer)) {
        p->flow = ZN_RAFT_FLOW_PROBE;
        p->next = p->match + 1;
    }
}

/* The last entry on the disk of a voter; 0 of others. */
static uint64_t synced_at(const struct zn_raft *r, int i)
{
    if (i == ZN_RAFT_SELF)
        return r->log.synced;
    return zn_raft_has(r->voters, i) ? r->peers[i].match : 0;
}

int zn_raft_transfer_leadership(struct zn_raft *r, uint64_t now_us, uint64_t to)
{
    r->now_us = now_us;
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return ZMQNET_ESTATE;
    int best = -1;
    for (int i = 1; i < r->n; i++) {
        /* Nothing is appended meanwhile, so one that is cut off must not be tried again and again. */
        bool can = !r->peers[i].gone && synced_at(r, i) > 0 && !zn_raft_has(r->witnesses, i) &&
                   now_us < r->peers[i].heard_us + zn_raft_patience_us(r, i) &&
                   (to == 0 || to == r->promises[i].number);
        if (can && (best < 0 || synced_at(r, i) > synced_at(r, best)))
            best = i;
    }
    if (best < 0)
        return ZMQNET_ENOPEER;
    r->transfer = best;
    r->transfer_us = now_us + zn_raft_patience_us(r, best);
    r->peers[best].take_over_due = true;
    return 0;
}

/*
 * Another disk has taken what the own one does not take: it is full, hangs, or is much slower. The other replica is a
 * better leader. If all disks are slow, nothing would be better elsewhere.
 */
static void compare_disks(struct zn_raft *r)
{
    uint64_t took_us = r->now_us - r->timed.begun_us, others = 0;
    for (int i = 0; i < r->n; i++)
        if (i != ZN_RAFT_SELF && synced_at(r, i) > others)
            others = synced_at(r, i);
    if (r->log.synced >= r->timed.index) {
        r->timed.index = r->log.last;
        r->timed.begun_us = r->now_us;
        r->timed.others_us = 0;
    } else if (r->timed.others_us == 0 && others >= r->timed.index) {
        r->timed.others_us = took_us;
    }
    uint64_t most_us = SLOWER * r->timed.others_us;
    most_us = most_us < SLOW_US ? SLOW_US : most_us > HANGS_US ? HANGS_US : most_us;
    if (r->timed.others_us > 0 && took_us >= most_us && r->now_us >= r->resign_us) {
        r->resign_us = r->now_us + RESIGN_US;
        (void)!zn_raft_transfer_leadership(r, r->now_us, 0);
    }
}

/* How long a member needs for a round: everything that the log had when the round began (4.2.1). */
static void measure_round(struct zn_raft *r, int peer)
{
    struct zn_raft_peer *p = &r->peers[peer];
    uint64_t took_us = r->now_us - p->goal_us;
    if (p->match >= p->goal) {
        p->lag_us = p->goal > 0 ? took_us : UINT64_MAX;
        p->goal = r->log.last;
        p->goal_us = r->now_us;
    } else if (p->lag_us < took_us) {
        p->lag_us = took_us;
    }
}

static bool is_missed(const struct zn_raft *r, int peer)
{
    const struct zn_raft_peer *p = &r->peers[peer];
    uint64_t most_us = MISSED_US + 4 * p->rtt_us;
    return p->gone || p->lag_us >= most_us || r->now_us >= p->heard_us + most_us;
}

void zn_raft_beat(struct zn_raft *r)
{
    r->round++;
    r->beat_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    if (r->lease_round == 0) {
        r->lease_round = r->round;
        r->lease_begun_us = r->now_us;
    }
    /* The leases of earlier leaders are over, and this one uses none. */
    if (!r->leases && r->now_us >= r->commits_us)
        r->state.leases = false;
    uint64_t heard = zn_raft_bit(ZN_RAFT_SELF), prompt = heard;
    for (int i = 1; i < r->n; i++) {
        struct zn_raft_peer *p = &r->peers[i];
        p->beat_due = true;
        p->take_over_due = i == r->transfer;
        if (r->now_us < p->heard_us + zn_raft_patience_us(r, i))
            heard |= zn_raft_bit(i);
        measure_round(r, i);
        prompt |= is_missed(r, i) ? 0 : zn_raft_bit(i);
        bool in_flight = p->waiting || p->sent > p->offset || p->next > p->match + 1;
        if (in_flight && !p->busy && r->now_us >= p->moved_us + 2 * zn_raft_patience_us(r, i))
            zn_raft_rewind(r, i);
    }
    r->needs_witness = !zn_raft_majority(r->voters, prompt & ~r->witnesses);
    if (r->now_us >= r->transfer_us)
        r->transfer = -1;
    /* Without a majority this leader would only delay the election of the next leader. */
    if (!zn_raft_majority(r->voters, heard))
        zn_raft_follow(r, r->state.term, -1);
    else if (zn_raft_has(r->voters, ZN_RAFT_SELF))
        compare_disks(r);
    else if (r->transfer < 0)
        (void)!zn_raft_transfer_leadership(r, r->now_us, 0);
    zn_raft_advance(r);
}

void zn_raft_lead(struct zn_raft *r)
{
    r->role = ZN_RAFT_ROLE_LEADER;
    r->leader = r->elected = ZN_RAFT_SELF;
    r->votes = r->ask = 0;
    r->transfer = -1;
    r->timed.index = 0;
    r->round = r->lease_round = r->leased_us = 0;
    bool alone = r->voters == zn_raft_bit(ZN_RAFT_SELF);
    r->commits_us = r->state.leases && !r->lease_given_up && !alone ? UINT64_MAX : 0;
    r->state.leases |= r->leases;
    for (int i = 0; i < r->n; i++)
        zn_raft_begin_peer(r, i);
    zn_raft_infer_commit(r);
    zn_raft_log_append(&r->log, (struct zn_raft_entry){.term = r->state.term});
    zn_raft_beat(r);
}

/* ---- commits and reads ---- */

/* The last entry that a majority has, if those in `all` have everything. */
static uint64_t on_majority(const struct zn_raft *r, uint64_t all)
{
    uint64_t best = r->commit;
    for (int i = 0; i < r->n; i++) {
        uint64_t index = synced_at(r, i), have = all;
        for (int j = 0; j < r->n && index > best; j++)
            if (synced_at(r, j) >= index)
                have |= zn_raft_bit(j);
        if (index > best && zn_raft_majority(r->voters, have))
            best = index;
    }
    return best;
}

static void commit(struct zn_raft *r)
{
    if (r->now_us < r->commits_us)
        return; /* the leader before may still answer reads alone */
    uint64_t best = on_majority(r, 0);
    /* Entries of earlier terms may still be replaced, even if all replicas have them, until a later entry of
     * this term is committed. */
    if (best > r->commit && zn_raft_log_term(&r->log, best) == r->state.term)
        r->commit = best;
}

static bool is_confirmed(const struct zn_raft *r, uint64_t round)
{
    uint64_t answered = zn_raft_bit(ZN_RAFT_SELF);
    for (int i = 1; i < r->n; i++)
        if (r->peers[i].round >= round)
            answered |= zn_raft_bit(i);
    return round && zn_raft_majority(r->voters, answered);
}

/* The leader knows the commits of earlier leaders, and no later one commits anything yet. */
static bool has_lease(const struct zn_raft *r)
{
    return r->now_us < r->leased_us && zn_raft_log_term(&r->log, r->commit) == r->state.term;
}

/*
 * A majority has answered a round, so each later leader is elected after the round has begun, by one of them, which knows
 * of leases. That leader waits four times as long as this lease takes. So the lease holds while no clock runs more than
 * four times as fast as another. A sole voter does not wait, so a leader without a vote takes no lease.
 */
static void prolong_lease(struct zn_raft *r)
{
    if (!r->leases || !zn_raft_has(r->voters, ZN_RAFT_SELF) || !is_confirmed(r, r->lease_round))
        return;
    r->leased_us = r->lease_begun_us + ZN_RAFT_LEASE_US;
    r->lease_round = 0;
}

/* Reads wait until the leader knows the commits of earlier leaders. Then a round of heartbeats, begun after
 * the read, proves that no later leader had committed more entries. A lease proves that without a message. */
static void confirm_reads(struct zn_raft *r)
{
    bool ready = zn_raft_log_term(&r->log, r->commit) == r->state.term, begun = false;
    if (has_lease(r))
        return;
    for (int i = 0; i < r->n && ready; i++) {
        struct zn_raft_peer *p = &r->peers[i];
        if (p->read_ticket && !p->read_round) {
            p->read_index = r->commit;
            p->read_round = r->round + 1;
            begun = true;
        }
    }
    if (begun)
        zn_raft_beat(r);
}

void zn_raft_advance(struct zn_raft *r)
{
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return;
    commit(r);
    prolong_lease(r);
    confirm_reads(r);
}

void zn_raft_read_for(struct zn_raft *r, int peer, uint64_t ticket)
{
    struct zn_raft_peer *p = &r->peers[peer];
    if (p->read_ticket != ticket) { /* the same ticket: the peer only asks again */
        p->read_ticket = ticket;
        p->read_round = 0;
    }
    zn_raft_advance(r);
}

/* ---- answers ---- */

static void refused(struct zn_raft *r, struct zn_raft_peer *p, const struct zn_raft_message *m)
{
    if (p->flow == ZN_RAFT_FLOW_SNAPSHOT || m->index <= p->match || m->index >= p->next)
        return;
    uint64_t agree = zn_raft_log_not_above(&r->log, m->hint, m->index_term);
    /* The terms of entries that have left the memory are not known here. But what the peer has committed agrees. */
    if (agree >= m->index)
        agree = m->commit < m->index ? m->commit : m->index - 1;
    p->next = agree > p->match ? agree + 1 : p->match + 1;
    p->flow = ZN_RAFT_FLOW_PROBE;
    p->waiting = false;
}

static void snapshot_taken(struct zn_raft *r, struct zn_raft_peer *p, uint64_t offset)
{
    if (offset > p->snapshot.bytes)
        offset = p->snapshot.bytes; /* that of an earlier leader at the same entry may be longer */
    if (p->waiting || offset < p->offset || offset > p->sent)
        p->sent = offset; /* the peer begins anew, or goes on */
    if (p->offset != offset)
        p->moved_us = r->now_us;
    p->offset = offset;
    p->waiting = false;
}

void zn_raft_answered(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_peer *p = &r->peers[from];
    if (zn_raft_has(r->witnesses, from) != (m->kind == ZN_RAFT_MSG_WITNESS_RESPONSE))
        return; /* from before its role was another one */
    p->heard_us = r->now_us;
    if (p->round < m->round)
        p->round = m->round;
    if (m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE) {
        if (p->flow == ZN_RAFT_FLOW_SNAPSHOT && m->index == p->snapshot.index)
            snapshot_taken(r, p, m->offset);
    } else if (m->refused) {
        refused(r, p, m);
    } else {
        if (p->match < m->index) {
            p->match = m->index;
            p->moved_us = r->now_us;
        }
        if (p->flow == ZN_RAFT_FLOW_PROBE ||
            (p->flow == ZN_RAFT_FLOW_SNAPSHOT && p->match >= p->snapshot.index)) {
            p->flow = ZN_RAFT_FLOW_STREAM;
            p->next = p->match + 1;
            p->waiting = false;
        }
        if (p->next <= p->match)
            p->next = p->match + 1;
    }
    zn_raft_advance(r);
}

/* ---- messages ---- */

/*
 * What a witness is asked for. The leader's own disk has it, or the leader could never come back after a loss of power. And
 * with the witness a majority has it: else the witness might insist on an entry that was never committed.
 */
static uint64_t to_witness(const struct zn_raft *r)
{
    uint64_t index = r->needs_witness ? on_majority(r, r->witnesses) : r->commit;
    index = index < r->log.synced ? index : r->log.synced;
    return zn_raft_log_term(&r->log, index) == r->state.term ? index : 0;
}

/* One question at a time, repeated by heartbeats: the witness answers when it has saved the last one. While the others are a
 * majority, it hears of a new list, and else nothing. */
static bool next_question(struct zn_raft *r, struct zn_raft_peer *p, struct zn_raft_message *m)
{
    bool lacks_list = p->match < r->list_index;
    if (!r->needs_witness && !lacks_list)
        return false;
    uint64_t asked = p->next - 1, index = asked > p->match ? asked : to_witness(r);
    index = index > asked ? index : asked;
    if (index == asked && !(p->beat_due && (r->needs_witness || asked > p->match)))
        return false;
    p->next = index + 1;
    p->beat_due = false;
    r->entries[0] = (struct zn_raft_entry){r->state.term, r->list};
    *m = (struct zn_raft_message){
        .kind = ZN_RAFT_MSG_WITNESS,
        .index = index,
        .round = r->round,
        .entries = r->entries,
        .entries_n = lacks_list && index >= r->list_index,
    };
    return true;
}

static struct zn_raft_message append(struct zn_raft *r, struct zn_raft_peer *p, uint64_t before,
                                     uint64_t n)
{
    if (p->told < before + n)
        p->told = r->commit < before + n ? r->commit : before + n;
    return (struct zn_raft_message){
        .kind = ZN_RAFT_MSG_APPEND_ENTRIES,
        .index = before,
        .index_term = before < r->log.base ? 0 : zn_raft_log_term(&r->log, before),
        .commit = r->commit,
        .round = r->round,
        .hint = r->log.synced,
        .entries = n ? zn_raft_copy(r, before + 1, n) : NULL,
        .entries_n = (uint32_t)n,
    };
}

static struct zn_raft_message snapshot_part(struct zn_raft *r, struct zn_raft_peer *p,
                                            uint64_t bytes)
{
    return (struct zn_raft_message){
        .kind = ZN_RAFT_MSG_INSTALL_SNAPSHOT,
        .index = p->snapshot.index,
        .index_term = p->snapshot.term,
        .round = r->round,
        .offset = p->sent,
        .bytes = bytes,
        .total = p->snapshot.bytes,
    };
}

/* How many entries the peer is sent next. */
static uint64_t sendable(const struct zn_raft *r, const struct zn_raft_peer *p)
{
    const struct zn_raft_log *l = &r->log;
    uint64_t from = p->next - 1, n = 0;
    uint64_t match = p->match > l->base ? p->match : l->base;
    if (p->flow == ZN_RAFT_FLOW_STREAM &&
        (from - p->match >= (uint64_t)WINDOW_MESSAGES * r->limits.message_entries ||
         (from > match &&
          zn_raft_log_bytes(l, match, from) >= WINDOW_MESSAGES * r->limits.message_bytes)))
        return 0;
    if (from < l->base)
        return 1; /* or more: the driver reads them */
    while (from + n < l->last && n < r->limits.message_entries &&
           (n == 0 || zn_raft_log_bytes(l, from, from + n + 1) <= r->limits.message_bytes))
        n++;
    return n;
}

static void begin_snapshot(struct zn_raft *r, struct zn_raft_peer *p)
{
    p->flow = ZN_RAFT_FLOW_SNAPSHOT;
    p->snapshot = r->snapshot;
    p->offset = p->sent = 0;
    p->moved_us = r->now_us;
    p->waiting = p->beat_due = true; /* the peer may have some of it */
}

void zn_raft_snapshot_replaced(struct zn_raft *r, uint64_t index)
{
    for (int i = 1; i < r->n && r->role == ZN_RAFT_ROLE_LEADER; i++) {
        struct zn_raft_peer *p = &r->peers[i];
        if (p->flow != ZN_RAFT_FLOW_SNAPSHOT || p->snapshot.index != index)
            continue;
        /* Within a term, a follower refuses chunks that give one snapshot two lengths. */
        if (r->snapshot.index == index && r->snapshot.bytes != p->snapshot.bytes)
            zn_raft_follow(r, r->state.term, -1);
        else
            begin_snapshot(r, p);
    }
}

void zn_raft_sent_from_wal(struct zn_raft *r, uint64_t now_us, uint64_t number, uint64_t index,
                      uint32_t n)
{
    int peer = zn_raft_find(r, number);
    struct zn_raft_peer *p = &r->peers[peer < 0 ? ZN_RAFT_SELF : peer];
    if (peer < 0 || r->role != ZN_RAFT_ROLE_LEADER || p->flow == ZN_RAFT_FLOW_SNAPSHOT ||
        p->next != index + 1)
        return;
    p->moved_us = now_us;
    if (n == 0 && r->snapshot.index > index) {
        begin_snapshot(r, p);
    } else if (n > 0 && p->flow == ZN_RAFT_FLOW_STREAM) {
        p->waiting = false;
        p->next += n;
    }
}

static bool next_part(struct zn_raft *r, struct zn_raft_peer *p, struct zn_raft_message *m)
{
    if (p->sent == 0)
        p->snapshot = r->snapshot; /* perhaps there is a newer one */
    uint64_t bytes = p->snapshot.bytes - p->sent;
    if (bytes == 0 || p->sent - p->offset >= WINDOW_MESSAGES * r->limits.message_bytes)
        return false;
    if (p->offset == 0 && p->sent > 0)
        return false; /* the driver may have to save the state before */
    if (p->sent == p->offset)
        p->moved_us = r->now_us;
    bytes = bytes < r->limits.message_bytes ? bytes : r->limits.message_bytes;
    *m = snapshot_part(r, p, bytes);
    p->sent += bytes;
    return true;
}

static bool next_entries(struct zn_raft *r, struct zn_raft_peer *p, struct zn_raft_message *m)
{
    if (p->flow != ZN_RAFT_FLOW_SNAPSHOT && p->next <= r->log.base && p->next <= r->log.whole)
        begin_snapshot(r, p);
    if (p->beat_due) {
        p->beat_due = false;
        /* The peer certainly has `match`, so a heartbeat before the entries reports no gap. A peer that is late refuses
         * it, and proves the round all the same. */
        uint64_t has = p->flow == ZN_RAFT_FLOW_STREAM ? p->match : p->next - 1;
        *m = p->flow == ZN_RAFT_FLOW_SNAPSHOT
                 ? snapshot_part(r, p, 0)
                 : append(r, p, has > r->log.base ? has : r->log.base, 0);
        return true;
    }
    if (p->waiting || p->busy)
        return false;
    if (p->flow == ZN_RAFT_FLOW_SNAPSHOT)
        return next_part(r, p, m);
    uint64_t n = sendable(r, p);
    if (n > 0) {
        if (p->next == p->match + 1)
            p->moved_us = r->now_us;
        bool old = p->next <= r->log.base;
        *m = append(r, p, p->next - 1, old ? 0 : n);
        p->waiting = old || p->flow == ZN_RAFT_FLOW_PROBE;
        if (!p->waiting)
            p->next += n;
        return true;
    }
    uint64_t useful = r->applied < p->match ? r->applied : p->match;
    if (p->told < useful && p->match >= r->log.base) {
        *m = append(r, p, p->match, 0);
        return true;
    }
    return false;
}

static bool next_read(struct zn_raft *r, struct zn_raft_peer *p, struct zn_raft_message *m)
{
    bool leased = has_lease(r);
    if (!p->read_ticket || !(leased || is_confirmed(r, p->read_round)))
        return false;
    *m = (struct zn_raft_message){.kind = ZN_RAFT_MSG_READ_INDEX_RESPONSE,
                                  .ticket = p->read_ticket,
                                  .index = leased ? r->commit : p->read_index};
    p->read_ticket = 0;
    return true;
}

bool zn_raft_next_leading(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *p = &r->peers[to];
    if (next_read(r, p, m))
        return true;
    if (to == ZN_RAFT_SELF || !zn_raft_has(r->members, to))
        return false;
    if (p->take_over_due && p->match == r->log.last) {
        p->take_over_due = false;
        r->leased_us = 0;
        r->lease_round = UINT64_MAX; /* no lease any more in this term */
        *m = (struct zn_raft_message){.kind = ZN_RAFT_MSG_TIMEOUT_NOW};
        return true;
    }
    return zn_raft_has(r->witnesses, to) ? next_question(r, p, m) : next_entries(r, p, m);
}
