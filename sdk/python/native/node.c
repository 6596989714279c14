/* SPDX-License-Identifier: MIT */
#include "native.h"

#include "base/errors.h"
#include "mesh/api/update.h"
#include "zmqnet_cluster.h"

static PyTypeObject *node_type;

static bool is_open(const struct py_node *self)
{
    if (!self->node)
        PyErr_SetString(PyExc_ValueError, "the node is not open");
    return self->node != NULL;
}

int py_to_node(PyObject *value, void *node)
{
    if (!Py_IS_TYPE(value, node_type)) {
        PyErr_Format(PyExc_TypeError, "expected a node, not %.60R", value);
        return false;
    }
    *(struct py_node **)node = (struct py_node *)value;
    return is_open((struct py_node *)value);
}

/* ---- reloading, in the loop ---- */

static int reload_files(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    const struct py_node *self = arg;
    return zn_reload_files(node, force, diag, self->peers_path, self->key_path);
}

/* The function returns (status, text), as Node.update_peers() does. */
static int reload_by_program(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    const struct py_node *self = arg;
    const char *text = "`on_reload` has failed. The replica has printed the reason";
    int status = ZMQNET_ECONFIG;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *result = PyObject_CallFunction(self->on_reload, "N", PyBool_FromLong(force));
    if (!result || !PyArg_ParseTuple(result, "iO&", &status, py_to_message, &text))
        PyErr_WriteUnraisable(self->on_reload);
    if (status != 0)
        (void)zn_error_set(diag, status, "%s", text ? text : "");
    Py_XDECREF(result);
    PyGILState_Release(gil);
    return status;
}

/* ---- opening and closing ---- */

static void forget_reload(struct py_node *self)
{
    free(self->peers_path);
    free(self->key_path);
    self->peers_path = self->key_path = NULL;
    Py_CLEAR(self->on_reload);
}

/* `source` is None, a function, or the path of the peers file. */
static bool keep_reload(struct py_node *self, PyObject *source, const char *key_path,
                        struct zmqnet_options *options)
{
    const char *peers_path;
    options->reload_arg = self;
    if (PyCallable_Check(source)) {
        self->on_reload = Py_NewRef(source);
        options->on_reload = reload_by_program;
        return true;
    }
    if (!py_to_name(source, &peers_path))
        return false;
    if (!peers_path)
        return true;
    options->on_reload = reload_files;
    self->peers_path = strdup(peers_path);
    self->key_path = key_path ? strdup(key_path) : NULL;
    if (self->peers_path && (self->key_path || !key_path))
        return true;
    forget_reload(self);
    PyErr_NoMemory();
    return false;
}

static int to_optional_peers(PyObject *value, void *peers)
{
    return value == Py_None || py_to_peers(value, peers);
}

/* Fills a `struct zmqnet_cluster_options` from (dir, create, join, set_aside, advertise,
 * await_set_up). */
static int to_machine(PyObject *tuple, void *to)
{
    struct zmqnet_cluster_options *machine = to;
    int create, set_aside, await_set_up;
    if (!PyArg_ParseTuple(tuple, "ypzpzp", &machine->dir, &create, &machine->join, &set_aside,
                          &machine->advertise, &await_set_up))
        return false;
    machine->create = create;
    machine->await_set_up = await_set_up;
    machine->set_aside = set_aside;
    return true;
}

static PyObject *node_open(struct py_node *self, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"peers",
                            "name",
                            "via",
                            "key",
                            "listen",
                            "data_dir",
                            "message_max",
                            "log_level",
                            "stop_snapshot_ms",
                            "has_events",
                            "reload",
                            "reload_key",
                            "local_replica",
                            "machine",
                            "beside",
                            NULL};
    struct zmqnet_options options = {.queued = true};
    const zmqnet_peers *peers = NULL;
    struct zmqnet_cluster_options machine = {0};
    const char *data_dir = NULL, *reload_key = NULL, *beside = NULL;
    Py_ssize_t message_max = 0;
    int log_level = 0, has_events = false;
    PyObject *reload = Py_None;
    if (self->node)
        return PyErr_Format(PyExc_ValueError, "the node is already open");
    if (!PyArg_ParseTupleAndKeywords(
            args, keywords, "O&|$O&O&O&O&O&niIpOO&O&O&y", names, to_optional_peers, &peers,
            py_to_name, &options.name, py_to_name, &options.via, py_to_name, &options.key,
            py_to_name, &options.listen, py_to_name, &data_dir, &message_max, &log_level,
            &options.stop_snapshot_ms, &has_events, &reload, py_to_name, &reload_key, py_to_name,
            &options.local_replica, to_machine, &machine, &beside) ||
        !keep_reload(self, reload, reload_key, &options))
        return NULL;
    options.data_dir = options.name ? NULL : data_dir;
    options.message_max = (size_t)message_max;
    options.log_level = (enum zmqnet_level)log_level;
    options.on_event = has_events ? py_post_event : NULL;

    struct zmqnet_diag diag = {0};
    zmqnet_node *node = NULL;
    int status;
    if (machine.dir)
        PY_BLOCKING(status = zmqnet_cluster_open(&node, &machine, &options, &diag));
    else if (beside)
        PY_BLOCKING(status = zmqnet_cluster_connect(&node, beside, &options, &diag));
    else
        PY_BLOCKING(status = zmqnet_raft_open_node(&node, peers, &options, data_dir, &diag));
    self->node = node;
    if (status == 0)
        Py_INCREF((PyObject *)self);
    else
        forget_reload(self);
    return py_outcome(status, &diag);
}

static PyObject *node_close(struct py_node *self, PyObject *unused)
{
    zmqnet_node *node = self->node;
    if (!node)
        Py_RETURN_NONE;
    self->node = NULL;
    PY_BLOCKING(zmqnet_close(&node));
    forget_reload(self);
    py_thread_states_free(&self->thread_states);
    Py_DECREF((PyObject *)self);
    Py_RETURN_NONE;
}

static int node_bool(struct py_node *self) { return self->node != NULL; }

static PyObject *open_channel(struct py_node *self, PyObject *args)
{
    unsigned channel;
    if (!PyArg_ParseTuple(args, "I", &channel) || !is_open(self))
        return NULL;
    const struct zmqnet_channel_options options = {
        .handler = py_post_message,
        .arg = (void *)(uintptr_t)channel,
    };
    return PyLong_FromLong(zmqnet_open_channel(self->node, channel, &options));
}

/* ---- running ---- */

static PyObject *start(struct py_node *self, PyObject *unused)
{
    return is_open(self) ? PyLong_FromLong(zmqnet_start(self->node)) : NULL;
}

static PyObject *fd(struct py_node *self, PyObject *unused)
{
    return is_open(self) ? PyLong_FromLong(zmqnet_fd(self->node)) : NULL;
}

static PyObject *process(struct py_node *self, PyObject *unused)
{
    return is_open(self) ? PyLong_FromLong(zmqnet_process(self->node)) : NULL;
}

static PyObject *stop(struct py_node *self, PyObject *args)
{
    zmqnet_node *node = self->node;
    uint32_t grace_ms;
    if (!PyArg_ParseTuple(args, "I", &grace_ms))
        return NULL;
    if (node)
        PY_BLOCKING((void)zmqnet_stop(node, grace_ms));
    Py_RETURN_NONE;
}

static PyObject *take(struct py_node *self, PyObject *args)
{
    int queue, waits;
    if (!PyArg_ParseTuple(args, "ip", &queue, &waits) || !is_open(self))
        return NULL;
    return py_take(self->node, (enum zmqnet_queue)queue, waits);
}

static PyObject *answer(struct py_node *self, PyObject *args)
{
    unsigned long long token;
    const char *reply;
    Py_ssize_t bytes;
    int code;
    if (!PyArg_ParseTuple(args, "Kiy#", &token, &code, &reply, &bytes))
        return NULL;
    return PyLong_FromLong(self->node ? zmqnet_answer(self->node, token, code, reply, (size_t)bytes)
                                      : ZMQNET_ECLOSED);
}

/* ---- operation ---- */

static PyObject *name_in_use(struct py_node *self, PyObject *unused)
{
    return is_open(self) ? py_text(zmqnet_node_name(self->node)) : NULL;
}

static PyObject *check_cluster(struct py_node *self, PyObject *unused)
{
#define STATE_NAME(name, value, text) [value] = text,
    static const char *const names[] = {ZMQNET_CLUSTER_STATES(STATE_NAME)};
#undef STATE_NAME
    struct zmqnet_diag diag = {0};
    enum zmqnet_cluster_state state = ZMQNET_CLUSTER_UNMANAGED;
    if (!is_open(self))
        return NULL;
    int status = zmqnet_cluster_check(self->node, &state, &diag);
    return Py_BuildValue("iNs", status, py_text(diag.text), names[state]);
}

static PyObject *peers_in_use(struct py_node *self, PyObject *unused)
{
    return is_open(self) ? py_peers(zmqnet_node_peers(self->node)) : NULL;
}

static PyObject *update_peers(struct py_node *self, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    zmqnet_node *node = self->node;
    const zmqnet_peers *peers;
    const char *key;
    int force, status;
    if (!PyArg_ParseTuple(args, "O&O&p", py_to_peers, &peers, py_to_name, &key, &force) ||
        !is_open(self))
        return NULL;
    PY_BLOCKING(status = zmqnet_peers_update(node, peers, key, force, &diag));
    return py_outcome(status, &diag);
}

static PyObject *reload(struct py_node *self, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    zmqnet_node *node = self->node;
    zmqnet_status *view = NULL;
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
    const char *peer;
    uint32_t timeout_ms;
    int force, status;
    if (!PyArg_ParseTuple(args, "O&pI", py_to_name, &peer, &force, &timeout_ms) || !is_open(self))
        return NULL;
    PY_BLOCKING(status = zmqnet_reload(node, peer, force, timeout_ms, &view, &cause, &diag));
    PyObject *fields = view ? py_status(view) : Py_NewRef(Py_None);
    zmqnet_status_free(&view);
    return Py_BuildValue("iNNN", status, py_text(diag.text), py_text(zmqnet_cause_text(cause)),
                         fields);
}

/* An exception cancels the backup. */
static bool is_cancelled(void *is_wanted)
{
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *result = PyObject_CallNoArgs(is_wanted);
    if (!result)
        PyErr_WriteUnraisable(is_wanted);
    bool cancels = result != Py_True;
    Py_XDECREF(result);
    PyGILState_Release(gil);
    return cancels;
}

static PyObject *backup(struct py_node *self, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    zmqnet_node *node = self->node;
    const char *log, *path;
    PyObject *is_wanted;
    uint32_t timeout_ms;
    uint64_t index = 0;
    int status;
    if (!PyArg_ParseTuple(args, "O&O&IO", py_to_name, &log, py_to_name, &path, &timeout_ms,
                          &is_wanted) ||
        !is_open(self))
        return NULL;
    PY_BLOCKING(status = zmqnet_raft_backup_until(node, log, path, timeout_ms, is_cancelled,
                                                  is_wanted, &index, &diag));
    return Py_BuildValue("iNK", status, py_text(diag.text), (unsigned long long)index);
}

static PyObject *health(struct py_node *self, PyObject *args)
{
    zmqnet_node *node = self->node;
    zmqnet_health *report = NULL;
    const char *log;
    uint32_t timeout_ms;
    int status;
    if (!PyArg_ParseTuple(args, "O&I", py_to_name, &log, &timeout_ms) || !is_open(self))
        return NULL;
    PY_BLOCKING(status = zmqnet_health_get(node, log, timeout_ms, &report));
    PyObject *fields = report ? py_health(report) : PyDict_New();
    zmqnet_health_free(&report);
    return Py_BuildValue("iN", status, fields);
}

static PyObject *timings(struct py_node *self, PyObject *args)
{
    struct zmqnet_raft_timings found;
    const char *log;
    if (!PyArg_ParseTuple(args, "s", &log) || !is_open(self))
        return NULL;
    int status = zmqnet_raft_timings_get(self->node, log, &found, sizeof found);
    return Py_BuildValue("iN", status, status == 0 ? py_timings(&found) : PyDict_New());
}

bool py_add_node(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("open", node_open, PY_KEYWORDS),
        PY_METHOD("close", node_close, METH_NOARGS),
        PY_METHOD("open_channel", open_channel, METH_VARARGS),
        PY_METHOD("start", start, METH_NOARGS),
        PY_METHOD("fd", fd, METH_NOARGS),
        PY_METHOD("process", process, METH_NOARGS),
        PY_METHOD("stop", stop, METH_VARARGS),
        PY_METHOD("take", take, METH_VARARGS),
        PY_METHOD("answer", answer, METH_VARARGS),
        PY_METHOD("name", name_in_use, METH_NOARGS),
        PY_METHOD("check_cluster", check_cluster, METH_NOARGS),
        PY_METHOD("peers", peers_in_use, METH_NOARGS),
        PY_METHOD("update_peers", update_peers, METH_VARARGS),
        PY_METHOD("reload", reload, METH_VARARGS),
        PY_METHOD("backup", backup, METH_VARARGS),
        PY_METHOD("health", health, METH_VARARGS),
        PY_METHOD("timings", timings, METH_VARARGS),
        {0},
    };
    static PyType_Slot slots[] = {
        {Py_tp_new, PyType_GenericNew},
        {Py_nb_bool, node_bool},
        {Py_tp_methods, methods},
        {0},
    };
    return py_add_type(module, "zmqnet._native.Node", sizeof(struct py_node), slots, &node_type);
}
