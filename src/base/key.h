/* SPDX-License-Identifier: MIT */
/* A key of CURVE as text: 40 characters of Z85 (rfc.zeromq.org/spec/32), as libzmq writes it. */
#ifndef ZN_BASE_KEY_H
#define ZN_BASE_KEY_H

#include <stddef.h>
#include <stdint.h>

#include "zmqnet.h"

#define ZN_KEY_BYTES 32

/* Decodes the n bytes of `text`. Returns false if they are not a key. */
bool zn_key_read(const char *text, size_t n, uint8_t key[ZN_KEY_BYTES]);
void zn_key_write(const uint8_t key[ZN_KEY_BYTES], char text[ZMQNET_KEY_TEXT_MAX]);

#endif
