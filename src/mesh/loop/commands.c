/* SPDX-License-Identifier: MIT */
/*
 * The command ring. Any thread pushes, only the loop takes.
 *
 * Only a push into an empty ring wakes the loop, so many calls cost a single system call: if the
 * ring is not empty, the first wake-up is still under way, or the loop is taking. ZN_COMMANDS_MAX
 * and ZN_COMMAND_BYTES_MAX bound the memory. An empty ring starts again at the first slot, so a
 * loop that keeps up always uses the same few cache lines.
 *
 * Calls leave ZN_ANSWERS_MAX slots to answers. So an answer without a reply always fits: without
 * any answer a message would stay open, and its retries would wait for ever.
 *
 * The loop reads `n` before it takes the lock, and may miss a new command. The wake-up of this
 * command then follows. Quiet pushes come from the loop itself, which checks again before it
 * sleeps.
 */
#include "mesh/loop/commands.h"

#include <assert.h>
#include <stdlib.h>

#include "mesh/loop/module.h"
#include "os/poller.h"
#include "os/thread.h"

int zn_commands_open(struct zn_commands *c)
{
    *c = (struct zn_commands){.wake_fd = -1, .bytes_max = ZN_COMMAND_BYTES_MAX};
    c->ring = calloc(ZN_RING_MAX, sizeof *c->ring);
    if (!c->ring)
        return ZMQNET_ENOMEM;
    pthread_mutex_init(&c->lock, NULL);
    return 0;
}

int zn_commands_begin(struct zn_commands *c)
{
    int fd = zn_wakeup_open();
    zn_mutex_lock(&c->lock);
    c->wake_fd = fd;
    zn_mutex_unlock(&c->lock);
    return fd >= 0 ? 0 : ZMQNET_ESYSTEM;
}

void zn_commands_close(struct zn_commands *c)
{
    if (!c->ring)
        return;
    assert(c->n == 0);
    pthread_mutex_destroy(&c->lock);
    free(c->ring);
    c->ring = NULL;
}

/* The loop watches the eventfd for edges and never reads from it. */
void zn_commands_wake(int fd)
{
    if (fd < 0)
        return;
    int rc = zn_wakeup_send(fd);
    assert(rc == 0);
}

int zn_commands_push(struct zn_commands *c, const struct zn_command *command, bool quiet)
{
    size_t bytes = zn_blob_bytes(command->body);
    uint32_t max = command->type == ZN_CMD_ANSWER ? ZN_RING_MAX : ZN_COMMANDS_MAX;
    bool is_reply = command->type == ZN_CMD_ANSWER || command->type == ZN_CMD_INTERIM;
    bool is_new_work = command->type == ZN_CMD_TASK ? !command->task->is_cleanup : !is_reply;
    int rc = 0;
    zn_mutex_lock(&c->lock);
    bool first = c->n == 0;
    if (c->closed || (c->stopping && is_new_work)) {
        rc = ZMQNET_ECLOSED;
    } else if (c->n >= max || (c->n > 0 && bytes > 0 && c->bytes + bytes > c->bytes_max)) {
        rc = ZMQNET_EFULL;
    } else {
        uint32_t slot = (c->head + c->n) % ZN_RING_MAX;
        c->ring[slot] = *command;
        if (command->type == ZN_CMD_TASK && command->task->join_key != 0)
            c->keyed_slots[command->task->join_key % ZN_SHARDS_MAX] = slot;
        c->n++;
        c->bytes += bytes;
    }
    int fd = c->wake_fd;
    zn_mutex_unlock(&c->lock);
    if (rc == 0 && first && !quiet)
        zn_commands_wake(fd);
    return rc;
}

bool zn_commands_join(struct zn_commands *c, uint64_t join_key,
                      bool (*join)(struct zn_task *, const void *), const void *arg)
{
    if (!zn_commands_waiting(c))
        return false;
    bool has_joined = false;
    zn_mutex_lock(&c->lock);
    uint32_t n = c->closed || c->stopping ? 0 : c->n;
    uint32_t slot = c->keyed_slots[join_key % ZN_SHARDS_MAX];
    if (join_key != 0 && (slot + ZN_RING_MAX - c->head) % ZN_RING_MAX < n)
        has_joined = c->ring[slot].type == ZN_CMD_TASK && join(c->ring[slot].task, arg);
    for (uint32_t age = 1; age <= n && age <= ZN_JOIN_SEARCH_MAX && !has_joined; age++) {
        const struct zn_command *command = &c->ring[(c->head + n - age) % ZN_RING_MAX];
        has_joined = command->type == ZN_CMD_TASK && join(command->task, arg);
    }
    zn_mutex_unlock(&c->lock);
    return has_joined;
}

size_t zn_commands_take(struct zn_commands *c, struct zn_command *out, size_t max)
{
    if (!zn_commands_waiting(c))
        return 0;
    zn_mutex_lock(&c->lock);
    size_t n = c->n < max ? c->n : max;
    for (size_t i = 0; i < n; i++) {
        out[i] = c->ring[(c->head + i) % ZN_RING_MAX];
        assert(c->bytes >= zn_blob_bytes(out[i].body));
        c->bytes -= zn_blob_bytes(out[i].body);
    }
    c->n -= (unsigned)n;
    c->head = c->n > 0 ? (c->head + (uint32_t)n) % ZN_RING_MAX : 0;
    zn_mutex_unlock(&c->lock);
    return n;
}

void zn_commands_shut(struct zn_commands *c)
{
    zn_mutex_lock(&c->lock);
    c->closed = true;
    zn_mutex_unlock(&c->lock);
}

void zn_commands_stop(struct zn_commands *c, uint32_t grace_ms)
{
    zn_mutex_lock(&c->lock);
    if (!c->stopping)
        c->grace_ms = grace_ms;
    c->stopping = true;
    int fd = c->wake_fd;
    zn_mutex_unlock(&c->lock);
    zn_commands_wake(fd);
}
