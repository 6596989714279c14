/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_SPOOL_H
#define ZN_TOOLS_CLI_SPOOL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tools/text/text.h"

/* Lines on the way to a descriptor, which a thread of the spool writes. So no caller waits for a
 * slow reader. */
struct zn_spool {
    int fd;           /* -1: not open */
    int hangup_fd;    /* `fd` if a hang-up that poll() reports of it is final; otherwise -1 */
    int wake_fd;      /* an eventfd that is written when `error` is set */
    atomic_int error; /* an errno: nothing can be written any more */
    /* A regular file: it has no slow reader, but its file system may be frozen for seconds. */
    bool is_file;
    /* Gets reports of failed writes and dropped lines, each at most once a second; NULL: nobody. */
    struct zn_spool *warnings;

    pthread_t thread;
    uint64_t error_warned_us; /* when the thread last reported a failed write */
    pthread_mutex_t lock;     /* guards the fields below */
    pthread_cond_t changed;   /* lines came, or were written */
    struct zn_text batch;     /* the thread writes batch.bytes[done..batch.n) */
    size_t done;
    int write_error;      /* the errno of the last write, which is retried; or 0 */
    struct zn_text lines; /* the next ones */
    uint64_t dropped;     /* lines, since the last report */
    uint64_t warned_us;   /* when that was */
    bool has_thread;
    bool closing;
};

/* Sets an error if the descriptor is not open for writing, or no thread can be made. */
void zn_spool_open(struct zn_spool *s, int fd, struct zn_spool *warnings);
/* Take one or several lines, all or none, and free `line`. Lines beyond ZN_SPOOL_MAX are dropped
 * and counted; only a regular file that works is waited for. Any thread. */
void zn_spool_put(struct zn_spool *s, struct zn_text *line);
/* Put a line "zmqnet: ..." with control characters escaped. */
void zn_spool_warn(struct zn_spool *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Write everything, and free. The wait ends when the reader has taken nothing for a second. SIGINT
 * and SIGTERM are unblocked during the wait. Unwritten lines count as dropped. `error` stays, and
 * is set if writes have failed to the end. */
void zn_spool_close(struct zn_spool *s);

#endif
