/* SPDX-License-Identifier: MIT */
/*
 * Processes and their threads.
 *
 * A thread is a fiber. It runs until it waits for a descriptor, a lock, the disk or a timer. It
 * wakes after a random delay, so the seed decides how threads interleave. As in early Unix, a
 * thread waits on a channel, which can be any address, and checks its condition again when it
 * wakes.
 */
#ifndef ZN_SIM_KERNEL_PROCESS_H
#define ZN_SIM_KERNEL_PROCESS_H

#include "sim/kernel/machine.h"

#define SIM_DESCRIPTORS_MAX 512
#define SIM_VARIABLES_MAX 16

/* A simulated process. The struct stays valid after the process has died. */
struct sim_process {
    struct sim_process *next;
    struct sim_machine *machine;
    bool alive;
    /* The files that the process reads in the loop of a node are in the page cache. Such a read
     * neither waits nor fails. */
    bool loop_reads_from_cache;
    struct sim_thread *threads;
    void (*on_exit)(struct sim_process *process); /* called when the main thread has returned */
    struct sim_descriptor *descriptors[SIM_DESCRIPTORS_MAX];
    uint64_t heap_bytes, heap_peak_bytes;
    uint64_t injected_error_us;     /* when a fault last made a call fail; 0: never */
    uint64_t preempted_us;          /* the sum for all threads; a check may reset it */
    unsigned sigterm_holds_n;       /* os/sigterm.h */
    struct sim_event *held_sigterm; /* delivers the signal that is being held back; or NULL */
    char *environment[SIM_VARIABLES_MAX + 1];
    bool catches_signals; /* os/program.h: signals then go to the pipe `signal_fd` */
    int signal_fd;
};

/* Starts a process whose main thread calls `run`. The process exits when `run` returns. */
struct sim_process *sim_process_start(struct sim_machine *machine, void *(*run)(void *), void *arg);
/* Kills the process, like SIGKILL. Must be called from another process. Does nothing if the process
 * is NULL or dead. */
void sim_process_kill(struct sim_process *process);
static inline bool sim_process_runs(const struct sim_process *process)
{
    return process && process->alive;
}
/* Sends SIGTERM. The event `delivery` runs once the process no longer holds the signal back. */
void sim_process_send_sigterm(struct sim_process *process, struct sim_event *delivery);
/* Kills all processes of the machine. Its disk keeps what was synced, and a part of the rest. */
void sim_power_off(struct sim_machine *machine, uint64_t until_us);

/* Returns the process of the running thread. Returns NULL inside an event, which has no process. */
struct sim_process *sim_this_process(void);
struct sim_machine *sim_this_machine(void);

/* Adds a variable to the environment of this process, unless `value` is NULL. */
void sim_set_variable(const char *name, const char *value);
/* Sends a signal to this process. Does nothing unless the process catches signals. */
void sim_raise(unsigned char signal);

/* Starts another thread in this process, and returns its id. */
uintptr_t sim_thread_start(void *(*run)(void *), void *arg);
void sim_thread_join(uintptr_t id);
/* Waits until the caller is the only thread of its process. */
void sim_thread_join_all(void);

void sim_wait(const void *channel, uint64_t until_us);
void sim_wake(struct sim_process *process, const void *channel);
void sim_sleep(uint64_t duration_us);
/* Lets other threads run. */
void sim_yield(void);
/* Sleeps for as long as this machine has the fault. */
void sim_hang(enum sim_fault fault);
/* Returns whether this fault of the machine makes the current call fail. If it does, sets errno to
 * `error`. */
bool sim_inject(enum sim_fault fault, int error);
/* Records that a fault has made a call of this process fail. sim_inject() does that by itself. */
void sim_note_injected_error(void);

#endif
