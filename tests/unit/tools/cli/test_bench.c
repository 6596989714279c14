/* SPDX-License-Identifier: MIT */
/*
 * What `bench` computes from receipts: when the acks came, and which messages count as failed.
 */
#include "unit.h"

#include <string.h>

#include "tools/cli/bench/bench.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static zmqnet_receipt receipt_of(const struct zmqnet_delivery *deliveries, size_t n, int status)
{
    return (zmqnet_receipt){.status = status,
                            .via = "a",
                            .need = 2,
                            .of = (uint32_t)n,
                            .deliveries = deliveries,
                            .deliveries_n = n};
}

static struct zn_bench bench;

static void record(zmqnet_receipt receipt)
{
    memset(&bench, 0, sizeof bench);
    zn_bench_record(&bench, "a", &receipt, 1000);
}

TEST(the_first_ack_the_majority_and_all_acks_are_timed)
{
    static const struct zmqnet_delivery deliveries[] = {
        {.name = "a", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 500},
        {.name = "b", .outcome = ZMQNET_OUTCOME_SELF, .rtt_us = 70},
        {.name = "c", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 200},
        {.name = "d", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 900},
        {.name = "e", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 300},
    };
    record(receipt_of(deliveries, COUNT(deliveries), 0));
    assert_int_equal(bench.first_ack_us.max, 200);
    assert_int_equal(bench.majority_us.max, 300);
    assert_int_equal(bench.all_us.max, 900);
}

TEST(acks_of_a_majority)
{
    static const struct zmqnet_delivery deliveries[] = {
        {.name = "a", .outcome = ZMQNET_OUTCOME_SELF},
        {.name = "b", .outcome = ZMQNET_OUTCOME_UNKNOWN},
        {.name = "c", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 200},
    };
    record(receipt_of(deliveries, COUNT(deliveries), 0));
    assert_int_equal(bench.first_ack_us.max, 200);
    assert_int_equal(bench.majority_us.max, 200);
    assert_int_equal(bench.all_us.count, 0);
}

TEST(acks_of_one_alone)
{
    static const struct zmqnet_delivery deliveries[] = {
        {.name = "a", .outcome = ZMQNET_OUTCOME_SELF, .rtt_us = 9}};
    record(receipt_of(deliveries, 1, 0));
    assert_int_equal(bench.first_ack_us.count, 0);
    assert_int_equal(bench.majority_us.max, 0);
    assert_int_equal(bench.all_us.max, 0);
}

TEST(failed_is_failed)
{
    static const struct zmqnet_delivery deliveries[] = {
        {.name = "a", .outcome = ZMQNET_OUTCOME_SELF},
        {.name = "b", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 5},
        {.name = "c", .outcome = ZMQNET_OUTCOME_NEVER_SENT, .cause = ZMQNET_CAUSE_REFUSED},
    };
    static const char text[] = "{\"replicas\":[{\"name\":\"a\",\"address\":\"127.0.0.1:3000\"}]}";
    zmqnet_peers *peers = NULL;
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL), 0);
    memset(&bench, 0, sizeof bench);
    bench.peers = peers;
    zmqnet_receipt bad = receipt_of(deliveries, 3, ZMQNET_ENOQUORUM);
    zmqnet_receipt good = receipt_of(deliveries, 3, 0);
    zn_bench_record(&bench, "a", &bad, 1000);
    zn_bench_record(&bench, "a", &bad, 1000);
    assert_int_equal(bench.worst.exit, ZN_EXIT_NO_QUORUM);
    assert_int_equal(bench.latency_us.count, 0);
    assert_int_equal(bench.first_ack_us.count, 0);
    zn_bench_record(&bench, "a", &(zmqnet_receipt){.status = ZMQNET_EFULL, .via = ""}, 0);
    assert_int_equal(bench.worst.exit, ZN_EXIT_NEVER_SENT);
    zn_bench_record(&bench, "a", &good, 1000);
    assert_int_equal(bench.ok, 1);
    assert_int_equal(bench.failed, 3);
    assert_int_equal(bench.failed_as[ZN_PROBLEM_NO_QUORUM], 2);
    assert_int_equal(bench.failed_as[ZN_PROBLEM_FULL], 1);
    assert_int_equal(bench.latency_us.max, 1000);
    assert_int_equal(bench.all_us.count, 0);
    zmqnet_peers_free(&peers);
}
