/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_SPOOL_H
#define ZN_TOOLS_CLI_SPOOL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "tools/text/text.h"

/* `up` sets this variable for its children. Their standard input is then a zn_spool.confirm_fd. */
#define ZN_SPOOL_RELAYED_VARIABLE "ZN_RELAYED_BY_UP"

/* Whole lines whose owner needs to know whether they were written. */
struct zn_spool_job {
    /* Appends the lines to `out`. Runs in the spool's thread. */
    void (*format)(const struct zn_spool_job *job, struct zn_text *out);
    /* Called exactly once, in any thread, with the spool's lock held. It may free the job. */
    void (*done)(struct zn_spool_job *job);
    size_t bytes; /* the memory that the job holds */

    /* The spool sets these fields. */
    enum {
        ZN_SPOOL_QUEUED,
        ZN_SPOOL_WRITTEN,
        ZN_SPOOL_FAILED, /* the reader may still get some or all of the lines */
    } state;
    struct zn_spool_job *next;
    size_t end; /* the offset in zn_spool.batch.text at which the job's lines end */
};

/* A spool queues lines, and writes them to a descriptor in its own thread. */
struct zn_spool {
    int fd; /* -1: not open */
    /* If the reader of `fd` only relays the lines, an eventfd to which it adds the number of lines
     * that it has written. A line counts as written only then. Otherwise -1. */
    int confirm_fd;
    /* The descriptor that an event loop polls to learn that the reader has left for good. It equals
     * `fd`, or is -1 if another reader could still come, as with a named FIFO. */
    int hangup_fd;
    int wake_fd;      /* an eventfd that is written when `error` is set */
    atomic_int error; /* the errno of a permanent failure, or 0 */
    /* `fd` is a regular file. A file has no slow reader, but its file system may be frozen for
     * seconds. */
    bool is_file;
    /* The spool that receives reports of failed writes, at most once a second. May be NULL. */
    struct zn_spool *warnings;

    pthread_t thread;
    uint64_t error_warned_us; /* when the thread last reported a failed write */
    uint64_t watch_us;        /* when zn_spool_watch() looks next */
    pthread_mutex_t lock;     /* guards the fields below */
    pthread_cond_t changed;   /* signalled when jobs were added or have ended */

    /* The jobs in order. Those before `waiting` are in the batch. */
    struct zn_spool_job *first, **end, *waiting;
    size_t job_bytes; /* the sum of their `bytes` */
    size_t put_bytes; /* the part of job_bytes that is from zn_spool_put() */

    struct {
        struct zn_text text;
        size_t done;          /* the thread writes text.bytes[done..text.n) */
        uint64_t unconfirmed; /* the lines that confirm_fd has yet to count */
        bool is_formatting;   /* the thread is using the batch's jobs without the lock */
    } batch;

    /* The errno of the last write if that write failed and is being retried, or 0. */
    int write_error;
    uint64_t progress_us; /* when the output last took bytes, or the first job was queued */
    int stalls;           /* the timed waits that have ended since the last progress */
    /* How often zn_spool_watch() has found waiting jobs since the last progress. */
    uint64_t blocked_looks;
    bool has_thread;
    bool is_impatient;
    bool closing;
};

/* Opens a spool. Sets s->error if the descriptor is not open for writing, or if the thread cannot
 * be created. All functions except this one and zn_spool_close() may be called in any thread. */
void zn_spool_open(struct zn_spool *s, int fd, int confirm_fd, struct zn_spool *warnings);

/* Queues lines that nobody acknowledges, such as log lines, and frees `line`. Such lines are
 * dropped beyond ZN_SPOOL_MAX. The call waits for room only if the output is a regular file that
 * has not failed. */
void zn_spool_put(struct zn_spool *s, struct zn_text *line);
/* Put a line "zmqnet: ..." with control characters escaped. */
void zn_spool_warn(struct zn_spool *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Queues a job without waiting. Returns false, and does not call `done`, if the output has failed
 * for good, or if the queued jobs already hold `bytes_max`. */
[[nodiscard]] bool zn_spool_submit(struct zn_spool *s, struct zn_spool_job *job, size_t bytes_max);
/* Returns whether jobs are waiting, and the output has taken nothing for a second. */
[[nodiscard]] bool zn_spool_is_stuck(struct zn_spool *s);
/* Queues a job that has no `done`, waits for it, and returns whether it was written. */
[[nodiscard]] bool zn_spool_write(struct zn_spool *s, struct zn_spool_job *job);
/* While the spool is impatient, zn_spool_write() cancels all jobs once the reader has read nothing
 * for a second. */
void zn_spool_set_impatient(struct zn_spool *s, bool is_impatient);
/* Ends all jobs as failed. The lines of zn_spool_put() stay queued. */
void zn_spool_cancel(struct zn_spool *s);

/* Warns once if jobs have waited for some seconds while the output has taken nothing. The spool's
 * thread cannot do that, because it may be blocked in write(). Returns the time of the next call.
 * Only one thread may call this function. */
[[nodiscard]] uint64_t zn_spool_watch(struct zn_spool *s);

/* Writes the remaining lines, and frees the spool. Stops waiting when the reader has read nothing
 * for a second. SIGINT and SIGTERM are unblocked during the wait. s->error remains valid, and is
 * set if writes were still failing at the end. */
void zn_spool_close(struct zn_spool *s);

#endif
