/* SPDX-License-Identifier: MIT */
#include "mesh/transport/flow.h"

#include "base/units.h"
#include "mesh/transport/limits.h"

#define SPAN_US (5 * ZN_MS)        /* the shortest measurement of the rate */
#define PERIOD_US (500 * ZN_MS)    /* the highest rate of two periods counts */
#define SPARE_BYTES (16u << 10)    /* in flight beyond the window */
#define COMPETING_US (100 * ZN_MS) /* so much extra delay indicates a competing flow */
#define CONGESTED_US ZN_SECOND     /* how long overdue bytes count as a sign of congestion */
#define UNPACED_US (10 * ZN_SECOND)
#define WAIT_MAX_US (10 * ZN_MS)

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* The round trip above which chunks may be delayed. */
static uint64_t limit_us(const struct zn_flow *f)
{
    return f->sample.min_rtt_us * 3 / 2 + ZN_QUEUEING_DELAY_US;
}

static uint64_t rate_of(const struct zn_flow *f) { return max(f->rate, f->last_rate); }

/* tcpi_delivery_rate would be too high after bursts. */
static void measure(struct zn_flow *f, uint64_t now_us)
{
    uint64_t took_us = now_us - f->span_us;
    if (now_us - f->period_us >= max(PERIOD_US, 4 * f->sample.min_rtt_us)) {
        f->last_rate = f->rate;
        f->rate = 0;
        f->period_us = now_us;
    }
    if (f->span_us != 0 && took_us < max(SPAN_US, f->sample.rtt_us))
        return;
    if (f->span_us != 0)
        f->rate = max(f->rate, (f->sample.acked_bytes - f->span_acked_bytes) * ZN_SECOND / took_us);
    f->span_us = now_us;
    f->span_acked_bytes = f->sample.acked_bytes;
}

static bool may_delay_ack(const struct zn_flow *f, uint64_t unacked_bytes)
{
    return unacked_bytes <= 2 * f->sample.segment_bytes;
}

static void detect_congestion(struct zn_flow *f, uint64_t now_us)
{
    uint64_t acked_bytes = f->sample.acked_bytes;
    if (acked_bytes >= f->timed_bytes || may_delay_ack(f, f->timed_bytes - acked_bytes)) {
        f->timed_bytes = acked_bytes + f->sample.queued_bytes;
        f->timed_us = now_us;
    } else if (now_us - f->timed_us >= limit_us(f)) {
        f->congested_until_us = now_us + CONGESTED_US;
    }
}

/* If the round trip stays long despite pacing, another flow fills the link, and would starve us. */
static void detect_competing_flow(struct zn_flow *f, uint64_t now_us)
{
    if (now_us < f->unpaced_until_us)
        return;
    if (now_us >= f->evaluate_us) {
        if (f->waited && f->least_rtt_us > limit_us(f) + COMPETING_US)
            f->unpaced_until_us = now_us + UNPACED_US;
        f->waited = false;
        f->least_rtt_us = UINT64_MAX;
        f->evaluate_us = now_us + ZN_SECOND;
    }
    if (f->sample.rtt_us < f->least_rtt_us)
        f->least_rtt_us = f->sample.rtt_us;
}

void zn_flow_update(struct zn_flow *f, uint64_t now_us, const struct zn_flow_sample *sample)
{
    if (now_us - f->sampled_us >= ZN_SECOND) /* after a pause the path may have changed */
        *f = (struct zn_flow){
            .period_us = now_us, .evaluate_us = now_us + ZN_SECOND, .least_rtt_us = UINT64_MAX};
    f->sampled_us = now_us;
    f->sample = *sample;
    measure(f, now_us);
    detect_congestion(f, now_us);
    detect_competing_flow(f, now_us);
    /* About a millisecond's worth, as a power of two so that it rarely changes. */
    f->chunk_bytes = ZN_CHUNK_BYTES_MIN;
    while (f->chunk_bytes < ZN_CHUNK_BYTES_MAX &&
           2 * f->chunk_bytes <= rate_of(f) * ZN_MS / ZN_SECOND)
        f->chunk_bytes *= 2;
}

uint64_t zn_flow_wait_us(struct zn_flow *f, uint64_t now_us)
{
    uint64_t rate = rate_of(f);
    uint64_t queued = f->sample.queued_bytes + f->chunk_bytes;
    uint64_t window = rate * limit_us(f) / ZN_SECOND + SPARE_BYTES;
    bool is_congested = now_us < f->congested_until_us && f->sample.rtt_us >= limit_us(f);
    if (!is_congested || rate == 0 || now_us < f->unpaced_until_us)
        return 0;
    if (queued <= window || may_delay_ack(f, f->sample.queued_bytes))
        return 0;
    f->waited = true;
    uint64_t wait_us = max((queued - window) * ZN_SECOND / rate, ZN_MS);
    return wait_us < WAIT_MAX_US ? wait_us : WAIT_MAX_US;
}
