/* SPDX-License-Identifier: MIT */
/*
 * A plan is all that a run is given: a seed, settings, and steps in the order of their times.
 *
 * Its text, which the shrinker writes and people may, too:
 *
 *     seed=7 members=3 keys=1                       settings; the others have their defaults
 *     1500 partition leader for=4000                at 1 500 ms, for 4 000 ms
 *     2000 set-role charlie role=witness
 *     reach a start finds a torn record             what the plan is for: a ZN_SOMETIMES()
 *
 * Any list of steps is a valid plan: the operator skips a step that the docs forbid in the
 * situation at hand. So the shrinker may take any of them out.
 */
#ifndef ZN_SIM_PLAN_H
#define ZN_SIM_PLAN_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/simulation.h"
#include "zmqnet.h"

#define SIM_REPLICAS_MAX 10 /* ever: a name is not used again */
#define SIM_CLIENTS_MAX 2
#define SIM_HOSTS_MAX (SIM_REPLICAS_MAX + SIM_CLIENTS_MAX)
#define SIM_PLAIN_LOGS_MAX 7
#define SIM_SHARDS_MAX 128
#define SIM_LOGS_MAX (SIM_SHARDS_MAX + 1) /* the shards, and the sharded log itself */
#define SIM_WATCHERS_MAX 4
#define SIM_RECORD_KEYS_MAX 1024 /* enough for a tree with three levels */
#define SIM_STEPS_MAX 128
#define SIM_GOALS_MAX 8

/* Name, default, least, most. */
#define SIM_SETTINGS(X)                                                                            \
    X(seed, 1, 0, UINT32_MAX)                                                                      \
    /* The first peers file has replicas of these roles, in this order. */                         \
    X(members, 3, 1, 7)                                                                            \
    X(witnesses, 0, 0, 1)                                                                          \
    X(observers, 0, 0, 1)                                                                          \
    X(relays, 0, 0, 1) /* "log": "none" */                                                         \
    X(preferred_leader, 0, 0, 1)                                                                   \
    /* Another peers file at startup. 1: it comes and goes. 2: at first only bravo has it. */      \
    /* 3, with shards: it lacks a member that has already prepared the bootstrap. */               \
    X(rival_file, 0, 0, 3)                                                                         \
    X(keys, 0, 0, 1)                                                                               \
    X(dns, 0, 0, 1)                                                                                \
    /* The program. */                                                                             \
    X(logs, 1, 1, SIM_SHARDS_MAX)  /* without shards, a run opens SIM_PLAIN_LOGS_MAX at most */    \
    X(sharing, 0, 0, SIM_LOGS_MAX) /* the first so many logs name one data directory */            \
    X(shard_replicas, 0, 0, 5) /* not 0: the logs are the shards of one, with so many members */   \
    X(zones, 0, 0, 3)          /* that the replicas name in turn */                                \
    X(leases, 0, 0, 1)                                                                             \
    X(apply_in_loop, 0, 0, 1)                                                                      \
    X(state_on_disk, 0, 0, 1)                                                                      \
    X(transactions, 0, 0, 1) /* the program has `execute`, unless its state is on disk */          \
    X(record_keys, 48, 2, SIM_RECORD_KEYS_MAX) /* that transactions write at random */             \
    X(fills_records, 0, 0, 1) /* some transactions fill a plain log's store to the last byte */    \
    X(staged_bytes, 0, 0, 1 << 20) /* in one entry of a transaction; 0: as in production */        \
    X(state_bytes, 0, 0, 64 << 20)                                                                 \
    X(growth_bytes, 0, 0, 64 << 20)    /* the states keep appends, until all have grown by this */ \
    X(snapshot_entries, 0, 0, 1 << 20) /* between two snapshots; 0: a quarter of log_entries */    \
    X(log_entries, 0, 0, 1 << 18)      /* limits of the Raft core; 0: as in production */          \
    X(replay_entries, 0, 0, 4)                                                                     \
    X(message_entries, 0, 0, 1024)                                                                 \
    X(message_bytes, 0, 0, 256 << 10)                                                              \
    X(sessions, 0, 0, 1 << 16) /* client sessions that the log remembers; 0: as in production */   \
    X(session_reply_bytes, 0, 0, 1 << 20) /* that all sessions store; 0: as in production */       \
    /* The load. */                                                                                \
    X(clients, 1, 0, SIM_CLIENTS_MAX)                                                              \
    X(watchers, 0, 0, SIM_WATCHERS_MAX) /* of each log at each host */                             \
    X(rerun_ms, 0, 0, 100) /* clients also hold queries that take so long, and never change */     \
    X(calls_per_s, 20, 1, 100000)                                                                  \
    X(idle_recipes, 0, 0, 2)      /* the enum sim_load while the operator is at work */            \
    X(body_bytes, 64, 8, 1 << 20) /* at most */                                                    \
    X(checks_costs, 0, 0, 4)      /* whitebox/cost_hooks.c; no seed sets it */                     \
    /* The machines: struct sim_hardware. */                                                       \
    X(drift_percent, 0, 0, 50)                                                                     \
    X(preempt_one_in, 0, 0, 1000)                                                                  \
    X(latency_us, 200, 1, 1000000)                                                                 \
    X(link_kib_s, 100000, 1, 10000000)                                                             \
    X(socket_bytes, 1 << 20, 1024, 64 << 20)                                                       \
    X(ack_delay_ms, 0, 0, 200)                                                                     \
    X(short_io, 0, 0, 1)                                                                           \
    X(sync_us, 500, 1, 10000000)                                                                   \
    X(small_machines, 0, 0, 4095) /* a bit for each host that has 256 MiB instead of 8 GiB */      \
    X(disk_mib, 16, 4, 1 << 20)                                                                    \
    X(disk_fills, 0, 0, 1) /* 0: however much is written, a quarter of the disk stays free */      \
    X(direct_io, 0, 0, 1)                                                                          \
    X(direct_io_fails, 0, 0, 1)                                                                    \
    X(uring, 0, 0, 1)

enum sim_actor { SIM_NEMESIS, SIM_OPERATOR, SIM_BUGGIFY };

/* Name, text, who does it, the largest `amount` that a seed draws. The comments say what the
 * amount is; nemesis.c and recipes/ what each action does. */
#define SIM_ACTIONS(X)                                                                             \
    X(KILL, "kill", NEMESIS, 0)                                                                    \
    X(TERMINATE, "terminate", NEMESIS, 0)                                                          \
    X(POWER_LOSS, "power-loss", NEMESIS, 0)                                                        \
    X(KILL_AT_DISK, "kill-at-disk", NEMESIS, 8)                /* changes of names before it */    \
    X(POWER_LOSS_AT_DISK, "power-loss-at-disk", NEMESIS, 8)    /* changes of names before it */    \
    X(KILL_IN_WRITE, "kill-in-write", NEMESIS, 20)             /* which write, from now on */      \
    X(POWER_LOSS_IN_WRITE, "power-loss-in-write", NEMESIS, 20) /* likewise */                      \
    X(KILL_AFTER_FAILED_SYNC, "kill-after-failed-sync", NEMESIS, 20) /* which sync */              \
    X(PAUSE, "pause", NEMESIS, 0)                                                                  \
    X(SUSPEND, "suspend", NEMESIS, 0)                                                              \
    X(CLOCK_AHEAD, "clock-ahead", NEMESIS, 100000)    /* seconds */                                \
    X(CLOCK_BEHIND, "clock-behind", NEMESIS, 100000)  /* seconds */                                \
    X(CLOCK_YEAR, "clock-year", NEMESIS, 130)         /* years after 1970 */                       \
    X(CLOCK_RACE, "clock-race", NEMESIS, 100)         /* seconds that all its clocks gain */       \
    X(NO_MEMORY, "no-memory", NEMESIS, 200)           /* one in so many calls fails */             \
    X(SCARCE_MEMORY, "scarce-memory", NEMESIS, 16)    /* likewise, but only in transactions */     \
    X(NO_DESCRIPTORS, "no-descriptors", NEMESIS, 8)   /* one in so many calls fails */             \
    X(SLOW_CALLBACKS, "slow-callbacks", NEMESIS, 400) /* ms */                                     \
    X(HUNG_CALLBACKS, "hung-callbacks", NEMESIS, 0)                                                \
    X(HUNG_SAVES, "hung-saves", NEMESIS, 0)                                                        \
    X(CANNOT_APPLY, "cannot-apply", NEMESIS, 0)                                                    \
    X(PARTITION, "partition", NEMESIS, 0)                                                          \
    X(SPLIT, "split", NEMESIS, 0)                                                                  \
    X(CUT_LINKS, "cut-links", NEMESIS, 0)                                                          \
    X(DEAF, "deaf", NEMESIS, 0)                                                                    \
    X(MUTE, "mute", NEMESIS, 0)                                                                    \
    X(RESET, "reset", NEMESIS, 0)                                                                  \
    X(SLOW_LINK, "slow-link", NEMESIS, 1000) /* KiB a second */                                    \
    X(DELAY, "delay", NEMESIS, 1500)         /* ms */                                              \
    X(NO_DNS, "no-dns", NEMESIS, 0)                                                                \
    X(SLOW_DISK, "slow-disk", NEMESIS, 4000) /* ms for a sync */                                   \
    X(HUNG_DISK, "hung-disk", NEMESIS, 0)                                                          \
    X(FULL_DISK, "full-disk", NEMESIS, 0)                                                          \
    X(READ_ERRORS, "read-errors", NEMESIS, 40)   /* one in so many calls fails */                  \
    X(WRITE_ERRORS, "write-errors", NEMESIS, 20) /* one in so many calls fails */                  \
    X(SHORT_WRITES, "short-writes", NEMESIS, 8)  /* one in so many */                              \
    X(BURST, "burst", NEMESIS, 300)              /* appends at once */                             \
    X(ADD, "add", OPERATOR, 0)                                                                     \
    X(REMOVE, "remove", OPERATOR, 0)                                                               \
    X(REPLACE, "replace", OPERATOR, 0)                                                             \
    X(REPLACE_DEAD, "replace-dead", OPERATOR, 0)                                                   \
    X(REPLACE_STOLEN, "replace-stolen", OPERATOR, 0)                                               \
    X(SET_ROLE, "set-role", OPERATOR, 0)                                                           \
    X(TAKE_BACK, "take-back", OPERATOR, 0) /* 1: of a promotion that alpha has missed */           \
    X(MOVE, "move", OPERATOR, 0) /* 1: a sole member is renamed; 2: and starts before its peers */ \
    /* The next five: of a sharded log. */                                                         \
    /* 1: all others go, and a removal is undone; 2: it misses its removal, and comes back. */     \
    X(RESHUFFLE, "reshuffle", OPERATOR, 0)                                                         \
    X(NEWCOMERS, "newcomers", OPERATOR, 0)                                                         \
    X(SMALL_NEWCOMER, "small-newcomer", OPERATOR, 0) /* MiB of its disk */                         \
    X(IDLE_FAILOVER, "idle-failover", OPERATOR, 0)                                                 \
    X(BREAK_SHARDS, "break-shards", OPERATOR, 0)                                                   \
    X(HUNG_SHARDS, "hung-shards", OPERATOR, 0)                                                     \
    X(ROTATE_KEY, "rotate-key", OPERATOR, 0)                                                       \
    X(REVOKE_KEY, "revoke-key", OPERATOR, 0) /* 1: of a client whose call waits for it */          \
    X(CLAIM_ID, "claim-id", OPERATOR, 0)                                                           \
    X(FLOOD, "flood", OPERATOR, 0)                                                                 \
    X(FLOOD_QUERIES, "flood-queries", OPERATOR, 0)                                                 \
    X(LONG_POLLS, "long-polls", OPERATOR, 0)                                                       \
    X(OVERLOAD, "overload", OPERATOR, 0) /* 1: beside an idle log; 2: by one slow transaction */   \
    X(DNS_OUTAGE, "dns-outage", OPERATOR, 0)                                                       \
    X(ROLLING_RESTART, "rolling-restart", OPERATOR, 0)                                             \
    X(UPGRADE, "upgrade", OPERATOR, 0)                                                             \
    X(ROLL_BACK, "roll-back", OPERATOR, 0) /* 1: and a member needs its snapshot */                \
    X(REDEPLOY, "redeploy", OPERATOR, 0)   /* an enum sim_redeploy; 0: any */                      \
    X(OTHER_PROGRAM, "other-program", OPERATOR, 0)                                                 \
    X(FOREIGN_STATE, "foreign-state", OPERATOR, 0)                                                 \
    X(BACKUP, "backup", OPERATOR, 0)                                                               \
    X(OVERLAPPING_BACKUPS, "overlapping-backups", OPERATOR, 0)                                     \
    X(BACKUP_FAILOVER, "backup-failover", OPERATOR, 0)                                             \
    X(RESTORE, "restore", OPERATOR, 0)                                                             \
    X(RESTORE_ONE_LOG, "restore-one-log", OPERATOR, 4)   /* 2: a shard restarts empty instead */   \
    X(RESTORE_SURVIVOR, "restore-survivor", OPERATOR, 0) /* 1: it is behind the last backup */     \
    X(RESTORE_SURVIVORS, "restore-survivors", OPERATOR, 0)                                         \
    X(RESTORE_MISTYPED, "restore-mistyped", OPERATOR, 0)                                           \
    X(OLD_MACHINES, "old-machines", OPERATOR, 4) /* the variant in recipes/backups.c */            \
    X(SOLE_MEMBER, "sole-member", OPERATOR, 0)                                                     \
    X(DIVERGE, "diverge", OPERATOR, 0)                                                             \
    X(OUTVOTE, "outvote", OPERATOR, 0) /* 1: while it leads, and has compacted */                  \
    X(RETIRE, "retire", OPERATOR, 0)                                                               \
    X(LOSE_DISK, "lose-disk", OPERATOR, 0) /* 1: and first tries another member's data */          \
    X(OMIT_LOG, "omit-log", OPERATOR, 4)   /* and loses 2: a file; 3: a segment; 4: its own */     \
    X(STALE_DISK, "stale-disk", OPERATOR, 0)                                                       \
    X(LOSE_FILE, "lose-file", OPERATOR, 4) /* so many times: unreadable, truncated, gone */        \
    X(FLIP_BIT, "flip-bit", OPERATOR, 12)  /* so many times */

enum sim_action {
#define X(name, text, actor, amount_max) SIM_DO_##name,
    SIM_ACTIONS(X)
#undef X
    /* Plus an enum zn_buggify: ZN_BUGGIFY() of that kind is true in one of `amount` calls. */
    SIM_DO_BUGGIFY,
};

#define SIM_DO_BUGGIFY_KIND(kind) ((enum sim_action)(SIM_DO_BUGGIFY + (int)ZN_BUGGIFY_##kind))

/* The `amount` of a redeploy. */
enum sim_redeploy {
    SIM_REDEPLOY_ANY,
    SIM_REDEPLOY_CLEANLY,
    SIM_REDEPLOY_AFTER_CRASH,
    SIM_REDEPLOY_AFTER_ABSENCE, /* the same, and the host was down, so it has no record */
    SIM_REDEPLOY_FIX,           /* of a bug at the host, which stops before anybody notices */
    SIM_REDEPLOY_UNCOMPARED,    /* the same, but it stops alone, and takes a snapshot */
    SIM_REDEPLOY_VERSION,       /* a rolling upgrade in which the codes differ */
    SIM_REDEPLOYS,
};

static inline bool sim_action_has_role(enum sim_action action)
{
    return action == SIM_DO_ADD || action == SIM_DO_SET_ROLE || action == SIM_DO_TAKE_BACK;
}

/* The calls that programs make by themselves. Bursts and probes are made under any load. */
enum sim_load { SIM_LOAD_FULL, SIM_LOAD_NO_APPENDS, SIM_LOAD_NO_CALLS };

struct sim_action_info {
    const char *text;
    enum sim_actor actor;
    uint32_t amount_max;
};

/* A target is the index of a host, replicas first, or one of these. In text: alpha to juliet,
 * client1, client2, leader, all. */
enum { SIM_TARGET_LEADER = SIM_HOSTS_MAX, SIM_TARGET_ALL, SIM_TARGETS };

struct sim_step {
    uint32_t at_ms; /* plus the time that steps have waited for the operator */
    enum sim_action action;
    unsigned target;
    uint32_t for_ms; /* a fault's duration; the operator's longest break within the recipe */
    uint32_t amount;
    enum zmqnet_role role;
};

struct sim_plan {
#define X(name, standard, least, most) uint32_t name;
    SIM_SETTINGS(X)
#undef X
    struct sim_step steps[SIM_STEPS_MAX];
    size_t steps_n;
    int goals[SIM_GOALS_MAX]; /* as of sim_sometimes_find() */
    size_t goals_n;
    const char *origin; /* the name of the hand-written plan that this one varies, or NULL */
};

struct sim_setting {
    const char *name;
    size_t offset;
    uint32_t standard, least, most;
};

extern const struct sim_setting sim_settings[];
extern const struct sim_action_info sim_actions[];
extern const size_t sim_settings_n, sim_actions_n;
extern const char *const sim_target_names[SIM_TARGETS];

/* Every default, and no step. */
void sim_plan_init(struct sim_plan *plan);
uint32_t sim_plan_get(const struct sim_plan *plan, const struct sim_setting *setting);
void sim_plan_set(struct sim_plan *plan, const struct sim_setting *setting, uint32_t value);
/* After all steps that are not later. Returns false if the plan is full. */
bool sim_plan_add(struct sim_plan *plan, const struct sim_step *step);

static inline bool sim_plan_is_transactional(const struct sim_plan *plan)
{
    return plan->transactions && !plan->state_on_disk;
}

/* Returns whether the load of the plan needs more than half of the leader's link. */
bool sim_plan_strains_link(const struct sim_plan *plan);

#define SIM_STEP_TEXT_MAX 96
/* Without its time. Returns `text`. */
const char *sim_step_text(const struct sim_step *step, char text[SIM_STEP_TEXT_MAX]);
void sim_plan_write(const struct sim_plan *plan, FILE *to);
/* Returns false, and says why on stderr, if the file is no plan. */
bool sim_plan_read(struct sim_plan *plan, const char *path);
/* The same for an open stream. `path` is only for the messages. */
bool sim_plan_parse(struct sim_plan *plan, FILE *from, const char *path);

#endif
