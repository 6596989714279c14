/* SPDX-License-Identifier: MIT */
/* Election: the host of a worker (service/election.h). ../zmqnet/service/host.py uses this. */
#include "native.h"

#include "os/clock.h"
#include "service/election.h"

struct election {
    PyObject_HEAD struct zn_election of_library;
};

static PyTypeObject *election_type;

static PyObject *election_new(PyTypeObject *type, PyObject *args, PyObject *)
{
    int is_dedicated, waits, has_token;
    if (!PyArg_ParseTuple(args, "ppp", &is_dedicated, &waits, &has_token))
        return nullptr;
    const struct zn_host_options options = {
        .is_dedicated = is_dedicated, .waits = waits, .has_token = has_token};
    struct election *self = py_new(type);
    if (self)
        zn_election_init(&self->of_library, options, zn_clock_us());
    return (PyObject *)self;
}

static PyObject *stand(struct election *self, PyObject *args)
{
    struct zn_candidate candidate = {.data_option = "data_dir",
                                     .open_all = "zmqnet.open_all(Jobs, Rota)"};
    struct zmqnet_diag diag = {};
    const char *dir, *replica, *code;
    unsigned long long loaded_ns;
    if (!PyArg_ParseTuple(args, "ysO&sK", &dir, &replica, py_to_services, &candidate.services,
                          &code, &loaded_ns))
        return nullptr;
    snprintf(candidate.dir, sizeof candidate.dir, "%s", dir);
    snprintf(candidate.replica, sizeof candidate.replica, "%s", replica);
    snprintf(candidate.code, sizeof candidate.code, "%s", code);
    candidate.loaded_ns = loaded_ns;
    return py_outcome(zn_election_stand(&self->of_library, &candidate, getpid(), getppid(), &diag),
                      &diag);
}

static PyObject *after_fork(struct election *self, PyObject *)
{
    struct zmqnet_diag diag = {};
    return py_outcome(zn_election_after_fork(&self->of_library, getpid(), getppid(), &diag), &diag);
}

static PyObject *has_predecessor(struct election *self, PyObject *)
{
    return PyBool_FromLong(zn_election_has_predecessor(&self->of_library));
}

static PyObject *step(struct election *self, PyObject *args)
{
#define ACTION_NAME(name) #name,
    static const char *const actions[] = {ZN_HOST_ACTIONS(ACTION_NAME)};
#undef ACTION_NAME
    struct zn_election *election = &self->of_library;
    struct zn_worker_facts facts = {};
    int is_superseded, supersedes, is_served, is_ready = 0, is_unfit = 0, is_fatal = 0;
    if (!PyArg_ParseTuple(args, "iyppp|(pppsss)", &facts.error, &facts.program, &is_superseded,
                          &supersedes, &is_served, &is_ready, &is_unfit, &is_fatal, &facts.state,
                          &facts.name, &facts.schemas))
        return nullptr;
    facts.is_superseded = is_superseded;
    facts.supersedes = supersedes;
    facts.is_served = is_served;
    facts.is_open = facts.state != nullptr;
    facts.is_ready = is_ready;
    facts.is_unfit = is_unfit;
    facts.is_fatal = is_fatal;
    enum zn_host_action action;
    PY_BLOCKING(action = zn_election_step(election, &facts, zn_clock_us()));
    return Py_BuildValue(
        "sNNppppp", actions[action], py_outcome(election->error.code, &election->error),
        py_text(election->why_not), election->must_warn, election->is_starting,
        election->host.is_ready, election->host.uses_token, election->host.uses_name);
}

static PyObject *withdraw(struct election *self, PyObject *)
{
    zn_election_withdraw(&self->of_library);
    Py_RETURN_NONE;
}

static PyObject *leave(struct election *self, PyObject *)
{
    zn_election_leave(&self->of_library);
    Py_RETURN_NONE;
}

bool py_add_election(PyObject *module)
{
    static PyMethodDef methods[] = {
        PY_METHOD("stand", stand, METH_VARARGS),
        PY_METHOD("after_fork", after_fork, METH_NOARGS),
        PY_METHOD("has_predecessor", has_predecessor, METH_NOARGS),
        PY_METHOD("step", step, METH_VARARGS),
        PY_METHOD("withdraw", withdraw, METH_NOARGS),
        PY_METHOD("leave", leave, METH_NOARGS),
        {},
    };
    static PyType_Slot slots[] = {{Py_tp_new, election_new}, {Py_tp_methods, methods}, {}};
    return py_add_type(module, "zmqnet._native.Election", sizeof(struct election), slots,
                       &election_type);
}
