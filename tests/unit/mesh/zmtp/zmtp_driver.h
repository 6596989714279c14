/* SPDX-License-Identifier: MIT */
/*
 * Runs one side of ZMTP on a stream that arrives in pieces, as the owner of a connection does, and
 * writes down every event as a line:
 *
 *     send BYTES | open | frame BYTES | frame+ BYTES (more follow) | failed NAME
 *
 * In BYTES, printable ASCII stands for itself, \xNN for another byte and \0*N for N zeros.
 */
#ifndef ZN_TESTS_ZMTP_DRIVER_H
#define ZN_TESTS_ZMTP_DRIVER_H

#include <stdio.h>

#include "mesh/zmtp/zmtp.h"

#define FRAME_MAX 1000

/* A mechanism with all that NULL lacks: a handshake of two round trips (HELLO, WELCOME, READY,
 * READY), and frames that change their bytes and their length. */
extern const struct zn_mechanism mechanism_mask;

/* A stream and a literal that holds it. */
struct stream {
    const void *bytes;
    size_t n;
};
#define STREAM(literal) ((struct stream){literal, sizeof literal - 1})

struct side {
    struct zn_zmtp z;
    void (*keys_end)(void *keys); /* NULL: the mechanism has no keys */
    uint8_t *held;                /* bytes that have come and are not read yet */
    size_t held_bytes;
    uint8_t *sent; /* what the other side should be given */
    size_t sent_bytes;
    FILE *events;
    char *text; /* what was written down */
    size_t text_bytes;
};

/* `keys`: of the mechanism. */
void side_begin(struct side *s, bool dialer, const struct zn_mechanism *mechanism, void *keys);
/* The next piece has come. */
void side_read(struct side *s, const void *piece, size_t n);
/* Hands each side what the other has sent, until both are silent. */
void sides_talk(struct side *a, struct side *b);
/* Frames of all kinds pass between two sides that have begun. Returns whether both hear the right
 * things. */
bool sides_hear(struct side *dialer, struct side *listener);
/* Adds a frame to what the side has sent. */
void side_write(struct side *s, const char *body);
/* Returns the events, to be freed. */
char *side_end(struct side *s);
/* The same without what was sent. */
char *side_heard(struct side *s);

/* The events of a whole stream that is cut at `cut`; 0: after every byte. To be freed. */
char *side_run(bool dialer, const struct zn_mechanism *mechanism, struct stream in, size_t cut);
/* Runs a stream with every cut. Returns the first events that are not the expected ones, or
 * NULL. */
char *side_differs(bool dialer, const struct zn_mechanism *mechanism, struct stream in,
                   const char *expected);

#endif
