/* SPDX-License-Identifier: MIT */
#include "tools/cli/output.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "os/poller.h"

static int output_error; /* an errno; 0: everything was written */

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

/* A full pipe may block, so SIGINT and SIGTERM are unblocked meanwhile. */
static void write_all(const struct zn_text *t)
{
    sigset_t stop_signals = zn_output_stop_signals();
    sigset_t before;
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, &before);
    for (size_t done = 0; done < t->n && !zn_output_gone();) {
        ssize_t n = write(STDOUT_FILENO, t->bytes + done, t->n - done);
        if (n >= 0)
            done += (size_t)n;
        else if (errno == EAGAIN) /* whoever shares the pipe can make it non-blocking */
            zn_poll_writable(STDOUT_FILENO);
        else if (errno != EINTR)
            zn_output_failed(errno);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void zn_output_text(struct zn_text *t)
{
    if (t->failed)
        zn_output_failed(ENOMEM);
    if (!zn_output_gone())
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
