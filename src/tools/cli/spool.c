/* SPDX-License-Identifier: MIT */
/*
 * Output that never blocks an event loop: a queue of jobs, and a thread that writes them.
 *
 * The thread formats the oldest jobs into a batch, and writes the batch. A job is done when the
 * descriptor has taken its last byte, so its owner can acknowledge a message after its line.
 *
 * A failed write is retried, so a full disk, or a FIFO between two readers, is just a slow reader.
 * Only a hang-up is final. At the end a slow reader gets all remaining lines. Only a reader that
 * takes nothing at all ends the wait, or a signal.
 */
#include "tools/cli/spool.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/units.h"
#include "os/clock.h"
#include "os/poller.h"
#include "os/thread.h"
#include "tools/cli/limits.h"
#include "tools/cli/output.h"

/* Closing gives up after this many consecutive waits without progress. A pause of the whole machine
 * uses up only one. */
#define STALLS_MAX 10
#define STALL_US (100 * ZN_MS)
#define RETRY_MS 50 /* no event says that a disk has space again, or a FIFO a reader */

#define PIPEFS_MAGIC 0x50495045 /* statfs(2): the file system of unnamed pipes */

constexpr size_t BATCH_BYTES = 64 << 10; /* a batch takes jobs until they hold this much */

/* The output counts as blocked when this many consecutive looks have found no progress. */
constexpr uint64_t BLOCKED_LOOKS = 3;
constexpr uint64_t LOOK_US = 2 * ZN_SECOND;

/* ---- the queue; the caller holds the lock ---- */

/* The job of zn_spool_put(). */
struct lines {
    struct zn_spool_job job;
    char bytes[];
};

static void format_lines(const struct zn_spool_job *job, struct zn_text *out)
{
    zn_text_bytes(out, ((const struct lines *)job)->bytes, job->bytes);
}

static void free_lines(struct zn_spool_job *job) { free(job); }

static void enqueue(struct zn_spool *s, struct zn_spool_job *job)
{
    job->state = ZN_SPOOL_QUEUED;
    job->next = nullptr;
    if (!s->first)
        s->progress_us = zn_clock_us();
    *s->end = job;
    s->end = &job->next;
    if (!s->waiting)
        s->waiting = job;
    s->job_bytes += job->bytes;
    if (job->format == format_lines)
        s->put_bytes += job->bytes;
    pthread_cond_broadcast(&s->changed);
}

static void end_job(struct zn_spool *s, struct zn_spool_job **at, bool is_written)
{
    struct zn_spool_job *job = *at;
    assert(job->state == ZN_SPOOL_QUEUED && !s->batch.is_formatting);
    *at = job->next;
    if (s->end == &job->next)
        s->end = at;
    if (s->waiting == job)
        s->waiting = job->next;
    s->job_bytes -= job->bytes;
    if (job->format == format_lines)
        s->put_bytes -= job->bytes;
    job->state = is_written ? ZN_SPOOL_WRITTEN : ZN_SPOOL_FAILED;
    if (job->done)
        job->done(job);
}

static void cancel_jobs(struct zn_spool *s)
{
    while (s->batch.is_formatting)
        pthread_cond_wait(&s->changed, &s->lock);
    for (struct zn_spool_job **at = &s->first; *at;) {
        if ((*at)->format == format_lines)
            at = &(*at)->next;
        else
            end_job(s, at, false);
    }
    pthread_cond_broadcast(&s->changed);
}

static void fail(struct zn_spool *s, int error)
{
    atomic_store(&s->error, error);
    eventfd_write(s->wake_fd, 1);
    while (s->first)
        end_job(s, &s->first, false);
}

static bool has_unwritten_batch(const struct zn_spool *s)
{
    return s->batch.done < s->batch.text.n || s->batch.unconfirmed > 0;
}

/* ---- the thread ---- */

static uint64_t lines_in(const struct zn_text *text)
{
    uint64_t lines = 0;
    for (size_t i = 0; i < text->n; i++)
        lines += text->bytes[i] == '\n';
    return lines;
}

/* Called with the lock, which it releases while it formats. */
static void begin_batch(struct zn_spool *s)
{
    struct zn_spool_job *job = s->waiting;
    struct zn_text text = {0};
    size_t jobs_n = 0;
    assert(job == s->first);
    for (size_t bytes = 0; s->waiting && bytes < BATCH_BYTES; jobs_n++) {
        bytes += s->waiting->bytes;
        s->waiting = s->waiting->next;
    }
    s->batch.is_formatting = true;
    pthread_mutex_unlock(&s->lock);
    for (size_t i = 0; i < jobs_n; i++) {
        if (i > 0) /* other threads may be setting `next` of the last job */
            job = job->next;
        job->format(job, &text);
        job->end = text.n;
    }
    uint64_t unconfirmed = s->confirm_fd >= 0 ? lines_in(&text) : 0;
    pthread_mutex_lock(&s->lock);
    s->batch.is_formatting = false;
    if (text.failed || text.n == 0) {
        while (s->first != s->waiting)
            end_job(s, &s->first, !text.failed);
        zn_text_free(&text);
        unconfirmed = 0;
    }
    s->batch.text = text;
    s->batch.done = 0;
    s->batch.unconfirmed = unconfirmed;
    pthread_cond_broadcast(&s->changed);
}

/* Small, so that wait_for_progress() sees some. A pipe takes it atomically, so it ends with a line
 * if it can: other writers may share the pipe. */
static size_t chunk_bytes(const struct zn_spool *s)
{
    assert(s->batch.done < s->batch.text.n);
    const char *next = s->batch.text.bytes + s->batch.done;
    size_t left = s->batch.text.n - s->batch.done;
    if (s->is_file || left <= PIPE_BUF)
        return left;
    const char *newline = memrchr(next, '\n', PIPE_BUF);
    return newline != NULL ? (size_t)(newline + 1 - next) : PIPE_BUF;
}

/* Returns the bytes written, or a negative errno. The thread can be cancelled here. */
static ssize_t write_or_wait(const struct zn_spool *s)
{
    const char *next = s->batch.text.bytes + s->batch.done;
    pthread_setcancelstate(PTHREAD_CANCEL_ENABLE, NULL);
    if (s->write_error != 0)
        poll(NULL, 0, RETRY_MS);
    ssize_t n = write(s->fd, next, chunk_bytes(s));
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        zn_poll_writable(s->fd);
        n = write(s->fd, next, chunk_bytes(s));
    }
    int error = n == 0 || errno == EINTR ? EAGAIN : errno;
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, NULL);
    return n > 0 ? n : -error;
}

static void report_error(struct zn_spool *s, int error)
{
    if (s->warnings == NULL || error == 0 || error == EAGAIN || error == s->write_error)
        return;
    uint64_t now_us = zn_clock_us();
    if (now_us - s->error_warned_us < ZN_SECOND)
        return;
    s->error_warned_us = now_us;
    zn_spool_warn(s->warnings, "writing to standard output failed, and will be retried: %s",
                  strerror(error));
}

static void note_progress(struct zn_spool *s)
{
    s->stalls = 0;
    s->progress_us = zn_clock_us();
    s->blocked_looks = 0;
    while (s->first != s->waiting && s->first->end <= s->batch.done && s->batch.unconfirmed == 0)
        end_job(s, &s->first, true);
    if (!has_unwritten_batch(s))
        zn_text_free(&s->batch.text);
}

/* Called with the lock, which it releases during the write. */
static void write_chunk(struct zn_spool *s)
{
    pthread_mutex_unlock(&s->lock);
    ssize_t n = write_or_wait(s);
    int error = n < 0 ? (int)-n : 0;
    bool has_hung_up = s->hangup_fd >= 0 && (error == EPIPE || error == ECONNRESET);
    if (!has_hung_up)
        report_error(s, error);
    pthread_mutex_lock(&s->lock);
    if (n > 0) {
        s->batch.done += (size_t)n;
        note_progress(s);
    }
    if (has_hung_up)
        fail(s, error);
    if (n > 0 || error != s->write_error) /* a mere retry would keep a wait from timing out */
        pthread_cond_broadcast(&s->changed);
    s->write_error = error;
}

/* Called with the lock, which it releases during the wait. The thread can be cancelled there. */
static void await_confirmation(struct zn_spool *s)
{
    struct pollfd fds[] = {{s->confirm_fd, POLLIN, 0}, {s->fd, 0, 0}};
    eventfd_t lines = 0;
    pthread_mutex_unlock(&s->lock);
    pthread_setcancelstate(PTHREAD_CANCEL_ENABLE, NULL);
    int ready = poll(fds, 2, -1);
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, NULL);
    pthread_mutex_lock(&s->lock);
    if (ready <= 0)
        return;
    if (fds[0].revents == 0) {
        fail(s, EPIPE);
    } else if (eventfd_read(s->confirm_fd, &lines) != 0 || lines > s->batch.unconfirmed) {
        fail(s, EPROTO);
    } else {
        s->batch.unconfirmed -= lines;
        note_progress(s);
    }
    pthread_cond_broadcast(&s->changed);
}

static void *run(void *arg)
{
    struct zn_spool *s = arg;
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, NULL);
    pthread_mutex_lock(&s->lock);
    while (atomic_load(&s->error) == 0 && !s->closing) {
        if (s->batch.done < s->batch.text.n)
            write_chunk(s);
        else if (s->batch.unconfirmed > 0)
            await_confirmation(s);
        else if (s->waiting)
            begin_batch(s);
        else
            pthread_cond_wait(&s->changed, &s->lock);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/* ---- callers ---- */

/* Whether a reader that leaves is the last one. A FIFO has a name, at which another one can open
 * it, and datagrams have an address. */
static bool can_hang_up(int fd)
{
    struct statfs fs;
    int type;
    socklen_t bytes = sizeof type;
    if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &bytes) == 0)
        return type != SOCK_DGRAM;
    return isatty(fd) || (fstatfs(fd, &fs) == 0 && fs.f_type == PIPEFS_MAGIC);
}

/* A pipe takes only 16 lines of 4 KiB by default, so the shortest pause of its reader would delay
 * acks. A size that somebody has chosen stays, and so does the default if the kernel refuses. */
static void widen_pipe(int fd)
{
    constexpr int DEFAULT_BYTES = 64 << 10; /* pipe(7) */
    if (fcntl(fd, F_GETPIPE_SZ) == DEFAULT_BYTES)
        fcntl(fd, F_SETPIPE_SZ, 4 * DEFAULT_BYTES);
}

void zn_spool_open(struct zn_spool *s, int fd, int confirm_fd, struct zn_spool *warnings)
{
    struct stat file;
    *s = (struct zn_spool){
        .fd = fd, .confirm_fd = confirm_fd, .warnings = warnings, .end = &s->first};
    s->hangup_fd = can_hang_up(fd) ? fd : -1;
    s->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&s->lock, NULL);
    zn_cond_init(&s->changed);
    int flags = fcntl(fd, F_GETFL);
    s->is_file = fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
    if (flags < 0 || (flags & O_ACCMODE) == O_RDONLY) {
        fail(s, EBADF);
        return;
    }
    if (fd == STDOUT_FILENO)
        widen_pipe(fd);
    s->has_thread = zn_thread_start(&s->thread, ZN_STACK_SMALL, run, s);
    if (!s->has_thread)
        fail(s, EAGAIN);
}

void zn_spool_put(struct zn_spool *s, struct zn_text *line)
{
    struct lines *lines = line->failed || line->n == 0 ? nullptr : malloc(sizeof *lines + line->n);
    if (lines) {
        lines->job =
            (struct zn_spool_job){.format = format_lines, .done = free_lines, .bytes = line->n};
        memcpy(lines->bytes, line->bytes, line->n);
        pthread_mutex_lock(&s->lock);
        while (s->is_file && s->write_error == 0 && s->put_bytes > 0 &&
               s->put_bytes + line->n > ZN_SPOOL_MAX)
            pthread_cond_wait(&s->changed, &s->lock);
        if (atomic_load(&s->error) == 0 && s->put_bytes + line->n <= ZN_SPOOL_MAX)
            enqueue(s, &lines->job);
        else
            free(lines);
        pthread_mutex_unlock(&s->lock);
    }
    zn_text_free(line);
}

void zn_spool_warn(struct zn_spool *to, const char *format, ...)
{
    struct zn_text line = {0};
    va_list args;
    va_start(args, format);
    zn_output_line(&line, format, args);
    va_end(args);
    zn_spool_put(to, &line);
}

bool zn_spool_submit(struct zn_spool *s, struct zn_spool_job *job, size_t bytes_max)
{
    pthread_mutex_lock(&s->lock);
    bool fits = atomic_load(&s->error) == 0 && s->job_bytes < bytes_max;
    if (fits)
        enqueue(s, job);
    pthread_mutex_unlock(&s->lock);
    return fits;
}

bool zn_spool_is_stuck(struct zn_spool *s)
{
    pthread_mutex_lock(&s->lock);
    bool is_stuck = s->first && zn_clock_us() - s->progress_us > STALLS_MAX * STALL_US;
    pthread_mutex_unlock(&s->lock);
    return is_stuck;
}

/* Waits for a moment. Returns false if the reader is stuck. The caller holds the lock. */
static bool wait_for_progress(struct zn_spool *s)
{
    const struct timespec until = zn_cond_deadline(STALL_US);
    if (s->stalls >= STALLS_MAX)
        return false;
    if (pthread_cond_timedwait(&s->changed, &s->lock, &until) == ETIMEDOUT)
        s->stalls++;
    return true;
}

bool zn_spool_write(struct zn_spool *s, struct zn_spool_job *job)
{
    assert(!job->done);
    if (!zn_spool_submit(s, job, SIZE_MAX))
        return false;
    pthread_mutex_lock(&s->lock);
    while (job->state == ZN_SPOOL_QUEUED) {
        if (!s->is_impatient)
            pthread_cond_wait(&s->changed, &s->lock);
        else if (!wait_for_progress(s))
            cancel_jobs(s);
    }
    pthread_mutex_unlock(&s->lock);
    return job->state == ZN_SPOOL_WRITTEN;
}

void zn_spool_set_impatient(struct zn_spool *s, bool is_impatient)
{
    pthread_mutex_lock(&s->lock);
    s->is_impatient = is_impatient;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void zn_spool_cancel(struct zn_spool *s)
{
    pthread_mutex_lock(&s->lock);
    cancel_jobs(s);
    pthread_mutex_unlock(&s->lock);
}

uint64_t zn_spool_watch(struct zn_spool *s)
{
    if (s->confirm_fd >= 0) /* the relay warns, once for all of its children */
        return UINT64_MAX;
    uint64_t now_us = zn_clock_us();
    if (now_us < s->watch_us)
        return s->watch_us;
    s->watch_us = now_us + LOOK_US;
    pthread_mutex_lock(&s->lock);
    const struct zn_spool_job *job = s->first;
    while (job && job->format == format_lines)
        job = job->next;
    s->blocked_looks = job ? s->blocked_looks + 1 : 0;
    bool must_warn = s->blocked_looks == BLOCKED_LOOKS;
    pthread_mutex_unlock(&s->lock);
    if (must_warn)
        zn_spool_warn(s->warnings,
                      "standard output is blocked, so acks and entries are delayed until their "
                      "lines are written. Check the program or the disk that receives the output, "
                      "or restart with --quiet to print no such lines");
    return s->watch_us;
}

static bool is_busy(const struct zn_spool *s)
{
    return atomic_load(&s->error) == 0 && (s->first || has_unwritten_batch(s));
}

void zn_spool_close(struct zn_spool *s)
{
    sigset_t stop_signals = zn_output_stop_signals();
    sigset_t before;
    pthread_mutex_lock(&s->lock);
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, &before);
    while (is_busy(s) && wait_for_progress(s)) {
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    s->closing = true;
    pthread_cond_broadcast(&s->changed);
    if (is_busy(s))
        pthread_cancel(s->thread);
    pthread_mutex_unlock(&s->lock);
    if (s->has_thread)
        pthread_join(s->thread, NULL);
    while (s->first)
        end_job(s, &s->first, false);
    zn_text_free(&s->batch.text);
    s->fd = -1;
    if (s->write_error != 0 && s->write_error != EAGAIN)
        fail(s, s->write_error);
}
