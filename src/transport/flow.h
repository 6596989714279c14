/* SPDX-License-Identifier: MIT */
/*
 * When the next part of a long message may leave, so that short messages never wait long behind it. Facts of the
 * kernel go in, a length and a time come out.
 *
 * A short message waits in two places: in the send buffer of the kernel, which TCP_NOTSENT_LOWAT keeps short, and in
 * the buffers of the line (bufferbloat), which only fewer bytes in flight can empty. A longer round trip alone is no sign
 * of a full buffer, because of jitter. So a part waits only if the round trip is long and more bytes are in flight than
 * the line has lately delivered in such a time, as in BBR.
 */
#ifndef ZN_TRANSPORT_FLOW_H
#define ZN_TRANSPORT_FLOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Of TCP_INFO. */
struct zn_flow_sample {
    uint64_t acked_bytes;  /* since the connection began */
    uint64_t queued_bytes; /* not acknowledged yet; the unsent bytes too */
    uint64_t rtt_us, min_rtt_us;
};

/* All zero: nothing is known. */
struct zn_flow {
    size_t chunk_bytes; /* of the next part; also for TCP_NOTSENT_LOWAT */
    uint64_t sampled_us;
    struct zn_flow_sample sample;

    uint64_t span_us, span_acked_bytes; /* the beginning of the present measurement */
    uint64_t rate, last_rate; /* the highest of this period and of the last one, bytes per second */
    uint64_t period_us;       /* when this period began */

    /* Does it help to wait? */
    bool waited;
    uint64_t least_rtt_us, evaluate_us;
    uint64_t unpaced_until_us;
};

void zn_flow_update(struct zn_flow *f, uint64_t now_us, const struct zn_flow_sample *sample);
/* 0: the next part may leave. Otherwise the time until the next look. */
uint64_t zn_flow_wait_us(struct zn_flow *f, uint64_t now_us);

#endif
