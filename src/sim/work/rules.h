/* SPDX-License-Identifier: MIT */
/*
 * The model of timers, periodic commands and tasks. It predicts the items after an execution from
 * the items before it, by the rules of docs/guides/timers-and-tasks.md and service/core/work.h.
 * Where those rules leave the core a choice, such as the jitter of a back-off, the model checks the
 * core's choice and adopts it.
 *
 * The model remembers nothing between two executions. So it is right for any cluster and any branch
 * of a log, and after any restore.
 */
#ifndef ZN_SIM_WORK_RULES_H
#define ZN_SIM_WORK_RULES_H

#include "service/core/steps.h"
#include "sim/work/items.h"

/* A REPORT or a DISPATCH. The slices point into the step. */
struct sim_dispatch {
    struct zn_step_head head;
    uint64_t reports_n;
    struct sim_report {
        struct zn_item_claim claim;
        struct zn_attempt_outcome outcome;
    } reports[256];
    struct zn_slice held;          /* serial numbers, as words */
    uint64_t slots[SIM_FUNCTIONS]; /* how many items of each function it may claim */
};

/* Fails the run if the step is malformed. The result is valid until the next call. */
const struct sim_dispatch *sim_dispatch_parse(const struct sim_host_log *log, struct zn_slice step);

/* Each of these changes `expected` of an execution that commits. */
void sim_rules_step(struct sim_execution *x);
void sim_rules_command(struct sim_execution *x);
void sim_rules_retry(const struct sim_execution *x, struct sim_item *item);
/* Also deletes the item's booking. */
void sim_rules_end(struct sim_execution *x, struct sim_item *item);

/* Fails the run if `actual` differs from `expected`. */
void sim_rules_compare(const struct sim_execution *x);

#endif
