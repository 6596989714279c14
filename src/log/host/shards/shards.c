/* SPDX-License-Identifier: MIT */
#include "log/host/shards/shards.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/errors.h"
#include "base/le64.h"
#include "base/limits.h"
#include "base/units.h"
#include "log/actor/datadir.h"
#include "log/actor/replicas.h"
#include "log/calls/watches.h"
#include "log/host/internal.h"
#include "log/host/limits.h"
#include "log/host/shards/bootstrap_driver.h"
#include "log/host/shards/generations.h"
#include "log/host/shards/heartbeats.h"
#include "log/host/shards/moves.h"
#include "log/host/shards/shard.h"
#include "log/host/shards/shard_map.h"
#include "log/host/shards/startup.h"
#include "log/host/shards/summary.h"
#include "mesh/peers/placement.h"
#include "mesh/wire/limits.h"
#include "mesh/wire/status_fields.h"
#include "raft/limits.h"

/* ---- the roster ---- */

static bool reserve_slots(struct zn_shards *shards, const zmqnet_peers *file)
{
    struct zn_roster *roster = &shards->roster;
    int needed = zn_roster_slots_needed(roster, file, NULL);
    if (needed <= roster->slots_max)
        return true;
    if (!ZN_ARRAY_RESIZE(roster->replicas, (size_t)roster->slots_max, (size_t)needed)) {
        zn_events_out_of_memory(&shards->actor);
        return false;
    }
    roster->slots_max = needed;
    return true;
}

static void roster_changed(struct zn_shards *shards, const bool is_new[ZN_REPLICAS_MAX])
{
    zn_replicas_roster_changed(&shards->actor, is_new);
    for (int slot = 0; slot < shards->roster.n; slot++) {
        struct zn_replica *replica = &shards->roster.replicas[slot];
        /* Keep its reports, even if the peers file drops it. */
        replica->is_pinned = replica->node_index >= 0;
        if (!is_new[slot])
            continue;
        shards->bootstrap.peers[slot] = (struct zn_bootstrap_peer){0};
        shards->map.peers[slot] = (struct zn_shard_view){0};
    }
}

/* Adds a connected replica, although the peers file does not list it. Returns its slot, or
 * ZN_NO_SLOT. */
static int add_unlisted(struct zn_shards *shards, const char *name)
{
    bool is_new[ZN_REPLICAS_MAX] = {false};
    if (!reserve_slots(shards, NULL))
        return ZN_NO_SLOT;
    int slot = zn_roster_add_unlisted(&shards->roster, name, is_new);
    roster_changed(shards, is_new);
    return slot;
}

/* A removed replica may hold shards for as long as the node knows it. */
static void remind_if_removed(struct zn_shards *shards, int slot)
{
    zn_replicas_remind_if_removed(&shards->actor, slot, 0,
                                  shards->roster.replicas[slot].node_index >= 0);
}

void zn_shards_file_changed(struct zn_shards *shards)
{
    zn_schedule_turn(&shards->actor);
    zmqnet_peers *file = zmqnet_node_peers(shards->actor.node);
    if (!reserve_slots(shards, file)) {
        zmqnet_peers_free(&file);
        return;
    }
    bool is_new[ZN_REPLICAS_MAX];
    bool is_reload = zn_replicas_set_file(&shards->actor, file, is_new);
    roster_changed(shards, is_new);
    for (int slot = 0; is_reload && slot < shards->roster.n; slot++)
        remind_if_removed(shards, slot);
}

void zn_shards_peer_changed(struct zn_shards *shards, const struct zmqnet_event *event)
{
    zn_schedule_turn(&shards->actor);
    int slot = zn_roster_find_name(&shards->roster, event->peer);
    if (slot != ZN_NO_SLOT && slot != shards->roster.self && !shards->calls.view.is_stopped)
        zn_replicas_peer_changed(&shards->actor, slot, event->state);
}

/* Warns of a dropped replica that still leads shards, although it was asked to reload. */
static void report_old_file(struct zn_shards *shards, int slot)
{
    const struct zn_shard_view *view = &shards->map.peers[slot];
    if (view->is_current && !zn_bitmap_is_empty(&view->sets.of[ZN_SHARDS_LED]))
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s was removed from the peers file, but still leads shards because it "
                         "uses the old file. Copy the new peers file to its machine",
                         shards->roster.replicas[slot].name);
}

static void remind_removed_replicas(struct zn_shards *shards)
{
    for (int slot = 0; slot < shards->roster.n; slot++) {
        struct zn_actor_peer *peer = &shards->actor.peers[slot];
        bool is_due = zn_replicas_is_reminder_due(&shards->actor, slot);
        if (peer->has_new_connection || is_due)
            remind_if_removed(shards, slot);
        if (is_due && peer->remind_us != 0)
            report_old_file(shards, slot);
        peer->has_new_connection = false;
    }
}

/* ---- the store ---- */

/* The store has no log, so there are no other completions. */
static void complete(struct zn_shards *shards)
{
    for (const struct zn_logstore_completion *c;
         (c = zn_logstore_next(shards->store, shards->actor.now_us));) {
        if (c->type == ZN_LOGSTORE_BOOTSTRAP_SAVED)
            zn_log_bootstrap_saved(shards, c);
        else if (c->type == ZN_LOGSTORE_RECOVERED) /* only a failure is reported to such a store */
            zn_events_report_fault(&shards->actor, ZN_STOP, &c->fault, NULL);
        else
            zn_events_report_notice(&shards->actor, c);
    }
}

/* ---- opening ---- */

void zn_shards_stop(struct zn_shards *shards)
{
    zn_calls_stop(&shards->calls);
    zn_logstore_stop(shards->store);
}

static void report(struct zn_actor *actor, const struct zn_raft_event *event)
{
    struct zn_shards *shards = (struct zn_shards *)actor;
    if (shards->calls.view.is_stopped)
        return;
    zn_blocker_report(shards->log, event);
    if (event->is_fatal)
        zn_shards_stop(shards);
}

static void identify(void *arg, struct zn_log_request *request)
{
    const struct zn_shards *shards = arg;
    struct zn_shard_name name;
    bool is_shard = zn_shard_name_parse(request->name, &name);
    assert(is_shard && name.count == shards->log->groups_n);
    request->log_id = shards->bootstrap.rules.durable.identity.log_id;
    request->generation = shards->generations.highest[name.number];
}

static int next_replica(void *shards, const char *name, const struct zn_set *asked)
{
    return zn_shard_map_next_replica(shards, name, asked);
}

/* NULL: out of memory. */
static struct zn_shards *new_shards(struct zn_log *log, zmqnet_node *node)
{
    struct zn_shards *shards = calloc(1, sizeof *shards);
    if (!shards)
        return NULL;
    shards->actor = (struct zn_actor){
        .node = node,
        .options = &log->options,
        .name_hash = zn_actor_name_hash(log->options.name),
        .handle = &log->handle,
        .roster = &shards->roster,
        .report = report,
    };
    shards->store = zn_actor_open_store(&shards->actor, NULL);
    if (!shards->store) {
        free(shards);
        return NULL;
    }
    shards->log = log;
    for (uint32_t number = 0; number < log->groups_n; number++)
        zn_bitmap_put(&shards->numbers, (int)number, true);
    shards->roster.log_name = log->options.name;
    shards->map.hindrance = ZN_CONDITION_NO_ROLE;
    shards->heartbeats.roster = &shards->roster;
    zn_board_open(&shards->board, &log->options);
    const struct zn_applier_options options = {.calls = &shards->calls, .events = &log->events};
    zn_applier_open(&shards->applier, &shards->actor, &options);
    return shards;
}

int zn_shards_open(struct zn_log *log, zmqnet_node *node, bool restores,
                   const struct zn_logstores *others, struct zmqnet_diag *diag)
{
    struct zn_shards *shards = new_shards(log, node);
    if (!shards)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    log->shards = shards;
    log->handle.actor = &shards->actor;
    log->handle.calls = &shards->calls;
    log->handle.board = &shards->board;

    zn_shards_file_changed(shards);
    const struct zn_calls_options options = {
        .held_queries_max = ZN_HELD_QUERIES_MAX,
        .identify = identify,
        .next_replica = next_replica,
        .arg = shards,
    };
    if (shards->calls.view.is_stopped ||
        zn_calls_open(&shards->calls, &shards->actor, &options) != 0)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    int rc = zn_shards_open_files(shards, restores, others, diag);
    complete(shards);
    if (rc != 0)
        return rc;
    zn_moves_follow_file(shards);
    return 0;
}

/* ---- messages ---- */

static void send_reports(struct zn_shards *shards, const struct zn_set *to)
{
    uint8_t unlisted[ZN_SHARD_UNLISTED_MAX * (8 + ZN_CONTACT_BYTES_MAX)];
    uint8_t generations[ZN_SHARDS_MAX * 8];
    uint8_t sizes[ZN_SHARDS_MAX * 8];
    uint8_t *end = unlisted;
    for (int i = 0; i < shards->moves.unlisted_n; i++) {
        if (shards->actor.now_us >= shards->moves.unlisted[i].advertised_until_us)
            continue;
        uint32_t bytes = zn_contact_write(&shards->moves.unlisted[i].contact, end + 8);
        zn_le64_put(end, bytes);
        end += 8 + bytes;
    }
    struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_SHARD_REPORT};
    m.shard_report.shards_n = shards->log->groups_n;
    m.shard_report.generations_hash = shards->generations.hash;
    m.shard_report.sizes = zn_moves_encode_sizes(shards, sizes);
    m.shard_report.unlisted = (struct zn_reader){unlisted, end};
    memcpy(m.shard_report.sets, shards->map.own.of, sizeof m.shard_report.sets);
    ZN_SET_EACH (slot, to) {
        const struct zn_shard_view *view = &shards->map.peers[slot];
        bool has_table =
            view->has_reported_on_connection && view->generations_hash == shards->generations.hash;
        /* This replica refuses the calls of a dropped one, which may not know that it is
         * dropped. */
        m.shard_report.sets[ZN_SHARDS_WORKING] = (struct zn_bitmap){0};
        if (shards->roster.replicas[slot].is_listed)
            m.shard_report.sets[ZN_SHARDS_WORKING] = shards->map.own.of[ZN_SHARDS_WORKING];
        m.shard_report.generations = (struct zn_reader){generations, generations};
        if (!has_table)
            m.shard_report.generations = zn_generations_encode(shards, generations);
        m.shard_report.bootstrap =
            zn_bootstrap_report_for(&shards->bootstrap.rules, &shards->roster, slot);
        zn_replicas_send(&shards->actor, slot, 0, &m);
    }
}

static void report_to_all(struct zn_shards *shards)
{
    struct zn_set connected = {0};
    for (int slot = 0; slot < shards->roster.n; slot++)
        if (slot != shards->roster.self && shards->roster.replicas[slot].is_up)
            zn_set_add(&connected, slot);
    send_reports(shards, &connected);
    shards->map.has_changed = false;
    shards->next_report_us = shards->actor.now_us + zn_shard_map_period_us(shards);
}

static void report_mismatch(struct zn_shards *shards, int from, const char *what)
{
    if (!shards->map.peers[from].was_named_as_mismatch)
        zn_events_report(&shards->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH, "%s %s",
                         shards->roster.replicas[from].name, what);
    shards->map.peers[from].was_named_as_mismatch = true;
}

/* Copies that have been superseded must get no calls, even before their replica knows it. */
static void store_sets(struct zn_shards *shards, int from, const struct zn_shard_report *report)
{
    struct zn_shard_view *view = &shards->map.peers[from];
    const struct zn_bitmap outdated = zn_generations_find_outdated(shards, report->generations);
    for (int set = 0; set < ZN_SHARD_SETS; set++)
        view->sets.of[set] = zn_bitmap_minus(&report->sets[set], &outdated);
    view->sets.of[ZN_SHARDS_STORED] = report->sets[ZN_SHARDS_STORED];
    shards->map.has_changed |= !zn_bitmap_is_empty(&outdated);
}

static void receive_report(struct zn_shards *shards, int from, const struct zn_shard_report *report)
{
    struct zn_shard_view *view = &shards->map.peers[from];
    if (report->shards_n != shards->log->groups_n) {
        report_mismatch(shards, from,
                        "is ignored, because it runs the log with a different number of "
                        "shards. " ZN_SHARDS_FIXED_TEXT
                        ". Give all replicas a peers file with the original number");
        return;
    }
    /* A membership change may have waited for this peer to get the new peers file. */
    if (report->bootstrap.peers_hash != view->peers_hash)
        ZN_BITMAP_EACH (number, &shards->map.own.of[ZN_SHARDS_LED])
            zn_group_resume(shards->log->groups[number]->group);
    view->peers_hash = report->bootstrap.peers_hash;
    view->generations_hash = report->generations_hash;
    view->has_reported_on_connection = true;
    view->was_named_as_mismatch = false;
    view->reported_us = shards->actor.now_us;

    bool is_listed = shards->roster.replicas[from].is_listed;
    if (is_listed)
        zn_log_bootstrap_receive(shards, from, &report->bootstrap);
    uint64_t own_id = shards->bootstrap.rules.wanted.identity.log_id;
    uint64_t their_id = report->bootstrap.identity.log_id;
    if (own_id != 0 && their_id != 0 && own_id != their_id) {
        view->sets = (struct zn_shard_sets){0}; /* it has no shard of this log */
        return;
    }
    if (is_listed && own_id != 0 && own_id == their_id)
        zn_generations_merge(shards, report->generations);
    store_sets(shards, from, report);
    zn_moves_hear_of_sizes(shards, report);
    if (is_listed)
        zn_moves_hear_of_unlisted(shards, report->unlisted);
}

void zn_shards_receive(struct zn_shards *shards, int peer, uint64_t incarnation,
                       const struct zn_protocol_header *header, struct zn_reader body)
{
    struct zn_protocol_message m;
    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    if (shards->calls.view.is_stopped || shards->log->is_closing)
        return;
    zn_schedule_turn(&shards->actor);
    int from = zn_roster_find_node_index(&shards->roster, peer);
    if (from == ZN_NO_SLOT)
        from = add_unlisted(shards, zn_node_contact(shards->actor.node, peer).name);
    if (from == ZN_NO_SLOT || from == shards->roster.self ||
        !zn_roster_accept_incarnation(&shards->roster, from, incarnation))
        return;
    if (header->type < ZN_PROTOCOL_MSG_RAFT || header->type > ZN_PROTOCOL_MSG_LAST) {
        zn_replicas_report_malformed(&shards->actor, from, header->type);
        return;
    }
    if (header->type < ZN_PROTOCOL_MSG_SHARD_REPORT && header->type != ZN_PROTOCOL_MSG_REMOVED) {
        report_mismatch(shards, from,
                        "is ignored, because it runs the log without shards. Give all replicas the "
                        "same peers file");
        return;
    }
    if (!zn_protocol_message_decode(body, header->type, &m, matches)) {
        zn_replicas_report_malformed(&shards->actor, from, header->type);
        return;
    }
    switch (m.type) {
    case ZN_PROTOCOL_MSG_SHARD_REPORT: receive_report(shards, from, &m.shard_report); break;
    case ZN_PROTOCOL_MSG_HEARTBEAT: zn_heartbeats_receive(shards, from, &m.heartbeat); break;
    case ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE:
        zn_heartbeats_receive_response(shards, from, &m.heartbeat_response);
        break;
    case ZN_PROTOCOL_MSG_REMOVAL: zn_moves_receive_removal(shards, from, &m.removal); break;
    case ZN_PROTOCOL_MSG_REMOVAL_RESPONSE:
        zn_moves_receive_removal_response(shards, from, &m.removal);
        break;
    default:
        assert(m.type == ZN_PROTOCOL_MSG_REMOVED);
        if (shards->roster.replicas[from].is_listed)
            zn_node_request_reload(shards->actor.node);
    }
}

/* ---- the status ---- */

/* Asks one of the shards, because the log's own store appends nothing, and so never notices that
 * the WAL fails. */
static int disk_error(const struct zn_shards *shards)
{
    int number = zn_bitmap_next(&shards->map.own.of[ZN_SHARDS_HELD], 0);
    const struct zn_logstore *store =
        number < 0 ? shards->store : shards->log->groups[number]->actor->store;
    return zn_logstore_error(store, shards->actor.now_us);
}

/* The fault of a shard is a cause, but it does not limit what the replica can do in the other
 * shards. */
static struct zn_condition classify(const struct zn_shards *shards,
                                    const struct zmqnet_raft_status *status)
{
    constexpr uint64_t OF_LOG = ZN_BECAUSE(YIELDED) | ZN_BECAUSE(CONFLICT);
    struct zn_condition condition = {zn_condition_causes_in(status), ZN_CAN_ALL};
    ZN_EACH_CAUSE (cause, condition.causes & OF_LOG)
        zn_condition_add(&condition, cause);
    if (status->short_of_space && zn_logstore_is_out_of_room(shards->store))
        condition.can &= ~(uint32_t)ZMQNET_CAN_STORE;
    if (shards->map.hindrance != ZN_CONDITION_NONE)
        zn_condition_add(&condition, shards->map.hindrance);
    if (status->disk_error != 0)
        zn_condition_add(&condition, zn_condition_of_disk_error((int)status->disk_error));
    if (shards->calls.view.is_stopped || shards->is_stopping)
        zn_condition_add(&condition, ZN_CONDITION_STOPPING);
    return condition;
}

static void publish_status(struct zn_shards *shards)
{
    const struct zmqnet_raft_options *options = &shards->log->options;
    bool is_stopped = shards->calls.view.is_stopped;
    int error = disk_error(shards);
    struct zmqnet_raft_status status = {
        .name = options->name,
        .program = options->program,
        .announced_version = options->announced_version,
        .disk_bytes = zn_logstore_status(shards->store).used_bytes,
        .disk_error = (uint32_t)error,
        .short_of_space = zn_logstore_is_short_of_space(shards->store),
        .yielded = zn_identity_has_yielded(&shards->bootstrap.rules),
        .conflict = shards->bootstrap.rules.is_in_conflict,
        .awaits_set_up = shards->bootstrap.rules.is_not_set_up,
    };
    zn_status_default_strings(&status);
    uint64_t stuck_us = zn_applier_stuck_us(&shards->applier);
    if (stuck_us != 0)
        status.stuck = atomic_load(&shards->applier.callback);
    status.stuck_s = (uint32_t)(stuck_us / ZN_SECOND);
    zn_shard_map_count(shards, &status);
    if (status.shards.unavailable_n == 0)
        shards->summary.unavailable_since_us = 0;
    else if (shards->summary.unavailable_since_us == 0)
        shards->summary.unavailable_since_us = shards->actor.now_us;
    if (!is_stopped)
        zn_board_log_stuck(&shards->board, &shards->actor, &status);
    zn_summary_add_faults(shards, &status);
    zn_condition_put(&status, classify(shards, &status));
    if (!is_stopped && !shards->is_stopping) {
        zn_board_log_readiness(&shards->board, &shards->actor, zn_condition_of(&status));
        zn_summary_log(shards, &status);
    }
    zn_board_publish(&shards->board, &status, shards->actor.now_us);
}

/* ---- the turn ---- */

/* A new connection gets a report at once, so that a machine with an old log hears of the present
 * one before its shards can elect leaders. */
static void follow_connections(struct zn_shards *shards)
{
    struct zn_set newly_connected = {0};
    shards->roster.replicas[shards->roster.self].is_up = true; /* it forwards to itself, too */
    for (int slot = 0; slot < shards->roster.n; slot++) {
        if (!shards->roster.replicas[slot].is_up)
            shards->map.peers[slot].has_reported_on_connection = false;
        else if (slot != shards->roster.self && shards->actor.peers[slot].has_new_connection)
            zn_set_add(&newly_connected, slot);
    }
    if (!zn_set_is_empty(&newly_connected))
        send_reports(shards, &newly_connected);
}

static void tick(struct zn_shards *shards)
{
    bool may_run = shards->bootstrap.may_run;
    shards->next_tick_us = shards->actor.now_us + ZN_RAFT_HEARTBEAT_US;
    zn_heartbeats_tick(shards);
    if (atomic_exchange(&shards->wants_snapshot, false))
        ZN_BITMAP_EACH (number, &shards->log->hosted)
            zn_group_request_snapshot(shards->log->groups[number]->group);
    zn_log_bootstrap_tick(shards);
    if (may_run && !shards->is_stopping)
        zn_moves_tick(shards);
    if (shards->map.has_changed || shards->actor.now_us >= shards->next_report_us || !may_run)
        report_to_all(shards);
}

static void manage_shards(struct zn_shards *shards)
{
    follow_connections(shards);
    zn_log_bootstrap_turn(shards);
    if (shards->calls.view.is_stopped)
        return;
    zn_shard_map_sum_up(shards);
    zn_moves_advertise_unlisted(shards);
    if (shards->actor.now_us >= shards->next_tick_us)
        tick(shards);
}

/* No shard outlives its log. */
static void close_remaining_shards(struct zn_shards *shards)
{
    ZN_BITMAP_EACH (number, &shards->log->hosted) {
        struct zn_group *group = shards->log->groups[number]->group;
        if (!zn_group_summarize(group).is_ending)
            zn_group_close(group);
    }
}

static uint64_t next_turn_us(const struct zn_shards *shards)
{
    uint64_t next_us = zn_applier_next_us(&shards->applier);
    if (shards->calls.view.is_stopped)
        return next_us;
    next_us = zn_earlier(next_us, zn_watches_next_us(&shards->calls, 0));
    return zn_earlier(next_us, shards->next_tick_us);
}

void zn_shards_turn(struct zn_shards *shards)
{
    complete(shards);
    if (shards->log->is_closing)
        zn_shards_stop(shards);
    if (!shards->calls.view.is_stopped)
        manage_shards(shards);
    if (shards->calls.view.is_stopped)
        close_remaining_shards(shards);

    zn_applier_poll(&shards->applier);
    if (!shards->calls.view.is_stopped) {
        remind_removed_replicas(shards);
        zn_logstore_tick(shards->store, shards->actor.now_us);
    }
    publish_status(shards);
    while (zn_applier_turn(&shards->applier))
        continue; /* with apply_in_loop, each run passes on one event */
    zn_schedule_end_turn(&shards->actor, next_turn_us(shards), false);
}

/* ---- the end ---- */

bool zn_shards_has_ended(const struct zn_shards *shards)
{
    return shards->calls.view.is_stopped && zn_bitmap_is_empty(&shards->log->hosted) &&
           zn_applier_is_idle(&shards->applier) && zn_logstore_is_idle(shards->store);
}

void zn_shards_release(struct zn_shards *shards)
{
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        zn_shard_release(zn_shards_at(shards, number));
    zn_applier_join(&shards->applier);
    zn_applier_close(&shards->applier);
    zn_logstore_drain(shards->store);
    complete(shards);
    zn_logstore_finish(shards->store);
}

void zn_shards_free(struct zn_shards *shards)
{
    zn_calls_close(&shards->calls);
    zn_logstore_close(&shards->store);
    zn_board_close(&shards->board);
    zn_roster_close(&shards->roster);
    free(shards->roster.replicas);
    free(shards->actor.copied_reply.data);
    free(shards);
}
