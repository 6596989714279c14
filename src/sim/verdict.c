/* SPDX-License-Identifier: MIT */
#include "sim/verdict.h"

#include <inttypes.h>
#include <stdarg.h>
#include <unistd.h>

#include "base/units.h"

/* Twice what TCP may need to notice that a partition has healed, or to give up. */
#define LIVENESS_TIMEOUT_US (60 * ZN_SECOND)

void __gcov_dump(void);

static struct sim_outcome *outcome;
static bool fails_skipped_steps;
static uint64_t progress[SIM_PROGRESS_KINDS];

const char *sim_check_name(enum sim_check check)
{
    static const char *const names[] = {
#define X(name, text) text,
        SIM_CHECKS(X)
#undef X
    };
    return names[check];
}

void sim_verdict_open(struct sim_outcome *shared, bool is_strict)
{
    outcome = shared;
    fails_skipped_steps = is_strict;
    sim_sometimes_open(&outcome->sometimes);
}

/* Not by exit(), which would flush the streams of killed processes. */
[[noreturn]] static void end_run(void)
{
    outcome->has_verdict = true;
    outcome->hash = sim_trace_hash();
    outcome->virtual_us = sim_now_us();
    sim_excuses_measure(&outcome->excuses);
    fflush(stdout);
#ifdef SIM_COVERAGE
    sim_this_machine()->faults = (struct sim_faults){0}; /* libgcov allocates */
    __gcov_dump();
#endif
    _exit(0);
}

void sim_verdict_blame(const char *activity)
{
    snprintf(outcome->activity, sizeof outcome->activity, "%s", activity);
}

struct sim_replica_report *sim_verdict_replica(const struct sim_host_log *at)
{
    return &outcome->replicas[at->number][at->host->number];
}

void sim_verdict_pass(void)
{
    const char *reason = sim_excuses_find_unended();
    if (reason)
        SIM_FAIL(EXCUSE, nullptr, "the excuse \"%s\" has never ended", reason);
    end_run();
}

void sim_fail(enum sim_check check, const struct sim_host *host, const char *format, ...)
{
    const char *who = host ? host->name : "cluster";
    char what[SIM_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    sim_note(SIM_STORY, who, "FAILED %s: %s", sim_check_name(check), what);
    outcome->failed = check;
    snprintf(outcome->text, sizeof outcome->text, "%s: %.750s", who, what);
    end_run();
}

void sim_verdict_count(enum sim_progress kind) { progress[kind]++; }

void sim_verdict_check_progress(void)
{
    static const struct {
        unsigned minimum;
        const char *text;
    } kinds[] = {
#define X(name, minimum, text) {minimum, text},
        SIM_PROGRESS(X)
#undef X
    };
    for (size_t i = 0; i < SIM_PROGRESS_KINDS; i++)
        if (progress[i] < kinds[i].minimum)
            SIM_FAIL(PROGRESS, NULL, "the checks have seen %" PRIu64 " %s, but every run needs %u",
                     progress[i], kinds[i].text, kinds[i].minimum);
}

void sim_verdict_skip(const struct sim_step *step)
{
    char text[SIM_STEP_TEXT_MAX];
    sim_note(SIM_STORY, "plan", "skips %s", sim_step_text(step, text));
    outcome->skipped_recipes_n += sim_actions[step->action].actor == SIM_OPERATOR;
    if (fails_skipped_steps)
        SIM_FAIL(PLAN, NULL,
                 "the step \"%s\" does not apply: its host is not in the cluster, or the docs "
                 "forbid it now",
                 text);
}

bool sim_is_overdue(const struct sim_wait *wait)
{
    return sim_now_us() > wait->since_us + LIVENESS_TIMEOUT_US &&
           !sim_is_excused(SIM_CLAUSE_WAITS, wait->host, sim_now_us() - LIVENESS_TIMEOUT_US);
}

void sim_keep_waiting(const struct sim_wait *wait, const char *format, ...)
{
    if (sim_is_overdue(wait)) {
        char what[SIM_TEXT_MAX];
        va_list args;
        va_start(args, format);
        vsnprintf(what, sizeof what, format, args);
        va_end(args);
        SIM_FAIL(LIVENESS, wait->host, "%s", what);
    }
    uint64_t backoff_us = sim_min((sim_now_us() - wait->since_us) / 2, ZN_SECOND);
    sim_sleep(20 * ZN_MS + sim_random_below((size_t)backoff_us + 1));
}
