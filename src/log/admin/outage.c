/* SPDX-License-Identifier: MIT */
#include "log/admin/outage.h"

#include <inttypes.h>
#include <string.h>

#include "base/names.h"
#include "log/admin/releases.h"
#include "mesh/peers/peers.h"
#include "mesh/peers/placement.h"
#include "mesh/wire/status_fields.h"

/* The members of a new log join it a moment after each other, and look as if they had lost their
 * data until then. */
#define JOINING_S 3

static bool is_voter(enum zmqnet_role role)
{
    return role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS;
}

/* ---- whether a log accepts writes ---- */

/* The voters of a plain log, or the machines on which the shards of a log are placed. */
struct census {
    size_t voters_n;
    size_t silent_n;       /* they do not answer, or have not opened the log */
    size_t lost_n;         /* they have lost entries or votes */
    size_t working_n;      /* they can vote and store entries */
    size_t full_n;         /* the working voters whose disks have no room */
    size_t overflowed_n;   /* they do not work, because a write has found their disks full */
    size_t ready_n;        /* they would keep the log available if others failed */
    size_t ready_copies_n; /* the ready voters that could execute the writes */
    uint32_t waiting_s;    /* the longest time for which a working voter has not been ready */
    bool has_fault;
    char lost[ZN_NAME_LIST_MAX + 1]; /* the names of the `lost_n` voters */
};

static void count_voter(struct census *c, const char *name, const struct zmqnet_raft_status *own)
{
    const bool is_rejoining = (own->condition & ZN_BECAUSE(REJOINING)) != 0;
    const bool has_fault = zn_condition_has_fault(own);
    c->has_fault |= has_fault;
    if (is_rejoining && own->condition_s >= JOINING_S) {
        c->lost_n++;
        zn_names_add(c->lost, name);
    } else if (zn_can(own, ZMQNET_CAN_VOTE) || (is_rejoining && !has_fault)) {
        /* A replica stays ready while a few of its shards are unavailable. */
        const uint32_t waiting_s = own->shards.count > 0 ? own->waiting_s : own->condition_s;
        const bool waits = own->shards.count > 0 || !(own->ready || zn_condition_is_held_back(own));
        c->working_n++;
        c->full_n += !zn_can(own, ZMQNET_CAN_STORE);
        if (waits && waiting_s > c->waiting_s)
            c->waiting_s = waiting_s;
    } else {
        c->overflowed_n += zn_condition_main_cause(own->condition) == ZN_CONDITION_DISK_OVERFLOWED;
    }
}

static struct census take_census(const struct zn_survey_log *r)
{
    size_t absent_n = r->log->shards.count == 0 ? zn_names_count(r->log->absent) : 0;
    struct census c = {.voters_n = absent_n, .silent_n = absent_n};
    for (size_t i = 0; i < zmqnet_peers_count(r->survey->peers); i++) {
        const char *name = zn_survey_name(r->survey, i);
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        enum zmqnet_role role = zn_survey_role(r, name);
        if (!is_voter(role))
            continue;
        c.voters_n++;
        const bool is_ready = zn_survey_is_ready(r, name);
        c.ready_n += is_ready || (own && zn_condition_is_held_back(own));
        c.ready_copies_n +=
            is_ready && role == ZMQNET_ROLE_MEMBER && (!own || zn_can(own, ZMQNET_CAN_EXECUTE));
        if (own)
            count_voter(&c, name, own);
        else if (is_ready)
            c.working_n++;
        else
            c.silent_n++;
    }
    return c;
}

/* A witness, and a replica without a role, do not hear from the leader. */
static bool would_know_leader(const struct zn_survey_log *r)
{
    ZN_SURVEY_EACH (r, name, own)
        if (zn_survey_role(r, name) != ZMQNET_ROLE_WITNESS && (own->term != 0 || !own->ready))
            return true;
    return false;
}

static bool awaits_bootstrap(const struct zn_survey_log *r)
{
    bool is_awaited = false;
    ZN_SURVEY_EACH (r, name, own) {
        if (own->term != 0 || own->recovering || own->shards.leaderless_n < own->shards.count)
            return false;
        is_awaited |= zn_survey_should_keep(r, name);
    }
    return is_awaited;
}

/* Returns a replica at which the operator can create the log, or NULL if none waits for that. */
static const char *find_awaiting_set_up(const struct zn_survey_log *r)
{
    ZN_SURVEY_EACH (r, name, own)
        if (own->condition & ZN_BECAUSE(NOT_SET_UP))
            return name;
    return NULL;
}

/* What loses nothing comes first. */
static void advise_on_set_up(struct zn_findings *f, const struct census *c, const char *name)
{
    if (c->silent_n > 0)
        ZN_ADVISE(f, "Start the other replicas first, because they may have the data.");
    ZN_ADVISE(f, "If %s had data, its disk may not be mounted: mount the disk, and restart %s.",
              name, name);
    if (f->is_managed)
        ZN_ADVISE(f, "To join a cluster, run `zmqnet cluster join`, after removing it there if it "
                     "was a member. To restore a backup, run `zmqnet cluster recover BACKUP`.");
    else
        ZN_ADVISE(f, "A replica joins by itself if its peers have the data. To restore a backup, "
                     "start all replicas with the option `restore`, and continue as for a new "
                     "installation.");
    ZN_ADVISE(f, "For a new installation, run this once, at %s: zmqnet cluster create --data DIR",
              name);
}

static void report_not_set_up(struct zn_findings *f, const struct zn_survey_log *r,
                              const struct census *c)
{
    const char *awaiting = find_awaiting_set_up(r);
    bool needs_person =
        awaiting || c->silent_n > 0 || c->has_fault || c->waiting_s >= ZN_HEALTH_PATIENCE_S;
    enum zmqnet_action action = needs_person ? ZMQNET_ACTION_INSPECT : ZMQNET_ACTION_WAIT;
    if (c->silent_n > 0 || c->has_fault)
        action = ZMQNET_ACTION_FIX_CAUSES;
    else if (awaiting)
        action = ZMQNET_ACTION_SET_UP;
    zn_findings_add(f, ZMQNET_PROBLEM_NOT_SET_UP, action, "", needs_person,
                    "Writes are not possible, because the installation is not set up yet%s.",
                    c->silent_n > 0 ? ", or the machines with its data are down" : "");
    if (c->silent_n > 0)
        ZN_IF_LOST(f, RESTORE);
    if (awaiting) {
        advise_on_set_up(f, c, awaiting);
        return;
    }
    if (c->voters_n == 1 && !needs_person) {
        ZN_ADVISE(f, "Wait. The replica is creating its log.");
        return;
    }
    if (f->is_managed) {
        ZN_ADVISE(f, "A new log starts when every member runs a release that opens it.");
        return;
    }
    ZN_ADVISE(f,
              "Start every %s with a data directory, and with the same peers file. A new "
              "log needs all of them, without the option `replace`. If one restores a backup, "
              "all must restore the same backup.",
              r->log->shards.count > 0 ? "replica" : "member");
}

void zn_outage_no_majority(struct zn_findings *f, size_t working_n, size_t of_n, bool has_data)
{
    if (of_n == 1) {
        ZN_FOUND(f, NO_MAJORITY, FIX_CAUSES, "", true,
                 "Writes have stopped, because the machine with the data is not working.");
        ZN_ADVISE(f, "Repair the other problems in this report, and keep the data directory. "
                     "Writes then resume by themselves. If the data is lost for good, restore a "
                     "backup.");
        ZN_IF_LOST(f, RESTORE);
        return;
    }
    ZN_FOUND(f, NO_MAJORITY, FIX_CAUSES, "", true,
             "Writes have stopped, because only %zu of %zu machines %s working, and %zu %s needed.",
             working_n, of_n, working_n == 1 ? "is" : "are", of_n / 2 + 1, of_n < 2 ? "is" : "are");
    ZN_ADVISE(f, "Start or repair the other machines, and keep their data directories. Writes then "
                 "resume by themselves.");
    if (f->is_managed)
        ZN_ADVISE(f, "If they run at new addresses, run `zmqnet cluster meet ADDRESS...`.");
    if (!has_data)
        return;
    zn_findings_advise_recovering(f, "Only if they are lost for good");
    ZN_IF_LOST(f, RECOVER);
}

/* A recovery needs a replica with a state, which a witness does not have. */
static void report_no_majority(struct zn_findings *f, const struct zn_survey_log *r,
                               const struct census *c)
{
    bool has_state = false;
    ZN_SURVEY_EACH (r, name, own) {
        const enum zmqnet_role role = zn_survey_role(r, name);
        has_state |=
            role != ZMQNET_ROLE_WITNESS && (role != ZMQNET_ROLE_NONE || own->last_index > 0);
    }
    zn_outage_no_majority(f, c->working_n, c->voters_n, has_state);
    if (has_state || c->voters_n == 1)
        return;
    ZN_ADVISE(f, "No machine that answers has the data. Only if all members are lost for good, "
                 "restore a backup.");
    ZN_IF_LOST(f, RESTORE);
}

static void report_no_space(struct zn_findings *f)
{
    ZN_FOUND(f, NO_SPACE, FIX_CAUSES, "", true,
             "Writes have stopped, because too many disks are full.");
    ZN_ADVISE(f, "Make room on the disks of a majority of the members. Writes then resume by "
                 "themselves. Reads and backups still work.");
}

static void report_no_leader(struct zn_findings *f, const struct zn_survey_log *r,
                             const struct census *c)
{
    ZN_SURVEY_EACH (r, name, own) {
        if (own->witness_index == 0 || c->silent_n + c->lost_n == 0)
            continue;
        ZN_FOUND(f, LATEST_DATA_MISSING, FIX_CAUSES, "", true,
                 "Writes have stopped, because the only machine with the latest data is missing.");
        ZN_ADVISE(f,
                  "The entries %" PRIu64 " to %" PRIu64
                  " were acknowledged, and no replica that runs "
                  "has them. Start the member that led last.",
                  own->last_index + 1, own->witness_index);
        zn_findings_advise_recovering(f, "Only if it is lost for good, and you accept the loss of "
                                         "those entries");
        ZN_IF_LOST(f, RECOVER);
        return;
    }
    if (c->waiting_s < ZN_HEALTH_PATIENCE_S) {
        ZN_FOUND(f, NO_LEADER, WAIT, "", false, "Writes are paused while the %s.",
                 c->voters_n == 1 ? "machine starts" : "machines choose a leader");
        ZN_ADVISE(f, "Wait. An election takes a few seconds.");
        return;
    }
    ZN_FOUND(f, NO_LEADER, FIX_CAUSES, "", true,
             "Writes have stopped, because the machines cannot agree on a leader.");
    ZN_ADVISE(f, "A majority is running. Repair the other problems in this report, and read the "
                 "replicas' log messages.");
    if (c->silent_n + c->lost_n == 0)
        return;
    zn_findings_advise_recovering(f, "Only if the other machines are lost for good");
    ZN_IF_LOST(f, RECOVER);
}

/* Returns whether it has reported that the leader executes no writes. A healthy member would have
 * taken over from an impaired leader within a moment. */
static bool check_leader(struct zn_findings *f, const struct zn_survey_log *r,
                         const struct census *c)
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->log->leader);
    if (own && (own->condition & ZN_BECAUSE(SLOW_TRANSACTION))) {
        ZN_FOUND(f, NOT_SERVING, FIX_CAUSES, "", own->executing_s >= ZN_HEALTH_PATIENCE_S,
                 "Writes are paused until a slow request has finished.");
        ZN_ADVISE(f, "The leader %s runs one transaction at a time.", own->leader);
        return true;
    }
    if (!own || own->ready || (!zn_condition_has_fault(own) && c->ready_copies_n > 0))
        return false;
    bool has_lasted = own->condition_s >= ZN_HEALTH_PATIENCE_S;
    if (zn_condition_has_fault(own)) {
        bool may_pass = c->ready_copies_n > 0 || (own->condition & ZN_BECAUSE(STUCK));
        ZN_FOUND(f, NOT_SERVING, FIX_CAUSES, "", has_lasted || !may_pass,
                 "Writes have stopped, because the leading machine cannot process them.");
        ZN_ADVISE(f, "Repair the faults of the members, which this report lists.");
    } else {
        bool is_replaying = own->applied_index < own->commit_index;
        ZN_FOUND(f, NOT_SERVING, INSPECT, "", has_lasted && !is_replaying,
                 "Writes are paused while the machines load their data.");
        ZN_ADVISE(f,
                  "Wait. The leader %s has applied entry %" PRIu64 " of %" PRIu64
                  ". If that number "
                  "does not grow, read its log messages.",
                  own->leader, own->applied_index, own->last_index);
    }
    return true;
}

bool zn_outage_has_lost_only_copy(const struct zn_survey_log *r)
{
    const zmqnet_peers *peers = r->survey->peers;
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, zn_survey_name(r->survey, 0));
    return peers->managed.is_on && peers->n == 1 && own &&
           ((own->condition & ZN_BECAUSE(REJOINING)) ||
            (own->term == 0 && (own->condition & (ZN_BECAUSE(BLOCKED) | ZN_BECAUSE(HALTED)))));
}

static void report_data_lost(struct zn_findings *f, const char *name)
{
    ZN_FOUND(f, DATA_LOST, RESTORE, name, true,
             "Writes have stopped, because the data of %s is damaged or missing.", name);
    ZN_ADVISE(f, "No other machine has a copy. Check the disk, and return to the latest backup: "
                 "zmqnet cluster recover BACKUP. Without a backup, a recovery continues with the "
                 "data that is still intact, if there is any.");
    ZN_IF_LOST(f, RECOVER);
}

/* Returns whether it has reported that a dispute leaves no member to answer calls. */
static bool check_dispute(struct zn_findings *f, const struct zn_survey_log *r,
                          const struct census *c)
{
    uint64_t first = UINT64_MAX;
    uint64_t last = 0;
    ZN_SURVEY_EACH (r, name, own) {
        if (!(own->condition & ZN_BECAUSE(DISPUTED)) || own->diverged_index == 0 || own->ready)
            continue;
        first = own->diverged_index < first ? own->diverged_index : first;
        last = own->diverged_index > last ? own->diverged_index : last;
    }
    if (last == 0 || c->ready_copies_n > 0)
        return false;
    ZN_FOUND(f, DISPUTED, CHOOSE_DATA, "", true,
             "Reads and writes have stopped, because the machines disagree about the data.");
    ZN_ADVISE(f,
              "Roll back a faulty release, or start any member that is down, so that a majority "
              "can decide. Otherwise back up the member that you trust with `zmqnet backup -n NAME "
              "FILE`, and %s. To compare the results, run: zmqnet diff%s%s %" PRIu64 "..%" PRIu64,
              f->is_managed ? "continue with `zmqnet cluster recover FILE`" : "restore that backup",
              r->log->name[0] ? " --log-name " : "", r->log->name, first, last);
    return true;
}

/* Returns whether the log accepts writes, and otherwise reports the first reason that applies. */
static bool check_writes(struct zn_findings *f, const struct zn_survey_log *r,
                         const struct census *c)
{
    size_t majority = c->voters_n / 2 + 1;
    /* The census lacks the voters that are being removed, if they are up. Only a leader proves that
     * they complete a majority. */
    bool may_lack_voters = zn_survey_has_leader(r) && r->status->unlisted[0] != '\0';
    if (zn_outage_has_lost_only_copy(r)) {
        report_data_lost(f, zn_survey_name(r->survey, 0));
    } else if (awaits_bootstrap(r)) {
        report_not_set_up(f, r, c);
    } else if (!zn_survey_has_leader(r) && c->lost_n > 0 && c->voters_n - c->lost_n < majority) {
        ZN_FOUND(f, MAJORITY_LOST, RECOVER, "", true,
                 "Writes have stopped, and will not resume without an administrator, because %zu "
                 "of %zu machines have lost data or were reverted to an older state.",
                 c->lost_n, c->voters_n);
        ZN_ADVISE(f,
                  "No leader can be elected, because these replicas have lost entries or votes: "
                  "%s. Start them with their latest data directories.",
                  c->lost);
        zn_findings_advise_recovering(f, "If those directories no longer exist");
    } else if (c->working_n < majority && !may_lack_voters) {
        if (c->working_n + c->overflowed_n >= majority && c->silent_n == 0)
            report_no_space(f);
        else
            report_no_majority(f, r, c);
    } else if (!zn_survey_has_leader(r) && would_know_leader(r)) {
        report_no_leader(f, r, c);
    } else if (c->full_n > 0 && c->working_n - c->full_n < majority) {
        report_no_space(f);
    } else {
        return !check_dispute(f, r, c) && !zn_releases_check_writes(f, r) && !check_leader(f, r, c);
    }
    return false;
}

static size_t count_spare_voters(const struct zn_survey_log *r, const struct census *c)
{
    size_t needed_n = c->voters_n / 2 + 1 + c->full_n;
    if (r->log->one_disk || c->ready_n <= needed_n || c->ready_copies_n == 0)
        return 0;
    size_t spare_n = c->ready_n - needed_n;
    return spare_n < c->ready_copies_n ? spare_n : c->ready_copies_n - 1;
}

/* ---- whether the shards of a log accept writes ---- */

/* A restore comes last, because it loses writes, and most causes pass without one. */
static void report_unavailable_shards(struct zn_findings *f, const struct zn_survey_log *r,
                                      const struct census *c)
{
    const struct zmqnet_raft_shards *shards = &r->log->shards;
    bool needs_person = c->silent_n > 0 || c->has_fault || c->waiting_s >= ZN_HEALTH_PATIENCE_S;
    ZN_FOUND(f, SHARDS_UNAVAILABLE, FIX_CAUSES, "", needs_person,
             "Writes have stopped for %u of the %u parts of the data.", shards->unavailable_n,
             shards->count);
    if (shards->unavailable_n > shards->leaderless_n)
        ZN_ADVISE(f, "Shards with a leader, but not ready at any replica in the peers file: %u.",
                  shards->unavailable_n - shards->leaderless_n);
    if (shards->leaderless_n > 0)
        ZN_ADVISE(f, "Shards without a leader: %s.", shards->leaderless);
    struct zn_survey_log blocked;
    bool is_restoring =
        zn_survey_find_blocked_shard(r, &blocked) && blocked.log->change == ZMQNET_CHANGE_RESTORE;
    if (c->silent_n > 0 || is_restoring || shards->leaderless_n == 0)
        ZN_ADVISE(f, "Repair the other problems in this report.");
    else
        ZN_ADVISE(f,
                  "All replicas are running, so an election may be in progress. If this persists, "
                  "read their log messages. If data directories were lost, recover them. If that "
                  "is impossible, save the remaining data with `zmqnet backup --all --survivors "
                  "DIR`, and restore from DIR.");
    if (shards->leaderless_n == 0 || is_restoring)
        return;
    ZN_ADVISE(f, "Restore a shard only if most of its members have lost it permanently, because a "
                 "restore discards all writes since the backup.");
    ZN_IF_LOST(f, RESTORE);
}

/* Returns whether full disks leave some shard without a majority that can store its entries. */
static bool has_shard_without_room(const struct zn_survey_log *r)
{
    const zmqnet_peers *peers = r->survey->peers;
    int lead[ZN_SHARDS_MAX] = {0}; /* of the shard's members that can store, over the others */
    struct zn_bitmap on_full_disks = {0};
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++) {
        const char *name = zn_survey_name(r->survey, i);
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        const struct zn_bitmap placed = zn_placement_shards_at(peers, r->log->name, name);
        const bool can_store = own ? zn_can(own, ZMQNET_CAN_STORE) : zn_survey_is_ready(r, name);
        if (own && !can_store)
            zn_bitmap_add_all(&on_full_disks, &placed);
        ZN_BITMAP_EACH (shard, &placed)
            lead[shard] += can_store ? 1 : -1;
    }
    ZN_BITMAP_EACH (shard, &on_full_disks)
        if (lead[shard] <= 0)
            return true;
    return false;
}

static bool check_shard_writes(struct zn_findings *f, const struct zn_survey_log *r,
                               const struct census *c)
{
    if (awaits_bootstrap(r))
        report_not_set_up(f, r, c);
    else if (r->log->shards.unavailable_n > 0)
        report_unavailable_shards(f, r, c);
    else if (c->full_n + c->overflowed_n > 0 && has_shard_without_room(r))
        report_no_space(f);
    else
        return true;
    return false;
}

/* No replica knows the members of all shards. So this assumes that some shard is on all of the
 * machines that are not ready. */
static size_t count_spare_holders(const struct zn_survey_log *r, const struct census *c)
{
    const struct zmqnet_raft_shards *shards = &r->log->shards;
    size_t copies_n = 0;
    for (size_t i = 0; i < zmqnet_peers_count(r->survey->peers); i++)
        copies_n += zn_survey_placed_n(r, zn_survey_name(r->survey, i));
    copies_n /= shards->count;
    if (copies_n > c->voters_n) /* the statuses contradict the peers file */
        copies_n = c->voters_n;
    size_t failed_n = c->voters_n - c->ready_n + c->full_n;
    if (failed_n == 0 && (shards->degraded_n > 0 || shards->impaired_n > 0))
        failed_n = 1;
    return copies_n > 2 * failed_n ? (copies_n - 1) / 2 - failed_n : 0;
}

/* ---- any log, and a mesh without one ---- */

bool zn_outage_check_log(struct zn_findings *f, const struct zn_survey_log *r, size_t *spare_n)
{
    const struct census c = take_census(r);
    bool is_sharded = r->log->shards.count > 0;
    *spare_n = is_sharded ? count_spare_holders(r, &c) : count_spare_voters(r, &c);
    return is_sharded ? check_shard_writes(f, r, &c) : check_writes(f, r, &c);
}

size_t zn_outage_check_mesh(struct zn_findings *f, const struct zn_survey *survey)
{
    size_t of_n = zmqnet_peers_count(survey->peers);
    size_t reached_n = 0;
    f->has_no_log = true;
    for (size_t i = 0; i < survey->n; i++)
        if (survey->asked[i].status && zn_status_reached(survey->asked[i].status) > reached_n)
            reached_n = zn_status_reached(survey->asked[i].status);
    if (reached_n > of_n / 2)
        return (reached_n < of_n ? reached_n : of_n) - (of_n / 2 + 1);
    ZN_FOUND(f, NO_MAJORITY, FIX_CAUSES, "", true,
             "Messages cannot reach a majority, because only %zu of %zu machines %s working, and "
             "%zu are needed.",
             reached_n, of_n, reached_n == 1 ? "is" : "are", of_n / 2 + 1);
    ZN_ADVISE(f, "Start the other replicas, or repair the network between them.");
    if (f->is_managed) { /* it cannot remove the lost machines without a majority */
        zn_findings_advise_recovering(f, "Only if they are lost for good");
        ZN_IF_LOST(f, RECOVER);
    }
    return 0;
}
