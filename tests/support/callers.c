/* SPDX-License-Identifier: MIT */
/*
 * Clients that may use any replica, each of which calls again after each answer: a broadcast with
 * the quorum majority or a request to any replica, idempotent or not, in turn.
 *
 * use: callers PEERS CLIENTS Prints a line for each failed call. For each line on stdin prints
 * "CALLS calls, FAILED failed, longest US us", the longest since the last such line. Ends when
 * stdin ends.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "zmqnet.h"

#define CLIENTS_MAX 64
#define TIMEOUT_MS 60000 /* a machine may stall for many seconds */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned long calls, failed, longest_us;
static _Atomic bool stops;

static unsigned long now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (unsigned long)t.tv_sec * 1000000 + (unsigned long)t.tv_nsec / 1000;
}

static void print_failure(const struct zmqnet_call *call, bool all, const zmqnet_receipt *r, int rc)
{
    printf("failed: %s %s, %s via %s: %s", all ? "broadcast" : "request",
           call->idempotent ? "idempotent" : "once", zmqnet_error_name(rc), r ? r->via : "-",
           r ? zmqnet_cause_text(r->cause) : "");
    for (size_t i = 0; r && i < r->deliveries_n; i++) {
        const struct zmqnet_delivery *delivery = zmqnet_receipt_delivery(r, i);
        printf(", %s %s (%s)", delivery->name, zmqnet_outcome_name(delivery->outcome),
               zmqnet_cause_text(delivery->cause));
    }
    putchar('\n');
}

static void *run(void *arg)
{
    zmqnet_node *node = arg;
    for (unsigned n = 0; !stops; n++) {
        struct zmqnet_call call = {
            .quorum = ZMQNET_QUORUM_MAJORITY, .idempotent = n & 1, .timeout_ms = TIMEOUT_MS};
        bool all = n & 2;
        zmqnet_receipt *receipt = NULL;
        unsigned long begin_us = now_us();
        int rc = all ? zmqnet_broadcast(node, "call", 4, &call, &receipt)
                     : zmqnet_request(node, NULL, "call", 4, &call, &receipt);
        unsigned long took_us = now_us() - begin_us;
        pthread_mutex_lock(&lock);
        calls++;
        failed += rc != 0;
        longest_us = took_us > longest_us ? took_us : longest_us;
        if (rc != 0)
            print_failure(&call, all, receipt, rc);
        pthread_mutex_unlock(&lock);
        zmqnet_receipt_free(&receipt);
    }
    return NULL;
}

static void report(void)
{
    pthread_mutex_lock(&lock);
    printf("%lu calls, %lu failed, longest %lu us\n", calls, failed, longest_us);
    longest_us = 0;
    pthread_mutex_unlock(&lock);
}

int main(int argc, char **argv)
{
    long clients = argc == 3 ? strtol(argv[2], NULL, 10) : 0;
    zmqnet_node *nodes[CLIENTS_MAX];
    pthread_t threads[CLIENTS_MAX];
    zmqnet_peers *peers = NULL;
    if (clients < 1 || clients > CLIENTS_MAX ||
        zmqnet_peers_load(argv[1], &peers, NULL, 0, NULL) != 0)
        return fprintf(stderr, "use: callers PEERS CLIENTS\n"), 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (long i = 0; i < clients; i++)
        if (zmqnet_open(&nodes[i], peers, &(struct zmqnet_options){0}, NULL) != 0 ||
            zmqnet_start(nodes[i]) != 0 || pthread_create(&threads[i], NULL, run, nodes[i]) != 0)
            return fprintf(stderr, "callers: no client\n"), 1;
    for (int c; (c = getchar()) != EOF;)
        if (c == '\n')
            report();
    stops = true;
    for (long i = 0; i < clients; i++) {
        pthread_join(threads[i], NULL);
        zmqnet_close(&nodes[i]);
    }
    zmqnet_peers_free(&peers);
    return 0;
}
