/* SPDX-License-Identifier: MIT */
/*
 * The frames before a message's body, up to the first empty frame. A REQ with ZMQ_REQ_CORRELATE
 * sends its request id there, a proxy the route to its client. The answer must echo these frames.
 */
#ifndef ZN_MESH_TRANSPORT_ENVELOPE_H
#define ZN_MESH_TRANSPORT_ENVELOPE_H

#include <stddef.h>
#include <stdint.h>

#include "mesh/transport/limits.h"
#include "mesh/transport/transport.h"

/* Envelope numbers have ZN_ENVELOPE_BITS bits. All numbers except the two below refer to stored
 * envelopes. */
#define ZN_ENVELOPE_BITS 24
#define ZN_ENVELOPE_NONE 0u      /* the message has only a body */
#define ZN_ENVELOPE_DELIMITER 1u /* the envelope is a single empty frame */

/* The envelope of a message that is arriving frame by frame. It is all zero before the first
 * frame. */
struct zn_envelope {
    uint16_t bytes; /* bytes used in `data` */
    /* Frames stored in `data`; ZN_ENVELOPE_FRAMES_MAX means that there were too many, or they were
     * too long. */
    uint8_t frames;
    /* The number of frames from the empty delimiter frame on, capped at 3. A valid message ends at
     * 2: the delimiter and the body. */
    uint8_t rest;
    /* For each frame the length in two bytes, then the frame. */
    uint8_t data[ZN_ENVELOPE_BYTES_MAX + 2 * ZN_ENVELOPE_FRAMES_MAX];
};

/* Adds a frame of n bytes. `more` means that another frame follows. For the last frame, returns the
 * reason to refuse the message, or ZN_REFUSED_NOT if the frame is a valid body. Do not call it for
 * a message that consists of only a body. */
enum zn_refusal zn_envelope_frame(struct zn_envelope *e, const uint8_t *data, size_t n, bool more);

/* The latest envelopes of a connection, kept for the answers. All zero: empty. */
struct zn_envelopes {
    uint64_t *ring; /* a buffer of ZN_ENVELOPES_BYTES */
    /* The write position in `ring`, counted in allocation units since the start. An envelope's
     * number is derived from its position. */
    uint32_t head;
};

/* Stores an envelope and returns its number, or ZN_ENVELOPE_NONE if out of memory. */
uint32_t zn_envelopes_put(struct zn_envelopes *all, const struct zn_envelope *e);
/* Returns the frames of a stored envelope, in the format of zn_envelope.data. Returns NULL if the
 * envelope has been overwritten. */
const uint8_t *zn_envelopes_get(const struct zn_envelopes *all, uint32_t number, size_t *bytes);

#endif
