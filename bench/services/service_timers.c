/* SPDX-License-Identifier: MIT */
/*
 * How many timers of a service in C fire per second: service_timers DATA_DIR TIMERS
 *
 * A sole replica sets all timers in one transaction, without a delay. Each timer's command replaces
 * one record. The program prints a line of JSON with the rate from the first timer until the last
 * timer has committed.
 */
#include "../log/log.h"
#include "os/latch.h"
#include "zmqnet_service.h"

static const struct zmqnet_raft_call call = {.timeout_ms = 120000};
static struct zn_latch all_fired = ZN_LATCH_INITIALIZER;
static unsigned timers_n, fired_n;
static uint64_t first_fired_us;

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    if (request->authority != ZMQNET_AUTHORITY_TIMER) {
        for (unsigned i = 0; request->body_bytes > 0 && i < timers_n; i++)
            zmqnet_timer_set(
                txn, &(struct zmqnet_timer){.key = &i, .key_bytes = sizeof i, .command = "fire"});
        return 0;
    }
    if (fired_n++ == 0)
        first_fired_us = zn_clock_us();
    if (fired_n == timers_n)
        zn_latch_open(&all_fired);
    return zmqnet_txn_put(txn, "fired", 5, &fired_n, sizeof fired_n);
}

static void check(int rc, const char *what)
{
    if (rc != 0)
        log_fail(what, zmqnet_error_text(rc));
}

int main(int argc, char **argv)
{
    if (argc != 3 || (timers_n = log_number(argv[2])) == 0)
        log_fail("usage", "service_timers DATA_DIR TIMERS");
    const struct zmqnet_function fire = {.name = "fire"};
    const struct zmqnet_core_options core = {.functions = &fire, .functions_n = 1};
    const struct zmqnet_service_options options = {.core = &core};
    const struct zmqnet_raft_options log = {
        .program = "timers", .data_dir = argv[1], .execute = execute};
    struct zmqnet_diag diag;
    zmqnet_service *service;
    if (zmqnet_service_open(&service, &log, &options, &diag) != 0)
        log_fail(argv[1], diag.text);
    check(zmqnet_start(service->node), "starting");
    check(zmqnet_raft_append(service->raft, "set", 3, &call, NULL), "setting the timers");
    zn_latch_wait(&all_fired);
    check(zmqnet_raft_append(service->raft, NULL, 0, &call, NULL), "waiting for the last commit");
    printf("{\"rate\":%.1f}\n", timers_n * 1e6 / (double)(zn_clock_us() - first_fired_us));
    zmqnet_service_close(&service);
    return 0;
}
