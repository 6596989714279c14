/* SPDX-License-Identifier: MIT */
/*
 * Close-on-fork, as FD_CLOFORK of POSIX.1-2024, which Linux lacks. A child that outlives its parent
 * would otherwise hold the port, the connections and the lock of a dead replica.
 *
 * Every descriptor that src/os opens has the flag, and must be closed through src/os. A handler of
 * pthread_atfork() closes them in the child. The numbers that remain in the child's memory may soon
 * be those of other files, so the child must neither use nor close them. Any thread.
 */
#ifndef ZN_OS_FORK_H
#define ZN_OS_FORK_H

#include <stdbool.h>
#include <sys/types.h>

#include "os/address.h"

/* Not 0, and higher in a child than in its parent. Unlike getpid(), no system call. */
unsigned zn_fork_generation(void);

/* Sets or clears the flag of a descriptor of src/os. Ignores -1, and keeps errno. */
void zn_fd_set_clofork(int fd, bool clofork);

/* For a listener whose connections another library accepts and closes: a child closes every TCP
 * socket with this local address. */
struct zn_clofork_port {
    union zn_address address;
    struct zn_clofork_port *next;
};

void zn_clofork_port_add(struct zn_clofork_port *port);
/* Does nothing unless it was added. */
void zn_clofork_port_remove(struct zn_clofork_port *port);

/* ---- for src/os ---- */

/* No fork() may come between opening or closing a descriptor and the change of its flag. Around
 * calls that neither block nor allocate, this pair excludes it. Keeps errno. */
void zn_fork_lock(void);
void zn_fork_unlock(void);
/* Around calls that may wait for a disk, this pair holds up only fork(), and for ZN_FORK_WAIT_MS at
 * most. While such a call hangs, the descriptor does not exist yet, or no longer. Keeps errno. */
void zn_fork_delay(void);
void zn_fork_resume(void);

/* fork(), whose child keeps `fd` and `others` in spite of their flags. */
pid_t zn_fork_keeping(int fd, const int *others, size_t others_n);

/* Calls `visit` with each descriptor of the process, and perhaps with unused numbers. Allocates
 * nothing. */
void zn_fd_for_each(void (*visit)(int fd, void *arg), void *arg);

#endif
