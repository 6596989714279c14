/* SPDX-License-Identifier: MIT */
/*
 * The driver's part in changes of the members. The text of a member is its place in the simulation.
 *
 * The replica that leads compares the list with what the log should have, and asks core for one step after the other: a new
 * number for a replica that has lost promises, a new member, a vote for one that has caught up, and only then a removal.
 */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>

#include "base/limits.h"
#include "raft/internal.h"

#define LOOK_US (20 * ZN_MS)

int log_find(const struct sim *s, uint64_t number)
{
    for (uint64_t i = s->numbers_n; i > 0; i--)
        if (s->numbers[i - 1].number == number)
            return s->numbers[i - 1].node;
    return -1;
}

void sim_note_number(struct sim *s, int node, uint64_t number)
{
    if (number == s->nodes[node].number)
        return;
    /* Beside a witness a single member may know that a removed replica learns again. It can begin anew without harm. */
    if (s->nodes[node].stays && !s->liars && !s->witnesses)
        log_fail(s, "%s gives up its number, though it is a member and has lost nothing",
                 sim_names[node]);
    s->nodes[node].number = number;
    int owner = log_find(s, number);
    if (owner >= 0) {
        if (owner != node)
            log_fail(s, "%s takes a number of %s", sim_names[node], sim_names[owner]);
        return;
    }
    s->numbers = play_room(s->numbers, (size_t)s->numbers_n, sizeof *s->numbers);
    s->numbers[s->numbers_n++] = (struct sim_number){number, node};
}

uint64_t sim_new_number(struct sim *s, int node)
{
    uint64_t last = s->now_us / ZN_MS << 22;
    for (uint64_t i = 0; i < s->numbers_n; i++)
        if (s->numbers[i].node == node && s->numbers[i].number > last)
            last = s->numbers[i].number;
    return last + 1 + zn_rand_below(&s->rand, 1u << 22);
}

static int node_of(const struct zn_raft_member *m) { return *(const uint8_t *)m->context; }

static void add(struct zn_raft_configuration *list, uint64_t number, enum zmqnet_role role, int node)
{
    static const uint8_t texts[SIM_REPLICAS_MAX] = {0, 1, 2, 3, 4, 5, 6};
    list->members[list->n++] = (struct zn_raft_member){number, role, 1, &texts[node]};
}

struct zn_raft_command *sim_make_list(const struct sim *s, uint64_t voters)
{
    struct zn_raft_configuration list = {0};
    for (int i = 0; i < s->n; i++)
        if (sim_has(voters, i))
            add(&list, s->nodes[i].kept.member_id,
                sim_has(s->witnesses, i) ? ZMQNET_ROLE_WITNESS : ZMQNET_ROLE_MEMBER, i);
    struct zn_raft_command *c = zn_raft_configuration_encode(&list);
    assert(c);
    return c;
}

static bool votes(const struct zn_raft_member *m)
{
    return m->role == ZMQNET_ROLE_MEMBER || m->role == ZMQNET_ROLE_WITNESS;
}

/* Whom a list names: sets of replicas. */
struct named {
    uint64_t all, voters, witnesses;
    uint64_t lost; /* have lost the promises that they made as this member */
};

static struct named named_by(const struct sim *s, const struct zn_raft_command *c)
{
    struct zn_raft_configuration list;
    struct named named = {0};
    zn_raft_configuration_decode(c, &list);
    for (int i = 0; i < list.n; i++) {
        const struct zn_raft_member *m = &list.members[i];
        uint64_t bit = 1ull << node_of(m);
        named.all |= bit;
        named.voters |= votes(m) ? bit : 0;
        named.witnesses |= m->role == ZMQNET_ROLE_WITNESS ? bit : 0;
        named.lost |= m->id != s->nodes[node_of(m)].number ? bit : 0;
    }
    return named;
}

/* The role of this replica, once it has caught up. */
static enum zmqnet_role wanted_role(const struct sim *s, int node)
{
    return sim_has(s->witnesses, node)   ? ZMQNET_ROLE_WITNESS
           : sim_has(s->voters, node)    ? ZMQNET_ROLE_MEMBER
           : sim_has(s->observers, node) ? ZMQNET_ROLE_OBSERVER
                                         : ZMQNET_ROLE_NONE;
}

/* The next list. Returns false if there is nothing to do. */
static bool next_list(const struct sim *s, const struct zn_raft *r, struct zn_raft_configuration *list)
{
    uint64_t in = 0, wanted = s->voters | s->observers;
    bool learns = false;
    for (int i = 0; i < list->n; i++) {
        struct zn_raft_member *m = &list->members[i];
        int node = node_of(m);
        in |= 1ull << node;
        if (m->role != ZMQNET_ROLE_WITNESS && s->nodes[node].number > m->id) {
            m->id = s->nodes[node].number;
            m->role = ZMQNET_ROLE_LEARNER;
            return true;
        }
    }
    for (int i = 0; i < list->n; i++) {
        struct zn_raft_member *m = &list->members[i];
        int node = node_of(m);
        if (m->role == ZMQNET_ROLE_WITNESS &&
            (s->nodes[node].number > m->id || m->role != wanted_role(s, node))) {
            *m = list->members[--list->n]; /* and perhaps comes back */
            return true;
        }
    }
    for (int i = 0; i < s->n; i++) {
        enum zmqnet_role role = wanted_role(s, i);
        bool waits =
            role == ZMQNET_ROLE_WITNESS && (!s->nodes[i].up || __builtin_popcountll(r->tracker.voters) < 2);
        if (sim_has(wanted & ~in, i) && s->nodes[i].number && !waits) {
            add(list, s->nodes[i].number, role == ZMQNET_ROLE_MEMBER ? ZMQNET_ROLE_LEARNER : role,
                i);
            return true;
        }
    }
    for (int i = 0; i < list->n; i++) {
        struct zn_raft_member *m = &list->members[i];
        if (wanted_role(s, node_of(m)) == ZMQNET_ROLE_MEMBER && !votes(m)) {
            learns = true;
            if (zn_raft_member_status(r, m->id).caught_up) {
                m->role = ZMQNET_ROLE_MEMBER;
                return true;
            }
        }
    }
    for (int i = 0; i < list->n && !learns; i++) {
        struct zn_raft_member *m = &list->members[i];
        if (m->role != wanted_role(s, node_of(m))) {
            *m = list->members[--list->n];
            return true;
        }
    }
    return false;
}

void sim_change(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    struct zn_raft_configuration list;
    if (n->raft->role != ZN_RAFT_ROLE_LEADER || s->now_us < n->change_us)
        return;
    n->change_us = s->now_us + LOOK_US;
    bool hurries = s->now_us / LOOK_US % 8 == 0; /* two steps at once, which core may refuse */
    if (!zn_raft_configuration_decode(n->raft->tracker.configuration, &list) || !next_list(s, n->raft, &list) ||
        (hurries && !next_list(s, n->raft, &list)))
        return;
    struct zn_raft_command *c = zn_raft_configuration_encode(&list);
    assert(c);
    int rc = zn_raft_propose_configuration(n->raft, log_clock(s, node), c);
    if (rc == ZMQNET_EINVAL && !hurries)
        log_fail(s, "%s may not take the next step", sim_names[node]);
    zn_raft_command_drop(&c);
}

/* ---- who is needed ---- */

/* Those that have a part in the log, now or soon. A witness votes at once, before its list is committed. */
static struct named concerned(const struct sim *s)
{
    struct named named = named_by(s, s->members);
    for (int i = 0; i < s->n; i++) {
        struct named other = named_by(s, s->nodes[i].list);
        named.all |= other.witnesses;
        if (zn_raft_configuration_has(s->members, s->nodes[i].number)) /* else its list is an old one */
            named.lost |= other.witnesses & other.lost;
    }
    named.all |= s->voters;
    return named;
}

/* Of an entry, in the order in which voters compare logs. */
struct place {
    uint64_t term, index;
};

static bool reaches(struct place a, struct place b)
{
    return a.term > b.term || (a.term == b.term && a.index >= b.index);
}

/* The last entry that this replica has written, or has acknowledged as a witness. */
static struct place last_place(const struct sim_node *n, bool as_witness)
{
    const struct sim_record *r = n->records_n > 0 ? &n->records[n->records_n - 1] : NULL;
    if (!r)
        return (struct place){0};
    const struct zn_raft_record *save = &r->save;
    if (as_witness)
        return (struct place){save->state.witnessed_term, save->state.witnessed_index};
    return save->entries_n > 0 ? (struct place){r->entries[save->entries_n - 1].term,
                                                save->first_index + save->entries_n - 1}
                               : (struct place){save->prev_term, save->first_index - 1};
}

/* Whether the disk of a member in this set has all that a witness has acknowledged, or is going to acknowledge to this
 * leader; -1: to none. Else the log waits for the only replica that has. */
static bool has_witnessed(const struct sim *s, uint64_t set, int leader)
{
    struct place most = {0};
    if (leader >= 0 && s->witnesses)
        most = last_place(&s->nodes[leader], false);
    for (int i = 0; i < s->n; i++) {
        struct place place = last_place(&s->nodes[i], true);
        most = reaches(place, most) ? place : most;
    }
    for (int i = 0; i < s->n; i++) {
        const struct zn_raft *r = s->nodes[i].raft;
        if (s->nodes[i].up && sim_has(set, i) && zn_raft_has(r->tracker.voters, ZN_RAFT_SELF) &&
            reaches((struct place){zn_raft_log_term(&r->log, r->log.persisted), r->log.persisted}, most))
            return true;
    }
    return most.term == 0;
}

bool sim_may_go_on(const struct sim *s, uint64_t set)
{
    uint64_t all = concerned(s).all;
    bool may = zn_raft_majority(s->voters, set) && has_witnessed(s, set, -1);
    for (int i = 0; i < s->n && may; i++) {
        struct named list = named_by(s, s->nodes[i].list);
        bool is_enough = zn_raft_majority(list.voters, set & ~list.lost);
        may = !sim_has(all, i) || list.voters == 0 || is_enough;
    }
    return may;
}

bool sim_has_lost(const struct sim *s) { return concerned(s).lost != 0; }

/* The smallest list decides, also one that comes on the way from one to another. */
bool sim_may_lose(const struct sim *s, int node)
{
    struct named now = concerned(s);
    int least = __builtin_popcountll(s->voters), committed = __builtin_popcountll(now.voters);
    least = committed < least ? committed : least;
    least -= (now.witnesses & s->voters & ~s->witnesses) ||
             (now.voters & ~now.witnesses & s->witnesses); /* leaves, and comes back */
    for (int i = 0; i < s->n; i++) {
        int voters = __builtin_popcountll(named_by(s, s->nodes[i].list).voters);
        if (sim_has(now.all, i) && voters > 0 && voters < least)
            least = voters;
    }
    return __builtin_popcountll((now.lost | 1ull << node) & now.all) <= (least - 1) / 2 &&
           has_witnessed(s, ~(1ull << node), node);
}

bool sim_knows_members(const struct sim *s, int node)
{
    struct zn_raft_configuration list;
    zn_raft_configuration_decode(s->nodes[node].raft->tracker.configuration, &list);
    for (int i = 0; i < list.n; i++)
        if (node_of(&list.members[i]) != node && zn_raft_configuration_has(s->members, list.members[i].id) &&
            sim_has(named_by(s, s->members).voters, node_of(&list.members[i])))
            return true;
    return false;
}

bool sim_is_list_done(const struct sim *s)
{
    struct named list = named_by(s, s->members);
    return list.lost == 0 && list.voters == s->voters && list.all == (s->voters | s->observers);
}
