/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_SPOOL_H
#define ZN_TOOLS_CLI_SPOOL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "tools/text/text.h"

/* A spool buffers lines, and writes them to a descriptor in its own thread. So callers never wait
 * for a slow reader. */
struct zn_spool {
    int fd; /* -1: not open */
    /* The descriptor that an event loop polls to learn that the reader has left for good. It equals
     * `fd`, or is -1 if another reader could still come, as with a named FIFO. */
    int hangup_fd;
    int wake_fd;      /* an eventfd that is written when `error` is set */
    atomic_int error; /* the errno of a permanent failure, or 0 */
    /* `fd` is a regular file. A file has no slow reader, but its file system may be frozen for
     * seconds. */
    bool is_file;
    /* The spool that receives reports of failed writes and of dropped lines, each at most once a
     * second. May be NULL. */
    struct zn_spool *warnings;

    pthread_t thread;
    uint64_t error_warned_us; /* when the thread last reported a failed write */
    pthread_mutex_t lock;     /* guards the fields below */
    pthread_cond_t changed;   /* signalled when lines were added or written */
    struct zn_text batch;     /* the thread writes batch.bytes[done..batch.n) */
    size_t done;
    /* The errno of the last write if that write failed and is being retried, or 0. */
    int write_error;
    struct zn_text lines; /* the lines that wait for the next batch */
    uint64_t dropped;     /* the number of lines dropped since the last report */
    uint64_t warned_us;   /* when dropped lines were last reported */
    bool has_thread;
    bool closing;
};

/* Opens a spool. Sets s->error if the descriptor is not open for writing, or if the thread cannot
 * be created. */
void zn_spool_open(struct zn_spool *s, int fd, struct zn_spool *warnings);
/* Queues one or several lines, either all or none, and frees `line`. Lines beyond ZN_SPOOL_MAX are
 * dropped and counted. The call waits for room only if the output is a regular file that has not
 * failed. Any thread may call it. */
void zn_spool_put(struct zn_spool *s, struct zn_text *line);
/* Put a line "zmqnet: ..." with control characters escaped. */
void zn_spool_warn(struct zn_spool *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Writes the remaining lines, and frees the spool. Stops waiting when the reader has read nothing
 * for a second. SIGINT and SIGTERM are unblocked during the wait. Unwritten lines count as dropped.
 * s->error remains valid, and is set if writes were still failing at the end. */
void zn_spool_close(struct zn_spool *s);

#endif
