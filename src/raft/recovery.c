/* SPDX-License-Identifier: MIT */
/*
 * Old copies of a folder.
 *
 * An old copy lacks votes and entries, as a lost folder does, and does not show it. So each replica keeps on its disk
 * what the others have promised last. A replica that starts asks for that, before it does anything else: the others all
 * know together what it may have done, and a majority knows it unless the only one that does is away.
 *
 * The answers have the list of members, too. So a replica that was removed hears of that, and one that was away for long
 * asks the members of today.
 *
 * A replica that has lost promises, or is no member any more, takes a new number. Nothing that it does under this number can
 * contradict what it has done before.
 */
#include "raft/internal.h"

#define MAJORITY_US ZN_SECOND                   /* then a majority has to suffice */
#define NUMBERS_MAX (UINT64_MAX - (1ull << 32)) /* no correct replica has a higher one */

/* ---- what others have promised ---- */

/* A promise is what this replica relies on, as a candidate, leader or follower. Nothing else counts, so false messages
 * in the name of another replica do not make its folder look old. */
void zn_raft_note_promise(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_promise *p = &r->promises[from], before = *p;
    uint64_t index = 0, vote = 0;
    if (zn_raft_is_from_leader(m)) {
        vote = m->from;
        if (m->kind == ZN_RAFT_MSG_APPEND_ENTRIES)
            index = m->hint < r->matched ? m->hint : r->matched;
        else if (m->kind == ZN_RAFT_MSG_WITNESS)
            index = m->index;
    } else if (m->kind == ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE && !m->refused && r->state.vote == r->state.number) {
        vote = r->state.number;
    } else if (zn_raft_is_to_leader(m) && r->role == ZN_RAFT_ROLE_LEADER) {
        index = m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE || m->refused ? 0 : m->index;
    } else {
        return;
    }
    if (m->term > p->term)
        *p = (struct zn_raft_promise){.number = m->from, .term = m->term};
    p->vote = vote ? vote : p->vote;
    bool is_witness = m->kind == ZN_RAFT_MSG_WITNESS;
    if (index > p->index && (is_witness || (index >= r->log.base && index <= r->log.last))) {
        p->index = index;
        p->index_term = is_witness ? m->term : zn_raft_log_term(&r->log, index);
    }
    bool is_new = p->term != before.term || p->vote != before.vote || p->index != before.index;
    if (is_new && r->remember_us == 0)
        r->remember_us = r->now_us + ZN_SECOND; /* or with the next entries */
}

/* ---- what this folder has promised ---- */

static bool had_entry(const struct zn_raft *r, uint64_t index, uint64_t term)
{
    return index <= r->log.base || zn_raft_log_has(&r->log, index, term) ||
           (term <= r->state.witnessed_term && index <= r->state.witnessed);
}

static bool is_old(const struct zn_raft *r, const struct zn_raft_message *m)
{
    const struct zn_raft_hard_state *s = &r->state;
    if (m->round != s->term)
        return m->round > s->term;
    return (m->hint && m->hint != s->vote) || !had_entry(r, m->index, m->index_term);
}

void zn_raft_take_part(struct zn_raft *r)
{
    r->recall = r->recall_ask = 0;
    /* A later list will come from the leader, but not again to a witness that was a member and still has that log. */
    if (r->list != r->log.members && zn_raft_has(r->witnesses, ZN_RAFT_SELF)) {
        zn_raft_become_witness(r, r->list);
        r->state_changed = true;
    }
    zn_raft_use_log(r);
    /* Perhaps all have just started. If there is a leader, the others refuse an election. */
    r->election_us =
        r->now_us + ZN_RAFT_HEARTBEAT_US + zn_rand_below(&r->rand, ZN_RAFT_ELECTION_US);
}

/* Later numbers of a replica are higher, as those of new folders. Nobody knows anything about the new number, so there is
 * nothing to ask. */
static void begin_anew(struct zn_raft *r, uint64_t above)
{
    uint64_t now = (r->unix_us + r->now_us) / ZN_MS << 22;
    uint64_t number = (now > above ? now : above + 1) + zn_rand_below(&r->rand, 1u << 22);
    uint64_t last_term = zn_raft_log_term(&r->log, r->log.last); /* of the snapshot, perhaps */
    zn_raft_follow(r, r->state.term > last_term ? r->state.term : last_term, -1);
    r->state.number = r->promises[ZN_RAFT_SELF].number = number;
    r->state.vote = 0;
    r->state_changed = true;
    zn_raft_use_list(r, r->list, r->list_index);
    zn_raft_take_part(r);
}

void zn_raft_repair(struct zn_raft *r, uint64_t loss)
{
    if (loss == 0 || loss == r->state.loss)
        return;
    r->state.loss = loss;
    begin_anew(r, loss); /* not under `loss` itself: a copy of this folder would take it again */
}

/* Without a list, this replica waits until somebody calls who may have one. */
static void take_part_if_known(struct zn_raft *r)
{
    bool late = r->recall_until_us != 0 && r->now_us >= r->recall_until_us, knows;
    if (r->voters == 0)
        knows = late && r->recalled != zn_raft_bit(ZN_RAFT_SELF);
    else
        knows =
            (r->members & ~r->recalled) == 0 || (late && zn_raft_majority(r->voters, r->recalled));
    if (knows && r->removed)
        begin_anew(r, r->state.number);
    else if (knows)
        zn_raft_take_part(r);
}

void zn_raft_ask_for_members(struct zn_raft *r)
{
    r->recall_ask = (r->members | r->called) & ~zn_raft_bit(ZN_RAFT_SELF);
}

void zn_raft_recall(struct zn_raft *r)
{
    if (r->recall_until_us == 0)
        r->recall_until_us = r->now_us + MAJORITY_US;
    r->recall_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    zn_raft_ask_for_members(r); /* also those that have answered: they may know a later list now */
    take_part_if_known(r);
}

/*
 * A later list tells whom else to ask: perhaps most of the replicas that this one knows are gone. If it is committed and does
 * not have this replica, that was removed. Then the replica takes a new number, unless a later list has it again, and only
 * while it starts: else a false replica could make all others do that.
 */
static void hear_list(struct zn_raft *r, const struct zn_raft_message *m)
{
    struct zn_raft_command *list = m->entries[0].command;
    uint64_t known = m->commit > m->total ? m->commit : m->total;
    if (known <= r->told || known < r->log.members_index)
        return;
    /* A witness has acknowledged a later list. But if it still has the log of a former membership, it lacks that list. */
    if (known >= r->state.witnessed)
        r->removed = m->total <= m->commit && zn_raft_configuration_has(r->log.members, r->state.number) &&
                     !zn_raft_configuration_has(list, r->state.number);
    else if (zn_raft_is_empty_witness(r))
        return;
    if (r->recall == 0)
        return;
    if (r->voters == 0) /* only now can all be asked */
        r->recall_until_us = r->now_us + MAJORITY_US;
    r->told = known;
    zn_raft_use_list(r, list, 0);
}

void zn_raft_recalled(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    if (m->ticket != (r->recall | 1))
        return;
    if (m->entries_n == 1)
        hear_list(r, m);
    if (r->recall == 0)
        return;
    r->recalled |= zn_raft_bit(from);
    if (is_old(r, m))
        begin_anew(r, r->state.number);
    else
        take_part_if_known(r);
}

/* The others know a later number, so this folder is an old copy. A member that runs does not believe that: else a false
 * replica could make all others forget who they are. */
void zn_raft_misaddressed(struct zn_raft *r, const struct zn_raft_message *m)
{
    if (m->to > r->state.number && m->to < NUMBERS_MAX &&
        (r->recall || !zn_raft_has(r->members, ZN_RAFT_SELF)))
        begin_anew(r, m->to);
}

bool zn_raft_next_recall(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->peers[to];
    const struct zn_raft_promise *p = &r->promises[to];
    if (peer->recall_ticket) {
        r->entries[0] = (struct zn_raft_entry){.command = r->log.members};
        *m = (struct zn_raft_message){
            .kind = ZN_RAFT_MSG_RECOVERY_RESPONSE,
            .ticket = peer->recall_ticket,
            .round = p->term,
            .hint = p->vote,
            .index = p->index,
            .index_term = p->index_term,
            .commit = r->commit,
            .total = r->log.members_index,
            .entries = r->entries,
            .entries_n = r->log.members != NULL,
        };
        peer->recall_ticket = 0;
        return true;
    }
    if (zn_raft_has(r->recall_ask, to)) {
        *m = (struct zn_raft_message){.kind = ZN_RAFT_MSG_RECOVERY, .ticket = r->recall | 1};
        r->recall_ask &= ~zn_raft_bit(to);
        return true;
    }
    return false;
}
