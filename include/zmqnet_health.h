/* SPDX-License-Identifier: MIT */
/*
 * The health of an installation, as data that a program can show to its users:
 *
 *     zmqnet_health *health;
 *     if (zmqnet_health_get(node, NULL, 0, &health) == 0) {
 *         puts(health->summary);     "Writes have stopped, because only 1 of 3 machines is ..."
 *         zmqnet_health_free(&health);
 *     }
 *
 * `zmqnet status`, the status page and the metrics show the same report. In a report, a machine is
 * a replica of the peers file. docs/guides/health.md is the guide.
 */
#ifndef ZMQNET_HEALTH_H
#define ZMQNET_HEALTH_H

#include <zmqnet.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The verdicts, from the best to the worst, as X(name, value, text).
 * HEALTHY      everything works
 * DEGRADED     writes succeed, but something is wrong, or is still being repaired
 * UNAVAILABLE  writes fail in some log or shard. A mesh without a log is unavailable if no replica
 *              reaches a majority */
#define ZMQNET_VERDICTS(X)                                                                         \
    X(HEALTHY, 1, "healthy")                                                                       \
    X(DEGRADED, 2, "degraded")                                                                     \
    X(UNAVAILABLE, 3, "unavailable")

enum zmqnet_verdict {
#define ZMQNET_VERDICT_ENUM(name, value, text) ZMQNET_VERDICT_##name = value,
    ZMQNET_VERDICTS(ZMQNET_VERDICT_ENUM)
#undef ZMQNET_VERDICT_ENUM
};

/* The codes of problems, as X(name, value, text, verdict). The value and the text of a code never
 * change, and later versions may add codes. `verdict` is the best verdict that a report with this
 * problem can have. A report lists its problems in the order of this list, so the consequence comes
 * before its causes. docs/guides/runbook.md explains each code under its text. */
#define ZMQNET_PROBLEMS(X)                                                                         \
    /* Why writes have stopped. A log has at most one of these. */                                 \
    X(NO_ANSWER, 1, "no_answer", UNAVAILABLE)                                                      \
    X(FENCED, 53, "fenced", UNAVAILABLE)                                                           \
    X(CONFLICT, 2, "conflict", UNAVAILABLE)                                                        \
    X(DATA_LOST, 56, "data_lost", UNAVAILABLE)                                                     \
    X(NOT_SET_UP, 3, "not_set_up", UNAVAILABLE)                                                    \
    X(MAJORITY_LOST, 4, "majority_lost", UNAVAILABLE)                                              \
    X(NO_MAJORITY, 5, "no_majority", UNAVAILABLE)                                                  \
    X(LATEST_DATA_MISSING, 6, "latest_data_missing", UNAVAILABLE)                                  \
    X(NO_LEADER, 7, "no_leader", UNAVAILABLE)                                                      \
    X(NO_SPACE, 8, "no_space", UNAVAILABLE)                                                        \
    X(DISPUTED, 59, "disputed", UNAVAILABLE)                                                       \
    X(MIGRATING, 49, "migrating", UNAVAILABLE)                                                     \
    X(NO_RELEASE, 50, "no_release", UNAVAILABLE)                                                   \
    X(NOT_SERVING, 9, "not_serving", UNAVAILABLE)                                                  \
    X(SHARDS_UNAVAILABLE, 10, "shards_unavailable", UNAVAILABLE)                                   \
    /* The data is at risk. */                                                                     \
    X(ONE_COPY, 11, "one_copy", DEGRADED)                                                          \
    X(SPLIT_CLUSTER, 54, "split_cluster", DEGRADED)                                                \
    X(UNRELATED_DATA, 12, "unrelated_data", DEGRADED)                                              \
    X(DIVERGED, 13, "diverged", DEGRADED)                                                          \
    X(REPLAY_DIVERGED, 14, "replay_diverged", DEGRADED)                                            \
    /* A machine does not do its work. */                                                          \
    X(MACHINE_REMOVED, 15, "machine_removed", DEGRADED)                                            \
    X(SUPERSEDED, 16, "superseded", DEGRADED)                                                      \
    X(MACHINE_BLOCKED, 17, "machine_blocked", DEGRADED)                                            \
    X(DISK_FAILED, 18, "disk_failed", DEGRADED)                                                    \
    X(CANNOT_APPLY, 19, "cannot_apply", DEGRADED)                                                  \
    X(STUCK, 20, "stuck", DEGRADED)                                                                \
    X(MACHINE_DOWN, 21, "machine_down", DEGRADED)                                                  \
    X(UNLISTED_VOTER_DOWN, 22, "unlisted_voter_down", DEGRADED)                                    \
    X(LOG_NOT_OPEN, 23, "log_not_open", DEGRADED)                                                  \
    X(LINK_DOWN, 24, "link_down", DEGRADED)                                                        \
    X(CUT_OFF, 25, "cut_off", DEGRADED)                                                            \
    X(SHARDS_DEGRADED, 26, "shards_degraded", DEGRADED)                                            \
    /* The program, space, clocks and the configuration. */                                        \
    X(PROGRAM, 27, "program", DEGRADED)                                                            \
    X(QUERY_SUSPENDED, 28, "query_suspended", DEGRADED)                                            \
    X(DISK_FULL, 29, "disk_full", DEGRADED)                                                        \
    X(STORE_FULL, 30, "store_full", DEGRADED)                                                      \
    X(SNAPSHOTS_FAIL, 31, "snapshots_fail", DEGRADED)                                              \
    X(BACKUP_OVERDUE, 44, "backup_overdue", DEGRADED)                                              \
    X(TIME_STOPPED, 32, "time_stopped", DEGRADED)                                                  \
    X(CLOCK_SKEW, 33, "clock_skew", DEGRADED)                                                      \
    X(LARGE_PACKETS_LOST, 34, "large_packets_lost", DEGRADED)                                      \
    X(KEYS_DIFFER, 35, "keys_differ", DEGRADED)                                                    \
    X(MACHINES_DIFFER, 36, "machines_differ", DEGRADED)                                            \
    X(CHANGE_BLOCKED, 37, "change_blocked", DEGRADED)                                              \
    /* Releases, work and keys. A deploy may be the remedy, so these do not block a deploy. */     \
    X(MIGRATION_FAILED, 51, "migration_failed", DEGRADED)                                          \
    X(RELEASE_REFUSED, 52, "release_refused", DEGRADED)                                            \
    X(UPGRADE_PENDING, 43, "upgrade_pending", DEGRADED)                                            \
    X(WORK_FAILING, 45, "work_failing", DEGRADED)                                                  \
    X(WORK_PAUSED, 48, "work_paused", DEGRADED)                                                    \
    X(KEYS_FULL, 57, "keys_full", DEGRADED)                                                        \
    X(TASK_OVERDUE, 46, "task_overdue", DEGRADED)                                                  \
    /* These usually end by themselves. */                                                         \
    X(LAGGING, 38, "lagging", DEGRADED)                                                            \
    X(CATCHING_UP, 39, "catching_up", DEGRADED)                                                    \
    X(CHANGING, 40, "changing", DEGRADED)                                                          \
    X(STARTING, 41, "starting", DEGRADED)                                                          \
    /* Only a suspicion, because a kill or a power loss can hit any function. */                   \
    X(CRASH_SUSPECTED, 58, "crash_suspected", HEALTHY)                                             \
    /* These may be intended. */                                                                   \
    X(NO_FAILOVER, 55, "no_failover", HEALTHY)                                                     \
    X(PEERS_FILE_DIFFERS, 42, "peers_file_differs", HEALTHY)                                       \
    X(WORK_WAITING, 47, "work_waiting", HEALTHY)

enum zmqnet_problem_code {
#define ZMQNET_PROBLEM_ENUM(name, value, text, verdict) ZMQNET_PROBLEM_##name = value,
    ZMQNET_PROBLEMS(ZMQNET_PROBLEM_ENUM)
#undef ZMQNET_PROBLEM_ENUM
};

/* The actions of remedies, as X(name, value, text). The value and the text of an action never
 * change, and later versions may add actions. "The machine" is the `machine` of the problem.
 * NONE              only as a fallback: there is none
 * WAIT              do nothing, because the problem ends by itself
 * FIX_CAUSES        perform the actions of the other problems in the report
 * INSPECT           read the remedy, because a person must find the cause or decide
 * START             start the machine's program, with its data directory
 * RESTART           stop the machine's program, and start it again
 * STOP              stop the machine's program
 * STOP_CLONE        stop the clone that the remedy names, and delete its data directory
 * OPEN_LOG          restart the machine with a program that opens all logs or services
 * UPGRADE           restart the machine with the newest release
 * CORRECT_RELEASE   restart the machine with a corrected or the previous release
 * REPLACE           give up the machine's data. In a managed cluster, remove the machine, and
 *                   join an empty one. Otherwise start it with an empty data directory
 * JOIN              join the machine to the cluster with a new token
 * MEET              tell a machine the present addresses of the other machines
 * SET_UP            create an installation at the machine, or join or restore one
 * RECOVER           continue with the data that the remaining machines have. With a peers file,
 *                   restore a backup of the survivors
 * RESTORE           return to the latest backup
 * CHOOSE_DATA       choose which side has the right data, and replace the other side
 * RELOAD            copy the correct peers file to all machines, and reload it
 * REPAIR_NETWORK    repair the network between the machine and the others
 * REPAIR_DISK       repair or mount the machine's disk
 * FREE_SPACE        make room on the machine's disk, or on the disks that the remedy names
 * CREATE_DIRECTORY  create the deleted directory again, while the machine keeps running
 * CORRECT_CLOCK     correct the system clock of the machine, or of all machines
 * RESET_CLOCK       check the system clocks, and then reset the clock of the service
 * RETRY_WORK        remove the cause of the failures, and retry the timers and tasks
 * RESUME_WORK       end the pause of the timers and tasks
 * REPEAT_IMPORT     run the import again, unless it is still running
 * ADD_MACHINE       join another machine */
#define ZMQNET_ACTIONS(X)                                                                          \
    X(NONE, 0, "none")                                                                             \
    X(WAIT, 1, "wait")                                                                             \
    X(FIX_CAUSES, 2, "fix_causes")                                                                 \
    X(INSPECT, 3, "inspect")                                                                       \
    X(START, 4, "start")                                                                           \
    X(RESTART, 5, "restart")                                                                       \
    X(STOP, 6, "stop")                                                                             \
    X(STOP_CLONE, 7, "stop_clone")                                                                 \
    X(OPEN_LOG, 8, "open_log")                                                                     \
    X(UPGRADE, 9, "upgrade")                                                                       \
    X(CORRECT_RELEASE, 10, "correct_release")                                                      \
    X(REPLACE, 11, "replace")                                                                      \
    X(JOIN, 12, "join")                                                                            \
    X(MEET, 13, "meet")                                                                            \
    X(SET_UP, 14, "set_up")                                                                        \
    X(RECOVER, 15, "recover")                                                                      \
    X(RESTORE, 16, "restore")                                                                      \
    X(CHOOSE_DATA, 17, "choose_data")                                                              \
    X(RELOAD, 18, "reload")                                                                        \
    X(REPAIR_NETWORK, 19, "repair_network")                                                        \
    X(REPAIR_DISK, 20, "repair_disk")                                                              \
    X(FREE_SPACE, 21, "free_space")                                                                \
    X(CREATE_DIRECTORY, 22, "create_directory")                                                    \
    X(CORRECT_CLOCK, 23, "correct_clock")                                                          \
    X(RESET_CLOCK, 24, "reset_clock")                                                              \
    X(RETRY_WORK, 25, "retry_work")                                                                \
    X(RESUME_WORK, 26, "resume_work")                                                              \
    X(REPEAT_IMPORT, 27, "repeat_import")                                                          \
    X(ADD_MACHINE, 28, "add_machine")

enum zmqnet_action {
#define ZMQNET_ACTION_ENUM(name, value, text) ZMQNET_ACTION_##name = value,
    ZMQNET_ACTIONS(ZMQNET_ACTION_ENUM)
#undef ZMQNET_ACTION_ENUM
};

/* Get the text of a verdict, of the code of a problem, or of an action.
 * Returns a static string, which is "?" for an unknown value.
 * Any thread. Does not block. */
ZMQNET_API const char *zmqnet_verdict_name(enum zmqnet_verdict verdict);
ZMQNET_API const char *zmqnet_problem_name(enum zmqnet_problem_code code);
ZMQNET_API const char *zmqnet_action_name(enum zmqnet_action action);

/* One problem. Strings are never NULL, and are one line of UTF-8 without control characters. The
 * wording of `text` and `remedy` may change in any version, so a program must act on `code`. */
struct zmqnet_problem {
    enum zmqnet_problem_code code;
    const char *machine; /* the machine that has the problem, or "" if it is not about one */
    const char *log;     /* the log that has the problem, or "" if it is not about one log */
    /* The problem will not end unless somebody acts. A problem that usually ends by itself, such as
     * an election or the restart of a machine, needs a person once it has lasted for 30 s.
     * An upgrade that has reached only some machines needs a person after 5 minutes. */
    bool needs_person;
    /* A sentence for the users of a product. It names no command, option, entry or directory. */
    const char *text;
    /* For the operator: the technical details, and what to do. It may name commands of zmqnet. */
    const char *remedy;
    /* The remedy as data. Perform the action once the problem needs a person. */
    enum zmqnet_action action;
    /* What to do instead, but only if a machine or a disk that the action needs is lost for good.
     * REPLACE, RECOVER, RESTORE and CHOOSE_DATA give up data, as an action or as a fallback. */
    enum zmqnet_action fallback;
};

/* One machine of the installation. */
struct zmqnet_member {
    const char *name;
    /* The machine's role in the log. If the report covers several logs, this is the role in the
     * first log in which the machine has one. */
    enum zmqnet_role role;
    bool is_up;     /* the machine has answered, or a machine that has answered reaches it */
    bool is_ready;  /* the machine is up, and does the work of its role in every log */
    bool is_leader; /* the machine leads a log or a shard */
    /* The status on which the report is based, or NULL if the machine has not answered, or was not
     * asked. The report owns it. */
    const zmqnet_status *status;
};

/* A health report. Read only. All pointers are valid until zmqnet_health_free(). */
typedef struct zmqnet_health {
    enum zmqnet_verdict verdict;
    /* A few sentences for the users of a product: the consequence, and then the main causes. */
    const char *summary;
    bool needs_person; /* some problem needs a person */
    /* How many more machines may fail, whichever they are, before writes stop. It is 0 for a
     * healthy installation of one or two machines, and whenever the verdict is UNAVAILABLE. */
    uint32_t may_fail_n;
    size_t members_n;  /* every replica of the peers file, in the order of that file */
    size_t problems_n; /* at most 256; the least important problems are left out */
} zmqnet_health;

/* Get the i-th member or problem of a report.
 * Returns a pointer that the report owns, or NULL if `i` is out of range.
 * Any thread. Does not block. */
ZMQNET_API const struct zmqnet_member *zmqnet_health_member(const zmqnet_health *health, size_t i);
ZMQNET_API const struct zmqnet_problem *zmqnet_health_problem(const zmqnet_health *health,
                                                              size_t i);

#define ZMQNET_HEALTH_TIMEOUT_MS 2000

/* Ask the replicas for their status, and diagnose the installation. The call needs neither a leader
 * nor a majority. A replica that does not answer is a problem in the report, and not an error. Each
 * call makes its own connections, so do not call this function more than about once a second.
 * node        a client, which asks every replica, and need not have been started. Or a running
 *             replica, which asks the replicas that have a role in one of its logs, and judges the
 *             other replicas by its connections to them.
 * log         the name of the only log to examine, or NULL for all logs.
 * timeout_ms  how long to wait for a replica that neither answers nor refuses the connection,
 *             1..ZMQNET_TIMEOUT_MAX_MS, or 0 for ZMQNET_HEALTH_TIMEOUT_MS.
 * health      on success, receives the report. Free it with zmqnet_health_free().
 * Returns 0, ZMQNET_EINVAL, ZMQNET_ECLOSED, ZMQNET_EFULL, ZMQNET_ENOMEM, ZMQNET_ENOFILE,
 * ZMQNET_ESYSTEM, or:
 * ZMQNET_EDEADLK  the function was called from a callback
 * ZMQNET_ESTATE   the node is a replica that has not been started, or is in a child of fork()
 * Any thread, but not a callback. Blocks for at most timeout_ms, plus one turn of the loop. Calling
 * zmqnet_stop() or zmqnet_close() in another thread ends the call. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_health_get(zmqnet_node *node, const char *log,
                                                uint32_t timeout_ms, zmqnet_health **health);

/* Free *health and set it to NULL. Does nothing if *health is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_health_free(zmqnet_health **health);

#ifdef __cplusplus
}
#endif
#endif
