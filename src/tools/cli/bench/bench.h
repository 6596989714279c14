/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_BENCH_BENCH_H
#define ZN_TOOLS_CLI_BENCH_BENCH_H

#include "base/histogram.h"
#include "base/limits.h"
#include "tools/cli/options.h"
#include "zmqnet.h"

/* The parameters and the results of one benchmark run. */
struct zn_bench {
    const struct zn_options *o;
    zmqnet_peers *peers;
    const char *targets[ZN_REPLICAS_MAX]; /* client i talks to target i modulo targets_n */
    size_t targets_n;
    size_t inflight; /* messages that a client may have open at once */
    struct zmqnet_call call;

    /* `sent` counts the messages that were scheduled during the measurement. After the run, each of
     * them is also counted in `ok` or in `failed`. Only messages that reach their quorum are ok and
     * have a latency. */
    uint64_t sent, ok, failed;
    uint64_t failed_as[ZN_PROBLEMS_N];
    /* The failure with the highest exit code. Its `exit` is 0 if nothing failed. */
    struct zn_problem worst;
    struct zn_histogram latency_us;
    /* The round-trip times of acks, as the coordinator measured them. The histograms are for the
     * first ack of another replica, the ack that completed a majority (the coordinator's own ack
     * counts as 0), and the last ack. The last ack is recorded only if all replicas have acked, and
     * the receipt for a smaller quorum does not wait for all. */
    struct zn_histogram first_ack_us, majority_us, all_us;
    uint64_t duration_us; /* from the start of measuring to the last answer */
    uint64_t cpu_us;      /* this process's user and system time while measuring */
    int signal;           /* the signal that ended the run; 0: none */
};

/* The system under test: a zmqnet mesh, or a baseline of `make bench`. Each load client is a node
 * with one connection. For a mesh, the last four functions are the ones in zmqnet.h. A baseline
 * provides equivalents for its own kind of node, with two differences. Its messages may not be sent
 * until the next process(). Its close() does not complete open messages, so they count as
 * failed. */
struct zn_bench_system {
    /* Checks that at least one target answers. NULL skips the check. */
    void (*check_targets)(const struct zn_bench *b);
    /* Open a client of the replica with this index. */
    zmqnet_node *(*open)(const struct zn_options *o, const zmqnet_peers *peers, size_t target);
    int (*fd)(zmqnet_node *node);
    int (*broadcast_async)(zmqnet_node *node, const void *body, size_t body_bytes,
                           const struct zmqnet_call *call, zmqnet_done done, void *arg);
    int (*process)(zmqnet_node *node);
    void (*close)(zmqnet_node **node);
};

/* Runs the benchmark that the options describe against the system, and reports the measurements.
 * Returns the exit code. */
int zn_bench(const struct zn_options *o, const struct zn_bench_system *system);

/* Records the result of a message that a client sent through the replica `via`. */
void zn_bench_record(struct zn_bench *b, const char *via, const zmqnet_receipt *receipt,
                     uint64_t latency_us);
/* These functions format the results as the final table, and as a line for the results file. */
void zn_bench_text(const struct zn_bench *b, struct zn_text *out);
void zn_bench_json(const struct zn_bench *b, struct zn_text *out);

#endif
