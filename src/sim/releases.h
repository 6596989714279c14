/* SPDX-License-Identifier: MIT */
/*
 * The releases of the program that uses the service core. The operator creates them during a run
 * (recipes/rollouts.c), each from its predecessor. Release 0 is the first one.
 *
 * Each release adds one field, and may add one index. Both are known by that release's number, so a
 * set of fields or indexes is a bit mask.
 */
#ifndef ZN_SIM_RELEASES_H
#define ZN_SIM_RELEASES_H

#include "sim/world.h"

#define SIM_RELEASES_MAX 64

enum sim_index_kind {
    SIM_INDEX_NONE,
    SIM_INDEX_TAG,
    SIM_INDEX_UNIQUE_SERIAL, /* the rows always fit it */
    SIM_INDEX_UNIQUE_TAG,    /* the rows often have duplicates, unless this index is in use */
};

/* What goes wrong in the last migration of a release. */
enum sim_flaw {
    SIM_FLAW_NONE,
    SIM_FLAW_FAILS,
    SIM_FLAW_HANGS,
    SIM_FLAW_CRASHES,
    SIM_FLAW_INVALID,      /* its result does not pass the validation */
    SIM_FLAW_FORGETS_WORK, /* it converts no timers, so it succeeds only if there are none */
};

#define SIM_ALWAYS UINT32_MAX

struct sim_release {
    unsigned number;
    uint32_t version;
    uint64_t fields, indexes;
    enum sim_index_kind own_index;
    bool is_incompatible; /* with any stored schema */
    bool skips_backup;

    enum sim_flaw flaw;
    unsigned flawed_log;
    uint32_t flawed_attempts_n; /* the flaw strikes so many times, or SIM_ALWAYS */

    /* What has happened to the release so far, at any replica. */
    uint32_t strikes_n;
    uint64_t struck_us[2]; /* the last strike of its flaw, and the one before */
    bool has_failed, was_refused;
    bool lacks_space; /* a disk that really fills had no room for its backup */
};

struct sim_release *sim_release_of(unsigned number);
/* Returns the release that the log's process runs. */
static inline struct sim_release *sim_release_at(const struct sim_host_log *log)
{
    return sim_release_of(log->host->now.release);
}

unsigned sim_releases_count(void);
/* Returns a successor of `previous`. */
struct sim_release *sim_release_new(const struct sim_release *previous, enum sim_release_kind kind);
/* Returns a release that has the version of `flawed`, but no flaw, and no backup that does not
 * fit. */
struct sim_release *sim_release_fix(const struct sim_release *flawed);

/* Each second migration changes the meaning of the functions, and moves the rows to other keys.
 * Returns the last such migration up to this version, or 0. */
static inline uint32_t sim_since_of(uint32_t version) { return version / 2 * 2; }

#endif
