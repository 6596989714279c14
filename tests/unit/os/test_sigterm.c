/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <signal.h>

#include "os/sigterm.h"

static volatile sig_atomic_t first_n, second_n;
static struct sigaction replaced;

static void first(int number) { (void)number, first_n++; }

static void second(int number) { (void)number, second_n++; }

static void second_and_call_replaced(int number, siginfo_t *info, void *context)
{
    second_n++;
    if (replaced.sa_flags & SA_SIGINFO)
        replaced.sa_sigaction(number, info, context);
    else
        replaced.sa_handler(number);
}

/* As Python's faulthandler.register() does. */
static void second_and_raise_again(int number)
{
    struct sigaction own;
    if (++second_n > 1)
        return;
    sigaction(number, &replaced, &own);
    raise(number);
    sigaction(number, &own, NULL);
}

/* The program installs `first`, and later `late`. Each of them is intercepted. */
static void install_both(struct sigaction late)
{
    first_n = second_n = 0;
    sigaction(SIGTERM, &(struct sigaction){.sa_handler = first}, NULL);
    zn_sigterm_intercept();
    sigaction(SIGTERM, &late, &replaced);
    zn_sigterm_intercept();
}

static void assert_delayed_signal_runs(int firsts_n, int seconds_n)
{
    zn_sigterm_hold();
    raise(SIGTERM);
    assert_true(zn_sigterm_is_pending());
    assert_int_equal(first_n + second_n, 0);
    zn_sigterm_release();
    assert_int_equal(first_n, firsts_n);
    assert_int_equal(second_n, seconds_n);
}

TEST(the_latest_handler_gets_the_signal_however_often_it_changes)
{
    for (int i = 0; i < 100; i++) {
        install_both((struct sigaction){.sa_handler = second});
        assert_delayed_signal_runs(0, 1);
    }
}

TEST(a_program_can_put_back_the_handler_that_it_has_replaced)
{
    install_both((struct sigaction){.sa_handler = second});
    sigaction(SIGTERM, &replaced, NULL);
    zn_sigterm_intercept();
    assert_delayed_signal_runs(1, 0);
}

TEST(a_handler_can_call_the_handler_that_it_has_replaced)
{
    install_both(
        (struct sigaction){.sa_sigaction = second_and_call_replaced, .sa_flags = SA_SIGINFO});
    assert_delayed_signal_runs(1, 1);
}

TEST(a_handler_can_raise_the_signal_for_the_handler_that_it_has_replaced)
{
    install_both((struct sigaction){.sa_handler = second_and_raise_again, .sa_flags = SA_NODEFER});
    assert_delayed_signal_runs(1, 1);
}

TEST(a_handler_that_is_installed_twice_does_not_call_itself_for_ever)
{
    const struct sigaction late = {.sa_sigaction = second_and_call_replaced,
                                   .sa_flags = SA_SIGINFO};
    install_both(late);
    sigaction(SIGTERM, &late, &replaced);
    zn_sigterm_intercept();
    assert_delayed_signal_runs(0, 2);
}
