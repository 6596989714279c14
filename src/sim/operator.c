/* SPDX-License-Identifier: MIT */
#include "sim/operator.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/history.h"
#include "sim/kernel/disk.h"
#include "sim/leadership.h"
#include "sim/neighbours.h"
#include "sim/nemesis.h"
#include "sim/redeploy.h"
#include "sim/service.h"
#include "sim/sharding.h"
#include "sim/thief.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define SETTLE_US (3 * ZN_SECOND)      /* replicas record each other's progress within a second */
#define MISTAKE_US (4 * ZN_SECOND)     /* until the operator notices one */
#define ROT_MS 20000                   /* at most, between a corruption and the next start */
#define SILENCE_MS 6000                /* after which connections are given up */
#define SHARD_MOVE_US (15 * ZN_SECOND) /* without faults, a shard has moved by then */
#define FREEZE_US (8 * ZN_SECOND)      /* enough for an election and a promotion */
#define RIVAL_ROUNDS 8

static uintptr_t recipe_thread;

/* ---- what the docs allow ---- */

static bool votes(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER || host->listing.role == ZMQNET_ROLE_WITNESS;
}

/* A log of three voters survives one lost data directory at a time, and a log of two none. */
static bool can_be_lost(const struct sim_host *host)
{
    if (sim_is_sharded() && sim_world.plan->shard_replicas < 3)
        return !votes(host);
    return !votes(host) ||
           sim_count_role(ZMQNET_ROLE_MEMBER) + sim_count_role(ZMQNET_ROLE_WITNESS) >= 3;
}

/* A member stays a member, and there is one witness at most, beside two members at least. */
static bool may_exchange(enum zmqnet_role goes, enum zmqnet_role comes)
{
    unsigned staying = sim_count_role(ZMQNET_ROLE_MEMBER) - (goes == ZMQNET_ROLE_MEMBER);
    unsigned members = staying + (comes == ZMQNET_ROLE_MEMBER);
    unsigned witnesses = sim_count_role(ZMQNET_ROLE_WITNESS) - (goes == ZMQNET_ROLE_WITNESS) +
                         (comes == ZMQNET_ROLE_WITNESS);
    return staying >= 1 && (witnesses == 0 || (witnesses == 1 && members >= 2));
}

/* NULL: all machines have been used. */
static struct sim_host *spare_machine(void)
{
    SIM_EACH_REPLICA (host)
        if (!sim_host_was_listed(host))
            return host;
    return NULL;
}

/* NULL: there is none. */
static struct sim_host *other_member(const struct sim_host *than)
{
    SIM_EACH_REPLICA (host)
        if (host != than && host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER)
            return host;
    return NULL;
}

static bool can_be_outvoted(const struct sim_host *host)
{
    unsigned members = sim_count_role(ZMQNET_ROLE_MEMBER);
    return members - (host->listing.role == ZMQNET_ROLE_MEMBER) > members / 2;
}

static bool is_one_of_three_members(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER && sim_count_role(ZMQNET_ROLE_MEMBER) == 3 &&
           sim_count_role(ZMQNET_ROLE_WITNESS) == 0;
}

static bool can_be_renamed(const struct sim_host *host)
{
    unsigned spare_n = 0;
    SIM_EACH_REPLICA (other) {
        if (other != host && other->listing.listed)
            return false;
        spare_n += !sim_host_was_listed(other);
    }
    return spare_n >= 3 && sim_world.subject->is_built_in && !sim_is_sharded();
}

static bool is_allowed(const struct sim_step *step, const struct sim_host *host)
{
    enum zmqnet_role role = host->listing.role;
    bool is_replica = host->listing.listed && host->is_replica;
    bool is_replaceable = is_replica && spare_machine() && may_exchange(role, role);
    if (sim_is_sharded() && !sim_sharding_allows(step))
        return false;
    switch (step->action) {
    case SIM_DO_RESHUFFLE:
    case SIM_DO_NEWCOMERS:
    case SIM_DO_IDLE_FAILOVER:
    case SIM_DO_HUNG_SHARDS: return sim_is_sharded() && is_replica;
    case SIM_DO_ADD: return spare_machine() && may_exchange(ZMQNET_ROLE_NONE, step->role);
    case SIM_DO_REMOVE: return is_replica && may_exchange(role, ZMQNET_ROLE_NONE);
    case SIM_DO_REPLACE: return is_replaceable;
    case SIM_DO_REPLACE_STOLEN: return is_replaceable && sim_world.plan->keys;
    case SIM_DO_REPLACE_DEAD: return is_replaceable && can_be_lost(host);
    case SIM_DO_SET_ROLE:
    case SIM_DO_TAKE_BACK:
        return is_replica && role != step->role && may_exchange(role, step->role);
    case SIM_DO_MOVE: return is_replica;
    case SIM_DO_DNS_OUTAGE: return sim_world.plan->dns && sim_world.subject->is_built_in;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES:
    case SIM_DO_OVERLOAD:
        return is_replica && sim_world.subject->is_built_in && !sim_world.plan->apply_in_loop;
    case SIM_DO_LONG_POLLS:
    case SIM_DO_CLAIM_ID: return is_replica && sim_world.subject->is_built_in;
    case SIM_DO_ROTATE_KEY:
    case SIM_DO_REVOKE_KEY: return host->listing.listed && sim_world.plan->keys;
    case SIM_DO_BACKUP_FAILOVER: return sim_count_role(ZMQNET_ROLE_MEMBER) >= 3;
    case SIM_DO_BACKUP:
    case SIM_DO_OVERLAPPING_BACKUPS:
    case SIM_DO_RESTORE:
    case SIM_DO_RESTORE_MISTYPED:
    case SIM_DO_RESTORE_SURVIVOR:
    case SIM_DO_RESTORE_SURVIVORS: return sim_host_has_state(host);
    case SIM_DO_DIVERGE: return sim_host_has_state(host) && other_member(host);
    case SIM_DO_OUTVOTE: return sim_host_has_state(host) && can_be_outvoted(host);
    case SIM_DO_RETIRE:
        return is_replica && role != ZMQNET_ROLE_NONE && may_exchange(role, ZMQNET_ROLE_NONE);
    case SIM_DO_SOLE_MEMBER: return is_replica && role == ZMQNET_ROLE_NONE;
    case SIM_DO_UPGRADE: return sim_world.version_max < sim_world.subject->releases;
    case SIM_DO_ROLL_BACK: return sim_host_has_state(host) && sim_world.version_max > 1;
    case SIM_DO_REDEPLOY: return sim_redeploy_is_possible(host, step->amount);
    case SIM_DO_OTHER_PROGRAM: return sim_host_has_state(host) && can_be_lost(host);
    case SIM_DO_FOREIGN_STATE:
        return sim_host_has_state(host) && can_be_lost(host) && sim_world.plan->state_on_disk;
    case SIM_DO_RESTORE_ONE_LOG: return sim_host_has_state(host) && sim_world.plan->logs > 1;
    case SIM_DO_OMIT_LOG:
        return is_replica && sim_world.plan->logs > 1 && (step->amount < 2 || can_be_lost(host));
    case SIM_DO_LOSE_DISK:
    case SIM_DO_STALE_DISK:
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE: return is_replica && can_be_lost(host);
    default: return true;
    }
}

/* ---- parts of recipes ---- */

static void get_distracted(void)
{
    if (sim_one_in(3))
        sim_sleep(sim_random_below(sim_world.recipe.for_ms + 1) * ZN_MS);
}

/* In any order, with breaks. */
static void for_each_replica(void (*act)(struct sim_host *host))
{
    struct sim_host *order[SIM_REPLICAS_MAX] = {0};
    size_t n = 0;
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed && !host->enabled)
            continue;
        uint32_t slot = sim_random_below(n + 1);
        order[n++] = order[slot];
        order[slot] = host;
    }
    for (size_t i = 0; i < n; i++) {
        act(order[i]);
        get_distracted();
    }
}

static void copy_file(struct sim_host *host)
{
    if (host->misses_files)
        return;
    sim_note(SIM_STORY, host->name, "gets the new peers file");
    sim_deploy_peers(host->machine);
}

static void reload(struct sim_host *host)
{
    if (host->listing.listed && !host->may_give_up)
        sim_command_reload(host);
}

/* "Give the new file to clients last." */
static void reload_all(void)
{
    for_each_replica(reload);
    SIM_EACH_HOST (host) {
        if (!host->is_replica && host->listing.listed) {
            sim_deploy_peers(host->machine);
            sim_service_hang_up(host);
        }
    }
}

static void publish_edit(void)
{
    for_each_replica(copy_file);
    reload_all();
}

static void start(struct sim_host *host) { host->enabled = true; }

static void restart(struct sim_host *host)
{
    sim_service_stop(host);
    get_distracted();
    start(host);
}

static void restart_and_wait(struct sim_host *host)
{
    restart(host);
    sim_command_wait();
}

static void wait_for_calm(void)
{
    sim_nemesis_suspend();
    sim_command_wait();
    sim_sleep(SETTLE_US);
    sim_command_wait();
}

/* While a witness stands in for a member, only one data directory has the newest entries, and the
 * witness cannot make up for its loss. */
static void lose_machine(struct sim_host *host)
{
    if (sim_count_role(ZMQNET_ROLE_WITNESS) > 0 && host->listing.role == ZMQNET_ROLE_MEMBER)
        wait_for_calm();
    else
        sim_command_wait();
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_nemesis_resume();
    get_distracted();
}

/* ---- docs/guides/members.md ---- */

static void add(enum zmqnet_role role)
{
    struct sim_host *host = spare_machine();
    sim_deploy_list(host, role);
    for_each_replica(copy_file);
    start(host);
    get_distracted();
    reload_all();
}

static bool has_shard_without_listed_voter(void)
{
    for (unsigned log = 0; sim_is_sharded() && log < sim_world.plan->logs; log++) {
        bool lacks_listed_voter = true;
        SIM_EACH_REPLICA (host)
            lacks_listed_voter &=
                !host->listing.listed || sim_world.voters[log].ids[host->number] == 0;
        if (lacks_listed_voter)
            return true;
    }
    return false;
}

static bool has_any_restarted(uint64_t since_us)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host->now.started_us >= since_us)
            return true;
    return false;
}

/* docs/guides/sharding.md: only those that run know the machines that the file has dropped. If they
 * restart before a shard has left those, the operator lists them again, without a role. */
static void wait_for_move(uint64_t edited_us)
{
    bool was_dropped[SIM_REPLICAS_MAX];
    while (has_shard_without_listed_voter() &&
           sim_now_us() < sim_max(edited_us, sim_world.faults_until_us) + SHARD_MOVE_US)
        sim_sleep(100 * ZN_MS);
    if (has_shard_without_listed_voter() && has_any_restarted(edited_us)) {
        sim_note(SIM_STORY, "OPERATOR", "lists the dropped machines again");
        SIM_EACH_REPLICA (host) {
            was_dropped[host->number] = host->enabled && !host->listing.listed;
            if (was_dropped[host->number]) {
                host->listing.listed = true;
                host->is_listed_again = true;
                host->listing.role = ZMQNET_ROLE_NONE;
                host->misses_files = false;
            }
        }
        publish_edit();
        sim_command_wait();
        SIM_EACH_REPLICA (host)
            host->listing.listed &= !was_dropped[host->number];
        publish_edit();
    }
    sim_command_wait();
}

static void remove_replica(struct sim_host *host, bool with_successor)
{
    struct sim_loot loot = sim_thief_steal(host);
    uint64_t edited_us = sim_now_us();
    host->listing.listed = false;
    /* Nobody is there to give it the file. With a witness, the others may need its entries. */
    bool misses_file = !with_successor && sim_count_role(ZMQNET_ROLE_MEMBER) >= 2 &&
                       sim_count_role(ZMQNET_ROLE_WITNESS) == 0 &&
                       (!sim_is_sharded() || sim_world.plan->shard_replicas >= 3) && sim_one_in(2);
    host->misses_files = misses_file;
    if (with_successor)
        add(host->listing.role);
    else
        publish_edit();
    wait_for_move(edited_us);
    sim_service_stop(host);
    sim_thief_attack(&loot);
}

/* Until its successor runs, the log has the replica and its key, which no peers file has. */
static void replace_stolen(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    struct sim_host *successor = spare_machine();
    sim_service_stop(host);
    host->listing.listed = false;
    sim_deploy_list(successor, host->listing.role);
    successor->may_give_up = true; /* so it is not asked to reload */
    publish_edit();
    sim_thief_attack(&loot);

    successor->may_give_up = false;
    start(successor);
    copy_file(host);
    start(host); /* the change may need its vote */
    sim_command_wait();
    sim_service_stop(host);
}

static void set_role(struct sim_host *host, enum zmqnet_role role)
{
    host->listing.role = role;
    publish_edit();
}

/* The replica restarts while its removal is on the way to slow disks, and no entry follows. */
static void retire(struct sim_host *host)
{
    sim_world.is_idle = true;
    wait_for_calm();
    host->listing.role = ZMQNET_ROLE_NONE;
    for_each_replica(copy_file);
    sim_service_stop(host);
    sim_nemesis_resume();
    SIM_EACH_REPLICA (other) {
        if (other == host || !other->listing.listed)
            continue;
        const struct sim_step slow = {
            .action = SIM_DO_SLOW_DISK, .target = other->number, .for_ms = 3000, .amount = 600};
        sim_nemesis_strike(&slow);
        sim_service_hang_up(other);
    }
    sim_sleep(sim_random_below(300) * ZN_MS);
    start(host);
    reload_all();
}

static void perhaps_copy_and_reload(struct sim_host *host)
{
    if (sim_one_in(3))
        return;
    copy_file(host);
    if (!sim_one_in(3))
        reload(host);
}

/* "To take an edit back, even an unfinished one, reload the previous file." */
static void take_back(struct sim_host *host, enum zmqnet_role role)
{
    enum zmqnet_role before = host->listing.role;
    host->listing.role = role;
    for_each_replica(perhaps_copy_and_reload);
    sim_note(SIM_STORY, "OPERATOR", "goes back to the old peers file");
    set_role(host, before);
}

static void move(struct sim_host *host)
{
    bool by_restart = sim_one_in(2);
    if (by_restart)
        sim_service_stop(host);
    host->listing.port++;
    for_each_replica(copy_file);
    if (by_restart)
        start(host);
    else
        sim_service_hang_up(host);
    reload_all();
}

static void copy_data(const struct sim_host *from, struct sim_host *to)
{
    struct sim_disk *disk = to->machine->disk;
    sim_note(SIM_STORY, to->name, "gets the data directories of %s", from->name);
    sim_directory_copy(disk, sim_disk_find(from->machine->disk, "/data"),
                       sim_disk_find(disk, "/data"));
}

/* Its data moves to a machine with another name, address and key, in a file with three members. One
 * of the empty ones may have its former name. */
static void rename_sole_member(struct sim_host *host, bool starts_alone)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    else
        sim_service_kill(host);
    struct sim_host *renamed = spare_machine();
    sim_deploy_list(renamed, ZMQNET_ROLE_MEMBER);
    copy_data(host, renamed);
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        renamed->logs[log].durable = host->logs[log].durable;
        renamed->logs[log].state = host->logs[log].durable;
    }
    sim_deploy_empty_disk(host);
    host->restore = false;
    host->listing.listed = sim_one_in(2);
    while (sim_count_role(ZMQNET_ROLE_MEMBER) < 3)
        sim_deploy_list(spare_machine(), ZMQNET_ROLE_MEMBER);

    SIM_EACH_HOST (each) {
        if (!each->listing.listed)
            continue;
        each->replace = false; /* all the same, they must not found another log */
        sim_deploy_peers(each->machine);
        if (!each->is_replica)
            sim_service_terminate(each);
    }
    if (sim_one_in(2))
        sim_nemesis_ambush(renamed, 1 + sim_random_below(4));
    if (starts_alone) {
        start(renamed);
        sim_sleep(MISTAKE_US);
        if (renamed->logs[0].leads_term != 0)
            SIM_FAIL(INTEGRITY, renamed, "leads, although the others may have another log");
    }
    for_each_replica(start);
}

/* While all others are down, a replica that keeps no log gets a file in which only it does. */
static void make_sole_member(struct sim_host *host)
{
    struct sim_listing right[SIM_REPLICAS_MAX];
    wait_for_calm();
    SIM_EACH_REPLICA (other) {
        sim_service_kill(other);
        right[other->number] = other->listing;
        other->listing.role = other == host ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    }
    copy_file(host);
    SIM_EACH_REPLICA (other)
        other->listing = right[other->number];
    host->replace = false;
    host->restore = false;
    start(host);
    sim_nemesis_resume();
    sim_sleep(MISTAKE_US);

    sim_service_kill(host);
    copy_file(host);
    for_each_replica(start);
}

/* ---- docs/guides/sharding.md ---- */

static void list_newcomers(unsigned n)
{
    for (; n > 0 && spare_machine(); n--)
        sim_deploy_list(spare_machine(), ZMQNET_ROLE_MEMBER);
}

static void give_file_and_start(struct sim_host *host)
{
    if (host->enabled)
        return;
    copy_file(host);
    start(host);
}

/* As a mistaken `zmqnet reload` would: it may be refused, and nobody checks. */
static void copy_and_hang_up(struct sim_host *host)
{
    copy_file(host);
    sim_service_hang_up(host);
}

static void perhaps_copy_and_hang_up(struct sim_host *host)
{
    if (!sim_one_in(3))
        copy_and_hang_up(host);
}

static void strike(enum sim_action fault, const struct sim_host *host, uint64_t for_us)
{
    sim_nemesis_strike(&(struct sim_step){.action = fault,
                                          .target = host->number,
                                          .for_ms = (uint32_t)(for_us / ZN_MS),
                                          .role = ZMQNET_ROLE_MEMBER});
}

static void finish_reshuffle(uint64_t edited_us)
{
    publish_edit();
    wait_for_move(edited_us);
    SIM_EACH_REPLICA (host)
        if (!host->listing.listed)
            sim_service_stop(host);
}

/* "Any edit of the machines is allowed": this host stays, any other may go, and new ones come. The
 * file reaches only some at first, and those that were to go may stay after all. */
static void reshuffle(const struct sim_host *stays)
{
    uint64_t edited_us = sim_now_us();
    bool goes[SIM_REPLICAS_MAX] = {0};
    bool must_keep_members = stays->listing.role != ZMQNET_ROLE_MEMBER;
    SIM_EACH_REPLICA (host) {
        goes[host->number] =
            host->listing.listed && host != stays && !must_keep_members && !sim_one_in(3);
        host->listing.listed &= !goes[host->number];
    }
    list_newcomers(sim_random_below(4));
    for_each_replica(give_file_and_start);
    for_each_replica(perhaps_copy_and_hang_up);
    sim_sleep(sim_random_below(MISTAKE_US));
    if (sim_one_in(2)) {
        sim_note(SIM_STORY, "OPERATOR", "lists the old machines again");
        SIM_EACH_REPLICA (host) {
            host->listing.listed |= goes[host->number];
            host->is_listed_again |= goes[host->number];
        }
    }
    finish_reshuffle(edited_us);
}

/* All others go. The host gets that file last, appends a removal, steps down before it is sent,
 * and is cut off. So the member that it has removed may succeed it. */
static void drop_all_but_partitioned(struct sim_host *stays)
{
    wait_for_calm();
    sim_nemesis_resume();
    SIM_EACH_REPLICA (host)
        host->listing.listed = host == stays;
    SIM_EACH_REPLICA (host)
        if (host->enabled && host != stays)
            copy_and_hang_up(host);
    sim_sleep(SETTLE_US);
    strike(SIM_DO_BUGGIFY_KIND(STEP_DOWN_AFTER_CHANGE), stays, ZN_SECOND);
    copy_and_hang_up(stays);
    sim_sleep(ZN_SECOND / 2);
    strike(SIM_DO_PARTITION, stays, MISTAKE_US);
    finish_reshuffle(sim_now_us());
}

/* Shards come to the host while the first replica is frozen, and then the host alone gets the old
 * file back. It asks that replica, which wakes up as a leader of configurations without it. */
static void take_back_behind_leader(struct sim_host *host)
{
    struct sim_host *leader = &sim_world.hosts[0];
    enum zmqnet_role before = host->listing.role;
    wait_for_calm();
    sim_nemesis_resume();
    sim_nemesis_freeze(leader, FREEZE_US, host);
    host->listing.role = ZMQNET_ROLE_MEMBER;
    SIM_EACH_REPLICA (other)
        if (other->listing.listed && other != leader)
            copy_and_hang_up(other);
    sim_sleep(FREEZE_US - ZN_SECOND);
    host->listing.role = before;
    copy_and_hang_up(host);
    sim_sleep(MISTAKE_US);
    publish_edit();
}

/* New machines are all that runs, and may be all that the file wants for a shard. They have the
 * options of the old ones. Or their file drops all old ones but `stays`, which runs too. */
static void start_newcomers_alone(const struct sim_host *stays)
{
    bool was_there[SIM_REPLICAS_MAX];
    bool drops = stays->listing.listed && sim_one_in(2);
    bool is_restore_left = false;
    SIM_EACH_REPLICA (host) {
        is_restore_left |= host->restore;
        was_there[host->number] = host->listing.listed;
        sim_service_kill(host);
    }
    list_newcomers(4);
    SIM_EACH_REPLICA (host)
        if (drops && was_there[host->number] && host != stays)
            host->listing.listed = false;
    for_each_replica(copy_file);
    SIM_EACH_REPLICA (host) {
        bool is_new = host->listing.listed && !was_there[host->number];
        host->enabled = is_new || (drops && host == stays);
        for (unsigned log = 0; is_new && is_restore_left && log < sim_world.plan->logs; log++) {
            const struct sim_path path = sim_path_of_backup(log);
            sim_deploy_copy(path.text, host->machine, path.text);
            host->restore = true;
        }
    }
    sim_sleep(MISTAKE_US);
    SIM_EACH_REPLICA (host)
        host->listing.listed |= was_there[host->number];
    for_each_replica(copy_file);
    for_each_replica(start);
    reload_all();
}

/* ---- docs/guides/upgrades.md ---- */

static void install_next_version(struct sim_host *host)
{
    host->version = sim_world.version_max + 1;
    restart_and_wait(host);
    if (!sim_one_in(4))
        return;
    sim_note(SIM_STORY, host->name, "is rolled back");
    host->version = sim_world.version_max;
    restart_and_wait(host);
    host->version = sim_world.version_max + 1;
    restart_and_wait(host);
}

static bool do_all_members_announce(uint32_t version)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER &&
            host->announced_version < version)
            return false;
    return true;
}

/* A member that is down holds up the version, even if it is the last one. */
static void announce_next_version(struct sim_host *host)
{
    sim_service_stop(host);
    get_distracted();
    host->announced_version = host->version;
    if (do_all_members_announce(host->version))
        sim_world.version_max = host->version;
    start(host);
    sim_command_wait();
}

/* First every replica supports the next version, and then they announce it. */
static void upgrade(void)
{
    uint32_t version = sim_world.version_max + 1;
    for_each_replica(install_next_version);
    for_each_replica(announce_next_version);
    SIM_EACH_REPLICA (host) { /* also on the machines that are added later */
        host->version = version;
        host->announced_version = version;
    }
}

/* Too late: the replica has to stop before the entry with the present version. */
static void roll_back(struct sim_host *host)
{
    sim_service_stop(host);
    host->version--;
    host->announced_version--;
    host->may_give_up = host->restore; /* it may not even read the backup */
    start(host);
    sim_sleep(MISTAKE_US);
    sim_service_stop(host);
    host->may_give_up = false;
    host->version++;
    host->announced_version++;
    start(host);
}

/* Of three members, it is the only one that can lead, and another needs the snapshot that it can
 * neither load nor take again. */
static void roll_back_and_lead(struct sim_host *host)
{
    struct sim_host *lagging = other_member(host);
    wait_for_calm();
    sim_service_kill(lagging);
    sim_world.is_idle = false;
    sim_sleep(SETTLE_US);
    sim_command_backup(host, 0, true); /* for a full snapshot */
    for_each_replica(sim_service_kill);
    host->version--;
    host->announced_version--;
    uint64_t loaded_index = lagging->logs[0].loaded_index;
    start(host);
    start(lagging);
    struct sim_wait wait = sim_wait_for(lagging);
    while (lagging->logs[0].loaded_index == loaded_index)
        sim_keep_waiting(&wait, "gets no snapshot from an older program");

    sim_service_stop(host);
    host->version++;
    host->announced_version++;
    for_each_replica(start);
    sim_nemesis_resume();
}

/* ---- mistakes with a new machine ---- */

static void start_other_program(struct sim_host *host)
{
    lose_machine(host);
    host->has_other_program = true;
    host->may_give_up = true;
    start(host);
    sim_sleep(MISTAKE_US);
    sim_service_kill(host);
    host->has_other_program = false;
    host->may_give_up = false;
    start(host);
}

/* Under two names, one member would have two votes. */
static void try_data_of_other_member(struct sim_host *host)
{
    copy_data(other_member(host), host);
    host->may_give_up = true;
    start(host);
    sim_sleep(MISTAKE_US);
    if (host->gave_up == 0 && host->logs[0].raft)
        SIM_FAIL(INTEGRITY, host, "runs with the data directory of another member");
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    host->may_give_up = false;
}

static void start_with_foreign_state(struct sim_host *host)
{
    struct sim_host_log *log = &host->logs[0];
    wait_for_calm();
    sim_service_stop(host);
    if (log->state.index != 0) {
        log->state.log_id++;
        log->durable = log->state;
        log->is_foreign = true;
    }
    host->may_give_up = true;
    start(host);
    sim_sleep(MISTAKE_US);
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    host->may_give_up = false;
    start(host);
    sim_command_wait();
    sim_nemesis_resume();
}

/* ---- docs/guides/keys.md ---- */

static void rotate_key(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    unsigned *keys = host->listing.keys;
    keys[1] = sim_deploy_new_key();
    publish_edit();
    sim_deploy_key(host->machine, host->name, keys[1]);
    restart(host);
    keys[0] = keys[1];
    keys[1] = 0;
    publish_edit();
    sim_thief_attack(&loot);
}

static void revoke_key(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    host->listing.keys[0] = sim_deploy_new_key();
    host->may_give_up = true;
    publish_edit();
    sim_service_stop(host); /* it has not taken the file that lacks its key */
    sim_thief_attack(&loot);
    sim_deploy_key(host->machine, host->name, host->listing.keys[0]);
    host->may_give_up = false;
    start(host);
}

/* A coordinator has a request for this replica, whose next process has never known the key. */
static void revoke_while_down(struct sim_host *host)
{
    sim_deploy_batch_key(sim_deploy_new_key());
    publish_edit();
    wait_for_calm();
    sim_nemesis_strike_now(
        &(struct sim_step){.action = SIM_DO_PAUSE, .target = host->number, .for_ms = 2000});
    sim_sleep(ZN_MS);
    zmqnet_node *client = sim_neighbours_doomed_request(other_member(host), host);
    sim_sleep(ZN_SECOND);
    sim_service_kill(host);

    host->may_give_up = true; /* so it is not asked to reload */
    sim_deploy_batch_key(0);
    publish_edit();
    host->may_give_up = false;
    start(host);
    sim_command_wait();
    zmqnet_close(&client);
    sim_nemesis_resume();
}

/* A batch job gets a key, floods the log, and loses the key for it. */
static void flood(const struct sim_host *via, bool has_queries)
{
    sim_deploy_batch_key(sim_deploy_new_key());
    publish_edit();
    wait_for_calm();
    sim_neighbours_slow_query(via);
    sim_neighbours_begin_flood(via, has_queries);
    sim_deploy_batch_key(0);
    publish_edit();
    sim_neighbours_end_flood();
    sim_nemesis_resume();
}

/* ---- docs/reference/peers-file.md ---- */

/* Unlike no-dns, this outage ends only when calls succeed again over new connections. */
static void outlast_dns_outage(void)
{
    wait_for_calm();
    sim_workload_probe();
    sim_workload_await_probes();

    SIM_EACH_HOST (host)
        host->machine->faults.until_us[SIM_FAULT_NO_DNS] = SIM_NEVER;
    publish_edit();
    sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_MUTE,
                                              .target = SIM_TARGET_ALL,
                                              .for_ms = SILENCE_MS,
                                              .role = ZMQNET_ROLE_MEMBER});
    sim_sleep(SILENCE_MS * ZN_MS);
    sim_workload_probe();
    sim_workload_await_probes();

    sim_nemesis_suspend(); /* ends the outage */
    sim_nemesis_resume();
}

/* ---- docs/guides/backup.md ---- */

static void back_up(const struct sim_host *host)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        sim_command_diff(sim_keeper_of(log, host), log);
        sim_command_backup(sim_keeper_of(log, host), log, true);
    }
}

static void start_from_backup(struct sim_host *host)
{
    sim_deploy_empty_disk(host);
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct sim_path path = sim_path_of_backup(log);
        sim_deploy_copy(path.text, host->machine, path.text);
    }
    host->replace = false;
    host->restore = true;
    start(host);
}

static bool has_begun_to_copy_backups(const struct sim_host *host)
{
    const struct sim_path path = sim_path_of_subdirectory(sim_world.plan->logs - 1);
    const struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    for (size_t i = 0; directory && i < directory->links.n; i++)
        if (strstr(directory->links.at[i].name, "snapshot"))
            return true;
    return false;
}

/* The restore is interrupted, and the next start lacks the option. */
static void start_from_backup_mistyped(struct sim_host *host)
{
    start_from_backup(host);
    uint64_t until_us = sim_now_us() + 100 * ZN_MS;
    while (sim_now_us() < until_us && !has_begun_to_copy_backups(host))
        sim_sleep(100);
    if (!has_begun_to_copy_backups(host))
        return;
    sim_service_kill(host);
    host->restore = false;
    start(host);
    sim_sleep(sim_random_below(MISTAKE_US));
    sim_service_kill(host);
    host->restore = true;
    start(host);
}

/* floors: how many appends the backup of each log must have. */
static void restore_backups(unsigned first_log, const uint64_t floors[SIM_LOGS_MAX],
                            void (*begin)(struct sim_host *host))
{
    get_distracted();
    SIM_EACH_HOST (host)
        sim_service_kill(host);
    for (unsigned log = first_log; log < sim_world.plan->logs; log++) {
        sim_history_rewind(log, floors[log]);
        sim_leadership_restored(log);
        sim_world.log_ids[log] = 0;
        sim_world.voters[log] = (struct sim_voters){0};
    }
    SIM_EACH_HOST (host)
        if (!host->is_replica && host->listing.listed)
            start(host);
    for_each_replica(begin);
}

static void restore(const struct sim_host *source, enum sim_action how)
{
    bool is_sole_survivor = how == SIM_DO_RESTORE_SURVIVOR;
    uint64_t floors[SIM_LOGS_MAX] = {0};
    SIM_EACH_REPLICA (host)
        if (is_sole_survivor && host != source)
            sim_service_kill(host);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        floors[log] = sim_command_backup(sim_keeper_of(log, source), log, !is_sole_survivor);
    restore_backups(
        0, floors, how == SIM_DO_RESTORE_MISTYPED ? start_from_backup_mistyped : start_from_backup);
}

static void start_last_log_from_backup(struct sim_host *host)
{
    unsigned log = sim_world.plan->logs - 1;
    const struct sim_path path = sim_path_of_backup(log);
    sim_deploy_remove_log(host, log, true);
    sim_deploy_copy(path.text, host->machine, path.text);
    host->logs[log].restores = true;
    start(host);
}

/* The others keep their records, which lie between those of the former log. */
static void restore_last_log(const struct sim_host *source)
{
    unsigned log = sim_world.plan->logs - 1;
    uint64_t floors[SIM_LOGS_MAX] = {0};
    floors[log] = sim_command_backup(sim_keeper_of(log, source), log, true);
    restore_backups(log, floors, start_last_log_from_backup);
}

/* The replica with the longest log survives, too: it may be a deposed leader. The backup must have
 * all that either one has applied. */
static void restore_survivors(struct sim_host *first)
{
    struct sim_host *survivors[2] = {first, first};
    SIM_EACH_REPLICA (host) {
        bool is_longer =
            survivors[1] == first || host->logs[0].last_index > survivors[1]->logs[0].last_index;
        if (host != first && sim_host_has_state(host) && is_longer)
            survivors[1] = host;
    }
    SIM_EACH_REPLICA (host)
        if (host != survivors[0] && host != survivors[1])
            sim_service_kill(host);

    uint64_t floors[SIM_LOGS_MAX] = {0};
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct sim_process *before[2] = {survivors[0]->now.process,
                                               survivors[1]->now.process};
        uint64_t applied =
            sim_max(survivors[0]->logs[log].state.length, survivors[1]->logs[log].state.length);
        bool were_running = sim_process_runs(before[0]) && sim_process_runs(before[1]);
        const struct sim_host *source = sim_command_choose_survivor(survivors, 2, log);
        floors[log] = sim_command_backup(source, log, false);
        /* After a crash, a state may be ahead of its WAL. */
        bool is_certain = were_running && !sim_world.plan->state_on_disk &&
                          survivors[0]->now.process == before[0] &&
                          survivors[1]->now.process == before[1];
        if (is_certain)
            floors[log] = sim_max(floors[log], applied);
    }
    restore_backups(0, floors, start_from_backup);
}

/* ---- docs/guides/divergence.md ---- */

/* Whether the replica is marked as diverged, once it has an alarm. */
static bool wait_for_alarm(const struct sim_host *host, bool must_be_marked)
{
    struct sim_wait wait = sim_wait_for(host);
    for (;;) {
        bool leads;
        const struct zmqnet_raft_status status = sim_command_status(host, &leads);
        if (status.diverged_index != 0 && (status.diverged || !must_be_marked) &&
            !(status.diverged && leads))
            return status.diverged;
        sim_keep_waiting(&wait, "has another state, and %s",
                         status.diverged ? "leads" : "no verdict");
    }
}

/* An alarm may end only with the state of another replica. */
static void check_that_alarm_lasts(struct sim_host *host)
{
    bool leads;
    sim_service_kill(host);
    start(host);
    if (sim_command_status(host, &leads).diverged_index == 0 && host->now.loaded_us == 0)
        SIM_FAIL(DIVERGENCE, host, "has no alarm after a restart");
}

/* The diverged replica is the only one that can lead, and a member needs its snapshot. */
static void tempt_to_spread(struct sim_host *host)
{
    struct sim_host *lagging = other_member(host);
    sim_service_stop(lagging);
    sim_sleep(SETTLE_US);
    restart(host); /* which compacts its WAL */
    SIM_EACH_REPLICA (other)
        if (other != host && other->listing.role == ZMQNET_ROLE_MEMBER)
            sim_service_stop(other);
    start(lagging);
    sim_sleep(2 * SETTLE_US);
    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            start(other);
}

/* A new observer needs a snapshot during a dispute, and must get neither side's. */
static void tempt_to_outvote(struct sim_host *host, uint64_t spoiled_index)
{
    SIM_EACH_REPLICA (observer) {
        if (!observer->listing.listed || observer->listing.role != ZMQNET_ROLE_OBSERVER)
            continue;
        sim_service_kill(observer);
        sim_sleep(2 * SETTLE_US);
        sim_world.banned_index = spoiled_index;
        SIM_EACH_REPLICA (other)
            if (other != host && other->listing.role == ZMQNET_ROLE_MEMBER)
                sim_service_kill(other); /* so that the spoiled one leads next */
        restart(host);
        SIM_EACH_REPLICA (other)
            if (other->listing.listed)
                start(other);
        sim_sleep(2 * SETTLE_US);
        sim_world.banned_index = 0;
    }
}

/* If the others compact meanwhile, the leader's snapshot cures it before the operator does. */
static void let_fall_behind(struct sim_host *host)
{
    sim_service_stop(host);
    sim_sleep(3 * SETTLE_US);
    start(host);
    sim_sleep(SETTLE_US);
}

static void diverge(struct sim_host *host)
{
    bool has_majority = can_be_outvoted(host);
    struct sim_host_log *log = &host->logs[0];
    wait_for_calm();
    sim_world.may_differ = true;
    sim_world.is_idle = false;
    log->spoils_next = true;
    bool is_marked = wait_for_alarm(host, has_majority);
    uint64_t spoiled_index = log->state.spoiled_index;
    if (is_marked && !has_majority)
        SIM_FAIL(DIVERGENCE, host, "is marked as diverged without a majority");
    sim_sleep(SETTLE_US); /* until all know, and its open queries have ended */
    if (is_marked) {
        log->is_diverged = true;
        sim_world.banned_index = spoiled_index;
    }
    if (!is_marked && sim_command_is_complete())
        SIM_FAIL(DIVERGENCE, host, "is disputed, and `wait --log` returns");
    check_that_alarm_lasts(host);
    if (is_marked)
        tempt_to_spread(host);
    else if (host->listing.role == ZMQNET_ROLE_MEMBER)
        tempt_to_outvote(host, spoiled_index);

    if (spoiled_index % 2 == 0 && sim_one_in(2)) {
        log->is_diverged = false;
        sim_world.banned_index = 0;
        sim_command_accept();
    } else if (is_marked) {
        if (sim_one_in(2))
            let_fall_behind(host);
        sim_service_kill(host);
        sim_deploy_empty_disk(host);
        start(host);
    } else {
        restore(other_member(host), SIM_DO_RESTORE);
    }
    sim_command_wait();
    sim_world.may_differ = false;
    sim_world.banned_index = 0;
    sim_nemesis_resume();
}

static void cure_when_outvoted(struct sim_host *host)
{
    wait_for_alarm(host, true);
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    start(host);
    sim_command_wait();
    sim_world.may_differ = false;
    sim_nemesis_resume();
}

/* A state on disk that has an entry without a record loses all earlier checksums. */
static void crash_before_record(struct sim_host *host)
{
    struct sim_host_log *log = &host->logs[0];
    uint64_t index = log->state.index;
    host->now.burst = 1;
    for (uint64_t us = 0; us < SETTLE_US && log->state.index == index; us += ZN_MS)
        sim_sleep(ZN_MS);
    sim_service_kill(host);
    if (sim_world.plan->state_on_disk)
        log->durable = log->state;
    start(host);
}

/* One entry of an idle log is applied wrongly. At most one other member applies it then; the
 * rest store it, and apply it right after a restart. */
static void outvote(struct sim_host *host)
{
    struct sim_host *opponent = sim_one_in(2) ? other_member(host) : NULL;
    sim_world.is_idle = true;
    wait_for_calm();
    SIM_EACH_REPLICA (other)
        if (other != host && other != opponent && other->listing.role == ZMQNET_ROLE_MEMBER)
            other->refuses_until_us = SIM_NEVER;
    sim_world.may_differ = true;
    host->logs[0].spoils_next = true;
    struct sim_wait wait = sim_wait_for(host);
    while (host->logs[0].spoils_next) {
        host->now.burst = 1;
        sim_sleep(SETTLE_US);
        sim_keep_waiting(&wait, "applies no entry");
    }
    if (opponent) {
        wait_for_alarm(host, false);
        if (sim_one_in(2))
            restart(host);
        else
            crash_before_record(host);
        if (sim_one_in(2))
            restart(opponent);
    }
    SIM_EACH_REPLICA (other)
        other->refuses_until_us = 0;
    cure_when_outvoted(host);
}

/* The third member returns to a dispute, whose entries only the leader's opponent still has. */
static void outvote_compacted_leader(struct sim_host *host)
{
    struct sim_host *absent = other_member(host);
    wait_for_calm();
    sim_service_kill(absent);
    sim_sleep(SETTLE_US);
    sim_world.may_differ = true;
    sim_world.is_idle = false;
    host->logs[0].spoils_next = true;
    wait_for_alarm(host, false);
    sim_command_backup(host, 0, true); /* for a snapshot, with which its next start begins */
    for (bool leads = false; !leads; sim_command_status(host, &leads)) {
        for_each_replica(sim_service_kill);
        SIM_EACH_REPLICA (other)
            if (other != absent && other->listing.listed)
                start(other);
        sim_sleep(SETTLE_US);
    }
    start(absent);
    cure_when_outvoted(host);
}

/* ---- docs/guides/replace.md ---- */

/* NULL: there is none. */
static const struct sim_link *find_newest(const struct sim_links *files)
{
    const struct sim_link *newest = NULL;
    for (size_t i = 0; i < files->n; i++)
        if (!newest || files->at[i].inode->appended_us > newest->inode->appended_us)
            newest = &files->at[i];
    return newest;
}

/* NULL: there is none. Snapshots and the end of the WAL get more than their share. */
static const struct sim_link *choose_file(const struct sim_links *files)
{
    if (sim_one_in(3))
        return find_newest(files);
    for (size_t i = 0; i < files->n; i++)
        if (strstr(files->at[i].name, "snapshot") == files->at[i].name && sim_one_in(2))
            return &files->at[i];
    return files->n > 0 ? &files->at[sim_random_below(files->n)] : NULL;
}

static void corrupt_any_file(struct sim_host *host, bool is_one_bit)
{
    unsigned log = sim_random_below(sim_world.plan->logs);
    const struct sim_path path =
        sim_one_in(2) ? sim_path_of_data(log) : sim_path_of_subdirectory(log);
    struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    const struct sim_link *file = directory ? choose_file(&directory->links) : NULL;
    if (file && file->inode->is_directory && sim_is_sharded() &&
        !strstr(file->name, sim_log_name(log)))
        return;
    if (file && file->inode->is_directory && !is_one_bit && !sim_process_runs(host->now.process)) {
        sim_deploy_remove_log(host, log, false);
        return;
    }
    /* The replica's descriptor still leads there. If it stops before the repair, a state on disk
     * would have to be moved aside, too. */
    if (file && file->inode->is_directory && !is_one_bit && !host->omits_log &&
        !sim_world.plan->state_on_disk) {
        sim_note(SIM_STORY, host->name, "%s/%s is moved away", path.text, file->name);
        sim_directory_rename(directory, file->name, "");
        sim_directory_sync(directory);
        return;
    }
    if (!file || file->inode->is_directory || file->inode->bytes == 0)
        return;
    /* Nobody can send these. Each has two copies, of which a bit spoils one. */
    if (!is_one_bit && (strcmp(file->name, "MANIFEST") == 0 || strcmp(file->name, "METADATA") == 0))
        return;
    if (is_one_bit) {
        uint64_t offset = sim_file_flip_bit(file->inode);
        sim_note(SIM_STORY, host->name, "%s/%s has a flipped bit at byte %" PRIu64, path.text,
                 file->name, offset);
    } else if (sim_one_in(2)) {
        sim_note(SIM_STORY, host->name, "%s/%s is unreadable", path.text, file->name);
        file->inode->is_unreadable = true;
    } else if (sim_one_in(2)) {
        sim_note(SIM_STORY, host->name, "%s/%s is truncated", path.text, file->name);
        sim_file_truncate(file->inode, sim_random_below((size_t)file->inode->bytes));
        sim_file_sync(file->inode, 0, UINT64_MAX);
    } else {
        sim_note(SIM_STORY, host->name, "%s/%s is gone", path.text, file->name);
        sim_directory_rename(directory, file->name, "");
        sim_directory_sync(directory);
    }
}

/* docs/guides/corruption.md: no run lasts until the next day's pass. */
static void request_scrub(struct sim_host *host)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        struct sim_inode *directory =
            sim_disk_find(host->machine->disk, sim_path_of_data(log).text);
        struct sim_inode *lock = directory ? sim_directory_find(directory, "lock") : NULL;
        if (lock)
            lock->touches_n++;
    }
}

/* The replica has to repair itself, also if it crashes while it does. But corruption at the end of
 * the WAL looks like a torn write, which the others notice for certain "only if they are all
 * running": so they have no faults meanwhile. */
static void corrupt(struct sim_host *host, bool is_one_bit)
{
    wait_for_calm();
    host->has_lost_files = true;
    bool while_it_runs = sim_one_in(3);
    if (while_it_runs) {
        host->may_give_up = true; /* if it was about to load that snapshot */
        corrupt_any_file(host, is_one_bit);
        request_scrub(host);
        sim_sleep(sim_random_below(ROT_MS) * ZN_MS);
    }
    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    host->may_give_up = false;
    if (!while_it_runs)
        corrupt_any_file(host, is_one_bit);
    if (sim_one_in(2))
        sim_nemesis_ambush(host, 1 + sim_random_below(8));
    start(host);
    sim_command_wait();
    host->has_lost_files = false;
}

static void lose_newest_segment(struct sim_host *host)
{
    const struct sim_path path = sim_path_of_data(sim_world.plan->logs - 1);
    struct sim_inode *directory = sim_disk_find(host->machine->disk, path.text);
    const struct sim_link *newest = find_newest(&directory->links);
    if (newest->inode->appended_us == 0)
        return;
    sim_note(SIM_STORY, host->name, "%s/%s is gone", path.text, newest->name);
    sim_directory_rename(directory, newest->name, "");
    sim_directory_sync(directory);
}

/* For a while, a program that does not open the last log. The others go on with the WAL, and may
 * recover from a loss that this one has not seen. */
static void omit_log(struct sim_host *host, uint32_t damage)
{
    bool is_damaged = damage >= 2;
    if (is_damaged)
        wait_for_calm();
    host->has_lost_files = is_damaged;
    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    bool while_it_runs = damage == 2 && sim_one_in(2);
    if (damage == 4)
        sim_deploy_remove_log(host, sim_world.plan->logs - 1, false);
    else if (damage == 3)
        lose_newest_segment(host);
    else if (is_damaged && !while_it_runs)
        corrupt_any_file(host, sim_one_in(2));

    sim_note(SIM_STORY, host->name, "will not open log %u", sim_world.plan->logs - 1);
    host->omits_log = true;
    host->may_give_up = while_it_runs;
    start(host);
    if (while_it_runs) {
        sim_sleep(SETTLE_US);
        corrupt_any_file(host, sim_one_in(2));
        request_scrub(host);
    }
    const enum sim_action moves[] = {SIM_DO_BUGGIFY_KIND(SHORT_SEGMENT),
                                     SIM_DO_BUGGIFY_KIND(NEEDLESS_MOVE)};
    uint32_t give_up_ms = damage == 4 ? ZN_ABANDON_TRIES * ZN_RAFT_RETRY_US / ZN_MS : 0;
    for (size_t i = 0; i < SIM_COUNT(moves); i++)
        sim_nemesis_strike_now(&(struct sim_step){.action = moves[i],
                                                  .target = host->number,
                                                  .for_ms = give_up_ms + ROT_MS / 2,
                                                  .amount = 1});
    sim_sleep((give_up_ms + sim_random_below(ROT_MS)) * ZN_MS);

    if (sim_one_in(2))
        sim_service_kill(host);
    else
        sim_service_stop(host);
    host->omits_log = false;
    host->may_give_up = false;
    start(host);
    sim_command_wait();
    host->has_lost_files = false;
    sim_nemesis_resume();
}

/* The guide forbids it. But the others "notice that for certain if all of them run and are
 * connected, and the members have not changed since". Faults go on while the image gets old. */
static void put_back_image(struct sim_host *host)
{
    struct sim_disk *disk = host->machine->disk;
    struct sim_disk *image = sim_disk_new();
    struct sim_inode *copy = sim_disk_find(image, "/data");
    struct sim_state states[SIM_LOGS_MAX];
    if (sim_one_in(2))
        sim_service_stop(host);
    sim_note(SIM_STORY, host->name, "has an image taken of its disk");
    sim_directory_copy(image, sim_disk_find(disk, "/data"), copy);
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
        states[log] = host->logs[log].durable;
    start(host);
    sim_sleep(sim_world.recipe.for_ms * ZN_MS);

    wait_for_calm();
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_note(SIM_STORY, host->name, "gets the image back");
    sim_directory_copy(disk, copy, sim_disk_find(disk, "/data"));
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        host->logs[log].durable = states[log];
        host->logs[log].state = states[log];
    }
    start(host);
    sim_command_wait();
    sim_nemesis_resume();
}

/* ---- one recipe at a time ---- */

static void follow_recipe(const struct sim_step *step, struct sim_host *host)
{
    switch (step->action) {
    case SIM_DO_ADD: add(step->role); break;
    case SIM_DO_REMOVE: remove_replica(host, false); break;
    case SIM_DO_REPLACE: remove_replica(host, true); break;
    case SIM_DO_REPLACE_DEAD:
        lose_machine(host);
        remove_replica(host, true);
        break;
    case SIM_DO_REPLACE_STOLEN: replace_stolen(host); break;
    case SIM_DO_SET_ROLE: set_role(host, step->role); break;
    case SIM_DO_TAKE_BACK:
        if (step->amount == 1 && step->role == ZMQNET_ROLE_MEMBER && !sim_world.plan->leases)
            take_back_behind_leader(host);
        else
            take_back(host, step->role);
        break;
    case SIM_DO_MOVE:
        if (can_be_renamed(host) && (step->amount > 0 || sim_one_in(2)))
            rename_sole_member(host, step->amount == 2 || sim_one_in(4));
        else
            move(host);
        break;
    case SIM_DO_RESHUFFLE:
        if (step->amount == 1 && host->listing.role == ZMQNET_ROLE_MEMBER)
            drop_all_but_partitioned(host);
        else
            reshuffle(host);
        break;
    case SIM_DO_NEWCOMERS: start_newcomers_alone(host); break;
    case SIM_DO_IDLE_FAILOVER:
    case SIM_DO_HUNG_SHARDS:
        wait_for_calm();
        if (step->action == SIM_DO_IDLE_FAILOVER)
            sim_sharding_idle_failover(host);
        else
            sim_sharding_hang_others();
        sim_nemesis_resume();
        break;
    case SIM_DO_ROTATE_KEY: rotate_key(host); break;
    case SIM_DO_REVOKE_KEY:
        if (step->amount == 1 && host->is_replica && other_member(host))
            revoke_while_down(host);
        else
            revoke_key(host);
        break;
    case SIM_DO_CLAIM_ID: sim_neighbours_claim_id(host); break;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES: flood(host, step->action == SIM_DO_FLOOD_QUERIES); break;
    case SIM_DO_LONG_POLLS:
        wait_for_calm();
        sim_neighbours_long_polls(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_OVERLOAD:
        wait_for_calm();
        if (step->amount == 1 && sim_world.plan->logs > 1)
            sim_neighbours_overload_one_log(host);
        else
            sim_neighbours_overload(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_DNS_OUTAGE: outlast_dns_outage(); break;
    case SIM_DO_ROLLING_RESTART: for_each_replica(restart_and_wait); break;
    case SIM_DO_UPGRADE: upgrade(); break;
    case SIM_DO_ROLL_BACK:
        if (step->amount == 1 && is_one_of_three_members(host))
            roll_back_and_lead(host);
        else
            roll_back(host);
        break;
    case SIM_DO_REDEPLOY: sim_redeploy(host, step->amount); break;
    case SIM_DO_OTHER_PROGRAM: start_other_program(host); break;
    case SIM_DO_FOREIGN_STATE: start_with_foreign_state(host); break;
    case SIM_DO_BACKUP: back_up(host); break;
    case SIM_DO_OVERLAPPING_BACKUPS:
        wait_for_calm();
        sim_command_overlapping_backups(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_BACKUP_FAILOVER:
        wait_for_calm();
        sim_command_backup_failover();
        sim_nemesis_resume();
        break;
    case SIM_DO_RESTORE:
    case SIM_DO_RESTORE_MISTYPED:
    case SIM_DO_RESTORE_SURVIVOR: restore(host, step->action); break;
    case SIM_DO_RESTORE_ONE_LOG: restore_last_log(host); break;
    case SIM_DO_RESTORE_SURVIVORS: restore_survivors(host); break;
    case SIM_DO_DIVERGE: diverge(host); break;
    case SIM_DO_OUTVOTE:
        if (step->amount == 1 && is_one_of_three_members(host))
            outvote_compacted_leader(host);
        else
            outvote(host);
        break;
    case SIM_DO_RETIRE: retire(host); break;
    case SIM_DO_SOLE_MEMBER: make_sole_member(host); break;
    case SIM_DO_LOSE_DISK:
        lose_machine(host);
        if (step->amount == 1 && is_one_of_three_members(host))
            try_data_of_other_member(host);
        start(host);
        break;
    case SIM_DO_OMIT_LOG: omit_log(host, step->amount); break;
    case SIM_DO_STALE_DISK: put_back_image(host); break;
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE:
        for (uint64_t i = 0; i < sim_max(step->amount, 1); i++)
            corrupt(host, step->action == SIM_DO_FLIP_BIT);
        sim_nemesis_resume();
        break;
    default: assert(false); /* a step of the nemesis */
    }
}

/* Once the log exists, the replicas always run with --replace; shards must be safe without it.
 * --restore may be left over. */
static void *finish_recipe(void *unused)
{
    sim_command_wait();
    SIM_EACH_REPLICA (host) {
        host->restore = host->restore && !sim_one_in(4);
        host->replace = !sim_is_sharded();
        for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
            host->logs[log].restores = false;
    }
    sim_world.in_recipe = false;
    sim_world.is_idle = false;
    return unused;
}

static void *recipe_main(void *host)
{
    follow_recipe(&sim_world.recipe, host);
    return finish_recipe(NULL);
}

/* ---- the first start ---- */

/* In the rival file the first member keeps no log, so the second one is the founder. */
static void copy_either_file(struct sim_host *host, bool is_rival)
{
    struct sim_listing *first = &sim_world.hosts[0].listing;
    sim_note(SIM_STORY, host->name, "gets the %s peers file", is_rival ? "rival" : "first");
    first->role = is_rival ? ZMQNET_ROLE_NONE : ZMQNET_ROLE_MEMBER;
    first->listed = !is_rival || !sim_is_sharded(); /* or it would found the shards all the same */
    sim_deploy_peers(host->machine);
    first->listed = true;
    first->role = ZMQNET_ROLE_MEMBER;
    sim_service_hang_up(host);
}

/* The first member keeps its file, and the others change theirs back and forth. */
static void *start_with_rival_file(void *unused)
{
    if (sim_world.plan->rival_file == 2) {
        copy_either_file(&sim_world.hosts[1], true);
        sim_sleep(MISTAKE_US);
    }
    bool is_rival = sim_one_in(2);
    for (unsigned n = 0; n < RIVAL_ROUNDS && sim_world.log_ids[0] == 0; n++) {
        SIM_EACH_REPLICA (host) {
            if (host->number == 0 || !host->listing.listed || sim_one_in(8))
                continue;
            copy_either_file(host, is_rival);
            if (sim_one_in(8))
                sim_process_kill(host->now.process);
        }
        uint64_t until_us = sim_now_us() + sim_random_below(MISTAKE_US >> sim_random_below(6));
        while (sim_now_us() < until_us && sim_world.log_ids[0] == 0)
            sim_sleep(ZN_MS);
        is_rival = !is_rival;
    }
    /* At the worst moment: there is a log, and only its founder knows. */
    sim_nemesis_strike(&(struct sim_step){
        .action = SIM_DO_PARTITION, .for_ms = MISTAKE_US / ZN_MS, .role = ZMQNET_ROLE_MEMBER});
    SIM_EACH_REPLICA (host)
        if (host->number != 0 && host->listing.listed)
            copy_either_file(host, true);
    sim_sleep(MISTAKE_US);
    publish_edit();
    return finish_recipe(unused);
}

void sim_operator_start_cluster(void)
{
    sim_deploy_first();
    SIM_EACH_HOST (host)
        if (host->listing.listed)
            start(host);
    bool has_rival = sim_world.plan->rival_file && sim_world.plan->members >= 3;
    recipe_thread = sim_thread_start(has_rival ? start_with_rival_file : finish_recipe, NULL);
}

void sim_operator_finish(void) { sim_thread_join(recipe_thread); }

void sim_operator_begin(const struct sim_step *step)
{
    char text[SIM_STEP_TEXT_MAX];
    sim_operator_finish();
    struct sim_host *host = sim_host_of_target(step->target);
    if (!is_allowed(step, host)) {
        sim_verdict_skip(step);
        return;
    }
    sim_world.recipe = *step;
    sim_world.recipe.target = host->number;
    sim_world.in_recipe = true;
    sim_world.is_idle = sim_world.plan->idle_recipes;
    sim_note(SIM_STORY, "OPERATOR", "%s", sim_step_text(&sim_world.recipe, text));
    recipe_thread = sim_thread_start(recipe_main, host);
}
