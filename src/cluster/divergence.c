/* SPDX-License-Identifier: MIT */
#include "cluster/divergence.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"

#define RING_SUMS (ZN_RAFT_CHECKSUMS_KEPT + 1)
#define ROUND_US ZN_SECOND
/* Rule 4: time for the opponent to have a round of its own, and to tell us the result. */
#define DISPUTE_AFTER_US (3 * ROUND_US)

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }

enum zn_divergence_state zn_alarm_state(const struct zn_alarm *alarm)
{
    if (alarm->is_diverged)
        return ZN_DIVERGENCE_DIVERGED;
    return alarm->index != 0 ? ZN_DIVERGENCE_DISPUTED : ZN_DIVERGENCE_CONSISTENT;
}

void zn_divergence_init(struct zn_divergence *divergence, const struct zn_alarm *saved)
{
    divergence->alarm = *saved;
    divergence->saved = *saved;
}

void zn_divergence_forget(struct zn_divergence *divergence, int slot)
{
    divergence->peers[slot] = (struct zn_divergence_peer){0};
}

static bool is_full_member(const struct zn_roster *roster, int slot)
{
    return roster->replicas[slot].member.role == ZMQNET_ROLE_MEMBER;
}

static bool has_state(const struct zn_replica *replica)
{
    return replica->member.role != ZMQNET_ROLE_NONE && replica->member.role != ZMQNET_ROLE_WITNESS;
}

/* ---- the chain: rule 1 ---- */

void zn_divergence_applied(struct zn_divergence *divergence, uint64_t index, uint64_t sum)
{
    struct zn_checksum_chain *chain = &divergence->chain;
    chain->sums[index % RING_SUMS] = sum;
    chain->last_index = index;
    if (index > chain->first_index + ZN_RAFT_CHECKSUMS_KEPT)
        chain->first_index = index - ZN_RAFT_CHECKSUMS_KEPT;
}

static void restart_comparisons(struct zn_divergence *divergence, uint64_t chain_id)
{
    divergence->chain.id = chain_id;
    for (int slot = 0; slot < ZN_REPLICAS_MAX; slot++)
        divergence->peers[slot].comparison = (struct zn_chain_comparison){0};
}

void zn_divergence_begin_chain(struct zn_divergence *divergence, uint64_t chain_id, uint64_t index,
                               uint64_t on_disk_index, uint64_t sum)
{
    restart_comparisons(divergence, chain_id);
    divergence->chain.first_index = max(max(index, on_disk_index), divergence->alarm.cleared_index);
    zn_divergence_applied(divergence, index, sum);
}

static bool covers(const struct zn_checksum_chain *chain, uint64_t index)
{
    return chain->first_index <= index && index <= chain->last_index;
}

static uint64_t sum_at(const struct zn_checksum_chain *chain, uint64_t index)
{
    assert(covers(chain, index));
    return chain->sums[index % RING_SUMS];
}

/* ---- comparing two chains: rule 2 ---- */

/* As early as possible, but the ring must not have dropped it when the answer comes. The first try
 * of a round shows how far the ring moves meanwhile. */
static uint64_t index_for_offset(const struct zn_divergence *divergence)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t moved = chain->last_index - min(divergence->round_index, chain->last_index);
    uint64_t reach = ZN_RAFT_CHECKSUMS_KEPT - min(4 * moved, ZN_RAFT_CHECKSUMS_KEPT / 2);
    return max(chain->first_index, chain->last_index - min(reach, chain->last_index));
}

/* The next index of the bisection; 0: it has ended, or a ring has dropped what it needs. */
static uint64_t index_to_probe(const struct zn_checksum_chain *chain,
                               const struct zn_chain_comparison *comparison)
{
    if (comparison->first_divergent <= comparison->last_equal + 1)
        return 0;
    uint64_t span = comparison->first_divergent - comparison->last_equal;
    uint64_t oldest = max(chain->first_index, comparison->their_first_index);
    uint64_t index = max(comparison->last_equal + span / 2, oldest);
    return index < comparison->first_divergent ? index : 0;
}

static void request(struct zn_divergence_peer *peer, uint64_t index)
{
    peer->is_request_due = true;
    peer->request_index = index;
}

/* The response may be to a request for the member's former chain. An offset from that late an index
 * would hide all entries before it. */
static void begin_comparison(struct zn_divergence *divergence, struct zn_divergence_peer *peer,
                             const struct zn_checksum_response *response)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t index = response->index;
    uint64_t wanted_index = index_for_offset(divergence);
    if (!covers(chain, index) || index > max(wanted_index, response->first_index)) {
        if (!peer->has_retried)
            request(peer, wanted_index);
        peer->has_retried = true;
        return;
    }
    peer->comparison = (struct zn_chain_comparison){
        .has_offset = true,
        .base_index = index,
        .offset = sum_at(chain, index) - response->sum,
        .index = index,
        .last_equal = index,
        .last_equal_sum = sum_at(chain, index),
    };
    if (divergence->round_index > index)
        request(peer, divergence->round_index);
}

static void compare(struct zn_chain_comparison *comparison, uint64_t index, uint64_t own_sum,
                    uint64_t their_sum)
{
    uint64_t drift = own_sum - their_sum - comparison->offset;
    if (index > comparison->index) {
        comparison->index = index;
        comparison->recent_drift = drift - comparison->drift;
        comparison->drift = drift;
    }
    bool is_known = index <= comparison->last_equal ||
                    (comparison->first_divergent != 0 && index >= comparison->first_divergent);
    if (is_known)
        return;
    if (drift == 0) {
        comparison->last_equal = index;
        comparison->last_equal_sum = own_sum;
    } else {
        comparison->first_divergent = index;
        comparison->first_divergent_sum = own_sum;
        comparison->first_drift = drift;
    }
}

static struct zn_contradiction contradiction_of(const struct zn_chain_comparison *comparison,
                                                uint64_t member_id)
{
    uint64_t own_sum = comparison->first_divergent_sum - comparison->last_equal_sum;
    return (struct zn_contradiction){
        .member_id = member_id,
        .first_index = comparison->last_equal + 1,
        .last_index = comparison->first_divergent,
        .own_sum = own_sum,
        .their_sum = own_sum - comparison->first_drift,
    };
}

/* Keeps the earlier one, or else the narrower one. */
static void note_contradiction(struct zn_divergence_peer *peer, struct zn_contradiction found,
                               uint64_t dispute_us)
{
    assert(zn_contradiction_is_valid(&found));
    const struct zn_contradiction *known = &peer->contradiction;
    bool is_new = known->member_id != found.member_id;
    peer->dispute_us = is_new ? dispute_us : min(peer->dispute_us, dispute_us);
    if (is_new || found.last_index < known->last_index ||
        (found.last_index == known->last_index && found.first_index > known->first_index))
        peer->contradiction = found;
}

/* A question and a verdict should name one entry, and so wait for this. */
static bool is_bisecting(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         int slot)
{
    return roster->replicas[slot].is_up &&
           index_to_probe(&divergence->chain, &divergence->peers[slot].comparison) != 0;
}

/* Contradictions take turns. */
static struct zn_contradiction next_question(struct zn_divergence *divergence,
                                             const struct zn_roster *roster)
{
    for (int i = 0; i < roster->n; i++) {
        int slot = (divergence->question_slot + 1) % roster->n;
        divergence->question_slot = slot;
        if (divergence->peers[slot].contradiction.member_id != 0 &&
            !is_bisecting(divergence, roster, slot))
            return divergence->peers[slot].contradiction;
    }
    return (struct zn_contradiction){0};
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
        if (slot == roster->self || !is_full_member(roster, slot))
            continue;
        /* So an idle log sends nothing. Otherwise the messages also say who is DIVERGED. */
        bool is_settled =
            comparison->last_equal >= chain->last_index && !has_alarm && !has_question;
        /* Nobody asks an observer, so no request would tell it of the new chain. */
        bool has_restarted = peer->incarnation != roster->replicas[slot].incarnation;
        peer->has_retried = false;
        if (!comparison->has_offset)
            request(peer, index_for_offset(divergence));
        else if (!is_settled || has_restarted)
            request(peer, divergence->round_index);
    }
}

/* ---- DIVERGED: rule 3 ---- */

static bool may_testify(const struct zn_divergence *divergence, const struct zn_roster *roster,
                        int slot)
{
    return slot != roster->self && is_full_member(roster, slot) &&
           !divergence->peers[slot].sender.is_diverged;
}

static bool is_majority(const struct zn_roster *roster, int n)
{
    int members_n = 0;
    for (int slot = 0; slot < roster->n; slot++)
        members_n += is_full_member(roster, slot);
    return n > members_n / 2;
}

static struct zn_testimony own_side(const struct zn_contradiction *c)
{
    return (struct zn_testimony){c->first_index, c->last_index, c->own_sum};
}

static struct zn_testimony their_side(const struct zn_contradiction *c)
{
    return (struct zn_testimony){c->first_index, c->last_index, c->their_sum};
}

static bool is_same(struct zn_testimony a, struct zn_testimony b)
{
    return a.first_index == b.first_index && a.last_index == b.last_index && a.sum == b.sum;
}

/* The alarm comes first: a restart may have lost the entries, or have replayed them otherwise. */
static struct zn_testimony testify(const struct zn_divergence *divergence,
                                   const struct zn_contradiction *question)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    uint64_t first = question->first_index;
    uint64_t last = question->last_index;
    for (uint32_t i = 0; i < divergence->alarm.opponents_n; i++) {
        const struct zn_contradiction *recorded = &divergence->alarm.opponents[i];
        if (recorded->first_index == first && recorded->last_index == last)
            return own_side(recorded);
    }
    if (question->member_id == 0 || !covers(chain, first - 1) || !covers(chain, last))
        return (struct zn_testimony){0};
    return (struct zn_testimony){first, last, sum_at(chain, last) - sum_at(chain, first - 1)};
}

/* For a load under which the rings drop an entry before anybody can testify. The drift is equal if
 * both comparisons began before the divergence; the recent drift if entries go on diverging. */
static bool drift_alike(const struct zn_chain_comparison *a, const struct zn_chain_comparison *b)
{
    if (a->index != b->index)
        return false;
    if (a->drift != 0 && a->drift == b->drift)
        return true;
    return a->recent_drift != 0 && a->recent_drift == b->recent_drift;
}

/* Whether the peer contradicts us in the same way as the opponent. */
static bool sides_with(const struct zn_divergence_peer *peer,
                       const struct zn_divergence_peer *opponent)
{
    if (drift_alike(&peer->comparison, &opponent->comparison))
        return true;
    const struct zn_testimony claim = their_side(&opponent->contradiction);
    if (is_same(their_side(&peer->contradiction), claim))
        return true;
    /* If it contradicts us where the opponent does not, the two have different states. */
    bool has_third_state = peer->contradiction.first_index > opponent->comparison.base_index &&
                           peer->contradiction.last_index <= opponent->comparison.last_equal;
    return is_same(peer->testimony, claim) && !has_third_state;
}

static void judge(struct zn_divergence *divergence, const struct zn_roster *roster,
                  const struct zn_divergence_peer *opponent)
{
    uint64_t index = opponent->contradiction.last_index;
    int agreeing_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_divergence_peer *peer = &divergence->peers[slot];
        if (!may_testify(divergence, roster, slot) || !sides_with(peer, opponent))
            continue;
        if (is_bisecting(divergence, roster, slot))
            continue;
        agreeing_n++;
        if (peer->contradiction.member_id != 0)
            index = min(index, peer->contradiction.last_index);
    }
    if (!is_majority(roster, agreeing_n))
        return;
    if (divergence->alarm.index != 0)
        index = min(index, divergence->alarm.index);
    ZN_SOMETIMES(true, "a majority marks a replica as diverged");
    ZN_SOMETIMES(index <= divergence->chain.first_index, "a verdict outlives the chain of sums");
    divergence->alarm = (struct zn_alarm){
        .index = index, .is_diverged = true, .cleared_index = divergence->alarm.cleared_index};
}

/* ---- DISPUTED: rule 4 ---- */

/* The opponent has applied the entries anew, as we did, and has no record of anything else. Or rule
 * 5 has ended its part, and a majority says that ours is the right one. */
static bool is_withdrawn(const struct zn_divergence *divergence, const struct zn_roster *roster,
                         const struct zn_divergence_peer *opponent)
{
    const struct zn_testimony own = own_side(&opponent->contradiction);
    if (opponent->comparison.first_divergent != 0)
        return false;
    if (is_same(opponent->testimony, own))
        return true;
    int agreeing_n = is_full_member(roster, roster->self);
    for (int slot = 0; slot < roster->n; slot++)
        agreeing_n += may_testify(divergence, roster, slot) &&
                      is_same(divergence->peers[slot].testimony, own);
    return opponent->sender.cleared_index >= own.first_index && is_majority(roster, agreeing_n);
}

static bool still_opposes(const struct zn_divergence *divergence, const struct zn_roster *roster,
                          int slot)
{
    const struct zn_replica *replica = &roster->replicas[slot];
    const struct zn_divergence_peer *peer = &divergence->peers[slot];
    return has_state(replica) && replica->member.id == peer->contradiction.member_id &&
           !peer->sender.is_diverged && !is_withdrawn(divergence, roster, peer);
}

static void add_opponent(struct zn_alarm *alarm, const struct zn_contradiction *contradiction)
{
    if (alarm->index == 0 || contradiction->last_index < alarm->index)
        alarm->index = contradiction->last_index;
    assert(alarm->opponents_n < ZN_RAFT_MEMBERS_MAX); /* all are in the configuration */
    ZN_SOMETIMES(true, "a divergence is disputed");
    alarm->opponents[alarm->opponents_n++] = *contradiction;
}

static void update_dispute(struct zn_divergence *divergence, const struct zn_roster *roster,
                           uint64_t now_us)
{
    const struct zn_alarm *before = &divergence->alarm;
    /* Until the replica has got that far again, its configuration may be from before the
     * dispute. */
    if (before->is_diverged || divergence->chain.last_index < before->index)
        return;
    struct zn_alarm alarm = {.cleared_index = before->cleared_index};
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_divergence_peer *peer = &divergence->peers[slot];
        for (uint32_t i = 0; i < before->opponents_n; i++) /* it may be from before a restart */
            if (before->opponents[i].member_id == roster->replicas[slot].member.id)
                note_contradiction(peer, before->opponents[i], now_us);
        if (!still_opposes(divergence, roster, slot))
            peer->contradiction = (struct zn_contradiction){0};
        else if (now_us >= peer->dispute_us)
            add_opponent(&alarm, &peer->contradiction);
    }
    if (before->index != 0 && alarm.index == 0)
        divergence->end = ZN_ALARM_END_OPPONENTS_GONE;
    divergence->alarm = alarm;
}

/* ---- the alarm on disk: rule 5 ---- */

void zn_divergence_clear(struct zn_divergence *divergence, uint64_t chain_id, enum zn_alarm_end end)
{
    struct zn_checksum_chain *chain = &divergence->chain;
    chain->first_index = max(chain->first_index, chain->last_index);
    divergence->question = (struct zn_contradiction){0};
    restart_comparisons(divergence, chain_id);
    for (int slot = 0; slot < ZN_REPLICAS_MAX; slot++)
        divergence->peers[slot].contradiction = (struct zn_contradiction){0};
    ZN_SOMETIMES(divergence->alarm.index != 0 && end == ZN_ALARM_END_STATE_REPLACED,
                 "a leader's snapshot ends an alarm");
    divergence->alarm = (struct zn_alarm){.cleared_index = chain->first_index};
    divergence->end = end;
}

bool zn_divergence_must_save(const struct zn_divergence *divergence)
{
    const struct zn_alarm *a = &divergence->alarm;
    const struct zn_alarm *b = &divergence->saved;
    if (a->index != b->index || a->is_diverged != b->is_diverged ||
        a->opponents_n != b->opponents_n || a->cleared_index != b->cleared_index)
        return true;
    return memcmp(a->opponents, b->opponents, a->opponents_n * sizeof *a->opponents) != 0;
}

void zn_divergence_saved(struct zn_divergence *divergence, const struct zn_alarm *alarm)
{
    divergence->saved = *alarm;
    divergence->next_round_us = 0; /* which tells the others */
}

/* ---- events ---- */

void zn_divergence_tick(struct zn_divergence *divergence, const struct zn_roster *roster,
                        uint64_t now_us)
{
    if (now_us < divergence->next_round_us || !has_state(zn_roster_self(roster)))
        return;
    divergence->next_round_us = now_us + ROUND_US;
    update_dispute(divergence, roster, now_us);
    start_round(divergence, roster);
}

static void hear(struct zn_divergence_peer *peer, const struct zn_checksum_sender *sender)
{
    if (sender->chain_id != peer->sender.chain_id)
        peer->comparison = (struct zn_chain_comparison){0};
    if (sender->is_diverged)
        peer->contradiction = (struct zn_contradiction){0};
    peer->sender = *sender;
}

/* A member says that we have contradicted it. That is believed only if we know no better: otherwise
 * one faulty member could have all others marked. */
static void hear_accusation(struct zn_divergence *divergence, const struct zn_roster *roster,
                            int from, const struct zn_contradiction *theirs, uint64_t now_us)
{
    if (theirs->first_index <= divergence->alarm.cleared_index ||
        theirs->last_index > divergence->chain.last_index)
        return;
    if (is_same(testify(divergence, theirs), own_side(theirs)))
        return;
    const struct zn_contradiction ours = {
        .member_id = roster->replicas[from].member.id,
        .first_index = theirs->first_index,
        .last_index = theirs->last_index,
        .own_sum = theirs->their_sum,
        .their_sum = theirs->own_sum,
    };
    note_contradiction(&divergence->peers[from], ours, now_us + DISPUTE_AFTER_US);
}

void zn_divergence_receive_request(struct zn_divergence *divergence, const struct zn_roster *roster,
                                   int from, const struct zn_checksum_request *request,
                                   uint64_t now_us)
{
    struct zn_divergence_peer *peer = &divergence->peers[from];
    hear(peer, &request->sender);
    peer->response_index = request->index;
    /* Otherwise a replica that lags by more than a round would never answer. */
    if (peer->is_response_due)
        peer->response_index = min(request->index, divergence->chain.last_index);
    peer->is_response_due = true;
    peer->question = request->question;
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
    if (!covers(chain, response->index))
        return;
    bool was_found = comparison->first_divergent != 0 && index_to_probe(chain, comparison) == 0;
    comparison->their_first_index = response->first_index;
    compare(comparison, response->index, sum_at(chain, response->index), response->sum);
    if (comparison->first_divergent == 0)
        return;

    if (may_testify(divergence, roster, from))
        note_contradiction(peer, contradiction_of(comparison, roster->replicas[from].member.id),
                           now_us + DISPUTE_AFTER_US);
    uint64_t probe = index_to_probe(chain, comparison);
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
    if (!is_full_member(roster, from))
        return;
    peer->incarnation = roster->replicas[from].incarnation;
    /* Of any version: it counts only if it equals one side's sum. */
    peer->testimony = response->testimony;
    if (peer->comparison.has_offset)
        continue_comparison(divergence, roster, from, response, now_us);
    else if (response->sender.version == divergence->version)
        begin_comparison(divergence, peer, response);
    for (int slot = 0; slot < roster->n && !divergence->alarm.is_diverged; slot++)
        if (divergence->peers[slot].contradiction.member_id != 0)
            judge(divergence, roster, &divergence->peers[slot]);
}

/* ---- actions ---- */

bool zn_divergence_may_share(const struct zn_divergence *divergence, const struct zn_roster *roster,
                             uint64_t index)
{
    if (divergence->alarm.is_diverged || divergence->saved.is_diverged)
        return false;
    if (divergence->alarm.index != 0)
        return index < divergence->alarm.index;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_contradiction *contradiction = &divergence->peers[slot].contradiction;
        if (contradiction->member_id != 0 &&
            contradiction->member_id == roster->replicas[slot].member.id)
            return false;
    }
    return true;
}

bool zn_divergence_next_message(struct zn_divergence *divergence, int to,
                                struct zn_cluster_message *m)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    struct zn_divergence_peer *peer = &divergence->peers[to];
    const struct zn_checksum_sender self = {chain->id, divergence->saved.is_diverged,
                                            divergence->version, divergence->alarm.cleared_index};
    if (peer->is_request_due) {
        peer->is_request_due = false;
        m->type = ZN_CLUSTER_MSG_CHECKSUM;
        m->checksum = (struct zn_checksum_request){
            .sender = self,
            .index = peer->request_index,
            .question = divergence->question,
        };
        return true;
    }
    uint64_t index = max(peer->response_index, chain->first_index);
    if (!peer->is_response_due || !covers(chain, index))
        return false;
    peer->is_response_due = false;
    m->type = ZN_CLUSTER_MSG_CHECKSUM_RESPONSE;
    m->checksum_response = (struct zn_checksum_response){
        .sender = self,
        .first_index = chain->first_index,
        .index = index,
        .sum = sum_at(chain, index),
        .testimony = testify(divergence, &peer->question),
    };
    return true;
}

uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence)
{
    uint64_t index = divergence->keep_index;
    divergence->keep_index = 0;
    return index;
}
