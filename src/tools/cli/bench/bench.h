/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_BENCH_BENCH_H
#define ZN_TOOLS_CLI_BENCH_BENCH_H

#include "base/histogram.h"
#include "base/limits.h"
#include "tools/cli/options.h"
#include "zmqnet.h"

/* A run: its parameters and its results. */
struct zn_bench {
    const struct zn_options *o;
    zmqnet_peers *peers;
    const char *targets[ZN_REPLICAS_MAX]; /* client i talks to target i modulo targets_n */
    size_t targets_n;
    size_t inflight; /* messages that a client may have open at once */
    struct zmqnet_call call;

    /* Every message due while measuring counts in `sent`, and after the run in `ok` or `failed`.
     * Only those with their quorum are ok, and have a latency. */
    uint64_t sent, ok, failed;
    uint64_t failed_as[ZN_PROBLEMS_N];
    struct zn_problem worst; /* of the failures; exit 0: there is none */
    struct zn_histogram latency_us;
    /* Times of the acks as the coordinator saw them (rtt_us): the first ack of another replica; the
     * ack that completed a majority, where the coordinator itself counts as 0; the last ack, if all
     * replicas have acked. The receipt of a smaller quorum does not wait for all. */
    struct zn_histogram first_ack_us, majority_us, all_us;
    uint64_t duration_us; /* of measuring, to the last answer */
    uint64_t cpu_us;      /* of this process while measuring, user and system */
    int signal;           /* ended the load; 0: none */
};

/* The system under test: a zmqnet mesh, or a baseline of `make bench`. A client of the load is a
 * node with one connection. The last four functions are those of zmqnet.h; a baseline has its own,
 * which do the same for nodes of its own. But its messages may wait for the next process() to be
 * sent, and close() leaves them open: they have failed. */
struct zn_bench_system {
    /* At least one target has to answer. NULL: no check. */
    void (*check_targets)(const struct zn_bench *b);
    /* Open a client of the replica with this index. */
    zmqnet_node *(*open)(const struct zn_options *o, const zmqnet_peers *peers, size_t target);
    int (*fd)(zmqnet_node *node);
    int (*broadcast_async)(zmqnet_node *node, const void *body, size_t body_bytes,
                           const struct zmqnet_call *call, zmqnet_done done, void *arg);
    int (*process)(zmqnet_node *node);
    void (*close)(zmqnet_node **node);
};

/* Put the load of the options on the system, and report the measurements. Returns the exit code. */
int zn_bench(const struct zn_options *o, const struct zn_bench_system *system);

/* Count a message from a client of `via`. */
void zn_bench_record(struct zn_bench *b, const char *via, const zmqnet_receipt *receipt,
                     uint64_t latency_us);
/* The table at the end, and the line of the results file. */
void zn_bench_text(const struct zn_bench *b, struct zn_text *out);
void zn_bench_json(const struct zn_bench *b, struct zn_text *out);

#endif
