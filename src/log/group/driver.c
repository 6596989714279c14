/* SPDX-License-Identifier: MIT */
#include "log/group/driver.h"

#include <assert.h>
#include <inttypes.h>

#include "base/limits.h"
#include "base/units.h"
#include "disk/driver/limits.h"
#include "log/actor/replicas.h"
#include "log/actor/runtime.h"
#include "log/calls/proposals.h"
#include "log/group/admission_driver.h"
#include "log/group/apply_driver.h"
#include "log/group/bootstrap_driver.h"
#include "log/group/calls_driver.h"
#include "log/group/catchup.h"
#include "log/group/divergence_driver.h"
#include "log/group/housekeeping.h"
#include "log/group/internal.h"
#include "log/group/invariants.h"
#include "log/group/membership_driver.h"
#include "log/group/memory.h"
#include "log/group/outbox.h"
#include "log/group/quiescence.h"
#include "log/group/repair.h"
#include "log/group/replayer.h"
#include "log/group/room.h"
#include "log/group/round_driver.h"
#include "log/group/shutdown.h"
#include "log/group/snapshot_take.h"
#include "log/group/snapshot_transfer.h"
#include "log/group/snapshots.h"
#include "log/group/startup.h"
#include "log/group/status.h"
#include "log/group/wal_writer.h"
#include "os/clock.h"
#include "raft/codec.h"
#include "raft/limits.h"

/* How long callbacks may run in the loop in one turn; the rest waits for the next turn. */
#define CALLBACKS_BUDGET_US (5 * ZN_MS)
#define TURN_ROUNDING_US (ZN_RAFT_HEARTBEAT_US / 10)

/* ---- messages ---- */

static void report_refused(struct zn_group *group)
{
    static const char *const reasons[] = {
#define REASON(name, text) [ZN_RAFT_REFUSED_##name] = text,
        ZN_RAFT_REFUSALS(REASON)
#undef REASON
    };
    struct zn_raft_refused refused;
    if (!zn_raft_refused(group->raft, &refused))
        return;
    int from = zn_roster_find_id(&group->roster, refused.from);
    const char *name = from == ZN_NO_SLOT ? "?" : group->roster.replicas[from].name;
    zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BAD_MESSAGE,
                     "refused %" PRIu64
                     " messages that no correct replica sends. The last message came from %s, and "
                     "was refused because %s. If %s runs the correct program, someone else is "
                     "using its key, and you must replace the key",
                     refused.count, name, reasons[refused.why], name);
}

static bool is_routine_raft_message(enum zn_raft_message_type type)
{
    return type == ZN_RAFT_MSG_APPEND_ENTRIES || type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE ||
           type == ZN_RAFT_MSG_READ_INDEX || type == ZN_RAFT_MSG_READ_INDEX_RESPONSE;
}

static void receive_raft(struct zn_group *group, int from, struct zn_reader body)
{
    if (!zn_group_is_running(group) ||
        zn_membership_ignores(&group->membership, from, group->actor.now_us))
        return;
    struct zn_raft_message m;
    struct zn_entries entries = {0};
    const void *chunk;
    int rc = zn_raft_message_decode(&body, &m, &entries, &chunk);
    if (rc == ZMQNET_EPROTO)
        zn_replicas_report_malformed(&group->actor, from, ZN_PROTOCOL_MSG_RAFT);
    bool extends_log =
        m.type == ZN_RAFT_MSG_APPEND_ENTRIES || m.type == ZN_RAFT_MSG_INSTALL_SNAPSHOT;
    if (extends_log && zn_repair_is_discarding(group))
        rc = ZMQNET_ESTATE; /* the leader repeats the message */
    if (!is_routine_raft_message(m.type))
        zn_group_request_housekeeping(group);
    if (rc == 0 && !zn_quiescence_is_echo(group, &m))
        zn_group_resume(group);
    if (rc == 0 && !group->quiescence.is_quiesced &&
        zn_roster_announce(&group->roster, from, m.from, group->actor.now_us)) {
        if (m.type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
            zn_snapshot_transfer_drop_chunk_unless_room(group, &m.install_snapshot);
        bool must_store_chunk = zn_raft_receive(group->raft, group->actor.now_us, &m);
        if (must_store_chunk)
            zn_snapshot_transfer_store_chunk(group, &m.install_snapshot, chunk);
        zn_divergence_driver_follow_raft(group);
    }
    zn_entries_free(&entries);
    report_refused(group);
}

static void receive_other(struct zn_group *group, int from, const struct zn_protocol_header *header,
                          struct zn_reader body)
{
    /* Room may accompany the last acknowledgement of a follower, after the leader has quiesced. */
    if (header->type != ZN_PROTOCOL_MSG_ROOM)
        zn_group_resume(group);
    if (header->type != ZN_PROTOCOL_MSG_PROPOSE && header->type != ZN_PROTOCOL_MSG_PROGRESS)
        zn_group_request_housekeeping(group);
    struct zn_protocol_message m;
    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    if (!zn_protocol_message_decode(body, header->type, &m, matches)) {
        zn_replicas_report_malformed(&group->actor, from, header->type);
        return;
    }
    switch (m.type) {
    case ZN_PROTOCOL_MSG_PROPOSE: zn_admission_driver_receive(group, from, &m.propose); break;
    case ZN_PROTOCOL_MSG_PROPOSE_REFUSED:
        zn_proposals_refused(&group->calls, &m.propose_refused);
        break;
    case ZN_PROTOCOL_MSG_DISCOVER:
        zn_bootstrap_driver_receive(group, from, header->group_id, &m.discover);
        break;
    case ZN_PROTOCOL_MSG_DISCOVER_RESPONSE:
        zn_bootstrap_driver_receive_response(group, from, header->group_id, &m.discover_response);
        break;
    case ZN_PROTOCOL_MSG_PROGRESS: zn_status_receive_progress(group, from, &m.progress); break;
    case ZN_PROTOCOL_MSG_HEALTH_REPORT:
        zn_health_receive(&group->health, from, m.health_report, group->actor.now_us);
        break;
    case ZN_PROTOCOL_MSG_CHECKSUM:
        zn_divergence_receive_request(&group->divergence, &group->roster, from, &m.checksum,
                                      group->actor.now_us);
        break;
    case ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE:
        zn_divergence_receive_response(&group->divergence, &group->roster, from,
                                       &m.checksum_response, group->actor.now_us);
        break;
    case ZN_PROTOCOL_MSG_QUORUM: zn_startup_receive(group, from, &m.quorum); break;
    case ZN_PROTOCOL_MSG_QUORUM_RESPONSE:
        zn_startup_receive_response(group, &m.quorum_response);
        break;
    case ZN_PROTOCOL_MSG_SNAPSHOTTING: group->snapshot_policy.peer_us = group->actor.now_us; break;
    case ZN_PROTOCOL_MSG_ROOM: zn_room_receive(group, from, m.room); break;
    case ZN_PROTOCOL_MSG_REMOVED: zn_node_request_reload(group->actor.node); break;
    case ZN_PROTOCOL_MSG_QUIESCE: zn_quiescence_receive(group, from, &m.quiesce); break;
    /* The sender has this log sharded, and reports the mismatch. */
    case ZN_PROTOCOL_MSG_SHARD_REPORT:
    case ZN_PROTOCOL_MSG_HEARTBEAT:
    case ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE:
    case ZN_PROTOCOL_MSG_REMOVAL:
    case ZN_PROTOCOL_MSG_REMOVAL_RESPONSE:
    case ZN_PROTOCOL_MSG_BUNDLE:
    case ZN_PROTOCOL_MSG_RAFT: break;
    }
}

void zn_driver_receive(struct zn_group *group, int peer, uint64_t incarnation,
                       const struct zn_protocol_header *header, struct zn_reader body)
{
    assert(zn_actor_is_in_loop(&group->actor));
    zn_schedule_turn(&group->actor);
    int from = zn_roster_find_node_index(&group->roster, peer);
    if (from == ZN_NO_SLOT || from == group->roster.self || zn_group_is_stopped(group))
        return;
    if (!zn_roster_may_send(&group->roster, from, header->type))
        return;
    if (!zn_roster_accept_incarnation(&group->roster, from, incarnation))
        return;
    if (!zn_bootstrap_driver_admits(group, from, header)) {
        zn_group_request_housekeeping(group);
        return;
    }
    if (header->type == ZN_PROTOCOL_MSG_RAFT)
        receive_raft(group, from, body);
    else
        receive_other(group, from, header, body);
    zn_calls_driver_tell(group);
}

/* ---- connections ---- */

void zn_group_peer_changed(struct zn_group *group, const struct zmqnet_event *event)
{
    assert(zn_actor_is_in_loop(&group->actor));
    zn_schedule_turn(&group->actor);
    zn_group_request_housekeeping(group);
    int slot = zn_roster_find_name(&group->roster, event->peer);
    if (slot == ZN_NO_SLOT || slot == group->roster.self || zn_group_is_stopped(group))
        return;
    const struct zn_replica *replica = &group->roster.replicas[slot];
    if (replica->member.id != 0 || replica->wanted != ZMQNET_ROLE_NONE)
        zn_group_resume(group);
    zn_replicas_peer_changed(&group->actor, slot, event->state);
    if (!zn_group_is_running(group))
        return;
    zn_room_peer_changed(group, slot);
    if (group->quiescence.is_quiesced)
        return;
    if (event->state == ZMQNET_STATE_UP)
        zn_proposals_connected(&group->calls.proposals, slot);
    uint64_t member_id = group->roster.replicas[slot].member_id;
    if (event->state == ZMQNET_STATE_UP)
        zn_raft_connected(group->raft, group->actor.now_us, member_id);
    else if (event->state == ZMQNET_STATE_CONNECTING || event->cause == ZMQNET_CAUSE_LEFT)
        zn_raft_disconnected(group->raft, group->actor.now_us, member_id);
}

/* ---- Raft's actions ---- */

static void send_raft(struct zn_group *group, const struct zn_raft_message *m)
{
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE && group->leader != ZN_NO_SLOT)
        zn_room_report_if_due(group, group->leader);
    if (m->type != ZN_RAFT_MSG_INSTALL_SNAPSHOT || install->chunk_bytes == 0)
        zn_outbox_send_raft(group, m, NULL);
    else if (!zn_divergence_may_share(&group->divergence, &group->roster, install->last_index))
        zn_divergence_driver_withheld(group, m->to);
    else if (install->offset > 0 || zn_snapshot_take_ensure_full(group, install->last_index))
        zn_snapshot_transfer_send_chunk(group, m);
    else
        zn_raft_first_chunk_dropped(group->raft, m->to);
}

static void execute(struct zn_group *group, const struct zn_raft_action *action)
{
    switch (action->type) {
    case ZN_RAFT_ACT_SEND: send_raft(group, &action->message); break;
    case ZN_RAFT_ACT_SEND_FROM_WAL: zn_catchup_send(group, &action->message); break;
    case ZN_RAFT_ACT_APPLY:
        if (!zn_applier_enqueue(&group->applier, action->index, action->entries, action->entries_n))
            zn_events_out_of_memory(&group->actor);
        break;
    case ZN_RAFT_ACT_READ:
        zn_calls_confirm_reads(&group->calls, action->read_id, action->index);
        break;
    case ZN_RAFT_ACT_INSTALL_SNAPSHOT:
        zn_snapshot_transfer_install(group, &action->snapshot);
        break;
    }
}

static void execute_all(struct zn_group *group)
{
    if (!zn_group_is_running(group))
        return;
    zn_membership_driver_follow_raft(group);
    zn_membership_driver_stop_other_program(group);
    struct zn_raft_action action;
    if (zn_group_is_running(group) && zn_replayer_next(group, &action))
        execute(group, &action);
    while (zn_group_is_running(group) && zn_raft_next(group->raft, zn_clock_us(), &action))
        execute(group, &action);
}

/* ---- the store's completions ---- */

static void complete(struct zn_group *group, const struct zn_logstore_completion *c)
{
    if (c->type != ZN_LOGSTORE_APPENDED)
        zn_group_request_housekeeping(group);
    if (c->is_shared && group->policy.is_quiet) {
        if (c->type == ZN_LOGSTORE_FAILING)
            zn_events_note_fault(&group->actor, &c->fault);
        return;
    }
    switch (c->type) {
    case ZN_LOGSTORE_CREATED:
    case ZN_LOGSTORE_DELETED:
        if (c->rc != 0 && c->rc != group->lifecycle.rc)
            zn_events_report_fault(&group->actor, ZN_CONTINUE, &c->fault, NULL);
        group->lifecycle.rc = c->rc;
        group->lifecycle.is_busy = false;
        break;
    case ZN_LOGSTORE_APPENDED: zn_wal_writer_appended(group, &c->appended); break;
    case ZN_LOGSTORE_BOOTSTRAP_SAVED: zn_bootstrap_driver_recorded(group, c); break;
    case ZN_LOGSTORE_ALARM_SAVED: zn_divergence_driver_saved(group, c); break;
    case ZN_LOGSTORE_LOG_BEGUN:
        if (group->lifecycle.phase == ZN_GROUP_BEGINNING)
            group->lifecycle.is_busy = false;
        zn_bootstrap_driver_persisted(group, c);
        break;
    case ZN_LOGSTORE_RECOVERED: zn_startup_resume(group, c); break;
    case ZN_LOGSTORE_ENTRIES_READ:
        if (c->entries->is_replay)
            zn_replayer_entries_read(group, c);
        else
            zn_catchup_entries_read(group, c->entries);
        break;
    case ZN_LOGSTORE_SNAPSHOT_CREATED: zn_snapshot_take_created(group, c); break;
    case ZN_LOGSTORE_SNAPSHOT_PUBLISHED: zn_snapshot_take_published(group, c); break;
    case ZN_LOGSTORE_SNAPSHOT_OPENED: zn_apply_driver_snapshot_opened(group, c); break;
    case ZN_LOGSTORE_CHUNK_READ: zn_snapshots_chunk_read(group, c); break;
    case ZN_LOGSTORE_CHUNK_WRITTEN:
        zn_snapshot_transfer_chunk_written(group, c->chunk_bytes);
        break;
    case ZN_LOGSTORE_SNAPSHOT_INSTALLED:
        zn_snapshot_transfer_installed(group, c);
        if (zn_group_is_running(group))
            zn_divergence_driver_follow_raft(group);
        break;

    case ZN_LOGSTORE_DAMAGED_FILE: zn_repair_begin(group, c); break;
    case ZN_LOGSTORE_UNREADABLE: zn_startup_ask_for_quorum(group); break;
    case ZN_LOGSTORE_SNAPSHOT_WANTED: break; /* it has resumed the group, whose tick takes one */
    case ZN_LOGSTORE_FAILING:
    case ZN_LOGSTORE_WORKING:
    case ZN_LOGSTORE_SLOW:
    case ZN_LOGSTORE_READ_FAILING:
    case ZN_LOGSTORE_DAMAGED_BACKUP:
    case ZN_LOGSTORE_REPAIRED:
    case ZN_LOGSTORE_SCRUBBED:
    case ZN_LOGSTORE_DAMAGED_COPY:
    case ZN_LOGSTORE_TORN:
    case ZN_LOGSTORE_QUARANTINED:
    case ZN_LOGSTORE_LOSS:
    case ZN_LOGSTORE_RELEASED:
    case ZN_LOGSTORE_UNOPENED:
    case ZN_LOGSTORE_UNOPENED_IS_DAMAGED:
    case ZN_LOGSTORE_ABANDONED: zn_events_report_notice(&group->actor, c); break;
    }
}

bool zn_driver_complete(struct zn_group *group)
{
    bool has_any = false;
    for (const struct zn_logstore_completion *c;
         (c = zn_logstore_next(group->store, group->actor.now_us));) {
        complete(group, c);
        has_any = true;
    }
    if (has_any)
        zn_calls_driver_tell(group);
    return has_any;
}

/* ---- the turn ---- */

/* Retries need no timers of their own, because a turn comes about once per heartbeat interval. The
 * time is rounded up, so that most turns leave the timer as it is, and so that at a follower the
 * next heartbeat arrives before the timer fires. */
static uint64_t latest_turn_us(const struct zn_group *group)
{
    uint64_t due_us = group->actor.now_us + ZN_RAFT_HEARTBEAT_US;
    return (due_us / TURN_ROUNDING_US + 1) * TURN_ROUNDING_US;
}

static uint64_t next_turn_us(const struct zn_group *group)
{
    uint64_t next_us = zn_applier_next_us(&group->applier);
    if (zn_group_is_stopped(group) && !zn_group_is_ending(group))
        return next_us;
    if (zn_group_is_stopped(group))
        return zn_earlier(next_us, group->actor.now_us + ZN_RAFT_HEARTBEAT_US);
    next_us = zn_earlier(next_us, zn_calls_driver_next_us(group));
    next_us = zn_earlier(next_us, zn_shutdown_next_us(group));
    if (group->raft)
        next_us = zn_earlier(next_us, zn_raft_next_us(group->raft));
    return zn_earlier(next_us, latest_turn_us(group));
}

/* Whether to end the turn after a run of callbacks in the loop. Messages and the WAL record leave
 * only after the turn. So a full run ends it, and the peers and the disk work during the next
 * run. */
static bool has_run_enough(const struct zn_group *group)
{
    return group->applier.run.applied_n == ZN_RAFT_MESSAGE_ENTRIES_MAX ||
           zn_clock_us() >= group->actor.now_us + CALLBACKS_BUDGET_US;
}

uint64_t zn_driver_shrink(struct zn_group *group, uint64_t kept_bytes)
{
    zn_catchup_shrink(group);
    zn_proposals_shrink(&group->calls.proposals);
    zn_admission_shrink(&group->admission_driver.queue);
    zn_round_driver_shrink(group);
    zn_applier_shrink(&group->applier);
    return zn_raft_shrink(group->raft, kept_bytes);
}

/* The store's own work is no reason to resume. */
static bool stays_quiesced(struct zn_group *group, bool has_completions)
{
    if (!has_completions)
        zn_logstore_tick(group->store, group->actor.now_us);
    if (has_completions || !zn_quiescence_is_idle(group)) {
        zn_group_resume(group);
        return false;
    }
    zn_schedule_end_turn(&group->actor, zn_logstore_rests_until_us(group->store), false);
    return true;
}

static void release_gates(struct zn_group *group)
{
    const struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->state == ZN_TAKE_IDLE || zn_group_is_stopped(group) ||
        group->actor.now_us >= take->started_us + ZN_SNAPSHOT_SLOW_US)
        zn_schedule_leave(&group->actor, zn_group_snapshot_gate(group));
    if (group->snapshots.loading_index == 0 || zn_group_is_stopped(group) ||
        zn_applier_stuck_us(&group->applier) != 0)
        zn_schedule_leave(&group->actor, ZN_GATE_LOAD);
}

static bool does_leader_execute(const struct zn_group *group)
{
    if (group->leader == ZN_NO_SLOT || group->leader == group->roster.self)
        return false;
    return zn_health_peer_report(&group->health, &group->roster, group->leader, group->actor.now_us)
               .preference == 0;
}

static uint64_t room_of_leader(const struct zn_group *group)
{
    if (!zn_group_is_running(group) || group->leader != group->roster.self)
        return 0;
    uint64_t own_bytes = zn_logstore_room_bytes(group->store);
    uint64_t majority_bytes = zn_room_of_majority(group);
    return own_bytes < majority_bytes ? own_bytes : majority_bytes;
}

/* Returns the time at which the extension needs another turn. */
static uint64_t turn_extension(struct zn_group *group)
{
    const struct zn_extension *extension = group->actor.extension;
    if (!extension)
        return UINT64_MAX;
    bool is_running = zn_group_is_running(group);
    uint64_t clock_us = is_running ? zn_raft_time_us(group->raft) : 0;
    uint64_t time_us = atomic_load(&group->applier.machine.time_us);
    const struct zn_extension_facts facts = {
        .now_us = group->actor.now_us,
        .term = is_running ? zn_apply_driver_leader_term(group) : 0,
        .applied_index = zn_group_applied_index(group),
        .clock_us = clock_us,
        .time_us = time_us > clock_us ? time_us : clock_us,
        .keeps_state = is_running && zn_group_keeps_state(group),
        .is_stopping = group->shutdown.is_announced || zn_group_is_stopped(group),
        .is_caught_up = is_running && group->health.state == ZN_HEALTH_CAUGHT_UP &&
                        zn_group_state_error(group) == 0 &&
                        !zn_divergence_is_replaying(&group->divergence),
        .does_leader_execute = does_leader_execute(group),
        .log_id = group->bootstrap.durable.identity.log_id,
        .copy_id = zn_identity_copy_id(&group->bootstrap.durable.identity),
        .records_bytes_max = group->limits.records_quota->bytes_max,
        /* Only a leader that executes no calls can be migrating. */
        .room_bytes = group->extension_state.executing_term == 0 ? room_of_leader(group) : 0,
        .roster = &group->roster,
    };
    struct zn_extension_state *state = &group->extension_state;
    const struct zn_extension_state before = *state;
    uint64_t next_us = extension->turn(&facts, state, extension->arg);
    if (state->preference == before.preference && state->is_ready == before.is_ready &&
        state->causes == before.causes && state->executing_term == before.executing_term)
        return next_us;
    zn_group_request_housekeeping(group);
    return group->actor.now_us;
}

static void end_turn(struct zn_group *group, enum zn_turn_kind kind, bool has_more)
{
    if (kind == ZN_TURN_FULL) {
        release_gates(group);
        zn_snapshot_take_tell_forker(group);
        zn_housekeeping_plan_next(group);
    }
    zn_group_share_memory(group);
    zn_room_end_turn(group);
    if (kind == ZN_TURN_FULL && !has_more && zn_quiescence_try(group)) {
        (void)zn_driver_shrink(group, 0);
        zn_group_share_memory(group);
        zn_schedule_end_turn(&group->actor, zn_logstore_rests_until_us(group->store), false);
        return;
    }
    zn_wal_writer_end_turn(group, kind == ZN_TURN_ROUTINE);
    /* A commit in another group may let a command in that waits for room. */
    bool is_polled = group->room.is_waiting;
    group->room.is_waiting = false;
    uint64_t next_us = zn_earlier(turn_extension(group), next_turn_us(group));
    zn_schedule_end_turn(&group->actor, has_more ? group->actor.now_us : next_us, is_polled);
}

void zn_group_stop(struct zn_group *group)
{
    zn_calls_stop(&group->calls);
    zn_logstore_stop(group->store);
    atomic_store(&group->applier.capture.is_cancelled, true);
    atomic_store(&group->applier.leader_term, 0);
}

static enum zn_turn_kind tick(struct zn_group *group)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (!zn_housekeeping_is_due(group, &raft)) {
        zn_housekeeping_tick_raft(group);
        return ZN_TURN_ROUTINE;
    }
    if (!zn_group_is_stopped(group))
        zn_housekeeping_run(group);
    return ZN_TURN_FULL;
}

/* A turn that has begun as routine may change more than the indexes. Returns what it is now. */
static enum zn_turn_kind publish(struct zn_group *group, enum zn_turn_kind kind)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    zn_status_follow_indexes(group, &raft);
    if (kind == ZN_TURN_ROUTINE && !zn_housekeeping_is_due(group, &raft)) {
        zn_board_publish_indexes(&group->board, raft.last_index, raft.commit_index);
        return ZN_TURN_ROUTINE;
    }
    zn_bootstrap_driver_check_member_id(group);
    zn_status_publish(group);
    zn_apply_driver_publish_leadership(group);
    return ZN_TURN_FULL;
}

enum zn_turn_kind zn_driver_turn(struct zn_group *group)
{
    bool has_completions = zn_driver_complete(group);
    if (group->quiescence.is_quiesced && stays_quiesced(group, has_completions))
        return ZN_TURN_FULL;
    zn_applier_poll(&group->applier);
    zn_snapshot_take_poll(group);
    zn_shutdown_advance(group);
    if (group->lifecycle.is_closing && group->shutdown.phase == ZN_SHUTDOWN_DONE)
        zn_group_stop(group);
    enum zn_turn_kind kind = tick(group);

    bool has_called_back = false;
    do {
        if (group->raft) /* one reading for all the entries and messages of this pass */
            zn_raft_set_clock(group->raft, zn_clock_us(), zn_clock_read_us(CLOCK_REALTIME));
        /* Proposals come first, so that they leave together with a new leader's first entry. */
        zn_calls_driver_turn(group);
        execute_all(group);
        zn_calls_driver_tell(group);
        kind = publish(group, kind);
        if (has_called_back && has_run_enough(group))
            break;
        has_called_back = zn_applier_turn(&group->applier);
    } while (has_called_back);

    end_turn(group, kind, has_called_back);
    zn_invariants_assert(group);
    return kind;
}
