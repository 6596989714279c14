/* SPDX-License-Identifier: MIT */
#include "sim/managed/operations.h"

#include <string.h>

#include "base/units.h"
#include "sim/managed/admission.h"
#include "sim/managed/documents.h"
#include "sim/managed/program.h"
#include "sim/managed/promises.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define TIMEOUT_MS 10000

static const char *const kind_names[] = {
#define X(name, text) text,
    SIM_OPERATIONS(X)
#undef X
};

static int meet(struct zmqnet_diag *diag)
{
    char texts[SIM_REPLICAS_MAX][32];
    const char *addresses[SIM_REPLICAS_MAX];
    size_t n = 0;
    SIM_EACH_REPLICA (host) {
        uint32_t address = host->machine->address;
        if (!host->listing.listed || host == sim_this_host())
            continue;
        snprintf(texts[n], sizeof texts[n], "10.0.%u.%u", address >> 8 & 255, address & 255);
        addresses[n] = texts[n];
        n++;
    }
    return zmqnet_cluster_meet(SIM_MACHINE_DIR, addresses, n, TIMEOUT_MS, diag);
}

/* Appends to the log. Without a log, it broadcasts to a majority. */
static int call(zmqnet_node *client, unsigned log, uint32_t timeout_ms)
{
    struct sim_host *host = sim_this_host();
    struct sim_call *call = sim_ledger_call_new(host, sim_site_of(host)->credential);
    const struct zmqnet_raft_call append = {.timeout_ms = timeout_ms};
    const struct zmqnet_call broadcast = {.timeout_ms = timeout_ms,
                                          .quorum = ZMQNET_QUORUM_MAJORITY};
    zmqnet_receipt *receipt = NULL;
    zmqnet_result *result = NULL;
    call->log = log;
    int rc = sim_fleet_has_log()
                 ? zmqnet_raft_submit(client, sim_log_name(log), &call->id, sizeof call->id,
                                      &append, &result)
                 : zmqnet_broadcast(client, &call->id, sizeof call->id, &broadcast, &receipt);
    if (result)
        sim_managed_check_result(result, call);
    zmqnet_result_free(&result);
    zmqnet_receipt_free(&receipt);
    return rc;
}

static bool try_write(zmqnet_node *client, unsigned log, uint32_t timeout_ms)
{
    return call(client, log, timeout_ms) == 0;
}

static int run_as_worker(struct sim_operation *op)
{
    zmqnet_node *client = NULL;
    uint64_t index;
    /* This client's loop rereads the machine's file whenever the machine has just written it. */
    sim_this_process()->loop_reads_from_cache = true;
    int rc = zmqnet_cluster_connect(&client, SIM_MACHINE_DIR, NULL, &op->diag);
    if (rc == 0)
        rc = zmqnet_start(client);
    if (rc == 0 && op->kind == SIM_OPERATION_BACKUP)
        rc = zmqnet_raft_backup(client, sim_log_name(op->log), op->path, TIMEOUT_MS, &index,
                                &op->diag);
    else if (rc == 0 && op->kind == SIM_OPERATION_HEALTH)
        rc = sim_report_read(client, try_write, op->reading);
    else if (rc == 0)
        rc = call(client, 0, 0);
    zmqnet_close(&client);
    return rc;
}

static int run(struct sim_operation *op)
{
    const char *dir = SIM_MACHINE_DIR;
    struct zmqnet_diag *diag = &op->diag;
    switch (op->kind) {
    case SIM_OPERATION_CREATE: return zmqnet_cluster_create(dir, TIMEOUT_MS, diag);
    case SIM_OPERATION_INVITE:
        return zmqnet_cluster_invite(dir, op->name, op->token, TIMEOUT_MS, diag);
    case SIM_OPERATION_JOIN:
        return zmqnet_cluster_join(dir, op->token, NULL, op->sets_aside, TIMEOUT_MS, diag);
    case SIM_OPERATION_WAIT: return zmqnet_cluster_wait(dir, TIMEOUT_MS, diag);
    case SIM_OPERATION_REMOVE:
        return zmqnet_cluster_remove(dir, op->name, op->is_stolen, TIMEOUT_MS, diag);
    case SIM_OPERATION_MEET: return meet(diag);
    case SIM_OPERATION_ROTATE: return zmqnet_cluster_rotate(dir, TIMEOUT_MS, diag);
    case SIM_OPERATION_GRANT:
        return zmqnet_cluster_grant(dir, op->name, ZMQNET_RIGHT_SEND, op->path, TIMEOUT_MS, diag);
    case SIM_OPERATION_REVOKE: return zmqnet_cluster_revoke(dir, op->name, TIMEOUT_MS, diag);
    case SIM_OPERATION_RECOVER:
        return zmqnet_cluster_recover_with(dir, op->path, op->sets_aside, 3 * TIMEOUT_MS,
                                           &op->recovery, diag);
    case SIM_OPERATION_BACKUP:
    case SIM_OPERATION_HEALTH:
    case SIM_OPERATION_CALL: break;
    }
    return run_as_worker(op);
}

static void *operation_main(void *arg)
{
    struct sim_operation *op = arg;
    const struct sim_roster *before = sim_documents_roster(sim_this_host());
    sim_admission_allow(op, sim_this_host());
    op->rc = run(op);
    if (op->rc == 0)
        sim_promises_check(op, sim_this_host(), before);
    if (op->rc != 0 && *op->token && strstr(op->diag.text, op->token))
        SIM_FAIL(CLUSTER, sim_this_host(), "puts a token into an error message");
    sim_service_check_leaks();
    return NULL;
}

/* `floor` is that of the second log before the recovery. A failed attempt may have committed. */
static void note_recovery(const struct sim_operation *op, uint64_t floor)
{
    auto second = &sim_fleet.second;
    if (op->rc == ZMQNET_ECONFIG || op->rc == ZMQNET_ESTATE || op->rc == ZMQNET_EHASDATA)
        return;
    if (op->rc != 0 || op->recovery.may_have_lost_writes)
        second->promised = 0;
    else if (!second->may_be_recovered)
        second->promised = floor;
    second->may_be_recovered = true;
}

int sim_operation_try(struct sim_operation *op, struct sim_host *host)
{
    const char *kind = kind_names[op->kind];
    struct sim_wait wait = sim_wait_for(host);
    while (sim_machine_has(host->machine, SIM_FAULT_POWER_OFF))
        sim_keep_waiting(&wait, "has no power");
    op->rc = ZMQNET_EUNKNOWN;
    op->diag = (struct zmqnet_diag){0};
    sim_note(SIM_STORY, "OPERATOR", "%s$ %s %s", host->name, kind, op->name ? op->name : "");
    const uint64_t floor = sim_ledger_floor(sim_fleet.second.log_id);
    const struct sim_process *process = sim_process_start(host->machine, operation_main, op);
    wait = sim_wait_for(host);
    while (sim_process_runs(process)) {
        if (sim_is_overdue(&wait))
            SIM_FAIL(DEADLINE, host, "`%s` does not return", kind);
        sim_sleep(10 * ZN_MS);
    }
    sim_note(SIM_STORY, "OPERATOR", "%s$ %s: %s %s", host->name, kind, zmqnet_error_name(op->rc),
             op->rc == 0 ? op->recovery.text : op->diag.text);
    if (op->kind == SIM_OPERATION_JOIN && op->rc == 0 && !op->sets_aside &&
        sim_site_of(host)->has_closed_data)
        SIM_FAIL(CLUSTER, host, "has joined without consent, although a closed log has data");
    if (op->kind == SIM_OPERATION_RECOVER && host->listing.listed)
        note_recovery(op, floor);
    return op->rc;
}

void sim_operation_back_off(const struct sim_operation *op, uint64_t since_us)
{
    const struct sim_wait wait = {.since_us = since_us};
    sim_keep_waiting(&wait, "`%s` keeps failing with %s: %s", kind_names[op->kind],
                     zmqnet_error_name(op->rc), op->diag.text);
}

void sim_operation_finish(struct sim_operation *op, struct sim_host *host)
{
    uint64_t since_us = sim_now_us();
    while (sim_operation_try(op, host ? host : sim_fleet_any(NULL)) != 0)
        sim_operation_back_off(op, since_us);
}
