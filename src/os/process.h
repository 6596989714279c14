/* SPDX-License-Identifier: MIT */
/*
 * A function that runs in a child of fork(), on a copy-on-write image of this process.
 *
 * The embedding program may reap all its children or ignore SIGCHLD. That can lose the exit status,
 * and nothing else. Any thread, but zn_process_close() must be the last call for a process.
 */
#ifndef ZN_OS_PROCESS_H
#define ZN_OS_PROCESS_H

#include <stddef.h>

struct zn_process;

struct zn_process_options {
    int (*run)(void *shared, void *arg); /* runs in the child; must return 0 to 255 */
    void *arg;
    const int *keep_fds;
    size_t keep_fds_n;
    size_t shared_bytes; /* the size of the zeroed memory that the child and its parent share */
};

/* Forks a child that exits with the result of `run`. The child keeps `keep_fds` and the standard
 * streams and no other descriptor, and is killed when the calling thread exits. It has that
 * thread's signal mask, and keeps only the program's handlers for crash signals. Returns 0, or an
 * errno with *process NULL. */
int zn_process_start(struct zn_process **process, const struct zn_process_options *options);

/* The shared memory, which is aligned for any type. */
void *zn_process_shared(const struct zn_process *process);

/* Returns a descriptor that becomes readable when the child has exited. Use it only with epoll: do
 * not read or close it. */
int zn_process_fd(const struct zn_process *process);

/* Returns whether the child has exited, without blocking. If so, *status is the result of `run`, or
 * the negated number of the signal that killed the child. *status is 0 if the child exited inside
 * `run`, or if somebody else reaped it. */
bool zn_process_has_exited(const struct zn_process *process, int *status);

/* Kills the child if it still runs, and does not wait for it. */
void zn_process_kill(const struct zn_process *process);

/* Kills the child if it is still running, waits for it, and sets *process to NULL. *process may
 * already be NULL. */
void zn_process_close(struct zn_process **process);

#endif
