/* SPDX-License-Identifier: MIT */
#include "sim/commands.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "disk/files/snapshot_file.h"
#include "log/admin/reload.h"
#include "log/admin/survey.h"
#include "log/backup/client.h"
#include "os/clock.h"
#include "raft/limits.h"
#include "sim/deployment.h"
#include "sim/history.h"
#include "sim/kernel/disk.h"
#include "sim/nemesis.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define TIMEOUT_MS 3000
#define BACKUP_MS 50000            /* then the check of liveness gets its turn */
#define BACKUP_PATH "/data/backup" /* unlike /etc, it has faults */
#define FAILOVER_MS 28000          /* less than a client waits for its only source */
#define GREEDY_CHUNKS 500

struct client {
    zmqnet_node *node;
    uint64_t peers_hash;
};

/* Returns the replica whose local socket a command uses, or NULL for the network. Without `via`,
 * that replica relays the connections to the other replicas. */
static const struct sim_host *choose_local_replica(const struct sim_host *via)
{
    if (!sim_world.plan->local_socket)
        return NULL;
    if (via)
        return via;
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host->now.process)
            return host;
    /* The network admits no stranger, so the command must wait for a replica to start. */
    return sim_world.plan->stranger ? sim_host_of_target(SIM_TARGET_ALL) : NULL;
}

static struct client client_open(const struct sim_host *via)
{
    const struct sim_path key = sim_path_of_key("operator");
    const struct sim_host *local = choose_local_replica(via);
    char data_dir[ZN_NAME_MAX + 2];
    snprintf(data_dir, sizeof data_dir, "/%s", local ? local->name : "");
    const struct zmqnet_options options = {
        .via = via ? via->name : NULL,
        .key = sim_world.plan->keys && !local ? key.text : NULL,
        .data_dir = local ? data_dir : NULL,
    };
    zmqnet_peers *peers = sim_deploy_load_peers();
    struct client client = {.peers_hash = zmqnet_peers_hash(peers)};
    int rc = zmqnet_open(&client.node, peers, &options, NULL);
    assert(rc == 0);
    rc = zmqnet_start(client.node);
    assert(rc == 0);
    zmqnet_peers_free(&peers);
    return client;
}

/* ---- reload ---- */

void sim_command_reload(const struct sim_host *replica)
{
    struct client client = client_open(replica);
    struct sim_wait wait = sim_wait_for(replica);
    /* There, three files may be about, and none can go first. */
    bool is_forced = sim_world.in_recipe && sim_world.recipe.action == SIM_DO_RESHUFFLE;
    for (;;) {
        struct zn_reload_result result = zn_reload_replica(client.node, replica->name, is_forced);
        /* The command prints the hash, and leaves it to the operator to compare. */
        bool done = result.code == 0 && result.status->peers_hash == client.peers_hash;
        zmqnet_status_free(&result.status);
        if (done)
            break;
        sim_keep_waiting(&wait, "does not reload: %s %s", zmqnet_cause_text(result.cause),
                         result.diag.text);
    }
    sim_note(SIM_STORY, replica->name, "has reloaded");
    zmqnet_close(&client.node);
}

/* ---- wait ---- */

/* What the replicas say in one round of queries, and the first thing that is wrong with it. */
struct survey {
    zmqnet_status *of[SIM_REPLICAS_MAX]; /* NULL: not listed, or no answer */
    struct zn_survey answers;            /* the same */
    struct zn_survey_log leaders[ZN_RAFT_LOGS_MAX];
    struct sim_wait wait;
    char problem[SIM_TEXT_MAX];
    /* The last entry of each leader when it first called the change complete; term 0: not yet. */
    struct {
        uint64_t term, index;
    } complete[SIM_LOGS_MAX];
};

__attribute__((format(printf, 3, 4))) static bool
lacks(struct survey *survey, const struct sim_host *host, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(survey->problem, sizeof survey->problem, format, args);
    va_end(args);
    survey->wait.host = host;
    return false;
}

/* A leader that calls a change complete must have committed the last configuration that it had
 * recorded before it was asked. */
static void check_complete(const struct sim_host *host, const zmqnet_status *status,
                           uint64_t asked_us)
{
    if (sim_is_sharded())
        return;
    for (unsigned log = 0; log < status->logs_n && status->logs_n == sim_world.plan->logs; log++) {
        const struct sim_host_log *at = &host->logs[log];
        if (status->logs[log].change != ZMQNET_CHANGE_COMPLETE ||
            at->configuration.recorded_us >= asked_us)
            continue;
        if (status->logs[log].commit_index < at->configuration.index)
            SIM_FAIL(INTEGRITY, host, "log %u: calls a change complete that is not committed", log);
    }
}

static void ask_all(struct survey *survey, const struct client *client)
{
    struct zn_survey *answers = &survey->answers;
    answers->n = 0;
    SIM_EACH_REPLICA (host) {
        zmqnet_status **status = &survey->of[host->number];
        if (!host->listing.listed)
            continue;
        uint64_t asked_us = sim_now_us();
        if (zmqnet_status_get(client->node, host->name, TIMEOUT_MS, status, NULL) == 0)
            check_complete(host, *status, asked_us);
        answers->asked[answers->n++] =
            (struct zn_survey_answer){.name = host->name, .status = *status};
    }
}

/* Once the command calls a change complete, an operator switches the old machines off. */
static void check_members(const struct zmqnet_raft_status *log)
{
    SIM_EACH_REPLICA (host) {
        enum zmqnet_role wanted = host->listing.listed ? host->listing.role : ZMQNET_ROLE_NONE;
        enum zmqnet_role role = ZMQNET_ROLE_NONE;
        for (size_t i = 0; i < log->members_n; i++)
            if (strcmp(log->members[i].name, host->name) == 0)
                role = log->members[i].role;
        if (role != wanted)
            SIM_FAIL(INTEGRITY, host, "the change is called complete, but it is %s and not %s",
                     zmqnet_role_name(role), zmqnet_role_name(wanted));
    }
}

static void check_shards_have_left(void)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        SIM_EACH_REPLICA (host)
            if (sim_world.voters[log].ids[host->number] != 0 && !host->logs[log].is_placed)
                SIM_FAIL(INTEGRITY, host, "the move is called complete, but it votes in log %u",
                         log);
}

/* The verdict of `zmqnet wait --log`. */
static bool is_complete(struct survey *survey)
{
    char why[ZN_SURVEY_TEXT_MAX];
    struct zn_fragile_log fragile;
    if (!zn_survey_is_complete(&survey->answers, why))
        return lacks(survey, NULL, "the change of members waits: %s", why);
    size_t logs_n = zn_survey_logs(&survey->answers, survey->leaders);
    if (sim_is_sharded())
        check_shards_have_left();
    for (size_t i = 0; i < logs_n && !sim_is_sharded(); i++)
        check_members(survey->leaders[i].log);
    if (!zn_survey_tolerates_failure(&survey->answers, &fragile))
        return lacks(survey, NULL, "a log cannot spare a member: %zu are ready", fragile.ready_n);
    return true;
}

/* From here on: more than the command waits for, but all of it has to come true without faults. */
static bool mesh_is_healthy(struct survey *survey, const struct client *client)
{
    SIM_EACH_REPLICA (host) {
        const zmqnet_status *status = survey->of[host->number];
        if (!host->listing.listed)
            continue;
        if (!status)
            return lacks(survey, host, "does not answer");
        if (status->peers_hash != client->peers_hash)
            return lacks(survey, host, "has another peers file");
        if (status->unlisted[0] != '\0')
            return lacks(survey, host, "still accepts %s", status->unlisted);
        for (size_t i = 0; i < status->peers_n; i++) {
            const struct zmqnet_peer_status *peer = &status->peers[i];
            bool is_up = peer->state == ZMQNET_STATE_UP || peer->state == ZMQNET_STATE_SELF;
            if (!is_up && sim_host_named(peer->name)->listing.listed)
                return lacks(survey, host, "does not reach %s: %s", peer->name,
                             zmqnet_cause_text(peer->cause));
            if (peer->cause == ZMQNET_CAUSE_LARGE_LOST)
                return lacks(survey, host, "says that large packets to %s are lost", peer->name);
        }
        if (status->logs_n != (sim_is_sharded() ? 1 : sim_world.plan->logs))
            return lacks(survey, host, "has closed a log");
    }
    return true;
}

static bool log_is_healthy(struct survey *survey, unsigned log)
{
    const struct zmqnet_raft_status *leader = survey->leaders[log].log;
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed)
            continue;
        const struct zmqnet_raft_status *status = &survey->of[host->number]->logs[log];
        uint32_t version = sim_world.subject->version_of(sim_world.version_max);
        if (sim_host_has_state(host) && status->version != version)
            return lacks(survey, host, "log %u: has version %u", log, status->version);
        if (host->listing.role == ZMQNET_ROLE_NONE && status->members_n != 0)
            return lacks(survey, host, "log %u: does not learn of its removal", log);
        if (status->diverged_index != 0)
            return lacks(survey, host, "log %u: has an alarm", log);
        if (!status->ready || status->recovering)
            return lacks(survey, host, "log %u: is not ready as %s", log,
                         zmqnet_role_name(host->listing.role));
    }
    if (survey->complete[log].term != leader->term) {
        survey->complete[log].term = leader->term;
        survey->complete[log].index = leader->last_index;
    }
    return true;
}

static bool log_has_caught_up(struct survey *survey, unsigned log)
{
    uint64_t index = survey->complete[log].index;
    SIM_EACH_REPLICA (host)
        if (sim_host_has_state(host) && survey->of[host->number]->logs[log].applied_index < index)
            return lacks(survey, host, "log %u: does not apply entry %" PRIu64, log, index);
    return true;
}

/* The status sums the shards up, so this looks at the machines. */
static bool shard_is_healthy(struct survey *survey, unsigned log)
{
    SIM_EACH_REPLICA (host) {
        const struct sim_host_log *at = &host->logs[log];
        bool has_files = sim_disk_find(host->machine->disk, sim_path_of_subdirectory(log).text);
        if (!host->listing.listed)
            continue;
        if (at->is_placed != (at->raft != NULL) || at->is_placed != has_files)
            return lacks(survey, host, "log %u: does not %s", log, at->is_placed ? "come" : "go");
        if (at->is_placed && at->version < sim_world.version_max)
            return lacks(survey, host, "log %u: has version %u", log, at->version);
        if (at->is_placed && at->now.alarm.diverged_index != 0)
            return lacks(survey, host, "log %u: has an alarm", log);
        if (at->is_placed && !at->now.is_ready)
            return lacks(survey, host, "log %u: is not ready", log);
    }
    return true;
}

static bool cluster_is_healthy(struct survey *survey, const struct client *client)
{
    ask_all(survey, client);
    bool has_log = sim_world.plan->logs > 0; /* a user's program may have only a handler */
    bool is_healthy = (!has_log || is_complete(survey)) && mesh_is_healthy(survey, client);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        is_healthy = is_healthy && (sim_is_sharded() ? shard_is_healthy(survey, log)
                                                     : log_is_healthy(survey, log));
    if (!is_healthy)
        memset(survey->complete, 0, sizeof survey->complete);
    for (unsigned log = 0; log < sim_world.plan->logs && !sim_is_sharded(); log++)
        is_healthy = is_healthy && log_has_caught_up(survey, log);
    for (size_t i = 0; i < SIM_REPLICAS_MAX; i++)
        zmqnet_status_free(&survey->of[i]);
    return is_healthy;
}

void sim_command_wait(void)
{
    struct client client = client_open(NULL);
    zmqnet_peers *peers = zmqnet_node_peers(client.node);
    struct survey survey = {.answers.peers = peers, .wait = sim_wait_for(NULL)};
    while (!cluster_is_healthy(&survey, &client))
        sim_keep_waiting(&survey.wait, "%s", survey.problem);
    sim_note(SIM_STORY, "OPERATOR", "sees that all is well");
    zmqnet_peers_free(&peers);
    zmqnet_close(&client.node);
}

bool sim_command_is_complete(void)
{
    struct client client = client_open(NULL);
    zmqnet_peers *peers = zmqnet_node_peers(client.node);
    struct survey survey = {.answers.peers = peers};
    ask_all(&survey, &client);
    bool would_return = is_complete(&survey);
    for (size_t i = 0; i < SIM_REPLICAS_MAX; i++)
        zmqnet_status_free(&survey.of[i]);
    zmqnet_peers_free(&peers);
    zmqnet_close(&client.node);
    return would_return;
}

/* ---- health ---- */

bool sim_command_read_health(struct sim_reading *reading)
{
    struct client client = client_open(nullptr);
    int rc = sim_report_read(client.node, sim_workload_try_append, reading);
    zmqnet_close(&client.node);
    return rc == 0;
}

/* Returns the name of a quarantined file in or below this directory, or NULL. */
static const char *find_quarantined(const struct sim_inode *directory)
{
    const char *found = NULL;
    for (size_t i = 0; !found && i < directory->links.n; i++) {
        const struct sim_link *link = &directory->links.at[i];
        if (strstr(link->name, "quarantine-") == link->name)
            found = link->name;
        else if (link->inode->is_directory && strstr(link->name, "removed-") != link->name)
            found = find_quarantined(link->inode);
    }
    return found;
}

void sim_command_await_no_quarantine(void)
{
    SIM_EACH_REPLICA (host) {
        struct sim_wait wait = sim_wait_for(host);
        const char *name;
        while (host->listing.listed &&
               (name = find_quarantined(sim_disk_find(host->machine->disk, "/data"))) != NULL)
            sim_keep_waiting(&wait, "does not delete %s", name);
    }
}

/* The command sums the shards up, so this waits for the program to poll the status of its shard. */
static struct sim_alarm status_of_shard(const struct sim_host_log *shard, bool *leads)
{
    struct sim_wait wait = sim_wait_for(shard->host);
    while (shard->now.polled_us <= wait.since_us)
        sim_keep_waiting(&wait, "log %u: gives no status", shard->number);
    *leads = shard->leads_term != 0;
    return shard->now.alarm;
}

struct sim_alarm sim_command_status(const struct sim_host *replica, bool *leads)
{
    if (sim_is_sharded())
        return status_of_shard(&replica->logs[0], leads);
    struct client client = client_open(replica);
    struct sim_wait wait = sim_wait_for(replica);
    zmqnet_status *status = NULL;
    while (zmqnet_status_get(client.node, replica->name, TIMEOUT_MS, &status, NULL) != 0 ||
           status->logs_n != sim_world.plan->logs || status->logs[0].term == 0) {
        zmqnet_status_free(&status);
        sim_keep_waiting(&wait, "gives no status");
    }
    const struct sim_alarm alarm = {
        .diverged_index = status->logs[0].diverged_index,
        .diverged = status->logs[0].diverged,
        .replay_diverged_to = status->logs[0].replay_diverged_to,
    };
    *leads = strcmp(status->logs[0].leader, replica->name) == 0;
    zmqnet_status_free(&status);
    zmqnet_close(&client.node);
    return alarm;
}

/* ---- backup and diff: docs/reference/log-protocol.md has the messages ---- */

/* NULL: refused, or not answered. The response points into the receipt. */
static zmqnet_receipt *ask_log(const struct client *client, unsigned log,
                               struct zn_log_request request, struct zn_log_response *response)
{
    const struct zmqnet_call call = {
        .timeout_ms = TIMEOUT_MS, .idempotent = true, .channel = ZMQNET_CHANNEL_LOG};
    zmqnet_receipt *receipt;
    uint8_t message[ZN_LOG_REQUEST_HEAD_BYTES];
    zn_log_request_set_name(&request, sim_log_name(log));
    size_t bytes = zn_log_request_encode(&request, message);
    *response = (struct zn_log_response){.status = ZMQNET_EUNKNOWN};
    if (zmqnet_request(client->node, NULL, message, bytes, &call, &receipt) == 0)
        *response = zn_log_response_of(receipt, request.operation);
    if (response->status != 0)
        zmqnet_receipt_free(&receipt);
    return receipt;
}

/* `zmqnet backup -n`. Returns the last entry of the backup, or 0. The recipes want the state of
 * this very replica, so a file that is further ahead makes the next try use --force. All logs
 * share one file, so the file of an unrelated log is overwritten with --force too. */
static uint64_t back_up_by_name(const struct client *client, const struct sim_host *replica,
                                unsigned log, bool has_leader, bool *force, struct zmqnet_diag *why)
{
    struct zn_backup b = {
        .options.node = client->node,
        .options.log = sim_log_name(log),
        .options.from = replica->name,
        .options.force = *force,
        .options.deadline_us = zn_clock_us() + BACKUP_MS * ZN_MS,
        .diag.text = "no leader confirms it, or the file has failed",
    };
    struct zn_destination to;
    bool is_made = zn_destination_find(&to, BACKUP_PATH) == 0 && zn_destination_open(&to) == 0 &&
                   zn_backup_choose(&b) == 0 && (b.is_confirmed || !has_leader) &&
                   zn_backup_fetch(&b, &to) == 0 && zn_backup_publish(&b, &to) == 0;
    if (!is_made && b.failure == ZN_BACKUP_UNRELATED) {
        ZN_SOMETIMES(true, "a backup keeps the file of an unrelated log");
        *force = b.options.force = true;
        b.diag.code = 0;
        is_made = zn_backup_publish(&b, &to) == 0;
    }
    bool is_behind = !is_made && b.failure == ZN_BACKUP_BEHIND;
    *force |= is_behind;
    ZN_SOMETIMES(is_behind, "a backup keeps a file that is further ahead");
    zn_backup_close(&b);
    zn_destination_close(&to);
    *why = b.diag;
    return is_made ? b.check.header.of.index : 0;
}

/* The header of the backup at the console, which has to be whole; all zero: there is none. */
static struct zn_snapshot_header inspect_backup(struct zn_snapshot_label *label)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    if (!sim_disk_find(sim_world.console->disk, BACKUP_PATH))
        return (struct zn_snapshot_header){0};
    if (zn_snapshot_open_backup(&reader, BACKUP_PATH, &fault) != 0 ||
        zn_snapshot_begin_payload(&reader, &fault) != 0 || zn_snapshot_verify(&reader, &fault) != 0)
        SIM_FAIL(INTEGRITY, NULL, "the backup cannot be restored: %s", fault.what);
    const struct zn_snapshot_header header = reader.header;
    *label = reader.label;
    zn_snapshot_close(&reader);
    return header;
}

static void check_not_behind(const struct zn_snapshot_header *before,
                             const struct zn_snapshot_header *after, unsigned log)
{
    bool is_behind = after->of.term < before->of.term ||
                     (after->of.term == before->of.term && after->of.index < before->of.index);
    if (after->group_id == before->group_id && is_behind)
        SIM_FAIL(DURABILITY, NULL,
                 "log %u: a backup of entry %" PRIu64 " has replaced one of entry %" PRIu64, log,
                 after->of.index, before->of.index);
}

/* One try, after which the console's disk loses power. Returns as back_up_by_name(). */
static uint64_t try_backup(const struct client *client, const struct sim_host *replica,
                           unsigned log, bool has_leader, bool *force, struct zmqnet_diag *why)
{
    struct sim_machine *console = sim_world.console;
    struct zn_snapshot_label old_label = {0};
    struct zn_snapshot_label new_label = {0};
    const struct zn_snapshot_header before = inspect_backup(&old_label);
    bool may_need_force = before.group_id != 0 && before.group_id != sim_world.log_ids[log];
    bool is_forced = *force;
    if (sim_one_in(4)) {
        console->faults.until_us[SIM_FAULT_WRITE_ERRORS] = sim_world.faults_until_us;
        console->faults.amount[SIM_FAULT_WRITE_ERRORS] = 4;
    }
    uint64_t last = 0;
    uint64_t begun_us = sim_now_us();
    if (has_leader && sim_one_in(2) && !may_need_force)
        (void)!zmqnet_raft_backup(client->node, sim_log_name(log), BACKUP_PATH, BACKUP_MS, &last,
                                  why);
    else
        last = back_up_by_name(client, replica, log, has_leader, force, why);
    console->faults.until_us[SIM_FAULT_WRITE_ERRORS] = 0;
    /* Elections and overload need no fault. But no snapshot may then be lost, or be refused. */
    bool is_calm = !sim_is_excused(SIM_CLAUSE_BACKUPS, replica, begun_us);
    bool is_refused = why->code == ZMQNET_EPROTO || (has_leader && why->code == ZMQNET_ESTATE);
    if (last == 0 && is_calm && is_refused)
        SIM_FAIL(LIVENESS, replica, "log %u: a backup fails without a fault: %s", log, why->text);
    sim_disk_lose_power(console->disk);
    const struct zn_snapshot_header after = inspect_backup(&new_label);
    if (last != 0 && after.of.index != last)
        SIM_FAIL(INTEGRITY, NULL, "log %u: a backup that was reported is not on the disk", log);
    if (before.of.index != 0 && after.of.index == 0)
        SIM_FAIL(INTEGRITY, NULL, "log %u: a failed backup has destroyed the last one", log);
    if (!is_forced)
        check_not_behind(&before, &after, log);
    const struct zn_identity *old_log = &old_label.identity;
    bool continues_old_log = old_log->log_id == new_label.identity.log_id ||
                             zn_identity_descends_from(&new_label.identity, old_log);
    if (!*force && old_log->log_id != 0 && !continues_old_log)
        SIM_FAIL(DURABILITY, NULL, "log %u: a backup has replaced that of an unrelated log", log);
    return last;
}

static void ignore_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    (void)receipt;
    (void)arg;
}

/* As a home-made client may: all at once, and beyond the end. The heap has to stand it. */
static void ask_greedily(const struct client *client, unsigned log, uint64_t index)
{
    const struct zmqnet_call call = {.timeout_ms = TIMEOUT_MS, .channel = ZMQNET_CHANNEL_LOG};
    struct zn_log_request request = {.operation = ZN_LOG_BACKUP_CHUNK, .index = index};
    zn_log_request_set_name(&request, sim_log_name(log));
    for (unsigned i = 0; i < GREEDY_CHUNKS; i++) {
        uint8_t message[ZN_LOG_REQUEST_HEAD_BYTES];
        request.offset += ZN_RAFT_MESSAGE_BYTES_MAX;
        size_t bytes = zn_log_request_encode(&request, message);
        (void)!zmqnet_request_async(client->node, NULL, message, bytes, &call, ignore_receipt,
                                    NULL);
    }
    const struct zn_log_request behind_them = {.operation = ZN_LOG_READ_INDEX,
                                               .timeout_ms = TIMEOUT_MS / 2};
    struct zn_log_response response;
    zmqnet_receipt *receipt = ask_log(client, log, behind_them, &response);
    zmqnet_receipt_free(&receipt);
}

uint64_t sim_command_backup(const struct sim_host *replica, unsigned log, bool has_leader)
{
    struct client client = client_open(replica);
    struct sim_wait wait = sim_wait_for(replica);
    const struct sim_process *process = replica->now.process;
    uint64_t floor = has_leader ? sim_history_floor(log) : replica->logs[log].state.length;
    struct zmqnet_diag why;
    uint64_t last;
    bool force = false;
    while ((last = try_backup(&client, replica, log, has_leader, &force, &why)) == 0)
        sim_keep_waiting(&wait, "log %u: gives no backup: %s", log, why.text);
    sim_deploy_copy(BACKUP_PATH, sim_world.console, sim_path_of_backup(log).text);
    /* A replica may apply what only the disks of others have, and then forgets it in a crash. */
    if (!has_leader && replica->now.process != process)
        floor = 0;
    sim_history_backup(&replica->logs[log], floor, last);
    if (has_leader && sim_one_in(2))
        ask_greedily(&client, log, last);
    sim_note(SIM_STORY, replica->name, "log %u: has given a backup", log);
    zmqnet_close(&client.node);
    return floor;
}

/* The backup that `disturb` interrupts, once. */
static struct {
    struct zn_backup backup;
    uint64_t at_offset;
    void (*disturb)(void);
} disturbed;

static void disturb_if_due(void)
{
    void (*disturb)(void) = disturbed.disturb;
    if (!disturb || disturbed.backup.check.offset < disturbed.at_offset)
        return;
    disturbed.disturb = NULL;
    disturb();
}

bool sim_command_gets_backup(const struct sim_host *replica)
{
    struct client client = client_open(replica);
    struct zn_backup b = {.options = {.node = client.node,
                                      .log = sim_log_name(0),
                                      .deadline_us = zn_clock_us() + BACKUP_MS * ZN_MS}};
    struct zn_destination to;
    bool is_made = zn_destination_find(&to, BACKUP_PATH) == 0 && zn_destination_open(&to) == 0 &&
                   zn_backup_choose(&b) == 0 && zn_backup_fetch(&b, &to) == 0;
    zn_backup_close(&b);
    zn_destination_close(&to);
    zmqnet_close(&client.node);
    return is_made;
}

/* Once it has a source, the backup has to succeed. */
static void back_up_once(struct zn_backup *b, uint32_t timeout_ms, bool has_leader)
{
    const struct zn_backup_options options = b->options;
    struct sim_wait wait = sim_wait_for(NULL);
    uint64_t floor = sim_history_floor(0);
    while (zn_backup_choose(b) != 0 || !b->is_confirmed) {
        sim_keep_waiting(&wait, "a backup finds no source: %s", b->diag.text);
        zn_backup_close(b);
        *b = (struct zn_backup){.options = options};
    }
    b->is_confirmed = has_leader;
    b->options.deadline_us = zn_clock_us() + timeout_ms * ZN_MS;
    struct zn_destination to;
    bool is_open = zn_destination_find(&to, BACKUP_PATH) == 0 && zn_destination_open(&to) == 0;
    assert(is_open);
    if (zn_backup_fetch(b, &to) != 0)
        SIM_FAIL(LIVENESS, sim_host_named(b->via), "a backup fails: %s", b->diag.text);
    if (has_leader)
        sim_history_backup(&sim_host_named(b->via)->logs[0], floor, b->check.header.of.index);
    zn_destination_close(&to);
    zn_backup_close(b);
}

static void back_up_disturbed(const struct sim_host *via, uint32_t timeout_ms, bool has_leader,
                              void (*disturb)(void))
{
    struct client client = client_open(via);
    bool has_chunks = sim_world.plan->state_bytes > ZN_RAFT_MESSAGE_BYTES_MAX;
    disturbed.at_offset = has_chunks && !sim_one_in(3);
    disturbed.disturb = disturb;
    disturbed.backup = (struct zn_backup){
        .options = {.node = client.node, .log = sim_log_name(0), .on_progress = disturb_if_due}};
    back_up_once(&disturbed.backup, timeout_ms, has_leader);
    zmqnet_close(&client.node);
}

/* The log grows meanwhile, so each takes a snapshot, which compaction follows. */
static void overtake(void)
{
    ZN_SOMETIMES(disturbed.at_offset > 0, "backups overtake one in mid-transfer");
    const struct client client = {.node = disturbed.backup.options.node};
    for (int i = 0; i < 3; i++) {
        sim_sleep(500 * ZN_MS);
        if (disturbed.backup.is_confirmed) {
            struct zn_backup b = {.options = {.node = client.node, .log = sim_log_name(0)}};
            back_up_once(&b, BACKUP_MS, true);
        } else if (disturbed.at_offset > 0) { /* it has to wait, so it only asks */
            const struct zn_log_request request = {.operation = ZN_LOG_BACKUP_CHUNK};
            struct zn_log_response response;
            zmqnet_receipt *receipt = ask_log(&client, 0, request, &response);
            zmqnet_receipt_free(&receipt);
        }
    }
}

void sim_command_overlapping_backups(const struct sim_host *replica)
{
    back_up_disturbed(replica, BACKUP_MS, !sim_one_in(3), overtake);
    if (disturbed.backup.restarts_n > 0)
        SIM_FAIL(LIVENESS, replica, "backups make another one start over: %s",
                 disturbed.backup.diag.text);
}

static void strike_source(void)
{
    static const enum sim_action faults[] = {
        SIM_DO_KILL, SIM_DO_PAUSE, SIM_DO_FULL_DISK, SIM_DO_HUNG_DISK, SIM_DO_HUNG_CALLBACKS,
    };
    const struct sim_step step = {
        .action = faults[sim_random_below(sizeof faults / sizeof *faults)],
        .target = sim_host_named(disturbed.backup.via)->number,
        .for_ms = FAILOVER_MS,
    };
    sim_nemesis_strike_now(&step);
}

void sim_command_backup_failover(void)
{
    back_up_disturbed(NULL, FAILOVER_MS, true, strike_source);
    ZN_SOMETIMES(disturbed.backup.sources.steps_n > 0, "a backup fails over");
    sim_nemesis_suspend(); /* ends the fault */
}

void sim_command_diff(const struct sim_host *replica, unsigned log)
{
    struct client client = client_open(replica);
    const struct zn_log_request request = {
        .operation = ZN_LOG_ENTRY,
        .index = replica->logs[log].state.index,
    };
    struct zn_log_response response;
    zmqnet_receipt *receipt = ask_log(&client, log, request, &response);
    zmqnet_receipt_free(&receipt);
    zmqnet_close(&client.node);
}

/* The operator reads which replicas the command has skipped, and tries again if it needs one. */
static const struct sim_host *find_skipped(const struct zn_backup *b,
                                           struct sim_host *const *survivors, int n)
{
    const struct sim_host *skipped = NULL;
    zmqnet_peers *peers = zmqnet_node_peers(b->options.node);
    for (int i = 0; i < n && !b->is_confirmed; i++) {
        int at = zmqnet_peers_find(peers, survivors[i]->name);
        assert(at >= 0);
        if (b->survivors.positions[at].holds == ZN_LOG_HOLDS_NOTHING)
            skipped = survivors[i];
    }
    zmqnet_peers_free(&peers);
    return skipped;
}

const struct sim_host *sim_command_choose_survivor(struct sim_host *const *survivors, int n,
                                                   unsigned log)
{
    struct client client = client_open(NULL);
    struct sim_wait wait = sim_wait_for(NULL);
    struct zn_backup_series series = {0};
    for (;;) {
        struct zn_backup b = {.options = {.node = client.node,
                                          .log = sim_log_name(log),
                                          .survivors = true,
                                          .series = &series}};
        int rc = zn_backup_choose(&b);
        zn_backup_close(&b);
        wait.host = find_skipped(&b, survivors, n);
        if (rc == 0 && !wait.host) {
            zn_backup_series_close(&series);
            zmqnet_close(&client.node);
            return sim_host_named(b.via);
        }
        sim_keep_waiting(&wait, "log %u: %s", log, wait.host ? "shows no entries" : b.diag.text);
    }
}

static bool accept_at(const struct sim_host *replica)
{
    const struct zn_log_request request = {
        .operation = ZN_LOG_ACCEPT,
        .index = 1,
        .last_index = UINT64_MAX,
    };
    struct client client = client_open(replica);
    struct zn_log_response response;
    zmqnet_receipt *receipt = ask_log(&client, 0, request, &response);
    bool has_accepted = receipt != NULL;
    zmqnet_receipt_free(&receipt);
    zmqnet_close(&client.node);
    return has_accepted;
}

/* The command goes on after a refusal: one replica's replay may wait for a snapshot, which the
 * leader withholds until it has accepted. */
void sim_command_accept(void)
{
    struct sim_wait wait = sim_wait_for(NULL);
    for (;;) {
        wait.host = NULL;
        SIM_EACH_REPLICA (host)
            if (sim_log_is_kept(&host->logs[0]) && !accept_at(host))
                wait.host = host;
        if (!wait.host)
            return;
        sim_keep_waiting(&wait, "does not accept its state");
    }
}
