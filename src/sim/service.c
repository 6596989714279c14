/* SPDX-License-Identifier: MIT */
#include "sim/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/hook.h"
#include "base/limits.h"
#include "base/units.h"
#include "disk/driver/budget.h"
#include "disk/files/limits.h"
#include "log/host/log.h"
#include "log/protocols/snapshot_policy.h"
#include "mesh/loop/module.h"
#include "os/thread.h"
#include "raft/limits.h"
#include "raft/raft.h"
#include "raft/sessions.h"
#include "service/pool.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/leadership.h"
#include "sim/product.h"
#include "sim/program.h"
#include "sim/rollouts.h"
#include "sim/verdict.h"
#include "sim/workload.h"
#include "zmqnet_cluster.h"

#define MANAGER_US (20 * ZN_MS)
#define RESTART_US ZN_SECOND /* after a process has given up */
#define STATUS_US (500 * ZN_MS)
#define HEAP_BYTES_MAX (UINT64_C(2) << 30)    /* for each log: docs/reference/limits.md */
#define HEAP_SLACK_BYTES (UINT64_C(32) << 20) /* for each log: its slots, buffers, larger tables */
#define WATCH_TABLES_BYTES (UINT64_C(13) << 20) /* for each log, with its first blocking query */
#define COPIES_MAX 16 /* of a body: one for each peer, and for some retries */
#define ABORT_REPLY_BYTES_MAX 256
#define AMPLE_BYTES (UINT64_C(1) << 40)
#define GRACE_MS 1000
#define WAKE_US (30 * ZN_MS) /* for the threads of a blocking call */

/* ---- small limits ---- */

ZN_DECLARE_REAL(zn_raft_open);

/* Here the simulator reaches into the library: with the limits of production, a run would need
 * 64 MiB of WAL for each snapshot, and 65 536 clients for a session to expire. */
int zn_raft_open(struct zn_raft **raft, const struct zn_raft_options *options)
{
    const struct sim_plan *plan = sim_world.plan;
    struct zn_raft_options small = *options;
    small.limits.log_entries = plan->log_entries;
    if (plan->replay_entries > 0 || plan->log_entries > 0)
        small.limits.replay_entries = plan->replay_entries;
    small.limits.message_entries = plan->message_entries;
    small.limits.message_bytes = plan->message_bytes;
    if (plan->log_entries > 0) {
        uint32_t wanted =
            plan->message_entries ? plan->message_entries : ZN_RAFT_MESSAGE_ENTRIES_MAX;
        small.limits.message_entries = (uint32_t)sim_min(wanted, plan->log_entries);
    }
    return real_zn_raft_open(raft, &small);
}

ZN_DECLARE_REAL(zn_snapshot_policy_due);

/* The policy stays as it is, and hears of a longer WAL: one that is due after so many entries. */
enum zn_snapshot_cause zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                              const struct zn_snapshot_facts *facts)
{
    const struct sim_plan *plan = sim_world.plan;
    uint64_t interval = plan->snapshot_entries ? plan->snapshot_entries : plan->log_entries / 4;
    struct zn_snapshot_facts longer = *facts;
    uint64_t due_bytes = facts->wal_bytes_min != 0 ? facts->wal_bytes_min : ZN_SNAPSHOT_WAL_BYTES;
    if (interval > 0)
        longer.wal_bytes += (facts->applied_index - facts->snapshot_index) * (due_bytes / interval);
    return real_zn_snapshot_policy_due(policy, &longer);
}

ZN_DECLARE_REAL(zn_disk_budget);

/* A disk that never fills seems small, so that compaction has work. But it needs no reserve, and
 * a state may be larger than it is. */
struct zn_disk_budget zn_disk_budget(const struct zn_disk_facts *facts)
{
    struct zn_disk_budget budget = real_zn_disk_budget(facts);
    const struct sim_machine *machine = sim_this_machine();
    if (machine->hardware.disk_fills && budget.room_bytes < ZN_RAFT_ENTRY_BYTES_MAX)
        sim_excuse(SIM_REASON_LITTLE_ROOM, sim_this_host(), SIM_UNTIL_ENDED);
    else
        sim_excuse_end(SIM_REASON_LITTLE_ROOM, sim_this_host());
    if (machine->hardware.disk_fills || sim_machine_has(machine, SIM_FAULT_FULL_DISK))
        return budget;
    return (struct zn_disk_budget){
        .room_bytes = AMPLE_BYTES,
        .new_logs_bytes = AMPLE_BYTES,
        .snapshots_bytes_max = AMPLE_BYTES,
        .garbage_bytes_max =
            facts->wal.is_full ? 0 : sim_max(budget.garbage_bytes_max, facts->wal.segment_bytes),
    };
}

ZN_DECLARE_REAL(zn_sessions_open);

int zn_sessions_open(struct zn_sessions **sessions, uint32_t results_max, uint64_t reply_bytes_max,
                     uint64_t seed)
{
    const struct sim_plan *plan = sim_world.plan;
    if (plan->sessions > 0)
        results_max = plan->sessions;
    if (plan->session_reply_bytes > 0)
        reply_bytes_max = plan->session_reply_bytes;
    if (sim_is_transactional()) /* as in production, the table has room for any one reply */
        reply_bytes_max = sim_max(reply_bytes_max, ABORT_REPLY_BYTES_MAX);
    return real_zn_sessions_open(sessions, results_max, reply_bytes_max, seed);
}

/* ---- what the library reports ---- */

void sim_service_give_up(struct sim_host *host, int code, const char *text)
{
    enum sim_clause clause = SIM_CLAUSE_NO_EXIT;
    if (code == ZMQNET_EPROTO)
        clause = SIM_CLAUSE_NO_DAMAGE_EXIT;
    else if (code == ZMQNET_ENOPEER)
        clause = SIM_CLAUSE_NO_UNLISTED_EXIT;
    bool is_removed = code == ZMQNET_ENOPEER && !host->listing.listed;
    if (host->gave_up != code)
        sim_note(SIM_STORY, host->name, "gives up: %s", *text ? text : zmqnet_error_text(code));
    if (!is_removed && !sim_is_excused(clause, host, sim_now_us()))
        SIM_FAIL(GIVES_UP, host, "%s", text);
    host->gave_up = code;
    sim_service_terminate(host);
}

static void note_stop(struct sim_host_log *log, const struct zmqnet_raft_event *event)
{
    if (sim_is_sharded())
        log = &log->host->logs[sim_log_named(event->log)];
    bool is_outdated = log->host->now.version < sim_world.version_max;
    if (event->index != log->now.refused_index && !is_outdated)
        SIM_FAIL(FALSE_ALARM, log->host, "%s", event->text);
    /* A shard's events come in the thread of the sharded log, in no order with its callbacks. */
    if (sim_is_sharded())
        return;
    log->now.has_stopped = true;
    sim_leadership_must_be_over(log);
}

static void on_log_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct sim_host_log *log = arg;
    struct sim_host *host = log->host;
    sim_program_enter(log, "on_event");
    sim_note(SIM_STORY, host->name, "reports: %s", event->text);
    bool is_false_divergence = event->kind == ZMQNET_RAFT_EVENT_DIVERGED &&
                               !sim_is_excused(SIM_CLAUSE_NO_DIVERGENCE, host, sim_now_us());
    if (is_false_divergence || event->kind == ZMQNET_RAFT_EVENT_BAD_MESSAGE)
        SIM_FAIL(FALSE_ALARM, host, "%s", event->text);
    if (event->kind == ZMQNET_RAFT_EVENT_BOOTSTRAPPED && sim_world.withholds_creation)
        SIM_FAIL(INTEGRITY, host, "starts a log that nobody has asked for: %s", event->text);
    /* A shard's events come in no order with its callbacks. */
    log->now.knows_alarm |= event->kind == ZMQNET_RAFT_EVENT_DIVERGED && !sim_is_sharded();
    if (event->kind == ZMQNET_RAFT_EVENT_CANNOT_APPLY)
        note_stop(log, event);
    bool needs_restart = event->fatal || strstr(event->text, "this shard has stopped");
    /* A segment that a replay still needs stops the log, whether it is corrupt or unreadable. */
    bool is_damage = event->kind == ZMQNET_RAFT_EVENT_CORRUPTION ||
                     strstr(event->text, "have not been applied yet");
    if (needs_restart && !host->now.terminate)
        sim_service_give_up(host, is_damage ? ZMQNET_EPROTO : ZMQNET_ECLOSED, event->text);
}

static void on_event(zmqnet_node *node, const struct zmqnet_event *event, void *host)
{
    if (zn_this_thread.node != node)
        SIM_FAIL(CALLBACK, host, "gets an event outside of the loop");
    if (event->code == ZMQNET_ECLASH)
        SIM_FAIL(FALSE_ALARM, host, "hears that another replica runs under its name");
}

/* The log that a record with this text is about. */
static struct sim_host_log *log_of_record(struct sim_host *host, const char *text)
{
    char name[ZN_NAME_MAX + 1] = "";
    (void)!sscanf(text, "log=%64s", name);
    return &host->logs[sim_log_named(name)];
}

static void note_configuration(struct sim_host_log *log, const char *text)
{
    log->configuration.index = strtoull(strstr(text, " entry=") + 7, NULL, 10);
    log->configuration.recorded_us = sim_now_us();
}

static void on_log_line(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    struct sim_host *host = arg;
    if (host->now.node && zn_node_runs(host->now.node) && zn_this_thread.node != host->now.node)
        SIM_FAIL(CALLBACK, host, "gets the record %s outside of the loop", id);
    if (strcmp(id, "log.members") == 0)
        note_configuration(log_of_record(host, text), text);
    if (strcmp(id, "log.snapshot") == 0 && strstr(text, "clean stop") &&
        log_of_record(host, text)->number == 0)
        host->now.has_stop_snapshot = true;
    sim_note(level == ZMQNET_LEVEL_ERROR ? SIM_STORY : SIM_DETAIL, host->name, "%s %s", id, text);
}

/* A minority may be left behind with a WAL that cannot grow. A majority must keep enough space to
 * commit a membership change. */
static void check_space(struct sim_host_log *log, const struct zmqnet_raft_status *status)
{
    log->now.is_wal_full = status->disk_error == ENOSPC;
    log->now.is_short_of_space = status->short_of_space;
    if (log->host->machine->has_filled_disk)
        SIM_FAIL(RESOURCES, log->host, "has filled its own disk");
    unsigned full_n = 0;
    SIM_EACH_REPLICA (host)
        full_n += host->listing.listed &&
                  !sim_is_excused(SIM_CLAUSE_WAL_SPACE, host, sim_now_us()) &&
                  host->logs[log->number].now.is_wal_full;
    if (full_n > sim_count_role(ZMQNET_ROLE_MEMBER) / 2)
        SIM_FAIL(RESOURCES, log->host, "the WAL is full at a majority of the members");
}

static void note_conflict(struct sim_host_log *log, const struct zmqnet_raft_status *status)
{
    log->now.is_in_conflict = status->conflict;
    if (!sim_is_excused(SIM_CLAUSE_NO_CONFLICT, log->host, sim_now_us()) && status->conflict)
        SIM_FAIL(FALSE_ALARM, log->host, "log %u: reports an unrelated log", log->number);
    if (status->conflict && status->ready)
        SIM_FAIL(READINESS, log->host, "log %u: is ready, but refuses calls", log->number);
}

static void poll_rollout(struct sim_host_log *log)
{
    const char *why = sim_rollouts_poll(log, zn_task_pool_driver(log->now.pool));
    if (!why || log->host->now.terminate)
        return;
    sim_note(SIM_STORY, log->host->name, "gives up: %s", why);
    log->host->gave_up = ZMQNET_ECONFIG;
    sim_service_terminate(log->host);
}

/* The operator follows the health report, at whichever replica comes first. The call may fail in
 * any way, and is then repeated. */
static void create_if_awaited(const struct sim_host_log *log,
                              const struct zmqnet_raft_status *status)
{
    if (status->awaits_set_up && status->ready)
        SIM_FAIL(READINESS, log->host, "log %u: is ready, but is not set up", log->number);
    if (!status->awaits_set_up || sim_world.withholds_creation || !sim_one_in(3))
        return;
    struct zmqnet_diag diag;
    const struct sim_path data = sim_path_of_data(log->number);
    const char *dir = sim_world.plan->service_open ? SIM_MACHINE_DIR : data.text;
    int rc = zmqnet_cluster_create(dir, STATUS_US / ZN_MS, &diag);
    sim_note(SIM_STORY, log->host->name, "is told to create: %s", rc == 0 ? "done" : diag.text);
}

static void poll_status(struct sim_host_log *log)
{
    struct zmqnet_raft_status status;
    zmqnet_raft *raft = sim_log_hold(log);
    log->leads_term = raft ? log->leads_term : 0;
    if (!raft)
        return;
    zmqnet_raft_status_get(raft, &status, sizeof status);
    bool leads = strcmp(status.leader, log->host->name) == 0;
    sim_note(SIM_DETAIL, log->host->name,
             "log %u: term %" PRIu64 ", leader \"%s\", last %" PRIu64 ", committed %" PRIu64
             ", applied %" PRIu64 "%s%s",
             log->number, status.term, status.leader, status.last_index, status.commit_index,
             status.applied_index, status.ready ? ", ready" : "",
             status.recovering ? ", recovering" : "");
    /* For the built-in subject, whitebox/ notes each change at once. */
    if (leads && status.term != log->leads_term && !sim_world.subject->is_built_in)
        sim_note(SIM_STORY, log->host->name, "log %u: leads in term %" PRIu64 ", at entry %" PRIu64,
                 log->number, status.term, status.last_index);
    log->leads_term = leads ? status.term : 0;
    sim_log_let_go(log);
    log->now.is_ready = status.ready;
    note_conflict(log, &status);
    log->now.reported_records_n = status.records;
    log->now.alarm =
        (struct sim_alarm){status.diverged_index, status.replay_diverged_to, status.diverged};
    log->now.knows_alarm &= status.diverged_index != 0;
    if (status.diverged_index != 0 && status.ready && log->host->listing.role != ZMQNET_ROLE_NONE &&
        log->host->listing.role != ZMQNET_ROLE_WITNESS)
        SIM_FAIL(READINESS, log->host, "log %u: is ready during an alarm", log->number);
    if (status.term != 0)
        log->now.polled_us = sim_now_us();
    check_space(log, &status);
    log->last_index = status.last_index;
    log->version = status.version;
    if (log->now.pool)
        poll_rollout(log);
    if (leads && !sim_is_excused(SIM_CLAUSE_ENTRIES, log->host, sim_now_us()))
        sim_workload_check_amplification(log, &status);
    create_if_awaited(log, &status);
}

/* A sharded log is ready or not as a whole. */
static void poll_sharded_status(struct sim_host_log *sharded)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(sharded->raft, &status, sizeof status);
    sharded->now.is_ready = status.ready;
    note_conflict(sharded, &status);
    sharded->now.reported_records_n = status.records;
    sharded->now.awaiting_space_n = status.shards.awaiting_space_n;
    check_space(sharded, &status);
    create_if_awaited(sharded, &status);
}

/* ---- main() ---- */

static struct zmqnet_options node_options(struct sim_host *host)
{
    /* Shards report their snapshots only at the level DEBUG. */
    bool needs_debug = sim_is_sharded() && sim_world.needs_stop_snapshots;
    return (struct zmqnet_options){
        .handler = sim_world.subject->handle,
        .handler_arg = host,
        .logger = on_log_line,
        .logger_arg = host,
        .log_level = needs_debug ? ZMQNET_LEVEL_DEBUG : ZMQNET_LEVEL_INFO,
        .on_event = on_event,
        .event_arg = host,
        .stop_snapshot_ms = host->now.stop_snapshot_ms,
    };
}

/* Opens the node, or updates the open one. */
static int read_configuration(struct sim_host *host, struct zmqnet_diag *diag)
{
    const struct sim_path key = sim_path_of_key(host->name);
    const struct sim_path data = sim_path_of_data(0);
    struct zmqnet_options options = node_options(host);
    options.name = host->is_replica ? host->name : NULL;
    options.key = sim_world.plan->keys ? key.text : NULL;
    options.on_reload = zmqnet_reload_file;
    options.reload_arg = SIM_PEERS_PATH;
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load(SIM_PEERS_PATH, &peers, diag, 1, NULL);
    if (rc == 0 && host->now.node)
        rc = zmqnet_peers_update(host->now.node, peers, options.key, false, diag);
    else if (rc == 0)
        rc = zmqnet_raft_open_node(&host->now.node, peers, &options, data.text, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

static int create_shard(const struct zmqnet_shard *shard, void **state, void *arg)
{
    const struct sim_host_log *sharded = arg;
    struct sim_host_log *log = &sharded->host->logs[shard->number];
    if (log->raft || log->now.users_n > 0)
        SIM_FAIL(CALLBACK, log->host, "log %u: is created twice", log->number);
    sim_note(SIM_STORY, log->host->name, "log %u: is created", log->number);
    sim_program_answer_later(log); /* drops what is left of an earlier stay */
    log->now = (struct sim_log_run){0};
    (void)sim_world.subject->open_log(log);
    log->raft = shard->raft;
    *state = log;
    return 0;
}

static void check_dropped(const struct sim_host_log *log)
{
    sim_leadership_must_be_over(log);
    if (log->now.is_held)
        SIM_FAIL(CALLBACK, log->host, "no `save` has followed the last `save_begin`");
}

static void drop_shard(const struct zmqnet_shard *shard, void *state, void *arg)
{
    struct sim_host_log *log = state;
    (void)arg;
    if (log->raft != shard->raft)
        SIM_FAIL(CALLBACK, log->host, "log %u: is dropped twice", log->number);
    sim_note(SIM_STORY, log->host->name, "log %u: is dropped%s", log->number,
             shard->has_left ? ", and has left" : "");
    log->raft = NULL;
    while (log->now.users_n > 0)
        sim_sleep(ZN_MS);
    check_dropped(log);
    if (shard->has_left)
        sim_deploy_forget_state(log);
}

/* What the program opens and closes: logs[first_opened(), end_of_opened()). */
static unsigned first_opened(void) { return sim_is_sharded() ? sim_world.plan->logs : 0; }

static unsigned end_of_opened(const struct sim_host *host)
{
    return host->is_replica ? host->now.logs_n + sim_is_sharded() : 0;
}

struct runner_work {
    void (*run)(void *arg);
    void *arg;
};

static void *runner_main(void *arg)
{
    const struct runner_work *work = arg;
    work->run(work->arg);
    return NULL;
}

/* Like the runner of Node.js, whose thread may be busy with other things. */
static void run_in_other_thread(void (*run)(void *), void *run_arg, void *arg)
{
    struct runner_work work = {run, run_arg};
    (void)arg;
    uint32_t half_us = (uint32_t)(sim_world.plan->runner_ms * ZN_MS / 2);
    sim_sleep(half_us + sim_random_below(half_us));
    sim_thread_join(sim_thread_start(runner_main, &work));
}

static int open_service(struct sim_host *host, const struct zmqnet_raft_options *log,
                        struct zmqnet_diag *diag)
{
    const struct zmqnet_options node = node_options(host);
    sim_set_variable("ZMQNET_PEERS", SIM_PEERS_PATH); /* the service finds its key by itself */
    sim_set_variable("ZMQNET_NAME", host->name);
    sim_set_variable("ZMQNET_CREATE", log->create ? "1" : nullptr);
    struct zmqnet_raft_options options = *log;
    options.create = false;
    return sim_product_open(host, (struct zmqnet_service_options){.node = &node}, options, diag);
}

static int open_log(struct sim_host_log *log, struct zmqnet_diag *diag)
{
    const struct sim_path data = sim_path_of_data(log->number);
    const struct sim_host_log *restored = log;
    if (sim_is_sharded() && log[-1].restores)
        restored = log - 1;
    const struct sim_path backup = sim_path_of_backup(restored->number);
    struct zmqnet_raft_options options = sim_world.subject->open_log(log);
    options.name = sim_log_name(log->number);
    options.data_dir = data.text;
    options.replace = log->host->replace && !restored->restores;
    options.create = !sim_world.plan->creates_by_request && !sim_world.withholds_creation;
    options.restore = log->host->restore || restored->restores ? backup.text : NULL;
    options.restore_as_copy = log->host->restore_as_copy;
    log->now.restores_copy = options.restore && options.restore_as_copy;
    options.on_event = on_log_event;
    if (sim_is_sharded()) {
        options.create_shard = create_shard;
        options.drop_shard = drop_shard;
    } else if (sim_world.plan->backups_s > 0 && !sim_world.omits_backups) {
        options.backups = (struct zmqnet_backup_schedule){
            SIM_BACKUPS_DIR, sim_world.plan->backups_s, SIM_BACKUPS_KEPT};
    }
    int rc = log->host->now.node ? sim_product_open_log(log, &options, diag)
                                 : open_service(log->host, &options, diag);
    if (rc == 0 && sim_world.plan->runner_ms > 0)
        zn_log_set_runner(log->raft, run_in_other_thread, NULL);
    return rc;
}

/* Except for the entries of a replicated log, the slots of all tables are allocated when a node is
 * opened. So what comes later is in proportion to the data, long before the documented total. */
static void check_heap(const struct sim_host *host, uint64_t opened_bytes)
{
    const struct sim_plan *plan = sim_world.plan;
    uint64_t data_bytes = sim_bodies_bytes() + (uint64_t)plan->logs * plan->state_bytes;
    uint64_t bound = opened_bytes + plan->logs * HEAP_SLACK_BYTES + COPIES_MAX * data_bytes;
    /* However much data passes through, the library leaves half of the memory to the state. */
    uint64_t states_bytes = (uint64_t)COPIES_MAX * plan->logs * plan->state_bytes;
    bound = sim_min(bound, opened_bytes + host->machine->hardware.memory_bytes / 2 + states_bytes);
    if (plan->watchers > 0)
        bound += plan->logs * WATCH_TABLES_BYTES;
    uint64_t peak = host->now.process->heap_peak_bytes;
    if (peak > sim_min(bound, plan->logs * HEAP_BYTES_MAX))
        SIM_FAIL(RESOURCES, host,
                 "grows from %" PRIu64 " to %" PRIu64 " MiB, for %" PRIu64 " KiB of data",
                 opened_bytes >> 20, peak >> 20, data_bytes >> 10);
}

static bool has_refused(const struct sim_host *host)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (host->logs[log].now.refused_index != 0)
            return true;
    return false;
}

static void check_duration(const struct sim_host *host, const char *function, uint64_t begun_us,
                           uint32_t bound_ms)
{
    if (sim_is_excused(SIM_CLAUSE_STOP_TIME, host, begun_us))
        return;
    uint64_t from_us = sim_max(begun_us, host->machine->faults.resumed_us);
    /* A turn comes on top, which takes time only while a thread is preempted. */
    uint64_t bound_us = sim_machine_to_virtual_us(host->machine, bound_ms * ZN_MS) +
                        host->now.process->preempted_us;
    if (sim_now_us() > from_us + bound_us + WAKE_US)
        SIM_FAIL(DEADLINE, host, "%s() may block for %u ms, and has taken %llu ms", function,
                 bound_ms, (sim_now_us() - begun_us) / ZN_MS);
}

/* With a grace, as `zmqnet serve` does. The bounds are those of the public headers. */
static void stop(struct sim_host *host, uint32_t grace_ms)
{
    uint64_t begun_us = sim_now_us();
    host->now.process->preempted_us = 0;
    if (grace_ms > 0 && host->logs[first_opened()].raft) {
        zmqnet_raft_transfer_leadership(host->logs[first_opened()].raft);
        check_duration(host, "zmqnet_raft_transfer_leadership", begun_us, 500);
    }
    begun_us = sim_now_us();
    zmqnet_stop(host->now.node, grace_ms);
    uint32_t logs_ms = host->is_replica ? 500 : 0;
    if (host->is_replica && host->now.stop_snapshot_ms != ZMQNET_NO_SNAPSHOT)
        logs_ms += host->now.stop_snapshot_ms;
    check_duration(host, "zmqnet_stop", begun_us, grace_ms + 50 + logs_ms);
}

static void serve(struct sim_host *host)
{
    uint64_t opened_bytes = host->now.process->heap_peak_bytes;
    if (opened_bytes == 0)
        SIM_FAIL(PROGRESS, host,
                 "this build of the simulator does not see the library's calls of malloc()");
    uintptr_t workload = sim_thread_start(sim_world.subject->work, host);
    while (!host->now.terminate) {
        struct zmqnet_diag diag;
        sim_wait(host, sim_now_us() + STATUS_US);
        if (host->now.hang_up) {
            host->now.hang_up = false;
            if (read_configuration(host, &diag) != 0)
                host->now.hang_up = true;
        }
        for (unsigned log = 0; host->is_replica && log < host->now.logs_n; log++)
            poll_status(&host->logs[log]);
        if (host->is_replica && sim_is_sharded())
            poll_sharded_status(&host->logs[sim_world.plan->logs]);
        if (has_refused(host) && sim_now_us() > host->refuses_until_us)
            sim_service_terminate(host); /* "remove the cause, and start it again" */
        if (!sim_is_excused(SIM_CLAUSE_HEAP, host, sim_now_us()))
            check_heap(host, opened_bytes);
        sim_workload_check_open(host);
    }
    sim_product_drain(host);
    if (!host->now.service && sim_one_in(2))
        stop(host, sim_one_in(2) ? 0 : GRACE_MS);
    sim_thread_join(workload);
}

void sim_service_check_leaks(void)
{
    const struct sim_process *process = sim_this_process();
    sim_thread_join_all(); /* look-ups of names end by themselves */
    if (process->heap_bytes > 0)
        SIM_FAIL(RESOURCES, sim_this_host(), "leaks %" PRIu64 " bytes", process->heap_bytes);
    for (int fd = 0; fd < SIM_DESCRIPTORS_MAX; fd++)
        if (process->descriptors[fd])
            SIM_FAIL(RESOURCES, sim_this_host(), "leaks the descriptor %d", fd);
}

static void close_and_check(struct sim_host *host)
{
    sim_product_close(host);
    for (unsigned log = first_opened(); log < end_of_opened(host); log++)
        check_dropped(&host->logs[log]);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        if (host->logs[log].raft)
            SIM_FAIL(CALLBACK, host, "log %u: is closed, and not dropped", log);
    sim_world.subject->closed(host);
    sim_service_check_leaks();
}

static void *service_main(void *arg)
{
    struct sim_host *host = arg;
    struct zmqnet_diag diag = {0};
    if (sim_world.subject->begin)
        sim_world.subject->begin(host);
    int rc = host->is_replica && sim_world.plan->service_open ? 0 : read_configuration(host, &diag);
    for (unsigned log = first_opened(); rc == 0 && log < end_of_opened(host); log++)
        rc = open_log(&host->logs[log], &diag);
    if (rc == 0 && sim_world.subject->opened)
        sim_world.subject->opened(host);
    if (rc == 0)
        rc = zmqnet_start(host->now.node);
    if (rc == 0) {
        sim_note(SIM_STORY, host->name, "has started%s", host->restore ? " with --restore" : "");
        host->gave_up = 0;
        serve(host);
        sim_note(SIM_STORY, host->name, "closes");
    } else {
        sim_service_give_up(host, rc, diag.text);
        sim_product_drain(host);
    }
    close_and_check(host);
    return NULL;
}

/* ---- the service manager ---- */

static bool is_due(const struct sim_host *host)
{
    if (!host->enabled || sim_process_runs(host->now.process))
        return false;
    if (host->gave_up != 0 && sim_now_us() < host->now.started_us + RESTART_US)
        return false;
    return !sim_machine_has(host->machine, SIM_FAULT_POWER_OFF) &&
           !sim_machine_has(host->machine, SIM_FAULT_NO_RESTART);
}

/* Without a snapshot, a clean stop leaves a WAL to replay; a short limit cuts into any phase. */
static uint32_t draw_stop_snapshot_ms(void)
{
    if (sim_world.needs_stop_snapshots || sim_one_in(2))
        return ZMQNET_STOP_SNAPSHOT_MS;
    return sim_one_in(2) ? ZMQNET_NO_SNAPSHOT : 1 + sim_random_below(200);
}

void sim_service_forget_logs(struct sim_host *host)
{
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        host->logs[log].raft = NULL;
        host->logs[log].now = (struct sim_log_run){0};
        host->logs[log].leads_term = 0;
        host->logs[log].configuration.index = 0;
    }
    sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
}

static void start(struct sim_host *host)
{
    sim_service_forget_logs(host);
    sim_excuse_end(SIM_REASON_FAILED_CALL, host);
    host->now = (struct sim_incarnation){
        .process = sim_process_start(
            host->machine, sim_is_managed() ? sim_world.subject->host_main : service_main, host),
        .started_us = sim_now_us(),
        .stop_snapshot_ms = draw_stop_snapshot_ms(),
        .version = host->version,
        .release = host->release,
        .is_other_program = host->has_other_program,
        .logs_n = sim_world.plan->logs - host->omits_log,
    };
}

void *sim_service_manager_main(void *unused)
{
    for (;;) {
        SIM_EACH_HOST (host)
            if (is_due(host) && sim_one_in(2))
                start(host);
        sim_sleep(MANAGER_US);
    }
    return unused;
}

void sim_service_start(struct sim_host *host) { host->enabled = true; }

void sim_service_terminate(struct sim_host *host)
{
    host->now.terminate = host->now.is_exiting = true;
    sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
    if (sim_process_runs(host->now.process))
        sim_wake(host->now.process, host);
}

void sim_service_hang_up(struct sim_host *host)
{
    host->now.hang_up = true;
    if (sim_process_runs(host->now.process))
        sim_wake(host->now.process, host);
}

void sim_service_stop(struct sim_host *host)
{
    struct sim_wait wait = sim_wait_for(host);
    host->enabled = false;
    sim_service_terminate(host);
    while (sim_process_runs(host->now.process)) {
        sim_keep_waiting(&wait, "does not exit");
        /* A process that is stopping serves nobody. */
        sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
    }
}

void sim_service_kill(struct sim_host *host)
{
    if (sim_process_runs(host->now.process))
        sim_note(SIM_STORY, host->name, "is killed");
    sim_excuse(SIM_REASON_KILL, nullptr, sim_now_us());
    host->enabled = false;
    sim_process_kill(host->now.process);
}
