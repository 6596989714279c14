/* SPDX-License-Identifier: MIT */
/*
 * Shows raft_checker.h each step of each Raft instance. The linker sends the driver's calls here
 * (--wrap): those that bring or send a message, write a record or change the configuration. What
 * any other call has changed shows at the next of these.
 */
#include <assert.h>
#include <inttypes.h>

#include "base/names.h"
#include "base/units.h"
#include "disk/driver/internal.h"
#include "log/group/admission_driver.h"
#include "log/group/internal.h"
#include "log/group/round_driver.h"
#include "log/host/internal.h"
#include "log/host/shards/shard.h"
#include "log/protocols/contact.h"
#include "raft/internal.h"
#include "raft/limits.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/whitebox/raft_checker.h"
#include "sim/whitebox/wrap.h"
#include "sim/workload.h"

#define REPLAYING_LEADER_US (4 * ZN_SECOND) /* outlasts any stale report of health */
#define STOPPING_LEADER_US (10 * ZN_MS)     /* between the first and the last turn in question */
/* Each leader that has not yet heard of a member's stop may transfer leadership to that member. */
#define TRANSFERS_DURING_STOP_MAX 2
#define RECENT_US (ZN_SECOND / 2)
#define TIME_AHEAD_US ZN_SECOND /* docs/guides/time.md: the most that a fast leader can add */
#define CLOCK_REPORT_US (4 * ZN_SECOND) /* without faults, a leader knows each clock after this */

constexpr uint64_t LOST_LOG_ID = UINT64_MAX; /* see checker_for() */

/* A restore begins another log, with another id. */
struct known_log {
    struct known_log *next;
    uint64_t log_id;
    struct sim_raft_checker checker;
};

struct watched {
    const struct sim_host_log *at;
    const struct sim_process *process;
    uint64_t leads_term; /* 0: it does not */
    uint64_t checked_us;
    uint64_t excused_us;  /* when check_backlog() last had no objection */
    uint64_t clinging_us; /* the first of the turns to which check_stopping() objects; or 0 */
    unsigned transfers_during_stop_n;
    struct sim_raft_replica replica;
};

static struct known_log *known_logs;
static struct watched all_watched[SIM_REPLICAS_MAX][SIM_LOGS_MAX];

static struct sim_raft_checker *checker_of(uint64_t log_id)
{
    assert(log_id != 0);
    for (struct known_log *log = known_logs; log; log = log->next)
        if (log->log_id == log_id)
            return &log->checker;
    struct known_log *log = sim_alloc(sizeof *log);
    *log = (struct known_log){known_logs, log_id, {.reallocate = sim_real_heap()->realloc}};
    known_logs = log;
    return &log->checker;
}

/* NULL: there is none. The program has a shard only for a part of its time here. */
static const struct zn_group *group_of(const struct sim_host_log *at)
{
    const zmqnet_raft *handle = at->raft;
    if (sim_is_sharded()) {
        const zmqnet_raft *sharded = at->host->logs[sim_world.plan->logs].raft;
        handle = sharded ? sharded->log->groups[at->number] : NULL;
    }
    return handle ? handle->group : NULL;
}

/* The program never gets the handle of the system log. */
SIM_WRAP(zn_log_open);
int __wrap_zn_log_open(zmqnet_raft **raft, zmqnet_node *node,
                       const struct zmqnet_raft_options *options, uint32_t shards_n,
                       struct zn_log_server server, struct zmqnet_diag *diag)
{
    int rc = __real_zn_log_open(raft, node, options, shards_n, server, diag);
    if (rc == 0 && options->name && zn_name_is_system_log(options->name))
        sim_this_host()->logs[SIM_SYSTEM_LOG].raft = *raft;
    return rc;
}

/* ---- shards that leave ---- */

static void note_voters(const struct watched *watched)
{
    if (watched->at->host->has_old_log)
        return;
    struct zn_raft_status raft;
    zn_raft_status(watched->replica.raft, &raft);
    struct sim_voters *voters = &sim_world.voters[watched->at->number];
    if (raft.configuration_index <= voters->index || raft.configuration_index > raft.commit_index)
        return;
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(raft.configuration, &conf);
    *voters = (struct sim_voters){.index = raft.configuration_index};
    for (int i = 0; i < conf.n; i++) {
        const struct zn_contact contact = zn_contact_of_member(&conf.members[i]);
        if (zn_raft_is_voter(conf.members[i].role))
            voters->ids[sim_host_named(contact.name)->number] = conf.members[i].id;
    }
}

SIM_WRAP(zn_shard_delete);
void __wrap_zn_shard_delete(struct zn_shard *shard)
{
    const struct sim_host *host = sim_this_host();
    unsigned log = shard->shown.number;
    uint64_t id = sim_world.voters[log].ids[host->number];
    if (id != 0 && id == zn_group_raft_status(shard->handle.group).member_id)
        SIM_FAIL(DURABILITY, host, "log %u: is deleted before its removal is committed", log);
    __real_zn_shard_delete(shard);
}

SIM_WRAP(zn_raft_close);
void __wrap_zn_raft_close(struct zn_raft **r)
{
    struct watched *of_host = all_watched[sim_this_host()->number];
    for (unsigned log = 0; *r && log < SIM_LOGS_MAX; log++)
        if (of_host[log].replica.raft == *r && of_host[log].process == sim_this_process())
            of_host[log].process = NULL; /* the shard may come back, at the same address */
    __real_zn_raft_close(r);
}

/* ---- for the report ---- */

static const char *role_name(const struct zn_raft *r)
{
    static const char *const names[] = {
        [ZN_RAFT_ROLE_FOLLOWER] = "follower",
        [ZN_RAFT_ROLE_PRECANDIDATE] = "precandidate",
        [ZN_RAFT_ROLE_CANDIDATE] = "candidate",
        [ZN_RAFT_ROLE_LEADER] = "leader",
    };
    return zn_raft_is_recovering(r) ? "recovering" : names[r->role];
}

static void note_leadership(struct watched *watched)
{
    const struct zn_raft *r = watched->replica.raft;
    const struct sim_host_log *at = watched->at;
    uint64_t term = r->role == ZN_RAFT_ROLE_LEADER ? r->state.term : 0;
    if (term == watched->leads_term)
        return;
    if (term != 0)
        sim_note(SIM_STORY, at->host->name, "log %u: leads in term %" PRIu64 ", at entry %" PRIu64,
                 at->number, term, r->log.last);
    else
        sim_note(SIM_STORY, at->host->name, "log %u: steps down from term %" PRIu64, at->number,
                 watched->leads_term);
    watched->leads_term = term;
    if (term != 0)
        sim_workload_begin_window(at, term, r->log.last);
}

/* After each call of the checker. */
static void conclude(struct watched *watched)
{
    const struct zn_raft *r = watched->replica.raft;
    bool is_member = zn_raft_has(r->tracker.members, ZN_RAFT_SELF);
    note_leadership(watched);
    if (sim_is_sharded())
        note_voters(watched);
    *sim_verdict_replica(watched->at) = (struct sim_replica_report){
        .seen_us = sim_now_us(),
        .state = role_name(r),
        .role = is_member ? r->tracker.peers[ZN_RAFT_SELF].role : ZMQNET_ROLE_NONE,
        .term = r->state.term,
        .snapshot_index = r->snapshot.index,
        .applied_index = r->last_applied,
        .commit_index = r->commit_index,
        .persisted_index = r->log.persisted,
        .last_index = r->log.last,
    };
    const char *failure = watched->replica.checker->failure;
    if (*failure && watched->replica.checker != checker_of(LOST_LOG_ID))
        SIM_FAIL(RAFT, watched->at->host, "log %u: %s", watched->at->number, failure);
}

/* ---- the program holds up nobody ---- */

/* While it installs a snapshot, Raft ignores entries. Only the disk may make it wait. */
static void check_storing(const struct watched *watched)
{
    const struct zn_group *group = group_of(watched->at);
    if (!group || group->raft->incoming.phase != ZN_RAFT_INCOMING_INSTALLING)
        return;
    if (zn_worker_is_idle(&group->store->worker) && !group->snapshot_transfer.has_failed)
        SIM_FAIL(STORING, watched->at->host, "log %u: has stored a snapshot, and ignores entries",
                 watched->at->number);
}

/* By what that replica has applied, not by what it has told the leader. */
static bool could_take_over(const struct watched *leader, const struct sim_host *host)
{
    const struct zn_raft *r = leader->replica.raft;
    const struct watched *other = &all_watched[host->number][leader->at->number];
    if (other == leader || !sim_process_runs(host->now.process) || host->now.terminate ||
        other->process != host->now.process || sim_now_us() > other->checked_us + RECENT_US)
        return false;
    const struct zn_group *group = group_of(&host->logs[leader->at->number]);
    if (!group || !group->board.status.ready || zn_group_applied_index(group) < r->commit_index)
        return false;
    int slot = zn_raft_find(r, group->raft->state.member_id);
    return slot != ZN_RAFT_NO_SLOT && zn_raft_may_succeed(r, slot) && zn_raft_in_contact(r, slot) &&
           zn_raft_has_caught_up(r, slot) && !r->tracker.peers[slot].health_report.is_impaired;
}

static bool should_resign(const struct watched *watched)
{
    const struct zn_raft *r = watched->replica.raft;
    if (r->role != ZN_RAFT_ROLE_LEADER || r->now_us < r->leader.resign_after_us)
        return false;
    if (!zn_raft_committed_in_term(r) ||
        zn_raft_log_term(&r->log, zn_raft_max(r->last_applied, r->log.base)) == r->state.term)
        return false;
    SIM_EACH_REPLICA (host)
        if (could_take_over(watched, host))
            return true;
    return false;
}

static void check_backlog(struct watched *watched)
{
    bool was_paused = sim_now_us() > watched->checked_us + RECENT_US;
    watched->checked_us = sim_now_us();
    if (was_paused || !should_resign(watched))
        watched->excused_us = sim_now_us();
    if (sim_now_us() > watched->excused_us + REPLAYING_LEADER_US)
        SIM_FAIL(BACKLOG, watched->at->host,
                 "log %u: leads while it replays, beside a ready member", watched->at->number);
}

static bool should_hand_over(const struct watched *watched, const struct zn_group *group)
{
    const struct zn_raft *r = watched->replica.raft;
    if (!zn_raft_takes_proposals(r) || !zn_raft_committed_in_term(r))
        return false;
    if (!group->lifecycle.is_closing && !zn_node_is_stopping(group->actor.node))
        return false;
    SIM_EACH_REPLICA (host)
        if (could_take_over(watched, host))
            return true;
    return false;
}

/* A leader that stops must start a transfer in its next turn, because it keeps its connections
 * until its snapshots are done. Until then, the others see no reason for an election. */
static void check_stopping(struct watched *watched)
{
    const struct zn_group *group = group_of(watched->at);
    if (!group || !should_hand_over(watched, group))
        watched->clinging_us = 0;
    else if (watched->clinging_us == 0)
        watched->clinging_us = group->actor.now_us;
    else if (group->actor.now_us > watched->clinging_us + STOPPING_LEADER_US)
        SIM_FAIL(LEADERSHIP, watched->at->host,
                 "log %u: leads while it stops, beside a ready member", watched->at->number);
}

/* Members that stop together must not pass leadership back and forth. Call it for each TimeoutNow
 * that has started an election. Without memory, a replica may be unable to report its stop. */
static void check_transfer(struct watched *watched)
{
    const struct zn_group *group = group_of(watched->at);
    if (!group || !group->shutdown.is_announced ||
        sim_is_excused(SIM_CLAUSE_TRANSFERS, nullptr, sim_now_us()))
        return;
    if (++watched->transfers_during_stop_n > TRANSFERS_DURING_STOP_MAX)
        SIM_FAIL(LEADERSHIP, watched->at->host, "log %u: gets leadership %u times while it stops",
                 watched->at->number, watched->transfers_during_stop_n);
}

/* ---- the time of entries ---- */

/* How far the leader's monotonic clock may advance a report beyond what the machine's clock shows.
 * Only a faster clock may do that at all, whoever has paused. */
static uint64_t excess_us(const struct sim_machine *leader, const struct sim_machine *machine)
{
    bool is_faster = leader->hardware.clock_permille > machine->hardware.clock_permille ||
                     sim_machine_gained_us(leader) > 0;
    return leader != machine && is_faster ? TIME_AHEAD_US : 0;
}

/* What a leader that has heard from this machine may take its clock to show. Under faults a report
 * may be of any age. */
static struct zn_range plausible_times_us(const struct sim_machine *leader,
                                          const struct sim_machine *machine)
{
    uint64_t now_us = sim_now_us();
    if (!sim_is_excused(SIM_CLAUSE_EXACT_TIME, nullptr, now_us) &&
        now_us > machine->realtime_set_us + CLOCK_REPORT_US) {
        uint64_t shown_us = SIM_EPOCH_US + (uint64_t)machine->realtime_error_us + now_us;
        return (struct zn_range){shown_us - CLOCK_REPORT_US, shown_us};
    }
    uint64_t elapsed_us = sim_machine_to_local_us(machine, now_us) +
                          sim_machine_gained_us(machine) + excess_us(leader, machine) + ZN_MS;
    return (struct zn_range){SIM_EPOCH_US + (uint64_t)machine->realtime_error_min_us,
                             SIM_EPOCH_US + (uint64_t)machine->realtime_error_max_us + elapsed_us};
}

/* A majority has reached the time of a new entry, and none is known to be past it. So it lies
 * between the right clocks, if those are a majority. */
static void check_time(const struct watched *leader, uint64_t time_us)
{
    const struct zn_raft *r = leader->replica.raft;
    const struct zn_roster *roster = &group_of(leader->at)->roster;
    uint64_t *highest_us = &sim_world.highest_times_us[leader->at->number];
    *highest_us = sim_max(*highest_us, time_us);
    if (roster->configuration != r->tracker.configuration)
        return; /* it learns the names later in this turn */
    uint64_t reached = 0;
    uint64_t past = 0;
    for (int i = 0; i < roster->n; i++) {
        const struct zn_replica *voter = &roster->replicas[i];
        if (!zn_raft_is_voter(voter->member.role))
            continue;
        int slot = zn_raft_find(r, voter->member.id);
        /* A clone has the name of another host. */
        const struct sim_host *host =
            slot == ZN_RAFT_SELF ? leader->at->host : sim_host_named(voter->name);
        const struct zn_range times_us =
            plausible_times_us(leader->at->host->machine, host->machine);
        bool was_heard = slot == ZN_RAFT_SELF || r->tracker.peers[slot].progress.acked_round > 0;
        if (times_us.last >= time_us)
            reached |= zn_raft_bit(slot);
        if (was_heard && times_us.first > time_us)
            past |= zn_raft_bit(slot);
    }
    bool is_ahead = !zn_raft_majority(r->tracker.voters, reached);
    if (is_ahead || zn_raft_majority(r->tracker.voters, past))
        SIM_FAIL(TIME, leader->at->host, "log %u: entry %" PRIu64 " is %s a majority's clocks",
                 leader->at->number, r->log.last, is_ahead ? "ahead of" : "behind");
}

/* ---- steps ---- */

static void check(struct watched *watched)
{
    sim_raft_check(&watched->replica, sim_now_us());
    conclude(watched);
}

static void check_one_log(const struct sim_host_log *at)
{
    uint64_t *log_id = &sim_world.log_ids[at->number];
    if (*log_id != 0 && *log_id != group_of(at)->startup.origin.group_id)
        SIM_FAIL(ONE_LOG, at->host, "log %u: has another one of this name", at->number);
    if (*log_id == 0)
        sim_world.highest_times_us[at->number] = 0;
    *log_id = group_of(at)->startup.origin.group_id;
}

/* What the checker knew when the images of the machines were taken. */
static struct {
    struct sim_raft_checker checker;
    unsigned images_n, reverts_n;
} image;

static void follow_images(void)
{
    if (image.images_n != sim_world.images_n)
        sim_raft_checker_copy(&image.checker, checker_of(sim_world.log_ids[0]));
    if (image.reverts_n != sim_world.reverts_n)
        sim_raft_checker_copy(checker_of(sim_world.log_ids[0]), &image.checker);
    image.images_n = sim_world.images_n;
    image.reverts_n = sim_world.reverts_n;
}

/* A replica that starts with a committed entry which the log has lost contradicts Raft's invariants
 * from the start. It gets a checker of its own, whose verdict does not count. */
static struct sim_raft_checker *checker_for(const struct sim_host_log *at, const struct zn_raft *r)
{
    uint64_t lost_after = image.checker.commit_index;
    bool has_lost_commit = sim_is_excused(SIM_CLAUSE_INVARIANTS, at->host, sim_now_us()) &&
                           r->commit_index > lost_after &&
                           zn_raft_log_term(&r->log, r->commit_index) <= sim_world.imaged_term;
    return checker_of(has_lost_commit ? LOST_LOG_ID : group_of(at)->startup.origin.group_id);
}

static struct watched *watch(const struct zn_raft *r)
{
    follow_images();
    const struct sim_host *host = sim_this_host();
    struct watched *of_host = all_watched[host->number];
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
        if (of_host[log].replica.raft == r && of_host[log].process == host->now.process)
            return &of_host[log];

    const struct sim_host_log *at = host->logs;
    while (!group_of(at) || group_of(at)->raft != r) {
        at++;
        assert(at < host->logs + SIM_LOGS_MAX);
    }
    if (!sim_is_excused(SIM_CLAUSE_LOG_ID, host, sim_now_us()))
        check_one_log(at);
    of_host[at->number] = (struct watched){
        .at = at,
        .process = host->now.process,
        .replica.checker = checker_for(at, r),
        .replica.raft = r,
        .replica.has_state_on_disk = group_of(at)->options.sync != NULL,
        .replica.clock_offset_us = host->machine->monotonic_offset_us,
        .replica.clock_permille = host->machine->hardware.clock_permille,
    };
    check(&of_host[at->number]);
    return &of_host[at->number];
}

static void note_damage(const struct sim_host_log *at)
{
    const struct zn_group *group = group_of(at);
    at->host->logs[at->number].now.has_damaged_snapshot =
        group && zn_logstore_damaged_files(group->store).snapshot_index != 0;
}

SIM_WRAP(zn_raft_next);
bool __wrap_zn_raft_next(struct zn_raft *r, uint64_t now_us, struct zn_raft_action *action)
{
    struct watched *watched = watch(r);
    bool has_action = __real_zn_raft_next(r, now_us, action);
    sim_raft_check(&watched->replica, sim_now_us());
    if (has_action) {
        sim_raft_check_action(&watched->replica, action);
        sim_verdict_count(SIM_PROGRESS_RAFT_ACTIONS);
    }
    conclude(watched);
    if (!has_action) {
        note_damage(watched->at);
        check_storing(watched);
        check_backlog(watched);
        check_stopping(watched);
    }
    return has_action;
}

/* Beyond its limit, a start holds only what the last process could not evict. */
SIM_WRAP(zn_raft_replay);
int __wrap_zn_raft_replay(struct zn_raft *r, const struct zn_raft_record *record)
{
    uint64_t last_before = r->log.last;
    int rc = __real_zn_raft_replay(r, record);
    if (rc == ZMQNET_ENOMEM) /* its ring grows, and the start fails like any other then */
        return rc;
    uint64_t held_n = r->log.last - r->log.base;
    bool could_evict = r->log.last > last_before && r->log.base < record->commit_index;
    if (rc != 0 || (could_evict && held_n > r->limits.replay_entries))
        SIM_FAIL(RESOURCES, sim_this_host(), "a start holds %" PRIu64 " entries in memory", held_n);
    return rc;
}

SIM_WRAP(zn_raft_apply_from_wal);
void __wrap_zn_raft_apply_from_wal(struct zn_raft *r, const struct zn_raft_entry *entries,
                                   uint32_t entries_n, struct zn_raft_action *action)
{
    struct watched *watched = watch(r);
    __real_zn_raft_apply_from_wal(r, entries, entries_n, action);
    sim_raft_check_action(&watched->replica, action);
    conclude(watched);
}

SIM_WRAP(zn_raft_next_record);
bool __wrap_zn_raft_next_record(struct zn_raft *r, uint64_t bytes_max,
                                struct zn_raft_record *record)
{
    struct watched *watched = watch(r);
    if (!__real_zn_raft_next_record(r, bytes_max, record))
        return false;
    sim_raft_check(&watched->replica, sim_now_us());
    sim_raft_check_record(&watched->replica, record);
    sim_verdict_count(SIM_PROGRESS_RAFT_RECORDS);
    conclude(watched);
    return true;
}

SIM_WRAP(zn_raft_persisted);
void __wrap_zn_raft_persisted(struct zn_raft *r, uint64_t now_us)
{
    struct watched *watched = watch(r);
    sim_raft_note_persisted(&watched->replica);
    __real_zn_raft_persisted(r, now_us);
    check(watched);
}

SIM_WRAP(zn_raft_receive);
bool __wrap_zn_raft_receive(struct zn_raft *r, uint64_t now_us, const struct zn_raft_message *m)
{
    struct watched *watched = watch(r);
    sim_raft_check(&watched->replica, sim_now_us());
    sim_raft_check_arrival(&watched->replica, m);
    conclude(watched);
    uint64_t term_before = r->state.term;
    bool must_store_chunk = __real_zn_raft_receive(r, now_us, m);
    sim_raft_check_received(&watched->replica, m, sim_now_us());
    conclude(watched);
    if (m->type == ZN_RAFT_MSG_TIMEOUT_NOW && term_before == m->term && r->state.term > m->term)
        check_transfer(watched);
    return must_store_chunk;
}

/* A follower that has the last entry of a snapshot keeps the entries after it, because it may have
 * acknowledged them (Raft dissertation, figure 5.3). */
SIM_WRAP(zn_raft_snapshot_installed);
void __wrap_zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us,
                                       struct zn_raft_command *configuration)
{
    const struct zn_raft_snapshot snapshot = r->incoming.snapshot;
    uint64_t last = r->log.last;
    bool must_keep =
        last > snapshot.index && zn_raft_log_has(&r->log, snapshot.index, snapshot.term);
    __real_zn_raft_snapshot_installed(r, now_us, configuration);
    if (must_keep && r->log.last != last)
        SIM_FAIL(RAFT, sim_this_host(),
                 "drops the entries after its new snapshot of entry %" PRIu64, snapshot.index);
}

SIM_WRAP(zn_raft_propose);
int __wrap_zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command)
{
    const struct watched *watched = watch(r);
    int rc = __real_zn_raft_propose(r, command);
    sim_verdict_count(SIM_PROGRESS_RAFT_PROPOSALS);
    if (rc == 0)
        check_time(watched, zn_raft_log_entry(&r->log, r->log.last).time_us);
    return rc;
}

/* A round takes its time when it begins. */
SIM_WRAP(zn_admission_driver_fill_round);
void __wrap_zn_admission_driver_fill_round(struct zn_group *group)
{
    check_time(watch(group->raft), zn_raft_time_us(group->raft));
    __real_zn_admission_driver_fill_round(group);
}

/* No round begins during a transfer, so this transfer has begun during the round. */
SIM_WRAP(zn_round_driver_append);
void __wrap_zn_round_driver_append(struct zn_group *group)
{
    const struct zn_raft *r = group->raft;
    if (group->round_driver.state != ZN_ROUND_IDLE && r->role == ZN_RAFT_ROLE_LEADER &&
        r->leader.transferee != ZN_RAFT_NO_SLOT &&
        r->leader.transfer_cause == ZN_RAFT_LEADER_CHANGE_SLOW_DISK &&
        r->state.term == group->round_driver.round.term &&
        r->leader.disk_probe.start_us + ZN_RAFT_ELECTION_US / 4 < /* it has caused the transfer */
            r->leader.transfer_deadline_us - zn_raft_timeout_us(r, r->leader.transferee) &&
        r->now_us - r->leader.disk_probe.start_us < 4 * ZN_RAFT_ELECTION_US)
        SIM_FAIL(LEADERSHIP, sim_this_host(), "gives up a round, although its disk is only slow");
    __real_zn_round_driver_append(group);
}

SIM_WRAP(zn_raft_propose_at);
int __wrap_zn_raft_propose_at(struct zn_raft *r, struct zn_raft_command *command, uint64_t time_us)
{
    int rc = __real_zn_raft_propose_at(r, command, time_us);
    sim_verdict_count(SIM_PROGRESS_RAFT_PROPOSALS);
    sim_world.staged_n += rc == 0 && command->id.seq == 0;
    return rc;
}

SIM_WRAP(zn_raft_propose_configuration);
int __wrap_zn_raft_propose_configuration(struct zn_raft *r, uint64_t now_us,
                                         struct zn_raft_command *configuration)
{
    struct watched *watched = watch(r);
    check(watched);
    int rc = __real_zn_raft_propose_configuration(r, now_us, configuration);
    check(watched);
    return rc;
}

/* Each turn of a group ends here. The check of the heap would need far more data to notice. */
SIM_WRAP(zn_raft_limit_backlog);
void __wrap_zn_raft_limit_backlog(struct zn_raft *r, uint64_t bytes_max)
{
    uint64_t evictable = sim_max(sim_min(r->last_applied, r->log.persisted), r->log.base);
    uint64_t bytes = zn_raft_log_bytes(&r->log, r->log.base, evictable);
    if (bytes > sim_this_host()->machine->hardware.memory_bytes / 16)
        SIM_FAIL(RESOURCES, sim_this_host(), "keeps %" PRIu64 " KiB of applied entries in memory",
                 bytes >> 10);
    __real_zn_raft_limit_backlog(r, bytes_max);
}
