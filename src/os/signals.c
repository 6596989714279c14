/* SPDX-License-Identifier: MIT */
#include "os/signals.h"

#include <stddef.h>
#include <sys/resource.h>
#include <unistd.h>

static void remove_crash_signals(sigset_t *set)
{
    static const int crashes[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT};
    for (size_t i = 0; i < sizeof crashes / sizeof *crashes; i++)
        sigdelset(set, crashes[i]);
}

static sigset_t all_but_crashes(void)
{
    sigset_t set;
    sigfillset(&set);
    remove_crash_signals(&set);
    return set;
}

void zn_signals_get_mask(sigset_t *mask)
{
    pthread_sigmask(SIG_BLOCK, NULL, mask);
    remove_crash_signals(mask);
}

void zn_signals_set_mask(const sigset_t *mask) { pthread_sigmask(SIG_SETMASK, mask, NULL); }

void zn_signals_block_all(sigset_t *before)
{
    const sigset_t all = all_but_crashes();
    pthread_sigmask(SIG_SETMASK, &all, before);
}

bool zn_signals_would_raise_xfsz(uint64_t offset)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY &&
           offset >= limit.rlim_cur;
}

static pid_t disarmed_pid;

/* Not SIG_IGN, which the children of this process would inherit. */
static void ignore_in_this_process(int number)
{
    if (getpid() == disarmed_pid)
        return;
    signal(number, SIG_DFL);
    raise(number);
}

void zn_signals_disarm_handlers(void)
{
    disarmed_pid = getpid();
    const struct sigaction disarmed = {.sa_handler = ignore_in_this_process,
                                       .sa_flags = SA_RESTART};
    const sigset_t all = all_but_crashes();
    for (int number = 1; number < NSIG; number++) {
        struct sigaction action;
        if (sigismember(&all, number) != 1 || sigaction(number, NULL, &action) != 0)
            continue;
        bool asks_to_exit =
            number == SIGHUP || number == SIGINT || number == SIGQUIT || number == SIGTERM;
        if (action.sa_handler != SIG_IGN && (action.sa_handler != SIG_DFL || asks_to_exit))
            sigaction(number, &disarmed, NULL);
    }
}
