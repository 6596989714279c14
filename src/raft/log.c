/* SPDX-License-Identifier: MIT */
#include "raft/log.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "raft/limits.h"

static struct zn_raft_log_cell *cell(const struct zn_raft_log *l, uint64_t index)
{
    assert(index >= l->base && index <= l->last);
    uint64_t at = l->base_cell + (index - l->base);
    return &l->ring[at <= l->allocated ? at : at - l->allocated - 1];
}

int zn_raft_log_init(struct zn_raft_log *l, uint32_t capacity)
{
    *l = (struct zn_raft_log){.capacity = capacity, .unstable = 1};
    l->allocated = zn_array_capacity(0, 1, capacity);
    l->ring = calloc(l->allocated + 1ull, sizeof *l->ring);
    return l->ring ? 0 : ZMQNET_ENOMEM;
}

bool zn_raft_log_resize(struct zn_raft_log *l, uint32_t allocated)
{
    assert(l->last - l->base <= allocated && allocated <= ZN_RAFT_LOG_CELLS_MAX);
    struct zn_raft_log_cell *ring = calloc(allocated + 1ull, sizeof *ring);
    if (!ring)
        return false;
    for (uint64_t index = l->base; index <= l->last; index++)
        ring[index - l->base] = *cell(l, index);
    free(l->ring);
    l->ring = ring;
    l->allocated = allocated;
    l->base_cell = 0;
    return true;
}

void zn_raft_log_free(struct zn_raft_log *l)
{
    if (l->ring)
        zn_raft_log_clear(l, NULL);
    free(l->ring);
    *l = (struct zn_raft_log){0};
}

uint64_t zn_raft_log_term(const struct zn_raft_log *l, uint64_t index)
{
    return cell(l, index)->entry.term;
}

uint64_t zn_raft_log_last_term(const struct zn_raft_log *l) { return zn_raft_log_term(l, l->last); }

struct zn_raft_entry zn_raft_log_entry(const struct zn_raft_log *l, uint64_t index)
{
    return cell(l, index)->entry;
}

bool zn_raft_log_has(const struct zn_raft_log *l, uint64_t index, uint64_t term)
{
    return index >= l->base && index <= l->last && zn_raft_log_term(l, index) == term;
}

uint64_t zn_raft_log_find_conflict(const struct zn_raft_log *l, uint64_t index, uint64_t term)
{
    uint64_t i = index < l->last ? index : l->last;
    while (i > l->base && zn_raft_log_term(l, i) > term)
        i--;
    if (i == l->base && zn_raft_log_term(l, i) > term)
        return i - 1;
    return i;
}

uint64_t zn_raft_log_bytes(const struct zn_raft_log *l, uint64_t from, uint64_t to)
{
    return cell(l, to)->total_bytes - cell(l, from)->total_bytes;
}

void zn_raft_log_append(struct zn_raft_log *l, struct zn_raft_entry entry)
{
    assert(zn_raft_log_has_cell(l));
    assert(entry.term >= zn_raft_log_last_term(l));
    uint64_t total_bytes = cell(l, l->last)->total_bytes + zn_raft_entry_bytes(&entry);
    zn_raft_command_ref(entry.command);
    l->last++;
    *cell(l, l->last) = (struct zn_raft_log_cell){.entry = entry, .total_bytes = total_bytes};
    if (zn_raft_is_configuration(entry.command)) {
        l->configuration = entry.command;
        l->configuration_index = l->last;
    }
}

static void find_configuration(struct zn_raft_log *l)
{
    uint64_t i = l->last;
    while (i > l->base && !zn_raft_is_configuration(cell(l, i)->entry.command))
        i--;
    l->configuration = cell(l, i)->entry.command;
    l->configuration_index = i;
}

void zn_raft_log_truncate(struct zn_raft_log *l, uint64_t index)
{
    assert(index > l->base);
    for (; l->last >= index; l->last--)
        zn_raft_command_drop(&cell(l, l->last)->entry.command);
    if (l->unstable > index)
        l->unstable = index;
    if (l->persisted >= index)
        l->persisted = index - 1;
    if (l->configuration_index >= index)
        find_configuration(l);
}

void zn_raft_log_cover(struct zn_raft_log *l, uint64_t index)
{
    assert(index <= l->last);
    if (l->persisted < index)
        l->persisted = index;
    if (l->unstable <= index) {
        l->unstable = index + 1;
        l->wal_base = index;
    }
}

void zn_raft_log_compact(struct zn_raft_log *l, uint64_t index)
{
    assert(index <= l->persisted);
    while (l->base < index) {
        struct zn_raft_entry *old_base = &cell(l, l->base)->entry;
        struct zn_raft_entry *new_base = &cell(l, l->base + 1)->entry;
        if (zn_raft_is_configuration(new_base->command)) {
            zn_raft_command_drop(&old_base->command);
        } else {
            /* The configuration moves along with the base. */
            zn_raft_command_drop(&new_base->command);
            new_base->command = old_base->command;
            old_base->command = NULL;
        }
        l->base++;
        l->base_cell = l->base_cell < l->allocated ? l->base_cell + 1 : 0;
    }
}

void zn_raft_log_clear(struct zn_raft_log *l, struct zn_raft_command *configuration)
{
    zn_raft_command_ref(configuration); /* first: an entry may hold the only reference */
    zn_raft_log_truncate(l, l->base + 1);
    zn_raft_command_drop(&cell(l, l->base)->entry.command);
    cell(l, l->base)->entry.command = configuration;
    find_configuration(l);
}

void zn_raft_log_restore(struct zn_raft_log *l, uint64_t index, uint64_t term,
                         struct zn_raft_command *configuration)
{
    assert(index >= l->base);
    if (zn_raft_log_has(l, index, term)) {
        zn_raft_log_cover(l, index);
        zn_raft_log_compact(l, index);
        return;
    }
    zn_raft_log_reset(l, index, term, configuration);
}

void zn_raft_log_reset(struct zn_raft_log *l, uint64_t index, uint64_t term,
                       struct zn_raft_command *configuration)
{
    zn_raft_command_ref(configuration); /* first: an entry may hold the only reference */
    zn_raft_log_clear(l, NULL);
    l->base = index;
    l->last = index;
    l->persisted = index;
    l->wal_base = index;
    l->unstable = index + 1;
    *cell(l, index) = (struct zn_raft_log_cell){.entry = {.term = term, .command = configuration}};
    find_configuration(l);
}
