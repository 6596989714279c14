/* SPDX-License-Identifier: MIT */
/*
 * Each function starts a call, and returns its status. The first argument is the node. The last two
 * arguments are the timeout in milliseconds and the call's number, which Node.take() returns with
 * the outcome.
 */
#include "native.h"

#include "mesh/loop/module.h"

static int to_number(PyObject *value, void *arg)
{
    *(void **)arg = PyLong_AsVoidPtr(value);
    return *(void **)arg != NULL || !PyErr_Occurred();
}

/* ---- messages ---- */

/* From the tuple CallOptions of ../zmqnet/_calls.py. */
static int to_call(PyObject *value, void *arg)
{
    struct zmqnet_call *call = arg;
    int idempotent, follow_up;
    if (!PyArg_ParseTuple(value, "IIipIp", &call->timeout_ms, &call->attempts, &call->quorum,
                          &idempotent, &call->channel, &follow_up))
        return false;
    call->idempotent = idempotent;
    call->follow_up = follow_up;
    return true;
}

static PyObject *broadcast(PyObject *module, PyObject *args)
{
    struct zmqnet_call call = {0};
    struct py_node *self;
    const char *body;
    Py_ssize_t bytes;
    int has_progress;
    void *number;
    if (!PyArg_ParseTuple(args, "O&y#O&pIO&", py_to_node, &self, &body, &bytes, to_call, &call,
                          &has_progress, &call.timeout_ms, to_number, &number))
        return NULL;
    call.progress = has_progress ? py_post_delivery : NULL;
    call.progress_arg = number;
    return PyLong_FromLong(
        zmqnet_broadcast_async(self->node, body, (size_t)bytes, &call, NULL, number));
}

static PyObject *request(PyObject *module, PyObject *args)
{
    struct zmqnet_call call = {0};
    struct py_node *self;
    const char *peer, *body;
    Py_ssize_t bytes;
    void *number;
    if (!PyArg_ParseTuple(args, "O&O&y#O&IO&", py_to_node, &self, py_to_name, &peer, &body, &bytes,
                          to_call, &call, &call.timeout_ms, to_number, &number))
        return NULL;
    return PyLong_FromLong(
        zmqnet_request_async(self->node, peer, body, (size_t)bytes, &call, NULL, number));
}

/* ---- replicated logs ---- */

int py_to_retry_token(PyObject *value, void *token)
{
    char *data;
    Py_ssize_t bytes;
    if (PyBytes_AsStringAndSize(value, &data, &bytes) != 0)
        return false;
    if (bytes != 0 && bytes != sizeof(struct zmqnet_retry_token)) {
        PyErr_SetString(PyExc_ValueError, "the retry token is damaged");
        return false;
    }
    memcpy(token, data, (size_t)bytes);
    return true;
}

static PyObject *submit(PyObject *module, PyObject *args)
{
    struct zmqnet_raft_call call = {0};
    struct py_node *self;
    const char *log, *body;
    Py_ssize_t bytes, key_bytes;
    void *number;
    if (!PyArg_ParseTuple(args, "O&O&y#z#O&iIO&", py_to_node, &self, py_to_name, &log, &body,
                          &bytes, &call.key, &key_bytes, py_to_retry_token, &call.retry,
                          &call.authority, &call.timeout_ms, to_number, &number))
        return NULL;
    call.key_bytes = (size_t)key_bytes;
    return PyLong_FromLong(
        zmqnet_raft_submit_async(self->node, log, body, (size_t)bytes, &call, NULL, number));
}

static PyObject *query(PyObject *module, PyObject *args)
{
    struct zmqnet_raft_call call = {0};
    struct py_node *self;
    const char *log, *body;
    Py_ssize_t bytes, key_bytes;
    unsigned long long known_hash;
    void *number;
    if (!PyArg_ParseTuple(args, "O&O&y#z#KiIO&", py_to_node, &self, py_to_name, &log, &body, &bytes,
                          &call.key, &key_bytes, &known_hash, &call.authority, &call.timeout_ms,
                          to_number, &number))
        return NULL;
    call.key_bytes = (size_t)key_bytes;
    call.known_hash = known_hash;
    call.cancel_id = (uintptr_t)number;
    return PyLong_FromLong(
        zmqnet_raft_query_async(self->node, log, body, (size_t)bytes, &call, NULL, number));
}

static PyObject *cancel_query(PyObject *module, PyObject *args)
{
    struct py_node *self;
    void *number;
    if (!PyArg_ParseTuple(args, "O&O&", py_to_node, &self, to_number, &number))
        return NULL;
    return PyLong_FromLong(zmqnet_raft_cancel_query(self->node, (uintptr_t)number));
}

/* ---- status ---- */

/* The origin and the sequence number are those of the traced message. */
static PyObject *status(PyObject *module, PyObject *args)
{
    struct zn_completion *completion;
    struct py_node *self;
    const char *peer;
    unsigned long long origin, seq;
    uint32_t timeout_ms;
    int is_trace;
    void *number;
    if (!PyArg_ParseTuple(args, "O&O&pKKIO&", py_to_node, &self, py_to_name, &peer, &is_trace,
                          &origin, &seq, &timeout_ms, to_number, &number))
        return NULL;
    int rc = zn_node_reserve_completion(self->node, number, &completion);
    if (rc == 0 && is_trace)
        rc = zmqnet_trace_async(self->node, peer, (struct zmqnet_id){origin, seq}, timeout_ms,
                                py_post_status, completion);
    else if (rc == 0)
        rc = zmqnet_status_async(self->node, peer, timeout_ms, py_post_status, completion);
    if (rc != 0)
        free(completion);
    return PyLong_FromLong(rc);
}

bool py_add_calls(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("broadcast", broadcast, METH_VARARGS),
        PY_METHOD("request", request, METH_VARARGS),
        PY_METHOD("submit", submit, METH_VARARGS),
        PY_METHOD("query", query, METH_VARARGS),
        PY_METHOD("cancel_query", cancel_query, METH_VARARGS),
        PY_METHOD("status", status, METH_VARARGS),
        {0},
    };
    return PyModule_AddFunctions(module, functions) == 0;
}
