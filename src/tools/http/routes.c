/* SPDX-License-Identifier: MIT */
/* The routes and their handlers. Each runs in the thread of its connection, and may block. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/parse.h"
#include "mesh/wire/status_fields.h"
#include "os/clock.h"
#include "tools/http/exchange.h"
#include "tools/text/connectivity.h"
#include "tools/text/problem.h"
#include "tools/text/status.h"

/* ---- health, status, metrics, events ---- */

static enum MHD_Result handle_livez(struct zn_http_exchange *x)
{
    return zn_http_respond_line(x, MHD_HTTP_OK, "alive");
}

static bool stores_a_log(const zmqnet_status *s)
{
    for (size_t i = 0; i < s->logs_n; i++)
        if (s->logs[i].term != 0 || s->logs[i].shards.count != 0)
            return true;
    return false;
}

static enum MHD_Result handle_readyz(struct zn_http_exchange *x)
{
    const zmqnet_status *s = x->status;
    const struct zmqnet_raft_status *log = zn_status_unready(s);
    size_t reached = zn_status_reached(s);
    bool serves = atomic_load(&x->http->ready);
    struct zn_text line = {0};
    bool ready = serves && !log && (s->logs_n > 0 || reached * 2 > s->peers_n);
    zn_text_add(&line, ready ? "ready: " : "not ready: ");
    if (!serves)
        zn_text_add(&line, "the replica is starting or stopping\n");
    else if (log && zn_fault_phrase(log).text[0] != '\0')
        zn_text_printf(&line, "%s\n", zn_fault_phrase(log).text);
    else if (log && log->shards.unavailable_n > 0)
        zn_text_printf(&line, "%u of %u shards are unavailable\n", log->shards.unavailable_n,
                       log->shards.count);
    else if (log)
        zn_text_printf(
            &line, "%s\n",
            zn_condition_text(zn_condition_main_cause(log->condition), "this replica").text);
    else if (s->logs_n > 0 && !stores_a_log(s))
        zn_text_add(&line, "the replicas that store the replicated log are reachable\n");
    else if (s->logs_n > 0)
        zn_text_add(&line, "the replicated log has caught up\n");
    else
        zn_text_printf(&line, "%zu/%zu replicas are reachable\n", reached, s->peers_n);
    return zn_http_respond(x, ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
                           "text/plain; charset=utf-8", &line);
}

static enum MHD_Result handle_status(struct zn_http_exchange *x)
{
    struct zmqnet_http *h = x->http;
    struct zn_text text = {0};
    zmqnet_peers *peers = zn_http_peers(h);
    struct zn_connectivity *m = peers != NULL ? malloc(sizeof *m) : NULL;
    if (m == NULL) {
        zmqnet_peers_free(&peers);
        return MHD_NO;
    }
    zn_connectivity_init(m, peers);
    int self = zmqnet_peers_find(peers, h->name);
    if (self >= 0) /* a removed replica has no row */
        zn_connectivity_add(m, self, x->status);
    zn_connectivity_analyze(m);
    zn_json_add(&text, "{'v':1,'name':%s", x->status->name);
    zn_status_json(x->status, &text);
    zn_connectivity_json(m, &text);
    zn_json_add(&text, "'numbers':[");
    pthread_mutex_lock(&h->lock);
    for (size_t i = 0; i < h->numbers_n; i++)
        zn_json_add(&text, "{'name':%s,'help':%s,'value':%.15g}", h->numbers[i].name,
                    h->numbers[i].help, h->numbers[i].value);
    pthread_mutex_unlock(&h->lock);
    zn_json_add(&text, "]}\n");
    free(m);
    zmqnet_peers_free(&peers);
    return zn_http_respond(x, MHD_HTTP_OK, "application/json", &text);
}

/* Writes a recent health report. The requests share it, because each report makes a connection to
 * every member. Returns 0 or an error of zmqnet_health_get(). */
static int put_health(struct zmqnet_http *h, void (*put)(const zmqnet_health *, struct zn_text *),
                      struct zn_text *out)
{
    int rc = 0;
    pthread_mutex_lock(&h->health_lock);
    if (h->health == NULL || zn_clock_us() >= h->health_until_us) {
        zmqnet_health_free(&h->health);
        zn_http_lock_node(h);
        rc = h->node != NULL ? zmqnet_health_get(h->node, NULL, 0, &h->health) : ZMQNET_ECLOSED;
        zn_http_unlock_node(h);
        h->health_until_us = zn_clock_us() + ZN_HTTP_HEALTH_US;
    }
    if (rc == 0)
        put(h->health, out);
    pthread_mutex_unlock(&h->health_lock);
    return rc;
}

static enum MHD_Result respond_from_health(struct zn_http_exchange *x,
                                           void (*put)(const zmqnet_health *, struct zn_text *))
{
    struct zn_text text = {0};
    zn_json_add(&text, "{'v':1");
    int rc = put_health(x->http, put, &text);
    zn_json_add(&text, "}\n");
    if (rc == 0)
        return zn_http_respond(x, MHD_HTTP_OK, "application/json", &text);
    zn_text_free(&text);
    return zn_http_respond_line(x, zn_http_status_of(rc), zmqnet_error_text(rc));
}

static enum MHD_Result handle_health(struct zn_http_exchange *x)
{
    return respond_from_health(x, zn_health_json);
}

/* Each replica counts only its own runs, and the health report has already asked all of them. */
static enum MHD_Result handle_services(struct zn_http_exchange *x)
{
    return respond_from_health(x, zn_services_json);
}

static enum MHD_Result handle_metrics(struct zn_http_exchange *x)
{
    struct zmqnet_http *h = x->http;
    struct zn_text text = {0};
    zn_metrics_text(x->status, &text);
    put_health(h, zn_metrics_health, &text); /* the other metrics are useful without the report */
    zn_http_lock_node(h);
    if (h->node != NULL)
        zn_metrics_histograms(h->node, x->status, &text);
    zn_http_unlock_node(h);
    pthread_mutex_lock(&h->lock);
    for (size_t i = 0; i < h->numbers_n; i++)
        zn_metrics_number(&h->numbers[i], &text);
    if (h->metrics != NULL)
        zn_text_add(&text, h->metrics);
    pthread_mutex_unlock(&h->lock);
    return zn_http_respond(x, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", &text);
}

static enum MHD_Result handle_events(struct zn_http_exchange *x)
{
    const char *id = zn_http_header(x, "Last-Event-ID");
    const char *follow =
        MHD_lookup_connection_value(x->connection, MHD_GET_ARGUMENT_KIND, "follow");
    uint64_t last = 0;
    if (id != nullptr)
        (void)zn_parse_u64(id, 0, UINT64_MAX, &last);
    if (follow != nullptr && strcmp(follow, "0") == 0) {
        struct zn_text text = {0};
        zn_http_events_stored(&x->http->events, last, &text);
        return zn_http_respond(x, MHD_HTTP_OK, "text/event-stream", &text);
    }
    x->slot->deadline_us = UINT64_MAX;
    return zn_http_events_read(&x->http->events, x->connection, last);
}

/* ---- routes ---- */

static const struct zn_http_route routes[] = {
    {"/", "GET", .handler = zn_http_respond_page},
    {"/page.css", "GET", .handler = zn_http_respond_style},
    {"/page.js", "GET", .handler = zn_http_respond_script},
    {"/send", "POST", .handler = zn_http_handle_send},
    {"/status", "GET", .handler = handle_status, .needs_status = true},
    {"/health", "GET", .handler = handle_health},
    {"/services", "GET", .handler = handle_services},
    {"/events", "GET", .handler = handle_events},
    {"/metrics", "GET", .handler = handle_metrics, .needs_status = true},
    {"/livez", "GET", .handler = handle_livez, .needs_status = true, .is_public = true},
    {"/readyz", "GET", .handler = handle_readyz, .needs_status = true, .is_public = true},
};

const struct zn_http_route *zn_http_route_find(const char *method, const char *path)
{
    /* A health check without a path of its own, like HAProxy's bare `option httpchk`. */
    if (strcmp(method, "OPTIONS") == 0 && (strcmp(path, "/") == 0 || strcmp(path, "*") == 0))
        path = "/readyz";
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++)
        if (strcmp(routes[i].path, path) == 0)
            return &routes[i];
    return NULL;
}

bool zn_http_route_allows(const struct zn_http_route *route, const char *method)
{
    if (strcmp(method, "OPTIONS") == 0)
        return route->is_public;
    return strcmp(route->method, strcmp(method, "HEAD") == 0 ? "GET" : method) == 0;
}

enum MHD_Result zn_http_dispatch(struct zn_http_exchange *x)
{
    struct zmqnet_http *h = x->http;
    int rc = 0;
    uselocale(h->locale); /* of this thread, which belongs to the connection */
    assert(x->route != NULL);
    if (x->route->needs_status) {
        zn_http_lock_node(h);
        if (h->node != NULL)
            rc = zmqnet_status_get(h->node, NULL, 0, &x->status, NULL);
        else
            rc = ZMQNET_ECLOSED;
        zn_http_unlock_node(h);
    }
    if (rc != 0)
        return zn_http_respond_line(x, zn_http_status_of(rc), zmqnet_error_text(rc));
    return x->route->handler(x);
}
