/* SPDX-License-Identifier: MIT */
/* The parts of the keys of tables and indexes. ../zmqnet/service/layout.py uses this. */
#include "native.h"

#include "records/key_part.h"

#define SMALL_BYTES_MAX 256 /* of data whose encoding fits on the stack */

static PyObject *encode(struct zn_key_part part)
{
    uint8_t small[ZN_KEY_PART_SPACE(SMALL_BYTES_MAX)];
    bool is_small = part.bytes <= SMALL_BYTES_MAX;
    uint8_t *to = is_small ? small : PyMem_Malloc(ZN_KEY_PART_SPACE(part.bytes));
    if (!to)
        return PyErr_NoMemory();
    size_t bytes = zn_key_part_encode(&part, to);
    PyObject *encoded = bytes > 0 ? py_bytes(to, bytes)
                                  : PyErr_Format(PyExc_OverflowError, "the number is out of range");
    if (!is_small)
        PyMem_Free(to);
    return encoded;
}

static PyObject *encode_text(struct zn_key_part part, PyObject *text)
{
    Py_ssize_t bytes;
    part.data = PyUnicode_AsUTF8AndSize(text, &bytes);
    part.bytes = (size_t)bytes;
    return part.data ? encode(part) : NULL;
}

/* key_part(kind, value, is_descending). The data of the part is the value if that is bytes, and
 * otherwise str(value). */
static PyObject *key_part(PyObject *module, PyObject *const *args, Py_ssize_t args_n)
{
    if (!py_has_arguments(args_n, 3))
        return NULL;
    long kind = PyLong_AsLong(args[0]);
    int is_descending = PyErr_Occurred() ? -1 : PyObject_IsTrue(args[2]);
    if (is_descending < 0)
        return NULL;
    struct zn_key_part part = {.kind = (enum zn_key_kind)kind, .is_descending = is_descending};
    if (PyBytes_CheckExact(args[1])) {
        part.data = PyBytes_AsString(args[1]);
        part.bytes = (size_t)PyBytes_Size(args[1]);
        return encode(part);
    }
    PyObject *text = PyObject_Str(args[1]);
    PyObject *encoded = text ? encode_text(part, text) : NULL;
    Py_XDECREF(text);
    return encoded;
}

bool py_add_keys(PyObject *module)
{
    static PyMethodDef functions[] = {PY_METHOD("key_part", key_part, METH_FASTCALL), {0}};
#define KIND(name) (PyModule_AddIntConstant(module, "KEY_" #name, ZN_KEY_PART_##name) == 0)
    return PyModule_AddFunctions(module, functions) == 0 && KIND(NULL) && KIND(FALSE) &&
           KIND(TRUE) && KIND(NUMBER) && KIND(BYTES) && KIND(STRING) && KIND(INSTANT) &&
           KIND(LOCAL_TIME);
}
