/* SPDX-License-Identifier: MIT */
#include "log/shard.h"

#include <assert.h>

#include "base/errors.h"
#include "config/placement.h"
#include "group/driver.h"
#include "group/internal.h"
#include "log/logs.h"
#include "group/lifecycle.h"
#include "log/shards.h"

/* ---- the program's state: in the applier's thread, or where the log is opened or closed ---- */

static void make_state(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    const struct zmqnet_raft_options *options = &shard->parent->options;
    struct zn_callback_frame frame;
    zn_requests_enter_callback(&frame, group);
    shard->has_state = options->create_shard(&shard->shown, &shard->state, options->arg) == 0;
    zn_requests_leave_callback(&frame);
}

/* Makes the state of a new shard, which has to be empty. A state on disk that is left from when the
 * shard was last here would be taken for the beginning of the new one. */
static void make_empty_state(void *arg)
{
    struct zmqnet_raft *group = arg;
    struct zn_shard *shard = &group->shard;
    struct zmqnet_position position = {0};
    make_state(group);
    shard->rc = shard->has_state ? 0 : ZMQNET_ESYSTEM;
    if (shard->has_state && group->options.sync &&
        (group->options.sync(&position, shard->state) != 0 || position.index != 0))
        shard->rc = ZMQNET_ECONFIG;
}

static void drop_state(void *arg)
{
    struct zmqnet_raft *group = arg;
    struct zn_shard *shard = &group->shard;
    const struct zmqnet_raft_options *options = &shard->parent->options;
    zn_process_close(&group->snapshot_take.child); /* which may take long to die */
    if (!shard->has_state)
        return;
    struct zn_callback_frame frame;
    zn_requests_enter_callback(&frame, group);
    options->drop_shard(&shard->shown, shard->state, options->arg);
    zn_requests_leave_callback(&frame);
    shard->has_state = false;
}

/* ---- adding a shard ---- */

static int make_group(struct zmqnet_raft **group, struct zmqnet_raft *parent, uint32_t number,
                      const char *backup, struct zmqnet_diag *diag)
{
    char name[ZN_NAME_MAX + 1];
    zn_shard_name_write(name, parent->options.name, number, parent->shards->n);
    struct zmqnet_raft_options options = parent->options;
    options.name = name;
    options.restore = backup;
    options.replace = parent->options.replace || !backup; /* cluster/founding.h, rule 5 */
    options.on_event = NULL;
    options.create_shard = NULL;
    options.drop_shard = NULL;
    options.arg = NULL;
    int rc = zn_group_new(group, parent->node, &options, parent, diag);
    if (rc != 0)
        return rc;
    (*group)->shard.shown =
        (struct zmqnet_shard){number, parent->shards->n, (*group)->options.name, *group, false};
    return 0;
}

static void add(struct zmqnet_raft *group, enum zn_shard_phase phase)
{
    struct zmqnet_raft *parent = group->shard.parent;
    uint32_t number = group->shard.shown.number;
    assert(!parent->shards->at[number]);
    parent->shards->at[number] = group;
    zn_bitmap_put(&parent->shards->hosted, (int)number, true);
    group->shard.phase = phase;
    group->groups = parent->groups;
    zn_schedule_add(group);
}

static int open_state(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    make_state(group);
    group->options.arg = group->shard.state;
    if (!group->shard.has_state)
        return zn_error_set(diag, ZMQNET_ESYSTEM, "%.200s: `create_shard` has failed for %s",
                            group->options.data_dir, group->options.name);
    return zn_group_open_state(group, diag);
}

int zn_shard_open(struct zmqnet_raft *parent, uint32_t number, const char *backup,
                  struct zmqnet_diag *diag)
{
    struct zmqnet_raft *group;
    int rc = make_group(&group, parent, number, backup, diag);
    if (rc != 0)
        return rc;
    rc = zn_group_open_files(group, diag);
    group->shard.had_data = rc == 0 && zn_store_has_data(group->store);
    if (group->shard.had_data)
        rc = open_state(group, diag);
    if (rc != 0) {
        drop_state(group);
        zn_group_release(group);
        zn_group_free(group);
        return rc;
    }
    zn_group_init_from_files(group);
    add(group, ZN_SHARD_HELD);
    zn_shard_map_update(group); /* the first report has to name it */
    zn_store_attach(group->store, &parent->groups->stores);
    return 0;
}

void zn_shard_join(struct zmqnet_raft *parent, uint32_t number)
{
    struct zmqnet_raft *group;
    struct zmqnet_diag diag;
    if (make_group(&group, parent, number, NULL, &diag) == 0)
        add(group, ZN_SHARD_CREATING);
}

void zn_shard_prepare(struct zmqnet_raft *parent, uint32_t number)
{
    const struct zn_founding *founding = &parent->shards->founding;
    uint64_t attempt = founding->goal.pledge.attempt;
    struct zmqnet_raft *group;
    struct zmqnet_diag diag;
    if (make_group(&group, parent, number, NULL, &diag) != 0)
        return;
    struct zn_shard *shard = &group->shard;
    const char *name = group->options.name;
    shard->log_id = zn_founding_log_id(attempt, name);
    shard->member_id = zn_founding_member_id(attempt, name, zn_roster_self(&parent->roster)->name);
    shard->first_configuration = zn_founding_configuration(founding, parent->roster.file, name);
    if (shard->first_configuration) {
        add(group, ZN_SHARD_CREATING);
        return;
    }
    zn_group_release(group);
    zn_group_free(group);
}

/* ---- removing a shard ---- */

static void free_shard(struct zmqnet_raft *group)
{
    struct zn_shards *shards = group->shard.parent->shards;
    uint32_t number = group->shard.shown.number;
    zn_shard_map_forget(group);
    shards->at[number] = NULL;
    zn_bitmap_put(&shards->hosted, (int)number, false);
    zn_raft_command_drop(&group->shard.first_configuration);
    /* If no loop has ever run, any thread may close a log. */
    zn_mutex_lock(&group->groups->stores.leave_lock);
    zn_schedule_remove(group);
    group->groups->must_pin = true;
    zn_mutex_unlock(&group->groups->stores.leave_lock);
    zn_group_free(group);
}

void zn_shard_close(struct zmqnet_raft *group)
{
    if (group->shard.is_ending)
        return;
    group->shard.is_ending = true;
    group->shutdown.is_closing = true;
    atomic_store(&group->shared.is_closed, true);
    (void)zn_shutdown_begin(group);
    zn_schedule_turn(group);
}

void zn_shard_delete(struct zmqnet_raft *group)
{
    if (group->shard.is_ending)
        return;
    group->shard.is_ending = true;
    group->shard.shown.has_left = true;
    zn_quiescence_resume(group);
    zn_group_stop(group);
    zn_schedule_turn(group);
}

void zn_shard_release(struct zmqnet_raft *group)
{
    if (!group->shutdown.is_over) {
        /* No loop has run. So no thread may start: the program may yet become a daemon. */
        zn_worker_join(&group->applier.worker);
        zn_driver_end(group);
    }
    zn_group_release(group);
    drop_state(group);
    free_shard(group);
}

/* ---- the phases ---- */

static void enter(struct zmqnet_raft *group, enum zn_shard_phase phase)
{
    assert(phase > group->shard.phase && !group->shard.is_busy);
    group->shard.phase = phase;
    group->shard.retry_us = 0;
    group->shard.rc = 0;
}

static bool has_succeeded(const struct zn_shard *shard)
{
    return !shard->is_busy && shard->retry_us != 0 && shard->rc == 0;
}

/* Whether to start the job of this phase now, for the first time or again. */
static bool start_job(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    if (shard->is_busy || group->now_us < shard->retry_us)
        return false;
    shard->is_busy = true;
    shard->retry_us = group->now_us + ZN_RAFT_RETRY_US;
    return true;
}

static void create(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    if (has_succeeded(shard)) {
        zn_group_init_from_files(group);
        enter(group, shard->first_configuration ? ZN_SHARD_BEGINNING : ZN_SHARD_HELD);
    } else if (start_job(group)) {
        zn_startup_create(group, shard->parent->store, shard->member_id);
    }
}

static void begin(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    if (group->bootstrap.state == ZN_BOOTSTRAP_DONE)
        enter(group, ZN_SHARD_HELD);
    else if (start_job(group))
        zn_bootstrap_driver_begin_with(group, shard->log_id, shard->first_configuration);
}

static void make(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    if (shard->is_busy)
        return;
    if (shard->retry_us == 0 && !shard->has_state && start_job(group)) {
        zn_worker_submit(&group->applier.worker, &shard->job, make_empty_state, group);
        return;
    }
    group->options.arg = shard->state;
    if (shard->rc != 0)
        zn_events_report(group, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, "%s",
                         shard->has_state
                             ? "the shard is new here, but the program's state on disk is not, or "
                               "cannot be used: move that aside, and start the replica again"
                             : "`create_shard` has failed: remove the cause, and start the replica "
                               "again");
    atomic_store(&group->shared.is_closed, zn_group_is_stopped(group));
    enter(group, ZN_SHARD_RUNNING);
}

static void stop(struct zmqnet_raft *group)
{
    bool must_wait = group->shard.shown.has_left && zn_store_status(group->store).is_appending &&
                     !group->shard.parent->shutdown.is_closing;
    if (!zn_group_is_stopped(group) || !zn_shutdown_is_idle(group) || must_wait)
        return;
    zn_shutdown_release_all(&group->shutdown);
    enter(group, ZN_SHARD_DROPPING);
    (void)start_job(group);
    zn_worker_submit(&group->applier.worker, &group->shard.job, drop_state, group);
}

/* Returns whether the shard can be freed. A close does not wait for a disk that fails. */
static bool delete_files(struct zmqnet_raft *group)
{
    const struct zn_shard *shard = &group->shard;
    if (shard->is_busy || !zn_store_is_idle(group->store))
        return false;
    if (!shard->shown.has_left || has_succeeded(shard))
        return true;
    if (shard->parent->shutdown.is_closing)
        return true;
    if (start_job(group))
        zn_store_delete(group->store);
    return false;
}

/* Takes the next step of the current phase. Returns whether the shard can be freed. */
static bool advance(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    const struct zn_founding *founding = &shard->parent->shards->founding;
    if (shard->is_ending && shard->phase < ZN_SHARD_STOPPING && !shard->is_busy) {
        if (shard->phase != ZN_SHARD_RUNNING)
            zn_group_stop(group);
        enter(group, ZN_SHARD_STOPPING);
    }
    switch (shard->phase) {
    case ZN_SHARD_CREATING: create(group); break;
    case ZN_SHARD_BEGINNING: begin(group); break;
    case ZN_SHARD_HELD:
        if (founding->durable.has_heard)
            enter(group, ZN_SHARD_MAKING);
        break;
    case ZN_SHARD_MAKING: make(group); break;
    case ZN_SHARD_RUNNING: break;
    case ZN_SHARD_STOPPING: stop(group); break;
    case ZN_SHARD_DROPPING:
        if (!shard->is_busy)
            enter(group, ZN_SHARD_DELETING);
        break;
    case ZN_SHARD_DELETING: return delete_files(group);
    }
    return false;
}

static bool is_with_raft(enum zn_shard_phase phase)
{
    return phase == ZN_SHARD_RUNNING || phase == ZN_SHARD_STOPPING;
}

void zn_shard_turn(struct zmqnet_raft *group)
{
    struct zn_shard *shard = &group->shard;
    enum zn_shard_phase before = shard->phase;
    if (is_with_raft(before)) {
        zn_driver_turn(group);
    } else {
        (void)zn_driver_complete(group);
        if (zn_worker_take(&group->applier.worker))
            shard->is_busy = false;
    }
    if (advance(group)) {
        if (shard->shown.has_left && has_succeeded(shard) && group->raft)
            zn_logging_shard_left(group);
        zn_schedule_turn(shard->parent);
        zn_group_release(group);
        free_shard(group);
        return;
    }
    zn_shard_map_update(group);
    if (shard->phase != before)
        zn_schedule_end_turn(group, group->now_us, false);
    else if (shard->phase == ZN_SHARD_HELD)
        zn_schedule_end_turn(group, UINT64_MAX, false);
    else if (!is_with_raft(before) || (before == ZN_SHARD_STOPPING && zn_group_is_stopped(group)))
        zn_schedule_end_turn(group, group->now_us + ZN_RAFT_HEARTBEAT_US, false);
}
