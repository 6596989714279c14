/* SPDX-License-Identifier: MIT */
/*
 * The part of the protobuf encoding that proto/zmqnet.proto needs: a sequence of fields, each a tag
 * (number << 3 | wire type) and a value. Readers never leave their span, and refuse malformed
 * fields. Writers rely on a buffer that was sized beforehand.
 *
 * Everything is inline: with a constant field number the compiler removes most of a call.
 */
#ifndef ZN_MESH_WIRE_PROTOBUF_H
#define ZN_MESH_WIRE_PROTOBUF_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/le64.h"

#define ZN_PROTO_INLINE static inline __attribute__((always_inline))

enum zn_proto_type {
    ZN_PROTO_VARINT = 0,
    ZN_PROTO_FIXED64 = 1,
    ZN_PROTO_BYTES = 2,
    ZN_PROTO_FIXED32 = 5,
};

#define ZN_PROTO_TAG(number, type) ((unsigned)(number) << 3 | (unsigned)(type))

#define ZN_VARINT_BYTES_MAX 10 /* 64 bits */
#define ZN_TAG_BYTES_MAX 5     /* also limits a length, because both fit in 32 bits */

/* ---- reading ---- */

/* The unread bytes of a message. After a malformed field the span is NULL and empty, and everything
 * read from the span is 0: the reader checks once, at the end. */
struct zn_span {
    const uint8_t *at, *end;
};

static inline size_t zn_span_bytes(struct zn_span s) { return (size_t)(s.end - s.at); }

/* Reads a varint of at most `bytes_max` bytes, with fast paths for two and three bytes. Bits above
 * the 64th are lost, as everywhere in protobuf. The span is passed and returned by value, so that
 * the caller can keep it in registers. */
static inline struct zn_span zn_proto_take_long_varint(struct zn_span in, unsigned bytes_max,
                                                       uint64_t *value)
{
    size_t n = zn_span_bytes(in);
    if (n >= 2 && in.at[1] < 0x80) {
        *value = (in.at[0] & 0x7fu) | (uint32_t)in.at[1] << 7;
        in.at += 2;
        return in;
    }
    if (n >= 3 && in.at[2] < 0x80) {
        *value = (in.at[0] & 0x7fu) | (in.at[1] & 0x7fu) << 7 | (uint32_t)in.at[2] << 14;
        in.at += 3;
        return in;
    }
    *value = 0;
    for (unsigned shift = 0; in.at < in.end && shift < 7 * bytes_max; shift += 7) {
        uint8_t byte = *in.at++;
        *value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return in;
    }
    *value = 0;
    return (struct zn_span){0};
}

/* Reads a varint, with a fast path for the usual length of one byte. */
ZN_PROTO_INLINE uint64_t zn_proto_take_varint(struct zn_span *in, unsigned bytes_max)
{
    uint64_t value;
    if (in->at < in->end && *in->at < 0x80)
        return *in->at++;
    *in = zn_proto_take_long_varint(*in, bytes_max, &value);
    return value;
}

ZN_PROTO_INLINE struct zn_span zn_proto_take(struct zn_span *in, uint64_t bytes)
{
    struct zn_span taken = {in->at, in->at};
    if (!in->at || bytes > zn_span_bytes(*in)) {
        *in = (struct zn_span){0};
        return *in;
    }
    taken.end += bytes;
    in->at = taken.end;
    return taken;
}

/* The following functions read the value of a field, after its tag has been read. */

ZN_PROTO_INLINE uint64_t zn_proto_take_number(struct zn_span *in)
{
    return zn_proto_take_varint(in, ZN_VARINT_BYTES_MAX);
}

ZN_PROTO_INLINE int32_t zn_proto_take_sint32(struct zn_span *in)
{
    uint32_t n = (uint32_t)zn_proto_take_number(in);
    return (int32_t)(n >> 1 ^ (0 - (n & 1)));
}

/* Eight bytes, little-endian. */
ZN_PROTO_INLINE uint64_t zn_proto_take_fixed64(struct zn_span *in)
{
    const uint8_t *p = zn_proto_take(in, 8).at;
    return p ? zn_le64_get(p) : 0;
}

ZN_PROTO_INLINE struct zn_span zn_proto_take_bytes(struct zn_span *in)
{
    return zn_proto_take(in, zn_proto_take_varint(in, ZN_TAG_BYTES_MAX));
}

/* Returns the bytes after the value of an unknown field. Groups count as malformed: proto3 has
 * none. */
static inline struct zn_span zn_proto_skip(struct zn_span in, uint64_t tag)
{
    switch (tag & 7) {
    case ZN_PROTO_VARINT: zn_proto_take_number(&in); break;
    case ZN_PROTO_FIXED64: zn_proto_take(&in, 8); break;
    case ZN_PROTO_BYTES: zn_proto_take_bytes(&in); break;
    case ZN_PROTO_FIXED32: zn_proto_take(&in, 4); break;
    default: return (struct zn_span){0};
    }
    return in;
}

/* ---- writing ---- */

/* The write position, in a buffer sized by an upper bound. Fields with default values are
 * omitted. */
struct zn_out {
    uint8_t *at;
};

ZN_PROTO_INLINE void zn_proto_put_varint(struct zn_out *o, uint64_t v)
{
    for (; v >= 0x80; v >>= 7)
        *o->at++ = (uint8_t)(v | 0x80);
    *o->at++ = (uint8_t)v;
}

ZN_PROTO_INLINE void zn_proto_put_tag(struct zn_out *o, unsigned field, enum zn_proto_type type)
{
    zn_proto_put_varint(o, ZN_PROTO_TAG(field, type));
}

ZN_PROTO_INLINE void zn_proto_put_number(struct zn_out *o, unsigned field, uint64_t v)
{
    if (v == 0)
        return;
    zn_proto_put_tag(o, field, ZN_PROTO_VARINT);
    zn_proto_put_varint(o, v);
}

ZN_PROTO_INLINE void zn_proto_put_sint32(struct zn_out *o, unsigned field, int32_t v)
{
    zn_proto_put_number(o, field, (uint32_t)v << 1 ^ (v < 0 ? UINT32_MAX : 0));
}

ZN_PROTO_INLINE void zn_proto_put_fixed64(struct zn_out *o, unsigned field, uint64_t v)
{
    if (v == 0)
        return;
    zn_proto_put_tag(o, field, ZN_PROTO_FIXED64);
    zn_le64_put(o->at, v);
    o->at += 8;
}

ZN_PROTO_INLINE void zn_proto_put_bytes(struct zn_out *o, unsigned field, const void *bytes,
                                        size_t n)
{
    if (n == 0)
        return;
    zn_proto_put_tag(o, field, ZN_PROTO_BYTES);
    zn_proto_put_varint(o, n);
    memcpy(o->at, bytes, n);
    o->at += n;
}

/* Begins a nested message. Returns where its fields start, for zn_proto_put_end(). */
ZN_PROTO_INLINE uint8_t *zn_proto_put_begin(struct zn_out *o, unsigned field)
{
    zn_proto_put_tag(o, field, ZN_PROTO_BYTES);
    o->at++; /* assumes a length of one byte */
    return o->at;
}

/* Ends a nested message by writing its length. If the length needs more than one byte, the fields
 * are moved to make room. */
static inline void zn_proto_put_end(struct zn_out *o, uint8_t *fields)
{
    size_t bytes = (size_t)(o->at - fields);
    struct zn_out length = {fields - 1};
    if (bytes >= 0x80) {
        uint8_t varint[ZN_TAG_BYTES_MAX];
        length.at = varint;
        zn_proto_put_varint(&length, bytes);
        size_t more = (size_t)(length.at - varint) - 1;
        memmove(fields + more, fields, bytes);
        o->at += more;
        length.at = fields - 1;
    }
    zn_proto_put_varint(&length, bytes);
}

#endif
