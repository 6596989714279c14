/* SPDX-License-Identifier: MIT */
/* Cron expressions. ../zmqnet/service/cron.py uses this. */
#include "native.h"

#include "service/core/cron.h"

/* After a failure, an exception is set. */
static bool call_offset_at(int64_t time_s, int32_t *offset_s, void *function)
{
    PyObject *offset = PyObject_CallFunction(function, "L", (long long)time_s);
    bool is_read = offset && PyLong_AsInt32(offset, offset_s) == 0;
    Py_XDECREF(offset);
    return is_read;
}

static PyObject *cron_check(PyObject *, PyObject *args)
{
    const char *expression, *name;
    Py_ssize_t expression_bytes, name_bytes;
    PyObject *offset_at;
    unsigned long long now_us;
    if (!PyArg_ParseTuple(args, "s#s#OK", &expression, &expression_bytes, &name, &name_bytes,
                          &offset_at, &now_us))
        return nullptr;
    const struct zn_cron_zone zone = {call_offset_at, offset_at};
    struct zmqnet_diag diag;
    int status = zn_cron_check((struct zn_slice){expression, (size_t)expression_bytes},
                               (struct zn_slice){name, (size_t)name_bytes},
                               offset_at == Py_None ? nullptr : &zone, now_us, &diag);
    if (PyErr_Occurred())
        return nullptr;
    return py_text(status == 0 ? "" : diag.text);
}

static PyObject *cron_next_us(PyObject *, PyObject *args)
{
    const char *expression;
    PyObject *offset_at;
    unsigned long long after_us;
    if (!PyArg_ParseTuple(args, "sOK", &expression, &offset_at, &after_us))
        return nullptr;
    const struct zn_cron_zone zone = {call_offset_at, offset_at};
    uint64_t time_us = zn_cron_next_us(zn_slice_of(expression), &zone, after_us);
    return PyErr_Occurred() ? nullptr : PyLong_FromUInt64(time_us);
}

bool py_add_cron(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("cron_check", cron_check, METH_VARARGS),
        PY_METHOD("cron_next_us", cron_next_us, METH_VARARGS),
        {},
    };
    return PyModule_AddFunctions(module, functions) == 0;
}
