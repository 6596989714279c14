/* SPDX-License-Identifier: MIT */
#include "mesh/transport/envelope.h"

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

/* Precedes the frames. A record never wraps around the end of the ring. */
struct record {
    uint32_t number, bytes;
};

#define UNIT sizeof(struct record)
#define UNITS (uint32_t)(ZN_ENVELOPES_BYTES / UNIT)
#define NUMBER_KEPT (1u << (ZN_ENVELOPE_BITS - 1)) /* set in the number of a kept envelope */

static struct record *record_at(const struct zn_envelopes *all, uint32_t at)
{
    return (struct record *)(void *)(all->ring + at % UNITS);
}

uint32_t zn_envelopes_put(struct zn_envelopes *all, const struct zn_envelope *e)
{
    uint32_t need = (uint32_t)(1 + (e->bytes + UNIT - 1) / UNIT);
    uint32_t left = UNITS - all->head % UNITS;
    if (!all->ring)
        all->ring = malloc(ZN_ENVELOPES_BYTES);
    if (!all->ring)
        return ZN_ENVELOPE_NONE;
    if (left < need)
        all->head += left;
    struct record *record = record_at(all, all->head);
    *record = (struct record){NUMBER_KEPT | (all->head & (NUMBER_KEPT - 1)), e->bytes};
    memcpy(record + 1, e->data, e->bytes);
    all->head += need;
    return record->number;
}

const uint8_t *zn_envelopes_get(const struct zn_envelopes *all, uint32_t number, size_t *bytes)
{
    uint32_t age = (all->head - number) & (NUMBER_KEPT - 1);
    if (!all->ring || age > UNITS)
        return NULL;
    const struct record *record = record_at(all, all->head - age);
    if (record->number != number)
        return NULL;
    *bytes = record->bytes;
    return (const uint8_t *)(record + 1);
}
