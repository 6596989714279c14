/* SPDX-License-Identifier: MIT */
/*
 * Close-on-fork, as FD_CLOFORK of POSIX.1-2024, which Linux lacks. A child that outlives its parent
 * would otherwise hold the port, the connections and the lock of a dead replica.
 *
 * Every descriptor that src/os opens has the flag, and must be closed through src/os. A handler of
 * pthread_atfork() closes them in the child. The numbers that remain in the child's memory may soon
 * refer to other files, so the child must neither use nor close them. Any thread.
 */
#ifndef ZN_OS_FORK_H
#define ZN_OS_FORK_H

#include <sys/types.h>

#include "os/address.h"

/* Returns the fork generation, which is never 0, and is higher in a child than in its parent.
 * Unlike getpid(), it needs no system call. */
unsigned zn_fork_generation(void);

/* Sets or clears the close-on-fork flag of a descriptor that src/os opened. Ignores -1, and
 * preserves errno. */
void zn_fd_set_clofork(int fd, bool clofork);

/* Close-on-fork for a listener whose connections another library accepts and closes, so that their
 * descriptors cannot be flagged. A child of fork() closes every TCP socket whose local address is
 * `address`. */
struct zn_clofork_port {
    union zn_address address;
    struct zn_clofork_port *next;
};

void zn_clofork_port_add(struct zn_clofork_port *port);
/* Unregisters the port. Does nothing if it was not added. */
void zn_clofork_port_remove(struct zn_clofork_port *port);

/* ---- for src/os ---- */

/* fork() must not happen between opening or closing a descriptor and updating its close-on-fork
 * flag. This pair of functions excludes fork(), and may enclose only calls that neither block nor
 * allocate. Both preserve errno. */
void zn_fork_lock(void);
void zn_fork_unlock(void);
/* This pair replaces zn_fork_lock() and zn_fork_unlock() around calls that may wait for a disk. It
 * delays only the next fork(), and for at most ZN_FORK_WAIT_MS. That is enough because, while such
 * a call hangs, the descriptor does not exist yet, or no longer exists. Both functions preserve
 * errno. */
void zn_fork_delay(void);
void zn_fork_resume(void);

/* Like fork(), but the child keeps `fd` and `others` in spite of their close-on-fork flags. */
pid_t zn_fork_keeping(int fd, const int *others, size_t others_n);

/* Calls `visit` with each descriptor of the process, and perhaps with unused numbers. Allocates
 * nothing. */
void zn_fd_for_each(void (*visit)(int fd, void *arg), void *arg);

#endif
