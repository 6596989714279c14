/* SPDX-License-Identifier: MIT */
/*
 * The check `health`: an operator who knows only the health report. This operator compares the
 * verdict with the outcome of a write, and performs the reported actions literally. The code here
 * is the same for both kinds of cluster, which differ in their `struct sim_remedies`.
 */
#ifndef ZN_SIM_REPORT_H
#define ZN_SIM_REPORT_H

#include "sim/world.h"
#include "zmqnet_health.h"

constexpr size_t SIM_PROBLEMS_MAX = 64; /* a report lists the most important problems first */

/* A copy of a report, which outlives the process that has read it. */
struct sim_reading {
    enum zmqnet_verdict verdict;
    char summary[512];
    struct sim_problem {
        enum zmqnet_problem_code code;
        enum zmqnet_action action, fallback;
        struct sim_host *host; /* or nullptr */
        bool needs_person;
    } problems[SIM_PROBLEMS_MAX];
    size_t problems_n;
    enum sim_writes {
        SIM_WRITES_UNKNOWN, /* none was tried, or the verdict has changed meanwhile */
        SIM_WRITES_SUCCEED,
        SIM_WRITES_FAIL, /* in some log */
    } writes;
};

/* Reads a report through `client`, and compares it with `write`, which returns whether one write to
 * a log has succeeded. A mesh without a log gets one write. Returns 0, or the error of
 * zmqnet_health_get(). */
[[nodiscard]] int sim_report_read(zmqnet_node *client,
                                  bool (*write)(zmqnet_node *client, unsigned log, uint32_t ms),
                                  struct sim_reading *reading);

/* Calls sim_report_read() with a new client. Returns whether there is a reading. */
typedef bool sim_reader(struct sim_reading *reading);

/* The steps of the actions that depend on the kind of cluster. An action whose function is nullptr
 * does not exist in that kind, so no report may name it. */
struct sim_remedies {
    sim_reader *read;
    void (*replace)(struct sim_host *host);
    void (*upgrade)(struct sim_host *host);
    void (*join)(struct sim_host *host);
    void (*meet)();
    void (*reload)();
    void (*recover)();
    void (*restore)();
    /* The damage leaves no majority, or no copy of the latest writes. Otherwise a report that asks
     * for a recovery or a restore would lose writes without need. */
    bool may_lose_writes;
    bool has_backup;
};

/* The functions below run at the console. */

/* Notes that the cluster has just been damaged. The report may need a moment to show that. */
void sim_report_note_damage();
/* Notes damage that a replica may take up to `for_us` to find. sim_report_follow() reads the report
 * once more after that time. */
void sim_report_note_latent_damage(uint64_t for_us);
/* Waits until writes succeed, or until the report says that a person must make them succeed. */
void sim_report_watch(sim_reader *read);
/* Performs the actions that need a person, until the report says that all is well. */
void sim_report_follow(const struct sim_remedies *remedies);

#endif
