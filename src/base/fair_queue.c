/* SPDX-License-Identifier: MIT */
#include "base/fair_queue.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/limits.h"
#include "zmqnet.h"

int zn_fair_queue_open(struct zn_fair_queue *queue, uint64_t seed)
{
    *queue = (struct zn_fair_queue){.free = ZN_INDEX_NONE};
    queue->flows = calloc(ZN_ARRAY_FIRST_N, sizeof *queue->flows);
    if (!queue->flows)
        return ZMQNET_ENOMEM;
    return zn_index_init(&queue->by_owner, ZN_ARRAY_FIRST_N, seed);
}

void zn_fair_queue_close(struct zn_fair_queue *queue)
{
    zn_index_free(&queue->by_owner);
    free(queue->flows);
    queue->flows = NULL;
}

static uint32_t find_flow(const struct zn_fair_queue *queue, uint64_t owner)
{
    /* An owner's items tend to come in a row. */
    if (queue->tail && queue->flows[queue->tail->flow].owner == owner)
        return queue->tail->flow;
    uint32_t slot = zn_index_find(&queue->by_owner, owner, 0);
    if (slot == ZN_INDEX_NONE && queue->flows_n == queue->by_owner.slots_max)
        return zn_hash(&queue->by_owner.hash, owner, 0) % queue->flows_n;
    return slot;
}

/* Keeps a flow free. Without memory for that, further owners share theirs. */
static void grow_if_full(struct zn_fair_queue *queue)
{
    uint32_t n = queue->flows_n;
    uint32_t capacity = zn_array_capacity(n, n + 1, ZN_FAIR_OWNERS_MAX);
    if (n == queue->by_owner.slots_max && n < capacity &&
        ZN_ARRAY_RESIZE(queue->flows, n, capacity))
        (void)zn_index_resize(&queue->by_owner, capacity);
}

static uint32_t add_flow(struct zn_fair_queue *queue, uint64_t owner)
{
    uint32_t slot = queue->free;
    if (slot == ZN_INDEX_NONE)
        slot = queue->fresh++;
    else
        queue->free = queue->flows[slot].next_free;
    zn_index_put(&queue->by_owner, slot, owner, 0);
    queue->flows[slot].owner = owner;
    queue->flows_n++;
    grow_if_full(queue);
    return slot;
}

struct zn_fair_flow zn_fair_queue_flow(const struct zn_fair_queue *queue, uint64_t owner)
{
    uint32_t slot = find_flow(queue, owner);
    return slot == ZN_INDEX_NONE ? (struct zn_fair_flow){0} : queue->flows[slot];
}

/* Makes them neighbours; NULL: the end of the list. */
static void join(struct zn_fair_queue *queue, struct zn_fair_item *prev, struct zn_fair_item *next)
{
    if (prev)
        prev->next = next;
    else
        queue->head = next;
    if (next)
        next->prev = prev;
    else
        queue->tail = prev;
}

void zn_fair_queue_push(struct zn_fair_queue *queue, struct zn_fair_item *item, uint64_t owner,
                        uint32_t bytes)
{
    uint32_t slot = find_flow(queue, owner);
    if (slot == ZN_INDEX_NONE)
        slot = add_flow(queue, owner);
    struct zn_fair_flow *flow = &queue->flows[slot];

    /* Not the head's own round: owners that come and go could keep that one from ever ending. */
    struct zn_fair_item *prev = flow->last ? flow->last : queue->head;
    *item =
        (struct zn_fair_item){.round = prev ? prev->round + 1 : 0, .flow = slot, .bytes = bytes};
    if (prev && queue->tail->round <= item->round)
        prev = queue->tail;
    while (prev && prev->next && prev->next->round <= item->round)
        prev = prev->next;
    join(queue, item, prev ? prev->next : NULL);
    join(queue, prev, item);

    flow->last = item;
    flow->items_n++;
    flow->bytes += bytes;
    queue->items_n++;
    queue->bytes += bytes;
}

void zn_fair_queue_remove(struct zn_fair_queue *queue, struct zn_fair_item *item)
{
    struct zn_fair_flow *flow = &queue->flows[item->flow];
    assert(flow->items_n > 0);
    join(queue, item->prev, item->next);
    flow->items_n--;
    flow->bytes -= item->bytes;
    queue->items_n--;
    queue->bytes -= item->bytes;
    if (flow->items_n > 0) {
        while (flow->last == item || flow->last->flow != item->flow)
            flow->last = flow->last->prev;
        return;
    }
    zn_index_del(&queue->by_owner, item->flow);
    *flow = (struct zn_fair_flow){.next_free = queue->free};
    queue->free = item->flow;
    queue->flows_n--;
}
