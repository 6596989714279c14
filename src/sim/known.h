/* SPDX-License-Identifier: MIT */
/*
 * The expected failures: defects that are known and not fixed yet.
 *
 * No check knows of them. A check fails as always, and then this list is asked whether the
 * circumstances are those of a known defect. Each entry has a plan, tests/system/known/NAME.txt,
 * which has to show it: so an entry cannot outlive its defect. With the fix, delete the entry, and
 * move its plan to tests/system/.
 */
#ifndef ZN_SIM_KNOWN_H
#define ZN_SIM_KNOWN_H

#include "sim/verdict.h"

#define SIM_KNOWN_MAX 32 /* bits of sim_outcome.known */

struct sim_known {
    const char *name;
    bool (*matches)(const struct sim_violation *violation);
    bool run_goes_on;
};

extern const struct sim_known sim_known[];
extern const size_t sim_known_n;

/* NULL: the defect is new. */
const struct sim_known *sim_known_match(const struct sim_violation *violation);

#endif
