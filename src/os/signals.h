/* SPDX-License-Identifier: MIT */
/*
 * The signal mask of the calling thread. No function here blocks the signals of a crash (SIGSEGV,
 * SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT): the kernel would then kill the process without
 * running the program's handler.
 */
#ifndef ZN_OS_SIGNALS_H
#define ZN_OS_SIGNALS_H

#include <signal.h>
#include <stdbool.h>

/* The mask without the signals of a crash, for another thread to set. */
void zn_signals_get_mask(sigset_t *mask);
void zn_signals_set_mask(const sigset_t *mask);
void zn_signals_block_all(sigset_t *before);

/* Around a write to a file. Beyond RLIMIT_FSIZE it then only fails with EFBIG, and no SIGXFSZ kills
 * the process: files have no MSG_NOSIGNAL. The second takes the result of the first, and keeps
 * errno. */
bool zn_signals_block_xfsz(void);
void zn_signals_discard_xfsz(bool was_blocked);

/* For a child of the library. It ignores the signals that ask a process group to exit, and those
 * that the program handles, except for a crash. */
void zn_signals_disarm_handlers(void);

#endif
