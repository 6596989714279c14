/* SPDX-License-Identifier: MIT */
#include "log/actor/schedule.h"

#include "base/names.h"
#include <assert.h>

#include "base/simulation.h"
#include "log/actor/limits.h"
#include "log/actor/runtime.h"
#include "os/entropy.h"
#include "os/poller.h"

/* Connections may take seven eighths of the descriptors. Snapshots may take half of the rest. */
#define FORK_FDS_DIVISOR 16

int zn_schedule_open(struct zn_schedule *schedule)
{
    uint64_t fds_n = zn_fd_limit() / FORK_FDS_DIVISOR + 1;
    schedule->gates[ZN_GATE_SNAPSHOT].inside_max = ZN_SHARD_SNAPSHOTS_MAX;
    schedule->gates[ZN_GATE_FORK].inside_max =
        fds_n < ZN_FORK_SHARDS_MAX ? (uint32_t)fds_n : ZN_FORK_SHARDS_MAX;
    schedule->gates[ZN_GATE_LOAD].inside_max = ZN_SHARD_LOADS_MAX;
    int rc = zn_heap_init(&schedule->timers, ZN_GROUPS_MAX);
    return rc != 0 ? rc : zn_index_init(&schedule->by_name, ZN_GROUPS_MAX, zn_rand_incarnation());
}

void zn_schedule_close(struct zn_schedule *schedule)
{
    zn_index_free(&schedule->by_name);
    zn_heap_free(&schedule->timers);
}

/* ---- slots ---- */

static int slot_of(const struct zn_actor *actor) { return (int)actor->timer.tag; }

void zn_schedule_add(struct zn_actor *actor, struct zn_runtime *runtime)
{
    struct zn_schedule *schedule = &runtime->schedule;
    actor->runtime = runtime;
    int slot = 0;
    while (slot < ZN_GROUPS_MAX && schedule->at[slot])
        slot++;
    assert(slot < ZN_GROUPS_MAX);
    schedule->at[slot] = actor;
    zn_timer_init(&actor->timer, (uint32_t)slot);
    zn_index_put(&schedule->by_name, (uint32_t)slot, actor->name_hash, 0);
    zn_bitmap_put(&schedule->all, slot, true);
    zn_bitmap_put(&schedule->due, slot, true);
}

void zn_schedule_remove(struct zn_actor *actor)
{
    struct zn_schedule *schedule = &actor->runtime->schedule;
    int slot = slot_of(actor);
    assert(schedule->at[slot] == actor);
    zn_schedule_end_turn(actor, UINT64_MAX, false);
    for (int gate = 0; gate < ZN_GATES; gate++) {
        zn_bitmap_put(&schedule->gates[gate].inside, slot, false);
        zn_bitmap_put(&schedule->gates[gate].waiting, slot, false);
    }
    zn_index_del(&schedule->by_name, (uint32_t)slot);
    zn_bitmap_put(&schedule->all, slot, false);
    zn_bitmap_put(&schedule->backlogged, slot, false);
    schedule->at[slot] = NULL;
}

/* Of several actors with one name, only the one that was added last can be open. */
struct zn_actor *zn_schedule_find(const struct zn_schedule *schedule, uint64_t name_hash)
{
    uint32_t slot = zn_index_find(&schedule->by_name, name_hash, 0);
    return slot == ZN_INDEX_NONE || schedule->at[slot]->is_detached ? NULL : schedule->at[slot];
}

struct zn_actor *zn_schedule_next(const struct zn_schedule *schedule, int first_slot)
{
    int slot = zn_bitmap_next(&schedule->all, first_slot);
    while (slot >= 0 && schedule->at[slot]->is_detached)
        slot = zn_bitmap_next(&schedule->all, slot + 1);
    return slot < 0 ? NULL : schedule->at[slot];
}

/* ---- turns ---- */

void zn_schedule_turn(struct zn_actor *actor)
{
    if (!actor->runtime || zn_actor_is_in_worker(actor))
        return; /* the actor is being opened, or gets no more turns */
    actor->now_us = zn_node_now_us(actor->node);
    zn_bitmap_put(&actor->runtime->schedule.due, slot_of(actor), true);
}

bool zn_schedule_is_alone(const struct zn_actor *actor)
{
    ZN_ACTORS_EACH(other, &actor->runtime->schedule)
    {
        if (other != actor && !zn_name_is_system_log(other->options->name) &&
            !zn_name_is_system_log(actor->options->name))
            return false;
    }
    return true;
}

void zn_schedule_signal(struct zn_actor *actor)
{
    struct zn_schedule *schedule = &actor->runtime->schedule;
    int slot = slot_of(actor);
    atomic_fetch_or(&schedule->signalled[slot / 64], UINT64_C(1) << slot % 64);
    if (!atomic_exchange(&schedule->has_signals, true))
        zn_node_wake(actor->node);
}

static bool is_full(const struct zn_schedule *schedule, enum zn_gate gate)
{
    return zn_bitmap_count(&schedule->gates[gate].inside) >= schedule->gates[gate].inside_max;
}

bool zn_schedule_is_waiting(const struct zn_actor *actor, enum zn_gate gate)
{
    const struct zn_schedule *schedule = &actor->runtime->schedule;
    return zn_bitmap_has(&schedule->gates[gate].waiting, slot_of(actor)) && is_full(schedule, gate);
}

bool zn_schedule_enter(struct zn_actor *actor, enum zn_gate gate)
{
    struct zn_bitmap *inside = &actor->runtime->schedule.gates[gate].inside;
    if (zn_bitmap_has(inside, slot_of(actor)))
        return true;
    bool has_room = !is_full(&actor->runtime->schedule, gate);
    ZN_SOMETIMES(!has_room, "a shard waits for the snapshots of others");
    zn_bitmap_put(inside, slot_of(actor), has_room);
    zn_bitmap_put(&actor->runtime->schedule.gates[gate].waiting, slot_of(actor), !has_room);
    return has_room;
}

/* Wakes the next waiting actor, round-robin so that none starves. If that actor no longer needs the
 * gate, the others try again at their next heartbeat. */
void zn_schedule_leave(struct zn_actor *actor, enum zn_gate gate)
{
    struct zn_schedule *schedule = &actor->runtime->schedule;
    struct zn_bitmap *waiting = &schedule->gates[gate].waiting;
    if (!zn_bitmap_has(&schedule->gates[gate].inside, slot_of(actor)))
        return;
    zn_bitmap_put(&schedule->gates[gate].inside, slot_of(actor), false);
    int next = zn_bitmap_next(waiting, slot_of(actor));
    if (next < 0)
        next = zn_bitmap_next(waiting, 0);
    if (next < 0)
        return;
    zn_bitmap_put(waiting, next, false);
    zn_bitmap_put(&schedule->due, next, true);
}

struct zn_bitmap zn_schedule_take_due(struct zn_schedule *schedule, uint64_t now_us)
{
    struct zn_bitmap due = schedule->due;
    schedule->due = (struct zn_bitmap){0};
    if (!zn_bitmap_is_empty(&schedule->polled))
        zn_bitmap_add_all(&due, &schedule->polled);
    for (const struct zn_timer *timer; (timer = zn_heap_pop_due(&schedule->timers, now_us));)
        zn_bitmap_put(&due, (int)timer->tag, true);
    if (!atomic_load(&schedule->has_signals))
        return due;
    atomic_store(&schedule->has_signals, false);
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        if (atomic_load(&schedule->signalled[w]) != 0)
            due.words[w] |= atomic_exchange(&schedule->signalled[w], 0);
    return due;
}

void zn_schedule_end_turn(struct zn_actor *actor, uint64_t next_us, bool is_polled)
{
    struct zn_schedule *schedule = &actor->runtime->schedule;
    /* The turn has already handled whatever it scheduled for its own actor. */
    zn_bitmap_put(&schedule->due, slot_of(actor), false);
    zn_bitmap_put(&schedule->polled, slot_of(actor), is_polled);
    if (next_us == UINT64_MAX)
        zn_timer_clear(&schedule->timers, &actor->timer);
    else if (next_us != actor->timer.at_us || !zn_timer_is_set(&actor->timer))
        zn_timer_set(&schedule->timers, &actor->timer, next_us);
}

void zn_schedule_poll(struct zn_actor *actor, uint64_t latest_us)
{
    struct zn_schedule *schedule = &actor->runtime->schedule;
    zn_bitmap_put(&schedule->polled, slot_of(actor), true);
    if (!zn_timer_is_set(&actor->timer) || latest_us < actor->timer.at_us)
        zn_timer_set(&schedule->timers, &actor->timer, latest_us);
}

uint64_t zn_schedule_next_us(const struct zn_schedule *schedule)
{
    return zn_bitmap_is_empty(&schedule->due) ? zn_heap_next_us(&schedule->timers) : 0;
}
