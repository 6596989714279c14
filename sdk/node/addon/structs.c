/* SPDX-License-Identifier: MIT */
#include "structs.h"

#include <inttypes.h>
#include <string.h>

#include "addon.h"
#include "mesh/peers/peers.h"
#include "mesh/wire/status_fields.h"
#include "tools/text/problem.h"

#define ID_TEXT_MAX 64 /* also of a retry token */

/* ---- ids and vocabularies ---- */

static napi_value js_id(napi_env env, struct zmqnet_id id)
{
    char text[ID_TEXT_MAX] = "";
    char *start = text + sizeof text - 1; /* it is written backwards */
    do {
        *--start = (char)('0' + id.seq % 10);
        id.seq /= 10;
    } while (id.seq > 0);
    *--start = '-';
    start -= JS_HEX_DIGITS;
    js_write_hex(start, id.origin);
    return js_text(env, start);
}

static napi_value js_retry_token(napi_env env, struct zmqnet_retry_token retry_token)
{
    char text[ID_TEXT_MAX];
    snprintf(text, sizeof text, "%016" PRIx64 "-%" PRIu64 "-%" PRIu64, retry_token.id.origin,
             retry_token.id.seq, retry_token.since);
    return js_text(env, text);
}

struct zmqnet_retry_token js_to_retry_token(napi_env env, napi_value value)
{
    struct zmqnet_retry_token retry_token = {0};
    const char *text = JS_TO_TEXT(env, value);
    if (text)
        sscanf(text, "%" SCNx64 "-%" SCNu64 "-%" SCNu64, &retry_token.id.origin,
               &retry_token.id.seq, &retry_token.since);
    return retry_token;
}

/* A retry token begins with its id. */
struct zmqnet_id js_to_id(napi_env env, napi_value value)
{
    return js_to_retry_token(env, value).id;
}

#define NAME_OF(name, value, text)                                                                 \
    case value: return #name;

static const char *cause_name(int cause)
{
    switch (cause) {
        ZMQNET_CAUSES(NAME_OF)
    default: return "?"; /* from a peer of a later version */
    }
}

static const char *change_name(int change)
{
    switch (change) {
        ZMQNET_CHANGES(NAME_OF)
    default: return "?";
    }
}

void js_set_cause(napi_env env, napi_value object, enum zmqnet_cause cause)
{
    js_set(env, object, "cause", js_text(env, cause_name((int)cause)));
    js_set(env, object, "why", js_text(env, zmqnet_cause_text(cause)));
}

napi_value addon_is_outage(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const char *given = JS_TO_TEXT(env, arguments.at[1]);
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
#define MATCH(name, value, text)                                                                   \
    if (given && strcmp(given, #name) == 0)                                                        \
        cause = value;
    ZMQNET_CAUSES(MATCH)
#undef MATCH
    return js_bool(env, zn_problem_is_outage(js_to_int(env, arguments.at[0]), cause));
}

napi_value js_errors(napi_env env)
{
#define VALUE_OF(name, value, text) value,
    static const int codes[] = {ZMQNET_ERRORS(VALUE_OF)};
    napi_value errors = js_object(env);
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        napi_value error = js_object(env);
        js_set(env, error, "name", js_text(env, zmqnet_error_name(codes[i])));
        js_set(env, error, "text", js_text(env, zmqnet_error_text(codes[i])));
        napi_set_property(env, errors, js_number(env, codes[i]), error);
    }
    return errors;
}

/* ---- the peers file ---- */

static napi_value js_replica(napi_env env, const struct zmqnet_replica *replica,
                             enum zmqnet_role role)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, replica->name));
    js_set(env, o, "endpoint", js_text(env, replica->endpoint));
    js_set(env, o, "host", js_text(env, replica->host));
    js_set(env, o, "port", js_number(env, replica->port));
    js_set(env, o, "pid", js_number(env, (double)replica->pid));
    js_set(env, o, "role", js_text(env, zmqnet_role_name(role)));
    js_set(env, o, "lead", js_number(env, replica->lead));
    js_set(env, o, "zone", js_text(env, replica->zone));
    return o;
}

static napi_value js_key_owner(napi_env env, const struct zmqnet_key_owner *owner)
{
    napi_value o = js_object(env);
    napi_value keys = js_array(env);
    for (size_t i = 0; i < ZMQNET_KEYS_MAX && owner->keys[i][0] != '\0'; i++)
        js_set_at(env, keys, i, js_text(env, owner->keys[i]));
    js_set(env, o, "name", js_text(env, owner->name));
    if (owner->may != ZMQNET_RIGHT_NONE)
        js_set(env, o, "may", js_text(env, zmqnet_right_name(owner->may)));
    js_set(env, o, "keys", keys);
    return o;
}

napi_value js_peers(napi_env env, const zmqnet_peers *peers, const char *log)
{
    static const char *const securities[] = {
        [ZMQNET_SECURITY_NONE] = "none",
        [ZMQNET_SECURITY_MOVING] = "moving",
        [ZMQNET_SECURITY_REQUIRED] = "required",
    };
    napi_value replicas = js_array(env);
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++) {
        const struct zmqnet_replica *replica = zmqnet_peers_get(peers, i);
        enum zmqnet_role role = log ? zmqnet_peers_role(peers, log, replica->name) : replica->role;
        js_set_at(env, replicas, i, js_replica(env, replica, role));
    }
    napi_value owners = js_array(env);
    struct zmqnet_key_owner owner;
    for (size_t i = 0; zmqnet_peers_owner(peers, i, &owner, sizeof owner); i++)
        js_set_at(env, owners, i, js_key_owner(env, &owner));

    napi_value o = js_object(env);
    js_set(env, o, "mesh", js_text(env, zmqnet_peers_mesh(peers)));
    js_set(env, o, "security", js_text(env, securities[zmqnet_peers_security(peers)]));
    js_set(env, o, "isManaged", js_bool(env, peers->managed.is_on));
    js_set(env, o, "hash", js_hex(env, zmqnet_peers_hash(peers)));
    js_set(env, o, "keysHash", js_hex(env, zmqnet_peers_keys_hash(peers)));
    js_set(env, o, "shards", js_number(env, zmqnet_peers_shards(peers, log)));
    js_set(env, o, "replicas", replicas);
    js_set(env, o, "owners", owners);
    return o;
}

/* ---- messages and results ---- */

napi_value js_delivery(napi_env env, const struct zmqnet_delivery *delivery)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, delivery->name));
    js_set(env, o, "outcome", js_text(env, zmqnet_outcome_name(delivery->outcome)));
    js_set(env, o, "rttUs", js_number(env, delivery->rtt_us));
    js_set(env, o, "code", js_number(env, delivery->code));
    js_set_cause(env, o, delivery->cause);
    js_set(env, o, "reply", js_bytes(env, delivery->reply, delivery->reply_bytes));
    return o;
}

napi_value js_receipt(napi_env env, const zmqnet_receipt *receipt)
{
    napi_value deliveries = js_array(env);
    for (size_t i = 0; i < receipt->deliveries_n; i++)
        js_set_at(env, deliveries, i, js_delivery(env, zmqnet_receipt_delivery(receipt, i)));
    napi_value o = js_object(env);
    js_set(env, o, "status", js_number(env, receipt->status));
    js_set_cause(env, o, receipt->cause);
    js_set(env, o, "id", js_id(env, receipt->id));
    js_set(env, o, "via", js_text(env, receipt->via));
    js_set(env, o, "need", js_number(env, receipt->need));
    js_set(env, o, "have", js_number(env, receipt->have));
    js_set(env, o, "of", js_number(env, receipt->of));
    js_set(env, o, "elapsedUs", js_count(env, receipt->elapsed_us));
    js_set(env, o, "attempts", js_number(env, receipt->attempts));
    js_set(env, o, "peersHash", js_hex(env, receipt->peers_hash));
    js_set(env, o, "configDiffers", js_bool(env, receipt->config_differs));
    js_set(env, o, "deliveries", deliveries);
    return o;
}

napi_value js_result(napi_env env, const zmqnet_result *result)
{
    napi_value o = JS_CREATE(env, JS_RESULT, js_number(env, result->status),
                             js_text(env, cause_name((int)result->cause)),
                             js_text(env, zmqnet_cause_text(result->cause)), js_id(env, result->id),
                             js_count(env, result->index), js_number(env, result->code),
                             js_bytes(env, result->reply, result->reply_bytes));
    if (result->retry_token.id.origin != 0)
        js_set(env, o, "retryToken", js_retry_token(env, result->retry_token));
    if (result->hash != 0)
        js_set(env, o, "hash", js_hex(env, result->hash));
    return o;
}

napi_value js_message(napi_env env, const struct zmqnet_message *message)
{
    bool is_of_replica = message->sender == ZMQNET_SENDER_REPLICA;
    napi_value o = js_object(env);
    js_set(env, o, "origin", js_text(env, message->from));
    js_set(env, o, "sender", js_text(env, is_of_replica ? "replica" : "client"));
    js_set(env, o, "id", js_id(env, message->id));
    js_set(env, o, "body", js_bytes(env, message->body, message->body_bytes));
    js_set(env, o, "token", js_bigint(env, message->token));
    return o;
}

napi_value js_peer_event(napi_env env, const struct zmqnet_event *event)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, event->peer));
    js_set(env, o, "state", js_text(env, zmqnet_state_name(event->state)));
    js_set_cause(env, o, event->cause);
    return o;
}

/* ---- what the callbacks of a log get ---- */

napi_value js_entry(napi_env env, const struct zmqnet_entry *entry)
{
    return JS_CREATE(env, JS_ENTRY, js_count(env, entry->index), js_id(env, entry->id),
                     js_bytes(env, entry->body, entry->body_bytes), js_count(env, entry->term),
                     js_hex(env, entry->log_id), js_number(env, entry->version),
                     js_count(env, entry->time_us));
}

napi_value js_query(napi_env env, const struct zmqnet_query *query)
{
    napi_value o = js_object(env);
    js_set(env, o, "body", js_bytes(env, query->body, query->body_bytes));
    js_set(env, o, "token", js_bigint(env, query->token));
    js_set(env, o, "version", js_number(env, query->version));
    js_set(env, o, "authority", js_number(env, query->authority));
    return o;
}

napi_value js_snapshot(napi_env env, const struct zmqnet_snapshot *snapshot)
{
    napi_value o = js_object(env);
    js_set(env, o, "index", js_count(env, snapshot->index));
    js_set(env, o, "logId", js_hex(env, snapshot->log_id));
    js_set(env, o, "version", js_number(env, snapshot->version));
    return o;
}

napi_value js_log_event(napi_env env, const struct zmqnet_raft_event *event)
{
    napi_value o = js_object(env);
    js_set(env, o, "kind", js_text(env, zmqnet_raft_event_name(event->kind)));
    js_set(env, o, "fatal", js_bool(env, event->fatal));
    js_set(env, o, "index", js_count(env, event->index));
    js_set(env, o, "text", js_text(env, event->text));
    js_set(env, o, "log", js_text(env, event->log));
    return o;
}

napi_value js_shard(napi_env env, const struct zmqnet_shard *shard)
{
    napi_value o = js_object(env);
    js_set(env, o, "number", js_number(env, shard->number));
    js_set(env, o, "count", js_number(env, shard->count));
    js_set(env, o, "name", js_text(env, shard->name));
    js_set(env, o, "hasLeft", js_bool(env, shard->has_left));
    return o;
}

/* ---- status ---- */

static napi_value js_peer_status(napi_env env, const struct zmqnet_peer_status *peer)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, peer->name));
    js_set(env, o, "endpoint", js_text(env, peer->endpoint));
    js_set(env, o, "state", js_text(env, zmqnet_state_name(peer->state)));
    js_set(env, o, "sinceUs", js_count(env, peer->since_us));
    js_set_cause(env, o, peer->cause);
    js_set(env, o, "rttUs", js_number(env, peer->rtt_us));
    js_set(env, o, "queueMessages", js_count(env, peer->queue_messages));
    js_set(env, o, "queueBytes", js_count(env, peer->queue_bytes));
    js_set(env, o, "inflight", js_count(env, peer->inflight));
    js_set(env, o, "sent", js_count(env, peer->sent));
    js_set(env, o, "acked", js_count(env, peer->acked));
    js_set(env, o, "refused", js_count(env, peer->refused));
    js_set(env, o, "unknown", js_count(env, peer->unknown));
    js_set(env, o, "neverSent", js_count(env, peer->never_sent));
    js_set(env, o, "retries", js_count(env, peer->retries));
    js_set(env, o, "late", js_count(env, peer->late));
    js_set(env, o, "configDiffers", js_bool(env, peer->config_differs));
    js_set(env, o, "withoutKey", js_bool(env, peer->without_key));
    return o;
}

static napi_value js_counter(napi_env env, const struct zmqnet_counter *counter)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, counter->name));
    js_set(env, o, "value", js_count(env, counter->value));
    js_set(env, o, "text", js_text(env, zmqnet_counter_text(counter->name)));
    return o;
}

static napi_value js_heard(napi_env env, const struct zmqnet_heard *heard, size_t peers_n)
{
    napi_value connections = js_array(env);
    for (size_t i = 0; i < peers_n; i++) {
        const struct zmqnet_connection *connection = &heard->connections[i];
        napi_value o = js_object(env);
        js_set(env, o, "state", js_text(env, zmqnet_state_name(connection->state)));
        js_set_cause(env, o, connection->cause);
        js_set_at(env, connections, i, o);
    }
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, heard->name));
    js_set(env, o, "ageUs", js_count(env, heard->age_us));
    js_set(env, o, "connections", connections);
    return o;
}

static napi_value js_step(napi_env env, const struct zmqnet_step *step, const zmqnet_status *status)
{
    const struct zmqnet_peer_status *peer =
        step->peer >= 0 ? zmqnet_status_peer(status, (size_t)step->peer) : NULL;
    napi_value o = js_object(env);
    js_set(env, o, "kind", js_text(env, zmqnet_step_name(step->kind)));
    js_set(env, o, "peer", js_text(env, peer ? peer->name : ""));
    js_set(env, o, "ageUs", js_count(env, step->age_us));
    js_set(env, o, "tookUs", js_number(env, step->took_us));
    if (step->outcome != 0)
        js_set(env, o, "outcome", js_text(env, zmqnet_outcome_name(step->outcome)));
    js_set_cause(env, o, step->cause);
    js_set(env, o, "code", js_number(env, step->code));
    return o;
}

/* Sets `lastIndex` for the key `last_index`. */
static void set_camel_case(napi_env env, napi_value object, const char *member, napi_value value)
{
    char name[64];
    size_t n = 0;
    for (const char *at = member; *at != '\0' && n < sizeof name - 1; at++) {
        if (*at == '_')
            continue;
        bool begins_word = at > member && at[-1] == '_';
        name[n++] = (char)(begins_word ? *at - 'a' + 'A' : *at);
    }
    name[n] = '\0';
    js_set(env, object, name, value);
}

/* Sets a field of *from in the object `o`. */
#define SET_FIELD(type, number, member, key, ...)                                                  \
    set_camel_case(env, o, key, FROM_##type(from->member));
#define FROM_NUMBER(value) js_count(env, value)
#define FROM_ERRNO FROM_NUMBER
#define FROM_BOOL(value) js_bool(env, value)
#define FROM_NAME(value) js_text(env, value)
#define FROM_NAMES FROM_NAME
#define FROM_LONG_TEXT FROM_NAME
#define FROM_CHANGE(value) js_text(env, change_name((int)(value)))
#define FROM_ROLE(value) js_text(env, zmqnet_role_name(value))
#define FROM_CONDITION(value) js_text(env, zmqnet_condition_name(value))
#define FROM_MEMBERS(value) js_members(env, from)
#define FROM_FUNCTIONS(value) js_functions(env, from)

static napi_value js_functions(napi_env env, const struct zmqnet_raft_status *log)
{
    napi_value functions = js_array(env);
    for (size_t i = 0; i < log->functions_n; i++) {
        const struct zmqnet_function_status *from = &log->functions[i];
        napi_value o = js_object(env);
        ZN_FUNCTION_FIELDS(SET_FIELD)
        js_set_at(env, functions, i, o);
    }
    return functions;
}

static napi_value js_members(napi_env env, const struct zmqnet_raft_status *log)
{
    napi_value members = js_array(env);
    for (size_t i = 0; i < log->members_n; i++) {
        const struct zmqnet_raft_member *from = zmqnet_raft_status_member(log, i);
        napi_value o = js_object(env);
        ZN_MEMBER_FIELDS(SET_FIELD)
        js_set_at(env, members, i, o);
    }
    return members;
}

napi_value js_log_status(napi_env env, const struct zmqnet_raft_status *from)
{
    napi_value o = js_object(env);
    ZN_LOG_FIELDS(SET_FIELD)
    js_set(env, o, "changeText", js_text(env, zmqnet_change_text(from->change)));
    return o;
}

napi_value js_status(napi_env env, const zmqnet_status *status)
{
    napi_value peers = js_array(env);
    for (size_t i = 0; i < status->peers_n; i++)
        js_set_at(env, peers, i, js_peer_status(env, zmqnet_status_peer(status, i)));
    napi_value counters = js_array(env);
    for (size_t i = 0; i < status->counters_n; i++)
        js_set_at(env, counters, i, js_counter(env, zmqnet_status_counter(status, i)));
    napi_value heard = js_array(env);
    for (size_t i = 0; i < status->heard_n; i++)
        js_set_at(env, heard, i, js_heard(env, zmqnet_status_heard(status, i), status->peers_n));
    napi_value logs = js_array(env);
    for (size_t i = 0; i < status->logs_n; i++)
        js_set_at(env, logs, i, js_log_status(env, zmqnet_status_log(status, i)));
    napi_value steps = js_array(env);
    for (size_t i = 0; i < status->steps_n; i++)
        js_set_at(env, steps, i, js_step(env, zmqnet_status_step(status, i), status));

    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, status->name));
    js_set(env, o, "incarnation", js_hex(env, status->incarnation));
    js_set(env, o, "uptimeUs", js_count(env, status->uptime_us));
    js_set(env, o, "peersHash", js_hex(env, status->peers_hash));
    js_set(env, o, "keysHash", js_hex(env, status->keys_hash));
    js_set(env, o, "unlisted", js_text(env, status->unlisted));
    js_set(env, o, "peers", peers);
    js_set(env, o, "counters", counters);
    js_set(env, o, "heard", heard);
    js_set(env, o, "logs", logs);
    js_set(env, o, "steps", steps);
    js_set(env, o, "stepsAgeUs", js_count(env, status->steps_age_us));
    js_set(env, o, "clusterProblemCode", js_count(env, status->cluster_problem_code));
    js_set(env, o, "clusterProblem", js_text(env, status->cluster_problem));
    js_set(env, o, "clusterCondition",
           js_text(env, zmqnet_condition_name(status->cluster_condition)));
    js_set(env, o, "clusterConditionS", js_count(env, status->cluster_condition_s));
    return o;
}

static napi_value js_timing(napi_env env, const struct zmqnet_timing *timing)
{
    napi_value counts = js_array(env);
    napi_value bounds = js_array(env);
    for (size_t i = 0; i < ZMQNET_TIMING_BUCKETS; i++)
        js_set_at(env, counts, i, js_count(env, timing->counts[i]));
    for (size_t i = 0; i < ZMQNET_TIMING_BUCKETS - 1; i++)
        js_set_at(env, bounds, i, js_count(env, ZMQNET_TIMING_BOUND_US(i)));
    napi_value o = js_object(env);
    js_set(env, o, "counts", counts);
    js_set(env, o, "boundsUs", bounds);
    js_set(env, o, "sumUs", js_count(env, timing->sum_us));
    return o;
}

napi_value js_timings(napi_env env, const struct zmqnet_raft_timings *timings)
{
    napi_value o = js_object(env);
    js_set(env, o, "commit", js_timing(env, &timings->commit));
    js_set(env, o, "fsync", js_timing(env, &timings->fsync));
    js_set(env, o, "apply", js_timing(env, &timings->apply));
    js_set(env, o, "snapshot", js_timing(env, &timings->snapshot));
    return o;
}

/* ---- health ---- */

static napi_value js_machine(napi_env env, const struct zmqnet_member *member)
{
    napi_value o = js_object(env);
    js_set(env, o, "name", js_text(env, member->name));
    js_set(env, o, "role", js_text(env, zmqnet_role_name(member->role)));
    js_set(env, o, "isUp", js_bool(env, member->is_up));
    js_set(env, o, "isReady", js_bool(env, member->is_ready));
    js_set(env, o, "isLeader", js_bool(env, member->is_leader));
    return o;
}

static napi_value js_problem(napi_env env, const struct zmqnet_problem *problem)
{
    napi_value o = js_object(env);
    js_set(env, o, "code", js_text(env, zmqnet_problem_name(problem->code)));
    js_set(env, o, "machine", js_text(env, problem->machine));
    js_set(env, o, "log", js_text(env, problem->log));
    js_set(env, o, "needsPerson", js_bool(env, problem->needs_person));
    js_set(env, o, "text", js_text(env, problem->text));
    js_set(env, o, "remedy", js_text(env, problem->remedy));
    js_set(env, o, "action", js_text(env, zmqnet_action_name(problem->action)));
    js_set(env, o, "fallback", js_text(env, zmqnet_action_name(problem->fallback)));
    return o;
}

napi_value js_health(napi_env env, const zmqnet_health *health)
{
    napi_value members = js_array(env);
    for (size_t i = 0; i < health->members_n; i++)
        js_set_at(env, members, i, js_machine(env, zmqnet_health_member(health, i)));
    napi_value problems = js_array(env);
    for (size_t i = 0; i < health->problems_n; i++)
        js_set_at(env, problems, i, js_problem(env, zmqnet_health_problem(health, i)));
    napi_value o = js_object(env);
    js_set(env, o, "verdict", js_text(env, zmqnet_verdict_name(health->verdict)));
    js_set(env, o, "summary", js_text(env, health->summary));
    js_set(env, o, "needsPerson", js_bool(env, health->needs_person));
    js_set(env, o, "mayFail", js_number(env, health->may_fail_n));
    js_set(env, o, "members", members);
    js_set(env, o, "problems", problems);
    return o;
}
