/* SPDX-License-Identifier: MIT */
#include "native.h"

#include "mesh/wire/status_fields.h"

#define VALUE(value)                                                                               \
    _Generic((value), bool: PyBool_FromLong, const char *: py_text, int: PyLong_FromLong,          \
             int64_t: PyLong_FromLongLong, default: PyLong_FromUnsignedLongLong)(value)

/* These fill the local variable `fields` from the struct at `from`. */
#define PUT(key, value) py_put(&fields, key, value)
#define MEMBER(name) PUT(#name, VALUE(from->name))
#define WHY() PUT("why", py_text(zmqnet_cause_text(from->cause)))

/* A list with the conversion of each element of an array. */
#define PUT_LIST(key, convert, accessor, n)                                                        \
    do {                                                                                           \
        PyObject *list = PyList_New(0);                                                            \
        for (size_t i = 0; i < (n); i++)                                                           \
            py_append(&list, convert(accessor(from, i)));                                          \
        PUT(key, list);                                                                            \
    } while (0)

/* The value 0 means that there is no state or outcome. */
static PyObject *state_name(enum zmqnet_state state)
{
    return py_text(state != 0 ? zmqnet_state_name(state) : "");
}

static PyObject *outcome_name(enum zmqnet_outcome outcome)
{
    return py_text(outcome != 0 ? zmqnet_outcome_name(outcome) : "");
}

/* ---- calls and callbacks ---- */

PyObject *py_delivery(const struct zmqnet_delivery *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(name);
    PUT("outcome", py_text(zmqnet_outcome_name(from->outcome)));
    MEMBER(rtt_us);
    MEMBER(code);
    WHY();
    PUT("reply", py_bytes(from->reply, from->reply_bytes));
    return fields;
}

PyObject *py_receipt(const zmqnet_receipt *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(status);
    PUT("id", py_id(from->id));
    MEMBER(via);
    WHY();
    MEMBER(need);
    MEMBER(have);
    MEMBER(of);
    MEMBER(elapsed_us);
    MEMBER(attempts);
    MEMBER(peers_hash);
    MEMBER(config_differs);
    PUT_LIST("deliveries", py_delivery, zmqnet_receipt_delivery, from->deliveries_n);
    return fields;
}

PyObject *py_result(const zmqnet_result *from)
{
    bool has_token = from->status == ZMQNET_EUNKNOWN && from->retry_token.since != 0;
    return Py_BuildValue("iNKiNNNK", from->status, py_id(from->id), (unsigned long long)from->index,
                         from->code, py_bytes(from->reply, from->reply_bytes),
                         py_text(zmqnet_cause_text(from->cause)),
                         py_bytes(&from->retry_token, has_token ? sizeof from->retry_token : 0),
                         (unsigned long long)from->hash);
}

PyObject *py_message(const struct zmqnet_message *from)
{
    return Py_BuildValue("NNNN", py_text(from->from), py_bytes(from->body, from->body_bytes),
                         py_id(from->id), PyBool_FromLong(from->sender == ZMQNET_SENDER_CLIENT));
}

PyObject *py_entry(const struct zmqnet_entry *from)
{
    return Py_BuildValue("NNNNNNN", VALUE(from->index), py_id(from->id),
                         py_bytes(from->body, from->body_bytes), VALUE(from->term),
                         VALUE(from->log_id), VALUE(from->version), VALUE(from->time_us));
}

PyObject *py_event(const struct zmqnet_event *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(peer);
    PUT("state", state_name(from->state));
    WHY();
    PUT("clash", PyBool_FromLong(from->code == ZMQNET_ECLASH));
    return fields;
}

PyObject *py_log_event(const struct zmqnet_raft_event *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(log);
    PUT("kind", py_text(zmqnet_raft_event_name(from->kind)));
    MEMBER(fatal);
    MEMBER(index);
    MEMBER(text);
    return fields;
}

/* ---- the peers file ---- */

PyObject *py_replica(const struct zmqnet_replica *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(name);
    MEMBER(endpoint);
    MEMBER(host);
    MEMBER(port);
    MEMBER(pid);
    PUT("role", py_text(zmqnet_role_name(from->role)));
    MEMBER(lead);
    MEMBER(zone);
    return fields;
}

PyObject *py_key_owner(const struct zmqnet_key_owner *from)
{
    PyObject *fields = PyDict_New();
    PyObject *keys = PyList_New(0);
    for (size_t i = 0; i < ZMQNET_KEYS_MAX; i++)
        if (from->keys[i][0] != '\0')
            py_append(&keys, py_text(from->keys[i]));
    MEMBER(name);
    PUT("may", py_text(from->may != ZMQNET_RIGHT_NONE ? zmqnet_right_name(from->may) : ""));
    PUT("keys", keys);
    return fields;
}

/* ---- the status of a log ---- */

#define PUT_FIELD(type, number, member, key, ...) PUT_##type(key, from->member);
#define PUT_NUMBER(key, value) PUT(key, VALUE(value))
#define PUT_BOOL PUT_NUMBER
#define PUT_ERRNO PUT_NUMBER
#define PUT_NAME(key, value) PUT(key, py_text(value))
#define PUT_NAMES PUT_NAME
#define PUT_LONG_TEXT PUT_NAME
#define PUT_CHANGE(key, value) PUT_NAME(key, zmqnet_change_text(value))
#define PUT_ROLE(key, value) PUT_NAME(key, zmqnet_role_name(value))
#define PUT_CONDITION(key, value) PUT_NAME(key, zmqnet_condition_name(value))
#define PUT_MEMBERS(key, value) PUT_LIST(key, member, zmqnet_raft_status_member, from->members_n)
#define PUT_FUNCTIONS(key, value) PUT_LIST(key, function, FUNCTION_AT, from->functions_n)
#define FUNCTION_AT(log, i) (&(log)->functions[i])

static PyObject *function(const struct zmqnet_function_status *from)
{
    PyObject *fields = PyDict_New();
    ZN_FUNCTION_FIELDS(PUT_FIELD)
    return fields;
}

static PyObject *member(const struct zmqnet_raft_member *from)
{
    PyObject *fields = PyDict_New();
    ZN_MEMBER_FIELDS(PUT_FIELD)
    return fields;
}

PyObject *py_log_status(const struct zmqnet_raft_status *from)
{
    PyObject *fields = PyDict_New();
    ZN_LOG_FIELDS(PUT_FIELD)
    return fields;
}

static PyObject *timing(const struct zmqnet_timing *from)
{
    PyObject *fields = PyDict_New();
    PyObject *counts = PyList_New(0);
    for (size_t i = 0; i < ZMQNET_TIMING_BUCKETS; i++)
        py_append(&counts, VALUE(from->counts[i]));
    PUT("counts", counts);
    MEMBER(sum_us);
    return fields;
}

PyObject *py_timings(const struct zmqnet_raft_timings *from)
{
    PyObject *fields = PyDict_New();
    PUT("commit", timing(&from->commit));
    PUT("fsync", timing(&from->fsync));
    PUT("apply", timing(&from->apply));
    PUT("snapshot", timing(&from->snapshot));
    return fields;
}

/* ---- the status of a node ---- */

static PyObject *peer_status(const struct zmqnet_peer_status *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(name);
    MEMBER(endpoint);
    PUT("state", state_name(from->state));
    MEMBER(since_us);
    WHY();
    MEMBER(rtt_us);
    MEMBER(queue_messages);
    MEMBER(queue_bytes);
    MEMBER(inflight);
    MEMBER(sent);
    MEMBER(acked);
    MEMBER(refused);
    MEMBER(unknown);
    MEMBER(never_sent);
    MEMBER(retries);
    MEMBER(late);
    MEMBER(config_differs);
    MEMBER(without_key);
    return fields;
}

static PyObject *counter(const struct zmqnet_counter *from)
{
    return Py_BuildValue("NN", py_text(from->name), VALUE(from->value));
}

static PyObject *connection(const struct zmqnet_connection *from)
{
    PyObject *fields = PyDict_New();
    PUT("state", state_name(from->state));
    WHY();
    return fields;
}

/* The connections are in the order of the peers. */
static PyObject *heard(const zmqnet_status *status, const struct zmqnet_heard *from)
{
    PyObject *fields = PyDict_New();
    PyObject *connections = PyList_New(0);
    for (size_t i = 0; i < status->peers_n; i++)
        py_append(&connections, connection(&from->connections[i]));
    MEMBER(name);
    MEMBER(age_us);
    PUT("connections", connections);
    return fields;
}

static PyObject *step(const zmqnet_status *status, const struct zmqnet_step *from)
{
    PyObject *fields = PyDict_New();
    const struct zmqnet_peer_status *peer =
        from->peer >= 0 ? zmqnet_status_peer(status, (size_t)from->peer) : NULL;
    PUT("kind", py_text(zmqnet_step_name(from->kind)));
    PUT("peer", py_text(peer ? peer->name : ""));
    MEMBER(age_us);
    MEMBER(took_us);
    PUT("outcome", outcome_name(from->outcome));
    WHY();
    MEMBER(code);
    return fields;
}

PyObject *py_status(const zmqnet_status *from)
{
    PyObject *fields = PyDict_New();
    PyObject *reports = PyList_New(0);
    PyObject *steps = PyList_New(0);
    for (size_t i = 0; i < from->heard_n; i++)
        py_append(&reports, heard(from, zmqnet_status_heard(from, i)));
    for (size_t i = 0; i < from->steps_n; i++)
        py_append(&steps, step(from, zmqnet_status_step(from, i)));
    MEMBER(name);
    MEMBER(incarnation);
    MEMBER(uptime_us);
    MEMBER(peers_hash);
    MEMBER(keys_hash);
    MEMBER(unlisted);
    PUT_LIST("peers", peer_status, zmqnet_status_peer, from->peers_n);
    PUT_LIST("counters", counter, zmqnet_status_counter, from->counters_n);
    PUT("heard", reports);
    PUT_LIST("logs", py_log_status, zmqnet_status_log, from->logs_n);
    PUT("steps", steps);
    MEMBER(steps_age_us);
    uint32_t code = from->cluster_problem_code;
    PUT("cluster_problem_code", py_text(code != 0 ? zmqnet_problem_name(code) : NULL));
    MEMBER(cluster_problem);
    PUT("cluster_condition", py_text(zmqnet_condition_name(from->cluster_condition)));
    MEMBER(cluster_condition_s);
    return fields;
}

/* ---- health ---- */

static PyObject *health_member(const struct zmqnet_member *from)
{
    PyObject *fields = PyDict_New();
    MEMBER(name);
    PUT("role", py_text(zmqnet_role_name(from->role)));
    MEMBER(is_up);
    MEMBER(is_ready);
    MEMBER(is_leader);
    return fields;
}

static PyObject *problem(const struct zmqnet_problem *from)
{
    PyObject *fields = PyDict_New();
    PUT("code", py_text(zmqnet_problem_name(from->code)));
    MEMBER(machine);
    MEMBER(log);
    MEMBER(needs_person);
    MEMBER(text);
    MEMBER(remedy);
    PUT("action", py_text(zmqnet_action_name(from->action)));
    PUT("fallback", py_text(zmqnet_action_name(from->fallback)));
    return fields;
}

PyObject *py_health(const zmqnet_health *from)
{
    PyObject *fields = PyDict_New();
    PUT("verdict", py_text(zmqnet_verdict_name(from->verdict)));
    MEMBER(summary);
    MEMBER(needs_person);
    PUT("may_fail", VALUE(from->may_fail_n));
    PUT_LIST("members", health_member, zmqnet_health_member, from->members_n);
    PUT_LIST("problems", problem, zmqnet_health_problem, from->problems_n);
    return fields;
}
