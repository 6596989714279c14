/* SPDX-License-Identifier: MIT */
/*
 * The signal mask of the calling thread. No function here blocks the signals of a crash (SIGSEGV,
 * SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT): the kernel would then kill the process without
 * running the program's handler.
 *
 * Change a mask only to start a thread or a process. A thread that changes its mask receives any
 * pending signal that the mask allows, even a signal for which Linux has just woken the main
 * thread. The main thread would then stay in pause(), and Python would not even run the handler.
 */
#ifndef ZN_OS_SIGNALS_H
#define ZN_OS_SIGNALS_H

#include <signal.h>
#include <stdint.h>

/* Gets the calling thread's mask, without the crash signals, so that another thread can adopt
 * it. */
void zn_signals_get_mask(sigset_t *mask);
void zn_signals_set_mask(const sigset_t *mask);
void zn_signals_block_all(sigset_t *before);

/* Returns whether RLIMIT_FSIZE forbids a byte at this offset of a file. Writers must check
 * beforehand to avoid SIGXFSZ, because files have no equivalent of MSG_NOSIGNAL. */
bool zn_signals_would_raise_xfsz(uint64_t offset);

/* Called in a child process that the library has forked. Makes the child ignore the signals that
 * ask a process group to exit, and the signals that the program handles, except for crash
 * signals. */
void zn_signals_disarm_handlers(void);

#endif
