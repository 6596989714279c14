/* SPDX-License-Identifier: MIT */
/* The members of the log follow the peers file: the leader changes one at a time, once a majority of them has the same file. */
#include <string.h>

#include "cluster/plan.h"
#include "rsm/group.h"

#define PREFER_US (10 * ZN_SECOND) /* before a new leader looks for a preferred one */

/* ---- the next change ---- */

/* A member with a different peers file than the leader, if that keeps the file from being that of a majority; -1: none does. */
static int find_other_file(const struct zmqnet_raft *r)
{
    int voters = 0, agree = 0, other = -1;
    for (int i = 0; i < r->n; i++) {
        if (!zn_raft_is_voter(r->peers[i].listed.role))
            continue;
        bool agrees = i == r->self || zn_node_config_matches(r->node, r->peers[i].number);
        voters++;
        agree += agrees;
        other = agrees ? other : i;
    }
    return agree > voters / 2 ? -1 : other;
}

/* The old folder of a replica may come back, perhaps because the disk was not mounted. So a new number has to wait until the
 * leader must have noticed who else is there. */
static struct zn_plan_replica look_at(const struct zmqnet_raft *r, int i, bool by_file)
{
    const struct zn_ordered_peer *p = &r->peers[i];
    const struct zn_raft_member *member = &p->listed;
    int f = zmqnet_peers_find(r->file, p->name);
    char text[ZN_ORDERED_CONTACT_MAX];
    if (member->id == 0)
        return (struct zn_plan_replica){.wanted = by_file ? p->wanted : ZMQNET_ROLE_NONE,
                                        .up = p->member != 0 && p->is_up};
    struct zn_raft_member_status progress = zn_raft_member_status(r->core, member->id);
    struct zn_plan_replica replica = {
        .now = member->role,
        .up = i == r->self || (p->is_up && progress.is_active),
        .caught_up = progress.caught_up,
        .renewed = p->member != member->id && r->now_us >= p->said_us + ZN_RAFT_ELECTION_US,
    };
    replica.wanted = replica.now == ZMQNET_ROLE_LEARNER ? ZMQNET_ROLE_MEMBER : replica.now;
    if (!by_file)
        return replica;
    replica.wanted = p->wanted;
    replica.moved =
        f >= 0 && ((uint32_t)zn_ordered_contact(r->file, f, text) != member->context_bytes ||
                   memcmp(text, member->context, member->context_bytes) != 0);
    return replica;
}

/* Without a majority for the file, members only change what is no wish: a replica has lost its folder, or has caught up. */
static struct zn_plan_step next_step(const struct zmqnet_raft *r, bool by_file)
{
    struct zn_plan_replica replicas[ZN_REPLICAS_MAX];
    for (int i = 0; i < r->n; i++)
        replicas[i] = look_at(r, i, by_file);
    return zn_plan_next(replicas, r->n, r->self);
}

/* The list after this step. The text of a new member is in `text`. */
static void take_step(const struct zmqnet_raft *r, const struct zn_plan_step *step, bool by_file,
                      struct zn_raft_configuration *list, char text[ZN_ORDERED_CONTACT_MAX])
{
    const struct zn_ordered_peer *p = &r->peers[step->replica];
    int m = zn_ordered_find_member(list, p->name), f = zmqnet_peers_find(r->file, p->name);
    bool is_new = m < 0 || look_at(r, step->replica, by_file).renewed;
    if (step->role == ZMQNET_ROLE_NONE) {
        list->members[m] = list->members[--list->n];
        return;
    }
    if (m < 0)
        list->members[m = list->n++] = (struct zn_raft_member){0};
    struct zn_raft_member *member = &list->members[m];
    member->id = is_new ? p->member : member->id;
    member->role = step->role;
    if (by_file && f >= 0) {
        member->context_bytes = (uint32_t)zn_ordered_contact(r->file, f, text);
        member->context = text;
    }
}

/* The leaders of named logs spread over the replicas, as far as the file has no wish. One that leaves is the last choice: a
 * new member may not know it, and then refuses its connections. */
static uint64_t wish_to_lead(const struct zmqnet_raft *r, int i)
{
    int f = zmqnet_peers_find(r->file, r->peers[i].name);
    uint64_t lead = (uint64_t)(f < 0 ? 0 : 2 + zmqnet_peers_get(r->file, (size_t)f)->lead);
    return lead << 62 | (r->name_hash ? zn_name_hash(r->peers[i].name, r->name_hash) >> 2 : 0);
}

/* The file may prefer another leader. One that hands over for a better reason, as a sick disk, leads again only for a while. */
static void prefer_leader(struct zmqnet_raft *r)
{
    int best = r->self;
    if (r->now_us < r->prefer_us)
        return;
    for (int i = 0; i < r->n; i++) {
        struct zn_plan_replica p = look_at(r, i, false);
        if (p.now == ZMQNET_ROLE_MEMBER && p.up && p.caught_up &&
            wish_to_lead(r, i) > wish_to_lead(r, best))
            best = i;
    }
    if (best != r->self)
        (void)!zn_raft_transfer_leadership(r->core, r->now_us, r->peers[best].member);
    r->prefer_us = r->now_us + PREFER_US;
}

void zn_ordered_change(struct zmqnet_raft *r)
{
    struct zn_raft_configuration list;
    char text[ZN_ORDERED_CONTACT_MAX];
    if (r->now_us < r->change_us)
        return;
    r->change_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    if (zn_ordered_leader(r) != r->self) {
        r->prefer_us = r->now_us + PREFER_US;
        return;
    }
    zn_raft_configuration_decode(r->list, &list);
    bool by_file = find_other_file(r) < 0;
    struct zn_plan_step step = next_step(r, by_file);
    bool leaves = zmqnet_peers_find(r->file, r->peers[r->self].name) < 0;
    if (by_file && (step.what == ZMQNET_CHANGE_COMPLETE || leaves))
        prefer_leader(r);
    if (step.what != ZMQNET_CHANGE_BEGUN ||
        (list.n == ZN_RAFT_MEMBERS_MAX && r->peers[step.replica].listed.id == 0))
        return;
    if (step.role == ZMQNET_ROLE_LEARNER)
        r->peers[step.replica].learns_us = r->now_us;
    take_step(r, &step, by_file, &list, text);
    struct zn_raft_command *next = zn_raft_configuration_encode(&list);
    if (next)
        (void)!zn_raft_propose_configuration(r->core, r->now_us, next); /* or with the next heartbeat */
    zn_raft_command_drop(&next);
}

/* ---- status ---- */

/* Why the members are not those of the file, at the leader. */
static void report_change(const struct zmqnet_raft *r, struct zmqnet_raft_status *log)
{
    int other = find_other_file(r);
    struct zn_plan_step step = other < 0
                                   ? next_step(r, true)
                                   : (struct zn_plan_step){ZMQNET_CHANGE_FILE_DIFFERS, other, 0};
    log->change = step.what;
    if (step.what != ZMQNET_CHANGE_COMPLETE)
        log->changing = r->peers[step.replica].name;
}

/* How much a learner has, and how long the rest takes if it goes on like that. */
static void report_learner(const struct zmqnet_raft *r, int i, struct zmqnet_peer_status *p)
{
    struct zn_raft_member_status progress = zn_raft_member_status(r->core, r->peers[i].listed.id);
    uint64_t last = zn_ordered_state(r).last_index, since_us = r->peers[i].learns_us;
    uint64_t percent = progress.snapshot_bytes > 0 ? 100 * progress.snapshot_offset / progress.snapshot_bytes
                                          : 100 * progress.match_index / (last + 1);
    p->learned = (uint32_t)(percent < 99 ? percent : 99);
    if (since_us != 0 && percent > 0)
        p->learns_s = (uint32_t)((r->now_us - since_us) * (100 - p->learned) / percent / ZN_SECOND);
}

void zn_ordered_status(struct zmqnet_raft *r, struct zmqnet_raft_status *log,
                       struct zmqnet_peer_status *peers, size_t peers_n)
{
    bool leads = r->core && zn_ordered_leader(r) == r->self;
    zmqnet_raft_status_get(r, log);
    for (size_t i = 0; i < peers_n; i++) {
        int place = zn_ordered_find_name(r, peers[i].name);
        peers[i].synced = place < 0 ? 0 : zn_ordered_synced_at(r, place);
        peers[i].role = place < 0 ? ZMQNET_ROLE_NONE : r->peers[place].listed.role;
        if (leads && peers[i].role == ZMQNET_ROLE_LEARNER)
            report_learner(r, place, &peers[i]);
    }
    if (leads)
        report_change(r, log);
}
