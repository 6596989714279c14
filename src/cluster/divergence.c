/* SPDX-License-Identifier: MIT */
/*
 * Do all replicas have the same state?
 *
 * Each replica adds up a hash of every entry that it applies, with the reply of `apply` and the program's digest. After the
 * same entry all have the same sum, unless their states differ, or have differed before. A replica that has not applied all
 * entries since its start goes on with the sum of the others. If a new version of the program replies differently, those
 * that got it early may keep a sum of the old one. That looks like a real difference, so it stays until they load a snapshot.
 *
 * Each second the leader asks for the sum after one of the last entries. If sums differ, it asks for sums in between, until
 * it knows the first entry that has made a difference. Each question also has the result of the last round.
 */
#include "rsm/group.h"

#define ROUND_US ZN_SECOND /* for the answers to a question */

/* ---- sums ---- */

void zn_compare_begin(struct zmqnet_raft *r, uint64_t index)
{
    struct zn_comparison *c = &r->comparison;
    uint64_t on_disk = r->callbacks.on_disk; /* these entries are not applied again */
    c->first = on_disk > index ? on_disk : index;
    c->before = c->first == 0;
    zn_compare_applied(c, index, r->callbacks.sum);
}

void zn_compare_applied(struct zn_comparison *c, uint64_t index, uint64_t sum)
{
    c->sums[index % ZN_RAFT_CHECKSUMS_KEPT] = sum;
    c->last = index;
    if (index >= c->first + ZN_RAFT_CHECKSUMS_KEPT)
        c->first = index - ZN_RAFT_CHECKSUMS_KEPT + 1;
}

/* 0: not known. */
static uint64_t sum_after(const struct zn_comparison *c, uint64_t index)
{
    bool is_known = c->before != 0 && c->first <= index && index <= c->last;
    return is_known ? c->sums[index % ZN_RAFT_CHECKSUMS_KEPT] + c->before : 0;
}

static void take_over(struct zn_comparison *c, uint64_t index, uint64_t sum)
{
    if (c->before != 0 || sum == 0 || index < c->first || index > c->last)
        return;
    c->first = index;
    c->before = sum - c->sums[index % ZN_RAFT_CHECKSUMS_KEPT];
}

/* Are there entries in between that the leader has not asked about? */
static bool searches(const struct zn_comparison *c) { return c->different > c->equal + 1; }

/* What the last round says of this replica. */
static void conclude(struct zmqnet_raft *r)
{
    struct zn_comparison *c = &r->comparison;
    uint64_t own = sum_after(c, c->judged);
    unsigned long long since = c->different;
    if (own == 0)
        return;
    enum zn_difference now = since == 0 || own == c->right ? ZN_DIFFERS_NOT
                             : c->right != 0               ? ZN_DIFFERS_ALONE
                                                           : ZN_DIFFERS;
    if (since != 0 && since != c->noted)
        (void)!zn_entry_show(r, 0, since);
    c->noted = since;
    bool is_news = now != c->differs && now != ZN_DIFFERS_NOT;
    c->differs = now;
    if (!is_news)
        return;
    bool stops = now == ZN_DIFFERS_ALONE && r->options.stop_on_difference;
    zn_ordered_say(
        r, stops ? ZN_STOPS : ZN_GOES_ON, ZMQNET_EDIFFERS,
        "since entry %llu the state is not that of %s: zmqnet diff %llu..%llu shows the entry",
        since, now == ZN_DIFFERS ? "others" : "most replicas", since, since);
}

/* ---- the leader ---- */

/* Only replicas that apply entries have a state. */
static bool has_state(const struct zn_ordered_peer *p)
{
    return p->wanted == ZMQNET_ROLE_MEMBER || p->wanted == ZMQNET_ROLE_OBSERVER;
}

static bool have_all_answered(const struct zmqnet_raft *r)
{
    bool all = true;
    for (int i = 0; i < r->n; i++)
        all = all && (r->peers[i].has_summed || !has_state(&r->peers[i]));
    return all;
}

static int count_equal(const struct zmqnet_raft *r, uint64_t sum)
{
    int n = 0;
    for (int i = 0; i < r->n; i++)
        n += r->peers[i].sum == sum;
    return n;
}

/* At the end of a round. */
static void judge(struct zmqnet_raft *r)
{
    struct zn_comparison *c = &r->comparison;
    uint64_t most = 0; /* the sum of most replicas */
    int all = 0, known = 0, n = 0;
    for (int i = 0; i < r->n; i++) {
        uint64_t sum = r->peers[i].sum;
        all += has_state(&r->peers[i]);
        known += sum != 0;
        if (sum != 0 && count_equal(r, sum) > n)
            n = count_equal(r, most = sum);
    }
    bool is_equal = n == known;
    if (searches(c)) { /* also behind an entry whose sum nobody knows any more */
        *(is_equal ? &c->equal : &c->different) = c->asked;
        return;
    }
    if (is_equal)
        take_over(c, c->asked, most);
    if (c->before == 0 && known == 0 && have_all_answered(r))
        c->before = 1; /* a new sum begins */
    if (is_equal && have_all_answered(r)) {
        c->equal = c->asked;
        c->different = 0;
    } else if (!is_equal && c->different == 0) {
        c->equal = c->equal < c->asked ? c->equal : 0;
        c->different = c->asked;
    }
    c->judged = c->asked;
    c->right = is_equal || 2 * n > all ? most : 0;
    if (!searches(c))
        conclude(r);
}

static void begin_round(struct zmqnet_raft *r)
{
    struct zn_comparison *c = &r->comparison;
    if (c->asked != 0)
        judge(r);
    c->asked = searches(c) ? c->equal + (c->different - c->equal) / 2 : c->next;
    c->asked_us = r->now_us;
    c->next = c->last; /* by the next round, the others have applied it */
    const uint64_t question[] = {c->asked, c->judged, c->right, searches(c) ? 0 : c->different};
    for (int i = 0; i < r->n; i++) {
        struct zn_ordered_peer *p = &r->peers[i];
        p->sum = i == r->self ? sum_after(c, c->asked) : 0;
        p->has_summed = i == r->self;
        if (i != r->self && has_state(p))
            zn_ordered_send(r, i, ZN_ORDERED_COMPARE, question, 4);
    }
}

void zn_compare_tick(struct zmqnet_raft *r)
{
    if (r->appends.leader == r->self && r->now_us >= r->comparison.asked_us + ROUND_US)
        begin_round(r);
}

void zn_compare_answered(struct zmqnet_raft *r, int from, struct zn_reader in)
{
    uint64_t n[2];
    if (!zn_get_all(&in, n, 2) || n[0] != r->comparison.asked)
        return;
    r->peers[from].sum = n[1];
    r->peers[from].has_summed = true;
    if (searches(&r->comparison) && have_all_answered(r))
        begin_round(r);
}

/* ---- the others ---- */

void zn_compare_asked(struct zmqnet_raft *r, int from, struct zn_reader in)
{
    struct zn_comparison *c = &r->comparison;
    uint64_t n[4];
    if (!zn_get_all(&in, n, 4) || from != zn_ordered_leader(r))
        return;
    c->judged = n[1];
    c->right = n[2];
    c->different = n[3];
    c->equal = c->different != 0 ? c->different - 1 : c->equal;
    c->asked = 0;
    take_over(c, c->judged, c->right);
    conclude(r);
    if (n[0] <= c->last)
        zn_ordered_send(r, from, ZN_ORDERED_COMPARED, (uint64_t[]){n[0], sum_after(c, n[0])}, 2);
}
