/* SPDX-License-Identifier: MIT */
/* The service core (src/service/core): its driver for a replica, and its sandbox. */
#include "native.h"

#include "os/entropy.h"
#include "service/core/sandbox.h"
#include "service/driver.h"

struct driver {
    PyObject_HEAD struct zn_service_driver *driver;
    bool is_attached;
};

struct world {
    PyObject_HEAD struct zn_sandbox sandbox;
};

struct release {
    PyObject_HEAD struct zn_sandbox_release release;
    PyObject *world, *program; /* NULL until the release has joined */
};

static PyTypeObject *driver_type, *world_type, *release_type;

/* ---- conversions ---- */

struct functions {
    struct zmqnet_function *at; /* the names belong to the list */
    size_t n;
};

/* Each function is (name, kind, is_internal, interval_ms, attempts, timeout_ms, concurrency, rate).
 * The caller frees functions->at, also after a failure. */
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
        if (!PyArg_ParseTuple(PyList_GetItem(list, (Py_ssize_t)functions->n), "sipKIIId",
                              &function->name, &kind, &is_internal, &interval_ms,
                              &function->attempts, &function->timeout_ms, &function->concurrency,
                              &function->rate))
            return false;
        function->kind = (enum zmqnet_function_kind)kind;
        function->is_internal = is_internal;
        function->interval_ms = interval_ms;
    }
    return functions->at != NULL;
}

/* Releases the object that could not be opened. */
static PyObject *refuse(void *object, const struct zmqnet_diag *diag)
{
    Py_DECREF((PyObject *)object);
    return PyErr_Format(diag->code == ZMQNET_ENOMEM ? PyExc_MemoryError : PyExc_TypeError, "%s",
                        diag->text);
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

/* ---- Driver ---- */

static PyObject *driver_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct functions functions = {0};
    struct zmqnet_diag diag = {0};
    PyObject *list;
    bool is_valid = PyArg_ParseTuple(args, "O", &list) && read_functions(list, &functions);
    struct driver *self = is_valid ? py_new(type) : NULL;
    int rc = self ? zn_service_driver_open(&self->driver, functions.at, functions.n, &diag) : 0;
    free(functions.at);
    return rc == 0 ? (PyObject *)self : refuse(self, &diag);
}

/* An open log holds a reference, so the log is closed by now. */
static void driver_dealloc(PyObject *self)
{
    zn_service_driver_close(&((struct driver *)self)->driver);
    py_free(self);
}

static PyObject *driver_attach(struct driver *self, PyObject *args)
{
    struct zmqnet_diag diag = {0};
    PyObject *log;
    zmqnet_raft *raft;
    int is_paused;
    if (!PyArg_ParseTuple(args, "Op", &log, &is_paused) || !py_to_raft(log, &raft))
        return NULL;
    if (!raft || self->is_attached)
        return PyErr_Format(PyExc_ValueError, "a driver belongs to exactly one log");
    struct zn_release *release = zn_service_driver_release(self->driver);
    release->is_of_package = true;
    release->next_time = py_next_time;
    const struct zn_service_owner owner = {.is_paused = is_paused};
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
    zn_service_driver_finish(self->driver, number, &outcome);
    Py_RETURN_NONE;
}

static PyObject *begin_stop(struct driver *self, PyObject *unused)
{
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
    zn_service_driver_detach(self->driver);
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

static PyObject *world_read(struct world *self, PyObject *unused)
{
    return py_txn_snapshot(&self->sandbox.records.view);
}

/* ---- Release ---- */

static PyObject *release_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct functions functions = {0};
    struct zmqnet_diag diag = {.code = ZMQNET_ENOMEM, .text = "out of memory"};
    PyObject *world, *list, *callbacks;
    bool is_valid =
        PyArg_ParseTuple(args, "O!OO!", world_type, &world, &list, &PyDict_Type, &callbacks) &&
        read_functions(list, &functions);
    struct release *self = is_valid ? py_new(type) : NULL;
    struct zn_core *core = self ? &self->release.core : NULL;
    int rc = self ? zn_core_open(core, functions.at, functions.n, &diag) : 0;
    free(functions.at);
    if (!self)
        return NULL;
    if (rc != 0 || zn_sandbox_join(&self->release, &((struct world *)world)->sandbox) != 0)
        return refuse(self, &diag);
    self->world = Py_NewRef(world);
    self->program = py_program_new(callbacks, core);
    core->release.is_of_package = true;
    core->release.next_time = py_next_time;
    zn_entropy(core->secret, sizeof core->secret);
    return self->program ? (PyObject *)self : refuse(self, &diag);
}

static void release_dealloc(PyObject *object)
{
    struct release *self = (struct release *)object;
    zn_sandbox_leave(&self->release);
    py_program_free(self->program);
    Py_XDECREF(self->world);
    py_free(object);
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
        PY_METHOD("take_order", take_order, METH_NOARGS),
        PY_METHOD("finish", driver_finish, METH_VARARGS),
        PY_METHOD("begin_stop", begin_stop, METH_NOARGS),
        PY_METHOD("await_stop", await_stop, METH_NOARGS),
        PY_METHOD("detach", driver_detach, METH_NOARGS),
        {0},
    };
    static PyMethodDef world_methods[] = {
        PY_METHOD("time_us", world_time, METH_NOARGS),
        PY_METHOD("read", world_read, METH_NOARGS),
        {0},
    };
    static PyMethodDef release_methods[] = {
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
