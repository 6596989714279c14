/* SPDX-License-Identifier: MIT */
/*
 * The whole-system simulator: real replicas and clients on simulated machines.
 * docs/internals/simulator.md says how to use it. kernel/ takes the place of src/os, and knows
 * nothing of zmqnet. The files here use the public API, and whitebox/ looks inside. Each calls
 * only files further down; `make tidy` checks the order.
 *
 *   main.c        the built-in subject (subject.h); managed/ and user/ are the other subjects
 *   campaign.c    the command line
 *   excuse_report.c prints how long each check was off
 *   shrink.c      finds a smaller plan that fails in the same way
 *   runner.c      runs plans, each in a real process of its own
 *   run.c         one run: set-up, faults, then the check of liveness
 *   operator.c    follows one recipe of recipes/ at a time
 *   neighbours.c  clients that compete with the others
 *   thief.c       uses keys that were revoked
 *   commands.c    what `zmqnet reload`, `wait`, `status` and `backup` do
 *   report.c      checks the health report, and performs its actions
 *   nemesis.c     faults
 *   service.c     main() of replicas and clients, and the service manager that restarts them
 *   product.c     opens and closes the services of a replica
 *   deployment.c  the peers file and the keys, at the operator and on each machine
 *   workload.c    the calls of programs, and their deadlines
 *   watchers.c    the blocking queries of programs
 *   transactions.c the transactional variant of program.c
 *   work.c        its timers, tasks and idempotency keys
 *   rollouts.c    its migrations, and the checks of a rollout
 *   rows.c        the data that releases migrate and index
 *   releases.c    what each release adds, and what is wrong with it
 *   availability.c says which calls must succeed
 *   model.c       random reads and writes of records, and what they must return
 *   program.c     the replicated state machine, and the handler of messages
 *   leadership.c  checks on_leadership
 *   history.c     checks that each log is linearizable
 *   receipts.c    checks that receipts of the mesh tell the truth
 *   verdict.c     how a run ends
 *   world.c       the hosts
 *   excuses.c     suspends checks
 *   swarm.c       draws the plan of a seed
 *   fit.c         aims the steps of a seed at hosts where they can run
 *   rules.c       which recipes the guides allow in which cluster
 *   plan.c        settings and steps, and their text
 *   sometimes.c   counts the rare states that runs reach
 *
 * A real process executes only one run, so all state is static, and nothing is freed at the end.
 */
#ifndef ZN_SIM_WORLD_H
#define ZN_SIM_WORLD_H

#include "sim/excuses.h"
#include "sim/kernel/process.h"
#include "sim/kernel/trace.h"
#include "sim/plan.h"
#include "sim/rules.h"
#include "sim/subject.h"

/* The directory of a managed machine, and of any service that zmqnet_service_open() opens. */
#define SIM_MACHINE_DIR "/data/machine"
#define SIM_FOREIGN_FILE "notes.txt" /* may be in the subdirectory `log`, and must survive */
#define SIM_MANAGED_LOGS_MAX 2
#define SIM_SYSTEM_LOG SIM_MANAGED_LOGS_MAX /* the number of a managed cluster's hidden log */

/* A host's line in the operator's peers file. */
struct sim_listing {
    bool listed;
    enum zmqnet_role role;
    uint16_t port;
    unsigned keys[ZMQNET_KEYS_MAX]; /* key numbers from deployment.h; 0 means no key */
};

/* The state of the replicated program: a summary of the list of all appends. */
struct sim_state {
    uint64_t length, hash;
    uint64_t index; /* index of the entry that contains the last append */
    /* The index of the entry that this state has applied wrongly, or 0. If the index is even, only
     * the digest right after that entry shows the error. If it is odd, all later digests show the
     * error too. */
    uint64_t spoiled_index;
    uint64_t changed_index; /* the entry to which a changed program has given another result */
    uint64_t log_id;
    /* Version of the last entry. In a snapshot, the version that was passed to `save`. */
    uint64_t version;
    uint64_t model; /* number of the model of a transactional log's records (model.h) */
    /* How many bytes the appends have added to the state (sim_program_growth()). */
    uint64_t grown_bytes;
};

#define SIM_REPLY_BYTES offsetof(struct sim_state, spoiled_index)

/* How the installed program differs from the first program. All zero means no difference. */
struct sim_change {
    /* Index of the one entry that gets a different result, or SIM_NEXT_ENTRY if that index is not
     * known yet. */
    uint64_t index;
    /* If true, the entry's code becomes SIM_CHANGED_CODE. If false, only the digest shows the
     * change. */
    bool is_of_code;
    /* No caller may get a result from the state after the changed entry. The program corrupts such
     * replies, so that the check of linearizability fails if one reaches a caller. */
    bool is_forbidden;
};

#define SIM_NEXT_ENTRY UINT64_MAX
#define SIM_CHANGED_CODE 7
#define SIM_REFUSED_CODE 8 /* code of a transaction that changes nothing */

/* The fields of a log's status that describe a divergence. */
struct sim_alarm {
    uint64_t diverged_index, replay_diverged_to;
    bool diverged;
};

/* One log at one host. If the logs are shards, the element after the last shard represents the
 * sharded log itself. */
struct sim_host_log {
    struct sim_host *host;
    unsigned number;
    zmqnet_raft *raft; /* NULL at a client, and while this host does not keep the shard */
    bool is_placed;    /* the operator's peers file places this shard at this host */
    struct sim_state state;
    struct sim_state reply;   /* the reply of `apply` or `query`, valid until the next callback */
    struct sim_state held;    /* the state that `save_begin` has captured */
    struct sim_state durable; /* the state that `sync` has made durable */
    /* The term in which this replica led at the last poll of its status, or 0. */
    uint64_t leads_term;
    uint64_t last_index; /* the replica's last index, at the last poll of its status */
    uint32_t version;    /* the log's version, at the last poll of its status */
    struct {
        uint64_t index, recorded_us;
    } configuration; /* as the replica's last `log.members` log line reported it */
    /* An injected bug: the program will apply the next entry wrongly, so that this replica
     * diverges. */
    bool spoils_next;
    /* The index of the entry that `spoils_next` has hit, or 0. The program applies that entry
     * wrongly again in each replay, until the disk is emptied. */
    uint64_t spoils_index;
    struct sim_change change;
    /* The host opens this log with the option `restore`, even if it restores no other log. */
    bool restores;
    bool is_diverged; /* the library has reported a divergence that is not cured yet */
    /* The state contains appends that the other machines lost when they were reverted. */
    bool has_lost_appends;
    bool is_foreign; /* the state on disk belongs to another log */
    /* Index of the last loaded snapshot, which a state on disk must not be given again. */
    uint64_t loaded_index;
    struct sim_log_run {
        uint64_t told_term; /* the term that on_leadership last reported */
        /* When `apply` first ran although the replica no longer led in `told_term`, or 0. */
        uint64_t deposed_us;
        /* How many entries were applied after the replica lost leadership, and before on_leadership
         * reported the loss. The check of leadership limits this delay. */
        unsigned deposed_n;
        uint64_t refused_index; /* the entry that `apply` has reported it cannot apply, or 0 */
        struct sim_open_query *open_queries; /* queries that the program will answer later */
        uint64_t records_n; /* number of records that a transactional log has applied */
        /* The time spent on running the queries of the plan's `rerun_ms` again. It must stay within
         * the share of time that the library allows for reruns. */
        uint64_t reruns_us;
        unsigned users_n;    /* number of users of the handle `raft` outside its callbacks */
        bool is_held;        /* `save_begin` has been called, and `save` has not followed yet */
        bool restores_copy;  /* the process has opened the log to restore it as a copy */
        bool is_ready;       /* the replica was ready at the last poll of its status */
        bool is_in_conflict; /* the last polled status reported a conflict between logs */
        uint64_t reported_records_n; /* the number of records in the last polled status */
        struct sim_alarm alarm;      /* the divergence that the last polled status reported */
        uint64_t polled_us;          /* time of the last poll that found a Raft instance */
        bool knows_alarm;            /* an event has reported an alarm that has not ended */
        bool has_loaded;             /* `load` has been called */
        bool is_wal_full, is_short_of_space; /* as the last polled status reported */
        /* When the WAL last started to wait at the reserve for compaction, or 0. */
        uint64_t wal_blocked_us;
        /* The replica's snapshot is damaged, as last seen by the hooks in whitebox/. */
        bool has_damaged_snapshot;
        /* Shards that wait for disk space, from the last poll of the sharded log's status. */
        uint32_t awaiting_space_n;
        /* The library has reported that the log has stopped, or that the log's version is too
         * high. */
        bool has_stopped;
        struct zn_task_pool *pool; /* NULL unless the log uses the service core */
        /* The last entry that a transactional log has applied since it loaded a snapshot. */
        uint64_t entry_log_id, entry_time_us;
    } now; /* reset when the host starts a new process */
};

/* The state of a host's running process. The host's next process does not inherit it. */
struct sim_incarnation {
    struct sim_process *process;
    uint64_t started_us;
    uint32_t version; /* the version that was installed when the process started */
    unsigned release; /* the same for the release of a service (releases.h) */
    bool is_other_program;
    unsigned logs_n;                /* number of logs that the process opens */
    struct zmqnet_service *service; /* NULL unless zmqnet_service_open() has opened the node */
    zmqnet_node *node;
    bool terminate, hang_up; /* the process has received SIGTERM, or SIGHUP */
    /* The process is reopening its replica. That also sets `terminate`, until the replica is open
     * again. `is_exiting` is set only by SIGTERM. */
    bool is_reopening, is_exiting;
    uintptr_t caller;          /* the thread that makes the calls of a managed machine, or 0 */
    uint32_t stop_snapshot_ms; /* the process's value for the option of the same name */
    bool has_stop_snapshot;    /* log 0 has taken a snapshot while the process was shutting down */
    uint32_t burst;     /* the number of appends that the workload is asked to start at once */
    unsigned burst_log; /* the log that receives the burst */
    /* The highest `cost_ms` of the bodies that the callbacks have received. The check of deadlines
     * allows this much extra time, because a call may wait behind such a callback. */
    uint32_t cost_max_ms;
    uint64_t loaded_us; /* when `load` last returned. It is in the future while `load` runs */
};

/* A machine that runs a replica or a client, as a service. */
struct sim_host {
    const char *name;
    unsigned number;
    bool is_replica;
    struct sim_machine *machine;
    struct sim_listing listing;
    unsigned disks_lost;
    bool is_lost; /* the machine's data is gone for good, and only the operator knows that */

    bool enabled;                           /* the service manager keeps the process running */
    bool replace, restore, restore_as_copy; /* options with which the host opens its logs */
    uint32_t version, announced_version;    /* versions of the installed program */
    unsigned release;                       /* the installed release of a service */
    bool has_other_program;
    bool omits_log; /* the program does not open the last log */
    /* Some version of the peers file has made the host a member or an observer. Otherwise the
     * library must never call `load` at this host. */
    bool was_given_state;
    bool misses_files;         /* the operator forgets to copy the peers file to this host */
    bool misses_reloads;       /* the operator does not ask this host to reload */
    uint64_t refuses_until_us; /* until this time, `apply` reports that it cannot apply entries */
    bool has_old_log;          /* the host's data directory is from before a restore */
    struct {
        uint64_t until_us;
        uint32_t one_in;
    } buggify[ZN_BUGGIFY_KINDS_N];
    int gave_up; /* the error with which the host last stopped or refused to start, or 0 */
    struct sim_incarnation now;
    struct sim_host_log logs[SIM_LOGS_MAX];
};

struct sim_world {
    const struct sim_subject *subject;
    const struct sim_plan *plan;
    struct sim_host hosts[SIM_HOSTS_MAX];
    struct sim_machine *console; /* the operator's machine, which has no faults of its own */
    uint64_t faults_until_us;    /* when the last fault so far ends */
    struct {
        struct sim_event event;
        struct sim_step step;
    } aimed_fault; /* sim_aim_fault() */
    /* The `spoiled_index` of a diverged state that must not spread, or 0. The run fails if a
     * replica other than the recipe's target loads a snapshot of that state. */
    uint64_t banned_index;
    /* How often images of all machines were taken, and how often they were put back. The checks of
     * Raft then save and restore what they know. */
    unsigned images_n, reverts_n;
    uint64_t imaged_term; /* the term of log 0 in all of those images */
    uint32_t version_max; /* the highest version that all full members have been set to announce */
    uint64_t buggified_n[ZN_BUGGIFY_KINDS_N];
    /* The number of extra entries that leaders have appended for large transactions. The check of
     * amplification allows for them. */
    uint64_t staged_n;
    uint64_t core_calls_n; /* the same for the executions that work.c and the core cause */
    bool has_costs;        /* callbacks take the time given by `cost_ms` of struct sim_body */
    /* The total number of appends in the floods of neighbours.c, and when the last flood ends. The
     * check of amplification allows for these appends. */
    uint64_t flood_appends_n, flood_until_us;
    bool was_restored[SIM_LOGS_MAX];
    /* Each log's id, or 0 if the log was not bootstrapped since the last restore. */
    uint64_t log_ids[SIM_LOGS_MAX];
    /* The highest time that each log's leaders have given to an entry. */
    uint64_t highest_times_us[SIM_LOGS_MAX];
    /* The voters in each log's latest committed configuration. `ids` contains the member id of each
     * host, or 0 if the host is not a voter. */
    struct sim_voters {
        uint64_t index, ids[SIM_REPLICAS_MAX];
    } voters[SIM_LOGS_MAX];
    /* Faults that delay or hang callbacks do not affect the log with the highest number. */
    bool spares_last_log;
    enum sim_load load;
    bool in_recipe;
    /* A recipe relies on the snapshot that a replica takes when it stops. New processes then use
     * the default `stop_snapshot_ms`, instead of a random value that may prevent the snapshot. */
    bool needs_stop_snapshots;
    /* A recipe needs an entry that no snapshot covers. New processes then have no scheduled
     * backups, because each backup takes a snapshot. */
    bool omits_backups;
    /* The operator wants no new log, and so neither sets the option `create` nor calls for one. */
    bool withholds_creation;
    /* The step that the operator is following, with its target resolved to a host. */
    struct sim_step recipe;
};

extern struct sim_world sim_world;

#define SIM_EACH_HOST(host)                                                                        \
    for (struct sim_host *host = sim_world.hosts; host < sim_world.hosts + SIM_HOSTS_MAX; host++)
#define SIM_EACH_REPLICA(host)                                                                     \
    for (struct sim_host *host = sim_world.hosts; host < sim_world.hosts + SIM_REPLICAS_MAX; host++)

void sim_world_open(const struct sim_plan *plan);
/* Returns the host with this name, which must exist. */
struct sim_host *sim_host_named(const char *name);
/* Returns the host that a step's target refers to. Returns any listed replica for "all", and for
 * "leader" while there is no leader. */
struct sim_host *sim_host_of_target(unsigned target);
/* Returns how many replicas have this role in the operator's peers file. */
unsigned sim_count_role(enum zmqnet_role role);
/* Returns the number of full members of one plain log, or of one shard. */
unsigned sim_count_log_members(void);
/* Returns the cluster as the operator's peers file describes it now. */
struct sim_cluster sim_world_cluster(void);

/* Lets a callback of the program ask the nemesis for a fault. It replaces a fault that is still
 * waiting, and does not happen while the nemesis is suspended. */
void sim_aim_fault(const struct sim_step *step, uint64_t delay_us);
void sim_aim_kill(const struct sim_host *host);

/* Returns the host of the running thread, or NULL if the thread runs at the operator's console. */
static inline struct sim_host *sim_this_host(void)
{
    const struct sim_machine *machine = sim_this_machine();
    return machine == sim_world.console ? NULL : &sim_world.hosts[machine->number];
}

static inline bool sim_host_was_listed(const struct sim_host *host)
{
    return host->listing.port != 0;
}

static inline bool sim_host_has_state(const struct sim_host *host)
{
    enum zmqnet_role role = host->listing.role;
    return host->listing.listed && (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_OBSERVER);
}

static inline bool sim_is_managed(void) { return sim_world.plan->managed; }

static inline bool sim_is_sharded(void) { return sim_world.plan->shard_replicas > 0; }

static inline bool sim_is_transactional(void) { return sim_plan_is_transactional(sim_world.plan); }

static inline bool sim_uses_core(void) { return sim_plan_uses_core(sim_world.plan); }

/* Returns whether the operator's peers file wants this host to keep the state of this log. */
static inline bool sim_log_is_kept(const struct sim_host_log *at)
{
    return sim_is_sharded() ? at->is_placed : sim_host_has_state(at->host);
}

/* Returns whether the operator's peers file makes the host a full member of log 0, which may be a
 * shard. Recipes that concern the state of a single log use log 0. */
static inline bool sim_host_is_log_member(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER && sim_log_is_kept(&host->logs[0]);
}

/* Returns `host` if it keeps the log, and otherwise any host that keeps the log. */
struct sim_host *sim_keeper_of(unsigned log, const struct sim_host *host);

/* Returns the log's handle, and keeps that handle valid until sim_log_let_go(). Returns NULL if the
 * log is a shard that has left this host, because its handle is then gone. */
zmqnet_raft *sim_log_hold(struct sim_host_log *at);
void sim_log_let_go(struct sim_host_log *at);

const char *sim_log_name(unsigned log);
/* Returns the number of the log with this name, which must exist. */
unsigned sim_log_named(const char *name);

#endif
