/* SPDX-License-Identifier: MIT */
/* os/poller.h: epoll, timerfd, eventfd and pipes. */
#include "os/poller.h"

#include <assert.h>
#include <string.h>

#include "base/units.h"
#include "os/clock.h"
#include "sim/kernel/descriptor.h"
#include "sim/kernel/memory.h"

#define PIPE_BYTES 4096

void zn_fd_close(int *fd)
{
    if (*fd >= 0)
        sim_descriptor_close(sim_descriptor_get(*fd, NULL));
    *fd = -1;
}

uint64_t zn_fd_limit(void) { return SIM_DESCRIPTORS_MAX; }

/* Always takes some time, or a thread that polls in a loop would stop the world. */
int zn_poll_readable(int fd, int timeout_ms)
{
    const struct sim_descriptor *d = fd >= 0 ? sim_descriptor_get(fd, NULL) : NULL;
    uint64_t until_us = SIM_NEVER;
    if (timeout_ms >= 0)
        until_us = sim_now_us() +
                   sim_machine_to_virtual_us(sim_this_machine(), (unsigned)timeout_ms * ZN_MS);
    for (bool waited = false;; waited = true) {
        bool readable = d && (d->type->readiness(d) & (EPOLLIN | EPOLLHUP));
        if (!readable && sim_now_us() < until_us)
            sim_wait(d, until_us);
        else if (!waited)
            sim_yield();
        else
            return readable;
    }
}

/* ---- epoll ---- */

static uint32_t poller_readiness(const void *object)
{
    const struct sim_poller *poller = object;
    for (const struct sim_descriptor *d = poller->watched; d; d = d->next_watched)
        if (sim_descriptor_events(d) != 0)
            return EPOLLIN;
    return 0;
}

static void poller_close(void *object)
{
    struct sim_poller *poller = object;
    while (poller->watched)
        sim_descriptor_unwatch(poller->watched);
    sim_free(poller);
}

static const struct sim_descriptor_type poller_type = {poller_readiness, poller_close};

int zn_poller_open(void)
{
    if (!sim_descriptor_available())
        return -1;
    struct sim_poller *poller = sim_alloc(sizeof *poller);
    return sim_descriptor_install(&poller->descriptor, &poller_type);
}

int zn_poller_control(int poller_fd, int operation, int fd, struct epoll_event *event)
{
    if (poller_fd < 0)
        return sim_errno(EBADF);
    struct sim_poller *poller = sim_descriptor_get(poller_fd, &poller_type);
    struct sim_descriptor *d = sim_descriptor_get(fd, NULL);
    if (operation == EPOLL_CTL_ADD) {
        if (d->poller)
            return sim_errno(EEXIST);
        d->poller = poller;
        d->next_watched = poller->watched;
        poller->watched = d;
    }
    if (d->poller != poller)
        return sim_errno(ENOENT);
    if (operation == EPOLL_CTL_DEL) {
        sim_descriptor_unwatch(d);
    } else {
        d->interest = *event;
        sim_descriptor_notify(d);
    }
    return 0;
}

int zn_poller_wait(int poller_fd, struct epoll_event *events, int max, int timeout_ms)
{
    const struct sim_poller *poller = sim_descriptor_get(poller_fd, &poller_type);
    int n = 0;
    zn_poll_readable(poller_fd, timeout_ms);
    for (struct sim_descriptor *d = poller->watched; d && n < max; d = d->next_watched) {
        const struct epoll_event event = {sim_descriptor_events(d), d->interest.data};
        if (event.events == 0)
            continue;
        d->edge = false;
        /* epoll promises no order. */
        uint32_t slot = sim_random_below((size_t)n + 1);
        events[n++] = events[slot];
        events[slot] = event;
    }
    return n;
}

/* Its caller tries again in any case. */
int zn_poll_writable(int fd)
{
    (void)sim_descriptor_get(fd, NULL);
    sim_sleep(ZN_MS);
    return 1;
}

/* ---- timerfd and eventfd: the library never reads them, so each is a flag ---- */

struct flag {
    struct sim_descriptor descriptor;
    struct sim_event timer;
    bool raised;
};

static uint32_t flag_readiness(const void *object)
{
    const struct flag *flag = object;
    return flag->raised ? EPOLLIN : 0;
}

static void flag_close(void *object)
{
    struct flag *flag = object;
    sim_event_set(&flag->timer, SIM_NEVER);
    sim_free(flag);
}

static const struct sim_descriptor_type flag_type = {flag_readiness, flag_close};

static void flag_raise(void *object)
{
    struct flag *flag = object;
    flag->raised = true;
    sim_descriptor_notify(&flag->descriptor);
}

static int flag_open(bool raised)
{
    if (!sim_descriptor_available())
        return -1;
    struct flag *flag = sim_alloc(sizeof *flag);
    flag->raised = raised;
    sim_event_init(&flag->timer, flag_raise, flag);
    return sim_descriptor_install(&flag->descriptor, &flag_type);
}

int zn_timerfd_open(void) { return flag_open(false); }

int zn_timerfd_set(int fd, uint64_t at_us)
{
    const struct sim_machine *machine = sim_this_machine();
    struct flag *flag = sim_descriptor_get(fd, &flag_type);
    uint64_t offset_us = zn_clock_us() - sim_machine_to_local_us(machine, sim_now_us());
    uint64_t elapsed_us = at_us - sim_min(at_us, offset_us);
    flag->raised = false;
    sim_event_set(&flag->timer, sim_machine_to_virtual_us(machine, elapsed_us));
    return 0;
}

void sim_timerfds_postpone(const struct sim_process *process, uint64_t by_us)
{
    for (int fd = 0; fd < SIM_DESCRIPTORS_MAX; fd++) {
        struct sim_descriptor *d = process->descriptors[fd];
        if (!d || d->type != &flag_type)
            continue;
        struct sim_event *expiry = &((struct flag *)d)->timer;
        if (sim_event_is_set(expiry))
            sim_event_set(expiry, expiry->timer.at_us + by_us);
    }
}

int zn_wakeup_open(void) { return flag_open(true); }

int zn_wakeup_send(int fd)
{
    flag_raise(sim_descriptor_get(fd, &flag_type));
    return 0;
}

/* ---- pipes ---- */

struct pipe_end {
    struct sim_descriptor descriptor;
    struct pipe_end *other; /* NULL: closed */
    size_t unread_bytes;
    uint8_t unread[PIPE_BYTES];
};

static uint32_t pipe_readiness(const void *object)
{
    const struct pipe_end *end = object;
    return (end->unread_bytes > 0 ? EPOLLIN : 0u) | (end->other ? 0u : EPOLLHUP);
}

static void pipe_close(void *object)
{
    struct pipe_end *end = object;
    if (end->other) {
        end->other->other = NULL;
        sim_descriptor_notify(&end->other->descriptor);
    }
    sim_free(end);
}

static const struct sim_descriptor_type pipe_type = {pipe_readiness, pipe_close};

int zn_pipe_open(int fds[2])
{
    if (!sim_descriptor_available())
        return -1;
    struct pipe_end *reader = sim_alloc(sizeof *reader);
    struct pipe_end *writer = sim_alloc(sizeof *writer);
    reader->other = writer;
    writer->other = reader;
    fds[0] = sim_descriptor_install(&reader->descriptor, &pipe_type);
    fds[1] = sim_descriptor_install(&writer->descriptor, &pipe_type);
    return 0;
}

ssize_t zn_pipe_read(int fd, void *data, size_t bytes)
{
    struct pipe_end *reader = sim_descriptor_get(fd, &pipe_type);
    if (reader->unread_bytes == 0 && reader->other)
        return sim_errno(EAGAIN);
    size_t n = (size_t)sim_min(bytes, reader->unread_bytes);
    memcpy(data, reader->unread, n);
    reader->unread_bytes -= n;
    memmove(reader->unread, reader->unread + n, reader->unread_bytes);
    return (ssize_t)n;
}

ssize_t zn_pipe_write(int fd, const void *data, size_t bytes)
{
    const struct pipe_end *writer = sim_descriptor_get(fd, &pipe_type);
    struct pipe_end *reader = writer->other;
    assert(bytes <= PIPE_BYTES);
    if (!reader)
        return sim_errno(EPIPE);
    if (reader->unread_bytes + bytes > PIPE_BYTES)
        return sim_errno(EAGAIN);
    memcpy(reader->unread + reader->unread_bytes, data, bytes);
    reader->unread_bytes += bytes;
    sim_descriptor_notify(&reader->descriptor);
    return (ssize_t)bytes;
}
