/* SPDX-License-Identifier: MIT */
/*
 * The record store during one call or migration. ../zmqnet/service/store.py describes the methods.
 *
 * One thread owns the transaction at a time. No method releases the GIL, so a thread that has lost
 * the ownership is not inside of the library, and cannot enter it again.
 */
#include "native.h"

#include "service/core/core.h"
#include "service/core/requests.h"

#define ENDED                                                                                      \
    "the state of a service can be used only while its command or query is running, and only in "  \
    "that thread. Return the values that you need, instead of keeping a table or `self`"

struct snapshot {
    struct zn_tree tree;
    struct zmqnet_txn view;
};

struct txn {
    PyObject_HEAD zmqnet_txn *txn; /* NULL after the callback */
    pthread_t owner;
    bool is_on_offer; /* lend() has been called, and no thread has borrowed the transaction yet */
    struct snapshot *snapshot; /* if `txn` reads a copy that this object owns; or NULL */
};

struct scan {
    PyObject_HEAD struct txn *txn;
    PyObject *bounds; /* contains the bytes that `range` points to */
    struct zmqnet_key_range range;
    struct zmqnet_record record;
};

static PyTypeObject *txn_type, *scan_type;
static PyObject *write_failed;

PyObject *py_txn_begin(zmqnet_txn *from)
{
    struct txn *txn = py_new(txn_type);
    if (txn) {
        txn->txn = from;
        txn->owner = pthread_self();
    }
    return (PyObject *)txn;
}

void py_txn_end(PyObject *txn)
{
    if (txn)
        ((struct txn *)txn)->txn = NULL;
    Py_XDECREF(txn);
}

static bool is_usable(const struct txn *txn)
{
    if (txn->txn && !txn->is_on_offer && pthread_equal(txn->owner, pthread_self()))
        return true;
    if (txn->snapshot)
        return true;
    PyErr_SetString(PyExc_RuntimeError, ENDED);
    return false;
}

int py_to_txn(PyObject *value, void *to)
{
    if (!Py_IS_TYPE(value, txn_type))
        return PyErr_Format(PyExc_TypeError, "expected a Txn, not %.60R", value) != NULL;
    *(zmqnet_txn **)to = ((struct txn *)value)->txn;
    return is_usable((struct txn *)value);
}

PyObject *py_txn_snapshot(const zmqnet_txn *from)
{
    struct snapshot *snapshot = calloc(1, sizeof *snapshot);
    struct txn *txn = snapshot ? (struct txn *)py_txn_begin(&snapshot->view) : NULL;
    if (!txn) {
        free(snapshot);
        return PyErr_NoMemory();
    }
    snapshot->tree = zn_tree_clone(from->tree);
    snapshot->view.tree = &snapshot->tree;
    txn->snapshot = snapshot;
    return (PyObject *)txn;
}

static void txn_dealloc(PyObject *self)
{
    struct snapshot *snapshot = ((struct txn *)self)->snapshot;
    if (snapshot)
        zn_tree_free(&snapshot->tree);
    free(snapshot);
    py_free(self);
}

/* ---- lending ---- */

static PyObject *lend(struct txn *txn, PyObject *unused)
{
    if (!is_usable(txn))
        return NULL;
    txn->is_on_offer = true;
    Py_RETURN_NONE;
}

/* Does nothing after take_back(). The thread's first use of the transaction then fails. */
static PyObject *borrow(struct txn *txn, PyObject *unused)
{
    if (txn->is_on_offer)
        txn->owner = pthread_self();
    txn->is_on_offer = false;
    Py_RETURN_NONE;
}

static PyObject *take_back(struct txn *txn, PyObject *unused)
{
    txn->is_on_offer = true;
    return borrow(txn, NULL);
}

/* ---- reading ---- */

static PyObject *get(struct txn *txn, PyObject *key)
{
    struct zmqnet_record record;
    char *data;
    Py_ssize_t bytes;
    if (PyBytes_AsStringAndSize(key, &data, &bytes) != 0 || !is_usable(txn))
        return NULL;
    if (!zmqnet_txn_get(txn->txn, data, (size_t)bytes, &record))
        Py_RETURN_NONE;
    return py_bytes(record.value, record.value_bytes);
}

/* The arguments are (low, high[, reverse]). The range points into them. */
static bool parse_range(PyObject *args, struct zmqnet_key_range *range)
{
    Py_ssize_t from_bytes, to_bytes;
    int is_reverse = false;
    if (!PyArg_ParseTuple(args, "y#y#|p", &range->from, &from_bytes, &range->to, &to_bytes,
                          &is_reverse))
        return false;
    range->from_bytes = (size_t)from_bytes;
    range->to_bytes = (size_t)to_bytes;
    range->reverse = is_reverse;
    return true;
}

static PyObject *count(struct txn *txn, PyObject *args)
{
    struct zmqnet_key_range range = {0};
    if (!parse_range(args, &range) || !is_usable(txn))
        return NULL;
    return PyLong_FromUnsignedLongLong(zmqnet_txn_count(txn->txn, &range));
}

static PyObject *size(struct txn *txn, PyObject *unused)
{
    return is_usable(txn) ? PyLong_FromUnsignedLongLong(txn->txn->tree->bytes) : NULL;
}

static PyObject *scan_begin(struct txn *txn, PyObject *args)
{
    struct zmqnet_key_range range = {0};
    struct scan *scan = parse_range(args, &range) ? py_new(scan_type) : NULL;
    if (scan) {
        scan->txn = (struct txn *)Py_NewRef((PyObject *)txn);
        scan->bounds = Py_NewRef(args);
        scan->range = range;
    }
    return (PyObject *)scan;
}

static PyObject *scan_next(struct scan *scan)
{
    if (!is_usable(scan->txn) || !zmqnet_txn_next(scan->txn->txn, &scan->range, &scan->record))
        return NULL;
    /* The copies come first, because allocating a tuple may run finalizers, and other threads. */
    return Py_BuildValue("NN", py_bytes(scan->record.key, scan->record.key_bytes),
                         py_bytes(scan->record.value, scan->record.value_bytes));
}

static void scan_dealloc(PyObject *self)
{
    struct scan *scan = (struct scan *)self;
    Py_DECREF((PyObject *)scan->txn);
    Py_DECREF(scan->bounds);
    py_free(self);
}

/* ---- writing ---- */

static PyObject *written(int status)
{
    if (status == 0)
        Py_RETURN_NONE;
    PyObject *error = PyObject_CallFunction(write_failed, "s", zmqnet_error_text(status));
    PyObject *number = PyLong_FromLong(status);
    if (error && number && PyObject_SetAttrString(error, "status", number) == 0)
        PyErr_SetObject(write_failed, error);
    Py_XDECREF(error);
    Py_XDECREF(number);
    return NULL;
}

static PyObject *put(struct txn *txn, PyObject *args)
{
    const char *key, *value;
    Py_ssize_t key_bytes, value_bytes;
    if (!PyArg_ParseTuple(args, "y#y#", &key, &key_bytes, &value, &value_bytes) || !is_usable(txn))
        return NULL;
    return written(zmqnet_txn_put(txn->txn, key, (size_t)key_bytes, value, (size_t)value_bytes));
}

static PyObject *delete_key(struct txn *txn, PyObject *key)
{
    char *data;
    Py_ssize_t bytes;
    if (PyBytes_AsStringAndSize(key, &data, &bytes) != 0 || !is_usable(txn))
        return NULL;
    return written(zmqnet_txn_delete(txn->txn, data, (size_t)bytes));
}

/* ---- the service core ---- */

static PyObject *authority(struct txn *txn, PyObject *unused)
{
    if (!is_usable(txn))
        return NULL;
    const struct zn_core *core = txn->txn->core;
    return PyLong_FromLong(core ? core->call.authority : ZMQNET_AUTHORITY_ORDINARY);
}

static PyObject *enter(struct txn *txn, PyObject *args)
{
    const char *name;
    unsigned version, since;
    if (!PyArg_ParseTuple(args, "sII", &name, &version, &since) || !is_usable(txn))
        return NULL;
    return PyLong_FromLong(zmqnet_txn_enter_versioned(txn->txn, name, version, since));
}

static PyObject *is_repeat(struct txn *txn, PyObject *args)
{
    const char *key, *task, *spelling;
    Py_ssize_t key_bytes, task_bytes, spelling_bytes;
    int is_final;
    if (!PyArg_ParseTuple(args, "s#s#y#p", &key, &key_bytes, &task, &task_bytes, &spelling,
                          &spelling_bytes, &is_final) ||
        !is_usable(txn))
        return NULL;
    return PyBool_FromLong(zn_core_is_repeat(txn->txn, (struct zn_slice){key, (size_t)key_bytes},
                                             (struct zn_slice){task, (size_t)task_bytes},
                                             (struct zn_slice){spelling, (size_t)spelling_bytes},
                                             is_final));
}

static PyObject *set_timer(struct txn *txn, PyObject *args)
{
    struct zmqnet_timer timer = {0};
    Py_ssize_t key_bytes, body_bytes;
    unsigned long long delay_us, time_us;
    if (!PyArg_ParseTuple(args, "z#KKsy#", &timer.key, &key_bytes, &delay_us, &time_us,
                          &timer.command, &timer.body, &body_bytes) ||
        !is_usable(txn))
        return NULL;
    timer.key_bytes = (size_t)key_bytes;
    timer.body_bytes = (size_t)body_bytes;
    timer.delay_us = delay_us;
    timer.time_us = time_us;
    return written(zmqnet_timer_set(txn->txn, &timer));
}

static PyObject *cancel_timer(struct txn *txn, PyObject *name)
{
    Py_ssize_t bytes;
    const char *key = PyUnicode_AsUTF8AndSize(name, &bytes);
    if (!key || !is_usable(txn))
        return NULL;
    return PyBool_FromLong(zmqnet_timer_cancel(txn->txn, key, (size_t)bytes));
}

static PyObject *enqueue(struct txn *txn, PyObject *args)
{
    const char *task, *body;
    Py_ssize_t bytes;
    char id[ZMQNET_TASK_ID_BYTES];
    if (!PyArg_ParseTuple(args, "sy#", &task, &body, &bytes) || !is_usable(txn))
        return NULL;
    int status = zmqnet_task_enqueue(txn->txn, task, body, (size_t)bytes, id);
    return status == 0 ? py_text(id) : written(status);
}

/* Outside of a call there is no core, so the records are read as by a release without functions. */
static PyObject *request(struct txn *txn, PyObject *body)
{
    char *data;
    Py_ssize_t bytes;
    if (PyBytes_AsStringAndSize(body, &data, &bytes) != 0 || !is_usable(txn))
        return NULL;
    const struct zn_release release = {.is_of_package = true, .limits = ZN_CORE_LIMITS};
    struct zn_work work = {.store.txn = txn->txn, .release = &release};
    struct zn_writer writer = {0};
    struct zn_slice given = {data, (size_t)bytes}, reply;
    int code;
    if (txn->txn->core) {
        code = zn_core_request(txn->txn, given, &reply);
    } else {
        struct zn_core_manifest manifest;
        const struct zn_deploy deploy = {.work = &work, .manifest = &manifest};
        code = zn_request_answer(&deploy, given, true, &writer);
        reply = zn_writer_slice(&writer);
    }
    PyObject *result = code == ZMQNET_ENOMEM
                           ? PyErr_NoMemory()
                           : Py_BuildValue("iN", code, py_bytes(reply.at, reply.n));
    zn_bytes_free(&writer.bytes);
    return result;
}

/* ---- in a migration ---- */

/* Any thread may ask. */
static PyObject *is_cancelled(struct txn *txn, PyObject *unused)
{
    const struct zn_draft *draft = txn->txn ? txn->txn->draft : NULL;
    return PyBool_FromLong(draft && atomic_load(&draft->is_cancelled));
}

/* No Scan that has returned a record may be used afterwards. */
static PyObject *release_replaced(struct txn *txn, PyObject *unused)
{
    if (!is_usable(txn))
        return NULL;
    zn_core_release_replaced(txn->txn);
    Py_RETURN_NONE;
}

/* The two converters below run no Python code, and create nothing that could start the garbage
 * collector. Otherwise the thread could lose the transaction while it is inside of the library. */

static bool collect_work(struct zmqnet_stored_work *work, void *dict)
{
    work->is_unconverted = true;
    PyObject *id = PyErr_Occurred() ? NULL : py_bytes(work->id, work->id_bytes);
    PyObject *body = id ? py_bytes(work->body, work->body_bytes) : NULL;
    if (body)
        (void)PyDict_SetItem(dict, id, body);
    Py_XDECREF(id);
    Py_XDECREF(body);
    return true;
}

struct replacement {
    const char *function;
    PyObject *bodies;
    int converts;
};

static bool replace_work(struct zmqnet_stored_work *work, void *arg)
{
    const struct replacement *replacement = arg;
    PyObject *id = PyErr_Occurred() ? NULL : py_bytes(work->id, work->id_bytes);
    PyObject *body = id ? PyDict_GetItem(replacement->bodies, id) : NULL;
    Py_XDECREF(id);
    if (body && PyBytes_Check(body)) {
        work->function = replacement->function;
        work->is_unconverted = !replacement->converts;
        work->body = PyBytes_AsString(body);
        work->body_bytes = (size_t)PyBytes_Size(body);
    }
    return body != NULL;
}

static PyObject *read_work(struct txn *txn, PyObject *args)
{
    const char *function;
    PyObject *bodies = PyArg_ParseTuple(args, "s", &function) ? PyDict_New() : NULL;
    int status = 0;
    if (bodies && is_usable(txn))
        status = zmqnet_migrate_work(txn->txn, function, collect_work, bodies);
    if (status == 0 && !PyErr_Occurred())
        return bodies;
    Py_XDECREF(bodies);
    return PyErr_Occurred() ? NULL : written(status);
}

static PyObject *write_work(struct txn *txn, PyObject *args)
{
    struct replacement replacement;
    const char *function;
    if (!PyArg_ParseTuple(args, "ssO!p", &function, &replacement.function, &PyDict_Type,
                          &replacement.bodies, &replacement.converts) ||
        !is_usable(txn))
        return NULL;
    int status = zmqnet_migrate_work(txn->txn, function, replace_work, &replacement);
    return PyErr_Occurred() ? NULL : written(status);
}

bool py_add_txn(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("lend", lend, METH_NOARGS),
        PY_METHOD("borrow", borrow, METH_NOARGS),
        PY_METHOD("take_back", take_back, METH_NOARGS),
        PY_METHOD("get", get, METH_O),
        PY_METHOD("count", count, METH_VARARGS),
        PY_METHOD("size", size, METH_NOARGS),
        PY_METHOD("scan", scan_begin, METH_VARARGS),
        PY_METHOD("put", put, METH_VARARGS),
        PY_METHOD("delete", delete_key, METH_O),
        PY_METHOD("authority", authority, METH_NOARGS),
        PY_METHOD("enter", enter, METH_VARARGS),
        PY_METHOD("is_repeat", is_repeat, METH_VARARGS),
        PY_METHOD("set_timer", set_timer, METH_VARARGS),
        PY_METHOD("cancel_timer", cancel_timer, METH_O),
        PY_METHOD("enqueue", enqueue, METH_VARARGS),
        PY_METHOD("request", request, METH_O),
        PY_METHOD("is_cancelled", is_cancelled, METH_NOARGS),
        PY_METHOD("release_replaced", release_replaced, METH_NOARGS),
        PY_METHOD("read_work", read_work, METH_VARARGS),
        PY_METHOD("write_work", write_work, METH_VARARGS),
        {0},
    };
    static PyType_Slot txn_slots[] = {{Py_tp_methods, methods}, {Py_tp_dealloc, txn_dealloc}, {0}};
    static PyType_Slot scan_slots[] = {
        {Py_tp_iter, PyObject_SelfIter},
        {Py_tp_iternext, scan_next},
        {Py_tp_dealloc, scan_dealloc},
        {0},
    };
    write_failed = PyErr_NewException("zmqnet._native.WriteFailed", NULL, NULL);
    return write_failed && PyModule_AddObjectRef(module, "WriteFailed", write_failed) == 0 &&
           py_add_type(module, "zmqnet._native.Txn", sizeof(struct txn), txn_slots, &txn_type) &&
           py_add_type(module, "zmqnet._native.Scan", sizeof(struct scan), scan_slots, &scan_type);
}
