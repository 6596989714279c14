/* SPDX-License-Identifier: MIT */
#include "sim/managed/process.h"

#include <inttypes.h>
#include <signal.h>
#include <stddef.h>
#include <string.h>

#include "base/units.h"
#include "os/clock.h"
#include "service/host.h"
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
#define CLOSED_HEAP_BYTES_MAX (256u << 10) /* a service keeps its settings while it reopens */

/* ---- what the library reports ---- */

static void on_log_line(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    const struct sim_host *host = arg;
    const char *token = sim_site_of(host)->token;
    bool is_story = level == ZMQNET_LEVEL_ERROR || strstr(id, "cluster.") == id;
    sim_note(is_story ? SIM_STORY : SIM_DETAIL, host->name, "%s %s", id, text);
    if (*token && strstr(text, token))
        SIM_FAIL(CLUSTER, host, "logs its token in the record %s", id);
    if (!sim_fleet.is_formed && strcmp(id, "input.bad") == 0 && strstr(text, "_key "))
        SIM_FAIL(CLUSTER, host, "reports a bad key, although only invited machines dial it: %s",
                 text);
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

/* Judges the error with which the host has ended the replica's run. */
static void end_with(struct sim_host *host, int rc, const struct zmqnet_diag *diag)
{
    struct sim_site *site = sim_site_of(host);
    const bool has_join_failed =
        site->is_joining && !host->now.is_reopening && rc != ZMQNET_ECLOSED;
    if (rc != ZMQNET_EREOPEN && !has_join_failed) {
        sim_service_give_up(host, rc, diag->text);
        return;
    }
    if (rc == ZMQNET_EREOPEN && sim_world.plan->reopens && !host->now.is_reopening)
        SIM_FAIL(GIVES_UP, host, "ends instead of reopening its replica");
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
    if (zmqnet_cluster_check(host->now.node, &state, nullptr) == 0)
        note_state(host, state);
    for (unsigned log = 0; log < host->now.logs_n; log++)
        poll_log(&host->logs[log]);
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
    if (host->now.is_exiting)
        sim_raise(SIGTERM);
    return NULL;
}

/* ---- opening ---- */

static struct zmqnet_raft_options log_options(struct sim_host_log *log)
{
    struct zmqnet_raft_options options = sim_managed_log_options(log);
    options.on_event = on_log_event;
    options.restore = log->number == 1 ? sim_site_of(log->host)->restore : NULL;
    return options;
}

static int on_reopen(zmqnet_service *service, enum zmqnet_reopen_step step,
                     struct zmqnet_diag *diag, void *log);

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
    const struct zmqnet_service_options service = {
        .node = options, .on_reopen = sim_world.plan->reopens ? on_reopen : nullptr};
    return sim_product_open(host, service, log_options(&host->logs[0]), diag);
}

static struct zmqnet_options node_options(struct sim_host *host)
{
    return (struct zmqnet_options){
        .logger = on_log_line,
        .logger_arg = host,
        .log_level = ZMQNET_LEVEL_INFO,
        .handler = host->is_replica ? sim_managed_handle : nullptr,
        .handler_arg = host,
        .stop_snapshot_ms = host->is_replica ? host->now.stop_snapshot_ms : 0,
    };
}

static int open_node(struct sim_host *host, bool uses_token, struct zmqnet_diag *diag)
{
    struct zmqnet_options options = node_options(host);
    const struct sim_site *site = sim_site_of(host);
    char token[ZMQNET_TOKEN_MAX]; /* the operator may change the site's while the open waits */
    memcpy(token, site->token, sizeof token);
    const struct zmqnet_cluster_options cluster = {
        .dir = SIM_MACHINE_DIR,
        .create = site->creates,
        .await_set_up = sim_fleet_has_log(),
        .join = uses_token && *token ? token : NULL,
        .set_aside = site->sets_aside,
        .advertise = sim_world.plan->dns ? host->name : NULL,
        .on_end = on_end,
        .arg = host,
    };
    options.listen = LISTEN;
    return zmqnet_cluster_open(&host->now.node, &cluster, &options, diag);
}

/* Follows each opening of the node, whose result is `rc`. */
static int open_logs(struct sim_host *host, int rc, struct zmqnet_diag *diag)
{
    struct sim_site *site = sim_site_of(host);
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

static int open_process(struct sim_host *host, struct zmqnet_diag *diag)
{
    const struct zmqnet_options options = node_options(host);
    if (!host->is_replica)
        return open_client(host, &options, diag);
    const int rc = sim_world.plan->service_open ? open_service(host, &options, diag)
                                                : open_node(host, true, diag);
    return open_logs(host, rc, diag);
}

static int start_calls(struct sim_host *host)
{
    const int rc = zmqnet_start(host->now.node);
    if (rc != 0)
        return rc;
    sim_note(SIM_STORY, host->name, host->now.is_reopening ? "has reopened" : "has started");
    host->gave_up = 0;
    host->now.is_reopening = false;
    host->now.terminate = host->now.is_exiting;
    host->now.caller = sim_thread_start(make_calls, host);
    return 0;
}

static void join_calls(struct sim_host *host)
{
    sim_thread_join(host->now.caller);
    host->now.caller = 0;
}

/* ---- reopening in the same process ---- */

/* Returns ZMQNET_EREOPEN if the process exits instead, because another program is to follow. */
static int prepare_closing(struct sim_host *host)
{
    host->now.is_reopening = true;
    if (sim_site_of(host)->omits_log_after_reopen)
        return ZMQNET_EREOPEN;
    sim_note(SIM_STORY, host->name, "closes its replica, to reopen it");
    sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us());
    host->now.terminate = true;
    sim_wake(sim_this_process(), host);
    join_calls(host);
    sim_product_drain(host);
    sim_product_close_logs(host);
    return 0;
}

static void note_closed(struct sim_host *host)
{
    host->now.node = nullptr;
    sim_product_free_logs(host);
    sim_service_forget_logs(host);
    host->now.started_us = sim_now_us();
    const uint64_t heap_bytes = sim_this_process()->heap_bytes;
    if (heap_bytes > CLOSED_HEAP_BYTES_MAX)
        SIM_FAIL(RESOURCES, host, "keeps %" PRIu64 " bytes of a closed replica", heap_bytes);
}

static int on_reopen(zmqnet_service *service, enum zmqnet_reopen_step step,
                     struct zmqnet_diag *diag, void *log)
{
    struct sim_host *host = ((struct sim_host_log *)log)->host;
    switch (step) {
    case ZMQNET_REOPEN_CLOSING: return prepare_closing(host);
    case ZMQNET_REOPEN_CLOSED:
        note_closed(host);
        (void)sim_managed_log_options(log); /* discards the state */
        if (sim_uses_core())
            (void)sim_work_begin(log);
        return 0;
    case ZMQNET_REOPEN_OPENED:
        host->now.node = service->node;
        host->logs[0].raft = service->raft;
        const int rc = open_logs(host, 0, diag);
        return rc != 0 ? rc : start_calls(host);
    }
    unreachable();
}

static int reopen_node(struct sim_host *host, bool uses_token, struct zmqnet_diag *diag)
{
    if (!sim_world.plan->reopens || prepare_closing(host) != 0)
        return ZMQNET_EREOPEN;
    zmqnet_close(&host->now.node);
    note_closed(host);
    const int rc = open_logs(host, open_node(host, uses_token, diag), diag);
    return rc != 0 ? rc : start_calls(host);
}

/* ---- main() ---- */

/* A program that opens its node itself runs the host as `zmqnet serve` does. */
static int run_node(struct sim_host *host, struct zmqnet_diag *diag)
{
    const struct zn_host_options options = {.is_dedicated = true,
                                            .has_token = *sim_site_of(host)->token != '\0'};
    struct zn_host rules;
    zn_host_init(&rules, options, zn_clock_us());
    int rc = 0;
    while (rc == 0 && !host->now.is_exiting) {
        struct zn_host_facts facts = {.is_open = true, .is_ready = host->logs[0].now.is_ready};
        facts.error = zmqnet_cluster_check(host->now.node, &facts.state, diag);
        const enum zn_host_action action = zn_host_step(&rules, &facts, zn_clock_us());
        if (action == ZN_HOST_FAIL)
            rc = facts.error;
        else if (action == ZN_HOST_REOPEN)
            rc = reopen_node(host, rules.uses_token, diag);
        else
            sim_wait(host, sim_now_us() + POLL_US);
    }
    return rc;
}

static void serve(struct sim_host *host)
{
    struct zmqnet_diag diag = {};
    int rc = 0;
    if (host->now.service)
        rc = zmqnet_service_run(host->now.service, &diag);
    else if (host->is_replica)
        rc = run_node(host, &diag);
    if (host->now.service && !host->now.service->node)
        host->logs[0].now.pool = nullptr; /* the reopening has failed */
    if (rc != 0)
        end_with(host, rc, &diag);
    else if (host->now.service && !host->now.is_exiting)
        SIM_FAIL(GIVES_UP, host, "zmqnet_service_run() returns without a signal or an error");
    join_calls(host);
}

void *sim_managed_host_main(void *arg)
{
    struct sim_host *host = arg;
    struct zmqnet_diag diag = {0};
    int rc = open_process(host, &diag);
    if (rc == 0)
        rc = start_calls(host);
    if (rc == 0) {
        serve(host);
        sim_note(SIM_STORY, host->name, "closes");
    } else {
        sim_service_give_up(host, rc, diag.text);
    }
    sim_product_drain(host);
    if (rc == 0 && !host->now.is_reopening && !host->now.service && sim_one_in(2))
        zmqnet_stop(host->now.node, sim_one_in(2) ? 0 : GRACE_MS);
    sim_product_close(host);
    sim_service_check_leaks();
    return NULL;
}
