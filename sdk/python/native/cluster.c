/* SPDX-License-Identifier: MIT */
/* The operations of a managed cluster. Each function takes the machine's directory, a timeout, and
 * its own arguments. It returns (status, text), followed by its result if it has one. */
#include "native.h"

#include "zmqnet_cluster.h"

/* Parses the arguments that every operation has, and then those in `format`. */
#define PARSE(format, ...)                                                                         \
    PyArg_ParseTuple(args, "yI" format, &call.dir, &call.timeout_ms, __VA_ARGS__)

struct call {
    const char *dir;
    uint32_t timeout_ms;
    int status;
    struct zmqnet_diag diag;
};

static PyObject *outcome(const struct call *call) { return py_outcome(call->status, &call->diag); }

static PyObject *cluster_create(PyObject *module, PyObject *args)
{
    struct call call = {0};
    if (!PyArg_ParseTuple(args, "yI", &call.dir, &call.timeout_ms))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_create(call.dir, call.timeout_ms, &call.diag));
    return outcome(&call);
}

static PyObject *cluster_invite(PyObject *module, PyObject *args)
{
    struct call call = {0};
    char token[ZMQNET_TOKEN_MAX];
    const char *role;
    if (!PARSE("z", &role))
        return NULL;
    PY_BLOCKING(call.status =
                    zmqnet_cluster_invite(call.dir, role, token, call.timeout_ms, &call.diag));
    return Py_BuildValue("iNN", call.status, py_text(call.diag.text),
                         py_text(call.status == 0 ? token : NULL));
}

static PyObject *cluster_join(PyObject *module, PyObject *args)
{
    struct call call = {0};
    const char *token, *name;
    int set_aside;
    if (!PARSE("szp", &token, &name, &set_aside))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_join(call.dir, token, name, set_aside, call.timeout_ms,
                                                  &call.diag));
    return outcome(&call);
}

static PyObject *cluster_wait(PyObject *module, PyObject *args)
{
    struct call call = {0};
    if (!PyArg_ParseTuple(args, "yI", &call.dir, &call.timeout_ms))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_wait(call.dir, call.timeout_ms, &call.diag));
    return outcome(&call);
}

static PyObject *cluster_remove(PyObject *module, PyObject *args)
{
    struct call call = {0};
    const char *name;
    int is_stolen;
    if (!PARSE("sp", &name, &is_stolen))
        return NULL;
    PY_BLOCKING(call.status =
                    zmqnet_cluster_remove(call.dir, name, is_stolen, call.timeout_ms, &call.diag));
    return outcome(&call);
}

static PyObject *cluster_meet(PyObject *module, PyObject *args)
{
    struct call call = {0};
    PyObject *tuple;
    if (!PARSE("O!", &PyTuple_Type, &tuple))
        return NULL;
    Py_ssize_t n = PyTuple_Size(tuple);
    const char **addresses = calloc((size_t)n + 1, sizeof *addresses);
    if (!addresses)
        return PyErr_NoMemory();
    bool ok = true;
    for (Py_ssize_t i = 0; ok && i < n; i++)
        ok = PyArg_Parse(PyTuple_GetItem(tuple, i), "s", &addresses[i]);
    if (ok)
        PY_BLOCKING(call.status = zmqnet_cluster_meet(call.dir, addresses, (size_t)n,
                                                      call.timeout_ms, &call.diag));
    free(addresses);
    return ok ? outcome(&call) : NULL;
}

static PyObject *cluster_rotate(PyObject *module, PyObject *args)
{
    struct call call = {0};
    if (!PyArg_ParseTuple(args, "yI", &call.dir, &call.timeout_ms))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_rotate(call.dir, call.timeout_ms, &call.diag));
    return outcome(&call);
}

/* For the format "O&". Stores the `enum zmqnet_right` that has this name. */
static int to_right(PyObject *value, void *to)
{
    enum zmqnet_right *right = to;
    for (*right = ZMQNET_RIGHT_STATUS; *right <= ZMQNET_RIGHT_OPERATE; ++*right)
        if (PyUnicode_Check(value) &&
            PyUnicode_CompareWithASCIIString(value, zmqnet_right_name(*right)) == 0)
            return true;
    PyErr_Format(PyExc_ValueError,
                 "`right` must be \"status\", \"read\", \"send\" or \"operate\", not %.60R", value);
    return false;
}

static PyObject *cluster_grant(PyObject *module, PyObject *args)
{
    struct call call = {0};
    const char *name, *path;
    enum zmqnet_right right;
    if (!PARSE("sO&y", &name, to_right, &right, &path))
        return NULL;
    PY_BLOCKING(call.status =
                    zmqnet_cluster_grant(call.dir, name, right, path, call.timeout_ms, &call.diag));
    return outcome(&call);
}

static PyObject *cluster_revoke(PyObject *module, PyObject *args)
{
    struct call call = {0};
    const char *name;
    if (!PARSE("s", &name))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_revoke(call.dir, name, call.timeout_ms, &call.diag));
    return outcome(&call);
}

static PyObject *cluster_recover(PyObject *module, PyObject *args)
{
    struct call call = {0};
    struct zmqnet_recovery report = {0};
    const char *backup;
    int set_aside;
    if (!PARSE("O&p", py_to_name, &backup, &set_aside))
        return NULL;
    PY_BLOCKING(call.status = zmqnet_cluster_recover_with(call.dir, backup, set_aside,
                                                          call.timeout_ms, &report, &call.diag));
    return Py_BuildValue("iN(NINN)", call.status, py_text(call.diag.text),
                         PyBool_FromLong(report.may_have_lost_writes), report.dropped_n,
                         py_text(report.text), py_text(report.details));
}

static void add_old_copy(const struct zmqnet_old_copy *copy, void *list)
{
    PyGILState_STATE gil = PyGILState_Ensure();
    if (*(PyObject **)list)
        py_append(list, Py_BuildValue("NKK", PyUnicode_DecodeFSDefault(copy->path),
                                      (unsigned long long)copy->bytes,
                                      (unsigned long long)copy->time_us));
    PyGILState_Release(gil);
}

static PyObject *cluster_old_copies(PyObject *module, PyObject *args)
{
    struct call call = {0};
    const char *to_delete;
    if (!PARSE("O&", py_to_name, &to_delete))
        return NULL;
    PyObject *copies = PyList_New(0);
    PY_BLOCKING(call.status = zmqnet_cluster_old_copies(call.dir, to_delete, add_old_copy, &copies,
                                                        &call.diag));
    return Py_BuildValue("iNN", call.status, py_text(call.diag.text), copies);
}

bool py_add_cluster(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("cluster_create", cluster_create, METH_VARARGS),
        PY_METHOD("cluster_invite", cluster_invite, METH_VARARGS),
        PY_METHOD("cluster_join", cluster_join, METH_VARARGS),
        PY_METHOD("cluster_wait", cluster_wait, METH_VARARGS),
        PY_METHOD("cluster_remove", cluster_remove, METH_VARARGS),
        PY_METHOD("cluster_meet", cluster_meet, METH_VARARGS),
        PY_METHOD("cluster_rotate", cluster_rotate, METH_VARARGS),
        PY_METHOD("cluster_grant", cluster_grant, METH_VARARGS),
        PY_METHOD("cluster_revoke", cluster_revoke, METH_VARARGS),
        PY_METHOD("cluster_recover", cluster_recover, METH_VARARGS),
        PY_METHOD("cluster_old_copies", cluster_old_copies, METH_VARARGS),
        {0},
    };
    return PyModule_AddFunctions(module, functions) == 0;
}
