/* SPDX-License-Identifier: MIT */
#include "cluster/admission.h"

#include <assert.h>
#include <stdlib.h>

#include "base/simulation.h"

/* There is always room for so much, so that batches can form and the pace is measured anew. */
#define BACKLOG_ENTRIES_MIN 4
#define BACKLOG_BYTES_MIN (512u << 10)
/* The time of a shorter WAL record is that of the sync, not of its bytes. */
#define LONG_RECORD_BYTES (128u << 10)
#define DISK_WINDOW_US (2 * ZN_SECOND)

int zn_admission_open(struct zn_admission_queue *queue, uint64_t seed)
{
    queue->items = calloc(ZN_ADMISSION_ITEMS_MAX, sizeof *queue->items);
    if (!queue->items)
        return ZMQNET_ENOMEM;
    return zn_index_init(&queue->by_id, ZN_ADMISSION_ITEMS_MAX, seed);
}

void zn_admission_close(struct zn_admission_queue *queue)
{
    while (zn_admission_has_waiting(queue))
        zn_admission_pop(queue, 0);
    zn_index_free(&queue->by_id);
    free(queue->items);
    queue->items = NULL;
}

static uint32_t slot_of(uint64_t number) { return (uint32_t)(number % ZN_ADMISSION_ITEMS_MAX); }

/* ---- estimates ---- */

/* How long `apply` and the disk need for so much, at their recent pace. */
static uint64_t work_us(const struct zn_admission_queue *queue, uint64_t entries_n, uint64_t bytes)
{
    uint64_t apply_us = 0;
    uint64_t disk_us = 0;
    if (entries_n >= BACKLOG_ENTRIES_MIN)
        apply_us = entries_n * queue->apply_ns / 1000;
    if (bytes >= BACKLOG_BYTES_MIN && queue->written_bytes != 0)
        disk_us = bytes * queue->written_us / queue->written_bytes;
    return apply_us > disk_us ? apply_us : disk_us;
}

/* With a half more for the error of the estimate. A short wait is the normal state. */
static bool is_too_late(uint64_t wait_us, uint64_t deadline_us, uint64_t now_us)
{
    uint64_t needed_us = wait_us < ZN_ADMISSION_BACKLOG_US / 8 ? 0 : wait_us + wait_us / 2;
    return deadline_us <= now_us + needed_us;
}

/* ---- the front: entries ---- */

static void forget_first(struct zn_admission_queue *queue)
{
    assert(queue->first < queue->admitted);
    const struct zn_admission_item *item = &queue->items[slot_of(queue->first)];
    if (item->index != 0) {
        zn_index_del(&queue->by_id, slot_of(queue->first));
        queue->unapplied_bytes -= item->bytes;
    }
    queue->first++;
}

void zn_admission_applied(struct zn_admission_queue *queue, uint64_t index)
{
    while (queue->first < queue->admitted && queue->items[slot_of(queue->first)].index <= index)
        forget_first(queue);
    if (queue->first == queue->end) { /* so a light load stays within a few cache lines */
        queue->first = 0;
        queue->admitted = 0;
        queue->end = 0;
    }
}

/* ---- the back: commands that arrive ---- */

/* A full ring forgets its oldest entry, whose retry is then appended again. */
static struct zn_admission_item *push(struct zn_admission_queue *queue,
                                      const struct zn_raft_command *command)
{
    if (queue->end - queue->first == ZN_ADMISSION_ITEMS_MAX)
        forget_first(queue);
    uint32_t slot = slot_of(queue->end++);
    zn_index_put(&queue->by_id, slot, command->id.origin, command->id.seq);
    queue->items[slot] = (struct zn_admission_item){.bytes = command->bytes};
    return &queue->items[slot];
}

void zn_admission_adopt(struct zn_admission_queue *queue, const struct zn_raft_command *command,
                        uint64_t index)
{
    assert(!zn_admission_has_waiting(queue));
    ZN_SOMETIMES(true, "a new leader adopts an unapplied command");
    push(queue, command)->index = index;
    queue->admitted++;
    queue->unapplied_bytes += command->bytes;
}

bool zn_admission_offer(struct zn_admission_queue *queue, struct zn_raft_command *command, int from,
                        uint64_t deadline_us, uint64_t now_us)
{
    if (queue->term == 0)
        return false;
    uint32_t slot = zn_index_find(&queue->by_id, command->id.origin, command->id.seq);
    if (slot != ZN_INDEX_NONE) {
        struct zn_admission_item *known = &queue->items[slot];
        ZN_SOMETIMES(known->from != from, "one command reaches the leader through two replicas");
        known->is_shared = known->is_shared || known->from != from;
        if (known->deadline_us < deadline_us)
            known->deadline_us = deadline_us;
        return true;
    }
    if (queue->end - queue->admitted == ZN_ADMISSION_ITEMS_MAX ||
        queue->waiting_bytes + command->bytes > ZN_ADMISSION_BYTES_MAX)
        return false;
    if (ZN_BUGGIFY(NEEDLESS_REFUSAL))
        return false;
    if (zn_admission_has_waiting(queue)) {
        uint64_t ahead_bytes = queue->unapplied_bytes + queue->waiting_bytes;
        if (is_too_late(work_us(queue, queue->end - queue->first, ahead_bytes), deadline_us,
                        now_us))
            return false;
    }
    struct zn_admission_item *item = push(queue, command);
    item->command = zn_raft_command_ref(command);
    item->deadline_us = deadline_us;
    item->from = (int16_t)from;
    queue->waiting_bytes += command->bytes;
    return true;
}

/* ---- the first one that waits ---- */

enum zn_admission_verdict zn_admission_judge(const struct zn_admission_queue *queue,
                                             uint64_t unapplied_n, uint64_t now_us)
{
    if (!zn_admission_has_waiting(queue))
        return ZN_ADMISSION_WAIT;
    const struct zn_admission_item *head = zn_admission_head(queue);
    uint64_t wait_us = work_us(queue, unapplied_n, queue->unapplied_bytes);
    if (wait_us > ZN_ADMISSION_BACKLOG_US + ZN_SECOND)
        wait_us = ZN_ADMISSION_BACKLOG_US + ZN_SECOND; /* one hang spoils the average for a while */
    if (queue->term == 0 || (is_too_late(wait_us, head->deadline_us, now_us) && !head->is_shared))
        return ZN_ADMISSION_REFUSE;
    ZN_SOMETIMES(wait_us >= ZN_ADMISSION_BACKLOG_US, "a command waits for the backlog");
    return wait_us < ZN_ADMISSION_BACKLOG_US ? ZN_ADMISSION_APPEND : ZN_ADMISSION_WAIT;
}

void zn_admission_pop(struct zn_admission_queue *queue, uint64_t index)
{
    assert(zn_admission_has_waiting(queue));
    uint32_t slot = slot_of(queue->admitted++);
    struct zn_admission_item *item = &queue->items[slot];
    zn_raft_command_drop(&item->command);
    queue->waiting_bytes -= item->bytes;
    item->index = index;
    if (index != 0)
        queue->unapplied_bytes += item->bytes;
    else
        zn_index_del(&queue->by_id, slot);
}

/* ---- the pace ---- */

static void average(uint64_t *mean, uint64_t sample)
{
    *mean = *mean == 0 ? sample : *mean - *mean / 4 + sample / 4;
}

void zn_admission_time_apply(struct zn_admission_queue *queue, uint32_t entries_n, uint64_t took_us)
{
    assert(entries_n > 0);
    average(&queue->apply_ns, took_us * 1000 / entries_n);
}

/* Sums, since an average of rates would all but ignore the one write in many that stalls. */
void zn_admission_time_write(struct zn_admission_queue *queue, uint64_t bytes, uint64_t took_us)
{
    if (bytes < LONG_RECORD_BYTES)
        return;
    if (queue->written_us > DISK_WINDOW_US) {
        queue->written_bytes /= 2;
        queue->written_us /= 2;
    }
    queue->written_bytes += bytes;
    queue->written_us += took_us;
}
