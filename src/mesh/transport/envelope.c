/* SPDX-License-Identifier: MIT */
#include "mesh/transport/envelope.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---- reading ---- */

static void keep(struct zn_envelope *e, const uint8_t *data, size_t n)
{
    size_t kept = e->bytes - 2u * e->frames;
    if (e->frames >= ZN_ENVELOPE_FRAMES_MAX - 1 || n > ZN_ENVELOPE_BYTES_MAX - kept) {
        e->frames = ZN_ENVELOPE_FRAMES_MAX;
        return;
    }
    uint16_t length = (uint16_t)n;
    memcpy(e->data + e->bytes, &length, sizeof length);
    memcpy(e->data + e->bytes + sizeof length, data, n);
    e->bytes = (uint16_t)(e->bytes + sizeof length + n);
    e->frames++;
}

enum zn_refusal zn_envelope_frame(struct zn_envelope *e, const uint8_t *data, size_t n, bool more)
{
    if (e->rest > 0 || n == 0)
        e->rest = (uint8_t)(e->rest < 3 ? e->rest + 1 : 3);
    else if (more)
        keep(e, data, n);

    if (more)
        return ZN_REFUSED_NOT;
    if (e->rest == 0 || e->rest > 2)
        return ZN_REFUSED_extra_frames;
    if (e->frames == ZN_ENVELOPE_FRAMES_MAX)
        return ZN_REFUSED_bad_envelope;
    return e->rest == 2 && n > 0 ? ZN_REFUSED_NOT : ZN_REFUSED_empty_message;
}

/* ---- stored envelopes ---- */

struct zn_stored_envelope {
    struct zn_stored_envelope *older, *newer;
    uint32_t number;
    uint16_t bytes;
    uint8_t data[];
};

constexpr uint32_t SLOTS_MIN = 16;
constexpr uint32_t OVERHEAD_BYTES = 48; /* the struct above, and the allocator's header */
constexpr uint32_t NUMBER_MASK = (1u << ZN_ENVELOPE_BITS) - 1;

static_assert(4 * (ZN_ENVELOPES_BYTES / OVERHEAD_BYTES) < NUMBER_MASK, "each slot has numbers");

static struct zn_stored_envelope **slot_of(const struct zn_envelopes *all, uint32_t number)
{
    return &all->slots[number & (all->slots_n - 1)];
}

static struct zn_stored_envelope *find(const struct zn_envelopes *all, uint32_t number)
{
    struct zn_stored_envelope *stored = all->n > 0 ? *slot_of(all, number) : nullptr;
    return stored && stored->number == number ? stored : nullptr;
}

/* Numbers that differ in their low bits still differ when one more bit counts. */
[[nodiscard]] static bool grow(struct zn_envelopes *all)
{
    uint32_t slots_n = all->slots_n > 0 ? 2 * all->slots_n : SLOTS_MIN;
    struct zn_stored_envelope **slots = calloc(slots_n, sizeof *slots);
    if (!slots)
        return false;
    free(all->slots);
    all->slots = slots;
    all->slots_n = slots_n;
    for (struct zn_stored_envelope *stored = all->oldest; stored; stored = stored->newer)
        *slot_of(all, stored->number) = stored;
    return true;
}

/* Skips the numbers whose slot is taken. So no two envelopes collide, and a number that wraps
 * around is never that of an envelope which is still stored. */
static uint32_t next_number(struct zn_envelopes *all)
{
    assert(2 * all->n < all->slots_n);
    do
        all->last_number = (all->last_number + 1) & NUMBER_MASK;
    while (all->last_number <= ZN_ENVELOPE_DELIMITER || *slot_of(all, all->last_number));
    return all->last_number;
}

uint32_t zn_envelopes_put(struct zn_envelopes *all, const struct zn_envelope *e)
{
    while (all->bytes + OVERHEAD_BYTES + e->bytes > ZN_ENVELOPES_BYTES)
        zn_envelopes_remove(all, all->oldest->number);
    if (2 * all->n == all->slots_n && !grow(all))
        return ZN_ENVELOPE_NONE;
    struct zn_stored_envelope *stored = malloc(sizeof *stored + e->bytes);
    if (!stored)
        return ZN_ENVELOPE_NONE;
    *stored = (struct zn_stored_envelope){
        .older = all->newest, .number = next_number(all), .bytes = e->bytes};
    memcpy(stored->data, e->data, e->bytes);
    *slot_of(all, stored->number) = stored;
    if (all->newest)
        all->newest->newer = stored;
    else
        all->oldest = stored;
    all->newest = stored;
    all->n++;
    all->bytes += OVERHEAD_BYTES + e->bytes;
    return stored->number;
}

const uint8_t *zn_envelopes_get(const struct zn_envelopes *all, uint32_t number, size_t *bytes)
{
    const struct zn_stored_envelope *stored = find(all, number);
    if (!stored)
        return nullptr;
    *bytes = stored->bytes;
    return stored->data;
}

void zn_envelopes_remove(struct zn_envelopes *all, uint32_t number)
{
    struct zn_stored_envelope *stored = find(all, number);
    if (!stored)
        return;
    *slot_of(all, number) = nullptr;
    if (stored->older)
        stored->older->newer = stored->newer;
    else
        all->oldest = stored->newer;
    if (stored->newer)
        stored->newer->older = stored->older;
    else
        all->newest = stored->older;
    all->n--;
    all->bytes -= OVERHEAD_BYTES + stored->bytes;
    free(stored);
    if (all->n == 0 && all->slots_n > SLOTS_MIN) /* a burst has ended */
        zn_envelopes_free(all);
}

size_t zn_envelopes_memory(const struct zn_envelopes *all)
{
    return all->bytes + all->slots_n * sizeof *all->slots;
}

void zn_envelopes_free(struct zn_envelopes *all)
{
    while (all->oldest) {
        struct zn_stored_envelope *stored = all->oldest;
        all->oldest = stored->newer;
        free(stored);
    }
    free(all->slots);
    *all = (struct zn_envelopes){.last_number = all->last_number};
}
