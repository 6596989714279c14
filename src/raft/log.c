/* SPDX-License-Identifier: MIT */
#include "raft/log.h"

#include <assert.h>
#include <stdlib.h>

static struct zn_raft_slot *slot(const struct zn_raft_log *l, uint64_t index)
{
    assert(index >= l->base && index <= l->last);
    return &l->slots[index % (l->max + 1ull)];
}

int zn_raft_log_init(struct zn_raft_log *l, uint32_t max)
{
    *l = (struct zn_raft_log){
        .slots = calloc(max + 1ull, sizeof *l->slots), .max = max, .unsaved = 1};
    return l->slots ? 0 : ZMQNET_ENOMEM;
}

int zn_raft_log_grow(struct zn_raft_log *l)
{
    struct zn_raft_slot *slots = calloc(2 * (size_t)l->max + 1, sizeof *slots);
    if (!slots)
        return ZMQNET_ENOMEM;
    for (uint64_t i = l->base; i <= l->last; i++)
        slots[i % (2 * l->max + 1ull)] = *slot(l, i);
    free(l->slots);
    l->slots = slots;
    l->max *= 2;
    return 0;
}

void zn_raft_log_free(struct zn_raft_log *l)
{
    if (l->slots)
        zn_raft_log_clear(l, NULL);
    free(l->slots);
    *l = (struct zn_raft_log){0};
}

uint64_t zn_raft_log_term(const struct zn_raft_log *l, uint64_t index)
{
    return slot(l, index)->entry.term;
}

struct zn_raft_entry zn_raft_log_entry(const struct zn_raft_log *l, uint64_t index)
{
    return slot(l, index)->entry;
}

bool zn_raft_log_has(const struct zn_raft_log *l, uint64_t index, uint64_t term)
{
    return index >= l->base && index <= l->last && zn_raft_log_term(l, index) == term;
}

uint64_t zn_raft_log_not_above(const struct zn_raft_log *l, uint64_t index, uint64_t term)
{
    uint64_t i = index < l->last ? index : l->last;
    while (i > l->base && zn_raft_log_term(l, i) > term)
        i--;
    return i == l->base && zn_raft_log_term(l, i) > term ? i - 1 : i;
}

uint64_t zn_raft_log_bytes(const struct zn_raft_log *l, uint64_t from, uint64_t to)
{
    return slot(l, to)->bytes - slot(l, from)->bytes;
}

void zn_raft_log_append(struct zn_raft_log *l, struct zn_raft_entry entry)
{
    assert(zn_raft_log_room(l) > 0 && entry.term >= zn_raft_log_term(l, l->last));
    uint64_t bytes = slot(l, l->last)->bytes + (entry.command ? entry.command->bytes : 0);
    zn_raft_command_ref(entry.command);
    l->last++;
    *slot(l, l->last) = (struct zn_raft_slot){.entry = entry, .bytes = bytes};
    if (zn_raft_is_configuration(entry.command)) {
        l->members = entry.command;
        l->members_index = l->last;
    }
}

static void find_members(struct zn_raft_log *l)
{
    uint64_t i = l->last;
    while (i > l->base && !zn_raft_is_configuration(slot(l, i)->entry.command))
        i--;
    l->members = slot(l, i)->entry.command;
    l->members_index = i;
}

void zn_raft_log_truncate(struct zn_raft_log *l, uint64_t index)
{
    assert(index > l->base);
    for (; l->last >= index; l->last--)
        zn_raft_command_drop(&slot(l, l->last)->entry.command);
    if (l->unsaved > index)
        l->unsaved = index;
    if (l->synced >= index)
        l->synced = index - 1;
    if (l->members_index >= index)
        find_members(l);
}

void zn_raft_log_cover(struct zn_raft_log *l, uint64_t index)
{
    if (l->synced < index)
        l->synced = index;
    if (l->unsaved <= index) {
        l->unsaved = index + 1;
        l->whole = index;
    }
}

void zn_raft_log_compact(struct zn_raft_log *l, uint64_t index)
{
    assert(index <= l->synced);
    while (l->base < index) {
        struct zn_raft_command **list = &slot(l, l->base)->entry.command,
                               **next = &slot(l, l->base + 1)->entry.command, *old = *next;
        if (!zn_raft_is_configuration(old)) {
            *next = *list;
            *list = old;
        }
        zn_raft_command_drop(list);
        l->base++;
    }
}

void zn_raft_log_clear(struct zn_raft_log *l, struct zn_raft_command *members)
{
    zn_raft_command_ref(members); /* which may be in an entry */
    zn_raft_log_truncate(l, l->base + 1);
    zn_raft_command_drop(&slot(l, l->base)->entry.command);
    slot(l, l->base)->entry.command = members;
    find_members(l);
}

void zn_raft_log_rebase(struct zn_raft_log *l, uint64_t index, uint64_t term,
                        struct zn_raft_command *members)
{
    assert(index >= l->base);
    if (zn_raft_log_has(l, index, term)) {
        zn_raft_log_cover(l, index);
        zn_raft_log_compact(l, index);
        return;
    }
    zn_raft_log_clear(l, NULL);
    l->base = l->last = l->synced = l->whole = index;
    l->unsaved = index + 1;
    *slot(l, index) = (struct zn_raft_slot){.entry.term = term};
    zn_raft_log_clear(l, members);
}
