/* SPDX-License-Identifier: MIT */
/*
 * zmqnet._native is the extension module of the Python package, and contains the whole library. It
 * uses only the stable ABI of Python 3.15, so one build serves every later version.
 * ../zmqnet/_native.pyi describes what Python code sees of it.
 *
 * Three rules hold in every file:
 *
 * - A function that may block releases the GIL. Every other function keeps the GIL, which is
 *   cheaper, and makes the function atomic for Python code.
 * - The node's loop never takes the GIL, because a long garbage collection would then stop the
 *   heartbeats. The loop posts items to the node's queues instead. The only exception is a
 *   program's own `on_reload`, which a service does not have.
 * - A failure of the library is returned as a status, and Python code turns it into an exception.
 *
 * Each file calls only files further down.
 *
 *   module.c    the constants, and the assembly of the module
 *   election.c  Election: the host of a worker
 *   service.c   the settings and the directory of a service, and the records of a backup
 *   cluster.c   the operations of a managed cluster
 *   core.c      Driver, World and Release: the service core, at a replica and in a sandbox
 *   plan.c      Plan: converts between the values of a type and JSON
 *   json.c      reads and writes plain JSON
 *   cron.c      checks a cron expression, and finds its next time
 *   keys.c      encodes the parts of a key
 *   http.c      Http: the HTTP server of a replica
 *   log.c       Raft: a replicated log, whose callbacks run Python code
 *   calls.c     starts the calls of a node
 *   node.c      Node: opens, runs and closes a node
 *   items.c     what the node's loop posts, and what Python code takes
 *   txn.c       Txn: the record store during one callback
 *   stream.c    Stream: a snapshot during one callback
 *   peers.c     the peers file, and keys
 *   structs.c   converts the library's structs to Python's values
 *   threads.c   enters Python from the library's threads; interrupts a thread
 *   values.c    converts arguments and single values
 */
#ifndef ZN_PYTHON_NATIVE_H
#define ZN_PYTHON_NATIVE_H

#define Py_LIMITED_API 0x030F0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "zmqnet_http.h"

/* ---- values.c ---- */

/* For the format "O&". Each converter accepts str, bytes, or None for NULL. The string belongs to
 * the argument. A name or a path must not contain NUL, whereas a message ends at its first NUL. */
int py_to_name(PyObject *value, void *string);
int py_to_message(PyObject *value, void *string);
/* For METH_FASTCALL. Raises TypeError unless the numbers are equal. */
bool py_has_arguments(Py_ssize_t given_n, Py_ssize_t expected_n);

/* NULL becomes "", and invalid UTF-8 is replaced. */
PyObject *py_text(const char *string);
PyObject *py_bytes(const void *data, size_t bytes);
/* The form in which the command shows an id, such as "817bdfa49b2965e7-1". */
PyObject *py_id(struct zmqnet_id id);
/* The tuple (status, text). The text is empty if the status is 0. */
PyObject *py_outcome(int status, const struct zmqnet_diag *diag);

/* Each function takes over the reference to `value`, which may be NULL after an error. On any
 * error, it releases *container and sets it to NULL. A series of calls therefore needs only one
 * check, at its end. */
void py_put(PyObject **dict, const char *key, PyObject *value);
void py_append(PyObject **list, PyObject *value);

/* Creates a type, and adds it to the module. Python code can instantiate the type only if `slots`
 * contains Py_tp_new. */
bool py_add_type(PyObject *module, const char *name, size_t bytes, PyType_Slot *slots,
                 PyTypeObject **type);
/* Returns a zeroed instance. */
void *py_new(PyTypeObject *type);
/* The last step of a tp_dealloc. */
void py_free(PyObject *self);

/* A PyMethodDef for a function whose first parameter is a pointer to its own struct. */
#define PY_METHOD(name, function, flags)                                                           \
    {                                                                                              \
        name, (PyCFunction)(void (*)(void))(function), flags, NULL                                 \
    }
#define PY_KEYWORDS (METH_VARARGS | METH_KEYWORDS)

/* Runs one statement without the GIL. */
#define PY_BLOCKING(statement)                                                                     \
    do {                                                                                           \
        PyThreadState *released = PyEval_SaveThread();                                             \
        statement;                                                                                 \
        PyEval_RestoreThread(released);                                                            \
    } while (0)

/* ---- threads.c ---- */

/* The interpreter's states of the library's threads. Creating a state for each callback would take
 * several times as long as a short `apply`, because it maps memory for the stack of frames. All
 * zero is an empty set. The GIL protects it. */
struct py_thread_states {
    struct py_thread_state *first;
};

/* Takes the GIL, as PyGILState_Ensure() does, and keeps the thread's state for later callbacks. */
PyGILState_STATE py_enter(struct py_thread_states *states);
/* Call it after the threads have ended. */
void py_thread_states_free(struct py_thread_states *states);
bool py_add_threads(PyObject *module);

/* ---- structs.c: each returns a dict with the fields of the package's dataclass ---- */

PyObject *py_delivery(const struct zmqnet_delivery *from);
PyObject *py_receipt(const zmqnet_receipt *from);
PyObject *py_event(const struct zmqnet_event *from);
PyObject *py_log_event(const struct zmqnet_raft_event *from);
PyObject *py_log_status(const struct zmqnet_raft_status *from);
PyObject *py_health(const zmqnet_health *from);
PyObject *py_status(const zmqnet_status *from);
PyObject *py_timings(const struct zmqnet_raft_timings *from);
PyObject *py_replica(const struct zmqnet_replica *from);
PyObject *py_key_owner(const struct zmqnet_key_owner *from);
/* These are on the path of every call, so they return the fields in order, as a tuple. */
PyObject *py_result(const zmqnet_result *from);
PyObject *py_message(const struct zmqnet_message *from);
PyObject *py_entry(const struct zmqnet_entry *from);

/* ---- peers.c ---- */

/* Takes over `peers`, also on failure. */
PyObject *py_peers(zmqnet_peers *peers);
/* For the format "O&". Stores a `const zmqnet_peers *`, which belongs to the argument. */
int py_to_peers(PyObject *value, void *peers);
bool py_add_peers(PyObject *module);

/* ---- stream.c and txn.c ---- */

/* The library frees a FILE or a transaction when its callback returns. Python code may keep the
 * object, so the callback must end it. Ending releases the reference, and accepts NULL. */
PyObject *py_stream_begin(FILE *file);
void py_stream_end(PyObject *stream);
bool py_add_stream(PyObject *module);

PyObject *py_txn_begin(zmqnet_txn *txn);
void py_txn_end(PyObject *txn);
/* Returns a Txn that reads a copy of the records, in any thread and for as long as it lives. */
PyObject *py_txn_snapshot(const zmqnet_txn *from);
/* For the format "O&". Stores a `zmqnet_txn *`. Fails unless this thread may use it. */
int py_to_txn(PyObject *value, void *txn);
bool py_add_txn(PyObject *module);

/* ---- items.c ---- */

/* Callbacks of the loop, which post an item to the queue of results. The `arg` of a delivery is the
 * number of its call, that of a message is its channel, and that of a status is a completion from
 * zn_node_reserve_completion(). */
void py_post_event(zmqnet_node *node, const struct zmqnet_event *event, void *unused);
void py_post_delivery(zmqnet_node *node, struct zmqnet_id id,
                      const struct zmqnet_delivery *delivery, void *number);
int py_post_message(zmqnet_node *node, const struct zmqnet_message *message, void *channel);
void py_post_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                    void *completion);
/* Implements Node.take(). */
PyObject *py_take(zmqnet_node *node, enum zmqnet_queue queue, bool waits);
bool py_add_items(PyObject *module);

/* ---- node.c and calls.c ---- */

/* While it is open, a node holds a reference to itself, because the library points to it. The same
 * is true of a log. Python code must not close either while another thread is in a blocking method
 * (../zmqnet/_handle.py). */
struct py_node {
    PyObject_HEAD zmqnet_node *node; /* NULL unless it is open */
    /* What a reload uses: the program's function, or otherwise these paths. All may be NULL. */
    PyObject *on_reload;
    char *peers_path, *key_path;
    struct py_thread_states thread_states;
};

/* For the format "O&". Stores a `struct py_node *`. Fails unless the node is open. */
int py_to_node(PyObject *value, void *node);
bool py_add_node(PyObject *module);

/* For the format "O&". Fills a `struct zmqnet_retry_token` from the bytes in a Result. */
int py_to_retry_token(PyObject *value, void *token);
bool py_add_calls(PyObject *module);

/* ---- log.c and http.c ---- */

/* For the format "O&". Stores a `zmqnet_raft *`, which is NULL for None. */
int py_to_raft(PyObject *value, void *raft);
/* Makes an open log hold a Driver until the log is closed. */
void py_log_keep(PyObject *log, PyObject *driver);
/* Makes a core without a log call `execute`, `query` and `next_time` of a dict. Returns the object
 * that holds them, or NULL. */
struct zn_core;
PyObject *py_program_new(PyObject *callbacks, struct zn_core *core);
void py_program_free(PyObject *program);
/* The `next_time` of struct zn_release. */
uint64_t py_next_time(uint32_t function, uint64_t after_us, void *log);
bool py_add_log(PyObject *module);
bool py_add_http(PyObject *module);

/* ---- keys.c, cron.c, plan.c, core.c, cluster.c, service.c and election.c ---- */

/* For the format "O&". Fills a `struct zn_service_names` from a list that is not empty. */
int py_to_services(PyObject *list, void *to);
bool py_add_cluster(PyObject *module);
bool py_add_core(PyObject *module);
bool py_add_cron(PyObject *module);
bool py_add_election(PyObject *module);
bool py_add_keys(PyObject *module);
bool py_add_plan(PyObject *module);
bool py_add_service(PyObject *module);

#endif
