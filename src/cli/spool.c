/* SPDX-License-Identifier: MIT */
/*
 * Output that never waits for the reader: a bounded buffer, and a thread that writes it.
 *
 * A slow reader loses whole lines beyond ZN_SPOOL_MAX, and lost lines are counted. After a write error all output is
 * dropped. At the end a slow reader gets the whole buffer, so no speed of the reader or of the machine decides which
 * lines are printed. Only a reader that takes nothing at all ends the wait, or a signal.
 */
#include "cli/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/output.h"
#include "os/clock.h"
#include "os/thread.h"

#define SILENCES_MAX 10 /* in a row, at the end; so a machine that stands still counts as one */
#define SILENCE_US (100 * ZN_MS)

static void fail(struct zn_spool *s, int error)
{
    atomic_store(&s->error, error);
    eventfd_write(s->wake_fd, 1);
}

/* In pieces, so that zn_spool_close() sees that the reader takes them. Holds the lock, except during the write. */
static void write_piece(struct zn_spool *s)
{
    size_t left = s->now.n - s->done;
    pthread_mutex_unlock(&s->lock);
    ssize_t n =
        write(s->fd, s->now.bytes + s->done, s->is_file || left < PIPE_BUF ? left : PIPE_BUF);
    int error = errno;
    pthread_mutex_lock(&s->lock);
    if (n > 0)
        s->done += (size_t)n;
    else if (n < 0 && error != EINTR)
        fail(s, error);
    pthread_cond_broadcast(&s->changed);
}

static void *run(void *arg)
{
    struct zn_spool *s = arg;
    pthread_mutex_lock(&s->lock);
    while (atomic_load(&s->error) == 0) {
        if (s->done < s->now.n) {
            write_piece(s);
        } else if (s->lines.n > 0) {
            zn_text_free(&s->now);
            s->now = s->lines;
            s->done = 0;
            s->lines = (struct zn_text){0};
        } else if (s->ends) {
            break;
        } else {
            pthread_cond_wait(&s->changed, &s->lock);
        }
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

void zn_spool_open(struct zn_spool *s, int fd, struct zn_spool *told)
{
    struct stat file;
    *s = (struct zn_spool){.fd = fd, .told = told};
    s->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&s->lock, NULL);
    zn_cond_init(&s->changed);
    int flags = fcntl(fd, F_GETFL);
    s->is_file = fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
    if (flags < 0 || (flags & O_ACCMODE) == O_RDONLY)
        fail(s, EBADF);
    else if (!(s->runs = zn_thread_start(&s->thread, run, s)))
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
    return atomic_load(&s->error) == 0 ? s->now.n - s->done + s->lines.n : 0;
}

static void tell_dropped(struct zn_spool *s, bool last)
{
    uint64_t now = zn_clock_us(), dropped = 0;
    pthread_mutex_lock(&s->lock);
    if (s->told != NULL && s->dropped > 0 && atomic_load(&s->error) == 0 &&
        (last || now - s->told_us >= ZN_SECOND)) {
        dropped = s->dropped;
        s->dropped = 0;
        s->told_us = now;
    }
    pthread_mutex_unlock(&s->lock);
    if (dropped > 0)
        zn_spool_warn(s->told,
                      "the reader of standard output is too slow: %" PRIu64 " line%s dropped",
                      dropped, zn_text_s(dropped));
}

void zn_spool_put(struct zn_spool *s, struct zn_text *line)
{
    pthread_mutex_lock(&s->lock);
    while (s->is_file && unwritten(s) > 0 && unwritten(s) + line->n > ZN_SPOOL_MAX)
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
    tell_dropped(s, false);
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
    for (int silences = 0; left > 0 && silences < SILENCES_MAX; silences++) {
        const struct timespec until = zn_timespec(zn_clock_us() + SILENCE_US);
        pthread_cond_timedwait(&s->changed, &s->lock, &until);
        if (unwritten(s) < left)
            silences = -1;
        left = unwritten(s);
    }
    return left == 0;
}

void zn_spool_close(struct zn_spool *s)
{
    sigset_t ending = zn_output_stop_signals(), before;
    pthread_mutex_lock(&s->lock);
    pthread_sigmask(SIG_UNBLOCK, &ending, &before);
    bool written = wait_for_reader(s);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    s->ends = true;
    pthread_cond_broadcast(&s->changed);
    if (!written)
        pthread_cancel(s->thread); /* it is in write(), the only place where this ends it */
    pthread_mutex_unlock(&s->lock);
    if (s->runs)
        pthread_join(s->thread, NULL);
    s->dropped +=
        lines_in(s->now.bytes + s->done, s->now.n - s->done) + lines_in(s->lines.bytes, s->lines.n);
    zn_text_free(&s->now);
    zn_text_free(&s->lines);
    s->fd = -1;
    tell_dropped(s, true);
}
