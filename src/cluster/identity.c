/* SPDX-License-Identifier: MIT */
#include "cluster/identity.h"

#include <assert.h>

#include "base/simulation.h"

/* A log that has no leader for longer than this has stopped serving. */
#define SERVING_GAP_US (5 * ZN_RAFT_ELECTION_US)
/* While two logs are in contact, their reports are never older than this. */
#define REPORT_AGE_MAX_US (2 * ZN_RAFT_ELECTION_US)
/* A lead in serving time up to this may be an error of measurement. */
#define TIE_US ZN_RAFT_ELECTION_US
/* Long enough for the other log to yield and say so, if it thinks that it has lost the race. */
#define TIE_WAIT_US (3 * ZN_RAFT_ELECTION_US)

bool zn_identity_is_foreign(const struct zn_bootstrap *bootstrap, int slot)
{
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
    uint64_t own_id = bootstrap->durable.identity.log_id;
    uint64_t their_id = peer->report.identity.log_id;
    return peer->has_reported && own_id != 0 && their_id != 0 && own_id != their_id;
}

/* ---- how long a log has been serving ---- */

/* Brings a serving time up to date that was measured at `then_us`. */
static uint64_t extrapolate_us(uint64_t serving_us, uint64_t then_us, uint64_t now_us)
{
    if (serving_us == 0 || now_us <= then_us)
        return serving_us;
    uint64_t age_us = now_us - then_us;
    return serving_us + (age_us < REPORT_AGE_MAX_US ? age_us : REPORT_AGE_MAX_US);
}

/* The longest time that this replica or any peer reports for the log. */
static uint64_t serving_us(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                           uint64_t log_id, uint64_t now_us)
{
    uint64_t longest_us = 0;
    if (log_id == bootstrap->durable.identity.log_id)
        longest_us =
            extrapolate_us(bootstrap->standing.serving_us, bootstrap->served_at_us, now_us);
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        if (!peer->has_reported || peer->report.identity.log_id != log_id)
            continue;
        uint64_t us = extrapolate_us(peer->report.standing.serving_us, peer->reported_us, now_us);
        longest_us = us > longest_us ? us : longest_us;
    }
    return longest_us;
}

/* Whether this replica is the only voter, although its peers file wants others. */
static bool is_stray_sole_voter(const struct zn_roster *roster)
{
    bool are_others_wanted = false;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot == roster->self)
            continue;
        if (zn_raft_is_voter(replica->member.role))
            return false;
        are_others_wanted = are_others_wanted || zn_raft_is_voter(replica->wanted);
    }
    return are_others_wanted && zn_raft_is_voter(zn_roster_self(roster)->member.role);
}

/* A stray sole voter is typically a machine that once ran alone. It leads at once, and must not
 * take over from a log that is still starting. So it serves only from its first new entry on. */
static bool has_only_elected_itself(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                                    uint64_t last_index)
{
    if (!is_stray_sole_voter(roster))
        return false;
    if (bootstrap->sole_index == 0)
        bootstrap->sole_index = last_index;
    return last_index == bootstrap->sole_index;
}

void zn_identity_track_serving(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                               bool is_serving, uint64_t last_index, uint64_t now_us)
{
    struct zn_standing *standing = &bootstrap->standing;
    if (now_us > bootstrap->served_at_us + SERVING_GAP_US)
        standing->serving_us = 0;
    if (!is_serving ||
        (standing->serving_us == 0 && has_only_elected_itself(bootstrap, roster, last_index)))
        return;
    standing->serving_us += standing->serving_us == 0 ? 1 : now_us - bootstrap->served_at_us;
    bootstrap->served_at_us = now_us;
    /* Taking over the peers' time keeps it growing through a rolling restart. */
    standing->serving_us =
        serving_us(bootstrap, roster, bootstrap->durable.identity.log_id, now_us);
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

/* ---- yielding: rules 1 to 6 ---- */

static bool is_contender(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                         int slot)
{
    return zn_identity_is_foreign(bootstrap, slot) &&
           zn_bootstrap_is_participant(bootstrap, roster, slot) &&
           !bootstrap->peers[slot].report.standing.is_held;
}

/* Rules 1 to 3. */
static struct zn_yield compare(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                               uint64_t now_us)
{
    const struct zn_identity *own = &bootstrap->durable.identity;
    uint64_t own_serving_us = serving_us(bootstrap, roster, own->log_id, now_us);
    struct zn_yield found = {ZN_YIELD_NONE, ZN_NO_SLOT, 0};
    int participants_n = 0;
    int unrelated_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_identity *theirs = &bootstrap->peers[slot].report.identity;
        participants_n += zn_bootstrap_is_participant(bootstrap, roster, slot);
        if (!is_contender(bootstrap, roster, slot) || own->source_id == theirs->log_id)
            continue;
        if (theirs->source_id == own->log_id)
            return (struct zn_yield){ZN_YIELD_SUPERSEDED, slot, theirs->log_id};
        unrelated_n++;
        uint64_t their_serving_us = serving_us(bootstrap, roster, theirs->log_id, now_us);
        enum zn_yield_reason reason = ZN_YIELD_OUTVOTED;
        if (their_serving_us > own_serving_us)
            reason = ZN_YIELD_OTHER_SERVES;
        else if (their_serving_us != 0 && their_serving_us + TIE_US > own_serving_us &&
                 theirs->log_id < own->log_id)
            reason = ZN_YIELD_TIE;
        if (found.reason == ZN_YIELD_NONE || reason < found.reason)
            found = (struct zn_yield){reason, slot, theirs->log_id};
    }
    bool is_outvoted = own_serving_us == 0 && unrelated_n > participants_n / 2;
    if (found.reason == ZN_YIELD_OUTVOTED && !is_outvoted)
        found.reason = ZN_YIELD_NONE;
    return found;
}

static bool have_all_reported(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && zn_bootstrap_is_participant(bootstrap, roster, slot) &&
            !bootstrap->peers[slot].has_reported)
            return false;
    return true;
}

void zn_identity_judge(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       uint64_t now_us)
{
    bool is_exempt =
        bootstrap->standing.is_removed || (roster->has_former_name && bootstrap->standing.is_held);
    const struct zn_yield found = compare(bootstrap, roster, now_us);
    if (is_exempt || found.reason == ZN_YIELD_NONE) {
        bootstrap->losing_since_us = 0;
        return;
    }
    if (bootstrap->losing_since_us == 0)
        bootstrap->losing_since_us = now_us;
    uint64_t wait_us = ZN_RAFT_ELECTION_US;
    if (found.reason == ZN_YIELD_TIE)
        wait_us = TIE_WAIT_US;
    else if (found.reason == ZN_YIELD_SUPERSEDED || have_all_reported(bootstrap, roster))
        wait_us = 0;
    if (now_us >= bootstrap->losing_since_us + wait_us)
        zn_identity_yield(bootstrap, found);
}

void zn_identity_yield(struct zn_bootstrap *bootstrap, struct zn_yield yield)
{
    assert(yield.reason != ZN_YIELD_NONE && bootstrap->durable.identity.log_id != 0);
    ZN_SOMETIMES(yield.reason == ZN_YIELD_SUPERSEDED, "a replica yields to a restored log");
    ZN_SOMETIMES(yield.reason == ZN_YIELD_OTHER_SERVES, "a replica yields to a serving log");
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
