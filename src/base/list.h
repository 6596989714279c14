/* SPDX-License-Identifier: MIT */
/*
 * Doubly linked lists of the slots of a table, by slot number: half as large as pointers, and
 * nothing is allocated. The head has no prev, the tail no next, and the next of a slot's prev is
 * the slot.
 */
#ifndef ZN_BASE_LIST_H
#define ZN_BASE_LIST_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#define ZN_LIST_NONE UINT32_MAX

/* The links of a slot in a list. A slot that is in several lists at once needs separate links for
 * each list. */
struct zn_links {
    uint32_t prev, next; /* ZN_LIST_NONE: this slot is the head, or the tail */
};

/* A list of slots of one table. zn_list_init() makes an empty list. */
struct zn_list {
    uint32_t head, tail;
};

/* Locates the struct zn_links of each slot in a table: `first` is the address of the links of slot
 * 0, and `step` is the size of a slot. Make one with ZN_CHAIN(table, name of the member). */
struct zn_chain {
    void *first;
    size_t step;
};
#define ZN_CHAIN(table, links) ((struct zn_chain){&(table)->links, sizeof *(table)})

static inline void zn_list_init(struct zn_list *list)
{
    *list = (struct zn_list){ZN_LIST_NONE, ZN_LIST_NONE};
}

static inline struct zn_links *zn_list_links(struct zn_chain chain, uint32_t slot)
{
    return (struct zn_links *)(void *)((char *)chain.first + slot * chain.step);
}

/* Links the slot `next` directly after the slot `prev`. If `prev` is ZN_LIST_NONE, `next` becomes
 * the head. If `next` is ZN_LIST_NONE, `prev` becomes the tail. */
static inline void zn_list_join(struct zn_list *list, struct zn_chain chain, uint32_t prev,
                                uint32_t next)
{
    if (prev == ZN_LIST_NONE)
        list->head = next;
    else
        zn_list_links(chain, prev)->next = next;
    if (next == ZN_LIST_NONE)
        list->tail = prev;
    else
        zn_list_links(chain, next)->prev = prev;
}

/* Inserts `slot` before the slot `before`, or at the end if `before` is ZN_LIST_NONE. The slot's
 * links in this chain must not be in use. */
static inline void zn_list_insert(struct zn_list *list, struct zn_chain chain, uint32_t slot,
                                  uint32_t before)
{
    uint32_t prev = before == ZN_LIST_NONE ? list->tail : zn_list_links(chain, before)->prev;
    zn_list_join(list, chain, slot, before);
    zn_list_join(list, chain, prev, slot);
}

static inline void zn_list_append(struct zn_list *list, struct zn_chain chain, uint32_t slot)
{
    zn_list_insert(list, chain, slot, ZN_LIST_NONE);
}

/* Removes `slot`, which must be in this list. */
static inline void zn_list_remove(struct zn_list *list, struct zn_chain chain, uint32_t slot)
{
    struct zn_links out = *zn_list_links(chain, slot);
    /* This repeats zn_list_join(), so that each assertion can be inside a branch and cost only one
     * comparison. */
    if (out.prev == ZN_LIST_NONE) {
        assert(list->head == slot);
        list->head = out.next;
    } else {
        assert(list->head != slot);
        zn_list_links(chain, out.prev)->next = out.next;
    }
    if (out.next == ZN_LIST_NONE) {
        assert(list->tail == slot);
        list->tail = out.prev;
    } else {
        assert(list->tail != slot);
        zn_list_links(chain, out.next)->prev = out.prev;
    }
}

#endif
