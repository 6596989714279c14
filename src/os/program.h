/* SPDX-License-Identifier: MIT */
/* What belongs to the program as a whole: its environment, its standard error, and the signals that
 * stop it. Only zmqnet_service.h and zmqnet_cluster.h use these, because they take over parts of a
 * program's main(). The exception is the variable ZMQNET_SECURITY, which every replica reads. */
#ifndef ZN_OS_PROGRAM_H
#define ZN_OS_PROGRAM_H

#include <stddef.h>

/* environ(7), for os/environment.h. */
char *const *zn_program_environment(void);
/* gethostname() into a buffer of `size` bytes. The name is "" if it is unknown. */
void zn_program_host_name(char *name, size_t size);
/* Writes a line to standard error, with one write(). Errors are ignored. */
void zn_program_print(const char *line);

/* Makes SIGINT, SIGTERM and SIGHUP write their number to a pipe, as one byte, and makes SIGPIPE do
 * nothing. A signal that is ignored stays ignored. Returns false if the signals are already being
 * caught. Any thread. */
bool zn_program_catch_signals(int pipe_fd);
/* Restores the previous handlers. The pipe may be closed afterwards. */
void zn_program_release_signals(void);

#endif
