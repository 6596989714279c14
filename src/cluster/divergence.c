/* SPDX-License-Identifier: MIT */
#include "cluster/divergence.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"

#define ROUND_US ZN_SECOND
/* Rule 4: time for the opponent to have a round of its own, and to tell us the result. */
#define DISPUTE_AFTER_US (3 * ROUND_US)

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
    chain->sums[index % ZN_RAFT_CHECKSUMS_KEPT] = sum;
    chain->last_index = index;
    if (index >= chain->first_index + ZN_RAFT_CHECKSUMS_KEPT)
        chain->first_index = index - ZN_RAFT_CHECKSUMS_KEPT + 1;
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
    divergence->chain.first_index = on_disk_index > index ? on_disk_index : index;
    zn_divergence_applied(divergence, index, sum);
}

static bool covers(const struct zn_checksum_chain *chain, uint64_t index)
{
    return chain->first_index <= index && index <= chain->last_index;
}

static uint64_t sum_at(const struct zn_checksum_chain *chain, uint64_t index)
{
    assert(covers(chain, index));
    return chain->sums[index % ZN_RAFT_CHECKSUMS_KEPT];
}

/* ---- comparing two chains: rule 2 ---- */

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* As early as possible, but the ring must not have dropped it when the answer comes. */
static uint64_t index_for_offset(const struct zn_checksum_chain *chain)
{
    if (chain->last_index < chain->first_index + ZN_RAFT_CHECKSUMS_KEPT / 2)
        return chain->first_index;
    return chain->last_index - ZN_RAFT_CHECKSUMS_KEPT / 2;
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

static void compare(struct zn_chain_comparison *comparison, uint64_t index, uint64_t offset)
{
    if (!comparison->has_offset) {
        comparison->has_offset = true;
        comparison->offset = offset;
        comparison->index = index;
        comparison->last_equal = index;
        return;
    }
    uint64_t drift = offset - comparison->offset;
    if (index > comparison->index) {
        comparison->index = index;
        comparison->recent_drift = drift - comparison->drift;
        comparison->drift = drift;
    }
    bool is_known = index <= comparison->last_equal ||
                    (comparison->first_divergent != 0 && index >= comparison->first_divergent);
    if (is_known)
        return;
    if (drift == 0)
        comparison->last_equal = index;
    else
        comparison->first_divergent = index;
}

static void request(struct zn_divergence_peer *peer, uint64_t index)
{
    peer->is_request_due = true;
    peer->request_index = index;
}

static void start_round(struct zn_divergence *divergence, const struct zn_roster *roster)
{
    const struct zn_checksum_chain *chain = &divergence->chain;
    bool has_alarm = divergence->saved.index != 0;
    divergence->round_index = chain->last_index;
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_divergence_peer *peer = &divergence->peers[slot];
        const struct zn_chain_comparison *comparison = &peer->comparison;
        if (slot == roster->self || !is_full_member(roster, slot))
            continue;
        /* So an idle log sends nothing. Otherwise the messages also say who is DIVERGED. */
        bool is_settled = comparison->last_equal >= chain->last_index && !has_alarm &&
                          peer->contradiction.index == 0;
        if (!comparison->has_offset)
            request(peer, index_for_offset(chain));
        else if (!is_settled)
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

/* Whether two members contradict us in the same way. The drift shows that if both comparisons began
 * before the divergence; the recent drift if one began later, and entries go on diverging. */
static bool agree(const struct zn_chain_comparison *a, const struct zn_chain_comparison *b)
{
    if (a->index != b->index)
        return false;
    if (a->drift != 0 && a->drift == b->drift)
        return true;
    return a->recent_drift != 0 && a->recent_drift == b->recent_drift;
}

static void judge(struct zn_divergence *divergence, const struct zn_roster *roster, int accuser)
{
    const struct zn_chain_comparison *accusation = &divergence->peers[accuser].comparison;
    uint64_t index = accusation->first_divergent;
    int members_n = 0;
    int agreeing_n = 0;
    assert(index != 0);
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_chain_comparison *comparison = &divergence->peers[slot].comparison;
        members_n += is_full_member(roster, slot);
        agreeing_n += may_testify(divergence, roster, slot) && agree(accusation, comparison);
    }
    if (agreeing_n <= members_n / 2 || divergence->alarm.is_diverged)
        return;
    if (divergence->alarm.index != 0 && divergence->alarm.index < index)
        index = divergence->alarm.index;
    ZN_SOMETIMES(true, "a majority marks a replica as diverged");
    divergence->alarm = (struct zn_alarm){.index = index, .is_diverged = true};
}

/* ---- DISPUTED: rule 4 ---- */

static void note_contradiction(struct zn_divergence *divergence, const struct zn_roster *roster,
                               int slot, uint64_t now_us)
{
    struct zn_divergence_peer *peer = &divergence->peers[slot];
    struct zn_contradiction *contradiction = &peer->contradiction;
    if (contradiction->index == 0) {
        contradiction->member_id = roster->replicas[slot].member.id;
        contradiction->since_us = now_us;
    }
    if (contradiction->index == 0 || peer->comparison.first_divergent < contradiction->index)
        contradiction->index = peer->comparison.first_divergent;
}

static bool still_opposes(const struct zn_divergence *divergence, const struct zn_roster *roster,
                          uint64_t member_id)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].member.id == member_id)
            return has_state(&roster->replicas[slot]) &&
                   !divergence->peers[slot].sender.is_diverged;
    return false;
}

static void add_opponent(struct zn_alarm *alarm, const struct zn_contradiction *contradiction)
{
    if (alarm->index == 0 || contradiction->index < alarm->index)
        alarm->index = contradiction->index;
    for (uint32_t i = 0; i < alarm->opponents_n; i++)
        if (alarm->opponents[i] == contradiction->member_id)
            return;
    assert(alarm->opponents_n < ZN_RAFT_MEMBERS_MAX); /* all are in the configuration */
    ZN_SOMETIMES(true, "a divergence is disputed");
    alarm->opponents[alarm->opponents_n++] = contradiction->member_id;
}

static void update_dispute(struct zn_divergence *divergence, const struct zn_roster *roster,
                           uint64_t now_us)
{
    const struct zn_alarm *before = &divergence->alarm;
    /* Until the replica has got that far again, its configuration may be from before the
     * dispute. */
    if (before->is_diverged || divergence->chain.last_index < before->index)
        return;
    struct zn_alarm alarm = {0};
    for (uint32_t i = 0; i < before->opponents_n; i++) {
        const struct zn_contradiction old = {.index = before->index,
                                             .member_id = before->opponents[i]};
        if (still_opposes(divergence, roster, old.member_id))
            add_opponent(&alarm, &old);
    }
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_contradiction *contradiction = &divergence->peers[slot].contradiction;
        if (contradiction->index == 0)
            continue;
        if (!still_opposes(divergence, roster, contradiction->member_id))
            *contradiction = (struct zn_contradiction){0};
        else if (now_us >= contradiction->since_us + DISPUTE_AFTER_US)
            add_opponent(&alarm, contradiction);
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
    restart_comparisons(divergence, chain_id);
    for (int slot = 0; slot < ZN_REPLICAS_MAX; slot++)
        divergence->peers[slot].contradiction = (struct zn_contradiction){0};
    ZN_SOMETIMES(divergence->alarm.index != 0 && end == ZN_ALARM_END_STATE_REPLACED,
                 "a leader's snapshot ends an alarm");
    divergence->alarm = (struct zn_alarm){0};
    divergence->end = end;
}

bool zn_divergence_must_save(const struct zn_divergence *divergence)
{
    const struct zn_alarm *a = &divergence->alarm;
    const struct zn_alarm *b = &divergence->saved;
    if (a->index != b->index || a->is_diverged != b->is_diverged ||
        a->opponents_n != b->opponents_n)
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

void zn_divergence_receive_request(struct zn_divergence *divergence, int from,
                                   const struct zn_checksum_request *request)
{
    struct zn_divergence_peer *peer = &divergence->peers[from];
    hear(peer, &request->sender);
    peer->is_response_due = true;
    peer->response_index = request->index;
}

void zn_divergence_receive_response(struct zn_divergence *divergence,
                                    const struct zn_roster *roster, int from,
                                    const struct zn_checksum_response *response, uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    const struct zn_checksum_chain *chain = &divergence->chain;
    struct zn_divergence_peer *peer = &divergence->peers[from];
    struct zn_chain_comparison *comparison = &peer->comparison;
    hear(peer, &response->sender);
    if (response->sender.version != divergence->version)
        return;
    if (!is_full_member(roster, from) || !covers(chain, response->index))
        return;
    bool is_first = !comparison->has_offset;
    bool was_found = comparison->first_divergent != 0 && index_to_probe(chain, comparison) == 0;
    comparison->their_first_index = response->first_index;
    compare(comparison, response->index, sum_at(chain, response->index) - response->sum);
    if (is_first && divergence->round_index > response->index)
        request(peer, divergence->round_index);
    if (comparison->first_divergent == 0)
        return;

    if (may_testify(divergence, roster, from))
        note_contradiction(divergence, roster, from, now_us);
    uint64_t probe = index_to_probe(chain, comparison);
    if (probe != 0) {
        request(peer, probe);
        return;
    }
    if (!was_found && divergence->alarm.index == 0)
        divergence->keep_index = comparison->first_divergent;
    judge(divergence, roster, from);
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
        if (contradiction->index != 0 &&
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
                                            divergence->version};
    if (peer->is_request_due) {
        peer->is_request_due = false;
        m->type = ZN_CLUSTER_MSG_CHECKSUM;
        m->checksum = (struct zn_checksum_request){.sender = self, .index = peer->request_index};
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
    };
    return true;
}

uint64_t zn_divergence_take_keep_index(struct zn_divergence *divergence)
{
    uint64_t index = divergence->keep_index;
    divergence->keep_index = 0;
    return index;
}
