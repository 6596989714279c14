/* SPDX-License-Identifier: MIT */
/*
 * Which groups of a node get a turn. A turn of the loop costs nothing for those that get none, so a
 * node may have a thousand.
 *
 * A group is due when something has happened to it, when one of its jobs has ended, or at the time
 * that its last turn has asked for. Groups take their turns in the order of their slots.
 */
#ifndef ZN_RUNTIME_SCHEDULE_H
#define ZN_RUNTIME_SCHEDULE_H

#include <stdatomic.h>

#include "base/bitmap.h"
#include "base/heap.h"
#include "base/index.h"

struct zmqnet_raft;

/* A gate limits how many shards of a node take, or load, a snapshot at the same time. */
enum zn_gate { ZN_GATE_SNAPSHOT, ZN_GATE_LOAD, ZN_GATES };

struct zn_schedule {
    struct zmqnet_raft *at[ZN_GROUPS_MAX]; /* by slot; a detached one gets no turn */
    struct zn_bitmap all;
    struct zn_index by_name;
    struct zn_heap timers;
    struct zn_bitmap due;
    struct zn_bitmap polled;     /* get a turn whenever the loop has one */
    struct zn_bitmap backlogged; /* may have messages that wait for a connection (outbox.h) */
    struct {
        struct zn_bitmap inside, waiting;
    } gates[ZN_GATES];

    /* For any thread. */
    atomic_bool has_signals;
    atomic_ullong signalled[ZN_BITMAP_WORDS];
};

/* `schedule` must be zeroed. Returns 0 or ZMQNET_ENOMEM; it may be closed in either case. */
int zn_schedule_open(struct zn_schedule *schedule);
void zn_schedule_close(struct zn_schedule *schedule);

/* Gives the group a slot, and makes it due. group->groups must be set, and have a free slot. */
void zn_schedule_add(struct zmqnet_raft *group);
/* Frees the group's slot. None of its workers may have a job. */
void zn_schedule_remove(struct zmqnet_raft *group);

/* Both skip detached groups, and return NULL if they find no group. */
struct zmqnet_raft *zn_schedule_find(const struct zn_schedule *schedule, uint64_t name_hash);
struct zmqnet_raft *zn_schedule_next(const struct zn_schedule *schedule, int first_slot);
#define ZN_GROUPS_EACH(group, schedule)                                                            \
    for (struct zmqnet_raft *group = zn_schedule_next(schedule, 0); group;                         \
         group = zn_schedule_next(schedule, (int)group->timer.tag + 1))

/* In the loop: makes the group due for a turn, and updates group->now_us. */
void zn_schedule_turn(struct zmqnet_raft *group);
/* From any thread: makes the group due for a turn, and wakes the loop. */
void zn_schedule_signal(struct zmqnet_raft *group);

/* Returns whether the group may pass the gate. Only a shard can be refused, and it then gets a turn
 * when another one leaves. Entering and leaving are idempotent. */
bool zn_schedule_enter(struct zmqnet_raft *group, enum zn_gate gate);
void zn_schedule_leave(struct zmqnet_raft *group, enum zn_gate gate);
bool zn_schedule_is_waiting(const struct zmqnet_raft *group, enum zn_gate gate);

/* The slots that have their turn now. */
struct zn_bitmap zn_schedule_take_due(struct zn_schedule *schedule, uint64_t now_us);
/* Ends a group's turn. `next_us` is when it needs the next one; or UINT64_MAX. */
void zn_schedule_end_turn(struct zmqnet_raft *group, uint64_t next_us, bool is_polled);
/* After the turns of all groups: when the next group is due. */
uint64_t zn_schedule_next_us(const struct zn_schedule *schedule);

#endif
