/* SPDX-License-Identifier: MIT */
#include "log/host/shards/shard_map.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/units.h"
#include "log/host/internal.h"
#include "mesh/peers/placement.h"
#include "raft/limits.h"

/* Limits the periodic reports that a replica receives, whatever the size of the mesh. */
#define REPORTS_PER_SECOND 50
#define MISSED_REPORTS_MAX 4
/* How long a starting replica waits for reports and elections that may yet show a shard to work. */
#define GRACE_US (5 * ZN_RAFT_ELECTION_US)

/* ---- this replica ---- */

static void put(const struct zn_shard *shard, enum zn_shard_set set, bool is_member)
{
    struct zn_shard_map *map = &shard->handle.log->shards->map;
    int number = (int)shard->shown.number;
    map->has_changed |= zn_bitmap_has(&map->own.of[set], number) != is_member;
    zn_bitmap_put(&map->own.of[set], number, is_member);
}

static bool is_moving(const struct zn_roster *roster, const struct zn_raft_status *raft)
{
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (replica->member.role != replica->wanted ||
            (replica->member.id != 0 && replica->member.id != replica->member_id))
            return true;
    }
    return raft->configuration_index > raft->commit_index;
}

static bool is_degraded(const struct zn_roster *roster)
{
    int missing_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        bool counts = replica->member.role == ZMQNET_ROLE_MEMBER && replica->is_listed &&
                      replica->member.id == replica->member_id &&
                      (replica->is_up || slot == roster->self);
        missing_n += (replica->wanted == ZMQNET_ROLE_MEMBER) - counts;
    }
    return missing_n > 0;
}

static bool is_impaired(const struct zn_shard *shard, const struct zn_group_summary *summary)
{
    const zmqnet_raft *handle = &shard->handle;
    const struct zmqnet_raft_status *status = &handle->board->status;
    if (zn_handle_is_stopped(handle))
        return zn_group_phase_of(handle->group) <= ZN_GROUP_OPEN && !summary->is_closing;
    return status->diverged_index != 0 || status->stopped_index != 0 || status->stuck[0] != '\0' ||
           status->snapshot_failures > 0 || zn_logstore_awaits_file(handle->actor->store);
}

static void follow_role(struct zn_shard *shard, const struct zn_raft_status *raft)
{
    if (raft->is_recovering || zn_handle_is_stopped(&shard->handle))
        return;
    if (shard->role == ZMQNET_ROLE_LEARNER && raft->role == ZMQNET_ROLE_MEMBER)
        zn_actor_log(shard->handle.log->handle.actor, ZMQNET_LEVEL_INFO, "log.shard_joined",
                     "shard=%u", shard->shown.number);
    shard->role = raft->role;
}

void zn_shard_map_update(struct zn_shard *shard)
{
    const zmqnet_raft *handle = &shard->handle;
    const struct zn_roster *roster = handle->actor->roster;
    const struct zn_group_summary summary = zn_group_summarize(handle->group);
    const struct zn_raft_status *raft = &summary.raft;
    const struct zmqnet_raft_status *status = &handle->board->status;
    bool runs = zn_group_phase_of(handle->group) == ZN_GROUP_OPEN && !summary.has_yielded;
    bool is_held = runs && raft->role == ZMQNET_ROLE_MEMBER;
    bool leads = runs && raft->leader_id != 0 && raft->leader_id == raft->member_id;
    bool is_serving = runs && zn_group_is_serving(handle->group);
    bool has_fault = is_impaired(shard, &summary);
    bool has_warning = status->recovering || status->lagging[0] != '\0' ||
                       status->time_ahead_s > 0 || status->executing_s > 0;
    put(shard, ZN_SHARDS_STORED, summary.group_id != 0);
    put(shard, ZN_SHARDS_HELD, is_held);
    put(shard, ZN_SHARDS_UNCONFIRMED,
        is_held && raft->leader_id == 0 && raft->configuration_index > raft->commit_index);
    put(shard, ZN_SHARDS_IMPAIRED, has_fault || (is_held && status->disk_error != 0));
    put(shard, ZN_SHARDS_WORKING, is_held && is_serving && status->ready);
    put(shard, ZN_SHARDS_LED, leads);
    put(shard, ZN_SHARDS_MOVING, leads && is_moving(roster, raft));
    put(shard, ZN_SHARDS_DEGRADED, leads && is_degraded(roster));
    bool is_wanted = zn_roster_self(roster)->wanted != ZMQNET_ROLE_NONE;
    zn_bitmap_put(&handle->log->shards->map.behind, (int)shard->shown.number,
                  is_wanted && is_serving && !status->ready);
    zn_bitmap_put(&handle->log->shards->map.notable, (int)shard->shown.number,
                  has_fault || has_warning);
    if (status->time_ahead_s != shard->time_ahead_s)
        shard->time_ahead_since_us = handle->actor->now_us;
    shard->time_ahead_s = status->time_ahead_s;
    follow_role(shard, raft);
}

void zn_shard_map_forget(const struct zn_shard *shard)
{
    for (int set = 0; set < ZN_SHARD_SETS; set++)
        put(shard, (enum zn_shard_set)set, false);
    zn_bitmap_put(&shard->handle.log->shards->map.behind, (int)shard->shown.number, false);
    zn_bitmap_put(&shard->handle.log->shards->map.notable, (int)shard->shown.number, false);
}

/* ---- all replicas ---- */

uint64_t zn_shard_map_period_us(const struct zn_shards *shards)
{
    uint64_t n = zmqnet_peers_count(shards->roster.file);
    return n <= REPORTS_PER_SECOND ? ZN_SECOND : n * ZN_SECOND / REPORTS_PER_SECOND;
}

static struct zn_bitmap find_leaderless(const struct zn_shards *shards)
{
    return zn_bitmap_minus(&shards->numbers, &shards->map.all.of[ZN_SHARDS_LED]);
}

/* The shards for which a call of this replica's program can succeed (route.c). */
static struct zn_bitmap find_usable(const struct zn_shards *shards)
{
    const struct zn_shard_map *map = &shards->map;
    /* A replica that the peers file has dropped forwards nothing, and serves only where it
     * leads. */
    if (!zn_roster_self(&shards->roster)->is_listed)
        return zn_bitmap_both(&map->own.of[ZN_SHARDS_WORKING], &map->own.of[ZN_SHARDS_LED]);
    return zn_bitmap_minus(&map->working_at_listed, &map->behind);
}

struct zn_bitmap zn_shard_map_restoring(const struct zn_shards *shards)
{
    struct zn_bitmap restoring = {0};
    const struct zn_bitmap empty =
        zn_bitmap_minus(&shards->log->hosted, &shards->map.own.of[ZN_SHARDS_STORED]);
    ZN_BITMAP_EACH (number, &empty)
        zn_bitmap_put(&restoring, number,
                      zn_shards_at(shards, number)->restores && !shards->bootstrap.restores_all);
    return restoring;
}

/* The shards that this replica has or should have, and that do not work here. The restore of a
 * single shard needs all replicas to restart, so none of them may wait for that shard. Nor does a
 * replica wait for a shard that has no room here, because that may take until an operator acts. */
static struct zn_bitmap find_missing(const struct zn_shards *shards)
{
    const struct zn_shard_sets *own = &shards->map.own;
    const struct zn_bitmap restoring = zn_shard_map_restoring(shards);
    struct zn_bitmap expected = zn_bitmap_minus(&shards->moves.placed, &restoring);
    expected = zn_bitmap_minus(&expected, &own->of[ZN_SHARDS_AWAITING_SPACE]);
    zn_bitmap_add_all(&expected, &own->of[ZN_SHARDS_HELD]);
    zn_bitmap_add_all(&expected, &own->of[ZN_SHARDS_IMPAIRED]);
    return zn_bitmap_minus(&expected, &own->of[ZN_SHARDS_WORKING]);
}

/* By the two rules in shard_map.h. */
static enum zn_condition_cause judge_readiness(struct zn_shards *shards)
{
    struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap usable = find_usable(shards);
    const struct zn_bitmap missing = find_missing(shards);
    const struct zn_bitmap awaited = zn_bitmap_both(&missing, &map->all.of[ZN_SHARDS_WORKING]);
    uint32_t usable_n = zn_bitmap_count(&usable);
    bool are_most_usable = usable_n > shards->log->groups_n / 2;
    if (!are_most_usable || !zn_bitmap_is_empty(&awaited))
        map->grace_end_us = shards->actor.now_us + GRACE_US;

    if (!shards->bootstrap.may_run)
        return ZN_CONDITION_NO_ROLE;
    if (!are_most_usable)
        return ZN_CONDITION_SHARDS_UNAVAILABLE;
    bool do_all_work = usable_n == shards->log->groups_n && zn_bitmap_is_empty(&missing);
    if (!shards->board.was_ever_ready && !do_all_work && shards->actor.now_us < map->grace_end_us)
        return ZN_CONDITION_BEHIND;
    return ZN_CONDITION_NONE;
}

void zn_shard_map_sum_up(struct zn_shards *shards)
{
    const struct zn_roster *roster = &shards->roster;
    struct zn_shard_map *map = &shards->map;
    uint64_t lasts_us = MISSED_REPORTS_MAX * zn_shard_map_period_us(shards);
    map->all = map->own;
    map->without_listed_voter = shards->numbers;
    map->knows_all_holders = true;
    map->working_at_listed = (struct zn_bitmap){0};
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        struct zn_shard_view *view = &map->peers[slot];
        bool is_self = slot == roster->self;
        view->is_current = replica->is_up && view->reported_us != 0 &&
                           shards->actor.now_us < view->reported_us + lasts_us;
        for (int set = 0; set < ZN_SHARD_SETS && view->is_current; set++)
            zn_bitmap_add_all(&map->all.of[set], &view->sets.of[set]);
        /* A dropped leader may lack the new file, and think that its shard is in place. */
        if (!replica->is_listed && view->is_current)
            zn_bitmap_add_all(&map->all.of[ZN_SHARDS_MOVING], &view->sets.of[ZN_SHARDS_LED]);
        if (!replica->is_listed)
            continue;
        const struct zn_shard_sets *sets = is_self ? &map->own : &view->sets;
        if (is_self || view->is_current)
            zn_bitmap_add_all(&map->working_at_listed, &sets->of[ZN_SHARDS_WORKING]);
        const struct zn_bitmap confirmed =
            zn_bitmap_minus(&sets->of[ZN_SHARDS_HELD], &sets->of[ZN_SHARDS_UNCONFIRMED]);
        map->without_listed_voter = zn_bitmap_minus(&map->without_listed_voter, &confirmed);
        map->knows_all_holders = map->knows_all_holders && (is_self || view->reported_us != 0);
    }
    map->hindrance = judge_readiness(shards);
}

static bool has(const struct zn_shards *shards, int slot, enum zn_shard_set set, uint32_t number)
{
    const struct zn_shard_map *map = &shards->map;
    if (slot == shards->roster.self)
        return zn_bitmap_has(&map->own.of[set], (int)number);
    const struct zn_shard_view *view = &map->peers[slot];
    return view->is_current && shards->roster.replicas[slot].is_up &&
           zn_bitmap_has(&view->sets.of[set], (int)number);
}

/* A replica that the peers file has dropped is believed only where there is nobody else. */
static int find(const struct zn_shards *shards, enum zn_shard_set set, uint32_t number,
                const struct zn_set *asked)
{
    const struct zn_shard_map *map = &shards->map;
    bool lacks_listed_voter =
        map->knows_all_holders && zn_bitmap_has(&map->without_listed_voter, (int)number);
    for (int slot = 0; slot < shards->roster.n; slot++)
        if (!zn_set_has(asked, slot) && has(shards, slot, set, number) &&
            (shards->roster.replicas[slot].is_listed || lacks_listed_voter))
            return slot;
    return ZN_NO_SLOT;
}

int zn_shard_map_leader(const struct zn_shards *shards, uint32_t number)
{
    return find(shards, ZN_SHARDS_LED, number, &(struct zn_set){0});
}

int zn_shard_map_next_replica(const struct zn_shards *shards, const char *shard,
                              const struct zn_set *asked)
{
    struct zn_shard_name name;
    bool is_shard = zn_shard_name_parse(shard, &name);
    assert(is_shard && name.count == shards->log->groups_n);
    int slot = find(shards, ZN_SHARDS_LED, name.number, asked);
    if (slot == ZN_NO_SLOT || !has(shards, slot, ZN_SHARDS_WORKING, name.number))
        slot = find(shards, ZN_SHARDS_WORKING, name.number, asked);
    if (slot == ZN_NO_SLOT)
        slot = find(shards, ZN_SHARDS_HELD, name.number, asked);
    if (slot != ZN_NO_SLOT)
        return slot;
    const struct zn_roster *roster = &shards->roster;
    const struct zn_placement placement = zn_placement_of(roster->file, shard);
    for (int i = 0; i < placement.n; i++) {
        size_t index = (size_t)placement.replicas[i];
        slot = zn_roster_find_name(roster, zmqnet_peers_get(roster->file, index)->name);
        if (slot != ZN_NO_SLOT && roster->replicas[slot].is_up && !zn_set_has(asked, slot))
            return slot;
    }
    return ZN_NO_SLOT;
}

bool zn_shard_map_is_holder(const struct zn_shard *shard, const char *replica)
{
    const struct zn_shards *shards = shard->handle.log->shards;
    int slot = zn_roster_find_name(&shards->roster, replica);
    return slot != ZN_NO_SLOT && has(shards, slot, ZN_SHARDS_HELD, shard->shown.number);
}

/* Dropped replicas count, too: the members that the file wants may all be new, with the option
 * `restore` left over from long ago. The exception is the restore of a single shard: an operator
 * who names its backup knows that the silent dropped machines are lost. */
bool zn_shard_map_allows_restore(const struct zn_shard *shard, const char **peer)
{
    const struct zn_shards *shards = shard->handle.log->shards;
    bool restores_all = shards->bootstrap.restores_all;
    for (int i = 0; restores_all && i < shards->moves.unlisted_n; i++) {
        *peer = shards->moves.unlisted[i].contact.name;
        int slot = zn_roster_find_name(&shards->roster, *peer);
        if (slot == ZN_NO_SLOT || shards->map.peers[slot].reported_us == 0)
            return false;
    }
    for (int slot = 0; slot < shards->roster.n; slot++) {
        const struct zn_shard_view *view = &shards->map.peers[slot];
        bool is_listed = shards->roster.replicas[slot].is_listed;
        *peer = shards->roster.replicas[slot].name;
        if (slot == shards->roster.self)
            continue;
        if (is_listed && (!view->is_current || view->peers_hash != shards->moves.placed_hash))
            return false;
        if (is_listed && restores_all && shards->bootstrap.peers[slot].report.has_run)
            return false;
        if ((view->is_current || restores_all) &&
            zn_bitmap_has(&view->sets.of[ZN_SHARDS_STORED], (int)shard->shown.number))
            return false;
    }
    *peer = zn_roster_self(&shards->roster)->name;
    return !restores_all || !shards->bootstrap.rules.wanted.has_run;
}

/* ---- the status ---- */

static struct zn_bitmap find_unavailable(const struct zn_shards *shards)
{
    const struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap available =
        zn_bitmap_both(&map->working_at_listed, &map->all.of[ZN_SHARDS_LED]);
    return zn_bitmap_minus(&shards->numbers, &available);
}

void zn_shard_map_count(const struct zn_shards *shards, struct zmqnet_raft_status *status)
{
    const struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap leaderless = find_leaderless(shards);
    const struct zn_bitmap unavailable = find_unavailable(shards);
    status->shards.count = shards->log->groups_n;
    status->shards.unavailable_n = zn_bitmap_count(&unavailable);
    status->shards.working_n = zn_bitmap_count(&map->own.of[ZN_SHARDS_WORKING]);
    status->shards.held_n = zn_bitmap_count(&map->own.of[ZN_SHARDS_HELD]);
    status->shards.led_n = zn_bitmap_count(&map->own.of[ZN_SHARDS_LED]);
    status->shards.moving_n = zn_bitmap_count(&map->all.of[ZN_SHARDS_MOVING]);
    status->shards.leaderless_n = zn_bitmap_count(&leaderless);
    status->shards.degraded_n = zn_bitmap_count(&map->all.of[ZN_SHARDS_DEGRADED]);
    status->shards.awaiting_space_n = zn_bitmap_count(&map->all.of[ZN_SHARDS_AWAITING_SPACE]);
    status->shards.impaired_n = zn_bitmap_count(&map->all.of[ZN_SHARDS_IMPAIRED]);
}

static const char *list(char text[ZN_NAME_LIST_MAX + 1], const struct zn_bitmap *set)
{
    size_t n = 0;
    text[0] = '\0';
    for (int first = zn_bitmap_next(set, 0), last; first >= 0;
         first = zn_bitmap_next(set, last + 1)) {
        char range[16];
        for (last = first; zn_bitmap_has(set, last + 1);)
            last++;
        int bytes = first == last ? snprintf(range, sizeof range, ",%d", first)
                                  : snprintf(range, sizeof range, ",%d-%d", first, last);
        if (n + (size_t)bytes + strlen(",...") > ZN_NAME_LIST_MAX) {
            stpcpy(text + n, ",...");
            break;
        }
        n = (size_t)(stpcpy(text + n, n == 0 ? range + 1 : range) - text);
    }
    return text;
}

static const char *list_without_room(struct zn_shards *shards)
{
    struct zn_shard_map *map = &shards->map;
    map->without_room[0] = '\0';
    for (int slot = 0; slot < shards->roster.n; slot++) {
        bool is_self = slot == shards->roster.self;
        const struct zn_shard_sets *sets = is_self ? &map->own : &map->peers[slot].sets;
        if ((is_self || map->peers[slot].is_current) &&
            !zn_bitmap_is_empty(&sets->of[ZN_SHARDS_AWAITING_SPACE]))
            zn_names_add(map->without_room, shards->roster.replicas[slot].name);
    }
    return map->without_room;
}

/* As zmqnet.h describes `shards.map`. A later set overwrites an earlier one. */
static const char *draw(struct zn_shards *shards)
{
    struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap unavailable = find_unavailable(shards);
    const struct {
        const struct zn_bitmap *set;
        char elsewhere, held;
    } layers[] = {
        {&shards->numbers, 'o', 'O'},
        {&map->all.of[ZN_SHARDS_MOVING], 'm', 'M'},
        {&map->all.of[ZN_SHARDS_AWAITING_SPACE], 's', 'S'},
        {&map->all.of[ZN_SHARDS_DEGRADED], 'd', 'D'},
        {&map->all.of[ZN_SHARDS_IMPAIRED], 'i', 'I'},
        {&unavailable, 'u', 'U'},
    };
    for (size_t i = 0; i < sizeof layers / sizeof *layers; i++) {
        ZN_BITMAP_EACH (number, layers[i].set) {
            bool is_held = zn_bitmap_has(&map->own.of[ZN_SHARDS_HELD], number);
            map->letters[number] = is_held ? layers[i].held : layers[i].elsewhere;
        }
    }
    return map->letters;
}

void zn_shard_map_list(struct zn_shards *shards, struct zmqnet_raft_status *status)
{
    struct zn_shard_map *map = &shards->map;
    /* The last turns may be from before a new peers file, and `zmqnet wait` would return early. */
    ZN_BITMAP_EACH (number, &shards->log->hosted)
        zn_shard_map_update(zn_shards_at(shards, number));
    zn_shard_map_sum_up(shards);
    zn_shard_map_count(shards, status);

    const struct zn_bitmap leaderless = find_leaderless(shards);
    status->shards.map = draw(shards);
    status->shards.without_room = list_without_room(shards);
    zn_identity_list_unrelated(&shards->bootstrap.rules, &shards->roster, shards->actor.now_us,
                               map->unrelated);
    status->unrelated = map->unrelated;
    status->shards.leaderless = list(map->lists[0], &leaderless);
    status->shards.degraded = list(map->lists[1], &map->all.of[ZN_SHARDS_DEGRADED]);
    status->shards.impaired = list(map->lists[2], &map->all.of[ZN_SHARDS_IMPAIRED]);
}
