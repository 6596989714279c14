/* SPDX-License-Identifier: MIT */
/*
 * Message <-> bytes, by protobuf. docs/reference/wire.md is the specification.
 */
#ifndef ZN_MESH_WIRE_CODEC_H
#define ZN_MESH_WIRE_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "base/refusal.h"
#include "mesh/wire/message.h"

/* ---- bytes -> messages ---- */

/* Scratch memory for decoding; one for each loop. */
struct zn_decoder;

/* Creates a decoder that accepts bodies of up to `body_max` bytes. Release it with free(). Returns
 * 0 or ZMQNET_ENOMEM. */
int zn_decoder_new(size_t body_max, struct zn_decoder **out);

/* Decodes a message. Returns the first error, or ZN_REFUSED_NOT. *msg points into `bytes` and into
 * the decoder, and is valid until the next call with this decoder. The caller must drop msg->body.
 * It may keep further references to the body, except for a REQUEST, PART or LONG_POLL, whose body
 * stays in `bytes`. After an error *msg is empty. If `body_bytes` is set, the caller must check
 * that length. */
enum zn_refusal zn_wire_read(struct zn_decoder *d, const void *bytes, size_t n, struct zn_msg *msg);

/* ---- messages -> bytes ---- */

/* An upper bound of the encoded size. */
size_t zn_wire_size_max(const struct zn_msg *msg);
/* Writes the message and returns its length. Allocates nothing; copies bodies and replies. */
size_t zn_wire_write(const struct zn_msg *msg, uint8_t *out);
/* Appends the tag and length of an n-byte body to a message that was written without one; the
 * caller appends the body. zn_wire_size_max() covers this header. Returns its length. */
size_t zn_wire_begin_body(size_t n, uint8_t *out);

/* Returns a deep copy of a status, which the user frees, or NULL if out of memory. The copy is made
 * by encoding and decoding. Only the pages that it touches use memory. */
zmqnet_status *zn_status_copy(const zmqnet_status *from);

#endif
