/* SPDX-License-Identifier: MIT */
/*
 * The header of a ZMTP 3 frame: a byte of flags, then the length of the body, in one byte or, with
 * ZN_FRAME_LONG, in eight. All numbers of ZMTP are big-endian.
 */
#ifndef ZN_MESH_ZMTP_FRAME_H
#define ZN_MESH_ZMTP_FRAME_H

#include <stddef.h>
#include <stdint.h>

#define ZN_FRAME_MORE 1u /* the next frame belongs to the same message */
#define ZN_FRAME_LONG 2u
#define ZN_FRAME_COMMAND 4u
#define ZN_FRAME_FLAGS 7u /* all defined flags */

#define ZN_FRAME_SHORT_MAX 255u /* longest body with a length of one byte */
#define ZN_FRAME_HEADER_MAX 9u

static inline uint64_t zn_number_read(const uint8_t *in, size_t bytes)
{
    uint64_t value = 0;
    for (size_t i = 0; i < bytes; i++)
        value = value << 8 | in[i];
    return value;
}

static inline void zn_number_write(uint8_t *out, size_t bytes, uint64_t value)
{
    for (size_t i = bytes; i > 0; i--) {
        out[i - 1] = (uint8_t)value;
        value >>= 8;
    }
}

static inline size_t zn_frame_header_bytes(size_t body_bytes)
{
    return body_bytes > ZN_FRAME_SHORT_MAX ? 9 : 2;
}

/* Writes a header and returns its length. `flags`: ZN_FRAME_MORE, ZN_FRAME_COMMAND or 0. */
static inline size_t zn_frame_write_header(uint8_t *out, unsigned flags, size_t body_bytes)
{
    if (body_bytes <= ZN_FRAME_SHORT_MAX) {
        out[0] = (uint8_t)flags;
        out[1] = (uint8_t)body_bytes;
    } else {
        out[0] = (uint8_t)(flags | ZN_FRAME_LONG);
        zn_number_write(out + 1, 8, body_bytes);
    }
    return zn_frame_header_bytes(body_bytes);
}

#endif
