/* SPDX-License-Identifier: MIT */
#include "log/shards.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/le64.h"
#include "cluster/redundancy.h"
#include "config/placement.h"
#include "os/entropy.h"
#include "group/driver.h"
#include "group/internal.h"
#include "log/logs.h"

/* An obstacle is reported only after this time, since every founding has some for a moment. */
#define OBSTACLE_US (3 * ZN_SECOND)
#define RESTORE_REMINDER_US (60 * ZN_SECOND)
#define REMOVAL_US (5 * ZN_RAFT_HEARTBEAT_US)
/* Longer than it takes an unlisted member to learn of its last removal. */
#define UNLISTED_US (10 * ZN_SECOND)

#define FIXED_TEXT "the number of shards never changes"

static void follow_file(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    const zmqnet_peers *file = parent->roster.file;
    if (shards->placed_hash == zmqnet_peers_hash(file))
        return;
    shards->placed_hash = zmqnet_peers_hash(file);
    shards->map.has_changed = true;
    shards->placed = (struct zn_bitmap){0};
    ZN_BITMAP_EACH (number, &shards->numbers) {
        char name[ZN_NAME_MAX + 1];
        zn_shard_name_write(name, parent->options.name, (uint32_t)number, shards->n);
        const struct zn_placement placement = zn_placement_of(file, name);
        for (int i = 0; i < placement.n; i++) {
            const char *replica = zmqnet_peers_get(file, (size_t)placement.replicas[i])->name;
            int slot = zn_roster_find_name(&parent->roster, replica);
            if (slot != ZN_NO_SLOT)
                zn_bitmap_put(&shards->map.peers[slot].ever_placed, number, true);
            if (slot == parent->roster.self)
                zn_bitmap_put(&shards->placed, number, true);
        }
    }
}

/* ---- open and close ---- */

static int check_start(const struct zmqnet_raft *group, uint32_t n, struct zmqnet_diag *diag)
{
    const struct zn_metadata *metadata = zn_store_metadata(group->store);
    const char *path = group->options.data_dir;
    const char *name = group->options.name;
    if (metadata->shards_n != 0 && metadata->shards_n != n)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%.200s: the log %s has %" PRIu64
                            " shards, and the peers file gives it "
                            "%u: " FIXED_TEXT ", so write \"shards\": %" PRIu64,
                            path, name, metadata->shards_n, n, metadata->shards_n);
    if (n != 0 && (metadata->origin.log_id != 0 || metadata->snapshot_index != 0))
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%.200s: the log %s has begun without shards, and " FIXED_TEXT
                            ": remove \"shards\" from the peers file, or name another log",
                            path, name);
    return 0;
}

int zn_shards_init(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    uint32_t n = zmqnet_peers_shards(group->roster.file, group->options.name);
    int rc = check_start(group, n, diag);
    if (rc != 0 || n == 0)
        return rc;
    struct zn_shards *shards = calloc(1, sizeof *shards);
    if (!shards)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    group->shards = shards;
    shards->n = n;
    for (uint32_t number = 0; number < n; number++)
        zn_bitmap_put(&shards->numbers, (int)number, true);
    follow_file(group);
    shards->map.readiness = ZN_UNREADY_NO_ROLE;

    const struct zn_metadata *metadata = zn_store_metadata(group->store);
    struct zn_founding *founding = &shards->founding;
    founding->durable.has_heard = metadata->knows_of_log && metadata->shards_n != 0;
    founding->goal.has_heard = metadata->knows_of_log; /* also if its subdirectory was lost */
    founding->durable.has_run = metadata->shards_have_run;
    if (metadata->shards_n != 0)
        founding->durable.pledge = metadata->pledge;
    founding->storage_id = metadata->storage_id;
    founding->consents = !group->options.replace;
    founding->program = zn_roster_self(&group->roster)->announced;
    shards->prepared_attempt = founding->durable.pledge.attempt;
    return 0;
}

struct found_shards {
    const struct zmqnet_raft *parent;
    struct zn_bitmap numbers;
    uint32_t other_count; /* a shard count in a name that differs from ours; or 0 */
};

static void note_log(const char *name, void *arg)
{
    struct found_shards *found = arg;
    struct zn_shard_name shard;
    if (!zn_shard_name_parse(name, &shard) || strcmp(shard.log, found->parent->options.name) != 0)
        return;
    if (shard.count == found->parent->shards->n)
        zn_bitmap_put(&found->numbers, (int)shard.number, true);
    else
        found->other_count = shard.count;
}

/* The shards that `restore` has a backup for. */
static int find_backups(struct found_shards *found, const char *restore, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft *parent = found->parent;
    char log[ZN_NAME_MAX + 1];
    if (zn_startup_is_directory(restore)) {
        found->numbers = parent->shards->numbers;
        parent->shards->restores_all = true;
        return 0;
    }
    int rc = zn_startup_name_backup(restore, log, diag);
    if (rc == 0)
        note_log(log, found);
    if (rc == 0 && zn_bitmap_is_empty(&found->numbers))
        rc = zn_error_set(diag, ZMQNET_ECONFIG,
                          "%.200s is a backup of the log %s, which is none of the %u shards of %s: "
                          "name one of those, or a directory from `zmqnet backup --all`",
                          restore, *log ? log : "without a name", parent->shards->n,
                          parent->options.name);
    return rc;
}

int zn_shards_open(struct zmqnet_raft *parent, const char *restore, struct zmqnet_diag *diag)
{
    struct zn_shards *shards = parent->shards;
    struct found_shards stored = {.parent = parent};
    struct found_shards backups = {.parent = parent};
    struct zn_fault fault;
    if (zn_store_list_logs(parent->store, note_log, &stored, &fault) != 0)
        return zn_store_explain(parent->store, &fault, NULL, diag);
    if (stored.other_count != 0)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%.200s: it has shards of a log %s with %u, and the peers file gives "
                            "that %u: " FIXED_TEXT ", so write \"shards\": %u",
                            parent->options.data_dir, parent->options.name, stored.other_count,
                            shards->n, stored.other_count);
    int rc = restore ? find_backups(&backups, restore, diag) : 0;
    bool has_heard = restore || shards->founding.goal.has_heard;
    for (int number = 0; rc == 0 && number < (int)shards->n; number++) {
        bool restores =
            zn_bitmap_has(&backups.numbers, number) && zn_bitmap_has(&shards->placed, number);
        if (!restores && !zn_bitmap_has(&stored.numbers, number))
            continue;
        rc = zn_shard_open(parent, (uint32_t)number, restores ? restore : NULL, diag);
        has_heard = has_heard || (rc == 0 && shards->at[number]->shard.had_data);
    }
    zn_founding_start(&shards->founding, &parent->roster, has_heard, zn_rand_incarnation());
    shards->founding.has_shards = !zn_bitmap_is_empty(&shards->hosted);
    return rc;
}

void zn_shards_release(struct zmqnet_raft *parent)
{
    ZN_BITMAP_EACH (number, &parent->shards->hosted)
        zn_shard_release(parent->shards->at[number]);
}

int zn_shards_check_file(const struct zmqnet_raft *group, const zmqnet_peers *file, bool is_forced,
                         struct zmqnet_diag *diag)
{
    const char *name = group->options.name;
    uint32_t n = group->shards ? group->shards->n : 0;
    if (zmqnet_peers_shards(file, name) != n)
        return zn_error_set(
            diag, ZMQNET_ECONFIG,
            "the new peers file gives the log %s %u shards, and it has %u: " FIXED_TEXT
            "; for another number, make a log of another name",
            name, zmqnet_peers_shards(file, name), n);
    if (n == 0 || is_forced || !group->shards->founding.goal.has_heard)
        return 0;
    const struct zn_roster *roster = &group->roster;
    const char *example = NULL;
    for (int slot = roster->n - 1; slot >= 0; slot--) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (slot != roster->self && !group->shards->founding.peers[slot].report.has_heard)
            continue;
        if (zmqnet_peers_find(file, replica->name) >= 0)
            return 0;
        if (replica->is_listed)
            example = replica->name;
    }
    if (!example) /* this replica has been dropped, and has met none of the others since */
        return 0;
    return zn_error_set(
        diag, ZMQNET_ECONFIG,
        "the new peers file keeps no replica that knows where the shards of %s are: "
        "keep %s until they have moved (zmqnet wait --log), and remove it with the "
        "next edit",
        name, example);
}

/* ---- founding: rule 1 ---- */

static void report_obstacle(struct zmqnet_raft *parent, struct zn_obstacle obstacle)
{
    const char *peer = "a replica of an earlier peers file";
    const char *why;
    if (obstacle.slot != ZN_NO_SLOT)
        peer = parent->roster.replicas[obstacle.slot].name;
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
    zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                     "the sharded log is not known to be founded, and %s %s", peer, why);
}

static void watch_obstacle(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    const struct zn_obstacle found = zn_founding_obstacle(&shards->founding, &parent->roster);
    if (found.kind != shards->obstacle.kind || found.slot != shards->obstacle.slot)
        shards->obstacle_us = parent->now_us + OBSTACLE_US;
    shards->obstacle = found;
    if (parent->now_us < shards->obstacle_us)
        return;
    shards->obstacle_us = UINT64_MAX;
    report_obstacle(parent, found);
}

/* Deletes the prepared shards, but never one that has run. Returns whether none is left. */
static bool delete_prepared(struct zn_shards *shards)
{
    bool is_done = true;
    shards->prepared_attempt = 0;
    ZN_BITMAP_EACH (number, &shards->hosted) {
        if (shards->at[number]->shard.had_data)
            continue;
        zn_shard_delete(shards->at[number]);
        is_done = false;
    }
    return is_done;
}

/* Prepares all shards at once, while the peers file is still that of the attempt. */
static void prepare(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    shards->prepared_attempt = shards->founding.goal.pledge.attempt;
    ZN_BITMAP_EACH (number, &shards->placed)
        zn_shard_prepare(parent, (uint32_t)number);
    if (memcmp(&shards->hosted, &shards->placed, sizeof shards->placed) != 0)
        zn_events_out_of_memory(parent);
}

/* Returns whether the shards are as the founding's goal needs them. */
static bool make_shards_fit(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    const struct zn_founding *founding = &shards->founding;
    uint64_t attempt = founding->goal.pledge.attempt;
    if (founding->durable.has_heard)
        return true;
    /* If the log was founded without this replica's durable pledge, its prepared shards are no part
     * of it. */
    bool is_of_use = !founding->goal.has_heard || attempt == founding->durable.pledge.attempt;
    if (attempt == 0 || !is_of_use)
        return delete_prepared(shards);
    if (shards->prepared_attempt != attempt)
        prepare(parent);
    ZN_BITMAP_EACH (number, &shards->hosted)
        if (shards->at[number]->shard.phase != ZN_SHARD_HELD)
            return false;
    return !zn_group_is_stopped(parent);
}

static bool is_same(const struct zn_founding_record *a, const struct zn_founding_record *b)
{
    return a->has_heard == b->has_heard && a->has_run == b->has_run &&
           a->pledge.attempt == b->pledge.attempt;
}

static void record_saved(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    struct zn_founding *founding = &shards->founding;
    bool is_news = shards->saving.has_heard && !founding->durable.has_heard;
    founding->durable = shards->saving;
    shards->map.has_changed = true;
    if (!is_news)
        return;
    ZN_BITMAP_EACH (number, &shards->hosted)
        zn_schedule_turn(shards->at[number]);
    if (shards->prepared_attempt != 0)
        zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins with %u shards, since no replica had heard of it",
                         shards->n);
    else if (zn_bitmap_is_empty(&shards->hosted))
        zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
                         "the others have the log: the %u shards that are placed here come from "
                         "their leaders",
                         zn_bitmap_count(&shards->placed));
}

/* Whether all shards run. That each has a leader is not enough: while a restore waits here, the
 * leaders may be those of the log that it is to replace. */
static bool do_all_run(const struct zn_shards *shards)
{
    const struct zn_shard_map *map = &shards->map;
    const struct zn_bitmap waiting =
        zn_bitmap_minus(&shards->hosted, &map->own.of[ZN_SHARDS_STORED]);
    return zn_bitmap_count(&map->all.of[ZN_SHARDS_LED]) == shards->n &&
           !(shards->restores_all && !zn_bitmap_is_empty(&waiting));
}

static void run_founding(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    struct zn_founding *founding = &shards->founding;
    enum zn_record_state state = parent->bootstrap_driver.record;
    if (shards->is_saving && state == ZN_RECORD_DURABLE)
        record_saved(parent);
    shards->is_saving = state == ZN_RECORD_SAVING;
    const struct zn_founding_record before = founding->goal;
    founding->has_shards = !zn_bitmap_is_empty(&shards->hosted) || state != ZN_RECORD_DURABLE;
    zn_founding_step(founding, &parent->roster);
    founding->goal.has_run |= founding->durable.has_heard && do_all_run(shards);
    shards->map.has_changed |= !is_same(&before, &founding->goal);
    watch_obstacle(parent);

    bool is_due = !is_same(&founding->goal, &founding->durable) || state == ZN_RECORD_FAILED;
    if (!make_shards_fit(parent) || !is_due || shards->is_saving ||
        zn_store_backs_off(parent->store, ZN_WORK_METADATA, parent->now_us))
        return;
    shards->is_saving = true;
    shards->saving = founding->goal;
    parent->bootstrap_driver.record = ZN_RECORD_SAVING;
    bool is_bound = founding->goal.has_heard || founding->goal.pledge.attempt != 0;
    const struct zn_bootstrap_record record = {
        .knows_of_log = founding->goal.has_heard,
        .pledge = founding->goal.pledge,
        .shards_n = is_bound ? shards->n : 0,
        .shards_have_run = founding->goal.has_run,
    };
    zn_store_save_bootstrap(parent->store, record);
}

/* Reports what a restore waits for, with one event for all shards. */
static void report_waiting_restore(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    bool is_first = shards->next_restore_check_us == 0;
    if (parent->now_us < shards->next_restore_check_us)
        return;
    shards->next_restore_check_us = parent->now_us + (is_first ? OBSTACLE_US : RESTORE_REMINDER_US);
    struct zn_bitmap waiting =
        zn_bitmap_minus(&shards->hosted, &shards->map.own.of[ZN_SHARDS_STORED]);
    if (shards->restores_all) /* then a shard with a leader has joined it, or has stopped */
        waiting = zn_bitmap_minus(&waiting, &shards->map.all.of[ZN_SHARDS_LED]);
    ZN_BITMAP_EACH (number, &waiting) {
        const struct zmqnet_raft *shard = shards->at[number];
        const char *peer;
        if (is_first || !shard->options.restore || zn_shard_map_allows_restore(shard, &peer))
            continue;
        if (shards->restores_all) {
            zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                             "%s is not restored until %s runs with this peers file, and began "
                             "with an empty data directory; if the option `restore` is only left "
                             "over, take it out",
                             shard->options.name, peer);
            return;
        }
        zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "the restore of %s waits for %s, which has to run with this peers file, "
                         "and without that shard: to give it up there, start with the file %s",
                         shard->options.name, peer, zn_datafile_removal(shard->options.name).name);
        return;
    }
}

/* ---- joining: rule 2 ---- */

static int count_joins(const struct zn_shards *shards)
{
    const struct zn_shard_map *map = &shards->map;
    struct zn_bitmap joining = zn_bitmap_minus(&shards->hosted, &map->own.of[ZN_SHARDS_HELD]);
    joining = zn_bitmap_minus(&joining, &map->own.of[ZN_SHARDS_IMPAIRED]);
    int n = 0;
    ZN_BITMAP_EACH (number, &joining)
        n += zn_bitmap_has(&shards->placed, number) &&
             zn_bitmap_has(&map->all.of[ZN_SHARDS_LED], number);
    return n;
}

static void join_shards(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    const struct zn_bitmap *degraded = &shards->map.all.of[ZN_SHARDS_DEGRADED];
    const struct zn_bitmap missing = zn_bitmap_minus(&shards->placed, &shards->hosted);
    if (zn_bitmap_is_empty(&missing))
        return;
    const struct zn_bitmap moves = zn_bitmap_minus(&missing, degraded);
    const struct zn_bitmap repairs = zn_bitmap_minus(&missing, &moves);
    const struct zn_bitmap later = zn_bitmap_minus(&repairs, &shards->map.without_listed_voter);
    const struct zn_bitmap in_order[] = {zn_bitmap_minus(&repairs, &later), later, moves};
    int joins_n = count_joins(shards);
    for (size_t i = 0; i < sizeof in_order / sizeof *in_order; i++) {
        ZN_BITMAP_EACH (number, &in_order[i]) {
            if (joins_n >= ZN_SHARD_JOINS_MAX)
                return;
            if (zn_shard_map_leader(parent, (uint32_t)number) == ZN_NO_SLOT)
                continue;
            zn_shard_join(parent, (uint32_t)number);
            joins_n++;
        }
    }
}

/* ---- leaving: rule 3 ---- */

static struct zn_removal removal_of(const struct zmqnet_raft *shard)
{
    const struct zn_raft_status raft = zn_group_raft_status(shard);
    return (struct zn_removal){shard->shard.shown.number, shard->bootstrap.own.log_id, raft.term,
                               raft.last_index};
}

/* A shard with an unreadable file stays: the file may show that it is ahead of any leader. */
static bool may_leave(const struct zmqnet_raft *shard)
{
    const struct zn_shards *shards = shard->shard.parent->shards;
    return shard->shard.phase == ZN_SHARD_RUNNING &&
           !zn_bitmap_has(&shards->placed, (int)shard->shard.shown.number) &&
           !zn_store_awaits_file(shard->store) && shard->bootstrap.state != ZN_BOOTSTRAP_PERSISTING;
}

static void ask_for_removals(struct zmqnet_raft *parent)
{
    const struct zn_shards *shards = parent->shards;
    const struct zn_bitmap unwanted = zn_bitmap_minus(&shards->hosted, &shards->placed);
    ZN_BITMAP_EACH (number, &unwanted) {
        int leader = zn_shard_map_leader(parent, (uint32_t)number);
        if (leader == ZN_NO_SLOT || leader == parent->roster.self || !may_leave(shards->at[number]))
            continue;
        const struct zn_cluster_message m = {
            .type = ZN_CLUSTER_MSG_REMOVAL,
            .removal = removal_of(shards->at[number]),
        };
        zn_outbox_send(parent, leader, &m);
    }
}

static void receive_removal(struct zmqnet_raft *parent, int from, const struct zn_removal *removal)
{
    const struct zmqnet_raft *shard = parent->shards->at[removal->shard];
    const struct zn_cluster_message m = {.type = ZN_CLUSTER_MSG_REMOVAL_RESPONSE,
                                         .removal = *removal};
    if (!shard)
        return;
    const struct zn_raft_status raft = zn_group_raft_status(shard);
    if (zn_redundancy_is_removed(&raft, shard->bootstrap.own.log_id,
                                 parent->roster.replicas[from].name, removal))
        zn_outbox_send(parent, from, &m);
}

static void receive_removal_response(struct zmqnet_raft *parent, int from,
                                     const struct zn_removal *echoed)
{
    struct zmqnet_raft *shard = parent->shards->at[echoed->shard];
    if (!shard || !may_leave(shard) || !parent->roster.replicas[from].is_listed)
        return;
    const struct zn_removal now = removal_of(shard);
    if (memcmp(&now, echoed, sizeof now) != 0)
        return;
    ZN_SOMETIMES(true, "a replica deletes a shard that has left it");
    zn_shard_delete(shard);
}

/* ---- unlisted members: rule 4 ---- */

static struct zn_unlisted_holder *keep_unlisted(struct zmqnet_raft *parent,
                                                const struct zn_contact *contact, uint64_t until_us)
{
    struct zn_shards *shards = parent->shards;
    int i = 0;
    while (i < shards->unlisted_n && strcmp(shards->unlisted[i].contact.name, contact->name) != 0)
        i++;
    if (i == ZN_SHARD_UNLISTED_MAX)
        return NULL;
    if (i == shards->unlisted_n) {
        shards->unlisted[shards->unlisted_n++] = (struct zn_unlisted_holder){.contact = *contact};
        parent->groups->must_pin = true;
    }
    if (shards->unlisted[i].until_us < until_us)
        shards->unlisted[i].until_us = until_us;
    return &shards->unlisted[i];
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
    return shards->founding.durable.has_heard &&
           overlap(&view->ever_placed, &shards->map.without_listed_voter);
}

static void advertise_unlisted(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    struct zn_bitmap unsettled = shards->map.without_listed_voter;
    for (int slot = 0; slot < parent->roster.n; slot++)
        if (parent->roster.replicas[slot].is_listed && shards->map.peers[slot].is_current)
            zn_bitmap_add_all(&unsettled, &shards->map.peers[slot].sets.of[ZN_SHARDS_MOVING]);
    zn_bitmap_add_all(&unsettled, &shards->map.own.of[ZN_SHARDS_MOVING]);

    for (int slot = 0; slot < parent->roster.n; slot++) {
        const struct zn_replica *replica = &parent->roster.replicas[slot];
        if (replica->is_listed || replica->node_index < 0 || slot == parent->roster.self ||
            !is_needed(shards, slot, &unsettled))
            continue;
        const struct zn_contact contact = zn_node_contact(parent->node, replica->node_index);
        struct zn_unlisted_holder *unlisted =
            keep_unlisted(parent, &contact, parent->now_us + UNLISTED_US);
        if (unlisted) {
            shards->map.has_changed |= unlisted->advertised_until_us <= parent->now_us;
            unlisted->advertised_until_us = parent->now_us + UNLISTED_US;
        }
    }
    for (int i = shards->unlisted_n; i-- > 0;) {
        if (parent->now_us < shards->unlisted[i].until_us)
            continue;
        shards->unlisted[i] = shards->unlisted[--shards->unlisted_n];
        parent->groups->must_pin = true;
    }
}

static void hear_of_unlisted(struct zmqnet_raft *parent, struct zn_reader in)
{
    uint64_t until_us = parent->now_us + 3 * zn_shard_map_period_us(parent);
    while (zn_reader_left(&in) >= 8) {
        uint64_t bytes = zn_le64_get(in.at);
        in.at += 8;
        if (bytes > zn_reader_left(&in))
            return;
        const struct zn_raft_member member = {.context = in.at, .context_bytes = (uint32_t)bytes};
        const struct zn_contact contact = zn_contact_of_member(&member);
        in.at += bytes;
        if (contact.name[0] != '\0' && zmqnet_peers_find(parent->roster.file, contact.name) < 0)
            (void)keep_unlisted(parent, &contact, until_us);
    }
}

/* A shard accepts an unlisted replica as its leader, until this replica is a voter in a committed
 * configuration. */
static void accept_leaders(struct zmqnet_raft *parent)
{
    const struct zn_shards *shards = parent->shards;
    const struct zn_shard_sets *own = &shards->map.own;
    struct zn_bitmap unsure = zn_bitmap_minus(&shards->hosted, &own->of[ZN_SHARDS_HELD]);
    zn_bitmap_add_all(&unsure, &own->of[ZN_SHARDS_UNCONFIRMED]);
    ZN_BITMAP_EACH (number, &unsure) {
        int leader = zn_shard_map_leader(parent, (uint32_t)number);
        bool is_unlisted = leader != ZN_NO_SLOT && !parent->roster.replicas[leader].is_listed;
        bool is_held = zn_bitmap_has(&own->of[ZN_SHARDS_HELD], number);
        ZN_SOMETIMES(is_unlisted && !is_held,
                     "a replica joins a shard whose members have all been dropped");
        ZN_SOMETIMES(is_unlisted && is_held, "an unconfirmed voter accepts a dropped leader");
        if (is_unlisted && shards->at[number]->shard.phase == ZN_SHARD_RUNNING)
            zn_membership_driver_accept_leader(shards->at[number],
                                               parent->roster.replicas[leader].name);
    }
}

/* ---- messages ---- */

static void send_reports(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    uint8_t unlisted[ZN_SHARD_UNLISTED_MAX * (8 + ZN_CONTACT_BYTES_MAX)];
    uint8_t *end = unlisted;
    for (int i = 0; i < shards->unlisted_n; i++) {
        if (parent->now_us >= shards->unlisted[i].advertised_until_us)
            continue;
        uint32_t bytes = zn_contact_write(&shards->unlisted[i].contact, end + 8);
        zn_le64_put(end, bytes);
        end += 8 + bytes;
    }
    struct zn_cluster_message m = {.type = ZN_CLUSTER_MSG_SHARD_REPORT};
    m.shard_report.shards_n = shards->n;
    m.shard_report.unlisted = (struct zn_reader){unlisted, end};
    memcpy(m.shard_report.sets, shards->map.own.of, sizeof m.shard_report.sets);
    for (int slot = 0; slot < parent->roster.n; slot++) {
        if (slot == parent->roster.self || !parent->roster.replicas[slot].is_up)
            continue;
        m.shard_report.founding = zn_founding_report_for(&shards->founding, &parent->roster, slot);
        zn_outbox_send(parent, slot, &m);
    }
    shards->map.has_changed = false;
    shards->next_report_us = parent->now_us + zn_shard_map_period_us(parent);
}

static void report_mismatch(struct zmqnet_raft *parent, int from, const char *what)
{
    if (!parent->shards->has_reported_mismatch)
        zn_events_report(parent, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH, "%s %s",
                         parent->roster.replicas[from].name, what);
    parent->shards->has_reported_mismatch = true;
}

static void receive_report(struct zmqnet_raft *parent, int from,
                           const struct zn_shard_report *report)
{
    struct zn_shards *shards = parent->shards;
    struct zn_founding *founding = &shards->founding;
    struct zn_shard_view *view = &shards->map.peers[from];
    if (report->shards_n != shards->n) {
        report_mismatch(parent, from,
                        "has the log with another number of shards, and is ignored: " FIXED_TEXT
                        ", so give all replicas the peers file with which it began");
        return;
    }
    uint64_t own_id = founding->durable.has_heard ? founding->durable.pledge.attempt : 0;
    uint64_t their_id = report->founding.has_heard ? report->founding.pledge.attempt : 0;
    if (own_id != 0 && their_id != 0 && own_id != their_id) {
        report_mismatch(parent, from,
                        "has the data directory of a different sharded log, and is ignored: choose "
                        "one, and start the replicas of the other with empty directories");
        return;
    }
    /* A membership change may have waited for this peer to get the new peers file. */
    if (report->founding.file_hash != founding->peers[from].report.file_hash)
        ZN_BITMAP_EACH (number, &shards->map.own.of[ZN_SHARDS_LED])
            zn_quiescence_resume(shards->at[number]);
    memcpy(view->sets.of, report->sets, sizeof view->sets.of);
    view->reported_us = parent->now_us;
    if (!parent->roster.replicas[from].is_listed) {
        founding->peers[from].report.file_hash = report->founding.file_hash;
        return;
    }
    hear_of_unlisted(parent, report->unlisted);
    founding->has_shards = !zn_bitmap_is_empty(&shards->hosted) ||
                           parent->bootstrap_driver.record != ZN_RECORD_DURABLE;
    zn_founding_receive(founding, &parent->roster, from, &report->founding);
    follow_file(parent);
    (void)make_shards_fit(parent);
}

void zn_shards_receive(struct zmqnet_raft *parent, int peer, uint64_t incarnation,
                       const struct zn_cluster_header *header, struct zn_reader body)
{
    struct zn_cluster_message m;
    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    if (zn_group_is_stopped(parent) || parent->shards->is_closing)
        return;
    zn_schedule_turn(parent);
    int from = zn_roster_find_node_index(&parent->roster, peer);
    if (from == ZN_NO_SLOT)
        from = zn_membership_driver_add_unlisted(parent, zn_node_contact(parent->node, peer).name);
    if (from == ZN_NO_SLOT || from == parent->roster.self ||
        !zn_roster_accept_incarnation(&parent->roster, from, incarnation))
        return;
    if (header->type > ZN_CLUSTER_MSG_LAST)
        return;
    if (header->type < ZN_CLUSTER_MSG_SHARD_REPORT && header->type != ZN_CLUSTER_MSG_REMOVED) {
        report_mismatch(parent, from,
                        "runs the log without shards, and is ignored: give all replicas the same "
                        "peers file");
        return;
    }
    if (!zn_cluster_message_decode(body, header->type, &m, matches)) {
        zn_driver_report_malformed(parent, from, header->type);
        return;
    }
    switch (m.type) {
    case ZN_CLUSTER_MSG_SHARD_REPORT: receive_report(parent, from, &m.shard_report); break;
    case ZN_CLUSTER_MSG_HEARTBEAT:
        zn_quiescence_receive_heartbeat(parent, from, &m.heartbeat);
        break;
    case ZN_CLUSTER_MSG_HEARTBEAT_RESPONSE:
        zn_quiescence_receive_response(parent, from, &m.heartbeat_response);
        break;
    case ZN_CLUSTER_MSG_REMOVAL: receive_removal(parent, from, &m.removal); break;
    case ZN_CLUSTER_MSG_REMOVAL_RESPONSE: receive_removal_response(parent, from, &m.removal); break;
    default:
        assert(m.type == ZN_CLUSTER_MSG_REMOVED);
        if (parent->roster.replicas[from].is_listed)
            zn_node_request_reload(parent->node);
    }
}

/* ---- the turn ---- */

static void follow_connections(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    parent->roster.replicas[parent->roster.self].is_up = true; /* it forwards to itself, too */
    for (int slot = 0; slot < parent->roster.n; slot++) {
        if (!parent->roster.replicas[slot].is_up)
            shards->founding.peers[slot].has_reported = false;
        shards->map.has_changed |=
            zn_membership_driver_has_new_connection(&parent->membership_driver, slot);
    }
}

static void tick(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    shards->next_tick_us = parent->now_us + ZN_RAFT_HEARTBEAT_US;
    zn_quiescence_tick(parent);
    if (atomic_exchange(&parent->shared.wants_snapshot, false)) {
        ZN_BITMAP_EACH (number, &shards->hosted) {
            atomic_store(&shards->at[number]->shared.wants_snapshot, true);
            zn_schedule_turn(shards->at[number]);
        }
    }
    if (shards->founding.durable.has_heard && parent->shutdown.phase == ZN_SHUTDOWN_NONE) {
        report_waiting_restore(parent);
        join_shards(parent);
        accept_leaders(parent);
        if (parent->now_us >= shards->next_removal_us) {
            shards->next_removal_us = parent->now_us + REMOVAL_US;
            ask_for_removals(parent);
        }
    }
    if (shards->map.has_changed || parent->now_us >= shards->next_report_us ||
        !shards->founding.durable.has_heard)
        send_reports(parent);
}

void zn_shards_turn(struct zmqnet_raft *parent)
{
    struct zn_shards *shards = parent->shards;
    (void)zn_driver_complete(parent);
    if (!shards->is_closing && (parent->shutdown.is_closing || zn_group_is_stopped(parent))) {
        shards->is_closing = true;
        ZN_BITMAP_EACH (number, &shards->hosted)
            zn_shard_close(shards->at[number]);
    }
    if (!shards->is_closing) {
        follow_file(parent);
        follow_connections(parent);
        run_founding(parent);
        zn_shard_map_sum_up(parent);
        advertise_unlisted(parent);
        if (parent->now_us >= shards->next_tick_us)
            tick(parent);
    }
    zn_driver_turn(parent);
}
