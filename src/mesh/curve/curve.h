/* SPDX-License-Identifier: MIT */
/*
 * The mechanism CURVE of ZMTP. The owner of a connection gives keys to the handshake, and the
 * handshake proves the key of the other side.
 */
#ifndef ZN_MESH_CURVE_CURVE_H
#define ZN_MESH_CURVE_CURVE_H

#include "mesh/curve/cipher.h"
#include "mesh/curve/pair.h"
#include "mesh/zmtp/zmtp.h"

/* One side of one connection. */
struct zn_curve {
    const struct zn_key_pair *own; /* for the handshake only, during which it may change */
    /* dialer: the expected key; listener: the own key that HELLO was sealed for, and from INITIATE
     * on the proved key. */
    uint8_t their_key[ZN_KEY_BYTES];
    /* dialer: the short-term key; listener: the cookie's key; from INITIATE on: the key of the
     * session. */
    uint8_t secret_key[ZN_KEY_BYTES];
    struct zn_cipher aes; /* of the messages, if both sides have it */
    uint64_t sent, heard; /* the last nonce counters */
    uint32_t commands;    /* how many the other side has sent */
};

/* Needs a zn_curve in zn_zmtp.keys. A listener accepts any dialer that knows the listener's key.
 * Whether the key of the dialer may connect is decided by the owner of the connection at
 * ZN_ZMTP_OPEN, before the last part of the handshake is sent. */
extern const struct zn_mechanism zn_mechanism_curve;

/* `their_key`: NULL for a listener. */
void zn_curve_begin(struct zn_curve *c, const struct zn_key_pair *own, const uint8_t *their_key);
/* Wipes all secrets of the connection, and frees the cipher. */
void zn_curve_end(struct zn_curve *c);

#endif
