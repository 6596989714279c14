/* SPDX-License-Identifier: MIT */
/* File descriptors. Using a descriptor that is closed, or that has the wrong type, is a bug and
 * fails an assertion. */
#ifndef ZN_SIM_KERNEL_DESCRIPTOR_H
#define ZN_SIM_KERNEL_DESCRIPTOR_H

#include <errno.h>
#include <sys/epoll.h>

#include "sim/kernel/process.h"

struct sim_descriptor_type {
    /* Returns the events that are currently true, such as EPOLLIN. This pointer is NULL for a type
     * that cannot be polled. */
    uint32_t (*readiness)(const void *object);
    void (*close)(void *object);
};

/* The common part of all objects that have a descriptor. It must be their first member. */
struct sim_descriptor {
    const struct sim_descriptor_type *type;
    struct sim_process *process; /* NULL if the descriptor is in no process's table */
    int fd;

    struct sim_poller *poller; /* the poller that watches this descriptor, or NULL */
    struct sim_descriptor *next_watched;
    struct epoll_event interest;
    bool edge; /* something has happened since the poller last reported this descriptor */
};

struct sim_poller {
    struct sim_descriptor descriptor;
    struct sim_descriptor *watched;
};

/* Returns whether this process can open another descriptor. If it cannot, sets errno to EMFILE. */
bool sim_descriptor_available(void);
/* Gives the descriptor the lowest free number in this process, and returns that number. */
int sim_descriptor_install(struct sim_descriptor *d, const struct sim_descriptor_type *type);
/* Returns the object that `fd` refers to. If `type` is NULL, any type is accepted. */
void *sim_descriptor_get(int fd, const struct sim_descriptor_type *type);
/* Call this when the descriptor's readiness may have changed. */
void sim_descriptor_notify(struct sim_descriptor *d);
/* Returns the events that are currently true, and that the descriptor's poller would report. */
uint32_t sim_descriptor_events(const struct sim_descriptor *d);
void sim_descriptor_unwatch(struct sim_descriptor *d);
void sim_descriptor_close(struct sim_descriptor *d);

/* Delays every armed timerfd of the process, because its clock stands still for this long. */
void sim_timerfds_postpone(const struct sim_process *process, uint64_t by_us);

/* Sets errno and returns -1, like a system call that fails. */
static inline int sim_errno(int error)
{
    errno = error;
    return -1;
}

#endif
