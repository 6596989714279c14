/* SPDX-License-Identifier: MIT */
#include "mesh/zmtp/zmtp.h"

#include <assert.h>
#include <string.h>

#define PING_TTL_BYTES 2u /* the longest silence of the sender; ignored */

/* ---- events ---- */

static enum zn_zmtp_event failed(struct zn_zmtp *z, enum zn_refusal error)
{
    z->error = error;
    return ZN_ZMTP_FAILED;
}

static enum zn_zmtp_event more(struct zn_zmtp_input *in, size_t bytes)
{
    in->bytes = bytes;
    return ZN_ZMTP_MORE;
}

static enum zn_zmtp_event answer(struct zn_zmtp_input *in, size_t from, size_t bytes)
{
    assert(from + bytes <= sizeof in->answer);
    in->data = in->answer + from;
    in->bytes = bytes;
    return ZN_ZMTP_SEND;
}

/* ---- greeting and handshake ---- */

/* A greeting: signature, version, mechanism, an unused byte, and filler. Nobody reads the filler,
 * so our dialers set its first byte, WANTS_ERROR, to 1. */
enum { SIGNATURE_END = 9, MAJOR = 10, MINOR = 11, MECHANISM = 12, WANTS_ERROR = 33 };
enum { START_BYTES = MAJOR + 1 }; /* a listener sends these before it reads the dialer's greeting */

static void greeting_write(uint8_t *out, const struct zn_mechanism *mechanism)
{
    memset(out, 0, ZN_GREETING_BYTES);
    out[0] = 0xff;
    out[SIGNATURE_END] = 0x7f;
    out[MAJOR] = 3;
    out[MINOR] = 1;
    memcpy(out + MECHANISM, mechanism->name, ZN_MECHANISM_NAME_BYTES);
}

/* Only a name, which nobody accepts. */
static const struct zn_mechanism mtu_probe = {.name = "MTU-PROBE"};

void zn_zmtp_write_mtu_probe(uint8_t *out, size_t bytes)
{
    assert(bytes >= ZN_GREETING_BYTES);
    memset(out, 0, bytes);
    greeting_write(out, &mtu_probe);
}

/* Returns ZN_REFUSED_NOT while the bytes may still become a greeting of ZMTP 3. */
static enum zn_refusal greeting_check(const uint8_t *in, size_t n)
{
    if ((n > 0 && in[0] != 0xff) || (n > SIGNATURE_END && in[SIGNATURE_END] != 0x7f))
        return ZN_REFUSED_not_zmtp;
    return n > MAJOR && in[MAJOR] < 3 ? ZN_REFUSED_old_zmtp : ZN_REFUSED_NOT;
}

void zn_zmtp_greet(const struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    assert(z->accepted[0] && z->frame_max >= ZN_FRAME_SHORT_MAX);
    greeting_write(in->answer, z->accepted[0]);
    in->answer[WANTS_ERROR] = z->dialer;
    answer(in, 0, z->dialer ? ZN_GREETING_BYTES : START_BYTES);
}

/* `command` has no name when the dialer begins. */
static enum zn_zmtp_event handshake(struct zn_zmtp *z, struct zn_zmtp_input *in,
                                    const struct zn_zmtp_command *command)
{
    /* The command is written where a header of either length fits in front. */
    struct zn_zmtp_step step = {.in = *command, .out = in->answer + ZN_FRAME_HEADER_MAX};
    enum zn_refusal error = z->mechanism->handshake(z, &step);
    if (error)
        return failed(z, error);
    assert(step.done || step.out_bytes > 0);
    size_t header = zn_frame_header_bytes(step.out_bytes);
    size_t from = ZN_FRAME_HEADER_MAX - header;
    zn_frame_write_header(in->answer + from, ZN_FRAME_COMMAND, step.out_bytes);
    answer(in, from, step.out_bytes > 0 ? header + step.out_bytes : 0);
    z->open = step.done;
    z->clear = step.done && z->mechanism->overhead == 0;
    return step.done ? ZN_ZMTP_OPEN : ZN_ZMTP_SEND;
}

static enum zn_zmtp_event greeting_next(struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    size_t n = (size_t)(in->end - in->at);
    enum zn_refusal error = greeting_check(in->at, n);
    if (error)
        return failed(z, error);
    if (n < ZN_GREETING_BYTES)
        return more(in, ZN_GREETING_BYTES);

    z->knows_ping = in->at[MAJOR] > 3 || in->at[MINOR] >= 1;
    z->wants_error = !z->dialer && in->at[WANTS_ERROR] == 1;
    z->is_mtu_probe = memcmp(mtu_probe.name, in->at + MECHANISM, ZN_MECHANISM_NAME_BYTES) == 0;
    for (int i = 0; i < 2 && z->accepted[i]; i++)
        if (memcmp(z->accepted[i]->name, in->at + MECHANISM, ZN_MECHANISM_NAME_BYTES) == 0)
            z->mechanism = z->accepted[i];
    if (!z->mechanism)
        return failed(z, ZN_REFUSED_other_mechanism);
    in->at += ZN_GREETING_BYTES;
    if (z->dialer)
        return handshake(z, in, &(struct zn_zmtp_command){0});
    greeting_write(in->answer, z->mechanism);
    return answer(in, START_BYTES, ZN_GREETING_BYTES - START_BYTES);
}

static const char *const excuses[] = {
    [ZN_EXCUSE_NONE] = "", [ZN_EXCUSE_BEHIND] = "behind", [ZN_EXCUSE_OUTSIDE] = "outside"};

static enum zn_zmtp_excuse excuse_read(const struct zn_zmtp_command *error)
{
    for (enum zn_zmtp_excuse excuse = ZN_EXCUSE_BEHIND; excuse <= ZN_EXCUSE_OUTSIDE; excuse++) {
        const size_t n = strlen(excuses[excuse]);
        if (error->data_bytes == 1 + n && memcmp(error->data + 1, excuses[excuse], n) == 0)
            return excuse;
    }
    return ZN_EXCUSE_NONE;
}

bool zn_zmtp_refuse(const struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    if (!z->wants_error)
        return false;
    if (z->mechanism) {
        /* The reason has the same form as a name: its length, and then its characters. */
        uint8_t *body = in->answer + zn_frame_header_bytes(0);
        size_t n = zn_zmtp_command_write_name(body, "ERROR");
        n += zn_zmtp_command_write_name(body + n, excuses[z->excuse]);
        answer(in, 0, zn_frame_write_header(in->answer, ZN_FRAME_COMMAND, n) + n);
    } else { /* our greeting names a mechanism that we accept */
        greeting_write(in->answer, z->accepted[0]);
        answer(in, START_BYTES, ZN_GREETING_BYTES - START_BYTES);
    }
    return true;
}

/* ---- frames ---- */

/* Finds the next complete frame, decrypts it if needed, and points `in` to its body. Checks every
 * limit as soon as the header is complete. */
static enum zn_zmtp_event frame_next(struct zn_zmtp *z, struct zn_zmtp_input *in, unsigned *flags)
{
    size_t n = (size_t)(in->end - in->at);
    size_t overhead = z->open ? z->mechanism->overhead : 0;
    if (n == 0)
        return more(in, 1);
    *flags = in->at[0];
    if (*flags > ZN_FRAME_FLAGS || (*flags & ZN_FRAME_COMMAND && *flags & ZN_FRAME_MORE))
        return failed(z, ZN_REFUSED_reserved_flags);
    if (!z->open && !(*flags & ZN_FRAME_COMMAND))
        return failed(z, ZN_REFUSED_early_message);

    size_t header = *flags & ZN_FRAME_LONG ? 9 : 2;
    if (n < header)
        return more(in, header);
    uint64_t body = zn_number_read(in->at + 1, header - 1);
    size_t body_max = *flags & ZN_FRAME_COMMAND ? ZN_ZMTP_COMMAND_MAX : z->frame_max + overhead;
    if (body > body_max)
        return failed(z, ZN_REFUSED_frame_too_long);
    if (n - header < body)
        return more(in, header + (size_t)body);
    in->data = in->at + header;
    in->at = in->data + body;
    if (overhead > 0 && (body < overhead || !z->mechanism->open(z, in->data, (size_t)body, flags)))
        return failed(z, ZN_REFUSED_wrong_key);
    in->data += overhead;
    in->bytes = (size_t)body - overhead;
    return ZN_ZMTP_FRAME;
}

static enum zn_zmtp_event command_write(struct zn_zmtp *z, struct zn_zmtp_input *in,
                                        const char *name, const uint8_t *data, size_t data_bytes)
{
    size_t n = 1 + strlen(name) + data_bytes;
    size_t frame = zn_zmtp_frame_bytes(z, n);
    uint8_t *body = in->answer + frame - n;
    body += zn_zmtp_command_write_name(body, name);
    memcpy(body, data, data_bytes);
    zn_zmtp_frame_write(z, in->answer, n, ZN_FRAME_COMMAND);
    return answer(in, 0, frame);
}

void zn_zmtp_ping(struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    assert(z->open && z->knows_ping);
    static const uint8_t no_ttl[PING_TTL_BYTES];
    command_write(z, in, "PING", no_ttl, sizeof no_ttl);
}

/* Answers a PING, whatever the sender's version. JeroMQ announces 3.0, but sends PINGs if it has
 * heartbeats enabled, and closes the connection if they get no answer. */
static enum zn_zmtp_event pong(struct zn_zmtp *z, struct zn_zmtp_input *in,
                               const struct zn_zmtp_command *ping)
{
    if (ping->data_bytes < PING_TTL_BYTES ||
        ping->data_bytes > PING_TTL_BYTES + ZN_PING_CONTEXT_BYTES_MAX)
        return failed(z, ZN_REFUSED_bad_command);
    return command_write(z, in, "PONG", ping->data + PING_TTL_BYTES,
                         ping->data_bytes - PING_TTL_BYTES);
}

/* The next event after the greeting. */
static enum zn_zmtp_event command_next(struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    struct zn_zmtp_command command;
    unsigned flags;
    for (;;) {
        enum zn_zmtp_event event = frame_next(z, in, &flags);
        if (event != ZN_ZMTP_FRAME)
            return event;
        in->more = flags & ZN_FRAME_MORE;
        if (!(flags & ZN_FRAME_COMMAND))
            return ZN_ZMTP_FRAME;

        if (!zn_zmtp_command_read(in->data, in->bytes, &command))
            return failed(z, ZN_REFUSED_bad_command);
        if (zn_zmtp_command_is(&command, "ERROR")) {
            z->excuse = z->dialer ? excuse_read(&command) : ZN_EXCUSE_NONE;
            return failed(z, ZN_REFUSED_error_command);
        }
        if (!z->open)
            return handshake(z, in, &command);
        if (zn_zmtp_command_is(&command, "PING"))
            return pong(z, in, &command);
        /* Skips PONG, unknown commands, and commands for other types of sockets. */
    }
}

enum zn_zmtp_event zn_zmtp_next_any(struct zn_zmtp *z, struct zn_zmtp_input *in)
{
    if (!z->mechanism)
        return greeting_next(z, in);
    return command_next(z, in);
}
