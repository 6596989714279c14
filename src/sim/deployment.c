/* SPDX-License-Identifier: MIT */
#include "sim/deployment.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "disk/files/removal.h"
#include "mesh/peers/managed.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"

#define FIRST_PORT 3264

static char public_keys[2 + SIM_HOSTS_MAX + SIM_STEPS_MAX][ZMQNET_KEY_TEXT_MAX];
static unsigned last_key, operator_key, batch_key;
static enum zmqnet_right batch_right;

/* ---- files ---- */

struct sim_path sim_path_of_key(const char *owner)
{
    struct sim_path path;
    snprintf(path.text, sizeof path.text, "/etc/keys/%s.key", owner);
    return path;
}

static struct sim_path numbered(const char *prefix, unsigned number)
{
    struct sim_path path;
    snprintf(path.text, sizeof path.text, "%s%u", prefix, number);
    return path;
}

struct sim_path sim_path_of_data(unsigned log)
{
    if (sim_is_managed() && log == SIM_SYSTEM_LOG)
        return (struct sim_path){SIM_MACHINE_DIR "/" ZN_MACHINE_SYSTEM_LOG};
    if (sim_is_managed() || sim_world.plan->service_open)
        return (struct sim_path){SIM_MACHINE_DIR "/" ZN_MACHINE_LOGS};
    return numbered("/data/log", log < sim_world.plan->sharing ? 0 : log);
}

struct sim_path sim_path_of_top_directory(void)
{
    if (sim_is_managed() || sim_world.plan->service_open)
        return (struct sim_path){SIM_MACHINE_DIR};
    return sim_path_of_data(0);
}

struct sim_path sim_path_of_subdirectory(unsigned log)
{
    struct sim_path path = sim_path_of_data(log);
    const char *name = sim_log_name(log);
    size_t n = strlen(path.text);
    snprintf(path.text + n, sizeof path.text - n, "/raft%s%s", *name ? "-" : "", name);
    return path;
}

struct sim_path sim_path_of_backup(unsigned log)
{
    struct sim_path path = numbered("/etc/backup", log);
    if (sim_is_sharded() && log == sim_world.plan->logs)
        snprintf(path.text, sizeof path.text, "/etc"); /* as of `zmqnet backup --all` */
    else if (sim_is_sharded())
        snprintf(path.text, sizeof path.text, "/etc/raft-%.32s.backup", sim_log_name(log));
    return path;
}

void sim_deploy_copy(const char *from, struct sim_machine *to, const char *path)
{
    const struct sim_inode *file = sim_disk_find(sim_world.console->disk, from);
    void *data = sim_alloc((size_t)file->bytes);
    size_t bytes = sim_file_read(file, data, (size_t)file->bytes, 0);
    sim_file_write(sim_disk_replace(to->disk, path, false), data, bytes, 0);
    sim_free(data);
}

void sim_deploy_forget_state(struct sim_host_log *log)
{
    log->state = (struct sim_state){0};
    log->durable = (struct sim_state){0};
    log->is_diverged = false;
    sim_excuse_end(SIM_REASON_LATER_IMAGE, log->host);
    log->has_lost_appends = false;
    log->spoils_index = 0;
    log->is_foreign = false;
}

void sim_deploy_empty_disk(struct sim_host *host)
{
    assert(!sim_process_runs(host->now.process));
    sim_note(SIM_STORY, host->name, "has an empty disk");
    sim_disk_replace(host->machine->disk, "/data", true);
    host->disks_lost++;
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        sim_deploy_forget_state(&host->logs[log]);
}

static struct removal_run {
    struct zn_log_removal removal;
    struct zn_fault fault;
    bool is_done;
} removal_run;

static void *removal_main(void *unused)
{
    (void)unused;
    removal_run.is_done = zn_remove_log(&removal_run.removal, &removal_run.fault) == 0 ||
                          removal_run.fault.code == ZMQNET_ECONFIG; /* it has no data directory */
    return NULL;
}

/* `zmqnet remove` runs on the replica's machine, and suffers its faults. The operator repeats the
 * command until it succeeds. */
static void run_removal(struct sim_host *host, unsigned log, bool restarts_empty)
{
    const struct sim_path data = sim_path_of_data(log);
    const struct sim_wait wait = sim_wait_for(host);
    const char *name = sim_log_name(log);
    do {
        removal_run = (struct removal_run){
            .removal = {.path = data.text, .log = name, .restarts_empty = restarts_empty}};
        const struct sim_process *process = NULL;
        if (!sim_machine_has(host->machine, SIM_FAULT_POWER_OFF))
            process = sim_process_start(host->machine, removal_main, NULL);
        do
            sim_keep_waiting(&wait, "log %u: cannot be removed: %s", log, removal_run.fault.what);
        while (sim_process_runs(process));
    } while (!removal_run.is_done);
}

void sim_deploy_remove_log(struct sim_host *host, unsigned log, bool is_meant)
{
    const struct sim_path path = sim_path_of_subdirectory(log);
    struct sim_inode *directory = sim_disk_find(host->machine->disk, sim_path_of_data(log).text);
    const char *name = strrchr(path.text, '/') + 1;
    assert(!sim_process_runs(host->now.process));
    sim_note(SIM_STORY, host->name, "%s is %s", path.text, is_meant ? "to be removed" : "gone");
    sim_deploy_forget_state(&host->logs[log]);
    if (is_meant) {
        run_removal(host, log, false);
    } else if (directory) {
        if (sim_directory_find(directory, name))
            sim_directory_rename(directory, name, "");
        sim_directory_sync(directory);
    }
}

void sim_deploy_restart_empty(struct sim_host *host, unsigned log)
{
    assert(!sim_process_runs(host->now.process));
    sim_note(SIM_STORY, host->name, "log %u: is to restart empty", log);
    sim_deploy_forget_state(&host->logs[log]);
    run_removal(host, log, true);
}

/* ---- keys ---- */

unsigned sim_deploy_new_key(void)
{
    if (!sim_world.plan->keys)
        return 0;
    unsigned key = ++last_key;
    assert(key < SIM_COUNT(public_keys));
    int rc = zmqnet_key_new(numbered("/etc/key", key).text, public_keys[key], NULL);
    assert(rc == 0);
    return key;
}

void sim_deploy_key(struct sim_machine *to, const char *owner, unsigned key)
{
    if (key == 0)
        return;
    if (!sim_disk_find(to->disk, "/etc/keys"))
        sim_disk_replace(to->disk, "/etc/keys", true);
    sim_deploy_copy(numbered("/etc/key", key).text, to, sim_path_of_key(owner).text);
}

void sim_deploy_batch_key(unsigned key)
{
    batch_key = key;
    batch_right = ZMQNET_RIGHT_SEND;
    sim_deploy_key(sim_world.console, "batch", key);
}

void sim_deploy_batch_may_only_read(void) { batch_right = ZMQNET_RIGHT_READ; }

/* ---- the peers file ---- */

static void write_keys(FILE *to, const unsigned keys[ZMQNET_KEYS_MAX])
{
    if (keys[1] != 0)
        fprintf(to, ",\"key\":[\"%s\",\"%s\"]", public_keys[keys[0]], public_keys[keys[1]]);
    else if (keys[0] != 0)
        fprintf(to, ",\"key\":\"%s\"", public_keys[keys[0]]);
}

static void write_replica(FILE *to, const struct sim_host *host)
{
    const struct sim_listing *line = &host->listing;
    fprintf(to, "{\"name\":\"%s\",\"log\":\"%s\"", host->name, zmqnet_role_name(line->role));
    if (sim_world.plan->dns)
        fprintf(to, ",\"address\":\"%s:%u\"", host->name, line->port);
    else
        fprintf(to, ",\"address\":\"10.0.0.%u:%u\"", host->machine->number + 1, line->port);
    if (sim_world.plan->preferred_leader && host->number == 1 && line->role == ZMQNET_ROLE_MEMBER)
        fputs(",\"lead\":\"first\"", to);
    if (sim_world.plan->zones > 0)
        fprintf(to, ",\"zone\":\"zone%u\"", host->number % sim_world.plan->zones);
    write_keys(to, line->keys);
    fputc('}', to);
}

static void write_clients(FILE *to)
{
    fprintf(to, ",\"clients\":[{\"name\":\"operator\",\"may\":\"operate\",\"key\":\"%s\"}",
            public_keys[operator_key]);
    if (batch_key != 0)
        fprintf(to, ",{\"name\":\"batch\",\"may\":\"%s\",\"key\":\"%s\"}",
                zmqnet_right_name(batch_right), public_keys[batch_key]);
    SIM_EACH_HOST (host) {
        if (host->is_replica || !host->listing.listed)
            continue;
        fprintf(to, ",{\"name\":\"%s\",\"may\":\"send\"", host->name);
        write_keys(to, host->listing.keys);
        fputc('}', to);
    }
    fputc(']', to);
}

void sim_deploy_peers(struct sim_machine *machine)
{
    char *text;
    size_t bytes;
    FILE *to = open_memstream(&text, &bytes);
    assert(to);
    const char *before = "{\"replicas\":[";
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed)
            continue;
        host->was_given_state |= sim_host_has_state(host);
        fputs(before, to);
        write_replica(to, host);
        before = ",";
    }
    fputc(']', to);
    if (sim_is_sharded())
        fprintf(to, ",\"logs\":[{\"name\":\"%s\",\"shards\":%u,\"replicas\":%u}]",
                sim_log_name(sim_world.plan->logs), sim_world.plan->logs,
                sim_world.plan->shard_replicas);
    if (sim_world.plan->keys)
        write_clients(to);
    else if (!sim_world.plan->stranger) /* the clients and the console have machines of their own */
        fputs(",\"security\":\"none\"", to);
    fputc('}', to);
    fclose(to);
    sim_file_write(sim_disk_replace(machine->disk, SIM_PEERS_PATH, false), text, bytes, 0);
    free(text);
}

zmqnet_peers *sim_deploy_load_peers(void)
{
    zmqnet_peers *peers;
    sim_deploy_peers(sim_world.console);
    int rc = zmqnet_peers_load(SIM_PEERS_PATH, &peers, NULL, 0, NULL);
    assert(rc == 0);
    SIM_EACH_REPLICA (host)
        for (unsigned log = 0; sim_is_sharded() && log < sim_world.plan->logs; log++)
            host->logs[log].is_placed =
                zmqnet_peers_role(peers, sim_log_name(log), host->name) == ZMQNET_ROLE_MEMBER;
    return peers;
}

void sim_deploy_list(struct sim_host *host, enum zmqnet_role role)
{
    assert(!sim_host_was_listed(host));
    host->listing = (struct sim_listing){
        .listed = true, .role = role, .port = FIRST_PORT, .keys = {sim_deploy_new_key()}};
    sim_deploy_key(host->machine, host->name, host->listing.keys[0]);
}

void sim_deploy_first(void)
{
    const struct sim_plan *plan = sim_world.plan;
    struct sim_host *next = sim_world.hosts;
    operator_key = sim_deploy_new_key();
    sim_deploy_key(sim_world.console, "operator", operator_key);
    for (unsigned i = 0; i < plan->members; i++)
        sim_deploy_list(next++, ZMQNET_ROLE_MEMBER);
    if (plan->witnesses)
        sim_deploy_list(next++, ZMQNET_ROLE_WITNESS);
    if (plan->observers)
        sim_deploy_list(next++, ZMQNET_ROLE_OBSERVER);
    if (plan->relays)
        sim_deploy_list(next, ZMQNET_ROLE_NONE);
    for (unsigned i = 0; i < plan->clients; i++)
        sim_deploy_list(&sim_world.hosts[SIM_REPLICAS_MAX + i], ZMQNET_ROLE_NONE);
    SIM_EACH_HOST (host)
        if (host->listing.listed)
            sim_deploy_peers(host->machine);
}
