/* SPDX-License-Identifier: MIT */
/*
 * Output that never waits for the reader: a bounded buffer, and a thread that writes it.
 *
 * A slow reader loses whole lines beyond ZN_SPOOL_MAX, and lost lines are counted. A failed write
 * is retried, so a full disk, or a FIFO between two readers, is just a slow reader. Only a hang-up
 * is final. At the end a slow reader gets the whole buffer, so no speed of the reader or of the
 * machine decides which lines are printed. Only a reader that takes nothing at all ends the wait,
 * or a signal.
 */
#include "tools/cli/spool.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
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

static void fail(struct zn_spool *s, int error)
{
    atomic_store(&s->error, error);
    eventfd_write(s->wake_fd, 1);
}

/* Small, so that zn_spool_close() sees progress. A pipe takes it atomically, so it ends with a line
 * if it can: other writers may share the pipe. */
static size_t chunk_bytes(const struct zn_spool *s)
{
    assert(s->done < s->batch.n);
    const char *next = s->batch.bytes + s->done;
    size_t left = s->batch.n - s->done;
    if (s->is_file || left <= PIPE_BUF)
        return left;
    const char *newline = memrchr(next, '\n', PIPE_BUF);
    return newline != NULL ? (size_t)(newline + 1 - next) : PIPE_BUF;
}

/* Returns the bytes written, or a negative errno. Only here can the thread be cancelled. */
static ssize_t write_or_wait(const struct zn_spool *s)
{
    pthread_setcancelstate(PTHREAD_CANCEL_ENABLE, NULL);
    if (s->write_error != 0)
        poll(NULL, 0, RETRY_MS);
    ssize_t n = write(s->fd, s->batch.bytes + s->done, chunk_bytes(s));
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        zn_poll_writable(s->fd);
        n = write(s->fd, s->batch.bytes + s->done, chunk_bytes(s));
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
    if (n > 0)
        s->done += (size_t)n;
    if (has_hung_up)
        fail(s, error);
    if (n > 0 || error != s->write_error)
        pthread_cond_broadcast(&s->changed);
    s->write_error = error;
}

static void *run(void *arg)
{
    struct zn_spool *s = arg;
    pthread_mutex_lock(&s->lock);
    while (atomic_load(&s->error) == 0) {
        if (s->done < s->batch.n) {
            write_chunk(s);
        } else if (s->lines.n > 0) {
            zn_text_free(&s->batch);
            s->batch = s->lines;
            s->done = 0;
            s->lines = (struct zn_text){0};
        } else if (s->closing) {
            break;
        } else {
            pthread_cond_wait(&s->changed, &s->lock);
        }
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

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

void zn_spool_open(struct zn_spool *s, int fd, struct zn_spool *warnings)
{
    struct stat file;
    *s = (struct zn_spool){.fd = fd, .warnings = warnings};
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
    s->has_thread = zn_thread_start(&s->thread, ZN_STACK_SMALL, run, s);
    if (!s->has_thread)
        fail(s, EAGAIN);
}

static uint64_t lines_in(const char *bytes, size_t n)
{
    uint64_t lines = 0;
    for (size_t i = 0; i < n; i++)
        lines += bytes[i] == '\n';
    return lines;
}

static size_t unwritten(const struct zn_spool *s)
{
    return atomic_load(&s->error) == 0 ? s->batch.n - s->done + s->lines.n : 0;
}

static void report_dropped(struct zn_spool *s, bool last)
{
    uint64_t now_us = zn_clock_us();
    uint64_t dropped = 0;
    pthread_mutex_lock(&s->lock);
    if (s->warnings != NULL && s->dropped > 0 && atomic_load(&s->error) == 0 &&
        (last || now_us - s->warned_us >= ZN_SECOND)) {
        dropped = s->dropped;
        s->dropped = 0;
        s->warned_us = now_us;
    }
    pthread_mutex_unlock(&s->lock);
    if (dropped > 0)
        zn_spool_warn(s->warnings, "%s: %" PRIu64 " line%s dropped",
                      s->is_file ? "standard output has failed"
                                 : "the reader of standard output is too slow",
                      dropped, zn_text_s(dropped));
}

void zn_spool_put(struct zn_spool *s, struct zn_text *line)
{
    pthread_mutex_lock(&s->lock);
    while (s->is_file && s->write_error == 0 && unwritten(s) > 0 &&
           unwritten(s) + line->n > ZN_SPOOL_MAX)
        pthread_cond_wait(&s->changed, &s->lock);
    bool fits =
        atomic_load(&s->error) == 0 && !line->failed && unwritten(s) + line->n <= ZN_SPOOL_MAX;
    if (fits)
        zn_text_bytes(&s->lines, line->bytes, line->n);
    if (!fits || s->lines.failed) {
        uint64_t lines = lines_in(line->bytes, line->failed ? 0 : line->n);
        s->dropped += lines > 0 ? lines : 1;
        s->lines.failed = false;
    }
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
    zn_text_free(line);
    report_dropped(s, false);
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

/* Returns whether everything was written. Holds the lock. */
static bool wait_for_reader(struct zn_spool *s)
{
    size_t left = unwritten(s);
    int stalls = 0;
    while (left > 0 && stalls < STALLS_MAX) {
        const struct timespec until = zn_cond_deadline(STALL_US);
        pthread_cond_timedwait(&s->changed, &s->lock, &until);
        if (unwritten(s) < left)
            stalls = 0;
        else
            stalls++;
        left = unwritten(s);
    }
    return left == 0;
}

void zn_spool_close(struct zn_spool *s)
{
    sigset_t stop_signals = zn_output_stop_signals();
    sigset_t before;
    pthread_mutex_lock(&s->lock);
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, &before);
    bool written = wait_for_reader(s);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    s->closing = true;
    pthread_cond_broadcast(&s->changed);
    if (!written)
        pthread_cancel(s->thread);
    pthread_mutex_unlock(&s->lock);
    if (s->has_thread)
        pthread_join(s->thread, NULL);
    s->dropped += lines_in(s->batch.bytes + s->done, s->batch.n - s->done) +
                  lines_in(s->lines.bytes, s->lines.n);
    zn_text_free(&s->batch);
    zn_text_free(&s->lines);
    s->fd = -1;
    report_dropped(s, true);
    if (s->write_error != 0 && s->write_error != EAGAIN)
        fail(s, s->write_error);
}
