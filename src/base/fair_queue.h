/* SPDX-License-Identifier: MIT */
/*
 * A queue in which owners take turns (fair queueing, Nagle 1987). Each round has at most one item
 * of an owner, and the list is sorted by round. An owner without items joins the next round:
 *
 *     a1 | a2 | a3 | a4      and then b1, b2:      a1 | a2 b1 | a3 b2 | a4
 *
 * So an owner's items stay in their order, and how long they wait does not depend on how many items
 * other owners have. Items are embedded in their users' structs, and may be removed from any
 * position.
 */
#ifndef ZN_BASE_FAIR_QUEUE_H
#define ZN_BASE_FAIR_QUEUE_H

#include "base/index.h"

struct zn_fair_item {
    struct zn_fair_item *prev, *next;
    uint64_t round;
    uint32_t flow;
    uint32_t bytes;
};

/* The items of one owner. */
struct zn_fair_flow {
    struct zn_fair_item *last;
    uint64_t owner;
    uint64_t bytes;
    uint32_t items_n;
    uint32_t next_free;
};

struct zn_fair_queue {
    struct zn_fair_item *head, *tail;
    uint64_t bytes;
    uint32_t items_n;
    /* the flow of each owner, indexed by the slot that by_owner gives */
    struct zn_fair_flow *flows;
    uint32_t flows_n;     /* the number of flows that have items */
    uint32_t fresh, free; /* the first flow that was never used; the head of the free list */
    struct zn_index by_owner;
};

/* Initializes the queue. `seed` must be secret. Returns 0 or ZMQNET_ENOMEM. It is safe to close a
 * queue that is all zero. */
int zn_fair_queue_open(struct zn_fair_queue *queue, uint64_t seed);
void zn_fair_queue_close(struct zn_fair_queue *queue);

/* Inserts an item, in at most two steps for each other owner. `bytes` is only added to the totals,
 * and does not affect the order. */
void zn_fair_queue_push(struct zn_fair_queue *queue, struct zn_fair_item *item, uint64_t owner,
                        uint32_t bytes);
void zn_fair_queue_remove(struct zn_fair_queue *queue, struct zn_fair_item *item);
/* Returns the owner's flow, which is all zero if the owner has no items. */
struct zn_fair_flow zn_fair_queue_flow(const struct zn_fair_queue *queue, uint64_t owner);

#endif
