/* SPDX-License-Identifier: MIT */
#include "log/host/shards/shard.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/simulation.h"
#include "base/units.h"
#include "disk/driver/limits.h"
#include "log/host/internal.h"
#include "log/host/limits.h"
#include "log/host/shards/generations.h"
#include "log/host/shards/shard_map.h"
#include "log/protocols/join.h"
#include "mesh/peers/placement.h"
#include "os/clock.h"

#define REPETITION_US (60 * ZN_SECOND)

/* ---- what the group asks of the log ---- */

/* Whether another shard has just reported the same. The texts differ only in their prefix, which is
 * the shard's subdirectory. */
static bool is_repetition(struct zn_shards *shards, const struct zn_raft_event *event)
{
    uint64_t hash = zn_actor_name_hash(event->text + event->prefix_bytes);
    uint64_t now_us = zn_clock_us();
    if (hash == shards->repeated.hash && now_us < shards->repeated.until_us)
        return true;
    shards->repeated.hash = hash;
    shards->repeated.until_us = now_us + REPETITION_US;
    return false;
}

/* The events of all shards wait in the queue of their log, for which none of them is fatal. */
static void report(zmqnet_raft *handle, const struct zn_raft_event *event)
{
    struct zn_shards *shards = handle->log->shards;
    /* A closed log still passes on what its shards report during their clean stops. */
    if (shards->calls.view.is_stopped && !handle->log->is_closing)
        return;
    if (event->is_about_log && is_repetition(shards, event))
        return;

    struct zn_raft_event of_log = *event;
    size_t n = strlen(of_log.text);
    if (event->is_fatal)
        snprintf(of_log.text + n, sizeof of_log.text - n, " (this shard has stopped here)");
    of_log.is_fatal = false;
    zn_events_push(&handle->log->events, &of_log);
    zn_schedule_turn(&shards->actor);
}

/* A shard bootstraps by itself only from a backup. */
static bool may_bootstrap(zmqnet_raft *handle)
{
    const char *peer;
    return zn_shard_map_allows_restore(zn_shard_of(handle), &peer);
}

static struct zn_identity identity(zmqnet_raft *handle)
{
    const struct zn_shards *shards = handle->log->shards;
    struct zn_identity required = shards->bootstrap.rules.durable.identity;
    required.generation = shards->generations.highest[zn_shard_of(handle)->shown.number];
    return required;
}

static bool is_in_conflict(zmqnet_raft *handle)
{
    return handle->log->shards->bootstrap.rules.is_in_conflict;
}

static bool is_holder(zmqnet_raft *handle, const char *replica)
{
    return zn_shard_map_is_holder(zn_shard_of(handle), replica);
}

static bool make_state(zmqnet_raft *handle, void **state)
{
    const struct zmqnet_raft_options *options = &handle->log->options;
    if (!options->create_shard) { /* the log is transactional, so the state is the library's */
        *state = options->arg;
        return true;
    }
    return options->create_shard(&zn_shard_of(handle)->shown, state, options->arg) == 0;
}

static void drop_state(zmqnet_raft *handle, void *state)
{
    const struct zmqnet_raft_options *options = &handle->log->options;
    zn_shard_of(handle)->shown.has_left |= zn_group_has_deleted_files(handle->group);
    if (options->drop_shard)
        options->drop_shard(&zn_shard_of(handle)->shown, state, options->arg);
}

/* ---- adding a shard ---- */

/* A shard's part of a limit for the whole log. */
static uint32_t part_of(const struct zn_shard *shard, uint32_t log_max, uint32_t shard_max)
{
    uint32_t part = log_max / shard->shown.count;
    return part < shard_max ? part : shard_max;
}

static struct zn_group *new_group(struct zn_shards *shards, struct zn_shard *shard,
                                  const char *backup)
{
    struct zn_runtime *runtime = shards->actor.runtime;
    struct zmqnet_raft_options program = shards->log->options;
    program.name = shard->name;
    program.restore = backup;
    program.restore_as_copy = false;              /* the shard gets its ancestors from its log */
    program.replace = program.replace || !backup; /* it only ever joins its group */
    program.arg = NULL;
    const struct zn_group_options options = {
        .handle = &shard->handle,
        .owner = {report, may_bootstrap, identity, is_in_conflict, is_holder, make_state,
                  drop_state},
        .limits.answers_max = part_of(shard, ZN_SHARDS_ANSWERS_MAX, ZN_SHARD_ANSWERS_MAX),
        .limits.answer_bytes_max =
            part_of(shard, ZN_SHARDS_ANSWER_BYTES_MAX, ZN_SHARD_ANSWER_BYTES_MAX),
        .limits.held_queries_max =
            part_of(shard, ZN_SHARDS_HELD_QUERIES_MAX, ZN_SHARD_HELD_QUERIES_MAX),
        .limits.checksums_kept = ZN_SHARD_CHECKSUMS_KEPT,
        .limits.replay_entries = ZN_SHARD_REPLAY_ENTRIES,
        .limits.replay_bytes = ZN_LOG_REPLAY_BYTES / shard->shown.count,
        .limits.shared_wal_bytes = ZN_SHARDS_WAL_BYTES,
        .limits.wal_share_bytes_min = ZN_SHARD_WAL_BYTES_MIN,
        .limits.records_quota = &shards->log->records_quota,
        .policy.is_placed = true,
        .policy.is_quiet = true,
        .policy.restores_alone = !shards->bootstrap.restores_all,
        .callback_pool = &runtime->callback_pool,
        .file_pool = &runtime->file_pool,
        .runner = &shards->log->runner,
        .timings = &shards->board,
        .heartbeats = &shards->heartbeats,
        .number = shard->shown.number,
    };
    return zn_group_new(shards->actor.node, &program, &options);
}

/* NULL: out of memory. */
static struct zn_shard *new_shard(struct zn_shards *shards, uint32_t number, const char *backup)
{
    struct zn_log *log = shards->log;
    struct zn_shard *shard = calloc(1, sizeof *shard);
    if (!shard)
        return NULL;
    zn_shard_name_write(shard->name, log->options.name, number, log->groups_n);
    shard->handle.log = log;
    shard->shown = (struct zmqnet_shard){number, log->groups_n, shard->name, &shard->handle, false};
    shard->restores = backup != NULL;
    struct zn_group *group = new_group(shards, shard, backup);
    if (!group) {
        free(shard);
        return NULL;
    }
    zn_handle_set_group(&shard->handle, group);
    return shard;
}

/* Frees a shard that was never added. */
static void discard(struct zn_shard *shard)
{
    zn_group_release(shard->handle.group);
    zn_group_free(shard->handle.group);
    free(shard);
}

static void add(struct zn_shard *shard)
{
    struct zn_log *log = shard->handle.log;
    uint32_t number = shard->shown.number;
    assert(!log->groups[number]);
    log->groups[number] = &shard->handle;
    zn_bitmap_put(&log->hosted, (int)number, true);
    zn_group_attach(shard->handle.group, &log->logs->runtime, &log->logs->calls,
                    &log->logs->forker);
    if (log->shards->bootstrap.may_run)
        zn_group_let_run(shard->handle.group);
}

static int create_state(struct zn_shard *shard, struct zmqnet_diag *diag)
{
    const char *path = shard->handle.log->options.data_dir;
    if (!zn_group_make_state(shard->handle.group))
        return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, path,
                                     ": the program failed to create the state of the shard %s",
                                     shard->name);
    return 0;
}

static int open_state(struct zn_shard *shard, struct zmqnet_diag *diag)
{
    const char *path = shard->handle.log->options.data_dir;
    int rc = create_state(shard, diag);
    if (rc != 0)
        return rc;
    const char *problem = zn_group_check_state(shard->handle.group);
    return problem
               ? zn_error_set_for_path(diag, ZMQNET_ECONFIG, path, ": %s: %s", shard->name, problem)
               : 0;
}

static bool may_have_lost_data(const struct zn_metadata *metadata)
{
    return metadata->loss_epoch != 0 || metadata->bootstrap.log_exists;
}

/* A shard runs only after the log id is durable. So if the log's record is intact and has no id,
 * the shard was only prepared, and has lost nothing whatever its own metadata says. */
static bool has_or_had_data(const struct zn_shards *shards, const struct zn_logstore *store)
{
    const struct zn_metadata *of_log = zn_logstore_metadata(shards->store);
    if (zn_logstore_has_data(store))
        return true;
    if (!may_have_lost_data(zn_logstore_metadata(store)))
        return false;
    bool may_have_run = of_log->bootstrap.identity.log_id != 0 || may_have_lost_data(of_log);
    ZN_SOMETIMES(!may_have_run, "a shard that was only prepared seems to have lost data");
    return may_have_run;
}

int zn_shard_open(struct zn_shards *shards, uint32_t number, const char *backup,
                  struct zmqnet_diag *diag)
{
    struct zn_shard *shard = new_shard(shards, number, backup);
    if (!shard)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    struct zn_group *group = shard->handle.group;
    int rc = zn_group_open_files(group, &shards->actor.runtime->stores, diag);
    shard->restarts_empty =
        rc == 0 && zn_metadata_restarts_empty(zn_logstore_metadata(shard->handle.actor->store));
    shard->restores |= shard->restarts_empty;
    shard->had_data = rc == 0 && has_or_had_data(shards, shard->handle.actor->store);
    if (shard->had_data)
        rc = open_state(shard, diag);
    if (rc != 0) {
        discard(shard);
        return rc;
    }
    zn_group_finish_opening(group);
    add(shard);
    zn_shard_map_update(shard); /* the first report must name it */
    return 0;
}

void zn_shard_join(struct zn_shards *shards, uint32_t number)
{
    struct zn_shard *shard = new_shard(shards, number, NULL);
    if (!shard)
        return;
    zn_group_create(shard->handle.group, shards->store, (struct zn_group_origin){0});
    add(shard);
}

void zn_shard_prepare(struct zn_shards *shards, uint32_t number)
{
    const struct zn_bootstrap *rules = &shards->bootstrap.rules;
    uint64_t attempt = rules->wanted.vote.attempt;
    struct zn_shard *shard = new_shard(shards, number, NULL);
    if (!shard)
        return;
    const struct zn_group_origin origin = {
        .identity.log_id = attempt,
        .group_id = zn_join_shard_group_id(attempt, shard->name),
        .member_id =
            zn_join_shard_member_id(attempt, shard->name, zn_roster_self(&shards->roster)->name),
        .first_configuration = zn_join_shard_configuration(rules, shards->roster.file, shard->name),
    };
    if (!origin.first_configuration) {
        discard(shard);
        return;
    }
    zn_group_create(shard->handle.group, shards->store, origin);
    add(shard);
}

/* ---- removing a shard ---- */

void zn_shard_delete(struct zn_shard *shard)
{
    if (zn_group_summarize(shard->handle.group).is_ending)
        return;
    zn_group_delete(shard->handle.group);
}

int zn_shard_drop_leftover_state(struct zn_shards *shards, uint32_t number,
                                 struct zmqnet_diag *diag)
{
    ZN_SOMETIMES(true, "a start drops the state of a deleted shard");
    struct zn_shard *shard = new_shard(shards, number, NULL);
    if (!shard)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    int rc = create_state(shard, diag);
    shard->shown.has_left = true;
    discard(shard);
    return rc;
}

void zn_shard_release(struct zn_shard *shard)
{
    struct zn_log *log = shard->handle.log;
    struct zn_runtime *runtime = &log->logs->runtime;
    zn_group_end_in_this_thread(shard->handle.group);
    zn_group_release(shard->handle.group);
    zn_shard_map_forget(shard);
    log->groups[shard->shown.number] = NULL;
    zn_bitmap_put(&log->hosted, (int)shard->shown.number, false);
    /* If no loop has ever run, any thread may close a log. */
    zn_mutex_lock(&runtime->stores.leave_lock);
    zn_schedule_remove(shard->handle.actor);
    runtime->must_pin = true;
    zn_mutex_unlock(&runtime->stores.leave_lock);
    zn_group_free(shard->handle.group);
    free(shard);
}

void zn_shard_share_generation(const struct zn_shard *shard)
{
    struct zn_shards *shards = shard->handle.log->shards;
    const struct zn_identity own = zn_group_identity(shard->handle.group);
    if (own.log_id == shards->bootstrap.rules.durable.identity.log_id)
        zn_generations_raise(shards, (int)shard->shown.number, own.generation);
}

void zn_shard_follow_group(struct zn_shard *shard)
{
    struct zn_shards *shards = shard->handle.log->shards;
    if (zn_group_phase_of(shard->handle.group) != ZN_GROUP_ENDED) {
        zn_shard_share_generation(shard);
        zn_shard_map_update(shard);
        return;
    }
    assert(!shard->handle.waiters);
    if (zn_group_has_deleted_log(shard->handle.group))
        zn_actor_log(&shards->actor, ZMQNET_LEVEL_INFO, "log.shard_left", "shard=%u",
                     shard->shown.number);
    zn_schedule_turn(&shards->actor);
    zn_shard_release(shard);
}
