/* SPDX-License-Identifier: MIT */
#include "sim/sometimes.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/simulation.h"
#include "sim/kernel/process.h"
#include "sim/kernel/trace.h"

/* The linker's names for the two ends of the section. */
extern const struct zn_sometimes __start_zn_sometimes[], __stop_zn_sometimes[];

static const struct zn_sometimes *const states = __start_zn_sometimes;
static struct sim_sometimes *this_run;
static const struct zn_sometimes *awaited; /* NULL: nobody waits */
static struct sim_process *awaited_by;

static size_t states_n(void) { return (size_t)(__stop_zn_sometimes - states); }

void sim_sometimes_open(struct sim_sometimes *of_run)
{
    assert(states_n() <= SIM_SOMETIMES_MAX);
    this_run = of_run;
}

void sim_sometimes_reached(const struct zn_sometimes *state)
{
    const char *who = sim_this_process() ? sim_this_machine()->name : "NEMESIS";
    sim_note(SIM_DETAIL, who, "sometimes: %s", state->text);
    this_run->runs[state - states] = 1;
    if (state == awaited)
        sim_wake(awaited_by, state);
}

void sim_sometimes_await(const char *text, uint64_t until_us)
{
    int position = sim_sometimes_find(text);
    assert(position >= 0 && !awaited);
    awaited = &states[position];
    awaited_by = sim_this_process();
    sim_wait(awaited, until_us);
    awaited = NULL;
}

void sim_sometimes_add(struct sim_sometimes *sum, const struct sim_sometimes *of_run)
{
    for (size_t i = 0; i < SIM_SOMETIMES_MAX; i++)
        sum->runs[i] += of_run->runs[i];
}

int sim_sometimes_find(const char *text)
{
    for (size_t i = 0; i < states_n(); i++)
        if (strcmp(states[i].text, text) == 0)
            return (int)i;
    return -1;
}

const char *sim_sometimes_text(int position) { return states[position].text; }

struct row {
    uint32_t runs;
    const struct zn_sometimes *state;
};

static int compare_rows(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    if (a->runs != b->runs)
        return a->runs > b->runs ? -1 : 1;
    return strcmp(a->state->text, b->state->text);
}

/* With its directory, wherever the tree was built. */
static const char *short_path(const char *path)
{
    for (const char *src; (src = strstr(path, "src/")) != NULL;)
        path = src + strlen("src/");
    return path;
}

void sim_sometimes_print(const struct sim_sometimes *sum)
{
    struct row rows[SIM_SOMETIMES_MAX];
    size_t reached_n = 0;
    for (size_t i = 0; i < states_n(); i++) {
        rows[i] = (struct row){sum->runs[i], &states[i]};
        reached_n += sum->runs[i] > 0;
    }
    qsort(rows, states_n(), sizeof *rows, compare_rows);
    printf("%7s  %-24s %s\n", "seeds", "in", "sometimes");
    for (const struct row *row = rows; row < rows + states_n(); row++) {
        if (row->runs > 0)
            printf("%7u", row->runs);
        else
            printf("%7s", "NONE");
        printf("  %-24s %s\n", short_path(row->state->file), row->state->text);
    }
    printf("%zu of %zu rare states reached\n", reached_n, states_n());
}
