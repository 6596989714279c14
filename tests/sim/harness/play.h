/* SPDX-License-Identifier: MIT */
/*
 * The command line of both simulators: tests/sim/mesh plays the mesh, tests/sim/raft the replicated log.
 *
 *     main.c         options
 *     queue.c        the coming events
 *     transcript.c   commands in, trace lines out
 *     random.c       plays the schedules of many seeds
 *     shrink.c       a failing schedule becomes a short transcript
 */
#ifndef ZN_TESTS_PLAY_H
#define ZN_TESTS_PLAY_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* Commands, a line each. */
struct schedule {
    char **lines;
    size_t n;
};

void schedule_add(struct schedule *l, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* ---- what a simulator brings ---- */

struct sim;

struct play_simulator {
    /* Without a cluster: a command makes it. `trace` may be NULL. */
    struct sim *(*open)(FILE *trace);
    void (*close)(struct sim *s);
    /* Returns NULL, or what is wrong with the line. */
    const char *(*obey)(struct sim *s, const char *line);
    /* The rule that was broken, or NULL. */
    const char *(*failure)(const struct sim *s);
    /* After a whole random schedule: NULL, or why the run has tested too little. The rules say only
     * what must not happen, so a run in which nothing happens would break none of them. */
    const char *(*lack_of_progress)(const struct sim *s);
    struct schedule (*schedule)(uint64_t seed, bool hour);
    bool has_hours; /* schedules of an hour of virtual time, beside those of some seconds */
};

extern const struct play_simulator sim_simulator,
    log_simulator;                             /* tests/sim/mesh, tests/sim/raft */
extern const struct play_simulator *play_with; /* the one that plays */

/* ---- queue.c ---- */

/* Adds capacity for one more item to an array that has n, and was made here. Returns the array. */
void *play_grow(void *items, size_t n, size_t item_bytes);

/* The earliest event stands first. Those of the same time keep their order, so that a run can be
 * repeated. */
struct play_queue {
    struct play_due {
        uint64_t at_us, order;
        void *event;
    } * at;
    size_t n;
    uint64_t order;
};

void play_queue_put(struct play_queue *q, uint64_t at_us, void *event);
/* The earliest; there is one. */
void *play_queue_take(struct play_queue *q);

/* ---- main.c, transcript.c, random.c, shrink.c ---- */

/* main() of a simulator. */
int play_main(int argc, char **argv);

/* Compares the traces of a transcript, or writes them again. False: another trace, a broken rule, a
 * wrong command. */
bool play_transcript(const char *path, bool regen);

struct random_options {
    uint64_t start, seeds, jobs;
    bool hour;
    uint64_t failed_max, shrunk_max; /* ends after so many failures, and shrinks the first ones */
    const char *out;                 /* directory of the transcripts */
};

/* Returns the exit code of the program. */
int play_random(const struct random_options *o);
/* Plays one seed, with its commands in the trace. */
int play_seed(uint64_t seed, bool hour);
/* Plays until a rule is broken. Returns the simulation, to be freed. */
struct sim *play_schedule(const struct schedule *l, FILE *trace);
/* Leaves out what a failure does not need, and writes the rest as a transcript. */
void play_shrink(const struct schedule *all, const char *path);

#endif
