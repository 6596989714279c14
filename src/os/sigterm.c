/* SPDX-License-Identifier: MIT */
#include "os/sigterm.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <unistd.h>

/* One word, so that the handler and the last release agree on which of them sends the signal. */
#define PENDING 1u
#define ONE_HOLD 2u
static atomic_uint state;
static atomic_int owner_pid; /* a child of fork() inherits the handler, but none of the holders */

static struct sigaction previous;
static atomic_flag is_changing = ATOMIC_FLAG_INIT;

static void on_sigterm(int number);

static bool is_ours(const struct sigaction *action) { return action->sa_handler == on_sigterm; }

static void put_back(void)
{
    struct sigaction present;
    if (sigaction(SIGTERM, NULL, &present) == 0 && is_ours(&present))
        sigaction(SIGTERM, &previous, NULL);
}

static void on_sigterm(int number)
{
    int error = errno;
    struct sigaction present;
    /* A handler of the program that has replaced ours may call ours, and has the signal already. */
    bool is_chained = sigaction(number, NULL, &present) == 0 && !is_ours(&present);
    unsigned holds = getpid() == owner_pid ? atomic_load(&state) : 0;
    bool is_held = false;
    while (!is_chained && !is_held && holds != 0 && !(holds & PENDING))
        is_held = atomic_compare_exchange_weak(&state, &holds, holds | PENDING);
    if (!is_chained && !is_held) {
        atomic_fetch_and(&state, ~PENDING);
        put_back();
        kill(getpid(), number);
    }
    errno = error;
}

void zn_sigterm_intercept(void)
{
    struct sigaction present;
    if (atomic_flag_test_and_set(&is_changing))
        return;
    if (sigaction(SIGTERM, NULL, &present) == 0 && !is_ours(&present) &&
        present.sa_handler != SIG_IGN) {
        /* A program that relies on EINTR gets it when the signal is sent again. */
        const struct sigaction ours = {.sa_handler = on_sigterm,
                                       .sa_flags = SA_RESTART | SA_ONSTACK};
        previous = present;
        sigaction(SIGTERM, &ours, &previous);
    }
    atomic_flag_clear(&is_changing);
}

void zn_sigterm_restore(void)
{
    if (atomic_load(&state) == 0)
        put_back();
}

void zn_sigterm_hold(void)
{
    int pid = getpid();
    if (atomic_exchange(&owner_pid, pid) != pid)
        atomic_store(&state, 0);
    atomic_fetch_add(&state, ONE_HOLD);
}

void zn_sigterm_release(void)
{
    unsigned only_pending = PENDING;
    atomic_fetch_sub(&state, ONE_HOLD);
    if (!atomic_compare_exchange_strong(&state, &only_pending, 0))
        return;
    put_back();
    kill(getpid(), SIGTERM);
}

bool zn_sigterm_is_pending(void) { return atomic_load(&state) & PENDING; }
