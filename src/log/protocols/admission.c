/* SPDX-License-Identifier: MIT */
#include "log/protocols/admission.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/simulation.h"
#include "base/units.h"

/* A smaller backlog counts as no work, so that batches can form and the pace is measured anew. */
#define BACKLOG_ENTRIES_MIN 4
#define BACKLOG_BYTES_MIN (512u << 10)
/* Shorter WAL records say nothing about throughput: the sync dominates their latency. */
#define LONG_RECORD_BYTES (128u << 10)
#define DISK_WINDOW_US (2 * ZN_SECOND)
/* The window returns to its minimum when no larger one has been needed for this long. */
#define BURST_PAUSE_US (2 * ZN_SECOND)
/* Rule 2. Large enough that all the appends that one replica's program may have open fit. */
#define HELD_PER_FREE 3

/* ---- the tables ---- */

int zn_admission_open(struct zn_admission_queue *queue, uint64_t seed)
{
    queue->window.entries_n = ZN_ADMISSION_WINDOW_MIN;
    queue->waiting_bytes_max = ZN_ADMISSION_BYTES_MAX;
    queue->capacity = ZN_ARRAY_FIRST_N;
    queue->items = calloc(queue->capacity, sizeof *queue->items);
    queue->entries = calloc(queue->capacity, sizeof *queue->entries);
    if (!queue->items || !queue->entries ||
        zn_index_init(&queue->by_id, 2 * queue->capacity, seed) != 0)
        return ZMQNET_ENOMEM;
    return zn_fair_queue_open(&queue->waiting, seed);
}

static void free_items(struct zn_admission_queue *queue)
{
    assert(!zn_admission_has_waiting(queue));
    while (queue->fresh > 0)
        free(queue->items[--queue->fresh]);
    queue->free = NULL;
}

void zn_admission_close(struct zn_admission_queue *queue)
{
    while (zn_admission_has_waiting(queue))
        zn_admission_remove(queue, zn_admission_head(queue));
    free_items(queue);
    zn_fair_queue_close(&queue->waiting);
    zn_index_free(&queue->by_id);
    free(queue->entries);
    free(queue->items);
    *queue = (struct zn_admission_queue){0};
}

void zn_admission_shrink(struct zn_admission_queue *queue)
{
    if (queue->capacity == ZN_ARRAY_FIRST_N || zn_admission_has_waiting(queue) ||
        queue->first < queue->end || !zn_index_resize(&queue->by_id, 2 * ZN_ARRAY_FIRST_N))
        return;
    free_items(queue);
    (void)ZN_ARRAY_RESIZE(queue->items, queue->capacity, ZN_ARRAY_FIRST_N);
    (void)ZN_ARRAY_RESIZE(queue->entries, queue->capacity, ZN_ARRAY_FIRST_N);
    queue->capacity = ZN_ARRAY_FIRST_N;
}

static uint32_t position_of(const struct zn_admission_queue *queue, uint64_t number)
{
    return (uint32_t)number & (queue->capacity - 1);
}

/* Items and ring entries share `by_id`, in alternating slots. */
static uint32_t item_slot(const struct zn_admission_item *item) { return 2 * item->number; }
static uint32_t entry_slot(uint32_t position) { return 2 * position + 1; }

static bool grow(struct zn_admission_queue *queue)
{
    static_assert((ZN_ADMISSION_ITEMS_MAX & (ZN_ADMISSION_ITEMS_MAX - 1)) == 0, "it doubles");
    uint32_t n = queue->capacity;
    if (n == ZN_ADMISSION_ITEMS_MAX || !ZN_ARRAY_RESIZE(queue->items, n, 2 * n) ||
        !ZN_ARRAY_RESIZE(queue->entries, n, 2 * n) || !zn_index_resize(&queue->by_id, 4 * n))
        return false;
    queue->capacity = 2 * n;
    for (uint64_t number = queue->first; number < queue->end; number++) {
        uint32_t position = position_of(queue, number);
        if (position < n)
            continue;
        queue->entries[position] = queue->entries[position - n];
        zn_index_move(&queue->by_id, entry_slot(position - n), entry_slot(position));
    }
    return true;
}

/* NULL: memory is short. */
static struct zn_admission_item *take_item(struct zn_admission_queue *queue)
{
    struct zn_admission_item *item = (struct zn_admission_item *)queue->free;
    if (item) {
        queue->free = item->in_queue.next;
    } else if ((queue->fresh < queue->capacity || grow(queue)) && (item = malloc(sizeof *item))) {
        item->number = queue->fresh++;
        queue->items[item->number] = item;
    }
    return item;
}

/* ---- estimates ---- */

/* How long the program and the disk need for this backlog, at their recent pace. */
static uint64_t work_us(const struct zn_admission_queue *queue, uint64_t entries_n, uint64_t bytes)
{
    uint64_t apply_us = 0;
    uint64_t disk_us = 0;
    if (entries_n >= BACKLOG_ENTRIES_MIN)
        apply_us = entries_n * (queue->execute_ns + queue->apply_ns) / 1000;
    if (bytes >= BACKLOG_BYTES_MIN && queue->written_bytes != 0)
        disk_us = bytes * queue->written_us / queue->written_bytes;
    return apply_us > disk_us ? apply_us : disk_us;
}

/* Rule 4. Adds 50% to the wait as a margin for the estimate. A short wait is normal, and is
 * ignored. */
static bool is_too_late(uint64_t wait_us, uint64_t deadline_us, uint64_t now_us)
{
    uint64_t needed_us = wait_us < ZN_ADMISSION_BACKLOG_US / 8 ? 0 : wait_us + wait_us / 2;
    return deadline_us <= now_us + needed_us;
}

/* The work ahead of an owner's next command: the unapplied entries, the owner's queued commands,
 * and up to one command of every other owner in each turn of the round-robin. */
static uint64_t work_ahead_us(const struct zn_admission_queue *queue, struct zn_fair_flow own)
{
    const struct zn_fair_queue *waiting = &queue->waiting;
    uint64_t others_n = waiting->items_n - own.items_n;
    uint64_t others_bytes = waiting->bytes - own.bytes;
    uint64_t other_owners_n = waiting->flows_n - (own.items_n > 0);
    uint64_t turns_n = other_owners_n * (own.items_n + 1);
    if (turns_n < others_n) {
        others_bytes = others_bytes * turns_n / others_n;
        others_n = turns_n;
    }
    return work_us(queue, queue->end - queue->first + own.items_n + others_n,
                   queue->unapplied_bytes + own.bytes + others_bytes);
}

/* ---- entries ---- */

static void forget_first(struct zn_admission_queue *queue)
{
    assert(queue->first < queue->end);
    uint32_t position = position_of(queue, queue->first++);
    zn_index_del(&queue->by_id, entry_slot(position));
    queue->unapplied_bytes -= queue->entries[position].bytes;
}

void zn_admission_applied(struct zn_admission_queue *queue, uint64_t index)
{
    while (queue->first < queue->end &&
           queue->entries[position_of(queue, queue->first)].index <= index)
        forget_first(queue);
    if (queue->first == queue->end) { /* so a light load stays within a few cache lines */
        queue->first = 0;
        queue->end = 0;
    }
}

/* A full ring forgets its oldest entry, whose retry is then appended again. Returns the slot
 * for `by_id`. */
static uint32_t add_entry(struct zn_admission_queue *queue, const struct zn_raft_command *command,
                          uint64_t index)
{
    assert(index != 0);
    if (queue->end - queue->first == queue->capacity && !grow(queue))
        forget_first(queue);
    uint32_t position = position_of(queue, queue->end++);
    queue->entries[position] = (struct zn_admission_entry){index, command->bytes};
    queue->unapplied_bytes += command->bytes;
    return entry_slot(position);
}

void zn_admission_adopt(struct zn_admission_queue *queue, const struct zn_raft_command *command,
                        uint64_t index)
{
    assert(!zn_admission_has_waiting(queue));
    ZN_SOMETIMES(true, "a new leader adopts an unapplied command");
    uint32_t slot = add_entry(queue, command, index);
    zn_index_put(&queue->by_id, slot, command->id.origin, command->id.seq);
}

/* ---- commands that arrive ---- */

/* The deadline of an offer is earlier than its caller's. A client keeps an eighth of its timeout
 * for itself (log/api/client.c), and a follower keeps some time for the leader's refusal. */
static uint64_t abandoned_us(const struct zn_admission_offer *offer, uint64_t now_us)
{
    uint64_t left_us = offer->deadline_us > now_us ? offer->deadline_us - now_us : 0;
    return now_us + left_us + left_us / 7 + ZN_ADMISSION_BACKLOG_US;
}

static bool add_try(struct zn_admission_item *item, const struct zn_admission_offer *offer,
                    uint64_t now_us)
{
    for (int i = 0; i < ZN_ADMISSION_PROPOSERS_MAX; i++) {
        struct zn_admission_proposer *proposer = &item->proposers[i];
        if (proposer->tries_n > 0 && proposer->slot != offer->from)
            continue;
        ZN_SOMETIMES(i > 0, "one command reaches the leader through two replicas");
        if (proposer->tries_n == UINT16_MAX)
            return false;
        proposer->slot = (int16_t)offer->from;
        proposer->tries_n++;
        if (offer->deadline_us < item->deadline_us)
            item->deadline_us = offer->deadline_us;
        if (abandoned_us(offer, now_us) > item->abandoned_us)
            item->abandoned_us = abandoned_us(offer, now_us);
        return true;
    }
    return false;
}

static bool may_wait(const struct zn_admission_queue *queue, const struct zn_admission_offer *offer,
                     uint64_t now_us)
{
    if (!zn_admission_has_waiting(queue))
        return true;
    if (queue->waiting.bytes >= queue->waiting_bytes_max)
        return false;
    const struct zn_fair_flow own = zn_fair_queue_flow(&queue->waiting, offer->caller.owner);
    uint64_t free_n = ZN_ADMISSION_ITEMS_MAX - queue->waiting.items_n;
    uint64_t free_bytes = queue->waiting_bytes_max - queue->waiting.bytes;
    if (own.items_n >= HELD_PER_FREE * free_n || own.bytes >= HELD_PER_FREE * free_bytes)
        return false;
    return offer->command->bytes <= free_bytes &&
           !is_too_late(work_ahead_us(queue, own), offer->deadline_us, now_us);
}

bool zn_admission_offer(struct zn_admission_queue *queue, const struct zn_admission_offer *offer,
                        uint64_t now_us)
{
    const struct zmqnet_id id = offer->command->id;
    if (queue->term == 0)
        return false;
    uint32_t slot = zn_index_find(&queue->by_id, id.origin, id.seq);
    if (slot != ZN_INDEX_NONE)
        return slot % 2 == 1 || add_try(queue->items[slot / 2], offer, now_us);
    if (!may_wait(queue, offer, now_us) || ZN_BUGGIFY(NEEDLESS_REFUSAL))
        return false;

    struct zn_admission_item *item = take_item(queue);
    if (!item)
        return false;
    *item = (struct zn_admission_item){
        .number = item->number,
        .command = zn_raft_command_ref(offer->command),
        .caller = offer->caller,
        .deadline_us = offer->deadline_us,
        .abandoned_us = abandoned_us(offer, now_us),
        .proposers[0] = {.slot = (int16_t)offer->from, .tries_n = 1},
    };
    zn_index_put(&queue->by_id, item_slot(item), id.origin, id.seq);
    zn_fair_queue_push(&queue->waiting, &item->in_queue, item->caller.owner, item->command->bytes);
    return true;
}

/* ---- commands that leave ---- */

enum zn_admission_verdict zn_admission_judge(struct zn_admission_queue *queue, uint64_t unapplied_n,
                                             uint64_t now_us)
{
    struct zn_admission_window *window = &queue->window;
    window->is_full = false;
    if (unapplied_n >= ZN_ADMISSION_WINDOW_MIN)
        window->needed_us = now_us;
    else if (now_us > window->needed_us + BURST_PAUSE_US)
        window->entries_n = ZN_ADMISSION_WINDOW_MIN;
    if (!zn_admission_has_waiting(queue))
        return ZN_ADMISSION_WAIT;

    uint64_t wait_us = work_us(queue, unapplied_n, queue->unapplied_bytes);
    /* Cap the estimate, because a single stall inflates the average for a while. */
    if (wait_us > ZN_ADMISSION_BACKLOG_US + ZN_SECOND)
        wait_us = ZN_ADMISSION_BACKLOG_US + ZN_SECOND;
    if (queue->term == 0 || is_too_late(wait_us, zn_admission_head(queue)->deadline_us, now_us))
        return ZN_ADMISSION_REFUSE;
    ZN_SOMETIMES(wait_us >= ZN_ADMISSION_BACKLOG_US, "a command waits for the backlog");
    if (wait_us >= ZN_ADMISSION_BACKLOG_US)
        return ZN_ADMISSION_WAIT;
    window->is_full = unapplied_n >= window->entries_n;
    return window->is_full ? ZN_ADMISSION_WAIT : ZN_ADMISSION_APPEND;
}

uint32_t zn_admission_round_size(const struct zn_admission_queue *queue, uint64_t slice_us)
{
    uint64_t n = ZN_ADMISSION_WINDOW_MIN;
    if (queue->execute_ns != 0)
        n += 2 * slice_us * 1000 / queue->execute_ns;
    return n < ZN_ROUND_REQUESTS_MAX ? (uint32_t)n : ZN_ROUND_REQUESTS_MAX;
}

bool zn_admission_is_too_late(const struct zn_admission_queue *queue,
                              const struct zn_admission_item *item, uint32_t ahead_n,
                              uint64_t now_us)
{
    return is_too_late(work_us(queue, ahead_n, 0), item->deadline_us, now_us);
}

static void free_item(struct zn_admission_queue *queue, struct zn_admission_item *item)
{
    zn_fair_queue_remove(&queue->waiting, &item->in_queue);
    zn_raft_command_drop(&item->command);
    item->in_queue.next = queue->free;
    queue->free = &item->in_queue;
}

void zn_admission_remove(struct zn_admission_queue *queue, struct zn_admission_item *item)
{
    zn_index_del(&queue->by_id, item_slot(item));
    free_item(queue, item);
}

void zn_admission_pop(struct zn_admission_queue *queue, struct zn_admission_item *item,
                      uint64_t index)
{
    uint32_t slot = add_entry(queue, item->command, index);
    zn_index_move(&queue->by_id, item_slot(item), slot);
    free_item(queue, item);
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
    if (queue->window.is_full)
        queue->window.entries_n += entries_n;
}

/* One slow transaction, such as a migration, says little about the next ones. So a sample counts
 * for at most a few times the average, which still follows a lasting change within a dozen
 * rounds. */
void zn_admission_time_execute(struct zn_admission_queue *queue, uint32_t commands_n,
                               uint64_t took_us)
{
    assert(commands_n > 0);
    uint64_t sample_ns = 1 + took_us * 1000 / commands_n;
    uint64_t max_ns = 4 * queue->execute_ns + ZN_APPLIER_SLICE_US * 1000;
    average(&queue->execute_ns, sample_ns < max_ns ? sample_ns : max_ns);
}

/* Keeps sums of bytes and time, since an average of rates would all but ignore the one write in
 * many that stalls. */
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
