/* SPDX-License-Identifier: MIT */
/*
 * A plan is the whole input of a run: a seed, settings, and steps in the order of their times.
 *
 * The shrinker writes plans as text, and people can write the same text by hand:
 *
 *     seed=7 members=3 keys=1                       settings; the others have their defaults
 *     1500 partition leader for=4000                at 1 500 ms, for 4 000 ms
 *     2000 set-role charlie role=witness
 *     reach a start finds a torn record             a ZN_SOMETIMES() that the plan must reach
 *
 * Any list of steps is a valid plan, because the operator skips a step that the guides forbid in
 * the current situation. The shrinker may therefore remove any step.
 */
#ifndef ZN_SIM_PLAN_H
#define ZN_SIM_PLAN_H

#include <stdint.h>
#include <stdio.h>

#include "base/simulation.h"
#include "zmqnet.h"

/* The limit for a whole run, including removed replicas, because a name is never used again. */
#define SIM_REPLICAS_MAX 10
#define SIM_CLIENTS_MAX 2
#define SIM_HOSTS_MAX (SIM_REPLICAS_MAX + SIM_CLIENTS_MAX)
#define SIM_PLAIN_LOGS_MAX 7
#define SIM_SHARDS_MAX 128
#define SIM_LOGS_MAX (SIM_SHARDS_MAX + 1) /* the shards, and the sharded log itself */
#define SIM_WATCHERS_MAX 4
#define SIM_RECORD_KEYS_MAX 1024 /* enough for a tree with three levels */
#define SIM_STEPS_MAX 128
#define SIM_GOALS_MAX 8
#define SIM_BACKUPS_KEPT 2
#define SIM_BACKUPS_DIR "/data/backups"

/* The settings of a plan. Each row contains the name, the default, the minimum and the maximum. */
#define SIM_SETTINGS(X)                                                                            \
    X(seed, 1, 0, UINT32_MAX)                                                                      \
    /* The first peers file lists this many replicas of each role, in this order. */               \
    X(members, 3, 1, 7)                                                                            \
    X(witnesses, 0, 0, 1)                                                                          \
    X(observers, 0, 0, 1)                                                                          \
    X(relays, 0, 0, 1) /* replicas with "log": "none" */                                           \
    X(preferred_leader, 0, 0, 1)                                                                   \
    /* A second, different peers file is in use at the first start (recipes/first_start.c). */     \
    /* 1: replicas switch between the two files. 2: at first only bravo has the second file. */    \
    /* 3, with shards: the second file lacks a member that has prepared the bootstrap. */          \
    X(rival_file, 0, 0, 3)                                                                         \
    /* No replica has the option `create`. The operator creates at a replica that waits. */        \
    X(creates_by_request, 0, 0, 1)                                                                 \
    X(keys, 0, 0, 1)                                                                               \
    /* The operator's commands use a replica's local socket, and no key. Seeds never set it. */    \
    X(local_socket, 0, 0, 1)                                                                       \
    /* The peers file lacks "security": "none", and the console is a stranger (thief.h). This */   \
    /* implies clients=0 and local_socket=1. Seeds never set it. */                                \
    X(stranger, 0, 0, 1)                                                                           \
    /* The machines form a managed cluster, and have no peers file (managed/managed.h). */         \
    X(managed, 0, 0, 1)                                                                            \
    X(operation_faults, 0, 0, 100) /* faults that are aimed at its operations */                   \
    X(dns, 0, 0, 1)                                                                                \
    /* The program. */                                                                             \
    /* zmqnet_service_open() opens the node and the first log, unless that is sharded. */          \
    X(service_open, 0, 0, 1)                                                                       \
    /* After a join or a recovery, the process reopens its replica instead of exiting. */          \
    X(reopens, 0, 0, 1)                                                                            \
    /* Without shards, at most SIM_PLAIN_LOGS_MAX. A managed cluster has 0, 1 or 2. */             \
    X(logs, 1, 0, SIM_SHARDS_MAX)                                                                  \
    X(sharing, 0, 0, SIM_LOGS_MAX) /* how many of the first logs share one data directory */       \
    /* If not 0, the logs are the shards of one log, and each has this many members. */            \
    X(shard_replicas, 0, 0, 5)                                                                     \
    X(zones, 0, 0, 3) /* number of zones; the replicas are assigned to them in turn */             \
    X(leases, 0, 0, 1)                                                                             \
    X(apply_in_loop, 0, 0, 1)                                                                      \
    /* If not 0, the logs have a runner, which waits up to this long and changes the thread. */    \
    X(runner_ms, 0, 0, 10000)                                                                      \
    X(state_on_disk, 0, 0, 1)                                                                      \
    /* The interval of scheduled backups, which a sharded log does not take; 0 means none. */      \
    X(backups_s, 0, 0, 3600)                                                                       \
    /* `power-loss-at-disk` counts only the calls that write the scheduled backups. */             \
    X(cuts_backups, 0, 0, 1)                                                                       \
    /* `hung-disk` hangs only the directory of the scheduled backups, like a lost share. */        \
    X(hangs_backups, 0, 0, 1)                                                                      \
    X(transactions, 0, 0, 1) /* the program has `execute`, unless its state is on disk */          \
    /* The number of different keys that transactions write. */                                    \
    X(record_keys, 48, 2, SIM_RECORD_KEYS_MAX)                                                     \
    X(fills_records, 0, 0, 1) /* some transactions fill a plain log's store to the last byte */    \
    /* Maximum size of one entry of a transaction; 0 means the production value. */                \
    X(staged_bytes, 0, 0, 1 << 20)                                                                 \
    /* A transactional program without shards uses the service core (work.h). */                   \
    X(core, 0, 0, 1)                                                                               \
    X(work_batch, 0, 0, 256) /* items in one transaction of the core; 0: as in production */       \
    X(keys_max, 0, 0, 100)   /* about so many idempotency keys fit; 0: as in production */         \
    X(task_keys, 0, 0, 1)    /* tasks use idempotency keys, and an operator shortens all keys */   \
    X(periodic_ms, 0, 0, 10000) /* the interval of the periodic command, at least 10; 0: none */   \
    /* If not 0: from this time until the faults have ended, no call wakes the scheduler. */       \
    X(quiet_from_ms, 0, 0, 1000000)                                                                \
    X(deadly_timers, 0, 0, 100) /* executions of timers that kill their process in that period */  \
    /* Commands and queries that kill each process that runs them. From 3 s on, one in 8 s. */     \
    X(deadly_calls, 0, 0, 100)                                                                     \
    X(rollout_faults, 0, 0, 100) /* faults that are aimed at migrations and builds of indexes */   \
    X(state_bytes, 0, 0, 64 << 20)                                                                 \
    /* The program's states grow with each append, until the states of all logs together have */   \
    /* grown by this many bytes. */                                                                \
    X(growth_bytes, 0, 0, 64 << 20)                                                                \
    /* Entries between two snapshots; 0 means a quarter of log_entries. */                         \
    X(snapshot_entries, 0, 0, 1 << 20)                                                             \
    /* The next four settings are limits of the Raft core; 0 means the production value. */        \
    X(log_entries, 0, 0, 1 << 18)                                                                  \
    X(replay_entries, 0, 0, 4)                                                                     \
    X(message_entries, 0, 0, 1024)                                                                 \
    X(message_bytes, 0, 0, 256 << 10)                                                              \
    /* How many client sessions the log remembers; 0 means the production value. */                \
    X(sessions, 0, 0, 1 << 16)                                                                     \
    /* Total size of the replies that the sessions store; 0 means the production value. */         \
    X(session_reply_bytes, 0, 0, 1 << 20)                                                          \
    /* The load. */                                                                                \
    X(clients, 1, 0, SIM_CLIENTS_MAX)                                                              \
    X(watchers, 0, 0, SIM_WATCHERS_MAX) /* blocking queries on each log at each host */            \
    /* If not 0, clients also hold blocking queries that take this long to run, and whose */       \
    /* answer never changes. */                                                                    \
    X(rerun_ms, 0, 0, 100)                                                                         \
    X(calls_per_s, 20, 1, 100000)                                                                  \
    /* Which calls the hosts make while the operator follows a recipe (enum sim_load). */          \
    X(idle_recipes, 0, 0, 2)                                                                       \
    X(body_bytes, 64, 8, 1 << 20) /* maximum size of a body */                                     \
    /* Selects a check of whitebox/cost_hooks.c. Random seeds never set it. */                     \
    X(checks_costs, 0, 0, 4)                                                                       \
    /* The operator reads the health report at each break in a recipe (report.h). */               \
    X(checks_health, 0, 0, 1)                                                                      \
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
    X(disk_fills, 0, 0, 1) /* if 0, a quarter of the disk stays free however much is written */    \
    X(direct_io, 0, 0, 1)                                                                          \
    X(direct_io_fails, 0, 0, 1)                                                                    \
    X(uring, 0, 0, 1)                                                                              \
    X(overlay, 0, 0, 1)      /* no directory can be renamed */                                     \
    X(mounted_logs, 0, 0, 1) /* the directory of a managed machine's logs is a mount point */

enum sim_actor { SIM_NEMESIS, SIM_OPERATOR, SIM_BUGGIFY };

/* The actions of a plan's steps. Each row contains the name, the text in a plan, who performs the
 * action, and the largest `amount` that a seed draws. A comment on a row says what `amount` means
 * for that action. nemesis.c and recipes/ implement the actions. */
#define SIM_ACTIONS(X)                                                                             \
    X(KILL, "kill", NEMESIS, 0)                                                                    \
    X(TERMINATE, "terminate", NEMESIS, 0)                                                          \
    X(POWER_LOSS, "power-loss", NEMESIS, 0)                                                        \
    /* `amount` is how many files are created, renamed or removed before the kill. */              \
    X(KILL_AT_DISK, "kill-at-disk", NEMESIS, 8)                                                    \
    /* `amount` is how many files are created, renamed or removed before the power loss. */        \
    X(POWER_LOSS_AT_DISK, "power-loss-at-disk", NEMESIS, 8)                                        \
    /* The kill interrupts write number `amount`, counted from now. */                             \
    X(KILL_IN_WRITE, "kill-in-write", NEMESIS, 20)                                                 \
    /* The power loss interrupts write number `amount`, counted from now. */                       \
    X(POWER_LOSS_IN_WRITE, "power-loss-in-write", NEMESIS, 20)                                     \
    /* Sync number `amount`, counted from now, fails, and the kill follows. */                     \
    X(KILL_AFTER_FAILED_SYNC, "kill-after-failed-sync", NEMESIS, 20)                               \
    X(PAUSE, "pause", NEMESIS, 0)                                                                  \
    X(SUSPEND, "suspend", NEMESIS, 0)                                                              \
    X(CLOCK_AHEAD, "clock-ahead", NEMESIS, 100000)   /* seconds */                                 \
    X(CLOCK_BEHIND, "clock-behind", NEMESIS, 100000) /* seconds */                                 \
    X(CLOCK_YEAR, "clock-year", NEMESIS, 130)        /* years after 1970 */                        \
    /* All clocks of the machine gain `amount` seconds. */                                         \
    X(CLOCK_RACE, "clock-race", NEMESIS, 100)                                                      \
    X(NO_MEMORY, "no-memory", NEMESIS, 200) /* one in `amount` allocations fails */                \
    /* One in `amount` allocations inside transactions fails. */                                   \
    X(SCARCE_MEMORY, "scarce-memory", NEMESIS, 16)                                                 \
    X(NO_DESCRIPTORS, "no-descriptors", NEMESIS, 8)   /* one in `amount` calls fails */            \
    X(SLOW_CALLBACKS, "slow-callbacks", NEMESIS, 400) /* ms for each callback */                   \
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
    X(DELAY, "delay", NEMESIS, 1500)         /* ms for each packet */                              \
    X(NO_DNS, "no-dns", NEMESIS, 0)                                                                \
    X(SLOW_DISK, "slow-disk", NEMESIS, 4000) /* ms for a sync */                                   \
    X(HUNG_DISK, "hung-disk", NEMESIS, 0)                                                          \
    X(FULL_DISK, "full-disk", NEMESIS, 0)                                                          \
    X(READ_ERRORS, "read-errors", NEMESIS, 40)   /* one in `amount` calls fails */                 \
    X(WRITE_ERRORS, "write-errors", NEMESIS, 20) /* one in `amount` calls fails */                 \
    X(SHORT_WRITES, "short-writes", NEMESIS, 8)  /* one in `amount` writes is short */             \
    X(BURST, "burst", NEMESIS, 300)              /* number of simultaneous appends */              \
    X(ADD, "add", OPERATOR, 0)                                                                     \
    X(REMOVE, "remove", OPERATOR, 0)                                                               \
    X(REPLACE, "replace", OPERATOR, 0)                                                             \
    X(REPLACE_DEAD, "replace-dead", OPERATOR, 0)                                                   \
    X(REPLACE_STOLEN, "replace-stolen", OPERATOR, 0)                                               \
    X(SET_ROLE, "set-role", OPERATOR, 0)                                                           \
    /* With amount=1 and role=member, the target's promotion is undone while the first replica, */ \
    /* which still believes that it leads, is frozen and has missed the promotion. */              \
    X(TAKE_BACK, "take-back", OPERATOR, 0)                                                         \
    /* amount=1 renames a sole member. amount=2 also starts that member before its peers. */       \
    X(MOVE, "move", OPERATOR, 0)                                                                   \
    /* RESHUFFLE to HUNG_SHARDS are recipes for a sharded log. */                                  \
    /* RESHUFFLE with amount=1 removes all other machines, and one removal is undone. With */      \
    /* amount=2, the target misses its own removal, and is then listed again. */                   \
    X(RESHUFFLE, "reshuffle", OPERATOR, 0)                                                         \
    X(NEWCOMERS, "newcomers", OPERATOR, 0)                                                         \
    /* `amount` is the size of the new machine's disk in MiB. */                                   \
    X(SMALL_NEWCOMER, "small-newcomer", OPERATOR, 0)                                               \
    X(IDLE_FAILOVER, "idle-failover", OPERATOR, 0)                                                 \
    X(BREAK_SHARDS, "break-shards", OPERATOR, 0)                                                   \
    X(HUNG_SHARDS, "hung-shards", OPERATOR, 0)                                                     \
    X(ROTATE_KEY, "rotate-key", OPERATOR, 0)                                                       \
    /* amount=1 revokes the key of a client whose request is waiting for the target, which is */   \
    /* down. */                                                                                    \
    X(REVOKE_KEY, "revoke-key", OPERATOR, 0)                                                       \
    X(CLAIM_ID, "claim-id", OPERATOR, 0)                                                           \
    X(FLOOD, "flood", OPERATOR, 0)                                                                 \
    X(FLOOD_QUERIES, "flood-queries", OPERATOR, 0)                                                 \
    X(LONG_POLLS, "long-polls", OPERATOR, 0)                                                       \
    /* amount=1 overloads one log beside an idle log. amount=2 sends one slow transaction */       \
    /* instead. amount=3 sends a steady stream of transactions behind a slow one. */               \
    X(OVERLOAD, "overload", OPERATOR, 0)                                                           \
    X(DNS_OUTAGE, "dns-outage", OPERATOR, 0)                                                       \
    X(ROLLING_RESTART, "rolling-restart", OPERATOR, 0)                                             \
    X(UPGRADE, "upgrade", OPERATOR, 0)                                                             \
    /* With amount=1, another member also needs the snapshot of the replica that is rolled */      \
    /* back. */                                                                                    \
    X(ROLL_BACK, "roll-back", OPERATOR, 0)                                                         \
    X(REDEPLOY, "redeploy", OPERATOR, 0) /* `amount` is an enum sim_redeploy */                    \
    /* A service gets a new release, whose enum sim_release_kind is `amount`. The target goes */   \
    /* first, except that with ROLL_OUT_WITHOUT it is down until the others are done. */           \
    X(ROLL_OUT, "roll-out", OPERATOR, 0)                                                           \
    X(ROLL_OUT_AT_ONCE, "roll-out-at-once", OPERATOR, 0)                                           \
    X(ROLL_OUT_WITHOUT, "roll-out-without", OPERATOR, 0)                                           \
    X(CANARY, "canary", OPERATOR, 0) /* only the target gets a release with a new index */         \
    X(OTHER_PROGRAM, "other-program", OPERATOR, 0)                                                 \
    X(FOREIGN_STATE, "foreign-state", OPERATOR, 0)                                                 \
    X(BACKUP, "backup", OPERATOR, 0)                                                               \
    X(OVERLAPPING_BACKUPS, "overlapping-backups", OPERATOR, 0)                                     \
    X(BACKUP_FAILOVER, "backup-failover", OPERATOR, 0)                                             \
    /* With amount=1 and `core`, the service is migrated between the backup and the restore. */    \
    X(RESTORE, "restore", OPERATOR, 0)                                                             \
    /* amount=2 restarts a shard empty instead of restoring it. */                                 \
    X(RESTORE_ONE_LOG, "restore-one-log", OPERATOR, 4)                                             \
    /* With amount=1, the target is first cut off while a backup is taken, so that the replica */  \
    /* from which the log is restored is behind that backup. With amount=2 and `checks_health`, */ \
    /* the other machines first return with empty disks. */                                        \
    X(RESTORE_SURVIVOR, "restore-survivor", OPERATOR, 0)                                           \
    X(RESTORE_SURVIVORS, "restore-survivors", OPERATOR, 0)                                         \
    X(RESTORE_MISTYPED, "restore-mistyped", OPERATOR, 0)                                           \
    /* Machines from before a restore return with their old data directories. `amount` selects */  \
    /* a variant of sim_recipe_bring_back_old_machines(). */                                       \
    X(OLD_MACHINES, "old-machines", OPERATOR, 4)                                                   \
    X(SOLE_MEMBER, "sole-member", OPERATOR, 0)                                                     \
    X(DIVERGE, "diverge", OPERATOR, 0)                                                             \
    /* With amount=1, the target is outvoted while it leads and has compacted its log. */          \
    X(OUTVOTE, "outvote", OPERATOR, 0)                                                             \
    X(RETIRE, "retire", OPERATOR, 0)                                                               \
    /* With amount=1, the operator first tries the data directory of another member. */            \
    /* In a managed cluster, amount=1 lets the target keep the settings of its first start. */     \
    X(LOSE_DISK, "lose-disk", OPERATOR, 0)                                                         \
    /* The target also loses a file (amount=2), the newest WAL segment (amount=3), or the */       \
    /* subdirectory of the omitted log (amount=4). For a managed cluster, see enum sim_closure. */ \
    X(OMIT_LOG, "omit-log", OPERATOR, 5)                                                           \
    /* In a managed cluster, `amount` is an enum sim_revert. */                                    \
    X(STALE_DISK, "stale-disk", OPERATOR, 4)                                                       \
    /* All machines get old images back, of which the target's is the latest. With */              \
    /* amount=1, the target stops cleanly before its image is taken. */                            \
    X(REVERT_ALL, "revert-all", OPERATOR, 1)                                                       \
    /* All machines boot without their disks, and later with them. */                              \
    X(UNMOUNT_ALL, "unmount-all", OPERATOR, 0)                                                     \
    /* `amount` times, a file becomes unreadable, or is truncated or deleted. */                   \
    X(LOSE_FILE, "lose-file", OPERATOR, 4)                                                         \
    X(FLIP_BIT, "flip-bit", OPERATOR, 12) /* `amount` is the number of flips */                    \
    /* Causes damage, and leaves it to the health report. `amount` is an enum sim_mishap. */       \
    X(MISHAP, "mishap", OPERATOR, 0)                                                               \
    /* JOIN to RECOVER are recipes for a managed cluster (managed/recipes.h). */                   \
    X(JOIN, "join", OPERATOR, 3) /* `amount` is an enum sim_join */                                \
    X(JOIN_RACE, "join-race", OPERATOR, 0)                                                         \
    X(JOIN_LATE, "join-late", OPERATOR, 0)                                                         \
    X(JOIN_AND_DIE, "join-and-die", OPERATOR, 0)                                                   \
    X(EXPEL, "expel", OPERATOR, 4) /* `amount` is an enum sim_removal */                           \
    /* With amount=1, another machine is down meanwhile. With amount=2, all rotate at once. */     \
    X(ROTATE, "rotate", OPERATOR, 2)                                                               \
    /* The target's client is revoked, and gets a new grant. With amount=1, a machine is down */   \
    /* at first. With amount=2, a recovery precedes the new grant. */                              \
    X(REVOKE, "revoke", OPERATOR, 2)                                                               \
    /* The target gets a new address. With amount=1, all machines do. With amount=2, all */        \
    /* machines exchange their addresses. */                                                       \
    X(READDRESS, "readdress", OPERATOR, 2)                                                         \
    X(CLONE, "clone", OPERATOR, 2)     /* `amount` is an enum sim_clone */                         \
    X(DAMAGE, "damage", OPERATOR, 3)   /* `amount` is an enum sim_damage */                        \
    X(RECOVER, "recover", OPERATOR, 6) /* `amount` is an enum sim_recovery */

enum sim_action {
#define X(name, text, actor, amount_max) SIM_DO_##name,
    SIM_ACTIONS(X)
#undef X
    /* The action SIM_DO_BUGGIFY + k, where k is an enum zn_buggify, makes ZN_BUGGIFY() of kind k
     * true in one of `amount` calls. */
    SIM_DO_BUGGIFY,
};

#define SIM_DO_BUGGIFY_KIND(kind) ((enum sim_action)(SIM_DO_BUGGIFY + (int)ZN_BUGGIFY_##kind))

/* The variants of the action "redeploy", which installs a program that gives one entry a different
 * result (recipes/redeploy.c). The step's `amount` selects the variant. */
enum sim_redeploy {
    SIM_REDEPLOY_ANY,
    SIM_REDEPLOY_CLEANLY,
    SIM_REDEPLOY_AFTER_CRASH,
    /* A redeploy after a crash, in which the target was down before and so has recorded no checksum
     * of the changed entry. */
    SIM_REDEPLOY_AFTER_ABSENCE,
    /* Deploys the fix for a bug that has struck only the target, which may stop before anybody
     * notices the bug. */
    SIM_REDEPLOY_FIX,
    /* Deploys the fix for a bug at the target, which stops while the other replicas are down and so
     * takes a snapshot that nobody has compared. */
    SIM_REDEPLOY_UNCOMPARED,
    /* A rolling upgrade in which the old and the new version return different codes for an
     * entry. */
    SIM_REDEPLOY_VERSION,
    SIM_REDEPLOYS,
};

/* The releases that the actions ROLL_OUT to ROLL_OUT_WITHOUT install (releases.h). */
enum sim_release_kind {
    SIM_RELEASE_ANY,
    SIM_RELEASE_MIGRATES,
    SIM_RELEASE_SKIPS, /* it has several new migrations */
    SIM_RELEASE_FLAKY, /* 3: its first attempts fail, hang or crash, and a later one succeeds */
    SIM_RELEASE_FAILS,
    SIM_RELEASE_HANGS,
    SIM_RELEASE_CRASHES, /* 6 */
    SIM_RELEASE_INVALID,
    SIM_RELEASE_FORGETS_WORK,
    SIM_RELEASE_ADDS_INDEX,       /* 9: the last three have no new migration */
    SIM_RELEASE_RISKS_DUPLICATES, /* the rows may not fit its unique index */
    SIM_RELEASE_INCOMPATIBLE,
    SIM_RELEASE_KINDS,
};

/* The damage of the action "mishap" (recipes/mishaps.c). If it is impossible in the cluster, the
 * recipe chooses another. A majority includes the target. */
enum sim_mishap {
    SIM_MISHAP_ANY,
    SIM_MISHAP_STOPPED,
    SIM_MISHAP_STOPPED_MAJORITY,
    SIM_MISHAP_LOST, /* 3: for good */
    SIM_MISHAP_LOST_MAJORITY,
    SIM_MISHAP_LOST_LATEST, /* a witness had stood in for the other member */
    SIM_MISHAP_EMPTY,       /* 6: the machine returns with an empty disk */
    SIM_MISHAP_EMPTY_MAJORITY,
    SIM_MISHAP_CLOSED_LOG, /* the program runs without its last log */
    SIM_MISHAP_FULL_DISK,  /* 9 */
    SIM_MISHAP_FULL_MAJORITY,
    SIM_MISHAP_CUT_OFF,
    SIM_MISHAP_STALE_FILE, /* 12: the machine misses the addition of a replica */
    SIM_MISHAP_HALF_UPGRADE,
    SIM_MISHAP_REMOVED, /* the machine is removed from a managed cluster, and keeps running */
    SIM_MISHAP_MOVED,   /* 15: the machines of a managed cluster exchange their addresses */
    SIM_MISHAP_DELETED, /* the data directory of a running replica is deleted */
    SIM_MISHAPS,
};

static inline bool sim_action_is_rollout(enum sim_action action)
{
    return action >= SIM_DO_ROLL_OUT && action <= SIM_DO_CANARY;
}

static inline bool sim_action_is_managed(enum sim_action action)
{
    return action >= SIM_DO_JOIN && action <= SIM_DO_RECOVER;
}

static inline bool sim_action_has_role(enum sim_action action)
{
    return action == SIM_DO_ADD || action == SIM_DO_SET_ROLE || action == SIM_DO_TAKE_BACK ||
           action == SIM_DO_JOIN;
}

/* Which calls the hosts make as background load. Bursts of appends and probes (workload.h) are made
 * regardless of this setting. */
enum sim_load { SIM_LOAD_FULL, SIM_LOAD_NO_APPENDS, SIM_LOAD_NO_CALLS };

struct sim_action_info {
    const char *text;
    enum sim_actor actor;
    uint32_t amount_max;
};

/* The target of a step is the index of a host (replicas come first), or one of these values. In the
 * text of a plan, the targets are alpha to juliet, client1, client2, leader and all. */
enum { SIM_TARGET_LEADER = SIM_HOSTS_MAX, SIM_TARGET_ALL, SIM_TARGETS };

struct sim_step {
    /* When the step starts, counted from the start of the plan. If earlier steps had to wait for
     * the operator, the step is postponed by the time that they waited. */
    uint32_t at_ms;
    enum sim_action action;
    unsigned target;
    uint32_t for_ms; /* the duration of a fault, or the operator's longest break within a recipe */
    uint32_t amount;
    enum zmqnet_role role;
};

struct sim_plan {
#define X(name, standard, least, most) uint32_t name;
    SIM_SETTINGS(X)
#undef X
    struct sim_step steps[SIM_STEPS_MAX];
    size_t steps_n;
    /* The ZN_SOMETIMES() states that the plan's `reach` lines require the run to reach, as
     * sim_sometimes_find() numbers them. */
    int goals[SIM_GOALS_MAX];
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

/* Initialises a plan with the default settings and no steps. */
void sim_plan_init(struct sim_plan *plan);
uint32_t sim_plan_get(const struct sim_plan *plan, const struct sim_setting *setting);
void sim_plan_set(struct sim_plan *plan, const struct sim_setting *setting, uint32_t value);
/* Inserts the step after all steps whose time is not later. Returns false if the plan is full. */
bool sim_plan_add(struct sim_plan *plan, const struct sim_step *step);

static inline bool sim_plan_is_transactional(const struct sim_plan *plan)
{
    return plan->transactions && !plan->state_on_disk;
}

static inline bool sim_plan_uses_core(const struct sim_plan *plan)
{
    return plan->core && sim_plan_is_transactional(plan) && plan->shard_replicas == 0;
}

/* Returns whether the load of the plan needs more than half of the leader's link. */
bool sim_plan_strains_link(const struct sim_plan *plan);
/* Returns whether calls arrive faster than a slow runner can apply their entries. */
bool sim_plan_strains_runner(const struct sim_plan *plan);

#define SIM_STEP_TEXT_MAX 96
/* Formats the step, without its time, into `text`. Returns `text`. */
const char *sim_step_text(const struct sim_step *step, char text[SIM_STEP_TEXT_MAX]);
void sim_plan_write(const struct sim_plan *plan, FILE *to);
/* Reads a plan from a file. Returns false, and prints the reason to stderr, if the file is not a
 * valid plan. */
bool sim_plan_read(struct sim_plan *plan, const char *path);
/* Reads a plan from an open stream, like sim_plan_read(). `path` is used only in error messages. */
bool sim_plan_parse(struct sim_plan *plan, FILE *from, const char *path);

#endif
