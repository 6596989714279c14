/* SPDX-License-Identifier: MIT */
/*
 * A replicated counter, as a service. Each request returns the next number.
 *
 *     cc -std=c23 service_counter.c $(pkg-config --cflags --libs zmqnet) -o counter
 *     ./counter &                                 a single replica, with its data in counter.data
 *     zmqnet send --ordered --json --data counter.data next
 *     zmqnet sql --data counter.data 'SELECT * FROM records'
 *
 * To grow it, set ZMQNET_LISTEN=0.0.0.0, and get a token from `zmqnet cluster invite`. Then start
 * the program on another machine, with the token in ZMQNET_JOIN.
 */
#include <stdlib.h>

#include <zmqnet_service.h>

static int next(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                size_t *reply_bytes, void *arg)
{
    (void)request;
    (void)arg;
    struct zmqnet_record record;
    char text[24] = "";
    if (zmqnet_txn_get(txn, "count", 5, &record))
        snprintf(text, sizeof text, "%.*s", (int)record.value_bytes, (const char *)record.value);
    size_t n = (size_t)snprintf(text, sizeof text, "%llu", strtoull(text, NULL, 10) + 1);
    zmqnet_txn_put(txn, "count", 5, text, n);
    return zmqnet_raft_copy_reply(text, n, reply, reply_bytes);
}

int main(void)
{
    const struct zmqnet_raft_options log = {.program = "counter", .execute = next};
    struct zmqnet_diag diag;
    zmqnet_service *counter;
    if (zmqnet_service_open(&counter, &log, NULL, &diag) != 0 ||
        zmqnet_service_run(counter, &diag) != 0)
        fprintf(stderr, "%s\n", diag.text);
    zmqnet_service_close(&counter);
    return diag.code != 0;
}
