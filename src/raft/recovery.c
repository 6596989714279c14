/* SPDX-License-Identifier: MIT */
/*
 * Detection of a stale data directory (ours). For replay of the WAL, see persistence.c.
 *
 * A replica that loses persistent state must rejoin under a new identity (3.8). But a directory
 * that was restored from an old backup lacks votes and entries without showing it. So each replica
 * persists what the others have promised it, and a replica that starts asks for that before it does
 * anything else. All peers together know everything that it has promised; a majority does too,
 * unless the only peer that knows is down.
 *
 * Responses also carry the configuration. So a removed replica learns of its removal, and one that
 * was down for long learns whom to ask.
 *
 * A replica that has lost promises or was removed takes a new member id. Nothing that it does under
 * that id can contradict its past.
 *
 * If a majority has stale directories, its replicas notice nothing, and elect a leader. A replica
 * that starts later may then have entries that it once applied, and that this leader lacks. The
 * driver is told, because the results of those entries no longer belong to the log.
 */
#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

#define WAIT_FOR_ALL_US ZN_SECOND  /* then a majority has to suffice */
#define PROMISE_FLUSH_US ZN_SECOND /* unless entries are written sooner */

/* A member id is the wall-clock time in milliseconds, followed by random bits. */
#define MEMBER_ID_RANDOM_BITS 22
#define MEMBER_ID_MAX (UINT64_MAX - (1ull << 32)) /* no correct replica has a higher one */

/* ---- the promises of others ---- */

/* The last entry that the message shows to be on its sender's disk; 0: none. */
static uint64_t promised_index(const struct zn_raft *r, const struct zn_raft_message *m)
{
    switch (m->type) {
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        return zn_raft_min(m->append_entries.leader_persisted, r->follower.match_index);
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE: return m->append_entries_response.match_index;
    case ZN_RAFT_MSG_WITNESS: return m->witness.index;
    case ZN_RAFT_MSG_WITNESS_RESPONSE: return m->witness_response.match_index;
    default: return 0;
    }
}

/* Whom the message shows its sender to have voted for; 0: unknown. */
static uint64_t promised_vote(const struct zn_raft *r, const struct zn_raft_message *m)
{
    if (zn_raft_is_leader_request(m))
        return m->from;
    bool is_vote =
        m->type == ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE && m->request_vote_response.vote_granted;
    if (is_vote && r->state.voted_for == r->state.member_id)
        return r->state.member_id;
    return 0;
}

/* Only what this replica relies on, as candidate, leader or follower, is a promise. So other forged
 * messages cannot make the data directory of their alleged sender look stale. */
void zn_raft_record_promise(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    uint64_t vote = promised_vote(r, m);
    bool is_from_follower = r->role == ZN_RAFT_ROLE_LEADER && zn_raft_is_response_to_leader(m);
    if (vote == 0 && !is_from_follower)
        return;

    struct zn_raft_promise *p = &r->tracker.promises[from];
    const struct zn_raft_promise before = *p;
    if (m->term > p->term)
        *p = (struct zn_raft_promise){.member_id = m->from, .term = m->term};
    if (vote != 0)
        p->voted_for = vote;
    uint64_t index = promised_index(r, m);
    if (index > p->log_index && m->type == ZN_RAFT_MSG_WITNESS) {
        p->log_index = index;
        p->log_term = m->term;
    } else if (index > p->log_index && index >= r->log.base && index <= r->log.last) {
        p->log_index = index;
        p->log_term = zn_raft_log_term(&r->log, index);
    }

    bool changed = p->term != before.term || p->voted_for != before.voted_for ||
                   p->log_index != before.log_index;
    if (changed && r->wal.flush_us == 0)
        r->wal.flush_us = r->now_us + PROMISE_FLUSH_US;
}

/* ---- this replica's own promises ---- */

void zn_raft_recovery_start(struct zn_raft *r) { r->recovery.nonce = zn_rand_u64(&r->rand) | 1; }

/* Never 0. After recovery, a request only asks whether this replica was removed. */
static uint64_t request_nonce(const struct zn_raft *r) { return r->recovery.nonce | 1; }

void zn_raft_recovery_finish(struct zn_raft *r)
{
    r->recovery.nonce = 0;
    r->recovery.requests_due = 0;
    r->recovery.demoted = false;
    /* The leader will replicate an adopted configuration, but will not send it again to a witness
     * that still has the log of an earlier role. One that has begun to apply that log needs
     * zn_raft_restart(), as if it had been running. */
    bool has_adopted = r->tracker.configuration != r->log.configuration;
    if (has_adopted && zn_raft_has(r->tracker.witnesses, ZN_RAFT_SELF) &&
        zn_raft_is_at_snapshot(r)) {
        ZN_SOMETIMES(true, "recovery makes a replica the witness");
        zn_raft_become_witness(r, r->tracker.configuration);
        r->wal.state_dirty = true;
    }
    zn_raft_refresh_configuration(r);
    /* A short timeout, since all may just have started. PreVote protects an existing leader. */
    r->election_us =
        r->now_us + ZN_RAFT_HEARTBEAT_US + zn_rand_below(&r->rand, ZN_RAFT_ELECTION_US);
}

/* Nobody has a promise of the new id, so this also ends recovery. */
static void take_new_member_id(struct zn_raft *r, uint64_t above)
{
    uint64_t unix_ms = (r->unix_offset_us + r->now_us) / ZN_MS;
    uint64_t member_id = zn_raft_max(unix_ms << MEMBER_ID_RANDOM_BITS, above + 1);
    member_id += zn_rand_below(&r->rand, 1u << MEMBER_ID_RANDOM_BITS);
    /* A snapshot may have survived the record of its term. */
    uint64_t term = zn_raft_max(r->state.term, zn_raft_log_last_term(&r->log));
    zn_raft_become_follower(r, term, ZN_RAFT_NO_SLOT);
    r->state.member_id = member_id;
    r->state.voted_for = 0;
    r->wal.state_dirty = true;
    zn_raft_refresh_member_id(r);
    zn_raft_recovery_finish(r);
}

void zn_raft_data_lost(struct zn_raft *r, uint64_t loss)
{
    if (loss == 0 || loss == r->state.loss)
        return;
    r->state.loss = loss;
    take_new_member_id(r, loss); /* not `loss` itself: a copy of this directory would reuse it */
}

int zn_raft_restart(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    if (r->role == ZN_RAFT_ROLE_LEADER || zn_raft_is_recovering(r) || !zn_raft_is_all_on_disk(r))
        return ZMQNET_ESTATE;
    zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
    r->follower = (struct zn_raft_follower){0};
    zn_raft_log_compact(&r->log, r->snapshot.index);
    assert(r->log.base == r->commit_index);
    r->recovery = (struct zn_raft_recovery_state){
        .responded = zn_raft_bit(ZN_RAFT_SELF),
        .seen = r->recovery.seen,
    };
    zn_raft_recovery_start(r);
    return 0;
}

void zn_raft_expect_removal(struct zn_raft *r) { r->recovery.expects_removal = true; }

/* Peers that know a later id show that this data directory is stale. A running member ignores that:
 * otherwise one faulty replica could make all the others give up their identities. */
void zn_raft_misaddressed(struct zn_raft *r, uint64_t member_id)
{
    if (member_id <= r->state.member_id || member_id >= MEMBER_ID_MAX)
        return;
    if (zn_raft_is_recovering(r) || !zn_raft_has(r->tracker.members, ZN_RAFT_SELF))
        take_new_member_id(r, member_id);
}

static bool has_enough_responses(const struct zn_raft *r)
{
    uint64_t responded = r->recovery.responded;
    bool timed_out = r->recovery.deadline_us != 0 && r->now_us >= r->recovery.deadline_us;
    /* Without a configuration, wait for some peer that may have one. */
    if (r->tracker.voters == 0)
        return timed_out && responded != zn_raft_bit(ZN_RAFT_SELF);
    if ((r->tracker.members & ~responded) == 0)
        return true;
    return timed_out && zn_raft_majority(r->tracker.voters, responded);
}

static void maybe_finish(struct zn_raft *r)
{
    if (!has_enough_responses(r))
        return;
    ZN_SOMETIMES(r->recovery.removed, "recovery learns of a removal");
    if (r->recovery.removed)
        take_new_member_id(r, r->state.member_id);
    else
        zn_raft_recovery_finish(r);
}

void zn_raft_recovery_ask_all(struct zn_raft *r)
{
    uint64_t peers = r->tracker.members | r->recovery.seen;
    /* A new witness may have recorded a leader's promise, but no configuration. A leader of an
     * older release sends an idle witness nothing, so the witness asks every replica it knows. */
    for (int slot = 1; r->tracker.members == 0 && slot < r->tracker.n; slot++)
        peers |= zn_raft_bit(slot);
    r->recovery.requests_due = peers & ~zn_raft_bit(ZN_RAFT_SELF);
}

/* The sender may be a member of a later configuration. */
void zn_raft_recovery_saw(struct zn_raft *r, int from)
{
    if (zn_raft_is_recovering(r) && !zn_raft_has(r->recovery.seen, from))
        r->recovery.requests_due |= zn_raft_bit(from);
    r->recovery.seen |= zn_raft_bit(from);
}

void zn_raft_recovery_tick(struct zn_raft *r)
{
    assert(zn_raft_is_recovering(r));
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    if (r->recovery.deadline_us == 0)
        r->recovery.deadline_us = r->now_us + WAIT_FOR_ALL_US;
    r->recovery.retry_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    /* Also those that have responded: they may have a later configuration by now. */
    zn_raft_recovery_ask_all(r);
    maybe_finish(r);
}

static bool shows_removal(const struct zn_raft *r, const struct zn_raft_recovery_response *response)
{
    return response->configuration_index <= response->commit_index &&
           zn_raft_configuration_has(r->log.configuration, r->state.member_id) &&
           !zn_raft_configuration_has(response->configuration->command, r->state.member_id);
}

static bool shows_new_witness(const struct zn_raft *r,
                              const struct zn_raft_recovery_response *response)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(response->configuration->command, &conf);
    for (int i = 0; i < conf.n; i++)
        if (conf.members[i].id == r->state.member_id)
            return conf.members[i].role == ZMQNET_ROLE_WITNESS && !zn_raft_is_empty_witness(r);
    return false;
}

/* Terms count before indexes, as in an election (3.6.1): a deposed leader's entries may lie at
 * indexes that an idle log never reaches. */
static bool is_news(const struct zn_raft *r, const struct zn_raft_recovery_response *response,
                    uint64_t peer_index)
{
    if (peer_index < r->log.configuration_index &&
        response->log_term <= zn_raft_log_last_term(&r->log))
        return false;
    if (response->log_term != r->recovery.adopted_term)
        return response->log_term > r->recovery.adopted_term;
    if (peer_index != r->recovery.adopted_index)
        return peer_index > r->recovery.adopted_index;
    return shows_removal(r, response); /* the same configuration, but committed by now */
}

/*
 * A later configuration says whom else to ask: most of the members in this replica's log may be
 * gone. A removal is acted on only at the end of recovery, since a still later configuration may
 * undo it; and never while running, for the reason given at zn_raft_misaddressed().
 */
static void learn_configuration(struct zn_raft *r, const struct zn_raft_recovery_response *response)
{
    uint64_t peer_index = zn_raft_max(response->commit_index, response->configuration_index);
    if (peer_index == 0 || !is_news(r, response, peer_index))
        return;
    /* A witness that is ahead of the peer has a later configuration, unless the log of an earlier
     * role has kept it from storing that. */
    if (peer_index >= r->state.witnessed_index || response->log_term > r->state.witnessed_term)
        r->recovery.removed = shows_removal(r, response);
    else if (zn_raft_is_empty_witness(r))
        return;
    if (!zn_raft_is_recovering(r)) {
        if (r->recovery.removed || shows_new_witness(r, response))
            r->recovery.demoted = true;
        return;
    }
    if (r->tracker.voters == 0) /* only now can all members be asked */
        r->recovery.deadline_us = r->now_us + WAIT_FOR_ALL_US;
    r->recovery.adopted_index = peer_index;
    r->recovery.adopted_term = response->log_term;
    zn_raft_set_configuration(r, response->configuration->command, 0);
}

static bool covers_entry(const struct zn_raft *r, uint64_t index, uint64_t term)
{
    return index <= r->log.base || zn_raft_log_has(&r->log, index, term) ||
           (term <= r->state.witnessed_term && index <= r->state.witnessed_index);
}

static bool is_stale(const struct zn_raft *r, const struct zn_raft_recovery_response *response)
{
    if (response->promised_term != r->state.term)
        return response->promised_term > r->state.term;
    if (response->promised_vote != 0 && response->promised_vote != r->state.voted_for)
        return true;
    return !covers_entry(r, response->promised_log_index, response->promised_log_term);
}

void zn_raft_recv_recovery_response(struct zn_raft *r, int from,
                                    const struct zn_raft_recovery_response *response)
{
    if (response->nonce != request_nonce(r))
        return;
    if (response->configuration)
        learn_configuration(r, response);
    if (!zn_raft_is_recovering(r))
        return;
    r->recovery.responded |= zn_raft_bit(from);
    ZN_SOMETIMES(is_stale(r, response) && response->promised_term > r->state.term,
                 "a stale data directory lacks a term");
    ZN_SOMETIMES(is_stale(r, response) && response->promised_term == r->state.term,
                 "a stale data directory lacks a vote or an entry");
    if (is_stale(r, response))
        take_new_member_id(r, r->state.member_id);
    else
        maybe_finish(r);
}

/* ---- entries that a stale majority has lost ---- */

void zn_raft_note_overruled(struct zn_raft *r, uint64_t index)
{
    if (r->overruled.index == 0 || index < r->overruled.index)
        r->overruled.index = index;
}

/* Whether the message shows that its sender has committed an entry of its own term. */
static bool shows_own_commit(const struct zn_raft_message *m)
{
    if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        return m->install_snapshot.last_term == m->term;
    const struct zn_raft_append_entries *request = &m->append_entries;
    if (m->type != ZN_RAFT_MSG_APPEND_ENTRIES || request->leader_commit < request->prev_log_index)
        return false;
    uint64_t n = zn_raft_min(request->leader_commit - request->prev_log_index, request->entries_n);
    return (n > 0 ? request->entries[n - 1].term : request->prev_log_term) == m->term;
}

/* An election proves too little. A replica with the lost entries may win one by its later term,
 * but cannot commit, because the majority refuses its entries. */
bool zn_raft_notice_abandonment(struct zn_raft *r, const struct zn_raft_message *m,
                                enum zn_raft_refusal why)
{
    bool has_followed =
        r->commit_index > r->replayed_commit_index || r->follower.match_index > r->commit_index;
    if (has_followed || (why != ZN_RAFT_REFUSED_NOT && why != ZN_RAFT_REFUSED_CONTRADICTION))
        return false;
    if (shows_own_commit(m))
        r->proven_term = zn_raft_max(r->proven_term, m->term);
    if (why == ZN_RAFT_REFUSED_NOT || m->term != r->proven_term || r->commit_index == 0)
        return false;
    r->overruled = (struct zn_raft_overruled){.index = r->commit_index, .is_committed = true};
    return true;
}

struct zn_raft_overruled zn_raft_take_overruled(struct zn_raft *r)
{
    const struct zn_raft_overruled overruled = r->overruled;
    r->overruled = (struct zn_raft_overruled){};
    return overruled;
}

/* ---- outgoing messages ---- */

bool zn_raft_next_recovery_message(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[to];
    const struct zn_raft_promise *promise = &r->tracker.promises[to];
    assert(to != ZN_RAFT_SELF);
    if (peer->recovery_nonce != 0) {
        uint64_t index = zn_raft_max(r->commit_index, r->log.configuration_index);
        m->type = ZN_RAFT_MSG_RECOVERY_RESPONSE;
        m->recovery_response = (struct zn_raft_recovery_response){
            .nonce = peer->recovery_nonce,
            .promised_term = promise->term,
            .promised_vote = promise->voted_for,
            .promised_log_index = promise->log_index,
            .promised_log_term = promise->log_term,
            .commit_index = r->commit_index,
            .configuration_index = r->log.configuration_index,
            .log_term = zn_raft_log_term(&r->log, index),
        };
        /* That of a restored backup is empty, and says as little as none. */
        if (r->log.configuration && r->log.configuration->bytes > 0) {
            r->batch[0] = (struct zn_raft_entry){.command = r->log.configuration};
            m->recovery_response.configuration = r->batch;
        }
        peer->recovery_nonce = 0;
        return true;
    }
    if (zn_raft_has(r->recovery.requests_due, to)) {
        m->type = ZN_RAFT_MSG_RECOVERY;
        m->recovery.nonce = request_nonce(r);
        r->recovery.requests_due &= ~zn_raft_bit(to);
        return true;
    }
    return false;
}
