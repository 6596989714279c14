/* SPDX-License-Identifier: MIT */
/* A snapshot during `save` or `load`. The stream may be slow, so every method releases the GIL. */
#include "native.h"

struct stream {
    PyObject_HEAD FILE *file; /* NULL after the callback */
    pthread_mutex_t lock; /* keeps the callback from returning while another thread uses `file` */
};

static PyTypeObject *stream_type;

PyObject *py_stream_begin(FILE *file)
{
    struct stream *stream = py_new(stream_type);
    if (stream) {
        stream->file = file;
        stream->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    }
    return (PyObject *)stream;
}

/* Releases the GIL. The caller must check stream->file, and then call leave(). */
static PyThreadState *enter(struct stream *stream)
{
    PyThreadState *released = PyEval_SaveThread();
    pthread_mutex_lock(&stream->lock);
    return released;
}

/* Returns `result`. If the result is negative, raises OSError with `error` and `failure`. */
static PyObject *leave(struct stream *stream, PyThreadState *released, long long result, int error,
                       const char *failure)
{
    if (!stream->file)
        failure = "the file of a snapshot can be used only until `save` or `load` returns";
    pthread_mutex_unlock(&stream->lock);
    PyEval_RestoreThread(released);
    if (result >= 0)
        return PyLong_FromLongLong(result);
    PyObject *arguments = Py_BuildValue("is", error, failure);
    if (arguments)
        PyErr_SetObject(PyExc_OSError, arguments);
    Py_XDECREF(arguments);
    return NULL;
}

void py_stream_end(PyObject *self)
{
    struct stream *stream = (struct stream *)self;
    if (!stream)
        return;
    PyThreadState *released = enter(stream);
    stream->file = NULL;
    pthread_mutex_unlock(&stream->lock);
    PyEval_RestoreThread(released);
    Py_DECREF(self);
}

static PyObject *read_into(struct stream *stream, PyObject *args)
{
    Py_buffer buffer;
    if (!PyArg_ParseTuple(args, "w*", &buffer))
        return NULL;
    PyThreadState *released = enter(stream);
    size_t n = stream->file ? fread(buffer.buf, 1, (size_t)buffer.len, stream->file) : 0;
    bool is_read = stream->file && !ferror(stream->file);
    PyObject *result =
        leave(stream, released, is_read ? (long long)n : -1, EIO, "the snapshot cannot be read");
    PyBuffer_Release(&buffer);
    return result;
}

static PyObject *write_all(struct stream *stream, PyObject *args)
{
    Py_buffer buffer;
    if (!PyArg_ParseTuple(args, "y*", &buffer))
        return NULL;
    PyThreadState *released = enter(stream);
    size_t n = (size_t)buffer.len;
    bool is_written = stream->file && fwrite(buffer.buf, 1, n, stream->file) == n;
    PyObject *result = leave(stream, released, is_written ? buffer.len : -1, EIO,
                             "the snapshot cannot be written");
    PyBuffer_Release(&buffer);
    return result;
}

static PyObject *seek(struct stream *stream, PyObject *args)
{
    long long offset;
    int whence;
    char failure[80];
    if (!PyArg_ParseTuple(args, "Li", &offset, &whence))
        return NULL;
    snprintf(failure, sizeof failure, "cannot seek to offset %lld in the snapshot", offset);
    PyThreadState *released = enter(stream);
    bool is_moved = stream->file && fseeko(stream->file, (off_t)offset, whence) == 0;
    return leave(stream, released, is_moved ? ftello(stream->file) : -1, EINVAL, failure);
}

static PyObject *tell(struct stream *stream, PyObject *unused)
{
    PyThreadState *released = enter(stream);
    return leave(stream, released, stream->file ? ftello(stream->file) : -1, EIO,
                 "the position in the snapshot is unknown");
}

bool py_add_stream(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("readinto", read_into, METH_VARARGS),
        PY_METHOD("write", write_all, METH_VARARGS),
        PY_METHOD("seek", seek, METH_VARARGS),
        PY_METHOD("tell", tell, METH_NOARGS),
        {0},
    };
    static PyType_Slot slots[] = {{Py_tp_methods, methods}, {0}};
    return py_add_type(module, "zmqnet._native.Stream", sizeof(struct stream), slots, &stream_type);
}
