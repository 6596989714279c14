/* SPDX-License-Identifier: MIT */
/*
 * Decides which actors of a node get a turn. An actor that gets no turn adds no cost to a turn of
 * the loop, so a node may have a thousand actors.
 *
 * An actor is due when something has happened to it, when one of its jobs has ended, or at the time
 * that its last turn has asked for. Actors take their turns in the order of their slots.
 */
#ifndef ZN_LOG_ACTOR_SCHEDULE_H
#define ZN_LOG_ACTOR_SCHEDULE_H

#include <stdatomic.h>

#include "base/heap.h"
#include "base/index.h"
#include "log/actor/actor.h"
#include "mesh/peers/bitmap.h"
#include "mesh/peers/limits.h"

/* A gate limits how many groups of a node take, or load, a snapshot at the same time. Groups that
 * share a fork() for their snapshots pass ZN_GATE_FORK instead of ZN_GATE_SNAPSHOT. */
enum zn_gate { ZN_GATE_SNAPSHOT, ZN_GATE_FORK, ZN_GATE_LOAD, ZN_GATES };

struct zn_schedule {
    /* The actors, by slot. A detached actor gets no turn. */
    struct zn_actor *at[ZN_GROUPS_MAX];
    struct zn_bitmap all;
    struct zn_index by_name;
    struct zn_heap timers;
    struct zn_bitmap due;
    struct zn_bitmap polled; /* the actors that get a turn in every turn of the loop */
    /* The actors that may have messages queued on a connection (log/group/outbox.h). */
    struct zn_bitmap backlogged;
    struct {
        struct zn_bitmap inside, waiting;
        uint32_t inside_max;
    } gates[ZN_GATES];

    /* The slots of the actors that zn_schedule_signal() has made due, and whether there are any.
     * Any thread may use these two fields. */
    atomic_bool has_signals;
    atomic_ullong signalled[ZN_BITMAP_WORDS];
};

/* Initializes a schedule, which must be zeroed. Returns 0 or ZMQNET_ENOMEM. The schedule may be
 * closed in either case. */
int zn_schedule_open(struct zn_schedule *schedule);
void zn_schedule_close(struct zn_schedule *schedule);

/* Gives the actor a slot in the schedule of this runtime, which must have a free one, and makes
 * the actor due. */
void zn_schedule_add(struct zn_actor *actor, struct zn_runtime *runtime);
/* Frees the actor's slot. None of its workers may have a job. */
void zn_schedule_remove(struct zn_actor *actor);

/* Both skip detached actors, and return NULL if they find no actor. */
struct zn_actor *zn_schedule_find(const struct zn_schedule *schedule, uint64_t name_hash);
struct zn_actor *zn_schedule_next(const struct zn_schedule *schedule, int first_slot);
#define ZN_ACTORS_EACH(actor, schedule)                                                            \
    for (struct zn_actor *actor = zn_schedule_next(schedule, 0); actor;                            \
         actor = zn_schedule_next(schedule, (int)actor->timer.tag + 1))

/* Returns whether the node runs no other log, and no shard. */
bool zn_schedule_is_alone(const struct zn_actor *actor);

/* In the loop: makes the actor due for a turn, and updates actor->now_us. */
void zn_schedule_turn(struct zn_actor *actor);
/* From any thread: makes the actor due for a turn, and wakes the loop. */
void zn_schedule_signal(struct zn_actor *actor);

/* Returns whether the actor may pass the gate. An actor that is refused gets a turn when another
 * one leaves. Entering and leaving are idempotent. */
bool zn_schedule_enter(struct zn_actor *actor, enum zn_gate gate);
void zn_schedule_leave(struct zn_actor *actor, enum zn_gate gate);
bool zn_schedule_is_waiting(const struct zn_actor *actor, enum zn_gate gate);

/* Returns the slots of the actors whose turn is due now. */
struct zn_bitmap zn_schedule_take_due(struct zn_schedule *schedule, uint64_t now_us);
/* Ends an actor's turn. `next_us` is when the actor needs its next turn, or UINT64_MAX. */
void zn_schedule_end_turn(struct zn_actor *actor, uint64_t next_us, bool is_polled);
/* Gives the actor a turn in every turn of the loop, and at `latest_us` at the latest. Call it after
 * zn_schedule_end_turn(). */
void zn_schedule_poll(struct zn_actor *actor, uint64_t latest_us);
/* Returns the time at which the next actor is due. Call it after the turns of all actors. */
uint64_t zn_schedule_next_us(const struct zn_schedule *schedule);

#endif
