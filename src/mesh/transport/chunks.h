/* SPDX-License-Identifier: MIT */
/* Long messages between replicas. They wait in a queue while short messages overtake them, and are
 * sent in chunks, each a message of its own. The receiver reassembles them in one block of memory.
 * The format is in docs/reference/wire.md, section 4, "Long messages". */
#ifndef ZN_MESH_TRANSPORT_CHUNKS_H
#define ZN_MESH_TRANSPORT_CHUNKS_H

#include "mesh/transport/flow.h"
#include "mesh/transport/output.h"
#include "mesh/wire/message.h"
#include "mesh/zmtp/zmtp.h"

/* A message in the send queue. */
struct zn_outgoing {
    struct zn_outgoing *next;
    struct zmqnet_id id;
    bool request;         /* the message is a request, so its caller may stop waiting for it */
    struct zn_blob *body; /* NULL: all of the message is in `head` */
    size_t sent;          /* how many bytes of the body have been sent */
    size_t head_bytes;
    /* The encoded message without its body. After the first chunk it is replaced by the header of a
     * PART message, which precedes each further chunk. */
    uint8_t head[];
};

struct zn_chunks {
    struct zn_flow flow;
    struct zn_outgoing *first, **end;
    size_t n;            /* messages in this queue */
    size_t body_bytes;   /* the total length of the queued bodies */
    size_t posted_bytes; /* the total length of the queued bodies of one-way messages */
    uint64_t left_us;    /* when the last chunk was sent */
    bool paused;         /* send no chunk until the connection's timer fires */

    /* The message that is arriving. */
    /* If msg has no body, the message was refused, and its remaining chunks are skipped. */
    struct zn_msg msg;
    uint64_t missing;
};

/* Returns whether the queued message is a one-way message, which gets no answer. */
static inline bool zn_outgoing_is_posted(const struct zn_outgoing *o)
{
    return o->request && o->id.seq == 0;
}

/* Allocates the state for long messages. Returns NULL if out of memory. */
struct zn_chunks *zn_chunks_new(void);
/* Frees *chunks, which may be NULL, and sets it to NULL. */
void zn_chunks_free(struct zn_chunks **chunks);

/* Appends a message to the send queue. A long body is referenced, not copied. Returns false if out
 * of memory. */
bool zn_chunks_enqueue(struct zn_chunks *p, const struct zn_msg *msg);
/* Unlinks and frees the queued message *at. */
void zn_chunks_remove(struct zn_chunks *p, struct zn_outgoing **at);
/* Writes the next chunk to `output` as a frame. Returns its length, or 0 if out of memory. */
size_t zn_chunks_write(struct zn_chunks *p, struct zn_zmtp *zmtp, struct zn_output *output);

/* Adds a received chunk to the arriving message. Returns the same codes as
 * zn_transport_reassemble(). */
int zn_chunks_reassemble(struct zn_chunks *p, struct zn_msg *msg, size_t body_max);

#endif
