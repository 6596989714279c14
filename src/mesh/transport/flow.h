/* SPDX-License-Identifier: MIT */
/*
 * Paces the chunks of long messages, so that short messages never wait long behind them. Samples of
 * TCP_INFO go in, a chunk size and a delay come out.
 *
 * A short message waits in two places: in the kernel's send buffer, which TCP_NOTSENT_LOWAT keeps
 * short, and in the buffers of the network (bufferbloat), which only fewer bytes in flight can
 * drain. Because of jitter, a long round trip alone does not indicate a full buffer. So a chunk is
 * delayed only if the round trip is long and the bytes in flight exceed the recent bandwidth-delay
 * product, as in BBR.
 *
 * A receiver may delay its acknowledgement of less than two full segments (RFC 9293, 3.8.6.3), on
 * Linux by 40 ms. Two rules keep that delay out of the latency of a message:
 *
 *   - A chunk never waits for so few bytes, because only the chunk would trigger their ACK.
 *   - Pacing starts only after more bytes than that were seen to be overdue. TCP's estimate of the
 *     round trip includes the delays, so a link with little traffic looks both full and slow.
 */
#ifndef ZN_MESH_TRANSPORT_FLOW_H
#define ZN_MESH_TRANSPORT_FLOW_H

#include <stddef.h>
#include <stdint.h>

/* The state of a connection at one moment, as TCP_INFO reports it. */
struct zn_flow_sample {
    uint64_t acked_bytes;  /* bytes acknowledged since the connection started */
    uint64_t queued_bytes; /* bytes not acknowledged yet, including unsent bytes */
    uint64_t rtt_us, min_rtt_us;
    uint64_t segment_bytes; /* the MSS */
};

/* The pacing state of one connection. It starts zeroed. */
struct zn_flow {
    size_t chunk_bytes; /* the size of the next chunk, also used for TCP_NOTSENT_LOWAT */
    uint64_t sampled_us;
    struct zn_flow_sample sample;

    /* The time and acked_bytes at the start of the current rate measurement. */
    uint64_t span_us, span_acked_bytes;
    /* The highest measured throughput in the current period (`rate`) and in the previous period
     * (last_rate), in bytes per second. The larger of the two is the estimate of the link's
     * bandwidth. */
    uint64_t rate, last_rate;
    uint64_t period_us; /* when the period that `rate` covers began */

    /* Detects congestion: at the time timed_us, the stream had been written up to the offset
     * timed_bytes. If that offset is acknowledged too late, the link counts as congested until
     * congested_until_us, and only then are chunks delayed. */
    uint64_t timed_bytes, timed_us;
    uint64_t congested_until_us;

    /* Detects a competing flow, which would starve a paced connection. Once a second, at
     * evaluate_us, the past second is judged. If a chunk was delayed (`waited`) and even the
     * shortest round trip (least_rtt_us) stayed long, pacing is suspended until
     * unpaced_until_us. */
    bool waited;
    uint64_t least_rtt_us, evaluate_us;
    uint64_t unpaced_until_us;
};

void zn_flow_update(struct zn_flow *f, uint64_t now_us, const struct zn_flow_sample *sample);
/* Returns 0 if the next chunk may be sent, or else how long to wait before asking again. */
uint64_t zn_flow_wait_us(struct zn_flow *f, uint64_t now_us);

#endif
