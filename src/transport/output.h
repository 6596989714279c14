/* SPDX-License-Identifier: MIT */
/* The output of a connection: pieces of blobs, in the order of sending. Short messages are written into
 * blobs that the output has made, long messages are referenced. */
#ifndef ZN_TRANSPORT_OUTPUT_H
#define ZN_TRANSPORT_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"

struct zn_output_slice {
    struct zn_blob *blob;
    size_t from, to; /* the bytes to send */
    bool own;        /* made by the output: more bytes may follow */
};

/* All zero: nothing to send, and no memory. */
struct zn_output {
    struct zn_output_slice *slices;
    size_t n, capacity;
    size_t waiting; /* unsent bytes */
    size_t memory;  /* of its own blobs, with the room that messages have left unused */
    bool small;     /* in segments of at most ZN_SMALL_SEGMENT_BYTES */
};

/* Room for n bytes at the end, and for a reference after them; NULL: out of memory, or the output holds more than
 * ZN_UNSENT_BYTES_MAX. While bytes of this room are left, further calls for them succeed. */
uint8_t *zn_output_reserve(struct zn_output *o, size_t n);
/* The place that zn_output_reserve() has found. zn_output_add() adds the bytes there to the output. */
static inline uint8_t *zn_output_end(const struct zn_output *o)
{
    return o->slices[o->n - 1].blob->data + o->slices[o->n - 1].to;
}
static inline void zn_output_add(struct zn_output *o, size_t n)
{
    o->slices[o->n - 1].to += n;
    o->waiting += n;
}
/* Adds n bytes of a blob by reference, after zn_output_reserve(). */
void zn_output_refer(struct zn_output *o, struct zn_blob *blob, size_t from, size_t n);
/* Sends as much as the kernel takes. Returns false if the connection is broken. */
bool zn_output_send(struct zn_output *o, int fd);
/* Forgets everything. */
void zn_output_clear(struct zn_output *o);

#endif
