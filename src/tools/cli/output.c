/* SPDX-License-Identifier: MIT */
#include "tools/cli/output.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "os/poller.h"

/* After a stop signal, a write has this many ticks to finish. Ticks are counted instead of time, so
 * that a pause of the whole machine uses up only one. */
#define GRACE_TICKS 10
#define TICK_US 100000

static int output_error; /* an errno; 0: everything was written */
/* The stop signal that has arrived during the present write, or 0. */
static volatile sig_atomic_t deferred_signal;
static volatile sig_atomic_t ticks_left;

void zn_output_init(void)
{
    for (int fd = 0; fd <= 2; fd++)
        if (fcntl(fd, F_GETFD) < 0)
            (void)!open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
}

void zn_output_failed(int error)
{
    if (output_error == 0)
        output_error = error;
}

bool zn_output_gone(void) { return output_error != 0; }

sigset_t zn_output_stop_signals(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGTERM);
    return set;
}

static void write_all(const struct zn_text *t)
{
    for (size_t done = 0; done < t->n && !zn_output_gone();) {
        ssize_t n = write(STDOUT_FILENO, t->bytes + done, t->n - done);
        if (n >= 0)
            done += (size_t)n;
        else if (errno == EAGAIN) /* whoever shares the pipe can make it non-blocking */
            zn_poll_writable(STDOUT_FILENO);
        else if (errno != EINTR)
            zn_output_failed(errno);
    }
}

/* An interval of 0 stops the ticks. On Linux, setitimer() is a plain system call, so a signal
 * handler may use it. */
static void set_ticks(int interval_us)
{
    const struct timeval interval = {.tv_usec = interval_us};
    setitimer(ITIMER_REAL, &(struct itimerval){interval, interval}, NULL);
}

static void on_tick(int number)
{
    (void)number;
    if (--ticks_left == 0)
        _exit(zn_output_signal_exit(deferred_signal));
}

static void defer_signal(int number)
{
    if (deferred_signal != 0)
        return;
    deferred_signal = number;
    ticks_left = GRACE_TICKS;
    signal(SIGALRM, on_tick);
    set_ticks(TICK_US);
}

/* Writes for a command that blocks the stop signals in order to report what it knows before it
 * exits. The signals cannot stay blocked during the write, because a reader that reads nothing
 * would then keep the command alive. They must not kill the command either, because the report
 * would be lost. So a signal starts a grace period, and is pending again after the write. */
static void write_deferring_signals(const struct zn_text *t)
{
    const sigset_t stop_signals = zn_output_stop_signals();
    const struct sigaction defer = {.sa_handler = defer_signal, .sa_mask = stop_signals};
    struct sigaction on_interrupt, on_terminate;
    sigaction(SIGINT, &defer, &on_interrupt);
    sigaction(SIGTERM, &defer, &on_terminate);
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, NULL);
    write_all(t);
    pthread_sigmask(SIG_BLOCK, &stop_signals, NULL);
    sigaction(SIGINT, &on_interrupt, NULL);
    sigaction(SIGTERM, &on_terminate, NULL);
    if (deferred_signal != 0) {
        set_ticks(0);
        kill(getpid(), deferred_signal);
        deferred_signal = 0;
    }
}

static bool are_stop_signals_blocked(void)
{
    sigset_t mask;
    pthread_sigmask(SIG_BLOCK, NULL, &mask);
    return sigismember(&mask, SIGINT) == 1;
}

void zn_output_text(struct zn_text *t)
{
    if (t->failed)
        zn_output_failed(ENOMEM);
    if (are_stop_signals_blocked())
        write_deferring_signals(t);
    else
        write_all(t);
    zn_text_free(t);
}

void zn_output_page(struct zn_text *t, bool json)
{
    struct zn_text out = {0};
    if (!json) {
        zn_output_text(t);
        return;
    }
    zn_json_add(&out, "{'v':1,'text':%s}\n", zn_text_string(t));
    out.failed |= t->failed;
    zn_text_free(t);
    zn_output_text(&out);
}

int zn_output_end(int code)
{
    if (output_error == 0 || output_error == EPIPE)
        return code;
    zn_output_warn("standard output cannot be written: %s", strerror(output_error));
    return ZN_EXIT_FAILED;
}

void zn_output_line(struct zn_text *out, const char *format, va_list args)
{
    zn_text_add(out, "zmqnet: ");
    zn_text_vprintf(out, format, args);
    zn_text_add(out, "\n");
}

void zn_output_stderr(struct zn_text *t)
{
    for (size_t done = 0; done < t->n;) {
        ssize_t n = write(STDERR_FILENO, t->bytes + done, t->n - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            break;
    }
    zn_text_free(t);
}

void zn_output_warn(const char *format, ...)
{
    struct zn_text line = {0};
    va_list args;
    va_start(args, format);
    zn_output_line(&line, format, args);
    va_end(args);
    zn_output_stderr(&line);
}

void zn_output_problem(const struct zn_problem *p)
{
    struct zn_text text = {0};
    zn_problem_text(p, &text);
    zn_output_warn("%s", text.failed ? p->message : zn_text_string(&text));
    zn_text_free(&text);
}
