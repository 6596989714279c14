/* SPDX-License-Identifier: MIT */
#include "zmtp_driver.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---- a mechanism that masks frames ---- */

enum { MASK = 0x5a, MASK_OVERHEAD = 3 };

static enum zn_refusal mask_shake(struct zn_zmtp *z, struct zn_zmtp_step *step)
{
    const char *name = NULL;
    if (step->in.name_bytes == 0) {
        name = "HELLO";
    } else if (z->dialer && zn_zmtp_command_is(&step->in, "WELCOME")) {
        name = "READY";
    } else if (!z->dialer && zn_zmtp_command_is(&step->in, "HELLO")) {
        name = "WELCOME";
    } else if (zn_zmtp_command_is(&step->in, "READY")) {
        step->done = true;
        name = z->dialer ? NULL : "READY";
    } else {
        return ZN_REFUSED_bad_command;
    }
    if (name)
        step->out_bytes = zn_zmtp_command_write_name(step->out, name);
    return ZN_REFUSED_NOT;
}

/* In front of the masked body: 'M', the flags, and a sum of the body. */
static void mask_seal(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned flags)
{
    (void)z;
    uint8_t sum = 0;
    for (size_t i = 0; i < n; i++) {
        sum = (uint8_t)(sum + frame[MASK_OVERHEAD + i]);
        frame[MASK_OVERHEAD + i] ^= MASK;
    }
    frame[0] = 'M';
    frame[1] = (uint8_t)flags;
    frame[2] = sum;
}

static bool mask_open(struct zn_zmtp *z, uint8_t *frame, size_t n, unsigned *flags)
{
    (void)z;
    uint8_t sum = 0;
    for (size_t i = MASK_OVERHEAD; i < n; i++) {
        frame[i] ^= MASK;
        sum = (uint8_t)(sum + frame[i]);
    }
    *flags = frame[1];
    return frame[0] == 'M' && frame[2] == sum && *flags <= ZN_FRAME_COMMAND;
}

const struct zn_mechanism mechanism_mask = {
    .name = "MASK",
    .handshake = mask_shake,
    .overhead = MASK_OVERHEAD,
    .seal = mask_seal,
    .open = mask_open,
};

/* ---- one side ---- */

static const char *const errors[] = {"ok",
#define NAME(name, unit, help) #name,
                                     ZN_REFUSALS(NAME)
#undef NAME
};

static void write_bytes(FILE *out, const uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n;) {
        size_t zeros = i;
        while (zeros < n && bytes[zeros] == 0)
            zeros++;
        if (zeros > i) {
            fprintf(out, "\\0*%zu", zeros - i);
            i = zeros;
            continue;
        }
        if (bytes[i] >= ' ' && bytes[i] < 0x7f && bytes[i] != '\\')
            fputc(bytes[i], out);
        else
            fprintf(out, "\\x%02x", bytes[i]);
        i++;
    }
}

static void write_event(struct side *s, enum zn_zmtp_event event, const struct zn_zmtp_input *in)
{
    switch (event) {
    case ZN_ZMTP_MORE: return;
    case ZN_ZMTP_FAILED: fprintf(s->events, "failed %s\n", errors[s->z.error]); return;
    case ZN_ZMTP_OPEN:
    case ZN_ZMTP_SEND:
        if (in->bytes > 0) {
            fputs("send ", s->events);
            write_bytes(s->events, in->data, in->bytes);
            fputc('\n', s->events);
        }
        if (event == ZN_ZMTP_OPEN)
            fputs("open\n", s->events);
        return;
    case ZN_ZMTP_FRAME: fputs(in->more ? "frame+ " : "frame ", s->events); break;
    }
    write_bytes(s->events, in->data, in->bytes);
    fputc('\n', s->events);
}

/* The memory has exactly the length of its contents, so that a sanitizer sees every read behind
 * them. */
static void append(uint8_t **to, size_t *to_bytes, const void *bytes, size_t n)
{
    if (n == 0)
        return;
    *to = realloc(*to, *to_bytes + n);
    assert(*to);
    memcpy(*to + *to_bytes, bytes, n);
    *to_bytes += n;
}

void side_begin(struct side *s, bool dialer, const struct zn_mechanism *mechanism, void *keys)
{
    struct zn_zmtp_input in;
    memset(s, 0, sizeof *s);
    s->z = (struct zn_zmtp){
        .dialer = dialer, .accepted = {mechanism}, .keys = keys, .frame_max = FRAME_MAX};
    zn_zmtp_greet(&s->z, &in);
    s->events = open_memstream(&s->text, &s->text_bytes);
    s->held = malloc(1);
    assert(s->events && s->held);
    write_event(s, ZN_ZMTP_SEND, &in);
    append(&s->sent, &s->sent_bytes, in.data, in.bytes);
}

void side_read(struct side *s, const void *piece, size_t n)
{
    struct zn_zmtp_input in;
    enum zn_zmtp_event event;
    if (s->z.error)
        return;
    append(&s->held, &s->held_bytes, piece, n);
    in.at = s->held;
    in.end = s->held + s->held_bytes;
    do {
        event = zn_zmtp_next(&s->z, &in);
        assert(in.at <= in.end);
        write_event(s, event, &in);
        if (event == ZN_ZMTP_SEND || event == ZN_ZMTP_OPEN)
            append(&s->sent, &s->sent_bytes, in.data, in.bytes);
    } while (event != ZN_ZMTP_MORE && event != ZN_ZMTP_FAILED);

    s->held_bytes = (size_t)(in.end - in.at);
    assert(event == ZN_ZMTP_FAILED || in.bytes > s->held_bytes);
    memmove(s->held, in.at, s->held_bytes);
}

static void pass_on(struct side *from, struct side *to)
{
    size_t n = from->sent_bytes;
    from->sent_bytes = 0;
    side_read(to, from->sent, n);
}

void sides_talk(struct side *a, struct side *b)
{
    while (a->sent_bytes + b->sent_bytes > 0) {
        pass_on(a, b);
        pass_on(b, a);
    }
}

char *side_end(struct side *s)
{
    if (s->keys_end)
        s->keys_end(s->z.keys);
    free(s->held);
    free(s->sent);
    fclose(s->events);
    return s->text;
}

static void write_frame(struct side *s, const char *body, unsigned flags)
{
    uint8_t frame[FRAME_MAX + ZN_FRAME_HEADER_MAX + 100];
    size_t n = strlen(body), bytes = zn_zmtp_frame_bytes(&s->z, n);
    assert(bytes <= sizeof frame);
    memcpy(frame + bytes - n, body, n);
    zn_zmtp_frame_write(&s->z, frame, n, flags);
    append(&s->sent, &s->sent_bytes, frame, bytes);
}

void side_write(struct side *s, const char *body) { write_frame(s, body, 0); }

char *side_heard(struct side *s)
{
    char *events = side_end(s), *rest = events, *line, *text;
    size_t n;
    FILE *out = open_memstream(&text, &n);
    assert(out);
    while ((line = strsep(&rest, "\n")) && *line)
        if (strncmp(line, "send ", 5) != 0)
            fprintf(out, "%s\n", line);
    fclose(out);
    free(events);
    return text;
}

bool sides_hear(struct side *dialer, struct side *listener)
{
    char longest_short[256], shortest_long[257], expected[1000];
    memset(longest_short, 's', 255);
    memset(shortest_long, 'l', 256);
    longest_short[255] = shortest_long[256] = '\0';
    snprintf(expected, sizeof expected, "open\nframe+ \nframe+ %s\nframe %s\n", longest_short,
             shortest_long);

    sides_talk(dialer, listener);
    write_frame(dialer, "", ZN_FRAME_MORE);
    write_frame(dialer, longest_short, ZN_FRAME_MORE);
    write_frame(dialer, shortest_long, 0);
    pass_on(dialer, listener);
    write_frame(listener, "answer", 0);
    write_frame(listener, "\004PING12context", ZN_FRAME_COMMAND);
    pass_on(listener, dialer);
    size_t pong_bytes = zn_zmtp_frame_bytes(&dialer->z, strlen("4PONGcontext"));
    bool answered = dialer->sent_bytes == pong_bytes;
    sides_talk(dialer, listener);
    char *heard[2] = {side_heard(listener), side_heard(dialer)};
    bool good = answered && strcmp(heard[0], expected) == 0 &&
                strcmp(heard[1], "open\nframe answer\n") == 0;
    free(heard[0]);
    free(heard[1]);
    return good;
}

/* ---- whole streams ---- */

char *side_run(bool dialer, const struct zn_mechanism *mechanism, struct stream in, size_t cut)
{
    const uint8_t *bytes = in.bytes;
    struct side s;
    side_begin(&s, dialer, mechanism, NULL);
    for (size_t i = 0; cut == 0 && i < in.n; i++)
        side_read(&s, bytes + i, 1);
    if (cut > 0) {
        side_read(&s, bytes, cut);
        side_read(&s, bytes + cut, in.n - cut);
    }
    return side_end(&s);
}

char *side_differs(bool dialer, const struct zn_mechanism *mechanism, struct stream in,
                   const char *expected)
{
    for (size_t cut = 0; cut <= in.n; cut++) {
        char *events = side_run(dialer, mechanism, in, cut);
        if (strcmp(events, expected) != 0)
            return events;
        free(events);
    }
    return NULL;
}
