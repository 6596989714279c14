/* SPDX-License-Identifier: MIT */
/*
 * The record store during one command or query. ../zmqnet/service/store.py describes the methods.
 *
 * One thread owns the transaction at a time. No method releases the GIL, so a thread that has lost
 * the ownership is not inside of the library, and cannot enter it again.
 */
#include "native.h"

#define ENDED                                                                                      \
    "the state of a service can be used only while its command or query is running, and only in "  \
    "that thread. Return the values that you need, instead of keeping a table or `self`"

struct txn {
    PyObject_HEAD zmqnet_txn *txn; /* NULL after the callback */
    pthread_t owner;
    bool is_on_offer; /* lend() has been called, and no thread has borrowed the transaction yet */
    bool has_refusal; /* refuse_but_commit() has been called, with this savepoint */
    uint64_t savepoint;
    uint32_t rollbacks_n; /* a rollback frees records, so it ends every scan that has begun */
};

struct scan {
    PyObject_HEAD struct txn *txn;
    PyObject *bounds; /* contains the bytes that `range` points to */
    struct zmqnet_key_range range;
    struct zmqnet_record record;
    uint32_t rollbacks_n;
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
    PyErr_SetString(PyExc_RuntimeError, ENDED);
    return false;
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

static PyObject *scan_begin(struct txn *txn, PyObject *args)
{
    struct zmqnet_key_range range = {0};
    struct scan *scan = parse_range(args, &range) ? py_new(scan_type) : NULL;
    if (scan) {
        scan->txn = (struct txn *)Py_NewRef((PyObject *)txn);
        scan->bounds = Py_NewRef(args);
        scan->range = range;
        scan->rollbacks_n = txn->rollbacks_n;
    }
    return (PyObject *)scan;
}

static PyObject *scan_next(struct scan *scan)
{
    if (scan->rollbacks_n != scan->txn->rollbacks_n)
        return PyErr_Format(PyExc_RuntimeError, ENDED);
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

static PyObject *savepoint(struct txn *txn, PyObject *unused)
{
    return is_usable(txn) ? PyLong_FromUnsignedLongLong(zmqnet_txn_savepoint(txn->txn)) : NULL;
}

static PyObject *refuse_but_commit(struct txn *txn, PyObject *args)
{
    unsigned long long point;
    if (!PyArg_ParseTuple(args, "K", &point) || !is_usable(txn))
        return NULL;
    txn->rollbacks_n++;
    int status = zmqnet_txn_rollback(txn->txn, point);
    if (status == 0) {
        txn->has_refusal = true;
        txn->savepoint = point;
        zmqnet_txn_commit_on_refusal(txn->txn);
    }
    return written(status);
}

static PyObject *fail(struct txn *txn, PyObject *unused)
{
    if (!txn->has_refusal)
        Py_RETURN_NONE;
    if (!is_usable(txn))
        return NULL;
    txn->rollbacks_n++;
    return written(zmqnet_txn_rollback(txn->txn, txn->savepoint));
}

bool py_add_txn(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("lend", lend, METH_NOARGS),
        PY_METHOD("borrow", borrow, METH_NOARGS),
        PY_METHOD("take_back", take_back, METH_NOARGS),
        PY_METHOD("get", get, METH_O),
        PY_METHOD("count", count, METH_VARARGS),
        PY_METHOD("scan", scan_begin, METH_VARARGS),
        PY_METHOD("put", put, METH_VARARGS),
        PY_METHOD("delete", delete_key, METH_O),
        PY_METHOD("savepoint", savepoint, METH_NOARGS),
        PY_METHOD("refuse_but_commit", refuse_but_commit, METH_VARARGS),
        PY_METHOD("fail", fail, METH_NOARGS),
        {0},
    };
    static PyType_Slot txn_slots[] = {{Py_tp_methods, methods}, {0}};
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
