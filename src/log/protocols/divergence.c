/* SPDX-License-Identifier: MIT */
#include "log/protocols/divergence.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "base/units.h"

#define ROUND_US ZN_SECOND
#define HURRIED_ROUND_US (20 * ZN_MS)
/* Rule 4: time for the disagreeing peer to have a round of its own, and to tell us the result. */
#define DISPUTE_AFTER_US (3 * ROUND_US)

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }

enum zn_divergence_state zn_alarm_state(const struct zn_alarm *alarm)
{
    if (alarm->replay.member_id != 0)
        return ZN_DIVERGENCE_CONTRADICTED;
    if (alarm->is_diverged)
        return ZN_DIVERGENCE_DIVERGED;
    return alarm->index != 0 ? ZN_DIVERGENCE_DISPUTED : ZN_DIVERGENCE_CONSISTENT;
}

static void start_recheck(struct zn_recheck *recheck, const struct zn_alarm *alarm,
                          uint64_t state_index)
{
    *recheck = (struct zn_recheck){.n = alarm->mismatches_n, .first_index = alarm->index};
    for (uint32_t i = 0; i < recheck->n; i++) {
        recheck->before[i] = alarm->mismatches[i];
        recheck->first_index = min(recheck->first_index, alarm->mismatches[i].first_index);
        recheck->last_index = max(recheck->last_index, alarm->mismatches[i].last_index);
    }
    if (recheck->first_index <= state_index)
        *recheck = (struct zn_recheck){0};
}

bool zn_divergence_init(struct zn_divergence *divergence, uint32_t version,
                        const struct zn_alarm *saved, uint64_t state_index)
{
    bool is_checked_again = saved->replay.first_index > state_index;
    divergence->chain.version = version;
    divergence->alarm = *saved;
    if (is_checked_again)
        divergence->alarm.replay = (struct zn_mismatch){0};
    divergence->saved = divergence->alarm;
    start_recheck(&divergence->recheck, saved, state_index);
    return is_checked_again;
}

void zn_divergence_close(struct zn_divergence *divergence)
{
    zn_chain_close(&divergence->chain);
    zn_recorded_free(&divergence->replay.recorded);
}

void zn_divergence_forget(struct zn_divergence *divergence, int slot)
{
    divergence->peers[slot] = (struct zn_divergence_peer){0};
}

static bool is_full_member(const struct zn_roster *roster, int slot)
{
    return roster->replicas[slot].member.role == ZMQNET_ROLE_MEMBER;
}

/* A peer that is shutting down counts, so that replicas that stop together still compare. */
static bool runs(const struct zn_roster *roster, int slot)
{
    return roster->replicas[slot].is_up || roster->replicas[slot].is_closing;
}

static bool has_state(const struct zn_replica *replica)
{
    return replica->member.role != ZMQNET_ROLE_NONE && replica->member.role != ZMQNET_ROLE_WITNESS;
}

static bool is_contradicted(const struct zn_divergence *divergence)
{
    return divergence->alarm.replay.member_id != 0;
}

static enum zn_replay_verdict replay_verdict(const struct zn_divergence *divergence)
{
    const struct zn_recheck *recheck = &divergence->recheck;
    if (!is_contradicted(divergence))
        return ZN_REPLAY_AGREES;
    bool was_in_doubt =
        recheck->n > 0 && recheck->first_index <= divergence->alarm.replay.last_index;
    return was_in_doubt ? ZN_REPLAY_CORRECTING : ZN_REPLAY_CONTRADICTED;
}

/* ---- the chain: rules 1 and 7 ---- */

void zn_divergence_applied(struct zn_divergence *divergence, uint64_t checksum)
{
    struct zn_checksum_chain *chain = &divergence->chain;
    struct zn_recheck *recheck = &divergence->recheck;
    uint64_t index = chain->last_index + 1;
    for (uint32_t i = 0; index <= recheck->last_index && i < recheck->n; i++)
        if (recheck->before[i].first_index <= index && index <= recheck->before[i].last_index)
            recheck->sums[i] += checksum;
    if (index > divergence->replay.end.index) {
        zn_chain_add(chain, checksum);
        return;
    }
    struct zn_mismatch found = zn_replay_check_step(&divergence->replay, chain, checksum);
    recheck->has_changed_code |= zn_checksum_difference(found.own_sum, found.their_sum, true) != 0;
    if (found.member_id == 0 || is_contradicted(divergence))
        return;
    ZN_SOMETIMES(true, "a replay contradicts its record");
    divergence->alarm.replay = found;
    divergence->keep_index = found.first_index;
}

static void restart_comparisons(struct zn_divergence *divergence, uint64_t chain_id)
{
    divergence->chain_id = chain_id;
    for (int slot = 0; slot < divergence->peers_n; slot++)
        divergence->peers[slot].comparison = (struct zn_chain_comparison){0};
}

void zn_divergence_begin(struct zn_divergence *divergence, uint64_t chain_id,
                         uint64_t on_disk_index)
{
    struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t cleared_index = divergence->alarm.cleared_index;
    uint64_t start_index = max(max(chain->last_index, on_disk_index), cleared_index);
    restart_comparisons(divergence, chain_id);
    zn_chain_forget(chain, cleared_index);
    zn_replay_check_begin(&divergence->replay, chain, start_index);
    divergence->unproven.first = divergence->replay.end.index + 1;
    if (divergence->recheck.first_index <= start_index)
        divergence->recheck = (struct zn_recheck){0};
}

/* ---- comparing two chains: rule 2 ---- */

/* The index at which to take the offset between two chains: as early as possible, but still in our
 * ring when the answer comes. The first try of a round shows how far the ring moves meanwhile. */
static uint64_t index_for_offset(const struct zn_divergence *divergence)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t moved = chain->last_index - min(divergence->round_index, chain->last_index);
    uint64_t kept_n = zn_chain_length_max(chain);
    uint64_t reach = kept_n - min(4 * moved, kept_n / 2);
    return max(chain->first_index, chain->last_index - min(reach, chain->last_index));
}

static void request(struct zn_divergence_peer *peer, uint64_t index)
{
    peer->is_request_due = true;
    peer->request_index = index;
}

/* Asks for the sum at the round's index. A comparison of codes first stops where both sides begin
 * to use the same version, to take the offset for comparing whole checksums. */
static void request_next(struct zn_divergence *divergence, struct zn_divergence_peer *peer)
{
    uint64_t halt = UINT64_MAX;
    if (peer->comparison.codes_only && peer->comparison.first_divergent == 0)
        halt = max(zn_comparison_same_version_index(&divergence->chain, &peer->sender),
                   index_for_offset(divergence));
    request(peer, min(divergence->round_index, halt));
}

/* The response may be to a request for the member's former chain. An offset from that late an index
 * would hide all entries before it. */
static void begin_comparison(struct zn_divergence *divergence, struct zn_divergence_peer *peer,
                             const struct zn_checksum_response *response)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t index = response->index;
    uint64_t wanted_index = index_for_offset(divergence);
    if (!zn_chain_covers(chain, index) || index > max(wanted_index, response->first_index)) {
        if (!peer->has_retried)
            request(peer, wanted_index);
        peer->has_retried = true;
        return;
    }
    zn_comparison_begin(&peer->comparison, chain, response);
    if (divergence->round_index > index)
        request_next(divergence, peer);
}

/* Keeps the earlier of the known and the new mismatch; if they end together, the narrower. */
static void note_mismatch(struct zn_divergence_peer *peer, struct zn_mismatch found,
                          uint64_t dispute_us)
{
    assert(zn_mismatch_is_valid(&found));
    const struct zn_mismatch *known = &peer->mismatch;
    bool is_new = known->member_id != found.member_id;
    peer->dispute_us = is_new ? dispute_us : min(peer->dispute_us, dispute_us);
    if (is_new || found.last_index < known->last_index ||
        (found.last_index == known->last_index && found.first_index > known->first_index)) {
        peer->mismatch = found;
        peer->is_outvoted = false;
    }
}

/* Questions and verdicts wait for the bisection to end, so that they name a single entry. */
static bool is_bisecting(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         int slot)
{
    return runs(roster, slot) &&
           zn_comparison_next_probe(&divergence->chain, &divergence->peers[slot].comparison) != 0;
}

/* The mismatch that this round asks about: that of our replay, or else the peers' in turn. */
static struct zn_mismatch next_question(struct zn_divergence *divergence,
                                        const struct zn_roster *roster)
{
    if (replay_verdict(divergence) == ZN_REPLAY_CONTRADICTED)
        return divergence->alarm.replay;
    if (replay_verdict(divergence) == ZN_REPLAY_CORRECTING) {
        struct zn_mismatch question = divergence->recheck.before[0];
        question.member_id = ZN_OWN_RECORD;
        return question;
    }
    for (int i = 0; i < roster->n; i++) {
        int slot = (divergence->question_slot + 1) % roster->n;
        divergence->question_slot = slot;
        if (divergence->peers[slot].mismatch.member_id != 0 &&
            !is_bisecting(divergence, roster, slot))
            return divergence->peers[slot].mismatch;
    }
    return (struct zn_mismatch){0};
}

static void start_round(struct zn_divergence *divergence, const struct zn_roster *roster)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    bool has_alarm = divergence->saved.index != 0;
    divergence->question = next_question(divergence, roster);
    bool has_question = divergence->question.member_id != 0;
    divergence->round_index = chain->last_index;
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_divergence_peer *peer = &divergence->peers[slot];
        const struct zn_chain_comparison *comparison = &peer->comparison;
        /* A replica that is not a full member is asked only for rule 7, or to learn when its
         * difference has ended. */
        bool has_difference = peer->sender.has_difference || is_contradicted(divergence);
        bool is_asked =
            is_full_member(roster, slot) || (has_difference && has_state(&roster->replicas[slot]));
        if (slot == roster->self || !is_asked)
            continue;
        /* Skip a peer that agrees up to our last entry, so that an idle log sends nothing. While
         * there is a difference, keep asking: the messages also say who is DIVERGED. */
        bool is_settled = comparison->last_equal >= chain->last_index && !has_alarm &&
                          !has_question && !has_difference;
        /* Ask a restarted peer anyway. An observer gets no requests, so it has no other way to
         * learn of the peer's new chain. */
        bool has_restarted = peer->incarnation != roster->replicas[slot].incarnation;
        peer->has_retried = false;
        if (!comparison->has_offset)
            request(peer, index_for_offset(divergence));
        else if (!is_settled || has_restarted)
            request_next(divergence, peer);
    }
}

/* ---- DIVERGED: rule 3 ---- */

static bool may_testify(const struct zn_divergence *divergence, const struct zn_roster *roster,
                        int slot)
{
    const struct zn_checksum_sender *sender = &divergence->peers[slot].sender;
    return slot != roster->self && is_full_member(roster, slot) && !sender->is_diverged &&
           sender->replay == ZN_REPLAY_AGREES;
}

static bool is_majority(const struct zn_roster *roster, int n)
{
    int members_n = 0;
    for (int slot = 0; slot < roster->n; slot++)
        members_n += is_full_member(roster, slot);
    return n > members_n / 2;
}

static struct zn_checksum_report own_side(const struct zn_mismatch *c)
{
    return (struct zn_checksum_report){c->first_index, c->last_index, c->own_sum};
}

static struct zn_checksum_report their_side(const struct zn_mismatch *c)
{
    return (struct zn_checksum_report){c->first_index, c->last_index, c->their_sum};
}

static bool is_alike(struct zn_checksum_report a, struct zn_checksum_report b, bool codes_only)
{
    return a.first_index == b.first_index && a.last_index == b.last_index &&
           zn_checksum_difference(a.sum, b.sum, codes_only) == 0;
}

static bool is_same(struct zn_checksum_report a, struct zn_checksum_report b)
{
    return is_alike(a, b, false);
}

/* Our checksum of the entries in question; all zero if unknown. The one saved in the alarm takes
 * precedence, since a restart may have lost the entries or replayed them differently. A question
 * about a replay, however, gets the current result. */
static struct zn_checksum_report testify(const struct zn_divergence *divergence,
                                         const struct zn_mismatch *question)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t first = question->first_index;
    uint64_t last = question->last_index;
    bool is_of_replay = question->member_id == ZN_OWN_RECORD;
    for (uint32_t i = 0; i < divergence->alarm.mismatches_n && !is_of_replay; i++) {
        const struct zn_mismatch *recorded = &divergence->alarm.mismatches[i];
        if (recorded->first_index == first && recorded->last_index == last)
            return own_side(recorded);
    }
    const struct zn_recheck *recheck = &divergence->recheck;
    for (uint32_t i = 0; i < recheck->n; i++)
        if (recheck->before[i].first_index == first && recheck->before[i].last_index == last)
            return (struct zn_checksum_report){first, last, recheck->sums[i]};
    if (question->member_id == 0 || !zn_chain_covers(chain, first - 1) ||
        !zn_chain_covers(chain, last))
        return (struct zn_checksum_report){0};
    return (struct zn_checksum_report){
        first, last, zn_chain_sum_at(chain, last) - zn_chain_sum_at(chain, first - 1)};
}

/* Whether the peer contradicts us in the same way as the disagreeing peer. */
static bool sides_with(const struct zn_divergence_peer *peer,
                       const struct zn_divergence_peer *disagreeing)
{
    if (zn_comparison_drifts_alike(&peer->comparison, &disagreeing->comparison))
        return true;
    const struct zn_checksum_report claim = their_side(&disagreeing->mismatch);
    if (is_same(their_side(&peer->mismatch), claim))
        return true;
    /* If it contradicts us where the disagreeing peer does not, the two have different states. */
    bool has_third_state = peer->mismatch.first_index > disagreeing->comparison.base_index &&
                           peer->mismatch.last_index <= disagreeing->comparison.last_equal;
    return is_same(peer->checksum_report, claim) && !has_third_state;
}

static void mark(struct zn_divergence *divergence, uint64_t index, struct zn_mismatch proof)
{
    if (divergence->alarm.index != 0)
        index = min(index, divergence->alarm.index);
    ZN_SOMETIMES(true, "a majority marks a replica as diverged");
    ZN_SOMETIMES(index <= divergence->replay.start.index, "a verdict is about an earlier process");
    divergence->alarm = (struct zn_alarm){
        .index = index,
        .is_diverged = true,
        .mismatches_n = 1,
        .mismatches = {proof},
        .cleared_index = divergence->alarm.cleared_index,
    };
}

static void judge(struct zn_divergence *divergence, const struct zn_roster *roster,
                  const struct zn_divergence_peer *disagreeing)
{
    if (disagreeing->mismatch.codes_only)
        return;
    uint64_t index = disagreeing->mismatch.last_index;
    int agreeing_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (!may_testify(divergence, roster, slot) || !sides_with(peer, disagreeing))
            continue;
        if (is_bisecting(divergence, roster, slot))
            continue;
        agreeing_n++;
        if (peer->mismatch.member_id != 0)
            index = min(index, peer->mismatch.last_index);
    }
    if (is_majority(roster, agreeing_n))
        mark(divergence, index, disagreeing->mismatch);
}

/* Rule 7: whether we have the results that this member's record contradicts. */
static bool shares_false_replay(const struct zn_divergence *divergence,
                                const struct zn_roster *roster, int slot)
{
    const struct zn_divergence_peer *peer = &divergence->peers[slot];
    const struct zn_mismatch *replay = &peer->question;
    return is_full_member(roster, slot) && peer->sender.replay == ZN_REPLAY_CONTRADICTED &&
           replay->member_id == ZN_OWN_RECORD &&
           is_alike(testify(divergence, replay), own_side(replay), replay->codes_only);
}

static void judge_by_records(struct zn_divergence *divergence, const struct zn_roster *roster)
{
    struct zn_mismatch proof = {0};
    int records_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!shares_false_replay(divergence, roster, slot))
            continue;
        records_n++;
        proof = divergence->peers[slot].question;
        proof.member_id = roster->replicas[slot].member.id;
    }
    bool is_unproven = records_n > 0 && proof.last_index >= divergence->unproven.first &&
                       proof.first_index <= divergence->unproven.last;
    ZN_SOMETIMES(is_unproven, "a member's record marks a replica that has none");
    if (is_unproven || is_majority(roster, records_n))
        mark(divergence, proof.last_index, proof);
}

void zn_divergence_abandon(struct zn_divergence *divergence, uint64_t index)
{
    if (divergence->alarm.is_diverged)
        return;
    ZN_SOMETIMES(true, "a state contains an entry that the log has lost");
    divergence->alarm = (struct zn_alarm){
        .index = index,
        .is_diverged = true,
        .cleared_index = divergence->alarm.cleared_index,
    };
}

/* ---- DISPUTED: rule 4 ---- */

/* Whether the disagreeing peer's mismatch no longer stands. Either it has replayed the entries with
 * our result, or it has cleared its alarm by rule 5 and a majority confirms our result. */
static bool is_withdrawn(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         const struct zn_divergence_peer *disagreeing)
{
    const struct zn_checksum_report own = own_side(&disagreeing->mismatch);
    if (disagreeing->comparison.first_divergent != 0)
        return false;
    bool codes_only = disagreeing->mismatch.codes_only;
    bool has_changed = !is_same(disagreeing->checksum_report, their_side(&disagreeing->mismatch));
    bool is_other_version = disagreeing->sender.version != divergence->chain.version;
    if (is_alike(disagreeing->checksum_report, own,
                 codes_only || (has_changed && is_other_version)))
        return true;
    int agreeing_n = is_full_member(roster, roster->self);
    for (int slot = 0; slot < roster->n; slot++)
        agreeing_n += may_testify(divergence, roster, slot) &&
                      is_alike(divergence->peers[slot].checksum_report, own, codes_only);
    return disagreeing->sender.cleared_index >= own.first_index && is_majority(roster, agreeing_n);
}

static bool still_opposes(const struct zn_divergence *divergence, const struct zn_roster *roster,
                          int slot)
{
    const struct zn_replica *replica = &roster->replicas[slot];
    const struct zn_divergence_peer *peer = &divergence->peers[slot];
    return has_state(replica) && replica->member.id == peer->mismatch.member_id &&
           !peer->sender.is_diverged && !is_withdrawn(divergence, roster, peer);
}

/* Whether a majority has our result. As in rule 3, that decides nothing between versions. */
static bool is_confirmed(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         const struct zn_mismatch *mismatch)
{
    int agreeing_n = is_full_member(roster, roster->self);
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        const struct zn_chain_comparison *comparison = &peer->comparison;
        if (peer->mismatch.member_id != 0)
            continue; /* it has another state, even if it has the same result for this entry */
        bool is_compared = !comparison->codes_only &&
                           comparison->base_index < mismatch->first_index &&
                           comparison->last_equal >= mismatch->last_index;
        agreeing_n += may_testify(divergence, roster, slot) &&
                      (is_compared || is_same(peer->checksum_report, own_side(mismatch)));
    }
    return !mismatch->codes_only && is_majority(roster, agreeing_n);
}

/* A restart loses the mismatches of the peers, but not those of the alarm. */
static void restore_mismatch(struct zn_divergence_peer *peer, const struct zn_alarm *alarm,
                             const struct zn_mismatch *mismatch, uint64_t now_us)
{
    note_mismatch(peer, *mismatch, now_us);
    if (is_same(own_side(&peer->mismatch), own_side(mismatch)))
        peer->is_outvoted |= alarm->index == 0 || mismatch->last_index < alarm->index;
}

static void add_disagreeing_peer(struct zn_alarm *alarm, const struct zn_divergence_peer *peer)
{
    const struct zn_mismatch *mismatch = &peer->mismatch;
    if (!peer->is_outvoted && (alarm->index == 0 || mismatch->last_index < alarm->index))
        alarm->index = mismatch->last_index;
    assert(alarm->mismatches_n <
           ZN_RAFT_MEMBERS_MAX); /* disagreeing peers are in the configuration */
    ZN_SOMETIMES(!peer->is_outvoted, "a divergence is disputed");
    ZN_SOMETIMES(peer->is_outvoted, "a majority outvotes a member that has no verdict");
    ZN_SOMETIMES(mismatch->codes_only, "two versions dispute a code");
    alarm->mismatches[alarm->mismatches_n++] = *mismatch;
}

static void update_dispute(struct zn_divergence *divergence, const struct zn_roster *roster,
                           uint64_t now_us)
{
    const struct zn_alarm *before = &divergence->alarm;
    /* Until the replay reaches the disputed entry, the configuration may be older than the dispute,
     * and lack the disagreeing peers. */
    uint64_t disputed_index = before->index;
    if (disputed_index == 0 && before->mismatches_n > 0)
        disputed_index = before->mismatches[0].last_index;
    if (before->is_diverged || divergence->chain.last_index < disputed_index)
        return;
    if (is_contradicted(divergence))
        return;
    struct zn_alarm alarm = {.cleared_index = before->cleared_index};
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_divergence_peer *peer = &divergence->peers[slot];
        for (uint32_t i = 0; i < before->mismatches_n; i++)
            if (before->mismatches[i].member_id == roster->replicas[slot].member.id)
                restore_mismatch(peer, before, &before->mismatches[i], now_us);
        if (!still_opposes(divergence, roster, slot))
            peer->mismatch = (struct zn_mismatch){0};
    }
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (peer->mismatch.member_id == 0)
            continue;
        peer->is_outvoted |= is_confirmed(divergence, roster, &peer->mismatch);
        if (now_us >= peer->dispute_us)
            add_disagreeing_peer(&alarm, peer);
    }
    if (before->index != 0 && alarm.index == 0)
        divergence->end = ZN_ALARM_END_PEERS_GONE;
    divergence->alarm = alarm;
}

void zn_divergence_conclude(struct zn_divergence *divergence, const struct zn_roster *roster)
{
    if (!zn_divergence_is_replaying(divergence) && has_state(zn_roster_self(roster)))
        update_dispute(divergence, roster, UINT64_MAX);
}

/* ---- the end of an alarm: rules 5 and 8 ---- */

static void end_alarm(struct zn_divergence *divergence, enum zn_alarm_end end)
{
    divergence->question = (struct zn_mismatch){0};
    for (int slot = 0; slot < divergence->peers_n; slot++)
        divergence->peers[slot].mismatch = (struct zn_mismatch){0};
    divergence->alarm = (struct zn_alarm){.cleared_index = divergence->alarm.cleared_index};
    divergence->end = end;
}

void zn_divergence_clear(struct zn_divergence *divergence, uint64_t chain_id, enum zn_alarm_end end)
{
    ZN_SOMETIMES(divergence->alarm.index != 0 && end == ZN_ALARM_END_STATE_REPLACED,
                 "a leader's snapshot ends an alarm");
    end_alarm(divergence, end);
    divergence->alarm.cleared_index =
        max(divergence->replay.start.index, divergence->chain.last_index);
    divergence->recheck = (struct zn_recheck){0};
    zn_recorded_free(&divergence->replay.recorded);
    zn_divergence_begin(divergence, chain_id, 0);
}

bool zn_divergence_may_be_corrected(const struct zn_divergence *divergence)
{
    const struct zn_recheck *recheck = &divergence->recheck;
    if (divergence->alarm.index == 0 || recheck->is_over)
        return false;
    for (uint32_t i = 0; i < recheck->n; i++)
        if (recheck->sums[i] != recheck->before[i].own_sum)
            return true;
    return replay_verdict(divergence) == ZN_REPLAY_CORRECTING;
}

/* The first entry that a majority has to confirm; 0: this replay can end no alarm. */
static uint64_t index_to_confirm(const struct zn_divergence *divergence)
{
    const struct zn_alarm *alarm = &divergence->alarm;
    uint64_t index = alarm->replay.first_index;
    if (alarm->index != 0 && !zn_divergence_may_be_corrected(divergence))
        return 0;
    if (alarm->index != 0 && (index == 0 || divergence->recheck.first_index < index))
        index = divergence->recheck.first_index;
    return index > divergence->replay.start.index ? index : 0;
}

static bool confirms(const struct zn_divergence *divergence, const struct zn_divergence_peer *peer,
                     uint64_t index)
{
    if (peer->sender.is_diverged || peer->sender.replay == ZN_REPLAY_CONTRADICTED)
        return false;
    if (!zn_comparison_agrees(&peer->comparison))
        return false;
    bool has_entry = peer->comparison.base_index < index;
    /* A peer with a difference may just have been marked DIVERGED by our record (rule 7). */
    if (replay_verdict(divergence) == ZN_REPLAY_CONTRADICTED)
        return has_entry && !peer->sender.has_difference;
    if (has_entry)
        return true;

    /* The comparison began after the entry. Accept the peer's checksum report if it matches our
     * replay: the peer may have replayed the entry under an alarm, too. Otherwise our replay must
     * match the disagreeing peers' checksums, which our alarm has kept. */
    const struct zn_recheck *recheck = &divergence->recheck;
    bool is_other_version = peer->sender.version != divergence->chain.version;
    struct zn_checksum_report replayed = own_side(&recheck->before[0]);
    replayed.sum = recheck->sums[0];
    if (is_alike(peer->checksum_report, replayed, is_other_version))
        return true;
    for (uint32_t i = 0; i < recheck->n; i++) {
        const struct zn_mismatch *c = &recheck->before[i];
        if (zn_checksum_difference(recheck->sums[i], c->their_sum,
                                   c->codes_only || is_other_version) != 0)
            return false;
    }
    return true;
}

static void end_alarm_if_corrected(struct zn_divergence *divergence, const struct zn_roster *roster)
{
    uint64_t index = index_to_confirm(divergence);
    if (index == 0)
        return;
    int agreeing_n = is_full_member(roster, roster->self) &&
                     replay_verdict(divergence) != ZN_REPLAY_CONTRADICTED;
    bool has_valid_codes = !divergence->recheck.has_changed_code;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (slot == roster->self || !is_full_member(roster, slot) ||
            !confirms(divergence, peer, index))
            continue;
        agreeing_n++;
        has_valid_codes |= peer->sender.replay == ZN_REPLAY_AGREES;
    }
    if (!is_majority(roster, agreeing_n) || !has_valid_codes)
        return;
    ZN_SOMETIMES(true, "a replay that a majority confirms ends an alarm");
    if (is_contradicted(divergence))
        zn_replay_check_give_way(&divergence->replay);
    divergence->recheck.is_over = true;
    end_alarm(divergence, ZN_ALARM_END_CORRECTED);
}

/* ---- the alarm on disk: rule 5 ---- */

bool zn_divergence_must_save(const struct zn_divergence *divergence)
{
    const struct zn_alarm *a = &divergence->alarm;
    const struct zn_alarm *b = &divergence->saved;
    if (a->index != b->index || a->is_diverged != b->is_diverged ||
        a->mismatches_n != b->mismatches_n || a->cleared_index != b->cleared_index)
        return true;
    return memcmp(&a->replay, &b->replay, sizeof a->replay) != 0 ||
           memcmp(a->mismatches, b->mismatches, a->mismatches_n * sizeof *a->mismatches) != 0;
}

void zn_divergence_saved(struct zn_divergence *divergence, const struct zn_alarm *alarm)
{
    divergence->saved = *alarm;
    divergence->next_round_us = 0; /* start a round now, to tell the peers */
}

/* ---- events ---- */

void zn_divergence_tick(struct zn_divergence *divergence, const struct zn_roster *roster,
                        uint64_t now_us)
{
    if (now_us < divergence->next_round_us || !has_state(zn_roster_self(roster)))
        return;
    if (zn_divergence_is_replaying(divergence))
        return;
    divergence->round_us = now_us;
    divergence->next_round_us = now_us + ROUND_US;
    update_dispute(divergence, roster, now_us);
    start_round(divergence, roster);
}

void zn_divergence_hurry(struct zn_divergence *divergence)
{
    divergence->next_round_us =
        min(divergence->next_round_us, divergence->round_us + HURRIED_ROUND_US);
}

static void hear(struct zn_divergence_peer *peer, const struct zn_checksum_sender *sender)
{
    if (sender->chain_id != peer->sender.chain_id)
        peer->comparison = (struct zn_chain_comparison){0};
    if (sender->is_diverged)
        peer->mismatch = (struct zn_mismatch){0};
    peer->sender = *sender;
}

/* A member says that we have contradicted it. Ignore the claim if our own checksum refutes it:
 * otherwise one faulty member could have all others marked DIVERGED. */
static void hear_accusation(struct zn_divergence *divergence, const struct zn_roster *roster,
                            int from, const struct zn_mismatch *theirs, uint64_t now_us)
{
    if (theirs->first_index <= divergence->alarm.cleared_index ||
        theirs->last_index > divergence->chain.last_index)
        return;
    const struct zn_checksum_report known = testify(divergence, theirs);
    if (known.last_index != 0 && !is_alike(known, their_side(theirs), theirs->codes_only))
        return;
    const struct zn_mismatch ours = {
        .member_id = roster->replicas[from].member.id,
        .first_index = theirs->first_index,
        .last_index = theirs->last_index,
        .own_sum = theirs->their_sum,
        .their_sum = theirs->own_sum,
        .codes_only = theirs->codes_only,
    };
    note_mismatch(&divergence->peers[from], ours, now_us + DISPUTE_AFTER_US);
}

void zn_divergence_receive_request(struct zn_divergence *divergence, const struct zn_roster *roster,
                                   int from, const struct zn_checksum_request *request,
                                   uint64_t now_us)
{
    struct zn_divergence_peer *peer = &divergence->peers[from];
    hear(peer, &request->sender);
    peer->response_index = request->index;
    /* The previous request is still unanswered, so answer with what is applied. Otherwise a replica
     * that lags by more than a round would never answer. */
    if (peer->is_response_due)
        peer->response_index = min(request->index, divergence->chain.last_index);
    peer->is_response_due = true;
    peer->question = request->question;
    if (zn_divergence_is_replaying(divergence) || is_contradicted(divergence))
        return;
    uint64_t accused_id = request->question.member_id;
    if (accused_id != 0 && accused_id == zn_roster_self(roster)->member_id &&
        may_testify(divergence, roster, from))
        hear_accusation(divergence, roster, from, &request->question, now_us);
}

static void continue_comparison(struct zn_divergence *divergence, const struct zn_roster *roster,
                                int from, const struct zn_checksum_response *response,
                                uint64_t now_us)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    struct zn_divergence_peer *peer = &divergence->peers[from];
    struct zn_chain_comparison *comparison = &peer->comparison;
    if (!zn_chain_covers(chain, response->index))
        return;
    bool was_found =
        comparison->first_divergent != 0 && zn_comparison_next_probe(chain, comparison) == 0;
    bool was_of_codes = comparison->codes_only;
    zn_comparison_continue(comparison, chain, response);
    if (was_of_codes && !comparison->codes_only)
        request_next(divergence, peer);
    if (comparison->first_divergent == 0)
        return;

    if (may_testify(divergence, roster, from) && !is_contradicted(divergence))
        note_mismatch(peer, zn_comparison_mismatch(comparison, roster->replicas[from].member.id),
                      now_us + DISPUTE_AFTER_US);
    uint64_t probe = zn_comparison_next_probe(chain, comparison);
    /* A mismatch between versions marks nobody (rule 3), so dispute it at once. */
    if (comparison->codes_only && probe == 0 && !was_found) {
        peer->dispute_us = now_us;
        zn_divergence_hurry(divergence);
    }
    if (probe != 0)
        request(peer, probe);
    else if (!was_found && divergence->alarm.index == 0)
        divergence->keep_index = comparison->first_divergent;
}

void zn_divergence_receive_response(struct zn_divergence *divergence,
                                    const struct zn_roster *roster, int from,
                                    const struct zn_checksum_response *response, uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    struct zn_divergence_peer *peer = &divergence->peers[from];
    hear(peer, &response->sender);
    if (!is_full_member(roster, from) || zn_divergence_is_replaying(divergence))
        return;
    peer->incarnation = roster->replicas[from].incarnation;
    /* The peer's version does not matter: checksum report counts only if it equals one side's
     * sum. */
    peer->checksum_report = response->checksum_report;
    if (peer->comparison.has_offset)
        continue_comparison(divergence, roster, from, response, now_us);
    else
        begin_comparison(divergence, peer, response);
    end_alarm_if_corrected(divergence, roster);
    if (is_contradicted(divergence))
        return;
    for (int slot = 0; slot < roster->n && !divergence->alarm.is_diverged; slot++)
        if (divergence->peers[slot].mismatch.member_id != 0)
            judge(divergence, roster, &divergence->peers[slot]);
}

/* ---- questions of the driver ---- */

static bool has_mismatch(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         int slot)
{
    uint64_t member_id = divergence->peers[slot].mismatch.member_id;
    return member_id != 0 && member_id == roster->replicas[slot].member.id;
}

static bool has_difference(const struct zn_divergence *divergence, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (has_mismatch(divergence, roster, slot))
            return true;
    return zn_alarm_state(&divergence->alarm) != ZN_DIVERGENCE_CONSISTENT;
}

bool zn_divergence_may_share(const struct zn_divergence *divergence, const struct zn_roster *roster,
                             uint64_t index)
{
    if (divergence->alarm.is_diverged || divergence->saved.is_diverged)
        return false;
    /* A state on disk may be ahead of its snapshot. */
    uint64_t state_index = max(index, divergence->replay.start.index);
    if (is_contradicted(divergence) && state_index >= divergence->alarm.replay.first_index)
        return false;
    if (divergence->alarm.index != 0)
        return index < divergence->alarm.index;
    for (int slot = 0; slot < roster->n && !is_contradicted(divergence); slot++)
        if (has_mismatch(divergence, roster, slot) && !divergence->peers[slot].is_outvoted)
            return false;
    return true;
}

bool zn_divergence_is_comparing(const struct zn_divergence *divergence,
                                const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_chain_comparison *comparison = &divergence->peers[slot].comparison;
        if (!runs(roster, slot) || !may_testify(divergence, roster, slot))
            continue;
        bool is_behind = comparison->first_divergent == 0 &&
                         comparison->last_equal < divergence->chain.last_index;
        if (is_behind || is_bisecting(divergence, roster, slot))
            return true;
    }
    return false;
}

bool zn_divergence_is_at_rest(const struct zn_divergence *divergence,
                              const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (slot == roster->self || !runs(roster, slot) || !is_full_member(roster, slot) ||
            !roster->replicas[slot].is_listed)
            continue;
        if (peer->is_request_due || peer->is_response_due || peer->sender.has_difference ||
            peer->incarnation != roster->replicas[slot].incarnation)
            return false;
    }
    return !zn_divergence_is_replaying(divergence) && !zn_divergence_must_save(divergence) &&
           !zn_divergence_is_comparing(divergence, roster) &&
           !zn_divergence_is_suspect(divergence, roster);
}

bool zn_divergence_owes_response(const struct zn_divergence *divergence,
                                 const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (divergence->peers[slot].is_response_due)
            return true;
    return false;
}

bool zn_divergence_is_suspect(const struct zn_divergence *divergence,
                              const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        /* A DIVERGED member casts doubt on our state too: the majority may be running a bad
         * release. */
        bool is_outvoted = is_full_member(roster, slot) && runs(roster, slot) &&
                           divergence->peers[slot].sender.is_diverged;
        if (is_outvoted || shares_false_replay(divergence, roster, slot))
            return true;
    }
    return has_difference(divergence, roster);
}

bool zn_divergence_is_unanimous(const struct zn_divergence *divergence,
                                const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (slot == roster->self || !has_state(replica))
            continue;
        if (replica->is_up && peer->sender.has_difference)
            return false;
        bool is_compared =
            peer->incarnation == replica->incarnation && zn_comparison_agrees(&peer->comparison);
        if (is_full_member(roster, slot) && !is_compared)
            return false;
    }
    return !zn_divergence_is_replaying(divergence) && !has_difference(divergence, roster);
}

/* ---- actions ---- */

bool zn_divergence_next_message(struct zn_divergence *divergence, const struct zn_roster *roster,
                                int to, struct zn_protocol_message *m)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    struct zn_divergence_peer *peer = &divergence->peers[to];
    if (!(peer->is_request_due || peer->is_response_due) || zn_divergence_is_replaying(divergence))
        return false;
    /* Judge here, not on receipt: the entries may have been applied since the request came. */
    if (peer->question.member_id == ZN_OWN_RECORD && !divergence->alarm.is_diverged &&
        !is_contradicted(divergence))
        judge_by_records(divergence, roster);
    const struct zn_checksum_sender self = {
        .chain_id = divergence->chain_id,
        .is_diverged = divergence->saved.is_diverged,
        .version = chain->version,
        .cleared_index = divergence->alarm.cleared_index,
        .version_index = chain->version_index,
        .has_difference = has_difference(divergence, roster) || divergence->saved.is_diverged,
        .replay = replay_verdict(divergence),
    };
    if (peer->is_request_due) {
        peer->is_request_due = false;
        m->type = ZN_PROTOCOL_MSG_CHECKSUM;
        m->checksum = (struct zn_checksum_request){
            .sender = self,
            .index = peer->request_index,
            .question = divergence->question,
        };
        return true;
    }
    uint64_t index = max(peer->response_index, chain->first_index);
    if (!peer->is_response_due || !zn_chain_covers(chain, index))
        return false;
    peer->is_response_due = false;
    m->type = ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE;
    m->checksum_response = (struct zn_checksum_response){
        .sender = self,
        .first_index = chain->first_index,
        .index = index,
        .sum = zn_chain_sum_at(chain, index),
        .checksum_report = testify(divergence, &peer->question),
    };
    return true;
}

uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence)
{
    uint64_t index = divergence->keep_index;
    divergence->keep_index = 0;
    return index;
}
