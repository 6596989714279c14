/* SPDX-License-Identifier: MIT */
#include "sim/campaign.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "base/parse.h"
#include "base/units.h"
#include "sim/excuse_report.h"
#include "sim/runner.h"
#include "sim/shrink.h"

#define JOBS_MAX 256
#define GOAL_SEEDS_MAX 100
#define MINUTES_MAX 100000
/* fit.c cannot predict every recipe, so a few steps are still skipped. A campaign that has drawn
 * enough recipes for their share to be meaningful fails if that share is too large. */
#define SKIPPED_PERCENT_MAX 5
#define JUDGED_RECIPES_MIN 60

struct campaign {
    const char *program, *file, *out;
    struct sim_plan script; /* of `file` */
    uint32_t seed, seeds, jobs;
    time_t until; /* with --minutes: no seed starts after this time; else 0 */
    bool has_seed, first, twice, verbose;
    struct sim_run_options run;
};

struct tally {
    uint32_t passed, failed;
    uint64_t virtual_us;
    uint64_t recipes_n, skipped_recipes_n;
    uint32_t failed_seed; /* the lowest one */
    struct sim_outcome failure;
    struct sim_sometimes sometimes;
    struct sim_excuse_times excuses;
};

/* ---- the command line ---- */

[[noreturn]] static void refuse(const char *word, const char *problem)
{
    fprintf(stderr, "%s: %s\n\n%s", word, problem, sim_world.subject->usage);
    exit(2);
}

static uint32_t number(const char *text, uint32_t least, uint32_t most)
{
    uint64_t value;
    if (zn_parse_u64(text, least, most, &value) != 0) {
        char problem[64];
        snprintf(problem, sizeof problem, "expected a number from %u to %u", least, most);
        refuse(text, problem);
    }
    return (uint32_t)value;
}

static void read_options(struct campaign *c, int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},
        {"seeds", required_argument, NULL, 'n'},
        {"jobs", required_argument, NULL, 'j'},
        {"out", required_argument, NULL, 'o'},
        {"first", no_argument, NULL, 'f'},
        {"twice", no_argument, NULL, 't'},
        {"verbose", no_argument, NULL, 'v'},
        {"strict", no_argument, NULL, 'x'},
        {"minutes", required_argument, NULL, 'm'},
        {"help", no_argument, NULL, 'h'},
        {0},
    };
    for (int option; (option = getopt_long(argc, argv, ":", options, NULL)) != -1;) {
        switch (option) {
        case 's':
            c->seed = number(optarg, 0, UINT32_MAX);
            c->has_seed = true;
            break;
        case 'n': c->seeds = number(optarg, 1, UINT32_MAX); break;
        case 'm': c->until = time(NULL) + 60 * (time_t)number(optarg, 1, MINUTES_MAX); break;
        case 'j': c->jobs = number(optarg, 1, JOBS_MAX); break;
        case 'o': c->out = optarg; break;
        case 'x': c->run.is_strict = true; break;
        case 'f': c->first = true; break;
        case 't': c->twice = true; break;
        case 'v': c->verbose = true; break;
        case 'h': fputs(sim_world.subject->usage, stdout); exit(0);
        default: refuse(argv[optind - 1], "the option is unknown, or its value is missing");
        }
    }
    if (c->until != 0 && c->seeds != 0)
        refuse("--minutes", "cannot be combined with --seeds");
    if (c->until != 0)
        c->seeds = UINT32_MAX;
}

/* ---- runs ---- */

static struct sim_plan plan_of(const struct campaign *c, uint32_t seed)
{
    struct sim_plan plan = c->script;
    plan.seed = seed;
    if (!c->file)
        sim_world.subject->draw(&plan, seed);
    return plan;
}

static void print_replicas(const struct sim_outcome *outcome)
{
    printf("\n      as of  replica   log  role      state               term  snapshot   applied  "
           "committed   on disk      last\n");
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        for (unsigned host = 0; host < SIM_REPLICAS_MAX; host++) {
            const struct sim_replica_report *r = &outcome->replicas[log][host];
            if (!r->state)
                continue;
            printf("%11.6f  %-8s  %3u  %-8s  %-12s", (double)r->seen_us / ZN_SECOND,
                   sim_target_names[host], log, zmqnet_role_name(r->role), r->state);
            printf("%12" PRIu64 "%10" PRIu64 "%10" PRIu64 "%11" PRIu64 "%10" PRIu64 "%10" PRIu64
                   "\n",
                   r->term, r->snapshot_index, r->applied_index, r->commit_index,
                   r->persisted_index, r->last_index);
        }
    }
    putchar('\n');
}

static struct sim_outcome run_aloud(const struct campaign *c, const struct sim_plan *plan)
{
    struct sim_run_options options = c->run;
    options.verbosity = c->verbose ? SIM_DETAIL : SIM_STORY;
    sim_plan_write(plan, stdout);
    putchar('\n');
    const struct sim_outcome outcome = sim_runner_run(plan, &options);
    if (outcome.failed != SIM_CHECK_NONE && sim_world.subject->is_built_in)
        print_replicas(&outcome);
    return outcome;
}

/* Without the timeline. */
static struct sim_outcome run_briefly(const struct campaign *c, const struct sim_plan *plan)
{
    sim_plan_write(plan, stdout);
    const struct sim_outcome outcome = sim_runner_run(plan, &c->run);
    printf("%s: %s\n", sim_check_name(outcome.failed), outcome.text);
    return outcome;
}

static void check_repeatable(const struct campaign *c, uint32_t seed, struct sim_outcome *outcome)
{
    const struct sim_plan plan = plan_of(c, seed);
    uint64_t hash = sim_runner_run(&plan, &c->run).hash;
    if (hash == outcome->hash)
        return;
    outcome->failed = SIM_CHECK_DETERMINISM;
    snprintf(outcome->text, sizeof outcome->text,
             "two runs of the same seed differed. Their trace hashes were %016" PRIx64
             " and %016" PRIx64,
             outcome->hash, hash);
}

static void count(const struct campaign *c, struct tally *t, uint32_t seed,
                  struct sim_outcome outcome)
{
    if (c->twice && outcome.failed == SIM_CHECK_NONE)
        check_repeatable(c, seed, &outcome);
    if (c->verbose || c->seeds == 0)
        printf("seed %u: trace %016" PRIx64 "\n", seed, outcome.hash);
    t->virtual_us += outcome.virtual_us;
    t->skipped_recipes_n += outcome.skipped_recipes_n;
    sim_sometimes_add(&t->sometimes, &outcome.sometimes);
    sim_excuse_report_add(&t->excuses, &outcome.excuses);
    if (outcome.failed == SIM_CHECK_NONE) {
        t->passed++;
        return;
    }
    printf("seed %u FAILED: %s: %s\n", seed, sim_check_name(outcome.failed), outcome.text);
    if (t->failed++ == 0 || seed < t->failed_seed) {
        t->failed_seed = seed;
        t->failure = outcome;
    }
}

static uint32_t count_missed_goals(const struct sim_plan *plan, const struct tally *t)
{
    uint32_t missed_n = 0;
    for (size_t i = 0; i < plan->goals_n; i++)
        missed_n += t->sometimes.runs[plan->goals[i]] == 0;
    return missed_n;
}

/* Any change of the library shifts which seeds reach a goal, so a strict campaign tries more. */
static bool needs_seed(const struct campaign *c, const struct tally *t, uint32_t started)
{
    if (c->until != 0 && time(NULL) >= c->until)
        return false;
    if (started < c->seeds)
        return !(c->first && t->failed > 0);
    return c->run.is_strict && t->failed == 0 && started < GOAL_SEEDS_MAX &&
           count_missed_goals(&c->script, t) > 0;
}

static void run_many(const struct campaign *c, struct tally *t)
{
    struct job {
        struct sim_child child;
        uint32_t seed;
    } jobs[JOBS_MAX];
    uint32_t started = 0, running = 0;
    for (;;) {
        while (running < c->jobs && needs_seed(c, t, started)) {
            const struct sim_plan plan = plan_of(c, c->seed + started++);
            for (size_t i = 0; i < plan.steps_n; i++)
                t->recipes_n += sim_actions[plan.steps[i].action].actor == SIM_OPERATOR;
            jobs[running++] = (struct job){sim_runner_start(&plan, &c->run), plan.seed};
        }
        if (running == 0)
            return;
        pid_t pid = sim_runner_wait_any();
        struct job *job = jobs;
        while (job->child.pid != pid)
            job++;
        count(c, t, job->seed, sim_runner_finish(job->child));
        *job = jobs[--running];
    }
}

/* ---- reports ---- */

static void print_replay(const struct campaign *c, const char *file, uint32_t seed)
{
    printf("replay: %s %s%s --seed %u", c->program, file ? "run " : "random", file ? file : "",
           seed);
    if (c->run.is_strict)
        printf(" --strict");
    putchar('\n');
}

static void print_speed(const struct campaign *c, const struct tally *t)
{
    struct rusage used;
    getrusage(RUSAGE_CHILDREN, &used);
    double cpu_s = (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
                   (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / ZN_SECOND;
    double virtual_s = (double)t->virtual_us / ZN_SECOND * (c->twice ? 2 : 1);
    printf("%.0f virtual seconds in %.1f s of CPU: %.0f to one\n", virtual_s, cpu_s,
           virtual_s / cpu_s);
}

static void print_goals(const struct campaign *c, const struct tally *t)
{
    for (size_t i = 0; i < c->script.goals_n; i++) {
        uint32_t runs = t->sometimes.runs[c->script.goals[i]];
        printf("%s%u of %u seeds reach: %s\n", runs == 0 && c->run.is_strict ? "FAILED: " : "",
               runs, t->passed + t->failed, sim_sometimes_text(c->script.goals[i]));
    }
}

/* Returns false if the seeds have drawn too many recipes that could not run. */
static bool judge_skipped_recipes(const struct tally *t)
{
    bool is_too_many = t->recipes_n >= JUDGED_RECIPES_MIN &&
                       100 * t->skipped_recipes_n > SKIPPED_PERCENT_MAX * t->recipes_n;
    printf("%s%" PRIu64 " of %" PRIu64 " recipes were skipped\n", is_too_many ? "FAILED: " : "",
           t->skipped_recipes_n, t->recipes_n);
    if (is_too_many)
        printf("At most %d %% may be skipped. Teach src/sim/fit.c to predict them.\n",
               SKIPPED_PERCENT_MAX);
    return !is_too_many;
}

static void shrink_and_save(const struct campaign *c, const struct tally *t)
{
    struct sim_plan plan = plan_of(c, t->failed_seed);
    char path[PATH_MAX];
    printf("\nshrinking the %zu steps of seed %u:\n", plan.steps_n, t->failed_seed);
    sim_shrink(&plan, &t->failure, c->run.is_strict);
    const struct sim_outcome outcome =
        sim_world.subject->is_built_in ? run_aloud(c, &plan) : run_briefly(c, &plan);

    snprintf(path, sizeof path, "%s/%s-%u.txt", c->out, sim_world.subject->name, t->failed_seed);
    FILE *to = fopen(path, "we");
    if (to) {
        fprintf(to, "# %s: %s\n", sim_check_name(outcome.failed), outcome.text);
        sim_plan_write(&plan, to);
    }
    if (to && fclose(to) == 0)
        print_replay(c, path, plan.seed);
    else
        fprintf(stderr, "cannot save the plan to %s: %s\n", path, strerror(errno));
}

int sim_campaign_main(int argc, char **argv, const struct sim_subject *subject)
{
    static struct campaign c = {.seed = 1, .jobs = 1};
    static struct tally tally;
    setvbuf(stdout, NULL, _IOLBF, 0); /* a crash loses no line */
    sim_world.subject = subject;
    c.program = argv[0];
    read_options(&c, argc, argv);
    int words = argc - optind;
    const char *verb = words > 0 ? argv[optind] : c.program;
    if (words == 2 && strcmp(verb, "run") == 0) {
        c.file = argv[optind + 1];
        if (!sim_plan_read(&c.script, c.file))
            return 2;
        if (!c.has_seed)
            c.seed = c.script.seed;
    } else if (words != 1 || strcmp(verb, "random") != 0) {
        refuse(verb, "expected `random` or `run FILE`");
    }

    if (c.seeds > 0) {
        run_many(&c, &tally);
    } else {
        const struct sim_plan plan = plan_of(&c, c.seed);
        count(&c, &tally, c.seed, run_aloud(&c, &plan));
    }
    bool is_cut_short = c.first && tally.failed > 0;
    if (subject->is_built_in && c.seeds > 1 && (!c.file || c.verbose) && !is_cut_short) {
        sim_excuse_report_print(&tally.excuses, tally.virtual_us);
        sim_sometimes_print(&tally.sometimes);
    }
    print_goals(&c, &tally);
    if (subject->is_built_in)
        print_speed(&c, &tally);
    if (tally.failed > 0)
        print_replay(&c, c.file, tally.failed_seed);
    if (tally.failed > 0 && c.out && tally.failure.failed != SIM_CHECK_DETERMINISM &&
        !tally.failure.is_endless)
        shrink_and_save(&c, &tally);
    if (c.run.is_strict && tally.failed == 0)
        tally.failed += count_missed_goals(&c.script, &tally);
    if (subject->is_built_in && c.seeds > 1 && !c.file && !is_cut_short)
        tally.failed += !judge_skipped_recipes(&tally);
    printf("%u passed, %u failed\n", tally.passed, tally.failed);
    return tally.failed > 0;
}
