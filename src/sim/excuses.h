/* SPDX-License-Identifier: MIT */
/*
 * The only way to suspend a check.
 *
 * A clause is a part of a check that can be suspended by itself. An excuse has a reason, which says
 * what clauses it suspends. It also has a scope, which is one host or all hosts, and an end:
 *
 *     sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);         in a recipe
 *     ...
 *     sim_excuse_end(SIM_REASON_LOST_FILES, host);
 *
 *     if (!file && !sim_is_excused(SIM_CLAUSE_FILES, host, sim_now_us()))    in a check
 *         SIM_FAIL(DURABILITY, ...);
 *
 * A campaign prints how long each clause was off (excuse_report.h). If a clause is off for more
 * than a tenth of the time, docs/internals/simulator.md must say why.
 */
#ifndef ZN_SIM_EXCUSES_H
#define ZN_SIM_EXCUSES_H

#include <stdint.h>

struct sim_host;

/*
 * Each row contains a name, the check (verdict.h), when that check asks sim_is_excused(), an
 * aftermath in seconds, and what the clause requires.
 *
 * A check that asks ALWAYS does so each time that it is evaluated, so a run in which it never asks
 * is reported as a run without the clause. A check that asks IF_VIOLATED must be part of every run.
 * A clause stays off for its aftermath after each of its excuses has ended.
 */
#define SIM_CLAUSES(X)                                                                             \
    X(CALLS, AVAILABILITY, ALWAYS, 5, "calls succeed")                                             \
    X(FIRST_TRIES, AVAILABILITY, ALWAYS, 5, "no first try is too old")                             \
    X(RETRIES, AVAILABILITY, ALWAYS, 5, "a retry learns its outcome")                              \
    X(CONNECTIONS, DELIVERY, IF_VIOLATED, 5, "connections last")                                   \
    X(MESSAGES, DELIVERY, IF_VIOLATED, 0, "a connection loses no message")                         \
    X(VIEWS, WATCH, ALWAYS, 5, "a watcher of a range learns of a change")                          \
    X(CLEAN_STOP, WORK, ALWAYS, 5, "a stop loses no attempt")                                      \
    X(COSTS, AMPLIFICATION, ALWAYS, 15, "a steady load is cheap")                                  \
    X(ENTRIES, AMPLIFICATION, ALWAYS, 0, "an append becomes about one entry")                      \
    X(WAITS, LIVENESS, IF_VIOLATED, 0, "each wait ends")                                           \
    X(BACKUPS, LIVENESS, ALWAYS, 5, "no replica refuses a backup")                                 \
    X(SHARE, LIVENESS, ALWAYS, 0, "a stop does not wait for a share that hangs")                   \
    X(VERDICT, HEALTH, ALWAYS, 5, "the verdict says whether writes succeed")                       \
    X(SMALL_WRITES, HEALTH, IF_VIOLATED, 0, "full disks stop small writes too")                    \
    X(SHEDDING, OVERLOAD, ALWAYS, 0, "an append that is shed ends as full")                        \
    X(STREAM, OVERLOAD, ALWAYS, 0, "a stream of transactions recovers from a stall")               \
    X(LONG_POLLS, OVERLOAD, ALWAYS, 0, "an append overtakes long polls")                           \
    X(NO_EXIT, GIVES_UP, IF_VIOLATED, 0, "no exit with any other error")                           \
    X(NO_DAMAGE_EXIT, GIVES_UP, IF_VIOLATED, 0, "no exit because of corruption")                   \
    X(NO_UNLISTED_EXIT, GIVES_UP, IF_VIOLATED, 0, "no exit because the host is not listed")        \
    X(NO_DIVERGENCE, FALSE_ALARM, IF_VIOLATED, 0, "no alarm about a divergence")                   \
    X(NO_CONFLICT, FALSE_ALARM, ALWAYS, 0, "no report of an unrelated log")                        \
    X(FILES, DURABILITY, IF_VIOLATED, 0, "no file is missing, damaged or quarantined")             \
    X(HISTORY, LINEARIZABLE, IF_VIOLATED, 0, "each state is a prefix of the history")              \
    X(INVARIANTS, RAFT, IF_VIOLATED, 0, "the invariants hold")                                     \
    X(LOG_ID, ONE_LOG, ALWAYS, 0, "all replicas have the same log")                                \
    X(FENCING, LEADERSHIP, ALWAYS, 0, "on_leadership reports each term once")                      \
    X(RESTORED_TERMS, LEADERSHIP, ALWAYS, 0, "terms grow across a restore")                        \
    X(TRANSFERS, LEADERSHIP, IF_VIOLATED, 30, "stopping members do not pass leadership around")    \
    X(STEADY_LEADER, LEADERSHIP, ALWAYS, 0, "a leader outlasts a slow transaction")                \
    X(APPLIED_TIME, TIME, ALWAYS, 0, "applied times do not decrease")                              \
    X(EXACT_TIME, TIME, ALWAYS, SIM_REST_OF_RUN, "new entries follow the present clocks")          \
    X(CALL_TIME, DEADLINE, ALWAYS, 0, "calls end in time")                                         \
    X(CALLBACK_TIME, DEADLINE, ALWAYS, 0, "calls that end in a callback end in time")              \
    X(THREADS, CALLBACK, ALWAYS, 0, "a log's callbacks run in the right thread")                   \
    X(MINIMUMS, PROGRESS, ALWAYS, 0, "the checks have seen enough")                                \
    X(STOP_TIME, DEADLINE, ALWAYS, 0, "a stop and a transfer return in time")                      \
    X(WAL_SPACE, RESOURCES, ALWAYS, SIM_REST_OF_RUN, "the WAL is not full at a majority")          \
    X(INCOMING, RESOURCES, IF_VIOLATED, SIM_REST_OF_RUN, "an obsolete transfer is deleted")        \
    X(SCRUBS, RESOURCES, IF_VIOLATED, SIM_REST_OF_RUN, "files are scrubbed once")                  \
    X(HEAP, RESOURCES, ALWAYS, 0, "the heap is bounded")

constexpr unsigned SIM_REST_OF_RUN = 1000000; /* an aftermath that outlasts any run */

#define SIM_OFF(clause) (UINT64_C(1) << SIM_CLAUSE_##clause)
/* The clauses that hold only in a calm cluster. */
#define SIM_OFF_CALM                                                                               \
    (SIM_OFF(CALLS) | SIM_OFF(FIRST_TRIES) | SIM_OFF(RETRIES) | SIM_OFF(CONNECTIONS) |             \
     SIM_OFF(VIEWS))
/* The verdict must be right during a recipe too, but not while the cluster is changing. */
#define SIM_OFF_UNSTEADY (SIM_OFF_CALM | SIM_OFF(VERDICT))
#define SIM_OFF_FAULTY (SIM_OFF_UNSTEADY | SIM_OFF(WAITS) | SIM_OFF(BACKUPS) | SIM_OFF(SCRUBS))
#define SIM_OFF_RECIPE (SIM_OFF_CALM | SIM_OFF(COSTS) | SIM_OFF(EXACT_TIME) | SIM_OFF(SCRUBS))
#define SIM_OFF_EXITS (SIM_OFF(NO_EXIT) | SIM_OFF(NO_DAMAGE_EXIT) | SIM_OFF(NO_UNLISTED_EXIT))

/*
 * Each row contains a name, a kind, the text in the report, and the clauses that the reason
 * suspends. An excuse for an EVENT must end, or the run fails. An excuse for a SETTING of the plan
 * may last until the run ends.
 */
#define SIM_REASONS(X)                                                                             \
    X(FAULT, EVENT, "a fault is active", SIM_OFF_FAULTY | SIM_OFF(CLEAN_STOP))                     \
    X(MILD_FAULT, EVENT, "the nemesis sends SIGTERM or a burst", SIM_OFF_FAULTY)                   \
    X(DELAY, EVENT, "a fault has delayed a packet or a disk call", SIM_OFF_UNSTEADY)               \
    X(FAILED_CALL, EVENT, "a system call has failed", SIM_OFF_EXITS)                               \
    X(STALE_CLOCKS, EVENT, "a fault may delay the reports of clocks", SIM_OFF(EXACT_TIME))         \
    X(PAUSE, EVENT, "the host is paused",                                                          \
      SIM_OFF(CALL_TIME) | SIM_OFF(CALLBACK_TIME) | SIM_OFF(SHARE))                                \
    X(NO_MEMORY, EVENT, "allocations fail",                                                        \
      SIM_OFF(CALLBACK_TIME) | SIM_OFF(MESSAGES) | SIM_OFF(TRANSFERS))                             \
    X(SCARCE_MEMORY, EVENT, "allocations fail in transactions", SIM_OFF(TRANSFERS))                \
    X(HUNG_CALLBACKS, EVENT, "callbacks hang", SIM_OFF(CALLBACK_TIME))                             \
    X(SLOW_HOST, EVENT, "the host's disk or link is held up", SIM_OFF(SHARE))                      \
    X(NO_SPACE, EVENT, "a fault fills the disk", SIM_OFF(WAL_SPACE))                               \
    X(NO_DELETION, EVENT, "a fault may prevent a deletion", SIM_OFF(INCOMING))                     \
    X(KILL, EVENT, "a recipe or a second SIGTERM kills a process",                                 \
      SIM_OFF(CLEAN_STOP) | SIM_OFF(VERDICT))                                                      \
    X(RESTART, EVENT, "a process starts or stops", SIM_OFF_UNSTEADY | SIM_OFF(COSTS))              \
    X(RECIPE, EVENT, "the operator follows a recipe", SIM_OFF_RECIPE | SIM_OFF(CLEAN_STOP))        \
    X(DEPLOY, EVENT, "the operator restarts the replicas in turn", SIM_OFF_RECIPE)                 \
    X(BURST, EVENT, "a burst of large transactions drains", SIM_OFF_UNSTEADY)                      \
    X(REVOKED_KEY, EVENT, "the host's key is revoked", SIM_OFF_EXITS)                              \
    X(WRONG_START, EVENT, "the host has the wrong program, data or backup", SIM_OFF_EXITS)         \
    X(LISTED_AGAIN, EVENT, "the host may have a peers file without its name",                      \
      SIM_OFF(NO_UNLISTED_EXIT))                                                                   \
    X(LOST_FILES, EVENT, "the host has lost files, and has not repaired them", SIM_OFF(FILES))     \
    X(LIVE_DAMAGE, EVENT, "a file is damaged under a running process", SIM_OFF(NO_DAMAGE_EXIT))    \
    X(UNREADABLE, EVENT, "the only machine cannot read a file", SIM_OFF(NO_EXIT))                  \
    X(OMITTED_DAMAGE, EVENT, "a file is damaged while a log is not open", SIM_OFF_EXITS)           \
    X(OLD_LOG, EVENT, "the host has a log from before a restore",                                  \
      SIM_OFF_EXITS | SIM_OFF(LOG_ID) | SIM_OFF(FENCING) | SIM_OFF(APPLIED_TIME))                  \
    X(LATER_IMAGE, EVENT, "the host has entries that the reverted machines have lost",             \
      SIM_OFF(NO_DIVERGENCE) | SIM_OFF(HISTORY) | SIM_OFF(INVARIANTS))                             \
    X(DIVERGENCE, EVENT, "a recipe makes replicas diverge", SIM_OFF(NO_DIVERGENCE))                \
    X(UNRELATED_LOGS, EVENT, "a recipe connects two unrelated logs", SIM_OFF(NO_CONFLICT))         \
    X(DAMAGE, EVENT, "the operator causes or repairs damage", SIM_OFF(VERDICT))                    \
    X(OVERLOAD, SETTING, "the load is too high for the link or the runner", SIM_OFF_UNSTEADY)      \
    X(LITTLE_ROOM, SETTING, "a small disk has no room for the longest entry",                      \
      SIM_OFF(SMALL_WRITES))                                                                       \
    X(SLOW_COMMITS, SETTING, "a commit may take longer than a stop", SIM_OFF(CLEAN_STOP))          \
    X(DRIFT, SETTING, "clocks drift",                                                              \
      SIM_OFF(EXACT_TIME) | SIM_OFF(SHEDDING) | SIM_OFF(STREAM) | SIM_OFF(STEADY_LEADER))          \
    X(CLOCK_IN_1970, SETTING, "a clock has been set to 1970", SIM_OFF(RESTORED_TERMS))             \
    X(LATENCY, SETTING, "a packet takes more than 1 ms",                                           \
      SIM_OFF(SHEDDING) | SIM_OFF(STREAM) | SIM_OFF(LONG_POLLS))                                   \
    X(SLOW_SYNCS, SETTING, "a sync takes more than 1 ms", SIM_OFF(STREAM))                         \
    X(PREFERRED_LEADER, SETTING, "a member is the preferred leader", SIM_OFF(STEADY_LEADER))       \
    X(FEW_SESSIONS, SETTING, "the log keeps few client sessions",                                  \
      SIM_OFF(FIRST_TRIES) | SIM_OFF(RETRIES) | SIM_OFF(SHEDDING) | SIM_OFF(STREAM))               \
    X(FEW_REPLIES, SETTING, "the log keeps few replies", SIM_OFF(FIRST_TRIES) | SIM_OFF(RETRIES))  \
    X(STATE_ON_DISK, SETTING, "a state on disk replays no results", SIM_OFF(RETRIES))              \
    X(SEVERAL_CLUSTERS, SETTING, "a managed run has several clusters", SIM_OFF(LOG_ID))            \
    X(USER_PROGRAM, SETTING, "the program is a user's",                                            \
      SIM_OFF(STOP_TIME) | SIM_OFF(HEAP) | SIM_OFF(ENTRIES) | SIM_OFF(THREADS) |                   \
          SIM_OFF(MINIMUMS))

enum sim_clause {
#define X(name, check, asks, aftermath_s, text) SIM_CLAUSE_##name,
    SIM_CLAUSES(X)
#undef X
        SIM_CLAUSES_N
};

enum sim_reason {
#define X(name, kind, text, clauses) SIM_REASON_##name,
    SIM_REASONS(X)
#undef X
        SIM_REASONS_N
};

constexpr uint64_t SIM_UNTIL_ENDED = UINT64_MAX;

/* Suspends the reason's clauses from now until `until_us`, at `host` or, with nullptr, at all
 * hosts. `until_us` may be SIM_UNTIL_ENDED, or the present time, which starts only the aftermath.
 * Never shortens an earlier excuse with the same reason and host. */
void sim_excuse(enum sim_reason reason, const struct sim_host *host, uint64_t until_us);
/* Ends the excuse with this reason and host now, if there is one. */
void sim_excuse_end(enum sim_reason reason, const struct sim_host *host);
/* Returns whether the clause was off at any time from `since_us` until now, at `host` or, with
 * nullptr, at any host. */
[[nodiscard]] bool sim_is_excused(enum sim_clause clause, const struct sim_host *host,
                                  uint64_t since_us);

/* How long the clauses were off, in one run or in many. A clause counts as off while it is off at
 * any host. Reasons overlap, so their times may add up to more than `off_us`. */
struct sim_excuse_times {
    struct sim_clause_times {
        uint64_t evaluated_us; /* the length of the runs that have evaluated the clause */
        uint64_t off_us;       /* within those runs */
        uint64_t reasons_us[SIM_REASONS_N];
    } clauses[SIM_CLAUSES_N];
};

/* Stores the times of this run, which is ending. */
void sim_excuses_measure(struct sim_excuse_times *times);
/* Returns the text of an EVENT whose excuse still waits for sim_excuse_end(), or nullptr. */
const char *sim_excuses_find_unended();
const char *sim_reason_text(enum sim_reason reason);

#endif
