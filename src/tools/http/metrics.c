/* SPDX-License-Identifier: MIT */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mesh/wire/status_fields.h"
#include "tools/http/exchange.h"
#include "tools/text/status.h"

/* Per-peer metrics: name, type, divisor, help, expression of `p`. */
#define PEER_METRICS(X)                                                                            \
    X(peer_up, gauge, 1, "Whether the replica reaches this peer.", p->state == ZMQNET_STATE_UP)    \
    X(peer_state_seconds, gauge, 1e6, "Time since the peer's state last changed.", p->since_us)    \
    X(peer_rtt_seconds, gauge, 1e6, "Smoothed round-trip time of pings, or 0 if unknown.",         \
      p->rtt_us)                                                                                   \
    X(peer_queue_messages, gauge, 1, "Requests waiting to be sent.", p->queue_messages)            \
    X(peer_queue_bytes, gauge, 1, "Bytes of the requests waiting to be sent.", p->queue_bytes)     \
    X(peer_inflight_messages, gauge, 1, "Requests sent and not answered yet.", p->inflight)        \
    X(peer_sent_total, counter, 1, "Requests sent, excluding retries.", p->sent)                   \
    X(peer_retries_total, counter, 1, "Retransmissions of requests.", p->retries)                  \
    X(peer_late_answers_total, counter, 1, "Answers that arrived after their call ended.",         \
      p->late)                                                                                     \
    X(peer_config_differs, gauge, 1, "Whether the peer has a different peers file.",               \
      p->config_differs)                                                                           \
    X(peer_without_key, gauge, 1, "Whether the peer connects without a key in a mesh with keys.",  \
      p->without_key)

static void metadata(struct zn_text *out, const char *name, const char *type, const char *help)
{
    zn_text_printf(out, "# HELP zmqnet_%s %s\n# TYPE zmqnet_%s %s\n", name, help, name, type);
}

static void deliveries(const zmqnet_status *s, struct zn_text *out)
{
    static const char *const outcomes[] = {"acked", "refused", "unknown", "never_sent"};
    metadata(out, "peer_deliveries_total", "counter", "Deliveries to a peer by their outcome.");
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *p = &s->peers[i];
        const uint64_t counts[] = {p->acked, p->refused, p->unknown, p->never_sent};
        for (size_t k = 0; k < 4 && p->state != ZMQNET_STATE_SELF; k++)
            zn_text_printf(out,
                           "zmqnet_peer_deliveries_total{peer=\"%s\",outcome=\"%s\"} %" PRIu64 "\n",
                           p->name, outcomes[k], counts[k]);
    }
}

static void log_sample(struct zn_text *out, const char *metric, const char *log, double value)
{
    if (log[0] == '\0')
        zn_text_printf(out, "zmqnet_%s %.15g\n", metric, value);
    else
        zn_text_printf(out, "zmqnet_%s{log=\"%s\"} %.15g\n", metric, log, value);
}

/* The value of a field as a gauge, by its type in mesh/wire/status_fields.h. */
#define GAUGE_NUMBER(value) (double)(value)
#define GAUGE_BOOL(value) (value)
#define GAUGE_ERRNO(value) ((value) != 0)
#define GAUGE_CHANGE(value) ((value) == ZMQNET_CHANGE_COMPLETE)
#define GAUGE_ROLE(value) 0
#define GAUGE_CONDITION(value) 0
#define GAUGE_NAME(value) 0
#define GAUGE_NAMES(value) ((value)[0] != '\0')
#define GAUGE_LONG_TEXT(value) 0
#define GAUGE_MEMBERS(value) 0
#define GAUGE_FUNCTIONS(value) 0
#define GAUGE_VALUE(type, number, member, ...) GAUGE_##type(from->member),
#define GAUGE_ROW(type, number, member, key, metric, help) {key, metric, help},

struct gauge {
    const char *field;
    const char *metric; /* NULL: the field is not exported */
    const char *help;
};

static const struct gauge log_gauges[] = {ZN_LOG_FIELDS(GAUGE_ROW)};
static const struct gauge member_gauges[] = {ZN_MEMBER_FIELDS(GAUGE_ROW)};
static const struct gauge function_gauges[] = {ZN_FUNCTION_FIELDS(GAUGE_ROW)};

/* Prometheus wants times in seconds. */
static double in_base_unit(const struct gauge *gauge, double value)
{
    const char *unit = strrchr(gauge->field, '_');
    return unit != NULL && strcmp(unit, "_us") == 0 ? value / 1e6 : value;
}

static double log_value(const struct zmqnet_raft_status *from, size_t row)
{
    const double values[] = {ZN_LOG_FIELDS(GAUGE_VALUE)};
    return in_base_unit(&log_gauges[row], values[row]);
}

static double member_value(const struct zmqnet_raft_member *from, size_t row)
{
    const double values[] = {ZN_MEMBER_FIELDS(GAUGE_VALUE)};
    return in_base_unit(&member_gauges[row], values[row]);
}

static double function_value(const struct zmqnet_function_status *from, size_t row)
{
    const double values[] = {ZN_FUNCTION_FIELDS(GAUGE_VALUE)};
    return in_base_unit(&function_gauges[row], values[row]);
}

static bool is_counter(const char *metric)
{
    size_t n = strlen(metric);
    return n >= 6 && strcmp(metric + n - 6, "_total") == 0;
}

/* No metric has a label for the shard: there may be a thousand. */
static void log_metrics(const zmqnet_status *s, struct zn_text *out)
{
    const struct zmqnet_raft_status *end = s->logs + s->logs_n;
    metadata(out, "log_leads", "gauge", "Whether the replica leads the replicated log.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        log_sample(out, "log_leads", log->name, strcmp(log->leader, s->name) == 0);
    metadata(out, "log_has_leader", "gauge",
             "Whether the replica knows a leader, or a leader for every shard.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        log_sample(out, "log_has_leader", log->name,
                   log->leader[0] != '\0' ||
                       (log->shards.count != 0 && log->shards.leaderless_n == 0));
    for (size_t row = 0; row < sizeof log_gauges / sizeof *log_gauges; row++) {
        const struct gauge *gauge = &log_gauges[row];
        if (gauge->metric == NULL)
            continue;
        metadata(out, gauge->metric, "gauge", gauge->help);
        for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
            log_sample(out, gauge->metric, log->name, log_value(log, row));
    }
}

/* The name and the labels of a sample, without the closing brace. */
static void member_labels(struct zn_text *out, const char *metric, const char *log,
                          const char *member)
{
    zn_text_printf(out, "zmqnet_%s{", metric);
    if (log[0] != '\0')
        zn_text_printf(out, "log=\"%s\",", log);
    zn_text_printf(out, "member=\"%s\"", member);
}

static void member_metrics(const zmqnet_status *s, struct zn_text *out)
{
    const struct zmqnet_raft_status *end = s->logs + s->logs_n;
    for (size_t row = 0; row < sizeof member_gauges / sizeof *member_gauges; row++) {
        const struct gauge *gauge = &member_gauges[row];
        if (gauge->metric == NULL)
            continue;
        metadata(out, gauge->metric, "gauge", gauge->help);
        for (const struct zmqnet_raft_status *log = s->logs; log < end; log++) {
            for (size_t i = 0; i < log->members_n; i++) {
                member_labels(out, gauge->metric, log->name, log->members[i].name);
                zn_text_printf(out, "} %.15g\n", member_value(&log->members[i], row));
            }
        }
    }
    metadata(out, "log_member_role", "gauge", "The role of a member in a log, as a label.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++) {
        for (size_t i = 0; i < log->members_n; i++) {
            member_labels(out, "log_member_role", log->name, log->members[i].name);
            zn_text_printf(out, ",role=\"%s\"} 1\n", zmqnet_role_name(log->members[i].role));
        }
    }
}

/* ---- services ---- */

/* Unlike the name of a replica or a log, the name of a function may contain any character. */
static void escape_label(struct zn_text *out, const char *value)
{
    while (*value != '\0') {
        int plain_n = (int)strcspn(value, "\\\"\n");
        zn_text_printf(out, "%.*s", plain_n, value);
        value += plain_n;
        if (*value == '\0')
            break;
        zn_text_printf(out, "\\%c", *value == '\n' ? 'n' : *value);
        value++;
    }
}

/* The counters are about runs, and the other metrics about stored work. A task has both. */
static bool has_metric(const struct zmqnet_function_status *function, const struct gauge *gauge)
{
    if (strcmp(function->kind, "task") == 0)
        return true;
    if (strcmp(function->kind, "command") == 0 || strcmp(function->kind, "query") == 0)
        return is_counter(gauge->metric);
    return !is_counter(gauge->metric) && strcmp(gauge->field, "overdue") != 0;
}

static void function_samples(const struct zmqnet_raft_status *log, size_t row, struct zn_text *out)
{
    for (size_t i = 0; i < log->functions_n; i++) {
        const struct zmqnet_function_status *function = &log->functions[i];
        if (!has_metric(function, &function_gauges[row]))
            continue;
        zn_text_printf(out, "zmqnet_%s{log=\"%s\",kind=\"%s\",call=\"", function_gauges[row].metric,
                       log->name, function->kind);
        escape_label(out, function->name);
        zn_text_printf(out, "\"} %.15g\n", function_value(function, row));
    }
}

static void service_metrics(const zmqnet_status *s, struct zn_text *out)
{
    const struct zmqnet_raft_status *end = s->logs + s->logs_n;
    bool has_service = false;
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        has_service |= log->uses_core;
    if (!has_service)
        return;
    for (size_t row = 0; row < sizeof function_gauges / sizeof *function_gauges; row++) {
        const struct gauge *gauge = &function_gauges[row];
        if (gauge->metric == NULL)
            continue;
        metadata(out, gauge->metric, is_counter(gauge->metric) ? "counter" : "gauge", gauge->help);
        for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
            function_samples(log, row, out);
    }
    metadata(out, "service_paused", "gauge",
             "Whether this replica was opened with timers and tasks paused.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        if (log->uses_core)
            zn_text_printf(out, "zmqnet_service_paused{log=\"%s\"} %d\n", log->name, log->paused);
    metadata(out, "service_standing", "gauge",
             "How the release at this replica stands to the data, as a label.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        if (log->uses_core)
            zn_text_printf(out, "zmqnet_service_standing{log=\"%s\",standing=\"%s\"} 1\n",
                           log->name, log->standing);
}

/* ---- a status ---- */

void zn_metrics_text(const zmqnet_status *s, struct zn_text *out)
{
    metadata(out, "build_info", "gauge", "The version of this replica, as a label.");
    zn_text_printf(out, "zmqnet_build_info{version=\"%s\",replica=\"%s\"} 1\n", zmqnet_version(),
                   s->name);
    metadata(out, "uptime_seconds", "gauge", "Time since this replica was started.");
    zn_text_printf(out, "zmqnet_uptime_seconds %.6f\n", (double)s->uptime_us / 1e6);
    metadata(out, "replicas", "gauge", "Replicas in the peers file.");
    zn_text_printf(out, "zmqnet_replicas %zu\n", s->peers_n);
    metadata(out, "replicas_reached", "gauge", "Reachable replicas, including this replica.");
    zn_text_printf(out, "zmqnet_replicas_reached %zu\n", zn_status_reached(s));

#define PEER_METRIC(metric, type, unit, help, value)                                               \
    metadata(out, #metric, #type, help);                                                           \
    for (size_t i = 0; i < s->peers_n; i++) {                                                      \
        const struct zmqnet_peer_status *p = &s->peers[i];                                         \
        if (p->state != ZMQNET_STATE_SELF)                                                         \
            zn_text_printf(out, "zmqnet_" #metric "{peer=\"%s\"} %.15g\n", p->name,                \
                           (double)(value) / (unit));                                              \
    }
    PEER_METRICS(PEER_METRIC)
#undef PEER_METRIC
    deliveries(s, out);
    if (s->logs_n > 0) {
        log_metrics(s, out);
        member_metrics(s, out);
        service_metrics(s, out);
    }

    for (size_t i = 0; i < s->counters_n; i++) {
        const struct zmqnet_counter *c = &s->counters[i];
        zn_text_printf(out,
                       "# HELP zmqnet_%s_total Count of %s.\n# TYPE zmqnet_%s_total counter\n"
                       "zmqnet_%s_total %" PRIu64 "\n",
                       c->name, zmqnet_counter_text(c->name), c->name, c->name, c->value);
    }
}

/* ---- health ---- */

static void problem_metric(const zmqnet_health *health, enum zmqnet_problem_code code,
                           struct zn_text *out)
{
    size_t n = 0;
    for (size_t i = 0; i < health->problems_n; i++)
        n += zmqnet_health_problem(health, i)->code == code;
    zn_text_printf(out, "zmqnet_health_problems{code=\"%s\"} %zu\n", zmqnet_problem_name(code), n);
}

void zn_metrics_health(const zmqnet_health *health, struct zn_text *out)
{
    metadata(out, "health", "gauge", "1 for the verdict of the health report, 0 for the others.");
    for (enum zmqnet_verdict v = ZMQNET_VERDICT_HEALTHY; v <= ZMQNET_VERDICT_UNAVAILABLE; v++)
        zn_text_printf(out, "zmqnet_health{verdict=\"%s\"} %d\n", zmqnet_verdict_name(v),
                       v == health->verdict);
    metadata(out, "health_needs_person", "gauge", "Whether some problem needs a person.");
    zn_text_printf(out, "zmqnet_health_needs_person %d\n", health->needs_person);
    metadata(out, "health_may_fail", "gauge", "How many more machines may fail.");
    zn_text_printf(out, "zmqnet_health_may_fail %u\n", health->may_fail_n);
    metadata(out, "health_problems", "gauge", "The problems of the health report, by their code.");
#define PROBLEM_METRIC(name, value, text, verdict) problem_metric(health, value, out);
    ZMQNET_PROBLEMS(PROBLEM_METRIC)
#undef PROBLEM_METRIC
}

/* ---- histograms ---- */

/* Name, field of struct zmqnet_raft_timings, help. */
#define LOG_HISTOGRAMS(X)                                                                          \
    X(log_commit_seconds, commit, "Time from the leader's append to the commit, sampled.")         \
    X(log_fsync_seconds, fsync, "Time until a WAL record is durable.")                             \
    X(log_apply_seconds, apply, "Time to apply a batch of entries.")                               \
    X(log_snapshot_seconds, snapshot, "Time to take a snapshot.")

static void histogram(struct zn_text *out, const char *metric, const char *log,
                      const struct zmqnet_timing *timing)
{
    char name[64];
    uint64_t count = 0;
    for (unsigned i = 0; i < ZMQNET_TIMING_BUCKETS; i++) {
        count += timing->counts[i];
        zn_text_printf(out, "zmqnet_%s_bucket{", metric);
        if (log[0] != '\0')
            zn_text_printf(out, "log=\"%s\",", log);
        if (i + 1 < ZMQNET_TIMING_BUCKETS)
            zn_text_printf(out, "le=\"%.15g\"", (double)ZMQNET_TIMING_BOUND_US(i) / 1e6);
        else
            zn_text_add(out, "le=\"+Inf\"");
        zn_text_printf(out, "} %" PRIu64 "\n", count);
    }
    snprintf(name, sizeof name, "%s_sum", metric);
    log_sample(out, name, log, (double)timing->sum_us / 1e6);
    snprintf(name, sizeof name, "%s_count", metric);
    log_sample(out, name, log, (double)count);
}

void zn_metrics_histograms(zmqnet_node *node, const zmqnet_status *s, struct zn_text *out)
{
    struct zmqnet_raft_timings timings;
    if (s->logs_n == 0)
        return;
#define LOG_HISTOGRAM(metric, field, help)                                                         \
    metadata(out, #metric, "histogram", help);                                                     \
    for (size_t i = 0; i < s->logs_n; i++)                                                         \
        if (zmqnet_raft_timings_get(node, s->logs[i].name, &timings, sizeof timings) == 0)         \
            histogram(out, #metric, s->logs[i].name, &timings.field);
    LOG_HISTOGRAMS(LOG_HISTOGRAM)
#undef LOG_HISTOGRAM
}

/* ---- the program's ---- */

void zn_metrics_number(const struct zn_http_number *number, struct zn_text *out)
{
    const char *name = number->name;
    zn_text_printf(out, "# HELP %s %s\n# TYPE %s %s\n%s %.15g\n", name, number->help, name,
                   is_counter(name) ? "counter" : "gauge", name, number->value);
}
