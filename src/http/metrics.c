/* SPDX-License-Identifier: MIT */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "format/status.h"
#include "http/exchange.h"

/* Per-peer metrics: name, type, divisor, help, expression of `p`. */
#define PEER_METRICS(X)                                                                            \
    X(peer_up, gauge, 1, "Whether the replica reaches this peer.", p->state == ZMQNET_STATE_UP)    \
    X(peer_state_seconds, gauge, 1e6, "For how long the peer has been in its state.", p->since_us) \
    X(peer_rtt_seconds, gauge, 1e6, "Round trip of pings, smoothed; 0 while it is not known.",     \
      p->rtt_us)                                                                                   \
    X(peer_queue_messages, gauge, 1, "Requests that wait to be sent.", p->queue_messages)          \
    X(peer_queue_bytes, gauge, 1, "Bytes of the requests that wait to be sent.", p->queue_bytes)   \
    X(peer_inflight_messages, gauge, 1, "Requests sent and not answered yet.", p->inflight)        \
    X(peer_sent_total, counter, 1, "Requests sent, retries not counted.", p->sent)                 \
    X(peer_retries_total, counter, 1, "Retransmissions of requests.", p->retries)                  \
    X(peer_late_answers_total, counter, 1, "Answers after the call was complete.", p->late)        \
    X(peer_config_differs, gauge, 1, "Whether the peer has a different peers file.",               \
      p->config_differs)                                                                           \
    X(peer_without_key, gauge, 1, "Whether its connection has no key, in a mesh with keys.",       \
      p->without_key)

/* Per-log gauges: name, divisor, help, expression of `log`. */
#define LOG_METRICS(X)                                                                             \
    X(log_leads, 1, "Whether the replica leads the replicated log.",                               \
      strcmp(log->leader, s->name) == 0)                                                           \
    X(log_has_leader, 1, "Whether the replica knows a leader, or one of each shard.",              \
      log->leader[0] != '\0' || (log->shards != 0 && log->shards_leaderless == 0))                 \
    X(log_ready, 1, "Whether the replica votes, counts, has caught up, and knows a leader.",       \
      log->ready)                                                                                  \
    X(log_disk_failed, 1, "Whether the replica cannot use its disk.", log->disk_error != 0)        \
    X(log_members_complete, 1,                                                                     \
      "Whether this replica leads, and the members are those of its peers file.",                  \
      log->change == ZMQNET_CHANGE_COMPLETE)                                                       \
    X(log_term, 1, "The current Raft term.", log->term)                                            \
    X(log_last_index, 1, "The last entry in the log of this replica.", log->last_index)            \
    X(log_commit_index, 1, "The last entry known to be on the disks of a majority.",               \
      log->commit_index)                                                                           \
    X(log_applied_index, 1, "The last entry that this replica has applied.", log->applied_index)   \
    X(log_diverged_index, 1, "The entry at which the state diverged; 0: no divergence.",           \
      log->diverged_index)                                                                         \
    X(log_diverged, 1, "Whether a majority contradicts the state of this replica.", log->diverged) \
    X(log_stopped_index, 1, "The entry that this replica cannot apply; 0: there is none.",         \
      log->stopped_index)                                                                          \
    X(log_stuck_seconds, 1, "For how long a callback has been stuck; 0: none is.", log->stuck_s)   \
    X(log_snapshot_index, 1, "The last entry of the latest snapshot.", log->snapshot_index)        \
    X(log_snapshot_failures, 1, "Snapshots that have failed in a row.", log->snapshot_failures)    \
    X(log_throttled, 1, "Whether this leader slows the writers for a lagging follower.",           \
      log->throttled)                                                                              \
    X(log_one_disk, 1, "Whether acknowledged entries are on the disk of this leader alone.",       \
      log->one_disk)                                                                               \
    X(log_held_queries, 1, "Blocking queries that wait at this replica.", log->held_queries)       \
    X(log_time_ahead_seconds, 1, "At the leader: for how long the time of entries stands still.",  \
      log->time_ahead_s)                                                                           \
    X(log_version, 1, "The version of the program that is in effect.", log->version)               \
    X(log_disk_bytes, 1, "Size of the data directory.", log->disk_bytes)                           \
    X(log_sync_p99_seconds, 1e6, "99th percentile of recent disk sync latency.", log->sync_p99_us)

/* Of sharded logs alone. No metric has a label for the shard: there may be a thousand. */
#define SHARD_METRICS(X)                                                                           \
    X(log_shards, shards, "The number of shards of the log.")                                      \
    X(log_shards_held, shards_held, "Shards that vote at this replica.")                           \
    X(log_shards_led, shards_led, "Shards that this replica leads.")                               \
    X(log_shards_moving, shards_moving,                                                            \
      "Shards whose members are not yet those of the peers file.")                                 \
    X(log_shards_leaderless, shards_leaderless,                                                    \
      "Shards without a leader, as far as this replica has heard.")                                \
    X(log_shards_degraded, shards_degraded, "Shards with too few members that are up and listed.") \
    X(log_shards_impaired, shards_impaired,                                                        \
      "Shards that have stopped, diverged or are impaired at some replica.")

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

static void log_metrics(const zmqnet_status *s, struct zn_text *out)
{
    const struct zmqnet_raft_status *end = s->logs + s->logs_n;
#define LOG_METRIC(metric, unit, help, value)                                                      \
    metadata(out, #metric, "gauge", help);                                                         \
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)                         \
        log_sample(out, #metric, log->name, (double)(value) / (unit));
    LOG_METRICS(LOG_METRIC)
#undef LOG_METRIC
}

static void shard_metrics(const zmqnet_status *s, struct zn_text *out)
{
    const struct zmqnet_raft_status *end = s->logs + s->logs_n;
    bool has_shards = false;
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)
        has_shards |= log->shards != 0;
    if (!has_shards)
        return;
#define SHARD_METRIC(metric, field, help)                                                          \
    metadata(out, #metric, "gauge", help);                                                         \
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++)                         \
        if (log->shards != 0)                                                                      \
            log_sample(out, #metric, log->name, log->field);
    SHARD_METRICS(SHARD_METRIC)
#undef SHARD_METRIC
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
    metadata(out, "log_member_match_index", "gauge",
             "The last entry on a member's disk; 0: not known.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++) {
        for (size_t i = 0; i < log->members_n; i++) {
            member_labels(out, "log_member_match_index", log->name, log->members[i].name);
            zn_text_printf(out, "} %" PRIu64 "\n", log->members[i].match_index);
        }
    }
    metadata(out, "log_member_clock_skew_seconds", "gauge",
             "At the leader: how far a clock is from a majority's; 0: not far.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++) {
        for (size_t i = 0; i < log->members_n; i++) {
            member_labels(out, "log_member_clock_skew_seconds", log->name, log->members[i].name);
            zn_text_printf(out, "} %" PRIu32 "\n", log->members[i].clock_skew_s);
        }
    }
    metadata(out, "log_member_role", "gauge", "What a member does in a log, as a label.");
    for (const struct zmqnet_raft_status *log = s->logs; log < end; log++) {
        for (size_t i = 0; i < log->members_n; i++) {
            member_labels(out, "log_member_role", log->name, log->members[i].name);
            zn_text_printf(out, ",role=\"%s\"} 1\n", zmqnet_role_name(log->members[i].role));
        }
    }
}

/* The same by peer, of the first log alone. */
static void peer_log_metrics(const zmqnet_status *s, struct zn_text *out)
{
    metadata(out, "peer_log_entry", "gauge", "The last entry on the disk of a peer; 0: not known.");
    for (size_t i = 0; i < s->peers_n; i++)
        if (s->peers[i].state != ZMQNET_STATE_SELF)
            zn_text_printf(out, "zmqnet_peer_log_entry{peer=\"%s\"} %" PRIu64 "\n",
                           s->peers[i].name,
                           zn_status_member(s->logs, s->peers[i].name).match_index);
    metadata(out, "peer_log_role", "gauge", "What a peer does in the replicated log, as a label.");
    for (size_t i = 0; i < s->peers_n; i++)
        zn_text_printf(out, "zmqnet_peer_log_role{peer=\"%s\",role=\"%s\"} 1\n", s->peers[i].name,
                       zmqnet_role_name(zn_status_member(s->logs, s->peers[i].name).role));
}

void zn_metrics_text(const zmqnet_status *s, struct zn_text *out)
{
    metadata(out, "build_info", "gauge", "The version of this replica, as a label.");
    zn_text_printf(out, "zmqnet_build_info{version=\"%s\",replica=\"%s\"} 1\n", zmqnet_version(),
                   s->name);
    metadata(out, "uptime_seconds", "gauge", "Time since this replica was started.");
    zn_text_printf(out, "zmqnet_uptime_seconds %.6f\n", (double)s->uptime_us / 1e6);
    metadata(out, "replicas", "gauge", "Replicas in the peers file.");
    zn_text_printf(out, "zmqnet_replicas %zu\n", s->peers_n);
    metadata(out, "replicas_reached", "gauge", "Replicas that are reached, this one counted.");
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
        shard_metrics(s, out);
        member_metrics(s, out);
        peer_log_metrics(s, out);
    }

    for (size_t i = 0; i < s->counters_n; i++) {
        const struct zmqnet_counter *c = &s->counters[i];
        zn_text_printf(out,
                       "# HELP zmqnet_%s_total Count of %s.\n# TYPE zmqnet_%s_total counter\n"
                       "zmqnet_%s_total %" PRIu64 "\n",
                       c->name, zmqnet_counter_text(c->name), c->name, c->name, c->value);
    }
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
    size_t n = strlen(name);
    bool is_counter = n >= 6 && strcmp(name + n - 6, "_total") == 0;
    zn_text_printf(out, "# HELP %s %s\n# TYPE %s %s\n%s %.15g\n", name, number->help, name,
                   is_counter ? "counter" : "gauge", name, number->value);
}
