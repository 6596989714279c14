/* SPDX-License-Identifier: MIT */
#include "log/host/shards/bootstrap_driver.h"

#include <string.h>

#include "base/units.h"
#include "log/actor/bootstrap_events.h"
#include "log/host/internal.h"
#include "log/host/shards/generations.h"
#include "log/host/shards/moves.h"
#include "log/host/shards/shard.h"
#include "log/host/shards/shard_map.h"
#include "log/protocols/join.h"
#include "os/entropy.h"

/* Every restore waits for a moment, so the first report comes only after this time. */
#define RESTORE_REPORT_US (3 * ZN_SECOND)
#define RESTORE_REMINDER_US (60 * ZN_SECOND)

/* ---- running the shards ---- */

static void let_shards_run(struct zn_shards *shards)
{
    const struct zn_bootstrap *rules = &shards->bootstrap.rules;
    if (shards->bootstrap.may_run || rules->durable.identity.log_id == 0 ||
        zn_identity_has_yielded(rules))
        return;
    shards->bootstrap.may_run = true;
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        zn_group_let_run(shards->log->groups[number]->group);
        zn_schedule_turn(shards->log->groups[number]->actor);
    }
}

static void stop_shards(struct zn_shards *shards)
{
    if (!shards->bootstrap.may_run)
        return;
    shards->bootstrap.may_run = false;
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        zn_group_stop(shards->log->groups[number]->group);
        zn_schedule_turn(shards->log->groups[number]->actor);
    }
}

/* ---- startup ---- */

/* The shards repair a bootstrap record that was lost. Only a shard that has reached a term proves
 * the log id, because a prepared shard may carry the id of an attempt that was aborted. */
static void learn_from_shards(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        const struct zn_shard *shard = zn_shards_at(shards, number);
        struct zn_identity identity = zn_group_identity(shard->handle.group);
        identity.generation = 0;
        if (shard->had_data)
            zn_bootstrap_note_log(rules);
        if (!zn_bootstrap_is_decided(rules) && identity.log_id != 0 &&
            zn_group_summarize(shard->handle.group).raft.term > 0)
            zn_bootstrap_adopt(rules, identity, 0);
    }
}

void zn_log_bootstrap_init(struct zn_shards *shards, uint64_t backup_id,
                           const struct zn_identity *source)
{
    struct zn_log_bootstrap *driver = &shards->bootstrap;
    const struct zn_metadata *metadata = zn_logstore_metadata(shards->store);
    const struct zn_bootstrap_options options = {
        .participants = ZN_PARTICIPANTS_ALL,
        .storage_id = metadata->storage_id,
        .program = zn_roster_self(&shards->roster)->announced,
        .only_joins = shards->log->options.replace,
        .restores = backup_id != 0,
        .backup_id = backup_id,
        .source = *source,
        .restores_as_copy = backup_id != 0 && shards->log->options.restore_as_copy,
        .seed = zn_rand_incarnation(),
    };
    struct zn_bootstrap_record record = metadata->bootstrap;
    if (metadata->shards_n == 0) /* any vote was for a log without shards */
        record = (struct zn_bootstrap_record){.log_exists = record.log_exists};
    driver->rules.peers = driver->peers;
    zn_bootstrap_init(&driver->rules, &shards->roster, &options, &record);
    driver->prepared_attempt = record.vote.attempt;
    const struct zn_blob *table = metadata->generations;
    if (table)
        zn_generations_merge(shards, (struct zn_reader){table->data, table->data + table->bytes});
    shards->generations.saved_hash = shards->generations.hash;
    learn_from_shards(shards);
    ZN_BITMAP_EACH (number, &shards->log->hosted) /* for the first report */
        zn_shard_share_generation(zn_shards_at(shards, number));
    let_shards_run(shards);
}

/* ---- preparing the shards ---- */

static bool has_prepared(const struct zn_shards *shards)
{
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        if (!zn_shards_at(shards, number)->had_data)
            return true;
    return false;
}

/* Deletes the prepared shards, but never one that has run. Returns whether none is left. */
static bool delete_prepared(struct zn_shards *shards)
{
    bool is_done = true;
    shards->bootstrap.prepared_attempt = 0;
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
    shards->bootstrap.prepared_attempt = shards->bootstrap.rules.wanted.vote.attempt;
    ZN_BITMAP_EACH (number, &shards->moves.placed)
        zn_shard_prepare(shards, (uint32_t)number);
    if (memcmp(&shards->log->hosted, &shards->moves.placed, sizeof shards->moves.placed) != 0)
        zn_events_out_of_memory(&shards->actor);
}

/* Prepares or deletes shards as the wanted record requires. Returns whether that is done, so that
 * the record may be written. */
static bool make_shards_fit(struct zn_shards *shards)
{
    const struct zn_bootstrap *rules = &shards->bootstrap.rules;
    if (rules->durable.identity.log_id != 0)
        return true;
    /* If the log was committed without this replica's vote, its prepared shards are not part of
     * it. */
    if (zn_bootstrap_is_decided(rules))
        return rules->wanted.identity.log_id == rules->durable.vote.attempt ||
               delete_prepared(shards);
    if (rules->wanted.vote.attempt == 0)
        return delete_prepared(shards);
    if (!rules->options.restores &&
        shards->bootstrap.prepared_attempt != rules->wanted.vote.attempt)
        prepare(shards);
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        if (zn_group_phase_of(shards->log->groups[number]->group) != ZN_GROUP_HELD)
            return false;
    return !shards->calls.view.is_stopped;
}

/* ---- the record ---- */

static void write_if_due(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    struct zn_generations *generations = &shards->generations;
    bool has_new_generations =
        generations->hash != generations->saved_hash && rules->write != ZN_RECORD_WRITING;
    if (!make_shards_fit(shards) || !(zn_bootstrap_must_write(rules) || has_new_generations) ||
        zn_logstore_backs_off(shards->store, ZN_WORK_METADATA, shards->actor.now_us))
        return;
    struct zn_blob *table = NULL;
    if (generations->hash != 0 && zn_blob_make(8 * (size_t)shards->log->groups_n, &table) != 0)
        return; /* the next turn tries again */
    if (table)
        (void)zn_generations_encode(shards, table->data);
    generations->saved_hash = generations->hash;
    const struct zn_bootstrap_record *record = zn_bootstrap_start_write(rules);
    bool is_count_fixed =
        record->identity.log_id != 0 || record->log_exists || record->vote.attempt != 0;
    zn_logstore_save_bootstrap(shards->store, record, is_count_fixed ? shards->log->groups_n : 0,
                               table);
}

static void report_start(struct zn_shards *shards, bool has_voted_for_it)
{
    if (has_voted_for_it)
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins with %u shards, %s", shards->log->groups_n,
                         shards->bootstrap.rules.durable.backup_id != 0
                             ? "from the state of the backup"
                             : "because no replica knew of an existing log");
    else if (zn_bitmap_is_empty(&shards->log->hosted))
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
                         "the other replicas already have the log. This replica will receive its "
                         "%u shards from their leaders",
                         zn_bitmap_count(&shards->moves.placed));
}

void zn_log_bootstrap_saved(struct zn_shards *shards, const struct zn_logstore_completion *saved)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    const struct zn_bootstrap_record before = rules->durable;
    zn_bootstrap_written(rules, saved->rc == 0);
    shards->map.has_changed = true;
    if (before.identity.log_id != rules->durable.identity.log_id)
        report_start(shards, before.vote.attempt == rules->durable.identity.log_id);
}

/* ---- turns and reports ---- */

static void follow_file_and_shards(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    zn_moves_follow_file(shards);
    zn_bootstrap_follow_file(rules, &shards->roster);
    rules->has_leftovers = !zn_bootstrap_is_decided(rules) && has_prepared(shards);
}

/* A machine that once ran alone has every shard, and the peers file wants other voters for them. */
static bool is_stray(const struct zn_log *log)
{
    if (zn_bitmap_count(&log->hosted) < log->groups_n)
        return false;
    bool has_stray_shard = false;
    ZN_BITMAP_EACH (number, &log->hosted) {
        const struct zn_roster *roster = log->groups[number]->actor->roster;
        if (zn_roster_voters_n(roster) > 1)
            return false;
        has_stray_shard |= zn_identity_is_stray(roster);
    }
    return has_stray_shard;
}

static enum zn_leadership leadership_of(const struct zn_shards *shards)
{
    if (is_stray(shards->log))
        return ZN_LEADERSHIP_STRAY;
    const struct zn_bitmap led =
        zn_bitmap_both(&shards->map.own.of[ZN_SHARDS_HELD], &shards->map.all.of[ZN_SHARDS_LED]);
    return zn_bitmap_is_empty(&led) ? ZN_LEADERSHIP_NONE : ZN_LEADERSHIP_ELECTED;
}

static void judge(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    bool was_in_conflict = rules->is_in_conflict;
    if (zn_identity_judge(rules, &shards->roster, leadership_of(shards), shards->actor.now_us))
        shards->map.has_changed = true;
    if (rules->is_in_conflict == was_in_conflict)
        return;
    zn_bootstrap_report_conflict(&shards->actor, rules);
    shards->calls.view.state_error = rules->is_in_conflict ? ZMQNET_ECONFLICT : 0;
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        zn_group_owner_changed(shards->log->groups[number]->group);
}

static void check_identity(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    const struct zn_blocked hold = zn_identity_update_hold(rules, &shards->roster);
    if (!zn_identity_is_yielding(rules))
        judge(shards);
    if (zn_identity_is_yielding(rules)) {
        stop_shards(shards);
        return;
    }
    zn_bootstrap_report_hold(&shards->actor, rules, hold);
    zn_bootstrap_report_foreign(&shards->actor, rules);
    let_shards_run(shards);
}

void zn_log_bootstrap_turn(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    follow_file_and_shards(shards);
    (void)zn_bootstrap_step(rules, &shards->roster, shards->actor.now_us);
    shards->calls.view.is_not_set_up = rules->is_not_set_up;
    if (!rules->is_in_conflict)
        shards->calls.view.state_error = rules->is_not_set_up ? ZMQNET_ECLUSTER : 0;
    if (rules->durable.identity.log_id != 0)
        check_identity(shards);
    if (zn_identity_may_stop(rules))
        zn_bootstrap_report_yield(&shards->actor, rules);
    else
        write_if_due(shards);
}

void zn_log_bootstrap_receive(struct zn_shards *shards, int from,
                              const struct zn_bootstrap_report *report)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    follow_file_and_shards(shards);
    zn_bootstrap_receive(rules, &shards->roster, from, report, shards->actor.now_us);
    /* The restore of a single shard is meant for an existing log. */
    if (shards->bootstrap.restores_all &&
        zn_bootstrap_stops_restore(rules, &shards->roster, from)) {
        zn_bootstrap_report_stopped_restore(&shards->actor, from);
        return;
    }
    zn_join_sharded_log(rules, &shards->roster, shards->actor.now_us);
    (void)make_shards_fit(shards);
}

/* Reports what the restored shards wait for, with one event for all of them. */
static void report_restore(struct zn_shards *shards)
{
    bool is_first = shards->bootstrap.next_restore_check_us == 0;
    if (shards->actor.now_us < shards->bootstrap.next_restore_check_us)
        return;
    shards->bootstrap.next_restore_check_us =
        shards->actor.now_us + (is_first ? RESTORE_REPORT_US : RESTORE_REMINDER_US);
    struct zn_bitmap waiting =
        zn_bitmap_minus(&shards->log->hosted, &shards->map.own.of[ZN_SHARDS_STORED]);
    /* In a restore of all shards, one that has a leader has joined it, or has stopped. */
    if (shards->bootstrap.restores_all)
        waiting = zn_bitmap_minus(&waiting, &shards->map.all.of[ZN_SHARDS_LED]);
    ZN_BITMAP_EACH (number, &waiting) {
        const struct zn_shard *shard = zn_shards_at(shards, number);
        const char *peer;
        if (is_first || !shard->restores || zn_shard_map_allows_restore(shard, &peer))
            continue;
        if (shards->bootstrap.restores_all) {
            zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                             "%s is not restored until %s runs with this peers file and has "
                             "started with an empty data directory. If the option `restore` is "
                             "left over from an earlier restore, remove it",
                             shard->name, peer);
            return;
        }
        zn_events_report(
            &shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
            "the %s of %s is waiting for %s, which must run with this peers file and without its "
            "old copy of the shard. To remove that copy, stop %s and run %s there%s",
            shard->restarts_empty ? "restart" : "restore", shard->name, peer, peer,
            zn_remove_command(NULL, shard->name).text,
            shard->restarts_empty ? " with --restart-empty" : "");
        return;
    }
}

/* A request to restart a shard empty counts only while the peers file places the shard here. If it
 * stayed, a much later edit could bring the shard here and let the request replace its data. */
static void drop_misplaced_restarts(struct zn_shards *shards)
{
    struct zn_bitmap misplaced = zn_bitmap_minus(&shards->log->hosted, &shards->moves.placed);
    misplaced = zn_bitmap_minus(&misplaced, &shards->map.own.of[ZN_SHARDS_STORED]);
    ZN_BITMAP_EACH (number, &misplaced) {
        struct zn_shard *shard = zn_shards_at(shards, number);
        const struct zn_group_summary summary = zn_group_summarize(shard->handle.group);
        if (shard->restarts_empty && summary.group_id == 0 && !summary.is_joining_log)
            zn_shard_delete(shard);
    }
}

void zn_log_bootstrap_tick(struct zn_shards *shards)
{
    struct zn_bootstrap *rules = &shards->bootstrap.rules;
    if (!zn_bootstrap_is_decided(rules))
        zn_bootstrap_report_blocked(&shards->actor, rules);
    if (!shards->bootstrap.may_run)
        return;
    uint32_t led_n = zn_bitmap_count(&shards->map.all.of[ZN_SHARDS_LED]);
    rules->wanted.has_run |= led_n == shards->log->groups_n;
    if (shards->is_stopping)
        return;
    drop_misplaced_restarts(shards);
    report_restore(shards);
}
