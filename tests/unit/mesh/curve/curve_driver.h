/* SPDX-License-Identifier: MIT */
/* Sides with the mechanism CURVE, and somebody in between who changes bytes. */
#ifndef ZN_TESTS_CURVE_DRIVER_H
#define ZN_TESTS_CURVE_DRIVER_H

#include "mesh/curve/curve.h"
#include "mesh/zmtp/zmtp_driver.h"

/* The keys of the dialer or of the listener, always the same. */
const struct zn_key_pair *test_keys(bool dialer);

void curve_begin(struct side *s, bool dialer);
struct zn_curve *curve_of(const struct side *s);

/* One direction: all that has passed. Bytes are changed on their way by those of `change`. */
struct wire {
    size_t bytes;
    uint8_t all[2000], change[2000];
};

/* The handshake and two frames each way. wires[0] goes to the listener, and heard[0] is what the
 * listener heard, to be freed. */
void curve_talk(struct wire wires[2], char *heard[2]);
#define CURVE_TALK "open\nframe one\nframe two\n" /* what each side hears if nothing is changed */
/* Has a side heard nothing but the beginning of that? */
bool curve_talk_begins(const char *heard);

#endif
