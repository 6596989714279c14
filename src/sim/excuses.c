/* SPDX-License-Identifier: MIT */
#include "sim/excuses.h"

#include "base/units.h"
#include "sim/world.h"

static_assert(SIM_CLAUSES_N <= 64, "a reason has one bit for each clause");

enum asks { ALWAYS, IF_VIOLATED };
enum kind { EVENT, SETTING };

static const struct {
    enum asks asks;
    uint64_t aftermath_us;
} clauses[] = {
#define X(name, check, asks, aftermath_s, text) {asks, (aftermath_s)*ZN_SECOND},
    SIM_CLAUSES(X)
#undef X
};

static const struct {
    enum kind kind;
    const char *text;
    uint64_t clauses;
} reasons[] = {
#define X(name, kind, text, clauses) {kind, text, clauses},
    SIM_REASONS(X)
#undef X
};

/* When the latest excuses for one reason end or have ended. 0 means that there has been none. An
 * excuse begins when it is made, so its end is all that a check needs to know. */
static struct ends {
    uint64_t everywhere_us;
    uint64_t at_host_us[SIM_HOSTS_MAX];
    uint64_t latest_us; /* the maximum of the other fields */
} ends[SIM_REASONS_N];

static bool was_asked[SIM_CLAUSES_N];
static struct sim_excuse_times measured;
static uint64_t measured_until_us;

/* Returns when an excuse that ends at `end_us` stops suspending the clause; 0 if it never does. */
static uint64_t off_until_us(size_t clause, size_t reason, uint64_t end_us)
{
    if (end_us == 0 || !(reasons[reason].clauses >> clause & 1))
        return 0;
    return end_us == SIM_UNTIL_ENDED ? end_us : end_us + clauses[clause].aftermath_us;
}

/* Runs before each change of `ends`. So no excuse has begun since the previous call, and a clause
 * was off from then until the last of its excuses ran out. */
static void measure()
{
    uint64_t from_us = measured_until_us;
    measured_until_us = sim_now_us();
    for (size_t clause = 0; clause < SIM_CLAUSES_N && from_us < measured_until_us; clause++) {
        uint64_t longest_us = 0;
        for (size_t reason = 0; reason < SIM_REASONS_N; reason++) {
            uint64_t until_us = off_until_us(clause, reason, ends[reason].latest_us);
            if (until_us <= from_us)
                continue;
            uint64_t off_us = sim_min(until_us, measured_until_us) - from_us;
            measured.clauses[clause].reasons_us[reason] += off_us;
            longest_us = sim_max(longest_us, off_us);
        }
        measured.clauses[clause].off_us += longest_us;
    }
}

static uint64_t *end_of(enum sim_reason reason, const struct sim_host *host)
{
    return host ? &ends[reason].at_host_us[host->number] : &ends[reason].everywhere_us;
}

static void set_end(enum sim_reason reason, const struct sim_host *host, uint64_t end_us)
{
    measure();
    *end_of(reason, host) = sim_max(end_us, 1); /* 0 would mean that there was none */
    struct ends *all = &ends[reason];
    all->latest_us = all->everywhere_us;
    for (size_t i = 0; i < SIM_HOSTS_MAX; i++)
        all->latest_us = sim_max(all->latest_us, all->at_host_us[i]);
}

void sim_excuse(enum sim_reason reason, const struct sim_host *host, uint64_t until_us)
{
    if (until_us != 0 && until_us >= sim_now_us() && until_us >= *end_of(reason, host))
        set_end(reason, host, until_us);
}

void sim_excuse_end(enum sim_reason reason, const struct sim_host *host)
{
    if (*end_of(reason, host) > sim_now_us())
        set_end(reason, host, sim_now_us());
}

bool sim_is_excused(enum sim_clause clause, const struct sim_host *host, uint64_t since_us)
{
    was_asked[clause] = true;
    for (size_t reason = 0; reason < SIM_REASONS_N; reason++) {
        const struct ends *all = &ends[reason];
        uint64_t end_us =
            host ? sim_max(all->everywhere_us, all->at_host_us[host->number]) : all->latest_us;
        if (off_until_us(clause, reason, end_us) > since_us)
            return true;
    }
    return false;
}

void sim_excuses_measure(struct sim_excuse_times *times)
{
    measure();
    *times = (struct sim_excuse_times){};
    for (size_t clause = 0; clause < SIM_CLAUSES_N; clause++) {
        if (clauses[clause].asks == ALWAYS && !was_asked[clause])
            continue;
        times->clauses[clause] = measured.clauses[clause];
        times->clauses[clause].evaluated_us = sim_now_us();
    }
}

const char *sim_excuses_find_unended()
{
    for (size_t reason = 0; reason < SIM_REASONS_N; reason++)
        if (reasons[reason].kind == EVENT && ends[reason].latest_us == SIM_UNTIL_ENDED)
            return reasons[reason].text;
    return nullptr;
}

const char *sim_reason_text(enum sim_reason reason) { return reasons[reason].text; }
