/* SPDX-License-Identifier: MIT */
/* The HTTP server of a replica. Its methods do nothing unless the server is open. */
#include "native.h"

struct server {
    PyObject_HEAD zmqnet_http *http;
};

static PyObject *server_open(struct server *server, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    struct py_node *owner;
    zmqnet_raft *raft;
    zmqnet_http *http = NULL;
    const char *address, *token_file, *write_token_file;
    int status;
    if (!PyArg_ParseTuple(args, "O&O&sO&O&", py_to_node, &owner, py_to_raft, &raft, &address,
                          py_to_name, &token_file, py_to_name, &write_token_file))
        return NULL;
    zmqnet_node *node = owner->node;
    PY_BLOCKING(status = zmqnet_http_open(&http, node, raft, address, token_file, &diag));
    server->http = http;
    if (status == 0)
        PY_BLOCKING(status = zmqnet_http_admit_writers(http, write_token_file, &diag));
    return py_outcome(status, &diag);
}

static PyObject *server_close(struct server *server, PyObject *unused)
{
    zmqnet_http *http = server->http;
    server->http = NULL;
    if (http)
        PY_BLOCKING(zmqnet_http_close(&http));
    Py_RETURN_NONE;
}

static PyObject *set_ready(struct server *server, PyObject *is_ready)
{
    int truth = PyObject_IsTrue(is_ready);
    if (truth < 0)
        return NULL;
    if (server->http)
        zmqnet_http_ready(server->http, truth);
    Py_RETURN_NONE;
}

static PyObject *set_number(struct server *server, PyObject *args)
{
    const char *name, *help;
    double value;
    if (!PyArg_ParseTuple(args, "sO&d", &name, py_to_message, &help, &value))
        return NULL;
    return PyLong_FromLong(server->http ? zmqnet_http_number(server->http, name, help, value) : 0);
}

static PyObject *set_metrics(struct server *server, PyObject *args)
{
    const char *text;
    if (!PyArg_ParseTuple(args, "O&", py_to_message, &text))
        return NULL;
    return PyLong_FromLong(server->http ? zmqnet_http_metrics(server->http, text) : 0);
}

static PyObject *log_line(struct server *server, PyObject *args)
{
    const char *id, *text;
    int level;
    if (!PyArg_ParseTuple(args, "iO&O&", &level, py_to_message, &id, py_to_message, &text))
        return NULL;
    if (server->http)
        zmqnet_http_log(server->http, (enum zmqnet_level)level, id, text);
    Py_RETURN_NONE;
}

bool py_add_http(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("open", server_open, METH_VARARGS),
        PY_METHOD("close", server_close, METH_NOARGS),
        PY_METHOD("set_ready", set_ready, METH_O),
        PY_METHOD("set_number", set_number, METH_VARARGS),
        PY_METHOD("set_metrics", set_metrics, METH_VARARGS),
        PY_METHOD("log_line", log_line, METH_VARARGS),
        {0},
    };
    static PyType_Slot slots[] = {{Py_tp_new, PyType_GenericNew}, {Py_tp_methods, methods}, {0}};
    PyTypeObject *type;
    return py_add_type(module, "zmqnet._native.Http", sizeof(struct server), slots, &type);
}
