/* SPDX-License-Identifier: MIT */
/*
 * A health report while it is being written, and afterwards. This module orders and merges the
 * problems, and derives the verdict and the summary from them. diagnosis.c finds the problems.
 */
#ifndef ZN_LOG_ADMIN_FINDINGS_H
#define ZN_LOG_ADMIN_FINDINGS_H

#include "base/limits.h"
#include "log/admin/limits.h"
#include "mesh/wire/condition.h"
#include "zmqnet_health.h"

struct zn_finding {
    struct zmqnet_problem problem; /* points to the strings below */
    char machine[ZN_NAME_MAX + 1], log[ZN_NAME_MAX + 1];
    char text[384], remedy[1536];
};

struct zn_findings {
    zmqnet_health health; /* first, because the public functions receive this member */
    struct zn_finding *found[ZN_HEALTH_PROBLEMS_MAX]; /* in the order of ZMQNET_PROBLEMS */
    char summary[1024];

    /* Only while the report is being written. */
    const char *log;         /* the log that new problems belong to, or "" */
    struct zn_finding draft; /* the last problem, whose remedy may still grow; code 0: none */
    bool lacks_memory;
    bool lacks_release; /* no member of `log` has a release that executes */
    bool has_no_log;    /* no replica that has answered has a log, so nothing is written */
    bool is_managed;    /* the remedies are those for a managed cluster */

    struct zn_member_row {
        struct zmqnet_member member; /* points to `name` */
        char name[ZN_NAME_MAX + 1];
        zmqnet_status *status; /* owned, or NULL; `member` points to it */
    } rows[];
};

/* Returns the verdict in the code's row of ZMQNET_PROBLEMS. */
enum zmqnet_verdict zn_findings_verdict_of(enum zmqnet_problem_code code);

/* Returns whether the verdict is HEALTHY, or would be without the problems that a deploy may cure:
 * those of releases, timers and tasks. This decides the exit code of `zmqnet status`. */
bool zn_findings_allow_deploy(const zmqnet_health *health);

/* Returns a report without problems, and with a member for each replica of the peers file. Returns
 * NULL if memory is short. */
struct zn_findings *zn_findings_new(const zmqnet_peers *peers);

/* Adds a problem with its sentence for users. If several logs have a problem with the same code,
 * machine, sentence and remedy, the report lists that problem once, without a log. */
void zn_findings_add(struct zn_findings *findings, enum zmqnet_problem_code code,
                     enum zmqnet_action action, const char *machine, bool needs_person,
                     const char *format, ...) __attribute__((format(printf, 6, 7)));
/* Adds the problem that the table of conditions gives for a cause that has lasted this long. */
void zn_findings_add_cause(struct zn_findings *findings, enum zn_condition_cause cause,
                           const char *machine, uint32_t lasted_s);
/* Sets what to do about the last problem if a machine or a disk is lost for good. */
void zn_findings_fall_back(struct zn_findings *findings, enum zmqnet_action fallback);
/* Appends sentences to the remedy of the last problem. */
void zn_findings_advise(struct zn_findings *findings, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The short forms that the rules use. */
#define ZN_FOUND(f, code, action, ...)                                                             \
    zn_findings_add(f, ZMQNET_PROBLEM_##code, ZMQNET_ACTION_##action, __VA_ARGS__)
#define ZN_IF_LOST(f, fallback) zn_findings_fall_back(f, ZMQNET_ACTION_##fallback)
#define ZN_ADVISE zn_findings_advise

/* Appends the steps of the action REPLACE in this kind of cluster. `when` begins the sentence, as
 * in "If it is lost for good". */
void zn_findings_advise_replacing(struct zn_findings *findings, const char *when, const char *name);
/* The same for the action RECOVER. */
void zn_findings_advise_recovering(struct zn_findings *findings, const char *when);

/* Completes the report, and passes it to *health. Returns 0, or frees the report and returns
 * ZMQNET_ENOMEM. */
int zn_findings_finish(struct zn_findings *findings, zmqnet_health **health);

/* Passes *status to the report's member of that name, and sets *status to NULL. Does nothing if
 * *status is NULL, or if there is no such member. */
void zn_findings_keep_status(zmqnet_health *health, const char *name, zmqnet_status **status);

#endif
