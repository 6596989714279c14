/* SPDX-License-Identifier: MIT */
#include "log/host/shards/moves.h"

#include <string.h>

#include "base/errors.h"
#include "base/le64.h"
#include "base/limits.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/replicas.h"
#include "log/host/internal.h"
#include "log/host/limits.h"
#include "log/host/shards/shard.h"
#include "log/host/shards/shard_map.h"
#include "log/protocols/redundancy.h"
#include "mesh/peers/placement.h"
#include "raft/limits.h"

#define REMOVAL_US (5 * ZN_RAFT_HEARTBEAT_US)
/* Longer than it takes an unlisted member to learn of its last removal. */
#define UNLISTED_US (10 * ZN_SECOND)
/* Larger sizes from a faulty peer are cut to this, so that their sums do not overflow. */
#define COPY_BYTES_MAX (UINT64_C(1) << 50)

/* ---- the peers file ---- */

void zn_moves_follow_file(struct zn_shards *shards)
{
    const zmqnet_peers *file = shards->roster.file;
    if (shards->moves.placed_hash == zmqnet_peers_hash(file))
        return;
    shards->moves.placed_hash = zmqnet_peers_hash(file);
    shards->map.has_changed = true;
    shards->moves.placed = (struct zn_bitmap){0};
    ZN_BITMAP_EACH (number, &shards->numbers) {
        char name[ZN_NAME_MAX + 1];
        zn_shard_name_write(name, shards->log->options.name, (uint32_t)number,
                            shards->log->groups_n);
        const struct zn_placement placement = zn_placement_of(file, name);
        for (int i = 0; i < placement.n; i++) {
            const char *replica = zmqnet_peers_get(file, (size_t)placement.replicas[i])->name;
            int slot = zn_roster_find_name(&shards->roster, replica);
            if (slot != ZN_NO_SLOT)
                zn_bitmap_put(&shards->map.peers[slot].ever_placed, number, true);
            if (slot == shards->roster.self)
                zn_bitmap_put(&shards->moves.placed, number, true);
        }
    }
}

static bool knows_of_this_log(const struct zn_shards *shards, int slot)
{
    const struct zn_bootstrap_report *report = &shards->bootstrap.peers[slot].report;
    uint64_t log_id = report->identity.log_id;
    return log_id == 0 ? report->log_exists
                       : log_id == shards->bootstrap.rules.wanted.identity.log_id;
}

int zn_moves_check_file(const struct zn_shards *shards, const zmqnet_peers *file,
                        struct zmqnet_diag *diag)
{
    if (!zn_bootstrap_log_exists(&shards->bootstrap.rules))
        return 0;
    const struct zn_roster *roster = &shards->roster;
    const char *example = NULL;
    for (int slot = roster->n - 1; slot >= 0; slot--) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot != roster->self && !knows_of_this_log(shards, slot))
            continue;
        if (zmqnet_peers_find(file, replica->name) >= 0)
            return 0;
        if (replica->is_listed)
            example = replica->name;
    }
    if (!example) /* this replica has been dropped, and has met none of the others since */
        return 0;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "the new peers file removes every replica that knows where the shards of "
                        "%s are. Keep %s until the shards have moved, and remove it in a second "
                        "edit. To wait for the shards, run: zmqnet wait --log",
                        shards->log->options.name, example);
}

/* ---- joining: rule 1 ---- */

struct zn_reader zn_moves_encode_sizes(const struct zn_shards *shards, uint8_t *buffer)
{
    uint8_t *end = buffer;
    ZN_BITMAP_EACH (number, &shards->map.own.of[ZN_SHARDS_LED]) {
        zn_le64_put(end, zn_group_copy_bytes(shards->log->groups[number]->group));
        end += 8;
    }
    return (struct zn_reader){buffer, end};
}

void zn_moves_hear_of_sizes(struct zn_shards *shards, const struct zn_shard_report *report)
{
    const uint8_t *at = report->sizes.at;
    ZN_BITMAP_EACH (number, &report->sets[ZN_SHARDS_LED]) {
        uint64_t bytes = zn_le64_get(at);
        shards->moves.copy_bytes[number] = bytes < COPY_BYTES_MAX ? bytes : COPY_BYTES_MAX;
        at += 8;
    }
}

/* The shards that this replica is receiving. Each counts with its whole size until it is here. */
struct joins {
    int n;
    uint64_t bytes, largest_bytes;
};

static struct joins with_join(struct joins joins, uint64_t bytes)
{
    return (struct joins){joins.n + 1, joins.bytes + bytes,
                          bytes > joins.largest_bytes ? bytes : joins.largest_bytes};
}

/* Adds a shard to `awaiting` if its snapshot has turned out larger than its reported size. */
static struct joins find_joins(const struct zn_shards *shards, struct zn_bitmap *awaiting)
{
    const struct zn_shard_map *map = &shards->map;
    struct zn_bitmap joining = zn_bitmap_minus(&shards->log->hosted, &map->own.of[ZN_SHARDS_HELD]);
    joining = zn_bitmap_minus(&joining, &map->own.of[ZN_SHARDS_IMPAIRED]);
    struct joins joins = {0};
    ZN_BITMAP_EACH (number, &joining) {
        if (!zn_bitmap_has(&shards->moves.placed, number) ||
            !zn_bitmap_has(&map->all.of[ZN_SHARDS_LED], number))
            continue;
        if (zn_logstore_status(shards->log->groups[number]->actor->store).is_incoming_too_large)
            zn_bitmap_put(awaiting, number, true);
        else
            joins = with_join(joins, shards->moves.copy_bytes[number]);
    }
    return joins;
}

static void set_awaiting_space(struct zn_shards *shards, const struct zn_bitmap *awaiting)
{
    struct zn_bitmap *own = &shards->map.own.of[ZN_SHARDS_AWAITING_SPACE];
    ZN_SOMETIMES(!zn_bitmap_is_empty(awaiting), "a move waits for space");
    shards->map.has_changed |= memcmp(own, awaiting, sizeof *own) != 0;
    *own = *awaiting;
}

static void join_shards(struct zn_shards *shards)
{
    const struct zn_bitmap *degraded = &shards->map.all.of[ZN_SHARDS_DEGRADED];
    const struct zn_bitmap missing = zn_bitmap_minus(&shards->moves.placed, &shards->log->hosted);
    const struct zn_bitmap moves = zn_bitmap_minus(&missing, degraded);
    const struct zn_bitmap repairs = zn_bitmap_minus(&missing, &moves);
    const struct zn_bitmap later = zn_bitmap_minus(&repairs, &shards->map.without_listed_voter);
    const struct zn_bitmap in_order[] = {zn_bitmap_minus(&repairs, &later), later, moves};
    struct zn_bitmap awaiting = {0};
    struct joins joins = find_joins(shards, &awaiting);
    uint64_t wanted_bytes = UINT64_MAX;
    bool may_begin = true; /* until one shard has to wait for the joins in progress */
    for (size_t i = 0; i < sizeof in_order / sizeof *in_order; i++) {
        ZN_BITMAP_EACH (number, &in_order[i]) {
            if (zn_shard_map_leader(shards, (uint32_t)number) == ZN_NO_SLOT)
                continue;
            uint64_t bytes = shards->moves.copy_bytes[number];
            if (!zn_logstore_has_room_for(shards->store, bytes, bytes)) {
                zn_bitmap_put(&awaiting, number, true);
                wanted_bytes = bytes < wanted_bytes ? bytes : wanted_bytes;
                continue;
            }
            const struct joins next = with_join(joins, bytes);
            may_begin = may_begin && next.n <= ZN_SHARD_JOINS_MAX &&
                        zn_logstore_has_room_for(shards->store, next.bytes, next.largest_bytes);
            if (may_begin) {
                zn_shard_join(shards, (uint32_t)number);
                joins = next;
            }
        }
    }
    if (wanted_bytes != UINT64_MAX)
        zn_logstore_want_room(shards->store, wanted_bytes);
    set_awaiting_space(shards, &awaiting);
}

/* ---- leaving: rule 2 ---- */

static struct zn_removal removal_of(const struct zn_shard *shard)
{
    const struct zn_group_summary summary = zn_group_summarize(shard->handle.group);
    return (struct zn_removal){shard->shown.number, summary.group_id, summary.raft.term,
                               summary.raft.last_index};
}

/* A shard with an unreadable file stays: the file may show that it is ahead of any leader. */
static bool may_leave(const struct zn_shard *shard)
{
    const zmqnet_raft *handle = &shard->handle;
    return zn_group_phase_of(handle->group) == ZN_GROUP_OPEN &&
           !zn_bitmap_has(&handle->log->shards->moves.placed, (int)shard->shown.number) &&
           !zn_logstore_awaits_file(handle->actor->store) &&
           !zn_group_summarize(handle->group).is_joining_log;
}

static void ask_for_removals(struct zn_shards *shards)
{
    const struct zn_bitmap unwanted = zn_bitmap_minus(&shards->log->hosted, &shards->moves.placed);
    ZN_BITMAP_EACH (number, &unwanted) {
        int leader = zn_shard_map_leader(shards, (uint32_t)number);
        if (leader == ZN_NO_SLOT || leader == shards->roster.self ||
            !may_leave(zn_shards_at(shards, number)))
            continue;
        const struct zn_protocol_message m = {
            .type = ZN_PROTOCOL_MSG_REMOVAL,
            .removal = removal_of(zn_shards_at(shards, number)),
        };
        zn_replicas_send(&shards->actor, leader, 0, &m);
    }
}

void zn_moves_receive_removal(struct zn_shards *shards, int from, const struct zn_removal *removal)
{
    const struct zn_shard *shard = zn_shards_at(shards, (int)removal->shard);
    const struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_REMOVAL_RESPONSE,
                                          .removal = *removal};
    if (!shard)
        return;
    const struct zn_group_summary summary = zn_group_summarize(shard->handle.group);
    if (zn_redundancy_is_removed(&summary.raft, summary.group_id,
                                 shards->roster.replicas[from].name, removal))
        zn_replicas_send(&shards->actor, from, 0, &m);
}

void zn_moves_receive_removal_response(struct zn_shards *shards, int from,
                                       const struct zn_removal *echoed)
{
    struct zn_shard *shard = zn_shards_at(shards, (int)echoed->shard);
    if (!shard || !may_leave(shard) || !shards->roster.replicas[from].is_listed)
        return;
    const struct zn_removal now = removal_of(shard);
    if (memcmp(&now, echoed, sizeof now) != 0)
        return;
    ZN_SOMETIMES(true, "a replica deletes a shard that has left it");
    zn_shard_delete(shard);
}

/* ---- unlisted members: rule 3 ---- */

static struct zn_unlisted_holder *keep_unlisted(struct zn_shards *shards,
                                                const struct zn_contact *contact, uint64_t until_us)
{
    int i = 0;
    while (i < shards->moves.unlisted_n &&
           strcmp(shards->moves.unlisted[i].contact.name, contact->name) != 0)
        i++;
    if (i == ZN_SHARD_UNLISTED_MAX)
        return NULL;
    if (i == shards->moves.unlisted_n) {
        shards->moves.unlisted[shards->moves.unlisted_n++] =
            (struct zn_unlisted_holder){.contact = *contact};
        zn_replicas_pin_later(&shards->actor);
    }
    if (shards->moves.unlisted[i].until_us < until_us)
        shards->moves.unlisted[i].until_us = until_us;
    return &shards->moves.unlisted[i];
}

static bool overlap(const struct zn_bitmap *a, const struct zn_bitmap *b)
{
    const struct zn_bitmap only_a = zn_bitmap_minus(a, b);
    return zn_bitmap_count(&only_a) < zn_bitmap_count(a);
}

/* Whether a replica that the file has dropped may have a shard that has yet to leave it. Its key
 * stays valid for so long, and for no other reason. */
static bool is_needed(const struct zn_shards *shards, int slot, const struct zn_bitmap *unsettled)
{
    const struct zn_shard_view *view = &shards->map.peers[slot];
    if (view->reported_us != 0)
        return overlap(&view->sets.of[ZN_SHARDS_HELD], unsettled);
    return shards->bootstrap.may_run &&
           overlap(&view->ever_placed, &shards->map.without_listed_voter);
}

void zn_moves_advertise_unlisted(struct zn_shards *shards)
{
    struct zn_bitmap unsettled = shards->map.without_listed_voter;
    for (int slot = 0; slot < shards->roster.n; slot++)
        if (shards->roster.replicas[slot].is_listed && shards->map.peers[slot].is_current)
            zn_bitmap_add_all(&unsettled, &shards->map.peers[slot].sets.of[ZN_SHARDS_MOVING]);
    zn_bitmap_add_all(&unsettled, &shards->map.own.of[ZN_SHARDS_MOVING]);

    for (int slot = 0; slot < shards->roster.n; slot++) {
        const struct zn_replica *replica = &shards->roster.replicas[slot];
        if (replica->is_listed || replica->node_index < 0 || slot == shards->roster.self ||
            !is_needed(shards, slot, &unsettled))
            continue;
        const struct zn_contact contact = zn_node_contact(shards->actor.node, replica->node_index);
        struct zn_unlisted_holder *unlisted =
            keep_unlisted(shards, &contact, shards->actor.now_us + UNLISTED_US);
        if (unlisted) {
            shards->map.has_changed |= unlisted->advertised_until_us <= shards->actor.now_us;
            unlisted->advertised_until_us = shards->actor.now_us + UNLISTED_US;
        }
    }
    for (int i = shards->moves.unlisted_n; i-- > 0;) {
        if (shards->actor.now_us < shards->moves.unlisted[i].until_us)
            continue;
        shards->moves.unlisted[i] = shards->moves.unlisted[--shards->moves.unlisted_n];
        zn_replicas_pin_later(&shards->actor);
    }
}

void zn_moves_hear_of_unlisted(struct zn_shards *shards, struct zn_reader in)
{
    uint64_t until_us = shards->actor.now_us + 3 * zn_shard_map_period_us(shards);
    while (zn_reader_left(&in) >= 8) {
        uint64_t bytes = zn_le64_get(in.at);
        in.at += 8;
        if (bytes > zn_reader_left(&in))
            return;
        const struct zn_raft_member member = {.context = in.at, .context_bytes = (uint32_t)bytes};
        const struct zn_contact contact = zn_contact_of_member(&member);
        in.at += bytes;
        if (contact.name[0] != '\0' && zmqnet_peers_find(shards->roster.file, contact.name) < 0)
            (void)keep_unlisted(shards, &contact, until_us);
    }
}

/* A shard accepts an unlisted replica as its leader, until this replica is a voter in a committed
 * configuration. */
static void accept_leaders(struct zn_shards *shards)
{
    const struct zn_shard_sets *own = &shards->map.own;
    struct zn_bitmap unsure = zn_bitmap_minus(&shards->log->hosted, &own->of[ZN_SHARDS_HELD]);
    zn_bitmap_add_all(&unsure, &own->of[ZN_SHARDS_UNCONFIRMED]);
    ZN_BITMAP_EACH (number, &unsure) {
        int leader = zn_shard_map_leader(shards, (uint32_t)number);
        bool is_unlisted = leader != ZN_NO_SLOT && !shards->roster.replicas[leader].is_listed;
        bool is_held = zn_bitmap_has(&own->of[ZN_SHARDS_HELD], number);
        ZN_SOMETIMES(is_unlisted && !is_held,
                     "a replica joins a shard whose members have all been dropped");
        ZN_SOMETIMES(is_unlisted && is_held, "an unconfirmed voter accepts a dropped leader");
        if (is_unlisted && zn_group_phase_of(shards->log->groups[number]->group) == ZN_GROUP_OPEN)
            zn_group_accept_leader(shards->log->groups[number]->group,
                                   shards->roster.replicas[leader].name);
    }
}

/* ---- the tick ---- */

void zn_moves_tick(struct zn_shards *shards)
{
    join_shards(shards);
    accept_leaders(shards);
    if (shards->actor.now_us < shards->moves.next_removal_us)
        return;
    shards->moves.next_removal_us = shards->actor.now_us + REMOVAL_US;
    ask_for_removals(shards);
}
