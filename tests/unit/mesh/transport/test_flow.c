/* SPDX-License-Identifier: MIT */
/* When chunks of long messages leave, from the samples of simulated links. */
#include "base/units.h"
#include "mesh/transport/flow.h"
#include "mesh/transport/limits.h"
#include "unit.h"

#define KB 1000ull
#define MB (1000 * KB)
#define MSS_BYTES 1448

struct line {
    struct zn_flow flow;
    uint64_t now_us;
    struct zn_flow_sample sample;
};

/* Samples every millisecond while the other side acknowledges `rate` bytes a second. Returns how
 * often a chunk would have had to wait. */
static unsigned run(struct line *l, uint64_t ms, uint64_t rate, uint64_t queued_bytes,
                    uint64_t min_rtt_us, uint64_t rtt_us)
{
    unsigned waits = 0;
    for (uint64_t i = 0; i < ms; i++) {
        l->now_us += ZN_MS;
        l->sample = (struct zn_flow_sample){l->sample.acked_bytes + rate / 1000, queued_bytes,
                                            rtt_us, min_rtt_us, MSS_BYTES};
        zn_flow_update(&l->flow, l->now_us, &l->sample);
        uint64_t wait_us = zn_flow_wait_us(&l->flow, l->now_us);
        assert_true(wait_us == 0 || (wait_us >= ZN_MS && wait_us <= 10 * ZN_MS));
        waits += wait_us > 0;
    }
    return waits;
}

TEST(chunks_last_a_millisecond)
{
    struct line l = {.now_us = ZN_SECOND};
    run(&l, 1, 0, 0, 50, 50);
    assert_int_equal(l.flow.chunk_bytes, ZN_CHUNK_BYTES_MIN);
    run(&l, 100, 100 * MB, 0, 50, 50);
    assert_int_equal(l.flow.chunk_bytes, 64 << 10);
    run(&l, 100, 5000 * MB, 0, 50, 50);
    assert_int_equal(l.flow.chunk_bytes, ZN_CHUNK_BYTES_MAX);
    /* An idle moment changes nothing, and a pause everything. */
    run(&l, 300, 0, 0, 50, 50);
    assert_int_equal(l.flow.chunk_bytes, ZN_CHUNK_BYTES_MAX);
    l.now_us += ZN_SECOND;
    run(&l, 1, 0, 0, 50, 50);
    assert_int_equal(l.flow.chunk_bytes, ZN_CHUNK_BYTES_MIN);
}

TEST(only_a_saturated_link_delays_chunks)
{
    struct line l = {.now_us = ZN_SECOND};
    assert_int_equal(run(&l, 500, 3 * MB, 20 * KB, 100, 4 * ZN_MS), 0);
    run(&l, 10, 3 * MB, 200 * KB, 100, 70 * ZN_MS); /* until bytes are overdue */
    assert_int_equal(run(&l, 100, 3 * MB, 200 * KB, 100, 70 * ZN_MS), 100);
    assert_int_equal(run(&l, 100, 3 * MB, 0, 100, 70 * ZN_MS), 0); /* others fill it */
    /* Jitter is no queue, and a long link holds many bytes. */
    l = (struct line){.now_us = ZN_SECOND};
    assert_int_equal(run(&l, 500, 12 * MB, 2 * MB, 20 * ZN_MS, 34 * ZN_MS), 0);
    assert_int_equal(run(&l, 500, 12 * MB, 400 * KB, 30 * ZN_MS, 60 * ZN_MS), 0);
}

TEST(no_chunk_waits_for_a_delayed_ack)
{
    struct line l = {.now_us = ZN_SECOND};
    assert_true(run(&l, 200, 50 * KB, 20 * KB, 100, 40 * ZN_MS) > 0);
    assert_int_equal(run(&l, 40, 0, 2 * MSS_BYTES - 1, 100, 40 * ZN_MS), 0);
    assert_int_equal(run(&l, 40, 0, 3 * MSS_BYTES, 100, 40 * ZN_MS), 40);
}

/* Little traffic has left a low rate, and delayed ACKs have left a long round trip. */
TEST(an_idle_link_is_not_congested)
{
    struct line l = {.now_us = ZN_SECOND};
    assert_int_equal(run(&l, 500, 10 * KB, 400, 100, 40 * ZN_MS), 0);
    assert_int_equal(run(&l, 30, 100 * MB, 100 * KB, 100, 40 * ZN_MS), 0);
    /* Congestion is noticed, and later forgotten. */
    assert_true(run(&l, 10, 0, MB, 100, 40 * ZN_MS) > 0);
    run(&l, 1, 1000 * MB, 0, 100, 40 * ZN_MS);
    run(&l, 1500, 10 * KB, 400, 100, 40 * ZN_MS);
    assert_int_equal(run(&l, 30, 100 * MB, 100 * KB, 100, 40 * ZN_MS), 0);
}

/* Who holds back beside a connection that does not would get nothing. */
TEST(useless_pacing_is_suspended)
{
    struct line l = {.now_us = ZN_SECOND};
    run(&l, 900, 3 * MB, 200 * KB, 100, 300 * ZN_MS);
    assert_true(run(&l, 1500, 3 * MB, 200 * KB, 100, 300 * ZN_MS) < 1500);
    assert_int_equal(run(&l, 8000, 3 * MB, 200 * KB, 100, 300 * ZN_MS), 0);
    assert_true(run(&l, 2000, 3 * MB, 200 * KB, 100, 300 * ZN_MS) > 0); /* tries again */
}
