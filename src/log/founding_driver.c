/* SPDX-License-Identifier: MIT */
#include "log/founding_driver.h"

#include <string.h>

#include "log/internal.h"
#include "log/moves.h"
#include "log/shard.h"
#include "log/shard_map.h"

/* An obstacle is reported only after this time, since every founding has some for a moment. */
#define OBSTACLE_US (3 * ZN_SECOND)
#define RESTORE_REMINDER_US (60 * ZN_SECOND)

void zn_founding_driver_init(struct zn_shards *shards)
{
    const struct zn_metadata *metadata = zn_store_metadata(shards->store);
    struct zn_founding *founding = &shards->founding_driver.founding;
    founding->durable.has_heard = metadata->knows_of_log && metadata->shards_n != 0;
    founding->goal.has_heard = metadata->knows_of_log; /* also if its subdirectory was lost */
    founding->durable.has_run = metadata->shards_have_run;
    if (metadata->shards_n != 0)
        founding->durable.pledge = metadata->pledge;
    founding->storage_id = metadata->storage_id;
    founding->consents = !shards->log->options.replace;
    founding->program = zn_roster_self(&shards->roster)->announced;
    shards->founding_driver.prepared_attempt = founding->durable.pledge.attempt;
}

static void report_obstacle(struct zn_shards *shards, struct zn_obstacle obstacle)
{
    const char *peer = "a replica of an earlier peers file";
    const char *why;
    if (obstacle.slot != ZN_NO_SLOT)
        peer = shards->roster.replicas[obstacle.slot].name;
    switch (obstacle.kind) {
    case ZN_OBSTACLE_PEER_SILENT:
        why = "has not opened it: start every replica of the peers file, with this log";
        break;
    case ZN_OBSTACLE_PEER_OTHER_MEMBERS:
        why = "has another peers file: give all replicas the same one, and run `zmqnet reload`";
        break;
    case ZN_OBSTACLE_PEER_OTHER_PROGRAM:
        why = "runs another program: start the same one at all replicas";
        break;
    case ZN_OBSTACLE_ONLY_JOINS: peer = "this replica"; /* fall through */
    case ZN_OBSTACLE_PEER_REFUSES:
        why = "may only join one: start the replicas with the directories that they had, or all "
              "without the option `replace`";
        break;
    case ZN_OBSTACLE_PLEDGED:
        why = "has begun to found it, and alone knows whether it has: list it in the peers file, "
              "and start it; if it is lost, start this replica with a new data directory";
        break;
    default: return;
    }
    zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                     "the sharded log is not known to be founded, and %s %s", peer, why);
}

static void watch_obstacle(struct zn_shards *shards)
{
    struct zn_founding_driver *driver = &shards->founding_driver;
    const struct zn_obstacle found = zn_founding_obstacle(&driver->founding, &shards->roster);
    if (found.kind != driver->obstacle.kind || found.slot != driver->obstacle.slot)
        driver->obstacle_us = shards->actor.now_us + OBSTACLE_US;
    driver->obstacle = found;
    if (shards->actor.now_us < driver->obstacle_us)
        return;
    driver->obstacle_us = UINT64_MAX;
    report_obstacle(shards, found);
}

/* Deletes the prepared shards, but never one that has run. Returns whether none is left. */
static bool delete_prepared(struct zn_shards *shards)
{
    bool is_done = true;
    shards->founding_driver.prepared_attempt = 0;
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        if (zn_shards_at(shards, number)->had_data)
            continue;
        zn_shard_delete(zn_shards_at(shards, number));
        is_done = false;
    }
    return is_done;
}

/* Prepares all shards at once, while the peers file is still that of the attempt. */
static void prepare(struct zn_shards *shards)
{
    shards->founding_driver.prepared_attempt = shards->founding_driver.founding.goal.pledge.attempt;
    ZN_BITMAP_EACH (number, &shards->moves.placed)
        zn_shard_prepare(shards, (uint32_t)number);
    if (memcmp(&shards->log->hosted, &shards->moves.placed, sizeof shards->moves.placed) != 0)
        zn_events_out_of_memory(&shards->actor);
}

/* Returns whether the shards are as the founding's goal needs them. */
static bool make_shards_fit(struct zn_shards *shards)
{
    const struct zn_founding *founding = &shards->founding_driver.founding;
    uint64_t attempt = founding->goal.pledge.attempt;
    if (founding->durable.has_heard)
        return true;
    /* If the log was founded without this replica's durable pledge, its prepared shards are no part
     * of it. */
    bool is_of_use = !founding->goal.has_heard || attempt == founding->durable.pledge.attempt;
    if (attempt == 0 || !is_of_use)
        return delete_prepared(shards);
    if (shards->founding_driver.prepared_attempt != attempt)
        prepare(shards);
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        if (zn_group_phase_of(shards->log->groups[number]->group) != ZN_GROUP_HELD)
            return false;
    return !shards->calls.view.is_stopped;
}

static bool is_same(const struct zn_founding_record *a, const struct zn_founding_record *b)
{
    return a->has_heard == b->has_heard && a->has_run == b->has_run &&
           a->pledge.attempt == b->pledge.attempt;
}

static void record_saved(struct zn_shards *shards)
{
    struct zn_founding_driver *driver = &shards->founding_driver;
    struct zn_founding *founding = &driver->founding;
    bool is_news = driver->saving.has_heard && !founding->durable.has_heard;
    founding->durable = driver->saving;
    shards->map.has_changed = true;
    if (!is_news)
        return;
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        zn_group_let_run(shards->log->groups[number]->group);
        zn_schedule_turn(shards->log->groups[number]->actor);
    }
    if (driver->prepared_attempt != 0)
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins with %u shards, since no replica had heard of it",
                         shards->log->groups_n);
    else if (zn_bitmap_is_empty(&shards->log->hosted))
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
                         "the others have the log: the %u shards that are placed here come from "
                         "their leaders",
                         zn_bitmap_count(&shards->moves.placed));
}

/* Whether all shards run. That each has a leader is not enough: while a restore waits here, the
 * leaders may be those of the log that it is to replace. */
static bool do_all_run(const struct zn_shards *shards)
{
    const struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap waiting =
        zn_bitmap_minus(&shards->log->hosted, &map->own.of[ZN_SHARDS_STORED]);
    return zn_bitmap_count(&map->all.of[ZN_SHARDS_LED]) == shards->log->groups_n &&
           !(shards->founding_driver.restores_all && !zn_bitmap_is_empty(&waiting));
}

void zn_founding_driver_turn(struct zn_shards *shards)
{
    struct zn_founding_driver *driver = &shards->founding_driver;
    struct zn_founding *founding = &driver->founding;
    if (driver->is_saving && driver->record == ZN_FOUNDING_DURABLE)
        record_saved(shards);
    driver->is_saving = driver->record == ZN_FOUNDING_SAVING;
    const struct zn_founding_record before = founding->goal;
    founding->has_shards =
        !zn_bitmap_is_empty(&shards->log->hosted) || driver->record != ZN_FOUNDING_DURABLE;
    zn_founding_step(founding, &shards->roster);
    founding->goal.has_run |= founding->durable.has_heard && do_all_run(shards);
    shards->map.has_changed |= !is_same(&before, &founding->goal);
    watch_obstacle(shards);

    bool is_due =
        !is_same(&founding->goal, &founding->durable) || driver->record == ZN_FOUNDING_FAILED;
    if (!make_shards_fit(shards) || !is_due || driver->is_saving ||
        zn_store_backs_off(shards->store, ZN_WORK_METADATA, shards->actor.now_us))
        return;
    driver->is_saving = true;
    driver->saving = founding->goal;
    driver->record = ZN_FOUNDING_SAVING;
    bool is_bound = founding->goal.has_heard || founding->goal.pledge.attempt != 0;
    const struct zn_bootstrap_record record = {
        .knows_of_log = founding->goal.has_heard,
        .pledge = founding->goal.pledge,
        .shards_n = is_bound ? shards->log->groups_n : 0,
        .shards_have_run = founding->goal.has_run,
    };
    zn_store_save_bootstrap(shards->store, record);
}

void zn_founding_driver_saved(struct zn_shards *shards, const struct zn_store_completion *saved)
{
    shards->founding_driver.record = saved->rc == 0 ? ZN_FOUNDING_DURABLE : ZN_FOUNDING_FAILED;
}

void zn_founding_driver_receive(struct zn_shards *shards, int from,
                                const struct zn_founding_report *report)
{
    struct zn_founding_driver *driver = &shards->founding_driver;
    driver->founding.has_shards =
        !zn_bitmap_is_empty(&shards->log->hosted) || driver->record != ZN_FOUNDING_DURABLE;
    zn_founding_receive(&driver->founding, &shards->roster, from, report);
    zn_moves_follow_file(shards);
    (void)make_shards_fit(shards);
}

void zn_founding_driver_report_restore(struct zn_shards *shards)
{
    bool is_first = shards->founding_driver.next_restore_check_us == 0;
    if (shards->actor.now_us < shards->founding_driver.next_restore_check_us)
        return;
    shards->founding_driver.next_restore_check_us =
        shards->actor.now_us + (is_first ? OBSTACLE_US : RESTORE_REMINDER_US);
    struct zn_bitmap waiting =
        zn_bitmap_minus(&shards->log->hosted, &shards->map.own.of[ZN_SHARDS_STORED]);
    /* In a restore of all shards, one that has a leader has joined it, or has stopped. */
    if (shards->founding_driver.restores_all)
        waiting = zn_bitmap_minus(&waiting, &shards->map.all.of[ZN_SHARDS_LED]);
    ZN_BITMAP_EACH (number, &waiting) {
        const struct zn_shard *shard = zn_shards_at(shards, number);
        const char *peer;
        if (is_first || !shard->restores || zn_shard_map_allows_restore(shard, &peer))
            continue;
        if (shards->founding_driver.restores_all) {
            zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                             "%s is not restored until %s runs with this peers file, and began "
                             "with an empty data directory; if the option `restore` is only left "
                             "over, take it out",
                             shard->name, peer);
            return;
        }
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "the restore of %s waits for %s, which has to run with this peers file, "
                         "and without that shard: to give it up there, start with the file %s",
                         shard->name, peer, zn_datafile_removal(shard->name).name);
        return;
    }
}
