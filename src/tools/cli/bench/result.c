/* SPDX-License-Identifier: MIT */
/*
 * The measurements of a `bench` run: how messages are counted, a table for people, and the line of
 * the results file. Pure; one thread.
 *
 * The first five keys of the results file are those of the legacy program, with the same meaning.
 * All keys always appear, in the same order; null means that no message was answered.
 */
#include <math.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/units.h"
#include "tools/cli/bench/bench.h"
#include "tools/text/receipt.h"

#define P50 500000u
#define P90 900000u
#define P99 990000u
#define P999 999000u
#define MAX 1000000u

/* ---- counting ---- */

static void record_acks(struct zn_bench *b, const zmqnet_receipt *receipt)
{
    uint64_t times_us[ZN_REPLICAS_MAX]; /* in order */
    size_t n = 0;
    size_t own = 0;
    size_t majority = receipt->of / 2 + 1;
    for (size_t i = 0; i < receipt->deliveries_n && n < ZN_REPLICAS_MAX; i++) {
        const struct zmqnet_delivery *delivery = &receipt->deliveries[i];
        bool self = delivery->outcome == ZMQNET_OUTCOME_SELF;
        uint64_t us = self ? 0 : delivery->rtt_us;
        if (!self && delivery->outcome != ZMQNET_OUTCOME_ACKED)
            continue;
        size_t at = n++;
        for (; at > 0 && times_us[at - 1] > us; at--)
            times_us[at] = times_us[at - 1];
        times_us[at] = us;
        own += self;
    }
    if (n > own)
        zn_histogram_record(&b->first_ack_us, times_us[own]);
    if (n >= majority)
        zn_histogram_record(&b->majority_us, times_us[majority - 1]);
    if (n > 0 && n == receipt->deliveries_n) /* a baseline has none */
        zn_histogram_record(&b->all_us, times_us[n - 1]);
}

void zn_bench_record(struct zn_bench *b, const char *via, const zmqnet_receipt *receipt,
                     uint64_t latency_us)
{
    if (receipt->status == 0) {
        b->ok++;
        zn_histogram_record(&b->latency_us, latency_us);
        record_acks(b, receipt);
        return;
    }
    b->failed++;
    enum zn_problem_kind kind = zn_problem_kind_of(receipt->status);
    b->failed_as[kind]++;
    if (b->failed_as[kind] == 1) {
        struct zn_problem problem;
        if (zn_receipt_problem(receipt, via, b->peers, &problem) > b->worst.exit)
            b->worst = problem;
    }
}

/* ---- output ---- */

static double per_second(const struct zn_bench *b)
{
    return b->duration_us > 0 ? (double)b->ok * (double)ZN_SECOND / (double)b->duration_us : 0;
}

static const char *quorum_of(const struct zn_bench *b, char out[static 16])
{
    if (b->call.quorum == ZMQNET_QUORUM_ALL)
        return "all";
    if (b->call.quorum == ZMQNET_QUORUM_MAJORITY)
        return "majority";
    snprintf(out, 16, "%d", b->call.quorum);
    return out;
}

/* "alpha,bravo" */
static struct zn_text targets_of(const struct zn_bench *b)
{
    struct zn_text names = {0};
    for (size_t i = 0; i < b->targets_n; i++)
        zn_text_printf(&names, "%s%s", i > 0 ? "," : "", b->targets[i]);
    return names;
}

void zn_bench_text(const struct zn_bench *b, struct zn_text *out)
{
    static const uint32_t quantiles[] = {P50, P90, P99, P999, MAX};
    const struct {
        const char *what;
        const struct zn_histogram *h;
    } rows[] = {{"answered", &b->latency_us},
                {"first ack", &b->first_ack_us},
                {"majority", &b->majority_us},
                {"all", &b->all_us}};
    struct zn_text targets = targets_of(b);
    const char *separator = ": ";
    zn_text_printf(out, "%s  clients %ju, inflight %zu, ", zn_text_string(&targets), b->o->clients,
                   b->inflight);
    zn_text_free(&targets);
    if (b->o->rate > 0)
        zn_text_printf(out, "rate %ju/s, ", b->o->rate);
    zn_text_printf(out, "size %ju, quorum %s\n  sent      %ju in %s\n", b->o->size,
                   quorum_of(b, (char[16]){0}), b->sent, ZN_DURATION(b->duration_us));
    zn_text_printf(out, "  answered  %ju, %.1f per second\n  failed    %ju", b->ok, per_second(b),
                   b->failed);
    for (enum zn_problem_kind kind = 0; kind < ZN_PROBLEMS_N; kind++)
        if (b->failed_as[kind] > 0) {
            zn_text_printf(out, "%s%ju %s", separator, b->failed_as[kind], zn_problem_code(kind));
            separator = ", ";
        }
    zn_text_add(out, "\n");
    size_t table = out->n;
    zn_text_add(out, "  microseconds\tp50\tp90\tp99\tp99.9\tmax");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        zn_text_printf(out, "\n  %s", rows[i].what);
        for (size_t k = 0; k < 5; k++)
            if (rows[i].h->count > 0)
                zn_text_printf(out, "\t%ju", zn_histogram_quantile(rows[i].h, quantiles[k]));
            else
                zn_text_add(out, "\t-");
    }
    zn_text_add(out, "\n");
    zn_text_columns(out, table);
}

/* NAN, which is written as null, if no message was answered. */
static double quantile(const struct zn_histogram *h, uint32_t millionths)
{
    return h->count > 0 ? (double)zn_histogram_quantile(h, millionths) : (double)NAN;
}

static double per_message(const struct zn_bench *b, double total)
{
    return b->ok > 0 ? total / (double)b->ok : (double)NAN;
}

void zn_bench_json(const struct zn_bench *b, struct zn_text *out)
{
    const struct zn_histogram *h = &b->latency_us;
    const struct zn_histogram *first = &b->first_ack_us;
    const struct zn_histogram *majority = &b->majority_us;
    const struct zn_histogram *all = &b->all_us;
    struct zn_text targets = targets_of(b);
    zn_json_add(out,
                "{'name':%s,'n_clients':%ju,'messages':%ju,'latency (nsec)':%.0f,"
                "'throughput (msg/sec)':%.3f",
                zn_text_string(&targets), b->o->clients, b->ok,
                per_message(b, 1000 * (double)h->sum), per_second(b));
    zn_json_add(out, "'size':%ju,'inflight':%zu,'duration_us':%ju,'ok':%ju,'failed':%ju",
                b->o->size, b->inflight, b->duration_us, b->ok, b->failed);
    zn_json_add(out, "'p50_us':%.0f,'p90_us':%.0f,'p99_us':%.0f,'p999_us':%.0f,'max_us':%.0f",
                quantile(h, P50), quantile(h, P90), quantile(h, P99), quantile(h, P999),
                quantile(h, MAX));
    zn_json_add(out,
                "'first_ack_us':{'p50':%.0f,'p99':%.0f},'majority_us':{'p50':%.0f,'p99':%.0f},"
                "'all_us':{'p50':%.0f,'p99':%.0f}",
                quantile(first, P50), quantile(first, P99), quantile(majority, P50),
                quantile(majority, P99), quantile(all, P50), quantile(all, P99));
    zn_json_add(out, "'cpu_us_per_op':%.2f,'rate':%.0f,'quorum':%s,'replicas':%zu}\n",
                per_message(b, (double)b->cpu_us),
                b->o->rate > 0 ? (double)b->o->rate : (double)NAN, quorum_of(b, (char[16]){0}),
                zmqnet_peers_count(b->peers));
    zn_text_free(&targets);
}
