/* SPDX-License-Identifier: MIT */
/* A binary heap. */
#include "play.h"

#include <assert.h>
#include <stdlib.h>

void *play_grow(void *items, size_t n, size_t item_bytes)
{
    if (n & (n - 1)) /* it has grown to the next power of two */
        return items;
    items = realloc(items, (n ? 2 * n : 1) * item_bytes);
    assert(items);
    return items;
}

static bool is_earlier(const struct play_due *a, const struct play_due *b)
{
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

void play_queue_put(struct play_queue *q, uint64_t at_us, void *event)
{
    q->at = play_grow(q->at, q->n, sizeof *q->at);
    struct play_due due = {at_us, q->order++, event};
    size_t i = q->n++;
    for (; i > 0 && is_earlier(&due, &q->at[(i - 1) / 2]); i = (i - 1) / 2)
        q->at[i] = q->at[(i - 1) / 2];
    q->at[i] = due;
}

void *play_queue_take(struct play_queue *q)
{
    void *first = q->at[0].event;
    struct play_due last = q->at[--q->n];
    size_t i = 0;
    for (size_t child; (child = 2 * i + 1) < q->n; i = child) {
        if (child + 1 < q->n && is_earlier(&q->at[child + 1], &q->at[child]))
            child++;
        if (!is_earlier(&q->at[child], &last))
            break;
        q->at[i] = q->at[child];
    }
    q->at[i] = last;
    return first;
}
