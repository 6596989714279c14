/* SPDX-License-Identifier: MIT */
#include "native.h"

#include <linux/futex.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <time.h>

/* ---- the states of the library's threads ---- */

struct py_thread_state {
    struct py_thread_state *next;
    PyThreadState *state;
    pthread_t thread;
    pid_t process;
};

static void *delete_state(void *state)
{
    PyThreadState_Delete(state);
    return NULL;
}

/* Removes *link from its list. The thread of that state must have ended. */
static void free_state(struct py_thread_state **link)
{
    struct py_thread_state kept = **link;
    pthread_t deleter;
    free(*link);
    *link = kept.next;
    if (kept.process != getpid()) /* in a child of fork(), Python has freed the state */
        return;
    PyThreadState_Clear(kept.state);
    /* Deleting a state also unbinds the state of the calling thread. So a thread
     * without a state does it. If no thread can be started, the empty state remains. */
    if (pthread_create(&deleter, NULL, delete_state, kept.state) == 0)
        pthread_join(deleter, NULL);
}

static void keep_state(struct py_thread_states *states)
{
    /* A thread that had our id has ended. An idle log ends its thread, for example. */
    struct py_thread_state **link = &states->first;
    while (*link && !pthread_equal((*link)->thread, pthread_self()))
        link = &(*link)->next;
    if (*link)
        free_state(link);

    struct py_thread_state *kept = malloc(sizeof *kept);
    if (!kept)
        return;
    (void)PyGILState_Ensure(); /* never released, so the state outlives this callback */
    *kept = (struct py_thread_state){states->first, PyThreadState_Get(), pthread_self(), getpid()};
    states->first = kept;
}

PyGILState_STATE py_enter(struct py_thread_states *states)
{
    bool is_new = PyGILState_GetThisThreadState() == NULL;
    PyGILState_STATE gil = PyGILState_Ensure();
    if (is_new)
        keep_state(states);
    return gil;
}

void py_thread_states_free(struct py_thread_states *states)
{
    while (states->first)
        free_state(&states->first);
}

/* ---- interrupting a thread ---- */

static PyObject *raise_in_thread(PyObject *module, PyObject *args)
{
    unsigned long thread;
    PyObject *exception;
    if (!PyArg_ParseTuple(args, "kO", &thread, &exception))
        return NULL;
    PyThreadState_SetAsyncExc(thread, exception == Py_None ? NULL : exception);
    Py_RETURN_NONE;
}

/* Prints the stack of every thread, and aborts. It does not need the GIL. */
static void abort_overdue(union sigval unused)
{
    (Py_FatalError)("zmqnet: a command or query has exceeded `run_timeout` and cannot be "
                    "interrupted, so this process is aborted. Look for a blocking call, a slow "
                    "function in C such as a regular expression, or a loop that catches "
                    "BaseException");
}

static PyObject *abort_overdue_now(PyObject *module, PyObject *unused)
{
    abort_overdue((union sigval){0});
    Py_RETURN_NONE;
}

/* The calls of this period share one system call. */
#define FUSE_FRESH_S 1

/* Aborts the process when a thread has used too much CPU time. No thread of Python can do that
 * while a function in C holds the GIL, so this is a timer of the kernel. CPU time does not pass
 * while the process is stopped. If the kernel refuses the timer, nothing happens. */
struct cpu_fuse {
    PyObject_HEAD time_t limit_s;
    double fresh_until_s;
    bool has_timer;
    timer_t timer;
    pthread_t thread; /* the timer counts the time of this thread */
};

static PyObject *fuse_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    long limit_s;
    struct cpu_fuse *fuse = PyArg_ParseTuple(args, "l", &limit_s) ? py_new(type) : NULL;
    if (fuse)
        fuse->limit_s = limit_s + FUSE_FRESH_S;
    return (PyObject *)fuse;
}

static bool fuse_set(struct cpu_fuse *fuse, time_t seconds)
{
    const struct itimerspec times = {.it_value.tv_sec = seconds};
    return fuse->has_timer && timer_settime(fuse->timer, 0, &times, NULL) == 0;
}

static PyObject *fuse_close(struct cpu_fuse *fuse, PyObject *unused)
{
    if (fuse->has_timer)
        timer_delete(fuse->timer);
    fuse->has_timer = false;
    Py_RETURN_NONE;
}

static PyObject *fuse_arm(struct cpu_fuse *fuse, PyObject *now)
{
    double now_s = PyFloat_AsDouble(now);
    if (now_s == -1 && PyErr_Occurred())
        return NULL;
    bool has_same_id = pthread_equal(fuse->thread, pthread_self());
    if (has_same_id && now_s < fuse->fresh_until_s)
        Py_RETURN_NONE;
    fuse->fresh_until_s = now_s + FUSE_FRESH_S;
    /* Setting fails if the id belonged to a thread that has ended. */
    if (has_same_id && fuse_set(fuse, fuse->limit_s))
        Py_RETURN_NONE;
    PyObject *none = fuse_close(fuse, NULL);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = abort_overdue};
    fuse->thread = pthread_self();
    fuse->has_timer = timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &fuse->timer) == 0;
    (void)fuse_set(fuse, fuse->limit_s);
    return none;
}

static PyObject *fuse_disarm(struct cpu_fuse *fuse, PyObject *unused)
{
    fuse->fresh_until_s = 0;
    (void)fuse_set(fuse, 0);
    Py_RETURN_NONE;
}

/* ---- a wait that ignores the wall clock ---- */

/* A Python that was built for glibc 2.29 or older waits for its locks and queues until a time of
 * the wall clock. If that clock is set back by a year, such a wait lasts a year longer. A futex has
 * a monotonic timeout, is interrupted by signals, and needs no repair after fork(). */

#define FLAG_WAIT_MAX_S 3600.0

/* set_flag(flag). `flag` is an array with one int. */
static PyObject *set_flag(PyObject *module, PyObject *args)
{
    Py_buffer flag;
    if (!PyArg_ParseTuple(args, "w*", &flag))
        return NULL;
    atomic_store((atomic_int *)flag.buf, 1);
    syscall(SYS_futex, flag.buf, FUTEX_WAKE_PRIVATE, 1);
    PyBuffer_Release(&flag);
    Py_RETURN_NONE;
}

/* await_flag(flag, seconds) */
static PyObject *await_flag(PyObject *module, PyObject *args)
{
    Py_buffer flag;
    double seconds;
    if (!PyArg_ParseTuple(args, "w*d", &flag, &seconds))
        return NULL;
    seconds = seconds < FLAG_WAIT_MAX_S ? seconds : FLAG_WAIT_MAX_S;
    /* This system call takes two longs, even where time_t is wider. */
    long timeout[2] = {(long)seconds, (long)((seconds - (double)(long)seconds) * 1e9)};
    PY_BLOCKING(syscall(SYS_futex, flag.buf, FUTEX_WAIT_PRIVATE, 0, timeout));
    atomic_store((atomic_int *)flag.buf, 0);
    PyBuffer_Release(&flag);
    return PyErr_CheckSignals() == 0 ? Py_NewRef(Py_None) : NULL;
}

bool py_add_threads(PyObject *module)
{
    static PyMethodDef functions[] = {
        PY_METHOD("raise_in_thread", raise_in_thread, METH_VARARGS),
        PY_METHOD("abort_overdue", abort_overdue_now, METH_NOARGS),
        PY_METHOD("set_flag", set_flag, METH_VARARGS),
        PY_METHOD("await_flag", await_flag, METH_VARARGS),
        {0},
    };
    static PyMethodDef methods[] = {
        PY_METHOD("arm", fuse_arm, METH_O),
        PY_METHOD("disarm", fuse_disarm, METH_NOARGS),
        PY_METHOD("close", fuse_close, METH_NOARGS),
        {0},
    };
    static PyType_Slot slots[] = {{Py_tp_new, fuse_new}, {Py_tp_methods, methods}, {0}};
    PyTypeObject *type;
    return PyModule_AddFunctions(module, functions) == 0 &&
           py_add_type(module, "zmqnet._native.CpuFuse", sizeof(struct cpu_fuse), slots, &type);
}
