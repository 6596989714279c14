/* SPDX-License-Identifier: MIT */
/*
 * A child of fork() that runs several tasks one after the other. Each task saves one state.
 *
 * The tasks succeed or fail separately, because the child and its parent share a word for each:
 *
 *     WAITING --- the child ---> RUNNING --- the child ---> DONE, with an errno
 *        '------- the parent --> WITHDRAWN
 *
 * If the child dies, only the task that was running has failed. The tasks that were waiting count
 * as withdrawn, and their owners start them again in another child.
 */
#ifndef ZN_LOG_APPLY_CHILD_H
#define ZN_LOG_APPLY_CHILD_H

#include <stdint.h>

struct zn_child;

enum zn_child_task_state { ZN_TASK_WAITING, ZN_TASK_RUNNING, ZN_TASK_WITHDRAWN, ZN_TASK_DONE };

struct zn_child_task_status {
    enum zn_child_task_state state;
    int error;  /* the result of a task that is done; 0 if the task called exit() */
    int signal; /* the signal that killed the child during the task, or 0 */
};

/* Forks a child that calls run(task, arg) for each task, which returns 0 or an errno. The task
 * with the number i gets fds[i], which the child closes afterwards. The child is killed when the
 * calling thread exits. Returns 0 and one reference in *child, or an errno. */
int zn_child_start(struct zn_child **child, int (*run)(uint32_t task, void *arg), void *arg,
                   const int *fds, uint32_t tasks_n);

/* The following functions are for any thread that has a reference. */

struct zn_child *zn_child_ref(struct zn_child *child);
/* Drops the reference in *child, which may be NULL, and sets *child to NULL. Dropping the last
 * reference kills the child and waits for it. */
void zn_child_drop(struct zn_child **child);

/* Returns a descriptor that becomes readable when the child has exited. Use it only with epoll. */
int zn_child_fd(const struct zn_child *child);
bool zn_child_has_exited(const struct zn_child *child);
struct zn_child_task_status zn_child_status(const struct zn_child *child, uint32_t task);

/* Withdraws a task unless it has begun. */
void zn_child_withdraw(struct zn_child *child, uint32_t task);
/* Like zn_child_withdraw(), but kills the child if the task is running. */
void zn_child_cancel(struct zn_child *child, uint32_t task);

#endif
