/* SPDX-License-Identifier: MIT */
/* The failure detector alone: what it says at which time. */
#include "base/units.h"
#include "mesh/core/failure_detector.h"
#include "mesh/core/limits.h"
#include "unit.h"

#define BEGIN_US (100 * ZN_SECOND)
#define IDLE_US (10 * ZN_SECOND)

static struct zn_failure_detector begun(bool asked)
{
    struct zn_failure_detector d;
    zn_failure_detector_start(&d, BEGIN_US, asked);
    return d;
}

/* The next verdict comes at this time, and not a microsecond before. */
static void expect(struct zn_failure_detector *d, uint64_t at_us, bool due, enum zn_verdict verdict)
{
    assert_int_equal(zn_failure_detector_next_us(d, due, IDLE_US), at_us);
    assert_int_equal(zn_failure_detector_check(d, at_us - 1, due, IDLE_US), ZN_VERDICT_NONE);
    assert_int_equal(zn_failure_detector_check(d, at_us, due, IDLE_US), verdict);
}

TEST(an_idle_peer_is_pinged_at_the_idle_interval)
{
    struct zn_failure_detector d = begun(false);
    for (uint64_t at_us = BEGIN_US + IDLE_US; at_us < BEGIN_US + 5 * IDLE_US; at_us += IDLE_US) {
        expect(&d, at_us, false, ZN_VERDICT_PING);
        zn_failure_detector_heard(&d, at_us + 1);
    }
}

TEST(one_that_owes_an_answer_is_pinged_after_half_a_second_of_silence)
{
    struct zn_failure_detector d = begun(false);
    uint64_t asked_us = BEGIN_US + 3 * ZN_SECOND;
    zn_failure_detector_asked(&d, asked_us);
    expect(&d, asked_us + ZN_PING_US, true, ZN_VERDICT_PING);
    zn_failure_detector_heard(&d, asked_us + ZN_SECOND);
    expect(&d, asked_us + ZN_SECOND + ZN_PING_US, true, ZN_VERDICT_PING);
}

/* After the first ping without an answer. */
TEST(silence_is_suspect_after_one_second_and_down_after_two)
{
    struct zn_failure_detector d = begun(false);
    uint64_t first_us = BEGIN_US + ZN_PING_US;
    expect(&d, first_us, true, ZN_VERDICT_PING);
    expect(&d, first_us + ZN_PING_US, true, ZN_VERDICT_PING);
    expect(&d, first_us + ZN_SUSPECT_US, true, ZN_VERDICT_SUSPECT);
    expect(&d, first_us + ZN_SUSPECT_US + ZN_PING_US, true, ZN_VERDICT_SUSPECT);
    expect(&d, first_us + ZN_DOWN_US, true, ZN_VERDICT_DOWN);
}

/* A request on a new connection, our HELLO, is the first ping. */
TEST(a_request_counts_as_a_ping)
{
    struct zn_failure_detector d = begun(true);
    expect(&d, BEGIN_US + ZN_PING_US, false, ZN_VERDICT_PING);
    expect(&d, BEGIN_US + ZN_SUSPECT_US, false, ZN_VERDICT_SUSPECT);
}

TEST(any_byte_clears_suspicion)
{
    struct zn_failure_detector d = begun(true);
    uint64_t now_us = BEGIN_US;
    for (int i = 0; i < 3; i++)
        zn_failure_detector_check(&d, now_us += ZN_PING_US, true, IDLE_US);
    zn_failure_detector_heard(&d, now_us);
    expect(&d, now_us + ZN_PING_US, true, ZN_VERDICT_PING);
}

/* However late we check, each ping has its time. */
TEST(a_delay_of_our_own_counts_as_one_ping)
{
    struct zn_failure_detector d = begun(true);
    uint64_t now_us = BEGIN_US;
    assert_int_equal(zn_failure_detector_check(&d, now_us += 60 * ZN_SECOND, true, IDLE_US),
                     ZN_VERDICT_PING);
    assert_int_equal(zn_failure_detector_check(&d, now_us, true, IDLE_US), ZN_VERDICT_NONE);
    assert_int_equal(zn_failure_detector_check(&d, now_us += 60 * ZN_SECOND, true, IDLE_US),
                     ZN_VERDICT_SUSPECT);
}

/* Nor does a ping in between put off what is said of the first one. */
TEST(a_ping_in_between_puts_nothing_off)
{
    struct zn_failure_detector d = begun(false);
    zn_failure_detector_pinged(&d, BEGIN_US + 1);
    zn_failure_detector_pinged(&d, BEGIN_US + ZN_PING_US);
    expect(&d, BEGIN_US + 1 + ZN_PING_US, false, ZN_VERDICT_PING);
}
