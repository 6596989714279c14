/* SPDX-License-Identifier: MIT */
#include "sim/kernel/memory.h"

#include <assert.h>
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "os/memory.h"
#include "sim/kernel/process.h"

#define BUCKET_BITS 14
#define JUNK 0xa5
#define JUNK_BYTES_MAX 4096

/* A hidden definition receives the calls of our own objects, and of no other library or program. */
#define HIDDEN __attribute__((visibility("hidden")))

/* In a table rather than in front of the block: free() also gets blocks that libc has made. */
struct block {
    struct block *next;
    void *address;
    size_t bytes;
    struct sim_process *owner;
};

static struct block *buckets[1 << BUCKET_BITS];
static bool is_own, is_scarce;

/* Each node has many MiB of tables that it hardly touches. Once glibc has seen one freed, it would
 * take them from its heap, and have to clear them. */
void sim_memory_open(void)
{
#ifdef M_MMAP_THRESHOLD
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
    mallopt(M_TRIM_THRESHOLD, 64 << 20);
#endif
}

void sim_memory_begin_own(void) { is_own = true; }

void sim_memory_end_own(void) { is_own = false; }

void sim_memory_set_scarce(bool scarce) { is_scarce = scarce; }

/* A simulated process is not charged for free pages. */
void zn_memory_trim(void) {}

uint64_t zn_memory_limit_bytes(void) { return sim_this_machine()->hardware.memory_bytes; }

static struct block **bucket_of(uintptr_t address)
{
    return &buckets[address * UINT64_C(0x9e3779b97f4a7c15) >> (64 - BUCKET_BITS)];
}

static void *charge(void *address, size_t bytes)
{
    struct sim_process *owner = sim_this_process();
    if (!owner || !address || is_own)
        return address;
    struct block **bucket = bucket_of((uintptr_t)address);
    struct block *block = sim_alloc(sizeof *block);
    *block = (struct block){*bucket, address, bytes, owner};
    *bucket = block;
    owner->heap_bytes += bytes;
    owner->heap_peak_bytes = sim_max(owner->heap_peak_bytes, owner->heap_bytes);
    return address;
}

static void remove_block(struct block **link)
{
    struct block *block = *link;
    *link = block->next;
    block->owner->heap_bytes -= block->bytes;
    sim_free(block);
}

/* Returns the size of the block, or 0 if it belongs to no process. */
static size_t discharge(const void *address)
{
    struct block **link = bucket_of((uintptr_t)address);
    while (*link && (*link)->address != address)
        link = &(*link)->next;
    if (!*link)
        return 0;
    size_t bytes = (*link)->bytes;
    remove_block(link);
    return bytes;
}

static bool is_refused(void)
{
    if (!sim_this_process() || is_own)
        return false;
    if (is_scarce && sim_inject(SIM_FAULT_SCARCE_MEMORY, ENOMEM)) {
        is_scarce = false;
        return true;
    }
    return sim_inject(SIM_FAULT_NO_MEMORY, ENOMEM);
}

/* Whoever reads uninitialised or freed memory gets the same nonsense in every run. */
static void *fill_with_junk(void *address, size_t bytes)
{
    return address ? memset(address, JUNK, (size_t)sim_min(bytes, JUNK_BYTES_MAX)) : NULL;
}

HIDDEN void *malloc(size_t bytes)
{
    if (is_refused())
        return NULL;
    return charge(fill_with_junk(sim_real_heap()->malloc(bytes), bytes), bytes);
}

HIDDEN void *aligned_alloc(size_t alignment, size_t bytes)
{
    if (is_refused())
        return NULL;
    return charge(fill_with_junk(sim_real_heap()->aligned_alloc(alignment, bytes), bytes), bytes);
}

HIDDEN void *calloc(size_t n, size_t bytes)
{
    if (is_refused())
        return NULL;
    return charge(sim_real_heap()->calloc(n, bytes), n * bytes);
}

HIDDEN void *realloc(void *address, size_t bytes)
{
    if (is_refused())
        return NULL;
    discharge(address);
    return charge(sim_real_heap()->realloc(address, bytes), bytes);
}

HIDDEN void free(void *address)
{
    size_t bytes = discharge(address);
    sim_real_heap()->free(fill_with_junk(address, bytes));
}

void sim_memory_release(struct sim_process *process)
{
    for (size_t i = 0; i < SIM_COUNT(buckets) && process->heap_bytes > 0; i++) {
        struct block **link = &buckets[i];
        while (*link) {
            if ((*link)->owner == process) {
                sim_real_heap()->free((*link)->address);
                remove_block(link);
            } else {
                link = &(*link)->next;
            }
        }
    }
    assert(process->heap_bytes == 0);
}
