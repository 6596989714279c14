/* SPDX-License-Identifier: MIT */
/*
 * Lets one fork() save many states. A fork() takes time in proportion to the memory of the whole
 * process, so a node with many logs or shards cannot afford one for each.
 *
 * 1. An actor whose snapshot file is ready says that it is *due*. Its callbacks continue to run.
 * 2. The forker opens when all actors inside ZN_GATE_FORK are due, or after ZN_FORK_PATIENCE_US.
 *    It does not wait for actors that are *blocked*, because their files wait for disk space.
 * 3. Each due actor then *joins* between two runs of its applier. From then on, no callback of that
 *    actor runs until the process has forked.
 * 4. The forker forks when all due actors have joined, or 10 ms after the first one. An actor whose
 *    callback takes longer stays due for the next fork(), so it delays no other actor.
 * 5. The child saves the states one after the other (child.h). If it is slow or stuck, the forker
 *    withdraws states that are still waiting there. Their actors begin again with step 1.
 *
 * All functions are for the loop, unless they say otherwise.
 */
#ifndef ZN_LOG_APPLY_FORKER_H
#define ZN_LOG_APPLY_FORKER_H

#include "log/actor/limits.h"
#include "log/actor/schedule.h"
#include "log/apply/capture.h"

struct zn_forker {
    struct zn_schedule *schedule;
    zmqnet_node *node;
    struct zn_worker worker;
    struct zn_job job;

    enum { ZN_FORKER_CLOSED, ZN_FORKER_OPEN, ZN_FORKER_FORKING } state;
    /* The slots of the actors that wait for a fork() (step 1), and have not joined yet. */
    struct zn_bitmap due;
    struct zn_bitmap blocked;
    uint64_t wait_end_us; /* when the wait of step 2 or 4 ends; UINT64_MAX if nobody waits */

    /* In ZN_FORKER_FORKING, the next three fields belong to the job. */
    struct zn_capture *joined[ZN_FORK_SHARDS_MAX];
    uint32_t joined_n;
    /* The record for the next child process. It is allocated before the forker opens. */
    struct zn_forked *new_child;

    struct zn_forked *children; /* a list of the children that have not exited */
    /* Until this time a clean stop is waiting for snapshots, so a child counts as stuck sooner. */
    uint64_t hurry_end_us;
};

/* The threads of `pool` call fork(), so the pool must outlive the forker. Cannot fail. */
void zn_forker_open(struct zn_forker *forker, zmqnet_node *node, struct zn_schedule *schedule,
                    struct zn_pool *pool);

/* These record whether an actor is due (step 1), and whether it is blocked (step 2). */
void zn_forker_set_due(struct zn_forker *forker, const struct zn_actor *actor, bool is_due);
void zn_forker_set_blocked(struct zn_forker *forker, const struct zn_actor *actor, bool is_blocked);
/* Tells the forker that a clean stop needs its snapshots by `until_us`, so that the forker abandons
 * stuck children sooner. */
void zn_forker_hurry(struct zn_forker *forker, uint64_t until_us);
/* These implement step 3: while zn_forker_is_open() returns true, a due actor calls
 * zn_forker_join() to have its state captured by the next fork(). A due actor gets a turn when the
 * forker opens. After it has joined, it gets another turn with capture->has_forked set. */
bool zn_forker_is_open(const struct zn_forker *forker);
void zn_forker_join(struct zn_forker *forker, struct zn_capture *capture);

/* Call in each turn of the loop, after the actors' turns. Returns the time at which the forker next
 * needs a turn, or UINT64_MAX. */
uint64_t zn_forker_turn(struct zn_forker *forker, uint64_t now_us);

/* Waits until the states of all actors that have joined are forked. Call it when the loop ends,
 * before the appliers end. */
void zn_forker_end(struct zn_forker *forker);
/* In any thread, after the appliers are closed: kills the children, and waits for them. */
void zn_forker_close(struct zn_forker *forker);

#endif
