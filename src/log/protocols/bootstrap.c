/* SPDX-License-Identifier: MIT */
#include "log/protocols/bootstrap.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "raft/limits.h"

#define SETTLE_US (2 * ZN_RAFT_ELECTION_US)

static const struct zn_blocked not_blocked = {ZN_BLOCKED_NONE, ZN_NO_SLOT};

/* ---- the participants ---- */

static enum zmqnet_role role_of(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, int slot)
{
    const struct zn_replica *replica = &roster->replicas[slot];
    if (bootstrap->options.participants == ZN_PARTICIPANTS_ALL)
        return replica->is_listed ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    return replica->wanted;
}

bool zn_bootstrap_is_participant(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot)
{
    return role_of(bootstrap, roster, slot) != ZMQNET_ROLE_NONE;
}

static bool is_other_participant(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot)
{
    return slot != roster->self && zn_bootstrap_is_participant(bootstrap, roster, slot);
}

static bool keeps_state(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                        int slot)
{
    enum zmqnet_role role = role_of(bootstrap, roster, slot);
    return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_WITNESS;
}

static bool is_coordinator(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (role_of(bootstrap, roster, slot) == ZMQNET_ROLE_MEMBER &&
            strcmp(roster->replicas[slot].name, zn_roster_self(roster)->name) < 0)
            return false;
    return role_of(bootstrap, roster, roster->self) == ZMQNET_ROLE_MEMBER;
}

static uint64_t name_hash_of(const struct zn_roster *roster, int slot)
{
    return zn_name_hash(roster->replicas[slot].name, 0);
}

static bool is_coordinated_by(struct zn_prepare_vote vote, const struct zn_roster *roster, int slot)
{
    return vote.attempt != 0 && vote.coordinator == name_hash_of(roster, slot);
}

/* The placement of shards depends on the whole file. A plain log needs only names and roles, whose
 * hashes are summed because their order in the file has no meaning. */
static uint64_t hash_peers(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    if (bootstrap->options.participants == ZN_PARTICIPANTS_ALL)
        return zmqnet_peers_hash(roster->file);
    uint64_t hash = 0;
    for (int slot = 0; slot < roster->n; slot++)
        if (zn_bootstrap_is_participant(bootstrap, roster, slot))
            hash += zn_name_hash(roster->replicas[slot].name, roster->replicas[slot].wanted);
    return hash;
}

/* ---- startup, and a new peers file ---- */

void zn_bootstrap_init(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       const struct zn_bootstrap_options *options,
                       const struct zn_bootstrap_record *durable)
{
    assert(options->storage_id != 0);
    assert(options->backup_id != 0 || !options->restores);
    assert(options->restores || !options->restores_as_copy);
    *bootstrap = (struct zn_bootstrap){
        .options = *options,
        .peers = bootstrap->peers,
        .wanted = *durable,
        .durable = *durable,
        .told = not_blocked,
    };
    bootstrap->peers_hash = hash_peers(bootstrap, roster);
    zn_rand_seed(&bootstrap->rand, options->seed);
    if (is_coordinated_by(durable->vote, roster, roster->self))
        bootstrap->wanted.vote = (struct zn_prepare_vote){0}; /* rule 5 */
    if (options->restores)
        zn_bootstrap_note_log(bootstrap);
}

static void abort_attempt(struct zn_bootstrap *bootstrap)
{
    ZN_SOMETIMES(bootstrap->options.participants == ZN_PARTICIPANTS_ALL,
                 "the bootstrap of a sharded log is aborted");
    bootstrap->is_coordinating = false;
    bootstrap->wanted.vote = (struct zn_prepare_vote){0};
}

void zn_bootstrap_follow_file(struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    uint64_t hash = hash_peers(bootstrap, roster);
    if (hash == bootstrap->peers_hash)
        return;
    bootstrap->peers_hash = hash;
    if (zn_bootstrap_is_decided(bootstrap))
        return;
    if (bootstrap->is_coordinating)
        abort_attempt(bootstrap);
    for (int slot = 0; slot < roster->n; slot++)
        bootstrap->peers[slot].has_reported = false;
    bootstrap->asking_since_us = 0;
}

/* ---- existing logs: rules 7 to 9 ---- */

void zn_bootstrap_note_log(struct zn_bootstrap *bootstrap)
{
    if (!zn_bootstrap_is_decided(bootstrap))
        bootstrap->wanted.log_exists = true;
}

static bool consents(const struct zn_bootstrap *bootstrap)
{
    if (bootstrap->options.only_joins)
        return false;
    return bootstrap->options.restores || !bootstrap->wanted.log_exists;
}

uint64_t zn_bootstrap_log_of(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                             int slot)
{
    const struct zn_bootstrap_report *report = &bootstrap->peers[slot].report;
    bool is_former_member =
        report->standing.is_removed && !zn_bootstrap_is_participant(bootstrap, roster, slot);
    return bootstrap->options.restores && is_former_member ? 0 : report->identity.log_id;
}

bool zn_bootstrap_stops_restore(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, int slot)
{
    return bootstrap->options.restores && !zn_bootstrap_is_decided(bootstrap) &&
           zn_bootstrap_log_of(bootstrap, roster, slot) != 0 &&
           bootstrap->peers[slot].report.backup_id != bootstrap->options.backup_id;
}

void zn_bootstrap_adopt(struct zn_bootstrap *bootstrap, struct zn_identity identity,
                        uint64_t backup_id)
{
    assert(identity.log_id != 0 && !zn_bootstrap_is_decided(bootstrap));
    bootstrap->is_coordinating = false;
    bootstrap->is_not_set_up = false;
    bootstrap->wanted.identity = identity;
    bootstrap->wanted.backup_id = backup_id;
    bootstrap->wanted.vote = (struct zn_prepare_vote){0};
}

/* ---- whether a log is wanted: rule 10 ---- */

static bool has_stance(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       enum zn_stance stance)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        if (is_other_participant(bootstrap, roster, slot) && peer->has_reported &&
            peer->report.consents && peer->report.stance == stance)
            return true;
    }
    return bootstrap->stance == stance;
}

static bool is_wanted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    return has_stance(bootstrap, roster, ZN_STANCE_REQUESTED) ||
           (has_stance(bootstrap, roster, ZN_STANCE_WILLING) &&
            !has_stance(bootstrap, roster, ZN_STANCE_OBJECTS));
}

bool zn_bootstrap_may_create(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    return !zn_bootstrap_is_decided(bootstrap) && consents(bootstrap) &&
           zn_bootstrap_is_participant(bootstrap, roster, roster->self);
}

bool zn_bootstrap_awaits_request(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster)
{
    if (!zn_bootstrap_may_create(bootstrap, roster) || zn_bootstrap_has_voted(bootstrap))
        return false;
    for (int slot = 0; slot < roster->n; slot++)
        if (zn_bootstrap_log_of(bootstrap, roster, slot) != 0)
            return false;
    return !is_wanted(bootstrap, roster);
}

static bool have_all_reported(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (is_other_participant(bootstrap, roster, slot) && !bootstrap->peers[slot].has_reported)
            return false;
    return true;
}

/* ---- the coordinator: rules 1, 2, 4 and 5 ---- */

/* Why no log may be started with this peer, or beside it. */
static enum zn_blocked_reason blocked_by(const struct zn_bootstrap *bootstrap,
                                         const struct zn_roster *roster, int slot)
{
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
    const struct zn_bootstrap_report *report = &peer->report;
    bool has_log = zn_bootstrap_log_of(bootstrap, roster, slot) != 0;
    assert(slot != roster->self);
    if (!zn_bootstrap_is_participant(bootstrap, roster, slot)) {
        if (!roster->replicas[slot].is_up)
            return ZN_BLOCKED_NONE;
        if (has_log)
            return ZN_BLOCKED_PEER_HAS_LOG;
        return peer->has_reported && report->is_rival ? ZN_BLOCKED_PEER_OTHER_FILE
                                                      : ZN_BLOCKED_NONE;
    }
    if (!peer->has_reported)
        return ZN_BLOCKED_PEER_SILENT;
    if (has_log)
        return ZN_BLOCKED_PEER_HAS_LOG;
    if (report->peers_hash != bootstrap->peers_hash)
        return ZN_BLOCKED_PEER_OTHER_FILE;
    if (report->backup_id != bootstrap->options.backup_id)
        return ZN_BLOCKED_PEER_OTHER_BACKUP;
    if (report->consents && consents(bootstrap) &&
        report->restores_as_copy != bootstrap->options.restores_as_copy)
        return ZN_BLOCKED_PEER_OTHER_ANCESTORS;
    if (keeps_state(bootstrap, roster, slot) && keeps_state(bootstrap, roster, roster->self) &&
        !zn_program_is_same(&report->program, &bootstrap->options.program))
        return ZN_BLOCKED_PEER_OTHER_PROGRAM;
    return report->consents ? ZN_BLOCKED_NONE : ZN_BLOCKED_PEER_REFUSES;
}

/* The storage ids become member ids, and a faulty replica may have sent the id of another one. */
static bool is_storage_id_unique(const struct zn_bootstrap *bootstrap,
                                 const struct zn_roster *roster, int slot)
{
    uint64_t storage_id = bootstrap->peers[slot].report.storage_id;
    for (int other = 0; other < slot; other++)
        if (is_other_participant(bootstrap, roster, other) &&
            bootstrap->peers[other].report.storage_id == storage_id)
            return false;
    return storage_id != 0 && storage_id != bootstrap->options.storage_id;
}

static bool may_coordinate(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                           uint64_t now_us)
{
    if (!consents(bootstrap) || bootstrap->is_vetoed || !is_coordinator(bootstrap, roster))
        return false;
    if (!is_wanted(bootstrap, roster))
        return false;
    bool has_waited = now_us >= bootstrap->asking_since_us + ZN_RAFT_ELECTION_US;
    for (int slot = 0; slot < roster->n; slot++) {
        if (slot == roster->self)
            continue;
        if (blocked_by(bootstrap, roster, slot) != ZN_BLOCKED_NONE)
            return false;
        if (roster->replicas[slot].is_listed && !bootstrap->peers[slot].has_reported && !has_waited)
            return false;
        if (is_other_participant(bootstrap, roster, slot) &&
            !is_storage_id_unique(bootstrap, roster, slot))
            return false;
    }
    return true;
}

/* Rule 2 of upgrade.h: a new log starts at the lowest version that its members announce. */
static uint32_t lowest_version(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    uint32_t lowest = bootstrap->options.program.version;
    for (int slot = 0; slot < roster->n; slot++) {
        uint32_t version = bootstrap->peers[slot].report.program.version;
        if (slot != roster->self && role_of(bootstrap, roster, slot) == ZMQNET_ROLE_MEMBER &&
            version != 0 && version < lowest)
            lowest = version;
    }
    return lowest;
}

/* Whether nothing is left of an earlier attempt, in memory or on disk. */
static bool may_vote(const struct zn_bootstrap *bootstrap)
{
    return !zn_bootstrap_has_voted(bootstrap) && bootstrap->write == ZN_RECORD_IDLE &&
           !bootstrap->has_leftovers;
}

static void start_attempt(struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    bootstrap->is_coordinating = true;
    bootstrap->version = lowest_version(bootstrap, roster);
    bootstrap->wanted.vote = (struct zn_prepare_vote){
        .coordinator = name_hash_of(roster, roster->self),
        .attempt = zn_rand_u64(&bootstrap->rand) | 1,
    };
    for (int slot = 0; slot < roster->n; slot++)
        bootstrap->peers[slot].asked_storage_id = bootstrap->peers[slot].report.storage_id;
}

/* If a participant had voted with two data directories, both would hold the same member ids. */
static bool has_participant_changed(const struct zn_bootstrap *bootstrap,
                                    const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        if (is_other_participant(bootstrap, roster, slot) &&
            peer->report.storage_id != peer->asked_storage_id)
            return true;
    }
    return lowest_version(bootstrap, roster) < bootstrap->version;
}

static bool have_all_voted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    uint64_t attempt = bootstrap->wanted.vote.attempt;
    for (int slot = 0; slot < roster->n; slot++)
        if (is_other_participant(bootstrap, roster, slot) &&
            bootstrap->peers[slot].report.vote.attempt != attempt)
            return false;
    return bootstrap->durable.vote.attempt == attempt;
}

bool zn_bootstrap_step(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       uint64_t now_us)
{
    /* This also aborts the attempt, so that no vote stays binding during a peer's outage. */
    for (int slot = 0; slot < roster->n; slot++)
        if (!roster->replicas[slot].is_up)
            bootstrap->peers[slot].has_reported = false;
    if (bootstrap->asking_since_us == 0)
        bootstrap->asking_since_us = bootstrap->news_us = now_us;
    bool was_not_set_up = bootstrap->is_not_set_up;
    bootstrap->is_not_set_up =
        zn_bootstrap_awaits_request(bootstrap, roster) &&
        (have_all_reported(bootstrap, roster) || now_us >= bootstrap->asking_since_us + SETTLE_US);
    if (was_not_set_up && !bootstrap->is_not_set_up) { /* any other obstacle matters only now */
        bootstrap->told = not_blocked;
        bootstrap->news_us = now_us;
    }
    if (zn_bootstrap_is_decided(bootstrap))
        return false;

    bool may_proceed = may_coordinate(bootstrap, roster, now_us);
    if (may_proceed && may_vote(bootstrap))
        start_attempt(bootstrap, roster);
    if (bootstrap->is_coordinating && (!may_proceed || has_participant_changed(bootstrap, roster)))
        abort_attempt(bootstrap);
    if (!bootstrap->is_coordinating || !have_all_voted(bootstrap, roster))
        return false;
    struct zn_identity identity = {.log_id = bootstrap->wanted.vote.attempt};
    if (!bootstrap->options.restores_as_copy)
        identity.ancestors = zn_ancestors_after_restore(&bootstrap->options.source);
    else
        identity.ancestors = zn_ancestors_of_copy(identity.log_id);
    zn_bootstrap_adopt(bootstrap, identity, bootstrap->options.backup_id);
    return true;
}

/* ---- reports ---- */

static bool is_about(const struct zn_bootstrap_record *record, uint64_t attempt)
{
    return record->vote.attempt == attempt || record->identity.log_id == attempt;
}

/* Whether this replica has coordinated the attempt, and knows that it will never commit. */
static bool has_aborted(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                        struct zn_prepare_vote vote)
{
    /* A coordinator that knows of a log, but not its id, may have lost the record of a commit. */
    bool may_have_forgotten = bootstrap->wanted.log_exists && !bootstrap->options.restores &&
                              !zn_bootstrap_is_decided(bootstrap);
    return is_coordinated_by(vote, roster, roster->self) && !may_have_forgotten &&
           !is_about(&bootstrap->wanted, vote.attempt) &&
           !is_about(&bootstrap->durable, vote.attempt);
}

/* Rule 2. A replica that has voted remains a rival after its peers file has dropped it from the
 * log, because that attempt may still commit. */
static bool is_rival_of(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                        int slot)
{
    if (!zn_bootstrap_is_participant(bootstrap, roster, roster->self))
        return zn_bootstrap_has_voted(bootstrap);
    return !zn_bootstrap_is_participant(bootstrap, roster, slot);
}

struct zn_bootstrap_report zn_bootstrap_report_for(const struct zn_bootstrap *bootstrap,
                                                   const struct zn_roster *roster, int to)
{
    const struct zn_bootstrap_record *durable = &bootstrap->durable;
    const struct zn_bootstrap_peer *peer = &bootstrap->peers[to];
    bool has_log = durable->identity.log_id != 0;
    struct zn_bootstrap_report report = {
        .identity = durable->identity,
        .backup_id = has_log ? durable->backup_id : bootstrap->options.backup_id,
        .vote = durable->vote,
        .log_exists = zn_bootstrap_log_exists(bootstrap),
        .has_run = bootstrap->wanted.has_run,
        .standing = bootstrap->standing,
        .storage_id = bootstrap->options.storage_id,
        .peers_hash = bootstrap->peers_hash,
        .consents = consents(bootstrap) && !has_log,
        .stance = bootstrap->stance,
        .is_rival = is_rival_of(bootstrap, roster, to),
        .restores_as_copy = bootstrap->options.restores_as_copy,
        .program = bootstrap->options.program,
    };
    if (bootstrap->is_coordinating && is_other_participant(bootstrap, roster, to)) {
        report.asked_attempt = bootstrap->wanted.vote.attempt;
        report.asked_storage_id = peer->asked_storage_id;
        report.asked_version = bootstrap->version;
    }
    if (has_aborted(bootstrap, roster, peer->report.vote))
        report.aborted_attempt = peer->report.vote.attempt;
    return report;
}

static bool is_news(const struct zn_bootstrap_peer *peer, const struct zn_bootstrap_report *report)
{
    const struct zn_bootstrap_report *last = &peer->report;
    return !peer->has_reported || last->identity.log_id != report->identity.log_id ||
           last->storage_id != report->storage_id || last->backup_id != report->backup_id ||
           last->peers_hash != report->peers_hash || last->consents != report->consents ||
           last->stance != report->stance || last->is_rival != report->is_rival;
}

/* Rule 3. The participant checks rule 1 again, because it may have changed since its report. */
static void vote_if_asked(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from)
{
    const struct zn_bootstrap_report *report = &bootstrap->peers[from].report;
    bool is_asked = report->asked_attempt != 0 && report->asked_version != 0 &&
                    report->asked_storage_id == bootstrap->options.storage_id;
    if (!is_asked || !consents(bootstrap) ||
        !zn_bootstrap_is_participant(bootstrap, roster, roster->self) ||
        !zn_bootstrap_is_participant(bootstrap, roster, from) ||
        blocked_by(bootstrap, roster, from) != ZN_BLOCKED_NONE)
        return;
    if (bootstrap->stance == ZN_STANCE_OBJECTS && !is_wanted(bootstrap, roster))
        return;
    ZN_SOMETIMES(bootstrap->wanted.vote.attempt != 0 &&
                     !is_coordinated_by(bootstrap->wanted.vote, roster, from),
                 "two coordinators ask for one vote");
    if (!may_vote(bootstrap))
        return;
    bootstrap->wanted.vote =
        (struct zn_prepare_vote){name_hash_of(roster, from), report->asked_attempt};
    bootstrap->version = report->asked_version;
}

void zn_bootstrap_receive(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                          const struct zn_bootstrap_report *report, uint64_t now_us)
{
    assert(0 <= from && from < roster->n && from != roster->self);
    struct zn_bootstrap_peer *peer = &bootstrap->peers[from];
    struct zn_prepare_vote *vote = &bootstrap->wanted.vote;
    if (is_news(peer, report))
        bootstrap->news_us = now_us;
    peer->has_reported = true;
    peer->report = *report;
    peer->reported_us = now_us;
    if (zn_bootstrap_is_decided(bootstrap))
        return;
    if (report->identity.log_id != 0)
        zn_bootstrap_note_log(bootstrap);
    if (is_coordinated_by(*vote, roster, from) && vote->attempt == report->aborted_attempt) {
        ZN_SOMETIMES(true, "a coordinator releases a replica from its vote");
        *vote = (struct zn_prepare_vote){0};
    }
    vote_if_asked(bootstrap, roster, from);
}

/* ---- the record on disk ---- */

bool zn_bootstrap_must_write(const struct zn_bootstrap *bootstrap)
{
    const struct zn_bootstrap_record *a = &bootstrap->wanted;
    const struct zn_bootstrap_record *b = &bootstrap->durable;
    if (bootstrap->write != ZN_RECORD_IDLE)
        return bootstrap->write == ZN_RECORD_FAILED;
    return a->identity.log_id != b->identity.log_id || a->backup_id != b->backup_id ||
           a->vote.attempt != b->vote.attempt || a->log_exists != b->log_exists ||
           a->has_run != b->has_run || a->has_yielded != b->has_yielded;
}

const struct zn_bootstrap_record *zn_bootstrap_start_write(struct zn_bootstrap *bootstrap)
{
    assert(bootstrap->write != ZN_RECORD_WRITING);
    bootstrap->write = ZN_RECORD_WRITING;
    bootstrap->writing = bootstrap->wanted;
    return &bootstrap->writing;
}

void zn_bootstrap_written(struct zn_bootstrap *bootstrap, bool has_succeeded)
{
    assert(bootstrap->write == ZN_RECORD_WRITING);
    bootstrap->write = has_succeeded ? ZN_RECORD_IDLE : ZN_RECORD_FAILED;
    if (has_succeeded)
        bootstrap->durable = bootstrap->writing;
}

/* ---- for the operator ---- */

static struct zn_blocked find_peer(const struct zn_bootstrap *bootstrap,
                                   const struct zn_roster *roster, enum zn_blocked_reason reason)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && blocked_by(bootstrap, roster, slot) == reason)
            return (struct zn_blocked){reason, slot};
    return not_blocked;
}

static struct zn_blocked find_absent_coordinator(const struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster)
{
    if (bootstrap->wanted.vote.attempt == 0)
        return not_blocked;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (!replica->is_listed || !is_coordinated_by(bootstrap->wanted.vote, roster, slot))
            continue;
        bool is_present = slot == roster->self || replica->is_up;
        return is_present ? not_blocked : (struct zn_blocked){ZN_BLOCKED_IN_DOUBT, slot};
    }
    return (struct zn_blocked){ZN_BLOCKED_IN_DOUBT, ZN_NO_SLOT};
}

static bool are_there_several_logs(const struct zn_bootstrap *bootstrap,
                                   const struct zn_roster *roster)
{
    uint64_t last_id = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        uint64_t log_id = zn_bootstrap_log_of(bootstrap, roster, slot);
        if (!is_other_participant(bootstrap, roster, slot) || !peer->has_reported || log_id == 0)
            continue;
        if (peer->report.standing.sees_unrelated || (last_id != 0 && log_id != last_id))
            return true;
        last_id = log_id;
    }
    return false;
}

static bool is_there_stray_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        if (is_other_participant(bootstrap, roster, slot) && peer->has_reported &&
            peer->report.standing.is_stray)
            return true;
    }
    return false;
}

struct zn_blocked zn_bootstrap_find_blocked(const struct zn_bootstrap *bootstrap,
                                            const struct zn_roster *roster)
{
    bool restores = bootstrap->options.restores;
    if (zn_bootstrap_is_decided(bootstrap))
        return not_blocked;
    struct zn_blocked found = find_absent_coordinator(bootstrap, roster);
    if (found.reason != ZN_BLOCKED_NONE)
        return found;
    found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_OTHER_FILE);
    if (found.reason != ZN_BLOCKED_NONE && consents(bootstrap))
        return found;
    if (!restores && are_there_several_logs(bootstrap, roster))
        return (struct zn_blocked){ZN_BLOCKED_SEVERAL_LOGS, ZN_NO_SLOT};
    /* A silent peer may have the log. So until it has reported, the operator gets no advice that
     * would abandon that log. The members of a plain log routinely start one after another, and
     * the status shows which of them are missing. But a stray log serves meanwhile, so the wait of
     * a newcomer needs an explanation (identity.h, rule 5). */
    bool reports_silence = restores || bootstrap->options.participants == ZN_PARTICIPANTS_ALL ||
                           is_there_stray_log(bootstrap, roster) || bootstrap->is_not_set_up;
    found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_SILENT);
    if (found.reason != ZN_BLOCKED_NONE)
        return reports_silence ? found : not_blocked;

    found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_HAS_LOG);
    if (found.reason != ZN_BLOCKED_NONE)
        return restores ? found : (struct zn_blocked){ZN_BLOCKED_LOST_MAJORITY, ZN_NO_SLOT};
    if (bootstrap->options.only_joins)
        return (struct zn_blocked){ZN_BLOCKED_ONLY_JOINS, ZN_NO_SLOT};
    if (!consents(bootstrap))
        return (struct zn_blocked){ZN_BLOCKED_LOG_EXISTS, ZN_NO_SLOT};

    found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_OTHER_BACKUP);
    if (found.reason == ZN_BLOCKED_NONE)
        found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_OTHER_ANCESTORS);
    if (found.reason == ZN_BLOCKED_NONE)
        found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_OTHER_PROGRAM);
    if (found.reason == ZN_BLOCKED_NONE)
        found = find_peer(bootstrap, roster, ZN_BLOCKED_PEER_REFUSES);
    if (found.reason == ZN_BLOCKED_NONE && bootstrap->is_not_set_up)
        found.reason = ZN_BLOCKED_NOT_SET_UP;
    return found;
}

bool zn_bootstrap_should_tell(struct zn_bootstrap *bootstrap, struct zn_blocked blocked,
                              uint64_t now_us)
{
    if (bootstrap->asking_since_us == 0 || now_us < bootstrap->news_us + SETTLE_US)
        return false;
    if (blocked.reason == bootstrap->told.reason && blocked.slot == bootstrap->told.slot)
        return false;
    ZN_SOMETIMES(blocked.reason == ZN_BLOCKED_LOG_EXISTS,
                 "a replica refuses to bootstrap a second log");
    bootstrap->told = blocked;
    return blocked.reason != ZN_BLOCKED_NONE;
}
