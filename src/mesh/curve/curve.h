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
    /* Our key pair; used only for the handshake, during which it may be replaced. */
    const struct zn_key_pair *own;
    /* In a dialer: the listener's expected public key. In a listener, from INITIATE on: the
     * dialer's authenticated key. */
    uint8_t their_key[ZN_KEY_BYTES];
    uint8_t listener_key[ZN_KEY_BYTES]; /* in a listener: our key for which HELLO was sealed */
    /* Until INITIATE: the short-term secret key in a dialer, and the cookie key in a listener. From
     * INITIATE on: the session key. */
    uint8_t secret_key[ZN_KEY_BYTES];
    struct zn_cipher aes; /* encrypts the messages if both sides support AES */
    uint64_t sent, heard; /* the last nonce counters sent and received */
    uint32_t commands;    /* how many commands the other side has sent */
};

/* Needs a zn_curve in zn_zmtp.keys. A listener accepts any dialer that knows the listener's key.
 * Whether the key of the dialer may connect is decided by the owner of the connection at
 * ZN_ZMTP_OPEN, before the last part of the handshake is sent. */
extern const struct zn_mechanism zn_mechanism_curve;

/* Prepares the handshake. `their_key` is the key that a dialer expects, and NULL for a listener. */
void zn_curve_begin(struct zn_curve *c, const struct zn_key_pair *own, const uint8_t *their_key);
/* Wipes all secrets of the connection, and frees the cipher. */
void zn_curve_end(struct zn_curve *c);

#endif
