/* SPDX-License-Identifier: MIT */
#include "raft/internal.h"

#include <assert.h>

bool zn_raft_state_is_saved(const struct zn_raft *r)
{
    return !r->state_changed && !r->state_saving;
}

bool zn_raft_is_empty_witness(const struct zn_raft *r)
{
    return zn_raft_has(r->witnesses, ZN_RAFT_SELF) && r->log.last == r->snapshot.index;
}

void zn_raft_become_witness(struct zn_raft *r, struct zn_raft_command *list)
{
    struct zn_raft_hard_state *s = &r->state;
    uint64_t term = zn_raft_log_term(&r->log, r->log.last);
    if (term > s->witnessed_term || (term == s->witnessed_term && r->log.last > s->witnessed)) {
        s->witnessed = r->log.last;
        s->witnessed_term = term;
    }
    zn_raft_log_clear(&r->log, list);
}

void zn_raft_make_room(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    uint64_t done = r->applied < l->synced ? r->applied : l->synced;
    while (l->base < done && (zn_raft_log_room(l) <= l->max / ZN_RAFT_LOG_PARTS ||
                              zn_raft_log_bytes(l, l->base, l->last) >= r->limits.log_bytes))
        zn_raft_log_compact(l, l->base + 1 + (done - l->base) / ZN_RAFT_LOG_PARTS);
}

_Static_assert(ZN_RAFT_LOG_ENTRIES_MAX / ZN_RAFT_LOG_PARTS == 65536 &&
                   ZN_RAFT_LOG_BYTES_MAX == 256u << 20,
               "all versions infer commits from the size of the pipeline: keep it as it is");

/* The pipeline: the entries of a leader that are not committed yet. */
static bool is_pipeline_full(const struct zn_raft *r, uint64_t commit, uint64_t last)
{
    return last - commit >= r->limits.log_entries / ZN_RAFT_LOG_PARTS ||
           zn_raft_log_bytes(&r->log, commit, last) >= r->limits.log_bytes;
}

void zn_raft_infer_commit(struct zn_raft *r)
{
    uint64_t last = r->log.last;
    while (last > r->commit && !zn_raft_log_entry(&r->log, last).command)
        last--;
    while (last > r->commit && is_pipeline_full(r, r->commit, last - 1))
        r->commit++;
}

bool zn_raft_has_room(struct zn_raft *r)
{
    const struct zn_raft_log *l = &r->log;
    zn_raft_make_room(r);
    return !is_pipeline_full(r, r->commit, l->last) &&
           zn_raft_log_room(l) > l->max / ZN_RAFT_LOG_PARTS &&
           zn_raft_log_bytes(l, l->base, l->last) < r->limits.log_bytes;
}

const struct zn_raft_entry *zn_raft_copy(struct zn_raft *r, uint64_t first, uint64_t n)
{
    for (uint64_t i = 0; i < n; i++)
        r->entries[i] = zn_raft_log_entry(&r->log, first + i);
    return r->entries;
}

uint64_t zn_raft_patience_us(const struct zn_raft *r, int peer)
{
    return ZN_RAFT_ELECTION_US + 4 * r->peers[peer].rtt_us;
}

/* Without a leader the votes of all may be needed. */
void zn_raft_defer_election(struct zn_raft *r)
{
    uint64_t longest_us = ZN_RAFT_ELECTION_US;
    for (int i = 0; i < r->n; i++)
        if ((r->leader == i || r->leader < 0) && zn_raft_patience_us(r, i) > longest_us)
            longest_us = zn_raft_patience_us(r, i);
    r->election_us = r->now_us + longest_us + zn_rand_below(&r->rand, longest_us);
}

void zn_raft_follow(struct zn_raft *r, uint64_t term, int leader)
{
    assert(term >= r->state.term);
    if (term > r->state.term) {
        r->state.term = term;
        r->state.vote = 0;
        r->elected = -1;
        r->state_changed = true;
        r->matched = r->answered = r->round = 0;
        r->answer_due = r->refuse_due = r->taken_due = r->witness_due = false;
        r->incoming_is_old = true;
    }
    if (r->role == ZN_RAFT_ROLE_LEADER)
        zn_raft_defer_election(r);
    if (r->leader != leader)
        r->ticket_sent = 0;
    r->role = ZN_RAFT_ROLE_FOLLOWER;
    r->leader = leader;
    r->elected = leader >= 0 ? leader : r->elected;
    r->votes = r->ask = 0;
}
