/* SPDX-License-Identifier: MIT */
#include "log/admin/findings.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/parse.h"

#define SUMMARY_PROBLEMS 3

/* ---- the vocabulary ---- */

static const struct code {
    enum zmqnet_problem_code code;
    const char *name;
    enum zmqnet_verdict verdict;
} codes[] = {
#define ROW(name, value, text, verdict) {value, text, ZMQNET_VERDICT_##verdict},
    ZMQNET_PROBLEMS(ROW)
#undef ROW
};

/* The earlier row is the more important problem. Returns NULL for an unknown code. */
static const struct code *row_of(enum zmqnet_problem_code code)
{
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
        if (codes[i].code == code)
            return &codes[i];
    return NULL;
}

enum zmqnet_verdict zn_findings_verdict_of(enum zmqnet_problem_code code)
{
    return row_of(code)->verdict;
}

const char *zmqnet_problem_name(enum zmqnet_problem_code code)
{
    return row_of(code) ? row_of(code)->name : "?";
}

const char *zmqnet_action_name(enum zmqnet_action action)
{
    switch (action) {
#define CASE(name, value, text)                                                                    \
    case value: return text;
        ZMQNET_ACTIONS(CASE)
#undef CASE
    default: return "?";
    }
}

const char *zmqnet_verdict_name(enum zmqnet_verdict verdict)
{
    switch (verdict) {
#define CASE(name, value, text)                                                                    \
    case value: return text;
        ZMQNET_VERDICTS(CASE)
#undef CASE
    default: return "?";
    }
}

/* ---- writing ---- */

struct zn_findings *zn_findings_new(const zmqnet_peers *peers)
{
    size_t n = zmqnet_peers_count(peers);
    struct zn_findings *findings = calloc(1, sizeof *findings + n * sizeof *findings->rows);
    if (!findings)
        return NULL;
    findings->log = "";
    findings->health.members_n = n;
    for (size_t i = 0; i < n; i++) {
        struct zn_member_row *row = &findings->rows[i];
        snprintf(row->name, sizeof row->name, "%s", zmqnet_peers_get(peers, i)->name);
        row->member.name = row->name;
    }
    return findings;
}

/* Appends to a string, after a space. The arguments may come from a remote replica, and the end may
 * cut a character in two. */
__attribute__((format(printf, 3, 0))) static void vappend(char *text, size_t max,
                                                          const char *format, va_list args)
{
    size_t n = strlen(text);
    if (n > 0 && n + 1 < max)
        text[n++] = ' ';
    vsnprintf(text + n, max - n, format, args);
    zn_make_printable(text);
}

__attribute__((format(printf, 3, 4))) static void append(char *text, size_t max, const char *format,
                                                         ...)
{
    va_list args;
    va_start(args, format);
    vappend(text, max, format, args);
    va_end(args);
}

/* Returns whether the report already has this problem, for another log. */
static bool merge(struct zn_findings *findings, const struct zn_finding *draft)
{
    for (size_t i = 0; i < findings->health.problems_n; i++) {
        struct zn_finding *known = findings->found[i];
        if (known->problem.code != draft->problem.code ||
            strcmp(known->machine, draft->machine) != 0 || strcmp(known->text, draft->text) != 0 ||
            strcmp(known->remedy, draft->remedy) != 0)
            continue;
        known->problem.needs_person |= draft->problem.needs_person;
        if (strcmp(known->log, draft->log) != 0)
            known->log[0] = '\0';
        return true;
    }
    return false;
}

static void keep_draft(struct zn_findings *findings)
{
    const struct zn_finding *draft = &findings->draft;
    zmqnet_health *health = &findings->health;
    if (draft->problem.code == 0)
        return;
    assert(draft->remedy[0] != '\0');
    health->needs_person |= draft->problem.needs_person;
    size_t at = health->problems_n;
    while (at > 0 && row_of(findings->found[at - 1]->problem.code) > row_of(draft->problem.code))
        at--;
    if (merge(findings, draft) || at == ZN_HEALTH_PROBLEMS_MAX)
        return;

    struct zn_finding *kept = malloc(sizeof *kept);
    if (!kept) {
        findings->lacks_memory = true;
        return;
    }
    *kept = *draft;
    kept->problem.machine = kept->machine;
    kept->problem.log = kept->log;
    kept->problem.text = kept->text;
    kept->problem.remedy = kept->remedy;
    if (health->problems_n == ZN_HEALTH_PROBLEMS_MAX)
        free(findings->found[--health->problems_n]);
    for (size_t i = health->problems_n++; i > at; i--)
        findings->found[i] = findings->found[i - 1];
    findings->found[at] = kept;
}

void zn_findings_add(struct zn_findings *findings, enum zmqnet_problem_code code,
                     enum zmqnet_action action, const char *machine, bool needs_person,
                     const char *format, ...)
{
    struct zn_finding *draft = &findings->draft;
    assert(action != ZMQNET_ACTION_NONE && !(action == ZMQNET_ACTION_WAIT && needs_person));
    keep_draft(findings);
    *draft = (struct zn_finding){
        .problem = {.code = code, .needs_person = needs_person, .action = action}};
    append(draft->machine, sizeof draft->machine, "%s", machine);
    append(draft->log, sizeof draft->log, "%s", findings->log);
    va_list args;
    va_start(args, format);
    vappend(draft->text, sizeof draft->text, format, args);
    va_end(args);
    if (row_of(code)->verdict > findings->health.verdict)
        findings->health.verdict = row_of(code)->verdict;
}

void zn_findings_add_cause(struct zn_findings *findings, enum zn_condition_cause cause,
                           const char *machine, uint32_t lasted_s)
{
    const struct zn_condition_row *row = zn_condition_row(cause);
    const bool needs_person = row->patience_s != UINT32_MAX && lasted_s >= row->patience_s;
    zn_findings_add(findings, row->code, row->action, machine, needs_person, "%s.",
                    zn_condition_text(cause, machine).text);
}

void zn_findings_fall_back(struct zn_findings *findings, enum zmqnet_action fallback)
{
    assert(findings->draft.problem.code != 0);
    findings->draft.problem.fallback = fallback;
}

void zn_findings_advise(struct zn_findings *findings, const char *format, ...)
{
    assert(findings->draft.problem.code != 0);
    va_list args;
    va_start(args, format);
    vappend(findings->draft.remedy, sizeof findings->draft.remedy, format, args);
    va_end(args);
}

void zn_findings_advise_replacing(struct zn_findings *findings, const char *when, const char *name)
{
    if (findings->is_managed)
        ZN_ADVISE(findings,
                  "%s, run `zmqnet cluster remove %s --data DIR` at another machine, and join a "
                  "machine in its place with a new token from `zmqnet cluster invite --data DIR`.",
                  when, name);
    else
        ZN_ADVISE(findings,
                  "%s, start %s with an empty data directory and the option `replace`, so that it "
                  "gets the data of the other members.",
                  when, name);
}

void zn_findings_advise_recovering(struct zn_findings *findings, const char *when)
{
    if (findings->is_managed)
        ZN_ADVISE(findings,
                  "%s, run this at a remaining machine: zmqnet cluster recover --data DIR", when);
    else
        ZN_ADVISE(findings,
                  "%s, restore a backup at all replicas. To save the remaining data as such a "
                  "backup, run: zmqnet backup --survivors FILE",
                  when);
}

/* If writes have stopped, the first problem says so. Otherwise the summary needs a first sentence
 * of its own, so that it also begins with the consequence. */
static void summarize(struct zn_findings *findings)
{
    const zmqnet_health *health = &findings->health;
    char *summary = findings->summary;
    size_t max = sizeof findings->summary;
    if (health->verdict == ZMQNET_VERDICT_HEALTHY) {
        append(summary, max, "Everything is working.");
        return;
    }
    if (health->verdict == ZMQNET_VERDICT_DEGRADED)
        append(summary, max, "%s%s.",
               findings->has_no_log ? "Messages still reach a majority" : "Writes continue",
               health->may_fail_n == 0 && health->members_n > 1
                   ? ", but another failure may stop them"
                   : "");
    bool is_stuck =
        health->verdict == ZMQNET_VERDICT_UNAVAILABLE && findings->found[0]->problem.needs_person;
    size_t shown_n = 0;
    for (size_t i = 0; i < health->problems_n; i++) {
        const struct zmqnet_problem *problem = &findings->found[i]->problem;
        /* "is starting" would suggest that it is enough to wait. */
        if (is_stuck && !problem->needs_person)
            continue;
        if (!strstr(summary, problem->text) && shown_n++ < SUMMARY_PROBLEMS)
            append(summary, max, "%s", problem->text);
    }
    if (shown_n > SUMMARY_PROBLEMS)
        append(summary, max, "There are further problems.");
}

int zn_findings_finish(struct zn_findings *findings, zmqnet_health **health)
{
    keep_draft(findings);
    *health = &findings->health;
    if (findings->lacks_memory) {
        zmqnet_health_free(health);
        return ZMQNET_ENOMEM;
    }
    if (findings->health.verdict == 0)
        findings->health.verdict = ZMQNET_VERDICT_HEALTHY;
    if (findings->health.verdict == ZMQNET_VERDICT_UNAVAILABLE)
        findings->health.may_fail_n = 0;
    summarize(findings);
    findings->health.summary = findings->summary;
    return 0;
}

void zn_findings_keep_status(zmqnet_health *health, const char *name, zmqnet_status **status)
{
    struct zn_findings *findings = (struct zn_findings *)health;
    for (size_t i = 0; *status && i < health->members_n; i++) {
        struct zn_member_row *row = &findings->rows[i];
        if (row->status || strcmp(row->name, name) != 0)
            continue;
        row->member.status = row->status = *status;
        *status = NULL;
    }
}

/* ---- reading ---- */

bool zn_findings_allow_deploy(const zmqnet_health *health)
{
    if (health->problems_n == ZN_HEALTH_PROBLEMS_MAX) /* others may have been left out */
        return health->verdict == ZMQNET_VERDICT_HEALTHY;
    for (size_t i = 0; i < health->problems_n; i++) {
        enum zmqnet_problem_code code = zmqnet_health_problem(health, i)->code;
        bool may_be_cured =
            code == ZMQNET_PROBLEM_MIGRATION_FAILED || code == ZMQNET_PROBLEM_RELEASE_REFUSED ||
            code == ZMQNET_PROBLEM_WORK_FAILING || code == ZMQNET_PROBLEM_TASK_OVERDUE ||
            code == ZMQNET_PROBLEM_WORK_PAUSED || code == ZMQNET_PROBLEM_KEYS_FULL ||
            code == ZMQNET_PROBLEM_UPGRADE_PENDING;
        if (!may_be_cured && row_of(code)->verdict != ZMQNET_VERDICT_HEALTHY)
            return false;
    }
    return true;
}

const struct zmqnet_member *zmqnet_health_member(const zmqnet_health *health, size_t i)
{
    const struct zn_findings *findings = (const struct zn_findings *)health;
    return i < health->members_n ? &findings->rows[i].member : NULL;
}

const struct zmqnet_problem *zmqnet_health_problem(const zmqnet_health *health, size_t i)
{
    const struct zn_findings *findings = (const struct zn_findings *)health;
    return i < health->problems_n ? &findings->found[i]->problem : NULL;
}

void zmqnet_health_free(zmqnet_health **health)
{
    struct zn_findings *findings = (struct zn_findings *)*health;
    for (size_t i = 0; findings && i < findings->health.problems_n; i++)
        free(findings->found[i]);
    for (size_t i = 0; findings && i < findings->health.members_n; i++)
        zmqnet_status_free(&findings->rows[i].status);
    free(findings);
    *health = NULL;
}
