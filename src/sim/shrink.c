/* SPDX-License-Identifier: MIT */
#include "sim/shrink.h"

#include <string.h>

#include "sim/runner.h"

#define RUNS_MAX 400
#define SEEDS_MAX 4

struct shrinker {
    struct sim_plan *best;
    const struct sim_outcome *failure;
    struct sim_run_options options;
    unsigned seeds; /* for each candidate */
    unsigned runs_left;
};

/* Takes the candidate if it fails as the best plan does. */
static bool try_plan(struct shrinker *s, struct sim_plan *candidate)
{
    for (unsigned i = 0; i < s->seeds && s->runs_left > 0; i++) {
        s->runs_left--;
        const struct sim_outcome outcome = sim_runner_run(candidate, &s->options);
        if (outcome.failed == s->failure->failed) {
            *s->best = *candidate;
            return true;
        }
        candidate->seed++;
    }
    return false;
}

/* From the end, since a run stays as it was up to the first step that is missing. */
static void remove_steps(struct shrinker *s, size_t at_once)
{
    for (size_t end = s->best->steps_n; end > 0;) {
        struct sim_plan candidate = *s->best;
        size_t n = (size_t)sim_min(at_once, end);
        memmove(&candidate.steps[end - n], &candidate.steps[end],
                (candidate.steps_n - end) * sizeof *candidate.steps);
        candidate.steps_n -= n;
        try_plan(s, &candidate);
        end -= n;
    }
}

static void reset_settings(struct shrinker *s)
{
    for (size_t i = sim_settings_n - 1; i > 0; i--) { /* the first one is the seed */
        const struct sim_setting *setting = &sim_settings[i];
        struct sim_plan candidate = *s->best;
        if (sim_plan_get(&candidate, setting) == setting->standard)
            continue;
        sim_plan_set(&candidate, setting, setting->standard);
        try_plan(s, &candidate);
    }
}

void sim_shrink(struct sim_plan *plan, const struct sim_outcome *failure, bool is_strict)
{
    struct shrinker s = {
        .best = plan,
        .failure = failure,
        .options = {.is_strict = is_strict, .hide_crash = true},
        .runs_left = RUNS_MAX,
    };
    for (s.seeds = 1; s.seeds <= SEEDS_MAX; s.seeds *= SEEDS_MAX) {
        for (size_t at_once = (plan->steps_n + 1) / 2; at_once > 0; at_once /= 2)
            remove_steps(&s, at_once);
        reset_settings(&s);
    }
}
