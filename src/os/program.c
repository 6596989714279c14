/* SPDX-License-Identifier: MIT */
#include "os/program.h"

#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SIGNALS_N 4

static const int numbers[SIGNALS_N] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
static struct sigaction previous[SIGNALS_N];
static atomic_bool is_catching;
static atomic_int catching_pid, signal_fd = -1;
static atomic_int handlers_n; /* the handlers that are running in any thread */

char *const *zn_program_environment(void) { return environ; }

void zn_program_host_name(char *name, size_t size)
{
    if (gethostname(name, size - 1) != 0)
        name[0] = '\0';
    name[size - 1] = '\0';
}

void zn_program_print(const char *line) { (void)!write(STDERR_FILENO, line, strlen(line)); }

/* A child of fork() inherits the handler, but not the pipe. */
static void on_signal(int number)
{
    int error = errno;
    const unsigned char byte = (unsigned char)number;
    if (getpid() != catching_pid) {
        signal(number, SIG_DFL);
        raise(number);
        return;
    }
    handlers_n++;
    int fd = signal_fd;
    if (fd >= 0 && number != SIGPIPE)
        (void)!write(fd, &byte, 1);
    handlers_n--;
    errno = error;
}

bool zn_program_catch_signals(int pipe_fd)
{
    if (atomic_exchange(&is_catching, true))
        return false;
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    catching_pid = getpid();
    signal_fd = pipe_fd;
    for (int i = 0; i < SIGNALS_N; i++)
        if (sigaction(numbers[i], NULL, &previous[i]) == 0 && previous[i].sa_handler != SIG_IGN)
            sigaction(numbers[i], &action, NULL);
    return true;
}

/* SIGPIPE keeps its handler if it had none, because the clean stop still writes log lines. */
void zn_program_release_signals(void)
{
    for (int i = 0; i < SIGNALS_N; i++)
        if (numbers[i] != SIGPIPE || previous[i].sa_handler != SIG_DFL)
            sigaction(numbers[i], &previous[i], NULL);
    signal_fd = -1;
    while (handlers_n > 0)
        sched_yield();
    is_catching = false;
}
