/* SPDX-License-Identifier: MIT */
#include "log/apply/child.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "os/fs.h"
#include "os/process.h"

struct zn_child {
    struct zn_process *process;
    /* Shared with the child. For each task: its state, plus its errno if that is ZN_TASK_DONE. */
    atomic_int *words;
    atomic_uint references_n;
    atomic_bool was_killed; /* by zn_child_cancel() */
};

struct tasks {
    int (*run)(uint32_t task, void *arg);
    void *arg;
    const int *fds;
    uint32_t n;
};

static bool leave_waiting(atomic_int *word, enum zn_child_task_state state)
{
    int expected = ZN_TASK_WAITING;
    return atomic_compare_exchange_strong(word, &expected, (int)state);
}

/* In the child. An open file would keep its disk space for as long as a later task hangs. */
static int run_tasks(void *shared, void *arg)
{
    atomic_int *words = shared;
    const struct tasks *tasks = arg;
    for (uint32_t i = 0; i < tasks->n; i++) {
        if (leave_waiting(&words[i], ZN_TASK_RUNNING))
            atomic_store(&words[i], ZN_TASK_DONE + tasks->run(i, tasks->arg));
        int fd = tasks->fds[i];
        zn_fs_close(&fd);
    }
    return 0;
}

int zn_child_start(struct zn_child **out, int (*run)(uint32_t task, void *arg), void *arg,
                   const int *fds, uint32_t tasks_n)
{
    struct zn_child *child = malloc(sizeof *child);
    if (!child)
        return ENOMEM;
    struct tasks tasks = {run, arg, fds, tasks_n};
    const struct zn_process_options options = {
        .run = run_tasks,
        .arg = &tasks,
        .keep_fds = fds,
        .keep_fds_n = tasks_n,
        .shared_bytes = tasks_n * sizeof *child->words,
    };
    int error = zn_process_start(&child->process, &options);
    if (error != 0) {
        free(child);
        return error;
    }
    child->words = zn_process_shared(child->process);
    atomic_init(&child->references_n, 1);
    atomic_init(&child->was_killed, false);
    *out = child;
    return 0;
}

struct zn_child *zn_child_ref(struct zn_child *child)
{
    atomic_fetch_add(&child->references_n, 1);
    return child;
}

void zn_child_drop(struct zn_child **reference)
{
    struct zn_child *child = *reference;
    *reference = NULL;
    if (!child || atomic_fetch_sub(&child->references_n, 1) > 1)
        return;
    zn_process_close(&child->process);
    free(child);
}

int zn_child_fd(const struct zn_child *child) { return zn_process_fd(child->process); }

bool zn_child_has_exited(const struct zn_child *child)
{
    int status;
    return zn_process_has_exited(child->process, &status);
}

struct zn_child_task_status zn_child_status(const struct zn_child *child, uint32_t task)
{
    int status = 0;
    bool has_exited = zn_process_has_exited(child->process, &status); /* before the word is read */
    int word = atomic_load(&child->words[task]);
    if (word >= ZN_TASK_DONE)
        return (struct zn_child_task_status){.state = ZN_TASK_DONE, .error = word - ZN_TASK_DONE};
    if (!has_exited || word == ZN_TASK_WITHDRAWN)
        return (struct zn_child_task_status){.state = (enum zn_child_task_state)word};
    if (atomic_load(&child->was_killed)) /* perhaps just after it had begun the next task */
        return (struct zn_child_task_status){.state = ZN_TASK_WITHDRAWN};
    /* If the child has died before any task, the first one fails. Otherwise that failure would
     * never be reported, and the owners would fork again and again. */
    if (word == ZN_TASK_WAITING && task > 0)
        return (struct zn_child_task_status){.state = ZN_TASK_WITHDRAWN};
    return (struct zn_child_task_status){
        .state = ZN_TASK_DONE,
        .error = status > 0 ? status : 0,
        .signal = status < 0 ? -status : 0,
    };
}

void zn_child_withdraw(struct zn_child *child, uint32_t task)
{
    (void)leave_waiting(&child->words[task], ZN_TASK_WITHDRAWN);
}

void zn_child_cancel(struct zn_child *child, uint32_t task)
{
    zn_child_withdraw(child, task);
    if (atomic_load(&child->words[task]) != ZN_TASK_RUNNING)
        return;
    atomic_store(&child->was_killed, true);
    zn_process_kill(child->process);
}
