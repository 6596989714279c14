/* SPDX-License-Identifier: MIT */
/*
 * ZMTP 3 for a connection, without sockets: received bytes in, events out. The owner of the
 * connection calls zn_zmtp_next() whenever bytes have come, until the result is ZN_ZMTP_MORE. The
 * functions allocate nothing and copy no frames.
 *
 * A listener is a ROUTER, a dialer a DEALER. The listener reads the dialer's greeting before
 * sending the second part of its own, so that a port can serve several mechanisms. The listener
 * sends its READY only after checking the dialer's READY. If the dialer fails a check before that,
 * the listener sends no answer. The owner should then stay silent for a second and close the
 * connection: after any other refusal, a socket of libzmq never connects again. Our own dialers say
 * in the greeting that they want to learn of a refusal at once; zn_zmtp_refuse() writes that
 * answer.
 */
#ifndef ZN_MESH_ZMTP_ZMTP_H
#define ZN_MESH_ZMTP_ZMTP_H

#include "mesh/zmtp/command.h"
#include "mesh/zmtp/frame.h"

#define ZN_GREETING_BYTES 64
#define ZN_MECHANISM_NAME_BYTES 20 /* padded with zeros, as in the greeting */
#define ZN_ZMTP_ANSWER_MAX 512u    /* the most bytes in one ZN_ZMTP_SEND */
#define ZN_ZMTP_COMMAND_MAX 1024u  /* longest command that is read */

/* ---- a security mechanism: handshake and encryption ---- */

struct zn_zmtp;

/* A step of a handshake. */
struct zn_zmtp_step {
    /* The other side's command; it has no name in the dialer's first step. */
    struct zn_zmtp_command in;
    uint8_t *out;     /* capacity: ZN_ZMTP_ANSWER_MAX bytes */
    size_t out_bytes; /* length of the command written there; 0: no answer */
    bool done;        /* the handshake is complete, so both sides may send messages */
};

struct zn_mechanism {
    char name[ZN_MECHANISM_NAME_BYTES];
    enum zn_refusal (*handshake)(struct zn_zmtp *z, struct zn_zmtp_step *step);

    /* Extra bytes of an encrypted frame, all in front of the body. 0: no encryption, and the
     * functions below are never called. */
    size_t overhead;
    /* Encrypts in place the n bytes at `frame` + overhead; fills the overhead. */
    void (*seal)(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned flags);
    /* Reverses seal(): the n bytes at `frame` include the overhead. Returns false if the frame is
     * forged or malformed. */
    bool (*open)(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned *flags);
};

extern const struct zn_mechanism zn_mechanism_null;

/* ---- one side of a connection ---- */

enum zn_zmtp_event {
    ZN_ZMTP_MORE,  /* keep the unread input; the next event needs at least `bytes` of input */
    ZN_ZMTP_FRAME, /* a frame of a message: data, bytes, more */
    /* The caller must send `data` (`bytes` long), which is a handshake step or a PONG. */
    ZN_ZMTP_SEND,
    /* The handshake is done; the caller must send `data` (`bytes` long) before any message. */
    ZN_ZMTP_OPEN,
    ZN_ZMTP_FAILED, /* zn_zmtp.error holds the reason; do not call zn_zmtp_next() again */
};

/* The input of zn_zmtp_next(), and the contents of the event. All connections of a thread can share
 * this struct. */
struct zn_zmtp_input {
    uint8_t *at, *end; /* received and not parsed yet; frames are decrypted in place */
    uint8_t *data;     /* in the received bytes or in `answer`; valid until the next call */
    size_t bytes;
    bool more; /* another frame of the same message follows */
    uint8_t answer[ZN_ZMTP_ANSWER_MAX];
};

/* The reason in an ERROR command, with which a listener says that its refusal of a key does not
 * prove that the key is invalid (docs/reference/wire.md). */
enum zn_zmtp_excuse : uint8_t {
    ZN_EXCUSE_NONE,
    ZN_EXCUSE_BEHIND,  /* it may have missed a change of its cluster */
    ZN_EXCUSE_OUTSIDE, /* it belongs to no cluster */
};

struct zn_zmtp {
    /* Set by the owner of the connection before zn_zmtp_greet(); all other fields are zero then. */
    bool dialer;
    /* The allowed mechanisms, best first; a dialer has only one. */
    const struct zn_mechanism *accepted[2];
    void *keys;       /* the key state that the accepted mechanisms use */
    size_t frame_max; /* longest frame of a message, at least ZN_FRAME_SHORT_MAX */

    const struct zn_mechanism *mechanism; /* NULL until the greetings agree */
    bool open;                            /* the handshake is done */
    bool clear;                           /* the handshake is done, and frames are not encrypted */
    bool knows_ping;                      /* the other side has announced ZMTP 3.1 or later */
    /* The greeting is an MTU probe: it fails, but does not count as bad input. */
    bool is_mtu_probe;
    bool wants_error;           /* the dialer wants an ERROR command if it is refused */
    enum zn_zmtp_excuse excuse; /* what the listener sends, or what the dialer has received */
    enum zn_refusal error;
};

/* Writes the greeting. The caller must send in->data, as after ZN_ZMTP_SEND. */
void zn_zmtp_greet(const struct zn_zmtp *z, struct zn_zmtp_input *in);

/* ---- reading ---- */

enum zn_zmtp_event zn_zmtp_next_any(struct zn_zmtp *z, struct zn_zmtp_input *in);

/* Reads short frames of messages inline, since most frames are short. */
static inline enum zn_zmtp_event zn_zmtp_next(struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    uint8_t *at = in->at;
    size_t n = (size_t)(in->end - at);
    if (!z->clear || n < 2 || at[0] > ZN_FRAME_MORE || n - 2 < at[1])
        return zn_zmtp_next_any(z, in);
    in->more = at[0];
    in->bytes = at[1];
    in->data = at + 2;
    in->at = in->data + in->bytes;
    return ZN_ZMTP_FRAME;
}

/* Writes the answer to a dialer that is refused during the handshake. The caller must send
 * in->data, as after ZN_ZMTP_SEND. Returns false if the dialer may be a libzmq socket, which must
 * get no answer. */
bool zn_zmtp_refuse(const struct zn_zmtp *z, struct zn_zmtp_input *in);

/* ---- writing, after the handshake ---- */

/* Length of a frame whose body has n bytes. */
static inline size_t zn_zmtp_frame_bytes(const struct zn_zmtp *z, size_t n)
{
    n += z->mechanism->overhead;
    return zn_frame_header_bytes(n) + n;
}

/* Completes a frame at `out`. The n bytes of the body must already be at the end of the frame,
 * at out + zn_zmtp_frame_bytes(z, n) - n. With z->clear the body may also be elsewhere. `flags`:
 * ZN_FRAME_MORE or 0. */
static inline void zn_zmtp_frame_write(struct zn_zmtp *z, uint8_t *out, size_t n, unsigned flags)
{
    if (z->clear) {
        zn_frame_write_header(out, flags, n);
        return;
    }
    out += zn_frame_write_header(out, 0, n + z->mechanism->overhead);
    z->mechanism->seal(z, out, n, flags);
}

/* Writes a greeting that is padded to `bytes`. After this greeting, the other side silently
 * discards all input. */
void zn_zmtp_write_mtu_probe(uint8_t *out, size_t bytes);

/* Makes a PING, to be sent as after ZN_ZMTP_SEND. Requires z->knows_ping, because a peer with
 * ZMTP 3.0 may take the command for a message. */
void zn_zmtp_ping(struct zn_zmtp *z, struct zn_zmtp_input *in);

#endif
