/* SPDX-License-Identifier: MIT */
/* os/thread.h. A mutex keeps its state in the real one, which is never waited for. */
#include "os/thread.h"

#include <errno.h>

#include "os/signals.h"
#include "os/sigterm.h"
#include "sim/kernel/fiber.h"
#include "sim/kernel/process.h"

thread_local struct zn_thread_locals zn_this_thread;

/* Every simulated program makes its calls in another thread. */
bool zn_thread_is_only_one_of_program() { return false; }

bool zn_thread_start(pthread_t *thread, enum zn_stack stack, void *(*run)(void *arg), void *arg)
{
    (void)stack;
    if (sim_inject(SIM_FAULT_NO_MEMORY, EAGAIN))
        return false;
    *thread = (pthread_t)sim_thread_start(run, arg);
    return true;
}

void zn_thread_join(pthread_t thread) { sim_thread_join((uintptr_t)thread); }

void zn_thread_detach(pthread_t thread) { (void)thread; }

void zn_thread_yield(void) { sim_yield(); }

bool zn_stack_has_below(const void *frame, const void *data)
{
    return (uintptr_t)data < (uintptr_t)frame && sim_fiber_stack_contains(data);
}

void zn_mutex_lock(pthread_mutex_t *mutex)
{
    uint32_t preempt_one_in = sim_this_machine()->hardware.preempt_one_in;
    if (preempt_one_in > 0 && sim_one_in(preempt_one_in))
        sim_yield();
    while (pthread_mutex_trylock(mutex) != 0)
        sim_wait(mutex, SIM_NEVER);
}

void zn_mutex_unlock(pthread_mutex_t *mutex)
{
    pthread_mutex_unlock(mutex);
    sim_wake(sim_this_process(), mutex);
}

void zn_cond_init(pthread_cond_t *cond) { pthread_cond_init(cond, NULL); }

void zn_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
    zn_mutex_unlock(mutex);
    sim_wait(cond, SIM_NEVER);
    zn_mutex_lock(mutex);
}

void zn_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t duration_us)
{
    zn_mutex_unlock(mutex);
    sim_wait(cond, sim_now_us() + sim_machine_to_virtual_us(sim_this_machine(), duration_us));
    zn_mutex_lock(mutex);
}

/* POSIX allows it to wake more than one. */
void zn_cond_signal(pthread_cond_t *cond) { zn_cond_broadcast(cond); }

void zn_cond_broadcast(pthread_cond_t *cond) { sim_wake(sim_this_process(), cond); }

/* os/signals.h. Simulated threads get no signals. */

void zn_signals_get_mask(sigset_t *mask) { sigemptyset(mask); }

void zn_signals_set_mask(const sigset_t *mask) { (void)mask; }

/* os/sigterm.h. */

void zn_sigterm_intercept(void) {}

void zn_sigterm_restore(void) {}

void zn_sigterm_hold(void) { sim_this_process()->sigterm_holds_n++; }

void zn_sigterm_release(void)
{
    struct sim_process *process = sim_this_process();
    if (--process->sigterm_holds_n == 0 && process->held_sigterm)
        sim_process_send_sigterm(process, process->held_sigterm);
}

bool zn_sigterm_is_pending(void) { return sim_this_process()->held_sigterm != NULL; }
