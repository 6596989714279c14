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

/* A program may save our handler, and later call it or install it again. The handler must then
 * still stand for the disposition that it has replaced. So each disposition gets its own. */
#define HANDLERS_N 8
static struct sigaction replaced[HANDLERS_N];
static int replaced_n;
static atomic_flag is_changing = ATOMIC_FLAG_INIT;

static void on_sigterm(int slot, siginfo_t *info, void *context);

#define DEFINE_HANDLER(slot)                                                                       \
    static void handler_##slot(int number, siginfo_t *info, void *context)                         \
    {                                                                                              \
        (void)number;                                                                              \
        on_sigterm(slot, info, context);                                                           \
    }
DEFINE_HANDLER(0)
DEFINE_HANDLER(1)
DEFINE_HANDLER(2)
DEFINE_HANDLER(3)
DEFINE_HANDLER(4)
DEFINE_HANDLER(5)
DEFINE_HANDLER(6)
DEFINE_HANDLER(7)

static void (*const handlers[HANDLERS_N])(int, siginfo_t *, void *) = {
    handler_0, handler_1, handler_2, handler_3, handler_4, handler_5, handler_6, handler_7};

/* Returns -1 unless one of our handlers is installed. */
static int installed_slot(struct sigaction *present)
{
    sigaction(SIGTERM, NULL, present);
    for (int slot = 0; slot < HANDLERS_N; slot++)
        if (present->sa_sigaction == handlers[slot])
            return slot;
    return -1;
}

static void put_back(void)
{
    struct sigaction present;
    int slot = installed_slot(&present);
    if (slot >= 0)
        sigaction(SIGTERM, &replaced[slot], NULL);
}

/* Returns false if nobody holds the signal back, or if it is the second one. */
static bool delay(void)
{
    unsigned holds = getpid() == owner_pid ? atomic_load(&state) : 0;
    while (holds != 0 && !(holds & PENDING))
        if (atomic_compare_exchange_weak(&state, &holds, holds | PENDING))
            return true;
    return false;
}

static void call_replaced(int slot, siginfo_t *info, void *context)
{
    /* A handler that the program has installed twice would call itself through ours for ever. */
    static atomic_bool is_calling[HANDLERS_N];
    const struct sigaction *action = &replaced[slot];
    if (action->sa_handler == SIG_DFL || atomic_exchange(&is_calling[slot], true))
        return;
    if (action->sa_flags & SA_SIGINFO)
        action->sa_sigaction(SIGTERM, info, context);
    else
        action->sa_handler(SIGTERM);
    atomic_store(&is_calling[slot], false);
}

static void on_sigterm(int slot, siginfo_t *info, void *context)
{
    int error = errno;
    struct sigaction present;
    if (installed_slot(&present) != slot) {
        /* A later handler of the program has the signal already, and passes it on. */
        call_replaced(slot, info, context);
    } else if (!delay()) {
        atomic_fetch_and(&state, ~PENDING);
        put_back();
        kill(getpid(), SIGTERM);
    }
    errno = error;
}

static bool is_same(const struct sigaction *a, const struct sigaction *b)
{
    for (int number = 1; number < NSIG; number++)
        if (sigismember(&a->sa_mask, number) != sigismember(&b->sa_mask, number))
            return false;
    return a->sa_handler == b->sa_handler && a->sa_flags == b->sa_flags;
}

static void replace(const struct sigaction *present)
{
    int slot = 0;
    while (slot < replaced_n && !is_same(&replaced[slot], present))
        slot++;
    if (slot == HANDLERS_N)
        return;
    if (slot == replaced_n)
        replaced[replaced_n++] = *present;
    /* A program that relies on EINTR gets it when the signal is sent again. */
    const struct sigaction ours = {.sa_sigaction = handlers[slot],
                                   .sa_flags = SA_SIGINFO | SA_RESTART | SA_ONSTACK};
    struct sigaction displaced;
    if (sigaction(SIGTERM, &ours, &displaced) == 0 && !is_same(&displaced, present))
        sigaction(SIGTERM, &displaced, NULL); /* the program has just changed it */
}

void zn_sigterm_intercept(void)
{
    struct sigaction present;
    if (atomic_flag_test_and_set(&is_changing))
        return;
    if (installed_slot(&present) < 0 && present.sa_handler != SIG_IGN)
        replace(&present);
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
