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

/* The envelopes of a connection's unanswered messages. All zero: empty.
 *
 * Some messages never get an answer, such as a BYE or a request that was retried. So the oldest
 * envelope is evicted when all of them together would exceed ZN_ENVELOPES_BYTES. */
struct zn_envelopes {
    /* Indexed by the low bits of an envelope's number. At most half of the slots are in use. */
    struct zn_stored_envelope **slots;
    struct zn_stored_envelope *oldest, *newest;
    uint32_t slots_n; /* a power of two, or 0 */
    uint32_t n;
    uint32_t last_number;
    uint32_t bytes; /* the memory of the stored envelopes */
};

/* Stores an envelope and returns its number, or ZN_ENVELOPE_NONE if out of memory. */
uint32_t zn_envelopes_put(struct zn_envelopes *all, const struct zn_envelope *e);
/* Returns the frames of a stored envelope, in the format of zn_envelope.data. Returns NULL if the
 * envelope has been removed or evicted. */
const uint8_t *zn_envelopes_get(const struct zn_envelopes *all, uint32_t number, size_t *bytes);
/* Does nothing if no stored envelope has this number. */
void zn_envelopes_remove(struct zn_envelopes *all, uint32_t number);
/* Returns the allocated bytes, including the slots. */
size_t zn_envelopes_memory(const struct zn_envelopes *all);
void zn_envelopes_free(struct zn_envelopes *all);

#endif
