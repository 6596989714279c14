/* SPDX-License-Identifier: MIT */
#include "format/status.h"

#include <stdio.h>
#include <string.h>

#include "format/json.h"

bool zn_status_is_up(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SELF;
}

void zn_status_snapshot_failure(const struct zmqnet_raft_status *log,
                                char text[ZN_SNAPSHOT_FAILURE_MAX])
{
    if (log->snapshot_signal != 0)
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "`save` was killed by signal %u (%s)",
                 log->snapshot_signal, strsignal((int)log->snapshot_signal));
    else if (log->snapshot_error != 0)
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "%s", strerror((int)log->snapshot_error));
    else
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "the program has not saved its state");
}

size_t zn_status_reached(const zmqnet_status *status)
{
    size_t n = 0;
    for (size_t i = 0; i < status->peers_n; i++)
        n += zn_status_is_up(status->peers[i].state);
    return n;
}

const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status)
{
    for (size_t i = 0; i < status->logs_n; i++)
        if (!status->logs[i].ready)
            return &status->logs[i];
    return NULL;
}

struct zmqnet_raft_member zn_status_member(const struct zmqnet_raft_status *log, const char *name)
{
    for (size_t i = 0; i < log->members_n; i++)
        if (strcmp(log->members[i].name, name) == 0)
            return log->members[i];
    return (struct zmqnet_raft_member){.name = name, .role = ZMQNET_ROLE_NONE};
}

static void member_json(struct zmqnet_raft_member member, struct zn_text *out)
{
    zn_json_add(out, "'match_index':%ju,'role':%s", member.match_index,
                zmqnet_role_name(member.role));
    if (member.role == ZMQNET_ROLE_LEARNER)
        zn_json_add(out, "'catch_up_percent':%u,'catch_up_eta_s':%u", member.catch_up_percent,
                    member.catch_up_eta_s);
    if (member.clock_skew_s != 0)
        zn_json_add(out, "'clock_skew_s':%u", member.clock_skew_s);
}

static void shards_json(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    zn_json_add(out,
                "'shards':%u,'shards_held':%u,'shards_led':%u,'shards_moving':%u,"
                "'shards_leaderless':%u,'shards_degraded':%u,'shards_impaired':%u",
                log->shards, log->shards_held, log->shards_led, log->shards_moving,
                log->shards_leaderless, log->shards_degraded, log->shards_impaired);
    zn_json_add(out, "'leaderless':%s,'degraded':%s,'impaired':%s", log->leaderless, log->degraded,
                log->impaired);
}

static void log_json(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    zn_json_add(out, "{");
    if (log->name[0] != '\0')
        zn_json_add(out, "'name':%s", log->name);
    zn_json_add(out,
                "'leader':%s,'term':%ju,'last_index':%ju,'commit_index':%ju,'applied_index':%ju,"
                "'disk_bytes':%ju,'sync_p99_us':%u,'ready':%hhd,'recovering':%hhd",
                log->leader, log->term, log->last_index, log->commit_index, log->applied_index,
                log->disk_bytes, log->sync_p99_us, log->ready, log->recovering);
    if (log->change != ZMQNET_CHANGE_UNKNOWN)
        zn_json_add(out, "'members_complete':%hhd", (bool)(log->change == ZMQNET_CHANGE_COMPLETE));
    if (log->changing[0] != '\0')
        zn_json_add(out, "'changing':%s,'cause':%s", log->changing,
                    zmqnet_change_text(log->change));
    if (log->absent[0] != '\0')
        zn_json_add(out, "'absent':%s", log->absent);
    if (log->diverged_index != 0)
        zn_json_add(out, "'diverged_index':%ju,'diverged':%hhd", log->diverged_index,
                    log->diverged);
    if (log->replay_diverged_to != 0)
        zn_json_add(out, "'replay_diverged_to':%ju", log->replay_diverged_to);
    if (log->disk_error != 0)
        zn_json_add(out, "'disk_error':%s", strerror((int)log->disk_error));
    if (log->witness_index > 0)
        zn_json_add(out, "'witness_index':%ju", log->witness_index);
    if (log->stopped_index != 0)
        zn_json_add(out, "'stopped_index':%ju", log->stopped_index);
    zn_json_add(out, "'program':%s,'version':%u,'announced_version':%u", log->program, log->version,
                log->announced_version);
    if (log->outdated[0] != '\0')
        zn_json_add(out, "'outdated':%s", log->outdated);
    if (log->stuck[0] != '\0')
        zn_json_add(out, "'stuck':%s,'stuck_s':%u", log->stuck, log->stuck_s);
    if (log->lagging[0] != '\0')
        zn_json_add(out, "'lagging':%s,'throttled':%hhd", log->lagging, log->throttled);
    if (log->held_queries != 0)
        zn_json_add(out, "'held_queries':%u", log->held_queries);
    if (log->one_disk)
        zn_json_add(out, "'one_disk':%hhd", log->one_disk);
    if (log->time_ahead_s != 0)
        zn_json_add(out, "'time_ahead_s':%u", log->time_ahead_s);
    if (log->snapshot_index != 0)
        zn_json_add(out, "'snapshot_index':%ju", log->snapshot_index);
    if (log->snapshot_failures != 0) {
        char why[ZN_SNAPSHOT_FAILURE_MAX];
        zn_status_snapshot_failure(log, why);
        zn_json_add(out, "'snapshot_failures':%u,'snapshot_error':%s", log->snapshot_failures, why);
    }
    if (log->shards != 0)
        shards_json(log, out);
    zn_json_add(out, "'members':[");
    for (size_t i = 0; i < log->members_n; i++) {
        zn_json_add(out, "{'name':%s", log->members[i].name);
        member_json(log->members[i], out);
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]}");
}

/* A peer repeats its row of the first log, which may be NULL. */
static void peer_json(const struct zmqnet_peer_status *p,
                      const struct zmqnet_raft_status *first_log, struct zn_text *out)
{
    zn_json_add(out, "{'name':%s,'endpoint':%s,'state':%s,'since_us':%ju", p->name, p->endpoint,
                zmqnet_state_name(p->state), p->since_us);
    if (p->cause != ZMQNET_CAUSE_NONE)
        zn_json_add(out, "'cause':%s", zmqnet_cause_text(p->cause));
    zn_json_add(out, "'rtt_us':%u,'queue_messages':%ju,'queue_bytes':%ju,'inflight':%ju", p->rtt_us,
                p->queue_messages, p->queue_bytes, p->inflight);
    zn_json_add(out,
                "'sent':%ju,'acked':%ju,'refused':%ju,'unknown':%ju,'never_sent':%ju,'retries':%ju,"
                "'late':%ju,'config_differs':%hhd,'without_key':%hhd",
                p->sent, p->acked, p->refused, p->unknown, p->never_sent, p->retries, p->late,
                p->config_differs, p->without_key);
    if (first_log != NULL)
        member_json(zn_status_member(first_log, p->name), out);
    zn_json_add(out, "}");
}

void zn_status_json(const zmqnet_status *s, struct zn_text *out)
{
    zn_json_add(out, "'incarnation':'%016jx','uptime_us':%ju,'peers_hash':%s,'peers':[",
                s->incarnation, s->uptime_us, ZN_HASH(s->peers_hash));
    for (size_t i = 0; i < s->peers_n; i++)
        peer_json(&s->peers[i], s->logs_n > 0 ? s->logs : NULL, out);
    zn_json_add(out, "]");
    if (s->unlisted[0] != '\0')
        zn_json_add(out, "'unlisted':%s", s->unlisted);
    zn_json_add(out, "'counters':{");
    for (size_t i = 0; i < s->counters_n; i++)
        zn_json_add(out, "%s:%ju", s->counters[i].name, s->counters[i].value);
    zn_json_add(out, "}");
    if (s->logs_n > 0)
        zn_json_add(out, "'log':");
    for (size_t i = 0; i < s->logs_n; i++) {
        if (i == 1)
            zn_json_add(out, "'logs':[");
        log_json(&s->logs[i], out);
    }
    if (s->logs_n > 1)
        zn_json_add(out, "]");
}
