/* SPDX-License-Identifier: MIT */
#include "raft/entry.h"

#include <assert.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "raft/limits.h"

/* ---- blocks ---- */

/* One or more commands follow. */
struct zn_raft_block {
    alignas(struct zn_raft_command) atomic_uint refs;
};

static struct zn_raft_block *block_new(size_t bytes, uint32_t refs)
{
    struct zn_raft_block *block = malloc(bytes);
    if (block)
        atomic_init(&block->refs, refs);
    return block;
}

static void block_ref(struct zn_raft_block *block, uint32_t n)
{
    if (block)
        atomic_fetch_add_explicit(&block->refs, n, memory_order_relaxed);
}

static void block_drop(struct zn_raft_block *block, uint32_t n)
{
    if (block && atomic_fetch_sub_explicit(&block->refs, n, memory_order_acq_rel) == n)
        free(block);
}

static struct zn_raft_block *block_of(struct zn_raft_command *c)
{
    return c ? (void *)((uint8_t *)c - c->offset) : NULL;
}

/* ---- commands ---- */

/* Inlined, gcc would know that a body is short, and copy it with a slow string instruction. */
__attribute__((noinline)) static struct zn_raft_command *place(struct zn_raft_block *block,
                                                               uint32_t offset, struct zmqnet_id id,
                                                               uint64_t since, const void *body,
                                                               uint32_t bytes)
{
    struct zn_raft_command *c = (void *)((uint8_t *)block + offset);
    *c = (struct zn_raft_command){
        .offset = offset & 0x3fffffff, .bytes = bytes, .id = id, .since = since};
    if (body)
        memcpy(c->body, body, bytes);
    return c;
}

struct zn_raft_command *zn_raft_command_new(struct zmqnet_id id, uint64_t since, const void *body,
                                            uint32_t bytes)
{
    struct zn_raft_block *block =
        block_new(sizeof *block + sizeof(struct zn_raft_command) + bytes, 1);
    return block ? place(block, sizeof *block, id, since, body, bytes) : NULL;
}

struct zn_raft_command *zn_raft_command_ref(struct zn_raft_command *c)
{
    block_ref(block_of(c), 1);
    return c;
}

void zn_raft_command_drop(struct zn_raft_command **c)
{
    block_drop(block_of(*c), 1);
    *c = NULL;
}

/* How many entries in a row are in the block of the first. */
static uint32_t count_neighbours(const struct zn_raft_entry *entries, uint32_t n)
{
    const struct zn_raft_block *block = block_of(entries[0].command);
    uint32_t i = 1;
    while (i < n && block_of(entries[i].command) == block)
        i++;
    return i;
}

void zn_raft_entries_ref(const struct zn_raft_entry *entries, uint32_t n)
{
    for (uint32_t i = 0; i < n;) {
        uint32_t neighbours_n = count_neighbours(entries + i, n - i);
        block_ref(block_of(entries[i].command), neighbours_n);
        i += neighbours_n;
    }
}

void zn_raft_entries_drop(const struct zn_raft_entry *entries, uint32_t n)
{
    for (uint32_t i = 0; i < n;) {
        uint32_t neighbours_n = count_neighbours(entries + i, n - i);
        block_drop(block_of(entries[i].command), neighbours_n);
        i += neighbours_n;
    }
}

/* ---- arenas ---- */

void zn_raft_arena_close(struct zn_raft_arena *arena)
{
    block_drop(arena->block, arena->spare_refs);
    *arena = (struct zn_raft_arena){0};
}

/* Returns false if out of memory. */
static bool begin_block(struct zn_raft_arena *arena, uint32_t expected_n, uint32_t command_bytes)
{
    const uint32_t header_bytes = sizeof(struct zn_raft_block);
    uint32_t fitting_n = (ZN_RAFT_BLOCK_BYTES_MAX - header_bytes) / command_bytes;
    uint32_t n = expected_n < fitting_n ? expected_n : fitting_n;
    assert(n > 0);
    uint32_t block_bytes = header_bytes + n * command_bytes;
    uint32_t refs = block_bytes; /* more than it can have commands */
    struct zn_raft_block *block = block_new(block_bytes, refs);
    if (!block)
        return false;
    zn_raft_arena_close(arena);
    *arena = (struct zn_raft_arena){block, header_bytes, block_bytes, refs};
    return true;
}

struct zn_raft_command *zn_raft_arena_command(struct zn_raft_arena *arena, uint32_t expected_n,
                                              struct zmqnet_id id, uint64_t since, const void *body,
                                              uint32_t bytes)
{
    if (bytes > ZN_RAFT_SHARED_BODY_BYTES_MAX)
        return zn_raft_command_new(id, since, body, bytes);
    const uint32_t unit = alignof(struct zn_raft_command);
    uint32_t needed_bytes =
        ((uint32_t)sizeof(struct zn_raft_command) + bytes + unit - 1) / unit * unit;
    bool fits = needed_bytes <= arena->block_bytes - arena->used_bytes;
    if (!fits && !begin_block(arena, expected_n, needed_bytes))
        return NULL;
    uint32_t offset = arena->used_bytes;
    arena->used_bytes += needed_bytes;
    arena->spare_refs--;
    return place(arena->block, offset, id, since, body, bytes);
}
