/* SPDX-License-Identifier: MIT */
#include "log/protocols/identity.h"

#include <assert.h>

#include "base/names.h"
#include "base/simulation.h"
#include "base/units.h"
#include "raft/limits.h"

/* A leader counts for this long after it was last seen, so that an election ends no conflict. */
#define LEADER_LASTS_US (5 * ZN_RAFT_ELECTION_US)
/* Replicas that have met another log keep repeating their reports. A report must expire, because a
 * peer can close its log and stay connected. The largest sharded log reports every five seconds. */
#define REPORT_LASTS_US (10 * ZN_SECOND)

bool zn_identity_is_foreign(const struct zn_bootstrap *bootstrap, int slot)
{
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
    uint64_t own_id = bootstrap->durable.identity.log_id;
    uint64_t their_id = peer->report.identity.log_id;
    return peer->has_reported && own_id != 0 && their_id != 0 && own_id != their_id;
}

/* Returns the peer's report of its log, or NULL if rules 1 to 5 must ignore the peer. */
static const struct zn_bootstrap_report *current_report(const struct zn_bootstrap *bootstrap,
                                                        const struct zn_roster *roster, int slot,
                                                        uint64_t now_us)
{
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
    const struct zn_bootstrap_report *report = &peer->report;
    if (!peer->has_reported || now_us >= peer->reported_us + REPORT_LASTS_US)
        return NULL;
    if (report->identity.log_id == 0 || report->standing.is_held)
        return NULL;
    if (zn_bootstrap_is_participant(bootstrap, roster, slot))
        return report;
    /* A replica without a role may keep the files of any earlier log. They matter only while that
     * log is running. */
    return roster->replicas[slot].is_listed && report->standing.has_leader ? report : NULL;
}

/* ---- copies that are held back: rules 7 and 8 ---- */

static struct zn_blocked find_objection(const struct zn_bootstrap *bootstrap,
                                        const struct zn_roster *roster)
{
    struct zn_blocked found = {ZN_BLOCKED_NONE, ZN_NO_SLOT};
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        if (slot == roster->self || !zn_bootstrap_is_participant(bootstrap, roster, slot))
            continue;
        if (zn_identity_is_foreign(bootstrap, slot))
            return (struct zn_blocked){ZN_BLOCKED_PEER_HAS_LOG, slot};
        /* Until an empty peer knows that a log exists, it might still bootstrap another one. */
        if ((!peer->has_reported || !peer->report.log_exists) && found.reason == ZN_BLOCKED_NONE)
            found = (struct zn_blocked){ZN_BLOCKED_PEER_SILENT, slot};
    }
    return found;
}

struct zn_blocked zn_identity_update_hold(struct zn_bootstrap *bootstrap,
                                          const struct zn_roster *roster)
{
    struct zn_blocked found = {ZN_BLOCKED_NONE, ZN_NO_SLOT};
    if (zn_identity_is_yielding(bootstrap))
        return found;
    if (roster->has_former_name || bootstrap->wanted.has_yielded)
        found = find_objection(bootstrap, roster);
    if (bootstrap->wanted.has_yielded && found.reason == ZN_BLOCKED_NONE)
        bootstrap->wanted.has_yielded = false;
    bootstrap->standing.is_held = found.reason != ZN_BLOCKED_NONE || bootstrap->durable.has_yielded;
    return found;
}

/* ---- unrelated logs: rules 2 to 5 ---- */

bool zn_identity_is_stray(const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (zn_raft_is_voter(replica->wanted) && !zn_raft_is_voter(replica->member.role))
            return zn_roster_voters_n(roster) == 1;
    }
    return false;
}

static void find_conflict(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                          bool is_stray, uint64_t now_us)
{
    const struct zn_identity *own = &bootstrap->durable.identity;
    struct zn_standing *standing = &bootstrap->standing;
    for (int slot = 0; slot < roster->n && !standing->sees_conflict; slot++) {
        const struct zn_bootstrap_report *report = current_report(bootstrap, roster, slot, now_us);
        if (!report)
            continue;
        bool is_unrelated = !zn_identity_is_related(own, &report->identity);
        standing->sees_unrelated |= is_unrelated;
        standing->sees_conflict = is_unrelated && (report->standing.has_leader || is_stray);
        /* A conflict by rule 4 is not reported further, or two replicas would keep it alive. */
        bool is_relayed = report->identity.log_id == own->log_id && report->standing.sees_conflict;
        if (standing->sees_conflict || is_relayed) {
            bootstrap->is_in_conflict = true;
            bootstrap->conflict_slot = slot;
        }
    }
    ZN_SOMETIMES(standing->sees_conflict && standing->has_leader,
                 "two unrelated logs both have a leader");
    ZN_SOMETIMES(standing->sees_conflict && is_stray, "a stray sole voter meets an unrelated log");
}

void zn_identity_list_unrelated(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, uint64_t now_us,
                                char names[ZN_NAME_LIST_MAX + 1])
{
    names[0] = '\0';
    for (int slot = 0; slot < roster->n && bootstrap->standing.sees_unrelated; slot++) {
        const struct zn_bootstrap_report *report = current_report(bootstrap, roster, slot, now_us);
        if (report && !zn_identity_is_related(&bootstrap->durable.identity, &report->identity))
            zn_names_add(names, roster->replicas[slot].name);
    }
}

/* Whether the participants that have not reported might have a log with a better claim than the log
 * of this peer. */
static bool must_await_reports(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                               int slot, uint64_t now_us)
{
    const struct zn_bootstrap_report *offer = &bootstrap->peers[slot].report;
    struct zn_set present = {0};
    struct zn_set holders = {0};
    bool is_any_silent = false;
    for (int other = 0; other < roster->n; other++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[other];
        if (other == roster->self || peer->has_reported)
            zn_set_add(&present, other);
        else if (zn_bootstrap_is_participant(bootstrap, roster, other))
            is_any_silent = true;
        if (peer->has_reported && peer->report.identity.log_id == offer->identity.log_id)
            zn_set_add(&holders, other);
    }
    if (!is_any_silent)
        return false;
    /* Without this wait, the order in which the first reports arrive would choose the log. */
    if (bootstrap->asking_since_us == 0 ||
        now_us < bootstrap->asking_since_us + ZN_RAFT_ELECTION_US)
        return true;
    /* A second voter would let a stray log pause the log of the silent majority. */
    if (offer->standing.is_stray)
        return !zn_roster_is_wanted_majority(roster, &present);
    return !offer->standing.has_leader && !zn_roster_is_wanted_majority(roster, &holders);
}

bool zn_identity_may_join(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                          int slot, uint64_t now_us)
{
    const struct zn_identity *offered = &bootstrap->peers[slot].report.identity;
    for (int other = 0; other < roster->n; other++) {
        const struct zn_bootstrap_report *report = current_report(bootstrap, roster, other, now_us);
        if (!report || zn_identity_descends_from(offered, &report->identity))
            continue;
        if (report->identity.log_id != offered->log_id || report->standing.sees_unrelated)
            return false;
    }
    return !must_await_reports(bootstrap, roster, slot, now_us);
}

/* ---- the verdict ---- */

static void yield_to_descendant(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                                uint64_t now_us)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_report *report = current_report(bootstrap, roster, slot, now_us);
        if (!report || !zn_bootstrap_is_participant(bootstrap, roster, slot) ||
            !zn_identity_descends_from(&report->identity, &bootstrap->durable.identity))
            continue;
        ZN_SOMETIMES(bootstrap->standing.has_leader, "a restored log meets its running source");
        zn_identity_yield(bootstrap,
                          (struct zn_yield){ZN_YIELD_SUPERSEDED, slot, report->identity.log_id});
        return;
    }
}

bool zn_identity_judge(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       enum zn_leadership leadership, uint64_t now_us)
{
    struct zn_standing *standing = &bootstrap->standing;
    const struct zn_standing before = *standing;
    bool is_stray = leadership == ZN_LEADERSHIP_STRAY;
    standing->is_stray = is_stray;
    if (leadership == ZN_LEADERSHIP_ELECTED)
        bootstrap->leader_until_us = now_us + LEADER_LASTS_US;
    standing->has_leader =
        now_us < bootstrap->leader_until_us && !is_stray && !standing->is_removed;

    bool is_exempt = standing->is_removed || (roster->has_former_name && standing->is_held);
    if (!is_exempt)
        yield_to_descendant(bootstrap, roster, now_us);
    standing->sees_unrelated = standing->sees_conflict = bootstrap->is_in_conflict = false;
    if (!is_exempt && !standing->is_held)
        find_conflict(bootstrap, roster, is_stray, now_us);

    return standing->sees_unrelated != before.sees_unrelated ||
           standing->sees_conflict != before.sees_conflict ||
           (standing->sees_unrelated && standing->has_leader != before.has_leader);
}

void zn_identity_yield(struct zn_bootstrap *bootstrap, struct zn_yield yield)
{
    assert(yield.reason != ZN_YIELD_NONE && bootstrap->durable.identity.log_id != 0);
    ZN_SOMETIMES(yield.reason == ZN_YIELD_SUPERSEDED, "a replica yields to a restored log");
    ZN_SOMETIMES(yield.reason == ZN_YIELD_GENERATION, "a shard yields to a higher generation");
    bootstrap->yield = yield;
    bootstrap->wanted.has_yielded = true;
    bootstrap->standing.is_held = true;
}

/* A disk that fails must not hide the event from the operator. */
bool zn_identity_may_stop(const struct zn_bootstrap *bootstrap)
{
    if (!zn_identity_is_yielding(bootstrap) || bootstrap->write == ZN_RECORD_WRITING)
        return false;
    return bootstrap->durable.has_yielded || bootstrap->write == ZN_RECORD_FAILED;
}

uint64_t zn_identity_next_generation(uint64_t known, uint64_t of_backup, uint64_t unix_us)
{
    uint64_t next = (known > of_backup ? known : of_backup) + 1;
    uint64_t unix_s = unix_us / ZN_SECOND;
    next = next > unix_s ? next : unix_s;
    return next < ZN_GENERATION_MAX ? next : ZN_GENERATION_MAX;
}
