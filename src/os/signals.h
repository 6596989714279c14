/* SPDX-License-Identifier: MIT */
/*
 * The signal mask of the calling thread. No function here blocks the signals of a crash (SIGSEGV,
 * SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT): the kernel would then kill the process without
 * running the program's handler.
 *
 * Change a mask only to start a thread or a process. A thread that does so takes any pending signal
 * that it allows, also one for which Linux has just woken the main thread. That would then stay in
 * pause(), and Python would not even run the handler.
 */
#ifndef ZN_OS_SIGNALS_H
#define ZN_OS_SIGNALS_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

/* The mask without the signals of a crash, for another thread to set. */
void zn_signals_get_mask(sigset_t *mask);
void zn_signals_set_mask(const sigset_t *mask);
void zn_signals_block_all(sigset_t *before);

/* Whether RLIMIT_FSIZE forbids a byte at this offset of a file. Files have no MSG_NOSIGNAL. */
bool zn_signals_would_raise_xfsz(uint64_t offset);

/* For a child of the library. It ignores the signals that ask a process group to exit, and those
 * that the program handles, except for a crash. */
void zn_signals_disarm_handlers(void);

#endif
