/* SPDX-License-Identifier: MIT */
/*
 * The driver's part in membership changes. The context of a member is its index in the simulation.
 *
 * The replica that leads compares the configuration with what the log should have, and asks Raft
 * for one step after the other: a new member id for a replica that has lost promises, a new member,
 * a vote for one that has caught up, and only then a removal.
 */
#include "sim.h"

#include <assert.h>
#include <stdlib.h>

#include "base/units.h"
#include "raft/internal.h"

#define RECONCILE_US (20 * ZN_MS)

int log_find(const struct sim *s, uint64_t member_id)
{
    for (uint64_t i = s->member_ids_n; i > 0; i--)
        if (s->member_ids[i - 1].member_id == member_id)
            return s->member_ids[i - 1].node;
    return -1;
}

void sim_note_member_id(struct sim *s, int node, uint64_t member_id)
{
    if (member_id == s->nodes[node].member_id)
        return;
    /* Beside a witness a single member may know that a removed replica learns again. It can start
     * over without harm. */
    if (s->nodes[node].stays && !s->liars && !s->witnesses)
        log_fail(s, "%s gives up its member id, though it is a member and has lost nothing",
                 sim_names[node]);
    s->nodes[node].member_id = member_id;
    int owner = log_find(s, member_id);
    if (owner >= 0) {
        if (owner != node)
            log_fail(s, "%s takes a member id of %s", sim_names[node], sim_names[owner]);
        return;
    }
    s->member_ids = play_grow(s->member_ids, (size_t)s->member_ids_n, sizeof *s->member_ids);
    s->member_ids[s->member_ids_n++] = (struct sim_member_id){member_id, node};
}

uint64_t sim_new_member_id(struct sim *s, int node)
{
    uint64_t last = s->now_us / ZN_MS << 22;
    for (uint64_t i = 0; i < s->member_ids_n; i++)
        if (s->member_ids[i].node == node && s->member_ids[i].member_id > last)
            last = s->member_ids[i].member_id;
    return last + 1 + zn_rand_below(&s->rand, 1u << 22);
}

static int node_of(const struct zn_raft_member *m) { return *(const uint8_t *)m->context; }

static void add(struct zn_raft_configuration *conf, uint64_t member_id, enum zmqnet_role role,
                int node)
{
    static const uint8_t texts[SIM_REPLICAS_MAX] = {0, 1, 2, 3, 4, 5, 6};
    conf->members[conf->n++] = (struct zn_raft_member){member_id, role, 1, &texts[node]};
}

struct zn_raft_command *sim_make_configuration(const struct sim *s, uint64_t voters)
{
    struct zn_raft_configuration conf = {0};
    for (int i = 0; i < s->n; i++)
        if (sim_has(voters, i))
            add(&conf, s->nodes[i].kept.member_id,
                sim_has(s->witnesses, i) ? ZMQNET_ROLE_WITNESS : ZMQNET_ROLE_MEMBER, i);
    struct zn_raft_command *c = zn_raft_configuration_encode(&conf);
    assert(c);
    return c;
}

static bool votes(const struct zn_raft_member *m)
{
    return m->role == ZMQNET_ROLE_MEMBER || m->role == ZMQNET_ROLE_WITNESS;
}

/* Whom a configuration names: sets of replicas. */
struct named {
    uint64_t all, voters, witnesses;
    uint64_t lost; /* have lost the promises that they made as this member */
};

static struct named named_by(const struct sim *s, const struct zn_raft_command *c)
{
    struct zn_raft_configuration conf;
    struct named named = {0};
    zn_raft_configuration_decode(c, &conf);
    for (int i = 0; i < conf.n; i++) {
        const struct zn_raft_member *m = &conf.members[i];
        uint64_t bit = 1ull << node_of(m);
        named.all |= bit;
        named.voters |= votes(m) ? bit : 0;
        named.witnesses |= m->role == ZMQNET_ROLE_WITNESS ? bit : 0;
        named.lost |= m->id != s->nodes[node_of(m)].member_id ? bit : 0;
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

/* The next configuration. Returns false if there is nothing to do. */
static bool next_configuration(const struct sim *s, const struct zn_raft *r,
                               struct zn_raft_configuration *conf)
{
    uint64_t in = 0, wanted = s->voters | s->observers;
    bool learns = false;
    for (int i = 0; i < conf->n; i++) {
        struct zn_raft_member *m = &conf->members[i];
        int node = node_of(m);
        in |= 1ull << node;
        if (m->role != ZMQNET_ROLE_WITNESS && s->nodes[node].member_id > m->id) {
            m->id = s->nodes[node].member_id;
            m->role = ZMQNET_ROLE_LEARNER;
            return true;
        }
    }
    for (int i = 0; i < conf->n; i++) {
        struct zn_raft_member *m = &conf->members[i];
        int node = node_of(m);
        if (m->role == ZMQNET_ROLE_WITNESS &&
            (s->nodes[node].member_id > m->id || m->role != wanted_role(s, node))) {
            *m = conf->members[--conf->n]; /* and perhaps comes back */
            return true;
        }
    }
    for (int i = 0; i < s->n; i++) {
        enum zmqnet_role role = wanted_role(s, i);
        bool waits = role == ZMQNET_ROLE_WITNESS &&
                     (!s->nodes[i].up || __builtin_popcountll(r->tracker.voters) < 2);
        if (sim_has(wanted & ~in, i) && s->nodes[i].member_id && !waits) {
            add(conf, s->nodes[i].member_id,
                role == ZMQNET_ROLE_MEMBER ? ZMQNET_ROLE_LEARNER : role, i);
            return true;
        }
    }
    for (int i = 0; i < conf->n; i++) {
        struct zn_raft_member *m = &conf->members[i];
        if (wanted_role(s, node_of(m)) == ZMQNET_ROLE_MEMBER && !votes(m)) {
            learns = true;
            if (zn_raft_member_status(r, m->id).caught_up) {
                m->role = ZMQNET_ROLE_MEMBER;
                return true;
            }
        }
    }
    for (int i = 0; i < conf->n && !learns; i++) {
        struct zn_raft_member *m = &conf->members[i];
        if (m->role != wanted_role(s, node_of(m))) {
            *m = conf->members[--conf->n];
            return true;
        }
    }
    return false;
}

void sim_change(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    struct zn_raft_configuration conf;
    if (n->raft->role != ZN_RAFT_ROLE_LEADER || s->now_us < n->change_us)
        return;
    n->change_us = s->now_us + RECONCILE_US;
    bool hurries = s->now_us / RECONCILE_US % 8 == 0; /* two steps at once, which Raft may refuse */
    if (!zn_raft_configuration_decode(n->raft->tracker.configuration, &conf) ||
        !next_configuration(s, n->raft, &conf) ||
        (hurries && !next_configuration(s, n->raft, &conf)))
        return;
    struct zn_raft_command *c = zn_raft_configuration_encode(&conf);
    assert(c);
    (void)sim_watched(s, node);
    int rc = zn_raft_propose_configuration(n->raft, log_clock(s, node), c);
    if (rc == ZMQNET_EINVAL && !hurries)
        log_fail(s, "%s may not take the next step", sim_names[node]);
    zn_raft_command_drop(&c);
}

/* ---- who is needed ---- */

/* Those that have a part in the log, now or soon. A witness votes at once, before its configuration
 * is committed. */
static struct named concerned(const struct sim *s)
{
    struct named named = named_by(s, s->members);
    for (int i = 0; i < s->n; i++) {
        struct named other = named_by(s, s->nodes[i].conf);
        named.all |= other.witnesses;
        /* Else its configuration is an old one. */
        if (zn_raft_configuration_has(s->members, s->nodes[i].member_id))
            named.lost |= other.witnesses & other.lost;
    }
    named.all |= s->voters;
    return named;
}

/* Of an entry, in the order in which voters compare logs. */
struct position {
    uint64_t term, index;
};

static bool reaches(struct position a, struct position b)
{
    return a.term > b.term || (a.term == b.term && a.index >= b.index);
}

/* The last entry that this replica has written, or has acknowledged as a witness. */
static struct position last_position(const struct sim_node *n, bool as_witness)
{
    const struct sim_record *r = n->records_n > 0 ? &n->records[n->records_n - 1] : NULL;
    if (!r)
        return (struct position){0};
    const struct zn_raft_record *record = &r->record;
    if (as_witness)
        return (struct position){record->state.witnessed_term, record->state.witnessed_index};
    return record->entries_n > 0 ? (struct position){r->entries[record->entries_n - 1].term,
                                                     record->first_index + record->entries_n - 1}
                                 : (struct position){record->prev_term, record->first_index - 1};
}

/* Whether the disk of a member in this set has all that a witness has acknowledged, or is going to
 * acknowledge to this leader; -1: to none. Else the log waits for the only replica that has. */
static bool has_witnessed(const struct sim *s, uint64_t set, int leader)
{
    struct position most = {0};
    if (leader >= 0 && s->witnesses)
        most = last_position(&s->nodes[leader], false);
    for (int i = 0; i < s->n; i++) {
        struct position position = last_position(&s->nodes[i], true);
        most = reaches(position, most) ? position : most;
    }
    for (int i = 0; i < s->n; i++) {
        const struct zn_raft *r = s->nodes[i].raft;
        if (s->nodes[i].up && sim_has(set, i) && zn_raft_has(r->tracker.voters, ZN_RAFT_SELF) &&
            reaches(
                (struct position){zn_raft_log_term(&r->log, r->log.persisted), r->log.persisted},
                most))
            return true;
    }
    return most.term == 0;
}

bool sim_may_go_on(const struct sim *s, uint64_t set)
{
    uint64_t all = concerned(s).all;
    bool may = zn_raft_majority(s->voters, set) && has_witnessed(s, set, -1);
    for (int i = 0; i < s->n && may; i++) {
        struct named conf = named_by(s, s->nodes[i].conf);
        bool is_enough = zn_raft_majority(conf.voters, set & ~conf.lost);
        may = !sim_has(all, i) || conf.voters == 0 || is_enough;
    }
    return may;
}

bool sim_has_lost(const struct sim *s) { return concerned(s).lost != 0; }

/* The smallest configuration decides, also one that comes on the way from one to another. */
bool sim_may_lose(const struct sim *s, int node)
{
    struct named now = concerned(s);
    int least = __builtin_popcountll(s->voters), committed = __builtin_popcountll(now.voters);
    least = committed < least ? committed : least;
    least -= (now.witnesses & s->voters & ~s->witnesses) ||
             (now.voters & ~now.witnesses & s->witnesses); /* leaves, and comes back */
    for (int i = 0; i < s->n; i++) {
        int voters = __builtin_popcountll(named_by(s, s->nodes[i].conf).voters);
        if (sim_has(now.all, i) && voters > 0 && voters < least)
            least = voters;
    }
    return __builtin_popcountll((now.lost | 1ull << node) & now.all) <= (least - 1) / 2 &&
           has_witnessed(s, ~(1ull << node), node);
}

bool sim_knows_members(const struct sim *s, int node)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(s->nodes[node].raft->tracker.configuration, &conf);
    for (int i = 0; i < conf.n; i++)
        if (node_of(&conf.members[i]) != node &&
            zn_raft_configuration_has(s->members, conf.members[i].id) &&
            sim_has(named_by(s, s->members).voters, node_of(&conf.members[i])))
            return true;
    return false;
}

bool sim_is_configuration_final(const struct sim *s)
{
    struct named conf = named_by(s, s->members);
    return conf.lost == 0 && conf.voters == s->voters && conf.all == (s->voters | s->observers);
}
