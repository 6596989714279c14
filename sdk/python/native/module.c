/* SPDX-License-Identifier: MIT */
#include "native.h"

#include "mesh/wire/condition.h"
#include "tools/text/problem.h"

#include "zmqnet_service.h"

#define CONSTANT(name) #name, ZMQNET_##name
#define ERROR(name, value, text) {#name, value},

/* Constants of the public headers. Their names in Python lack "ZMQNET_". */
static const struct {
    const char *name;
    long long value;
} constants[] = {{CONSTANT(ATTEMPTS_MAX)},
                 {CONSTANT(AUTHORITY_OPERATOR)},
                 {CONSTANT(AUTHORITY_ORDINARY)},
                 {CONSTANT(AUTHORITY_TASK)},
                 {CONSTANT(AUTHORITY_TIMER)},
                 {CONSTANT(CANNOT_APPLY)},
                 {CONSTANT(CAUSE_CRASHED)},
                 {CONSTANT(CAUSE_LEGACY)},
                 {CONSTANT(CAUSE_MESH)},
                 {CONSTANT(CAUSE_NO_RIGHT)},
                 {CONSTANT(CAUSE_REMOVED)},
                 {CONSTANT(CAUSE_STRANGER)},
                 {CONSTANT(CAUSE_TOO_OLD)},
                 {CONSTANT(CHANNEL_MAX)},
                 {CONSTANT(CHANNEL_REPLICAS)},
                 {CONSTANT(CLUSTER_TIMEOUT_MS)},
                 {CONSTANT(CODE_MAYBE_DONE)},
                 {CONSTANT(CODE_TRY_ANOTHER)},
                 {CONSTANT(ENTRY_MAX)},
                 {CONSTANT(FUNCTION_COMMAND)},
                 {CONSTANT(FUNCTION_QUERY)},
                 {CONSTANT(FUNCTION_TASK)},
                 {CONSTANT(ITEM_LOG_LINE)},
                 {CONSTANT(ITEM_MESSAGE)},
                 {CONSTANT(ITEM_RECEIPT)},
                 {CONSTANT(ITEM_RESULT)},
                 {CONSTANT(LATER)},
                 {CONSTANT(LEVEL_DEBUG)},
                 {CONSTANT(LEVEL_ERROR)},
                 {CONSTANT(LEVEL_INFO)},
                 {CONSTANT(MESSAGE_MAX)},
                 {CONSTANT(NO_SNAPSHOT)},
                 {CONSTANT(QUEUE_MESSAGES)},
                 {CONSTANT(QUEUE_RESULTS)},
                 {CONSTANT(QUORUM_ALL)},
                 {CONSTANT(QUORUM_MAJORITY)},
                 {CONSTANT(RECORD_KEY_MAX)},
                 {CONSTANT(RECORD_VALUE_MAX)},
                 {CONSTANT(TIMEOUT_MAX_MS)},
                 {CONSTANT(TIMEOUT_MS)},
                 {"CONDITION_IMPORTING", ZN_CONDITION_IMPORTING},
                 {"CONDITION_QUERY_SUSPENDED", ZN_CONDITION_QUERY_SUSPENDED},
                 ZMQNET_ERRORS(ERROR)};

static bool add_constants(PyObject *module)
{
    for (size_t i = 0; i < sizeof constants / sizeof *constants; i++) {
        PyObject *value = PyLong_FromLongLong(constants[i].value);
        int rc = PyModule_AddObjectRef(module, constants[i].name, value);
        Py_XDECREF(value);
        if (rc != 0)
            return false;
    }
    return PyModule_AddStringConstant(module, "VERSION", zmqnet_version()) == 0;
}

static PyObject *error_name(PyObject *module, PyObject *args)
{
    int code;
    return PyArg_ParseTuple(args, "i", &code) ? py_text(zmqnet_error_name(code)) : NULL;
}

static PyObject *error_text(PyObject *module, PyObject *args)
{
    int code;
    return PyArg_ParseTuple(args, "i", &code) ? py_text(zmqnet_error_text(code)) : NULL;
}

static PyObject *cause_text(PyObject *module, PyObject *args)
{
    unsigned cause;
    return PyArg_ParseTuple(args, "I", &cause) ? py_text(zmqnet_cause_text(cause)) : NULL;
}

/* is_outage(status, why). `why` is the text of a cause, because a Receipt keeps only that. */
static PyObject *is_outage(PyObject *module, PyObject *args)
{
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
    const char *why;
    int status;
    if (!PyArg_ParseTuple(args, "is", &status, &why))
        return nullptr;
#define MATCH(name, value, text)                                                                   \
    if (strcmp(why, text) == 0)                                                                    \
        cause = value;
    ZMQNET_CAUSES(MATCH)
#undef MATCH
    return PyBool_FromLong(zn_problem_is_outage(status, cause));
}

static PyObject *counter_text(PyObject *module, PyObject *args)
{
    const char *name;
    return PyArg_ParseTuple(args, "s", &name) ? py_text(zmqnet_counter_text(name)) : NULL;
}

static PyObject *in_callback(PyObject *module, PyObject *unused)
{
    return PyBool_FromLong(zmqnet_in_callback());
}

static PyObject *save_version(PyObject *module, PyObject *unused)
{
    return PyLong_FromUnsignedLong(zmqnet_raft_save_version());
}

PyMODINIT_FUNC PyInit__native(void);

PyMODINIT_FUNC PyInit__native(void)
{
    static PyMethodDef functions[] = {
        PY_METHOD("error_name", error_name, METH_VARARGS),
        PY_METHOD("error_text", error_text, METH_VARARGS),
        PY_METHOD("cause_text", cause_text, METH_VARARGS),
        PY_METHOD("is_outage", is_outage, METH_VARARGS),
        PY_METHOD("counter_text", counter_text, METH_VARARGS),
        PY_METHOD("in_callback", in_callback, METH_NOARGS),
        PY_METHOD("save_version", save_version, METH_NOARGS),
        {0},
    };
    /* The state is global, because PyGILState_Ensure() knows only the main interpreter. */
    static PyModuleDef definition = {
        PyModuleDef_HEAD_INIT,
        .m_name = "zmqnet._native",
        .m_size = -1,
        .m_methods = functions,
    };
    static bool (*const parts[])(PyObject *) = {
        add_constants, py_add_threads,  py_add_peers,   py_add_stream, py_add_txn,
        py_add_items,  py_add_node,     py_add_calls,   py_add_log,    py_add_http,
        py_add_keys,   py_add_plan,     py_add_service, py_add_core,   py_add_cluster,
        py_add_cron,   py_add_election,
    };
    PyObject *module = PyModule_Create(&definition);
    for (size_t i = 0; module && i < sizeof parts / sizeof *parts; i++)
        if (!parts[i](module))
            Py_CLEAR(module);
    return module;
}
