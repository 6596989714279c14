/* SPDX-License-Identifier: MIT */
/* The service core (src/service/core): its driver for a replica, and its sandbox. */
#include "native.h"

#include "os/entropy.h"
#include "service/core/sandbox.h"
#include "service/driver.h"

/* What the callbacks of a rollout need. Both are NULL if the release has not been described. */
struct rollout {
    PyObject *release; /* a Release of ../zmqnet/service/release.py */
    PyObject *results; /* a dict with the last result of each thread, which the core still reads */
};

struct driver {
    PyObject_HEAD struct zn_service_driver *driver;
    struct rollout rollout;
    bool is_attached;
};

struct world {
    PyObject_HEAD struct zn_sandbox sandbox;
};

struct release {
    PyObject_HEAD struct zn_sandbox_release release;
    PyObject *world, *program; /* NULL until the release has joined */
    struct rollout rollout;
};

static PyTypeObject *driver_type, *world_type, *release_type;

/* ---- conversions ---- */

struct functions {
    struct zmqnet_function *at; /* the names belong to the list */
    size_t n;
};

/* Each function is (name, kind, is_internal, interval_ms, attempts, timeout_ms, concurrency, rate,
 * since). The caller frees functions->at, also after a failure. */
static bool read_functions(PyObject *list, struct functions *functions)
{
    Py_ssize_t n = PyList_Size(list);
    *functions =
        (struct functions){n >= 0 ? calloc((size_t)n + 1, sizeof *functions->at) : NULL, 0};
    if (n >= 0 && !functions->at)
        PyErr_NoMemory();
    for (; functions->at && functions->n < (size_t)n; functions->n++) {
        struct zmqnet_function *function = &functions->at[functions->n];
        unsigned long long interval_ms;
        int kind, is_internal;
        if (!PyArg_ParseTuple(PyList_GetItem(list, (Py_ssize_t)functions->n), "sipKIIIdI",
                              &function->name, &kind, &is_internal, &interval_ms,
                              &function->attempts, &function->timeout_ms, &function->concurrency,
                              &function->rate, &function->since))
            return false;
        function->kind = (enum zmqnet_function_kind)kind;
        function->is_internal = is_internal;
        function->interval_ms = interval_ms;
    }
    return functions->at != NULL;
}

static void raise_diag(const struct zmqnet_diag *diag)
{
    PyErr_Format(diag->code == ZMQNET_ENOMEM ? PyExc_MemoryError : PyExc_TypeError, "%s",
                 diag->text);
}

/* Releases the object that could not be opened. */
static PyObject *refuse(void *object, const struct zmqnet_diag *diag)
{
    Py_DECREF((PyObject *)object);
    raise_diag(diag);
    return NULL;
}

/* The id and the body of other orders than START may already have been freed. */
static PyObject *order_of(const struct zn_order *order)
{
    bool starts = order->kind == ZN_ORDER_START;
    return Py_BuildValue("iKIINN", (int)order->kind, (unsigned long long)order->number,
                         order->function, order->attempt, py_text(starts ? order->id.at : ""),
                         py_bytes(order->body.at, starts ? order->body.n : 0));
}

/* The arguments are (number, result, error, retry_delay_us, retry_at_us). */
static bool read_outcome(PyObject *args, uint64_t *number, struct zn_attempt_outcome *outcome)
{
    unsigned long long given, delay_us, at_us;
    const char *error;
    Py_ssize_t error_bytes;
    int result;
    if (!PyArg_ParseTuple(args, "Kiy#KK", &given, &result, &error, &error_bytes, &delay_us, &at_us))
        return false;
    *number = given;
    *outcome = (struct zn_attempt_outcome){
        (enum zn_attempt_result)result, {error, (size_t)error_bytes}, delay_us, at_us};
    return true;
}

static PyObject *report_of(const struct zn_rollout_report *report)
{
    return Py_BuildValue(
        "INNNNNN", report->data_version, PyBool_FromLong(report->standing == ZN_STANDING_EXECUTING),
        PyBool_FromLong(report->standing == ZN_STANDING_FAILED),
        PyBool_FromLong(zn_standing_is_misfit(report->standing)), PyBool_FromLong(report->is_ready),
        PyBool_FromLong(report->is_fatal), py_text(report->why));
}

/* ---- the callbacks of a rollout ---- */

/* Calls a method of the release with a Txn and the arguments in `format`, which describes a tuple.
 * The method returns (code, bytes). */
static int call_release(struct rollout *rollout, zmqnet_txn *txn, struct zn_slice *out,
                        const char *method, const char *format, ...)
{
    PyGILState_STATE gil = PyGILState_Ensure();
    va_list list;
    va_start(list, format);
    PyObject *args = Py_VaBuildValue(format, list);
    va_end(list);
    PyObject *store = args ? py_txn_begin(txn) : NULL;
    PyObject *result =
        store ? PyObject_CallMethod(rollout->release, "run", "sOO", method, store, args) : NULL;
    py_txn_end(store);

    PyObject *thread = result ? PyLong_FromUnsignedLong(PyThread_get_thread_ident()) : NULL;
    Py_ssize_t bytes;
    int code;
    if (thread && PyDict_SetItem(rollout->results, thread, result) == 0 &&
        PyArg_ParseTuple(result, "iy#", &code, &out->at, &bytes)) {
        out->n = (size_t)bytes;
    } else {
        static const char why[] = "Python could not run it, probably for a lack of memory";
        PyErr_WriteUnraisable(NULL);
        *out = (struct zn_slice){why, sizeof why - 1};
        code = ZMQNET_CODE_FAILED;
    }
    Py_XDECREF(thread);
    Py_XDECREF(result);
    Py_XDECREF(args);
    PyGILState_Release(gil);
    return code;
}

static int on_migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *rollout)
{
    return call_release(rollout, txn, out, "migrate", "(I)", version);
}

static int on_validate(zmqnet_txn *txn, struct zn_slice *out, void *rollout)
{
    return call_release(rollout, txn, out, "validate", "()");
}

static int on_compare(zmqnet_txn *txn, struct zn_slice *out, void *rollout)
{
    return call_release(rollout, txn, out, "compare", "()");
}

static int on_build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                          struct zn_slice cursor, struct zn_slice *out, void *rollout)
{
    return call_release(rollout, txn, out, "build_index", "(Iy#y#)", id, declaration.at,
                        (Py_ssize_t)declaration.n, cursor.n > 0 ? cursor.at : "",
                        (Py_ssize_t)cursor.n);
}

/* Describes `release` by given.options, which is (version, oldest_version, id, info, indexes,
 * skips_backup, key_lifetime_ms). Raises an exception if it returns false. */
static bool describe(struct zn_release *release, struct rollout *rollout, PyObject *given)
{
    struct zn_release_options options = {.migrate = on_migrate,
                                         .validate = on_validate,
                                         .compare = on_compare,
                                         .build_index = on_build_index,
                                         .arg = rollout};
    struct zmqnet_diag diag = {0};
    Py_ssize_t id_bytes, info_bytes;
    PyObject *list, *tuple = PyObject_GetAttrString(given, "options");
    int skips_backup;
    unsigned long long key_lifetime_ms;
    bool is_valid =
        tuple && PyArg_ParseTuple(tuple, "IIy#y#O!pK", &options.version, &options.oldest_version,
                                  &options.id.at, &id_bytes, &options.info.at, &info_bytes,
                                  &PyList_Type, &list, &skips_backup, &key_lifetime_ms);
    Py_ssize_t n = is_valid ? PyList_Size(list) : 0;
    struct zn_slice *indexes = calloc((size_t)n + 1, sizeof *indexes);
    if (is_valid && !indexes)
        is_valid = PyErr_NoMemory() != NULL;
    for (Py_ssize_t i = 0; is_valid && i < n; i++) {
        Py_ssize_t bytes = 0;
        is_valid = PyArg_Parse(PyList_GetItem(list, i), "y#", &indexes[i].at, &bytes);
        indexes[i].n = (size_t)bytes;
    }
    if (is_valid) {
        options.id.n = (size_t)id_bytes;
        options.info.n = (size_t)info_bytes;
        options.indexes = indexes;
        options.indexes_n = (uint32_t)n;
        options.skips_backup = skips_backup;
        options.key_lifetime_ms = key_lifetime_ms;
        *rollout = (struct rollout){Py_NewRef(given), PyDict_New()};
        is_valid = rollout->results != NULL;
    }
    if (is_valid && zn_release_describe(release, &options, &diag) != 0) {
        raise_diag(&diag);
        is_valid = false;
    }
    free(indexes);
    Py_XDECREF(tuple);
    return is_valid;
}

static void rollout_free(struct rollout *rollout)
{
    Py_CLEAR(rollout->release);
    Py_CLEAR(rollout->results);
}

/* ---- Driver ---- */

static PyObject *driver_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct functions functions = {0};
    struct zmqnet_diag diag = {0};
    PyObject *list, *given;
    bool is_valid = PyArg_ParseTuple(args, "OO", &list, &given) && read_functions(list, &functions);
    struct driver *self = is_valid ? py_new(type) : NULL;
    int rc = self ? zn_service_driver_open(&self->driver, functions.at, functions.n, &diag) : 0;
    free(functions.at);
    if (!self)
        return NULL;
    if (rc != 0)
        return refuse(self, &diag);
    struct zn_release *release = zn_service_driver_release(self->driver);
    release->is_of_package = true;
    release->next_time = py_next_time;
    if (!describe(release, &self->rollout, given))
        Py_CLEAR(self);
    return (PyObject *)self;
}

/* An open log holds a reference, so the log is closed by now. */
static void driver_dealloc(PyObject *self)
{
    zn_service_driver_close(&((struct driver *)self)->driver);
    rollout_free(&((struct driver *)self)->rollout);
    py_free(self);
}

static PyObject *driver_attach(struct driver *self, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    PyObject *log;
    struct driver *sibling = NULL;
    zmqnet_raft *raft;
    int is_paused;
    if (!PyArg_ParseTuple(args, "Op|O!", &log, &is_paused, driver_type, &sibling) ||
        !py_to_raft(log, &raft))
        return NULL;
    if (!raft || self->is_attached)
        return PyErr_Format(PyExc_ValueError, "a driver belongs to exactly one log");
    const struct zn_service_owner owner = {.is_paused = is_paused,
                                           .sibling = sibling ? sibling->driver : NULL};
    int rc = zn_service_driver_attach(self->driver, raft, owner, &diag);
    self->is_attached = rc == 0;
    if (self->is_attached)
        py_log_keep(log, (PyObject *)self);
    return py_outcome(rc, &diag);
}

static PyObject *start_work(struct driver *self, PyObject *unused)
{
    if (self->is_attached)
        zn_service_driver_start_work(self->driver);
    Py_RETURN_NONE;
}

static PyObject *driver_report(struct driver *self, PyObject *unused)
{
    struct zn_rollout_report report = {.standing = ZN_STANDING_STARTING};
    if (self->is_attached)
        zn_service_driver_report(self->driver, &report);
    return report_of(&report);
}

static PyObject *take_order(struct driver *self, PyObject *unused)
{
    struct zn_order order;
    bool is_taken;
    PY_BLOCKING(is_taken = zn_service_driver_take_order(self->driver, true, &order));
    if (!is_taken)
        Py_RETURN_NONE;
    PyObject *taken = order_of(&order);
    if (!taken && order.kind == ZN_ORDER_START)
        zn_service_driver_finish(self->driver, order.number,
                                 &(struct zn_attempt_outcome){.result = ZN_ATTEMPT_CANCELLED});
    return taken;
}

static PyObject *driver_finish(struct driver *self, PyObject *args)
{
    struct zn_attempt_outcome outcome;
    uint64_t number;
    if (!read_outcome(args, &number, &outcome))
        return NULL;
    if (self->driver) /* an attempt that was interrupted may outlast the driver */
        zn_service_driver_finish(self->driver, number, &outcome);
    Py_RETURN_NONE;
}

static PyObject *begin_stop(struct driver *self, PyObject *unused)
{
    if (self->driver)
        zn_service_driver_begin_stop(self->driver);
    Py_RETURN_NONE;
}

static PyObject *await_stop(struct driver *self, PyObject *unused)
{
    PY_BLOCKING((void)zn_service_driver_await_stop(self->driver, true));
    Py_RETURN_NONE;
}

static PyObject *driver_detach(struct driver *self, PyObject *unused)
{
    PY_BLOCKING(zn_service_driver_detach(self->driver));
    Py_RETURN_NONE;
}

static PyObject *driver_close(struct driver *self, PyObject *unused)
{
    struct zn_service_driver *driver = self->driver;
    self->driver = nullptr;
    self->is_attached = false;
    PY_BLOCKING(zn_service_driver_close(&driver));
    Py_RETURN_NONE;
}

/* ---- World ---- */

static PyObject *world_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    unsigned long long time_us;
    zmqnet_txn *from = NULL;
    if (!PyArg_ParseTuple(args, "K|O&", &time_us, py_to_txn, &from))
        return NULL;
    struct world *self = py_new(type);
    if (self)
        zn_sandbox_open(&self->sandbox, time_us, from);
    return (PyObject *)self;
}

static void world_dealloc(PyObject *self)
{
    zn_sandbox_close(&((struct world *)self)->sandbox);
    py_free(self);
}

static PyObject *world_time(struct world *self, PyObject *unused)
{
    return PyLong_FromUnsignedLongLong(self->sandbox.time_us);
}

static PyObject *world_set_limit(struct world *self, PyObject *args)
{
    unsigned long long bytes_max;
    if (!PyArg_ParseTuple(args, "K", &bytes_max))
        return NULL;
    self->sandbox.quota.bytes_max = bytes_max;
    Py_RETURN_NONE;
}

static PyObject *world_read(struct world *self, PyObject *unused)
{
    return py_txn_snapshot(&self->sandbox.records.view);
}

/* ---- Release ---- */

static PyObject *release_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct functions functions = {0};
    struct zmqnet_diag diag = {.code = ZMQNET_ENOMEM, .text = "out of memory"};
    PyObject *world, *list, *callbacks, *given = NULL;
    bool is_valid = PyArg_ParseTuple(args, "O!OO!|O", world_type, &world, &list, &PyDict_Type,
                                     &callbacks, &given) &&
                    read_functions(list, &functions);
    struct release *self = is_valid ? py_new(type) : NULL;
    struct zn_core *core = self ? &self->release.core : NULL;
    int rc = self ? zn_core_open(core, functions.at, functions.n, &diag) : 0;
    free(functions.at);
    if (!self)
        return NULL;
    if (rc != 0)
        return refuse(self, &diag);
    core->release.is_of_package = true;
    core->release.next_time = py_next_time;
    if (given && !describe(&core->release, &self->rollout, given)) {
        Py_DECREF((PyObject *)self);
        return NULL;
    }
    if (zn_sandbox_join(&self->release, &((struct world *)world)->sandbox) != 0)
        return refuse(self, &diag);
    self->world = Py_NewRef(world);
    self->program = py_program_new(callbacks, core);
    zn_entropy(core->secret, sizeof core->secret);
    return self->program ? (PyObject *)self : refuse(self, &diag);
}

static void release_dealloc(PyObject *object)
{
    struct release *self = (struct release *)object;
    zn_sandbox_leave(&self->release);
    py_program_free(self->program);
    rollout_free(&self->rollout);
    Py_XDECREF(self->world);
    py_free(object);
}

static PyObject *release_deploy(struct release *self, PyObject *unused)
{
    struct zn_rollout_report report;
    zn_sandbox_deploy(&self->release, &report);
    return report_of(&report);
}

/* call(body, is_command, authority) returns (code, reply). A negative code is a status. */
static PyObject *release_call(struct release *self, PyObject *args)
{
    const char *body;
    Py_ssize_t bytes;
    int is_command, authority;
    if (!PyArg_ParseTuple(args, "y#pi", &body, &bytes, &is_command, &authority))
        return NULL;
    const zmqnet_result result = (is_command ? zn_sandbox_execute : zn_sandbox_query)(
        &self->release, (struct zn_slice){body, (size_t)bytes}, (enum zmqnet_authority)authority);
    return Py_BuildValue("iN", result.status != 0 ? result.status : result.code,
                         py_bytes(result.reply, result.reply_bytes));
}

/* advance(end_us) returns None at the end, an order, or (is_of_timer, text) after a failure. */
static PyObject *release_advance(struct release *self, PyObject *args)
{
    struct zn_sandbox_event event;
    unsigned long long end_us;
    if (!PyArg_ParseTuple(args, "K", &end_us))
        return NULL;
    zn_sandbox_advance(&self->release, end_us, &event);
    if (event.kind == ZN_SANDBOX_ARRIVED)
        Py_RETURN_NONE;
    if (event.kind == ZN_SANDBOX_TASK)
        return order_of(&event.order);
    return Py_BuildValue("NN", PyBool_FromLong(event.kind == ZN_SANDBOX_TIMER_FAILED),
                         py_text(event.text));
}

static PyObject *release_finish(struct release *self, PyObject *args)
{
    struct zn_attempt_outcome outcome;
    uint64_t number;
    if (!read_outcome(args, &number, &outcome))
        return NULL;
    zn_sandbox_finish(&self->release, number, &outcome);
    Py_RETURN_NONE;
}

static bool add_constants(PyObject *module)
{
#define CONSTANT(name)                                                                             \
    {                                                                                              \
#name, ZN_##name                                                                           \
    }
    static const struct {
        const char *name;
        int value;
    } constants[] = {
        CONSTANT(ATTEMPT_CANCELLED),       CONSTANT(ATTEMPT_DONE),      CONSTANT(ATTEMPT_FAILED),
        CONSTANT(ATTEMPT_FAILED_FOR_GOOD), CONSTANT(ATTEMPT_POSTPONED), CONSTANT(ORDER_START),
        CONSTANT(ORDER_TIME_OUT),          CONSTANT(WORK_ATTEMPTS),     CONSTANT(WORK_ATTEMPTS_MAX),
    };
#undef CONSTANT
    for (size_t i = 0; i < sizeof constants / sizeof *constants; i++)
        if (PyModule_AddIntConstant(module, constants[i].name, constants[i].value) != 0)
            return false;
    return true;
}

bool py_add_core(PyObject *module)
{
    static PyMethodDef driver_methods[] = {
        PY_METHOD("attach", driver_attach, METH_VARARGS),
        PY_METHOD("start_work", start_work, METH_NOARGS),
        PY_METHOD("report", driver_report, METH_NOARGS),
        PY_METHOD("take_order", take_order, METH_NOARGS),
        PY_METHOD("finish", driver_finish, METH_VARARGS),
        PY_METHOD("begin_stop", begin_stop, METH_NOARGS),
        PY_METHOD("await_stop", await_stop, METH_NOARGS),
        PY_METHOD("detach", driver_detach, METH_NOARGS),
        PY_METHOD("close", driver_close, METH_NOARGS),
        {0},
    };
    static PyMethodDef world_methods[] = {
        PY_METHOD("time_us", world_time, METH_NOARGS),
        PY_METHOD("read", world_read, METH_NOARGS),
        PY_METHOD("set_limit", world_set_limit, METH_VARARGS),
        {0},
    };
    static PyMethodDef release_methods[] = {
        PY_METHOD("deploy", release_deploy, METH_NOARGS),
        PY_METHOD("call", release_call, METH_VARARGS),
        PY_METHOD("advance", release_advance, METH_VARARGS),
        PY_METHOD("finish", release_finish, METH_VARARGS),
        {0},
    };
#define SLOTS(name)                                                                                \
    static PyType_Slot name##_slots[] = {                                                          \
        {Py_tp_new, name##_new},                                                                   \
        {Py_tp_dealloc, name##_dealloc},                                                           \
        {Py_tp_methods, name##_methods},                                                           \
        {0}                                                                                        \
    }
    SLOTS(driver);
    SLOTS(world);
    SLOTS(release);
#undef SLOTS
    return add_constants(module) &&
           py_add_type(module, "zmqnet._native.Driver", sizeof(struct driver), driver_slots,
                       &driver_type) &&
           py_add_type(module, "zmqnet._native.World", sizeof(struct world), world_slots,
                       &world_type) &&
           py_add_type(module, "zmqnet._native.Release", sizeof(struct release), release_slots,
                       &release_type);
}
