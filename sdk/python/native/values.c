/* SPDX-License-Identifier: MIT */
#include "native.h"

#include <inttypes.h>

static int to_string(PyObject *value, const char **string, bool is_strict)
{
    Py_ssize_t bytes = 0;
    char *data = NULL;
    *string = NULL;
    if (value == Py_None)
        return true;
    if (PyUnicode_Check(value))
        *string = PyUnicode_AsUTF8AndSize(value, &bytes);
    else if (!PyBytes_Check(value))
        PyErr_Format(PyExc_TypeError, "expected a string, not %.60R", value);
    else if (PyBytes_AsStringAndSize(value, &data, &bytes) == 0)
        *string = data;
    if (!*string)
        return false;
    if (!is_strict || strlen(*string) == (size_t)bytes)
        return true;
    PyErr_Format(PyExc_ValueError, "a name or a path must not contain NUL, but it is %.200R",
                 value);
    return false;
}

int py_to_name(PyObject *value, void *string) { return to_string(value, string, true); }

int py_to_message(PyObject *value, void *string) { return to_string(value, string, false); }

bool py_has_arguments(Py_ssize_t given_n, Py_ssize_t expected_n)
{
    if (given_n != expected_n)
        PyErr_Format(PyExc_TypeError, "expected %zd arguments, not %zd", expected_n, given_n);
    return given_n == expected_n;
}

PyObject *py_text(const char *string)
{
    return PyUnicode_DecodeUTF8(string, string ? (Py_ssize_t)strlen(string) : 0, "replace");
}

PyObject *py_bytes(const void *data, size_t bytes)
{
    return PyBytes_FromStringAndSize(data, (Py_ssize_t)bytes);
}

PyObject *py_id(struct zmqnet_id id)
{
    char text[40];
    int bytes = snprintf(text, sizeof text, "%016" PRIx64 "-%" PRIu64, id.origin, id.seq);
    return PyUnicode_FromStringAndSize(text, bytes);
}

PyObject *py_outcome(int status, const struct zmqnet_diag *diag)
{
    return Py_BuildValue("iN", status, py_text(status != 0 ? diag->text : NULL));
}

void py_put(PyObject **dict, const char *key, PyObject *value)
{
    if (*dict && (!value || PyDict_SetItemString(*dict, key, value) != 0))
        Py_CLEAR(*dict);
    Py_XDECREF(value);
}

void py_append(PyObject **list, PyObject *value)
{
    if (*list && (!value || PyList_Append(*list, value) != 0))
        Py_CLEAR(*list);
    Py_XDECREF(value);
}

bool py_add_type(PyObject *module, const char *name, size_t bytes, PyType_Slot *slots,
                 PyTypeObject **type)
{
    PyType_Spec spec = {
        .name = name,
        .basicsize = (int)bytes,
        .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
        .slots = slots,
    };
    for (const PyType_Slot *slot = slots; slot->slot != 0; slot++) {
        if (slot->slot == Py_tp_new)
            spec.flags &= ~(unsigned)Py_TPFLAGS_DISALLOW_INSTANTIATION;
        if (slot->slot == Py_tp_traverse)
            spec.flags |= Py_TPFLAGS_HAVE_GC;
    }
    *type = (PyTypeObject *)PyType_FromSpec(&spec);
    return *type && PyModule_AddType(module, *type) == 0;
}

void *py_new(PyTypeObject *type) { return PyType_GenericAlloc(type, 0); }

void py_free(PyObject *self)
{
    PyTypeObject *type = Py_TYPE(self);
    freefunc free_memory = PyType_GetSlot(type, Py_tp_free);
    free_memory(self);
    Py_DECREF((PyObject *)type);
}
