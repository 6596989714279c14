/* SPDX-License-Identifier: MIT */
/*
 * What an outsider says on a connection. The first byte chooses the side that reads it, the mechanism,
 * and whether a good handshake comes before the rest; then follow the lengths of the pieces in which
 * all arrives, up to a 0, and the stream.
 *
 * However the stream is cut, the events are the same.
 */
#include "fuzz.h"

#include "unit/mesh/zmtp/zmtp_driver.h"

enum { DIALER = 1, MASK = 2, SHAKEN = 4 };
#define PIECES_MAX 16

/* What brings each side to the end of its handshake, behind the greeting. */
static struct stream handshake(uint8_t mode)
{
    static const struct stream null = STREAM("\004\034\005READY\013Socket-Type\0\0\0\006ROUTER");
    static const struct stream to_dialer = STREAM("\004\010\007WELCOME\004\006\005READY");
    static const struct stream to_listener = STREAM("\004\006\005HELLO\004\006\005READY");
    return !(mode & MASK) ? null : mode & DIALER ? to_dialer : to_listener;
}

static void begin(struct side *s, uint8_t mode)
{
    const struct zn_mechanism *mechanism = mode & MASK ? &mechanism_mask : &zn_mechanism_null;
    side_begin(s, mode & DIALER, mechanism, NULL);
    if (mode & SHAKEN) {
        uint8_t greeting[ZN_GREETING_BYTES] = "\377\0\0\0\0\0\0\0\0\177\3";
        memcpy(greeting + 12, mechanism->name, sizeof mechanism->name);
        side_read(s, greeting, sizeof greeting);
        side_read(s, handshake(mode).bytes, handshake(mode).n);
        assert(s->z.open);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct fuzz_in in = {data, data + n};
    uint8_t mode = fuzz_u8(&in);
    size_t pieces[PIECES_MAX], count = 0;
    while (count < PIECES_MAX && (pieces[count] = fuzz_u8(&in)) > 0)
        count++;

    struct side whole, cut, bytes;
    begin(&whole, mode);
    begin(&cut, mode);
    begin(&bytes, mode);
    side_read(&whole, in.at, fuzz_left(&in));
    for (const uint8_t *at = in.at; at < in.end; at++)
        side_read(&bytes, at, 1);
    for (size_t i = 0; i < count && pieces[i] < fuzz_left(&in); i++) {
        side_read(&cut, in.at, pieces[i]);
        in.at += pieces[i];
    }
    side_read(&cut, in.at, fuzz_left(&in));

    char *events[] = {side_end(&whole), side_end(&cut), side_end(&bytes)};
    assert(strcmp(events[0], events[1]) == 0);
    assert(strcmp(events[0], events[2]) == 0);
    for (size_t i = 0; i < 3; i++)
        free(events[i]);
    return 0;
}
