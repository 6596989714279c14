/* SPDX-License-Identifier: MIT */
#include "cluster/divergence.h"

#include <assert.h>

#define ROUND_US ZN_SECOND
#define FIRST_BASE 1 /* of a checksum that begins; any number but 0 */

/* ---- the running checksum ---- */

void zn_divergence_applied(struct zn_divergence *divergence, uint64_t index, uint64_t sum)
{
    struct zn_checksum_window *window = &divergence->window;
    window->sums[index % ZN_RAFT_CHECKSUMS_KEPT] = sum;
    window->last_index = index;
    if (index >= window->first_index + ZN_RAFT_CHECKSUMS_KEPT)
        window->first_index = index - ZN_RAFT_CHECKSUMS_KEPT + 1;
}

void zn_divergence_reset(struct zn_divergence *divergence, uint64_t index, uint64_t on_disk_index,
                         uint64_t sum)
{
    struct zn_checksum_window *window = &divergence->window;
    window->first_index = on_disk_index > index ? on_disk_index : index;
    window->base = window->first_index == 0 ? FIRST_BASE : 0;
    zn_divergence_applied(divergence, index, sum);
}

static bool covers(const struct zn_checksum_window *window, uint64_t index)
{
    return window->first_index <= index && index <= window->last_index;
}

/* 0: unknown. */
static uint64_t checksum_at(const struct zn_checksum_window *window, uint64_t index)
{
    if (window->base == 0 || !covers(window, index))
        return 0;
    return window->base + window->sums[index % ZN_RAFT_CHECKSUMS_KEPT];
}

/* Rule 2. */
static void adopt_base(struct zn_checksum_window *window, uint64_t index, uint64_t checksum)
{
    if (window->base != 0 || checksum == 0 || !covers(window, index))
        return;
    window->first_index = index;
    window->base = checksum - window->sums[index % ZN_RAFT_CHECKSUMS_KEPT];
}

/* ---- the state of this replica: rule 5 ---- */

static void conclude(struct zn_divergence *divergence, struct zn_divergence_actions *actions)
{
    uint64_t own = checksum_at(&divergence->window, divergence->judged_index);
    if (own == 0)
        return;
    if (divergence->first_divergent != divergence->kept_index)
        actions->keep_index = divergence->first_divergent;
    divergence->kept_index = divergence->first_divergent;

    enum zn_divergence_state before = divergence->state;
    if (divergence->first_divergent == 0 || own == divergence->majority_checksum)
        divergence->state = ZN_DIVERGENCE_CONSISTENT;
    else if (divergence->majority_checksum != 0)
        divergence->state = ZN_DIVERGENCE_DIVERGED;
    else
        divergence->state = ZN_DIVERGENCE_DISPUTED;
    actions->raise_alarm =
        divergence->state != before && divergence->state != ZN_DIVERGENCE_CONSISTENT;
}

/* ---- the leader: rules 3 and 4 ---- */

bool zn_divergence_has_state(const struct zn_replica *replica)
{
    return replica->wanted == ZMQNET_ROLE_MEMBER || replica->wanted == ZMQNET_ROLE_OBSERVER;
}

static bool is_bisecting(const struct zn_divergence *divergence)
{
    return divergence->first_divergent > divergence->last_equal + 1;
}

struct tally {
    int replicas_n; /* that have a state */
    bool have_all_answered;
    int known_n;          /* answers with a checksum */
    uint64_t most_common; /* of those checksums; 0: there are none */
    int most_common_n;
};

static struct tally count_answers(const struct zn_checksum_round *round,
                                  const struct zn_roster *roster)
{
    struct tally tally = {.have_all_answered = true};
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_checksum_answer *answer = &round->answers[slot];
        if (zn_divergence_has_state(&roster->replicas[slot])) {
            tally.replicas_n++;
            tally.have_all_answered &= answer->has_answered;
        }
        if (answer->checksum == 0)
            continue;
        tally.known_n++;
        int equal_n = 0;
        for (int other = 0; other < roster->n; other++)
            equal_n += round->answers[other].checksum == answer->checksum;
        if (equal_n > tally.most_common_n) {
            tally.most_common = answer->checksum;
            tally.most_common_n = equal_n;
        }
    }
    return tally;
}

static void end_round(struct zn_divergence *divergence, const struct zn_roster *roster,
                      struct zn_divergence_actions *actions)
{
    const struct tally tally = count_answers(&divergence->round, roster);
    uint64_t index = divergence->round.index;
    bool all_equal = tally.most_common_n == tally.known_n; /* also if nobody knows any more */
    assert(index != 0);

    if (is_bisecting(divergence)) {
        if (all_equal)
            divergence->last_equal = index;
        else
            divergence->first_divergent = index;
        return;
    }

    if (all_equal)
        adopt_base(&divergence->window, index, tally.most_common);
    if (divergence->window.base == 0 && tally.known_n == 0 && tally.have_all_answered)
        divergence->window.base = FIRST_BASE; /* all have restarted */

    if (all_equal && tally.have_all_answered) {
        divergence->last_equal = index;
        divergence->first_divergent = 0;
    } else if (!all_equal && divergence->first_divergent == 0) {
        if (divergence->last_equal >= index)
            divergence->last_equal = 0;
        divergence->first_divergent = index;
    }
    bool has_majority = all_equal || 2 * tally.most_common_n > tally.replicas_n;
    divergence->judged_index = index;
    divergence->majority_checksum = has_majority ? tally.most_common : 0;
    if (!is_bisecting(divergence))
        conclude(divergence, actions);
}

static struct zn_divergence_actions next_round(struct zn_divergence *divergence,
                                               const struct zn_roster *roster, uint64_t now_us)
{
    struct zn_checksum_round *round = &divergence->round;
    struct zn_divergence_actions actions = {.send = true, .message.type = ZN_CLUSTER_MSG_CHECKSUM};
    if (round->index != 0)
        end_round(divergence, roster, &actions);

    round->index = round->next_index;
    if (is_bisecting(divergence)) {
        uint64_t span = divergence->first_divergent - divergence->last_equal;
        round->index = divergence->last_equal + span / 2;
    }
    round->next_index = divergence->window.last_index;
    round->started_us = now_us;
    for (int slot = 0; slot < roster->n; slot++)
        round->answers[slot] = (struct zn_checksum_answer){0};
    round->answers[roster->self] = (struct zn_checksum_answer){
        .has_answered = true,
        .checksum = checksum_at(&divergence->window, round->index),
    };

    actions.message.checksum = (struct zn_checksum_request){
        .index = round->index,
        .judged_index = divergence->judged_index,
        .majority_checksum = divergence->majority_checksum,
        .first_divergent = is_bisecting(divergence) ? 0 : divergence->first_divergent,
    };
    return actions;
}

struct zn_divergence_actions zn_divergence_tick(struct zn_divergence *divergence,
                                                const struct zn_roster *roster, uint64_t now_us)
{
    if (now_us < divergence->round.started_us + ROUND_US)
        return (struct zn_divergence_actions){0};
    return next_round(divergence, roster, now_us);
}

struct zn_divergence_actions
zn_divergence_receive_response(struct zn_divergence *divergence, const struct zn_roster *roster,
                               int from, const struct zn_checksum_response *response,
                               uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    struct zn_checksum_round *round = &divergence->round;
    if (response->index != round->index)
        return (struct zn_divergence_actions){0};
    round->answers[from] = (struct zn_checksum_answer){
        .has_answered = true,
        .checksum = response->checksum,
    };
    /* A search does not wait for the end of the round: the window moves on meanwhile. */
    if (is_bisecting(divergence) && count_answers(round, roster).have_all_answered)
        return next_round(divergence, roster, now_us);
    return (struct zn_divergence_actions){0};
}

/* ---- the others ---- */

struct zn_divergence_actions
zn_divergence_receive_request(struct zn_divergence *divergence,
                              const struct zn_checksum_request *request)
{
    divergence->round.index = 0; /* if this replica has led, that is over */
    divergence->judged_index = request->judged_index;
    divergence->majority_checksum = request->majority_checksum;
    divergence->first_divergent = request->first_divergent;
    if (request->first_divergent != 0)
        divergence->last_equal = request->first_divergent - 1;
    adopt_base(&divergence->window, request->judged_index, request->majority_checksum);

    struct zn_divergence_actions actions = {
        .send = request->index <= divergence->window.last_index,
        .message.type = ZN_CLUSTER_MSG_CHECKSUM_RESPONSE,
        .message.checksum_response.index = request->index,
        .message.checksum_response.checksum = checksum_at(&divergence->window, request->index),
    };
    conclude(divergence, &actions);
    return actions;
}
