/* SPDX-License-Identifier: MIT */
#include "sim/excuse_report.h"

#include <stdio.h>

#include "sim/verdict.h"

static const struct {
    enum sim_check check;
    const char *text;
} clauses[] = {
#define X(name, check, asks, aftermath_s, text) {SIM_CHECK_##check, text},
    SIM_CLAUSES(X)
#undef X
};

static const enum sim_check checks[] = {
#define X(name, text) SIM_CHECK_##name,
    SIM_CHECKS(X)
#undef X
};

void sim_excuse_report_add(struct sim_excuse_times *sum, const struct sim_excuse_times *of_run)
{
    for (size_t clause = 0; clause < SIM_CLAUSES_N; clause++) {
        struct sim_clause_times *to = &sum->clauses[clause];
        const struct sim_clause_times *from = &of_run->clauses[clause];
        to->evaluated_us += from->evaluated_us;
        to->off_us += from->off_us;
        for (size_t reason = 0; reason < SIM_REASONS_N; reason++)
            to->reasons_us[reason] += from->reasons_us[reason];
    }
}

static void print_share(uint64_t part_us, uint64_t whole_us)
{
    if (whole_us == 0)
        printf("%7s  ", "-");
    else
        printf("%5.1f %%  ", 100.0 * (double)part_us / (double)whole_us);
}

static void print_clause(size_t clause, const struct sim_clause_times *times, uint64_t total_us)
{
    uint64_t absent_us = total_us - times->evaluated_us;
    print_share(absent_us + times->off_us, total_us);
    print_share(times->off_us, times->evaluated_us);
    printf("%s: %s\n", sim_check_name(clauses[clause].check), clauses[clause].text);
    if (absent_us > 0) {
        print_share(absent_us, total_us);
        print_share(0, 0);
        printf("    the run never evaluates this\n");
    }
    for (enum sim_reason reason = 0; reason < SIM_REASONS_N; reason++) {
        if (times->reasons_us[reason] == 0)
            continue;
        print_share(times->reasons_us[reason], total_us);
        print_share(times->reasons_us[reason], times->evaluated_us);
        printf("    %s\n", sim_reason_text(reason));
    }
}

void sim_excuse_report_print(const struct sim_excuse_times *sum, uint64_t total_us)
{
    printf("The share of time for which each check was off, in all runs and in the runs that "
           "evaluate it:\n%7s  %7s  check, and reasons\n",
           "all", "those");
    for (size_t i = 0; i < SIM_COUNT(checks); i++)
        for (size_t clause = 0; clause < SIM_CLAUSES_N; clause++)
            if (clauses[clause].check == checks[i])
                print_clause(clause, &sum->clauses[clause], total_us);
    printf("The other checks have no excuses, but not every run evaluates them.\n\n");
}
