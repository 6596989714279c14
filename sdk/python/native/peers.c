/* SPDX-License-Identifier: MIT */
#include "native.h"

#include "mesh/peers/peers.h"

#define DIAGS_MAX 32

struct peers_file {
    PyObject_HEAD zmqnet_peers *peers;
};

static PyTypeObject *peers_type;

PyObject *py_peers(zmqnet_peers *peers)
{
    struct peers_file *file = py_new(peers_type);
    if (file)
        file->peers = peers;
    else
        zmqnet_peers_free(&peers);
    return (PyObject *)file;
}

int py_to_peers(PyObject *value, void *peers)
{
    if (!Py_IS_TYPE(value, peers_type)) {
        PyErr_Format(PyExc_TypeError, "expected a peers file, not %.60R", value);
        return false;
    }
    *(const zmqnet_peers **)peers = ((struct peers_file *)value)->peers;
    return true;
}

static void dealloc(PyObject *self)
{
    zmqnet_peers_free(&((struct peers_file *)self)->peers);
    py_free(self);
}

static PyObject *fields(struct peers_file *file, PyObject *unused)
{
    static const char *const security[] = {
        [ZMQNET_SECURITY_NONE] = "none",
        [ZMQNET_SECURITY_MOVING] = "moving",
        [ZMQNET_SECURITY_REQUIRED] = "required",
    };
    const zmqnet_peers *peers = file->peers;
    struct zmqnet_key_owner owner;
    PyObject *replicas = PyList_New(0);
    PyObject *owners = PyList_New(0);
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++)
        py_append(&replicas, py_replica(zmqnet_peers_get(peers, i)));
    for (size_t i = 0; zmqnet_peers_owner(peers, i, &owner, sizeof owner); i++)
        py_append(&owners, py_key_owner(&owner));

    PyObject *all = PyDict_New();
    py_put(&all, "replicas", replicas);
    py_put(&all, "owners", owners);
    py_put(&all, "mesh", py_text(zmqnet_peers_mesh(peers)));
    py_put(&all, "security", py_text(security[zmqnet_peers_security(peers)]));
    py_put(&all, "hash", PyLong_FromUnsignedLongLong(zmqnet_peers_hash(peers)));
    py_put(&all, "keys_hash", PyLong_FromUnsignedLongLong(zmqnet_peers_keys_hash(peers)));
    py_put(&all, "is_managed", PyBool_FromLong(peers->managed.is_on));
    return all;
}

static PyObject *role(struct peers_file *file, PyObject *args)
{
    const char *log, *name;
    if (!PyArg_ParseTuple(args, "ss", &log, &name))
        return NULL;
    return py_text(zmqnet_role_name(zmqnet_peers_role(file->peers, log, name)));
}

static PyObject *shards(struct peers_file *file, PyObject *args)
{
    const char *log;
    if (!PyArg_ParseTuple(args, "s", &log))
        return NULL;
    return PyLong_FromUnsignedLong(zmqnet_peers_shards(file->peers, log));
}

/* ---- the functions of the module ---- */

/* Returns (status, the file or None, texts). The texts are the errors, or else the warnings. */
static PyObject *outcome(int status, zmqnet_peers *peers, const struct zmqnet_diag *diags, size_t n)
{
    PyObject *texts = PyList_New(0);
    for (size_t i = 0; i < n && i < DIAGS_MAX; i++)
        if (status == 0 || diags[i].code != 0)
            py_append(&texts, py_text(diags[i].text));
    return Py_BuildValue("iNN", status, status == 0 ? py_peers(peers) : Py_NewRef(Py_None), texts);
}

static PyObject *peers_load(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diags[DIAGS_MAX];
    zmqnet_peers *peers = NULL;
    const char *path;
    size_t n = 0;
    int status;
    if (!PyArg_ParseTuple(args, "O&", py_to_name, &path))
        return NULL;
    PY_BLOCKING(status = zmqnet_peers_load(path, &peers, diags, DIAGS_MAX, &n));
    return outcome(status, peers, diags, n);
}

static PyObject *peers_parse(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diags[DIAGS_MAX];
    zmqnet_peers *peers = NULL;
    const char *text;
    Py_ssize_t bytes;
    size_t n = 0;
    if (!PyArg_ParseTuple(args, "y#", &text, &bytes))
        return NULL;
    int status = zmqnet_peers_parse(text, (size_t)bytes, &peers, diags, DIAGS_MAX, &n);
    return outcome(status, peers, diags, n);
}

static PyObject *shard_of(PyObject *module, PyObject *args)
{
    const char *key;
    Py_ssize_t bytes;
    unsigned shards_n;
    if (!PyArg_ParseTuple(args, "y#I", &key, &bytes, &shards_n))
        return NULL;
    return PyLong_FromUnsignedLong(zmqnet_shard_of(key, (size_t)bytes, shards_n));
}

static PyObject *keys_init(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    const char *peers_path, *directory;
    int status;
    if (!PyArg_ParseTuple(args, "O&O&", py_to_name, &peers_path, py_to_name, &directory))
        return NULL;
    PY_BLOCKING(status = zmqnet_keys_init(peers_path, directory, &diag));
    return py_outcome(status, &diag);
}

static PyObject *key_new(PyObject *module, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    char public_key[ZMQNET_KEY_TEXT_MAX];
    const char *path;
    int status;
    if (!PyArg_ParseTuple(args, "O&", py_to_name, &path))
        return NULL;
    PY_BLOCKING(status = zmqnet_key_new(path, public_key, &diag));
    return Py_BuildValue("iN", status, py_text(status == 0 ? public_key : diag.text));
}

bool py_add_peers(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("peers_load", peers_load, METH_VARARGS),
        PY_METHOD("peers_parse", peers_parse, METH_VARARGS),
        PY_METHOD("shard_of", shard_of, METH_VARARGS),
        PY_METHOD("keys_init", keys_init, METH_VARARGS),
        PY_METHOD("key_new", key_new, METH_VARARGS),
        {0},
    };
    static PyMethodDef methods[] = {
        PY_METHOD("fields", fields, METH_NOARGS),
        PY_METHOD("role", role, METH_VARARGS),
        PY_METHOD("shards", shards, METH_VARARGS),
        {0},
    };
    static PyType_Slot slots[] = {{Py_tp_dealloc, dealloc}, {Py_tp_methods, methods}, {0}};
    return PyModule_AddFunctions(module, functions) == 0 &&
           py_add_type(module, "zmqnet._native.PeersFile", sizeof(struct peers_file), slots,
                       &peers_type);
}
