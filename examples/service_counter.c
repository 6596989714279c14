/* SPDX-License-Identifier: MIT */
/*
 * A replicated counter, as a service. Each request returns the next number.
 *
 *     cc -std=c11 service_counter.c $(pkg-config --cflags --libs zmqnet) -o counter
 *     ./counter &                                 a single replica, with its data in counter.data
 *     zmqnet send --ordered --json --data counter.data next
 *
 * To run one of the replicas in ./peers.json instead, set ZMQNET_NAME and ZMQNET_DATA.
 */
#include <string.h>

#include <zmqnet_service.h>

static int next(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                size_t *reply_bytes, void *arg)
{
    (void)request;
    (void)arg;
    struct zmqnet_record record;
    unsigned long long count = 0;
    if (zmqnet_txn_get(txn, "count", 5, &record))
        memcpy(&count, record.value, sizeof count);
    count++;
    zmqnet_txn_put(txn, "count", 5, &count, sizeof count);

    char text[24];
    int n = snprintf(text, sizeof text, "%llu", count);
    return zmqnet_raft_copy_reply(text, (size_t)n, reply, reply_bytes);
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
