/* SPDX-License-Identifier: MIT */
#include "log/group/group.h"

#include <assert.h>
#include <stdlib.h>

#include "disk/files/limits.h"
#include "log/actor/datadir.h"
#include "log/actor/runtime.h"
#include "log/group/apply_driver.h"
#include "log/group/bootstrap_driver.h"
#include "log/group/calls_driver.h"
#include "log/group/catchup.h"
#include "log/group/divergence_driver.h"
#include "log/group/driver.h"
#include "log/group/internal.h"
#include "log/group/membership_driver.h"
#include "log/group/memory.h"
#include "log/group/quiescence.h"
#include "log/group/replayer.h"
#include "log/group/round_driver.h"
#include "log/group/shutdown.h"
#include "log/group/snapshot_take.h"
#include "log/group/startup.h"
#include "os/entropy.h"
#include "raft/limits.h"

/* ---- the program's state: in the applier's thread, or where a group is opened or released ---- */

static void make_state(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    struct zn_callback_frame frame;
    zn_actor_enter_callback(&group->actor, &frame);
    life->has_state = group->owner.make_state(group->actor.handle, &life->state);
    zn_actor_leave_callback(&frame);
}

/* Makes the state of a group without data, which must be empty. A state on disk that is left from
 * when the group was last here would be taken for the beginning of the new one. */
static void make_empty_state(void *arg)
{
    struct zn_group *group = arg;
    struct zn_lifecycle *life = &group->lifecycle;
    struct zmqnet_position position = {0};
    make_state(group);
    life->rc = life->has_state ? 0 : ZMQNET_ESYSTEM;
    if (life->has_state && group->options.sync &&
        (group->options.sync(&position, life->state) != 0 || position.index != 0))
        life->rc = ZMQNET_ECONFIG;
}

static void drop_state(void *arg)
{
    struct zn_group *group = arg;
    struct zn_lifecycle *life = &group->lifecycle;
    zn_capture_cancel_child(&group->applier.capture);
    if (!life->has_state)
        return;
    struct zn_callback_frame frame;
    zn_actor_enter_callback(&group->actor, &frame);
    group->owner.drop_state(group->actor.handle, life->state);
    zn_actor_leave_callback(&frame);
    life->has_state = false;
}

/* ---- allocation ---- */

static void report(struct zn_actor *actor, const struct zn_raft_event *event)
{
    struct zn_group *group = (struct zn_group *)actor;
    /* A stopped group reports nothing more, except for files that it cannot delete. */
    enum zn_group_phase phase = group->lifecycle.phase;
    if (zn_group_is_stopped(group) && phase != ZN_GROUP_DELETING && phase != ZN_GROUP_CLEARING)
        return;
    group->owner.report(actor->handle, event);
    if (event->is_fatal)
        zn_group_stop(group);
}

static void copy_options(struct zn_group *group, zmqnet_node *node,
                         const struct zmqnet_raft_options *program,
                         const struct zn_group_options *options)
{
    group->options = *program;
    group->owner = options->owner;
    group->limits = options->limits;
    group->policy = options->policy;
    group->timings = options->timings ? options->timings : &group->board;
    group->heartbeats = options->heartbeats;
    group->number = options->number;
    group->actor = (struct zn_actor){
        .node = node,
        .options = &group->options,
        .name_hash = zn_actor_name_hash(program->name),
        .handle = options->handle,
        .roster = &group->roster,
        .report = report,
        .logs_quietly = options->policy.is_quiet,
    };
    group->roster.log_name = program->name;
    group->roster.may_replace_all_members = options->policy.is_placed;
    group->divergence.chain.length_max = options->limits.checksums_kept;
}

static int open_tables(struct zn_group *group)
{
    zn_membership_driver_file_changed(group);
    int rc = zn_group_is_stopped(group) ? ZMQNET_ENOMEM : zn_calls_driver_open(group);
    if (rc == 0)
        rc = zn_admission_open(&group->admission_driver.queue, zn_rand_incarnation());
    if (rc == 0)
        rc =
            zn_state_machine_open(&group->applier.machine, &group->actor, group->limits.answers_max,
                                  group->limits.answer_bytes_max, group->limits.records_quota);
    return rc;
}

struct zn_group *zn_group_new(zmqnet_node *node, const struct zmqnet_raft_options *program,
                              const struct zn_group_options *options)
{
    struct zn_group *group = calloc(1, sizeof *group);
    if (!group)
        return NULL;
    copy_options(group, node, program, options);
    group->store = zn_actor_open_store(&group->actor, options->file_pool);
    if (!group->store) {
        free(group);
        return NULL;
    }
    /* None of this can fail. Afterwards, the group can be released and freed. */
    group->leader = ZN_NO_SLOT;
    group->reports.reporter = ZN_NO_SLOT;
    group->calls.is_closed = true; /* until it is OPEN */
    zn_health_init(&group->health);
    zn_board_open(&group->board, &group->options);
    zn_apply_driver_open(group, options);
    if (open_tables(group) != 0) {
        zn_group_release(group);
        zn_group_free(group);
        return NULL;
    }
    zn_calls_driver_tell(group);
    return group;
}

/* ---- the beginning ---- */

/* Initializes the modules that depend on the metadata. */
static void init_from_files(struct zn_group *group)
{
    zn_bootstrap_driver_init(group);
    zn_divergence_driver_init(group);
    group->applier.machine.storage_id = group->bootstrap.options.storage_id;
    group->options.restore = NULL; /* the string is valid only while the log is being opened */
    zn_calls_driver_tell(group);
}

int zn_group_open_files(struct zn_group *group, const struct zn_logstores *others,
                        struct zmqnet_diag *diag)
{
    int rc = zn_startup_open(group, others, diag);
    (void)zn_driver_complete(group);
    return rc != 0 ? rc : zn_membership_driver_check_program(group, diag);
}

bool zn_group_make_state(struct zn_group *group)
{
    make_state(group);
    group->options.arg = group->lifecycle.state;
    return group->lifecycle.has_state;
}

/* A state on disk is refused if the data directory is new: nothing says which log it belongs to, or
 * whether it was marked as diverged. Nor can the others replace it: they may have no snapshot, only
 * entries. */
const char *zn_group_check_state(struct zn_group *group)
{
    const struct zmqnet_raft_options *options = &group->options;
    const struct zn_log_origin *origin = &group->startup.origin;
    struct zn_state_machine *machine = &group->applier.machine;
    struct zmqnet_position position = {0};
    if (options->sync && options->sync(&position, options->arg) != 0)
        return "the program cannot use its state on disk (`sync` failed)";
    if (position.index == 0)
        return NULL;
    if (origin->group_id == 0 && origin->backup_id != 0)
        return "the backup cannot be restored, because the program already has a state on disk. "
               "Move that state aside, and restart the replica";
    if (origin->group_id == 0)
        return "the data directory is new, but the program already has a state on disk. Start the "
               "replica with the data directory that belongs to that state. Alternatively, move "
               "the state aside, and the other members will send their state";
    machine->is_foreign = position.log_id != origin->group_id;
    machine->on_disk_index = machine->is_foreign ? 0 : position.index;
    if (machine->is_foreign && zn_logstore_metadata(group->store)->snapshot_index == 0)
        return ZN_FOREIGN_STATE_TEXT;
    return NULL;
}

void zn_group_finish_opening(struct zn_group *group)
{
    init_from_files(group);
    group->lifecycle.phase = ZN_GROUP_HELD;
}

void zn_group_create(struct zn_group *group, const struct zn_logstore *neighbour,
                     struct zn_group_origin origin)
{
    assert(group->lifecycle.phase == ZN_GROUP_CREATING);
    group->lifecycle.neighbour = neighbour;
    group->lifecycle.origin = origin;
}

void zn_group_attach(struct zn_group *group, struct zn_runtime *runtime,
                     struct zn_shared_calls *shared, struct zn_forker *forker)
{
    if (zn_capture_forks(&group->options))
        group->applier.capture.forker = forker;
    group->calls.shared = shared;
    zn_schedule_add(&group->actor, runtime);
    if (group->lifecycle.phase == ZN_GROUP_HELD) /* zn_logstore_create() attaches any other store */
        zn_logstore_attach(group->store, &runtime->stores);
}

/* ---- the phases ---- */

static void enter(struct zn_group *group, enum zn_group_phase phase)
{
    struct zn_lifecycle *life = &group->lifecycle;
    assert(phase > life->phase && !life->is_busy);
    life->phase = phase;
    life->retry_us = 0;
    life->rc = 0;
}

static bool has_succeeded(const struct zn_lifecycle *life)
{
    return !life->is_busy && life->retry_us != 0 && life->rc == 0;
}

/* Whether to start the job of this phase now, for the first time or again. */
static bool start_job(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (life->is_busy || group->actor.now_us < life->retry_us)
        return false;
    life->is_busy = true;
    life->retry_us = group->actor.now_us + ZN_RAFT_RETRY_US;
    return true;
}

static void create(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (has_succeeded(life)) {
        init_from_files(group);
        enter(group, life->origin.first_configuration ? ZN_GROUP_BEGINNING : ZN_GROUP_HELD);
    } else if (start_job(group)) {
        zn_startup_create(group, life->neighbour, life->origin.member_id);
    }
}

static void begin(struct zn_group *group)
{
    if (zn_group_id(group) != 0)
        enter(group, ZN_GROUP_HELD);
    else if (start_job(group))
        zn_bootstrap_driver_begin_with(group, &group->lifecycle.origin);
}

static void enter_open(struct zn_group *group)
{
    atomic_store(&group->calls.is_closed, zn_group_is_stopped(group));
    enter(group, ZN_GROUP_OPEN);
}

void zn_group_let_run(struct zn_group *group)
{
    group->lifecycle.may_run = true;
    if (group->lifecycle.phase == ZN_GROUP_HELD && !group->owner.make_state)
        enter_open(group);
}

static void make(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (life->is_busy)
        return;
    if (life->retry_us == 0 && !life->has_state && start_job(group)) {
        zn_worker_submit(&group->applier.worker, &life->job, make_empty_state, group);
        return;
    }
    group->options.arg = life->state;
    if (life->rc != 0)
        zn_events_report(
            &group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, "%s",
            life->has_state
                ? "the shard is new at this replica, but the program's state on disk is not empty "
                  "or cannot be used. Move the state of this shard aside, and restart the replica"
                : "the program failed to create the state of this shard. Fix the cause, and "
                  "restart the replica");
    enter_open(group);
}

static void enter_dropping(struct zn_group *group)
{
    enter(group, ZN_GROUP_DROPPING);
    (void)start_job(group);
    zn_worker_submit(&group->applier.worker, &group->lifecycle.job, drop_state, group);
}

/* All jobs end in the loop, so that a thread which releases the group shares nothing with it. */
static void stop(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    bool must_wait =
        life->is_deleting && !life->is_closing && zn_logstore_status(group->store).is_appending;
    if (!zn_group_is_stopped(group) || !zn_applier_is_idle(&group->applier) ||
        !zn_logstore_is_idle(group->store) || must_wait)
        return;
    life->are_calls_ended = true;
    if (life->is_deleting)
        enter(group, ZN_GROUP_DELETING);
    else if (group->owner.drop_state)
        enter_dropping(group);
    else
        enter(group, ZN_GROUP_ENDED);
}

/* A close does not wait for a disk that fails. */
static void delete_files(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (life->is_busy || !zn_logstore_is_idle(group->store))
        return;
    life->has_deleted_files = has_succeeded(life);
    if (life->has_deleted_files || life->is_closing)
        enter_dropping(group);
    else if (start_job(group))
        zn_logstore_delete(group->store);
}

static void remove_tombstone(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (life->is_busy || !zn_logstore_is_idle(group->store))
        return;
    if (has_succeeded(life) || life->is_closing)
        enter(group, ZN_GROUP_ENDED);
    else if (start_job(group))
        zn_logstore_remove_tombstone(group->store);
}

/* Takes the next step of the current phase. */
static void advance(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    if (zn_group_is_ending(group) && life->phase < ZN_GROUP_STOPPING && !life->is_busy) {
        if (life->phase != ZN_GROUP_OPEN)
            zn_group_stop(group);
        enter(group, ZN_GROUP_STOPPING);
    }
    switch (life->phase) {
    case ZN_GROUP_CREATING: create(group); break;
    case ZN_GROUP_BEGINNING: begin(group); break;
    case ZN_GROUP_HELD:
        if (life->may_run)
            enter(group, ZN_GROUP_MAKING);
        break;
    case ZN_GROUP_MAKING: make(group); break;
    case ZN_GROUP_STOPPING: stop(group); break;
    case ZN_GROUP_DELETING: delete_files(group); break;
    case ZN_GROUP_DROPPING:
        if (!life->is_busy)
            enter(group, ZN_GROUP_CLEARING);
        break;
    case ZN_GROUP_CLEARING: remove_tombstone(group); break;
    case ZN_GROUP_OPEN:
    case ZN_GROUP_ENDED: break;
    }
}

enum zn_turn_kind zn_group_turn(struct zn_group *group)
{
    struct zn_lifecycle *life = &group->lifecycle;
    struct zn_actor *actor = &group->actor;
    enum zn_group_phase before = life->phase;
    bool was_driven = zn_group_is_driven(group);
    enum zn_turn_kind kind = ZN_TURN_FULL;
    if (was_driven) {
        zn_group_limit_sessions(group);
        kind = zn_driver_turn(group);
    } else {
        (void)zn_driver_complete(group);
        if (zn_worker_take(&group->applier.worker))
            life->is_busy = false;
    }
    advance(group);

    if (was_driven && zn_group_is_driven(group))
        return kind; /* the driver has scheduled the next turn */
    if (life->phase == ZN_GROUP_ENDED || (life->phase == before && before == ZN_GROUP_HELD))
        zn_schedule_end_turn(actor, UINT64_MAX, false);
    else if (life->phase != before)
        zn_schedule_end_turn(actor, actor->now_us, false);
    else
        zn_schedule_end_turn(actor, actor->now_us + ZN_RAFT_HEARTBEAT_US, false);
    return ZN_TURN_FULL;
}

/* ---- the end ---- */

void zn_group_close(struct zn_group *group)
{
    bool was_ending = zn_group_is_ending(group);
    group->lifecycle.is_closing = true;
    if (was_ending)
        return;
    atomic_store(&group->calls.is_closed, true);
    (void)zn_group_stop_cleanly(group);
    zn_schedule_turn(&group->actor);
}

void zn_group_delete(struct zn_group *group)
{
    assert(!zn_group_is_ending(group));
    group->lifecycle.is_deleting = true;
    zn_group_resume(group);
    zn_group_stop(group);
    zn_schedule_turn(&group->actor);
}

bool zn_group_has_deleted_files(const struct zn_group *group)
{
    return group->lifecycle.has_deleted_files;
}

bool zn_group_has_deleted_log(const struct zn_group *group)
{
    return group->lifecycle.has_deleted_files && group->raft;
}

void zn_group_detach(struct zn_group *group)
{
    assert(group->lifecycle.phase == ZN_GROUP_ENDED);
    zn_logstore_leave(group->store);
}

void zn_group_close_files(struct zn_group *group)
{
    zn_group_stop(group);
    zn_logstore_finish(group->store);
}

void zn_group_end(struct zn_group *group)
{
    zn_group_stop(group);
    zn_applier_end(&group->applier);
    group->lifecycle.are_calls_ended = true;
}

void zn_group_end_in_this_thread(struct zn_group *group)
{
    if (group->lifecycle.are_calls_ended)
        return;
    zn_worker_join(&group->applier.worker);
    zn_group_end(group);
}

void zn_group_drain(struct zn_group *group) { zn_applier_drain(&group->applier); }

void zn_group_release(struct zn_group *group)
{
    assert(!group->lifecycle.is_released);
    zn_applier_join(&group->applier);
    zn_snapshot_take_close(group);
    zn_applier_close(&group->applier);
    zn_logstore_drain(group->store);
    (void)zn_driver_complete(group);
    zn_state_machine_close(&group->applier.machine);
    zn_logstore_finish(group->store);
    zn_startup_close(group);
    drop_state(group);
    group->lifecycle.is_released = true;
}

void zn_group_free(struct zn_group *group)
{
    assert(group->lifecycle.is_released);
    zn_raft_command_drop(&group->lifecycle.origin.first_configuration);
    zn_raft_command_drop(&group->logging.configuration);
    zn_bytes_free(&group->diff.kept);
    free(group->actor.copied_reply.data);
    zn_calls_close(&group->calls);
    zn_divergence_close(&group->divergence);
    zn_round_driver_close(group);
    zn_admission_close(&group->admission_driver.queue);
    zn_catchup_release(group);
    zn_replayer_release(&group->replayer);
    zn_raft_close(&group->raft);
    zn_logstore_close(&group->store);
    zn_board_close(&group->board);
    zn_membership_driver_close(group);
    free(group);
}
