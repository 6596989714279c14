/* SPDX-License-Identifier: MIT */
/*
 * Both sides of ZMTP on bytes made by hand: what is refused and when, commands, frames of every
 * length, and a mechanism that changes frames. Every stream is also cut at every byte.
 */
#include "unit.h"

#include <stdlib.h>

#include "zmtp_driver.h"

#define ZEROS_8 "\0\0\0\0\0\0\0\0"
#define ZEROS_16 ZEROS_8 ZEROS_8
#define START "\377" ZEROS_8 "\177\003"
#define GREETING_OF(mechanism) START "\0" mechanism ZEROS_16 ZEROS_16 ZEROS_16
#define GREETING GREETING_OF("NULL")
#define TYPE(length, name) "\013Socket-Type\0\0\0" length name
#define OPEN GREETING "\004\034\005READY" TYPE("\006", "DEALER")

#define GREETED "send \\xff\\0*8\\x7f\\x03\n"
#define ANSWERED GREETED "send \\x01NULL\\0*48\n"
#define OPENED                                                                                     \
    ANSWERED "send \\x04)\\x05READY\\x0bSocket-Type\\0*3\\x06ROUTER\\x08Identity\\0*4\nopen\n"

struct talk {
    struct stream in;
    const char *events;
};

static void check(bool dialer, struct stream in, const char *expected)
{
    char *events = side_differs(dialer, &zn_mechanism_null, in, expected);
    if (events)
        assert_string_equal(events, expected);
}

static void check_all(const struct talk *talks, size_t n)
{
    for (size_t i = 0; i < n; i++)
        check(false, talks[i].in, talks[i].events);
}
#define CHECK_ALL(talks) check_all(talks, sizeof talks / sizeof talks[0])

/* ---- greeting and handshake ---- */

TEST(test_a_greeting_is_answered_or_refused)
{
    static const struct talk talks[] = {
        {STREAM(""), GREETED},
        {STREAM(START "\0NULL"), GREETED},
        {STREAM(GREETING), ANSWERED},
        {STREAM("POST / HTTP/1.1\r\n"), GREETED "failed not_zmtp\n"},
        {STREAM("\001\0"), GREETED "failed not_zmtp\n"}, /* ZMTP 1.0 */
        /* And a long identity. */
        {STREAM("\377" ZEROS_8 "\0identity"), GREETED "failed not_zmtp\n"},
        {STREAM("\377" ZEROS_8 "\177\001\005\0\0"), GREETED "failed old_zmtp\n"}, /* ZMTP 2.0 */
        {STREAM("\377anything\177\004\001NULL" ZEROS_16 ZEROS_16 ZEROS_16), ANSWERED},
        {STREAM(GREETING_OF("NULX")), GREETED "failed other_mechanism\n"},
        {STREAM(START "\0CURVE" ZEROS_16 ZEROS_16 ZEROS_16), GREETED "failed other_mechanism\n"},
    };
    CHECK_ALL(talks);
    check(true, STREAM(START "\0PLAIN" ZEROS_16 ZEROS_16 ZEROS_16),
          "send \\xff\\0*8\\x7f\\x03\\x01NULL\\0*17\\x01\\0*30\nfailed other_mechanism\n");
}

/* After a whole greeting comes one READY. */
#define REFUSED(command, error) STREAM(GREETING command), ANSWERED "failed " error "\n"

TEST(test_only_a_valid_handshake_opens_the_connection)
{
    static const struct talk talks[] = {
        {STREAM(OPEN), OPENED},
        /* Upper and lower case are the same, and properties that are unknown do not matter. */
        {STREAM(GREETING "\004\045\005READY\013sOCKET-tYPE\0\0\0\003REQ\003X-a\0\0\0\004abcd"),
         OPENED},
        {REFUSED("\0", "early_message")},
        {REFUSED("\003", "early_message")},
        {REFUSED("\004\0", "bad_command")},
        {REFUSED("\004\001\0", "bad_command")},
        {REFUSED("\004\006\006READY", "bad_command")},
        {REFUSED("\004\007\006READY2", "bad_command")},
        {REFUSED("\004\006\005HELLO", "bad_command")},
        {REFUSED("\004\006\005READY", "wrong_socket")},
        {REFUSED("\004\010\005READY\001X", "bad_command")},
        {REFUSED("\004\013\005READY\0\0\0\0\0", "bad_command")},
        {REFUSED("\004\035\005READY" TYPE("\007", "DEALER") "\0", "wrong_socket")},
        {REFUSED("\004\034\005READY" TYPE("\007", "DEALER"), "bad_command")},
        {REFUSED("\004\035\005READY" TYPE("\006", "DEALER") "\0", "bad_command")},
        {REFUSED("\004\031\005READY" TYPE("\003", "REP"), "wrong_socket")},
        {REFUSED("\004\031\005READY" TYPE("\003", "SUB"), "wrong_socket")},
        {REFUSED("\004\015\005ERROR\006reason", "error_command")},
        {REFUSED("\006\0\0\0\0\0\0\004\001", "frame_too_long")},
        {REFUSED("\005", "reserved_flags")},
    };
    CHECK_ALL(talks);
}

/* ---- traffic ---- */

#define TRAFFIC(bytes, events) STREAM(OPEN bytes), OPENED events

TEST(test_commands_are_handled_between_frames)
{
    static const struct talk talks[] = {
        {TRAFFIC("\004\007\004PING\0\0", "send \\x04\\x05\\x04PONG\n")},
        {TRAFFIC("\004\027\004PING\0\012sixteen bytes 16",
                 "send \\x04\\x15\\x04PONGsixteen bytes 16\n")},
        {TRAFFIC("\004\030\004PING\0\012seventeen bytes 7", "failed bad_command\n")},
        {TRAFFIC("\004\006\004PING\0", "failed bad_command\n")},
        {TRAFFIC("\004\025\004PONGsixteen bytes 16\0\0", "frame \n")},
        {TRAFFIC("\004\012\011SUBSCRIBE\0\001x", "frame x\n")},
        {TRAFFIC("\004\004\003NEW\004\007\004PING\0\0\0\0", "send \\x04\\x05\\x04PONG\nframe \n")},
        {TRAFFIC("\004\003\003NE", "failed bad_command\n")},
        {TRAFFIC("\004\006\005ERROR", "failed error_command\n")},
        /* libzmq sends a PING also between the frames of a message. */
        {TRAFFIC("\001\001a\004\007\004PING\0\0\0\001b",
                 "frame+ a\nsend \\x04\\x05\\x04PONG\nframe b\n")},
    };
    CHECK_ALL(talks);
}

TEST(test_frames_are_delivered_up_to_the_limit)
{
    static const struct talk talks[] = {
        {TRAFFIC("\0\0\001\0\0\003abc", "frame \nframe+ \nframe abc\n")},
        {TRAFFIC("\002\0\0\0\0\0\0\0\003abc", "frame abc\n")},
        {TRAFFIC("\003\0\0\0\0\0\0\0\0\0\0", "frame+ \nframe \n")},
        {TRAFFIC("\0\001a\010", "frame a\nfailed reserved_flags\n")},
        {TRAFFIC("\200", "failed reserved_flags\n")},
        /* FRAME_MAX is 1000. */
        {TRAFFIC("\002\0\0\0\0\0\0\003\350", "")},
        {TRAFFIC("\002\0\0\0\0\0\0\003\351", "failed frame_too_long\n")},
        {TRAFFIC("\002\377\377\377\377\377\377\377\377", "failed frame_too_long\n")},
    };
    CHECK_ALL(talks);
}

/* The owner of the connection learns how much capacity the next frame needs, before it has come. */
TEST(test_frame_size_is_known_early)
{
    struct side s;
    struct zn_zmtp_input in = {0};
    uint8_t frame[] = {ZN_FRAME_LONG, 0, 0, 0, 0, 0, 0, 3, 0xe8, 'x'};
    side_begin(&s, false, &zn_mechanism_null, NULL);
    side_read(&s, OPEN, sizeof OPEN - 1);
    in.at = frame;
    in.end = frame + sizeof frame;
    assert_int_equal(zn_zmtp_next(&s.z, &in), ZN_ZMTP_MORE);
    assert_int_equal(in.bytes, 9 + 1000);
    assert_ptr_equal(in.at, frame);
    free(side_end(&s));
}

/* ---- our two sides with each other ---- */

static void assert_heard(struct side *s, const char *expected)
{
    char *text = side_heard(s);
    assert_string_equal(text, expected);
    free(text);
}

static void both_sides(const struct zn_mechanism *mechanism)
{
    struct side dialer, listener;
    side_begin(&dialer, true, mechanism, NULL);
    side_begin(&listener, false, mechanism, NULL);
    assert_true(sides_hear(&dialer, &listener));
}

TEST(test_both_sides) { both_sides(&zn_mechanism_null); }

/* A mechanism with more steps, whose frames grow, needs no other caller; forged frames are
 * refused. */
TEST(test_a_mechanism_may_add_steps_and_refuse_frames)
{
    both_sides(&mechanism_mask);

    struct side dialer, listener;
    side_begin(&dialer, true, &mechanism_mask, NULL);
    side_begin(&listener, false, &mechanism_mask, NULL);
    sides_talk(&dialer, &listener);
    side_read(&listener, "\0\004M\0\0a", 6);
    side_read(&dialer, "\0\002M\0", 4);
    assert_heard(&listener, "open\nfailed wrong_key\n");
    assert_heard(&dialer, "open\nfailed wrong_key\n");
}
