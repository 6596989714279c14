/* SPDX-License-Identifier: MIT */
/*
 * The whole-system simulator: real replicas and clients on simulated machines.
 * docs/internals/simulator.md says how to use it. kernel/ takes the place of src/os, and knows
 * nothing of zmqnet. The files here use the public API, and whitebox/ looks inside. Each calls
 * only files further down; `make tidy` checks the order.
 *
 *   main.c        the built-in subject (subject.h); user/ is the other one
 *   campaign.c    the command line
 *   shrink.c      a smaller plan that fails in the same way
 *   runner.c      runs plans, each in a real process of its own
 *   run.c         one run: set-up, faults, then the check of liveness
 *   operator.c    follows one recipe of recipes/ at a time
 *   neighbours.c  clients that compete with the others
 *   thief.c       uses keys that were revoked
 *   commands.c    what `zmqnet reload`, `wait` and `backup` do
 *   nemesis.c     faults
 *   service.c     main() of replicas and clients, and the service manager that restarts them
 *   deployment.c  the peers file and the keys, at the operator and on each machine
 *   workload.c    the calls of programs, and their deadlines
 *   watchers.c    their blocking queries
 *   availability.c says which calls must succeed
 *   transactions.c the same program as a transactional one
 *   model.c       random reads and writes of records, and what they must return
 *   program.c     the replicated state machine, and the handler of messages
 *   leadership.c  checks on_leadership
 *   history.c     checks that each log is linearizable
 *   receipts.c    checks that receipts of the mesh tell the truth
 *   verdict.c     how a run ends
 *   world.c       the hosts
 *   swarm.c       the plan of a seed
 *   fit.c         aims the steps of a seed at hosts where they can run
 *   rules.c       which recipes the guides allow in which cluster
 *   plan.c        settings and steps, and their text
 *   sometimes.c   counts the rare states that runs reach
 *
 * A real process holds one run, so all state is static, and nothing is freed at the end.
 */
#ifndef ZN_SIM_WORLD_H
#define ZN_SIM_WORLD_H

#include "sim/kernel/process.h"
#include "sim/kernel/trace.h"
#include "sim/plan.h"
#include "sim/rules.h"
#include "sim/subject.h"

/* A host's line in the operator's peers file. */
struct sim_listing {
    bool listed;
    enum zmqnet_role role;
    uint16_t port;
    unsigned keys[ZMQNET_KEYS_MAX]; /* of deployment.h; 0: none */
};

/* The state of the replicated program: a summary of the list of all appends. */
struct sim_state {
    uint64_t length, hash;
    uint64_t index; /* of the entry with the last append */
    /* The entry that this state has applied wrongly; 0: none. If it is even, only the digest after
     * that entry shows it; otherwise all later ones do, too. */
    uint64_t spoiled_index;
    uint64_t changed_index; /* the entry to which a changed program has given another result */
    uint64_t log_id;
    uint64_t version;     /* of the last entry; in a snapshot, what `save` was told */
    uint64_t model;       /* of a transactional log's records (model.h) */
    uint64_t grown_bytes; /* see sim_program_growth() */
};

#define SIM_REPLY_BYTES offsetof(struct sim_state, spoiled_index)

/* How the installed program differs from the first one. All zero: it does not. */
struct sim_change {
    uint64_t index;  /* of the one entry that gets another result; SIM_NEXT_ENTRY: not known yet */
    bool is_of_code; /* which is then SIM_CHANGED_CODE; otherwise only the digest shows it */
    bool is_forbidden; /* no caller may get a result from the state that follows */
};

#define SIM_NEXT_ENTRY UINT64_MAX
#define SIM_CHANGED_CODE 7
#define SIM_REFUSED_CODE 8 /* of a transaction that changes nothing */

/* The fields of a log's status that describe a divergence. */
struct sim_alarm {
    uint64_t diverged_index, replay_diverged_to;
    bool diverged;
};

/* A log at one host. If the logs are shards, the one behind them is the sharded log. */
struct sim_host_log {
    struct sim_host *host;
    unsigned number;
    zmqnet_raft *raft; /* NULL at a client, and while a shard is not here */
    bool is_placed;    /* this shard, by the operator's peers file */
    struct sim_state state;
    struct sim_state reply;   /* of `apply` or `query`, until the next callback */
    struct sim_state held;    /* by save_begin */
    struct sim_state durable; /* by sync */
    uint64_t leads_term;      /* as of the last poll of its status; 0: it does not lead */
    uint64_t last_index;      /* as of that poll */
    uint32_t version;         /* likewise */
    struct {
        uint64_t index, recorded_us;
    } configuration;       /* as its last record log.members has it */
    bool spoils_next;      /* the next entry is applied wrongly */
    uint64_t spoils_index; /* and so it is in each replay, until the disk is emptied */
    struct sim_change change;
    bool restores;         /* it alone has the option `restore` */
    bool is_diverged;      /* the library has said so, and nothing has cured it */
    bool is_foreign;       /* the state on disk is that of another log */
    uint64_t loaded_index; /* of the last snapshot; a state on disk is not given it again */
    struct sim_log_run {
        uint64_t told_term;                  /* by on_leadership */
        uint64_t deposed_us;                 /* when `apply` first saw that term to be over; or 0 */
        unsigned deposed_n;                  /* how often it has since */
        uint64_t refused_index;              /* `apply` has said that it cannot; or 0 */
        struct sim_open_query *open_queries; /* that it will answer later */
        uint64_t records_n;                  /* that a transactional log has applied */
        uint64_t reruns_us;                  /* spent on constant queries that had run before */
        unsigned users_n;                    /* of `raft`, outside of its callbacks */
        bool is_held;                        /* `save` has yet to follow `save_begin` */
        bool is_ready;                       /* as of the last poll of its status */
        bool is_in_conflict;                 /* likewise */
        uint64_t reported_records_n;         /* likewise */
        struct sim_alarm alarm;              /* likewise */
        uint64_t polled_us;                  /* the last poll that has found a Raft instance */
        bool has_loaded;                     /* `load` has been called */
        bool is_wal_full, is_short_of_space; /* likewise */
        bool has_damaged_snapshot;           /* as whitebox/ last saw */
        uint32_t awaiting_space_n;           /* likewise, for a sharded log as a whole */
        bool has_stopped; /* the library has reported that, or a version that is too high */
    } now;                /* of the running process */
};

/* What the running process of a host has, and its next one has not. */
struct sim_incarnation {
    struct sim_process *process;
    uint64_t started_us;
    uint32_t version; /* as it was installed then */
    bool is_other_program;
    unsigned logs_n; /* that it opens */
    zmqnet_node *node;
    bool terminate, hang_up;   /* SIGTERM, SIGHUP */
    uint32_t stop_snapshot_ms; /* its option */
    bool has_stop_snapshot;    /* of log 0 */
    uint32_t burst;            /* appends to make at once */
    unsigned burst_log;        /* to which they go */
    uint32_t cost_max_ms;      /* of the bodies that its callbacks have had */
    uint64_t loaded_us;        /* when `load` last returned; later than now while it runs */
};

/* A machine that runs a replica or a client, as a service. */
struct sim_host {
    const char *name;
    unsigned number;
    bool is_replica;
    struct sim_machine *machine;
    struct sim_listing listing;
    unsigned disks_lost;

    bool enabled;                           /* the service manager keeps it running */
    bool replace, restore, restore_as_copy; /* its options */
    uint32_t version, announced_version;    /* of the program that is installed */
    bool has_other_program;
    bool omits_log;            /* its program does not open the last one */
    bool was_given_state;      /* by any peers file so far */
    bool is_listed_again;      /* after a file without it, which it may still have */
    bool misses_files;         /* the operator forgets to copy the peers file there */
    uint64_t refuses_until_us; /* its `apply` cannot apply entries */
    bool may_give_up;          /* the operator knows that its key or its data is bad */
    bool may_load_damage;      /* a file was damaged while its process ran */
    bool has_old_log;          /* its data directory is from before a restore */
    bool has_lost_files;       /* to corruption that it has yet to repair */
    struct {
        uint64_t until_us;
        uint32_t one_in;
    } buggify[ZN_BUGGIFY_KINDS_N];
    int gave_up; /* the error with which it last refused to start or stopped; else 0 */
    struct sim_incarnation now;
    struct sim_host_log logs[SIM_LOGS_MAX];
};

struct sim_world {
    const struct sim_subject *subject;
    const struct sim_plan *plan;
    struct sim_host hosts[SIM_HOSTS_MAX];
    struct sim_machine *console; /* of the operator; it has no faults of its own */
    uint64_t faults_until_us;    /* when the last fault so far ends */
    uint64_t disturbed_us;       /* when a process last started or stopped, or a recipe ended */
    bool may_differ;             /* a state was spoiled, and is not cured yet */
    bool has_unrelated_logs;     /* the operator has brought two such logs together */
    uint64_t banned_index;       /* no replica may get a state that was spoiled there; or 0 */
    uint32_t version_max;        /* the highest that all full members have been set to announce */
    uint64_t buggified_n[ZN_BUGGIFY_KINDS_N];
    uint64_t staged_n; /* entries that leaders have appended for large transactions */
    bool has_costs;    /* of struct sim_body */
    uint64_t flood_appends_n, flood_until_us; /* of all floods; and when the last one ends */
    bool was_restored[SIM_LOGS_MAX];
    uint64_t log_ids[SIM_LOGS_MAX];          /* 0: none was bootstrapped since the last restore */
    uint64_t highest_times_us[SIM_LOGS_MAX]; /* that its leaders have given to an entry */
    /* Of each log's latest committed configuration: the member ids by host, 0 for no voter. */
    struct sim_voters {
        uint64_t index, ids[SIM_REPLICAS_MAX];
    } voters[SIM_LOGS_MAX];
    bool spares_last_log; /* callbacks that hang are those of the others */
    enum sim_load load;
    bool in_recipe;
    bool needs_stop_snapshots; /* processes that start have the default limit for them */
    struct sim_step recipe;    /* that the operator follows, with a host as its target */
};

extern struct sim_world sim_world;

#define SIM_EACH_HOST(host)                                                                        \
    for (struct sim_host *host = sim_world.hosts; host < sim_world.hosts + SIM_HOSTS_MAX; host++)
#define SIM_EACH_REPLICA(host)                                                                     \
    for (struct sim_host *host = sim_world.hosts; host < sim_world.hosts + SIM_REPLICAS_MAX; host++)

void sim_world_open(const struct sim_plan *plan);
/* There must be one. */
struct sim_host *sim_host_named(const char *name);
/* The host of a step. For "all", and for "leader" while there is none, any listed replica. */
struct sim_host *sim_host_of_target(unsigned target);
/* Of the replicas in the operator's peers file. */
unsigned sim_count_role(enum zmqnet_role role);
/* The full members of one plain log, or of one shard. */
unsigned sim_count_log_members(void);
/* The cluster as the operator's peers file describes it now. */
struct sim_cluster sim_world_cluster(void);

/* Of the running thread; NULL: it is the operator's. */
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

static inline bool sim_is_sharded(void) { return sim_world.plan->shard_replicas > 0; }

static inline bool sim_is_transactional(void) { return sim_plan_is_transactional(sim_world.plan); }

/* Whether the operator's peers file wants this state at its host. */
static inline bool sim_log_is_kept(const struct sim_host_log *at)
{
    return sim_is_sharded() ? at->is_placed : sim_host_has_state(at->host);
}

/* Whether the operator's peers file makes the host a full member of log 0, which may be a shard.
 * The recipes that are about the state of one log use that log. */
static inline bool sim_host_is_log_member(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER && sim_log_is_kept(&host->logs[0]);
}

/* The host, if it keeps that log; or else any that does. */
struct sim_host *sim_keeper_of(unsigned log, const struct sim_host *host);

/* The handle of a shard goes when it leaves. This returns NULL then; or else keeps it from going
 * until sim_log_let_go(). */
zmqnet_raft *sim_log_hold(struct sim_host_log *at);
void sim_log_let_go(struct sim_host_log *at);

const char *sim_log_name(unsigned log);
/* There must be one. */
unsigned sim_log_named(const char *name);

#endif
