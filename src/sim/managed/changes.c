/* SPDX-License-Identifier: MIT */
#include <string.h>

#include "base/units.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/memory.h"
#include "sim/managed/documents.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/thief.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define NOTICED_US (8 * ZN_SECOND) /* by then every machine knows that another one is down */

/* Kills a member other than `except`, which the other voters must be able to spare. */
static struct sim_host *kill_absentee(const struct sim_host *except)
{
    struct sim_host *absentee = sim_fleet_any_member(except);
    sim_service_kill(absentee);
    return absentee;
}

/* ---- mistakes ---- */

/* All attempts run at one machine, so that none still waits in a queue afterwards. */
static void expect_error(struct sim_operation op, struct sim_host *host, int code)
{
    static unsigned files_n;
    char path[32];
    uint64_t since_us = sim_now_us();
    for (op.path = path;; sim_operation_back_off(&op, since_us)) {
        snprintf(path, sizeof path, "/data/mistake%u.json", ++files_n);
        if (sim_operation_try(&op, host) == code)
            return;
        if (op.rc == 0)
            SIM_FAIL(CLUSTER, host, "accepts a change for %s that it must refuse with %s", op.name,
                     zmqnet_error_name(code));
    }
}

void sim_managed_make_mistake(void)
{
    struct sim_host *host = sim_fleet_any_member(nullptr);
    const struct {
        enum sim_operation_kind kind;
        const char *name;
        int code;
        bool applies;
    } mistakes[] = {
        {SIM_OPERATION_GRANT, host->name, ZMQNET_ECONFIG, true},
        {SIM_OPERATION_REVOKE, sim_managed_outsider(host)->name, ZMQNET_ENOPEER, true},
        {SIM_OPERATION_REMOVE, "nobody", ZMQNET_ENOPEER, true},
        {SIM_OPERATION_REMOVE, host->name, ZMQNET_ESTATE, sim_count_role(ZMQNET_ROLE_MEMBER) == 1},
        {SIM_OPERATION_INVITE, "witness", ZMQNET_ECONFIG, sim_count_role(ZMQNET_ROLE_WITNESS) > 0},
    };
    size_t i = sim_random_below(SIM_COUNT(mistakes));
    if (mistakes[i].applies)
        expect_error((struct sim_operation){.kind = mistakes[i].kind, .name = mistakes[i].name},
                     host, mistakes[i].code);
}

/* ---- removals ---- */

/* With one of three voters down, removing another voter would leave no majority. */
static void try_to_remove_majority(struct sim_host *host)
{
    if (sim_fleet_count_voters() != 3 || !sim_fleet_votes(host))
        return;
    sim_nemesis_suspend();
    sim_managed_settle();
    struct sim_host *absentee = kill_absentee(host);
    sim_sleep(NOTICED_US);
    struct sim_operation op = {.kind = SIM_OPERATION_REMOVE, .name = host->name};
    if (sim_operation_try(&op, sim_fleet_any(NULL)) != ZMQNET_ENOQUORUM)
        SIM_FAIL(CLUSTER, host, "its removal would leave no majority, but ends with %s: %s",
                 zmqnet_error_name(op.rc), op.diag.text);
    sim_service_start(absentee);
    sim_nemesis_resume();
}

static void *try_to_rotate(void *host)
{
    (void)sim_operation_try(&(struct sim_operation){.kind = SIM_OPERATION_ROTATE}, host);
    return nullptr;
}

/* The removal may then find two keys, and must retire both. */
static uintptr_t begin_rotation(struct sim_host *host)
{
    const struct sim_document document = sim_documents_at(host);
    uintptr_t thread = sim_thread_start(try_to_rotate, host);
    uint64_t until_us = sim_now_us() + ZN_SECOND;
    while (sim_documents_at(host).version == document.version && sim_now_us() < until_us)
        sim_sleep(ZN_MS);
    return thread;
}

/* The machine has already been removed, but the open invitations may be the thief's. */
static void report_theft_late(const struct sim_host *host)
{
    struct sim_operation op = {.kind = SIM_OPERATION_REMOVE, .name = host->name, .is_stolen = true};
    sim_managed_leave_token();
    sim_operation_finish(&op, nullptr);
}

/* A machine that is down still accepts the stolen key. Returns that machine, which has no vote. */
static struct sim_host *kill_bystander(const struct sim_host *stolen)
{
    struct sim_host *bystander = nullptr;
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && !sim_fleet_votes(host) && host != stolen)
            bystander = host;
    if (!bystander && sim_fleet_count_machines() < SIM_MANAGED_MACHINES_MAX) {
        bystander = sim_managed_outsider(sim_world.hosts);
        sim_managed_join(bystander, ZMQNET_ROLE_NONE, SIM_JOIN_AT_OPEN);
        sim_managed_settle();
    }
    if (bystander)
        sim_service_kill(bystander);
    return bystander;
}

static void remove_machine(struct sim_host *host, enum sim_removal how)
{
    struct sim_operation op = {
        .kind = SIM_OPERATION_REMOVE, .name = host->name, .is_stolen = how == SIM_REMOVAL_STOLEN};
    struct sim_host *bystander = op.is_stolen && sim_one_in(3) ? kill_bystander(host) : nullptr;
    uintptr_t rotation = host->enabled && sim_one_in(2) ? begin_rotation(host) : 0;
    sim_managed_unlist(host);
    sim_managed_aim_fault(sim_one_in(2) ? host : sim_fleet_any(NULL));
    if (bystander) {
        if (sim_operation_try(&op, sim_fleet_any(nullptr)) == 0)
            SIM_FAIL(CLUSTER, bystander, "is down, but a stolen key is called retired");
        sim_service_start(bystander);
    }
    if (how != SIM_REMOVAL_SELF || sim_operation_try(&op, host) != 0)
        sim_operation_finish(&op, NULL);
    if (sim_one_in(4) && sim_operation_try(&op, sim_fleet_any(NULL)) == ZMQNET_ENOPEER)
        SIM_FAIL(CLUSTER, host, "cannot be removed again: %s", op.diag.text);
    sim_thread_join(rotation);
    if (!op.is_stolen && sim_one_in(2))
        report_theft_late(host);
}

void sim_managed_remove(struct sim_host *host, enum sim_removal how)
{
    bool keeps_voting = how == SIM_REMOVAL_ALIVE || how == SIM_REMOVAL_SELF;
    sim_managed_grow_to(keeps_voting && sim_count_role(ZMQNET_ROLE_WITNESS) == 0 ? 2 : 3);
    const struct sim_stolen_key key = sim_steal_machine_key(host);
    struct sim_operation invitation = {.kind = SIM_OPERATION_INVITE};
    if (how == SIM_REMOVAL_STOLEN)
        sim_operation_finish(&invitation, host);
    if (how == SIM_REMOVAL_OF_MAJORITY)
        try_to_remove_majority(host);
    if (how == SIM_REMOVAL_DEAD)
        sim_service_kill(host);
    sim_managed_take_break();

    remove_machine(host, how);
    if (how != SIM_REMOVAL_STOLEN) /* only then has every machine stored the removal */
        sim_managed_settle();
    sim_credential_revoke(sim_site_of(host)->credential);
    if (how == SIM_REMOVAL_STOLEN || sim_one_in(3))
        sim_use_stolen_key(&key);
    if (how == SIM_REMOVAL_DEAD && sim_one_in(2)) {
        sim_managed_wipe(host);
        return;
    }
    sim_managed_aim_fault(host);
    sim_service_start(host);
    sim_managed_await_fence(host);
    if (how == SIM_REMOVAL_STOLEN)
        sim_managed_try_void_token(sim_managed_outsider(host), invitation.token, "was cancelled");
}

/* ---- keys ---- */

void sim_managed_rotate(struct sim_host *host, bool has_absentee)
{
    sim_managed_grow_to(has_absentee ? 3 : 1);
    struct sim_host *absentee = has_absentee ? kill_absentee(host) : NULL;
    const struct sim_stolen_key key = sim_steal_machine_key(host);
    sim_managed_aim_fault(host);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_ROTATE}, host);
    sim_managed_take_break();
    if (absentee)
        sim_service_start(absentee);
    sim_managed_settle();
    sim_use_stolen_key(&key);
}

static void *rotate_main(void *host)
{
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_ROTATE}, host);
    return NULL;
}

void sim_managed_rotate_all(void)
{
    uintptr_t threads[SIM_REPLICAS_MAX] = {0};
    sim_managed_grow_to(2);
    sim_managed_aim_fault(sim_fleet_any(NULL));
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            threads[host->number] = sim_thread_start(rotate_main, host);
    SIM_EACH_REPLICA (host)
        sim_thread_join(threads[host->number]);
}

constexpr size_t GRANT_NAME_BYTES = 32;

static char grant_names[SIM_HOSTS_MAX][GRANT_NAME_BYTES];

static void copy_grant(const struct sim_host *from, const char *path, const struct sim_host *to)
{
    const struct sim_inode *original = sim_disk_find(from->machine->disk, path);
    if (!original || !sim_inode_has_durable_path(original) ||
        !sim_file_is_durable(original, 0, UINT64_MAX))
        SIM_FAIL(DURABILITY, from, "a grant has succeeded, but its file is not durable");
    struct sim_inode *copy = sim_disk_replace(to->machine->disk, SIM_GRANT_PATH, false);
    void *data = sim_alloc((size_t)original->bytes);
    sim_file_write(copy, data, sim_file_read(original, data, (size_t)original->bytes, 0), 0);
    sim_file_sync(copy, 0, UINT64_MAX);
    sim_free(data);
}

struct grant_path {
    char text[32];
};

/* Sets `name`, and returns the file at `host`. Each attempt uses a new name, because a crash may
 * have lost the key of the previous attempt. With `keeps_name`, the first attempt uses `name`. */
static struct grant_path grant(struct sim_host *host, char name[GRANT_NAME_BYTES], bool keeps_name)
{
    static unsigned grants_n;
    struct grant_path path;
    struct sim_operation op = {.kind = SIM_OPERATION_GRANT, .name = name, .path = path.text};
    uint64_t since_us = sim_now_us();
    for (;; keeps_name = false) {
        snprintf(path.text, sizeof path.text, "/data/grant%u.json", ++grants_n);
        if (!keeps_name)
            snprintf(name, GRANT_NAME_BYTES, "grant%u", grants_n);
        if (sim_operation_try(&op, host) == 0)
            return path;
        sim_operation_back_off(&op, since_us);
    }
}

void sim_managed_leave_grant(void)
{
    char name[GRANT_NAME_BYTES];
    (void)grant(sim_fleet_any(nullptr), name, false);
    if (!sim_one_in(3))
        sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_REVOKE, .name = name},
                             nullptr);
}

void sim_managed_grant(struct sim_host *client)
{
    struct sim_host *host = sim_fleet_any(NULL);
    bool reuses_name = sim_site_of(client)->credential->revoked_us != 0 && sim_one_in(2);
    sim_managed_wipe(client);
    sim_managed_aim_fault(host);
    const struct grant_path path = grant(host, grant_names[client->number], reuses_name);
    copy_grant(host, path.text, client);
    client->listing.listed = true;
    sim_site_of(client)->makes_calls = true;
    sim_service_start(client);
}

void sim_managed_revoke(struct sim_host *client, bool has_absentee)
{
    struct sim_operation op = {.kind = SIM_OPERATION_REVOKE, .name = grant_names[client->number]};
    sim_managed_grow_to(has_absentee ? 3 : 1);
    if (!client->listing.listed) {
        sim_managed_grant(client);
        sim_managed_settle();
    }
    if (has_absentee) {
        struct sim_host *absentee = kill_absentee(NULL);
        if (sim_operation_try(&op, sim_fleet_any(NULL)) == 0)
            SIM_FAIL(CLUSTER, absentee, "is down, but a revocation is called complete");
        sim_service_start(absentee);
    }
    sim_managed_aim_fault(sim_fleet_any(NULL));
    sim_operation_finish(&op, NULL);
    sim_credential_revoke(sim_site_of(client)->credential);
    sim_site_of(client)->is_probed = true;
}

/* ---- addresses ---- */

/* The old connections time out like those of a partition, so the change counts as a fault. */
static void set_address(struct sim_host *host, uint32_t address)
{
    host->machine->address = address;
    sim_note(SIM_STORY, host->name, "has the address 10.0.%u.%u", address >> 8 & 255,
             address & 255);
    sim_excuse(SIM_REASON_FAULT, nullptr, sim_now_us());
    if (sim_one_in(2))
        sim_process_kill(host->now.process);
}

static uint32_t new_address(void)
{
    static uint32_t last = SIM_FIRST_ADDRESS + 256;
    return ++last;
}

void sim_managed_readdress(struct sim_host *host)
{
    sim_managed_grow_to(2);
    sim_managed_aim_fault(sim_fleet_any(NULL));
    set_address(host, new_address());
}

void sim_managed_move_all(bool exchanges)
{
    uint32_t address = 0;
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            address = host->machine->address;
    SIM_EACH_REPLICA (host) {
        uint32_t previous = host->machine->address;
        if (!host->listing.listed)
            continue;
        set_address(host, exchanges ? address : new_address());
        address = previous;
    }
}

void sim_managed_grant_all(void)
{
    SIM_EACH_HOST (client)
        if (!client->is_replica && client->listing.listed)
            sim_managed_grant(client);
}

/* The clients cannot find the cluster afterwards, so they get new files. */
void sim_managed_readdress_all(bool exchanges)
{
    sim_managed_grow_to(2);
    sim_managed_move_all(exchanges);
    sim_managed_take_break();
    struct sim_host *host = sim_fleet_any(NULL);
    sim_managed_aim_fault(host);
    if (!sim_world.plan->dns)
        sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_MEET}, host);
    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            sim_managed_await_calls(other);
    if (!sim_world.plan->dns)
        sim_managed_grant_all();
}

/* The members leave last, because the removal of any machine needs two of them. */
void sim_managed_shrink_to(const struct sim_host *host)
{
    SIM_EACH_REPLICA (other)
        if (other->listing.listed && other->listing.role != ZMQNET_ROLE_MEMBER)
            sim_managed_remove(other, SIM_REMOVAL_ALIVE);
    while (sim_fleet_count_machines() > 1)
        sim_managed_remove(sim_fleet_any(host), SIM_REMOVAL_ALIVE);
}
