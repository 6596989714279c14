/* SPDX-License-Identifier: MIT */
/*
 * A replicated log, or one shard of it. Its callbacks run Python code in the log's threads.
 *
 * The package's callbacks catch every exception. If one escapes all the same, as it can when memory
 * is short, the callback reports a failure of this replica, and never a result.
 */
#include "native.h"

#include "log/host/log.h"
#include "service/core/core.h"

#define CALLBACKS(X)                                                                               \
    X(apply)                                                                                       \
    X(execute)                                                                                     \
    X(query)                                                                                       \
    X(next_time)                                                                                   \
    X(save_begin)                                                                                  \
    X(save)                                                                                        \
    X(load)                                                                                        \
    X(sync)                                                                                        \
    X(on_leadership)                                                                               \
    X(on_event)                                                                                    \
    X(create_shard)                                                                                \
    X(drop_shard)

struct log {
    PyObject_HEAD zmqnet_raft *raft; /* NULL unless the log is open */
    struct py_node *node;
#define DECLARE(name) PyObject *name; /* may be NULL */
    CALLBACKS(DECLARE)
#undef DECLARE
    /* The last result of `apply`, `execute` or `query`. The library reads the reply in it until the
     * next callback. */
    PyObject *result;
    unsigned long long digest; /* from the last result of `apply` */
    PyObject *driver;          /* of the service core, or NULL */
};

/* A call of read_local(). */
struct reader {
    PyObject *function;
    PyObject *number;
};

static PyTypeObject *log_type;

/* ---- the results of callbacks ---- */

/* Takes over `result`, which is (code, reply) or (code, reply, digest), and returns the code. */
static int take_reply(struct log *log, PyObject *result, const void **reply, size_t *reply_bytes,
                      int failure)
{
    Py_ssize_t bytes = 0;
    int code;
    Py_XDECREF(log->result);
    log->result = result;
    if (!result || !PyArg_ParseTuple(result, "iy#|K", &code, reply, &bytes, &log->digest)) {
        PyErr_WriteUnraisable(NULL);
        *reply = NULL;
        bytes = 0;
        code = failure;
    }
    *reply_bytes = (size_t)bytes;
    return code;
}

/* Takes over `result`, and releases the GIL. Returns 0 if the result is 0, and otherwise -1. */
static int leave(PyGILState_STATE gil, PyObject *result)
{
    if (!result)
        PyErr_WriteUnraisable(NULL);
    bool is_zero = result && PyLong_Check(result) && PyObject_Not(result) == 1;
    Py_XDECREF(result);
    PyGILState_Release(gil);
    return is_zero ? 0 : -1;
}

/* ---- entries, transactions and queries ---- */

/* Takes the GIL once for a series of callbacks (log/actor/runner.h). A busy thread of the program
 * keeps the GIL for 5 ms at a time, and each callback would otherwise wait that long. */
static void run_with_gil(void (*work)(void *), void *work_arg, void *node)
{
    PyGILState_STATE gil = py_enter(&((struct py_node *)node)->thread_states);
    work(work_arg);
    PyGILState_Release(gil);
}

static int on_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *fields = py_entry(entry);
    PyObject *result = fields ? PyObject_CallObject(log->apply, fields) : NULL;
    Py_XDECREF(fields);
    int code = take_reply(log, result, reply, reply_bytes, ZMQNET_CANNOT_APPLY);
    PyGILState_Release(gil);
    return code;
}

/* The digest came with the result of `apply`, because this callback has no way to fail. */
static uint64_t on_digest(void *arg)
{
    const struct log *log = arg;
    return log->digest;
}

static int on_execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                      size_t *reply_bytes, void *arg)
{
    struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *store = py_txn_begin(txn);
    PyObject *result =
        PyObject_CallFunction(log->execute, "NOKKKKI", py_bytes(request->body, request->body_bytes),
                              store, (unsigned long long)request->time_us,
                              (unsigned long long)request->term, (unsigned long long)request->index,
                              (unsigned long long)request->log_id, request->timeout_ms);
    py_txn_end(store);
    int code = take_reply(log, result, reply, reply_bytes, ZMQNET_EABORTED);
    PyGILState_Release(gil);
    return code;
}

static int on_query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *store = query->txn ? py_txn_begin(query->txn) : NULL;
    PyObject *result = PyObject_CallFunction(
        log->query, "NOIK", py_bytes(query->body, query->body_bytes), query->txn ? store : Py_None,
        query->version, (unsigned long long)query->token);
    py_txn_end(store);
    int code = take_reply(log, result, reply, reply_bytes, ZMQNET_CANNOT_APPLY);
    PyGILState_Release(gil);
    return code;
}

uint64_t py_next_time(uint32_t function, uint64_t after_us, void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *result =
        PyObject_CallFunction(log->next_time, "IK", function, (unsigned long long)after_us);
    uint64_t time_us = result ? PyLong_AsUnsignedLongLongMask(result) : 0;
    (void)leave(gil, result);
    return time_us;
}

/* ---- snapshots ---- */

static int on_save_begin(void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    return leave(gil, PyObject_CallNoArgs(log->save_begin));
}

static int on_save(FILE *to, void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *stream = py_stream_begin(to);
    PyObject *result = PyObject_CallFunction(log->save, "(O)", stream);
    py_stream_end(stream);
    return leave(gil, result);
}

static int on_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *stream = py_stream_begin(from);
    PyObject *result =
        PyObject_CallFunction(log->load, "OKKI", stream, (unsigned long long)snapshot->index,
                              (unsigned long long)snapshot->log_id, snapshot->version);
    py_stream_end(stream);
    return leave(gil, result);
}

/* The function returns (log_id, index), or -1 after a failure. */
static int on_sync(struct zmqnet_position *position, void *arg)
{
    const struct log *log = arg;
    unsigned long long log_id = 0, index = 0;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *result = PyObject_CallNoArgs(log->sync);
    bool has_position = result && PyTuple_Check(result);
    if (has_position && !PyArg_ParseTuple(result, "KK", &log_id, &index))
        Py_CLEAR(result);
    has_position = has_position && result;
    (void)leave(gil, result);
    if (has_position)
        *position = (struct zmqnet_position){log_id, index};
    return has_position ? 0 : -1;
}

/* ---- events ---- */

static void on_leadership(uint64_t term, void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    (void)leave(gil, PyObject_CallFunction(log->on_leadership, "K", (unsigned long long)term));
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    const struct log *log = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    (void)leave(gil, PyObject_CallFunction(log->on_event, "(N)", py_log_event(event)));
}

/* ---- what a log holds while it is open ---- */

/* `callbacks` is a dict, whose keys are the names in CALLBACKS. */
static void keep_callbacks(struct log *log, PyObject *callbacks)
{
#define KEEP(name) log->name = Py_XNewRef(PyDict_GetItemString(callbacks, #name));
    CALLBACKS(KEEP)
#undef KEEP
}

static void release_callbacks(struct log *log)
{
#define RELEASE(name) Py_CLEAR(log->name);
    CALLBACKS(RELEASE)
#undef RELEASE
    Py_CLEAR(log->result);
}

static void attach(struct log *log, struct py_node *node, PyObject *callbacks)
{
    Py_INCREF((PyObject *)log);
    log->node = (struct py_node *)Py_NewRef((PyObject *)node);
    keep_callbacks(log, callbacks);
}

/* After the last callback. */
static void detach(struct log *log)
{
    PyObject *node = (PyObject *)log->node;
    log->raft = NULL;
    log->node = NULL;
    release_callbacks(log);
    Py_CLEAR(log->driver);
    Py_DECREF(node);
    Py_DECREF((PyObject *)log);
}

void py_log_keep(PyObject *log, PyObject *driver)
{
    ((struct log *)log)->driver = Py_NewRef(driver);
}

/* ---- the callbacks of a sandbox, which has no log ---- */

PyObject *py_program_new(PyObject *callbacks, struct zn_core *core)
{
    struct log *log = py_new(log_type);
    if (log)
        keep_callbacks(log, callbacks);
    core->execute = on_execute;
    core->query = on_query;
    core->release.arg = log;
    return (PyObject *)log;
}

void py_program_free(PyObject *program)
{
    if (program)
        release_callbacks((struct log *)program);
    Py_XDECREF(program);
}

/* ---- shards ---- */

/* The function gets the shard's own Raft. It returns -1, or the shard's callbacks, which must
 * have the same names as those of its log. */
static int on_create_shard(const struct zmqnet_shard *shard, void **state, void *arg)
{
    const struct log *sharded = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    struct log *log = py_new(log_type);
    if (log)
        log->raft = shard->raft;
    PyObject *callbacks = PyObject_CallFunction(sharded->create_shard, "OIIN", log, shard->number,
                                                shard->count, py_text(shard->name));
    bool is_created = callbacks && PyDict_Check(callbacks);
    if (is_created)
        attach(log, sharded->node, callbacks);
    else if (log)
        log->raft = NULL;
    *state = log;
    Py_XDECREF((PyObject *)log);
    (void)leave(gil, callbacks);
    return is_created ? 0 : -1;
}

static void on_drop_shard(const struct zmqnet_shard *shard, void *state, void *arg)
{
    const struct log *sharded = arg;
    struct log *log = state;
    PyGILState_STATE gil = PyGILState_Ensure();
    log->raft = NULL;
    PyObject *result = PyObject_CallFunction(sharded->drop_shard, "IN", shard->number,
                                             PyBool_FromLong(shard->has_left));
    detach(log);
    (void)leave(gil, result);
}

/* ---- opening and closing ---- */

static void set_callbacks(struct zmqnet_raft_options *options, struct log *log, bool has_digest)
{
    options->arg = log;
    options->apply = log->apply ? on_apply : NULL;
    options->digest = has_digest ? on_digest : NULL;
    options->execute = log->execute ? on_execute : NULL;
    options->query = log->query ? on_query : NULL;
    options->save_begin = log->save_begin ? on_save_begin : NULL;
    options->save = log->save ? on_save : NULL;
    options->load = log->load ? on_load : NULL;
    options->sync = log->sync ? on_sync : NULL;
    options->on_leadership = log->on_leadership ? on_leadership : NULL;
    options->on_event = log->on_event ? on_event : NULL;
    options->create_shard = log->create_shard ? on_create_shard : NULL;
    options->drop_shard = log->drop_shard ? on_drop_shard : NULL;
}

static PyObject *log_open(struct log *log, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"node",
                            "callbacks",
                            "has_digest",
                            "data_dir",
                            "name",
                            "program",
                            "version",
                            "announced_version",
                            "replace",
                            "restore",
                            "restore_as_copy",
                            "restore_other_log",
                            "clients",
                            "leases",
                            "stop_on_divergence",
                            "records_bytes_max",
                            "backups",
                            "create",
                            NULL};
    struct zmqnet_raft_options options = {0};
    struct py_node *node;
    PyObject *callbacks;
    int has_digest, replace, as_copy, other_log, clients, leases, stops, create;
    unsigned long long records_bytes_max;
    if (log->node)
        return PyErr_Format(PyExc_ValueError, "the log is already open");
    if (!PyArg_ParseTupleAndKeywords(
            args, keywords, "O&O!pO&O&O&IIpO&pppppK(O&II)p", names, py_to_node, &node, &PyDict_Type,
            &callbacks, &has_digest, py_to_name, &options.data_dir, py_to_name, &options.name,
            py_to_name, &options.program, &options.version, &options.announced_version, &replace,
            py_to_name, &options.restore, &as_copy, &other_log, &clients, &leases, &stops,
            &records_bytes_max, py_to_name, &options.backups.dir, &options.backups.interval_s,
            &options.backups.keep, &create))
        return NULL;
    options.create = create;
    options.replace = replace;
    options.restore_as_copy = as_copy;
    options.restore_other_log = other_log;
    options.clients = clients;
    options.leases = leases;
    options.stop_on_divergence = stops;
    options.records_bytes_max = records_bytes_max;
    attach(log, node, callbacks);
    set_callbacks(&options, log, has_digest);

    struct zmqnet_diag diag = {0};
    zmqnet_node *opened = node->node;
    zmqnet_raft *raft = NULL;
    int status;
    PY_BLOCKING(status = zmqnet_raft_open(&raft, opened, &options, &diag));
    log->raft = raft;
    if (status == 0)
        zn_log_set_runner(raft, run_with_gil, node);
    else
        detach(log);
    return py_outcome(status, &diag);
}

/* Not for a shard, which its log closes. */
static PyObject *log_close(struct log *log, PyObject *unused)
{
    zmqnet_raft *raft = log->raft;
    if (!raft)
        Py_RETURN_NONE;
    log->raft = NULL;
    if (zn_node_is_inherited(raft->actor->node))
        log->driver = NULL; /* another thread may have held its lock at the fork */
    Py_XDECREF(log->driver ? PyObject_CallMethod(log->driver, "detach", NULL) : NULL);
    PyErr_Clear();
    PY_BLOCKING(zmqnet_raft_close(&raft));
    detach(log);
    Py_RETURN_NONE;
}

static int log_bool(struct log *log) { return log->raft != NULL; }

static bool is_open(const struct log *log)
{
    if (!log->raft)
        PyErr_SetString(PyExc_ValueError, "the log is not open");
    return log->raft != NULL;
}

int py_to_raft(PyObject *value, void *raft)
{
    bool is_log = Py_IS_TYPE(value, log_type);
    *(zmqnet_raft **)raft = is_log ? ((struct log *)value)->raft : NULL;
    if (!is_log && value != Py_None)
        PyErr_Format(PyExc_TypeError, "expected a log, not %.60R", value);
    return is_log ? is_open((struct log *)value) : value == Py_None;
}

/* ---- calls: these return ZMQNET_ECLOSED for a shard that has left ---- */

static PyObject *append(struct log *log, PyObject *args)
{
    struct zmqnet_raft_call call = {0};
    const char *body;
    Py_ssize_t bytes;
    unsigned long number;
    if (!PyArg_ParseTuple(args, "y#O&Ik", &body, &bytes, py_to_retry_token, &call.retry,
                          &call.timeout_ms, &number))
        return NULL;
    return PyLong_FromLong(log->raft ? zmqnet_raft_append_async(log->raft, body, (size_t)bytes,
                                                                &call, NULL, (void *)number)
                                     : ZMQNET_ECLOSED);
}

static void reader_free(struct reader *reader)
{
    Py_DECREF(reader->function);
    Py_DECREF(reader->number);
    free(reader);
}

static void on_read(int status, void *arg)
{
    struct reader *reader = arg;
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *result = PyObject_CallFunction(reader->function, "iO", status, reader->number);
    reader_free(reader);
    (void)leave(gil, result);
}

static PyObject *read_local(struct log *log, PyObject *args)
{
    struct zmqnet_raft_call call = {0};
    PyObject *function, *number;
    if (!PyArg_ParseTuple(args, "OIO", &function, &call.timeout_ms, &number))
        return NULL;
    struct reader *reader = malloc(sizeof *reader);
    if (!reader)
        return PyLong_FromLong(ZMQNET_ENOMEM);
    *reader = (struct reader){Py_NewRef(function), Py_NewRef(number)};
    int status =
        log->raft ? zmqnet_raft_read_async(log->raft, &call, on_read, reader) : ZMQNET_ECLOSED;
    if (status != 0)
        reader_free(reader);
    return PyLong_FromLong(status);
}

static PyObject *answer(struct log *log, PyObject *args)
{
    unsigned long long token;
    const char *reply;
    Py_ssize_t bytes;
    int code;
    if (!PyArg_ParseTuple(args, "Kiy#", &token, &code, &reply, &bytes))
        return NULL;
    return PyLong_FromLong(log->raft
                               ? zmqnet_raft_answer(log->raft, token, code, reply, (size_t)bytes)
                               : ZMQNET_ECLOSED);
}

/* ---- operation ---- */

static PyObject *log_status(struct log *log, PyObject *unused)
{
    struct zmqnet_raft_status status;
    if (!is_open(log))
        return NULL;
    zmqnet_raft_status_get(log->raft, &status, sizeof status);
    return py_log_status(&status);
}

static PyObject *snapshot(struct log *log, PyObject *unused)
{
    if (log->raft)
        zmqnet_raft_snapshot(log->raft);
    Py_RETURN_NONE;
}

static PyObject *set_problem(struct log *log, PyObject *args)
{
    const char *text;
    int cause = ZN_CONDITION_PROGRAM;
    if (!PyArg_ParseTuple(args, "O&|i", py_to_message, &text, &cause))
        return NULL;
    if (log->raft)
        zn_log_set_problem(log->raft, (enum zn_condition_cause)cause, text);
    Py_RETURN_NONE;
}

static PyObject *transfer_leadership(struct log *log, PyObject *unused)
{
    zmqnet_raft *raft = log->raft;
    if (raft)
        PY_BLOCKING(zmqnet_raft_transfer_leadership(raft));
    Py_RETURN_NONE;
}

bool py_add_log(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("open", log_open, PY_KEYWORDS),
        PY_METHOD("close", log_close, METH_NOARGS),
        PY_METHOD("append", append, METH_VARARGS),
        PY_METHOD("read", read_local, METH_VARARGS),
        PY_METHOD("answer", answer, METH_VARARGS),
        PY_METHOD("status", log_status, METH_NOARGS),
        PY_METHOD("snapshot", snapshot, METH_NOARGS),
        PY_METHOD("set_problem", set_problem, METH_VARARGS),
        PY_METHOD("transfer_leadership", transfer_leadership, METH_NOARGS),
        {0},
    };
    static PyType_Slot slots[] = {
        {Py_tp_new, PyType_GenericNew},
        {Py_nb_bool, log_bool},
        {Py_tp_methods, methods},
        {0},
    };
    return py_add_type(module, "zmqnet._native.Raft", sizeof(struct log), slots, &log_type);
}
