/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_OUTPUT_H
#define ZN_TOOLS_CLI_OUTPUT_H

#include <signal.h>

#include "tools/text/problem.h"
#include "tools/text/text.h"

/* Open descriptors 0, 1 and 2 if they are closed, so that no socket takes their numbers. Reading or
 * writing such a descriptor still fails with EBADF. Ignores SIGPIPE and SIGXFSZ. */
void zn_output_init(void);
/* Write the text to standard output and free the text. Writes nothing after a failure. Only the
 * main thread may call this. If the caller blocks SIGINT and SIGTERM, such a signal stays pending
 * for the caller. If the write is still blocked a second after the signal, the process exits. */
void zn_output_text(struct zn_text *t);
/* Like zn_output_text(). If `json` is set, writes the text as the member "text" of a JSON
 * object. */
void zn_output_page(struct zn_text *t, bool json);
/* Whether standard output has failed, or its reader has closed it. */
bool zn_output_gone(void);
/* Records that a write to standard output which bypassed this module has failed with this errno, so
 * that zn_output_gone() and zn_output_end() take the failure into account. */
void zn_output_failed(int error);
/* Returns the exit code of the process, which is normally `code`. Returns ZN_EXIT_FAILED, after a
 * line on stderr, if standard output has failed. A closed pipe (EPIPE) is not a failure. */
int zn_output_end(int code);
/* Append a line "zmqnet: ..." with control characters escaped. */
void zn_output_line(struct zn_text *out, const char *format, va_list args);
/* Write the text to stderr, in one piece, and free the text. Any thread. */
void zn_output_stderr(struct zn_text *t);
/* Write a line "zmqnet: ..." to stderr. Any thread. */
void zn_output_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the set of SIGINT and SIGTERM, which end every command. */
sigset_t zn_output_stop_signals(void);
/* Returns the exit code for a signal: 130 for SIGINT, and 143 for SIGTERM. */
static inline int zn_output_signal_exit(int signal) { return 128 + signal; }

/* Writes a problem to stderr as a line of plain text. */
void zn_output_problem(const struct zn_problem *p);

#endif
