/* SPDX-License-Identifier: MIT */
#include "sim/kernel/descriptor.h"

#include <assert.h>

#define FIRST_FD 3

static int lowest_free(const struct sim_process *process)
{
    int fd = FIRST_FD;
    while (fd < SIM_DESCRIPTORS_MAX && process->descriptors[fd])
        fd++;
    return fd;
}

bool sim_descriptor_available(void)
{
    if (lowest_free(sim_this_process()) < SIM_DESCRIPTORS_MAX)
        return !sim_inject(SIM_FAULT_NO_DESCRIPTORS, EMFILE);
    errno = EMFILE;
    return false;
}

int sim_descriptor_install(struct sim_descriptor *d, const struct sim_descriptor_type *type)
{
    struct sim_process *process = sim_this_process();
    *d = (struct sim_descriptor){.type = type, .process = process, .fd = lowest_free(process)};
    assert(d->fd < SIM_DESCRIPTORS_MAX);
    process->descriptors[d->fd] = d;
    return d->fd;
}

void *sim_descriptor_get(int fd, const struct sim_descriptor_type *type)
{
    assert(fd >= FIRST_FD && fd < SIM_DESCRIPTORS_MAX);
    struct sim_descriptor *d = sim_this_process()->descriptors[fd];
    assert(d);
    assert(!type || d->type == type);
    return d;
}

uint32_t sim_descriptor_events(const struct sim_descriptor *d)
{
    if ((d->interest.events & EPOLLET) && !d->edge)
        return 0;
    return d->type->readiness(d) & (d->interest.events | EPOLLERR | EPOLLHUP);
}

void sim_descriptor_notify(struct sim_descriptor *d)
{
    d->edge = true;
    if (!d->process)
        return;
    sim_wake(d->process, d);
    if (d->poller && sim_descriptor_events(d) != 0)
        sim_descriptor_notify(&d->poller->descriptor);
}

void sim_descriptor_unwatch(struct sim_descriptor *d)
{
    struct sim_descriptor **link = &d->poller->watched;
    while (*link != d)
        link = &(*link)->next_watched;
    *link = d->next_watched;
    d->poller = NULL;
}

void sim_descriptor_close(struct sim_descriptor *d)
{
    if (d->poller)
        sim_descriptor_unwatch(d);
    d->process->descriptors[d->fd] = NULL;
    d->process = NULL;
    d->type->close(d);
}
