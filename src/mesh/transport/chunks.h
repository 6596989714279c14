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
    bool request;         /* its caller may give up */
    struct zn_blob *body; /* NULL: all of the message is in `head` */
    size_t sent;          /* bytes of the body */
    size_t head_bytes;
    uint8_t head[]; /* the encoded message without its body; after the first chunk, a PART */
};

struct zn_chunks {
    struct zn_flow flow;
    struct zn_outgoing *first, **end;
    size_t n;            /* messages in this queue */
    size_t body_bytes;   /* their bodies */
    size_t posted_bytes; /* bodies of messages without an answer */
    uint64_t left_us;    /* when the last chunk was sent */
    bool paused;         /* until the timer of the connection */

    /* The message that is arriving. */
    struct zn_msg msg; /* without a body: refused, and the other chunks are skipped */
    uint64_t missing;
};

/* Is it a one-way message? */
static inline bool zn_outgoing_is_posted(const struct zn_outgoing *o)
{
    return o->request && o->id.seq == 0;
}

/* NULL: out of memory. */
struct zn_chunks *zn_chunks_new(void);
/* *chunks may be NULL, and is afterwards. */
void zn_chunks_free(struct zn_chunks **chunks);

/* Appends a message to the send queue; a long body is referenced. False: out of memory. */
bool zn_chunks_enqueue(struct zn_chunks *p, const struct zn_msg *msg);
/* Unlinks and frees the queued message *at. */
void zn_chunks_remove(struct zn_chunks *p, struct zn_outgoing **at);
/* Frames the next chunk into `output`. Returns its length; 0: out of memory. */
size_t zn_chunks_write(struct zn_chunks *p, struct zn_zmtp *zmtp, struct zn_output *output);

/* Takes a received chunk. Returns what zn_transport_reassemble() does. */
int zn_chunks_reassemble(struct zn_chunks *p, struct zn_msg *msg, size_t body_max);

#endif
