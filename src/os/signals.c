/* SPDX-License-Identifier: MIT */
#include "os/signals.h"

#include <errno.h>
#include <stddef.h>
#include <time.h>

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

static sigset_t only_xfsz(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGXFSZ);
    return set;
}

bool zn_signals_block_xfsz(void)
{
    const sigset_t xfsz = only_xfsz();
    sigset_t before;
    pthread_sigmask(SIG_BLOCK, &xfsz, &before);
    return sigismember(&before, SIGXFSZ) == 1;
}

void zn_signals_discard_xfsz(bool was_blocked)
{
    if (was_blocked)
        return;
    const sigset_t xfsz = only_xfsz();
    int error = errno;
    sigtimedwait(&xfsz, NULL, &(const struct timespec){0});
    pthread_sigmask(SIG_UNBLOCK, &xfsz, NULL);
    errno = error;
}

static void do_nothing(int number) { (void)number; }

/* Not SIG_IGN, which a program that the child starts would inherit. */
void zn_signals_disarm_handlers(void)
{
    const struct sigaction disarmed = {.sa_handler = do_nothing, .sa_flags = SA_RESTART};
    const sigset_t all = all_but_crashes();
    for (int number = 1; number < NSIG; number++) {
        struct sigaction action;
        if (sigismember(&all, number) != 1 || sigaction(number, NULL, &action) != 0)
            continue;
        if (action.sa_handler != SIG_DFL && action.sa_handler != SIG_IGN)
            sigaction(number, &disarmed, NULL);
    }
}
