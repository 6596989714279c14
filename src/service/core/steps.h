/* SPDX-License-Identifier: MIT */
/*
 * The steps are the appends of a scheduler. They have the authority TIMER, which no client can
 * claim, and the leader's core executes them as transactions.
 *
 *   REPORT    Stores the outcomes of attempts that have ended. Any replica may send it.
 *   DISPATCH  Does the same. It then requeues the RUNNING items that the scheduler does not hold,
 *             and claims a batch of the items that are due.
 *   FIRE      Runs the command of one claimed timer, and deletes the timer in the same transaction.
 *
 * DISPATCH and FIRE name the term of their scheduler, and only report in any other term. So the
 * process that executes them is the one that has sent them, and may number its functions.
 *
 * All decisions are made in these transactions. So a step that is early, late or repeated does no
 * harm, and the scheduler only chooses when to ask.
 *
 * A step is a series of 64-bit words. A text is its length, followed by its bytes.
 *
 *   head      kind  term  flags
 *   REPORT    head  n  outcome...
 *   DISPATCH  head  n  outcome...  n  the serials held, in order...  a slot count for each task...
 *   FIRE      head  claim
 *   claim     id  serial  term  failures
 *   outcome   claim  result  retry_delay_us  retry_at_us  error
 *
 * The reply to DISPATCH is the next due time, followed by the grants. The reply to FIRE is an enum
 * zn_attempt_result, followed by the bytes of the error.
 */
#ifndef ZN_SERVICE_CORE_STEPS_H
#define ZN_SERVICE_CORE_STEPS_H

#include "service/core/work.h"

enum zn_step_kind {
    ZN_STEP_REPORT = 1,
    ZN_STEP_DISPATCH,
    ZN_STEP_FIRE,
    /* The steps of a rollout (deploy.h). */
    ZN_STEP_TEND,
    ZN_STEP_PROPOSE,
    ZN_STEP_ANNOUNCE,
    ZN_STEP_BEGIN,
    ZN_STEP_END,
    ZN_STEP_PUBLISH,
};

/* The flags of DISPATCH. */
enum zn_step_flag {
    ZN_STEP_TAKES_TIMERS = 1,
    ZN_STEP_TAKES_SUSPECT = 2,
    ZN_STEP_EXCUSES = 4,          /* rule 2 of work.h */
    ZN_STEP_CHECKS_SCHEDULES = 8, /* it is the first dispatch of its term */
};

struct zn_step_head {
    uint64_t kind, term, flags;
};

/* An item that a dispatch has claimed for the scheduler. */
struct zn_grant {
    struct zn_item_claim claim;
    uint32_t function;
    bool is_suspect;
    struct zn_slice body; /* of a task */
};

/* Each zn_step_take_ function returns false if the input is malformed. */
void zn_step_add_head(struct zn_writer *out, struct zn_step_head head);
bool zn_step_take_head(struct zn_slice *in, struct zn_step_head *head);
void zn_step_add_claim(struct zn_writer *out, const struct zn_item_claim *claim);
bool zn_step_take_claim(struct zn_slice *in, struct zn_item_claim *claim);
void zn_step_add_outcome(struct zn_writer *out, const struct zn_item_claim *claim,
                         const struct zn_attempt_outcome *outcome);
bool zn_step_take_grant(struct zn_slice *in, struct zn_grant *grant);

/* Executes a REPORT or a DISPATCH, whose head has been taken from `in`. A dispatch that is out of
 * date has no reply. Returns false if the step is malformed. */
bool zn_step_execute(struct zn_work *work, struct zn_step_head head, struct zn_slice in,
                     struct zn_writer *reply);

#endif
