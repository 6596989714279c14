/* SPDX-License-Identifier: MIT */
/*
 * Two ways in which the library helps the whole-system simulator (docs/internals/simulator.md).
 * Only the simulator's objects are compiled with ZN_SIMULATION. In all other builds, both macros
 * generate no code.
 *
 *     ZN_SOMETIMES(reader->is_torn, "a start finds a torn record");
 *
 * marks a rare state, as the "sometimes" assertions of Antithesis do. A campaign counts the seeds
 * that reach it. The condition must have no side effect.
 *
 *     if (ZN_BUGGIFY(SMALLEST_BATCH))
 *         return 1;
 *
 * takes a path that is rare but legal, as BUGGIFY does in FoundationDB: every guarantee but
 * progress has to hold however often it is true. A step of the plan turns it on.
 */
#ifndef ZN_BASE_SIMULATION_H
#define ZN_BASE_SIMULATION_H

/* The kinds of ZN_BUGGIFY(). The columns are the name, the name of the plan step that enables the
 * kind, and one_in_max. An enabled kind is true in one of N calls, where the seed chooses N up to
 * one_in_max. */
#define ZN_BUGGIFY_KINDS(X)                                                                        \
    X(NEEDLESS_SNAPSHOT, "needless-snapshots", 200)                                                \
    X(NEEDLESS_ELECTION, "needless-elections", 200)                                                \
    X(NEEDLESS_TRANSFER, "needless-transfers", 200)                                                \
    X(NEEDLESS_MOVE, "needless-moves", 2)                                                          \
    X(NEEDLESS_CHANGE, "needless-changes", 40)                                                     \
    X(NEEDLESS_RETRY, "needless-retries", 20)                                                      \
    X(NEEDLESS_REFUSAL, "needless-refusals", 20)                                                   \
    X(STEP_DOWN_AFTER_APPEND, "step-downs", 30)                                                    \
    X(STEP_DOWN_AFTER_CHANGE, "step-downs-in-changes", 3)                                          \
    X(REPEATED_MESSAGE, "repeated-messages", 20)                                                   \
    X(LOST_MESSAGE, "lost-messages", 40)                                                           \
    X(SMALLEST_BATCH, "smallest-batches", 3)                                                       \
    X(EARLY_EVICTION, "early-evictions", 8)                                                        \
    X(DEEP_PROBE, "deep-probes", 3)                                                                \
    X(SHORT_SEGMENT, "short-segments", 3)

enum zn_buggify {
#define ZN_BUGGIFY_ENUM(name, text, one_in_max) ZN_BUGGIFY_##name,
    ZN_BUGGIFY_KINDS(ZN_BUGGIFY_ENUM)
#undef ZN_BUGGIFY_ENUM
        ZN_BUGGIFY_KINDS_N
};

/* One use of ZN_SOMETIMES(). The linker gathers these structs in an array, so the simulator also
 * knows the states that no run reaches. */
struct zn_sometimes {
    const char *file, *text;
};

/* The simulator defines these two functions. */
void sim_sometimes_reached(const struct zn_sometimes *state);
bool sim_buggify(enum zn_buggify kind);

#ifdef ZN_SIMULATION
#define ZN_SOMETIMES(condition, text)                                                              \
    do {                                                                                           \
        static struct zn_sometimes rare_state                                                      \
            __attribute__((used, section("zn_sometimes"))) = {__FILE__, text};                     \
        if (condition)                                                                             \
            sim_sometimes_reached(&rare_state);                                                    \
    } while (0)
#define ZN_BUGGIFY(kind) sim_buggify(ZN_BUGGIFY_##kind)
#else
#define ZN_SOMETIMES(condition, text) ((void)sizeof(condition))
#define ZN_BUGGIFY(kind) false
#endif

#endif
