/* SPDX-License-Identifier: MIT */
#include "tools/text/status.h"

#include <string.h>

#include "tools/text/json.h"

const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status)
{
    for (size_t i = 0; i < status->logs_n; i++)
        if (!status->logs[i].ready)
            return &status->logs[i];
    return NULL;
}

/* Each adds a field of *from to `out`. */
#define JSON(type, number, member, key, ...) JSON_##type(key, from->member);
#define JSON_NUMBER(key, value) zn_json_add(out, "%s:%ju", key, (uintmax_t)(value))
#define JSON_BOOL(key, value) zn_json_add(out, "%s:%hhd", key, value)
#define JSON_NAME(key, value) zn_json_add(out, "%s:%s", key, value)
#define JSON_NAMES JSON_NAME
#define JSON_LONG_TEXT JSON_NAME
#define JSON_ERRNO(key, value) JSON_NAME(key, (value) != 0 ? strerror((int)(value)) : "")
#define JSON_CHANGE(key, value) JSON_NAME(key, zmqnet_change_text(value))
#define JSON_ROLE(key, value) JSON_NAME(key, zmqnet_role_name(value))
#define JSON_CONDITION(key, value) JSON_NAME(key, zmqnet_condition_name(value))
#define JSON_MEMBERS(key, value) members_json(key, value, from->members_n, out)
#define JSON_FUNCTIONS(key, value) functions_json(key, value, from->functions_n, out)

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

static void functions_json(const char *key, const struct zmqnet_function_status *functions,
                           size_t n, struct zn_text *out)
{
    zn_json_add(out, "%s:[", key);
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_function_status *from = &functions[i];
        zn_json_add(out, "{");
        ZN_FUNCTION_FIELDS(JSON)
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

void zn_services_json(const zmqnet_health *health, struct zn_text *out)
{
    zn_json_add(out, "'replicas':[");
    for (size_t i = 0; i < health->members_n; i++) {
        const zmqnet_status *s = zmqnet_health_member(health, i)->status;
        if (s == NULL)
            continue;
        zn_json_add(out, "{'name':%s,'incarnation':'%016jx','uptime_us':%ju,'services':[", s->name,
                    s->incarnation, s->uptime_us);
        for (size_t k = 0; k < s->logs_n; k++) {
            const struct zmqnet_raft_status *log = &s->logs[k];
            if (!log->uses_core)
                continue;
            zn_json_add(out, "{'name':%s,'leader':%s,'paused':%hhd", log->name, log->leader,
                        log->paused);
            functions_json("functions", log->functions, log->functions_n, out);
            zn_json_add(out, "}");
        }
        zn_json_add(out, "]}");
    }
    zn_json_add(out, "]");
}

void zn_health_json(const zmqnet_health *health, struct zn_text *out)
{
    zn_json_add(out, "'verdict':%s,'summary':%s,'needs_person':%hhd,'may_fail':%u,'members':[",
                zmqnet_verdict_name(health->verdict), health->summary, health->needs_person,
                health->may_fail_n);
    for (size_t i = 0; i < health->members_n; i++) {
        const struct zmqnet_member *m = zmqnet_health_member(health, i);
        zn_json_add(out, "{'name':%s,'role':%s,'is_up':%hhd,'is_ready':%hhd,'is_leader':%hhd}",
                    m->name, zmqnet_role_name(m->role), m->is_up, m->is_ready, m->is_leader);
    }
    zn_json_add(out, "],'problems':[");
    for (size_t i = 0; i < health->problems_n; i++) {
        const struct zmqnet_problem *p = zmqnet_health_problem(health, i);
        zn_json_add(out, "{'code':%s,'machine':%s,'log':%s,'needs_person':%hhd,'text':%s",
                    zmqnet_problem_name(p->code), p->machine, p->log, p->needs_person, p->text);
        zn_json_add(out, "'remedy':%s,'action':%s,'fallback':%s}", p->remedy,
                    zmqnet_action_name(p->action), zmqnet_action_name(p->fallback));
    }
    zn_json_add(out, "]");
}
