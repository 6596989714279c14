/* SPDX-License-Identifier: MIT */
#include "sim/managed/process.h"

#include <string.h>

#include "base/units.h"
#include "sim/managed/documents.h"
#include "sim/managed/program.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define GRACE_MS 1000
#define POLL_US (200 * ZN_MS)

/* ---- what the library reports ---- */

static void on_log_line(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    const struct sim_host *host = arg;
    const char *token = sim_site_of(host)->token;
    bool is_story = level == ZMQNET_LEVEL_ERROR || strstr(id, "cluster.") == id;
    sim_note(is_story ? SIM_STORY : SIM_DETAIL, host->name, "%s %s", id, text);
    if (*token && strstr(text, token))
        SIM_FAIL(CLUSTER, host, "logs its token in the record %s", id);
}

static void on_log_event(const struct zmqnet_raft_event *event, void *arg)
{
    const struct sim_host_log *log = arg;
    sim_note(SIM_STORY, log->host->name, "reports: %s", event->text);
    if (event->kind == ZMQNET_RAFT_EVENT_DIVERGED || event->kind == ZMQNET_RAFT_EVENT_BAD_MESSAGE)
        SIM_FAIL(FALSE_ALARM, log->host, "%s", event->text);
    if (event->fatal && !log->host->now.terminate)
        sim_service_give_up(log->host, ZMQNET_ECLOSED, event->text);
}

static void on_end(const struct zmqnet_diag *why, void *host)
{
    (void)why;
    sim_wake(sim_this_process(), host);
}

static void note_state(struct sim_host *host, enum zmqnet_cluster_state state)
{
    struct sim_site *site = sim_site_of(host);
    site->state = state;
    site->polled_us = sim_now_us();
    if (state == ZMQNET_CLUSTER_FENCED && !site->may_be_fenced)
        SIM_FAIL(CLUSTER, host, "is fenced, although it was neither removed nor dropped");
    if (state != ZMQNET_CLUSTER_FENCED && site->fenced_us != 0)
        SIM_FAIL(CLUSTER, host, "was fenced, and is no longer");
    if (state == ZMQNET_CLUSTER_FENCED && site->fenced_us == 0 && !site->is_joining) {
        sim_note(SIM_STORY, host->name, "is fenced");
        site->fenced_us = sim_now_us();
    }
    if (site->fenced_us != 0 && !site->has_stored_fence)
        site->has_stored_fence = sim_documents_has_durable_fence(host);
}

static bool is_refusal(int code)
{
    return code == ZMQNET_ESECURITY || code == ZMQNET_EHASDATA || code == ZMQNET_ECONFIG;
}

static void poll_machine(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    enum zmqnet_cluster_state state;
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_cluster_check(host->now.node, &state, &diag);
    if (rc == 0) {
        note_state(host, state);
    } else if (rc == ZMQNET_ECLOSED || (rc != ZMQNET_EREOPEN && !site->is_joining)) {
        sim_service_give_up(host, rc, diag.text);
    } else {
        sim_note(SIM_STORY, host->name, "ends with %s: %s", zmqnet_error_name(rc), diag.text);
        if (is_refusal(rc))
            site->refusal = diag;
        host->gave_up = rc == ZMQNET_EREOPEN ? 0 : rc;
        sim_service_terminate(host);
    }
    if (!host->logs[0].raft)
        return;
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(host->logs[0].raft, &status, sizeof status);
    bool leads = host->listing.listed && strcmp(status.leader, host->name) == 0;
    host->logs[0].leads_term = leads ? status.term : 0;
}

/* ---- main() ---- */

static int open_machine(struct sim_host *host, struct zmqnet_options *options,
                        struct zmqnet_diag *diag)
{
    struct sim_site *site = sim_site_of(host);
    char token[ZMQNET_TOKEN_MAX]; /* the operator may change the site's while the open waits */
    memcpy(token, site->token, sizeof token);
    const struct zmqnet_cluster_options cluster = {
        .dir = SIM_MACHINE_DIR,
        .create = site->creates,
        .join = *token ? token : NULL,
        .set_aside = site->sets_aside,
        .advertise = sim_world.plan->dns ? host->name : NULL,
        .on_end = on_end,
        .arg = host,
    };
    options->listen = "0.0.0.0";
    options->handler = sim_managed_handle;
    options->handler_arg = host;
    options->stop_snapshot_ms = host->now.stop_snapshot_ms;
    int rc = zmqnet_cluster_open(&host->now.node, &cluster, options, diag);
    if (rc == 0)
        sim_documents_check_opened();
    /* A machine stops serving before it stores its fence, so a crash may make it forget. */
    if (!site->has_stored_fence)
        site->fenced_us = 0;
    if (rc != 0 || !sim_fleet_has_log())
        return rc;
    struct zmqnet_raft_options log = sim_managed_log_options(&host->logs[0]);
    log.on_event = on_log_event;
    return zmqnet_raft_open(&host->logs[0].raft, host->now.node, &log, diag);
}

static int open_client(struct sim_host *host, const struct zmqnet_options *options,
                       struct zmqnet_diag *diag)
{
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load(SIM_GRANT_PATH, &peers, diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_open(&host->now.node, peers, options, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

static void serve(struct sim_host *host)
{
    const struct sim_site *site = sim_site_of(host);
    uint64_t interval_us = ZN_SECOND / sim_world.plan->calls_per_s;
    uint64_t next_call_us = 0;
    while (!host->now.terminate) {
        if (host->is_replica)
            poll_machine(host);
        if (sim_now_us() >= next_call_us) {
            next_call_us = sim_now_us() + sim_random_below(2 * interval_us + 1);
            host->now.burst += site->is_probed || sim_world.load == SIM_LOAD_FULL;
        }
        for (; host->now.burst > 0; host->now.burst--)
            if (site->makes_calls)
                sim_managed_call(host);
        if (!host->now.terminate)
            sim_wait(host, sim_min(next_call_us, sim_now_us() + POLL_US));
    }
    if (sim_one_in(2))
        zmqnet_stop(host->now.node, sim_one_in(2) ? 0 : GRACE_MS);
}

void *sim_managed_host_main(void *arg)
{
    struct sim_host *host = arg;
    struct zmqnet_diag diag = {0};
    struct zmqnet_options options = {
        .logger = on_log_line, .logger_arg = host, .log_level = ZMQNET_LEVEL_INFO};
    int rc =
        host->is_replica ? open_machine(host, &options, &diag) : open_client(host, &options, &diag);
    if (rc == 0)
        rc = zmqnet_start(host->now.node);
    if (rc == 0) {
        sim_note(SIM_STORY, host->name, "has started");
        host->gave_up = 0;
        serve(host);
        sim_note(SIM_STORY, host->name, "closes");
    } else {
        sim_service_give_up(host, rc, diag.text);
    }
    if (sim_one_in(8))
        zmqnet_close(&host->now.node); /* either order works */
    zmqnet_raft_close(&host->logs[0].raft);
    zmqnet_close(&host->now.node);
    sim_service_check_leaks();
    return NULL;
}
