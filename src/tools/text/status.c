/* SPDX-License-Identifier: MIT */
#include "tools/text/status.h"

#include <stdio.h>
#include <string.h>

#include "mesh/wire/status_fields.h"
#include "tools/text/json.h"

bool zn_status_is_up(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SELF;
}

void zn_status_snapshot_failure(const struct zmqnet_raft_status *log,
                                char text[ZN_SNAPSHOT_FAILURE_MAX])
{
    if (log->snapshot_signal != 0)
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "the snapshot process was killed by signal %u (%s)",
                 log->snapshot_signal, strsignal((int)log->snapshot_signal));
    else if (log->snapshot_error != 0)
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "%s", strerror((int)log->snapshot_error));
    else
        snprintf(text, ZN_SNAPSHOT_FAILURE_MAX, "the state could not be saved");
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

/* Each adds a field of *from to `out`. */
#define JSON(type, number, member, key, ...) JSON_##type(key, from->member);
#define JSON_NUMBER(key, value) zn_json_add(out, "%s:%ju", key, (uintmax_t)(value))
#define JSON_BOOL(key, value) zn_json_add(out, "%s:%hhd", key, value)
#define JSON_NAME(key, value) zn_json_add(out, "%s:%s", key, value)
#define JSON_NAMES JSON_NAME
#define JSON_MAP JSON_NAME
#define JSON_ERRNO(key, value) JSON_NAME(key, (value) != 0 ? strerror((int)(value)) : "")
#define JSON_CHANGE(key, value) JSON_NAME(key, zmqnet_change_text(value))
#define JSON_ROLE(key, value) JSON_NAME(key, zmqnet_role_name(value))
#define JSON_MEMBERS(key, value) members_json(key, value, from->members_n, out)

static void members_json(const char *key, const struct zmqnet_raft_member *members, size_t n,
                         struct zn_text *out)
{
    zn_json_add(out, "%s:[", key);
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_raft_member *from = &members[i];
        zn_json_add(out, "{");
        ZN_MEMBER_FIELDS(JSON)
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]");
}

static void log_json(const struct zmqnet_raft_status *from, struct zn_text *out)
{
    zn_json_add(out, "{");
    ZN_LOG_FIELDS(JSON)
    /* `change` is a sentence for people, which a script should not have to compare. */
    if (from->change == ZMQNET_CHANGE_UNKNOWN)
        zn_json_add(out, "'members_complete':null");
    else
        zn_json_add(out, "'members_complete':%hhd", (bool)(from->change == ZMQNET_CHANGE_COMPLETE));
    zn_json_add(out, "}");
}

static void peer_json(const struct zmqnet_peer_status *p, struct zn_text *out)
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
    zn_json_add(out, "}");
}

void zn_status_json(const zmqnet_status *s, struct zn_text *out)
{
    zn_json_add(out, "'incarnation':'%016jx','uptime_us':%ju,'peers_hash':%s,'peers':[",
                s->incarnation, s->uptime_us, ZN_HASH(s->peers_hash));
    for (size_t i = 0; i < s->peers_n; i++)
        peer_json(&s->peers[i], out);
    zn_json_add(out, "]");
    if (s->unlisted[0] != '\0')
        zn_json_add(out, "'unlisted':%s", s->unlisted);
    zn_json_add(out, "'counters':{");
    for (size_t i = 0; i < s->counters_n; i++)
        zn_json_add(out, "%s:%ju", s->counters[i].name, s->counters[i].value);
    zn_json_add(out, "},'logs':[");
    for (size_t i = 0; i < s->logs_n; i++)
        log_json(&s->logs[i], out);
    zn_json_add(out, "]");
}
