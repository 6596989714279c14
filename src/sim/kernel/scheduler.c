/* SPDX-License-Identifier: MIT */
#include "sim/kernel/scheduler.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/units.h"
#include "os/thread.h"
#include "sim/kernel/fiber.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/trace.h"

#define WAKE_US 40
#define RECHECK_US (50 * ZN_MS) /* a fault may be lifted before its time */

struct sim_thread {
    struct sim_thread *next; /* of its process, the newest first; so the last is the main thread */
    struct sim_process *process;
    uintptr_t id;
    void *(*run)(void *arg);
    void *arg;

    struct sim_fiber *fiber;
    struct sim_event resume;
    const void *channel; /* NULL: it waits for none */
    struct zn_thread_locals locals;
    int error; /* its errno */
};

static struct sim_thread *current;
static uintptr_t last_id;

/* ---- threads ---- */

static void thread_main(void) { current->run(current->arg); }

static void thread_free(struct sim_thread *thread)
{
    struct sim_thread **link = &thread->process->threads;
    while (*link != thread)
        link = &(*link)->next;
    *link = thread->next;
    sim_event_set(&thread->resume, SIM_NEVER);
    sim_fiber_free(thread->fiber);
    sim_free(thread);
}

static void thread_resume(void *arg)
{
    struct sim_thread *thread = arg;
    struct sim_process *process = thread->process;
    thread->channel = NULL;
    if (sim_machine_has(process->machine, SIM_FAULT_PAUSED)) {
        process->machine->faults.resumed_us = sim_now_us() + RECHECK_US;
        sim_event_set(&thread->resume, process->machine->faults.resumed_us);
        return;
    }

    current = thread;
    zn_this_thread = thread->locals;
    errno = thread->error;
    bool returned = !sim_fiber_resume(thread->fiber);
    thread->error = errno;
    thread->locals = zn_this_thread;
    current = NULL;

    if (returned && !thread->next) {
        process->on_exit(process);
    } else if (returned) {
        thread_free(thread);
        sim_wake(process, &process->threads);
    }
}

static void make_runnable(struct sim_thread *thread)
{
    thread->channel = NULL;
    sim_event_set(&thread->resume, sim_now_us() + sim_latency_us(WAKE_US));
}

static uintptr_t thread_new(struct sim_process *process, void *(*run)(void *), void *arg)
{
    struct sim_thread *thread = sim_alloc(sizeof *thread);
    *thread = (struct sim_thread){
        .next = process->threads,
        .process = process,
        .id = ++last_id,
        .run = run,
        .arg = arg,
        .fiber = sim_fiber_new(thread_main),
    };
    process->threads = thread;
    sim_event_init(&thread->resume, thread_resume, thread);
    make_runnable(thread);
    return thread->id;
}

uintptr_t sim_thread_start(void *(*run)(void *), void *arg)
{
    return thread_new(current->process, run, arg);
}

static bool thread_exists(uintptr_t id)
{
    for (struct sim_thread *thread = current->process->threads; thread; thread = thread->next)
        if (thread->id == id)
            return true;
    return false;
}

void sim_thread_join(uintptr_t id)
{
    assert(id != current->id);
    while (thread_exists(id))
        sim_wait(&current->process->threads, SIM_NEVER);
}

void sim_thread_join_all(void)
{
    while (current->process->threads->next)
        sim_wait(&current->process->threads, SIM_NEVER);
}

/* ---- waiting ---- */

void sim_wait(const void *channel, uint64_t until_us)
{
    current->channel = channel;
    sim_event_set(&current->resume, until_us);
    sim_fiber_suspend();
}

void sim_wake(struct sim_process *process, const void *channel)
{
    assert(channel);
    for (struct sim_thread *thread = process->threads; thread; thread = thread->next)
        if (thread->channel == channel)
            make_runnable(thread);
}

void sim_sleep(uint64_t duration_us) { sim_wait(NULL, sim_now_us() + duration_us); }

void sim_yield(void)
{
    uint64_t duration_us = sim_latency_us(WAKE_US);
    current->process->preempted_us += duration_us;
    sim_sleep(duration_us);
}

/* ---- faults ---- */

void sim_hang(enum sim_fault fault)
{
    while (sim_machine_has(sim_this_machine(), fault))
        sim_sleep(RECHECK_US);
}

void sim_note_injected_error(void)
{
    const struct sim_machine *machine = sim_this_machine();
    current->process->injected_error_us = sim_max(sim_now_us(), 1);
    if (machine->on_fault_effect)
        machine->on_fault_effect(machine);
}

bool sim_inject(enum sim_fault fault, int error)
{
    const struct sim_machine *machine = sim_this_machine();
    if (!sim_machine_has(machine, fault))
        return false;
    if (machine->faults.amount[fault] > 1 && !sim_one_in(machine->faults.amount[fault]))
        return false;
    sim_note(SIM_DETAIL, machine->name, "a call fails: %s", strerror(error));
    sim_note_injected_error();
    errno = error;
    return true;
}

/* ---- processes ---- */

struct sim_process *sim_this_process(void) { return current ? current->process : NULL; }

struct sim_machine *sim_this_machine(void) { return current->process->machine; }

void sim_scheduler_add(struct sim_process *process, void *(*run)(void *), void *arg)
{
    assert(!process->threads);
    thread_new(process, run, arg);
}

void sim_scheduler_remove(struct sim_process *process)
{
    while (process->threads)
        thread_free(process->threads);
}
