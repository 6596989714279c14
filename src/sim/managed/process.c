/* SPDX-License-Identifier: MIT */
#include "sim/managed/process.h"

#include <signal.h>
#include <string.h>

#include "base/units.h"
#include "sim/managed/documents.h"
#include "sim/managed/program.h"
#include "sim/product.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/work.h"
#include "zmqnet_service.h"

#define LISTEN "0.0.0.0"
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

/* `rc` is an error of zmqnet_cluster_check() or of zmqnet_service_run(). */
static void end_with(struct sim_host *host, int rc, const struct zmqnet_diag *diag)
{
    struct sim_site *site = sim_site_of(host);
    if (rc == ZMQNET_ECLOSED || (rc != ZMQNET_EREOPEN && !site->is_joining)) {
        sim_service_give_up(host, rc, diag->text);
        return;
    }
    sim_note(SIM_STORY, host->name, "ends with %s: %s", zmqnet_error_name(rc), diag->text);
    if (is_refusal(rc))
        site->refusal = *diag;
    host->omits_log |= rc == ZMQNET_EREOPEN && site->omits_log_after_reopen;
    host->gave_up = rc == ZMQNET_EREOPEN ? 0 : rc;
    sim_service_terminate(host);
}

static void poll_log(struct sim_host_log *log)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(log->raft, &status, sizeof status);
    bool leads = log->host->listing.listed && strcmp(status.leader, log->host->name) == 0;
    log->leads_term = leads ? status.term : 0;
    log->now.is_ready = status.ready;
}

static void poll_machine(struct sim_host *host)
{
    enum zmqnet_cluster_state state;
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_cluster_check(host->now.node, &state, &diag);
    if (rc == 0)
        note_state(host, state);
    else if (!host->now.service) /* otherwise zmqnet_service_run() has to notice the error */
        end_with(host, rc, &diag);
    for (unsigned log = 0; log < host->now.logs_n; log++)
        poll_log(&host->logs[log]);
}

/* ---- main() ---- */

static struct zmqnet_raft_options log_options(struct sim_host_log *log)
{
    struct zmqnet_raft_options options = sim_managed_log_options(log);
    options.on_event = on_log_event;
    options.restore = log->number == 1 ? sim_site_of(log->host)->restore : NULL;
    return options;
}

/* Like most users, the operator gives the service no name. */
static int open_service(struct sim_host *host, const struct zmqnet_options *options,
                        struct zmqnet_diag *diag)
{
    const struct sim_site *site = sim_site_of(host);
    sim_set_variable("ZMQNET_LISTEN", LISTEN);
    sim_set_variable("ZMQNET_JOIN", *site->token ? site->token : NULL);
    sim_set_variable("ZMQNET_CREATE", site->creates ? "1" : NULL);
    sim_set_variable("ZMQNET_SET_ASIDE", site->sets_aside ? "1" : NULL);
    sim_set_variable("ZMQNET_ADVERTISE", sim_world.plan->dns ? host->name : NULL);
    return sim_product_open(host, options, log_options(&host->logs[0]), diag);
}

static int open_node(struct sim_host *host, struct zmqnet_options options, struct zmqnet_diag *diag)
{
    const struct sim_site *site = sim_site_of(host);
    char token[ZMQNET_TOKEN_MAX]; /* the operator may change the site's while the open waits */
    memcpy(token, site->token, sizeof token);
    const struct zmqnet_cluster_options cluster = {
        .dir = SIM_MACHINE_DIR,
        .create = site->creates,
        .await_set_up = sim_fleet_has_log(),
        .join = *token ? token : NULL,
        .set_aside = site->sets_aside,
        .advertise = sim_world.plan->dns ? host->name : NULL,
        .on_end = on_end,
        .arg = host,
    };
    options.listen = LISTEN;
    return zmqnet_cluster_open(&host->now.node, &cluster, &options, diag);
}

static int open_machine(struct sim_host *host, struct zmqnet_options *options,
                        struct zmqnet_diag *diag)
{
    struct sim_site *site = sim_site_of(host);
    options->handler = sim_managed_handle;
    options->handler_arg = host;
    options->stop_snapshot_ms = host->now.stop_snapshot_ms;
    int rc = sim_world.plan->service_open ? open_service(host, options, diag)
                                          : open_node(host, *options, diag);
    if (rc == 0)
        sim_documents_check_opened();
    /* A machine stops serving before it stores its fence, so a crash may make it forget. */
    if (!site->has_stored_fence)
        site->fenced_us = 0;
    const unsigned opened_n = host->now.service ? 1 : 0;
    for (unsigned log = opened_n; rc == 0 && log < host->now.logs_n; log++) {
        const struct zmqnet_raft_options further = log_options(&host->logs[log]);
        rc = sim_product_open_log(&host->logs[log], &further, diag);
    }
    return rc;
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

static void *make_calls(void *arg)
{
    struct sim_host *host = arg;
    const struct sim_site *site = sim_site_of(host);
    uintptr_t worker = 0;
    uint64_t interval_us = ZN_SECOND / sim_world.plan->calls_per_s;
    uint64_t next_call_us = 0;
    while (!host->now.terminate) {
        if (host->is_replica)
            poll_machine(host);
        if (!worker && site->makes_calls && host->logs[0].now.pool)
            worker = sim_thread_start(sim_work_main, host);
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
    sim_thread_join(worker);
    sim_raise(SIGTERM);
    return NULL;
}

static void serve(struct sim_host *host)
{
    struct zmqnet_diag diag;
    uintptr_t caller = sim_thread_start(make_calls, host);
    int rc = host->now.service ? zmqnet_service_run(host->now.service, &diag) : 0;
    if (rc != 0)
        end_with(host, rc, &diag);
    else if (host->now.service && !host->now.terminate)
        SIM_FAIL(GIVES_UP, host, "zmqnet_service_run() returns without a signal or an error");
    sim_thread_join(caller);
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
    sim_product_drain(host);
    if (rc == 0 && !host->now.service && sim_one_in(2))
        zmqnet_stop(host->now.node, sim_one_in(2) ? 0 : GRACE_MS);
    sim_product_close(host);
    sim_service_check_leaks();
    return NULL;
}
