/* SPDX-License-Identifier: MIT */
/*
 * The frames before a message's body, up to the first empty frame. A REQ with ZMQ_REQ_CORRELATE
 * sends its request id there, a proxy the route to its client. The answer must echo these frames.
 */
#ifndef ZN_MESH_TRANSPORT_ENVELOPE_H
#define ZN_MESH_TRANSPORT_ENVELOPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "mesh/transport/limits.h"
#include "mesh/transport/transport.h"

/* Envelope numbers have ZN_ENVELOPE_BITS bits. All but these two refer to stored envelopes. */
#define ZN_ENVELOPE_BITS 24
#define ZN_ENVELOPE_NONE 0u      /* the message has only a body */
#define ZN_ENVELOPE_DELIMITER 1u /* one empty frame */

/* A message that arrives frame by frame. All zero: no frame has come. */
struct zn_envelope {
    uint16_t bytes; /* used in `data` */
    uint8_t frames; /* in `data`; ZN_ENVELOPE_FRAMES_MAX: too many, or too long */
    uint8_t rest;   /* the empty frame and those after it; saturates at 3 */
    /* For each frame the length in two bytes, then the frame. */
    uint8_t data[ZN_ENVELOPE_BYTES_MAX + 2 * ZN_ENVELOPE_FRAMES_MAX];
};

/* Adds a frame of n bytes; `more`: another frame follows. For the last frame, returns the reason to
 * refuse the message, or ZN_REFUSED_NOT: the frame is the body. Not for a body alone. */
enum zn_refusal zn_envelope_frame(struct zn_envelope *e, const uint8_t *data, size_t n, bool more);

/* The latest envelopes of a connection, kept for the answers. All zero: empty. */
struct zn_envelopes {
    uint64_t *ring; /* ZN_ENVELOPES_BYTES */
    uint32_t head;  /* units ever written */
};

/* Keeps an envelope and returns its number; ZN_ENVELOPE_NONE: out of memory. */
uint32_t zn_envelopes_put(struct zn_envelopes *all, const struct zn_envelope *e);
/* The frames as in zn_envelope.data; NULL: already overwritten. */
const uint8_t *zn_envelopes_get(const struct zn_envelopes *all, uint32_t number, size_t *bytes);

#endif
