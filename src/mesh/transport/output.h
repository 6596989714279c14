/* SPDX-License-Identifier: MIT */
/* The send buffer of a connection: slices of blobs, in sending order. Short messages are written
 * into blobs that the output owns, long ones are referenced. */
#ifndef ZN_MESH_TRANSPORT_OUTPUT_H
#define ZN_MESH_TRANSPORT_OUTPUT_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"

struct zn_output_slice {
    struct zn_blob *blob;
    size_t from, to; /* the range of the blob that is to be sent */
    bool own;        /* the output has allocated the blob, and may append more bytes to it */
};

/* All zero: nothing to send, and no memory. */
struct zn_output {
    struct zn_output_slice *slices;
    size_t n, capacity;
    size_t waiting; /* unsent bytes */
    size_t memory;  /* bytes of the blobs that the output owns, including their unused capacity */
    /* The path drops large packets, so send in segments of at most ZN_SMALL_SEGMENT_BYTES. */
    bool small;
};

/* Reserves n bytes at the end of the output, and room for one zn_output_refer() after them. Returns
 * NULL if out of memory, or if the output holds more than ZN_UNSENT_BYTES_MAX. Further calls
 * succeed as long as they fit into this reservation. */
uint8_t *zn_output_reserve(struct zn_output *o, size_t n);
/* The start of the reserved bytes. zn_output_add() commits what was written there. */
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
/* Discards everything, and frees the memory. */
void zn_output_clear(struct zn_output *o);

#endif
