/* SPDX-License-Identifier: MIT */
#include "sim/plan.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "base/parse.h"
#include "raft/limits.h"
#include "sim/sometimes.h"

#define SPACE " \t\r\n"
#define REACH "reach "
#define MS_MAX 86400000

const struct sim_setting sim_settings[] = {
#define X(name, standard, least, most)                                                             \
    {#name, offsetof(struct sim_plan, name), standard, least, most},
    SIM_SETTINGS(X)
#undef X
};
const size_t sim_settings_n = sizeof sim_settings / sizeof *sim_settings;

const struct sim_action_info sim_actions[] = {
#define X(name, text, actor, amount_max) {text, SIM_##actor, amount_max},
    SIM_ACTIONS(X)
#undef X
#define X(name, text, one_in_max) {text, SIM_BUGGIFY, one_in_max},
        ZN_BUGGIFY_KINDS(X)
#undef X
};
const size_t sim_actions_n = sizeof sim_actions / sizeof *sim_actions;

const char *const sim_target_names[SIM_TARGETS] = {
    "alpha", "bravo", "charlie", "delta",   "echo",    "foxtrot", "golf",
    "hotel", "india", "juliet",  "client1", "client2", "leader",  "all",
};

uint32_t sim_plan_get(const struct sim_plan *plan, const struct sim_setting *setting)
{
    uint32_t value;
    memcpy(&value, (const char *)plan + setting->offset, sizeof value);
    return value;
}

void sim_plan_set(struct sim_plan *plan, const struct sim_setting *setting, uint32_t value)
{
    memcpy((char *)plan + setting->offset, &value, sizeof value);
}

void sim_plan_init(struct sim_plan *plan)
{
    *plan = (struct sim_plan){0};
    for (size_t i = 0; i < sim_settings_n; i++)
        sim_plan_set(plan, &sim_settings[i], sim_settings[i].standard);
}

bool sim_plan_add(struct sim_plan *plan, const struct sim_step *step)
{
    if (plan->steps_n == SIM_STEPS_MAX)
        return false;
    size_t i = plan->steps_n++;
    for (; i > 0 && plan->steps[i - 1].at_ms > step->at_ms; i--)
        plan->steps[i] = plan->steps[i - 1];
    plan->steps[i] = *step;
    return true;
}

/* One call in eight has a body of half the maximum on average, and the other calls are small. */
bool sim_plan_strains_link(const struct sim_plan *plan)
{
    uint64_t bytes_s = (uint64_t)plan->calls_per_s * plan->body_bytes / 14 * plan->members;
    return bytes_s > (uint64_t)plan->link_kib_s * 1024 / 2;
}

/* A run applies at most as many entries as a message contains. */
bool sim_plan_strains_runner(const struct sim_plan *plan)
{
    uint32_t entries = plan->message_entries ? plan->message_entries : ZN_RAFT_MESSAGE_ENTRIES_MAX;
    if (plan->log_entries > 0 && plan->log_entries < entries)
        entries = plan->log_entries;
    return (uint64_t)plan->calls_per_s * plan->runner_ms > (uint64_t)entries * 1000;
}

/* ---- writing ---- */

const char *sim_step_text(const struct sim_step *step, char text[SIM_STEP_TEXT_MAX])
{
    char duration[24] = "", amount[24] = "", role[24] = "";
    if (step->for_ms > 0)
        snprintf(duration, sizeof duration, " for=%u", step->for_ms);
    if (step->amount > 0)
        snprintf(amount, sizeof amount, " amount=%u", step->amount);
    if (step->role != ZMQNET_ROLE_MEMBER)
        snprintf(role, sizeof role, " role=%s", zmqnet_role_name(step->role));
    snprintf(text, SIM_STEP_TEXT_MAX, "%s %s%s%s%s", sim_actions[step->action].text,
             sim_target_names[step->target], role, duration, amount);
    return text;
}

void sim_plan_write(const struct sim_plan *plan, FILE *to)
{
    char text[SIM_STEP_TEXT_MAX];
    if (plan->origin)
        fprintf(to, "# A variation of the plan %s.\n", plan->origin);
    int column = fprintf(to, "seed=%u", plan->seed);
    for (size_t i = 1; i < sim_settings_n; i++) {
        uint32_t value = sim_plan_get(plan, &sim_settings[i]);
        if (value == sim_settings[i].standard)
            continue;
        if (column > 75)
            column = fprintf(to, "\n%s=%u", sim_settings[i].name, value);
        else
            column += fprintf(to, " %s=%u", sim_settings[i].name, value);
    }
    fputc('\n', to);
    for (size_t i = 0; i < plan->steps_n; i++)
        fprintf(to, "%u %s\n", plan->steps[i].at_ms, sim_step_text(&plan->steps[i], text));
}

/* ---- reading ---- */

static bool read_number(const char *text, uint32_t least, uint32_t most, uint32_t *number)
{
    uint64_t value;
    if (!text || zn_parse_u64(text, least, most, &value) != 0)
        return false;
    *number = (uint32_t)value;
    return true;
}

/* What follows "name=" in the word, or NULL. */
static const char *value_of(const char *word, const char *name)
{
    size_t n = strlen(name);
    return strncmp(word, name, n) == 0 && word[n] == '=' ? word + n + 1 : NULL;
}

/* Returns what is wrong with the word, or NULL. */
static const char *read_setting(struct sim_plan *plan, const char *word)
{
    static char range[48];
    for (const struct sim_setting *s = sim_settings; s < sim_settings + sim_settings_n; s++) {
        const char *text = value_of(word, s->name);
        uint32_t value;
        if (!text)
            continue;
        snprintf(range, sizeof range, "must be from %u to %u", s->least, s->most);
        if (!read_number(text, s->least, s->most, &value))
            return range;
        sim_plan_set(plan, s, value);
        return NULL;
    }
    return "unknown setting. If this line is a step, start it with a time in milliseconds";
}

static bool read_argument(struct sim_step *step, const char *word)
{
    const char *role = value_of(word, "role");
    for (enum zmqnet_role r = ZMQNET_ROLE_NONE; role && r <= ZMQNET_ROLE_WITNESS; r++) {
        if (r != ZMQNET_ROLE_LEARNER && strcmp(role, zmqnet_role_name(r)) == 0) {
            step->role = r;
            return true;
        }
    }
    return read_number(value_of(word, "for"), 0, MS_MAX, &step->for_ms) ||
           read_number(value_of(word, "amount"), 0, MS_MAX, &step->amount);
}

/* Returns what is wrong with the text, or NULL. */
static const char *read_goal(struct sim_plan *plan, char *text)
{
    for (size_t n = strlen(text); n > 0 && strchr(SPACE, text[n - 1]); n--)
        text[n - 1] = '\0';
    int state = sim_sometimes_find(text);
    if (state < 0)
        return "no ZN_SOMETIMES() has this text (`random --seeds 2` lists them)";
    if (plan->goals_n == SIM_GOALS_MAX)
        return "too many states to reach";
    plan->goals[plan->goals_n++] = state;
    return NULL;
}

/* Returns what is wrong with *word, or NULL. */
static const char *read_line(struct sim_plan *plan, char *line, const char **word)
{
    struct sim_step step = {.role = ZMQNET_ROLE_MEMBER};
    char *rest;
    line[strcspn(line, "#")] = '\0';
    if (strncmp(line, REACH, strlen(REACH)) == 0) {
        *word = line + strlen(REACH);
        return read_goal(plan, line + strlen(REACH));
    }
    *word = strtok_r(line, SPACE, &rest);
    if (!read_number(*word, 0, MS_MAX, &step.at_ms)) {
        for (; *word; *word = strtok_r(NULL, SPACE, &rest)) {
            const char *problem = read_setting(plan, *word);
            if (problem)
                return problem;
        }
        return NULL;
    }

    const char *action = strtok_r(NULL, SPACE, &rest);
    const char *target = strtok_r(NULL, SPACE, &rest);
    if (!target)
        return "the time must be followed by an action and a target";
    *word = action;
    while (strcmp(action, sim_actions[step.action].text) != 0)
        if (++step.action == sim_actions_n)
            return "unknown action";
    *word = target;
    while (strcmp(target, sim_target_names[step.target]) != 0)
        if (++step.target == SIM_TARGETS)
            return "unknown target";
    while ((*word = strtok_r(NULL, SPACE, &rest)) != NULL)
        if (!read_argument(&step, *word))
            return "expected for=MS, amount=N or role=ROLE with a valid value";
    *word = action;
    if (step.action >= SIM_DO_BUGGIFY && step.for_ms == 0)
        return "this action requires a duration. Add for=MS";
    return sim_plan_add(plan, &step) ? NULL : "too many steps";
}

/* NULL: the settings fit together. */
static const char *contradiction(const struct sim_plan *plan)
{
    uint32_t entries = plan->log_entries;
    if (plan->witnesses > 0 && plan->members < 2)
        return "a plan with witnesses requires at least two members";
    if (plan->shard_replicas > 0 && plan->witnesses + plan->observers > 0)
        return "shard_replicas cannot be combined with witnesses or observers";
    if (entries != 0 && (entries < 16 || (entries & (entries - 1)) != 0))
        return "log_entries must be 0, or a power of two that is at least 16";
    if (plan->session_reply_bytes != 0 && plan->session_reply_bytes < 64)
        return "session_reply_bytes must be 0, or at least 64 so that a reply fits";
    return NULL;
}

bool sim_plan_parse(struct sim_plan *plan, FILE *from, const char *path)
{
    char line[1024];
    sim_plan_init(plan);
    for (int number = 1; fgets(line, sizeof line, from); number++) {
        const char *word;
        const char *problem = read_line(plan, line, &word);
        if (problem) {
            fprintf(stderr,
                    "%s:%d: %s: %s. The format is described in src/sim/plan.h in zmqnet's source\n",
                    path, number, word, problem);
            return false;
        }
    }
    const char *problem = ferror(from) ? strerror(errno) : contradiction(plan);
    if (problem)
        fprintf(stderr, "%s: %s\n", path, problem);
    return !problem;
}

bool sim_plan_read(struct sim_plan *plan, const char *path)
{
    FILE *from = fopen(path, "re");
    if (!from) {
        perror(path);
        return false;
    }
    bool is_valid = sim_plan_parse(plan, from, path);
    fclose(from);
    return is_valid;
}
