/* SPDX-License-Identifier: MIT */
#include "sim/releases.h"

#include <assert.h>

#define INDEXES_MAX 2

static struct sim_release releases[SIM_RELEASES_MAX] = {{.version = 1, .fields = 1}};
static unsigned releases_n = 1;

struct sim_release *sim_release_of(unsigned number)
{
    assert(number < releases_n);
    return &releases[number];
}

unsigned sim_releases_count(void) { return releases_n; }

static struct sim_release *add_successor(const struct sim_release *previous)
{
    assert(releases_n < SIM_RELEASES_MAX);
    releases[releases_n] = (struct sim_release){
        .number = releases_n,
        .version = previous->version,
        .fields = previous->fields | UINT64_C(1) << releases_n,
        .indexes = previous->indexes,
        .skips_backup = sim_one_in(8),
    };
    return &releases[releases_n++];
}

static void add_index(struct sim_release *release, enum sim_index_kind kind)
{
    if (kind == SIM_INDEX_NONE)
        return;
    if (__builtin_popcountll(release->indexes) == INDEXES_MAX)
        release->indexes &= release->indexes - 1; /* drops the oldest one */
    release->indexes |= UINT64_C(1) << release->number;
    release->own_index = kind;
}

static void add_migrations(struct sim_release *release, uint32_t n)
{
    release->version += n;
    add_index(release, sim_random_below(SIM_INDEX_UNIQUE_TAG + 1));
}

static void add_flaw(struct sim_release *release, enum sim_flaw flaw, uint32_t attempts_n)
{
    add_migrations(release, flaw == SIM_FLAW_FORGETS_WORK ? 2 : 1 + sim_random_below(2));
    release->flaw = flaw;
    release->flawed_log = sim_random_below(sim_world.plan->logs);
    release->flawed_attempts_n = attempts_n;
}

struct sim_release *sim_release_new(const struct sim_release *previous, enum sim_release_kind kind)
{
    struct sim_release *release = add_successor(previous);
    switch (kind) {
    case SIM_RELEASE_MIGRATES: add_migrations(release, 1); break;
    case SIM_RELEASE_SKIPS: add_migrations(release, 2 + sim_random_below(3)); break;
    case SIM_RELEASE_FLAKY:
        add_flaw(release, SIM_FLAW_FAILS + sim_random_below(4), 1 + sim_random_below(2));
        break;
    case SIM_RELEASE_FAILS: add_flaw(release, SIM_FLAW_FAILS, SIM_ALWAYS); break;
    case SIM_RELEASE_HANGS: add_flaw(release, SIM_FLAW_HANGS, SIM_ALWAYS); break;
    case SIM_RELEASE_CRASHES: add_flaw(release, SIM_FLAW_CRASHES, SIM_ALWAYS); break;
    case SIM_RELEASE_INVALID: add_flaw(release, SIM_FLAW_INVALID, SIM_ALWAYS); break;
    case SIM_RELEASE_FORGETS_WORK: add_flaw(release, SIM_FLAW_FORGETS_WORK, SIM_ALWAYS); break;
    case SIM_RELEASE_ADDS_INDEX:
        add_index(release, sim_one_in(2) ? SIM_INDEX_TAG : SIM_INDEX_UNIQUE_SERIAL);
        break;
    case SIM_RELEASE_RISKS_DUPLICATES: add_index(release, SIM_INDEX_UNIQUE_TAG); break;
    case SIM_RELEASE_INCOMPATIBLE:
        release->is_incompatible = true;
        add_index(release, sim_random_below(SIM_INDEX_UNIQUE_SERIAL + 1));
        break;
    default: assert(false);
    }
    return release;
}

struct sim_release *sim_release_fix(const struct sim_release *flawed)
{
    struct sim_release *fix = add_successor(flawed);
    fix->skips_backup |= flawed->lacks_space;
    return fix;
}
